//! The token of the owner of a local cluster whose servers cannot tell who calls. It is a file beside the authority, and exists only
//! in such a cluster.

use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use domain_types::role::Role;

use crate::{Authority, Grant, private_file};

/// The name of the file in the data directory.
pub const FILE: &str = "owner-token";

/// Writes the token of this authority, so that only `user` can read it.
///
/// # Errors
/// If the file cannot be written.
pub fn save(path: &Path, authority: &Authority, user: u32) -> io::Result<()> {
    // It is the first token of a cluster, which has the name of its role, and needs no record in the state.
    let grant = Grant { role: Role::Admin, name: Role::Admin.word().to_owned(), number: 0, expires_at_s: 0 };
    let token = grant.sign(&authority.fingerprint(), authority.token_key());
    private_file::save_with(path, |file| {
        if file.metadata()?.uid() != user {
            fchown(&*file, Some(user), None)?;
        }
        writeln!(file, "{token}")
    })
}

/// Replaces the token after a rotation of the authority, if there is one.
///
/// # Errors
/// If the file cannot be written.
pub fn renew(path: &Path, authority: &Authority) -> io::Result<()> {
    match std::fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        metadata => save(path, authority, metadata?.uid()),
    }
}
