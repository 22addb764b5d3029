//! The text of a scenario, as a kept run stores it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// A scenario before it is parsed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Source {
    /// The file as the user has named it, or the name of a built-in scenario.
    pub path: PathBuf,
    pub text: String,
    /// The values of `--with`.
    pub with: BTreeMap<String, String>,
}

impl Source {
    /// Returns the name under which runs of the scenario are kept.
    pub fn name(&self) -> String {
        self.path.file_stem().map_or_else(|| "scenario".to_owned(), |stem| stem.to_string_lossy().into_owned())
    }

    /// Returns the directory to which the scenario's paths are relative.
    pub fn dir(&self) -> &Path {
        dir_of(&self.path)
    }

    /// Returns the `--with` flags that give the scenario the same parameters again.
    pub fn flags(&self) -> String {
        let word = |(name, value)| console::shell_word(Path::new(&format!("{name}={value}")));
        self.with.iter().map(|pair| format!(" --with {}", word(pair))).collect()
    }
}

/// Returns the parent directory of a file, or `.` for a bare file name.
pub fn dir_of(file: &Path) -> &Path {
    file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
