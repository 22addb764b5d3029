//! The health service of gRPC. The one of the library ends the `Watch` of an unknown service, which the protocol keeps open.

use crate::engine::core::{Core, Topology};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{self, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// A request has only the name of a service, and needs no token.
const REQUEST_BYTES_MAX: usize = 4 << 10;

#[derive(Debug)]
pub(crate) struct Health(Core);

pub(crate) fn service(core: Core) -> HealthServer<Health> {
    HealthServer::new(Health(core)).max_decoding_message_size(REQUEST_BYTES_MAX)
}

/// A server is healthy while it knows the leader, because then it can serve every call. The empty name stands for all services.
fn status_of(service: &str, topology: &Topology) -> ServingStatus {
    if !service.is_empty() && !::access::rights::services().any(|known| known == service) {
        ServingStatus::ServiceUnknown
    } else if topology.leader.is_some() {
        ServingStatus::Serving
    } else {
        ServingStatus::NotServing
    }
}

#[tonic::async_trait]
impl health_server::Health for Health {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(&self, request: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        let status = status_of(&request.get_ref().service, &self.0.topology().borrow());
        if status == ServingStatus::ServiceUnknown {
            return Err(Status::not_found("this server has no such service"));
        }
        Ok(Response::new(HealthCheckResponse { status: status.into() }))
    }

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let start = (request.into_inner().service, self.0.topology(), None);
        let changes = stream::unfold(start, |(service, mut topology, sent)| async move {
            let changed = topology.wait_for(|now| Some(status_of(&service, now)) != sent);
            let status = changed.await.map(|now| status_of(&service, &now)).ok()?;
            Some((Ok(HealthCheckResponse { status: status.into() }), (service, topology, Some(status))))
        });
        Ok(Response::new(changes.boxed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::core::Latest;
    use futures_util::FutureExt as _;
    use health_server::Health as _;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_watch_sends_each_change_and_stays_open_for_an_unknown_service() {
        use ServingStatus::{NotServing, ServiceUnknown, Serving};
        let table = [
            ("", NotServing, Some(Serving)),
            ("holdfast.v1.Pods", NotServing, Some(Serving)),
            ("a", ServiceUnknown, None),
        ];
        for (service, first, with_leader) in table {
            let health = Health(Core::new(Latest::default(), Vec::new()).0);
            let request = || Request::new(HealthCheckRequest { service: service.to_owned() });
            assert_eq!(health.check(request()).await.is_err(), first == ServiceUnknown);
            let mut watch = health.watch(request()).await.unwrap().into_inner();
            let mut next = || watch.next().now_or_never().map(|open| open.unwrap().unwrap().status());
            assert_eq!([next(), next()], [Some(first), None]);
            health.0.publish_status(Arc::new(control_core::Status { leader: Some(1), ..Default::default() }));
            assert_eq!([next(), next()], [with_leader, None]);
        }
    }
}
