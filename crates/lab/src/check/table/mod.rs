//! The result of a check: its rows, its exit code, and its forms for the terminal and for JUnit.

pub(super) mod html;
pub(super) mod markdown;
mod terminal;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Instant;

use clap::ValueEnum as _;
use console::error::CliError;
use console::print::{self, some_names};
use domain::profile::Profile;
use local_cluster::shell_word;
use report::junit;
use serde::{Serialize, Serializer};
use verdict::{Cases, Conclusion, Status};

use super::comparison::{self, Comparison};
use super::discovery::{Found, Target};
use super::events::Event;
use super::row::Row;
use super::untried::Untried;

/// A new one comes last, because scripts count them.
const COLUMNS: [&str; 6] =
    ["Event", "Writes lost", "No write for", "All ready after", "Conclusion", "Application outage"];
/// The index of the conclusion among them.
const CONCLUSION: usize = 4;
const LOWER_BOUNDS: &str =
    "with the profile quick, the times are lower bounds, and a chart that passes may still fail in Kubernetes";
const SAMPLE: &str = "a row is one sample, or up to three of a quick crash or power loss; --times takes more";
const NO_DATA: &str = "no data was checked, because the protocol is unknown";

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Table {
    name: String,
    profile: &'static str,
    /// The context of the user's Kubernetes, if the check ran there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) context: Option<String>,
    /// The flags that lead a run to the same cluster, each after a space.
    #[serde(skip)]
    pub(super) cluster_flags: String,
    /// The result in one sentence.
    headline: String,
    #[serde(rename = "conclusion", serialize_with = "serialize_conclusion")]
    cases: Cases,
    found: Vec<Found>,
    pub(super) rows: Vec<Row>,
    /// The limits of the whole table, and the accepted failures that did not occur.
    pub(super) notes: Vec<String>,
    /// The parts of the release about which the table says nothing.
    not_tried: Vec<Untried>,
    #[serde(skip)]
    lasting_pods: BTreeSet<String>,
    /// Whether its upgrade is one that the user has not asked for.
    #[serde(skip)]
    adopts_fix: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) comparison: Option<Comparison>,
    took_ms: u64,
    #[serde(skip)]
    pub(super) is_interrupted: bool,
    /// Whether it is to show that earlier failures are mended, which a row that is not tried does not.
    #[serde(skip)]
    pub(super) must_try_all: bool,
    #[serde(skip)]
    has_load: bool,
    /// How many further events `--thorough` would try.
    #[serde(skip)]
    thorough_count: usize,
    #[serde(skip)]
    dir: PathBuf,
    #[serde(skip)]
    began: Instant,
}

impl Table {
    pub(super) fn new(name: String, profile: Profile, dir: PathBuf) -> Self {
        Self {
            name,
            profile: profile.name(),
            context: None,
            cluster_flags: String::new(),
            headline: String::new(),
            cases: Cases::default(),
            found: Vec::new(),
            rows: Vec::new(),
            notes: Vec::from_iter((profile == Profile::Quick).then(|| LOWER_BOUNDS.to_owned())),
            not_tried: Vec::new(),
            lasting_pods: BTreeSet::new(),
            adopts_fix: false,
            comparison: None,
            took_ms: 0,
            is_interrupted: false,
            must_try_all: false,
            has_load: false,
            thorough_count: 0,
            dir,
            began: Instant::now(),
        }
    }

    /// A check `is_plain` unless flags have chosen its events.
    pub(super) fn describe(&mut self, target: &Target, is_plain: bool) {
        self.found.clone_from(&target.found);
        self.notes.extend(target.notes.iter().cloned());
        self.not_tried.clone_from(&target.untried);
        self.lasting_pods.clone_from(&target.lasting_pods);
        self.adopts_fix = target.adopts_fix;
        let further =
            Event::value_variants().iter().filter(|event| event.is_thorough() && event.obstacle(target).is_none());
        self.thorough_count = if is_plain { further.count() } else { 0 };
        self.has_load = target.pods.protocol.is_some();
    }

    /// Applies the accepted failures, and concludes. All rows must be there.
    pub(super) fn finish(&mut self, accepted: &BTreeSet<String>) {
        self.not_tried.extend(self.rows.iter().find_map(|row| row.doubt.clone()));
        let mut cases = Cases::new(accepted.clone());
        for row in &mut self.rows {
            row.case = cases.apply_accepted(row.case.clone());
        }
        for row in &self.rows {
            let columns = COLUMNS[1..CONCLUSION].iter().chain(&COLUMNS[CONCLUSION + 1..]);
            let measures = columns.zip(row.measures()).map(|(column, cell)| format!("{column}: {cell}"));
            let details = measures.chain(row.causes_and_notes()).chain(self.again(row)).collect();
            cases.add(row.case.clone().described(row.summary(), details));
        }
        let is_spared = |pod: &&String| self.rows.iter().all(|row| !row.hit_pods.contains(*pod));
        let spared: Vec<&str> = self.lasting_pods.iter().filter(is_spared).map(String::as_str).collect();
        if !spared.is_empty() {
            self.not_tried.push(Untried::note(format!("faults of {}: no event has hit them", spared.join(", "))));
        }
        if let Some(reason) = self.undecided_reason(&cases) {
            cases.add_doubt(CliError::refused(format!("The check of {} is undecided: {reason}", self.name)));
        }
        let has_passed = |name: &&String| {
            let event = name.split(':').next();
            cases.iter().any(|case| Some(case.name.as_str()) == event && case.status() == Status::PASSED)
        };
        self.notes
            .extend(accepted.iter().filter(has_passed).map(|name| format!("{name} is accepted, but did not occur")));
        let is_sample = |row: &Row| row.runs > 0 && row.event < Event::CRASH_STATES && !row.shows_runs;
        self.notes.extend(self.rows.iter().any(is_sample).then(|| SAMPLE.to_owned()));
        self.took_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.cases = cases;
        self.headline = self.headline();
        let outages = self.rows.iter().filter_map(|row| Some((row.application_outage?, row)));
        if let Some((outage, row)) = outages.max_by_key(|(outage, _)| outage.ms) {
            self.headline += &format!("; the application's longest outage was {outage} ({})", row.title);
        }
        if self.thorough_count > 0 {
            self.headline += &format!("; --thorough adds {}", count_events(self.thorough_count));
        }
    }

    /// Why the rows prove too little, whatever their conclusions are.
    fn undecided_reason(&self, cases: &Cases) -> Option<String> {
        let undecided = cases.count(Status::UNDECIDED);
        let is_asked = |row: &&Row| !(self.adopts_fix && row.event == Event::UPGRADE);
        if self.is_interrupted {
            Some("it was interrupted".to_owned())
        } else if undecided > 0 {
            Some(format!("{undecided} of {} gave too little evidence", count_tried(cases)))
        } else if let Some(row) =
            self.rows.iter().filter(is_asked).find(|row| self.must_try_all && row.status() == Status::NotTried)
        {
            Some(format!("the {} could not be tried again", row.title))
        } else if !self.rows.iter().any(|row| row.event != Event::SEARCH && row.status().is_good()) {
            Some("no event could be tried".to_owned())
        } else if let Some(part) = self.not_tried.iter().find(|part| part.can_stop) {
            Some(format!("Kubernetes may stop a pod or its traffic for a part that was not tried: {}", part.sentence))
        } else {
            (!self.has_load).then(|| NO_DATA.to_owned())
        }
    }

    fn headline(&self) -> String {
        let Self { name, cases, .. } = self;
        let tried = count_tried(cases);
        let passed = format!("{name} passed {} of {tried}", cases.count(Status::PASSED));
        match cases.conclusion() {
            Conclusion::Wrong
                if self.rows.iter().any(|row| row.event == Event::NO_FAULT && row.status() == Status::WRONG) =>
            {
                format!("{name} failed without any fault")
            }
            Conclusion::Wrong => format!("{name} failed {} of {tried}", cases.count(Status::WRONG)),
            Conclusion::Passed if cases.count(Status::Accepted) > 0 => {
                format!("{passed}, and the other failures are accepted")
            }
            Conclusion::Passed => passed,
            Conclusion::Undecided | Conclusion::NotStarted => cases.summary_case("", "").message,
        }
    }

    /// The table has said all, so the error has no message.
    pub(super) fn result(&self) -> Result<(), CliError> {
        self.cases.result().map_err(|error| CliError { message: String::new(), ..error })
    }

    /// Whether a search of the same scenario can show more.
    pub(super) fn can_be_searched(&self) -> bool {
        self.has_load && !self.is_interrupted && self.rows.iter().all(|row| row.event != Event::NO_FAULT)
    }

    /// The command that repeats a row.
    fn again(&self, row: &Row) -> Option<String> {
        Some(format!(
            "holdfast experiment run {}{}",
            shell_word(&self.dir.join(row.scenario.as_ref()?)),
            self.cluster_flags
        ))
    }

    pub(super) fn print(&self) {
        let rows: Vec<Cells> =
            self.rows.iter().map(|row| cells(row.title.clone(), row.measures(), row.result())).collect();
        print::line("");
        terminal::print(&rows);
        for row in self.rows.iter().filter(|row| !row.details().is_empty()) {
            print::line("");
            print::section(&format!("{}:", row.title), row.details().into_iter());
            if let Some((report, again)) = row.report.as_ref().zip(self.again(row)) {
                print::line(format!("  report: {}", self.dir.join(report).display()));
                print::line(format!("  again:  {again}"));
            }
        }
        if let Some(comparison) = &self.comparison {
            print::line("");
            print::section(&format!("{}:", comparison.title()), comparison.sentences().into_iter());
            let mut table = print::Table::new(comparison::COLUMNS.map(str::to_uppercase));
            comparison.rows.iter().for_each(|row| table.row(row.cells().to_vec()));
            print::line("");
            table.print();
        }
        print::line("");
        if self.rows.iter().any(|row| row.event != Event::SEARCH && row.status() == Status::WRONG) {
            // The next fix is an upgrade from the same values.
            let first = self.comparison.as_ref().filter(|_| self.adopts_fix).map_or(&self.dir, |one| &one.directory);
            print::line(format!("to prove a fix, add: --compare {} --only-failed", shell_word(first)));
        }
        self.not_tried().for_each(|line| print::sentence(&line));
        self.notes.iter().for_each(|note| print::sentence(&format!("note: {note}")));
        print::sentence(&self.headline);
    }

    /// A line for each part of the release that was not tried.
    fn not_tried(&self) -> impl Iterator<Item = String> {
        self.not_tried.iter().map(|part| format!("not tried: {}", part.sentence))
    }

    /// Those lines, and the notes.
    fn remarks(&self) -> impl Iterator<Item = String> {
        self.not_tried().chain(self.notes.iter().cloned())
    }

    pub(super) fn to_json(&self) -> serde_json::Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(super) fn to_suite(&self) -> junit::Suite {
        let cases = &self.cases;
        let lacks_error = cases.conclusion() == Conclusion::Undecided && cases.count(Status::UNDECIDED) == 0;
        let not_tried = cases.iter().filter(|case| case.status() == Status::NotTried);
        junit::Suite::new(&self.name, self.took_ms as f64 / 1_000.0, cases)
            .with_case(lacks_error.then(|| cases.summary_case("the check is decided", "")))
            .with_properties([
                ("profile", self.profile.to_owned()),
                ("notTried", some_names(not_tried.map(|case| &case.name))),
                ("report", self.dir.join(report::PAGE_FILE).display().to_string()),
            ])
            .with_properties(self.remarks().map(|note| ("note", note)))
    }
}

/// The cells of a row, in the order of [`COLUMNS`].
type Cells = [String; COLUMNS.len()];

fn cells(title: String, [lost, inside, ready, outside]: [String; 4], conclusion: String) -> Cells {
    [title, lost, inside, ready, conclusion, outside]
}

fn count_events(count: usize) -> String {
    format!("{count} {}", if count == 1 { "event" } else { "events" })
}

/// Such as `6 events (2 more could not be tried)`.
fn count_tried(cases: &Cases) -> String {
    let not_tried = cases.count(Status::NotTried);
    let tried = cases.iter().count() - not_tried;
    let events = count_events(tried);
    if not_tried == 0 { events } else { format!("{events} ({not_tried} more could not be tried)") }
}

fn serialize_conclusion<S: Serializer>(cases: &Cases, serializer: S) -> Result<S::Ok, S::Error> {
    cases.conclusion().serialize(serializer)
}

#[cfg(test)]
mod tests {
    use report::output::Document;
    use verdict::Case;
    use verdict::testing::{MET, REFUTED, WITHOUT_PERIOD, judged};

    use super::*;

    /// Each row has an event, and the expectations of its run; without any, it is not tried.
    fn table(rows: &[(Event, &[&str])], has_load: bool, text: &str) -> Table {
        let row = |(event, expectations): &(Event, &[&str])| {
            Row::new(*event, &Target::default(), |name| match expectations {
                [] => Case::not_tried(name, text),
                _ => Case::from_run(name, &judged("do: get pods", expectations, |_| {}), &event.scopes())
                    .described(text, Vec::new()),
            })
        };
        let mut table = Table {
            rows: rows.iter().map(row).collect(),
            has_load,
            ..Table::new(text.into(), Profile::Kubernetes, PathBuf::new())
        };
        table.finish(&["drain:unexpected", "no-fault:unexpected"].map(str::to_owned).into());
        table
    }

    #[test]
    fn all_outputs_pass_only_if_the_check_has_proved_something() {
        let passed = (Event::CRASH_ALL, &[MET][..]);
        let not_tried = (Event::POWER_LOSS, &[][..]);
        let undecided = (Event::DELETE_POD, &[WITHOUT_PERIOD][..]);
        for (rows, has_load, code) in [
            (&[passed, not_tried][..], true, 0),
            (&[(Event::DRAIN, &[REFUTED])], true, 0),
            (&[(Event::DRAIN, &[REFUTED, WITHOUT_PERIOD])], true, 3),
            (&[(Event::NO_FAULT, &[REFUTED])], true, 1),
            (&[passed, (Event::SEARCH, &[REFUTED])], true, 1),
            (&[(Event::UPGRADE, &[REFUTED]), undecided], false, 1),
            (&[passed, undecided], true, 3),
            (&[not_tried], true, 3),
            (&[not_tried, (Event::SEARCH, &[MET])], true, 3),
            (&[passed], false, 3),
        ] {
            let table = table(rows, has_load, "db");
            assert_eq!(table.result().err().map_or(0, |error| error.failure as u8), code, "{rows:?}");
            let xml = Document::Junit(&[table.to_suite()]).render(&str::to_owned);
            assert_eq!(xml.contains("<failure"), code == 1, "{xml}");
            assert_eq!(xml.contains("<failure") || xml.contains("<error"), code != 0, "{xml}");
            let conclusion = ["passed", "wrong", "", "undecided"][usize::from(code)];
            assert_eq!(serde_json::to_value(&table).unwrap()["conclusion"], conclusion);
            assert_eq!(markdown::of(&table).starts_with("### db passed"), code == 0, "{rows:?}");
        }
    }

    #[test]
    fn the_text_of_a_user_stays_text() {
        let table = table(&[(Event::DRAIN, &[]), (Event::UPGRADE, &[WITHOUT_PERIOD])], true, "<i>|`x`\n@y");
        assert!(!html::page(&table).contains("<i>"));
        assert_eq!(markdown::of(&table).matches("\\<i\\>\\|\\`x\\` \\@y").count(), 3);
    }
}
