//! The file of a backup: a line that names its format, the state as in a snapshot, and the SHA-256 of both.

mod restore;

use access::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use domain::{EventLevel, State};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

pub(crate) use restore::is_interrupted;
pub use restore::restore;

/// The first line.
const HEAD: &[u8] = b"holdfast backup 1\n";
/// The beginning of the first line in all formats.
const KIND: &[u8] = b"holdfast backup ";
/// The largest backup. A restore reads it into memory.
const BYTES_MAX: u64 = 8 << 30;
/// The records of a backup may take so many times its size in memory, and [`SPARE_BYTES`] more.
const EXPANSION_MAX: usize = 32;
const SPARE_BYTES: usize = 512 << 20;

/// Why a backup cannot be read or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is something else.
    #[error("it is not a backup of holdfast")]
    NoBackup,
    /// The first line names another format.
    #[error("it has the format of a newer version of holdfast")]
    Format,
    /// The file is beyond the limit.
    #[error("it is larger than the limit of {} GiB", BYTES_MAX >> 30)]
    TooLarge,
    /// The checksum is wrong.
    #[error("it is damaged or incomplete: its checksum does not match")]
    Checksum,
    /// The file is whole, and cannot be used.
    #[error("its content cannot be used: {0}")]
    Content(String),
    /// The directory has files.
    #[error("{} is not empty: name a new directory, or move its content away", .0.display())]
    NotEmpty(PathBuf),
    /// The system refuses an operation.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The files of the server cannot be made.
    #[error(transparent)]
    Server(#[from] crate::ServerError),
}

/// Passes the backup of a state to `take`, piece by piece.
pub(crate) fn write<E>(state: &State, mut take: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
    let mut sum = Context::new(&SHA256);
    let mut add = |piece: &[u8]| {
        sum.update(piece);
        take(piece)
    };
    add(HEAD)?;
    codec::encode_in_pieces(state, add)?;
    take(sum.finish().as_ref())
}

/// Checks the size and the checksum of a backup that comes in pieces, and returns its size.
///
/// # Errors
/// The first error among the pieces, or the fault of the backup.
pub fn verify(pieces: impl Iterator<Item = io::Result<impl AsRef<[u8]>>>) -> Result<u64, BackupError> {
    let (mut sum, mut tail, mut size) = (Context::new(&SHA256), Vec::new(), 0);
    for piece in pieces {
        let piece = piece?;
        size += piece.as_ref().len() as u64;
        if BYTES_MAX < size {
            return Err(BackupError::TooLarge);
        }
        tail.extend_from_slice(piece.as_ref());
        sum.update(tail.drain(..tail.len().saturating_sub(SHA256_OUTPUT_LEN)).as_slice());
    }
    if sum.finish().as_ref() == tail { Ok(size) } else { Err(BackupError::Checksum) }
}

/// Reads a backup, and checks all of it.
///
/// # Errors
/// If it cannot be read, is damaged, or needs a newer version.
pub fn read(path: &Path) -> Result<State, BackupError> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.by_ref().take(HEAD.len() as u64).read_to_end(&mut bytes)?;
    if bytes != HEAD {
        let is_newer = bytes.starts_with(KIND) && bytes.len() == HEAD.len();
        return Err(if is_newer { BackupError::Format } else { BackupError::NoBackup });
    }
    file.take(BYTES_MAX).read_to_end(&mut bytes)?;
    verify(bytes.chunks(1 << 20).map(Ok))?;
    let body = bytes.get(HEAD.len()..bytes.len() - SHA256_OUTPUT_LEN).ok_or(BackupError::Checksum)?;
    let room = body.len().saturating_mul(EXPANSION_MAX).saturating_add(SPARE_BYTES);
    let state = codec::decode_state_within(body, EventLevel::NEWEST, room).map_err(unusable)?;
    if state.cluster.as_str().is_empty() {
        return Err(unusable("its cluster had not begun"));
    }
    for authority in &state.access.authorities {
        access::Authority::from_pem(authority.pem.as_str()).map_err(unusable)?;
    }
    Ok(state)
}

fn unusable(reason: impl std::fmt::Display) -> BackupError {
    BackupError::Content(reason.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::Event;
    use server_store::StoppedServer;
    use std::io::Write as _;

    fn state() -> State {
        let mut state = State::default();
        state.apply(&Event::ClusterFormed { cluster: "c 1".into() });
        state
    }

    #[test]
    fn every_damage_is_noticed() {
        let mut bytes = Vec::new();
        write(&state(), |piece| bytes.write_all(piece)).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let read_back = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(file.path()).map(|state| codec::state_digest(&state))
        };
        assert_eq!(read_back(&bytes).unwrap(), codec::state_digest(&state()));
        assert_eq!(verify(bytes.chunks(5).map(Ok)).unwrap(), bytes.len() as u64);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(read_back(&flipped).is_err() && read_back(&bytes[..at]).is_err(), "{at}");
        }
        assert!(matches!(read_back(&[&bytes[..], b"\n"].concat()), Err(BackupError::Checksum)));
        assert!(matches!(read_back(b"holdfast backup 2\n"), Err(BackupError::Format)));
    }

    #[test]
    fn a_restore_needs_an_empty_directory_and_revives_no_revoked_token() {
        let (directory, mut state) = (tempfile::tempdir().unwrap(), state());
        let path = directory.path();
        state.apply(&Event::TokenRevoked { token: "admin".into() });
        let server = restore(state.clone(), path).unwrap();
        assert!(matches!(restore(state, path), Err(BackupError::NotEmpty(_))));
        let (found, stopped) = StoppedServer::in_directory(path).unwrap();
        assert_eq!(found, server);
        let token: access::Token = std::fs::read_to_string(path.join("admin-token")).unwrap().trim().parse().unwrap();
        let access = &stopped.end().state.access;
        assert!(access.refusal("admin", token.grant.number).is_none() && access.refusal("admin", 0).is_some());
    }
}
