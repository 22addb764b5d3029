//! Disruption budgets.

use super::objects::{applied, deleted};
use super::{Api, requests};
use api::kinds::BUDGET;
use api::v1;
use tonic::{Request, Response, Status};

#[derive(Clone, Debug)]
pub(super) struct Disruptions(pub(super) Api);

impl v1::disruptions_server::Disruptions for Disruptions {
    async fn apply(&self, request: Request<v1::ApplyBudgetRequest>) -> Result<Response<v1::BudgetReply>, Status> {
        applied::<v1::BudgetReply>(&self.0.execute(request, requests::apply_budget).await?)
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::BudgetReply>, Status> {
        self.0.get(request).await
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListBudgetsReply>, Status> {
        self.0.list(request).await
    }

    async fn delete(&self, request: Request<v1::DeleteRequest>) -> Result<Response<v1::DeleteReply>, Status> {
        Ok(deleted(&self.0.execute(request, requests::delete(&BUDGET)).await?))
    }
}
