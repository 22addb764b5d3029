//! What a release needs, so that an event can be tried on it, and it could survive the event.

use crate::check::discovery::Target;
use crate::local::disks::DiskFaults;

#[derive(Debug)]
pub(super) struct Requirement {
    pub(super) is_met: fn(&Target) -> bool,
    /// The reason that the table gives if it is not met.
    pub(super) otherwise: &'static str,
}

const ONE_POD: &str = "there is only one pod";
const NO_SET: &str = "the pods have no StatefulSet";
pub(super) const NO_CLAIMS: &str = "the pods have no claims that are named after them";
const NO_POWER_LOSS: &str = "it needs volumes, all of the class fuse or loop";

fn has_one_pod(target: &Target) -> bool {
    target.pods.names.len() == 1
}

fn is_in_sets(target: &Target) -> bool {
    target.pods.of_sets.len() >= target.pods.names.len()
}

pub(super) const SINGLE_POD: Requirement =
    Requirement { is_met: has_one_pod, otherwise: "they are tried only for a single pod" };

pub(super) const SEVERAL_PODS: Requirement = Requirement { is_met: |target| !has_one_pod(target), otherwise: ONE_POD };

/// Proxies and other workloads of the release count, too.
pub(super) const SEVERAL_PODS_OF_ANY_KIND: Requirement =
    Requirement { is_met: |target| !has_one_pod(target) || !target.companions.is_empty(), otherwise: ONE_POD };

pub(super) const ROLES: Requirement =
    Requirement { is_met: |target| target.primaries.is_some(), otherwise: "the roles of the pods are unknown" };

/// It follows [`SEVERAL_PODS`] and [`ROLES`], which give better reasons.
pub(super) const SOME_REPLICA: Requirement =
    Requirement { is_met: Target::has_replica, otherwise: "each pod is a primary" };

pub(super) const COPY_OF_DATA: Requirement = Requirement {
    is_met: |target| !has_one_pod(target) && (!target.is_sharded || target.has_replica()),
    otherwise: "no other pod has the data",
};

pub(super) const VOLUME_OR_OTHER_POD: Requirement = Requirement {
    is_met: |target| target.has_volumes || !has_one_pod(target),
    otherwise: "no volume and no other pod has the data",
};

pub(super) const NO_SHARDS: Requirement =
    Requirement { is_met: |target| !target.is_sharded, otherwise: "the database has shards" };

pub(super) const CLIENT: Requirement =
    Requirement { is_met: |target| target.pods.protocol.is_some(), otherwise: "there is no client" };

pub(super) const CONTROLLER: Requirement = Requirement {
    is_met: |target| !target.pods.are_bare,
    otherwise: "nothing would replace a pod without a controller",
};

pub(super) const OPERATOR: Requirement =
    Requirement { is_met: |target| target.operator.is_some(), otherwise: "no operator runs the pods" };

pub(super) const OPERATOR_IN_RELEASE: Requirement = Requirement {
    is_met: |target| target.operator.as_ref().is_some_and(|operator| operator.workload.is_some()),
    otherwise: "the operator is no part of the release",
};

pub(super) const WORKLOAD_OR_OPERATOR: Requirement = Requirement {
    is_met: |target| !target.pods.workloads.is_empty() || target.operator.is_some(),
    otherwise: "the pods have no StatefulSet or Deployment",
};

pub(super) const ROLLING_UPDATE_OR_OPERATOR: Requirement = Requirement {
    is_met: |target| target.pods.workloads.values().any(|is_rolling| *is_rolling) || target.operator.is_some(),
    otherwise: "the update strategy is OnDelete",
};

pub(super) const SET: Requirement = Requirement { is_met: is_in_sets, otherwise: NO_SET };

pub(super) const SET_OR_OPERATOR: Requirement =
    Requirement { is_met: |target| is_in_sets(target) || target.operator.is_some(), otherwise: NO_SET };

/// A release without an operator meets it, too.
pub(super) const SCALE_SUBRESOURCE: Requirement = Requirement {
    is_met: |target| {
        target
            .operator
            .as_ref()
            .is_none_or(|operator| operator.object.as_ref().is_some_and(|one| one.replicas.is_some()))
    },
    otherwise: "no custom object has the subresource scale",
};

pub(super) const CLAIMS_OF_PRIMARIES: Requirement =
    Requirement { is_met: |target| target.claim_prefixes(target.victims()).is_some(), otherwise: NO_CLAIMS };

pub(super) const CLAIMS_OF_REPLICAS: Requirement =
    Requirement { is_met: |target| target.claim_prefixes(target.replicas()).is_some(), otherwise: NO_CLAIMS };

pub(super) const POD_NETWORKS: Requirement =
    Requirement { is_met: |target| target.has_networks, otherwise: "pods have no networks of their own here" };

pub(super) const FUSE_VOLUME: Requirement = Requirement {
    is_met: |target| target.disk_faults == DiskFaults::All,
    otherwise: "it needs a volume of the class fuse",
};

pub(super) const VOLUMES_LOSE_POWER: Requirement =
    Requirement { is_met: |target| target.disk_faults != DiskFaults::None, otherwise: NO_POWER_LOSS };

/// A release without volumes meets it, too.
pub(super) const ANY_VOLUMES_LOSE_POWER: Requirement = Requirement {
    is_met: |target| !target.has_volumes || target.disk_faults != DiskFaults::None,
    otherwise: NO_POWER_LOSS,
};
