//! Requests that only operators and tools send.

use super::*;

const CORE: &str = "/api/v1/namespaces/default";

#[tokio::test]
async fn derived_endpoints_keep_written_annotations_until_they_are_deleted() {
    let kube = start().await;
    let service = json!({"metadata": {"name": "peers"}, "spec": {"selector": {"a": "b"}, "ports": [{"port": 1}]}});
    kube.write("POST", &format!("{CORE}/services"), &service).await;
    let slice = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/peers".to_owned();
    for path in [format!("{CORE}/endpoints/peers"), slice] {
        let mut read = kube.get(&path).await;
        read["metadata"]["annotations"] = json!({"leader": "a"});
        read["metadata"]["labels"]["own"] = "label".into();
        let response = kube.send(Role::Admin, request("PUT", &path, &read.to_string())).await;
        assert!(response.headers()["warning"].to_str().unwrap().contains("stay those of service peers"));
        let written = json_of(response).await;
        assert_eq!(written, kube.get(&path).await);
        assert_eq!(written["metadata"]["labels"]["own"], Value::Null);

        read["metadata"]["annotations"]["leader"] = "b".into();
        assert_eq!(kube.send(Role::Admin, request("PUT", &path, &read.to_string())).await.status(), 409);
        let mut changed = service.clone();
        changed["metadata"]["labels"] = json!({"kind": read["kind"]});
        kube.write("PUT", &format!("{CORE}/services/peers"), &changed).await;
        assert_eq!(kube.get(&path).await["metadata"]["annotations"], json!({"leader": "a"}));

        assert_eq!(kube.write("DELETE", &path, &json!({})).await["status"], "Success");
        let again = kube.get(&path).await;
        assert_eq!([&again["kind"], &again["metadata"]["annotations"]], [&read["kind"], &Value::Null]);
        assert_ne!(again["metadata"]["uid"], read["metadata"]["uid"]);

        read["metadata"] = json!({"name": "peers", "annotations": {"leader": "c"}});
        kube.write("PUT", &path, &read).await;
        changed["spec"]["selector"] = Value::Null;
        for service in [&changed, &service] {
            kube.write("PUT", &format!("{CORE}/services/peers"), service).await;
        }
        assert_eq!(kube.get(&path).await["metadata"]["annotations"], Value::Null);
    }
}

#[tokio::test]
async fn an_object_whose_owner_is_derived_is_not_collected() {
    let kube = start().await;
    let service = json!({"metadata": {"name": "peers"}, "spec": {"selector": {"a": "b"}, "ports": [{"port": 1}]}});
    kube.write("POST", &format!("{CORE}/services"), &service).await;
    let uid = kube.get(&format!("{CORE}/endpoints/peers")).await["metadata"]["uid"].take();
    let owners = json!([{"apiVersion": "v1", "kind": "Endpoints", "name": "peers", "uid": uid}]);
    kube.write("POST", MAPS, &json!({"metadata": {"name": "owned", "ownerReferences": owners}})).await;
    assert_eq!(kube.get(&format!("{MAPS}/owned")).await["metadata"]["ownerReferences"], owners);
}

#[tokio::test]
async fn a_watch_of_api_services_has_no_objects_and_ends_in_time() {
    let query =
        "watch=1&timeoutSeconds=1&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan";
    let kube = start().await;
    let mut lines = kube.watch(&format!("/apis/apiregistration.k8s.io/v1/apiservices?{query}")).await;
    assert_eq!(
        lines.next().await.unwrap()["object"]["metadata"]["annotations"],
        json!({"k8s.io/initial-events-end": "true"})
    );
    assert_eq!(lines.next().await, None);
}

#[tokio::test]
async fn openapi_v2_has_every_kind_and_every_type_that_it_refers_to() {
    let kube = start().await;
    kube.define(&custom::widgets()).await;
    let document = kube.get("/openapi/v2").await;
    let definitions = document["definitions"].as_object().unwrap();
    for resource in kube.0.registry.resources(&kube.0.registry.forward().core().state()) {
        let kind = &*resource.row.kind;
        assert!(definitions.values().any(|one| one["x-kubernetes-group-version-kind"][0]["kind"] == kind), "{kind}");
    }
    let text = document.to_string();
    let targets: Vec<_> = text.split(r#""$ref":""#).skip(1).map(|rest| rest.split('"').next().unwrap()).collect();
    assert!(targets.len() > 100);
    for target in targets {
        assert!(document.pointer(&target[1..]).is_some(), "{target}");
    }
}
