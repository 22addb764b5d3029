//! The first servers of a group. Until a server has a snapshot, it counts its majorities among them. So they come from its
//! directory: with a shorter list from its options, it would elect itself.

use crate::{Directory, OWNER_FILE, Owner, Part, ServerStore, StoreError};
use control_core::LogEnd;
use journal::{Ledger, Options};
use mutants::{Mutant, is_on};
use std::collections::BTreeMap;

/// The name of the file, which has a line `NUMBER=ADDRESS` for each founder.
pub const FOUNDERS_FILE: &str = "founders";

/// The numbers of the founders, with their addresses at the first start. An address is empty if it was not known.
pub type Founders = BTreeMap<u64, String>;

/// The founders according to a directory. `given` counts at the first start, and is durable when this returns. Call it before
/// [`ServerStore::open`].
///
/// # Errors
/// As [`ServerStore::open`].
pub fn founders(
    directory: &impl Directory,
    owner: &Owner,
    options: Options,
    given: Founders,
) -> Result<Founders, StoreError> {
    if is_on(Mutant::OptionsOverruleData) {
        return Ok(given);
    }
    let file = |name| -> Result<_, StoreError> {
        let disk = directory.open(Part::Top).map_err(|source| StoreError::Open { part: Part::Top, source })?;
        Ok(Ledger::open(disk, name)?)
    };
    let mut founders = given;
    let has_run = directory.has_journal() || file(OWNER_FILE)?.load()?.is_some();
    if has_run {
        let saved = file(FOUNDERS_FILE)?.load()?;
        if let Some(saved) = saved.as_deref().and_then(from_bytes) {
            return Ok(saved);
        }
        // Version 0.1.0 writes no such file. The first leader has recorded the founders in the log.
        let (_, recovered) = ServerStore::open(directory, owner.clone(), options)?;
        let logged = LogEnd::read(recovered)?.state.founders;
        if !logged.is_empty() {
            founders = logged.iter().map(|id| (id.0, founders.get(&id.0).cloned().unwrap_or_default())).collect();
        }
    }
    if !founders.is_empty() {
        let text: String = founders.iter().map(|(id, address)| format!("{id}={address}\n")).collect();
        file(FOUNDERS_FILE)?.save(text.as_bytes())?;
    }
    Ok(founders)
}

fn from_bytes(bytes: &[u8]) -> Option<Founders> {
    let founder =
        |line: &str| line.split_once('=').and_then(|(id, address)| Some((id.parse().ok()?, address.to_owned())));
    std::str::from_utf8(bytes).ok()?.lines().map(founder).collect()
}
