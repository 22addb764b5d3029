//! A pod, with helpers for its state, its owners and its containers.

use std::collections::BTreeSet;

use api::v1;

use crate::spans::short;
use crate::{Key, ObjectKind};

/// Every pod of a StatefulSet has this label.
pub const SET_POD_LABEL: &str = "statefulset.kubernetes.io/pod-name";
/// The label with the revision of a StatefulSet's pod.
pub const SET_REVISION_LABEL: &str = "controller-revision-hash";
/// The label with the revision of a Deployment's pod. The name of its ReplicaSet ends with it.
pub const TEMPLATE_HASH_LABEL: &str = "pod-template-hash";
pub const GRACE_S_DEFAULT: u64 = 30;

#[derive(Clone, Debug)]
pub struct Pod {
    pub key: Key,
    /// The pod's UID as a number. The pod's [processes](crate::facts::Process) carry the same number.
    pub uid: u64,
    pub metadata: v1::ObjectMeta,
    pub spec: v1::PodSpec,
    pub status: v1::PodStatus,
}

impl Pod {
    pub fn new(uid: u64, pod: v1::Pod) -> Self {
        let metadata = pod.metadata.unwrap_or_default();
        let key = Key::new(&metadata.namespace, &metadata.name);
        Self { key, uid, metadata, spec: pod.spec.unwrap_or_default(), status: pod.status.unwrap_or_default() }
    }

    /// Returns its name, with its namespace unless that is the default.
    pub fn short_name(&self) -> String {
        short(&self.key.to_string()).to_owned()
    }

    pub fn is_ready(&self) -> bool {
        self.status.conditions.iter().any(|one| one.r#type == "Ready" && one.status == "True")
    }

    pub const fn is_terminating(&self) -> bool {
        !self.metadata.deletion_timestamp.is_empty()
    }

    /// Returns whether the pod is restarted for ever, unlike the pod of a Job.
    pub fn is_long_running(&self) -> bool {
        matches!(self.spec.restart_policy.as_str(), "" | "Always")
    }

    /// Returns whether the pod runs to completion, and has succeeded or failed.
    pub fn has_finished(&self) -> bool {
        !self.is_long_running() && self.has_terminal_phase()
    }

    /// Returns whether the phase is `Succeeded` or `Failed`. A long-running pod gets such a phase when it is stopped or evicted.
    pub fn has_terminal_phase(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }

    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    pub fn namespace(&self) -> &str {
        &self.metadata.namespace
    }

    pub fn grace_ms(&self) -> u64 {
        self.spec.termination_grace_period_seconds.map_or(GRACE_S_DEFAULT, i64::unsigned_abs).saturating_mul(1_000)
    }

    pub fn service_account(&self) -> String {
        let named = self.kept_text("serviceAccountName").or_else(|| self.kept_text("serviceAccount"));
        named.unwrap_or_else(|| "default".to_owned())
    }

    /// Returns the field `subdomain` of a pod that does not belong to a StatefulSet.
    pub fn subdomain(&self) -> Option<String> {
        self.kept_text("subdomain")
    }

    /// Returns a string field of the spec that [`v1::PodSpec`] does not model.
    fn kept_text(&self, field: &str) -> Option<String> {
        serde_json::from_str(self.spec.kept_fields.get(field)?).ok().filter(|text: &String| !text.is_empty())
    }

    /// Returns the ConfigMaps and the Secrets that the pod mounts or reads variables from, each as its kind and its name.
    pub fn config_sources(&self) -> BTreeSet<(ObjectKind, &str)> {
        let (mut maps, mut secrets) = (Vec::new(), Vec::new());
        for volume in &self.spec.volumes {
            maps.extend(volume.config_map.as_ref().map(|source| &source.name));
            secrets.extend(volume.secret.as_ref().map(|source| &source.secret_name));
            for source in volume.projected.iter().flat_map(|projected| &projected.sources) {
                maps.extend(source.config_map.as_ref().map(|source| &source.name));
                secrets.extend(source.secret.as_ref().map(|source| &source.name));
            }
        }
        for container in self.containers() {
            for source in &container.env_from {
                maps.extend(source.config_map_ref.as_ref().map(|source| &source.name));
                secrets.extend(source.secret_ref.as_ref().map(|source| &source.name));
            }
            for source in container.env.iter().filter_map(|variable| variable.value_from.as_ref()) {
                maps.extend(source.config_map_key_ref.as_ref().map(|source| &source.name));
                secrets.extend(source.secret_key_ref.as_ref().map(|source| &source.name));
            }
        }
        let maps = maps.into_iter().map(|name| (ObjectKind::ConfigMap, name.as_str()));
        maps.chain(secrets.into_iter().map(|name| (ObjectKind::Secret, name.as_str()))).collect()
    }

    pub fn has_claims(&self) -> bool {
        self.spec.volumes.iter().any(|volume| volume.persistent_volume_claim.is_some() || volume.ephemeral.is_some())
    }

    /// Returns whether the pod has a claim, or belongs to a StatefulSet.
    pub fn is_stateful(&self) -> bool {
        self.has_claims() || self.set_name().is_some()
    }

    /// Returns the name of the StatefulSet that created the pod, even if the pod is now an orphan.
    pub fn set_name(&self) -> Option<&str> {
        Some(self.metadata.labels.get(SET_POD_LABEL)?.rsplit_once('-')?.0)
    }

    pub fn controller(&self) -> Option<&v1::OwnerReference> {
        self.metadata.owner_references.iter().find(|owner| owner.controller)
    }

    /// Returns the name of its Deployment, if it has one.
    pub fn deployment_name(&self) -> Option<&str> {
        self.controller()?.name.strip_suffix(self.metadata.labels.get(TEMPLATE_HASH_LABEL)?)?.strip_suffix('-')
    }

    /// Returns whether this StatefulSet owns the pod, and has a newer revision than the pod.
    pub fn is_outdated(&self, set: &v1::StatefulSet) -> bool {
        let (Some(metadata), Some(status)) = (&set.metadata, &set.status) else { return false };
        self.controller().is_some_and(|owner| owner.uid == metadata.uid)
            && self.metadata.labels.get(SET_REVISION_LABEL).is_some_and(|own| *own != status.update_revision)
    }

    /// Returns its init containers, and then the others.
    pub fn containers(&self) -> impl Iterator<Item = &v1::Container> {
        self.spec.init_containers.iter().chain(&self.spec.containers)
    }

    pub fn container_statuses(&self) -> impl Iterator<Item = &v1::ContainerStatus> {
        self.status.init_container_statuses.iter().chain(&self.status.container_statuses)
    }

    /// Returns each container that has started, with the ID of its image, or the description of the program that ran in its place.
    pub fn started_containers(&self) -> impl Iterator<Item = (&v1::Container, &str)> {
        let started = self.container_statuses().filter(|status| !status.image_id.is_empty());
        started.filter_map(|status| Some((self.containers().find(|one| one.name == status.name)?, &*status.image_id)))
    }
}
