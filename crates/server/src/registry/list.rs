//! Lists: selects objects by namespace and labels, and returns them page by page.

use super::authorize::authorize;
use super::{Context, Registry, When, records};
use crate::engine::long_work::make_room;
use api::kinds::{ApiResource, Scope, Verb};
use api::selector::Selector;
use api::{ApiError, reason};
use domain::State;
use domain::id::{Key, Revision};
use domain::record::{Position, Record, Store};

/// The conversion of more objects than this may take long.
const MANY: usize = 16;
/// The comparison of all objects with a selector of more bytes than this may take long.
const LONG_SELECTOR: usize = 1 << 10;
/// A longer selector is refused, because each object of a list is compared with all of it.
const SELECTOR_BYTES_MAX: usize = 64 << 10;
/// A page ends before it has more, unless it is one object: most gRPC clients take 4 MiB at once.
const PAGE_BYTES_MAX: usize = 3 << 20;
/// A list without a limit is refused if it has more, because it is built whole.
const WHOLE_BYTES_MAX: usize = 32 << 20;

/// The objects that a list has. An empty text restricts nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ListOptions<'a> {
    /// Ignored for kinds without namespaces.
    pub(crate) namespace: &'a str,
    pub(crate) label_selector: &'a str,
    /// The maximum number of objects in a page; 0 for the whole list.
    pub(crate) limit: usize,
    /// The token of the previous page.
    pub(crate) continue_token: &'a str,
    pub(crate) when: When,
}

/// Part of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Page<T> {
    pub(crate) revision: Revision,
    pub(crate) items: Vec<T>,
    /// The position after which the next page begins; empty after the last page.
    pub(crate) continue_token: String,
}

impl Registry {
    /// One page of a list. The adapter says how a record is encoded and how many bytes it has then, because these limit a page.
    pub(crate) async fn list<T>(
        &self,
        context: &Context,
        kind: &ApiResource,
        options: &ListOptions<'_>,
        encode: fn(&State, &Record) -> T,
        size: fn(&T) -> usize,
    ) -> Result<Page<T>, ApiError> {
        authorize(&context.caller, Verb::List, kind)?;
        let selector = parse_selector(options.label_selector, SELECTOR_BYTES_MAX)?;
        let after = parse_token(options.continue_token)?;
        let state = self.state(options.when, context.deadline).await?;

        let namespace = if kind.scope == Scope::Namespaced { options.namespace } else { "" };
        let continued = after.map(|after| Key::new(after.namespace, after.name)).unwrap_or_default();
        let subject = if kind.store == Store::Endpoints { Store::Services } else { kind.store }.kind();
        let select = || {
            records::range(kind.store, &state, &continued.max(Key::new(namespace, "")))
                .take_while(|record| namespace.is_empty() || record.key.namespace.as_str() == namespace)
                // A watch of a kind does not report the built-in objects, so a cache could not keep them up to date.
                .filter(|record| !subject.is_some_and(|kind| state.is_built_in(kind, &record.key)))
                .filter(|record| selector.selects(record.labels()))
                .filter(|record| after.is_none_or(|after| record.position() > after))
                // One more shows whether the list continues.
                .take(if options.limit == 0 { usize::MAX } else { options.limit.saturating_add(1) })
                .collect::<Vec<_>>()
        };
        // A long comparison or conversion must not block the other tasks of this thread, which serve clients and
        // agents.
        let records = if options.label_selector.len() > LONG_SELECTOR { make_room(select) } else { select() };
        let fill = || fill_page(&records, options.limit, |record| encode(&state, record), size);
        let items = if records.len() > MANY { self.build_response(fill).await } else { fill() }?;
        let last = if items.len() < records.len() { records[..items.len()].last() } else { None };
        let continue_token = last.map(|last| token_of(last.position())).unwrap_or_default();
        Ok(Page { revision: state.revision, items, continue_token })
    }
}

/// Encodes the first records. With a limit, a page is never larger than the message that most clients accept.
fn fill_page<R, T>(
    records: &[R],
    limit: usize,
    encode: impl Fn(&R) -> T,
    size: fn(&T) -> usize,
) -> Result<Vec<T>, ApiError> {
    let mut items = Vec::new();
    let mut bytes = 0;
    for item in records.iter().take(if limit == 0 { usize::MAX } else { limit }).map(encode) {
        bytes += size(&item);
        if limit == 0 && bytes > WHOLE_BYTES_MAX {
            let text = format!("limit: must be given, because the whole list has more than {WHOLE_BYTES_MAX} bytes");
            return Err(ApiError::new(reason::REQUEST_TOO_LARGE, text).with_detail("limit", WHOLE_BYTES_MAX));
        }
        if limit != 0 && bytes > PAGE_BYTES_MAX && !items.is_empty() {
            break;
        }
        items.push(item);
    }
    Ok(items)
}

/// Reads the label selector of a request.
pub(crate) fn parse_selector(text: &str, bytes_max: usize) -> Result<Selector, ApiError> {
    if text.len() > bytes_max {
        return Err(ApiError::invalid("labelSelector", &format!("may have {bytes_max} bytes, and has {}", text.len())));
    }
    Selector::parse(text).map_err(|error| ApiError::invalid("labelSelector", &error))
}

fn token_of(Position { namespace, name, number }: Position<'_>) -> String {
    format!("{namespace}/{name}/{number}")
}

fn parse_token(token: &str) -> Result<Option<Position<'_>>, ApiError> {
    if token.is_empty() {
        return Ok(None);
    }
    let position = match token.split('/').collect::<Vec<_>>()[..] {
        [namespace, name, number] => number.parse().ok().map(|number| Position { namespace, name, number }),
        _ => None,
    };
    let invalid = || ApiError::invalid("continueToken", "must be the token of the previous reply, or empty");
    position.map(Some).ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{self, context};
    use super::super::{ApplyOptions, Change, DeleteOptions, WriteOptions};
    use super::*;
    use access::Role;
    use api::kinds::CONFIG_MAP;
    use api::v1;

    async fn create(registry: &Registry, keys: &[&str]) {
        for (namespace, name) in keys.iter().map(|key| key.split_once('/').unwrap()) {
            let metadata = v1::ObjectMeta { namespace: namespace.into(), name: name.into(), ..Default::default() };
            let object = v1::ConfigMap { metadata: Some(metadata), ..Default::default() };
            let change = Change::apply(object.into(), ApplyOptions::default(), WriteOptions::default());
            registry.execute(&context(Role::Admin), change.unwrap()).await.unwrap();
        }
    }

    async fn list(registry: &Registry, options: ListOptions<'_>) -> Result<Page<String>, ApiError> {
        registry
            .list(&context(Role::View), &CONFIG_MAP, &options, |_, record| record.key.to_string(), String::len)
            .await
    }

    #[tokio::test]
    async fn a_namespace_hides_the_others() {
        let registry = fixture::registry();
        let keys = ["amber/web", "blue/web", "default/web"];
        create(&registry, &keys).await;
        for (namespace, shown) in [("", &keys[..]), ("blue", &keys[1..2]), ("brown", &[])] {
            assert_eq!(list(&registry, ListOptions { namespace, ..Default::default() }).await.unwrap().items, shown);
        }
    }

    #[tokio::test]
    async fn a_bad_selector_or_token_is_refused_with_its_field() {
        for (field, options) in [
            ("labelSelector: ", ListOptions { label_selector: "a b", ..Default::default() }),
            ("continueToken: ", ListOptions { continue_token: "web", ..Default::default() }),
        ] {
            let error = list(&fixture::registry(), options).await.unwrap_err();
            assert!(error.reason() == api::reason::INVALID && error.message().starts_with(field), "{error:?}");
        }
    }

    #[tokio::test]
    async fn pages_have_everything_once_that_was_there_all_the_time() {
        let registry = fixture::registry();
        create(&registry, &["n/b", "n/c", "n/d", "n/e"]).await;
        let first = list(&registry, ListOptions { limit: 2, ..Default::default() }).await.unwrap();
        assert_eq!(first.items, ["n/b", "n/c"]);
        let delete = Change::delete(&CONFIG_MAP, Key::new("n", "c"), DeleteOptions::default(), WriteOptions::default());
        registry.execute(&context(Role::Admin), delete.unwrap()).await.unwrap();
        create(&registry, &["n/a"]).await;
        let options = ListOptions { limit: 2, continue_token: &first.continue_token, ..Default::default() };
        let second = list(&registry, options).await.unwrap();
        assert_eq!(second.items, ["n/d", "n/e"]);
        assert_eq!(second.continue_token, "");
    }

    #[test]
    fn a_large_object_has_a_page_of_its_own() {
        let sizes = [1, PAGE_BYTES_MAX + 1, 1];
        let page = |from: usize, limit| fill_page(&sizes[from..], limit, |size| *size, |size| *size).unwrap();
        assert_eq!([page(0, 9), page(1, 9)], [[1], [PAGE_BYTES_MAX + 1]]);
        assert_eq!(page(0, 0), sizes);
        let whole = fill_page(&[WHOLE_BYTES_MAX, 1], 0, |size| *size, |size| *size);
        assert_eq!(whole.unwrap_err().reason(), reason::REQUEST_TOO_LARGE);
    }
}
