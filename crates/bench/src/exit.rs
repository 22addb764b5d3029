//! Measures the time until the pod of a cut-off node is held, also if the leader fails with it, and the time from each
//! exit until the replacement is ready.

use std::time::{Duration, Instant};

use api::v1;
use clap::Args;
use client::objects::{self, DeleteOptions};
use client::{Client, Resource};
use console::error::CliError;
use faults::{Direction, ProcessName};
use local_cluster::Request;

use super::Common;
use super::load::Latencies;
use super::local::{Events, Local, idle_set};
use super::machine::Machine;
use super::report::{Cell, Report, Rows};

const SET: &str = "held";
const POD: &str = "held-0";
const NAMESPACE: &str = "default";

/// The flags of `bench exit`.
#[derive(Debug, Args)]
pub struct Exit {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of measurements per exit.
    #[arg(long, value_name = "COUNT", default_value_t = 5)]
    rounds: u32,
}

pub(super) async fn run(args: &Exit) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let local = Local::start(&args.common).await?;
    let mut pods = local.events(&["Pod"]).await?;
    local.apply(&idle_set(SET, 1, "OrderedReady", "pause")).await?;
    pods.until("PodBecameAvailable", POD).await?;
    let (mut held, mut forced, mut removed) = (Latencies::default(), Latencies::default(), Latencies::default());
    for round in 0..2 * args.rounds {
        let target = node_of(&local).await?;
        let node = target.to_string();
        let cut_at = Instant::now();
        local.fault(&partition(target)).await?;
        held.add(pods.until("PodHeld", POD).await? - cut_at);
        let exit_at = Instant::now();
        let times = if round % 2 == 0 {
            let options = DeleteOptions { grace_period_seconds: Some(0), force: true, ..DeleteOptions::default() };
            objects::delete(local.client(), Resource::Pod, NAMESPACE, POD, &options).await?;
            &mut forced
        } else {
            objects::delete(local.client(), Resource::Node, "", &node, &DeleteOptions::default()).await?;
            &mut removed
        };
        times.add(pods.until("PodBecameAvailable", POD).await? - exit_at);
        local.fault(&Request::Heal { target: Some(target.into()) }).await?;
        wait_for_nodes(&local).await?;
    }
    let (mut killed, mut cut) = (Latencies::default(), Latencies::default());
    for _ in 0..args.rounds {
        killed.add(fail_with_leader(&local, true).await?);
        cut.add(fail_with_leader(&local, false).await?);
    }
    let mut rows = Rows::new("exit", &["FROM", "TO", "ROUNDS", "P50 MS", "MAX MS"]);
    rows.push(row("link cut", "pod held", held));
    rows.push(row("delete pod --force", "replacement ready", forced));
    rows.push(row("delete node", "replacement ready", removed));
    rows.push(row("leader killed, node cut", "pod held", killed));
    rows.push(row("leader and node cut", "pod held", cut));
    local.end().await?;
    Ok(Report::new("exit", machine).with(rows))
}

fn partition(target: ProcessName) -> Request {
    Request::Partition { target: target.into(), from: Vec::new(), direction: Direction::Both, for_ms: None }
}

/// Cuts the pod's node off, and at the same time kills the leader or cuts it off. Returns the time until the pod is held.
async fn fail_with_leader(local: &Local, is_killed: bool) -> Result<Duration, CliError> {
    let (node, (leader, _)) = (node_of(local).await?, local.leader().await?);
    let members = objects::status(local.client(), false, 2_000).await?.members;
    // The events come from a server that goes on.
    let others = local.client().addresses().zip(&members).filter(|(_, member)| member.name != leader.to_string());
    let client = Client::of_owner(&local.data_dir, others.map(|(address, _)| address.to_owned()).collect())?;
    let mut pods = Events::start(&client, &["Pod"]).await?;
    let failed_at = Instant::now();
    local.fault(&partition(node)).await?;
    local.fault(&if is_killed { Request::Kill { target: leader } } else { partition(leader) }).await?;
    let took = pods.until("PodHeld", POD).await? - failed_at;
    local.fault(&Request::Heal { target: None }).await?;
    if is_killed {
        local.fault(&Request::Restart { target: leader, new_boot: false }).await?;
    }
    pods.until("PodResumed", POD).await?;
    local.wait_for_servers().await?;
    wait_for_nodes(local).await?;
    Ok(took)
}

fn row(from: &str, to: &str, mut times: Latencies) -> Vec<Cell> {
    let [p50, max] = [0.5, 1.0].map(|part| Cell::Number(times.quantile_ms(part), 0));
    vec![Cell::word(from), Cell::word(to), Cell::count(times.count()), p50, max]
}

async fn node_of(local: &Local) -> Result<ProcessName, CliError> {
    let (_, object) = objects::get(local.client(), Resource::Pod, NAMESPACE, POD).await?;
    match object {
        api::manifest::Object::Pod(pod) => {
            let node = pod.spec.unwrap_or_default().node_name;
            ProcessName::try_from(node.clone())
                .map_err(|_| CliError::refused(format!("unexpected name of a node: {node}")))
        }
        other => Err(CliError::refused(format!("expected {POD} to be a pod, not a {}", other.kind().kind))),
    }
}

/// Waits until all nodes are ready and have no pods of the last round.
async fn wait_for_nodes(local: &Local) -> Result<(), CliError> {
    let mut nodes = local.events(&["Node"]).await?;
    loop {
        let status: v1::StatusReply = objects::status(local.client(), false, 2_000).await?;
        let nodes_wanted = 3;
        if status.nodes_ready == nodes_wanted && status.nodes == nodes_wanted {
            return Ok(());
        }
        nodes.next().await?;
    }
}
