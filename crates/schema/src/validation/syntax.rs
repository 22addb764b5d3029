//! The forms of names, addresses, percentages and quantities.

use super::field::Field;
use crate::quantity::Parts;
use serde_json::Value;
use std::net::IpAddr;
use std::ops::RangeInclusive;

/// A form of text, and the sentence that describes it.
#[derive(Clone, Copy, Debug)]
pub struct Syntax {
    pub accepts: fn(&str) -> bool,
    pub rule: &'static str,
}

pub(super) const PORTS: RangeInclusive<i64> = 1..=65_535;
pub(super) const POSITIVE: RangeInclusive<i64> = 1..=i32::MAX as i64;
pub(super) const PROTOCOLS: &[&str] = &["SCTP", "TCP", "UDP"];

pub const LABEL: Syntax = Syntax {
    accepts: is_label,
    rule: "must be an RFC 1123 label: at most 63 lowercase letters, digits and '-', with no '-' at either end",
};
pub(super) const SERVICE_NAME: Syntax = Syntax {
    accepts: |text| is_label(text) && text.starts_with(|first: char| first.is_ascii_lowercase()),
    rule: "must be an RFC 1035 label: at most 63 lowercase letters, digits and '-', with a letter first and no '-' last",
};
pub(super) const KIND: Syntax = Syntax {
    accepts: |text| (SERVICE_NAME.accepts)(&text.to_ascii_lowercase()),
    rule: "must be at most 63 letters, digits and '-', with a letter first and no '-' last",
};
pub const SUBDOMAIN: Syntax = Syntax {
    accepts: is_subdomain,
    rule: "must be an RFC 1123 subdomain: at most 253 characters, in parts of lowercase letters, digits and inner '-' joined by '.'",
};
/// The beginning of a generated name, which may end in a dash.
pub(super) const NAME_PREFIX: Syntax = Syntax {
    accepts: |text| (SUBDOMAIN.accepts)(text) || (text.ends_with('-') && (SUBDOMAIN.accepts)(&format!("{text}a"))),
    rule: SUBDOMAIN.rule,
};
pub(super) const HOST: Syntax = Syntax {
    accepts: |text| is_subdomain(text.strip_prefix("*.").unwrap_or(text)),
    rule: "must be a lowercase DNS name, which may begin with \"*.\"",
};
pub(super) const DRIVER_NAME: Syntax = Syntax {
    accepts: |text| text.len() <= 63 && is_subdomain(&text.to_ascii_lowercase()),
    rule: "must be a DNS name of at most 63 characters",
};
pub(super) const PATH_SEGMENT: Syntax = Syntax {
    accepts: |text| text != "." && text != ".." && !text.contains(['/', '%']),
    rule: "must not be \".\" or \"..\", or contain '/' or '%'",
};
const QUALIFIED_RULE: &str = "must be a name of at most 63 letters, digits, '-', '_' and '.' with a letter or digit at each end, after an \
                              optional DNS subdomain and '/'";
pub const QUALIFIED: Syntax = Syntax { accepts: is_qualified, rule: QUALIFIED_RULE };
pub const QUALIFIED_ANY_CASE: Syntax =
    Syntax { accepts: |text| is_qualified(&text.to_ascii_lowercase()), rule: QUALIFIED_RULE };
pub const LABEL_VALUE: Syntax = Syntax {
    accepts: |text| text.is_empty() || is_word(text),
    rule: "must be empty, or at most 63 letters, digits, '-', '_' and '.' with a letter or digit at each end",
};
pub const DATA_KEY: Syntax = Syntax {
    accepts: |text| {
        (1..=253).contains(&text.len()) && text.bytes().all(is_word_byte) && text != "." && !text.starts_with("..")
    },
    rule: "must be at most 253 letters, digits, '-', '_' and '.', and must not be \".\" or begin with \"..\"",
};
pub(super) const PORT_NAME: Syntax = Syntax {
    accepts: |text| {
        text.len() <= 15 && is_label(text) && !text.contains("--") && text.bytes().any(|byte| byte.is_ascii_lowercase())
    },
    rule: "must be at most 15 lowercase letters, digits and single inner '-', with at least one letter",
};
pub(super) const VARIABLE_NAME: Syntax = Syntax {
    accepts: |text| text.bytes().all(|byte| (b' '..=b'~').contains(&byte) && byte != b'='),
    rule: "must be printable ASCII without '='",
};
pub(super) const RELATIVE_PATH: Syntax = Syntax {
    accepts: |text| !text.starts_with('/') && text.split('/').all(|part| part != ".."),
    rule: "must be a relative path without \"..\"",
};
pub(super) const IP: Syntax = Syntax { accepts: |text| text.parse::<IpAddr>().is_ok(), rule: "must be an IP address" };
/// The older fields of Kubernetes also take an IPv4 address with leading zeros.
pub(super) const LEGACY_IP: Syntax = Syntax {
    accepts: |text| {
        let is_octet = |part: &str| !part.starts_with('+') && part.parse::<u8>().is_ok();
        (IP.accepts)(text) || (text.split('.').count() == 4 && text.split('.').all(is_octet))
    },
    rule: IP.rule,
};
pub(super) const CIDR: Syntax =
    Syntax { accepts: |text| network(text).is_some(), rule: "must be a network in CIDR notation, such as 10.0.0.0/8" };

fn is_dns_part(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    !text.is_empty() && text.bytes().all(is_allowed) && !text.starts_with('-') && !text.ends_with('-')
}

fn is_label(text: &str) -> bool {
    text.len() <= 63 && is_dns_part(text)
}

fn is_subdomain(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_dns_part)
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)
}

fn is_word(text: &str) -> bool {
    let is_end = |character: char| character.is_ascii_alphanumeric();
    text.len() <= 63 && text.bytes().all(is_word_byte) && text.starts_with(is_end) && text.ends_with(is_end)
}

fn is_qualified(text: &str) -> bool {
    text.split_once('/').map_or_else(|| is_word(text), |(prefix, name)| is_subdomain(prefix) && is_word(name))
}

/// The first and last address of a network in CIDR notation. IPv4 addresses are mapped into IPv6.
pub(super) fn network(text: &str) -> Option<RangeInclusive<u128>> {
    let (address, length) = text.split_once('/')?;
    let (address, width) = match address.parse().ok()? {
        IpAddr::V4(address) => (address.to_ipv6_mapped(), 32u32),
        IpAddr::V6(address) => (address, 128),
    };
    let host_bits = width.checked_sub(length.parse().ok()?)?;
    let hosts = u128::MAX.checked_shr(128 - host_bits).unwrap_or(0);
    Some(address.to_bits() & !hosts..=address.to_bits() | hosts)
}

/// The approximate value of a quantity, which is exact enough for signs and comparisons.
pub(super) fn amount(quantity: &Value) -> Option<f64> {
    Parts::split(quantity.as_str()?).to_f64()
}

/// Whether both quantities are present and the first is greater.
pub(super) fn exceeds(first: &Value, second: &Value) -> bool {
    amount(first).zip(amount(second)).is_some_and(|(first, second)| first > second)
}

pub(super) fn check_positive(quantity: &Field<'_>) {
    if amount(quantity.value).is_some_and(|amount| amount <= 0.0) {
        quantity.invalid("must be greater than zero");
    }
}

/// Checks that no quantity of a map is negative.
pub(super) fn check_amounts(map: &Field<'_>) {
    for (name, _) in map.entries().filter(|(_, quantity)| amount(quantity).is_some_and(|amount| amount < 0.0)) {
        map.key(name).invalid("must not be negative");
    }
}

pub(super) fn percentage(value: &Value) -> Option<u64> {
    let digits = value.as_str()?.strip_suffix('%')?;
    digits.parse().ok().filter(|_| !digits.starts_with('+'))
}

/// Checks a count of pods that may be a percentage.
pub(super) fn check_count(count: &Field<'_>) {
    if !count.value.is_string() {
        count.at_least(0);
    } else if percentage(count.value).is_none() {
        count.invalid("must be a whole number or a percentage, such as \"25%\"");
    }
}

/// Checks a count of pods that may be a percentage of at most 100.
pub(super) fn check_share(share: &Field<'_>) {
    check_count(share);
    if percentage(share.value).is_some_and(|percent| percent > 100) {
        share.invalid("must not exceed 100%");
    }
}

/// Checks a port that is given by number or by name.
pub(super) fn check_port(port: &Field<'_>) {
    if port.value.is_string() { port.is(PORT_NAME) } else { port.within_even_if_absent(PORTS) }
}
