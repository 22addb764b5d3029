//! Ends a cluster so that no process is left, by its launcher or, where that is gone, without it. Only processes are
//! killed that are known by their pid and start time, command line or environment.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use agent::volume::{FuseDriver, close_ceph_mounts, has_ceph_mounts, release_volumes};
use agent::{remains_of_node, remove_cgroups_of_node};
use anyhow::Context as _;
use container_runtime::files;
use container_runtime::mounts::mounted_below;
use container_runtime::processes::{self, Identity};
use faults::ProcessName;
use futures_util::future::BoxFuture;
use pod_network::directory::{Directory, Holder};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::Signal;

use crate::control::{Control, Request, Response};
use crate::layout::{ClusterFile, Layout};
use crate::{Refused, access, neighbours, netns, new_cluster, process, procfs};

/// How long servers and agents may take to end in order before they are killed.
const STOP_MS_MAX: u64 = 3_000;
/// How long a launcher may take to stop its cluster before this process does it.
const LAUNCHER_MS_MAX: u64 = 30_000;
/// How long a launcher may take to end, once its cluster is gone or it was killed.
const LAUNCHER_EXIT_MS_MAX: u64 = 5_000;

/// How a cluster was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stopped {
    /// The directory does not exist, or has no cluster.
    NotFound,
    /// No process was running.
    NothingRan,
    /// Its launcher stopped it.
    ByLauncher,
    /// Its launcher was gone or did not answer, so its processes were found and ended.
    WithoutLauncher,
}

/// Stops the cluster of a data directory, and removes the directory if `purge` is set.
pub fn down(data_dir: &Path, purge: bool) -> BoxFuture<'_, anyhow::Result<Stopped>> {
    Box::pin(async move {
        let layout = match Layout::open(data_dir) {
            Ok(layout) => Some(layout),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error).with_context(|| format!("opening {}", data_dir.display())),
        };
        let file = layout.as_ref().map(ClusterFile::read).transpose()?.flatten();
        let (Some(layout), Some(file)) = (layout, file) else {
            let root = Layout::resolve(data_dir)?;
            let stopped = tokio::task::spawn_blocking(move || down_without_description(&root, purge)).await??;
            return Ok(stopped.unwrap_or(Stopped::NotFound));
        };
        let is_launched = match layout.try_lock() {
            Ok(lock) => lock.is_none(),
            // The launcher may belong to root, and accept the requests of this user.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => true,
            Err(error) => return Err(error.into()),
        };
        if is_launched {
            let asking = Control::connect_to(&layout, &file).await;
            let answer = match asking {
                Ok(mut control) => control.ask_within(&Request::Down { purge }, LAUNCHER_MS_MAX).await,
                Err(error) => Err(error),
            };
            match answer {
                Ok(Response::Refused { message, hint }) => return Err(Refused { message, hint }.into()),
                Ok(_) => {
                    let deadline = Instant::now() + Duration::from_millis(LAUNCHER_EXIT_MS_MAX);
                    let launcher = file.launcher.filter(|&launcher| Some(launcher) != Identity::of_self());
                    tokio::task::spawn_blocking(move || procfs::wait_until_gone(launcher, deadline)).await??;
                    return Ok(Stopped::ByLauncher);
                }
                // The launcher hangs, is paused, or ends at this moment.
                Err(_) => {}
            }
        }
        if let Some(refused) = access::refusal_of_stranger(&layout) {
            return Err(refused.into());
        }
        tokio::task::spawn_blocking(move || down_without_launcher(&layout, purge)).await?
    })
}

/// Ends and removes what is left after somebody has removed the data directory, or the part that was theirs. `None` if nothing is.
fn down_without_description(root: &Path, purge: bool) -> anyhow::Result<Option<Stopped>> {
    let stopped = end_orphans(root)?.then_some(Stopped::WithoutLauncher);
    // A launcher starts this daemon first, and may have been killed right afterwards.
    if let Some(layout) = Layout::open(root).ok().filter(|layout| purge && layout.network().exists())
        && let Some(_lock) = layout.try_lock()?
    {
        end_network_daemon(&layout)?;
    }
    if !(purge && Layout::open(root).is_ok_and(|layout| neighbours::is_half_removed(&layout))) {
        return Ok(stopped);
    }
    remove_data(root, neighbours::entries(root))?;
    Ok(stopped.or(Some(Stopped::NothingRan)))
}

/// Ends the processes of a cluster whose data directory was removed while it ran, with its launcher and pods. Returns
/// whether there were any.
pub(crate) fn end_orphans(root: &Path) -> anyhow::Result<bool> {
    let had_orphans = procfs::kill_families(|process| process::is_orphan(root, process))
        .context("stopping a cluster whose data directory was removed")?;
    if had_orphans {
        let is_process = |name: &str| name.parse::<ProcessName>().is_ok();
        for dir in neighbours::entries(root) {
            if dir.is_dir() && dir.file_name().and_then(|name| name.to_str()).is_some_and(is_process) {
                agent::privileged::release_mounts(&dir).context("unmounting host paths")?;
            }
        }
    }
    Ok(had_orphans)
}

fn down_without_launcher(layout: &Layout, purge: bool) -> anyhow::Result<Stopped> {
    let absent = || Refused::new("another holdfast is removing the cluster");
    let mut file = ClusterFile::read(layout)?.ok_or_else(absent)?;
    let deadline = Instant::now() + Duration::from_millis(LAUNCHER_EXIT_MS_MAX);
    let _lock = loop {
        if let Some(lock) = layout.try_lock()? {
            break lock;
        }
        if file.host_boot_id == processes::boot_id()?
            && let Some(launcher) = file.launcher
            && Identity::of_self() != Some(launcher)
        {
            launcher.signal(Signal::KILL).context("killing the launcher")?;
        }
        if deadline <= Instant::now() {
            return Err(Refused::new(format!("another holdfast is using {}", layout.root().display())).into());
        }
        std::thread::sleep(Duration::from_millis(10));
    };
    let running = running(layout, &file)?;
    let ran = file.launcher.is_some() || !running.is_empty();
    if running.is_empty() {
        new_cluster::refuse_original_of_running(layout, &file)?;
    }
    end_cluster(layout, &mut file)?;
    if purge {
        self::purge(layout, &file)?;
    }
    Ok(if ran { Stopped::WithoutLauncher } else { Stopped::NothingRan })
}

/// Ends every process of a cluster, and updates its file. The caller must hold the launcher's lock.
pub(crate) fn end_cluster(layout: &Layout, file: &mut ClusterFile) -> anyhow::Result<()> {
    end_servers_and_agents(layout, file)?;
    end_nodes(layout, file)?;
    end_network_daemon(layout)?;
    file.launcher = None;
    file.write(layout)?;
    // With a long path, the socket has a directory of its own. The path in the file may belong to another cluster by now, if
    // this one was moved.
    if let Some(directory) = layout.control_socket(&file.cluster_id).parent()
        && directory != layout.root()
    {
        let _ = fs::remove_dir_all(directory);
    }
    // Overlays leave directories without any permissions, which `rm -rf` does not remove for an ordinary user.
    file.nodes.keys().flat_map(|node| remains_of_node(&layout.process_dir(*node))).try_for_each(|dir| remove(&dir))
}

/// Ends the network daemon, and removes its directory.
pub(crate) fn end_network_daemon(layout: &Layout) -> anyhow::Result<()> {
    match Directory::open(&layout.network()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        directory => kill_network_daemon(&directory?).and_then(|()| remove(&layout.network())),
    }
}

pub(crate) fn kill_network_daemon(directory: &Directory) -> anyhow::Result<()> {
    let Some(daemon) = directory.process(Holder::Daemon)?.map(Identity::open).transpose()?.flatten() else {
        return Ok(());
    };
    rustix::process::pidfd_send_signal(&daemon, Signal::KILL).context("killing the network daemon")?;
    // This waits for all of its threads, and so until its sockets are closed. `/proc` shows the end of the first one.
    let timeout = Duration::from_millis(procfs::KILL_MS_MAX).try_into()?;
    let ended = rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&daemon, PollFlags::IN)], Some(&timeout)))?;
    anyhow::ensure!(ended == 1, "the network daemon is still running after SIGKILL");
    Ok(())
}

/// Removes a file or a directory. Files that other users of a pod have made belong to subordinate ids, and can be removed only in a
/// user namespace that has these.
fn remove(path: &Path) -> anyhow::Result<()> {
    let as_other_users =
        || Command::new("/proc/self/exe").args([process::NETWORK_DAEMON_VERB, "--remove"]).arg(path).output();
    match files::remove_entry(path) {
        Err(error)
            if error.kind() == io::ErrorKind::PermissionDenied
                && as_other_users().is_ok_and(|ended| ended.status.success()) =>
        {
            Ok(())
        }
        removed => removed.with_context(|| format!("removing {}", path.display())),
    }
}

/// Ends everything that is left of all nodes, as if they were switched off, and gives them new boot ids. Their agents
/// must have ended.
pub(crate) fn end_nodes(layout: &Layout, file: &mut ClusterFile) -> anyhow::Result<()> {
    // The cluster is stopped all the same, and without waiting for Ceph once more for each node.
    if let Err(error) = file.nodes.keys().try_for_each(|&name| close_mounts(layout, file, name)) {
        writeln!(io::stderr(), "warning: data in Ceph that pods have not synced may be lost: {error:#}")?;
    }
    for &name in file.nodes.keys() {
        process::kill_node(layout, file, name)?;
        remove_cgroups_of_node(&layout.process_dir(name)).context("removing control groups")?;
    }
    netns::remove_links(file).context("removing the network of the nodes")?;
    // Mounts do not survive the end of a machine. Those of users stay.
    let nodes: Vec<_> = file.nodes.keys().map(|&name| layout.process_dir(name)).collect();
    release_volumes(layout.root(), &nodes).context("unmounting volumes")?;
    FuseDriver::stop_all(&layout.storage()).context("ending the file systems of volumes")?;
    // Every process of every node has ended, so the next start counts as another boot.
    file.reboot_nodes()?;
    Ok(())
}

/// Unmounts the volumes of Ceph in order, so that mapped files are written, and Ceph need not wait for their clients.
fn close_mounts(layout: &Layout, file: &ClusterFile, name: ProcessName) -> anyhow::Result<()> {
    let dir = layout.process_dir(name);
    if has_ceph_mounts(&dir) {
        process::kill_pods(layout, file, name)?;
        close_ceph_mounts(&dir)?;
    }
    Ok(())
}

/// Ends servers and agents, by SIGTERM if possible. Pods run on.
pub(crate) fn end_servers_and_agents(layout: &Layout, file: &mut ClusterFile) -> anyhow::Result<()> {
    let running = running(layout, file)?;
    for process in &running {
        process.signal(Signal::TERM)?;
        // A paused process handles SIGTERM only after it was resumed.
        process.signal(Signal::CONT)?;
    }
    let deadline = Instant::now() + Duration::from_millis(STOP_MS_MAX);
    if procfs::wait_until_gone(running.iter().copied(), deadline).is_err() {
        for process in &running {
            process.signal(Signal::KILL)?;
        }
        procfs::wait_until_gone(running, Instant::now() + Duration::from_millis(procfs::KILL_MS_MAX))?;
    }
    file.processes.clear();
    Ok(())
}

/// Removes the data of a cluster that has ended, and nothing else.
pub(crate) fn purge(layout: &Layout, file: &ClusterFile) -> anyhow::Result<()> {
    remove_data(layout.root(), layout.contents(file))
}

fn remove_data(root: &Path, contents: Vec<PathBuf>) -> anyhow::Result<()> {
    refuse_mounts(root)?;
    for path in contents {
        remove(&path)?;
    }
    // Other files of the user stay, and so does a directory at which a file system is mounted.
    match fs::remove_dir(root) {
        Err(error) if !matches!(error.kind(), io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::ResourceBusy) => {
            Err(error).with_context(|| format!("removing {}", root.display()))
        }
        _ => Ok(()),
    }
}

/// Removes the data of all nodes of a cluster that has ended. The directories themselves stay: they may be mount points.
pub(crate) fn clear_nodes(layout: &Layout, file: &ClusterFile) -> anyhow::Result<()> {
    for &name in file.nodes.keys() {
        let directory = layout.process_dir(name);
        refuse_mounts(&directory)?;
        // A node that never started has no directory.
        for entry in fs::read_dir(&directory).into_iter().flatten() {
            let path = entry.with_context(|| format!("reading {}", directory.display()))?.path();
            remove(&path)?;
        }
    }
    Ok(())
}

/// Refuses to remove a directory in which a file system is mounted, because the files of that would be removed, too.
fn refuse_mounts(directory: &Path) -> anyhow::Result<()> {
    let mounts = mounted_below(directory).context("reading the list of mounts")?;
    match mounts.first().map(|path| path.display()) {
        None => Ok(()),
        Some(mounted) => {
            Err(Refused::new(format!("cannot remove {}: {mounted} is still mounted", directory.display()))
                .hint(format!("umount {mounted}"))
                .into())
        }
    }
}

/// The servers and agents of a cluster that run, also without their launcher.
pub(crate) fn running(layout: &Layout, file: &ClusterFile) -> anyhow::Result<Vec<Identity>> {
    let mut running = process::find_running(layout, file)?;
    if file.host_boot_id == processes::boot_id()? {
        running.extend(file.processes.values().filter(|process| process.is_alive()));
    }
    running.sort_unstable();
    running.dedup();
    Ok(running)
}
