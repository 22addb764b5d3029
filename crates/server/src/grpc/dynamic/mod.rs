//! The service `Objects`: every kind of the Kubernetes API, as JSON. The crate `resources` makes the JSON, as it does for that API.

mod read;
mod render;
mod watch;
mod write;

use super::stream::Replies;
use super::{Api, context};
use crate::engine::long_work::make_room;
use crate::registry::{Context, Registry, key_of};
use api::ApiError;
use api::kinds::Verb;
use api::v1;
use domain::id::Key;
use resources::Resource;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The service.
#[derive(Clone, Debug)]
pub(super) struct Objects(pub(super) Api);

impl v1::objects_server::Objects for Objects {
    type WatchStream = Replies<v1::WatchObjectsReply>;

    async fn list_kinds(&self, request: Request<v1::ListKindsRequest>) -> Result<Response<v1::ListKindsReply>, Status> {
        Ok(Response::new(read::kinds(&self.0.registry, &context(&request), request.get_ref()).await?))
    }

    async fn get(&self, request: Request<v1::GetObjectRequest>) -> Result<Response<v1::GetObjectReply>, Status> {
        Ok(Response::new(read::get(&self.0.registry, &context(&request), request.get_ref()).await?))
    }

    async fn list(&self, request: Request<v1::ListObjectsRequest>) -> Result<Response<v1::ListObjectsReply>, Status> {
        Ok(Response::new(read::list(&self.0.registry, &context(&request), request.get_ref()).await?))
    }

    async fn watch(&self, request: Request<v1::WatchObjectsRequest>) -> Result<Response<Self::WatchStream>, Status> {
        Ok(Response::new(watch::start(&self.0.registry, &context(&request), request.get_ref()).await?))
    }

    async fn apply(&self, request: Request<v1::ApplyObjectRequest>) -> Result<Response<v1::ChangeObjectReply>, Status> {
        Ok(Response::new(write::apply(&self.0.registry, &context(&request), request.into_inner()).await?))
    }

    async fn patch(&self, request: Request<v1::PatchObjectRequest>) -> Result<Response<v1::ChangeObjectReply>, Status> {
        Ok(Response::new(write::patch(&self.0.registry, &context(&request), request.into_inner()).await?))
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteObjectRequest>,
    ) -> Result<Response<v1::DeleteObjectReply>, Status> {
        Ok(Response::new(write::delete(&self.0.registry, &context(&request), request.into_inner()).await?))
    }
}

/// The resource that a request names.
async fn resource_of(
    registry: &Registry,
    context: &Context,
    verb: Verb,
    (api_version, kind): (&str, &str),
) -> Result<Arc<Resource>, ApiError> {
    if let Some(resource) = Resource::of_kind(api_version, kind) {
        return Ok(Arc::clone(resource));
    }
    let custom = registry.custom(!verb.is_read_only(), context.deadline, |all, state| {
        make_room(|| all.of_kind(state, api_version, kind))
    });
    custom.await?.ok_or_else(|| not_served(api_version, kind))
}

fn not_served(api_version: &str, kind: &str) -> ApiError {
    ApiError::invalid("kind", &format!("the cluster does not serve {kind:?} of {api_version:?}"))
}

/// The key that a request names. The namespace of a kind without namespaces is ignored.
fn key_in(resource: &Resource, namespace: &str, name: &str) -> Result<Key, ApiError> {
    let key = key_of(namespace, name)?;
    Ok(if resource.is_namespaced() { key } else { Key::cluster_wide(name) })
}
