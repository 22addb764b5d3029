//! Reads the requests that name an object and an action, and checks them.

use super::{Change, Needs, Wish};
use crate::services::{key_of, name_of};
use api::ApiError;
use api::convert::{finalizers_of, marks_of, replicas_from_wire};
use domain::Command;
use domain::config::ConfigKind;
use domain::id::BootId;
use std::time::SystemTime;

/// A year: no stop is worth waiting for longer.
const GRACE_SECONDS_MAX: u64 = 365 * 24 * 3_600;

impl TryFrom<&api::v1::ScaleStatefulSetRequest> for Change {
    type Error = ApiError;

    fn try_from(request: &api::v1::ScaleStatefulSetRequest) -> Result<Self, ApiError> {
        let count = |field, value| replicas_from_wire(value, field).map_err(ApiError::from);
        let set = key_of(&request.namespace, &request.name)?;
        let replicas =
            request.replicas.ok_or_else(|| ApiError::invalid("replicas", "must be given, even if it is 0"))?;
        let replicas = count("replicas", replicas)?;
        let current = request.current_replicas.map(|current| count("currentReplicas", current)).transpose()?;
        let force_unready = request.force_unready;
        let command = Command::ScaleSet { set, replicas, current, force_unready };
        Self::new(&request.request_id, request.expected_revision, command)
    }
}

impl TryFrom<&api::v1::DeleteStatefulSetRequest> for Change {
    type Error = ApiError;

    fn try_from(request: &api::v1::DeleteStatefulSetRequest) -> Result<Self, ApiError> {
        let set = key_of(&request.namespace, &request.name)?;
        let command = Command::DeleteSet { set, orphan: request.orphan };
        Self::new(&request.request_id, request.expected_revision, command)
    }
}

impl TryFrom<&api::v1::DeletePodRequest> for Change {
    type Error = ApiError;

    fn try_from(request: &api::v1::DeletePodRequest) -> Result<Self, ApiError> {
        let command = Command::DeletePod {
            pod: key_of(&request.namespace, &request.name)?,
            grace_ms: request.grace_period_seconds.map(grace_ms).transpose()?,
            force: request.force,
            uid: (!request.uid.is_empty()).then(|| request.uid.as_str().into()),
        };
        Self::new(&request.request_id, request.expected_revision, command)
    }
}

impl TryFrom<&api::v1::EvictPodRequest> for Change {
    type Error = ApiError;

    fn try_from(request: &api::v1::EvictPodRequest) -> Result<Self, ApiError> {
        let command = Command::EvictPod {
            pod: key_of(&request.namespace, &request.name)?,
            grace_ms: request.grace_period_seconds.map(grace_ms).transpose()?,
            uid: (!request.uid.is_empty()).then(|| request.uid.as_str().into()),
        };
        Self::new(&request.request_id, request.expected_revision, command)
    }
}

impl TryFrom<&api::v1::RolloutUndoRequest> for Change {
    type Error = ApiError;

    fn try_from(request: &api::v1::RolloutUndoRequest) -> Result<Self, ApiError> {
        let set = key_of(&request.namespace, &request.name)?;
        let number =
            u64::try_from(request.to_revision).map_err(|_| ApiError::invalid("toRevision", "must not be negative"))?;
        let command = Command::UndoRollout { set, to: (number != 0).then_some(number) };
        Self::new(&request.request_id, request.expected_revision, command)
    }
}

fn grace_ms(seconds: i64) -> Result<u64, ApiError> {
    let seconds = u64::try_from(seconds).ok().filter(|seconds| *seconds <= GRACE_SECONDS_MAX);
    let rule = format!("must be from 0 to {GRACE_SECONDS_MAX}");
    Ok(1_000 * seconds.ok_or_else(|| ApiError::invalid("gracePeriodSeconds", &rule))?)
}

/// Deletions whose requests look the same.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Deleted {
    Claim,
    Volume,
    Class,
    Service,
    Budget,
    Config(ConfigKind),
}

impl Change {
    pub(crate) fn delete(kind: Deleted, request: &api::v1::DeleteRequest) -> Result<Self, ApiError> {
        let name = name_of(&request.name)?;
        let command = match kind {
            Deleted::Claim => Command::DeleteClaim { claim: key_of(&request.namespace, name)? },
            Deleted::Volume => Command::DeleteVolume { volume: name.into() },
            Deleted::Class => Command::DeleteClass { class: name.into() },
            Deleted::Service => Command::DeleteService { service: key_of(&request.namespace, name)? },
            Deleted::Budget => Command::DeleteBudget { budget: key_of(&request.namespace, name)? },
            Deleted::Config(kind) => Command::DeleteConfig { kind, config: key_of(&request.namespace, name)? },
        };
        Self::new(&request.request_id, request.expected_revision, command)
    }

    pub(crate) fn pause(request: &api::v1::RolloutRequest, is_paused: bool) -> Result<Self, ApiError> {
        let command = Command::PauseRollout { set: key_of(&request.namespace, &request.name)?, is_paused };
        Self::new(&request.request_id, request.expected_revision, command)
    }

    /// Adds an annotation to the template, so that the rollout replaces every pod.
    pub(crate) fn restart(request: &api::v1::RolloutRequest) -> Result<Self, ApiError> {
        let set = key_of(&request.namespace, &request.name)?;
        let (labels, annotations, spec) = Default::default();
        let command = Command::ApplySet { set, labels, annotations, spec };
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let at = api::time::format_ms(u64::try_from(wall.as_millis()).unwrap_or(u64::MAX));
        Self::of(&request.request_id, request.expected_revision, Wish::Command(command, Needs::RestartedAt(at)))
    }

    pub(crate) fn mark_pod(request: &api::v1::MarkRequest) -> Result<Self, ApiError> {
        let pod = key_of(&request.namespace, &request.name)?;
        let (labels, annotations) = marks_of(&request.labels, &request.annotations)?;
        let (needs, names) = match &request.finalizers {
            None => (Needs::Finalizers, &[][..]),
            Some(wanted) => (Needs::Nothing, &wanted.names[..]),
        };
        let finalizers = finalizers_of(names)?;
        let command = Command::MarkPod { pod, labels, annotations, finalizers };
        Self::of(&request.request_id, request.expected_revision, Wish::Command(command, needs))
    }

    pub(crate) fn mark_node(request: &api::v1::MarkRequest) -> Result<Self, ApiError> {
        let node = name_of(&request.name)?.into();
        let (labels, annotations) = marks_of(&request.labels, &request.annotations)?;
        if request.finalizers.as_ref().is_some_and(|finalizers| !finalizers.names.is_empty()) {
            return Err(ApiError::invalid("finalizers", "are supported only on pods, pod templates and claims"));
        }
        let command = Command::MarkNode { node, labels, annotations };
        Self::new(&request.request_id, request.expected_revision, command)
    }

    pub(crate) fn cordon(request: &api::v1::NodeRequest) -> Result<Self, ApiError> {
        let command = Command::CordonNode { node: name_of(&request.name)?.into() };
        Self::new(&request.request_id, request.expected_revision, command)
    }

    pub(crate) fn uncordon(request: &api::v1::NodeRequest) -> Result<Self, ApiError> {
        let command = Command::UncordonNode { node: name_of(&request.name)?.into() };
        Self::new(&request.request_id, request.expected_revision, command)
    }

    pub(crate) fn remove_node(request: &api::v1::NodeRequest) -> Result<Self, ApiError> {
        let command = Command::RemoveNode { node: name_of(&request.name)?.into() };
        Self::new(&request.request_id, request.expected_revision, command)
    }

    pub(crate) fn confirm_restart(request: &api::v1::ConfirmRestartRequest) -> Result<Self, ApiError> {
        let boots = [("endedBootId", &request.ended_boot_id), ("bootId", &request.boot_id)];
        if let Some((field, _)) = boots.iter().find(|(_, boot)| boot.is_empty()) {
            return Err(ApiError::invalid(field, "must be given"));
        }
        let [ended_boot, new_boot] = boots.map(|(_, boot)| BootId::new(boot));
        let command = Command::ConfirmRestart { node: name_of(&request.name)?.into(), ended_boot, new_boot };
        Self::new(&request.request_id, request.expected_revision, command)
    }
}
