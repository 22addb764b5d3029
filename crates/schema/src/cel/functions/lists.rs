//! The functions of lists and sets.

use super::Argument::{self, List};
use super::{Boxed, boolean, failure, integer, list, optional};
use crate::cel::containers::{Items, Record, elements};
use crate::cel::equality::{equal, fingerprint};
use crate::cel::{Outcome, cost};
use crate::custom::schema::ListType;
use cel::common::types::{CelOptional, Kind};
use cel::common::value::Val;
use std::cmp::Ordering;
use std::collections::HashMap;

pub(super) fn call<'v>(name: &str, arguments: &[Argument<'_, 'v>]) -> Outcome<Option<Boxed<'v>>> {
    Ok(Some(match (name, arguments) {
        (".first", [List(all)]) => optional(all.first().cloned()),
        (".last", [List(all)]) => optional(all.last().cloned()),
        (".min", [List(all)]) => extreme(name, all, Ordering::Less)?,
        (".max", [List(all)]) => extreme(name, all, Ordering::Greater)?,
        (".sum", [List(all)]) => sum(all)?,
        (".isSorted", [List(all)]) => {
            let mut is_sorted = true;
            for pair in all.windows(2) {
                is_sorted &= compare(name, pair[0].as_ref(), pair[1].as_ref())?.is_le();
            }
            boolean(is_sorted)
        }
        ("optional.unwrap" | ".unwrapOpt", [List(all)]) => {
            cost::spend(all.len())?;
            list(
                all.iter()
                    .filter_map(|one| Some(one.downcast_ref::<CelOptional>()?.option()?.clone_as_boxed()))
                    .collect(),
            )
        }
        ("sets.contains", [List(all), List(some)]) => boolean(includes(all, some)),
        ("sets.equivalent", [List(one), List(other)]) => boolean(includes(one, other) && includes(other, one)),
        ("sets.intersects", [List(one), List(other)]) => {
            cost::spend(one.len())?;
            boolean(one.iter().any(|element| contains(other, element.as_ref())))
        }
        _ => return Ok(None),
    }))
}

/// Whether a list has a value; false beyond the limit on the cost.
pub(super) fn contains(all: &[Boxed<'_>], value: &dyn Val) -> bool {
    cost::spend(0).is_ok() && all.iter().any(|element| equal(value, element.as_ref()))
}

fn includes(all: &[Boxed<'_>], some: &[Boxed<'_>]) -> bool {
    some.iter().all(|element| contains(all, element.as_ref()))
}

fn compare(name: &str, left: &dyn Val, right: &dyn Val) -> Outcome<Ordering> {
    cost::spend_on_copy(left)?;
    cost::spend_on_copy(right)?;
    left.as_comparer().ok_or_else(|| failure(name, "the elements have no order"))?.compare(right)
}

fn extreme<'v>(name: &str, all: &[Boxed<'v>], wanted: Ordering) -> Outcome<Boxed<'v>> {
    let mut best = all.first().ok_or_else(|| failure(name, "the list is empty"))?;
    for element in all {
        if compare(name, element.as_ref(), best.as_ref())? == wanted {
            best = element;
        }
    }
    Ok(best.clone())
}

fn sum<'v>(all: &[Boxed<'v>]) -> Outcome<Boxed<'v>> {
    cost::spend(all.len())?;
    let wrong_type = || failure("sum", "expected numbers or durations");
    if !all.iter().all(|one| matches!(one.get_type().kind(), Kind::Int | Kind::UInt | Kind::Double | Kind::Duration)) {
        return Err(wrong_type());
    }
    let Some((first, rest)) = all.split_first() else { return Ok(integer(0)) };
    rest.iter().try_fold(first.clone(), |sum, next| {
        Ok(sum.as_adder().ok_or_else(wrong_type)?.add(next.as_ref())?.into_owned())
    })
}

/// Adds two lists. In a set or a list with keys, an element of the right list replaces its counterpart.
pub(super) fn concatenate<'v>(left: &(dyn Val + 'v), right: &(dyn Val + 'v)) -> Outcome<Option<Boxed<'v>>> {
    let Some((first, second)) = elements(left).zip(elements(right)) else { return Ok(None) };
    let list_type = left.downcast_ref::<Items>().map_or(&ListType::Atomic, |items| &items.list_type);
    let mut joined = Vec::new();
    let mut places = HashMap::new();
    for element in first.iter().chain(second) {
        cost::spend_on_copy(element.as_ref())?;
        let end = joined.len();
        let place =
            identity(element.as_ref(), list_type)?.map_or(end, |identity| *places.entry(identity).or_insert(end));
        match joined.get_mut(place) {
            Some(counterpart) => *counterpart = element.clone(),
            None => joined.push(element.clone()),
        }
    }
    Ok(Some(list(joined)))
}

fn identity(element: &dyn Val, list_type: &ListType) -> Outcome<Option<Vec<u64>>> {
    Ok(match (list_type, element.downcast_ref::<Record>()) {
        (ListType::Atomic, _) => None,
        (ListType::Map(keys), Some(record)) => {
            cost::spend(keys.len())?;
            Some(keys.iter().map(|key| record.field(key).map_or(0, fingerprint)).collect())
        }
        _ => Some(vec![fingerprint(element)]),
    })
}
