//! Reads an object, changes it, and writes it back. If somebody else has changed it meanwhile, it is read again, so no
//! change is lost.

use api::manifest::{self, Object};
use api::v1;
use api::v1::nodes_client::NodesClient;
use api::v1::pods_client::PodsClient;
use client::objects::{self, ApplyOptions};
use client::{Client, Resource, change, request_id_or_new};
use serde_json::{Value, json};

use crate::error::CliError;

/// How often a change is repeated because somebody else has changed the object meanwhile.
pub(crate) const CONFLICTS_MAX: usize = 15;

/// An object of the cluster that a verb changes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredObject<'a> {
    pub(crate) client: &'a Client,
    pub(crate) resource: Resource,
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
    pub(crate) request_id: Option<&'a String>,
}

impl StoredObject<'_> {
    /// Changes the object. Returns whether that made a difference.
    pub(crate) async fn modify(
        &self,
        mut change: impl FnMut(&mut Value) -> Result<(), CliError>,
    ) -> Result<bool, CliError> {
        let mut conflicts = 0;
        loop {
            let (_, object) = objects::get(self.client, self.resource, self.namespace, self.name).await?;
            let before = serde_json::to_value(&object)?;
            let mut after = before.clone();
            change(&mut after)?;
            if after == before {
                return Ok(false);
            }
            match self.put(&object, &before, &after).await {
                Err(error) if error.is_conflict() && conflicts < CONFLICTS_MAX => conflicts += 1,
                result => return result.map(|()| true),
            }
        }
    }

    async fn put(&self, object: &Object, before: &Value, after: &Value) -> Result<(), CliError> {
        let version = object.metadata().map_or("", |metadata| &metadata.resource_version);
        let expected_revision = version.parse().ok();
        if matches!(self.resource, Resource::Pod | Resource::Node) {
            return self.put_metadata(before, after, expected_revision).await;
        }
        let changed = parse(after)?;
        if (changed.kind(), changed.namespace(), changed.name()) != (object.kind(), object.namespace(), object.name()) {
            return Err(CliError::refused("the kind, namespace and name of an object cannot be changed"));
        }
        let options =
            ApplyOptions { request_id: self.request_id.cloned(), ..ApplyOptions::default() }.changing(object, &changed);
        objects::apply(self.client, changed, &options).await?;
        Ok(())
    }

    /// Writes labels, annotations and finalizers: users can change nothing else of pods and nodes.
    async fn put_metadata(
        &self,
        before: &Value,
        after: &Value,
        expected_revision: Option<u64>,
    ) -> Result<(), CliError> {
        let without_metadata = |object: &Value| {
            let mut object = object.clone();
            if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
                metadata.remove("labels");
                metadata.remove("annotations");
                if self.resource == Resource::Pod {
                    metadata.remove("finalizers");
                }
            }
            object
        };
        if without_metadata(before) != without_metadata(after) {
            let word = self.resource.word();
            let more = if self.resource == Resource::Pod { ", and its finalizers" } else { "" };
            return Err(CliError::refused(format!("only labels and annotations of a {word} can be changed{more}"))
                .hint(match self.resource {
                    Resource::Pod => "change the template of its set",
                    _ => "the agent sets the other fields of its node when it starts: holdfast agent --help",
                }));
        }
        let texts = |field: &str| -> Result<_, CliError> {
            let found = after.pointer(&format!("/metadata/{field}")).cloned().unwrap_or_else(|| json!({}));
            Ok(serde_json::from_value(found)?)
        };
        let request = v1::MarkRequest {
            namespace: self.namespace.to_owned(),
            name: self.name.to_owned(),
            labels: texts("labels")?,
            annotations: texts("annotations")?,
            request_id: request_id_or_new(self.request_id)?,
            expected_revision,
            finalizers: Some(v1::Finalizers {
                names: match after.pointer("/metadata/finalizers") {
                    Some(found) => serde_json::from_value(found.clone())?,
                    None => Vec::new(),
                },
            }),
        };
        if self.resource == Resource::Pod {
            change!(self.client, PodsClient.mark(request))?;
        } else {
            change!(self.client, NodesClient.mark(request))?;
        }
        Ok(())
    }

    pub(crate) fn output_name(&self) -> String {
        format!("{}/{}", self.resource.qualified_name(), self.name)
    }
}

/// Parses a changed object, with the same checks as a manifest.
fn parse(object: &Value) -> Result<Object, CliError> {
    if object.is_null() {
        return Err(CliError::refused("the change removes the whole object"));
    }
    manifest::parse_json(object).map_err(|errors| {
        let mistakes = errors.iter().map(|error| format!("{}: {}", error.path, error.message));
        CliError::refused(format!("the changed object is invalid: {}", mistakes.collect::<Vec<_>>().join("; ")))
    })
}
