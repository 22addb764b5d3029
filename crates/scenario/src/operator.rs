//! The field `operator` of a scenario.

use std::collections::BTreeSet;

use fault_hooks::{ApiRequest, RequestPattern};
use faults::parse_account;
use serde::Deserialize;

use super::file::Reader;
use super::words::Words;
use crate::{At as _, Error};

pub const QUIET_MS_DEFAULT: u64 = 5_000;
/// The longest wait for a retry, unless `backoff_ms` is set. kopf retries a failed handler after 60 s.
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
    /// How long the operator counts as busy after a failed request. If `None`, it is busy until it retries or [`BACKOFF_MS_DEFAULT`] elapses.
    pub backoff_ms: Option<u64>,
    /// The operator counts as idle when it has changed nothing for this long.
    pub quiet_ms: Option<u64>,
    /// How long the operator may keep changing objects before the run gives up.
    pub within_ms: Option<u64>,
    /// Writes to ignore, because the operator also makes them when idle. Writes to Leases and Events are always ignored.
    pub ignored: BTreeSet<RequestPattern>,
}

impl FileOperator {
    pub(crate) fn read(self, reader: &Reader) -> Result<Operator, Error> {
        let ignored: Result<_, String> = self.ignore.iter().map(|text| reader.fill(text).parse()).collect();
        if self.command.as_ref().is_some_and(|words| words.texts().first().is_none_or(|first| first.trim().is_empty()))
        {
            return Err("command: expected a line for the shell, or a program with its arguments".into());
        }
        Ok(Operator {
            command: self.command.map(|words| words.argv(&[]).iter().map(|word| reader.fill(word)).collect()),
            backoff_ms: reader.time("backoff", self.backoff.as_ref())?,
            account: parse_account(&reader.fill(&self.account), "default")?,
            quiet_ms: reader.time("quiet", self.quiet.as_ref())?,
            within_ms: reader.time("within", self.within.as_ref())?,
            ignored: ignored.at("ignore")?,
        })
    }
}

impl Operator {
    /// Returns whether a request is a change that the operator would not make when idle.
    pub fn is_work(&self, request: &ApiRequest) -> bool {
        request.account == self.account
            && request.is_change
            && !request.is_routine()
            && !self.ignored.iter().any(|pattern| pattern.matches(request))
    }
}
