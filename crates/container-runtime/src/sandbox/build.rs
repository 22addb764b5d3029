//! Putting a sandbox together, in the process that is its first: namespaces, root, volumes, devices, privileges.
//! Never looks back: when it fails, the process ends, and with it all that was made.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode, StatVfsMountFlags, XattrFlags};
use rustix::io::Errno;
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags};
use rustix::thread::{CapabilitySet, UnshareFlags};
use thiserror::Error;

use super::beneath::{by_descriptor, make_beneath, make_file_beneath, open_beneath, open_dir, open_file_beneath};
use super::propagation::{self, OWN_NAMESPACE, Propagation};
use super::root::{self, Host, Own, Plan, Step};
use super::{LAYERS_DIR, ROOT_DIR, RootKind, Sandbox, below, image_root, kernel_files};
use crate::mounts::{MountPoint, mount_points};
use crate::privileges;
use crate::refusal::Refusal;

/// The maximum size of the files that a container writes outside of its volumes, if they are kept in memory.
const MEMORY_LAYER_BYTES_MAX: u64 = 512 << 20;
/// The maximum size of the files that a container writes into a directory that covers a hidden one.
const COVER_BYTES_MAX: u64 = 1 << 20;
/// The capabilities of root in a container. All others concern the machine.
pub const CAPABILITIES: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::NET_RAW)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::SETPCAP)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::SYS_CHROOT)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::AUDIT_WRITE);

/// Why there is no sandbox.
#[derive(Debug, Error)]
#[error("setting up the sandbox: {doing}")]
pub(crate) struct SandboxError {
    doing: String,
    source: io::Error,
}

pub(super) trait Doing<T> {
    fn doing(self, what: impl FnOnce() -> String) -> Result<T, SandboxError>;
}

impl<T, E: Into<io::Error>> Doing<T> for Result<T, E> {
    fn doing(self, what: impl FnOnce() -> String) -> Result<T, SandboxError> {
        self.map_err(|error| SandboxError { doing: what(), source: error.into() })
    }
}

/// Turns the calling process, which has one thread and is the first of its PID namespace, into the sandbox's.
///
/// `dir` is the container's directory; afterwards, it is out of sight. The process is in the control groups `groups`.
pub(crate) fn build(dir: &Path, sandbox: &Sandbox, groups: &[PathBuf], cwd: &Path) -> Result<(), SandboxError> {
    let host_namespace = File::open(OWN_NAMESPACE).doing(|| "opening the host's mounts".to_owned())?;
    let mut namespaces = UnshareFlags::NEWNS.union(UnshareFlags::NEWUTS);
    namespaces.set(UnshareFlags::NEWIPC, sandbox.memory_of.is_none());
    namespaces.set(UnshareFlags::NEWCGROUP, !groups.is_empty());
    sys::namespaces::unshare(namespaces).doing(|| super::ENTERING_NAMESPACES.to_owned())?;
    for (path, value) in &sandbox.sysctls {
        std::fs::write(Path::new("/proc/sys").join(path), value).doing(|| format!("setting the sysctl {path}"))?;
    }
    // Later unmounts on the host also happen in the sandbox, but none of its mounts appear on the host.
    let propagation = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
    rustix::mount::mount_change("/", propagation).doing(|| "separating mounts".to_owned())?;
    let mounts = mount_points().doing(|| "reading the host's mounts".to_owned())?;
    let host = Host { root: "/".into(), mounts };
    let (layers, root) = (dir.join(LAYERS_DIR), dir.join(ROOT_DIR));
    for dir in [&layers, &root] {
        make_dirs(dir, 0o755).doing(|| format!("making {}", dir.display()))?;
    }
    match sandbox.kind.root {
        RootKind::Overlay => {}
        RootKind::OverlayInMemory => mount_memory(&layers, MEMORY_LAYER_BYTES_MAX, 0o755)?,
        RootKind::Bind => mount_memory(&root, MEMORY_LAYER_BYTES_MAX, 0o755)?,
    }
    let plan = match sandbox.layers.is_empty() {
        true => root::plan(&host, sandbox).doing(|| "planning the root".to_owned())?,
        false => image_root::assemble(sandbox, &layers, &root).doing(|| "mounting the image".to_owned())?,
    };
    let builder = Builder { dir, sandbox, plan: &plan, host: &host, root };
    if sandbox.layers.is_empty() {
        builder.assemble()?;
    }
    // Each mount may lie below an earlier one, and needs its mount point there. So none is read-only before all are made.
    let mut read_only = builder.open_own_mounts()?;
    kernel_files::add(&builder.root, sandbox, groups)?;
    for volume in &sandbox.fuse_volumes {
        volume.mount().doing(|| format!("mounting the file system of {}", volume.dir.display()))?;
    }
    // Another node may have taken a volume since the agent has checked it. These mounts would then belong to its new daemon.
    for (file, own) in &sandbox.fences {
        let check = |highest: Option<u64>| match highest {
            Some(highest) if highest > *own => Err(std::io::Error::other("another node has taken the volume")),
            _ => Ok(()),
        };
        crate::files::read_json(file).and_then(check).doing(|| format!("checking the fence in {}", file.display()))?;
    }
    sandbox.catch_syncs().doing(|| "catching sync and syncfs".to_owned())?;
    read_only.extend(builder.add_volumes(&host_namespace)?);
    builder.add_shared_files()?;
    // It may lie in a volume.
    let make_cwd = open_dir(&builder.root).and_then(|root| make_beneath(&root, &builder.resolve(cwd)));
    make_cwd.doing(|| format!("making the working directory {}", cwd.display()))?;
    for mounted in read_only {
        make_read_only(&by_descriptor(&mounted)).doing(|| "making a mount read-only".to_owned())?;
    }
    enter(&builder.root).doing(|| "entering the root".to_owned())?;
    rustix::system::sethostname(sandbox.hostname.as_bytes()).doing(|| "naming the host".to_owned())?;
    if sandbox.is_privileged {
        return Ok(());
    }
    drop_capabilities().doing(|| "dropping privileges".to_owned())
}

/// Drops all capabilities that a container may not have, for programs that are executed from now on.
pub(crate) fn drop_capabilities() -> io::Result<()> {
    privileges::drop_capabilities(CapabilitySet::from_bits_retain(!CAPABILITIES.bits()))
}

fn enter(root: &Path) -> io::Result<()> {
    rustix::process::chdir(root)?;
    // The old root comes to lie over the new one, and is taken off.
    rustix::process::pivot_root(".", ".")?;
    rustix::mount::unmount(".", UnmountFlags::DETACH)?;
    rustix::process::chdir("/")?;
    Ok(())
}

struct Builder<'a> {
    dir: &'a Path,
    sandbox: &'a Sandbox,
    plan: &'a Plan,
    host: &'a Host,
    root: PathBuf,
}

impl Builder<'_> {
    fn in_root(&self, path: &Path) -> PathBuf {
        below(&self.root, path)
    }

    /// A path without the links that the root has so far. The plan does not know those in volumes.
    fn resolve(&self, path: &Path) -> PathBuf {
        root::resolve(&Host { root: self.root.clone(), mounts: Vec::new() }, &BTreeMap::new(), path)
    }

    fn assemble(&self) -> Result<(), SandboxError> {
        let layers = self.dir.join(LAYERS_DIR);
        for (number, step) in self.plan.steps.iter().enumerate() {
            match step {
                Step::Overlay { path, is_over_host } => {
                    self.add_overlay(&layers.join(number.to_string()), path, *is_over_host)?;
                }
                Step::Bind { path, is_dir } => self.add_bind(path, *is_dir)?,
                Step::Dir { path, mode } => {
                    make_dirs(&self.in_root(path), *mode).doing(|| format!("making {}", path.display()))?;
                }
                Step::Link { path, target } => {
                    symlink(target, self.in_root(path)).doing(|| format!("making the link {}", path.display()))?;
                }
            }
        }
        if self.sandbox.kind.root == RootKind::Bind {
            let all = self.plan.own.iter().map(|(path, own)| (self.in_root(path), own));
            all.into_iter().try_for_each(|(path, own)| make_own(&path, own, None))?;
        }
        Ok(())
    }

    /// Opens the writable mounts outside of the container's volumes, to make them read-only later. Volumes are mounted
    /// over them, and stay writable.
    fn open_own_mounts(&self) -> Result<Vec<OwnedFd>, SandboxError> {
        if !self.sandbox.is_root_read_only {
            return Ok(Vec::new());
        }
        let overlays = self.plan.steps.iter().filter_map(|step| match step {
            Step::Overlay { path, .. } => Some(self.in_root(path)),
            Step::Bind { .. } | Step::Dir { .. } | Step::Link { .. } => None,
        });
        let in_memory = (self.sandbox.kind.root == RootKind::Bind).then(|| self.root.clone());
        let open = |path: PathBuf| open_dir(&path).doing(|| format!("opening {}", path.display()));
        overlays.chain(in_memory).map(open).collect()
    }

    /// The container's own directories are created in the upper layer first. In a user namespace the directories of the
    /// host have no mapped owner, so none could be created in them afterwards.
    fn add_overlay(&self, layer: &Path, path: &Path, is_over_host: bool) -> Result<(), SandboxError> {
        let doing = || format!("laying an overlay over {}", path.display());
        let [upper, work, nothing] = ["upper", "work", "nothing"].map(|name| layer.join(name));
        let host_mode = fs::metadata(path).map_or(0o755, |metadata| metadata.permissions().mode() & 0o7777);
        make_dirs(&upper, host_mode).doing(doing)?;
        make_dirs(&work, 0o755).doing(doing)?;
        let is_ours = |own: &Path| own.starts_with(path) && self.overlay_of(own) == Some(path);
        for (own_path, own) in self.plan.own.iter().filter(|(own, _)| *own != path && is_ours(own)) {
            let in_upper = upper.join(own_path.strip_prefix(path).unwrap_or(own_path));
            // An overlay over nothing has nothing to hide, and would list the mark.
            if is_over_host || *own != Own::Absent {
                make_own(&in_upper, own, Some(self.opaque_attribute()))?;
            }
            if is_over_host && matches!(own, Own::Merged { .. }) {
                self.keep_owner(own_path, &in_upper).doing(doing)?;
            }
        }
        let lower = if is_over_host {
            path
        } else {
            make_dirs(&nothing, 0o755).doing(doing)?;
            &nothing
        };
        // Nothing of a container survives a crash of the machine, so nothing need be synced for it.
        let mut options = b"volatile,lowerdir=".to_vec();
        escape(lower, &mut options);
        for (name, dir) in [("upperdir", &upper), ("workdir", &work)] {
            options.extend_from_slice(format!(",{name}=").as_bytes());
            escape(dir, &mut options);
        }
        if self.sandbox.kind.has_user_namespace {
            options.extend_from_slice(b",userxattr");
        }
        let options = CString::new(options).map_err(io::Error::other).doing(doing)?;
        let target = self.in_root(path);
        make_dirs(&target, host_mode).doing(doing)?;
        match mount_overlay(&target, MountFlags::empty(), &options) {
            // Some file systems of the host cannot carry one; without the root there is no sandbox.
            Err(error) if path != Path::new("/") && !Refusal::of(error.to_string()).is_passing => {
                self.add_bind(path, true)?;
                self.cover_hidden(path, layer)
            }
            mounted => mounted.doing(doing),
        }
    }

    /// Gives a directory on the way to a hidden path its owner on the host, who may run programs below it. In a user namespace, that
    /// owner has no id.
    fn keep_owner(&self, path: &Path, in_upper: &Path) -> io::Result<()> {
        let is_on_the_way = self.plan.hidden.iter().any(|hidden| hidden != path && hidden.starts_with(path));
        if self.sandbox.kind.has_user_namespace || !is_on_the_way {
            return Ok(());
        }
        let Ok(on_host) = fs::metadata(path) else { return Ok(()) };
        match chown(in_upper, Some(on_host.uid()), Some(on_host.gid())) {
            // The agent itself runs in a user namespace, in which the owner has no id.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            changed => changed,
        }
    }

    /// Mounts empty files and directories over the hidden paths below a directory that is bound for lack of an overlay.
    fn cover_hidden(&self, bound: &Path, layer: &Path) -> Result<(), SandboxError> {
        for path in self.plan.hidden.iter().filter(|path| path.starts_with(bound)) {
            let doing = || format!("hiding {}", path.display());
            let target = self.in_root(path);
            match fs::metadata(&target) {
                Ok(found) if found.is_dir() => mount_memory(&target, COVER_BYTES_MAX, 0o755)?,
                Ok(_) => {
                    let empty = layer.join("empty");
                    File::create(&empty).doing(doing)?;
                    rustix::mount::mount_bind(&empty, &target).doing(doing)?;
                    make_read_only(&target).doing(doing)?;
                }
                // There is no mount point, or the container cannot reach it either.
                Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => {}
                Err(error) => return Err(error).doing(doing),
            }
        }
        Ok(())
    }

    /// The overlay whose upper layer something of the container's own goes to.
    fn overlay_of(&self, own: &Path) -> Option<&Path> {
        let overlays = self.plan.steps.iter().filter_map(|step| match step {
            Step::Overlay { path, .. } => Some(path.as_path()),
            Step::Bind { .. } | Step::Dir { .. } | Step::Link { .. } => None,
        });
        overlays.filter(|path| own.starts_with(path)).max_by_key(|path| path.components().count())
    }

    const fn opaque_attribute(&self) -> &'static str {
        if self.sandbox.kind.has_user_namespace { "user.overlay.opaque" } else { "trusted.overlay.opaque" }
    }

    fn add_bind(&self, path: &Path, is_dir: bool) -> Result<(), SandboxError> {
        let doing = || format!("showing {} of the host", path.display());
        let target = self.in_root(path);
        if is_dir {
            make_dirs(&target, 0o755).doing(doing)?;
        } else {
            File::create(&target).doing(doing)?;
        }
        match rustix::mount::mount_bind_recursive(path, &target) {
            Ok(()) => {}
            // Gone since the plan was made, or nothing that this user may reach.
            Err(Errno::NOENT | Errno::ACCESS) => return Ok(()),
            Err(errno) => return Err(errno).doing(doing),
        }
        let inside = |mount: &&MountPoint| mount.path != path && mount.path.starts_with(path);
        make_read_only(&target).doing(doing)?;
        for mount in self.host.mounts.iter().filter(inside) {
            match make_read_only(&self.in_root(&mount.path)) {
                // It lies below a directory that this user may not enter, so no container can reach it either.
                Err(error) if error.raw_os_error() == Some(Errno::ACCESS.raw_os_error()) => {}
                done => done.doing(doing)?,
            }
        }
        Ok(())
    }

    /// After volumes: of several mounts of one file system `df` shows the first, and people ask it for their volumes.
    fn add_shared_files(&self) -> Result<(), SandboxError> {
        let root = open_dir(&self.root).doing(|| "opening the root".to_owned())?;
        for (path, source) in &self.plan.shared_files {
            let doing = || format!("showing {} at {}", source.display(), path.display());
            if self.plan.volumes.iter().any(|volume| volume.target == *path) {
                continue;
            }
            // Its mount would stay on the host, or its mount point among the devices of the machine.
            let mut above = self.plan.volumes.iter().filter(|volume| path.starts_with(&volume.target));
            if above.any(|volume| {
                volume.propagation == Some(Propagation::Bidirectional) || volume.target == Path::new("/dev")
            }) {
                continue;
            }
            // By descriptor, as volumes are. A volume that covers the place may have a link there, or take no new file.
            match make_file_beneath(&root, path) {
                Ok(target) => rustix::mount::mount_bind(source, by_descriptor(&target)).doing(doing)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if error.raw_os_error() == Some(Errno::LOOP.raw_os_error()) => {}
                Err(error) => return Err(error).doing(doing),
            }
        }
        Ok(())
    }

    /// Returns the mounts that still have to become read-only.
    fn add_volumes(&self, host_namespace: &File) -> Result<Vec<OwnedFd>, SandboxError> {
        let root = open_dir(&self.root).doing(|| "opening the root".to_owned())?;
        let mut read_only = Vec::new();
        for (index, volume) in self.plan.volumes.iter().enumerate() {
            let doing = || format!("mounting {} at {}", volume.source.display(), volume.target.display());
            let path = self.resolve(&volume.target);
            if propagation::is_shown(&self.plan.volumes[..index], volume, &path).doing(doing)? {
                continue;
            }
            let open = if volume.is_file { open_file_beneath } else { open_beneath };
            // By descriptor, both: a name could lead through a link that a container makes in the volume at this very moment.
            let source = open_dir(&volume.source).doing(doing)?;
            let source = open(&source, &volume.part).doing(doing)?;
            let make = if volume.is_file { make_file_beneath } else { make_beneath };
            let target = make(&root, &path).doing(doing)?;
            match volume.propagation {
                None => rustix::mount::mount_bind(by_descriptor(&source), by_descriptor(&target)).doing(doing)?,
                Some(Propagation::FromHost) => {
                    rustix::mount::mount_bind_recursive(by_descriptor(&source), by_descriptor(&target)).doing(doing)?;
                }
                Some(Propagation::Bidirectional) => {
                    propagation::mount_peer(host_namespace, volume, &target).doing(doing)?;
                }
            }
            // The descriptor is below the new mount, so it has to be found again.
            let mounted = || open(&root, &path).doing(doing);
            if volume.is_of_machine {
                make_read_only(&by_descriptor(&mounted()?)).doing(doing)?;
            } else if volume.is_read_only {
                read_only.push(mounted()?);
            }
        }
        Ok(read_only)
    }
}

pub(super) fn mount_overlay(target: &Path, flags: MountFlags, options: &CStr) -> io::Result<()> {
    rustix::mount::mount("overlay", target, "overlay", flags, options)?;
    // The kernel reports no error if it finds no room for its work directory, and mounts the overlay read-only.
    if rustix::fs::statvfs(target)?.f_flag.contains(StatVfsMountFlags::RDONLY) {
        return Err(Errno::NOSPC.into());
    }
    Ok(())
}

pub(super) fn mount_memory(target: &Path, bytes_max: u64, mode: u32) -> Result<(), SandboxError> {
    let doing = || format!("mounting memory at {}", target.display());
    let options = CString::new(format!("mode={mode:o},size={bytes_max}")).map_err(io::Error::other).doing(doing)?;
    rustix::mount::mount("tmpfs", target, "tmpfs", MountFlags::NOSUID, options.as_c_str()).doing(doing)
}

/// Makes a mount read-only, and keeps the restrictions of the host, which a user namespace may not remove.
pub(super) fn make_read_only(mounted: &Path) -> io::Result<()> {
    let has = rustix::fs::statvfs(mounted)?.f_flag;
    let kept = [
        (StatVfsMountFlags::NOSUID, MountFlags::NOSUID),
        (StatVfsMountFlags::NODEV, MountFlags::NODEV),
        (StatVfsMountFlags::NOEXEC, MountFlags::NOEXEC),
    ];
    let kept = kept.into_iter().filter(|(flag, _)| has.contains(*flag)).map(|(_, flag)| flag);
    let flags = kept.fold(MountFlags::BIND | MountFlags::RDONLY, MountFlags::union);
    Ok(rustix::mount::mount_remount(mounted, flags, "")?)
}

fn make_own(path: &Path, own: &Own, opaque_attribute: Option<&str>) -> Result<(), SandboxError> {
    let doing = || format!("making {}", path.display());
    match own {
        Own::Merged { mode } | Own::Shown { mode } => make_dirs(path, *mode).doing(doing),
        Own::Private { mode } => {
            make_dirs(path, *mode).doing(doing)?;
            match opaque_attribute {
                Some(name) => rustix::fs::setxattr(path, name, b"y", XattrFlags::empty()).doing(doing),
                None => Ok(()),
            }
        }
        // A step of the plan makes it.
        Own::ShownLink => Ok(()),
        // Without an overlay, the plan has left it out.
        Own::Absent if opaque_attribute.is_none() => Ok(()),
        // The device 0:0 is a whiteout, by which an overlay hides a name.
        Own::Absent => match rustix::fs::mknodat(CWD, path, FileType::CharacterDevice, Mode::empty(), 0) {
            // Some containers forbid all devices. An empty directory hides the name, too.
            Err(Errno::PERM) => make_own(path, &Own::Private { mode: 0o700 }, opaque_attribute),
            made => made.doing(doing),
        },
        Own::File { content } => {
            fs::write(path, content).doing(doing)?;
            fs::set_permissions(path, fs::Permissions::from_mode(0o644)).doing(doing)
        }
    }
}

/// Creates a directory and its parents. The last one gets this mode, independent of the umask.
pub(super) fn make_dirs(path: &Path, mode: u32) -> io::Result<()> {
    match DirBuilder::new().mode(0o755).create(path) {
        Ok(()) => fs::set_permissions(path, fs::Permissions::from_mode(mode)),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            DirBuilder::new().mode(0o755).recursive(true).create(path)?;
            fs::set_permissions(path, fs::Permissions::from_mode(mode))
        }
        Err(error) => Err(error),
    }
}

/// Commas and colons separate options and layers.
pub(super) fn escape(path: &Path, options: &mut Vec<u8>) {
    for &byte in path.as_os_str().as_bytes() {
        if matches!(byte, b',' | b':' | b'\\') {
            options.push(b'\\');
        }
        options.push(byte);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_in_paths_are_escaped() {
        let mut options = Vec::new();
        escape(Path::new("/a,b:c\\d"), &mut options);
        assert_eq!(options, br"/a\,b\:c\\d");
    }

    #[test]
    fn nothing_is_made_through_a_link() {
        let dir = tempfile::tempdir().unwrap();
        symlink("/tmp", dir.path().join("out")).unwrap();
        let root = open_dir(dir.path()).unwrap();
        make_beneath(&root, Path::new("/a/b")).unwrap();
        assert!(dir.path().join("a/b").is_dir());
        assert!(make_beneath(&root, Path::new("/out/escaped")).is_err());
        assert!(!Path::new("/tmp/escaped").exists());
        let file = Path::new("/a/file");
        assert!(open_file_beneath(&root, file).is_err());
        make_file_beneath(&root, file).unwrap();
        assert!(open_file_beneath(&root, file).is_ok() && dir.path().join("a/file").is_file());
        assert!(open_file_beneath(&root, Path::new("/out")).is_err(), "a link is no file");
    }
}
