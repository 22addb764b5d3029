//! The results of a search for a CI job: its accepted failures, its JUnit file, and its exit code.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use console::error::CliError;
use report::junit::{self, Suite};
use verdict::Cases;

use crate::accepted::{self, Validator};

#[derive(Clone, Debug, Default, Args)]
pub(super) struct ResultFlags {
    /// A failure that does not change the exit code, such as crash:lost-writes, or with --account crash:missing/secret/tls; can be repeated.
    #[arg(long, value_name = "KIND:FAILURE", value_delimiter = ',')]
    pub(super) accept: Vec<String>,
    /// File with such a failure on each line.
    #[arg(long, value_name = "FILE")]
    accept_file: Option<PathBuf>,
    /// Also write the result of each run to this file, as JUnit XML.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct Results<'a> {
    pub(super) cases: Cases,
    /// A sentence about the progress of the search.
    pub(super) progress: String,
    pub(super) properties: Vec<(&'static str, String)>,
    flags: &'a ResultFlags,
    scenario: &'a Path,
    began: Instant,
}

impl<'a> Results<'a> {
    pub(super) fn new(flags: &'a ResultFlags, scenario: &'a Path) -> Self {
        let cases = Cases::for_search([].into());
        Self { cases, progress: String::new(), properties: Vec::new(), flags, scenario, began: Instant::now() }
    }

    /// Replaces the results of an earlier search, and reads the accepted failures.
    pub(super) fn begin(&mut self, validate: Validator) -> Result<(), CliError> {
        self.write_refusal()?;
        self.cases =
            Cases::for_search(accepted::read(&self.flags.accept, self.flags.accept_file.as_deref(), validate)?);
        Ok(())
    }

    /// The reason may quote a file whose Secrets are not known.
    fn write_refusal(&self) -> Result<(), CliError> {
        let error =
            CliError::refused("the search has not got as far as its runs with faults; standard error has the reason");
        junit::write(self.flags.junit.as_deref(), &[Suite::not_started(&self.scenario.to_string_lossy(), &error)])
    }

    /// Writes the file that a killed process leaves. `cases` are the results so far.
    pub(super) fn write_unfinished(&self, mut cases: Cases) -> Result<(), CliError> {
        cases.add_doubt(CliError::refused("holdfast was killed before the end of the search"));
        self.write(&cases)
    }

    /// Adds the result of the runs, and writes the file.
    pub(super) fn finish(&mut self, ended: Result<(), CliError>) {
        if let Err(error) = ended {
            self.cases.add_doubt(error);
        }
        if let Err(error) = self.write(&self.cases) {
            self.cases.add_doubt(error);
        }
    }

    fn write(&self, cases: &Cases) -> Result<(), CliError> {
        let seconds = self.began.elapsed().as_secs_f64();
        let suite = Suite::from_search(&self.scenario.to_string_lossy(), seconds, cases, &self.progress);
        junit::write(self.flags.junit.as_deref(), &[suite.with_properties(self.properties.clone())])
    }
}
