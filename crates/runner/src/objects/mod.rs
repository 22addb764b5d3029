//! The objects that a release has installed, with their types and the relations between them.

mod kinds;

use std::collections::BTreeMap;

use anyhow::Context as _;
use api::v1::ObjectMeta;
use scenario::model_load::CLIENTS_LABEL;
use serde_json::Value;
use timeline::{ObjectKind, Pod, Snapshot, StoredKind, decode};

pub use self::kinds::*;

/// The built-in kinds that are read, besides pods.
const KINDS: [&str; 9] =
    ["StatefulSet", "Deployment", "Job", "CronJob", "Lease", "Service", "Secret", "ConfigMap", "NetworkPolicy"];
/// The longest chain of owners that is followed, since owners may form a cycle.
const OWNERS_MAX: usize = 8;

#[derive(Debug, Default)]
pub struct Objects {
    pub pods: Vec<Pod>,
    /// The StatefulSets, and then the Deployments.
    pub workloads: Vec<Workload>,
    pub jobs: Vec<Job>,
    pub cron_jobs: Vec<CronJob>,
    pub leases: Vec<Lease>,
    pub services: Vec<Service>,
    pub network_policies: Vec<Object<Value>>,
    pub custom: Vec<CustomObject>,
    configs: Vec<Config>,
}

impl Objects {
    /// Reads the objects of a snapshot. Those that a run has created for its own clients are left out.
    ///
    /// # Errors
    /// If a field of a built-in kind has another type than in Kubernetes.
    pub fn new(snapshot: &Snapshot) -> anyhow::Result<Self> {
        let mut objects = Self { pods: snapshot.pods(), ..Self::default() };
        objects.pods.retain(|pod| !pod.metadata.labels.contains_key(CLIENTS_LABEL));
        let all = snapshot.all_json(|kind| {
            KINDS.contains(&kind.as_str()) || matches!(kind, ObjectKind::Stored(StoredKind::Custom(_)))
        });
        for object in all.into_iter().filter(|object| object["metadata"]["labels"][CLIENTS_LABEL].is_null()) {
            let name = format!("{} {}", object["kind"], object["metadata"]["name"]);
            objects.add(&object).with_context(|| format!("reading the object {name}"))?;
        }
        objects.workloads.sort_by_key(|workload| !workload.is_stateful_set());
        Ok(objects)
    }

    /// Reads a YAML list of objects, for tests.
    ///
    /// # Panics
    /// If the text is invalid.
    pub fn from_yaml(text: &str) -> Self {
        const VALID: &str = "invariant: a test has valid objects";
        let mut objects = Self::default();
        for object in serde_saphyr::from_str::<Vec<Value>>(text).expect(VALID) {
            objects.add(&object).expect(VALID);
        }
        objects.workloads.sort_by_key(|workload| !workload.is_stateful_set());
        objects
    }

    fn add(&mut self, object: &Value) -> serde_json::Result<()> {
        let group = object["apiVersion"].as_str().and_then(|version| version.split_once('/')).unwrap_or_default().0;
        match (group, object["kind"].as_str().unwrap_or_default()) {
            ("", "Pod") => self.pods.push(Pod::new(0, decode(object)?)),
            ("" | "apps", "StatefulSet" | "Deployment") => self.workloads.push(decode(object)?),
            ("" | "batch", "Job") => self.jobs.push(decode(object)?),
            ("" | "batch", "CronJob") => self.cron_jobs.push(decode(object)?),
            ("coordination.k8s.io", "Lease") => self.leases.push(decode(object)?),
            ("networking.k8s.io", "NetworkPolicy") => self.network_policies.push(decode(object)?),
            ("", "Service") => self.services.push(decode(object)?),
            ("", "Secret" | "ConfigMap") => self.configs.push(decode(object)?),
            _ => self.custom.push(decode(object)?),
        }
        Ok(())
    }

    pub fn pod(&self, namespace: &str, name: &str) -> Option<&Pod> {
        self.pods.iter().find(|pod| is_named(&pod.metadata, namespace, name))
    }

    pub fn has_pod_with_uid(&self, uid: &str) -> bool {
        self.pods.iter().any(|pod| pod.metadata.uid == uid)
    }

    /// The pods with `restartPolicy: Always`. The pods of Jobs are not among them.
    pub fn long_running_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| pod.is_long_running())
    }

    /// The StatefulSet or the Deployment that owns a pod.
    pub fn workload_of(&self, pod: &Pod) -> Option<&Workload> {
        let owner = pod.metadata.owner_references.first()?;
        let (kind, name) = match owner.kind.as_str() {
            "ReplicaSet" => ("Deployment", owner.name.rsplit_once('-')?.0),
            "StatefulSet" => ("StatefulSet", owner.name.as_str()),
            _ => return None,
        };
        self.workloads.iter().find(|one| one.kind == kind && is_named(&one.metadata, &pod.metadata.namespace, name))
    }

    /// The headless Service under which a pod has a DNS name of its own.
    pub fn subdomain_of(&self, pod: &Pod) -> Option<String> {
        let set = self.workload_of(pod).filter(|workload| workload.is_stateful_set());
        set.map_or_else(|| pod.subdomain(), |set| Some(set.spec.service_name.clone()))
    }

    pub fn service(&self, namespace: &str, name: &str) -> Option<&Service> {
        self.services.iter().find(|service| is_named(&service.metadata, namespace, name))
    }

    /// Whether the release has a custom resource, and so probably an operator.
    pub const fn has_operator(&self) -> bool {
        !self.custom.is_empty()
    }

    /// The topmost custom resource among the direct and indirect owners of a pod.
    pub fn top_owner(&self, pod: &Pod) -> Option<&CustomObject> {
        self.top_owner_of(self.workload_of(pod).map_or(&pod.metadata, |workload| &workload.metadata))
    }

    /// The topmost custom resource among the direct and indirect owners of any object.
    pub fn top_owner_of(&self, object: &ObjectMeta) -> Option<&CustomObject> {
        let owner = |object: &&ObjectMeta| {
            object.owner_references.iter().find_map(|owner| self.all_metadata().find(|one| one.uid == owner.uid))
        };
        let chain = std::iter::successors(Some(object), owner).take(OWNERS_MAX);
        chain.filter_map(|link| self.custom.iter().find(|custom| custom.metadata.uid == link.uid)).last()
    }

    fn all_metadata(&self) -> impl Iterator<Item = &ObjectMeta> {
        let custom = self.custom.iter().map(|one| &one.metadata);
        custom
            .chain(self.workloads.iter().map(|one| &one.metadata))
            .chain(self.jobs.iter().map(|one| &one.metadata))
            .chain(self.pods.iter().map(|one| &one.metadata))
            .chain(self.services.iter().map(|one| &one.metadata))
            .chain(self.configs.iter().map(|one| &one.metadata))
    }

    pub fn secrets(&self) -> impl Iterator<Item = &Config> {
        self.configs.iter().filter(|config| config.has_kind(ObjectKind::Secret))
    }

    /// The text values of a Secret or a ConfigMap. The map is empty if the object does not exist.
    pub fn texts(&self, kind: ObjectKind, namespace: &str, name: &str) -> BTreeMap<String, String> {
        let found = self.configs.iter().find(|one| one.has_kind(kind) && is_named(&one.metadata, namespace, name));
        found.map(Config::texts).unwrap_or_default()
    }
}

fn is_named(object: &ObjectMeta, namespace: &str, name: &str) -> bool {
    object.namespace == namespace && object.name == name
}
