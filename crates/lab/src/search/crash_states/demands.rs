//! Judges what a program has answered on a crash state, and explains a failure.

use std::collections::BTreeSet;

use anyhow::Context as _;
use consistency::{Entry, Function, History, Kind, Level, Model};
use console::print::some_names;
use disk_model::{Explanation, LostFile, Operation, Verb};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use verdict::FailureKind;

use crate::local::lone_server::{Additions, Reading};

/// The clients and the volume round their times to milliseconds. A write whose order is in doubt is not demanded.
const DOUBT_MS: u64 = 3;
const LISTED_MAX: usize = 5;

/// What a state must have.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Demand {
    pub(super) acknowledged: BTreeSet<u64>,
    /// No higher value was ever written.
    highest: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) kind: FailureKind,
    /// It follows the name of the pod.
    pub(super) words: String,
    pub(super) log: Vec<String>,
    /// The acknowledged values that cannot be read.
    lost: BTreeSet<u64>,
}

/// The first time at which a write is demanded.
pub(super) fn first_demand_ms(additions: &Additions) -> Option<u64> {
    additions.acknowledged.first().map(|(at_ms, _)| at_ms + DOUBT_MS)
}

impl Demand {
    pub(super) fn at(at_ms: u64, additions: &Additions) -> Self {
        let earlier = additions.acknowledged.iter().filter(|(acknowledged_ms, _)| acknowledged_ms + DOUBT_MS <= at_ms);
        Self { acknowledged: earlier.map(|(_, value)| *value).collect(), highest: additions.highest }
    }

    pub(super) fn judge(&self, reading: Reading) -> anyhow::Result<Option<Failure>> {
        match reading {
            Reading::Values(values) => self.judge_values(&values),
            Reading::Nothing(reason, log) => {
                let words = format!("does not recover: {reason}");
                Ok(Some(Failure { kind: FailureKind::NoRecovery, words, log, lost: self.acknowledged.clone() }))
            }
        }
    }

    /// Whether the checker of sets accepts these values.
    pub(super) fn is_met_by(&self, values: &[Value]) -> bool {
        matches!(self.judge_values(values), Ok(None))
    }

    /// Gives the checker of sets a history of the additions, followed by one read of `values`.
    fn judge_values(&self, values: &[Value]) -> anyhow::Result<Option<Failure>> {
        let read = values.iter().filter_map(Value::as_u64).filter(|value| (1..=self.highest).contains(value));
        let added = Vec::from_iter(&self.acknowledged | &read.collect());
        let outcome = |value| if self.acknowledged.contains(&value) { Kind::Ok } else { Kind::Info };
        let adds = added.iter().map(|&value| (value, Function::Add, outcome(value), Value::from(value)));
        // A history takes no large fraction, and no fraction was written.
        let returned = values.iter().map(|value| if value.is_f64() { value.to_string().into() } else { value.clone() });
        let operations = adds.chain([(0, Function::Read, Kind::Ok, returned.collect())]);
        let entries = operations.flat_map(|(process, function, outcome, value)| {
            [Kind::Invoke, outcome].map(|kind| Entry::new(process.into(), kind, function, value.clone()))
        });
        let history = History::of(Model::Set, &Vec::from_iter(entries)).context("judging the values of a state")?;
        let verdict = consistency::judge(&history, 0, Level::Serializable);
        // Each operation has two lines, and the first line is number 1.
        let lost: BTreeSet<u64> = verdict.blamed.iter().filter_map(|line| added.get(line / 2).copied()).collect();
        let (kind, words) = match (lost.len(), verdict.unexpected_value) {
            (0, None) => return Ok(None),
            (0, Some(value)) => (FailureKind::WrongData, format!("returns {value}")),
            (count, _) => {
                let (all, names) = (self.acknowledged.len(), some_names(lost.iter().map(u64::to_string)));
                (FailureKind::LostWrites, format!("has lost {count} of {all} acknowledged writes: {names}"))
            }
        };
        Ok(Some(Failure { kind, words, log: Vec::new(), lost }))
    }
}

/// The lines below a failure.
pub(super) fn explain(
    failure: &Failure,
    state: &Explanation,
    is_posix_only: bool,
    additions: &Additions,
) -> Vec<String> {
    let indented = |operation: &Operation| format!("  {operation}");
    let mut lines = vec!["operations:".to_owned()];
    lines.extend(state.before.iter().map(indented));
    lines.push("  -- the power is lost --".to_owned());
    lines.extend(state.after.iter().map(indented));
    lines.extend(state.files.iter().take(LISTED_MAX).map(|file| format!("lost: {}", loss_in_words(file))));
    lines.extend(state.undone.iter().take(LISTED_MAX).map(|operation| format!("undone: {operation}")));
    let left_out = state.files.len().saturating_sub(LISTED_MAX) + state.undone.len().saturating_sub(LISTED_MAX);
    lines.extend((left_out > 0).then(|| format!("{left_out} more files or directory changes are lost")));
    lines.push(missing_sync(failure, state, additions));
    lines.push(match is_posix_only {
        true => "only POSIX allows this state: ext4 gives a file its length before it replaces another".to_owned(),
        false => "ext4 can leave this state".to_owned(),
    });
    lines
}

fn loss_in_words(LostFile { path, data }: &LostFile) -> String {
    let ranges = data.ranges.iter().map(|range| format!("{} to {}", range.start, range.end - 1));
    let bytes = if data.bytes > 0 { format!("bytes {} of ", some_names(ranges)) } else { "the length of ".to_owned() };
    format!("{bytes}{}, which has {} bytes of {}", path.escape_debug(), data.length_after, data.length_before)
}

fn missing_sync(failure: &Failure, state: &Explanation, additions: &Additions) -> String {
    let Some(first_loss_ms) = state.first_loss_ms else {
        return "no sync would prevent this: nothing is lost, so a crash of the process at this moment does the same"
            .to_owned();
    };
    // A file whose creation is undone has never been synced.
    let created = state.undone.first().filter(|first| first.verb == Verb::Create).map(|first| &first.path);
    let files = state.files.iter().map(|file| &file.path).chain(created).map(|path| path.escape_debug().to_string());
    let dirs =
        state.undone.iter().map(|operation| match operation.to.as_ref().unwrap_or(&operation.path).rsplit_once('/') {
            Some((dir, _)) => format!("the directory {}", dir.escape_debug()),
            None => "the directory .".to_owned(),
        });
    let unsynced = some_names(files.chain(dirs).collect::<BTreeSet<_>>());
    // A program that is about to sync has only acknowledged the writes of other clients meanwhile.
    let is_syncing = state.undone.is_empty() && state.after.first().is_some_and(|next| next.verb == Verb::Sync);
    let may_be_early = failure.kind == FailureKind::LostWrites || !is_syncing;
    let is_early =
        |(at_ms, value): &(u64, u64)| may_be_early && failure.lost.contains(value) && at_ms + 1 >= first_loss_ms;
    match &state.overtaking {
        Some(operation) => format!("missing sync: of {unsynced}, before `{operation}`"),
        None if additions.acknowledged.iter().any(is_early) => {
            format!("missing sync: of {unsynced}, before the write is acknowledged")
        }
        None => "no sync would prevent this: the program must survive a write that has only partly reached the disk"
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use disk_model::LostData;
    use serde_json::json;

    use super::*;

    fn additions() -> Additions {
        Additions { acknowledged: vec![(100, 1), (200, 2), (300, 4)], highest: 4 }
    }

    #[test]
    fn a_state_must_have_the_writes_that_were_certainly_acknowledged() {
        for (at_ms, values, expected) in [
            (202, json!([1]), None),
            (203, json!([1]), Some((FailureKind::LostWrites, vec![2]))),
            (303, json!([2, 3, 5]), Some((FailureKind::LostWrites, vec![1, 4]))),
            (303, json!([]), Some((FailureKind::LostWrites, vec![1, 2, 4]))),
            (203, json!([1, 2, 3]), None),
            (203, json!([1, 2, 5]), Some((FailureKind::WrongData, vec![]))),
            (203, json!([1, 2, 1]), Some((FailureKind::WrongData, vec![]))),
            (0, json!([]), None),
            (0, json!([1e30]), Some((FailureKind::WrongData, vec![]))),
            (0, json!(["x"]), Some((FailureKind::WrongData, vec![]))),
        ] {
            let failure = Demand::at(at_ms, &additions()).judge_values(values.as_array().unwrap()).unwrap();
            assert_eq!(failure.map(|one| (one.kind, Vec::from_iter(one.lost))), expected, "{at_ms}: {values}");
        }
    }

    #[test]
    fn a_sync_is_named_only_if_it_would_have_helped() {
        let rename = Operation { to: Some("a/b".into()), ..Operation::new(Verb::Rename, "tmp".into()) };
        let create = Operation::new(Verb::Create, "log".into());
        let log = LostFile { path: "log".into(), data: LostData::default() };
        for (files, undone, first_loss_ms, overtaking, expected) in [
            (vec![], vec![], None, None, "no sync would prevent this: nothing is lost"),
            (vec![log.clone()], vec![], Some(190), None, "missing sync: of log, before the write is acknowledged"),
            (vec![log.clone()], vec![], Some(250), None, "no sync would prevent this: the program must survive"),
            (vec![log], vec![], Some(250), Some(rename.clone()), "missing sync: of log, before `rename tmp to a/b`"),
            (vec![], vec![create], Some(190), None, "missing sync: of log"),
            (vec![], vec![rename], Some(190), None, "missing sync: of the directory a, before the write"),
        ] {
            let state = Explanation { before: vec![], after: vec![], files, undone, first_loss_ms, overtaking };
            let failure = Demand::at(260, &additions()).judge_values(&[json!(1)]).unwrap().unwrap();
            let words = missing_sync(&failure, &state, &additions());
            assert!(words.starts_with(expected), "{words}");
        }
    }
}
