//! Sizes of files and free space. A scrape must be answered even while the disk hangs.

use crate::Page;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;

/// How long a scrape waits for the disk.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Measures one directory. At most one thread waits for its disk.
#[derive(Debug)]
pub struct Meter(Arc<Mutex<PathBuf>>);

/// The files of a directory, and the space of its file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The size of all files.
    pub bytes: u64,
    /// The time at which the newest file was written.
    pub written_at: Option<SystemTime>,
    free_bytes: u64,
    capacity_bytes: u64,
}

impl Meter {
    /// The directory need not exist yet.
    pub fn new(directory: PathBuf) -> Self {
        Self(Arc::new(Mutex::new(directory)))
    }

    /// `None` if the directory does not exist yet, or cannot be read in time. The latter is logged.
    pub async fn read(&self) -> Option<Usage> {
        let reading = async {
            let directory = Arc::clone(&self.0).lock_owned().await;
            tokio::task::spawn_blocking(move || measure(&directory)).await?
        };
        match tokio::time::timeout(READ_TIMEOUT, reading).await.unwrap_or_else(|late| Err(late.into())) {
            Ok(usage) => Some(usage),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                tracing::warn!(%error, "cannot measure the data directory");
                None
            }
        }
    }
}

impl Usage {
    /// Adds the metrics of a journal with this usage.
    pub fn write_as_journal(&self, page: &mut Page) {
        page.gauge("holdfast_journal_size_bytes", "Size of the files of the journal", self.bytes);
        page.gauge("holdfast_journal_free_bytes", "Free space on the file system of the journal", self.free_bytes);
        page.gauge("holdfast_journal_capacity_bytes", "Size of the file system of the journal", self.capacity_bytes);
    }
}

fn measure(directory: &Path) -> io::Result<Usage> {
    let space = rustix::fs::statvfs(directory)?;
    let [free_bytes, capacity_bytes] =
        [space.f_bavail, space.f_blocks].map(|count| count.saturating_mul(space.f_frsize));
    let mut usage = Usage { free_bytes, capacity_bytes, ..Usage::default() };
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        // Hidden files are locks.
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let file = match entry.metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        usage.bytes += file.len();
        usage.written_at = usage.written_at.max(Some(file.modified()?));
    }
    Ok(usage)
}
