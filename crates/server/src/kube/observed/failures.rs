//! `fault fail`: lets one request fail as kube-apiserver could.

use api::patch::PatchKind;
use api::{ApiError, reason};
use fault_hooks::{AccountFault, AccountRule, FailedResponse};
use hyper::StatusCode;
use resources::write::{Content, Part, Write};
use serde_json::{Value, json};

use super::{Observed, or_warn, rules_for};
use crate::kube::failure::Failure;
use crate::kube::{Call, Request, Response};
use crate::registry::{Context, WriteError};

const MESSAGE: &str = "a fault has failed this request";
/// Setting and removing this annotation gives an object a new version.
const CONFLICT_ANNOTATION: &str = "holdfast.dev/conflict";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    BeforeEffect,
    AfterEffect,
}

impl Observed {
    /// Serves a request, and replaces its response if a failure hits it.
    pub(super) async fn route_or_fail(&self, call: Call, request: &mut Request) -> Result<Response, Failure> {
        let verb = self.lock().verb.clone();
        // These have no single write that could be tried first.
        if ["get", "list", "deletecollection"].contains(&verb.as_str())
            && let Some(failure) = self.count_for_failures(Phase::BeforeEffect).and_then(status_of)
        {
            return Err(failure);
        }
        let result = call.route(request).await;
        if self.lock().is_change {
            self.count_for_failures(Phase::AfterEffect);
        }
        self.failure.get().copied().and_then(status_of).map_or(result, Err)
    }

    /// The failures that wait for requests like this one.
    fn failures(&self, phase: Phase) -> Vec<(AccountRule, FailedResponse)> {
        let own = self.lock();
        let waiting = |rule: AccountRule| {
            let AccountFault::Fail { ref request, response, .. } = rule.fault else { return None };
            let is_possible = match response {
                FailedResponse::Conflict => phase == Phase::BeforeEffect && own.is_conditional,
                FailedResponse::TooManyRequests | FailedResponse::InternalError => phase == Phase::BeforeEffect,
                FailedResponse::Lost => phase == Phase::AfterEffect,
            };
            (is_possible && request.names(&own)).then_some((rule, response))
        };
        rules_for(&self.files, &own).into_iter().filter_map(waiting).collect()
    }

    /// Counts the request for each failure that waits. Returns the response of the first that hits it.
    fn count_for_failures(&self, phase: Phase) -> Option<FailedResponse> {
        for (rule, response) in self.failures(phase) {
            if or_warn(self.files.count_for_failure(&rule)) && self.failure.set(response).is_ok() {
                self.lock().fault = Some(rule.id);
            }
        }
        self.failure.get().copied()
    }

    /// Stops a write that a failure hits, or lets another write come before it. A dry run shows whether it counts.
    pub(in crate::kube) async fn intercept(
        &self,
        call: &Call,
        context: &Context,
        write: &Write,
    ) -> Result<(), WriteError> {
        let is_of_collection = self.lock().verb == "deletecollection";
        if is_of_collection || self.failures(Phase::BeforeEffect).is_empty() {
            return Ok(());
        }
        if !call.admit_and_write(context, write.clone(), true).await.is_ok_and(|written| written.is_changed) {
            return Ok(());
        }
        match self.count_for_failures(Phase::BeforeEffect) {
            None => Ok(()),
            Some(FailedResponse::Conflict) => outdate(call, context, write).await,
            // `route_or_fail` replaces this error.
            Some(_) => Err(WriteError::Failed(ApiError::new(reason::INVALID, MESSAGE), write.key.clone())),
        }
    }
}

/// Gives the object of a write a new version. A client may rely on the watch event that comes with every real conflict.
async fn outdate(call: &Call, context: &Context, write: &Write) -> Result<(), WriteError> {
    for value in [json!("true"), Value::Null] {
        let content =
            Content::Patch(PatchKind::Merge, json!({"metadata": {"annotations": {CONFLICT_ANNOTATION: value}}}));
        let other = Write { part: Part::Object, content, manager: Some("holdfast-fault".to_owned()), ..write.clone() };
        call.kube.registry.write_without_admission(context, other, "", false).await?;
    }
    Ok(())
}

/// `None` for a conflict, which the write gets by itself.
fn status_of(response: FailedResponse) -> Option<Failure> {
    match response {
        FailedResponse::Conflict => None,
        FailedResponse::TooManyRequests => Some(Failure::overloaded(MESSAGE)),
        FailedResponse::InternalError => {
            Some(Failure::new(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", MESSAGE))
        }
        FailedResponse::Lost => Some(Failure::unknown("a fault has withheld the response")),
    }
}

/// Whether a write names the version of its object. kube-apiserver retries all others until they have no conflict.
pub(super) fn is_conditional(content: &Content) -> bool {
    match content {
        Content::Replace(sent) | Content::Patch(_, sent) | Content::Apply { object: sent, .. } => {
            sent["metadata"]["resourceVersion"].as_str().is_some_and(|version| !["", "0"].contains(&version))
        }
        Content::Delete(deletion) => deletion.version.is_some(),
        Content::Create(..) | Content::Upsert(_) | Content::Evict(_) => false,
    }
}
