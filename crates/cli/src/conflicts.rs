//! The check of `apply --server-side`: finds the fields that a manifest would change, and that something else has changed since the last
//! apply. Changes over gRPC record no managers of fields, so the last applied manifest takes their place.

use api::convert::LAST_APPLIED;
use client::Client;
use client::objects::ApplyOptions;
use console::error::CliError;
use serde_json::Value;

use crate::any_object::{self, AnyObject};
use crate::commands::apply::{check_applicable, send};
use crate::merge::{like, merge, without_server_fields};
use crate::served::Entry;

/// Refuses manifests with such fields.
pub(crate) async fn refuse(client: &Client, given: &[Entry<'_>]) -> Result<(), CliError> {
    let mut details = Vec::new();
    for Entry { manifest: given, kind, object, .. } in given {
        check_applicable(kind)?;
        let Some(live) = any_object::find(client, kind, object.namespace(), object.name()).await? else {
            continue;
        };
        let last = live.metadata().and_then(|metadata| metadata.annotations.get(LAST_APPLIED));
        let last = last.and_then(|text| like(object, serde_json::from_str(text).ok()?).ok());
        // The servers write values in their own form. The apply itself reports a manifest that they refuse.
        let stored = async |manifest: &AnyObject| {
            let check = ApplyOptions { dry_run: true, ..ApplyOptions::default() };
            without_server_fields(&send(client, merge(manifest, Some(&live)).ok()?, None, &check).await.ok()?.0).ok()
        };
        let Some(new) = stored(object).await else { continue };
        // Without an earlier apply, every field that has a value belongs to another client.
        let former = match &last {
            Some(last) => stored(last).await,
            None => None,
        };
        let mut fields = Vec::new();
        differences("", &without_server_fields(&live)?, former.as_ref(), &new, &mut fields);
        details.extend(fields.iter().map(|path| given.located(path, &format!("{path} of {}", object.name()))));
    }
    if details.is_empty() {
        return Ok(());
    }
    let error =
        CliError::refused("nothing was changed: other commands or clients have set these fields since the last apply");
    Err(CliError { details, ..error.hint("remove them from the manifest, or overwrite them with --force-conflicts") })
}

/// Adds the paths at which `live` differs from both the former and the new manifest.
fn differences(path: &str, live: &Value, former: Option<&Value>, new: &Value, found: &mut Vec<String>) {
    match (live, new) {
        _ if live == new || Some(live) == former || live.is_null() => {}
        (Value::Object(fields), Value::Object(_)) => {
            for (name, field) in fields.iter().filter(|(name, _)| *name != LAST_APPLIED) {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                differences(&path, field, former.map(|former| &former[name]), &new[name], found);
            }
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            for (index, item) in items.iter().enumerate() {
                differences(&format!("{path}[{index}]"), item, former.map(|former| &former[index]), &new[index], found);
            }
        }
        _ => found.push(path.to_owned()),
    }
}
