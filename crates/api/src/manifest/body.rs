//! The body of a request in YAML. It has the scalars of YAML 1.1, as in Kubernetes, and the [limits](schema::size) of a body in JSON. Mistakes get
//! no guesses, because each guess reads the text again.

use schema::size::{Budget, Excess, ReadError, TEXT_BYTES_MAX, VALUES_MAX};
use serde_json::Value;
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{Error, Options};

use super::node::{self, Place};
use super::syntax;

/// How many scalars and brackets a body may have. There is room for a name with each value.
const EVENTS_MAX: usize = 2 * VALUES_MAX + 10_000;
/// How many anchors and how many aliases a body may have.
const ANCHORS_MAX: usize = 50_000;
/// How many scalars and brackets all anchors may enclose. The parser keeps a copy of each for every anchor around it.
const ANCHORED_MAX: usize = 100_000;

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
    let chunks = syntax::split(text);
    let [chunk] = &chunks[..] else {
        let line = 1 + chunks.get(1).map_or(0, |second| second.lines_before);
        let message = format!("expected one value, not {}", chunks.len());
        return Err(BodyError::Mistake { place: Place { line, column: 1 }, message });
    };
    match budget.read_json(chunk.text.as_bytes(), 0) {
        Ok(value) => return Ok(value),
        Err(ReadError::Excess(excess)) => return Err(excess.into()),
        Err(ReadError::Syntax(_)) => {}
    }
    let read = node::with_enough_stack(|depth_max| {
        let mut budget = Budget::default();
        let read = budget.read_yaml(&chunk.text, options(depth_max));
        budget.excess().map_or_else(|| read.map(|value| Ok((value, budget))), |excess| Ok(Err(excess)))
    });
    let (value, counted) = read.map_err(|error| explain(&error, chunk.lines_before))??;
    *budget = counted;
    Ok(value)
}

/// The parser's own limits matter only for the values that it keeps: those of anchors, and keys that are lists or maps.
fn options(depth_max: usize) -> Options {
    let mut options = node::dialect();
    options.strict_booleans = false;
    options.underscored_numbers_as_strings = false;
    options.budget = serde_saphyr::budget! {
        max_depth: depth_max,
        max_nodes: usize::MAX,
        max_events: EVENTS_MAX,
        max_total_scalar_bytes: 2 * TEXT_BYTES_MAX,
        max_anchors: ANCHORS_MAX,
        max_aliases: ANCHORS_MAX,
        max_recorded_anchor_events: ANCHORED_MAX,
        max_recorded_anchor_bytes: TEXT_BYTES_MAX,
        enforce_alias_anchor_ratio: false,
    };
    options
}

fn explain(error: &Error, lines_before: u64) -> BodyError {
    let mut place = error.location().map_or(Place { line: 1, column: 1 }, Place::from);
    place.line += lines_before;
    let message = match node::cause(error) {
        _ if node::is_too_deep(error) => return Excess::Depth.into(),
        Error::Budget { breach: BudgetBreach::Events { .. }, .. } => {
            format!("a body may have {EVENTS_MAX} scalars and brackets")
        }
        Error::Budget { breach: BudgetBreach::ScalarBytes { .. }, .. } => return Excess::Text.into(),
        Error::Budget { .. } => format!(
            "a body may have {ANCHORS_MAX} anchors and as many aliases, and its anchors may enclose {ANCHORED_MAX} scalars \
             and brackets with {TEXT_BYTES_MAX} bytes"
        ),
        cause => match syntax::plain_message(cause) {
            message if message == syntax::TOO_MANY_BRACKETS => return Excess::Depth.into(),
            message => format!("invalid YAML: {message}"),
        },
    };
    BodyError::Mistake { place, message }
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
            "a: &a {x: 1, w: 2}\nb: {w: 3, <<: *a}\nc: {<<: [{x: 4}, *a], z: 5}\nd: {<<: {<<: *a}}\ne: [*a, *a]\nf: {<<: ~}",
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
            ("#\n---\nb:\n  <<: 1\n".to_owned(), "body:4:3: invalid YAML: "),
            ("a: {[b]: c}".to_owned(), "the name of a field"),
            ("a: {<<: 1}".to_owned(), "`<<` needs a map"),
            ("- ".repeat(101), "more than 100 levels"),
            ("{a: ".repeat(10_000), "more than 100 levels"),
            (format!("a: &a {0}{1}\nb: {0}*a{1}", "[".repeat(60), "]".repeat(60)), "more than 100 levels"),
            (format!("a: &a {long}\nb: [{}]", "*a,".repeat(50)), "more than 4194304 bytes of text"),
            (format!("a: &a [{}]\nb: [{}]", "{},".repeat(200), "*a,".repeat(200)), "more than 160000 values"),
            (format!("a: {}[{}]{}", "&a [".repeat(20), "1,".repeat(9_000), "]".repeat(20)), "may enclose 100000"),
        ] {
            let refusal = parse_body(&text, &mut Budget::default()).unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}, not {expected}");
        }
    }
}
