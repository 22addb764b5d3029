//! A node whose lease is over is silent to the scheduler, also while it shows as Ready.

use crate::story::objects::{bounds, object, with_claim, workload};
use crate::story::{Story, key, set};
use domain::spec::AccessModes;
use domain::{ObjectKind, Reason, problems};

#[test]
fn why_names_the_silence_and_the_node_gets_no_pods() {
    let mut story = Story::with_nodes(1);
    story.ask(domain::Command::RaiseEventLevel { level: domain::EventLevel::NEWEST });
    story.apply("web", set(1));
    story.settle();
    story.set_silent("n1", true);
    assert!(story.pod("web-0").unwrap().is_ready());
    for (kind, name) in [(ObjectKind::Node, "n1"), (ObjectKind::Pod, "web-0"), (ObjectKind::StatefulSet, "web")] {
        let why = domain::explain(story.draft.state(), kind, &key(name)).unwrap();
        assert!(why.reason == Reason::NodeSilent && why.sentence.contains("node n1 is silent"), "{why:?}");
    }
    let of_pod = domain::explain(story.draft.state(), ObjectKind::Pod, &key("web-0")).unwrap();
    assert!(of_pod.exits.contains(&domain::why::Exit::ForceDelete(key("web-0"))), "{of_pod:?}");
    let listed: Vec<_> = problems(story.draft.state(), None).iter().map(|one| (one.kind, one.reason)).collect();
    assert_eq!(listed, [(ObjectKind::Node, Reason::NodeSilent)]);

    let removal = domain::Request::new("user", domain::Command::RemoveNode { node: "n1".into() });
    story.draft.clone().try_out(&removal, story.now_ms).expect("the dry run of an exit does not wait either");

    story.scale("web", 2);
    assert!(story.why(&object(ObjectKind::Pod, "web-1")).sentence.contains("1 node is silent"));
    story.set_silent("n1", false);
    assert_eq!(story.node_of("web-1"), "n1");
}

/// A rolling deployment whose pods share a ReadWriteMany claim, and one of its pods, whose node is silent.
fn shared(replicas: u32) -> (Story, String, String) {
    let mut story = Story::at_newest_level();
    story.make_claim("files", AccessModes { read_write_many: true, ..AccessModes::default() });
    story.deploy(with_claim(workload(replicas, "a", bounds(1, 0))));
    story.rest();
    let pod = story.names().remove(0);
    let node = story.node_of(&pod);
    story.set_silent(&node, true);
    (story, pod, node)
}

#[test]
fn a_deployment_starts_no_writer_that_the_hold_would_keep_from_starting() {
    type Change = fn(&mut Story, &str);
    let table: [(u32, Change); 2] = [
        (1, |story, _| story.deploy(with_claim(workload(1, "b", bounds(1, 0))))),
        (2, |story, pod| story.delete_pod(pod)),
    ];
    for (replicas, change) in table {
        for returns in [true, false] {
            let (mut story, pod, node) = shared(replicas);
            let before = story.names();
            change(&mut story, &pod);
            assert_eq!(story.names(), before);
            let why = story.why(&object(ObjectKind::Deployment, "web"));
            assert!(why.sentence.contains("is silent"), "{why:?}");
            if returns {
                story.set_silent(&node, false);
            } else {
                story.partition(&node);
            }
            assert_eq!(story.names().len(), before.len() + usize::from(returns), "{replicas} replicas");
            assert_eq!(story.draft.overlooked(), []);
        }
    }
}

#[test]
fn a_deployment_without_claims_does_not_wait() {
    let mut story = Story::deployed(workload(2, "a", bounds(1, 0)));
    let pod = story.names().remove(0);
    story.set_silent(&story.node_of(&pod), true);
    story.delete_pod(&pod);
    assert_eq!(story.names().len(), 3);
}
