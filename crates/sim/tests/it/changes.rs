//! In the logs of simulated clusters under faults, the fold of the public changes equals the objects of each state.

use api::v1::StateChange;
use domain::State;
use domain::id::Key;
use domain::record::StoreExt as _;
use resources::changes::Transition;
use resources::{Definitions, Form, Item, View, changes, secrets, to_text};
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
            let place = [resource.kind.unwrap().to_string(), key.namespace.to_string(), key.name.to_string()];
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

#[test]
fn the_fold_of_the_changes_is_the_state_at_each_revision() {
    let mut kinds = BTreeSet::new();
    let seeds = std::env::var("SEEDS").map_or(8, |n| n.parse().unwrap());
    for seed in 1..=seeds {
        let (definitions, mut before, mut folded) = (Definitions::default(), State::default(), Objects::new());
        for (batch, after) in crate::watched::log(seed) {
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
