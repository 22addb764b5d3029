//! Benchmarks: the speed of a cluster, and its use of resources. Each starts a cluster of its own, or measures a given
//! one from outside, and prints the properties of the machine.

mod client;
mod cluster;
mod commit;
mod election;
mod etcd;
mod exit;
mod failover;
mod floor;
mod kube;
mod kubernetes;
mod large;
mod list;
mod load;
mod local;
mod machine;
mod names;
mod network;
mod past;
pub mod peer;
mod pull;
mod report;
mod rollout;
mod schedule;
mod sim;
mod stalls;
mod start;
mod state;
mod unary;
mod up;
mod watch;
mod week;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli::globals::Globals;
use console::error::CliError;
use console::print;
use container_runtime::processes::ignored_signals;
use futures_util::future::LocalBoxFuture;
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

/// The benchmarks.
#[derive(Debug, Subcommand)]
pub enum Bench {
    /// Measure the limits of this machine: disk sync, loopback round trip, process start.
    Floor(floor::Floor),
    /// Measure the rate and latency of small changes from many clients.
    Commit(commit::Commit),
    /// Measure the time until many pods are ready, on simulated nodes.
    Schedule(schedule::Schedule),
    /// Measure a large state: memory per pod, latency of changes, start of a server.
    State(state::State),
    /// Measure reads of the past, and a watch of changes from the beginning.
    Past(past::Past),
    /// Measure how much a large set, a snapshot or a large ConfigMap delays other changes.
    Large(large::Large),
    /// Measure `get pods` in a large state: time until the first line, and memory.
    List(list::List),
    /// Measure the memory of an agent and the cost of a pod's change, with few and with many services.
    Names(names::Names),
    /// Measure the start of a pod, in a sandbox and as a plain process.
    Start(start::Start),
    /// Measure the pull of a large image from a registry on loopback, compared with skopeo and umoci.
    Pull(pull::Pull),
    /// Measure the start and the rollout of a set of real processes.
    Rollout(rollout::Rollout),
    /// Measure latency and throughput between pods, compared with plain loopback.
    Network(network::Network),
    /// Measure the pause in changes after the leader is killed.
    Failover(failover::Failover),
    /// Measure simulated elections, for several numbers of servers and speeds of links.
    Election(election::Election),
    /// Measure the time until a pod is held, and until it is replaced after each exit.
    Exit(exit::Exit),
    /// Measure the start of a cluster, and its use of resources while idle.
    Up(up::Up),
    /// Measure how fast many watchers receive changes.
    Watch(watch::Watch),
    /// Measure writes, lists, watches and memory through the Kubernetes API, on one cluster or alternating between two.
    Kubernetes(kubernetes::Kubernetes),
    /// Measure memory, disk and restarts during a week's writes of leases, statuses and Jobs.
    Week(week::Week),
    /// Measure the speed of the simulator with three servers, five nodes, twenty pods and faults.
    Sim(sim::Sim),
}

/// The flags of all benchmarks.
#[derive(Clone, Debug, Args)]
pub(crate) struct Common {
    /// Directory for temporary data, on the disk to measure; the data is removed at the end.
    #[arg(long, value_name = "DIR", default_value_os_t = std::env::temp_dir())]
    scratch: PathBuf,
    /// Pass another argument to every server; can be repeated.
    #[arg(long = "server-argument", value_name = "ARG", allow_hyphen_values = true)]
    server_arguments: Vec<std::ffi::OsString>,
    /// Network of real pods [default: auto].
    #[arg(long, value_parser = cli::commands::up::NetworkParser)]
    network: Option<cli::commands::up::Network>,
    /// Output format [default: tables].
    #[arg(short, long, value_enum)]
    output: Option<Form>,
}

impl Common {
    fn is_json(&self) -> bool {
        self.output == Some(Form::Json)
    }

    /// The servers of a given cluster run already.
    fn warn_of_server_arguments(&self) {
        if !self.server_arguments.is_empty() {
            print::note("warning: --server-argument has no effect on a cluster that runs already");
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Form {
    Json,
}

/// Runs a benchmark, on the given cluster or on one of its own.
pub fn run<'a>(bench: &'a Bench, globals: &'a Globals) -> LocalBoxFuture<'a, Result<(), CliError>> {
    Box::pin(async move {
        if globals.namespace.is_some() {
            print::note("warning: --namespace has no effect: a benchmark chooses its own");
        }
        let measuring = Box::pin(measure(bench, globals.cluster.as_deref()));
        // This benchmark handles signals itself, because it must still delete its objects after one.
        if matches!(bench, Bench::Kubernetes(_)) { measuring.await } else { until_signal(measuring).await }
    })
}

/// Cancels the work at SIGINT, SIGTERM or SIGHUP.
async fn until_signal<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let listen = |kind| signal(kind).map_err(|error| CliError::refused(format!("cannot listen for signals: {error}")));
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    // Under `nohup`, the signal stays ignored.
    let ignored =
        ignored_signals().map_err(|error| CliError::refused(format!("cannot read the ignored signals: {error}")))?;
    let mut hangup = (!ignored.contains(&Signal::HUP)).then(|| listen(SignalKind::hangup())).transpose()?;
    // If a benchmark is cancelled, it ends the processes that it has started.
    tokio::select! {
        done = work => done,
        _ = interrupt.recv() => Err(CliError::refused("interrupted")),
        _ = terminate.recv() => Err(CliError::refused("interrupted")),
        Some(()) = async { hangup.as_mut()?.recv().await } => Err(CliError::refused("interrupted")),
    }
}

async fn measure(bench: &Bench, cluster: Option<&str>) -> Result<(), CliError> {
    let (common, report) = match bench {
        Bench::Floor(args) => (&args.common, floor::run(args).await?),
        Bench::Commit(args) => (&args.common, Box::pin(commit::run(args, cluster)).await?),
        Bench::Schedule(args) => (&args.common, Box::pin(schedule::run(args, cluster)).await?),
        Bench::State(args) => (&args.common, Box::pin(state::run(args)).await?),
        Bench::Past(args) => (&args.common, Box::pin(past::run(args)).await?),
        Bench::Large(args) => (&args.common, Box::pin(large::run(args)).await?),
        Bench::List(args) => (&args.common, Box::pin(list::run(args)).await?),
        Bench::Names(args) => (&args.common, Box::pin(names::run(args)).await?),
        Bench::Election(args) => (&args.common, election::run(args).await?),
        Bench::Start(args) => (&args.common, Box::pin(start::run(args)).await?),
        Bench::Pull(args) => (&args.common, Box::pin(pull::run(args)).await?),
        Bench::Rollout(args) => (&args.common, Box::pin(rollout::run(args)).await?),
        Bench::Network(args) => (&args.common, Box::pin(network::run(args)).await?),
        Bench::Failover(args) => (&args.common, Box::pin(failover::run(args)).await?),
        Bench::Exit(args) => (&args.common, Box::pin(exit::run(args)).await?),
        Bench::Watch(args) => (&args.common, Box::pin(watch::run(args, cluster)).await?),
        Bench::Kubernetes(args) if cluster.is_some() && args.kubeconfig.is_none() => {
            return Err(CliError::usage(
                "this benchmark takes a cluster by --kubeconfig, not by --cluster or HOLDFAST_CLUSTER",
            ));
        }
        Bench::Kubernetes(args) => (&args.common, Box::pin(kubernetes::run(args)).await?),
        Bench::Week(args) => (&args.common, Box::pin(week::run(args)).await?),
        Bench::Sim(args) => (&args.common, sim::run(args).await?),
        Bench::Up(args) => (&args.common, Box::pin(up::run(args)).await?),
    };
    report.print(common.is_json());
    Ok(())
}
