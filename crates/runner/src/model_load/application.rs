//! The application client, which writes through a load's entrance from its own pod. It shares the data and the history with the
//! load's other clients.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consistency::Function;
use console::error::CliError;
use scenario::entrance::{Address, ApplicationPod};
use scenario::model_load::CLIENTS_LABEL;
use scenario::pods::Pods;
use serde_json::Value;
use timeline::facts::APPLICATION;
use timeline::spans::is_of_user;
use tokio::sync::watch;
use tokio::time::Instant;

use super::clients::{LOOK_EVERY, Shared, lock, next_turn, turns};
use super::probe::{ANSWER_WITHIN, Probe, Refusal};
use super::recorder::Request;
use crate::containers::Container;
use crate::{ClientPods, Cluster, now_ms};

/// The values that are written to test an entrance. A recipe has only one set, so its load must ignore these values.
pub const TRIAL_VALUES: Range<u64> = 1_000_000_000..1_000_010_000;
/// The minimum interval between the application's writes, because a new connection costs a server much more than a write.
const EVERY_MS_MIN: u64 = 200;
/// How long a write through an entrance may take to show in a pod.
const ARRIVAL_WITHIN: Duration = Duration::from_secs(5);

/// Makes the pod of the application unless it exists, and returns its running container.
pub(crate) async fn start_pod(
    cluster: &dyn Cluster,
    (load, pod): (&str, &ApplicationPod),
    probe: &Probe,
    within_ms: u64,
) -> Result<Container, CliError> {
    let data = &probe.model.pods;
    let mut image = None;
    if probe.recipe.is_some() {
        let first = cluster.members(data).await?.pop_first();
        image = Some(first.ok_or_else(|| CliError::refused(format!("there is no {data}")))?.1.image);
    }
    let idle = probe.recipe.as_ref().and_then(|recipe| recipe.idle.as_ref());
    let namespace = pod.namespace.as_ref().unwrap_or(&data.namespace);
    let wanted = ClientPods { load, namespace, image: image.as_deref(), idle, application: Some(pod) };
    cluster.create_client_pods(wanted).await?;
    let own = Pods { namespace: namespace.clone(), selector: format!("{CLIENTS_LABEL}={load}"), container: None };
    let began = Instant::now();
    loop {
        let pods = cluster.members(&own).await?;
        let mut attempts = cluster.containers()?;
        attempts.retain(|one| pods.contains_key(&one.pod) && is_of_user(&one.name));
        // A container exits at once if its image lacks the command, so require one second of uptime.
        let is_steady = |one: &Container| image.is_none() || one.since_ms + 1_000 <= now_ms();
        match attempts.pop() {
            Some(last) if last.is_alive() && is_steady(&last) => return Ok(last),
            Some(last) if !last.is_alive() && image.is_some() => {
                let reason = "entrance: the pod of the application has ended; an image without a shell needs `idle` in the recipe";
                return Err(CliError::refused(reason));
            }
            _ if began.elapsed() >= Duration::from_millis(within_ms) => {
                return Err(CliError::refused("entrance: the pod of the application does not start"));
            }
            _ => tokio::time::sleep(LOOK_EVERY).await,
        }
    }
}

impl Probe {
    /// Writes each value to an address over a new connection, and checks that it arrives in `primary`.
    pub(crate) async fn try_entrance(
        &self,
        (application, primary): (&Container, &Container),
        address: &Address,
        values: Range<u64>,
        timeout: Duration,
    ) -> Result<(), Refusal> {
        let mut inside = self.adapter(primary, ANSWER_WITHIN);
        if self.settings.is_some() {
            self.value_of(inside.call("prepare").await)?;
        }
        let request = |function, value| Request::new(function, Value::Null, value);
        let outside = self.through(address);
        for value in values.clone() {
            let mut adapter = outside.adapter(application, timeout);
            adapter.warm_up().await;
            self.value_of(adapter.perform(&request(Function::Add, value.into())).await)?;
        }
        let began = Instant::now();
        while began.elapsed() < ARRIVAL_WITHIN {
            let read = self.value_of(inside.perform(&request(Function::Read, Value::Null)).await)?;
            if values.clone().all(|value| read.as_array().is_some_and(|all| all.contains(&value.into()))) {
                return Ok(());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Err(Refusal::lasting("its writes do not arrive in the pods with data"))
    }
}

impl Shared {
    /// The running container of the application.
    pub(super) fn application_container(&self) -> Result<Option<Container>, CliError> {
        let is_own = |one: &Container| self.is_application(one) && is_of_user(&one.name) && one.is_alive();
        Ok(self.cluster.containers()?.into_iter().rfind(is_own))
    }

    /// Returns a probe that connects through the entrance's current address, or `None` while the load has no entrance.
    pub(super) fn application_probe(&self, probe: &Probe) -> Option<Probe> {
        let entrance = &probe.model.entrance;
        Some(probe.through(&entrance[self.address_changes.load(Ordering::Relaxed).checked_rem(entrance.len())?]))
    }

    /// Runs the application's client. Like a database driver, it keeps an address until a write fails.
    pub(super) async fn work_as_application(
        self: Arc<Self>,
        mut must_stop: watch::Receiver<bool>,
    ) -> Result<(), CliError> {
        let pod = self.application_pod.as_deref().unwrap_or_default();
        let mut caller = lock(&self.recorder).add_caller(APPLICATION.to_owned(), pod);
        let mut turns = turns(self.load.every_ms.max(EVERY_MS_MIN));
        while next_turn(&mut turns, &mut must_stop).await {
            let shared = self.probe();
            let Some((probe, container)) = self.application_probe(&shared).zip(self.application_container()?) else {
                continue;
            };
            let mut adapter = probe.adapter(&container, self.timeout());
            while self.is_present(&shared) && container.is_alive() {
                self.check_limit()?;
                let request = lock(&self.recorder).choose(&mut caller);
                // The program of a recipe may be stuck on its connection, so it is restarted.
                if self.perform(&mut caller, &mut adapter, request).await.is_none()
                    && (probe.settings.is_none() || shared.model.entrance.len() > 1)
                {
                    self.address_changes.fetch_add(1, Ordering::Relaxed);
                    break;
                }
                if !next_turn(&mut turns, &mut must_stop).await {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
