//! Definitions with their objects, and posted events.

use crate::story::Story;
use crate::story::objects::{FINALIZER, Object, apply_stored, object};
use domain::extra::Propagation;
use domain::id::Key;
use domain::{Command, CustomKind, ObjectKind, StoredKind};

fn widgets() -> CustomKind {
    CustomKind::new("Widget", "widgets.a.test", true)
}

fn widget(name: &str) -> Object {
    object(widgets().into(), name)
}

fn define(story: &mut Story) -> Object {
    let definition = object(ObjectKind::Stored(StoredKind::CustomResourceDefinition), "widgets.a.test");
    let mut command = apply_stored(&definition, "{}");
    let Command::ApplyStored { facts, .. } = &mut command else { panic!("{command:?}") };
    facts.defines = Some(widgets());
    story.change(command);
    definition
}

#[test]
fn a_definition_comes_before_its_objects_and_goes_after_them() {
    let mut story = Story::at_newest_level();
    assert!(story.submit(apply_stored(&widget("a"), "{}")).is_err());
    let definition = define(&mut story);
    ["a", "b"].into_iter().for_each(|name| story.change(apply_stored(&widget(name), "{}")));
    let [role] = story.make_roles(["of-b"]);
    story.own(&role, &widget("b"));
    story.set_finalizers(&widget("a"), &[FINALIZER]);

    story.delete(&definition, Propagation::Unsaid);
    story.rest();
    assert_eq!([&definition, &widget("a"), &widget("b"), &role].map(|one| story.has(one)), [true, true, false, false]);
    assert!(story.submit(apply_stored(&widget("c"), "{}")).is_err());
    story.set_finalizers(&widget("a"), &[]);
    story.rest();
    assert!(!story.has(&definition) && story.draft.state().custom_kind("Widget", "a.test").is_none());
}

#[test]
fn a_custom_object_goes_with_its_namespace() {
    let mut story = Story::at_newest_level();
    define(&mut story);
    let (inner, shop) = ((widgets().into(), Key::new("shop", "a")), object(ObjectKind::Namespace, "shop"));
    story.change(apply_stored(&inner, "{}"));
    story.delete(&shop, Propagation::Unsaid);
    story.pass(domain::NAMESPACE_GRACE_MS);
    story.rest();
    assert!(!story.has(&inner) && !story.has(&shop));
}

#[test]
fn a_posted_event_goes_an_hour_after_its_last_change() {
    let mut story = Story::at_newest_level();
    let [first, second] = ["first", "second"].map(|name| object(ObjectKind::Stored(StoredKind::Event), name));
    [&first, &second].into_iter().for_each(|event| story.change(apply_stored(event, "1")));
    story.pass(1_800_000);
    story.change(apply_stored(&second, "2"));
    story.pass(1_800_000);
    assert_eq!([story.has(&first), story.has(&second)], [false, true]);
    story.pass(1_800_000);
    assert!(!story.has(&second));
}
