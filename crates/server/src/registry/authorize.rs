//! Whether a caller may use a verb on a kind.

use crate::access::of_role;
use access::{Caller, Right};
use api::kinds::{ApiResource, Readers, Verb};
use api::{ApiError, reason};

/// Refuses a verb that the kind does not support, or that the role of the caller does not allow.
pub(super) fn authorize(caller: &Caller, verb: Verb, kind: &ApiResource) -> Result<(), ApiError> {
    if !kind.supports(verb) {
        return Err(unsupported(verb, kind));
    }
    check_role(caller, verb, kind)
}

/// Refuses a verb that the role of the caller does not allow.
pub(crate) fn check_role(caller: &Caller, verb: Verb, kind: &ApiResource) -> Result<(), ApiError> {
    let needed = if verb.is_read_only() && kind.readers == Readers::Viewers { Right::View } else { Right::Admin };
    if caller.may(needed) { Ok(()) } else { Err(of_role(caller, &format!("\"{verb} {}\"", kind.plural), needed)) }
}

/// The error for a verb that a kind does not support.
pub(super) fn unsupported(verb: Verb, kind: &ApiResource) -> ApiError {
    ApiError::new(reason::UNKNOWN_CALL, format!("{} do not support the verb \"{verb}\"", kind.plural))
}
