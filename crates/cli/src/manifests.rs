//! Reads manifests: from files, directories, kustomizations and standard input, and the built-in storage classes. Patches are read by the
//! same rules.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use api::manifest::{self, Allowance, Document, ManifestError, Object, UntypedDocument};
use clap::Args;
use console::error::CliError;
use console::print;
use serde_json::Value;

use crate::kustomize;

/// The storage classes of a new cluster.
pub const STORAGE_CLASSES: &str = include_str!("../../../cluster-config/storage-classes.yaml");

/// The largest file that is read.
pub(crate) const FILE_BYTES_MAX: u64 = 256 << 20;

/// One document of a file.
#[derive(Debug)]
pub struct Manifest {
    /// The name of the file.
    pub(crate) file: String,
    /// The namespace of the command line, for an object that names none.
    pub(crate) namespace: Option<String>,
    pub(crate) body: Body,
}

/// The object of a manifest.
#[derive(Debug)]
pub(crate) enum Body {
    /// Of a kind with a message.
    Typed(Document),
    /// Of any other kind, which the cluster may serve or not.
    Untyped(UntypedDocument),
}

impl Manifest {
    /// The object that the document describes, if its kind has a message.
    pub const fn object(&self) -> Option<&Object> {
        match &self.body {
            Body::Typed(document) => Some(&document.object),
            Body::Untyped(_) => None,
        }
    }

    /// The kind of its object, such as "Deployment".
    pub fn kind(&self) -> &str {
        match &self.body {
            Body::Typed(document) => document.object.kind().kind,
            Body::Untyped(document) => document.kind(),
        }
    }

    /// The name of its object.
    pub fn name(&self) -> &str {
        match &self.body {
            Body::Typed(document) => document.object.name(),
            Body::Untyped(document) => document.name(),
        }
    }

    /// Its object as JSON.
    pub fn to_json(&self) -> Result<Value, CliError> {
        Ok(match &self.body {
            Body::Typed(document) => serde_json::to_value(&document.object)?,
            Body::Untyped(document) => document.json.clone(),
        })
    }

    /// Whether its kind is none of Kubernetes' own, and so needs a definition.
    pub fn is_custom(&self) -> bool {
        matches!(&self.body, Body::Untyped(one) if resources::Resource::of_kind(one.api_version(), one.kind()).is_none())
    }

    /// Whether it configures webhooks.
    pub fn is_of_webhooks(&self) -> bool {
        self.kind().ends_with("WebhookConfiguration")
    }

    /// The image of each container that will run, and whether the container has a command.
    pub(crate) fn images(&self) -> Vec<(&str, bool)> {
        match &self.body {
            Body::Typed(document) => {
                let specs = document.object.pod_spec().into_iter();
                let containers = specs.flat_map(|(spec, _)| spec.init_containers.iter().chain(&spec.containers));
                containers.map(|container| (container.image.as_str(), !container.command.is_empty())).collect()
            }
            Body::Untyped(document)
                if ["CronJob", "DaemonSet", "Deployment", "Job", "ReplicaSet"].contains(&document.kind()) =>
            {
                let owner = document.json["spec"].get("jobTemplate").unwrap_or(&document.json);
                let spec = &owner["spec"]["template"]["spec"];
                let containers = ["initContainers", "containers"].into_iter().filter_map(|list| spec[list].as_array());
                containers
                    .flatten()
                    .filter_map(|one| Some((one["image"].as_str()?, !one["command"][0].is_null())))
                    .collect()
            }
            Body::Untyped(_) => Vec::new(),
        }
    }

    fn place(&self, path: &str) -> manifest::Place {
        match &self.body {
            Body::Typed(document) => document.place(path),
            Body::Untyped(document) => document.place(path),
        }
    }

    /// A sentence about a field, after its file, line and column.
    pub(crate) fn located(&self, path: &str, sentence: &str) -> String {
        let place = self.place(path);
        format!("{}:{}:{}: {sentence}", self.file, place.line, place.column)
    }

    /// The mistakes in its values that can be found without a cluster.
    pub(crate) fn findings(&self) -> Vec<String> {
        let findings = self.object().map(api::convert::findings).unwrap_or_default();
        findings.iter().map(|finding| self.located(&finding.path, &finding.to_string())).collect()
    }
}

const RECURSIVE_HINT: &str = "-R reads the directories below it, too";

/// The flags that name manifests.
#[derive(Clone, Debug, Default, Args)]
pub struct Sources {
    /// Manifest, directory of manifests, or - for standard input; can be repeated.
    #[arg(short, long = "filename", value_name = "FILE", value_delimiter = ',')]
    pub files: Vec<PathBuf>,
    /// Read the directories given with -f recursively.
    #[arg(short = 'R', long, requires = "files")]
    pub recursive: bool,
    /// Directory with a kustomization.yaml.
    #[arg(short, long, value_name = "DIR", conflicts_with = "files")]
    pub kustomize: Option<PathBuf>,
}

/// The content of all files.
#[derive(Debug, Default)]
pub struct Manifests {
    pub objects: Vec<Manifest>,
    /// A line for each field without effect, and for each that Kubernetes would refuse.
    warnings: Vec<String>,
    /// Those of them for which Kubernetes would refuse an object.
    pub objections: Vec<String>,
    /// Counts the values of all files.
    pub allowance: Allowance,
}

impl Sources {
    pub(crate) const fn is_empty(&self) -> bool {
        self.files.is_empty() && self.kustomize.is_none()
    }

    /// Reads files for a command that has no flag for recursion. They may have no object.
    pub fn read_files(files: Vec<PathBuf>, namespace: Option<&str>) -> Result<Manifests, CliError> {
        Self { files, ..Self::default() }.read_allowing_none(namespace).map_err(|error| match error.hint.as_deref() {
            Some(RECURSIVE_HINT) => {
                CliError { hint: Some("name the directory that has the manifests itself".to_owned()), ..error }
            }
            _ => error,
        })
    }

    /// Reads all documents of all files. The error has the mistakes of all of them. As in kubectl, a file without objects is
    /// skipped, but one of the files must have an object.
    pub fn read(&self, namespace: Option<&str>) -> Result<Manifests, CliError> {
        let manifests = self.read_allowing_none(namespace)?;
        if manifests.objects.is_empty() && !self.is_empty() {
            return Err(no_objects(self.files.iter().chain(&self.kustomize)));
        }
        Ok(manifests)
    }

    /// Reads all documents of all files, even if none of them has an object.
    pub fn read_allowing_none(&self, namespace: Option<&str>) -> Result<Manifests, CliError> {
        Manifests::of(self.texts()?, namespace)
    }

    /// Reads the text of each file, with its name for messages.
    pub fn texts(&self) -> Result<impl Iterator<Item = Result<(String, String), CliError>>, CliError> {
        let built =
            self.kustomize.iter().map(|dir| Ok((format!("<kustomize {}>", dir.display()), kustomize::build(dir)?)));
        Ok(list_files(&self.files, self.recursive)?.into_iter().map(|file| read_text(&file)).chain(built))
    }
}

impl Manifests {
    /// Reads texts, each with its name for messages.
    pub fn of(
        texts: impl Iterator<Item = Result<(String, String), CliError>>,
        namespace: Option<&str>,
    ) -> Result<Self, CliError> {
        let (mut all, mut mistakes, mut hint) = (Self::default(), Vec::new(), None);
        for text in texts {
            let (name, text) = text?;
            let content = manifest::read_within(&name, &text, &mut all.allowance);
            mistakes.extend(content.mistakes.iter().map(ToString::to_string));
            hint = hint.or_else(|| content.mistakes.into_iter().find_map(|mistake| mistake.hint));
            all.warnings.extend(content.warnings.iter().chain(&content.objections).map(ToString::to_string));
            all.objections.extend(content.objections.iter().chain(&content.former_versions).map(ToString::to_string));
            let bodies =
                content.documents.into_iter().map(Body::Typed).chain(content.untyped.into_iter().map(Body::Untyped));
            let first = all.objects.len();
            all.objects.extend(bodies.map(|body| Manifest {
                file: name.clone(),
                namespace: namespace.map(str::to_owned),
                body,
            }));
            all.objects[first..].sort_by_key(|given| given.place(""));
            if all.allowance.check().is_err() {
                break;
            }
        }
        if !mistakes.is_empty() {
            mistakes.extend(all.objects.iter().flat_map(Manifest::findings));
            let check = "correct the manifest, then check it with: holdfast apply --dry-run -f FILE".to_owned();
            return Err(nothing_changed(mistakes).hint(hint.unwrap_or(check)));
        }
        for given in &mut all.objects {
            if let (Body::Typed(document), Some(namespace)) = (&mut given.body, namespace) {
                set_namespace(&mut document.object, namespace);
            }
        }
        Ok(all)
    }

    pub fn print_warnings(&self) {
        self.warnings.iter().for_each(|line| print::note(format!("warning: {line}")));
    }
}

/// The error for files and directories of which none has an object.
pub fn no_objects(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> CliError {
    let names = paths.into_iter().map(|path| display_name(path.as_ref()));
    CliError::refused(format!("no objects found in {}", print::some_names(names)))
}

fn display_name(file: &Path) -> String {
    if file == Path::new("-") { "<stdin>".to_owned() } else { file.display().to_string() }
}

/// The error for manifests with these mistakes.
pub(crate) fn nothing_changed(mistakes: Vec<String>) -> CliError {
    refusal("nothing was changed: ", mistakes)
}

/// Reads a patch or an edited object in YAML or JSON. The name stands for the text in messages.
pub(crate) fn read_value(name: &str, text: &str) -> Result<Value, CliError> {
    let told = |errors: Vec<ManifestError>| refusal("", errors.iter().map(ToString::to_string).collect());
    manifest::parse_value(name, text).map_err(told)
}

/// An error with the number of the mistakes, and a line for each.
fn refusal(beginning: &str, mistakes: Vec<String>) -> CliError {
    let word = if mistakes.len() == 1 { "mistake" } else { "mistakes" };
    let error = CliError::refused(format!("{beginning}{} {word} found", mistakes.len()));
    CliError { details: mistakes, ..error }
}

/// Parses storage classes: [`STORAGE_CLASSES`], or a changed copy of it.
pub fn read_classes(text: &str) -> Vec<Manifest> {
    let file = "storage-classes.yaml";
    let documents = manifest::parse(file, text).expect("invariant: what is built in is well-formed");
    documents
        .into_iter()
        .map(|document| Manifest { file: file.to_owned(), namespace: None, body: Body::Typed(document) })
        .collect()
}

/// The commands that make the built-in storage classes.
pub(crate) fn class_commands() -> Vec<domain::Command> {
    let command = |given: &Manifest| api::convert::command_from_wire(given.object()?).ok()?;
    let commands: Option<_> = read_classes(STORAGE_CLASSES).iter().map(command).collect();
    commands.expect("invariant: the built-in classes are valid")
}

/// Adds the file, line and column to a server's error. The path of its field is at its beginning, or stands as in the errors of
/// Kubernetes.
pub(crate) fn with_location(given: &Manifest, error: CliError) -> CliError {
    let after = |mark: &str| error.message.split_once(mark).filter(|_| given.object().is_none()).map(|(_, rest)| rest);
    let of_wrong_type = || Some(after("this is no ")?.split_once(": ")?.1);
    let rest =
        after(" is invalid: ").or_else(|| after("unknown field ")).or_else(of_wrong_type).unwrap_or(&error.message);
    let path = rest.trim_start_matches(['[', '"']).split([':', ' ', '"']).next().unwrap_or_default();
    let error = CliError { message: given.located(path, &error.message), ..error };
    if error.message.ends_with(": expected a string") { error.hint(manifest::QUOTING_HINT) } else { error }
}

/// The given files, with each directory replaced by the manifests in it, sorted by name.
fn list_files(files: &[PathBuf], is_recursive: bool) -> Result<Vec<PathBuf>, CliError> {
    let mut found = Vec::new();
    for file in files {
        let before = found.len();
        if file.is_dir() {
            list_directory(file, is_recursive, &mut found)?
        } else {
            found.push(file.clone())
        }
        if found.len() == before {
            let error = CliError::refused(format!("no .yaml, .yml or .json files found in {}", file.display()));
            return Err(if is_recursive { error } else { error.hint(RECURSIVE_HINT) });
        }
    }
    Ok(found)
}

/// Links to directories are not followed, so that no circle is. The data of clusters below `dir` is left out.
fn list_directory(dir: &Path, is_recursive: bool, found: &mut Vec<PathBuf>) -> Result<(), CliError> {
    let failed = |error| CliError::refused(format!("cannot read {}: {error}", dir.display()));
    let mut entries = std::fs::read_dir(dir).map_err(failed)?.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let (path, is_dir) = (entry.path(), entry.file_type().map_err(failed)?.is_dir());
        if is_dir && is_recursive && !is_data_dir(&path) {
            list_directory(&path, true, found)?;
        } else if !is_dir
            && path.extension().is_some_and(|extension| ["yaml", "yml", "json"].iter().any(|known| extension == *known))
        {
            found.push(path);
        }
    }
    Ok(())
}

/// A manifest may be called `cluster.json`, too.
fn is_data_dir(dir: &Path) -> bool {
    local_cluster::Layout::open(dir)
        .is_ok_and(|layout| layout.cluster_file().exists() && layout.storage().is_dir() && layout.logs().is_dir())
}

/// Reads a file, or standard input for `-`. Returns its name for messages, and its text.
pub fn read_text(file: &Path) -> Result<(String, String), CliError> {
    let name = file.display().to_string();
    let failed = |error| CliError::refused(format!("cannot read {name}: {error}"));
    if name.starts_with("http://") || name.starts_with("https://") {
        return Err(CliError::refused(format!("cannot read {name}: expected a file, not a URL"))
            .hint(format!("curl -fsSL {name} | holdfast apply -f -")));
    }
    let bytes = if name == "-" { read_bytes(std::io::stdin()) } else { read_file(file) };
    let name = display_name(file);
    let text = manifest::decode(&bytes.map_err(failed)?);
    let text = text.map_err(|error| CliError::refused(format!("cannot read {name}: {error}")))?;
    Ok((name, text))
}

/// Reads a file that is not larger than a manifest may be.
pub(crate) fn read_file(path: &Path) -> std::io::Result<Vec<u8>> {
    File::open(path).and_then(read_bytes)
}

fn read_bytes(source: impl Read) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if FILE_BYTES_MAX < bytes.len() as u64 {
        let limit = format!("it is larger than {} MiB: split it into several files", FILE_BYTES_MAX >> 20);
        return Err(std::io::Error::new(ErrorKind::FileTooLarge, limit));
    }
    Ok(bytes)
}

fn set_namespace(object: &mut Object, namespace: &str) {
    let metadata = match object {
        Object::StatefulSet(object) => &mut object.metadata,
        Object::PersistentVolumeClaim(object) => &mut object.metadata,
        Object::Pod(object) => &mut object.metadata,
        Object::Service(object) => &mut object.metadata,
        Object::PodDisruptionBudget(object) => &mut object.metadata,
        Object::ConfigMap(object) => &mut object.metadata,
        Object::Secret(object) => &mut object.metadata,
        _ => return,
    };
    let metadata = metadata.get_or_insert_default();
    if metadata.namespace.is_empty() {
        metadata.namespace = namespace.to_owned();
    }
}
