//! Waits until an installed release has settled, and explains why if it does not.

use std::time::Duration;

use console::duration;
use console::error::CliError;
use console::print::{self, some_names};
use report::output;
use report::secrets::{credentials_among, values_in_objects};
use timeline::{Key, ObjectKind, Pod, StoredKind};
use tokio::time::Instant;

use crate::objects::Objects;
use crate::settling::{OPERATOR_CALM, SettleTracker, failed_jobs};
use crate::{Cluster, now_ms};

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The least time between two notes about the pods that are not ready.
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// A pod counts as rejected by admission if two polls this far apart both find the rejection.
const REFUSAL_LASTS: Duration = Duration::from_secs(3);
/// A container that is restarted this often during the installation is taken as unable to start.
const RESTARTS_MAX: i32 = 4;

/// Waits until the objects are settled. Image pulls do not count towards `within_ms`. From now on, the cluster's Secrets are
/// hidden in all output.
pub(crate) async fn wait_until_settled(cluster: &dyn Cluster, within_ms: u64) -> Result<(), CliError> {
    cluster.unless_images_lack(Box::pin(unless_refused(cluster, until_settled(cluster, within_ms)))).await
}

/// Runs `waiting`, but fails early if admission keeps rejecting a pod and there is no operator or Job that could fix the cause.
pub async fn unless_refused(
    cluster: &dyn Cluster,
    waiting: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    let mut waiting = Box::pin(waiting);
    let mut former = Vec::new();
    loop {
        if let Ok(done) = tokio::time::timeout(REFUSAL_LASTS, &mut waiting).await {
            return done;
        }
        let snapshot = cluster.objects()?;
        let is_used =
            |kind| matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))) && !snapshot.keys(kind).is_empty();
        let has_operator = snapshot.kinds().into_iter().any(is_used);
        let has_task = snapshot.pods().iter().any(|pod| !pod.is_long_running() && !pod.has_finished());
        let refusals = if has_operator || has_task { Vec::new() } else { snapshot.refused_pods() };
        if let Some(lasting) = refusals.iter().find(|refusal| former.contains(*refusal)) {
            return Err(CliError::refused(format!("the installation fails: {lasting}")));
        }
        former = refusals;
    }
}

async fn until_settled(cluster: &dyn Cluster, within_ms: u64) -> Result<(), CliError> {
    let mut deadline = Instant::now().checked_add(Duration::from_millis(within_ms));
    let mut reported = Instant::now();
    let mut settling = SettleTracker::default();
    loop {
        let pulling_since = Instant::now();
        cluster.wait_for_pulls().await?;
        deadline = deadline.and_then(|at| at.checked_add(pulling_since.elapsed()));
        let snapshot = cluster.objects()?;
        output::learn(credentials_among(values_in_objects(&snapshot)));
        let objects = Objects::new(&snapshot)?;
        let awaited: Vec<String> = settling.look(&objects, now_ms()).into_iter().map(|one| one.sentence).collect();
        if awaited.is_empty() {
            return Ok(());
        }
        let refusal = |reason: String| CliError {
            details: [snapshot.why_waiting(), snapshot.rules_against_pods()].concat(),
            ..CliError::refused(reason)
        };
        if let Some(pod) = objects.long_running_pods().find(|pod| restarts(pod) >= RESTARTS_MAX) {
            return Err(refusal(format!("the installation fails: {} keeps exiting", pod.name())));
        }
        if let Some(job) = failed_jobs(&objects).next() {
            let key = Key::new(&job.metadata.namespace, &job.metadata.name);
            let why = snapshot.why(ObjectKind::Job, &key).map(|why| why.sentence).unwrap_or_default();
            return Err(refusal(format!("the installation fails: {why}")));
        }
        let calm = if objects.has_operator() { OPERATOR_CALM } else { Duration::ZERO };
        if deadline.is_some_and(|at| Instant::now() >= at + calm) {
            let within = duration::format_ms(within_ms);
            let reason = format!("the installation is not ready after {within}: {}", some_names(&awaited));
            return Err(refusal(reason).hint("--timeout of a check, or `within` in a scenario, gives it more time"));
        }
        if reported.elapsed() >= REPORT_EVERY {
            let why = snapshot.why_waiting().first().map(|why| format!(": {why}")).unwrap_or_default();
            print::note(format!("waiting for {}{why}", some_names(&awaited)));
            reported = Instant::now();
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn restarts(pod: &Pod) -> i32 {
    pod.container_statuses().filter(|one| !one.ready).map(|one| one.restart_count).max().unwrap_or(0)
}
