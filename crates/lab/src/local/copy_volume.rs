//! Copies the files of a volume. The hidden verb `copy-volume` does that for files that belong to the user's subordinate ids.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::Context as _;
use console::error::CliError;
use console::print;
use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};

pub const VERB: &str = "copy-volume";
/// Each file, link and directory counts for at least so many bytes, which also limits their number.
const ENTRY_BYTES: u64 = 4_096;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Copied {
    pub(super) bytes: u64,
    /// How many files and directories did not fit.
    pub(super) left_out: u64,
}

/// `copy-volume FROM TO BYTES`. It must run before any thread exists.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let copy_as_others = || {
        let [from, to, bytes_max] = &arguments[..] else { anyhow::bail!("expected FROM TO BYTES") };
        pod_network::users::create()?;
        Ok(serde_json::to_string(&copy_tree(from.as_ref(), to.as_ref(), bytes_max.to_string_lossy().parse()?)?)?)
    };
    match copy_as_others() {
        Ok(copied) => {
            print::line(copied);
            ExitCode::SUCCESS
        }
        Err(error) => {
            print::error(&CliError::from(error));
            ExitCode::FAILURE
        }
    }
}

/// Copies the content of a directory to a new one, which only this user can read.
pub(super) fn copy(from: &Path, to: &Path, bytes_max: u64) -> anyhow::Result<Copied> {
    match copy_tree(from, to, bytes_max) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => fs::remove_dir_all(to)?,
        copied => return Ok(copied?),
    }
    let mut child = Command::new("/proc/self/exe");
    let ended =
        child.arg(VERB).arg(from).arg(to).arg(bytes_max.to_string()).output().context("starting this program")?;
    anyhow::ensure!(
        ended.status.success(),
        "{}",
        String::from_utf8_lossy(&ended.stderr).trim().trim_start_matches("error: ")
    );
    Ok(serde_json::from_slice(&ended.stdout)?)
}

/// A pod has made these files, so no link is followed, and devices, pipes and sockets are skipped.
fn copy_tree(from: &Path, to: &Path, bytes_max: u64) -> io::Result<Copied> {
    let mut copied = Copied::default();
    let mut dirs = vec![PathBuf::new()];
    while let Some(dir) = dirs.pop() {
        DirBuilder::new().recursive(true).mode(0o700).create(to.join(&dir))?;
        for entry in fs::read_dir(from.join(&dir))? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            let bytes = if metadata.is_file() { metadata.len().max(ENTRY_BYTES) } else { ENTRY_BYTES };
            if bytes > bytes_max - copied.bytes {
                copied.left_out += 1;
                continue;
            }
            copied.bytes += bytes;
            let below = dir.join(entry.file_name());
            if metadata.is_dir() {
                dirs.push(below);
            } else if metadata.is_symlink() {
                std::os::unix::fs::symlink(fs::read_link(entry.path())?, to.join(below))?;
            } else if metadata.is_file() {
                let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
                let original = File::options().read(true).custom_flags(flags).open(entry.path())?;
                let mut copy = File::options().write(true).create_new(true).mode(0o600).open(to.join(below))?;
                io::copy(&mut original.take(metadata.len()), &mut copy)?;
                copy.set_modified(metadata.modified()?)?;
            }
        }
    }
    Ok(copied)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_stays_within_its_limit_and_follows_no_link() {
        let dir = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
        fs::create_dir_all(from.join("wal")).unwrap();
        fs::write(from.join("wal/1.log"), "kept").unwrap();
        File::create(from.join("large")).unwrap().set_len(1 << 30).unwrap();
        std::os::unix::fs::symlink("/etc", from.join("link")).unwrap();
        assert_eq!(copy(&from, &to, 1 << 20).unwrap(), Copied { bytes: 3 * ENTRY_BYTES, left_out: 1 });
        assert_eq!(fs::read_to_string(to.join("wal/1.log")).unwrap(), "kept");
        assert!(to.join("link").is_symlink() && !to.join("large").exists());
    }
}
