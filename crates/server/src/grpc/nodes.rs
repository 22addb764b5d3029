//! Nodes: lists, cordons and removes them.

use super::objects::changed;
use super::{Api, requests};
use crate::engine::core::Core;
use api::v1;
use control_core::watch::Poll;
use domain::Event;
use domain::id::{NodeName, Revision};
use tonic::{Request, Response, Status};

#[derive(Clone, Debug)]
pub(super) struct Nodes(pub(super) Api);

impl v1::nodes_server::Nodes for Nodes {
    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::NodeReply>, Status> {
        self.0.get(request).await
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListNodesReply>, Status> {
        self.0.list(request).await
    }

    async fn cordon(&self, request: Request<v1::NodeRequest>) -> Result<Response<v1::NodeReply>, Status> {
        changed(&self.0.execute(request, requests::cordon).await?)
    }

    async fn uncordon(&self, request: Request<v1::NodeRequest>) -> Result<Response<v1::NodeReply>, Status> {
        changed(&self.0.execute(request, requests::uncordon).await?)
    }

    async fn mark(&self, request: Request<v1::MarkRequest>) -> Result<Response<v1::NodeReply>, Status> {
        changed(&self.0.execute(request, requests::mark_node).await?)
    }

    async fn confirm_restart(
        &self,
        request: Request<v1::ConfirmRestartRequest>,
    ) -> Result<Response<v1::NodeReply>, Status> {
        let v1::ConfirmRestartRequest { name, ended_boot_id, .. } = request.get_ref().clone();
        let node = NodeName::new(&name);
        let is_proven = has_launcher_ended(name, ended_boot_id).await;
        let mut outcome = self.0.execute(request, |request| requests::confirm_restart(request, is_proven)).await?;
        outcome.warnings.extend(resources::write::restart_warnings(&outcome.committed.state, &node));
        changed(&outcome)
    }

    async fn remove(&self, request: Request<v1::NodeRequest>) -> Result<Response<v1::RemoveNodeReply>, Status> {
        let outcome = self.0.execute(request, requests::remove_node).await?;
        let revision = outcome.committed.revision;
        Ok(Response::new(v1::RemoveNodeReply {
            revision: revision.0,
            pods: removed_pods(self.0.forward.core(), revision),
            warnings: outcome.warnings,
        }))
    }
}

/// Whether the records of a local cluster prove that a boot has ended. An exit must work even if they cannot be read.
async fn has_launcher_ended(node: String, boot_id: String) -> bool {
    let read = tokio::task::spawn_blocking(move || fault_hooks::has_launcher_ended(&node, &boot_id)).await;
    read.unwrap_or_else(|error| Err(error.into())).unwrap_or_else(|error| {
        tracing::warn!(%error, "the records of the launcher cannot be read, so a restart counts as an assertion");
        false
    })
}

/// The pods that were removed in the batch of `revision`, if it is still in memory.
fn removed_pods(core: &Core, revision: Revision) -> Vec<String> {
    let Poll::Next(batches) = core.ring().poll(Revision(revision.0.saturating_sub(1))) else { return Vec::new() };
    let Some(applied) = batches.first().filter(|applied| applied.revision == revision) else { return Vec::new() };
    let removed = applied.batch.events.iter().filter_map(|event| match event {
        Event::PodRemoved { pod, .. } => Some(pod.to_string()),
        _ => None,
    });
    removed.collect()
}
