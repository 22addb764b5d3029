use super::{after_update, fill};
use serde_json::{Value, json};

fn filled(kind: &str, mut object: Value) -> Value {
    object["kind"] = kind.into();
    fill(&mut object);
    object
}

#[test]
fn each_kind_gets_its_defaults() {
    let pod = json!({"hostNetwork": true, "volumes": [{"name": "v"}], "containers": [{"ports": [{"containerPort": 80}],
        "resources": {"limits": {"cpu": "2", "memory": "1Gi"}, "requests": {"cpu": "1"}}}]});
    let template = json!({"template": {"spec": pod}});
    let rolling = json!({"type": "RollingUpdate"});
    for (kind, spec, pointer, expected) in [
        ("Pod", &pod, "/containers/0/resources/requests", json!({"cpu": "1", "memory": "1Gi"})),
        ("Pod", &pod, "/containers/0/ports/0", json!({"containerPort": 80, "hostPort": 80, "protocol": "TCP"})),
        ("Pod", &pod, "/volumes/0/emptyDir", json!({})),
        ("Pod", &pod, "/serviceAccount", json!("default")),
        ("Pod", &json!({"serviceAccount": "old"}), "/serviceAccountName", json!("old")),
        ("Pod", &json!({"terminationGracePeriodSeconds": -5}), "/terminationGracePeriodSeconds", json!(1)),
        ("ReplicaSet", &template, "/template/spec/containers/0/resources/requests", json!({"cpu": "1"})),
        ("ReplicaSet", &template, "/template/spec/serviceAccountName", Value::Null),
        ("Deployment", &template, "/strategy/rollingUpdate", json!({"maxSurge": "25%", "maxUnavailable": "25%"})),
        ("StatefulSet", &template, "/updateStrategy/rollingUpdate", json!({"partition": 0})),
        ("StatefulSet", &json!({"updateStrategy": rolling}), "/updateStrategy", rolling.clone()),
        ("Service", &json!({"ports": [{"port": 80}]}), "/ports/0/targetPort", json!(80)),
        ("Service", &json!({"clusterIPs": ["None"]}), "/clusterIP", json!("None")),
        ("Service", &json!({"type": "ExternalName"}), "/ipFamilies", Value::Null),
        ("Namespace", &json!({}), "/finalizers", json!(["kubernetes"])),
        ("NetworkPolicy", &json!({"egress": [{}]}), "/policyTypes", json!(["Ingress", "Egress"])),
    ] {
        let object = filled(kind, json!({"spec": spec}));
        assert_eq!(object["spec"].pointer(pointer).unwrap_or(&Value::Null), &expected, "{kind} {pointer}");
    }
}

#[test]
fn only_the_latest_image_is_always_pulled() {
    for (image, policy) in [
        ("app", "Always"),
        ("app:latest", "Always"),
        ("example.com:5000/app", "Always"),
        ("app:latest@sha256:00", "Always"),
        ("app:1", "IfNotPresent"),
        ("app@sha256:00", "IfNotPresent"),
    ] {
        let pod = filled("Pod", json!({"spec": {"containers": [{"image": image}]}}));
        assert_eq!(pod["spec"]["containers"][0]["imagePullPolicy"], policy, "{image}");
    }
}

#[test]
fn string_data_moves_into_data() {
    let secret = filled("Secret", json!({"data": {"a": "AA==", "b": "AA=="}, "stringData": {"a": "v"}}));
    assert_eq!(secret, json!({"kind": "Secret", "type": "Opaque", "data": {"a": "dg==", "b": "AA=="}}));
}

#[test]
fn an_update_of_a_service_keeps_the_allocations_that_still_apply() {
    let spec =
        json!({"type": "NodePort", "clusterIP": "10.0.0.1", "ports": [{"name": "a", "port": 1, "nodePort": 30001}]});
    let former = filled("Service", json!({"spec": spec}));
    let updated = |spec: &Value| {
        let mut service = filled("Service", json!({"spec": spec}));
        after_update(&mut service, &former);
        service
    };
    assert_eq!(updated(&json!({"type": "NodePort", "ports": [{"name": "a", "port": 1}]})), former);

    let mut spec = former["spec"].clone();
    spec["type"] = "ClusterIP".into();
    let mut expected = json!({"clusterIP": "10.0.0.1", "ports": [{"name": "a", "port": 1}]});
    assert_eq!(updated(&spec), filled("Service", json!({"spec": expected})));

    spec["type"] = "ExternalName".into();
    expected = json!({"type": "ExternalName", "ports": expected["ports"]});
    assert_eq!(updated(&spec), filled("Service", json!({"spec": expected})));
}
