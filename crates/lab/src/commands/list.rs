//! `experiment list`: the kept runs.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use cli::error::CliError;
use cli::output::print::{self, Table};
use cli::past::runs;
use serde::Deserialize;

use crate::report::{PAGE_FILE, RESULT_FILE};

/// The fields of a result that the list shows.
#[derive(Deserialize)]
struct Summary {
    verdict: String,
    simulated: bool,
}

pub(crate) fn run() -> Result<(), CliError> {
    let runs = runs::list()?;
    if runs.is_empty() {
        print::note("no run is kept here; `holdfast experiment run SCENARIO` makes one");
        return Ok(());
    }
    let mut table = Table::new(["RUN", "VERDICT", "CLUSTER", "REPORT"]);
    for run in runs {
        let path = run.dir.join(RESULT_FILE);
        let (verdict, cluster) = match read(&path) {
            Ok(Summary { verdict, simulated }) => (verdict, if simulated { "simulated" } else { "real" }),
            Err(error) => {
                print::note(format!("warning: cannot read {}: {error}", path.display()));
                ("<unknown>".to_owned(), "<unknown>")
            }
        };
        table.row(vec![run.name, verdict, cluster.to_owned(), run.dir.join(PAGE_FILE).display().to_string()]);
    }
    table.print();
    Ok(())
}

fn read(path: &Path) -> std::io::Result<Summary> {
    Ok(serde_json::from_reader(BufReader::new(File::open(path)?))?)
}
