//! The functions of named formats.

use super::Argument::{self, Text};
use super::{Boxed, Opaque, list, optional, string};
use crate::cel::{Outcome, cost};
use crate::custom::format::Format;

pub(super) fn call(name: &str, arguments: &[Argument<'_, '_>]) -> Outcome<Option<Boxed<'static>>> {
    Ok(match (name, arguments) {
        ("format.named", [Text(name)]) => Some(optional(find(name))),
        (".validate", [Argument::Opaque(Opaque::Format(format)), Text(text)]) => {
            cost::spend(2 * text.len())?;
            let faults = || list(vec![string(format!("must have the format {}", format.name))]);
            Some(optional((!(format.accepts)(text)).then(faults)))
        }
        (_, []) => name.strip_prefix("format.").and_then(find),
        _ => None,
    })
}

fn find(name: &str) -> Option<Boxed<'static>> {
    Some(Box::new(Opaque::Format(Format::find_for_rules(name)?)))
}
