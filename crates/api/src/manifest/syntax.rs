//! The text of a manifest: splits it into documents, reads them as JSON or YAML, and explains the mistakes in documents
//! that are neither.

use std::borrow::Cow;

use super::allowance::Allowance;
use super::json;
use super::mend::Tests;
use super::node::{Node, Place};
use super::reader::Finding;
use super::yaml::{self, Dialect, Problem, YamlError};

/// How many mistakes of syntax are looked for in one document.
const MENDS_MAX: usize = 16;
pub(super) const NO_BREAK_SPACE: &str = "the line has a no-break space: YAML takes only ordinary spaces";

/// One document of a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Chunk {
    /// How many lines stand before it.
    pub(super) lines_before: u64,
    pub(super) text: String,
}

/// Cuts a file at its `---` and `...` lines.
pub(super) fn split(text: &str) -> impl Iterator<Item = Chunk> {
    let mut chunk = Chunk { lines_before: 0, text: String::new() };
    let mut is_empty = true;
    text.split_inclusive('\n').chain(["..."]).zip(0..).filter_map(move |(line, lines_before)| {
        if !is_empty && !matches!(line.as_bytes(), [b'-', b'-', ..] | [b'.' | 0xef, ..]) {
            chunk.text.push_str(line);
            return None;
        }
        // Where files were joined, a byte-order mark can stand before any document.
        let line = line.trim_start_matches('\u{feff}');
        let after_marker =
            line.strip_prefix("---").filter(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace));
        let next = if let Some(rest) = after_marker {
            // Blanks in place of the marker keep the columns right.
            Chunk { lines_before, text: format!("   {rest}") }
        } else if line.trim_end() == "..." {
            Chunk { lines_before: lines_before + 1, text: String::new() }
        } else if is_empty && line.starts_with('%') {
            // A directive says nothing of its own.
            chunk.text.push('\n');
            return None;
        } else {
            chunk.text.push_str(line);
            is_empty &= !says_something(line);
            return None;
        };
        let was_empty = std::mem::replace(&mut is_empty, !says_something(&next.text));
        let ended = std::mem::replace(&mut chunk, next);
        (!was_empty).then_some(ended)
    })
}

/// The likely cause of mistakes in a text that was copied from a web page or a chat. Nobody sees some of these characters.
pub(super) fn damage_by_copying(text: &str) -> Option<Finding> {
    text.lines().zip(1..).find_map(|(line, number)| {
        let at = |column: usize| Place { line: number, column: column as u64 + 1 };
        if line.starts_with("```") {
            return Some(Finding::at(at(0), "the line is the fence (```) of a block of code: remove it".to_owned()));
        }
        let is_separator = |(_, char): &(usize, char)| matches!(char, '\u{85}' | '\u{2028}' | '\u{2029}');
        let (column, char) = line.chars().enumerate().find(is_separator)?;
        let message =
            format!("the line has the separator U+{:04X}: YAML takes only ordinary line ends", u32::from(char));
        Some(Finding::at(at(column), message))
    })
}

pub(super) fn says_something(line: &str) -> bool {
    let line = line.trim();
    !line.is_empty() && !line.starts_with('#')
}

/// Reads a document, and corrects its syntax if possible. Each correction is reported as an error. Only JSON can have
/// several values.
pub(super) fn read(text: &str, dialect: Dialect, allowance: &mut Allowance) -> (Vec<Node>, Vec<Finding>) {
    let before = *allowance;
    if let Some(nodes) = json::read(text, allowance) {
        return (nodes, Vec::new());
    }
    if let Err(excess) = allowance.check() {
        return (Vec::new(), vec![Finding::at(Place { line: 1, column: 1 }, Problem::from(excess).to_string())]);
    }
    let mut text = Cow::Borrowed(text);
    let mut findings = Vec::new();
    let mut tests = Tests::new();
    loop {
        *allowance = before;
        let YamlError { place, problem } = match yaml::read(&text, dialect, allowance) {
            Ok(node) => return (vec![node], findings),
            Err(error) => error,
        };
        let may_mend = matches!(problem, Problem::Syntax(_)) && findings.len() < MENDS_MAX;
        let Some(mend) = may_mend.then(|| tests.find_mend(&text, place)).flatten() else {
            findings.push(Finding::at(place, problem.to_string()));
            return (Vec::new(), findings);
        };
        findings.push(mend.finding);
        text = mend.text.into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> (Vec<Node>, Vec<Finding>) {
        super::read(text, Dialect::Kubectl, &mut Allowance::default())
    }

    fn split(text: &str) -> Vec<Chunk> {
        super::split(text).collect()
    }

    #[test]
    fn documents_keep_their_line_numbers() {
        let chunks = split("# head\n---\na: 1\n--- # note\n\n---\nb: |\n  x\n  --- y\n...\n---\t\nc: 3");
        let found: Vec<_> = chunks.iter().map(|chunk| (chunk.lines_before, chunk.text.as_str())).collect();
        assert_eq!(found, [(1, "   \na: 1\n"), (5, "   \nb: |\n  x\n  --- y\n"), (10, "   \t\nc: 3")]);
    }

    #[test]
    fn a_document_ends_at_its_end_and_only_its_head_has_directives() {
        let chunks = split("%YAML 1.2\n---\na: 1\n...\nb: 'x\n%y'\n\u{feff}---\n\u{feff}c: 1\n");
        let found: Vec<_> = chunks.iter().map(|chunk| (chunk.lines_before, chunk.text.as_str())).collect();
        assert_eq!(found, [(1, "   \na: 1\n"), (4, "b: 'x\n%y'\n"), (6, "   \nc: 1\n")]);
    }

    #[test]
    fn likely_intentions_are_told() {
        let table = [
            ("metadata\n  name: x\nkind: y\n", "1:1 `metadata` needs a colon: `metadata:`"),
            ("kind: y\nitems\n- a: b\n- c\n", "2:1 `items` needs a colon: `items:`"),
            ("a: 1\nreplicas 3\nb: 2\n", "2:1 `replicas` needs a colon: `replicas: 3`"),
            ("a: 1\nreplicas:3\nb: 2\n", "2:1 `replicas:` needs a space after its colon: `replicas: 3`"),
            ("l:\n- a: 1\n- name x\n  b: 2\n", "3:3 `name` needs a colon: `name: x`"),
            ("spec:\n\treplicas: 3\n", "2:2 the line is indented with a tab: YAML takes only spaces"),
            ("a: |\n  spec\n    x\nspec\n  b: 1\n", "4:1 `spec` needs a colon: `spec:`"),
            ("kind:\u{a0}y\na: 1\n", "1:1 the line has a no-break space: YAML takes only ordinary spaces"),
            ("a:\n\u{a0} b: 1\n  c: 1\n", "2:3 the line has a no-break space: YAML takes only ordinary spaces"),
        ];
        for (text, expected) in table {
            let (node, findings) = read(text);
            let found: Vec<_> =
                findings.iter().map(|f| format!("{}:{} {}", f.place.line, f.place.column, f.message)).collect();
            assert_eq!(found, [expected], "{text}");
            assert_eq!(node.len(), 1, "{text}");
        }
    }

    #[test]
    fn several_mistakes_are_all_told() {
        let (node, findings) = read("metadata\n  name: x\nspec\n  replicas 3\n  serviceName: y\n");
        assert_eq!(findings.iter().map(|finding| finding.place.line).collect::<Vec<_>>(), [1, 3, 4]);
        assert_eq!(node.len(), 1);
    }

    #[test]
    fn deep_nesting_is_refused_with_the_limit() {
        for part in ["[", "- ", "{\"a\":", "{a: "] {
            let (_, findings) = read(&part.repeat(10_000));
            let messages: Vec<_> = findings.iter().map(|finding| finding.message.as_str()).collect();
            assert_eq!(messages, ["values are nested too deeply: at most 100 levels are allowed"], "{part}");
        }
    }

    #[test]
    fn what_cannot_be_mended_is_told_as_it_is() {
        for text in ["a: [1, 2\nb: 3\n", "a: 'x\n", "a: 1\n b: 2\n", "}\n", "a: *b\n"] {
            let (node, findings) = read(text);
            assert!(node.is_empty(), "{text}");
            assert_eq!(findings.len(), 1, "{text}");
            assert!(findings[0].message.starts_with("invalid YAML: "), "{text}");
        }
    }
}
