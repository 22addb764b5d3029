//! Where the state keeps the objects of each kind. `domain::record::StoreExt` reads them.

use crate::object_kind::{ConfigKind, ObjectKind, StoredKind, WorkloadKind};

/// The part of the state that holds the objects of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Store {
    /// `State::sets`.
    Sets,
    /// `State::pods`.
    Pods,
    /// `State::claims`.
    Claims,
    /// `State::volumes`.
    Volumes,
    /// `State::classes`.
    Classes,
    /// `State::nodes`.
    Nodes,
    /// `State::services`.
    Services,
    /// One object for each service, derived from the pods that it selects.
    Endpoints,
    /// `State::configs`.
    Configs(ConfigKind),
    /// `State::budgets`.
    Budgets,
    /// `State::namespaces`.
    Namespaces,
    /// `State::workloads`.
    Workloads(WorkloadKind),
    /// `State::stored`.
    Stored(StoredKind),
    /// The attachments of all volumes.
    Attachments,
    /// The templates that all sets remember.
    Revisions,
    /// Events are in the log, and not in the state.
    Log,
}

impl Store {
    /// The kind of its objects. `None` if they are derived from others.
    #[must_use]
    pub fn kind(self) -> Option<ObjectKind> {
        match self {
            Self::Stored(kind) => Some(ObjectKind::Stored(kind)),
            _ => ObjectKind::ALL.iter().copied().find(|kind| store_of(*kind) == Some(self)),
        }
    }
}

/// The store with the objects of a kind.
#[must_use]
pub const fn store_of(kind: ObjectKind) -> Option<Store> {
    Some(match kind {
        ObjectKind::ConfigMap => Store::Configs(ConfigKind::ConfigMap),
        ObjectKind::Secret => Store::Configs(ConfigKind::Secret),
        ObjectKind::Namespace => Store::Namespaces,
        ObjectKind::Deployment => Store::Workloads(WorkloadKind::Deployment),
        ObjectKind::ReplicaSet => Store::Workloads(WorkloadKind::ReplicaSet),
        ObjectKind::CronJob => Store::Workloads(WorkloadKind::CronJob),
        ObjectKind::DaemonSet => Store::Workloads(WorkloadKind::DaemonSet),
        ObjectKind::Job => Store::Workloads(WorkloadKind::Job),
        ObjectKind::Stored(kind) => Store::Stored(kind),
        ObjectKind::Node => Store::Nodes,
        ObjectKind::PersistentVolume => Store::Volumes,
        ObjectKind::PersistentVolumeClaim => Store::Claims,
        ObjectKind::Pod => Store::Pods,
        ObjectKind::PodDisruptionBudget => Store::Budgets,
        ObjectKind::Service => Store::Services,
        ObjectKind::StatefulSet => Store::Sets,
        ObjectKind::StorageClass => Store::Classes,
        ObjectKind::Cluster | ObjectKind::Server | ObjectKind::Token => return None,
    })
}
