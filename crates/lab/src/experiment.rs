//! The verbs that inject faults into a cluster, and show what happened.

use clap::Subcommand;
use cli::commands::changes::{self, Changes};
use cli::commands::fault::{self, Fault};
use cli::commands::requests::{self, Requests};
use cli::globals::Globals;
use cli::local::hint_if_unreachable;
use cli::past;
use console::error::CliError;
use futures_util::future::LocalBoxFuture;
use report::{output, secrets};
use scenario::built_in;
use trace::runs;

use crate::check::{self, Check};
use crate::commands::compare::{self, Compare};
use crate::commands::judge::{self, Judge};
use crate::commands::page::{self, Page};
use crate::commands::share::{self, Share};
use crate::commands::{list, random, run};
use crate::search::{self, Search};
use crate::sim::{self, Simulate};

const SELECTORS: &str = "\
Selectors can replace a server or node name: leader, followers, servers,
nodes, all, stopped, any server, any 2 nodes, node of pod/web-1.
For pods: pods, any pod, any 2 pods, minority of pods, majority of pods; each
can also take labels, as in: any pod with app=db and role=replica.";

/// The verbs `check`, `fault` and `experiment`.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a command line has one verb, and steps match on its parts")]
pub enum LabVerb {
    /// Test a chart for lost writes and downtime under faults.
    ///
    /// It installs a Helm chart or manifests in a temporary cluster, and finds the database and its login. Then it
    /// tries a fixed list of events while clients write, and prints a table with the lost writes and the outage of
    /// each. The exit code is 1 if an event has failed, 0 if none has, and 3 if the check is inconclusive.
    Check(Box<Check>),
    /// Inject faults into the local cluster, and end them.
    #[command(subcommand, after_help = SELECTORS)]
    Fault(Fault),
    /// Run fault scenarios, and inspect their results.
    ///
    /// Each run is kept in holdfast-runs, with its report. --run selects a run for these subcommands, and for get,
    /// describe, why and events. Without --run, they read the local cluster. If there is no cluster, queries about the
    /// past use the last run.
    #[command(subcommand)]
    Experiment(Experiment),
}

/// The verbs of `experiment`.
#[derive(Debug, Subcommand)]
pub enum Experiment {
    /// List the built-in scenarios, or print one.
    Scenarios(built_in::Scenarios),
    /// Run a scenario, check its expectations, and write a report.
    ///
    /// Each step of the file is a command line: `- {at: 5s, do: fault partition n1 --for 10s}`. After the last step,
    /// the run waits for faults with --for to expire, and ends its other faults. It then checks Holdfast's own
    /// invariants against the event log. The exit code is 1 if the run has failed or not started, and 3 if it is
    /// undecided.
    ///
    /// With --sweep, or the field `sweep` in the file, it runs each combination of values, and prints a table of
    /// their outages and lost writes.
    Run(run::Run),
    /// Look for faults under which a scenario fails, and shrink them.
    ///
    /// The scenario needs no steps. It runs once without faults. Then faults and everyday operations hit the pods of
    /// its load, in many short episodes on one cluster. A failure is replayed in new clusters, to learn its rate. The
    /// exit code is 1 for a finding, 0 if nothing was found, and 3 if the search is inconclusive.
    ///
    /// With --account, it looks for bugs in an operator. The steps then create and change its objects. Each run has one
    /// fault, such as a failed request, a crash after a write or a stale view, and must reach the same final state as
    /// the runs without faults.
    Search(Search),
    /// Run a scenario in the simulator, where pods run no programs.
    ///
    /// A single run is kept with its report. With --seeds or --minutes, the steps run with many different
    /// interleavings, and each failure is printed with the command that repeats it.
    Simulate(Simulate),
    /// Run random faults, generated from a seed.
    Random(random::Random),
    /// List the kept runs, the newest last.
    List,
    /// Check a kept run, a local cluster's log, or a client history.
    Judge(Judge),
    /// Pack a kept run into one archive, to send it to others.
    ///
    /// The archive has the report, the client histories, the logs of the containers, and the scenario with the files that it
    /// names. It has no volumes and no values of Secrets. The Secrets of the scenario get new values, so that it can be run again.
    Share(Share),
    /// Show what changed between two points in time.
    Changes(Changes),
    /// List the requests of service accounts to the Kubernetes API.
    Requests(Requests),
    /// Show when other schedulers would have started a second copy.
    Compare(Compare),
    /// Serve a live page of the cluster, with buttons for faults.
    ///
    /// It listens on a free port of 127.0.0.1 until Ctrl-C. Its URL contains a secret key. Anyone with the URL can
    /// inject faults, force-delete pods and remove nodes of a local cluster.
    Page(Page),
}

/// Executes `check`, `fault` or `experiment`.
pub fn run(verb: LabVerb, globals: &Globals) -> LocalBoxFuture<'_, Result<(), CliError>> {
    Box::pin(async move {
        let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
        output::learn(secrets::passwords_in_arguments(&words));
        match verb {
            LabVerb::Fault(verb) => {
                let address = globals.find_cluster()?;
                fault::run(&address, &verb, globals.namespace())
                    .await
                    .map_err(|error| hint_if_unreachable(error, &address))
            }
            LabVerb::Check(args) => Box::pin(check::run(&args, globals)).await,
            LabVerb::Experiment(verb) => run_experiment(&verb, globals).await,
        }
    })
}

async fn run_experiment(verb: &Experiment, globals: &Globals) -> Result<(), CliError> {
    if let Experiment::Judge(args) = verb
        && let Some((path, model)) = args.history()
    {
        if globals.past.is_some() {
            return Err(CliError::usage("expected --history or --run, not both"));
        }
        return judge::run_history(args, path, model);
    }
    let address = match verb {
        // These need no cluster, so an unusable one must not stop them.
        Experiment::Scenarios(_) | Experiment::Simulate(_) | Experiment::List => globals.exact_cluster()?,
        Experiment::Share(_) | Experiment::Search(_) => client::ClusterAddress::parse(None),
        Experiment::Run(_) | Experiment::Random(_) => globals.find_cluster()?,
        _ => globals.find_cluster_unless_past()?,
    };
    let is_named = globals.cluster.is_some();
    let dir = || past::directory(globals.run_or_last(&address)?.as_ref(), &address);
    let done = match verb {
        Experiment::Scenarios(args) => built_in::run(args),
        Experiment::Run(args) => Box::pin(run::run(&address, args, is_named)).await,
        Experiment::Search(args) => return Box::pin(search::run(args, globals.namespace(), is_named)).await,
        Experiment::Simulate(args) => Box::pin(sim::run_scenario(args)).await,
        Experiment::Random(args) => Box::pin(random::run(&address, args, is_named)).await,
        Experiment::List => list::run(),
        Experiment::Judge(_) => judge::run(&dir()?),
        Experiment::Share(args) => tokio::task::block_in_place(|| share::run(args, globals.past.as_deref())),
        Experiment::Changes(args) => changes::run(&dir()?, args),
        Experiment::Requests(args) => requests::run(&dir()?, args, globals.namespace()),
        Experiment::Compare(args) => compare::run(&dir()?, args),
        Experiment::Page(args) => {
            let past = globals.past.as_deref().map(runs::find).transpose()?;
            Box::pin(page::run(&address, past.as_ref(), args)).await
        }
    };
    done.map_err(|error| hint_if_unreachable(error, &address))
}
