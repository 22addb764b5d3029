//! Label selectors, as people write them: which objects a list or a watch shows.

use crate::name::{check_label_key, check_label_value};
use crate::text::quoted;
use domain::id::Name;
use domain::spec::Labels;
use std::cmp::Ordering;
use std::collections::BTreeSet;

/// How many conditions a selector can have. A server tries each of them on every object of a list.
const TERMS_MAX: usize = 256;

/// Conditions on an object's labels, all of which hold; none hold for every object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    terms: Vec<Term>,
}

/// One condition.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Term {
    /// One of these values.
    In(Name, BTreeSet<Name>),
    /// None of these values, or no such label.
    NotIn(Name, BTreeSet<Name>),
    Has(Name),
    HasNot(Name),
    /// A whole number that compares so with this one.
    Compares(Name, Ordering, i64),
}

impl Selector {
    /// Reads `key=value,key!=value,key in (a, b),key notin (a),key,!key,key>1,key<1`.
    ///
    /// # Errors
    /// A sentence about the first term that is none.
    pub fn parse(text: &str) -> Result<Self, String> {
        let terms = split_terms(text).take(TERMS_MAX + 1).map(parse_term).collect::<Result<Vec<_>, _>>()?;
        if TERMS_MAX < terms.len() {
            return Err(format!("a selector can have at most {TERMS_MAX} conditions"));
        }
        Ok(Self { terms })
    }

    /// Whether every object is meant.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.terms.is_empty()
    }

    /// [`Self::selects`] for the labels of a message or of JSON.
    #[must_use]
    pub fn selects_pairs<K: AsRef<str>>(&self, labels: impl IntoIterator<Item = (K, K)>) -> bool {
        self.selects(&labels.into_iter().map(|(key, value)| (key.as_ref().into(), value.as_ref().into())).collect())
    }

    /// Whether an object with these labels is meant.
    #[must_use]
    pub fn selects(&self, labels: &Labels) -> bool {
        self.terms.iter().all(|term| match term {
            Term::In(key, values) => labels.get(key).is_some_and(|value| values.contains(value)),
            Term::NotIn(key, values) => labels.get(key).is_none_or(|value| !values.contains(value)),
            Term::Has(key) => labels.contains_key(key),
            Term::HasNot(key) => !labels.contains_key(key),
            Term::Compares(key, order, bound) => {
                let number = labels.get(key).and_then(|value| value.as_str().parse::<i64>().ok());
                number.is_some_and(|number| number.cmp(bound) == *order)
            }
        })
    }
}

/// The terms between commas; those in parentheses part values.
fn split_terms(text: &str) -> impl Iterator<Item = &str> {
    let mut is_inside = false;
    let terms = text.split(move |char| {
        is_inside = (is_inside || char == '(') && char != ')';
        char == ',' && !is_inside
    });
    terms.map(str::trim).filter(|term| !term.is_empty())
}

fn parse_term(text: &str) -> Result<Term, String> {
    let refuse = |what: &str| format!("{}: {what}", quoted(text));
    let (key, make, values): (_, fn(Name, BTreeSet<Name>) -> Term, _) =
        if let Some((start, values)) = text.split_once('(') {
            let values = values.strip_suffix(')').ok_or_else(|| refuse("expected a closing parenthesis"))?;
            match start.split_whitespace().collect::<Vec<_>>()[..] {
                [key, "in"] => (key, Term::In, values.split(',').collect()),
                [key, "notin"] => (key, Term::NotIn, values.split(',').collect()),
                _ => return Err(refuse("expected KEY in (VALUE, …) or KEY notin (VALUE, …)")),
            }
        } else if let Some((key, value)) = text.split_once("!=") {
            (key, Term::NotIn, vec![value])
        } else if let Some((key, value)) = text.split_once('=') {
            (key, Term::In, vec![value.strip_prefix('=').unwrap_or(value)])
        } else if let Some((key, bound)) = text.split_once(['<', '>']) {
            let order = if text.contains('<') { Ordering::Less } else { Ordering::Greater };
            let bound = bound.trim().parse().map_err(|_| refuse("expected a whole number"))?;
            check_label_key(key.trim()).map_err(|error| refuse(&error.to_string()))?;
            return Ok(Term::Compares(key.trim().into(), order, bound));
        } else {
            let key = text.trim_start_matches('!').trim();
            check_label_key(key).map_err(|error| refuse(&error.to_string()))?;
            return Ok(if text.starts_with('!') { Term::HasNot(key.into()) } else { Term::Has(key.into()) });
        };
    let (key, values) = (key.trim(), values.into_iter().map(str::trim));
    check_label_key(key).map_err(|error| refuse(&error.to_string()))?;
    let check = |value| check_label_value(value).map(|()| Name::new(value));
    let values = values.map(check).collect::<Result<_, _>>().map_err(|error| refuse(&error.to_string()))?;
    Ok(make(key.into(), values))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::test_runner::{Config as ProptestConfig, RngSeed};

    /// Texts of which many are selectors.
    const SELECTOR: &str = "!?[abé]( ?(=|==|!=|<|>| in \\(| notin \\()[12,]{0,2}\\)?)?";

    #[test]
    fn labels_are_selected_by_values_and_presence() {
        let labels: Labels = [("app".into(), "web".into()), ("tier".into(), "front".into())].into();
        let table = [
            ("", true),
            ("app=web", true),
            ("app==web, tier=front", true),
            ("app=db", false),
            ("app!=db", true),
            ("zone!=a", true),
            ("app!=web", false),
            ("tier", true),
            ("zone", false),
            ("!zone", true),
            ("app=web,zone", false),
            ("app in (db, web),tier", true),
            ("app in (db),tier", false),
            ("app notin (db, web)", false),
            ("zone notin (a,b), app notin (db)", true),
        ];
        for (selector, expected) in table {
            assert_eq!(Selector::parse(selector).unwrap().selects(&labels), expected, "{selector}");
        }
    }

    proptest::proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_number_is_less_equal_or_greater(number in 0..20_u8, bound in 0..20_u8) {
            let labels: Labels = [("n".into(), number.to_string().into())].into();
            let selected = ["<", "=", ">"].map(|sign| Selector::parse(&format!("n {sign} {bound}")).unwrap().selects(&labels));
            assert_eq!(selected, [number < bound, number == bound, number > bound]);
        }

        #[test]
        fn two_selectors_together_select_what_both_do(one in SELECTOR, other in SELECTOR) {
            let labels: Labels = [("a".into(), "1".into())].into();
            let selects = |text: &str| Selector::parse(text).map(|selector| selector.selects(&labels));
            if let (Ok(first), Ok(second)) = (selects(&one), selects(&other)) {
                assert_eq!(selects(&format!("{one},{other}")), Ok(first && second));
            }
        }
    }

    #[test]
    fn what_is_no_selector_is_refused() {
        for selector in
            ["=web", "app=a b", "!", "a b", "app in (a", "app of (a)", "in (a)", "app in (a b)", "app in (a) b"]
        {
            assert!(Selector::parse(selector).is_err(), "{selector}");
        }
    }
}
