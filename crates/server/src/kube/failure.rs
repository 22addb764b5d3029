//! Errors as the `Status` of Kubernetes.

use super::{Response, media, output};
use api::{ApiError, reason};
use domain::id::Key;
use hyper::StatusCode;
use hyper::header::{HeaderValue, RETRY_AFTER};
use resources::Resource;
use serde_json::{Value, json};
use tonic::Code;

/// To repeat a request after these would only keep the reason from the user: the server has waited for an election, or a node is cut
/// off. Clients repeat in silence, ten times.
const LASTING: [&str; 5] =
    [reason::NO_LEADER, reason::NO_QUORUM, reason::NODE_UNREACHABLE, reason::NO_LINE, reason::TUNNEL_BROKE];

/// Why a request is not served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    code: StatusCode,
    reason: &'static str,
    message: String,
    details: Value,
}

impl Failure {
    pub(super) fn new(code: StatusCode, reason: &'static str, message: impl Into<String>) -> Self {
        Self { code, reason, message: message.into(), details: json!({}) }
    }

    pub(super) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "BadRequest", message)
    }

    pub(super) fn forbidden(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "Forbidden", message)
    }

    pub(super) fn not_allowed(message: impl Into<String>) -> Self {
        Self::new(StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed", message)
    }

    pub(super) fn expired(message: impl Into<String>) -> Self {
        Self::new(StatusCode::GONE, "Expired", message)
    }

    pub(super) fn too_many(message: impl Into<String>) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, "TooManyRequests", message).passing()
    }

    pub(super) fn no_route() -> Self {
        Self::new(StatusCode::NOT_FOUND, "NotFound", "the server could not find the requested resource")
    }

    pub(super) fn not_found(resource: &Resource, key: &Key) -> Self {
        let (row, name) = (&resource.row, key.name.as_str());
        let message = format!("{} \"{name}\" not found", row.qualify(&row.plural));
        let mut details = json!({"name": name, "kind": row.plural});
        if !row.group().is_empty() {
            details["group"] = row.group().into();
        }
        Self { details, ..Self::new(StatusCode::NOT_FOUND, "NotFound", message) }
    }

    /// A field of an object breaks a rule. kubectl prints the cause alone.
    pub(super) fn invalid(kind: &str, field: &str, rule: &str) -> Self {
        let details =
            json!({"kind": kind, "causes": [{"reason": "FieldValueInvalid", "field": field, "message": rule}]});
        let message = format!("{kind} \"\" is invalid: {field}: {rule}");
        Self { details, ..Self::new(StatusCode::UNPROCESSABLE_ENTITY, "Invalid", message) }
    }

    /// Asks the client to repeat the request in a second.
    fn passing(mut self) -> Self {
        self.details["retryAfterSeconds"] = 1.into();
        self
    }

    pub(super) fn to_json(&self) -> Value {
        let mut status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "reason": self.reason,
            "code": self.code.as_u16(), "message": self.message});
        if self.details != json!({}) {
            status["details"] = self.details.clone();
        }
        status
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        let message = error.message();
        let unavailable = || Self::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", message);
        let timeout = || Self::new(StatusCode::GATEWAY_TIMEOUT, "Timeout", message);
        match (error.code(), error.reason()) {
            (_, reason::COMPACTED) => Self::expired(message),
            (_, reason::REVISION_AHEAD) => {
                let cause = json!({"reason": "ResourceVersionTooLarge", "message": "Too large resource version"});
                Self { details: json!({"causes": [cause]}), ..timeout() }.passing()
            }
            (_, reason) if LASTING.contains(&reason) => unavailable(),
            (Code::Unavailable, _) | (_, reason::SERVERS_OUTDATED) => unavailable().passing(),
            (Code::Unauthenticated, _) => Self::new(StatusCode::UNAUTHORIZED, "Unauthorized", message),
            (Code::PermissionDenied, _) => Self::forbidden(message),
            (Code::NotFound, _) => Self::new(StatusCode::NOT_FOUND, "NotFound", message),
            (Code::InvalidArgument | Code::FailedPrecondition, _) => Self::bad_request(message),
            (Code::ResourceExhausted, _) => Self::too_many(message),
            (Code::DeadlineExceeded, _) => timeout(),
            _ => Self::new(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", message),
        }
    }
}

impl From<Failure> for Response {
    fn from(failure: Failure) -> Self {
        let mut response = output::whole(failure.code, media::JSON, failure.to_json().to_string());
        if let Some(seconds) = failure.details["retryAfterSeconds"].as_u64() {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        response
    }
}
