//! A watch with objects sends those that `api::watched` names for its events. In the logs of simulated clusters, every object that
//! differs between two revisions is among them.

use api::kinds::Kinds;
use api::manifest::Object;
use api::watched::{Changes, find, kinds, sources, with_former_copies};
use domain::config::ConfigKind;
use domain::id::Key;
use domain::{Batch, Maps, ObjectKind, State};
use sim::history::{Fact, What};
use sim::scenario::Scenario;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The batches of a run, each with the state after it.
pub(crate) fn log(scenario: &Scenario) -> Vec<(Arc<Batch>, State)> {
    let (mut log, mut state) = (Vec::new(), State::default());
    let ended = sim::run(scenario, &mut |fact: &Fact| {
        if let What::Applied { batch, .. } = &fact.what
            && state.apply_batch(batch)
        {
            log.push((Arc::clone(batch), state.clone()));
        }
        Ok(())
    });
    assert!(ended.violation.is_none(), "{:?}", ended.violation);
    log
}

fn objects(state: &State) -> BTreeMap<(ObjectKind, Key), Object> {
    // The kinds that are left out have no messages, so these watches do not carry them.
    let Maps {
        sets,
        pods,
        claims,
        volumes,
        classes,
        services,
        budgets,
        configs,
        nodes,
        namespaces: _,
        workloads: _,
        stored: _,
    } = state.maps();
    let names = nodes.keys().map(ToString::to_string).chain(volumes.keys().map(ToString::to_string));
    let names = names.chain(classes.keys().map(ToString::to_string)).map(|name| Key::cluster_wide(name.as_str()));
    let keys = pods.keys().chain(sets.keys()).chain(claims.keys()).chain(budgets.keys());
    let configs = configs.keys().map(|(_, key): &(ConfigKind, Key)| key);
    let keys = keys.chain(services.keys()).chain(configs).cloned().chain(names);
    let kinds = kinds(Kinds::built_in());
    let found = keys.flat_map(|key| {
        kinds.iter().filter_map(move |kind| {
            Some(((*kind, key.clone()), api::convert::record_to_wire(state, &find(state, *kind, &key)?)))
        })
    });
    found.filter(|((_, key), object)| key.namespace.as_str() == object.namespace()).collect()
}

#[test]
fn no_changed_object_is_missed() {
    let mut indirect_count = 0;
    for seed in 1..=8 {
        let log = log(&sim::generate::scenario(seed));
        let shown: Vec<_> = log.iter().map(|(_, state)| objects(state)).collect();
        for (to, from) in (1..log.len()).flat_map(|to| [(to, to - 1), (to, to.saturating_sub(2 + to % 9))]) {
            let (before, state) = (&log[from].1, &log[to].1);
            let events: Vec<_> = log[from + 1..=to].iter().flat_map(|(batch, _)| &batch.events).collect();
            let copies = with_former_copies(before);
            let changes =
                Changes { since: before.revision, had_former_copies: Some(&copies), events: events.clone(), state };
            let (old, new) = (&shown[from], &shown[to]);
            for object @ (kind, key) in old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key)) {
                if events.iter().any(|event| !event.is_note() && event.object() == *object) {
                    continue;
                }
                indirect_count += 1;
                let is_woken = *kind == ObjectKind::StatefulSet
                    || events.iter().any(|event| sources(*kind).contains(&event.object().0));
                assert!(
                    is_woken && changes.of_kind(*kind).contains(key),
                    "seed {seed}: {events:#?} changed {:#?} to {:#?}",
                    old.get(object),
                    new.get(object)
                );
            }
        }
    }
    assert!(1_000 < indirect_count, "{indirect_count}");
}
