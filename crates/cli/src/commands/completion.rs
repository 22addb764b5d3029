//! Waits until the Jobs and the one-shot pods of manifests have succeeded, and their other bare pods are ready.

use std::collections::BTreeSet;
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
    /// A pod that is ready, and whose end is not waited for.
    Ready,
    /// A Job whose pods are all ready, and of which none has failed; or a one-shot pod that is ready at its first attempt.
    Running,
    Waiting,
}

/// A Job or a pod that is not done yet.
struct Awaited<'a> {
    entry: &'a Entry<'a>,
    progress: Progress,
    /// Since when the pod is ready, and the status of its containers then.
    ready: Option<(Instant, Value)>,
    has_notice: bool,
}

/// Fails as soon as one object has. All get `within_ms`, counted from the end of the last pull.
pub(crate) async fn wait(
    client: &Client,
    given: &[Entry<'_>],
    within_ms: u64,
    long_job: LongJob,
) -> Result<(), CliError> {
    let mut pending: Vec<Awaited<'_>> = given
        .iter()
        .filter(|entry| is_pod(entry) || entry.kind.qualified_name() == "job.batch")
        .map(|entry| Awaited { entry, progress: Progress::Waiting, ready: None, has_notice: false })
        .collect();
    let mut pulls = Pulls::default();
    let mut began = Instant::now();
    loop {
        for awaited in &mut pending {
            awaited.refresh(client).await?;
        }
        pending.retain(|awaited| !matches!(awaited.progress, Progress::Done | Progress::Suspended));
        if pending.is_empty() || began.elapsed() >= Duration::from_millis(within_ms) {
            break;
        }
        tokio::time::sleep(READ_PAUSE).await;
        let namespaces: BTreeSet<&str> = pending.iter().map(|awaited| awaited.entry.object.namespace()).collect();
        for namespace in namespaces {
            if pulls.wait(client, namespace).await? {
                began = Instant::now();
            }
        }
    }
    let waited = duration::format_ms(within_ms);
    for Awaited { entry, progress, .. } in pending {
        // A pod that only sleeps is a usual client, and never ends.
        if progress != Progress::Running || (long_job == LongJob::Error && !is_pod(entry)) {
            return Err(failure(client, entry, &format!("is not done after {waited}")).await?);
        }
        print::note(format!("warning: {} still runs after {waited}", target(entry)));
    }
    Ok(())
}

impl Awaited<'_> {
    /// Reads the object again. Fails if it has.
    async fn refresh(&mut self, client: &Client) -> Result<(), CliError> {
        let entry = self.entry;
        let target = target(entry);
        let Some(object) = any_object::find(client, &entry.kind, entry.object.namespace(), entry.object.name()).await?
        else {
            self.progress = Progress::Done;
            return match logged_verdict(client, entry).await?.as_deref() {
                Some(verdict) if verdict == Verdict::CompletionsReached.as_str() => Ok(()),
                Some(verdict) => Err(CliError::refused(format!("{target} has failed, and is deleted: {verdict}"))),
                None => Err(CliError::refused(format!("{target} was deleted without a result"))),
            };
        };
        let object = serde_json::to_value(&object)?;
        self.progress = progress(&object);
        if self.progress == Progress::Ready && !is_as_wanted(client, entry).await? {
            self.progress = Progress::Waiting;
        }
        let containers = &object["status"]["containerStatuses"];
        self.ready.take_if(|(_, known)| self.progress != Progress::Ready || known != containers);
        match self.progress {
            Progress::Failed => return Err(failure(client, entry, "has failed").await?),
            Progress::Suspended => print::note(format!("warning: {target} is suspended, so it is not waited for")),
            Progress::Ready => {
                let (since, _) = self.ready.get_or_insert_with(|| (Instant::now(), containers.clone()));
                let is_steady = since.elapsed() >= STEADY;
                if is_one_shot(&object) {
                    let has_failed =
                        containers.as_array().into_iter().flatten().any(|one| one["restartCount"].as_u64() > Some(0));
                    self.progress = if has_failed { Progress::Waiting } else { Progress::Running };
                    if is_steady && !std::mem::replace(&mut self.has_notice, true) {
                        print::note(format!(
                            "waiting for the end of {target}; if it is meant to keep running, give it a readiness probe or restartPolicy: Always"
                        ));
                    }
                } else if is_steady {
                    self.progress = Progress::Done;
                }
            }
            Progress::Done | Progress::Running | Progress::Waiting => {}
        }
        Ok(())
    }
}

fn is_pod(entry: &Entry<'_>) -> bool {
    entry.kind == Kind::Typed(Resource::Pod)
}

fn target(entry: &Entry<'_>) -> String {
    format!("{}/{}", entry.kind.word(), entry.object.name())
}

/// Whether a pod is meant to end. Without a readiness probe, its start says nothing about its work.
fn is_one_shot(pod: &Value) -> bool {
    let mut containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    matches!(pod["spec"]["restartPolicy"].as_str(), Some("Never" | "OnFailure"))
        && containers.all(|container| container["readinessProbe"].is_null())
}

/// The error for an object that has this outcome, with the words of `why`.
async fn failure(client: &Client, entry: &Entry<'_>, outcome: &str) -> Result<CliError, CliError> {
    let namespace = entry.object.namespace();
    let target = target(entry);
    let mut error = CliError::refused(format!("{target} {outcome}")).inspect_with(why::command(namespace, &target));
    error.details.extend(why::ask(client, &entry.kind, namespace, entry.object.name()).await?.map(|why| why.sentence));
    Ok(error)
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
