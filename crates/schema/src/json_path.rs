//! The JSONPath of printer columns and of the command line. Kubernetes' dialect is older than RFC 9535: names may have dashes and
//! escaped dots, a union consists of paths, and `!=` selects no element that lacks the field.

use serde_json::Value;
use std::cmp::Ordering::{self, Equal, Greater, Less};

const STEPS_MAX: usize = 100;
/// How many values the search for a cell may visit. Unions and `..` can reach a value in many ways.
const VISITS_MAX: usize = 100_000;

/// A path without braces, such as `.status.conditions[?(@.type=="Ready")].status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonPath(Vec<Step>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Field(String),
    /// `.*`
    Children,
    /// `..`: the value and all values below it.
    Descendants,
    Index(i64),
    Slice {
        start: Option<i64>,
        end: Option<i64>,
        stride: usize,
    },
    Union(Vec<JsonPath>),
    /// The elements that have the path, and pass the comparison if there is one.
    Filter(JsonPath, Option<Comparison>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Comparison {
    /// The results of the comparison that pass.
    accepts: &'static [Ordering],
    operand: Operand,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Operand {
    Literal(Value),
    Path(JsonPath),
}

const OPERATORS: [(&str, &[Ordering]); 6] = [
    ("==", &[Equal]),
    ("!=", &[Less, Greater]),
    ("<=", &[Less, Equal]),
    (">=", &[Greater, Equal]),
    ("<", &[Less]),
    (">", &[Greater]),
];

impl JsonPath {
    /// `None` if the text is no path.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_steps(text, true)
    }

    fn parse_steps(text: &str, allows_filters: bool) -> Option<Self> {
        let mut rest = text.trim();
        let mut steps = Vec::new();
        while !rest.is_empty() && steps.len() < STEPS_MAX {
            if let Some(after) = rest.strip_prefix("..") {
                steps.push(Step::Descendants);
                rest = if after.starts_with('[') { after } else { &rest[1..] };
            } else if let Some(after) = rest.strip_prefix('.') {
                rest = after;
                match take_name(&mut rest) {
                    name if name == "*" => steps.push(Step::Children),
                    name => steps.push(Step::Field(name)),
                }
            } else if let Some(after) = rest.strip_prefix("[?(") {
                let (filter, after) = after.split_once(")]").filter(|_| allows_filters)?;
                steps.push(parse_filter(filter)?);
                rest = after;
            } else {
                let (selectors, after) = rest.strip_prefix('[')?.split_once(']')?;
                steps.push(Step::Union(selectors.split(',').map(parse_selector).collect::<Option<_>>()?));
                rest = after;
            }
        }
        rest.is_empty().then_some(Self(steps))
    }

    /// The first value that the path selects, for the cell of a printer column.
    pub(crate) fn first<'a>(&self, root: &'a Value) -> Option<&'a Value> {
        Search { visits_left: VISITS_MAX, is_lenient: false }.select(self, vec![root])?.first().copied()
    }

    /// All values that the path selects. The search has no limit, so check [`Self::combinations`] and [`Self::deep_searches`] first.
    #[must_use]
    pub fn all<'a>(&self, root: &'a Value) -> Vec<&'a Value> {
        Search { visits_left: usize::MAX, is_lenient: true }.select(self, vec![root]).unwrap_or_default()
    }

    /// The number of paths that the unions make: two brackets with two names each make four.
    #[must_use]
    pub fn combinations(&self) -> usize {
        let of_step = |step: &Step| if let Step::Union(paths) = step { paths.len() } else { 1 };
        self.all_steps().into_iter().map(of_step).fold(1, usize::saturating_mul)
    }

    /// How often the path has `..`. Each one finds a value once for every value around it.
    #[must_use]
    pub fn deep_searches(&self) -> usize {
        self.all_steps().into_iter().filter(|step| **step == Step::Descendants).count()
    }

    /// The steps, including those of the filters.
    fn all_steps(&self) -> Vec<&Step> {
        let mut steps: Vec<&Step> = self.0.iter().collect();
        for step in &self.0 {
            let Step::Filter(left, comparison) = step else { continue };
            steps.extend(&left.0);
            if let Some(Comparison { operand: Operand::Path(right), .. }) = comparison {
                steps.extend(&right.0);
            }
        }
        steps
    }
}

fn take_name(rest: &mut &str) -> String {
    let mut name = String::new();
    let mut chars = rest.chars();
    while let Some(next) = chars.next().filter(|next| !next.is_whitespace() && !".,[]$@{}".contains(*next)) {
        name.extend(if next == '\\' { chars.next() } else { Some(next) });
        *rest = chars.as_str();
    }
    name
}

fn unquote(text: &str) -> Option<&str> {
    ['"', '\'']
        .into_iter()
        .find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner| !inner.contains(quote)))
}

fn parse_selector(text: &str) -> Option<JsonPath> {
    let text = text.trim();
    let Some(name) = unquote(text) else { return Some(JsonPath(vec![parse_positions(text)?])) };
    // Dots separate names, as in `'metadata.name'`. A text with a slash is a single name, that of a label.
    let is_plain = |char: char| char.is_alphanumeric() || matches!(char, '.' | '-' | '_' | '\\');
    if name.chars().all(is_plain) {
        return JsonPath::parse_steps(&format!(".{name}"), false);
    }
    Some(JsonPath(vec![Step::Field(name.replace('\\', ""))]))
}

fn parse_positions(text: &str) -> Option<Step> {
    let number = |text: &str| if text.is_empty() { Some(None) } else { text.parse().ok().map(Some) };
    let slice = |start, end, stride| Some(Step::Slice { start: number(start)?, end: number(end)?, stride });
    match text.split(':').collect::<Vec<_>>()[..] {
        ["*"] => slice("", "", 1),
        [index] => index.parse().ok().map(Step::Index),
        [start, end] | [start, end, ""] => slice(start, end, 1),
        [start, end, stride] => slice(start, end, stride.parse().ok().filter(|stride| *stride > 0)?),
        _ => None,
    }
}

fn parse_filter(text: &str) -> Option<Step> {
    let relative = |text: &str| JsonPath::parse_steps(text.trim().strip_prefix('@')?, false);
    let Some(at) = text.find(['=', '!', '<', '>']) else { return Some(Step::Filter(relative(text)?, None)) };
    let (left, rest) = text.split_at(at);
    let (right, accepts) =
        OPERATORS.into_iter().find_map(|(sign, accepts)| Some((rest.strip_prefix(sign)?.trim(), accepts)))?;
    let literal = serde_json::from_str::<Value>(right)
        .ok()
        .filter(|value| !value.is_null())
        .or_else(|| unquote(right).map(Value::from));
    let operand = literal.map(Operand::Literal).or_else(|| relative(right).map(Operand::Path))?;
    Some(Step::Filter(relative(left)?, Some(Comparison { accepts, operand })))
}

/// Like kubectl, a search applies each step to all values before the next step.
struct Search {
    visits_left: usize,
    /// Whether a slice may reach beyond the end, `[*]` also selects the fields of an object, and a dot may stand before a bracket.
    is_lenient: bool,
}

impl Search {
    /// `None` if no visits are left.
    fn select<'a>(&mut self, path: &JsonPath, mut values: Vec<&'a Value>) -> Option<Vec<&'a Value>> {
        for step in &path.0 {
            let mut found = Vec::new();
            if let Step::Union(paths) = step {
                for path in paths {
                    self.visits_left = self.visits_left.checked_sub(values.len())?;
                    found.extend(self.select(path, values.clone())?);
                }
            } else {
                for value in values {
                    let before = found.len();
                    self.follow(step, value, &mut found)?;
                    self.visits_left = self.visits_left.checked_sub(1 + found.len() - before)?;
                }
            }
            values = found;
        }
        Some(values)
    }

    fn follow<'a>(&mut self, step: &Step, value: &'a Value, found: &mut Vec<&'a Value>) -> Option<()> {
        let items = value.as_array().map_or(&[][..], Vec::as_slice);
        let children = items.iter().chain(value.as_object().into_iter().flat_map(|fields| fields.values()));
        // A negative position counts from the end.
        let position = |at: i64| usize::try_from(if at < 0 { at + i64::try_from(items.len()).ok()? } else { at }).ok();
        match step {
            Step::Field(name) if name.is_empty() && self.is_lenient => found.push(value),
            Step::Field(name) => found.extend(value.get(name)),
            Step::Index(index) => found.extend(position(*index).and_then(|index| items.get(index))),
            Step::Children => found.extend(children),
            Step::Descendants => {
                found.push(value);
                for child in children {
                    self.follow(step, child, found)?;
                }
            }
            Step::Slice { start: None, end: None, stride: 1 } if self.is_lenient => found.extend(children),
            Step::Slice { start, end, stride } => {
                let bound = |at: i64| match position(at) {
                    at if self.is_lenient => Some(at.unwrap_or(0).min(items.len())),
                    at => at,
                };
                let range = start.map_or(Some(0), bound).zip(end.map_or(Some(items.len()), bound));
                let slice = range.and_then(|(start, end)| items.get(start..end));
                found.extend(slice.unwrap_or_default().iter().step_by(*stride));
            }
            Step::Filter(path, comparison) => {
                for item in items {
                    self.visits_left = self.visits_left.checked_sub(1)?;
                    if self.passes(path, comparison.as_ref(), item)? {
                        found.push(item);
                    }
                }
            }
            Step::Union(_) => unreachable!("invariant: `select` follows unions"),
        }
        Some(())
    }

    fn passes(&mut self, path: &JsonPath, comparison: Option<&Comparison>, item: &Value) -> Option<bool> {
        let Some(&left) = self.select(path, vec![item])?.first() else { return Some(false) };
        let Some(Comparison { accepts, operand }) = comparison else { return Some(true) };
        let right = match operand {
            Operand::Literal(literal) => Some(literal),
            Operand::Path(path) => self.select(path, vec![item])?.first().copied(),
        };
        Some(right.and_then(|right| compare(left, right)).is_some_and(|order| accepts.contains(&order)))
    }
}

fn compare(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::String(left), Value::String(right)) => Some(left.cmp(right)),
        (Value::Bool(left), Value::Bool(right)) => Some(left.cmp(right)),
        _ => left.as_f64()?.partial_cmp(&right.as_f64()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dot_in_brackets_separates_names_unless_it_is_escaped_or_in_a_label() {
        let object = serde_json::json!({"data": {"tls.crt": 1, "a.b/c": 1, "key": 1}});
        for path in [r"['data.tls\.crt']", r".data['tls\.crt']", ".data['a.b/c']", "['data.key']"] {
            assert_eq!(JsonPath::parse(path).unwrap().all(&object), [&Value::from(1)], "{path}");
        }
    }

    #[test]
    fn a_comparison_with_null_is_refused() {
        assert_eq!(JsonPath::parse(".items[?(@.x!=null)]"), None);
    }
}
