//! The table of watchers: each batch goes only to the watchers that it concerns, and wakes no others.
//!
//! One task reads each batch once. Watchers of a single object are found by its name, so ten thousand of them cost no
//! more than the events that they get. The task never waits for a watcher: one whose queue is full loses its place in
//! the table, reads the batches that it has missed from the ring, and joins again.

use crate::engine::core::Core;
use api::ApiError;
use api::selector::Selector;
use api::watched;
use control_core::watch::Poll;
use domain::id::{Key, Revision};
use domain::{AppliedBatch, Event, ObjectKind};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};

/// More watches than this are refused: each takes some 12 KiB.
const WATCHERS_MAX: usize = 32_768;
/// How many batches may wait for a watcher before it loses its place.
const BATCHES_MAX: usize = 64;
/// A batch with more bytes in the log waits only in an empty queue, because it stays in memory while its watcher is stuck.
const QUEUED_BYTES_MAX: usize = 16 << 10;

/// The events that a watcher wants; an empty field matches everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filter {
    pub(crate) kinds: Vec<ObjectKind>,
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) caller: String,
    /// The table does not know labels, so the watch applies this itself.
    pub(crate) labels: Selector,
    /// Whether it gets the objects, too.
    pub(crate) with_objects: bool,
}

impl Filter {
    /// Whether an event that this caller asked for is wanted.
    pub(crate) fn shows(&self, event: &Event, caller: &str) -> bool {
        if !self.caller.is_empty() && self.caller != caller {
            return false;
        }
        // Released clients that watch a kind know its events, and get a change of status as `SetStatusChanged`.
        if event.is_note() && !self.kinds.is_empty() {
            return false;
        }
        let (kind, key) = event.object();
        self.selects(kind, &key)
    }

    /// Whether an object is wanted.
    pub(crate) fn selects(&self, kind: ObjectKind, key: &Key) -> bool {
        (self.name.is_empty() || self.name == key.name.as_str())
            && (self.namespace.is_empty() || self.namespace == key.namespace.as_str())
            && (self.kinds.is_empty() || self.kinds.contains(&kind))
    }

    /// The wanted set whose status an event of a pod may change. Released clients expect each revision once, so a watch without
    /// objects that shows the event of the pod has no second one.
    pub(crate) fn set_counting(&self, event: &Event) -> Option<Key> {
        if !self.caller.is_empty() || (!self.with_objects && self.shows(event, "")) {
            return None;
        }
        watched::set_counting(event).filter(|set| self.selects(ObjectKind::StatefulSet, set))
    }

    /// Whether the watcher has to look at an event.
    fn is_concerned(&self, event: &Event, caller: &str) -> bool {
        let is_source = || self.kinds.iter().any(|kind| watched::sources(*kind).contains(&event.object().0));
        self.shows(event, caller) || self.set_counting(event).is_some() || (self.with_objects && is_source())
    }

    /// Whether only events about its name concern it, or about the pods of a set with this name.
    fn goes_by_name(&self) -> bool {
        let has_sources = self.with_objects && self.kinds.iter().any(|kind| !watched::sources(*kind).is_empty());
        !self.name.is_empty() && !has_sources
    }
}

/// All watchers of a server.
#[derive(Clone, Debug)]
pub(crate) struct Watchers {
    core: Core,
    table: Arc<Mutex<Table>>,
    permits: Arc<Semaphore>,
    /// Notified when a watcher joins.
    joined: Arc<Notify>,
}

/// The place of a watcher in the table. The watcher leaves when this is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    number: u64,
    watchers: Watchers,
    batches: mpsc::Receiver<Arc<AppliedBatch>>,
    /// All wanted batches after this revision come through the queue, until it is closed.
    pub(crate) since: Revision,
}

#[derive(Debug)]
struct Table {
    /// All batches up to this revision have been handed out.
    cursor: Revision,
    /// Whether no batches are handed out until a watcher joins.
    is_paused: bool,
    last_number: u64,
    entries: HashMap<u64, Entry>,
    /// Watchers of one name. The others are checked for every batch.
    by_name: HashMap<String, BTreeSet<u64>>,
    /// The others, in the order in which they joined.
    broad: BTreeSet<u64>,
    /// Watchers that were too slow, with the revision after which they have missed events.
    lagging: HashMap<u64, Revision>,
}

#[derive(Debug)]
struct Entry {
    filter: Filter,
    queue: mpsc::Sender<Arc<AppliedBatch>>,
}

impl Watchers {
    pub(crate) fn new(core: Core) -> Self {
        let table = Table {
            cursor: core.ring().revision(),
            is_paused: false,
            last_number: 0,
            entries: HashMap::new(),
            by_name: HashMap::new(),
            broad: BTreeSet::new(),
            lagging: HashMap::new(),
        };
        Self {
            core,
            table: Arc::new(Mutex::new(table)),
            permits: Arc::new(Semaphore::new(WATCHERS_MAX)),
            joined: Arc::default(),
        }
    }

    /// A permit for one watch, which is held until the watch ends.
    pub(crate) fn permit(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
            let text =
                format!("{WATCHERS_MAX} watches are open through this server, and it takes no more: use another one");
            ApiError::new(api::reason::TOO_MANY_WATCHES, text)
        })
    }

    /// Hands out new batches as long as the server runs. Without watchers, a change does not wake this task.
    pub(crate) async fn run(self) {
        let mut states = self.core.states();
        loop {
            while self.table().pause_if_empty() {
                self.joined.notified().await;
            }
            // This comes before the ring is read, so that a change in between wakes this task.
            states.borrow_and_update();
            let cursor = self.table().cursor;
            let poll = self.core.ring().poll(cursor);
            match poll {
                Poll::Next(batches) => batches.iter().for_each(|applied| self.table().hand_out(applied)),
                Poll::Compacted { floor } => self.table().jump(floor),
                Poll::UpToDate => {
                    if states.changed().await.is_err() {
                        return;
                    }
                }
            }
        }
    }

    /// Joins.
    pub(crate) fn join(&self, filter: Filter) -> Place {
        let (queue, batches) = mpsc::channel(BATCHES_MAX);
        let mut table = self.table();
        if std::mem::take(&mut table.is_paused) {
            // Nobody wants the earlier batches. The table is locked, so no other watcher can join in between and miss one.
            table.cursor = self.core.ring().revision();
            self.joined.notify_one();
        }
        table.last_number += 1;
        let number = table.last_number;
        let since = table.cursor;
        if filter.goes_by_name() {
            table.by_name.entry(filter.name.clone()).or_default().insert(number);
        } else {
            table.broad.insert(number);
        }
        table.entries.insert(number, Entry { filter, queue });
        drop(table);
        Place { number, watchers: self.clone(), batches, since }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    /// The next wanted batch, or `None` if this place was lost. Then the batches after [`Self::missed_after`] must be
    /// read from the ring.
    pub(crate) async fn next(&mut self) -> Option<Arc<AppliedBatch>> {
        self.batches.recv().await
    }

    /// A revision up to which every wanted batch has been taken from this place, if none waits in it.
    pub(crate) fn caught_up_to(&self) -> Option<Revision> {
        // A batch is in the queue before the cursor has passed it, so the cursor is read first.
        let cursor = self.watchers.table().cursor;
        self.batches.is_empty().then_some(cursor)
    }

    /// The revision after which a lost place has missed events.
    pub(crate) fn missed_after(&self) -> Option<Revision> {
        self.watchers.table().lagging.get(&self.number).copied()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut table = self.watchers.table();
        table.lagging.remove(&self.number);
        table.remove(self.number);
    }
}

impl Table {
    /// Stops handing out batches if nobody watches. Returns whether it has.
    fn pause_if_empty(&mut self) -> bool {
        self.is_paused = self.entries.is_empty() && self.lagging.is_empty();
        self.is_paused
    }

    fn hand_out(&mut self, applied: &Arc<AppliedBatch>) {
        let mut concerned = HashSet::new();
        for (index, event) in applied.batch.events.iter().enumerate() {
            let caller = applied.batch.called_by(index);
            let (_, key) = event.object();
            let set = watched::set_counting(event).filter(|_| !self.by_name.is_empty());
            let by_name = set.iter().chain([&key]).filter_map(|key| self.by_name.get(key.name.as_str())).flatten();
            for &number in by_name.chain(&self.broad) {
                if !concerned.contains(&number)
                    && self.entries.get(&number).is_some_and(|entry| entry.filter.is_concerned(event, caller))
                {
                    concerned.insert(number);
                }
            }
            if matches!(event, Event::RollCallBegan { .. }) {
                concerned.extend(
                    self.entries.iter().filter(|(_, entry)| entry.filter.with_objects).map(|(number, _)| number),
                );
            }
        }
        for number in concerned {
            let entry = self.entries.get(&number).expect("invariant: only who has an entry wants something");
            let has_room = applied.log_bytes <= QUEUED_BYTES_MAX || entry.queue.capacity() == BATCHES_MAX;
            if !has_room || entry.queue.try_send(Arc::clone(applied)).is_err() {
                self.remove(number);
                self.lagging.insert(number, applied.batch.base);
            }
        }
        self.cursor = applied.revision;
    }

    /// The state was replaced by a snapshot, so every watcher has missed events.
    fn jump(&mut self, floor: Revision) {
        let cursor = self.cursor;
        let numbers: Vec<u64> = self.entries.keys().copied().collect();
        for number in numbers {
            self.remove(number);
            self.lagging.insert(number, cursor);
        }
        self.cursor = floor;
    }

    fn remove(&mut self, number: u64) {
        let Some(entry) = self.entries.remove(&number) else { return };
        self.broad.remove(&number);
        if let Some(numbers) = self.by_name.get_mut(&entry.filter.name) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.by_name.remove(&entry.filter.name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::core::Latest;
    use domain::{Batch, State};

    fn cordoned(node: &str) -> Event {
        Event::NodeCordoned { node: node.into() }
    }

    fn applied(base: u64, events: Vec<Event>) -> Arc<AppliedBatch> {
        let mut state = State::default();
        state.revision = Revision(base);
        let batch = Batch { base: Revision(base), events, ..Batch::default() };
        assert!(state.apply_batch(&batch));
        Arc::new(AppliedBatch::new(batch, &state, 0))
    }

    fn watchers() -> Watchers {
        Watchers::new(Core::new(Latest::default(), Vec::new()).0)
    }

    fn of_name(name: &str) -> Filter {
        Filter { name: name.to_owned(), ..Filter::default() }
    }

    fn taken(place: &mut Place) -> Vec<u64> {
        std::iter::from_fn(|| place.batches.try_recv().ok()).map(|applied| applied.revision.0).collect()
    }

    #[test]
    fn events_are_shown_by_kind_namespace_name_and_caller() {
        let service = Event::ServiceRemoved { service: Key::new("blue", "web") };
        let of_nodes = Filter { kinds: vec![ObjectKind::Node], ..Filter::default() };
        let of_namespace = Filter { namespace: "blue".to_owned(), ..Filter::default() };
        let of_caller = |caller: &str| Filter { caller: caller.to_owned(), ..Filter::default() };
        for (filter, node, web) in [
            (Filter::default(), true, true),
            (of_nodes, true, false),
            (of_namespace, false, true),
            (of_name("n2"), false, false),
            (of_name("web"), false, true),
            (of_caller("token/anna"), true, false),
            (of_caller("token/ann"), false, false),
            (Filter { name: "web".to_owned(), ..of_caller("token/anna") }, false, false),
        ] {
            let shown = (filter.shows(&cordoned("n1"), "token/anna"), filter.shows(&service, ""));
            assert_eq!(shown, (node, web), "{filter:?}");
        }
    }

    #[test]
    fn a_batch_goes_to_those_that_it_concerns() {
        let watchers = watchers();
        let (mut one, mut other, mut all) =
            (watchers.join(of_name("n1")), watchers.join(of_name("n2")), watchers.join(Filter::default()));
        watchers.table().hand_out(&applied(0, vec![cordoned("n1"), cordoned("n1")]));
        watchers.table().hand_out(&applied(2, vec![cordoned("n2")]));
        assert_eq!((one.caught_up_to(), taken(&mut one)), (None, vec![2]));
        assert_eq!((taken(&mut other), taken(&mut all)), (vec![3], vec![2, 3]));
        assert_eq!(one.caught_up_to(), Some(Revision(3)), "what does not concern it counts as seen");
        drop((one, other, all));
        let table = watchers.table();
        assert!(table.entries.is_empty() && table.by_name.is_empty() && table.broad.is_empty());
    }

    #[test]
    fn a_batch_goes_to_those_who_ask_for_its_caller() {
        let watchers = watchers();
        let of_caller = |caller: &str| Filter { caller: caller.to_owned(), ..Filter::default() };
        let (mut anna, mut eve) = (watchers.join(of_caller("token/anna")), watchers.join(of_caller("token/eve")));
        let mut batch = (*applied(0, vec![cordoned("n1"), cordoned("n2")])).clone();
        (batch.batch.caller, batch.batch.planned) = ("token/anna".into(), 1);
        watchers.table().hand_out(&Arc::new(batch.clone()));
        assert_eq!((taken(&mut anna), taken(&mut eve)), (vec![2], vec![]));
        batch.batch.planned = 2;
        watchers.table().hand_out(&Arc::new(batch));
        assert_eq!(taken(&mut anna), Vec::<u64>::new(), "planners act for nobody");
    }

    #[test]
    fn who_is_too_slow_loses_the_place_and_knows_from_where_to_read_on() {
        let watchers = watchers();
        let mut slow = watchers.join(of_name("n1"));
        let count = BATCHES_MAX as u64 + 2;
        (0..count).for_each(|base| watchers.table().hand_out(&applied(base, vec![cordoned("n1")])));
        assert_eq!(taken(&mut slow).len(), BATCHES_MAX);
        assert!(slow.batches.try_recv().is_err() && slow.batches.is_closed());
        assert_eq!(slow.missed_after(), Some(Revision(BATCHES_MAX as u64)));
    }

    #[test]
    fn batches_are_not_looked_at_before_the_first_watcher_who_gets_only_later_ones() {
        let watchers = watchers();
        let mut running = Box::pin(watchers.clone().run());
        let mut commit = |base| {
            watchers.core.ring().push(applied(base, vec![cordoned("n1")]));
            watchers.core.publish_state(Arc::default());
            assert!(futures_util::FutureExt::now_or_never(&mut running).is_none());
        };
        commit(0);
        commit(1);
        assert_eq!(watchers.table().cursor, Revision(0));
        let mut first = watchers.join(of_name("n1"));
        commit(2);
        assert_eq!((first.since, taken(&mut first)), (Revision(2), vec![3]));
        drop(first);
        commit(3);
        let mut second = watchers.join(of_name("n1"));
        commit(4);
        assert_eq!((second.since, taken(&mut second)), (Revision(4), vec![5]));
    }

    #[test]
    fn a_jump_of_the_state_ends_every_place() {
        let watchers = watchers();
        let idle = watchers.join(of_name("n1"));
        watchers.table().jump(Revision(50));
        assert!(idle.batches.is_closed());
        assert_eq!((idle.missed_after(), watchers.join(of_name("n1")).since), (Some(Revision(0)), Revision(50)));
    }
}
