//! Measures how much large work delays small changes. These are due at fixed times, whether or not the earlier ones are answered,
//! so a long pause counts for every change that it delays.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::v1;
use api::v1::configs_client::ConfigsClient;
use clap::{Args, ValueEnum};
use client::Channel;
use console::error::CliError;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tonic::{Code, Status};

use super::Common;
use super::client::Client;
use super::cluster::Cluster;
use super::etcd::{self, Etcd};
use super::load::Latencies;
use super::local::{Events, SILENCE_MAX};
use super::machine::Machine;
use super::report::{Cell, Report, Rows};
use super::schedule::{Workload, fill};
use super::unary::Unary;

/// The time between two small changes.
const PERIOD: Duration = Duration::from_millis(2);
/// So many small changes are under way at most. Later ones wait here, and that time counts as theirs. Without a limit, servers
/// that are too slow for the period would get more and more calls, until they no longer hear each other.
const UNDER_WAY_MAX: usize = 64;
const SMALL_BYTES: usize = 256;
/// The limit of a config map, less the room for its key.
const CONFIG_BYTES: usize = (1 << 20) - 64;
const PODS_OF_NODE: u32 = 100;

/// The flags of `bench large`.
#[derive(Debug, Args)]
pub struct Large {
    #[command(flatten)]
    pub(super) common: Common,
    /// The kinds of large work; each is measured on its own cluster.
    #[arg(long, value_delimiter = ',', default_value = "set,snapshot,config")]
    cases: Vec<Case>,
    /// Number of pods in the set.
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    set_pods: u32,
    /// Number of pods in the snapshot. A million need about 10 GiB of memory.
    #[arg(long, value_name = "COUNT", default_value_t = 1_000_000)]
    snapshot_pods: u32,
    /// Duration of the changes of the ConfigMap, and of each measurement without large work.
    #[arg(long, value_name = "SECONDS", default_value_t = 3)]
    seconds: u64,
    /// Compare the ConfigMap with a value of the same size in the etcd that is installed on this machine.
    #[arg(long)]
    against_etcd: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Case {
    /// A parallel set with claims is applied, and becomes ready on simulated nodes.
    Set,
    /// Such a set is scaled down to no pods.
    ScaleDown,
    /// Such a set is deleted.
    Deletion,
    /// A follower receives a snapshot.
    Snapshot,
    /// A ConfigMap of 1 MiB is changed again as soon as the last change is acknowledged.
    Config,
}

pub(super) async fn run(args: &Large) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let mut rows =
        Rows::new("large", &["BESIDE", "COUNT", "SECONDS", "ALONE P99 MS", "P50 MS", "P99 MS", "ADDED MS", "MAX MS"]);
    let long = Duration::from_secs(args.seconds);
    let workload = Workload { pods: args.set_pods, sets: 1, claims: 1, ordered: false };
    for case in &args.cases {
        let is_removal = matches!(case, Case::ScaleDown | Case::Deletion);
        let agents = if *case == Case::Set || is_removal { args.set_pods.div_ceil(PODS_OF_NODE) } else { 0 };
        let mut cluster = Cluster::get(&args.common, None, agents).await?;
        if *case == Case::Snapshot {
            (cluster, _) = cluster.restored(args.snapshot_pods, true).await?;
        }
        if is_removal {
            Box::pin(fill(&cluster, &workload)).await?;
        }
        cluster.wait_until_quiet().await;
        let channels = cluster.connections(2, false).await?;
        let (mut client, service) = (Client::new(SMALL_BYTES, long)?, Unary::new(channels[0].clone()));
        let small = move || {
            let (request, service) = (client.next(), service.clone());
            until_answered(move || {
                let (request, service) = (request.clone(), service.clone());
                async move { service.apply(request).await }
            })
        };
        rows.push(match case {
            Case::Set => {
                measure(
                    "pods of a set",
                    long,
                    small,
                    Box::pin(async { fill(&cluster, &workload).await.map(|_| workload.pods) }),
                )
                .await?
            }
            Case::ScaleDown | Case::Deletion => {
                let name = if *case == Case::Deletion { "pods of a deleted set" } else { "pods of a scale-down" };
                measure(name, long, small, Box::pin(remove_pods(&cluster, *case, workload.pods))).await?
            }
            Case::Snapshot => {
                let receiving = async { cluster.start_late_server().await.map(|_| args.snapshot_pods) };
                measure("pods of a snapshot", long, small, receiving).await?
            }
            Case::Config => {
                let changing = repeat(long, |content| {
                    let channel = channels[1].clone();
                    until_answered(move || change_config(channel.clone(), content.clone()))
                });
                measure("changes of 1 MiB", long, small, changing).await?
            }
        });
        cluster.end().await;
    }
    let is_compared = args.against_etcd && args.cases.contains(&Case::Config);
    if let Some(group) = Etcd::start_if(is_compared, &args.common.scratch, 3).await? {
        let (channels, mut client) = (group.connections(2).await?, Client::new(SMALL_BYTES, long)?);
        let small = || {
            let (channel, value) = (channels[0].clone(), client.next_payload());
            async move { etcd::put(&channel, "small", value).await }
        };
        let changing = repeat(long, |content| etcd::put(&channels[1], "large", content));
        rows.push(measure("etcd: changes of 1 MiB", long, small, changing).await?);
    }
    Ok(Report::new("large", machine).with(rows))
}

/// Deletes the set or scales it down, and waits until its pods are gone.
async fn remove_pods(cluster: &Cluster, case: Case, pods: u32) -> Result<u32, CliError> {
    let client = cluster.client();
    let mut events = Events::start(client, &["Pod"]).await?;
    if case == Case::Deletion {
        client.delete::<v1::StatefulSet>("default", "load-0").await?;
    } else {
        client.set("default", "load-0").scale(0).await?;
    }
    let mut removed = 0;
    while removed < pods as usize {
        removed += events.next().await?.1.iter().filter(|event| event.r#type == "PodRemoved").count();
    }
    Ok(pods)
}

/// Measures small changes alone, and then beside the work, which returns how much it has done.
async fn measure<F: Future<Output = Result<(), Status>> + Send + 'static>(
    name: &str,
    long: Duration,
    mut small: impl FnMut() -> F,
    work: impl Future<Output = Result<u32, CliError>>,
) -> Result<Vec<Cell>, CliError> {
    let ((), mut alone) = beside(&mut small, tokio::time::sleep(long)).await?;
    let began_at = Instant::now();
    let (count, mut times) = beside(&mut small, work).await?;
    let (alone_ms, p99_ms) = (alone.quantile_ms(0.99), times.quantile_ms(0.99));
    let mut cells = vec![Cell::word(name), Cell::count(count?), Cell::Number(began_at.elapsed().as_secs_f64(), 2)];
    let times_ms = [alone_ms, times.quantile_ms(0.5), p99_ms, p99_ms - alone_ms, times.quantile_ms(1.0)];
    cells.extend(times_ms.map(|ms| Cell::Number(ms, 1)));
    Ok(cells)
}

/// Sends small changes until the work is done. Returns its result, and their latencies.
async fn beside<T, F: Future<Output = Result<(), Status>> + Send + 'static>(
    small: &mut impl FnMut() -> F,
    work: impl Future<Output = T>,
) -> Result<(T, Latencies), CliError> {
    let (mut work, mut period, mut changes) = (pin!(work), tokio::time::interval(PERIOD), JoinSet::new());
    let under_way = Arc::new(Semaphore::new(UNDER_WAY_MAX));
    let result = loop {
        tokio::select! {
            biased;
            due_at = period.tick() => {
                let (change, under_way) = (small(), Arc::clone(&under_way));
                changes.spawn(async move {
                    let _place = under_way.acquire().await;
                    change.await.map(|()| due_at.elapsed())
                });
            }
            result = &mut work => break result,
        }
    };
    let mut times = Latencies::default();
    for took in changes.join_all().await {
        times.add(took.map_err(|status| failed(&status))?);
    }
    Ok((result, times))
}

/// Makes large changes one after another for a time, and counts them.
async fn repeat<F: Future<Output = Result<(), Status>>>(
    long: Duration,
    change: impl Fn(String) -> F,
) -> Result<u32, CliError> {
    let (mut client, mut count, began_at) = (Client::new(CONFIG_BYTES, long)?, 0, Instant::now());
    while began_at.elapsed() < long {
        change(client.next_payload()).await.map_err(|status| failed(&status))?;
        count += 1;
    }
    Ok(count)
}

async fn change_config(channel: Channel, content: String) -> Result<(), Status> {
    let metadata = Some(v1::ObjectMeta { name: "large".to_owned(), ..v1::ObjectMeta::default() });
    let object =
        Some(v1::ConfigMap { metadata, data: [("content".to_owned(), content)].into(), ..v1::ConfigMap::default() });
    let request = v1::ApplyConfigMapRequest { object, ..v1::ApplyConfigMapRequest::default() };
    ConfigsClient::new(channel).apply_config_map(request).await.map(drop)
}

/// Repeats a change while the servers have no leader, as clients do. An election is then one more delay that is measured.
async fn until_answered<F: Future<Output = Result<(), Status>>>(change: impl Fn() -> F) -> Result<(), Status> {
    let began_at = Instant::now();
    loop {
        match change().await {
            Err(status) if status.code() == Code::Unavailable && began_at.elapsed() < SILENCE_MAX => {
                tokio::time::sleep(PERIOD).await;
            }
            answer => return answer,
        }
    }
}

fn failed(status: &Status) -> CliError {
    CliError::refused(format!("a change failed: {}", status.message()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::reason::{self, NO_LEADER, OUTCOME_UNKNOWN};

    #[tokio::test]
    async fn a_change_outlasts_an_election_but_not_a_refusal() {
        for last in [Code::Ok, Code::InvalidArgument] {
            let codes = std::sync::Mutex::new(vec![last, reason::code(NO_LEADER), reason::code(OUTCOME_UNKNOWN)]);
            let change = || {
                let code = codes.lock().unwrap().pop().unwrap();
                std::future::ready(if code == Code::Ok { Ok(()) } else { Err(Status::new(code, "")) })
            };
            assert_eq!(until_answered(change).await.map_or_else(|status| status.code(), |()| Code::Ok), last);
        }
    }
}
