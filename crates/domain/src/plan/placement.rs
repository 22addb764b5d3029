//! Chooses a node for a pod: filters and scores the nodes in one pass. Among equals, the lowest name wins, so every
//! leader would choose the same node.
//!
//! The required anti-affinity of a pod also keeps later pods out of its zone until it has left its node, unless they
//! have a `nodeName`. `why` names up to 8 such pods.

use super::sharing::{self, Blocker};
use super::spreading::Counts;
use super::zones::{ClosedZones, Verdict, Zones};
use super::{csi, ephemeral};
use crate::affinity::{NodeTerm, node_label};
use crate::anti_affinity::Rule;
use crate::draft::{class_of, display_name};
use crate::driver::{self, DriverInfo};
use crate::event::Event;
use crate::id::{Key, Name, NodeName};
use crate::object::{Node, Pod, Unplaced, Volume, VolumePhase};
use crate::security::{NOT_PRIVILEGED, PRIVILEGED_FEATURE};
use crate::spec::{Resources, Taint, Template};
use crate::state::{State, load};
use imbl::OrdMap;
use mutants::{Mutant, is_on};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The refusal of a node that the anti-affinity of another pod closes.
pub(crate) const CLOSED_BY_OTHERS: &str = "node does not satisfy the anti-affinity rules of existing pods";

/// The score of a node, most important part first: unmet preferences for nodes and zones, pods of the same set, violated soft
/// anti-affinity, soft taints, load.
type Score = (Reverse<u32>, Reverse<u32>, Reverse<u32>, Reverse<usize>, Reverse<u64>);

/// The results of earlier searches. The pods of a set are alike, so a search for each of thousands would look at the
/// same nodes and have the same result. Every event goes through [`note`](Self::note), which forgets the results that
/// the event may have changed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Memo {
    /// The template whose rules `avoidance` is about.
    template: Option<Arc<Template>>,
    avoidance: BTreeMap<NodeName, Avoidance>,
    zones: Option<Zones>,
    closed: ClosedZones,
    spread: Option<Counts>,
    refused: Option<Refused>,
    /// How many nodes and pods were looked at since the last [`take_work`](Self::take_work).
    work: u64,
}

/// The result of the anti-affinity rules of a template for a node.
#[derive(Clone, Copy, Debug, Default)]
struct Avoidance {
    /// The node has a pod that must not be on the same one.
    is_required: bool,
    /// The sum of the weights of the other rules that have such a pod.
    weight: u32,
    /// The node has a pod with one of the same host ports.
    has_port_taken: bool,
}

/// A pod that no node can run, and the reasons.
#[derive(Clone, Debug)]
struct Refused {
    namespace: Name,
    template: Arc<Template>,
    drivers: Vec<Name>,
    rules: Vec<Rule>,
    why: Unplaced,
}

impl Memo {
    /// Forgets the results that an event may change.
    pub(crate) fn note(&mut self, event: &Event) {
        match event {
            // None of these makes room, or changes a pod that has a node.
            Event::PodUnplaced { .. }
            | Event::PodCreated { .. }
            | Event::BarePodCreated { .. }
            | Event::OwnedPodCreated { .. }
            | Event::JobPodCreated { .. }
            | Event::DaemonPodCreated { .. }
            | Event::ClaimCreated { .. }
            | Event::ClaimBound { .. }
            | Event::VolumeCreated { .. }
            | Event::AttachmentRequested { .. } => {}
            Event::PodBound { pod, node, .. } => {
                self.zones.iter_mut().for_each(|zones| zones.placed.push(pod.clone()));
                self.spread.iter_mut().for_each(|counts| counts.placed.push(pod.clone()));
                self.closed.note_binding(node);
                self.avoidance.remove(node);
                self.refused = None;
            }
            _ => *self = Self { work: self.work, ..Self::default() },
        }
    }

    /// The number of nodes and pods that were looked at since the last call.
    pub(crate) fn take_work(&mut self) -> u64 {
        std::mem::take(&mut self.work)
    }

    /// Only the pods of the nodes that are looked at are compared, which are few while there is capacity. Comparing all pods of
    /// a large cluster would take too long.
    fn avoidance(&mut self, search: &Search<'_>, node: &NodeName) -> Avoidance {
        let rules = &search.pod.template.anti_affinity;
        if rules.is_empty() && search.host_ports.is_empty() {
            return Avoidance::default();
        }
        if !self.template.as_ref().is_some_and(|template| Arc::ptr_eq(template, &search.pod.template)) {
            (self.template, self.avoidance) = (Some(Arc::clone(&search.pod.template)), BTreeMap::new());
        }
        if let Some(known) = self.avoidance.get(node) {
            return *known;
        }
        let mut others: Vec<_> = search.state.pods_on(node).filter(|(key, _)| *key != search.key).collect();
        self.work += (others.len() * rules.len().max(1)) as u64;
        let takes_port = |pod: &Pod| pod.template.host_ports().any(|port| search.host_ports.contains(&port));
        let has_port_taken = !search.host_ports.is_empty() && others.iter().any(|(_, pod)| takes_port(pod));
        let mut found = Avoidance { has_port_taken, ..Avoidance::default() };
        others.retain(|(key, _)| key.namespace == search.key.namespace);
        for rule in rules {
            let has_labels =
                |pod: &Pod| rule.labels.iter().all(|(label, value)| pod.meta.labels.get(label) == Some(value));
            if others.iter().any(|(_, pod)| has_labels(pod)) {
                found.is_required |= rule.weight.is_none();
                found.weight += rule.weight.unwrap_or(0);
            }
        }
        self.avoidance.insert(node.clone(), found);
        found
    }
}

/// The best node, or the reasons why there is none.
pub(super) fn choose(state: &State, key: &Key, pod: &Pod, memo: &mut Memo) -> Result<NodeName, Unplaced> {
    let node_count = u32::try_from(state.nodes.len()).unwrap_or(u32::MAX);
    let roll_call = state.open_roll_call().filter(|_| !is_on(Mutant::PlacedDuringRollCall));
    let waits = roll_call.map(|_| "node(s) wait for the end of the roll call".to_owned());
    if let Some(reason) = waits.or_else(|| claim_refusal(state, pod)) {
        return Err(Unplaced { node_count, reasons: BTreeMap::from([(reason.into(), node_count)]) });
    }
    let search = Search::new(state, key, pod);
    if let Some(refused) = memo.refused.as_ref().filter(|refused| search.is_like(refused)) {
        return Err(refused.why.clone());
    }
    let mut reasons: BTreeMap<Cow<'static, str>, u32> = BTreeMap::new();
    let mut best = None;
    memo.work += Zones::update(&mut memo.zones, state, key, pod) + Counts::update(&mut memo.spread, state, key, pod);
    memo.work += memo.closed.update(state, &search.rules);
    let skews = memo.spread.as_ref().map(|counts| counts.skews(state, pod)).unwrap_or_default();
    let former = state.place_for(key, pod).and_then(|(_, place)| state.nodes.get_key_value(&place.node));
    let is_former = |name: &NodeName| former.is_some_and(|(former, _)| former == name);
    for (name, node) in former.into_iter().chain(state.nodes_by_load().filter(|(name, _)| !is_former(name))) {
        memo.work += 1;
        let avoidance = memo.avoidance(&search, name);
        let mut verdict = memo.zones.as_ref().map(|zones| zones.judge(pod, name, node)).unwrap_or_default();
        verdict.dislike = skews.iter().map(|one| one.dislike(name, node)).fold(verdict.dislike, u32::saturating_add);
        // Most sets avoid their own pods, and their nodes are refused for that already.
        verdict.is_closed = !avoidance.is_required && memo.closed.contains(state, &search.rules, name, node);
        let is_uneven = || skews.iter().find_map(|one| one.refusal(name, node)).map(Cow::from);
        if let Some(reason) = search.refusal(name, node, avoidance, verdict).or_else(is_uneven) {
            *reasons.entry(reason).or_default() += 1;
            continue;
        }
        let score = search.score(name, node, avoidance, verdict);
        // The emptier of two equal nodes is better, and all following nodes are fuller.
        if is_former(name) || search.is_best_possible(&score) {
            return Ok(name.clone());
        }
        best = best.max(Some((score, Reverse(name.clone()))));
    }
    best.map(|(_, Reverse(name))| name).ok_or_else(|| {
        let named = reasons.into_iter().map(|(reason, count)| (Name::from(reason.as_ref()), count));
        let why = Unplaced { node_count, reasons: named.collect() };
        // The result of a term may depend on the labels of the pod itself.
        memo.refused =
            (search.has_free_volumes() && memo.zones.is_none() && skews.is_empty()).then(|| search.refused(&why));
        why
    })
}

/// A reason that holds on every node, because it concerns the claims of the pod.
fn claim_refusal(state: &State, pod: &Pod) -> Option<String> {
    for pod_claim in &pod.claims {
        let name = display_name(&pod_claim.claim);
        let Some(claim) = state.claims.get(&pod_claim.claim) else {
            return Some(format!("persistentvolumeclaim \"{name}\" not found"));
        };
        if claim.deleting_at_ms.is_some() {
            return Some(format!("persistentvolumeclaim \"{name}\" is being deleted"));
        }
        if ephemeral::is_of_other(state, pod, pod_claim) {
            return Some(format!("persistentvolumeclaim \"{name}\" was not created for this pod"));
        }
        match sharing::blocker(state, pod, &pod_claim.claim, claim) {
            Some(Blocker::OnlyUser(other)) => {
                let other = display_name(other);
                return Some(format!("persistentvolumeclaim \"{name}\" is ReadWriteOncePod and in use by pod {other}"));
            }
            Some(Blocker::FormerWriter(other)) => {
                let other = display_name(other);
                return Some(format!(
                    "persistentvolumeclaim \"{name}\" may still be written by the held or stopping pod \"{other}\""
                ));
            }
            Some(Blocker::SilentWriter(other)) => {
                let other = display_name(other);
                return Some(format!(
                    "persistentvolumeclaim \"{name}\" may still be written by the pod \"{other}\", whose node is silent"
                ));
            }
            None => {}
        }
        // A volume that a person makes by hand must exist first, because it may be on one node only.
        let waits = class_of(state, claim.spec.class.as_ref()).is_some_and(|(_, class)| {
            let info = DriverInfo::of(&class.spec.provisioner);
            let can_fill = info.is_csi || !claim.spec.has_data_source();
            class.spec.waits_for_consumer
                && info.provisions(claim.spec.access)
                && can_fill
                && claim.spec.volume.is_none()
        });
        if csi::is_being_provisioned(state, &pod_claim.claim, claim) {
            return Some(format!("persistentvolumeclaim \"{name}\" waits for its provisioner"));
        }
        match claim.volume.as_ref().map(|volume| state.volumes.get(volume)) {
            None if !waits => return Some(format!("persistentvolumeclaim \"{name}\" is not bound")),
            Some(None) => return Some(format!("the volume of persistentvolumeclaim \"{name}\" is lost")),
            Some(Some(volume)) if volume.phase != VolumePhase::Bound => {
                return Some(format!("the volume of persistentvolumeclaim \"{name}\" is not usable"));
            }
            None | Some(Some(_)) => {}
        }
    }
    None
}

/// The data that is the same for all nodes, computed once.
struct Search<'a> {
    state: &'a State,
    key: &'a Key,
    pod: &'a Pod,
    requests: Resources,
    host_ports: BTreeSet<(u32, &'a Name)>,
    needs_privileged_node: bool,
    /// The number of pods that each node has of the same set.
    siblings: Option<&'a OrdMap<NodeName, u32>>,
    /// The lowest of these numbers over all nodes.
    siblings_min: u32,
    volumes: Vec<&'a Arc<Volume>>,
    /// The nodes whose use of these volumes keeps the pod from all other nodes.
    exclusive_nodes: BTreeSet<&'a NodeName>,
    /// The drivers of its volumes, including those that will be provisioned once it has a node.
    drivers: BTreeSet<&'a Name>,
    /// The nodes for which each missing volume can be provisioned.
    topologies: Vec<Vec<NodeTerm>>,
    /// The anti-affinity rules of other pods that select this one.
    rules: Vec<&'a Rule>,
}

impl<'a> Search<'a> {
    fn new(state: &'a State, key: &'a Key, pod: &'a Pod) -> Self {
        let siblings = state.siblings(&Key { namespace: key.namespace.clone(), name: pod.group().clone() });
        let fewest = siblings.filter(|counts| state.nodes.len() <= counts.len()).and_then(|c| c.values().min());
        let siblings_min = fewest.copied().unwrap_or(0);
        let mut volumes = Vec::new();
        let mut drivers: BTreeSet<&Name> = BTreeSet::new();
        let mut exclusive_nodes = BTreeSet::new();
        let mut topologies = Vec::new();
        for used in &pod.claims {
            let Some(claim) = state.claims.get(&used.claim) else { continue };
            let Some(name) = &claim.volume else {
                let provisioner = class_of(state, claim.spec.class.as_ref()).map(|(_, class)| &class.spec.provisioner);
                drivers.extend(provisioner.filter(|driver| DriverInfo::of(driver).can_provision));
                topologies.extend(state.provisioning_class(claim).map(|class| class.spec.allowed_topologies()));
                continue;
            };
            if let Some(volume) = state.volumes.get(name) {
                volumes.push(volume);
                drivers.insert(&volume.spec.driver);
                exclusive_nodes.extend(sharing::exclusive_nodes(state, pod, &used.claim, volume));
            }
        }
        let (requests, host_ports) = (pod.template.requests(), pod.template.host_ports().collect());
        Self {
            state,
            key,
            pod,
            requests,
            host_ports,
            needs_privileged_node: pod.template.needs_privileged_node(),
            siblings,
            siblings_min,
            volumes,
            exclusive_nodes,
            drivers,
            topologies,
            rules: state.index.anti_affinity.against(key, pod),
        }
    }

    /// Whether every node can have the volumes of the pod, as far as it has their drivers.
    fn has_free_volumes(&self) -> bool {
        !self.has_csi_driver()
            && self.volumes.iter().all(|volume| {
                volume.spec.nodes.is_empty() && volume.spec.node_affinity.is_empty() && volume.attachments.is_empty()
            })
    }

    fn has_csi_driver(&self) -> bool {
        self.drivers.iter().any(|driver| DriverInfo::of(driver).is_csi)
    }

    fn refused(&self, why: &Unplaced) -> Refused {
        Refused {
            namespace: self.key.namespace.clone(),
            template: Arc::clone(&self.pod.template),
            drivers: self.drivers.iter().copied().cloned().collect(),
            rules: self.rules.iter().copied().cloned().collect(),
            why: why.clone(),
        }
    }

    /// Whether every node refuses this pod for the same reason as the other one.
    fn is_like(&self, refused: &Refused) -> bool {
        Arc::ptr_eq(&self.pod.template, &refused.template)
            && self.key.namespace == refused.namespace
            && self.drivers.iter().copied().eq(&refused.drivers)
            && self.rules.iter().copied().eq(&refused.rules)
            && self.has_free_volumes()
    }

    /// Why a node cannot run the pod. This runs for each pod and node, so constant texts are not allocated.
    fn refusal(
        &self,
        name: &NodeName,
        node: &Node,
        avoidance: Avoidance,
        verdict: Verdict,
    ) -> Option<Cow<'static, str>> {
        let is_named = self.pod.template.node_name == *name;
        if !is_named && !self.pod.template.node_name.as_str().is_empty() {
            return Some("node is not the one that the pod names".into());
        }
        if node.unreachable.is_some() && !is_on(Mutant::SilentNodeChosen) {
            return Some("node is unreachable".into());
        }
        if node.silence.is_some() {
            return Some("node is silent".into());
        }
        if node.is_cordoned && !is_named && !is_on(Mutant::CordonIgnored) {
            return Some("node is unschedulable".into());
        }
        if node.shutdown.is_some() && !is_on(Mutant::LeavingNodeChosen) {
            return Some("node is being shut down".into());
        }
        if node.stall.is_some() {
            return Some("node has a stalled agent".into());
        }
        if !node.leftovers.is_empty() && !is_on(Mutant::WorkDespiteLeftovers) {
            return Some("node still ends pods of a former assignment".into());
        }
        let template = &self.pod.template;
        if self.needs_privileged_node && !node.has_feature(PRIVILEGED_FEATURE) {
            return Some(NOT_PRIVILEGED.into());
        }
        let has = |label: &Name, value: &Name| node_label(name, &node.meta.labels, label) == Some(value.as_str());
        if !template.node_selector.iter().all(|(label, value)| has(label, value)) {
            return Some("node does not match the pod's node selector".into());
        }
        if !NodeTerm::allow(&template.node_affinity, name, &node.meta.labels) {
            return Some("node does not match the pod's node affinity".into());
        }
        if let Some(taint) = node.all_taints().find(|taint| self.is_kept_away(taint)) {
            return Some(format!("node has untolerated taint {{{}: {}}}", taint.key, taint.value).into());
        }
        if avoidance.is_required || verdict.has_forbidden_neighbour {
            return Some("node does not satisfy the pod's anti-affinity rules".into());
        }
        if verdict.is_closed {
            return Some(CLOSED_BY_OTHERS.into());
        }
        if verdict.lacks_neighbour {
            return Some("node does not satisfy the pod's affinity rules".into());
        }
        if avoidance.has_port_taken {
            return Some("node has a pod with the same host port".into());
        }
        if node.capacity.cpu_milli < node.reserved.plus(self.requests).cpu_milli {
            return Some("insufficient cpu".into());
        }
        if node.capacity.memory_bytes < node.reserved.plus(self.requests).memory_bytes {
            return Some("insufficient memory".into());
        }
        if node.pods_max <= node.pod_count {
            return Some("too many pods".into());
        }
        self.volume_refusal(name, node)
    }

    fn volume_refusal(&self, node: &NodeName, record: &Node) -> Option<Cow<'static, str>> {
        if let Some(refusal) = self.drivers.iter().find_map(|driver| driver::refusal(record, driver)) {
            return Some(refusal.into());
        }
        for volume in &self.volumes {
            let is_listed = volume.spec.nodes.is_empty() || volume.spec.nodes.contains(node);
            if !is_listed || !NodeTerm::allow(&volume.spec.node_affinity, node, &record.meta.labels) {
                return Some("node cannot reach the pod's volume".into());
            }
        }
        if self.exclusive_nodes.iter().any(|other| *other != node) && !is_on(Mutant::AttachedTwice) {
            return Some("the pod's volume is attached to another node".into());
        }
        if !self.topologies.iter().all(|terms| NodeTerm::allow(terms, node, &record.meta.labels)) {
            return Some("node does not match the allowed topologies of the storage class".into());
        }
        if self.has_csi_driver() {
            return csi::limit_refusal(self.state, self.pod, node, record).map(Cow::from);
        }
        None
    }

    /// As in Kubernetes, a pod that names its node heeds only the taints that would drive it out.
    fn is_kept_away(&self, taint: &Taint) -> bool {
        let is_heeded = match taint.effect.as_str() {
            "PreferNoSchedule" => false,
            effect => effect == "NoExecute" || self.pod.template.node_name.as_str().is_empty(),
        };
        is_heeded && !self.pod.template.tolerates(taint)
    }

    /// The score of a node; higher is better.
    fn score(&self, name: &NodeName, node: &Node, avoidance: Avoidance, verdict: Verdict) -> Score {
        let siblings = self.siblings.and_then(|counts| counts.get(name)).copied().unwrap_or(0);
        let soft = node
            .all_taints()
            .filter(|t| t.effect.as_str() == "PreferNoSchedule" && !self.pod.template.tolerates(t))
            .count();
        let unmet = self.pod.template.node_affinity.iter().filter(|term| !term.matches(name, &node.meta.labels));
        let unmet = verdict.dislike + unmet.filter_map(|term| term.weight).sum::<u32>();
        (Reverse(unmet), Reverse(siblings), Reverse(avoidance.weight), Reverse(soft), Reverse(load(node)))
    }

    /// Whether only an emptier node could have a better score.
    fn is_best_possible(&self, score: &Score) -> bool {
        let (Reverse(unmet), Reverse(siblings), Reverse(dislike), Reverse(soft), _) = score;
        *unmet == 0 && *siblings <= self.siblings_min && *dislike == 0 && *soft == 0
    }
}
