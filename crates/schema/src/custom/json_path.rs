//! The JSONPath of printer columns. Kubernetes' dialect is older than RFC 9535: names may have dashes and escaped dots.
//!
//! The command line uses a library for RFC 9535 instead. Servers cannot, because it has no limit on the values that a search visits.
//! The results differ, too: here `!=` selects no element that lacks the field, and a slice beyond the end selects nothing.

use serde_json::Value;
use std::cmp::Ordering;

const STEPS_MAX: usize = 100;
/// How many values one search may visit. Unions and `..` can reach a value in many ways.
const VISITS_MAX: usize = 100_000;

#[derive(Clone, Debug)]
pub(super) struct JsonPath(Vec<Step>);

#[derive(Clone, Debug)]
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
    Union(Vec<Self>),
    /// The elements that have the path, and pass the comparison if there is one.
    Filter(JsonPath, Option<Comparison>),
}

#[derive(Clone, Debug)]
struct Comparison {
    accepts: Accepts,
    operand: Operand,
}

#[derive(Clone, Debug)]
enum Operand {
    Literal(Value),
    Path(JsonPath),
}

type Accepts = fn(Ordering) -> bool;

const OPERATORS: [(&str, Accepts); 6] = [
    ("==", Ordering::is_eq),
    ("!=", Ordering::is_ne),
    ("<=", Ordering::is_le),
    (">=", Ordering::is_ge),
    ("<", Ordering::is_lt),
    (">", Ordering::is_gt),
];

impl JsonPath {
    pub(super) fn parse(text: &str) -> Option<Self> {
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

    /// The first value that the path selects.
    pub(super) fn first<'a>(&self, root: &'a Value) -> Option<&'a Value> {
        Search { visits_left: VISITS_MAX }.first(&self.0, root)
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
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote))
}

fn parse_selector(text: &str) -> Option<Step> {
    let text = text.trim();
    if let Some(name) = unquote(text) {
        return Some(Step::Field(name.replace('\\', "")));
    }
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
    let literal = serde_json::from_str(right).ok().or_else(|| unquote(right).map(Value::from));
    let operand = literal.map(Operand::Literal).or_else(|| relative(right).map(Operand::Path))?;
    Some(Step::Filter(relative(left)?, Some(Comparison { accepts, operand })))
}

struct Search {
    visits_left: usize,
}

impl Search {
    fn first<'a>(&mut self, steps: &[Step], value: &'a Value) -> Option<&'a Value> {
        steps.split_first().map_or(Some(value), |(step, rest)| self.follow(step, rest, value))
    }

    fn follow<'a>(&mut self, step: &Step, rest: &[Step], value: &'a Value) -> Option<&'a Value> {
        self.visits_left = self.visits_left.checked_sub(1)?;
        let items = value.as_array().map_or(&[][..], Vec::as_slice);
        let children = items.iter().chain(value.as_object().into_iter().flat_map(|fields| fields.values()));
        // A negative position counts from the end.
        let position = |at: i64| usize::try_from(if at < 0 { at + i64::try_from(items.len()).ok()? } else { at }).ok();
        match step {
            Step::Field(name) => self.first(rest, value.get(name)?),
            Step::Index(index) => self.first(rest, items.get(position(*index)?)?),
            Step::Children => self.find(children, |search, child| search.first(rest, child)),
            Step::Descendants => self
                .first(rest, value)
                .or_else(|| self.find(children, |search, child| search.follow(step, rest, child))),
            Step::Slice { start, end, stride } => {
                let range = start.map_or(Some(0), position)?..end.map_or(Some(items.len()), position)?;
                self.find(items.get(range)?.iter().step_by(*stride), |search, item| search.first(rest, item))
            }
            Step::Union(steps) => self.find(steps.iter(), |search, step| search.follow(step, rest, value)),
            Step::Filter(path, comparison) => self.find(items.iter(), |search, item| {
                let left = search.first(&path.0, item)?;
                let passes = comparison.as_ref().map_or(Some(true), |with| search.compare(left, with, item))?;
                if passes { search.first(rest, item) } else { None }
            }),
        }
    }

    /// Like `find_map`, but it ends when no visits are left.
    fn find<'a, T>(
        &mut self,
        candidates: impl Iterator<Item = T>,
        mut visit: impl FnMut(&mut Self, T) -> Option<&'a Value>,
    ) -> Option<&'a Value> {
        for candidate in candidates {
            self.visits_left = self.visits_left.checked_sub(1)?;
            if let Some(found) = visit(self, candidate) {
                return Some(found);
            }
        }
        None
    }

    fn compare(&mut self, left: &Value, with: &Comparison, item: &Value) -> Option<bool> {
        let right = match &with.operand {
            Operand::Literal(literal) => literal,
            Operand::Path(path) => self.first(&path.0, item)?,
        };
        let order = match (left, right) {
            (Value::String(left), Value::String(right)) => left.cmp(right),
            (Value::Bool(left), Value::Bool(right)) => left.cmp(right),
            _ => left.as_f64()?.partial_cmp(&right.as_f64()?)?,
        };
        Some((with.accepts)(order))
    }
}
