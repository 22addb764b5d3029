//! A node learns from its assignment whether the storage of a volume must exist already.

use crate::story::{Story, key, labels, set};
use domain::agent::AssignedVolume;
use domain::driver::ACCEPT_LOSS;
use domain::id::Fence;
use domain::spec::{Labels, Reclaim, VolumeSpec};
use domain::{Command, EventLevel};

fn upgrade(story: &mut Story) {
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
}

fn running() -> Story {
    let mut story = Story::with_nodes(1);
    upgrade(&mut story);
    story.apply("web", set(1));
    story.settle();
    story
}

fn assigned(story: &Story) -> AssignedVolume {
    domain::assignment(story.draft.state(), &"n1".into()).expect("it has work").pods[0].volumes[0].clone()
}

fn change_volume(story: &mut Story, annotations: Labels, drops_claim: bool) {
    let (volume, record) = story.draft.state().volumes.iter().next().expect("there is one");
    let claim = record.spec.claim.clone().filter(|_| !drops_claim);
    let spec = VolumeSpec { reclaim: Reclaim::Retain, claim, ..record.spec.clone() };
    story.ask(Command::ApplyVolume { volume: volume.clone(), labels: Labels::new(), spec, annotations, drops_claim });
}

fn scale(story: &mut Story, replicas: u32) {
    story.scale("web", replicas);
    story.settle();
}

#[test]
fn only_the_first_attachment_may_make_the_storage_unless_a_person_accepts_one_loss() {
    let mut story = running();
    let first = assigned(&story);
    assert_eq!(first.stored_fence, Fence(0));
    story.delete_pod("web-0");
    story.settle();
    let second = assigned(&story);
    assert_eq!(second.stored_fence, first.fence);

    change_volume(&mut story, labels(&[(ACCEPT_LOSS, &first.fence.0.to_string())]), false);
    assert_eq!(assigned(&story).stored_fence, Fence(0));
    story.delete_pod("web-0");
    story.settle();
    assert_eq!(assigned(&story).stored_fence, second.fence);
}

#[test]
fn a_volume_that_is_given_to_another_claim_still_needs_its_storage() {
    let mut story = running();
    let first = assigned(&story);
    change_volume(&mut story, Labels::new(), false);
    scale(&mut story, 0);
    story.ask(Command::DeleteClaim { claim: key("www-web-0") });
    change_volume(&mut story, Labels::new(), true);
    assert_eq!(story.draft.state().volumes[&first.volume].stored_fence, first.fence);
}

#[test]
fn volumes_from_before_an_upgrade_need_their_storage() {
    for replicas_at_upgrade in [0, 1] {
        let mut story = Story::at_level(EventLevel(0), 1);
        story.apply("web", set(1));
        story.settle();
        scale(&mut story, replicas_at_upgrade);
        assert!(story.draft.state().volumes.values().all(|volume| volume.stored_fence == Fence(0)));
        upgrade(&mut story);
        scale(&mut story, 0);
        scale(&mut story, 1);
        assert_ne!(assigned(&story).stored_fence, Fence(0));
    }
}
