//! Things that a node has done to a pod, and that its owner would hardly expect.

use crate::id::Name;
use std::fmt;

/// A pod has at most so many notices. Further ones are dropped.
pub const NOTICES_MAX: usize = 16;
/// The texts of a notice have at most so many bytes together. A longer one is dropped.
const TEXTS_BYTES_MAX: usize = 1_024;

/// One of these things. A pod has each of them once, however often it happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodNotice {
    /// The PID 1 of a container has no handler for its stop signal, so the kernel has dropped that. It was killed after its grace
    /// period, or at once.
    SignalIgnored { container: Name, signal: Name, grace_ms: u64, has_waited: bool },
    /// A container has received its stop signal, and was still running after its grace period.
    GraceExceeded { container: Name, grace_ms: u64 },
    /// `fsGroup` has given its group a file or a directory that only its owner could use. The path is that in a container.
    ModeChanged { path: Name, before: u32, after: u32 },
    /// A `VOLUME` of a container's image covers this part of a volume of the pod.
    VolumeCovered { container: Name, path: Name },
}

impl Default for PodNotice {
    fn default() -> Self {
        Self::GraceExceeded { container: Name::default(), grace_ms: 0 }
    }
}

impl PodNotice {
    /// Its kind, as the reason of a Kubernetes Event.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::SignalIgnored { .. } => "SignalIgnored",
            Self::GraceExceeded { .. } => "GracePeriodExceeded",
            Self::ModeChanged { .. } => "ModeChanged",
            Self::VolumeCovered { .. } => "VolumeCovered",
        }
    }

    /// Whether a container was killed.
    #[must_use]
    pub const fn is_kill(&self) -> bool {
        matches!(self, Self::SignalIgnored { .. } | Self::GraceExceeded { .. })
    }

    pub(crate) fn is_within_limit(&self) -> bool {
        let bytes = match self {
            Self::SignalIgnored { container, signal: text, .. } | Self::VolumeCovered { container, path: text } => {
                container.as_str().len() + text.as_str().len()
            }
            Self::GraceExceeded { container: text, .. } | Self::ModeChanged { path: text, .. } => text.as_str().len(),
        };
        bytes <= TEXTS_BYTES_MAX
    }

    /// A sentence about the pod with this name.
    #[must_use]
    pub fn sentence(&self, pod: impl fmt::Display) -> String {
        let seconds = |ms: &u64| ms.div_ceil(1_000);
        match self {
            Self::SignalIgnored { container, signal, grace_ms, has_waited } => {
                let effect =
                    if *has_waited { "so each stop takes" } else { "and was killed at once; Kubernetes waits" };
                let grace = seconds(grace_ms);
                format!(
                    "{pod} ignored {signal}, {effect} {grace}s: PID 1 of container {container} has no handler for it"
                )
            }
            Self::GraceExceeded { container, grace_ms } => {
                format!("{pod} did not stop within {}s, so container {container} was killed", seconds(grace_ms))
            }
            Self::ModeChanged { path, before, after } => {
                format!("fsGroup has changed the mode of {path} in {pod} from {before:o} to {after:o}")
            }
            Self::VolumeCovered { container, path } => {
                format!(
                    "files below {path} in {pod} end with container {container}: a VOLUME of its image covers the pod's volume there"
                )
            }
        }
    }
}
