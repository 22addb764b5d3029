//! Relays the session and the tunnels of an agent that cannot reach the leader. The follower authenticates the agent, and passes
//! its frames on unread. The leader serves them with the rights of that agent.

use super::{AgentService, FRAMES_MAX, Frames};
use crate::access::caller;
use crate::engine::forward::unless_replaced;
use ::access::{Caller, Fingerprint, Grant, Role};
use api::ApiError;
use api::internal::relay_client::RelayClient;
use api::internal::relay_server::Relay;
use api::internal::{AgentFrame, HeartbeatReply, NodeHeartbeats, RelayedCaller, ServerFrame, TunnelFrame};
use prost::Message as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};

/// The metadata with the [`RelayedCaller`].
const CALLER_METADATA: &str = "holdfast-relayed-caller-bin";

impl AgentService {
    /// Relays a session until either side ends it, or another server leads.
    pub(super) async fn relay_session(
        &self,
        leader: u64,
        request: Request<Streaming<AgentFrame>>,
    ) -> Result<Frames<ServerFrame>, Status> {
        let channel = self.relays.get(leader).ok_or_else(|| ApiError::not_leader(Some(leader)))?;
        let mut client = RelayClient::new(channel).max_decoding_message_size(api::cluster::SERVER_FRAME_BYTES_MAX);
        let opened = unless_replaced(leader, self.core.topology(), client.connect(self.on_behalf(request))).await;
        let mut from_leader = opened.ok_or_else(|| ApiError::not_leader(None))??.into_inner();
        tracing::debug!(leader, "relaying the session of an agent");
        let (to_agent, frames) = mpsc::channel(FRAMES_MAX);
        let passing = async move {
            // An agent that reads too slowly is disconnected, because all sessions share the connection to the leader.
            while let Some(frame) = from_leader.next().await
                && to_agent.try_send(frame).is_ok()
            {}
        };
        tokio::spawn(unless_replaced(leader, self.core.topology(), passing));
        Ok(Box::pin(ReceiverStream::new(frames)))
    }

    /// Relays a tunnel over a connection of its own, so that its backpressure delays no other.
    pub(super) async fn relay_tunnel(
        &self,
        leader: u64,
        request: Request<Streaming<TunnelFrame>>,
    ) -> Result<Frames<TunnelFrame>, Status> {
        let permit = self.tunnels.permit()?;
        let channel = self.relays.connect(leader).await.ok_or_else(|| ApiError::not_leader(Some(leader)))?;
        let mut client = RelayClient::new(channel).max_decoding_message_size(super::MESSAGE_BYTES_MAX);
        let from_leader = client.tunnel(self.on_behalf(request)).await?.into_inner();
        Ok(Box::pin(from_leader.map(move |frame| {
            let _held = &permit;
            frame
        })))
    }

    /// The call to the leader that continues the call of an agent.
    fn on_behalf<T: Send + 'static>(
        &self,
        request: Request<Streaming<T>>,
    ) -> Request<impl Stream<Item = T> + Send + use<T>> {
        let relayed = describe(caller(&request), request.extensions().get());
        let mut call = self.relays.call(request.into_inner().map_while(Result::ok));
        call.metadata_mut().insert_bin(CALLER_METADATA, MetadataValue::from_bytes(&relayed.encode_to_vec()));
        call
    }

    /// Replaces the follower by its agent as the caller of a request.
    fn impersonate<T>(&self, mut request: Request<T>) -> Result<Request<T>, Status> {
        self.addresses.check_cluster(&request)?;
        let bytes = request.metadata().get_bin(CALLER_METADATA).and_then(|value| value.to_bytes().ok());
        let relayed = bytes.and_then(|bytes| RelayedCaller::decode(bytes).ok());
        let relayed = relayed.ok_or_else(|| ApiError::invalid(CALLER_METADATA, "must name the agent"))?;
        let extensions = request.extensions_mut();
        extensions.remove::<Fingerprint>();
        if let Ok(signer) = relayed.authority.parse::<Fingerprint>() {
            extensions.insert(signer);
        }
        extensions.insert(restore(relayed, self.guard.is_closed()));
        Ok(request)
    }
}

impl Relay for AgentService {
    type ConnectStream = Frames<ServerFrame>;
    type TunnelStream = Frames<TunnelFrame>;

    async fn connect(&self, request: Request<Streaming<AgentFrame>>) -> Result<Response<Self::ConnectStream>, Status> {
        self.accept_session(self.impersonate(request)?).await.map(Response::new)
    }

    async fn tunnel(&self, request: Request<Streaming<TunnelFrame>>) -> Result<Response<Self::TunnelStream>, Status> {
        self.accept_tunnel(self.impersonate(request)?).await.map(Response::new)
    }

    async fn heartbeats(&self, request: Request<NodeHeartbeats>) -> Result<Response<HeartbeatReply>, Status> {
        self.addresses.check_cluster(&request)?;
        self.fallback.on_peer(request.into_inner())?;
        Ok(Response::new(HeartbeatReply {}))
    }
}

fn describe(caller: Caller, signer: Option<&Fingerprint>) -> RelayedCaller {
    let nobody = RelayedCaller::default();
    match caller {
        Caller::Holder(grant) => {
            RelayedCaller { node: grant.name, authority: signer.map(ToString::to_string).unwrap_or_default(), ..nobody }
        }
        Caller::User { user } => RelayedCaller { user: Some(user), is_trusted: true, ..nobody },
        Caller::Anybody { user } | Caller::Unknown { user } => RelayedCaller { user, ..nobody },
        Caller::Permitted(_) => nobody,
    }
}

/// `is_closed`: this server requires tokens. The follower may not know that yet.
fn restore(RelayedCaller { node, user, is_trusted, .. }: RelayedCaller, is_closed: bool) -> Caller {
    match user {
        _ if !node.is_empty() => Caller::Holder(Grant { role: Role::Node, name: node, number: 0, expires_at_s: 0 }),
        Some(user) if is_trusted => Caller::User { user },
        _ if is_closed => Caller::Unknown { user },
        _ => Caller::Anybody { user },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relay_gives_an_agent_no_further_rights() {
        let holder = Caller::Holder(Grant { role: Role::Node, name: "n7".to_owned(), number: 3, expires_at_s: 0 });
        for (caller, is_closed, expected) in [
            (holder, false, [true, false]),
            (Caller::User { user: 1_000 }, true, [true, true]),
            (Caller::Anybody { user: Some(1_000) }, false, [true, true]),
            (Caller::Anybody { user: Some(1_000) }, true, [false, false]),
        ] {
            let restored = restore(describe(caller.clone(), None), is_closed);
            assert_eq!(restored.to_string(), caller.to_string());
            assert_eq!(["n7", "n8"].map(|node| restored.may_speak_for_node(node)), expected, "{caller:?}");
        }
    }
}
