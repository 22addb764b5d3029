//! Reads the requests that carry an object, or a part of one, and checks them.

use super::{Change, Needs, Wish};
use crate::services::{key_of, key_of_object};
use api::ApiError;
use api::convert::{self, FieldError, WantedService};
use api::manifest::{Object, Typed};
use api::mask::Mask;
use api::v1::{self, FieldMask};
use domain::config::ConfigKind;
use domain::id::{Key, Revision};
use domain::{ANNOTATION_CHANGE_CAUSE, Command, ObjectKind, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A change to a part of an object. The rest is as the state has it.
#[derive(Clone, Debug)]
pub(super) struct Edit {
    kind: ObjectKind,
    key: Key,
    part: Part,
}

#[derive(Clone, Debug)]
enum Part {
    /// The fields that a mask names.
    Fields { given: Object, mask: Mask },
    /// The images of a set by the names of their containers, and the cause of the change.
    Images { images: BTreeMap<String, String>, cause: String },
}

impl Edit {
    /// The command that applies the edited object, and the revision of the last change to the object.
    pub(super) fn command(&self, state: &State) -> Result<(Command, Needs, Revision), ApiError> {
        let known = api::watched::find(state, self.kind, &self.key).map(|record| record.to_object(state));
        let known =
            known.ok_or_else(|| ApiError::not_found(&self.kind.as_str().to_lowercase(), self.key.name.as_str()))?;
        let modified = known.metadata().and_then(|metadata| metadata.resource_version.parse().ok());
        let modified = Revision(modified.expect("invariant: a stored object has a revision"));
        let edited = match &self.part {
            Part::Fields { given, mask } => mask.merge(&known, given).map_err(|why| ApiError::invalid(MASK, &why))?,
            Part::Images { images, cause } => {
                with_images(v1::StatefulSet::of(known).expect("invariant: only sets have images"), images, cause)?
                    .into()
            }
        };
        let (command, needs) = command_of(&edited)?;
        // The object has all finalizers that it shall have, even if there are none.
        Ok((command, if needs == Needs::Finalizers { Needs::Known } else { needs }, modified))
    }

    /// Adds all that tells this edit from others.
    pub(super) fn add_to(&self, checksum: &mut crc32fast::Hasher) {
        checksum.update(format!("{} {} ", self.kind, self.key).as_bytes());
        match &self.part {
            Part::Fields { given, mask } => checksum.update(&mask.content(given)),
            Part::Images { images, cause } => {
                for text in images.iter().flat_map(|(name, image)| [name, image]).chain([cause]) {
                    checksum.update(text.as_bytes());
                    checksum.update(&[0]);
                }
            }
        }
    }
}

const MASK: &str = "updateMask";
/// In a mask, the whole object. Among the names of containers, all others.
const ALL: &str = "*";

fn with_images(
    mut set: v1::StatefulSet,
    images: &BTreeMap<String, String>,
    cause: &str,
) -> Result<v1::StatefulSet, ApiError> {
    let pod = set.spec.get_or_insert_default().template.get_or_insert_default().spec.get_or_insert_default();
    let names: Vec<&str> =
        pod.containers.iter().chain(&pod.init_containers).map(|container| container.name.as_str()).collect();
    let is_known = |name: &str| name == ALL || names.contains(&name) || (name.is_empty() && pod.containers.len() == 1);
    if let Some(name) = images.keys().find(|name| !is_known(name)) {
        let rule = format!("must name containers of the set ({}), and names {name:?}", names.join(", "));
        return Err(ApiError::invalid("images", &rule));
    }
    for (index, container) in pod.containers.iter_mut().chain(&mut pod.init_containers).enumerate() {
        let image = images.get(&container.name).or(images.get("").filter(|_| index == 0)).or(images.get(ALL));
        if let Some(image) = image {
            container.image.clone_from(image);
        }
    }
    if !cause.is_empty() {
        set.metadata.get_or_insert_default().annotations.insert(ANNOTATION_CHANGE_CAUSE.to_owned(), cause.to_owned());
    }
    Ok(set)
}

impl TryFrom<&v1::SetImageRequest> for Change {
    type Error = ApiError;

    fn try_from(request: &v1::SetImageRequest) -> Result<Self, ApiError> {
        let key = key_of(&request.namespace, &request.name)?;
        if request.images.is_empty() || request.images.values().any(String::is_empty) {
            return Err(ApiError::invalid("images", "must be given"));
        }
        let part = Part::Images { images: request.images.clone(), cause: request.change_cause.clone() };
        let wish = Wish::Edit(Box::new(Edit { kind: ObjectKind::StatefulSet, key, part }));
        Ok(Self { is_dry_run: request.dry_run, ..Self::of(&request.request_id, request.expected_revision, wish)? })
    }
}

/// An object that can be applied.
trait Applied: Typed {
    /// Its `api_version` and `kind`, as the client gave them.
    fn stated_kind(&self) -> [&str; 2];

    fn command(&self) -> Result<(Command, Needs), FieldError>;
}

fn wish_of<T: Applied>(object: Option<&T>, mask: Option<&FieldMask>) -> Result<Wish, ApiError> {
    let object = object.ok_or_else(|| ApiError::invalid("object", "must be given"))?;
    let [api_version, kind] = object.stated_kind();
    for (field, stated, own) in [("kind", kind, T::KIND.kind), ("apiVersion", api_version, T::KIND.api_version)] {
        if !stated.is_empty() && stated != own {
            return Err(ApiError::invalid(field, &format!("must be {own} or empty, and is {stated:?}")));
        }
    }
    match mask.filter(|mask| names_a_part(mask)) {
        Some(mask) => edit_of(object.clone().into(), mask),
        None => object.command().map(|(command, needs)| Wish::Command(command, needs)).map_err(ApiError::from),
    }
}

/// Whether a mask names less than the whole object.
fn names_a_part(mask: &FieldMask) -> bool {
    !mask.paths.is_empty() && mask.paths != [ALL]
}

fn edit_of(given: Object, mask: &FieldMask) -> Result<Wish, ApiError> {
    let kind = ObjectKind::from_name(given.kind().kind).expect("invariant: events name all kinds that can be applied");
    let key = key_of_object(given.metadata())?;
    let mask = Mask::new(&given, &mask.paths).map_err(|why| ApiError::invalid(MASK, &why))?;
    Ok(Wish::Edit(Box::new(Edit { kind, key, part: Part::Fields { given, mask } })))
}

macro_rules! applied {
    ($($kind:ident by $command:ident $(in $request:ident)?,)*) => {
        $(impl Applied for v1::$kind {
            fn stated_kind(&self) -> [&str; 2] {
                [&self.api_version, &self.kind]
            }

            fn command(&self) -> Result<(Command, Needs), FieldError> {
                $command(self)
            }
        }

        $(impl TryFrom<&v1::$request> for Change {
            type Error = ApiError;

            fn try_from(request: &v1::$request) -> Result<Self, ApiError> {
                let wish = wish_of(request.object.as_ref(), request.update_mask.as_ref())?;
                Ok(Self { is_dry_run: request.dry_run, ..Self::of(&request.request_id, request.expected_revision, wish)? })
            }
        })?)*

        fn command_of(object: &Object) -> Result<(Command, Needs), FieldError> {
            match object {
                $(Object::$kind(object) => $command(object),)*
                _ => unreachable!("invariant: edits are made only for these kinds"),
            }
        }
    };
}

applied! {
    StatefulSet by apply_set in ApplyStatefulSetRequest,
    Pod by apply_pod in ApplyPodRequest,
    PodDisruptionBudget by apply_budget in ApplyBudgetRequest,
    ConfigMap by apply_config_map in ApplyConfigMapRequest,
    Secret by apply_secret in ApplySecretRequest,
    PersistentVolumeClaim by apply_claim,
    PersistentVolume by apply_volume in ApplyVolumeRequest,
    StorageClass by apply_class in ApplyClassRequest,
    Service by apply_service in ApplyServiceRequest,
}

/// This request may have the finalizers beside the object.
impl TryFrom<&v1::ApplyClaimRequest> for Change {
    type Error = ApiError;

    fn try_from(request: &v1::ApplyClaimRequest) -> Result<Self, ApiError> {
        let (mut object, mut mask) = (request.object.clone(), request.update_mask.clone());
        if let (Some(wanted), Some(object)) = (&request.finalizers, &mut object) {
            object.metadata.get_or_insert_default().finalizers.clone_from(&wanted.names);
            if let Some(mask) = mask.as_mut().filter(|mask| names_a_part(mask)) {
                mask.paths.push("metadata.finalizers".to_owned());
            }
        }
        let mut wish = wish_of(object.as_ref(), mask.as_ref())?;
        if let (Wish::Command(Command::ApplyClaim { spec, .. }, needs @ Needs::Finalizers), Some(_)) =
            (&mut wish, &request.finalizers)
        {
            *needs = if spec.volume.is_some() { Needs::Known } else { Needs::Nothing };
        }
        Ok(Self { is_dry_run: request.dry_run, ..Self::of(&request.request_id, request.expected_revision, wish)? })
    }
}

fn apply_set(object: &v1::StatefulSet) -> Result<(Command, Needs), FieldError> {
    let (set, labels, annotations, spec) = convert::set_from_wire(object)?;
    let names_replicas = object.spec.as_ref().is_some_and(|spec| spec.replicas.is_some());
    Ok((
        Command::ApplySet { set, labels, annotations, spec },
        if names_replicas { Needs::Nothing } else { Needs::Replicas },
    ))
}

fn apply_pod(object: &v1::Pod) -> Result<(Command, Needs), FieldError> {
    let (pod, template) = convert::pod_from_wire(object)?;
    Ok((Command::ApplyPod { pod, template: Arc::new(template) }, Needs::Nothing))
}

fn apply_budget(object: &v1::PodDisruptionBudget) -> Result<(Command, Needs), FieldError> {
    let (budget, labels, annotations, spec) = convert::budget_from_wire(object)?;
    Ok((Command::ApplyBudget { budget, labels, annotations, spec }, Needs::Nothing))
}

fn apply_config_map(object: &v1::ConfigMap) -> Result<(Command, Needs), FieldError> {
    let (config, labels, annotations, spec) = convert::config_map_from_wire(object)?;
    Ok((
        Command::ApplyConfig { kind: ConfigKind::ConfigMap, config, labels, annotations, spec: Arc::new(spec) },
        Needs::Nothing,
    ))
}

fn apply_secret(object: &v1::Secret) -> Result<(Command, Needs), FieldError> {
    let (config, labels, annotations, spec) = convert::secret_from_wire(object)?;
    Ok((
        Command::ApplyConfig { kind: ConfigKind::Secret, config, labels, annotations, spec: Arc::new(spec) },
        Needs::Nothing,
    ))
}

fn apply_claim(object: &v1::PersistentVolumeClaim) -> Result<(Command, Needs), FieldError> {
    let (claim, labels, annotations, spec, finalizers) = convert::claim_from_wire(object)?;
    let needs = match (finalizers.is_empty(), &spec.volume) {
        (true, _) => Needs::Finalizers,
        (false, Some(_)) => Needs::Known,
        (false, None) => Needs::Nothing,
    };
    Ok((Command::ApplyClaim { claim, labels, spec, annotations, finalizers }, needs))
}

fn apply_volume(object: &v1::PersistentVolume) -> Result<(Command, Needs), FieldError> {
    let (volume, labels, annotations, spec) = convert::volume_from_wire(object)?;
    let needs = Needs::KnownVolume(object.spec.as_ref().and_then(|spec| spec.claim_ref.clone()));
    Ok((Command::ApplyVolume { volume, labels, spec, annotations, drops_claim: false }, needs))
}

fn apply_class(object: &v1::StorageClass) -> Result<(Command, Needs), FieldError> {
    let (class, labels, annotations, spec) = convert::class_from_wire(object)?;
    Ok((Command::ApplyClass { class, spec, labels, annotations }, Needs::Nothing))
}

fn apply_service(object: &v1::Service) -> Result<(Command, Needs), FieldError> {
    let WantedService { key: service, labels, annotations, spec, address } = convert::service_from_wire(object)?;
    Ok((Command::ApplyService { service, labels, annotations, spec, address }, Needs::Nothing))
}
