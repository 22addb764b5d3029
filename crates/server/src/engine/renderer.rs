//! Limits how many threads do the work whose time and memory a client chooses, such as rendering objects. Requests take turns.

use std::num::NonZero;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The turns: a shared handle.
#[derive(Clone, Debug)]
pub(crate) struct Renderer(Arc<Semaphore>);

impl Renderer {
    /// One that uses half of the processors at most.
    pub(crate) fn new() -> Self {
        Self::with_turns(std::thread::available_parallelism().map_or(1, NonZero::get).div_ceil(2))
    }

    pub(crate) fn with_turns(count: usize) -> Self {
        Self(Arc::new(Semaphore::new(count)))
    }

    pub(crate) async fn turn(&self) -> Turn {
        Turn(Arc::clone(&self.0).acquire_owned().await.expect("invariant: the semaphore is never closed"))
    }

    pub(crate) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.turn().await.run(work).await
    }

    /// `None` if all turns are taken, or another request waits for one.
    pub(crate) fn try_turn(&self) -> Option<Turn> {
        Arc::clone(&self.0).try_acquire_owned().ok().map(Turn)
    }
}

/// The right to use one of the renderer's processors.
#[derive(Debug)]
pub(crate) struct Turn(OwnedSemaphorePermit);

impl Turn {
    pub(crate) async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> T {
        run_blocking(move || {
            let _permit = self.0;
            work()
        })
        .await
    }
}

/// Does the work on a thread that serves no connections.
pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime ends, and drops this task.
        Err(Err(_)) => std::future::pending().await,
    }
}
