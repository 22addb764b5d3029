//! The patterns of schemas. They are written in Go's dialect of regular expressions.

use regex_automata::nfa::thompson::{self, NFA, State, WhichCaptures};
use regex_automata::util::primitives::StateID;
use regex_automata::util::syntax;
use std::collections::HashMap;
use std::error::Error as _;
use std::sync::Arc;

const SOURCE_BYTES_MAX: usize = 32 << 10;
/// How deeply groups, repetitions and classes may be nested. The compiler recurses along them.
const NESTING_MAX: u32 = 64;
/// The limits of a definition that is written. The compiler needs several times the memory of its result.
const OF_WRITTEN: Limits = Limits { memory: 32 << 20, source_bytes: 128 << 10, wide_class: 512 << 10 };
/// The limits of a stored definition: version 0.4 has taken larger patterns.
const OF_STORED: Limits = Limits { memory: 64 << 20, source_bytes: usize::MAX, wide_class: 64 << 10 };

/// The limits of the different patterns of one definition together.
#[derive(Clone, Copy)]
struct Limits {
    memory: usize,
    source_bytes: usize,
    /// The share of the memory for a class whose case is ignored, in a pattern that goes beyond ASCII.
    wide_class: usize,
}

#[derive(Debug)]
pub(crate) struct Pattern {
    pub(crate) source: String,
    automaton: NFA,
}

impl Pattern {
    /// Whether the pattern matches somewhere in a text, or `None` if the search takes more steps than are left. A step is one state
    /// of the automaton at one byte. The searches of the library cannot be stopped, and an estimate from the size of the automaton
    /// would refuse harmless patterns such as `^.{1,1000}$`.
    pub(crate) fn is_match(&self, text: &str, steps_left: &mut usize) -> Option<bool> {
        let automaton = &self.automaton;
        let is_anchored = automaton.is_always_start_anchored();
        *steps_left = steps_left.checked_sub(automaton.states().len() / 16)?;
        // For each state, the position after the one at which it was visited last.
        let mut visited = vec![0; automaton.states().len()];
        let mut current = Vec::new();
        let mut following = Vec::new();
        for at in 0..=text.len() {
            if at == 0 || !is_anchored && text.is_char_boundary(at) {
                current.push(automaton.start_anchored());
            } else if is_anchored && current.is_empty() {
                break;
            }
            let byte = text.as_bytes().get(at).copied();
            while let Some(id) = current.pop() {
                *steps_left = steps_left.checked_sub(1)?;
                if std::mem::replace(&mut visited[id.as_usize()], at + 1) == at + 1 {
                    continue;
                }
                let next = match (automaton.state(id), byte) {
                    (State::Match { .. }, _) => return Some(true),
                    (State::ByteRange { trans }, Some(byte)) if trans.matches_byte(byte) => Some(trans.next),
                    (State::Dense(ranges), Some(byte)) => ranges.matches_byte(byte),
                    (State::Sparse(ranges), Some(byte)) => {
                        *steps_left = steps_left.checked_sub(ranges.transitions.len() / 8)?;
                        ranges.matches_byte(byte)
                    }
                    (state, _) => {
                        self.follow_without_input(state, text, at, &mut current);
                        None
                    }
                };
                if let Some(next) = next {
                    following.push(next);
                }
            }
            std::mem::swap(&mut current, &mut following);
        }
        Some(false)
    }

    /// Adds the states that a state leads to at the same position of the text.
    fn follow_without_input(&self, state: &State, text: &str, at: usize, states: &mut Vec<StateID>) {
        match state {
            State::Look { look, next } if self.automaton.look_matcher().matches(*look, text.as_bytes(), at) => {
                states.push(*next);
            }
            State::Union { alternates } => states.extend_from_slice(alternates),
            State::BinaryUnion { alt1, alt2 } => states.extend_from_slice(&[*alt1, *alt2]),
            State::Capture { next, .. } => states.push(*next),
            _ => {}
        }
    }
}

/// Compiles each pattern of a definition once.
pub(crate) struct Patterns {
    compiled: HashMap<String, Arc<Pattern>>,
    limits: Limits,
    memory: usize,
    source_bytes: usize,
}

impl Patterns {
    /// For a definition that is being written.
    pub(crate) fn of_written() -> Self {
        Self { compiled: HashMap::new(), limits: OF_WRITTEN, memory: 0, source_bytes: 0 }
    }

    /// For a definition that has passed validation, perhaps that of an older version.
    pub(crate) fn of_stored() -> Self {
        Self { limits: OF_STORED, ..Self::of_written() }
    }

    pub(crate) fn compile(&mut self, source: &str) -> Result<Arc<Pattern>, String> {
        if let Some(pattern) = self.compiled.get(source) {
            return Ok(Arc::clone(pattern));
        }
        if source.len() > SOURCE_BYTES_MAX {
            return Err(format!("a pattern may have at most {SOURCE_BYTES_MAX} bytes"));
        }
        let limits = self.limits;
        self.source_bytes += source.len();
        if self.source_bytes > limits.source_bytes {
            return Err(format!("the patterns of a definition may have at most {} bytes", limits.source_bytes));
        }
        let too_large = || format!("the compiled patterns of a definition may have at most {} bytes", limits.memory);
        let translated = translate(source);
        self.memory = self.memory.saturating_add(overhead(&translated, limits));
        let left = limits.memory.checked_sub(self.memory).ok_or_else(too_large)?;
        let built = NFA::compiler()
            .configure(thompson::Config::new().nfa_size_limit(Some(left)).which_captures(WhichCaptures::None))
            .syntax(syntax::Config::new().octal(true).nest_limit(NESTING_MAX))
            .build(&translated);
        let automaton = built.map_err(|error| match error.source() {
            // The lines before the last one draw the translated pattern.
            Some(error) => {
                let error = error.to_string();
                format!("must be a regular expression: {}", error.rsplit("error: ").next().unwrap_or_default())
            }
            None => {
                self.memory = limits.memory;
                too_large()
            }
        })?;
        self.memory += automaton.memory_usage();
        let pattern = Arc::new(Pattern { source: source.to_owned(), automaton });
        self.compiled.insert(source.to_owned(), Arc::clone(&pattern));
        Ok(pattern)
    }
}

/// The share of the limit on memory that a pattern takes besides its automaton. Unicode classes count too, and more so if case is ignored,
/// because they are slow to compile even if the automaton is small.
fn overhead(pattern: &str, limits: Limits) -> usize {
    let unicode_classes = pattern.matches(r"\p").count() + pattern.matches(r"\P").count();
    let ignores_case = pattern
        .split("(?")
        .skip(1)
        .any(|group| group.chars().take_while(char::is_ascii_alphabetic).any(|flag| flag == 'i'));
    let folded_classes = if ignores_case { unicode_classes + pattern.matches('[').count() } else { 0 };
    // Ignoring case takes time for each character in the ranges of a class.
    let is_wide = !pattern.is_ascii()
        || [r"\p", r"\P", r"\x", r"\u", r"\U", "[^", "[:^"].iter().any(|sign| pattern.contains(sign));
    let folded_class = if is_wide { limits.wide_class } else { 64 << 10 };
    ((4 + 16 * unicode_classes) << 10) + folded_class * folded_classes
}

/// Rewrites a pattern for Rust. In Go, `\d`, `\s`, `\w` and `\b` know only ASCII, classes have no nesting and no operators, and a
/// brace that begins no repetition is a literal.
fn translate(mut rest: &str) -> String {
    let mut out = String::new();
    while let Some(next) = take_char(&mut rest) {
        match next {
            '\\' if rest.starts_with('Q') => {
                let (quoted, after) = rest[1..].split_once(r"\E").unwrap_or((&rest[1..], ""));
                quoted.chars().for_each(|char| push_literal(char, &mut out));
                rest = after;
            }
            '\\' => drop(translate_escape(&mut rest, &mut out)),
            '[' => translate_class(&mut rest, &mut out),
            '{' if !begins_repetition(rest) => push_literal('{', &mut out),
            other => out.push(other),
        }
    }
    out
}

fn take_char(rest: &mut &str) -> Option<char> {
    let next = rest.chars().next()?;
    *rest = &rest[next.len_utf8()..];
    Some(next)
}

fn push_literal(char: char, out: &mut String) {
    if char.is_ascii_punctuation() && !matches!(char, '<' | '>') {
        out.push('\\');
    }
    out.push(char);
}

fn begins_repetition(rest: &str) -> bool {
    let is_digit = |char: char| char.is_ascii_digit();
    let after = rest.trim_start_matches(is_digit);
    after.len() < rest.len() && after.strip_prefix(',').unwrap_or(after).trim_start_matches(is_digit).starts_with('}')
}

/// Translates the text after a backslash. Returns whether it stands for a class.
fn translate_escape(rest: &mut &str, out: &mut String) -> bool {
    let Some(letter) = take_char(rest) else {
        out.push('\\');
        return false;
    };
    match letter {
        'd' => out.push_str("[0-9]"),
        'D' => out.push_str("[^0-9]"),
        's' => out.push_str(r"[\t\n\f\r ]"),
        'S' => out.push_str(r"[^\t\n\f\r ]"),
        'w' => out.push_str("[0-9A-Za-z_]"),
        'W' => out.push_str("[^0-9A-Za-z_]"),
        'b' | 'B' => out.push_str(&format!(r"(?-u:\{letter})")),
        'p' | 'P' | 'x' if rest.starts_with('{') => {
            let (argument, after) = rest.split_at(rest.find('}').map_or(rest.len(), |end| end + 1));
            match argument.strip_prefix("{^") {
                Some(name) if letter != 'x' => out.extend([if letter == 'p' { r"\P{" } else { r"\p{" }, name]),
                _ => out.push_str(&format!(r"\{letter}{argument}")),
            }
            *rest = after;
        }
        'p' | 'P' => out.extend(['\\', letter].into_iter().chain(take_char(rest))),
        _ if letter.is_ascii_punctuation() => push_literal(letter, out),
        _ => out.extend(['\\', letter]),
    }
    "dDsSwWpP".contains(letter)
}

/// Translates the text after an opening bracket.
fn translate_class(rest: &mut &str, out: &mut String) {
    out.push('[');
    if let Some(after) = rest.strip_prefix('^') {
        out.push('^');
        *rest = after;
    }
    let mut is_first = true;
    let mut can_begin_range = false;
    let mut ends_range = false;
    while let Some(next) = take_char(rest) {
        let is_single = match next {
            ']' if !is_first => return out.push(']'),
            '-' if can_begin_range && !rest.starts_with(']') => {
                out.push('-');
                (can_begin_range, ends_range) = (false, true);
                continue;
            }
            '[' if !ends_range && named_class(rest).is_some() => {
                let (name, after) = named_class(rest).unwrap_or_default();
                out.extend(["[:", name, ":]"]);
                *rest = after;
                false
            }
            '\\' => !translate_escape(rest, out),
            other => {
                push_literal(other, out);
                true
            }
        };
        can_begin_range = is_single && !ends_range;
        is_first = false;
        ends_range = false;
    }
}

/// Splits a text that begins like `:alpha:]` into the name and the rest.
fn named_class(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix(':')?;
    let (name, after) = text.split_at(text.find(|char: char| !char.is_ascii_lowercase() && char != '^')?);
    Some((name, after.strip_prefix(":]")?))
}
