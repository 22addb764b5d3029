//! The control logic of an agent: takes an assignment, and returns requests to attach volumes, and to start, probe and
//! stop containers. Sans-IO.
//!
//! [`AgentCore`] tracks the pods on a node, and decides when to report which changes. A shell executes the outputs in
//! order, and returns their results as inputs. The time is a parameter.

mod backoff;
mod check;
mod container;
mod core;
mod csi_calls;
mod expansion;
mod ledger;
mod limits;
mod local;
mod lookout;
mod message;
mod mounts;
mod outbox;
mod patience;
mod pod;
mod pods;
mod pull;
mod search;
mod sizes;
mod value_sources;

pub use crate::core::{AgentCore, SHUTDOWN_REPORT_MS_MAX};
pub use backoff::Backoff;
pub use container::{
    AFTER_HOOK_MS_MIN, BACK_OFF_MS_FIRST, BACK_OFF_MS_MAX, POST_START_MS_MAX, REASON_POST_START, STEADY_AFTER_MS,
};
pub use csi_calls::{CsiCall, CsiEvent, CsiResponse, only_waiting_helps};
pub use expansion::expand;
pub use ledger::{FORMER_BOOTS_MAX, Ledger};
pub use limits::{EVICTION_GRACE_MS, MEASURE_EVERY_MS, REASON_DEADLINE, REASON_EVICTED, WHOLE_POD};
pub use local::PLACE_RETRY_MS;
pub use lookout::{LookoutPlan, NewestTerm};
pub use message::{
    CloseCause, Config, Exit, FIRST_PROCESS, Failure, Grace, HookKind, Input, LiveContainer, LiveContainerState,
    LivePod, Milestones, Output, PodFile, ProbeKind, ProbeResult, PullSecret, VolumeContent,
};
pub use mounts::{BLOCK_MS_MIN, is_lasting_block};
pub use outbox::RESEND_AFTER_MS;
pub use patience::Patience;
pub use pod::{ATTACH_RETRY_MS, REASON_INITIALIZING, REMOVE_RETRY_MS};
pub use pull::PULL_BACK_OFF_MS_FIRST;
pub use search::LeaderSearch;
pub use value_sources::{Configs, REASON_CONFIG, VARIABLES_BYTES_MAX};
