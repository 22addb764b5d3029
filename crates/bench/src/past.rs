//! Measures reads of the past, their effect on changes, and a watch of changes from the beginning.

use std::time::{Duration, Instant};

use api::v1;
use clap::Args;
use client::{Changes, Resource, objects};
use console::error::CliError;

use super::Common;
use super::client::{Client, Mode};
use super::cluster::Cluster;
use super::load::Latencies;
use super::machine::Machine;
use super::report::{Cell, Report, Rows};
use super::schedule::{Workload, fill};
use super::state::{AGENTS_MAX, PODS_OF_NODE, PODS_OF_SET, ask};

/// How many moments are read.
const MOMENTS: u64 = 10;
/// How many revisions lie between a moment and the nearby ones.
const NEARBY: u64 = 500;
const BURST: Duration = Duration::from_millis(100);
/// The duration of each measurement of changes.
const CHANGES: Duration = Duration::from_secs(2);
const CHANGE_BYTES: usize = 256;

/// The flags of `bench past`.
#[derive(Debug, Args)]
pub struct Past {
    #[command(flatten)]
    pub(super) common: Common,
    /// Numbers of pods in the state; each is measured on its own cluster.
    #[arg(long, value_name = "COUNTS", value_delimiter = ',', default_value = "1000,10000", value_parser = clap::value_parser!(u32).range(1..))]
    pods: Vec<u32>,
    /// Numbers of events after the pods are ready, in rising order.
    #[arg(long, value_name = "COUNTS", value_delimiter = ',', default_value = "100000,1000000", value_parser = clap::value_parser!(u32).range(1..))]
    events: Vec<u32>,
}

pub(super) async fn run(args: &Past) -> Result<Report, CliError> {
    if !args.events.is_sorted() {
        return Err(CliError::usage("--events must be in rising order"));
    }
    let machine = Machine::look(&args.common.scratch)?;
    let mut common = args.common.clone();
    if !common.server_arguments.iter().any(|one| one.as_encoded_bytes().starts_with(b"--history")) {
        common.server_arguments.push("--history=4Gi".into());
    }
    let mut rows = Rows::new(
        "past",
        &[
            "PODS",
            "EVENTS",
            "READ MS",
            "MAX MS",
            "NEARBY MS",
            "MAX NEARBY MS",
            "LIST MS",
            "CHANGE P99 MS",
            "BESIDE READS",
            "WATCHED/S",
        ],
    );
    for &pods in &args.pods {
        let cluster = Cluster::get(&common, None, (pods / PODS_OF_NODE).clamp(3, AGENTS_MAX)).await?;
        fill(&cluster, &Workload { pods, sets: pods.div_ceil(PODS_OF_SET), claims: 1, ordered: false }).await?;
        let filled_at = revision(&cluster).await?;
        for &events in &args.events {
            let measured = measure(&cluster, filled_at, events.into()).await?;
            rows.push([Cell::count(pods), Cell::count(events)].into_iter().chain(measured).collect());
        }
        cluster.end().await;
    }
    Ok(Report::new("past", machine).with(rows))
}

async fn revision(cluster: &Cluster) -> Result<u64, CliError> {
    Ok(objects::status(cluster.client(), false, client::ANSWER_MS_MAX).await?.revision)
}

async fn measure(cluster: &Cluster, first: u64, events: u64) -> Result<[Cell; 8], CliError> {
    let channel = cluster.connections(1, false).await?.pop();
    let channel = channel.ok_or_else(|| CliError::unreachable("the cluster has no servers"))?;
    while revision(cluster).await? < first + events + NEARBY {
        ask(Client::new(CHANGE_BYTES, BURST)?, Mode::Batch, &channel).await?;
    }
    cluster.wait_until_quiet().await;
    // From the newest to the oldest, so that no read can begin where the one before has ended.
    let moments = || (1..=MOMENTS).rev().map(|number| first + events * number / MOMENTS);
    let (mut far, mut nearby, mut lists) = <(Latencies, Latencies, Latencies)>::default();
    for moment in moments() {
        far.add(read_one(cluster, moment).await?);
        nearby.add(read_one(cluster, moment + NEARBY).await?);
        nearby.add(read_one(cluster, moment.saturating_sub(NEARBY).max(first)).await?);
        let began_at = Instant::now();
        objects::list(&cluster.client().at(moment).await?, Resource::Pod, "", "").await?;
        lists.add(began_at.elapsed());
    }
    let change = async || ask(Client::new(CHANGE_BYTES, CHANGES)?, Mode::Unary, &channel).await;
    let mut alone = change().await?;
    let reading = async {
        loop {
            for moment in moments() {
                read_one(cluster, moment).await?;
            }
        }
    };
    let mut beside_reads = tokio::select! { done = change() => done, failed = reading => failed }?;
    Ok([
        Cell::Number(far.quantile_ms(0.5), 0),
        Cell::Number(far.quantile_ms(1.0), 0),
        Cell::Number(nearby.quantile_ms(0.5), 0),
        Cell::Number(nearby.quantile_ms(1.0), 0),
        Cell::Number(lists.quantile_ms(0.5), 0),
        Cell::Number(alone.quantile_ms(0.99), 1),
        Cell::Number(beside_reads.quantile_ms(0.99), 1),
        Cell::Number(watch(cluster).await?, 0),
    ])
}

/// The time to list the storage classes of a moment: nearly all of it goes into rebuilding the state.
async fn read_one(cluster: &Cluster, moment: u64) -> Result<Duration, CliError> {
    let began_at = Instant::now();
    objects::list(&cluster.client().at(moment).await?, Resource::Class, "", "").await?;
    Ok(began_at.elapsed())
}

/// The changes a second that a watch gets, from the first revision to the present.
async fn watch(cluster: &Cluster) -> Result<f64, CliError> {
    let began_at = Instant::now();
    let request = v1::WatchChangesRequest { from_oldest: true, until_now: true, ..v1::WatchChangesRequest::default() };
    let (mut changes, mut count) = (Changes::start(cluster.client(), request).await?, 0);
    while let Some(batch) = changes.next().await? {
        count += batch.changes.len();
    }
    Ok(count as f64 / began_at.elapsed().as_secs_f64())
}
