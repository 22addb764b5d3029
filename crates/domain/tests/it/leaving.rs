//! Each way in which a pod leaves, under each policy: the claim of a surplus pod goes with it if the set says so, the claim of
//! a wanted pod stays, and the next pod has the revision of its ordinal.

use crate::story::{Story, key, node_name, running, set, template};
use domain::id::{Ordinal, Uid};
use domain::spec::{Amount, ClaimRetention, PodManagement, Retention, SetSpec, UpdateStrategy};
use domain::{Command, EventLevel};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// The set deletes the pod itself.
    Turn,
    ByHand,
    /// As `drain` does.
    Evicted,
    ForceUnready,
    NodeShutDown,
    NewBoot,
    /// A person says that the node, which is cut off, was restarted.
    ConfirmedRestart,
    NodeRemoved,
    ForceDeleted,
}

const WAYS: [Way; 9] = [
    Way::Turn,
    Way::ByHand,
    Way::Evicted,
    Way::ForceUnready,
    Way::NodeShutDown,
    Way::NewBoot,
    Way::ConfirmedRestart,
    Way::NodeRemoved,
    Way::ForceDeleted,
];

const POLICIES: [PodManagement; 2] = [PodManagement::OrderedReady, PodManagement::Parallel];
const RETENTIONS: [Retention; 2] = [Retention::Retain, Retention::Delete];

fn rolling(partition: u32, max_unavailable: u32) -> UpdateStrategy {
    let max_unavailable = Amount::Count(max_unavailable);
    UpdateStrategy::RollingUpdate { partition: Ordinal(partition), max_unavailable }
}

/// The identity of the claim of a pod of `web`.
fn claim(story: &Story, ordinal: u32) -> Option<Uid> {
    story.draft.state().claims.get(&key(&format!("www-web-{ordinal}"))).map(|claim| claim.meta.uid)
}

/// Makes a pod leave, and ends all faults.
fn leave(story: &mut Story, pod: &str, way: Way) {
    let (node, uid) = (story.node_of(pod), story.uid(pod));
    let record = story.draft.state().nodes[&node_name(&node)].clone();
    let replicas = story.draft.state().sets[&key("web")].spec.replicas;
    match way {
        Way::Turn => {}
        Way::ByHand => story.delete_pod(pod),
        Way::Evicted => drop(story.ask(Command::EvictPod { pod: key(pod), grace_ms: None, uid: None })),
        Way::ForceUnready => {
            story.broken.insert(pod.into());
            story.agents_act();
            story.ask(Command::ScaleSet { set: key("web"), replicas, current: None, force_unready: true });
        }
        Way::NodeShutDown => {
            let command = |grace_ms| Command::NoteShutdown {
                node: node.as_str().into(),
                incarnation: record.incarnation,
                grace_ms,
            };
            story.ask(command(Some(1_000)));
            story.agents_act();
            story.ask(command(None));
        }
        Way::NewBoot => drop(story.register(&node, "boot-2", &[]).expect("the next boot is welcome")),
        Way::ConfirmedRestart => {
            story.partition(&node);
            let (ended_boot, new_boot) = (record.boot_id.clone(), "boot-2".into());
            story.ask(Command::ConfirmRestart { node: node.as_str().into(), ended_boot, new_boot, is_proven: true });
            story.cut.clear();
            story.register(&node, "boot-2", &[]).expect("the next boot is welcome");
        }
        Way::NodeRemoved => {
            story.partition(&node);
            story.ask(Command::RemoveNode { node: node.as_str().into() });
            story.cut.clear();
        }
        Way::ForceDeleted => {
            story.partition(&node);
            story.force_delete(pod);
            story.heal(&node, &[]);
        }
    }
    // While a wanted pod is not ready, the pod has left, and not because it was its turn.
    if way != Way::Turn {
        story.settle();
        assert!(story.pod(pod).is_none_or(|pod| pod.meta.uid != uid), "{way:?}: {pod} is still there");
    }
    story.broken.clear();
    story.settle();
}

#[test]
fn a_surplus_pod_takes_its_claim_with_it_if_its_set_says_so_however_it_leaves() {
    for way in WAYS {
        for policy in POLICIES {
            for update in [rolling(0, 1), rolling(1, 1), rolling(0, 2), UpdateStrategy::OnDelete] {
                for (when_scaled, when_deleted) in
                    RETENTIONS.into_iter().flat_map(|one| RETENTIONS.map(|two| (one, two)))
                {
                    let case =
                        format!("{way:?}, {policy:?}, {update:?}, scaled {when_scaled:?}, deleted {when_deleted:?}");
                    let retention = ClaimRetention { when_deleted, when_scaled };
                    let mut story = running(SetSpec { policy, update, retention, ..set(3) });
                    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
                    let claims = [0, 1, 2].map(|ordinal| claim(&story, ordinal));
                    // An ordered set does not delete web-2 while web-0 is not ready.
                    story.broken.insert("web-0".into());
                    story.settle();
                    story.scale("web", 2);
                    assert_eq!(claim(&story, 2), claims[2], "{case}: its pod is there");
                    leave(&mut story, "web-2", way);

                    let left = [0, 1, 2].map(|ordinal| claim(&story, ordinal));
                    let surplus = claims[2].filter(|_| when_scaled == Retention::Retain);
                    assert_eq!(left, [claims[0], claims[1], surplus], "{case}");
                    assert_eq!(story.names(), ["web-0", "web-1"], "{case}");
                    story.scale("web", 3);
                    story.settle();
                    assert_eq!(
                        claim(&story, 2) == claims[2],
                        when_scaled == Retention::Retain,
                        "{case}: the next web-2"
                    );
                    story.ask(Command::DeleteSet { set: key("web"), orphan: false });
                    story.settle();
                    let left_count = story.draft.state().claims.len();
                    assert_eq!(left_count, if when_deleted == Retention::Delete { 0 } else { 3 }, "{case}");
                }
            }
        }
    }
}

#[test]
fn a_wanted_pod_comes_back_with_its_claim_at_the_revision_of_its_ordinal_however_it_left() {
    let retention = ClaimRetention { when_deleted: Retention::Delete, when_scaled: Retention::Delete };
    let updates = [
        (rolling(0, 1), false, "b"),
        (rolling(0, 2), false, "b"),
        (rolling(2, 1), false, "a"),
        (UpdateStrategy::OnDelete, false, "b"),
        (rolling(0, 1), true, "b"),
    ];
    for way in WAYS.into_iter().filter(|way| ![Way::Turn, Way::ForceUnready].contains(way)) {
        for policy in POLICIES {
            for (update, is_paused, image) in updates {
                let case = format!("{way:?}, {policy:?}, {update:?}, paused: {is_paused}");
                let spec = SetSpec { policy, update, is_paused, retention, ..set(3) };
                let mut story = running(spec.clone());
                story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
                let claims = [0, 1, 2].map(|ordinal| claim(&story, ordinal));
                story.apply("web", SetSpec { template: template("b"), ..spec });
                story.settle();
                leave(&mut story, "web-1", way);
                assert_eq!([0, 1, 2].map(|ordinal| claim(&story, ordinal)), claims, "{case}");
                let pod = story.pod("web-1").unwrap_or_else(|| panic!("{case}: it is replaced"));
                assert_eq!(pod.template.containers[0].image.as_str(), image, "{case}");
            }
        }
    }
}

#[test]
fn the_claim_of_an_ordinal_without_a_pod_goes_when_the_ordinal_does() {
    let apply = |story: &mut Story, spec: SetSpec| story.apply("web", spec);
    let scale = |story: &mut Story, _: SetSpec| story.scale("web", 2);
    for scales in [apply as fn(&mut Story, SetSpec), scale] {
        for when_scaled in RETENTIONS {
            let retention = ClaimRetention { when_scaled, ..ClaimRetention::default() };
            let mut story = running(SetSpec { retention, ..set(3) });
            let old = claim(&story, 2);
            story.broken.insert("web-0".into());
            story.settle();
            story.delete_pod("web-2");
            story.settle();
            assert!(story.pod("web-2").is_none(), "it waits for web-0");
            scales(&mut story, SetSpec { retention, ..set(2) });
            assert_eq!(claim(&story, 2), old.filter(|_| when_scaled == Retention::Retain));
        }
    }
}

#[test]
fn a_new_retention_policy_does_not_concern_claims_that_were_kept_before() {
    let mut story = running(set(3));
    story.scale("web", 1);
    story.settle();
    let kept = [1, 2].map(|ordinal| claim(&story, ordinal));
    let retention = ClaimRetention { when_scaled: Retention::Delete, ..ClaimRetention::default() };
    story.apply("web", SetSpec { retention, ..set(1) });
    story.scale("web", 0);
    story.settle();
    assert_eq!([0, 1, 2].map(|ordinal| claim(&story, ordinal)), [None, kept[0], kept[1]]);
}

#[test]
fn a_set_that_is_deleted_during_a_scale_down_takes_the_claims_of_surplus_pods_along() {
    for (orphan, left_count) in [(false, 2), (true, 3)] {
        let retention = ClaimRetention { when_deleted: Retention::Retain, when_scaled: Retention::Delete };
        let mut story = running(SetSpec { retention, ..set(3) });
        story.broken.insert("web-0".into());
        story.settle();
        story.scale("web", 2);
        story.ask(Command::DeleteSet { set: key("web"), orphan });
        story.settle();
        assert_eq!(story.draft.state().claims.len(), left_count, "orphan: {orphan}");
    }
}
