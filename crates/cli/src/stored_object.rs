//! Reads an object, changes it, and writes it back. If somebody else has changed it meanwhile, it is read again, so no
//! change is lost.

use api::manifest::{self, Object};
use api::v1;
use api::v1::nodes_client::NodesClient;
use api::v1::pods_client::PodsClient;
use client::dynamic::{self, ApiResource, DynamicObject, Patch, WriteOptions};
use client::objects::ApplyOptions;
use client::{Client, Resource, change, request_id_or_new};
use console::error::CliError;
use console::print;
use serde_json::{Value, json};

use crate::any_object::{self, AnyObject};
use crate::commands::apply::send;
use crate::kinds::Kind;
use crate::merge::is_changed;

/// How often a change is repeated because somebody else has changed the object meanwhile.
pub(crate) const CONFLICTS_MAX: usize = 15;

/// The fields of `metadata` that users can change.
const CHANGEABLE_METADATA: [&str; 4] = ["labels", "annotations", "finalizers", "ownerReferences"];

/// An object of the cluster that a verb changes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredObject<'a> {
    pub(crate) client: &'a Client,
    pub(crate) kind: &'a Kind,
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
            let (revision, object) = any_object::get(self.client, self.kind, self.namespace, self.name).await?;
            let before = serde_json::to_value(&object)?;
            let mut after = before.clone();
            change(&mut after)?;
            if after == before {
                return Ok(false);
            }
            let written = match &object {
                AnyObject::Typed(Object::Pod(_) | Object::Node(_)) => {
                    self.put_metadata(&before, &after, revision).await.map(|()| true)
                }
                AnyObject::Typed(object) => self.put(object, &after).await,
                AnyObject::Dynamic(object) => self.replace(object, after).await,
            };
            match written {
                Err(error) if error.is_conflict() && conflicts < CONFLICTS_MAX => conflicts += 1,
                result => return result,
            }
        }
    }

    /// Patches the object on the server, with the merge keys of its kind. Returns whether that made a difference.
    pub(crate) async fn patch(
        &self,
        resource: &ApiResource,
        patch: &Patch,
        expected_revision: Option<u64>,
    ) -> Result<bool, CliError> {
        let options = WriteOptions { expected_revision, request_id: self.request_id.cloned(), dry_run: false };
        let changed = dynamic::patch(self.client, resource, self.namespace, self.name, patch, &options).await;
        let changed = changed.map_err(|error| self.kind.error_about(self.name, error))?;
        print::warnings(&changed.warnings);
        Ok(changed.is_changed)
    }

    /// Returns whether the server has found a difference.
    async fn replace(&self, object: &DynamicObject, mut after: Value) -> Result<bool, CliError> {
        if let Some(Value::Object(metadata)) = after.get_mut("metadata").filter(|_| self.kind.is_namespaced()) {
            metadata.entry("namespace").or_insert_with(|| object.namespace().into());
        }
        let identity = ["/apiVersion", "/kind", "/metadata/namespace", "/metadata/name"];
        if identity.iter().any(|field| after.pointer(field) != object.json().pointer(field)) {
            return Err(renamed());
        }
        let options =
            WriteOptions { expected_revision: object.revision(), request_id: self.request_id.cloned(), dry_run: false };
        let changed = dynamic::apply(self.client, &after.into(), &options).await?;
        print::warnings(&changed.warnings);
        Ok(changed.is_changed)
    }

    /// Returns whether the server has found a difference.
    async fn put(&self, object: &Object, after: &Value) -> Result<bool, CliError> {
        let changed = parse(after)?;
        if (changed.kind(), changed.namespace(), changed.name()) != (object.kind(), object.namespace(), object.name()) {
            return Err(renamed());
        }
        // Only the change is warned of.
        let (mut warnings, known) = (manifest::warnings(&changed), manifest::warnings(object));
        warnings.retain(|warning| !known.contains(warning));
        let (before, changed) = (AnyObject::Typed(object.clone()), AnyObject::Typed(changed));
        let options = ApplyOptions { request_id: self.request_id.cloned(), ..ApplyOptions::default() };
        let (stored, of_server) = send(self.client, changed, Some(&before), &options).await?;
        print::warnings(&[warnings, of_server].concat());
        is_changed(&before, &stored)
    }

    /// Writes labels, annotations, finalizers and owners: users can change nothing else of pods and nodes. The object was read at
    /// `revision`.
    async fn put_metadata(&self, before: &Value, after: &Value, revision: u64) -> Result<(), CliError> {
        let is_pod = *self.kind == Kind::Typed(Resource::Pod);
        let without_metadata = |object: &Value| {
            let mut object = object.clone();
            if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
                metadata.retain(|field, _| !CHANGEABLE_METADATA.contains(&field.as_str()));
            }
            object
        };
        if without_metadata(before) != without_metadata(after) {
            let word = self.kind.word();
            let message =
                format!("only labels and annotations of a {word} can be changed, and its finalizers and owners");
            return Err(CliError::refused(message).hint(match is_pod {
                true => "change the template of its set or workload, or delete the pod and create it again",
                false => "the agent sets the other fields of its node when it starts: holdfast agent --help",
            }));
        }
        let differs = |field: &str| before["metadata"][field] != after["metadata"][field];
        // The call Mark has no field for these.
        if differs("ownerReferences") || (!is_pod && differs("finalizers")) {
            let resource = ApiResource::find(self.client, self.kind.name()).await?;
            let patch = Patch::Merge(metadata_patch(&before["metadata"], &after["metadata"]));
            return self.patch(&resource, &patch, Some(revision)).await.map(drop);
        }
        let expected_revision = before["metadata"]["resourceVersion"].as_str().and_then(|version| version.parse().ok());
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
            finalizers: match after.pointer("/metadata/finalizers") {
                _ if !is_pod => None,
                Some(found) => Some(v1::Finalizers { names: serde_json::from_value(found.clone())? }),
                None => Some(v1::Finalizers::default()),
            },
        };
        if is_pod {
            print::warnings(&change!(self.client, PodsClient.mark(request))?.warnings);
        } else {
            print::warnings(&change!(self.client, NodesClient.mark(request))?.warnings);
        }
        Ok(())
    }

    pub(crate) fn output_name(&self) -> String {
        self.kind.output_name(self.name)
    }
}

/// The merge patch that makes the changeable fields of `before` as they are in `after`.
fn metadata_patch(before: &Value, after: &Value) -> Value {
    let mut patch = json!({});
    for field in CHANGEABLE_METADATA.into_iter().filter(|field| before[field] != after[field]) {
        patch[field] = after[field].clone();
        if let (Value::Object(former), Value::Object(entries)) = (&before[field], &mut patch[field]) {
            for key in former.keys() {
                entries.entry(key).or_insert(Value::Null);
            }
        }
    }
    json!({"metadata": patch})
}

fn renamed() -> CliError {
    CliError::refused("the kind, namespace and name of an object cannot be changed")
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
