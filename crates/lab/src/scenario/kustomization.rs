//! What a run must know of a kustomization to keep it. kubectl may build it, so it can have fields that `holdfast apply` lacks.

use std::path::{Path, PathBuf};

use cli::kustomize::file_in;
use serde_json::Value;

pub(super) fn is_in(dir: &Path) -> bool {
    file_in(dir).is_some()
}

/// The other kustomizations and the own files that the kustomization of a directory names, in whichever field. One that cannot be
/// read names nothing: the step that builds it says why.
pub(super) fn named_paths(dir: &Path) -> Vec<PathBuf> {
    let text = file_in(dir).and_then(|file| api::manifest::decode(std::fs::read(file).ok()?).ok());
    let fields = api::manifest::parse_value("", &text.unwrap_or_default()).unwrap_or_default();
    let is_own = |path: &Path| path.is_relative() && !super::inputs::without_dots(path).starts_with("..");
    let paths = texts_in(&fields).into_iter().filter_map(|text| text.rsplit('=').next()).map(PathBuf::from);
    paths.filter(|path| is_in(&dir.join(path)) || is_own(path) && dir.join(path).is_file()).collect()
}

fn texts_in(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter().flat_map(texts_in).collect(),
        Value::Object(fields) => fields.values().flat_map(texts_in).collect(),
        _ => Vec::new(),
    }
}
