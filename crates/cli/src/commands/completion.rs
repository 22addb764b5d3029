//! Waits until the Jobs of manifests are complete, and their bare pods are ready or have succeeded.

use std::time::Duration;

use api::v1;
use client::{Client, Resource, Watch};
use console::error::CliError;
use console::{duration, print};
use domain::Reason;
use domain::job::Verdict;
use serde_json::Value;
use tokio::time::Instant;

use super::pulls::Pulls;
use super::why;
use crate::any_object;
use crate::kinds::Kind;
use crate::served::Entry;

const READ_PAUSE: Duration = Duration::from_millis(100);
/// A pod must stay ready for so long. Without a probe, one that ends at once is ready for a moment.
const STEADY: Duration = Duration::from_secs(1);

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
    /// A pod that is ready.
    Ready,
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
    // Since when the pod is ready, and the status of its containers then.
    let mut ready: Option<(Instant, Value)> = None;
    let outcome = loop {
        let Some(object) = any_object::find(client, &entry.kind, namespace, name).await? else {
            return match logged_verdict(client, entry).await?.as_deref() {
                Some(verdict) if verdict == Verdict::CompletionsReached.as_str() => Ok(()),
                Some(verdict) => Err(CliError::refused(format!("{target} has failed, and is deleted: {verdict}"))),
                None => Err(CliError::refused(format!("{target} was deleted without a result"))),
            };
        };
        let object = serde_json::to_value(&object)?;
        let mut progress = progress(&object);
        if progress == Progress::Ready && !is_as_wanted(client, entry).await? {
            progress = Progress::Waiting;
        }
        let containers = &object["status"]["containerStatuses"];
        ready.take_if(|(_, known)| progress != Progress::Ready || known != containers);
        if progress == Progress::Ready
            && ready.get_or_insert_with(|| (Instant::now(), containers.clone())).0.elapsed() >= STEADY
        {
            return Ok(());
        }
        match progress {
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
            Progress::Ready | Progress::Running | Progress::Waiting => {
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

/// A pod on a silent node, or one that is being deleted, still has the condition `Ready`.
async fn is_as_wanted(client: &Client, entry: &Entry<'_>) -> Result<bool, CliError> {
    let why = why::ask(client, &entry.kind, entry.object.namespace(), entry.object.name()).await?;
    Ok(why.is_some_and(|why| why.reason == Reason::AsWanted.word()))
}

/// The verdict of the last Job of this name. With `ttlSecondsAfterFinished`, only the log may still have it.
async fn logged_verdict(client: &Client, entry: &Entry<'_>) -> Result<Option<String>, CliError> {
    let request = v1::WatchRequest {
        kinds: vec![entry.kind.event_kind()],
        namespace: entry.object.namespace().to_owned(),
        name: entry.object.name().to_owned(),
        from_oldest: true,
        until_now: true,
        ..v1::WatchRequest::default()
    };
    let mut watch = Watch::start(client, request).await?;
    let mut verdict = None;
    while let Some(reply) = watch.next().await? {
        for mut event in reply.events {
            if event.r#type == "WorkloadApplied" || event.details.contains_key("verdict") {
                verdict = event.details.remove("verdict");
            }
        }
    }
    Ok(verdict)
}

fn progress(object: &Value) -> Progress {
    let status = &object["status"];
    let has = |kind: &str| {
        status["conditions"].as_array().into_iter().flatten().any(|one| one["type"] == kind && one["status"] == "True")
    };
    let count = |field: &str| status[field].as_u64().unwrap_or(0);
    if has("Failed") || has("FailureTarget") || status["phase"] == "Failed" {
        Progress::Failed
    } else if has("Complete") || status["phase"] == "Succeeded" {
        Progress::Done
    } else if has("Ready") {
        Progress::Ready
    } else if object["spec"]["suspend"] == true {
        Progress::Suspended
    } else if count("ready") > 0 && count("ready") == count("active") && count("failed") == 0 {
        Progress::Running
    } else {
        Progress::Waiting
    }
}
