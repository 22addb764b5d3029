//! The changes of objects that a batch makes: each object before and after it. Every server finds the same ones.
//!
//! No event may change two objects of one store, because each change needs its own revision. An object that is replaced
//! within a batch has another identity, so it is deleted and then added.

use crate::event::{Batch, Event, revisions_of};
use crate::id::{Key, NodeName, Revision, RevisionName, VolumeName};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::record::{Record, Store, StoreExt as _};
use crate::state::State;
use crate::status::{NOTED_SINCE, Status};
use domain_types::store::store_of;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use mutants::{Mutant, is_on};

/// One object, before and after a batch. At least one of the two is there.
#[derive(Clone, Debug)]
pub struct Change {
    /// The revision of its last event in the batch, or of its removal. No two changes in one store have the same.
    pub revision: Revision,
    /// `None` if it is new.
    pub before: Option<Record>,
    /// `None` if it is gone.
    pub after: Option<Record>,
}

/// A change, as somebody sees it who selects some objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen {
    /// The object is new, or is selected now.
    Added,
    /// It stays selected.
    Modified,
    /// It is gone, or not selected any more.
    Deleted,
}

impl Change {
    /// The object after the batch, or else before it.
    #[must_use]
    pub fn record(&self) -> &Record {
        self.after.as_ref().or(self.before.as_ref()).expect("invariant: a change has an object")
    }

    /// The change for a watcher with a selector, and the object that it gets: a deleted one as it was last selected.
    pub fn seen_by(&self, selects: impl Fn(&Record) -> bool) -> Option<(Seen, &Record)> {
        let after = self.after.as_ref().filter(|record| selects(record));
        let before = self.before.as_ref().filter(|record| {
            selects(if self.after.is_some() && is_on(Mutant::SelectorIgnoresBefore) { self.record() } else { record })
        });
        match (before, after) {
            (None, Some(after)) => Some((Seen::Added, after)),
            (Some(_), Some(after)) => Some((Seen::Modified, after)),
            (Some(before), None) => Some((Seen::Deleted, before)),
            (None, None) => None,
        }
    }
}

/// Where the state has an object.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Place {
    Object(Store, Key),
    Attachment(VolumeName, NodeName),
    Revision(Key, RevisionName),
}

impl Place {
    fn node(node: &NodeName) -> Self {
        Self::Object(Store::Nodes, Key::cluster_wide(node.shared()))
    }

    fn find(&self, state: &State) -> Option<Record> {
        match self {
            Self::Object(store, key) => store.find(state, key),
            Self::Attachment(name, node) => {
                let volume = state.volumes.get(name).filter(|volume| volume.attachments.contains_key(node))?;
                Some(Record::attachment(name, volume, node))
            }
            Self::Revision(key, name) => {
                let set = state.sets.get(key)?;
                Some(Record::revision(key, set, set.revision(name)?))
            }
        }
    }
}

#[derive(Debug)]
struct Touched {
    /// The first event that removes an object from the place.
    removed_at: Option<Revision>,
    before: Option<Record>,
}

/// The objects that a batch is about to change.
#[derive(Debug)]
pub struct Pending(IndexMap<Place, Touched, RandomState>);

impl Pending {
    /// Looks at the state before a batch. Returns `None` if the batch has no list of changes: statuses are not noted yet, or one of
    /// its events changes many objects.
    #[must_use]
    pub fn of(state: &State, batch: &Batch) -> Option<Self> {
        let changes_all = |event: &Event| matches!(event, Event::RollCallBegan { .. } | Event::EventLevelRaised { .. });
        if state.event_level < NOTED_SINCE || batch.events.iter().any(changes_all) {
            return None;
        }
        let mut touched = IndexMap::with_capacity_and_hasher(batch.events.len(), RandomState::default());
        for (revision, event) in revisions_of(batch) {
            places(state, event, |place, is_removed| {
                let first_touch = |place: &Place| Touched { removed_at: None, before: place.find(state) };
                let object = touched.entry(place).or_insert_with_key(first_touch);
                object.removed_at = object.removed_at.or(is_removed.then_some(revision));
            });
        }
        Some(Self(touched))
    }

    /// The changes in the order of their revisions. `state` is the one after the batch.
    #[must_use]
    pub fn into_changes(self, state: &State) -> Vec<Change> {
        let mut changes = Vec::with_capacity(self.0.len());
        for (place, Touched { removed_at, mut before }) in self.0 {
            let after = place.find(state);
            let is_gone = |before: &mut Record| match &after {
                Some(after) => after.identity() != before.identity() && !is_on(Mutant::ChangeKeyedByName),
                None => true,
            };
            if let Some(revision) = removed_at
                && let Some(gone) = before.take_if(is_gone)
            {
                changes.push(Change { revision, before: Some(gone), after: None });
            }
            if let Some(revision) = after.as_ref().map(Record::version)
                && before.as_ref().map(Record::version) != Some(revision)
            {
                changes.push(Change { revision, before, after });
            }
        }
        changes.sort_unstable_by_key(|change| (change.revision, change.record().store()));
        changes
    }
}

/// Names each object that an event may change, and whether it removes that. `state` is the one before its batch.
fn places(state: &State, event: &Event, mut name: impl FnMut(Place, bool)) {
    match event {
        Event::PodCreated { set, .. } => name(Place::Object(Store::Sets, set.clone()), false),
        Event::PodBound { node, .. } => name(Place::node(node), false),
        Event::PodAdopted { pod, .. }
        | Event::PodReleased { pod, .. }
        | Event::PodRemoved { pod, .. }
        | Event::PodEnded { pod, .. } => {
            // A pod that the state lacks was made and bound in this batch, whose events name its set and its node.
            if let Some(record) = state.pods.get(pod) {
                name(Place::Object(Store::Sets, record.set_key(pod)), false);
                record.binding.iter().for_each(|binding| name(Place::node(&binding.node), false));
            }
        }
        Event::ClaimBound { volume, .. } => {
            name(Place::Object(Store::Volumes, Key::cluster_wide(volume.shared())), false)
        }
        Event::AttachmentRequested { volume, node, .. }
        | Event::VolumeAttached { volume, node, .. }
        | Event::AttachmentReleased { volume, node, .. } => {
            name(Place::Attachment(volume.clone(), node.clone()), matches!(event, Event::AttachmentReleased { .. }));
        }
        Event::RevisionTargeted { set, revision, .. } | Event::RevisionForgotten { set, revision } => {
            name(Place::Revision(set.clone(), revision.clone()), matches!(event, Event::RevisionForgotten { .. }));
        }
        Event::RevisionOrphaned { set, revision } | Event::RevisionAdopted { set, revision, .. } => {
            let is_orphaned = matches!(event, Event::RevisionOrphaned { .. });
            let orphan = Key::new(set.namespace.as_str(), revision.as_str());
            name(Place::Revision(set.clone(), revision.clone()), is_orphaned);
            name(Place::Object(Store::Stored(StoredKind::ControllerRevision), orphan), !is_orphaned);
        }
        Event::ServiceApplied { service, .. }
        | Event::ServiceRemoved { service }
        | Event::BuiltInApplied { kind: ObjectKind::Service, object: service }
        | Event::OwnersChanged { kind: ObjectKind::Service, object: service, .. }
        | Event::FinalizersChanged { kind: ObjectKind::Service, object: service, .. }
        | Event::DeletionRequested { kind: ObjectKind::Service, object: service }
        | Event::DetailsChanged { kind: ObjectKind::Service, object: service, .. }
        | Event::StatusNoted { object: service, status: Status::Endpoints } => {
            name(Place::Object(Store::Endpoints, service.clone()), event.is_removal());
        }
        _ => {}
    }
    let (kind, key) = event.object();
    if let Some(store) = store_of(kind) {
        name(Place::Object(store, key), event.is_removal());
    }
}

/// An object as a batch leaves it, or as it was when the batch removed it. `state` may be any state that has the object as the batch
/// found it. The statuses that the batch has noted are left out: as in Kubernetes, they follow the answer to a write.
#[must_use]
pub fn written_by(batch: &Batch, state: &State, kind: ObjectKind, key: &Key) -> Option<Record> {
    let (mut state, store) = (state.clone(), store_of(kind)?);
    state.at_ms = state.at_ms.max(batch.at_ms);
    let is_own = |event: &Event| event.object() == (kind, key.clone());
    let asked = batch.events.len().saturating_sub(batch.planned as usize);
    state.revision = batch.base;
    for (at, event) in batch.events.iter().enumerate() {
        // A request that removes a volume and makes it anew goes on.
        let is_last = || {
            asked <= at || !batch.events[at + 1..asked].iter().any(|later| matches!(later, Event::VolumeCreated { .. }))
        };
        if event.is_removal() && is_own(event) && is_last() {
            break;
        }
        match event {
            Event::StatusNoted { .. } => state.revision = event.revision_after(state.revision),
            _ => state.apply(event),
        }
    }
    store.find(&state, key)
}
