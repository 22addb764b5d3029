//! The random steps about workloads, owners, finalizers, taints and the deletion of a namespace. Their objects are in a namespace of
//! their own, on the same nodes as the sets of the other steps.

use super::{NODES, Wish, World, spec_of, wish};
use crate::story::objects::{
    FINALIZER, Object, apply_claim, apply_stored, apply_workload, bounds, deletion, with_claim, workload,
};
use crate::story::{labels, template};
use domain::extra::{Owner, Propagation};
use domain::id::{Key, Name, Uid};
use domain::object::Pod;
use domain::spec::{Amount, BudgetBound, BudgetSpec, Labels, Taint, Toleration};
use domain::workload::{WorkloadKind, WorkloadSpec};
use domain::{Command, ObjectKind, Reason, State, StoredKind, explain};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use std::sync::Arc;

pub(super) const NAMESPACE: &str = "team";
/// All of them select the same pods, so they compete for those without a controller.
const WORKLOADS: [(WorkloadKind, &str); 3] =
    [(WorkloadKind::Deployment, "api"), (WorkloadKind::Deployment, "blog"), (WorkloadKind::ReplicaSet, "cache")];

/// One thing that happens to these objects.
#[derive(Clone, Debug)]
pub(super) enum Change {
    Workload {
        name: usize,
        spec: WorkloadSpec,
    },
    Set(Wish),
    /// A claim, a bare pod, a budget, or a role.
    Other(u8),
    Relabel {
        pod: Index,
        matches: bool,
    },
    Own {
        object: Index,
        owner: Index,
        is_controller: bool,
        blocks: bool,
        is_former: bool,
    },
    Keep {
        object: Index,
        is_kept: bool,
    },
    Delete {
        object: Index,
        propagation: Propagation,
        force: bool,
    },
    Taint {
        node: usize,
        effect: Option<&'static str>,
    },
}

fn key(name: &str) -> Key {
    Key::new(NAMESPACE, name)
}

fn workload_spec() -> impl Strategy<Value = WorkloadSpec> {
    let rolling = select(vec![None, bounds(1, 0), bounds(0, 1), bounds(2, 2), Some(Default::default())]);
    let rarely = [0.3, 0.15, 0.2, 0.2].map(prop::bool::weighted);
    (0..5_u32, select(vec!["a", "b", "c"]), rolling, rarely).prop_map(|(replicas, image, rolling, rarely)| {
        let [has_claim, is_paused, is_slow, tolerates] = rarely;
        let mut spec =
            WorkloadSpec { min_ready_ms: if is_slow { 50 } else { 0 }, ..workload(replicas, image, rolling) };
        (spec.rollout.is_paused, spec.rollout.revision_history_max, spec.rollout.progress_deadline_ms) =
            (is_paused, 1, 3_000);
        if tolerates {
            let template = Arc::make_mut(&mut spec.template);
            template.tolerations.push(Toleration::default());
            template.kept.insert("tolerations/0/tolerationSeconds".into(), "2".into());
        }
        if has_claim { with_claim(spec) } else { spec }
    })
}

pub(super) fn change() -> impl Strategy<Value = Change> {
    let (index, odds) = (any::<Index>, prop::bool::weighted);
    let propagation =
        select(vec![Propagation::Unsaid, Propagation::Background, Propagation::Foreground, Propagation::Orphan]);
    let effect = select(vec![None, None, Some("NoSchedule"), Some("NoExecute")]);
    prop_oneof![
        6 => (0..WORKLOADS.len(), workload_spec()).prop_map(|(name, spec)| Change::Workload { name, spec }),
        1 => wish().prop_map(Change::Set),
        3 => (0..6_u8).prop_map(Change::Other),
        1 => (index(), any::<bool>()).prop_map(|(pod, matches)| Change::Relabel { pod, matches }),
        4 => (index(), index(), odds(0.2), odds(0.7), odds(0.1)).prop_map(|(object, owner, is_controller, blocks, is_former)| {
            Change::Own { object, owner, is_controller, blocks, is_former }
        }),
        2 => (index(), odds(0.6)).prop_map(|(object, is_kept)| Change::Keep { object, is_kept }),
        4 => (index(), propagation, odds(0.3)).prop_map(|(object, propagation, force)| Change::Delete { object, propagation, force }),
        1 => (0..NODES.len(), effect).prop_map(|(node, effect)| Change::Taint { node, effect }),
    ]
}

/// The namespace, its objects, and the volumes of its claims.
fn objects(state: &State) -> Vec<Object> {
    let namespace = Name::new(NAMESPACE);
    let inside =
        state.kinds_in(&namespace).flat_map(|kind| state.keys(kind, Some(&namespace)).map(move |key| (kind, key)));
    let volumes =
        state.volumes.iter().filter(|(_, volume)| volume.spec.claim.iter().any(|claim| claim.namespace == namespace));
    let volumes = volumes.map(|(name, _)| (ObjectKind::PersistentVolume, Key::cluster_wide(name.as_str())));
    inside.chain(volumes).chain([(ObjectKind::Namespace, Key::cluster_wide(NAMESPACE))]).collect()
}

fn other(which: u8) -> Command {
    match which {
        0 | 1 => apply_claim(key("files")),
        2 => Command::ApplyPod { pod: key("bare"), template: template("a") },
        3 => {
            let bound = BudgetBound::MaxUnavailable(Amount::Count(1));
            let spec = BudgetSpec { selector: labels(&[("app", "web")]), bound, ..BudgetSpec::default() };
            Command::ApplyBudget { budget: key("web"), labels: Labels::new(), annotations: Labels::new(), spec }
        }
        _ => apply_stored(&(ObjectKind::Stored(StoredKind::Role), key(&format!("role-{which}"))), "{}"),
    }
}

fn command(state: &State, change: Change) -> Option<Command> {
    let all = objects(state);
    Some(match change {
        Change::Workload { name, spec } => apply_workload(WORKLOADS[name].0, key(WORKLOADS[name].1), spec),
        Change::Set(wish) => Command::ApplySet {
            set: key("par"),
            labels: Labels::new(),
            annotations: Labels::new(),
            spec: spec_of(1, &wish),
        },
        Change::Other(which) => other(which),
        Change::Relabel { pod, matches } => {
            let pods: Vec<_> =
                state.pods.iter().filter(|(key, pod)| key.namespace.as_str() == NAMESPACE && pod.is_bare()).collect();
            let (pod, record) = pods.get(pod.index(pods.len().max(1)))?;
            let mut labels = record.meta.labels.clone();
            labels.insert("app".into(), if matches { "web" } else { "nobody" }.into());
            Command::MarkPod {
                pod: (*pod).clone(),
                labels,
                annotations: Labels::new(),
                finalizers: record.finalizers.clone(),
            }
        }
        Change::Own { object, owner, is_controller, blocks, is_former } => {
            let ((kind, object), (owner_kind, owner)) = (object.get(&all).clone(), owner.get(&all));
            let (meta, uid) =
                (state.meta(kind, &object)?, Uid(state.meta(*owner_kind, owner)?.uid.0 - u64::from(is_former)));
            let (is_controller, blocks_deletion) = (Some(is_controller && meta.controller().is_none()), Some(blocks));
            let added = Owner { is_controller, blocks_deletion, ..Owner::controller(*owner_kind, &owner.name, uid) };
            Command::SetOwners { kind, object, owners: meta.owners().iter().cloned().chain([added]).collect() }
        }
        Change::Keep { object, is_kept } => {
            let (kind, object) = object.get(&all).clone();
            Command::SetFinalizers { kind, object, finalizers: is_kept.then(|| FINALIZER.into()).into_iter().collect() }
        }
        Change::Delete { object, propagation, force } => {
            let (kind, object) = object.get(&all).clone();
            Command::Delete { kind, object, propagation, grace_ms: None, force }
        }
        Change::Taint { node, effect } => {
            let taint = |effect: &str| Taint { key: "reserved".into(), effect: effect.into(), ..Taint::default() };
            Command::TaintNode { node: NODES[node].into(), taints: effect.map(taint).into_iter().collect() }
        }
    })
}

/// Checks a new pod of a replica set: neither a counted pod nor a held one with a claim has its place.
pub(super) fn check_creation(state: &State, owner: &Name) {
    let key = key(owner.as_str());
    let set = &state.workloads[WorkloadKind::ReplicaSet][&key];
    let has_place = |pod: &Pod| pod.is_replica() || pod.hold.is_some() && !pod.claims.is_empty();
    let taken = state.pods_of(&key, set).filter(|(_, pod)| has_place(pod)).count();
    assert!(taken < set.spec.replicas as usize, "{key} has all its pods");
    assert!(!set.meta.is_deleting() && !state.is_ending(&key.namespace), "{key} is on its way out");
}

/// `why` explains each of the objects, and calls none as wanted that is being deleted.
pub(super) fn check_reasons(state: &State) {
    for (kind, key) in objects(state).into_iter().filter(|(kind, key)| state.meta(*kind, key).is_some()) {
        let found = explain(state, kind, &key).unwrap_or_else(|| panic!("nobody explains {kind} {key}"));
        assert!(found.reason != Reason::AsWanted || !state.is_deleting(kind, &key), "{kind} {key}: {}", found.sentence);
    }
}

impl World {
    pub(super) fn change_object(&mut self, change: Change) {
        if let Some(command) = command(self.state(), change) {
            self.submit(command);
        }
    }

    /// Removes all taints, and all finalizers of these objects.
    pub(super) fn release_objects(&mut self) {
        for node in NODES {
            self.submit(Command::TaintNode { node: node.into(), taints: Vec::new() });
        }
        for (kind, object) in objects(self.state()) {
            self.submit(Command::SetFinalizers { kind, object, finalizers: Vec::new() });
        }
    }

    /// At rest, each deployment whose pods can run is complete. Then the namespace is deleted, and nothing of it is left.
    pub(super) fn check_objects_at_rest(&mut self) {
        let state = self.state();
        for (key, deployment) in
            state.workloads[WorkloadKind::Deployment].iter().filter(|(_, one)| !one.spec.rollout.is_paused)
        {
            let (status, wanted) = (deployment.noted(), deployment.spec.replicas);
            let is_complete = [status.replicas, status.updated] == [wanted; 2];
            assert!(
                is_complete || status.available < status.replicas,
                "{key} wants {wanted} pods, and rests with {status:?}"
            );
        }
        self.submit(deletion(&(ObjectKind::Namespace, Key::cluster_wide(NAMESPACE)), Propagation::Unsaid));
        self.come_to_rest();
        let left: Vec<_> =
            objects(self.state()).into_iter().filter(|(kind, key)| self.state().meta(*kind, key).is_some()).collect();
        assert_eq!(left, []);
    }
}
