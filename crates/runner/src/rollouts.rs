//! Finds the pods that a rollout has not replaced yet. Readiness is not enough to tell, because with `minReadySeconds` all pods
//! are ready between two replacements.

use std::collections::BTreeMap;

use api::manifest::Object;
use api::v1;
use client::Resource;
use console::error::CliError;
use timeline::pod::{SET_REVISION_LABEL, TEMPLATE_HASH_LABEL};

use crate::Cluster;

/// Returns the pods that a rollout has yet to replace. The keys of `pods` and the returned names are `NAMESPACE/NAME`.
pub(crate) async fn outdated_pods(
    cluster: &dyn Cluster,
    pods: &BTreeMap<String, v1::Pod>,
) -> Result<Vec<String>, CliError> {
    let objects = cluster.list(Resource::StatefulSet, "", "").await?;
    let sets =
        || objects.iter().filter_map(|object| if let Object::StatefulSet(set) = object { Some(set) } else { None });
    let all = || pods.iter().filter_map(|(name, pod)| Some((name, pod.metadata.as_ref()?)));
    let is_outdated = |pod: &v1::ObjectMeta| {
        sets().any(|set| will_update(set, pod) == Some(true)) || all().any(|(_, other)| is_successor(other, pod))
    };
    Ok(all().filter(|(_, pod)| is_outdated(pod)).map(|(name, _)| name.clone()).collect())
}

fn will_update(set: &v1::StatefulSet, pod: &v1::ObjectMeta) -> Option<bool> {
    let (uid, spec) = (&set.metadata.as_ref()?.uid, set.spec.as_ref()?);
    let strategy = spec.update_strategy.clone().unwrap_or_default();
    let first = spec.ordinals.as_ref().map_or(0, |ordinals| ordinals.start);
    let partition = strategy.rolling_update.and_then(|rolling| rolling.partition).unwrap_or(0);
    Some(
        pod.owner_references.iter().any(|owner| owner.uid == *uid)
            && strategy.r#type != "OnDelete"
            && !spec.paused
            && pod.name.rsplit('-').next()?.parse::<i32>().ok()? >= first.saturating_add(partition)
            && *pod.labels.get(SET_REVISION_LABEL)? != set.status.as_ref()?.update_revision,
    )
}

/// Whether `newer` belongs to a later revision of the same Deployment as `older`.
fn is_successor(newer: &v1::ObjectMeta, older: &v1::ObjectMeta) -> bool {
    let deployment = |pod: &v1::ObjectMeta| {
        let name = pod.owner_references.first()?.name.strip_suffix(pod.labels.get(TEMPLATE_HASH_LABEL)?)?;
        Some(format!("{}/{name}", pod.namespace))
    };
    newer.labels.get(TEMPLATE_HASH_LABEL) != older.labels.get(TEMPLATE_HASH_LABEL)
        && newer.creation_timestamp > older.creation_timestamp
        && deployment(newer).is_some_and(|name| deployment(older) == Some(name))
}
