//! Records what a load observed before, during and after the faults. A valid history passes only if this evidence shows that the
//! faults were really tested. `faults.rs` and `pods.rs` collect the evidence, and `conclusion.rs` judges it.

mod conclusion;
pub mod faults;
mod keys;
mod pods;
mod total_loss;

use consistency::Kind;
use scenario::Scenario;
use scenario::model_load::ClientKind;
use serde::Serialize;
use timeline::Timeline;
use timeline::facts::LoadHistory;

pub use self::conclusion::NO_FAULT;
pub use self::faults::{Effect, FaultEvidence};
pub use self::pods::PodEvidence;
pub(super) use self::pods::removed_servers;
pub(super) use self::total_loss::is_total_loss;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Evidence {
    pub load: String,
    pub writes: Writes,
    /// The acknowledged operations before the final reads.
    operations: usize,
    pub pods: Vec<PodEvidence>,
    pub faults: Vec<FaultEvidence>,
    /// The keys of a register that were written after a restart before anybody had read them.
    overwritten_keys: Vec<u64>,
}

/// Counts of acknowledged writes. Without a fault, all of them are `before`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Writes {
    /// The writes that began before the first fault.
    pub before: usize,
    pub during: usize,
    /// The writes that began after the end of the last fault.
    pub after: usize,
    /// The writes that timed out. They are in no other count.
    timed_out: usize,
}

impl Evidence {
    pub fn collect(history: &LoadHistory, scenario: &Scenario, timeline: &Timeline) -> Self {
        let faults = faults::collect(scenario, timeline);
        let periods = || faults.iter().filter_map(|fault| fault.period.clone());
        let first_ms = periods().map(|period| period.start).min().unwrap_or(u64::MAX);
        let healed_ms = periods().map(|period| period.end).max().unwrap_or(u64::MAX);
        let load = scenario.loads.iter().find(|load| load.name == history.load);
        let timeout_ms = load.map_or(0, |load| load.timeout_ms);
        let way = load.and_then(|load| load.model.as_ref()).map(|model| &model.way);
        let is_remote = matches!(way, Some(ClientKind::Client(database)) if !database.target.is_localhost());
        let mut writes = Writes::default();
        for write in timeline.facts.changes.iter().filter(|write| write.load == history.load) {
            match write.at_ms {
                _ if !write.is_done => writes.timed_out += usize::from(write.took_ms >= timeout_ms),
                at_ms if at_ms < first_ms => writes.before += 1,
                at_ms if at_ms < healed_ms => writes.during += 1,
                _ => writes.after += 1,
            }
        }
        let before_final_reads = history.entries.iter().take_while(|entry| !entry.is_final);
        let pods = pods::collect(history, timeline, &faults, first_ms, is_remote);
        Self {
            load: history.load.clone(),
            writes,
            operations: before_final_reads.filter(|entry| entry.kind == Kind::Ok).count(),
            overwritten_keys: keys::overwritten(history, timeline, &pods),
            pods,
            faults,
        }
    }

    /// Returns the pods whose clients had no answer before the first fault.
    pub fn silent_pods(&self) -> Vec<&str> {
        self.pods_where(|pod| pod.has_answered == Some(false))
    }

    fn pods_where(&self, fits: impl Fn(&PodEvidence) -> bool) -> Vec<&str> {
        self.pods.iter().filter(|pod| fits(pod)).map(|pod| pod.pod.as_str()).collect()
    }
}
