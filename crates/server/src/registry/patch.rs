//! Changes to a part of an object that exists.

use super::apply::{check_rules, command_of};
use super::change::{Change, Mutation, WriteOptions, now_ms};
use super::defaulting::Defaulting;
use super::relatives::Relatives;
use api::ApiError;
use api::kinds::{ApiResource, POD, STATEFUL_SET, Verb};
use api::manifest::{Object, Typed};
use api::mask::Mask;
use api::v1;
use domain::id::{Key, Name};
use domain::spec::Labels;
use domain::{ANNOTATION_CHANGE_CAUSE, Command};
use std::collections::BTreeMap;

/// The field of a request that has the mask.
pub(super) const MASK: &str = "updateMask";
/// Among the names of containers, all others.
const ALL: &str = "*";

impl Change {
    /// A command that changes the object with this key.
    pub(crate) fn patch(
        kind: &ApiResource,
        key: Key,
        command: Command,
        options: WriteOptions<'_>,
    ) -> Result<Self, ApiError> {
        Self::new(Verb::Patch, kind, key, Mutation::Command(command, Defaulting::None), options)
    }

    /// Sets the images of a set by the names of their containers.
    pub(crate) fn set_images(
        set: Key,
        images: BTreeMap<String, String>,
        cause: String,
        options: WriteOptions<'_>,
    ) -> Result<Self, ApiError> {
        if images.is_empty() || images.values().any(String::is_empty) {
            return Err(ApiError::invalid("images", "must be given"));
        }
        Self::new(Verb::Patch, &STATEFUL_SET, set, Mutation::Edit(Box::new(Edit::Images { images, cause })), options)
    }

    /// Adds an annotation to the template of a set, so that the rollout replaces every pod.
    pub(crate) fn restart(set: Key, options: WriteOptions<'_>) -> Result<Self, ApiError> {
        let (labels, annotations, spec) = Default::default();
        let command = Command::ApplySet { set: set.clone(), labels, annotations, spec };
        let defaulting = Defaulting::RestartedAt(api::time::format_ms(now_ms()));
        Self::new(Verb::Patch, &STATEFUL_SET, set, Mutation::Command(command, defaulting), options)
    }

    /// Replaces the labels and annotations of a pod, and its finalizers if they are given.
    pub(crate) fn mark_pod(
        pod: Key,
        labels: Labels,
        annotations: Labels,
        finalizers: Option<Vec<Name>>,
        options: WriteOptions<'_>,
    ) -> Result<Self, ApiError> {
        let defaulting = if finalizers.is_some() { Defaulting::None } else { Defaulting::Finalizers };
        let command =
            Command::MarkPod { pod: pod.clone(), labels, annotations, finalizers: finalizers.unwrap_or_default() };
        Self::new(Verb::Patch, &POD, pod, Mutation::Command(command, defaulting), options)
    }
}

/// A change that is made to the stored object, which is then applied whole.
#[derive(Clone, Debug)]
pub(super) enum Edit {
    /// The fields that a mask names.
    Fields { given: Object, mask: Mask },
    /// The images of a set by the names of their containers, and the cause of the change.
    Images { images: BTreeMap<String, String>, cause: String },
}

/// The parts of an edited object.
pub(super) struct Edited {
    pub(super) command: Command,
    pub(super) defaulting: Defaulting,
    pub(super) relatives: Relatives,
}

impl Edit {
    /// Edits the stored object.
    pub(super) fn apply_to(&self, stored: Object) -> Result<Edited, ApiError> {
        let edited = match self {
            Self::Fields { given, mask } => mask.merge(&stored, given).map_err(|why| ApiError::invalid(MASK, &why))?,
            Self::Images { images, cause } => with_images(
                v1::StatefulSet::of(stored.clone()).expect("invariant: only sets have images"),
                images,
                cause,
            )?
            .into(),
        };
        let (command, defaulting) = command_of(&edited)?;
        check_rules(&edited, Some(&stored))?;
        // The object has all finalizers that it shall have, even if there are none.
        let defaulting = if defaulting == Defaulting::Finalizers { Defaulting::Known } else { defaulting };
        Ok(Edited { command, defaulting, relatives: Relatives::of(&edited, true)? })
    }

    /// Adds the content of the edit to a checksum.
    pub(super) fn add_to(&self, checksum: &mut crc32fast::Hasher) {
        match self {
            Self::Fields { given, mask } => checksum.update(&mask.content(given)),
            Self::Images { images, cause } => {
                for text in images.iter().flat_map(|(name, image)| [name, image]).chain([cause]) {
                    checksum.update(text.as_bytes());
                    checksum.update(&[0]);
                }
            }
        }
    }
}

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
        let of_first = if index == 0 { images.get("") } else { None };
        if let Some(image) = images.get(&container.name).or(of_first).or(images.get(ALL)) {
            container.image.clone_from(image);
        }
    }
    if !cause.is_empty() {
        set.metadata.get_or_insert_default().annotations.insert(ANNOTATION_CHANGE_CAUSE.to_owned(), cause.to_owned());
    }
    Ok(set)
}
