//! Calls a driver or its registrar. Each call has a connection of its own, so a driver that was restarted needs no attention.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use container_runtime::errors::with_causes;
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

impl Socket {
    pub(super) fn of_driver(data_dir: &Path, host_path: String) -> Self {
        Self { tree: layout::host_paths_dir(data_dir), host_path, service: "csi.v1.Node" }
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

    async fn open(&self) -> io::Result<UnixStream> {
        // The whole path may be too long for the address of a socket.
        let file = self.file()?;
        UnixStream::connect(format!("/proc/self/fd/{}", file.as_raw_fd())).await
    }

    async fn connect(&self) -> io::Result<Grpc<Channel>> {
        let mut stream = Some(self.open().await?);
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
    use super::*;

    #[tokio::test]
    async fn a_call_without_a_response_ends_at_its_time_limit() {
        let dir = tempfile::tempdir().unwrap();
        let _silent = tokio::net::UnixListener::bind(dir.path().join("csi.sock")).unwrap();
        let socket = Socket { tree: dir.path().to_owned(), host_path: "/csi.sock".to_owned(), service: "csi.v1.Node" };
        let error = socket.call::<()>("NodeStageVolume", (), Duration::from_secs(1)).await.unwrap_err();
        assert_eq!(error.to_string(), "it has not responded to NodeStageVolume within 1 s");
    }
}
