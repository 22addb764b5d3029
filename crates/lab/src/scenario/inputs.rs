//! Gathers what another person needs to read a run and to repeat it: its manifests, and the files that its scenario names.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Component, Path, PathBuf};

use cli::error::CliError;
use cli::manifests::Manifest;
use cli::past::kept::{Inputs, NamedFiles};
use cli::past::source::Source;
use cli::verb::Verb;

use super::manifests::{Applied, EXAMPLE};
use super::{Scenario, Step, kustomization};

/// Further files are left out.
const BYTES_MAX: u64 = 32 << 20;
const FILES_MAX: usize = 2_000;
/// The flags of `holdfast`, kubectl and Helm that name a file or a directory. Those for credentials are not among them.
const FILE_FLAGS: [&str; 9] = [
    "-f",
    "--filename",
    "-k",
    "--kustomize",
    "--values",
    "--patch-file",
    "--from-file",
    "--from-env-file",
    "--set-file",
];

pub(super) fn gather(source: &Source, scenario: &Scenario, applied: &Applied) -> Result<Inputs, CliError> {
    let mut budget = Budget { bytes: BYTES_MAX, files: FILES_MAX };
    let copied: Vec<&str> = scenario.setup.iter().chain(&scenario.steps).filter_map(copied_path).collect();
    let read = |(named, path): (String, PathBuf)| {
        // Of another directory, which has manifests beside anything else, only those are kept.
        let is_whole =
            copied.contains(&named.as_str()) || path.join("Chart.yaml").exists() || kustomization::is_in(&path);
        budget.read(named, &path, is_whole)
    };
    let files = named_paths(source, scenario).into_iter().map(read).collect();
    let directories = [source.dir(), Path::new(".")].into_iter().filter_map(|dir| fs::canonicalize(dir).ok());
    Ok(Inputs {
        manifests: applied.all.iter().map(Manifest::to_json).collect::<Result<_, _>>()?,
        files,
        earlier_secrets: Vec::new(),
        directories: directories.chain(std::env::home_dir()).collect(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        machine: crate::report::machine(),
    })
}

/// Each path as the scenario has it, and as this process finds it. Only those that exist.
fn named_paths(source: &Source, scenario: &Scenario) -> BTreeSet<(String, PathBuf)> {
    let beside = |named: &str| (named.to_owned(), source.dir().join(named));
    let applied = scenario.apply.iter().filter_map(|entry| entry.as_str()).filter(|file| !file.starts_with(EXAMPLE));
    let mut paths: BTreeSet<_> = applied.map(beside).collect();
    paths.extend(scenario.own_cluster.iter().filter_map(|own| own.catalogue.as_deref()).map(beside));
    for words in scenario.loads.iter().filter(|load| load.model.is_none()).filter_map(|load| load.program.as_ref()) {
        let relative = words.iter().filter(|word| Path::new(word).is_relative());
        paths.extend(relative.map(|word| beside(word)).filter(|(_, path)| path.is_file()));
    }
    for step in scenario.setup.iter().chain(&scenario.steps) {
        // Only kubectl and Helm run in the directory of the scenario.
        let dir = if step.command.is_tool() { source.dir() } else { Path::new(".") };
        paths.extend(flagged_paths(step).chain(copied_path(step)).map(|named| (named.to_owned(), dir.join(named))));
        let charts =
            step.words.iter().filter(|word| step.words[0] == "helm" && dir.join(word).join("Chart.yaml").is_file());
        paths.extend(charts.map(|word| beside(word)));
    }
    paths.retain(|(named, path)| !named.is_empty() && path.exists());
    paths
}

fn flagged_paths(step: &Step) -> impl Iterator<Item = &str> {
    let has_files = !matches!(step.command.cluster_verb(), Some(Verb::Logs(_)));
    // The words after `--` are a command in a container.
    let own = step.words.split(|word| word == "--").next().filter(|_| has_files).unwrap_or_default();
    let apart = own.windows(2).map(|pair| (pair[0].as_str(), pair[1].as_str()));
    let values =
        apart.chain(own.iter().filter_map(|word| word.split_once('='))).filter(|(flag, _)| FILE_FLAGS.contains(flag));
    // A value may be a list, and each of its files may have a key.
    values.flat_map(|(_, value)| value.split(',')).filter_map(|value| value.rsplit('=').next())
}

/// The local file that `cp` copies into a pod.
fn copied_path(step: &Step) -> Option<&str> {
    let own = step.words.split(|word| word == "--").next().filter(|words| words.iter().any(|word| word == "cp"))?;
    let is_copy_in = |pair: &&[String]| pair[0] != "cp" && !pair[0].contains(':') && pair[1].contains(':');
    own.windows(2).find(is_copy_in).map(|pair| pair[0].as_str())
}

/// The room that is left.
struct Budget {
    bytes: u64,
    files: usize,
}

impl Budget {
    fn read(&mut self, named: String, top: &Path, is_whole: bool) -> NamedFiles {
        let mut read = NamedFiles { named, ..NamedFiles::default() };
        // Each path as it leads from `top`, through links and `..`.
        let mut paths = vec![PathBuf::new()];
        let mut seen = BTreeSet::new();
        while let Some(way) = paths.pop() {
            let below = without_dots(&way);
            if !seen.insert(below.clone()) {
                continue;
            }
            let is_top = way.as_os_str().is_empty();
            let path = if is_top { top.to_owned() } else { top.join(&way) };
            let is_manifest =
                path.extension().is_some_and(|found| ["yaml", "yml", "json"].iter().any(|one| found == *one));
            let done = if way.is_absolute() {
                Err(anyhow::anyhow!("a kustomization names it by an absolute path"))
            } else if path.is_dir() && (is_top || is_whole && (!path.is_symlink() || kustomization::is_in(&path))) {
                list(&path).map(|names| {
                    let named = if is_whole { kustomization::named_paths(&path) } else { Vec::new() };
                    paths.extend(names.into_iter().chain(named).map(|name| way.join(name)));
                })
            } else if is_top || is_whole || is_manifest {
                self.read_text(&path).map(|text| drop(read.texts.insert(below.to_string_lossy().into_owned(), text)))
            } else {
                Ok(())
            };
            if let Err(error) = done {
                read.left_out
                    .push(format!("{}: {error}", Path::new(&read.named).join(&below).components().as_path().display()));
            }
            if self.files == 0 && !paths.is_empty() {
                read.left_out.push(format!("{}: a run keeps at most {FILES_MAX} files", read.named));
                break;
            }
        }
        read
    }

    fn read_text(&mut self, path: &Path) -> anyhow::Result<String> {
        self.files = self.files.saturating_sub(1);
        let metadata = fs::metadata(path)?;
        anyhow::ensure!(metadata.is_file(), "it is no regular file");
        anyhow::ensure!(metadata.len() <= self.bytes, "a run keeps at most {} MiB of files", BYTES_MAX >> 20);
        let text = api::manifest::decode(fs::read(path)?).ok().filter(|text| !text.contains('\0'));
        let text = text.ok_or_else(|| anyhow::anyhow!("it is no text, so it cannot be searched for secrets"))?;
        self.bytes -= metadata.len();
        Ok(text)
    }
}

/// The same path without `.`, and with `..` only at its beginning.
pub(crate) fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if plain.file_name().is_some() => drop(plain.pop()),
            other => plain.push(other),
        }
    }
    plain
}

/// The names in a directory, without hidden ones such as `.git`.
fn list(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let names =
        fs::read_dir(dir)?.map(|entry| Ok(PathBuf::from(entry?.file_name()))).collect::<std::io::Result<Vec<_>>>()?;
    Ok(names.into_iter().filter(|name| !name.to_string_lossy().starts_with('.')).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copied_files_are_named() {
        let text = "steps: [{do: 'kubectl -n db cp schema.sql db-0:/tmp/a'}, {do: 'kubectl cp db-0:/tmp/a b'}, {do: 'exec db-0 -- cp a b:c'}]";
        let scenario = crate::scenario::parse(text, "data").unwrap();
        assert_eq!(scenario.steps.iter().filter_map(copied_path).collect::<Vec<_>>(), ["schema.sql"]);
    }

    #[test]
    fn a_kustomization_is_kept_with_its_bases_and_its_hidden_files() {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [
            (
                "all/overlay/kustomization.yaml",
                "{resources: [../../base/], namespace: .., secretGenerator: [{envs: [.env]}]}",
            ),
            ("all/overlay/.env", "a=b"),
            ("all/overlay/.git/config", ""),
            ("all/other.yaml", ""),
            ("base/kustomization.yml", "{components: [../base], configMapGenerator: [{files: [key=.conf]}]}"),
            ("base/.conf", ""),
        ] {
            fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
            fs::write(dir.path().join(name), text).unwrap();
        }
        let mut budget = Budget { bytes: BYTES_MAX, files: FILES_MAX };
        let read = budget.read("overlay".to_owned(), &dir.path().join("all/overlay"), true);
        let names: Vec<_> = read.texts.keys().collect();
        assert_eq!(names, ["../../base/.conf", "../../base/kustomization.yml", ".env", "kustomization.yaml"]);
        assert_eq!(read.left_out, [""; 0]);
    }
}
