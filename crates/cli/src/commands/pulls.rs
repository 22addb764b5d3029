//! Waits for the pulls of images, whose time does not count towards any other wait. A pull has limits of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::manifest::Object;
use api::{status_column, v1};
use client::{Client, Resource, objects};
use console::error::CliError;
use console::print;
use domain::images::{CREATING, INVALID_NAME, NEVER_PULLED, PULL_BACK_OFF, PULL_FAILED, PULLED, PULLING};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::why;

const READ_PAUSE: Duration = Duration::from_millis(200);
/// How long the agent of a new pod may take to say whether it pulls.
pub(super) const FIRST_REPORT_WITHIN: Duration = Duration::from_secs(30);
const RUNNING: [&str; 3] = [PULLING, CREATING, PULLED];
const FAILED: [&str; 5] = [agent::confinement::REASON, PULL_FAILED, PULL_BACK_OFF, INVALID_NAME, NEVER_PULLED];

/// Waits until no pod of the cluster pulls an image.
///
/// # Errors
/// If a pod cannot get its image.
pub fn until_all_pulled(client: &Client) -> BoxFuture<'_, Result<(), CliError>> {
    Box::pin(async move {
        let mut pulls = Pulls::default();
        pulls.wait(client, "").await?;
        pulls.failed.into_values().next().map_or(Ok(()), Err)
    })
}

/// The pulls that a wait has seen.
#[derive(Default)]
pub(crate) struct Pulls {
    /// The uids of the pods that have pulled, each with a container.
    seen: BTreeSet<(String, String)>,
    /// By the uids of their pods. The repetition of a failed pull is not waited for.
    failed: BTreeMap<String, CliError>,
}

impl Pulls {
    /// The progress of a pod's pull, if that is to be waited for.
    pub(crate) fn observe<'a>(&mut self, pod: &'a v1::Pod) -> Option<&'a str> {
        let (metadata, status) = pod.metadata.as_ref().zip(pod.status.as_ref())?;
        let mut progress = None;
        for container in status.init_container_statuses.iter().chain(&status.container_statuses) {
            let Some(waiting) = container.state.as_ref().and_then(|state| state.waiting.as_ref()) else { continue };
            if FAILED.contains(&waiting.reason.as_str()) {
                let hint = why::command(&metadata.namespace, &format!("pod/{}", metadata.name));
                let error = CliError::refused(format!("pod/{}: {}", metadata.name, waiting.message));
                self.failed.insert(metadata.uid.clone(), error.inspect_with(hint));
            } else if RUNNING.contains(&waiting.reason.as_str()) {
                self.seen.insert((metadata.uid.clone(), container.name.clone()));
                progress = Some(waiting.message.as_str());
            }
        }
        progress.filter(|_| !self.failed.contains_key(&metadata.uid) && !is_held(status))
    }

    /// Waits for the pulls in a namespace, or in all. Returns whether there was a new one.
    pub(crate) async fn wait(&mut self, client: &Client, namespace: &str) -> Result<bool, CliError> {
        let (began, known, mut shown) = (Instant::now(), self.seen.len(), BTreeSet::new());
        if !has_pulling_node(client).await? {
            return Ok(false);
        }
        loop {
            let mut is_over = true;
            for object in objects::list(client, Resource::Pod, namespace, "").await?.1 {
                let Object::Pod(pod) = &object else { continue };
                let progress = self.observe(pod);
                is_over &= progress.is_none() && !(is_unreported(pod) && began.elapsed() < FIRST_REPORT_WITHIN);
                progress.filter(|words| shown.insert((*words).to_owned())).into_iter().for_each(print::note);
            }
            if is_over {
                return Ok(known < self.seen.len());
            }
            tokio::time::sleep(READ_PAUSE).await;
        }
    }
}

fn is_held(status: &v1::PodStatus) -> bool {
    status_column::is_true(&status.conditions, "Held")
}

/// Whether a pod has a node, which has tried to start none of its containers.
pub(super) fn is_unreported(pod: &v1::Pod) -> bool {
    let is_tried = |container: &v1::ContainerStatus| {
        let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
        waiting.is_none_or(|waiting| !["", domain::object::INITIALIZING].contains(&waiting.reason.as_str()))
    };
    let has_node = pod.spec.as_ref().is_some_and(|spec| !spec.node_name.is_empty());
    pod.status.as_ref().is_some_and(|status| {
        let mut all = status.init_container_statuses.iter().chain(&status.container_statuses);
        has_node && status.phase == "Pending" && !is_held(status) && !all.any(is_tried)
    })
}

async fn has_pulling_node(client: &Client) -> Result<bool, CliError> {
    let pulls = |node: &Object| {
        let Object::Node(node) = node else { return false };
        node.status
            .as_ref()
            .and_then(|status| status.node_info.as_ref())
            .is_some_and(|info| info.features.contains_key("pull"))
    };
    Ok(objects::list(client, Resource::Node, "", "").await?.1.iter().any(pulls))
}
