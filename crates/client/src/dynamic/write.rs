//! Applies, patches and deletions.

use std::sync::Arc;

use messages::v1;
use messages::v1::objects_client::ObjectsClient;
use serde_json::Value;

use super::{ApiResource, DynamicObject, get};
use crate::change;
use crate::connection::{Client, request_id_or_new};
use crate::error::Error;
use crate::typed::CONFLICTS_MAX;

/// The options of every change.
#[derive(Clone, Debug, Default)]
pub struct WriteOptions {
    /// Checked only.
    pub dry_run: bool,
    /// Refused if the object was changed after this revision. 0 means that it must not exist.
    pub expected_revision: Option<u64>,
    /// The id of the request; a new one if there is none.
    pub request_id: Option<String>,
}

/// The result of an apply or a patch.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Changed {
    /// The object after the change.
    pub object: DynamicObject,
    /// Whether the object is new.
    pub is_created: bool,
    /// Whether the object is new, or differs from the former one.
    pub is_changed: bool,
    /// Sentences about the parts of the object that have no effect.
    pub warnings: Vec<String>,
}

impl Changed {
    fn from_wire(reply: v1::ChangeObjectReply) -> Result<Self, Error> {
        let object = DynamicObject::from_wire(reply.object, &Arc::default())?;
        Ok(Self { object, is_created: reply.created, is_changed: reply.changed, warnings: reply.warnings })
    }
}

/// Creates an object, or replaces it. To change one that was read, use [`update`].
///
/// # Errors
/// As [`Client::change`]; [`Error::is_conflict`] if the object was changed after `expected_revision`.
pub async fn apply(client: &Client, object: &DynamicObject, options: &WriteOptions) -> Result<Changed, Error> {
    let request = v1::ApplyObjectRequest {
        json: object.json().to_string(),
        request_id: request_id_or_new(options.request_id.as_ref())?,
        expected_revision: options.expected_revision,
        dry_run: options.dry_run,
    };
    Changed::from_wire(change!(client, ObjectsClient.apply(request))?)
}

/// Reads an object, lets `change` change its JSON, and writes it. If somebody else changes the object meanwhile, it all begins again.
///
/// # Errors
/// As [`get`] and [`apply`].
pub async fn update(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
    mut change: impl FnMut(&mut Value),
) -> Result<Changed, Error> {
    let mut conflicts = 0;
    loop {
        let object = get(client, resource, namespace, name).await?;
        let options = WriteOptions { expected_revision: object.revision(), ..WriteOptions::default() };
        let mut json = object.into_json();
        change(&mut json);
        match apply(client, &json.into(), &options).await {
            Err(error) if error.is_conflict() && conflicts < CONFLICTS_MAX => conflicts += 1,
            applied => return applied,
        }
    }
}

/// A change of a part of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Patch {
    /// Maps are merged, and lists are replaced (RFC 7386).
    Merge(Value),
    /// Maps are merged, and so are lists whose elements have a key, such as containers.
    Strategic(Value),
    /// A list of operations (RFC 6902).
    Json(Value),
}

/// Patches an object. The server applies the patch to the newest object, so other clients cause no conflict.
///
/// # Errors
/// As [`apply`]; [`Error::is_not_found`] if there is no object of this name.
pub async fn patch(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
    patch: &Patch,
    options: &WriteOptions,
) -> Result<Changed, Error> {
    let (r#type, patch) = match patch {
        Patch::Merge(patch) => ("merge", patch),
        Patch::Strategic(patch) => ("strategic", patch),
        Patch::Json(patch) => ("json", patch),
    };
    let request = v1::PatchObjectRequest {
        api_version: resource.api_version().to_owned(),
        kind: resource.kind().to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        r#type: r#type.to_owned(),
        patch: patch.to_string(),
        request_id: request_id_or_new(options.request_id.as_ref())?,
        expected_revision: options.expected_revision,
        dry_run: options.dry_run,
    };
    Changed::from_wire(change!(client, ObjectsClient.patch(request))?)
}

/// The effect of a deletion on the objects that the deleted one owns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Propagation {
    /// They are deleted after it.
    #[default]
    Background,
    /// They are deleted before it.
    Foreground,
    /// They stay.
    Orphan,
}

/// How an object is deleted.
#[derive(Clone, Debug, Default)]
pub struct DeleteOptions {
    /// The effect on the objects that it owns.
    pub propagation: Propagation,
    /// How long a pod may take to stop.
    pub grace_period_seconds: Option<i64>,
    /// Whether the caller asserts that the pod's processes are dead.
    pub force: bool,
    /// The options of every change.
    pub write: WriteOptions,
}

/// The result of a deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Deleted {
    /// Whether the object is gone already. Otherwise it stays until it has stopped and has no finalizers.
    pub is_gone: bool,
    /// Sentences about the consequences.
    pub warnings: Vec<String>,
}

/// Deletes an object.
///
/// # Errors
/// As [`patch`].
pub async fn delete(
    client: &Client,
    resource: &ApiResource,
    namespace: &str,
    name: &str,
    options: &DeleteOptions,
) -> Result<Deleted, Error> {
    let propagation = match options.propagation {
        Propagation::Background => "Background",
        Propagation::Foreground => "Foreground",
        Propagation::Orphan => "Orphan",
    };
    let request = v1::DeleteObjectRequest {
        api_version: resource.api_version().to_owned(),
        kind: resource.kind().to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        propagation: propagation.to_owned(),
        grace_period_seconds: options.grace_period_seconds,
        force: options.force,
        request_id: request_id_or_new(options.write.request_id.as_ref())?,
        expected_revision: options.write.expected_revision,
        dry_run: options.write.dry_run,
    };
    let reply = change!(client, ObjectsClient.delete(request))?;
    Ok(Deleted { is_gone: reply.gone, warnings: reply.warnings })
}
