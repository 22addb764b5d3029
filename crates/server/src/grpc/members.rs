//! The servers of the control plane: lists, adds and removes them, and transfers the leadership. The rules are in the
//! domain.

use super::{Api, VERSION};
use crate::engine::core::{CoreResponse, call_error};
use crate::engine::forward::Backoff;
use crate::registry::name_of;
use api::ApiError;
use api::v1::cluster_client::ClusterClient;
use api::v1::{
    AddMemberReply, AddMemberRequest, ListMembersReply, Member, RemoveMemberReply, RemoveMemberRequest,
    TransferLeaderReply, TransferLeaderRequest,
};
use domain::id::{Name, ServerId};
use domain::{Command, EventLevel, Rejection, State};
use tokio::time::{Instant, timeout_at};

/// The number of a server by its name.
fn server_of(name: &str) -> Result<ServerId, ApiError> {
    let id = name_of(name)?.strip_prefix('s').and_then(|number| number.parse().ok());
    let id = id.map(ServerId).filter(|id| id.name() == name);
    id.ok_or_else(|| ApiError::not_found("server", name))
}

impl Api {
    /// The servers as this one sees them.
    pub(super) fn members(&self, state: &State) -> Vec<Member> {
        let own = self.forward.core().status();
        let member = |id: u64| Member {
            id,
            name: ServerId(id).name(),
            address: state.servers.get(&ServerId(id)).map(|server| server.address.to_string()).unwrap_or_default(),
            given_name: state.servers.get(&ServerId(id)).map(|server| server.name.to_string()).unwrap_or_default(),
            leader: own.leader == Some(id),
            reachable: id == self.config.id || own.reachable.contains(&id),
            matched: own.matched.get(&id).copied().unwrap_or_default(),
            applied: if id == self.config.id { own.applied } else { 0 },
            learner: own.learners.contains(&id),
            lagging: own.lagging.contains(&id),
            version: if id == self.config.id { VERSION.to_owned() } else { String::new() },
            event_level: if id == self.config.id { self.config.event_level.0 } else { 0 },
        };
        let mut ids: Vec<u64> = own.voters.iter().chain(&own.learners).copied().collect();
        ids.sort_unstable();
        ids.into_iter().map(member).collect()
    }

    pub(super) async fn list_members(&self, stale: bool, until: Instant) -> Result<ListMembersReply, ApiError> {
        let state = self.read(stale, until).await?;
        let mut members = self.members(&state);
        if !stale {
            self.ask_for_views(&mut members).await;
        }
        Ok(ListMembersReply {
            revision: state.revision.0,
            cluster: state.cluster.to_string(),
            members,
            last_id: state.last_server.0,
        })
    }

    pub(crate) async fn add_member(
        &self,
        request: AddMemberRequest,
        caller: Name,
        until: Instant,
    ) -> Result<AddMemberReply, ApiError> {
        let level = self.forward.core().state().event_level;
        if EventLevel(request.event_level) < level {
            // It could not apply the log.
            return Err(Rejection::ServersOutdated { version: level.version() }.into());
        }
        let server = (request.id != 0).then_some(ServerId(request.id));
        let address = request.address.as_str();
        let command = Command::AddServer { server, address: address.into() };
        let done = self.registry.submit(&request.request_id, command, caller, until).await?;
        // A retry finds it by its address, too.
        let added = done.state.servers.iter().find(|(_, server)| server.address.as_str() == address);
        let (id, _) = added.ok_or_else(|| ApiError::not_found("server", &format!("at {address}")))?;
        Ok(AddMemberReply {
            revision: done.revision.0,
            id: id.0,
            cluster: done.state.cluster.to_string(),
            founders: done.state.founders.iter().map(|founder| founder.0).collect(),
            members: self.members(&done.state),
        })
    }

    pub(super) async fn remove_member(
        &self,
        request: RemoveMemberRequest,
        caller: Name,
        until: Instant,
    ) -> Result<RemoveMemberReply, ApiError> {
        let command = Command::RemoveServer { server: server_of(&request.name)? };
        let done = self.registry.submit(&request.request_id, command, caller, until).await?;
        Ok(RemoveMemberReply { revision: done.revision.0 })
    }

    /// Asks the leader to transfer its leadership.
    pub(super) async fn transfer_leader(
        &self,
        request: TransferLeaderRequest,
        until: Instant,
    ) -> Result<TransferLeaderReply, ApiError> {
        let to = if request.to.is_empty() { None } else { Some(server_of(&request.to)?.0) };
        let core = self.forward.core();
        let mut backoff = Backoff::new(until);
        loop {
            let leader = match core.transfer(to).await? {
                CoreResponse::Done(_) => {
                    let leader = core.status().leader.map(|id| ServerId(id).name()).unwrap_or_default();
                    return Ok(TransferLeaderReply { leader });
                }
                CoreResponse::Failed(error) => return Err(call_error(error)),
                CoreResponse::NotLeader { leader } => leader,
                CoreResponse::State(_) => return Err(ApiError::internal("a handover was answered like a read")),
            };
            let other = leader.filter(|leader| *leader != self.config.id).and_then(|leader| self.channels.get(leader));
            if let Some(channel) = other {
                // The leader is asked once; its answer is final.
                let mut client = ClusterClient::new(channel);
                let call = client.transfer_leader(request.clone());
                let answer = timeout_at(until, call).await;
                let text = "the leader did not respond: it may or may not have transferred the leadership";
                let answer = answer.map_err(|_| ApiError::new(api::reason::OUTCOME_UNKNOWN, text))?;
                return answer.map(tonic::Response::into_inner).map_err(|status| ApiError::from_status(&status));
            }
            if !backoff.wait().await {
                return Err(ApiError::not_leader(leader));
            }
        }
    }
}
