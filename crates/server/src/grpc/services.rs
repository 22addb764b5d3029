//! Services, which give names to pods, and their endpoints.

use super::objects::{applied, deleted};
use super::{Api, context, requests};
use crate::registry::When;
use api::convert::namespace_of;
use api::kinds::SERVICE;
use api::v1;
use domain::id::Key;
use tonic::{Request, Response, Status};

#[derive(Clone, Debug)]
pub(super) struct Services(pub(super) Api);

impl v1::services_server::Services for Services {
    async fn apply(&self, request: Request<v1::ApplyServiceRequest>) -> Result<Response<v1::ServiceReply>, Status> {
        // The change removes the objects that the warnings are about, so they are looked for before it.
        let mut warnings = Vec::new();
        if let Some(given) = request.get_ref().object.as_ref().filter(|given| has_selector(given))
            && let Some(metadata) = &given.metadata
        {
            let state = Box::pin(self.0.registry.read(&context(&request), &SERVICE, When::default())).await?;
            warnings =
                resources::replaced_by_selector(&state, &Key::new(namespace_of(&metadata.namespace), &metadata.name));
        }
        let outcome = self.0.execute(request, requests::apply_service).await?;
        let mut reply = applied::<v1::ServiceReply>(&outcome)?;
        if reply.get_ref().object.as_ref().is_some_and(has_selector) {
            reply.get_mut().warnings.extend(warnings);
        }
        Ok(reply)
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::ServiceReply>, Status> {
        self.0.get(request).await
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListServicesReply>, Status> {
        self.0.list(request).await
    }

    async fn delete(&self, request: Request<v1::DeleteRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete(&SERVICE)).await?))
    }

    async fn get_endpoints(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::EndpointsReply>, Status> {
        self.0.get(request).await
    }

    async fn list_endpoints(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::ListEndpointsReply>, Status> {
        self.0.list(request).await
    }
}

fn has_selector(service: &v1::Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| !spec.selector.is_empty())
}
