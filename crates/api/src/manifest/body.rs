//! The body of a request in YAML. As in Kubernetes, it is converted to JSON first, whose [limits](schema::size) it has. Mistakes get
//! no guesses, because each guess reads the text again.

use schema::size::{Budget, Excess, ReadError};
use serde_json::Value;

use super::allowance::{Allowance, TooLarge};
use super::node::Place;
use super::syntax;
use super::yaml::{self, Dialect, Problem, YamlError};

/// Why a body cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// Its values exceed a limit.
    #[error("the body has {0}")]
    Excess(#[from] Excess),
    /// It has a mistake.
    #[error("body:{}:{}: {message}", place.line, place.column)]
    Mistake {
        /// Where the mistake is.
        place: Place,
        /// The mistake.
        message: String,
    },
}

/// Reads the one document of a body in YAML or JSON, and leaves its counts in `budget`.
///
/// # Errors
/// The first limit that it exceeds, or its first mistake. Several documents are refused before any of them is read.
pub fn parse_body(text: &str, budget: &mut Budget) -> Result<Value, BodyError> {
    let mut chunks = syntax::split(text);
    let chunk = match (chunks.next(), chunks.next()) {
        (Some(only), None) => only,
        (first, second) => {
            let line = 1 + second.as_ref().map_or(0, |second| second.lines_before);
            let message = format!("expected one value, not {}", first.into_iter().chain(second).chain(chunks).count());
            return Err(BodyError::Mistake { place: Place { line, column: 1 }, message });
        }
    };
    match budget.read_json(chunk.text.as_bytes(), 0) {
        Ok(value) => return Ok(value),
        Err(ReadError::Excess(excess)) => return Err(excess.into()),
        Err(ReadError::Syntax(_)) => *budget = Budget::default(),
    }
    let mut allowance = Allowance::BODY;
    let node = yaml::read(&chunk.text, Dialect::Kubectl, &mut allowance);
    let node = node.map_err(|error| explain(error, chunk.lines_before))?;
    let json = serde_json::to_vec(&node).expect("invariant: every key is a string");
    drop(node);
    budget.read_json(&json, 0).map_err(|error| match error {
        ReadError::Excess(excess) => excess.into(),
        ReadError::Syntax(message) => BodyError::Mistake { place: Place { line: 1, column: 1 }, message },
    })
}

fn explain(error: YamlError, lines_before: u64) -> BodyError {
    match error.problem {
        Problem::TooDeep => Excess::Depth.into(),
        Problem::TooLarge(TooLarge::Values(_)) => Excess::Values.into(),
        Problem::TooLarge(TooLarge::Text(_)) => Excess::Text.into(),
        problem @ (Problem::Syntax(_) | Problem::Value(_) | Problem::Copies(_)) => {
            let place = Place { line: error.place.line + lines_before, ..error.place };
            BodyError::Mistake { place, message: problem.to_string() }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse_value;
    use super::*;

    #[test]
    fn a_body_means_the_same_as_a_manifest() {
        let deep = format!("a: {}1{}", "[".repeat(99), "]".repeat(99));
        for text in [
            "data: {a: 'no', b: 0644, d: ~, e: 1.5, f: -1, g: 99999999999999999999999, h: '5'}",
            "# head\n---\n8080: true\nfalse: 1\n1.5: |\n  text\n---\n# the end\n",
            "---\n{\"a\": \"\u{7f}\"}",
            "a: &a {x: 1, w: 2}\nb: {w: 3, <<: *a}\nc: {<<: [{x: 4}, *a], z: 5}\nd: {<<: {<<: *a}}\ne: [*a, *a]",
            "a: &a {x: 1}\nb: &b {w: 1}\nc: {<<: *a, <<: *b}\nd: {\"<<\": x}\ne:\n  '<<': *a",
            &deep,
        ] {
            assert_eq!(parse_body(text, &mut Budget::default()), Ok(parse_value("body", text).unwrap()), "{text}");
        }
    }

    #[test]
    fn yes_is_a_boolean_and_the_last_of_two_fields_counts() {
        for text in ["a: [1_000, {b: off, b: yes}]", r#"{"a": [1000, {"b": false, "b": true}]}"#] {
            let mut budget = Budget::default();
            assert_eq!(parse_body(text, &mut budget), Ok(serde_json::json!({"a": [1000, {"b": true}]})));
            assert_eq!(budget.into_duplicates(), ["a[1].b"]);
        }
    }

    #[test]
    fn a_refusal_names_the_place_or_the_limit() {
        let long = "x".repeat(100_000);
        for (text, expected) in [
            ("a: 1\n---\n[".to_owned(), "body:2:1: expected one value, not 2"),
            (String::new(), "body:1:1: expected one value, not 0"),
            ("#\n---\nb:\n  <<: 1\n".to_owned(), "body:4:7: `<<` needs a map"),
            ("a: {[b]: c}".to_owned(), "the name of a field"),
            ("a: {<<: 1}".to_owned(), "`<<` needs a map"),
            ("- ".repeat(101), "more than 100 levels"),
            ("{a: ".repeat(10_000), "more than 100 levels"),
            (format!("a: &a {0}{1}\nb: {0}*a{1}", "[".repeat(60), "]".repeat(60)), "more than 100 levels"),
            (format!("a: &a {long}\nb: [{}]", "*a,".repeat(50)), "more than 4194304 bytes of text"),
            (format!("a: &a [{}]\nb: [{}]", "{},".repeat(200), "*a,".repeat(200)), "more than 160000 values"),
            (format!("a: {}[{}]{}", "&a [".repeat(30), "1,".repeat(9_000), "]".repeat(30)), "more than 200000 values"),
        ] {
            let refusal = parse_body(&text, &mut Budget::default()).unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}, not {expected}");
        }
    }
}
