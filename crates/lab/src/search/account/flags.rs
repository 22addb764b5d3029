//! The values of `--shard` and `--accept`.

use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};
use std::str::FromStr;

use crate::search::kinds::Kind;

#[derive(Clone, Copy, Debug)]
pub(in crate::search) struct Shard {
    part: u64,
    parts: u64,
}

impl Shard {
    /// Each job derives the plans from its own runs, and may get another order. So only the key of a plan decides.
    pub(super) fn has(self, key: &str) -> bool {
        let mut hasher = DefaultHasher::new();
        hasher.write(key.as_bytes());
        hasher.finish() % self.parts == self.part - 1
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let shard = text
            .split_once('/')
            .and_then(|(part, parts)| Some(Self { part: part.parse().ok()?, parts: parts.parse().ok()? }));
        shard
            .filter(|shard| (1..=shard.parts).contains(&shard.part))
            .ok_or("expected PART/PARTS with a part from 1 to PARTS, such as 2/4")
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.part, self.parts)
    }
}

/// `KIND:FAILURE`: a symptom under one kind of fault.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureName {
    pub(super) kind: Kind,
    failure: String,
}

/// Each is followed by a subject, such as an object or a plan.
const FAILURES: [&str; 10] = [
    "missing",
    "left-over",
    "count",
    "more-creations",
    "fewer-creations",
    "field",
    "step",
    "expectation",
    "restart",
    "no-rest",
];

pub(in crate::search) fn validate_accepted(text: &str) -> Result<(), String> {
    text.parse::<FailureName>().map(drop)
}

impl FailureName {
    /// Replaces the characters that would need quotes in a shell or in a file.
    pub(super) fn new(kind: Kind, failure: &str) -> Self {
        let words = failure.split(|one: char| !one.is_alphanumeric() && !"/.-_".contains(one));
        Self { kind, failure: words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-") }
    }
}

impl FromStr for FailureName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (word, failure) = text.split_once(':').ok_or("expected KIND:FAILURE, such as crash:missing/secret/tls")?;
        let kind = Kind::OF_ACCOUNTS.into_iter().find(|kind| kind.to_string() == word).ok_or_else(|| {
            format!("unknown kind {word:?}: expected {}", Kind::OF_ACCOUNTS.map(|kind| kind.to_string()).join(", "))
        })?;
        let is_known =
            failure.split_once('/').is_some_and(|(class, subject)| FAILURES.contains(&class) && !subject.is_empty());
        let name = Self::new(kind, failure);
        if !is_known || name.failure != failure {
            return Err(format!(
                "unknown failure {failure:?}: expected a name that a search has printed, such as missing/secret/tls"
            ));
        }
        Ok(name)
    }
}

impl fmt::Display for FailureName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.failure)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_plan_is_in_exactly_one_shard(title in ".*", parts in 1..9_u64) {
            let shards = (1..=parts).map(|part| format!("{part}/{parts}").parse::<Shard>().unwrap());
            prop_assert_eq!(shards.filter(|shard| shard.has(&title)).count(), 1);
        }

        #[test]
        fn each_printed_name_can_be_accepted(subject in "a.*") {
            let name = FailureName::new(Kind::Fail, &format!("field/{subject}"));
            prop_assert_eq!(crate::accepted::parse_lines(&format!("{name} # known"), validate_accepted), Ok(vec![name.to_string()]));
        }
    }

    #[test]
    fn malformed_shards_and_names_are_refused() {
        for text in ["0/4", "5/4", "1/0", "2", "a/b", "-1/2"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
        for text in
            ["crash", "pause:restart", "crash:missing", "crash:missing/", "crash:missing/a/*", "crash:broken-promise"]
        {
            assert!(text.parse::<FailureName>().is_err(), "{text}");
        }
    }
}
