//! StatefulSets: applies, scales, deletes and lists them, and reports on their rollouts.

use super::change::Change;
use super::selector::{Filter, Page, Position};
use super::{Api, Done, delete_reply, key_of, key_of_object};
use crate::access::caller_name;
use crate::forward::deadline;
use api::ApiError;
use api::convert::{set_revisions_to_wire, set_to_wire, why_to_wire};
use api::v1::{
    ApplyStatefulSetRequest, DeleteReply, DeleteStatefulSetRequest, GetRequest, ListRequest, ListRevisionsReply,
    ListStatefulSetsReply, RevisionReply, RolloutRequest, RolloutStatusReply, RolloutUndoRequest,
    ScaleStatefulSetRequest, SetImageRequest, StatefulSet, StatefulSetReply, stateful_sets_server,
};
use domain::id::{Key, Name};
use domain::object::{Pod, Set};
use domain::spec::UpdateStrategy;
use domain::{ObjectKind, State};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

/// The service.
#[derive(Clone, Debug)]
pub(super) struct StatefulSets(pub(super) Api);

fn find(state: &State, key: &Key) -> Result<StatefulSet, ApiError> {
    let set = state.sets.get(key).ok_or_else(|| ApiError::not_found("statefulset", key.name.as_str()))?;
    Ok(set_to_wire(state, key, set))
}

fn reply(done: &Done, key: &Key) -> Result<Response<StatefulSetReply>, Status> {
    let object = Some(find(&done.state, key)?);
    Ok(Response::new(StatefulSetReply { revision: done.revision.0, object, warnings: Vec::new() }))
}

impl stateful_sets_server::StatefulSets for StatefulSets {
    async fn apply(&self, request: Request<ApplyStatefulSetRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        let key = key_of_object(request.object.as_ref().and_then(|object| object.metadata.as_ref()))?;
        let mut reply = reply(&done, &key)?;
        if let Some(set) = done.state.sets.get(&key) {
            reply.get_mut().warnings = domain::why::missing_classes(&done.state, &set.spec);
        }
        Ok(reply)
    }

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        reply(&Done::seen(state), &key)
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListStatefulSetsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let filter = Filter::new(&request)?;
        let state = self.0.read(request.stale, until).await?;
        let shown =
            filter.within(state.sets.range(filter.first_key()..)).filter(|(_, set)| filter.selects(&set.meta.labels));
        let shown = shown.map(|(key, set)| (Position::of(key), (key, set)));
        let Page { items, continue_token } = filter.page(shown, |(key, set)| set_to_wire(&state, key, set));
        Ok(Response::new(ListStatefulSetsReply { revision: state.revision.0, items, continue_token }))
    }

    async fn scale(&self, request: Request<ScaleStatefulSetRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        reply(&done, &key_of(&request.namespace, &request.name)?)
    }

    async fn set_image(&self, request: Request<SetImageRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        reply(&done, &key_of(&request.namespace, &request.name)?)
    }

    async fn delete(&self, request: Request<DeleteStatefulSetRequest>) -> Result<Response<DeleteReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        Ok(Response::new(delete_reply(&done, !done.state.sets.contains_key(&key))))
    }

    async fn rollout_status(&self, request: Request<GetRequest>) -> Result<Response<RolloutStatusReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        let set = state.sets.get(&key).ok_or_else(|| ApiError::not_found("statefulset", key.name.as_str()))?;
        Ok(Response::new(rollout_of(&state, &key, set)))
    }

    async fn rollout_history(&self, request: Request<GetRequest>) -> Result<Response<ListRevisionsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        let set = state.sets.get(&key).ok_or_else(|| ApiError::not_found("statefulset", key.name.as_str()))?;
        let items = set_revisions_to_wire(&state, &key, set);
        let continue_token = String::new();
        Ok(Response::new(ListRevisionsReply { revision: state.revision.0, items, continue_token }))
    }

    async fn rollout_undo(&self, request: Request<RolloutUndoRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        let key = key_of(&request.namespace, &request.name)?;
        let mut reply = reply(&done, &key)?;
        if !done.changed {
            reply.get_mut().warnings.push("the set already has this template".to_owned());
        }
        Ok(reply)
    }

    async fn restart(&self, request: Request<RolloutRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        self.roll(Change::restart(&request), &request, caller, until).await
    }

    async fn pause(&self, request: Request<RolloutRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        self.roll(Change::pause(&request, true), &request, caller, until).await
    }

    async fn resume(&self, request: Request<RolloutRequest>) -> Result<Response<StatefulSetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        self.roll(Change::pause(&request, false), &request, caller, until).await
    }

    async fn get_revision(&self, request: Request<GetRequest>) -> Result<Response<RevisionReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        let has_it = |set: &Set| set.revisions.iter().any(|revision| revision.name.as_str() == key.name.as_str());
        let found = state
            .sets
            .iter()
            .filter(|(set_key, set)| set_key.namespace == key.namespace && has_it(set))
            .flat_map(|(set_key, set)| set_revisions_to_wire(&state, set_key, set))
            .find(|revision| revision.metadata.as_ref().is_some_and(|meta| meta.name == key.name.as_str()));
        let object = Some(found.ok_or_else(|| ApiError::not_found("controllerrevision", key.name.as_str()))?);
        Ok(Response::new(RevisionReply { revision: state.revision.0, object }))
    }

    async fn list_revisions(&self, request: Request<ListRequest>) -> Result<Response<ListRevisionsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let filter = Filter::new(&request)?;
        let state = self.0.read(request.stale, until).await?;
        let shown = filter.within(state.sets.range(filter.first_key()..)).flat_map(|(key, set)| {
            let is_shown = |name: &str| {
                let revision = set.revisions.iter().find(|revision| revision.name.as_str() == name);
                revision.is_some_and(|revision| filter.selects(&revision.template.labels))
            };
            let mut of_set = set_revisions_to_wire(&state, key, set);
            of_set.retain(|revision| revision.metadata.as_ref().is_some_and(|meta| is_shown(&meta.name)));
            of_set.into_iter().map(move |revision| {
                let number = u64::try_from(revision.revision).unwrap_or_default();
                (Position { number, ..Position::of(key) }, revision)
            })
        });
        let Page { items, continue_token } = filter.page(shown, |revision| revision);
        Ok(Response::new(ListRevisionsReply { revision: state.revision.0, items, continue_token }))
    }
}

impl StatefulSets {
    async fn roll(
        &self,
        change: Result<Change, ApiError>,
        request: &RolloutRequest,
        caller: Name,
        until: Instant,
    ) -> Result<Response<StatefulSetReply>, Status> {
        let done = self.0.carry_out(change, caller, until).await?;
        reply(&done, &key_of(&request.namespace, &request.name)?)
    }
}

/// The progress of the rollout of the current template.
#[must_use]
pub fn rollout_of(state: &State, key: &Key, set: &Set) -> RolloutStatusReply {
    let first = match set.spec.update {
        UpdateStrategy::RollingUpdate { partition, .. } => Some(partition),
        // Under `OnDelete`, a pod keeps its template until it is replaced for another reason.
        UpdateStrategy::OnDelete => None,
    };
    let is_serving = |pod: &Pod| pod.is_ready() && pod.is_available && pod.deletion.is_none();
    let pods = || set.spec.kept().map(|ordinal| (ordinal, state.pods.get(&key.pod(ordinal))));
    let target_count = pods().filter(|(ordinal, _)| first.is_some_and(|first| first <= *ordinal)).count();
    let is_updated = |pod: &Pod| pod.revision == set.update_revision && is_serving(pod);
    let updated_count = pods()
        .filter(|(ordinal, _)| first.is_some_and(|first| first <= *ordinal))
        .filter(|(_, pod)| pod.is_some_and(|pod| is_updated(pod)))
        .count();
    let done = updated_count == target_count && pods().all(|(_, pod)| pod.is_some_and(|pod| is_serving(pod)));
    let explanation = domain::explain(state, ObjectKind::StatefulSet, key).unwrap_or_default();
    let blocking = explanation.blocking.filter(|_| !done);
    let blocked_by = blocking.map(|(kind, key)| format!("{}/{}", kind.as_str().to_lowercase(), key.name));
    let revision = &set.update_revision;
    let mut message = match first {
        Some(_) => format!("{updated_count} of {target_count} pods have revision {revision} and are Ready"),
        None => format!(
            "the update strategy is OnDelete: a pod gets revision {revision} when it is deleted and created again"
        ),
    };
    if !done {
        message = format!("{message}; {}", explanation.sentence);
    }
    let why = if done { None } else { domain::why::obstacle(state, key, set) };
    let progress = match (done, &why) {
        (true, _) => api::rollout::DONE,
        (false, None) => api::rollout::PROGRESSING,
        (false, Some(_)) => api::rollout::STUCK,
    };
    RolloutStatusReply {
        revision: state.revision.0,
        state: progress.to_owned(),
        why: why.map(|why| {
            let api::v1::WhyReply { reason, sentence, blocked_by, since_ms, exits, .. } =
                why_to_wire(&why, state.revision);
            api::v1::RolloutObstacle { reason, sentence, blocked_by, since_ms, exits }
        }),
        done,
        message,
        blocked_by: blocked_by.unwrap_or_default(),
        object: Some(set_to_wire(state, key, set)),
    }
}
