//! The automaton of a pattern, and a search that counts its steps.
//!
//! The searches of `regex-automata` cannot be stopped. Its automata also read bytes, so `\pL{1000}` takes 20 MiB there. This one reads
//! characters, and all repetitions of a class share its ranges.

use regex_syntax::hir::{Class, ClassUnicode, Hir, HirKind, Look, Repetition};
use std::collections::HashMap;
use std::ops::Range;

/// The index of a state.
type StateId = u32;

#[derive(Clone, Copy, Debug)]
enum State {
    Match,
    Char(char, StateId),
    /// Reads a character of the class with this index.
    Class(u32, StateId),
    Look(Look, StateId),
    /// Goes on in both states, and prefers the first.
    Split(StateId, StateId),
}

#[derive(Debug)]
pub(super) struct Automaton {
    states: Vec<State>,
    classes: Vec<ClassUnicode>,
    start: StateId,
    is_anchored: bool,
}

impl Automaton {
    /// Returns `None` if the automaton needs more memory than is left.
    pub(super) fn build(pattern: &Hir, memory_left: &mut usize) -> Option<Self> {
        let mut builder =
            Builder { states: vec![State::Match], classes: Vec::new(), class_indices: HashMap::new(), memory_left };
        let start = builder.compile(pattern, 0)?;
        builder.states.shrink_to_fit();
        let is_anchored = pattern.properties().look_set_prefix().contains(Look::Start);
        Some(Self { states: builder.states, classes: builder.classes, start, is_anchored })
    }

    /// Searches a text from a position on, for any match or else for the one that Go finds. Returns `None` if that takes more steps than
    /// are left. A step is one state at one character.
    pub(super) fn search(
        &self,
        text: &str,
        from: usize,
        takes_any: bool,
        steps_left: &mut usize,
    ) -> Option<Option<Range<usize>>> {
        *steps_left = steps_left.checked_sub(self.states.len() / 16)?;
        // For each state, the position after the one at which it was visited last.
        let mut visited = vec![0; self.states.len()];
        // States with the start of their match. The preferred one is last in `current`, and first in `following`.
        let mut current = Vec::new();
        let mut following = Vec::new();
        let mut found = None;
        let chars = text[from..].char_indices().map(|(offset, char)| (from + offset, Some(char)));
        for (at, char) in chars.chain([(text.len(), None)]) {
            if found.is_none() && (at == 0 || !self.is_anchored) {
                following.push((self.start, at));
            } else if following.is_empty() {
                break;
            }
            following.reverse();
            std::mem::swap(&mut current, &mut following);
            while let Some((id, start)) = current.pop() {
                *steps_left = steps_left.checked_sub(1)?;
                if std::mem::replace(&mut visited[id as usize], at + 1) == at + 1 {
                    continue;
                }
                match (self.states[id as usize], char) {
                    (State::Match, _) if takes_any => return Some(Some(start..at)),
                    (State::Match, _) => {
                        found = Some(start..at);
                        current.clear();
                    }
                    (State::Char(wanted, next), Some(char)) if wanted == char => following.push((next, start)),
                    (State::Class(index, next), Some(char)) => {
                        let ranges = self.classes[index as usize].ranges();
                        *steps_left = steps_left.checked_sub((ranges.len() + 1).ilog2() as usize / 3)?;
                        let nearest = ranges.get(ranges.partition_point(|range| range.end() < char));
                        if nearest.is_some_and(|range| range.start() <= char) {
                            following.push((next, start));
                        }
                    }
                    (State::Look(look, next), _) if holds(look, text, at) => current.push((next, start)),
                    (State::Split(first, second), _) => {
                        current.push((second, start));
                        current.push((first, start));
                    }
                    _ => {}
                }
            }
        }
        Some(found)
    }
}

fn holds(look: Look, text: &str, at: usize) -> bool {
    let (before, after) = text.split_at(at);
    let is_word = |char: char| char.is_ascii_alphanumeric() || char == '_';
    match look {
        Look::Start => before.is_empty(),
        Look::End => after.is_empty(),
        Look::StartLF | Look::StartCRLF => before.is_empty() || before.ends_with('\n'),
        Look::EndLF | Look::EndCRLF => after.is_empty() || after.starts_with('\n'),
        Look::WordAsciiNegate => before.ends_with(is_word) == after.starts_with(is_word),
        // Go has no other assertion than `\b`.
        _ => before.ends_with(is_word) != after.starts_with(is_word),
    }
}

struct Builder<'a> {
    states: Vec<State>,
    classes: Vec<ClassUnicode>,
    /// The indices in `classes`, by the address of the class in the pattern.
    class_indices: HashMap<*const Class, u32>,
    memory_left: &'a mut usize,
}

impl Builder<'_> {
    /// Adds the states of a pattern that `next` follows, and returns the first. It adds at least one, so memory also limits time.
    fn compile(&mut self, mut pattern: &Hir, next: StateId) -> Option<StateId> {
        while let HirKind::Capture(group) = pattern.kind() {
            pattern = &group.sub;
        }
        match pattern.kind() {
            HirKind::Empty | HirKind::Capture(_) => self.add(State::Split(next, next)),
            HirKind::Literal(literal) => {
                str::from_utf8(&literal.0).ok()?.chars().try_rfold(next, |next, char| self.add(State::Char(char, next)))
            }
            HirKind::Class(class) => {
                let index = self.class_index(class)?;
                self.add(State::Class(index, next))
            }
            HirKind::Look(look) => self.add(State::Look(*look, next)),
            HirKind::Repetition(repetition) => self.repeat(repetition, next),
            HirKind::Concat(parts) => parts.iter().try_rfold(next, |next, part| self.compile(part, next)),
            HirKind::Alternation(branches) => {
                let (last, others) = branches.split_last()?;
                others.iter().try_rfold(self.compile(last, next)?, |later, branch| {
                    let first = self.compile(branch, next)?;
                    self.add(State::Split(first, later))
                })
            }
        }
    }

    fn repeat(&mut self, repetition: &Repetition, next: StateId) -> Option<StateId> {
        let choice = |body| if repetition.greedy { State::Split(body, next) } else { State::Split(next, body) };
        let mut first = next;
        let mut required = repetition.min;
        if let Some(max) = repetition.max {
            for _ in required..max {
                let body = self.compile(&repetition.sub, first)?;
                first = self.add(choice(body))?;
            }
        } else {
            let again = self.add(choice(next))?;
            let body = self.compile(&repetition.sub, again)?;
            self.states[again as usize] = choice(body);
            first = if required == 0 { self.add(choice(body))? } else { body };
            required = required.saturating_sub(1);
        }
        (0..required).try_fold(first, |next, _| self.compile(&repetition.sub, next))
    }

    fn class_index(&mut self, class: &Class) -> Option<u32> {
        if let Some(index) = self.class_indices.get(&std::ptr::from_ref(class)) {
            return Some(*index);
        }
        let unicode = match class {
            Class::Unicode(class) => class.clone(),
            Class::Bytes(class) => class.to_unicode_class()?,
        };
        *self.memory_left = self.memory_left.checked_sub(size_of_val(unicode.ranges()))?;
        let index = self.classes.len().try_into().ok()?;
        self.classes.push(unicode);
        self.class_indices.insert(class, index);
        Some(index)
    }

    fn add(&mut self, state: State) -> Option<StateId> {
        // A search takes one more word for each state.
        *self.memory_left = self.memory_left.checked_sub(size_of::<State>() + size_of::<usize>())?;
        self.states.push(state);
        (self.states.len() - 1).try_into().ok()
    }
}
