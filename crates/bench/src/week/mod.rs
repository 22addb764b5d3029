//! Measures whether memory, disk and the time of a restart grow with the writes of a week, which are sent at full speed.
//! Memory and disk are those of the first leader, which is never restarted.

mod workload;

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

use anyhow::Context as _;
use clap::{Args, value_parser};
use console::error::CliError;
use console::print;

use crate::Common;
use crate::cluster::Cluster;
use crate::load::Latencies;
use crate::machine::{Machine, Usage};
use crate::report::{Cell, Report, Rows};
use workload::{Operator, Workload};

const SAMPLE_PERIOD: Duration = Duration::from_millis(100);
const COLUMNS: &[&str] =
    &["DAY", "WRITES", "WRITES/S", "PODS", "MEMORY PEAK MIB", "DISK PEAK MIB", "RESTART P50 MS", "RESTART PEAK MS"];

/// The flags of `bench week`.
#[derive(Debug, Args)]
pub struct Week {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of days.
    #[arg(long, value_name = "COUNT", default_value_t = 7, value_parser = value_parser!(u32).range(1..=10_000))]
    days: u32,
    /// Length of a day; it has a status for each second and a Job for each minute.
    #[arg(long, value_name = "MINUTES", default_value_t = 1_440, value_parser = value_parser!(u32).range(1..=1_440))]
    day_minutes: u32,
    /// Restarts of a follower in a day; their time depends on the age of its last snapshot.
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = value_parser!(u32).range(1..=1_440))]
    restarts: u32,
    #[command(flatten)]
    workload: Workload,
}

/// The largest samples of a day. The log grows until each snapshot, so a single sample would show only that cycle.
#[derive(Debug, Default)]
struct Peaks {
    memory_mib: f64,
    disk_mib: f64,
}

pub(super) async fn run(args: &Week) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let mut common = args.common.clone();
    if !common.server_arguments.iter().any(|argument| argument.to_string_lossy().split('=').next() == Some("--history"))
    {
        common.server_arguments.push("--history=0".into());
    }
    let mut cluster = Cluster::get(&common, None, 1).await?;
    let operator = Operator::install(cluster.kubernetes()?.connect().await?, args.workload).await?;
    let mut rows = Rows::new("week", COLUMNS);
    for day in 1..=args.days {
        rows.push(measure_day(args, day, &mut cluster, &operator).await?);
    }
    cluster.end().await;
    Ok(Report::new("week", machine).with(rows))
}

async fn measure_day(args: &Week, day: u32, cluster: &mut Cluster, operator: &Operator) -> Result<Vec<Cell>, CliError> {
    let (pid, dir) = cluster.leader_process()?;
    let day_s = args.day_minutes * 60;
    let start_of = |part: u32| (day - 1) * day_s + part * day_s / args.restarts;
    let mut peaks = Peaks::default();
    let mut restarts = Latencies::default();
    let mut writes = 0;
    let mut took = Duration::ZERO;
    for part in 0..args.restarts {
        let began_at = Instant::now();
        writes += peaks.sample_during(pid, &dir, operator.write(start_of(part)..start_of(part + 1))).await?;
        took += began_at.elapsed();
        restarts.add(cluster.restart_follower().await?);
    }
    let Peaks { memory_mib, disk_mib } = peaks;
    let restart_ms = restarts.quantile_ms(1.0);
    print::note(format!(
        "peaks of day {day}: memory {memory_mib:.1} MiB, disk {disk_mib:.1} MiB, restart {restart_ms:.0} ms"
    ));
    Ok(vec![
        Cell::count(day),
        Cell::count(writes),
        Cell::Number(f64::from(writes) / took.as_secs_f64(), 0),
        Cell::count(operator.pods().await?),
        Cell::Number(memory_mib, 1),
        Cell::Number(disk_mib, 1),
        Cell::Number(restarts.quantile_ms(0.5), 0),
        Cell::Number(restart_ms, 0),
    ])
}

impl Peaks {
    async fn sample_during<T>(
        &mut self,
        pid: u32,
        dir: &Path,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let mut work = Box::pin(work);
        loop {
            let outcome = tokio::time::timeout(SAMPLE_PERIOD, &mut work).await;
            let bytes = allocated_bytes(dir).with_context(|| format!("measuring the size of {}", dir.display()))?;
            self.disk_mib = self.disk_mib.max(bytes as f64 / f64::from(1 << 20));
            self.memory_mib = self.memory_mib.max(Usage::of(pid).resident_mib);
            if let Ok(result) = outcome {
                return result;
            }
        }
    }
}

/// The room that a file or a directory takes on its disk.
fn allocated_bytes(path: &Path) -> io::Result<u64> {
    let metadata = fs::symlink_metadata(path)?;
    let mut bytes = metadata.blocks() * 512;
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            bytes += match allocated_bytes(&entry?.path()) {
                // The server has removed it meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
                size => size?,
            };
        }
    }
    Ok(bytes)
}
