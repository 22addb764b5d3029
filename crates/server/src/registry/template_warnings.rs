//! Warnings about a pod template that depend on the nodes: images that they do not run, zones that they do not have, and an `fsGroup`
//! that does less there than in Kubernetes.

use domain::State;
use domain::id::Name;
use domain::images::{BUILT_IN_PREFIX, PULL_ADVICE};
use domain::object::Node;
use domain::profile::Profile;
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

/// The warning for a pod whose volumes Kubernetes would change at each mount, and the nodes would not.
fn of_group(record: &Record, template: &Template, state: &State) -> Option<String> {
    let claim_templates = if let Value::Set(set) = &record.value { set.spec.claim_templates.as_slice() } else { &[] };
    let is_claim = |name: &Name| {
        claim_templates.iter().any(|claim| claim.name == *name)
            || template.volumes.iter().any(|one| one.volume == *name)
    };
    let mut mounts = template.every_container().flat_map(|container| &container.mounts);
    let is_changed = template.security.fs_group.is_some()
        && !template.options.checks_only_root
        && mounts.any(|mount| !mount.read_only && is_claim(&mount.volume));
    (is_changed && state.rules == Profile::Quick.rules()).then(|| {
        "in Kubernetes, fsGroup makes all files of a claim group-writable at each mount, which programs such as PostgreSQL refuse; \
         here it does so only once. Set fsGroupChangePolicy: OnRootMismatch, or try the pod with --profile kubernetes"
            .to_owned()
    })
}

pub(super) fn of(record: &Record, state: &State, local: Option<&dyn LocalImages>) -> Vec<String> {
    let Some(template) = template_of(record) else { return Vec::new() };
    let mut warnings = state.spreads_without_effect(template);
    warnings.extend(of_group(record, template, state));
    warnings.extend(state.pod_security_warning(&record.key.namespace, template));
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
