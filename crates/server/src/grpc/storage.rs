//! Claims, volumes, classes and attachments.

use super::objects::{applied, deleted};
use super::{Api, requests};
use crate::agents::tunnels::Piece;
use crate::engine::forward::deadline;
use crate::registry::Found;
use api::internal::tunnel_request::What;
use api::internal::{TunnelRequest, Usage, UsageWish};
use api::kinds::{CLAIM, CLASS, VOLUME};
use api::{ApiError, v1};
use domain::State;
use domain::id::Key;
use prost::Message as _;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

#[derive(Clone, Debug)]
pub(super) struct Storage(pub(super) Api);

impl v1::storage_server::Storage for Storage {
    async fn apply_claim(&self, request: Request<v1::ApplyClaimRequest>) -> Result<Response<v1::ClaimReply>, Status> {
        applied::<v1::ClaimReply>(&self.0.execute(request, requests::apply_claim).await?)
    }

    async fn get_claim(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::ClaimReply>, Status> {
        self.0.get(request).await
    }

    async fn list_claims(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListClaimsReply>, Status> {
        self.0.list(request).await
    }

    async fn delete_claim(&self, request: Request<v1::DeleteRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete(&CLAIM)).await?))
    }

    async fn apply_volume(
        &self,
        request: Request<v1::ApplyVolumeRequest>,
    ) -> Result<Response<v1::VolumeReply>, Status> {
        applied::<v1::VolumeReply>(&self.0.execute(request, requests::apply_volume).await?)
    }

    async fn get_volume(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::VolumeReply>, Status> {
        self.0.get(request).await
    }

    async fn list_volumes(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListVolumesReply>, Status> {
        self.0.list(request).await
    }

    async fn delete_volume(&self, request: Request<v1::DeleteRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete(&VOLUME)).await?))
    }

    async fn apply_class(&self, request: Request<v1::ApplyClassRequest>) -> Result<Response<v1::ClassReply>, Status> {
        applied::<v1::ClassReply>(&self.0.execute(request, requests::apply_class).await?)
    }

    async fn get_class(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::ClassReply>, Status> {
        self.0.get(request).await
    }

    async fn list_classes(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListClassesReply>, Status> {
        self.0.list(request).await
    }

    async fn delete_class(&self, request: Request<v1::DeleteRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete(&CLASS)).await?))
    }

    async fn get_attachment(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::AttachmentReply>, Status> {
        self.0.get(request).await
    }

    async fn list_attachments(
        &self,
        request: Request<v1::ListRequest>,
    ) -> Result<Response<v1::ListAttachmentsReply>, Status> {
        self.0.list(request).await
    }

    async fn get_claim_usage(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::ClaimUsageReply>, Status> {
        if request.get_ref().at.is_some() {
            return Err(ApiError::invalid("at", "must be absent, because the usage of the past is not recorded").into());
        }
        let Found { state, record } = self.0.find(&CLAIM, &request).await?;
        Ok(Response::new(usage(&self.0, &state, &record.key, deadline(&request)).await?))
    }
}

/// Asks a node that has the volume how full it is, because only such a node can measure it.
async fn usage(api: &Api, state: &State, key: &Key, until: Instant) -> Result<v1::ClaimUsageReply, ApiError> {
    let claim = &state.claims[key];
    let volume = claim.volume.as_ref().and_then(|name| state.volumes.get(name));
    let attached = volume.and_then(|volume| {
        let (node, _) = volume.attachments.iter().find(|(_, attachment)| attachment.is_attached)?;
        Some((volume, node))
    });
    let Some((volume, node)) = attached else {
        let text = format!("the volume of claim {} is not attached to a node", key.name);
        return Err(ApiError::new(api::reason::NOT_ATTACHED, text));
    };
    let wish = UsageWish {
        driver: volume.spec.driver.to_string(),
        handle: volume.spec.handle_for_nodes().to_string(),
        capacity_bytes: volume.spec.capacity_bytes,
    };
    let (node, what) = (node.to_string(), Some(What::Usage(wish)));
    let request = TunnelRequest { node: node.clone(), what, ..TunnelRequest::default() };
    let mut tunnel = api.tunnels.open(request, until).await?;
    let late =
        |_| ApiError::new(api::reason::DEADLINE_EXCEEDED, format!("node {node} did not measure the volume in time"));
    let mut usage = Usage::default();
    loop {
        match tokio::time::timeout_at(until, tunnel.next()).await.map_err(late)?? {
            Piece::Data(data) => {
                usage = Usage::decode(data)
                    .map_err(|error| ApiError::internal(format!("reading the reply of the node: {error}")))?;
            }
            Piece::Errors(_) | Piece::DataEnd | Piece::Gap(_) | Piece::LogPosition(_) => {}
            Piece::End { .. } => break,
        }
    }
    let Usage { capacity_bytes, used_bytes, available_bytes } = usage;
    Ok(v1::ClaimUsageReply { node, capacity_bytes, used_bytes, available_bytes })
}
