//! The rows of `holdfast get`, which has the messages of gRPC. They are made from the same columns as those for kubectl.

use crate::columns::{self, Row};
use crate::json::each;
use crate::objects::{condition, to_json};
use crate::{git_version, pod};
use api::manifest::Object;
use api::{status_column, v1};
use domain::images::CREATING;
use serde_json::Value;

/// The heading of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heading<'a> {
    pub name: &'a str,
    /// Whether only `-o wide` shows the column.
    pub is_wide: bool,
}

/// The headings of a kind's table.
pub fn headings(kind: &str) -> impl Iterator<Item = Heading<'static>> + use<> {
    let heading =
        |(name, _): &columns::Column| Heading { name: name.trim_start_matches('+'), is_wide: name.starts_with('+') };
    columns::columns(kind).iter().map(heading)
}

/// The cells of an object, one for each heading. Ages count up to `now_ms`.
#[must_use]
pub fn cells(message: &Object, now_ms: u64) -> Vec<String> {
    let mut object = to_json(message);
    schema::defaults::fill_declared(&mut object);
    match message {
        Object::Pod(message) => complete_pod(&mut object["status"], message),
        Object::Node(_) => {
            let info = &mut object["status"]["nodeInfo"];
            info["kubeletVersion"] = git_version(info["agentVersion"].as_str().unwrap_or_default()).into();
        }
        _ => {}
    }
    columns::cells(message.kind().kind, &Row { object: &object, now_ms }).iter().map(columns::text).collect()
}

/// Gives a pod's status the form of the Kubernetes API, as far as the columns read it.
fn complete_pod(status: &mut Value, message: &v1::Pod) {
    let Some(reported) = &message.status else { return };
    if let Some(hold) = &reported.hold {
        // Kubernetes shows the last report of a lost node. In the message, no container of a held pod is ready.
        let ready = status_column::condition(&reported.conditions, "Ready");
        let was_ready = ready.is_some_and(|ready| ready.last_transition_time == hold.since);
        for list in ["containerStatuses", "initContainerStatuses"] {
            each(status, list).for_each(|container| container["ready"] = was_ready.into());
        }
        status["reason"] = pod::HELD.into();
    } else if !reported.container_statuses.is_empty() && reported.phase != "Failed" {
        status["reason"] = Value::Null;
    } else if reported.phase == "Pending" && reported.reason.is_empty() && !reported.pod_ip.is_empty() {
        status["reason"] = CREATING.into();
    }
    let has_failed = |container: &v1::ContainerStatus| {
        let ended = container.state.as_ref().and_then(|state| state.terminated.as_ref());
        ended.is_some_and(|ended| ended.exit_code != 0) && !status_column::is_sidecar(message, &container.name)
    };
    if (status_column::pod_status(message).starts_with("Init:")
        || reported.init_container_statuses.iter().any(has_failed))
        && let Some(conditions) = status["conditions"].as_array_mut()
    {
        conditions.push(condition("Initialized", false, None, "", ""));
    }
    pod::complete_containers(status);
}
