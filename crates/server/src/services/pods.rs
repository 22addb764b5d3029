//! Pods: lists, evicts and deletes them.

use super::change::Change;
use super::selector::{Filter, Page, Position};
use super::stream::Replies;
use super::{Api, delete_reply, exec, key_of, logs, port_forward};
use crate::access::caller_name;
use crate::forward::deadline;
use api::ApiError;
use api::convert::pod_to_wire;
use api::v1::{
    ApplyPodRequest, AttachReply, AttachRequest, CopyReply, CopyRequest, DeletePodRequest, DeleteReply,
    EvictPodRequest, ExecReply, ExecRequest, GetRequest, ListPodsReply, ListRequest, LogsReply, LogsRequest,
    MarkRequest, PodReply, PortForwardReply, PortForwardRequest, pods_server,
};
use tonic::{Request, Response, Status, Streaming};

/// The service.
#[derive(Clone, Debug)]
pub(super) struct Pods(pub(super) Api);

impl pods_server::Pods for Pods {
    type AttachStream = Replies<AttachReply>;
    type CopyStream = Replies<CopyReply>;
    type ExecStream = Replies<ExecReply>;
    type LogsStream = Replies<LogsReply>;
    type PortForwardStream = Replies<PortForwardReply>;

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<PodReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        let pod = state.pods.get(&key).ok_or_else(|| ApiError::not_found("pod", key.name.as_str()))?;
        let object = Some(pod_to_wire(&state, &key, pod));
        Ok(Response::new(PodReply { revision: state.revision.0, object }))
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListPodsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let filter = Filter::new(&request)?;
        let state = self.0.read(request.stale, until).await?;
        let shown =
            filter.within(state.pods_from(&filter.first_key())).filter(|(_, pod)| filter.selects(&pod.meta.labels));
        let shown = shown.map(|(key, pod)| {
            // By name alone, web-10 would come before web-2.
            let (name, number) =
                if pod.is_bare() { (key.name.as_str(), u64::MAX) } else { (pod.set.as_str(), pod.ordinal.0.into()) };
            (Position { namespace: key.namespace.as_str(), name, number }, (key, pod))
        });
        let Page { items, continue_token } = filter.page(shown, |(key, pod)| pod_to_wire(&state, key, pod));
        Ok(Response::new(ListPodsReply { revision: state.revision.0, items, continue_token }))
    }

    async fn delete(&self, request: Request<DeletePodRequest>) -> Result<Response<DeleteReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        // A pod with this name that is not being deleted is already the next one.
        let is_gone = done.state.pods.get(&key).is_none_or(|pod| pod.deletion.is_none());
        Ok(Response::new(delete_reply(&done, is_gone)))
    }

    async fn evict(&self, request: Request<EvictPodRequest>) -> Result<Response<DeleteReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        let is_gone = done.state.pods.get(&key).is_none_or(|pod| pod.deletion.is_none());
        Ok(Response::new(delete_reply(&done, is_gone)))
    }

    async fn apply(&self, request: Request<ApplyPodRequest>) -> Result<Response<PodReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        let key = super::key_of_object(request.object.as_ref().and_then(|object| object.metadata.as_ref()))?;
        let object = done.state.pods.get(&key).map(|pod| pod_to_wire(&done.state, &key, pod));
        Ok(Response::new(PodReply { revision: done.revision.0, object }))
    }

    async fn mark(&self, request: Request<MarkRequest>) -> Result<Response<PodReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let done = self.0.carry_out(Change::mark_pod(&request), caller, until).await?;
        // The pod is gone if the change removed its last finalizer.
        let object = done.state.pods.get(&key).map(|pod| pod_to_wire(&done.state, &key, pod));
        Ok(Response::new(PodReply { revision: done.revision.0, object }))
    }

    async fn exec(&self, request: Request<Streaming<ExecRequest>>) -> Result<Response<Self::ExecStream>, Status> {
        let (until, requests) = (deadline(&request), request.into_inner());
        Ok(Response::new(exec::exec(&self.0, requests, until).await?))
    }

    async fn attach(&self, request: Request<Streaming<AttachRequest>>) -> Result<Response<Self::AttachStream>, Status> {
        let (until, requests) = (deadline(&request), request.into_inner());
        Ok(Response::new(exec::attach(&self.0, requests, until).await?))
    }

    async fn copy(&self, request: Request<Streaming<CopyRequest>>) -> Result<Response<Self::CopyStream>, Status> {
        let (until, requests) = (deadline(&request), request.into_inner());
        Ok(Response::new(exec::copy(&self.0, requests, until).await?))
    }

    async fn port_forward(
        &self,
        request: Request<Streaming<PortForwardRequest>>,
    ) -> Result<Response<Self::PortForwardStream>, Status> {
        let (until, requests) = (deadline(&request), request.into_inner());
        Ok(Response::new(port_forward::port_forward(&self.0, requests, until).await?))
    }

    async fn logs(&self, request: Request<LogsRequest>) -> Result<Response<Self::LogsStream>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        Ok(Response::new(logs::logs(&self.0, &request, until).await?))
    }
}
