//! The changes that a batch makes to the objects of every kind, as clients see them. Folding them gives the objects of each state.
//!
//! Each kind has one form here: the preferred version of a custom kind, and `v1` for an Event. The Events that are derived from the
//! log are left out, and so are the values of Secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::v1;
use domain::change::Pending;
use domain::id::{Key, Name, Revision};
use domain::record::{Record, Store, StoreExt as _};
use domain::status::NOTED_SINCE;
use domain::{Batch, ObjectKind, State, StoredKind};

use crate::custom::DEFINITION;
use crate::{Definitions, Form, Item, Resource, View, secrets, to_text};

/// An object before and after a batch. It is cheap until it is rendered.
#[derive(Clone, Debug)]
pub struct Transition {
    /// Its kind.
    pub kind: ObjectKind,
    /// Its namespace and name.
    pub key: Key,
    cluster: Name,
    before: Option<Version>,
    after: Option<Version>,
}

#[derive(Clone, Debug)]
struct Version {
    resource: Arc<Resource>,
    record: Record,
}

/// The records before and after a batch, for each place that it has changed.
type Changed = BTreeMap<(Store, Key), [Option<Record>; 2]>;

/// The objects that a batch may have changed. `states` are those before and after it.
#[must_use]
pub fn of_batch(definitions: &Definitions, batch: &Batch, states: [&State; 2]) -> Vec<Transition> {
    let Some(pending) = Pending::of(states[0], batch) else { return compare(definitions, states, |_| true) };
    let mut changed = Changed::new();
    for change in pending.into_changes(states[1]) {
        let place = (change.record().store(), change.record().key.clone());
        changed.entry(place).or_insert([change.before, None])[1] = change.after;
    }
    // A definition gives its objects their version and their defaults.
    let is_redefined = changed.keys().any(|(store, _)| *store == Store::Stored(DEFINITION));
    let has_custom = changed.keys().any(|(store, _)| matches!(store, Store::Stored(StoredKind::Custom(_))));
    let custom = (has_custom && !is_redefined).then(|| definitions.all(states[1]));
    let resources = custom.as_deref().unwrap_or(Resource::all());
    let mut objects = BTreeMap::new();
    for (store, key) in changed.keys() {
        for resource in resources.iter().filter(|one| one.row.store == *store || one.derived == Some(*store)) {
            objects.entry((kind_of(resource), key)).or_insert(resource);
        }
    }
    let transition = |((kind, key), resource): ((ObjectKind, &Key), &Arc<Resource>)| {
        let [before, after] = [0, 1].map(|side| {
            // Some derived objects take long to find.
            let find = |store: Store| match changed.get(&(store, key.clone())) {
                Some(records) => records[side].clone(),
                None => store.find(states[side], key),
            };
            let derived = || find(resource.derived?).filter(|record| Item::Record(record.clone()).is_shown());
            find(resource.row.store).or_else(derived).map(|record| Version { resource: Arc::clone(resource), record })
        });
        Transition { kind, key: key.clone(), cluster: states[1].cluster.clone(), before, after }
    };
    let mut transitions: Vec<_> = objects.into_iter().map(transition).collect();
    if is_redefined {
        transitions.extend(compare(definitions, states, Resource::is_custom));
    }
    transitions
}

/// All objects of a state, as new ones.
#[must_use]
pub fn of_state(definitions: &Definitions, state: &State) -> Vec<Transition> {
    compare(definitions, [&State::default(), state], |_| true)
}

/// The object that the event with a revision is about. `states` are those before and after its batch.
#[must_use]
pub fn of_event(definitions: &Definitions, event: (Revision, &domain::Event), states: [&State; 2]) -> Transition {
    let (revision, (kind, key)) = (event.0, event.1.object());
    let [mut before, mut after] = states.map(|state| {
        let custom = matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))).then(|| definitions.all(state));
        let resource = custom.as_deref().unwrap_or(Resource::all()).iter().find(|one| one.kind == Some(kind))?;
        let record = resource.find_record(state, &key).filter(|_| NOTED_SINCE <= state.event_level)?;
        Some(Version { resource: Arc::clone(resource), record })
    });
    // The batch may have replaced the object. An identity is the revision that has made it.
    if let Some((old, new)) = before.as_ref().zip(after.as_ref())
        && old.record.identity() != new.record.identity()
    {
        *(if revision.0 < new.record.identity() { &mut after } else { &mut before }) = None;
    }
    Transition { kind, key, cluster: states[1].cluster.clone(), before, after }
}

/// Pairs all objects of some resources in two states.
fn compare(definitions: &Definitions, states: [&State; 2], is_wanted: fn(&Resource) -> bool) -> Vec<Transition> {
    let mut pairs: BTreeMap<(ObjectKind, Key), [Option<Version>; 2]> = BTreeMap::new();
    // Below that level, no kind is served.
    for (side, state) in states.into_iter().enumerate().filter(|(_, state)| NOTED_SINCE <= state.event_level) {
        let mut kinds = BTreeSet::new();
        for resource in definitions.all(state).iter().filter(|one| is_wanted(one) && kinds.insert(kind_of(one))) {
            // A written object hides a derived one of its name.
            for store in resource.derived.into_iter().chain([resource.row.store]) {
                for record in store.by_key(state, &Key::default()).filter(|one| Item::Record(one.clone()).is_shown()) {
                    let pair = pairs.entry((kind_of(resource), record.key.clone())).or_default();
                    pair[side] = Some(Version { resource: Arc::clone(resource), record });
                }
            }
        }
    }
    let cluster = &states[1].cluster;
    let transition = |((kind, key), [before, after]): ((ObjectKind, Key), [Option<Version>; 2])| Transition {
        kind,
        key,
        cluster: cluster.clone(),
        before,
        after,
    };
    pairs.into_iter().map(transition).collect()
}

fn kind_of(resource: &Resource) -> ObjectKind {
    resource.kind.expect("invariant: each resource of the Kubernetes API has a store for written objects")
}

impl Transition {
    /// The resource that says who may read it. `None` if there is no object.
    #[must_use]
    pub fn resource(&self) -> Option<&Resource> {
        self.after.as_ref().or(self.before.as_ref()).map(|version| &*version.resource)
    }

    /// Its changes in a watch: none if it looks the same, and two if another object has taken its name.
    #[must_use]
    pub fn changes(&self) -> Vec<v1::StateChange> {
        let change = |r#type: &str, json, before, after| v1::StateChange {
            r#type: r#type.to_owned(),
            kind: self.kind.to_string(),
            namespace: self.key.namespace.to_string(),
            name: self.key.name.to_string(),
            json,
            secret_keys: secret_keys(before, after),
        };
        match (self.before.as_ref(), self.after.as_ref()) {
            (Some(old), Some(new)) if old.record.identity() == new.record.identity() => {
                let json = self.render(new);
                let is_same = old.record.version() == new.record.version() && self.render(old) == json;
                Vec::from_iter((!is_same).then(|| change("MODIFIED", json, Some(old), Some(new))))
            }
            (old, new) => {
                let deleted = old.map(|old| change("DELETED", self.render(old), Some(old), None));
                deleted.into_iter().chain(new.map(|new| change("ADDED", self.render(new), None, Some(new)))).collect()
            }
        }
    }

    /// Both versions, without the revisions of a difference.
    #[must_use]
    pub fn difference(&self) -> v1::Difference {
        let (old, new) = (self.before.as_ref(), self.after.as_ref());
        let [before, after] = [old, new].map(|version| version.map(|one| self.render(one)).unwrap_or_default());
        v1::Difference { before, after, secret_keys: secret_keys(old, new), ..v1::Difference::default() }
    }

    fn render(&self, Version { resource, record }: &Version) -> String {
        let item = Item::Record(secrets::hidden(record.clone()));
        to_text(&View::new(resource, Form::Object, &self.cluster).single(&item, item.version(), 0))
    }
}

fn secret_keys(before: Option<&Version>, after: Option<&Version>) -> Vec<String> {
    secrets::changed_keys([before, after].map(|version| version.map(|version| &version.record)))
}
