//! Gathers what another person needs to read a run and to repeat it: its manifests, and the files that its scenario names.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use cli::helmignore::Helmignore;
use cli::manifests::Manifest;
use cli::verb::Verb;
use console::error::CliError;
use report::output;
use report::secrets::RunSecrets;
use scenario::archive::{Archive, unpacking};
use scenario::manifests::{Applied, EXAMPLE};
use scenario::{Scenario, Step, recipe, without_dots};
use timeline::source::Source;
use timeline::{Inputs, NamedFiles, Timeline, kept};

use super::kustomization;

/// Further files are left out.
const BYTES_MAX: u64 = 32 << 20;
const FILES_MAX: usize = 2_000;
/// How deep packed charts may lie within each other.
const PACKED_DEPTH_MAX: usize = 8;
/// The flags of `holdfast`, kubectl and Helm that name a file or a directory. Those for credentials are not among them.
const FILE_FLAGS: [(&str, Keep); 9] = [
    ("-f", Keep::Manifests),
    ("--filename", Keep::Manifests),
    ("-k", Keep::Kustomization),
    ("--kustomize", Keep::Kustomization),
    ("--values", Keep::Manifests),
    ("--patch-file", Keep::Manifests),
    ("--from-file", Keep::All),
    ("--from-env-file", Keep::All),
    ("--set-file", Keep::Manifests),
];

/// The files of a directory that are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Keep {
    /// The manifests in the directory, which may lie beside anything else.
    Manifests,
    /// The kustomization of the directory, and the files that it names.
    Kustomization,
    /// The files that Helm reads.
    Chart,
    All,
}

/// Reads the manifests of a scenario. An error may quote a value, so it makes their Secrets known, too.
pub(super) fn read_manifests(
    source: &Source,
    scenario: &Scenario,
    is_own: bool,
    archive: Option<&Archive>,
) -> Result<Applied, CliError> {
    Applied::read(source, scenario, is_own).or_else(|error| learn_secrets(source, scenario, archive).and(Err(error)))
}

/// Hides the secrets of a scenario and its files in all further output, even if its manifests are invalid.
pub(crate) fn learn_secrets(source: &Source, scenario: &Scenario, archive: Option<&Archive>) -> Result<(), CliError> {
    gather(source, scenario, &Applied { all: Vec::new() }, archive).map(drop)
}

/// The secrets of the scenario and its files are hidden in all further output.
pub(super) fn gather(
    source: &Source,
    scenario: &Scenario,
    applied: &Applied,
    archive: Option<&Archive>,
) -> Result<Inputs, CliError> {
    let top = archive.and_then(|archive| Some(archive.confinement.as_ref()?.bounds.root.clone()));
    let mut budget = Budget { bytes: BYTES_MAX, files: FILES_MAX, top };
    let steps_dir = if archive.is_some() { source.dir() } else { Path::new(".") };
    let files = named_paths(source, scenario, steps_dir)
        .into_iter()
        .map(|(named, path, keep)| budget.read(named, &path, keep))
        .collect();
    let directories = [source.dir(), Path::new(".")].into_iter().filter_map(|dir| fs::canonicalize(dir).ok());
    let inputs = Inputs {
        manifests: applied.all.iter().map(Manifest::to_json).collect::<Result<_, _>>()?,
        files,
        earlier_secrets: Vec::new(),
        directories: directories.chain(std::env::home_dir()).collect(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        machine: report::machine(),
        context: None,
        context_flags: Vec::new(),
    };
    let run = Timeline { source: source.clone(), inputs, ..Timeline::default() };
    output::learn_run(&RunSecrets::gather(&run, scenario, &[]));
    Ok(run.inputs)
}

/// The files and directories that a scenario names, without links.
pub(crate) fn real_paths(source: &Source, scenario: &Scenario) -> BTreeSet<PathBuf> {
    named_paths(source, scenario, Path::new("."))
        .into_iter()
        .filter_map(|(_, path, _)| path.canonicalize().ok())
        .collect()
}

/// Each path as the scenario has it, and as this process finds it. Only those that exist. The verbs of Holdfast find their files in
/// `steps_dir`.
fn named_paths(source: &Source, scenario: &Scenario, steps_dir: &Path) -> BTreeSet<(String, PathBuf, Keep)> {
    let beside = |named: &str, keep| (named.to_owned(), source.dir().join(named), keep);
    let applied = scenario.apply.iter().filter_map(|entry| entry.as_str()).filter(|file| !file.starts_with(EXAMPLE));
    let catalogue = scenario.own_cluster.iter().filter_map(|own| own.catalogue.as_deref());
    let mut paths: BTreeSet<_> = applied.chain(catalogue).map(|named| beside(named, Keep::Manifests)).collect();
    let recipes = scenario.loads.iter().filter_map(|load| load.model.as_ref()?.recipe());
    paths.extend(
        recipes.filter(|one| recipe::built_in(&one.path).is_none()).map(|one| beside(&one.named, Keep::Manifests)),
    );
    for words in scenario.loads.iter().filter(|load| load.model.is_none()).filter_map(|load| load.program.as_ref()) {
        let relative = words.iter().filter(|word| Path::new(word).is_relative());
        paths.extend(relative.map(|word| beside(word, Keep::Manifests)).filter(|(_, path, _)| path.is_file()));
    }
    for step in scenario.setup.iter().chain(&scenario.steps).chain(&scenario.actions) {
        let dir = if step.action.is_tool() { source.dir() } else { steps_dir };
        let given = flagged_paths(step).chain(copied_path(step).map(|named| (named, Keep::All)));
        paths.extend(given.map(|(named, keep)| (named.to_owned(), dir.join(named), keep)));
        let is_chart = |path: &Path| path.join("Chart.yaml").is_file() || path.extension() == Some("tgz".as_ref());
        let charts = step.words.iter().filter(|word| step.words[0] == "helm" && is_chart(&dir.join(word)));
        paths.extend(charts.map(|word| beside(word, Keep::Chart)));
    }
    paths.retain(|(named, path, _)| !named.is_empty() && path.exists());
    paths
}

fn flagged_paths(step: &Step) -> impl Iterator<Item = (&str, Keep)> {
    let has_files = !matches!(step.action.cluster_verb(), Some(Verb::Logs(_)));
    // The words after `--` are a command in a container.
    let own = step.words.split(|word| word == "--").next().filter(|_| has_files).unwrap_or_default();
    let apart = own.windows(2).map(|pair| (pair[0].as_str(), pair[1].as_str()));
    let pairs = apart.chain(own.iter().filter_map(|word| word.split_once('=')));
    let values =
        pairs.filter_map(|(flag, value)| Some((value, FILE_FLAGS.iter().find(|(known, _)| *known == flag)?.1)));
    // A value may be a list, and each of its files may have a key.
    values.flat_map(|(value, keep)| value.split(',').filter_map(move |file| Some((file.rsplit('=').next()?, keep))))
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
    /// A confined run keeps no file outside of this directory, whichever word looks like its path.
    top: Option<PathBuf>,
}

impl Budget {
    fn read(&mut self, named: String, top: &Path, keep: Keep) -> NamedFiles {
        let mut read = NamedFiles { named, ..NamedFiles::default() };
        // Each path as it leads from `top`, through links and `..`.
        let mut paths = vec![PathBuf::new()];
        let mut seen = BTreeSet::new();
        let mut helmignore = Helmignore::default();
        while let Some(way) = paths.pop() {
            let below = without_dots(&way);
            if !seen.insert(below.clone()) {
                continue;
            }
            let is_top = way.as_os_str().is_empty();
            let path = if is_top { top.to_owned() } else { top.join(&way) };
            if helmignore.ignores(&way, path.is_dir()) {
                continue;
            }
            let is_manifest =
                path.extension().is_some_and(|found| ["yaml", "yml", "json"].iter().any(|one| found == *one));
            let done = if way.is_absolute() {
                Err(anyhow::anyhow!("a kustomization names it by an absolute path"))
            } else if self.top.as_ref().is_some_and(|top| !path.canonicalize().is_ok_and(|real| real.starts_with(top)))
            {
                Err(anyhow::anyhow!("it is not in the archive"))
            } else if path.is_dir() && keep == Keep::Kustomization {
                paths.extend(kustomization::files_of(&path).into_iter().map(|name| way.join(name)));
                Ok(())
            } else if path.is_dir() && (is_top || matches!(keep, Keep::Chart | Keep::All) && !path.is_symlink()) {
                // Without its rules, no file of a chart is known to be harmless.
                let rules =
                    (is_top && keep == Keep::Chart).then(|| Helmignore::of_chart(top).map(|rules| helmignore = rules));
                let names = rules.transpose().and_then(|_| list(&path));
                names.map(|names| paths.extend(names.into_iter().map(|name| way.join(name))))
            } else if keep == Keep::Chart && (is_top || is_packed_subchart(&below)) {
                self.read_bytes(&path).and_then(|bytes| self.unpack_chart(&bytes, &below, 1, &mut read))
            } else if is_top || keep != Keep::Manifests || is_manifest {
                self.read_bytes(&path).and_then(|bytes| self.add_text(bytes, &below, &mut read))
            } else {
                Ok(())
            };
            if let Err(error) = done {
                leave_out(&mut read, &below, &error);
            }
            if self.files == 0 && !paths.is_empty() {
                read.left_out.push(format!("{}: a run keeps at most {FILES_MAX} files", read.named));
                break;
            }
        }
        read
    }

    fn read_bytes(&mut self, path: &Path) -> anyhow::Result<Vec<u8>> {
        self.files = self.files.saturating_sub(1);
        let metadata = fs::metadata(path)?;
        anyhow::ensure!(metadata.is_file(), "it is not a regular file");
        anyhow::ensure!(metadata.len() <= self.bytes, "a run keeps at most {} MiB of files", BYTES_MAX >> 20);
        Ok(fs::read(path)?)
    }

    fn add_text(&mut self, bytes: Vec<u8>, below: &Path, read: &mut NamedFiles) -> anyhow::Result<()> {
        let text = text_of(bytes)?;
        self.bytes = self.bytes.saturating_sub(text.len() as u64);
        read.texts.insert(below.to_string_lossy().into_owned(), text);
        Ok(())
    }

    /// Keeps a packed chart as a directory, which is the same to Helm. So its files are searched for secrets like all others.
    fn unpack_chart(&mut self, packed: &[u8], path: &Path, depth: usize, read: &mut NamedFiles) -> anyhow::Result<()> {
        anyhow::ensure!(depth <= PACKED_DEPTH_MAX, "it is packed within {PACKED_DEPTH_MAX} others");
        // Helm takes a subchart whose name ends in `.tgz` for a file.
        let dir =
            path.to_string_lossy().strip_suffix(".tgz").map_or_else(PathBuf::new, |stem| format!("{stem}-tgz").into());
        let mut files = Vec::new();
        let unpacked = unpacking::read(packed, self.bytes, &mut |inner, file| {
            let Some(file) = file else { return Ok(()) };
            self.files = self.files.checked_sub(1).with_context(|| format!("a run keeps at most {FILES_MAX} files"))?;
            self.bytes -= file.size;
            let mut bytes = Vec::new();
            file.content.read_to_end(&mut bytes)?;
            files.push((dir.join(inner), bytes));
            Ok(())
        });
        unpacked.context("the run cannot be repeated without this chart")?;
        files.retain(|(below, _)| !below.iter().any(|name| name.to_string_lossy().starts_with('.')));
        for (below, bytes) in files {
            let done = if is_packed_subchart(&below) {
                self.unpack_chart(&bytes, &below, depth + 1, read)
            } else {
                text_of(bytes).map(|text| drop(read.texts.insert(below.to_string_lossy().into_owned(), text)))
            };
            done.unwrap_or_else(|error| leave_out(read, &below, &error));
        }
        Ok(())
    }
}

fn text_of(bytes: Vec<u8>) -> anyhow::Result<String> {
    let text = api::manifest::decode(&bytes).ok().filter(|text| !text.contains('\0'));
    text.context("it is not text, so it cannot be searched for secrets")
}

fn is_packed_subchart(path: &Path) -> bool {
    path.extension() == Some("tgz".as_ref()) && path.parent().is_some_and(|dir| dir.ends_with("charts"))
}

fn leave_out(read: &mut NamedFiles, below: &Path, reason: &anyhow::Error) {
    let path = Path::new(&read.named).join(below);
    read.left_out.push(format!("{}: {reason:#}", path.components().as_path().display()));
}

/// The names in a directory, without hidden ones such as `.git`, and without kept runs and clusters, which have Secrets and volumes.
fn list(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut names =
        fs::read_dir(dir)?.map(|entry| Ok(PathBuf::from(entry?.file_name()))).collect::<std::io::Result<Vec<_>>>()?;
    let is_ours = |path: &Path| kept::run_file(path).exists() || path.join(api::cluster_file::NAME).exists();
    names.retain(|name| !name.to_string_lossy().starts_with('.') && !is_ours(&dir.join(name)));
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copied_files_are_named() {
        let text = "steps: [{do: 'kubectl -n db cp schema.sql db-0:/tmp/a'}, {do: 'kubectl cp db-0:/tmp/a b'}, {do: 'exec db-0 -- cp a b:c'}]";
        let scenario = Scenario::from_text(text).unwrap();
        assert_eq!(scenario.steps.iter().filter_map(copied_path).collect::<Vec<_>>(), ["schema.sql"]);
    }

    #[test]
    fn a_chart_is_kept_without_its_ignored_files_and_a_damaged_one_gets_a_warning() {
        let dir = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("db/.helmignore", "\u{feff}secrets/\r\n*.key\nprod.yaml"),
            ("db/Chart.yaml", ""),
            ("db/templates/all.yaml", ""),
            ("db/secrets/word", ""),
            ("db/files/tls.key", ""),
            ("db/prod.yaml", ""),
            ("db-2.tgz", "\0"),
        ] {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let text = "steps: [{do: helm install one db -f db/prod.yaml}, {do: helm upgrade one db-2.tgz}]";
        let source = Source { path: dir.path().join("mine.yaml"), ..Source::default() };
        let scenario = Scenario::from_text(text).unwrap();
        let mut budget = Budget { bytes: BYTES_MAX, files: FILES_MAX, top: None };
        let named = named_paths(&source, &scenario, dir.path());
        let files: Vec<_> = named.into_iter().map(|(named, path, keep)| budget.read(named, &path, keep)).collect();
        let [chart, packed, values] = &files[..] else { panic!("{files:?}") };
        assert_eq!(chart.texts.keys().collect::<Vec<_>>(), ["Chart.yaml", "templates/all.yaml"]);
        assert!(packed.left_out[0].starts_with("db-2.tgz: the run cannot be repeated"), "{packed:?}");
        assert_eq!((values.named.as_str(), values.texts.len()), ("db/prod.yaml", 1));
    }

    fn packed(files: &[(&str, &[u8])]) -> Vec<u8> {
        let mut archive = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
        for (path, bytes) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            header.set_mode(0o644);
            archive.append_data(&mut header, Path::new("top").join(path), *bytes).unwrap();
        }
        archive.into_inner().unwrap().finish().unwrap()
    }

    fn read_packed(bytes: &[u8], room: u64) -> NamedFiles {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, bytes).unwrap();
        Budget { bytes: room, files: FILES_MAX, top: None }.read("db.tgz".to_owned(), file.path(), Keep::Chart)
    }

    #[test]
    fn packed_charts_are_kept_as_directories() {
        let inner = packed(&[("Chart.yaml", b"a"), (".env", b"b"), ("logo.png", b"\xff")]);
        let read = read_packed(&packed(&[("Chart.yaml", b"c"), ("charts/sub-1.0.tgz", &inner)]), BYTES_MAX);
        assert_eq!(read.texts.keys().collect::<Vec<_>>(), ["Chart.yaml", "charts/sub-1.0-tgz/Chart.yaml"]);
        assert!(read.left_out.len() == 1 && read.left_out[0].contains("logo.png: it is not text"), "{read:?}");
    }

    #[test]
    fn packed_charts_stay_within_the_limits() {
        let large = read_packed(&packed(&[("values.yaml", &vec![b'a'; 2 << 20])]), 1 << 20);
        let nest = |inner: Vec<u8>, _| packed(&[("charts/a.tgz", &inner)]);
        let deep = read_packed(&(0..PACKED_DEPTH_MAX).fold(packed(&[("Chart.yaml", b"a")]), nest), BYTES_MAX);
        for (read, reason) in [(large, "more than 1 MiB"), (deep, "within 8 others")] {
            assert!(read.texts.is_empty() && read.left_out[0].contains(reason), "{read:?}");
        }
    }

    #[test]
    fn no_file_of_a_chart_is_kept_if_helm_rejects_its_helmignore() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(".helmignore"), "**/*.key").unwrap();
        fs::write(dir.path().join("tls.key"), "").unwrap();
        let read = Budget { bytes: BYTES_MAX, files: FILES_MAX, top: None }.read("db".into(), dir.path(), Keep::Chart);
        assert!(read.texts.is_empty() && read.left_out[0].starts_with("db: .helmignore:1: "), "{read:?}");
    }

    #[test]
    fn a_kustomization_is_kept_with_its_files_and_no_directory_with_earlier_runs() {
        let dir = tempfile::tempdir().unwrap();
        let overlay = dir.path().join("all/overlay");
        for (path, text) in [
            (
                overlay.join("kustomization.yaml"),
                "{resources: [../../base/], namespace: .., secretGenerator: [{envs: [.env]}]}",
            ),
            (overlay.join(".env"), "a=b"),
            (overlay.join("unused.env"), "a=c"),
            (kept::run_file(&overlay.join("runs/a-1")), "{}"),
            (overlay.join("runs/a-1/volumes/rows"), ""),
            (overlay.join("../other.yaml"), ""),
            (
                dir.path().join("base/kustomization.yml"),
                "{components: [../base], configMapGenerator: [{files: [key=.conf]}]}",
            ),
            (dir.path().join("base/.conf"), ""),
        ] {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        for (keep, expected) in [
            (
                Keep::Kustomization,
                vec!["../../base/.conf", "../../base/kustomization.yml", ".env", "kustomization.yaml"],
            ),
            (Keep::All, vec!["kustomization.yaml", "unused.env"]),
            (Keep::Manifests, vec!["kustomization.yaml"]),
        ] {
            let read =
                Budget { bytes: BYTES_MAX, files: FILES_MAX, top: None }.read("overlay".to_owned(), &overlay, keep);
            assert_eq!(read.texts.keys().collect::<Vec<_>>(), expected);
            assert_eq!(read.left_out, [""; 0]);
        }
    }
}
