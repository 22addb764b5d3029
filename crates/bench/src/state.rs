//! Measures the cost of a large state: memory per pod, the latency of a change, and the start of a server.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use client::Channel;
use console::error::CliError;
use console::print;
use domain::id::Name;

use super::Common;
use super::client::{Client, Mode};
use super::cluster::Cluster;
use super::load::Latencies;
use super::machine::Machine;
use super::report::{Cell, Report, Rows};
use super::schedule::{Workload, fill};
use super::unary::Unary;

/// How many pods of one set are scheduled together.
pub(super) const PODS_OF_SET: u32 = 1_000;
/// How many pods a simulated node gets.
pub(super) const PODS_OF_NODE: u32 = 100;
pub(super) const AGENTS_MAX: u32 = 5_000;
/// The duration of the measurement of single changes.
const CHANGES: Duration = Duration::from_secs(3);

/// The size of changes that fill the log quickly.
const LARGE_BYTES: usize = 16 << 10;
const BURST: Duration = Duration::from_millis(100);
const SNAPSHOT_WITHIN: Duration = Duration::from_secs(120);

/// The flags of `bench state`.
#[derive(Debug, Args)]
pub struct State {
    #[command(flatten)]
    pub(super) common: Common,
    /// Numbers of pods in the state; each is measured on its own cluster.
    #[arg(long, value_name = "COUNTS", value_delimiter = ',', default_value = "1000,10000,100000", value_parser = clap::value_parser!(u32).range(1..))]
    pods: Vec<u32>,
    /// Number of claims per pod.
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    claims: u32,
    /// Start the servers with a generated state, with one claim per pod and without agents. This allows more pods than
    /// simulated agents have room for in memory.
    #[arg(long, conflicts_with = "claims")]
    restored: bool,
}

pub(super) async fn run(args: &State) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let mut rows = Rows::new(
        "state",
        &[
            "PODS",
            "CLAIMS",
            "READY S",
            "PODS/S",
            "KIB/POD",
            "CHANGE P50 MS",
            "P99 MS",
            "MAX MS",
            "SNAPSHOT MS",
            "US/CHANGE",
            "RESTART S",
        ],
    );
    for &pods in &args.pods {
        rows.push(measure(args, pods).await?);
    }
    Ok(Report::new("state", machine).with(rows))
}

/// A cluster with this number of ready pods.
struct Filled {
    cluster: Cluster,
    took: Duration,
    /// The resident memory of each server before the pods were created.
    before: Vec<f64>,
}

async fn filled(args: &State, pods: u32) -> Result<Filled, CliError> {
    let agents = if args.restored { 0 } else { (pods / PODS_OF_NODE).clamp(3, AGENTS_MAX) };
    let cluster = Cluster::get(&args.common, None, agents).await?;
    let before = cluster.servers_resident_mib();
    if args.restored {
        let (cluster, took) = cluster.restored(pods, false).await?;
        cluster.wait_until_quiet().await;
        return Ok(Filled { cluster, took, before });
    }
    let began_at = Instant::now();
    let workload = Workload { pods, sets: pods.div_ceil(PODS_OF_SET), claims: args.claims, ordered: false };
    fill(&cluster, &workload).await?;
    Ok(Filled { cluster, took: began_at.elapsed(), before })
}

async fn measure(args: &State, pods: u32) -> Result<Vec<Cell>, CliError> {
    let Filled { mut cluster, took, before } = filled(args, pods).await?;
    let ready_s = took.as_secs_f64();
    let grown: f64 = cluster.servers_resident_mib().iter().zip(&before).map(|(after, before)| after - before).sum();
    let kib_per_pod = grown * 1_024.0 / before.len() as f64 / f64::from(pods);

    let channels = cluster.connections(1, false).await?;
    let channel = channels.into_iter().next().ok_or_else(|| CliError::unreachable("the cluster has no servers"))?;
    let cpu_before = cluster.servers_cpu();
    let mut latencies = ask(Client::new(256, CHANGES)?, Mode::Unary, &channel).await?;
    let cpu = cluster.servers_cpu().saturating_sub(cpu_before);
    let changes = latencies.count().max(1) as f64;
    let mut beside_snapshot = beside_snapshot(&cluster, &channel, pods).await?;
    let restarted_in = cluster.restart_follower().await?;
    cluster.end().await;
    Ok(vec![
        Cell::count(pods),
        Cell::count(args.claims),
        Cell::Number(ready_s, 2),
        Cell::Number(f64::from(pods) / ready_s, 0),
        Cell::Number(kib_per_pod, 2),
        Cell::Number(latencies.quantile_ms(0.5), 2),
        Cell::Number(latencies.quantile_ms(0.99), 2),
        Cell::Number(latencies.quantile_ms(1.0), 1),
        match beside_snapshot.count() {
            // The snapshot was written before a change could be measured.
            0 => Cell::word(print::NONE),
            _ => Cell::Number(beside_snapshot.quantile_ms(1.0), 1),
        },
        Cell::Number(cpu.as_micros() as f64 / changes, 0),
        Cell::Number(restarted_in.as_secs_f64(), 2),
    ])
}

/// Runs a client, and returns the latencies of its requests.
pub(super) async fn ask(client: Client, mode: Mode, channel: &Channel) -> Result<Latencies, CliError> {
    let done = client.run(mode, channel.clone()).await;
    done.refused.map_or(Ok(done.latencies), |why| Err(refused(&why)))
}

fn refused(why: &str) -> CliError {
    CliError::refused(format!("a change failed: {why}"))
}

/// Measures single changes while all servers write a snapshot. First, so much data is written that a snapshot is due. With
/// `--server-argument=--snapshot-bytes=BYTES`, one may begin earlier.
async fn beside_snapshot(cluster: &Cluster, channel: &Channel, pods: u32) -> Result<Latencies, CliError> {
    let before = cluster.snapshots();
    // Each pod has a claim and a volume.
    let due_bytes = control_core::Config::new(1, Vec::new(), Name::default(), 0).snapshot_bytes_of(3 * u64::from(pods));
    let mut written_bytes = 0;
    while written_bytes < due_bytes && cluster.snapshots().is_subset(&before) {
        let changes = ask(Client::new(LARGE_BYTES, BURST)?, Mode::Batch, channel).await?.count();
        written_bytes += (changes * LARGE_BYTES) as u64;
    }
    let (mut client, service) = (Client::new(256, BURST)?, Unary::new(channel.clone()));
    let (mut latencies, began_at) = (Latencies::default(), Instant::now());
    let is_whole = |path: &&PathBuf| path.extension().is_none();
    while cluster.snapshots().difference(&before).filter(is_whole).count() < cluster.servers() {
        if SNAPSHOT_WITHIN < began_at.elapsed() {
            return Err(CliError::refused("timed out: the servers wrote no snapshot"));
        }
        let asked_at = Instant::now();
        service.apply(client.next()).await.map_err(|status| refused(status.message()))?;
        latencies.add(asked_at.elapsed());
    }
    Ok(latencies)
}
