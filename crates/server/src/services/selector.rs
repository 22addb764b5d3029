//! Which objects a list shows: by namespace and by labels, and page by page.

use crate::long_work::make_room;
use api::ApiError;
use api::selector::Selector;
use api::v1::ListRequest;
use domain::id::{Key, Name};
use domain::spec::Labels;

/// The conversion of more objects than this may take long.
const MANY: usize = 16;
/// The comparison of all objects with a selector of more bytes than this may take long.
const LONG_SELECTOR: usize = 1 << 10;
/// A longer selector is refused, because each object of a list is compared with all of it.
const SELECTOR_BYTES_MAX: usize = 64 << 10;
/// A page ends before it has more, unless it is one object: most gRPC clients take 4 MiB at once.
const PAGE_BYTES_MAX: usize = 3 << 20;

/// The filter of a list request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Filter {
    namespace: Option<Name>,
    selector: Selector,
    selector_bytes: usize,
    /// The maximum number of objects in a page.
    limit: Option<usize>,
    /// The position after which the page begins: namespace, name and number.
    after: Option<(String, String, u64)>,
}

/// The position of an object in its list. It does not change when other objects are created or deleted between two
/// pages. Only a revision that a set returns to gets a later position, and may be on two pages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position<'a> {
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
    pub(super) number: u64,
}

/// Part of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Page<T> {
    pub(super) items: Vec<T>,
    /// The position where the next page begins; empty after the last page.
    pub(super) continue_token: String,
}

impl<'a> Position<'a> {
    pub(super) fn of(key: &'a Key) -> Self {
        Self { namespace: key.namespace.as_str(), name: key.name.as_str(), number: 0 }
    }

    /// The position of an object without a namespace.
    pub(super) const fn named(name: &'a str) -> Self {
        Self { namespace: "", name, number: 0 }
    }
}

impl Filter {
    pub(super) fn new(request: &ListRequest) -> Result<Self, ApiError> {
        Ok(Self {
            namespace: (!request.namespace.is_empty()).then(|| Name::new(&request.namespace)),
            selector: parse_selector(&request.label_selector, SELECTOR_BYTES_MAX)?,
            selector_bytes: request.label_selector.len(),
            limit: (request.limit != 0).then_some(request.limit as usize),
            after: parse_token(&request.continue_token)?,
        })
    }

    /// The key before which the page has no object.
    pub(super) fn first_key(&self) -> Key {
        let of_namespace = Key::new(self.namespace.as_ref().map_or("", Name::as_str), "");
        let continued = self.after.as_ref().map(|(namespace, name, _)| Key::new(namespace, name));
        continued.unwrap_or_default().max(of_namespace)
    }

    /// The same for objects without a namespace.
    pub(super) fn first_name(&self) -> &str {
        self.after.as_ref().map_or("", |(_, name, _)| name)
    }

    /// Of objects in the order of their keys, from [`Self::first_key`] on, those in the namespace.
    pub(super) fn within<'a, T>(
        &self,
        objects: impl Iterator<Item = (&'a Key, T)>,
    ) -> impl Iterator<Item = (&'a Key, T)> {
        objects.take_while(|(key, _)| self.namespace.as_ref().is_none_or(|namespace| *namespace == key.namespace))
    }

    /// Whether the filter selects an object by its labels.
    pub(super) fn selects(&self, labels: &Labels) -> bool {
        self.selector.selects(labels)
    }

    /// The requested page of the objects, which are in order. If the client asks for pages, a page is never larger than
    /// the message that most clients accept. Objects after the page are not looked at.
    pub(super) fn page<'a, T, M: prost::Message>(
        &self,
        shown: impl Iterator<Item = (Position<'a>, T)>,
        to_wire: impl Fn(T) -> M,
    ) -> Page<M> {
        let after = self.after.as_ref().map(|(namespace, name, number)| Position { namespace, name, number: *number });
        let find = || {
            let rest = shown.filter(|(position, _)| after.is_none_or(|after| after < *position));
            // One more shows whether the list continues.
            rest.take(self.limit.map_or(usize::MAX, |limit| limit + 1)).collect::<Vec<_>>()
        };
        // A long comparison or conversion must not block the other tasks of this thread, which serve other servers and
        // agents.
        let rest = if LONG_SELECTOR < self.selector_bytes { make_room(find) } else { find() };
        let count = self.limit.map_or(rest.len(), |limit| limit.min(rest.len()));
        if MANY < count { make_room(|| self.take(rest, to_wire)) } else { self.take(rest, to_wire) }
    }

    fn take<T, M: prost::Message>(&self, rest: Vec<(Position<'_>, T)>, to_wire: impl Fn(T) -> M) -> Page<M> {
        let Some(limit) = self.limit else {
            return Page {
                items: rest.into_iter().map(|(_, item)| to_wire(item)).collect(),
                continue_token: String::new(),
            };
        };
        let (mut items, mut bytes, mut last) = (Vec::new(), 0, None);
        for (position, item) in rest {
            let item = to_wire(item);
            bytes += item.encoded_len();
            if let Some(Position { namespace, name, number }) = last
                && (items.len() == limit || PAGE_BYTES_MAX < bytes)
            {
                return Page { items, continue_token: format!("{namespace}/{name}/{number}") };
            }
            items.push(item);
            last = Some(position);
        }
        Page { items, continue_token: String::new() }
    }
}

/// Reads the label selector of a request.
pub(super) fn parse_selector(text: &str, bytes_max: usize) -> Result<Selector, ApiError> {
    if bytes_max < text.len() {
        return Err(ApiError::invalid("labelSelector", &format!("may have {bytes_max} bytes, and has {}", text.len())));
    }
    Selector::parse(text).map_err(|error| ApiError::invalid("labelSelector", &error))
}

fn parse_token(token: &str) -> Result<Option<(String, String, u64)>, ApiError> {
    if token.is_empty() {
        return Ok(None);
    }
    let parts = token.split('/').collect::<Vec<_>>();
    let place = match parts[..] {
        [namespace, name, number] => number.parse().ok().map(|number| (namespace.to_owned(), name.to_owned(), number)),
        _ => None,
    };
    match place {
        Some(place) => Ok(Some(place)),
        None => Err(ApiError::invalid("continueToken", "must be the token of the previous reply, or empty")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(namespace: &str, label_selector: &str) -> Result<Filter, ApiError> {
        let (namespace, label_selector) = (namespace.to_owned(), label_selector.to_owned());
        Filter::new(&ListRequest { namespace, label_selector, ..ListRequest::default() })
    }

    #[test]
    fn a_namespace_hides_the_others() {
        let keys = ["amber", "blue", "default"].map(|namespace| Key::new(namespace, "web"));
        for (namespace, shown) in [("", &keys[..]), ("blue", &keys[1..2]), ("brown", &[])] {
            let filter = filter(namespace, "").unwrap();
            let from_first = keys.iter().filter(|key| filter.first_key() <= **key).map(|key| (key, ()));
            assert!(filter.within(from_first).map(|(key, ())| key).eq(shown), "{namespace}");
        }
    }

    #[test]
    fn a_page_looks_at_no_objects_beyond_the_next() {
        let endless = (0..).map(|number| (Position { number, ..Position::default() }, number));
        let filter = Filter::new(&ListRequest { limit: 2, ..ListRequest::default() }).unwrap();
        assert_eq!(filter.page(endless, |number: u64| number).items, [0, 1]);
    }

    #[test]
    fn what_is_no_selector_is_refused_with_its_field() {
        let status = filter("", "a b").unwrap_err();
        assert_eq!(status.reason(), api::reason::INVALID);
        assert!(status.message().starts_with("labelSelector: "), "{}", status.message());
    }

    #[test]
    fn pages_have_everything_once_that_was_there_all_the_time() {
        let page = |pods: &[u64], limit, continue_token: &str| {
            let filter =
                Filter::new(&ListRequest { limit, continue_token: continue_token.into(), ..ListRequest::default() });
            let pod = |&number: &u64| (Position { namespace: "default", name: "web", number }, number);
            filter.unwrap().page(pods.iter().map(pod), |number| number)
        };
        let all = [1, 2, 3, 10];
        assert_eq!(page(&all, 0, ""), Page { items: vec![1, 2, 3, 10], continue_token: String::new() });
        let first = page(&all, 2, "");
        assert_eq!(first.items, [1, 2]);
        // Between the pages, the last object of the first page is deleted, and others are created.
        let second = page(&[0, 1, 3, 10, 11], 2, &first.continue_token);
        assert_eq!(second.items, [3, 10]);
        assert_eq!(
            page(&[0, 1, 3, 10], 2, &second.continue_token),
            Page { items: vec![], continue_token: String::new() }
        );
        // A large object has a page of its own.
        let filter = Filter::new(&ListRequest { limit: 9, ..ListRequest::default() }).unwrap();
        let large = filter
            .page(all.iter().map(|&number| (Position { number, ..Position::default() }, number)), |number| {
                "x".repeat(if number == 2 { PAGE_BYTES_MAX + 1 } else { 1 })
            });
        assert_eq!((large.items.len(), large.continue_token.as_str()), (1, "//1"));
        let wrong = Filter::new(&ListRequest { continue_token: "web".into(), ..ListRequest::default() }).unwrap_err();
        assert!(wrong.message().starts_with("continueToken: "), "{}", wrong.message());
    }
}
