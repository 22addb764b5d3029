//! The field `operator` of a scenario.

use std::collections::BTreeSet;

use fault_hooks::{ApiRequest, WritePattern};
use faults::parse_account;
use serde::Deserialize;

use super::file::Reader;

pub(crate) const QUIET_MS_DEFAULT: u64 = 5_000;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileOperator {
    account: String,
    quiet: Option<String>,
    within: Option<String>,
    #[serde(default)]
    ignore: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Operator {
    /// `NAMESPACE/NAME`.
    pub(crate) account: String,
    /// It is at rest when it has changed nothing for so long.
    pub(crate) quiet_ms: Option<u64>,
    /// For so long it may go on changing objects.
    pub(crate) within_ms: Option<u64>,
    /// The writes that it also makes at rest, beside those of Leases and Events.
    pub(crate) ignored: BTreeSet<WritePattern>,
}

impl FileOperator {
    pub(super) fn read(self, reader: &Reader<'_>) -> Result<Operator, String> {
        let ignored: Result<_, String> = self.ignore.iter().map(|text| reader.fill(text).parse()).collect();
        Ok(Operator {
            account: parse_account(&reader.fill(&self.account), "default")?,
            quiet_ms: reader.time("quiet", self.quiet.as_ref())?,
            within_ms: reader.time("within", self.within.as_ref())?,
            ignored: ignored.map_err(|error| format!("ignore: {error}"))?,
        })
    }
}

impl Operator {
    /// Whether a request is a change that it does not make at rest.
    pub(crate) fn is_work(&self, request: &ApiRequest) -> bool {
        request.account == self.account
            && request.is_change
            && !request.is_routine()
            && !self.ignored.iter().any(|pattern| pattern.matches(request))
    }
}
