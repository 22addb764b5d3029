//! An archive of `experiment share`, unpacked for a run.

pub mod index;
pub mod unpacking;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use api::manifest::settings;
use cli::local_files::FileUse;
use console::error::CliError;
use console::shell_word;
use tempfile::TempDir;
use timeline::source::Source;

use self::index::Index;
use super::action::{Action, StepVerb};
use super::confinement::{Bounds, Confinement, TRUST_HINT};
use super::source::{FILE_BYTES_MAX, check_expansion};
use super::{Parameters, Scenario};

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// An unpacked archive of a shared run. Its files are removed when it is dropped.
#[derive(Debug)]
pub struct Archive {
    /// The path of the archive, as the user gave it.
    path: PathBuf,
    pub source: Source,
    pub seed: u64,
    /// The limits for its scenario. `None` if the user trusts the archive.
    pub confinement: Option<Confinement>,
    bounds: Bounds,
    registries: BTreeSet<String>,
    /// The user's flags that are needed to repeat the run.
    flags: String,
    temporary: TempDir,
}

/// Returns whether a file is an archive, judging by its content or its name. If the name were ignored, a plain scenario named
/// like an archive would run unconfined.
pub fn is_archive(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let is_scenario = [".yaml", ".yml", ".json"].iter().any(|end| name.ends_with(end));
    // A repeated download may get a suffix, as in `found.tar.gz.1`.
    let mut extensions =
        name.split('.').skip(1).filter_map(|part| part.split(|one: char| !one.is_ascii_alphabetic()).next());
    let mut start = [0; 2];
    !is_scenario && extensions.any(|extension| ["gz", "tgz", "tar", "zip"].contains(&extension))
        || path.is_file()
            && File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
            && start == GZIP_MAGIC
}

impl Archive {
    /// Opens an archive that runs with all rights of the user.
    pub fn trusted(path: &Path, parameters: &Parameters) -> Result<Self, CliError> {
        let mut archive = Self::open(path, parameters)?;
        archive.flags += " --trust";
        Ok(archive)
    }

    /// Opens an archive for a confined run, or refuses it. The run may pull from `registries`, besides the archive's own.
    pub fn confined(path: &Path, parameters: &Parameters, registries: &[String]) -> Result<Self, CliError> {
        let mut archive = Self::open(path, parameters)?;
        archive.flags.extend(registries.iter().map(|registry| format!(" --allow-registry {registry}")));
        let scenario =
            check_expansion(&archive.source.text).and_then(|()| Scenario::parse(&archive.source, &BTreeMap::new()));
        let scenario = scenario.map_err(|error| archive.named_in(CliError::in_file(&archive.source.path, error)))?;
        let registries = archive.registries.iter().chain(registries).cloned().collect();
        let home = archive.temporary.path().join("home");
        fs::create_dir(&home).with_context(|| format!("creating {}", home.display()))?;
        let confinement = Confinement::new(&scenario, archive.bounds.clone(), registries, home).map_err(|details| {
            let error = CliError { details, ..CliError::in_file(&archive.source.path, "it cannot run confined") };
            archive.named_in(error).hint(TRUST_HINT)
        })?;
        archive.confinement = Some(confinement);
        Ok(archive)
    }

    fn open(path: &Path, parameters: &Parameters) -> Result<Self, CliError> {
        let open = || {
            let mut builder = tempfile::Builder::new();
            let temporary = builder.prefix("holdfast-archive-").permissions(Permissions::from_mode(0o700)).tempdir()?;
            let root = temporary.path().canonicalize()?.join("files");
            unpacking::unpack(File::open(path)?, &root).context("unpacking it")?;
            let Index { scenario, mut with, seed, registries } =
                Index::read(&root).context("expected an archive of `holdfast experiment share`")?;
            // This directory is prepended to the paths in steps. A `=` in it would split a `KEY=PATH` argument in the wrong place.
            anyhow::ensure!(
                !root.join(&scenario).with_file_name("").to_string_lossy().contains('='),
                "the directory of its scenario has a `=`"
            );
            let bounds = Bounds::new(root, scenario.parent().unwrap_or(Path::new("")));
            let file = scenario.file_name().and_then(|name| bounds.find(name.as_ref()));
            let file = file.with_context(|| format!("its scenario {} is not in it", scenario.display()))?;
            let text = File::open(&file).and_then(|file| settings::read_text(file, FILE_BYTES_MAX >> 20));
            let text = text.with_context(|| scenario.display().to_string())?;
            let given = Source { with: parameters.with.iter().cloned().collect(), ..Source::default() };
            with.extend(given.with.clone());
            anyhow::Ok(Self {
                path: path.to_owned(),
                source: Source { path: file, text, with },
                seed,
                confinement: None,
                bounds,
                registries,
                flags: given.flags(),
                temporary,
            })
        };
        open().map_err(|error| CliError::in_file(path, format!("{error:#}")))
    }

    /// Checks an action after its picks are substituted, and rewrites its file arguments to paths inside the archive.
    pub fn prepare(&self, command: &mut Action) -> Result<(), CliError> {
        if let Some(confinement) = &self.confinement {
            confinement.check_command(&command.words)?;
        }
        if let StepVerb::Cluster(verb) = &mut command.verb {
            verb.map_paths(&mut |path, used| match used {
                FileUse::Read | FileUse::Kustomize if path != Path::new("-") => self.source.dir().join(path),
                _ => path.to_owned(),
            });
        }
        Ok(())
    }

    /// Returns the command that repeats a run.
    pub fn again(&self, seed: u64) -> String {
        format!("holdfast experiment run {}{} --seed {seed}", shell_word(&self.path), self.flags)
    }

    /// Replaces the temporary directory in an error with the name of the archive.
    pub fn named_in(&self, mut error: CliError) -> CliError {
        for text in error.details.iter_mut().chain([&mut error.message]) {
            *text = text.replace(&format!("{}/", self.bounds.root.display()), &format!("{}: ", self.path.display()));
        }
        error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_named_like_an_archive_is_no_plain_scenario() {
        for name in ["a.tar.gz", "a.tar.gz.1", "a.TGZ (1)", "a.tgz\u{200b}", "a.tar.xz", "a.zip"] {
            assert!(is_archive(name.as_ref()), "{name}");
        }
        for name in ["a.yaml", "a.tar.yaml", "a.tar.gz/found", "a.target", "tar"] {
            assert!(!is_archive(name.as_ref()), "{name}");
        }
    }
}
