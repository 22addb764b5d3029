//! Protects a volume that is restored from an export.
//!
//! An export has the uid of its former claim in `claimRef`. With the policy `Delete`, such a volume is released at once, and its
//! provisioner deletes the storage. That is right only for a volume which the provisioner itself has created too late. Without the
//! uid, the volume is reserved for the next claim of that name.
//!
//! A volume counts as an export if it has a `metadata.uid`, or comes from kubectl, gRPC or a server-side apply.

use crate::id::Key;
use crate::object::{Volume, VolumePhase};
use crate::spec::Reclaim;

/// The origin of a new volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeOrigin {
    /// A request to the Kubernetes API that has no sign of an export.
    Provisioner,
    /// Any other write of a Kubernetes object.
    Manifest,
    /// The typed gRPC service, which no provisioner uses.
    TypedService,
}

impl VolumeOrigin {
    /// Whether a new volume with this policy keeps the uid in its `claimRef`.
    #[must_use]
    pub fn keeps_claim_uid(self, reclaim: Reclaim) -> bool {
        match self {
            Self::Provisioner => true,
            // No data is at risk, so the rule of Kubernetes applies.
            Self::Manifest => reclaim == Reclaim::Retain,
            Self::TypedService => false,
        }
    }
}

impl Volume {
    /// Whether an update that reserves the volume for this claim may set its uid. An export that is applied again must not bring
    /// back the uid that it has lost.
    #[must_use]
    pub fn accepts_claim_uid(&self, claim: Option<&Key>) -> bool {
        let is_reserved_by_name = self.spec.claim.as_ref() == claim && self.spec.claim_uid.as_str().is_empty();
        self.phase == VolumePhase::Available && !is_reserved_by_name
    }
}
