//! The parts of workloads that have messages: their selectors and their templates.

use super::affinity::{label_selector_from_wire, label_selector_to_wire};
use super::check::{At, FieldError};
use super::template::template_from_wire;
use crate::v1;
use codec::template_hash;
use domain::affinity::Requirement;
use domain::spec::{Labels, RestartPolicy, Template};
use domain::workload::WorkloadSpec;
use std::sync::Arc;

/// Reads a selector and a template into a spec that has nothing else.
///
/// # Errors
/// The first field that breaks a rule.
pub fn workload_from_wire(
    selector: &v1::LabelSelector,
    template: Option<&v1::PodTemplateSpec>,
) -> Result<WorkloadSpec, FieldError> {
    let (selector, conditions) = workload_selector_from_wire(selector)?;
    let template = workload_template_from_wire(template, RestartPolicy::Always)?;
    Ok(WorkloadSpec { selector, conditions, template, ..WorkloadSpec::default() })
}

/// Reads a selector.
///
/// # Errors
/// The first field that breaks a rule.
pub fn workload_selector_from_wire(selector: &v1::LabelSelector) -> Result<(Labels, Vec<Requirement>), FieldError> {
    label_selector_from_wire(Some(selector), At::root("spec").to("selector"))
}

/// Reads a template, and gives it this restart policy.
///
/// # Errors
/// The first field that breaks a rule.
pub fn workload_template_from_wire(
    template: Option<&v1::PodTemplateSpec>,
    restart: RestartPolicy,
) -> Result<Arc<Template>, FieldError> {
    let mut template = Template { restart, ..template_from_wire(template, &[], At::root("spec").to("template"))? };
    template.hash = template_hash(&template);
    Ok(Arc::new(template))
}

/// Writes the selector.
#[must_use]
pub fn workload_selector_to_wire(spec: &WorkloadSpec) -> v1::LabelSelector {
    label_selector_to_wire(&spec.selector, &spec.conditions)
}
