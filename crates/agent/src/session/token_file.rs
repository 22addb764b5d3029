//! The files with the tokens of a node. One has the newest token. While the authority of the cluster is being replaced, another
//! beside it has the former tokens, a line each.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use access::{Token, private_file};

/// The newest token, if there is a file.
pub(crate) fn load(path: &Path) -> io::Result<Option<String>> {
    Ok(private_file::load(path)?.map(|text| text.trim().to_owned()))
}

/// All tokens with the fingerprints of their authorities, the newest first. Damaged ones are left out.
pub(super) fn load_all(path: &Path) -> io::Result<Vec<(String, String)>> {
    let former = private_file::load(&former_path(path))?.unwrap_or_default();
    let mut all: Vec<(String, String)> = Vec::new();
    for text in load(path)?.into_iter().chain(former.lines().map(str::to_owned)) {
        match text.parse::<Token>().map(|token| token.fingerprint.to_string()) {
            // A save may have ended between the two files.
            Ok(signer) if all.iter().any(|(known, _)| *known == signer) => {}
            Ok(signer) => all.push((signer, text)),
            Err(error) => tracing::warn!(%error, "a file with a token of the node is damaged"),
        }
    }
    Ok(all)
}

/// Replaces all tokens. The former ones are written first, so that the node always has a token that counts.
pub(super) fn save(path: &Path, newest: &str, former: &[String]) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    if !former.is_empty() {
        private_file::save(&former_path(path), &former.join("\n"))?;
    }
    private_file::save(path, newest)?;
    if former.is_empty() {
        container_runtime::files::remove_entry(&former_path(path))?;
    }
    Ok(())
}

fn former_path(path: &Path) -> PathBuf {
    path.with_extension("former")
}
