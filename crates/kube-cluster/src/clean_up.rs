//! Removes what a run has created, at its end or after its process was killed.

use std::collections::BTreeSet;
use std::time::Duration;

use console::error::CliError;
use console::print::{self, some_names};
use serde_json::Value;
use timeline::ObjectKind;
use tokio::time::Instant;

use crate::admission::{Placed, defined_by, describe};
use crate::drain;
use crate::inventory::{DEAD_AFTER, Inventory, RECORD_KEY, RECORD_NAME, RUN_LABEL};
use crate::observer::INTERNAL_LABEL;
use crate::place::Place;
use crate::requests::{Api, Collection, Error, meta};

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long an operator gets to remove its finalizers, before it is removed itself.
const OPERATOR_WITHIN: Duration = Duration::from_secs(60);
const GONE_WITHIN: Duration = Duration::from_secs(300);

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
        // This also reads the relations between the objects, so it must come before any deletion.
        place.label_contents().await?;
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
        for place in &places {
            place.note_foreign_objects().await?;
        }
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
            return Ok(found.iter().map(describe).collect());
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
