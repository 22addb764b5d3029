//! The messages on the socket of a daemon. A connection carries one request and its response, each as JSON with at most one descriptor.

use std::io::{self, IoSlice, IoSliceMut, Read as _, Write as _};
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use disk_model::Pattern;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Volume;

const MESSAGE_BYTES_MAX: u64 = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// Operations that need a new block fail with `ENOSPC`.
    Full,
    /// Reads, writes, syncs and directory changes fail with `EIO`.
    Failing,
    /// Each sync takes so much longer.
    Slow { id: u64, delay: Duration },
    /// The next sync of a file with unsynced data fails, if it matches. The id tells a new fault from one that has fired.
    FailSync {
        id: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pattern: Option<Pattern>,
    },
    /// The next such operation is executed. Then the file system hangs, without a response, until it loses power. With `tears`, a
    /// sync hangs before it has an effect.
    HangAfter { id: u64, pattern: Pattern, tears: bool },
    /// Counts the operations that another fault rejects, and has no effect itself.
    CountRejections { id: u64, of: Box<Self> },
}

impl Fault {
    /// The id of a fault that waits for an operation.
    pub const fn id(&self) -> Option<u64> {
        match self {
            Self::Slow { id, .. }
            | Self::FailSync { id, .. }
            | Self::HangAfter { id, .. }
            | Self::CountRejections { id, .. } => Some(*id),
            Self::Full | Self::Failing => None,
        }
    }
}

/// The methods of [`Volume`] explain the requests.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Attach { node: PathBuf, user_namespace: u64 },
    Detach { node: PathBuf },
    Nodes,
    Mount,
    CatchSyncs { volumes: Vec<Volume> },
    SyncAll,
    Order { inode: u64 },
    Reload { inode: u64 },
    Impose(Fault),
    Lift(Fault),
    ReleaseWaiters,
    Fired(Fault),
    Rejections(Fault),
    TakeKinds,
    EndRecording,
    Hang,
    LosePower { torn_seed: Option<u64> },
    Stop,
}

/// Sends a message, and closes this direction of the connection.
pub(crate) fn send(mut stream: &UnixStream, message: &impl Serialize, file: Option<BorrowedFd<'_>>) -> io::Result<()> {
    let bytes = serde_json::to_vec(message)?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if file.is_some() {
        control.push(SendAncillaryMessage::ScmRights(file.as_slice()));
    }
    let send = || rustix::net::sendmsg(stream, &[IoSlice::new(&bytes)], &mut control, SendFlags::NOSIGNAL);
    let sent = rustix::io::retry_on_intr(send)?;
    stream.write_all(&bytes[sent..])?;
    stream.shutdown(Shutdown::Write)
}

pub(crate) fn receive<T: DeserializeOwned>(stream: &UnixStream) -> io::Result<(T, Option<OwnedFd>)> {
    let mut bytes = vec![0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let receive =
        || rustix::net::recvmsg(stream, &mut [IoSliceMut::new(&mut bytes)], &mut control, RecvFlags::CMSG_CLOEXEC);
    if rustix::io::retry_on_intr(receive)?.bytes == 0 {
        return Err(io::ErrorKind::ConnectionReset.into());
    }
    let file = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut files) => files.next(),
        _ => None,
    });
    stream.take(MESSAGE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok((serde_json::from_slice(&bytes)?, file))
}
