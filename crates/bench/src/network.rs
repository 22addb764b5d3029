//! Measures one TCP connection on each way that pods have, and on the loopback of the machine.

use std::net::{Ipv4Addr, TcpListener};

use anyhow::Context as _;
use api::manifest::Object;
use clap::Args;
use cli::commands::readiness::wait_ready;
use client::{Resource, objects};
use console::duration;
use console::error::CliError;
use container_runtime::sandbox::OWN_PROGRAM;
use pod_network::addresses::Addresses;

use super::local::Local;
use super::machine::Machine;
use super::report::{Cell, Report, Rows};
use super::{Common, peer};

const READY_MS_MAX: u64 = 60_000;
const PORT: u16 = 7007;
/// Four pods on three nodes, so two share a node.
const PEERS: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: peer}
spec:
  serviceName: peer
  replicas: 4
  selector: {matchLabels: {app: peer}}
  template:
    metadata: {labels: {app: peer}}
    spec:
      containers:
      - name: peer
        image: busybox
        command: [/proc/self/exe, bench-peer, listen, '$(POD_IP):7007']
        readinessProbe: {tcpSocket: {port: 7007}}
";

/// The flags of `bench network`.
#[derive(Debug, Args)]
pub struct Network {
    #[command(flatten)]
    pub(super) common: Common,
    /// Duration of each measurement.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration::parse_ms)]
    each: u64,
}

struct Peer {
    name: String,
    node: String,
    address: Ipv4Addr,
}

pub(super) async fn run(args: &Network) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let local = Local::start(&args.common).await?;
    local.apply(PEERS).await?;
    wait_ready(local.client(), "default", "peer", READY_MS_MAX).await?;
    let peer = |object: Object| {
        let Object::Pod(pod) = object else { return None };
        Some(Peer { name: pod.metadata?.name, node: pod.spec?.node_name, address: pod.status?.pod_ip.parse().ok()? })
    };
    let peers: Vec<Peer> =
        objects::list(local.client(), Resource::Pod, "default", "").await?.1.into_iter().filter_map(peer).collect();
    let rows = measure_ways(&local, &peers, args.each).await?;
    local.end().await?;
    Ok(Report::new("network", machine).with(rows))
}

async fn measure_ways(local: &Local, peers: &[Peer], each_ms: u64) -> anyhow::Result<Rows> {
    let mut pairs = peers.iter().flat_map(|one| peers.iter().map(move |other| (one, other)));
    let (from, near) = pairs
        .find(|(one, other)| one.name != other.name && one.node == other.node)
        .context("no two pods share a node")?;
    let far = peers.iter().find(|other| other.node != from.node).context("all pods share a node")?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let port = listener.local_addr()?.port();
    std::thread::spawn(move || peer::serve(&listener));
    let mut ways = vec![
        ("plain loopback", None, (Ipv4Addr::LOCALHOST, port)),
        ("pod to pod, same node", Some(from), (near.address, PORT)),
        ("pod to pod, other node", Some(from), (far.address, PORT)),
        ("machine to pod", None, (far.address, PORT)),
    ];
    let file = local_cluster::ClusterFile::read(&local_cluster::Layout::open(&local.data_dir)?)?;
    let machine = file.and_then(|file| file.pod_networks).map(Addresses::machine);
    ways.extend(machine.map(|machine| ("pod to machine", Some(from), (machine, port))));
    let mut rows = Rows::new("network", &["WAY", "ROUND TRIP P50 MS", "P99 MS", "GBIT/S"]);
    for (way, from, (address, port)) in ways {
        let mut command = tokio::process::Command::new(OWN_PROGRAM);
        if let Some(pod) = from {
            command.arg("--cluster").arg(&local.data_dir).args(["exec", &pod.name, "--", OWN_PROGRAM]);
        }
        command.args(["bench-peer", "measure", &format!("{address}:{port}"), &each_ms.to_string()]);
        let ended = command.kill_on_drop(true).output().await?;
        anyhow::ensure!(ended.status.success(), "{way}: {}", String::from_utf8_lossy(&ended.stderr).trim());
        let [median, slow, gigabits]: [f64; 3] = serde_json::from_slice(&ended.stdout)?;
        rows.push(vec![Cell::word(way), Cell::Number(median, 3), Cell::Number(slow, 3), Cell::Number(gigabits, 1)]);
    }
    Ok(rows)
}
