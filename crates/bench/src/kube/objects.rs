//! The objects that the benchmarks write, their paths, and the few fields that are read back.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use serde::Deserialize;
use serde_json::json;

use super::Connection;

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const SERVED_WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);
const PAYLOAD_BYTES: usize = 256;

/// The kinds that are written in large numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    ConfigMap,
    /// The custom resource of [`define_widgets`].
    Widget,
    /// A pod that no node takes.
    Pod,
}

/// An object, or a page of a list.
#[derive(Debug, Deserialize)]
pub(crate) struct Object {
    pub(crate) metadata: Metadata,
    #[serde(default)]
    pub(crate) items: Vec<Object>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) name: String,
    pub(crate) resource_version: String,
    pub(crate) r#continue: String,
}

impl Object {
    pub(crate) fn decode(body: &[u8]) -> Result<Self> {
        serde_json::from_slice(body).context("decoding a response")
    }
}

impl Kind {
    pub(crate) const fn plural(self) -> &'static str {
        match self {
            Self::ConfigMap => "config maps",
            Self::Widget => "custom resources",
            Self::Pod => "pods",
        }
    }

    pub(crate) fn collection(self, namespace: &str) -> String {
        match self {
            Self::ConfigMap => format!("/api/v1/namespaces/{namespace}/configmaps"),
            Self::Widget => format!("/apis/{}/v1/namespaces/{namespace}/widgets", group(namespace)),
            Self::Pod => format!("/api/v1/namespaces/{namespace}/pods"),
        }
    }

    /// The body that creates the object of this number.
    pub(crate) fn manifest(self, namespace: &str, number: u32) -> String {
        let metadata = json!({"name": name(number), "labels": {"app": "bench"}});
        let content = json!({"payload": "x".repeat(PAYLOAD_BYTES), "value": "0"});
        let object = match self {
            Self::ConfigMap => json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": content}),
            Self::Widget => {
                let version = format!("{}/v1", group(namespace));
                json!({"apiVersion": version, "kind": "Widget", "metadata": metadata, "spec": content})
            }
            Self::Pod => json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {
                "nodeSelector": {"holdfast.example/bench": "no-node"},
                // Otherwise Kubernetes adds a volume, and its lists are longer.
                "automountServiceAccountToken": false,
                "containers": [{
                    "name": "main",
                    "image": "pause",
                    "ports": [{"name": "http", "containerPort": 8080}],
                    "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
                }],
            }}),
        };
        object.to_string()
    }

    /// The merge patch that sets one field.
    pub(crate) fn patch(self, value: u32) -> String {
        match self {
            Self::ConfigMap => format!(r#"{{"data":{{"value":"{value}"}}}}"#),
            Self::Widget => format!(r#"{{"spec":{{"value":"{value}"}}}}"#),
            Self::Pod => format!(r#"{{"metadata":{{"labels":{{"value":"{value}"}}}}}}"#),
        }
    }
}

pub(crate) fn name(number: u32) -> String {
    format!("bench-{number}")
}

/// The path of the definition that [`define_widgets`] creates.
pub(crate) fn definition(namespace: &str) -> String {
    format!("{DEFINITIONS}/widgets.{}", group(namespace))
}

/// Defines a custom resource with a schema and a status, and waits until it is served.
pub(crate) async fn define_widgets(connection: &Connection, namespace: &str) -> Result<()> {
    let group = group(namespace);
    let schema = json!({"type": "object", "properties": {
        "spec": {"type": "object", "properties": {"payload": {"type": "string"}, "value": {"type": "string"}}},
        "status": {"type": "object", "properties": {"checkedAt": {"type": "string"}}},
    }});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("widgets.{group}")},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"plural": "widgets", "singular": "widget", "kind": "Widget"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": schema},
                "subresources": {"status": {}},
            }],
        },
    });
    connection.call(Method::POST, DEFINITIONS, definition.to_string()).await?;
    let began_at = Instant::now();
    while connection.find(&Kind::Widget.collection(namespace)).await?.is_none() {
        ensure!(began_at.elapsed() < SERVED_WITHIN, "widgets.{group} is not served after {SERVED_WITHIN:?}");
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Definitions belong to the whole cluster, so each namespace has a group of its own.
fn group(namespace: &str) -> String {
    format!("{namespace}.holdfast.example")
}
