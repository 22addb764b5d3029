//! The results of a sweep: a row for each run, and a summary for each combination of parameters.

mod csv;
mod html;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use console::print::{self, Table};
use serde::{Deserialize, Serialize};
use timeline::facts::seconds;
use verdict::{Conclusion, Measures};

use crate::PAGE_FILE;
use crate::output::{self, Document};

pub const JSON_FILE: &str = "results.json";
pub const CSV_FILE: &str = "results.csv";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Results {
    pub name: String,
    pub simulated: bool,
    /// The names of the parameters that vary.
    pub parameters: Vec<String>,
    pub planned_runs: u64,
    /// A hash of the scenario file, the combinations and the number of runs. Only the same sweep may be resumed.
    pub fingerprint: String,
    pub first_seed: u64,
    /// The finished runs, ordered by their numbers.
    pub runs: Vec<Run>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// Counts from 1. The runs of one combination have consecutive numbers.
    pub number: u64,
    pub combination: usize,
    pub parameters: BTreeMap<String, String>,
    pub seed: u64,
    /// The command that repeats this run.
    pub command: String,
    #[serde(flatten)]
    pub result: RunResult,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunResult {
    pub verdict: Verdict,
    pub measures: Option<Measures>,
    /// Whether the machine was so busy that the times may be too long.
    pub overloaded: bool,
    /// The reason why the run has not passed.
    pub note: Option<String>,
    /// The path of the run's report, relative to the sweep's directory. Simulated runs have none.
    pub report: Option<String>,
}

/// The worst verdict is the greatest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    Passed,
    /// The run did not reach its first step, for example because the machine lacks something.
    #[default]
    #[serde(alias = "notStarted")]
    NotTried,
    Undecided,
    #[serde(alias = "wrong")]
    Failed,
}

impl From<Conclusion> for Verdict {
    fn from(conclusion: Conclusion) -> Self {
        match conclusion {
            Conclusion::Passed => Self::Passed,
            Conclusion::Wrong => Self::Failed,
            Conclusion::Undecided => Self::Undecided,
            Conclusion::NotStarted => Self::NotTried,
        }
    }
}

impl Verdict {
    pub const fn words(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::NotTried => "not tried",
            Self::Undecided => "undecided",
            Self::Failed => "failed",
        }
    }
}

/// One measure, as a column of the table and as a plot.
struct Column {
    title: &'static str,
    read: fn(&Measures) -> Option<u64>,
    format: fn(u64) -> String,
}

const COLUMNS: [Column; 5] = [
    Column { title: "Held after", read: |all| all.hold_ms, format: seconds },
    Column { title: "Without service", read: |all| all.outage_ms, format: seconds },
    Column { title: "Two copies", read: |all| Some(all.two_copies_ms), format: seconds },
    Column { title: "Writes lost", read: |all| all.lost_writes, format: |count| count.to_string() },
    Column { title: "Elections", read: |all| Some(all.elections), format: |count| count.to_string() },
];

impl Column {
    /// The values of these runs, in ascending order.
    fn values(&self, runs: &[Run]) -> Vec<u64> {
        let mut values: Vec<u64> = runs.iter().filter_map(|run| (self.read)(run.result.measures.as_ref()?)).collect();
        values.sort_unstable();
        values
    }

    /// The median, and the range if the runs differ. Empty if no run has this measure.
    fn cell(&self, runs: &[Run]) -> String {
        let values = self.values(runs);
        let (Some(low), Some(high)) = (values.first(), values.last()) else { return String::new() };
        let [median, low, high] = [median(&values), *low, *high].map(self.format);
        if low == high { median } else { format!("{median} ({low}–{high})") }
    }
}

/// `sorted` must not be empty.
const fn median(sorted: &[u64]) -> u64 {
    sorted[(sorted.len() - 1) / 2].midpoint(sorted[sorted.len() / 2])
}

fn worst_verdict(runs: &[Run]) -> Verdict {
    runs.iter().map(|run| run.result.verdict).max().unwrap_or_default()
}

/// The worst verdict of a combination, with the number of its runs unless all have it.
fn verdict_cell(runs: &[Run]) -> String {
    let worst = worst_verdict(runs);
    let count = runs.iter().filter(|run| run.result.verdict == worst).count();
    let share = if count < runs.len() { format!(" in {count} of {}", runs.len()) } else { String::new() };
    let overloaded = match runs.iter().filter(|run| run.result.overloaded).count() {
        0 => String::new(),
        count => format!("; {count} overloaded"),
    };
    format!("{}{share}{overloaded}", worst.words())
}

impl Results {
    /// The runs of each combination.
    fn combinations(&self) -> impl Iterator<Item = &[Run]> {
        self.runs.chunk_by(|one, other| one.combination == other.combination)
    }

    fn values_of<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = &'a str> {
        self.parameters.iter().map(|name| run.parameters.get(name).map_or("", String::as_str))
    }

    /// The values of a run's parameters, such as `lease=2s, exit=power-off`.
    pub fn label(&self, run: &Run) -> String {
        let pairs = self.parameters.iter().zip(self.values_of(run)).map(|(name, value)| format!("{name}={value}"));
        Vec::from_iter(pairs).join(", ")
    }

    fn titles(&self) -> Vec<&str> {
        self.parameters
            .iter()
            .map(String::as_str)
            .chain(COLUMNS.iter().map(|one| one.title))
            .chain(["Verdict"])
            .collect()
    }

    fn cells(&self, runs: &[Run]) -> Vec<String> {
        let measures = COLUMNS.iter().map(|column| column.cell(runs));
        self.values_of(&runs[0]).map(str::to_owned).chain(measures).chain([verdict_cell(runs)]).collect()
    }

    pub fn worst_verdict(&self) -> Verdict {
        worst_verdict(&self.runs)
    }

    /// Prints the table, and for each combination the reason of its first run that has not passed.
    pub fn print(&self) {
        let mut table = Table::new(self.titles().into_iter().map(str::to_uppercase));
        let or_dash = |cell: String| if cell.is_empty() { "-".to_owned() } else { cell };
        self.combinations().for_each(|runs| table.row(self.cells(runs).into_iter().map(or_dash).collect()));
        table.print();
        for run in self.combinations().filter_map(|runs| runs.iter().find(|run| run.result.note.is_some())) {
            print::note(format!("{}: {}", self.label(run), run.result.note.as_deref().unwrap_or_default()));
        }
        if self.runs.iter().any(|run| run.result.overloaded) {
            print::note("warning: the times of runs on an overloaded machine may be too long; --jobs lowers the load");
        }
    }

    /// Writes the JSON, the CSV and the page. The JSON is replaced atomically, so that a sweep can be resumed after a kill.
    pub fn write(&self, dir: &Path) -> anyhow::Result<()> {
        let (json, aside) = (dir.join(JSON_FILE), dir.join("results.new"));
        output::write(&aside, Document::Json(&serde_json::to_string_pretty(self)?))?;
        std::fs::rename(&aside, &json).with_context(|| format!("writing {}", json.display()))?;
        output::write(&dir.join(CSV_FILE), Document::Text(&csv::render(self)?))?;
        Ok(output::write(&dir.join(PAGE_FILE), Document::Html(&html::page(self)))?)
    }

    pub fn read(dir: &Path) -> anyhow::Result<Self> {
        let path = dir.join(JSON_FILE);
        let read = || anyhow::Ok(serde_json::from_slice(&std::fs::read(&path)?)?);
        read().with_context(|| format!("reading {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One combination, with a run for each outage.
    fn results(value: &str, outages_ms: &[u64]) -> Results {
        let run = |(number, outage_ms): (u64, &u64)| Run {
            number,
            combination: 0,
            parameters: [("x".to_owned(), value.to_owned())].into(),
            seed: number,
            command: String::new(),
            result: RunResult {
                verdict: if number == 2 { Verdict::Failed } else { Verdict::Passed },
                measures: Some(Measures { outage_ms: Some(*outage_ms), ..Measures::default() }),
                overloaded: number == 3,
                ..RunResult::default()
            },
        };
        Results {
            name: "a".to_owned(),
            simulated: true,
            parameters: vec!["x".to_owned()],
            planned_runs: 4,
            fingerprint: String::new(),
            first_seed: 1,
            runs: (1..).zip(outages_ms).map(run).collect(),
        }
    }

    #[test]
    fn summary_has_median_range_and_worst_verdict() {
        let all = results("1", &[9_000, 1_000, 2_000, 3_000]);
        assert_eq!(
            all.cells(&all.runs),
            ["1", "", "2.5s (1.0s–9.0s)", "0.0s", "", "0", "failed in 1 of 4; 1 overloaded"]
        );
    }

    #[test]
    fn parameter_with_the_name_of_a_column_gets_a_prefix() {
        let mut all = results("1", &[]);
        all.parameters = ["seed", "lease", "run"].map(str::to_owned).into();
        assert!(csv::render(&all).unwrap().starts_with("run,with.seed,lease,with.run,seed,"));
    }

    #[test]
    fn parameter_stays_text_in_every_format() {
        for (value, expected) in
            [("=1+1", "'=1+1"), ("@a", "'@a"), ("-2+3", "'-2+3"), ("-2", "-2"), ("a,\"b\"\n", "a,\"b\"\n")]
        {
            let text = csv::render(&results(value, &[1_500])).unwrap();
            let record = ::csv::Reader::from_reader(text.as_bytes()).into_records().next().unwrap().unwrap();
            assert_eq!((&record[1], &record[4]), (expected, "1.5"));
        }
        let mut all = results("<script>", &[1]);
        all.parameters.push("<script>".to_owned());
        assert!(!html::page(&all).contains("<script>"));
    }
}
