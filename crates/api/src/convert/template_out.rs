//! How a pod template is shown.

use super::affinity::affinity_to_wire;
use super::check::{labels_to_wire, seconds_to_wire};
use super::env::{env_to_wire, source_to_wire};
use super::local_volume::local_volume_to_wire;
use super::probe::{hook_to_wire, probe_to_wire};
use super::security::{container_security_to_wire, pod_security_to_wire};
use super::set::number;
use super::storage::claim_spec_to_wire;
use super::template::{BIDIRECTIONAL, EPHEMERAL_STORAGE, HOST_TO_CONTAINER, RESTART_POLICIES, mount_key};
use crate::kept::{LINKS_SERVICES, MOUNTS_TOKEN};
use crate::quantity::{format_bytes, format_cpu_milli};
use crate::v1;
use domain::id::Name;
use domain::spec::{ClaimTemplate, Container, HostAlias, NamedClaim, PodOptions, Resources, Template, Toleration};
use std::collections::BTreeMap;

/// Writes a template.
#[must_use]
pub fn template_to_wire(template: &Template) -> v1::PodTemplateSpec {
    v1::PodTemplateSpec {
        metadata: Some(v1::ObjectMeta {
            labels: labels_to_wire(&template.labels),
            annotations: labels_to_wire(&template.annotations),
            finalizers: template.finalizers.iter().map(ToString::to_string).collect(),
            // Its owners have the texts of their uids, so they need no cluster.
            ..super::owners::template_meta_to_wire(&Name::default(), &template.options.metadata)
        }),
        spec: Some(spec_to_wire(template)),
    }
}

pub(super) fn spec_to_wire(template: &Template) -> v1::PodSpec {
    let options = &template.options;
    let container = |container: &Container| container_to_wire(container, options);
    let flags = [(MOUNTS_TOKEN, options.has_no_token), (LINKS_SERVICES, options.has_no_service_links)];
    v1::PodSpec {
        containers: template.containers.iter().map(container).collect(),
        init_containers: template.init_containers.iter().map(container).collect(),
        disabled_flags: flags.into_iter().filter(|(_, is_off)| *is_off).map(|(flag, _)| flag.to_owned()).collect(),
        node_selector: labels_to_wire(&template.node_selector),
        tolerations: template.tolerations.iter().map(toleration_to_wire).collect(),
        affinity: affinity_to_wire(template),
        termination_grace_period_seconds: Some(seconds_to_wire(template.grace_ms)),
        restart_policy: RESTART_POLICIES
            .iter()
            .filter(|(_, policy)| *policy == template.restart)
            .map(|(word, _)| *word)
            .collect(),
        host_network: template.has_node_network,
        share_process_namespace: template.shares_processes,
        host_aliases: template.host_aliases.iter().map(alias_to_wire).collect(),
        kept_fields: labels_to_wire(&template.kept),
        node_name: template.node_name.to_string(),
        volumes: template
            .volumes
            .iter()
            .map(volume_to_wire)
            .chain(template.ephemeral.iter().map(ephemeral_to_wire))
            .chain(template.local_volumes.iter().map(local_volume_to_wire))
            .collect(),
        security_context: pod_security_to_wire(&template.security, options.checks_only_root),
        active_deadline_seconds: (template.deadline_ms != 0).then(|| seconds_to_wire(template.deadline_ms)),
        readiness_gates: template
            .readiness_gates
            .iter()
            .map(|gate| v1::PodReadinessGate { condition_type: gate.to_string() })
            .collect(),
    }
}

fn ephemeral_to_wire(template: &ClaimTemplate) -> v1::Volume {
    let (labels, annotations) = (labels_to_wire(&template.labels), labels_to_wire(&template.annotations));
    let claim = v1::PersistentVolumeClaim {
        metadata: Some(v1::ObjectMeta { labels, annotations, ..v1::ObjectMeta::default() }),
        spec: Some(claim_spec_to_wire(&template.spec)),
        ..v1::PersistentVolumeClaim::default()
    };
    let ephemeral = Some(v1::EphemeralVolumeSource { volume_claim_template: Some(claim) });
    v1::Volume { name: template.name.to_string(), ephemeral, ..v1::Volume::default() }
}

fn alias_to_wire(alias: &HostAlias) -> v1::HostAlias {
    v1::HostAlias { ip: alias.address.to_string(), hostnames: alias.names.iter().map(ToString::to_string).collect() }
}

fn volume_to_wire(volume: &NamedClaim) -> v1::Volume {
    claim_volume(volume.volume.as_str(), volume.claim.as_str())
}

/// A volume of a pod that is a claim.
pub(super) fn claim_volume(name: &str, claim: &str) -> v1::Volume {
    let source = v1::PersistentVolumeClaimVolumeSource { claim_name: claim.to_owned(), read_only: false };
    v1::Volume { name: name.to_owned(), persistent_volume_claim: Some(source), ..v1::Volume::default() }
}

fn container_to_wire(container: &Container, options: &PodOptions) -> v1::Container {
    let pull_policy = options.pull_policies.get(&container.name);
    let port = |port: &domain::spec::Port| v1::ContainerPort {
        name: port.name.to_string(),
        container_port: number(port.port),
        protocol: port.protocol.to_string(),
        host_port: number(port.host_port),
        host_ip: port.host_ip.to_string(),
    };
    let mount = |mount: &domain::spec::Mount| v1::VolumeMount {
        name: mount.volume.to_string(),
        mount_path: mount.path.clone(),
        read_only: mount.read_only,
        sub_path: if mount.has_variables { String::new() } else { mount.sub_path.clone() },
        sub_path_expr: if mount.has_variables { mount.sub_path.clone() } else { String::new() },
        mount_propagation: if mount.is_bidirectional {
            BIDIRECTIONAL.to_owned()
        } else if options.receiving_mounts.contains(&mount_key(container.name.as_str(), &mount.path)) {
            HOST_TO_CONTAINER.to_owned()
        } else {
            String::new()
        },
    };
    v1::Container {
        name: container.name.to_string(),
        image: container.image.to_string(),
        command: container.command.clone(),
        args: container.args.clone(),
        env: container.env.iter().map(env_to_wire).collect(),
        ports: container.ports.iter().map(port).collect(),
        resources: resources_to_wire(container),
        volume_mounts: container.mounts.iter().map(mount).collect(),
        readiness_probe: container.readiness.as_ref().map(probe_to_wire),
        liveness_probe: container.liveness.as_ref().map(probe_to_wire),
        working_dir: container.working_dir.clone(),
        image_pull_policy: pull_policy.map(ToString::to_string).unwrap_or_default(),
        env_from: container.env_from.iter().map(source_to_wire).collect(),
        lifecycle: lifecycle_to_wire(container),
        startup_probe: container.startup.as_ref().map(probe_to_wire),
        restart_policy: if container.is_sidecar { "Always" } else { "" }.to_owned(),
        stdin: container.has_stdin,
        stdin_once: container.is_stdin_once,
        tty: container.has_terminal,
        security_context: container_security_to_wire(&container.security),
    }
}

fn lifecycle_to_wire(container: &Container) -> Option<v1::Lifecycle> {
    let wire = v1::Lifecycle {
        post_start: container.post_start.as_ref().map(hook_to_wire),
        pre_stop: container.pre_stop.as_ref().map(hook_to_wire),
    };
    (wire != v1::Lifecycle::default()).then_some(wire)
}

fn resources_to_wire(container: &Container) -> Option<v1::ResourceRequirements> {
    let mut wire = v1::ResourceRequirements {
        requests: quantities(container.requests, container.storage_request_bytes),
        limits: quantities(container.limits, container.storage_limit_bytes),
    };
    // A missing request would be read as the limit.
    for name in wire.limits.keys() {
        wire.requests.entry(name.clone()).or_insert_with(|| "0".to_owned());
    }
    (wire != v1::ResourceRequirements::default()).then_some(wire)
}

/// The quantities that are not zero.
fn quantities(resources: Resources, storage_bytes: u64) -> BTreeMap<String, String> {
    let cpu = (resources.cpu_milli != 0).then(|| ("cpu".to_owned(), format_cpu_milli(resources.cpu_milli)));
    let memory = (resources.memory_bytes != 0).then(|| ("memory".to_owned(), format_bytes(resources.memory_bytes)));
    let storage = (storage_bytes != 0).then(|| (EPHEMERAL_STORAGE.to_owned(), format_bytes(storage_bytes)));
    cpu.into_iter().chain(memory).chain(storage).collect()
}

fn toleration_to_wire(toleration: &Toleration) -> v1::Toleration {
    let operator = if toleration.value.is_some() { "Equal" } else { "Exists" };
    v1::Toleration {
        key: toleration.key.to_string(),
        operator: operator.to_owned(),
        value: toleration.value.as_ref().map(ToString::to_string).unwrap_or_default(),
        effect: toleration.effect.to_string(),
    }
}
