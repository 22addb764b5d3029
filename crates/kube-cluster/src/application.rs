//! The pod from which the application connects.

use console::error::CliError;
use runner::ClientPods;
use runner::client_pods::{add_resources, restrict};
use scenario::model_load::CLIENTS_LABEL;
use serde_json::json;
use timeline::{Key, ObjectKind, StoredKind};

use crate::KubeCluster;
use crate::inventory::RUN_LABEL;
use crate::requests::Collection;

pub(crate) const CONTAINER: &str = "client";

impl KubeCluster {
    pub(crate) async fn create_application(&self, wanted: ClientPods<'_>) -> Result<(), CliError> {
        let application =
            wanted.application.ok_or_else(|| CliError::refused("a load with `image` works only in a local cluster"))?;
        let (namespace, name) = (wanted.namespace, format!("load-{}", wanted.load));
        if self.observer.snapshot()?.pod(&Key::new(namespace, &name)).is_some() {
            return Ok(());
        }
        let pods = Collection::of(ObjectKind::Pod, namespace);
        if self.is_outside(&pods) {
            let metadata = json!({"name": namespace, "labels": application.namespace_labels});
            self.apply_objects(vec![json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})], "")
                .await?;
        }
        let (objects, own) = (self.observer.snapshot()?, json!({CLIENTS_LABEL: wanted.load}));
        if objects
            .keys(ObjectKind::Stored(StoredKind::NetworkPolicy))
            .iter()
            .any(|key| key.namespace.as_str() == namespace)
        {
            let policy = wanted.egress_policy(&json!({"name": name, "labels": own}));
            self.apply_objects(vec![policy], namespace).await?;
        }
        let image = wanted.image.unwrap_or(&self.options.helper_image);
        let has_image =
            |pod: &timeline::Pod| pod.namespace() == namespace && pod.containers().any(|one| one.image == image);
        let model = objects
            .pods()
            .into_iter()
            .find(has_image)
            .and_then(|pod| objects.json(ObjectKind::Pod, &pod.key))
            .unwrap_or_default();
        let container = json!({"name": CONTAINER, "image": image, "imagePullPolicy": "IfNotPresent",
            "command": wanted.idle_command()});
        let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": application.labels},
            "spec": {"terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false,
                "imagePullSecrets": model["spec"]["imagePullSecrets"], "containers": [container]}});
        pod["metadata"]["labels"][CLIENTS_LABEL] = wanted.load.into();
        pod["metadata"]["labels"][RUN_LABEL] = self.id.as_str().into();
        // Pod Security or a quota may refuse the plain pod.
        if self.api.create(&pods, &pod, true).await.is_err_and(|error| error.has_code(403)) {
            restrict(&mut pod["spec"]);
            add_resources(&mut pod["spec"]);
        }
        self.api.create(&pods, &pod, false).await?;
        Ok(self.observer.refresh(&pods).await.map(drop)?)
    }
}
