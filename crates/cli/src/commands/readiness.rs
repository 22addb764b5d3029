//! Waits until sets are ready, and prints each pod that becomes ready, or why it does not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::manifest::Object;
use api::v1::stateful_sets_client::StatefulSetsClient;
use api::{status_column, v1};
use client::{Client, Resource, objects, read};
use console::error::CliError;
use console::print;
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::pulls::Pulls;
use super::why;

const READ_PAUSE: Duration = Duration::from_millis(100);
/// A reason is printed when it has lasted so long, because most are over in no time.
const REPORT_AFTER: Duration = Duration::from_secs(1);

/// Waits until one set is ready.
pub fn wait_ready<'a>(
    client: &'a Client,
    namespace: &'a str,
    name: &'a str,
    within_ms: u64,
) -> BoxFuture<'a, Result<(), CliError>> {
    Box::pin(async move {
        Waiting::new(client, &[(namespace.to_owned(), name.to_owned())]).until_ready(namespace, name, within_ms).await
    })
}

/// The wait for several sets. The problems of all are printed meanwhile, because one set may need a later one.
pub(crate) struct Waiting<'a> {
    client: &'a Client,
    /// Their namespaces and names.
    sets: &'a [(String, String)],
    /// For each pod, by its uid, its problem and when that is due to be printed; `None` once it was.
    problems: BTreeMap<String, (String, Option<Instant>)>,
}

impl<'a> Waiting<'a> {
    pub(crate) const fn new(client: &'a Client, sets: &'a [(String, String)]) -> Self {
        Self { client, sets, problems: BTreeMap::new() }
    }

    /// Waits for one of the sets.
    pub(crate) async fn until_ready(&mut self, namespace: &str, name: &str, within_ms: u64) -> Result<(), CliError> {
        let began = Instant::now();
        // The time counts from the end of the last pull.
        let (mut counted_from, mut pulls, mut shown) = (began, Pulls::default(), BTreeSet::new());
        loop {
            let request =
                v1::GetRequest { namespace: namespace.to_owned(), name: name.to_owned(), stale: false, at: None };
            let rollout = read!(self.client, StatefulSetsClient.rollout_status(request))?;
            let uid = rollout.object.and_then(|set| set.metadata).unwrap_or_default().uid;
            for pod in self.pods().await? {
                if pulls.observe(&pod).is_some() {
                    counted_from = Instant::now();
                }
                let (metadata, status) = (pod.metadata.unwrap_or_default(), pod.status.unwrap_or_default());
                let spec = pod.spec.unwrap_or_default();
                if !status_column::is_true(&status.conditions, "Ready") {
                    self.observe(&metadata, &problem(&spec, &status));
                } else if metadata.owner_references.iter().any(|owner| owner.uid == uid) && shown.insert(metadata.uid) {
                    let node = spec.node_name;
                    print::note(format!(
                        "pod/{} is ready on {node} ({:.1} s)",
                        metadata.name,
                        began.elapsed().as_secs_f64()
                    ));
                }
            }
            if rollout.done {
                return Ok(());
            }
            if counted_from.elapsed() >= Duration::from_millis(within_ms) {
                let hint = why::command(namespace, &format!("statefulset/{name}"));
                return Err(CliError::refused(format!("statefulset/{name} is not ready: {}", rollout.message))
                    .inspect_with(hint));
            }
            tokio::time::sleep(READ_PAUSE).await;
        }
    }

    /// The pods of all the sets.
    async fn pods(&self) -> Result<Vec<v1::Pod>, CliError> {
        let mut pods = Vec::new();
        for namespace in self.sets.iter().map(|(namespace, _)| namespace).collect::<BTreeSet<_>>() {
            let is_awaited = |owner: &v1::OwnerReference| {
                owner.kind == "StatefulSet" && self.sets.iter().any(|set| (&set.0, &set.1) == (namespace, &owner.name))
            };
            for object in objects::list(self.client, Resource::Pod, namespace, "").await?.1 {
                if let Object::Pod(pod) = object
                    && pod.metadata.iter().flat_map(|metadata| &metadata.owner_references).any(is_awaited)
                {
                    pods.push(*pod);
                }
            }
        }
        Ok(pods)
    }

    fn observe(&mut self, pod: &v1::ObjectMeta, problem: &str) {
        let (known, due) = self.problems.entry(pod.uid.clone()).or_default();
        if known != problem {
            (*known, *due) = (problem.to_owned(), Some(Instant::now() + REPORT_AFTER));
        }
        if due.take_if(|due| Instant::now() >= *due).is_some() && !problem.is_empty() {
            print::note(format!("pod/{} is {problem}", pod.name));
        }
    }
}

/// The words after "the pod is"; empty if no reason is known.
fn problem(spec: &v1::PodSpec, status: &v1::PodStatus) -> String {
    let unmet = |kind: &str| {
        let found = status.conditions.iter().find(|condition| condition.r#type == kind && condition.status == "False");
        found.map(|condition| condition.message.as_str()).filter(|message| !message.is_empty())
    };
    match (unmet("PodScheduled"), Some(status.message.as_str()).filter(|message| !message.is_empty())) {
        (Some(message), _) => format!("Pending: {message}"),
        (None, Some(message)) => format!("not ready: {message}"),
        (None, None) => waiting_for_volumes(spec, status).unwrap_or_default(),
    }
}

/// An agent reports nothing while it attaches the volumes of a pod, however long their storage takes.
fn waiting_for_volumes(spec: &v1::PodSpec, status: &v1::PodStatus) -> Option<String> {
    let claims = spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
    let claims: Vec<String> = claims.map(|claim| format!("pvc/{}", claim.claim_name)).collect();
    let is_reported = !status.container_statuses.is_empty() || !status.init_container_statuses.is_empty();
    (!is_reported && !spec.node_name.is_empty() && !claims.is_empty()).then(|| {
        format!("Pending on {}, which attaches {} before it starts the pod", spec.node_name, claims.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn a_pod_of_which_its_node_has_said_nothing_names_its_claims() {
        let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}]);
        let attaching = "Pending on n1, which attaches pvc/data-db-0 before it starts the pod";
        for (spec, status, expected) in [
            (json!({"nodeName": "n1", "volumes": volumes}), json!({}), attaching),
            (json!({"nodeName": "n1", "volumes": volumes}), json!({"message": "no space"}), "not ready: no space"),
            (json!({"nodeName": "n1", "volumes": volumes}), json!({"containerStatuses": [{"name": "db"}]}), ""),
            (json!({"nodeName": "n1"}), json!({}), ""),
            (json!({"volumes": volumes}), json!({}), ""),
        ] {
            assert_eq!(problem(&from_value(spec).unwrap(), &from_value(status).unwrap()), expected);
        }
    }
}
