//! Takes namespaces for a run, and records what the run creates.
//!
//! The record is a ConfigMap in each of these namespaces, so that a later process can clean up after a killed one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use console::error::CliError;
use console::print::some_names;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use timeline::{ObjectKind, StoredKind};
use tokio::time::Instant;

use crate::observer::INTERNAL_LABEL;
use crate::requests::{Collection, Error, meta};
use crate::{KubeCluster, lock};

/// The label with the ID of the run. Outside of its namespaces, only objects with this label are ever removed.
pub(crate) const RUN_LABEL: &str = "holdfast.dev/run";
pub(crate) const RECORD_NAME: &str = "holdfast-inventory";
pub(crate) const RECORD_KEY: &str = "inventory.json";
/// A running process rewrites its records this often.
pub(crate) const RENEW_EVERY: Duration = Duration::from_secs(3);
/// A run is dead if its record has not changed for this long. An object that was created so long after that is not its own.
pub(crate) const DEAD_AFTER: Duration = RENEW_EVERY.saturating_mul(4);
/// A namespace is empty if it has no object of these kinds.
pub(crate) const RELEASE_KINDS: [ObjectKind; 8] = {
    use ObjectKind::{CronJob, DaemonSet, Deployment, Job, PersistentVolumeClaim, Pod, Service, StatefulSet};
    [StatefulSet, Deployment, DaemonSet, CronJob, Job, Pod, Service, PersistentVolumeClaim]
};
/// An empty namespace may have objects of these kinds, and the programs of a release create further ones.
pub(crate) const SHARED_KINDS: [ObjectKind; 4] = [
    ObjectKind::ConfigMap,
    ObjectKind::Secret,
    ObjectKind::Stored(StoredKind::Endpoints),
    ObjectKind::Stored(StoredKind::Lease),
];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Inventory {
    pub(crate) id: String,
    pub(crate) namespaces: BTreeSet<String>,
    /// The UIDs of the objects that these namespaces had before.
    pub(crate) earlier: BTreeSet<String>,
    /// The objects of the manifests, each with its name.
    pub(crate) objects: BTreeSet<(Collection, String)>,
    /// The names of its Helm releases.
    #[serde(default)]
    pub(crate) releases: BTreeSet<String>,
    /// The names of the claims of its StatefulSets, without their ordinals. They outlive a set that an upgrade removes.
    #[serde(default)]
    pub(crate) claim_templates: BTreeSet<String>,
    /// The node that the run has cordoned, or is about to.
    pub(crate) node: Option<String>,
    /// The seconds from the creation of this record until its last renewal.
    pub(crate) age_s: u64,
}

impl KubeCluster {
    /// Makes a namespace one of the run. It is created, or it must be empty.
    pub(crate) async fn take_namespace(&self, name: &str, labels: &Value) -> Result<(), CliError> {
        if lock(&self.inventory).namespaces.contains(name) {
            return Ok(());
        }
        api::name::check_label(name).map_err(|error| CliError::usage(format!("namespace {name}: {error}")))?;
        let namespaces = Collection::of(ObjectKind::Namespace, "");
        let own = "name an empty namespace with -n, in which you have the role `edit`";
        let exists = match self.api.get(&namespaces, name).await {
            Err(error) if error.has_code(403) => return Err(CliError::from(error).hint(own)),
            found => found?.is_some(),
        };
        let earlier = if exists { self.objects_if_empty(name).await? } else { Vec::new() };
        {
            let mut inventory = lock(&self.inventory);
            inventory.earlier.extend(earlier);
            inventory.namespaces.insert(name.to_owned());
        }
        if !exists {
            let mut namespace =
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}});
            namespace["metadata"]["labels"][RUN_LABEL] = self.id.as_str().into();
            self.api.create(&namespaces, &namespace, false).await.map_err(|error| CliError::from(error).hint(own))?;
        }
        let (records, created) = (Collection::of(ObjectKind::ConfigMap, name), Instant::now());
        // If two runs take a namespace at once, this fails for one of them.
        let record = self.api.create(&records, &self.record_object(created), false).await?;
        lock(&self.records).push((records, meta(&record, "uid").to_owned(), created));
        self.save_inventory().await?;
        self.observer.watch_namespace(name).await?;
        self.find_abilities(name).await
    }

    /// Returns the UIDs of the objects that an empty namespace has anyway.
    async fn objects_if_empty(&self, namespace: &str) -> Result<Vec<String>, CliError> {
        if self.api.get(&Collection::of(ObjectKind::ConfigMap, namespace), RECORD_NAME).await?.is_some() {
            let error = CliError::refused(format!("another check or run has the namespace {namespace}"));
            return Err(error.hint(format!("if that was killed: {} -n {namespace}", self.options.clean_up_command())));
        }
        let mut present = Vec::new();
        for kind in RELEASE_KINDS {
            let objects = self.api.list(&Collection::of(kind, namespace), "").await?;
            present.extend(objects.iter().map(|object| format!("{}/{}", kind.word(), meta(object, "name"))));
        }
        if !present.is_empty() {
            let error =
                CliError::refused(format!("the namespace {namespace} is not empty: it has {}", some_names(present)));
            return Err(error.hint("name a new or an empty namespace"));
        }
        let mut uids = Vec::new();
        for kind in SHARED_KINDS {
            let objects = self.api.list(&Collection::of(kind, namespace), "").await?;
            uids.extend(objects.iter().map(|object| meta(object, "uid").to_owned()));
        }
        Ok(uids)
    }

    fn record_object(&self, created: Instant) -> Value {
        let inventory = Inventory { age_s: created.elapsed().as_secs(), ..lock(&self.inventory).clone() };
        let metadata = json!({"name": RECORD_NAME, "labels": {RUN_LABEL: self.id, INTERNAL_LABEL: "true"}});
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {RECORD_KEY: json!(inventory).to_string()}})
    }

    /// Writes the records. This must succeed before anything that they list is created.
    pub(crate) async fn save_inventory(&self) -> Result<(), Error> {
        let _in_turn = self.saving.lock().await;
        let records = lock(&self.records).clone();
        for (collection, uid, created) in records {
            let patch = json!({"metadata": {"uid": uid}, "data": self.record_object(created)["data"]});
            self.api.merge(&collection, RECORD_NAME, &patch).await?;
        }
        Ok(())
    }

    /// Shows other processes that the run is alive.
    pub(crate) async fn keep_renewing(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RENEW_EVERY).await;
            // After a lost connection, which the observer records, the next renewal makes up for this one.
            if let Err(error @ Error::Status { code: 404 | 409 | 422, .. }) = self.save_inventory().await {
                lock(&self.observer.seen)
                    .failure
                    .get_or_insert(format!("the run has lost its namespace, as after a clean-up: {error}"));
            }
        }
    }
}
