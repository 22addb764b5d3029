//! StatefulSets, their rollouts and their revisions.

use super::objects::{applied, changed, deleted};
use super::{Api, requests, rollout_of};
use crate::registry::Found;
use api::convert::set_revisions_to_wire;
use api::kinds::STATEFUL_SET;
use api::v1;
use domain::why::{missing_classes, missing_owners};
use tonic::{Request, Response, Status};

#[derive(Clone, Debug)]
pub(super) struct StatefulSets(pub(super) Api);

impl v1::stateful_sets_server::StatefulSets for StatefulSets {
    async fn apply(
        &self,
        request: Request<v1::ApplyStatefulSetRequest>,
    ) -> Result<Response<v1::StatefulSetReply>, Status> {
        let unowned = claim_templates_without_owners(request.get_ref());
        let outcome = self.0.execute(request, requests::apply_set).await?;
        let mut reply = applied::<v1::StatefulSetReply>(&outcome, |reply| &mut reply.warnings)?;
        let (state, warnings) = (&outcome.committed.state, &mut reply.get_mut().warnings);
        // The set is gone if it has lost its last finalizer.
        if let Some(set) = state.sets.get(&outcome.key) {
            warnings.extend(missing_classes(state, &set.spec));
            warnings.extend(missing_owners(state, &outcome.key, &set.spec));
            let owned = set.spec.claim_templates.iter().filter(|template| !template.metadata.owners.is_empty());
            let kept = owned.filter(|template| unowned.iter().any(|name| name == template.name.as_str()));
            warnings.extend(kept.map(|template| {
                format!(
                    "the claim template {} keeps its owners: they cannot be removed from it, only from each claim",
                    template.name
                )
            }));
        }
        Ok(reply)
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::StatefulSetReply>, Status> {
        self.0.get(request).await
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListStatefulSetsReply>, Status> {
        self.0.list(request).await
    }

    async fn scale(
        &self,
        request: Request<v1::ScaleStatefulSetRequest>,
    ) -> Result<Response<v1::StatefulSetReply>, Status> {
        changed(&self.0.execute(request, requests::scale).await?)
    }

    async fn set_image(&self, request: Request<v1::SetImageRequest>) -> Result<Response<v1::StatefulSetReply>, Status> {
        changed(&self.0.execute(request, requests::set_image).await?)
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteStatefulSetRequest>,
    ) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete_set).await?))
    }

    async fn rollout_status(
        &self,
        request: Request<v1::GetRequest>,
    ) -> Result<Response<v1::RolloutStatusReply>, Status> {
        let Found { state, record } = self.0.find(&STATEFUL_SET, &request).await?;
        Ok(Response::new(rollout_of(&state, &record.key, &state.sets[&record.key])))
    }

    async fn rollout_history(
        &self,
        request: Request<v1::GetRequest>,
    ) -> Result<Response<v1::ListRevisionsReply>, Status> {
        let Found { state, record } = self.0.find(&STATEFUL_SET, &request).await?;
        let items = set_revisions_to_wire(&state, &record.key, &state.sets[&record.key]);
        Ok(Response::new(v1::ListRevisionsReply { revision: state.revision.0, items, continue_token: String::new() }))
    }

    async fn rollout_undo(
        &self,
        request: Request<v1::RolloutUndoRequest>,
    ) -> Result<Response<v1::StatefulSetReply>, Status> {
        let outcome = self.0.execute(request, requests::undo).await?;
        let mut reply = changed::<v1::StatefulSetReply>(&outcome)?;
        if !outcome.committed.changed {
            reply.get_mut().warnings.push("the set already has this template".to_owned());
        }
        Ok(reply)
    }

    async fn restart(&self, request: Request<v1::RolloutRequest>) -> Result<Response<v1::StatefulSetReply>, Status> {
        changed(&self.0.execute(request, requests::restart).await?)
    }

    async fn pause(&self, request: Request<v1::RolloutRequest>) -> Result<Response<v1::StatefulSetReply>, Status> {
        changed(&self.0.execute(request, requests::pause(true)).await?)
    }

    async fn resume(&self, request: Request<v1::RolloutRequest>) -> Result<Response<v1::StatefulSetReply>, Status> {
        changed(&self.0.execute(request, requests::pause(false)).await?)
    }

    async fn get_revision(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::RevisionReply>, Status> {
        self.0.get(request).await
    }

    async fn list_revisions(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::ListRevisionsReply>, Status> {
        self.0.list(request).await
    }
}

/// The names of those in a request.
fn claim_templates_without_owners(request: &v1::ApplyStatefulSetRequest) -> Vec<String> {
    let templates = request.object.iter().flat_map(|set| &set.spec).flat_map(|spec| &spec.volume_claim_templates);
    let unowned = templates.flat_map(|template| &template.metadata).filter(|meta| meta.owner_references.is_empty());
    unowned.map(|meta| meta.name.clone()).collect()
}
