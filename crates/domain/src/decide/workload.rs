//! Decides the commands of users about workloads.

use super::{Decision, set_size};
use crate::command::Rejection;
use crate::event::Event;
use crate::id::Key;
use crate::spec::{Labels, SetSpec};
use crate::state::State;
use crate::workload::{ANNOTATION_REVISION, WorkloadKind, WorkloadSpec};
use std::sync::Arc;

pub(super) fn apply(
    state: &State,
    kind: WorkloadKind,
    key: &Key,
    labels: &Labels,
    annotations: &Labels,
    spec: &WorkloadSpec,
) -> Decision {
    let (known, word) = (state.workloads[kind].get(key), kind.kind().word());
    let invalid =
        |field, rule: &str| Rejection::Invalid { kind: word, name: key.name.to_string(), field, rule: rule.to_owned() };
    if known.is_some_and(|known| (&known.spec.selector, &known.spec.conditions) != (&spec.selector, &spec.conditions)) {
        return Err(invalid("spec.selector", "field is immutable"));
    }
    // Its planner would make objects and release them without end.
    if !spec.selects(&spec.template.labels) {
        return Err(invalid("spec.template.metadata.labels", "`selector` does not match template `labels`"));
    }
    let fixed = |spec: &WorkloadSpec| (spec.job.completions, spec.job.is_indexed, spec.job.has_own_selector);
    if known.is_some_and(|known| kind == WorkloadKind::Job && fixed(&known.spec) != fixed(spec)) {
        return Err(invalid("spec", "completions, completionMode and manualSelector are immutable"));
    }
    if known.is_some_and(|known| kind == WorkloadKind::Job && !known.spec.template.means_same(&spec.template)) {
        return Err(invalid("spec.template", "field is immutable"));
    }
    let mut annotations = annotations.clone();
    if let Some(known) = known {
        // The planner would write the revision back, so the same manifest would be a change each time.
        let revision = known.meta.annotations.get(&ANNOTATION_REVISION.into());
        if let Some(revision) = revision.filter(|_| kind == WorkloadKind::Deployment) {
            annotations.insert(ANNOTATION_REVISION.into(), revision.clone());
        }
        if known.spec == *spec && known.meta.labels == *labels && known.meta.annotations == annotations {
            return Ok(Vec::new());
        }
    }
    let as_set = |spec: &WorkloadSpec| SetSpec {
        replicas: spec.replicas,
        template: Arc::clone(&spec.template),
        ..SetSpec::default()
    };
    set_size::check_kind(word, key, known.map(|known| as_set(&known.spec)).as_ref(), &as_set(spec))?;
    if kind == WorkloadKind::Job && known.is_none() {
        return Ok(vec![state.job_creation(key, labels, annotations, spec.clone())]);
    }
    let labels = labels.clone();
    Ok(vec![Event::WorkloadApplied { kind, workload: key.clone(), labels, annotations, spec: spec.clone() }])
}
