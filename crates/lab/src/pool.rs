//! Runs jobs side by side: the clusters of a check or a search, the replays of a finding, and the runs of a sweep.
//!
//! Each job has a thread of its own, because judging a run takes long, and must not delay the steps in other clusters.

use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};

/// The size of the main thread's stack.
const STACK_BYTES: usize = 8 << 20;

/// Call [`Self::join`] before the process exits, so that the jobs can remove their clusters.
pub(crate) struct Pool<T> {
    /// A job that panics drops its sender.
    results: FuturesUnordered<oneshot::Receiver<T>>,
    stop: watch::Sender<Option<Duration>>,
}

/// Tells a job that it should end early.
pub(crate) struct Stop(watch::Receiver<Option<Duration>>);

impl Stop {
    /// Waits until the pool is stopped or dropped. Returns the job's grace period, if it is limited.
    pub(crate) async fn requested(mut self) -> Option<Duration> {
        self.0.changed().await.ok().and_then(|()| *self.0.borrow())
    }
}

impl<T: Send + 'static> Pool<T> {
    pub(crate) fn new() -> Self {
        Self { results: FuturesUnordered::new(), stop: watch::Sender::new(None) }
    }

    /// The number of jobs whose results have not been taken.
    pub(crate) fn len(&self) -> usize {
        self.results.len()
    }

    pub(crate) fn spawn(&self, job: impl AsyncFnOnce(Stop) -> T + Send + 'static) -> anyhow::Result<()> {
        let (runtime, stop, (sender, result)) = (Handle::current(), Stop(self.stop.subscribe()), oneshot::channel());
        // Sending fails only if the pool was dropped.
        let work = move || drop(sender.send(runtime.block_on(async { Box::pin(job(stop)).await })));
        thread::Builder::new().stack_size(STACK_BYTES).spawn(work).context("starting a job")?;
        self.results.push(result);
        Ok(())
    }

    /// Waits for the next job that ends. Returns `None` if there is no job. Dropping the future loses no result.
    pub(crate) async fn next(&mut self) -> Option<anyhow::Result<T>> {
        Some(self.results.next().await?.ok().context("a job has panicked"))
    }

    /// Asks the running jobs to end. Jobs that are spawned later are not affected.
    pub(crate) fn stop(&self, grace: Option<Duration>) {
        self.stop.send_replace(grace);
    }

    /// Waits for all jobs, even if one has panicked.
    pub(crate) async fn join(&mut self) -> anyhow::Result<Vec<T>> {
        let mut results = Vec::new();
        while let Some(result) = self.next().await {
            results.push(result);
        }
        results.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn jobs_run_side_by_side() {
        let (mut pool, all_running) = (Pool::new(), Arc::new(Barrier::new(3)));
        for _ in 0..3 {
            let all_running = Arc::clone(&all_running);
            pool.spawn(async move |_| all_running.wait().await.is_leader()).unwrap();
        }
        assert_eq!(pool.len(), 3);
        let mut results = pool.join().await.unwrap();
        results.sort();
        assert_eq!(results, [false, false, true]);
        assert!(pool.next().await.is_none());
    }

    #[tokio::test]
    async fn a_stop_reaches_only_the_present_jobs() {
        let (mut pool, [short, long]) = (Pool::new(), [1, 2].map(|seconds| Some(Duration::from_secs(seconds))));
        pool.spawn(Stop::requested).unwrap();
        pool.stop(short);
        assert_eq!(pool.join().await.unwrap(), [short]);
        pool.spawn(async |stop| stop.0.has_changed().unwrap().then_some(Duration::ZERO)).unwrap();
        assert_eq!(pool.join().await.unwrap(), [None]);
        pool.spawn(Stop::requested).unwrap();
        pool.stop(long);
        assert_eq!(pool.join().await.unwrap(), [long]);
    }

    #[tokio::test]
    async fn a_panic_becomes_an_error_after_the_other_jobs_have_ended() {
        let mut pool = Pool::new();
        pool.spawn(async |_| panic!("on purpose")).unwrap();
        pool.spawn(async |_| ()).unwrap();
        assert!(pool.join().await.is_err());
        assert_eq!(pool.len(), 0);
    }
}
