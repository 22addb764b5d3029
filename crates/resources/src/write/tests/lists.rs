//! Lists of pods, which reuse the spec of the pod before.

use super::*;
use crate::RowObject;
use domain::id::Uid;
use domain::object::{Binding, Pod};
use domain::record::{Record, Value as Typed};

/// The pods of a set with this number of replicas.
pub(super) fn pods_of_set(replicas: u32, change: fn(&mut Value)) -> Vec<(Key, Pod)> {
    let mut set = set();
    set["spec"]["replicas"] = replicas.into();
    set["spec"]["podManagementPolicy"] = "Parallel".into();
    change(&mut set["spec"]["template"]["spec"]);
    let mut cluster = Cluster::new();
    cluster.put(&set).unwrap();
    assert_eq!(cluster.state().pods.len(), replicas as usize);
    cluster.state().pods.iter().map(|(key, pod)| (key.clone(), Pod::clone(pod))).collect()
}

pub(super) fn item((key, pod): (Key, Pod)) -> Item {
    Item::Record(Record { key, value: Typed::Pod(Arc::new(pod)) })
}

pub(super) fn view(form: Form) -> View {
    View::new(Resource::find("v1", "pods").unwrap(), form, &"cluster".into())
}

#[test]
fn a_pod_looks_the_same_after_any_other() {
    let templates: [fn(&mut Value); 4] = [
        |_| {},
        |spec| spec["initContainers"] = json!([{"name": "first", "image": "pause"}]),
        |spec| spec["containers"][0]["volumeMounts"][1]["mountPath"] = domain::api_access::MOUNT_PATH.into(),
        |spec| spec["volumes"][1]["name"] = "data".into(),
    ];
    let variants: [fn(&mut Pod); 8] = [
        |_| {},
        |pod| pod.api.has_token = true,
        |pod| pod.binding = Some(Binding { node: format!("n{}", pod.meta.uid.0).into(), ..Binding::default() }),
        |pod| pod.set = "".into(),
        |pod| pod.service_name = "other".into(),
        |pod| pod.claims = Box::default(),
        |pod| pod.hold = Some(Arc::default()),
        |pod| pod.deletion = Some(Arc::default()),
    ];
    let mut items = Vec::new();
    for (key, pod) in templates.into_iter().flat_map(|change| pods_of_set(2, change)) {
        for vary in variants {
            let mut pod = pod.clone();
            pod.meta.uid = Uid(items.len() as u64 + 1);
            vary(&mut pod);
            items.push(item((key.clone(), pod)));
        }
    }
    let forms = [Form::Object, Form::Metadata, Form::Table(RowObject::Metadata), Form::Table(RowObject::Whole)];
    for form in forms {
        // Pods of one template are enough to see that a form leaves the spec alone.
        let items = if form == Form::Object { &items[..] } else { &items[..2 * variants.len()] };
        let mut list = view(form);
        for item in items {
            let alone = view(form).element(item, 0);
            for before in items {
                let _ = list.element(before, 0);
                assert_eq!(list.element(item, 0), alone, "{form:?} after {before:?}");
            }
        }
    }
}
