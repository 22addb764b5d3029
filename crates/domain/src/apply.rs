//! The effect of each event on the state. An event about an object that does not exist does nothing, and no setting has
//! an influence. Old logs are read with this code, so the effect of an event must never change.

mod access;
mod cluster;
mod extra;
mod job;
mod notes;
mod revision;
mod roll_call;
mod storage_clients;
mod stored;
mod stored_fence;
mod workload;

use crate::event::{Batch, Event, RemovalCause};
use crate::extra::Extra;
use crate::id::{Fence, Incarnation, Key, Name, NodeName, Ordinal, RequestId, Revision, RevisionName, Uid, VolumeName};
use crate::level::EventLevel;
use crate::object::{
    Attachment, Binding, Claim, Deletion, Growth, Hold, LeftBehind, Meta, Pod, PodClaim, PodEnd, Set, Volume,
    VolumePhase,
};
use crate::requests::AppliedRequest;
use crate::spec::{Labels, NamedClaim, SetSpec, Template};
use crate::state::{PodKeys, State};
use crate::status::NOTED_SINCE;
use crate::workload::WorkloadKind;
use mutants::{Mutant, is_on};
pub(crate) use revision::ORPHANED_REVISIONS_SINCE;
use std::sync::{Arc, LazyLock};
pub(crate) use stored::namespace_labels;

/// Servers that know less have no place in their snapshots for the pods that were left behind.
const LEFT_BEHIND_SINCE: EventLevel = EventLevel(1);

/// Events of a lower level record neither the volumes of a pod that is left behind, nor the workloads of a held one.
const WRITERS_SINCE: EventLevel = EventLevel(4);

/// Events of a lower level record only when a pod became ready, and not when it ceased to be.
const UNREADY_TIMES_SINCE: EventLevel = EventLevel(1);

/// The label with the name of the pod.
pub const LABEL_POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// The label with the ordinal of the pod.
pub const LABEL_POD_INDEX: &str = "apps.kubernetes.io/pod-index";
/// The annotation of a set that explains the last change of its template; `rollout history` shows it.
pub const ANNOTATION_CHANGE_CAUSE: &str = "kubernetes.io/change-cause";
/// The label with the revision of the pod's template: its whole name, `<set>-<digest>`.
pub const LABEL_REVISION: &str = "controller-revision-hash";

/// The names of the labels that every pod has, with one allocation for all pods.
static OWN_LABELS: LazyLock<[Name; 3]> =
    LazyLock::new(|| [LABEL_POD_NAME, LABEL_POD_INDEX, LABEL_REVISION].map(Name::new));

impl State {
    /// Applies a batch, if it was decided at the current revision; returns whether it was.
    pub fn apply_batch(&mut self, batch: &Batch) -> bool {
        if batch.base != self.revision && !is_on(Mutant::BatchAtWrongBase) {
            return false;
        }
        self.at_ms = self.at_ms.max(batch.at_ms);
        for event in &batch.events {
            self.apply(event);
        }
        if batch.begins_term {
            self.note_term(batch.base, batch.at_ms);
        }
        if let Some(request) = &batch.request {
            self.remember(request, batch.is_plain);
        }
        true
    }

    /// Records that a request was applied.
    pub(crate) fn remember(&mut self, id: &RequestId, is_plain: bool) {
        self.requests.insert(id.clone(), self.revision);
        if is_plain {
            self.requests.insert_plain(AppliedRequest { id: id.clone(), revision: self.revision, at_ms: self.at_ms });
        }
    }

    /// Applies one event.
    #[allow(clippy::too_many_lines, reason = "a table")]
    pub fn apply(&mut self, event: &Event) {
        self.revision = event.revision_after(self.revision);
        if event.is_removal() {
            self.forget_owners(event);
        }
        match event {
            Event::ClusterFormed { cluster } => self.cluster = cluster.clone(),
            Event::ClientMounted { .. }
            | Event::ClientFenced { .. }
            | Event::ClientGivenUp { .. }
            | Event::ClientEnded { .. }
            | Event::ClientRemoved { .. } => self.apply_client(event),
            Event::ClusterIdentified { identity } => self.identity = identity.clone(),
            Event::RulesChanged { rules } => self.rules = *rules,
            Event::EventLevelRaised { level, .. } => {
                self.derive_stored_fences();
                if self.event_level < NOTED_SINCE && NOTED_SINCE <= *level {
                    self.level_two_since = self.revision;
                }
                self.event_level = *level;
            }
            Event::SetCreated { .. }
            | Event::SetUpdated { .. }
            | Event::SetScaled { .. }
            | Event::SetRemoved { .. } => self.apply_set(event),
            Event::RevisionTargeted { .. }
            | Event::RolloutCompleted { .. }
            | Event::RevisionForgotten { .. }
            | Event::RevisionOrphaned { .. }
            | Event::RevisionAdopted { .. } => self.apply_revision(event),
            Event::PodCreated { .. }
            | Event::BarePodCreated { .. }
            | Event::OwnedPodCreated { .. }
            | Event::PodDiscounted { .. }
            | Event::PodPlaceKept { .. }
            | Event::PodPlaceTaken { .. }
            | Event::PodNoticed { .. }
            | Event::JobPodCreated { .. }
            | Event::DaemonPodCreated { .. }
            | Event::PodDismissed { .. }
            | Event::PodReleased { .. }
            | Event::PodBound { .. }
            | Event::PodUnplaced { .. }
            | Event::PodReported { .. }
            | Event::PodBecameAvailable { .. }
            | Event::PodBecameUnavailable { .. }
            | Event::PodDeletionRequested { .. }
            | Event::PodRemoved { .. }
            | Event::PodHeld { .. }
            | Event::PodResumed { .. }
            | Event::PodOrphaned { .. }
            | Event::PodAdopted { .. }
            | Event::PodMarked { .. }
            | Event::PodFinalizersChanged { .. }
            | Event::PodTolerationsChanged { .. }
            | Event::PodGatesChanged { .. }
            | Event::PodEnded { .. } => self.apply_pod(event),
            Event::ClaimCreated { .. }
            | Event::ClaimUpdated { .. }
            | Event::ClaimBound { .. }
            | Event::ClaimDeletionRequested { .. }
            | Event::ClaimRemoved { .. }
            | Event::ClaimLost { .. }
            | Event::ClaimFinalizersChanged { .. } => self.apply_claim(event),
            Event::VolumeCreated { .. }
            | Event::VolumeUpdated { .. }
            | Event::VolumeGrowthBegan { .. }
            | Event::VolumeGrown { .. }
            | Event::VolumeReleased { .. }
            | Event::VolumeDeletionRequested { .. }
            | Event::VolumeRemoved { .. }
            | Event::AttachmentRequested { .. }
            | Event::VolumeAttached { .. }
            | Event::VolumeStorageKept { .. }
            | Event::AttachmentReleased { .. } => self.apply_volume(event),
            Event::ClassApplied { .. }
            | Event::ClassRemoved { .. }
            | Event::ServiceApplied { .. }
            | Event::ServiceRemoved { .. }
            | Event::BudgetApplied { .. }
            | Event::BudgetRemoved { .. }
            | Event::ConfigApplied { .. }
            | Event::ConfigRemoved { .. } => self.apply_config(event),
            Event::NodeRegistered { .. }
            | Event::NodeUpdated { .. }
            | Event::NodeUnreachable { .. }
            | Event::NodeReturned { .. }
            | Event::LeftoversEnded { .. }
            | Event::NodeCordoned { .. }
            | Event::NodeUncordoned { .. }
            | Event::NodeShutdownBegan { .. }
            | Event::NodeShutdownEnded { .. }
            | Event::NodeStalled { .. }
            | Event::NodeStallEnded { .. }
            | Event::NodeSilent { .. }
            | Event::NodeSilenceEnded { .. }
            | Event::NodeMarked { .. }
            | Event::NodeTainted { .. }
            | Event::NodeRemoved { .. } => self.apply_node(event),
            Event::WorkloadApplied { .. }
            | Event::WorkloadAnnotated { .. }
            | Event::ReplicaSetScaled { .. }
            | Event::RunAdvanced { .. }
            | Event::WorkloadRemoved { .. } => self.apply_workload(event),
            Event::BuiltInApplied { kind, object } => self.apply_config(&self.built_in_event(*kind, object)),
            Event::StoredApplied { .. }
            | Event::StoredRemoved { .. }
            | Event::AccountCreated { .. }
            | Event::NamespaceCreated { .. }
            | Event::NamespaceApplied { .. }
            | Event::NamespaceRemoved { .. } => self.apply_stored(event),
            Event::OwnersChanged { .. }
            | Event::FinalizersChanged { .. }
            | Event::DeletionRequested { .. }
            | Event::DetailsChanged { .. } => self.apply_extra(event),
            Event::StatusNoted { object, status } => self.note_status(object, status),
            Event::RollCallBegan { .. } | Event::NodeAnswered { .. } | Event::RollCallEnded { .. } => {
                self.apply_roll_call(event);
            }
            Event::ServersFounded { .. }
            | Event::ServerAdded { .. }
            | Event::ServerPromoted { .. }
            | Event::ServerAddressed { .. }
            | Event::ServerNamed { .. }
            | Event::ServerRemoved { .. } => self.apply_server(event),
            Event::AuthorityAdded { .. }
            | Event::AuthorityRemoved { .. }
            | Event::TokenCreated { .. }
            | Event::TokenRevoked { .. }
            | Event::TokenUsed { .. }
            | Event::TokenForgotten { .. }
            | Event::TokensRequired => self.apply_access(event),
        }
    }

    fn new_meta(&self, labels: &Labels, annotations: &Labels) -> Meta {
        Meta {
            uid: Uid(self.revision.0),
            generation: crate::id::Generation(1),
            modified: self.revision,
            created_at_ms: self.at_ms,
            labels: labels.clone(),
            annotations: annotations.clone(),
            noted: None,
            extra: None,
        }
    }

    /// The revision for a part of a record that has one of its own from event level 2 on.
    fn modified_now(&self) -> Revision {
        if NOTED_SINCE <= self.event_level { self.revision } else { Revision::default() }
    }

    fn apply_set(&mut self, event: &Event) {
        match event {
            Event::SetCreated { set, labels, annotations, spec } => {
                let meta = self.new_meta(labels, annotations);
                self.sets.insert(set.clone(), Arc::new(Set { meta, spec: spec.clone(), ..Set::default() }));
            }
            Event::SetUpdated { set, labels, annotations, spec } => {
                self.set_mut(set, |s| s.update(labels, annotations, spec));
            }
            Event::SetScaled { set, replicas } => self.set_mut(set, |s| {
                s.spec.replicas = *replicas;
                s.meta.generation = s.meta.generation.next();
            }),
            Event::SetRemoved { set } => {
                self.sets.remove(set);
            }
            _ => unreachable!("apply sends only events of sets here"),
        }
    }

    fn set_mut(&mut self, key: &Key, change: impl FnOnce(&mut Set)) {
        let revision = self.revision;
        if let Some(set) = self.sets.get_mut(key) {
            let set = Arc::make_mut(set);
            change(set);
            set.meta.modified = revision;
        }
    }

    fn apply_pod(&mut self, event: &Event) {
        match event {
            Event::BarePodCreated { pod, template } => self.create_bare_pod(pod, template, None),
            Event::OwnedPodCreated { pod, owner } => self.create_pod_of(WorkloadKind::ReplicaSet, pod, owner, |_| {}),
            Event::JobPodCreated { pod, job, index } => self.create_job_pod(pod, job, *index),
            Event::DaemonPodCreated { pod, owner, node, revision } => {
                self.create_daemon_pod(pod, owner, node, revision)
            }
            Event::PodDismissed { pod, uid } => self.pod_mut(pod, Some(*uid), |p, _| {
                p.deletion.iter_mut().for_each(|deletion| Arc::make_mut(deletion).is_dismissal = true);
            }),
            Event::PodReleased { pod, uid } => self.release_pod(pod, *uid),
            Event::PodDiscounted { pod, uid } => self.pod_mut(pod, Some(*uid), |p, _| {
                p.hold.iter_mut().for_each(|hold| Arc::make_mut(hold).is_discounted = true);
            }),
            Event::PodPlaceKept { pod, uid } => self.add_place(pod, *uid),
            Event::PodPlaceTaken { pod, uid, predecessor } => {
                self.places.remove(predecessor);
                self.pod_mut(pod, Some(*uid), |p, _| p.predecessor = Some(*predecessor));
            }
            Event::PodNoticed { pod, uid, notice } => self.pod_mut(pod, Some(*uid), |p, _| {
                p.notices = p.notices.iter().chain([notice]).cloned().collect();
            }),
            Event::PodCreated { set, ordinal, revision, claims } => self.create_pod(set, *ordinal, revision, claims),
            Event::PodBound { pod, node, address } => self.bind_pod(pod, node, *address),
            Event::PodUnplaced { pod, why } => self.pod_mut(pod, None, |p, _| p.unplaced = Some(Arc::new(why.clone()))),
            Event::PodReported { pod, uid, status } => self.change_readiness(pod, *uid, |p| p.status = status.clone()),
            Event::PodGatesChanged { pod, uid, open } => {
                self.change_readiness(pod, *uid, |p| p.open_gates = open.as_slice().into())
            }
            Event::PodBecameAvailable { pod, uid } => self.pod_mut(pod, Some(*uid), |p, _| p.is_available = true),
            Event::PodBecameUnavailable { pod, uid } => self.pod_mut(pod, Some(*uid), |p, _| p.is_available = false),
            Event::PodDeletionRequested { pod, uid, grace_ms, is_forced } => {
                self.pod_mut(pod, Some(*uid), |p, at_ms| {
                    let former = p.deletion.as_deref().cloned().unwrap_or(Deletion { at_ms, ..Deletion::default() });
                    p.deletion = Some(Arc::new(Deletion { grace_ms: *grace_ms, is_forced: *is_forced, ..former }));
                });
            }
            Event::PodRemoved { pod, uid, cause } => {
                self.note_left_behind(pod, *uid, cause);
                self.remove_pod(pod, *uid);
            }
            Event::PodHeld { pod, uid, node, heard_at_ms } => self.hold_pod(pod, *uid, node, *heard_at_ms),
            Event::PodResumed { pod, uid } => {
                let is_outdated = self.event_level < UNREADY_TIMES_SINCE;
                self.pod_mut(pod, Some(*uid), |p, at_ms| {
                    p.hold = None;
                    if p.is_ready() || is_outdated {
                        p.ready_at_ms = at_ms;
                    }
                });
            }
            Event::PodOrphaned { pod, uid } => self.pod_mut(pod, Some(*uid), |p, _| p.owner = None),
            Event::PodAdopted { pod, uid, owner, revision } => self.adopt_pod(pod, *uid, *owner, revision),
            Event::PodMarked { pod, uid, labels, annotations } => self.pod_mut(pod, Some(*uid), |p, _| {
                p.meta.mark(labels, annotations, false);
            }),
            Event::PodTolerationsChanged { pod, uid, tolerations, kept, spelling } => {
                self.pod_mut(pod, Some(*uid), |p, _| {
                    // The digest stays, because it names the template that the pod was made of.
                    let template = Arc::make_mut(&mut p.template);
                    template.tolerations.clone_from(tolerations);
                    template.kept.clone_from(kept);
                    template.spelling.clone_from(spelling);
                    p.meta.generation = p.meta.generation.next();
                })
            }
            Event::PodFinalizersChanged { pod, uid, finalizers } => {
                self.pod_mut(pod, Some(*uid), |p, _| p.finalizers.clone_from(finalizers));
            }
            Event::PodEnded { pod, uid, cause } => {
                self.note_left_behind(pod, *uid, cause);
                self.end_pod(pod, *uid, cause);
            }
            _ => unreachable!("apply sends only events of pods here"),
        }
    }

    fn create_pod(&mut self, set_key: &Key, ordinal: Ordinal, revision: &RevisionName, claims: &[PodClaim]) {
        let Some(set) = self.sets.get(set_key) else { return };
        let key = set_key.pod(ordinal);
        let template = self.with_default_resources(&key, &set.template(revision).cloned().unwrap_or_default());
        let own = [key.name.clone(), ordinal.to_string().into(), revision.shared().into()];
        let labels = template.labels.clone().into_iter().chain(OWN_LABELS.iter().cloned().zip(own)).collect();
        let incarnation = set.incarnations.get(&ordinal).copied().unwrap_or_default().next();
        let finalizers = template.finalizers.clone();
        let pod = Pod {
            meta: self.new_meta(&labels, &template.annotations),
            set: set_key.name.clone(),
            owner: Some(set.meta.uid),
            ordinal,
            incarnation,
            api: self.api_access(&key.namespace, &template, Some(set.meta.uid)),
            template,
            revision: revision.clone(),
            service_name: set.spec.service_name.clone(),
            claims: claims.into(),
            finalizers,
            ..Pod::default()
        };
        self.set_mut(set_key, |s| {
            s.incarnations.insert(ordinal, incarnation);
        });
        self.index.add_pod(&key, &pod);
        self.pods.insert(key, Arc::new(pod));
    }

    fn create_bare_pod(&mut self, key: &Key, template: &Arc<Template>, extra: Option<Arc<Extra>>) {
        let claim = |named: &NamedClaim| PodClaim {
            volume: named.volume.clone(),
            claim: Key { namespace: key.namespace.clone(), name: named.claim.clone() },
        };
        let template = &self.with_default_resources(key, template);
        let pod = Pod {
            meta: Meta { extra, ..self.new_meta(&template.labels, &template.annotations) },
            incarnation: Incarnation::default().next(),
            api: self.api_access(&key.namespace, template, None),
            template: Arc::clone(template),
            claims: template.volumes.iter().map(claim).chain(template.ephemeral_claims(key)).collect(),
            finalizers: template.finalizers.clone(),
            ..Pod::default()
        };
        self.index.add_pod(key, &pod);
        self.pods.insert(key.clone(), Arc::new(pod));
    }

    fn adopt_pod(&mut self, key: &Key, uid: Uid, owner: Uid, revision: &RevisionName) {
        self.pod_mut(key, Some(uid), |p, _| {
            p.owner = Some(owner);
            p.revision = revision.clone();
            p.meta.labels.insert(LABEL_REVISION.into(), revision.shared().into());
        });
        let Some(pod) = self.pod(key, uid) else { return };
        let (ordinal, incarnation) = (pod.ordinal, pod.incarnation);
        let set = pod.set_key(key);
        self.set_mut(&set, |s| {
            let known = s.incarnations.entry(ordinal).or_default();
            *known = incarnation.max(*known);
        });
    }

    fn bind_pod(&mut self, key: &Key, node: &NodeName, address: u32) {
        let (node, incarnation) = self.node_and_incarnation(node);
        let node = &node;
        let host_address = self.nodes.get(node).filter(|_| NOTED_SINCE <= self.event_level);
        let host_address = host_address.and_then(|node| node.address()).cloned().unwrap_or_default();
        self.pod_mut(key, None, |p, at_ms| {
            p.binding = Some(Binding { node: node.clone(), incarnation, at_ms, address, host_address });
            p.unplaced = None;
        });
        let Some(requests) = self.pods.get(key).map(|p| p.template.requests()) else { return };
        self.node_mut(node, |n| {
            n.reserved = n.reserved.plus(requests);
            n.pod_count += 1;
        });
    }

    /// The name of a node and its incarnation. All objects that refer to the node share the allocation of this name.
    fn node_and_incarnation(&self, node: &NodeName) -> (NodeName, Incarnation) {
        let known = self.nodes.get_key_value(node);
        known
            .map_or_else(|| (node.clone(), Incarnation::default()), |(name, record)| (name.clone(), record.incarnation))
    }

    fn change_readiness(&mut self, key: &Key, uid: Uid, change: impl FnOnce(&mut Pod)) {
        let has_unready_times = UNREADY_TIMES_SINCE <= self.event_level;
        self.pod_mut(key, Some(uid), |p, at_ms| {
            let was_ready = p.is_ready();
            change(p);
            p.is_available &= p.is_ready();
            if was_ready != p.is_ready() && (p.is_ready() || has_unready_times) {
                p.ready_at_ms = at_ms;
            }
        });
    }

    /// Records a pod on a node that has not reported its end: only a user says that it is dead.
    fn note_left_behind(&mut self, key: &Key, uid: Uid, cause: &RemovalCause) {
        if cause.leaves_former_copy()
            && self.event_level >= LEFT_BEHIND_SINCE
            && let Some(pod) = self.pod(key, uid)
            && let Some(binding) = &pod.binding
        {
            let mut left = LeftBehind { node: binding.node.clone(), at_ms: self.at_ms, volumes: Box::default() };
            if self.event_level >= WRITERS_SINCE {
                left.volumes = self.written_volumes(pod).map(|(_, volume)| volume).collect();
            }
            self.left_behind.insert((key.clone(), uid), left);
        }
    }

    fn remove_pod(&mut self, key: &Key, uid: Uid) {
        let Some(pod) = self.pod(key, uid).cloned() else { return };
        self.index.drop_pod(key, &pod);
        self.pods.remove(key);
        self.release_resources(&pod);
    }

    /// Releases the resources that a pod had reserved on its node.
    fn release_resources(&mut self, pod: &Pod) {
        if let Some(binding) = &pod.binding {
            let requests = pod.template.requests();
            self.node_mut(&binding.node, |n| {
                n.reserved = n.reserved.minus(requests);
                n.pod_count = n.pod_count.saturating_sub(1);
            });
        }
    }

    fn hold_pod(&mut self, key: &Key, uid: Uid, node: &NodeName, heard_at_ms: u64) {
        let mut hold =
            Hold { since: self.revision, at_ms: self.at_ms, node: node.clone(), heard_at_ms, ..Hold::default() };
        if self.event_level >= WRITERS_SINCE
            && let Some((set_key, set)) = self.pod(key, uid).and_then(|pod| self.replica_set_of(key, pod))
        {
            hold.replica_set = set_key.name.clone();
            hold.deployment = self.deployment_of(set_key, set).map(|(key, _)| key.name.clone()).unwrap_or_default();
        }
        self.pod_mut(key, Some(uid), |p, _| {
            p.hold = Some(Arc::new(hold));
            p.is_available = false;
        });
    }

    fn release_pod(&mut self, key: &Key, uid: Uid) {
        let Some(pod) = self.pod(key, uid).filter(|pod| pod.binding.is_some()).cloned() else { return };
        self.release_resources(&pod);
        self.pod_mut(key, Some(uid), |p, _| (p.released, p.hold) = (p.binding.take().map(Arc::new), None));
    }

    fn end_pod(&mut self, key: &Key, uid: Uid, cause: &RemovalCause) {
        let Some(pod) = self.pod(key, uid).cloned() else { return };
        self.release_resources(&pod);
        let has_unready_times = UNREADY_TIMES_SINCE <= self.event_level;
        self.pod_mut(key, Some(uid), |p, at_ms| {
            if p.is_reported_ready() && has_unready_times {
                p.ready_at_ms = p.hold.as_ref().map_or(at_ms, |hold| hold.at_ms);
            }
            let node = p.last_binding().map(|binding| binding.node.clone());
            (p.binding, p.released) = (None, None);
            p.end = Some(Arc::new(PodEnd { cause: cause.clone(), at_ms, node }));
            p.deletion.get_or_insert_with(|| Arc::new(Deletion { at_ms, ..Deletion::default() }));
            (p.hold, p.is_available, p.status.is_ready) = (None, false, false);
            for container in p.status.containers.iter_mut().chain(&mut p.status.init_containers) {
                (container.is_running, container.is_ready) = (false, false);
            }
        });
    }

    fn pod_mut(&mut self, key: &Key, uid: Option<Uid>, change: impl FnOnce(&mut Pod, u64)) {
        let (revision, at_ms) = (self.revision, self.at_ms);
        let Some(slot) = self.pods.get_mut(key) else { return };
        if uid.is_some_and(|uid| slot.meta.uid != uid) {
            return;
        }
        let pod = Arc::make_mut(slot);
        let before = PodKeys::of(pod);
        change(pod, at_ms);
        pod.meta.modified = revision;
        self.index.move_pod(key, &before, pod);
    }

    fn apply_claim(&mut self, event: &Event) {
        match event {
            Event::ClaimCreated { claim, labels, spec, annotations } => {
                let meta = self.new_meta(labels, annotations);
                let record = Claim { meta, spec: spec.clone(), ..Claim::default() };
                self.claims.insert(claim.clone(), Arc::new(record));
                self.index.unbound_claims.insert(claim.clone());
            }
            Event::ClaimUpdated { claim, labels, annotations, spec } => self.claim_mut(claim, |c, _| {
                c.meta.mark(labels, annotations, c.spec != *spec);
                c.spec = spec.clone();
            }),
            Event::ClaimBound { claim, volume } => {
                let Some(uid) = self.claims.get(claim).map(|c| c.meta.uid) else { return };
                self.claim_mut(claim, |c, _| c.volume = Some(volume.clone()));
                self.index.unbound_claims.remove(claim);
                self.index.free_volumes.remove(volume);
                self.volume_mut(volume, |v, _| {
                    v.claim = Some((claim.clone(), uid));
                    v.phase = VolumePhase::Bound;
                });
            }
            Event::ClaimDeletionRequested { claim } => {
                self.claim_mut(claim, |c, at_ms| c.deleting_at_ms = Some(at_ms));
            }
            Event::ClaimRemoved { claim } => {
                self.claims.remove(claim);
                self.index.unbound_claims.remove(claim);
            }
            Event::ClaimFinalizersChanged { claim, finalizers } => {
                self.claim_mut(claim, |c, _| c.finalizers.clone_from(finalizers));
            }
            Event::ClaimLost { claim } => self.claim_mut(claim, |c, _| c.is_lost = true),
            _ => unreachable!("apply sends only events of claims here"),
        }
    }

    fn claim_mut(&mut self, key: &Key, change: impl FnOnce(&mut Claim, u64)) {
        let (revision, at_ms) = (self.revision, self.at_ms);
        if let Some(claim) = self.claims.get_mut(key) {
            let claim = Arc::make_mut(claim);
            change(claim, at_ms);
            claim.meta.modified = revision;
        }
    }

    fn apply_volume(&mut self, event: &Event) {
        match event {
            Event::VolumeCreated { volume, labels, spec, annotations } => {
                let meta = self.new_meta(labels, annotations);
                let record = Volume { meta, spec: spec.clone(), ..Volume::default() };
                self.volumes.insert(volume.clone(), Arc::new(record));
                self.index.free_volumes.insert(volume.clone());
            }
            Event::VolumeUpdated { volume, labels, annotations, spec } => self.volume_mut(volume, |v, _| {
                v.meta.mark(labels, annotations, v.spec != *spec);
                v.spec = spec.clone();
            }),
            Event::VolumeGrowthBegan { volume, from_bytes } => self.volume_mut(volume, |v, at_ms| {
                v.growth = Some(Arc::new(Growth { from_bytes: *from_bytes, at_ms }));
            }),
            Event::VolumeGrown { volume } => self.volume_mut(volume, |v, _| v.growth = None),
            Event::VolumeReleased { volume } => {
                self.volume_mut(volume, |v, _| v.phase = VolumePhase::Released);
                self.index.free_volumes.remove(volume);
            }
            Event::VolumeDeletionRequested { volume } => {
                self.volume_mut(volume, |v, _| v.phase = VolumePhase::Deleting);
                self.index.free_volumes.remove(volume);
                self.index.removals.insert(volume.clone());
            }
            Event::VolumeRemoved { volume } => {
                self.volumes.remove(volume);
                self.index.removals.remove(volume);
                self.index.free_volumes.remove(volume);
            }
            Event::AttachmentRequested { volume, node, fence } => self.attach(volume, node, *fence),
            Event::VolumeAttached { volume, node, fence } => self.note_attached(volume, node, *fence),
            Event::VolumeStorageKept { volume, fence } => self.volume_mut(volume, |v, _| v.stored_fence = *fence),
            Event::AttachmentReleased { volume, node, fence, .. } => self.volume_mut(volume, |v, _| {
                if v.attachments.get(node).is_some_and(|a| a.fence == *fence) {
                    v.attachments.remove(node);
                    v.give_up_clients(node);
                }
            }),
            _ => unreachable!("apply sends only events of volumes here"),
        }
    }

    fn attach(&mut self, volume: &VolumeName, node: &NodeName, fence: Fence) {
        let (node, incarnation) = self.node_and_incarnation(node);
        let modified = self.modified_now();
        self.volume_mut(volume, |v, at_ms| {
            v.fence = v.fence.max(fence);
            v.attachments.insert(
                node,
                Attachment { incarnation, fence, is_attached: false, stored_fence: v.stored_fence, at_ms, modified },
            );
        });
    }

    fn volume_mut(&mut self, name: &VolumeName, change: impl FnOnce(&mut Volume, u64)) {
        let (revision, at_ms) = (self.revision, self.at_ms);
        if let Some(volume) = self.volumes.get_mut(name) {
            let volume = Arc::make_mut(volume);
            change(volume, at_ms);
            volume.meta.modified = revision;
        }
    }
}

impl Meta {
    /// Replaces labels and annotations. The generation only counts changes of the spec.
    fn mark(&mut self, labels: &Labels, annotations: &Labels, is_spec_changed: bool) {
        self.labels.clone_from(labels);
        self.annotations.clone_from(annotations);
        if is_spec_changed {
            self.generation = self.generation.next();
        }
    }

    /// Continues the identity of an older object.
    fn inherit(&mut self, old: &Self) {
        self.uid = old.uid;
        self.created_at_ms = old.created_at_ms;
        self.generation = old.generation.next();
        self.noted.clone_from(&old.noted);
        self.extra.clone_from(&old.extra);
    }
}

impl Set {
    fn update(&mut self, labels: &Labels, annotations: &Labels, spec: &SetSpec) {
        self.meta.mark(labels, annotations, self.spec != *spec);
        self.spec = spec.clone();
    }
}
