//! Reads pod templates.

use super::affinity::affinities_from_wire;
use super::check::{At, FieldError};
use super::env::{env_from_wire, sources_from_wire};
use super::local_volume;
use super::meta::finalizers_from_wire;
use super::probe::{hook_from_wire, probe_from_wire};
use super::security::{container_security_from_wire, pod_security_from_wire};
use super::storage::claim_spec_from_wire;
use crate::kept::{FLAGS, LINKS_SERVICES, MOUNTS_TOKEN};
use crate::name::check_subdomain;
use crate::quantity::{QuantityError, parse_bytes, parse_cpu_milli};
use crate::v1;
use domain::config::Blob;
use domain::id::Name;
use domain::security::is_host_path_in;
use domain::spec::{
    ClaimTemplate, Container, HostAlias, Labels, LocalVolume, Mount, NamedClaim, PodOptions, Port, Resources,
    RestartPolicy, Template, Toleration,
};
use messages::limits::TEMPLATE_BYTES_MAX;
use std::collections::{BTreeMap, BTreeSet};

const GRACE_SECONDS_DEFAULT: i64 = 30;
/// More containers than this, init containers included, are refused: a node starts several processes for each.
const CONTAINERS_MAX: usize = 100;
/// More volumes than this are refused: a node mounts each of them for every pod.
const VOLUMES_MAX: usize = 1_000;
/// More tolerations than this are refused: each may be compared with the taints of every node, for every pod.
const TOLERATIONS_MAX: usize = 100;
/// More readiness gates than this are refused: each is looked up whenever a planner asks whether the pod is ready.
const GATES_MAX: usize = 32;
/// More entries of `/etc/hosts` than this are refused: every program reads the file from its beginning.
const HOST_ALIASES_MAX: usize = 100;
pub(super) const HOST_TO_CONTAINER: &str = "HostToContainer";
pub(super) const BIDIRECTIONAL: &str = "Bidirectional";
pub(super) const EPHEMERAL_STORAGE: &str = "ephemeral-storage";
pub(super) const RESTART_POLICIES: [(&str, RestartPolicy); 3] =
    [("Always", RestartPolicy::Always), ("OnFailure", RestartPolicy::OnFailure), ("Never", RestartPolicy::Never)];

/// Refuses a template that is too large, before any of it is read.
pub(super) fn check_size(template: &impl prost::Message, at: At<'_>) -> Result<(), FieldError> {
    match template.encoded_len() {
        bytes if bytes <= TEMPLATE_BYTES_MAX => Ok(()),
        bytes => Err(at.refuse(format_args!(
            "has {bytes} bytes, and at most {TEMPLATE_BYTES_MAX} are taken, since every pod carries it: keep what is large in a \
             ConfigMap or in a volume"
        ))),
    }
}

/// Reads a template, whose containers can also mount the claim templates of these names. Its digest is left to the caller.
pub(super) fn template_from_wire(
    wire: Option<&v1::PodTemplateSpec>,
    claims: &[&str],
    at: At<'_>,
) -> Result<Template, FieldError> {
    let wire = at.required(wire)?;
    check_size(wire, at)?;
    let (meta_at, at) = (at.to("metadata"), at.to("spec"));
    pod_template_from_wire((wire.metadata.as_ref(), meta_at), (at.required(wire.spec.as_ref())?, at), claims)
}

/// The first mistake of each container and each volume, and of the other parts of a pod.
pub(super) fn findings_in_parts(spec: &v1::PodSpec, claims: &[&str], at: At<'_>) -> Vec<FieldError> {
    let mountable = Mountable::of(spec, claims);
    let mut found = Vec::new();
    for (list, containers) in [("initContainers", &spec.init_containers), ("containers", &spec.containers)] {
        let containers = containers.iter().take(CONTAINERS_MAX).enumerate();
        found.extend(
            containers.filter_map(|(index, one)| container_from_wire(one, &mountable, at.item(list, index)).err()),
        );
    }
    let volumes = spec.volumes.iter().take(VOLUMES_MAX).enumerate();
    found.extend(
        volumes.filter_map(|(index, one)| local_volume::source_from_wire(one, at.item("volumes", index)).err()),
    );
    found.extend(affinities_from_wire(spec.affinity.as_ref(), at.to("affinity")).err());
    found.extend(tolerations_from_wire(&spec.tolerations, at).err());
    found.extend(pod_security_from_wire(spec.security_context.as_ref(), at.to("securityContext")).err());
    found
}

/// Reads the metadata and the specification of a pod or a template.
pub(super) fn pod_template_from_wire(
    (meta, meta_at): (Option<&v1::ObjectMeta>, At<'_>),
    (spec, at): (&v1::PodSpec, At<'_>),
    claims: &[&str],
) -> Result<Template, FieldError> {
    let empty = v1::ObjectMeta::default();
    let meta = meta.unwrap_or(&empty);
    let restart = at.to("restartPolicy").word(&spec.restart_policy, &RESTART_POLICIES)?;
    let (volumes, mut local_volumes) = volumes_from_wire(&spec.volumes, at)?;
    let mountable = Mountable::of(spec, claims);
    // A claim template has precedence over a volume of the pod template with the same name.
    local_volumes.retain(|volume| !mountable.claims.contains(volume.name.as_str()));
    let mut ephemeral = ephemeral_from_wire(spec, at)?;
    ephemeral.retain(|volume| !mountable.claims.contains(volume.name.as_str()));
    let security = pod_security_from_wire(spec.security_context.as_ref(), at.to("securityContext"))?;
    let (init_containers, containers) = containers_from_wire(spec, &mountable, at)?;
    let affinities = affinities_from_wire(spec.affinity.as_ref(), at.to("affinity"))?;
    let grace = match spec.termination_grace_period_seconds {
        None => GRACE_SECONDS_DEFAULT,
        // Kubernetes gives such a pod one second.
        Some(..0) => 1,
        Some(seconds) => seconds,
    };
    Ok(Template {
        hash: 0,
        labels: meta_at.to("labels").labels(&meta.labels)?,
        annotations: meta_at.to("annotations").annotations(&meta.annotations)?,
        containers,
        node_selector: at.to("nodeSelector").labels(&spec.node_selector)?,
        tolerations: tolerations_from_wire(&spec.tolerations, at)?,
        anti_affinity: affinities.simple,
        grace_ms: at.to("terminationGracePeriodSeconds").seconds(grace)?,
        volumes,
        local_volumes,
        init_containers,
        security,
        finalizers: finalizers_from_wire(&meta.finalizers, meta_at)?,
        node_affinity: affinities.nodes,
        pod_affinity: affinities.pods,
        has_node_network: spec.host_network,
        shares_processes: spec.share_process_namespace,
        host_aliases: host_aliases_from_wire(&spec.host_aliases, at)?,
        restart,
        kept: kept_from_wire(spec, at)?,
        node_name: spec.node_name.as_str().into(),
        spelling: Blob::default(),
        options: options_from_wire(spec, at)?,
        ephemeral,
        deadline_ms: at.to("activeDeadlineSeconds").seconds(spec.active_deadline_seconds.unwrap_or(0))?,
        readiness_gates: gates_from_wire(&spec.readiness_gates, at)?,
    })
}

fn gates_from_wire(wire: &[v1::PodReadinessGate], at: At<'_>) -> Result<Vec<Name>, FieldError> {
    at.to("readinessGates").at_most(GATES_MAX, wire.len())?;
    Ok(wire.iter().map(|gate| gate.condition_type.as_str().into()).collect())
}

/// The templates of the claims of ephemeral volumes, each with the name of its volume.
fn ephemeral_from_wire(wire: &v1::PodSpec, at: At<'_>) -> Result<Vec<ClaimTemplate>, FieldError> {
    let mut templates = Vec::new();
    for (index, volume) in wire.volumes.iter().enumerate() {
        let Some(source) = &volume.ephemeral else { continue };
        let volume_at = at.item("volumes", index);
        let source_at = volume_at.to("ephemeral");
        let at = source_at.to("volumeClaimTemplate");
        let claim = at.required(source.volume_claim_template.as_ref())?;
        let (meta, meta_at) = (claim.metadata.clone().unwrap_or_default(), at.to("metadata"));
        // The reader of manifests keeps these fields with the pod, and the claim needs them.
        let mut spec = at.to("spec").required(claim.spec.as_ref())?.clone();
        for field in ["dataSource", "dataSourceRef"] {
            let path = format!("volumes/{}/ephemeral/volumeClaimTemplate/spec/{field}", volume.name);
            spec.kept_fields.extend(wire.kept_fields.get(&path).map(|json| (field.to_owned(), json.clone())));
        }
        templates.push(ClaimTemplate {
            name: volume.name.as_str().into(),
            labels: meta_at.to("labels").labels(&meta.labels)?,
            annotations: meta_at.to("annotations").annotations(&meta.annotations)?,
            spec: claim_spec_from_wire(Some(&spec), at.to("spec"))?,
            ..ClaimTemplate::default()
        });
    }
    Ok(templates)
}

fn kept_from_wire(spec: &v1::PodSpec, at: At<'_>) -> Result<domain::spec::KeptFields, FieldError> {
    let mut kept = spec.kept_fields.clone();
    kept.extend(crate::kept::kept_group_policy(spec).map(|json| (crate::kept::GROUP_POLICY_PATH.to_owned(), json)));
    at.kept(&kept)
}

fn options_from_wire(spec: &v1::PodSpec, at: At<'_>) -> Result<PodOptions, FieldError> {
    if let Some(unknown) = spec.disabled_flags.iter().find(|flag| !FLAGS.contains(&flag.as_str())) {
        return Err(at
            .to("disabledFlags")
            .refuse(format_args!("may have {}, and has {unknown:?}", FLAGS.join(" and "))));
    }
    let is_disabled = |flag: &str| spec.disabled_flags.iter().any(|own| own == flag);
    let containers = spec.init_containers.iter().chain(&spec.containers);
    let mut receiving_mounts = Vec::new();
    for container in containers.clone() {
        let receiving = container.volume_mounts.iter().filter(|mount| mount.mount_propagation == HOST_TO_CONTAINER);
        receiving_mounts.extend(receiving.map(|mount| mount_key(&container.name, &mount.mount_path)));
    }
    let pull_policies = containers
        .filter(|container| !container.image_pull_policy.is_empty())
        .map(|container| (container.name.as_str().into(), container.image_pull_policy.as_str().into()))
        .collect();
    Ok(PodOptions {
        pull_policies,
        receiving_mounts,
        checks_only_root: spec
            .security_context
            .as_ref()
            .is_some_and(|security| security.fs_group_change_policy == crate::kept::ON_ROOT_MISMATCH),
        has_no_token: is_disabled(MOUNTS_TOKEN),
        has_no_service_links: is_disabled(LINKS_SERVICES),
        ..PodOptions::default()
    })
}

/// The claim templates and volumes that the containers of a pod can mount, by name.
struct Mountable<'a> {
    /// The claim templates of the set.
    claims: BTreeSet<&'a str>,
    /// The volumes of the template.
    volumes: BTreeMap<&'a str, &'a v1::Volume>,
}

impl<'a> Mountable<'a> {
    fn of(spec: &'a v1::PodSpec, claims: &[&'a str]) -> Self {
        let volumes = spec.volumes.iter().map(|volume| (volume.name.as_str(), volume)).collect();
        Self { claims: claims.iter().copied().collect(), volumes }
    }
}

/// The claims among the volumes, and those that end with the pod on its node.
fn volumes_from_wire(wire: &[v1::Volume], at: At<'_>) -> Result<(Vec<NamedClaim>, Vec<LocalVolume>), FieldError> {
    at.to("volumes").at_most(VOLUMES_MAX, wire.len())?;
    let (mut claims, mut locals) = (Vec::new(), Vec::new());
    for (index, volume) in wire.iter().enumerate().filter(|(_, volume)| volume.ephemeral.is_none()) {
        let at = at.item("volumes", index);
        let name = Name::new(&volume.name);
        if let Some(source) = &volume.persistent_volume_claim {
            let source_at = at.to("persistentVolumeClaim");
            let claim = source_at.to("claimName").name(&source.claim_name, check_subdomain)?;
            claims.push(NamedClaim { volume: name, claim });
        } else {
            // As in Kubernetes, a volume of which nothing is said is an empty directory.
            locals.push(LocalVolume { name, source: local_volume::source_from_wire(volume, at)?.unwrap_or_default() });
        }
    }
    Ok((claims, locals))
}

/// The containers that run first, and the others.
fn containers_from_wire(
    spec: &v1::PodSpec,
    mountable: &Mountable<'_>,
    at: At<'_>,
) -> Result<(Vec<Container>, Vec<Container>), FieldError> {
    at.to("containers").at_most(CONTAINERS_MAX, spec.containers.len().saturating_add(spec.init_containers.len()))?;
    let (mut init_containers, mut containers) = (Vec::new(), Vec::new());
    for (index, container) in spec.init_containers.iter().enumerate() {
        let at = at.item("initContainers", index);
        let is_sidecar = at.to("restartPolicy").word(&container.restart_policy, &[("", false), ("Always", true)])?;
        init_containers.push(Container { is_sidecar, ..container_from_wire(container, mountable, at)? });
    }
    for (index, container) in spec.containers.iter().enumerate() {
        let at = at.item("containers", index);
        if !container.restart_policy.is_empty() {
            return Err(at.to("restartPolicy").refuse("is allowed only in initContainers"));
        }
        containers.push(container_from_wire(container, mountable, at)?);
    }
    Ok((init_containers, containers))
}

fn container_from_wire(wire: &v1::Container, mountable: &Mountable<'_>, at: At<'_>) -> Result<Container, FieldError> {
    let ports = ports_from_wire(&wire.ports, at)?;
    let (requests, limits, (storage_request_bytes, storage_limit_bytes)) =
        resources_from_wire(wire.resources.as_ref(), at.to("resources"))?;
    let empty = v1::Lifecycle::default();
    let (lifecycle, hooks_at) = (wire.lifecycle.as_ref().unwrap_or(&empty), at.to("lifecycle"));
    Ok(Container {
        name: wire.name.as_str().into(),
        image: wire.image.as_str().into(),
        command: wire.command.clone(),
        args: wire.args.clone(),
        working_dir: wire.working_dir.clone(),
        env: env_from_wire(&wire.env, at)?,
        requests,
        limits,
        mounts: mounts_from_wire(wire, mountable, at)?,
        readiness: probe_from_wire(wire.readiness_probe.as_ref(), &ports, at.to("readinessProbe"))?,
        liveness: probe_from_wire(wire.liveness_probe.as_ref(), &ports, at.to("livenessProbe"))?,
        startup: probe_from_wire(wire.startup_probe.as_ref(), &ports, at.to("startupProbe"))?,
        post_start: hook_from_wire(lifecycle.post_start.as_ref(), &ports, hooks_at.to("postStart"))?,
        pre_stop: hook_from_wire(lifecycle.pre_stop.as_ref(), &ports, hooks_at.to("preStop"))?,
        is_sidecar: false,
        has_stdin: wire.stdin,
        is_stdin_once: wire.stdin_once,
        has_terminal: wire.tty,
        security: container_security_from_wire(wire.security_context.as_ref(), at.to("securityContext"))?,
        ports,
        storage_request_bytes,
        storage_limit_bytes,
        env_from: sources_from_wire(&wire.env_from, at)?,
    })
}

fn ports_from_wire(wire: &[v1::ContainerPort], at: At<'_>) -> Result<Vec<Port>, FieldError> {
    let mut ports = Vec::with_capacity(wire.len());
    for (index, port) in wire.iter().enumerate() {
        let at = at.item("ports", index);
        ports.push(Port {
            name: port.name.as_str().into(),
            port: at.to("containerPort").port(port.container_port)?,
            protocol: at.to("protocol").protocol(&port.protocol)?,
            host_port: if port.host_port == 0 { 0 } else { at.to("hostPort").port(port.host_port)? },
            host_ip: if port.host_ip.is_empty() {
                Name::default()
            } else {
                address_from_wire(&port.host_ip, at.to("hostIP"))?
            },
        });
    }
    Ok(ports)
}

/// The requests, the limits, and the request and the limit of `ephemeral-storage`.
fn resources_from_wire(
    wire: Option<&v1::ResourceRequirements>,
    at: At<'_>,
) -> Result<(Resources, Resources, (u64, u64)), FieldError> {
    let Some(wire) = wire else { return Ok(Default::default()) };
    for (part, quantities) in [("requests", &wire.requests), ("limits", &wire.limits)] {
        let is_missing = |(name, amount): &(&String, &String)| {
            !["cpu", "memory", EPHEMERAL_STORAGE].contains(&name.as_str()) && parse_bytes(amount) != Ok(0)
        };
        if let Some((unknown, _)) = quantities.iter().find(is_missing) {
            let rule = format_args!("no node has {unknown:?}: there are only cpu, memory and {EPHEMERAL_STORAGE}");
            return Err(at.to(part).refuse(rule));
        }
    }
    type Parse = fn(&str) -> Result<u64, QuantityError>;
    let read = |name: &str, parse: Parse| {
        let limit = quantity(&wire.limits, name, parse, at.to("limits"))?;
        let request = quantity(&wire.requests, name, parse, at.to("requests"))?;
        // Without a request, the limit is the request, as in Kubernetes.
        Ok::<_, FieldError>((request.or(limit).unwrap_or(0), limit.unwrap_or(0)))
    };
    let (cpu, cpu_limit) = read("cpu", parse_cpu_milli)?;
    let (memory, memory_limit) = read("memory", parse_bytes)?;
    Ok((
        Resources { cpu_milli: cpu, memory_bytes: memory },
        Resources { cpu_milli: cpu_limit, memory_bytes: memory_limit },
        read(EPHEMERAL_STORAGE, parse_bytes)?,
    ))
}

/// The quantity of one resource, if it is there.
pub(super) fn quantity(
    wire: &BTreeMap<String, String>,
    name: &str,
    parse: impl FnOnce(&str) -> Result<u64, QuantityError>,
    at: At<'_>,
) -> Result<Option<u64>, FieldError> {
    let Some(text) = wire.get(name) else { return Ok(None) };
    parse(text).map(Some).map_err(|error| at.to(name).refuse(error))
}

fn mounts_from_wire(wire: &v1::Container, mountable: &Mountable<'_>, at: At<'_>) -> Result<Vec<Mount>, FieldError> {
    let mut mounts = Vec::with_capacity(wire.volume_mounts.len());
    for (index, mount) in wire.volume_mounts.iter().enumerate() {
        let at = at.item("volumeMounts", index);
        let name = mount.name.as_str();
        let is_claim = mountable.claims.contains(name);
        let volume = mountable.volumes.get(name);
        let path = mount.mount_path.as_str();
        if path.split('/').any(|part| part == "..") {
            return Err(at.to("mountPath").refuse("must be a path without \"..\""));
        }
        // The source of a volume does not matter if a claim template has the same name.
        let source = volume.and_then(|volume| volume.persistent_volume_claim.as_ref()).filter(|_| !is_claim);
        let read_only = mount.read_only || source.is_some_and(|source| source.read_only);
        let has_variables = !mount.sub_path_expr.is_empty();
        let sub_path = if has_variables { &mount.sub_path_expr } else { &mount.sub_path }.clone();
        // As in Kubernetes, a relative path begins at the root.
        let path = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
        let host_path = if is_claim { None } else { volume.and_then(|volume| volume.host_path.as_ref()) };
        let is_privileged = wire.security_context.as_ref().is_some_and(|security| security.privileged);
        if !is_privileged && host_path.is_some_and(|source| is_host_path_in(&source.path, "dev")) {
            return Err(at.refuse("only a privileged container gets devices of the machine"));
        }
        let is_bidirectional = mount.mount_propagation == BIDIRECTIONAL;
        if is_bidirectional && host_path.is_none() {
            return Err(at.to("mountPropagation").refuse("\"Bidirectional\" is supported only for hostPath volumes"));
        }
        mounts.push(Mount { volume: name.into(), path, read_only, sub_path, has_variables, is_bidirectional });
    }
    Ok(mounts)
}

/// The entry of a mount in [`PodOptions::receiving_mounts`].
pub(super) fn mount_key(container: &str, path: &str) -> String {
    format!("{container}/{}", path.strip_prefix('/').unwrap_or(path))
}

pub(super) fn tolerations_from_wire(wire: &[v1::Toleration], at: At<'_>) -> Result<Vec<Toleration>, FieldError> {
    at.to("tolerations").at_most(TOLERATIONS_MAX, wire.len())?;
    let toleration = |(index, wire): (usize, &v1::Toleration)| {
        let at = at.item("tolerations", index);
        let is_equal = at.to("operator").word(&wire.operator, &[("Equal", true), ("Exists", false)])?;
        Ok(Toleration {
            key: wire.key.as_str().into(),
            value: is_equal.then(|| wire.value.as_str().into()),
            effect: wire.effect.as_str().into(),
        })
    };
    wire.iter().enumerate().map(toleration).collect()
}

fn host_aliases_from_wire(wire: &[v1::HostAlias], at: At<'_>) -> Result<Vec<HostAlias>, FieldError> {
    at.to("hostAliases").at_most(HOST_ALIASES_MAX, wire.len())?;
    let alias = |(index, wire): (usize, &v1::HostAlias)| {
        let at = at.item("hostAliases", index);
        let names = wire.hostnames.iter().map(|name| name.as_str().into()).collect();
        Ok(HostAlias { address: address_from_wire(&wire.ip, at.to("ip"))?, names })
    };
    wire.iter().enumerate().map(alias).collect()
}

fn address_from_wire(wire: &str, at: At<'_>) -> Result<Name, FieldError> {
    let refused = |_| at.refuse(format_args!("must be an IP address, and is {}", crate::text::quoted(wire)));
    wire.parse::<std::net::IpAddr>().map(|_| wire.into()).map_err(refused)
}

/// Reads a selector that must not be empty.
pub(super) fn selector_from_wire(wire: Option<&v1::LabelSelector>, at: At<'_>) -> Result<Labels, FieldError> {
    let wire = at.required(wire)?;
    let mut labels = at.to("matchLabels").labels(&wire.match_labels)?;
    for (index, condition) in wire.match_expressions.iter().enumerate() {
        let at = at.item("matchExpressions", index);
        let ("In", [value]) = (condition.operator.as_str(), condition.values.as_slice()) else {
            return Err(at.refuse("must be \"In\" with one value: other expressions are not supported"));
        };
        let one = BTreeMap::from([(condition.key.clone(), value.clone())]);
        if labels.get(&condition.key.as_str().into()).is_some_and(|known| known.as_str() != value) {
            return Err(at.refuse(format_args!("contradicts another condition on {}", condition.key)));
        }
        labels.extend(at.labels(&one)?);
    }
    if labels.is_empty() { Err(at.refuse("must not be empty")) } else { Ok(labels) }
}
