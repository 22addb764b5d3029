//! A cluster that continues from older data asks its nodes which pods run.

use crate::story::{Story, key, node_name, running, set};
use domain::event::Registration;
use domain::id::{Fence, Incarnation, Revision, ServerId, Uid};
use domain::roll_call::{Inventory, Memory, TERMS_MAX};
use domain::spec::{PodManagement, SetSpec};
use domain::why::Exit;
use domain::{Command, Draft, EventLevel, ObjectKind, Outcome, Reason, Rejection, assignment, explain};

/// `web-0` on `n1`, `web-1` on `n2`, and nothing on `n3`.
fn cluster() -> Story {
    let mut story = running(SetSpec { policy: PodManagement::Parallel, ..set(2) });
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    story
}

pub(crate) fn restored(story: &Story) -> Story {
    let (_, state) = story.draft.state().clone().restored(None, story.now_ms).expect("it can be restored");
    Story { draft: Draft::resumed(state), now_ms: story.now_ms, ..Story::default() }
}

/// The memory of an agent that has followed this story.
fn memory(lost: &Story, node: &str) -> Memory {
    let assigned = assignment(lost.draft.state(), &node_name(node)).expect("the node exists");
    let pods = assigned.pods.iter().map(|pod| (pod.uid, pod.digest())).collect();
    let fences = assigned.pods.iter().flat_map(|pod| &pod.volumes).map(|v| (v.volume.clone(), v.fence)).collect();
    let inventory = Some(Inventory { pods, fences });
    Memory { seen: lost.draft.state().seen(), incarnation: assigned.incarnation, inventory }
}

fn register(story: &mut Story, node: &str, memory: Memory) -> Result<Outcome, Rejection> {
    let running: Vec<Uid> = memory.inventory.iter().flat_map(|inventory| inventory.pods.keys().copied()).collect();
    let registration = Registration {
        boot_id: "boot-1".into(),
        pods_max: 110,
        memory: Some(memory.into()),
        ..Registration::default()
    };
    story.submit(Command::RegisterNode { node: node.into(), registration, running })
}

fn answer(story: &mut Story, lost: &Story, nodes: &[&str]) {
    for node in nodes {
        register(story, node, memory(lost, node)).expect("the answer is accepted");
    }
}

fn move_first_pod(story: &mut Story) {
    story.ask(Command::CordonNode { node: "n1".into() });
    story.delete_pod("web-0");
    story.settle();
}

fn is_placed(story: &Story) -> bool {
    story.pod("web-0").is_some_and(|pod| pod.binding.is_some())
}

#[test]
fn pods_are_ready_again_only_after_the_answer_and_keep_running() {
    let lost = cluster();
    let mut story = restored(&lost);
    assert!(story.draft.state().pods.values().all(|pod| !pod.is_ready()));
    let unasked = register(&mut story, "n1", Memory { inventory: None, ..memory(&lost, "n1") });
    assert!(matches!(unasked, Err(Rejection::RollCallUnanswered { .. })), "{unasked:?}");
    answer(&mut story, &lost, &["n1", "n2", "n3"]);
    assert_eq!(story.draft.state().open_roll_call(), None);
    story.settle();
    assert!(story.removed().is_empty() && story.draft.state().pods.values().all(|pod| pod.is_ready()));
}

#[test]
fn a_pod_that_has_moved_starts_only_after_its_copy_has_ended() {
    let mut lost = cluster();
    let mut story = restored(&lost);
    move_first_pod(&mut lost);
    answer(&mut story, &lost, &["n1", "n2"]);
    let why = explain(story.draft.state(), ObjectKind::Pod, &key("web-0")).unwrap();
    assert_eq!(why.reason, Reason::RollCall);
    assert_eq!(why.exits, [Exit::Heal("n3".into()), Exit::RemoveNode("n3".into()), Exit::EndRollCall]);
    for word in [Command::RemoveNode { node: "n3".into() }, Command::EndRollCall] {
        let mut other = Story { draft: story.draft.clone(), ..Story::default() };
        other.ask(word);
        assert!(is_placed(&other));
    }
    answer(&mut story, &lost, &["n3"]);
    assert!(!is_placed(&story), "the copy still runs");
    story.settle();
    let fence = |story: &Story| -> Option<Fence> { story.draft.state().volumes.values().map(|v| v.fence).max() };
    assert!(is_placed(&story) && lost.uid("web-0") < story.uid("web-0") && fence(&lost) < fence(&story));
}

#[test]
fn a_node_that_only_other_agents_remember_is_waited_for() {
    let mut lost = cluster();
    let mut story = restored(&lost);
    lost.register("n0", "boot-1", &[]).unwrap();
    move_first_pod(&mut lost);
    assert_eq!(lost.node_of("web-0"), "n0");
    answer(&mut story, &lost, &["n1", "n2", "n3"]);
    register(&mut story, "fresh", Memory::default()).unwrap();
    story.settle();
    assert!(!is_placed(&story));
    answer(&mut story, &lost, &["n0"]);
    story.settle();
    assert!(is_placed(&story));
}

#[test]
fn a_pod_with_an_outdated_fence_or_a_reused_uid_is_replaced() {
    let mut lost = cluster();
    let mut story = restored(&lost);
    answer(&mut story, &lost, &["n1"]);
    lost.partition("n1");
    lost.force_delete("web-0");
    answer(&mut story, &lost, &["n3"]);
    let other = Inventory { pods: [(lost.uid("web-1"), 7)].into(), ..Inventory::default() };
    register(&mut story, "n2", Memory { inventory: Some(other), ..memory(&lost, "n2") }).unwrap();
    story.settle();
    assert_eq!(story.removed(), ["web-0", "web-1"]);
}

#[test]
fn old_data_is_noticed_even_after_it_has_reached_the_revision_again() {
    let mut lost = cluster();
    let (n1, before) = (node_name("n1"), memory(&lost, "n1"));
    let mut story = Story { draft: Draft::resumed(lost.draft.state().clone()), now_ms: 9_000, ..Story::default() };
    lost.ask(Command::CordonNode { node: "n3".into() });
    assert!(story.draft.state().lacks(&n1, &memory(&lost, "n1")));
    move_first_pod(&mut story);
    let state = story.draft.state();
    assert!(lost.draft.state().revision < state.revision && state.lacks(&n1, &memory(&lost, "n1")));
    assert!(!state.lacks(&n1, &before) && !state.lacks(&n1, &memory(&story, "n1")));
    assert!(state.lacks(&n1, &Memory { incarnation: Incarnation(2), ..before }));

    for replicas in [1, 2].into_iter().cycle().take(TERMS_MAX + 1) {
        story.draft = Draft::resumed(story.draft.state().clone());
        story.scale("web", replicas);
    }
    assert_eq!(story.draft.state().past.terms.len(), TERMS_MAX);
}

#[test]
fn no_number_of_a_lost_server_or_of_an_earlier_restore_is_used() {
    let mut story = cluster();
    story.ask(Command::FoundServers { servers: [1, 2, 3].map(ServerId).to_vec() });
    let restore = |survivor, now_ms| story.draft.state().clone().restored(survivor, now_ms).unwrap();
    let ((new, first), (survivor, second)) = (restore(None, 1_000), restore(Some(ServerId(2)), 61_000));
    assert_eq!((new, survivor, second.last_server), (ServerId(101), ServerId(2), ServerId(100)));
    assert!(first.servers.keys().eq([&new]) && second.servers.keys().eq([&survivor]));
    assert!(Revision(first.revision.0 + 500_000) < second.revision);
}
