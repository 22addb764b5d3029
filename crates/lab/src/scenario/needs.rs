//! The programs of this machine that a scenario needs.

use std::path::Path;

use super::Scenario;

/// Refuses a scenario for which a program is missing.
pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
    let missing: Vec<_> = scenario.needs.iter().filter(|(program, _)| !is_installed(program)).collect();
    if !missing.is_empty() {
        let (programs, packages): (Vec<&str>, Vec<&str>) =
            missing.into_iter().map(|(program, package)| (program.as_str(), package.as_str())).unzip();
        return Err(format!("needs: this machine lacks {}; install: {}", programs.join(", "), packages.join(" ")));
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
