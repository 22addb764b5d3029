//! Compares a check with an earlier one: their values, and each row.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::ValueEnum as _;
use console::error::CliError;
use console::print::some_names;
use report::RESULT_FILE;
use scenario::rate::Rate;
use serde::{Deserialize, Serialize};
use verdict::Status;

use super::discovery::Target;
use super::events::Event;
use super::measures::Measure;
use super::row::Row;
use super::values::Values;

pub(super) const COLUMNS: [&str; 4] = ["Event", "Before", "After", "Change"];
/// An outage is slower if it is half as long again, and so much longer besides. Less is the noise of probes and of the machine.
const SLOWER_BY_MS: u64 = 2_000;
/// The passes that prove a fix for an event whose result depends on the last flush.
const PASSES_BY_CHANCE: u32 = 3;
const KEYS_NAMED_MAX: usize = 20;

/// The results of an earlier check.
#[derive(Debug, Deserialize)]
pub(super) struct Earlier {
    /// The first releases had no profiles.
    profile: Option<String>,
    /// `None` for a local check.
    pub(super) context: Option<String>,
    rows: Vec<Outcome>,
    #[serde(skip)]
    dir: PathBuf,
    #[serde(skip)]
    values: Option<Values>,
}

/// The fields of a row in `result.json` that are compared.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    event: String,
    conclusion: String,
    failures: Vec<String>,
    application_outage: Option<Measure>,
    longest_without_write: Option<Measure>,
    /// Both are 0 in the tables of earlier releases.
    #[serde(default)]
    runs: u16,
    #[serde(default)]
    failed_runs: u16,
    #[serde(default)]
    earlier_events: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Comparison {
    pub(super) directory: PathBuf,
    /// `None` if the earlier values are not known.
    changed_values: Option<Vec<String>>,
    pub(super) rows: Vec<ComparedRow>,
    #[serde(skip)]
    notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct ComparedRow {
    event: Event,
    #[serde(skip)]
    title: String,
    before: String,
    after: String,
    change: Change,
    /// How likely a mend is luck.
    #[serde(skip_serializing_if = "Option::is_none")]
    luck: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Change {
    Mended,
    Broken,
    Slower,
    StillFails,
    Same,
    /// Another cluster has come to another conclusion.
    Differs,
    /// One side has no verdict.
    Unknown,
}

impl Outcome {
    fn has_failed(&self) -> bool {
        matches!(self.conclusion.as_str(), "wrong" | "accepted")
    }

    fn rate(&self) -> Rate {
        Rate::new(self.failed_runs.into(), self.runs.into()).unwrap_or(Rate::ONCE)
    }

    /// The outages of both, by the same clients.
    fn outages(&self, other: &Self) -> Option<(Measure, Measure)> {
        let outside = self.application_outage.zip(other.application_outage);
        outside.or_else(|| self.longest_without_write.zip(other.longest_without_write))
    }

    fn words(&self, outage: Option<Measure>) -> String {
        let result = match self.conclusion.as_str() {
            _ if self.has_failed() => format!("{} in {}", some_names(&self.failures).replace('-', " "), self.rate()),
            "passed" => format!("passed {runs} of {runs}", runs = self.runs.max(1)),
            "notTried" => "not tried".to_owned(),
            _ => "undecided".to_owned(),
        };
        result + &outage.map(|outage| format!(", outage {outage}")).unwrap_or_default()
    }

    fn change_to(&self, after: &Self) -> Change {
        let has_passed = |side: &Self| side.conclusion == "passed";
        let is_slower = self
            .outages(after)
            .is_some_and(|(old, new)| new.ms > old.ms.saturating_add(old.ms / 2).saturating_add(SLOWER_BY_MS));
        match (self.has_failed(), after.has_failed()) {
            (true, true) if after.failures.iter().all(|failure| self.failures.contains(failure)) => Change::StillFails,
            (true, true) => Change::Broken,
            (true, false) if has_passed(after) => Change::Mended,
            (false, true) if has_passed(self) => Change::Broken,
            _ if !has_passed(self) || !has_passed(after) => Change::Unknown,
            _ if is_slower => Change::Slower,
            _ => Change::Same,
        }
    }
}

impl Earlier {
    pub(super) fn read(dir: &Path) -> Result<Self, CliError> {
        let read = || -> anyhow::Result<Self> {
            let bytes = std::fs::read(dir.join(RESULT_FILE)).context(RESULT_FILE)?;
            let table: Self = serde_json::from_slice(&bytes).context(RESULT_FILE)?;
            Ok(Self { dir: dir.to_owned(), values: Values::read(dir)?, ..table })
        };
        read().map_err(|error| {
            CliError::usage(format!("--compare {}: {error:#}", dir.display()))
                .hint("expected the directory of a check, such as holdfast-runs/NAME-check-1")
        })
    }

    fn row(&self, event: Event) -> Option<&Outcome> {
        self.rows.iter().find(|row| row.event == event.to_string())
    }

    /// How many passes show that an event is mended. It is 0 unless the event has failed or was undecided.
    pub(super) fn runs_to_prove(&self, event: Event) -> u32 {
        let is_open = |row: &&Outcome| matches!(row.conclusion.as_str(), "wrong" | "undecided");
        // A few failed runs do not show that a crash or a power loss always fails.
        let least = |row: &Outcome| {
            if row.has_failed() && u32::from(row.runs) <= PASSES_BY_CHANCE && event.quick_runs() > 1 {
                PASSES_BY_CHANCE
            } else {
                1
            }
        };
        self.row(event).filter(is_open).map_or(0, |row| row.rate().times().max(least(row)))
    }

    /// The events that the installation had passed before this one failed.
    pub(super) fn events_before(&self, event: Event) -> impl Iterator<Item = Event> {
        let names = self.row(event).into_iter().flat_map(|row| &row.earlier_events);
        names.filter_map(|name| Event::from_str(name, false).ok())
    }

    /// Whether a row has failed, so that a change may be a fix.
    pub(super) fn has_failure(&self) -> bool {
        self.rows.iter().any(Outcome::has_failed)
    }

    pub(super) fn has_other_values(&self, target: &Target) -> bool {
        self.values.as_ref().is_some_and(|earlier| !earlier.differing_keys(&target.values).is_empty())
    }

    pub(super) fn compare(
        &self,
        rows: &[Row],
        target: &Target,
        profile: &str,
        context: Option<&str>,
    ) -> serde_json::Result<Comparison> {
        let (mut compared, is_other_cluster) = (Vec::new(), self.context.as_deref() != context);
        for row in rows {
            let after: Outcome = serde_json::from_value(serde_json::to_value(row)?)?;
            let before = self.row(row.event);
            if after.conclusion == "notTried" && before.is_none_or(|before| before.conclusion == after.conclusion) {
                continue;
            }
            let change = match before.map_or(Change::Unknown, |before| before.change_to(&after)) {
                Change::Mended | Change::Broken if is_other_cluster => Change::Differs,
                Change::StillFails | Change::Slower if is_other_cluster => Change::Same,
                // No data was checked.
                Change::Mended if target.pods.protocol.is_none() => Change::Unknown,
                change => change,
            };
            let (old, new) = before.and_then(|before| before.outages(&after)).unzip();
            let rate = before.map(Outcome::rate).filter(|_| change == Change::Mended);
            compared.push(ComparedRow {
                event: row.event,
                title: row.title.clone(),
                before: before.map_or_else(|| "no row".to_owned(), |before| before.words(old)),
                after: after.words(new),
                change,
                luck: rate.map(|rate| rate.luck_in_words(row.runs)),
            });
        }
        let mut notes = Vec::new();
        // Each installation runs without a fault, and has such a row only if that fails.
        let is_calm = rows.iter().all(|row| row.event != Event::NO_FAULT) && rows.iter().any(|row| row.tried.is_some());
        if let Some(before) = self.row(Event::NO_FAULT).filter(|before| is_calm && before.has_failed()) {
            let row = ComparedRow {
                event: Event::NO_FAULT,
                title: Event::NO_FAULT.title(target),
                before: before.words(None),
                after: "passed".to_owned(),
                change: if is_other_cluster { Change::Differs } else { Change::Mended },
                luck: None,
            };
            compared.insert(0, row);
        }
        let is_left_out = |one: &&Outcome| {
            one.conclusion != "notTried" && compared.iter().all(|row| row.event.to_string() != one.event)
        };
        let left_out: Vec<&str> = self.rows.iter().filter(is_left_out).map(|one| one.event.as_str()).collect();
        notes.extend((!left_out.is_empty()).then(|| format!("not tried again: {}", some_names(left_out))));
        let mut failed = rows.iter().filter(|row| row.status() == Status::WRONG).map(|row| row.event);
        if target.adopts_fix && failed.next() == Some(Event::UPGRADE) && failed.next().is_none() {
            notes.push(
                "only the upgrade from the earlier values fails, so the fix is one for new installations".to_owned(),
            );
        }
        let place =
            |context: Option<&str>| context.map_or("a local cluster".to_owned(), |name| format!("the context {name}"));
        notes.extend(
            is_other_cluster.then(|| format!("before: {}; after: {}", place(self.context.as_deref()), place(context))),
        );
        let earlier_profile = self.profile.as_deref().unwrap_or("quick");
        notes.extend(
            (earlier_profile != profile).then(|| format!("the earlier check had the profile {earlier_profile}")),
        );
        Ok(Comparison {
            directory: self.dir.clone(),
            changed_values: self.values.as_ref().map(|earlier| earlier.differing_keys(&target.values)),
            rows: compared,
            notes,
        })
    }
}

impl Comparison {
    pub(super) fn title(&self) -> String {
        format!("Compared with {}", self.directory.display())
    }

    /// The sentences above its table. They have the keys of values, and no value.
    pub(super) fn sentences(&self) -> Vec<String> {
        let values = match self.changed_values.as_deref() {
            None => "the values of the earlier check are not known".to_owned(),
            Some([]) => "no value differs".to_owned(),
            Some(keys) => {
                let (named, others) = keys.split_at(keys.len().min(KEYS_NAMED_MAX));
                let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
                format!("values that differ: {}{more}", named.join(", "))
            }
        };
        [values].into_iter().chain(self.notes.iter().cloned()).collect()
    }
}

impl ComparedRow {
    /// In the order of [`COLUMNS`].
    pub(super) fn cells(&self) -> [String; COLUMNS.len()] {
        let change = match self.change {
            Change::Mended => "mended",
            Change::Broken => "broken",
            Change::Slower => "slower",
            Change::StillFails => "still fails",
            Change::Same => "the same",
            Change::Differs => "DIFFERS",
            Change::Unknown => "-",
        };
        let luck = self.luck.as_ref().map(|luck| format!("; by luck {luck}")).unwrap_or_default();
        [self.title.clone(), self.before.clone(), self.after.clone(), format!("{change}{luck}")]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The conclusion, the outage in seconds, and the failures.
    fn outcome(text: &str) -> Outcome {
        let words: Vec<&str> = text.split(' ').collect();
        let outage = serde_json::json!({"ms": words[1].parse::<u64>().unwrap() * 1_000, "hasEnded": true});
        let row = serde_json::json!({"event": "drain", "conclusion": words[0], "failures": words[2..], "longestWithoutWrite": outage});
        serde_json::from_value(row).unwrap()
    }

    #[test]
    fn a_row_is_mended_or_broken_only_if_both_sides_have_a_verdict() {
        for (before, after, change) in [
            ("wrong 1 lost-writes", "passed 30", Change::Mended),
            ("accepted 1 lost-writes", "passed 1", Change::Mended),
            ("wrong 1 lost-writes", "undecided 1", Change::Unknown),
            ("wrong 1 lost-writes", "notTried 0", Change::Unknown),
            ("wrong 1 lost-writes no-recovery", "accepted 1 lost-writes", Change::StillFails),
            ("wrong 1 lost-writes", "wrong 1 no-recovery", Change::Broken),
            ("passed 1", "wrong 1 no-recovery", Change::Broken),
            ("undecided 1", "wrong 1 no-recovery", Change::Unknown),
            ("passed 10", "passed 17", Change::Same),
            ("passed 10", "passed 18", Change::Slower),
        ] {
            assert_eq!(outcome(before).change_to(&outcome(after)), change, "{before}, {after}");
        }
    }
}
