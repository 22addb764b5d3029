//! `no-lost-update`: clients read a counter in a stored object, and write the next number on the condition that the object has not
//! changed. The counter equals the acknowledged increments, and at most those more whose outcome is not known.

use super::{Checker, Committed};
use crate::history::{Fact, Question, Response, What};
use crate::scene::Scene;
use domain::id::{Key, RequestId};
use domain::{Command, ObjectKind, Rejection, State, StoredKind};
use std::collections::BTreeSet;

/// The kind of the counter.
pub(crate) const KIND: StoredKind = StoredKind::Lease;
/// Its name, in the default namespace.
pub(crate) const NAME: &str = "counter";

/// See the module.
#[derive(Debug, Default)]
pub struct NoLostUpdate {
    judged_count: u64,
    /// All increments that clients have sent.
    sent: BTreeSet<RequestId>,
    /// The operations without an answer.
    open: BTreeSet<(u64, u64)>,
    acknowledged: i64,
    /// The increments that are open, or whose answer does not exclude that they are applied.
    unknown: i64,
    /// The part of the counter that is due to requests from before the servers went back in time.
    inherited: i64,
}

/// The number in the counter.
pub(crate) fn value(state: &State) -> i64 {
    let object = state.stored.get(&(KIND, Key::new("default", NAME)));
    object.and_then(|object| std::str::from_utf8(&object.body.0).ok()?.parse().ok()).unwrap_or(0)
}

impl Checker for NoLostUpdate {
    fn name(&self) -> &'static str {
        "no-lost-update"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::Asked { client, operation, question: Question::Change(request) } => {
                let is_increment = matches!(&request.command, Command::Put { kind, object, .. }
                    if *kind == ObjectKind::Stored(KIND) && object.name.as_str() == NAME);
                if is_increment && self.open.insert((*client, *operation)) {
                    if self.sent.is_empty() {
                        self.inherited = value(scene.log.state());
                    }
                    self.sent.extend(request.id.clone());
                    self.unknown += 1;
                }
                Ok(())
            }
            What::Answered { client, operation, answer } if self.open.remove(&(*client, *operation)) => {
                match answer {
                    Response::Done { .. } => {
                        (self.acknowledged, self.unknown) = (self.acknowledged + 1, self.unknown - 1)
                    }
                    Response::Rejected { rejection: Rejection::RevisionMoved { .. } } => self.unknown -= 1,
                    // After another rejection, an earlier attempt may still arrive.
                    Response::Rejected { .. } | Response::Unknown | Response::State(_) => {}
                }
                self.judge(scene.log.state())
            }
            What::Rest if !self.sent.is_empty() => self.judge(scene.log.state()),
            _ => Ok(()),
        }
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        if !self.sent.is_empty() && !committed.batch.request.as_ref().is_some_and(|id| self.sent.contains(id)) {
            let added = value(committed.after) - value(committed.before);
            if committed.batch.request.is_none() && added != 0 {
                return Err(format!("the counter changed by {added} without a request"));
            }
            self.inherited += added;
        }
        Ok(())
    }
}

impl NoLostUpdate {
    fn judge(&mut self, state: &State) -> Result<(), String> {
        self.judged_count += 1;
        let (counted, acknowledged, unknown) = (value(state) - self.inherited, self.acknowledged, self.unknown);
        if (acknowledged..=acknowledged + unknown).contains(&counted) {
            return Ok(());
        }
        Err(format!("the counter has {counted} increments; {acknowledged} are acknowledged, and {unknown} unknown"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::story::{Story, key};
    use super::*;
    use domain::spec::Labels;
    use domain::{Event, Request};
    use std::sync::Arc;

    /// A client sends an increment. The log gets `written`, and the client an answer if it `is_answered`.
    fn increments(story: &mut Story, id: &str, written: u64, is_answered: bool) {
        let command = Command::Put { kind: ObjectKind::Stored(KIND), object: key(NAME), commands: Vec::new() };
        let request = Request {
            actor: "user".into(),
            caller: "".into(),
            id: Some(id.into()),
            is_plain: false,
            expected: None,
            command,
        };
        let operation = story.asks(1, Question::Change(Arc::new(request)));
        let (labels, annotations, body, status) =
            (Labels::new(), Labels::new(), written.to_string().into(), [].to_vec().into());
        story.commits_request(
            id,
            vec![Event::StoredApplied {
                kind: KIND,
                object: key(NAME),
                labels,
                annotations,
                body,
                status,
                facts: Default::default(),
            }],
        );
        let done = Response::Done { revision: story.state().revision, changed: true };
        story.hears(1, operation, if is_answered { done } else { Response::Unknown });
    }

    #[test]
    fn an_increment_without_an_answer_may_count() {
        let mut story = Story::judged_by(NoLostUpdate::default());
        increments(&mut story, "a", 1, false);
        increments(&mut story, "b", 2, true);
        story.holds();
    }

    #[test]
    fn two_acknowledged_writes_of_the_same_number_are_caught() {
        let mut story = Story::judged_by(NoLostUpdate::default());
        increments(&mut story, "a", 1, true);
        increments(&mut story, "b", 1, true);
        story.is_broken("has 1 increments; 2 are acknowledged");
    }
}
