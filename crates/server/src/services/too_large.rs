//! Names the error of a request that is larger than a message may be. The library refuses it before any service sees it, with
//! the code `OUT_OF_RANGE`, which means here that events are not available any more.

use crate::status;
use tonic::body::Body;
use tonic::codegen::http::Response;
use tonic::{Code, Status};

/// The beginning of the library's message, which then has the size of the request and the limit.
const TOO_LARGE: &str = "Error, decoded message length too large";

/// Replaces such an answer.
pub(crate) fn explain(response: Response<Body>) -> Response<Body> {
    let is_out_of_range = response.headers().get("grpc-status").is_some_and(|code| *code == "11");
    if !is_out_of_range {
        return response;
    }
    match Status::from_header_map(response.headers()).and_then(|found| named(&found)) {
        Some(named) => named.into_http(),
        None => response,
    }
}

fn named(found: &Status) -> Option<Status> {
    let numbers = found.message().strip_prefix(TOO_LARGE)?;
    let mut numbers = numbers.split(|char: char| !char.is_ascii_digit()).filter(|number| !number.is_empty());
    let (size, limit) = (numbers.next()?, numbers.next()?);
    let text = format!("request: may have {limit} bytes, and has {size}");
    Some(status::status(Code::ResourceExhausted, "RequestTooLarge", text, &[("limit", limit.to_owned())]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_that_is_too_large_gets_another_error() {
        let answer = |status: Status| {
            let response = explain(status.into_http());
            Status::from_header_map(response.headers()).expect("it is an error")
        };
        let library = format!("{TOO_LARGE}: found 5242900 bytes, the limit is: 4194304 bytes");
        let named = answer(Status::out_of_range(library));
        assert_eq!((named.code(), status::reason(&named)), (Code::ResourceExhausted, "RequestTooLarge"));
        assert_eq!(named.message(), "request: may have 4194304 bytes, and has 5242900");
        let compacted = answer(Status::out_of_range("compacted"));
        assert_eq!((compacted.code(), compacted.message()), (Code::OutOfRange, "compacted"));
    }
}
