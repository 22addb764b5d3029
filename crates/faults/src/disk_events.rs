//! The effects of faults on volumes.

use std::fmt;

use disk_model::{Loss, Operation};
use serde::{Deserialize, Serialize};

use crate::{Endpoint, Fault};

/// The effect of a fault on a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskEvent {
    /// In Unix time.
    pub at_ms: u64,
    /// The ID of the fault; of the one that has waited, if the power was cut at an operation.
    pub fault: u64,
    /// The newest pod of the volume, if that has started.
    pub pod: Option<Endpoint>,
    /// The name of the volume in that pod.
    pub volume: String,
    /// The effect.
    pub effect: DiskEffect,
}

/// The kinds of [`DiskEvent`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DiskEffect {
    /// It has lost power.
    Loss(Loss),
    /// This sync has failed.
    FailedSync(Operation),
    /// This sync was the first that a slow volume delayed.
    DelayedSync(Operation),
    /// The operations that a full or failing volume has rejected so far; `None` if it cannot count them. It is recorded when the
    /// fault reaches the volume, and again after the first rejection.
    Rejections(Option<u64>),
}

impl DiskEvent {
    /// Whether it is an effect of this fault. Each launcher counts its IDs anew.
    pub const fn is_from(&self, fault: &Fault) -> bool {
        self.fault == fault.id && self.at_ms >= fault.since_ms
    }
}

impl fmt::Display for DiskEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "volume {}", self.volume)?;
        if let Some(pod) = &self.pod {
            write!(f, " of {pod}")?;
        }
        let loss = match &self.effect {
            DiskEffect::FailedSync(operation) => return write!(f, " had a {operation}"),
            DiskEffect::DelayedSync(operation) => return write!(f, " has delayed `{operation}`"),
            DiskEffect::Rejections(Some(count)) => return write!(f, " has rejected {count} of its operations"),
            DiskEffect::Rejections(None) => return f.write_str(" does not count rejected operations"),
            DiskEffect::Loss(loss) => loss,
        };
        write!(f, " has lost {}", loss.summary())?;
        if let Some(operation) = &loss.trigger {
            write!(f, ", after `{operation}`")?;
        }
        loss.torn_seed.map_or(Ok(()), |seed| write!(f, " (torn, seed {seed})"))
    }
}
