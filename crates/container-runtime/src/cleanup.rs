//! Removes the remains of containers: escaped processes, control groups, and files that they wrote outside of their
//! volumes. All functions may be repeated.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;

use crate::cgroups::Groups;
use crate::container_dir::{RunFile, ShimFile};
use crate::processes::Identity;
use crate::{files, marks, sandbox};

/// How often escaped processes are looked for again while they are being killed.
pub(crate) const SWEEP_PAUSE: Duration = Duration::from_millis(20);

/// The layers of an ended container stay for so long. Most often its pod is removed meanwhile, and they with it.
const DISCARD_AFTER: Duration = Duration::from_millis(100);

/// Kills every process of the containers whose directories are `dir` or below it, including shims, and returns when
/// none is left. The result is the same as after a reboot of the node.
pub async fn kill_everything_under(dir: &Path) {
    loop {
        let below = dir.to_owned();
        let found = tokio::task::spawn_blocking(move || marks::kill_under(&below)).await;
        if found.is_ok_and(|count| count == 0) {
            return;
        }
        tokio::time::sleep(SWEEP_PAUSE).await;
    }
}

/// Whether the container started in `dir` had a sandbox, and none of its processes is left. When the first process of a
/// sandbox ends, the kernel kills all others in it, so there is no need to search all processes of the machine.
pub fn is_sandbox_over(dir: &Path) -> bool {
    let run = RunFile::read(dir).ok().flatten();
    let file = ShimFile::read(dir).ok().flatten();
    run.is_some_and(|run| run.sandbox.is_some())
        && file.is_some_and(|file| !file.shim.is_alive() && !file.container.is_alive())
}

/// Kills the remaining processes in the control groups of the container started in `dir`, and removes the groups.
pub fn remove_cgroups(dir: &Path) -> io::Result<()> {
    match RunFile::read(dir)? {
        Some(run) => run.groups.remove(),
        None => Groups::left_of(dir).remove(),
    }
}

/// Removes the remains of an ended container. If some cannot be removed now, they are removed with its directory.
pub(crate) async fn clear_up(dir: &Path) {
    let of_container = dir.to_owned();
    let _ = tokio::task::spawn_blocking(move || remove_cgroups(&of_container)).await;
    discard_layers(dir);
}

/// The directories with the files that the container started in `dir` wrote outside of its volumes.
pub fn layers(dir: &Path) -> [PathBuf; 2] {
    [sandbox::LAYERS_DIR, sandbox::ROOT_DIR].map(|name| dir.join(name))
}

/// Deletes the files that a container wrote outside of its volumes. This happens in the background, because it takes
/// longer than the end of the container.
fn discard_layers(dir: &Path) {
    let layers = layers(dir);
    tokio::spawn(async move {
        tokio::time::sleep(DISCARD_AFTER).await;
        tokio::task::spawn_blocking(move || layers.iter().try_for_each(|dir| files::remove_tree_aside(dir))).await
    });
}

/// Ends the first process of a container whose shim is gone. Its environment, by which others are found, goes before it
/// does: the first process of a PID namespace waits for all others there.
pub(crate) async fn kill_first_process(container: Identity) -> io::Result<()> {
    container.signal(Signal::KILL)?;
    container.ended().await
}
