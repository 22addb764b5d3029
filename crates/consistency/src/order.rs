//! Searches an order of overlapping operations in which one value explains all their answers: linearizability.
//!
//! This is Lowe's just-in-time linearization. The search goes from answer to answer, and lets operations take effect only when an
//! answer demands it. So a state is small: the next answer, the value, and which open operations have taken effect. Three rules keep
//! the number of states down:
//!
//! * A read takes effect as soon as it can.
//! * An operation without an answer takes effect only if another one then has another result.
//! * A state is not tried again, nor one that differs only in having used up more operations without an answer.
//!
//! It uses no library, because it must stop at a memory limit, and name the first operation that fits no order.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::rc::Rc;

use foldhash::HashMap;

/// So many indexes of used operations take as much memory as a state.
const INDEXES_PER_STATE: usize = 32;

/// What an operation does to a value.
pub trait Action: Copy + Ord {
    type Value: Copy + Ord + Hash;

    /// The value afterwards, if the operation is possible with this value.
    fn apply(self, value: Self::Value) -> Option<Self::Value>;

    /// Whether it never changes a value.
    fn is_read(self) -> bool;
}

/// An operation, with times of any ordered type.
#[derive(Clone, Copy, Debug)]
pub struct Call<A, T> {
    pub asked: T,
    /// `None`: it takes effect at any later time, or never.
    pub answered: Option<T>,
    pub action: A,
}

/// When the search ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// With the first order.
    AnyOrder,
    /// When it has every value that the last answered operation of an order can leave.
    AllValues,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found<V> {
    /// The values at the end.
    Order(Vec<V>),
    /// The index of the call with the first answer that no order explains, and the values that the answers before it leave.
    NoOrder { call: usize, values: Vec<V> },
    /// There are too many states, or more than 128 operations that wait for their answer at once.
    GaveUp,
}

/// Searches from each of the `first` values.
#[must_use]
pub fn search<A: Action, T: Copy + Ord>(
    first: &[A::Value],
    calls: &[Call<A, T>],
    goal: Goal,
    states_max: usize,
) -> Found<A::Value> {
    let Some(timeline) = Timeline::of(calls) else { return Found::GaveUp };
    let begin = |value: &A::Value| State { answer: 0, value: *value, done: 0, used: Rc::default() };
    let mut untried: Vec<_> = first.iter().map(begin).collect();
    let mut tried = HashMap::<_, Vec<Rc<[u32]>>>::default();
    let (mut furthest, mut values, mut count) = (0, BTreeSet::new(), 0);
    while let Some(mut state) = untried.pop() {
        let is_last = timeline.advance(&mut state);
        let alike =
            tried.entry((state.answer, state.value, state.done.to_ne_bytes())).or_insert_with(|| Vec::with_capacity(1));
        if alike.iter().any(|used| is_part(used, &state.used)) {
            continue;
        }
        alike.retain(|used| !is_part(&state.used, used));
        alike.push(Rc::clone(&state.used));
        if furthest < state.answer {
            furthest = state.answer;
            values.clear();
        }
        values.extend((furthest == state.answer).then_some(state.value));
        count += alike.len();
        match is_last {
            true if goal == Goal::AnyOrder => break,
            true => {}
            false if states_max < count || states_max < untried.len() => return Found::GaveUp,
            false => count += timeline.push_next(&state, &mut untried) / INDEXES_PER_STATE,
        }
    }
    let values = values.into_iter().collect();
    match timeline.answers.get(furthest as usize) {
        Some(answer) => Found::NoOrder { call: answer.call, values },
        None => Found::Order(values),
    }
}

/// Whether one sorted list has only elements of another.
fn is_part(part: &Rc<[u32]>, whole: &Rc<[u32]>) -> bool {
    let mut rest = whole.iter();
    Rc::ptr_eq(part, whole)
        || part.len() <= whole.len() && part.iter().all(|one| rest.find(|other| one <= other) == Some(one))
}

struct State<V> {
    /// The index of the next answer.
    answer: u32,
    value: V,
    /// The slots of the open operations that have taken effect.
    done: u128,
    /// The calls without an answer that have taken effect, by their index in [`Timeline::unanswered`]. It is sorted.
    used: Rc<[u32]>,
}

struct Answer<A> {
    call: usize,
    slot: u8,
    /// The operations that wait for their answers just before this one, each with a slot that no other of them has.
    open: Vec<(u8, A)>,
}

struct Timeline<A> {
    answers: Vec<Answer<A>>,
    /// The calls without an answer, each with the number of answers before it. Those with the same action are neighbours.
    unanswered: Vec<(A, u32)>,
}

impl<A: Action> Timeline<A> {
    fn of<T: Copy + Ord>(calls: &[Call<A, T>]) -> Option<Self> {
        let moments = |(index, call): (usize, &Call<A, T>)| {
            [Some((call.asked, false, index)), call.answered.map(|at| (at, true, index))]
        };
        let mut moments: Vec<_> = calls.iter().enumerate().flat_map(moments).flatten().collect();
        moments.sort_unstable();
        let (mut timeline, mut open) = (Self { answers: Vec::new(), unanswered: Vec::new() }, BTreeMap::new());
        let mut taken = 0_u128;
        for (_, is_answer, call) in moments {
            let Call { answered, action, .. } = calls[call];
            if answered.is_none() {
                timeline.unanswered.push((action, u32::try_from(timeline.answers.len()).ok()?));
            } else if is_answer {
                let (slot, _) = open[&(answered, call)];
                timeline.answers.push(Answer { call, slot, open: open.values().copied().collect() });
                open.remove(&(answered, call));
                taken &= !(1 << slot);
            } else {
                let slot = u8::try_from(taken.trailing_ones()).ok().filter(|slot| *slot < 128)?;
                open.insert((answered, call), (slot, action));
                taken |= 1 << slot;
            }
        }
        timeline.unanswered.sort_unstable();
        Some(timeline)
    }

    /// Lets the possible reads take effect, and passes the answers that are explained. Returns whether none is left.
    fn advance(&self, state: &mut State<A::Value>) -> bool {
        while let Some(answer) = self.answers.get(state.answer as usize) {
            let reads =
                answer.open.iter().filter(|(_, action)| action.is_read() && action.apply(state.value).is_some());
            state.done = reads.fold(state.done, |done, (slot, _)| done | 1 << slot);
            if state.done & 1 << answer.slot == 0 {
                return false;
            }
            state.done &= !(1 << answer.slot);
            state.answer += 1;
        }
        true
    }

    /// Pushes the states after one more operation. The most promising one comes last: that whose answer is next. Returns the
    /// number of indexes that were copied for them.
    fn push_next(&self, state: &State<A::Value>, untried: &mut Vec<State<A::Value>>) -> usize {
        let mut copied = 0;
        let open = self.answers[state.answer as usize].open.iter().filter(|(slot, _)| state.done & 1 << slot == 0);
        let mut spare: Vec<(u32, A)> = Vec::new();
        for (index, (action, since)) in (0..).zip(&self.unanswered) {
            let is_new = spare.last().is_none_or(|(_, last)| last != action);
            if is_new && *since <= state.answer && state.used.binary_search(&index).is_err() {
                spare.push((index, *action));
            }
        }
        for (index, action) in &spare {
            let Some(value) = action.apply(state.value) else { continue };
            let mut others = open.clone().map(|(_, other)| other).chain(spare.iter().map(|(_, other)| other));
            if others.any(|other| other.apply(value).is_some_and(|result| Some(result) != other.apply(state.value))) {
                let (before, after) = state.used.split_at(state.used.partition_point(|used| used < index));
                untried.push(State { value, used: [before, &[*index], after].concat().into(), ..*state });
                copied += state.used.len();
            }
        }
        for (slot, action) in open.rev() {
            let next = |value| State { value, done: state.done | 1 << slot, used: Rc::clone(&state.used), ..*state };
            untried.extend(action.apply(state.value).map(next));
        }
        copied
    }
}
