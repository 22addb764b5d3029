//! Types for the Kubernetes objects that a run inspects. Each has only the fields that are read, and ignores the others.
//! The parts that reuse Holdfast's own messages, such as the metadata, reject unknown fields.

use std::collections::BTreeMap;

use api::v1::ObjectMeta;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;
use serde_json::Value;
use timeline::pod::SET_REVISION_LABEL;
use timeline::{ObjectKind, Pod};

pub type Labels = BTreeMap<String, String>;

/// A Kubernetes object with a spec and a status.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Object<Spec: Default, Status: Default = Value> {
    pub api_version: String,
    pub kind: String,
    pub metadata: ObjectMeta,
    pub spec: Spec,
    pub status: Status,
}

/// A StatefulSet or a Deployment.
pub type Workload = Object<WorkloadSpec, WorkloadStatus>;
pub type Job = Object<JobSpec, JobStatus>;
pub type CronJob = Object<CronJobSpec>;
pub type Lease = Object<LeaseSpec>;
pub type Service = Object<ServiceSpec>;
/// A custom resource. Only its CRD knows the schema of its spec and its status.
pub type CustomObject = Object<Value>;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct WorkloadSpec {
    replicas: Option<u64>,
    pub selector: LabelSelector,
    /// The pod template. It is only compared with other templates, so all of its fields count.
    pub template: Value,
    pub service_name: String,
    pub volume_claim_templates: Vec<ClaimTemplate>,
    update_strategy: UpdateStrategy,
    pub paused: bool,
    pub min_ready_seconds: u64,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct WorkloadStatus {
    pub replicas: u64,
    pub ready_replicas: u64,
    pub updated_replicas: u64,
    update_revision: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LabelSelector {
    pub match_labels: Labels,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClaimTemplate {
    pub metadata: TemplateMeta,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct TemplateMeta {
    pub name: String,
    pub labels: Labels,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct UpdateStrategy {
    r#type: String,
}

impl Workload {
    pub fn is_stateful_set(&self) -> bool {
        self.kind == "StatefulSet"
    }

    /// The name for a command line, such as `sts/db`.
    pub fn reference(&self) -> String {
        format!("{}/{}", if self.is_stateful_set() { "sts" } else { "deployment" }, self.metadata.name)
    }

    pub fn desired_replicas(&self) -> u64 {
        self.spec.replicas.unwrap_or(1)
    }

    /// Whether the controller replaces the pods when the template changes. With `OnDelete`, it does not.
    pub fn is_rolling(&self) -> bool {
        self.spec.update_strategy.r#type != "OnDelete"
    }

    /// Whether this is a StatefulSet with a newer revision than `pod`.
    pub fn is_newer_than(&self, pod: &Pod) -> bool {
        self.is_stateful_set() && pod.metadata.labels.get(SET_REVISION_LABEL) != self.status.update_revision.as_ref()
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct JobSpec {
    pub suspend: bool,
    pub template: PodTemplate,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct JobStatus {
    conditions: Vec<Condition>,
    /// The number of pods that have failed.
    pub failed: u64,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
}

impl Job {
    pub fn has_failed(&self) -> bool {
        self.has_condition("Failed")
    }

    pub fn has_finished(&self) -> bool {
        self.has_failed() || self.has_condition("Complete")
    }

    fn has_condition(&self, kind: &str) -> bool {
        self.status.conditions.iter().any(|one| one.r#type == kind && one.status == "True")
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CronJobSpec {
    pub job_template: JobTemplate,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct JobTemplate {
    pub spec: JobSpec,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodTemplate {
    pub metadata: TemplateMeta,
    spec: TemplateSpec,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TemplateSpec {
    containers: Vec<TemplateContainer>,
    init_containers: Vec<TemplateContainer>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct TemplateContainer {
    ports: Vec<api::v1::ContainerPort>,
}

impl PodTemplate {
    pub fn has_port_named(&self, name: &str) -> bool {
        let containers = self.spec.containers.iter().chain(&self.spec.init_containers);
        containers.flat_map(|container| &container.ports).any(|port| port.name == name)
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LeaseSpec {
    pub holder_identity: String,
    pub renew_time: String,
    pub lease_duration_seconds: u64,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ServiceSpec {
    #[serde(rename = "clusterIP")]
    cluster_ip: String,
    pub selector: Labels,
    pub ports: Vec<ServicePort>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServicePort {
    pub name: String,
    pub protocol: String,
    pub port: u16,
    pub target_port: Option<TargetPort>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub enum TargetPort {
    Number(u16),
    Name(String),
}

impl Service {
    pub fn is_headless(&self) -> bool {
        self.spec.cluster_ip == "None"
    }

    /// Whether the selector matches these labels. An empty selector matches nothing.
    pub fn matches(&self, labels: &Labels) -> bool {
        let selector = &self.spec.selector;
        !selector.is_empty() && selector.iter().all(|(key, value)| labels.get(key) == Some(value))
    }

    pub fn selects(&self, pod: &Pod) -> bool {
        self.metadata.namespace == pod.metadata.namespace && self.matches(&pod.metadata.labels)
    }
}

impl ServicePort {
    /// The port in the pods. It defaults to the port of the Service.
    pub fn target(&self) -> TargetPort {
        self.target_port.clone().unwrap_or(TargetPort::Number(self.port))
    }
}

impl TargetPort {
    pub const fn number(&self) -> Option<u16> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Name(_) => None,
        }
    }

    /// The number of this port, if a container of the pod declares it.
    pub fn declared_by(&self, pod: &Pod) -> Option<u16> {
        let mut ports = pod.spec.containers.iter().flat_map(|container| &container.ports);
        let found = ports.find(|port| match self {
            Self::Number(number) => port.container_port == i32::from(*number),
            Self::Name(name) => port.name == *name,
        });
        u16::try_from(found?.container_port).ok()
    }
}

impl CustomObject {
    /// The name for a message, such as `cluster/db`.
    pub fn reference(&self) -> String {
        format!("{}/{}", self.kind.to_lowercase(), self.metadata.name)
    }

    /// The status of the condition `Ready`, or `None` if the operator does not set one.
    pub fn is_ready(&self) -> Option<bool> {
        let ready = self.status["conditions"].as_array()?.iter().find(|one| one["type"] == "Ready")?;
        Some(ready["status"] == "True")
    }
}

/// A ConfigMap or a Secret.
#[derive(Clone, Debug, Deserialize)]
pub struct Config {
    kind: String,
    pub metadata: ObjectMeta,
    #[serde(default)]
    pub r#type: String,
    #[serde(default)]
    data: BTreeMap<String, String>,
}

impl Config {
    pub fn has_kind(&self, kind: ObjectKind) -> bool {
        self.kind == kind.as_str()
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.data.keys().map(String::as_str)
    }

    /// The values by their keys. A value of a Secret is decoded, and left out if it is not UTF-8.
    pub fn texts(&self) -> BTreeMap<String, String> {
        let decode = |value: &String| match self.has_kind(ObjectKind::Secret) {
            true => String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok(),
            false => Some(value.clone()),
        };
        self.data.iter().filter_map(|(key, value)| Some((key.clone(), decode(value)?))).collect()
    }
}
