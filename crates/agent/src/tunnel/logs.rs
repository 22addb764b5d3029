//! Sends the log of a container through a tunnel, and follows it if that is requested. At most one batch of lines is in
//! memory.

use std::fmt;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::internal::tunnel_frame::Frame;
use api::internal::{LogsWish, TunnelFrame};
use api::reason::NOT_STARTED;
use container_runtime::container_dir::{EXIT_FILE, ExitStatus, RUN_FILE, log_path};
use container_runtime::files;
use container_runtime::logs::{LogFollower, LogPosition, LogQuery, has_readers};
use domain::id::Uid;
use jiff::Timestamp;
use tokio::sync::mpsc;

use super::log_lines::LogLines;
use super::{End, send};
use crate::layout::{self, CONTAINERS_DIR};

/// The pause between two checks for new lines.
const LOOK_PAUSE: Duration = Duration::from_millis(50);
/// The pause between two checks whether the logs of a removed pod are still read.
const DELETE_PAUSE: Duration = Duration::from_secs(1);
/// The maximum size of a frame, which is far below the limit of gRPC.
const FRAME_BYTES_MAX: usize = 64 * 1024;

/// Sends the log of a container as it is now. If it is followed, new lines are sent, too, also those of later runs,
/// until the pod is removed from the node or its restart policy allows no further run.
pub(crate) async fn send_log(
    data_dir: PathBuf,
    pod: u64,
    container: String,
    wish: LogsWish,
    outgoing: &mpsc::Sender<TunnelFrame>,
) -> End {
    let failed =
        |error: io::Error| End::failed(api::reason::LOG_UNREADABLE, format!("reading the log on the node: {error}"));
    let real_dir = layout::pod_dir(&data_dir, Uid(pod));
    // While this is open, the logs can be read where they are moved when the pod is removed.
    let open_dir = match File::open(&real_dir) {
        Ok(dir) => dir,
        Err(_) => return not_started(&container),
    };
    let pod_dir = PathBuf::from(format!("/proc/self/fd/{}", open_dir.as_raw_fd()));
    let mut query = query(&wish, Timestamp::now());
    let (found, mut last) = match LogPlace::parse(&wish.after) {
        None if wish.after.is_empty() => (attempt(&pod_dir, &container, wish.previous), None),
        Some(place) if place.pod == pod => {
            query.after = Some(place.position);
            (attempt_from(&pod_dir, &container, place.attempt), Some(place.attempt))
        }
        Some(_) => {
            let message = "the position is in the log of an earlier pod".to_owned();
            return End::failed(api::reason::OTHER_POD, message);
        }
        None => {
            let message = format!("invalid position {:?}: expected that of an earlier answer", wish.after);
            return End::failed(api::reason::INVALID, message);
        }
    };
    let mut dir = match found {
        Ok(dir) => dir,
        Err(end) => return end,
    };
    let mut sender = LogSender { pod, lines: LogLines::new(wish.timestamps), outgoing, follower: None };
    loop {
        let number = attempt_of(&dir);
        if let Some(last) = last.filter(|last| *last != number) {
            query.after = None;
            sender.begin_run(number.saturating_sub(last).saturating_sub(1)).await;
        }
        last = Some(number);
        if let Err(error) = sender.send_run(dir.clone(), number, query).await {
            return failed(error);
        }
        let is_last = match ExitStatus::read(&dir) {
            Ok(exit) => {
                exit.is_some_and(|exit| if exit.code == 0 { wish.ends_at_success } else { wish.ends_at_failure })
            }
            Err(error) => return failed(error),
        };
        if !wish.follow || wish.previous || is_last {
            return End::good();
        }
        // The limits of the query do not apply to later runs.
        (query.tail, query.after) = (None, None);
        dir = loop {
            // This is checked first: a pod that is gone starts no further run.
            let is_gone = !real_dir.exists();
            match next_attempt(&pod_dir, &container, number) {
                Some(next) => break next,
                None if is_gone => return End::good(),
                None => tokio::time::sleep(LOOK_PAUSE).await,
            }
        };
    }
}

/// A place in the log of a container, as clients know it: `POD/RUN/BYTES/LINES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LogPlace {
    pod: u64,
    attempt: u32,
    position: LogPosition,
}

impl LogPlace {
    fn parse(text: &str) -> Option<Self> {
        let (pod, text) = text.split_once('/')?;
        let (attempt, position) = text.split_once('/')?;
        Some(Self { pod: pod.parse().ok()?, attempt: attempt.parse().ok()?, position: position.parse().ok()? })
    }
}

impl fmt::Display for LogPlace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}/{}", self.pod, self.attempt, self.position)
    }
}

/// Sends lines to the client.
struct LogSender<'a> {
    pod: u64,
    lines: LogLines,
    outgoing: &'a mpsc::Sender<TunnelFrame>,
    /// The reader of the last run. As long as there is one, the logs of a removed pod are not deleted.
    follower: Option<LogFollower>,
}

impl LogSender<'_> {
    /// Sends the log of one run, and follows it to its end if that is requested.
    async fn send_run(&mut self, dir: PathBuf, attempt: u32, query: LogQuery) -> io::Result<()> {
        let path = log_path(&dir);
        let mut follower = blocking(move || LogFollower::open(&path, query)).await?;
        self.follower = None;
        loop {
            // This is checked before the lines are read, so that the last lines before the end are not missed.
            let is_over = query.is_finite || is_over(&dir);
            let (follower_again, batch) =
                blocking(move || follower.next_lines().map(|lines| (follower, lines))).await?;
            follower = follower_again;
            if batch.is_empty() {
                if is_over {
                    let mut output = Vec::new();
                    self.lines.finish(&mut output);
                    self.send_output(output).await;
                    self.follower = Some(follower);
                    return Ok(());
                }
                tokio::time::sleep(LOOK_PAUSE).await;
                continue;
            }
            let mut output = Vec::new();
            if let Some(gap) = batch.gap {
                self.lines.skip(&mut output);
                self.send_output(std::mem::take(&mut output)).await;
                let gap = api::internal::LogGap { lines: gap.lines, bytes: gap.bytes, runs: 0 };
                send(self.outgoing, Frame::Gap(gap)).await;
            }
            for line in batch.lines {
                self.lines.add(line, &mut output);
                if FRAME_BYTES_MAX <= output.len() {
                    self.send_output(std::mem::take(&mut output)).await;
                }
            }
            self.send_output(output).await;
            if let Some(position) = follower.position().filter(|_| self.lines.is_complete()) {
                let place = LogPlace { pod: self.pod, attempt, position };
                send(self.outgoing, Frame::LogPosition(place.to_string())).await;
            }
        }
    }

    /// Begins the output of another run. The logs of `missing_runs` runs before it are not kept.
    async fn begin_run(&mut self, missing_runs: u32) {
        let mut output = Vec::new();
        self.lines.begin_run(&mut output);
        self.send_output(output).await;
        if 0 < missing_runs {
            let gap = api::internal::LogGap { runs: missing_runs.into(), ..api::internal::LogGap::default() };
            send(self.outgoing, Frame::Gap(gap)).await;
        }
    }

    async fn send_output(&self, output: Vec<u8>) {
        if !output.is_empty() {
            send(self.outgoing, Frame::Data(output.into())).await;
        }
    }
}

/// The number of a run, by its directory.
fn attempt_of(dir: &Path) -> u32 {
    dir.file_name().and_then(|name| name.to_str()).and_then(|name| name.parse().ok()).unwrap_or_default()
}

/// The directory of this run, or of the first later one whose log still exists.
fn attempt_from(pod_dir: &Path, container: &str, attempt: u32) -> Result<PathBuf, End> {
    let found = known(pod_dir, container).and_then(|container| match attempt.checked_sub(1) {
        Some(before) => next_attempt(pod_dir, &container, before),
        None => first_attempt(pod_dir, &container),
    });
    found.ok_or_else(|| not_started(container))
}

/// The next run, once it has started. If several runs have ended meanwhile, it is the first one whose log still exists.
fn next_attempt(pod_dir: &Path, container: &str, present: u32) -> Option<PathBuf> {
    begun(pod_dir, container).find(|dir| present < attempt_of(dir))
}

fn first_attempt(pod_dir: &Path, container: &str) -> Option<PathBuf> {
    begun(pod_dir, container).next()
}

/// The directories of the runs that have begun, oldest first.
fn begun(pod_dir: &Path, container: &str) -> impl DoubleEndedIterator<Item = PathBuf> + use<> {
    let dirs = layout::attempts(pod_dir, container).into_iter();
    let dirs: Vec<_> = dirs.map(|attempt| layout::attempt_dir(pod_dir, container, attempt)).collect();
    dirs.into_iter().filter(|dir| dir.join(RUN_FILE).exists())
}

/// The name of a container, if the pod has one of this name. A name from a request is used in a path only then.
fn known(pod_dir: &Path, container: &str) -> Option<String> {
    layout::containers(pod_dir).into_iter().find(|known| known == container)
}

fn not_started(container: &str) -> End {
    let message = format!("container {container} has not started on the node");
    End::failed(NOT_STARTED, message)
}

/// The directory of the requested run.
fn attempt(pod_dir: &Path, container: &str, is_previous: bool) -> Result<PathBuf, End> {
    let mut begun = known(pod_dir, container).into_iter().flat_map(|name| begun(pod_dir, &name).rev());
    let Some(last) = begun.next() else { return Err(not_started(container)) };
    // While the container waits for its next start, the previous run is the last one.
    if !is_previous || is_over(&last) {
        return Ok(last);
    }
    begun.next().ok_or_else(|| {
        let message = format!("container {container} has no earlier run whose log is kept");
        End::failed(api::reason::NO_PREVIOUS, message)
    })
}

/// Deletes the files of a removed pod. The logs of a container that are being read are deleted after that.
pub(crate) async fn delete_removed_pod(dir: PathBuf) {
    loop {
        let removed = dir.clone();
        let is_done = blocking(move || {
            let names = layout::containers(&removed).into_iter();
            let read: Vec<_> =
                names.filter(|name| begun(&removed, name).any(|dir| has_readers(&log_path(&dir)))).collect();
            if read.is_empty() {
                return files::remove_tree_aside(&removed).map(|()| true);
            }
            for name in layout::names(&removed).into_iter().filter(|name| name != CONTAINERS_DIR) {
                files::remove_entry(&removed.join(name))?;
            }
            Ok(false)
        });
        // Files that cannot be deleted now are deleted when the agent starts again.
        if is_done.await.unwrap_or(true) {
            return;
        }
        tokio::time::sleep(DELETE_PAUSE).await;
    }
}

/// Whether the log is complete.
fn is_over(dir: &Path) -> bool {
    dir.join(EXIT_FILE).exists() || !dir.exists()
}

fn query(wish: &LogsWish, now: Timestamp) -> LogQuery {
    let at_ms = |ms: u64| Timestamp::from_millisecond(i64::try_from(ms).unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX);
    let ago = |ms: u64| now.checked_sub(Duration::from_millis(ms)).unwrap_or(Timestamp::MIN);
    LogQuery {
        since: wish.since_ms.map(ago).or_else(|| wish.since_time_ms.map(at_ms)),
        tail: wish.tail_lines,
        after: None,
        is_finite: !wish.follow,
    }
}

async fn blocking<T: Send + 'static>(action: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(action).await.map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn the_run_that_is_wanted_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let wanted =
            |is_previous| attempt(dir.path(), "main", is_previous).map(|found| found.file_name().unwrap().to_owned());
        assert_eq!(wanted(false).unwrap_err().reason, NOT_STARTED);
        let begin = |number: u32| {
            let dir = layout::attempt_dir(dir.path(), "main", number);
            fs::create_dir_all(&dir).unwrap();
            fs::write(dir.join(RUN_FILE), "{}").unwrap();
            dir
        };
        let first = begin(0);
        assert_eq!((wanted(false).unwrap(), wanted(true).unwrap_err().reason), ("0".into(), "NoPrevious"));
        fs::write(first.join(EXIT_FILE), "{}").unwrap();
        assert_eq!((wanted(false).unwrap(), wanted(true).unwrap()), ("0".into(), "0".into()));
        begin(1);
        assert_eq!((wanted(false).unwrap(), wanted(true).unwrap()), ("1".into(), "0".into()));
        assert_eq!(next_attempt(dir.path(), "main", 0).unwrap().file_name().unwrap(), "1");
        assert_eq!(next_attempt(dir.path(), "main", 1), None);
        assert!(attempt(dir.path(), "..", false).is_err() && attempt_from(dir.path(), "..", 0).is_err());
        fs::remove_dir_all(&first).unwrap();
        for from in [0, 1] {
            assert_eq!(attempt_of(&attempt_from(dir.path(), "main", from).unwrap()), 1);
        }
        assert!(attempt_from(dir.path(), "main", 2).is_err());
    }
}
