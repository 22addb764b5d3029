//! The command that creates or replaces an object of each kind.

use super::authorize::unsupported;
use super::change::{Change, Mutation, WriteOptions};
use super::defaulting::Defaulting;
use super::key_of;
use super::patch::{Edit, MASK};
use super::relatives::Relatives;
use api::ApiError;
use api::convert::{self, WantedService};
use api::kinds::Verb;
use api::manifest::Object;
use api::mask::Mask;
use domain::Command;
use domain::config::ConfigKind;
use domain::id::Key;
use std::sync::Arc;

/// The parts of an object that are applied.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ApplyOptions<'a> {
    /// The paths of the fields that change; all others stay. No path, or `*`, means the whole object.
    pub(crate) mask: &'a [String],
    /// Whether the finalizers of the object are meant even if it has none. Otherwise the stored ones stay then.
    pub(crate) has_finalizers: bool,
}

impl Change {
    /// Creates or replaces an object, or changes the fields that a mask names.
    pub(crate) fn apply(object: Object, apply: ApplyOptions<'_>, options: WriteOptions<'_>) -> Result<Self, ApiError> {
        let kind = object.resource();
        if !apply.mask.is_empty() && apply.mask != ["*"] {
            let key = key_of_object(&object)?;
            let mut paths = apply.mask.to_vec();
            paths.extend(apply.has_finalizers.then(|| "metadata.finalizers".to_owned()));
            let mask = Mask::new(&object, &paths).map_err(|why| ApiError::invalid(MASK, &why))?;
            let edit = Edit::Fields { given: object, mask };
            return Self::new(Verb::Patch, kind, key, Mutation::Edit(Box::new(edit)), options);
        }
        let (command, mut defaulting) = command_of(&object)?;
        if apply.has_finalizers
            && let (Command::ApplyClaim { spec, .. }, Defaulting::Finalizers) = (&command, &defaulting)
        {
            defaulting = if spec.volume.is_some() { Defaulting::Known } else { Defaulting::None };
        }
        let content = (Mutation::Command(command, defaulting), Relatives::of(&object, false)?);
        Self::with_relatives(Verb::Apply, kind, key_of_object(&object)?, content, options)
    }
}

fn key_of_object(object: &Object) -> Result<Key, ApiError> {
    let metadata = object.metadata().ok_or_else(|| ApiError::invalid("object.metadata", "must be given"))?;
    key_of(&metadata.namespace, &metadata.name)
}

/// Checks an object. Returns the command that applies it, and the data that the command lacks.
pub(super) fn command_of(object: &Object) -> Result<(Command, Defaulting), ApiError> {
    let apply_config = |kind, (config, labels, annotations, spec)| {
        (Command::ApplyConfig { kind, config, labels, annotations, spec: Arc::new(spec) }, Defaulting::None)
    };
    Ok(match object {
        Object::StatefulSet(object) => {
            let (set, labels, annotations, spec) = convert::set_from_wire(object)?;
            let has_replicas = object.spec.as_ref().is_some_and(|spec| spec.replicas.is_some());
            let defaulting = if has_replicas { Defaulting::None } else { Defaulting::Replicas };
            (Command::ApplySet { set, labels, annotations, spec }, defaulting)
        }
        Object::Pod(object) => {
            let (pod, template) = convert::pod_from_wire(object)?;
            (Command::ApplyPod { pod, template: Arc::new(template) }, Defaulting::None)
        }
        Object::PersistentVolumeClaim(object) => {
            let (claim, labels, annotations, spec, finalizers) = convert::claim_from_wire(object)?;
            let defaulting = match (finalizers.is_empty(), &spec.volume) {
                (true, _) => Defaulting::Finalizers,
                (false, Some(_)) => Defaulting::Known,
                (false, None) => Defaulting::None,
            };
            (Command::ApplyClaim { claim, labels, spec, annotations, finalizers }, defaulting)
        }
        Object::PersistentVolume(object) => {
            let (volume, labels, annotations, spec) = convert::volume_from_wire(object)?;
            let defaulting = Defaulting::KnownVolume(object.spec.as_ref().and_then(|spec| spec.claim_ref.clone()));
            (Command::ApplyVolume { volume, labels, spec, annotations, drops_claim: false }, defaulting)
        }
        Object::StorageClass(object) => {
            let (class, labels, annotations, spec) = convert::class_from_wire(object)?;
            (Command::ApplyClass { class, spec, labels, annotations }, Defaulting::None)
        }
        Object::Service(object) => {
            let WantedService { key: service, labels, annotations, spec, address } =
                convert::service_from_wire(object)?;
            (Command::ApplyService { service, labels, annotations, spec, address }, Defaulting::None)
        }
        Object::ConfigMap(object) => apply_config(ConfigKind::ConfigMap, convert::config_map_from_wire(object)?),
        Object::Secret(object) => apply_config(ConfigKind::Secret, convert::secret_from_wire(object)?),
        Object::PodDisruptionBudget(object) => {
            let (budget, labels, annotations, spec) = convert::budget_from_wire(object)?;
            (Command::ApplyBudget { budget, labels, annotations, spec }, Defaulting::None)
        }
        Object::Node(_)
        | Object::Endpoints(_)
        | Object::VolumeAttachment(_)
        | Object::ControllerRevision(_)
        | Object::Event(_) => return Err(unsupported(Verb::Apply, object.resource())),
    })
}
