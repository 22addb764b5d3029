//! The flags for a search in a CI job.

use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::Args;
use console::error::CliError;

use crate::report::junit::Suite;
use crate::report::output::{self, Document};
use crate::search::kinds::Kind;

#[derive(Clone, Debug, Default, Args)]
pub(in crate::search) struct JobFlags {
    /// With --account: a failure that does not change the exit code, such as crash:missing/secret/tls; can be repeated.
    #[arg(long, value_name = "KIND:FAILURE", value_delimiter = ',', requires = "account")]
    pub(super) accept: Vec<FailureName>,
    /// File with such a failure on each line.
    #[arg(long, value_name = "FILE", requires = "account")]
    pub(super) accept_file: Option<PathBuf>,
    /// With --account: also write the result of each plan to this file, as JUnit XML.
    #[arg(long, value_name = "FILE", requires = "account")]
    junit: Option<PathBuf>,
    /// With --account: run only one part of the plans, such as 2/4.
    #[arg(long, value_name = "PART/PARTS", requires = "account")]
    pub(super) shard: Option<Shard>,
}

impl JobFlags {
    pub(super) fn write_junit(&self, suite: Suite) -> Result<(), CliError> {
        self.junit.as_ref().map_or(Ok(()), |path| output::write(path, Document::Junit(&[suite])))
    }

    /// Replaces the results of an earlier search.
    pub(in crate::search) fn write_unfinished(&self, scenario: &Path) -> Result<(), CliError> {
        let error = CliError::refused("the search has not got as far as its plans; standard error has the reason");
        self.write_junit(Suite::not_started(&scenario.to_string_lossy(), &error))
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Shard {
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
            prop_assert_eq!(crate::accepted::parse_lines(&format!("{name} # known")), Ok(vec![name]));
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
