//! The parsed form of a `CustomResourceDefinition`.

use super::column::{Column, SelectableField};
use super::pattern::Patterns;
use super::scale::Scale;
use super::schema::Schema;
use super::{elements, is_established, text, texts};
use crate::cel::{RuleTree, VALIDATIONS};
use crate::normalize::Mismatch;
use serde_json::Value;
use std::cmp::{Ordering, Reverse};
use std::sync::OnceLock;

/// A custom resource with all its versions.
#[derive(Debug)]
pub struct Definition {
    /// Such as `cert-manager.io`.
    pub group: String,
    /// The accepted names, or the requested ones if the definition is not established.
    pub names: Names,
    pub is_namespaced: bool,
    /// Whether its names have been accepted. Only then is it served.
    pub is_established: bool,
    /// In the order of [`compare_versions`]: the first one that is served is the preferred one.
    pub versions: Vec<Version>,
    storage: usize,
}

/// The names of a custom resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    pub plural: String,
    pub singular: String,
    pub kind: String,
    pub list_kind: String,
    pub short_names: Vec<String>,
    pub categories: Vec<String>,
}

/// One version of a custom resource.
#[derive(Debug)]
pub struct Version {
    /// Such as `v1`.
    pub name: String,
    /// Such as `cert-manager.io/v1`.
    pub api_version: String,
    pub is_served: bool,
    /// The warning for each request, if the version is deprecated.
    pub deprecation: Option<String>,
    /// Whether it has the subresource `status`. Otherwise `status` is an ordinary field.
    pub has_status: bool,
    /// The subresource `scale`.
    pub scale: Option<Scale>,
    /// The columns of a table after `Name`. A version that defines none has `Age`.
    pub columns: Vec<Column>,
    /// The fields for selectors, besides the name and the namespace.
    pub selectable_fields: Vec<SelectableField>,
    pub(crate) schema: Schema,
    pub(super) kind: String,
    /// The schema as JSON, for OpenAPI and for compiling the rules. A text takes far less memory than a tree.
    pub(crate) source: String,
    /// The CEL rules, if the schema has any. The first write of an object compiles them.
    pub(crate) cel_rules: Option<OnceLock<RuleTree>>,
}

impl Definition {
    /// Parses a definition that has its defaults and has passed validation.
    ///
    /// # Errors
    /// If it has no storage version, or a schema that cannot be read.
    pub fn parse(definition: &Value) -> Result<Self, Mismatch> {
        let mismatch = |message: String| Mismatch { path: "spec.versions".to_owned(), message };
        let spec = &definition["spec"];
        let is_established = is_established(definition);
        let names = Names::read(if is_established { &definition["status"]["acceptedNames"] } else { &spec["names"] });
        let group = text(&spec["group"]);
        let mut given: Vec<&Value> = elements(&spec["versions"]).collect();
        given.sort_by_key(|version| priority(text(&version["name"])));
        let storage = given.iter().position(|version| version["storage"] == true);
        let storage = storage.ok_or_else(|| mismatch("expected a storage version".to_owned()))?;
        let successor = given.iter().find(|version| version["served"] == true && version["deprecated"] != true);
        let successor = successor.map(|version| text(&version["name"]));
        let mut patterns = Patterns::of_stored();
        let versions =
            given.iter().map(|version| Version::parse(version, group, &names.kind, successor, &mut patterns));
        let versions = versions.collect::<Result<_, _>>().map_err(mismatch)?;
        let is_namespaced = spec["scope"] == "Namespaced";
        Ok(Self { group: group.to_owned(), names, is_namespaced, is_established, versions, storage })
    }

    /// The version with this name, whether it is served or not.
    #[must_use]
    pub fn version(&self, name: &str) -> Option<&Version> {
        self.versions.iter().find(|version| version.name == name)
    }

    /// The version in which objects are stored.
    #[must_use]
    pub fn storage_version(&self) -> &Version {
        &self.versions[self.storage]
    }
}

impl Names {
    /// Reads `spec.names` or `status.acceptedNames`.
    #[must_use]
    pub fn read(names: &Value) -> Self {
        Self {
            plural: text(&names["plural"]).to_owned(),
            singular: text(&names["singular"]).to_owned(),
            kind: text(&names["kind"]).to_owned(),
            list_kind: text(&names["listKind"]).to_owned(),
            short_names: texts(&names["shortNames"]),
            categories: texts(&names["categories"]),
        }
    }
}

impl Version {
    /// `successor` is the best version that is served and not deprecated.
    fn parse(
        version: &Value,
        group: &str,
        kind: &str,
        successor: Option<&str>,
        patterns: &mut Patterns,
    ) -> Result<Self, String> {
        let name = text(&version["name"]);
        let source = &version["schema"]["openAPIV3Schema"];
        let deprecation = (version["deprecated"] == true).then(|| {
            let successor = successor.filter(|successor| compare_versions(successor, name).is_lt());
            let advice = successor.map(|successor| format!("; use {group}/{successor} {kind}")).unwrap_or_default();
            let given = version["deprecationWarning"].as_str();
            given.map_or_else(|| format!("{group}/{name} {kind} is deprecated{advice}"), str::to_owned)
        });
        Ok(Self {
            name: name.to_owned(),
            api_version: format!("{group}/{name}"),
            is_served: version["served"] == true,
            deprecation,
            has_status: version["subresources"]["status"].is_object(),
            scale: version["subresources"].get("scale").map(Scale::parse),
            columns: Column::parse_all(&version["additionalPrinterColumns"]),
            selectable_fields: elements(&version["selectableFields"]).map(SelectableField::parse).collect(),
            schema: Schema::parse_root(source, patterns)?,
            kind: kind.to_owned(),
            source: source.to_string(),
            cel_rules: has_cel_rules(source).then(OnceLock::new),
        })
    }

    /// Converts an object of any version of the same definition to this one: it gets this `apiVersion` and kind, and loses the
    /// fields that this version lacks.
    ///
    /// # Errors
    /// If it is no object, or its metadata is malformed.
    pub fn convert(&self, object: &mut Value) -> Result<(), Mismatch> {
        self.schema.prune_object(object, &mut Vec::new())?;
        object["apiVersion"] = self.api_version.as_str().into();
        object["kind"] = self.kind.as_str().into();
        Ok(())
    }
}

pub(super) fn has_cel_rules(schema: &Value) -> bool {
    let properties = schema["properties"].as_object().into_iter().flat_map(|properties| properties.values());
    let mut inner = properties.chain(schema.get("items")).chain(schema.get("additionalProperties"));
    schema.get(VALIDATIONS).is_some() || inner.any(has_cel_rules)
}

/// Orders the names of versions by falling priority: `v2`, `v1`, `v2beta1`, `v1beta2`, `v1alpha1`, and then all other names
/// alphabetically.
#[must_use]
pub fn compare_versions(one: &str, other: &str) -> Ordering {
    priority(one).cmp(&priority(other))
}

fn priority(name: &str) -> (Reverse<Option<[u64; 3]>>, &str) {
    (Reverse(rank(name)), name)
}

/// The stability, the major and the minor number of a name such as `v1beta2`.
fn rank(name: &str) -> Option<[u64; 3]> {
    let numbers = name.strip_prefix('v')?;
    for (stability, word) in [(0, "alpha"), (1, "beta")] {
        if let Some((major, minor)) = numbers.split_once(word) {
            return Some([stability, major.parse().ok()?, minor.parse().ok()?]);
        }
    }
    Some([2, numbers.parse().ok()?, 0])
}
