//! The functions of regular expressions.

use super::Argument::{self, Int, Text};
use super::{Boxed, boolean, failure, list, string};
use crate::cel::{Outcome, cost};
use crate::custom::pattern::{Pattern, Patterns};
use std::cell::RefCell;
use std::sync::Arc;

/// How many steps of a search count as one step of an expression.
const SEARCH_STEPS: usize = 8;

thread_local! {
    /// The patterns of one write. Their limits also bound the time for compiling them.
    static PATTERNS: RefCell<Patterns> = RefCell::new(Patterns::of_written());
}

pub(super) fn call(name: &str, arguments: &[Argument<'_, '_>]) -> Outcome<Option<Boxed<'static>>> {
    Ok(Some(match (name, arguments) {
        ("matches" | ".matches", [Text(text), Text(source)]) => {
            let pattern = compile(source)?;
            boolean(counted(|steps| pattern.is_match(text, steps))?)
        }
        (".find", [Text(text), Text(source)]) => find_all(text, source, 1)?.pop().unwrap_or_else(|| string("")),
        (".findAll", [Text(text), Text(source)]) => list(find_all(text, source, usize::MAX)?),
        (".findAll", [Text(text), Text(source), Int(most)]) => {
            list(find_all(text, source, usize::try_from(*most).unwrap_or(usize::MAX))?)
        }
        _ => return Ok(None),
    }))
}

pub(super) fn compile(source: &str) -> Outcome<Arc<Pattern>> {
    PATTERNS.with_borrow_mut(|patterns| patterns.compile(source)).map_err(|why| failure("matches", &why))
}

fn counted<T>(search: impl FnOnce(&mut usize) -> Option<T>) -> Outcome<T> {
    let granted = cost::left() * SEARCH_STEPS;
    let mut left = granted;
    let result = search(&mut left);
    cost::spend(if result.is_some() { cost::ELEMENT + (granted - left) / SEARCH_STEPS } else { usize::MAX })?;
    result.ok_or(cel::ExecutionError::Interrupted)
}

fn find_all(text: &str, source: &str, most: usize) -> Outcome<Vec<Boxed<'static>>> {
    let pattern = compile(source)?;
    let mut all = Vec::new();
    let mut from = 0;
    let mut last_end = None;
    while all.len() < most && from <= text.len() {
        let Some(found) = counted(|steps| pattern.find(text, from, steps))? else { break };
        from = found.end;
        if found.is_empty() {
            from += text[from..].chars().next().map_or(1, char::len_utf8);
        }
        // An empty match directly after another one does not count.
        if last_end.replace(found.end) != Some(found.end) {
            all.push(string(&text[found]));
        }
    }
    Ok(all)
}
