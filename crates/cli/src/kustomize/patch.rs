//! Finds the objects that a patch of a kustomization is for, and changes them.

use anyhow::Context as _;
use api::patch::{PatchKind, patch};
use api::selector::Selector;
use regex_lite::Regex;
use serde_json::Value;

use super::Totals;
use super::file::Target;
use super::resource::{self, Resource};

pub(super) fn apply(
    mut change: Value,
    target: Option<&Target>,
    resources: &mut Vec<Resource>,
    totals: &mut Totals,
) -> anyhow::Result<()> {
    let selected = match target {
        Some(target) => select(target, resources)?,
        None => {
            let own = Resource::new(change.clone()).context("it has no `target`")?;
            vec![resource::find(resources, &own)?.with_context(|| format!("there is no {own}"))?]
        }
    };
    if let Some(fields) = change.as_object_mut() {
        fields.retain(|field, _| field != "apiVersion" && field != "kind");
        let metadata = fields.get_mut("metadata").and_then(Value::as_object_mut);
        metadata.into_iter().for_each(|metadata| metadata.retain(|field, _| field != "name" && field != "namespace"));
    }
    let kind = if change.is_array() { PatchKind::Operations } else { PatchKind::Kustomize };
    for at in selected.into_iter().rev() {
        if change["$patch"] == "delete" {
            resources.remove(at);
        } else {
            totals.change(&mut resources[at], |resource| {
                patch(&mut resource.object, &change, kind).with_context(|| resource.to_string())?;
                resource.note_place()
            })?;
        }
    }
    Ok(())
}

/// The places in the list of the objects that a target selects, in ascending order.
fn select(target: &Target, resources: &[Resource]) -> anyhow::Result<Vec<usize>> {
    let [group, version, kind, name, namespace] =
        [&target.group, &target.version, &target.kind, &target.name, &target.namespace].map(|text| pattern(text));
    let (group, version, kind, name, namespace) = (group?, version?, kind?, name?, namespace?);
    let selector =
        Selector::parse(&target.label_selector).map_err(anyhow::Error::msg).context("invalid labelSelector")?;
    let is_selected = |one: &Resource| {
        let (own_group, own_version) = one.api_version().split_once('/').unwrap_or(("", one.api_version()));
        let labels = one.object["metadata"]["labels"].as_object().into_iter().flatten();
        let labels = labels.map(|(key, value)| (key.as_str().into(), value.as_str().unwrap_or_default().into()));
        // Places between the first and the present one do not count.
        let places = || one.places().take(1).chain([&one.place]);
        group.is_match(own_group)
            && version.is_match(own_version)
            && kind.is_match(one.kind())
            && places().any(|place| name.is_match(&place.name))
            && places().any(|place| namespace.is_match(&place.namespace))
            && selector.selects(&labels.collect())
    };
    Ok((0..resources.len()).filter(|at| is_selected(&resources[*at])).collect())
}

/// A regular expression for a whole text. An empty one fits all.
fn pattern(text: &str) -> anyhow::Result<Regex> {
    let whole = if text.is_empty() { String::new() } else { format!("^(?:{text})$") };
    Regex::new(&whole).with_context(|| format!("invalid pattern {text:?}"))
}
