//! Lists the states that a power loss during a recording could have left. docs/reference/crash-states.md has the rules.
//!
//! `replay.rs` takes the volume (`image.rs`) from one crash point to the next, `choice.rs` chooses the unsynced data that stays there,
//! and `state.rs` builds the result.

mod choice;
mod image;
mod replay;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use thiserror::Error;

use self::choice::Choice;
use self::replay::{Moment, Replay};
pub use self::state::{CrashState, Explanation, StateEntry};
use crate::disk::Timing;
use crate::{Operation, Pattern, Recording};

/// The most crash points that are taken before the first acknowledged write, and after it.
const EARLY_POINTS_MAX: usize = 30;
const POINTS_MAX: usize = 300;
const TIMINGS: [Timing; 4] =
    [Timing::Usual, Timing::Eager, Timing::Lazy { journals_appends: true }, Timing::Lazy { journals_appends: false }];

#[derive(Debug)]
pub struct CrashStates<'a> {
    /// All differ. One of each kind comes first, then a second one of each kind, and so on.
    pub states: Vec<CrashState<'a>>,
    pub points: usize,
    /// The number of those at which states were built.
    pub taken_points: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("step {0} of the recording names a file that it has not created")]
pub struct UnknownFile(usize);

/// The kinds of the operations before and after a crash point. A write has none.
type Surroundings = [Option<Pattern>; 2];

/// `acknowledged_ms` is the time of the first acknowledged write. The seed orders the states of one kind.
pub fn crash_states(recording: &Recording, acknowledged_ms: u64, seed: u64) -> Result<CrashStates<'_>, UnknownFile> {
    let mut rng = fastrand::Rng::with_seed(seed);
    let time_of = |point: usize| recording.steps.get(point).map_or(recording.ended_ms, |step| step.at_ms);
    let points = crash_points(recording);
    let mut taken = BTreeSet::new();
    for (is_early, count) in [(true, EARLY_POINTS_MAX), (false, POINTS_MAX)] {
        let of_phase = points.iter().filter(|(point, _)| (time_of(**point) < acknowledged_ms) == is_early);
        taken.extend(in_turns(of_phase.map(|(point, kind)| (kind, *point)), &mut rng).into_iter().take(count));
    }
    let (mut ext4, mut posix) = (TIMINGS.map(Replay::of_ext4), Replay::of_posix());
    let mut distinct = BTreeMap::new();
    for point in 0..=recording.steps.len() {
        let at_ms = time_of(point);
        ext4.iter_mut().chain([&mut posix]).for_each(|replay| replay.advance(at_ms));
        if taken.contains(&point) {
            // The same state at a later time must have more writes, and so replaces the earlier one.
            distinct.extend(states_at(recording, (point, at_ms), &ext4, &posix));
        }
        if let Some(step) = recording.steps.get(point) {
            ext4.iter_mut()
                .chain([&mut posix])
                .try_for_each(|replay| replay.apply(point, step))
                .ok_or(UnknownFile(point))?;
        }
    }
    let with_kinds = distinct.into_values().map(|state| {
        let is_early = state.at_ms < acknowledged_ms;
        let surroundings = (!is_early).then(|| &points[&state.moment.point]);
        ((is_early, state.is_posix_only, state.choice.rule, state.moment.is_committed, surroundings), state)
    });
    Ok(CrashStates { states: in_turns(with_kinds, &mut rng), points: points.len(), taken_points: taken.len() })
}

/// The moments before and after each operation but a write or a change of attributes, and the end. Each is the index of the next step.
fn crash_points(recording: &Recording) -> BTreeMap<usize, Surroundings> {
    let steps = recording.steps.iter().enumerate();
    let operations = steps.filter_map(|(index, step)| Some((index, Operation::kind(step.operation.as_ref()?))));
    let mut points = BTreeMap::new();
    let mut previous = None;
    for (index, kind) in operations {
        let before = std::mem::replace(&mut previous, kind.clone());
        if before.is_some() || kind.is_some() {
            points.insert(index, [before, kind]);
        }
    }
    points.insert(recording.steps.len(), [previous, None]);
    points
}

/// By their hashes, and whether only POSIX allows them. Of equal ones, the plainest stays.
fn states_at<'a>(
    recording: &'a Recording,
    (point, at_ms): (usize, u64),
    ext4: &[Replay],
    posix: &Replay,
) -> BTreeMap<(u64, bool), CrashState<'a>> {
    let mut states = BTreeMap::new();
    let mut choices = Vec::new();
    let mut moments: Vec<Moment> = Vec::new();
    for moment in ext4.iter().flat_map(|replay| replay.moments(point)) {
        // At most points, the timings make no difference.
        if !moments.iter().any(|known| known.is_like(&moment)) {
            moments.push(moment);
        }
    }
    for moment in moments.into_iter().map(Arc::new) {
        choices.extend(Choice::all(&moment).into_iter().map(|choice| (Arc::clone(&moment), choice)));
    }
    choices.sort_by_key(|(_, choice)| choice.rule);
    for (moment, choice) in choices {
        let state = CrashState { at_ms, is_posix_only: false, recording, moment, choice };
        states.entry((state.hash(), false)).or_insert(state);
    }
    let moment = Arc::new(posix.moment(point, true));
    let state = CrashState { at_ms, is_posix_only: true, recording, moment, choice: Choice::NOTHING };
    let hash = state.hash();
    if !states.contains_key(&(hash, false)) {
        states.insert((hash, true), state);
    }
    states
}

/// Takes a random item of each kind, in the order of the kinds, until none is left.
fn in_turns<K: Ord, T>(items: impl Iterator<Item = (K, T)>, rng: &mut fastrand::Rng) -> Vec<T> {
    let mut kinds = BTreeMap::<K, Vec<T>>::new();
    items.for_each(|(kind, item)| kinds.entry(kind).or_default().push(item));
    let mut ranked = Vec::new();
    for mut items in kinds.into_values() {
        rng.shuffle(&mut items);
        ranked.extend(items.into_iter().enumerate());
    }
    ranked.sort_by_key(|(turn, _)| *turn);
    ranked.into_iter().map(|(_, item)| item).collect()
}
