//! Decides the commands of users about pods: bare pods, deletion, eviction, labels, annotations and finalizers.
//!
//! A force-deletion on a reachable node is sent to the agent, and becomes an exit only if the node becomes unreachable.
//! Until then the pod keeps its volumes, even while the unmount of a CSI volume fails.

use super::{Decision, not_found, removal};
use crate::budget::budgets_of;
use crate::command::Rejection;
use crate::config::Blob;
use crate::event::{Event, RemovalCause};
use crate::id::{Key, Name, uid_text};
use crate::images::PullPolicy;
use crate::object::{Phase, Pod, PodClaim};
use crate::spec::{BudgetBound, Container, KeptFields, Labels, NamedClaim, PodOptions, Template, Toleration};
use crate::state::State;
use mutants::{Mutant, is_on};
use std::sync::Arc;

/// Finds a pod by its name and, if the caller gives one, by its identity.
fn find<'a>(state: &'a State, key: &Key, uid: Option<&Name>) -> Result<&'a Arc<Pod>, Rejection> {
    let pod = state.pods.get(key).ok_or_else(|| not_found("pod", &key.name))?;
    let actual = uid_text(&state.cluster, pod.meta.uid);
    match uid.filter(|uid| uid.as_str() != actual) {
        Some(expected) => {
            Err(Rejection::UidMoved { name: key.name.to_string(), expected: expected.to_string(), actual })
        }
        None => Ok(pod),
    }
}

/// Creates a bare pod. Of an existing pod, only labels, annotations and finalizers can change.
pub(super) fn apply(state: &State, key: &Key, template: &Arc<Template>) -> Decision {
    let Some(pod) = state.pods.get(key) else {
        if let Some(refusal) = state.pod_refusal(&key.namespace, template) {
            return Err(Rejection::NotAdmitted(Box::new(refusal)));
        }
        return Ok(vec![Event::BarePodCreated { pod: key.clone(), template: Arc::clone(template) }]);
    };
    let was_limited = pod.template.annotations.contains_key(&crate::admission::LIMITED.into());
    let template = &if was_limited { state.with_default_resources(key, template) } else { Arc::clone(template) };
    let invalid = |field, rule| Err(Rejection::Invalid { kind: "pod", name: key.name.to_string(), field, rule });
    // A pod is shown with its claims in place of the volumes of its template.
    let claim = |own: &PodClaim| NamedClaim { volume: own.volume.clone(), claim: own.claim.name.clone() };
    let named = pod.claims.iter().filter(|own| !pod.template.is_ephemeral(own));
    let shown = Template { volumes: named.map(claim).collect(), ..(*pod.template).clone() };
    // A pod that is written back names the node that it was given.
    let Template { labels, annotations, finalizers, node_name, options, .. } = shown.clone();
    let mut wanted = Template { labels, annotations, finalizers, node_name, options, ..(**template).clone() };
    // The Kubernetes API shows these for each pod of a set, whatever its template has.
    for field in ["hostname", "subdomain"].map(Name::from).into_iter().filter(|_| !pod.is_bare()) {
        wanted.kept.remove(&field);
        wanted.kept.extend(shown.kept.get(&field).map(|json| (field, json.clone())));
    }
    let is_same = shown.clone().without_token_volume().means_same(&wanted.without_token_volume());
    // An earlier release has dropped the options of its pods.
    if !is_same || !state.is_before_level_two(pod.meta.uid) && contradict(&template.options, &shown) {
        return match pod.is_bare() {
            true => invalid("spec", "may not be changed: delete the pod and make it anew".to_owned()),
            false => invalid("metadata.name", format!("is that of a pod of statefulset {}", pod.set)),
        };
    }
    mark(state, key, &template.labels, &template.annotations, &template.finalizers)
}

/// Whether a manifest asks for an option that its pod does not have. It may leave options out, as earlier clients do.
fn contradict(wanted: &PodOptions, pod: &Template) -> bool {
    let known = &pod.options;
    let is_other = |container: &Container| {
        let [wanted, own] = [wanted, known].map(|options| options.pull_policies.get(&container.name));
        let policy = |word| PullPolicy::of(word, container.image.as_str());
        wanted.is_some() && policy(wanted) != policy(own)
    };
    wanted.has_no_token && !known.has_no_token
        || wanted.has_no_service_links && !known.has_no_service_links
        || pod.every_container().any(is_other)
}

pub(super) fn delete(state: &State, key: &Key, grace_ms: Option<u64>, force: bool, uid: Option<&Name>) -> Decision {
    let pod = find(state, key, uid)?;
    if force && (pod.hold.is_some() || is_on(Mutant::ForcedWhileReachable)) {
        return Ok(removal(state, key, pod, &RemovalCause::ForceDeleted));
    }
    let wanted = grace_ms.unwrap_or(pod.template.grace_ms);
    // The grace of a deletion that has started may become shorter, but not longer.
    let grace_ms = pod.deletion.as_ref().map_or(wanted, |d| d.grace_ms.min(wanted));
    let is_forced = force || pod.deletion.as_ref().is_some_and(|d| d.is_forced);
    if pod.deletion.as_ref().is_some_and(|d| d.grace_ms == grace_ms && d.is_forced == is_forced) {
        return Ok(Vec::new());
    }
    Ok(vec![Event::PodDeletionRequested { pod: key.clone(), uid: pod.meta.uid, grace_ms, is_forced }])
}

/// Deletes a pod if its disruption budget allows it.
pub(super) fn evict(state: &State, key: &Key, grace_ms: Option<u64>, uid: Option<&Name>) -> Decision {
    let pod = find(state, key, uid)?;
    if let Some(hold) = &pod.hold {
        return Err(Rejection::PodIsHeld { pod: key.name.to_string(), node: hold.node.clone() });
    }
    if pod.deletion.is_some() {
        return Ok(Vec::new());
    }
    let serves = match pod.status.phase {
        Phase::Running => true,
        Phase::Pending | Phase::Succeeded | Phase::Failed => false,
    };
    // A pod that was never ready serves no clients, so no budget protects it.
    let was_ready = 0 < pod.ready_at_ms;
    if serves && was_ready && !is_on(Mutant::EvictionIgnoresBudget) {
        check_budget(state, key, pod)?;
    }
    delete(state, key, grace_ms, false, uid)
}

fn check_budget(state: &State, key: &Key, pod: &Pod) -> Result<(), Rejection> {
    let mut budgets = budgets_of(state, key, pod);
    let Some((budget_key, budget)) = budgets.next() else { return Ok(()) };
    let others: Vec<_> = budgets.map(|(other, _)| other.name.to_string()).collect();
    if !others.is_empty() {
        let budgets = format!("{} and {}", budget_key.name, others.join(" and "));
        return Err(Rejection::BudgetsOverlap { pod: key.name.to_string(), budgets });
    }
    let now = state.budget_status(budget_key, budget);
    let may_go =
        if pod.is_ready() { 0 < now.allowed } else { budget.spec.evicts_unready || now.desired <= now.healthy };
    if may_go {
        return Ok(());
    }
    if budget.spec.bound == BudgetBound::Unset {
        return Err(Rejection::BudgetHasNoBound { pod: key.name.to_string(), budget: budget_key.name.to_string() });
    }
    Err(Rejection::BudgetExhausted {
        pod: key.name.to_string(),
        budget: budget_key.name.to_string(),
        healthy: now.healthy,
        desired: now.desired,
    })
}

pub(super) fn mark(state: &State, key: &Key, labels: &Labels, annotations: &Labels, finalizers: &[Name]) -> Decision {
    let pod = find(state, key, None)?;
    let mut events = Vec::new();
    if pod.finalizers != finalizers {
        refuse_new_finalizers("pod", key, &pod.finalizers, finalizers, pod.deletion.is_some())?;
        let finalizers = finalizers.to_vec();
        events.push(Event::PodFinalizersChanged { pod: key.clone(), uid: pod.meta.uid, finalizers });
    }
    if pod.meta.labels == *labels && pod.meta.annotations == *annotations {
        return Ok(events);
    }
    events.push(Event::PodMarked {
        pod: key.clone(),
        uid: pod.meta.uid,
        labels: labels.clone(),
        annotations: annotations.clone(),
    });
    Ok(events)
}

pub(super) fn set_gates(state: &State, key: &Key, open: &[Name]) -> Decision {
    let pod = find(state, key, None)?;
    let open: Vec<Name> = pod.template.readiness_gates.iter().filter(|gate| open.contains(gate)).cloned().collect();
    if *pod.open_gates == *open {
        return Ok(Vec::new());
    }
    Ok(vec![Event::PodGatesChanged { pod: key.clone(), uid: pod.meta.uid, open }])
}

pub(super) fn set_tolerations(
    state: &State,
    key: &Key,
    tolerations: &[Toleration],
    kept: &KeptFields,
    spelling: &Blob,
) -> Decision {
    let pod = find(state, key, None)?;
    let known = &pod.template;
    // The pod would stay on a node whose taint it no longer tolerates.
    if !known.tolerations.iter().all(|one| tolerations.contains(one)) {
        let rule = "none may be removed".to_owned();
        return Err(Rejection::Invalid { kind: "pod", name: key.name.to_string(), field: "spec.tolerations", rule });
    }
    if known.tolerations == tolerations && known.kept == *kept {
        return Ok(Vec::new());
    }
    Ok(vec![Event::PodTolerationsChanged {
        pod: key.clone(),
        uid: pod.meta.uid,
        tolerations: tolerations.to_vec(),
        kept: kept.clone(),
        spelling: spelling.clone(),
    }])
}

/// Refuses new finalizers for an object that is being deleted, as Kubernetes does.
pub(super) fn refuse_new_finalizers(
    kind: &'static str,
    key: &Key,
    known: &[Name],
    wanted: &[Name],
    is_going: bool,
) -> Result<(), Rejection> {
    match wanted.iter().find(|finalizer| !known.contains(finalizer)) {
        Some(late) if is_going => {
            let rule = format!("{late} cannot be added while the object is being deleted");
            Err(Rejection::Invalid { kind, name: key.name.to_string(), field: "metadata.finalizers", rule })
        }
        Some(_) | None => Ok(()),
    }
}
