//! Waits for a condition on a running cluster.

use std::time::Duration;

use cli::verb::Verb;
use client::Client;
use console::error::CliError;
use console::print;
use tokio::time::Instant;

use crate::scenario::condition::Asked;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Asked {
    /// Waits until the condition is true on a running cluster. Errors are no reason to give up, because objects may be missing
    /// and servers silent for a while.
    pub(crate) async fn wait(&self, client: &Client, until: Instant) -> Result<(), CliError> {
        let namespace = self.command.globals.namespace();
        let mut reason = String::new();
        let waiting = async {
            loop {
                let done = match self.command.cluster_verb() {
                    Some(Verb::Wait(args)) => cli::commands::wait::run(client, args, namespace).await,
                    Some(Verb::Rollout(verb)) => cli::commands::rollout::run(client, verb, namespace, None).await,
                    _ => unreachable!("invariant: only these verbs are conditions"),
                };
                let Err(error) = done else { return };
                reason = format!(" ({error})");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        let done = tokio::time::timeout_at(until, print::silently(Box::pin(waiting))).await;
        done.map_err(|_| CliError::refused(format!("timed out: {}{reason}", self.text)))
    }
}
