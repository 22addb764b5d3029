//! The text of a manifest: splits it into documents, reads them as JSON or YAML, and explains the mistakes in documents
//! that are neither.

use serde_saphyr::Error;

use super::json;
use super::mend::Tests;
use super::node::{DEPTH_MAX, Node, Place, is_too_deep};
use super::reader::Finding;

/// How many mistakes of syntax are looked for in one document.
const MENDS_MAX: usize = 16;
pub(super) const NO_BREAK_SPACE: &str = "the line has a no-break space: YAML takes only ordinary spaces";
/// The error of the scanner, which is ahead of the parser and has a limit of its own for brackets.
pub(super) const TOO_MANY_BRACKETS: &str = "recursion limit exceeded";

/// One document of a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Chunk {
    /// How many lines stand before it.
    pub(super) lines_before: u64,
    pub(super) text: String,
}

/// Cuts a file at its `---` and `...` lines.
pub(super) fn split(text: &str) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    let mut chunk = Chunk { lines_before: 0, text: String::new() };
    let mut is_empty = true;
    for (line, lines_before) in text.split_inclusive('\n').zip(0..) {
        if !is_empty && !matches!(line.as_bytes(), [b'-', b'-', ..] | [b'.' | 0xef, ..]) {
            chunk.text.push_str(line);
            continue;
        }
        // Where files were joined, a byte-order mark can stand before any document.
        let line = line.trim_start_matches('\u{feff}');
        let after_marker =
            line.strip_prefix("---").filter(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace));
        if let Some(rest) = after_marker {
            chunks.extend((!is_empty).then_some(chunk));
            // Blanks in place of the marker keep the columns right.
            chunk = Chunk { lines_before, text: format!("   {rest}") };
            is_empty = !says_something(rest);
        } else if line.trim_end() == "..." {
            chunks.extend((!is_empty).then_some(chunk));
            chunk = Chunk { lines_before: lines_before + 1, text: String::new() };
            is_empty = true;
        } else if is_empty && line.starts_with('%') {
            // A directive says nothing of its own.
            chunk.text.push('\n');
        } else {
            chunk.text.push_str(line);
            is_empty &= !says_something(line);
        }
    }
    chunks.extend((!is_empty).then_some(chunk));
    chunks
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
pub(super) fn read(text: &str) -> (Vec<Node>, Vec<Finding>) {
    if let Some(nodes) = json::read(text) {
        return (nodes, Vec::new());
    }
    let mut text = text.to_owned();
    let mut findings = Vec::new();
    let mut tests = Tests::new();
    loop {
        let error = match Node::parse(&text) {
            Ok(node) => return (vec![node], findings),
            Err(error) => error,
        };
        let place = error.location().map_or(Place { line: 1, column: 1 }, Place::from);
        let mend = if findings.len() < MENDS_MAX { tests.find_mend(&text, place) } else { None };
        if let Some(mend) = mend {
            findings.push(mend.finding);
            text = mend.text;
        } else {
            findings.push(Finding { place, path: String::new(), message: explain(&error), hint: None });
            return (Vec::new(), findings);
        }
    }
}

fn explain(error: &Error) -> String {
    let too_deep = || format!("values are nested too deeply: at most {DEPTH_MAX} levels are allowed");
    match error.without_snippet() {
        _ if is_too_deep(error) => too_deep(),
        _ if matches!(super::node::cause(error), Error::BinaryNotUtf8 { .. }) => {
            "the value with !!binary is not UTF-8".to_owned()
        }
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } | Error::AliasError { .. } => {
            "the aliases (*NAME) of the document repeat too much text: write it several times, or in several documents"
                .to_owned()
        }
        error => match plain_message(error) {
            message if message == TOO_MANY_BRACKETS => too_deep(),
            message => format!("invalid YAML: {message}"),
        },
    }
}

/// The parser's message, without the place, which we tell ourselves.
pub(super) fn plain_message(error: &Error) -> String {
    let text = error.to_string();
    let line = text.lines().next().unwrap_or_default();
    let line = line.strip_prefix("error: ").unwrap_or(line);
    let without_place = match (line.strip_prefix("line "), line.split_once(": ")) {
        (Some(_), Some((_, message))) => message,
        _ => line,
    };
    without_place.split(" at line ").next().unwrap_or(without_place).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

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
