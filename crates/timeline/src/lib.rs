//! What happened in a run, in the terms of Kubernetes. A [`Timeline`] is the only input of verdicts and reports, so they are the
//! same for a local cluster, for the simulator, and for any other cluster that can fill one.

mod decoding;
pub mod facts;
pub mod fields;
pub mod kept;
pub mod log;
mod objects;
pub mod pod;
pub mod recovery;
pub mod secrets;
pub mod server;
pub mod source;
pub mod spans;
pub mod watch;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

pub use domain_types::id::Key;
pub use domain_types::object_kind::{ObjectKind, StoredKind};
use serde::{Deserialize, Serialize};

pub use self::decoding::decode;
use self::facts::Facts;
use self::log::{Change, ClusterLog, MemoryLog, Transition};
pub use self::objects::{Explanation, ObjectList, ObjectStore, Snapshot};
pub use self::pod::Pod;
use self::source::Source;
use self::spans::Overlap;

/// Everything that is known of a run that is over. Its fields are stored as `run.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Timeline {
    pub source: Source,
    /// The value of each pick, by the pick's name.
    pub picked: BTreeMap<String, String>,
    pub is_simulated: bool,
    pub seed: u64,
    pub facts: Facts,
    /// Why the steps ended early.
    pub failure: Option<String>,
    /// Whether the run failed before its loads and steps began.
    #[serde(default)]
    pub never_began: bool,
    /// Whether a search generated the run. Such a run may lack a period that an expectation refers to.
    #[serde(default)]
    pub is_generated: bool,
    /// A violation that Holdfast's checkers found during the run. The kept logs may lack its cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<String>,
    #[serde(default)]
    pub inputs: Inputs,
    /// A note for the report. It is stored in a separate file, because it may be added after the run is kept.
    #[serde(skip)]
    pub note: Option<String>,
    /// The changes of the cluster's objects. `None` if the cluster left no log.
    #[serde(skip)]
    pub log: Option<Arc<dyn ClusterLog>>,
}

impl Timeline {
    pub fn log(&self) -> &dyn ClusterLog {
        static EMPTY: LazyLock<MemoryLog> = LazyLock::new(MemoryLog::default);
        self.log.as_deref().unwrap_or(&*EMPTY)
    }

    pub fn objects_at(&self, at_ms: u64) -> Snapshot {
        self.log().objects_at(at_ms)
    }

    /// Returns the objects when the first step was due.
    pub fn first_objects(&self) -> Snapshot {
        self.objects_at(self.facts.began_ms)
    }

    pub fn last_objects(&self) -> Snapshot {
        self.objects_at(self.facts.ended_ms)
    }

    /// See [`ClusterLog::transitions`].
    pub fn transitions<'a>(&'a self, is_wanted: impl Fn(&Change) -> bool + 'a) -> impl Iterator<Item = Transition> {
        self.log().transitions(Box::new(is_wanted))
    }

    /// Returns each snapshot of the run, with the time at which it took effect. Transitions with only
    /// [frequent](Change::is_frequent) changes are skipped.
    pub fn snapshots(&self) -> Vec<(u64, Snapshot)> {
        self.transitions(|change| !change.is_frequent()).map(|one| (one.at_ms, one.after)).collect()
    }

    /// Returns each version of each pod, with the time at which it was written.
    pub fn pod_versions(&self) -> impl Iterator<Item = (u64, Pod)> {
        let is_of_pod = |change: &Change| change.kind == ObjectKind::Pod && !change.is_bookkeeping;
        self.transitions(is_of_pod).flat_map(move |Transition { at_ms, after, mut changes, .. }| {
            changes.retain(is_of_pod);
            changes.dedup_by(|one, other| one.key == other.key);
            changes.into_iter().filter_map(move |change| Some((at_ms, after.pod(&change.key)?)))
        })
    }

    /// Returns the periods in which two copies of a pod ran.
    pub fn overlaps(&self) -> Vec<Overlap> {
        self.facts.overlaps(&self.log().scheduler_facts().rivals)
    }

    /// See [`Facts::time`].
    pub fn time(&self, at_ms: u64) -> String {
        self.facts.time(at_ms)
    }
}

/// The inputs that are needed to read or repeat a run on another machine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Inputs {
    /// The objects that the scenario has applied.
    pub manifests: Vec<serde_json::Value>,
    /// The files and directories that the scenario names.
    pub files: Vec<NamedFiles>,
    /// The values that Secrets had before the kept log begins.
    pub earlier_secrets: Vec<SecretValue>,
    /// The directories of the machine that messages may name.
    pub directories: Vec<PathBuf>,
    /// The version of Holdfast. This field and `machine` are empty in runs of earlier releases.
    pub version: String,
    pub machine: String,
    /// The context of the kubeconfig, if the run was in a user's Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// The flags with which the user has allowed things in that context.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub context_flags: Vec<String>,
}

/// A file or a directory that a scenario names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NamedFiles {
    /// The path as the scenario has it.
    pub named: String,
    /// The content of each file, by its path relative to the directory. The path is empty for a single file, and may begin with
    /// `..` in a kustomization.
    pub texts: BTreeMap<String, String>,
    /// The files that are not kept, each with the reason.
    pub left_out: Vec<String>,
}

/// One value of a Secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecretValue {
    /// The name of the Secret, with its namespace unless that is the default.
    pub secret: String,
    pub key: String,
    pub bytes: Vec<u8>,
}
