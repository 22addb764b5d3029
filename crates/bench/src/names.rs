//! Measures what services cost that all select the same pods: the memory of a real agent, and the processor time for a pod that
//! is replaced and becomes ready. The pods are on simulated nodes.

use std::time::Duration;

use api::manifest::Object;
use api::v1;
use clap::Args;
use client::Resource;
use client::objects::{self, ApplyOptions, DeleteOptions};
use console::error::CliError;

use super::Common;
use super::cluster::Cluster;
use super::local::Events;
use super::machine::{Machine, Usage, wait_until_idle};
use super::report::{Cell, Report, Rows};
use super::schedule::{Workload, fill};

const PODS_OF_NODE: u32 = 100;
/// Servers send the changes of 20 ms together. With this pause, each pod has messages of its own.
const PAUSE: Duration = Duration::from_millis(45);

/// The flags of `bench names`.
#[derive(Debug, Args)]
pub struct Names {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of pods, each of which every service selects.
    #[arg(long, value_name = "COUNT", default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..))]
    pods: u32,
    /// Numbers of services, in ascending order; each is measured separately.
    #[arg(long, value_name = "COUNTS", value_delimiter = ',', default_value = "10,1000")]
    services: Vec<u32>,
    /// Number of pods that are replaced in each measurement.
    #[arg(long, value_name = "COUNT", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
}

pub(super) async fn run(args: &Names) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let mut cluster = Cluster::get(&args.common, None, args.pods.div_ceil(PODS_OF_NODE)).await?;
    let mut nodes = Events::start(cluster.client(), &["Node"]).await?;
    let agent = cluster.start_idle_agent()?;
    nodes.until("NodeRegistered", "real").await?;
    drop(nodes);
    fill(&cluster, &Workload { pods: args.pods, sets: 1, claims: 0, ordered: false }).await?;
    let mut rows = Rows::new("names", &["SERVICES", "PODS", "AGENT PEAK MIB", "AGENT MS/POD", "SERVERS MS/POD"]);
    let mut count = 0;
    for &services in &args.services {
        while count < services {
            objects::apply(cluster.client(), service(count), &ApplyOptions::default()).await?;
            count += 1;
        }
        let before = (when_quiet(agent).await, cluster.servers_cpu());
        let mut pods = Events::start(cluster.client(), &["Pod"]).await?;
        for round in 0..args.rounds {
            let name = format!("load-0-{}", round % args.pods);
            objects::delete(cluster.client(), Resource::Pod, "default", &name, &DeleteOptions::default()).await?;
            pods.until("PodBecameAvailable", &name).await?;
            tokio::time::sleep(PAUSE).await;
        }
        let after = (when_quiet(agent).await, cluster.servers_cpu());
        let each = |cpu: Duration| Cell::Number(cpu.as_secs_f64() * 1_000.0 / f64::from(args.rounds), 2);
        rows.push(vec![
            Cell::count(count),
            Cell::count(args.pods),
            Cell::Number(after.0.peak_mib, 1),
            each(after.0.cpu.saturating_sub(before.0.cpu)),
            each(after.1.saturating_sub(before.1)),
        ]);
    }
    cluster.end().await;
    Ok(Report::new("names", machine).with(rows))
}

/// The usage of an agent once it has handled all that it was sent.
async fn when_quiet(pid: u32) -> Usage {
    wait_until_idle(|| Usage::of(pid).cpu, Duration::ZERO).await;
    Usage::of(pid)
}

/// Every second service is headless.
fn service(number: u32) -> Object {
    let metadata = v1::ObjectMeta { name: format!("service-{number}"), ..v1::ObjectMeta::default() };
    let spec = v1::ServiceSpec {
        cluster_ip: if number.is_multiple_of(2) { "None".to_owned() } else { String::new() },
        selector: [("app".to_owned(), "load-0".to_owned())].into(),
        ports: vec![v1::ServicePort { port: 8_080, ..v1::ServicePort::default() }],
        ..v1::ServiceSpec::default()
    };
    v1::Service { metadata: Some(metadata), spec: Some(spec), ..v1::Service::default() }.into()
}
