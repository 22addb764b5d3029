//! Watches the machine during a measurement, to tell its stalls from those of Holdfast.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::machine::{SYNCED_BYTES, TICKS_PER_SECOND};

/// The time between two syncs. Syncs that take less than this are not recorded.
const PERIOD: Duration = Duration::from_millis(10);
/// The position of the stolen time in the first line of `/proc/stat`.
const STEAL_COLUMN: usize = 8;

/// A thread that syncs a file of its own again and again, until this is ended or dropped.
#[derive(Debug)]
pub(super) struct SyncProbe {
    running: Sender<()>,
    thread: JoinHandle<io::Result<Vec<Range<Instant>>>>,
}

impl SyncProbe {
    pub(super) fn start(scratch: &Path) -> io::Result<Self> {
        let path = scratch.join(format!("holdfast-probe-{}", std::process::id()));
        let file = File::create(&path)?;
        fs::remove_file(path)?;
        let (running, ended) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let mut slow = Vec::new();
            while ended.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
                let began_at = Instant::now();
                file.write_all_at(&[7; SYNCED_BYTES], 0)?;
                file.sync_data()?;
                slow.extend((PERIOD < began_at.elapsed()).then(|| began_at..Instant::now()));
            }
            Ok(slow)
        });
        Ok(Self { running, thread })
    }

    /// Returns the times of the slow syncs.
    pub(super) fn end(self) -> io::Result<Vec<Range<Instant>>> {
        drop(self.running);
        self.thread.join().map_err(|_| io::Error::other("the thread that syncs has failed"))?
    }
}

/// How much of a time lies within these others, which do not overlap each other.
pub(super) fn covered(time: &Range<Instant>, others: &[Range<Instant>]) -> Duration {
    others.iter().map(|other| other.end.min(time.end).saturating_duration_since(other.start.max(time.start))).sum()
}

/// For how long the host of a virtual machine has withheld its cores since the boot, summed over all of them.
pub(super) fn stolen() -> io::Result<Duration> {
    let text = fs::read_to_string("/proc/stat")?;
    let ticks = text.split_whitespace().nth(STEAL_COLUMN).and_then(|word| word.parse::<f64>().ok());
    let ticks = ticks.ok_or_else(|| io::Error::other("/proc/stat has no stolen time"))?;
    Ok(Duration::from_secs_f64(ticks / TICKS_PER_SECOND))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_parts_within_a_time_cover_it() {
        let zero = Instant::now();
        let ms = |(from, to)| zero + Duration::from_millis(from)..zero + Duration::from_millis(to);
        let others = [(0, 5), (8, 12), (14, 15), (19, 30), (40, 50)].map(ms);
        assert_eq!(covered(&ms((10, 20)), &others), Duration::from_millis(4));
    }
}
