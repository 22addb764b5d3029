//! The planners: they derive the next events from the state. Each call looks at one object that an event has touched,
//! and records the next step. The events of that step lead to further calls, until nothing is left to do.

mod assignment;
pub(crate) mod claim;
mod collector;
mod cron_job;
pub(crate) mod csi;
mod daemon_set;
mod deployment;
pub(crate) mod due;
mod ephemeral;
mod job;
pub(crate) mod namespace;
pub(crate) mod notes;
pub(crate) mod placement;
pub(crate) mod pod;
pub(crate) mod replica_set;
pub(crate) mod rosters;
pub(crate) mod sharing;
mod spreading;
pub(crate) mod stateful_set;
mod touched;
pub(crate) mod turn;
mod waits;
mod waits_of_owners;
mod zones;

pub(crate) use assignment::assigned;
pub use assignment::{Assignments, assignment};
pub(crate) use collector::inherited;
pub(crate) use stateful_set::claim::{claim_deletions, claims_after_scale_down, claims_of_leaving, other_owner};
pub(crate) use stateful_set::revision::orphan_revisions;
pub use touched::{Touch, Touched};
pub(crate) use waits::{Awaited, Dirty, note_changes, ordinal_of, templates_of};

use crate::event::Event;
use crate::object_kind::{ObjectKind, StoredKind};
use crate::workload::WorkloadKind;

const COLLECTOR: &str = "garbage-collector";

impl Event {
    /// The name of the planner that records such events, as users of Kubernetes know it.
    #[must_use]
    pub fn planner(&self) -> &'static str {
        match self {
            Self::PodBound { .. } | Self::PodUnplaced { .. } | Self::PodPlaceTaken { .. } => "default-scheduler",
            Self::AttachmentRequested { .. } | Self::VolumeAttached { .. } | Self::AttachmentReleased { .. } => {
                "attachdetach-controller"
            }
            Self::StoredApplied { kind: StoredKind::VolumeAttachment, .. }
            | Self::StoredRemoved { kind: StoredKind::VolumeAttachment, .. }
            | Self::DeletionRequested { kind: crate::csi::ATTACHMENT, .. } => "attachdetach-controller",
            Self::NamespaceCreated { .. } | Self::NamespaceRemoved { .. } => "namespace-controller",
            Self::AccountCreated { .. } => "serviceaccount-controller",
            Self::BuiltInApplied { .. } => "bootstrap-controller",
            Self::OwnedPodCreated { .. } | Self::PodDiscounted { .. } => "replicaset-controller",
            Self::DaemonPodCreated { .. } => "daemonset-controller",
            Self::WorkloadApplied { kind: WorkloadKind::Job, .. }
            | Self::RunAdvanced { kind: WorkloadKind::CronJob, .. } => "cronjob-controller",
            Self::JobPodCreated { .. } | Self::PodDismissed { .. } | Self::RunAdvanced { .. } => "job-controller",
            Self::WorkloadApplied { .. } | Self::WorkloadAnnotated { .. } | Self::ReplicaSetScaled { .. } => {
                "deployment-controller"
            }
            Self::OwnersChanged { .. } | Self::FinalizersChanged { .. } | Self::DeletionRequested { .. } => COLLECTOR,
            Self::StatusNoted { .. } => "status-controller",
            Self::RollCallEnded { .. } => "node-controller",
            // Sets create the claims of their pods.
            Self::ClaimCreated { .. } => "statefulset-controller",
            _ => match self.object().0 {
                ObjectKind::PersistentVolumeClaim | ObjectKind::PersistentVolume | ObjectKind::StorageClass => {
                    "persistentvolume-controller"
                }
                ObjectKind::Node => "node-controller",
                ObjectKind::StatefulSet
                | ObjectKind::Pod
                // No planner records events about these.
                | ObjectKind::Cluster
                | ObjectKind::Server
                | ObjectKind::Token => "statefulset-controller",
                ObjectKind::ConfigMap
                | ObjectKind::CronJob
                | ObjectKind::DaemonSet
                | ObjectKind::Deployment
                | ObjectKind::Job
                | ObjectKind::Namespace
                | ObjectKind::PodDisruptionBudget
                | ObjectKind::ReplicaSet
                | ObjectKind::Secret
                | ObjectKind::Service
                | ObjectKind::Stored(_) => COLLECTOR,
            },
        }
    }
}
