//! The functions of semantic versions.

use super::Argument::{self, Bool, Text};
use super::{Boxed, Opaque, boolean, failure, integer};
use crate::cel::Outcome;
use semver::Version;

pub(super) fn call(name: &str, arguments: &[Argument<'_, '_>]) -> Outcome<Option<Boxed<'static>>> {
    Ok(Some(match (name, arguments) {
        ("semver" | "isSemver", [Text(text), rest @ ..]) => {
            let parsed =
                if matches!(rest, [Bool(true)]) { Version::parse(&normalize(text)) } else { Version::parse(text) };
            if name == "isSemver" {
                return Ok(Some(boolean(parsed.is_ok())));
            }
            Box::new(Opaque::Version(parsed.map_err(|error| failure(name, &error.to_string()))?))
        }
        (".major", [Argument::Opaque(Opaque::Version(version))]) => integer(version.major as i64),
        (".minor", [Argument::Opaque(Opaque::Version(version))]) => integer(version.minor as i64),
        (".patch", [Argument::Opaque(Opaque::Version(version))]) => integer(version.patch as i64),
        _ => return Ok(None),
    }))
}

/// Removes a `v` and leading zeros, and adds the numbers that are missing.
fn normalize(text: &str) -> String {
    let mut parts = ["0"; 3];
    for (part, given) in parts.iter_mut().zip(text.strip_prefix('v').unwrap_or(text).splitn(3, '.')) {
        let zeros = given.as_bytes().windows(2).take_while(|pair| pair[0] == b'0' && pair[1].is_ascii_digit()).count();
        *part = &given[zeros..];
    }
    parts.join(".")
}
