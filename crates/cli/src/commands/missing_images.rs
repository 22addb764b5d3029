//! Ends a wait as soon as a pod lacks an image that no node will pull.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::manifest::Object;
use client::{Client, ClusterAddress, Resource, objects};
use console::error::CliError;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::pulls::{FIRST_REPORT_WITHIN, is_unreported};
use super::why;
use crate::local_images;
use crate::manifests::Manifest;

const READ_PAUSE: Duration = Duration::from_millis(250);
/// An agent needs a second to notice an image that was just loaded, so a younger report may be out of date.
const REPORT_LASTS: Duration = Duration::from_secs(3);

/// The pods that a wait depends on.
#[derive(Debug)]
pub struct MissingImages<'a> {
    client: &'a Client,
    /// Only containers with these images count, because a pod of an earlier template is about to be replaced. `None`: all count.
    images: Option<BTreeSet<&'a str>>,
    /// The images that this machine is known to lack.
    missing: BTreeSet<&'a str>,
    /// The time of the first report of each waiting container, by the uid of its pod and its name.
    reported_at: BTreeMap<(String, String), Instant>,
}

impl<'a> MissingImages<'a> {
    /// Looks at all pods of a cluster.
    pub const fn of_cluster(client: &'a Client) -> Self {
        Self { client, images: None, missing: BTreeSet::new(), reported_at: BTreeMap::new() }
    }

    /// Looks at the pods with the images of manifests. Prints a note for each image that is known to be missing.
    pub async fn of_manifests(client: &'a Client, address: &'a ClusterAddress, given: &'a [Manifest]) -> Self {
        let images = given.iter().flat_map(Manifest::images).map(|(image, _)| image).collect();
        Self { images: Some(images), missing: local_images::warn(address, given).await, ..Self::of_cluster(client) }
    }

    /// Runs a wait.
    ///
    /// # Errors
    /// If the wait fails, or a pod lacks its image. That includes the pods that it does not wait for, such as those of Jobs.
    pub fn guard<T: Send + 'a>(
        mut self,
        waiting: impl Future<Output = Result<T, CliError>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, CliError>> {
        Box::pin(async move {
            let watching = async {
                loop {
                    sleep(READ_PAUSE).await;
                    if let Err(error) = self.look().await {
                        return error;
                    }
                }
            };
            let done = tokio::select! {
                done = waiting => done?,
                error = watching => return Err(error),
            };
            let began = Instant::now();
            while !self.missing.is_empty() && self.look().await? && began.elapsed() < FIRST_REPORT_WITHIN {
                sleep(READ_PAUSE).await;
            }
            Ok(done)
        })
    }

    /// Fails if a pod lacks its image. Otherwise returns whether a node has yet to try an image that is known to be missing.
    async fn look(&mut self) -> Result<bool, CliError> {
        let mut is_undecided = false;
        let mut reported_at = BTreeMap::new();
        for object in objects::list(self.client, Resource::Pod, "", "").await?.1 {
            let Object::Pod(pod) = object else { continue };
            let (Some(metadata), Some(spec), Some(status)) = (&pod.metadata, &pod.spec, &pod.status) else { continue };
            for container in spec.init_containers.iter().chain(&spec.containers) {
                let image = container.image.as_str();
                if self.images.as_ref().is_some_and(|images| !images.contains(image)) {
                    continue;
                }
                let is_missing = self.missing.contains(image);
                is_undecided |= is_missing && is_unreported(&pod);
                let mut statuses = status.init_container_statuses.iter().chain(&status.container_statuses);
                let state = statuses.find(|one| one.name == container.name).and_then(|one| one.state.as_ref());
                let waiting = state.and_then(|state| state.waiting.as_ref());
                let Some(waiting) = waiting.filter(|waiting| waiting.reason == agent::image::NOT_FOUND) else {
                    continue;
                };
                let key = (metadata.uid.clone(), container.name.clone());
                let since = self.reported_at.get(&key).copied().unwrap_or_else(Instant::now);
                if is_missing || since.elapsed() >= REPORT_LASTS {
                    let error = CliError::refused(format!("pod/{}: {}", metadata.name, waiting.message));
                    return Err(
                        error.inspect_with(why::command(&metadata.namespace, &format!("pod/{}", metadata.name)))
                    );
                }
                reported_at.insert(key, since);
            }
        }
        self.reported_at = reported_at;
        Ok(is_undecided)
    }
}
