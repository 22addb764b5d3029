//! Sends changes to the leader, and waits for reads until the state is current; repeats both until the deadline of the
//! caller. A change keeps its request id over all attempts, so that it is executed once.

use crate::cluster::peers::Channels;
use crate::engine::admission::Admission;
use crate::engine::core::{Core, CoreResponse, Topology, call_error};
use crate::engine::retries::{Retries, is_plain_call};
use api::internal::ProposeRequest;
use api::internal::peer_client::PeerClient;
use api::{ApiError, reason};
use control_core::{CallError, Reply};
use domain::id::{RequestId, Revision};
use domain::{Rejection, Request, State};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Code;

/// The pause after a failed attempt: the first one, and the maximum.
const PAUSE_MS: std::ops::RangeInclusive<u64> = 10..=200;
/// The timeout of one attempt on another server; afterwards the change is sent again, perhaps to a new leader.
const ATTEMPT_MS: u64 = 3_000;
/// The timeout for callers that set none.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);
/// How long a server waits for a leader if it knows none, even if the caller would wait longer: an election ends sooner.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(4);
/// The part of the caller's timeout that is reserved for sending the answer.
const REPLY_RESERVE: Duration = Duration::from_millis(50);

/// Sends changes and reads to the server that can answer them.
#[derive(Clone, Debug)]
pub(crate) struct Forward {
    id: u64,
    core: Core,
    channels: Channels,
    admission: Arc<Admission>,
}

/// The result of one attempt.
enum Attempt<T> {
    Done(T),
    Refused(ApiError),
    /// The attempt had no effect, or its outcome is not known. It can be repeated, on the leader if that is known.
    Retry {
        why: ApiError,
        leader: Option<u64>,
    },
}

impl Forward {
    pub(crate) fn new(id: u64, core: Core, channels: Channels) -> Self {
        Self { id, core, channels, admission: Arc::default() }
    }

    pub(crate) const fn core(&self) -> &Core {
        &self.core
    }

    /// Executes a change on the leader, and waits until the state of this server contains it.
    pub(crate) async fn change(
        &self,
        mut request: Box<Request>,
        until: Instant,
    ) -> Result<(Reply, Arc<State>), ApiError> {
        match request.id {
            Some(_) => request.is_plain = is_plain_call(),
            None => request.id = Some(draw_request_id()?),
        }
        let _place = self.admission.enter(until).await?;
        let retries = Retries::new(self.core.status().revision);
        let reply = self.propose(&request, retries, until).await.map_err(|error| add_request_id(error, &request))?;
        let state = self.state_at(reply.revision, until).await?;
        Ok((reply, state))
    }

    /// Executes many changes in order. Those that this server cannot execute as the leader are forwarded one after
    /// another, which keeps the order.
    pub(crate) async fn change_many(&self, mut requests: Vec<Request>, until: Instant) -> Vec<Result<Reply, ApiError>> {
        for request in requests.iter_mut().filter(|request| request.id.is_none()) {
            match draw_request_id() {
                Ok(id) => request.id = Some(id),
                Err(error) => return vec![Err(error); requests.len()],
            }
        }
        let before = self.core.status().revision;
        let Ok(answers) = self.core.calls(requests.clone()).await else {
            return vec![Err(ApiError::stopping()); requests.len()];
        };
        let mut results = Vec::with_capacity(answers.len());
        let mut given_up: Option<ApiError> = None;
        for (request, answer) in requests.iter().zip(answers) {
            results.push(match (self.result_of(answer), &given_up) {
                // A later change must not be executed without the earlier ones.
                (Err(why), Some(given_up)) if is_retryable(&why) => Err(given_up.clone()),
                (Err(why), None) if is_retryable(&why) => {
                    let sent_after = if why.leaves_outcome_unknown() { before } else { self.core.status().revision };
                    let mut retries = Retries::new(sent_after);
                    retries.note_failure(&why);
                    let result = self.propose(request, retries, until).await;
                    let is_undecided = |why: &&ApiError| is_retryable(why) || why.leaves_outcome_unknown();
                    given_up = result.as_ref().err().filter(is_undecided).cloned();
                    result.map_err(|error| add_request_id(error, request))
                }
                (result, _) => result,
            });
        }
        // Like a single change, this returns once the state of this server contains all of them.
        let last = results.iter().flatten().map(|reply| reply.revision).max().unwrap_or_default();
        match self.state_at(last, until).await {
            Ok(_) => results,
            Err(why) => results.into_iter().map(|result| result.and(Err(why.clone()))).collect(),
        }
    }

    async fn propose(&self, request: &Request, mut retries: Retries, until: Instant) -> Result<Reply, ApiError> {
        let mut backoff = Backoff::new(until);
        loop {
            let mut attempt = self.propose_here(request, retries.sent_after()).await;
            if let Attempt::Retry { leader: Some(leader), .. } = attempt
                && leader != self.id
            {
                // Boxed, because it is rare: otherwise the future of every call would have the size for it.
                attempt = Box::pin(self.propose_at(leader, request, retries.sent_after(), until)).await;
            }
            let why = match attempt {
                Attempt::Done(reply) => {
                    tracing::debug!(
                        revision = reply.revision.0,
                        changed = reply.changed,
                        "the leader has executed a command"
                    );
                    return Ok(reply);
                }
                Attempt::Refused(error) => {
                    tracing::debug!(reason = error.reason(), "the leader has refused a command");
                    match retries.on_rejection(error) {
                        ControlFlow::Break(error) => return Err(error),
                        ControlFlow::Continue(()) => continue,
                    }
                }
                Attempt::Retry { why, .. } => why,
            };
            tracing::debug!(reason = why.reason(), "a command has no result yet");
            if !retries.note_failure(&why) || !backoff.wait_for_leader(self.core.status().leader.is_some()).await {
                return Err(retries.give_up(why));
            }
        }
    }

    /// Makes one attempt on this server.
    pub(crate) async fn propose_once(
        &self,
        request: Box<Request>,
        sent_after: Option<Revision>,
    ) -> Result<Reply, ApiError> {
        self.result_of(self.core.call(request, sent_after).await?)
    }

    /// Converts an answer for the caller.
    fn result_of(&self, answer: CoreResponse) -> Result<Reply, ApiError> {
        match answer {
            CoreResponse::Done(reply) => Ok(reply),
            CoreResponse::Failed(CallError::Rejected(rejection @ Rejection::RequestIdReused { revision, .. })) => {
                // The state has only the checksum of the earlier change, and the events say what it was.
                let batches = self.core.ring().between(Revision(revision.0.saturating_sub(1)), revision);
                let event = batches.first().and_then(|applied| applied.batch.events.first());
                let earlier = event.map(|event| format!("; the earlier change: {}", api::convert::sentence(event)));
                let text = format!("{rejection}{}", earlier.unwrap_or_default());
                Err(ApiError::new(reason::REQUEST_ID_REUSED, text).with_detail("revision", revision))
            }
            CoreResponse::Failed(error) => Err(call_error(error)),
            CoreResponse::NotLeader { leader } => Err(ApiError::not_leader(leader)),
            CoreResponse::State(_) => Err(ApiError::internal("a call was answered like a read")),
        }
    }

    async fn propose_here(&self, request: &Request, sent_after: Option<Revision>) -> Attempt<Reply> {
        let result = match self.core.call(Box::new(request.clone()), sent_after).await {
            Ok(CoreResponse::NotLeader { leader }) => {
                return Attempt::Retry { why: ApiError::not_leader(leader), leader };
            }
            Ok(answer) => self.result_of(answer),
            Err(stopped) => Err(stopped.into()),
        };
        match result {
            Ok(reply) => Attempt::Done(reply),
            Err(why) if is_retryable(&why) => Attempt::Retry { why, leader: None },
            Err(why) => Attempt::Refused(why),
        }
    }

    async fn propose_at(
        &self,
        leader: u64,
        request: &Request,
        sent_after: Option<Revision>,
        until: Instant,
    ) -> Attempt<Reply> {
        let Some(channel) = self.channels.get(leader) else {
            let why = ApiError::internal(format!("this server knows no address of the leader, server {leader}"));
            return Attempt::Refused(why);
        };
        let command = match control_core::known_to_all(&self.core.state(), request.clone()) {
            Ok(request) => bytes::Bytes::from(codec::encode(&request)),
            // A leader of 0.6.0 would skip the fields that it does not know.
            Err(rejection) => return Attempt::Refused(rejection.into()),
        };
        let attempt_until = until.min(Instant::now() + Duration::from_millis(ATTEMPT_MS));
        let mut client = PeerClient::new(channel);
        let sent_after = sent_after.map(|revision| revision.0);
        let call = client.propose(self.channels.call(ProposeRequest { command, sent_after }));
        let call = unless_replaced(leader, self.core.topology(), call);
        let outcome = match tokio::time::timeout_at(attempt_until, call).await {
            Ok(Some(outcome)) => {
                outcome.map(tonic::Response::into_inner).map_err(|status| ApiError::from_status(&status))
            }
            Ok(None) | Err(_) => Err(outcome_unknown(leader)),
        };
        match outcome {
            Ok(reply) => match decode_reply(&reply.reply) {
                Some(reply) => Attempt::Done(reply),
                None => {
                    Attempt::Refused(ApiError::internal("this version does not understand the reply of the leader"))
                }
            },
            Err(why) if is_retryable(&why) => {
                // An error without a reason comes from the connection, and not from the core of the other server.
                let why = if why.reason().is_empty() { outcome_unknown(leader) } else { why };
                Attempt::Retry { leader: None, why }
            }
            // The address of the leader now belongs to a server of another cluster, which has not executed the change.
            // An earlier attempt may have.
            Err(why) if why.reason() == reason::OTHER_CLUSTER => {
                Attempt::Retry { leader: None, why: ApiError::no_leader() }
            }
            Err(why) => Attempt::Refused(why),
        }
    }

    /// A state with all changes that were acknowledged before; if `stale`, the state that this server has.
    pub(crate) async fn read(&self, stale: bool, until: Instant) -> Result<Arc<State>, ApiError> {
        // A stale read shows what is wrong with a server, also when all places are taken by calls that wait for a leader.
        let _place = if stale { None } else { Some(self.admission.enter(until).await?) };
        let mut backoff = Backoff::new(until);
        loop {
            let leader = match self.core.read(stale).await? {
                CoreResponse::State(state) => return Ok(state),
                CoreResponse::Failed(error) => return Err(call_error(error)),
                CoreResponse::NotLeader { leader } => leader,
                CoreResponse::Done(_) => return Err(ApiError::internal("a read was answered like a call")),
            };
            if !backoff.wait_for_leader(leader.is_some()).await {
                return Err(no_quorum(leader));
            }
        }
    }

    async fn state_at(&self, revision: Revision, until: Instant) -> Result<Arc<State>, ApiError> {
        match tokio::time::timeout_at(until, self.core.state_at(revision)).await {
            Ok(state) => Ok(state?),
            Err(_) => {
                let text = format!(
                    "the change is committed at revision {revision}, but this server has not applied it in time"
                );
                Err(ApiError::new(reason::BEHIND, text).with_detail("revision", revision))
            }
        }
    }
}

/// Waits for a call to the leader, until another server is known to lead. The connection to a machine that has lost its power
/// breaks only seconds after the election.
pub(crate) async fn unless_replaced<T>(
    leader: u64,
    mut topology: watch::Receiver<Topology>,
    call: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        biased;
        outcome = call => Some(outcome),
        _ = topology.wait_for(|seen| seen.leader.is_some_and(|now| now != leader)) => None,
    }
}

/// Pauses between attempts, which double up to a maximum, until a deadline.
pub(crate) struct Backoff {
    until: Instant,
    next_ms: u64,
    /// Since when no leader is known; `None` while one is.
    leaderless_since: Option<Instant>,
}

impl Backoff {
    pub(crate) const fn new(until: Instant) -> Self {
        Self { until, next_ms: *PAUSE_MS.start(), leaderless_since: None }
    }

    /// As [`wait`](Self::wait), but gives up early if no leader is known for too long.
    async fn wait_for_leader(&mut self, has_leader: bool) -> bool {
        self.leaderless_since = (!has_leader).then(|| self.leaderless_since.unwrap_or_else(Instant::now));
        self.leaderless_since.is_none_or(|since| since.elapsed() < LEADER_WAIT_MAX) && self.wait().await
    }

    /// Waits; returns whether there is time for another attempt.
    pub(crate) async fn wait(&mut self) -> bool {
        let next = Instant::now() + Duration::from_millis(self.next_ms);
        if self.until <= next {
            return false;
        }
        self.next_ms = (self.next_ms * 2).min(*PAUSE_MS.end());
        tokio::time::sleep_until(next).await;
        true
    }
}

/// The time at which the caller of a request stops waiting.
pub(crate) fn deadline<T>(request: &tonic::Request<T>) -> Instant {
    let timeout = request.metadata().get("grpc-timeout").and_then(|value| parse_timeout(value.to_str().ok()?));
    Instant::now() + timeout.map_or(TIMEOUT_DEFAULT, |timeout| timeout.saturating_sub(REPLY_RESERVE))
}

/// Parses a timeout as gRPC defines it: at most eight digits and a unit, for example `100m` or `5S`.
pub(crate) fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let count: u64 = digits.parse().ok().filter(|_| digits.len() <= 8)?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

/// Encodes a reply for another server: the revision, and whether the state changed.
pub(crate) fn encode_reply(reply: Reply) -> Vec<u8> {
    let mut bytes = reply.revision.0.to_le_bytes().to_vec();
    bytes.push(u8::from(reply.changed));
    bytes
}

fn decode_reply(bytes: &[u8]) -> Option<Reply> {
    let (revision, changed) = bytes.split_first_chunk::<8>()?;
    Some(Reply { revision: Revision(u64::from_le_bytes(*revision)), changed: *changed.first()? != 0 })
}

/// Whether an error may be temporary, because it results from a server that fails or starts. Refusals are final.
pub(crate) fn is_retryable(why: &ApiError) -> bool {
    match why.code() {
        Code::Unavailable | Code::Unknown | Code::Cancelled | Code::DeadlineExceeded => true,
        // The transport reports this code, without a reason, when a connection breaks during a call.
        Code::Internal => why.reason().is_empty(),
        _ => false,
    }
}

fn outcome_unknown(leader: u64) -> ApiError {
    let text = format!("the leader, server {leader}, did not answer: the change may or may not have been carried out");
    ApiError::new(reason::OUTCOME_UNKNOWN, text)
}

fn no_quorum(leader: Option<u64>) -> ApiError {
    match leader {
        Some(id) => {
            let text = format!(
                "no quorum confirms that server {id} is still the leader; with `stale`, this server returns its own state"
            );
            ApiError::new(reason::NO_QUORUM, text).with_detail(api::error::LEADER, id)
        }
        None => ApiError::no_leader(),
    }
}

/// Adds the request id to an error of unknown outcome, so that the caller can repeat the change under the same id.
fn add_request_id(why: ApiError, request: &Request) -> ApiError {
    match &request.id {
        Some(id) if why.reason() == reason::OUTCOME_UNKNOWN => {
            let text = format!("{} (request id {})", why.message(), id.name());
            ApiError::new(reason::OUTCOME_UNKNOWN, text).with_detail("request-id", id.name())
        }
        _ => why,
    }
}

fn draw_request_id() -> Result<RequestId, ApiError> {
    random_id().map(RequestId::from).map_err(|error| ApiError::internal(format!("creating a request id: {error}")))
}

/// 128 random bits, as hexadecimal digits.
pub(crate) fn random_id() -> std::io::Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(std::io::Error::other)?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_grpc_writes_them() {
        assert_eq!(parse_timeout("250m"), Some(Duration::from_millis(250)));
        assert_eq!(parse_timeout("2S"), Some(Duration::from_secs(2)));
        assert_eq!(parse_timeout("999999999S"), None);
        assert_eq!(parse_timeout(""), None);
        assert_eq!(parse_timeout("5"), None);
    }

    #[test]
    fn a_call_to_a_silent_leader_ends_when_another_one_is_elected() {
        use std::task::{Context, Poll, Waker};
        let (sender, topology) = watch::channel(Topology::default());
        let mut call = std::pin::pin!(unless_replaced(1, topology, std::future::pending::<()>()));
        for (leader, expected) in [(Some(1), Poll::Pending), (None, Poll::Pending), (Some(2), Poll::Ready(None))] {
            sender.send_modify(|topology| topology.leader = leader);
            assert_eq!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())), expected);
        }
    }

    #[test]
    fn replies_survive_the_round_trip() {
        let reply = Reply { revision: Revision(77), changed: true };
        assert_eq!(decode_reply(&encode_reply(reply)), Some(reply));
        assert_eq!(decode_reply(&[1, 2]), None);
    }
}
