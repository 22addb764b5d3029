//! The rule of every `--save`: it overwrites only a scenario that Holdfast has written.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use api::manifest::settings;
use console::error::CliError;
use rustix::fs::Access;
use timeline::source::dir_of;

/// Marks a saved scenario that is derived from one of the user. It is the last line, so that the others keep their numbers.
const MARK: &str = "# Saved by holdfast, which may overwrite this file while it has this line.";
/// The scenarios that Holdfast generates need no mark: their field `about` begins with one of these.
pub(crate) const ABOUT_CHECK: &str = "The events of `holdfast check`, one after another.";
pub(crate) const ABOUT_RANDOM: &str = "Random faults from seed";
pub(crate) const ABOUT_SEED: &str = "The steps of seed";
/// A larger file is not a scenario.
const FILE_MIB_MAX: u64 = 16;

/// The text of a scenario with the mark at its end.
pub(crate) fn marked(text: &str) -> String {
    text.lines().filter(|line| *line != MARK).chain([MARK]).flat_map(|line| [line, "\n"]).collect()
}

/// Refuses a path that cannot be written, or that has a file of the user. Call it before the work, whose result would be lost.
pub(crate) fn check_place(path: &Path) -> Result<(), CliError> {
    let refusal = |reason: &str| CliError::in_file(path, reason).hint("--save names another file");
    let written = if path.exists() { path } else { dir_of(path) };
    rustix::fs::access(written, Access::WRITE_OK)
        .map_err(|error| refusal(&format!("it cannot be written: {error}")))?;
    if path.is_dir() {
        return Err(refusal("it is a directory"));
    }
    // A device or a pipe has no content to lose.
    if path.is_file() && !is_replaceable(path) {
        let message = format!("--save: {} exists, and is not a scenario that holdfast has saved", path.display());
        return Err(CliError::usage(message).hint("name another file, or remove this one"));
    }
    Ok(())
}

/// As [`check_place`], for a scenario that only its owner may read.
pub(crate) fn check_private_place(path: &Path) -> Result<(), CliError> {
    let user = rustix::process::geteuid();
    check_place(path)?;
    if path.metadata().is_ok_and(|file| file.is_file() && file.uid() != user.as_raw() && !user.is_root()) {
        let reason = "it belongs to another user, and a scenario may have Secrets";
        return Err(CliError::in_file(path, reason).hint("--save names another file"));
    }
    Ok(())
}

fn is_replaceable(path: &Path) -> bool {
    let is_own = |line: &str| {
        let about = line.strip_prefix("about: ").unwrap_or_default().trim_start_matches('"');
        line == MARK || [ABOUT_CHECK, ABOUT_RANDOM, ABOUT_SEED].iter().any(|start| about.starts_with(start))
    };
    let text = File::open(path).and_then(|file| settings::read_text(file, FILE_MIB_MAX));
    text.is_ok_and(|text| text.is_empty() || text.lines().any(is_own))
}

#[cfg(test)]
mod tests {
    use scenario::writing::new_scenario;

    use super::*;

    #[test]
    fn only_a_saved_scenario_or_an_empty_file_may_be_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("found.yaml");
        assert!(check_place(&path).is_ok() && check_place(Path::new("/dev/null")).is_ok());
        assert!(check_place(dir.path()).is_err() && check_place(&path.join("below")).is_err());
        let generated = |about: &str| new_scenario(&[], serde_json::json!({"about": about}), &[]).into_bytes();
        for (content, is_allowed) in [
            (Vec::new(), true),
            (marked("steps: []").into_bytes(), true),
            (generated(ABOUT_CHECK), true),
            (generated("Random faults from seed 7, at most 1 at a time."), true),
            (generated("The steps of seed 7 of the simulator."), true),
            (generated("My faults."), false),
            (format!("# {ABOUT_CHECK}\nkind: ConfigMap\ndata:\n  a: |\n    {MARK}\n").into_bytes(), false),
            (vec![0x1f, 0x8b], false),
        ] {
            std::fs::write(&path, &content).unwrap();
            assert_eq!(check_place(&path).is_ok(), is_allowed, "{}", String::from_utf8_lossy(&content));
        }
    }

    #[test]
    fn a_scenario_that_is_saved_again_has_one_mark() {
        assert_eq!(marked(&(marked("steps: []") + "seed: 1")), format!("steps: []\nseed: 1\n{MARK}\n"));
    }
}
