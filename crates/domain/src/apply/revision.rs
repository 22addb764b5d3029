//! Applies the events of the revisions of sets. An orphaned revision is a stored object, which users can read and delete.

use super::ANNOTATION_CHANGE_CAUSE;
use crate::event::Event;
use crate::facts::Facts;
use crate::id::{Key, Name, RevisionName, Uid};
use crate::level::EventLevel;
use crate::object::{Meta, Stored, TemplateRevision};
use crate::object_kind::StoredKind;
use crate::spec::Labels;
use crate::state::State;
use std::sync::Arc;

/// Servers of 0.6.0 delete the revisions of a set with it. They give a revision no labels and annotations of its own, and replace
/// its cause at each rollout.
pub(crate) const ORPHANED_REVISIONS_SINCE: EventLevel = EventLevel(6);

/// The label of a revision with the part of its name after that of its set.
const LABEL_HASH: &str = "controller.kubernetes.io/hash";

impl State {
    pub(super) fn apply_revision(&mut self, event: &Event) {
        match event {
            Event::RevisionTargeted { set, revision, number, is_collision } => {
                self.target_revision(set, revision, *number, *is_collision);
            }
            Event::RolloutCompleted { set, revision } => self.set_mut(set, |s| s.current_revision = revision.clone()),
            Event::RevisionForgotten { set, revision } => self.forget_revision(set, revision),
            Event::RevisionOrphaned { set, revision } => self.orphan_revision(set, revision),
            Event::RevisionAdopted { set, revision, number } => self.adopt_revision(set, revision, *number),
            _ => unreachable!("apply sends only events of revisions here"),
        }
    }

    /// Makes a revision the target of the rollout. If it exists already, only its number and its spelling change.
    fn target_revision(&mut self, key: &Key, name: &RevisionName, number: u64, is_collision: bool) {
        let Some(set) = self.sets.get(key) else { return };
        let has_own_metadata = self.event_level >= ORPHANED_REVISIONS_SINCE;
        let known = set.revision(name);
        let mut revision = known.map(|known| (**known).clone()).unwrap_or_else(|| TemplateRevision {
            name: name.clone(),
            template: Arc::clone(&set.spec.template),
            uid: Uid(self.revision.0),
            created_at_ms: self.at_ms,
            ..TemplateRevision::default()
        });
        revision.number = number;
        revision.modified = self.modified_now();
        if !revision.template.is_written_like(&set.spec.template) {
            revision.template = Arc::new(revision.template.written_like(&set.spec.template));
        }
        if known.is_none() || !has_own_metadata {
            revision.cause = cause(&set.meta.annotations);
        }
        if known.is_none() && has_own_metadata {
            let hash = name.as_str().trim_start_matches(&format!("{}-", key.name));
            revision.own_labels = revision.template.labels.clone();
            revision.own_labels.insert(LABEL_HASH.into(), hash.into());
            revision.own_annotations = set.meta.annotations.clone();
        }
        self.set_mut(key, |set| {
            set.revisions.retain(|other| other.name != *name);
            set.revisions.push(Arc::new(revision));
            set.update_revision = name.clone();
            if set.current_revision == RevisionName::default() {
                set.current_revision = name.clone();
            }
            set.collision_count += u32::from(is_collision);
        });
    }

    fn forget_revision(&mut self, key: &Key, name: &RevisionName) {
        self.set_mut(key, |set| set.revisions.retain(|other| other.name != *name));
    }

    fn orphan_revision(&mut self, key: &Key, name: &RevisionName) {
        let Some(revision) = self.sets.get(key).and_then(|set| set.revision(name)).cloned() else { return };
        let meta = self.new_meta(revision.labels(), &revision.annotations());
        let orphan = Stored {
            meta: Meta { uid: revision.uid, created_at_ms: revision.created_at_ms, ..meta },
            facts: Facts { revision: Some(revision), ..Facts::default() },
            ..Stored::default()
        };
        self.forget_revision(key, name);
        self.put_stored(StoredKind::ControllerRevision, Key::new(key.namespace.as_str(), name.as_str()), Some(orphan));
    }

    fn adopt_revision(&mut self, key: &Key, name: &RevisionName, number: u64) {
        let (kind, object) = (StoredKind::ControllerRevision, Key::new(key.namespace.as_str(), name.as_str()));
        let Some(orphan) = self.stored.get(&(kind, object.clone())) else { return };
        let Some(revision) = orphan.facts.revision.as_deref() else { return };
        let revision = TemplateRevision {
            number,
            modified: self.revision,
            cause: cause(&orphan.meta.annotations),
            own_labels: orphan.meta.labels.clone(),
            own_annotations: orphan.meta.annotations.clone(),
            ..revision.clone()
        };
        self.put_stored(kind, object, None);
        self.set_mut(key, |set| set.revisions.push(Arc::new(revision)));
    }
}

fn cause(annotations: &Labels) -> Name {
    annotations.get(&ANNOTATION_CHANGE_CAUSE.into()).cloned().unwrap_or_default()
}
