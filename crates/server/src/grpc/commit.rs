//! Changes in bulk: several at a time, or many in one message; answered in the order in which they came.

use super::{Api, COMMIT_BYTES_MAX, requests};
use crate::grpc::library_errors;
use crate::registry::{Change, Context, Registry};
use access::Caller;
use api::ApiError;
use api::kinds;
use api::v1::commit_request::Mutation;
use api::v1::{CommitManyReply, CommitManyRequest, CommitReply, CommitRequest};
use domain::id::Revision;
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
    caller: Caller,
    requests: Streaming<CommitRequest>,
) -> ReceiverStream<Result<CommitReply, Status>> {
    let room = Arc::clone(&api.commit_room);
    answer_in_order(requests, IN_FLIGHT_MAX, room, move |request| {
        execute(api.registry.clone(), caller.clone(), request)
    })
}

/// The same for messages of many changes.
pub(super) fn run_many(
    api: Api,
    caller: Caller,
    requests: Streaming<CommitManyRequest>,
) -> ReceiverStream<Result<CommitManyReply, Status>> {
    let room = Arc::clone(&api.commit_room);
    answer_in_order(requests, MESSAGES_MAX, room, move |request| {
        execute_many(api.registry.clone(), caller.clone(), request)
    })
}

/// Starts each message when it arrives, unless too many are in progress, and answers in order.
fn answer_in_order<Q, R, F>(
    mut requests: Streaming<Q>,
    in_flight_max: usize,
    room: Arc<Semaphore>,
    execute: impl Fn(Q) -> F + Send + 'static,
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
        // The place comes first, so that no message waits in memory for a client that reads no replies.
        while let Ok(place) = begun.reserve().await
            && let Some(request) = requests.message().await.transpose()
        {
            let request = match request.map_err(|why| library_errors::of_request(&why)) {
                Ok(request) => request,
                Err(Some(why)) => return place.send(Err(why)),
                Err(None) => return,
            };
            // The largest message has room for itself alone, or else it would wait for ever.
            let bytes = u32::try_from(request.encoded_len().min(COMMIT_BYTES_MAX)).unwrap_or(u32::MAX);
            let Ok(room) = Arc::clone(&room).acquire_many_owned(bytes).await else { return };
            let executed = execute(request);
            place.send(Ok(tokio::spawn(async move {
                let reply = executed.await;
                drop(room);
                reply
            })));
        }
    });
    tokio::spawn(async move {
        while let Some(change) = to_answer.recv().await {
            let failed = |error| ApiError::new(api::reason::INTERNAL, format!("executing a change: {error}"));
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

/// Executes the changes of a message in order.
async fn execute_many(registry: Registry, caller: Caller, request: CommitManyRequest) -> CommitManyReply {
    let ids: Vec<_> = request.changes.iter().map(|change| request_id(change).to_owned()).collect();
    let results = if ids.len() > CHANGES_MAX {
        vec![Err(ApiError::invalid("changes", &format!("must be at most {CHANGES_MAX}"))); ids.len()]
    } else {
        let context = Context { caller, deadline: Instant::now() + PATIENCE };
        registry.execute_all(&context, request.changes.into_iter().map(change_of).collect()).await
    };
    CommitManyReply { replies: ids.into_iter().zip(results).map(|(id, result)| reply_to(id, result)).collect() }
}

async fn execute(registry: Registry, caller: Caller, request: CommitRequest) -> CommitReply {
    let id = request_id(&request).to_owned();
    let context = Context { caller, deadline: Instant::now() + PATIENCE };
    let result = match change_of(request) {
        Ok(change) => registry.execute(&context, change).await.map(|outcome| outcome.committed.revision),
        Err(error) => Err(error),
    };
    reply_to(id, result)
}

fn reply_to(request_id: String, result: Result<Revision, ApiError>) -> CommitReply {
    match result {
        Ok(revision) => CommitReply { request_id, revision: revision.0, ..CommitReply::default() },
        Err(why) => CommitReply {
            request_id,
            revision: 0,
            code: i32::from(why.code()),
            message: why.message().to_owned(),
            reason: why.reason().to_owned(),
        },
    }
}

fn change_of(request: CommitRequest) -> Result<Change, ApiError> {
    match request.mutation.ok_or_else(|| ApiError::invalid("mutation", "must be given"))? {
        Mutation::ApplyStatefulSet(request) => requests::apply_set(*request),
        Mutation::ScaleStatefulSet(request) => requests::scale(request),
        Mutation::DeleteStatefulSet(request) => requests::delete_set(request),
        Mutation::DeletePod(request) => requests::delete_pod(request),
        Mutation::EvictPod(request) => requests::evict(request),
        Mutation::ApplyClaim(request) => requests::apply_claim(*request),
        Mutation::DeleteClaim(request) => requests::delete(&kinds::CLAIM)(request),
        Mutation::ApplyVolume(request) => requests::apply_volume(*request),
        Mutation::DeleteVolume(request) => requests::delete(&kinds::VOLUME)(request),
        Mutation::ApplyClass(request) => requests::apply_class(request),
        Mutation::DeleteClass(request) => requests::delete(&kinds::CLASS)(request),
        Mutation::ApplyService(request) => requests::apply_service(request),
        Mutation::DeleteService(request) => requests::delete(&kinds::SERVICE)(request),
        Mutation::ApplyBudget(request) => requests::apply_budget(request),
        Mutation::DeleteBudget(request) => requests::delete(&kinds::BUDGET)(request),
        Mutation::ApplyConfigMap(request) => requests::apply_config_map(request),
        Mutation::DeleteConfigMap(request) => requests::delete(&kinds::CONFIG_MAP)(request),
        Mutation::ApplySecret(request) => requests::apply_secret(request),
        Mutation::DeleteSecret(request) => requests::delete(&kinds::SECRET)(request),
        Mutation::CordonNode(request) => requests::cordon(request),
        Mutation::UncordonNode(request) => requests::uncordon(request),
        Mutation::RemoveNode(request) => requests::remove_node(request),
    }
}

fn request_id(request: &CommitRequest) -> &str {
    let Some(mutation) = &request.mutation else { return "" };
    match mutation {
        Mutation::ApplyStatefulSet(request) => &request.request_id,
        Mutation::ScaleStatefulSet(request) => &request.request_id,
        Mutation::DeleteStatefulSet(request) => &request.request_id,
        Mutation::DeletePod(request) => &request.request_id,
        Mutation::ApplyClaim(request) => &request.request_id,
        Mutation::ApplyVolume(request) => &request.request_id,
        Mutation::ApplyClass(request) => &request.request_id,
        Mutation::ApplyService(request) => &request.request_id,
        Mutation::DeleteClaim(request)
        | Mutation::DeleteVolume(request)
        | Mutation::DeleteClass(request)
        | Mutation::DeleteBudget(request)
        | Mutation::DeleteConfigMap(request)
        | Mutation::DeleteSecret(request)
        | Mutation::DeleteService(request) => &request.request_id,
        Mutation::EvictPod(request) => &request.request_id,
        Mutation::ApplyBudget(request) => &request.request_id,
        Mutation::ApplyConfigMap(request) => &request.request_id,
        Mutation::ApplySecret(request) => &request.request_id,
        Mutation::CordonNode(request) | Mutation::UncordonNode(request) | Mutation::RemoveNode(request) => {
            &request.request_id
        }
    }
}
