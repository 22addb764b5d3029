//! Turns a write into one command for the version of the object that it was made of. If the object has changed meanwhile, the
//! command is refused, and the write is planned again.

mod advice;
mod commands;
mod definition;
mod deletion;
mod export;
mod facts;
mod incoming;
mod job;
mod node;
mod refusal;
mod size;
mod status;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
pub(crate) mod tests;
mod typed;

use crate::custom::DEFINITION;
use crate::json::{has_same_body, put, text};
use crate::objects;
use crate::resource::{Item, Resource};
use api::patch::PatchKind;
pub use deletion::Deletion;
use domain::id::{Key, Name, Revision};
use domain::record::Record;
use domain::{Command, DEFAULT_ACCOUNT, ObjectKind, State, StoredKind};
pub use refusal::{Class, Refusal, Subject};
pub use schema::validation::Cause;
use serde_json::Value;
use std::sync::Arc;

/// The size of the text of an object or a patch in a request.
pub const JSON_BYTES_MAX: u32 = 3 << 20;

/// A request to change one object.
#[derive(Clone, Debug)]
pub struct Write {
    /// Its resource.
    pub resource: Arc<Resource>,
    /// Its key, as the path has it. A new object brings its own name.
    pub key: Key,
    /// The part that is written.
    pub part: Part,
    /// The change.
    pub content: Content,
    /// The manager of the written fields. A write over gRPC has none, and needs neither a namespace nor an account.
    pub manager: Option<String>,
    /// What an unknown field leads to.
    pub unknown_fields: UnknownFields,
    /// The write is refused if the object was changed after this revision.
    pub expected: Option<Revision>,
}

/// The object, or a subresource of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// All but its status.
    Object,
    /// Its status.
    Status,
    /// Its replicas.
    Scale,
}

/// The ways to change an object.
#[derive(Clone, Debug)]
pub enum Content {
    /// Creates it. The number is random, for a name that the server makes.
    Create(Value, u64),
    /// Replaces it.
    Replace(Value),
    /// Creates or replaces it.
    Upsert(Value),
    /// Changes it.
    Patch(PatchKind, Value),
    /// Server-side apply; with `force`, it takes the fields of other managers.
    Apply { object: Value, force: bool },
    /// Deletes it.
    Delete(Deletion),
    /// Deletes a pod if its disruption budget allows that.
    Evict(Deletion),
}

impl Content {
    /// The object or the patch that the client has sent.
    #[must_use]
    pub fn sent(&self) -> Option<&Value> {
        match self {
            Self::Create(sent, _)
            | Self::Replace(sent)
            | Self::Upsert(sent)
            | Self::Patch(_, sent)
            | Self::Apply { object: sent, .. } => Some(sent),
            Self::Delete(_) | Self::Evict(_) => None,
        }
    }
}

/// The values of the parameter `fieldValidation`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownFields {
    /// They are dropped.
    Ignore,
    /// They are dropped, each with a warning.
    Warn,
    /// The write is refused.
    Strict,
}

/// What a write comes to in one state.
#[derive(Debug)]
pub struct Plan {
    /// The kind of the object.
    pub kind: ObjectKind,
    /// Its key.
    pub key: Key,
    /// The object in that state.
    pub before: Option<Record>,
    /// `None` if nothing changes.
    pub command: Option<Command>,
    /// The size of the JSON of the object, if the command writes one.
    pub json_bytes: Option<usize>,
    /// Sentences for the client.
    pub warnings: Vec<String>,
}

impl Plan {
    /// The revision that the command is for; 0 if the object is new.
    #[must_use]
    pub fn expected(&self) -> Revision {
        self.before.as_ref().map_or(Revision(0), |record| record.meta().modified)
    }
}

/// A write as admission sees it: the object, or its scale.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// Its key.
    pub key: Key,
    /// `None` if it is new.
    pub former: Option<Value>,
    /// `None` if it is deleted.
    pub object: Option<Value>,
    /// Sentences for the client.
    pub warnings: Vec<String>,
    /// The generation after the write, if the object has one.
    generation: Option<u64>,
}

impl Proposal {
    /// Gives the object its next generation. As in Kubernetes, validating webhooks see that one, and mutating webhooks the former.
    pub fn raise_generation(&mut self) {
        if let (Some(object), Some(generation)) = (&mut self.object, self.generation) {
            object["metadata"]["generation"] = generation.into();
        }
    }
}

/// An object that exists.
struct Live {
    record: Record,
    /// Its JSON in the form of an object that was just written.
    normal: Value,
}

/// A write under way.
struct Planning<'a> {
    write: &'a Write,
    state: &'a State,
    /// A state without objects.
    bare: State,
    kind: ObjectKind,
    key: Key,
    live: Option<Live>,
    /// The proposed object after webhooks have changed it.
    mutated: Option<&'a Value>,
}

impl Write {
    /// Plans the write on a state, at this time.
    ///
    /// # Errors
    /// Why it cannot be carried out there.
    pub fn plan(&self, state: &State, now_ms: u64) -> Result<Plan, Refusal> {
        self.plan_mutated(state, now_ms, None)
    }

    /// The same, with the object that webhooks have made of its [proposal](Self::propose).
    ///
    /// # Errors
    /// As [`Self::plan`].
    pub fn plan_mutated(&self, state: &State, now_ms: u64, mutated: Option<&Value>) -> Result<Plan, Refusal> {
        let (kind, key, before) = self.find(state)?;
        if let Content::Delete(how) | Content::Evict(how) = &self.content {
            let record = before.ok_or_else(|| Refusal::not_found(&self.resource, &key.name))?;
            let (command, warnings) = deletion::plan(self, how, state, kind, &record)?;
            return Ok(Plan { kind, key, before: Some(record), command: Some(command), json_bytes: None, warnings });
        }
        let (planning, mut warnings) = (self.planning(state, (kind, key, before.clone()), mutated), Vec::new());
        let (command, json_bytes) = planning.command(now_ms, &mut warnings)?.unzip();
        if planning.live.is_none() && before.is_some() {
            return Err(Refusal::exists(&self.resource, &planning.key, state.is_deleting(kind, &planning.key)));
        }
        Ok(Plan { kind, key: planning.key, before, command, json_bytes, warnings })
    }

    /// The object before and after the write, which is not validated yet.
    ///
    /// # Errors
    /// If there is no such object, or the request cannot be read.
    pub fn propose(&self, state: &State, now_ms: u64, mutated: Option<&Value>) -> Result<Proposal, Refusal> {
        let (planning, mut warnings) = (self.planning(state, self.find(state)?, mutated), Vec::new());
        let object = match (&self.content, &planning.live) {
            (Content::Delete(_) | Content::Evict(_), Some(_)) => None,
            _ => Some(planning.wanted(now_ms, &mut warnings)?),
        };
        let part = |whole: Value| if self.part == Part::Scale { objects::scale(&self.resource, &whole) } else { whole };
        let counted = object.as_ref().filter(|_| self.resource.has_generation() && self.part != Part::Scale);
        let generation = counted.map(|object| {
            let former = planning.live.as_ref().map_or(0, |live| live.record.meta().generation.0);
            former + u64::from(planning.is_new_generation(object))
        });
        let former = planning.shown().map(part);
        Ok(Proposal { key: planning.key, former, object: object.map(part), warnings, generation })
    }

    /// The kind, the key and the record of the object.
    fn find(&self, state: &State) -> Result<Found, Refusal> {
        let resource = &self.resource;
        let kind = resource.kind.ok_or_else(|| Refusal::derived(resource))?;
        let key = incoming::key(self, state);
        let derived = resource.derived.and_then(|store| store.find(state, &key));
        if derived.is_some_and(|record| Item::Record(record).is_shown()) {
            return Err(match self.content {
                Content::Create(..) => Refusal::exists(resource, &key, false),
                _ => Refusal::new(
                    Class::NotAllowed,
                    format!(
                        "the endpoints of service {} follow from its selector, and cannot be changed or deleted",
                        key.name
                    ),
                ),
            });
        }
        let before = resource.row.store.find(state, &key);
        match (self.expected, &before) {
            (Some(expected), Some(record)) if expected < record.meta().modified => {
                Err(Refusal::modified(resource, &key))
            }
            (Some(expected), None) if expected != Revision(0) => Err(Refusal::not_found(resource, &key.name)),
            _ => Ok((kind, key, before)),
        }
    }

    fn planning<'a>(
        &'a self,
        state: &'a State,
        (kind, key, before): Found,
        mutated: Option<&'a Value>,
    ) -> Planning<'a> {
        let mut bare = State::default();
        bare.cluster = state.cluster.clone();
        let existing = before.filter(|_| !matches!(self.content, Content::Create(..)));
        let live = existing.map(|record| Live::of(&self.resource, &bare, record));
        Planning { write: self, state, bare, kind, key, live, mutated }
    }
}

type Found = (ObjectKind, Key, Option<Record>);

impl Live {
    fn of(resource: &Resource, bare: &State, record: Record) -> Self {
        let shown = || objects::object(resource, bare, &Item::Record(record.clone()));
        let mut normal = shown();
        // A field that gRPC has kept may have any type. A write of the object is then refused until it mends that field.
        let of = resource.object_type();
        if schema::normalize(&mut normal, of).is_err() {
            normal = shown();
        }
        // The write itself is refused for defaults that are too large.
        drop(of.fill_defaults(&mut normal));
        Self { record, normal }
    }
}

impl Planning<'_> {
    fn former(&self) -> Option<&Value> {
        self.live.as_ref().map(|live| &live.normal)
    }

    /// The object as clients read it, if it exists. It is rendered anew, because few writes need it and it may be large.
    fn shown(&self) -> Option<Value> {
        let live = self.live.as_ref()?;
        Some(objects::object(&self.write.resource, &self.bare, &Item::Record(live.record.clone())))
    }

    /// Whether the object is new, or differs in more than its metadata and the subresource `status`.
    fn is_new_generation(&self, object: &Value) -> bool {
        self.former().is_none_or(|former| match self.write.resource.custom() {
            Some(custom) => custom.version().is_new_generation(object, former),
            None => !has_same_body(former, object),
        })
    }

    fn invalid(&self, causes: Vec<Cause>) -> Refusal {
        Refusal::invalid(Subject::kind(&self.write.resource, &self.key.name), causes)
    }

    /// The command, and the size of the JSON of its object.
    fn command(&self, now_ms: u64, warnings: &mut Vec<String>) -> Result<Option<(Command, usize)>, Refusal> {
        let object = self.wanted(now_ms, warnings)?;
        if self.former() == Some(&object) {
            return Ok(None);
        }
        if self.live.is_none() {
            self.check_place(&object)?;
        }
        let causes = self.write.resource.object_type().validate(&object, self.former());
        if !causes.is_empty() && !self.is_respelled(&object) {
            return Err(self.invalid(causes));
        }
        let json_bytes = self.check_size(&object)?;
        let commands = self.commands(&object, warnings)?;
        warnings.extend(advice::of_new(self.kind).filter(|_| self.live.is_none()));
        if self.former().is_none_or(|former| !has_same_body(former, &object)) {
            warnings.extend(advice::of_content(self.kind, &object));
            warnings.extend(advice::of_rollout(self.state, &self.key, &commands));
            if self.kind == ObjectKind::Service && object["spec"]["selector"].is_object() {
                warnings.extend(crate::replaced_by_selector(self.state, &self.key));
            }
        }
        Ok(Some((Command::Put { kind: self.kind, object: self.key.clone(), commands }, json_bytes)))
    }

    /// Refuses a new object whose namespace or account is missing.
    fn check_place(&self, object: &Value) -> Result<(), Refusal> {
        let (resource, namespace) = (&self.write.resource, &self.key.namespace);
        if self.kind == ObjectKind::Node {
            return Err(Refusal::new(Class::NotAllowed, "a node cannot be created: its agent registers it"));
        }
        if let ObjectKind::Stored(StoredKind::Custom(kind)) = self.kind
            && self.state.is_deleting(ObjectKind::Stored(DEFINITION), &kind.definition())
        {
            return Err(Refusal::forbidden(resource, &self.key, "its definition is being deleted"));
        }
        if self.kind == ObjectKind::Job
            && let Some(pod) = self.state.orphans_of_job(&self.key).next()
        {
            let why =
                format!("pod {} of a former job of this name may still run: wait for its end, or delete it", pod.name);
            return Err(Refusal::conflict(resource, &self.key, &why));
        }
        if self.state.is_ending(namespace) {
            return Err(Refusal::ending(resource, &self.key));
        }
        if self.write.manager.is_none() || !resource.is_namespaced() {
            return Ok(());
        }
        if !self.state.namespaces.contains_key(namespace) {
            let namespaces = Resource::find("v1", "namespaces").expect("invariant: namespaces are built in");
            return Err(Refusal::not_found(namespaces, namespace));
        }
        let account =
            Key { namespace: namespace.clone(), name: Name::new(text(&object["spec"]["serviceAccountName"])) };
        let is_missing = || self.state.meta(ObjectKind::Stored(StoredKind::ServiceAccount), &account).is_none();
        if self.kind == ObjectKind::Pod && account.name.as_str() != DEFAULT_ACCOUNT && is_missing() {
            let why =
                format!("error looking up service account {account}: serviceaccount {:?} not found", account.name);
            return Err(Refusal::forbidden(resource, &self.key, &why));
        }
        Ok(())
    }
}

/// Copies a field from one map to another, or its absence.
fn copy(from: &Value, to: &mut Value, field: &str) {
    put(to, field, from[field].clone());
}
