//! `fault power-loss --after OPERATION --wait TIME`: waits until the power is cut.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use console::error::CliError;
use local_cluster::{Control, Layout, Request, record};

const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Returns a line for each volume that has lost power. After the time, the fault is ended.
pub(super) async fn send_and_wait(
    dir: &Path,
    control: &mut Control,
    request: &Request,
    wait_ms: u64,
) -> Result<String, CliError> {
    let (kind, _) = request.fault().expect("invariant: --wait requires --after");
    let layout = Layout::open(dir).context("opening the data directory")?;
    control.ask(request).await?;
    let began = Instant::now();
    // It may be over already, so it is not looked for among the active faults.
    let recorded = record::recorded_faults(&layout).context("reading the record of faults")?;
    let fault = recorded.into_iter().rfind(|fault| fault.kind == kind).context("the fault was not recorded")?;
    let mut reason = "the fault has ended without a power loss".to_owned();
    while control.status().await?.faults.iter().any(|active| active.id == fault.id) {
        if began.elapsed() < Duration::from_millis(wait_ms) {
            tokio::time::sleep(LOOK_EVERY).await;
            continue;
        }
        // The launcher refuses this if the operation has just come.
        reason = match control.ask(&Request::End { id: fault.id }).await {
            Ok(_) => format!("no such operation has come within {}", console::duration::to_text(wait_ms)),
            Err(error) => error.to_string(),
        };
        break;
    }
    let events = record::disk_events(&layout).context("reading the record of volumes")?;
    let lines: Vec<String> = events.iter().filter(|event| event.is_from(&fault)).map(ToString::to_string).collect();
    if lines.is_empty() {
        return Err(CliError::refused(format!("{}: {reason}", kind.ended())));
    }
    Ok(lines.join("\n"))
}
