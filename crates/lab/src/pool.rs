//! Runs the jobs of a check or a search side by side.
//!
//! Each job has a thread of its own, because judging a run takes long, and must not delay the steps in other clusters.

use std::thread::{self, Scope, ScopedJoinHandle};

use anyhow::{Context as _, anyhow};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::block_in_place;

/// The size of the main thread's stack.
const STACK_BYTES: usize = 8 << 20;

pub(crate) struct Pool<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    threads: Vec<ScopedJoinHandle<'scope, ()>>,
    /// A job that panics drops its sender.
    ends: FuturesUnordered<oneshot::Receiver<()>>,
}

/// Runs `lead` with a new pool, and then waits for all jobs that it has started. It blocks the present task.
pub(crate) fn with_pool<'env, T>(
    lead: impl for<'scope> AsyncFnOnce(&mut Pool<'scope, 'env>) -> T,
) -> anyhow::Result<T> {
    block_in_place(|| {
        thread::scope(|scope| {
            let mut pool = Pool { scope, threads: Vec::new(), ends: FuturesUnordered::new() };
            let result = Handle::current().block_on(Box::pin(lead(&mut pool)));
            let panics = pool.threads.into_iter().filter_map(|thread| thread.join().err()).count();
            if panics == 0 { Ok(result) } else { Err(anyhow!("a job has panicked")) }
        })
    })
}

impl<'scope> Pool<'scope, '_> {
    pub(crate) fn spawn(&mut self, job: impl AsyncFnOnce() + Send + 'scope) -> anyhow::Result<()> {
        let (runtime, (has_ended, end)) = (Handle::current(), oneshot::channel());
        let work = move || {
            runtime.block_on(async { Box::pin(job()).await });
            has_ended.send(()).expect("invariant: the pool outlives its jobs");
        };
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(self.scope, work);
        self.threads.push(thread.context("starting a job")?);
        self.ends.push(end);
        Ok(())
    }

    /// Returns only if a job panics.
    pub(crate) async fn panicked(&mut self) {
        while let Some(end) = self.ends.next().await {
            if end.is_err() {
                return;
            }
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn jobs_run_side_by_side_and_end_before_the_pool() {
        let (all_running, ended) = (Barrier::new(3), AtomicUsize::new(0));
        let job = async || {
            all_running.wait().await;
            ended.fetch_add(1, Ordering::Relaxed);
        };
        with_pool(async |pool| (0..3).try_for_each(|_| pool.spawn(job))).unwrap().unwrap();
        assert_eq!(ended.into_inner(), 3);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_panic_wakes_the_leader_and_becomes_an_error() {
        let result = with_pool(async |pool| {
            pool.spawn(async || panic!("on purpose")).unwrap();
            pool.panicked().await;
        });
        assert!(result.is_err());
    }
}
