//! Records whether a fault has met traffic of a pod, so that a run can tell a fault without an effect.
//!
//! The launcher creates a file for each fault: one byte for the result, and then the beginning of the fault, because each launcher
//! uses the same numbers. A hit overwrites that byte and creates no file, so writers need no lock, and only the launcher prunes.
//!
//! Shapers record hits, and so do the launcher's proxies, because pods call the Kubernetes API through the links of
//! their node. A proxy recognises these calls by the source 127.0.0.2.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use container_runtime::files;

use crate::directory::Directory;
use crate::faults::{Fault, Harm};

/// The record of a fault is removed when so many later faults have begun.
const RECORDS_MAX: u64 = 10_000;
const HITS: &str = "hits";
const NO_HIT: &str = "-";
const HIT: &str = "+";

/// Records the first hit of one fault.
#[derive(Debug)]
pub struct HitRecorder {
    directory: Arc<Directory>,
    id: Option<u64>,
    needs_drop: bool,
    has_hit: AtomicBool,
}

impl HitRecorder {
    pub fn new<P>(directory: &Arc<Directory>, fault: &Fault<P>) -> Self {
        Self {
            directory: Arc::clone(directory),
            id: fault.id,
            needs_drop: matches!(fault.harm, Harm::Loss { .. }),
            has_hit: AtomicBool::new(false),
        }
    }

    pub(crate) fn has_hit(&self) -> bool {
        self.has_hit.load(Ordering::Relaxed)
    }

    /// Notes a packet to which the fault applies. For a loss, only a dropped one is a hit.
    pub fn on_packet(&self, is_dropped: bool) {
        if (is_dropped || !self.needs_drop)
            && !self.has_hit.swap(true, Ordering::Relaxed)
            && let Some(id) = self.id
            && let Err(error) = self.directory.note_hit(id)
        {
            tracing::warn!(%error, id, "recording the hit of a fault");
        }
    }
}

impl Directory {
    /// Removes the records of an earlier launcher.
    pub fn clear_hits(&self) -> io::Result<()> {
        files::remove_tree(&self.path(HITS))?;
        fs::create_dir(self.path(HITS))
    }

    /// Creates the record of a fault, which must not be in force yet.
    pub fn track_hits(&self, id: u64, since_ms: u64) -> io::Result<()> {
        fs::write(self.hit_path(id), format!("{NO_HIT}{since_ms}"))
    }

    /// Removes the record that has become too old. It must be called for each new fault, of any kind.
    pub fn prune_hits(&self, newest_id: u64) -> io::Result<()> {
        newest_id.checked_sub(RECORDS_MAX).map_or(Ok(()), |id| files::remove_file(&self.hit_path(id)))
    }

    pub(crate) fn note_hit(&self, id: u64) -> io::Result<()> {
        match File::options().write(true).open(self.hit_path(id)) {
            // The record has been pruned.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            file => file?.write_all(HIT.as_bytes()),
        }
    }

    /// Whether the fault with this number and beginning has had a hit; `None` if that is not known.
    pub fn has_hit(&self, id: u64, since_ms: u64) -> io::Result<Option<bool>> {
        let record = match fs::read_to_string(self.hit_path(id)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            record => record?,
        };
        if record == format!("{HIT}{since_ms}") {
            return Ok(Some(true));
        }
        Ok((record == format!("{NO_HIT}{since_ms}")).then_some(false))
    }

    fn hit_path(&self, id: u64) -> PathBuf {
        self.path(&format!("{HITS}/{id}"))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::faults::Party;

    pub(crate) const SINCE_MS: u64 = 1_000;

    /// A directory with records of the faults 1 and 2.
    pub(crate) fn directory() -> (TempDir, Arc<Directory>) {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::create(dir.path()).unwrap();
        directory.clear_hits().unwrap();
        for id in [1, 2] {
            directory.track_hits(id, SINCE_MS).unwrap();
        }
        (dir, Arc::new(directory))
    }

    /// A fault that has the number of its node.
    pub(crate) fn fault(node: u8, harm: Harm, port: Option<u16>) -> Fault {
        let id = Some(u64::from(node));
        Fault { target: Party::Node(node), others: Vec::new(), is_in: true, is_out: true, harm, port, id }
    }

    #[test]
    fn a_record_says_nothing_about_a_fault_of_another_launcher() {
        let (_dir, directory) = directory();
        directory.note_hit(1).unwrap();
        assert_eq!([1, 2].map(|id| directory.has_hit(id, SINCE_MS).unwrap()), [Some(true), Some(false)]);
        assert_eq!([1, 2].map(|id| directory.has_hit(id, SINCE_MS + 1).unwrap()), [None, None]);
    }

    #[test]
    fn a_pruned_record_does_not_return() {
        let (_dir, directory) = directory();
        directory.prune_hits(RECORDS_MAX + 1).unwrap();
        directory.note_hit(1).unwrap();
        assert!(!directory.hit_path(1).exists());
        assert_eq!([1, 2].map(|id| directory.has_hit(id, SINCE_MS).unwrap()), [None, Some(false)]);
    }
}
