//! The commands that make an object what a write asks for.

use super::refusal::{cause, cause_of};
use super::typed::Converted;
use super::{Part, Planning, Refusal, facts, status};
use crate::json::{elements, has_same_body, into_body, take, text, to_blob};
use crate::{metadata, objects, posted};
use api::convert::{finalizers_of, marks_of, owners_from_wire};
use domain::config::Blob;
use domain::extra::{Details, Owner};
use domain::id::Name;
use domain::record::{Record, Value as Typed};
use domain::spec::{Labels, SetSpec};
use domain::{Command, ObjectKind, StoredKind};
use schema::validation::Cause;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The annotation that is a typed field of a class.
const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

impl Planning<'_> {
    pub(super) fn commands(&self, object: &Value, warnings: &mut Vec<String>) -> Result<Vec<Command>, Refusal> {
        self.all_commands(object, warnings).map_err(|causes| self.invalid(causes))
    }

    fn all_commands(&self, object: &Value, warnings: &mut Vec<String>) -> Result<Vec<Command>, Vec<Cause>> {
        let (kind, given) = (self.kind, &object["metadata"]);
        let texts = |field: &str| -> BTreeMap<String, String> {
            given[field]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, value)| (name.clone(), text(value).to_owned()))
                .collect()
        };
        let (labels, annotations) = marks_of(&texts("labels"), &texts("annotations"))
            .map_err(|error| vec![cause(format!("metadata.{}", error.path), error.rule)])?;
        let known = self.live.as_ref().map(|live| &live.record);
        let mut spelling = known.map(|record| record.meta().extra().details.spelling.clone()).unwrap_or_default();
        let mut commands = match (kind, known.map(|record| &record.value)) {
            (_, Some(Typed::Node(node))) => self.node_commands(node, object, (labels, annotations), warnings)?,
            (ObjectKind::Namespace, _)
                if elements(&object["spec"]["finalizers"]).iter().any(|name| name != "kubernetes") =>
            {
                return Err(vec![cause(
                    "spec.finalizers",
                    "may only have kubernetes: put others into metadata.finalizers",
                )]);
            }
            (ObjectKind::Namespace, _) => {
                vec![Command::ApplyNamespace { namespace: self.key.name.clone(), labels, annotations }]
            }
            (ObjectKind::Stored(kind), _) => {
                let ((body, status), facts) = (self.stored(object)?, facts::of(kind, &self.key, object)?);
                vec![Command::ApplyStored { kind, object: self.key.clone(), labels, annotations, body, status, facts }]
            }
            (_, Some(value))
                if kind != ObjectKind::StorageClass
                    && self.former().is_some_and(|former| has_same_body(former, object)) =>
            {
                vec![self.apply(&Converted { value: value.clone(), drops_claim: false }, labels, annotations)]
            }
            _ => {
                let mut notes = Vec::new();
                let converted = self.convert(object, &mut notes)?;
                warnings.extend(notes.into_iter().filter(|_| self.write.part == Part::Object));
                spelling = self.spelling(&converted.value, object);
                vec![self.apply(&converted, labels, annotations)]
            }
        };
        let own = metadata::protection(self.write.resource.row.store);
        let finalizers = elements(&given["finalizers"]).iter().map(text).filter(|name| Some(*name) != own);
        let finalizers = finalizers_of(&finalizers.map(str::to_owned).collect::<Vec<_>>()).map_err(cause_of)?;
        let (_, added) = status::split_conditions(kind, &object["status"]);
        let has_own_prefix = !matches!(known.map(|record| &record.value), Some(Typed::Pod(pod)) if !pod.is_bare());
        let details = Details {
            generate_name: if has_own_prefix { text(&given["generateName"]).into() } else { Name::default() },
            spelling,
            managed: to_blob(&given["managedFields"]),
            conditions: if added.is_empty() || matches!(kind, ObjectKind::Stored(_)) {
                Blob::default()
            } else {
                to_blob(&added.into())
            },
        };
        let object = || self.key.clone();
        commands.extend([
            Command::SetOwners { kind, object: object(), owners: self.owners(&given["ownerReferences"], known)? },
            Command::SetDetails { kind, object: object(), details },
            Command::SetFinalizers { kind, object: object(), finalizers },
        ]);
        Ok(commands)
    }

    /// The body and the status of an object of a stored kind. A change of the body raises its generation.
    fn stored(&self, object: &Value) -> Result<(Blob, Blob), Vec<Cause>> {
        // A newer definition may prune the stored body, or add defaults to it. That is no change by this write.
        if let Some(Typed::Stored(StoredKind::Custom(_), known)) = self.live.as_ref().map(|live| &live.record.value)
            && !self.is_new_generation(object)
        {
            return Ok((known.body.clone(), self.split(object)?.1));
        }
        self.split(object)
    }

    fn split(&self, object: &Value) -> Result<(Blob, Blob), Vec<Cause>> {
        let mut object = object.clone();
        if let Some(custom) = self.write.resource.custom() {
            custom
                .definition
                .storage_version()
                .convert(&mut object)
                .map_err(|why| vec![cause(why.path, why.message)])?;
        } else if self.kind == ObjectKind::Stored(StoredKind::Event) {
            posted::convert(&mut object, true);
        }
        let mut status = take(&mut object, "status");
        let mut body = into_body(object);
        if self.is_status_a_field() && !status.is_null() {
            body["status"] = status.take();
        }
        Ok((if body == json!({}) { Blob::default() } else { to_blob(&body) }, to_blob(&status)))
    }

    /// The spelling of an object without its pod template.
    fn spelling(&self, value: &Typed, object: &Value) -> Blob {
        if self.kind == ObjectKind::Pod {
            return Blob::default();
        }
        let record = Record { key: self.key.clone(), value: value.clone() };
        objects::spelling_of(&self.write.resource, &self.bare, &record, object)
    }

    fn owners(&self, given: &Value, known: Option<&Record>) -> Result<Vec<Owner>, Vec<Cause>> {
        let has_set = matches!(known.map(|record| &record.value), Some(Typed::Pod(pod)) if pod.owner.is_some());
        let given = elements(given).get(has_set.into()..).unwrap_or_default();
        let wire: Vec<_> = given.iter().map(metadata::wire_reference).collect();
        let mut owners = owners_from_wire(&self.state.cluster, &wire).map_err(cause_of)?;
        metadata::spell_owners(&mut owners, given);
        Ok(owners)
    }

    /// The command that gives the object this spec.
    fn apply(&self, Converted { value, drops_claim }: &Converted, labels: Labels, mut annotations: Labels) -> Command {
        let (key, name) = (self.key.clone(), self.key.name.shared());
        let finalizers = || self.state.finalizers(self.kind, &self.key).to_vec();
        match value {
            Typed::Set(set) => {
                let is_scaled = self.state.sets.get(&key).is_some_and(|known| {
                    (&known.meta.labels, &known.meta.annotations) == (&labels, &annotations)
                        && set.spec == SetSpec { replicas: set.spec.replicas, ..known.spec.clone() }
                });
                match is_scaled {
                    true => {
                        Command::ScaleSet { set: key, replicas: set.spec.replicas, current: None, force_unready: false }
                    }
                    false => Command::ApplySet { set: key, labels, annotations, spec: set.spec.clone() },
                }
            }
            Typed::Pod(_) if self.live.is_some() => {
                Command::MarkPod { pod: key, labels, annotations, finalizers: finalizers() }
            }
            Typed::Pod(pod) => Command::ApplyPod { pod: key, template: Arc::clone(&pod.template) },
            Typed::Workload(kind, workload) => {
                Command::ApplyWorkload { kind: *kind, workload: key, labels, annotations, spec: workload.spec.clone() }
            }
            Typed::Claim(claim) => Command::ApplyClaim {
                claim: key,
                labels,
                annotations,
                spec: claim.spec.clone(),
                finalizers: finalizers(),
            },
            Typed::Volume(volume) => Command::ApplyVolume {
                volume: name.into(),
                labels,
                annotations,
                spec: volume.spec.clone(),
                drops_claim: *drops_claim,
            },
            Typed::Class(class) => {
                annotations.retain(|name, _| name.as_str() != DEFAULT_CLASS || !class.spec.is_default);
                Command::ApplyClass { class: name.into(), labels, annotations, spec: class.spec.clone() }
            }
            Typed::Service(service) => {
                let address = Some(service.address).filter(|address| *address != 0);
                Command::ApplyService { service: key, labels, annotations, spec: service.spec.clone(), address }
            }
            Typed::Config(kind, config) => {
                Command::ApplyConfig { kind: *kind, config: key, labels, annotations, spec: Arc::clone(&config.spec) }
            }
            Typed::Budget(budget) => {
                Command::ApplyBudget { budget: key, labels, annotations, spec: budget.spec.clone() }
            }
            Typed::Node(_)
            | Typed::Namespace(_)
            | Typed::Stored(..)
            | Typed::Endpoints { .. }
            | Typed::Attachment { .. }
            | Typed::Revision { .. } => {
                unreachable!("invariant: these kinds have commands of their own, or cannot be written")
            }
        }
    }
}
