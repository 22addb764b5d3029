//! Compares values. The order of the elements does not count in a set or in a list with keys.

use super::containers::{Items, Record, elements, entries};
use super::cost;
use crate::custom::schema::ListType;
use cel::common::types::{CelBytes, CelOptional, CelString, CelTimestamp};
use cel::common::value::Val;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Whether two values are equal; false beyond the limit on the cost. As in Kubernetes, the left list decides whether order counts.
pub(super) fn equal(left: &dyn Val, right: &dyn Val) -> bool {
    if cost::spend(1).is_err() {
        return false;
    }
    if let Some(own) = elements(left) {
        let Some(other) = elements(right).filter(|other| other.len() == own.len()) else { return false };
        if left.downcast_ref::<Items>().is_some_and(|items| items.list_type != ListType::Atomic) {
            return sorted(own).into_iter().zip(sorted(other)).all(|(own, other)| equal(own, other));
        }
        return own.iter().zip(other).all(|(own, other)| equal(own.as_ref(), other.as_ref()));
    }
    if let Some(own) = entries(left) {
        return cost::spend(own.len()).is_ok()
            && left.get_type().kind() == right.get_type().kind()
            && right.as_sizer().is_some_and(|other| *other.size().inner() == own.len() as i64)
            && own.into_iter().all(|(key, value)| has_entry(right, key, value));
    }
    if let Some(own) = left.downcast_ref::<CelOptional>().and_then(CelOptional::option) {
        return right
            .downcast_ref::<CelOptional>()
            .and_then(CelOptional::option)
            .is_some_and(|other| equal(own, other));
    }
    cost::spend_on_copy(left).is_ok() && left.equals(right)
}

fn has_entry(map: &dyn Val, key: &dyn Val, value: &dyn Val) -> bool {
    if cost::spend_on_copy(key).is_err() {
        return false;
    }
    match map.downcast_ref::<Record>().zip(key.downcast_ref::<CelString>()) {
        Some((record, name)) => record.field(name).is_some_and(|found| equal(value, found)),
        None => map.as_indexer().is_some_and(|map| map.get(key).is_ok_and(|found| equal(value, found.as_ref()))),
    }
}

fn sorted<'a>(elements: &'a [Box<dyn Val + 'a>]) -> Vec<&'a dyn Val> {
    let mut sorted: Vec<&dyn Val> = elements.iter().map(Box::as_ref).collect();
    sorted.sort_by_cached_key(|element| fingerprint(*element));
    sorted
}

/// A hash that equal values of one type share.
pub(super) fn fingerprint(value: &dyn Val) -> u64 {
    if cost::spend(1).and_then(|()| cost::spend_on_parts(value, |_| Ok(()))).is_err() {
        return 0;
    }
    if let Some(text) = value.downcast_ref::<CelString>() {
        hash(text.inner())
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        hash(bytes.inner())
    } else if let Some(time) = value.downcast_ref::<CelTimestamp>() {
        hash(time.inner())
    } else if let Some(optional) = value.downcast_ref::<CelOptional>() {
        hash(optional.option().map(fingerprint))
    } else if let Some(elements) = elements(value) {
        let mut parts: Vec<u64> = elements.iter().map(|element| fingerprint(element.as_ref())).collect();
        if value.downcast_ref::<Items>().is_some_and(|items| items.list_type != ListType::Atomic) {
            parts.sort_unstable();
        }
        hash(parts)
    } else if let Some(entries) = entries(value) {
        entries.into_iter().map(|(key, value)| hash([key, value].map(fingerprint))).fold(0, u64::wrapping_add)
    } else {
        hash(format!("{value:?}"))
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
