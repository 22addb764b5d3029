//! The programs of the machine that run in place of images. They are no obstacle, but they may behave otherwise than the image.

use super::Explanation;
use crate::id::{Key, Name};
use crate::images::PULL_ADVICE;
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::WorkloadKind;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How many images a sentence names.
const IMAGES_MAX: usize = 10;

/// A sentence about the pods of a namespace, or of all, if any of them runs such a program.
#[must_use]
pub fn replaced_images(state: &State, namespace: Option<&str>) -> Option<String> {
    let pods =
        state.pods.iter().filter(|(key, _)| namespace.is_none_or(|namespace| key.namespace.as_str() == namespace));
    sentence(pods.map(|(_, pod)| pod))
}

/// Adds that sentence to the evidence about a pod, or about the pods of a set or a workload.
pub(super) fn with_replaced_images(state: &State, kind: ObjectKind, key: &Key, mut why: Explanation) -> Explanation {
    why.evidence.extend(match kind {
        ObjectKind::Pod => sentence(state.pods.get(key).into_iter()),
        ObjectKind::StatefulSet => sentence(state.members(key).map(|(_, pod)| pod)),
        _ => WorkloadKind::of(kind).and_then(|kind| {
            let spec = &state.workloads[kind].get(key)?.spec;
            let has_image = |pod: &&Arc<Pod>| pod.template.containers == spec.template.containers;
            sentence(crate::names::in_namespace(&state.pods, &key.namespace).map(|(_, pod)| pod).filter(has_image))
        }),
    });
    why
}

fn sentence<'a>(pods: impl Iterator<Item = &'a Arc<Pod>>) -> Option<String> {
    let images: BTreeSet<&Name> = pods.flat_map(|pod| pod.replaced_images()).collect();
    let named: Vec<&str> = images.iter().take(IMAGES_MAX).map(|image| image.as_str()).collect();
    let more = if IMAGES_MAX < images.len() { " and others" } else { "" };
    (!images.is_empty())
        .then(|| format!("programs of the machine run in place of {}{more}; {PULL_ADVICE}", named.join(", ")))
}
