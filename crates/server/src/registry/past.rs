//! Reads of the past. They run in threads of low priority, one at a time, and never send the core a message that a read of the present
//! would not.

use super::Registry;
use crate::engine::core::Core;
use crate::engine::long_work::at_low_priority;
use api::v1::{self, moment::Moment};
use api::{ApiError, reason};
use control_core::watch::{Poll, Ring};
use domain::id::Revision;
use domain::{Rejection, State};
use monitoring::clock::wall_ms;
use resources::{Definitions, secrets};
use server_store::past::{Past, PastError, Position, Recent, Target};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

/// More watches of changes are refused, because each may hold a state of its own.
const WATCHES_MAX: usize = 32;
/// The cached states are freed after this time without a read.
const CACHED_FOR: Duration = Duration::from_secs(60);
/// The clock of a caller may be so far ahead.
const CLOCK_TOLERANCE_MS: u64 = 1_000;

/// The state that a call of gRPC reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct When {
    /// Whether the state of this server counts as the present, without asking the leader.
    pub(crate) stale: bool,
    /// `None` for the present.
    pub(crate) past: Option<Target>,
}

impl When {
    /// From the fields of a request.
    pub(crate) fn new(stale: bool, at: Option<v1::Moment>) -> Result<Self, ApiError> {
        let target = |at: v1::Moment| match at.moment {
            Some(Moment::Revision(revision)) => Ok(Target::Containing(Revision(revision))),
            Some(Moment::TimeMs(at_ms)) => Ok(Target::Time(at_ms)),
            None => Err(ApiError::invalid("at", "must have a revision or a time")),
        };
        Ok(Self { stale, past: at.map(target).transpose()? })
    }
}

/// The past of this server: a shared handle.
#[derive(Clone, Debug)]
pub(crate) struct PastReader(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    core: Core,
    past: Past,
    /// Those of the present have a cache of their own.
    definitions: Definitions,
    turn: Arc<Semaphore>,
    watches: Arc<Semaphore>,
    reads: AtomicU64,
}

impl PastReader {
    pub(super) fn new(core: Core, past: Past) -> Self {
        let (turn, watches) = (Arc::new(Semaphore::new(1)), Arc::new(Semaphore::new(WATCHES_MAX)));
        Self(Arc::new(Shared { core, past, definitions: Definitions::default(), turn, watches, reads: 0.into() }))
    }

    /// Finds the custom resources of past states.
    pub(crate) fn definitions(&self) -> &Definitions {
        &self.0.definitions
    }

    /// A permit for a watch of changes. It counts until it is dropped.
    pub(crate) fn watch_permit(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        Arc::clone(&self.0.watches).try_acquire_owned().map_err(|_| {
            let text = format!("this server has {WATCHES_MAX} watches of changes, and takes no more");
            ApiError::new(reason::TOO_MANY_WATCHES, text)
        })
    }

    /// Waits for its turn, and does work that may rebuild any state. It ends also if the caller stops waiting, so a retry finds the
    /// state cached.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Past, &Recent) -> Result<T, PastError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let turn = Arc::clone(&self.0.turn).acquire_owned().await.expect("invariant: the semaphore is never closed");
        let recent = self.recent(Ring::clone);
        let (shared, number) = (Arc::downgrade(&self.0), self.0.reads.fetch_add(1, Ordering::Relaxed) + 1);
        let expiry = async move {
            tokio::time::sleep(CACHED_FOR).await;
            if let Some(shared) = shared.upgrade().filter(|shared| shared.reads.load(Ordering::Relaxed) == number) {
                spawn_blocking(move || shared.past.forget());
            }
        };
        let runtime = tokio::runtime::Handle::current();
        let work = move |past: &Past, recent: &Recent| {
            let done = work(past, recent);
            drop(turn);
            runtime.spawn(expiry);
            done
        };
        self.run(recent, work).await
    }

    /// Does work that continues a replay at a revision. It waits for no other read.
    pub(crate) async fn continue_at<T: Send + 'static>(
        &self,
        revision: Revision,
        work: impl FnOnce(&Past, &Recent) -> Result<T, PastError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let next = |ring: &Ring| match ring.poll(revision) {
            Poll::Next(batches) => Ring::of(batches, revision, usize::MAX),
            Poll::UpToDate => Ring::new(revision, 0),
            Poll::Compacted { floor } => Ring::new(floor, 0),
        };
        self.run(self.recent(next), work).await
    }

    /// A thread of low priority could hold the lock of the ring for long, and the core waits for this lock. So it gets a copy.
    fn recent(&self, copy: impl FnOnce(&Ring) -> Ring) -> Recent {
        let core = &self.0.core;
        let (state, ring) = (core.state(), copy(&core.ring()));
        Recent { state, ring, applied: core.status().applied }
    }

    async fn run<T: Send + 'static>(
        &self,
        recent: Recent,
        work: impl FnOnce(&Past, &Recent) -> Result<T, PastError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (shared, mut work) = (Arc::clone(&self.0), Some(work));
        let once = move || work.take().expect("invariant: it is called once")(&shared.past, &recent);
        let done = spawn_blocking(move || at_low_priority("past", once)).await;
        done.map_err(|error| ApiError::internal(format!("reading the past: {error}")))?.map_err(refusal)
    }
}

impl Registry {
    pub(crate) const fn past(&self) -> &PastReader {
        &self.past
    }

    /// The present state, or a past one without the values of its Secrets.
    pub(crate) async fn state(&self, when: When, deadline: Instant) -> Result<Arc<State>, ApiError> {
        match when.past {
            None => self.forward.read(when.stale, deadline).await,
            // Boxed, because it is rare: otherwise the future of every call would have the size for it.
            Some(target) => Box::pin(self.past_state(target, when.stale, deadline)).await,
        }
    }

    async fn past_state(&self, target: Target, stale: bool, deadline: Instant) -> Result<Arc<State>, ApiError> {
        self.reach(target, stale, deadline).await?;
        let read = move |past: &Past, recent: &Recent| {
            let mut state = past.seek(target, recent)?.state().clone();
            if matches!(target, Target::Time(_)) && state.revision == Revision(0) {
                let began_at = past.seek(Target::Containing(Revision(1)), recent)?.state().at_ms;
                let text = format!("that time is too early: the cluster began at {}", api::time::format_ms(began_at));
                let error = ApiError::new(reason::COMPACTED, text);
                return Ok(Err(error.with_detail("floor", 0).with_detail("floor-time-ms", began_at)));
            }
            secrets::hide_in_state(&mut state);
            Ok(Ok(Arc::new(state)))
        };
        self.past.read(read).await?
    }

    /// Waits until this server has all batches up to a moment. It needs a leader only if it has no later one.
    pub(crate) async fn reach(&self, target: Target, stale: bool, deadline: Instant) -> Result<(), ApiError> {
        let is_passed = |state: &State| match target {
            Target::Containing(revision) | Target::NotBeyond(revision) => revision <= state.revision,
            Target::Time(at_ms) => at_ms < state.at_ms,
        };
        if is_passed(&self.forward.core().state()) {
            return Ok(());
        }
        let present = self.forward.read(stale, deadline).await?;
        match target {
            _ if is_passed(&present) => Ok(()),
            Target::Time(at_ms) if at_ms <= wall_ms().max(present.at_ms) + CLOCK_TOLERANCE_MS => Ok(()),
            Target::Time(_) => {
                let text = format!("that time is in the future: it is {} here", api::time::format_ms(wall_ms()));
                Err(ApiError::new(reason::REVISION_AHEAD, text).with_detail("revision", present.revision))
            }
            Target::Containing(expected) | Target::NotBeyond(expected) => {
                Err(Rejection::RevisionAhead { expected, actual: present.revision }.into())
            }
        }
    }
}

fn refusal(error: PastError) -> ApiError {
    match error {
        PastError::Compacted { oldest: Position { revision, at_ms } } => {
            let time = api::time::format_ms(at_ms);
            let text = format!(
                "compacted: the past is known from revision {revision} ({time}) on; with a larger --history, a server keeps more"
            );
            ApiError::new(reason::COMPACTED, text).with_detail("floor", revision).with_detail("floor-time-ms", at_ms)
        }
        PastError::Lost { next } => {
            let text =
                format!("{error}, and an earlier revision may be one of these: continue with the objects of that one");
            ApiError::new(reason::COMPACTED, text).with_detail("floor", next)
        }
        PastError::File(_) | PastError::Record(_) | PastError::Codec(_) => {
            ApiError::internal(format!("reading the past: {error}"))
        }
    }
}
