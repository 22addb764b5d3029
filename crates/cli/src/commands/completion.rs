//! Waits until the Jobs of manifests are complete, and their bare pods are ready or have succeeded.

use std::time::Duration;

use client::{Client, Resource};
use console::error::CliError;
use console::{duration, print};
use serde_json::Value;
use tokio::time::Instant;

use super::pulls::Pulls;
use super::why;
use crate::any_object;
use crate::kinds::Kind;
use crate::served::Entry;

const READ_PAUSE: Duration = Duration::from_millis(100);

/// The result of a wait for a Job that still runs without a failure when the time is up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LongJob {
    Error,
    Warning,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Done,
    Failed,
    Suspended,
    /// A Job whose pods are all ready, and of which none has failed.
    Running,
    Waiting,
}

/// Each object gets `within_ms`, counted from the end of the last pull.
pub(crate) async fn wait(
    client: &Client,
    given: &[Entry<'_>],
    within_ms: u64,
    long_job: LongJob,
) -> Result<(), CliError> {
    for entry in given {
        if entry.kind == Kind::Typed(Resource::Pod) || entry.kind.qualified_name() == "job.batch" {
            wait_for_one(client, entry, within_ms, long_job).await?;
        }
    }
    Ok(())
}

async fn wait_for_one(client: &Client, entry: &Entry<'_>, within_ms: u64, long_job: LongJob) -> Result<(), CliError> {
    let (namespace, name) = (entry.object.namespace(), entry.object.name());
    let target = format!("{}/{name}", entry.kind.word());
    let mut pulls = Pulls::default();
    let mut began = Instant::now();
    let outcome = loop {
        let Some(object) = any_object::find(client, &entry.kind, namespace, name).await? else {
            print::note(format!("warning: {target} was deleted before its result was read"));
            return Ok(());
        };
        match progress(&serde_json::to_value(&object)?) {
            Progress::Done => return Ok(()),
            Progress::Failed => break "has failed".to_owned(),
            Progress::Suspended => {
                print::note(format!("warning: {target} is suspended, so it is not waited for"));
                return Ok(());
            }
            _ if began.elapsed() < Duration::from_millis(within_ms) => tokio::time::sleep(READ_PAUSE).await,
            Progress::Running if long_job == LongJob::Warning => {
                print::note(format!("warning: {target} still runs after {}", duration::format_ms(within_ms)));
                return Ok(());
            }
            Progress::Running | Progress::Waiting => {
                break format!("is not done after {}", duration::format_ms(within_ms));
            }
        }
        if pulls.wait(client, namespace).await? {
            began = Instant::now();
        }
    };
    let mut error = CliError::refused(format!("{target} {outcome}")).inspect_with(why::command(namespace, &target));
    error.details.extend(why::ask(client, &entry.kind, namespace, name).await?.map(|why| why.sentence));
    Err(error)
}

fn progress(object: &Value) -> Progress {
    let status = &object["status"];
    let has = |kind: &str| {
        status["conditions"].as_array().into_iter().flatten().any(|one| one["type"] == kind && one["status"] == "True")
    };
    let count = |field: &str| status[field].as_u64().unwrap_or(0);
    if has("Failed") || has("FailureTarget") || status["phase"] == "Failed" {
        Progress::Failed
    } else if has("Complete") || has("Ready") || status["phase"] == "Succeeded" {
        Progress::Done
    } else if object["spec"]["suspend"] == true {
        Progress::Suspended
    } else if count("ready") > 0 && count("ready") == count("active") && count("failed") == 0 {
        Progress::Running
    } else {
        Progress::Waiting
    }
}
