//! Config maps and secrets, both ways.

use super::Desired;
use super::check::{At, FieldError};
use super::meta::{Marks, marks_from_wire, meta_to_wire};
use crate::name::check_subdomain;
use crate::v1;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use domain::State;
use domain::config::{Blob, Config, ConfigSpec};
use domain::id::{Key, Name};
use messages::limits::CONFIG_BYTES_MAX;
use std::collections::BTreeMap;

const SECRET_TYPE_DEFAULT: &str = "Opaque";

type Entries = BTreeMap<Name, Blob>;

/// Reads a config map.
///
/// # Errors
/// The first field that breaks a rule.
pub fn config_map_from_wire(wire: &v1::ConfigMap) -> Result<Desired<ConfigSpec>, FieldError> {
    let Marks { key, labels, annotations } = marks_from_wire(wire.metadata.as_ref(), check_subdomain)?;
    let data = entries(&wire.data, At::root("data"), |text, _| Ok(text.as_bytes().to_vec()))?;
    let binary_data = entries(&wire.binary_data, At::root("binaryData"), decoded)?;
    let spec = ConfigSpec { data, binary_data, type_name: Name::default(), is_immutable: wire.immutable };
    check_size(&spec)?;
    Ok(Desired { key, labels, annotations, spec })
}

/// Reads a secret.
///
/// # Errors
/// The first field that breaks a rule.
pub fn secret_from_wire(wire: &v1::Secret) -> Result<Desired<ConfigSpec>, FieldError> {
    let Marks { key, labels, annotations } = marks_from_wire(wire.metadata.as_ref(), check_subdomain)?;
    let mut data = entries(&wire.data, At::root("data"), decoded)?;
    data.append(&mut entries(&wire.string_data, At::root("stringData"), |text, _| Ok(text.as_bytes().to_vec()))?);
    let type_name = if wire.r#type.is_empty() { SECRET_TYPE_DEFAULT } else { &wire.r#type };
    let spec =
        ConfigSpec { data, binary_data: Entries::new(), type_name: type_name.into(), is_immutable: wire.immutable };
    check_size(&spec)?;
    Ok(Desired { key, labels, annotations, spec })
}

fn entries(
    wire: &BTreeMap<String, String>,
    at: At<'_>,
    content: impl Fn(&str, At<'_>) -> Result<Vec<u8>, FieldError>,
) -> Result<Entries, FieldError> {
    wire.iter().map(|(key, text)| Ok((Name::new(key), Blob::from(content(text, at.to(key))?)))).collect()
}

fn decoded(text: &str, at: At<'_>) -> Result<Vec<u8>, FieldError> {
    // Long texts are broken into lines, as `base64` writes them.
    let text: String = text.chars().filter(|c| !c.is_ascii_whitespace()).collect();
    // The error must not show the value: it may be a secret that the user forgot to encode.
    STANDARD.decode(text).map_err(|_| at.refuse("must be base64 (stringData of a secret takes plain text)"))
}

fn check_size(spec: &ConfigSpec) -> Result<(), FieldError> {
    let bytes: usize = spec.contents().map(|(_, content)| content.0.len()).sum();
    if bytes <= CONFIG_BYTES_MAX {
        return Ok(());
    }
    let rule = format_args!("must hold no more than {CONFIG_BYTES_MAX} bytes (1 MiB) together, and holds {bytes}");
    Err(At::root("data").refuse(rule))
}

/// Writes a config map.
#[must_use]
pub fn config_map_to_wire(state: &State, key: &Key, config: &Config) -> v1::ConfigMap {
    let text = |(key, content): (&Name, &Blob)| (key.to_string(), String::from_utf8_lossy(&content.0).into_owned());
    v1::ConfigMap {
        api_version: "v1".to_owned(),
        kind: "ConfigMap".to_owned(),
        metadata: Some(meta_to_wire(state, key, &config.meta)),
        data: config.spec.data.iter().map(text).collect(),
        binary_data: encoded(&config.spec.binary_data),
        immutable: config.spec.is_immutable,
    }
}

/// Writes a secret.
#[must_use]
pub fn secret_to_wire(state: &State, key: &Key, config: &Config) -> v1::Secret {
    v1::Secret {
        api_version: "v1".to_owned(),
        kind: "Secret".to_owned(),
        metadata: Some(meta_to_wire(state, key, &config.meta)),
        data: encoded(&config.spec.data),
        string_data: BTreeMap::new(),
        r#type: config.spec.type_name.to_string(),
        immutable: config.spec.is_immutable,
    }
}

fn encoded(entries: &Entries) -> BTreeMap<String, String> {
    entries.iter().map(|(key, content)| (key.to_string(), STANDARD.encode(&content.0))).collect()
}
