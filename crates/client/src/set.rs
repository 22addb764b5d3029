//! The frequent changes of one set. Each changes only what it names, and is carried out once however often it has to be sent.

use std::time::Duration;

use messages::v1::stateful_sets_client::StatefulSetsClient;
use messages::v1::{self, StatefulSetReply};
use tokio::time::Instant;

use crate::connection::{Client, new_request_id};
use crate::error::Error;
use crate::watch::Watch;
use crate::{change, read};

/// A rollout that is stuck for less than this may only be between two steps: a broken pod is about to be replaced, for example.
const STUCK_FOR: Duration = Duration::from_secs(3);
/// How often a rollout is looked at without an event about its set. Its obstacle may be another object.
const LOOK_AFTER: Duration = Duration::from_secs(1);

/// One set of a cluster.
#[derive(Clone, Debug)]
pub struct Set {
    client: Client,
    namespace: String,
    name: String,
}

impl Client {
    /// A set, which need not exist yet.
    #[must_use]
    pub fn set(&self, namespace: &str, name: &str) -> Set {
        let namespace = messages::object::namespace_of(namespace).to_owned();
        Set { client: self.clone(), namespace, name: name.to_owned() }
    }
}

#[allow(clippy::missing_errors_doc, reason = "all are those of `Client::change` and `Client::read`")]
impl Set {
    /// Sets the number of pods.
    pub async fn scale(&self, replicas: i32) -> Result<StatefulSetReply, Error> {
        let v1::RolloutRequest { namespace, name, request_id, .. } = self.request()?;
        let request =
            v1::ScaleStatefulSetRequest { namespace, name, replicas: Some(replicas), request_id, ..Default::default() };
        change!(self.client, StatefulSetsClient.scale(request))
    }

    /// Sets the image of a container. `""` names the only one, and `"*"` all.
    pub async fn set_image(&self, container: &str, image: &str) -> Result<StatefulSetReply, Error> {
        let v1::RolloutRequest { namespace, name, request_id, .. } = self.request()?;
        let images = [(container.to_owned(), image.to_owned())].into();
        change!(
            self.client,
            StatefulSetsClient.set_image(v1::SetImageRequest {
                namespace,
                name,
                images,
                request_id,
                ..Default::default()
            })
        )
    }

    /// Replaces all pods, one after another.
    pub async fn restart(&self) -> Result<StatefulSetReply, Error> {
        change!(self.client, StatefulSetsClient.restart(self.request()?))
    }

    /// Goes back to the previous template.
    pub async fn undo(&self) -> Result<StatefulSetReply, Error> {
        let v1::RolloutRequest { namespace, name, request_id, .. } = self.request()?;
        change!(
            self.client,
            StatefulSetsClient.rollout_undo(v1::RolloutUndoRequest {
                namespace,
                name,
                request_id,
                ..Default::default()
            })
        )
    }

    /// Stops the rollout: no pod is replaced for a new template.
    pub async fn pause(&self) -> Result<StatefulSetReply, Error> {
        change!(self.client, StatefulSetsClient.pause(self.request()?))
    }

    /// Lets the rollout go on.
    pub async fn resume(&self) -> Result<StatefulSetReply, Error> {
        change!(self.client, StatefulSetsClient.resume(self.request()?))
    }

    /// How far the rollout is.
    pub async fn rollout_status(&self) -> Result<v1::RolloutStatusReply, Error> {
        let request = v1::GetRequest {
            namespace: self.namespace.clone(),
            name: self.name.clone(),
            stale: false,
            at: self.client.at_field(),
        };
        read!(self.client, StatefulSetsClient.rollout_status(request))
    }

    /// Waits until all pods have the present template and are ready, and no surplus pod is left.
    ///
    /// # Errors
    /// [`Error::Stuck`] if the rollout is stuck for three seconds, and [`Error::RolloutLate`] after the timeout.
    pub async fn wait_for_rollout(&self, timeout: Duration) -> Result<v1::RolloutStatusReply, Error> {
        let (began_at, mut stuck_at) = (Instant::now(), None);
        let (kinds, namespace, name) = (vec!["StatefulSet".to_owned()], self.namespace.clone(), self.name.clone());
        let mut watch =
            Watch::start(&self.client, v1::WatchRequest { kinds, namespace, name, ..Default::default() }).await?;
        loop {
            let status = self.rollout_status().await?;
            if status.done {
                return Ok(status);
            }
            match status.why {
                Some(why) if STUCK_FOR <= stuck_at.get_or_insert_with(Instant::now).elapsed() => {
                    return Err(Error::Stuck(Box::new(why)));
                }
                Some(_) => {}
                None => stuck_at = None,
            }
            let Some(left) = timeout.checked_sub(began_at.elapsed()) else {
                return Err(Error::RolloutLate(status.message));
            };
            // The watch only makes the next look earlier, and that reports what is wrong with the cluster.
            if let Ok(Err(_)) = tokio::time::timeout(LOOK_AFTER.min(left), watch.next()).await {
                tokio::time::sleep(LOOK_AFTER.min(left)).await;
            }
        }
    }

    fn request(&self) -> Result<v1::RolloutRequest, Error> {
        let (namespace, name) = (self.namespace.clone(), self.name.clone());
        Ok(v1::RolloutRequest { namespace, name, request_id: new_request_id()?, expected_revision: None })
    }
}
