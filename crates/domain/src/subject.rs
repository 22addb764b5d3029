//! Which object each event of a batch is about, by identity rather than by name. Never changes anything.

use crate::event::{Batch, Event};
use crate::id::{Revision, Uid};
use crate::revisions_of;
use crate::state::State;

/// The UIDs of the objects that the events of a batch are about, in their order. `state` is the state after the batch.
#[must_use]
pub fn subjects(state: &State, batch: &Batch) -> Vec<Option<Uid>> {
    revisions_of(batch).map(|(revision, event)| subject(state, revision, event)).collect()
}

/// The identity that the event itself carries or makes, or else that of the object that has the name now.
#[allow(clippy::too_many_lines, reason = "a table")]
fn subject(state: &State, revision: Revision, event: &Event) -> Option<Uid> {
    match event {
        Event::PodReported { uid, .. }
        | Event::PodBecameAvailable { uid, .. }
        | Event::PodBecameUnavailable { uid, .. }
        | Event::PodDeletionRequested { uid, .. }
        | Event::PodRemoved { uid, .. }
        | Event::PodHeld { uid, .. }
        | Event::PodResumed { uid, .. }
        | Event::PodDiscounted { uid, .. }
        | Event::PodPlaceKept { uid, .. }
        | Event::PodPlaceTaken { uid, .. }
        | Event::PodNoticed { uid, .. }
        | Event::PodDismissed { uid, .. }
        | Event::PodReleased { uid, .. }
        | Event::PodOrphaned { uid, .. }
        | Event::PodAdopted { uid, .. }
        | Event::PodMarked { uid, .. }
        | Event::PodFinalizersChanged { uid, .. }
        | Event::PodTolerationsChanged { uid, .. }
        | Event::PodGatesChanged { uid, .. }
        | Event::PodEnded { uid, .. } => Some(*uid),
        // An object's identity is the revision that made it.
        Event::SetCreated { .. }
        | Event::PodCreated { .. }
        | Event::BarePodCreated { .. }
        | Event::ClaimCreated { .. }
        | Event::NamespaceCreated { .. }
        | Event::AccountCreated { .. }
        | Event::OwnedPodCreated { .. }
        | Event::JobPodCreated { .. }
        | Event::DaemonPodCreated { .. }
        | Event::VolumeCreated { .. } => Some(Uid(revision.0)),
        Event::SetUpdated { set, .. }
        | Event::SetScaled { set, .. }
        | Event::SetRemoved { set }
        | Event::RevisionTargeted { set, .. }
        | Event::RolloutCompleted { set, .. }
        | Event::RevisionOrphaned { set, .. }
        | Event::RevisionAdopted { set, .. }
        | Event::RevisionForgotten { set, .. } => state.sets.get(set).map(|set| set.meta.uid),
        Event::PodBound { pod, .. } | Event::PodUnplaced { pod, .. } => state.pods.get(pod).map(|pod| pod.meta.uid),
        Event::ClaimUpdated { claim, .. }
        | Event::ClaimBound { claim, .. }
        | Event::ClaimDeletionRequested { claim }
        | Event::ClaimRemoved { claim }
        | Event::ClaimLost { claim }
        | Event::ClaimFinalizersChanged { claim, .. } => state.claims.get(claim).map(|claim| claim.meta.uid),
        Event::VolumeUpdated { volume, .. }
        | Event::VolumeReleased { volume }
        | Event::VolumeDeletionRequested { volume }
        | Event::VolumeRemoved { volume }
        | Event::AttachmentRequested { volume, .. }
        | Event::VolumeAttached { volume, .. }
        | Event::VolumeStorageKept { volume, .. }
        | Event::ClientMounted { volume, .. }
        | Event::ClientFenced { volume, .. }
        | Event::ClientGivenUp { volume, .. }
        | Event::ClientEnded { volume, .. }
        | Event::ClientRemoved { volume, .. }
        | Event::AttachmentReleased { volume, .. }
        | Event::VolumeGrowthBegan { volume, .. }
        | Event::VolumeGrown { volume } => state.volumes.get(volume).map(|volume| volume.meta.uid),
        Event::ClassApplied { class, .. } | Event::ClassRemoved { class } => {
            state.classes.get(class).map(|class| class.meta.uid)
        }
        Event::ServiceApplied { service, .. } | Event::ServiceRemoved { service } => {
            state.services.get(service).map(|service| service.meta.uid)
        }
        Event::BudgetApplied { budget, .. } | Event::BudgetRemoved { budget } => {
            state.budgets.get(budget).map(|budget| budget.meta.uid)
        }
        Event::ConfigApplied { kind, config, .. } | Event::ConfigRemoved { kind, config } => {
            state.configs.get(&(*kind, config.clone())).map(|config| config.meta.uid)
        }
        Event::NodeRegistered { node, .. }
        | Event::NodeUpdated { node, .. }
        | Event::NodeUnreachable { node, .. }
        | Event::NodeReturned { node, .. }
        | Event::LeftoversEnded { node, .. }
        | Event::NodeCordoned { node }
        | Event::NodeUncordoned { node }
        | Event::NodeShutdownBegan { node, .. }
        | Event::NodeShutdownEnded { node }
        | Event::NodeStalled { node }
        | Event::NodeStallEnded { node }
        | Event::NodeSilent { node }
        | Event::NodeSilenceEnded { node }
        | Event::NodeMarked { node, .. }
        | Event::NodeAnswered { node, .. }
        | Event::NodeRemoved { node } => state.nodes.get(node).map(|node| node.meta.uid),
        Event::StatusNoted { .. }
        | Event::WorkloadApplied { .. }
        | Event::WorkloadAnnotated { .. }
        | Event::ReplicaSetScaled { .. }
        | Event::RunAdvanced { .. }
        | Event::WorkloadRemoved { .. }
        | Event::StoredApplied { .. }
        | Event::StoredRemoved { .. }
        | Event::OwnersChanged { .. }
        | Event::FinalizersChanged { .. }
        | Event::DeletionRequested { .. }
        | Event::DetailsChanged { .. }
        | Event::BuiltInApplied { .. }
        | Event::NamespaceApplied { .. }
        | Event::NamespaceRemoved { .. }
        | Event::NodeTainted { .. } => {
            let (kind, key) = event.object();
            state.meta(kind, &key).map(|meta| meta.uid)
        }
        // Clusters, servers and tokens have no identity.
        Event::ClusterFormed { .. }
        | Event::EventLevelRaised { .. }
        | Event::ServersFounded { .. }
        | Event::ServerAdded { .. }
        | Event::ServerPromoted { .. }
        | Event::ServerAddressed { .. }
        | Event::ServerNamed { .. }
        | Event::ClusterIdentified { .. }
        | Event::RulesChanged { .. }
        | Event::ServerRemoved { .. }
        | Event::RollCallBegan { .. }
        | Event::RollCallEnded { .. }
        | Event::AuthorityAdded { .. }
        | Event::AuthorityRemoved { .. }
        | Event::TokenCreated { .. }
        | Event::TokenRevoked { .. }
        | Event::TokenUsed { .. }
        | Event::TokenForgotten { .. }
        | Event::TokensRequired => None,
    }
}
