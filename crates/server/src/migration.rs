//! The change of sets that an earlier release has stored, which the leader makes after the first raise of the event level.

use domain::id::{Key, Name};
use domain::object::Set;
use domain::{Command, Draft, Request, State};
use std::sync::Arc;

/// The command for a set that needs one. The owners in all its claims may be beyond the limit of a set. The leader would drop that
/// refusal, so it is found and logged here.
pub(crate) fn of_set(state: &State, key: &Key, set: &Arc<Set>) -> Option<Command> {
    let command = resources::migration(state, key, set)?;
    let request =
        Request { actor: Name::default(), caller: Name::default(), id: None, is_plain: false, expected: None, command };
    if let Err(why) = Draft::new(state.clone()).submit(&request, state.at_ms) {
        tracing::warn!(set = %key, %why, "the metadata of this set's templates stays without effect");
        return None;
    }
    Some(request.command)
}
