//! The change of sets that an older version has stored, which the leader makes once all servers are upgraded.

use domain::id::{Key, Name};
use domain::object::Set;
use domain::{Command, Draft, Request, State};
use std::sync::Arc;

/// The command for a set that needs one. The leader would drop a refusal, so it is found and logged here.
pub(crate) fn of_set(state: &State, key: &Key, set: &Arc<Set>) -> Option<Command> {
    let tried = |command| {
        let request = Request { actor: Name::default(), caller: Name::default(), id: None, expected: None, command };
        let outcome = Draft::new(state.clone()).submit(&request, state.at_ms);
        outcome.map(|_| request.command).map_err(|rejection| rejection.to_string())
    };
    let command = resources::migration(state, key, set).transpose()?.map_err(|error| error.to_string());
    command
        .and_then(tried)
        .inspect_err(|why| tracing::warn!(set = %key, why, "the metadata of this set's templates stays without effect"))
        .ok()
}
