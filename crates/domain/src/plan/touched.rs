//! Finds the nodes whose assignment a batch may have changed, and the changed objects in it. May report too many, but
//! never too few.

use super::assignment::Assignments;
use crate::agent::Assignment;
use crate::config::ConfigKind;
use crate::csi::ATTACHMENT;
use crate::event::{Batch, Event};
use crate::id::{Key, NodeName, VolumeName};
use crate::object::Volume;
use crate::object_kind::{ObjectKind, StoredKind};
use crate::state::State;
use std::collections::{BTreeMap, BTreeSet};

/// The objects in an assignment that may have changed. The shutdown of the node is always checked, so it is not listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Touch {
    /// The pods.
    pub pods: BTreeSet<Key>,
    /// The config maps and secrets.
    pub configs: BTreeSet<(ConfigKind, Key)>,
    /// Whether the list of volumes whose storage the node has to remove may have changed.
    pub removals: bool,
}

/// The nodes whose assignment may have changed since it was last sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Touched {
    nodes: BTreeMap<NodeName, Touch>,
    /// Whether another node may have to remove the storage of a deleted volume. This can concern any node.
    have_removals_changed: bool,
}

impl Touched {
    /// Adds all nodes that a batch concerns according to `state`. Call this with the state before the batch, and again
    /// with the state after it.
    pub fn note(&mut self, state: &State, batch: &Batch) {
        for event in &batch.events {
            self.note_event(state, event);
        }
    }

    /// Adds a node; its shutdown is then checked, even if nothing else has changed.
    pub fn note_node(&mut self, node: &NodeName) -> &mut Touch {
        // In most cases, the node is already in the map, and its name need not be cloned.
        if !self.nodes.contains_key(node) {
            self.nodes.insert(node.clone(), Touch::default());
        }
        self.nodes.get_mut(node).expect("invariant: it was put there")
    }

    /// Adds everything in `other`.
    pub fn extend(&mut self, other: Self) {
        self.have_removals_changed |= other.have_removals_changed;
        for (node, touch) in other.nodes {
            let known = self.nodes.entry(node).or_default();
            known.pods.extend(touch.pods);
            known.configs.extend(touch.configs);
            known.removals |= touch.removals;
        }
    }

    /// Whether a node was added.
    #[must_use]
    pub fn contains(&self, node: &NodeName) -> bool {
        self.nodes.contains_key(node)
    }

    /// Removes all nodes.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Adds the nodes whose list of volumes to remove has changed. This compares the lists of all nodes, so it is done
    /// once for all batches since the last call.
    pub fn note_changed_removals<'a>(
        &mut self,
        assignments: &Assignments<'_>,
        sent: impl Iterator<Item = (&'a NodeName, &'a Assignment)>,
    ) {
        if std::mem::take(&mut self.have_removals_changed) {
            for (node, _) in sent.filter(|(node, sent)| sent.removals != assignments.removals(node)) {
                self.note_node(node).removals = true;
            }
        }
    }

    fn note_pod(&mut self, node: &NodeName, pod: &Key) {
        self.note_node(node).pods.insert(pod.clone());
    }

    #[allow(clippy::too_many_lines, reason = "a table")]
    fn note_event(&mut self, state: &State, event: &Event) {
        match event {
            Event::PodBound { pod, .. }
            | Event::PodMarked { pod, .. }
            | Event::PodTolerationsChanged { pod, .. }
            // Its revision, which is one of its labels, may have changed.
            | Event::PodAdopted { pod, .. }
            | Event::PodDeletionRequested { pod, .. }
            | Event::PodEnded { pod, .. }
            | Event::PodReleased { pod, .. }
            | Event::PodRemoved { pod, .. } => self.note_bound_pod(state, pod),
            // A pod that has finished is to be released.
            Event::PodReported { pod, .. } if state.pods.get(pod).is_some_and(|pod| pod.has_finished()) => {
                self.note_bound_pod(state, pod);
            }
            // The client of the node becomes a former one for all others, and so does its VolumeAttachment.
            Event::AttachmentReleased { volume, .. }
                if state.volumes.get(volume).is_some_and(|one| !one.clients.is_empty() || one.is_csi()) =>
            {
                self.note_users_everywhere(state, volume);
            }
            Event::AttachmentRequested { volume, node, .. } | Event::AttachmentReleased { volume, node, .. } => {
                self.note_users(state, volume, node);
            }
            Event::ClientMounted { volume, .. }
            | Event::ClientFenced { volume, .. }
            | Event::ClientGivenUp { volume, .. }
            | Event::ClientEnded { volume, .. }
            | Event::ClientRemoved { volume, .. } => self.note_users_everywhere(state, volume),
            Event::NodeShutdownBegan { node, .. } | Event::NodeShutdownEnded { node } => drop(self.note_node(node)),
            Event::NodeRegistered { node, .. }
            | Event::NodeRemoved { node }
            | Event::NodeUnreachable { node, .. }
            | Event::NodeReturned { node, .. } => {
                self.note_node(node);
                self.have_removals_changed |= state.removals().next().is_some();
            }
            Event::RollCallBegan { .. } => {
                for node in state.nodes.keys() {
                    self.note_node(node);
                }
            }
            Event::RollCallEnded { .. } => self.have_removals_changed = true,
            // Its drivers may have changed, and the secrets of volumes while it had no driver.
            Event::NodeUpdated { node, .. } => {
                self.have_removals_changed |= state.removals().next().is_some();
                self.note_pods_with(state, node, Volume::is_csi);
            }
            Event::StoredApplied { kind: StoredKind::VolumeAttachment, object, .. }
            | Event::StoredRemoved { kind: StoredKind::VolumeAttachment, object }
            | Event::DeletionRequested { kind: ATTACHMENT, object } => {
                if let Some(attachment) = state.csi_attachment(object) {
                    self.note_users_everywhere(state, &attachment.volume);
                }
            }
            Event::StoredApplied { kind: StoredKind::CSIDriver, object, .. }
            | Event::StoredRemoved { kind: StoredKind::CSIDriver, object } => {
                for (name, _) in state.volumes.iter().filter(|(_, volume)| volume.spec.driver == object.name) {
                    self.note_users_everywhere(state, name);
                }
            }
            Event::VolumeDeletionRequested { .. }
            | Event::VolumeRemoved { .. }
            | Event::VolumeReleased { .. }
            | Event::DeletionRequested { kind: ObjectKind::PersistentVolume, .. }
            | Event::FinalizersChanged { kind: ObjectKind::PersistentVolume, .. } => self.have_removals_changed = true,
            // Its size may have changed.
            Event::VolumeUpdated { volume, .. }
            | Event::VolumeGrowthBegan { volume, .. }
            | Event::VolumeGrown { volume } => self.note_users_everywhere(state, volume),
            Event::ConfigApplied { kind, config, .. } | Event::ConfigRemoved { kind, config } => {
                self.note_readers(state, (*kind, config.clone()));
                // The index does not know the pods that have it among their `imagePullSecrets`, or whose volumes need it.
                if *kind == ConfigKind::Secret {
                    for (node, _) in state.nodes.iter().filter(|(_, node)| node.pulls()) {
                        self.note_node(node).configs.insert((*kind, config.clone()));
                    }
                    for (node, _) in state.nodes.iter().filter(|(_, node)| !node.csi_drivers.is_empty()) {
                        self.note_pods_with(state, node, |volume| volume.spec.names_secret(config));
                    }
                }
            }
            // Its `imagePullSecrets` may have changed.
            Event::StoredApplied { kind: StoredKind::ServiceAccount, object, .. }
            | Event::StoredRemoved { kind: StoredKind::ServiceAccount, object } => self.note_pulling_pods(state, object),
            // The index does not know the readers of the certificate: their templates do not name it.
            Event::BuiltInApplied { kind: ObjectKind::ConfigMap, object } => {
                for (node, _) in state.nodes.iter().filter(|(_, node)| node.gives_tokens()) {
                    self.note_node(node).configs.insert((ConfigKind::ConfigMap, object.clone()));
                }
            }
            // No assignment depends on these. If an event that changes an assignment is listed here, the agent never
            // receives that change.
            Event::ClusterFormed { .. }
            | Event::SetCreated { .. }
            | Event::SetUpdated { .. }
            | Event::SetScaled { .. }
            | Event::SetRemoved { .. }
            | Event::RevisionTargeted { .. }
            | Event::RolloutCompleted { .. }
            | Event::RevisionForgotten { .. }
            | Event::RevisionOrphaned { .. }
            | Event::RevisionAdopted { .. }
            | Event::PodCreated { .. }
            | Event::BarePodCreated { .. }
            | Event::OwnedPodCreated { .. }
            | Event::PodDiscounted { .. }
            | Event::PodPlaceKept { .. }
            | Event::PodPlaceTaken { .. }
            | Event::PodNoticed { .. }
            | Event::JobPodCreated { .. }
            | Event::DaemonPodCreated { .. }
            | Event::PodDismissed { .. }
            | Event::RunAdvanced { .. }
            | Event::WorkloadApplied { .. }
            | Event::WorkloadAnnotated { .. }
            | Event::ReplicaSetScaled { .. }
            | Event::WorkloadRemoved { .. }
            | Event::StoredApplied { .. }
            | Event::StoredRemoved { .. }
            | Event::OwnersChanged { .. }
            | Event::FinalizersChanged { .. }
            | Event::DeletionRequested { .. }
            | Event::DetailsChanged { .. }
            | Event::NamespaceApplied { .. }
            | Event::NamespaceRemoved { .. }
            | Event::AccountCreated { .. }
            | Event::BuiltInApplied { .. }
            | Event::NodeTainted { .. }
            | Event::PodUnplaced { .. }
            | Event::PodReported { .. }
            | Event::PodGatesChanged { .. }
            | Event::PodBecameAvailable { .. }
            | Event::PodBecameUnavailable { .. }
            | Event::PodHeld { .. }
            | Event::PodResumed { .. }
            | Event::PodOrphaned { .. }
            | Event::PodFinalizersChanged { .. }
            | Event::ClaimCreated { .. }
            | Event::ClaimUpdated { .. }
            | Event::ClaimBound { .. }
            | Event::ClaimDeletionRequested { .. }
            | Event::ClaimRemoved { .. }
            | Event::ClaimLost { .. }
            | Event::ClaimFinalizersChanged { .. }
            | Event::VolumeCreated { .. }
            | Event::VolumeAttached { .. }
            | Event::VolumeStorageKept { .. }
            | Event::ClassApplied { .. }
            | Event::ClassRemoved { .. }
            | Event::ServiceApplied { .. }
            | Event::ServiceRemoved { .. }
            | Event::BudgetApplied { .. }
            | Event::BudgetRemoved { .. }
            | Event::NamespaceCreated { .. }
            | Event::StatusNoted { .. }
            | Event::LeftoversEnded { .. }
            | Event::NodeCordoned { .. }
            | Event::NodeStalled { .. }
            | Event::NodeStallEnded { .. }
            | Event::NodeSilent { .. }
            | Event::NodeSilenceEnded { .. }
            | Event::NodeUncordoned { .. }
            | Event::NodeMarked { .. }
            | Event::NodeAnswered { .. }
            | Event::ServersFounded { .. }
            | Event::ServerAdded { .. }
            | Event::ServerPromoted { .. }
            | Event::ServerAddressed { .. }
            | Event::ServerNamed { .. }
            | Event::ClusterIdentified { .. }
            | Event::EventLevelRaised { .. }
            | Event::RulesChanged { .. }
            | Event::ServerRemoved { .. }
            | Event::AuthorityAdded { .. }
            | Event::AuthorityRemoved { .. }
            | Event::TokenCreated { .. }
            | Event::TokenRevoked { .. }
            | Event::TokenUsed { .. }
            | Event::TokenForgotten { .. }
            | Event::TokensRequired => {}
        }
    }

    fn note_pods_with(&mut self, state: &State, node: &NodeName, is_meant: impl Fn(&Volume) -> bool) {
        for (key, _) in state.pods_on(node).filter(|(_, pod)| state.volumes_of(pod).any(|(_, volume)| is_meant(volume)))
        {
            self.note_pod(node, key);
        }
    }

    fn note_bound_pod(&mut self, state: &State, pod: &Key) {
        let Some(record) = state.pods.get(pod) else { return };
        let Some(binding) = record.last_binding() else { return };
        self.note_pod(&binding.node, pod);
        // A writer changes the access mode for the readers on its node.
        for (volume, _) in state.volumes_of(record).filter(|(_, volume)| volume.has_two_stage_modes()) {
            self.note_users(state, volume, &binding.node);
        }
    }

    /// Adds the pods of an account on the nodes that pull images.
    fn note_pulling_pods(&mut self, state: &State, account: &Key) {
        for (node, _) in state.nodes.iter().filter(|(_, node)| node.pulls()) {
            let is_of_account = |key: &Key, account_name: &str| {
                key.namespace == account.namespace && account_name == account.name.as_str()
            };
            for (key, _) in state.pods_on(node).filter(|(key, pod)| is_of_account(key, pod.template.account())) {
                self.note_pod(node, key);
            }
        }
    }

    /// Adds a config map or a secret on each node that has a pod which refers to it.
    fn note_readers(&mut self, state: &State, config: (ConfigKind, Key)) {
        for binding in state.readers(&config).filter_map(|pod| pod.binding.as_ref()) {
            self.note_node(&binding.node).configs.insert(config.clone());
        }
    }

    /// Adds the pods that use a volume, on every node to which it is attached.
    fn note_users_everywhere(&mut self, state: &State, volume: &VolumeName) {
        let attachments = state.volumes.get(volume).map(|record| &record.attachments);
        for node in attachments.into_iter().flat_map(|attachments| attachments.keys()) {
            self.note_users(state, volume, node);
        }
    }

    /// Adds the pods that use a volume on a node. If the claim of the volume is not known, adds all pods of the node.
    /// If the state has no such volume, there are no users.
    fn note_users(&mut self, state: &State, volume: &VolumeName, node: &NodeName) {
        let Some(record) = state.volumes.get(volume) else { return };
        let Some((claim, _)) = &record.claim else {
            state.pods_on(node).for_each(|(pod, _)| self.note_pod(node, pod));
            return;
        };
        for (pod, record) in state.users(claim) {
            if record.binding.as_ref().is_some_and(|binding| binding.node == *node) {
                self.note_pod(node, pod);
            }
        }
    }
}

impl IntoIterator for Touched {
    type Item = (NodeName, Touch);
    type IntoIter = std::collections::btree_map::IntoIter<NodeName, Touch>;

    fn into_iter(self) -> Self::IntoIter {
        self.nodes.into_iter()
    }
}
