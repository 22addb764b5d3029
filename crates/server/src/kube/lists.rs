//! Gets and lists. All pages of a list are of one revision, and any server can go on with it.

use super::failure::Failure;
use super::options::{refuse, refuse_all};
use super::query::{Query, conflicting};
use super::route::Target;
use super::{Call, Response, media};
use crate::registry::{At, Snapshot, check_not_withdrawn};
use api::kinds::Verb;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use domain::id::{Key, Revision};
use monitoring::clock::wall_ms;
use resources::{Filter, Form, Item, View};
use serde_json::{Value, json};

/// One object, or its scale.
pub(super) async fn get(call: Call, target: &Target, form: Form) -> Result<Response, Failure> {
    let (kube, resource, key, at) = (&call.kube, &target.resource, target.key(), call.query.at()?);
    let read = kube.reads.take(1)?;
    let (_, item) = kube.registry.item(&call.context, resource, &key, at).await?;
    let item = item.ok_or_else(|| Failure::not_found(resource, &key))?;
    let (view, is_scale) = (View::new(resource, form, &kube.registry.cluster()), target.subresource == Some("scale"));
    let show = move || {
        if is_scale { view.scale(&item, wall_ms()) } else { view.single(&item, item.version(), wall_ms()) }.to_string()
    };
    Ok(call.send(media::JSON, read, std::iter::once_with(show)))
}

/// A list, or a page of it.
pub(super) async fn list(call: Call, target: &Target, form: Form) -> Result<Response, Failure> {
    let (kube, resource, filter) = (&call.kube, &target.resource, call.query.filter(target)?);
    let limit = call.query.number("limit")?.and_then(|limit| usize::try_from(limit).ok()).filter(|limit| 0 < *limit);
    let (at, first) = start(&call.query, target, limit.is_some())?;
    let read = kube.reads.take(1)?;
    let snapshot = call.snapshot(Verb::List, resource, at).await?;
    let (metadata, items) =
        kube.renderer.run(move || page(&snapshot, &filter, &first, limit.unwrap_or(usize::MAX))).await;
    if let At::Exactly(revision) = at {
        let present = kube.registry.forward().core().state();
        for item in &items {
            if let Item::Record(record) = item {
                check_not_withdrawn(&present, record, revision)?;
            }
        }
    }

    Ok(call.send(media::JSON, read, texts(View::new(resource, form, &kube.registry.cluster()), metadata, items)))
}

/// A list in pieces, each of which is made when it is asked for.
pub(super) fn texts(
    mut view: View,
    metadata: Value,
    items: Vec<Item>,
) -> impl Iterator<Item = String> + Send + 'static {
    let head = view.list_head(metadata).to_string();
    let head =
        format!("{},\"{}\":[", head.strip_suffix('}').expect("invariant: a list is an object"), view.list_field());
    let now_ms = wall_ms();
    let elements = items.into_iter().enumerate().map(move |(index, item)| {
        let mut text = view.element(&item, now_ms);
        if 0 < index {
            text.insert(0, ',');
        }
        text
    });
    std::iter::once(head).chain(elements).chain(["]}\n".to_owned()])
}

/// Where a page begins.
struct Position {
    key: Key,
    /// The number of objects from there on, if an earlier page has counted them.
    remaining: Option<usize>,
}

/// The state that a list is of, and its beginning.
fn start(query: &Query, target: &Target, has_limit: bool) -> Result<(At, Position), Failure> {
    const MATCH: &str = "resourceVersionMatch";
    if query.choice("sendInitialEvents").is_some() {
        let mut fields = vec![("sendInitialEvents", "is for watches only")];
        if !query.text(MATCH).is_empty() && query.text("resourceVersion").is_empty() {
            fields.push((MATCH, "needs a resourceVersion"));
        }
        return Err(refuse_all("ListOptions", "FieldValueForbidden", &fields));
    }
    let at = match (query.at()?, query.text(MATCH), query.text("continue")) {
        (At::NotOlderThan(revision), "", "") if has_limit => At::Exactly(revision),
        (at, "", "") => at,
        (At::Present | At::Any, "", token) => {
            let (revision, Position { key: next, remaining }) =
                parse_token(token).ok_or_else(|| Failure::bad_request("continue: is no token of this server"))?;
            let namespace = if target.resource.is_namespaced() { next.namespace.as_str() } else { "" };
            let key = Key::new(namespace, next.name.as_str()).max(target.key());
            return Ok((At::Exactly(revision), Position { key, remaining }));
        }
        (_, "", _) => return Err(Failure::bad_request("resourceVersion: must not be given together with continue")),
        (At::Present, ..) => return Err(conflicting(MATCH, "needs a resourceVersion")),
        (at, "NotOlderThan", "") => at,
        (At::NotOlderThan(revision), "Exact", "") => At::Exactly(revision),
        (_, "Exact", "") => return Err(conflicting(MATCH, "Exact needs a resourceVersion other than 0")),
        (_, _, "") => {
            return Err(refuse("ListOptions", "FieldValueNotSupported", MATCH, "must be Exact or NotOlderThan"));
        }
        _ => return Err(conflicting(MATCH, "must not be given together with continue")),
    };
    Ok((at, Position { key: target.key(), remaining: None }))
}

/// The objects that a filter selects, from `first` on.
pub(super) fn select<'a>(
    snapshot: &'a Snapshot,
    filter: &'a Filter,
    first: &Key,
) -> impl Iterator<Item = Item> + use<'a> {
    let is_within = |item: &Item| filter.namespace().is_none_or(|namespace| item.key().namespace.as_str() == namespace);
    snapshot.items(first).take_while(is_within).filter(|item| filter.selects(item))
}

/// The metadata of a page, and its objects.
fn page(snapshot: &Snapshot, filter: &Filter, first: &Position, limit: usize) -> (Value, Vec<Item>) {
    let mut rest = select(snapshot, filter, &first.key);
    let items = rest.by_ref().take(limit).collect();
    let mut metadata = json!({"resourceVersion": snapshot.revision.to_string()});
    if let Some(next) = rest.next() {
        let count = || first.remaining.map_or_else(|| 1 + rest.count(), |before| before.saturating_sub(limit));
        let remaining = (!filter.has_selector()).then(count);
        metadata["continue"] = token(snapshot.revision, &Position { key: next.key().clone(), remaining }).into();
        if let Some(remaining) = remaining {
            metadata["remainingItemCount"] = remaining.into();
        }
    }
    (metadata, items)
}

fn token(revision: Revision, Position { key, remaining }: &Position) -> String {
    let remaining = remaining.map(|count| count.to_string()).unwrap_or_default();
    BASE64_URL_SAFE_NO_PAD.encode(format!("{revision}/{remaining}/{key}"))
}

fn parse_token(token: &str) -> Option<(Revision, Position)> {
    let text = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token).ok()?).ok()?;
    let [revision, remaining, namespace, name] = text.splitn(4, '/').collect::<Vec<_>>()[..] else { return None };
    let remaining = if remaining.is_empty() { None } else { Some(remaining.parse().ok()?) };
    Some((Revision(revision.parse().ok()?), Position { key: Key::new(namespace, name), remaining }))
}
