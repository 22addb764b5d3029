//! Warnings about a pod template that depend on the nodes: images that they do not run, and zones that they do not have.

use domain::State;
use domain::images::{BUILT_IN_PREFIX, PULL_ADVICE};
use domain::object::Node;
use domain::record::{Record, Value};
use domain::spec::{Container, Template};
use std::collections::BTreeSet;
use std::fmt::Debug;

/// What the server of a local cluster knows of the images of its nodes, which are on its machine.
pub trait LocalImages: Debug + Send + Sync {
    /// Whether it needs a warning that a program of the machine would run on this node in place of the image of a container.
    fn is_replaced(&self, container: &Container, node: &Node) -> bool;
}

/// The pod template of an object.
pub(super) fn template_of(record: &Record) -> Option<&Template> {
    match &record.value {
        Value::Set(set) => Some(&set.spec.template),
        Value::Pod(pod) => Some(&pod.template),
        Value::Workload(_, workload) => Some(&workload.spec.template),
        _ => None,
    }
}

pub(super) fn of(template: &Template, state: &State, local: Option<&dyn LocalImages>) -> Vec<String> {
    let mut warnings = state.spreads_without_effect(template);
    let Some(node) = state.nodes.values().find(|node| !node.pulls()) else { return warnings };
    let is_replaced = |container: &&Container| {
        !container.image.as_str().starts_with(BUILT_IN_PREFIX)
            && local.is_none_or(|local| local.is_replaced(container, node))
    };
    let images: BTreeSet<_> =
        template.every_container().filter(is_replaced).map(|container| &container.image).collect();
    warnings.extend(images.into_iter().map(|image| match local {
        Some(_) => {
            format!("image {image} is not loaded, so a program of this machine runs in its place; {PULL_ADVICE}")
        }
        None => {
            format!("where image {image} is not loaded, a program of the machine may run in its place; {PULL_ADVICE}")
        }
    }));
    warnings
}
