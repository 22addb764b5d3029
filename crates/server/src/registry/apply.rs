//! The command that creates or replaces an object of each kind.

use super::authorize::unsupported;
use super::change::{Change, Mutation, WriteOptions};
use super::defaulting::Defaulting;
use super::key_of;
use super::patch::{Edit, MASK};
use super::relatives::Relatives;
use api::ApiError;
use api::convert::command_from_wire;
use api::kinds::Verb;
use api::manifest::Object;
use api::mask::Mask;
use domain::Command;
use domain::id::Key;

/// The parts of an object that are applied.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ApplyOptions<'a> {
    /// The paths of the fields that change; all others stay. No path, or `*`, means the whole object.
    pub(crate) mask: &'a [String],
    /// Whether an object without finalizers removes the stored ones. Otherwise they stay.
    pub(crate) has_finalizers: bool,
}

impl Change {
    /// Creates or replaces an object, or changes the fields that a mask names.
    pub(crate) fn apply(object: Object, apply: ApplyOptions<'_>, options: WriteOptions<'_>) -> Result<Self, ApiError> {
        let kind = object.resource();
        api::manifest::check_kept_types(&object).map_err(|wrong| ApiError::invalid(&wrong.path, &wrong.message))?;
        if !apply.mask.is_empty() && apply.mask != ["*"] {
            let key = key_of_object(&object)?;
            let mut paths = apply.mask.to_vec();
            if apply.has_finalizers {
                paths.push("metadata.finalizers".to_owned());
            }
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
        let relatives = Relatives::of(&object, false)?;
        let mutation = Mutation::Command(command, defaulting);
        let change = Self::with_relatives(Verb::Apply, kind, key_of_object(&object)?, mutation, relatives, options)?;
        Ok(if check_rules(&object, None).is_ok() { change } else { change.with_faulty(object) })
    }
}

fn key_of_object(object: &Object) -> Result<Key, ApiError> {
    let metadata = object.metadata().ok_or_else(|| ApiError::invalid("object.metadata", "must be given"))?;
    key_of(&metadata.namespace, &metadata.name)
}

/// Refuses a converted object that breaks a rule of Kubernetes, unless the stored one has the same fault.
pub(super) fn check_rules(object: &Object, stored: Option<&Object>) -> Result<(), ApiError> {
    api::manifest::broken_rules(object, stored).into_iter().next().map_or(Ok(()), |first| Err(first.into()))
}

/// Converts an object. Returns the command that applies it, and the data that the command lacks.
pub(super) fn command_of(object: &Object) -> Result<(Command, Defaulting), ApiError> {
    let command = command_from_wire(object)?.ok_or_else(|| unsupported(Verb::Apply, object.resource()))?;
    let defaulting = match (object, &command) {
        (Object::StatefulSet(set), _) if set.spec.as_ref().is_none_or(|spec| spec.replicas.is_none()) => {
            Defaulting::Replicas
        }
        (_, Command::ApplyClaim { finalizers, .. }) if finalizers.is_empty() => Defaulting::Finalizers,
        (_, Command::ApplyClaim { spec, .. }) if spec.volume.is_some() => Defaulting::Known,
        (Object::PersistentVolume(volume), _) => {
            Defaulting::KnownVolume(volume.spec.as_ref().and_then(|spec| spec.claim_ref.clone()))
        }
        _ => Defaulting::None,
    };
    Ok((command, defaulting))
}
