//! Removes what a run has created, at its end or after its process was killed.

use std::collections::BTreeSet;
use std::time::Duration;

use console::error::CliError;
use console::print::{self, some_names};
use serde_json::{Value, json};
use timeline::ObjectKind;
use tokio::time::Instant;

use crate::admission::{Placed, defined_by};
use crate::drain;
use crate::inventory::{Inventory, RECORD_KEY, RECORD_NAME, RELEASE_KINDS, RENEW_EVERY, RUN_LABEL, SHARED_KINDS};
use crate::observer::INTERNAL_LABEL;
use crate::requests::{Api, Collection, Error, meta};

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long an operator gets to remove its finalizers, before it is removed itself.
const OPERATOR_WITHIN: Duration = Duration::from_secs(60);
const GONE_WITHIN: Duration = Duration::from_secs(300);
/// A run is dead if its record has not changed for this long. An object that was created so long after that is not its own.
const DEAD_AFTER: Duration = RENEW_EVERY.saturating_mul(4);

/// Removes what killed checks and runs have left in one namespace, or in all. Those that still run are left alone.
pub async fn clean_up(context: &str, namespace: Option<&str>) -> Result<(), CliError> {
    let api = crate::connect(context).await?;
    let records = Collection::of(ObjectKind::ConfigMap, namespace.unwrap_or_default());
    let labels = format!("{RUN_LABEL},{INTERNAL_LABEL}");
    let earlier =
        api.list(&records, &labels).await.map_err(|error| CliError::from(error).hint("-n names one namespace"))?;
    let mut dead = Vec::new();
    let unrecorded = match namespace {
        None => api.list(&Collection::of(ObjectKind::Namespace, ""), RUN_LABEL).await?,
        Some(_) => Vec::new(),
    };
    if earlier.is_empty() && unrecorded.is_empty() {
        print::line("nothing is left");
        return Ok(());
    }
    print::note(format!("waiting {}s to see which checks still run", DEAD_AFTER.as_secs()));
    tokio::time::sleep(DEAD_AFTER).await;
    let later = api.list(&records, &labels).await?;
    for record in &later {
        let namespace = meta(record, "namespace");
        if !earlier.contains(record) {
            print::line(format!("namespace/{namespace}: a check still runs there"));
            continue;
        }
        let inventory = serde_json::from_str::<Inventory>(record["data"][RECORD_KEY].as_str().unwrap_or_default());
        let Ok(mut inventory) = inventory else {
            print::note(format!(
                "warning: the ConfigMap {namespace}/{RECORD_NAME} is damaged, so that namespace is left alone"
            ));
            continue;
        };
        // Whoever can write to a namespace can write its record, so a record speaks only for its own namespace.
        inventory.namespaces = [namespace.to_owned()].into();
        dead.push(inventory);
    }
    // The process was killed right after it had created such a namespace, or while that was being deleted.
    for namespace in
        unrecorded.iter().filter(|one| later.iter().all(|record| meta(record, "namespace") != meta(one, "name")))
    {
        let id = namespace["metadata"]["labels"][RUN_LABEL].as_str().unwrap_or_default().to_owned();
        dead.push(Inventory { id, namespaces: [meta(namespace, "name").to_owned()].into(), ..Inventory::default() });
    }
    remove(&api, &dead, true).await?;
    dead.iter().flat_map(|one| &one.namespaces).for_each(|name| print::line(format!("namespace/{name}: cleaned up")));
    Ok(())
}

/// Removes all that the inventories list, and waits until it is gone.
pub(crate) async fn remove(api: &Api, inventories: &[Inventory], is_dead: bool) -> Result<(), CliError> {
    let mut places = Vec::new();
    for inventory in inventories {
        if let Some(node) = &inventory.node {
            drain::uncordon(api, node, &inventory.id).await?;
        }
        for namespace in &inventory.namespaces {
            places.extend(Place::find(api, inventory, namespace, is_dead).await?);
        }
    }
    let (mut listed, mut outside) = (Vec::new(), Vec::new());
    for place in &places {
        place.release_volumes().await?;
        listed.extend(place.listed().await?);
        outside.extend(place.outside().await?);
    }
    let namespaces: Vec<&str> = places.iter().map(|place| place.namespace).collect();
    for (_, definition) in outside.clone() {
        let Some(defined) = defined_by(&definition, "") else { continue };
        let is_foreign = |object: &Value| {
            !namespaces.contains(&meta(object, "namespace"))
                && outside.iter().all(|own| meta(&own.1, "uid") != meta(object, "uid"))
        };
        // Deleting a definition deletes all its objects.
        if api.list(&defined, "").await.is_ok_and(|objects| !objects.iter().any(is_foreign)) {
            continue;
        }
        runner::progress(format!(
            "warning: the definition {} is left, because others may have objects of it",
            meta(&definition, "name")
        ))
        .await;
        outside.retain(|(_, object)| meta(object, "uid") != meta(&definition, "uid"));
    }
    // While the operator runs, it can remove its finalizers. A webhook without its pod would refuse the requests of others.
    let is_custom = |one: &&Placed| one.0.definition().is_some();
    let extends_api = |one: &&Placed| {
        ["admissionregistration.k8s.io", "apiextensions.k8s.io", "apiregistration.k8s.io"].contains(&one.0.group())
    };
    let custom: Vec<Placed> = listed.iter().chain(&outside).filter(is_custom).cloned().collect();
    for first in [custom, outside.iter().filter(extends_api).cloned().collect()] {
        remove_all(api, OPERATOR_WITHIN, async || still_there(api, &first).await).await?;
    }
    let mut left = Vec::new();
    for place in &places {
        left.extend(remove_all(api, GONE_WITHIN, async || place.contents().await).await?);
    }
    left.extend(remove_all(api, GONE_WITHIN, async || still_there(api, &outside).await).await?);
    // The records stay until all else is gone.
    if left.is_empty() {
        let last: Vec<Placed> = places.into_iter().map(|place| place.last).collect();
        left = remove_all(api, GONE_WITHIN, async || still_there(api, &last).await).await?;
    }
    if left.is_empty() {
        Ok(())
    } else {
        Err(CliError::refused(format!("these objects do not go: {}", some_names(left))))
    }
}

/// Deletes the objects that `find` returns, until there are none. Returns the names of those that are left after the limit.
async fn remove_all(
    api: &Api,
    limit: Duration,
    find: impl AsyncFn() -> Result<Vec<Placed>, Error>,
) -> Result<Vec<String>, Error> {
    let (began, mut deleted) = (Instant::now(), BTreeSet::new());
    loop {
        let found = find().await?;
        if found.is_empty() || began.elapsed() >= limit {
            return Ok(found
                .iter()
                .map(|(collection, object)| format!("{} {}", collection.kind, meta(object, "name")))
                .collect());
        }
        for (collection, object) in found.iter().filter(|(_, object)| deleted.insert(meta(object, "uid").to_owned())) {
            // The data is not needed any more, so a pod need not stop in peace.
            api.delete(collection, object, (collection.kind == "Pod").then_some(1)).await?;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

async fn still_there(api: &Api, objects: &[Placed]) -> Result<Vec<Placed>, Error> {
    let mut found = Vec::new();
    for (collection, object) in objects {
        let present = api.get(collection, meta(object, "name")).await?;
        found
            .extend(present.filter(|one| meta(one, "uid") == meta(object, "uid")).map(|one| (collection.clone(), one)));
    }
    Ok(found)
}

fn created_ms(object: &Value) -> Option<u64> {
    api::time::parse_ms(meta(object, "creationTimestamp")).ok()
}

/// One namespace of a run.
struct Place<'a> {
    api: &'a Api,
    inventory: &'a Inventory,
    namespace: &'a str,
    /// The namespace if the run has created it, and otherwise the record.
    last: Placed,
    /// The objects of the run were created in this period, by the clock of the API server.
    period_ms: std::ops::RangeInclusive<u64>,
    /// The beginnings of the names of the claims of the run's StatefulSets, which go on creating claims after a kill.
    claim_prefixes: Vec<String>,
}

impl<'a> Place<'a> {
    /// Returns `None` if the run never got the namespace.
    async fn find(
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
        let mut place =
            Self { api, inventory, namespace, last, period_ms: since_ms..=until_ms, claim_prefixes: Vec::new() };
        for set in api.list(&Collection::of(ObjectKind::StatefulSet, namespace), "").await? {
            let templates = set["spec"]["volumeClaimTemplates"].as_array().filter(|_| place.is_own(&set));
            let prefixes =
                templates.into_iter().flatten().map(|claim| format!("{}-{}-", meta(claim, "name"), meta(&set, "name")));
            place.claim_prefixes.extend(prefixes);
        }
        Ok(Some(place))
    }

    fn is_own(&self, object: &Value) -> bool {
        let is_of_set =
            |prefix: &String| meta(object, "name").strip_prefix(prefix).is_some_and(|rest| rest.parse::<u32>().is_ok());
        let is_late_claim = object["kind"] == "PersistentVolumeClaim" && self.claim_prefixes.iter().any(is_of_set);
        let is_new = created_ms(object).is_some_and(|at_ms| self.period_ms.contains(&at_ms));
        (is_new || is_late_claim || has_label(object, self.inventory))
            && !self.inventory.earlier.contains(meta(object, "uid"))
    }

    /// The objects of the manifests that are in this namespace.
    async fn listed(&self) -> Result<Vec<Placed>, Error> {
        let mut found = Vec::new();
        for (collection, name) in self.inventory.objects.iter().filter(|(one, _)| one.namespace == self.namespace) {
            found.extend(
                self.api
                    .get(collection, name)
                    .await?
                    .filter(|one| meta(one, "namespace") == self.namespace && self.is_own(one))
                    .map(|one| (collection.clone(), one)),
            );
        }
        Ok(found)
    }

    /// All objects of the run in this namespace that keep it from being empty, without the record.
    async fn contents(&self) -> Result<Vec<Placed>, Error> {
        let mut found = self.listed().await?;
        for kind in RELEASE_KINDS.into_iter().chain(SHARED_KINDS) {
            let collection = Collection::of(kind, self.namespace);
            let is_of_cluster = |one: &Value| {
                kind == ObjectKind::ConfigMap && [RECORD_NAME, "kube-root-ca.crt"].contains(&meta(one, "name"))
            };
            // A new namespace takes these with it. Controllers of the cluster may put theirs back until then.
            if self.last.0.namespace.is_empty() && SHARED_KINDS.contains(&kind) {
                continue;
            }
            let objects = self.api.list(&collection, "").await?.into_iter();
            found.extend(
                objects.filter(|one| self.is_own(one) && !is_of_cluster(one)).map(|one| (collection.clone(), one)),
            );
        }
        Ok(found)
    }

    /// The objects that the run has created outside of its namespaces.
    async fn outside(&self) -> Result<Vec<Placed>, Error> {
        let mut found = Vec::new();
        for (collection, name) in
            self.inventory.objects.iter().filter(|(one, _)| !self.inventory.namespaces.contains(&one.namespace))
        {
            let Some(object) = self.api.get(collection, name).await? else { continue };
            // A process that was killed during an installation has not labelled the objects of Helm.
            let release_namespace = &object["metadata"]["annotations"]["meta.helm.sh/release-namespace"];
            if has_label(&object, self.inventory) || release_namespace == self.namespace && self.is_own(&object) {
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
    async fn release_volumes(&self) -> Result<(), Error> {
        let volumes = Collection::of(ObjectKind::PersistentVolume, "");
        let all = match self.api.list(&volumes, "").await {
            Err(error) if error.has_code(403) => return self.warn_of_retained_volumes().await,
            all => all?,
        };
        let is_retained = |volume: &&Value| {
            volume["spec"]["claimRef"]["namespace"] == self.namespace
                && volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
                && volume["metadata"]["annotations"]["pv.kubernetes.io/provisioned-by"].is_string()
                && self.is_own(volume)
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
            .filter(|claim| self.is_own(claim))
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
