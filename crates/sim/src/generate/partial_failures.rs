//! Machines that are slow or half connected: disks that stall, and nodes that reach only one server.

use crate::chance::{Chance, Stream};
use crate::scenario::{Action, Direction, Operation, Process, Setup, Step};

/// One such fault after another.
pub(crate) fn steps(seed: u64, setup: &Setup) -> Vec<Step> {
    let mut chance = Chance::new(seed, Stream::PartialFailures);
    let mut steps = Vec::new();
    let mut at_ms = 15_000;
    while at_ms < setup.faults_ms {
        let mut put = |after_ms, action| steps.push(Step { at_ms: at_ms + after_ms, action });
        let node = Process::Node(chance.between(1..=setup.nodes));
        let server = Process::Server(chance.between(1..=setup.servers));
        let servers = (1..=setup.servers).map(Process::Server);
        let length_ms = match chance.below(4) {
            // A node reaches one server, sometimes only after it was held.
            0 | 1 if setup.servers > 1 => {
                let from = servers.filter(|other| *other != server).collect();
                let direction =
                    chance.pick(&[Direction::Both, Direction::In, Direction::Out]).copied().unwrap_or_default();
                put(0, Action::Partition { target: node, from, direction });
                let length_ms = if chance.hits(300) {
                    put(0, Action::Pause { target: node });
                    put(4_000, Action::Resume { target: node });
                    55_000
                } else {
                    chance.between(3_000..=15_000)
                };
                put(length_ms, Action::Heal { target: Some(node) });
                length_ms
            }
            // A node dies while all servers have slow disks and constant work.
            2 => {
                let sync_ms = chance.between(600..=1_000);
                for target in servers {
                    put(0, Action::SlowDisk { target, sync_ms });
                    put(24_000, Action::MendDisk { target });
                }
                for turn in 0..40 {
                    let operation = Operation::PauseRollout { set: "web".to_owned(), is_paused: turn % 2 == 0 };
                    put(turn * 500, Action::Operate { client: turn % setup.clients + 1, operation });
                }
                put(2_000, Action::Kill { target: node });
                put(24_000, Action::Restart { target: node, new_boot: false });
                24_000
            }
            // One disk stalls.
            _ => {
                let target = if chance.hits(500) { node } else { server };
                let sync_ms = chance.between(3_000..=10_000);
                put(0, Action::SlowDisk { target, sync_ms });
                put(100, Action::Operate { client: 1, operation: Operation::DeletePod { pick: chance.draw() } });
                put(sync_ms, Action::MendDisk { target });
                sync_ms
            }
        };
        at_ms += length_ms + chance.between(0..=10_000);
    }
    steps
}
