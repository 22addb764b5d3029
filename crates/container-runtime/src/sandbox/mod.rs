//! Sandboxes: each container has its own namespaces and root directory, with its volumes at their mount paths. Whether
//! they are used depends on the configuration of the node, and on the result of [`crate::sandbox_probe`].
//!
//! A sandbox is built in two steps. The shim enters the user namespace (if it is not root) and creates the PID
//! namespace. Its child, the first process in there, creates the other namespaces, builds the root directory, and
//! becomes the container's process. That process is PID 1, as in Kubernetes without a shared process namespace: it must
//! reap orphans, and all other processes end with it. A sandbox can share its shared memory, or also its
//! PID namespace, with another one.
//!
//! Volume mounts may be nested. A container with a volume at `/dev` itself, or in `/proc`, waits with the reason
//! `BadMountPath`; only the machine's devices may cover `/dev`.
//!
//! In a sandbox, the umask is 022, regardless of the agent's. A process that a hook, a probe or `exec` starts in
//! the background runs until its container ends. The terminal of the main process has no name, so `tty` prints `not a
//! tty`; `/dev/tty` works.

mod beneath;
mod build;
mod image_root;
mod kernel_files;
mod machine;
mod propagation;
mod root;
mod settings;

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use rustix::thread::{ThreadNameSpaceType, UnshareFlags};
use serde::{Deserialize, Serialize};

use crate::processes::Identity;

pub use build::CAPABILITIES;
pub(crate) use build::{build, drop_capabilities};
pub use machine::SHOWN;
pub use propagation::{Propagation, SHARED_DIR_NAME};

/// The program that a container finds under this name is the one that built its sandbox.
///
/// It needs no file in the sandbox: the kernel leads there.
pub const OWN_PROGRAM: &str = "/proc/self/exe";
/// Where the files are that the image catalogue makes for a container.
pub const RUN_DIR: &str = "/run/holdfast";
/// The directory for the files that a container writes into overlays. It is in the container's directory, and is
/// deleted with the container.
pub(crate) const LAYERS_DIR: &str = "layers";
/// Where the root is put together; in the container's directory, and empty for everybody outside the sandbox.
pub(crate) const ROOT_DIR: &str = "rootfs";

/// How the error begins when the machine refuses the namespaces of a sandbox.
pub const ENTERING_NAMESPACES: &str = "entering namespaces";

/// How the root is put together; the best way comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RootKind {
    /// The host's directories below overlays, which store changes on disk.
    Overlay,
    /// The same, but changes are kept in memory, for disks that do not support overlays.
    OverlayInMemory,
    /// The host's directories, read-only. Only the container's own directories are writable.
    Bind,
}

/// The kind of sandbox that a node creates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SandboxKind {
    /// Whether the container is root in a user namespace, and the agent's user outside.
    pub has_user_namespace: bool,
    pub root: RootKind,
}

/// A volume in a sandbox.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SandboxVolume {
    /// On the host.
    pub source: PathBuf,
    /// The part of it that is shown, without links; empty for all of it.
    #[serde(default)]
    pub part: PathBuf,
    /// Whether that is a file.
    #[serde(default)]
    pub is_file: bool,
    /// In the sandbox.
    pub target: PathBuf,
    pub is_read_only: bool,
    /// Whether its files are the machine's own. Then not even mount points are made in it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_machine: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub propagation: Option<Propagation>,
}

/// Everything about one container's sandbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sandbox {
    pub kind: SandboxKind,
    pub hostname: String,
    /// Files of the container's own: path in the sandbox and content.
    pub files: BTreeMap<PathBuf, String>,
    /// Files of the host that appear in it, and may change: path in the sandbox and on the host.
    #[serde(default)]
    pub shared_files: BTreeMap<PathBuf, PathBuf>,
    pub volumes: Vec<SandboxVolume>,
    /// Directories that it may write into, besides those that every sandbox has.
    pub writable: Vec<PathBuf>,
    /// Directories of the host that the container sees, besides [`SHOWN`]. They may lie in one that is hidden.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shown: Vec<PathBuf>,
    /// Files and directories of the host that the container does not see, even if they are made after its start.
    pub hidden: Vec<PathBuf>,
    /// Whether only volumes can be written.
    #[serde(default)]
    pub is_root_read_only: bool,
    /// The layers of an image, lowest first, all in one directory. They take the place of the host's files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub layers: Vec<PathBuf>,
    /// The signal that asks the container to end, if it is not SIGTERM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<i32>,
    /// Whether `/proc/sys` is a copy that takes writes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_own_settings: bool,
    /// Whether it has all capabilities and the devices of the machine, and can write to `/sys` and `/proc/sys`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_privileged: bool,
    /// The first process of another sandbox, whose PID namespace this one joins. It must be that of `memory_of`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processes_of: Option<Identity>,
    /// The first process of another sandbox, whose user and IPC namespaces and `/dev/shm` this one shares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_of: Option<Identity>,
    /// Directories of its image that stay writable in a read-only root.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub image_volumes: Vec<PathBuf>,
    /// Directories of its image that are mounted over a part of one of `volumes`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub covering_dirs: Vec<PathBuf>,
    /// Settings of its IPC namespace: paths below `/proc/sys`, and their values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sysctls: BTreeMap<String, String>,
    /// The volumes among `volumes` that are reached through their FUSE file systems.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fuse_volumes: Vec<disk_fs::Volume>,
    /// For each FUSE volume, the file with its highest fence, and the fence of this pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fences: BTreeMap<PathBuf, u64>,
    /// Whether the calls `sync` and `syncfs` are passed to the FUSE volumes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub catches_syncs: bool,
}

impl Sandbox {
    /// A sandbox with the programs of the host, and nothing else.
    pub fn new(kind: SandboxKind, hostname: String) -> Self {
        Self {
            kind,
            hostname,
            files: BTreeMap::new(),
            shared_files: BTreeMap::new(),
            volumes: Vec::new(),
            writable: Vec::new(),
            shown: Vec::new(),
            hidden: Vec::new(),
            is_root_read_only: false,
            layers: Vec::new(),
            stop_signal: None,
            has_own_settings: false,
            is_privileged: false,
            processes_of: None,
            memory_of: None,
            image_volumes: Vec::new(),
            covering_dirs: Vec::new(),
            sysctls: BTreeMap::new(),
            fuse_volumes: Vec::new(),
            fences: BTreeMap::new(),
            catches_syncs: false,
        }
    }

    /// Lets the volumes see the `sync` and `syncfs` of this process and its children. It must still have the machine's mounts.
    pub(crate) fn catch_syncs(&self) -> std::io::Result<()> {
        if self.catches_syncs { disk_fs::catch_syncs(&self.fuse_volumes) } else { Ok(()) }
    }
}

impl SandboxKind {
    /// The namespaces that the shim enters, or makes for its child.
    const fn of_shim(self) -> UnshareFlags {
        if self.has_user_namespace { UnshareFlags::NEWUSER.union(UnshareFlags::NEWPID) } else { UnshareFlags::NEWPID }
    }

    /// Whether its containers can do less than those of another kind.
    pub fn is_weaker_than(self, other: Self) -> bool {
        self.root > other.root || (self.has_user_namespace && !other.has_user_namespace)
    }

    /// For people.
    pub const fn describe(self) -> &'static str {
        match self.root {
            RootKind::Overlay => "overlay",
            RootKind::OverlayInMemory => "overlay in memory",
            RootKind::Bind => "read-only bind mounts",
        }
    }
}

/// Takes the calling process, which must have one thread only, to where it can start a sandbox's first process.
pub(crate) fn prepare_shim(sandbox: &Sandbox, has_subordinate_ids: bool) -> std::io::Result<()> {
    let kind = sandbox.kind;
    if let Some(first) = sandbox.memory_of {
        let first = first.open()?.ok_or_else(|| std::io::Error::other("the first process of the pod has ended"))?;
        let mut shared = ThreadNameSpaceType::INTER_PROCESS_COMMUNICATION;
        shared.set(ThreadNameSpaceType::USER, kind.has_user_namespace);
        shared.set(ThreadNameSpaceType::PROCESS_ID, sandbox.processes_of.is_some());
        rustix::thread::move_into_thread_name_spaces(first.as_fd(), shared)?;
        if sandbox.processes_of.is_none() {
            sys::namespaces::unshare(UnshareFlags::NEWPID)?;
        }
        return Ok(());
    }
    let (uid, gid) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    sys::namespaces::unshare(kind.of_shim())?;
    if has_subordinate_ids {
        // The agent maps them when it reads this line, and then answers.
        std::io::stdout().write_all(b"\n")?;
        std::io::stdin().read_exact(&mut [0])?;
    } else if kind.has_user_namespace {
        std::fs::write("/proc/self/setgroups", "deny")?;
        std::fs::write("/proc/self/uid_map", format!("0 {uid} 1"))?;
        std::fs::write("/proc/self/gid_map", format!("0 {gid} 1"))?;
    }
    Ok(())
}

/// A path in the sandbox, as seen while the root is still at `root`.
fn below(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}
