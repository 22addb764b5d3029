//! Writes over gRPC, and a webhook on a port of this machine.

use crate::registry::fixture::{self, context};
use crate::registry::{ApplyOptions, Change, DeleteOptions, Outcome, Registry, Via, WriteOptions, Written};
use access::{Authority, Role};
use api::kinds::{CONFIG_MAP, NODE, POD, STATEFUL_SET};
use api::manifest::Object;
use api::patch::PatchKind;
use api::{ApiError, reason};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use domain::Command;
use domain::event::Registration;
use domain::id::{Incarnation, Key};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use resources::write::{Content, Deletion, Part, UnknownFields, Write};
use resources::{Form, Item, Resource, View};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

const SERVICE: &str =
    "{apiVersion: v1, kind: Service, metadata: {name: front, finalizers: [a.test/b]}, spec: {ports: [{port: 1}]}}";
const POD_WITH_CLAIM: &str = "{apiVersion: v1, kind: Pod, metadata: {name: user}, spec: {
    containers: [{name: a, image: nginx, volumeMounts: [{name: v, mountPath: /v}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: spare}}]}}";

/// The response of a webhook, without its uid.
type Respond = fn(&Value) -> Value;

fn deny(_: &Value) -> Value {
    json!({"allowed": false, "status": {"message": "not today"}})
}

fn patch(operations: &Value) -> Value {
    json!({"allowed": true, "warnings": ["patched"], "patch": BASE64_STANDARD.encode(operations.to_string())})
}

fn label(request: &Value) -> Value {
    let mut labels = request["object"]["metadata"]["labels"].clone();
    labels["seen"] = "yes".into();
    patch(&json!([{"op": "add", "path": "/metadata/labels", "value": labels}]))
}

fn objects() -> Vec<Object> {
    let text = [include_str!("../samples.yaml"), SERVICE, POD_WITH_CLAIM].join("\n---\n");
    api::manifest::parse("samples.yaml", &text).unwrap().into_iter().map(|document| document.object).collect()
}

fn object(name: &str, kind: &str) -> Object {
    objects().into_iter().find(|object| object.name() == name && object.resource().kind == kind).unwrap()
}

fn key(name: &str) -> Key {
    Key::new("default", name)
}

fn apply(object: Object, options: WriteOptions<'_>) -> Change {
    Change::apply(object, ApplyOptions::default(), options).unwrap()
}

fn patch_set(command: Command) -> Change {
    Change::patch(&STATEFUL_SET, key("web"), command, WriteOptions::default()).unwrap()
}

fn scale(replicas: u32) -> Change {
    patch_set(Command::ScaleSet { set: key("web"), replicas, current: None, force_unready: false })
}

/// A server with the node `n1`.
struct Cluster {
    registry: Registry,
    /// The operation and the resource of each review.
    reviews: Arc<Mutex<Vec<String>>>,
}

impl Cluster {
    async fn start(objects: Vec<Object>) -> Self {
        let cluster = Self { registry: fixture::registry(), reviews: Arc::default() };
        let registration = Registration { boot_id: "boot".into(), pods_max: 110, ..Registration::default() };
        cluster.submit(Command::RegisterNode { node: "n1".into(), registration, running: Vec::new() }).await;
        for object in objects {
            cluster.execute(apply(object, WriteOptions::default())).await.unwrap();
        }
        cluster
    }

    async fn submit(&self, command: Command) {
        self.registry.submit("", command, "".into(), context(Role::Admin).deadline).await.unwrap();
    }

    async fn execute(&self, change: Change) -> Result<Outcome, ApiError> {
        self.registry.execute(&context(Role::Admin), change).await
    }

    /// A write of the service `Objects`.
    async fn write(&self, kind: &str, name: &str, content: Content, request_id: &str) -> Result<Written, ApiError> {
        let resource = Resource::all().iter().find(|resource| resource.row.kind == kind).unwrap();
        let write = Write {
            resource: Arc::clone(resource),
            key: if resource.is_namespaced() { key(name) } else { Key::cluster_wide(name) },
            part: Part::Object,
            content,
            manager: None,
            unknown_fields: UnknownFields::Strict,
            expected: None,
        };
        Ok(self.registry.write(&context(Role::Admin), write, Via::Grpc { request_id }, false).await?)
    }

    /// Starts a webhook for all operations on some resources, in place of the former one of its kind.
    async fn hook(&self, kind: &str, resources: &str, respond: Respond) {
        let authority = Authority::generate().unwrap();
        let tls = TlsAcceptor::from(Arc::new(authority.server_config(&["127.0.0.1".to_owned()], &[]).unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = json!({"url": format!("https://{}/", listener.local_addr().unwrap()),
            "caBundle": BASE64_STANDARD.encode(authority.certificate_pem())});
        let reviews = Arc::clone(&self.reviews);
        let service = hyper::service::service_fn(move |request| serve(request, respond, Arc::clone(&reviews)));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let stream = TokioIo::new(tls.accept(stream).await.unwrap());
                tokio::spawn(hyper::server::conn::http1::Builder::new().serve_connection(stream, service.clone()));
            }
        });
        let hook = json!({"name": "all.a.test", "sideEffects": "None", "admissionReviewVersions": ["v1"], "clientConfig": client,
            "timeoutSeconds": 30, "rules": [{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": [resources]}]});
        let configuration = Content::Upsert(json!({"webhooks": [hook]}));
        self.write(&format!("{kind}WebhookConfiguration"), "all", configuration, "").await.unwrap();
    }

    fn take_reviews(&self) -> Vec<String> {
        std::mem::take(&mut self.reviews.lock().unwrap())
    }
}

async fn serve(
    request: hyper::Request<Incoming>,
    respond: Respond,
    reviews: Arc<Mutex<Vec<String>>>,
) -> Result<hyper::Response<String>, Infallible> {
    let review: Value = serde_json::from_slice(&request.collect().await.unwrap().to_bytes()).unwrap();
    let request = &review["request"];
    let text = |pointer| request.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    assert_eq!(text("/userInfo/username"), "token/anna");
    let dry = if request["dryRun"] == true { " dry" } else { "" };
    reviews.lock().unwrap().push(format!(
        "{} {}/{}{dry}",
        text("/operation"),
        text("/resource/resource"),
        text("/subResource")
    ));
    let mut response = respond(request);
    response["uid"] = request["uid"].clone();
    Ok(hyper::Response::new(json!({"response": response}).to_string()))
}

/// The object of a change as Kubernetes shows it, without the parts that depend on the revision.
fn shown(outcome: &Outcome) -> Value {
    let resource = Resource::of_kind(&outcome.kind.api_version, &outcome.kind.kind).unwrap();
    let item = Item::Record(outcome.record().unwrap());
    let mut object = View::new(resource, Form::Object, &"".into()).single(&item, item.version(), 0);
    object.as_object_mut().unwrap().remove("status");
    object["metadata"].as_object_mut().unwrap().retain(|name, _| !["uid", "resourceVersion"].contains(&name.as_str()));
    object
}

#[tokio::test]
async fn a_mutated_object_of_any_kind_differs_only_by_the_patch() {
    let (plain, hooked) = (Cluster::start(Vec::new()).await, Cluster::start(Vec::new()).await);
    plain.hook("Mutating", "leases", label).await;
    hooked.hook("Mutating", "*", label).await;
    for operation in ["CREATE", "UPDATE"] {
        for object in objects() {
            let change = apply(object.clone(), WriteOptions::default());
            let mut expected = shown(&plain.execute(change.clone()).await.unwrap());
            expected["metadata"]["labels"]["seen"] = "yes".into();
            let outcome = hooked.execute(change).await.unwrap();
            assert_eq!(shown(&outcome), expected);
            assert_eq!(
                (outcome.committed.changed, &outcome.warnings[..]),
                (operation == "CREATE", &["patched".to_owned()][..])
            );
            assert_eq!(hooked.take_reviews(), [format!("{operation} {}/", object.resource().plural)]);
        }
    }
    let paused = hooked.execute(patch_set(Command::PauseRollout { set: key("web"), is_paused: true })).await;
    assert!(paused.unwrap().committed.state.sets[&key("web")].spec.is_paused);
}

#[tokio::test]
async fn a_pod_with_an_injected_sidecar_can_be_applied_again() {
    let cluster = Cluster::start(Vec::new()).await;
    let inject = |_: &Value| {
        patch(&json!([{"op": "add", "path": "/spec/containers/-", "value": {"name": "side", "image": "pause"}}]))
    };
    cluster.hook("Mutating", "pods", inject).await;
    for changed in [true, false] {
        let committed = cluster.execute(apply(object("bare", "Pod"), WriteOptions::default())).await.unwrap().committed;
        assert_eq!((committed.changed, committed.state.pods[&key("bare")].template.containers.len()), (changed, 2));
    }
}

#[tokio::test]
async fn a_webhook_can_deny_every_verb_alone_or_in_a_batch() {
    let cluster = Cluster::start(objects()).await;
    let none = WriteOptions::default();
    let set_image =
        |image: &str| Change::set_images(key("web"), [(String::new(), image.to_owned())].into(), String::new(), none);
    cluster.execute(set_image("nginx:1.25").unwrap()).await.unwrap();
    cluster.hook("Validating", "*/*", deny).await;
    let map = object("settings", "ConfigMap");
    let masked = ApplyOptions { mask: &["data".to_owned()], has_finalizers: false };
    let mut table = vec![
        ("UPDATE configmaps/", apply(map.clone(), none)),
        ("UPDATE configmaps/ dry", apply(map.clone(), WriteOptions { dry_run: true, ..none })),
        ("UPDATE configmaps/", Change::apply(map, masked, none).unwrap()),
        ("UPDATE statefulsets/scale", scale(3)),
        ("UPDATE statefulsets/", set_image("nginx:1.26").unwrap()),
        ("UPDATE statefulsets/", Change::restart(key("web"), none).unwrap()),
        ("UPDATE statefulsets/", patch_set(Command::UndoRollout { set: key("web"), to: None })),
        ("UPDATE statefulsets/", patch_set(Command::PauseRollout { set: key("web"), is_paused: true })),
        ("UPDATE pods/", Change::mark_pod(key("web-0"), Default::default(), Default::default(), None, none).unwrap()),
        ("CREATE pods/eviction", Change::evict(key("web-0"), None, None, none).unwrap()),
        ("UPDATE nodes/", Change::patch(&NODE, key("n1"), Command::CordonNode { node: "n1".into() }, none).unwrap()),
    ];
    let deletions: Vec<_> =
        objects().into_iter().map(|object| (format!("DELETE {}/", object.resource().plural), object)).collect();
    for (review, object) in &deletions {
        table.push((
            review,
            Change::delete(object.resource(), key(object.name()), DeleteOptions::default(), none).unwrap(),
        ));
    }
    let revision = cluster.registry.forward().core().state().revision;
    for (review, change) in table {
        let in_batch = cluster.registry.execute_all(&context(Role::Admin), vec![Ok(change.clone())]).await.remove(0);
        for error in [cluster.execute(change).await.unwrap_err(), in_batch.unwrap_err()] {
            assert!(
                error.reason() == reason::NOT_ADMITTED && error.message().ends_with("not today"),
                "{review}: {error}"
            );
        }
        assert_eq!(cluster.take_reviews(), [review; 2]);
    }
    for (review, name, content) in [
        ("CREATE configmaps/", "new", Content::Upsert(json!({}))),
        ("UPDATE configmaps/", "settings", Content::Patch(PatchKind::Merge, json!({"data": null}))),
        ("DELETE configmaps/", "settings", Content::Delete(Deletion { force: true, ..Deletion::default() })),
    ] {
        assert_eq!(cluster.write("ConfigMap", name, content, "").await.unwrap_err().reason(), reason::NOT_ADMITTED);
        assert_eq!(cluster.take_reviews(), [review]);
    }
    assert_eq!(cluster.registry.forward().core().state().revision, revision);
}

#[tokio::test]
async fn a_webhook_for_scale_changes_the_replicas_in_both_services() {
    let cluster = Cluster::start(objects()).await;
    let double = |request: &Value| {
        let replicas = 2 * request["object"]["spec"]["replicas"].as_u64().unwrap();
        patch(&json!([{"op": "replace", "path": "/spec/replicas", "value": replicas}]))
    };
    cluster.hook("Mutating", "statefulsets/scale", double).await;
    let replicas = || cluster.registry.forward().core().state().sets[&key("web")].spec.replicas;
    cluster.execute(scale(3)).await.unwrap();
    assert_eq!(replicas(), 6);
    for (spec, expected) in [(json!({"replicas": 4}), 8), (json!({"replicas": 1, "minReadySeconds": 1}), 1)] {
        cluster.write("StatefulSet", "web", Content::Patch(PatchKind::Merge, json!({"spec": spec})), "").await.unwrap();
        assert_eq!(replicas(), expected);
    }
}

#[tokio::test]
async fn no_webhook_sees_an_exit_or_the_removal_of_its_configuration() {
    for is_typed in [true, false] {
        let cluster = Cluster::start(objects()).await;
        cluster.hook("Validating", "*/*", deny).await;
        cluster.submit(Command::NoteSilence { node: "n1".into(), incarnation: Incarnation(1), heard_at_ms: 0 }).await;
        for (kind, name) in [(&POD, "web-0"), (&NODE, "n1")] {
            if is_typed {
                let force = DeleteOptions { force: true, ..DeleteOptions::default() };
                cluster
                    .execute(Change::delete(kind, key(name), force, WriteOptions::default()).unwrap())
                    .await
                    .unwrap();
            } else {
                let force = Content::Delete(Deletion { force: true, ..Deletion::default() });
                cluster.write(&kind.kind, name, force, "").await.unwrap();
            }
        }
        cluster.write("ValidatingWebhookConfiguration", "all", Content::Delete(Deletion::default()), "").await.unwrap();
        assert_eq!(cluster.take_reviews(), [""; 0]);
    }
}

#[tokio::test]
async fn a_retry_is_not_admitted_again() {
    let cluster = Cluster::start(objects()).await;
    cluster.hook("Mutating", "configmaps", label).await;
    let delete =
        Change::delete(&CONFIG_MAP, key("old"), DeleteOptions::default(), WriteOptions::new("d", None)).unwrap();
    let attempt = async || {
        let applied = cluster.execute(apply(object("settings", "ConfigMap"), WriteOptions::new("a", None))).await;
        let written = cluster.write("ConfigMap", "old", Content::Upsert(json!({})), "w").await;
        [applied.unwrap().committed.revision, written.unwrap().revision]
    };
    let first = attempt().await;
    cluster.hook("Mutating", "configmaps", |_| json!({"allowed": true})).await;
    let deleted = cluster.execute(delete.clone()).await.unwrap().committed.revision;
    assert_eq!(cluster.take_reviews().len(), 3);
    cluster.hook("Mutating", "configmaps", deny).await;
    assert_eq!((attempt().await, cluster.execute(delete).await.unwrap().committed.revision), (first, deleted));
    assert_eq!(cluster.take_reviews(), [""; 0]);
}
