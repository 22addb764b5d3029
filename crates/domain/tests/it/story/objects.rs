//! Objects of any kind in a story: their owners, finalizers and deletions, and the workloads.

use super::{Story, key, labels, template};
use domain::config::Blob;
use domain::extra::{Owner, Propagation};
use domain::id::{Key, Name};
use domain::spec::{AccessModes, Amount, ClaimSpec, Labels, NamedClaim};
use domain::status::WorkloadStatus;
use domain::workload::{Rolling, Rollout, WorkloadKind, WorkloadSpec};
use domain::{Command, EventLevel, Explanation, ObjectKind, StoredKind, explain};
use std::sync::Arc;

pub(crate) type Object = (ObjectKind, Key);

pub(crate) const FINALIZER: &str = "example.com/backup";

pub(crate) fn role(name: &str) -> Object {
    (ObjectKind::Stored(StoredKind::Role), key(name))
}

pub(crate) fn object(kind: ObjectKind, name: &str) -> Object {
    (kind, if kind.is_namespaced() { key(name) } else { Key::cluster_wide(name) })
}

pub(crate) fn apply_stored((kind, object): &Object, body: &str) -> Command {
    let ObjectKind::Stored(kind) = *kind else { panic!("{kind} is no stored kind") };
    let (labels, annotations, body) = (Labels::new(), Labels::new(), body.to_owned().into());
    Command::ApplyStored {
        kind,
        object: object.clone(),
        labels,
        annotations,
        body,
        status: Blob::default(),
        facts: Default::default(),
    }
}

pub(crate) fn apply_workload(kind: WorkloadKind, workload: Key, spec: WorkloadSpec) -> Command {
    Command::ApplyWorkload { kind, workload, labels: spec.selector.clone(), annotations: Labels::new(), spec }
}

/// A claim that several pods of one node can use.
pub(crate) fn apply_claim(claim: Key) -> Command {
    let access = AccessModes { read_write_once: true, ..AccessModes::default() };
    let spec = ClaimSpec { access, request_bytes: 1 << 20, ..ClaimSpec::default() };
    Command::ApplyClaim { claim, labels: Labels::new(), annotations: Labels::new(), spec, finalizers: Vec::new() }
}

pub(crate) fn deletion((kind, object): &Object, propagation: Propagation) -> Command {
    Command::Delete { kind: *kind, object: object.clone(), propagation, grace_ms: None, force: false }
}

pub(crate) fn bounds(surge: u32, unavailable: u32) -> Option<Rolling> {
    Some(Rolling { max_surge: Amount::Count(surge), max_unavailable: Amount::Count(unavailable) })
}

/// The spec of a deployment or a replica set. Without `rolling`, a deployment recreates.
pub(crate) fn workload(replicas: u32, image: &str, rolling: Option<Rolling>) -> WorkloadSpec {
    let rollout = Rollout { rolling, revision_history_max: 10, progress_deadline_ms: 600_000, is_paused: false };
    let selector = labels(&[("app", "web")]);
    WorkloadSpec { replicas, selector, template: template(image), rollout, ..WorkloadSpec::default() }
}

/// The same with the claim `files`.
pub(crate) fn with_claim(mut spec: WorkloadSpec) -> WorkloadSpec {
    Arc::make_mut(&mut spec.template).volumes.push(NamedClaim { volume: "files".into(), claim: "files".into() });
    spec
}

impl Story {
    /// Three nodes, at the newest event level.
    pub(crate) fn at_newest_level() -> Self {
        let mut story = Self::with_nodes(3);
        story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
        story
    }

    /// The same with the claim `files` and the deployment `web`, at rest.
    pub(crate) fn deployed(spec: WorkloadSpec) -> Self {
        let mut story = Self::at_newest_level();
        story.ask(apply_claim(key("files")));
        story.deploy(spec);
        story.rest();
        story
    }

    /// Makes a claim of the default class.
    #[track_caller]
    pub(crate) fn make_claim(&mut self, name: &str, access: AccessModes) {
        let spec = ClaimSpec { access, request_bytes: 1 << 20, ..ClaimSpec::default() };
        let (labels, annotations) = (Labels::new(), Labels::new());
        self.change(Command::ApplyClaim { claim: key(name), labels, annotations, spec, finalizers: Vec::new() });
    }

    /// Submits a command, and checks that the planners have overlooked nothing.
    #[track_caller]
    pub(crate) fn change(&mut self, command: Command) {
        self.ask(command);
        assert_eq!(self.draft.overlooked(), []);
    }

    #[track_caller]
    pub(crate) fn rest(&mut self) {
        self.settle();
        assert_eq!(self.draft.overlooked(), []);
    }

    pub(crate) fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        self.change(Command::PassTime);
    }

    #[track_caller]
    pub(crate) fn deploy(&mut self, spec: WorkloadSpec) {
        self.change(apply_workload(WorkloadKind::Deployment, key("web"), spec));
    }

    pub(crate) fn status(&self) -> WorkloadStatus {
        self.draft.state().workloads[WorkloadKind::Deployment][&key("web")].noted()
    }

    /// The image and the replicas of each replica set, the oldest first.
    pub(crate) fn sizes(&self) -> Vec<(&str, u32)> {
        let mut sets: Vec<_> = self.draft.state().workloads[WorkloadKind::ReplicaSet].values().collect();
        sets.sort_by_key(|set| set.meta.uid);
        sets.into_iter().map(|set| (set.spec.template.containers[0].image.as_str(), set.spec.replicas)).collect()
    }

    /// The images of all pods, sorted.
    pub(crate) fn images(&self) -> String {
        let mut images: Vec<_> =
            self.draft.state().pods.values().map(|pod| pod.template.containers[0].image.as_str()).collect();
        images.sort_unstable();
        images.concat()
    }

    /// Makes roles with these names.
    pub(crate) fn make_roles<const N: usize>(&mut self, names: [&str; N]) -> [Object; N] {
        names.map(role).map(|role| {
            self.change(apply_stored(&role, "{}"));
            role
        })
    }

    /// A reference that blocks the deletion of its owner in the foreground.
    pub(crate) fn reference(&self, (kind, key): &Object) -> Owner {
        let uid = self.draft.state().meta(*kind, key).expect("the owner is there").uid;
        Owner { is_controller: None, ..Owner::controller(*kind, &key.name, uid) }
    }

    #[track_caller]
    pub(crate) fn set_owners(&mut self, (kind, object): &Object, owners: Vec<Owner>) {
        self.change(Command::SetOwners { kind: *kind, object: object.clone(), owners });
    }

    #[track_caller]
    pub(crate) fn own(&mut self, dependent: &Object, owner: &Object) {
        self.set_owners(dependent, vec![self.reference(owner)]);
    }

    #[track_caller]
    pub(crate) fn set_finalizers(&mut self, (kind, object): &Object, names: &[&str]) {
        let finalizers = names.iter().copied().map(Name::new).collect();
        self.change(Command::SetFinalizers { kind: *kind, object: object.clone(), finalizers });
    }

    #[track_caller]
    pub(crate) fn delete(&mut self, object: &Object, propagation: Propagation) {
        self.change(deletion(object, propagation));
    }

    pub(crate) fn has(&self, (kind, key): &Object) -> bool {
        self.draft.state().meta(*kind, key).is_some()
    }

    pub(crate) fn is_deleting(&self, (kind, key): &Object) -> bool {
        self.draft.state().is_deleting(*kind, key)
    }

    #[track_caller]
    pub(crate) fn why(&self, (kind, key): &Object) -> Explanation {
        explain(self.draft.state(), *kind, key).expect("the object is there")
    }
}
