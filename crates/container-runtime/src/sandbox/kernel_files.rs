//! The files by which a sandbox sees the kernel: `/proc`, `/sys` and `/dev`.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::{MetadataExt as _, chown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode};
use rustix::mount::{MountFlags, MoveMountFlags, OpenTreeFlags};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::build::{Doing as _, SandboxError, make_dirs, make_read_only, mount_memory};
use super::{Sandbox, below, settings};
use crate::cgroups::{self, CGROUP_ROOT};
use crate::processes::Identity;

/// The maximum size of `/dev/shm`.
const SHARED_MEMORY_BYTES_MAX: u64 = 64 << 20;
/// The maximum size of a copy of `/proc/sys`.
const SETTINGS_BYTES_MAX: u64 = 16 << 20;
const DEVICES: [&str; 6] = ["full", "null", "random", "tty", "urandom", "zero"];
/// Parts of /proc through which root could change the machine.
const MACHINE_SETTINGS: [&str; 5] = ["bus", "fs", "irq", "sys", "sysrq-trigger"];

/// Mounts them below `root`. `groups` are the control groups of the container.
pub(super) fn add(root: &Path, sandbox: &Sandbox, groups: &[PathBuf]) -> Result<(), SandboxError> {
    add_proc_and_sys(root, sandbox)?;
    add_groups(&below(root, Path::new(CGROUP_ROOT)), groups)?;
    add_settings(root, sandbox)?;
    add_devices(root, sandbox)?;
    if sandbox.is_privileged {
        copy_devices(Path::new("/dev"), &root.join("dev")).doing(|| "making the devices of the machine".to_owned())?;
    }
    Ok(())
}

/// Makes the devices below `from` in `to`, except for names that exist there.
fn copy_devices(from: &Path, to: &Path) -> io::Result<()> {
    // Devices may disappear meanwhile.
    for entry in fs::read_dir(from).into_iter().flatten().flatten() {
        let Ok(found) = entry.metadata() else { continue };
        let copy = to.join(entry.file_name());
        if copy.symlink_metadata().is_ok() {
            continue;
        }
        let kind = FileType::from_raw_mode(found.mode());
        if kind == FileType::Directory {
            make_dirs(&copy, 0o755)?;
            copy_devices(&entry.path(), &copy)?;
        } else if matches!(kind, FileType::CharacterDevice | FileType::BlockDevice) {
            rustix::fs::mknodat(CWD, &copy, kind, Mode::empty(), found.rdev())?;
            chown(&copy, Some(found.uid()), Some(found.gid()))?;
            fs::set_permissions(&copy, found.permissions())?;
        }
    }
    Ok(())
}

/// Shows the container's own groups, read-only. Programs such as the JVM find their limits there.
fn add_groups(top: &Path, groups: &[PathBuf]) -> Result<(), SandboxError> {
    let show = |group: &Path, at: &Path| {
        make_dirs(at, 0o755)?;
        rustix::mount::mount_bind(group, at)?;
        make_read_only(at)
    };
    let doing = || "showing the control groups".to_owned();
    match groups {
        // A user namespace has got the mounts below `/sys` with it.
        [] if !fs::read_dir(top).is_ok_and(|mut entries| entries.next().is_some()) => Ok(()),
        [only] if cgroups::is_of_version_two(only) => show(only, top).doing(doing),
        _ => {
            mount_memory(top, 1 << 20, 0o755)?;
            let hierarchy = |group: &Path| top.join(group.parent().and_then(Path::file_name).unwrap_or_default());
            groups.iter().try_for_each(|group| show(group, &hierarchy(group))).doing(doing)?;
            make_read_only(top).doing(doing)
        }
    }
}

fn add_proc_and_sys(root: &Path, sandbox: &Sandbox) -> Result<(), SandboxError> {
    let (proc, sys) = (root.join("proc"), root.join("sys"));
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    rustix::mount::mount("proc", &proc, "proc", flags, None).doing(|| "mounting /proc".to_owned())?;
    if sandbox.kind.has_user_namespace {
        // Root of the user namespace is an ordinary user outside, so it cannot change the settings of the machine
        // here.
        return rustix::mount::mount_bind_recursive("/sys", &sys).doing(|| "showing /sys".to_owned());
    }
    rustix::mount::mount_bind("/sys", &sys).doing(|| "showing /sys".to_owned())?;
    if sandbox.is_privileged {
        return Ok(());
    }
    make_read_only(&sys).doing(|| "protecting /sys".to_owned())?;
    for name in MACHINE_SETTINGS {
        let path = proc.join(name);
        if path.exists() {
            let doing = || format!("protecting /proc/{name}");
            rustix::mount::mount_bind(&path, &path).doing(doing)?;
            make_read_only(&path).doing(doing)?;
        }
    }
    Ok(())
}

fn add_settings(root: &Path, sandbox: &Sandbox) -> Result<(), SandboxError> {
    if !sandbox.has_own_settings {
        return Ok(());
    }
    let own = root.join("proc/sys");
    mount_memory(&own, SETTINGS_BYTES_MAX, 0o755)?;
    settings::copy(Path::new("/proc/sys"), &own, 0).doing(|| "copying /proc/sys".to_owned())
}

fn add_devices(root: &Path, sandbox: &Sandbox) -> Result<(), SandboxError> {
    let dev = root.join("dev");
    mount_memory(&dev, 1 << 20, 0o755)?;
    for name in DEVICES {
        let doing = || format!("showing /dev/{name}");
        let (source, target) = (Path::new("/dev").join(name), dev.join(name));
        File::create(&target).doing(doing)?;
        rustix::mount::mount_bind(source, &target).doing(doing)?;
    }
    let links = [
        ("fd", "/proc/self/fd"),
        ("stdin", "/proc/self/fd/0"),
        ("stdout", "/proc/self/fd/1"),
        ("stderr", "/proc/self/fd/2"),
        ("ptmx", "pts/ptmx"),
    ];
    for (name, target) in links {
        symlink(target, dev.join(name)).doing(|| format!("making /dev/{name}"))?;
    }
    let [pts, shm, queues] = ["pts", "shm", "mqueue"].map(|name| dev.join(name));
    for dir in [&pts, &shm, &queues] {
        make_dirs(dir, 0o755).doing(|| format!("making {}", dir.display()))?;
    }
    let flags = MountFlags::NOSUID | MountFlags::NOEXEC;
    let options = c"newinstance,ptmxmode=0666,mode=0620";
    rustix::mount::mount("devpts", &pts, "devpts", flags, options).doing(|| "mounting /dev/pts".to_owned())?;
    match sandbox.memory_of {
        Some(first) => share_memory(first, &shm).doing(|| "sharing /dev/shm".to_owned())?,
        None => mount_memory(&shm, SHARED_MEMORY_BYTES_MAX, 0o1777)?,
    }
    // Few programs know it, and not every kernel has it.
    let _ = rustix::mount::mount("mqueue", &queues, "mqueue", flags | MountFlags::NODEV, None);
    Ok(())
}

/// Mounts the `/dev/shm` of another sandbox at `target`. A mount can be copied only from within its namespace.
fn share_memory(first: Identity, target: &Path) -> io::Result<()> {
    let (own, other) = (File::open("/proc/self/ns/mnt")?, File::open(format!("/proc/{}/ns/mnt", first.pid))?);
    if !first.is_alive() {
        return Err(io::Error::other("the first process of the pod has ended"));
    }
    let enter = |namespace: &File| move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Mount));
    enter(&other)?;
    let copy =
        rustix::mount::open_tree(CWD, "/dev/shm", OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC)?;
    enter(&own)?;
    Ok(rustix::mount::move_mount(copy, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
}
