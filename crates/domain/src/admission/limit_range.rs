//! Limit ranges: the default resources of containers, and the bounds of containers, pods and claims.

use super::amounts::{self, Resource, Side};
use super::{LIMITED, Refusal};
use crate::id::Name;
use crate::kept::elements;
use crate::object_kind::StoredKind;
use crate::spec::{ClaimSpec, Template};
use crate::state::State;
use serde_json::Value;
use std::borrow::Cow;

/// The entries of all limit ranges of a namespace, each with the name of its range.
#[derive(Debug)]
pub(super) struct Limits(Vec<(Name, Value)>);

impl Limits {
    pub(super) fn of(state: &State, namespace: &Name) -> Self {
        let mut entries = Vec::new();
        for (key, range) in state.stored_in(StoredKind::LimitRange, namespace) {
            entries.extend(elements(&range.json()["spec"]["limits"]).map(|entry| (key.name.clone(), entry.clone())));
        }
        Self(entries)
    }

    fn of_type<'a>(&'a self, wanted: &'a str) -> impl Iterator<Item = &'a (Name, Value)> {
        self.0.iter().filter(move |(_, entry)| entry["type"] == wanted)
    }

    /// Gives each container the defaults for the requests and limits that it lacks.
    pub(super) fn fill_in<'a>(&self, template: &'a Template) -> Cow<'a, Template> {
        let mut filled = Cow::Borrowed(template);
        for (_, entry) in self.of_type("Container") {
            for resource in Resource::ALL {
                for (side, field) in [(Side::Request, "defaultRequest"), (Side::Limit, "default")] {
                    let Some(default) = resource.parse(&entry[field][resource.name()]) else { continue };
                    if filled.every_container().all(|container| resource.of_container(container, side) > 0) {
                        continue;
                    }
                    let Template { init_containers, containers, annotations, .. } = filled.to_mut();
                    annotations.insert(LIMITED.into(), "LimitRanger plugin set default resources".into());
                    for container in init_containers.iter_mut().chain(containers) {
                        if resource.of_container(container, side) == 0 {
                            resource.set(container, side, default);
                        }
                    }
                }
            }
        }
        filled
    }

    pub(super) fn check_pod(&self, template: &Template) -> Result<(), Refusal> {
        for resource in Resource::ALL {
            for container in template.every_container() {
                let amounts = [Side::Request, Side::Limit].map(|side| resource.of_container(container, side));
                self.check("Container", resource, amounts)?;
            }
            self.check("Pod", resource, [Side::Request, Side::Limit].map(|side| resource.of_pod(template, side)))?;
        }
        Ok(())
    }

    fn check(&self, kind: &str, resource: Resource, [request, limit]: [u64; 2]) -> Result<(), Refusal> {
        let name = resource.name();
        let show = |amount| if amount == 0 { "not specified".to_owned() } else { resource.format(amount) };
        for (range, entry) in self.of_type(kind) {
            let written = |field: &str| entry[field][name].as_str().unwrap_or_default();
            let bound = |field: &str| resource.parse(&entry[field][name]);
            let ratio_milli = amounts::parse(&entry["maxLimitRequestRatio"][name], 3);
            let is_above = |ratio: u64| u128::from(limit) * 1_000 > u128::from(ratio) * u128::from(request);
            let rule = if bound("min").is_some_and(|min| request < min) {
                format!("minimum {name} usage per {kind} is {}, but request is {}", written("min"), show(request))
            } else if bound("max").is_some_and(|max| limit == 0 || limit.max(request) > max) {
                format!("maximum {name} usage per {kind} is {}, but limit is {}", written("max"), show(limit))
            } else if ratio_milli.is_some_and(|ratio| limit == 0 || is_above(ratio)) {
                let ratio = written("maxLimitRequestRatio");
                format!(
                    "{name} max limit to request ratio per {kind} is {ratio}, but they are {} and {}",
                    show(limit),
                    show(request)
                )
            } else if kind == "Container" && limit > 0 && request > limit {
                format!(
                    "the {name} request {} must be less than or equal to the default limit {}",
                    show(request),
                    show(limit)
                )
            } else {
                continue;
            };
            return Err(Refusal::OutOfRange { range: range.clone(), rule });
        }
        Ok(())
    }

    pub(super) fn check_claim(&self, claim: &ClaimSpec) -> Result<(), Refusal> {
        let request = claim.request_bytes;
        for (range, entry) in self.of_type("PersistentVolumeClaim") {
            let bound = |field: &str| amounts::parse(&entry[field]["storage"], 0);
            let (word, field) = if bound("min").is_some_and(|min| request < min) {
                ("minimum", "min")
            } else if bound("max").is_some_and(|max| request > max) {
                ("maximum", "max")
            } else {
                continue;
            };
            let written = entry[field]["storage"].as_str().unwrap_or_default();
            let rule = format!("{word} storage usage per PersistentVolumeClaim is {written}, but request is {request}");
            return Err(Refusal::OutOfRange { range: range.clone(), rule });
        }
        Ok(())
    }
}
