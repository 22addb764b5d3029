//! The parameters of a request.

use super::failure::Failure;
use super::options::refuse;
use super::route::Target;
use crate::registry::At;
use domain::id::Revision;
use resources::Filter;

/// The size of each selector. Every object of a list is compared with all of it.
const SELECTOR_BYTES_MAX: usize = 8 << 10;

/// The names and values, in order.
#[derive(Debug, Default)]
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    pub(super) fn parse(text: &str) -> Self {
        Self(form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    /// All values of a parameter.
    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// The first value; empty if there is none.
    pub(super) fn text<'a>(&'a self, name: &'a str) -> &'a str {
        self.all(name).next().unwrap_or_default()
    }

    /// A boolean, if it is there. As in Kubernetes, all is true but `0` and `false`.
    pub(super) fn choice(&self, name: &str) -> Option<bool> {
        self.all(name).next().map(|value| value != "0" && !value.eq_ignore_ascii_case("false"))
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.choice(name).unwrap_or(false)
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<i64>, Failure> {
        let parse =
            |text: &str| text.parse().map_err(|_| Failure::bad_request(format!("{name}: must be a whole number")));
        self.all(name).next().filter(|text| !text.is_empty()).map(parse).transpose()
    }

    /// The state that `resourceVersion` asks for, as a lower bound.
    pub(super) fn at(&self) -> Result<At, Failure> {
        match self.text("resourceVersion") {
            "" => Ok(At::Present),
            text => match text.parse() {
                Ok(0) => Ok(At::Any),
                Ok(revision) => Ok(At::NotOlderThan(Revision(revision))),
                Err(_) => Err(Failure::bad_request("resourceVersion: must be a version that this cluster has given")),
            },
        }
    }

    /// The objects that the path and the selectors ask for.
    pub(super) fn filter(&self, target: &Target) -> Result<Filter, Failure> {
        let [labels, fields] = ["labelSelector", "fieldSelector"].map(|name| match self.text(name) {
            text if text.len() <= SELECTOR_BYTES_MAX => Ok(text),
            text => Err(Failure::bad_request(format!(
                "{name}: may have {SELECTOR_BYTES_MAX} bytes, and has {}",
                text.len()
            ))),
        });
        let mut filter = Filter::new(&target.resource, target.namespace.as_deref(), labels?, fields?)
            .map_err(Failure::bad_request)?;
        if let Some(name) = &target.name {
            filter.require_name(name);
        }
        Ok(filter)
    }
}

/// The error for parameters of a list or a watch that do not go together.
pub(super) fn conflicting(field: &str, rule: &str) -> Failure {
    refuse("ListOptions", "FieldValueForbidden", field, rule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn only_absence_zero_and_false_are_false() {
        let query = Query::parse("&a=True&b&c=&d=no&e=FALSE&f=0&f=1");
        assert_eq!(
            ["a", "b", "c", "d", "e", "f", "g"].map(|name| query.flag(name)),
            [true, true, true, true, false, false, false]
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_command_arrives_word_for_word(words in proptest::collection::vec("[a é&=+%;\n]{0,6}", 0..6)) {
            let escaped = |word: &String| percent_encoding::utf8_percent_encode(word, percent_encoding::NON_ALPHANUMERIC).to_string();
            let text = words.iter().map(|word| format!("tty=1&command={}", escaped(word))).collect::<Vec<_>>().join("&");
            prop_assert_eq!(Query::parse(&text).all("command").map(str::to_owned).collect::<Vec<_>>(), words);
        }

        #[test]
        fn a_version_is_a_number_or_is_refused(text in "[0-9a%. -]{0,22}") {
            let query = Query::parse(&format!("resourceVersion={text}"));
            match query.at() {
                Ok(At::Present) => prop_assert!(text.is_empty()),
                Ok(At::Any) => prop_assert_eq!(query.text("resourceVersion").parse(), Ok(0)),
                Ok(At::NotOlderThan(revision) | At::Exactly(revision)) => {
                    prop_assert_eq!(query.text("resourceVersion").parse(), Ok(revision.0));
                }
                Ok(At::Past(_)) => prop_assert!(false, "only gRPC reads the past"),
                Err(_) => prop_assert!(text.parse::<u64>().is_err()),
            }
        }
    }
}
