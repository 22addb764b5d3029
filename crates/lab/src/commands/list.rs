//! `experiment list`: the kept runs.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use console::error::CliError;
use console::print::{self, Table};
use report::{PAGE_FILE, RESULT_FILE};
use serde::Deserialize;
use trace::runs;

/// The fields of a result that the list shows.
#[derive(Deserialize)]
struct Summary {
    verdict: String,
    simulated: bool,
    /// Earlier versions have not written it.
    conclusion: Option<String>,
}

pub(crate) fn run() -> Result<(), CliError> {
    let runs = runs::list()?;
    if runs.is_empty() {
        print::note("no run is kept here; `holdfast experiment run SCENARIO` makes one");
        return Ok(());
    }
    let mut table = Table::new(["RUN", "VERDICT", "CLUSTER", "REPORT", "CONCLUSION"]);
    for run in runs {
        let path = run.dir.join(RESULT_FILE);
        let [verdict, cluster, conclusion] = match read(&path) {
            Ok(Summary { verdict, simulated, conclusion }) => {
                let cluster = if simulated { "simulated" } else { "real" };
                [verdict, cluster.to_owned(), conclusion.unwrap_or_else(|| print::NONE.to_owned())]
            }
            Err(error) => {
                print::note(format!("warning: cannot read {}: {error}", path.display()));
                ["<unknown>"; 3].map(str::to_owned)
            }
        };
        table.row(vec![run.name, verdict, cluster, run.dir.join(PAGE_FILE).display().to_string(), conclusion]);
    }
    table.print();
    Ok(())
}

fn read(path: &Path) -> std::io::Result<Summary> {
    Ok(serde_json::from_reader(BufReader::new(File::open(path)?))?)
}
