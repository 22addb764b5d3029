//! Writes of definitions. A definition is served as soon as it is stored, so one whose names are taken is refused.

use super::refusal::cause;
use crate::custom::DEFINITION;
use crate::discovery::{REVIEWS, UNSERVED};
use crate::json::{elements, from_blob, text};
use crate::resource::Resource;
use domain::id::Key;
use domain::{CustomKind, State};
use schema::custom::{self, Definition, Names};
use schema::validation::Cause;
use serde_json::Value;

/// The status of a definition after a write.
pub(super) fn status(state: &State, key: &Key, definition: &Value, time: &str) -> Value {
    let group = definition["spec"]["group"].as_str();
    let is_sibling = |other: &Key| other != key && other.name.as_str().split_once('.').map(|(_, own)| own) == group;
    let siblings = state.stored_of(DEFINITION).filter(|(other, _)| is_sibling(other));
    let names: Vec<Names> =
        siblings.map(|(_, other)| Names::read(&from_blob(&other.status)["acceptedNames"])).collect();
    custom::status(definition, &names, time)
}

/// The kind that a valid definition adds.
pub(super) fn kind(key: &Key, object: &Value) -> Result<CustomKind, Vec<Cause>> {
    let mut conditions = elements(&object["status"]["conditions"]).iter();
    if let Some(conflict) = conditions.find(|one| one["type"] == "NamesAccepted" && one["status"] == "False") {
        return Err(vec![cause("spec.names", text(&conflict["message"]))]);
    }
    if object["spec"]["conversion"]["strategy"] == "Webhook" {
        let why = "conversion webhooks are not called: use the strategy None, which changes only the apiVersion";
        return Err(vec![Cause { reason: "FieldValueForbidden", ..cause("spec.conversion.strategy", why) }]);
    }
    let Definition { group, names, is_namespaced, .. } =
        Definition::parse(object).map_err(|why| vec![cause(why.path, why.message)])?;
    let others = REVIEWS.into_iter().chain(UNSERVED.map(|(api_version, kind, plural, _)| (api_version, kind, plural)));
    let mut built_in =
        Resource::all().iter().map(|one| (&*one.row.api_version, &*one.row.kind, &*one.row.plural)).chain(others);
    let is_same = |(api_version, kind, plural): (&str, &str, &str)| {
        api_version.split_once('/').is_some_and(|(own, _)| own == group)
            && (kind == names.kind || plural == names.plural)
    };
    if built_in.any(is_same) {
        return Err(vec![cause("spec.names", "a built-in kind of this group has these names")]);
    }
    Ok(CustomKind::new(&names.kind, key.name.as_str(), is_namespaced))
}
