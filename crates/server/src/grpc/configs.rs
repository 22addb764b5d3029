//! Config maps and secrets.

use super::objects::{applied, deleted};
use super::{Api, requests};
use api::kinds::{CONFIG_MAP, SECRET};
use api::v1;
use tonic::{Request, Response, Status};

#[derive(Clone, Debug)]
pub(super) struct Configs(pub(super) Api);

impl v1::configs_server::Configs for Configs {
    async fn apply_config_map(
        &self,
        request: Request<v1::ApplyConfigMapRequest>,
    ) -> Result<Response<v1::ConfigMapReply>, Status> {
        applied::<v1::ConfigMapReply>(&self.0.execute(request, requests::apply_config_map).await?)
    }

    async fn get_config_map(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::ConfigMapReply>, Status> {
        self.0.get(request).await
    }

    async fn list_config_maps(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::ListConfigMapsReply>, Status> {
        self.0.list(request).await
    }

    async fn delete_config_map(
        &self,
        request: Request<v1::DeleteRequest>,
    ) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete(&CONFIG_MAP)).await?))
    }

    async fn apply_secret(
        &self,
        request: Request<v1::ApplySecretRequest>,
    ) -> Result<Response<v1::SecretReply>, Status> {
        applied::<v1::SecretReply>(&self.0.execute(request, requests::apply_secret).await?)
    }

    async fn get_secret(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::SecretReply>, Status> {
        self.0.get(request).await
    }

    async fn list_secrets(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListSecretsReply>, Status> {
        self.0.list(request).await
    }

    async fn delete_secret(&self, request: Request<v1::DeleteRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete(&SECRET)).await?))
    }
}
