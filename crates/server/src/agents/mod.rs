//! The connections of agents: converts frames to inputs, and outputs to frames. Does not interpret them.

pub(crate) mod containers;
mod fallback;
pub(crate) mod names;
pub(crate) mod pod_port;
mod relay;
pub(crate) mod tunnels;

use crate::access::{Arrival, Guard, caller, of_other_name};
use crate::agents::fallback::Fallback;
use crate::agents::tunnels::{TunnelOrder, Tunnels};
use crate::cluster::addresses::Addresses;
use crate::cluster::joining::renew_token;
use crate::cluster::membership;
use crate::cluster::peers::Channels;
use crate::engine::core::Core;
use ::access::Caller;
use api::ApiError;
use api::cluster::Detail;
use api::internal::agents_server::Agents;
use api::internal::{
    AgentFrame, HeartbeatReply, NamesFrame, NamesRequest, NodeHeartbeat, RenewTokenReply, RenewTokenRequest,
    ServerFrame, ServersFrame, ServersRequest, TunnelFrame,
};
use api::name::check_subdomain;
use control_core::{AgentCaller, Input};
use domain::agent::INVALID_NODE_NAME;
use domain::agent::{FromAgent, ToAgent};
use domain::event::Registration;
use domain::id::NodeName;
use domain::{Names, State};
use std::pin::Pin;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument as _;

/// How many messages may wait for one agent.
const FRAMES_MAX: usize = 256;

/// How long an agent waits for a leader. This must be shorter than the timeout of the agent.
const LEADER_WAIT: Duration = Duration::from_secs(2);

/// The largest message from an agent: a report about every pod that a node may have.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// A stream of responses.
type Frames<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The service that agents call, directly or through a follower.
#[derive(Clone, Debug)]
pub(crate) struct AgentService {
    addresses: Addresses,
    core: Core,
    guard: Guard,
    tunnels: Tunnels,
    names: watch::Receiver<Names>,
    fallback: Fallback,
    /// The connections for relayed sessions.
    relays: Channels,
}

impl AgentService {
    pub(crate) fn new(
        channels: &Channels,
        core: Core,
        guard: Guard,
        tunnels: Tunnels,
        names: watch::Receiver<Names>,
    ) -> Self {
        let fallback = Fallback::new(core.clone(), channels);
        Self {
            addresses: channels.addresses().clone(),
            core,
            guard,
            tunnels,
            names,
            fallback,
            relays: channels.separate(),
        }
    }

    /// The leader, if it is another server.
    fn other_leader(&self) -> Option<u64> {
        self.core.status().leader.filter(|leader| *leader != self.addresses.own_id())
    }

    /// Waits for a leader during an election. Otherwise the agent would try one server after another, with growing
    /// pauses.
    async fn wait_for_leader(&self) -> Result<(), ApiError> {
        let mut topology = self.core.topology();
        let known = topology.wait_for(|topology| topology.leader.is_some());
        match tokio::time::timeout(LEADER_WAIT, known).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ApiError::stopping()),
            Err(_) => Err(ApiError::not_leader(None)),
        }
    }

    /// Connects an agent to the core of this server.
    async fn accept_session(&self, request: Request<Streaming<AgentFrame>>) -> Result<Frames<ServerFrame>, Status> {
        let (sender, frames) = mpsc::channel(FRAMES_MAX);
        let refusals = sender.downgrade();
        let caller = caller(&request);
        let session = self.core.open_session(agent_caller(&caller), sender).await.map_err(|_| ApiError::stopping())?;
        let tunnel_requests = self.tunnels.open_line(session);
        let (arrival, incoming) = (self.guard.connected().arrival(&request), request.into_inner());
        let agent =
            Agent { core: self.core.clone(), tunnels: self.tunnels.clone(), session, caller, arrival, refusals };
        tokio::spawn(agent.receive_frames(incoming).instrument(tracing::debug_span!("agent", ?session)));
        let tunnels = self.tunnels.clone();
        let encode = move |frame: ToAgent| {
            if matches!(frame, ToAgent::Registered { .. }) {
                tunnels.confirm_line(session);
            }
            Some(Ok(ServerFrame { payload: codec::encode(&frame).into(), ..ServerFrame::default() }))
        };
        let ask = |TunnelOrder { number, has_ended }| {
            Some(Ok(ServerFrame { tunnel: number, tunnel_ended: has_ended, ..ServerFrame::default() }))
        };
        // When the core closes the session, the stream ends, even if tunnels are still requested.
        let messages = ReceiverStream::new(frames).map(encode).chain(tokio_stream::once(None));
        let messages = messages.merge(ReceiverStream::new(tunnel_requests).map(ask));
        Ok(Box::pin(messages.map_while(|frame| frame)))
    }

    async fn accept_tunnel(&self, request: Request<Streaming<TunnelFrame>>) -> Result<Frames<TunnelFrame>, Status> {
        let caller = caller(&request);
        let frames = self.tunnels.accept(&caller, request.into_inner()).await?;
        Ok(Box::pin(ReceiverStream::new(frames).map(Ok)))
    }
}

impl Agents for AgentService {
    type ConnectStream = Frames<ServerFrame>;
    type NamesStream = ReceiverStream<Result<NamesFrame, Status>>;
    type ServersStream = Frames<ServersFrame>;
    type TunnelStream = Frames<TunnelFrame>;

    async fn connect(&self, request: Request<Streaming<AgentFrame>>) -> Result<Response<Self::ConnectStream>, Status> {
        self.addresses.check_cluster(&request)?;
        self.wait_for_leader().await?;
        let unreachable = Detail::UnreachableLeader.of(&request).and_then(|number| number.parse().ok());
        let frames = match self.other_leader() {
            Some(leader) if Some(leader) == unreachable => Box::pin(self.relay_session(leader, request)).await?,
            _ => self.accept_session(request).await?,
        };
        Ok(Response::new(frames))
    }

    async fn heartbeat(&self, request: Request<NodeHeartbeat>) -> Result<Response<HeartbeatReply>, Status> {
        self.addresses.check_cluster(&request)?;
        let caller = caller(&request);
        let heartbeat = request.into_inner();
        if !caller.may_speak_for_node(&heartbeat.node) {
            return Err(of_other_name(&caller, &format!("node {}", heartbeat.node)).into());
        }
        self.fallback.on_agent(heartbeat)?;
        Ok(Response::new(HeartbeatReply {}))
    }

    async fn names(&self, _: Request<NamesRequest>) -> Result<Response<Self::NamesStream>, Status> {
        let (sender, frames) = mpsc::channel(names::FRAMES_MAX);
        tokio::spawn(names::tell(self.names.clone(), sender));
        Ok(Response::new(ReceiverStream::new(frames)))
    }

    async fn servers(&self, request: Request<ServersRequest>) -> Result<Response<Self::ServersStream>, Status> {
        self.addresses.check_cluster(&request)?;
        Ok(Response::new(Box::pin(membership::frames(&self.core, self.addresses.clone()).map(Ok))))
    }

    async fn renew_token(&self, request: Request<RenewTokenRequest>) -> Result<Response<RenewTokenReply>, Status> {
        renew_token(&self.core, request).await.map(Response::new)
    }

    async fn tunnel(&self, request: Request<Streaming<TunnelFrame>>) -> Result<Response<Self::TunnelStream>, Status> {
        let frames = match self.other_leader() {
            Some(leader) => self.relay_tunnel(leader, request).await?,
            None => self.accept_tunnel(request).await?,
        };
        Ok(Response::new(frames))
    }
}

/// The holder of the token of a node speaks for that node alone.
fn agent_caller(caller: &Caller) -> AgentCaller {
    let only_node = match caller {
        Caller::Holder(grant) => Some(NodeName::new(&grant.name)),
        Caller::Anybody { .. } | Caller::Unknown { .. } | Caller::User { .. } | Caller::Permitted(_) => None,
    };
    AgentCaller { name: caller.to_string().into(), only_node }
}

/// A connected agent.
#[derive(Debug)]
struct Agent {
    core: Core,
    tunnels: Tunnels,
    session: u64,
    caller: Caller,
    arrival: Arrival,
    refusals: mpsc::WeakSender<ToAgent>,
}

impl Agent {
    /// Passes the messages of the agent to the core until its connection ends.
    async fn receive_frames(self, incoming: Streaming<AgentFrame>) {
        self.forward_frames(incoming).await;
        self.tunnels.close_line(self.session);
        // The core may have ended, and all sessions with it.
        let _ = self.core.send(Input::AgentClosed { session: self.session }).await;
    }

    async fn forward_frames(&self, mut incoming: Streaming<AgentFrame>) {
        let session = self.session;
        let mut _present = None;
        loop {
            let payload = match incoming.message().await {
                Ok(Some(frame)) => frame.payload,
                Ok(None) => break,
                Err(status) => {
                    tracing::debug!(session, reason = status.message(), "an agent's connection broke");
                    break;
                }
            };
            let frame = match codec::decode::<FromAgent>(&payload) {
                Ok(frame) => frame,
                Err(error) => {
                    let error = &error as &dyn std::error::Error;
                    tracing::warn!(session, error, "an agent says what is not understood");
                    break;
                }
            };
            if let FromAgent::Register { node, registration, .. } = &frame {
                if let Some(reason) = self.refuse(node, registration) {
                    if let Some(refusals) = self.refusals.upgrade() {
                        // The agent may have disconnected.
                        let _ = refusals.send(ToAgent::Refused { reason }).await;
                    }
                    break;
                }
                self.tunnels.name_line(session, node);
                _present = Some(self.arrival.of_node(node));
            }
            if self.core.send(Input::AgentFrame { session, frame }).await.is_err() {
                break;
            }
        }
    }

    /// Why the agent may not register as this node. The core refuses another node, too. Here it is refused before tunnels to that
    /// node could go to this agent.
    fn refuse(&self, node: &NodeName, registration: &Registration) -> Option<String> {
        if !self.caller.may_speak_for_node(node.as_str()) {
            return Some(of_other_name(&self.caller, &format!("node {node}")).message().to_owned());
        }
        if let Some(version) = registration.info.get(&"agentVersion".into())
            && let Some(refusal) = domain::refusal_of_version("this agent", version.as_str())
        {
            return Some(refusal);
        }
        let status = self.core.status();
        // The state of another server may lack nodes, and the core redirects the agent to the leader.
        if status.leader == Some(status.id) { refuse_name(&self.core.state(), node) } else { None }
    }
}

/// The refusal of a node that is new and has an invalid name. Nodes that are known keep theirs: earlier versions accepted
/// any.
fn refuse_name(state: &State, node: &NodeName) -> Option<String> {
    if state.node_incarnations.contains_key(node) {
        return None;
    }
    check_subdomain(node.as_str()).err().map(|error| format!("{INVALID_NODE_NAME}{error}"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use domain::Event;
    use domain::id::Incarnation;

    #[test]
    fn a_new_node_needs_a_valid_name_and_a_known_one_keeps_its_own() {
        let odd = NodeName::new("Bad\u{1b}[2J name\nn9");
        let mut state = State::default();
        assert_eq!(refuse_name(&state, &NodeName::new("n1.example")), None);
        let refusal = refuse_name(&state, &odd).unwrap();
        assert!(refusal.starts_with(INVALID_NODE_NAME) && !refusal.contains(['\u{1b}', '\n']), "{refusal}");
        let registration = Registration::default();
        state.apply(&Event::NodeRegistered { node: odd.clone(), incarnation: Incarnation(1), registration });
        assert_eq!(refuse_name(&state, &odd), None);
    }
}
