//! Reads manifests: from files, directories and standard input, and the built-in storage classes. Patches are read by the
//! same rules.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use api::manifest::{self, Document, ManifestError, Object};
use serde_json::Value;

use crate::error::CliError;

/// The storage classes of a new cluster.
pub(crate) const STORAGE_CLASSES: &str = include_str!("../../../cluster-config/storage-classes.yaml");

/// The largest file that is read. It takes about ten times its size in memory.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// One document of a file.
#[derive(Debug)]
pub(crate) struct Manifest {
    /// The name of the file.
    pub(crate) file: String,
    document: Document,
}

impl Manifest {
    /// The object that the document describes.
    pub(crate) fn object(&self) -> &Object {
        &self.document.object
    }
}

/// Reads all documents of all files. The error has the mistakes of all of them.
pub(crate) fn read_files<P: AsRef<Path>>(files: &[P], namespace: Option<&str>) -> Result<Vec<Manifest>, CliError> {
    let (mut given, mut mistakes) = (Vec::new(), Vec::new());
    let mut hint = None;
    for file in &list_files(files)? {
        let (name, text) = read_text(file)?;
        match manifest::parse(&name, &text) {
            Ok(documents) => {
                given.extend(documents.into_iter().map(|document| Manifest { file: name.clone(), document }));
            }
            Err(errors) => {
                for error in errors {
                    mistakes.push(error.to_string());
                    hint = hint.or(error.hint);
                }
            }
        }
    }
    if !mistakes.is_empty() {
        let check = "correct the manifest, then check it with: holdfast apply --dry-run -f FILE".to_owned();
        return Err(refusal("nothing was changed: ", mistakes).hint(hint.unwrap_or(check)));
    }
    if let Some(namespace) = namespace {
        given.iter_mut().for_each(|given| set_namespace(&mut given.document.object, namespace));
    }
    Ok(given)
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
pub(crate) fn read_classes(text: &str) -> Vec<Manifest> {
    let file = "storage-classes.yaml";
    let documents = manifest::parse(file, text).expect("invariant: what is built in is well-formed");
    documents.into_iter().map(|document| Manifest { file: file.to_owned(), document }).collect()
}

/// The commands that make the built-in storage classes.
pub(crate) fn class_commands() -> Vec<domain::Command> {
    let command = |given: &Manifest| {
        let manifest::Object::StorageClass(object) = given.object() else { return None };
        let (class, labels, annotations, spec) = api::convert::class_from_wire(object).ok()?;
        Some(domain::Command::ApplyClass { class, spec, labels, annotations })
    };
    let commands: Option<_> = read_classes(STORAGE_CLASSES).iter().map(command).collect();
    commands.expect("invariant: the built-in classes are valid")
}

/// Adds the file, line and column to a server's error, which begins with the path of a field.
pub(crate) fn with_location(given: &Manifest, error: CliError) -> CliError {
    let path = error.message.split([':', ' ']).next().unwrap_or_default();
    let place = given.document.place(path);
    let message = format!("{}:{}:{}: {}", given.file, place.line, place.column, error.message);
    CliError { message, ..error }
}

/// The given files, with each directory replaced by the manifests in it, sorted by name.
fn list_files<P: AsRef<Path>>(files: &[P]) -> Result<Vec<PathBuf>, CliError> {
    let mut found = Vec::new();
    for file in files.iter().map(AsRef::as_ref) {
        if !file.is_dir() {
            found.push(file.to_owned());
            continue;
        }
        let failed = |error| CliError::refused(format!("cannot read {}: {error}", file.display()));
        let entries = std::fs::read_dir(file).map_err(failed)?.collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let is_manifest = |path: &PathBuf| {
            path.extension().is_some_and(|extension| ["yaml", "yml", "json"].iter().any(|known| extension == *known))
        };
        let mut manifests: Vec<_> = entries.iter().map(std::fs::DirEntry::path).filter(is_manifest).collect();
        if manifests.is_empty() {
            return Err(CliError::refused(format!("no .yaml, .yml or .json files found in {}", file.display())));
        }
        manifests.sort();
        found.extend(manifests);
    }
    Ok(found)
}

/// Reads a file, or standard input for `-`. Returns its name for messages, and its text.
pub(crate) fn read_text(file: &Path) -> Result<(String, String), CliError> {
    let name = file.display().to_string();
    let failed = |error| CliError::refused(format!("cannot read {name}: {error}"));
    if name.starts_with("http://") || name.starts_with("https://") {
        return Err(CliError::refused(format!("cannot read {name}: expected a file, not a URL"))
            .hint(format!("curl -fsSL {name} | holdfast apply -f -")));
    }
    let bytes = if name == "-" { read_bytes(std::io::stdin()) } else { File::open(file).and_then(read_bytes) };
    let name = if name == "-" { "<stdin>".to_owned() } else { name.clone() };
    let text = manifest::decode(bytes.map_err(failed)?);
    let text = text.map_err(|error| CliError::refused(format!("cannot read {name}: {error}")))?;
    Ok((name, text))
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
