//! The functions of quantities.

use super::Argument::{self, Int, Text};
use super::{Boxed, Opaque, boolean, failure, integer};
use crate::cel::{Outcome, cost};
use crate::quantity::{Parts, canonical};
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
        let written = Parts::split(text);
        let has_places = written.amount()?.has_places();
        // The canonical spelling limits amounts with a binary suffix.
        let nanos = Parts::split(&canonical(text)?).amount()?.scaled(9);
        let nanos = nanos.and_then(|nanos| i128::try_from(nanos).ok()).unwrap_or(i128::MAX);
        Some(Self { nanos: if written.is_negative() { -nanos } else { nanos }, has_places })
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
