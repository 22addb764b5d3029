//! Chance, drawn from the seed: one stream for each concern, so that a new fault does not reshuffle the workload.
//! Never asks the machine for anything.

use std::ops::RangeInclusive;

/// The purpose of a stream of random numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stream {
    /// The shape of the cluster.
    Setup,
    /// Which faults come, and when.
    Faults,
    /// The requests of clients.
    Workload,
    /// Delays and losses of messages.
    Network,
    /// The latency of disks, and the data that survives a crash.
    Disks,
    /// How far clocks are off.
    Clocks,
    /// The behaviour of pods.
    Pods,
    /// How clients go about it.
    Clients,
    /// The seeds that processes draw when they start.
    Processes,
    /// The faults of a quiet world.
    Quiet,
    /// The choices of [`crate::focus::reboots`].
    Reboots,
    /// The crashes of servers.
    Crashes,
    /// The assertions of people about unreachable nodes.
    Assertions,
    /// The requests to paused servers.
    Pauses,
    /// Which nodes are shut down, and when.
    Shutdowns,
    /// Which servers get a newer program, and when.
    Upgrades,
    /// What happens to nodes whose names other agents use.
    Namesakes,
    /// Which servers lose their directories for a while, and when.
    Unmounts,
    /// Which servers get older copies of their directories, and when.
    Copies,
    /// The changes that come after the objects that wait for them.
    LateChanges,
    /// The requests about tokens.
    Tokens,
    /// When no readiness probe succeeds.
    Probes,
    /// The power losses around elections.
    Elections,
    /// When strangers come, and in whose name they speak.
    Strangers,
    /// When a server is cut off that was cut off before.
    Returns,
    /// When rollouts are paused.
    Rollouts,
    /// Which servers get wrong options.
    Options,
    /// When backups are saved and restored.
    Backups,
    /// The requests of administrators.
    Administrators,
    /// The requests about workloads, owners, finalizers and namespaces.
    Objects,
    /// The requests about jobs, cron jobs and daemon sets.
    Jobs,
    /// The requests about pods that write to the same claims, and the partitions meanwhile.
    Writers,
    /// The delays of a CSI driver and its sidecars.
    Csi,
    /// The pauses of agents between their attempts.
    Jitter,
    /// Stalls of disks, and cuts between nodes and some of the servers.
    PartialFailures,
}

/// One stream.
#[derive(Clone, Debug)]
pub struct Chance {
    state: u64,
}

impl Chance {
    /// The stream of a seed for one concern.
    #[must_use]
    pub fn new(seed: u64, stream: Stream) -> Self {
        let mut chance = Self { state: seed };
        let mixed = chance.draw();
        Self { state: mixed ^ (stream as u64 + 1).wrapping_mul(0xd6e8_feb8_6659_fd93) }
    }

    /// Any number.
    pub fn draw(&mut self) -> u64 {
        // splitmix64: small, and the same everywhere.
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `count`, which is not 0.
    pub fn below(&mut self, count: u64) -> u64 {
        self.draw() % count.max(1)
    }

    /// A number of a range.
    pub fn between(&mut self, range: RangeInclusive<u64>) -> u64 {
        range.start() + self.below(range.end().saturating_sub(*range.start()) + 1)
    }

    /// Whether something comes about that does so in so many of a thousand cases.
    pub fn hits(&mut self, permille: u32) -> bool {
        // A number is drawn in any case, so that later ones do not depend on this probability.
        self.below(1_000) < u64::from(permille)
    }

    /// One of several, if there are any.
    pub fn pick<'a, T>(&mut self, from: &'a [T]) -> Option<&'a T> {
        let index = usize::try_from(self.below(from.len() as u64)).expect("invariant: it is below a length");
        from.get(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_of_one_seed_differ_and_repeat() {
        let draw = |stream| Chance::new(7, stream).draw();
        assert_eq!(draw(Stream::Network), draw(Stream::Network));
        assert_ne!(draw(Stream::Network), draw(Stream::Disks));
        assert_ne!(draw(Stream::Network), Chance::new(8, Stream::Network).draw());
    }

    #[test]
    fn a_range_is_drawn_from_its_first_number_to_its_last() {
        let mut chance = Chance::new(1, Stream::Setup);
        let drawn: std::collections::BTreeSet<u64> = (0..200).map(|_| chance.between(3..=5)).collect();
        assert_eq!(drawn.into_iter().collect::<Vec<_>>(), [3, 4, 5]);
    }
}
