//! The claims of ephemeral volumes. Each belongs to its pod, so the collector deletes it when that is gone.

use crate::draft::class_or_default;
use crate::event::Event;
use crate::extra::Owner;
use crate::id::Key;
use crate::object::{Pod, PodClaim};
use crate::object_kind::ObjectKind;
use crate::spec::{ClaimSpec, ClaimTemplate, Template};
use crate::state::State;

impl Template {
    /// The claims of the ephemeral volumes of a pod with this key.
    pub fn ephemeral_claims<'a>(&'a self, pod: &'a Key) -> impl Iterator<Item = PodClaim> + 'a {
        self.ephemeral.iter().map(|template| PodClaim {
            volume: template.name.clone(),
            claim: Key { namespace: pod.namespace.clone(), name: format!("{}-{}", pod.name, template.name).into() },
        })
    }

    /// Whether a claim of a pod is that of an ephemeral volume.
    #[must_use]
    pub fn is_ephemeral(&self, used: &PodClaim) -> bool {
        self.ephemeral.iter().any(|template| template.name == used.volume)
    }
}

/// Creates the claims that a pod without a node lacks.
pub(super) fn missing(state: &State, key: &Key, pod: &Pod) -> Vec<Event> {
    let creation = |(template, PodClaim { claim, .. }): (&ClaimTemplate, PodClaim)| {
        let spec = ClaimSpec { class: class_or_default(state, template.spec.class.as_ref()), ..template.spec.clone() };
        let (labels, annotations) = (template.labels.clone(), template.annotations.clone());
        let owners = vec![Owner::controller(ObjectKind::Pod, &key.name, pod.meta.uid)];
        [
            Event::ClaimCreated { claim: claim.clone(), labels, spec, annotations },
            Event::OwnersChanged { kind: ObjectKind::PersistentVolumeClaim, object: claim, owners },
        ]
    };
    let all = pod.template.ephemeral.iter().zip(pod.template.ephemeral_claims(key));
    all.filter(|(_, used)| !state.claims.contains_key(&used.claim)).flat_map(creation).collect()
}

/// Whether a claim has the name of an ephemeral one of this pod, and was made for another. The pod must not get its data.
pub(super) fn is_of_other(state: &State, pod: &Pod, used: &PodClaim) -> bool {
    let controller = || state.claims.get(&used.claim)?.meta.controller();
    pod.template.is_ephemeral(used) && controller().is_none_or(|owner| owner.uid != pod.meta.uid)
}
