//! The ControllerRevisions that clients write, beside those of sets.

use crate::story::objects::{Object, apply_stored, object};
use crate::story::{Story, key, set};
use domain::extra::{Owner, Propagation};
use domain::{ObjectKind, StoredKind};

const KIND: ObjectKind = ObjectKind::Stored(StoredKind::ControllerRevision);
/// The name of the first revision of the set `web`.
const FIRST: &str = "web-0000000061";

fn write(story: &mut Story, name: &str) -> Object {
    let revision = object(KIND, name);
    story.change(apply_stored(&revision, "{}"));
    revision
}

#[test]
fn a_written_revision_and_one_of_a_set_never_share_a_name() {
    let mut story = Story::at_newest_level();
    write(&mut story, FIRST);
    write(&mut story, &format!("{FIRST}-1"));
    story.apply("web", set(1));
    let name = format!("{FIRST}-2");
    assert_eq!(story.draft.state().sets[&key("web")].update_revision.as_str(), name);
    assert!(story.submit(apply_stored(&object(KIND, &name), "{}")).is_err());
}

#[test]
fn a_written_revision_goes_with_its_owner_and_takes_its_dependents() {
    let mut story = Story::at_newest_level();
    let [owner, dependent] = story.make_roles(["owner", "dependent"]);
    let revision = write(&mut story, "stores-1");
    story.own(&revision, &owner);
    story.set_owners(&dependent, vec![Owner { known: None, ..story.reference(&revision) }]);
    story.delete(&owner, Propagation::Background);
    assert!(!story.has(&revision) && !story.has(&dependent));
}

#[test]
fn the_revision_of_a_set_does_not_count_as_an_owner_that_is_gone() {
    let mut story = Story::at_newest_level();
    story.apply("web", set(1));
    let [dependent] = story.make_roles(["dependent"]);
    let uid = story.draft.state().sets[&key("web")].revisions[0].uid;
    story.set_owners(&dependent, vec![Owner::controller(KIND, &FIRST.into(), uid)]);
    assert!(story.has(&dependent));
}
