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

/// The collections of the Endpoints and of the EndpointSlices of `default`.
const ENDPOINTS: [&str; 2] =
    ["/api/v1/namespaces/default/endpoints", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"];

/// The service `kubernetes` comes with the first authority.
async fn add_authority(kube: &Kube) {
    let pem = "-----BEGIN CERTIFICATE-----\npublic\n-----END CERTIFICATE-----\n";
    let add = Command::AddAuthority { fingerprint: "a".into(), pem: pem.into() };
    kube.0.registry.submit("", add, "user/0".into(), context(Role::Admin).deadline).await.unwrap();
}

#[tokio::test]
async fn get_list_and_watch_have_the_same_endpoints_of_the_api() {
    let kube = start().await;
    let before = kube.revision();
    add_authority(&kube).await;
    let address = kube.get(&format!("{CORE}/services/kubernetes")).await["spec"]["clusterIP"].take();
    let ports = json!([{"name": "https", "port": 17_443, "protocol": "TCP"}]);
    let [endpoints, slices] = ENDPOINTS;
    let subsets = kube.get(&format!("{endpoints}/kubernetes")).await["subsets"].take();
    assert_eq!(subsets, json!([{"addresses": [{"ip": address}], "ports": ports}]));
    let slice = kube.get(&format!("{slices}/kubernetes")).await;
    let conditions = json!({"ready": true, "serving": true, "terminating": false});
    assert_eq!(slice["endpoints"], json!([{"addresses": [address], "conditions": conditions}]));
    assert_eq!(slice["ports"], ports);
    assert_eq!(slice["metadata"]["labels"]["kubernetes.io/service-name"], "kubernetes");

    for collection in ENDPOINTS {
        let path = format!("{collection}/kubernetes");
        let object = kube.get(&path).await;
        let selected = format!("{collection}?fieldSelector=metadata.name%3Dkubernetes");
        let list = kube.get(&selected).await;
        assert_eq!(names(&list), ["kubernetes"]);
        for field in ["metadata", "subsets", "endpoints", "ports"] {
            assert_eq!(list["items"][0][field], object[field], "{field}");
        }
        for from in [0, before] {
            let line = kube.watch(&format!("{selected}&watch=1&resourceVersion={from}")).await.next().await.unwrap();
            assert_eq!([&line["type"], &line["object"]], [&json!("ADDED"), &object]);
        }
    }

    let written = json!({"metadata": {"name": "kubernetes"}}).to_string();
    assert_eq!(kube.send(Role::Admin, request("POST", endpoints, &written)).await.status(), 409);
    for path in [format!("{endpoints}/kubernetes"), format!("{CORE}/services/kubernetes")] {
        kube.write("DELETE", &path, &json!({})).await;
        assert_eq!(kube.get(&format!("{endpoints}/kubernetes")).await["subsets"], subsets);
    }
}

#[tokio::test]
async fn endpoints_of_the_api_that_a_user_wrote_earlier_stay_until_they_are_deleted() {
    let kube = start().await;
    let collection = ENDPOINTS[0];
    let path = format!("{collection}/kubernetes");
    let subsets = json!([{"addresses": [{"ip": "192.0.2.1"}]}]);
    kube.write("POST", collection, &json!({"metadata": {"name": "kubernetes"}, "subsets": subsets})).await;
    add_authority(&kube).await;
    let selected = format!("{collection}?fieldSelector=metadata.name%3Dkubernetes");
    assert_eq!(names(&kube.get(&selected).await), ["kubernetes"]);
    assert_eq!(kube.get(&path).await["subsets"], subsets);

    let mut watch = kube.watch(&format!("{selected}&watch=1&resourceVersion={}", kube.revision())).await;
    kube.write("DELETE", &path, &json!({})).await;
    let derived = kube.get(&path).await;
    assert_eq!(derived["subsets"][0]["ports"][0]["name"], "https");
    assert_eq!(watch.next().await.unwrap()["type"], "DELETED");
    assert_eq!(watch.next().await.unwrap()["object"], derived);
}
