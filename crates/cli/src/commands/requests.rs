//! `experiment requests`: the requests that service accounts have sent to the Kubernetes API.

use std::path::Path;

use clap::Args;
use console::error::CliError;
use console::print::{self, NONE, Table};
use fault_hooks::ApiRequest;
use faults::parse_account;
use timeline::kept;
use timeline::spans::short;

use crate::commands::fault::accounts::check_exists;
use crate::output::Output;
use crate::past;

#[derive(Debug, Args)]
pub struct Requests {
    /// A service account: NAME or NAMESPACE/NAME [default: all].
    account: Option<String>,
    /// List only writes that changed something, except for Leases and Events.
    #[arg(long)]
    changes: bool,
    /// Output format.
    #[arg(short, long, value_enum)]
    output: Option<Output>,
}

pub fn run(dir: &Path, args: &Requests, namespace: &str) -> Result<(), CliError> {
    let mut trace = past::read(dir)?;
    let mut requests =
        if kept::run_file(dir).exists() { std::mem::take(&mut trace.facts.requests) } else { trace::requests_of(dir)? };
    if let Some(text) = &args.account {
        let account = parse_account(text, namespace).map_err(CliError::usage)?;
        requests.retain(|request| request.account == account);
        if requests.is_empty() {
            check_exists(&trace.log.end, &account)?;
        }
    }
    requests.retain(|request| !args.changes || request.is_change && !request.is_routine());
    match args.output {
        Some(Output::Json) => print::lines(&serde_json::to_string_pretty(&requests)?),
        Some(Output::Yaml) => print::lines(&api::manifest::to_yaml(&requests)?),
        Some(Output::Name) => requests.iter().for_each(|one| print::line(format!("{} {}", one.verb, one.object()))),
        Some(Output::Wide) | None if requests.is_empty() => print::note("no such request is recorded"),
        Some(Output::Wide) | None => print_table(&requests, &trace, args),
    }
    Ok(())
}

fn print_table(requests: &[ApiRequest], trace: &trace::Trace, args: &Requests) {
    let is_wide = matches!(args.output, Some(Output::Wide));
    let or_none = |text: &str| if text.is_empty() { NONE } else { text }.to_owned();
    let mut columns = vec!["TIME", "VERB", "OBJECT", "CODE", "REVISION"];
    columns.extend(args.account.is_none().then_some("ACCOUNT"));
    columns.extend(["NAMESPACE", "POD"].into_iter().filter(|_| is_wide));
    let mut table = Table::new(columns.into_iter().chain(["NOTE"]));
    for request in requests {
        let code = request.code.map_or_else(|| NONE.to_owned(), |code| code.to_string());
        let mut cells = vec![
            trace.facts.offset(request.at_ms),
            request.verb.clone(),
            request.object(),
            code,
            request.revision.to_string(),
        ];
        cells.extend(args.account.is_none().then(|| short(&request.account).to_owned()));
        if is_wide {
            cells.extend([&request.namespace, short(request.pod.as_deref().unwrap_or_default())].map(or_none));
        }
        cells.push(request.remark().to_owned());
        table.row(cells);
    }
    table.print();
}
