//! A shorter scenario that still fails: delta debugging over the steps. Never changes the setup, beyond ending earlier.

use crate::scenario::{Scenario, Step};

/// Removes all parts of a scenario without which `fails` still returns true. It calls `fails` often.
pub fn shrink(scenario: &Scenario, mut fails: impl FnMut(&Scenario) -> bool) -> Scenario {
    let with = |steps: &[Step]| Scenario { setup: scenario.setup.clone(), steps: steps.to_vec() };
    let mut best = with(&shrink_list(scenario.steps.clone(), |steps| fails(&with(steps))));
    end_earlier(&mut best, &mut fails);
    best
}

/// Removes all items without which `fails` still returns true.
pub fn shrink_list<T: Clone>(mut best: Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    let mut piece = best.len().div_ceil(2).max(1);
    loop {
        let has_shrunk = leave_out(&mut best, piece, &mut fails);
        if piece == 1 && !has_shrunk {
            return best;
        }
        if !has_shrunk || best.len() < piece {
            piece = piece.div_ceil(2).max(1);
        }
    }
}

/// Tries to leave out each piece of so many items, from the end.
fn leave_out<T: Clone>(best: &mut Vec<T>, piece: usize, fails: &mut impl FnMut(&[T]) -> bool) -> bool {
    let mut has_shrunk = false;
    let mut end = best.len();
    while 0 < end {
        let start = end.saturating_sub(piece);
        let candidate = [&best[..start], &best[end..]].concat();
        if fails(&candidate) {
            *best = candidate;
            has_shrunk = true;
        }
        end = start;
    }
    has_shrunk
}

fn end_earlier(best: &mut Scenario, fails: &mut impl FnMut(&Scenario) -> bool) {
    let last_ms = best.steps.iter().map(|step| step.at_ms).max().unwrap_or(0);
    for after_ms in [100, 5_000, 20_000] {
        let mut candidate = best.clone();
        candidate.setup.faults_ms = (last_ms + after_ms).min(best.setup.faults_ms);
        if candidate.setup.faults_ms < best.setup.faults_ms && fails(&candidate) {
            *best = candidate;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate;

    #[test]
    fn only_the_steps_that_matter_are_left() {
        let scenario = generate::scenario(3);
        let (first, second) = (scenario.steps[5].clone(), scenario.steps[17].clone());
        let shrunk = shrink(&scenario, |s| s.steps.contains(&first) && s.steps.contains(&second));
        assert_eq!(shrunk.steps, [first, second]);
    }
}
