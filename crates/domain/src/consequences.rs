//! Tells which events follow from a request. The log has the request id only in its first batch. For a change of a set, the later
//! events are found by the objects that they are about.

use crate::event::{Batch, Event};
use crate::id::{Key, Name, Ordinal, VolumeName};
use crate::object_kind::ObjectKind;
use crate::state::State;

/// Follows the consequences of one request through the batches of the log.
#[derive(Clone, Debug)]
pub struct Consequences {
    request: String,
    stage: Stage,
}

#[derive(Clone, Debug)]
enum Stage {
    Awaited,
    /// The current batch is that of the request, which may have changed a set.
    Requested(Option<ChangedSet>),
    Following(ChangedSet),
    Over,
}

#[derive(Clone, Debug)]
struct ChangedSet {
    key: Key,
    claim_templates: Vec<Name>,
}

impl Consequences {
    /// Before the batch of the request with this id.
    #[must_use]
    pub const fn of(request: String) -> Self {
        Self { request, stage: Stage::Awaited }
    }

    /// Whether a batch is that of the request.
    #[must_use]
    pub fn begin_with(&self, batch: &Batch) -> bool {
        batch.request.as_ref().is_some_and(|id| id.name() == self.request)
    }

    /// Moves on to the next batch. `states` are those before and after it.
    pub fn enter(&mut self, batch: &Batch, states: [&State; 2]) {
        self.stage = match std::mem::replace(&mut self.stage, Stage::Over) {
            Stage::Awaited if self.begin_with(batch) => Stage::Requested(changed_sets(batch).find_map(|key| {
                let set = states.iter().find_map(|state| state.sets.get(&key))?;
                let claim_templates = set.spec.claim_templates.iter().map(|template| template.name.clone()).collect();
                Some(ChangedSet { key, claim_templates })
            })),
            Stage::Awaited => Stage::Awaited,
            Stage::Requested(Some(set)) | Stage::Following(set) if changed_sets(batch).all(|key| key != set.key) => {
                Stage::Following(set)
            }
            Stage::Requested(_) | Stage::Following(_) | Stage::Over => Stage::Over,
        };
    }

    /// Whether the batch of the request has not come yet.
    #[must_use]
    pub const fn is_awaited(&self) -> bool {
        matches!(self.stage, Stage::Awaited)
    }

    /// Whether no batch after the current one has consequences.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Requested(None) | Stage::Over)
    }

    /// Whether the events and the change of an object in the current batch are consequences.
    #[must_use]
    pub fn include(&self, kind: ObjectKind, key: &Key, states: [&State; 2]) -> bool {
        let Stage::Following(set) = &self.stage else { return matches!(self.stage, Stage::Requested(_)) };
        match kind {
            ObjectKind::StatefulSet => *key == set.key,
            ObjectKind::Pod => {
                let is_bare = states.iter().filter_map(|state| state.pods.get(key)).any(|pod| pod.is_bare());
                !is_bare && ordinal_in(key).is_some_and(|ordinal| set.key.pod(ordinal) == *key)
            }
            ObjectKind::PersistentVolumeClaim => set.has_claim(key),
            ObjectKind::PersistentVolume => {
                let name = VolumeName::from(key.name.shared());
                let mut claims = states.iter().filter_map(|state| state.volumes.get(&name)?.claim.as_ref());
                claims.any(|(claim, _)| set.has_claim(claim))
            }
            _ => false,
        }
    }
}

impl ChangedSet {
    fn has_claim(&self, claim: &Key) -> bool {
        ordinal_in(claim)
            .is_some_and(|ordinal| self.claim_templates.iter().any(|name| self.key.claim(name, ordinal) == *claim))
    }
}

fn ordinal_in(key: &Key) -> Option<Ordinal> {
    key.name.as_str().rsplit_once('-')?.1.parse().ok().map(Ordinal)
}

/// The sets whose spec or existence the request of a batch has changed.
fn changed_sets(batch: &Batch) -> impl Iterator<Item = Key> {
    let asked = &batch.events[..batch.events.len().saturating_sub(batch.planned as usize)];
    asked.iter().filter_map(|event| match event {
        Event::SetCreated { set, .. }
        | Event::SetUpdated { set, .. }
        | Event::SetScaled { set, .. }
        | Event::SetRemoved { set }
        | Event::DeletionRequested { kind: ObjectKind::StatefulSet, object: set } => Some(set.clone()),
        _ => None,
    })
}
