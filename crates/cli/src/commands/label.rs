//! `label` and `annotate`: change the labels or the annotations of objects.

use clap::Args;
use client::Client;
use console::error::CliError;
use console::print;
use serde_json::{Value, json};

use crate::assignments;
use crate::request_id::check_single_change;
use crate::stored_object::StoredObject;
use crate::targets::{self, Selection};

/// How many characters of an existing value the error shows.
const SHOWN_MAX: usize = 60;

/// Changes of labels or annotations.
#[derive(Debug, Args)]
pub struct Label {
    /// The objects (KIND NAME… or KIND/NAME…), then KEY=VALUE to set a value, or KEY- to remove it.
    #[arg(required = true)]
    words: Vec<String>,
    #[command(flatten)]
    selection: Selection,
    /// Replace existing values.
    #[arg(long)]
    overwrite: bool,
}

/// The field that `label` or `annotate` changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetadataField {
    Labels,
    Annotations,
}

/// Changes labels or annotations of objects.
pub(crate) async fn run(
    client: &Client,
    args: &Label,
    changed: MetadataField,
    namespace: &str,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let (target, changes) = assignments::split_target(&args.words, assignments::FORM)?;
    let changes = changes.iter().map(|change| assignments::parse(change)).collect::<Result<Vec<_>, _>>()?;
    let objects = targets::find_objects_to_change(client, target, &args.selection, namespace).await?;
    check_single_change(request_id, objects.len())?;
    let (field, done) = match changed {
        MetadataField::Labels => ("labels", "labeled"),
        MetadataField::Annotations => ("annotations", "annotated"),
    };
    for (kind, name) in &objects {
        let stored = StoredObject { client, kind, namespace, name, request_id };
        let is_changed = match stored.modify(|object| change_values(object, field, &changes, args.overwrite)).await {
            // It was deleted after it was listed.
            Err(error) if error.is_not_found() && args.selection.is_given() => continue,
            result => result?,
        };
        let done = match (is_changed, changed) {
            (true, MetadataField::Labels) if changes.iter().all(|(_, value)| value.is_none()) => "unlabeled",
            (true, _) => done,
            (false, MetadataField::Labels) => "not labeled",
            (false, MetadataField::Annotations) => "not annotated",
        };
        print::line(format!("{} {done}", stored.output_name()));
    }
    Ok(())
}

fn change_values(
    object: &mut Value,
    field: &str,
    changes: &[(&str, Option<&str>)],
    may_overwrite: bool,
) -> Result<(), CliError> {
    let metadata = object["metadata"].as_object_mut();
    let metadata = metadata.ok_or_else(|| CliError::refused("the object has no metadata"))?;
    let mut values = metadata.remove(field).and_then(|values| values.as_object().cloned()).unwrap_or_default();
    for (key, value) in changes {
        let Some(value) = value else {
            values.remove(*key);
            continue;
        };
        let known = values.get(*key).and_then(Value::as_str);
        if let Some(known) = known.filter(|known| known != value && !may_overwrite) {
            let more = if known.chars().nth(SHOWN_MAX).is_some() { " and more" } else { "" };
            let known: String = known.chars().take(SHOWN_MAX).collect();
            return Err(CliError::refused(format!("{key:?} already has the value {known:?}{more}"))
                .hint("--overwrite replaces the value"));
        }
        values.insert((*key).to_owned(), json!(value));
    }
    if !values.is_empty() {
        metadata.insert(field.to_owned(), Value::Object(values));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_not_overwritten_by_accident() {
        let sample = || json!({"metadata": {"labels": {"app": "web"}}});
        let mut set = sample();
        let change = |set: &mut Value, text: &str, may_overwrite| {
            change_values(set, "labels", &[assignments::parse(text).unwrap()], may_overwrite)
        };
        assert!(change(&mut set, "app=db", false).is_err());
        let mut set = sample();
        change(&mut set, "app=db", true).unwrap();
        change(&mut set, "tier=front", false).unwrap();
        assert_eq!(set["metadata"]["labels"], json!({"app": "db", "tier": "front"}));
        change(&mut set, "app-", false).unwrap();
        assert_eq!(set["metadata"]["labels"], json!({"tier": "front"}));
        assert!(assignments::parse("nothing").is_err());
    }
}
