//! Finds the files of a kustomization, for a run to keep. kubectl may build it, so it can have fields that `holdfast apply` lacks.

use std::path::{Path, PathBuf};

use cli::kustomize::file_in;
use serde_json::Value;

/// The kustomization of a directory, with the other kustomizations and the own files that it names, in whichever field. One that
/// cannot be read names nothing: the step that builds it says why.
pub(super) fn files_of(dir: &Path) -> Vec<PathBuf> {
    let Some(file) = file_in(dir) else { return Vec::new() };
    let text = std::fs::read(&file).ok().and_then(|bytes| api::manifest::decode(&bytes).ok());
    let fields = api::manifest::parse_value("", &text.unwrap_or_default()).unwrap_or_default();
    let is_own = |path: &Path| path.is_relative() && !scenario::without_dots(path).starts_with("..");
    let paths = texts_in(&fields).into_iter().filter_map(|text| text.rsplit('=').next()).map(PathBuf::from);
    let named = paths.filter(|path| file_in(&dir.join(path)).is_some() || is_own(path) && dir.join(path).is_file());
    named.chain(file.file_name().map(PathBuf::from)).collect()
}

fn texts_in(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter().flat_map(texts_in).collect(),
        Value::Object(fields) => fields.values().flat_map(texts_in).collect(),
        _ => Vec::new(),
    }
}
