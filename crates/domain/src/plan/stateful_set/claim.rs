//! The claims of a set: created before their pods, enlarged with their template, and deleted if the retention policy
//! says so. Does not look at volumes, except to enlarge them.
//!
//! A claim gets the owners of its template. With `whenDeleted: Delete`, it stays until both the set and such an owner
//! are deleted. If the owner is its controller, the claim does not wait for the set. The Kubernetes API adds owners to
//! a template without any only if the set has so far been written over gRPC alone.
//!
//! Pod templates and claim templates also store `name`, `generateName` and `namespace`. A claim template keeps these
//! fields if an apply omits them. In the pod template, these fields and `ownerReferences` are not copied to pods, and
//! changing them does not replace pods.

use super::revision::revision_for;
use super::{Step, ordinals};
use crate::draft::{class_of, class_or_default};
use crate::event::Event;
use crate::extra::Owner;
use crate::id::{Key, Ordinal};
use crate::object::{Claim, Pod, PodClaim, Set};
use crate::object_kind::ObjectKind;
use crate::plan::claim::volume_growth;
use crate::plan::inherited;
use crate::spec::{ClaimSpec, ClaimTemplate, Retention};
use crate::state::State;
use mutants::{Mutant, is_on};

/// Creates a pod, and its missing claims before it. Does nothing while one of the claims is being deleted: the new pod
/// gets a new claim.
pub(super) fn creation(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> Vec<Event> {
    let mut events = Vec::new();
    let mut claims = Vec::new();
    for template in &set.spec.claim_templates {
        let claim = key.claim(&template.name, ordinal);
        match state.claims.get(&claim) {
            Some(found) if found.deleting_at_ms.is_some() => return Vec::new(),
            Some(_) => {}
            None => events.extend(claim_creation(state, set, template, &claim)),
        }
        claims.push(PodClaim { volume: template.name.clone(), claim });
    }
    let revision = revision_for(set, ordinal).clone();
    let template = set.template(&revision).unwrap_or(&set.spec.template);
    for named in &template.volumes {
        // A claim template has precedence over a volume of the pod template with the same name.
        if !claims.iter().any(|c| c.volume == named.volume) {
            let claim = Key { namespace: key.namespace.clone(), name: named.claim.clone() };
            claims.push(PodClaim { volume: named.volume.clone(), claim });
        }
    }
    claims.extend(template.ephemeral_claims(&key.pod(ordinal)));
    events.push(Event::PodCreated { set: key.clone(), ordinal, revision, claims });
    events
}

fn claim_creation(state: &State, set: &Set, template: &ClaimTemplate, claim: &Key) -> Vec<Event> {
    let mut labels = template.labels.clone();
    labels.extend(set.spec.selector.clone());
    let class = class_or_default(state, template.spec.class.as_ref());
    let spec = ClaimSpec { class, ..template.spec.clone() };
    let mut events =
        vec![Event::ClaimCreated { claim: claim.clone(), labels, spec, annotations: template.annotations.clone() }];
    // A write of the set has warned of the others.
    let owners: Vec<Owner> = inherited(state, claim, &template.metadata.owners).filter_map(Result::ok).collect();
    if !owners.is_empty() {
        events.push(Event::OwnersChanged { kind: ObjectKind::PersistentVolumeClaim, object: claim.clone(), owners });
    }
    events
}

/// Creates claims again that were deleted while their pod had no node yet.
pub(super) fn missing(step: Step<'_>) -> Vec<Event> {
    let Step { state, key, set, roster, .. } = step;
    step.limited(roster.lacking_claims.within(step.kept()).map(|ordinal| missing_at(state, key, set, ordinal)))
}

/// Creates the claims that an ordinal lacks.
pub(super) fn missing_at(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> Vec<Event> {
    let claims = set.spec.claim_templates.iter().map(|template| (template, key.claim(&template.name, ordinal)));
    let missing = claims.filter(|(_, claim)| !state.claims.contains_key(claim));
    missing.flat_map(|(template, claim)| claim_creation(state, set, template, &claim)).collect()
}

/// The bound claims of an ordinal that are smaller than their templates request, each with the requested size.
pub(super) fn too_small<'a>(
    state: &'a State,
    key: &'a Key,
    set: &'a Set,
    ordinal: Ordinal,
) -> impl Iterator<Item = (&'a Key, &'a Claim, u64)> {
    set.spec.claim_templates.iter().filter_map(move |template| {
        let (claim_key, claim) = state.claims.get_key_value(&key.claim(&template.name, ordinal))?;
        let is_too_small = claim.spec.request_bytes < template.spec.request_bytes
            && claim.deleting_at_ms.is_none()
            && claim.volume.is_some()
            && set.incarnations.contains_key(&ordinal);
        is_too_small.then_some((claim_key, &**claim, template.spec.request_bytes))
    })
}

/// Enlarges these claims, highest ordinal first.
pub(super) fn growth(step: Step<'_>) -> Vec<Event> {
    let Step { state, key, set, roster, .. } = step;
    let grow = |(claim_key, claim, request_bytes): (&Key, &Claim, u64)| {
        let mut events = vec![Event::ClaimUpdated {
            claim: claim_key.clone(),
            labels: claim.meta.labels.clone(),
            annotations: claim.meta.annotations.clone(),
            spec: ClaimSpec { request_bytes, ..claim.spec.clone() },
        }];
        events.extend(volume_growth(state, claim, request_bytes));
        events
    };
    let claims =
        roster.small_claims.within(ordinals::ALL).rev().flat_map(|ordinal| too_small(state, key, set, ordinal));
    step.limited(claims.filter(|(_, claim, _)| is_expandable(state, &claim.spec)).map(grow))
}

/// Whether the class of a claim allows volumes to grow. A claim that a user created for the set may have another class,
/// and then keeps its size.
fn is_expandable(state: &State, spec: &ClaimSpec) -> bool {
    class_of(state, spec.class.as_ref()).is_some_and(|(_, class)| class.spec.may_expand)
}

/// Deletes the claims of surplus pods that are being deleted for any reason, if the retention policy says so: the next
/// pod of the same name must not find old data.
pub(super) fn leaving(step: Step<'_>) -> Vec<Event> {
    let Step { state, key, set, roster, .. } = step;
    let surplus = roster.leaving_claims.outside(step.kept()).filter(|_| !is_on(Mutant::SurplusClaimKept));
    step.limited(surplus.map(|ordinal| claims_after_scale_down(state, key, set, ordinal)))
}

/// The same for a pod that is removed without a deletion, because its processes are known to be dead.
pub(crate) fn claims_of_leaving(state: &State, pod_key: &Key, pod: &Pod) -> Vec<Event> {
    let key = pod.set_key(pod_key);
    match state.sets.get(&key).filter(|set| pod.owner == Some(set.meta.uid) && !set.spec.keeps(pod.ordinal)) {
        Some(set) if !is_on(Mutant::SurplusClaimKept) => claims_after_scale_down(state, &key, set, pod.ordinal),
        Some(_) | None => Vec::new(),
    }
}

/// Deletes the claims of an ordinal that is beyond the wanted number, if the retention policy says so.
pub(crate) fn claims_after_scale_down(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> Vec<Event> {
    match set.spec.retention.when_scaled {
        Retention::Retain => Vec::new(),
        Retention::Delete => claim_deletions(state, key, set, ordinal),
    }
}

/// An owner of a claim that is neither its set nor its pod.
pub(crate) fn other_owner<'a>(claim: &'a Claim, key: &Key, set: &Set, ordinal: Ordinal) -> Option<&'a Owner> {
    let is_own = |owner: &Owner| {
        owner.uid == set.meta.uid || owner.known == Some(ObjectKind::Pod) && owner.name == key.pod(ordinal).name
    };
    claim.meta.owners().iter().find(|owner| !is_own(owner))
}

/// Deletes the claims that a set has at an ordinal. One that has another owner stays, and goes with that owner.
pub(crate) fn claim_deletions(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> Vec<Event> {
    let claims = set.spec.claim_templates.iter().map(|template| key.claim(&template.name, ordinal));
    let goes = |claim: &Claim| claim.deleting_at_ms.is_none() && other_owner(claim, key, set, ordinal).is_none();
    claims
        .filter(|claim| state.claims.get(claim).is_some_and(|claim| goes(claim)))
        .map(|claim| Event::ClaimDeletionRequested { claim })
        .collect()
}
