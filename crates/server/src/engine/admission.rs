//! Limits how many changes and reads a server works on at a time; the others wait, in the order of their arrival.
//!
//! Calls share their threads with the connections of agents. If the core answered many thousands at once, or
//! all of them were repeated during an election, these connections would wait for seconds, and nodes
//! would count as unreachable. A call that waits here costs no processor time.

use crate::engine::core::call_error;
use api::ApiError;
use control_core::CallError;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// So many calls are worked on at a time. An unoptimised server answers them in less than a second.
const ADMITTED_MAX: usize = 1_024;
/// So many more may wait.
const WAITING_MAX: usize = 65_536;

/// The places of one server.
#[derive(Debug)]
pub(crate) struct Admission {
    admitted: Semaphore,
    waiting: Semaphore,
}

impl Default for Admission {
    fn default() -> Self {
        Self { admitted: Semaphore::new(ADMITTED_MAX), waiting: Semaphore::new(WAITING_MAX) }
    }
}

impl Admission {
    /// Waits for a place, which is free again when the result is dropped. A call that gets none has had no effect.
    pub(crate) async fn enter(&self, until: Instant) -> Result<SemaphorePermit<'_>, ApiError> {
        if let Ok(place) = self.admitted.try_acquire() {
            return Ok(place);
        }
        let overloaded = || call_error(CallError::Overloaded);
        let _waiting = self.waiting.try_acquire().map_err(|_| overloaded())?;
        // Boxed, because it is rare: otherwise the future of every call would have the size for it.
        let place = Box::pin(tokio::time::timeout_at(until, self.admitted.acquire())).await;
        place.ok().and_then(Result::ok).ok_or_else(overloaded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Waker};
    use std::time::Duration;

    #[tokio::test]
    async fn calls_wait_in_order_and_are_refused_when_the_queue_is_full_or_their_time_is_over() {
        let admission = Admission { admitted: Semaphore::new(1), waiting: Semaphore::new(2) };
        let (later, mut context) = (Instant::now() + Duration::from_secs(3_600), Context::from_waker(Waker::noop()));
        let first = admission.enter(later).await.unwrap();
        let late = admission.enter(Instant::now()).await.unwrap_err();
        let (mut second, mut third) = (pin!(admission.enter(later)), pin!(admission.enter(later)));
        assert!(second.as_mut().poll(&mut context).is_pending() && third.as_mut().poll(&mut context).is_pending());
        let fourth = admission.enter(later).await.unwrap_err();
        assert_eq!([late.reason(), fourth.reason()], [api::reason::OVERLOADED; 2]);
        drop(first);
        assert!(third.as_mut().poll(&mut context).is_pending());
        drop(second.await.unwrap());
        drop(third.await.unwrap());
    }
}
