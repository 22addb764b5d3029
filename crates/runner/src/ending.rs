//! The end of a run, and of an episode of a stage.

use std::collections::BTreeSet;
use std::time::Duration;

use consistency::Conclusion;
use console::error::CliError;
use console::print;
use scenario::condition::{ConditionLine, TIMEOUT_MS_DEFAULT};
use scenario::expectation::{Expectation, Mode};
use scenario::{Scenario, WARM_UP_MS};
use timeline::facts::Facts;
use timeline::recovery::{Absence, Recovery};
use tokio::time::Instant;
use verdict::recovery::judge;

use crate::model_load::Pace;
use crate::stage::Live;
use crate::{Cluster, Session, now_ms};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Ends the faults, waits for the recovery and for the operator, and performs the final reads.
///
/// After a failed step, `rest_ms` is `None` and the waits are skipped. The inner error comes from a load.
pub(crate) async fn end(
    session: &Session,
    live: &mut Live,
    rest_ms: Option<u64>,
    pace: Pace,
    facts: &mut Facts,
) -> Result<Result<(), CliError>, CliError> {
    let steps = &session.steps;
    steps.end_faults().await?;
    if let Some(rest_ms) = rest_ms {
        let scenario = &live.scenario;
        let watcher = live.watcher(&*steps.cluster, &session.logs);
        tokio::time::sleep(Duration::from_millis(rest_ms)).await;
        let were_met = wait_for_end_conditions(&*steps.cluster, scenario).await;
        if let Some(watcher) = watcher {
            // An episode may already have given up on the recovery, between two steps.
            if facts.recovery.is_none() {
                facts.recovery = watcher.wait().await?;
            }
            // Check again: right after a fault, the servers may not have noticed it yet.
            if were_met {
                wait_for_end_conditions(&*steps.cluster, scenario).await;
            }
        }
        facts.operator_unrest = steps.let_operator_rest().await?;
        let measures_last_second =
            |one: &Expectation| one.mode == Mode::SteadyAfter && one.awaited_in(&[one.mode]).is_none();
        if scenario.expectations.iter().any(measures_last_second) {
            tokio::time::sleep(Duration::from_millis(WARM_UP_MS)).await;
        }
    }
    facts.loads_ended_ms = Some(now_ms());
    facts.closed_connections = live.clients.take_closed_connections();
    let behind = facts.recovery.as_ref().map(|seen| behind_for_good(seen, &live.scenario)).unwrap_or_default();
    Ok(live.clients.read_last(pace, &behind).await)
}

/// Returns the replicas that have stopped replicating. The final reads would wait for them in vain, and leave the history undecided.
fn behind_for_good(seen: &Recovery, scenario: &Scenario) -> BTreeSet<String> {
    let is_refuted = scenario.expects_recovery() && judge(seen, scenario.patience_ms()).conclusion == Conclusion::Wrong;
    let behind = seen.absent.iter().filter(|pod| is_refuted && pod.absence == Absence::Behind);
    behind.map(|pod| pod.pod.clone()).collect()
}

/// Waits for the conditions expected at the end of the run, and returns whether they are met. An unmet condition is reported later,
/// with the other expectations.
async fn wait_for_end_conditions(cluster: &dyn Cluster, scenario: &Scenario) -> bool {
    wait_for(cluster, scenario, &[Mode::SteadyAfter, Mode::End], None).await.is_ok()
}

/// Waits until a condition is true. Retries after errors, because objects may be missing and servers unreachable for a while.
pub(crate) async fn wait_for_condition(
    cluster: &dyn Cluster,
    asked: &ConditionLine,
    until: Instant,
) -> Result<(), CliError> {
    let mut reason = String::new();
    let waiting = async {
        while let Err(error) = cluster.wait(&asked.action).await {
            reason = format!(" ({error})");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    };
    let done = tokio::time::timeout_at(until, print::silently(Box::pin(waiting))).await;
    done.map_err(|_| CliError::refused(format!("timed out: {}{reason}", asked.text)))
}

/// Waits for the conditions of the expectations with these modes. Each wait uses the condition's timeout, but at least `least_ms`.
pub(crate) async fn wait_for(
    cluster: &dyn Cluster,
    scenario: &Scenario,
    modes: &[Mode],
    least_ms: Option<u64>,
) -> Result<(), CliError> {
    for asked in scenario.expectations.iter().filter_map(|one| one.awaited_in(modes)) {
        let within_ms = asked.awaited.timeout_ms.max(least_ms).unwrap_or(TIMEOUT_MS_DEFAULT);
        wait_for_condition(cluster, asked, Instant::now() + Duration::from_millis(within_ms)).await?;
    }
    Ok(())
}
