//! Writes of whole objects: `Put`, its condition, and the object that answers it.

use crate::story::objects::{FINALIZER, Object, apply_stored, bounds, deletion, object, role, workload};
use crate::story::{Story, key, set};
use domain::change::written_by;
use domain::extra::{Details, Owner, Propagation};
use domain::id::Uid;
use domain::record::Record;
use domain::workload::WorkloadKind;
use domain::{Command, ObjectKind, Outcome, Rejection, assignment};
use std::sync::Arc;

fn put((kind, object): &Object, commands: Vec<Command>) -> Command {
    Command::Put { kind: *kind, object: object.clone(), commands }
}

/// Submits a command, and returns the object as its batch has written it.
fn answer(story: &mut Story, (kind, key): &Object, command: Command) -> Record {
    let before = story.draft.state().clone();
    let Outcome::Committed(batch) = story.ask(command) else { panic!("nothing has changed") };
    written_by(&batch, &before, *kind, key).expect("the batch is about the object")
}

#[test]
fn a_put_carries_out_all_its_commands_or_none() {
    let (mut story, one) = (Story::at_newest_level(), role("one"));
    let revision = story.draft.state().revision;
    for wrong in [apply_stored(&role("other"), "{}"), put(&one, Vec::new()), Command::PassTime] {
        assert!(story.submit(put(&one, vec![apply_stored(&one, "{}"), wrong])).is_err());
    }
    assert_eq!(story.draft.state().revision, revision);
    let details = Details { generate_name: "o".into(), ..Details::default() };
    let whole =
        put(&one, vec![apply_stored(&one, "{}"), Command::SetDetails { kind: one.0, object: key("one"), details }]);
    assert_eq!(answer(&mut story, &one, whole.clone()).meta().extra().details.generate_name.as_str(), "o");
    assert!(matches!(story.ask(whole), Outcome::Unchanged(_)));
}

#[test]
fn a_put_is_refused_if_its_object_has_changed_since_it_was_read() {
    let (mut story, one) = (Story::at_newest_level(), role("one"));
    let write = |body| put(&one, vec![apply_stored(&one, body)]);
    story.submit_expecting(Some(0), write("1")).unwrap();
    let read_at = story.draft.state().revision.0;
    story.set_finalizers(&one, &[FINALIZER]);
    for expected in [0, read_at] {
        assert!(matches!(story.submit_expecting(Some(expected), write("2")), Err(Rejection::RevisionMoved { .. })));
    }
    assert!(story.submit_expecting(Some(story.draft.state().revision.0), write("2")).is_ok());
}

#[test]
fn the_answer_to_a_write_has_the_object_without_the_status_that_follows() {
    let (mut story, web) = (Story::at_newest_level(), object(ObjectKind::Deployment, "web"));
    let command =
        crate::story::objects::apply_workload(WorkloadKind::Deployment, key("web"), workload(2, "a", bounds(1, 0)));
    let written = answer(&mut story, &web, command);
    let stored = story.draft.state().meta(web.0, &web.1).unwrap();
    assert!(written.meta().noted.is_none() && stored.noted.is_some());
    assert_eq!((written.meta().uid, written.meta().modified), (stored.uid, stored.modified));
}

#[test]
fn the_answer_has_an_object_that_its_own_batch_removes() {
    let mut story = Story::at_newest_level();
    let [kept, owner] = story.make_roles(["kept", "owner"]);
    let (new, gone) = (role("new"), Owner { uid: Uid(1), ..story.reference(&owner) });
    let owned = Command::SetOwners { kind: new.0, object: key("new"), owners: vec![gone.clone()] };
    assert_eq!(answer(&mut story, &new, put(&new, vec![apply_stored(&new, "{}"), owned])).meta().owners(), [gone]);
    story.set_finalizers(&kept, &[FINALIZER]);
    assert!(answer(&mut story, &kept, deletion(&kept, Propagation::Background)).meta().is_deleting());
    let last =
        answer(&mut story, &kept, Command::SetFinalizers { kind: kept.0, object: key("kept"), finalizers: Vec::new() });
    assert!(last.meta().is_deleting() && last.meta().extra().finalizers.is_empty());
    assert!(!story.has(&new) && !story.has(&kept));
}

#[test]
fn another_spelling_of_a_set_replaces_no_pod_and_reaches_later_pods_and_no_agent() {
    let mut story = Story::at_newest_level();
    story.apply("web", set(1));
    story.rest();
    let mut spelled = set(2);
    Arc::make_mut(&mut spelled.template).spelling = "{}".to_owned().into();
    story.apply("web", spelled);
    story.rest();
    assert!(story.removed().is_empty() && story.draft.state().sets[&key("web")].revisions.len() == 1);
    assert_eq!(["web-0", "web-1"].map(|pod| story.pod(pod).unwrap().template.spelling.is_empty()), [true, false]);
    let assigned = assignment(story.draft.state(), &story.node_of("web-1").into()).unwrap();
    assert!(!assigned.pods.is_empty() && assigned.pods.iter().all(|pod| pod.template.spelling.is_empty()));
    // A template without a spelling keeps the former one.
    story.log.clear();
    story.apply("web", set(2));
    assert_eq!(story.log, []);
}
