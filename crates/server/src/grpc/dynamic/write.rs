//! Applies, patches and deletions.

use super::render::Renderer;
use super::{key_in, resource_of};
use crate::engine::long_work::make_room;
use crate::grpc::requests::grace_ms;
use crate::registry::{Context, Registry, Via, Written};
use api::ApiError;
use api::kinds::Verb;
use api::patch::PatchKind;
use api::v1;
use domain::extra::Propagation;
use domain::id::{Key, Revision};
use resources::write::{Content, Deletion, JSON_BYTES_MAX, Part, UnknownFields, Write};
use resources::{Item, Resource};
use schema::size::{ReadError, parse_json};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// The densest JSON is a list of empty maps.
const VALUES_PER_BYTE_MAX: usize = 2;
/// The copies of so much text take about as much memory as those of one value.
const TEXT_BYTES_PER_VALUE: usize = 32;

pub(super) async fn apply(
    registry: &Registry,
    context: &Context,
    request: v1::ApplyObjectRequest,
) -> Result<v1::ChangeObjectReply, ApiError> {
    let v1::ApplyObjectRequest { json, request_id, expected_revision, dry_run } = request;
    let (mut object, _room) = parse(registry, "json", json).await?;
    if !object.is_object() {
        return Err(ApiError::invalid("json", "must be an object"));
    }
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let resource = &resource_of(registry, context, Verb::Apply, (text("/apiVersion"), text("/kind"))).await?;
    if text("/metadata/name").is_empty() {
        return Err(ApiError::invalid("metadata.name", "must be given"));
    }
    let key = key_in(resource, text("/metadata/namespace"), text("/metadata/name"))?;
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        // As in the other services, only the expected revision is a precondition.
        metadata.remove("resourceVersion");
        metadata.remove("uid");
        if !resource.is_namespaced() {
            metadata.remove("namespace");
        }
    }
    let write = write_of(resource, key.clone(), Content::Upsert(object), expected_revision);
    let written = registry.write(context, write, Via::Grpc { request_id: &request_id }, dry_run).await?;
    let reply = changed(registry, resource, &key, written).await;
    // The state does not remember whether a request that is repeated has created its object.
    Ok(v1::ChangeObjectReply { created: reply.created || expected_revision == Some(0), ..reply })
}

pub(super) async fn patch(
    registry: &Registry,
    context: &Context,
    request: v1::PatchObjectRequest,
) -> Result<v1::ChangeObjectReply, ApiError> {
    let resource = &resource_of(registry, context, Verb::Patch, (&request.api_version, &request.kind)).await?;
    let key = key_in(resource, &request.namespace, &request.name)?;
    let kind = match request.r#type.as_str() {
        "merge" => PatchKind::Merge,
        "strategic" => PatchKind::Strategic,
        "json" => PatchKind::Operations,
        other => return Err(ApiError::invalid("type", &format!("must be merge, strategic or json, and is {other:?}"))),
    };
    let (patch, _room) = parse(registry, "patch", request.patch).await?;
    let is_of_status = patch.as_object().is_some_and(|fields| fields.keys().eq(["status"]));
    let has_status = resource.is_custom() && resource.subresources().contains(&"status");
    let part = if is_of_status && has_status { Part::Status } else { Part::Object };
    let write =
        Write { part, ..write_of(resource, key.clone(), Content::Patch(kind, patch), request.expected_revision) };
    let written =
        registry.write(context, write, Via::Grpc { request_id: &request.request_id }, request.dry_run).await?;
    Ok(changed(registry, resource, &key, written).await)
}

pub(super) async fn delete(
    registry: &Registry,
    context: &Context,
    request: v1::DeleteObjectRequest,
) -> Result<v1::DeleteObjectReply, ApiError> {
    let resource = &resource_of(registry, context, Verb::Delete, (&request.api_version, &request.kind)).await?;
    let key = key_in(resource, &request.namespace, &request.name)?;
    let propagation = match request.propagation.as_str() {
        "" | "Background" => Propagation::Background,
        "Foreground" => Propagation::Foreground,
        "Orphan" => Propagation::Orphan,
        other => {
            let rule = format!("must be Background, Foreground or Orphan, and is {other:?}");
            return Err(ApiError::invalid("propagation", &rule));
        }
    };
    let grace_ms = grace_ms(request.grace_period_seconds)?;
    let deletion = Deletion { propagation, grace_ms, force: request.force, ..Deletion::default() };
    let write = write_of(resource, key, Content::Delete(deletion), request.expected_revision);
    let written =
        registry.write(context, write, Via::Grpc { request_id: &request.request_id }, request.dry_run).await?;
    Ok(v1::DeleteObjectReply { revision: written.revision.0, gone: written.is_gone, warnings: written.warnings })
}

fn write_of(resource: &Arc<Resource>, key: Key, content: Content, expected: Option<u64>) -> Write {
    let expected = expected.map(Revision);
    Write {
        resource: Arc::clone(resource),
        key,
        part: Part::Object,
        content,
        manager: None,
        unknown_fields: UnknownFields::Strict,
        expected,
    }
}

/// Parses the JSON in a field of a request, once there is room for it. The text is dropped, because the request may wait for long.
async fn parse(registry: &Registry, field: &str, text: String) -> Result<(Value, OwnedSemaphorePermit), ApiError> {
    if text.len() > JSON_BYTES_MAX as usize {
        return Err(ApiError::invalid(field, &format!("may have {JSON_BYTES_MAX} bytes, and has {}", text.len())));
    }
    let mut room = registry.room_for_json(VALUES_PER_BYTE_MAX * text.len()).await;
    let value = make_room(|| parse_json(text.as_bytes())).map_err(|error| match &error {
        ReadError::Excess(_) => ApiError::invalid(field, &error.to_string()),
        ReadError::Syntax(why) => ApiError::invalid(field, &format!("must be JSON: {why}")),
    })?;
    let needed = schema::size::count(&value) + text.len() / TEXT_BYTES_PER_VALUE;
    drop(room.split(room.num_permits().saturating_sub(needed)));
    Ok((value, room))
}

async fn changed(registry: &Registry, resource: &Arc<Resource>, key: &Key, written: Written) -> v1::ChangeObjectReply {
    let object = match written.record.map(Item::Record) {
        Some(item) => {
            registry.build_response(|| Renderer::new(registry, resource, false).object(&item, item.version())).await
        }
        None => v1::JsonObject { json: name_only(resource, key).to_string(), cells: Vec::new() },
    };
    v1::ChangeObjectReply {
        revision: written.revision.0,
        object: Some(object),
        created: written.former_version.is_none(),
        changed: written.is_changed,
        warnings: written.warnings,
    }
}

/// Stands for an object that is gone when its request is repeated.
fn name_only(resource: &Resource, key: &Key) -> Value {
    let mut metadata = json!({"name": key.name.as_str()});
    if resource.is_namespaced() {
        metadata["namespace"] = key.namespace.as_str().into();
    }
    json!({"apiVersion": resource.row.api_version, "kind": resource.row.kind, "metadata": metadata})
}
