//! The parts of an archive that let its recipient repeat the run.

use std::collections::BTreeSet;
use std::path::Path;

use agent::confinement::registry_of;
use console::print;
use local_cluster::shell_word;
use scenario::Parameters;
use scenario::archive::Archive;
use scenario::archive::index::Index;
use timeline::Timeline;

use super::redaction::Redaction;
use super::scenario_files::ScenarioFiles;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// From the workspace's manifest. It may be empty.
const REPOSITORY: &str = env!("CARGO_PKG_REPOSITORY");

pub(super) fn index(run: &Timeline, files: &ScenarioFiles, redaction: &Redaction) -> Index {
    let mut registries = BTreeSet::new();
    for (_, pod) in run.pod_versions() {
        registries.extend(pod.containers().filter_map(|container| registry_of(&container.image)));
    }
    registries.retain(|registry| redaction.text(registry) == *registry);
    Index { scenario: files.scenario.clone().into(), with: files.with.clone(), seed: run.seed, registries }
}

pub(super) fn command(run: &Timeline, archive: &Path, files: &ScenarioFiles) -> String {
    if run.is_simulated { files.again.clone() } else { format!("holdfast experiment run {}", shell_word(archive)) }
}

/// The paragraphs of the README about `command`.
pub(super) fn instructions(run: &Timeline, command: &str) -> String {
    let (origin, address) = match REPOSITORY {
        "" => ("Ask the sender for the address of its source", "ADDRESS"),
        _ => (concat!("Its source is at ", env!("CARGO_PKG_REPOSITORY")), REPOSITORY),
    };
    let (place, rights) = if run.is_simulated {
        ("in this directory", "The simulator runs no programs of the scenario.")
    } else {
        (
            "beside the packed archive",
            "It runs confined: its pods have sandboxes, and it gets none of your files and logins. The pods can still use the network.
If it needs more, it is rejected with the reasons. With --trust, or unpacked, the scenario is a program with all your rights.",
        )
    };
    format!(
        "To run it again, you need Linux and Holdfast {VERSION} or later. {origin}. Install it
with `cargo install --locked --git {address} holdfast`. Without --git, that installs an unrelated program. Then type {place}:

    {command}

{rights}"
    )
}

/// Lets the sender know if a recipient will be refused.
pub(super) fn note_obstacles(run: &Timeline, archive: &Path) {
    if !run.is_simulated
        && archive.is_file()
        && let Err(error) = Archive::confined(archive, &Parameters::default(), &[])
    {
        let reasons = if error.details.is_empty() { error.message } else { error.details.join("; ") };
        print::note(format!("a recipient cannot run it confined, and must trust you: {reasons}"));
    }
}
