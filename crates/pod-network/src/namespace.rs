//! Network namespaces: made, found again by one of their processes, and entered by a thread for one task. They have no
//! names, so the kernel removes one when no process and no open file refers to it any more.
//!
//! That also removes a pod's veth pair, which would take 20 ms by a netlink message.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::path::Path;
use std::thread;

use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::netlink::Netlink;

/// The namespace of the calling thread.
const OWN: &str = "/proc/thread-self/ns/net";

/// A network namespace, which exists at least as long as this.
#[derive(Debug)]
pub struct Namespace {
    file: File,
    netlink: Netlink,
}

impl Namespace {
    /// Moves the calling thread into a new namespace.
    pub(crate) fn create_here() -> io::Result<Self> {
        sys::namespaces::unshare(UnshareFlags::NEWNET)?;
        Ok(Self { file: File::open(OWN)?, netlink: Netlink::open()? })
    }

    /// Opens the namespace of a process by its file in `/proc`. `None`: it is that of this process.
    pub fn find(path: &Path) -> io::Result<Option<Self>> {
        use std::os::unix::fs::MetadataExt as _;
        let file = File::open(path)?;
        if file.metadata()?.ino() == std::fs::metadata(OWN)?.ino() {
            return Ok(None);
        }
        Self::of(file).map(Some)
    }

    /// The namespace of an open file.
    pub(crate) fn of(file: File) -> io::Result<Self> {
        aside(|| {
            enter(&file)?;
            Ok(Self { netlink: Netlink::open()?, file })
        })
    }

    /// Runs `what` in the namespace.
    pub fn within<T: Send, E: Send + From<io::Error>>(
        &self,
        what: impl FnOnce() -> Result<T, E> + Send,
    ) -> Result<T, E> {
        aside(|| {
            enter(&self.file)?;
            what()
        })
    }

    pub(crate) fn into_file(self) -> File {
        self.file
    }

    pub fn netlink(&self) -> &Netlink {
        &self.netlink
    }

    pub fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

/// A thread that stays in a namespace, and runs futures there. A socket belongs to the namespace in which it was opened, and
/// can then be used by any thread.
#[derive(Debug)]
pub struct Worker {
    runtime: Handle,
    /// The thread ends when this is dropped.
    _alive: oneshot::Sender<()>,
}

impl Worker {
    pub(crate) fn start(namespace: &Namespace) -> io::Result<Self> {
        namespace.within(|| {
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let (alive, dropped) = oneshot::channel();
            let worker = Self { runtime: runtime.handle().clone(), _alive: alive };
            thread::Builder::new().name("network".to_owned()).spawn(move || runtime.block_on(dropped))?;
            Ok(worker)
        })
    }

    /// Runs a future in the namespace. It is cancelled together with this call.
    pub async fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let mut task = JoinSet::new();
        task.spawn_on(work, &self.runtime);
        task.join_all().await.pop().expect("invariant: one task was started")
    }
}

/// Runs `what` on a thread of its own, because a thread that has changed its namespace must not be used for anything
/// else.
pub(crate) fn aside<T: Send, E: Send>(what: impl FnOnce() -> Result<T, E> + Send) -> Result<T, E> {
    thread::scope(|scope| scope.spawn(what).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

pub(crate) fn enter(file: &File) -> io::Result<()> {
    Ok(move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))?)
}
