//! Collects the logs of containers while a scenario runs, because their files go with their pods.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use console::{duration, print};
use container_runtime::container_dir::log_path;
use container_runtime::logs::{LogFollower, LogQuery};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use trace::facts::ContainerLog;
use trace::spans::is_of_user;

use super::containers::{Container, Containers};
use super::log_news::LogNews;
use super::log_text::LogText;
use super::observations::{Observations, Seen};

/// The logs of further containers are not kept.
const CONTAINERS_MAX: usize = 256;
/// How many batches of one log are read in a turn, so that an endless one leaves time for the others.
const BATCHES_MAX: usize = 64;
/// Of a run that could not begin, so many lines of so many logs are shown.
const LINES_SHOWN: usize = 10;
const LOGS_SHOWN: usize = 6;
const LINE_CHARS_SHOWN: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(250);
/// The pause while steps may wait for events.
const EAGER_PAUSE: Duration = Duration::from_millis(25);

/// Collects until it is finished or dropped.
#[derive(Debug)]
pub(super) struct Collector {
    must_stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<Vec<ContainerLog>>,
    news: Arc<News>,
}

/// By the directory of the container.
type News = Mutex<BTreeMap<PathBuf, LogNews>>;

struct Followed {
    container: Container,
    /// `None` when the log has ended.
    follower: Option<LogFollower>,
    program: Option<String>,
    text: LogText,
}

impl Collector {
    /// Follows all containers of the pods that run, earlier ones included, and those that have begun since `since_ms`.
    /// Their starts and lines are added to `observations`.
    pub(super) fn start(containers: Arc<Containers>, since_ms: u64, observations: Option<Arc<Observations>>) -> Self {
        let pause = if observations.is_some() { EAGER_PAUSE } else { PAUSE };
        let (must_stop, mut stop) = oneshot::channel();
        let news = Arc::<News>::default();
        let shared = Arc::clone(&news);
        let task = tokio::spawn(async move {
            let (mut logs, mut count, mut is_last) = (Vec::new(), 0, false);
            loop {
                let turn = tokio::task::block_in_place(|| {
                    take_turn(&containers, since_ms, &mut count, &mut logs, &shared, observations.as_deref())
                });
                if let Err(error) = &turn {
                    print::note(format!("warning: the logs of containers are kept only up to here: {error:#}"));
                }
                if is_last || turn.is_err() {
                    return logs.into_iter().map(Followed::finish).collect();
                }
                is_last = tokio::time::timeout(pause, &mut stop).await.is_ok();
            }
        });
        Self { must_stop: Some(must_stop), task, news }
    }

    /// When a container last printed a line that it had not printed before; 0 if it never has.
    pub(super) fn news_ms(&self, container: &Container) -> u64 {
        self.news.lock().unwrap_or_else(PoisonError::into_inner).get(&container.dir).map_or(0, |news| news.at_ms)
    }

    pub(super) fn last_lines(&self, container: &Container) -> Vec<String> {
        let all = self.news.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(&container.dir).map(|news| news.last_lines.iter().cloned().collect()).unwrap_or_default()
    }

    /// Collects no more.
    pub(super) fn stop(&mut self) {
        self.must_stop = None;
    }

    pub(super) async fn finish(mut self) -> anyhow::Result<Vec<ContainerLog>> {
        self.stop();
        Ok(self.task.await?)
    }
}

/// The last lines of a container that is not followed.
pub(super) fn read_last_lines(container: &Container) -> io::Result<Vec<String>> {
    let follower = Some(LogFollower::open(&log_path(&container.dir), LogQuery::default())?);
    let mut news = LogNews::default();
    Followed { container: container.clone(), follower, program: None, text: LogText::default() }
        .read(&mut news, None)?;
    Ok(news.last_lines.into_iter().collect())
}

/// `count` is the number of containers that earlier turns have seen.
fn take_turn(
    containers: &Containers,
    since_ms: u64,
    count: &mut usize,
    logs: &mut Vec<Followed>,
    news: &News,
    observations: Option<&Observations>,
) -> anyhow::Result<()> {
    let new = containers.all()?.split_off(*count);
    *count += new.len();
    let running: Vec<u64> = new.iter().filter(|one| one.is_alive()).map(|one| one.uid).collect();
    let of_users = new.into_iter().filter(|one| is_of_user(&one.name));
    for container in of_users.filter(|one| one.since_ms >= since_ms || running.contains(&one.uid)) {
        if let Some(observations) = observations {
            observations.add(&container.pod, Seen::Start, container.since_ms);
        }
        if logs.len() < CONTAINERS_MAX {
            let opened = LogFollower::open(&log_path(&container.dir), LogQuery::default());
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
        log.program = log.container.program().or(log.program.take());
        let mut news = news.lock().unwrap_or_else(PoisonError::into_inner);
        log.read(news.entry(log.container.dir.clone()).or_default(), observations)
            .unwrap_or_else(|error| log.give_up(&error));
    }
    Ok(())
}

/// Shows the ends of the logs of a run that could not begin.
pub(crate) fn print_ends(logs: &[ContainerLog]) {
    // The attempts of a container that crashes all say the same.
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
        let is_over = self.container.is_over();
        for _ in 0..BATCHES_MAX {
            let Some(follower) = &mut self.follower else { break };
            let batch = follower.next_lines()?;
            if batch.is_empty() {
                self.follower.take_if(|_| is_over);
                break;
            }
            self.text
                .extend(batch.gap.iter().flat_map(|gap| format!("({} lines are missing)\n", gap.lines).into_bytes()));
            for line in batch.lines {
                if let Some(observations) = observations {
                    let printed_ms = api::time::parse_ms(&line.at.to_string()).unwrap_or_else(|_| duration::now_ms());
                    observations.add(&self.container.pod, Seen::line(&line.text), printed_ms);
                }
                news.add(&String::from_utf8_lossy(&line.text), duration::now_ms());
                self.text.extend(format!("{} ", line.at).bytes().chain(line.text).chain(*b"\n"));
            }
        }
        Ok(())
    }

    fn finish(self) -> ContainerLog {
        let Container { pod, name, node, since_ms, .. } = self.container;
        ContainerLog { pod, container: name, node, since_ms, program: self.program, text: self.text.finish() }
    }
}
