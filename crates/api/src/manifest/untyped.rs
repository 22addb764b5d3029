//! Objects of kinds without a message. Only a cluster knows whether it serves the kind, and only it checks the fields.

use std::collections::BTreeMap;

use super::node::{Node, Place, Value};
use super::reader::{Finding, ONLY_A_PREFIX, child_path};
use super::{ManifestError, errors, nearest_place, value};
use crate::text::{quoted, shown};

/// An object as JSON, and where it stands.
#[derive(Clone, Debug, PartialEq)]
pub struct UntypedDocument {
    /// The object. It is a map that has a `kind`.
    pub json: serde_json::Value,
    /// The line of the file at which it begins, from 1.
    pub line: u64,
    places: BTreeMap<String, Place>,
    mistakes: Vec<(Place, String)>,
}

impl UntypedDocument {
    pub(super) fn of(node: &Node) -> Self {
        let mut findings = Vec::new();
        let json = value::to_json(node, &mut findings);
        let mut places = BTreeMap::new();
        note_places(node, "", &mut places);
        let mistakes = findings.into_iter().map(|finding| (finding.place, finding.message)).collect();
        let mut document = Self { json, line: node.place.line, places, mistakes };
        if document.name().is_empty() {
            let (path, message) = if document.json["metadata"]["generateName"].is_string() {
                ("metadata.generateName", ONLY_A_PREFIX)
            } else {
                ("metadata.name", "metadata.name: must be given, as a string")
            };
            document.mistakes.push((document.place(path), message.to_owned()));
        }
        document
    }

    /// Such as "apps/v1".
    #[must_use]
    pub fn api_version(&self) -> &str {
        self.json["apiVersion"].as_str().unwrap_or_default()
    }

    /// Such as "Deployment".
    #[must_use]
    pub fn kind(&self) -> &str {
        self.json["kind"].as_str().unwrap_or_default()
    }

    /// Its name, or "".
    #[must_use]
    pub fn name(&self) -> &str {
        self.json["metadata"]["name"].as_str().unwrap_or_default()
    }

    /// As [`Document::place`](super::Document::place).
    #[must_use]
    pub fn place(&self, path: &str) -> Place {
        nearest_place(&self.places, self.line, path)
    }

    /// The mistakes that JSON cannot carry to a server, such as duplicate fields. They do not matter if the object is skipped.
    #[must_use]
    pub fn mistakes(&self, file_name: &str) -> Vec<ManifestError> {
        errors(file_name, self.mistakes.iter().map(|(place, message)| Finding::at(*place, message.clone())).collect())
    }

    /// The sentence for a cluster that does not serve the kind.
    #[must_use]
    pub fn why_left_out(&self) -> String {
        format!("{} is skipped: the cluster does not serve this kind of {}", self.title(), shown(self.api_version()))
    }

    /// The mistake for a caller that needs a message.
    pub(super) fn refusal(&self) -> Finding {
        Finding::at(self.place(""), format!("{} of {} cannot be used here", self.title(), shown(self.api_version())))
    }

    fn title(&self) -> String {
        format!("{} {}", shown(self.kind()), quoted(self.name()))
    }

    /// Moves everything down, to where the document stands in its file.
    pub(super) fn shift(&mut self, lines: u64) {
        self.line += lines;
        let places = self.places.values_mut().chain(self.mistakes.iter_mut().map(|(place, _)| place));
        places.for_each(|place| place.line += lines);
    }
}

/// Paths that are longer get the place of a field around them. Otherwise a long key would be copied for every value below it.
const PATH_BYTES_MAX: usize = 256;

fn note_places(node: &Node, path: &str, places: &mut BTreeMap<String, Place>) {
    let mut note = |path: String, place: Place, inner: &Node| {
        if path.len() <= PATH_BYTES_MAX {
            note_places(inner, &path, places);
            places.insert(path, place);
        }
    };
    match &node.value {
        Value::Map(entries) => {
            for (key, value) in entries {
                note(child_path(path, &key.as_key()), if value.has_parts() { key.place } else { value.place }, value);
            }
        }
        Value::List(items) => {
            items.iter().enumerate().for_each(|(index, item)| note(format!("{path}[{index}]"), item.place, item));
        }
        Value::Null | Value::Bool(_) | Value::Integer(_) | Value::Float(_) | Value::Text(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use crate::manifest::{Place, read};

    #[test]
    fn an_object_without_a_message_keeps_its_fields_and_their_places() {
        let text = "---\n---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec:\n  a: [{b: 1}]\n  c: 1\n  c: 2\n";
        let content = read("f", text);
        let [document] = &content.untyped[..] else { panic!("{content:?}") };
        assert!(content.mistakes.is_empty());
        assert_eq!(document.json["spec"]["a"][0]["b"], 1);
        assert_eq!(document.place("spec.a[0].b.unknown"), Place { line: 7, column: 11 });
        assert_eq!(document.mistakes("f")[0].to_string(), "f:9:3: duplicate field `c`");
    }

    #[test]
    fn a_list_of_such_objects_is_read_item_by_item() {
        let content = read("f", "{apiVersion: apps/v1, kind: DeploymentList, items: [{metadata: {name: a}}, {}]}");
        assert_eq!(content.untyped.iter().map(|document| document.mistakes("f").len()).collect::<Vec<_>>(), [0, 1]);
    }
}
