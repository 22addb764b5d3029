//! Turns a write into one command. The command names the version of the object that it was planned on. If the object has changed
//! meanwhile, the leader refuses the command, and the server plans the write again.
//!
//! [`Write::plan`] takes these steps:
//!
//! 1. `Write::find` finds the stored object.
//! 2. `incoming.rs` makes the desired object: it applies the patch, fills in defaults and records the managers.
//! 3. `Planning::command` validates that object, and `size.rs` measures it.
//! 4. `typed.rs` converts its spec, with the conversions that gRPC uses.
//! 5. `commands.rs` makes the commands for its spec and its metadata, and `advice.rs` the warnings.

#![warn(clippy::match_bool, clippy::needless_for_each)]

mod advice;
mod commands;
mod definition;
mod deletion;
mod endpoints;
mod equivalent;
mod export;
mod facts;
mod identity;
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
use crate::json::{has_same_body, put};
use crate::objects;
use crate::resource::{Item, Resource};
pub use advice::restart_warnings;
use api::patch::PatchKind;
pub use deletion::Deletion;
use domain::admission::missing_reference;
use domain::id::{Key, Revision};
use domain::record::{Record, Store, Value as Typed};
use domain::{Command, ObjectKind, State, StoredKind};
pub use equivalent::Equivalent;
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
    /// How unknown fields are treated.
    pub unknown_fields: UnknownFields,
    /// The write is refused if the object was changed after this revision.
    pub expected: Option<Revision>,
}

/// The object, or a subresource of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The object without its status.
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

/// The command and the warnings of a write in one state.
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

/// The object that a write is for.
struct Target {
    kind: ObjectKind,
    key: Key,
    /// `None` if it does not exist.
    stored: Option<Record>,
}

/// The inputs of all steps that plan one write.
struct Planning<'a> {
    write: &'a Write,
    state: &'a State,
    /// A state with the name of the cluster and no objects. Objects are rendered on it, so that only their own record counts.
    empty: State,
    kind: ObjectKind,
    key: Key,
    /// `None` if the write creates the object.
    live: Option<Live>,
    /// The proposed object after webhooks have changed it.
    mutated: Option<&'a Value>,
}

impl Write {
    /// Whether a creation or an update has come through the Kubernetes API. gRPC mends some mistakes.
    #[must_use]
    pub const fn is_of_kubernetes(&self) -> bool {
        self.manager.is_some()
    }

    /// Plans the write on a state, at this time.
    ///
    /// # Errors
    /// If the write cannot be executed in that state.
    pub fn plan(&self, state: &State, now_ms: u64) -> Result<Plan, Refusal> {
        self.plan_mutated(state, now_ms, None)
    }

    /// Plans the write with the object that webhooks have made of its [proposal](Self::propose).
    ///
    /// # Errors
    /// If the write cannot be executed in that state.
    pub fn plan_mutated(&self, state: &State, now_ms: u64, mutated: Option<&Value>) -> Result<Plan, Refusal> {
        let target = self.find(state)?;
        let mut plan = Plan {
            kind: target.kind,
            key: target.key.clone(),
            before: target.stored.clone(),
            command: None,
            json_bytes: None,
            warnings: Vec::new(),
        };
        if target.stored.as_ref().is_some_and(|record| record.store() == Store::Endpoints) {
            let planning = self.planning(state, target, mutated);
            let live = planning.live.as_ref().ok_or_else(|| Refusal::exists(&self.resource, &plan.key, false))?;
            return planning.plan_endpoints(live, now_ms, plan);
        }
        if let Content::Delete(deletion) | Content::Evict(deletion) = &self.content {
            let record = target.stored.ok_or_else(|| Refusal::not_found(&self.resource, &plan.key.name))?;
            let (command, warnings) = deletion::plan(self, deletion, state, plan.kind, &record)?;
            return Ok(Plan { command: Some(command), warnings, ..plan });
        }
        let planning = self.planning(state, target, mutated);
        (plan.command, plan.json_bytes) = planning.command(now_ms, &mut plan.warnings)?.unzip();
        // As in Kubernetes, an invalid object is refused before a name that is taken.
        if planning.live.is_none() && plan.before.is_some() {
            return Err(Refusal::exists(&self.resource, &plan.key, state.is_deleting(plan.kind, &plan.key)));
        }
        Ok(plan)
    }

    /// The object before and after the write, which is not validated yet.
    ///
    /// # Errors
    /// If there is no such object, or the request cannot be read.
    pub fn propose(&self, state: &State, now_ms: u64, mutated: Option<&Value>) -> Result<Proposal, Refusal> {
        let planning = self.planning(state, self.find(state)?, mutated);
        let mut warnings = Vec::new();
        let mut object = match (&self.content, &planning.live) {
            (Content::Delete(_) | Content::Evict(_), Some(_)) => None,
            _ => Some(planning.desired(now_ms, &mut warnings)?),
        };
        let mut former = planning.rendered();
        let mut generation = None;
        if self.part == Part::Scale {
            object = object.map(|whole| objects::scale(&self.resource, &whole));
            former = former.map(|whole| objects::scale(&self.resource, &whole));
        } else if let Some(object) = &object
            && self.resource.has_generation()
        {
            let present = planning.live.as_ref().map_or(0, |live| live.record.meta().generation.0);
            generation = Some(present + u64::from(planning.is_new_generation(object)));
        }
        Ok(Proposal { key: planning.key, former, object, warnings, generation })
    }

    /// Finds the object, and checks the revision that the write expects.
    fn find(&self, state: &State) -> Result<Target, Refusal> {
        let resource = &self.resource;
        let kind = resource.kind.ok_or_else(|| Refusal::derived(resource))?;
        let key = identity::key(self, state);
        let stored = resource.find_record(state, &key);
        let is_update = !matches!(self.content, Content::Create(..) | Content::Delete(_) | Content::Evict(_));
        if kind == domain::csi::ATTACHMENT && !is_update {
            let why = "only Holdfast creates and deletes attachments: one goes when its pods have left the node";
            return Err(Refusal::new(Class::NotAllowed, why));
        }
        match (self.expected, &stored) {
            (_, Some(record)) if record.store() == Store::Attachments => Err(Refusal::derived(resource)),
            (_, Some(record)) if record.store() == Store::Revisions && !matches!(self.content, Content::Create(..)) => {
                let why = format!("revision {} belongs to a statefulset, and cannot be changed or deleted", key.name);
                Err(Refusal::new(Class::NotAllowed, why))
            }
            (Some(expected), Some(record)) if record.meta().modified > expected => {
                Err(Refusal::modified(resource, &key))
            }
            (Some(expected), None) if expected != Revision(0) => Err(Refusal::not_found(resource, &key.name)),
            _ => Ok(Target { kind, key, stored }),
        }
    }

    fn planning<'a>(&'a self, state: &'a State, target: Target, mutated: Option<&'a Value>) -> Planning<'a> {
        let mut empty = State::default();
        empty.cluster = state.cluster.clone();
        let live = match (&self.content, target.stored) {
            (Content::Create(..), _) | (_, None) => None,
            (_, Some(record)) => Some(Live::of(&self.resource, &empty, record)),
        };
        Planning { write: self, state, empty, kind: target.kind, key: target.key, live, mutated }
    }
}

impl Live {
    fn of(resource: &Resource, empty: &State, record: Record) -> Self {
        let render = || objects::object(resource, empty, &Item::Record(record.clone()));
        let mut normal = render();
        // A custom object may not fit the present version of its definition. A write of it is then refused, unless it mends that.
        if schema::normalize(&mut normal, resource.object_type()).is_err() {
            normal = render();
        }
        // The write itself is refused for defaults that are too large.
        drop(resource.object_type().fill_defaults(&mut normal));
        Self { record, normal }
    }
}

impl Planning<'_> {
    /// The stored object, normalized and with its defaults.
    fn former(&self) -> Option<&Value> {
        self.live.as_ref().map(|live| &live.normal)
    }

    /// The typed fields of the stored object.
    fn stored_value(&self) -> Option<&Typed> {
        self.live.as_ref().map(|live| &live.record.value)
    }

    /// The object as clients read it, if it exists. It is rendered anew, because few writes need it and it may be large.
    fn rendered(&self) -> Option<Value> {
        let live = self.live.as_ref()?;
        Some(objects::object(&self.write.resource, &self.empty, &Item::Record(live.record.clone())))
    }

    /// Whether the object is new, or differs in more than its metadata and the subresource `status`.
    fn is_new_generation(&self, object: &Value) -> bool {
        self.former().is_none_or(|former| match self.write.resource.custom() {
            Some(custom) => custom.version().is_new_generation(object, former),
            None => !has_same_body(former, object),
        })
    }

    /// Whether the write is one of the status of a claim that the resizer of a CSI driver looks after.
    fn is_of_resizer(&self) -> bool {
        let (Part::Status, Some(Typed::Claim(claim))) = (self.write.part, self.stored_value()) else { return false };
        claim.volume.as_ref().and_then(|name| self.state.volumes.get(name)).is_some_and(|volume| volume.is_csi())
    }

    fn invalid(&self, causes: Vec<Cause>) -> Refusal {
        Refusal::invalid(Subject::kind(&self.write.resource, &self.key.name), causes)
    }

    /// The command, and the size of the JSON of its object.
    fn command(&self, now_ms: u64, warnings: &mut Vec<String>) -> Result<Option<(Command, usize)>, Refusal> {
        let object = self.desired(now_ms, warnings)?;
        if self.former() == Some(&object) {
            return Ok(None);
        }
        if self.live.is_none() {
            self.check_creation()?;
        }
        self.validate(&object)?;
        let json_bytes = self.check_size(&object)?;
        let commands = self.commands(&object, warnings).map_err(|causes| self.invalid(causes))?;
        if self.live.is_none() {
            self.check_references(&commands, warnings)?;
            warnings.extend(advice::of_new(self.state, self.kind));
        }
        if self.former().is_none_or(|former| !has_same_body(former, &object)) {
            warnings.extend(advice::of_content(self.kind, &object));
            warnings.extend(advice::of_rollout(self.state, &self.key, &commands));
            if self.kind == ObjectKind::Service && object["spec"]["selector"].is_object() {
                warnings.extend(crate::replaced_by_selector(self.state, &self.key));
            }
        }
        Ok(Some((Command::Put { kind: self.kind, object: self.key.clone(), commands }, json_bytes)))
    }

    /// Refuses an object that breaks a rule of Kubernetes, or of its definition.
    fn validate(&self, object: &Value) -> Result<(), Refusal> {
        let of = self.write.resource.object_type();
        let mut causes = of.validate(object, self.former());
        if causes.is_empty() {
            causes = of.check_rules(object, self.former());
            if self.write.resource.is_custom() || self.kind == ObjectKind::Stored(DEFINITION) {
                causes.extend(schema::validation::check_extension(object, self.former()));
            }
        } else if self.is_respelled(object) || self.is_same_mutated_pod(object) {
            return Ok(());
        }
        if causes.is_empty() { Ok(()) } else { Err(self.invalid(causes)) }
    }

    /// Refuses a new pod whose account or class is missing, in both profiles. Over gRPC, that gives only a warning.
    fn check_references(&self, commands: &[Command], warnings: &mut Vec<String>) -> Result<(), Refusal> {
        let missing = commands.iter().find_map(|command| match command {
            Command::ApplyPod { template, .. } => missing_reference(self.state, &self.key.namespace, template),
            _ => None,
        });
        let Some(missing) = missing else { return Ok(()) };
        if self.write.is_of_kubernetes() {
            return Err(Refusal::forbidden(&self.write.resource, &self.key, &missing.to_string()));
        }
        warnings.push(format!("Kubernetes would refuse this: {missing}"));
        Ok(())
    }

    /// Refuses a new object that cannot exist now, for example because its namespace is missing.
    fn check_creation(&self) -> Result<(), Refusal> {
        let resource = &self.write.resource;
        let namespace = &self.key.namespace;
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
        if self.kind == ObjectKind::Stored(StoredKind::ClusterRole)
            && matches!(self.write.content, Content::Create(..))
            && crate::rights::is_built_in(self.key.name.as_str())
        {
            return Err(Refusal::exists(resource, &self.key, false));
        }
        if self.state.is_ending(namespace) {
            return Err(Refusal::ending(resource, &self.key));
        }
        if self.write.is_of_kubernetes() && resource.is_namespaced() && !self.state.namespaces.contains_key(namespace) {
            let namespaces = Resource::find("v1", "namespaces").expect("invariant: namespaces are built in");
            return Err(Refusal::not_found(namespaces, namespace));
        }
        Ok(())
    }
}

/// Copies a field from one map to another, or its absence.
fn copy(from: &Value, to: &mut Value, field: &str) {
    put(to, field, from[field].clone());
}
