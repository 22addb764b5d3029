//! Calls a driver or its registrar. Each call has a connection of its own, so a driver that was restarted needs no attention.

use std::error::Error as _;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use container_runtime::errors::with_causes;
use container_runtime::processes::Identity;
use domain::id::Name;
use hyper_util::rt::TokioIo;
use prost::Message;
use rustix::fs::{Mode, OFlags, ResolveFlags};
use serde::{Deserialize, Serialize};
use tokio::net::UnixStream;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use super::CsiError;
use crate::layout;

/// The time limit of a call that changes a volume, as in Kubernetes.
pub(super) const CHANGE_WITHIN: Duration = Duration::from_secs(120);
/// The time limit of any other call.
pub(super) const ASK_WITHIN: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// A service at a Unix socket in the tree of host paths.
#[derive(Clone, Debug)]
pub(super) struct Socket {
    tree: PathBuf,
    host_path: String,
    service: &'static str,
    /// The only process that may receive the calls; `None` allows any.
    pinned: Option<DriverProcess>,
}

/// Tells the files of one name apart. A process that is restarted makes a new socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct SocketId {
    inode: u64,
    changed_at: (i64, i64),
}

impl SocketId {
    pub(super) fn of(file: &Metadata) -> Self {
        Self { inode: file.ino(), changed_at: (file.ctime(), file.ctime_nsec()) }
    }
}

/// A process that listens at the socket of a driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DriverProcess {
    socket: SocketId,
    /// `None` if the agent cannot see the process.
    identity: Option<Identity>,
}

impl DriverProcess {
    pub(super) const fn from_socket(socket: SocketId) -> Self {
        Self { socket, identity: None }
    }

    /// Its name in the ledger.
    pub(super) fn name(self) -> Name {
        serde_json::to_string(&self).expect("invariant: it has only numbers").into()
    }

    pub(super) fn parse(name: &Name) -> Option<Self> {
        serde_json::from_str(name.as_str()).ok()
    }

    /// A driver that shuts down removes its socket before it has finished its calls, so the process counts, too.
    pub(super) async fn is_alive(self, present: Option<&Socket>) -> bool {
        if self.identity.is_some_and(Identity::is_alive) {
            return true;
        }
        let Some(present) = present else { return false };
        present.id().is_ok_and(|id| id == self.socket) && !present.is_dead().await
    }
}

impl Socket {
    pub(super) fn of_driver(data_dir: &Path, host_path: String) -> Self {
        Self { tree: layout::host_paths_dir(data_dir), host_path, service: "csi.v1.Node", pinned: None }
    }

    pub(super) fn of_registrar(data_dir: &Path, host_path: String) -> Self {
        Self { service: "pluginregistration.Registration", ..Self::of_driver(data_dir, host_path) }
    }

    pub(super) async fn call<Response: Message + Default + 'static>(
        &self,
        method: &'static str,
        message: impl Message + 'static,
        limit: Duration,
    ) -> Result<Response, CsiError> {
        let call = async {
            let mut client = self.connect().await.map_err(|error| self.unreachable(&error))?;
            let path = format!("/{}/{method}", self.service).parse().expect("invariant: both names are constants");
            let mut request = tonic::Request::new(message);
            // The driver gives up, too. Its limit is later, so that the error is always the same.
            request.set_timeout(limit + Duration::from_secs(1));
            match client.unary(request, path, ProstCodec::default()).await {
                Ok(response) => Ok(response.into_inner()),
                // A status that the driver has sent has no source.
                Err(status) if status.source().is_some() => {
                    Err(CsiError::Disconnected { method, cause: status.message().to_owned() })
                }
                Err(status) => {
                    Err(CsiError::Failed { method, code: status.code(), message: status.message().to_owned() })
                }
            }
        };
        tokio::select! {
            biased;
            () = tokio::time::sleep(limit) => Err(CsiError::TimedOut { method, seconds: limit.as_secs() }),
            result = Box::pin(call) => result,
        }
    }

    /// Returns the process that listens now, and sends all later calls only to it.
    pub(super) async fn pin(&mut self) -> Result<DriverProcess, CsiError> {
        let (_, process) = self.open().await.map_err(|error| self.unreachable(&error))?;
        Ok(*self.pinned.insert(process))
    }

    /// Whether the process behind the socket has ended. One that is paused or busy has not.
    pub(super) async fn is_dead(&self) -> bool {
        self.open().await.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    }

    pub(super) fn id(&self) -> Result<SocketId, CsiError> {
        let found = self.file().and_then(|file| file.metadata());
        Ok(SocketId::of(&found.map_err(|error| self.unreachable(&error))?))
    }

    fn unreachable(&self, error: &io::Error) -> CsiError {
        CsiError::Unreachable { socket: self.host_path.clone(), cause: with_causes(error) }
    }

    /// No link leads out of the tree.
    fn file(&self) -> io::Result<File> {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        let tree = File::open(&self.tree)?;
        Ok(rustix::fs::openat2(tree, &self.host_path, flags, Mode::empty(), ResolveFlags::IN_ROOT)?.into())
    }

    async fn open(&self) -> io::Result<(UnixStream, DriverProcess)> {
        // The whole path may be too long for the address of a socket.
        let file = self.file()?;
        let stream = UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd())).await?;
        let identity = stream.peer_cred()?.pid().and_then(Identity::of);
        Ok((stream, DriverProcess { socket: SocketId::of(&file.metadata()?), identity }))
    }

    async fn connect(&self) -> io::Result<Grpc<Channel>> {
        let (stream, process) = self.open().await?;
        if self.pinned.is_some_and(|pinned| pinned != process) {
            return Err(io::Error::other("the driver has restarted"));
        }
        let mut stream = Some(stream);
        let connector = tower::service_fn(move |_| {
            std::future::ready(stream.take().map(TokioIo::new).ok_or(io::Error::from(io::ErrorKind::ConnectionReset)))
        });
        let channel = Endpoint::from_static("http://localhost").connect_with_connector(connector).await;
        let mut client = Grpc::new(channel.map_err(io::Error::other)?).max_decoding_message_size(RESPONSE_BYTES_MAX);
        client.ready().await.map_err(io::Error::other)?;
        Ok(client)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::UnixListener;

    use super::*;

    fn listen(dir: &Path) -> (UnixListener, Socket) {
        let listener = UnixListener::bind(dir.join("csi.sock")).unwrap();
        let host_path = "/csi.sock".to_owned();
        (listener, Socket { tree: dir.to_owned(), host_path, service: "csi.v1.Node", pinned: None })
    }

    #[tokio::test]
    async fn a_broken_connection_is_not_taken_for_a_response() {
        let dir = tempfile::tempdir().unwrap();
        let (listener, socket) = listen(dir.path());
        let hang_up = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut received = Vec::new();
            while !received.windows(6).any(|part| part == b"marker") {
                assert_ne!(stream.read_buf(&mut received).await.unwrap(), 0);
            }
        };
        let (result, ()) = tokio::join!(socket.call::<()>("NodeStageVolume", "marker".to_owned(), ASK_WITHIN), hang_up);
        assert!(matches!(result, Err(CsiError::Disconnected { .. })), "{result:?}");
    }

    #[tokio::test]
    async fn a_driver_is_alive_after_it_has_removed_its_socket() {
        let dir = tempfile::tempdir().unwrap();
        let (listener, mut socket) = listen(dir.path());
        let process = socket.pin().await.unwrap();
        assert_eq!(DriverProcess::parse(&process.name()), Some(process));
        let unseen = DriverProcess::from_socket(process.socket);
        assert!(unseen.is_alive(Some(&socket)).await);
        drop(listener);
        std::fs::remove_file(dir.path().join("csi.sock")).unwrap();
        assert!(process.is_alive(Some(&socket)).await);
        assert!(!unseen.is_alive(Some(&socket)).await);
    }

    #[tokio::test]
    async fn a_call_without_a_response_ends_at_its_time_limit() {
        let dir = tempfile::tempdir().unwrap();
        let (_silent, socket) = listen(dir.path());
        let error = socket.call::<()>("NodeStageVolume", (), Duration::from_secs(1)).await.unwrap_err();
        assert_eq!(error.to_string(), "it has not responded to NodeStageVolume within 1 s");
    }
}
