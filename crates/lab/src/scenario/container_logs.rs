//! Collects the logs of containers while a scenario runs, because their files go with their pods.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cli::output::print;
use cli::past::spans::is_of_user;
use cli::past::trace::ContainerLog;
use container_runtime::container_dir::log_path;
use container_runtime::logs::{LogFollower, LogQuery};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::containers::{Container, Containers};

/// The logs of further containers are not kept.
const CONTAINERS_MAX: usize = 256;
/// Of each log, so many of the last bytes are kept.
const BYTES_MAX: usize = 1 << 20;
/// How many batches of one log are read in a turn, so that an endless one leaves time for the others.
const BATCHES_MAX: usize = 64;
const PAUSE: Duration = Duration::from_millis(250);

/// Collects until it is finished or dropped.
#[derive(Debug)]
pub(super) struct Collector {
    must_stop: oneshot::Sender<()>,
    task: JoinHandle<Vec<ContainerLog>>,
}

struct Followed {
    container: Container,
    /// `None` when the log has ended.
    follower: Option<LogFollower>,
    last: VecDeque<u8>,
    is_cut: bool,
}

impl Collector {
    /// Follows the containers that run, and those that have begun since `since_ms`.
    pub(super) fn start(containers: Arc<Containers>, since_ms: u64) -> Self {
        let (must_stop, mut stop) = oneshot::channel();
        let task = tokio::spawn(async move {
            let (mut logs, mut count, mut is_last) = (Vec::new(), 0, false);
            loop {
                let turn = tokio::task::block_in_place(|| take_turn(&containers, since_ms, &mut count, &mut logs));
                if let Err(error) = &turn {
                    print::note(format!("warning: the logs of containers are kept only up to here: {error:#}"));
                }
                if is_last || turn.is_err() {
                    return logs.into_iter().map(Followed::finish).collect();
                }
                is_last = tokio::time::timeout(PAUSE, &mut stop).await.is_ok();
            }
        });
        Self { must_stop, task }
    }

    pub(super) async fn finish(self) -> anyhow::Result<Vec<ContainerLog>> {
        drop(self.must_stop);
        Ok(self.task.await?)
    }
}

/// `count` is the number of containers that earlier turns have seen.
fn take_turn(
    containers: &Containers,
    since_ms: u64,
    count: &mut usize,
    logs: &mut Vec<Followed>,
) -> anyhow::Result<()> {
    let new = containers.all()?.split_off(*count);
    *count += new.len();
    let of_users = new.into_iter().filter(|one| is_of_user(&one.name));
    for container in of_users.filter(|one| since_ms <= one.since_ms || one.is_alive()) {
        if logs.len() < CONTAINERS_MAX {
            let follower = Some(LogFollower::open(&log_path(&container.dir), LogQuery::default())?);
            logs.push(Followed { container, follower, last: VecDeque::new(), is_cut: false });
            if logs.len() == CONTAINERS_MAX {
                print::note(format!("warning: only the logs of the first {CONTAINERS_MAX} containers are kept"));
            }
        }
    }
    Ok(logs.iter_mut().try_for_each(Followed::read)?)
}

impl Followed {
    fn read(&mut self) -> io::Result<()> {
        let is_over = self.container.is_over();
        for _ in 0..BATCHES_MAX {
            let Some(follower) = &mut self.follower else { break };
            let batch = follower.next_lines()?;
            if batch.is_empty() {
                self.follower.take_if(|_| is_over);
                break;
            }
            self.last
                .extend(batch.gap.iter().flat_map(|gap| format!("({} lines are missing)\n", gap.lines).into_bytes()));
            for line in batch.lines {
                self.last.extend(format!("{} ", line.at).bytes().chain(line.text).chain([b'\n']));
            }
            self.is_cut |= BYTES_MAX < self.last.len();
            self.last.drain(..self.last.len().saturating_sub(BYTES_MAX));
        }
        Ok(())
    }

    fn finish(self) -> ContainerLog {
        let Container { pod, name, node, since_ms, .. } = self.container;
        let note = if self.is_cut { "(the beginning is missing)\n" } else { "" };
        ContainerLog { pod, container: name, node, since_ms, text: note.bytes().chain(self.last).collect() }
    }
}
