//! Objects of a small cluster, as clients get them.

use crate::{Form, Item, Resource, RowObject, View};
use api::convert::{self, Desired};
use api::manifest::{self, Object};
use domain::event::Registration;
use domain::id::Key;
use domain::object::{ContainerStatus, Phase, Pod, PodStatus};
use domain::record::{Record, StoreExt as _, Value as Stored};
use domain::spec::Resources;
use domain::{Command, Draft, EventLevel, Request, State};
use serde_json::{Value, json};
use std::sync::Arc;

const MANIFESTS: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      serviceAccountName: anna
      initContainers: [{name: first, image: pause}]
      containers: [{name: main, image: 'web:1', ports: [{name: http, containerPort: 80}]}]
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8, targetPort: http}]}}
";

fn submit(draft: &mut Draft, command: Command) {
    let request = Request::new("user", command);
    draft.submit(&request, 1_500).expect("the command is accepted");
}

/// A node with the pod of a set, and a service.
pub(crate) fn state() -> State {
    let mut draft = Draft::default();
    submit(&mut draft, Command::RaiseEventLevel { level: EventLevel::NEWEST });
    let (capacity, info) =
        (Resources { cpu_milli: 1_000, memory_bytes: 1 << 30 }, [("address".into(), "10.0.0.1".into())].into());
    let registration = Registration { boot_id: "b".into(), capacity, pods_max: 9, info, ..Registration::default() };
    submit(&mut draft, Command::RegisterNode { node: "n1".into(), registration, running: Vec::new() });
    for read in manifest::parse("test.yaml", MANIFESTS).expect("the manifests are right") {
        let command = match &read.object {
            Object::StatefulSet(set) => {
                let Desired { key: set, labels, annotations, spec } =
                    convert::set_from_wire(set).expect("the set is right");
                Command::ApplySet { set, labels, annotations, spec }
            }
            Object::Service(service) => {
                let (Desired { key, labels, annotations, spec }, address) =
                    convert::service_from_wire(service).expect("a service");
                Command::ApplyService { service: key, labels, annotations, spec, address }
            }
            other => panic!("{other:?}"),
        };
        submit(&mut draft, command);
    }
    draft.state().clone()
}

pub(crate) fn objects_of(state: &State, resource: &'static Arc<Resource>) -> Vec<(Item, Value)> {
    let view = View::new(resource, Form::Object, &state.cluster);
    let items = resource.derived.unwrap_or(resource.row.store).by_key(state, &Key::default()).map(Item::Record);
    items.map(|item| (item.clone(), view.single(&item, item.version(), 0))).collect()
}

fn element(view: &mut View, item: &Item) -> Value {
    serde_json::from_str(&view.element(item, 0)).expect("an element is JSON")
}

fn first(state: &State, api_version: &str, plural: &str) -> Value {
    objects_of(state, Resource::find(api_version, plural).expect("a resource")).remove(0).1
}

#[test]
fn statuses_and_addresses_come_from_the_records_alone() {
    let state = state();
    let (set, pod) = (first(&state, "apps/v1", "statefulsets"), first(&state, "v1", "pods"));
    assert_eq!(
        [&set["status"]["replicas"], &set["status"]["readyReplicas"], &set["status"]["observedGeneration"]],
        [1, 0, 1]
    );
    assert_eq!(set["spec"]["template"]["spec"]["containers"][0]["imagePullPolicy"], "IfNotPresent");
    assert_eq!(
        (&pod["status"]["hostIP"], &pod["metadata"]["creationTimestamp"]),
        (&json!("10.0.0.1"), &json!("1970-01-01T00:00:01Z"))
    );
    let slice = first(&state, "discovery.k8s.io/v1", "endpointslices");
    assert_eq!(
        (&slice["endpoints"][0]["addresses"][0], &slice["ports"][0]["port"]),
        (&pod["status"]["podIP"], &json!(80))
    );
    assert_eq!(
        first(&state, "v1", "namespaces")["metadata"]["labels"],
        json!({"kubernetes.io/metadata.name": "default"})
    );
}

#[test]
fn the_column_status_is_that_of_kubectl_and_a_hold_comes_first() {
    let state = state();
    let (key, placed) = state.pods.iter().next().unwrap();
    let container = |name: &str, last_exit, reason: &str| ContainerStatus {
        name: name.into(),
        is_running: reason.is_empty() && last_exit != Some(0),
        is_ready: reason.is_empty(),
        last_exit,
        reason: reason.into(),
        ..ContainerStatus::default()
    };
    let reported = |phase, first, main| {
        let status = PodStatus { phase, init_containers: vec![first], containers: vec![main], ..PodStatus::default() };
        Pod { status, ..(**placed).clone() }
    };
    let (done, waiting) = (|| container("first", Some(0), ""), || container("main", None, "PodInitializing"));
    let running = reported(Phase::Running, done(), container("main", None, ""));
    let ending = Pod { deletion: Some(Arc::default()), ..running.clone() };
    let table = [
        (Pod { binding: None, ..(**placed).clone() }, ["0/1", "Pending"]),
        (reported(Phase::Pending, container("first", None, ""), waiting()), ["0/1", "Init:0/1"]),
        (
            reported(Phase::Pending, container("first", Some(1), "CrashLoopBackOff"), waiting()),
            ["0/1", "Init:CrashLoopBackOff"],
        ),
        (reported(Phase::Running, done(), container("main", Some(1), "CrashLoopBackOff")), ["0/1", "CrashLoopBackOff"]),
        (running, ["1/1", "Running"]),
        (ending.clone(), ["1/1", "Terminating"]),
        (Pod { hold: Some(Arc::default()), ..ending }, ["1/1", "Held"]),
    ];
    let mut view = View::new(Resource::find("v1", "pods").unwrap(), Form::Table(RowObject::None), &state.cluster);
    for (pod, expected) in table {
        let row = element(&mut view, &Item::Record(Record { key: key.clone(), value: Stored::Pod(Arc::new(pod)) }));
        assert_eq!([&row["cells"][1], &row["cells"][2]], expected);
    }
}

#[test]
fn a_run_of_a_container_keeps_its_id_after_its_end() {
    let state = state();
    let (key, placed) = state.pods.iter().next().unwrap();
    let mut view = View::new(Resource::find("v1", "pods").unwrap(), Form::Object, &state.cluster);
    let mut shown = |phase, is_running, restart_count, last_exit| {
        let main =
            ContainerStatus { name: "main".into(), is_running, restart_count, last_exit, ..ContainerStatus::default() };
        let pod =
            Pod { status: PodStatus { phase, containers: vec![main], ..PodStatus::default() }, ..(**placed).clone() };
        let item = Item::Record(Record { key: key.clone(), value: Stored::Pod(Arc::new(pod)) });
        element(&mut view, &item)["status"]["containerStatuses"][0].take()
    };
    let first = shown(Phase::Running, true, 0, None)["containerID"].take();
    assert!(first.is_string() && shown(Phase::Pending, false, 0, None)["containerID"].is_null());
    assert_eq!(shown(Phase::Failed, false, 0, Some(1))["state"]["terminated"]["containerID"], first);
    assert_eq!(shown(Phase::Running, false, 0, Some(1))["lastState"]["terminated"]["containerID"], first);
    let second = shown(Phase::Running, true, 1, Some(1));
    assert!(second["lastState"]["terminated"]["containerID"] == first && second["containerID"] != first);
}
