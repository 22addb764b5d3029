//! The index file of an archive, which names the scenario, its parameters and its seed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use agent::confinement::registry_of;
use anyhow::{Context as _, bail};
use api::manifest::settings;
use serde::{Deserialize, Serialize};

pub const INDEX_FILE: &str = "archive.json";
pub const README_FILE: &str = "README.txt";
const INDEX_MIB_MAX: u64 = 1;
const RESULT_MIB_MAX: u64 = 32;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index {
    /// The path of the scenario in the archive.
    pub scenario: PathBuf,
    pub with: BTreeMap<String, String>,
    pub seed: u64,
    /// The registries of the run's images. They are listed here because the images of a chart or an operator are unknown until it runs.
    pub registries: BTreeSet<String>,
}

/// The part of `result.json` that names the images.
#[derive(Deserialize)]
struct RunResult {
    #[serde(default)]
    images: Vec<ImageUse>,
}

#[derive(Deserialize)]
struct ImageUse {
    image: String,
}

impl Index {
    pub(super) fn read(root: &Path) -> anyhow::Result<Self> {
        let read = |name: &'static str, mib_max| {
            File::open(root.join(name)).and_then(|file| settings::read_text(file, mib_max)).context(name)
        };
        if root.join(INDEX_FILE).exists() {
            return serde_json::from_str(&read(INDEX_FILE, INDEX_MIB_MAX)?).context(INDEX_FILE);
        }
        let index = Self::of_readme(&read(README_FILE, INDEX_MIB_MAX)?).context(README_FILE)?;
        let result: RunResult = serde_json::from_str(&read("result.json", RESULT_MIB_MAX)?).context("result.json")?;
        Ok(Self { registries: result.images.iter().filter_map(|one| registry_of(&one.image)).collect(), ..index })
    }

    /// Reads the index from the README, because archives of earlier releases have only a command line there.
    fn of_readme(text: &str) -> anyhow::Result<Self> {
        let words = text.lines().find_map(|line| shlex::split(line.strip_prefix("    ")?)).unwrap_or_default();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let (dir, command) = match words.as_slice() {
            ["cd", dir, "&&", command @ ..] => (*dir, command),
            command => ("", command),
        };
        let ["holdfast", "experiment", "run" | "simulate", file, flags @ .., "--seed", seed] = command else {
            bail!("expected the command that repeats the run");
        };
        let pair = |flag: &[&str]| match flag {
            ["--with", pair] => pair.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())),
            _ => None,
        };
        Ok(Self {
            scenario: Path::new(dir).join(file),
            with: flags.chunks(2).map(pair).collect::<Option<_>>().context("expected only --with and --seed")?,
            seed: seed.parse().context("--seed")?,
            registries: BTreeSet::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_readme_gives_only_a_scenario_its_parameters_and_a_seed() {
        let read =
            |flags| Index::of_readme(&format!("Type:\n    cd s && holdfast experiment run a.yaml {flags} --seed 7"));
        let with = [("a".to_owned(), "b =c".to_owned())].into();
        assert_eq!(
            read("--with 'a=b =c'").unwrap(),
            Index { scenario: "s/a.yaml".into(), with, seed: 7, ..Index::default() }
        );
        assert!(read("--trust").is_err());
    }
}
