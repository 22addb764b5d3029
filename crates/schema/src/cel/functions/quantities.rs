//! The functions of quantities.

use super::Argument::{self, Int, Text};
use super::{Boxed, Opaque, boolean, failure, integer};
use crate::cel::{Outcome, cost};
use crate::quantity::canonical;
use cel::common::types::CelDouble;

const ONE: i128 = 1_000_000_000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Quantity {
    /// The amount in billionths. It saturates at about 10²⁹.
    pub(super) nanos: i128,
    /// Whether it is written with decimal places. Then it is no integer in Kubernetes, even as `1000m`.
    has_places: bool,
}

pub(super) fn call(name: &str, arguments: &[Argument<'_, '_>]) -> Outcome<Option<Boxed<'static>>> {
    let result = match (name, arguments) {
        ("quantity" | "isQuantity", [Text(text)]) => {
            cost::spend(cost::ELEMENT + text.len())?;
            let parsed = Quantity::parse(text);
            if name == "isQuantity" {
                return Ok(Some(boolean(parsed.is_some())));
            }
            parsed.ok_or_else(|| failure(name, "expected a quantity such as 1.5Gi"))?
        }
        (".add" | ".sub", [Argument::Opaque(Opaque::Quantity(left)), right]) => {
            let right = match right {
                Argument::Opaque(Opaque::Quantity(right)) => *right,
                Int(number) => Quantity { nanos: i128::from(*number) * ONE, has_places: false },
                _ => return Ok(None),
            };
            let change = if name == ".add" { right.nanos } else { right.nanos.saturating_neg() };
            Quantity { nanos: left.nanos.saturating_add(change), has_places: left.has_places || right.has_places }
        }
        (_, [Argument::Opaque(Opaque::Quantity(quantity))]) => return quantity.property(name),
        _ => return Ok(None),
    };
    Ok(Some(Box::new(Opaque::Quantity(result))))
}

impl Quantity {
    fn parse(text: &str) -> Option<Self> {
        let written = Parts::of(text)?;
        // The canonical spelling is rounded to billionths.
        let Parts { digits, exponent } = Parts::of(&canonical(text)?)?;
        let amount = digits.saturating_mul(10_i128.saturating_pow((exponent + 9).try_into().ok()?));
        Some(Self { nanos: if text.starts_with('-') { -amount } else { amount }, has_places: written.exponent < 0 })
    }

    fn property(self, name: &str) -> Outcome<Option<Boxed<'static>>> {
        let whole = if self.has_places { None } else { i64::try_from(self.nanos / ONE).ok() };
        Ok(Some(match name {
            "sign" => integer(self.nanos.signum() as i64),
            ".isInteger" => boolean(whole.is_some()),
            ".asInteger" => integer(whole.ok_or_else(|| failure(name, "the quantity is not an integer"))?),
            ".asApproximateFloat" => Box::new(CelDouble::from(self.nanos as f64 / ONE as f64)),
            _ => return Ok(None),
        }))
    }
}

/// The number `digits` × 10^`exponent`.
struct Parts {
    digits: i128,
    exponent: i64,
}

impl Parts {
    fn of(text: &str) -> Option<Self> {
        let suffix = text.trim_start_matches(|char| matches!(char, '+' | '-' | '.' | '0'..='9'));
        let number = text.strip_suffix(suffix)?;
        let digits = number.chars().filter_map(|char| char.to_digit(10));
        let digits = digits.fold(0_i128, |sum, digit| sum.saturating_mul(10).saturating_add(digit.into()));
        let places = number.split_once('.').map_or(0, |(_, fraction)| fraction.len() as i64);
        if let Some(index) = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].iter().position(|unit| *unit == suffix) {
            return Some(Self { digits: digits.saturating_mul(1024 << (10 * index)), exponent: -places });
        }
        let exponent = match ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"].iter().position(|unit| *unit == suffix) {
            Some(index) => 3 * index as i64 - 9,
            None => suffix.strip_prefix(['e', 'E'])?.parse::<i32>().ok()?.into(),
        };
        Some(Self { digits, exponent: exponent - places })
    }
}
