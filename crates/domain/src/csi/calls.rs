//! The form in which an agent's ledger keeps the calls of CSI drivers. `agent-core` decides when a call has ended.

use crate::id::Name;

/// The calls that may still mount a volume at one path, in one process of its driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MountCalls {
    /// The agent's name for the volume.
    pub storage: Name,
    /// The staging path, or the target path of a pod.
    pub path: Name,
    /// The agent's name for the process of the driver.
    pub process: Name,
    /// Whether the agent is waiting for the response to a call.
    pub is_running: bool,
    /// The number of calls whose response can no longer arrive.
    pub lost_count: u32,
    /// Whether the last response has left open if the driver goes on working, as `UNAVAILABLE` does.
    pub is_deferred: bool,
    /// Whether the path was seen without a mount, and only these calls can have mounted it since.
    pub was_unmounted: bool,
    /// Whether the driver has accepted a call that unmounts the path, and the path has not been mounted since.
    pub is_undone: bool,
    /// The last method to which the driver has responded with `ABORTED` for this volume; empty if there is none.
    pub aborted_method: Name,
}
