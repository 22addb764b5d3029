//! The privileged pods from which faults are injected, one on each node with a pod of the run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use console::error::CliError;
use runner::Ability;
use serde_json::{Value, json};
use timeline::ObjectKind;
use tokio::time::Instant;

use crate::inventory::RUN_LABEL;
use crate::observer::INTERNAL_LABEL;
use crate::requests::{Collection, meta};
use crate::{KubeCluster, lock};

/// A helper ends by itself after ten minutes, or when its last fault has ended. If it is deleted, it ends its faults first.
const MAIN: &str = r#"faults() { ls /dev/shm | sed -n 's/^fault\.//p'; }
trap 'kill $(faults) 2>/dev/null' TERM
sleep 600 & wait
while [ -n "$(faults)" ]; do sleep 1; done"#;
pub(crate) const CONTAINER: &str = "helper";
/// An older helper gets no new fault.
const USED_FOR: Duration = Duration::from_secs(540);
const START_WITHIN: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(250);

#[derive(Clone, Debug)]
pub(crate) struct Helper {
    pub(crate) namespace: String,
    pub(crate) name: String,
    created: Instant,
}

impl KubeCluster {
    pub(crate) fn helper_pod(&self, node: &str) -> Value {
        let container = json!({"name": CONTAINER, "image": self.options.helper_image, "imagePullPolicy": "IfNotPresent",
            "command": ["sh", "-c", MAIN], "securityContext": {"privileged": true, "runAsUser": 0},
            "resources": {"requests": {"cpu": "1m", "memory": "8Mi"}, "limits": {"cpu": "1", "memory": "64Mi"}}});
        json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"generateName": "holdfast-faults-", "labels": {RUN_LABEL: self.id, INTERNAL_LABEL: "true"}},
            "spec": {"nodeName": node, "hostPID": true, "restartPolicy": "Never", "automountServiceAccountToken": false,
                "terminationGracePeriodSeconds": 5, "tolerations": [{"operator": "Exists"}], "containers": [container]}})
    }

    /// Creates a helper on a node, unless there is a young one.
    async fn helper_on(&self, namespace: &str, node: &str) -> Result<Helper, CliError> {
        let mut helpers = self.helpers.lock().await;
        if let Some(helper) = helpers.get(node).filter(|helper| helper.created.elapsed() < USED_FOR) {
            return Ok(helper.clone());
        }
        let pod = self.api.create(&Collection::of(ObjectKind::Pod, namespace), &self.helper_pod(node), false).await?;
        let helper =
            Helper { namespace: namespace.to_owned(), name: meta(&pod, "name").to_owned(), created: Instant::now() };
        helpers.insert(node.to_owned(), helper.clone());
        Ok(helper)
    }

    pub(crate) async fn running_helper(&self, namespace: &str, node: &str) -> Result<Helper, CliError> {
        let (helper, began) = (self.helper_on(namespace, node).await?, Instant::now());
        loop {
            let pod = self
                .api
                .get(&Collection::of(ObjectKind::Pod, &helper.namespace), &helper.name)
                .await?
                .unwrap_or_default();
            let status = &pod["status"];
            if status["phase"] == "Running" {
                return Ok(helper);
            }
            if status["phase"] != "Pending" || began.elapsed() >= START_WITHIN {
                self.helpers.lock().await.remove(node);
                let reason = status["containerStatuses"][0]["state"]["waiting"]["message"]
                    .as_str()
                    .or(status["message"].as_str());
                let error = CliError::refused(format!(
                    "the helper pod on {node} does not run: {}",
                    reason.unwrap_or("it has ended")
                ));
                return Err(error.hint("--helper-image names another image with BusyBox"));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Starts the helpers before they are needed, so that their start does not delay a fault.
    pub(crate) async fn keep_helpers_ready(self: Arc<Self>) {
        loop {
            tokio::time::sleep(LOOK_EVERY * 4).await;
            let pods = lock(&self.observer.seen).log.snapshot().pods();
            let places: BTreeSet<_> = pods.iter().map(|pod| (pod.namespace(), &pod.spec.node_name)).collect();
            for (namespace, node) in places.into_iter().filter(|(_, node)| !node.is_empty()) {
                if self.require(Ability::PodFaults).is_ok() {
                    // The next fault on this node tries again, and reports the error.
                    let _ = self.helper_on(namespace, node).await;
                }
            }
        }
    }
}
