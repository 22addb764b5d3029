//! Sends requests to the daemon of a volume.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use disk_model::{Loss, Operation, Pattern, Recording};
use rustix::fs::CWD;
use rustix::mount::MoveMountFlags;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::inodes::proc_path;
use crate::protocol::{self, Fault, Request};
use crate::recorder::{self, End};

/// The directory with the files of a volume, below the volume's own.
pub const CONTENT_DIR: &str = "files";
/// The directory beside it, with the socket, the log and the undo log of the daemon.
const DAEMON_DIR: &str = "fuse";
pub(crate) const SOCKET: &str = "socket";
/// While this file lies beside the volumes, each new daemon records its changes.
const RECORD_MARK: &str = ".record";
/// How long a daemon may take to respond, unless it has to wait for the disk.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A volume, by its directory. A request returns `None`, or does nothing, if no daemon runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Volume {
    pub dir: PathBuf,
}

#[derive(Debug)]
pub struct Recorded {
    pub recording: Recording,
    /// Whether it has ended early, at its limit.
    pub is_full: bool,
}

/// Lets the daemons that start from now on record their volumes below this directory.
pub fn record_volumes(storage: &Path) -> io::Result<()> {
    fs::create_dir_all(storage)?;
    fs::write(storage.join(RECORD_MARK), "")
}

impl Volume {
    /// The volume that has its files in this directory.
    pub fn from_content(content: &Path) -> Self {
        Self { dir: content.parent().unwrap_or(content).to_owned() }
    }

    pub fn content(&self) -> PathBuf {
        self.dir.join(CONTENT_DIR)
    }

    pub(crate) fn daemon_dir(&self) -> PathBuf {
        self.dir.join(DAEMON_DIR)
    }

    pub(crate) fn record_mark(&self) -> PathBuf {
        self.dir.with_file_name(RECORD_MARK)
    }

    pub(crate) fn recording_file(&self) -> PathBuf {
        self.daemon_dir().join("recording")
    }

    /// The next daemon replaces the files of the volume by the [state](crate::save_state) in this directory, and removes it.
    pub fn next_state_dir(&self) -> PathBuf {
        self.daemon_dir().join("next")
    }

    /// Ends its recording, and returns it. No later daemon of the cluster records.
    pub fn end_recording(&self) -> io::Result<Recorded> {
        fs::remove_file(self.record_mark())?;
        let end: Option<End> = self.call(&Request::EndRecording)?;
        let End { at_ms, is_full } = end.ok_or_else(|| io::Error::other("the volume is not mounted"))?;
        Ok(Recorded {
            recording: Recording { steps: recorder::read(&self.recording_file())?, ended_ms: at_ms },
            is_full,
        })
    }

    /// Registers a node, by a path of its own. Returns `false` if a daemon must be started first.
    pub fn attach(&self, node: &Path) -> io::Result<bool> {
        let request = Request::Attach { node: node.to_owned(), user_namespace: user_namespace()? };
        let is_usable = self.call(&request)?;
        if is_usable == Some(false) {
            self.stop()?;
        }
        Ok(is_usable == Some(true))
    }

    /// Makes all data durable, as an unmount does. The daemon ends after its last node.
    pub fn detach(&self, node: &Path) -> io::Result<()> {
        let nodes_left: Option<usize> = self.call(&Request::Detach { node: node.to_owned() })?;
        if nodes_left == Some(0) { self.stop() } else { Ok(()) }
    }

    /// The registered nodes.
    pub fn nodes(&self) -> io::Result<Option<Vec<PathBuf>>> {
        self.call(&Request::Nodes)
    }

    /// Mounts the file system over [`Self::content`]. The caller must have a mount namespace of its own.
    pub fn mount(&self) -> io::Result<()> {
        let ((), tree) = exchange(&self.connect()?, &Request::Mount, None)?;
        let tree = tree.ok_or_else(|| io::Error::other("the daemon has sent no mount"))?;
        Ok(rustix::mount::move_mount(tree, "", CWD, self.content(), MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
    }

    pub(crate) fn sync_all(&self) -> io::Result<()> {
        exchange(&self.connect()?, &Request::SyncAll, None).map(|((), _)| ())
    }

    /// Lets the data of a file become durable with the next commit.
    pub(crate) fn order(&self, inode: u64) -> io::Result<()> {
        self.call::<()>(&Request::Order { inode }).map(drop)
    }

    /// Whether its daemon was killed. One that ends in order removes its socket.
    pub fn has_died(&self) -> bool {
        self.connect().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    }

    /// Takes a file that was changed in [`Self::content`] as durable, and drops the kernel's cache of it.
    pub fn reload(&self, inode: u64) -> io::Result<()> {
        self.call::<()>(&Request::Reload { inode }).map(drop)
    }

    /// Begins a fault. This may be repeated.
    pub fn impose(&self, fault: &Fault) -> io::Result<()> {
        self.call::<()>(&Request::Impose(fault.clone())).map(drop)
    }

    /// Ends a fault, and returns whether the daemon had it.
    pub fn lift(&self, fault: &Fault) -> io::Result<bool> {
        Ok(self.call(&Request::Lift(fault.clone()))? == Some(true))
    }

    /// Ends the faults that delay responses. A daemon that has lost power ends altogether.
    pub fn release_waiters(&self) -> io::Result<()> {
        let has_power: Option<bool> = self.call(&Request::ReleaseWaiters)?;
        if has_power == Some(false) { self.stop() } else { Ok(()) }
    }

    /// The operation for which a fault has waited, once it has come.
    pub fn fired(&self, fault: &Fault) -> io::Result<Option<Operation>> {
        Ok(self.call(&Request::Fired(fault.clone()))?.flatten())
    }

    /// The count of a [`Fault::CountRejections`]. `None` if the daemon does not have it.
    pub fn rejections(&self, counter: &Fault) -> io::Result<Option<u64>> {
        Ok(self.call(&Request::Rejections(counter.clone()))?.flatten())
    }

    /// The kinds of the operations since the last such call, each with its count.
    pub fn take_kinds(&self) -> io::Result<Vec<(Pattern, u64)>> {
        Ok(self.call(&Request::TakeKinds)?.unwrap_or_default())
    }

    /// Begins a power loss. The file system hangs until [`Self::stop`], so that no sync ends, and no program sees an error.
    pub fn hang(&self) -> io::Result<()> {
        self.call::<()>(&Request::Hang).map(drop)
    }

    /// Drops everything that is not durable.
    pub fn lose_power(&self, torn_seed: Option<u64>) -> io::Result<Option<Loss>> {
        let Some(stream) = if_running(self.connect())? else { return Ok(None) };
        Ok(Some(exchange(&stream, &Request::LosePower { torn_seed }, None)?.0))
    }

    /// Ends the daemon, and waits for that. All files stay as they are, and the remaining mounts return errors.
    pub fn stop(&self) -> io::Result<()> {
        self.call::<()>(&Request::Stop).map(drop)
    }

    fn call<T: DeserializeOwned>(&self, request: &Request) -> io::Result<Option<T>> {
        if_running(self.connect().and_then(|stream| Ok(exchange(&stream, request, None)?.0)))
    }

    fn connect(&self) -> io::Result<UnixStream> {
        // The path may be too long for the address of a socket.
        let dir = File::open(self.daemon_dir())?;
        UnixStream::connect(proc_path(&dir).join(SOCKET))
    }
}

/// Passes the calls `sync` and `syncfs` of this thread and its future children to these volumes, which Linux does not do for FUSE.
/// The thread needs `CAP_SYS_ADMIN` in its user namespace.
pub fn catch_syncs(volumes: &[Volume]) -> io::Result<()> {
    let running = volumes.iter().find_map(|volume| if_running(volume.connect()).transpose());
    let Some(daemon) = running.transpose()? else { return Ok(()) };
    let listener = sys::seccomp::catch_syncs()?;
    exchange(&daemon, &Request::CatchSyncs { volumes: volumes.to_vec() }, Some(listener.as_fd())).map(|((), _)| ())
}

fn exchange<T: DeserializeOwned>(
    stream: &UnixStream,
    request: &Request,
    file: Option<BorrowedFd<'_>>,
) -> io::Result<(T, Option<OwnedFd>)> {
    if !matches!(request, Request::SyncAll | Request::LosePower { .. }) {
        stream.set_read_timeout(Some(TIMEOUT))?;
    }
    protocol::send(stream, request, file)?;
    match protocol::receive::<Result<T, String>>(stream) {
        Ok((response, file)) => Ok((response.map_err(io::Error::other)?, file)),
        Err(error) if error.kind() == ErrorKind::WouldBlock => {
            Err(io::Error::new(ErrorKind::TimedOut, "the process of the file system does not respond"))
        }
        Err(error) => Err(error),
    }
}

fn if_running<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    use ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, NotADirectory, NotFound};
    match result {
        Err(error)
            if matches!(error.kind(), NotFound | NotADirectory | ConnectionRefused | ConnectionReset | BrokenPipe) =>
        {
            Ok(None)
        }
        result => result.map(Some),
    }
}

pub(crate) fn user_namespace() -> io::Result<u64> {
    match fs::metadata("/proc/self/ns/user") {
        // The kernel was built without user namespaces.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        found => Ok(found?.ino()),
    }
}
