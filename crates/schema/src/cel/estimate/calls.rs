//! The cost of each function, and the size of its result. An argument of a dynamic type counts as its costliest overload.

use super::path::Step;
use super::sizes::CHARACTER_BYTES_MAX;
use super::{Estimate, Members, UNBOUNDED};
use crate::cel::types::Type;
use cel::common::ast::{Expr, LiteralValue};

/// The length that is assumed for the pattern of a named format.
const FORMAT_PATTERN_LENGTH: u64 = 128;

pub(super) struct Argument<'a> {
    pub(super) expression: &'a Expr,
    pub(super) value_type: Type<'a>,
    pub(super) size: u64,
    /// The size of the elements of a list, according to the schema.
    pub(super) element_size: u64,
    pub(super) estimate: Estimate<'a>,
}

impl Argument<'_> {
    fn is(&self, name: &str) -> bool {
        matches!(self.value_type, Type::Simple(own) if own == name)
    }

    fn may_be(&self, name: &str) -> bool {
        self.is(name) || matches!(self.value_type, Type::Dynamic)
    }

    fn may_be_text(&self) -> bool {
        self.may_be("string") || self.is("bytes")
    }

    fn may_be_list(&self) -> bool {
        matches!(self.value_type, Type::List(_) | Type::Dynamic)
    }
}

/// Estimates a call, without the cost of its arguments. Names are spelled as in `signatures.txt`.
pub(super) fn estimate<'a>(name: &str, arguments: &[Argument<'a>]) -> Estimate<'a> {
    let mut estimate = Estimate::new(cost(name, arguments), result_size(name, arguments));
    match (name, arguments) {
        ("dyn", [value]) => estimate.members = value.estimate.members,
        ("_+_" | "_?_:_", [.., left, right]) => {
            if let (Some(left), Some(right)) = (left.estimate.members, right.estimate.members) {
                estimate.members = Some(Members { key: left.key.max(right.key), value: left.value.max(right.value) });
            }
        }
        ("_[_]", [container, _]) if !matches!(container.value_type, Type::Optional(_)) => {
            estimate.size = container.estimate.members.map(|members| members.value);
            estimate.path = container.estimate.path.join(Step::Member);
        }
        _ => {}
    }
    estimate
}

fn cost(name: &str, arguments: &[Argument<'_>]) -> u64 {
    let are_texts = arguments.iter().all(Argument::may_be_text);
    match (name, arguments) {
        ("_&&_" | "_||_" | "_?_:_", _) => 0,
        ("_==_", [left, _]) if matches!(left.value_type, Type::Simple("ip" | "cidr" | "quantity" | "semver")) => 1,
        ("_==_", [left, _]) if left.is("format") => 7,
        ("_==_", [left, right]) if left.is("url") => scan(right.estimate.size.unwrap_or(1)),
        ("_==_" | "_!=_", [left, right]) => scan(left.size.min(right.size)),
        ("_<_" | "_<=_" | "_>_" | "_>=_", [left, right]) if are_texts => scan(left.size.min(right.size)),
        ("_+_", [left, right]) if are_texts => scan(left.size.saturating_add(right.size)),
        ("@in", [_, list]) if list.may_be_list() => list.size,
        ("bytes", [text]) if text.may_be("string") => scan(text.size),
        ("string", [bytes]) if bytes.may_be("bytes") => scan(bytes.size),
        (".startsWith" | ".endsWith", [_, text])
        | (".lowerAscii" | ".upperAscii" | ".substring" | ".trim" | ".format", [text, ..])
        | ("strings.quote" | "url" | "ip" | "isIP" | "cidr" | "isCIDR", [text])
        | ("quantity" | "isQuantity" | "semver" | "isSemver", [text, ..]) => scan(text.size),
        (".replace" | ".split" | "ip.isCanonical", [text, ..]) => scan(text.size.saturating_mul(2)),
        (".contains", [text, part]) => scan(text.size).saturating_mul(scan(part.size)),
        (".matches" | ".find" | ".findAll", [text, pattern, ..]) => search(text.size.saturating_add(1), pattern.size),
        (".validate", [_, text]) => search(text.size, FORMAT_PATTERN_LENGTH),
        (".join", [list, separator @ ..]) => scan(joined_size(list, separator.first())),
        (".isSorted" | ".sum" | ".min" | ".max" | ".indexOf" | ".lastIndexOf", [receiver, ..]) => traverse(receiver),
        ("sets.contains" | "sets.intersects" | "sets.equivalent", [left, right]) => {
            let directions = if name == "sets.equivalent" { 2 } else { 1 };
            left.size.saturating_mul(right.size).saturating_mul(directions).saturating_add(1)
        }
        (".containsIP" | ".containsCIDR", [_, other]) => {
            let comparison = if name == ".containsIP" { 4 } else { 7 };
            comparison + if other.may_be("string") { scan(other.size) } else { 0 }
        }
        _ => 1,
    }
}

fn result_size(name: &str, arguments: &[Argument<'_>]) -> Option<u64> {
    let are_sequences = arguments.iter().all(|argument| argument.may_be_text() || argument.may_be_list());
    Some(match (name, arguments) {
        ("dyn", [value]) => value.estimate.size?,
        ("_?_:_", [_, yes, no]) => yes.size.max(no.size),
        ("_+_", [left, right]) if are_sequences => left.size.saturating_add(right.size),
        ("bytes", [text]) if text.may_be("string") => text.size.saturating_mul(CHARACTER_BYTES_MAX),
        ("string", [bytes]) if bytes.may_be("bytes") => bytes.size,
        // Kubernetes overflows here, which makes the quotation of an unbounded text empty.
        ("strings.quote", [text]) => text.size.wrapping_mul(2).wrapping_add(2),
        (".split", [_, _, Argument { expression: Expr::Literal(LiteralValue::Int(limit)), .. }]) => {
            u64::try_from(*limit.inner()).unwrap_or(UNBOUNDED)
        }
        (".lowerAscii" | ".upperAscii" | ".substring" | ".trim" | ".split" | ".find" | ".findAll", [text, ..])
        | ("url", [text]) => text.size,
        (".replace", [text, old, new, ..]) => replaced_size(text.size, old, new.size),
        (".join", [list, separator @ ..]) => joined_size(list, separator.first()),
        _ => return None,
    })
}

/// The cost of reading a text once.
fn scan(bytes: u64) -> u64 {
    bytes.div_ceil(10)
}

/// The cost of matching a text with a regular expression.
fn search(bytes: u64, pattern_length: u64) -> u64 {
    scan(bytes).saturating_mul(pattern_length.div_ceil(4))
}

/// The cost of comparing each element of a list, or of searching a text.
fn traverse(receiver: &Argument<'_>) -> u64 {
    let Type::List(element) = &receiver.value_type else { return scan(receiver.size) };
    let of_text = if matches!(**element, Type::Simple("string" | "bytes")) { scan(receiver.element_size) } else { 0 };
    receiver.size.saturating_mul(1 + of_text)
}

fn joined_size(list: &Argument<'_>, separator: Option<&Argument<'_>>) -> u64 {
    let element = if matches!(list.value_type, Type::List(_)) { list.element_size } else { 0 };
    let separators = separator.map_or(0, |separator| separator.size.saturating_mul(list.size.saturating_sub(1)));
    list.size.saturating_mul(element).saturating_add(separators)
}

fn replaced_size(text: u64, old: &Argument<'_>, new: u64) -> u64 {
    // A field can be empty. The shortest value of a computed text is not tracked, so the longest keeps the estimate low.
    let shortest = if matches!(old.expression, Expr::Ident(_) | Expr::Select(_)) { 0 } else { old.size };
    if shortest == 0 {
        text.saturating_add(1).saturating_mul(new).saturating_add(text)
    } else if new > shortest {
        text.div_ceil(shortest).saturating_mul(new)
    } else {
        text
    }
}
