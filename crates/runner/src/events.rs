//! Waits for an event of a step's `when`.
//!
//! Log lines and container starts are detected within about 25 ms. Role changes are detected at the next write or poll.

use std::collections::BTreeSet;
use std::time::Duration;

use api::selector::Selector;
use console::error::CliError;
use scenario::pods::Pods;
use scenario::when::{Event, EventPods};
use timeline::ObjectKind;
use tokio::sync::watch;

use crate::Cluster;
use crate::observations::{Observation, Observations, Seen};

const LOOK_EVERY: Duration = Duration::from_millis(10);
/// The interval and the timeout for listing the pods that match an event's label selector.
const LIST_EVERY: Duration = Duration::from_millis(250);
const LIST_WITHIN: Duration = Duration::from_millis(250);

/// Waits for the first matching event since `since_ms`, and returns its pod as `NAMESPACE/NAME`. The caller applies the timeout.
pub(crate) async fn wait(
    event: &Event,
    observations: &Observations,
    since_ms: u64,
    cluster: &dyn Cluster,
) -> Result<String, CliError> {
    let Some(EventPods { namespace, selector: Some(labels), .. }) = event.pods() else {
        let named = event.pods().and_then(|pods| Some(format!("{}/{}", pods.namespace, pods.name.as_ref()?)));
        return Ok(first(event, observations, since_ms, |pod| named.as_deref().is_none_or(|named| named == pod)).await);
    };
    let pods = Pods { namespace: namespace.clone(), selector: labels.clone(), container: None };
    let members = watch::Sender::new(BTreeSet::<String>::new());
    let listing = async {
        loop {
            match Box::pin(list(&pods, cluster)).await {
                Ok(listed) => members.send_replace(listed),
                Err(error) => return error,
            };
            tokio::time::sleep(LIST_EVERY).await;
        }
    };
    tokio::select! {
        pod = first(event, observations, since_ms, |pod| members.borrow().contains(pod)) => Ok(pod),
        error = listing => Err(error),
    }
}

async fn first(event: &Event, observations: &Observations, since_ms: u64, is_member: impl Fn(&str) -> bool) -> String {
    let mut cursor = 0;
    // An event may come from a new pod that has not been listed yet, so remember the pods of all matching events.
    let mut pods: Vec<String> = Vec::new();
    loop {
        for Observation { pod, what, .. } in observations.happened_since(since_ms, &mut cursor) {
            if !pods.contains(&pod) && matches(event, &what) {
                pods.push(pod);
            }
        }
        if let Some(pod) = pods.iter().find(|pod| is_member(pod.as_str())) {
            return pod.clone();
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn matches(event: &Event, seen: &Seen) -> bool {
    match event {
        Event::Logs(_, regex) => matches!(seen, Seen::Line(line) if regex.is_match(line)),
        Event::Starts(_) => *seen == Seen::Start,
        Event::Moves(wanted) => matches!(seen, Seen::Role(role) if role == wanted),
    }
}

/// Lists pods as `NAMESPACE/NAME`. Falls back to the last known objects while the API server is unreachable.
async fn list(pods: &Pods, cluster: &dyn Cluster) -> Result<BTreeSet<String>, CliError> {
    if let Ok(Ok(listed)) = tokio::time::timeout(LIST_WITHIN, cluster.members(pods)).await {
        return Ok(listed.into_keys().collect());
    }
    let selector = Selector::parse(&pods.selector).map_err(CliError::refused)?;
    let keys = cluster.objects()?.select(ObjectKind::Pod, Some(&pods.namespace), &selector);
    Ok(keys.iter().map(ToString::to_string).collect())
}
