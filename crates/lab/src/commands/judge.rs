//! `judge`: checks a kept run or the log of a local cluster with the checkers of this version.

use std::path::{Path, PathBuf};

use clap::Args;
use cli::error::CliError;
use cli::output::print;
use cli::past::kept;
use cli::past::logs::read_logs;
use domain::id::Revision;
use sim::recording::judge_except;

use crate::report::Outcome;
use crate::scenario::Scenario;
use crate::scenario::expectation::Expectation;
use crate::scenario::run::verdict;

#[derive(Debug, Args)]
pub struct Judge {
    /// A kept run, or the data directory of a local cluster or a copy of it [default: that of the cluster].
    #[arg(value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
}

pub(crate) fn run(dir: &Path) -> Result<(), CliError> {
    let Some(run) = kept::read(dir)? else {
        let logs = read_logs(dir, None)?;
        if logs.is_empty() {
            return Err(CliError::refused(format!(
                "{} is neither a run nor the data directory of a cluster",
                dir.display()
            )));
        }
        let judged = judge_except(&logs, &[]).map_err(|violation| CliError::refused(violation.to_string()))?;
        print::line(verdict(&judged, Revision(0)));
        return Ok(());
    };
    let scenario = Scenario::parse(&run.source, "", &run.picked).map_err(|error| run.source.refusal(error))?;
    let began = run.trace().log.start.revision;
    let checked =
        judge_except(&run.logs, &Expectation::excused(&scenario.expectations)).map(|judged| verdict(&judged, began));
    let outcome = Outcome::of(&run, &scenario, &checked, "");
    outcome.print_findings();
    checked.iter().for_each(print::line);
    outcome.error().map_or(Ok(()), Err)
}
