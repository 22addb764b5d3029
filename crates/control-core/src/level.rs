//! Requests of clients while some servers still run version 0.6.0.

use domain::event::Witness;
use domain::{Command, EventLevel, Rejection, Request, Requests, State};

/// The request in a form that every server knows.
///
/// # Errors
/// If some server does not know something in it that cannot be left out.
pub fn known_to_all(state: &State, mut request: Request) -> Result<Request, Rejection> {
    if state.event_level == EventLevel::NEWEST {
        return Ok(request);
    }
    request.is_plain &= state.event_level >= Requests::PLAIN_SINCE;
    if let Command::ConfirmRestart { is_proven, .. } = &mut request.command {
        *is_proven &= state.event_level >= Witness::LEVEL;
    }
    // A follower may not have applied the first raise yet.
    let (_, needed) = codec::encode_with_level(&request);
    if needed > EventLevel::BASE {
        state.check_level(needed)?;
    }
    Ok(request)
}
