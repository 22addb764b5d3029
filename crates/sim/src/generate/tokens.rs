//! Tokens: clients make tokens for joining, use them at the same time as others, and revoke them. Administrators come and go, and
//! replace the authority.

use super::step;
use crate::chance::{Chance, Stream};
use crate::scenario::{Action, Operation, Setup, Step, TokenChange};

/// Whether a random scenario has tokens: one of 64.
pub(super) const fn has_tokens(seed: u64) -> bool {
    seed % 64 == 38
}

/// The requests about tokens of a seed.
pub(crate) fn tokens(seed: u64, setup: &Setup) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut chance = Chance::new(seed, Stream::Tokens);
    let mut at_ms = chance.between(2_000..=6_000);
    while at_ms < setup.faults_ms {
        let (client, token) = (chance.between(1..=setup.clients), chance.between(8..=9));
        let change = match chance.below(10) {
            0..=2 => TokenChange::Create { token, lasts_ms: chance.between(500..=20_000) },
            3 => TokenChange::Revoke { token },
            _ => TokenChange::Use { token },
        };
        steps.push(step(at_ms, client, Operation::ChangeToken(change)));
        at_ms += chance.between(5..=1_500);
    }
    steps
}

/// Whether a random scenario has administrators: two of 64. In one of them, backups are restored.
pub(super) const fn has_administrators(seed: u64) -> bool {
    has_tokens(seed) || seed % 64 == 41
}

/// The requests of administrators, and the calls with all tokens that they ever had.
pub(crate) fn administrators(seed: u64, setup: &Setup) -> Vec<Step> {
    let mut chance = Chance::new(seed, Stream::Administrators);
    let mut steps = vec![step(2_000, 1, Operation::ChangeToken(TokenChange::Rotate { name: 0 }))];
    let mut at_ms = 2_500;
    while at_ms < setup.faults_ms {
        let (client, person) = (chance.between(1..=setup.clients), chance.between(1..=3));
        let change = match chance.below(40) {
            0 => Some(TokenChange::Rotate { name: at_ms }),
            1..=4 => Some(TokenChange::Appoint { person }),
            5..=12 => Some(TokenChange::Dismiss { person, by: chance.between(1..=3) }),
            _ => None,
        };
        steps.push(match change {
            Some(change) => step(at_ms, client, Operation::ChangeToken(change)),
            None => Step { at_ms, action: Action::ShowTokens },
        });
        at_ms += chance.between(5..=500);
    }
    steps
}
