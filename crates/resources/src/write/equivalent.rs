//! The writes of the Kubernetes API that a change over gRPC stands for. Webhooks know only those.

use super::{Content, Deletion, Part, Plan, Refusal, UnknownFields, Write};
use crate::json::take;
use crate::objects;
use crate::resource::{Item, Resource};
use api::patch::PatchKind;
use domain::change::written_by;
use domain::config::Config;
use domain::extra::Propagation;
use domain::id::{Incarnation, Key, Revision};
use domain::object::{Budget, Claim, Class, Meta, Pod, Service, Set, Volume};
use domain::record::{Record, Value as Typed};
use domain::spec::Labels;
use domain::{Batch, Command, Draft, ObjectKind, Outcome, Rejection, Request, State};
use serde_json::{Value, json};
use std::sync::Arc;

/// The command of a typed gRPC service, as a write.
#[derive(Debug)]
pub struct Equivalent {
    /// It expects the revision that its object had.
    pub write: Arc<Write>,
    /// The new value of `paused`, if the command changes that field of a set. Kubernetes has no such field.
    pauses: Option<bool>,
    /// The option of the same name of a command that scales.
    force_unready: bool,
}

impl Equivalent {
    /// The subresource that a command stands for. The empty name stands for the object itself.
    #[must_use]
    pub const fn subresource(command: &Command) -> &'static str {
        match command {
            Command::ScaleSet { .. } => "scale",
            Command::EvictPod { .. } => "eviction",
            _ => "",
        }
    }

    /// The write for a request in a state. This may take long.
    ///
    /// # Errors
    /// If the request is rejected for a reason that no webhook can remove.
    pub fn of(resource: &Arc<Resource>, key: &Key, request: &Request, state: &State) -> Result<Self, Rejection> {
        let kind = resource.kind.expect("invariant: commands are for kinds that can be written");
        let key = if resource.is_namespaced() { key.clone() } else { Key::cluster_wide(key.name.as_str()) };
        let stored = resource.find_record(state, &key);
        let decided = || {
            let record = decided(request, state, kind, &key)?.or_else(|| stored.clone());
            record.ok_or_else(|| Rejection::NotFound { kind: kind.word(), name: key.name.to_string() })
        };
        let mut pauses = None;
        let (part, content) = match (deletion(&request.command), &request.command) {
            (Some(deletion), _) => (Part::Object, deletion),
            (None, Command::ScaleSet { replicas, .. }) => {
                decided()?;
                (Part::Scale, replicas_patch(&json!(replicas)))
            }
            (None, command) => {
                let requested = || requested(command, &key, stored.as_ref());
                let desired = match stored.is_none().then(requested).flatten() {
                    Some(new) => new,
                    // A webhook may restore a field that cannot change, such as one that it has set at the creation.
                    None => decided().or_else(|rejection| requested().ok_or(rejection))?,
                };
                if is_paused(&desired) != stored.as_ref().is_some_and(is_paused) {
                    pauses = Some(is_paused(&desired));
                }
                (Part::Object, Content::Upsert(render(resource, state, &desired)))
            }
        };
        let write = Write {
            resource: Arc::clone(resource),
            key,
            part,
            content,
            manager: None,
            unknown_fields: UnknownFields::Ignore,
            expected: Some(stored.map_or(Revision(0), |record| record.meta().modified)),
        };
        let force_unready = matches!(request.command, Command::ScaleSet { force_unready: true, .. });
        Ok(Self { write: Arc::new(write), pauses, force_unready })
    }

    /// The command for a plan of the write, with the parts of the first command that JSON cannot express.
    #[must_use]
    pub fn command(&self, plan: Plan) -> Command {
        let mut commands = match plan.command {
            Some(Command::Put { commands, .. }) => commands,
            other => Vec::from_iter(other),
        };
        for command in &mut commands {
            if let Command::ScaleSet { force_unready, .. } = command {
                *force_unready = self.force_unready;
            }
        }
        commands.extend(self.pauses.map(|is_paused| Command::PauseRollout { set: plan.key.clone(), is_paused }));
        Command::Put { kind: plan.kind, object: plan.key, commands }
    }
}

impl Write {
    /// The write of the subresource `scale` with the same effect, if this one changes only the replicas.
    ///
    /// # Errors
    /// As for [`Self::propose`].
    pub fn as_scale(&self, state: &State, now_ms: u64, mutated: Option<&Value>) -> Result<Option<Self>, Refusal> {
        let planning = self.planning(state, self.find(state)?, mutated);
        let (Some(former), Some(_), Part::Object) = (planning.former(), self.content.sent(), self.part) else {
            return Ok(None);
        };
        let desired = planning.desired(now_ms, &mut Vec::new())?;
        let scale = objects::scale(&self.resource, &desired);
        let mut scaled = former.clone();
        planning.scale(&mut scaled, &scale)?;
        let content = replicas_patch(&scale["spec"]["replicas"]);
        Ok((scaled == desired && desired != *former).then(|| self.with(Part::Scale, content)))
    }

    /// The write of the whole object with the same effect as this write of `scale`.
    ///
    /// # Errors
    /// As for [`Self::propose`].
    pub fn as_whole(&self, state: &State, now_ms: u64, mutated: Option<&Value>) -> Result<Self, Refusal> {
        let desired = self.planning(state, self.find(state)?, mutated).desired(now_ms, &mut Vec::new())?;
        Ok(self.with(Part::Object, Content::Upsert(desired)))
    }

    fn with(&self, part: Part, content: Content) -> Self {
        Self {
            resource: Arc::clone(&self.resource),
            key: self.key.clone(),
            part,
            content,
            manager: self.manager.clone(),
            ..*self
        }
    }
}

fn replicas_patch(replicas: &Value) -> Content {
    Content::Patch(PatchKind::Merge, json!({"spec": {"replicas": replicas}}))
}

fn is_paused(record: &Record) -> bool {
    matches!(&record.value, Typed::Set(set) if set.spec.is_paused)
}

/// The content of a command that deletes or evicts.
fn deletion(command: &Command) -> Option<Content> {
    Some(match *command {
        Command::EvictPod { grace_ms, .. } => Content::Evict(Deletion { grace_ms, ..Deletion::default() }),
        Command::DeletePod { grace_ms, force, .. } => {
            Content::Delete(Deletion { grace_ms, force, ..Deletion::default() })
        }
        Command::DeleteSet { orphan: true, .. } => {
            Content::Delete(Deletion { propagation: Propagation::Orphan, ..Deletion::default() })
        }
        Command::DeleteSet { .. }
        | Command::DeleteClaim { .. }
        | Command::DeleteVolume { .. }
        | Command::DeleteClass { .. }
        | Command::DeleteService { .. }
        | Command::DeleteBudget { .. }
        | Command::DeleteConfig { .. } => Content::Delete(Deletion::default()),
        _ => return None,
    })
}

/// The object after a request, before the planners change it. `None` if the request changes nothing.
fn decided(request: &Request, state: &State, kind: ObjectKind, key: &Key) -> Result<Option<Record>, Rejection> {
    let Outcome::Committed(mut batch) = Draft::new(state.clone()).submit(request, state.at_ms)? else {
        return Ok(None);
    };
    batch.events.truncate(batch.events.len() - batch.planned as usize);
    Ok(written_by(&Batch { planned: 0, ..batch }, state, kind, key))
}

/// The object that a command applies, without the parts that a decision adds. `None` for other commands.
fn requested(command: &Command, key: &Key, stored: Option<&Record>) -> Option<Record> {
    let commands = match command {
        Command::Put { commands, .. } => commands.as_slice(),
        single => std::slice::from_ref(single),
    };
    let mut meta = stored.map(|record| record.meta().clone()).unwrap_or_default();
    let extra = Arc::make_mut(meta.extra.get_or_insert_default());
    for command in commands {
        match command {
            Command::SetOwners { owners, .. } => extra.owners.clone_from(owners),
            Command::SetFinalizers { finalizers, .. } => extra.finalizers.clone_from(finalizers),
            Command::SetDetails { details, .. } => extra.details.clone_from(details),
            _ => {}
        }
    }
    let marked = |labels: Labels, annotations: Labels| Meta { labels, annotations, ..meta };
    let value = match commands.first()?.clone() {
        Command::ApplySet { labels, annotations, spec, .. } => {
            Typed::Set(Arc::new(Set { meta: marked(labels, annotations), spec, ..Set::default() }))
        }
        Command::ApplyPod { template, .. } => {
            let meta = marked(template.labels.clone(), template.annotations.clone());
            Typed::Pod(Arc::new(Pod { meta, finalizers: template.finalizers.clone(), template, ..Pod::default() }))
        }
        Command::ApplyClaim { labels, annotations, spec, finalizers, .. } => {
            Typed::Claim(Arc::new(Claim { meta: marked(labels, annotations), spec, finalizers, ..Claim::default() }))
        }
        Command::ApplyVolume { labels, annotations, spec, .. } => {
            Typed::Volume(Arc::new(Volume { meta: marked(labels, annotations), spec, ..Volume::default() }))
        }
        Command::ApplyClass { labels, annotations, spec, .. } => {
            Typed::Class(Arc::new(Class { meta: marked(labels, annotations), spec }))
        }
        Command::ApplyService { labels, annotations, spec, address, .. } => {
            let address = address.unwrap_or(0);
            Typed::Service(Arc::new(Service { meta: marked(labels, annotations), spec, address }))
        }
        Command::ApplyBudget { labels, annotations, spec, .. } => {
            Typed::Budget(Arc::new(Budget { meta: marked(labels, annotations), spec }))
        }
        Command::ApplyConfig { kind, labels, annotations, spec, .. } => {
            Typed::Config(kind, Arc::new(Config { meta: marked(labels, annotations), spec }))
        }
        _ => return None,
    };
    Some(Record { key: key.clone(), value })
}

/// The JSON of an object as a client would send it.
fn render(resource: &Resource, state: &State, record: &Record) -> Value {
    let mut empty = State::default();
    empty.cluster = state.cluster.clone();
    let mut object = objects::object(resource, &empty, &Item::Record(record.clone()));
    match &record.value {
        // A requested pod has nothing but its template.
        Typed::Pod(pod) if pod.incarnation == Incarnation::default() => {
            object["spec"] = objects::template(&pod.template)["spec"].take();
        }
        // Without any address, a service whose address is still to be chosen would get the defaults of a headless one.
        Typed::Service(service) if service.spec.has_address && service.address == 0 => {
            let value = Typed::Service(Arc::new(Service { address: 1, ..Service::clone(service) }));
            object = objects::object(resource, &empty, &Item::Record(Record { key: record.key.clone(), value }));
            take(&mut object["spec"], "clusterIP");
            take(&mut object["spec"], "clusterIPs");
        }
        _ => {}
    }
    object
}
