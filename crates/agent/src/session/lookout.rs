//! Sends fallback heartbeats to all servers, and asks each whether it leads, while the responses of the leader are late. It has its
//! own thread and its own connections, so it waits for no sync, no pod and no long message.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use access::Channel;
use agent_core::{LookoutPlan, NewestTerm, Patience};
use api::internal::agents_client::AgentsClient;
use api::internal::{NodeHeartbeat, ServersFrame};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tonic::Status;

use crate::session::membership::Membership;
use crate::session::{connecting, connector};

/// So many heartbeats may wait for the responses of one server; further ones are skipped.
const UNANSWERED_MAX: usize = 8;

/// All simulated nodes of a process share the thread.
static RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).thread_name("lookout").enable_all().build());

/// The lookout of one node.
#[derive(Clone, Debug)]
pub(crate) struct Lookout {
    pub(crate) membership: Membership,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) heartbeat: NodeHeartbeat,
    pub(crate) plans: watch::Receiver<Option<LookoutPlan>>,
    /// The time 0 of the plans.
    pub(crate) started: Instant,
    /// Receives the number of each server that says that it leads.
    pub(crate) found: mpsc::Sender<u64>,
}

impl Lookout {
    /// Runs it until the sender of the plans is dropped.
    pub(crate) fn spawn(self) -> io::Result<JoinHandle<()>> {
        let runtime = RUNTIME.as_ref().map_err(|error| io::Error::new(error.kind(), error))?;
        Ok(runtime.spawn(self.run()))
    }

    async fn run(mut self) {
        let mut round = None;
        loop {
            let plan = *self.plans.borrow_and_update();
            let start = plan.map(|plan| self.started + Duration::from_millis(plan.from_ms));
            let now = Instant::now();
            let wake_at = match plan.zip(start) {
                Some((plan, start)) if start <= now => {
                    round.get_or_insert_with(Round::default).follow_servers(&self, plan);
                    Some(now + Duration::from_millis(plan.heartbeat_ms))
                }
                _ => {
                    round = None;
                    start
                }
            };
            tokio::select! {
                changed = self.plans.changed() => if changed.is_err() { return },
                () = tokio::time::sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => {}
            }
        }
    }
}

/// The calls to all servers, from a late response until a timely one.
#[derive(Debug, Default)]
struct Round {
    /// One task for each number and address.
    tasks: BTreeMap<(u64, String), JoinSet<()>>,
    newest: Arc<Mutex<NewestTerm>>,
}

impl Round {
    fn follow_servers(&mut self, lookout: &Lookout, plan: LookoutPlan) {
        let servers = lookout.membership.servers();
        self.tasks.retain(|(id, address), _| servers.get(id) == Some(address));
        for (id, address) in servers {
            self.tasks.entry((id, address.clone())).or_insert_with(|| {
                let contact = Contact { lookout: lookout.clone(), id, address, newest: Arc::clone(&self.newest) };
                JoinSet::from_iter([contact.keep(plan)])
            });
        }
    }
}

/// The calls to one server.
#[derive(Debug)]
struct Contact {
    lookout: Lookout,
    id: u64,
    address: String,
    newest: Arc<Mutex<NewestTerm>>,
}

impl Contact {
    async fn keep(self, plan: LookoutPlan) {
        let mut backoff = plan.backoff();
        let mut patience = Patience::default();
        loop {
            let (last, frames) = watch::channel(None);
            if let Err(status) = self.call(&last, &mut patience).await {
                tracing::debug!(server = self.address, %status, "the lookout cannot call a server");
            }
            if frames.borrow().is_some() {
                backoff = plan.backoff();
            }
            tokio::time::sleep(Duration::from_millis(backoff.pause_ms(fastrand::u64(..)))).await;
        }
    }

    /// Uses one connection until it fails. `last` gets each frame of the server.
    async fn call(&self, last: &watch::Sender<Option<ServersFrame>>, patience: &mut Patience) -> Result<(), Status> {
        let unavailable = |error: tonic::transport::Error| Status::unavailable(error.to_string());
        let connector = connector(&self.address, self.lookout.token_file.as_deref()).map_err(unavailable)?;
        let client = AgentsClient::new(connecting::connect(&connector, patience).await.map_err(unavailable)?);
        tokio::select! {
            biased;
            result = self.send_heartbeats(client.clone(), last.subscribe()) => result,
            result = self.follow_role(client, last) => result,
        }
    }

    /// No heartbeat waits for the response to the one before it: a round trip may take longer than the lease.
    async fn send_heartbeats(
        &self,
        client: AgentsClient<Channel>,
        last: watch::Receiver<Option<ServersFrame>>,
    ) -> Result<(), Status> {
        let mut unanswered = FuturesUnordered::new();
        let mut next_at = Instant::now();
        loop {
            tokio::select! {
                () = tokio::time::sleep_until(next_at) => {
                    let Some(plan) = *self.lookout.plans.borrow() else { return Ok(()) };
                    next_at = Instant::now() + Duration::from_millis(plan.heartbeat_ms);
                    if unanswered.len() < UNANSWERED_MAX {
                        unanswered.push(self.send_heartbeat(client.clone(), &last));
                    }
                }
                Some(result) = unanswered.next() => result?,
            }
        }
    }

    async fn send_heartbeat(
        &self,
        mut client: AgentsClient<Channel>,
        last: &watch::Receiver<Option<ServersFrame>>,
    ) -> Result<(), Status> {
        client.heartbeat(self.lookout.membership.call(self.lookout.heartbeat.clone())).await?;
        // The session may have gone to a stalled server since. Only one address of a leader repeats its claim, or the session
        // would move between them.
        if let Some(frame) = last.borrow().as_ref().filter(|frame| frame.id == self.id) {
            self.announce(frame);
        }
        Ok(())
    }

    async fn follow_role(
        &self,
        mut client: AgentsClient<Channel>,
        last: &watch::Sender<Option<ServersFrame>>,
    ) -> Result<(), Status> {
        let mut frames = client.servers(self.lookout.membership.servers_request()).await?.into_inner();
        while let Some(frame) = frames.message().await? {
            self.lookout.membership.check(&frame.identity, &self.address)?;
            self.announce(&frame);
            last.send_replace(Some(frame));
        }
        Ok(())
    }

    fn announce(&self, frame: &ServersFrame) {
        let is_current = self.newest.lock().unwrap_or_else(PoisonError::into_inner).accept(frame.term);
        if is_current && frame.is_leader {
            // If the session is busy, the claim is repeated after the next heartbeat.
            let _ = self.lookout.found.try_send(self.id);
        }
    }
}
