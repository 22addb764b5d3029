//! `describe` for pods and their containers.

use api::{status_column, v1};
use client::ClusterAddress;
use console::duration;
use console::print::{self, section};
use local_cluster::{ClusterFile, Control, Layout, Request, Response};
use pod_network::directory::Forward;

use super::{field, show_conditions};
use crate::commands::why::exit_line;
use crate::local::local_dir;
use crate::output::columns;

/// The addresses at which this machine reaches the ports of a pod. Only the launcher of a local cluster knows them.
pub(super) async fn ways_from_machine(cluster: &ClusterAddress, pod: &v1::Pod) -> Vec<String> {
    let asking = async {
        let ip = pod.status.as_ref()?.pod_ip.parse().ok()?;
        let dir = local_dir(cluster).ok()?;
        let forwards = Control::connect(dir).await.ok()?.ask(&Request::Forwards { pod: ip }).await.ok()?;
        let addresses = Layout::open(dir).ok().and_then(|layout| ClusterFile::read(&layout).ok()??.pod_networks);
        Some((addresses.map_or(ip, |addresses| addresses.on_machine(ip)), forwards))
    };
    let Some((ip, Response::Forwards { forwards })) = asking.await else { return Vec::new() };
    let Some(forwards) = forwards else {
        let ports = pod.spec.iter().flat_map(|spec| &spec.containers).flat_map(|container| &container.ports);
        let line = |port: &v1::ContainerPort| {
            let on_machine = agent::ports::effective(port.container_port.try_into().ok()?);
            Some(format!("{ip}:{on_machine} for port {}", port_text(port)))
        };
        return ports.filter_map(line).collect();
    };
    let line = |Forward { port, on_machine }| match on_machine {
        Ok(number) => format!("{ip}:{number} for port {port}"),
        Err(reason) => format!("no address for port {port}: {reason}; see holdfast port-forward"),
    };
    forwards.into_iter().map(line).collect()
}

/// Prints everything about a pod but its metadata and its events.
pub(super) fn show(pod: &v1::Pod, ways: &[String], is_node_stalled: bool) {
    let spec = pod.spec.clone().unwrap_or_default();
    let status = pod.status.clone().unwrap_or_default();
    field("Node", &spec.node_name);
    field("Status", status_column::pod_status(pod));
    if is_node_stalled {
        field("Warning", format!("the agent of node {} is stalled, so the status may be outdated", spec.node_name));
    }
    // A hold is described at length below.
    if !status.message.is_empty() && status.hold.is_none() {
        field("Message", &status.message);
    }
    field("IP", &status.pod_ip);
    ways.iter().for_each(|way| field("Reached at", way));
    field("Ordinal", columns::ordinal(pod));
    field("Incarnation", status.incarnation.to_string());
    if let Some(hold) = &status.hold {
        let ago = duration::age(&hold.since);
        let revision = hold.since_revision;
        field("Held", format!("on {} since {} ({ago} ago, revision {revision})", hold.node, hold.since));
        section("  Evidence:", hold.evidence.iter().map(|line| format!("  {line}")));
        section("  Ways to end it:", hold.exits.iter().map(|exit| format!("  {}", exit_line(exit))));
    }
    for former in &status.former_pods {
        let ago = duration::age(&former.since);
        field(
            "Former copy",
            format!("may still run on {}: a user declared pod {} dead {ago} ago", former.node, former.name),
        );
    }
    if !spec.init_containers.is_empty() {
        print::line("Init Containers:");
    }
    for container in &spec.init_containers {
        let found = status.init_container_statuses.iter().find(|status| status.name == container.name);
        show_container(container, &found.cloned().unwrap_or_default());
    }
    print::line("Containers:");
    for container in &spec.containers {
        let found = status.container_statuses.iter().find(|status| status.name == container.name);
        show_container(container, &found.cloned().unwrap_or_default());
    }
    show_conditions(&status.conditions);
    section("Volumes:", spec.volumes.iter().map(|volume| format!("{}: {}", volume.name, volume_source(volume))));
}

fn volume_source(volume: &v1::Volume) -> String {
    let maybe = |is_optional: bool| if is_optional { " (optional)" } else { "" };
    if let Some(claim) = &volume.persistent_volume_claim {
        format!("persistentvolumeclaim/{}", claim.claim_name)
    } else if let Some(map) = &volume.config_map {
        format!("configmap/{}{}", map.name, maybe(map.optional))
    } else if let Some(secret) = &volume.secret {
        format!("secret/{}{}", secret.secret_name, maybe(secret.optional))
    } else if volume.downward_api.is_some() {
        "fields of the pod".to_owned()
    } else {
        let dir = volume.empty_dir.clone().unwrap_or_default();
        let limit = if dir.size_limit.is_empty() { String::new() } else { format!(", sizeLimit {}", dir.size_limit) };
        let medium = if dir.medium.is_empty() { "" } else { ", medium Memory" };
        format!("an empty directory, as long as the pod is on its node{medium}{limit}")
    }
}

fn show_container(container: &v1::Container, status: &v1::ContainerStatus) {
    print::line(format!("  {}:", container.name));
    let field = |name: &str, value: &str| {
        if !value.is_empty() {
            field(&format!("    {name}"), value);
        }
    };
    // Images are not pulled: the image catalogue of the node names the program that runs instead.
    let runs = if status.image_id.is_empty() { String::new() } else { format!(" (runs {})", status.image_id) };
    field("Image", &format!("{}{runs}", container.image));
    field("Process", &status.container_id);
    field("Command", &container.command.join(" "));
    field("Args", &container.args.join(" "));
    let state = |state: &Option<v1::ContainerState>| state.as_ref().map(state_line).unwrap_or_default();
    field("State", &state(&status.state));
    field("Last state", &state(&status.last_state));
    field("Ready", if status.ready { "True" } else { "False" });
    field("Restarts", &status.restart_count.to_string());
    if let Some(resources) = &container.resources {
        field("Requests", &columns::pairs(&resources.requests));
        field("Limits", &columns::pairs(&resources.limits));
    }
    field("Ports", &container.ports.iter().map(port_text).collect::<Vec<_>>().join(", "));
    field("Readiness", &container.readiness_probe.as_ref().map(probe_text).unwrap_or_default());
    field("Liveness", &container.liveness_probe.as_ref().map(probe_text).unwrap_or_default());
    field("Startup", &container.startup_probe.as_ref().map(probe_text).unwrap_or_default());
    for variable in &container.env {
        field("Env", &format!("{}={}", variable.name, value_text(variable)));
    }
    for source in &container.env_from {
        let (kind, name) = match (&source.config_map_ref, &source.secret_ref) {
            (Some(of), _) => ("configmap", &of.name),
            (_, Some(of)) => ("secret", &of.name),
            (None, None) => continue,
        };
        field("Env from", &format!("{kind}/{name}"));
    }
    for mount in &container.volume_mounts {
        let part = if mount.sub_path.is_empty() { String::new() } else { format!(" ({})", mount.sub_path) };
        field("Mount", &format!("{} from {}{part}", mount.mount_path, mount.name));
    }
}

fn state_line(state: &v1::ContainerState) -> String {
    match (&state.running, &state.waiting, &state.terminated) {
        (Some(running), ..) if running.started_at.is_empty() => "Running".to_owned(),
        (Some(running), ..) => format!("Running since {}", running.started_at),
        (_, Some(waiting), _) => format!("Waiting: {} {}", waiting.reason, waiting.message).trim_end().to_owned(),
        (.., Some(ended)) => {
            let why = format!("{} {}", ended.reason, ended.message);
            let at = if ended.finished_at.is_empty() { String::new() } else { format!(" at {}", ended.finished_at) };
            format!("Terminated{at}, exit code {}: {}", ended.exit_code, why.trim())
        }
        _ => String::new(),
    }
}

fn port_text(port: &v1::ContainerPort) -> String {
    let name = if port.name.is_empty() { String::new() } else { format!(" ({})", port.name) };
    let protocol = if port.protocol.is_empty() { "TCP" } else { &port.protocol };
    format!("{}/{protocol}{name}", port.container_port)
}

/// The value of a variable, or its source: the contents of secrets are not printed.
fn value_text(variable: &v1::EnvVar) -> String {
    let Some(source) = &variable.value_from else { return variable.value.clone() };
    if let Some(field) = &source.field_ref {
        format!("<{} of the pod>", field.field_path)
    } else if let Some(resource) = &source.resource_field_ref {
        format!("<{} of the container>", resource.resource)
    } else if let Some(key) = &source.config_map_key_ref {
        format!("<{} of configmap/{}>", key.key, key.name)
    } else if let Some(key) = &source.secret_key_ref {
        format!("<{} of secret/{}>", key.key, key.name)
    } else {
        String::new()
    }
}

/// A probe on one line, as kubectl writes it.
fn probe_text(probe: &v1::Probe) -> String {
    let action = if let Some(exec) = &probe.exec {
        format!("exec {}", exec.command.join(" "))
    } else if let Some(get) = &probe.http_get {
        format!("http-get :{}{}", get.port, if get.path.is_empty() { "/" } else { &get.path })
    } else if let Some(socket) = &probe.tcp_socket {
        format!("tcp-socket :{}", socket.port)
    } else {
        let grpc = probe.grpc.clone().unwrap_or_default();
        format!("grpc :{} {}", grpc.port, grpc.service).trim_end().to_owned()
    };
    // Zero means Kubernetes' default.
    let or = |number: i32, default: i32| if number == 0 { default } else { number };
    let (period, timeout) = (or(probe.period_seconds, 10), or(probe.timeout_seconds, 1));
    let (successes, failures) = (or(probe.success_threshold, 1), or(probe.failure_threshold, 3));
    let delay = probe.initial_delay_seconds;
    format!("{action} delay={delay}s timeout={timeout}s period={period}s #success={successes} #failure={failures}")
}
