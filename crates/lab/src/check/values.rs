//! The values of a release, by their keys: those that Helm has stored for a chart, and the fields of manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::path::Path;

use anyhow::Context as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cli::manifests::Manifest;
use console::error::CliError;
use flate2::read::GzDecoder;
use runner::objects::Objects;
use scenario::writing;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use timeline::source::Source;

/// In the directory of a check. It has the passwords among the values.
const FILE: &str = "values.json";
const RELEASE_TYPE: &str = "helm.sh/release.v1";
const RELEASE_BYTES_MAX: u64 = 64 << 20;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Values {
    leaves: BTreeMap<String, Value>,
    /// Those that the user has given to the chart of the database.
    #[serde(skip)]
    pub(super) given: Option<Value>,
}

impl Values {
    pub(super) fn of(objects: &Objects, manifests: impl Iterator<Item = Manifest>) -> Result<Self, CliError> {
        let mut values = Self::default();
        for secret in objects.secrets().filter(|secret| secret.r#type == RELEASE_TYPE) {
            let stored = secret.texts().remove("release").unwrap_or_default();
            let release =
                decode_release(&stored).with_context(|| format!("reading the Secret {}", secret.metadata.name))?;
            let name = release["name"].as_str().unwrap_or_default();
            let prefix = if name.starts_with("stage-") { format!("{name}: ") } else { String::new() };
            values.add(&prefix, &release["chart"]["values"]);
            values.add(&prefix, &release["config"]);
            if prefix.is_empty() {
                values.given = Some(release["config"].as_object().cloned().unwrap_or_default().into());
            }
        }
        for manifest in manifests {
            let (object, key) =
                (manifest.to_json()?, format!("{}/{}", manifest.kind().to_lowercase(), manifest.name()));
            if manifest.kind() == "CustomResourceDefinition" {
                values.leaves.insert(key, object);
            } else {
                values.add(&format!("{key}: "), &object);
            }
        }
        Ok(values)
    }

    /// Adds the leaves of a document. A list of words is one leaf.
    fn add(&mut self, path: &str, value: &Value) {
        let dot = if path.is_empty() || path.ends_with(' ') { "" } else { "." };
        match value {
            Value::Object(fields) => {
                fields.iter().for_each(|(name, field)| self.add(&format!("{path}{dot}{name}"), field))
            }
            Value::Array(items) if items.iter().any(Value::is_object) => {
                items.iter().enumerate().for_each(|(index, item)| self.add(&format!("{path}[{index}]"), item));
            }
            Value::Null => drop(self.leaves.remove(path)),
            leaf => drop(self.leaves.insert(path.to_owned(), leaf.clone())),
        }
    }

    pub(super) fn differing_keys(&self, other: &Self) -> Vec<String> {
        let keys: BTreeSet<&String> = self.leaves.keys().chain(other.leaves.keys()).collect();
        keys.into_iter().filter(|key| self.leaves.get(*key) != other.leaves.get(*key)).cloned().collect()
    }

    pub(super) fn save(&self, dir: &Path) -> Result<(), CliError> {
        writing::save_privately(&Source {
            path: dir.join(FILE),
            text: serde_json::to_string(self)?,
            ..Source::default()
        })
    }

    /// `None` for a check of an earlier release, or a copy of only its table.
    pub(super) fn read(dir: &Path) -> anyhow::Result<Option<Self>> {
        match std::fs::read(dir.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            bytes => Ok(serde_json::from_slice(&bytes.context(FILE)?).context(FILE)?),
        }
    }
}

/// Helm stores a release as JSON in gzip in Base64.
fn decode_release(stored: &str) -> anyhow::Result<Value> {
    let packed = BASE64_STANDARD.decode(stored)?;
    let mut json = Vec::new();
    GzDecoder::new(packed.as_slice()).take(RELEASE_BYTES_MAX + 1).read_to_end(&mut json)?;
    anyhow::ensure!(
        json.len() as u64 <= RELEASE_BYTES_MAX,
        "the release has more than {} MiB",
        RELEASE_BYTES_MAX >> 20
    );
    let counted = api::manifest::Allowance::default().take(serde_json::from_slice(&json)?);
    counted.map_err(|excess| anyhow::anyhow!("the release has {excess}"))?;
    Ok(serde_json::from_slice(&json)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_given_value_replaces_the_default_and_only_differences_are_named() {
        let values = |given: Value| {
            let mut values = Values::default();
            values.add("", &json!({"save": true, "auth": {"users": [{"name": "a"}]}, "args": ["x"]}));
            values.add("", &given);
            values
        };
        for (given, expected) in [
            (json!({"save": true, "auth": {}}), ""),
            (json!({"save": null, "new": {"key": 1}}), "new.key save"),
            (json!({"auth": {"users": [{"name": "b"}]}, "args": ["x", "y"]}), "args auth.users[0].name"),
        ] {
            assert_eq!(values(Value::Null).differing_keys(&values(given)).join(" "), expected);
        }
    }
}
