//! Measures `get pods` in a large state, as a process of its own.

use std::process::Stdio;
use std::time::Instant;

use clap::Args;
use console::error::CliError;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::Common;
use super::cluster::Cluster;
use super::machine::{Machine, Usage};
use super::report::{Cell, Report, Rows};

/// The memory of the command is read after so many lines: it cannot be read after its end.
const LINES_PER_LOOK: u32 = 500;

/// The flags of `bench list`.
#[derive(Debug, Args)]
pub struct List {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of pods in the state.
    #[arg(long, value_name = "COUNT", default_value_t = 100_000)]
    pods: u32,
}

pub(super) async fn run(args: &List) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let (cluster, _) = Cluster::get(&args.common, None, 0).await?.restored(args.pods, false).await?;
    cluster.wait_until_quiet().await;
    let mut rows = Rows::new("list", &["COMMAND", "LINES", "FIRST LINE MS", "ALL S", "PEAK MIB"]);
    for command in ["get pods", "get pods -o name", "get pods -o json"] {
        let measured = measure(&cluster, command).await;
        rows.push(measured.map_err(|error| CliError::refused(format!("running {command}: {error}")))?);
    }
    cluster.end().await;
    Ok(Report::new("list", machine).with(rows))
}

async fn measure(cluster: &Cluster, command: &str) -> std::io::Result<Vec<Cell>> {
    let servers = cluster.client().addresses().collect::<Vec<_>>().join(",");
    let began_at = Instant::now();
    let mut process = Command::new(std::env::current_exe()?);
    let mut child = process
        .args(command.split(' '))
        .args(["--cluster", &servers])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let (pid, output) = child.id().zip(child.stdout.take()).ok_or(std::io::ErrorKind::BrokenPipe)?;
    let (mut lines, mut count, mut first, mut peak_mib) = (BufReader::new(output).lines(), 0, None, 0.0);
    while lines.next_line().await?.is_some() {
        first.get_or_insert_with(|| began_at.elapsed());
        if count % LINES_PER_LOOK == 0 {
            peak_mib = Usage::of(pid).peak_mib.max(peak_mib);
        }
        count += 1;
    }
    let status = child.wait().await?;
    if !status.success() {
        return Err(std::io::Error::other(status.to_string()));
    }
    Ok(vec![
        Cell::word(command),
        Cell::count(count),
        Cell::Number(first.unwrap_or_default().as_secs_f64() * 1_000.0, 0),
        Cell::Number(began_at.elapsed().as_secs_f64(), 2),
        Cell::Number(peak_mib, 1),
    ])
}
