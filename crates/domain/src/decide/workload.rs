//! Decides the commands of users about deployments and replica sets.

use super::{Decision, set_size};
use crate::command::Rejection;
use crate::event::Event;
use crate::id::Key;
use crate::spec::{Labels, SetSpec};
use crate::state::State;
use crate::workload::{WorkloadKind, WorkloadSpec};
use std::sync::Arc;

pub(super) fn apply(
    state: &State,
    kind: WorkloadKind,
    key: &Key,
    labels: &Labels,
    annotations: &Labels,
    spec: &WorkloadSpec,
) -> Decision {
    let (known, word) = (state.workloads(kind).get(key), kind.kind().word());
    if let Some(known) = known {
        if (&known.spec.selector, &known.spec.conditions) != (&spec.selector, &spec.conditions) {
            let rule = "field is immutable".to_owned();
            return Err(Rejection::Invalid { kind: word, name: key.name.to_string(), field: "spec.selector", rule });
        }
        if known.spec == *spec && known.meta.labels == *labels && known.meta.annotations == *annotations {
            return Ok(Vec::new());
        }
    }
    let as_set = |spec: &WorkloadSpec| SetSpec {
        replicas: spec.replicas,
        template: Arc::clone(&spec.template),
        ..SetSpec::default()
    };
    set_size::check_kind(word, key, known.map(|known| as_set(&known.spec)).as_ref(), &as_set(spec))?;
    let (labels, annotations) = (labels.clone(), annotations.clone());
    Ok(vec![Event::WorkloadApplied { kind, workload: key.clone(), labels, annotations, spec: spec.clone() }])
}
