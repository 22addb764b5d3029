//! The scenario of a run and the files that it names, as an archive has them: with new values in their Secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use cli::manifests::Manifests;
use console::error::CliError;
use local_cluster::shell_word;
use report::secrets::{PART_PREFIX, PRIVATE_KEY, Secrets, private_keys_in};
use scenario::{Scenario, without_dots};
use timeline::source::Source;
use timeline::{NamedFiles, SecretValue, Timeline};

use super::renewal::Renewal;

/// The name of a directory that is only there so that `..` does not lead out of the archive.
const STEP_DOWN: &str = "scenario";

pub(super) struct ScenarioFiles {
    /// The path of the scenario's own file.
    pub(super) scenario: String,
    /// By their paths in the archive.
    pub(super) texts: BTreeMap<String, String>,
    /// The values of its parameters.
    pub(super) with: BTreeMap<String, String>,
    /// The command that runs it in the unpacked archive.
    pub(super) again: String,
    /// The reasons for which that may not give the same run.
    pub(super) warnings: Vec<String>,
}

impl ScenarioFiles {
    pub(super) fn of(run: &Timeline, values: &BTreeSet<SecretValue>) -> Result<Self, CliError> {
        let renewal = Renewal::new(values);
        let mut source =
            Source { path: format!("{}.yaml", renewal.text(&run.source.name())).into(), ..run.source.clone() };
        let mut texts = BTreeMap::new();
        let mut warnings = Vec::new();
        // A path may be the beginning of a longer one.
        let mut files: Vec<_> = run.inputs.files.iter().enumerate().collect();
        files.sort_by_key(|(_, file)| std::cmp::Reverse(file.named.len()));
        for (index, file) in files {
            let place = place_of(file, index);
            for text in source.with.values_mut().chain([&mut source.text]) {
                *text = text.replace(&file.named, &place);
            }
            if place != file.named && !source.with.values().chain([&source.text]).any(|text| text.contains(&place)) {
                warnings.push(format!("a path in the scenario must be changed to {place}"));
            }
            for (below, text) in &file.texts {
                let path = without_dots(&Path::new(&place).join(below));
                let renewed = renewal.file(text)?;
                warnings.extend(warning_of_private_key(&path, text, &renewed));
                texts.insert(renewal.text(&path.to_string_lossy()), renewed);
            }
            warnings.extend(file.left_out.iter().map(|reason| format!("a file is left out: {reason}")));
        }
        if run.inputs.version.is_empty() && !run.is_simulated {
            warnings.push("an earlier version has kept this run, without the files that its scenario names".to_owned());
        }
        source.text = renewal.scenario(&source.text).map_err(|error| CliError::in_file(&source.path, error))?;
        warnings.extend(warning_of_private_key(&source.path, &run.source.text, &source.text));
        source.with.values_mut().for_each(|value| *value = renewal.text(value));
        while texts.contains_key(&source.path.display().to_string()) {
            source.path = format!("scenario-{}", source.path.display()).into();
        }
        texts.insert(source.path.display().to_string(), source.text.clone());

        let doubts = doubts(run, values);
        if let Err(reason) = check(&source, &texts) {
            let error =
                CliError::refused(format!("the scenario is not valid with new values in its Secrets: {reason}"));
            return Err(CliError { details: doubts, ..error }
                .hint("--public KEY keeps the values of a key that are not secret"));
        }
        warnings.extend(doubts);
        let verb = if run.is_simulated { "simulate" } else { "run" };
        let again =
            format!("holdfast experiment {verb} {}{} --seed {}", shell_word(&source.path), source.flags(), run.seed);
        let dir = dir_for(texts.keys());
        let in_archive = |path: &Path| without_dots(&dir.join(path)).display().to_string();
        Ok(Self {
            scenario: in_archive(&source.path),
            texts: texts.into_iter().map(|(path, text)| (in_archive(Path::new(&path)), text)).collect(),
            again: if dir.as_os_str().is_empty() { again } else { format!("cd {} && {again}", dir.display()) },
            with: source.with,
            warnings,
        })
    }
}

fn warning_of_private_key(path: &Path, old: &str, new: &str) -> Option<String> {
    let lines = private_keys_in(old);
    let fate = if lines.iter().any(|line| new.contains(line)) {
        "which is packed as it is"
    } else {
        "which has random letters now; the recipient must make a new one"
    };
    (!lines.is_empty()).then(|| format!("{} has a private key, {fate}", path.display()))
}

/// A directory that is so deep that no path leads out of its top.
fn dir_for<'a>(paths: impl Iterator<Item = &'a String>) -> PathBuf {
    let depth = |path: &String| Path::new(path).components().take_while(|part| *part == Component::ParentDir).count();
    std::iter::repeat_n(STEP_DOWN, paths.map(depth).max().unwrap_or(0)).collect()
}

/// The path by which the scenario of the archive names a file. An absolute one is replaced.
fn place_of(file: &NamedFiles, index: usize) -> String {
    let path = Path::new(&file.named);
    if path.is_relative() {
        return file.named.clone();
    }
    let dir = Path::new("files").join((index + 1).to_string()).join(dir_for(file.texts.keys()));
    dir.join(path.file_name().unwrap_or("directory".as_ref())).display().to_string()
}

/// Reads the scenario and its manifests as a run would.
fn check(source: &Source, texts: &BTreeMap<String, String>) -> Result<(), String> {
    let scenario = Scenario::parse(source, &BTreeMap::new()).map_err(|error| error.to_string())?;
    for entry in &scenario.apply {
        let named =
            entry.as_str().map(|named| without_dots(Path::new(named))).filter(|named| named.file_name().is_some());
        let is_named = |path: &&String| named.as_ref().is_some_and(|named| Path::new(path).starts_with(named));
        let of_files = texts.iter().filter(|(path, _)| is_named(path) && Path::new(path) != source.path);
        let inline = entry.is_object().then(|| ("apply".to_owned(), entry.to_string()));
        let all = of_files.map(|(path, text)| (path.clone(), text.clone())).chain(inline);
        Manifests::of(all.map(Ok), None).map_err(|error| error.details.first().cloned().unwrap_or(error.message))?;
    }
    Ok(())
}

/// A sentence for each value whose replacement may change the run.
fn doubts(run: &Timeline, values: &BTreeSet<SecretValue>) -> Vec<String> {
    let files = || {
        run.inputs
            .files
            .iter()
            .flat_map(|file| file.texts.values())
            .chain(run.source.with.values())
            .chain([&run.source.text])
    };
    let mut doubts = BTreeSet::new();
    for SecretValue { secret, key, bytes } in values.iter().filter(|value| value.key != PRIVATE_KEY) {
        let own = Secrets::new([bytes.as_slice()]);
        let mut count = 0;
        for text in files() {
            own.replace(text, |_, _| {
                count += 1;
                String::new()
            });
        }
        let is_structured = !str::from_utf8(bytes)
            .is_ok_and(|text| !text.trim().contains(char::is_whitespace) && !text.contains("://"));
        if let Some(path) = key.strip_prefix(PART_PREFIX) {
            doubts.insert(format!("the chart's value {path} is a part of a Secret, and has random letters now; `--public {key}` keeps it if it is not secret"));
        } else if count > 0 && is_structured {
            doubts.insert(format!("the key {key} of the Secret {secret} has random letters now; if it was a file, a certificate or a URL, make a new one"));
        } else if count > 1 {
            doubts.insert(format!("the value of the key {key} of the Secret {secret} is replaced in {count} places; `--public {key}` keeps it if it is not secret"));
        }
    }
    doubts.into_iter().collect()
}
