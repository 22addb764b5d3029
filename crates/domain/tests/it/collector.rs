//! Owners and finalizers: the collector deletes the dependents of an owner as a user would, and never by force.

use crate::story::objects::{FINALIZER, Object, apply_claim, apply_stored, bounds, object, workload};
use crate::story::{Story, key, set, template};
use domain::extra::{FOREGROUND, ORPHAN, Owner, Propagation};
use domain::id::{Key, Uid};
use domain::object::VolumePhase;
use domain::spec::{ClaimRetention, Labels, Reclaim, Retention, SetSpec, VolumeSpec};
use domain::why::Exit;
use domain::{Command, Event, ObjectKind, Reason, Rejection, StoredKind};

/// Each of the three roles owns the next one.
fn chain() -> (Story, [Object; 3]) {
    let mut story = Story::at_newest_level();
    let roles = story.make_roles(["a", "b", "c"]);
    story.own(&roles[1], &roles[0]);
    story.own(&roles[2], &roles[1]);
    (story, roles)
}

fn removals(story: &Story) -> Vec<String> {
    story.order_of(|event| event.is_removal().then(|| event.object().1))
}

/// A set of two pods, whose claims go with it.
fn with_set() -> (Story, Object) {
    let mut story = Story::at_newest_level();
    let retention = ClaimRetention { when_deleted: Retention::Delete, ..ClaimRetention::default() };
    story.apply("web", SetSpec { retention, ..set(2) });
    story.rest();
    (story, object(ObjectKind::StatefulSet, "web"))
}

/// The claim `files`, and its volume.
fn with_volume() -> (Story, Object, Object) {
    let mut story = Story::at_newest_level();
    story.change(apply_claim(key("files")));
    let volume =
        object(ObjectKind::PersistentVolume, story.draft.state().volumes.keys().next().expect("it is made").as_str());
    (story, object(ObjectKind::PersistentVolumeClaim, "files"), volume)
}

/// Applies the only volume again, with the policy `Retain`.
fn retain(story: &mut Story, drops_claim: bool) {
    let (volume, record) = story.draft.state().volumes.iter().next().expect("there is a volume");
    let claim = record.spec.claim.clone().filter(|_| !drops_claim);
    let (volume, spec) = (volume.clone(), VolumeSpec { reclaim: Reclaim::Retain, claim, ..record.spec.clone() });
    story.change(Command::ApplyVolume { volume, labels: Labels::new(), annotations: Labels::new(), spec, drops_claim });
}

#[test]
fn dependents_go_after_their_owner_in_the_background_and_before_it_in_the_foreground() {
    for (propagation, order) in [(Propagation::Background, ["a", "b", "c"]), (Propagation::Foreground, ["c", "b", "a"])]
    {
        let (mut story, [a, ..]) = chain();
        story.delete(&a, propagation);
        assert_eq!(removals(&story), order);
    }
}

#[test]
fn orphans_stay_and_name_their_owner_no_longer() {
    let (mut story, [a, b, c]) = chain();
    story.delete(&a, Propagation::Orphan);
    assert_eq!(removals(&story), ["a"]);
    assert_eq!([b, c].map(|(kind, key)| story.draft.state().meta(kind, &key).unwrap().owners().len()), [0, 1]);
}

#[test]
fn a_deletion_in_the_foreground_waits_for_the_finalizers_of_a_dependent() {
    let (mut story, [a, b, c]) = chain();
    story.set_finalizers(&c, &[FINALIZER]);
    story.delete(&a, Propagation::Foreground);
    assert!([&a, &b, &c].iter().all(|role| story.is_deleting(role)));
    let why = story.why(&a);
    assert_eq!((why.reason, why.blocking), (Reason::WaitsForDependent, Some(c.clone())));
    assert_eq!(why.exits, [Exit::RemoveFinalizers("role", key("c"))]);
    story.set_finalizers(&c, &[]);
    assert_eq!(removals(&story), ["c", "b", "a"]);
}

#[test]
fn owners_that_wait_for_each_other_are_named_as_a_circle() {
    let (mut story, [a, b, c]) = chain();
    story.set_finalizers(&c, &[FINALIZER]);
    story.delete(&a, Propagation::Foreground);
    story.own(&a, &b);
    story.set_finalizers(&c, &[]);
    let why = story.why(&a);
    assert!(why.sentence.ends_with("a circle of owners, in which none can go first: role a, role b"), "{why:?}");
    assert_eq!(why.exits, [Exit::DeleteInBackground("role", key("a"))]);
    story.delete(&a, Propagation::Background);
    assert_eq!(removals(&story), ["c", "a", "b"]);
}

#[test]
fn a_claim_and_a_pod_name_the_dependent_that_they_wait_for() {
    let (with_claim, claim, _) = with_volume();
    let owners = [(with_claim, claim), (with_set().0, object(ObjectKind::Pod, "web-0"))];
    for (mut story, owner) in owners {
        let [dependent] = story.make_roles(["dependent"]);
        story.own(&dependent, &owner);
        story.set_finalizers(&dependent, &[FINALIZER]);
        story.delete(&owner, Propagation::Foreground);
        story.rest();
        let why = story.why(&owner);
        assert_eq!(why.blocking, Some(dependent.clone()), "{why:?}");
        assert_eq!(why.exits, [Exit::RemoveFinalizers("role", key("dependent"))]);
    }
}

#[test]
fn only_a_blocking_reference_that_leads_to_the_owner_delays_it() {
    let mut story = Story::at_newest_level();
    let [owner, lenient] = story.make_roles(["owner", "lenient"]);
    story.set_finalizers(&lenient, &[FINALIZER]);
    story.set_owners(&lenient, vec![Owner { blocks_deletion: None, ..story.reference(&owner) }]);
    // An object without a namespace cannot have an owner in one.
    let outside = object(ObjectKind::Stored(StoredKind::ClusterRole), "outside");
    story.change(apply_stored(&outside, "{}"));
    story.own(&outside, &owner);
    story.delete(&owner, Propagation::Foreground);
    assert!(!story.has(&owner) && story.is_deleting(&lenient));
    assert!(story.has(&outside) && !story.is_deleting(&outside));
}

#[test]
fn an_owner_with_a_finalizer_keeps_its_dependents_and_takes_no_further_finalizer() {
    let (mut story, [a, b, _]) = chain();
    story.set_finalizers(&a, &[FINALIZER]);
    story.delete(&a, Propagation::Background);
    assert!(story.is_deleting(&a) && !story.is_deleting(&b) && story.has(&b));
    assert!(story.why(&a).sentence.contains(FINALIZER));
    let more = Command::SetFinalizers { kind: a.0, object: a.1.clone(), finalizers: vec!["other".into()] };
    assert!(matches!(story.submit(more), Err(Rejection::Invalid { field: "metadata.finalizers", .. })));
    story.set_finalizers(&a, &[]);
    assert_eq!(removals(&story), ["a", "b", "c"]);
}

#[test]
fn an_object_with_two_owners_goes_with_the_last() {
    for propagation in [Propagation::Background, Propagation::Foreground] {
        let mut story = Story::at_newest_level();
        let [one, other, shared] = story.make_roles(["one", "other", "shared"]);
        story.set_owners(&shared, vec![story.reference(&one), story.reference(&other)]);
        story.delete(&one, propagation);
        assert_eq!(removals(&story), ["one"]);
        assert_eq!(story.draft.state().meta(shared.0, &shared.1).unwrap().owners(), [story.reference(&other)]);
        story.delete(&other, propagation);
        assert!(!story.has(&shared));
    }
}

#[test]
fn an_owner_of_an_unknown_kind_keeps_its_dependent() {
    let (mut story, [a, b, _]) = chain();
    let unknown = Owner { kind: "Database".into(), name: "main".into(), foreign_uid: "1".into(), ..Owner::default() };
    story.set_owners(&b, vec![story.reference(&a), unknown]);
    story.delete(&a, Propagation::Background);
    assert_eq!(removals(&story), ["a"]);
}

#[test]
fn a_new_object_with_the_name_of_an_owner_is_not_that_owner() {
    let mut story = Story::at_newest_level();
    let [owner, dependent] = story.make_roles(["owner", "dependent"]);
    let former = story.reference(&owner);
    story.delete(&owner, Propagation::Background);
    story.make_roles(["owner"]);
    story.set_owners(&dependent, vec![former]);
    assert!(story.has(&owner) && !story.has(&dependent));
}

#[test]
fn objects_that_own_each_other_stay_until_one_is_deleted() {
    for propagation in [Propagation::Background, Propagation::Foreground] {
        let (mut story, [a, _, c]) = chain();
        story.own(&a, &c);
        story.set_finalizers(&c, &[FOREGROUND]);
        assert!(removals(&story).is_empty());
        story.delete(&a, propagation);
        assert_eq!(removals(&story).len(), 3, "{propagation:?}");
    }
    let (mut story, [a, ..]) = chain();
    story.own(&a, &a);
    story.delete(&a, Propagation::Foreground);
    assert_eq!(removals(&story), ["c", "b", "a"]);
}

#[test]
fn a_set_with_a_finalizer_keeps_its_pods_and_claims_and_makes_no_more() {
    let (mut story, web) = with_set();
    story.set_finalizers(&web, &[FINALIZER]);
    story.change(Command::DeleteSet { set: key("web"), orphan: false });
    story.delete_pod("web-1");
    story.rest();
    assert_eq!((story.names(), story.draft.state().claims.len()), (vec!["web-0".to_owned()], 2));
    story.set_finalizers(&web, &[]);
    story.rest();
    assert!(story.names().is_empty() && story.draft.state().claims.is_empty());
}

#[test]
fn a_set_that_orphans_its_pods_saves_their_claims_whatever_finalizers_it_has() {
    for finalizers in [&[][..], &[FINALIZER], &[FOREGROUND, ORPHAN]] {
        let (mut story, web) = with_set();
        story.set_finalizers(&web, finalizers);
        story.delete(&web, if finalizers.contains(&ORPHAN) { Propagation::Unsaid } else { Propagation::Orphan });
        if finalizers == [FINALIZER] {
            story.set_finalizers(&web, &[]);
        }
        story.rest();
        assert!(!story.has(&web), "{finalizers:?}");
        assert_eq!((story.names().len(), story.draft.state().claims.len()), (2, 2));
    }
}

#[test]
fn a_claim_with_another_owner_outlives_its_set_and_a_scale_down_and_goes_with_that_owner() {
    let scale_down = Command::ScaleSet { set: key("web"), replicas: 0, current: None, force_unready: false };
    for command in [Command::DeleteSet { set: key("web"), orphan: false }, scale_down] {
        let mut story = Story::at_newest_level();
        let retention = ClaimRetention { when_deleted: Retention::Delete, when_scaled: Retention::Delete };
        story.apply("web", SetSpec { retention, ..set(2) });
        story.rest();
        let [owner] = story.make_roles(["owner"]);
        let [plain, owned] = ["www-web-0", "www-web-1"].map(|name| object(ObjectKind::PersistentVolumeClaim, name));
        story.set_owners(&owned, vec![Owner { is_controller: Some(true), ..story.reference(&owner) }]);
        story.change(command);
        story.rest();
        assert!(story.names().is_empty() && !story.has(&plain));
        assert!(story.has(&owned) && !story.is_deleting(&owned));
        story.delete(&owner, Propagation::Background);
        assert!(!story.has(&owned));
    }
}

#[test]
fn a_pod_that_is_deleted_in_the_foreground_takes_along_the_claim_that_it_owns_and_uses() {
    let mut story = Story::at_newest_level();
    story.apply("web", set(2));
    story.rest();
    let (pod, claim) = (object(ObjectKind::Pod, "web-1"), object(ObjectKind::PersistentVolumeClaim, "www-web-1"));
    story.set_owners(&claim, vec![story.reference(&pod)]);
    story.delete(&pod, Propagation::Foreground);
    assert!(story.is_deleting(&claim) && removals(&story).is_empty(), "the pod still runs");
    story.rest();
    assert_eq!(removals(&story)[..1], ["www-web-1"]);
    assert!(story.has(&pod) && !story.is_deleting(&pod) && !story.is_deleting(&claim));
}

#[test]
fn a_claim_that_is_to_go_with_its_set_outlives_an_owner_that_is_not_its_controller() {
    let (mut story, web) = with_set();
    let ([owner], claim) = (story.make_roles(["owner"]), object(ObjectKind::PersistentVolumeClaim, "www-web-1"));
    story.own(&claim, &owner);
    story.delete(&owner, Propagation::Background);
    assert!(story.has(&claim) && !story.is_deleting(&claim));
    story.delete(&web, Propagation::Background);
    story.rest();
    assert!(!story.has(&claim));
}

#[test]
fn a_set_goes_with_its_owner_and_its_pod_only_with_the_set() {
    let (mut story, web) = with_set();
    let [of_set, of_pod] = story.make_roles(["of-set", "of-pod"]);
    story.own(&web, &of_set);
    story.own(&object(ObjectKind::Pod, "web-0"), &of_pod);
    story.delete(&of_pod, Propagation::Background);
    assert!(story.pod("web-0").is_some_and(|pod| pod.deletion.is_none() && pod.meta.owners().is_empty()));
    story.delete(&of_set, Propagation::Foreground);
    assert!(story.is_deleting(&of_set) && story.is_deleting(&web));
    story.rest();
    assert!(!story.has(&of_set) && story.names().is_empty() && story.draft.state().claims.is_empty());
}

#[test]
fn a_held_pod_stays_held_and_keeps_its_owners_and_its_claim() {
    let (mut story, web) = with_set();
    let [owner] = story.make_roles(["owner"]);
    let claim = object(ObjectKind::PersistentVolumeClaim, "www-web-1");
    story.own(&web, &owner);
    story.own(&claim, &owner);
    story.partition(&story.node_of("web-1"));
    story.delete(&owner, Propagation::Foreground);
    story.rest();
    story.pass(3_600_000);
    assert_eq!(story.names(), ["web-1"]);
    assert!([&owner, &web, &claim].iter().all(|object| story.is_deleting(object)));
    assert!(!story.log.iter().any(|event| matches!(event, Event::PodDeletionRequested { is_forced: true, .. })));
    assert!(story.why(&web).exits.contains(&Exit::ForceDelete(key("web-1"))));
    story.force_delete("web-1");
    assert!(![&owner, &web, &claim].iter().any(|object| story.has(object)));
}

#[test]
fn a_deployment_is_deleted_with_each_propagation() {
    let web = object(ObjectKind::Deployment, "web");
    for (propagation, stays, left) in
        [(Propagation::Background, false, ""), (Propagation::Foreground, true, ""), (Propagation::Orphan, false, "aa")]
    {
        let mut story = Story::deployed(workload(2, "a", bounds(1, 0)));
        story.delete(&web, propagation);
        assert_eq!(story.has(&web), stays, "{propagation:?}");
        story.rest();
        assert_eq!((story.has(&web), story.images().as_str()), (false, left));
    }
}

#[test]
fn a_node_can_own_objects_and_has_neither_owners_nor_finalizers() {
    let mut story = Story::at_newest_level();
    let ([lease], node) = (story.make_roles(["lease"]), object(ObjectKind::Node, "n1"));
    let (kind, object) = node.clone();
    let owned = Command::SetOwners { kind, object: object.clone(), owners: vec![story.reference(&lease)] };
    let kept = Command::SetFinalizers { kind, object, finalizers: vec![FINALIZER.into()] };
    assert!(story.submit(owned).is_err() && story.submit(kept).is_err());
    story.own(&lease, &node);
    story.delete(&node, Propagation::Background);
    assert!(!story.has(&lease));
}

#[test]
fn a_bare_pod_goes_with_its_owner_after_its_grace() {
    let mut story = Story::at_newest_level();
    let [owner] = story.make_roles(["owner"]);
    story.change(Command::ApplyPod { pod: key("one"), template: template("a") });
    story.own(&object(ObjectKind::Pod, "one"), &owner);
    story.delete(&owner, Propagation::Background);
    assert_eq!(story.pod("one").and_then(|pod| pod.deletion.as_ref()).map(|deletion| deletion.grace_ms), Some(30_000));
}

#[test]
fn the_finalizer_of_a_volume_keeps_its_storage_after_its_claim() {
    let (mut story, claim, volume) = with_volume();
    story.set_finalizers(&volume, &[FINALIZER]);
    story.delete(&claim, Propagation::Background);
    story.rest();
    assert_eq!(
        story.draft.state().volumes.values().map(|volume| volume.phase).collect::<Vec<_>>(),
        [VolumePhase::Released]
    );
    assert_eq!(story.why(&volume).reason, Reason::Finalizing);
    story.set_finalizers(&volume, &[]);
    story.rest();
    assert!(!story.has(&volume));
}

#[test]
fn a_bound_volume_that_is_deleted_waits_for_its_claim() {
    let (mut story, claim, volume) = with_volume();
    retain(&mut story, false);
    story.delete(&volume, Propagation::Background);
    assert_eq!(story.why(&volume).blocking, Some(claim.clone()));
    story.delete(&claim, Propagation::Background);
    assert!(!story.has(&volume));
    assert!(!story.log.iter().any(|event| matches!(event, Event::VolumeDeletionRequested { .. })));
}

#[test]
fn a_volume_that_is_freed_keeps_its_finalizers_and_gets_no_claim_once_it_is_deleted() {
    let (mut story, claim, volume) = with_volume();
    retain(&mut story, false);
    story.set_finalizers(&volume, &[FINALIZER]);
    story.delete(&claim, Propagation::Background);
    retain(&mut story, true);
    story.delete(&volume, Propagation::Background);
    assert!(story.is_deleting(&volume));
    story.change(apply_claim(key("next")));
    let bound = story.draft.state().claims[&key("next")].volume.clone().unwrap();
    assert_ne!(Key::cluster_wide(bound.as_str()), volume.1);
}

#[test]
fn a_volume_whose_storage_is_being_removed_gets_no_finalizer() {
    let (mut story, claim, volume) = with_volume();
    story.delete(&claim, Propagation::Background);
    story.log.clear();
    story.delete(&volume, Propagation::Foreground);
    assert_eq!(story.log, []);
    assert!(story.why(&volume).sentence.contains("removed its storage"));
}

/// A set with claims whose template has these owners.
fn set_with_owned_claims(replicas: u32, owners: Vec<Owner>) -> SetSpec {
    let mut spec = set(replicas);
    spec.claim_templates[0].metadata.owners = owners;
    spec
}

fn owners_of_claim(story: &Story, name: &str) -> Vec<Owner> {
    story.draft.state().claims[&key(name)].meta.owners().to_vec()
}

#[test]
fn a_claim_gets_the_owners_of_its_template_that_exist() {
    let mut story = Story::at_newest_level();
    let [there, gone] = story.make_roles(["there", "gone"]);
    let (own, former) = (story.reference(&there), story.reference(&gone));
    story.delete(&gone, Propagation::Background);
    let as_written = Owner {
        uid: Uid(0),
        foreign_uid: domain::uid_text(&story.draft.state().cluster, own.uid).into(),
        ..own.clone()
    };
    let unknown = Owner { kind: "Queue".into(), known: None, ..own.clone() };
    let incomplete = Owner { api_version: "".into(), ..own.clone() };
    let [first, second] =
        story.make_roles(["first", "second"]).map(|role| Owner { is_controller: Some(true), ..story.reference(&role) });
    let owners = vec![former, as_written, unknown, incomplete, first.clone(), second, Owner::default()];
    story.apply("web", set_with_owned_claims(1, owners));
    story.rest();
    assert_eq!(owners_of_claim(&story, "www-web-0"), [own, first]);
    let state = story.draft.state();
    assert_eq!(domain::why::missing_owners(state, &key("web"), &state.sets[&key("web")].spec).len(), 5);
}

#[test]
fn a_claim_gets_no_more_owners_of_its_template_than_an_object_may_have() {
    let mut story = Story::at_newest_level();
    let [role] = story.make_roles(["role"]);
    let own = story.reference(&role);
    let long = Owner { api_version: format!("{}{}", own.api_version, "1".repeat(317)).into(), ..own.clone() };
    story.apply("web", set_with_owned_claims(1, [vec![long], vec![own.clone(); 100]].concat()));
    story.rest();
    assert_eq!(owners_of_claim(&story, "www-web-0"), vec![own; 99]);
}

#[test]
fn an_owner_that_keeps_claims_against_the_retention_policy_is_named() {
    let (kept, deleted) = (Retention::Retain, Retention::Delete);
    for (when_scaled, when_deleted, is_warned) in [(deleted, kept, true), (kept, deleted, true), (kept, kept, false)] {
        let mut story = Story::at_newest_level();
        let [role] = story.make_roles(["keeper"]);
        let retention = ClaimRetention { when_scaled, when_deleted };
        story.apply("web", SetSpec { retention, ..set_with_owned_claims(2, vec![story.reference(&role)]) });
        story.rest();
        let state = story.draft.state();
        let warnings = domain::why::missing_owners(state, &key("web"), &state.sets[&key("web")].spec).concat();
        assert_eq!(warnings.contains(r#"the owner "keeper""#), is_warned, "{warnings}");
        let is_named = |story: &Story, claim| {
            let why = domain::explain(story.draft.state(), ObjectKind::PersistentVolumeClaim, &key(claim)).unwrap();
            why.sentence.contains(r#"the owner "keeper""#)
        };
        story.scale("web", 1);
        story.rest();
        assert!(is_named(&story, "www-web-1"));
        story.delete(&object(ObjectKind::StatefulSet, "web"), Propagation::Background);
        story.rest();
        assert!(is_named(&story, "www-web-0"));
    }
}

#[test]
fn a_set_that_outlives_the_owner_of_its_claims_makes_the_next_ones_without_it() {
    for propagation in [Propagation::Background, Propagation::Foreground] {
        let mut story = Story::at_newest_level();
        let [owner, other] = story.make_roles(["owner", "other"]);
        story.own(&other, &owner);
        story.set_finalizers(&other, &[FINALIZER]);
        story.apply("web", set_with_owned_claims(1, vec![story.reference(&owner)]));
        story.rest();
        story.delete(&owner, propagation);
        assert!(story.is_deleting(&object(ObjectKind::PersistentVolumeClaim, "www-web-0")), "its pod keeps it");
        story.scale("web", 2);
        story.delete(&object(ObjectKind::Pod, "web-0"), Propagation::Unsaid);
        story.rest();
        assert_eq!(["www-web-0", "www-web-1"].map(|claim| owners_of_claim(&story, claim)), [[], []]);
    }
}
