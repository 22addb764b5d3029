//! Disruption budgets.

use super::change::{Change, Deleted};
use super::selector::{Filter, Page, Position};
use super::{Api, Done, delete_reply, key_of, key_of_object};
use crate::access::caller_name;
use crate::forward::deadline;
use api::ApiError;
use api::convert::budget_to_wire;
use api::v1::{
    ApplyBudgetRequest, BudgetReply, DeleteReply, DeleteRequest, GetRequest, ListBudgetsReply, ListRequest,
    disruptions_server,
};
use domain::id::Key;
use tonic::{Request, Response, Status};

/// The service.
#[derive(Clone, Debug)]
pub(super) struct Disruptions(pub(super) Api);

fn reply(done: &Done, key: &Key) -> Result<Response<BudgetReply>, Status> {
    let budget =
        done.state.budgets.get(key).ok_or_else(|| ApiError::not_found("poddisruptionbudget", key.name.as_str()))?;
    let object = Some(budget_to_wire(&done.state, key, budget));
    Ok(Response::new(BudgetReply { revision: done.revision.0, object }))
}

impl disruptions_server::Disruptions for Disruptions {
    async fn apply(&self, request: Request<ApplyBudgetRequest>) -> Result<Response<BudgetReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = self.0.carry_out(Change::try_from(&request), caller, until).await?;
        reply(&done, &key_of_object(request.object.as_ref().and_then(|object| object.metadata.as_ref()))?)
    }

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<BudgetReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let state = self.0.read(request.stale, until).await?;
        reply(&Done::seen(state), &key)
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListBudgetsReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let filter = Filter::new(&request)?;
        let state = self.0.read(request.stale, until).await?;
        let shown = filter
            .within(state.budgets.range(filter.first_key()..))
            .filter(|(_, budget)| filter.selects(&budget.meta.labels));
        let shown = shown.map(|(key, budget)| (Position::of(key), (key, budget)));
        let Page { items, continue_token } = filter.page(shown, |(key, budget)| budget_to_wire(&state, key, budget));
        Ok(Response::new(ListBudgetsReply { revision: state.revision.0, items, continue_token }))
    }

    async fn delete(&self, request: Request<DeleteRequest>) -> Result<Response<DeleteReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let key = key_of(&request.namespace, &request.name)?;
        let done = self.0.carry_out(Change::delete(Deleted::Budget, &request), caller, until).await?;
        Ok(Response::new(delete_reply(&done, !done.state.budgets.contains_key(&key))))
    }
}
