//! Errors as the `Status` of Kubernetes.

use super::{Response, media, output};
use crate::registry::WriteError;
use api::{ApiError, reason};
use domain::id::Key;
use hyper::StatusCode;
use hyper::header::{HeaderValue, RETRY_AFTER, WARNING};
use resources::Resource;
use resources::webhooks::Denial;
use resources::write::{Cause, Class, Refusal};
use serde_json::{Value, json};
use std::borrow::Cow;
use tonic::Code;

/// To repeat a request after these would only keep the reason from the user: the server has waited for an election, or a node is cut
/// off. Clients repeat in silence, ten times.
const LASTING: [&str; 5] =
    [reason::NO_LEADER, reason::NO_QUORUM, reason::NODE_UNREACHABLE, reason::NO_LINE, reason::TUNNEL_BROKE];

/// Why a request is not served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    code: StatusCode,
    /// Only that of a webhook's denial may be empty.
    reason: Cow<'static, str>,
    message: String,
    details: Value,
    /// Whether the body is only the message, and not a `Status`.
    is_text: bool,
    /// Whether the message is also sent as a warning.
    is_warning: bool,
}

impl Failure {
    pub(super) fn new(code: StatusCode, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            reason: reason.into(),
            message: message.into(),
            details: json!({}),
            is_text: false,
            is_warning: false,
        }
    }

    pub(super) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "BadRequest", message)
    }

    pub(super) fn unauthorized(message: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "Unauthorized", message)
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

    /// An overloaded kube-apiserver responds in plain text, which some clients handle worse than a `Status`.
    pub(super) fn overloaded(message: impl Into<String>) -> Self {
        Self { is_text: true, ..Self::too_many(message) }
    }

    pub(super) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", message)
    }

    pub(super) fn no_route() -> Self {
        Self::new(StatusCode::NOT_FOUND, "NotFound", "the server could not find the requested resource")
    }

    pub(super) fn not_found(resource: &Resource, key: &Key) -> Self {
        Refusal::not_found(resource, &key.name).into()
    }

    /// Nobody knows whether a write was carried out. No client repeats it by itself after this answer.
    pub(super) fn unknown(message: impl Into<String>) -> Self {
        Self::new(StatusCode::GATEWAY_TIMEOUT, "Timeout", message)
    }

    pub(super) fn of_write(error: WriteError, resource: &Resource) -> Self {
        match error {
            WriteError::Refused(refusal) => refusal.into(),
            WriteError::Denied(denial) => {
                let Denial { code, reason, message, details } = *denial;
                let code = StatusCode::from_u16(code).expect("invariant: a denial has the code of an error");
                Self { code, reason: reason.into(), message, details, is_text: false, is_warning: false }
            }
            WriteError::Failed(error, key) => {
                Refusal::of(&error, resource, &key).map_or_else(|| error.into(), Self::from)
            }
            WriteError::Unknown(error) => {
                Self::unknown(format!("the write may have been carried out: {}", error.message()))
            }
        }
    }

    /// A field of an object breaks a rule. kubectl prints the cause alone.
    pub(super) fn invalid(kind: &str, field: &str, rule: &str) -> Self {
        let details =
            json!({"kind": kind, "causes": [{"reason": "FieldValueInvalid", "field": field, "message": rule}]});
        let message = format!("{kind} \"\" is invalid: {field}: {rule}");
        Self { details, ..Self::new(StatusCode::UNPROCESSABLE_ENTITY, "Invalid", message) }
    }

    /// For a request whose `Status` kubectl does not show.
    pub(super) fn with_warning(self) -> Self {
        Self { is_warning: true, ..self }
    }

    /// Asks the client to repeat the request in a second.
    fn passing(mut self) -> Self {
        self.details["retryAfterSeconds"] = 1.into();
        self
    }

    pub(super) const fn code(&self) -> StatusCode {
        self.code
    }

    pub(super) fn to_json(&self) -> Value {
        let mut status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "reason": self.reason,
            "code": self.code.as_u16(), "message": self.message});
        status
            .as_object_mut()
            .into_iter()
            .for_each(|fields| fields.retain(|name, value| name != "reason" || value != ""));
        // `kubectl debug` crashes on a 404 without details.
        if self.details != json!({}) || self.code == StatusCode::NOT_FOUND {
            status["details"] = self.details.clone();
        }
        status
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        let message = error.message();
        let timeout = || Self::new(StatusCode::GATEWAY_TIMEOUT, "Timeout", message);
        match (error.code(), error.reason()) {
            (_, reason::COMPACTED) => Self::expired(message),
            (_, reason::REVISION_AHEAD) => {
                let cause = json!({"reason": "ResourceVersionTooLarge", "message": "Too large resource version"});
                Self { details: json!({"causes": [cause]}), ..timeout() }.passing()
            }
            (_, reason) if LASTING.contains(&reason) => Self::unavailable(message),
            (Code::Unavailable, _) | (_, reason::SERVERS_OUTDATED) => Self::unavailable(message).passing(),
            (Code::Unauthenticated, _) => Self::unauthorized(message),
            (Code::PermissionDenied, _) => Self::forbidden(message),
            (Code::NotFound, _) => Self::new(StatusCode::NOT_FOUND, "NotFound", message),
            (Code::InvalidArgument | Code::FailedPrecondition, _) => Self::bad_request(message),
            (Code::ResourceExhausted, _) => Self::too_many(message),
            (Code::DeadlineExceeded, _) => timeout(),
            _ => Self::new(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", message),
        }
    }
}

impl From<Refusal> for Failure {
    fn from(Refusal { class, message, subject, causes }: Refusal) -> Self {
        let (code, reason) = match class {
            Class::BadRequest => (StatusCode::BAD_REQUEST, "BadRequest"),
            Class::Invalid => (StatusCode::UNPROCESSABLE_ENTITY, "Invalid"),
            Class::NotFound => (StatusCode::NOT_FOUND, "NotFound"),
            Class::AlreadyExists => (StatusCode::CONFLICT, "AlreadyExists"),
            Class::Conflict => (StatusCode::CONFLICT, "Conflict"),
            Class::Forbidden => (StatusCode::FORBIDDEN, "Forbidden"),
            Class::NotAllowed => (StatusCode::METHOD_NOT_ALLOWED, "MethodNotAllowed"),
            Class::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, "RequestEntityTooLarge"),
            Class::UnsupportedType => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "UnsupportedMediaType"),
            Class::NotNow => (StatusCode::TOO_MANY_REQUESTS, "TooManyRequests"),
        };
        let named = subject
            .into_iter()
            .flat_map(|subject| [("group", subject.group), ("kind", subject.kind), ("name", subject.name)]);
        let mut details: Value = named.filter(|(_, text)| !text.is_empty()).collect();
        if !causes.is_empty() {
            let shown = |cause: Cause| match cause.field.as_str() {
                "" => json!({"reason": cause.reason, "message": cause.message}),
                field => json!({"reason": cause.reason, "message": cause.message, "field": field}),
            };
            details["causes"] = causes.into_iter().map(shown).collect();
        }
        Self { code, reason: reason.into(), message, details, is_text: false, is_warning: false }
    }
}

impl From<Failure> for Response {
    fn from(failure: Failure) -> Self {
        tracing::debug!(code = failure.code.as_u16(), reason = &*failure.reason, "the request is refused");
        let warning = failure.is_warning.then(|| super::writes::header_of(&failure.message));
        let mut response = if failure.is_text {
            output::whole(failure.code, "text/plain; charset=utf-8", failure.message)
        } else {
            output::whole(failure.code, media::JSON, failure.to_json().to_string())
        };
        response.headers_mut().extend(warning.map(|warning| (WARNING, warning)));
        if let Some(seconds) = failure.details["retryAfterSeconds"].as_u64() {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        response
    }
}
