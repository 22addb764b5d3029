//! The evidence for a load with a model: what was observed before, under and after its faults. A right history passes only as far as
//! this record supports it. `faults.rs` and `pods.rs` collect it from a trace, and `conclusion.rs` draws the conclusion.

mod conclusion;
pub(crate) mod faults;
mod keys;
mod pods;
mod total_loss;

use consistency::Kind;
use serde::Serialize;
use trace::facts::{LoadHistory, Trace};

pub(crate) use self::conclusion::NO_FAULT;
pub(crate) use self::faults::{Effect, FaultEvidence};
pub(crate) use self::pods::PodEvidence;
pub(super) use self::pods::removed_servers;
pub(super) use self::total_loss::is_total_loss;
use crate::scenario::Scenario;
use crate::scenario::model_load::Way;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Evidence {
    pub(crate) load: String,
    pub(crate) writes: Writes,
    /// The acknowledged operations before the final reads.
    operations: usize,
    pub(crate) pods: Vec<PodEvidence>,
    pub(crate) faults: Vec<FaultEvidence>,
    /// The keys of a register that were written after a restart before anybody had read them.
    overwritten_keys: Vec<u64>,
}

/// Counts of acknowledged writes. Without a fault, all of them are `before`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Writes {
    /// Those that began before the first fault.
    pub(crate) before: usize,
    pub(crate) during: usize,
    /// Those that began after the end of the last fault.
    pub(crate) after: usize,
    /// Those that got no answer in time, and so are in no other count.
    timed_out: usize,
}

impl Evidence {
    pub(crate) fn of(history: &LoadHistory, scenario: &Scenario, trace: &Trace) -> Self {
        let faults = faults::of(scenario, trace);
        let periods = || faults.iter().filter_map(|fault| fault.period.clone());
        let first_ms = periods().map(|period| period.start).min().unwrap_or(u64::MAX);
        let healed_ms = periods().map(|period| period.end).max().unwrap_or(u64::MAX);
        let load = scenario.loads.iter().find(|load| load.name == history.load);
        let timeout_ms = load.map_or(0, |load| load.timeout_ms);
        let way = load.and_then(|load| load.model.as_ref()).map(|model| &model.way);
        let is_remote = matches!(way, Some(Way::Client(database)) if !database.target.is_localhost());
        let mut writes = Writes::default();
        for write in trace.facts.changes.iter().filter(|write| write.load == history.load) {
            match write.at_ms {
                _ if !write.is_done => writes.timed_out += usize::from(write.took_ms >= timeout_ms),
                at_ms if at_ms < first_ms => writes.before += 1,
                at_ms if at_ms < healed_ms => writes.during += 1,
                _ => writes.after += 1,
            }
        }
        let before_final_reads = history.entries.iter().take_while(|entry| !entry.is_final);
        let pods = pods::of(history, trace, &faults, first_ms, is_remote);
        Self {
            load: history.load.clone(),
            writes,
            operations: before_final_reads.filter(|entry| entry.kind == Kind::Ok).count(),
            overwritten_keys: keys::overwritten(history, trace, &pods),
            pods,
            faults,
        }
    }

    /// The pods whose clients had no answer before the first fault.
    pub(crate) fn silent_pods(&self) -> Vec<&str> {
        self.pods_where(|pod| pod.has_answered == Some(false))
    }

    fn pods_where(&self, fits: impl Fn(&PodEvidence) -> bool) -> Vec<&str> {
        self.pods.iter().filter(|pod| fits(pod)).map(|pod| pod.pod.as_str()).collect()
    }
}
