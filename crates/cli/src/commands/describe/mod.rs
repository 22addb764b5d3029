//! `describe`: prints all details of an object for users.

mod dynamic;
mod pod;

use api::convert::LAST_APPLIED;
use api::manifest::Object;
use api::{HIDDEN, status_column, v1};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::Args;
use client::{Client, ClusterAddress, Resource, objects, past_events, whole_history};
use console::duration;
use console::error::CliError;
use console::print::{self, NONE, section};

use crate::any_object::{self, AnyObject, Pages};
use crate::kinds::Kind;
use crate::object_events::ObjectEvents;
use crate::output::columns;
use crate::past::view::{At, View};
use crate::targets::Targets;

/// How many of an object's last events are printed.
const EVENTS_MAX: usize = 20;

/// How long a node may take to measure a volume.
const USAGE_MS_MAX: u64 = 5_000;

/// The flags of `describe`.
#[derive(Debug, Args)]
pub struct Describe {
    /// The objects: KIND [NAME…] or KIND/NAME….
    #[arg(required = true)]
    pub targets: Vec<String>,
    #[command(flatten)]
    pub(crate) at: At,
}

/// Describes objects.
pub(crate) async fn run(
    view: &View,
    address: &ClusterAddress,
    args: &Describe,
    namespace: &str,
) -> Result<(), CliError> {
    let (client, address) = (&view.client, (!view.is_past).then_some(address));
    let objects = match Targets::resolve(client, &args.targets).await? {
        Targets::Objects(objects) => objects,
        Targets::Kinds(kinds) => {
            let mut objects = Vec::new();
            for kind in kinds {
                let (_, found) = Pages::new(client, &kind, namespace, "").all().await?;
                objects.extend(found.iter().map(|object| (kind.clone(), object.name().to_owned())));
            }
            objects
        }
    };
    for (index, (kind, name)) in objects.iter().enumerate() {
        let (_, object) = any_object::get(client, kind, namespace, name).await?;
        if 0 < index {
            print::line("");
            print::line("");
        }
        show_metadata(&object);
        match &object {
            AnyObject::Typed(object) => show(client, address, object).await?,
            AnyObject::Dynamic(object) => dynamic::show(client, object).await?,
        }
        show_events(client, kind, &object).await?;
    }
    Ok(())
}

/// `address` is `None` for the past, of which neither launcher nor nodes know anything.
async fn show(client: &Client, address: Option<&ClusterAddress>, object: &Object) -> Result<(), CliError> {
    match object {
        Object::Pod(pod) => {
            let ways = match address {
                Some(address) => pod::ways_from_machine(address, pod).await,
                None => Vec::new(),
            };
            pod::show(pod, &ways, is_node_stalled(client, pod).await?);
        }
        Object::StatefulSet(set) => show_set(set),
        Object::PersistentVolumeClaim(claim) => show_claim(client, claim, address.is_some()).await?,
        Object::PersistentVolume(volume) => show_volume(volume),
        Object::Service(service) => show_service(client, service).await?,
        Object::Node(node) => show_node(client, node).await?,
        Object::ConfigMap(config) => show_config_map(config),
        Object::Secret(secret) => show_secret(secret),
        other => show_fields(serde_json::to_value(other)?)?,
    }
    Ok(())
}

/// Prints the fields beside the kind and the metadata as YAML.
fn show_fields(mut object: serde_json::Value) -> Result<(), CliError> {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|field, _| !matches!(field.as_str(), "metadata" | "kind" | "apiVersion"));
        if !fields.is_empty() {
            print::lines(&api::manifest::to_yaml(fields)?);
        }
    }
    Ok(())
}

/// Whether the pod is on a node whose agent is stalled.
async fn is_node_stalled(client: &Client, pod: &v1::Pod) -> Result<bool, CliError> {
    let Some(name) = pod.spec.as_ref().map(|spec| &spec.node_name).filter(|name| !name.is_empty()) else {
        return Ok(false);
    };
    let Some(Object::Node(node)) = objects::find(client, Resource::Node, "", name).await? else { return Ok(false) };
    Ok(node.status.is_some_and(|status| status_column::is_true(&status.conditions, domain::object::Stall::CONDITION)))
}

fn field(name: &str, value: impl AsRef<str>) {
    let value = value.as_ref();
    print::line(format!("{:<18}{}", format!("{name}:"), if value.is_empty() { NONE } else { value }));
}

fn show_metadata(object: &AnyObject) {
    let metadata = object.metadata().cloned().unwrap_or_default();
    field("Name", &metadata.name);
    if !object.namespace().is_empty() {
        field("Namespace", object.namespace());
    }
    field("UID", &metadata.uid);
    field("Created", format!("{} ({} ago)", metadata.creation_timestamp, duration::age(&metadata.creation_timestamp)));
    if !metadata.deletion_timestamp.is_empty() {
        field("Deletion asked", &metadata.deletion_timestamp);
    }
    field("Labels", columns::pairs(&metadata.labels));
    let mut annotations = metadata.annotations;
    annotations.remove(LAST_APPLIED);
    if !annotations.is_empty() {
        field("Annotations", columns::pairs(&annotations));
    }
    for owner in &metadata.owner_references {
        field(if owner.controller { "Controlled By" } else { "Owned By" }, format!("{}/{}", owner.kind, owner.name));
    }
    if !metadata.finalizers.is_empty() {
        field("Finalizers", metadata.finalizers.join(", "));
    }
}

fn show_config_map(config: &v1::ConfigMap) {
    field("Immutable", config.immutable.to_string());
    for (key, text) in &config.data {
        print::line(format!("{key}:"));
        text.lines().for_each(|line| print::line(format!("  {line}")));
    }
    section("Binary data:", config.binary_data.iter().map(|(key, text)| format!("{key}: {} bytes", decoded_len(text))));
}

/// Prints the keys and the lengths of the values, but not the values.
fn show_secret(secret: &v1::Secret) {
    field("Type", &secret.r#type);
    field("Immutable", secret.immutable.to_string());
    let hidden = BASE64_STANDARD.encode(HIDDEN);
    let size = |text: &String| if *text == hidden { HIDDEN.to_owned() } else { format!("{} bytes", decoded_len(text)) };
    section("Data:", secret.data.iter().map(|(key, text)| format!("{key}: {}", size(text))));
}

/// How many bytes a text in base64 encodes.
fn decoded_len(text: &str) -> usize {
    text.trim_end_matches('=').len() * 3 / 4
}

fn show_conditions(conditions: &[v1::Condition]) {
    if conditions.is_empty() {
        return;
    }
    print::line("Conditions:");
    let mut table = print::Table::new(["  TYPE", "STATUS", "SINCE", "REASON", "MESSAGE"]);
    for condition in conditions {
        table.row(vec![
            format!("  {}", condition.r#type),
            condition.status.clone(),
            condition.last_transition_time.clone(),
            condition.reason.clone(),
            condition.message.clone(),
        ]);
    }
    table.print();
}

fn show_set(set: &v1::StatefulSet) {
    let spec = set.spec.clone().unwrap_or_default();
    let status = set.status.clone().unwrap_or_default();
    let (desired, there, ready) = (spec.replicas.unwrap_or(1), status.replicas, status.ready_replicas);
    field("Replicas", format!("{desired} desired, {there} there, {ready} ready, {} updated", status.updated_replicas));
    field("Selector", resources::selector_text(&serde_json::json!(spec.selector)));
    field("Service", &spec.service_name);
    field(
        "Pod management",
        if spec.pod_management_policy.is_empty() { "OrderedReady" } else { &spec.pod_management_policy },
    );
    let strategy = spec.update_strategy.unwrap_or_default();
    let partition = strategy.rolling_update.and_then(|rolling| rolling.partition).unwrap_or(0);
    let kind = if strategy.r#type.is_empty() { "RollingUpdate" } else { &strategy.r#type };
    field("Update strategy", if partition == 0 { kind.to_owned() } else { format!("{kind}, partition {partition}") });
    field("Current revision", &status.current_revision);
    field("Update revision", &status.update_revision);
    let template = spec.template.and_then(|template| template.spec).unwrap_or_default();
    let image = |container: &v1::Container| format!("{}: {}", container.name, container.image);
    section("Init Containers:", template.init_containers.iter().map(image));
    section("Containers:", template.containers.iter().map(image));
    let claim = |claim: &v1::PersistentVolumeClaim| {
        let name = claim.metadata.as_ref().map_or("", |metadata| &metadata.name);
        let spec = claim.spec.clone().unwrap_or_default();
        let size = spec.resources.unwrap_or_default().requests.get("storage").cloned().unwrap_or_default();
        let class =
            spec.storage_class_name.map_or_else(|| "the default class".to_owned(), |name| format!("class {name}"));
        format!("{name}: {size} {}, {class}", spec.access_modes.join(","))
    };
    section("Claims:", spec.volume_claim_templates.iter().map(claim));
    show_conditions(&status.conditions);
}

async fn show_service(client: &Client, service: &v1::Service) -> Result<(), CliError> {
    let spec = service.spec.clone().unwrap_or_default();
    let metadata = service.metadata.clone().unwrap_or_default();
    field("Selector", columns::pairs(&spec.selector));
    field("Type", &spec.r#type);
    field("IP", &spec.cluster_ip);
    for port in &spec.ports {
        let name = if port.name.is_empty() { "<unset>" } else { &port.name };
        field("Port", format!("{name}  {}/{}", port.port, port.protocol));
        field("TargetPort", format!("{}/{}", port.target_port.clone().unwrap_or_default(), port.protocol));
    }
    let (_, endpoints) = objects::get(client, Resource::Endpoints, &metadata.namespace, &metadata.name).await?;
    if let Object::Endpoints(endpoints) = endpoints {
        let (ready, not_ready) = columns::addresses(&endpoints);
        field("Endpoints", ready);
        field("Not ready", not_ready);
    }
    Ok(())
}

async fn show_claim(client: &Client, claim: &v1::PersistentVolumeClaim, is_present: bool) -> Result<(), CliError> {
    let spec = claim.spec.clone().unwrap_or_default();
    let status = claim.status.clone().unwrap_or_default();
    field("Status", &status.phase);
    field("Volume", &spec.volume_name);
    field("Class", spec.storage_class_name.unwrap_or_default());
    field("Requested", columns::pairs(&spec.resources.unwrap_or_default().requests));
    field("Capacity", columns::pairs(&status.capacity));
    if is_present && !spec.volume_name.is_empty() {
        field("Used", used(client, claim.metadata.as_ref()).await);
    }
    field("Access modes", spec.access_modes.join(","));
    let metadata = claim.metadata.clone().unwrap_or_default();
    let (_, pods) = objects::list(client, Resource::Pod, &metadata.namespace, "").await?;
    let uses = |pod: &&Object| match pod {
        Object::Pod(pod) => pod.spec.iter().flat_map(|spec| &spec.volumes).any(|volume| {
            volume.persistent_volume_claim.as_ref().is_some_and(|source| source.claim_name == metadata.name)
        }),
        _ => false,
    };
    field("Used By", pods.iter().filter(uses).map(Object::name).collect::<Vec<_>>().join(", "));
    show_conditions(&status.conditions);
    Ok(())
}

/// An amount of storage with its unit, such as 1.5Gi.
fn format_bytes(bytes: u64) -> String {
    const UNIT: u64 = 1024;
    let (mut unit, mut suffix) = (1, "");
    for larger in ["Ki", "Mi", "Gi", "Ti", "Pi"] {
        if bytes / unit < UNIT {
            break;
        }
        (unit, suffix) = (unit * UNIT, larger);
    }
    let (whole, tenth) = (bytes / unit, bytes % unit * 10 / unit);
    if whole < 10 && 1 < unit { format!("{whole}.{tenth}{suffix}") } else { format!("{whole}{suffix}") }
}

/// How full a claim's volume is, or why that is not known.
async fn used(client: &Client, claim: Option<&v1::ObjectMeta>) -> String {
    let (namespace, name) = claim.map(|claim| (claim.namespace.as_str(), claim.name.as_str())).unwrap_or_default();
    match objects::claim_usage(client, namespace, name, USAGE_MS_MAX).await {
        Ok(usage) => {
            let [used, capacity] = [usage.used_bytes, usage.capacity_bytes].map(format_bytes);
            format!("{used} of {capacity}, as {} says", usage.node)
        }
        Err(error) => format!("unknown: {error}"),
    }
}

fn show_volume(volume: &v1::PersistentVolume) {
    let spec = volume.spec.clone().unwrap_or_default();
    let status = volume.status.clone().unwrap_or_default();
    field("Status", &status.phase);
    if !status.message.is_empty() {
        field("Message", &status.message);
    }
    let claim = spec.claim_ref.map(|claim| format!("{}/{}", claim.namespace, claim.name));
    field("Claim", claim.unwrap_or_default());
    field("Class", &spec.storage_class_name);
    field("Reclaim policy", &spec.persistent_volume_reclaim_policy);
    field("Capacity", columns::pairs(&spec.capacity));
    field("Access modes", spec.access_modes.join(","));
    let source = spec.csi.unwrap_or_default();
    field("Driver", &source.driver);
    field("Handle", &source.volume_handle);
}

async fn show_node(client: &Client, node: &v1::Node) -> Result<(), CliError> {
    let status = node.status.clone().unwrap_or_default();
    let info = status.node_info.clone().unwrap_or_default();
    field("Status", status_column::node_status(node));
    field("Incarnation", status.incarnation.to_string());
    field("Boot id", &info.boot_id);
    // Only nodes that are silent have the time of their last heartbeat.
    if !status.last_heartbeat_time.is_empty() {
        field("Last heartbeat", &status.last_heartbeat_time);
    }
    for address in &status.addresses {
        field(&address.r#type, &address.address);
    }
    field("Agent version", &info.agent_version);
    field("Operating system", format!("{} ({}, {})", info.os_image, info.operating_system, info.architecture));
    field("Kernel version", &info.kernel_version);
    field("Runtime", &info.container_runtime_version);
    section("Features:", info.features.iter().map(|(feature, state)| format!("{feature}: {state}")));
    let taint = |taint: &v1::Taint| format!("{}={}:{}", taint.key, taint.value, taint.effect);
    let taints = node.spec.iter().flat_map(|spec| &spec.taints).map(taint);
    field("Taints", taints.collect::<Vec<_>>().join(", "));
    field("Capacity", columns::pairs(&status.capacity));
    field("Allocatable", columns::pairs(&status.allocatable));
    show_conditions(&status.conditions);
    let name = node.metadata.as_ref().map_or("", |metadata| &metadata.name);
    let (_, pods) = objects::list(client, Resource::Pod, "", "").await?;
    let here = pods.iter().filter_map(|object| match object {
        Object::Pod(pod) if pod.spec.as_ref().is_some_and(|spec| spec.node_name == name) => {
            Some(format!("{}/{} {}", object.namespace(), object.name(), status_column::pod_status(pod)))
        }
        _ => None,
    });
    section("Pods:", here);
    let former = status.former_pods.iter().map(|pod| {
        format!("{}/{}: a user declared it dead {} ago", pod.namespace, pod.name, duration::age(&pod.since))
    });
    section("Former pods that may still run:", former);
    Ok(())
}

async fn show_events(client: &Client, kind: &Kind, object: &AnyObject) -> Result<(), CliError> {
    // The events of a set's revision are those of the set, and a derived attachment has those of its volume.
    let is_derived = kind.name() == api::kinds::REVISION.kind || kind.as_typed() == Some(Resource::Attachment);
    if domain::ObjectKind::from_name(kind.name()).is_none() || is_derived {
        return Ok(());
    }
    let uid = object.uid();
    let own = ObjectEvents { kind, name: object.name() };
    let mut request = v1::WatchRequest { namespace: object.namespace().to_owned(), ..whole_history() };
    own.ask_for(&mut request);
    let events = match past_events(client, request).await {
        Ok(mut events) => {
            events.retain(|event| own.selects(event));
            // Earlier objects may have had the same name.
            let is_earlier = |event: &v1::Event| event.name == own.name && !event.uid.is_empty() && event.uid != uid;
            events.split_off(events.iter().rposition(is_earlier).map_or(0, |last| last + 1))
        }
        // The object is described even if its events are compacted.
        Err(error) => {
            field("Events", error.to_string());
            return Ok(());
        }
    };
    let last = &events[events.len().saturating_sub(EVENTS_MAX)..];
    let table = columns::events_table(last, false);
    if last.is_empty() {
        field("Events", "");
    } else {
        print::line("Events:");
        let text = table.render(&table.widths(&[]), true);
        text.lines().for_each(|line| print::line(format!("  {line}")));
    }
    Ok(())
}
