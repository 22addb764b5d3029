//! Nodes: lists, cordons and removes them.

use super::change::Change;
use super::selector::{Filter, Page, Position};
use super::{Api, Done, name_of};
use crate::access::caller_name;
use crate::core::Core;
use crate::forward::deadline;
use api::ApiError;
use api::convert::node_to_wire;
use api::v1::{
    ConfirmRestartRequest, GetRequest, ListNodesReply, ListRequest, MarkRequest, NodeReply, NodeRequest,
    RemoveNodeReply, nodes_server,
};
use control_core::watch::Poll;
use domain::Event;
use domain::id::{NodeName, Revision};
use tonic::{Request, Response, Status};

/// The service.
#[derive(Clone, Debug)]
pub(super) struct Nodes(pub(super) Api);

fn reply(done: &Done, name: &str) -> Result<Response<NodeReply>, Status> {
    let name = NodeName::new(name);
    let node = done.state.nodes.get(&name).ok_or_else(|| ApiError::not_found("node", name.as_str()))?;
    let object = Some(node_to_wire(&done.state, &name, node));
    Ok(Response::new(NodeReply { revision: done.revision.0, object }))
}

impl nodes_server::Nodes for Nodes {
    async fn get(&self, request: Request<GetRequest>) -> Result<Response<NodeReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let name = name_of(&request.name)?;
        let state = self.0.read(request.stale, until).await?;
        reply(&Done::seen(state), name)
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListNodesReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let filter = Filter::new(&request)?;
        let state = self.0.read(request.stale, until).await?;
        let shown = state
            .nodes
            .range(NodeName::new(filter.first_name())..)
            .filter(|(_, node)| filter.selects(&node.meta.labels));
        let shown = shown.map(|(name, node)| (Position::named(name.as_str()), (name, node)));
        let Page { items, continue_token } = filter.page(shown, |(name, node)| node_to_wire(&state, name, node));
        Ok(Response::new(ListNodesReply { revision: state.revision.0, items, continue_token }))
    }

    async fn cordon(&self, request: Request<NodeRequest>) -> Result<Response<NodeReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::cordon(&request), caller, until).await?;
        reply(&done, &request.name)
    }

    async fn uncordon(&self, request: Request<NodeRequest>) -> Result<Response<NodeReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::uncordon(&request), caller, until).await?;
        reply(&done, &request.name)
    }

    async fn mark(&self, request: Request<MarkRequest>) -> Result<Response<NodeReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::mark_node(&request), caller, until).await?;
        reply(&done, &request.name)
    }

    async fn remove(&self, request: Request<NodeRequest>) -> Result<Response<RemoveNodeReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::remove_node(&request), caller, until).await?;
        let pods = given_up(self.0.forward.core(), done.revision);
        Ok(Response::new(RemoveNodeReply { revision: done.revision.0, pods }))
    }

    async fn confirm_restart(&self, request: Request<ConfirmRestartRequest>) -> Result<Response<NodeReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::confirm_restart(&request), caller, until).await?;
        reply(&done, &request.name)
    }
}

/// The pods that were removed in the batch of `revision`, if it is still in memory.
fn given_up(core: &Core, revision: Revision) -> Vec<String> {
    let Poll::Next(batches) = core.ring().poll(Revision(revision.0.saturating_sub(1))) else { return Vec::new() };
    let Some(applied) = batches.first().filter(|applied| applied.revision == revision) else { return Vec::new() };
    let removed = applied.batch.events.iter().filter_map(|event| match event {
        Event::PodRemoved { pod, .. } => Some(pod.to_string()),
        _ => None,
    });
    removed.collect()
}
