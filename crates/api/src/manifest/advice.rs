//! Warnings about fields that Holdfast has, but that do less here than in Kubernetes.

use std::collections::BTreeSet;

use domain::security::CONTAINER_CAPABILITIES;

use super::Object;
use crate::v1;

/// The path of each such field of an object, and a sentence.
pub(super) fn advice(object: &Object) -> Vec<(String, String)> {
    let Some((spec, top)) = object.pod_spec() else { return Vec::new() };
    let mut advice = of_pod_spec(spec, top);
    let Object::StatefulSet(set) = object else { return advice };
    for field in ["hostname", "subdomain"].into_iter().filter(|field| spec.kept_fields.contains_key(*field)) {
        let sentence =
            format!("`{field}` has no effect: a pod has its own name as host name, below the service of its set");
        advice.push((format!("{top}.{field}"), sentence));
    }
    advice.extend(set.spec.as_ref().and_then(of_partition));
    let mounts = spec.init_containers.iter().chain(&spec.containers).flat_map(|one| &one.volume_mounts);
    let mounted: BTreeSet<&String> = mounts.map(|mount| &mount.name).collect();
    for (index, claim) in set.spec.iter().flat_map(|spec| &spec.volume_claim_templates).enumerate() {
        if let Some(unused) = claim.metadata.as_ref().filter(|meta| !mounted.contains(&meta.name)) {
            let sentence = format!("no container mounts the claim template {}", crate::text::quoted(&unused.name));
            advice.push((format!("spec.volumeClaimTemplates[{index}]"), sentence));
        }
    }
    advice
}

/// A partition below the first ordinal was most likely meant as an offset from it.
fn of_partition(spec: &v1::StatefulSetSpec) -> Option<(String, String)> {
    let start = spec.ordinals.as_ref()?.start;
    let partition = spec.update_strategy.as_ref()?.rolling_update.as_ref()?.partition?;
    (1..start).contains(&partition).then(|| {
        let sentence =
            format!("`partition` is an ordinal, and those of the set begin at {start}: all pods are updated");
        ("spec.updateStrategy.rollingUpdate.partition".to_owned(), sentence)
    })
}

/// The path of each such field of the containers of a pod, and a sentence. `top` is the path of the spec.
pub(super) fn of_pod_spec(spec: &v1::PodSpec, top: &str) -> Vec<(String, String)> {
    let mut advice = Vec::new();
    if spec.termination_grace_period_seconds.is_some_and(i64::is_negative) {
        let sentence = "a negative `terminationGracePeriodSeconds` counts as 1".to_owned();
        advice.push((format!("{top}.terminationGracePeriodSeconds"), sentence));
    }
    for (list, containers) in [("initContainers", &spec.init_containers), ("containers", &spec.containers)] {
        for (index, container) in containers.iter().enumerate() {
            let mut add =
                |field: &str, sentence: String| advice.push((format!("{top}.{list}[{index}].{field}"), sentence));
            let security = container.security_context.clone().unwrap_or_default();
            if security.privileged {
                let sentence = "`privileged` lets a container change the machine on a node with --allow-privileged; elsewhere it \
                                gives only a copy of /proc/sys, which takes writes and changes nothing";
                add("securityContext.privileged", sentence.to_owned());
            }
            let added = security.capabilities.unwrap_or_default().add;
            let is_withheld =
                |name: &&str| !CONTAINER_CAPABILITIES.contains(&crate::convert::capability_name(name).as_str());
            let withheld: Vec<&str> = added.iter().map(String::as_str).filter(is_withheld).collect();
            if !withheld.is_empty() {
                let condition = if security.privileged { "without --allow-privileged, " } else { "" };
                let names = withheld.join(", ");
                let sentence = format!("{condition}containers get no capabilities that concern the machine: {names}");
                add("securityContext.capabilities.add", sentence);
            }
        }
    }
    advice
}
