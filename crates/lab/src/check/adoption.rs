//! Keeps what was given to a release, so that `--compare` can try a fix as an upgrade from it.

use std::path::{Path, PathBuf};

use cli::manifests::Manifest;
use console::error::CliError;
use scenario::writing;
use serde_json::Value;
use timeline::source::Source;

/// In the directory of a check: the values that were given to its chart, or its manifests.
const CHART_VALUES_FILE: &str = "given-values.json";
const MANIFESTS_FILE: &str = "given-manifests.yaml";

/// The file that an earlier check has left for a release of this form.
pub(super) fn earlier_file(dir: &Path, is_chart: bool) -> Option<PathBuf> {
    Some(dir.join(if is_chart { CHART_VALUES_FILE } else { MANIFESTS_FILE })).filter(|path| path.is_file())
}

/// `chart_values` are those of a chart; otherwise the release has `manifests`.
pub(super) fn save(dir: &Path, chart_values: Option<&Value>, manifests: &[Manifest]) -> Result<(), CliError> {
    let (name, text) = match chart_values {
        Some(values) => (CHART_VALUES_FILE, values.to_string()),
        None => {
            let documents = manifests.iter().map(|manifest| Ok(format!("---\n{}\n", manifest.to_json()?)));
            (MANIFESTS_FILE, documents.collect::<Result<_, CliError>>()?)
        }
    };
    writing::save_privately(&Source { path: dir.join(name), text, ..Source::default() })
}
