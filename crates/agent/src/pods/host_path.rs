//! `hostPath` volumes. The nodes of a local cluster share a machine, so each node has its own tree of host paths, in its data
//! directory. Only a privileged container gets paths of the machine that it can change: `/dev` and `/sys`.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use domain::security::is_host_path_in;
use rustix::fs::{Mode, OFlags};

use crate::pods::local_volume;

/// Pods mount these to have the time zone and the authorities of the machine. They get the real ones, read-only.
const OF_MACHINE: [&str; 5] =
    ["/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo", "/etc/ssl/certs", "/usr/share/ca-certificates"];
/// The modes of new directories and files. All containers may write, whichever user they run as.
const OPEN_MODES: (u32, u32) = (0o777, 0o666);
/// The modes that a kubelet gives them.
const ROOT_MODES: (u32, u32) = (0o755, 0o644);
/// Every machine has this directory, and all may write to it.
const TEMPORARY: &str = "tmp";
const TEMPORARY_MODE: u32 = 0o1777;

/// The owner of the files at a host path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The node's own tree.
    Node,
    /// Files of the machine, which every container may read.
    Machine,
    /// The devices and settings of the machine.
    Kernel,
}

/// The place of a host path.
#[derive(Debug)]
pub(crate) struct HostPath {
    /// A directory that no pod can replace.
    pub(crate) top: PathBuf,
    /// The path below it.
    pub(crate) part: PathBuf,
    pub(crate) origin: Origin,
}

/// Finds a host path, and creates it if it is to be a file. A directory is created when it is mounted.
pub(crate) fn find(
    data_dir: &Path,
    path: &str,
    kind: &str,
    is_privileged: bool,
    is_of_root: bool,
) -> io::Result<HostPath> {
    if is_privileged && (is_host_path_in(path, "dev") || is_host_path_in(path, "sys")) {
        let real = fs::canonicalize(Path::new("/").join(path))?;
        return Ok(HostPath { top: "/".into(), part: real.iter().skip(1).collect(), origin: Origin::Kernel });
    }
    if OF_MACHINE.iter().any(|shown| Path::new(path).starts_with(shown))
        && let Ok(real) = fs::canonicalize(path)
        && let Some((top, name)) = real.parent().zip(real.file_name())
    {
        return Ok(HostPath { top: top.to_owned(), part: name.into(), origin: Origin::Machine });
    }
    let top = crate::layout::host_paths_dir(data_dir);
    fs::create_dir_all(&top)?;
    let (dir_mode, file_mode) = if is_of_root { ROOT_MODES } else { OPEN_MODES };
    fs::set_permissions(&top, Permissions::from_mode(dir_mode))?;
    let part: PathBuf = Path::new(path).components().filter(|part| matches!(part, Component::Normal(_))).collect();
    if is_of_root && part.starts_with(TEMPORARY) {
        make_temporary(&top)?;
    }
    if let Some((parent, name)) = part.parent().zip(part.file_name())
        && (kind.starts_with("File") || OF_MACHINE[..2].contains(&path))
        && let Some(dir) = local_volume::part(&top, &parent.to_string_lossy(), false)?
    {
        match File::create_new(dir.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => made?.set_permissions(Permissions::from_mode(file_mode))?,
        }
    }
    Ok(HostPath { top, part, origin: Origin::Node })
}

fn make_temporary(top: &Path) -> io::Result<()> {
    let dir = top.join(TEMPORARY);
    match fs::create_dir(&dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(()),
        made => made?,
    }
    // A pod may have replaced it by a link since.
    let opened = rustix::fs::open(&dir, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
    File::from(opened).set_permissions(Permissions::from_mode(TEMPORARY_MODE))
}
