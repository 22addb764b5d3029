//! Limits come before work: no body takes much memory or processor time of a server, whether it is refused or taken.

mod custom;
mod floods;
mod generate;
mod grpc;
mod servers;

use generate::{ALIASED, Encoding, JSON, MERGE, OPERATIONS, SHAPES, STRATEGIC, list, map};
use serde_json::{Value, json};
use servers::Servers;

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const VALUES: &str = "more than 160000 values";
const TEXT: &str = "more than 4194304 bytes of text";

fn deployment(container: Value) -> Value {
    let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {"replicas": 0, "selector": {"matchLabels": {"app": "web"}}, "template": template}})
}

#[test]
fn generated_bodies_of_every_encoding_are_refused_with_their_limit() {
    let mut servers = Servers::start();
    for encoding in [Encoding::Json, Encoding::Yaml, Encoding::Protobuf] {
        for shape in SHAPES {
            let (body, limit) = shape.body(encoding);
            servers.refuses(&format!("{shape:?} in {encoding:?}"), ("POST", PODS, encoding.media_type()), &body, limit);
        }
    }
    for (name, body, limit) in ALIASED {
        servers.refuses(name, ("POST", CONFIG_MAPS, Encoding::Yaml.media_type()), body().as_bytes(), limit);
    }
    servers.finish();
}

#[test]
fn every_path_that_reads_a_body_has_the_limit() {
    let mut servers = Servers::start();
    let (body, limit) = generate::Shape::Wide.body(Encoding::Json);
    let web = format!("{DEPLOYMENTS}/web");
    for route in [
        ("PUT", web.as_str(), JSON),
        ("PUT", &format!("{web}/status"), JSON),
        ("PUT", &format!("{web}/scale"), JSON),
        ("PATCH", &web, MERGE),
        ("PATCH", &web, STRATEGIC),
        ("PATCH", &web, OPERATIONS),
        ("PATCH", &format!("{web}?fieldManager=test"), generate::APPLY),
        ("DELETE", &web, JSON),
        ("DELETE", DEPLOYMENTS, JSON),
        ("POST", &format!("{PODS}/web/eviction"), JSON),
        ("POST", "/api/v1/namespaces/default/serviceaccounts/default/token", JSON),
        ("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", JSON),
    ] {
        servers.refuses(&format!("{route:?}"), route, &body, limit);
    }
    servers.finish();
}

#[test]
fn objects_and_patches_that_multiply_are_refused_with_their_limit() {
    let mut servers = Servers::start();
    let probed = json!({"livenessProbe": {}, "readinessProbe": {}, "startupProbe": {}});
    let subset = json!({"addresses": list(5_000, |n| json!({"ip": format!("10.0.{}.{}", n / 256, n % 256)})),
        "ports": list(5_000, |n| json!({"name": format!("p{n}"), "port": 1 + n}))});
    for (name, path, mut object, limit) in [
        ("empty containers", PODS, json!({"spec": {"containers": list(100_000, |_| json!({}))}}), VALUES),
        ("defaults of containers", PODS, json!({"spec": {"containers": list(19_000, |_| probed.clone())}}), VALUES),
        ("managed fields", CONFIG_MAPS, json!({"data": map(150_000, |_| "".into())}), VALUES),
        ("addresses times ports", "/api/v1/namespaces/default/endpoints", json!({"subsets": [subset]}), "100000 pairs"),
    ] {
        object["metadata"] = json!({"name": "many"});
        servers.refuses(name, ("POST", path, JSON), object.to_string().as_bytes(), limit);
    }

    let web = format!("{DEPLOYMENTS}/web");
    let small = deployment(json!({"name": "main", "image": "a", "env": [{"name": "A"}]}));
    servers.takes("a deployment", ("POST", DEPLOYMENTS, JSON), small.to_string().as_bytes());
    let containers = list(3_000, |n| json!({"name": "main", "env": [{"name": format!("V{n}"), "value": "1"}]}));
    let repeated = json!({"spec": {"template": {"spec": {"containers": containers}}}});
    let doubling = list(60, |n| json!({"op": "copy", "from": "/spec", "path": format!("/spec/a{n}")}));
    let after = |value: Value, operation: Value| {
        list(9_000, |n| if n == 0 { json!({"op": "add", "path": "/a", "value": value}) } else { operation.clone() })
    };
    let copying = after("x".repeat(1 << 20).into(), json!({"op": "copy", "from": "/a", "path": "/b"}));
    let shifting = after(list(80_000, |_| 0.into()), json!({"op": "remove", "path": "/a/0"}));
    for (name, media_type, patch, limit) in [
        ("one container 3,000 times", STRATEGIC, repeated, VALUES),
        ("copies that double", OPERATIONS, doubling, VALUES),
        ("copies of a text", OPERATIONS, copying, TEXT),
        ("removals at the beginning", OPERATIONS, shifting, "more than 100000000 elements"),
    ] {
        servers.refuses(name, ("PATCH", &web, media_type), patch.to_string().as_bytes(), limit);
    }
    servers.finish();
}
