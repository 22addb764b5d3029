//! `experiment changes`: the difference between two moments of the past.

use std::path::Path;

use clap::Args;
use console::error::CliError;
use console::print::{self, Table};
use trace::moment::Range;
use trace::summary;

use crate::output::Output;
use crate::past;

#[derive(Debug, Args)]
pub struct Changes {
    /// Two moments, as --at takes them: +14s..+17s, 300..327, -1m.. (until now).
    #[arg(value_name = "FROM..TO", allow_hyphen_values = true)]
    range: Range,
    /// Output format.
    #[arg(short, long, value_enum)]
    output: Option<Output>,
}

pub fn run(dir: &Path, args: &Changes) -> Result<(), CliError> {
    let trace = past::read(dir)?;
    let (from, to) = trace.find_range(args.range)?;
    let mut changed = summary::compare(&trace.state_after(from.count), &trace.state_after(to.count));
    changed.retain(|one| !one.is_same());
    match args.output {
        Some(Output::Json) => print::lines(&serde_json::to_string_pretty(&changed)?),
        Some(Output::Yaml) => print::lines(&api::manifest::to_yaml(&changed)?),
        Some(Output::Name) => changed.iter().for_each(|one| print::line(&one.object)),
        Some(Output::Wide) | None if changed.is_empty() => print::note("nothing has changed"),
        Some(Output::Wide) | None => {
            let mut table = Table::default();
            for one in changed {
                table.row(match (one.before, one.after) {
                    (None, after) => vec![format!("+ {}", one.object), after.unwrap_or_default()],
                    (Some(before), None) => vec![format!("- {}", one.object), before],
                    (Some(_), Some(_)) => vec![format!("~ {}", one.object), one.changes.join(", ")],
                });
            }
            print::data(table.render(&table.widths(&[]), false).as_bytes());
        }
    }
    Ok(())
}
