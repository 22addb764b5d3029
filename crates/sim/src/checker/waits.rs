//! `waits`: nothing waits for something that is already there. Every pod without a node has an obstacle on each node,
//! no claim without a volume could have one, and every bound claim has the size that its set asks for, unless its class
//! forbids growth. A leader may plan some objects of a batch a tick later, so only waits that last are judged.

use super::lasting::Lasting;
use super::writable::has_writable_mount;
use super::{Checker, Committed, fit, ownership};
use crate::rivals::Rivals;
use crate::scene::Scene;
use domain::affinity::NodeTerm;
use domain::csi::PROVISIONER;
use domain::driver::{self, DRIVER_DIR, DRIVER_LOOP, NO_PROVISIONER};
use domain::id::{Key, Name, NodeName};
use domain::object::{Claim, Class, Node, Pod, Set, Volume, VolumePhase};
use domain::{State, uid_text};
use std::collections::BTreeMap;
use std::sync::Arc;

/// See the module.
#[derive(Debug, Default)]
pub struct Waits {
    judged_count: u64,
    /// The objects that wait without an obstacle, by kind and key.
    idle: Lasting<(&'static str, Key)>,
}

impl Checker for Waits {
    fn name(&self) -> &'static str {
        "waits"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        if !self.idle.is_due(committed) {
            return Ok(());
        }
        let state = committed.after;
        let mut found: BTreeMap<(&'static str, Key), String> = BTreeMap::new();
        for key in state.unplaced() {
            let Some(pod) = state.pods.get(key).filter(|pod| pod.deletion.is_none()) else { continue };
            self.judged_count += 1;
            found.extend(judge_pod(state, &scene.rivals, key, pod).err().map(|why| (("pod", key.clone()), why)));
        }
        for key in state.unbound_claims() {
            let Some(claim) = state.claims.get(key).filter(|claim| claim.deleting_at_ms.is_none()) else { continue };
            self.judged_count += 1;
            found.extend(judge_claim(state, key, claim).err().map(|why| (("claim", key.clone()), why)));
        }
        for (key, set) in state.sets.iter().filter(|(key, set)| !ownership::is_leaving(state, key, &set.meta)) {
            found.extend(judge_sizes(state, key, set).err().map(|why| (("set", key.clone()), why)));
        }
        self.idle.judge(state.at_ms, found)
    }
}

fn judge_pod(state: &State, rivals: &Rivals, key: &Key, pod: &Pod) -> Result<(), String> {
    let said = pod.unplaced.as_deref();
    if said.is_none_or(|said| said.node_count as usize != state.nodes.len()) {
        return Err(format!("pod {key} waits for one of {} nodes, and its reason is {said:?}", state.nodes.len()));
    }
    if state.open_roll_call().is_some() || pod.claims.iter().any(|claim| is_claim_in_the_way(state, pod, &claim.claim))
    {
        return Ok(());
    }
    match state.nodes.iter().find(|(name, node)| takes(state, rivals, name, node, key, pod)) {
        Some((name, _)) => Err(format!("pod {key} waits, and node {name} would take it; it says {said:?}")),
        None => Ok(()),
    }
}

/// Whether a claim keeps its pod from every node.
fn is_claim_in_the_way(state: &State, pod: &Pod, key: &Key) -> bool {
    let Some(claim) = state.claims.get(key).filter(|claim| claim.deleting_at_ms.is_none()) else { return true };
    let is_ephemeral = pod.claims.iter().any(|used| used.claim == *key && pod.template.is_ephemeral(used));
    if is_ephemeral && claim.meta.controller().is_none_or(|owner| owner.uid != pod.meta.uid) {
        return true;
    }
    let is_used = || state.users(key).any(|(_, other)| other.binding.is_some());
    if claim.spec.access.read_write_once_pod && is_used() {
        return true;
    }
    if !claim.spec.access.read_write_many && has_writable_mount(pod, key) && has_former_writer(state, key, claim) {
        return true;
    }
    match &claim.volume {
        Some(name) => state.volumes.get(name).is_none_or(|volume| volume.phase != VolumePhase::Bound),
        // Further pods wait for the volume that is being provisioned for the node of the first.
        None if is_requested(claim) => true,
        None if claim.spec.volume.is_some() => true,
        None => {
            let waits = |class: &&Arc<Class>| class.spec.waits_for_consumer;
            let class = class_of(state, claim).filter(waits);
            class.is_none_or(|class| !makes(class, claim))
        }
    }
}

/// Whether the provisioner of a CSI driver was asked for the volume of a claim. It may take any time.
fn is_requested(claim: &Claim) -> bool {
    claim.meta.annotations.contains_key(&Name::new(PROVISIONER))
}

/// Whether a node is sure to take a volume of a driver. The limits of CSI drivers are not counted here.
fn serves(node: &Node, name: &Name) -> bool {
    driver::refusal(node, name).is_none() && node.csi_driver(name).is_none_or(|found| found.volumes_max == 0)
}

/// The pods that have a node, and may write to a claim.
fn writers<'a>(state: &'a State, claim: &'a Key) -> impl Iterator<Item = &'a Arc<Pod>> {
    state.users(claim).map(|(_, pod)| pod).filter(|pod| pod.binding.is_some() && has_writable_mount(pod, claim))
}

/// Whether a held, silent or ending pod may write to a claim. For a ReadOnlyMany claim an ending one does not count, nor any
/// if the driver prevents writes.
fn has_former_writer(state: &State, key: &Key, claim: &Claim) -> bool {
    let is_cut_off = |pod: &Pod| pod.hold.is_some() || state.is_on_silent_node(pod);
    if !claim.spec.access.is_read_only() {
        return writers(state, key).any(|pod| is_cut_off(pod) || pod.deletion.is_some());
    }
    let volume = claim.volume.as_ref().and_then(|name| state.volumes.get(name));
    volume.is_none_or(|volume| volume.spec.driver.as_str() != driver::DRIVER_CEPHFS)
        && writers(state, key).any(|pod| is_cut_off(pod))
}

/// Whether a pod would write to a volume on one node while another pod does on another, and no mode allows that. With a CSI
/// driver, readers count, too.
fn has_writer_elsewhere(state: &State, name: &NodeName, pod: &Pod, key: &Key, volume: &Volume) -> bool {
    let is_for_reading = state.claims.get(key).is_some_and(|claim| claim.spec.access.is_read_only());
    let mut bindings = writers(state, key).filter_map(|writer| writer.binding.as_ref());
    let is_elsewhere = if volume.is_csi() {
        volume.attachments.keys().any(|node| node != name)
    } else {
        has_writable_mount(pod, key) && bindings.any(|binding| binding.node != *name)
    };
    !volume.spec.access.read_write_many && !is_for_reading && is_elsewhere
}

fn class_of<'a>(state: &'a State, claim: &Claim) -> Option<&'a Arc<Class>> {
    match &claim.spec.class {
        Some(name) => state.classes.get(name),
        None => state.classes.values().find(|class| class.spec.is_default),
    }
}

/// Whether a class can make a volume for a claim, if a node has the driver.
fn makes(class: &Class, claim: &Claim) -> bool {
    match class.spec.provisioner.as_str() {
        NO_PROVISIONER => false,
        DRIVER_LOOP => !claim.spec.access.is_shared(),
        _ => true,
    }
}

fn takes(state: &State, rivals: &Rivals, name: &NodeName, node: &Node, key: &Key, pod: &Pod) -> bool {
    let template = &pod.template;
    let load = node.reserved.plus(template.requests());
    let has_room = load.cpu_milli <= node.capacity.cpu_milli
        && load.memory_bytes <= node.capacity.memory_bytes
        && node.pod_count < node.pods_max;
    let is_open = node.unreachable.is_none()
        && !node.is_cordoned
        && node.shutdown.is_none()
        && node.stall.is_none()
        && node.silence.is_none()
        && node.leftovers.is_empty()
        && fit::has_features(node, pod)
        && fit::objection(state, rivals, key, pod, name, node).is_none();
    let has_label = |(label, value): (&Name, &Name)| node.meta.labels.get(label) == Some(value);
    let is_avoided = template.anti_affinity.iter().filter(|rule| rule.weight.is_none()).any(|rule| {
        let mut others = state.pods_on(name).filter(|(other, _)| *other != key && other.namespace == key.namespace);
        others.any(|(_, other)| rule.labels.iter().all(|(label, value)| other.meta.labels.get(label) == Some(value)))
    });
    let has_claims =
        pod.claims.iter().filter_map(|used| state.claims.get_key_value(&used.claim)).all(|(key, claim)| {
            match claim.volume.as_ref().and_then(|volume| state.volumes.get(volume)) {
                Some(volume) => reaches(name, node, volume) && !has_writer_elsewhere(state, name, pod, key, volume),
                None => class_of(state, claim).is_some_and(|class| {
                    let has_topologies = class.spec.kept.iter().any(|(path, _)| path.as_str() == "allowedTopologies");
                    !has_topologies && serves(node, &class.spec.provisioner)
                }),
            }
        });
    let has_free_ports = template
        .host_ports()
        .all(|port| state.pods_on(name).all(|(_, other)| other.template.host_ports().all(|taken| taken != port)));
    is_open && has_room && has_free_ports && template.node_selector.iter().all(has_label) && !is_avoided && has_claims
}

fn reaches(name: &NodeName, node: &Node, volume: &Volume) -> bool {
    let is_near = volume.spec.nodes.is_empty() || volume.spec.nodes.contains(name);
    let is_shared = volume.spec.access.is_shared() && volume.spec.driver.as_str() != DRIVER_LOOP;
    let is_free = is_shared || volume.attachments.keys().all(|other| other == name);
    let is_allowed = NodeTerm::allow(&volume.spec.node_affinity, name, &node.meta.labels);
    is_near && is_allowed && is_free && serves(node, &volume.spec.driver)
}

fn judge_claim(state: &State, key: &Key, claim: &Claim) -> Result<(), String> {
    if let Some((name, _)) = state.volumes.iter().find(|(name, volume)| {
        let is_meant = claim.spec.volume.as_ref().is_none_or(|wanted| wanted.as_str() == name.as_str());
        is_meant && fits(state, key, claim, volume)
    }) {
        return Err(format!("claim {key} waits, and volume {name} fits it"));
    }
    let has_driver = |name: &Name| {
        name.as_str() == DRIVER_DIR || state.nodes.values().any(|node| driver::refusal(node, name).is_none())
    };
    let makes = |class: &&Arc<Class>| {
        !class.spec.waits_for_consumer && makes(class, claim) && has_driver(&class.spec.provisioner)
    };
    match class_of(state, claim).filter(makes).filter(|_| claim.spec.volume.is_none() && !is_requested(claim)) {
        Some(_) => Err(format!("claim {key} waits, and its class {:?} would make a volume", claim.spec.class)),
        None => Ok(()),
    }
}

fn fits(state: &State, key: &Key, claim: &Claim, volume: &Volume) -> bool {
    let (wish, spec) = (&claim.spec, &volume.spec);
    let has_uid =
        || spec.claim_uid.as_str().is_empty() || spec.claim_uid.as_str() == uid_text(&state.cluster, claim.meta.uid);
    let is_kept = spec.claim.as_ref() == Some(key) && has_uid();
    let default = || state.classes.iter().find(|(_, class)| class.spec.is_default).map(|(name, _)| name.clone());
    let has_class = || spec.class == wish.class.clone().or_else(default).unwrap_or_default();
    let has_labels = || wish.selector.iter().all(|(label, value)| volume.meta.labels.get(label) == Some(value));
    volume.phase == VolumePhase::Available
        && !volume.meta.is_deleting()
        && (is_kept || spec.claim.is_none() && !is_requested(claim))
        && wish.request_bytes <= spec.capacity_bytes
        && spec.access.cover(wish.access)
        && (is_kept || (has_class() && (wish.volume.is_some() || has_labels())))
}

/// The claims of a set have the size that it asks for, as far as they can.
fn judge_sizes(state: &State, key: &Key, set: &Set) -> Result<(), String> {
    for template in &set.spec.claim_templates {
        for claim_key in set.incarnations.keys().map(|ordinal| key.claim(&template.name, *ordinal)) {
            let Some(claim) = state.claims.get(&claim_key) else { continue };
            let may_grow = claim.volume.is_some()
                && claim.deleting_at_ms.is_none()
                && class_of(state, claim).is_some_and(|class| class.spec.may_expand);
            if may_grow && claim.spec.request_bytes < template.spec.request_bytes {
                return Err(format!("claim {claim_key} is smaller than set {key} asks for, and its class may grow it"));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::lasting::PATIENCE_MS;
    use super::*;
    use crate::checker::story::{Story, key, spec};
    use domain::Event;
    use domain::spec::{ClassSpec, Labels, PodManagement};

    fn late_class() -> Event {
        let spec = ClassSpec {
            provisioner: DRIVER_DIR.into(),
            waits_for_consumer: true,
            may_expand: true,
            ..ClassSpec::default()
        };
        let (labels, annotations) = (Labels::new(), Labels::new());
        Event::ClassApplied { class: "late".into(), spec, labels, annotations }
    }

    /// A set whose class does not exist.
    fn waiting() -> Story {
        let mut story = Story::judged_by(Waits::default());
        story.has_nodes(&["n1"]);
        let mut wish = spec(1, PodManagement::Parallel);
        wish.claim_templates[0].spec.class = Some("late".into());
        story.applies("web", wish);
        story
    }

    #[test]
    fn a_wait_with_an_obstacle_is_fine_and_ends_with_it() {
        let mut story = waiting();
        story.holds();
        let Event::ClassApplied { class, spec, labels, annotations } = late_class() else { unreachable!() };
        story.submits("user", domain::Command::ApplyClass { class, spec, labels, annotations });
        assert_eq!(story.node("web-0"), "n1");
        story.holds();
    }

    /// Other batches follow, and change nothing about the wait.
    fn goes_on(story: &mut Story) {
        for _ in 0..2 {
            story.holds_so_far();
            story.waits(PATIENCE_MS);
            story.commits("user", vec![Event::BudgetRemoved { budget: key("none") }]);
        }
    }

    #[test]
    fn a_host_port_that_is_taken_is_an_obstacle() {
        let mut story = Story::judged_by(Waits::default());
        story.has_nodes(&["n1"]);
        let mut set = spec(2, PodManagement::Parallel);
        set.claim_templates.clear();
        let port = domain::spec::Port { port: 80, host_port: 8080, protocol: "TCP".into(), ..Default::default() };
        Arc::make_mut(&mut set.template).containers[0].ports = vec![port];
        story.applies("web", set);
        assert!(story.state().pods[&key("web-1")].binding.is_none());
        goes_on(&mut story);
        story.holds();
    }

    #[test]
    fn a_pod_that_overlooks_its_class_is_noticed() {
        let mut story = waiting();
        story.commits("user", vec![late_class()]);
        goes_on(&mut story);
        story.is_broken("node n1 would take it");
    }

    #[test]
    fn a_claim_that_overlooks_its_class_is_noticed() {
        let mut story = waiting();
        let Event::ClassApplied { class, spec, labels, annotations } = late_class() else { unreachable!() };
        let spec = ClassSpec { waits_for_consumer: false, ..spec };
        story.commits("user", vec![Event::ClassApplied { class, spec, labels, annotations }]);
        goes_on(&mut story);
        story.is_broken("would make a volume");
    }

    #[test]
    fn a_claim_that_overlooks_its_size_is_noticed() {
        let mut story = Story::judged_by(Waits::default());
        story.has_set("web", 1, &["n1"]);
        let mut spec = story.state().sets[&key("web")].spec.clone();
        spec.claim_templates[0].spec.request_bytes *= 2;
        let (labels, annotations) = (Labels::new(), Labels::new());
        story.commits("user", vec![Event::SetUpdated { set: key("web"), labels, annotations, spec }]);
        goes_on(&mut story);
        story.is_broken("is smaller than set");
    }
}
