//! The part of the status of a claim that the resizer of a CSI driver writes. It is shown until the resizer has raised the size of the
//! volume. From then on the status follows from the volume, so no node has to write it as a kubelet would.

use crate::json::{elements, from_blob, put, text, to_blob};
use crate::objects::condition;
use api::quantity::parse_bytes;
use domain::config::Blob;
use domain::object::Claim;
use serde_json::{Value, json};

/// The size that the resizer works towards.
const TARGET: &str = "allocatedResources";
/// The step at which it is.
const STEP: &str = "allocatedResourceStatuses";
const NODE_PENDING: &str = "FileSystemResizePending";

/// The size in a map of resources.
pub(crate) fn storage_bytes(resources: &Value) -> Option<u64> {
    parse_bytes(resources["storage"].as_str()?).ok()
}

/// The status after a write of the resizer.
pub(crate) fn merged(mut given: Value, former: &Value) -> Value {
    // Only a kubelet would remove the error of an earlier attempt.
    if let Some(Value::Array(conditions)) = given.get_mut("conditions")
        && conditions.iter().any(|one| one["type"] == NODE_PENDING)
    {
        conditions.retain(|one| one["type"] != "ControllerResizeError");
    }
    let mut status = former.clone();
    for field in [TARGET, STEP, "capacity", "conditions"] {
        put(&mut status, field, given[field].clone());
    }
    status
}

/// The stored form of such a status.
pub(crate) fn stored(status: &Value) -> Blob {
    let resizing = elements(&status["conditions"]).iter().find(|one| one["type"] == "Resizing");
    to_blob(&json!({TARGET: status[TARGET], STEP: status[STEP], "resizing": resizing}))
}

/// Adds the stored part to the status of a bound claim.
pub(crate) fn complete(status: &mut Value, claim: &Claim) {
    let stored = &claim.meta.extra().details.resize;
    if stored.is_empty() {
        return;
    }
    let written = from_blob(stored);
    put(status, TARGET, written[TARGET].clone());
    if let Some(growth) = claim.noted().growth {
        status[STEP] = json!({"storage": "NodeResizePending"});
        status["conditions"] = json!([condition(NODE_PENDING, true, Some(growth.at_ms), "", "")]);
        return;
    }
    let target_bytes = storage_bytes(&written[TARGET]).unwrap_or(claim.spec.request_bytes);
    let is_reached = storage_bytes(&status["capacity"]).is_some_and(|size_bytes| size_bytes >= target_bytes);
    if !is_reached && !text(&written[STEP]["storage"]).starts_with("Node") {
        put(status, STEP, written[STEP].clone());
        if written["resizing"].is_object() {
            status["conditions"] = json!([written["resizing"]]);
        }
    }
}
