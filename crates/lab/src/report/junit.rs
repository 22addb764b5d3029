//! The results of runs as JUnit XML: a suite for each run, and a case for each expectation. Nothing is `skipped`, because CI
//! services show that as a success.

use std::path::Path;

use console::error::CliError;

use super::{Conclusion, Outcome, PAGE_FILE};
use crate::verdict::evaluation::Finding;

const STEPS: &str = "the steps are carried out";

#[derive(Clone, Debug)]
pub(crate) struct Suite {
    name: String,
    seconds: f64,
    properties: Vec<(&'static str, String)>,
    cases: Vec<Case>,
}

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) conclusion: Conclusion,
    pub(crate) message: String,
    pub(crate) details: Vec<String>,
}

impl Suite {
    pub(crate) const fn new(
        name: String,
        seconds: f64,
        properties: Vec<(&'static str, String)>,
        cases: Vec<Case>,
    ) -> Self {
        Self { name, seconds, properties, cases }
    }

    /// `dir` is the directory in which the run is kept.
    pub(crate) fn of(outcome: &Outcome, dir: Option<&Path>) -> Self {
        let has_begun = outcome.conclusion != Conclusion::NotStarted;
        let undecided = if has_begun { Conclusion::Undecided } else { Conclusion::NotStarted };
        let case = |finding: &Finding| Case {
            name: finding.text.clone(),
            conclusion: match (finding.is_met, finding.is_undecided || finding.is_premise) {
                (true, _) => Conclusion::Passed,
                (false, true) => undecided,
                (false, false) => Conclusion::Wrong,
            },
            message: finding.sentence.clone(),
            details: finding.evidence(),
        };
        let steps = Case {
            name: STEPS.to_owned(),
            conclusion: if outcome.failure.is_none() && has_begun { Conclusion::Passed } else { undecided },
            message: outcome.failure.clone().unwrap_or_default(),
            details: outcome.notes.clone(),
        };
        let findings = outcome.expectations.iter().chain([&outcome.checkers]).filter(|one| outcome.shows(one));
        let mut properties =
            vec![("conclusion", outcome.conclusion.as_str().to_owned()), ("again", outcome.again.clone())];
        properties.extend(dir.map(|dir| ("report", dir.join(PAGE_FILE).display().to_string())));
        Self {
            name: dir
                .and_then(Path::file_name)
                .map_or_else(|| outcome.name.clone(), |name| name.to_string_lossy().into_owned()),
            seconds: outcome.until_ms as f64 / 1_000.0,
            properties,
            cases: std::iter::once(steps).chain(findings.map(case)).collect(),
        }
    }

    /// For a scenario that was refused.
    pub(crate) fn not_started(name: &str, error: &CliError) -> Self {
        let conclusion = Conclusion::NotStarted;
        let case =
            Case { name: STEPS.to_owned(), conclusion, message: error.message.clone(), details: error.details.clone() };
        let properties = vec![("conclusion", conclusion.as_str().to_owned())];
        Self { name: name.to_owned(), seconds: 0.0, properties, cases: vec![case] }
    }

    /// For a scenario with a mistake in its files. The reason quotes them, and their Secrets are not known.
    pub(crate) fn unreadable(name: &str) -> Self {
        let text = "the scenario or one of its manifests cannot be read; standard error has the place and the reason";
        Self::not_started(name, &CliError::refused(text))
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.cases.iter().all(|case| case.conclusion == Conclusion::Passed)
    }

    fn to_xml(&self, escape: &dyn Fn(&str) -> String) -> String {
        let name = escape(&self.name);
        let property =
            |(name, value): &(&str, String)| format!("      <property name=\"{name}\" value=\"{}\"/>\n", escape(value));
        format!(
            "  <testsuite name=\"{name}\" {} time=\"{:.3}\">\n    <properties>\n{}    </properties>\n{}  </testsuite>\n",
            counts(&self.cases),
            self.seconds,
            self.properties.iter().map(property).collect::<String>(),
            self.cases.iter().map(|case| case.to_xml(&name, escape)).collect::<String>(),
        )
    }
}

impl Case {
    fn to_xml(&self, suite: &str, escape: &dyn Fn(&str) -> String) -> String {
        let text = escape(&[std::slice::from_ref(&self.message), &self.details].concat().join("\n"));
        let attributes = format!(" type=\"{}\" message=\"{}\"", self.conclusion.as_str(), escape(&self.message));
        let (element, attributes) = match self.conclusion {
            Conclusion::Passed => ("system-out", ""),
            Conclusion::Wrong => ("failure", attributes.as_str()),
            Conclusion::Undecided | Conclusion::NotStarted => ("error", attributes.as_str()),
        };
        let name = escape(&self.name);
        format!(
            "    <testcase classname=\"{suite}\" name=\"{name}\">\n      <{element}{attributes}>{text}</{element}>\n    </testcase>\n"
        )
    }
}

fn counts<'a>(cases: impl IntoIterator<Item = &'a Case>) -> String {
    let conclusions: Vec<Conclusion> = cases.into_iter().map(|case| case.conclusion).collect();
    let [passed, wrong] =
        [Conclusion::Passed, Conclusion::Wrong].map(|one| conclusions.iter().filter(|own| **own == one).count());
    format!("tests=\"{}\" failures=\"{wrong}\" errors=\"{}\"", conclusions.len(), conclusions.len() - passed - wrong)
}

/// Applies `change` to each text.
pub(super) fn to_xml(suites: &[Suite], change: &dyn Fn(&str) -> String) -> String {
    let counts = counts(suites.iter().flat_map(|suite| &suite.cases));
    let suites: String = suites.iter().map(|suite| suite.to_xml(&|text| escape(&change(text)))).collect();
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {counts}>\n{suites}</testsuites>\n")
}

/// XML has no way to write most control characters.
fn escape(text: &str) -> String {
    let is_forbidden = |one: char| (one.is_control() && !"\n\t".contains(one)) || "\u{fffe}\u{ffff}".contains(one);
    super::html::escape(&text.replace(is_forbidden, "\u{fffd}")).replace('\n', "&#10;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_user_stays_text() {
        let xml = to_xml(&[Suite::not_started("a<b", &CliError::refused("\"x\" & ]]>\u{1b}[2J\n"))], &str::to_owned);
        assert!(xml.contains(r#"<testsuite name="a&lt;b" tests="1" failures="0" errors="1""#), "{xml}");
        assert!(xml.contains("type=\"notStarted\" message=\"&quot;x&quot; &amp; ]]&gt;\u{fffd}[2J&#10;\""), "{xml}");
    }
}
