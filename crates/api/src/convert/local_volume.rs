//! Volumes that are made with the pod and end with it, both ways.

use super::check::{At, FieldError};
use super::env::{config_ref, field_from_wire, field_to_wire, resource_from_wire, resource_to_wire};
use crate::name::check_data_key;
use crate::quantity::{format_bytes, parse_bytes};
use crate::v1;
use domain::config::ConfigKind;
use domain::spec::{EnvValue, FieldFile, KeyFile, LocalSource, LocalVolume, Projection};

const MODE_DEFAULT: u32 = 0o644;
/// More sources than this in a projected volume are refused: each may have 1 MiB.
const PROJECTIONS_MAX: usize = 100;

/// The source of a volume that ends with its pod; `None` for other volumes.
pub(super) fn source_from_wire(wire: &v1::Volume, at: At<'_>) -> Result<Option<LocalSource>, FieldError> {
    let config = |kind, name: &str, is_optional, items: &[v1::KeyToPath], mode, at: At<'_>| {
        let config = config_ref(kind, name, is_optional, at)?;
        Ok(LocalSource::Config { config, items: items_from_wire(items, at)?, mode: mode_or_default(mode, at)? })
    };
    let fields = |wire: &v1::DownwardApiVolumeSource, at: At<'_>| {
        Ok(LocalSource::Fields {
            items: fields_from_wire(&wire.items, at)?,
            mode: mode_or_default(wire.default_mode, at)?,
        })
    };
    let sources = [
        wire.empty_dir.as_ref().map(|dir| empty_dir_from_wire(dir, at.to("emptyDir"))),
        wire.config_map.as_ref().map(|map| {
            config(ConfigKind::ConfigMap, &map.name, map.optional, &map.items, map.default_mode, at.to("configMap"))
        }),
        wire.secret.as_ref().map(|one| {
            config(ConfigKind::Secret, &one.secret_name, one.optional, &one.items, one.default_mode, at.to("secret"))
        }),
        wire.downward_api.as_ref().map(|wire| fields(wire, at.to("downwardAPI"))),
        wire.host_path.as_ref().map(|wire| host_path_from_wire(wire, at.to("hostPath"))),
        wire.projected.as_ref().map(|wire| projected_from_wire(wire, at.to("projected"))),
    ];
    sources.into_iter().flatten().next().transpose()
}

fn host_path_from_wire(wire: &v1::HostPathVolumeSource, at: At<'_>) -> Result<LocalSource, FieldError> {
    let path = wire.path.as_str();
    if wire.r#type == "Socket" || path.ends_with(".sock") {
        return Err(at.refuse("a pod gets directories and files of its node, and no sockets of the machine"));
    }
    if wire.r#type.ends_with("Device") && !domain::security::is_host_path_in(path, "dev") {
        return Err(at.to("path").refuse("must be below /dev for a device"));
    }
    Ok(LocalSource::HostPath { path: path.to_owned(), kind: wire.r#type.as_str().into() })
}

fn projected_from_wire(wire: &v1::ProjectedVolumeSource, at: At<'_>) -> Result<LocalSource, FieldError> {
    let source = |(index, wire): (usize, &v1::VolumeProjection)| {
        let at = at.item("sources", index);
        let of_config = |kind, wire: &v1::ConfigProjection, at: At<'_>| {
            let config = Some(config_ref(kind, &wire.name, wire.optional, at)?);
            Ok(Projection { config, items: items_from_wire(&wire.items, at)?, fields: Vec::new() })
        };
        match (&wire.config_map, &wire.secret, &wire.downward_api) {
            (Some(map), None, None) => of_config(ConfigKind::ConfigMap, map, at.to("configMap")),
            (None, Some(secret), None) => of_config(ConfigKind::Secret, secret, at.to("secret")),
            (None, None, Some(wire)) => {
                Ok(Projection { fields: fields_from_wire(&wire.items, at.to("downwardAPI"))?, ..Projection::default() })
            }
            // The token of a service account, which is among the kept fields.
            (None, None, None) => Ok(Projection::default()),
            _ => Err(at.refuse("must have one source only")),
        }
    };
    at.to("sources").at_most(PROJECTIONS_MAX, wire.sources.len())?;
    let sources = wire.sources.iter().enumerate().map(source).collect::<Result<_, _>>()?;
    Ok(LocalSource::Projected { sources, mode: mode_or_default(wire.default_mode, at)? })
}

fn empty_dir_from_wire(wire: &v1::EmptyDirVolumeSource, at: At<'_>) -> Result<LocalSource, FieldError> {
    let in_memory = at.to("medium").word(&wire.medium, &[("", false), ("Memory", true)])?;
    let size_at = at.to("sizeLimit");
    let size_max_bytes = match wire.size_limit.as_str() {
        "" => 0,
        limit => parse_bytes(limit).map_err(|error| size_at.refuse(error))?,
    };
    Ok(LocalSource::EmptyDir { in_memory, size_max_bytes })
}

fn items_from_wire(wire: &[v1::KeyToPath], at: At<'_>) -> Result<Vec<KeyFile>, FieldError> {
    let mut items = Vec::with_capacity(wire.len());
    for (index, item) in wire.iter().enumerate() {
        let at = at.item("items", index);
        file_path(&item.path, at.to("path"))?;
        items.push(KeyFile {
            key: at.to("key").name(&item.key, check_data_key)?,
            path: item.path.clone(),
            mode: mode_from_wire(item.mode, at.to("mode"))?,
        });
    }
    Ok(items)
}

fn fields_from_wire(wire: &[v1::DownwardApiVolumeFile], at: At<'_>) -> Result<Vec<FieldFile>, FieldError> {
    let mut items = Vec::with_capacity(wire.len());
    for (index, item) in wire.iter().enumerate() {
        let at = at.item("items", index);
        file_path(&item.path, at.to("path"))?;
        let value = match (&item.field_ref, &item.resource_field_ref) {
            (Some(field), None) => field_from_wire(field, at.to("fieldRef"))?,
            (None, Some(resource)) => resource_from_wire(resource, at.to("resourceFieldRef"))?,
            _ => return Err(at.refuse("must have one of fieldRef and resourceFieldRef")),
        };
        items.push(FieldFile { path: item.path.clone(), value, mode: mode_from_wire(item.mode, at.to("mode"))? });
    }
    Ok(items)
}

/// A path below where the volume appears.
fn file_path<'p>(path: &'p str, at: At<'_>) -> Result<&'p str, FieldError> {
    at.not_empty(path)?;
    let is_relative = !path.starts_with('/') && path.split('/').all(|part| !part.is_empty() && !part.starts_with(".."));
    if is_relative { Ok(path) } else { Err(at.refuse("must be a relative path without \"..\"")) }
}

fn mode_or_default(wire: Option<i32>, at: At<'_>) -> Result<u32, FieldError> {
    Ok(mode_from_wire(wire, at.to("defaultMode"))?.unwrap_or(MODE_DEFAULT))
}

fn mode_from_wire(wire: Option<i32>, at: At<'_>) -> Result<Option<u32>, FieldError> {
    wire.map(|mode| at.count(mode)).transpose()
}

pub(super) fn local_volume_to_wire(volume: &LocalVolume) -> v1::Volume {
    let mut wire = v1::Volume { name: volume.name.to_string(), ..v1::Volume::default() };
    match &volume.source {
        LocalSource::EmptyDir { in_memory, size_max_bytes } => {
            wire.empty_dir = Some(v1::EmptyDirVolumeSource {
                medium: if *in_memory { "Memory" } else { "" }.to_owned(),
                size_limit: if *size_max_bytes == 0 { String::new() } else { format_bytes(*size_max_bytes) },
            });
        }
        LocalSource::Config { config, items, mode } => {
            let items = items.iter().map(item_to_wire).collect();
            let (name, optional, default_mode) = (config.name.to_string(), config.is_optional, mode_to_wire(*mode));
            match config.kind {
                ConfigKind::ConfigMap => {
                    wire.config_map = Some(v1::ConfigMapVolumeSource { name, items, default_mode, optional });
                }
                ConfigKind::Secret => {
                    let secret_name = name;
                    wire.secret = Some(v1::SecretVolumeSource { secret_name, items, default_mode, optional });
                }
            }
        }
        LocalSource::Fields { items, mode } => {
            let items = items.iter().map(field_item_to_wire).collect();
            wire.downward_api = Some(v1::DownwardApiVolumeSource { items, default_mode: mode_to_wire(*mode) });
        }
        LocalSource::HostPath { path, kind } => {
            wire.host_path = Some(v1::HostPathVolumeSource { path: path.clone(), r#type: kind.to_string() });
        }
        LocalSource::Projected { sources, mode } => {
            let sources = sources.iter().map(projection_to_wire).collect();
            wire.projected = Some(v1::ProjectedVolumeSource { sources, default_mode: mode_to_wire(*mode) });
        }
    }
    wire
}

fn projection_to_wire(source: &Projection) -> v1::VolumeProjection {
    let of_kind = |kind| {
        let config = source.config.as_ref().filter(|config| config.kind == kind)?;
        let items = source.items.iter().map(item_to_wire).collect();
        Some(v1::ConfigProjection { name: config.name.to_string(), items, optional: config.is_optional })
    };
    let items: Vec<_> = source.fields.iter().map(field_item_to_wire).collect();
    v1::VolumeProjection {
        config_map: of_kind(ConfigKind::ConfigMap),
        secret: of_kind(ConfigKind::Secret),
        downward_api: (!items.is_empty()).then_some(v1::DownwardApiProjection { items }),
    }
}

fn item_to_wire(item: &KeyFile) -> v1::KeyToPath {
    v1::KeyToPath { key: item.key.to_string(), path: item.path.clone(), mode: item.mode.and_then(mode_to_wire) }
}

fn field_item_to_wire(item: &FieldFile) -> v1::DownwardApiVolumeFile {
    let mut wire = v1::DownwardApiVolumeFile {
        path: item.path.clone(),
        mode: item.mode.and_then(mode_to_wire),
        ..v1::DownwardApiVolumeFile::default()
    };
    match &item.value {
        EnvValue::Field(path) => wire.field_ref = Some(field_to_wire(path)),
        EnvValue::Resource { container, resource, divisor } => {
            wire.resource_field_ref = Some(resource_to_wire(container, resource, *divisor));
        }
        // No file has these: they were refused when the template was read.
        EnvValue::Text(_) | EnvValue::Key { .. } => {}
    }
    wire
}

fn mode_to_wire(mode: u32) -> Option<i32> {
    i32::try_from(mode).ok()
}
