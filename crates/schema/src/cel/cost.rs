//! Counts the steps of evaluations. A step is about one node of an expression, or 16 bytes that are read or allocated.
//!
//! The library passes no state to functions and values, so the counters belong to the thread. Each write has
//! [its own](super::isolated).

use super::Outcome;
use super::containers::{Items, Record, elements, entries};
use cel::ExecutionError;
use cel::common::types::{CelBytes, CelOptional, CelString};
use cel::common::value::Val;
use std::cell::Cell;

/// The most steps of one expression. They also limit its memory.
pub(super) const EXPRESSION_MAX: usize = 2_000_000;
/// The most steps of all expressions of a write, with the conversion of their values.
pub(crate) const WRITE_MAX: usize = 8_000_000;
pub(super) const BYTES_PER_STEP: usize = 16;
/// The steps for allocating an element of a list, or a key or a value of a map.
pub(super) const ELEMENT: usize = 4;

thread_local! {
    static SPENT: Cell<usize> = const { Cell::new(0) };
    static LIMIT: Cell<usize> = const { Cell::new(WRITE_MAX) };
}

/// Counts steps. The error ends the evaluation: `||` and `exists` cannot ignore it.
pub(crate) fn spend(steps: usize) -> Outcome<()> {
    let spent = SPENT.get().saturating_add(steps);
    let limit = LIMIT.get();
    SPENT.set(spent.min(limit + 1));
    if spent > limit { Err(ExecutionError::Interrupted) } else { Ok(()) }
}

pub(super) fn spend_on_bytes(bytes: usize) -> Outcome<()> {
    spend(1 + bytes / BYTES_PER_STEP)
}

pub(super) fn left() -> usize {
    LIMIT.get().saturating_sub(SPENT.get())
}

/// Whether the write has exceeded its limit.
pub(crate) fn is_exhausted() -> bool {
    SPENT.get() > WRITE_MAX
}

/// Runs one expression under its own limit.
pub(super) fn limited<T>(evaluate: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    LIMIT.set(WRITE_MAX.min(SPENT.get() + EXPRESSION_MAX));
    let result = evaluate();
    // A comparison that exceeds the limit has no way to return an error.
    let result = spend(0).and(result);
    LIMIT.set(WRITE_MAX);
    result
}

/// Counts a copy of a value. Copies share the content of an object's lists and maps.
pub(super) fn spend_on_copy(value: &dyn Val) -> Outcome<()> {
    if value.downcast_ref::<Record>().is_some() || value.downcast_ref::<Items>().is_some() {
        return spend(1);
    }
    spend_on_parts(value, spend_on_copy)
}

/// Counts a visit of every part of a value.
pub(super) fn spend_on_content(value: &dyn Val) -> Outcome<()> {
    spend_on_parts(value, spend_on_content)
}

/// Counts the top level of a value, and passes its parts to `on_part`.
pub(super) fn spend_on_parts(value: &dyn Val, on_part: fn(&dyn Val) -> Outcome<()>) -> Outcome<()> {
    if let Some(text) = value.downcast_ref::<CelString>() {
        spend_on_bytes(text.len())
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        spend_on_bytes(bytes.inner().len())
    } else if let Some(inner) = value.downcast_ref::<CelOptional>().and_then(CelOptional::option) {
        spend(ELEMENT)?;
        on_part(inner)
    } else if let Some(elements) = elements(value) {
        spend(ELEMENT * elements.len())?;
        elements.iter().try_for_each(|element| on_part(element.as_ref()))
    } else if let Some(entries) = entries(value) {
        spend(2 * ELEMENT * (entries.len() + 1))?;
        entries.into_iter().try_for_each(|(key, value)| on_part(key).and_then(|()| on_part(value)))
    } else {
        spend_on_bytes(value.downcast_ref::<super::functions::Opaque>().map_or(0, |opaque| opaque.bytes()))
    }
}
