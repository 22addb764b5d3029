//! Measures the time from an apply until all pods are ready, on simulated nodes, whose pods start at once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::{manifest, v1};
use clap::Args;
use cli::commands::apply::{self, apply_all};
use cli::manifests::{STORAGE_CLASSES, read_classes};
use client::Watch;
use client::objects::{self, ApplyOptions};
use console::error::CliError;

use super::Common;
use super::cluster::Cluster;
use super::load::Latencies;
use super::machine::Machine;
use super::report::{Cell, Report, Rows};

/// The measurement fails if no event arrives for this time.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// The flags of `bench schedule`.
#[derive(Debug, Args)]
pub struct Schedule {
    #[command(flatten)]
    pub(super) common: Common,
    #[command(flatten)]
    workload: Workload,
    /// Number of simulated nodes.
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    agents: u32,
    /// Afterwards, leave the cluster alone for this time, and count the nodes that were marked unreachable.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    calm: u64,
}

/// The sets and pods to schedule.
#[derive(Debug, Args)]
pub(super) struct Workload {
    /// Total number of pods.
    #[arg(long, value_name = "COUNT", default_value_t = 1_000)]
    pub(super) pods: u32,
    /// Number of sets, among which the pods are divided.
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) sets: u32,
    /// Number of claims per pod.
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    pub(super) claims: u32,
    /// Start the pods one after another (OrderedReady), instead of all at once.
    #[arg(long)]
    pub(super) ordered: bool,
}

/// The observed progress of the pods.
#[derive(Debug, Default)]
pub(super) struct Seen {
    created: BTreeMap<String, Instant>,
    latencies: Latencies,
    /// The times at which pods became ready, in order.
    ready_at: Vec<Instant>,
}

pub(super) async fn run(args: &Schedule, given: Option<&str>) -> Result<Report, CliError> {
    if given.is_none() && args.agents == 0 && 0 < args.workload.pods {
        return Err(CliError::usage("--agents must be at least 1: no pod becomes ready without a node"));
    }
    let machine = Machine::look(&args.common.scratch)?;
    let cluster = Cluster::get(&args.common, given, args.agents).await?;
    let began_at = Instant::now();
    let cpu_before = cluster.servers_cpu();
    let (applied, seen) = fill(&cluster, &args.workload).await?;
    let cpu = cluster.servers_cpu().saturating_sub(cpu_before);
    let costs = cluster.costs(began_at);
    let calm = stay_calm(&cluster, args.calm).await?;
    cluster.end().await;
    Ok(Report::new("schedule", machine).with(results(args, began_at, applied, cpu, seen)).with(costs).with(calm))
}

/// Leaves the cluster alone for a while. Counts how often a node was called unreachable since it first registered.
async fn stay_calm(cluster: &Cluster, seconds: u64) -> Result<Rows, CliError> {
    let mut rows = Rows::new("calm", &["CALM S", "SERVERS CPU %", "NODES READY", "EXPIRED LEASES"]);
    if seconds == 0 {
        return Ok(rows);
    }
    let cpu_before = cluster.servers_cpu();
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let cpu = cluster.servers_cpu().saturating_sub(cpu_before);
    let ready = objects::status(cluster.client(), false, 10_000).await?.nodes_ready;
    let percent = Cell::Number(100.0 * cpu.as_secs_f64() / seconds as f64, 1);
    rows.push(vec![Cell::count(seconds), percent, Cell::count(ready), Cell::count(cluster.expired_leases().await?)]);
    Ok(rows)
}

/// Applies the sets, and watches until all pods are ready. Also returns how long the requests to apply them took.
pub(super) async fn fill(cluster: &Cluster, workload: &Workload) -> Result<(Duration, Seen), CliError> {
    let client = cluster.client();
    let options = ApplyOptions::default();
    apply_all(client, &read_classes(STORAGE_CLASSES), &options, apply::Report::Nothing).await?;
    let mut documents = Vec::new();
    for number in 0..workload.sets {
        let parsed = manifest::parse("bench.yaml", &set(workload, number));
        documents.extend(
            parsed.map_err(|errors| CliError::refused(format!("invalid manifest of the measured set: {errors:?}")))?,
        );
    }
    let filter = v1::WatchRequest { kinds: vec!["Pod".to_owned()], ..v1::WatchRequest::default() };
    let mut events = Watch::start(client, filter).await?;
    let began_at = Instant::now();
    let applying = async {
        for document in documents {
            objects::apply(client, document.object.clone(), &options).await?;
        }
        Ok::<_, CliError>(began_at.elapsed())
    };
    tokio::try_join!(applying, watch(&mut events, workload.pods))
}

fn results(args: &Schedule, began_at: Instant, applied: Duration, cpu: Duration, mut seen: Seen) -> Rows {
    let mut rows = Rows::new(
        "schedule",
        &[
            "PODS",
            "SETS",
            "NODES",
            "APPLIED S",
            "READY S",
            "PODS/S",
            "P50 MS",
            "P99 MS",
            "MAX MS",
            "FIRST TENTH S",
            "LAST TENTH S",
            "SERVERS US/POD",
        ],
    );
    let at = |index: usize| seen.ready_at.get(index).map_or(0.0, |at| (*at - began_at).as_secs_f64());
    let last = seen.ready_at.len().saturating_sub(1);
    let (first_tenth, last_tenth) = (at(last / 10), at(last) - at(last - last / 10));
    let ready_s = at(last);
    rows.push(vec![
        Cell::count(args.workload.pods),
        Cell::count(args.workload.sets),
        Cell::count(args.agents),
        Cell::Number(applied.as_secs_f64(), 3),
        Cell::Number(ready_s, 3),
        Cell::Number(f64::from(args.workload.pods) / ready_s, 0),
        Cell::Number(seen.latencies.quantile_ms(0.5), 1),
        Cell::Number(seen.latencies.quantile_ms(0.99), 1),
        Cell::Number(seen.latencies.quantile_ms(1.0), 1),
        Cell::Number(first_tenth, 3),
        Cell::Number(last_tenth, 3),
        Cell::Number(cpu.as_micros() as f64 / f64::from(args.workload.pods), 0),
    ]);
    rows
}

/// Watches until this number of pods has become ready.
async fn watch(events: &mut Watch, pods: u32) -> Result<Seen, CliError> {
    let mut seen = Seen::default();
    while seen.ready_at.len() < pods as usize {
        let reply = match tokio::time::timeout(SILENCE_MAX, events.next()).await {
            Ok(reply) => reply?.ok_or_else(|| CliError::unreachable("the watch ended early"))?,
            Err(_) => {
                let ready = seen.ready_at.len();
                return Err(CliError::refused(format!("timed out: {ready} of {pods} pods are ready")));
            }
        };
        let now = Instant::now();
        for event in reply.events {
            match event.r#type.as_str() {
                "PodCreated" => {
                    seen.created.insert(event.name, now);
                }
                "PodBecameAvailable" => {
                    if let Some(created_at) = seen.created.remove(&event.name) {
                        seen.latencies.add(now - created_at);
                        seen.ready_at.push(now);
                    }
                }
                _ => {}
            }
        }
    }
    Ok(seen)
}

/// One set, with its share of the pods.
fn set(workload: &Workload, number: u32) -> String {
    let replicas = workload.pods / workload.sets + u32::from(number < workload.pods % workload.sets);
    let policy = if workload.ordered { "OrderedReady" } else { "Parallel" };
    let mounts: String = (0..workload.claims)
        .map(|claim| format!("        - {{name: data{claim}, mountPath: /data{claim}}}\n"))
        .collect();
    let claim = |claim| {
        format!(
            "  - metadata: {{name: data{claim}}}\n    spec:\n      accessModes: [ReadWriteOncePod]\n      resources: \
             {{requests: {{storage: 64Mi}}}}\n"
        )
    };
    let claims: String = (0..workload.claims).map(claim).collect();
    let (mounts, claims) = if workload.claims == 0 {
        (String::new(), String::new())
    } else {
        (format!("        volumeMounts:\n{mounts}"), format!("  volumeClaimTemplates:\n{claims}"))
    };
    format!(
        "---\napiVersion: apps/v1\nkind: StatefulSet\nmetadata:\n  name: load-{number}\nspec:\n  serviceName: \
         load-{number}\n  replicas: {replicas}\n  podManagementPolicy: {policy}\n  selector:\n    matchLabels: {{app: \
         load-{number}}}\n  template:\n    metadata:\n      labels: {{app: load-{number}}}\n    spec:\n      \
         containers:\n      - name: main\n        image: pause\n{mounts}{claims}"
    )
}
