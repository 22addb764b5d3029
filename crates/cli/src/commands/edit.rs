//! `edit`: opens an object in the user's editor, again until the servers accept the text or the user leaves it
//! unchanged. If it is not saved, the text is kept in a file. Changes that others make meanwhile are merged.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use api::manifest;
use clap::{ArgGroup, Args};
use client::{Client, new_request_id};
use console::error::{Cause, CliError, Failure};
use console::print;
use serde_json::{Map, Value};

use crate::any_object;
use crate::kinds::Kind;
use crate::manifests::{Sources, read_value};
use crate::served::{Entry, Served};
use crate::stored_object::StoredObject;
use crate::targets::Targets;

/// The flags of `edit`.
#[derive(Debug, Args)]
#[command(mut_group("Sources", |sources| sources.conflicts_with("target")))]
#[command(group = ArgGroup::new("objects").args(["target", "files", "kustomize"]).multiple(true).required(true))]
pub struct Edit {
    /// The object: KIND NAME or KIND/NAME.
    #[arg(num_args = 1..=2)]
    pub target: Vec<String>,
    #[command(flatten)]
    pub(crate) sources: Sources,
}

/// Changes an object in an editor, or those of manifests one after another.
pub(crate) async fn run(client: &Client, args: &Edit, namespace: Option<&str>) -> Result<(), CliError> {
    if args.sources.is_empty() {
        let (kind, name) = Targets::resolve(client, &args.target).await?.one()?;
        return edit(client, &kind.for_changes(client).await?, namespace.unwrap_or("default"), &name).await;
    }
    let given = args.sources.read(namespace)?;
    let served = Served::find(client, &given.objects).await?;
    for Entry { kind, object, .. } in &served.entries {
        edit(client, kind, object.namespace(), object.name()).await?;
    }
    served.check_skipped()
}

async fn edit(client: &Client, kind: &Kind, namespace: &str, name: &str) -> Result<(), CliError> {
    let (_, object) = any_object::get(client, kind, namespace, name).await?;
    let stored = StoredObject { client, kind, namespace, name, request_id: None };
    let before = serde_json::to_value(&object)?;
    let shown = manifest::to_yaml(&object)?;
    let mut text =
        format!("# Save and close this file to change the object. Close it without a change to cancel.\n{shown}");
    let mut refused: Option<(CliError, String)> = None;
    loop {
        let edited = match (run_editor(&text), &refused) {
            (Ok(edited), _) => edited,
            (Err(error), Some((_, edited))) => return Err(keep_text(edited, error)),
            (Err(error), None) => return Err(error),
        };
        if edited == text || edited.trim().is_empty() {
            let Some((error, edited)) = refused else {
                print::line("edit cancelled, no changes made");
                return Ok(());
            };
            return Err(keep_text(&edited, error));
        }
        match save(&stored, &before, &edited).await {
            Ok(is_changed) => {
                print::line(format!("{} {}", stored.output_name(), if is_changed { "edited" } else { "unchanged" }));
                return Ok(());
            }
            // The user can correct the text: the editor opens again, with the reason above it.
            Err(error) if error.failure == Failure::Refused && !error.is_conflict() => {
                let reason = error.message.lines().chain(error.details.iter().map(String::as_str));
                let reason = reason.map(|line| format!("# {line}\n"));
                let body = edited.lines().skip_while(|line| line.starts_with('#')).map(|line| format!("{line}\n"));
                text = reason.chain(body).collect();
                refused = Some((error, edited));
            }
            Err(error) => return Err(keep_text(&edited, error)),
        }
    }
}

/// Applies the changes of the text to the object as it is now.
async fn save(stored: &StoredObject<'_>, before: &Value, edited: &str) -> Result<bool, CliError> {
    let wanted = read_value("the text", edited)?;
    if !wanted.is_object() {
        return Err(CliError::refused("the text is not an object"));
    }
    let change = |now: &mut Value| {
        if now["metadata"]["uid"] != before["metadata"]["uid"] {
            let text = format!("{} was deleted and created again at the same time", stored.output_name());
            return Err(CliError { cause: Cause::Conflict, ..CliError::refused(text) });
        }
        *now = merge(before, &wanted, now).map_err(|path| CliError {
            cause: Cause::Conflict,
            ..CliError::refused(format!("someone else changed {} at the same time", path.trim_start_matches('.')))
        })?;
        Ok(())
    };
    stored.modify(change).await
}

/// Merges the change from `before` to `wanted` into `now`. The error is the path of a field that both sides changed.
fn merge(before: &Value, wanted: &Value, now: &Value) -> Result<Value, String> {
    if wanted == before || wanted == now {
        return Ok(now.clone());
    }
    if now == before {
        return Ok(wanted.clone());
    }
    let (Value::Object(before), Value::Object(wanted), Value::Object(now)) = (before, wanted, now) else {
        return Err(String::new());
    };
    let mut merged = Map::new();
    for key in now.keys().chain(wanted.keys().filter(|key| !now.contains_key(*key))) {
        let [before, wanted, now] = [before, wanted, now].map(|object| object.get(key).unwrap_or(&Value::Null));
        let value = merge(before, wanted, now).map_err(|path| format!(".{key}{path}"))?;
        if !value.is_null() {
            merged.insert(key.clone(), value);
        }
    }
    Ok(Value::Object(merged))
}

/// Opens a text in the user's editor, and returns the edited text.
fn run_editor(text: &str) -> Result<String, CliError> {
    let path = write_private_file(text)?;
    let failed = |error| CliError::refused(format!("cannot edit {}: {error}", path.display()));
    let editor = ["KUBE_EDITOR", "VISUAL", "EDITOR"].iter().find_map(|name| std::env::var(name).ok());
    let editor = editor.filter(|editor| !editor.is_empty()).unwrap_or_else(|| "vi".to_owned());
    let script = format!("{editor} \"$1\"");
    let status = std::process::Command::new("sh").args(["-c", &script, "sh"]).arg(&path).status();
    let edited = manifest::decode(&std::fs::read(&path).map_err(failed)?);
    let edited = edited.map_err(|error| CliError::refused(format!("cannot read {}: {error}", path.display())))?;
    std::fs::remove_file(&path).map_err(failed)?;
    if status.map_err(failed)?.success() {
        Ok(edited)
    } else {
        Err(CliError::refused(format!("the editor {editor:?} failed"))
            .hint("set the environment variable EDITOR to another editor"))
    }
}

/// Saves a text that was not accepted in a file, and adds the name of the file to the error.
fn keep_text(edited: &str, error: CliError) -> CliError {
    let location = match write_private_file(edited) {
        Ok(path) => format!("your text is in {}", path.display()),
        Err(error) => format!("your text could not be saved: {error}"),
    };
    CliError { message: format!("{}; {location}", error.message), ..error }
}

/// Writes a text into a new file that only this user can read, because it may be a secret.
fn write_private_file(text: &str) -> Result<PathBuf, CliError> {
    let path = std::env::temp_dir().join(format!("holdfast-edit-{}.yaml", new_request_id()?));
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| CliError::refused(format!("cannot write {}: {error}", path.display())))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_two_people_change_is_joined_unless_it_is_the_same() {
        let before = json!({"spec": {"replicas": 3, "labels": {"a": "1", "b": "2"}}, "status": 1});
        let wanted = json!({"spec": {"replicas": 3, "labels": {"a": "9"}, "paused": true}, "status": 1});
        let now = json!({"spec": {"replicas": 5, "labels": {"a": "1", "b": "2"}}, "status": 2});
        let merged = json!({"spec": {"replicas": 5, "labels": {"a": "9"}, "paused": true}, "status": 2});
        assert_eq!(merge(&before, &wanted, &now), Ok(merged));
        let now = json!({"spec": {"replicas": 3, "labels": {"a": "8", "b": "2"}}, "status": 1});
        assert_eq!(merge(&before, &wanted, &now), Err(".spec.labels.a".to_owned()));
        let now = json!({"spec": {"replicas": 3, "labels": {"a": "1", "b": "3"}}, "status": 1});
        assert_eq!(merge(&before, &wanted, &now), Err(".spec.labels.b".to_owned()));
    }
}
