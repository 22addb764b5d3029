//! The changes of a cluster's objects during a run.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use crate::facts::Process;
use crate::fields::Compared;
use crate::spans::{Copy, Hold, Rivals, Silence};
use crate::{Key, ObjectKind, ObjectList, Snapshot};

/// The part of a [`Timeline`](crate::Timeline) that comes from the cluster: from Holdfast's event log, or from a watch.
///
/// This is a trait because a load makes tens of thousands of changes, which are replayed on demand and rarely rendered.
///
/// The methods with a default are optional: they return data that only a Holdfast cluster records.
pub trait ClusterLog: Any + Debug + Send + Sync {
    fn objects_at(&self, at_ms: u64) -> Snapshot;

    /// Returns the transitions in order. The first has time 0 and adds the initial objects. Each later one contains a change that
    /// `is_wanted` accepts.
    fn transitions<'a>(&'a self, is_wanted: ChangeFilter<'a>) -> Box<dyn Iterator<Item = Transition> + 'a>;

    /// Returns the deleted pods, by their uids. A pod that is lost in the reboot of its node is not among them.
    fn deletions(&self) -> &BTreeMap<u64, Deletion>;

    /// Returns the node's report on the exit of a process.
    fn end_of(&self, process: &Process) -> ProcessEnd;

    /// Returns each version of each Secret, or of each ConfigMap.
    fn config_versions(&self, kind: ObjectKind) -> Vec<ConfigVersion>;

    /// Returns the failure time and a description of the first failed Job without an owner, even if the Job was deleted immediately.
    fn failed_job(&self) -> Option<(u64, String)>;

    /// Writes the log into the directory `data` of a run. Returns the numbers of the servers whose files were written.
    fn write(&self, data: &Path) -> io::Result<Vec<u64>>;

    fn scheduler_facts(&self) -> &SchedulerFacts {
        static NONE: LazyLock<SchedulerFacts> = LazyLock::new(SchedulerFacts::default);
        &NONE
    }

    fn narrative(&self) -> Narrative {
        Narrative::default()
    }

    /// Returns the IDs of the requests that were committed.
    fn committed_requests(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// Runs the checkers of Holdfast's invariants, except for the `excused` ones.
    fn check(&self, _excused: &[String]) -> Checked {
        Ok(Checks::default())
    }
}

pub type ChangeFilter<'a> = Box<dyn Fn(&Change) -> bool + 'a>;

/// Changes that took effect together.
#[derive(Clone, Debug)]
pub struct Transition {
    pub at_ms: u64,
    pub before: Snapshot,
    pub after: Snapshot,
    /// The writes of the transition. One object may be written more than once.
    pub changes: Vec<Change>,
}

/// A write of one object.
#[derive(Clone, Debug)]
pub struct Change {
    pub kind: ObjectKind,
    pub key: Key,
    /// The client that made the write, such as `account/default/operator`. Empty for a human user, and `None` for the control plane.
    pub caller: Option<String>,
    /// Whether the request named this object. Otherwise the change is a consequence of the request.
    pub is_requested: bool,
    /// Whether the change only keeps a status or a built-in object up to date.
    pub is_bookkeeping: bool,
    pub is_force_deletion: bool,
    /// Whether the change declares a pod or a node dead, so that a pod may be replaced while it still runs.
    pub is_assertion: bool,
}

#[derive(Clone, Debug)]
pub struct Deletion {
    pub pod: Key,
    /// When the deletion began.
    pub at_ms: u64,
    /// A clause that says who deleted the pod, such as `a person deleted its pod`.
    pub cause: String,
}

/// The report of a node about a process that has ended.
#[derive(Clone, Debug, Default)]
pub struct ProcessEnd {
    pub killer: Option<Killer>,
    /// Whether a container of its pod did not stop in time, and got SIGKILL.
    pub was_killed_in_stop: bool,
    /// `None` if the node has reported no exit.
    pub exit_code: Option<i32>,
    /// The termination message of the container.
    pub message: String,
    /// The status message of the pod at that time. It names a failed probe.
    pub pod_message: String,
}

/// The reason why a node killed a container without being asked to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Killer {
    LivenessProbe,
    StartupProbe,
    Memory,
}

impl Killer {
    /// Returns the words that follow the name of the container in a sentence.
    pub const fn words(self) -> &'static str {
        match self {
            Self::LivenessProbe => "was killed by its liveness probe",
            Self::StartupProbe => "was killed by its startup probe",
            Self::Memory => "was killed at its memory limit",
        }
    }
}

/// One version of a Secret or a ConfigMap.
#[derive(Clone, Debug)]
pub struct ConfigVersion {
    pub key: Key,
    /// The field `type` of a Secret.
    pub secret_type: String,
    pub data: BTreeMap<String, Arc<[u8]>>,
    pub binary_data: BTreeMap<String, Arc<[u8]>>,
}

/// Holdfast's record of its own decisions in a run.
#[derive(Debug, Default)]
pub struct SchedulerFacts {
    pub holds: Vec<Hold>,
    pub silences: Vec<Silence>,
    pub rivals: Rivals,
    /// The uids of the pods that somebody has declared dead.
    pub declared_dead: BTreeSet<u64>,
    /// One sentence for each Kubernetes rule that affected the run.
    pub notes: Vec<String>,
    /// A warning that the volumes may have lost more than real disks would.
    pub disk_caveat: Option<String>,
}

/// The parts of a report that describe the scheduler. Each list is in the order of its times.
#[derive(Debug, Default)]
pub struct Narrative {
    /// Sentences about nodes, holds and rollouts.
    pub sentences: Vec<(u64, String)>,
    /// The periods in which a pod was running but last reported as not ready by its node.
    pub not_ready: Vec<Copy>,
    /// For each node, its states with their start times. A state is [`REACHABLE`], or a word that names the problem.
    pub nodes: BTreeMap<String, Vec<(u64, &'static str)>>,
    /// For each Service, its endpoints with their start times. Only Services that select pods with roles are listed.
    pub services: BTreeMap<String, Vec<(u64, Vec<String>)>>,
    /// Each object before the first step, compared with its version at the end.
    pub objects: Vec<Compared>,
    /// The programs of the machine that ran in place of images, as [`Pod::started_containers`](crate::Pod::started_containers) describes them.
    pub stand_ins: BTreeSet<String>,
    /// A sentence that names the images which local programs replaced.
    pub image_note: Option<String>,
}

/// The state of a node whose heartbeats arrive.
pub const REACHABLE: &str = "reachable";

/// The result of the checkers of Holdfast's invariants.
pub type Checked = Result<Checks, Violation>;

/// The result of the checkers if they found no violation.
#[derive(Clone, Debug, Default)]
pub struct Checks {
    pub sentence: String,
    /// The checkers that found nothing to check in this run.
    pub idle: Vec<&'static str>,
}

/// An invariant that Holdfast has broken.
#[derive(Clone, Debug)]
pub struct Violation {
    pub checker: &'static str,
    pub at_ms: u64,
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ms: {}", self.checker, self.at_ms, self.message)
    }
}

/// A log that is a list of snapshots. The default is the empty log of a cluster that never started.
#[derive(Clone, Debug, Default)]
pub struct MemoryLog {
    /// Each snapshot with the time at which it took effect, in order. The first time is 0.
    pub snapshots: Vec<(u64, Snapshot)>,
    pub deletions: BTreeMap<u64, Deletion>,
}

impl ClusterLog for MemoryLog {
    fn objects_at(&self, at_ms: u64) -> Snapshot {
        let last = self.snapshots.iter().rfind(|(since_ms, _)| *since_ms <= at_ms);
        last.map_or_else(|| Arc::new(ObjectList::default()) as Snapshot, |(_, objects)| Arc::clone(objects))
    }

    fn transitions<'a>(&'a self, is_wanted: ChangeFilter<'a>) -> Box<dyn Iterator<Item = Transition> + 'a> {
        let mut last: Snapshot = Arc::new(ObjectList::default());
        let all = std::iter::once((0, self.objects_at(0))).chain(self.snapshots.iter().skip(1).cloned());
        let transitions = all.map(move |(at_ms, after)| {
            let before = std::mem::replace(&mut last, Arc::clone(&after));
            let mut changes = Vec::new();
            for kind in after.kinds() {
                let keys: BTreeSet<Key> = before.keys(kind).into_iter().chain(after.keys(kind)).collect();
                let changed = keys.into_iter().filter(|key| before.typed(kind, key) != after.typed(kind, key));
                changes.extend(changed.map(|key| Change::new(kind, key)));
            }
            Transition { at_ms, before, after, changes }
        });
        Box::new(transitions.filter(move |one| one.at_ms == 0 || one.changes.iter().any(&is_wanted)))
    }

    fn deletions(&self) -> &BTreeMap<u64, Deletion> {
        &self.deletions
    }

    fn end_of(&self, _: &Process) -> ProcessEnd {
        ProcessEnd::default()
    }

    fn config_versions(&self, _: ObjectKind) -> Vec<ConfigVersion> {
        Vec::new()
    }

    fn failed_job(&self) -> Option<(u64, String)> {
        None
    }

    fn write(&self, _: &Path) -> io::Result<Vec<u64>> {
        Ok(Vec::new())
    }
}

impl Change {
    /// Returns a plain change by the control plane.
    pub const fn new(kind: ObjectKind, key: Key) -> Self {
        Self {
            kind,
            key,
            caller: None,
            is_requested: false,
            is_bookkeeping: false,
            is_force_deletion: false,
            is_assertion: false,
        }
    }

    /// Returns whether such changes happen every few seconds, or thousands of times under a load.
    pub const fn is_frequent(&self) -> bool {
        use crate::StoredKind::{Event, Lease};
        self.is_bookkeeping
            || matches!(self.kind, ObjectKind::ConfigMap | ObjectKind::Secret | ObjectKind::Stored(Lease | Event))
    }
}
