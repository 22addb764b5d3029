//! The verbs, and the flags that all of them take. The flags of a verb are in its file in `commands/`.

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use client::CLUSTER_VARIABLE;

use crate::bench::Bench;
use crate::commands::agent::Agent;
use crate::commands::apply::Apply;
use crate::commands::attach::Attach;
use crate::commands::backup::Backup;
use crate::commands::clusters::Clusters;
use crate::commands::complete::Complete;
use crate::commands::completion::Completion;
use crate::commands::cordon::Cordon;
use crate::commands::cp::Cp;
use crate::commands::delete::Delete;
use crate::commands::describe::Describe;
use crate::commands::diff::Diff;
use crate::commands::down::Down;
use crate::commands::drain::Drain;
use crate::commands::edit::Edit;
use crate::commands::events::Events;
use crate::commands::example::Example;
use crate::commands::exec::Exec;
use crate::commands::fault::Fault;
use crate::commands::get::Get;
use crate::commands::label::Label;
use crate::commands::launcher::Launcher;
use crate::commands::logs::Logs;
use crate::commands::man::Man;
use crate::commands::member::Member;
use crate::commands::patch::Patch;
use crate::commands::port_forward::PortForward;
use crate::commands::recover::Recover;
use crate::commands::rollout::Rollout;
use crate::commands::scale::Scale;
use crate::commands::server::Server;
use crate::commands::set::Set;
use crate::commands::status::Status;
use crate::commands::token::Token;
use crate::commands::up::Up;
use crate::commands::wait::Wait;
use crate::commands::why::Why;
use crate::sim::Sim;

const EXAMPLES: &str = "\
Examples:
  holdfast example web | holdfast up -f -    Start a cluster and a set
  holdfast get all,pvc,pv                    List its objects
  holdfast fault partition n1                Cut a node off
  holdfast why pod/web-0                     Explain a held pod
  holdfast down --purge                      Remove the cluster

`holdfast help COMMAND` shows the arguments and options of a command.";

/// The heading of the options that every verb takes.
pub(crate) const GLOBAL: &str = "Global options";

/// Run StatefulSets, and never start a second copy of a pod while the first may still run.
#[derive(Debug, Parser)]
#[command(name = "holdfast", version, after_help = EXAMPLES, infer_long_args = false)]
pub(crate) struct Cli {
    /// The cluster: its data directory, or its servers as HOST:PORT[,HOST:PORT…] [default: .holdfast, here or in the nearest
    /// parent directory that has one].
    #[arg(long, global = true, help_heading = GLOBAL, env = CLUSTER_VARIABLE, value_name = "CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// The namespace of the objects.
    #[arg(short, long, global = true, help_heading = GLOBAL, value_name = "NAME")]
    pub(crate) namespace: Option<String>,
    /// Repeat the change with this id, if its outcome is unknown; the servers carry it out once.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "ID")]
    pub(crate) request_id: Option<String>,
    /// The file with your token, for clusters that ask for one; the variables HOLDFAST_TOKEN_FILE and HOLDFAST_TOKEN (the
    /// token itself) do the same.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Read a kept run, or a copy of a data directory, in place of a running cluster.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "DIR")]
    pub(crate) past: Option<PathBuf>,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The verbs. `help.rs` has their groups.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Start a local cluster and keep it running until Ctrl-C.
    ///
    /// Until then it prints each fault, and each pod that is held. If the cluster runs already, `up -f FILE` applies FILE to it
    /// and ends.
    Up(Up),
    /// Stop the local cluster.
    Down(Down),
    /// Continue a cluster that lost the data of most servers.
    ///
    /// A local cluster must be stopped. It continues from the server with the most complete data, and changes that only the lost
    /// servers had are gone. Whenever a majority of the servers has its data, `up` alone is enough.
    ///
    /// With --data-dir, one stopped server of a cluster on several machines becomes the only one. Its agents and pods may run on.
    Recover(Recover),
    /// Save a backup of the cluster, or restore one.
    #[command(subcommand)]
    Backup(Backup),
    /// List the local clusters that run.
    Clusters(Clusters),
    /// Show the servers, the nodes, the held pods and the faults.
    Status(Status),
    /// Create or change objects from manifests.
    ///
    /// All manifests are checked before the first is applied.
    Apply(Apply),
    /// Create new objects from manifests, or a config map or a secret.
    Create(crate::commands::create::Create),
    /// Print the objects of a kustomization, as `apply -k` reads them.
    Kustomize(crate::commands::kustomize::Kustomize),
    /// Run a bare pod, which belongs to no set and is never made anew.
    Run(crate::commands::run::Run),
    /// Load, list and remove the container images of this machine.
    #[command(subcommand)]
    Image(crate::commands::image::Image),
    /// List objects.
    Get(Get),
    /// Show the details and the events of objects.
    Describe(Describe),
    /// Delete objects.
    Delete(Delete),
    /// Change the number of pods of StatefulSets.
    Scale(Scale),
    /// Change the images, variables or resources of a StatefulSet.
    #[command(subcommand)]
    Set(Set),
    /// Follow, undo, restart or pause the rollout of a StatefulSet.
    #[command(subcommand)]
    Rollout(Rollout),
    /// Change the labels of objects.
    Label(Label),
    /// Change the annotations of objects.
    Annotate(Label),
    /// Change fields of an object.
    Patch(Patch),
    /// Change an object in an editor.
    Edit(Edit),
    /// Show the changes that apply would make; exit code 1 if any.
    Diff(Diff),
    /// Print the logs of containers.
    Logs(Logs),
    /// Run a command in a container.
    Exec(Exec),
    /// Connect this terminal to the main process of a container.
    ///
    /// The container keeps running after you disconnect. The exit code is 0 when the container has ended, 1 if the servers
    /// refused the connection, 3 if the connection broke, and 130 or 143 if Ctrl-C or SIGTERM ended this program. It is not
    /// the exit code of the container: `describe pod` shows that one. With --tty, Ctrl-C goes to the container.
    Attach(Attach),
    /// Copy files and directories to and from containers.
    Cp(Cp),
    /// Forward local ports to a pod until Ctrl-C.
    PortForward(PortForward),
    /// Wait until objects meet a condition or are deleted.
    Wait(Wait),
    /// List all problems, or explain why an object waits.
    ///
    /// The exit code of the list is 1 if there are problems, and 0 if there are none.
    Why(Why),
    /// Show the event log of the cluster.
    Events(Events),
    /// Mark nodes as unschedulable.
    Cordon(Cordon),
    /// Mark nodes as schedulable.
    Uncordon(Cordon),
    /// Cordon a node and evict its pods.
    ///
    /// Disruption budgets limit how many pods are evicted at the same time.
    Drain(Drain),
    /// List, add and remove servers, and transfer the leadership.
    #[command(subcommand)]
    Member(Member),
    /// Make, list and revoke tokens, and require them.
    #[command(subcommand)]
    Token(Token),
    /// Inject faults into the local cluster, and end them.
    #[command(subcommand)]
    Fault(Fault),
    /// Serve a live page of the cluster, with buttons for faults.
    ///
    /// It listens on a free port of 127.0.0.1 until Ctrl-C. Whoever has its address, which has a key, can inject faults.
    Page(crate::commands::page::Page),
    /// Show what has changed between two moments of the past.
    Changes(crate::commands::changes::Changes),
    /// Check a kept run, or the log of a local cluster, again.
    Judge(crate::commands::judge::Judge),
    /// Show when other schedulers would have started a second copy.
    Compare(crate::commands::compare::Compare),
    /// Measure the speed of a cluster and its use of resources.
    ///
    /// Every measurement starts a cluster of its own. `commit`, `schedule` and `watch` can also measure a running one: name it
    /// with --cluster.
    #[command(subcommand)]
    Bench(Bench),
    /// Run the control plane in a simulator with faults, and check it.
    Sim(Sim),
    /// Print an example manifest.
    ///
    /// `web` runs on every machine; the others need the programs that they are named after. To change an example, write it to
    /// a file first: `holdfast example web > web.yaml`.
    Example(Example),
    /// Print the completion script of a shell.
    ///
    /// In bash, `source <(holdfast completion bash)` lets Tab complete verbs, options, kinds and the names of objects.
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
}
