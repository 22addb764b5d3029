//! Daemon sets as JSON.

use crate::objects::condition;
use crate::pod::HELD;
use crate::workload::amount;
use domain::workload::{Workload, WorkloadSpec};
use serde_json::{Value, json};

/// The spec, without the parts that other workloads have, too.
pub(crate) fn spec(spec: &WorkloadSpec) -> Value {
    let strategy = match spec.rollout.rolling {
        Some(bounds) => {
            json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": amount(bounds.max_unavailable)}})
        }
        None => json!({"type": "OnDelete"}),
    };
    json!({"updateStrategy": strategy})
}

pub(crate) fn status(set: &Workload) -> Value {
    let noted = set.noted_of_daemon_set();
    let count = |count: u32| Some(count).filter(|count| *count > 0);
    let mut status = json!({"desiredNumberScheduled": noted.desired, "currentNumberScheduled": noted.current,
        "numberMisscheduled": noted.misscheduled, "numberReady": noted.ready, "numberAvailable": count(noted.available),
        "numberUnavailable": count(noted.desired.saturating_sub(noted.available)), "updatedNumberScheduled": count(noted.updated),
        "observedGeneration": Some(noted.generation.0).filter(|number| *number > 0)});
    if noted.held > 0 {
        let message = format!("{} of its pods are held, and their nodes do not count until they return", noted.held);
        status["conditions"] = json!([condition(HELD, true, None, "NodeUnreachable", &message)]);
    }
    status
}
