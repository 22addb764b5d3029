//! `csi-order`: the requests to the sidecars of a CSI driver come in an order that needs no fence.
//!
//! * A stored attachment is deleted only after the pods of its node have left the volume. `replacement-needs-evidence` checks that
//!   they leave only by a report of that node or by an exit.
//! * A pod leaves a reachable node only after its volumes are unmounted there, also if it was force-deleted.
//! * A volume is mounted only for a pod that has not left its node, and while its attachment says `attached`, unless a person has declared the pod dead.
//! * A volume for a single node has at most one attachment, including those that are being deleted.
//! * A volume is released only without attachments.

use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::csi::{ATTACHMENT, CsiAttachment};
use domain::id::{Key, Uid, VolumeName};
use domain::{Event, State, StoredKind};

/// See the module.
#[derive(Debug, Default)]
pub struct CsiOrder {
    judged_count: u64,
}

impl Checker for CsiOrder {
    fn name(&self) -> &'static str {
        "csi-order"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::Attached { node, pod, uid, volume, .. } = &fact.what else { return Ok(()) };
        let state = scene.log.state();
        if !is_csi(state, volume) || scene.asserted.contains(uid) {
            return Ok(());
        }
        self.judged_count += 1;
        if state.pod(pod, *uid).is_none_or(|record| record.binding.is_none()) {
            return Err(format!(
                "volume {volume} was mounted on {node} for pod {pod} (uid {uid}), which has left that node"
            ));
        }
        if attachments(state)
            .any(|one| one.volume == *volume && one.node == *node && one.is_attached && !one.is_deleting)
        {
            return Ok(());
        }
        Err(format!("pod {pod} (uid {uid}) mounted volume {volume} on {node}, and no attachment says attached"))
    }

    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            match step.event {
                Event::DeletionRequested { kind: ATTACHMENT, object }
                | Event::StoredRemoved { kind: StoredKind::VolumeAttachment, object } => {
                    judge_deletion(step.before, object)?
                }
                Event::StoredApplied { kind: StoredKind::VolumeAttachment, object, .. } => {
                    judge_single(step.after, object)?
                }
                Event::VolumeReleased { volume } if is_csi(step.before, volume) => judge_release(step.before, volume)?,
                Event::PodRemoved { pod, uid, .. }
                | Event::PodEnded { pod, uid, .. }
                | Event::PodReleased { pod, uid } => {
                    judge_unmount(scene, step.before, pod, *uid)?;
                    continue;
                }
                _ => continue,
            }
            self.judged_count += 1;
        }
        Ok(())
    }
}

/// All stored attachments. Unlike the planners, this does not rely on their names.
pub(super) fn attachments(state: &State) -> impl Iterator<Item = CsiAttachment> {
    state.keys(ATTACHMENT, None).filter_map(move |key| state.csi_attachment(&key))
}

/// A pod that has the volume of an attachment on its node.
pub(super) fn user_of(state: &State, attachment: &CsiAttachment) -> Option<Key> {
    let (claim, _) = state.volumes.get(&attachment.volume)?.claim.as_ref()?;
    state
        .users(claim)
        .find(|(_, pod)| pod.binding.as_ref().is_some_and(|binding| binding.node == attachment.node))
        .map(|(key, _)| key.clone())
}

fn is_csi(state: &State, volume: &VolumeName) -> bool {
    state.volumes.get(volume).is_some_and(|record| record.is_csi())
}

/// Only the beginning of a deletion is judged: the next pod may be bound to the same node before it ends.
fn judge_deletion(state: &State, key: &Key) -> Result<(), String> {
    let Some(own) = state.csi_attachment(key).filter(|one| !one.is_deleting) else { return Ok(()) };
    let Some(pod) = user_of(state, &own) else { return Ok(()) };
    Err(format!("volume {} is to be detached from {} without a report or an exit of pod {pod}", own.volume, own.node))
}

fn judge_unmount(scene: &Scene, state: &State, key: &Key, uid: Uid) -> Result<(), String> {
    let Some(pod) = state.pod(key, uid).filter(|pod| pod.hold.is_none()) else { return Ok(()) };
    let Some(node) = pod.binding.as_ref().map(|binding| &binding.node) else { return Ok(()) };
    match state.volumes_of(pod).find(|(name, volume)| volume.is_csi() && scene.mount(name, uid, node).is_some()) {
        Some((name, _)) => {
            Err(format!("pod {key} has left the reachable node {node}, where volume {name} is still mounted"))
        }
        None => Ok(()),
    }
}

fn judge_single(state: &State, key: &Key) -> Result<(), String> {
    let Some(CsiAttachment { volume, node, .. }) = state.csi_attachment(key) else { return Ok(()) };
    if state.volumes.get(&volume).is_some_and(|record| record.spec.access.is_shared()) {
        return Ok(());
    }
    let Some(other) = attachments(state).find(|one| one.volume == volume && one.key != *key) else { return Ok(()) };
    Err(format!("volume {volume} got an attachment for {node}, and still has one for {}", other.node))
}

fn judge_release(state: &State, volume: &VolumeName) -> Result<(), String> {
    let Some(left) = attachments(state).find(|one| one.volume == *volume) else { return Ok(()) };
    Err(format!("volume {volume} was released, and still has an attachment for {}", left.node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key, spec};
    use crate::world::csi::{DRIVER, FINALIZER, create_volume, mark_attached, node_driver, set_finalizers};
    use domain::event::{Registration, RemovalCause};
    use domain::object::VolumePhase;
    use domain::spec::{ClassSpec, Labels, PodManagement, Resources};
    use domain::{Command, EventLevel};

    /// The pod `web-0` is on `n1`, and waits for the attacher.
    fn provisioned() -> Story {
        let mut story = Story::judged_by(CsiOrder::default());
        story.has_nodes(&[]);
        story.submits("server", Command::RaiseEventLevel { level: EventLevel::NEWEST });
        let class = Command::ApplyClass {
            class: "standard".into(),
            spec: ClassSpec { provisioner: DRIVER.into(), is_default: true, ..ClassSpec::default() },
            labels: Labels::new(),
            annotations: Labels::new(),
        };
        story.submits("user", class);
        for node in ["n1", "n2"] {
            let registration = Registration {
                boot_id: node.into(),
                machine_id: node.into(),
                capacity: Resources { cpu_milli: 4_000, memory_bytes: 1 << 33 },
                pods_max: 110,
                csi_drivers: vec![node_driver(node)],
                ..Registration::default()
            };
            let command = Command::RegisterNode { node: node.into(), registration, running: Vec::new() };
            story.submits(&format!("agent/{node}"), command);
        }
        story.applies("web", spec(1, PodManagement::Parallel));
        story.submits("user", create_volume(story.state(), &key("www-web-0")));
        story
    }

    fn attach_and_run(story: &mut Story) -> Key {
        let attachment = attachments(story.state()).next().unwrap().key;
        story.submits("user", set_finalizers(&attachment, vec![FINALIZER.into()]));
        story.submits("user", mark_attached(story.state(), &attachment));
        story.runs("web-0");
        attachment
    }

    #[test]
    fn a_volume_moves_after_an_exit_and_is_released_after_a_report() {
        let mut story = provisioned();
        let volume = story.volume("web-0");
        let first = attach_and_run(&mut story);
        story.is_force_deleted("web-0");
        story.submits("user", set_finalizers(&first, Vec::new()));
        let second = attach_and_run(&mut story);
        story.scales("web", 0);
        story.submits("user", Command::DeleteClaim { claim: key("www-web-0") });
        story.ends("web-0");
        story.is_said_gone("web-0");
        story.submits("user", set_finalizers(&second, Vec::new()));
        story.holds();
        assert_eq!(story.state().volumes[&volume].phase, VolumePhase::Released);
    }

    #[test]
    fn a_detach_from_a_silent_node_is_caught() {
        let mut story = provisioned();
        let object = attach_and_run(&mut story);
        story.is_silent("n1");
        story.holds_so_far();
        story.plans(vec![Event::DeletionRequested { kind: ATTACHMENT, object }]);
        story.is_broken("without a report or an exit");
    }

    #[test]
    fn a_forced_removal_before_the_unmount_is_caught() {
        let mut story = provisioned();
        attach_and_run(&mut story);
        let uid = story.uid("web-0");
        story.process_ends("n1", uid);
        story.plans(vec![Event::PodRemoved { pod: key("web-0"), uid, cause: RemovalCause::ForceDeleted }]);
        story.is_broken("is still mounted");
    }

    #[test]
    fn a_mount_before_the_attach_is_caught() {
        let mut story = provisioned();
        story.attaches("web-0");
        story.is_broken("no attachment says attached");
    }

    #[test]
    fn a_mount_after_the_end_of_its_pod_is_caught() {
        let mut story = provisioned();
        attach_and_run(&mut story);
        let uid = story.uid("web-0");
        let volume = story.volume("web-0");
        story.scales("web", 0);
        story.ends("web-0");
        story.is_said_gone("web-0");
        story.holds_so_far();
        story.fact(What::Attached { node: "n1".into(), pod: key("web-0"), uid, volume, fence: Default::default() });
        story.is_broken("which has left that node");
    }

    #[test]
    fn a_second_attachment_before_the_detach_is_caught() {
        let mut story = provisioned();
        let volume = story.volume("web-0");
        attach_and_run(&mut story);
        story.is_force_deleted("web-0");
        story.holds_so_far();
        let body = format!(r#"{{"spec":{{"nodeName":"n2","source":{{"persistentVolumeName":"{volume}"}}}}}}"#);
        story.plans(vec![Event::StoredApplied {
            kind: StoredKind::VolumeAttachment,
            object: Key::cluster_wide("second"),
            labels: Labels::new(),
            annotations: Labels::new(),
            body: body.into_bytes().into(),
            status: Default::default(),
            facts: Default::default(),
        }]);
        story.is_broken("got an attachment for n2");
    }

    #[test]
    fn a_release_before_the_detach_is_caught() {
        let mut story = provisioned();
        let volume = story.volume("web-0");
        story.plans(vec![Event::VolumeReleased { volume }]);
        story.is_broken("was released, and still has an attachment");
    }
}
