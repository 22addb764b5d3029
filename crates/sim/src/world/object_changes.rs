//! The requests that write and delete objects of any kind. They leave the namespace `default` alone, except for its counter.

use super::job_changes;
use super::object_specs::{BARE_PODS, CLAIM, TAINT, WORKLOADS, template, workload_spec};
use super::workload::{self, NAMESPACE, node_name};
use crate::checker::counter;
use crate::scenario::ObjectChange;
use domain::config::Blob;
use domain::extra::{Owner, Propagation};
use domain::facts::Facts;
use domain::id::{Key, Name, Revision, Uid};
use domain::spec::{Labels, Taint};
use domain::workload::{Workload, WorkloadKind, WorkloadSpec};
use domain::{Command, ObjectKind, State, StoredKind};

const NAMESPACES: [&str; 2] = ["shop", "team"];
/// An ordered set that retains its claims, and a parallel one that deletes them.
const SETS: [&str; 2] = ["db", "kv"];
const STORED: [(StoredKind, &str); 4] = [
    (StoredKind::Role, "reader"),
    (StoredKind::Ingress, "api"),
    (StoredKind::ServiceAccount, "default"),
    (StoredKind::ClusterRole, "viewer"),
];
const FINALIZER: &str = "example.com/backup";

type Object = (ObjectKind, Key);

/// The next number of the counter, and the revision at which it was read.
pub(super) fn increment(state: &State) -> (Command, Option<Revision>) {
    let (kind, key) = (counter::KIND, Key::new(NAMESPACE, counter::NAME));
    let read_at = state.meta(ObjectKind::Stored(kind), &key).map_or(Revision(0), |meta| meta.modified);
    (stored(kind, key, counter::value(state).unsigned_abs() + 1), Some(read_at))
}

pub(super) fn command(change: &ObjectChange, state: &State) -> Option<Command> {
    let delete =
        |(kind, object), propagation| Command::Delete { kind, object, propagation, grace_ms: None, force: false };
    Some(match *change {
        ObjectChange::Scale { pick, replicas } => {
            // Most are deployments.
            let kind = if pick.is_multiple_of(4) { WorkloadKind::ReplicaSet } else { WorkloadKind::Deployment };
            changed_workload(state, kind, pick / 4, |_, spec| spec.replicas = replicas)?
        }
        ObjectChange::Update { pick, flavor } => {
            changed_workload(state, WorkloadKind::Deployment, pick, |key, spec| {
                spec.template = template(key.name.as_str(), flavor);
            })?
        }
        ObjectChange::Pause { pick, is_paused } => {
            changed_workload(state, WorkloadKind::Deployment, pick, |_, spec| spec.rollout.is_paused = is_paused)?
        }
        ObjectChange::Own { pick, owner, blocks_deletion, is_former } => {
            ownership(state, picked(state, pick, |_| true)?, owner, blocks_deletion, is_former)?
        }
        ObjectChange::Keep { pick } => {
            let (kind, object) = picked(state, pick, |object| !is_kept(state, object))?;
            let finalizers = state.finalizers(kind, &object).iter().cloned().chain([FINALIZER.into()]).collect();
            Command::SetFinalizers { kind, object, finalizers }
        }
        ObjectChange::Release { pick } => {
            let (kind, object) = picked(state, pick, |object| is_kept(state, object))?;
            let others = state.finalizers(kind, &object).iter().filter(|name| name.as_str() != FINALIZER);
            Command::SetFinalizers { kind, finalizers: others.cloned().collect(), object }
        }
        ObjectChange::Delete { pick, propagation } => {
            delete(picked(state, pick, |(kind, _)| *kind != ObjectKind::Namespace)?, propagation)
        }
        ObjectChange::DeleteNamespace { namespace } => {
            delete((ObjectKind::Namespace, Key::cluster_wide(one_of(&NAMESPACES, namespace)?)), Propagation::Unsaid)
        }
        ObjectChange::Taint { node, effect } => {
            let taint = |effect: &str| Taint { key: TAINT.into(), value: Name::default(), effect: effect.into() };
            Command::TaintNode { node: node_name(node), taints: effect.map(taint).into_iter().collect() }
        }
        ObjectChange::Job { namespace, name, flavor } => {
            let (kind, name) = one_of(&job_changes::KINDS, name)?;
            job_changes::apply(state, kind, Key::new(one_of(&NAMESPACES, namespace)?, name), flavor)?
        }
        ObjectChange::SuspendJob { pick, is_suspended } => job_changes::suspend_job(state, pick, is_suspended)?,
        ObjectChange::SuspendCronJob => job_changes::suspend_cron_job(state)?,
        _ => return creation(change, state),
    })
}

/// The changes that take back all finalizers, taints and schedules, with which some objects would never be at rest.
pub(super) fn clean_up(state: &State, nodes: u64) -> Vec<ObjectChange> {
    let is_tainted = |node: &u64| state.nodes.get(&node_name(*node)).is_some_and(|node| !node.own_taints.is_empty());
    let taints = (1..=nodes).filter(is_tainted).map(|node| ObjectChange::Taint { node, effect: None });
    let kept = objects(state).filter(|object| is_kept(state, object));
    let schedules = state.workloads[WorkloadKind::CronJob]
        .values()
        .filter(|cron| !cron.spec.cron.is_suspended)
        .map(|_| ObjectChange::SuspendCronJob);
    kept.map(|_| ObjectChange::Release { pick: 0 }).chain(taints).chain(schedules).collect()
}

fn creation(change: &ObjectChange, state: &State) -> Option<Command> {
    let key = |namespace, name| Some(Key::new(one_of(&NAMESPACES, namespace)?, name));
    let (labels, annotations) = (Labels::new(), Labels::new());
    Some(match *change {
        ObjectChange::Workload { namespace, name, replicas, flavor } => {
            let (kind, name) = one_of(&WORKLOADS, name)?;
            let (workload, spec) = (key(namespace, name)?, workload_spec(kind, name, replicas, flavor));
            put(kind.kind(), workload.clone(), Command::ApplyWorkload { kind, workload, labels, annotations, spec })
        }
        ObjectChange::Set { namespace, name: pick, replicas, flavor } => {
            let name = one_of(&SETS, pick)?;
            let (set, mut spec) = (key(namespace, name)?, workload::spec(name, replicas, flavor));
            // Every other new set names an owner for its claims.
            let pick = pick / SETS.len() as u64;
            if pick % 2 == 1 && !state.sets.contains_key(&set) {
                let owners = Vec::from_iter(reference(state, &set, pick / 2, flavor == 0));
                spec.claim_templates.iter_mut().for_each(|claim| claim.metadata.owners.clone_from(&owners));
            }
            put(ObjectKind::StatefulSet, set.clone(), Command::ApplySet { set, labels, annotations, spec })
        }
        ObjectChange::Claim { namespace } => {
            let (claim, spec, finalizers) = (key(namespace, CLAIM)?, workload::claim(false, None), Vec::new());
            Command::ApplyClaim { claim, labels, annotations, spec, finalizers }
        }
        ObjectChange::BarePod { namespace, name } => {
            let name = one_of(&BARE_PODS, name)?;
            Command::ApplyPod { pod: key(namespace, name)?, template: template(name, 0) }
        }
        ObjectChange::Stored { namespace, name, content } => {
            let (kind, name) = one_of(&STORED, name)?;
            let is_namespaced = ObjectKind::Stored(kind).is_namespaced();
            stored(kind, if is_namespaced { key(namespace, name)? } else { Key::cluster_wide(name) }, content)
        }
        _ => return None,
    })
}

pub(super) fn put(kind: ObjectKind, object: Key, command: Command) -> Command {
    Command::Put { kind, object, commands: vec![command] }
}

fn stored(kind: StoredKind, object: Key, content: u64) -> Command {
    let (labels, annotations, body, status) =
        (Labels::new(), Labels::new(), content.to_string().into(), Blob::default());
    put(
        ObjectKind::Stored(kind),
        object.clone(),
        Command::ApplyStored { kind, object, labels, annotations, body, status, facts: Facts::default() },
    )
}

fn changed_workload(
    state: &State,
    kind: WorkloadKind,
    pick: u64,
    change: impl FnOnce(&Key, &mut WorkloadSpec),
) -> Option<Command> {
    let workload = workload::nth(state.workloads[kind].keys(), pick)?;
    let Workload { meta, mut spec, .. } = (**state.workloads[kind].get(&workload)?).clone();
    change(&workload, &mut spec);
    Some(Command::ApplyWorkload { kind, workload, labels: meta.labels, annotations: meta.annotations, spec })
}

/// A reference to an owner from the namespace of an object, or from none.
fn reference(state: &State, object: &Key, pick: u64, blocks: bool) -> Option<Owner> {
    let is_near = |(_, owner): &Object| owner.namespace == object.namespace || owner.namespace.as_str().is_empty();
    let (kind, owner) = picked(state, pick, is_near)?;
    let uid = state.meta(kind, &owner)?.uid;
    Some(Owner { is_controller: None, blocks_deletion: Some(blocks), ..Owner::controller(kind, &owner.name, uid) })
}

/// Adds an owner to an object.
fn ownership(state: &State, (kind, object): Object, pick: u64, blocks: bool, is_former: bool) -> Option<Command> {
    let present = reference(state, &object, pick, blocks)?;
    let uid = Uid(present.uid.0 - u64::from(is_former));
    let added = Owner { uid, ..present };
    let owners = state.meta(kind, &object)?.owners().iter().filter(|known| known.uid != uid).cloned().chain([added]);
    Some(Command::SetOwners { kind, owners: owners.collect(), object })
}

fn is_kept(state: &State, (kind, key): &Object) -> bool {
    state.finalizers(*kind, key).iter().any(|name| name.as_str() == FINALIZER)
}

/// The namespaces, their objects and volumes, and the stored objects without a namespace.
fn objects(state: &State) -> impl Iterator<Item = Object> {
    let is_ours = |namespace: &Name| NAMESPACES.contains(&namespace.as_str());
    let all = ObjectKind::ALL.iter().flat_map(|&kind| state.keys(kind, None).map(move |key| (kind, key)));
    all.filter(move |(kind, key)| match kind {
        ObjectKind::Namespace => is_ours(&key.name),
        ObjectKind::PersistentVolume => {
            let volume = state.volumes.get(&domain::id::VolumeName::new(key.name.as_str()));
            volume.and_then(|volume| volume.spec.claim.as_ref()).is_some_and(|claim| is_ours(&claim.namespace))
        }
        ObjectKind::Stored(StoredKind::ClusterRole) => true,
        _ => is_ours(&key.namespace),
    })
}

/// Picks a kind first, and then an object of it. Otherwise most would be pods.
fn picked(state: &State, pick: u64, is_fit: impl Fn(&Object) -> bool) -> Option<Object> {
    let all: Vec<Object> = objects(state).filter(is_fit).collect();
    let kinds: Vec<&[Object]> = all.chunk_by(|one, other| one.0 == other.0).collect();
    one_of(one_of(&kinds, pick)?, pick >> 16)
}

pub(super) fn one_of<T: Clone>(all: &[T], pick: u64) -> Option<T> {
    all.get(usize::try_from(pick.checked_rem(all.len() as u64)?).ok()?).cloned()
}
