//! The rollouts of Deployments and DaemonSets: how far one is, and a restart. The rules are those of `kubectl rollout status`,
//! but a rollout also waits for its surplus pods, which the status does not count once they are being deleted, and for pods on
//! a silent node.

use std::time::Duration;

use client::Client;
use client::dynamic::{self, ApiResource, Patch, WriteOptions};
use console::error::CliError;
use console::{duration, print};
use domain::Reason;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::commands::why;
use crate::kinds::Kind;

/// The pause between two reads of a rollout that is followed.
const READ_PAUSE: Duration = Duration::from_millis(100);
/// The reasons for which a rollout is not done, although its status says so.
const UNCOUNTED: [Reason; 2] = [Reason::WaitsForPodToGo, Reason::NodeSilent];

/// One Deployment of a cluster, or one DaemonSet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deployment<'a> {
    pub(crate) client: &'a Client,
    pub(crate) resource: &'a ApiResource,
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
}

/// How far a rollout is.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Progress {
    /// With the words after "Waiting for the rollout to finish".
    Waiting(String),
    DeadlineExceeded,
    Done,
}

impl Deployment<'_> {
    async fn read(&self) -> Result<Value, CliError> {
        let found = dynamic::get(self.client, self.resource, self.namespace, self.name).await;
        Ok(found.map_err(|error| Kind::Dynamic(self.resource.clone()).error_about(self.name, error))?.into_json())
    }

    async fn progress(&self) -> Result<Progress, CliError> {
        let counted = progress(&self.read().await?);
        if counted != Progress::Done {
            return Ok(counted);
        }
        let kind = Kind::Dynamic(self.resource.clone());
        let why = why::ask(self.client, &kind, self.namespace, self.name).await?;
        let why = why.ok_or_else(|| kind.not_found(self.name))?;
        Ok(if UNCOUNTED.iter().any(|reason| reason.word() == why.reason) {
            Progress::Waiting(why.sentence)
        } else {
            counted
        })
    }

    pub(crate) async fn is_paused(&self) -> Result<bool, CliError> {
        Ok(self.read().await?["spec"]["paused"] == true)
    }

    /// The command that explains it.
    pub(crate) fn why_command(&self) -> String {
        why::command(self.namespace, &format!("{}/{}", self.resource.kind().to_lowercase(), self.name))
    }

    /// Gives each new state of the rollout to `show`: once, or if it `is_followed`, until it is complete.
    pub(crate) async fn follow(
        &self,
        is_followed: bool,
        within_ms: Option<u64>,
        show: fn(String),
    ) -> Result<(), CliError> {
        let (kind, name) = (self.resource.kind().to_lowercase(), self.name);
        let deadline = within_ms.map(|ms| Instant::now() + Duration::from_millis(ms));
        let refused = |text| CliError::refused(text).inspect_with(self.why_command());
        let mut shown = String::new();
        loop {
            match self.progress().await? {
                Progress::Done => {
                    show(format!("{kind} {name:?} successfully rolled out"));
                    return Ok(());
                }
                Progress::DeadlineExceeded => {
                    return Err(refused(format!("deployment {name:?} exceeded its progress deadline")));
                }
                Progress::Waiting(words) if words == shown => {}
                Progress::Waiting(words) => {
                    show(format!("Waiting for {kind} {name:?} rollout to finish: {words}..."));
                    shown = words;
                }
            }
            if !is_followed || print::is_closed() {
                return Ok(());
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(refused(format!("timed out: the rollout of {name} is not complete")));
            }
            tokio::time::sleep(READ_PAUSE).await;
        }
    }

    /// Changes the template as kubectl does, so that all pods are replaced.
    pub(crate) async fn restart(&self, request_id: Option<&String>) -> Result<(), CliError> {
        let name = self.name;
        if self.is_paused().await? {
            return Err(CliError::refused(format!("deployment {name:?} is paused, and cannot be restarted"))
                .hint(format!("kubectl rollout resume deployment/{name}")));
        }
        let annotations = match request_id {
            // A repeated request must be the same, so it cannot have the time.
            Some(id) => json!({"holdfast.dev/restarted-by": id}),
            None => json!({"kubectl.kubernetes.io/restartedAt": api::time::format_ms(duration::now_ms())}),
        };
        let patch = Patch::Merge(json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}));
        let options = WriteOptions { request_id: request_id.cloned(), ..WriteOptions::default() };
        let changed = dynamic::patch(self.client, self.resource, self.namespace, name, &patch, &options).await?;
        print::warnings(&changed.warnings);
        Ok(())
    }
}

/// Whether the rollout of a Deployment or a DaemonSet is complete. `why` is the reason in its explanation.
pub fn is_rolled_out(workload: &Value, why: &str) -> bool {
    progress(workload) == Progress::Done && UNCOUNTED.iter().all(|reason| reason.word() != why)
}

fn progress(deployment: &Value) -> Progress {
    let status = &deployment["status"];
    let [observed, all, updated, available] =
        ["observedGeneration", "replicas", "updatedReplicas", "availableReplicas"]
            .map(|field| status[field].as_u64().unwrap_or(0));
    let wanted = deployment["spec"]["replicas"].as_u64().unwrap_or(1);
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    if observed < deployment["metadata"]["generation"].as_u64().unwrap_or(0) {
        Progress::Waiting("the change has not been observed yet".to_owned())
    } else if deployment["kind"] == "DaemonSet" {
        progress_of_daemons(status, deployment["spec"]["updateStrategy"]["type"] == "OnDelete")
    } else if conditions.any(|condition| condition["reason"] == "ProgressDeadlineExceeded") {
        Progress::DeadlineExceeded
    } else if updated < wanted {
        Progress::Waiting(format!("{updated} out of {wanted} new replicas have been updated"))
    } else if all > updated {
        Progress::Waiting(format!("{} old replicas are pending termination", all - updated))
    } else if available < updated {
        Progress::Waiting(format!("{available} of {updated} updated replicas are available"))
    } else {
        Progress::Done
    }
}

/// With `is_on_delete`, nothing replaces the pods of a former template.
fn progress_of_daemons(status: &Value, is_on_delete: bool) -> Progress {
    let [wanted, updated, available] = ["desiredNumberScheduled", "updatedNumberScheduled", "numberAvailable"]
        .map(|field| status[field].as_u64().unwrap_or(0));
    if updated < wanted && !is_on_delete {
        Progress::Waiting(format!("{updated} out of {wanted} new pods have been updated"))
    } else if available < wanted {
        Progress::Waiting(format!("{available} of {wanted} updated pods are available"))
    } else {
        Progress::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollout_is_done_when_only_new_pods_are_left_and_all_are_available() {
        let of = |[observed, all, updated, available]: [u64; 4], reason: &str| {
            let status = json!({"observedGeneration": observed, "replicas": all, "updatedReplicas": updated,
                "availableReplicas": available, "conditions": [{"type": "Progressing", "reason": reason}]});
            progress(&json!({"metadata": {"generation": 2}, "spec": {"replicas": 3}, "status": status}))
        };
        let table = [
            ([1, 3, 3, 3], "the change has not been observed yet"),
            ([2, 4, 1, 3], "1 out of 3 new replicas have been updated"),
            ([2, 4, 3, 3], "1 old replicas are pending termination"),
            ([2, 3, 3, 2], "2 of 3 updated replicas are available"),
        ];
        for (counts, words) in table {
            assert_eq!(of(counts, ""), Progress::Waiting(words.to_owned()));
        }
        assert_eq!(of([2, 3, 3, 3], ""), Progress::Done);
        assert_eq!(of([2, 4, 1, 3], "ProgressDeadlineExceeded"), Progress::DeadlineExceeded);
    }
}
