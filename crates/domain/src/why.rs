//! Why something is not as it should be: a reason of a closed list, one sentence, the object in the way, the evidence, the
//! commands that end it. Never decides anything: it reads the state as everybody else does.

mod claim;
mod csi;
mod daemon_set;
mod deletion;
mod former;
mod images;
mod job;
mod node;
mod outdated;
mod pod;
mod problems;
mod reason;
mod revoked;
mod roll_call;
mod set;
mod volume;
mod workload;

use crate::id::{Key, Name, NodeName};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::WorkloadKind;
pub use claim::{missing_classes, missing_owners, owners_without_effect, storage_refusal};
pub use images::replaced_images;
pub use pod::exits;
pub use problems::{Problem, problems};
pub use reason::Reason;
pub use set::obstacle;

/// An answer to `why`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// In a word.
    pub reason: Reason,
    /// One sentence.
    pub sentence: String,
    /// The object in the way.
    pub blocking: Option<(ObjectKind, Key)>,
    /// Since when.
    pub since_ms: Option<u64>,
    /// The known facts, one a line.
    pub evidence: Vec<String>,
    /// The ways to end the wait, the safe ones first.
    pub exits: Vec<Exit>,
}

impl Explanation {
    /// Moves the assertions behind the other exits, which may come from several objects.
    fn with_safe_exits_first(mut self) -> Self {
        self.exits.sort_by_key(Exit::is_assertion);
        self
    }
}

/// Something that would end a wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// A person answers for it that the machine is gone.
    RemoveNode(NodeName),
    /// A person answers for it that the pod's processes are dead.
    ForceDelete(Key),
    /// The node's new boot id proves that the old processes are dead.
    RestartNode(NodeName),
    /// The node is heard again, and its pods go on.
    Heal(NodeName),
    /// The node is heard again, and its agent ends the former copies of pods.
    EndFormerCopies(NodeName),
    /// The agent of the node gets a token in place of its revoked one, and is heard again.
    JoinAgain(NodeName),
    /// The stalled agent of the node works again.
    RepairAgent(NodeName),
    /// A CSI driver works on the node again, and unmounts its volumes.
    RepairDriver(Name, NodeName),
    /// The process of a CSI driver on the node ends, and its calls with it.
    RestartDriver(Name, NodeName),
    /// The agent unmounts the volumes of a pod without their CSI drivers.
    ForceUnmount(Key),
    /// A person ends the other uses of a disk on the node.
    FreeDisk(NodeName),
    /// The pod that is in the way is stopped.
    DeletePod(Key),
    /// The node takes pods again.
    Uncordon(NodeName),
    /// Read the logs of the pod, or of one of its containers, which may show the cause.
    ReadLogs(Key, Option<Name>),
    /// The rollout goes on.
    ResumeRollout(Key),
    /// Remove the finalizers of an object of this kind: a person asserts that their tasks are done.
    RemoveFinalizers(&'static str, Key),
    /// An object of this kind is deleted again, and no longer waits for its dependents.
    DeleteInBackground(&'static str, Key),
    /// A person answers for it that the nodes which have not answered the roll call run no unknown pods.
    EndRollCall,
}

impl Exit {
    /// Whether it relies on a person's word, and so does harm if that is wrong.
    const fn is_assertion(&self) -> bool {
        matches!(
            self,
            Self::RemoveNode(_)
                | Self::ForceDelete(_)
                | Self::ForceUnmount(_)
                | Self::RemoveFinalizers(..)
                | Self::EndRollCall
        )
    }

    /// The command that does it, if a command does.
    #[must_use]
    pub fn command(&self) -> Option<String> {
        let pod = |verb: &str, key: &Key| match key.namespace.as_str() {
            "default" | "" => format!("holdfast {verb} {}", key.name),
            namespace => format!("holdfast {verb} {} -n {namespace}", key.name),
        };
        match self {
            Self::RemoveNode(node) => Some(format!("holdfast delete node {node}")),
            Self::ForceDelete(key) | Self::ForceUnmount(key) => {
                Some(format!("{} --force --grace-period=0", pod("delete pod", key)))
            }
            Self::JoinAgain(node) => Some(format!("holdfast token create --join node {node}")),
            Self::DeletePod(key) => Some(pod("delete pod", key)),
            Self::EndRollCall => Some("holdfast backup resume".to_owned()),
            Self::Uncordon(node) => Some(format!("holdfast uncordon {node}")),
            Self::ReadLogs(key, None) => Some(pod("logs", key)),
            Self::ReadLogs(key, Some(container)) => Some(format!("{} -c {container}", pod("logs", key))),
            Self::ResumeRollout(key) => Some(pod("rollout resume statefulset", key)),
            Self::RemoveFinalizers(kind, key) => {
                Some(format!("{} -p '{{\"metadata\":{{\"finalizers\":null}}}}'", pod(&format!("patch {kind}"), key)))
            }
            Self::DeleteInBackground(kind, key) => {
                Some(format!("{} --cascade=background", pod(&format!("delete {kind}"), key)))
            }
            Self::RestartNode(_)
            | Self::Heal(_)
            | Self::EndFormerCopies(_)
            | Self::RepairAgent(_)
            | Self::RepairDriver(..)
            | Self::RestartDriver(..)
            | Self::FreeDisk(_) => None,
        }
    }

    /// The meaning of the exit, or the action if there is no command for it.
    #[must_use]
    pub fn meaning(&self) -> String {
        match self {
            Self::RemoveNode(_) => "you assert that the machine is gone".to_owned(),
            Self::ForceDelete(_) => "you assert that the old process is dead".to_owned(),
            Self::RestartNode(node) => {
                format!(
                    "restart node {node}: its new boot id proves that the old processes are dead (in a local cluster: \
                     holdfast fault restart {node} --new-boot)"
                )
            }
            Self::Heal(node) => {
                format!(
                    "heal the link to {node}: its pods keep running there (in a local cluster, holdfast fault list shows \
                     whether to heal, resume or restart it)"
                )
            }
            Self::EndFormerCopies(node) => {
                format!(
                    "heal the link to {node}: its agent ends the former copy before it starts anything (in a local cluster: \
                     holdfast fault heal {node})"
                )
            }
            Self::RepairAgent(node) => {
                format!(
                    "check the disk and the log of the agent of {node}, and restart the agent if it hangs: its pods keep \
                     running"
                )
            }
            Self::RepairDriver(driver, node) => {
                format!("start or repair driver {driver} on node {node}: it then unmounts the volume")
            }
            Self::RestartDriver(driver, node) => {
                format!(
                    "if the call does not finish, delete the pod of driver {driver} on node {node}: its calls end with it"
                )
            }
            Self::ForceUnmount(_) => "the agent then unmounts the volume without its driver".to_owned(),
            Self::FreeDisk(node) => format!("on node {node}, end the mounts and processes that still use the disk"),
            Self::JoinAgain(node) => format!("restart the agent of {node} with this token"),
            Self::EndRollCall => {
                "you assert that no machine runs a pod that the cluster does not show there".to_owned()
            }
            Self::RemoveFinalizers(..) => "you assert that their work is done".to_owned(),
            Self::DeleteInBackground(..) => "it then goes before its dependents".to_owned(),
            Self::DeletePod(_) | Self::Uncordon(_) | Self::ReadLogs(..) | Self::ResumeRollout(_) => String::new(),
        }
    }
}

/// Explains an object, if it exists.
#[must_use]
pub fn explain(state: &State, kind: ObjectKind, key: &Key) -> Option<Explanation> {
    let found = match kind {
        ObjectKind::PersistentVolume if state.loses_storage(key) => Some(deletion::explain_storage(key)),
        ObjectKind::PersistentVolume if state.awaits_fence(key) => volume::explain_unfenced(state, key),
        crate::csi::ATTACHMENT => csi::explain_attachment(state, key).or_else(|| explain_idle(state, kind, key)),
        _ if state.meta(kind, key).is_some_and(|meta| meta.is_deleting()) => Some(deletion::explain(state, kind, key)),
        ObjectKind::Deployment => {
            Some(workload::explain_deployment(state, key, state.workloads[WorkloadKind::Deployment].get(key)?))
        }
        ObjectKind::ReplicaSet => {
            Some(workload::explain_replica_set(state, key, state.workloads[WorkloadKind::ReplicaSet].get(key)?))
        }
        ObjectKind::DaemonSet => {
            Some(daemon_set::explain(state, key, state.workloads[WorkloadKind::DaemonSet].get(key)?))
        }
        ObjectKind::Job => Some(job::explain_job(state, key, state.workloads[WorkloadKind::Job].get(key)?)),
        ObjectKind::CronJob => {
            Some(job::explain_cron_job(state, key, state.workloads[WorkloadKind::CronJob].get(key)?))
        }
        ObjectKind::Pod => match state.pods.get(key) {
            Some(pod) => Some(pod::explain(state, key, pod)),
            None => set::explain_owed_pod(state, key).or_else(|| former::explain_gone(state, key)),
        },
        ObjectKind::StatefulSet => Some(set::explain(state, key, state.sets.get(key)?)),
        ObjectKind::PersistentVolumeClaim => claim::explain(state, key),
        ObjectKind::PersistentVolume => csi::explain_released(state, key).or_else(|| explain_idle(state, kind, key)),
        ObjectKind::Node => node::explain(state, &key.name.as_str().into()),
        ObjectKind::ConfigMap
        | ObjectKind::Namespace
        | ObjectKind::PodDisruptionBudget
        | ObjectKind::Secret
        | ObjectKind::Service
        | ObjectKind::StorageClass
        | ObjectKind::Stored(_) => explain_idle(state, kind, key),
        ObjectKind::Cluster | ObjectKind::Server | ObjectKind::Token => None,
    };
    let found = match kind {
        ObjectKind::Pod => former::with_copies_of_pod(state, key, deletion::with_dependents(state, kind, key, found?)),
        ObjectKind::PersistentVolumeClaim => deletion::with_dependents(state, kind, key, found?),
        _ => {
            former::with_copies_of_workload(state, kind, key, outdated::with_pods_of_workload(state, kind, key, found?))
        }
    };
    let found = images::with_replaced_images(state, kind, key, revoked::with_revoked_tokens(state, found));
    Some(found.with_safe_exits_first())
}

fn explain_idle(state: &State, kind: ObjectKind, key: &Key) -> Option<Explanation> {
    state.meta(kind, key).map(|_| Explanation {
        sentence: format!("{} {} exists, and waits for nothing", kind.word(), deletion::name_of(key)),
        ..Explanation::default()
    })
}

fn listed(names: &[Name]) -> String {
    names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ")
}

fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}
