//! Services, which give names to pods, and their endpoints.

use super::objects::{changed, deleted};
use super::{Api, requests};
use api::kinds::SERVICE;
use api::v1;
use tonic::{Request, Response, Status};

#[derive(Clone, Debug)]
pub(super) struct Services(pub(super) Api);

impl v1::services_server::Services for Services {
    async fn apply(&self, request: Request<v1::ApplyServiceRequest>) -> Result<Response<v1::ServiceReply>, Status> {
        changed(&self.0.execute(request, requests::apply_service).await?)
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
