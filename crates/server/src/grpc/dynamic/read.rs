//! The kinds, gets and lists.

use super::render::Renderer;
use super::{key_in, not_served, resource_of};
use crate::engine::long_work::make_room;
use crate::registry::{Context, Registry, When, parse_selector};
use api::ApiError;
use api::kinds::Verb;
use api::v1;
use domain::ObjectKind;
use domain::id::Key;
use prost::Message as _;
use resources::{Filter, Item, Resource};
use std::sync::Arc;

/// A longer selector is refused, because each object is compared with all of it.
const SELECTOR_BYTES_MAX: usize = 64 << 10;
/// A page ends before it has more, unless it is one object: most gRPC clients take 4 MiB at once.
const PAGE_BYTES_MAX: usize = 3 << 20;

pub(super) async fn kinds(
    registry: &Registry,
    context: &Context,
    request: &v1::ListKindsRequest,
) -> Result<v1::ListKindsReply, ApiError> {
    // A cluster whose event level is too low serves no kind.
    let namespaces = Resource::find("v1", "namespaces").expect("invariant: namespaces are built in");
    let when = When::new(false, request.at)?;
    let state = registry.state_for(context, Verb::List, namespaces, when.into()).await?;
    let served = |Resource { row, kind, .. }: &Resource| v1::ServedKind {
        api_version: row.api_version.to_string(),
        kind: row.kind.to_string(),
        plural: row.plural.to_string(),
        short_names: row.short_names.iter().map(ToString::to_string).collect(),
        namespaced: row.scope == api::kinds::Scope::Namespaced,
        verbs: Verb::ALL.iter().filter(|verb| supports(*kind, **verb)).map(ToString::to_string).collect(),
    };
    let all =
        || if when.past.is_some() { registry.past().definitions().all(&state) } else { registry.resources(&state) };
    Ok(v1::ListKindsReply { items: make_room(all).iter().map(|resource| served(resource)).collect() })
}

/// Only the cluster deletes attachments, and derived objects cannot be changed.
fn supports(kind: Option<ObjectKind>, verb: Verb) -> bool {
    verb.is_read_only() || kind.is_some_and(|kind| kind != domain::csi::ATTACHMENT || verb != Verb::Delete)
}

pub(super) async fn get(
    registry: &Registry,
    context: &Context,
    request: &v1::GetObjectRequest,
) -> Result<v1::GetObjectReply, ApiError> {
    let when = When::new(request.stale, request.at)?;
    let resource = &resource_at(registry, context, when, (&request.api_version, &request.kind)).await?;
    let key = key_in(resource, &request.namespace, &request.name)?;
    let (revision, item) = registry.item(context, resource, &key, when.into()).await?;
    let item = item.ok_or_else(|| ApiError::not_found(&resource.row.singular(), &request.name))?;
    let renderer = Renderer::new(registry, resource, request.with_table).at(registry, context, when).await?;
    let object = registry.build_response(|| renderer.object(&item, item.version())).await;
    Ok(v1::GetObjectReply { revision: revision.0, object: Some(object), columns: renderer.columns() })
}

pub(super) async fn list(
    registry: &Registry,
    context: &Context,
    request: &v1::ListObjectsRequest,
) -> Result<v1::ListObjectsReply, ApiError> {
    let when = When::new(request.stale, request.at)?;
    let resource = &resource_at(registry, context, when, (&request.api_version, &request.kind)).await?;
    let filter = filter_of(resource, &request.namespace, &request.label_selector, &request.field_selector)?;
    let first = parse_token(&request.continue_token)?.max(Key::new(filter.namespace().unwrap_or_default(), ""));
    let snapshot = registry.snapshot(context, Verb::List, resource, when.into()).await?;
    let renderer = Renderer::new(registry, resource, request.with_table).at(registry, context, when).await?;
    let limit = if request.limit == 0 { usize::MAX } else { request.limit as usize };
    let build = || {
        let is_within = |item: &Item| filter.namespace().is_none_or(|own| item.key().namespace.as_str() == own);
        fill_page(snapshot.items(&first).take_while(is_within).filter(|item| filter.selects(item)), limit, &renderer)
    };
    let (items, next) = registry.build_response(build).await;
    let continue_token = next.map(|next| format!("{}/{}", next.namespace, next.name)).unwrap_or_default();
    Ok(v1::ListObjectsReply { revision: snapshot.revision.0, items, continue_token, columns: renderer.columns() })
}

/// The first objects, and the key of the next one if there are more.
fn fill_page(
    items: impl Iterator<Item = Item>,
    limit: usize,
    renderer: &Renderer,
) -> (Vec<v1::JsonObject>, Option<Key>) {
    let mut page = Vec::new();
    let mut bytes = 0;
    for item in items {
        if page.len() == limit {
            return (page, Some(item.key().clone()));
        }
        let object = renderer.object(&item, item.version());
        bytes += object.encoded_len();
        if bytes > PAGE_BYTES_MAX && !page.is_empty() {
            return (page, Some(item.key().clone()));
        }
        page.push(object);
    }
    (page, None)
}

/// The first key of a page.
fn parse_token(token: &str) -> Result<Key, ApiError> {
    match token.split_once('/') {
        Some((namespace, name)) => Ok(Key::new(namespace, name)),
        None if token.is_empty() => Ok(Key::default()),
        None => Err(ApiError::invalid("continueToken", "must be the token of the previous reply, or empty")),
    }
}

/// Reads the namespace and the selectors of a list or a watch.
pub(super) fn filter_of(
    resource: &Arc<Resource>,
    namespace: &str,
    labels: &str,
    fields: &str,
) -> Result<Filter, ApiError> {
    let namespace = Some(namespace).filter(|namespace| resource.is_namespaced() && !namespace.is_empty());
    for (field, text) in [("labelSelector", labels), ("fieldSelector", fields)] {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(ApiError::invalid(
                field,
                &format!("may have {SELECTOR_BYTES_MAX} bytes, and has {}", text.len()),
            ));
        }
    }
    parse_selector(labels, SELECTOR_BYTES_MAX)?;
    Filter::new(resource, namespace, labels, fields).map_err(|why| ApiError::invalid("fieldSelector", &why))
}

/// The resource that a request names. A custom one has the definition of that moment.
async fn resource_at(
    registry: &Registry,
    context: &Context,
    when: When,
    (api_version, kind): (&str, &str),
) -> Result<Arc<Resource>, ApiError> {
    if when.past.is_none() || Resource::of_kind(api_version, kind).is_some() {
        return resource_of(registry, context, Verb::Get, (api_version, kind)).await;
    }
    let state = registry.state(when, context.deadline).await?;
    make_room(|| registry.past().definitions().of_kind(&state, api_version, kind))
        .ok_or_else(|| not_served(api_version, kind))
}
