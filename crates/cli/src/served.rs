//! Finds the kinds of manifests in a cluster, and leaves out the objects of kinds that it does not serve.

use api::manifest::Object;
use client::dynamic::ApiResource;
use client::objects::ApplyOptions;
use client::{Client, Resource};
use console::error::CliError;
use console::print;
use serde_json::Value;

use crate::any_object::AnyObject;
use crate::commands::apply::send;
use crate::exports;
use crate::kinds::Kind;
use crate::manifests::{Body, Manifest, nothing_changed};

/// A manifest of a kind that the cluster serves.
#[derive(Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) manifest: &'a Manifest,
    pub(crate) kind: Kind,
    /// The object of the manifest.
    pub(crate) object: AnyObject,
    /// Whether earlier manifests may decide about it: the class of a volume, or the account or the limits of a pod. A dry run does
    /// not see those.
    needs_earlier: bool,
}

impl Entry<'_> {
    /// Such as "deployment.apps/web".
    pub(crate) fn output_name(&self) -> String {
        self.kind.output_name(self.object.name())
    }

    /// Sends the object, or a version of it, as [`send`] does. A dry run does not fail for lack of a class, an account or a limit
    /// range that an earlier manifest makes.
    pub(crate) async fn send(
        &self,
        client: &Client,
        object: AnyObject,
        before: Option<&AnyObject>,
        options: &ApplyOptions,
    ) -> Result<(AnyObject, Vec<String>), CliError> {
        let assumed = (options.dry_run && self.needs_earlier).then(|| object.clone());
        match (send(client, object, before, options).await, assumed) {
            (Err(error), Some(object))
                if error.invalid_field.as_deref() == Some("spec.storageClassName")
                    || error.cause == console::error::Cause::NotAdmitted =>
            {
                Ok((object, Vec::new()))
            }
            (sent, _) => sent,
        }
    }
}

/// Whether these are a class, and a volume of that class and its driver.
fn is_class_of(class: &AnyObject, volume: &AnyObject) -> bool {
    let (Some(Object::StorageClass(given)), Some(Object::PersistentVolume(volume))) =
        (class.as_typed(), volume.as_typed())
    else {
        return false;
    };
    volume.spec.as_ref().is_some_and(|spec| {
        spec.storage_class_name == class.name()
            && spec.csi.as_ref().is_some_and(|source| source.driver == given.provisioner)
    })
}

/// The manifests for one cluster.
#[derive(Debug, Default)]
pub(crate) struct Served<'a> {
    /// Namespaces first, and otherwise in the order of the files.
    pub(crate) entries: Vec<Entry<'a>>,
    /// A line for each object that is left out.
    skipped: Vec<String>,
}

impl<'a> Served<'a> {
    /// Asks the cluster for its kinds if a manifest needs that.
    pub(crate) async fn find(client: &Client, given: impl IntoIterator<Item = &'a Manifest>) -> Result<Self, CliError> {
        let given: Vec<_> = given.into_iter().collect();
        let is_any_untyped =
            given.iter().any(|given| given.object().is_none_or(|object| matches!(object, Object::Endpoints(_))));
        let resources = if is_any_untyped { ApiResource::all(client).await? } else { Vec::new() };
        let (mut served, mut mistakes) = (Self::default(), Vec::new());
        for manifest in given {
            let document = match &manifest.body {
                Body::Typed(document) => {
                    served.add_typed(manifest, &document.object, &resources)?;
                    continue;
                }
                Body::Untyped(document) => document,
            };
            let is_its_own = |resource: &&ApiResource| {
                (resource.api_version(), resource.kind()) == (document.api_version(), document.kind())
            };
            match resources.iter().find(is_its_own).filter(|resource| resource.supports("apply")) {
                Some(resource) => {
                    mistakes.extend(document.mistakes(&manifest.file).iter().map(ToString::to_string));
                    let json = as_request(document.json.clone(), resource, manifest.namespace.as_deref());
                    let object = AnyObject::Dynamic(json.into());
                    let kind = Kind::Dynamic(resource.clone());
                    served.entries.push(Entry { manifest, kind, object, needs_earlier: false });
                }
                None => served.skipped.push(manifest.located("", &document.why_left_out())),
            }
        }
        served.entries.sort_by_key(|entry| !entry.kind.is_namespace());
        if mistakes.is_empty() { Ok(served) } else { Err(nothing_changed(mistakes)) }
    }

    /// The same for manifests that are to be written. Exported objects are [adapted](exports::adapt) to the cluster.
    pub(crate) async fn for_writing(client: &Client, given: &'a [Manifest]) -> Result<Self, CliError> {
        let (served, warnings) = Self::find(client, given).await?.adapt(client).await?;
        print::warnings(&warnings);
        Ok(served)
    }

    /// Adapts the exported objects, and returns the warnings about that.
    pub(crate) async fn adapt(mut self, client: &Client) -> Result<(Self, Vec<String>), CliError> {
        let mut warnings = Vec::new();
        self.entries = Box::pin(exports::adapt(client, self.entries, &mut warnings)).await?;
        Ok((self, warnings))
    }

    /// Endpoints have a message, but only the service `Objects` writes them.
    fn add_typed(&mut self, manifest: &'a Manifest, object: &Object, served: &[ApiResource]) -> Result<(), CliError> {
        let resource = Resource::of_kind(object.kind().kind).expect("invariant: every message is a resource");
        let (kind, object) = if resource == Resource::Endpoints {
            let own = served.iter().find(|own| own.is_named("endpoints"));
            let own = own.ok_or_else(|| client::Error::NotServed("endpoints".to_owned()))?;
            let json = as_request(serde_json::to_value(object)?, own, manifest.namespace.as_deref());
            (Kind::Dynamic(own.clone()), AnyObject::Dynamic(json.into()))
        } else {
            (Kind::Typed(resource), AnyObject::Typed(object.clone()))
        };
        let admits = |kind: &Kind| {
            domain::admission::KINDS.iter().any(|one| domain::ObjectKind::Stored(*one).word() == kind.word())
        };
        let needs_earlier = match resource {
            Resource::Volume => self.entries.iter().any(|earlier| is_class_of(&earlier.object, &object)),
            Resource::Pod => self.entries.iter().any(|earlier| admits(&earlier.kind)),
            _ => false,
        };
        self.entries.push(Entry { manifest, kind, object, needs_earlier });
        Ok(())
    }

    /// Names the skipped objects, for verbs that do their work without them.
    pub(crate) fn print_skipped(&self) {
        self.skipped.iter().for_each(|line| print::note(format!("warning: {line}")));
    }

    /// The error that names the skipped objects, if there are any.
    pub(crate) fn check_skipped(self) -> Result<(), CliError> {
        let count = match self.skipped.len() {
            0 => return Ok(()),
            1 => "1 object was".to_owned(),
            count => format!("{count} objects were"),
        };
        Err(CliError { details: self.skipped, ..CliError::refused(format!("{count} skipped")) })
    }
}

/// The fields of `metadata` that only servers write.
pub(crate) const SERVER_METADATA: [&str; 7] = [
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "managedFields",
    "resourceVersion",
    "uid",
];

/// An object with its namespace, and without the fields that servers write: the output of `get` can be applied again.
pub(crate) fn as_request(mut json: Value, resource: &ApiResource, namespace: Option<&str>) -> Value {
    if let Value::Object(fields) = &mut json {
        fields.remove("status");
    }
    if let Some(Value::Object(metadata)) = json.get_mut("metadata") {
        metadata.retain(|field, _| !SERVER_METADATA.contains(&field.as_str()));
        if !resource.is_namespaced() {
            metadata.remove("namespace");
        } else if metadata.get("namespace").is_none_or(|own| own.is_null() || own == "") {
            metadata.insert("namespace".to_owned(), namespace.unwrap_or("default").into());
        }
    }
    json
}
