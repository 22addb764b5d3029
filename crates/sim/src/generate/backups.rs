//! Backups that are restored, and old directories of all servers that are put back.

use super::step;
use crate::chance::{Chance, Stream};
use crate::scenario::{Action, Direction, Operation, Process, Setup, Step};

/// In one of eight seeds, the servers go back in time once or twice.
pub(super) fn add(setup: &mut Setup, steps: &mut Vec<Step>) {
    let action = match setup.seed % 16 {
        9 => Action::RestoreBackup,
        11 => {
            // Old directories are noticed only if the clocks of the servers did not go back with them.
            (setup.skew_ms_max, setup.drift_ppm_max) = (0, 0);
            steps.retain(|step| !matches!(step.action, Action::SetClock { target: Process::Server(_), .. }));
            Action::PutAllDirectoriesBack
        }
        _ => return,
    };
    let mut chance = Chance::new(setup.seed, Stream::Backups);
    let mut at_ms = 0;
    for round in 0..chance.between(1..=2) {
        at_ms += chance.between(5_000..=setup.faults_ms / 3);
        // Otherwise the same backup is restored again.
        if round == 0 || chance.hits(600) {
            steps.push(Step { at_ms, action: Action::SaveBackup });
        }
        at_ms += chance.between(1_000..=setup.faults_ms / 3);
        steps.push(Step { at_ms, action: action.clone() });
        if chance.hits(600) {
            let target = Process::Node(chance.between(1..=setup.nodes));
            steps.push(Step {
                at_ms,
                action: Action::Partition { target, from: Vec::new(), direction: Direction::Both },
            });
            let healed_at_ms = at_ms + chance.between(3_000..=30_000);
            steps.push(Step { at_ms: healed_at_ms, action: Action::Heal { target: Some(target) } });
        }
        if chance.hits(150) {
            steps.push(step(at_ms + chance.between(3_000..=20_000), 1, Operation::EndRollCall));
        }
    }
}
