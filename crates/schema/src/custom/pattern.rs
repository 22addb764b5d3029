//! The patterns of schemas. They are written in Go's dialect of regular expressions.

use super::automaton::Automaton;
use regex_syntax::ParserBuilder;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

const SOURCE_BYTES_MAX: usize = 32 << 10;
/// How deeply groups, repetitions and classes may be nested. The compiler recurses along them.
const NESTING_MAX: u32 = 64;
/// The limits of a definition that is written.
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
    automaton: Automaton,
}

impl Pattern {
    /// Whether the pattern matches somewhere in a text, or `None` if the search takes more steps than are left. An estimate from the
    /// size of the automaton would refuse harmless patterns such as `^.{1,1000}$`.
    pub(crate) fn is_match(&self, text: &str, steps_left: &mut usize) -> Option<bool> {
        Some(self.automaton.search(text, 0, true, steps_left)?.is_some())
    }

    /// The first match from a position on, if there is one. Returns `None` if the search takes more steps than are left.
    pub(crate) fn find(&self, text: &str, from: usize, steps_left: &mut usize) -> Option<Option<Range<usize>>> {
        self.automaton.search(text, from, false, steps_left)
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
        let mut left = limits.memory.checked_sub(self.memory).ok_or_else(too_large)?;
        let mut parser = ParserBuilder::new().octal(true).nest_limit(NESTING_MAX).build();
        let parsed = parser.parse(&translated).map_err(|error| {
            // The lines before the last one draw the translated pattern.
            let error = error.to_string();
            format!("must be a regular expression: {}", error.rsplit("error: ").next().unwrap_or_default())
        })?;
        let automaton = Automaton::build(&parsed, &mut left);
        self.memory = limits.memory - left;
        let automaton = automaton.ok_or_else(too_large)?;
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
