//! The object that a write asks for: the body or the patched object, with defaults, the fields of the server, and its managers.

use super::refusal::cause;
use super::typed::CLAIMS;
use super::{Class, Content, Live, Part, Planning, Refusal, Subject, UnknownFields, copy};
use crate::custom::DEFINITION;
use crate::json::{elements, put, take, text};
use crate::{metadata, objects, stored_kinds};
use api::patch::{PatchError, PatchKind, patched};
use api::time::format_ms;
use domain::ObjectKind;
use domain::record::Value as Typed;
use schema::managed::{self, ApplyError, Manager, Scaling};
use schema::validation::Cause;
use schema::{Message, ObjectType, defaults};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The metadata that only the server sets.
const SERVER_FIELDS: [&str; 7] = [
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "selfLink",
];

pub(super) fn bad_request(message: impl Into<String>) -> Refusal {
    Refusal::new(Class::BadRequest, message)
}

impl Planning<'_> {
    /// The object after the write.
    pub(super) fn desired(&self, now_ms: u64, warnings: &mut Vec<String>) -> Result<Value, Refusal> {
        let resource = &self.write.resource;
        if self.live.is_none() && !self.may_create() {
            return Err(Refusal::not_found(resource, &self.key.name));
        }
        let time = format_ms(now_ms - now_ms % 1_000);
        let manager = self.manager(&time);
        let mut object = self.given(manager.as_ref(), warnings)?;
        self.check_values(&object)?;
        if self.write.is_of_kubernetes() && !resource.is_custom() {
            self.fill_declared(&mut object);
        } else {
            resource.object_type().fill_defaults(&mut object).map_err(|why| bad_request(why.to_string()))?;
        }
        self.check_values(&object)?;
        self.check_deletion_fields(&object)?;
        if self.write.is_of_kubernetes() {
            drop_repeated_owners(&mut object, warnings);
        }
        match &self.live {
            Some(live) => self.carry_over(&mut object, live, warnings),
            None => self.clear_for_creation(&mut object),
        }
        self.record_manager(&mut object, manager.as_ref())?;
        if self.write.part == Part::Object && !resource.is_custom() {
            self.assign(&mut object);
        }
        if let Some(former) = self.former() {
            managed::keep_times(former, &mut object);
        }
        if self.kind == ObjectKind::Stored(DEFINITION) {
            object["status"] = super::definition::status(self.state, &self.key, &object, &time);
        }
        Ok(object)
    }

    /// Refuses an update that would begin a deletion.
    fn check_deletion_fields(&self, object: &Value) -> Result<(), Refusal> {
        // Kubernetes resets these fields in a write of the status, wherever it resets the owners.
        let is_written = self.write.part == Part::Object
            || managed::status_metadata(self.write.resource.object_type()).contains(&"ownerReferences");
        let former = self.former().filter(|_| self.write.is_of_kubernetes() && is_written);
        for field in ["deletionTimestamp", "deletionGracePeriodSeconds"] {
            let given = &object["metadata"][field];
            if !given.is_null() && former.is_some_and(|former| former["metadata"]["deletionTimestamp"].is_null()) {
                let why = format!("Invalid value: {given}: field is immutable");
                return Err(self.invalid(vec![cause(format!("metadata.{field}"), why)]));
            }
        }
        Ok(())
    }

    /// The manager of the written fields, at this time.
    fn manager<'a>(&'a self, time: &'a str) -> Option<Manager<'a>> {
        let subresource = match self.write.part {
            Part::Object => "",
            Part::Status => "status",
            Part::Scale => "scale",
        };
        let name = self.write.manager.as_deref()?;
        Some(Manager { name, api_version: &self.write.resource.row.api_version, subresource, time })
    }

    /// Removes the parts of a new object that only the server sets.
    fn clear_for_creation(&self, object: &mut Value) {
        if !self.is_status_a_field() {
            take(object, "status");
        }
        for field in SERVER_FIELDS {
            take(&mut object["metadata"], field);
        }
    }

    /// Adds the defaults of a built-in kind that the manager of the write owns.
    fn fill_declared(&self, object: &mut Value) {
        defaults::fill_declared(object);
        // An account of a wrong type, as gRPC may store it, is not rendered. Such a pod must stay editable.
        let lacks_account =
            |pod: &Value| self.kind == ObjectKind::Pod && text(&pod["spec"]["serviceAccountName"]).is_empty();
        if lacks_account(object) && self.rendered().is_some_and(|pod| lacks_account(&pod)) {
            defaults::fill(object);
        }
        let counts_templates = |set: &Value| set["metadata"]["annotations"][defaults::TEMPLATE_GENERATION].is_string();
        if self.kind == ObjectKind::DaemonSet
            && self.write.part == Part::Object
            && self.former().is_none_or(counts_templates)
            && !counts_templates(object)
        {
            object["metadata"]["annotations"][defaults::TEMPLATE_GENERATION] = "0".into();
        }
    }

    /// The object with which an update is compared. Kubernetes takes the claim templates of a set for changed if a size in them is
    /// not in its canonical form.
    fn former_for_managers(&self, object: &Value) -> Option<Cow<'_, Value>> {
        let sizes = |set: &Value| -> Vec<Value> {
            elements(&set["spec"][CLAIMS]).iter().map(|claim| claim["spec"]["resources"]["requests"].clone()).collect()
        };
        let mut former = Cow::Borrowed(self.former()?);
        if self.kind == ObjectKind::StatefulSet
            && self.write.content.sent().map(sizes).is_some_and(|sent| !sent.is_empty() && sent != sizes(object))
        {
            take(&mut former.to_mut()["spec"], CLAIMS);
        }
        Some(former)
    }

    /// Adds the values of a built-in kind that the server assigns, and no manager owns.
    fn assign(&self, object: &mut Value) {
        metadata::protect(&mut object["metadata"], self.write.resource.row.store);
        let Some(live) = &self.live else {
            if self.kind == ObjectKind::DaemonSet && self.write.is_of_kubernetes() {
                object["metadata"]["annotations"][defaults::TEMPLATE_GENERATION] = "1".into();
            }
            return defaults::fill(object);
        };
        if self.kind == ObjectKind::Job && !self.write.is_of_kubernetes() {
            defaults::keep_generated_selector(object, &live.normal);
        }
        defaults::after_update(object, &live.normal);
        self.keep_spelling_of_claims(object, live);
    }

    /// Brings `metadata.managedFields` up to date.
    fn record_manager(&self, object: &mut Value, manager: Option<&Manager<'_>>) -> Result<(), Refusal> {
        match (manager, &self.write.content) {
            // As in Kubernetes, nobody owns the fields that a webhook sets.
            _ if self.mutated.is_some() && self.write.part != Part::Scale => {}
            // Server-side apply has recorded its manager already.
            (_, Content::Apply { .. }) if self.mutated.is_none() => {}
            (Some(manager), _) if self.write.part == Part::Scale => self.scaling(object).update(object, manager),
            (Some(manager), _) => managed::update(
                self.former_for_managers(object).as_deref(),
                object,
                self.write.resource.object_type(),
                manager,
            )
            .map_err(bad_request)?,
            (None, _) => {
                let former = self.former().map_or(&Value::Null, |former| &former["metadata"]);
                copy(former, &mut object["metadata"], "managedFields");
            }
        }
        Ok(())
    }

    /// Whether `status` is written with the rest of the object, as in a custom resource without that subresource.
    pub(super) fn is_status_a_field(&self) -> bool {
        self.write.resource.custom().is_some_and(|custom| !custom.version().has_status)
    }

    /// Whether the write creates an object that does not exist.
    fn may_create(&self) -> bool {
        match (&self.write.content, self.kind) {
            _ if self.write.part != Part::Object => false,
            (Content::Create(..) | Content::Upsert(_) | Content::Apply { .. }, _) => true,
            (Content::Replace(_), ObjectKind::Stored(kind)) => stored_kinds::row(kind).is_created_by_replace,
            (Content::Replace(_), kind) => kind == ObjectKind::Service,
            (Content::Patch(..) | Content::Delete(_) | Content::Evict(_), _) => false,
        }
    }

    /// The whole object that the client has sent, or that its patch leads to, normalized.
    fn given(&self, manager: Option<&Manager<'_>>, warnings: &mut Vec<String>) -> Result<Value, Refusal> {
        let resource = &self.write.resource;
        let is_scale = self.write.part == Part::Scale;
        let message = if is_scale {
            Message::find("autoscaling/v1", "Scale").expect("invariant: the table has it").into()
        } else {
            resource.object_type()
        };
        let mut given = match (self.mutated, &self.write.content) {
            (Some(object), _)
            | (_, Content::Create(object, _) | Content::Replace(object) | Content::Upsert(object)) => object.clone(),
            (_, Content::Patch(PatchKind::Strategic | PatchKind::ApiServer, _))
                if resource.is_custom() && !is_scale =>
            {
                let why = "a custom resource takes no strategic merge patch: use the type merge or json";
                return Err(Refusal::new(Class::UnsupportedType, why));
            }
            (_, Content::Patch(kind, changes)) => {
                let object =
                    self.rendered().map(|whole| if is_scale { objects::scale(resource, &whole) } else { whole });
                patched(object.unwrap_or_default(), changes, *kind).map_err(|error| patch_refusal(&error, *kind))?
            }
            (_, Content::Apply { object, force }) => {
                let manager = manager.ok_or_else(|| bad_request("server-side apply needs a manager"))?;
                return self.applied(object, message, manager, *force);
            }
            (_, Content::Delete(_) | Content::Evict(_)) => unreachable!("invariant: a deletion asks for no object"),
        };
        self.adapt_export(&mut given);
        self.normalize(&mut given, message, warnings)?;
        if self.write.is_of_kubernetes() && self.mutated.is_none() {
            self.require_identity(&given)?;
        }
        self.identify(&mut given)?;
        self.check_version(&given)?;
        match &self.live {
            Some(live) if is_scale => {
                let mut object = live.normal.clone();
                self.scale(&mut object, &given)?;
                Ok(object)
            }
            _ => Ok(given),
        }
    }

    fn scaling(&self, scaled: &Value) -> Scaling {
        Scaling::new(self.former().unwrap_or(&Value::Null), scaled, self.write.resource.object_type())
    }

    /// Gives an object the replicas of a `Scale`.
    pub(super) fn scale(&self, object: &mut Value, scale: &Value) -> Result<(), Refusal> {
        let replicas = self.replicas_of(scale)?;
        match self.write.resource.custom().and_then(|custom| custom.version().scale.as_ref()) {
            Some(paths) => paths.write(object, replicas).map_err(|why| bad_request(why.to_string()))?,
            None => object["spec"]["replicas"] = replicas.into(),
        }
        Ok(())
    }

    fn replicas_of(&self, scale: &Value) -> Result<i64, Refusal> {
        match scale["spec"]["replicas"].as_i64().unwrap_or(0) {
            replicas if replicas < 0 => {
                let subject = Subject {
                    group: "autoscaling".to_owned(),
                    kind: "Scale".to_owned(),
                    name: self.key.name.to_string(),
                };
                Err(Refusal::invalid(
                    subject,
                    vec![cause("spec.replicas", format!("Invalid value: {replicas}: must not be negative"))],
                ))
            }
            replicas => Ok(replicas),
        }
    }

    /// The object after a server-side apply of `given`.
    fn applied(
        &self,
        given: &Value,
        message: ObjectType<'_>,
        manager: &Manager<'_>,
        force: bool,
    ) -> Result<Value, Refusal> {
        let resource = &self.write.resource;
        if text(&given["apiVersion"]).is_empty() || text(&given["kind"]).is_empty() {
            return Err(bad_request("an applied object needs apiVersion and kind"));
        }
        self.check_values(given)?;
        let mut given = given.clone();
        self.adapt_export(&mut given);
        // No manager can own an unknown field, so it is never dropped.
        let unknown = schema::check(&given, message).map_err(|why| bad_request(why.to_string()))?;
        if !unknown.is_empty() {
            return Err(bad_request(strict_error(&unknown)));
        }
        self.identify(&mut given)?;
        self.check_version(&given)?;
        if self.write.part != Part::Scale {
            return managed::apply(self.former(), &given, resource.object_type(), manager, force)
                .map_err(apply_refusal);
        }
        let mut object = self.former().cloned().unwrap_or_default();
        if !given["spec"]["replicas"].is_null() {
            self.scale(&mut object, &given)?;
            self.scaling(&object).apply(&mut object, manager, force).map_err(apply_refusal)?;
        }
        Ok(object)
    }

    /// Normalizes an object, and treats its unknown fields as the write asks.
    fn normalize(
        &self,
        object: &mut Value,
        message: ObjectType<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<(), Refusal> {
        let refuse = |why| self.unreadable(why);
        if !object.is_object() {
            return Err(refuse("expected an object".to_owned()));
        }
        let unknown = schema::normalize(object, message)
            .map_err(|why| refuse(format!("this is no {}: {why}", self.write.resource.row.kind)))?;
        match if self.mutated.is_some() { UnknownFields::Ignore } else { self.write.unknown_fields } {
            UnknownFields::Strict if !unknown.is_empty() => return Err(refuse(strict_error(&unknown))),
            UnknownFields::Warn => warnings.extend(unknown.iter().map(|path| format!("unknown field {path:?}"))),
            UnknownFields::Strict | UnknownFields::Ignore => {}
        }
        Ok(())
    }

    /// The refusal of a body, or of the result of a patch, that cannot be decoded.
    pub(super) fn unreadable(&self, why: String) -> Refusal {
        match self.write.content {
            Content::Patch(..) => Refusal { causes: vec![cause("patch", &why)], ..Refusal::new(Class::Invalid, why) },
            _ => bad_request(why),
        }
    }

    /// Gives an object the parts that this write cannot change.
    fn carry_over(&self, object: &mut Value, live: &Live, warnings: &mut Vec<String>) {
        let former = &live.normal;
        if self.write.part == Part::Status && self.write.resource.is_custom() {
            return schema::custom::keep_all_but_status(object, former);
        }
        if let Some(own) = metadata::protection(live.record.store())
            && former["metadata"]["deletionTimestamp"].is_string()
            && !elements(&object["metadata"]["finalizers"]).contains(&own.into())
        {
            warnings.push(format!("the finalizer {own} stays: the object goes as soon as nothing uses it"));
        }
        if self.write.part == Part::Status {
            let mut given = std::mem::replace(object, former.clone());
            for field in managed::status_metadata(self.write.resource.object_type()).iter().chain(&["managedFields"]) {
                copy(&given["metadata"], &mut object["metadata"], field);
            }
            let status = if self.is_of_resizer() {
                crate::resize::merged(take(&mut given, "status"), &former["status"])
            } else {
                super::status::merged(self.kind, take(&mut given, "status"), &former["status"], warnings)
            };
            put(object, "status", status);
            return;
        }
        if !self.is_status_a_field() {
            copy(former, object, "status");
        }
        let given = &mut object["metadata"];
        let known = &former["metadata"];
        for field in SERVER_FIELDS {
            copy(known, given, field);
        }
        if let Typed::Pod(pod) = &live.record.value
            && let (Some(_), Some(set)) = (pod.owner, elements(&known["ownerReferences"]).first())
        {
            // A pod leaves its set by its labels.
            let others = elements(&given["ownerReferences"]).iter().filter(|owner| owner["uid"] != set["uid"]);
            given["ownerReferences"] = [set].into_iter().chain(others).cloned().collect();
        }
    }
}

fn drop_repeated_owners(object: &mut Value, warnings: &mut Vec<String>) {
    let Some(Value::Array(owners)) = object.pointer_mut("/metadata/ownerReferences") else { return };
    let count = owners.len();
    let mut seen = BTreeSet::new();
    owners.retain(|owner| seen.insert(owner.to_string()));
    if owners.len() < count {
        warnings.push("metadata.ownerReferences: repeated entries are dropped".to_owned());
    }
}

/// kubectl and Helm know this error by its first words.
fn strict_error(unknown: &[String]) -> String {
    let fields: Vec<String> = unknown.iter().map(|path| format!("unknown field {path:?}")).collect();
    format!("strict decoding error: {}", fields.join(", "))
}

fn patch_refusal(error: &PatchError, kind: PatchKind) -> Refusal {
    let is_malformed =
        kind != PatchKind::Operations || matches!(error, PatchError::NotAList | PatchError::TooManyOperations(_));
    Refusal::new(if is_malformed { Class::BadRequest } else { Class::Invalid }, error.to_string())
}

fn apply_refusal(error: ApplyError) -> Refusal {
    let message = error.to_string();
    let ApplyError::Conflicts(conflicts) = error else { return bad_request(message) };
    let causes = conflicts
        .into_iter()
        .take(100)
        .map(|one| Cause { reason: "FieldManagerConflict", ..cause(one.field, one.message) });
    Refusal { causes: causes.collect(), ..Refusal::new(Class::Conflict, message) }
}
