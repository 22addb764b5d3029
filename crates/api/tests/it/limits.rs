//! The limits for objects in requests: an object at a limit is read quickly, and the next larger one is refused with the place
//! and the limit. `docs/reference/limits.md` lists them.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should stop")]

use api::convert::{
    FieldError, claim_from_wire, class_from_wire, finalizers_of, marks_of, service_from_wire, set_from_wire,
};
use serde_json::{Value, json};
use std::time::Duration;

/// Far more processor time than it takes to read any of these objects. Code that looks at each pair of entries takes more.
const QUICK: Duration = Duration::from_secs(5);

type Read = fn(&Value) -> Result<(), FieldError>;

/// A kind of list or text, and its limit.
struct Limit {
    /// Where an object beyond the limit is refused.
    path: &'static str,
    max: usize,
    /// An object with so many of it.
    object: fn(usize) -> Value,
    read: Read,
}

fn list(count: usize, entry: impl Fn(usize) -> Value) -> Value {
    (0..count).map(entry).collect()
}

/// Labels or annotations of so many bytes in all.
fn texts(bytes: usize) -> Value {
    const ENTRY: usize = 30;
    let entry = |number: usize| {
        let key = format!("k{number:09}");
        let is_last = bytes < (number + 2) * ENTRY;
        let len = if is_last { bytes - number * ENTRY } else { ENTRY };
        (key.clone(), Value::from("v".repeat(len - key.len())))
    };
    Value::Object((0..bytes / ENTRY).map(entry).collect())
}

fn claim_spec() -> Value {
    json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})
}

/// A set whose pods have these fields besides a container.
fn set_of_pods(fields: Value) -> Value {
    let mut pod = json!({"containers": [{"name": "main", "image": "a"}]});
    pod.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": pod});
    json!({"metadata": {"name": "web"}, "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template}})
}

fn set_with(field: &str, value: Value) -> Value {
    let mut set = set_of_pods(json!({}));
    set["spec"][field] = value;
    set
}

fn set_of_claims(count: usize) -> Value {
    let name = |number: usize| format!("c{number}");
    let mounts = list(count, |number| json!({"name": name(number), "mountPath": format!("/{number}")}));
    let mut set = set_of_pods(json!({"containers": [{"name": "main", "image": "a", "volumeMounts": mounts}]}));
    let claim = |number| json!({"metadata": {"name": name(number)}, "spec": claim_spec()});
    set["spec"]["volumeClaimTemplates"] = list(count, claim);
    set
}

fn read_set(object: &Value) -> Result<(), FieldError> {
    set_from_wire(&serde_json::from_value(object.clone()).unwrap()).map(drop)
}

fn rules(required: usize, preferred: usize) -> Value {
    let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"a": "b"}}});
    set_of_pods(json!({"affinity": {"podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": list(required, |_| term.clone()),
        "preferredDuringSchedulingIgnoredDuringExecution":
            list(preferred, |_| json!({"weight": 1, "podAffinityTerm": term})),
    }}}))
}

fn limit(path: &'static str, max: usize, object: fn(usize) -> Value) -> Limit {
    Limit { path, max, object, read: read_set }
}

fn limits_of_sets() -> Vec<Limit> {
    vec![
        limit("spec.replicas", 20_000, |count| set_with("replicas", count.into())),
        limit("spec.revisionHistoryLimit", 1_000, |count| set_with("revisionHistoryLimit", count.into())),
        limit("spec.volumeClaimTemplates", 100, set_of_claims),
        limit("spec.template.spec.containers", 100, |count| {
            let container = |number| json!({"name": format!("c{number}"), "image": "a"});
            set_of_pods(json!({"initContainers": list(count / 2, container), "containers":
                list(count - count / 2, |number| container(number + count))}))
        }),
        limit("spec.template.spec.volumes", 1_000, |count| {
            let mount = |number| json!({"name": format!("v{number}"), "mountPath": format!("/{number}")});
            let container = json!({"name": "main", "image": "a", "volumeMounts": list(count, mount)});
            let volume = |number| json!({"name": format!("v{number}"), "emptyDir": {}});
            set_of_pods(json!({"containers": [container], "volumes": list(count, volume)}))
        }),
        limit("spec.template.spec.tolerations", 100, |count| {
            set_of_pods(json!({"tolerations": list(count, |_| json!({"operator": "Exists"}))}))
        }),
        limit("spec.template.spec.affinity.podAntiAffinity", 64, |count| rules(count, 0)),
        limit("spec.template.spec.affinity.podAntiAffinity", 64, |count| rules(1, count - 1)),
        limit("spec.template.spec.nodeSelector", 64 << 10, |bytes| set_of_pods(json!({"nodeSelector": texts(bytes)}))),
    ]
}

fn limits_of_others() -> Vec<Limit> {
    vec![
        Limit {
            path: "spec.ports",
            max: 1_000,
            object: |count| {
                let port = |number| json!({"name": format!("p{number}"), "port": 1 + number});
                json!({"metadata": {"name": "web"}, "spec": {"ports": list(count, port)}})
            },
            read: |object| service_from_wire(&serde_json::from_value(object.clone()).unwrap()).map(drop),
        },
        Limit {
            path: "parameters",
            max: 64 << 10,
            object: |bytes| json!({"metadata": {"name": "fast"}, "provisioner": "dir", "parameters": texts(bytes)}),
            read: |object| class_from_wire(&serde_json::from_value(object.clone()).unwrap()).map(drop),
        },
        Limit {
            path: "metadata.finalizers",
            max: 100,
            object: |count| {
                let finalizers = list(count, |number| format!("example.com/{number}").into());
                json!({"metadata": {"name": "data", "finalizers": finalizers}, "spec": claim_spec()})
            },
            read: |object| claim_from_wire(&serde_json::from_value(object.clone()).unwrap()).map(drop),
        },
        Limit {
            path: "labels",
            max: 64 << 10,
            object: texts,
            read: |object| marks_of(&serde_json::from_value(object.clone()).unwrap(), &[].into()).map(drop),
        },
        Limit {
            path: "metadata.generateName",
            max: 512,
            object: |count| json!({"metadata": {"name": "a", "generateName": ".".repeat(count)}, "spec": {"clusterIP": "None"}}),
            read: |object| service_from_wire(&serde_json::from_value(object.clone()).unwrap()).map(drop),
        },
        Limit {
            path: "annotations",
            max: 256 << 10,
            object: texts,
            read: |object| marks_of(&[].into(), &serde_json::from_value(object.clone()).unwrap()).map(drop),
        },
        Limit {
            path: "metadata.finalizers",
            max: 100,
            object: |count| list(count, |number| format!("example.com/{number}").into()),
            read: |object| finalizers_of(&serde_json::from_value::<Vec<String>>(object.clone()).unwrap()).map(drop),
        },
    ]
}

#[test]
fn an_object_at_a_limit_is_read_and_the_next_larger_one_refused() {
    for Limit { path, max, object, read } in limits_of_sets().into_iter().chain(limits_of_others()) {
        let (largest, larger) = (object(max), object(max + 1));
        let (refused, took) = time_limit::processor_time(|| {
            assert_eq!(read(&largest), Ok(()), "{path}");
            read(&larger).unwrap_err()
        });
        assert!(took < QUICK, "{path} took {took:?}");
        assert_eq!(refused.path, path);
        assert!(refused.rule.contains(&max.to_string()), "{refused} does not name the limit {max}");
    }
}

/// Their number is limited by the size of the template alone, so the time for them must not grow with its square.
#[test]
fn long_lists_of_a_container_are_read_quickly() {
    let container = |field: &str, entries: Value| {
        let mut container = json!({"name": "main", "image": "a"});
        container[field] = entries;
        set_of_pods(json!({"containers": [container], "volumes": [{"name": "v"}]}))
    };
    let table = [
        ("ports", list(10_000, |number| json!({"name": format!("p{number}"), "containerPort": 1 + number}))),
        ("env", list(10_000, |number| json!({"name": format!("V{number}"), "value": "1"}))),
        ("volumeMounts", list(10_000, |number| json!({"name": "v", "mountPath": format!("/{number}")}))),
        ("args", list(50_000, |_| "a".into())),
    ];
    for (field, entries) in table {
        let set = container(field, entries);
        let (read, took) = time_limit::processor_time(|| read_set(&set));
        assert_eq!(read, Ok(()), "{field}");
        assert!(took < QUICK, "{field} took {took:?}");
    }
}

#[test]
fn a_template_is_refused_by_its_size_before_it_is_read() {
    let set = |bytes: usize| {
        set_of_pods(json!({"containers": [{"name": "main", "image": "a", "args": ["x".repeat(bytes)]}]}))
    };
    assert_eq!(read_set(&set(255 << 10)), Ok(()));
    let refused = read_set(&set(256 << 10)).unwrap_err();
    assert_eq!(refused.path, "spec.template");
    assert!(refused.rule.contains("262144"), "{refused}");
}

#[test]
fn grpc_and_json_have_the_same_limit_on_values() {
    assert_eq!(messages::limits::VALUES_MAX, schema::size::VALUES_MAX);
    assert_eq!(messages::limits::MAP_VALUES, schema::size::MAP_VALUES);
}
