//! The columns that `kubectl get` and `holdfast get` print for each kind. They are made from the JSON of an object.

mod job;

use crate::pod::HELD;
use crate::stored_kinds;
use api::time::{format_duration_ms, parse_ms};
use domain::ObjectKind;
use domain::driver::DEFAULT_CLASS;
use serde_json::{Value, json};

pub(crate) const NONE: &str = "<none>";
pub(crate) const UNSET: &str = "<unset>";
/// How many addresses a cell shows.
const ADDRESSES_SHOWN: usize = 3;

/// Where an Event may have its times, the latest first,
const LAST_SEEN: [&str; 6] = [
    "/series/lastObservedTime",
    "/lastTimestamp",
    "/deprecatedLastTimestamp",
    "/firstTimestamp",
    "/deprecatedFirstTimestamp",
    "/eventTime",
];
/// its source,
const SOURCE: [&str; 4] =
    ["/source/component", "/deprecatedSource/component", "/reportingComponent", "/reportingController"];
/// and its count.
const COUNT: [&str; 3] = ["/series/count", "/count", "/deprecatedCount"];

/// An object, and the time up to which ages count.
pub(crate) struct Row<'a> {
    pub(crate) object: &'a Value,
    pub(crate) now_ms: u64,
}

/// Where a cell comes from.
#[derive(Clone, Copy)]
pub(crate) enum Cell {
    /// A field by its pointer, and the text for an absent one.
    Text(&'static str, &'static str),
    /// The time since a field.
    Since(&'static str),
    Made(fn(&Row<'_>) -> String),
    Number(fn(&Row<'_>) -> u64),
    Flag(&'static str),
    /// The type that the column declares, and a cell that need not be of that type.
    Typed(&'static str, fn(&Row<'_>) -> Value),
}

use Cell::{Flag, Made, Number, Since, Text, Typed};

/// A heading and its cell. A heading that begins with `+` is for `-o wide`.
pub(crate) type Column = (&'static str, Cell);

pub(crate) const NAME: Column = ("Name", Text("/metadata/name", ""));
pub(crate) const AGE: Column = ("Age", Since("/metadata/creationTimestamp"));
const PHASE: Column = ("Status", Made(|row| row.unless_ending(row.text("/status/phase"))));
const CLASS: Column = ("StorageClass", Text("/spec/storageClassName", ""));
const ATTRIBUTES: Column = ("VolumeAttributesClass", Text("/spec/volumeAttributesClassName", UNSET));
const VOLUME_MODE: Column = ("+VolumeMode", Text("/spec/volumeMode", UNSET));
const READY: Column =
    ("Ready", Made(|row| format!("{}/{}", row.number("/status/readyReplicas"), row.number("/spec/replicas"))));
const DESIRED: Column = ("Desired", Number(|row| row.number("/spec/replicas")));
const CURRENT: Column = ("Current", Number(|row| row.number("/status/replicas")));
const READY_COUNT: Column = ("Ready", Number(|row| row.number("/status/readyReplicas")));
const CONTAINERS: Column =
    ("+Containers", Made(|row| row.joined("/spec/template/spec/containers", |one| text(&one["name"]))));
const IMAGES: Column = ("+Images", Made(|row| row.joined("/spec/template/spec/containers", |one| text(&one["image"]))));
const SELECTOR: Column = ("+Selector", Made(|row| selector(row.at("/spec/selector"))));
const PLAIN_SELECTOR: Column = ("+Selector", Made(|row| or(pairs(row.at("/spec/selector")), NONE)));

#[allow(clippy::too_many_lines, reason = "a table")]
pub(crate) fn columns(kind: &str) -> &'static [Column] {
    match kind {
        "StatefulSet" => &[NAME, READY, AGE, CONTAINERS, IMAGES],
        "Scale" => &[NAME, DESIRED, ("Available", Number(|row| row.number("/status/replicas"))), AGE],
        "Deployment" => &[
            NAME,
            READY,
            ("Up-to-date", Typed("string", |row| row.number("/status/updatedReplicas").into())),
            ("Available", Typed("string", |row| row.number("/status/availableReplicas").into())),
            AGE,
            CONTAINERS,
            IMAGES,
            SELECTOR,
        ],
        "ReplicaSet" => &[NAME, DESIRED, CURRENT, READY_COUNT, AGE, CONTAINERS, IMAGES, SELECTOR],
        "DaemonSet" => &[
            NAME,
            ("Desired", Number(|row| row.number("/status/desiredNumberScheduled"))),
            ("Current", Number(|row| row.number("/status/currentNumberScheduled"))),
            ("Ready", Number(|row| row.number("/status/numberReady"))),
            ("Up-to-date", Number(|row| row.number("/status/updatedNumberScheduled"))),
            ("Available", Number(|row| row.number("/status/numberAvailable"))),
            ("Node Selector", Made(|row| or(pairs(row.at("/spec/template/spec/nodeSelector")), NONE))),
            AGE,
            CONTAINERS,
            IMAGES,
            SELECTOR,
        ],
        "Job" => job::JOB,
        "CronJob" => job::CRON_JOB,
        "ReplicationController" => &[NAME, DESIRED, CURRENT, READY_COUNT, AGE, CONTAINERS, IMAGES, PLAIN_SELECTOR],
        "Pod" => &[
            NAME,
            ("Ready", Made(pod_readiness)),
            ("Status", Made(pod_status)),
            ("Restarts", Made(pod_restarts)),
            AGE,
            ("+IP", Text("/status/podIP", NONE)),
            ("+Node", Text("/spec/nodeName", NONE)),
            ("+Nominated Node", Text("/status/nominatedNodeName", NONE)),
            ("+Readiness Gates", Made(pod_gates)),
        ],
        "PersistentVolumeClaim" => &[
            NAME,
            PHASE,
            ("Volume", Text("/spec/volumeName", "")),
            ("Capacity", Text("/status/capacity/storage", "")),
            ("Access Modes", Made(|row| row.joined("/status/accessModes", access_mode))),
            CLASS,
            ATTRIBUTES,
            AGE,
            VOLUME_MODE,
        ],
        "PersistentVolume" => &[
            NAME,
            ("Capacity", Text("/spec/capacity/storage", "")),
            ("Access Modes", Made(|row| row.joined("/spec/accessModes", access_mode))),
            ("Reclaim Policy", Text("/spec/persistentVolumeReclaimPolicy", "")),
            PHASE,
            ("Claim", Made(|row| row.path("/spec/claimRef", "namespace"))),
            CLASS,
            ATTRIBUTES,
            ("Reason", Text("/status/reason", "")),
            AGE,
            VOLUME_MODE,
        ],
        "StorageClass" => &[
            ("Name", Made(class_name)),
            ("Provisioner", Text("/provisioner", "")),
            ("ReclaimPolicy", Text("/reclaimPolicy", "")),
            ("VolumeBindingMode", Text("/volumeBindingMode", "")),
            ("AllowVolumeExpansion", Typed("string", |row| (*row.at("/allowVolumeExpansion") == true).into())),
            AGE,
        ],
        "VolumeAttachment" => &[
            NAME,
            ("Attacher", Text("/spec/attacher", "")),
            ("PV", Text("/spec/source/persistentVolumeName", "")),
            ("Node", Text("/spec/nodeName", "")),
            ("Attached", Flag("/status/attached")),
            AGE,
        ],
        "Node" => &[
            NAME,
            ("Status", Made(node_status)),
            ("Roles", Made(node_roles)),
            AGE,
            ("Version", Text("/status/nodeInfo/kubeletVersion", "")),
            ("+Internal-IP", Made(|row| node_address(row, "InternalIP"))),
            ("+External-IP", Made(|row| node_address(row, "ExternalIP"))),
            ("+OS-Image", Text("/status/nodeInfo/osImage", "<unknown>")),
            ("+Kernel-Version", Text("/status/nodeInfo/kernelVersion", "<unknown>")),
            ("+Container-Runtime", Text("/status/nodeInfo/containerRuntimeVersion", "<unknown>")),
        ],
        "Service" => &[
            NAME,
            ("Type", Text("/spec/type", "")),
            ("Cluster-IP", Text("/spec/clusterIP", NONE)),
            ("External-IP", Text("/status/loadBalancer/ingress/0/ip", NONE)),
            ("Port(s)", Made(|row| or(row.joined("/spec/ports", service_port), NONE))),
            AGE,
            PLAIN_SELECTOR,
        ],
        "Endpoints" => &[NAME, ("Endpoints", Made(endpoints)), AGE],
        "EndpointSlice" => &[
            NAME,
            ("AddressType", Text("/addressType", "")),
            ("Ports", Made(|row| some_of(row.list("/ports").map(|port| or(text(&port["port"]), "*")), UNSET))),
            ("Endpoints", Made(|row| some_of(row.list("/endpoints").map(|one| text(&one["addresses"][0])), UNSET))),
            AGE,
        ],
        "ConfigMap" => {
            &[NAME, ("Data", Typed("string", |row| (row.size("/data") + row.size("/binaryData")).into())), AGE]
        }
        "Secret" => {
            &[NAME, ("Type", Text("/type", "")), ("Data", Typed("string", |row| row.size("/data").into())), AGE]
        }
        "ControllerRevision" => {
            &[NAME, ("Controller", Made(controller)), ("Revision", Number(|row| row.number("/revision"))), AGE]
        }
        "PodDisruptionBudget" => &[
            NAME,
            ("Min Available", Text("/spec/minAvailable", "N/A")),
            ("Max Unavailable", Text("/spec/maxUnavailable", "N/A")),
            ("Allowed Disruptions", Number(|row| row.number("/status/disruptionsAllowed"))),
            AGE,
        ],
        // Each version of the kind has one of the two names of a field.
        "Event" => &[
            ("Last Seen", Made(|row| row.since(&LAST_SEEN))),
            ("Type", Text("/type", "")),
            ("Reason", Text("/reason", "")),
            (
                "Object",
                Made(|row| (row.path("/involvedObject", "kind") + &row.path("/regarding", "kind")).to_lowercase()),
            ),
            ("+Subobject", Made(|row| row.text("/involvedObject/fieldPath") + &row.text("/regarding/fieldPath"))),
            ("+Source", Made(|row| row.first(&SOURCE))),
            ("Message", Made(|row| row.text("/message") + &row.text("/note"))),
            ("+First Seen", Made(|row| row.since(&LAST_SEEN[3..]))),
            ("+Count", Typed("string", |row| COUNT.map(|at| row.number(at)).into_iter().fold(1, u64::max).into())),
            ("+Name", NAME.1),
        ],
        "Namespace" => &[NAME, PHASE, AGE],
        _ => match ObjectKind::from_name(kind) {
            Some(ObjectKind::Stored(kind)) => stored_kinds::row(kind).columns,
            _ => stored_kinds::PLAIN.columns,
        },
    }
}

/// The definitions of the columns of a kind.
pub(crate) fn definitions(kind: &str) -> Value {
    let has_name_format = kind != "Scale";
    let definition = |(heading, cell): &Column| {
        let name = heading.trim_start_matches('+');
        let kind = match cell {
            Number(_) => "integer",
            Flag(_) => "boolean",
            Typed(kind, _) => kind,
            Text(..) | Since(_) | Made(_) => "string",
        };
        let format = if name == NAME.0 && has_name_format { "name" } else { "" };
        json!({"name": name, "type": kind, "format": format, "description": "", "priority": u8::from(heading.starts_with('+'))})
    };
    columns(kind).iter().map(definition).collect()
}

/// The cells of an object.
pub(crate) fn cells(kind: &str, row: &Row<'_>) -> Vec<Value> {
    let cell = |(_, cell): &Column| match *cell {
        Text(pointer, absent) => or(row.text(pointer), absent).into(),
        Since(pointer) => row.since(&[pointer]).into(),
        Made(make) => make(row).into(),
        Number(count) => count(row).into(),
        Typed(_, make) => make(row),
        Flag(pointer) => (*row.at(pointer) == true).into(),
    };
    columns(kind).iter().map(cell).collect()
}

impl Row<'_> {
    pub(crate) fn at(&self, pointer: &str) -> &Value {
        self.object.pointer(pointer).unwrap_or(&Value::Null)
    }

    pub(crate) fn text(&self, pointer: &str) -> String {
        text(self.at(pointer))
    }

    /// The first of some texts that is there.
    fn first(&self, pointers: &[&str]) -> String {
        pointers.iter().map(|pointer| self.text(pointer)).find(|text| !text.is_empty()).unwrap_or_default()
    }

    /// The time since the first of some fields that is there.
    fn since(&self, pointers: &[&str]) -> String {
        let age = parse_ms(&self.first(pointers)).map(|at_ms| format_duration_ms(self.now_ms.saturating_sub(at_ms)));
        age.unwrap_or_else(|_| "<unknown>".to_owned())
    }

    pub(crate) fn number(&self, pointer: &str) -> u64 {
        self.at(pointer).as_u64().unwrap_or_default()
    }

    fn size(&self, pointer: &str) -> u64 {
        self.at(pointer).as_object().map_or(0, |map| map.len() as u64)
    }

    pub(crate) fn list(&self, pointer: &str) -> impl Iterator<Item = &Value> {
        elements(self.at(pointer))
    }

    pub(crate) fn joined(&self, pointer: &str, show: fn(&Value) -> String) -> String {
        self.list(pointer).map(show).collect::<Vec<_>>().join(",")
    }

    /// A reference as `FIRST/NAME`.
    pub(crate) fn path(&self, pointer: &str, first: &str) -> String {
        let reference = self.at(pointer);
        if reference.is_null() {
            String::new()
        } else {
            format!("{}/{}", text(&reference[first]), text(&reference["name"]))
        }
    }

    fn unless_ending(&self, status: String) -> String {
        if self.at("/metadata/deletionTimestamp").is_null() { status } else { "Terminating".to_owned() }
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

pub(crate) fn or(text: String, absent: &str) -> String {
    if text.is_empty() { absent.to_owned() } else { text }
}

/// A map as `key=value,key=value`.
pub(crate) fn pairs(map: &Value) -> String {
    map.as_object()
        .into_iter()
        .flatten()
        .map(|(key, value)| format!("{key}={}", text(value)))
        .collect::<Vec<_>>()
        .join(",")
}

/// A label selector in the syntax of `kubectl get -l`, sorted by key.
#[must_use]
pub fn selector(selector: &Value) -> String {
    let labels = selector["matchLabels"].as_object().into_iter().flatten();
    let mut terms: Vec<_> = labels.map(|(key, value)| (key.clone(), format!("{key}={}", text(value)))).collect();
    for expression in elements(&selector["matchExpressions"]) {
        let key = text(&expression["key"]);
        let mut values: Vec<_> = elements(&expression["values"]).map(text).collect();
        values.sort();
        let term = match text(&expression["operator"]).as_str() {
            "Exists" => key.clone(),
            "DoesNotExist" => format!("!{key}"),
            operator => format!("{key} {} ({})", operator.to_lowercase(), values.join(",")),
        };
        terms.push((key, term));
    }
    terms.sort_by(|first, second| first.0.cmp(&second.0));
    or(terms.into_iter().map(|(_, term)| term).collect::<Vec<_>>().join(","), NONE)
}

/// The readiness gates of a pod as `OPEN/ALL`.
fn pod_gates(row: &Row<'_>) -> String {
    let is_open = |gate: &&Value| {
        row.list("/status/conditions").any(|one| one["type"] == gate["conditionType"] && one["status"] == "True")
    };
    match row.list("/spec/readinessGates").count() {
        0 => NONE.to_owned(),
        all => format!("{}/{all}", row.list("/spec/readinessGates").filter(is_open).count()),
    }
}

/// The owner that manages an object, such as `statefulset.apps/web`.
fn controller(row: &Row<'_>) -> String {
    let Some(owner) = row.list("/metadata/ownerReferences").find(|owner| owner["controller"] == true) else {
        return NONE.to_owned();
    };
    let group = text(&owner["apiVersion"]).split_once('/').map(|(group, _)| format!(".{group}")).unwrap_or_default();
    format!("{}{group}/{}", text(&owner["kind"]).to_lowercase(), text(&owner["name"]))
}

pub(crate) fn some_of(mut texts: impl Iterator<Item = String>, absent: &str) -> String {
    let first = texts.by_ref().take(ADDRESSES_SHOWN).collect::<Vec<_>>().join(",");
    match texts.count() {
        0 => or(first, absent),
        more => format!("{first} + {more} more..."),
    }
}

fn access_mode(mode: &Value) -> String {
    match mode.as_str().unwrap_or_default() {
        "ReadWriteOnce" => "RWO",
        "ReadOnlyMany" => "ROX",
        "ReadWriteMany" => "RWX",
        _ => "RWOP",
    }
    .to_owned()
}

fn class_name(row: &Row<'_>) -> String {
    let is_default = row.at("/metadata/annotations")[DEFAULT_CLASS] == "true";
    row.text("/metadata/name") + if is_default { " (default)" } else { "" }
}

fn service_port(port: &Value) -> String {
    let node_port = port["nodePort"].as_u64().map(|number| format!(":{number}")).unwrap_or_default();
    format!("{}{node_port}/{}", port["port"], text(&port["protocol"]))
}

fn endpoints(row: &Row<'_>) -> String {
    let of_subset = |subset: &Value| -> Vec<String> {
        let ports: Vec<String> = elements(&subset["ports"]).map(|port| format!(":{}", port["port"])).collect();
        let ports = if ports.is_empty() { vec![String::new()] } else { ports };
        let join = |ip: String, port: &str| {
            if ip.contains(':') && !port.is_empty() { format!("[{ip}]{port}") } else { ip + port }
        };
        ports
            .iter()
            .flat_map(|port| elements(&subset["addresses"]).map(move |one| join(text(&one["ip"]), port)))
            .collect()
    };
    some_of(row.list("/subsets").flat_map(of_subset), NONE)
}

fn node_status(row: &Row<'_>) -> String {
    let has = |kind: &str| row.list("/status/conditions").any(|one| one["type"] == kind && one["status"] == "True");
    api::status_column::node_status_from(has, *row.at("/spec/unschedulable") == true)
}

fn node_roles(row: &Row<'_>) -> String {
    let labels = row.at("/metadata/labels").as_object().into_iter().flatten();
    or(
        labels.filter_map(|(label, _)| label.strip_prefix("node-role.kubernetes.io/")).collect::<Vec<_>>().join(","),
        NONE,
    )
}

fn node_address(row: &Row<'_>, kind: &str) -> String {
    row.list("/status/addresses")
        .find(|one| one["type"] == kind)
        .map_or_else(|| NONE.to_owned(), |one| text(&one["address"]))
}

/// The statuses of the containers that run for as long as the pod does. That of a container without a report is null.
fn lasting<'a>(row: &'a Row<'_>) -> impl Iterator<Item = &'a Value> {
    let sidecars = row.list("/spec/initContainers").filter(|container| container["restartPolicy"] == "Always");
    row.list("/spec/containers").chain(sidecars).map(|container| {
        let mut statuses = row.list("/status/containerStatuses").chain(row.list("/status/initContainerStatuses"));
        statuses.find(|status| status["name"] == container["name"]).unwrap_or(&Value::Null)
    })
}

fn pod_readiness(row: &Row<'_>) -> String {
    format!("{}/{}", lasting(row).filter(|status| status["ready"] == true).count(), lasting(row).count())
}

fn is_initialized(row: &Row<'_>) -> bool {
    !row.list("/status/conditions").any(|one| one["type"] == "Initialized" && one["status"] == "False")
}

fn pod_restarts(row: &Row<'_>) -> String {
    let count = |status: &Value| status["restartCount"].as_u64().unwrap_or_default();
    let restarts: u64 = if is_initialized(row) {
        lasting(row).map(count).sum()
    } else {
        row.list("/status/initContainerStatuses").map(count).sum()
    };
    restarts.to_string()
}

fn pod_status(row: &Row<'_>) -> String {
    let (phase, own) = (row.text("/status/phase"), row.text("/status/reason"));
    // A held pod that is deleted does not go before an exit, so the hold is what matters.
    if own == HELD || (phase == "Failed" && own == "Evicted") {
        return own;
    }
    let reason = |status: &Value| {
        let state = &status["state"];
        state["waiting"]["reason"].as_str().or(state["terminated"]["reason"].as_str()).map(str::to_owned)
    };
    let status = if is_initialized(row) {
        let reasons: Vec<_> = row.list("/status/containerStatuses").map(reason).collect();
        let is_running = reasons.contains(&None);
        let first = reasons.into_iter().flatten().find(|reason| reason != "Completed" || !is_running);
        first.unwrap_or_else(|| or(own, &phase))
    } else {
        let is_done = |status: &&Value| {
            status["state"]["terminated"]["exitCode"] == 0
                || (status["started"] == true && lasting(row).any(|one| one == *status))
        };
        let done = row.list("/status/initContainerStatuses").take_while(is_done).count();
        let waits = row
            .list("/status/initContainerStatuses")
            .nth(done)
            .and_then(reason)
            .filter(|reason| reason != "PodInitializing");
        format!("Init:{}", waits.unwrap_or_else(|| format!("{done}/{}", row.list("/spec/initContainers").count())))
    };
    if phase == "Succeeded" || phase == "Failed" { status } else { row.unless_ending(status) }
}
