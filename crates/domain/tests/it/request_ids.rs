//! The ids of plain calls, whose clients cannot learn that a retry comes too late.

use crate::story::{Story, key, set};
use domain::id::{RequestId, Revision};
use domain::{AppliedRequest, Command, Draft, Outcome, PLAIN_REQUESTS_MAX, REQUESTS_MAX, Rejection, Request, Requests};

fn running() -> Story {
    let mut story = Story::at_newest_level();
    story.apply("web", set(2));
    story.settle();
    story
}

fn send(story: &mut Story, id: &str, is_plain: bool, command: Command) -> Result<Outcome, Rejection> {
    let request = Request { id: Some(id.into()), is_plain, ..Request::new("user", command) };
    story.draft.submit(&request, story.now_ms)
}

fn cordon(is_cordoned: bool) -> Command {
    if is_cordoned { Command::CordonNode { node: "n3".into() } } else { Command::UncordonNode { node: "n3".into() } }
}

#[test]
fn other_changes_do_not_displace_the_id_of_a_plain_call() {
    let mut story = running();
    let Ok(Outcome::Committed(first)) = send(&mut story, "plain", true, cordon(true)) else { panic!("no change") };
    for number in 0..=REQUESTS_MAX {
        send(&mut story, &format!("other-{number}"), false, cordon(number % 2 == 1)).unwrap();
    }
    assert!(!story.draft.state().requests.contains(&"other-0".into()));
    assert_eq!(send(&mut story, "plain", true, cordon(true)), Ok(Outcome::Repeat(first.revision())));
}

#[test]
fn a_plain_call_is_refused_only_if_it_would_displace_a_young_id_and_is_no_exit() {
    let mut story = running();
    let node = story.node_of("web-1");
    story.partition(&node);
    let applied = |number| AppliedRequest {
        id: RequestId::new(&format!("r-{number}")),
        revision: Revision(1),
        at_ms: story.now_ms,
    };
    let mut state = story.draft.state().clone();
    state.requests = Requests::restored(Vec::new(), (0..PLAIN_REQUESTS_MAX).map(applied).collect());
    story.draft = Draft::new(state);

    let refused = send(&mut story, "a", true, cordon(true)).unwrap_err();
    assert!(refused.to_string().contains("holdfast-sent-after"), "{refused}");
    assert!(matches!(send(&mut story, "r-7", true, cordon(true)), Ok(Outcome::Repeat(_))));
    assert!(matches!(send(&mut story, "b", false, cordon(true)), Ok(Outcome::Committed(_))));

    let node = domain::id::NodeName::new(&node);
    let exits = [
        Command::DeletePod { pod: key("web-1"), grace_ms: None, force: true, uid: None },
        Command::ConfirmRestart {
            node: node.clone(),
            ended_boot: "boot-1".into(),
            new_boot: "".into(),
            is_proven: true,
        },
        Command::RemoveNode { node },
    ];
    for (number, exit) in exits.into_iter().enumerate() {
        assert!(matches!(send(&mut story, &format!("exit-{number}"), true, exit), Ok(Outcome::Committed(_))));
    }
    assert!(story.draft.state().requests.contains(&"r-0".into()));

    story.now_ms += 60_000;
    assert!(matches!(send(&mut story, "a", true, cordon(false)), Ok(Outcome::Committed(_))));
}
