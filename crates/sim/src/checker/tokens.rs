//! `token-once`: a token for joining is used once, in its time, and not after it was revoked.

use super::{Checker, Committed};
use crate::history::{Fact, Question, Response, What};
use crate::scene::Scene;
use domain::id::{Name, RequestId, Revision};
use domain::{Command, Event};
use std::collections::BTreeMap;

/// The newest token of a name, according to the log.
#[derive(Debug)]
struct Ticket {
    number: Revision,
    /// 0 for never.
    expires_at_ms: u64,
    /// How it ended, if it did.
    end: Option<&'static str>,
}

/// A token, and the request that uses it.
type Use = ((Name, Revision), Option<RequestId>);

/// See the module.
#[derive(Debug, Default)]
pub struct TokenOnce {
    judged_count: u64,
    tickets: BTreeMap<Name, Ticket>,
    /// The clients that wait for an answer, by their operation.
    asked: BTreeMap<(u64, u64), Use>,
    /// The request that was accepted for each token.
    accepted: BTreeMap<(Name, Revision), Option<RequestId>>,
}

impl Checker for TokenOnce {
    fn name(&self) -> &'static str {
        "token-once"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            match step.event {
                Event::TokenCreated { token, expires_at_ms, .. } => {
                    let ticket = Ticket { number: step.after.revision, expires_at_ms: *expires_at_ms, end: None };
                    self.tickets.insert(token.clone(), ticket);
                }
                Event::TokenRevoked { token } => {
                    if let Some(ticket) = self.tickets.get_mut(token) {
                        ticket.end = Some("revoked");
                    }
                }
                Event::TokenUsed { token } => self.judge_use(token, committed.after.at_ms)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn on_fact(&mut self, _: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::Asked { client, operation, question: Question::Change(request) } => {
                if let Command::UseToken { token, number } = &request.command {
                    self.asked.insert((*client, *operation), ((token.clone(), *number), request.id.clone()));
                }
                Ok(())
            }
            What::Answered { client, operation, answer } => {
                let Some((token, id)) = self.asked.remove(&(*client, *operation)) else { return Ok(()) };
                if !matches!(answer, Response::Done { .. }) {
                    return Ok(());
                }
                self.judged_count += 1;
                let first = self.accepted.entry(token.clone()).or_insert_with(|| id.clone());
                if *first == id {
                    return Ok(());
                }
                Err(format!("token {} {} was accepted for request {first:?}, and for {id:?}", token.0, token.1))
            }
            _ => Ok(()),
        }
    }
}

impl TokenOnce {
    fn judge_use(&mut self, token: &Name, at_ms: u64) -> Result<(), String> {
        self.judged_count += 1;
        let Some(ticket) = self.tickets.get_mut(token) else {
            return Err(format!("token {token} was used, and never made"));
        };
        if let Some(end) = ticket.end {
            return Err(format!("token {token} {} was used after it was {end}", ticket.number));
        }
        if ticket.expires_at_ms != 0 && ticket.expires_at_ms <= at_ms {
            return Err(format!("token {token} {} was used after its time", ticket.number));
        }
        ticket.end = Some("used");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::Story;
    use domain::Request;
    use domain::access::Role;
    use std::sync::Arc;

    fn created(expires_at_ms: u64) -> Event {
        Event::TokenCreated { token: "n8".into(), role: Role::JoinNode, expires_at_ms }
    }

    fn used() -> Event {
        Event::TokenUsed { token: "n8".into() }
    }

    #[test]
    fn each_token_of_a_name_is_used_once() {
        let mut story = Story::judged_by(TokenOnce::default());
        story.commits("user", vec![created(0)]);
        story.commits("user", vec![used()]);
        story.commits("user", vec![created(0), used()]);
        story.holds();
        story.commits("user", vec![used()]);
        story.is_broken("after it was used");
    }

    #[test]
    fn a_token_that_is_over_is_not_used() {
        let revoked = Event::TokenRevoked { token: "n8".into() };
        for (before, word) in [
            (vec![created(0), revoked], "after it was revoked"),
            (vec![created(1)], "after its time"),
            (Vec::new(), "never made"),
        ] {
            let mut story = Story::judged_by(TokenOnce::default());
            story.waits(10);
            story.commits("user", [before, vec![used()]].concat());
            story.is_broken(word);
        }
    }

    #[test]
    fn only_one_request_is_told_that_it_used_the_token() {
        let mut story = Story::judged_by(TokenOnce::default());
        let joins = |id: &str| {
            let command = Command::UseToken { token: "n8".into(), number: Revision(1) };
            let id = Some(RequestId::new(id));
            Question::Change(Arc::new(Request {
                actor: "user".into(),
                caller: "".into(),
                id,
                is_plain: false,
                expected: None,
                command,
            }))
        };
        let done = || Response::Done { revision: Revision(2), changed: true };
        for _ in 0..2 {
            let again = story.asks(1, joins("a"));
            story.hears(1, again, done());
        }
        story.holds();
        let other = story.asks(2, joins("b"));
        story.hears(2, other, done());
        story.is_broken("was accepted for request");
    }
}
