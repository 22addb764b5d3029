//! Finds the objects of a run in one of its namespaces, and those that it has created outside.

use std::collections::BTreeSet;
use std::sync::Mutex;

use console::print::some_names;
use serde_json::{Value, json};
use timeline::ObjectKind;

use crate::admission::{Placed, describe};
use crate::inventory::{DEAD_AFTER, Inventory, RECORD_NAME, RELEASE_KINDS, RUN_LABEL, SHARED_KINDS};
use crate::lock;
use crate::ownership::{Ownership, owners};
use crate::requests::{Api, Collection, Error, meta};

fn created_ms(object: &Value) -> Option<u64> {
    api::time::parse_ms(meta(object, "creationTimestamp")).ok()
}

/// One namespace of a run.
pub(crate) struct Place<'a> {
    api: &'a Api,
    inventory: &'a Inventory,
    pub(crate) namespace: &'a str,
    /// The namespace if the run has created it, and otherwise the record.
    pub(crate) last: Placed,
    /// The objects of the run were created in this period, by the clock of the API server.
    period_ms: std::ops::RangeInclusive<u64>,
    /// Grows with each look. Deleted objects stay in it, because their dependents may outlive them.
    ownership: Mutex<Ownership>,
}

impl<'a> Place<'a> {
    /// Returns `None` if the run never got the namespace.
    pub(crate) async fn find(
        api: &'a Api,
        inventory: &'a Inventory,
        namespace: &'a str,
        is_dead: bool,
    ) -> Result<Option<Self>, Error> {
        let own = async |collection: Collection, name| match api.get(&collection, name).await {
            Err(error) if error.has_code(403) => Ok(None),
            found => Ok::<_, Error>(found?.filter(|one| has_label(one, inventory)).map(|one| (collection, one))),
        };
        let created = own(Collection::of(ObjectKind::Namespace, ""), namespace).await?;
        let record = own(Collection::of(ObjectKind::ConfigMap, namespace), RECORD_NAME).await?;
        let is_borrowed = created.is_none();
        let Some(last) = created.or(record) else { return Ok(None) };
        let since_ms = created_ms(&last.1).unwrap_or(u64::MAX);
        let lived_ms = inventory.age_s.saturating_add(DEAD_AFTER.as_secs()).saturating_mul(1_000);
        let until_ms = if is_dead && is_borrowed { since_ms.saturating_add(lived_ms) } else { u64::MAX };
        let ownership = Mutex::new(Ownership::new(inventory.releases.clone(), inventory.claim_templates.clone()));
        Ok(Some(Self { api, inventory, namespace, last, period_ms: since_ms..=until_ms, ownership }))
    }

    /// Whether the namespace existed before the run.
    fn is_borrowed(&self) -> bool {
        !self.last.0.namespace.is_empty()
    }

    /// Whether the run has labelled the object, or it was created while the run lived.
    fn is_new(&self, object: &Value) -> bool {
        let is_in_period = created_ms(object).is_some_and(|at_ms| self.period_ms.contains(&at_ms));
        (is_in_period || has_label(object, self.inventory)) && !self.inventory.earlier.contains(meta(object, "uid"))
    }

    /// The objects of the manifests that are in this namespace.
    pub(crate) async fn listed(&self) -> Result<Vec<Placed>, Error> {
        let mut found = Vec::new();
        for (collection, name) in self.inventory.objects.iter().filter(|(one, _)| one.namespace == self.namespace) {
            found.extend(
                self.api
                    .get(collection, name)
                    .await?
                    .filter(|one| meta(one, "namespace") == self.namespace && self.is_new(one))
                    .map(|one| (collection.clone(), one)),
            );
        }
        Ok(found)
    }

    /// The objects that keep the namespace from being empty, whoever has created them.
    async fn present(&self) -> Result<Vec<Placed>, Error> {
        // In the run's own namespace, these go with the namespace. Deleting them earlier is futile: controllers recreate some.
        let shared = SHARED_KINDS.into_iter().filter(|_| self.is_borrowed());
        let mut found = Vec::new();
        for kind in RELEASE_KINDS.into_iter().chain(shared) {
            let collection = Collection::of(kind, self.namespace);
            let is_permanent = |one: &Value| {
                kind == ObjectKind::ConfigMap && [RECORD_NAME, "kube-root-ca.crt"].contains(&meta(one, "name"))
                    || self.inventory.earlier.contains(meta(one, "uid"))
            };
            let objects = self.api.list(&collection, "").await?.into_iter();
            found.extend(objects.filter(|one| !is_permanent(one)).map(|one| (collection.clone(), one)));
        }
        Ok(found)
    }

    /// All objects of the run in this namespace that keep it from being empty, without the record.
    pub(crate) async fn contents(&self) -> Result<Vec<Placed>, Error> {
        let (listed, present) = (self.listed().await?, self.present().await?);
        if !self.is_borrowed() {
            return Ok([listed, present].concat());
        }
        let candidates = self.with_owners(present.iter().map(|(_, object)| object.clone()).collect()).await?;
        let mut ownership = lock(&self.ownership);
        listed.iter().for_each(|(_, object)| ownership.insert(object));
        while let Some(object) = candidates.iter().find(|one| {
            let is_related = self.is_new(one) && ownership.is_related(one);
            !ownership.contains(one) && (has_label(one, self.inventory) || ownership.is_dependent(one) || is_related)
        }) {
            ownership.insert(object);
        }
        Ok(listed.into_iter().chain(present).filter(|(_, object)| ownership.contains(object)).collect())
    }

    /// Adds the direct and indirect owners, such as ReplicaSets. Those that the user may not read are left out.
    async fn with_owners(&self, mut objects: Vec<Value>) -> Result<Vec<Value>, Error> {
        let mut seen: BTreeSet<String> = objects.iter().map(|object| meta(object, "uid").to_owned()).collect();
        let mut references: Vec<Value> = objects.iter().flat_map(owners).cloned().collect();
        while let Some(reference) = references.pop() {
            let [api_version, kind, name, uid] =
                ["apiVersion", "kind", "name", "uid"].map(|field| reference[field].as_str().unwrap_or_default());
            if !seen.insert(uid.to_owned()) {
                continue;
            }
            let read =
                async { self.api.get(&self.api.discover(api_version, kind, self.namespace).await?.0, name).await };
            let owner = match read.await {
                Err(error) if error.has_code(403) || error.has_code(404) => None,
                owner => owner?.filter(|one| meta(one, "uid") == uid),
            };
            references.extend(owner.iter().flat_map(owners).cloned());
            objects.extend(owner);
        }
        Ok(objects)
    }

    /// Labels the run's objects in a borrowed namespace, so that an interrupted removal still knows them when their owners are gone.
    pub(crate) async fn label_contents(&self) -> Result<(), Error> {
        let contents = if self.is_borrowed() { self.contents().await? } else { Vec::new() };
        let lacks_label = |(collection, object): &&Placed| {
            (collection.kind == "PersistentVolumeClaim"
                || SHARED_KINDS.iter().any(|kind| kind.as_str() == collection.kind))
                && !has_label(object, self.inventory)
        };
        for (collection, object) in contents.iter().filter(lacks_label) {
            let patch = json!({"metadata": {"uid": meta(object, "uid"), "labels": {RUN_LABEL: self.inventory.id}}});
            match self.api.merge(collection, meta(object, "name"), &patch).await {
                // The object is gone or replaced, or the user may delete it, but not change it.
                Err(Error::Status { code: 403 | 404 | 409 | 422, .. }) => {}
                patched => drop(patched?),
            }
        }
        Ok(())
    }

    /// Names the objects that were created while the run lived, and that stay.
    pub(crate) async fn note_foreign_objects(&self) -> Result<(), Error> {
        let present = self.present().await?;
        let names: Vec<String> = present.iter().filter(|(_, object)| self.is_new(object)).map(describe).collect();
        if !names.is_empty() {
            let (namespace, names) = (self.namespace, some_names(names));
            runner::progress(format!(
                "note: these stay in {namespace}, because nothing ties them to the release: {names}"
            ))
            .await;
        }
        Ok(())
    }

    fn is_own_claim(&self, name: &str) -> bool {
        !self.is_borrowed() || lock(&self.ownership).has_claim(name)
    }

    /// The objects that the run has created outside of its namespaces.
    pub(crate) async fn outside(&self) -> Result<Vec<Placed>, Error> {
        let mut found = Vec::new();
        for (collection, name) in
            self.inventory.objects.iter().filter(|(one, _)| !self.inventory.namespaces.contains(&one.namespace))
        {
            let Some(object) = self.api.get(collection, name).await? else { continue };
            // A process that was killed during an installation has not labelled the objects of Helm.
            let release_namespace = &object["metadata"]["annotations"]["meta.helm.sh/release-namespace"];
            if has_label(&object, self.inventory) || release_namespace == self.namespace && self.is_new(&object) {
                found.push((collection.clone(), object));
            } else if collection.namespace.is_empty() && release_namespace.is_null() {
                runner::progress(format!(
                    "warning: {} {name} is left, because nothing shows that it belongs to the check",
                    collection.kind
                ))
                .await;
            }
        }
        Ok(found)
    }

    /// Lets the volumes that were provisioned for the run's claims be deleted with them, even if their class retains volumes.
    pub(crate) async fn release_volumes(&self) -> Result<(), Error> {
        let volumes = Collection::of(ObjectKind::PersistentVolume, "");
        let all = match self.api.list(&volumes, "").await {
            Err(error) if error.has_code(403) => return self.warn_of_retained_volumes().await,
            all => all?,
        };
        let is_retained = |volume: &&Value| {
            volume["spec"]["claimRef"]["namespace"] == self.namespace
                && volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
                && volume["metadata"]["annotations"]["pv.kubernetes.io/provisioned-by"].is_string()
                && self.is_new(volume)
                && volume["spec"]["claimRef"]["name"].as_str().is_some_and(|name| self.is_own_claim(name))
        };
        for name in all.iter().filter(is_retained).map(|volume| meta(volume, "name")) {
            match self.api.merge(&volumes, name, &json!({"spec": {"persistentVolumeReclaimPolicy": "Delete"}})).await {
                Err(error) if error.has_code(403) => {
                    runner::progress(format!("warning: the volume {name} stays: {error}")).await
                }
                patched => drop(patched?),
            }
        }
        Ok(())
    }

    async fn warn_of_retained_volumes(&self) -> Result<(), Error> {
        let claims = self.api.list(&Collection::of(ObjectKind::PersistentVolumeClaim, self.namespace), "").await?;
        let names: Vec<&str> = claims
            .iter()
            .filter(|claim| self.is_own_claim(meta(claim, "name")))
            .filter_map(|claim| claim["spec"]["volumeName"].as_str())
            .collect();
        if !names.is_empty() {
            runner::progress(format!(
                "note: you may not see volumes; these stay if their class retains them: {}",
                names.join(", ")
            ))
            .await;
        }
        Ok(())
    }
}

fn has_label(object: &Value, inventory: &Inventory) -> bool {
    object["metadata"]["labels"][RUN_LABEL] == *inventory.id
}
