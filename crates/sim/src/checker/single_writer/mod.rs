//! `single-writer`: a volume gets no second writer without a person's word, whatever the names of the pods are.
//!
//! * One pod mounts the volume of a ReadWriteOncePod claim, and one node a volume without a mode for many nodes.
//! * The pods that write are on one node, unless the volume is ReadWriteMany, or its claim is only ReadOnlyMany.
//! * No pod writes beside a held or ending one that it came after: on a claim that is not ReadWriteMany, or in its place.
//! * No process writes under a superseded fence.
//!
//! The one exception is a pod that a person has declared dead. It may still run and write, and its successors show that.
//! `client-fence` judges storage that refuses its writes. A writer is a pod that has written and still has its mount, so the
//! checker does not depend on placement's notion of a pod that may write.

mod succession;

use self::succession::Succession;
use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::State;
use domain::id::{Fence, NodeName, Uid, VolumeName};
use domain::object::Volume;
use domain::spec::AccessModes;
use std::collections::BTreeMap;

/// See the module.
#[derive(Debug, Default)]
pub struct SingleWriter {
    judged_count: u64,
    /// The highest fence that anything was written under.
    written: BTreeMap<VolumeName, (Fence, Uid)>,
    succession: Succession,
}

impl Checker for SingleWriter {
    fn name(&self) -> &'static str {
        "single-writer"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::Attached { node, uid, volume, .. } => {
                self.judged_count += 1;
                judge_mount(scene, node, *uid, volume)
            }
            What::Wrote { node, uid, volume, .. } => {
                self.judged_count += 1;
                self.judge_fence(scene, node, *uid, volume)?;
                self.judge_writers(scene, node, *uid, volume)
            }
            What::StorageRemoved { volume } => {
                self.written.remove(volume);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        committed.steps().for_each(|step| self.succession.note(step, &scene.rivals));
        Ok(())
    }
}

fn judge_mount(scene: &Scene, node: &NodeName, uid: Uid, volume: &VolumeName) -> Result<(), String> {
    let state = scene.log.state();
    let Some(record) = state.volumes.get(volume) else { return Ok(()) };
    let is_for_one_pod = claimed_modes(state, record).read_write_once_pod;
    let is_for_one_node = !record.spec.access.read_only_many && !record.spec.access.read_write_many;
    for (other, home, _) in scene.mounts_of(volume) {
        let is_apart = is_for_one_pod && other != uid || is_for_one_node && home != node;
        // The younger one need not be the successor: pods that share a claim wait for each other.
        let is_excused = [uid, other].iter().any(|holder| scene.asserted.contains(holder));
        if is_apart && !is_excused {
            return Err(format!(
                "volume {volume} was mounted for uid {uid} on {node} while uid {other} has it on {home}, and nobody \
                 answered for the end of that"
            ));
        }
    }
    Ok(())
}

/// The modes that the claim of a volume asks for, which may be fewer than the volume has.
fn claimed_modes(state: &State, record: &Volume) -> AccessModes {
    let claim = record.claim.as_ref().and_then(|(key, _)| state.claims.get(key));
    claim.map_or(record.spec.access, |claim| claim.spec.access)
}

/// Whether all pods that write to a volume must be on one node. Holdfast takes a ReadOnlyMany claim at its word.
pub(super) fn has_one_writing_node(state: &State, volume: &VolumeName) -> bool {
    let only_reading = AccessModes { read_only_many: true, ..AccessModes::default() };
    let is_limited =
        |record: &Volume| !record.spec.access.read_write_many && claimed_modes(state, record) != only_reading;
    state.volumes.get(volume).is_some_and(|record| is_limited(record))
}

/// Checks that a pod shows the force-deleted pod beside which it writes, as long as the end of that one is not known.
fn judge_shown(state: &State, node: &NodeName, uid: Uid, former: Uid, home: &NodeName) -> Result<(), String> {
    let may_run =
        state.nodes.get(home).is_some_and(|home| home.unreachable.is_some() || home.leftovers.contains(&former));
    match state.pods_on(node).find(|(_, pod)| pod.meta.uid == uid) {
        Some((key, pod)) if may_run && !pod.noted().former.iter().any(|copy| copy.uid == former) => {
            Err(format!("pod {key} writes beside the force-deleted uid {former} on {home}, and does not show it"))
        }
        Some(_) | None => Ok(()),
    }
}

impl SingleWriter {
    /// Compares a pod that writes with each other writer of the volume.
    fn judge_writers(&self, scene: &Scene, node: &NodeName, uid: Uid, volume: &VolumeName) -> Result<(), String> {
        if scene.asserted.contains(&uid) {
            return Ok(());
        }
        let state = scene.log.state();
        for (other, home) in scene.writers_of(volume).filter(|(other, _)| *other != uid) {
            if scene.asserted.contains(&other) {
                if self.succession.follows_forced(other, uid) {
                    judge_shown(state, node, uid, other, home)?;
                }
                continue;
            }
            let objection = if home != node && has_one_writing_node(state, volume) {
                Some("no mode lets two nodes write".to_owned())
            } else {
                self.succession.objection(other, uid, volume).or_else(|| self.succession.objection(uid, other, volume))
            };
            if let Some(why) = objection {
                return Err(format!("uid {uid} on {node} and uid {other} on {home} write to volume {volume}: {why}"));
            }
        }
        Ok(())
    }

    fn judge_fence(&mut self, scene: &Scene, node: &NodeName, uid: Uid, volume: &VolumeName) -> Result<(), String> {
        let Some(fence) = scene.mount(volume, uid, node) else {
            return Err(format!("uid {uid} on {node} wrote to volume {volume}, which is not mounted there for it"));
        };
        let highest = self.written.entry(volume.clone()).or_insert((fence, uid));
        if highest.0 <= fence {
            *highest = (fence, uid);
            return Ok(());
        }
        let (newer, holder) = *highest;
        if scene.asserted.contains(&uid) {
            return Ok(());
        }
        Err(format!(
            "uid {uid} on {node} wrote to volume {volume} under fence {fence} after uid {holder} had written under {newer}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key};
    use domain::event::RemovalCause;
    use domain::extra::Propagation;
    use domain::spec::Labels;
    use domain::workload::WorkloadKind;
    use domain::{Command, Event, ObjectKind};

    fn story() -> Story {
        let mut story = Story::judged_by(SingleWriter::default());
        story.has_set("web", 1, &["n1", "n2"]);
        story.runs("web-0");
        story
    }

    fn writes(story: &mut Story, node: &str, uid: Uid, line: u64) {
        let volume = story.volume("web-0");
        story.fact(What::Wrote { node: node.into(), uid, volume, line });
    }

    #[test]
    fn one_writes_after_the_other() {
        let mut story = story();
        let uid = story.uid("web-0");
        writes(&mut story, "n1", uid, 1);
        story.ends("web-0");
        story.is_replaced_after_stop("web-0");
        story.runs("web-0");
        let (node, uid) = (story.node("web-0"), story.uid("web-0"));
        writes(&mut story, &node, uid, 2);
        story.holds();
    }

    #[test]
    fn a_second_mount_without_an_assertion_is_noticed() {
        let mut story = story();
        story.is_replaced_after_stop("web-0");
        story.attaches("web-0");
        story.is_broken("was mounted");
    }

    #[test]
    fn after_an_assertion_the_old_one_may_write_on_where_the_driver_cannot_refuse_it() {
        let mut story = story();
        let old = story.uid("web-0");
        story.is_force_deleted("web-0");
        story.runs("web-0");
        let new = story.uid("web-0");
        writes(&mut story, "n2", new, 1);
        writes(&mut story, "n1", old, 2);
        story.holds();
    }

    #[test]
    fn nothing_is_written_to_what_is_not_mounted() {
        let mut story = story();
        let uid = story.uid("web-0");
        assert!(story.state().pods.contains_key(&key("web-0")));
        story.ends("web-0");
        writes(&mut story, "n1", uid, 1);
        story.is_broken("not mounted there");
    }

    /// A deployment whose only pod has written to a claim with these modes, and the name of that pod.
    fn deployed(modes: &str) -> (Story, String) {
        let access = AccessModes {
            read_write_once: modes.contains("RWO"),
            read_only_many: modes.contains("ROX"),
            read_write_many: modes.contains("RWX"),
            ..AccessModes::default()
        };
        let mut story = Story::judged_by(SingleWriter::default());
        story.has_deployment_with(1, Some(access));
        let pod = story.first_pod();
        story.runs(&pod);
        story.writes(&pod);
        (story, pod)
    }

    /// The replica set that was made last makes the pod `second`, which starts on a node.
    fn starts_second(story: &mut Story, node: &str) {
        let (set, _) =
            story.state().workloads[WorkloadKind::ReplicaSet].iter().max_by_key(|(_, set)| set.meta.uid).unwrap();
        story.plans(vec![Event::OwnedPodCreated { pod: key("second"), owner: set.name.clone() }]);
        story.binds("second", node);
        story.runs("second");
    }

    #[test]
    fn only_a_mode_for_many_writers_lets_two_nodes_write() {
        for (modes, is_allowed) in [("RWO ROX", false), ("RWO RWX", true), ("ROX", true)] {
            let (mut story, _) = deployed(modes);
            starts_second(&mut story, "n2");
            story.holds();
            story.writes("second");
            if is_allowed { story.holds() } else { story.is_broken("no mode lets two nodes write") }
        }
    }

    #[test]
    fn a_pod_that_got_its_node_beside_an_ending_writer_may_write_only_to_a_shared_claim() {
        for (modes, is_allowed) in [("RWO", false), ("RWX", true), ("ROX", true)] {
            let (mut story, pod) = deployed(modes);
            let set = story.state().workloads[WorkloadKind::ReplicaSet].keys().next().unwrap().name.clone();
            story.plans(vec![Event::OwnedPodCreated { pod: key("second"), owner: set }, story.deletion(&pod)]);
            story.binds("second", "n1");
            story.runs("second");
            story.writes("second");
            if is_allowed { story.holds() } else { story.is_broken("was held or ending") }
        }
    }

    #[test]
    fn a_writer_in_the_place_of_an_ending_pod_is_noticed() {
        let (mut story, pod) = deployed("RWX");
        story.commits("user", vec![story.deletion(&pod)]);
        starts_second(&mut story, "n2");
        story.writes("second");
        story.is_broken("in the place of");
    }

    #[test]
    fn a_writer_in_the_place_of_a_held_pod_with_other_labels_and_no_replica_set_is_noticed() {
        let (mut story, pod) = deployed("RWX");
        story.is_silent("n1");
        let (labels, annotations) = (Labels::new(), Labels::new());
        story.submits("user", Command::MarkPod { pod: key(&pod), labels, annotations, finalizers: Vec::new() });
        let object = story.state().workloads[WorkloadKind::ReplicaSet].keys().next().unwrap().clone();
        let (kind, propagation) = (ObjectKind::ReplicaSet, Propagation::Orphan);
        story.submits("user", Command::Delete { kind, object, propagation, grace_ms: None, force: false });
        starts_second(&mut story, "n2");
        story.writes("second");
        story.is_broken("in the place of");
    }

    #[test]
    fn the_successor_of_a_force_deleted_writer_shows_it() {
        let (mut story, pod) = deployed("RWO");
        story.is_force_deleted(&pod);
        let successor = story.first_pod();
        story.runs(&successor);
        story.writes(&successor);
        story.holds();
    }

    #[test]
    fn a_successor_that_hides_a_force_deleted_writer_is_noticed() {
        let (mut story, pod) = deployed("RWX");
        story.is_silent("n1");
        // Without its claim, the state cannot record the volume of the pod.
        let (claim, uid) = (key("www"), story.uid(&pod));
        let volume = story.volume(&pod);
        let spec = story.state().claims[&claim].spec.clone();
        story.plans(vec![
            Event::ClaimRemoved { claim: claim.clone() },
            Event::PodRemoved { pod: key(&pod), uid, cause: RemovalCause::ForceDeleted },
            Event::ClaimCreated { claim: claim.clone(), labels: Labels::new(), spec, annotations: Labels::new() },
            Event::ClaimBound { claim, volume },
        ]);
        starts_second(&mut story, "n2");
        story.writes("second");
        story.is_broken("does not show it");
    }
}
