//! `fault`: injects faults into the local cluster, and ends them.

use std::path::PathBuf;
use std::time::Duration;

use api::v1;
use api::v1::nodes_client::NodesClient;
use api::v1::pods_client::PodsClient;
use clap::{Args, Subcommand, ValueEnum};
use client::{Client, ClusterAddress, Error, change, new_request_id, read};
use local_cluster::{Answer, Control, Direction, Endpoint, FaultKind, ProcessName, ProcessStatus, Request};
use tokio::time::Instant;

use crate::error::CliError;
use crate::local::local_dir;
use crate::output::duration;
use crate::output::print::{self, Table};
use crate::scenario;

/// How long a restarted process is watched. One that cannot use the data on its disk ends soon after its start.
const SETTLE_MS: u64 = 300;
/// The pause between two reads of its state.
const SETTLE_PAUSE_MS: u64 = 50;
/// How long a restarted node may take to report its new boot, or else to count as unreachable.
const CONFIRM_MS_MAX: u64 = 10_000;
/// The pause between two attempts to confirm its restart.
const CONFIRM_PAUSE_MS: u64 = 100;
/// How long the servers may take to say whether a pod exists.
const POD_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Subcommand)]
pub(crate) enum Fault {
    /// Cut the links of a server, a node or a pod: fault partition n1.
    Partition(Links),
    /// Delay the links of a server, a node or a pod: fault delay n1 200ms. It replaces an earlier delay of the same links.
    Delay {
        #[command(flatten)]
        links: Links,
        /// Time by which everything arrives later.
        #[arg(value_name = "TIME", value_parser = duration::parse_ms)]
        by: u64,
        /// Make each delay shorter or longer by up to this time. Packets of pods then overtake each other.
        #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
        jitter: Option<u64>,
    },
    /// Lose packets of a server, a node or a pod: fault loss pod/web-0 10%. It replaces an earlier loss of the same links.
    Loss {
        #[command(flatten)]
        links: Links,
        /// Share of the packets that are lost, from 0.1% to 99.9%.
        #[arg(value_name = "PERCENT", value_parser = parse_permille)]
        permille: u32,
    },
    /// End partitions, delays and losses, or any single fault.
    Heal {
        /// A server (s1), a node (n1), a pod (pod/web-0), or the ID of a fault in `fault list` [default: all].
        target: Option<String>,
    },
    /// Kill a server or the agent of a node; the pods keep running.
    Kill {
        /// A server (s1) or a node (n1).
        target: String,
    },
    /// Shut a node down: its pods stop and start on other nodes.
    ///
    /// The pods have the grace period of the agent to stop. Then the agent ends. `fault restart NODE --new-boot` starts the
    /// node again.
    Shutdown {
        /// A node, such as n1.
        target: String,
    },
    /// Restart a server or the agent of a node.
    Restart {
        /// A server (s1) or a node (n1).
        target: String,
        /// Simulate a reboot of the node: also kill its pods. They can start on other nodes even if the node is partitioned.
        #[arg(long)]
        new_boot: bool,
    },
    /// Pause a server or the agent of a node.
    Pause {
        /// A server (s1) or a node (n1).
        target: String,
        /// Resume after this time.
        #[arg(long = "for", value_name = "TIME", value_parser = duration::parse_ms)]
        for_ms: Option<u64>,
    },
    /// Resume a paused server or agent.
    Resume {
        /// A server (s1) or a node (n1).
        target: String,
    },
    /// List the active faults.
    List,
    /// End all partitions, delays, losses and pauses.
    Clear,
    /// Run a scenario of timed steps, and check the history of the cluster.
    ///
    /// Each step of the file is a command line: `- {at: 5s, do: fault partition n1 --for 10s}`. After the last step, faults
    /// with --for last as long as they should, and then all others end, except for those from before the run. After a pause,
    /// the checkers of the simulator check the logs of the servers.
    Run {
        /// File with the scenario in YAML.
        file: PathBuf,
    },
}

/// The links that a fault affects.
#[derive(Debug, Args)]
pub(crate) struct Links {
    /// A server (s1), a node with its pods (n1), or a pod (pod/web-0, pod/NAMESPACE/web-0).
    target: String,
    /// Only the links to these servers, nodes and pods.
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    pub(crate) from: Vec<String>,
    /// Only one direction: the traffic to the target (in) or from it (out).
    #[arg(long, value_name = "DIRECTION", value_enum)]
    one_way: Option<OneWay>,
    /// End the fault after this time.
    #[arg(long = "for", value_name = "TIME", value_parser = duration::parse_ms)]
    for_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OneWay {
    In,
    Out,
}

/// Injects or ends a fault, or lists the active ones.
pub(crate) async fn run(address: &ClusterAddress, fault: &Fault, namespace: &str) -> Result<(), CliError> {
    if let Fault::Run { file } = fault {
        return scenario::run::run(address, file).await;
    }
    let dir: PathBuf = local_dir(address)?.to_owned();
    let mut request = fault_request(fault, namespace)?;
    check_pods(address, &request).await?;
    let mut control = Control::connect(&dir).await?;
    if let Request::End { id } = request
        && let Some(fault) = control.status().await?.faults.iter().find(|fault| fault.id == id)
    {
        request = end_request(fault);
    }
    if let Request::Restart { target: target @ ProcessName::Node(_), new_boot: true } = request
        && control.status().await?.faults.iter().any(|fault| fault.kind.cuts_from_servers(target))
    {
        return restart_partitioned(&Client::new(address), &mut control, &request, target).await;
    }
    match control.ask(&request).await? {
        Answer::Done { message } => {
            if let Request::Restart { target, .. } = request {
                check_still_running(&mut control, target).await?;
            }
            print::line(message);
        }
        Answer::Faults { faults } => {
            let status = control.status().await?;
            let ended: Vec<_> = status.ended().collect();
            if faults.is_empty() && ended.is_empty() {
                print::note("no faults are active");
                return Ok(());
            }
            let mut table = Table::new(["ID", "FAULT"]);
            faults.iter().for_each(|fault| table.row(vec![fault.id.to_string(), fault.kind.to_string()]));
            let line = |process: &ProcessStatus| format!("{0} has ended: holdfast fault restart {0}", process.name);
            ended.iter().for_each(|process| table.row(vec![print::NONE.to_owned(), line(process)]));
            table.print();
        }
        other => return Err(CliError::refused(format!("unexpected reply from the launcher: {other:?}"))),
    }
    Ok(())
}

/// Refuses the name of a pod that does not exist. If no server answers, which may be part of the experiment, any name is taken.
async fn check_pods(address: &ClusterAddress, request: &Request) -> Result<(), Error> {
    for endpoint in request.endpoints() {
        let Endpoint::Pod { namespace, name } = endpoint else { continue };
        let (client, request) = (Client::new(address), v1::GetRequest { namespace, name, ..v1::GetRequest::default() });
        let found = tokio::time::timeout(POD_CHECK_TIMEOUT, async { read!(client, PodsClient.get(request)) }).await;
        if let Ok(Err(error)) = found
            && error.is_not_found()
        {
            return Err(error);
        }
    }
    Ok(())
}

/// Restarts a node as a reboot does, and confirms the restart to the servers if a partition keeps the node from reporting
/// it. The launcher has then killed every process of the former boot, so nothing is left that could write to a volume.
async fn restart_partitioned(
    client: &Client,
    control: &mut Control,
    request: &Request,
    target: ProcessName,
) -> Result<(), CliError> {
    let node = target.to_string();
    // Read before the restart: any boot that the servers know now has ended after it.
    let known_boot = known_boot(client, &node).await;
    let Answer::Done { message } = control.ask(request).await? else {
        return Err(CliError::refused(format!("unexpected reply from the launcher to a restart of {node}")));
    };
    check_still_running(control, target).await?;
    let status = control.status().await?;
    let new_boot = status.processes.into_iter().find(|process| process.name == target).and_then(|found| found.boot_id);
    let new_boot = new_boot.ok_or_else(|| CliError::refused(format!("the launcher reports no boot id of {node}")))?;
    let confirmed = match known_boot {
        Ok(Some(ended_boot)) => confirm_restart(client, &node, &ended_boot, &new_boot).await,
        // A node that never registered has no pods.
        Ok(None) => Ok(()),
        Err(error) => Err(error),
    };
    match confirmed {
        Ok(()) => print::line(format!("{message}; its pods can start on other nodes now")),
        Err(error) => {
            print::note(format!("warning: the restart of {node} could not be confirmed to the servers: {error}"));
            print::line(format!("{message}; its pods stay held until: holdfast fault heal {node}"));
        }
    }
    Ok(())
}

/// The boot in which the servers know a node, if they know it.
async fn known_boot(client: &Client, node: &str) -> Result<Option<String>, Error> {
    let request = v1::GetRequest { name: node.to_owned(), stale: true, ..v1::GetRequest::default() };
    match read!(client, NodesClient.get(request)) {
        Ok(reply) => {
            let info = reply.object.and_then(|node| node.status).and_then(|status| status.node_info);
            Ok(info.map(|info| info.boot_id))
        }
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Confirms the restart as soon as the node counts as unreachable. Has no effect if the node reports its new boot itself.
async fn confirm_restart(client: &Client, node: &str, ended_boot: &str, new_boot: &str) -> Result<(), Error> {
    let until = Instant::now() + Duration::from_millis(CONFIRM_MS_MAX);
    loop {
        let request = v1::ConfirmRestartRequest {
            name: node.to_owned(),
            request_id: new_request_id()?,
            expected_revision: None,
            ended_boot_id: ended_boot.to_owned(),
            boot_id: new_boot.to_owned(),
        };
        match change!(client, NodesClient.confirm_restart(request)) {
            Err(Error::Status(status))
                if api::reason::of(&status) == api::reason::NODE_IS_REACHABLE && Instant::now() < until =>
            {
                tokio::time::sleep(Duration::from_millis(CONFIRM_PAUSE_MS)).await;
            }
            answer => return answer.map(drop),
        }
    }
}

/// Reports a restarted process that ends at once.
async fn check_still_running(control: &mut Control, name: ProcessName) -> Result<(), CliError> {
    let until = Instant::now() + Duration::from_millis(SETTLE_MS);
    while Instant::now() < until {
        let status = control.status().await?;
        if let Some(process) = status.ended().find(|process| process.name == name) {
            let error = CliError::refused(format!("{name} was restarted but exited at once ({})", process.ending()));
            return Err(error.hint(format!("tail {}", process.log.display())));
        }
        tokio::time::sleep(Duration::from_millis(SETTLE_PAUSE_MS)).await;
    }
    Ok(())
}

/// The request that ends a fault. A process that does not run is started; a node that was shut down boots.
pub(crate) fn end_request(fault: &local_cluster::Fault) -> Request {
    match fault.kind {
        FaultKind::Partition { .. } | FaultKind::Delay { .. } | FaultKind::Loss { .. } | FaultKind::Pause { .. } => {
            Request::End { id: fault.id }
        }
        FaultKind::Kill { target } => Request::Restart { target, new_boot: false },
        FaultKind::Shutdown { target } => Request::Restart { target, new_boot: true },
    }
}

/// The request to the launcher that a command line stands for.
pub(crate) fn fault_request(fault: &Fault, namespace: &str) -> Result<Request, CliError> {
    Ok(match fault {
        Fault::Partition(links) => {
            let (target, from, direction) = parse_links(links, namespace)?;
            Request::Partition { target, from, direction, for_ms: links.for_ms }
        }
        Fault::Delay { links, by, jitter } => {
            let jitter_ms = jitter.unwrap_or_default();
            if *by < jitter_ms {
                return Err(CliError::usage("--jitter must not be longer than the delay"));
            }
            let (target, from, direction) = parse_links(links, namespace)?;
            Request::Delay { target, from, direction, delay_ms: *by, jitter_ms, for_ms: links.for_ms }
        }
        Fault::Loss { links, permille } => {
            let (target, from, direction) = parse_links(links, namespace)?;
            Request::Loss { target, from, direction, permille: *permille, for_ms: links.for_ms }
        }
        Fault::Heal { target } => match target.as_deref().map(|target| (target, target.parse())) {
            None => Request::Heal { target: None },
            Some((_, Ok(id))) => Request::End { id },
            Some((target, Err(_))) => Request::Heal { target: Some(parse_endpoint(target, namespace)?) },
        },
        Fault::Kill { target } => Request::Kill { target: parse_process(target)? },
        Fault::Shutdown { target } => Request::Shutdown { target: parse_process(target)? },
        Fault::Restart { target, new_boot } => Request::Restart { target: parse_process(target)?, new_boot: *new_boot },
        Fault::Pause { target, for_ms } => Request::Pause { target: parse_process(target)?, for_ms: *for_ms },
        Fault::Resume { target } => Request::Resume { target: parse_process(target)? },
        Fault::List => Request::List,
        Fault::Clear => Request::Clear,
        Fault::Run { file } => {
            return Err(CliError::usage(format!("{} is a scenario, not a fault", file.display())));
        }
    })
}

fn parse_links(links: &Links, namespace: &str) -> Result<(Endpoint, Vec<Endpoint>, Direction), CliError> {
    let from = links.from.iter().map(|name| parse_endpoint(name, namespace)).collect::<Result<_, _>>()?;
    let direction = match links.one_way {
        None => Direction::Both,
        Some(OneWay::In) => Direction::In,
        Some(OneWay::Out) => Direction::Out,
    };
    Ok((parse_endpoint(&links.target, namespace)?, from, direction))
}

fn parse_endpoint(text: &str, namespace: &str) -> Result<Endpoint, CliError> {
    let pod =
        |namespace: &str, name: &str| Ok(Endpoint::Pod { namespace: namespace.to_owned(), name: name.to_owned() });
    match text.split('/').collect::<Vec<_>>()[..] {
        ["pod" | "pods" | "po", name] if !name.is_empty() => pod(namespace, name),
        ["pod" | "pods" | "po", namespace, name] if !namespace.is_empty() && !name.is_empty() => pod(namespace, name),
        _ => parse_process(text)
            .map(Endpoint::Process)
            .map_err(|error| CliError { message: format!("{}, or a pod (pod/NAME)", error.message), ..error }),
    }
}

fn parse_permille(text: &str) -> Result<u32, String> {
    let percent = text.strip_suffix('%').and_then(|number| number.parse::<f64>().ok());
    let percent = percent.filter(|percent| (0.1..=99.9).contains(percent));
    let expected = || "expected 0.1% to 99.9%; `fault partition` loses all packets".to_owned();
    percent.map(|percent| (percent * 10.0).round() as u32).ok_or_else(expected)
}

fn parse_process(name: &str) -> Result<ProcessName, CliError> {
    ProcessName::try_from(name.to_owned()).map_err(|_| {
        CliError::usage(format!("invalid name {name:?}: expected a server (s1, s2, …) or a node (n1, n2, …)"))
            .hint("holdfast status")
    })
}
