//! Manifests: objects as users write them, in YAML or JSON, in Kubernetes' shape.
//!
//! Every field that is unknown, unsupported or of the wrong type is reported with its position and the likely
//! intention. All documents are read. Fields without effect here get a warning. The conversions check the values.
//! Objects of kinds without a message are read as JSON, which a server checks.

mod advice;
mod allowance;
mod body;
mod count;
mod default;
mod effects;
mod encoding;
mod json;
mod known;
mod kubernetes;
mod mend;
mod node;
mod output;
mod reader;
mod scalar;
pub mod settings;
mod syntax;
mod treatments;
mod untyped;
mod value;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use allowance::{Allowance, Size, TooLarge};
pub use body::{BodyError, parse_body};
pub use effects::{POLICIES_FEATURE, WithoutEffect, kind_without_effect, without_effect};
pub use encoding::{EncodingError, decode};
pub use known::is_kind_elsewhere;
pub use kubernetes::{broken_rules, check_kept_types, objections_to_change};
pub use messages::object::{KINDS, Kind, Object, Typed, read as read_typed};
pub use node::Place;
pub use output::{ListWriter, list_to_json, list_to_yaml, to_json, to_yaml};
pub use treatments::kept_field_names;
pub use untyped::UntypedDocument;
pub use value::{parse_value, parse_values, parse_values_within};
pub use yaml::Dialect;

use schema::size::{Excess, Position, VALUES_MAX};
use serde::Deserialize as _;

use node::{Node, Value};
use reader::{Finding, Notes, Reader};

use crate::text::shown;
use crate::v1;

/// Beyond this many, mistakes are not told.
const ERRORS_MAX: usize = 100;
/// No valid name or API version is longer. A longer one is not copied for each of the values that it concerns.
const NAME_BYTES_MAX: usize = 317;

/// An object and where it stands.
#[derive(Clone, Debug, PartialEq)]
pub struct Document {
    /// The object.
    pub object: Object,
    /// The line of the file at which it begins, from 1.
    pub line: u64,
    places: BTreeMap<String, Place>,
}

impl Document {
    /// Where a field stands: `spec.template.spec.containers[0].image`. For a field that is not there, where the nearest
    /// field around it stands.
    #[must_use]
    pub fn place(&self, path: &str) -> Place {
        nearest_place(&self.places, self.line, path)
    }
}

/// The place of a field, or of the nearest field around it, or else the first line of its document.
fn nearest_place(places: &BTreeMap<String, Place>, line: u64, mut path: &str) -> Place {
    loop {
        if let Some(place) = places.get(path) {
            return *place;
        }
        match path.rfind(['.', '[']) {
            Some(end) => path = &path[..end],
            None => return Place { line, column: 1 },
        }
    }
}

/// The advice for a value that must be a string.
pub const QUOTING_HINT: &str = "write it in quotes: without them, yes, no, on, off, y and n are booleans, too";

/// One mistake in a manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ManifestError {
    /// The file, as the caller named it.
    pub file: String,
    /// The line, from 1.
    pub line: u64,
    /// The column, in characters from 1.
    pub column: u64,
    /// The field, such as `spec.template.spec.containers[0].naem`; empty if it is the document.
    pub path: String,
    /// The error, and the likely intention.
    pub message: String,
    /// A correction, if one is known.
    pub hint: Option<String>,
}

impl fmt::Display for ManifestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}: {}", self.file, self.line, self.column, self.message)?;
        if let Some((parent, _)) = self.path.rsplit_once('.') {
            write!(f, " (in {parent})")?;
        }
        Ok(())
    }
}

/// All that a file contains. Each list is in the order of the file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Content {
    /// The objects without mistakes.
    pub documents: Vec<Document>,
    /// If there is one, the file must not be used.
    pub mistakes: Vec<ManifestError>,
    /// The objects of kinds without a message.
    pub untyped: Vec<UntypedDocument>,
    /// The fields that have no effect; each sentence once.
    pub warnings: Vec<ManifestError>,
    /// The fields that Holdfast takes and Kubernetes would refuse.
    pub objections: Vec<ManifestError>,
    /// Those of the warnings that are about an API version which Kubernetes no longer has.
    pub former_versions: Vec<ManifestError>,
}

/// Reads all documents of a file, which may have none.
#[must_use]
pub fn read(file_name: &str, text: &str) -> Content {
    read_within(file_name, text, &mut Allowance::default())
}

/// Reads all documents of one of several files that share an allowance. It stops where that is exceeded.
#[must_use]
pub fn read_within(file_name: &str, text: &str, allowance: &mut Allowance) -> Content {
    let mut all = Found::default();
    let mut objections = Vec::new();
    for chunk in syntax::split(text) {
        let mut found = Found::default();
        let (nodes, mended) = syntax::read(&chunk.text, Dialect::Kubectl, allowance);
        for node in nodes.iter().filter(|node| !node.is_null()) {
            found.read(node, Origin::Manifest);
        }
        found.findings.extend(mended);
        found.shift(chunk.lines_before);
        all.documents.extend(found.documents);
        all.findings.extend(found.findings);
        all.untyped.extend(found.untyped);
        all.warnings.extend(found.warnings);
        all.former_versions.extend(found.former_versions);
        if objections.len() < ERRORS_MAX {
            objections.extend(found.objections);
        }
        if all.findings.len() >= ERRORS_MAX || allowance.check().is_err() {
            break;
        }
    }
    let Found { documents, mut findings, untyped, warnings, former_versions, .. } = all;
    if !findings.is_empty()
        && let Some(cause) = syntax::damage_by_copying(text)
    {
        findings.push(cause);
    }
    Content {
        documents,
        mistakes: errors(file_name, findings),
        untyped,
        warnings: each_once(file_name, warnings),
        former_versions: each_once(file_name, former_versions),
        objections: errors(file_name, objections),
    }
}

/// Reads a file all of whose objects are needed.
///
/// # Errors
/// Every mistake, or else every object of a kind without a message.
pub fn parse(file_name: &str, text: &str) -> Result<Vec<Document>, Vec<ManifestError>> {
    let Content { documents, mistakes, untyped, .. } = read(file_name, text);
    let skipped = errors(file_name, untyped.iter().map(UntypedDocument::refusal).collect());
    [mistakes, skipped].into_iter().find(|errors| !errors.is_empty()).map_or(Ok(documents), Err)
}

/// Reads an object that was changed as JSON, with the same checks as a manifest.
///
/// # Errors
/// Every mistake, without a place.
pub fn parse_json(value: &serde_json::Value) -> Result<Object, Vec<ManifestError>> {
    read_json(value).map(|(object, _)| object)
}

/// The same, with the warnings.
///
/// # Errors
/// Every mistake, without a place.
pub fn read_json(value: &serde_json::Value) -> Result<(Object, Vec<ManifestError>), Vec<ManifestError>> {
    let mut found = Found::default();
    let node = Node::of_json(value);
    found.read(&node, Origin::Json);
    found.findings.extend(found.untyped.iter().map(UntypedDocument::refusal));
    if found.findings.is_empty() && found.documents.len() != 1 {
        found.note(&node, "", format!("expected one object, not {}", found.documents.len()));
    }
    match found.documents.pop() {
        Some(document) if found.findings.is_empty() => Ok((document.object, errors("", found.warnings))),
        _ => Err(errors("", found.findings)),
    }
}

/// Reads the pod template of a workload, with the same checks as a manifest. Returns it with the warnings.
///
/// # Errors
/// Every mistake, with a path that begins with `spec.template`.
pub fn read_template(value: &serde_json::Value) -> Result<(v1::PodTemplateSpec, Vec<String>), Vec<ManifestError>> {
    const PATH: &str = "spec.template";
    let node = Node::of_json(value);
    let notes = Notes::default();
    let read = v1::PodTemplateSpec::deserialize(Reader::new(&node, PATH.to_owned(), &notes));
    let mut template = read.map_err(|error| errors("", vec![Finding::at(node.place, error.to_string())]))?;
    let mut found = Found { findings: notes.findings.take(), ..Found::default() };
    for kept in notes.kept.take() {
        let fields = template.spec.as_mut().map(|spec| &mut spec.kept_fields);
        found.keep(fields.zip(kept.path.strip_prefix("spec/")), &kept);
    }
    if let Some(spec) = &mut template.spec {
        crate::kept::set_flags_apart(spec);
        let advice = advice::of_pod_spec(spec, &format!("{PATH}.spec"));
        found.warnings.extend(advice.into_iter().map(|(_, sentence)| Finding::at(node.place, sentence)));
    }
    if !found.findings.is_empty() {
        return Err(errors("", found.findings));
    }
    Ok((template, errors("", found.warnings).into_iter().map(|warning| warning.message).collect()))
}

/// The sentences about the fields of an object that have no effect, or less than in Kubernetes.
#[must_use]
pub fn warnings(object: &Object) -> Vec<String> {
    if !crate::kept::has_kept_fields(object) {
        let advice = advice::advice(object).into_iter().map(|(_, sentence)| Finding::at(Place::default(), sentence));
        return each_once("", advice.collect()).into_iter().map(|warning| warning.message).collect();
    }
    // Only the reader knows the message that a kept field belongs to, and so the reason why it has no effect.
    let json = serde_json::to_value(object).expect("invariant: every message can be written as JSON");
    let mut found = Found::default();
    found.read(&Node::of_json(&json), Origin::Json);
    each_once("", found.warnings).into_iter().map(|warning| warning.message).collect()
}

/// The first warnings, each sentence once.
fn each_once(file_name: &str, mut warnings: Vec<Finding>) -> Vec<ManifestError> {
    let mut seen = BTreeSet::new();
    warnings.retain(|warning| seen.insert(warning.message.clone()));
    errors(file_name, warnings)
}

/// The first mistakes, in the order of the file.
fn errors(file_name: &str, mut findings: Vec<Finding>) -> Vec<ManifestError> {
    findings.sort_by_key(|finding| finding.place);
    findings.truncate(ERRORS_MAX);
    findings.into_iter().map(|finding| located(file_name, finding)).collect()
}

fn located(file_name: &str, finding: Finding) -> ManifestError {
    let Finding { place, path, message, hint } = finding;
    ManifestError { file: file_name.to_owned(), line: place.line, column: place.column, path, message, hint }
}

/// Where an object comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// A user has written it, so it is also checked as Kubernetes would.
    Manifest,
    /// It is stored already, or a server checks it.
    Json,
}

/// The content of a document.
#[derive(Default)]
struct Found {
    documents: Vec<Document>,
    findings: Vec<Finding>,
    untyped: Vec<UntypedDocument>,
    warnings: Vec<Finding>,
    objections: Vec<Finding>,
    former_versions: Vec<Finding>,
}

impl Found {
    fn note(&mut self, node: &Node, path: &str, message: String) {
        self.findings.push(Finding { place: node.place, path: path.to_owned(), message, hint: None });
    }

    /// Reads an object, or a list of objects.
    fn read(&mut self, node: &Node, origin: Origin) {
        if self.findings.len() >= ERRORS_MAX {
            return;
        }
        let Value::Map(entries) = &node.value else {
            let message = format!("an object must be a map with apiVersion and kind, not {}", node.describe());
            return self.note(node, "", message);
        };
        let Some((_, kind_node)) = node.entry("kind") else {
            return self.note_missing_kind(node, entries);
        };
        let Value::Text(kind) = &kind_node.value else {
            let message = format!("`kind` must be a string, not {}", kind_node.describe());
            return self.note(kind_node, "kind", message);
        };
        if let Some(item_kind) = kind.strip_suffix("List")
            && (item_kind.is_empty() || known::all_kinds().any(|known| known == item_kind))
        {
            return self.read_list(node, origin, entries, item_kind);
        }
        if origin == Origin::Manifest && node.size(Position::Element).values > VALUES_MAX {
            return self.note(node, "", format!("the object has {}", Excess::Values));
        }
        if known::is_foreign(node.text("apiVersion").unwrap_or_default(), kind) {
            return self.untyped.push(UntypedDocument::of(node));
        }
        let kind = match KINDS.iter().find(|known| known.kind == *kind) {
            Some(known) => *known,
            None => {
                self.note(kind_node, "kind", known::explain_kind(kind));
                // With the kind that was probably meant, the rest can be looked at, too.
                let meant = known::closest(kind, known::all_kinds());
                match KINDS.iter().find(|known| Some(known.kind) == meant) {
                    Some(known) if !known::is_kind_elsewhere(kind) => *known,
                    _ => return,
                }
            }
        };
        let known_mistakes = self.findings.len();
        let is_former = self.check_api_version(node, kind);
        let document = self.read_object(node, kind, is_former);
        if let Some(document) = document
            && self.findings.len() == known_mistakes
            && (origin == Origin::Json || self.check_as_kubernetes(node, &document, is_former))
        {
            self.documents.push(document);
        }
    }

    /// Returns whether all values have the types that Kubernetes demands.
    fn check_as_kubernetes(&mut self, node: &Node, document: &Document, is_former: bool) -> bool {
        match kubernetes::objections(node, &document.object) {
            Err(mismatch) => {
                self.findings.push(Finding::at(document.place(&mismatch.path), mismatch.to_string()));
                return false;
            }
            // A former version has had its warning.
            Ok(_) if is_former => {}
            Ok(objections) => {
                let located = objections.into_iter().map(|one| Finding::at(document.place(&one.path), one.sentence));
                self.objections.extend(located.take(ERRORS_MAX));
            }
        }
        true
    }

    fn note_missing_kind(&mut self, node: &Node, entries: &[(Node, Node)]) {
        let misspelt = entries.iter().find(|(key, _)| known::closest(&key.as_key(), ["kind"].into_iter()).is_some());
        match misspelt {
            Some((key, _)) => {
                let name = key.as_key();
                self.note(key, &name, format!("unknown field `{}`, did you mean `kind`?", shown(&name)));
            }
            None => self.note(node, "kind", "`kind` is missing, such as `kind: StatefulSet`".to_owned()),
        }
    }

    /// Returns whether it is a former version.
    fn check_api_version(&mut self, node: &Node, kind: Kind) -> bool {
        let wanted = kind.api_version;
        if let Some(former) = node.text("apiVersion").filter(|given| known::is_former_version(given, kind)) {
            let message = format!("{former} is read as {wanted}; Kubernetes does not take it any more");
            self.former_versions.push(Finding::at(node.place, message.clone()));
            self.warnings.push(Finding::at(node.place, message));
            return true;
        }
        match node.entry("apiVersion") {
            Some((_, given)) if matches!(&given.value, Value::Text(text) if text == wanted) => {}
            Some((_, given)) => {
                let message = format!("`apiVersion` of a {} must be {wanted:?}, not {}", kind.kind, given.describe());
                self.note(given, "apiVersion", message);
            }
            None => self.note(node, "apiVersion", format!("`apiVersion` is missing: `apiVersion: {wanted}`")),
        }
        false
    }

    /// `item_kind` is empty for a list of any objects.
    fn read_list(&mut self, node: &Node, origin: Origin, entries: &[(Node, Node)], item_kind: &str) {
        for (key, _) in entries.iter().take(ERRORS_MAX) {
            let name = key.as_key();
            if !["apiVersion", "kind", "metadata", "items"].contains(&name.as_str()) {
                self.note(key, &name, format!("unknown field `{}`", shown(&name)));
            }
        }
        match node.entry("items") {
            Some((_, Node { value: Value::List(items), .. })) if item_kind.is_empty() => {
                for item in items {
                    self.read(item, origin);
                }
            }
            Some((_, Node { value: Value::List(items), .. })) => {
                let version = node.text("apiVersion").filter(|text| text.len() <= NAME_BYTES_MAX).unwrap_or_default();
                for item in items {
                    self.read(&item.clone().or_text("kind", item_kind).or_text("apiVersion", version), origin);
                }
            }
            Some((_, items)) if !items.is_null() => {
                self.note(items, "items", format!("`items` must be a list, not {}", items.describe()));
            }
            _ => {}
        }
    }

    fn read_object(&mut self, node: &Node, kind: Kind, is_former: bool) -> Option<Document> {
        let notes = Notes::default();
        let read = messages::object::read(kind.kind, Reader::new(node, String::new(), &notes));
        let read = read.inspect_err(|error| self.note(node, "", error.to_string())).ok()?;
        let mut object = read.expect("invariant: every kind in KINDS can be read");
        self.findings.extend(notes.findings.take());
        for mut kept in notes.kept.take() {
            if treatments::is_used_by_driver(&object, &kept.path) {
                kept.warning = None;
            }
            self.keep(crate::kept::kept_fields(&mut object, &kept.path), &kept);
        }
        if let Some(spec) = crate::kept::pod_spec_mut(&mut object) {
            crate::kept::set_flags_apart(spec);
        }
        if let (true, Object::StatefulSet(set)) = (is_former, &mut object)
            && let Some(spec) = &mut set.spec
        {
            // In former versions, the selector followed from the template.
            let labels =
                spec.template.as_ref().and_then(|template| template.metadata.clone()).unwrap_or_default().labels;
            spec.selector.get_or_insert(v1::StatefulSetSelector { match_labels: labels, ..Default::default() });
        }
        let document = Document { object, line: node.place.line, places: notes.places.take().into_iter().collect() };
        let advice = advice::advice(&document.object).into_iter();
        self.warnings.extend(advice.map(|(path, sentence)| Finding::at(document.place(&path), sentence)));
        Some(document)
    }

    /// Stores a field in the kept fields of its message, under its path there.
    fn keep(&mut self, place: Option<(&mut BTreeMap<String, String>, &str)>, kept: &reader::Kept) {
        match place {
            Some((fields, path)) => {
                fields.insert(path.to_owned(), kept.json.clone());
                self.warnings.extend(kept.warning.clone().map(|warning| Finding::at(kept.place, warning)));
            }
            None => self.findings.push(Finding::at(kept.place, format!("{} cannot be kept", shown(&kept.path)))),
        }
    }

    /// Moves everything down, to where the document stands in its file.
    fn shift(&mut self, lines: u64) {
        for finding in self
            .findings
            .iter_mut()
            .chain(&mut self.warnings)
            .chain(&mut self.objections)
            .chain(&mut self.former_versions)
        {
            finding.place.line += lines;
        }
        self.untyped.iter_mut().for_each(|document| document.shift(lines));
        for document in &mut self.documents {
            document.line += lines;
            document.places.values_mut().for_each(|place| place.line += lines);
        }
    }
}

#[cfg(test)]
mod tests;
