//! Deletions of one object and of many, and evictions.

use super::body::{self, Format};
use super::failure::Failure;
use super::options::DeleteOptions;
use super::route::Target;
use super::writes::{response_for, warn};
use super::{Call, PATIENCE, Request, Response, lists, media};
use crate::registry::{At, Context, WriteError, Written};
use api::kinds::Verb;
use domain::id::Key;
use domain::record::Store;
use domain::{StoredKind, uid_text};
use futures_util::{StreamExt as _, stream};
use hyper::StatusCode;
use monitoring::clock::wall_ms;
use resources::write::{Class, Content, Deletion, Part, UnknownFields, Write};
use resources::{Form, Item, Resource, View};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::time::Instant;

/// How many objects of a collection are deleted at a time.
const AT_ONCE_MAX: usize = 32;

/// The body of a request, if it has one.
async fn given(call: &Call, request: &mut Request) -> Result<Option<Value>, Failure> {
    let format = Format::of_object(request.headers());
    let mut body = body::read(call, request).await?;
    if body.is_empty() {
        return Ok(None);
    }
    call.kube.renderer.run(move || body.object(format?).map(Some)).await
}

async fn execute(
    call: &Call,
    resource: &Arc<Resource>,
    key: Key,
    content: Content,
    is_dry_run: bool,
) -> Result<Written, WriteError> {
    let write = Write {
        resource: Arc::clone(resource),
        key,
        part: Part::Object,
        content,
        manager: None,
        unknown_fields: UnknownFields::Ignore,
        expected: None,
    };
    let context = Context { caller: call.context.caller.clone(), deadline: Instant::now() + PATIENCE };
    call.execute(&context, write, is_dry_run).await
}

/// Deletes one object.
pub(super) async fn one(call: Call, target: &Target, request: &mut Request) -> Result<Response, Failure> {
    let (resource, place) = (&target.resource, call.kube.writes.take(1)?);
    let options = DeleteOptions::of(&call.query, given(&call, request).await?)?;
    let written = execute(&call, resource, target.key(), Content::Delete(options.deletion), options.is_dry_run).await;
    let Written { record, is_removed, warnings, .. } = written.map_err(|error| Failure::of_write(error, resource))?;
    let record = record.ok_or_else(|| Failure::not_found(resource, &target.key()))?;
    let (cluster, resource) = (call.kube.registry.cluster(), Arc::clone(resource));
    // Kubernetes answers with these objects even when they are gone.
    let is_shown = !is_removed
        || matches!(
            resource.row.store,
            Store::Pods
                | Store::Services
                | Store::Volumes
                | Store::Stored(StoredKind::CustomResourceDefinition | StoredKind::ServiceAccount)
        );
    let show = move || {
        if is_shown {
            let version = record.version();
            return View::new(&resource, Form::Object, &cluster).single(&Item::Record(record), version, wall_ms());
        }
        let row = &resource.row;
        let mut details =
            json!({"name": record.key.name.as_str(), "kind": row.plural, "uid": uid_text(&cluster, record.meta().uid)});
        if !row.group().is_empty() {
            details["group"] = row.group().into();
        }
        json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details})
    };
    let code = if options.is_old_cascade && !is_removed { StatusCode::ACCEPTED } else { StatusCode::OK };
    Ok(response_for(&call, code, place, &warnings, show))
}

/// Deletes the objects that the selectors match, one by one, and answers with their list.
pub(super) async fn all(call: Call, target: &Target, request: &mut Request) -> Result<Response, Failure> {
    let (kube, resource, filter) = (&call.kube, &target.resource, call.query.filter(target)?);
    let place = kube.writes.take(1)?;
    let options = DeleteOptions::of(&call.query, given(&call, request).await?)?;
    let snapshot = kube.registry.snapshot(&call.context, Verb::Delete, resource, At::Present).await?;
    let (revision, first) = (snapshot.revision, target.key());
    let store = resource.row.store;
    let is_written = move |item: &Item| matches!(item, Item::Record(record) if record.store() == store);
    let items: Vec<Item> =
        kube.renderer.run(move || lists::select(&snapshot, &filter, &first).filter(is_written).collect()).await;
    let cluster = kube.registry.cluster();
    let deletion_of = |item: &Item| {
        // A set may make a pod of the same name meanwhile.
        let uid = if let Item::Record(record) = item { Some(uid_text(&cluster, record.meta().uid)) } else { None };
        (item.key().clone(), Content::Delete(Deletion { uid, ..options.deletion.clone() }))
    };
    let deletions: Vec<_> = items.iter().map(deletion_of).collect();
    let mut results = stream::iter(deletions)
        .map(|(key, content)| execute(&call, resource, key, content, options.is_dry_run))
        .buffered(AT_ONCE_MAX);
    let mut warnings = Vec::new();
    while let Some(result) = results.next().await {
        match result {
            Ok(written) => warnings.extend(written.warnings),
            Err(WriteError::Refused(refusal)) if refusal.class == Class::NotFound => {}
            Err(WriteError::Refused(refusal))
                if refusal.class == Class::Conflict && options.deletion.version.is_none() => {}
            Err(error) => return Err(Failure::of_write(error, resource)),
        }
    }
    drop(results);
    let view = View::new(resource, Form::Object, &cluster);
    let mut response =
        call.send(media::JSON, place, lists::texts(view, json!({"resourceVersion": revision.to_string()}), items));
    warn(&mut response, &warnings);
    Ok(response)
}

/// Evicts a pod.
pub(super) async fn evict(call: Call, target: &Target, request: &mut Request) -> Result<Response, Failure> {
    let (key, place) = (target.key(), call.kube.writes.take(1)?);
    let mut eviction =
        given(&call, request).await?.ok_or_else(|| Failure::bad_request("the body must be an Eviction"))?;
    if eviction["metadata"]["name"].as_str().is_some_and(|name| !name.is_empty() && name != key.name.as_str()) {
        return Err(Failure::bad_request("the name of the eviction does not match that of the request"));
    }
    let options =
        DeleteOptions::of(&call.query, Some(eviction["deleteOptions"].take()).filter(|options| !options.is_null()))?;
    let written = execute(&call, &target.resource, key, Content::Evict(options.deletion), options.is_dry_run).await;
    let warnings = written.map_err(|error| Failure::of_write(error, &target.resource))?.warnings;
    let show = || json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201});
    Ok(response_for(&call, StatusCode::CREATED, place, &warnings, show))
}
