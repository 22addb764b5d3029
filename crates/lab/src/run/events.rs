//! Waits for an event of a step's `when`.
//!
//! Logs and starts are noticed within about 25 ms, and roles at the next write or poll.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use api::selector::Selector;
use client::Client;
use console::error::CliError;
use tokio::sync::watch;
use trace::logs::newest_state;

use super::observations::{Observation, Observations, Seen};
use crate::scenario::pods::Pods;
use crate::scenario::when::{Event, EventPods};

const LOOK_EVERY: Duration = Duration::from_millis(10);
/// How often the pods with the labels of an event are listed, and how long the servers may take for that.
const LIST_EVERY: Duration = Duration::from_millis(250);
const LIST_WITHIN: Duration = Duration::from_millis(250);

impl Event {
    /// Returns the pod of the first such event since a time, as `NAMESPACE/NAME`. The caller sets the time limit.
    pub(super) async fn wait(
        &self,
        observations: &Observations,
        since_ms: u64,
        client: &Client,
        dir: &Path,
    ) -> Result<String, CliError> {
        let Some(EventPods { namespace, selector: Some(labels), .. }) = self.pods() else {
            let named = self.pods().and_then(|pods| Some(format!("{}/{}", pods.namespace, pods.name.as_ref()?)));
            return Ok(self
                .first(observations, since_ms, |pod| named.as_deref().is_none_or(|named| named == pod))
                .await);
        };
        let pods = Pods { namespace: namespace.clone(), selector: labels.clone(), container: None };
        let members = watch::Sender::new(BTreeSet::<String>::new());
        let listing = async {
            loop {
                match Box::pin(list(&pods, client, dir)).await {
                    Ok(listed) => members.send_replace(listed),
                    Err(error) => return error,
                };
                tokio::time::sleep(LIST_EVERY).await;
            }
        };
        tokio::select! {
            pod = self.first(observations, since_ms, |pod| members.borrow().contains(pod)) => Ok(pod),
            error = listing => Err(error),
        }
    }

    async fn first(&self, observations: &Observations, since_ms: u64, is_member: impl Fn(&str) -> bool) -> String {
        let mut cursor = 0;
        // A new pod may have its event before it is listed.
        let mut pods: Vec<String> = Vec::new();
        loop {
            for Observation { pod, what, .. } in observations.happened_since(since_ms, &mut cursor) {
                if !pods.contains(&pod) && self.matches(&what) {
                    pods.push(pod);
                }
            }
            if let Some(pod) = pods.iter().find(|pod| is_member(pod.as_str())) {
                return pod.clone();
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn matches(&self, seen: &Seen) -> bool {
        match self {
            Self::Logs(_, regex) => matches!(seen, Seen::Line(line) if regex.is_match(line)),
            Self::Starts(_) => *seen == Seen::Start,
            Self::Moves(wanted) => matches!(seen, Seen::Role(role) if role == wanted),
        }
    }
}

/// Lists pods as `NAMESPACE/NAME`. While a fault keeps the servers away, their files are read.
async fn list(pods: &Pods, client: &Client, dir: &Path) -> Result<BTreeSet<String>, CliError> {
    if let Ok(Ok(listed)) = tokio::time::timeout(LIST_WITHIN, pods.list(client)).await {
        return Ok(listed.into_keys().collect());
    }
    let dir = dir.to_owned();
    let state = tokio::task::spawn_blocking(move || newest_state(&dir)).await.map_err(anyhow::Error::from)??;
    let selector = Selector::parse(&pods.selector).map_err(CliError::refused)?;
    let found = state
        .pods
        .iter()
        .filter(|(key, pod)| key.namespace.as_str() == pods.namespace && selector.selects(&pod.meta.labels));
    Ok(found.map(|(key, _)| key.to_string()).collect())
}
