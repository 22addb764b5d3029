//! Custom resources, and the kinds that have both derived and written objects.

use super::*;

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// A definition of the group `a.test`.
fn definition(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let scale = json!({"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"});
    let version = json!({"name": "v1", "served": true, "storage": true, "subresources": {"status": {}, "scale": scale},
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}});
    json!({"metadata": {"name": format!("{plural}.a.test")},
        "spec": {"group": "a.test", "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]}})
}

pub(super) fn widgets() -> Value {
    definition("Widget")
}

impl Kube {
    pub(super) async fn define(&self, definition: &Value) -> Value {
        self.write("POST", DEFINITIONS, definition).await
    }
}

fn kinds(lines: &[String]) -> Vec<&str> {
    lines.iter().map(|line| line.rsplit_once(' ').unwrap().0).collect()
}

#[tokio::test]
async fn an_object_that_does_not_fit_a_later_definition_is_listed_and_can_be_mended() {
    let kube = start().await;
    let mut defined = kube.define(&widgets()).await;
    let path = "/apis/a.test/v1/namespaces/default/widgets";
    let spec = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"labels": {"a": 1}}});
    let mut object = kube
        .write(
            "POST",
            path,
            &json!({"apiVersion": "a.test/v1", "kind": "Widget", "metadata": {"name": "a"}, "spec": spec}),
        )
        .await;
    defined["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"] = json!({"spec": {"type": "object", "x-kubernetes-embedded-resource": true, "x-kubernetes-preserve-unknown-fields": true}});
    kube.write("PUT", &format!("{DEFINITIONS}/widgets.a.test"), &defined).await;
    assert_eq!(kube.get(path).await["items"][0]["spec"], spec);
    object["spec"]["metadata"]["labels"]["a"] = "1".into();
    assert_eq!(kube.write("PUT", &format!("{path}/a"), &object).await["spec"], object["spec"]);
}

#[tokio::test]
async fn a_custom_kind_with_the_name_of_a_built_in_one_has_none_of_its_rules() {
    let kube = start().await;
    for kind in ["Service", "Pod", "Event", "EndpointSlice", "CustomResourceDefinition"] {
        kube.define(&definition(kind)).await;
        let path = format!("/apis/a.test/v1/namespaces/default/{}s", kind.to_lowercase());
        let object =
            kube.write("POST", &path, &json!({"apiVersion": "a.test/v1", "kind": kind, "metadata": {"name": "a"}, "spec": {"ports": 1}, "message": "m"})).await;
        assert_eq!(
            [&object["spec"], &object["message"], &object["metadata"]["labels"]],
            [&json!({"ports": 1}), &json!("m"), &Value::Null]
        );
        assert_eq!(kube.write("PUT", &format!("{path}/a"), &object).await, object);
    }
}

#[tokio::test]
async fn a_definition_whose_names_are_taken_is_refused() {
    let kube = start().await;
    kube.define(&widgets()).await;
    let (mut same_kind, mut built_in) = (definition("Gadget"), definition("Role"));
    same_kind["spec"]["names"]["kind"] = "Widget".into();
    built_in["metadata"] =
        json!({"name": "roles.rbac.authorization.k8s.io", "annotations": {"api-approved.kubernetes.io": "unapproved"}});
    built_in["spec"]["group"] = "rbac.authorization.k8s.io".into();
    for refused in [same_kind, built_in] {
        let status = json_of(kube.send(Role::Admin, request("POST", DEFINITIONS, &refused.to_string())).await).await;
        assert_eq!(status["details"]["causes"][0]["field"], "spec.names", "{status}");
    }
}

#[tokio::test]
async fn a_watch_ends_after_its_last_change_when_the_definition_changes_or_goes() {
    let (kube, path, own) =
        (start().await, "/apis/a.test/v1/namespaces/default/widgets", format!("{DEFINITIONS}/widgets.a.test"));
    let mut stored = kube.define(&widgets()).await;
    let mut lines = kube.watch(&format!("{path}?watch=1")).await;
    kube.write("POST", path, &json!({"apiVersion": "a.test/v1", "kind": "Widget", "metadata": {"name": "a"}})).await;
    stored["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"] =
        json!({"size": {"type": "integer", "default": 3}});
    kube.write("PUT", &own, &stored).await;
    assert_eq!((kinds(&lines.take(1).await), lines.next().await), (vec!["ADDED a"], None));
    assert_eq!(kube.get(&format!("{path}/a")).await["size"], 3);

    let mut lines = kube.watch(&format!("{path}?watch=1")).await;
    kube.write("DELETE", &own, &json!({})).await;
    assert_eq!((kinds(&lines.take(2).await), lines.next().await), (vec!["ADDED a", "DELETED a"], None));
    assert_eq!(kube.get(path).await["code"], 404);
}

#[tokio::test]
async fn a_new_default_of_the_definition_is_no_new_generation_of_its_objects() {
    let (kube, path) = (start().await, "/apis/a.test/v1/namespaces/default/widgets");
    let mut stored = kube.define(&widgets()).await;
    kube.write("POST", path, &json!({"apiVersion": "a.test/v1", "kind": "Widget", "metadata": {"name": "a"}})).await;
    stored["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"] =
        json!({"size": {"type": "integer", "default": 3}});
    kube.write("PUT", &format!("{DEFINITIONS}/widgets.a.test"), &stored).await;
    for (part, field, generation) in [("/status", "status", 1), ("", "spec", 2)] {
        let mut object = kube.get(&format!("{path}/a")).await;
        object[field] = json!({"size": 1});
        let written = kube.write("PUT", &format!("{path}/a{part}"), &object).await;
        assert_eq!((&written[field], &written["size"]), (&object[field], &json!(3)));
        assert_eq!(written["metadata"]["generation"], generation, "{field}");
    }
}

#[tokio::test]
async fn a_dead_webhook_for_everything_lets_faults_pass() {
    let (kube, mut faults) = (start().await, definition("Fault"));
    (faults["metadata"]["name"], faults["spec"]["group"]) = ("faults.holdfast.dev".into(), "holdfast.dev".into());
    for definition in [faults, definition("Fault")] {
        kube.define(&definition).await;
    }
    let hook = json!({"name": "all.a.test", "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"namespace": "default", "name": "absent"}},
        "rules": [{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]}]});
    let configurations = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    kube.write("POST", configurations, &json!({"metadata": {"name": "all"}, "webhooks": [hook]})).await;
    for (group, code) in [("holdfast.dev", 201), ("a.test", 500)] {
        let path = format!("/apis/{group}/v1/namespaces/default/faults");
        let fault = json!({"apiVersion": format!("{group}/v1"), "kind": "Fault", "metadata": {"name": "a"}});
        let response = kube.send(Role::Admin, request("POST", &path, &fault.to_string())).await;
        assert_eq!(response.status(), code, "{group}");
    }
}

#[tokio::test]
async fn a_watch_has_derived_and_written_endpoints_in_the_order_of_their_revisions() {
    let (kube, path) = (start().await, "/api/v1/namespaces/default/endpoints");
    let from = format!("{path}?watch=1&resourceVersion={}", kube.revision());
    let mut live = kube.watch(&from).await;
    let service = |name: &str, selector: &str| {
        format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{ports: [{{port: 1}}], selector: {selector}}}}}"
        )
    };
    kube.apply(&service("a", "{}")).await;
    kube.write("POST", path, &json!({"metadata": {"name": "a"}})).await;
    kube.apply(&service("b", "{app: b}")).await;
    kube.write("POST", path, &json!({"metadata": {"name": "c"}})).await;
    assert_eq!(names(&kube.get(&format!("{path}?limit=3")).await), ["a", "b", "c"]);
    kube.apply(&service("a", "{app: a}")).await;
    let lines = live.take(5).await;
    assert_eq!(kinds(&lines), ["ADDED a", "ADDED b", "ADDED c", "DELETED a", "ADDED a"]);
    assert_eq!(kube.watch(&from).await.take(5).await, lines);
    kube.write("DELETE", &format!("{path}/b"), &json!({})).await;
    assert_eq!(kinds(&kube.watch(&from).await.take(6).await)[5], "MODIFIED b");
}

#[tokio::test]
async fn a_watch_has_derived_and_posted_events() {
    let (kube, path) = (start().await, "/api/v1/namespaces/default/events");
    let mut lines = kube
        .watch(&format!("{path}?watch=1&resourceVersion={}&fieldSelector=involvedObject.kind%3DNode", kube.revision()))
        .await;
    let post =
        |name| json!({"metadata": {"name": name}, "involvedObject": {"kind": "Node", "name": "n1"}, "reason": name});
    kube.write("POST", path, &post("first")).await;
    kube.0
        .registry
        .submit("", Command::CordonNode { node: "n1".into() }, "user/0".into(), context(Role::Admin).deadline)
        .await
        .unwrap();
    kube.write("POST", path, &post("last")).await;
    for reason in ["first", "NodeNotSchedulable", "last"] {
        assert_eq!(lines.next().await.unwrap()["object"]["reason"], reason);
    }
}

#[tokio::test]
async fn a_derived_event_is_listed_and_its_deletion_is_refused() {
    let (kube, path) = (start().await, "/api/v1/namespaces/default/events");
    let events = kube.get(path).await;
    let name = events["items"][0]["metadata"]["name"].as_str().unwrap();
    assert_eq!(kube.send(Role::Admin, request("DELETE", &format!("{path}/{name}"), "")).await.status(), 405);
    assert_eq!(kube.send(Role::Admin, request("DELETE", &format!("{path}/a.{:016x}", 1), "")).await.status(), 404);
}
