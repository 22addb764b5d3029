//! Pods, and the streams to their containers.

use super::objects::{applied, changed, deleted};
use super::stream::Replies;
use super::{Api, context, exec, logs, port_forward, requests};
use api::v1;
use tonic::{Request, Response, Status, Streaming};

#[derive(Clone, Debug)]
pub(super) struct Pods(pub(super) Api);

impl v1::pods_server::Pods for Pods {
    type AttachStream = Replies<v1::AttachReply>;
    type CopyStream = Replies<v1::CopyReply>;
    type ExecStream = Replies<v1::ExecReply>;
    type LogsStream = Replies<v1::LogsReply>;
    type PortForwardStream = Replies<v1::PortForwardReply>;

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::PodReply>, Status> {
        self.0.get(request).await
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListPodsReply>, Status> {
        self.0.list(request).await
    }

    async fn apply(&self, request: Request<v1::ApplyPodRequest>) -> Result<Response<v1::PodReply>, Status> {
        let outcome = self.0.execute(request, requests::apply_pod).await?;
        let mut reply = applied::<v1::PodReply>(&outcome)?;
        reply.get_mut().warnings.extend(self.0.registry.template_warnings(&outcome));
        reply.get_mut().warnings.extend(outcome.reference_warning());
        Ok(reply)
    }

    async fn mark(&self, request: Request<v1::MarkRequest>) -> Result<Response<v1::PodReply>, Status> {
        changed(&self.0.execute(request, requests::mark_pod).await?)
    }

    async fn delete(&self, request: Request<v1::DeletePodRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete_pod).await?))
    }

    async fn evict(&self, request: Request<v1::EvictPodRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::evict).await?))
    }

    async fn exec(&self, request: Request<Streaming<v1::ExecRequest>>) -> Result<Response<Self::ExecStream>, Status> {
        let context = context(&request);
        Ok(Response::new(exec::exec(&self.0, request.into_inner(), &context).await?))
    }

    async fn attach(
        &self,
        request: Request<Streaming<v1::AttachRequest>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let context = context(&request);
        Ok(Response::new(exec::attach(&self.0, request.into_inner(), &context).await?))
    }

    async fn copy(&self, request: Request<Streaming<v1::CopyRequest>>) -> Result<Response<Self::CopyStream>, Status> {
        let context = context(&request);
        Ok(Response::new(exec::copy(&self.0, request.into_inner(), &context).await?))
    }

    async fn port_forward(
        &self,
        request: Request<Streaming<v1::PortForwardRequest>>,
    ) -> Result<Response<Self::PortForwardStream>, Status> {
        let context = context(&request);
        Ok(Response::new(port_forward::port_forward(&self.0, request.into_inner(), &context).await?))
    }

    async fn logs(&self, request: Request<v1::LogsRequest>) -> Result<Response<Self::LogsStream>, Status> {
        Ok(Response::new(logs::logs(&self.0, request.get_ref(), &context(&request)).await?))
    }
}
