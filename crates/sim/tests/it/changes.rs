//! In the logs of simulated clusters under faults, the fold of the public changes equals the objects of each state.

use api::v1::StateChange;
use domain::id::Key;
use domain::record::StoreExt as _;
use domain::{Batch, Event, State};
use resources::changes::Transition;
use resources::{Definitions, Form, Item, View, changes, secrets, to_text};
use sim::{focus, generate};
use std::collections::{BTreeMap, BTreeSet};

/// The JSON of each object, by its kind, namespace and name.
type Objects = BTreeMap<[String; 3], String>;

/// The objects as `Objects.Get` shows them for the past.
fn shown(state: &State) -> Objects {
    let (mut state, mut objects) = (state.clone(), Objects::new());
    secrets::hide_in_state(&mut state);
    for resource in
        Definitions::default().all(&state).iter().filter(|_| domain::status::NOTED_SINCE <= state.event_level)
    {
        let (view, stores) =
            (View::new(resource, Form::Object, &state.cluster), [Some(resource.row.store), resource.derived]);
        for key in
            stores.into_iter().flatten().flat_map(|store| store.by_key(&state, &Key::default())).map(|one| one.key)
        {
            let Some(item) = resource.find_record(&state, &key).map(Item::Record) else { continue };
            let place =
                [resource.kind.expect("each has one").to_string(), key.namespace.to_string(), key.name.to_string()];
            objects.entry(place).or_insert_with(|| to_text(&view.single(&item, item.version(), 0)));
        }
    }
    objects
}

fn fold(objects: &mut Objects, transitions: &[Transition]) {
    for StateChange { r#type, kind, namespace, name, json, .. } in transitions.iter().flat_map(Transition::changes) {
        let place = [kind, namespace, name];
        match r#type.as_str() {
            "DELETED" => assert_eq!(objects.remove(&place), Some(json)),
            _ => assert_eq!(objects.insert(place.clone(), json).is_none(), r#type == "ADDED", "{place:?}"),
        }
    }
}

/// The clients of the simulator store bare numbers, which the API would refuse.
fn with_json_bodies(batch: &Batch) -> Batch {
    let mut batch = batch.clone();
    for event in &mut batch.events {
        if let Event::StoredApplied { body, .. } = event
            && !body.0.starts_with(b"{")
        {
            *body = "{}".to_owned().into();
        }
    }
    batch
}

#[test]
fn the_fold_of_the_changes_is_the_state_at_each_revision() {
    let mut kinds = BTreeSet::new();
    let scenarios = [generate::scenario, focus::objects, focus::jobs, focus::csi, focus::namesakes, focus::copies];
    for (seed, scenario) in (1..).zip(scenarios) {
        let (definitions, mut before, mut folded) = (Definitions::default(), State::default(), Objects::new());
        for batch in crate::watched::log(&scenario(seed)).iter().map(|(batch, _)| with_json_bodies(batch)) {
            let mut after = before.clone();
            assert!(after.apply_batch(&batch));
            fold(&mut folded, &changes::of_batch(&definitions, &batch, [&before, &after]));
            let expected = shown(&after);
            for place in folded.keys().chain(expected.keys()) {
                assert_eq!(folded.get(place), expected.get(place), "seed {seed}: {place:?} after {batch:#?}");
                kinds.insert(place[0].clone());
            }
            before = after;
        }
        let mut listed = Objects::new();
        fold(&mut listed, &changes::of_state(&definitions, &before));
        assert_eq!(listed, folded, "seed {seed}");
    }
    assert!(15 <= kinds.len(), "{kinds:?}");
}
