//! Gives reasons to the errors of the gRPC library, and to others that have only a code. The library refuses a request that is too
//! large with `OUT_OF_RANGE`, which means here that a revision is not available.

use api::ApiError;
use api::reason;
use tonic::body::Body;
use tonic::codegen::http::{HeaderName, Response};
use tonic::{Code, Status};

/// The beginning of the library's message, which then has the size of the request and the limit.
const TOO_LARGE: &str = "Error, decoded message length too large";
/// The beginning of the library's message about bytes that are no request.
const UNDECODABLE: &str = "failed to decode Protobuf message";
/// The header with which the library refuses a compressed request.
static ENCODINGS: HeaderName = HeaderName::from_static("grpc-accept-encoding");

/// Replaces an answer that is such an error.
pub(crate) fn explain(response: Response<Body>) -> Response<Body> {
    let headers = response.headers();
    if !headers.contains_key(Status::GRPC_STATUS) || headers.contains_key(reason::METADATA) {
        return response;
    }
    let Some(error) = Status::from_header_map(headers).and_then(|found| named(&found)) else { return response };
    let mut explained = Status::from(error).into_http();
    explained.headers_mut().extend(headers.get(&ENCODINGS).map(|accepted| (ENCODINGS.clone(), accepted.clone())));
    explained
}

fn named(found: &Status) -> Option<ApiError> {
    let reason = match found.code() {
        Code::Internal => reason::INTERNAL,
        Code::Unimplemented if found.metadata().contains_key(ENCODINGS.as_str()) => reason::UNKNOWN_ENCODING,
        Code::Unimplemented => reason::UNKNOWN_CALL,
        Code::DeadlineExceeded => reason::DEADLINE_EXCEEDED,
        _ => return of_request(found),
    };
    Some(ApiError::new(reason, found.message()))
}

/// The answer to a request that cannot be read. `None` for other errors of a stream of requests, such as a broken connection.
pub(crate) fn of_request(found: &Status) -> Option<ApiError> {
    if [reason::REQUEST_TOO_LARGE, reason::OVERLOADED, reason::DEADLINE_EXCEEDED].contains(&reason::of(found)) {
        return Some(ApiError::from_status(found));
    }
    if found.message().starts_with(UNDECODABLE) {
        return Some(ApiError::new(reason::INTERNAL, found.message()));
    }
    let numbers = found.message().strip_prefix(TOO_LARGE)?;
    let mut numbers = numbers.split(|char: char| !char.is_ascii_digit()).filter(|number| !number.is_empty());
    let (size, limit) = (numbers.next()?, numbers.next()?);
    let text = format!("request: may have {limit} bytes, and has {size}");
    Some(ApiError::new(reason::REQUEST_TOO_LARGE, text).with_detail("limit", limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_without_a_reason_get_one() {
        let large = Status::out_of_range(format!("{TOO_LARGE}: found 5242900 bytes, the limit is: 4194304 bytes"));
        for (given, code, reason, message) in [
            (large, Code::ResourceExhausted, "RequestTooLarge", "request: may have 4194304 bytes, and has 5242900"),
            (ApiError::new(reason::COMPACTED, "gone").into(), Code::OutOfRange, "Compacted", "gone"),
            (ApiError::new(reason::EXEC_FAILED, "no").into(), Code::Internal, "ExecFailed", "no"),
            (Status::internal("bad"), Code::Internal, "Internal", "bad"),
            (Status::unimplemented("new"), Code::Unimplemented, "UnknownCall", "new"),
        ] {
            let found = Status::from_header_map(explain(given.into_http()).headers()).expect("it is an error");
            assert_eq!((found.code(), reason::of(&found), found.message()), (code, reason, message));
        }
    }

    #[test]
    fn the_refusal_of_a_compressed_request_names_the_encodings() {
        let mut given = Status::unimplemented("gzip").into_http();
        given.headers_mut().insert(&ENCODINGS, tonic::codegen::http::HeaderValue::from_static("identity"));
        let found = explain(given);
        assert_eq!(found.headers()[&ENCODINGS], "identity");
        assert_eq!(found.headers()[reason::METADATA], reason::UNKNOWN_ENCODING);
    }
}
