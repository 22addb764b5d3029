//! Compares generated steps with the files in `golden/`, because users repeat runs by their seeds. `UPDATE=1` writes the files.

use std::path::{Path, PathBuf};

pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("golden").join(name)
}

pub(crate) fn check(name: &str, text: &str) {
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path(name), text).unwrap();
    }
    let expected = std::fs::read_to_string(path(name)).unwrap();
    for (index, (found, expected)) in text.lines().zip(expected.lines()).enumerate() {
        assert_eq!(found, expected, "{name}, line {}", index + 1);
    }
    assert_eq!(text.len(), expected.len(), "{name}");
}
