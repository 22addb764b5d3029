//! Decodes the requests that change objects. A call and an entry of `Commit` have the same request.

use crate::registry::{ApplyOptions, Change, DeleteOptions, WriteOptions, key_of};
use api::ApiError;
use api::convert::{finalizers_of, marks_of, replicas_from_wire};
use api::kinds::{ApiResource, NODE, POD, STATEFUL_SET};
use api::manifest::{Object, Typed};
use api::v1::{self, FieldMask};
use domain::Command;
use domain::id::{BootId, Name, NodeName};

/// A year: no stop is worth waiting for longer.
const GRACE_SECONDS_MAX: u64 = 365 * 24 * 3_600;

/// The options that every request has. Only some have `dry_run`, too.
macro_rules! options {
    ($request:ident $(, $dry_run:ident)?) => {
        WriteOptions { $($dry_run: $request.$dry_run,)? ..WriteOptions::new(&$request.request_id, $request.expected_revision) }
    };
}

/// The object of an apply request. Its kind need not be stated, and must be the right one if it is.
macro_rules! object {
    ($object:expr) => {{
        let object = $object.ok_or_else(|| ApiError::invalid("object", "must be given"))?;
        check_kind(&object, &object.api_version, &object.kind)?;
        Object::from(object)
    }};
}

macro_rules! apply {
    ($($name:ident($request:ident),)*) => {
        $(pub(super) fn $name(request: v1::$request) -> Result<Change, ApiError> {
            let apply = ApplyOptions { mask: paths(request.update_mask.as_ref()), has_finalizers: false };
            Change::apply(object!(request.object), apply, options!(request, dry_run))
        })*
    };
}

apply! {
    apply_set(ApplyStatefulSetRequest),
    apply_pod(ApplyPodRequest),
    apply_volume(ApplyVolumeRequest),
    apply_class(ApplyClassRequest),
    apply_service(ApplyServiceRequest),
    apply_config_map(ApplyConfigMapRequest),
    apply_secret(ApplySecretRequest),
    apply_budget(ApplyBudgetRequest),
}

/// This request may have the finalizers beside the object.
pub(super) fn apply_claim(mut request: v1::ApplyClaimRequest) -> Result<Change, ApiError> {
    let apply =
        ApplyOptions { mask: paths(request.update_mask.as_ref()), has_finalizers: request.finalizers.is_some() };
    if let (Some(finalizers), Some(object)) = (request.finalizers, &mut request.object) {
        object.metadata.get_or_insert_default().finalizers = finalizers.names;
    }
    Change::apply(object!(request.object), apply, options!(request, dry_run))
}

/// The decoder for the deletions of a kind that have no options.
pub(super) fn delete(kind: &ApiResource) -> impl FnOnce(v1::DeleteRequest) -> Result<Change, ApiError> {
    |request| {
        Change::delete(kind, key_of(&request.namespace, &request.name)?, DeleteOptions::default(), options!(request))
    }
}

pub(super) fn delete_set(request: v1::DeleteStatefulSetRequest) -> Result<Change, ApiError> {
    let delete = DeleteOptions { orphan: request.orphan, ..DeleteOptions::default() };
    Change::delete(&STATEFUL_SET, key_of(&request.namespace, &request.name)?, delete, options!(request))
}

pub(super) fn scale(request: v1::ScaleStatefulSetRequest) -> Result<Change, ApiError> {
    let set = key_of(&request.namespace, &request.name)?;
    let replicas = request.replicas.ok_or_else(|| ApiError::invalid("replicas", "must be given, even if it is 0"))?;
    let command = Command::ScaleSet {
        set: set.clone(),
        replicas: replicas_from_wire(replicas, "replicas")?,
        current: request.current_replicas.map(|current| replicas_from_wire(current, "currentReplicas")).transpose()?,
        force_unready: request.force_unready,
    };
    Change::patch(&STATEFUL_SET, set, command, options!(request))
}

pub(super) fn set_image(request: v1::SetImageRequest) -> Result<Change, ApiError> {
    let set = key_of(&request.namespace, &request.name)?;
    Change::set_images(set, request.images, request.change_cause, options!(request, dry_run))
}

pub(super) fn undo(request: v1::RolloutUndoRequest) -> Result<Change, ApiError> {
    let set = key_of(&request.namespace, &request.name)?;
    let number =
        u64::try_from(request.to_revision).map_err(|_| ApiError::invalid("toRevision", "must not be negative"))?;
    let command = Command::UndoRollout { set: set.clone(), to: (number != 0).then_some(number) };
    Change::patch(&STATEFUL_SET, set, command, options!(request))
}

pub(super) fn restart(request: v1::RolloutRequest) -> Result<Change, ApiError> {
    Change::restart(key_of(&request.namespace, &request.name)?, options!(request))
}

/// The decoder for pausing a rollout, or for resuming it.
pub(super) fn pause(is_paused: bool) -> impl FnOnce(v1::RolloutRequest) -> Result<Change, ApiError> {
    move |request| {
        let set = key_of(&request.namespace, &request.name)?;
        Change::patch(&STATEFUL_SET, set.clone(), Command::PauseRollout { set, is_paused }, options!(request))
    }
}

pub(super) fn delete_pod(request: v1::DeletePodRequest) -> Result<Change, ApiError> {
    let pod = key_of(&request.namespace, &request.name)?;
    let delete = DeleteOptions {
        grace_ms: grace_ms(request.grace_period_seconds)?,
        force: request.force,
        uid: uid(&request.uid),
        ..DeleteOptions::default()
    };
    Change::delete(&POD, pod, delete, options!(request))
}

pub(super) fn evict(request: v1::EvictPodRequest) -> Result<Change, ApiError> {
    let pod = key_of(&request.namespace, &request.name)?;
    Change::evict(pod, grace_ms(request.grace_period_seconds)?, uid(&request.uid), options!(request))
}

pub(super) fn mark_pod(request: v1::MarkRequest) -> Result<Change, ApiError> {
    let pod = key_of(&request.namespace, &request.name)?;
    let (labels, annotations) = marks_of(&request.labels, &request.annotations)?;
    let finalizers = request.finalizers.map(|finalizers| finalizers_of(&finalizers.names)).transpose()?;
    Change::mark_pod(pod, labels, annotations, finalizers, options!(request))
}

pub(super) fn mark_node(request: v1::MarkRequest) -> Result<Change, ApiError> {
    let (labels, annotations) = marks_of(&request.labels, &request.annotations)?;
    if request.finalizers.is_some_and(|finalizers| !finalizers.names.is_empty()) {
        return Err(ApiError::invalid("finalizers", "are supported only on pods, pod templates and claims"));
    }
    patch_node(&request.name, |node| Command::MarkNode { node, labels, annotations }, options!(request))
}

pub(super) fn cordon(request: v1::NodeRequest) -> Result<Change, ApiError> {
    patch_node(&request.name, |node| Command::CordonNode { node }, options!(request))
}

pub(super) fn uncordon(request: v1::NodeRequest) -> Result<Change, ApiError> {
    patch_node(&request.name, |node| Command::UncordonNode { node }, options!(request))
}

pub(super) fn confirm_restart(request: v1::ConfirmRestartRequest, is_proven: bool) -> Result<Change, ApiError> {
    if request.ended_boot_id.is_empty() {
        return Err(ApiError::invalid("endedBootId", "must be given"));
    }
    if request.boot_id == request.ended_boot_id {
        return Err(ApiError::invalid("bootId", "must differ from endedBootId, or be empty for a machine that is off"));
    }
    let ended_boot = BootId::new(&request.ended_boot_id);
    let new_boot = BootId::new(&request.boot_id);
    let command = |node| Command::ConfirmRestart { node, ended_boot, new_boot, is_proven };
    patch_node(&request.name, command, options!(request))
}

pub(super) fn remove_node(request: v1::NodeRequest) -> Result<Change, ApiError> {
    Change::delete(&NODE, key_of("", &request.name)?, DeleteOptions::default(), options!(request))
}

fn patch_node(
    name: &str,
    command: impl FnOnce(NodeName) -> Command,
    options: WriteOptions<'_>,
) -> Result<Change, ApiError> {
    Change::patch(&NODE, key_of("", name)?, command(name.into()), options)
}

fn check_kind<T: Typed>(_: &T, api_version: &str, kind: &str) -> Result<(), ApiError> {
    for (field, stated, own) in [("kind", kind, T::KIND.kind), ("apiVersion", api_version, T::KIND.api_version)] {
        if !stated.is_empty() && stated != own {
            return Err(ApiError::invalid(field, &format!("must be {own} or empty, and is {stated:?}")));
        }
    }
    Ok(())
}

fn paths(mask: Option<&FieldMask>) -> &[String] {
    mask.map_or(&[], |mask| &mask.paths)
}

fn uid(text: &str) -> Option<Name> {
    (!text.is_empty()).then(|| text.into())
}

pub(super) fn grace_ms(seconds: Option<i64>) -> Result<Option<u64>, ApiError> {
    match seconds.map(u64::try_from) {
        None => Ok(None),
        Some(Ok(seconds)) if seconds <= GRACE_SECONDS_MAX => Ok(Some(seconds * 1_000)),
        Some(_) => Err(ApiError::invalid("gracePeriodSeconds", &format!("must be from 0 to {GRACE_SECONDS_MAX}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_breaks_a_rule_is_refused_with_its_field() {
        let negative = v1::ScaleStatefulSetRequest { name: "web".to_owned(), replicas: Some(-1), ..Default::default() };
        let pod = || v1::DeletePodRequest { name: "web-0".to_owned(), ..Default::default() };
        let of_other_kind = v1::Pod { kind: "Service".to_owned(), ..Default::default() };
        let table = [
            ("object", apply_set(v1::ApplyStatefulSetRequest::default())),
            ("kind", apply_pod(v1::ApplyPodRequest { object: Some(of_other_kind), ..Default::default() })),
            ("name", delete_pod(v1::DeletePodRequest::default())),
            ("replicas", scale(negative)),
            ("gracePeriodSeconds", delete_pod(v1::DeletePodRequest { grace_period_seconds: Some(-1), ..pod() })),
            ("requestId", delete_pod(v1::DeletePodRequest { request_id: "a b".to_owned(), ..pod() })),
        ];
        for (field, change) in table {
            let error = change.unwrap_err();
            assert_eq!(error.reason(), api::reason::INVALID, "{field}");
            assert!(error.message().starts_with(field), "{field}: {error}");
        }
    }
}
