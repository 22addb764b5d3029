//! The field `operator` of a scenario.

use std::collections::BTreeSet;

use fault_hooks::{ApiRequest, RequestPattern};
use faults::parse_account;
use serde::Deserialize;

use super::file::Reader;
use super::words::Words;

pub const QUIET_MS_DEFAULT: u64 = 5_000;
/// kopf retries a failed handler after 60 s.
pub const BACKOFF_MS_DEFAULT: u64 = 70_000;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileOperator {
    account: String,
    command: Option<Words>,
    backoff: Option<String>,
    quiet: Option<String>,
    within: Option<String>,
    #[serde(default)]
    ignore: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Operator {
    /// `NAMESPACE/NAME`.
    pub account: String,
    /// The program and its arguments, if it runs on this machine and not in a pod.
    pub command: Option<Vec<String>>,
    /// The time after a failed request in which it is not at rest. Without it, that time ends with a retry.
    pub backoff_ms: Option<u64>,
    /// It is at rest when it has changed nothing for so long.
    pub quiet_ms: Option<u64>,
    /// For so long it may go on changing objects.
    pub within_ms: Option<u64>,
    /// The writes that it also makes at rest, beside those of Leases and Events.
    pub ignored: BTreeSet<RequestPattern>,
}

impl FileOperator {
    pub(crate) fn read(self, reader: &Reader) -> Result<Operator, String> {
        let ignored: Result<_, String> = self.ignore.iter().map(|text| reader.fill(text).parse()).collect();
        if self.command.as_ref().is_some_and(|words| words.texts().first().is_none_or(|first| first.trim().is_empty()))
        {
            return Err("command: expected a line for the shell, or a program with its arguments".to_owned());
        }
        Ok(Operator {
            command: self.command.map(|words| words.argv(&[]).iter().map(|word| reader.fill(word)).collect()),
            backoff_ms: reader.time("backoff", self.backoff.as_ref())?,
            account: parse_account(&reader.fill(&self.account), "default")?,
            quiet_ms: reader.time("quiet", self.quiet.as_ref())?,
            within_ms: reader.time("within", self.within.as_ref())?,
            ignored: ignored.map_err(|error| format!("ignore: {error}"))?,
        })
    }
}

impl Operator {
    /// Whether a request is a change that it does not make at rest.
    pub fn is_work(&self, request: &ApiRequest) -> bool {
        request.account == self.account
            && request.is_change
            && !request.is_routine()
            && !self.ignored.iter().any(|pattern| pattern.matches(request))
    }
}
