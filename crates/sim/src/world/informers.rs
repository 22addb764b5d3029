//! Informers: each lists the objects of one store page by page, and then follows their changes. They take one step at a time, at whichever
//! server has just shown a state. Mirrors `server/src/registry/versions.rs`.

use super::World;
use crate::history::{Selection, What};
use control_core::changes::Changes;
use domain::config::ConfigKind;
use domain::id::{Key, Revision};
use domain::record::{Record, Store};
use domain::workload::WorkloadKind;
use domain::{State, StoredKind};
use std::sync::Arc;

/// Both are small, so that a list spans several states, and a watch is resumed in the middle of a batch.
const PAGE_LENGTH: usize = 2;
const CHANGES_MAX: usize = 5;

const SELECTIONS: [Selection; 18] = [
    Selection::ReadyPods,
    Selection::All(Store::Pods),
    Selection::All(Store::Sets),
    Selection::All(Store::Claims),
    Selection::All(Store::Volumes),
    Selection::All(Store::Nodes),
    Selection::All(Store::Classes),
    Selection::All(Store::Services),
    Selection::All(Store::Endpoints),
    Selection::All(Store::Budgets),
    Selection::All(Store::Attachments),
    Selection::All(Store::Revisions),
    Selection::All(Store::Namespaces),
    Selection::All(Store::Configs(ConfigKind::ConfigMap)),
    Selection::All(Store::Workloads(WorkloadKind::Deployment)),
    Selection::All(Store::Workloads(WorkloadKind::ReplicaSet)),
    Selection::All(Store::Stored(StoredKind::Lease)),
    Selection::All(Store::Stored(StoredKind::ServiceAccount)),
];

/// All informers.
#[derive(Debug, Default)]
pub(super) struct Informers {
    stages: [Stage; SELECTIONS.len()],
    step_count: usize,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    New,
    Listing {
        revision: Revision,
        objects: Vec<Record>,
    },
    Watching {
        after: Revision,
    },
}

impl World<'_> {
    /// Lets the next informer ask a server.
    pub(super) fn inform(&mut self, server: u64) {
        let turn = self.informers.step_count % SELECTIONS.len();
        self.informers.step_count += 1;
        // Informers are restarted now and then.
        let is_restarted = self.informers.step_count.is_multiple_of(97);
        let stage = if is_restarted { Stage::New } else { std::mem::take(&mut self.informers.stages[turn]) };
        let Some(running) = self.running(server) else { return };
        let mut facts = Vec::new();
        self.informers.stages[turn] = stage.step(SELECTIONS[turn], &running.changes, &running.shown, &mut facts);
        facts.into_iter().for_each(|fact| self.tell(fact));
    }
}

impl Stage {
    fn step(self, selection: Selection, changes: &Changes, state: &Arc<State>, facts: &mut Vec<What>) -> Self {
        match self {
            Self::New => {
                Self::Listing { revision: state.revision, objects: Vec::new() }.step(selection, changes, state, facts)
            }
            // The server has not come so far.
            Self::Listing { revision, .. } | Self::Watching { after: revision } if state.revision < revision => self,
            Self::Listing { revision, mut objects } => {
                let Ok(listing) = changes.listing(selection.store(), Arc::clone(state), revision) else {
                    return Self::New;
                };
                let last = objects.last().map_or_else(Key::default, |last| last.key.clone());
                let rest = listing.records(&last).filter(|record| record.key != last && selection.selects(record));
                let count = objects.len();
                objects.extend(rest.take(PAGE_LENGTH));
                if objects.len() == count + PAGE_LENGTH {
                    return Self::Listing { revision, objects };
                }
                facts.push(What::ObjectsListed { selection, revision, objects });
                Self::Watching { after: revision }
            }
            Self::Watching { after } => {
                let Ok(later) = changes.after(selection.store(), after) else { return Self::New };
                let later: Vec<_> = later.take(CHANGES_MAX).collect();
                for change in &later {
                    if let Some((seen, object)) = change.seen_by(|record| selection.selects(record)) {
                        facts.push(What::ObjectChanged {
                            selection,
                            revision: change.revision,
                            seen,
                            object: object.clone(),
                        });
                    }
                }
                match later.last() {
                    Some(last) if later.len() == CHANGES_MAX || state.revision < last.revision => {
                        Self::Watching { after: last.revision }
                    }
                    _ => {
                        facts.push(What::ObjectsBookmarked { selection, revision: state.revision });
                        Self::Watching { after: state.revision }
                    }
                }
            }
        }
    }
}
