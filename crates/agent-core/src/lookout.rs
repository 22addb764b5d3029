//! Decides when an agent asks all servers whether one of them leads: while an answer of its own leader is late. The session stays
//! open meanwhile, because that leader may only be slow.

use crate::message::Output;
use domain::agent::{answer_ms_max, silence_ms_max};

/// The wait for an answer of the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Lookout {
    /// The agent of a known node has started, and its lease may still run. The wait begins with the first step.
    Restarted,
    /// No answer is missing.
    #[default]
    Answered,
    /// An answer should arrive before this time.
    Waiting { until_ms: u64 },
    /// The servers are asked until this time. A leader that is elected later waits until the agent has tried them in turn.
    Asking { until_ms: u64 },
    /// Nobody is asked before the next answer.
    GivenUp,
}

impl Lookout {
    /// The agent has sent a heartbeat, or has lost its session.
    pub(crate) fn expect_answer(&mut self, now_ms: u64, heartbeat_ms: u64) {
        if *self == Self::Answered {
            *self = Self::Waiting { until_ms: now_ms + answer_ms_max(heartbeat_ms) };
        }
    }

    /// Stops asking, and goes on with `next`.
    pub(crate) fn end(&mut self, next: Self, out: &mut Vec<Output>) {
        if matches!(std::mem::replace(self, next), Self::Asking { .. }) {
            out.push(Output::LookForLeader { is_on: false });
        }
    }

    pub(crate) fn advance(&mut self, now_ms: u64, heartbeat_ms: u64, out: &mut Vec<Output>) {
        match *self {
            Self::Restarted => *self = Self::Waiting { until_ms: now_ms + answer_ms_max(heartbeat_ms) },
            Self::Waiting { until_ms } if until_ms <= now_ms => {
                *self = Self::Asking { until_ms: now_ms + 2 * silence_ms_max(heartbeat_ms) };
                out.push(Output::LookForLeader { is_on: true });
            }
            Self::Asking { until_ms } if until_ms <= now_ms => self.end(Self::GivenUp, out),
            Self::Answered | Self::Waiting { .. } | Self::Asking { .. } | Self::GivenUp => {}
        }
    }

    pub(crate) const fn next_at_ms(self) -> Option<u64> {
        match self {
            Self::Waiting { until_ms } | Self::Asking { until_ms } => Some(until_ms),
            Self::Restarted | Self::Answered | Self::GivenUp => None,
        }
    }
}
