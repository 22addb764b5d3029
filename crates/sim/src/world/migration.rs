//! Stands in for the migration of sets after an upgrade. The real one reads spellings, which simulated sets do not have.

use super::workload::NAMESPACE;
use domain::id::Key;
use domain::object::Set;
use domain::{Command, State};
use std::sync::Arc;

/// Gives a namespace to the claim templates of a set that older servers have stored.
pub(crate) fn of_set(state: &State, key: &Key, set: &Arc<Set>) -> Option<Command> {
    let lacks_it = set.spec.claim_templates.iter().any(|claim| claim.metadata.namespace.as_str().is_empty());
    (lacks_it && state.is_before_level_two(set.meta.uid)).then(|| {
        let (labels, annotations, mut spec) = (set.meta.labels.clone(), set.meta.annotations.clone(), set.spec.clone());
        spec.claim_templates.iter_mut().for_each(|claim| claim.metadata.namespace = NAMESPACE.into());
        Command::ApplySet { set: key.clone(), labels, annotations, spec }
    })
}
