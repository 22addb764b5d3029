//! What a scenario needs of this machine: programs, and root.

use std::path::Path;

use cli::commands::fault::injection::Injection;

use super::{Scenario, Step};

/// Refuses a scenario for which something is missing.
pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
    let missing: Vec<_> = scenario.needs.iter().filter(|(program, _)| !is_installed(program)).collect();
    if !missing.is_empty() {
        let (programs, packages): (Vec<&str>, Vec<&str>) =
            missing.into_iter().map(|(program, package)| (program.as_str(), package.as_str())).unzip();
        return Err(format!("needs: this machine lacks {}; install: {}", programs.join(", "), packages.join(" ")));
    }
    let needs_root = |step: &&Step| {
        !step.may_fail
            && matches!(step.command.injection(), Some(Injection::PowerLoss { .. } | Injection::Volume { .. }))
    };
    if let Some(step) = scenario.steps.iter().find(needs_root).filter(|_| !rustix::process::geteuid().is_root()) {
        return Err(format!("{}: do: this fault needs root, for volumes of the class loop", step.place));
    }
    let mut steps = scenario.setup.iter().chain(&scenario.steps);
    match steps.find(|step| step.command.is_tool() && !is_installed(&step.words[0])) {
        Some(step) => Err(format!("{}: do: {} is not in PATH", step.place, step.words[0])),
        None => Ok(()),
    }
}

/// A name is looked up in `PATH`; an absolute path must exist.
fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    Path::new(program).is_absolute() && Path::new(program).exists()
        || std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}
