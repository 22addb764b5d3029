//! Services, which give names to pods.

use super::change::{Change, Deleted};
use super::selector::{Filter, Page, Position};
use super::{Api, Done, delete_reply, key_of, key_of_object};
use crate::access::caller_name;
use crate::forward::deadline;
use api::ApiError;
use api::convert::{endpoints_to_wire, service_to_wire};
use api::v1::{
    ApplyServiceRequest, DeleteReply, DeleteRequest, EndpointsReply, GetRequest, ListEndpointsReply, ListRequest,
    ListServicesReply, ServiceReply, services_server,
};
use domain::id::Key;
use domain::names::NamedService;
use tonic::{Request, Response, Status};

/// The service.
#[derive(Clone, Debug)]
pub(super) struct Services(pub(super) Api);

fn reply(done: &Done, key: &Key) -> Result<Response<ServiceReply>, Status> {
    let service = done.state.services.get(key).ok_or_else(|| ApiError::not_found("service", key.name.as_str()))?;
    let object = Some(service_to_wire(&done.state, key, service));
    Ok(Response::new(ServiceReply { revision: done.revision.0, object }))
}

impl services_server::Services for Services {
    async fn apply(&self, request: Request<ApplyServiceRequest>) -> Result<Response<ServiceReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        reply(&done, &key_of_object(request.object.as_ref().and_then(|object| object.metadata.as_ref()))?)
    }

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<ServiceReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        reply(&Done::seen(state), &key)
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListServicesReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let filter = Filter::new(&request)?;
        let state = self.0.read(request.stale, until).await?;
        let shown = filter
            .within(state.services.range(filter.first_key()..))
            .filter(|(_, service)| filter.selects(&service.meta.labels));
        let shown = shown.map(|(key, service)| (Position::of(key), (key, service)));
        let Page { items, continue_token } = filter.page(shown, |(key, service)| service_to_wire(&state, key, service));
        Ok(Response::new(ListServicesReply { revision: state.revision.0, items, continue_token }))
    }

    async fn get_endpoints(&self, request: Request<GetRequest>) -> Result<Response<EndpointsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        let service = state.services.get(&key).ok_or_else(|| ApiError::not_found("endpoints", key.name.as_str()))?;
        let object = Some(endpoints_to_wire(&state, &key, service, &NamedService::of(&state, &key, service)));
        Ok(Response::new(EndpointsReply { revision: state.revision.0, object }))
    }

    async fn list_endpoints(&self, request: Request<ListRequest>) -> Result<Response<ListEndpointsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let filter = Filter::new(&request)?;
        let state = self.0.read(request.stale, until).await?;
        let shown = filter
            .within(state.services.range(filter.first_key()..))
            .filter(|(_, service)| filter.selects(&service.meta.labels));
        let shown = shown.map(|(key, service)| (Position::of(key), (key, service)));
        let Page { items, continue_token } = filter.page(shown, |(key, service)| {
            endpoints_to_wire(&state, key, service, &NamedService::of(&state, key, service))
        });
        Ok(Response::new(ListEndpointsReply { revision: state.revision.0, items, continue_token }))
    }

    async fn delete(&self, request: Request<DeleteRequest>) -> Result<Response<DeleteReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let done = self.0.carry_out(Change::delete(Deleted::Service, &request), caller, until).await?;
        Ok(Response::new(delete_reply(&done, !done.state.services.contains_key(&key))))
    }
}
