//! Configuration that is kept apart from templates: config maps and secrets, and how templates refer to them.
//! Plain data, valid once it exists. Contents are never printed, not even by `Debug`.

use crate::id::{Key, Name};
use crate::object::Meta;
use crate::spec::{Container, EnvValue, LocalSource, Template};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub use domain_types::object_kind::ConfigKind;

/// Shared bytes, whose debug output does not show them.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Blob(pub Arc<[u8]>);

impl Blob {
    /// Whether it has no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<String> for Blob {
    fn from(text: String) -> Self {
        Self(text.into_bytes().into())
    }
}

impl From<Vec<u8>> for Blob {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl Blob {
    pub(crate) fn of_json(value: &serde_json::Value) -> Self {
        value.to_string().into_bytes().into()
    }

    /// The value of stored JSON; null if there is none.
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.0).unwrap_or_default()
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The content of a config map or a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigSpec {
    /// Contents by key.
    pub data: BTreeMap<Name, Blob>,
    /// More contents of a config map: those that need not be text.
    pub binary_data: BTreeMap<Name, Blob>,
    /// A secret's type, for people and programs; nothing depends on it.
    pub type_name: Name,
    /// Whether the contents can never change.
    pub is_immutable: bool,
}

impl ConfigSpec {
    /// The content of a key.
    #[must_use]
    pub fn content(&self, key: &Name) -> Option<&Blob> {
        self.data.get(key).or_else(|| self.binary_data.get(key))
    }

    /// Every content, by key.
    pub fn contents(&self) -> impl Iterator<Item = (&Name, &Blob)> {
        self.data.iter().chain(&self.binary_data)
    }
}

/// A config map or a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// Identity and labels.
    pub meta: Meta,
    /// Its content.
    pub spec: Arc<ConfigSpec>,
}

/// A reference to a config map or a secret in the same namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigRef {
    /// Of which kind.
    pub kind: ConfigKind,
    /// Its name.
    pub name: Name,
    /// Whether it, or the key, may be missing.
    pub is_optional: bool,
}

impl Template {
    /// The config maps and secrets that pods of this template, in this namespace, refer to.
    #[must_use]
    pub fn configs(&self, namespace: &Name) -> BTreeSet<(ConfigKind, Key)> {
        let key = |config: &ConfigRef| Key { namespace: namespace.clone(), name: config.name.clone() };
        self.config_refs().map(|config| (config.kind, key(config))).collect()
    }

    /// Whether they refer to the one of this kind and name.
    #[must_use]
    pub fn reads(&self, kind: ConfigKind, name: &Name) -> bool {
        self.config_refs().any(|config| config.kind == kind && config.name == *name)
    }

    fn config_refs(&self) -> impl Iterator<Item = &ConfigRef> {
        let volumes = self.local_volumes.iter().flat_map(|volume| {
            let (one, several) = match &volume.source {
                LocalSource::Config { config, .. } => (Some(config), &[][..]),
                LocalSource::Projected { sources, .. } => (None, &sources[..]),
                LocalSource::EmptyDir { .. } | LocalSource::Fields { .. } | LocalSource::HostPath { .. } => {
                    (None, &[][..])
                }
            };
            one.into_iter().chain(several.iter().filter_map(|source| source.config.as_ref()))
        });
        volumes.chain(self.every_container().flat_map(Container::configs))
    }
}

impl Container {
    fn configs(&self) -> impl Iterator<Item = &ConfigRef> {
        let single = self.env.iter().filter_map(|variable| match &variable.value {
            EnvValue::Key { config, .. } => Some(config),
            EnvValue::Text(_) | EnvValue::Field(_) | EnvValue::Resource { .. } => None,
        });
        self.env_from.iter().map(|from| &from.config).chain(single)
    }
}
