//! `holdfast sim --mutants`: runs each deliberate bug until a checker finds it, on all processors. A build without
//! deliberate bugs prints the command for one with them.

use console::error::CliError;

/// The number of seeds within which a checker must find a bug.
#[cfg(feature = "mutants")]
const SEEDS_MAX: u64 = 2_000;

#[cfg(not(feature = "mutants"))]
pub(super) fn prove(_names: &[String], _seeds: Option<u64>, _jobs: usize) -> Result<(), CliError> {
    let hint = "cargo run --release --features mutants -- sim --mutants";
    Err(CliError::refused("this build contains no deliberate bugs").hint(hint))
}

/// Runs the bugs with these names, or all. Fails if no checker finds one of them.
#[cfg(feature = "mutants")]
pub(super) fn prove(names: &[String], seeds: Option<u64>, jobs: usize) -> Result<(), CliError> {
    let wanted = wanted(names)?;
    let proofs = run_all(&wanted, seeds.unwrap_or(SEEDS_MAX), jobs);
    print_table(&proofs);
    let free: Vec<&str> = proofs.iter().filter(|p| p.caught.is_none()).map(|p| p.mutant.name()).collect();
    if free.is_empty() {
        return Ok(());
    }
    Err(CliError::refused(format!("{} of {} bugs were not caught: {}", free.len(), proofs.len(), free.join(", "))))
}

#[cfg(feature = "mutants")]
fn wanted(names: &[String]) -> Result<Vec<mutants::Mutant>, CliError> {
    if names.is_empty() {
        return Ok(mutants::Mutant::ALL.to_vec());
    }
    let find = |name: &String| {
        mutants::Mutant::find(name).ok_or_else(|| {
            let all: Vec<&str> = mutants::Mutant::ALL.iter().map(|mutant| mutant.name()).collect();
            CliError::usage(format!("unknown deliberate bug {name:?}"))
                .hint(format!("the bugs are: {}", all.join(", ")))
        })
    };
    names.iter().map(find).collect()
}

/// A bug is active only in the thread that runs it.
#[cfg(feature = "mutants")]
fn run_all(wanted: &[mutants::Mutant], seeds_max: u64, jobs: usize) -> Vec<sim::proof::Proof> {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::{Mutex, PoisonError};

    use console::print;

    let next = AtomicUsize::new(0);
    let proofs = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(mutant) = wanted.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let proof = super::quietly(|| sim::proof::prove(*mutant, 1..=seeds_max));
                    let by = proof.caught.as_ref().map_or("nobody", |caught| caught.violation.checker);
                    print::note(format!("{mutant}: caught by {by} after {} seeds", proof.seed_count));
                    proofs.lock().unwrap_or_else(PoisonError::into_inner).push(proof);
                }
            });
        }
    });
    let mut proofs = proofs.into_inner().unwrap_or_else(PoisonError::into_inner);
    proofs.sort_by_key(|proof| proof.mutant);
    proofs
}

#[cfg(feature = "mutants")]
fn print_table(proofs: &[sim::proof::Proof]) {
    use console::duration;
    use console::print::{self, Table};

    let mut table = Table::new(["BUG", "CAUGHT BY", "SEEDS", "SIMULATED", "WHAT IS WRONG"]);
    for proof in proofs {
        let by = proof.caught.as_ref().map_or("nobody", |caught| caught.violation.checker);
        table.row(vec![
            proof.mutant.to_string(),
            by.to_owned(),
            proof.seed_count.to_string(),
            duration::format_ms(proof.simulated_ms),
            proof.mutant.what().trim().to_owned(),
        ]);
    }
    table.print();
    let mut counts: Vec<u64> = proofs.iter().filter(|p| p.caught.is_some()).map(|p| p.seed_count).collect();
    counts.sort_unstable();
    if let Some(median) = counts.get(counts.len() / 2) {
        print::line("");
        print::line(format!("{} of {} bugs caught, half of them within {median} seeds", counts.len(), proofs.len()));
    }
}
