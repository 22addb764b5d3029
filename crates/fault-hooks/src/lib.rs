//! The connection between a process of a local cluster and experiments on it.
//!
//! The launcher gives each server and agent the variable [`VARIABLE`]. Such a process [records](observe) facts that the log of
//! the cluster does not have, and follows the faults of disks and clocks that the launcher [injects](InjectedFaults). A server also
//! records the [requests](ApiRequest) of service accounts, and follows [their faults](AccountRules). Without the variable, none of this happens.

mod account_faults;
mod clock;
mod injected_faults;
mod record;
mod requests;

use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};

use serde::{Deserialize, Serialize};

pub use account_faults::{AccountFault, AccountRule, AccountRules, COMMAND_CALLER, FailedResponse, RequestPattern};
pub use clock::{clock_jump, true_ms, true_ms_at};
pub use injected_faults::{DiskFault, InjectedFaults};
pub use record::{Record, lengths, read_all};
pub use requests::ApiRequest;

/// The path of the files of a process, without their extensions.
pub const VARIABLE: &str = "HOLDFAST_INSTRUMENTS";

/// A fact that a process has seen. Times are milliseconds since 1970, by the true clock of the machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Observation {
    /// A server has begun to lead.
    Led { at_ms: u64, server: u64, term: u64 },
    /// The batch that leads to this revision was committed now. Until the next such fact, the stamps of batches differ from the
    /// true time by as much as this one.
    Committed { at_ms: u64, revision: u64, stamp_ms: u64 },
    /// A container of the pod `NAMESPACE/NAME` was started. `dir` has its files.
    Started { at_ms: u64, node: String, pod: String, uid: u64, container: String, dir: PathBuf },
    /// The container with this directory has ended.
    Ended { at_ms: u64, dir: PathBuf },
    /// All processes of a node have ended.
    NodeDied { at_ms: u64, node: String },
    /// The launcher has ended all processes of a node's boot, and will not use its id again.
    BootEnded { at_ms: u64, node: String, boot_id: String },
    /// The first step of a scenario is due.
    RunBegan { at_ms: u64 },
}

/// The path in [`VARIABLE`], if this process has one.
pub fn own_path() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).map(PathBuf::from)
}

/// Whether this process records.
pub fn is_observing() -> bool {
    own_record().is_some()
}

/// Records a fact, if this process records.
pub fn observe(fact: impl FnOnce() -> Observation) {
    if let Some(record) = own_record()
        && let Err(error) = record.lock().unwrap_or_else(PoisonError::into_inner).append(&fact())
    {
        tracing::warn!(%error, "reports of experiments will lack a fact");
    }
}

/// Whether this process belongs to a local cluster whose launcher has ended this boot of a node.
pub fn has_launcher_ended(node_name: &str, boot: &str) -> std::io::Result<bool> {
    let Some(records) = own_records() else { return Ok(false) };
    let is_meant = |fact: &Observation| matches!(fact, Observation::BootEnded { node, boot_id, .. } if node == node_name && boot_id == boot);
    Ok(read_all(&records, FACTS)?.iter().any(is_meant))
}

/// The directory with the files of all processes of the cluster.
fn own_records() -> Option<PathBuf> {
    own_path()?.parent().map(PathBuf::from)
}

fn own_record() -> Option<&'static Mutex<Record>> {
    static OWN: OnceLock<Option<Mutex<Record>>> = OnceLock::new();
    OWN.get_or_init(|| own_path().map(|path| Mutex::new(Record::new(&path, FACTS)))).as_ref()
}

/// The extension of files with [observations](Observation).
pub const FACTS: &str = "facts";
