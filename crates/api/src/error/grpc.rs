//! Converts an error to a gRPC status, and back.

use super::ApiError;
use crate::reason;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

impl ApiError {
    /// The gRPC code.
    #[must_use]
    pub fn code(&self) -> Code {
        self.remote_code.map_or_else(|| reason::code(&self.reason), Code::from_i32)
    }

    /// Whether a change that has failed with this error may have been executed all the same.
    #[must_use]
    pub fn leaves_outcome_unknown(&self) -> bool {
        let is_not_done = [reason::NOT_LEADER, reason::NO_LEADER].contains(&self.reason());
        !is_not_done
            && matches!(
                self.code(),
                Code::Unavailable | Code::DeadlineExceeded | Code::Internal | Code::Unknown | Code::Cancelled
            )
    }

    /// The error that another server has returned. Its reason is empty if it comes from the transport.
    #[must_use]
    pub fn from_status(status: &Status) -> Self {
        let mut details: Vec<_> = status.get_details_error_info().into_iter().flat_map(|info| info.metadata).collect();
        details.sort();
        let (reason, message) = (reason::of(status).to_owned().into(), status.message().to_owned());
        Self { reason, message, details, remote_code: Some(status.code().into()) }
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        let code = error.code();
        if error.reason.is_empty() {
            return Self::new(code, error.message);
        }
        messages::status::with_reason(code, error.reason(), error.message(), error.details())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headers_of_an_error_fit_into_the_limit_of_clients() {
        for name in ('\0'..='ü').map(|char| char.to_string().repeat(7_000)) {
            let response = Status::from(ApiError::not_found("statefulset", &name)).into_http::<()>();
            let bytes: usize = response.headers().iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
            assert!(bytes < 8 << 10, "{bytes}");
        }
    }

    #[test]
    fn an_error_passes_through_another_server_unchanged() {
        let of_later_version = ApiError::remote(Code::Aborted.into(), "NotInventedYet", "no").with_detail("uid", "ü");
        for error in [ApiError::not_leader(Some(2)), ApiError::invalid("spec", "is wrong"), of_later_version] {
            let passed = ApiError::from_status(&error.clone().into());
            assert_eq!(
                (passed.code(), passed.reason(), passed.message(), passed.details()),
                (error.code(), error.reason(), error.message(), error.details())
            );
        }
    }

    #[test]
    fn the_reason_and_the_details_are_metadata_too() {
        let status = Status::from(ApiError::not_leader(Some(2)).with_detail("node", "n1"));
        let value = |name| status.metadata().get(name).unwrap().to_str().unwrap();
        assert_eq!(["holdfast-reason", "holdfast-leader", "holdfast-node"].map(value), ["NotLeader", "2", "n1"]);
    }
}
