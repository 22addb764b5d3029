//! The entrance of a load: the addresses at which an application reaches the database from a pod of its own.
//!
//! After the step named in `then`, a client inside a pod keeps using the old credentials until they fail.
//!
//! The client node has the hostname label of `n1`, so that it adds no empty domain to a spread constraint. A pod that tolerates
//! every taint can land there, and an event that hits its node then hits the application, too.

use std::collections::BTreeMap;
use std::fmt;

use db_clients::Target;
use serde::{Deserialize, Serialize};

use super::file::Reader;
use super::model_load::ClientKind;
use super::words::Words;
use crate::Error;

const ADDRESSES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// A database URL, used by a built-in client.
    Url(Target),
    /// A host and port, used by a recipe.
    Host { name: String, port: u16 },
}

/// The namespace and the labels of the application's pod, by which network policies select it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ApplicationPod {
    /// `None` means the namespace of the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub namespace_labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

impl ApplicationPod {
    /// Returns a description of the pod, or `None` if it has no labels and is in the namespace of the database.
    pub fn words(&self) -> Option<String> {
        let with = |labels: &BTreeMap<String, String>| {
            let pairs: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
            if pairs.is_empty() { String::new() } else { format!(" with {}", pairs.join(",")) }
        };
        let place =
            self.namespace.as_ref().map(|name| format!(" in the namespace {name}{}", with(&self.namespace_labels)));
        (*self != Self::default()).then(|| format!("a pod{}{}", with(&self.labels), place.unwrap_or_default()))
    }
}

impl Address {
    fn parse(text: &str, way: &ClientKind) -> Result<Self, Error> {
        match way {
            ClientKind::Client(database) => {
                let target: Target = text.parse()?;
                if target.protocol() != database.target.protocol() || target.is_localhost() {
                    return Err("expected the protocol of `client`, and the name of a Service or a pod".into());
                }
                Ok(Self::Url(target))
            }
            ClientKind::Recipe(_) => {
                let is_name = |name: &str| {
                    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
                };
                let parts = text.rsplit_once(':').filter(|(name, _)| is_name(name));
                let address =
                    parts.and_then(|(name, port)| Some(Self::Host { name: name.to_owned(), port: port.parse().ok()? }));
                address.ok_or_else(|| "expected HOST:PORT for a recipe".into())
            }
            ClientKind::Commands { .. } | ClientKind::Program(_) => Err("it needs `client` or `recipe`".into()),
        }
    }

    /// Reads the field `entrance` of a load.
    pub(crate) fn read_all(given: &Words, way: &ClientKind, reader: &Reader) -> Result<Vec<Self>, Error> {
        if !(1..=ADDRESSES_MAX).contains(&given.texts().len()) {
            return Err(format!("expected 1 to {ADDRESSES_MAX} addresses").into());
        }
        given.texts().iter().map(|text| Self::parse(&reader.fill(text), way)).collect()
    }

    /// Returns the address as `HOST:PORT`.
    pub fn place(&self) -> String {
        match self {
            Self::Url(target) => format!("{}:{}", target.host(), target.port()),
            Self::Host { .. } => self.to_string(),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(target) => target.fmt(f),
            Self::Host { name, port } => write!(f, "{name}:{port}"),
        }
    }
}
