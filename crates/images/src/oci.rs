//! The JSON documents of the OCI image specification, as archives and registries have them.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

/// The maximum size of an index, a manifest or a configuration.
pub const JSON_BYTES_MAX: u64 = 4 << 20;
/// How deeply indexes may name indexes.
pub const DEPTH_MAX: usize = 4;
/// The variants that every processor of its architecture has.
const BASE_VARIANTS: [&str; 3] = ["", "v1", "v8"];

/// An index, or the manifest of one image.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Manifest {
    pub schema_version: u32,
    #[serde(deserialize_with = "or_empty")]
    pub manifests: Vec<Descriptor>,
    pub config: Option<Descriptor>,
    #[serde(deserialize_with = "or_empty")]
    pub layers: Vec<Descriptor>,
}

/// A reference to a blob or a manifest.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Descriptor {
    pub media_type: String,
    pub digest: String,
    pub size: u64,
    #[serde(deserialize_with = "or_empty")]
    pub annotations: BTreeMap<String, String>,
    pub platform: Option<Platform>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

/// The configuration of an image.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Config {
    #[serde(flatten)]
    pub platform: Platform,
    pub(crate) config: Option<Settings>,
    pub rootfs: RootFs,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Settings {
    pub(crate) user: Option<String>,
    pub(crate) env: Option<Vec<String>>,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) cmd: Option<Vec<String>>,
    pub(crate) working_dir: Option<String>,
    pub(crate) stop_signal: Option<String>,
    pub(crate) volumes: Option<BTreeMap<String, IgnoredAny>>,
    pub(crate) healthcheck: Option<IgnoredAny>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct RootFs {
    /// The digests of the layers without compression, lowest first.
    pub diff_ids: Vec<String>,
}

/// Go writes an empty list or map as `null`.
fn or_empty<'de, T: Deserialize<'de> + Default, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl Manifest {
    /// The entry of an index that suits this machine best.
    #[must_use]
    pub fn best_entry(&self) -> Option<&Descriptor> {
        let rank = |entry: &&Descriptor| match &entry.platform {
            Some(platform) if BASE_VARIANTS.contains(&platform.variant.as_deref().unwrap_or_default()) => 0,
            Some(_) => 1,
            None => 2,
        };
        self.manifests.iter().filter(|entry| entry.may_run_here()).min_by_key(rank)
    }
}

impl Descriptor {
    pub(crate) fn may_run_here(&self) -> bool {
        self.platform.as_ref().is_none_or(Platform::is_native)
    }
}

impl Platform {
    /// That of this machine.
    #[must_use]
    pub fn native() -> Self {
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        Self { os: "linux".to_owned(), architecture: architecture.to_owned(), variant: None }
    }

    /// Whether its programs run on this machine.
    #[must_use]
    pub fn is_native(&self) -> bool {
        let own = Self::native();
        self.os == own.os && self.architecture == own.architecture
    }

    /// Whether it marks a statement about another entry of its index.
    #[must_use]
    pub fn is_of_attestation(&self) -> bool {
        self.os == "unknown"
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.os, self.architecture)?;
        self.variant.iter().filter(|variant| !variant.is_empty()).try_for_each(|variant| write!(f, "/{variant}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_entry_that_every_processor_of_this_kind_runs_is_the_best() {
        let own = Platform::native().architecture;
        let entries = [
            json!({"digest": "base", "platform": {"os": "linux", "architecture": own}}),
            json!({"digest": "newer", "platform": {"os": "linux", "architecture": own, "variant": "v9"}}),
            json!({"digest": "unnamed", "annotations": null}),
            json!({"digest": "windows", "platform": {"os": "windows", "architecture": own}}),
            json!({"digest": "attestation", "platform": {"os": "unknown", "architecture": "unknown"}}),
        ];
        for (first, expected) in [Some("base"), Some("newer"), Some("unnamed"), None].into_iter().enumerate() {
            let listed: Vec<_> = entries[first..].iter().rev().collect();
            let index: Manifest = serde_json::from_value(json!({"manifests": listed})).unwrap();
            assert_eq!(index.best_entry().map(|entry| entry.digest.as_str()), expected);
        }
    }
}
