//! The specs of the deployments, replica sets and bare pods that clients write. Their names determine their settings.

use super::workload::{self, VOLUME, labels};
use domain::affinity::{HOSTNAME, NodeTerm, Operator, PodTerm, Requirement};
use domain::spec::{Amount, NamedClaim, Template, Toleration};
use domain::workload::{Rolling, Rollout, WorkloadKind, WorkloadSpec};
use std::sync::Arc;

pub(super) const WORKLOADS: [(WorkloadKind, &str); 8] = [
    (WorkloadKind::Deployment, "api"),
    (WorkloadKind::Deployment, "edge"),
    (WorkloadKind::Deployment, "blog"),
    (WorkloadKind::Deployment, "wiki"),
    (WorkloadKind::Deployment, "mail"),
    (WorkloadKind::Deployment, "mixed"),
    (WorkloadKind::ReplicaSet, "cache"),
    (WorkloadKind::ReplicaSet, "files"),
];
pub(super) const BARE_PODS: [&str; 4] = ["near", "far", "stray", "writer"];
/// The claim that the workloads of a namespace share.
pub(super) const CLAIM: &str = "files";
/// The key of the taint that people give to nodes.
pub(super) const TAINT: &str = "reserved";

pub(super) fn workload_spec(kind: WorkloadKind, name: &str, replicas: u32, flavor: u32) -> WorkloadSpec {
    let bounds = |surge, unavailable| {
        Some(Rolling { max_surge: Amount::Count(surge), max_unavailable: Amount::Count(unavailable) })
    };
    let rolling = match (name, flavor) {
        ("wiki" | "mail", _) | ("mixed", 0) => None,
        ("edge", _) => bounds(0, 1),
        ("blog", _) => bounds(1, 0),
        ("mixed", _) => bounds(2, 2),
        _ => Some(Rolling::default()),
    };
    let rollout = Rollout { rolling, revision_history_max: 1, progress_deadline_ms: 10_000, is_paused: false };
    WorkloadSpec {
        replicas,
        selector: labels(name),
        conditions: Vec::new(),
        template: template(name, flavor),
        min_ready_ms: if name == "edge" { 1_000 } else { 0 },
        rollout: if kind == WorkloadKind::Deployment { rollout } else { Rollout::default() },
        ..WorkloadSpec::default()
    }
}

/// It works against the preference of `mail` for n1.
const SPREAD: &str = r#"[{"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"DoNotSchedule",
    "labelSelector":{"matchLabels":{"app":"mail"}}}]"#;

/// The template of a workload or of a bare pod.
pub(super) fn template(name: &str, flavor: u32) -> Arc<Template> {
    let has_claim =
        matches!((name, flavor), ("blog" | "wiki" | "files" | "writer" | "migrate" | "backup", _) | ("mixed", 1));
    let mut template = workload::template(name, flavor, has_claim);
    template.containers.iter_mut().for_each(|container| container.requests.cpu_milli = 100);
    template.volumes.extend(has_claim.then(|| NamedClaim { volume: VOLUME.into(), claim: CLAIM.into() }));
    let of_pods = |app, is_avoided, weight| {
        vec![PodTerm { labels: labels(app), topology: HOSTNAME.into(), is_avoided, weight, ..PodTerm::default() }]
    };
    let of_nodes = |operator, weight| {
        let labels = vec![Requirement { key: HOSTNAME.into(), operator, values: vec!["n1".into()] }];
        vec![NodeTerm { labels, names: Vec::new(), weight }]
    };
    match name {
        "api" => template.pod_affinity = of_pods("api", true, Some(10)),
        "edge" => {
            template.node_affinity = of_nodes(Operator::NotIn, None);
            tolerate(&mut template, flavor);
        }
        "mail" => {
            template.node_affinity = of_nodes(Operator::In, Some(5));
            template.kept.extend((flavor == 1).then(|| ("topologySpreadConstraints".into(), SPREAD.into())));
        }
        "cache" if flavor == 1 => template.pod_affinity = of_pods("cache", false, None),
        "near" => template.pod_affinity = of_pods("api", false, None),
        "far" => template.pod_affinity = of_pods("api", true, None),
        // The replica set adopts it.
        "stray" => template.labels = labels("cache"),
        _ => {}
    }
    template.hash = codec::template_hash(&template);
    Arc::new(template)
}

/// Tolerates the taint of people, and an unreachable node for 3 s, or in the last flavor for ever.
fn tolerate(template: &mut Template, flavor: u32) {
    let toleration = |key: &str| Toleration { key: key.into(), ..Toleration::default() };
    template.tolerations = vec![toleration(TAINT), toleration("node.kubernetes.io/unreachable")];
    if flavor < 2 {
        template.kept.insert("tolerations/1/tolerationSeconds".into(), "3".into());
    }
}
