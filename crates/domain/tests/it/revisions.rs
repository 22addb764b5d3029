//! The numbers, causes, orphaning and adoption of revisions, and rollouts with the rules of Kubernetes. The expected values are
//! those of Kubernetes 1.34.

use crate::story::objects::{FINALIZER, object};
use crate::story::{Story, key, labels, set, template};
use domain::extra::Propagation;
use domain::id::Ordinal;
use domain::profile::Profile;
use domain::spec::{Amount, Labels, PodManagement, SetSpec, UpdateStrategy};
use domain::{ANNOTATION_CHANGE_CAUSE, Command, ObjectKind, StoredKind};
use std::sync::Arc;

const KIND: ObjectKind = ObjectKind::Stored(StoredKind::ControllerRevision);

fn parallel(replicas: u32, image: &str, partition: u32, max_unavailable: u32) -> SetSpec {
    let max_unavailable = Amount::Count(max_unavailable);
    let update = UpdateStrategy::RollingUpdate { partition: Ordinal(partition), max_unavailable };
    SetSpec { policy: PodManagement::Parallel, update, template: template(image), ..set(replicas) }
}

/// Applies a set of two pods with the partition 1.
fn apply(story: &mut Story, name: &str, image: &str, cause: &str) {
    let annotations = labels(&[(ANNOTATION_CHANGE_CAUSE, cause)]);
    let spec = parallel(2, image, 1, 1);
    story.change(Command::ApplySet { set: key(name), labels: Labels::new(), annotations, spec });
    story.rest();
}

fn canary() -> Story {
    let mut story = Story::at_newest_level();
    apply(&mut story, "web", "a", "first");
    apply(&mut story, "web", "b", "second");
    story
}

fn history(story: &Story, name: &str) -> String {
    let revisions = story.draft.state().sets[&key(name)].revisions.iter();
    revisions.map(|one| format!("{} {}", one.number, one.cause)).collect::<Vec<_>>().join(", ")
}

fn orphan(story: &mut Story, name: &str) {
    story.change(Command::DeleteSet { set: key(name), orphan: true });
}

fn orphan_count(story: &Story) -> usize {
    story.draft.state().keys(KIND, None).count()
}

fn like_kubernetes() -> Story {
    let mut story = Story::at_newest_level();
    story.ask(Command::SetRules { rules: Profile::Kubernetes.rules() });
    story
}

#[test]
fn a_revision_that_is_used_again_keeps_its_cause() {
    let mut story = canary();
    story.change(Command::UndoRollout { set: key("web"), to: None });
    assert_eq!(history(&story, "web"), "2 second, 3 first");
    apply(&mut story, "web", "b", "again");
    assert_eq!(history(&story, "web"), "3 first, 4 second");
}

#[test]
fn a_new_set_adopts_the_orphaned_revisions_that_it_selects() {
    for (name, image, expected) in [
        ("web", "b", "1 first, 2 second"),
        ("web", "a", "2 second, 3 first"),
        ("web", "c", "1 first, 2 second, 3 third"),
        ("other", "b", "1 first, 2 second"),
    ] {
        let mut story = canary();
        orphan(&mut story, "web");
        assert_eq!(orphan_count(&story), 2);
        apply(&mut story, name, image, "third");
        assert_eq!((history(&story, name).as_str(), orphan_count(&story)), (expected, 0));
        let set = &story.draft.state().sets[&key(name)];
        assert_eq!(set.current_revision, set.update_revision);
        story.change(Command::DeleteSet { set: key(name), orphan: false });
        assert_eq!(orphan_count(&story), 0);
    }
}

#[test]
fn a_canary_is_rolled_back_after_its_set_was_orphaned_in_any_way() {
    let web = object(ObjectKind::StatefulSet, "web");
    for finalizers in [&[][..], &[FINALIZER]] {
        let mut story = canary();
        let uid = story.uid("web-0");
        story.set_finalizers(&web, finalizers);
        story.delete(&web, Propagation::Orphan);
        if story.has(&web) {
            story.set_finalizers(&web, &[]);
        }
        apply(&mut story, "web", "b", "third");
        story.change(Command::UndoRollout { set: key("web"), to: None });
        story.rest();
        assert_eq!((story.images().as_str(), story.uid("web-0")), ("aa", uid));
    }
}

#[test]
fn orphans_that_no_set_selects_stay_until_they_are_deleted() {
    let mut story = canary();
    orphan(&mut story, "web");
    let mut spec = SetSpec { selector: labels(&[("app", "other")]), ..set(0) };
    Arc::make_mut(&mut spec.template).labels = spec.selector.clone();
    story.apply("web", spec);
    assert_eq!((history(&story, "web").as_str(), orphan_count(&story)), ("1 ", 2));
    let first = story.draft.state().keys(KIND, None).next().unwrap();
    story.delete(&(KIND, first), Propagation::Unsaid);
    assert_eq!(orphan_count(&story), 1);
}

#[test]
fn the_orphans_of_two_sets_get_different_numbers() {
    let mut story = canary();
    apply(&mut story, "other", "c", "third");
    orphan(&mut story, "web");
    orphan(&mut story, "other");
    apply(&mut story, "web", "b", "fourth");
    assert_eq!(history(&story, "web"), "1 first, 2 third, 3 second");
}

#[test]
fn a_corrected_template_heals_a_parallel_set_under_any_budget() {
    for (replicas, max_unavailable) in [(3, 1), (3, 2), (3, 3), (5, 2)] {
        let mut story = like_kubernetes();
        story.broken_images.insert("x".to_owned());
        for image in ["x", "a", "x", "b"] {
            story.apply("web", parallel(replicas, image, 0, max_unavailable));
            story.rest();
            let is_healed = story.images() == image.repeat(replicas as usize);
            assert!(image == "x" || is_healed, "{max_unavailable} of {replicas}: {}", story.images());
        }
    }
}

#[test]
fn the_current_revision_stays_under_on_delete() {
    let mut story = like_kubernetes();
    for image in ["a", "b"] {
        story.apply("web", SetSpec { update: UpdateStrategy::OnDelete, template: template(image), ..set(1) });
        story.delete_pod("web-0");
        story.rest();
    }
    let set = &story.draft.state().sets[&key("web")];
    assert_eq!((story.images().as_str(), &set.current_revision), ("b", &set.revisions[0].name));
}
