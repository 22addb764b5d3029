//! An object that is being built, with the names and namespaces that it has had.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use api::manifest::Size;
use serde_json::{Value, json};

/// Kinds of Kubernetes without a namespace.
pub(super) const CLUSTER_WIDE: [&str; 14] = [
    "Namespace",
    "PersistentVolume",
    "StorageClass",
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "PriorityClass",
    "RuntimeClass",
    "IngressClass",
    "CSIDriver",
    "CSINode",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "Node",
];

/// The longest name of an object, a namespace or an image. Each field that refers to one gets a copy.
pub(super) const NAME_BYTES_MAX: usize = 512;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// `default` if the object names none, and empty for a kind without namespaces.
    pub(super) namespace: String,
    pub(super) name: String,
}

impl Place {
    fn of(object: &Value) -> anyhow::Result<Self> {
        let (kind, metadata) = (object["kind"].as_str(), &object["metadata"]);
        let (kind, name) =
            kind.zip(metadata["name"].as_str()).context("an object has no `kind` or no `metadata.name`")?;
        let namespace = match metadata["namespace"].as_str() {
            _ if CLUSTER_WIDE.contains(&kind) => "",
            None | Some("") => "default",
            Some(namespace) => namespace,
        };
        ensure!(name.len().max(namespace.len()) <= NAME_BYTES_MAX, "a name has more than {NAME_BYTES_MAX} bytes");
        Ok(Self { namespace: namespace.to_owned(), name: name.to_owned() })
    }
}

#[derive(Debug)]
pub(super) struct Resource {
    /// It is a map, and so is its `metadata`.
    pub(super) object: Value,
    pub(super) place: Place,
    /// The oldest comes first.
    former: Vec<Place>,
    /// The numbers of the kustomizations that it has passed, the outermost last.
    pub(super) directories: Vec<usize>,
    /// Whether its name gets the digest of its content at the end.
    pub(super) needs_suffix: bool,
    /// Fields that name other objects beside the usual ones, each as in `transform::REFERENCES`.
    pub(super) references: Vec<[String; 3]>,
}

impl Resource {
    pub(super) fn new(object: Value) -> anyhow::Result<Self> {
        Ok(Self {
            place: Place::of(&object)?,
            object,
            former: Vec::new(),
            directories: Vec::new(),
            needs_suffix: false,
            references: Vec::new(),
        })
    }

    pub(super) fn kind(&self) -> &str {
        self.object["kind"].as_str().unwrap_or_default()
    }

    pub(super) fn api_version(&self) -> &str {
        self.object["apiVersion"].as_str().unwrap_or_default()
    }

    /// The size of the object and of its former places.
    pub(super) fn size(&self) -> Size {
        let places = self.former.iter().map(|one| Size::values(2) + Size::text(&one.name) + Size::text(&one.namespace));
        Size::of_json(&self.object) + places.sum()
    }

    /// From the first place to the present one.
    pub(super) fn places(&self) -> impl DoubleEndedIterator<Item = &Place> {
        self.former.iter().chain([&self.place])
    }

    /// Whether this object is, or was, the one that another one names.
    pub(super) fn is_named_by(&self, other: &Self) -> bool {
        self.kind() == other.kind()
            && self.api_version() == other.api_version()
            && self.places().any(|place| *place == other.place)
    }

    /// Sets `name` or `namespace`.
    pub(super) fn set(&mut self, field: &str, value: &str) -> anyhow::Result<()> {
        self.object["metadata"][field] = json!(value);
        self.note_place()
    }

    /// Follows a change of the object.
    pub(super) fn note_place(&mut self) -> anyhow::Result<()> {
        let place = Place::of(&self.object)?;
        if place != self.place {
            self.former.push(std::mem::replace(&mut self.place, place));
        }
        Ok(())
    }

    /// Whether the object is only for the tools that build, and is left out of the result.
    pub(super) fn is_local(&self) -> bool {
        self.object["metadata"]["annotations"].get("config.kubernetes.io/local-config").is_some_and(|is| is != "false")
    }
}

impl std::fmt::Display for Resource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {:?} of {:?}", self.kind(), self.place.name, self.api_version())?;
        match self.place.namespace.as_str() {
            "" => Ok(()),
            namespace => write!(f, " in the namespace {namespace}"),
        }
    }
}

pub(super) fn refuse_duplicates(resources: &[Resource]) -> anyhow::Result<()> {
    let mut seen = BTreeSet::new();
    for resource in resources {
        ensure!(seen.insert((resource.api_version(), resource.kind(), &resource.place)), "{resource} is there twice");
    }
    Ok(())
}

/// The place in the list of the one object that `other` names.
pub(super) fn find(resources: &[Resource], other: &Resource) -> anyhow::Result<Option<usize>> {
    let mut found = (0..resources.len()).filter(|at| resources[*at].is_named_by(other));
    let first = found.next();
    ensure!(found.next().is_none(), "more than one object is, or was, {other}");
    Ok(first)
}
