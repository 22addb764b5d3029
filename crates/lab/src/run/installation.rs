//! Waits until all that has been installed is settled, and says why if it is not.

use std::time::Duration;

use cli::commands::missing_images::MissingImages;
use cli::commands::pulls::until_all_pulled;
use console::duration;
use console::error::CliError;
use console::print::{self, some_names};
use serde_json::Value;
use tokio::task::block_in_place;
use tokio::time::Instant;
use trace::logs::newest_state;

use super::objects::{Objects, items, name};
use super::settling::{OPERATOR_CALM, Settling};
use super::steps::Steps;
use crate::report::output;
use crate::report::secrets::{credentials_among, values_in_state};
use crate::verdict::causes;
use crate::verdict::notes::why_unready;

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The least time between two notes about the pods that are not ready.
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// A container that has been restarted so often during the installation will not start.
const RESTARTS_MAX: u64 = 4;

/// Pulls do not count towards `within_ms`. The Secrets of the cluster are hidden from now on, also if the wait is interrupted.
pub(super) async fn wait_until_settled(steps: &Steps, within_ms: u64) -> Result<(), CliError> {
    MissingImages::of_cluster(&steps.client).guard(until_settled(steps, within_ms)).await
}

async fn until_settled(steps: &Steps, within_ms: u64) -> Result<(), CliError> {
    let mut deadline = Instant::now().checked_add(Duration::from_millis(within_ms));
    let mut reported = Instant::now();
    let mut settling = Settling::default();
    loop {
        let pulling_since = Instant::now();
        until_all_pulled(&steps.client).await?;
        deadline = deadline.and_then(|at| at.checked_add(pulling_since.elapsed()));
        let state = block_in_place(|| newest_state(&steps.dir))?;
        output::learn(credentials_among(values_in_state(&state)));
        let objects = Objects::of_state(&state, &steps.containers.renderer);
        let awaited: Vec<String> =
            settling.look(&objects, duration::now_ms()).into_iter().map(|one| one.sentence).collect();
        if awaited.is_empty() {
            return Ok(());
        }
        let refusal = |reason: String| CliError {
            details: why_unready(&state).chain(causes::of_absent_pods(&state)).collect(),
            ..CliError::refused(reason)
        };
        if let Some(pod) = objects.lasting_pods().find(|pod| restarts(pod) >= RESTARTS_MAX) {
            return Err(refusal(format!("the installation fails: {} keeps exiting", name(pod))));
        }
        let calm = if objects.has_operator() { OPERATOR_CALM } else { Duration::ZERO };
        if deadline.is_some_and(|at| Instant::now() >= at + calm) {
            let within = duration::format_ms(within_ms);
            let reason = format!("the installation is not ready after {within}: {}", some_names(&awaited));
            return Err(refusal(reason).hint("--timeout of a check, or `within` in a scenario, gives it more time"));
        }
        if reported.elapsed() >= REPORT_EVERY {
            print::note(format!("waiting for {}", some_names(&awaited)));
            reported = Instant::now();
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn restarts(pod: &Value) -> u64 {
    let statuses =
        ["initContainerStatuses", "containerStatuses"].into_iter().flat_map(|field| items(&pod["status"][field]));
    statuses.filter(|one| one["ready"] != true).filter_map(|one| one["restartCount"].as_u64()).max().unwrap_or(0)
}
