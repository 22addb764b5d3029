//! The way from an object to the command that applies it, for both APIs.

use std::sync::Arc;

use domain::Command;
use domain::config::{Config, ConfigKind, ConfigSpec};
use domain::id::Key;
use domain::object::{Budget, Claim, Class, Pod, Service, Set, Volume};
use domain::record::Value;
use domain::spec::Labels;

use super::{
    FieldError, budget_from_wire, claim_from_wire, class_from_wire, config_map_from_wire, pod_from_wire,
    secret_from_wire, service_from_wire, set_from_wire, volume_from_wire,
};
use crate::manifest::Object;

/// An object as a client desires it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Desired<Spec> {
    /// Its namespace and name.
    pub key: Key,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// All else that the client has given.
    pub spec: Spec,
}

impl<Spec> Desired<Spec> {
    fn map<Other>(self, convert: impl FnOnce(Spec) -> Other) -> Desired<Other> {
        Desired { key: self.key, labels: self.labels, annotations: self.annotations, spec: convert(self.spec) }
    }
}

/// Checks an object of any kind. Its spec becomes a value of the state, of which only the parts that clients give are set.
/// Returns `None` for a kind that cannot be applied.
///
/// # Errors
/// The first field that breaks a rule.
pub fn object_from_wire(object: &Object) -> Result<Option<Desired<Value>>, FieldError> {
    let config =
        |kind, spec: ConfigSpec| Value::Config(kind, Arc::new(Config { spec: Arc::new(spec), ..Config::default() }));
    Ok(Some(match object {
        Object::StatefulSet(wire) => {
            set_from_wire(wire)?.map(|spec| Value::Set(Arc::new(Set { spec, ..Set::default() })))
        }
        Object::Pod(wire) => {
            let (key, template) = pod_from_wire(wire)?;
            let pod = Pod { template: Arc::new(template), ..Pod::default() };
            // The template has the labels and the annotations.
            Desired { key, labels: Labels::new(), annotations: Labels::new(), spec: Value::Pod(Arc::new(pod)) }
        }
        Object::PersistentVolumeClaim(wire) => {
            let (claim, finalizers) = claim_from_wire(wire)?;
            claim.map(|spec| Value::Claim(Arc::new(Claim { spec, finalizers, ..Claim::default() })))
        }
        Object::PersistentVolume(wire) => {
            volume_from_wire(wire)?.map(|spec| Value::Volume(Arc::new(Volume { spec, ..Volume::default() })))
        }
        Object::StorageClass(wire) => {
            class_from_wire(wire)?.map(|spec| Value::Class(Arc::new(Class { spec, ..Class::default() })))
        }
        Object::Service(wire) => {
            let (service, address) = service_from_wire(wire)?;
            service.map(|spec| {
                Value::Service(Arc::new(Service { spec, address: address.unwrap_or(0), ..Service::default() }))
            })
        }
        Object::ConfigMap(wire) => config_map_from_wire(wire)?.map(|spec| config(ConfigKind::ConfigMap, spec)),
        Object::Secret(wire) => secret_from_wire(wire)?.map(|spec| config(ConfigKind::Secret, spec)),
        Object::PodDisruptionBudget(wire) => {
            budget_from_wire(wire)?.map(|spec| Value::Budget(Arc::new(Budget { spec, ..Budget::default() })))
        }
        Object::Node(_)
        | Object::Endpoints(_)
        | Object::VolumeAttachment(_)
        | Object::ControllerRevision(_)
        | Object::Event(_) => return Ok(None),
    }))
}

/// The command that applies an object. Returns `None` for a kind that cannot be applied.
///
/// # Errors
/// The first field that breaks a rule.
pub fn command_from_wire(object: &Object) -> Result<Option<Command>, FieldError> {
    Ok(object_from_wire(object)?.and_then(Desired::into_command))
}

impl Desired<Value> {
    /// The command that creates the object, or gives it this spec. `None` for the kinds that have no typed spec.
    #[must_use]
    pub fn into_command(self) -> Option<Command> {
        let Self { key, labels, annotations, spec } = self;
        Some(match spec {
            Value::Set(set) => {
                Command::ApplySet { set: key, labels, annotations, spec: Arc::unwrap_or_clone(set).spec }
            }
            Value::Pod(pod) => Command::ApplyPod { pod: key, template: Arc::clone(&pod.template) },
            Value::Workload(kind, workload) => Command::ApplyWorkload {
                kind,
                workload: key,
                labels,
                annotations,
                spec: Arc::unwrap_or_clone(workload).spec,
            },
            Value::Claim(claim) => {
                let Claim { spec, finalizers, .. } = Arc::unwrap_or_clone(claim);
                Command::ApplyClaim { claim: key, labels, annotations, spec, finalizers }
            }
            Value::Volume(volume) => {
                let spec = Arc::unwrap_or_clone(volume).spec;
                Command::ApplyVolume { volume: key.name.shared().into(), labels, annotations, spec, drops_claim: false }
            }
            Value::Class(class) => {
                let spec = Arc::unwrap_or_clone(class).spec;
                Command::ApplyClass { class: key.name.shared().into(), labels, annotations, spec }
            }
            Value::Service(service) => {
                let Service { spec, address, .. } = Arc::unwrap_or_clone(service);
                Command::ApplyService {
                    service: key,
                    labels,
                    annotations,
                    spec,
                    address: (address != 0).then_some(address),
                }
            }
            Value::Config(kind, config) => {
                Command::ApplyConfig { kind, config: key, labels, annotations, spec: Arc::clone(&config.spec) }
            }
            Value::Budget(budget) => {
                Command::ApplyBudget { budget: key, labels, annotations, spec: Arc::unwrap_or_clone(budget).spec }
            }
            Value::Node(_)
            | Value::Namespace(_)
            | Value::Stored(..)
            | Value::Endpoints { .. }
            | Value::Attachment { .. }
            | Value::Revision { .. } => return None,
        })
    }
}
