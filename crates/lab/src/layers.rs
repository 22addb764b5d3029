//! Tests that the folders of this crate import each other in one direction.

use std::fs;
use std::path::{Path, PathBuf};

/// A folder imports only those after it. `search` is before `run`, and `check` uses it for `--search`.
const LAYERS: [&str; 6] = ["check", "search", "run", "report", "verdict", "scenario"];
/// The modules of the verbs, which no layer imports.
const VERBS: [&str; 3] = ["commands", "experiment", "sim"];
/// A step is a command line of any verb, and a mistake in it must be found before a run begins.
const EXCEPTION: &str = "scenario/command.rs";

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

#[test]
fn no_layer_imports_one_above_it() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for (index, layer) in LAYERS.iter().enumerate() {
        for path in files_below(&top.join(layer)).iter().filter(|path| !path.ends_with(EXCEPTION)) {
            let text = fs::read_to_string(path).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            for above in LAYERS[..index].iter().chain(&VERBS) {
                let is_imported = ["::", ";"].iter().any(|end| code.contains(&format!("crate::{above}{end}")));
                assert!(!is_imported, "{} imports {above}", path.display());
            }
        }
    }
}
