//! The changes of one object that depend on its present version wait for each other on each server. Otherwise all but one of them
//! would lose the race at the leader, again and again.

use api::{ApiError, reason};
use domain::id::Key;
use domain::record::Store;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

/// How many changes may wait for one object.
const WAITING_MAX: usize = 4_096;
/// A busy queue rests after so many changes. The leader's would otherwise win every race against those of the other servers.
const CHANGES_BETWEEN_RESTS: u32 = 16;
/// A rest takes as long as so many changes.
const REST_CHANGES: u32 = 3;
/// The longest rest.
const REST_MAX: Duration = Duration::from_millis(100);

/// The queues of the objects that are being changed: a shared handle.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns(Arc<Mutex<Queues>>);

type Queues = BTreeMap<(Store, Key), Arc<Queue>>;
type Queue = tokio::sync::Mutex<Run>;

/// The changes of an object since its queue was empty.
#[derive(Debug, Default)]
struct Run {
    count: u32,
    last: Duration,
}

/// A place in a queue.
#[derive(Debug)]
struct Place {
    turns: Turns,
    object: (Store, Key),
    queue: Option<Arc<Queue>>,
}

/// The right to change an object, until it is dropped.
#[derive(Debug)]
pub(super) struct Turn {
    run: OwnedMutexGuard<Run>,
    began: Instant,
    _place: Place,
}

impl Turns {
    /// Waits for the earlier changes of an object.
    pub(super) async fn take(&self, store: Store, key: &Key, deadline: Instant) -> Result<Turn, ApiError> {
        let object = (store, key.clone());
        let queue =
            Arc::clone(self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(object.clone()).or_default());
        let place = Place { turns: self.clone(), object, queue: Some(Arc::clone(&queue)) };
        // Each change has two references.
        if Arc::strong_count(&queue) > 2 * WAITING_MAX {
            drop(queue);
            let text = format!("too many changes of {} wait: this one was not made", key.name);
            return Err(ApiError::new(reason::OVERLOADED, text));
        }
        let mut run = tokio::time::timeout_at(deadline, queue.lock_owned()).await.map_err(|_| contended(key))?;
        run.count = run.count.wrapping_add(1);
        if run.count % CHANGES_BETWEEN_RESTS == 0 {
            tokio::time::sleep((run.last * REST_CHANGES).min(REST_MAX)).await;
        }
        Ok(Turn { run, began: Instant::now(), _place: place })
    }
}

/// The error for a change whose time ran out behind other changes of its object. Clients repeat it.
pub(super) fn contended(key: &Key) -> ApiError {
    ApiError::new(reason::CONTENDED, format!("other changes of {} came first: this one was not made", key.name))
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.run.last = self.began.elapsed();
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut queues = self.turns.0.lock().unwrap_or_else(PoisonError::into_inner);
        drop(self.queue.take());
        if queues.get(&self.object).is_some_and(|queue| Arc::strong_count(queue) == 1) {
            queues.remove(&self.object);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_change_waits_only_for_those_of_its_object_and_leaves_no_queue_behind() {
        let (turns, [one, other]) = (Turns::default(), ["a", "b"].map(|name| Key::new("default", name)));
        let first = turns.take(Store::Pods, &one, Instant::now()).await.unwrap();
        drop(turns.take(Store::Pods, &other, Instant::now()).await.unwrap());
        assert_eq!(turns.take(Store::Pods, &one, Instant::now()).await.unwrap_err().reason(), reason::CONTENDED);
        drop(first);
        drop(turns.take(Store::Pods, &one, Instant::now()).await.unwrap());
        assert!(turns.0.lock().unwrap().is_empty());
    }
}
