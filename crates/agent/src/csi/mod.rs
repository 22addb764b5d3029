//! The kubelet's part of CSI: the registration of drivers, and their node service.
//!
//! Drivers are privileged pods. The paths that they receive begin with `/var/lib/kubelet`, and the agent finds them in the node's tree of
//! host paths, into which the mounts of drivers propagate.

mod call_log;
mod disks;
mod messages;
mod registration;
mod requests;
mod socket;
mod turns;
mod uses;
mod volumes;

use std::io;
use std::path::{Path, PathBuf};

use domain::csi::{DISK_IN_USE, STILL_MOUNTING};
use domain::id::Name;
use thiserror::Error;
use tonic::Code;

pub(crate) use registration::Drivers;
pub(crate) use requests::Publication;
pub(crate) use volumes::CsiVolumes;

#[derive(Debug, Error)]
pub(crate) enum CsiError {
    #[error("it has not registered on this node")]
    NotRegistered,
    #[error("this node runs without --allow-privileged")]
    NotAllowed,
    #[error("the pod has left the node")]
    Abandoned,
    #[error("it does not listen at {socket}: {cause}")]
    Unreachable { socket: String, cause: String },
    #[error("{method} has failed with {code:?}: {message}")]
    Failed { method: &'static str, code: Code, message: String },
    #[error("{0}; the call is repeated when its arguments change, or the driver restarts")]
    Final(String),
    #[error("it has not responded to {method} within {seconds} s")]
    TimedOut { method: &'static str, seconds: u64 },
    #[error("the connection has ended before its response to {method}: {cause}")]
    Disconnected { method: &'static str, cause: String },
    #[error("the agent is stopping")]
    AgentStopping,
    /// The last attempt has failed with this error, and the next one is not due yet.
    #[error("{0}")]
    BackingOff(String),
    #[error(
        "it has reported success, but no mount has arrived at {0}: its container needs mountPropagation: Bidirectional"
    )]
    NotMounted(String),
    #[error("{DISK_IN_USE} by {0}")]
    DiskInUse(String),
    #[error("{STILL_MOUNTING}; a restart of the driver ends that call")]
    StillMounting,
    #[error("this node has it mounted read-only, so a writer waits until the pods that read it have ended")]
    StagedForReading,
    #[error("the key {0} of a secret is not UTF-8")]
    BinarySecret(Name),
    #[error("it does not measure its volumes")]
    NoStats,
    #[error("no pod of this node has the volume")]
    NotPublished,
    #[error("its registration is refused: {0}")]
    Refused(String),
    #[error("{doing}: {cause}")]
    Io { doing: &'static str, cause: io::Error },
}

impl CsiError {
    fn io(doing: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::Io { doing, cause }
    }

    fn has_code(&self, wanted: Code) -> bool {
        matches!(self, Self::Failed { code, .. } if *code == wanted)
    }
}

/// The place of a host path on the machine.
fn on_machine(data_dir: &Path, host_path: &str) -> PathBuf {
    crate::layout::host_paths_dir(data_dir).join(host_path.trim_start_matches('/'))
}

/// Runs work that may wait for a file system.
async fn blocking<T: Send + 'static>(
    doing: &'static str,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, CsiError> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other).flatten().map_err(CsiError::io(doing))
}
