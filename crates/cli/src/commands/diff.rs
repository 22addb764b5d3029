//! `diff`: prints what `apply` would change, as unified diffs of YAML.

use std::ops::Range;
use std::time::{Duration, Instant};

use api::convert::LAST_APPLIED;
use api::manifest::{self, Object};
use clap::Args;
use client::Client;
use client::objects::ApplyOptions;
use console::error::CliError;
use console::print;
use serde_json::Value;
use similar::{Algorithm, DiffTag, capture_diff_slices_deadline, group_diff_ops};

use crate::any_object::AnyObject;
use crate::commands::apply::apply_one;
use crate::manifests::{Sources, with_location};
use crate::served::Served;

/// How many equal lines are printed around a difference.
const CONTEXT: usize = 3;
/// How long the smallest difference of two texts is searched for. Afterwards, a larger one is printed.
const SEARCH_TIME: Duration = Duration::from_secs(2);

/// The flags of `diff`.
#[derive(Debug, Args)]
#[command(mut_arg("files", |files| files.required_unless_present("kustomize")))]
pub struct Diff {
    #[command(flatten)]
    pub(crate) sources: Sources,
}

/// Prints the differences. If there are any, the result is an error without a message, for the exit code.
pub(crate) async fn run(client: &Client, args: &Diff, namespace: Option<&str>) -> Result<(), CliError> {
    let mut is_same = true;
    let manifests = args.sources.read_allowing_none(namespace)?;
    let served = Served::for_writing(client, &manifests.objects).await?;
    served.print_skipped();
    for given in &served.entries {
        let object = &given.object;
        let options = ApplyOptions { dry_run: true, ..ApplyOptions::default() };
        let (live, merged, warnings) =
            apply_one(client, given, &options).await.map_err(|error| with_location(given.manifest, error))?;
        print::warnings(&warnings);
        let (live, merged) = mask_secrets(live, merged);
        let old = live.as_ref().map(text).transpose()?.unwrap_or_default();
        let new = text(&merged)?;
        if old != new {
            is_same = false;
            let name = format!("{}.{}.{}", given.kind.name(), object.namespace(), object.name());
            print::lines(&unified(&name, &old, &new));
        }
    }
    if is_same { Ok(()) } else { Err(CliError::quiet()) }
}

/// Hides the values of secrets, but not which of them would change.
fn mask_secrets(live: Option<AnyObject>, merged: AnyObject) -> (Option<AnyObject>, AnyObject) {
    let AnyObject::Typed(Object::Secret(mut new)) = merged else { return (live, merged) };
    let mut old = match live {
        Some(AnyObject::Typed(Object::Secret(old))) => Some(old),
        _ => None,
    };
    for (key, value) in &mut new.data {
        let before = old.as_mut().and_then(|old| old.data.get_mut(key));
        let is_same = before.as_ref().is_some_and(|before| **before == *value);
        if let Some(before) = before {
            *before = if is_same { "***" } else { "*** (before)" }.to_owned();
        }
        *value = if is_same { "***" } else { "*** (after)" }.to_owned();
    }
    for (_, value) in old.iter_mut().flat_map(|old| &mut old.data).filter(|(key, _)| !new.data.contains_key(*key)) {
        *value = "***".to_owned();
    }
    (old.map(Object::Secret).map(AnyObject::Typed), AnyObject::Typed(Object::Secret(new)))
}

/// An object as YAML, without the fields that only the server writes.
fn text(object: &AnyObject) -> Result<String, CliError> {
    let mut value = serde_json::to_value(object)?;
    if let Value::Object(fields) = &mut value {
        fields.remove("status");
        if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
            for field in ["uid", "generation", "resourceVersion", "creationTimestamp"] {
                metadata.remove(field);
            }
            if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
                annotations.remove(LAST_APPLIED);
            }
        }
    }
    Ok(manifest::to_yaml(&value)?)
}

fn unified(name: &str, old: &str, new: &str) -> String {
    format!("--- LIVE/{name}\n+++ MERGED/{name}\n{}", hunks(old, new))
}

/// The differences between two texts, as in a unified diff. Its time and memory grow with the texts, not with their product.
pub(crate) fn hunks(old: &str, new: &str) -> String {
    let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
    let mut text = String::new();
    let deadline = Some(Instant::now() + SEARCH_TIME);
    for hunk in group_diff_ops(capture_diff_slices_deadline(Algorithm::Myers, &old, &new, deadline), CONTEXT) {
        let (Some(first), Some(last)) = (hunk.first(), hunk.last()) else { continue };
        let old_lines = position(first.old_range().start..last.old_range().end);
        let new_lines = position(first.new_range().start..last.new_range().end);
        text.push_str(&format!("@@ -{old_lines} +{new_lines} @@\n"));
        for change in hunk {
            let (kind, before, after) = change.as_tag_tuple();
            let mut add = |mark: &str, lines: &[&str]| lines.iter().for_each(|line| text.extend([mark, line, "\n"]));
            if kind == DiffTag::Equal {
                add(" ", &old[before]);
            } else {
                add("-", &old[before]);
                add("+", &new[after]);
            }
        }
    }
    text
}

/// The first line and the number of lines. If there are none, the first is the line before.
fn position(lines: Range<usize>) -> String {
    let first = if lines.is_empty() { lines.start } else { lines.start + 1 };
    format!("{first},{}", lines.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_are_shown_with_what_is_around_them() {
        let old: String = (1..=20).map(|n| format!("{n}\n")).collect();
        let new = old.replace("\n10\n", "\nten\n").replace("20\n", "");
        let expected = "--- LIVE/x\n+++ MERGED/x\n@@ -7,7 +7,7 @@\n 7\n 8\n 9\n-10\n+ten\n 11\n 12\n 13\n\
                        @@ -17,4 +17,3 @@\n 17\n 18\n 19\n-20\n";
        assert_eq!(unified("x", &old, &new), expected);
        assert_eq!(unified("x", "", "a\n"), "--- LIVE/x\n+++ MERGED/x\n@@ -0,0 +1,1 @@\n+a\n");
    }

    /// A table of all old lines against all new ones would have 2.5 billion cells.
    #[test]
    fn long_texts_are_compared_without_a_table_of_all_their_lines() {
        const COUNT: usize = 50_000;
        let old: String = (0..COUNT).map(|n| format!("a line with number {n}\n")).collect();
        let one = old.replace("number 30000\n", "another number\n");
        assert_eq!(unified("x", &old, &one).lines().count(), 2 + 1 + 2 * CONTEXT + 2);
        let all = old.replace("line", "text");
        let said = unified("x", &old, &all);
        assert_eq!(said.lines().nth(2), Some("@@ -1,50000 +1,50000 @@"));
        assert_eq!(said.lines().count(), 2 + 1 + 2 * COUNT);
    }
}
