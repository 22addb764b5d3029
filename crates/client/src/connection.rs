//! Calls to a cluster of several servers. A call that got no answer goes to the next server with the same request. Knows nothing
//! of the messages that it carries.

use std::future::poll_fn;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use access::dial::{Connector, Credentials, DialError, LateValue};
use access::liveness::silence_behind;
use access::{Channel, Dialer};
use futures_util::future::BoxFuture;
use messages::reason;
use tokio::time::Instant;
use tonic::transport::Endpoint;
use tonic::{Code, Response, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::address::ClusterAddress;
use crate::error::Error;
use crate::health_tracker::HealthTracker;
use crate::own_connection::OwnConnection;
use crate::recent_revision::RecentRevision;
use crate::token::{caller_for, caller_with, token_of_owner};

/// How long a call tries to get an answer.
pub const ANSWER_MS_MAX: u64 = 10_000;
/// The same for a [lasting](Client::lasting) client.
const LASTING_ANSWER_MS_MAX: u64 = 30_000;
/// The longest reply that is taken. Lists of many objects are long.
pub const REPLY_BYTES_MAX: usize = 256 << 20;
/// How long one server may take to answer while the others have not been asked yet: it may be paused, and they may not.
const FIRST_ATTEMPT_MS_MAX: u64 = 1_000;
/// After this time without an answer, a server's health is asked for, as long as the others have not been tried.
const PROBE_AFTER: Duration = Duration::from_millis(100);
/// How long that answer may take. A server that is only busy gives it at once.
const PROBE_MAX: Duration = Duration::from_millis(250);
/// How long one server may take to answer after the first round.
const ATTEMPT_MS_MAX: u64 = 5_000;
const CONNECT_MS_MAX: u64 = 1_000;
/// How long a server may take to say that it knows no leader. No change is sent so late that this answer could not come in time:
/// its outcome would be unknown.
const NO_LEADER_ANSWER_MAX: Duration = Duration::from_millis(4_500);
/// Whenever so many bytes have arrived, a long answer is under way, and the time of a read begins again.
const PROGRESS_BYTES_MIN: u64 = 64 << 10;
/// The pause between two rounds through all servers.
pub(crate) const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Connections to the servers of one cluster. Copies share them.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Arc<Inner>,
    /// How long a call tries to get an answer.
    pub(crate) answer_ms: u64,
    /// The moment that it reads; `None` for the present.
    pub(crate) past: Option<messages::v1::FindMomentReply>,
}

#[derive(Debug)]
struct Inner {
    caller: Caller,
    /// An error here is returned by the first call.
    servers: Result<Vec<Server>, Error>,
    /// Counts up; the remainder is the server to ask first.
    preferred: AtomicUsize,
    health: Option<HealthTracker>,
    revision: RecentRevision,
}

#[derive(Debug)]
struct Server {
    address: String,
    connector: Connector,
    transport: tonic::transport::Channel,
    credentials: Credentials,
}

impl Server {
    fn new(caller: &Caller, address: String) -> Result<Self, Error> {
        let connector = caller.connector(&address)?;
        let (transport, credentials) = connector.connect_lazy_parts();
        Ok(Self { address, connector, transport, credentials })
    }

    fn channel(&self) -> Channel {
        Channel::new(self.transport.clone(), self.credentials.clone())
    }

    fn named_in(&self, status: &Status) -> Status {
        if silence_behind(status).is_some() {
            return self.silent();
        }
        Status::with_metadata(
            status.code(),
            format!("{}: {}", self.address, status.message()),
            status.metadata().clone(),
        )
    }

    fn silent(&self) -> Status {
        Status::deadline_exceeded(format!("{} does not answer", self.address))
    }
}

/// Opens the connections of a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Caller {
    pub(crate) dialer: Dialer,
    /// Whether servers on this machine must show a certificate, too: any user can listen at an address, and would get the token.
    pub(crate) wants_tls: bool,
}

impl Caller {
    /// The way to a server at `host:port`.
    fn connector(&self, address: &str) -> Result<Connector, Error> {
        let scheme = if self.wants_tls { "https" } else { "http" };
        let uri = if address.contains("://") { address.to_owned() } else { format!("{scheme}://{address}") };
        let endpoint = Endpoint::from_shared(uri).map_err(|_| Error::Address(address.to_owned()))?;
        let endpoint = endpoint.connect_timeout(Duration::from_millis(CONNECT_MS_MAX)).tcp_nodelay(true);
        Ok(self.dialer.to(endpoint))
    }
}

/// One call to one server. It keeps the reply for itself.
type Attempt<'a> = BoxFuture<'a, Result<(), Status>>;

/// The attempts that have no answer yet, at most one for each server. None is dropped before the end of the call:
/// without its answer, it is unknown whether the server has carried out a change.
struct Attempts<'a>(Vec<Option<Attempt<'a>>>);

impl Attempts<'_> {
    /// The next answer, and the index of its server.
    async fn next(&mut self) -> (usize, Result<(), Status>) {
        poll_fn(|context| {
            for (index, slot) in self.0.iter_mut().enumerate() {
                if let Some(Poll::Ready(answer)) = slot.as_mut().map(|attempt| attempt.as_mut().poll(context)) {
                    *slot = None;
                    return Poll::Ready((index, answer));
                }
            }
            Poll::Pending
        })
        .await
    }

    fn are_answered(&self) -> bool {
        self.0.iter().all(Option::is_none)
    }
}

/// The bytes that have arrived from some servers.
struct Progress<'a> {
    servers: &'a [Server],
    received_bytes: u64,
}

impl<'a> Progress<'a> {
    fn of(servers: &'a [Server]) -> Self {
        Self { servers, received_bytes: servers.iter().map(|server| server.connector.received_bytes()).sum() }
    }

    /// A new end for the time of a read, if a long answer is under way.
    fn later_deadline(&mut self) -> Option<Instant> {
        let now = Self::of(self.servers);
        (self.received_bytes + PROGRESS_BYTES_MIN <= now.received_bytes).then(|| {
            *self = now;
            Instant::now() + Duration::from_millis(ANSWER_MS_MAX)
        })
    }
}

/// Why no server answered a call.
#[derive(Debug)]
enum Unanswered {
    /// Every connection was refused.
    NotRunning,
    /// No server runs but those that this client refused, for this reason.
    Distrusted(String),
    /// Every server that was asked knows no leader, so nothing was done.
    NotDone(Status),
    /// An attempt may have been executed, and the rejection of a later one does not say whether it was.
    InDoubt(Status),
    /// The last thing that a server or the transport said.
    Status(Status),
}

impl From<Unanswered> for Error {
    fn from(unanswered: Unanswered) -> Self {
        match unanswered {
            Unanswered::NotRunning => Self::NotRunning,
            Unanswered::Distrusted(why) => Self::Distrusted(why),
            Unanswered::NotDone(status) | Unanswered::InDoubt(status) | Unanswered::Status(status) => {
                Self::Status(status)
            }
        }
    }
}

impl Client {
    /// A [lasting](Self::lasting) client of the cluster that the command line would use: that of `HOLDFAST_CLUSTER`, or else the
    /// nearest `.holdfast` directory.
    ///
    /// # Errors
    /// If there is no cluster, or the token cannot be read.
    pub fn find() -> Result<Self, Error> {
        Self::lasting(&ClusterAddress::from_environment()?)
    }

    /// A client for a program that runs for long, in a runtime of tokio. It checks the health of the servers, and calls the healthy
    /// ones in turn. It stays with the cluster that answers first: another one at the same addresses refuses its calls, because its
    /// revisions mean something else.
    ///
    /// # Errors
    /// If there is no cluster at the address, or the token cannot be read.
    pub fn lasting(address: &ClusterAddress) -> Result<Self, Error> {
        let (mut caller, cluster) = (caller_for(address)?, LateValue::default());
        caller.dialer = caller.dialer.with_metadata(messages::cluster::ID_METADATA, Arc::clone(&cluster));
        let servers = address.servers()?.into_iter().map(|address| Server::new(&caller, address));
        let servers = servers.collect::<Result<Vec<_>, _>>()?;
        let health = Some(HealthTracker::start(servers.iter().map(Server::channel), cluster));
        let inner = Arc::new(Inner {
            caller,
            servers: Ok(servers),
            preferred: AtomicUsize::new(0),
            health,
            revision: RecentRevision::default(),
        });
        Ok(Self { inner, answer_ms: LASTING_ANSWER_MS_MAX, past: None })
    }

    /// The same connections, with another time for which each call tries to get an answer.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            answer_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).into(),
            past: self.past,
        }
    }

    pub(crate) fn is_lasting(&self) -> bool {
        self.inner.health.is_some()
    }

    /// A client of this cluster for a few calls, with the [token](crate::token()) of this process. It asks the server that
    /// answered last. Nothing is connected yet: an address without a
    /// cluster is reported by the first call.
    #[must_use]
    pub fn new(address: &ClusterAddress) -> Self {
        match caller_for(address) {
            Ok(caller) => Self::with(caller, address.servers()),
            Err(error) => Self::with(Caller::default(), Err(error)),
        }
    }

    /// A client of the servers at these addresses, `host:port`. It has no token: the servers are this user's own, or open to
    /// everybody.
    ///
    /// # Errors
    /// If an address has another form.
    pub fn of_servers(addresses: Vec<String>) -> Result<Self, Error> {
        let client = Self::with(Caller::default(), Ok(addresses));
        client.servers()?;
        Ok(client)
    }

    /// A client of some servers of the local cluster in this directory, for its owner. It ignores the token of this process.
    ///
    /// # Errors
    /// If an address is not `host:port`, or the [owner's token](token_of_owner) cannot be read.
    pub fn of_owner(directory: &Path, addresses: Vec<String>) -> Result<Self, Error> {
        let client = Self::with(caller_with(token_of_owner(directory)?.as_deref())?, Ok(addresses));
        client.servers()?;
        Ok(client)
    }

    /// A client of this cluster that calls over TLS with the given token, in place of that of this process.
    ///
    /// # Errors
    /// If the text is not a token, or there is no cluster at the address.
    pub fn with_token(address: &ClusterAddress, token: &str) -> Result<Self, Error> {
        Ok(Self::with(caller_with(Some(token))?, Ok(address.servers()?)))
    }

    /// A client of a server that is reached through this channel, such as one in the same process. It is for calls that need
    /// no connection of their own.
    ///
    /// # Errors
    /// If `name`, which stands in errors, is no valid host name.
    pub fn through(channel: tonic::transport::Channel, name: &str) -> Result<Self, Error> {
        let caller = Caller::default();
        let connector = caller.connector(name)?;
        let credentials = Credentials::default();
        let servers = Ok(vec![Server { address: name.to_owned(), connector, transport: channel, credentials }]);
        Ok(Self::of(caller, servers))
    }

    fn with(caller: Caller, addresses: Result<Vec<String>, Error>) -> Self {
        let server = |address| Server::new(&caller, address);
        let servers = addresses.and_then(|addresses| addresses.into_iter().map(server).collect());
        Self::of(caller, servers)
    }

    fn of(caller: Caller, servers: Result<Vec<Server>, Error>) -> Self {
        let inner = Inner {
            caller,
            servers,
            preferred: AtomicUsize::new(0),
            health: None,
            revision: RecentRevision::default(),
        };
        Self { inner: Arc::new(inner), answer_ms: ANSWER_MS_MAX, past: None }
    }

    /// Opens another connection to the server at this address, `host:port`, with the token of this client.
    ///
    /// # Errors
    /// If the server cannot be reached.
    pub async fn connect(&self, address: &str) -> Result<Channel, Error> {
        self.servers()?;
        let failed = |error: tonic::transport::Error| Error::Status(Status::from_error(Box::new(error)));
        self.inner.caller.connector(address)?.connect().await.map_err(failed)
    }

    fn servers(&self) -> Result<&[Server], Error> {
        self.inner.servers.as_deref().map_err(Error::clone)
    }

    /// The servers' addresses.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.inner.servers.iter().flatten().map(|server| server.address.as_str())
    }

    /// Calls a method that only reads.
    ///
    /// # Errors
    /// The refusal of a server, or the reason why none answered [in time](Self::with_timeout).
    pub async fn read<T, F>(&self, call: impl FnMut(Channel) -> F + Send) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        match self.past {
            None => self.read_within(self.answer_ms, call).await,
            Some(_) => Box::pin(self.read_past(call)).await,
        }
    }

    /// Calls a method that reads the past. A server that has been away lacks a part of it, so then the others are asked, too.
    pub(crate) async fn read_past<T, F>(&self, mut call: impl FnMut(Channel) -> F + Send) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        for _ in 1..self.servers()?.len() {
            match self.read_within(self.answer_ms, &mut call).await {
                Err(error) if error.reason() == reason::COMPACTED => self.prefer_next(),
                answer => return answer,
            }
        }
        self.read_within(self.answer_ms, &mut call).await
    }

    /// Calls a method that only reads, and gives up after this time.
    ///
    /// # Errors
    /// As [`Client::read`].
    pub async fn read_within<T, F>(&self, within_ms: u64, call: impl FnMut(Channel) -> F + Send) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        Ok(self.call(self.servers()?, call, within_ms, false).await?)
    }

    /// Calls a method that changes something. Every attempt sends the same request, whose id makes sure that it is carried out
    /// once.
    ///
    /// # Errors
    /// The refusal of a server, [`Error::NotDone`] if there is no leader, or [`Error::OutcomeUnknown`] if the change
    /// may have been carried out, and no server has confirmed it.
    pub async fn change<T, F>(&self, request_id: &str, call: impl FnMut(Channel) -> F + Send) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        self.change_within(self.answer_ms, request_id, call).await
    }

    async fn change_within<T, F>(
        &self,
        within_ms: u64,
        request_id: &str,
        call: impl FnMut(Channel) -> F + Send,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        if self.past.is_some() {
            return Err(Error::Past);
        }
        self.call(self.servers()?, call, within_ms, true).await.map_err(|unanswered| match unanswered {
            Unanswered::NotDone(status) => Error::NotDone(status),
            Unanswered::Status(status) if is_worth_another_try(&status) => {
                Error::OutcomeUnknown { request_id: request_id.to_owned(), status }
            }
            Unanswered::InDoubt(status) => Error::OutcomeUnknown { request_id: request_id.to_owned(), status },
            unanswered => unanswered.into(),
        })
    }

    /// Calls the server that answered last, once: for a call that must not be repeated, such as a command in a container.
    ///
    /// # Errors
    /// The refusal of the server, or [`Error::Silent`].
    pub async fn once<T, F>(&self, call: impl FnOnce(Channel) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        let servers = self.servers()?;
        let server = servers.get(self.preferred(servers)).ok_or_else(no_server)?;
        let answer = tokio::time::timeout(Duration::from_millis(self.answer_ms), call(server.channel())).await;
        Ok(answer.map_err(|_| Error::Silent(server.address.clone()))??.into_inner())
    }

    /// The same over a connection of its own, which is closed when the returned guard is dropped: for a call that may end while
    /// the server has not read everything.
    ///
    /// # Errors
    /// As [`Client::once`].
    pub async fn once_alone<T, F>(&self, call: impl FnOnce(Channel) -> F) -> Result<(T, OwnConnection), Error>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        let servers = self.servers()?;
        let server = servers.get(self.preferred(servers)).ok_or_else(no_server)?;
        let (channel, connection) = OwnConnection::open(&server.connector);
        let answer = tokio::time::timeout(Duration::from_millis(self.answer_ms), call(channel)).await;
        Ok((answer.map_err(|_| Error::Silent(server.address.clone()))??.into_inner(), connection))
    }

    fn preferred(&self, servers: &[Server]) -> usize {
        self.inner.preferred.load(Ordering::Relaxed) % servers.len().max(1)
    }

    /// Asks another server first from now on.
    pub(crate) fn prefer_next(&self) {
        self.inner.preferred.fetch_add(1, Ordering::Relaxed);
    }

    async fn call<T, F>(
        &self,
        servers: &[Server],
        mut call: impl FnMut(Channel) -> F + Send,
        within_ms: u64,
        is_change: bool,
    ) -> Result<T, Unanswered>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
        T: Send,
    {
        let reply = Mutex::new(None);
        let reply = &reply;
        let mut attempt = |channel| -> Attempt<'_> {
            let answer = call(channel);
            Box::pin(async move {
                let response = answer.await?;
                if let Some(health) = &self.inner.health {
                    health.note_answer(response.metadata());
                }
                *reply.lock().unwrap_or_else(PoisonError::into_inner) = Some(response.into_inner());
                Ok(())
            })
        };
        self.try_servers(servers, &mut attempt, within_ms, is_change).await?;
        let reply = reply.lock().unwrap_or_else(PoisonError::into_inner).take();
        Ok(reply.expect("invariant: an attempt that succeeds leaves its reply"))
    }

    /// An attempt that names a revision from before all attempts of its change. The first one to learn a revision sets it.
    fn attempt_change<'a, 'b: 'a>(
        &'a self,
        server: &'a Server,
        call: &mut (dyn FnMut(Channel) -> Attempt<'b> + Send),
        sent_after: &LateValue,
    ) -> Attempt<'a> {
        let sent_after = Arc::clone(sent_after);
        let credentials = server.credentials.for_call(messages::cluster::SENT_AFTER_METADATA, Arc::clone(&sent_after));
        let attempt = call(Channel::new(server.transport.clone(), credentials));
        Box::pin(async move {
            if sent_after.get().is_none() {
                let revision = self.inner.revision.get(server.channel()).await?;
                sent_after.get_or_init(|| revision.into());
            }
            attempt.await
        })
    }

    /// Calls one server after another until one answers. It knows no types of messages and is boxed, so that it is compiled once and
    /// not for each method in each crate.
    fn try_servers<'a, 'b: 'a>(
        &'a self,
        servers: &'a [Server],
        call: &'a mut (dyn FnMut(Channel) -> Attempt<'b> + Send),
        within_ms: u64,
        is_change: bool,
    ) -> BoxFuture<'a, Result<(), Unanswered>> {
        Box::pin(async move {
            let mut deadline = Instant::now() + Duration::from_millis(within_ms);
            // A caller that has set a time of its own means it.
            let mut progress =
                (!is_change && !self.is_lasting() && within_ms == ANSWER_MS_MAX).then(|| Progress::of(servers));
            let mut patience = Duration::from_millis(FIRST_ATTEMPT_MS_MAX);
            let starting_until = deadline.min(Instant::now() + patience);
            let (mut is_first_round, mut is_any_running, mut may_be_done) = (true, false, false);
            let (mut last, mut distrusted) = (no_server(), None);
            let mut attempts = Attempts(servers.iter().map(|_| None).collect());
            // The servers that have refused their last connection, or that this client has refused.
            let mut are_absent = vec![false; servers.len()];
            let mut is_hopeless = false;
            let sent_after = is_change.then(LateValue::default);
            let health = self.inner.health.as_ref();
            let first = health.map_or_else(|| self.preferred(servers), HealthTracker::next_healthy);
            loop {
                let mut other_count = 0;
                for index in (first..servers.len()).chain(0..first) {
                    let server = &servers[index];
                    let is_leaderless = is_change && !may_be_done && is_not_done(&last);
                    if is_hopeless {
                        if attempts.are_answered() {
                            break;
                        }
                    } else if is_leaderless && deadline < Instant::now() + NO_LEADER_ANSWER_MAX {
                        if attempts.are_answered() {
                            return Err(Unanswered::NotDone(last));
                        }
                    } else if attempts.0[index].is_none() {
                        attempts.0[index] = Some(match &sent_after {
                            Some(sent_after) => self.attempt_change(server, call, sent_after),
                            None => call(server.channel()),
                        });
                    }
                    let until = deadline.min(Instant::now() + patience);
                    let answer = tokio::select! {
                        answer = attempts.next() => Some(answer),
                        () = tokio::time::sleep_until(until) => None,
                        () = until_silent(server), if is_first_round => None,
                    };
                    last = match answer {
                        Some((_, Ok(()))) => return Ok(()),
                        Some((asked, Err(status))) if !is_worth_another_try(&status) => {
                            let is_in_doubt = is_change && (may_be_done || !attempts.are_answered());
                            return conclude(status, is_in_doubt, &servers[asked], call, deadline).await;
                        }
                        Some((asked, Err(status))) => {
                            let why = why_distrusted(&status);
                            are_absent[asked] = is_refused_connection(&status) || why.is_some();
                            let is_sent = !are_absent[asked];
                            let is_silent = matches!(DialError::behind(&status), Some(DialError::Silent { .. }));
                            is_any_running |= is_sent && !is_silent;
                            may_be_done |= is_sent && !is_not_done(&status);
                            distrusted = why.or(distrusted);
                            other_count += usize::from(reason::of(&status) == reason::OTHER_CLUSTER);
                            servers[asked].named_in(&status)
                        }
                        None => {
                            (are_absent[index], is_hopeless) = (false, false);
                            // The reason that another server gave says more than silence.
                            if reason::of(&last).is_empty() { server.silent() } else { last }
                        }
                    };
                    deadline = progress.as_mut().and_then(Progress::later_deadline).unwrap_or(deadline);
                    self.inner.preferred.store(index + 1, Ordering::Relaxed);
                    if let Some(health) = health {
                        health.note_failure(index);
                    }
                    if deadline <= Instant::now() {
                        return Err(Unanswered::Status(last));
                    }
                }
                if servers.len() <= other_count {
                    // There are no servers, or all belong to another cluster.
                    let is_not_done = !may_be_done && attempts.are_answered() && !servers.is_empty();
                    return Err(if is_not_done { Unanswered::NotDone(last) } else { Unanswered::Status(last) });
                }
                // Waiting would not start a server. Attempts that are under way must still be answered.
                is_hopeless = !is_any_running
                    && !are_absent.contains(&false)
                    && starting_until <= Instant::now()
                    && !health.is_some_and(HealthTracker::was_answered);
                if is_hopeless && attempts.are_answered() {
                    return Err(distrusted.map_or(Unanswered::NotRunning, Unanswered::Distrusted));
                }
                (is_first_round, patience) = (false, Duration::from_millis(ATTEMPT_MS_MAX));
                tokio::time::sleep_until(deadline.min(Instant::now() + ROUND_PAUSE)).await;
                if deadline <= Instant::now() {
                    return Err(Unanswered::Status(last));
                }
            }
        })
    }
}

/// Ends a call that a server has rejected. `is_in_doubt`: it is a change, and another attempt may have been executed.
async fn conclude<'a>(
    mut status: Status,
    is_in_doubt: bool,
    server: &Server,
    call: &mut (dyn FnMut(Channel) -> Attempt<'a> + Send),
    deadline: Instant,
) -> Result<(), Unanswered> {
    if reason::of(&status) == reason::REQUEST_EXPIRED && !is_in_doubt {
        // The cluster changes very quickly, or the revision came from a server that lags. A single attempt needs no revision.
        status = match tokio::time::timeout_at(deadline, call(server.channel())).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(status)) if is_not_done(&status) => return Err(Unanswered::NotDone(status)),
            Ok(Err(status)) => status,
            Err(_) => server.silent(),
        };
    }
    Err(match reason::of(&status) {
        reason::OUTCOME_FORGOTTEN => Unanswered::InDoubt(status),
        reason::REQUEST_EXPIRED | reason::OVERLOADED if is_in_doubt => Unanswered::InDoubt(status),
        _ => Unanswered::Status(status),
    })
}

fn no_server() -> Status {
    Status::unavailable("the cluster has no known servers")
}

/// Returns once a server does not even answer for its health any more: it may be paused, and the others may not.
async fn until_silent(server: &Server) {
    let mut health = HealthClient::new(server.channel());
    loop {
        tokio::time::sleep(PROBE_AFTER).await;
        if tokio::time::timeout(PROBE_MAX, health.check(HealthCheckRequest::default())).await.is_err() {
            return;
        }
    }
}

/// Whether another server may answer the call that this one did not.
pub(crate) fn is_worth_another_try(status: &Status) -> bool {
    if reason::of(status) == reason::NODE_UNREACHABLE {
        return false;
    }
    // Another cluster may have taken the address of a server that is down.
    if reason::of(status) == reason::OTHER_CLUSTER {
        return true;
    }
    // The transport reports a connection that broke as Unknown or Cancelled.
    matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown)
}

/// Whether a server says that it did nothing, because it could not reach a leader of the cluster.
fn is_not_done(status: &Status) -> bool {
    [reason::NO_LEADER, reason::NOT_LEADER, reason::OTHER_CLUSTER].contains(&reason::of(status))
}

fn is_refused_connection(status: &Status) -> bool {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = std::error::Error::source(status);
    while let Some(error) = cause {
        if let Some(io) = error.downcast_ref::<std::io::Error>() {
            return io.kind() == std::io::ErrorKind::ConnectionRefused;
        }
        cause = error.source();
    }
    false
}

/// Why this client refused a server, if it did. Then nothing was sent to it: another user's program may listen at the address,
/// or a server of another cluster.
fn why_distrusted(status: &Status) -> Option<String> {
    DialError::behind(status).filter(|error| error.is_lasting()).map(ToString::to_string)
}

/// A new id for a change: 32 hexadecimal digits.
///
/// # Errors
/// If the system has no random numbers.
pub fn new_request_id() -> Result<String, Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| Error::Random(error.to_string()))?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

/// The given id, or a new one.
///
/// # Errors
/// As [`new_request_id`].
pub fn request_id_or_new(given: Option<&String>) -> Result<String, Error> {
    given.map_or_else(new_request_id, |given| Ok(given.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_ids_are_hexadecimal_and_new() {
        let (one, other) = (new_request_id().unwrap(), new_request_id().unwrap());
        assert!(one.len() == 32 && one != other);
    }

    fn status_of(reason: &'static str, message: &str) -> Status {
        let mut status = Status::new(reason::code(reason), message);
        status.metadata_mut().insert(reason::METADATA, reason.parse().unwrap());
        status
    }

    fn no_leader() -> Status {
        status_of(reason::NO_LEADER, "this server knows no leader")
    }

    /// A client that asks none of its servers for a revision.
    fn client_with_revision(servers: usize) -> Client {
        let client = Client::of_servers(vec!["127.0.0.1:1".to_owned(); servers]).unwrap();
        client.inner.revision.set(1, Instant::now() + Duration::from_secs(3_600));
        client
    }

    #[tokio::test]
    async fn a_change_is_not_sent_again_if_it_could_be_executed_twice() {
        for reasons in [
            &[reason::OUTCOME_UNKNOWN, reason::REQUEST_EXPIRED][..],
            &[reason::OUTCOME_UNKNOWN, reason::OVERLOADED],
            &[reason::REQUEST_EXPIRED, reason::OUTCOME_UNKNOWN],
            &[reason::OUTCOME_FORGOTTEN],
        ] {
            let mut responses = reasons.iter();
            let next = |_| {
                let reason = responses.next().expect("there is no further attempt");
                std::future::ready(Err::<Response<()>, _>(status_of(reason, "")))
            };
            let error = client_with_revision(3).change("r1", next).await.unwrap_err();
            assert!(matches!(error, Error::OutcomeUnknown { .. }), "{reasons:?}: {error:?}");
            assert_eq!(responses.next(), None);
        }
    }

    #[tokio::test]
    async fn a_call_that_is_made_once_has_the_timeout_of_its_client() {
        let client = Client::of_servers(vec!["127.0.0.1:1".to_owned()]).unwrap().with_timeout(Duration::ZERO);
        let late = |_| async {
            tokio::time::sleep(Duration::from_millis(ANSWER_MS_MAX / 2)).await;
            Ok(Response::new(()))
        };
        assert!(matches!(client.once(late).await, Err(Error::Silent(_))));
        assert!(matches!(client.once_alone(late).await, Err(Error::Silent(_))));
    }

    #[tokio::test]
    async fn a_slow_handshake_does_not_hide_why_the_servers_are_refused() {
        let client = client_with_revision(3);
        let other = DialError::OtherCluster { address: "a".to_owned() };
        for late in [other.clone(), DialError::Silent { address: "a".to_owned() }] {
            let mut first = Some((late, 2 * FIRST_ATTEMPT_MS_MAX));
            let next = |_| {
                let (error, after_ms) = first.take().unwrap_or_else(|| (other.clone(), 0));
                async move {
                    tokio::time::sleep(Duration::from_millis(after_ms)).await;
                    let mut status = Status::unavailable("no connection");
                    status.set_source(Arc::new(error));
                    Err::<Response<()>, _>(status)
                }
            };
            let error = client.change("r1", next).await.unwrap_err();
            assert!(matches!(error, Error::Distrusted(_)), "{error:?}");
        }
    }

    #[tokio::test]
    async fn a_change_that_met_no_leader_was_not_done_and_one_whose_answer_was_lost_may_be() {
        let client = client_with_revision(1);
        let within_ms = 2 * u64::try_from(ROUND_PAUSE.as_millis()).unwrap();
        let error = client.change_within(within_ms, "r1", |_| async { Err::<Response<()>, _>(no_leader()) }).await;
        assert!(matches!(&error, Err(Error::NotDone(status)) if status.message().contains("no leader")), "{error:?}");

        let mut answers = vec![no_leader(), Status::unavailable("the connection broke")];
        let next = |_| {
            let answer = answers.pop().unwrap_or_else(no_leader);
            async move { Err::<Response<()>, _>(answer) }
        };
        let error = client.change_within(within_ms, "r2", next).await;
        assert!(matches!(&error, Err(Error::OutcomeUnknown { request_id, .. }) if request_id == "r2"), "{error:?}");
    }
}
