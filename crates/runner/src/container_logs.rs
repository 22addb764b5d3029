//! Collects container logs during the run, because the log files are deleted with their pods.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use console::print;
use timeline::facts::ContainerLog;
use timeline::spans::is_of_user;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::containers::{Container, LogReader};
use crate::log_news::LogNews;
use crate::log_text::LogText;
use crate::observations::{Observations, Seen};
use crate::{Cluster, now_ms};

/// The maximum number of containers whose logs are kept.
const CONTAINERS_MAX: usize = 256;
/// The maximum number of batches read from one log per poll, so that a busy log does not starve the others.
const BATCHES_MAX: usize = 64;
/// How many lines of each log are shown for a run that could not begin.
const LINES_SHOWN: usize = 10;
const LOGS_SHOWN: usize = 6;
const LINE_CHARS_SHOWN: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(250);
/// The polling interval if a step may wait for a log line or a container start.
const EAGER_PAUSE: Duration = Duration::from_millis(25);

/// Collects the logs of containers until it is finished or dropped.
#[derive(Debug)]
pub(crate) struct Collector {
    must_stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<anyhow::Result<Vec<ContainerLog>>>,
    news: Arc<News>,
}

/// The recent output of each container, by its ID.
type News = Mutex<BTreeMap<String, LogNews>>;

struct Followed {
    container: Container,
    /// `None` when the log has ended.
    follower: Option<LogReader>,
    program: Option<String>,
    text: LogText,
}

impl Collector {
    /// Starts following the logs of the running pods' containers, past runs included, and of containers started since `since_ms`.
    /// Container starts and log lines are added to `observations`.
    pub(crate) fn start(cluster: Arc<dyn Cluster>, since_ms: u64, observations: Option<Arc<Observations>>) -> Self {
        let pause = if observations.is_some() { EAGER_PAUSE } else { PAUSE };
        let (must_stop, mut stop) = oneshot::channel();
        let news = Arc::<News>::default();
        let shared = Arc::clone(&news);
        let task = tokio::spawn(async move {
            let mut logs = Logs { cluster, since_ms, count: 0, followed: Vec::new(), news: shared, observations };
            let mut is_last = false;
            loop {
                let turn;
                (turn, logs) = spawn_blocking(move || (logs.take_turn(), logs)).await?;
                if let Err(error) = &turn {
                    print::note(format!("warning: the logs of containers are kept only up to here: {error:#}"));
                }
                if is_last || turn.is_err() {
                    return Ok(logs.followed.into_iter().map(Followed::finish).collect());
                }
                is_last = tokio::time::timeout(pause, &mut stop).await.is_ok();
            }
        });
        Self { must_stop: Some(must_stop), task, news }
    }

    /// Returns when the container last printed a line that it had not printed before, or 0 if it never has.
    pub(crate) fn news_ms(&self, container: &Container) -> u64 {
        self.news.lock().unwrap_or_else(PoisonError::into_inner).get(&container.id).map_or(0, |news| news.at_ms)
    }

    pub(crate) fn last_lines(&self, container: &Container) -> Vec<String> {
        let all = self.news.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(&container.id).map(|news| news.last_lines.iter().cloned().collect()).unwrap_or_default()
    }

    /// Stops collecting logs.
    pub(crate) fn stop(&mut self) {
        self.must_stop = None;
    }

    pub(crate) async fn finish(mut self) -> anyhow::Result<Vec<ContainerLog>> {
        self.stop();
        self.task.await?
    }
}

/// Reads the last log lines of a container that no collector follows.
pub fn read_last_lines(container: &Container) -> io::Result<Vec<String>> {
    let follower = Some(container.runtime.logs()?);
    let mut news = LogNews::default();
    Followed { container: container.clone(), follower, program: None, text: LogText::default() }
        .read(&mut news, None)?;
    Ok(news.last_lines.into_iter().collect())
}

struct Logs {
    cluster: Arc<dyn Cluster>,
    since_ms: u64,
    /// The number of containers seen in earlier polls.
    count: usize,
    followed: Vec<Followed>,
    news: Arc<News>,
    observations: Option<Arc<Observations>>,
}

impl Logs {
    fn take_turn(&mut self) -> anyhow::Result<()> {
        let Self { cluster, since_ms, count, followed: logs, news, observations } = self;
        let observations = observations.as_deref();
        let new = cluster.containers()?.split_off(*count);
        *count += new.len();
        let running: Vec<u64> = new.iter().filter(|one| one.is_alive()).map(|one| one.uid).collect();
        let of_users = new.into_iter().filter(|one| is_of_user(&one.name));
        for container in of_users.filter(|one| one.since_ms >= *since_ms || running.contains(&one.uid)) {
            if let Some(observations) = observations {
                observations.add(&container.pod, Seen::Start, container.since_ms);
            }
            if logs.len() < CONTAINERS_MAX {
                let opened = container.runtime.logs();
                let mut log = Followed { container, follower: None, program: None, text: LogText::default() };
                match opened {
                    Ok(follower) => log.follower = Some(follower),
                    Err(error) => log.give_up(&error),
                }
                logs.push(log);
                if logs.len() == CONTAINERS_MAX {
                    print::note(format!("warning: only the logs of the first {CONTAINERS_MAX} containers are kept"));
                }
            }
        }
        for log in logs.iter_mut().filter(|log| log.follower.is_some()) {
            log.program = log.container.runtime.program().or(log.program.take());
            let mut news = news.lock().unwrap_or_else(PoisonError::into_inner);
            log.read(news.entry(log.container.id.clone()).or_default(), observations)
                .unwrap_or_else(|error| log.give_up(&error));
        }
        Ok(())
    }
}

/// Prints the last lines of the logs of a run that failed to start.
pub fn print_ends(logs: &[ContainerLog]) {
    // A crash-looping container prints the same in each attempt.
    let mut seen = std::collections::BTreeSet::new();
    let newest = logs.iter().rev().filter(|log| !log.text.is_empty() && seen.insert((&log.pod, &log.container)));
    for log in newest.take(LOGS_SHOWN) {
        let text = String::from_utf8_lossy(&log.text);
        let lines: Vec<&str> = text.lines().collect();
        if log.node.is_empty() {
            print::note("the log of the operator's command ends with:");
        } else {
            print::note(format!("the log of container {} of pod {} ends with:", log.container, log.pod));
        }
        lines[lines.len().saturating_sub(LINES_SHOWN)..]
            .iter()
            .for_each(|line| print::note(format!("  {}", consistency::shorten(line, LINE_CHARS_SHOWN))));
    }
}

impl Followed {
    fn give_up(&mut self, error: &io::Error) {
        self.follower = None;
        self.text.extend(format!("(the rest cannot be read: {error})\n").bytes());
    }

    fn read(&mut self, news: &mut LogNews, observations: Option<&Observations>) -> io::Result<()> {
        let is_over = self.container.runtime.is_over();
        for _ in 0..BATCHES_MAX {
            let Some(follower) = &mut self.follower else { break };
            let batch = follower()?;
            if batch.gap.is_none() && batch.lines.is_empty() {
                self.follower.take_if(|_| is_over);
                break;
            }
            self.text.extend(batch.gap.iter().flat_map(|count| format!("({count} lines are missing)\n").into_bytes()));
            for (at, text) in batch.lines {
                if let Some(observations) = observations {
                    let printed_ms = api::time::parse_ms(&at).unwrap_or_else(|_| now_ms());
                    observations.add(&self.container.pod, Seen::line(&text), printed_ms);
                }
                news.add(&String::from_utf8_lossy(&text), now_ms());
                self.text.extend(format!("{at} ").bytes().chain(text).chain(*b"\n"));
            }
        }
        Ok(())
    }

    fn finish(self) -> ContainerLog {
        let Container { pod, name, node, since_ms, .. } = self.container;
        ContainerLog { pod, container: name, node, since_ms, program: self.program, text: self.text.finish() }
    }
}
