//! Slows the heartbeats down while many nodes get late responses. Their fallback heartbeats cost far more than those in a session, so
//! a busy leader would otherwise get still busier. Every server keeps this count, because it may be the next leader.

use domain::id::NodeName;
use std::collections::BTreeSet;

/// A node that sends fallback heartbeats counts as so many further nodes.
const WEIGHT: usize = 16;
/// This adds 8 s to the interval of heartbeats.
const EXTRA_NODES_MAX: usize = 4_000;
/// After each such time, the count falls by a tenth. Agents learn of a shorter interval only with their next response.
const WINDOW_MS: u64 = 5_000;

/// The recent load of fallback heartbeats.
#[derive(Debug, Default)]
pub(crate) struct Congestion {
    late: BTreeSet<NodeName>,
    window_from_ms: u64,
    extra_nodes: usize,
}

impl Congestion {
    /// The number of nodes by which the cluster counts as larger.
    pub(crate) const fn extra_nodes(&self) -> usize {
        self.extra_nodes
    }

    pub(crate) fn note_fallback(&mut self, node: &NodeName) {
        self.late.insert(node.clone());
        self.raise_to(WEIGHT * self.late.len());
    }

    pub(crate) fn raise_to(&mut self, extra_nodes: usize) {
        self.extra_nodes = extra_nodes.clamp(self.extra_nodes, EXTRA_NODES_MAX);
    }

    pub(crate) fn on_tick(&mut self, now_ms: u64) {
        if now_ms >= self.window_from_ms + WINDOW_MS {
            *self = Self { late: BTreeSet::new(), window_from_ms: now_ms, extra_nodes: self.extra_nodes * 9 / 10 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_nodes_count_once_up_to_a_limit_and_fade() {
        let mut congestion = Congestion::default();
        for (nodes, expected) in [(3, 48), (3, 48), (1_000, 4_000)] {
            for number in 0..nodes {
                congestion.note_fallback(&format!("n{number}").into());
            }
            assert_eq!(congestion.extra_nodes(), expected);
        }
        congestion.on_tick(WINDOW_MS);
        congestion.note_fallback(&"n1".into());
        assert_eq!(congestion.extra_nodes(), 3_600);
        for window in 2..80 {
            congestion.on_tick(window * WINDOW_MS);
        }
        assert_eq!(congestion.extra_nodes(), 0);
    }
}
