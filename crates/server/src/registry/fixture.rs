//! For tests: a server without a log and without other servers, which commits each change at once.

use super::{Context, Registry};
use crate::access::Guard;
use crate::engine::core::{Core, CoreMessage, CoreResponse, Latest};
use crate::grpc::Api;
use access::{Caller, Grant, Role};
use control_core::{CallError, Reply};
use domain::change::Pending;
use domain::{AppliedBatch, Draft, EventLevel, Outcome, Request, State};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a test waits before it fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The holder of a token with this role.
pub(crate) fn holder(role: Role) -> Caller {
    Caller::Holder(Grant { role, name: "anna".to_owned(), number: 1, expires_at_s: 0 })
}

/// A request of such a holder.
pub(crate) fn context(role: Role) -> Context {
    Context { caller: holder(role), deadline: Instant::now() + PATIENCE }
}

/// The registry of a new server.
pub(crate) fn registry() -> Registry {
    start().0.registry().clone()
}

/// Starts the server with an empty state. It ends with the runtime.
pub(crate) fn start() -> (Api, Guard) {
    let mut state = State::default();
    state.event_level = EventLevel::NEWEST;
    let (core, mut waiting) = Core::new(Latest { state: Arc::new(state), ..Latest::default() }, Vec::new());
    let (api, guard) = crate::view::detached(&core, State::clone(&core.state()));
    tokio::spawn(api.registry().clone().run());
    tokio::spawn(async move {
        while let Some(message) = waiting.recv().await {
            match message {
                CoreMessage::Read { reply, .. } => drop(reply.send(CoreResponse::State(core.state()))),
                CoreMessage::Call { request, reply, .. } => drop(reply.send(commit(&core, &request))),
                CoreMessage::Calls { requests, reply } => {
                    drop(reply.send(requests.iter().map(|request| commit(&core, request)).collect()));
                }
                other => panic!("unexpected message {other:?}"),
            }
        }
    });
    (api, guard)
}

fn commit(core: &Core, request: &Request) -> CoreResponse {
    let before = core.state();
    let mut draft = Draft::new(State::clone(&before));
    match draft.submit(request, 1) {
        Ok(Outcome::Committed(batch)) => {
            let state = Arc::new(draft.state().clone());
            let changes = Pending::of(&before, &batch).map(|pending| pending.into_changes(&state));
            core.changes().push(state.revision, changes, 0, 0);
            core.ring().push(Arc::new(AppliedBatch::new(batch, &state, 0)));
            core.publish_state(Arc::clone(&state));
            CoreResponse::Done(Reply { revision: state.revision, changed: true })
        }
        Ok(Outcome::Unchanged(revision)) => CoreResponse::Done(Reply { revision, changed: false }),
        Ok(Outcome::Repeat(revision)) => CoreResponse::Done(Reply { revision, changed: true }),
        Err(rejection) => CoreResponse::Failed(CallError::Rejected(rejection)),
    }
}
