//! `fault list`: the active faults, and the processes that have ended.

use std::path::Path;

use clap::Args;
use console::duration;
use console::error::CliError;
use console::print::{self, NONE, Table};
use faults::Fault;
use local_cluster::Control;
use serde::Serialize;

use crate::output::Output;

#[derive(Debug, Args)]
pub struct List {
    /// Output format.
    #[arg(short, long, value_enum)]
    output: Option<Output>,
}

#[derive(Serialize)]
struct Listed<'a> {
    #[serde(flatten)]
    fault: &'a Fault,
    text: String,
}

pub(super) async fn run(dir: &Path, args: &List) -> Result<(), CliError> {
    let status = Control::connect(dir).await?.status().await?;
    let listed: Vec<Listed<'_>> =
        status.faults.iter().map(|fault| Listed { fault, text: fault.kind.to_string() }).collect();
    match args.output {
        Some(Output::Json) => print::lines(&serde_json::to_string_pretty(&listed)?),
        Some(Output::Yaml) => print::lines(&api::manifest::to_yaml(&listed)?),
        Some(Output::Name) => listed.iter().for_each(|listed| print::line(listed.fault.id.to_string())),
        Some(Output::Wide) | None if listed.is_empty() && status.ended().next().is_none() => {
            print::note("no faults are active")
        }
        Some(Output::Wide) | None => {
            let (mut table, now_ms) = (Table::new(["ID", "FAULT", "SINCE", "ENDS IN", "BY"]), duration::now_ms());
            for Listed { fault, text } in listed {
                let since = duration::format_ms(now_ms.saturating_sub(fault.since_ms));
                let left = fault
                    .until_ms
                    .map(|until_ms| duration::format_ms(until_ms.saturating_sub(now_ms).next_multiple_of(1_000)));
                let by = if fault.by.is_empty() { NONE } else { &fault.by };
                table.row(vec![
                    fault.id.to_string(),
                    text,
                    since,
                    left.unwrap_or_else(|| NONE.to_owned()),
                    by.to_owned(),
                ]);
            }
            for process in status.ended() {
                let text = format!("{0} has ended: holdfast fault restart {0}", process.name);
                table.row([NONE, &text, NONE, NONE, NONE].map(str::to_owned).into());
            }
            table.print();
        }
    }
    Ok(())
}
