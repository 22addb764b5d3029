//! StatefulSets, their rollouts and their revisions.

use std::collections::BTreeMap;

use api::convert::{rollout_of, set_revisions_to_wire};
use api::kinds::STATEFUL_SET;
use api::v1;
use domain::object::Set;
use domain::spec::ClaimTemplate;
use domain::why::{missing_classes, missing_owners, owners_without_effect};
use tonic::{Request, Response, Status};

use super::objects::{applied, changed, deleted};
use super::{Api, requests};
use crate::registry::Found;

#[derive(Clone, Debug)]
pub(super) struct StatefulSets(pub(super) Api);

impl v1::stateful_sets_server::StatefulSets for StatefulSets {
    async fn apply(
        &self,
        request: Request<v1::ApplyStatefulSetRequest>,
    ) -> Result<Response<v1::StatefulSetReply>, Status> {
        let given = given_owners(request.get_ref());
        let paths = request.get_ref().update_mask.as_ref().map_or(&[][..], |mask| &mask.paths);
        let writes_spec = paths.is_empty() || !paths.iter().all(|path| path.starts_with("metadata"));
        let outcome = self.0.execute(request, requests::apply_set).await?;
        let mut reply = applied::<v1::StatefulSetReply>(&outcome)?;
        let (state, warnings) = (&outcome.committed.state, &mut reply.get_mut().warnings);
        // The set is gone if it has lost its last finalizer.
        if let Some(set) = state.sets.get(&outcome.key) {
            warnings.extend(missing_classes(state, &set.spec));
            if writes_spec {
                warnings.extend(missing_owners(state, &outcome.key, &set.spec));
                warnings.extend(self.0.registry.template_warnings(&outcome));
            }
            // A mask cannot name owners that are only in the spelling, because its client has not seen them.
            warnings.extend(unchanged_owners(set, &given));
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
        // Clients take any warning here for a rollback that was skipped.
        reply.get_mut().warnings.clear();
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

/// For each claim template in a request, whether it has owners.
fn given_owners(request: &v1::ApplyStatefulSetRequest) -> BTreeMap<String, bool> {
    let templates = request.object.iter().flat_map(|set| &set.spec).flat_map(|spec| &spec.volume_claim_templates);
    let metadata = templates.flat_map(|template| &template.metadata);
    metadata.map(|meta| (meta.name.clone(), !meta.owner_references.is_empty())).collect()
}

/// Warnings about the claim templates that have not lost their owners, or have not got any.
fn unchanged_owners(stored: &Set, given: &BTreeMap<String, bool>) -> Vec<String> {
    let spelled = resources::with_spelled_owners(stored);
    let warning = |template: &ClaimTemplate| {
        let name = template.name.as_str();
        match given.get(name)? {
            _ if template.metadata.owners.is_empty() && spelled.contains(&&template.name) => {
                Some(owners_without_effect(&template.name))
            }
            false if !template.metadata.owners.is_empty() => Some(format!(
                "the claim template {name} keeps its owners: they cannot be removed from it, only from each claim"
            )),
            _ => None,
        }
    };
    stored.spec.claim_templates.iter().filter_map(warning).collect()
}
