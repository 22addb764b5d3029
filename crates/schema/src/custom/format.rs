//! The formats of texts that Kubernetes checks. It ignores all others, and those of numbers.

use crate::scalar;
use jiff::civil::Date;
use regex_automata::meta::Regex;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::LazyLock;

/// The keyword `format`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Format {
    pub(crate) name: &'static str,
    pub(crate) accepts: Accepts,
}

/// Whether the whole text matches an expression, which is compiled once.
macro_rules! is_match {
    ($text:expr, $expression:expr) => {{
        static REGEX: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(concat!("^(?:", $expression, ")$")).expect("invariant: the expression is valid")
        });
        REGEX.is_match($text)
    }};
}

type Accepts = fn(&str) -> bool;

const FORMATS: [(&str, Accepts); 23] = [
    ("bsonobjectid", |text| is_match!(text, "[[:xdigit:]]{24}")),
    ("byte", |text| !text.is_empty() && !text.contains(['\r', '\n']) && scalar::bytes(&text.into()).is_some()),
    ("cidr", is_cidr),
    ("creditcard", is_card_number),
    ("date", is_date),
    ("date-time", is_date_time),
    ("duration", is_duration),
    ("email", is_email),
    ("hexcolor", |text| is_match!(text, "#?(?:[[:xdigit:]]{3}){1,2}")),
    ("hostname", is_host_name),
    ("ipv4", |text| ipv4(text).is_some() || text.contains('.') && text.parse::<Ipv6Addr>().is_ok()),
    ("ipv6", |text| text.parse::<Ipv6Addr>().is_ok()),
    ("isbn", |text| is_isbn10(text) || is_isbn13(text)),
    ("isbn10", is_isbn10),
    ("isbn13", is_isbn13),
    ("mac", is_mac),
    ("rgbcolor", is_rgb_color),
    ("ssn", |text| is_match!(text, "[0-9]{3}[- ][0-9]{2}[- ][0-9]{4}")),
    ("uri", is_uri),
    ("uuid", |text| uuid(text).is_some()),
    ("uuid3", |text| uuid(text).is_some_and(|(version, _)| version == b'3')),
    ("uuid4", |text| uuid(text) == Some((b'4', true))),
    ("uuid5", |text| uuid(text) == Some((b'5', true))),
];

impl Format {
    /// The format with this name. Dashes in a name do not count.
    pub(crate) fn find(name: &str) -> Option<Self> {
        let letters = |name: &'static str| name.chars().filter(|char| *char != '-');
        let wanted = name.replace('-', "");
        let (name, accepts) = FORMATS.into_iter().find(|(name, _)| letters(name).eq(wanted.chars()))?;
        Some(Self { name, accepts })
    }
}

/// Unlike the standard library, this accepts leading zeros.
fn ipv4(text: &str) -> Option<Ipv4Addr> {
    let octets = text.split('.').map(|part| part.parse().ok().filter(|_| !part.starts_with('+')));
    Some(<[u8; 4]>::try_from(octets.collect::<Option<Vec<u8>>>()?).ok()?.into())
}

fn is_cidr(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    let Some(address) = ipv4(address).map(IpAddr::V4).or_else(|| address.parse().ok()) else { return false };
    let width = if address.is_ipv4() { 32 } else { 128 };
    !length.starts_with('+') && length.parse::<u8>().is_ok_and(|length| length <= width)
}

fn is_mac(text: &str) -> bool {
    [(':', 2), ('-', 2), ('.', 4)].into_iter().any(|(separator, digits)| {
        let is_group = |group: &str| group.len() == digits && group.bytes().all(|byte| byte.is_ascii_hexdigit());
        text.split(separator).all(is_group) && [12, 16, 40].contains(&(text.split(separator).count() * digits))
    })
}

fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| label.len() <= 63 && is_match!(label, r"[0-9\pL\pS](?:[-0-9\pL\pS]*[0-9\pL\pS])?");
    let has_domain =
        text.rsplit_once('.').is_none_or(|(_, top)| top.len() >= 2 && top.chars().all(char::is_alphabetic));
    text.len() <= 255 && text.split('.').all(is_label) && has_domain
}

/// An absolute URI, or an absolute path.
pub(crate) fn is_uri(text: &str) -> bool {
    let before_query = text.split('?').next().unwrap_or_default();
    let authority = before_query.split_once("://").and_then(|(_, rest)| rest.split('/').next()).unwrap_or_default();
    let host = authority.rsplit('@').next().unwrap_or_default();
    !text.contains(|char: char| char.is_ascii_control())
        && is_match!(before_query, r"\*|(?:/|[A-Za-z][-+.0-9A-Za-z]*:)(?:[^%]|%[[:xdigit:]]{2})*")
        && is_match!(host, r"(?:\[[^\]]*\]|[^ :\[\\^`{|}#]*)(?::[0-9]*)?")
}

/// An address, alone or in angle brackets after a name.
fn is_email(text: &str) -> bool {
    let text = text.trim();
    let address = text.strip_suffix('>').and_then(|text| text.rsplit_once('<')).map_or(text, |(_, address)| address);
    let is_atoms = |text: &str| text.split('.').all(|atom| is_match!(atom, r#"[^\x00-\x20\x7f()<>\[\]:;@\\,"]+"#));
    address.rsplit_once('@').is_some_and(|(local, domain)| {
        (is_atoms(local) || is_match!(local, r#""(?:[^"\\]|\\.)+""#)) && is_atoms(domain)
    })
}

fn is_date(text: &str) -> bool {
    is_match!(text, "[0-9]{4}-[0-9]{2}-[0-9]{2}") && text.parse::<Date>().is_ok()
}

fn is_date_time(text: &str) -> bool {
    text.split_once(['T', 't']).is_some_and(|(date, time)| {
        is_date(date)
            && is_match!(time, r"(?:[01][0-9]|2[0-3])(?::[0-5][0-9]){2}(?:.[0-9]+)?(?:[Zz]|[-+][0-9]{2}:[0-9]{2})")
    })
}

/// A duration such as `1h30m`.
pub(crate) fn is_go_duration(text: &str) -> bool {
    is_match!(text, r"[-+]?(?:0|(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[nuµμm]?s|m|h))+)")
}

/// A duration of Go, or any text with a number before a unit, such as `3 days`.
fn is_duration(text: &str) -> bool {
    is_go_duration(text)
        || is_match!(
            text,
            "(?is).*[0-9][[:space:]]*(?:(?:[nuµm]?s|m|hr?|d|wk?)(?:[^a-zµ].*)?|(?:nano|micro|milli|sec|min|hour|day|week).*)"
        )
}

fn is_rgb_color(text: &str) -> bool {
    let is_byte = |part: &str| part.trim().parse::<u8>().is_ok_and(|byte| byte.to_string() == part.trim());
    let parts = text.strip_prefix("rgb(").and_then(|text| text.strip_suffix(')'));
    parts.is_some_and(|parts| parts.split(',').count() == 3 && parts.split(',').all(is_byte))
}

/// The digit of the version, and whether the variant is that of RFC 4122.
fn uuid(text: &str) -> Option<(u8, bool)> {
    is_match!(text, "[[:xdigit:]]{8}(?:-?[[:xdigit:]]{4}){3}-?[[:xdigit:]]{12}").then(|| {
        let digits = text.replace('-', "").into_bytes();
        (digits[12], b"89abAB".contains(&digits[16]))
    })
}

/// The sum of the characters as digits, each with the weight of its position. `X` is ten.
fn checksum(digits: &str, weight: fn(u32) -> u32) -> u32 {
    digits.chars().zip(0..).map(|(digit, position)| digit.to_digit(10).unwrap_or(10) * weight(position)).sum()
}

fn is_isbn10(text: &str) -> bool {
    let digits = text.replace([' ', '-'], "");
    is_match!(&digits, "[0-9]{9}[0-9X]") && checksum(&digits, |position| position + 1).is_multiple_of(11)
}

fn is_isbn13(text: &str) -> bool {
    let digits = text.replace([' ', '-'], "");
    is_match!(&digits, "[0-9]{13}") && checksum(&digits, |position| 1 + position % 2 * 2).is_multiple_of(10)
}

/// Checks the length and the Luhn sum, but not the issuer.
fn is_card_number(text: &str) -> bool {
    let digits: Vec<u32> = text.chars().rev().filter_map(|char| char.to_digit(10)).collect();
    let terms = digits.iter().zip([1, 2].into_iter().cycle()).map(|(digit, weight)| digit * weight);
    (13..=16).contains(&digits.len()) && terms.map(|term| term / 10 + term % 10).sum::<u32>().is_multiple_of(10)
}
