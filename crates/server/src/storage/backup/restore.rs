//! Makes the directory of a server from a backup.

use super::{BackupError, unusable};
use crate::access::{sign, sign_with};
use crate::cluster::bootstrap::single::ADMIN_TOKEN;
use crate::storage::data_dir::{has_journal, open_dir};
use access::{Authority, Grant, Role, authority, private_file};
use domain::access::ADMINISTRATOR;
use domain::id::{Name, ServerId};
use domain::{Event, State};
use server_store::{OWNER_FILE, create_server_in_term};
use std::fs::{self, File};
use std::io;
use std::path::Path;

/// The files are made in this directory first. It is inside the data directory, which may be a file system of its own.
const ASIDE: &str = ".restoring";

/// Makes a new or empty directory that of the only server of a cluster with the state of a backup. Returns the server.
///
/// # Errors
/// If the directory has files or is in use, or the disk refuses it.
pub fn restore(saved: State, data_dir: &Path) -> Result<ServerId, BackupError> {
    let now_ms = u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default();
    let (server, mut state) = saved.restored(None, now_ms).map_err(unusable)?;
    let signer = state.access.authorities.first();
    let signer =
        signer.map_or_else(Authority::generate, |known| Authority::from_pem(known.pem.as_str())).map_err(unusable)?;
    let token = administrator_token(&mut state, &signer, now_ms)?;

    check_empty(data_dir)?;
    let _lock = open_dir(data_dir)?;
    check_empty(data_dir)?;
    let aside = data_dir.join(ASIDE);
    if aside.exists() {
        fs::remove_dir_all(&aside)?;
    }
    // Servers from an earlier restore of this backup have the same numbers. Their terms are lower than this one.
    create_server_in_term(&aside, server.0, state.cluster.as_str(), now_ms / 1_000, &state)
        .map_err(crate::ServerError::from)?;
    private_file::save(&aside.join(authority::FILE), signer.to_pem())?;
    private_file::save(&aside.join(ADMIN_TOKEN), &format!("{token}\n"))?;
    // Servers refuse the directory until it has its journal.
    let mut names = visible_names(&aside)?;
    names.sort_by_key(|name| (name != OWNER_FILE, name == "journal"));
    for name in names {
        fs::rename(aside.join(&name), data_dir.join(&name))?;
        File::open(data_dir)?.sync_all()?;
    }
    fs::remove_dir_all(&aside)?;
    Ok(server)
}

/// The token that the cluster began with. If that was revoked, the token that is listed under its name, which is made if there is
/// none.
fn administrator_token(state: &mut State, signer: &Authority, now_ms: u64) -> Result<String, BackupError> {
    if state.access.refusal(ADMINISTRATOR, 0).is_none() {
        let grant = Grant { role: Role::Admin, name: ADMINISTRATOR.to_owned(), number: 0, expires_at_s: 0 };
        return Ok(grant.sign(&signer.fingerprint(), signer.token_key()));
    }
    let key = Name::new(ADMINISTRATOR);
    if !state.access.administrators(now_ms).any(|known| *known == key) {
        state.apply(&Event::TokenCreated { token: key.clone(), role: Role::Admin, expires_at_ms: 0 });
    }
    if state.access.authorities.is_empty() {
        // The server gives the state the authority of its file.
        return Ok(sign_with(signer, &key, &state.access.tokens[&key]));
    }
    sign(&state.access, &key, &state.access.tokens[&key]).map_err(|error| unusable(error.message()))
}

/// Whether a restore into this directory has begun, and not ended. The journal is the last part that it puts in its place.
pub(crate) fn is_interrupted(data_dir: &Path) -> bool {
    data_dir.join(ASIDE).exists() && !has_journal(data_dir)
}

fn check_empty(data_dir: &Path) -> Result<(), BackupError> {
    if data_dir.exists() && visible_names(data_dir)?.iter().any(|name| name != "lost+found") {
        return Err(BackupError::NotEmpty(data_dir.to_owned()));
    }
    Ok(())
}

fn visible_names(directory: &Path) -> io::Result<Vec<String>> {
    let names = fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let names: Vec<String> = names.collect::<io::Result<_>>()?;
    Ok(names.into_iter().filter(|name| !name.starts_with('.')).collect())
}
