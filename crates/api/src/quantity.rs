//! Kubernetes' quantities: "250m" of cpu, "1Gi" of memory or storage. Rounds up as Kubernetes does; never takes negatives.

use crate::text::quoted;
use schema::quantity::{BINARY, DECIMAL, Parts};
use thiserror::Error;

/// Why a text is no quantity.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum QuantityError {
    /// It does not start with a number.
    #[error("invalid quantity {}: expected a number and an optional suffix, such as 250m, 2, 500M or 1Gi", quoted(.text))]
    NoNumber {
        /// The invalid text.
        text: String,
    },
    /// The text after the number is not a known suffix.
    #[error(
        "invalid quantity {}: unknown suffix {}, expected n, u, m, k, M, G, T, P, E, Ki, Mi, Gi, Ti, Pi or Ei",
        quoted(.text),
        quoted(.suffix)
    )]
    UnknownSuffix {
        /// The invalid text.
        text: String,
        /// The text after the number.
        suffix: String,
    },
    /// Less than nothing.
    #[error("invalid quantity {}: must not be negative", quoted(.text))]
    Negative {
        /// The invalid text.
        text: String,
    },
    /// More than can be counted.
    #[error("invalid quantity {}: too large", quoted(.text))]
    TooLarge {
        /// The invalid text.
        text: String,
    },
}

/// Reads an amount of cpu, in thousandths of one.
///
/// # Errors
/// If `text` is no quantity, negative, or too large.
pub fn parse_cpu_milli(text: &str) -> Result<u64, QuantityError> {
    parse(text, 3)
}

/// Reads an amount of memory or storage, in bytes.
///
/// # Errors
/// If `text` is no quantity, negative, or too large.
pub fn parse_bytes(text: &str) -> Result<u64, QuantityError> {
    parse(text, 0)
}

/// Writes an amount of cpu as Kubernetes does: "250m", "2".
#[must_use]
pub fn format_cpu_milli(milli: u64) -> String {
    if milli.is_multiple_of(1000) { (milli / 1000).to_string() } else { format!("{milli}m") }
}

/// Writes an amount of memory or storage with the suffix that makes it shortest and loses nothing: "1Gi", "500M", "1500".
#[must_use]
pub fn format_bytes(bytes: u64) -> String {
    if bytes == 0 {
        return "0".to_owned();
    }
    let with_largest_suffix = |base: u64, suffixes: &[&str]| {
        let mut number = bytes;
        let mut power = 0;
        while number.is_multiple_of(base) {
            number /= base;
            power += 1;
        }
        // 64 bits hold at most six powers of either base.
        format!("{number}{}", suffixes[power])
    };
    let binary = with_largest_suffix(1024, &BINARY);
    let decimal = with_largest_suffix(1000, &DECIMAL[3..]);
    if bytes.is_multiple_of(1024) && binary.len() <= decimal.len() { binary } else { decimal }
}

/// Reads a quantity, times ten to the power of `scale`.
fn parse(text: &str, scale: u8) -> Result<u64, QuantityError> {
    let parts = Parts::split(text);
    if parts.is_negative() {
        return Err(QuantityError::Negative { text: text.to_owned() });
    }
    if !parts.has_digits() || parts.suffix.starts_with('.') {
        return Err(QuantityError::NoNumber { text: text.to_owned() });
    }
    let Some(amount) = parts.amount() else {
        return Err(QuantityError::UnknownSuffix { text: text.to_owned(), suffix: parts.suffix.to_owned() });
    };
    let value = amount.scaled(scale).and_then(|value| u64::try_from(value).ok());
    value.ok_or_else(|| QuantityError::TooLarge { text: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn cpu_is_read_in_thousandths_and_rounded_up() {
        let table = [
            ("2", 2000),
            ("250m", 250),
            ("0.5", 500),
            (".5", 500),
            ("1.", 1000),
            ("+1", 1000),
            ("1k", 1_000_000),
            ("1e2", 100_000),
            ("1E-1", 100),
            ("100u", 1),
            ("1n", 1),
            ("0", 0),
            ("0m", 0),
            ("00.10", 100),
            ("1.0005", 1001),
            ("1e-999", 1),
            ("1.00000000000000000000000000000000", 1000),
            ("0.33333333333333333333333333333333", 334),
            ("0.00000000000000000000000000000000000001", 1),
            ("1000000000000000000000000n", 1_000_000_000_000_000_000),
        ];
        for (text, milli) in table {
            assert_eq!(parse_cpu_milli(text), Ok(milli), "{text}");
        }
    }

    #[test]
    fn bytes_are_read_with_every_suffix() {
        let table = [
            ("1Gi", 1 << 30),
            ("1.5Gi", 3 << 29),
            ("128Mi", 128 << 20),
            ("4Ki", 4096),
            ("1Ti", 1 << 40),
            ("1Pi", 1 << 50),
            ("1Ei", 1 << 60),
            ("500M", 500_000_000),
            ("1k", 1000),
            ("1E", 10_u64.pow(18)),
            ("1E3", 1000),
            ("1500m", 2),
            ("1073741824", 1 << 30),
            ("0", 0),
            ("0e99", 0),
            ("0.33333333333333333333333333333333Ei", 384_307_168_202_282_326),
            ("15.5Ei", 31 << 59),
        ];
        for (text, bytes) in table {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn what_is_no_quantity_is_refused_with_the_reason() {
        for text in ["", "Gi", "one", ".", "1.2.3", " 1"] {
            assert_eq!(parse_bytes(text), Err(QuantityError::NoNumber { text: text.into() }), "{text}");
        }
        for (text, suffix) in [("1GB", "GB"), ("1gi", "gi"), ("1 Gi", " Gi"), ("1e", "e"), ("1K", "K"), ("5-", "-")] {
            let expected = QuantityError::UnknownSuffix { text: text.into(), suffix: suffix.into() };
            assert_eq!(parse_bytes(text), Err(expected), "{text}");
        }
        for text in ["16Ei", "1e20", "99999999999999999999999999", "1e999"] {
            assert_eq!(parse_bytes(text), Err(QuantityError::TooLarge { text: text.into() }), "{text}");
        }
        assert_eq!(parse_bytes("-1"), Err(QuantityError::Negative { text: "-1".into() }));
    }

    #[test]
    fn amounts_are_written_in_their_shortest_exact_form() {
        let table = [
            (0, "0"),
            (1, "1"),
            (1000, "1k"),
            (1024, "1Ki"),
            (1 << 30, "1Gi"),
            (3 << 29, "1536Mi"),
            (500_000_000, "500M"),
            (128_000, "128k"),
            (1_500, "1500"),
            (u64::MAX, "18446744073709551615"),
        ];
        for (bytes, text) in table {
            assert_eq!(format_bytes(bytes), text);
        }
        for (milli, text) in [(0, "0"), (250, "250m"), (1000, "1"), (1500, "1500m")] {
            assert_eq!(format_cpu_milli(milli), text);
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_back(amount: u64) {
            prop_assert_eq!(parse_bytes(&format_bytes(amount)), Ok(amount));
            prop_assert_eq!(parse_cpu_milli(&format_cpu_milli(amount)), Ok(amount));
        }

        #[test]
        fn no_text_makes_it_panic(text in "[-+0-9.eEKMGTPimnu]{0,60}") {
            let _ = parse_bytes(&text);
        }
    }
}
