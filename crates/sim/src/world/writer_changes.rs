//! The requests about pods that write to the same claims. They have a namespace of their own.

use super::object_changes::{one_of, put};
use super::workload::{self, VOLUME, labels};
use crate::scenario::{Relative, WriterChange};
use domain::driver::DRIVER_DIR;
use domain::id::{ClassName, Key, VolumeName};
use domain::job::JobSpec;
use domain::object::Pod;
use domain::spec::{AccessModes, Amount, ClaimSpec, Labels, NamedClaim, RestartPolicy, Template, VolumeSpec};
use domain::workload::{Rolling, Rollout, Workload, WorkloadKind, WorkloadSpec};
use domain::{Command, ObjectKind, State};
use std::sync::Arc;

const NAMESPACE: &str = "media";
const MIB: u64 = 1 << 20;
/// The value of the label `app` that no selector matches.
const ASIDE: &str = "aside";

const NO_MODE: AccessModes =
    AccessModes { read_write_once: false, read_write_once_pod: false, read_only_many: false, read_write_many: false };
const RWO: AccessModes = AccessModes { read_write_once: true, ..NO_MODE };
const RWOP: AccessModes = AccessModes { read_write_once_pod: true, ..NO_MODE };
const ROX: AccessModes = AccessModes { read_only_many: true, ..NO_MODE };
const RWX: AccessModes = AccessModes { read_write_many: true, ..NO_MODE };
const RWO_ROX: AccessModes = AccessModes { read_only_many: true, ..RWO };
const RWO_RWX: AccessModes = AccessModes { read_write_many: true, ..RWO };

/// A claim, and the modes of its volume if that is made by hand.
#[derive(Clone, Copy)]
struct Storage {
    name: &'static str,
    claim: AccessModes,
    volume: Option<AccessModes>,
}

/// Placement holds no pod of a ReadWriteMany claim back, so only those claims show whether a workload keeps its places.
const STORAGES: [Storage; 10] = [
    Storage { name: "rwx", claim: RWX, volume: None },
    Storage { name: "rwo-rwx", claim: RWO_RWX, volume: None },
    Storage { name: "rwx-on-rwo-rwx", claim: RWX, volume: Some(RWO_RWX) },
    Storage { name: "rwo", claim: RWO, volume: None },
    Storage { name: "rwo-rox", claim: RWO_ROX, volume: None },
    Storage { name: "rwo-on-rwo-rox", claim: RWO, volume: Some(RWO_ROX) },
    Storage { name: "rwo-on-rwo-rwx", claim: RWO, volume: Some(RWO_RWX) },
    Storage { name: "rox-on-rwo-rox", claim: ROX, volume: Some(RWO_ROX) },
    Storage { name: "rwop", claim: RWOP, volume: None },
    Storage { name: "rwop-on-rwop-rwx", claim: RWOP, volume: Some(AccessModes { read_write_many: true, ..RWOP }) },
];

const SURGE: Rolling = Rolling { max_surge: Amount::Count(1), max_unavailable: Amount::Count(0) };
const NO_SURGE: Rolling = Rolling { max_surge: Amount::Count(0), max_unavailable: Amount::Count(1) };

/// The kind, the name, the label `app` and the rolling update of each workload. Several have the same selector.
const WORKLOADS: [(WorkloadKind, &str, &str, Option<Rolling>); 5] = [
    (WorkloadKind::Deployment, "store", "store", None),
    (WorkloadKind::Deployment, "store-next", "store", None),
    (WorkloadKind::Deployment, "feed", "feed", Some(SURGE)),
    (WorkloadKind::Deployment, "feed-next", "feed", Some(NO_SURGE)),
    (WorkloadKind::ReplicaSet, "index", "index", None),
];
const JOBS: [&str; 2] = ["import", "export"];
const BARE_PODS: [&str; 2] = ["repair", "shell"];

pub(super) fn command(change: &WriterChange, state: &State) -> Option<Command> {
    Some(match *change {
        WriterChange::Volume { claim } => volume(state, one_of(&STORAGES, claim)?)?,
        WriterChange::Claim { claim: pick } => claim(one_of(&STORAGES, pick)?),
        WriterChange::Workload { name, claim, replicas, flavor, only_reads } => {
            let (kind, name, app, rolling) = one_of(&WORKLOADS, name)?;
            let template = template(app, flavor, claim, only_reads, RestartPolicy::Always)?;
            let mut spec = WorkloadSpec { replicas, selector: labels(app), template, ..WorkloadSpec::default() };
            if kind == WorkloadKind::Deployment {
                spec.rollout = Rollout { rolling, revision_history_max: 1, ..Rollout::default() };
            }
            apply(kind, name, spec)
        }
        WriterChange::Job { name, claim, only_reads } => {
            // A job that exists cannot change.
            let name = one_of(&JOBS, name)
                .filter(|name| !state.workloads[WorkloadKind::Job].contains_key(&Key::new(NAMESPACE, name)))?;
            let template = template(name, 0, claim, only_reads, RestartPolicy::Never)?;
            let job = JobSpec { completions: Some(2), backoff_limit: 2, ttl_ms: Some(1_000), ..JobSpec::default() };
            apply(WorkloadKind::Job, name, WorkloadSpec { replicas: 1, template, job, ..WorkloadSpec::default() })
        }
        WriterChange::BarePod { name, claim, only_reads } => {
            let name = one_of(&BARE_PODS, name)?;
            let template = template(name, 0, claim, only_reads, RestartPolicy::Always)?;
            Command::ApplyPod { pod: Key::new(NAMESPACE, name), template }
        }
        WriterChange::RelabelPod { pick, is_selected } => relabel_pod(state, pick, is_selected)?,
        WriterChange::RelabelSet { pick, is_selected } => relabel_set(state, pick, is_selected)?,
        WriterChange::Disown { pick } => {
            let (key, _) = picked(state, pick, |key, pod| state.replica_set_of(key, pod).is_some())?;
            Command::SetOwners { kind: ObjectKind::Pod, object: key.clone(), owners: Vec::new() }
        }
        WriterChange::Delete { pick, relative, propagation } => {
            let (kind, object) = picked_relative(state, pick, relative)?;
            Command::Delete { kind, object, propagation, grace_ms: None, force: false }
        }
    })
}

/// Makes the volume of a claim, unless its class does that, or it exists.
fn volume(state: &State, storage: Storage) -> Option<Command> {
    let volume = VolumeName::new(storage.name);
    if state.volumes.contains_key(&volume) {
        return None;
    }
    let spec = VolumeSpec {
        capacity_bytes: MIB,
        access: storage.volume?,
        driver: DRIVER_DIR.into(),
        handle: storage.name.into(),
        claim: Some(Key::new(NAMESPACE, storage.name)),
        ..VolumeSpec::default()
    };
    Some(Command::ApplyVolume { volume, labels: Labels::new(), spec, annotations: Labels::new(), drops_claim: false })
}

fn claim(storage: Storage) -> Command {
    let class = storage.volume.is_some().then(ClassName::default);
    Command::ApplyClaim {
        claim: Key::new(NAMESPACE, storage.name),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec: ClaimSpec { access: storage.claim, request_bytes: MIB, class, ..ClaimSpec::default() },
        finalizers: Vec::new(),
    }
}

fn template(app: &str, flavor: u32, claim: u64, only_reads: bool, restart: RestartPolicy) -> Option<Arc<Template>> {
    let mut template = Template { restart, ..workload::template(app, flavor, true) };
    for container in &mut template.containers {
        container.requests.cpu_milli = 50;
        container.mounts.iter_mut().for_each(|mount| mount.read_only = only_reads);
    }
    template.volumes.push(NamedClaim { volume: VOLUME.into(), claim: one_of(&STORAGES, claim)?.name.into() });
    template.hash = codec::template_hash(&template);
    Some(Arc::new(template))
}

fn apply(kind: WorkloadKind, name: &str, spec: WorkloadSpec) -> Command {
    let workload = Key::new(NAMESPACE, name);
    let object = workload.clone();
    let command = Command::ApplyWorkload { kind, workload, labels: Labels::new(), annotations: Labels::new(), spec };
    put(kind.kind(), object, command)
}

fn relabel_pod(state: &State, pick: u64, is_selected: bool) -> Option<Command> {
    let (key, pod) = picked(state, pick, |_, pod| pod.template.restart == RestartPolicy::Always)?;
    Some(Command::MarkPod {
        pod: key.clone(),
        labels: relabelled(&pod.meta.labels, &pod.template, is_selected),
        annotations: pod.meta.annotations.clone(),
        finalizers: pod.finalizers.clone(),
    })
}

fn relabel_set(state: &State, pick: u64, is_selected: bool) -> Option<Command> {
    let (key, pod) = picked(state, pick, |key, pod| state.replica_set_of(key, pod).is_some())?;
    let (workload, set) = state.replica_set_of(key, pod)?;
    let Workload { meta, spec, .. } = Workload::clone(set);
    Some(Command::ApplyWorkload {
        kind: WorkloadKind::ReplicaSet,
        workload: workload.clone(),
        labels: relabelled(&meta.labels, &spec.template, is_selected),
        annotations: meta.annotations,
        spec,
    })
}

/// The labels of an object with those of its template, or with a label `app` that no selector matches.
fn relabelled(present: &Labels, template: &Template, is_selected: bool) -> Labels {
    let mut changed = present.clone();
    changed.extend(if is_selected { template.labels.clone() } else { labels(ASIDE) });
    changed
}

/// A picked pod, or the nearest to the wanted one of the controllers above it.
fn picked_relative(state: &State, pick: u64, relative: Relative) -> Option<(ObjectKind, Key)> {
    let (pod, _) = picked(state, pick, |_, _| true)?;
    let controller = |(kind, key): &(ObjectKind, Key)| state.meta(*kind, key)?.controller()?.place(key);
    let count = match relative {
        Relative::Pod => 1,
        Relative::Owner => 2,
        Relative::Deployment => 3,
    };
    std::iter::successors(Some((ObjectKind::Pod, pod.clone())), controller).take(count).last()
}

/// Picks a pod of the namespace. Three of four picks take one that is held or being deleted, if there is one.
fn picked(state: &State, pick: u64, is_fit: impl Fn(&Key, &Pod) -> bool) -> Option<(&Key, &Arc<Pod>)> {
    let mut pods: Vec<_> =
        state.pods.iter().filter(|(key, pod)| key.namespace.as_str() == NAMESPACE && is_fit(key, pod)).collect();
    let is_troubled = |(_, pod): &(&Key, &Arc<Pod>)| pod.hold.is_some() || pod.deletion.is_some();
    if !pick.is_multiple_of(4) && pods.iter().any(is_troubled) {
        pods.retain(is_troubled);
    }
    one_of(&pods, pick / 4)
}
