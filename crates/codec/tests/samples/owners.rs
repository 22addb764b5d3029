//! The samples of owners, finalizers, stored kinds, namespaces and workloads, all of which need event level 2.

use super::{labels, node_term, pod, set, template};
use domain::CustomKind;
use domain::config::Blob;
use domain::extra::{Details, Owner, Propagation};
use domain::facts::{Backend, Backends, Facts};
use domain::id::{Generation, Key, Uid};
use domain::spec::Port;
use domain::spec::{Amount, Taint, Template};
use domain::status::{Progress, Remains, Status, WorkloadStatus};
use domain::workload::{Rolling, Rollout, WorkloadKind, WorkloadSpec};
use domain::{Command, Event, ObjectKind, StoredKind};
use std::sync::Arc;

const LEASE: ObjectKind = ObjectKind::Stored(StoredKind::Lease);

fn json(text: &str) -> Blob {
    Blob::from(text.to_owned())
}

fn owners() -> Vec<Owner> {
    let foreign = Owner {
        api_version: "example.com/v1".into(),
        kind: "Database".into(),
        name: "main".into(),
        foreign_uid: "6f1c".into(),
        is_controller: Some(false),
        ..Owner::default()
    };
    vec![Owner::controller(ObjectKind::Deployment, &"web".into(), Uid(2)), foreign]
}

fn details() -> Details {
    Details {
        generate_name: "web-".into(),
        spelling: json("{}"),
        managed: json("[1]"),
        conditions: json("[2]"),
        ..Details::default()
    }
}

fn taints() -> Vec<Taint> {
    vec![Taint { key: "gpu".into(), value: "yes".into(), effect: "NoExecute".into() }]
}

fn workload_spec() -> WorkloadSpec {
    let pull_policies = [("web".into(), "Never".into())].into();
    let options = domain::spec::PodOptions {
        pull_policies,
        has_no_token: true,
        has_no_service_links: true,
        ..Default::default()
    };
    let rolling = Some(Rolling { max_surge: Amount::Count(0), max_unavailable: Amount::Percent(50) });
    WorkloadSpec {
        replicas: 3,
        selector: labels(&[("app", "web")]),
        conditions: node_term().names,
        template: Arc::new(Template { hash: 7, node_name: "n1".into(), spelling: json("{}"), options, ..template() }),
        min_ready_ms: 5_000,
        rollout: Rollout { rolling, revision_history_max: 10, progress_deadline_ms: 600_000, is_paused: true },
        ..WorkloadSpec::default()
    }
}

fn workload_status() -> WorkloadStatus {
    WorkloadStatus {
        generation: Generation(2),
        replicas: 6,
        ready: 5,
        available: 4,
        held: 1,
        updated: 3,
        wanted: 7,
        newest: "web".into(),
        has_minimum: true,
        minimum_at_ms: 1_700_000_000_000,
        progress: Progress::Updating,
        progress_at_ms: 1_700_000_001_000,
    }
}

/// Events that leave an object of each of these kinds in [`super::state`].
pub(crate) fn additions() -> Vec<Event> {
    let (labels, annotations) = (labels(&[("app", "web")]), labels(&[("note", "n")]));
    let workload = |kind, spec| Event::WorkloadApplied {
        kind,
        workload: set(),
        labels: labels.clone(),
        annotations: annotations.clone(),
        spec,
    };
    let remains = Remains { kinds: vec![ObjectKind::Pod, LEASE], held: vec!["web-2".into()], finalizers: Vec::new() };
    vec![
        Event::NamespaceApplied { namespace: "shop".into(), labels: labels.clone(), annotations: annotations.clone() },
        Event::AccountCreated { namespace: "shop".into() },
        workload(WorkloadKind::Deployment, workload_spec()),
        workload(WorkloadKind::ReplicaSet, WorkloadSpec { rollout: Rollout::default(), ..workload_spec() }),
        Event::WorkloadAnnotated { kind: WorkloadKind::ReplicaSet, workload: set(), annotations: labels.clone() },
        Event::ReplicaSetScaled {
            set: set(),
            replicas: 2,
            desired: 3,
            total_max: 4,
            deployment: "web".into(),
            deployment_uid: domain::id::Uid(5),
        },
        Event::OwnedPodCreated { pod: Key::new("default", "web-bcdfg"), owner: "web".into() },
        Event::PodDiscounted { pod: pod(), uid: Uid(12) },
        Event::StoredApplied {
            kind: StoredKind::Lease,
            object: set(),
            labels,
            annotations,
            body: json(r#"{"spec":{}}"#),
            status: json("{}"),
            facts: facts(),
        },
        Event::BuiltInApplied { kind: ObjectKind::ConfigMap, object: Key::new("shop", "kube-root-ca.crt") },
        Event::OwnersChanged { kind: LEASE, object: set(), owners: owners() },
        Event::FinalizersChanged { kind: LEASE, object: set(), finalizers: vec!["example.com/a".into()] },
        Event::DeletionRequested { kind: LEASE, object: set() },
        Event::DetailsChanged { kind: ObjectKind::StatefulSet, object: set(), details: details() },
        Event::NodeTainted { node: "n1".into(), taints: taints() },
        Event::StatusNoted { object: set(), status: Status::Deployment(workload_status()) },
        Event::StatusNoted { object: set(), status: Status::ReplicaSet(workload_status()) },
        Event::StatusNoted { object: Key::cluster_wide("shop"), status: Status::Namespace(remains) },
    ]
}

/// No kind has all of these.
fn facts() -> Facts {
    let ports = vec![Port { name: "sql".into(), port: 5432, protocol: "TCP".into(), ..Port::default() }];
    let all = vec![Backend { address: 7, hostname: "db".into(), is_ready: true, ports }];
    Facts {
        defines: Some(CustomKind::new("Widget", "widgets.example.com", true)),
        has_no_token: true,
        expires_at_ms: 9,
        backends: Some(std::sync::Arc::new(Backends { service: "web".into(), all })),
        revision: None,
    }
}

/// One event of each kind.
pub(crate) fn events() -> Vec<Event> {
    let removals = [
        Event::WorkloadRemoved { kind: WorkloadKind::ReplicaSet, workload: set() },
        Event::StoredRemoved { kind: StoredKind::Lease, object: set() },
        Event::NamespaceRemoved { namespace: "shop".into() },
    ];
    additions().into_iter().chain(removals).chain(super::jobs::events()).collect()
}

/// One command of each kind.
pub(crate) fn commands() -> Vec<Command> {
    let (labels, annotations) = (labels(&[("app", "web")]), labels(&[("note", "n")]));
    let parts = vec![
        Command::ApplyStored {
            kind: StoredKind::Custom(CustomKind::new("Widget", "widgets.example.com", true)),
            facts: facts(),
            object: set(),
            labels: labels.clone(),
            annotations: annotations.clone(),
            body: json(r#"{"spec":{}}"#),
            status: json("{}"),
        },
        Command::SetOwners { kind: LEASE, object: set(), owners: owners() },
        Command::SetFinalizers { kind: LEASE, object: set(), finalizers: vec!["example.com/a".into()] },
        Command::SetDetails { kind: LEASE, object: set(), details: details() },
    ];
    let propagation = Propagation::Foreground;
    let others = vec![
        Command::Put { kind: LEASE, object: set(), commands: parts.clone() },
        Command::Delete { kind: ObjectKind::Pod, object: pod(), propagation, grace_ms: Some(0), force: true },
        Command::ApplyNamespace { namespace: "shop".into(), labels: labels.clone(), annotations: annotations.clone() },
        Command::ApplyWorkload {
            kind: WorkloadKind::Deployment,
            workload: set(),
            labels,
            annotations,
            spec: workload_spec(),
        },
        Command::TaintNode { node: "n1".into(), taints: taints() },
    ];
    [parts, others].concat()
}
