//! The `holdfast` program: parses a command line, and passes its verb to the crate that has it.
//!
//! * `cli` has the verbs for objects, clusters, servers and agents.
//! * `lab` has `check`, the verbs of `experiment`, and the front end of the simulator.
//! * `bench` has the benchmarks.
//!
//! Here, `args.rs` lists the verbs and `help/` describes them. `commands/` has the verbs that describe the command line itself.

use std::ffi::OsString;
use std::pin::Pin;
use std::process::ExitCode;

use agent::workload::run_workload;
use clap::CommandFactory as _;
use cli::daemon::LogFormat;
use cli::globals::Globals;
use cli::local::hint_if_unreachable;
use cli::options::Options;
use console::error::CliError;
use console::print;
use container_runtime::open_files::allow_many;

use crate::args::{Cli, Verb};

mod args;
mod commands;
mod help;
#[cfg(test)]
mod hints;
mod kubectl_hints;
#[cfg(test)]
mod released;

pub use trace::logs::check_history;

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
        Some("network-daemon") => Some(cli::commands::network_daemon::run),
        Some(lab::local::beside::VERB) => Some(lab::local::beside::run),
        Some(lab::local::copy_volume::VERB) => Some(lab::local::copy_volume::run),
        Some(lab::local::database::VERB) => Some(lab::local::database::run),
        Some(lab::local::enter::VERB) => Some(lab::local::enter::run),
        Some(lab::local::supervisor::VERB) => Some(lab::local::supervisor::run),
        Some(agent::pull_child::VERB) => Some(agent::pull_child::run),
        Some("bench-peer") => Some(bench::peer::run),
        Some(verb) => container_runtime::hidden_verb(verb),
        None => None,
    };
    if let Some(run) = child {
        return run(arguments.collect());
    }
    allow_many();
    let arguments: Vec<OsString> = std::env::args_os().collect();
    let options = Options::gather(Cli::command, &arguments, std::env::vars_os());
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
    if let Verb::Cluster(cli::verb::Verb::Image(verb)) = &cli.verb {
        return cli::commands::image::run(verb).map_or_else(|error| format.fail(&error), |()| ExitCode::SUCCESS);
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
        arguments = faults::join_words(words).into_iter().map(Into::into).collect();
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

/// How many threads serve connections. An agent has little to do, and more threads would only add latency: some would be woken
/// and find no work.
fn workers_of(verb: &Verb) -> usize {
    const WORKERS_MAX: usize = 8;
    match verb {
        Verb::Server(_) => std::thread::available_parallelism().map_or(1, std::num::NonZero::get).min(WORKERS_MAX),
        Verb::Agent(_) => 1,
        _ => 2,
    }
}

/// Executes one verb. The exit code is 0, or that of the command that `exec` ran.
async fn run(Cli { globals, verb }: Cli) -> Result<u8, CliError> {
    globals.use_token_file();
    client::report_outages(|warning| print::note(format!("warning: {warning}")));
    match verb {
        Verb::Cluster(verb) => cli::verb::run(verb, &globals).await,
        Verb::Lab(verb) => lab::experiment::run(verb, &globals).await.map(|()| 0),
        other => run_standalone(other, &globals).await.map(|()| 0),
    }
}

/// Executes a verb that needs no cluster, so an unusable one must not stop it.
async fn run_standalone(verb: Verb, globals: &Globals) -> Result<(), CliError> {
    let address = globals.exact_cluster()?;
    let done = match verb {
        Verb::Bench(verb) => bench::run(&verb, globals).await,
        Verb::Sim(args) => tokio::task::block_in_place(|| lab::sim::run(&args)),
        Verb::Example(args) => {
            cli::commands::example::run(&args);
            Ok(())
        }
        Verb::Completion(args) => {
            commands::completion::run(&args);
            Ok(())
        }
        Verb::Man(args) => commands::man::run(&args),
        Verb::Server(args) => cli::commands::server::run(&args).await,
        Verb::Agent(args) => cli::commands::agent::run(&args).await,
        Verb::Launcher(args) => cli::commands::launcher::run(args).await,
        Verb::Complete(args) => commands::complete::run(&args).await,
        Verb::Cluster(_) | Verb::Lab(_) => unreachable!("invariant: `run` executes these"),
    };
    done.map_err(|error| hint_if_unreachable(error, &address))
}
