//! The verbs that inject faults into a cluster, and show what happened.

use std::path::PathBuf;

use clap::Subcommand;
use cli::commands::changes::{self, Changes};
use cli::commands::fault::{self, Fault};
use cli::error::CliError;
use cli::globals::Globals;
use cli::local::hint_if_unreachable;
use cli::past;
use client::ClusterAddress;

use crate::commands::compare::{self, Compare};
use crate::commands::judge::{self, Judge};
use crate::commands::page::{self, Page};
use crate::scenario::{built_in, random, run};

const SELECTORS: &str = "\
Wherever a server or a node can be named, so can: leader, followers, servers,
nodes, all, stopped, any server, any 2 nodes, node of pod/web-1.";

/// The verbs for experiments.
#[derive(Debug, Subcommand)]
pub enum Experiment {
    /// Inject faults into the local cluster, and end them.
    #[command(subcommand)]
    Fault(FaultVerb),
    /// Serve a live page of the cluster, with buttons for faults.
    ///
    /// It listens on a free port of 127.0.0.1 until Ctrl-C. Anyone with its address, which has a key, can inject faults,
    /// force-delete pods and remove nodes of a local cluster.
    Page(Page),
    /// Show what has changed between two moments of the past.
    Changes(Changes),
    /// Check a kept run, the log of a local cluster, or a history.
    Judge(Judge),
    /// Show when other schedulers would have started a second copy.
    Compare(Compare),
}

/// The verbs of `fault`.
#[derive(Debug, Subcommand)]
#[command(after_help = SELECTORS)]
pub enum FaultVerb {
    #[command(flatten)]
    Single(Fault),
    #[command(flatten)]
    Scenario(ScenarioVerb),
}

/// The verbs of `fault` that run and list scenarios.
#[derive(Debug, Subcommand)]
pub enum ScenarioVerb {
    /// Run a scenario, check its expectations, and write a report.
    ///
    /// Each step of the file is a command line: `- {at: 5s, do: fault partition n1 --for 10s}`. After the last step, faults
    /// with --for last as long as they should, and then all others end, except for those from before the run. After a pause,
    /// the checkers of the simulator check the logs of the servers. The exit code is 1 if anything was not as expected.
    Run(run::Run),
    /// Run random faults that follow from a seed.
    Random(random::Random),
    /// List the built-in scenarios, or print one.
    Scenarios(built_in::Scenarios),
}

/// Executes a verb for experiments.
pub async fn run(experiment: &Experiment, globals: &Globals) -> Result<(), CliError> {
    if let Experiment::Judge(args) = experiment
        && let Some((path, model)) = args.history()
    {
        return judge::run_history(path, model);
    }
    let address = match experiment {
        Experiment::Fault(_) => globals.find_cluster()?,
        _ => globals.find_cluster_unless_past()?,
    };
    let past = globals.past.as_ref();
    let dir = |named: Option<&PathBuf>| past::directory(named.or(past), &address);
    let done = match experiment {
        Experiment::Fault(FaultVerb::Single(verb)) => fault::run(&address, verb, globals.namespace()).await,
        Experiment::Fault(FaultVerb::Scenario(verb)) => {
            run_scenario_verb(&address, verb, globals.cluster.is_some()).await
        }
        Experiment::Page(args) => Box::pin(page::run(&address, past, args)).await,
        Experiment::Changes(args) => changes::run(&dir(None)?, args),
        Experiment::Judge(args) => judge::run(&dir(args.dir.as_ref())?),
        Experiment::Compare(args) => compare::run(&dir(args.dir.as_ref())?, args),
    };
    done.map_err(|error| hint_if_unreachable(error, &address))
}

/// `is_named`: whether the user has named the cluster.
async fn run_scenario_verb(address: &ClusterAddress, verb: &ScenarioVerb, is_named: bool) -> Result<(), CliError> {
    match verb {
        ScenarioVerb::Run(args) => Box::pin(run::run(address, args, is_named)).await,
        ScenarioVerb::Random(args) => Box::pin(random::run(address, args, is_named)).await,
        ScenarioVerb::Scenarios(args) => built_in::run(args),
    }
}
