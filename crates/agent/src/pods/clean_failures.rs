//! The failures of the attempts to remove the rest of a pod.

use agent_core::Input;
use domain::driver::REASON_NOT_CLEANED;
use domain::id::Uid;

use super::run_spec::failure;
use crate::node_context::NodeContext;

pub(super) struct CleanFailures<'a> {
    context: &'a NodeContext,
    uid: Uid,
    last: String,
}

impl<'a> CleanFailures<'a> {
    pub(super) const fn new(context: &'a NodeContext, uid: Uid) -> Self {
        Self { context, uid, last: String::new() }
    }

    /// Logs a failure and sends it to the core, unless it repeats the last one.
    pub(super) async fn report(&mut self, message: String) {
        if self.last != message {
            tracing::warn!(pod = %self.uid, reason = message, "removing the pod");
            self.last.clone_from(&message);
            let failure = failure(REASON_NOT_CLEANED, message);
            self.context.send_input(Input::CleanFailed { uid: self.uid, failure }).await;
        }
    }
}
