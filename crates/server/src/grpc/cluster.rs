//! The status of the cluster, and changes in bulk.

use super::{Api, VERSION, commit};
use crate::access::{caller, caller_name};
use crate::engine::forward::deadline;
use api::v1::cluster_client::ClusterClient;
use api::v1::{
    AddMemberReply, AddMemberRequest, CommitManyReply, CommitManyRequest, CommitReply, CommitRequest, ListMembersReply,
    ListMembersRequest, Member, RemoveMemberReply, RemoveMemberRequest, StatusReply, StatusRequest,
    TransferLeaderReply, TransferLeaderRequest, cluster_server,
};
use domain::State;
use domain::id::ServerId;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// How long to wait for the status of another server. After that, this server's own data is shown.
const PEER_VIEW_MAX: Duration = Duration::from_millis(500);

/// The service.
#[derive(Clone, Debug)]
pub(super) struct Cluster(pub(super) Api);

impl cluster_server::Cluster for Cluster {
    type CommitStream = ReceiverStream<Result<CommitReply, Status>>;
    type CommitManyStream = ReceiverStream<Result<CommitManyReply, Status>>;

    async fn status(&self, request: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let state = self.0.read(request.stale, until).await?;
        let mut reply = self.0.describe(&state);
        if !request.stale {
            let leader = self.0.ask_for_views(&mut reply.members).await;
            reply.nodes_connected = leader.map_or(reply.nodes_connected, |leader| leader.nodes_connected);
        }
        if !request.without_digest {
            let digest = self.0.digests.of(state).await;
            let digest =
                digest.map_err(|error| Status::internal(format!("computing the digest of the state: {error}")))?;
            reply.digest = format!("{digest:016x}");
        }
        Ok(Response::new(reply))
    }

    async fn commit(&self, request: Request<Streaming<CommitRequest>>) -> Result<Response<Self::CommitStream>, Status> {
        let caller = caller(&request);
        Ok(Response::new(commit::run(self.0.clone(), caller, request.into_inner())))
    }

    async fn commit_many(
        &self,
        request: Request<Streaming<CommitManyRequest>>,
    ) -> Result<Response<Self::CommitManyStream>, Status> {
        let caller = caller(&request);
        Ok(Response::new(commit::run_many(self.0.clone(), caller, request.into_inner())))
    }

    async fn list_members(&self, request: Request<ListMembersRequest>) -> Result<Response<ListMembersReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        Ok(Response::new(self.0.list_members(request.stale, until).await?))
    }

    async fn add_member(&self, request: Request<AddMemberRequest>) -> Result<Response<AddMemberReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        Ok(Response::new(self.0.add_member(request, caller, until).await?))
    }

    async fn remove_member(
        &self,
        request: Request<RemoveMemberRequest>,
    ) -> Result<Response<RemoveMemberReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        Ok(Response::new(self.0.remove_member(request, caller, until).await?))
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        Ok(Response::new(self.0.transfer_leader(request, until).await?))
    }
}

fn server_name(id: u64) -> String {
    ServerId(id).name()
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

impl Api {
    /// The status without the digest.
    fn describe(&self, state: &State) -> StatusReply {
        let (own, config) = (self.forward.core().status(), &self.config);
        StatusReply {
            revision: state.revision.0,
            cluster: state.cluster.to_string(),
            identity: state.identity.to_string(),
            term: own.term,
            leader: own.leader.map(server_name).unwrap_or_default(),
            answered_by: server_name(config.id),
            digest: String::new(),
            members: self.members(state),
            nodes: count(state.nodes.len()),
            nodes_ready: count(
                state
                    .nodes
                    .values()
                    .filter(|node| node.unreachable.is_none() && node.silence.is_none() && node.stall.is_none())
                    .count(),
            ),
            pods: count(state.pods.len()),
            pods_ready: count(
                state.pods.values().filter(|pod| pod.is_ready() && !state.is_on_silent_node(pod)).count(),
            ),
            warnings: self.forward.core().metrics().observed().warnings.clone(),
            pods_held: count(state.held().count()),
            version: VERSION.to_owned(),
            nodes_connected: count(own.agents),
            event_level: state.event_level.0,
        }
    }

    /// Adds the data that other servers know better, if they answer in time. Returns the status of the leader if that
    /// is another server.
    pub(super) async fn ask_for_views(&self, members: &mut [Member]) -> Option<StatusReply> {
        let mut asked = JoinSet::new();
        for peer in members.iter().map(|member| member.id).filter(|id| *id != self.config.id) {
            let Some(channel) = self.channels.get(peer) else { continue };
            asked.spawn(async move {
                let mut client = ClusterClient::new(channel);
                timeout(PEER_VIEW_MAX, client.status(StatusRequest { stale: true, without_digest: true }))
                    .await
                    .ok()?
                    .ok()
            });
        }
        let answers = asked.join_all().await;
        let mut views: Vec<StatusReply> = answers.into_iter().flatten().map(tonic::Response::into_inner).collect();
        // A server of another cluster may have the address by now.
        let own = self.forward.core().state();
        let is_own = |said: &str, own: &str| said.is_empty() || said == own;
        views.retain(|view| {
            is_own(&view.cluster, own.cluster.as_str()) && is_own(&view.identity, own.identity.as_str())
        });
        take_views(members, &views);
        views.into_iter().find(|view| view.leader == view.answered_by)
    }
}

/// Each server knows best which revision it has applied and which program it runs, and the leader which servers it reaches
/// and which entries they have.
fn take_views(members: &mut [Member], views: &[StatusReply]) {
    for view in views {
        for seen in &view.members {
            let Some(member) = members.iter_mut().find(|member| member.id == seen.id) else { continue };
            if seen.name == view.answered_by {
                member.applied = seen.applied;
                member.event_level = seen.event_level;
                member.version.clone_from(&view.version);
            }
            if view.leader == view.answered_by {
                member.matched = seen.matched;
                member.lagging = seen.lagging;
                member.reachable = seen.reachable;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_says_who_is_reached_and_each_server_speaks_for_itself() {
        let member = |id: u64, reachable, matched, applied| Member {
            id,
            name: server_name(id),
            reachable,
            matched,
            applied,
            ..Member::default()
        };
        let view = |id, members: [Member; 3]| StatusReply {
            answered_by: server_name(id),
            version: format!("0.{id}.0"),
            leader: "s2".to_owned(),
            members: members.into(),
            ..StatusReply::default()
        };
        let mut members = [member(1, true, 0, 7), member(2, false, 0, 0), member(3, true, 0, 0)];
        let leader = view(2, [member(1, false, 8, 0), member(2, true, 9, 9), member(3, false, 4, 0)]);
        let follower = view(3, [member(1, true, 0, 0), member(2, true, 0, 0), member(3, true, 0, 4)]);
        take_views(&mut members, &[leader, follower]);
        assert_eq!(members.clone().map(|member| member.reachable), [false, true, false]);
        assert_eq!(members.clone().map(|member| member.matched), [8, 9, 4]);
        assert_eq!(members.clone().map(|member| member.applied), [7, 9, 4]);
        assert_eq!(members.map(|member| member.version), ["", "0.2.0", "0.3.0"]);
    }
}
