//! The whole command line. It lists the verbs in the order of the manual page and of the completion scripts.

use bench::Bench;
use clap::{Parser, Subcommand};
use cli::commands::agent::Agent;
use cli::commands::example::Example;
use cli::commands::launcher::Launcher;
use cli::commands::server::Server;
use cli::globals::Globals;
use lab::experiment::LabVerb;
use lab::sim::Sim;

use crate::commands::complete::Complete;
use crate::commands::completion::Completion;
use crate::commands::man::Man;

const EXAMPLES: &str = "\
Examples:
  holdfast example web | holdfast up -f -    Start a cluster with pods
  holdfast get all,pvc,pv                    List its objects
  holdfast fault partition n1                Isolate a node
  holdfast why pod/web-0                     Explain a held pod
  holdfast down --purge                      Remove the cluster
  holdfast experiment run two-writers        Get the report of an experiment

`holdfast help COMMAND` shows the arguments and options of a command.";

/// Run stateful programs on a cluster, and see what faults do to them.
#[derive(Debug, Parser)]
#[command(name = "holdfast", version, after_help = EXAMPLES, infer_long_args = false)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) globals: Globals,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The verbs. `help` has their groups.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    #[command(flatten)]
    Cluster(cli::verb::Verb),
    #[command(flatten)]
    Lab(LabVerb),
    /// Measure the speed of a cluster and its use of resources.
    ///
    /// Every measurement starts its own cluster. `commit`, `schedule` and `watch` can also measure a running one: name
    /// it with --cluster.
    #[command(subcommand)]
    Bench(Bench),
    /// Test Holdfast itself in a simulator, with random faults.
    ///
    /// `holdfast experiment simulate` runs your own scenario in the simulator.
    Sim(Sim),
    /// Print an example manifest.
    ///
    /// `web` runs on every machine; the others need the programs that they are named after. To change an example, write it to
    /// a file first: `holdfast example web > web.yaml`.
    Example(Example),
    /// Print the completion script of a shell.
    ///
    /// In bash, `source <(holdfast completion bash)` lets Tab complete subcommands, options, kinds and the names of
    /// objects.
    Completion(Completion),
    /// Write the manual pages.
    Man(Man),
    /// Run one server of a cluster.
    ///
    /// `holdfast up` starts the servers of a local cluster itself.
    Server(Box<Server>),
    /// Run the agent of one node.
    ///
    /// `holdfast up` starts the agents of a local cluster itself.
    Agent(Box<Agent>),
    #[command(hide = true)]
    Launcher(Launcher),
    #[command(name = "__complete", hide = true)]
    Complete(Complete),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use scenario::action::Action;

    use super::*;

    #[test]
    fn flags_stand_before_between_and_after_words() {
        Cli::command().debug_assert();
        let lines = [
            "label pod web-0 --overwrite a=b",
            "label --overwrite pod/web-0 a=b c-",
            "set env sts/web -c web KEY=VALUE",
            "set image sts web -n blue web=nginx:1.27",
            "get -n blue pods -o name web-0",
            "delete pod --force web-0 --grace-period=0",
        ];
        for line in lines {
            let parsed = Cli::try_parse_from(["holdfast"].into_iter().chain(line.split(' ')));
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }

    #[test]
    fn steps_of_scenarios_know_every_verb() {
        let verbs = |command: clap::Command| -> Vec<String> {
            command.get_subcommands().map(|verb| verb.get_name().to_owned()).collect()
        };
        let mut of_steps = verbs(Action::command());
        of_steps.retain(|verb| !["kubectl", "helm"].contains(&verb.as_str()));
        assert_eq!(of_steps, verbs(Cli::command()));
    }
}
