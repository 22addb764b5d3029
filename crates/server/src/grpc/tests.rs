//! Compares the two tables of rights: that of the paths, which guards the port, and that of verbs and kinds in the registry.

use crate::registry::fixture::{self, holder};
use access::{Caller, Role, rights};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MapKey, MessageDescriptor, Value};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::service::Routes;

/// The services whose calls are about objects.
const SERVICES: [&str; 9] =
    ["Configs", "Disruptions", "History", "Nodes", "Objects", "Pods", "Services", "StatefulSets", "Storage"];
/// Calls of those services that are no verb on one kind. Only their paths guard them.
const BY_PATH_ALONE: [&str; 5] = ["Attach", "Copy", "Exec", "ListProblems", "PortForward"];

/// A request that is well-formed for any call: it has those of these fields that its type has.
fn request(descriptor: MessageDescriptor) -> DynamicMessage {
    let text = |text: &str| Value::String(text.to_owned());
    let mut message = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields() {
        let value = match field.name() {
            "name" | "ended_boot_id" => text("web"),
            "kind" if descriptor.name().ends_with("Request") => text("Pod"),
            "api_version" if descriptor.name().ends_with("Request") => text("v1"),
            "type" if descriptor.name() == "PatchObjectRequest" => text("merge"),
            "json" | "patch" => text(r#"{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}}"#),
            "replicas" => Value::I32(1),
            "images" => Value::Map([(MapKey::String("web".to_owned()), text("nginx"))].into()),
            "paths" => Value::List(vec![text("metadata.labels")]),
            "object" | "metadata" | "update_mask" => {
                Value::Message(request(field.kind().as_message().unwrap().clone()))
            }
            _ => continue,
        };
        message.set_field(&field, value);
    }
    message
}

/// A call as the guard of the port passes it on.
pub(super) fn encode_call(path: &str, caller: Caller, message: &impl Message) -> http::Request<Body> {
    let bytes = message.encode_to_vec();
    let frame = [&[0][..], &u32::try_from(bytes.len()).unwrap().to_be_bytes(), &bytes].concat();
    http::Request::post(path).extension(caller).body(Body::new(axum::body::Body::from(frame))).unwrap()
}

/// Makes a call without the guard of the port. Returns the reason of its error, if any.
async fn call(routes: &mut Routes, path: &str, caller: Caller, message: &DynamicMessage) -> Option<String> {
    let request = encode_call(path, caller, message);
    let response = Service::<http::Request<Body>>::call(routes, request).await.unwrap();
    response.headers().get(api::reason::METADATA).map(|reason| reason.to_str().unwrap().to_owned())
}

#[tokio::test]
async fn the_registry_refuses_the_same_callers_as_the_table_of_paths() {
    let (api, guard) = fixture::start();
    let mut routes = super::add_all(Routes::default(), &api, &guard);
    let pool = DescriptorPool::decode(api::FILE_DESCRIPTOR_SET).unwrap();
    for service in SERVICES.map(|name| pool.get_service_by_name(&format!("holdfast.v1.{name}")).unwrap()) {
        for method in service.methods().filter(|method| !BY_PATH_ALONE.contains(&method.name())) {
            let path = format!("/{}/{}", service.full_name(), method.name());
            let needed = rights::needed_for(&path).unwrap();
            for caller in [holder(Role::Admin), holder(Role::View), holder(Role::Node), Caller::Unknown { user: None }]
            {
                let reason = call(&mut routes, &path, caller.clone(), &request(method.input())).await;
                let is_refused = reason.as_deref() == Some(api::reason::ROLE);
                assert_eq!(is_refused, !caller.may(needed), "{path} for {caller:?}: {reason:?}");
            }
        }
    }
}
