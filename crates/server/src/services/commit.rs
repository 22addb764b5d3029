//! Changes in bulk: several at a time, or many in one message; answered in the order in which they came.

use super::change::{Change, Deleted};
use super::{Api, COMMIT_BYTES_MAX};
use crate::library_errors;
use api::ApiError;
use api::v1::commit_request::Mutation;
use api::v1::{CommitManyReply, CommitManyRequest, CommitReply, CommitRequest};
use domain::config::ConfigKind;
use domain::id::Name;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// How many changes of one stream are on their way; more are not read until some are answered.
const IN_FLIGHT_MAX: usize = 1_024;
/// How many messages of many changes are on their way.
const MESSAGES_MAX: usize = 32;
/// How many changes a message may have.
const CHANGES_MAX: usize = 4_096;
/// How long one change may take.
const PATIENCE: Duration = Duration::from_secs(30);

/// Executes changes until the client stops sending or receiving.
pub(super) fn run(
    api: Api,
    caller: Name,
    requests: Streaming<CommitRequest>,
) -> ReceiverStream<Result<CommitReply, Status>> {
    let room = Arc::clone(&api.commit_room);
    answer_in_order(requests, IN_FLIGHT_MAX, room, move |request| carry_out(api.clone(), caller.clone(), request))
}

/// The same for messages of many changes.
pub(super) fn run_many(
    api: Api,
    caller: Name,
    requests: Streaming<CommitManyRequest>,
) -> ReceiverStream<Result<CommitManyReply, Status>> {
    let room = Arc::clone(&api.commit_room);
    answer_in_order(requests, MESSAGES_MAX, room, move |request| carry_out_many(api.clone(), caller.clone(), request))
}

/// Starts each message when it arrives, unless too many are in progress, and answers in order.
fn answer_in_order<Q, R, F>(
    mut requests: Streaming<Q>,
    in_flight_max: usize,
    room: Arc<Semaphore>,
    carry_out: impl Fn(Q) -> F + Send + 'static,
) -> ReceiverStream<Result<R, Status>>
where
    Q: Message + 'static,
    R: Send + 'static,
    F: Future<Output = R> + Send + 'static,
{
    let (begun, mut to_answer) = mpsc::channel::<Result<JoinHandle<R>, ApiError>>(in_flight_max);
    let (replies, answers) = mpsc::channel(in_flight_max);
    tokio::spawn(async move {
        // A broken stream ends like a finished one: the changes before its end are executed and answered.
        while let Some(request) = requests.message().await.transpose() {
            let Ok(place) = begun.reserve().await else { return };
            let request = match request.map_err(|why| library_errors::of_request(&why)) {
                Ok(request) => request,
                Err(Some(why)) => return place.send(Err(why)),
                Err(None) => return,
            };
            // The largest message has room for itself alone, or else it would wait for ever.
            let bytes = u32::try_from(request.encoded_len().min(COMMIT_BYTES_MAX)).unwrap_or(u32::MAX);
            let Ok(room) = Arc::clone(&room).acquire_many_owned(bytes).await else { return };
            let carried_out = carry_out(request);
            place.send(Ok(tokio::spawn(async move {
                let reply = carried_out.await;
                drop(room);
                reply
            })));
        }
    });
    tokio::spawn(async move {
        while let Some(change) = to_answer.recv().await {
            let failed = |error| ApiError::new(api::reason::INTERNAL, format!("carrying out a change: {error}"));
            let reply = match change {
                Ok(change) => change.await.map_err(failed),
                Err(why) => Err(why),
            };
            if replies.send(reply.map_err(Status::from)).await.is_err() {
                return;
            }
        }
    });
    ReceiverStream::new(answers)
}

/// Executes the changes of a message in order. Those that are complete without the state go to the core together.
async fn carry_out_many(api: Api, caller: Name, request: CommitManyRequest) -> CommitManyReply {
    let until = Instant::now() + PATIENCE;
    let count = request.changes.len();
    if CHANGES_MAX < count {
        let why = ApiError::invalid("changes", &format!("must be at most {CHANGES_MAX}"));
        let refused = |change: CommitRequest| reply_to(request_id(change), Err(why.clone()));
        return CommitManyReply { replies: request.changes.into_iter().map(refused).collect() };
    }
    let mut replies = Vec::with_capacity(count);
    let mut together = Together { ids: Vec::with_capacity(count), requests: Vec::with_capacity(count) };
    for change in request.changes {
        let read = change_of(change.mutation.as_ref());
        let read = read.map(|change| change.called_by(caller.clone()).into_request());
        let id = request_id(change);
        match read {
            Ok(Ok(plain)) => {
                together.ids.push(id);
                together.requests.push(plain);
            }
            Ok(Err(needy)) => {
                together.carry_out(&api, &mut replies, until).await;
                let result = api.carry_out(Ok(*needy), caller.clone(), until).await.map(|done| done.revision.0);
                replies.push(reply_to(id, result));
            }
            Err(why) => {
                together.carry_out(&api, &mut replies, until).await;
                replies.push(reply_to(id, Err(why)));
            }
        }
    }
    together.carry_out(&api, &mut replies, until).await;
    CommitManyReply { replies }
}

/// Changes that are sent to the core together, and their request ids.
struct Together {
    ids: Vec<String>,
    requests: Vec<domain::Request>,
}

impl Together {
    async fn carry_out(&mut self, api: &Api, replies: &mut Vec<CommitReply>, until: Instant) {
        if self.requests.is_empty() {
            return;
        }
        let results = api.forward.change_many(std::mem::take(&mut self.requests), until).await;
        let results = results.into_iter().map(|result| result.map(|reply| reply.revision.0));
        replies.extend(self.ids.drain(..).zip(results).map(|(id, result)| reply_to(id, result)));
    }
}

async fn carry_out(api: Api, caller: Name, request: CommitRequest) -> CommitReply {
    let change = change_of(request.mutation.as_ref());
    let id = request_id(request);
    let result = api.carry_out(change, caller, Instant::now() + PATIENCE).await;
    reply_to(id, result.map(|done| done.revision.0))
}

fn reply_to(request_id: String, result: Result<u64, ApiError>) -> CommitReply {
    match result {
        Ok(revision) => CommitReply { request_id, revision, ..CommitReply::default() },
        Err(why) => CommitReply {
            request_id,
            revision: 0,
            code: i32::from(why.code()),
            message: why.message().to_owned(),
            reason: why.reason().to_owned(),
        },
    }
}

fn change_of(mutation: Option<&Mutation>) -> Result<Change, ApiError> {
    match mutation.ok_or_else(|| ApiError::invalid("mutation", "must be given"))? {
        Mutation::ApplyStatefulSet(request) => Change::try_from(&**request),
        Mutation::ScaleStatefulSet(request) => Change::try_from(request),
        Mutation::DeleteStatefulSet(request) => Change::try_from(request),
        Mutation::DeletePod(request) => Change::try_from(request),
        Mutation::ApplyClaim(request) => Change::try_from(&**request),
        Mutation::DeleteClaim(request) => Change::delete(Deleted::Claim, request),
        Mutation::ApplyVolume(request) => Change::try_from(&**request),
        Mutation::DeleteVolume(request) => Change::delete(Deleted::Volume, request),
        Mutation::ApplyClass(request) => Change::try_from(request),
        Mutation::DeleteClass(request) => Change::delete(Deleted::Class, request),
        Mutation::ApplyService(request) => Change::try_from(request),
        Mutation::DeleteService(request) => Change::delete(Deleted::Service, request),
        Mutation::CordonNode(request) => Change::cordon(request),
        Mutation::UncordonNode(request) => Change::uncordon(request),
        Mutation::RemoveNode(request) => Change::remove_node(request),
        Mutation::EvictPod(request) => Change::try_from(request),
        Mutation::ApplyBudget(request) => Change::try_from(request),
        Mutation::DeleteBudget(request) => Change::delete(Deleted::Budget, request),
        Mutation::ApplyConfigMap(request) => Change::try_from(request),
        Mutation::DeleteConfigMap(request) => Change::delete(Deleted::Config(ConfigKind::ConfigMap), request),
        Mutation::ApplySecret(request) => Change::try_from(request),
        Mutation::DeleteSecret(request) => Change::delete(Deleted::Config(ConfigKind::Secret), request),
    }
}

fn request_id(request: CommitRequest) -> String {
    let Some(mutation) = request.mutation else { return String::new() };
    match mutation {
        Mutation::ApplyStatefulSet(request) => request.request_id,
        Mutation::ScaleStatefulSet(request) => request.request_id,
        Mutation::DeleteStatefulSet(request) => request.request_id,
        Mutation::DeletePod(request) => request.request_id,
        Mutation::ApplyClaim(request) => request.request_id,
        Mutation::ApplyVolume(request) => request.request_id,
        Mutation::ApplyClass(request) => request.request_id,
        Mutation::ApplyService(request) => request.request_id,
        Mutation::DeleteClaim(request)
        | Mutation::DeleteVolume(request)
        | Mutation::DeleteClass(request)
        | Mutation::DeleteBudget(request)
        | Mutation::DeleteConfigMap(request)
        | Mutation::DeleteSecret(request)
        | Mutation::DeleteService(request) => request.request_id,
        Mutation::EvictPod(request) => request.request_id,
        Mutation::ApplyBudget(request) => request.request_id,
        Mutation::ApplyConfigMap(request) => request.request_id,
        Mutation::ApplySecret(request) => request.request_id,
        Mutation::CordonNode(request) | Mutation::UncordonNode(request) | Mutation::RemoveNode(request) => {
            request.request_id
        }
    }
}
