//! An error as gRPC carries it: a code, a message, and the reason and details both as `google.rpc.ErrorInfo` and as metadata.

use crate::reason::METADATA;
use std::collections::HashMap;
use tonic::metadata::AsciiMetadataKey;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

const DOMAIN: &str = "holdfast";
const METADATA_PREFIX: &str = "holdfast-";

/// A status that carries a reason, and the names and values of details.
#[must_use]
pub fn with_reason(code: Code, reason: &str, message: &str, details: &[(String, String)]) -> Status {
    let by_name: HashMap<_, _> = details.iter().cloned().collect();
    let mut status = Status::with_error_details(code, message, ErrorDetails::with_error_info(reason, DOMAIN, by_name));
    let details = details.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    for (name, value) in [(METADATA, reason)].into_iter().chain(details) {
        let name = format!("{METADATA_PREFIX}{}", name.strip_prefix(METADATA_PREFIX).unwrap_or(name));
        // A value that is no valid metadata is still in the `ErrorInfo`.
        if let (Ok(name), Ok(value)) = (name.parse::<AsciiMetadataKey>(), value.parse()) {
            status.metadata_mut().insert(name, value);
        }
    }
    status
}
