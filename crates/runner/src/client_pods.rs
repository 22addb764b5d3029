//! The parts of the manifests of client pods that are the same in every cluster.

use scenario::model_load::CLIENTS_LABEL;
use scenario::words::Words;
use serde_json::{Value, json};

use crate::ClientPods;

const NOBODY: u32 = 65_534;
const IDLE: &str = "trap exit TERM; while :; do sleep 3600 & wait; done";

impl ClientPods<'_> {
    /// The command that keeps a pod running.
    pub fn idle_command(&self) -> Vec<String> {
        self.idle.unwrap_or(&Words::Text(IDLE.to_owned())).argv(&[])
    }

    /// A NetworkPolicy that lets the pods connect anywhere. A real application brings the policy for its own connections.
    pub fn egress_policy(&self, metadata: &Value) -> Value {
        let spec = json!({"podSelector": {"matchLabels": {CLIENTS_LABEL: self.load}}, "policyTypes": ["Egress"], "egress": [{}]});
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec})
    }
}

/// Makes the spec of a client pod meet the level `restricted` of Pod Security.
pub fn restrict(spec: &mut Value) {
    spec["securityContext"] =
        json!({"runAsNonRoot": true, "runAsUser": NOBODY, "seccompProfile": {"type": "RuntimeDefault"}});
    spec["containers"][0]["securityContext"] =
        json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
}

/// Gives the spec of a client pod the requests and limits that a quota demands.
pub fn add_resources(spec: &mut Value) {
    spec["containers"][0]["resources"] =
        json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"cpu": "500m", "memory": "128Mi"}});
}
