//! Shows the workloads of a fake cluster as objects of Kubernetes.

use api::manifest::Object;
use api::v1;
use timeline::ObjectList;
use timeline::pod::{SET_POD_LABEL, SET_REVISION_LABEL};

use crate::world::{Pod, Set, Workloads};
use crate::{CONTAINER, DATABASE, NAMESPACE};

pub(crate) fn render(workloads: &Workloads) -> ObjectList {
    // A StatefulSet is never recreated here, so all of them can share the number 0.
    let sets = workloads.sets.iter().map(|(name, set)| (0, render_set(name, set, workloads)));
    ObjectList(sets.chain(workloads.pods.iter().map(|(name, pod)| (pod.uid, render_pod(name, pod)))).collect())
}

fn metadata(name: &str, uid: String) -> v1::ObjectMeta {
    v1::ObjectMeta { name: name.to_owned(), namespace: NAMESPACE.to_owned(), uid, ..Default::default() }
}

fn render_set(name: &str, set: &Set, workloads: &Workloads) -> Object {
    let count = |is_meant: &dyn Fn(&Pod) -> bool| {
        workloads.pods.values().filter(|pod| pod.set == name && is_meant(pod)).count() as i32
    };
    let claim = v1::PersistentVolumeClaim { metadata: Some(metadata("data", String::new())), ..Default::default() };
    let rolling = v1::RollingUpdateStatefulSetStrategy { partition: Some(set.partition as i32), ..Default::default() };
    let spec = v1::StatefulSetSpec {
        replicas: Some(set.replicas as i32),
        selector: Some(v1::StatefulSetSelector {
            match_labels: [("app".into(), name.into())].into(),
            ..Default::default()
        }),
        update_strategy: Some(v1::StatefulSetUpdateStrategy { rolling_update: Some(rolling), ..Default::default() }),
        volume_claim_templates: Vec::from_iter((name == DATABASE).then_some(claim)),
        ..Default::default()
    };
    let status = v1::StatefulSetStatus {
        replicas: count(&|_| true),
        ready_replicas: count(&|pod| pod.is_ready),
        updated_replicas: count(&|pod| pod.revision == set.revision),
        update_revision: set.revision.to_string(),
        ..Default::default()
    };
    v1::StatefulSet {
        api_version: "apps/v1".to_owned(),
        kind: "StatefulSet".to_owned(),
        metadata: Some(metadata(name, name.to_owned())),
        spec: Some(spec),
        status: Some(status),
    }
    .into()
}

fn render_pod(name: &str, pod: &Pod) -> Object {
    let labels = [("app", pod.set), (SET_POD_LABEL, name), (SET_REVISION_LABEL, &pod.revision.to_string())];
    let owner = v1::OwnerReference {
        kind: "StatefulSet".to_owned(),
        name: pod.set.to_owned(),
        uid: pod.set.to_owned(),
        controller: true,
        ..Default::default()
    };
    let metadata = v1::ObjectMeta {
        labels: labels.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect(),
        owner_references: vec![owner],
        deletion_timestamp: pod.deleted_ms.map(api::time::format_ms).unwrap_or_default(),
        ..metadata(name, pod.uid.to_string())
    };
    // Declare the Redis port, so that a check selects a ready-made client.
    let port = (pod.set == DATABASE).then(|| v1::ContainerPort { container_port: 6379, ..Default::default() });
    let container = v1::Container { name: CONTAINER.to_owned(), ports: Vec::from_iter(port), ..Default::default() };
    let spec = v1::PodSpec {
        containers: vec![container],
        node_name: pod.node.map(|node| node.to_string()).unwrap_or_default(),
        ..Default::default()
    };
    let container_status = v1::ContainerStatus {
        name: CONTAINER.to_owned(),
        ready: pod.is_ready,
        restart_count: pod.starts.saturating_sub(1) as i32,
        ..Default::default()
    };
    let ready = v1::Condition {
        r#type: "Ready".to_owned(),
        status: if pod.is_ready { "True" } else { "False" }.to_owned(),
        ..Default::default()
    };
    let status = v1::PodStatus {
        phase: if pod.starts == 0 { "Pending" } else { "Running" }.to_owned(),
        conditions: vec![ready],
        container_statuses: Vec::from_iter((pod.starts > 0).then_some(container_status)),
        ..Default::default()
    };
    v1::Pod {
        api_version: "v1".to_owned(),
        kind: "Pod".to_owned(),
        metadata: Some(metadata),
        spec: Some(spec),
        status: Some(status),
    }
    .into()
}
