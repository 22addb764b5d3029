//! Renders results as JUnit XML. The file contains a failure or an error if and only if the command's exit code is not 0.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use console::error::CliError;
use verdict::{Case, Cases, Conclusion, Status};

use super::output::{self, Document};
use super::{Outcome, PAGE_FILE};

#[derive(Clone, Debug)]
pub struct Suite {
    name: String,
    seconds: f64,
    conclusion: Conclusion,
    properties: Vec<(&'static str, String)>,
    cases: Vec<Case>,
}

impl Suite {
    /// Builds a suite from `cases`. Cases that never ran are omitted, because CI services show a skipped case as a success.
    pub fn new(name: &str, seconds: f64, cases: &Cases) -> Self {
        let conclusion = cases.conclusion();
        Self {
            name: name.to_owned(),
            seconds,
            conclusion,
            properties: vec![("conclusion", conclusion.as_str().to_owned())],
            cases: cases.iter().filter(|case| case.status() != Status::NotTried).cloned().collect(),
        }
    }

    /// Builds the suite for a search. An extra first case reports whether the search reached a result. Its duration is the time
    /// spent outside of runs.
    pub fn from_search(name: &str, seconds: f64, cases: &Cases, progress: &str) -> Self {
        let mut suite = Self::new(name, seconds, cases);
        let rest = Duration::from_secs_f64(seconds).saturating_sub(cases.iter().map(|case| case.took).sum());
        suite.cases.insert(0, cases.summary_case("the search ends with a result", progress).lasting(rest));
        suite
    }

    /// Returns the suite of one run, which is kept in `dir`.
    pub fn from_run(outcome: &Outcome, dir: Option<&Path>) -> Self {
        let name = dir.and_then(Path::file_name).map_or(outcome.name.as_str().into(), |name| name.to_string_lossy());
        Self::new(&name, outcome.until_ms as f64 / 1_000.0, &Cases::from_parts(&outcome.judgement))
            .with_properties([("again", outcome.again.clone())])
            .with_properties(dir.map(|dir| ("report", dir.join(PAGE_FILE).display().to_string())))
    }

    /// Returns the suite of a scenario that was refused.
    pub fn not_started(name: &str, error: &CliError) -> Self {
        Self::new(name, 0.0, &Cases::from_refusal(error))
    }

    /// Builds the suite for a scenario with invalid files. Omits the error, which may quote Secret values not yet registered for redaction.
    pub fn unreadable(name: &str) -> Self {
        let text = "the scenario or one of its manifests cannot be read; standard error has the place and the reason";
        Self::not_started(name, &CliError::refused(text))
    }

    pub fn with_properties(mut self, properties: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        self.properties.extend(properties);
        self
    }

    pub fn with_case(mut self, case: Option<Case>) -> Self {
        self.cases.extend(case);
        self
    }

    pub fn has_passed(&self) -> bool {
        self.conclusion == Conclusion::Passed
    }

    /// Returns the name of the XML element for a case's result. If a search passed, its undecided runs are marked as skipped.
    fn element(&self, case: &Case) -> &'static str {
        match case.status() {
            Status::PASSED | Status::Accepted => "system-out",
            Status::WRONG => "failure",
            _ if self.has_passed() => "skipped",
            _ => "error",
        }
    }

    /// Renders the suite as XML. The caller has already escaped `name`.
    fn to_xml(&self, name: &str, escape: &dyn Fn(&str) -> String) -> String {
        let mut names = Names::default();
        let property =
            |(name, value): &(&str, String)| format!("      <property name=\"{name}\" value=\"{}\"/>\n", escape(value));
        let case = |case: &Case| {
            let element = self.element(case);
            let message = escape(&case.message);
            let attributes = match case.status() {
                Status::Concluded(conclusion) if conclusion != Conclusion::Passed => {
                    format!(" type=\"{}\" message=\"{message}\"", conclusion.as_str())
                }
                _ => String::new(),
            };
            let text = escape(&[std::slice::from_ref(&case.message), &case.details].concat().join("\n"));
            format!(
                "    <testcase classname=\"{name}\" name=\"{}\" time=\"{:.3}\">\n      <{element}{attributes}>{text}</{element}>\n    </testcase>\n",
                names.distinct(&escape(&case.name)),
                case.took.as_secs_f64()
            )
        };
        format!(
            "  <testsuite name=\"{name}\" {}>\n    <properties>\n{}    </properties>\n{}  </testsuite>\n",
            counts(std::slice::from_ref(self)),
            self.properties.iter().map(property).collect::<String>(),
            self.cases.iter().map(case).collect::<String>(),
        )
    }
}

/// The names in use. CI services show only one of several cases with the same name.
#[derive(Default)]
struct Names(BTreeSet<String>);

impl Names {
    /// Adds a number to a name that is taken.
    fn distinct(&mut self, name: &str) -> String {
        let (mut candidate, mut number) = (name.to_owned(), 1);
        while !self.0.insert(candidate.clone()) {
            number += 1;
            candidate = format!("{name} ({number})");
        }
        candidate
    }
}

/// Writes the suites to the `--junit` path, if one was given.
pub fn write(path: Option<&Path>, suites: &[Suite]) -> Result<(), CliError> {
    path.map_or(Ok(()), |path| output::write(path, Document::Junit(suites)))
}

fn counts(suites: &[Suite]) -> String {
    let elements: Vec<_> = suites.iter().flat_map(|suite| suite.cases.iter().map(|case| suite.element(case))).collect();
    let [failures, errors, skipped] =
        ["failure", "error", "skipped"].map(|name| elements.iter().filter(|one| **one == name).count());
    let seconds = suites.iter().fold(0.0, |sum, suite| sum + suite.seconds);
    format!(
        r#"tests="{}" failures="{failures}" errors="{errors}" skipped="{skipped}" time="{seconds:.3}""#,
        elements.len()
    )
}

/// Renders the suites as JUnit XML. Each text passes through `change` before it is escaped.
pub(crate) fn to_xml(suites: &[Suite], change: &dyn Fn(&str) -> String) -> String {
    let counts = counts(suites);
    let written = |text: &str| escape(&change(text));
    let mut names = Names::default();
    let suites: String =
        suites.iter().map(|suite| suite.to_xml(&names.distinct(&written(&suite.name)), &written)).collect();
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {counts}>\n{suites}</testsuites>\n")
}

/// Escapes text for XML. Most control characters are illegal in XML, and a raw newline or tab in an attribute would be read as a space.
fn escape(text: &str) -> String {
    let is_forbidden = |one: char| (one.is_control() && !"\n\t".contains(one)) || "\u{fffe}\u{ffff}".contains(one);
    super::html::escape(&text.replace(is_forbidden, "\u{fffd}")).replace('\n', "&#10;").replace('\t', "&#9;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases_have_times_and_names_that_differ_also_after_secrets_are_hidden() {
        let mut cases = Cases::default();
        for (name, ms) in [("saw a", 1_500), ("saw b", 250)] {
            cases.add(Case::undecided(name, "").lasting(Duration::from_millis(ms)));
        }
        let suite = Suite::from_search("db", 2.0, &cases, "");
        let xml = to_xml(&[suite.clone(), suite], &|text| text.replace("saw b", "saw a"));
        assert!(xml.contains(r#"<testsuites tests="6" failures="0" errors="4" skipped="0" time="4.000">"#), "{xml}");
        for suite in ["db", "db (2)"] {
            for (name, time) in [("the search ends with a result", "0.250"), ("saw a", "1.500"), ("saw a (2)", "0.250")]
            {
                assert!(
                    xml.contains(&format!(r#"<testcase classname="{suite}" name="{name}" time="{time}">"#)),
                    "{xml}"
                );
            }
        }
    }

    #[test]
    fn the_text_of_a_user_stays_text() {
        let xml = to_xml(&[Suite::not_started("a<b", &CliError::refused("\"x\" & ]]>\u{1b}[2J\n\t"))], &str::to_owned);
        assert!(xml.contains(r#"<testsuite name="a&lt;b" tests="1" failures="0" errors="1""#), "{xml}");
        assert!(
            xml.contains("type=\"notStarted\" message=\"&quot;x&quot; &amp; ]]&gt;\u{fffd}[2J&#10;&#9;\""),
            "{xml}"
        );
    }
}
