//! The `holdfast` program: parses a command line, executes its verb, and prints the result. All decisions about objects
//! are made by the servers.
//!
//! * `args.rs` lists the verbs, and `help.rs` groups them; `commands/` has a file for each, with its flags and the function
//!   that carries it out.
//! * The crate `client` finds and calls the servers.
//! * `output/` has the tables and the other forms of output.
//! * `bench/`, `scenario/` and `sim/` measure clusters, break them, and simulate them. `past/` reads what they leave behind,
//!   and `report/` shows it.

use std::ffi::OsString;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::ExitCode;

use agent::workload::run_workload;
use client::{Client, ClusterAddress};
use container_runtime::open_files::allow_many;

use crate::args::{Cli, Verb};
use crate::commands::label::MetadataField;
use crate::daemon::LogFormat;
use crate::error::CliError;
use crate::local::hint_if_unreachable;
use crate::options::Options;
use crate::output::print;
use crate::past::view::View;

mod args;
mod assignments;
mod bench;
mod commands;
mod conflicts;
mod daemon;
mod deletion;
mod error;
mod help;
mod kinds;
mod kubectl_hints;
mod kustomize;
mod local;
mod manifests;
mod missing_images;
mod options;
mod output;
mod past;
#[cfg(test)]
mod released;
mod report;
mod request_id;
mod scenario;
mod selectors;
mod sim;
mod stored_object;
mod targets;
mod terminal;

pub use scenario::check_history::check_history;

/// A build with deliberate bugs needs the feature `mutants`, and does nothing but simulate.
const _: () = assert!(mutants::IS_ENABLED == cfg!(feature = "mutants"), "deliberate bugs are in a normal build");

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let mut arguments = std::env::args_os().skip(1);
    if mutants::IS_ENABLED && std::env::args_os().nth(1).is_none_or(|verb| verb != "sim") {
        print::error(&CliError::refused("this build contains deliberate bugs: it runs only `holdfast sim`"));
        return ExitCode::FAILURE;
    }
    // These hidden verbs must run before any thread exists, and parse their arguments themselves.
    let child: Option<fn(Vec<OsString>) -> ExitCode> = match arguments.next().as_ref().and_then(|verb| verb.to_str()) {
        Some("workload") => Some(run_workload),
        Some("network-daemon") => Some(commands::network_daemon::run),
        Some(scenario::beside::VERB) => Some(scenario::beside::run),
        Some("bench-peer") => Some(bench::peer::run),
        Some(verb) => container_runtime::hidden_verb(verb),
        None => None,
    };
    if let Some(run) = child {
        return run(arguments.collect());
    }
    allow_many();
    let arguments: Vec<OsString> = std::env::args_os().collect();
    let options = Options::gather(&arguments, std::env::vars_os());
    let format = options.log_format();
    format.report_panics();
    let mut cli = match parse(arguments, options) {
        Ok(cli) => cli,
        Err(code) => return code,
    };
    if let Verb::Agent(agent) = &mut cli.verb
        && let Err(error) = agent.join_network()
    {
        return format.fail(&error);
    }
    if let Verb::Image(verb) = &cli.verb {
        return commands::image::run(verb).map_or_else(|error| format.fail(&error), |()| ExitCode::SUCCESS);
    }
    let last_line = match cli.verb {
        Verb::Server(_) => Some("the server has stopped"),
        Verb::Agent(_) => Some("the agent has stopped"),
        _ => None,
    };
    let workers = workers_of(&cli.verb);
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            return format.fail(&CliError::refused(format!("cannot start the async runtime: {error}")));
        }
    };
    let done = runtime.block_on(boxed(run(cli)));
    let done = match print::failure() {
        Some(why) => done.and_then(|_| Err(CliError::refused(format!("cannot write to standard output: {why}")))),
        None => done,
    };
    match done {
        Ok(code) => {
            // No task can write to the log after this.
            drop(runtime);
            if let Some(line) = last_line {
                tracing::info!("{line}");
            }
            ExitCode::from(code)
        }
        Err(error) => {
            // A verb may have set a better hint.
            let error = if error.is_not_found() { error.hint("holdfast get all,pvc,pv,nodes -A") } else { error };
            format.fail(&error)
        }
    }
}

/// Parses the command line with the options from other sources. If there is nothing to run, prints the help or the error, and
/// returns the exit code.
fn parse(mut arguments: Vec<OsString>, options: Options) -> Result<Cli, ExitCode> {
    let format = options.log_format();
    arguments.extend(options.added_arguments().map_err(|error| format.fail(&error))?);
    if let Ok(words) = arguments.iter().cloned().map(OsString::into_string).collect() {
        arguments = selectors::join_words(words).into_iter().map(Into::into).collect();
    }
    help::parse(arguments).map_err(|error| {
        let text = error.to_string();
        let (details, hint) = (options.places_in(&text), kubectl_hints::hint(&error));
        if format == LogFormat::Json && error.use_stderr() {
            let summary = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
            let message = summary.split_whitespace().collect::<Vec<_>>().join(" ");
            return format.fail(&CliError { details, ..CliError::usage(message) });
        }
        // If the terminal cannot be written to, there is no way to report that.
        let _ = error.print();
        details.iter().for_each(|place| print::note(format!("note: {place}")));
        if let Some(hint) = hint {
            print::note(format!("hint: {hint}"));
        }
        ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
    })
}

/// Keeps `run` from being compiled four times, once for each way in which the runtime can poll a future.
fn boxed<'a, T>(work: impl Future<Output = T> + 'a) -> Pin<Box<dyn Future<Output = T> + 'a>> {
    Box::pin(work)
}

/// How many threads serve connections. The core of a server has a thread of its own, and an agent has little to do.
/// More threads would only add latency: some would be woken and find no work.
fn workers_of(verb: &Verb) -> usize {
    const WORKERS_MAX: usize = 8;
    match verb {
        Verb::Server(_) => {
            let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
            cores.saturating_sub(1).clamp(1, WORKERS_MAX)
        }
        Verb::Agent(_) => 1,
        _ => 2,
    }
}

/// The cluster for a verb. Most verbs find it from any directory below its own.
fn address_for(verb: &Verb, given: Option<&str>) -> Result<ClusterAddress, CliError> {
    match verb {
        // The first three start, end and change the cluster of exactly the directory that they are given. The others need no
        // cluster, so one that cannot be used must not stop them.
        Verb::Up(_)
        | Verb::Down(_)
        | Verb::Recover(_)
        | Verb::Backup(commands::backup::Backup::Restore { .. })
        | Verb::Launcher(_)
        | Verb::Server(_)
        | Verb::Agent(_)
        | Verb::Bench(_)
        | Verb::Sim(_)
        | Verb::Clusters(_)
        | Verb::Example(_)
        | Verb::Completion(_)
        | Verb::Complete(_)
        | Verb::Man(_) => Ok(ClusterAddress::parse(given)),
        _ => Ok(ClusterAddress::find(given)?),
    }
}

/// Whether a verb works on the past, too.
const fn reads_past(verb: &Verb) -> bool {
    matches!(
        verb,
        Verb::Get(_)
            | Verb::Describe(_)
            | Verb::Why(_)
            | Verb::Events(_)
            | Verb::Changes(_)
            | Verb::Judge(_)
            | Verb::Compare(_)
            | Verb::Page(_)
    )
}

/// Carries out one of those verbs, and refuses all others.
async fn read(cli: Cli) -> Result<(), CliError> {
    let (past, given_namespace) = (cli.past.as_ref(), cli.namespace.as_deref());
    let address =
        if past.is_some() { ClusterAddress::parse(None) } else { ClusterAddress::find(cli.cluster.as_deref())? };
    let namespace = given_namespace.unwrap_or("default");
    let view = |at| View::open(&address, past, at);
    let dir = |named: Option<&PathBuf>| past::directory(named.or(past), &address);
    let done = match &cli.verb {
        Verb::Get(args) => commands::get::run(&view(args.at)?, args, namespace).await,
        Verb::Describe(args) => commands::describe::run(&view(args.at)?, &address, args, namespace).await,
        Verb::Why(args) => commands::why::run(&view(args.at)?, args, given_namespace).await,
        Verb::Events(args) => commands::events::run(&address, past, args, given_namespace).await,
        Verb::Changes(args) => commands::changes::run(&dir(None)?, args),
        Verb::Judge(args) => commands::judge::run(&dir(args.dir.as_ref())?),
        Verb::Compare(args) => commands::compare::run(&dir(args.dir.as_ref())?, args),
        Verb::Page(args) => commands::page::run(&address, past, args).await,
        _ => Err(CliError::usage(
            "the past can only be read: --past works with get, describe, why, events, changes, judge, compare and page",
        )),
    };
    done.map_err(|error| hint_if_unreachable(error, &address))
}

/// Carries out one verb. The exit code is 0, or that of the command that `exec` ran.
async fn run(cli: Cli) -> Result<u8, CliError> {
    if let Some(file) = cli.token_file.clone() {
        client::use_token_file(file);
    }
    if cli.past.is_some() || reads_past(&cli.verb) {
        return Box::pin(read(cli)).await.map(|()| 0);
    }
    let address = address_for(&cli.verb, cli.cluster.as_deref())?;
    let given_namespace = cli.namespace.as_deref();
    let namespace = given_namespace.unwrap_or("default");
    let id = cli.request_id.as_ref();
    let done = match cli.verb {
        Verb::Exec(args) => return commands::exec::run(&Client::new(&address), &args, namespace).await,
        Verb::Run(args) => return commands::run::run(&address, &args, namespace, id).await,
        Verb::Attach(args) => return commands::attach::run(&Client::new(&address), &args, namespace).await,
        Verb::Server(args) => commands::server::run(&args).await,
        Verb::Up(args) => Box::pin(commands::up::run(&args, &address, given_namespace)).await,
        Verb::Launcher(args) => Box::pin(commands::launcher::run(args)).await,
        Verb::Down(args) => commands::down::run(&args, &address).await,
        Verb::Recover(args) => tokio::task::block_in_place(|| commands::recover::run(&args, &address)),
        Verb::Clusters(args) => commands::clusters::run(&args),
        Verb::Status(args) => commands::status::run(&address, &args).await,
        Verb::Member(verb) => commands::member::run(&address, &verb, id).await,
        Verb::Backup(verb) => commands::backup::run(&address, &verb, id).await,
        Verb::Token(verb) => commands::token::run(&Client::new(&address), &verb, id).await,
        Verb::Fault(fault) => commands::fault::run(&address, &fault, namespace, cli.cluster.is_some()).await,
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
        Verb::Edit(args) => commands::edit::run(&Client::new(&address), &args, namespace).await,
        Verb::Diff(args) => commands::diff::run(&Client::new(&address), &args, given_namespace).await,
        Verb::Drain(args) => commands::drain::run(&Client::new(&address), &args).await,
        Verb::Rollout(verb) => commands::rollout::run(&Client::new(&address), &verb, namespace, id).await,
        Verb::Logs(args) => commands::logs::run(&Client::new(&address), &args, namespace).await,
        Verb::Cp(args) => commands::cp::run(&Client::new(&address), &args, namespace).await,
        Verb::PortForward(args) => commands::port_forward::run(Client::new(&address), &args, namespace).await,
        Verb::Wait(args) => commands::wait::run(&Client::new(&address), &args, namespace).await,
        Verb::Cordon(args) => commands::cordon::run(&Client::new(&address), &args.nodes, true, id).await,
        Verb::Uncordon(args) => commands::cordon::run(&Client::new(&address), &args.nodes, false, id).await,
        Verb::Bench(bench) => Box::pin(bench::run(&bench, cli.cluster.as_deref())).await,
        Verb::Sim(args) => tokio::task::block_in_place(|| sim::run(&args)),
        Verb::Agent(args) => commands::agent::run(&args).await,
        Verb::Complete(args) => commands::complete::run(&args).await,
        Verb::Completion(args) => {
            commands::completion::run(&args);
            Ok(())
        }
        Verb::Example(args) => {
            commands::example::run(&args);
            Ok(())
        }
        Verb::Man(args) => commands::man::run(&args),
        other => unreachable!("invariant: {other:?} can read the past"),
    };
    done.map(|()| 0).map_err(|error| hint_if_unreachable(error, &address))
}
