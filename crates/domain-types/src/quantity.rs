//! The parser of quantities, their values and their canonical spelling. It works on decimal digits, so the time does not depend
//! on the exponent.

/// The suffixes for 10⁻⁹, 10⁻⁶ and so on.
pub const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
/// The suffixes for the powers of 1024.
pub const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
/// Smaller parts are rounded up.
const EXPONENT_MIN: i64 = -9;
/// How many digits always fit into 64 bits.
const DIGITS_MAX: usize = 18;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Suffix {
    /// A power of 10, as a letter.
    Decimal(i64),
    /// A power of 10, as `e3`.
    Exponent(i64),
    /// A power of 1024.
    Binary(usize),
}

impl Suffix {
    fn parse(text: &str) -> Option<Self> {
        if let Some((exponent, _)) = (EXPONENT_MIN..).step_by(3).zip(DECIMAL).find(|(_, own)| *own == text) {
            return Some(Self::Decimal(exponent));
        }
        if let Some(power) = BINARY.iter().position(|own| *own == text) {
            return Some(Self::Binary(power));
        }
        Some(Self::Exponent(text.strip_prefix(['e', 'E'])?.parse::<i32>().ok()?.into()))
    }
}

/// The text of a quantity, split into its parts. Callers differ in which parts they require.
#[derive(Clone, Copy, Debug)]
pub struct Parts<'a> {
    /// The sign, the digits and the point.
    number: &'a str,
    whole: &'a str,
    fraction: &'a str,
    /// All text after the number.
    pub suffix: &'a str,
}

impl<'a> Parts<'a> {
    pub fn split(text: &'a str) -> Self {
        let (whole, rest) = split_digits(text.strip_prefix(['+', '-']).unwrap_or(text));
        let (fraction, suffix) = rest.strip_prefix('.').map_or(("", rest), split_digits);
        Self { number: &text[..text.len() - suffix.len()], whole, fraction, suffix }
    }

    pub fn is_negative(&self) -> bool {
        self.number.starts_with('-')
    }

    pub const fn has_digits(&self) -> bool {
        !self.whole.is_empty() || !self.fraction.is_empty()
    }

    /// The exact absolute value, or `None` if the suffix is unknown. A missing number counts as 0.
    pub fn amount(&self) -> Option<Amount> {
        let digits = self.whole.trim_start_matches('0').bytes().chain(self.fraction.bytes());
        let digits = digits.rev().map(|digit| digit - b'0').collect();
        let mut amount = Amount { digits, exponent: -i64::try_from(self.fraction.len()).ok()? };
        match Suffix::parse(self.suffix)? {
            Suffix::Decimal(exponent) | Suffix::Exponent(exponent) => amount.exponent += exponent,
            Suffix::Binary(power) => (0..power).for_each(|_| amount.multiply_add(1024, 0)),
        }
        Some(amount)
    }

    /// The approximate value, or `None` if the number is missing or the suffix is unknown.
    pub fn to_f64(self) -> Option<f64> {
        let factor = match Suffix::parse(self.suffix)? {
            Suffix::Exponent(exponent) => return format!("{}e{exponent}", self.number).parse().ok(),
            Suffix::Decimal(exponent) => 1000_f64.powi((exponent / 3).try_into().ok()?),
            Suffix::Binary(power) => 1024_f64.powi(power.try_into().ok()?),
        };
        Some(self.number.parse::<f64>().ok()? * factor)
    }
}

/// The spelling that Kubernetes gives a quantity, or nothing if the text is none.
pub fn canonical(text: &str) -> Option<String> {
    let text = Some(text.trim()).filter(|text| !text.is_empty())?;
    let parts = Parts::split(text);
    let suffix = Suffix::parse(parts.suffix)?;
    // A missing number counts as 0, except with these suffixes.
    if !parts.has_digits() && matches!(suffix, Suffix::Binary(5..) | Suffix::Exponent(..EXPONENT_MIN)) {
        return None;
    }
    let whole = parts.whole.trim_start_matches('0');
    let mut amount = parts.amount()?;
    if keeps_spelling(whole, &amount, suffix) {
        return Some(text.to_owned());
    }
    amount.round(EXPONENT_MIN);
    if amount.digits.is_empty() {
        return Some("0".to_owned());
    }
    let sign = if parts.is_negative() { "-" } else { "" };
    let spelled = match suffix {
        Suffix::Binary(_) => amount.binary().unwrap_or_else(|| amount.decimal(true)),
        Suffix::Decimal(_) => amount.decimal(true),
        Suffix::Exponent(_) => amount.decimal(false),
    };
    Some(format!("{sign}{spelled}"))
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// Kubernetes keeps a text whose digits and exponent are already those of the result, such as `1.500` or `+1`.
fn keeps_spelling(whole: &str, amount: &Amount, suffix: Suffix) -> bool {
    if let Suffix::Binary(power) = suffix {
        let is_short = whole.len() + 3 * power < 15;
        return is_short && amount.exponent == 0 && whole.parse::<u64>().is_ok_and(|number| number % 8 != 0);
    }
    let is_short = !whole.is_empty() && amount.digits.len() <= DIGITS_MAX;
    is_short && amount.exponent >= EXPONENT_MIN && amount.exponent % 3 == 0 && !amount.digits.starts_with(&[0; 3])
}

/// The number `digits` × 10^`exponent`.
#[derive(Debug)]
pub struct Amount {
    /// The least significant one is first.
    digits: Vec<u8>,
    exponent: i64,
}

impl Amount {
    /// The amount × 10^`scale`, rounded up. `None` if that overflows.
    pub fn scaled(mut self, scale: u8) -> Option<u128> {
        self.exponent += i64::from(scale);
        self.round(0);
        if self.digits.is_empty() {
            return Some(0);
        }
        let mut digits = self.digits.iter().rev();
        let number = digits.try_fold(0_u128, |sum, digit| sum.checked_mul(10)?.checked_add((*digit).into()))?;
        number.checked_mul(10_u128.checked_pow(self.exponent.try_into().ok()?)?)
    }

    /// Whether it is written with decimal places, as `1.0` and `1000m` are.
    pub const fn has_places(&self) -> bool {
        self.exponent < 0
    }

    fn multiply_add(&mut self, factor: u32, mut carry: u32) {
        for digit in &mut self.digits {
            carry += u32::from(*digit) * factor;
            *digit = (carry % 10) as u8;
            carry /= 10;
        }
        while carry > 0 {
            self.digits.push((carry % 10) as u8);
            carry /= 10;
        }
    }

    /// Rounds up to a multiple of 10^`exponent_min`, and removes the zeros at both ends.
    fn round(&mut self, exponent_min: i64) {
        if let Ok(excess) = usize::try_from(exponent_min - self.exponent) {
            let has_rest = self.digits.drain(..excess.min(self.digits.len())).any(|digit| digit != 0);
            self.exponent = exponent_min;
            self.multiply_add(1, has_rest.into());
        }
        while self.digits.pop_if(|digit| *digit == 0).is_some() {}
        let zeros = self.digits.iter().take_while(|digit| **digit == 0).count();
        self.digits.drain(..zeros);
        self.exponent += zeros as i64;
    }

    /// The spelling with a power of 1024, unless the amount is small or has a fraction. Such amounts end at 2⁶³ − 1.
    fn binary(&self) -> Option<String> {
        let fraction = usize::try_from(-self.exponent).unwrap_or(0);
        let zeros = std::iter::repeat_n(&0, usize::try_from(self.exponent).unwrap_or(0));
        let mut whole = self.digits.iter().skip(fraction).rev().chain(zeros);
        let number = whole.try_fold(0_i64, |sum, digit| sum.checked_mul(10)?.checked_add((*digit).into()));
        let number = number.unwrap_or(i64::MAX);
        let power = number.trailing_zeros() as usize / 10;
        let is_whole = fraction == 0 || number == i64::MAX;
        (is_whole && number >= 1024).then(|| format!("{}{}", number >> (10 * power), BINARY[power]))
    }

    /// The spelling with a power of 1000.
    fn decimal(&self, prefers_letter: bool) -> String {
        let zeros = self.exponent.rem_euclid(3);
        let exponent = self.exponent - zeros;
        let digits = self.digits.iter().rev().map(|digit| char::from(b'0' + digit));
        let digits: String = digits.chain((0..zeros).map(|_| '0')).collect();
        match (EXPONENT_MIN..).step_by(3).zip(DECIMAL).find(|(own, _)| *own == exponent) {
            Some((_, letter)) if prefers_letter || exponent == 0 => format!("{digits}{letter}"),
            _ => format!("{digits}e{exponent}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn quantities_are_spelled_as_in_kubernetes() {
        for (text, expected) in [
            ("1024Mi", "1Gi"),
            ("0.5", "500m"),
            ("2000m", "2"),
            ("1.5Gi", "1536Mi"),
            ("134217728", "134217728"),
            ("1000", "1k"),
            ("0.5Ki", "512"),
            ("0.1Ki", "102400m"),
            ("-0.0Gi", "0"),
            ("1e4", "10e3"),
            ("0.1n", "1n"),
            ("1.500", "1.500"),
            ("16Ei", "9223372036854775807"),
            ("1e999999", "1e999999"),
            ("1e-999999", "1e-9"),
        ] {
            assert_eq!(canonical(text).as_deref(), Some(expected), "{text}");
        }
        for text in ["", "1K", "1 Gi", "1e", "1.2.3", "--1", "Ei", "1e99999999999", "one"] {
            assert_eq!(canonical(text), None, "{text}");
        }
    }

    #[test]
    fn exact_and_approximate_values_agree() {
        for (text, milli, approximate) in [
            ("1.5Ki", Some(1_536_000), Some(1536.0)),
            ("-250m", Some(250), Some(-0.25)),
            ("+2e3", Some(2_000_000), Some(2000.0)),
            (".0001", Some(1), Some(0.0001)),
            ("1e999", None, Some(f64::INFINITY)),
            ("Mi", Some(0), None),
            ("1K", None, None),
        ] {
            let parts = Parts::split(text);
            assert_eq!(parts.amount().and_then(|amount| amount.scaled(3)), milli, "{text}");
            assert_eq!(parts.to_f64(), approximate, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn the_spelling_is_stable(text in r"[+-]?[0-9]{1,22}(\.[0-9]{0,12})?([numkMGTPE]|[KMGTPE]i|e-?[0-9]{1,7})?") {
            let once = canonical(&text).unwrap();
            prop_assert_eq!(canonical(&once), Some(once));
        }
    }
}
