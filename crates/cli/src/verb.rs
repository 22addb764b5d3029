//! The verbs for objects and clusters. The flags of a verb are in its file in `commands/`.

use clap::Subcommand;
use client::{Client, ClusterAddress};
use console::error::CliError;
use futures_util::future::LocalBoxFuture;

use crate::commands;
use crate::commands::apply::Apply;
use crate::commands::attach::Attach;
use crate::commands::backup::Backup;
use crate::commands::clusters::Clusters;
use crate::commands::cordon::Cordon;
use crate::commands::cp::Cp;
use crate::commands::create::Create;
use crate::commands::delete::Delete;
use crate::commands::describe::Describe;
use crate::commands::diff::Diff;
use crate::commands::down::Down;
use crate::commands::drain::Drain;
use crate::commands::edit::Edit;
use crate::commands::events::Events;
use crate::commands::exec::Exec;
use crate::commands::get::Get;
use crate::commands::image::Image;
use crate::commands::kubeconfig::Kubeconfig;
use crate::commands::kustomize::Kustomize;
use crate::commands::label::{Label, MetadataField};
use crate::commands::logs::Logs;
use crate::commands::member::Member;
use crate::commands::node::Node;
use crate::commands::patch::Patch;
use crate::commands::port_forward::PortForward;
use crate::commands::recover::Recover;
use crate::commands::rollout::Rollout;
use crate::commands::run::Run;
use crate::commands::scale::Scale;
use crate::commands::set::Set;
use crate::commands::status::Status;
use crate::commands::token::Token;
use crate::commands::up::Up;
use crate::commands::wait::Wait;
use crate::commands::why::Why;
use crate::globals::Globals;
use crate::local::hint_if_unreachable;
use crate::past::view::View;

/// The verbs for objects and clusters.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Start a local cluster and keep it running until Ctrl-C.
    ///
    /// It prints each fault and each held pod. If the cluster is already running, `up -f FILE` applies FILE and exits.
    Up(Up),
    /// Stop the local cluster.
    Down(Down),
    /// Recover a cluster that lost the data of most servers.
    ///
    /// A local cluster must be stopped. It continues from the server with the most complete data, and changes that only the lost
    /// servers had are gone. Whenever a majority of the servers has its data, `up` alone is enough.
    ///
    /// With --data-dir, one stopped server of a cluster on several machines becomes the only server. Its agents and
    /// pods can keep running.
    Recover(Recover),
    /// Save a backup of the cluster, or restore one.
    #[command(subcommand)]
    Backup(Backup),
    /// List the running local clusters.
    Clusters(Clusters),
    /// Show the servers, the nodes, the held pods and the faults.
    Status(Status),
    /// Create or change objects from manifests.
    ///
    /// All manifests are checked before the first is applied.
    Apply(Apply),
    /// Create new objects from manifests, or a ConfigMap or a secret.
    Create(Create),
    /// Print the objects of a kustomization, as `apply -k` reads them.
    Kustomize(Kustomize),
    /// Run a bare pod, which belongs to no set and is never recreated.
    Run(Run),
    /// Pull, load, list and remove the container images of this machine.
    #[command(subcommand)]
    Image(Image),
    /// List objects.
    Get(Get),
    /// Show the details and the events of objects.
    Describe(Describe),
    /// Delete objects.
    Delete(Delete),
    /// Change the number of replicas of StatefulSets and Deployments.
    Scale(Scale),
    /// Change the images, variables or resources of a StatefulSet.
    #[command(subcommand)]
    Set(Set),
    /// Follow, undo, restart or pause the rollout of a StatefulSet.
    ///
    /// `status` and `restart` also take a Deployment.
    #[command(subcommand)]
    Rollout(Rollout),
    /// Change the labels of objects.
    Label(Label),
    /// Change the annotations of objects.
    Annotate(Label),
    /// Change fields of an object.
    Patch(Patch),
    /// Change an object in an editor.
    ///
    /// KUBE_EDITOR, VISUAL or EDITOR selects the editor; the default is vi. With -f or -k, it opens the live version of
    /// each object in the manifests, one after another.
    Edit(Edit),
    /// Show the changes that apply would make; exit code 1 if any.
    Diff(Diff),
    /// Print the logs of containers.
    Logs(Logs),
    /// Run a command in a container.
    Exec(Exec),
    /// Connect this terminal to the main process of a container.
    ///
    /// The container keeps running after you disconnect. The exit code is 0 when the container has ended, 1 if the
    /// servers refused the connection, 3 if the connection broke, and 130 or 143 if Ctrl-C or SIGTERM ended this
    /// program. It is not the exit code of the container: `describe pod` shows that code. With --tty, Ctrl-C goes to
    /// the container.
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
    /// Add a node to the local cluster.
    #[command(subcommand)]
    Node(Node),
    /// Create, list and revoke tokens, and require them.
    #[command(subcommand)]
    Token(Token),
    /// Print a kubeconfig for kubectl, or merge it into yours.
    ///
    /// It contains the token that you pass (HOLDFAST_TOKEN, --token-file), which needs the role admin or view. Without
    /// one, the owner of a local cluster gets the token local-kubeconfig, which is recreated if it was revoked.
    Kubeconfig(Kubeconfig),
}

/// Executes a verb. The exit code is 0, or that of the command that it ran in a container.
pub fn run(verb: Verb, globals: &Globals) -> LocalBoxFuture<'_, Result<u8, CliError>> {
    Box::pin(async move {
        let address = match verb {
            Verb::Get(_) | Verb::Describe(_) | Verb::Why(_) | Verb::Events(_) => globals.find_cluster_unless_past()?,
            // These start, stop and change the cluster of exactly the directory that they are given. `clusters` needs no cluster,
            // so an unusable one must not stop it.
            Verb::Up(_)
            | Verb::Down(_)
            | Verb::Recover(_)
            | Verb::Backup(Backup::Restore { .. })
            | Verb::Clusters(_) => globals.exact_cluster()?,
            _ => globals.find_cluster()?,
        };
        let given_namespace = globals.namespace.as_deref();
        let namespace = globals.namespace();
        let id = globals.request_id.as_ref();
        let done = match verb {
            Verb::Exec(args) => return commands::exec::run(&Client::new(&address), &args, namespace).await,
            Verb::Run(args) => return commands::run::run(&address, &args, namespace, id).await,
            Verb::Attach(args) => return commands::attach::run(&Client::new(&address), &args, namespace).await,
            Verb::Up(args) => Box::pin(commands::up::run(&args, &address, given_namespace)).await,
            Verb::Down(args) => commands::down::run(&args, &address).await,
            Verb::Recover(args) => tokio::task::block_in_place(|| commands::recover::run(&args, &address)),
            Verb::Clusters(args) => commands::clusters::run(&args),
            Verb::Status(args) => commands::status::run(&address, &args).await,
            Verb::Member(verb) => commands::member::run(&address, &verb, id).await,
            Verb::Node(verb) => commands::node::run(&address, &verb).await,
            Verb::Backup(verb) => commands::backup::run(&address, &verb, id).await,
            Verb::Token(verb) => commands::token::run(&address, &verb, id).await,
            Verb::Kubeconfig(args) => Box::pin(commands::kubeconfig::run(&args, &address)).await,
            Verb::Apply(args) => commands::apply::run(&address, &args, given_namespace, id).await,
            Verb::Create(args) => commands::create::run(&address, &args, given_namespace, id).await,
            Verb::Kustomize(args) => commands::kustomize::run(&args),
            Verb::Image(_) => unreachable!("invariant: it has run before any thread existed"),
            Verb::Delete(args) => commands::delete::run(&Client::new(&address), &args, given_namespace, id).await,
            Verb::Scale(args) => commands::scale::run(&Client::new(&address), &args, namespace, id).await,
            Verb::Set(set) => commands::set::run(&Client::new(&address), &set, namespace, id).await,
            Verb::Label(args) => {
                commands::label::run(&Client::new(&address), &args, MetadataField::Labels, namespace, id).await
            }
            Verb::Annotate(args) => {
                commands::label::run(&Client::new(&address), &args, MetadataField::Annotations, namespace, id).await
            }
            Verb::Patch(args) => commands::patch::run(&Client::new(&address), &args, namespace, id).await,
            Verb::Edit(args) => commands::edit::run(&Client::new(&address), &args, given_namespace).await,
            Verb::Diff(args) => commands::diff::run(&Client::new(&address), &args, given_namespace).await,
            Verb::Drain(args) => commands::drain::run(&Client::new(&address), &args).await,
            Verb::Rollout(verb) => commands::rollout::run(&Client::new(&address), &verb, namespace, id).await,
            Verb::Logs(args) => commands::logs::run(&Client::new(&address), &args, namespace).await,
            Verb::Cp(args) => commands::cp::run(&Client::new(&address), &args, namespace).await,
            Verb::PortForward(args) => commands::port_forward::run(Client::new(&address), &args, namespace).await,
            Verb::Wait(args) => commands::wait::run(&Client::new(&address), &args, namespace).await,
            Verb::Cordon(args) => commands::cordon::run(&Client::new(&address), &args.nodes, true, id).await,
            Verb::Uncordon(args) => commands::cordon::run(&Client::new(&address), &args.nodes, false, id).await,
            Verb::Get(_) | Verb::Describe(_) | Verb::Why(_) | Verb::Events(_) => {
                Box::pin(read(&verb, &address, globals)).await
            }
        };
        done.map(|()| 0).map_err(|error| hint_if_unreachable(error, &address))
    })
}

/// Executes a verb that can also read the past.
async fn read(verb: &Verb, address: &ClusterAddress, globals: &Globals) -> Result<(), CliError> {
    let names_moment = match verb {
        Verb::Get(args) => args.at.at.is_some(),
        Verb::Describe(args) => args.at.at.is_some(),
        Verb::Why(args) => args.at.at.is_some(),
        Verb::Events(args) => args.between.is_some(),
        _ => false,
    };
    let past = if names_moment { globals.run_or_last(address)? } else { globals.past.clone() };
    let past = past.as_ref();
    let view = |at| View::open(address, past, at);
    let objects = |at| View::of_objects(address, past, at);
    let given_namespace = globals.namespace.as_deref();
    let namespace = globals.namespace();
    match verb {
        Verb::Get(args) if args.has_events() => commands::get::run(&view(args.at).await?, args, namespace).await,
        Verb::Get(args) => commands::get::run(&objects(args.at).await?, args, namespace).await,
        Verb::Describe(args) => commands::describe::run(&view(args.at).await?, address, args, namespace).await,
        Verb::Why(args) => commands::why::run(&objects(args.at).await?, args, given_namespace).await,
        Verb::Events(args) => commands::events::run(address, past, args, given_namespace).await,
        other => unreachable!("invariant: {other:?} cannot read the past"),
    }
}
