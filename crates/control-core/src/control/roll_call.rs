//! Begins a roll call when an agent remembers changes that the servers do not have: their directories are old copies.

use super::Control;
use crate::leader::Call;
use domain::roll_call::SEEN_MAX;
use domain::{Command, Rejection};

impl Control {
    /// Returns the call if it can be decided now. A registration that shows a loss is queued again behind the beginning of a
    /// roll call. A leader that was replaced lacks changes, too, but it can neither commit nor answer.
    pub(super) fn unless_data_is_old(&mut self, call: Call) -> Option<Call> {
        let Command::RegisterNode { node, registration, .. } = &call.request.command else { return Some(call) };
        let draft = self.leader.as_ref().and_then(|leader| leader.draft());
        let both = draft.zip(registration.memory.as_deref());
        let Some((draft, memory)) = both.filter(|(draft, memory)| draft.lacks(node, memory)) else { return Some(call) };
        if memory.highest() > SEEN_MAX {
            let rule = format!("its agent remembers number {}, and the limit is {SEEN_MAX}", memory.highest());
            let refusal = Rejection::Invalid { kind: "node", name: node.to_string(), field: "revision", rule };
            self.answer_confirmed(call.waiter, Err(refusal));
            return None;
        }
        let commands = draft.roll_call_commands(memory, self.at.wall_ms);
        self.calls.push_front(call);
        for command in commands.into_iter().rev() {
            self.calls.push_front(Call::own(self.config.id, "leases", command));
        }
        None
    }
}
