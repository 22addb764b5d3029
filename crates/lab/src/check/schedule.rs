//! Hands the events of a check to its clusters, and collects their rows.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use console::error::CliError;
use verdict::{Case, Cases, Status};

use super::discovery::Target;
use super::events::Event;
use super::row::Row;

const JOBS_MAX_DEFAULT: usize = 4;
/// A cluster mostly waits.
const JOBS_PER_PROCESSOR: usize = 2;

/// The next work of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Installation {
    /// The release, for any of its events.
    New,
    /// The release before the upgrade.
    Former,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// An event stands here once for each of its runs.
    pending: VecDeque<Event>,
    /// Whether the further runs of an event are dropped when one has failed.
    pub(super) stops_at_failure: bool,
    /// They know the accepted failures.
    pub(super) cases: Cases,
    /// How many runs have ended, and the number of the one that each row shows.
    added: usize,
    shown: BTreeMap<Event, usize>,
    /// The events that an installation has begun with.
    begun: BTreeSet<Event>,
    /// How many jobs are installing the release.
    installing: usize,
    /// How many jobs may work. It is 0 until the first installation is known.
    jobs: usize,
    pub(super) rows: Vec<Row>,
    /// That of the first installation.
    pub(super) target: Option<Arc<Target>>,
    /// Why the latest installation has failed.
    pub(super) error: Option<CliError>,
}

/// How many jobs there are, unless the machine allows fewer.
pub(super) fn wanted_jobs(given: Option<u8>) -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    given.map_or_else(|| JOBS_MAX_DEFAULT.min(processors * JOBS_PER_PROCESSOR), usize::from)
}

/// `MemAvailable` of the machine.
pub(super) fn available_kib() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    text.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.split_whitespace().next()?.parse().ok())
}

/// A warning, if the machine is too busy for true times.
pub(super) fn overload(per_processor: u32) -> Option<String> {
    let processors = std::thread::available_parallelism().ok()?.get();
    overload_in_words(&std::fs::read_to_string("/proc/loadavg").ok()?, processors, per_processor)
}

fn overload_in_words(load_averages: &str, processors: usize, per_processor: u32) -> Option<String> {
    let load: f64 = load_averages.split_whitespace().next()?.parse().ok()?;
    (load >= f64::from(per_processor) * processors as f64).then(|| {
        format!(
            "the machine was overloaded (load {load:.0}, processors: {processors}), which can lengthen outages and fail \
             recoveries; fewer --jobs may help"
        )
    })
}

/// How many clusters fit, from the available memory before and after the first. Each further one gets room to double.
pub(super) fn jobs_that_fit(before_kib: u64, after_kib: u64) -> usize {
    let further = after_kib.checked_div(before_kib.saturating_sub(after_kib) * 2).unwrap_or(u64::MAX);
    usize::try_from(further).unwrap_or(usize::MAX).saturating_add(1)
}

impl Schedule {
    /// The first job is installing the release.
    pub(super) fn new(events: Vec<Event>) -> Self {
        Self { pending: events.into(), installing: 1, ..Self::default() }
    }

    /// Lets the other jobs begin. The events that cannot be tried get their rows.
    pub(super) fn open(&mut self, target: Arc<Target>, jobs: usize) {
        for event in std::mem::take(&mut self.pending) {
            match event.obstacle(&target) {
                Some(reason) => drop(self.add(Row::new(event, &target, |name| Case::not_tried(name, reason)))),
                None if event == Event::CRASH_STATES => {}
                None => self.pending.push_back(event),
            }
        }
        // A drain leaves two pods on one node, which would change the next event. A slow event should not run alone in the end.
        self.pending.make_contiguous().sort_by_key(|event| (*event == Event::DRAIN, jobs > 1 && !event.is_slow()));
        (self.target, self.jobs) = (Some(target), jobs);
    }

    /// Whether the first installation is known, or has failed.
    pub(super) const fn is_decided(&self) -> bool {
        self.target.is_some() || self.error.is_some()
    }

    /// The number of events that wait for an installation of the release.
    pub(super) fn waiting(&self) -> usize {
        self.pending.iter().filter(|event| **event != Event::UPGRADE).count()
    }

    /// `None` if the job with this number, which counts from 0, is not needed any more.
    pub(super) fn next_installation(&mut self, job: usize) -> Option<Installation> {
        let upgrade = self.pending.iter().position(|event| *event == Event::UPGRADE);
        let is_needed = self.waiting() > self.installing;
        match upgrade {
            _ if job >= self.jobs => None,
            Some(index) if job > 0 || !is_needed => self.pending.remove(index).map(|_| Installation::Former),
            _ if is_needed => {
                self.installing += 1;
                Some(Installation::New)
            }
            _ => None,
        }
    }

    /// Notes that an installation of the release is ready for events, or has ended before that.
    pub(super) const fn end_installing(&mut self) {
        self.installing -= 1;
    }

    /// The next event for an installation of the release.
    pub(super) fn next_event(&mut self) -> Option<Event> {
        self.pending.remove(self.pending.iter().position(|event| *event != Event::UPGRADE)?)
    }

    /// Whether no installation has asked this for the event before.
    pub(super) fn is_first_turn(&mut self, event: Event) -> bool {
        self.begun.insert(event)
    }

    /// Returns an event that its installation cannot run any more.
    pub(super) fn put_back(&mut self, event: Event) {
        self.pending.push_front(event);
    }

    /// Drops all waiting runs of an event.
    pub(super) fn remove(&mut self, event: Event) {
        self.pending.retain(|other| *other != event);
    }

    /// Adds a run to the row of its event, and returns its number.
    pub(super) fn add(&mut self, row: Row) -> usize {
        let event = row.event;
        if self.stops_at_failure && self.cases.apply_accepted(row.case.clone()).status() == Status::WRONG {
            self.remove(event);
        }
        self.added += 1;
        let is_shown = match self.rows.iter_mut().find(|known| known.event == event) {
            Some(known) => known.merge(row, &self.cases),
            None => {
                self.rows.push(row);
                true
            }
        };
        if is_shown {
            self.shown.insert(event, self.added);
        }
        self.added
    }

    /// Whether the row of an event shows the run with this number.
    pub(super) fn shows(&self, event: Event, number: usize) -> bool {
        self.shown.get(&event) == Some(&number)
    }

    /// Whether an event has only passed, and has had fewer runs than a quick one gets.
    pub(super) fn has_room_for_quick_run(&self, event: Event) -> bool {
        let is_open = |row: &Row| row.event == event && row.status() == Status::PASSED && row.runs < event.quick_runs();
        self.rows.iter().any(is_open) && !self.pending.contains(&event)
    }

    pub(super) fn add_undecided(&mut self, event: Event, reason: &str) {
        let target = self.target.clone().unwrap_or_default();
        self.add(Row::new(event, &target, |name| Case::undecided(name, reason)));
    }

    /// Gives up the events that wait for an installation of the release.
    pub(super) fn give_up(&mut self, reason: &str) {
        while let Some(event) = self.next_event() {
            self.add_undecided(event, reason);
        }
    }

    /// Gives each event that is left an undecided row.
    pub(super) fn close(&mut self, reason: &str) {
        for event in std::mem::take(&mut self.pending) {
            self.add_undecided(event, reason);
        }
        self.rows.sort_by_key(|row| row.event);
    }
}

#[cfg(test)]
mod tests {
    use verdict::testing::{MET, REFUTED, WITHOUT_PERIOD, judged};

    use super::Installation::{Former, New};
    use super::*;

    fn opened(events: &[Event], jobs: usize) -> Schedule {
        let mut schedule = Schedule::new(events.to_vec());
        schedule.open(Arc::default(), jobs);
        schedule
    }

    #[test]
    fn a_cluster_is_started_only_for_an_event_that_no_other_will_take() {
        let events = [Event::CRASH_PRIMARY, Event::PAUSE_PRIMARY, Event::UPGRADE];
        let mut schedule = opened(&events, 4);
        assert_eq!([1, 2, 3].map(|job| schedule.next_installation(job)), [Some(Former), Some(New), None]);
        assert_eq!(
            [(); 3].map(|()| schedule.next_event()),
            [Some(Event::PAUSE_PRIMARY), Some(Event::CRASH_PRIMARY), None]
        );

        let mut schedule = opened(&events, 1);
        schedule.end_installing();
        assert_eq!((schedule.next_installation(1), schedule.next_event()), (None, Some(Event::CRASH_PRIMARY)));
        assert_eq!(schedule.next_installation(0), Some(New));
        schedule.end_installing();
        schedule.give_up("no");
        assert_eq!([0, 0].map(|job| schedule.next_installation(job)), [Some(Former), None]);
        assert_eq!(schedule.rows.len(), 1);
    }

    #[test]
    fn no_event_meets_the_pods_that_a_drain_has_moved() {
        for jobs in [1, 4] {
            let mut schedule = opened(&[Event::DRAIN, Event::PAUSE_PRIMARY, Event::PARTITION_PRIMARY], jobs);
            assert_eq!(std::iter::from_fn(|| schedule.next_event()).last(), Some(Event::DRAIN));
        }
    }

    #[test]
    fn only_a_very_high_load_gives_a_warning() {
        assert_eq!(overload_in_words("19.50 99.00 99.00 1/200 300", 2, 10), None);
        assert!(overload_in_words("53.10 1.00 1.00 1/200 300", 2, 10).unwrap().contains("load 53, processors: 2"));
    }

    #[test]
    fn a_row_shows_its_worst_run_and_counts_the_decided_ones() {
        for (runs, is_accepted, shown, result) in [
            (&[MET, REFUTED, MET, REFUTED, MET][..], false, 2, "FAILED: unexpected (failed 2 of 5)"),
            (&[MET, WITHOUT_PERIOD, MET], false, 2, "undecided"),
            (&[WITHOUT_PERIOD, REFUTED, MET], false, 2, "FAILED: unexpected (failed 1 of 2)"),
            (&[REFUTED, WITHOUT_PERIOD], true, 2, "undecided"),
        ] {
            let mut schedule = opened(&[], 1);
            schedule.cases = Cases::new(is_accepted.then(|| "drain:unexpected".to_owned()).into_iter().collect());
            for expectation in runs {
                let judgement = judged("do: get pods", &[expectation], |_| {});
                let case = |name: &str| Case::from_run(name, &judgement, &Event::DRAIN.scopes());
                schedule.add(Row::new(Event::DRAIN, &Target::default(), case));
            }
            assert!(schedule.shows(Event::DRAIN, shown), "{runs:?}");
            assert_eq!(schedule.rows.iter().map(Row::result).collect::<Vec<_>>(), [result]);
        }
    }

    #[test]
    fn further_clusters_need_twice_the_memory_of_the_first() {
        for (before, after, jobs) in [(7, 4, 1), (7, 5, 2), (24, 22, 6), (5, 6, usize::MAX)] {
            assert_eq!(jobs_that_fit(before, after), jobs);
        }
    }
}
