//! Workloads as JSON: the parts that all kinds have, and those of deployments and replica sets.

use crate::objects::{condition, template, template_place};
use crate::pod::HELD;
use crate::{daemon_set, job};
use api::convert::workload_selector_to_wire;
use api::time::format_ms;
use domain::id::{Generation, Key, Name};
use domain::spec::Amount;
use domain::status::{Progress, WorkloadStatus};
use domain::workload::{Workload, WorkloadKind, WorkloadSpec};
use serde_json::{Value, json};

/// The spec, without its template.
pub(crate) fn spec(kind: WorkloadKind, spec: &WorkloadSpec) -> Value {
    let mut shown = match kind {
        WorkloadKind::CronJob => job::cron_spec(spec),
        WorkloadKind::DaemonSet => daemon_set::spec(spec),
        WorkloadKind::Deployment => deployment_spec(spec),
        WorkloadKind::Job => job::spec(spec),
        WorkloadKind::ReplicaSet => json!({"replicas": spec.replicas}),
    };
    // A job has no selector before it is made, and a cron job never has one.
    if !spec.selector.is_empty() || !spec.conditions.is_empty() {
        shown["selector"] = serde_json::to_value(workload_selector_to_wire(spec))
            .expect("invariant: every message can be written as JSON");
    }
    if 0 < spec.min_ready_ms {
        shown["minReadySeconds"] = (spec.min_ready_ms / 1000).into();
    }
    shown
}

/// A number or a percentage.
pub(crate) fn amount(amount: Amount) -> Value {
    match amount {
        Amount::Count(count) => json!(count),
        Amount::Percent(percent) => json!(format!("{percent}%")),
    }
}

fn deployment_spec(spec: &WorkloadSpec) -> Value {
    let mut shown = json!({"replicas": spec.replicas});
    shown["strategy"] = spec.rollout.rolling.map_or_else(
        || json!({"type": "Recreate"}),
        |bounds| json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": amount(bounds.max_surge), "maxUnavailable": amount(bounds.max_unavailable)}}),
    );
    shown["revisionHistoryLimit"] = spec.rollout.revision_history_max.into();
    shown["progressDeadlineSeconds"] = (spec.rollout.progress_deadline_ms / 1000).into();
    if spec.rollout.is_paused {
        shown["paused"] = true.into();
    }
    shown
}

/// Adds the template and the status.
pub(crate) fn complete(object: &mut Value, cluster: &Name, key: &Key, kind: WorkloadKind, workload: &Workload) {
    if let Some(spec) = object.pointer_mut(template_place(kind.kind())) {
        spec["template"] = template(&workload.spec.template);
    }
    object["status"] = match kind {
        WorkloadKind::CronJob => job::cron_status(cluster, key, workload),
        WorkloadKind::DaemonSet => daemon_set::status(workload),
        WorkloadKind::Deployment | WorkloadKind::ReplicaSet => status(kind, workload),
        WorkloadKind::Job => job::status(workload),
    };
}

fn status(kind: WorkloadKind, workload: &Workload) -> Value {
    let noted = workload.noted();
    let count = |count: u32| Some(count).filter(|count| 0 < *count);
    let mut status = json!({"replicas": count(noted.replicas), "readyReplicas": count(noted.ready),
        "availableReplicas": count(noted.available), "observedGeneration": Some(noted.generation.0).filter(|number| 0 < *number)});
    let mut conditions = Vec::new();
    if kind == WorkloadKind::ReplicaSet {
        status["fullyLabeledReplicas"] = json!(count(noted.replicas));
    } else if noted.generation != Generation::default() {
        status["updatedReplicas"] = json!(count(noted.updated));
        status["unavailableReplicas"] = json!(count(noted.wanted.saturating_sub(noted.available)));
        conditions.extend(rollout_conditions(&noted));
    }
    if 0 < noted.held {
        let message = format!("{} of its pods are held; another pod starts only beside one without claims", noted.held);
        conditions.push(condition(HELD, true, None, "NodeUnreachable", &message));
    }
    crate::json::put(&mut status, "conditions", conditions.into());
    status
}

/// Programs read these reasons: `kubectl rollout status`, Helm, Argo CD.
fn rollout_conditions(noted: &WorkloadStatus) -> [Value; 2] {
    let timed = |kind, status: &str, at_ms, reason, message: String| {
        let mut shown = condition(kind, true, Some(at_ms), reason, &message);
        (shown["status"], shown["lastUpdateTime"]) = (status.into(), format_ms(at_ms).into());
        shown
    };
    let (status, reason, message) = match noted.has_minimum {
        true => ("True", "MinimumReplicasAvailable", "enough pods are available"),
        false => ("False", "MinimumReplicasUnavailable", "too few pods are available"),
    };
    let available = timed("Available", status, noted.minimum_at_ms, reason, message.to_owned());
    let (status, reason, message) = match noted.progress {
        Progress::Complete => ("True", "NewReplicaSetAvailable", "is complete"),
        Progress::Updating => ("True", "ReplicaSetUpdated", "is under way"),
        Progress::TimedOut => ("False", "ProgressDeadlineExceeded", "has not advanced within its deadline"),
        Progress::Paused => ("Unknown", "DeploymentPaused", "is paused"),
    };
    let target =
        if noted.newest.as_str().is_empty() { String::new() } else { format!(" of replicaset {}", noted.newest) };
    [available, timed("Progressing", status, noted.progress_at_ms, reason, format!("the rollout{target} {message}"))]
}
