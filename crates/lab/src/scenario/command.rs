//! The command line of a step or of a condition.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use clap_complete::Shell;
use cli::commands::agent::Agent;
use cli::commands::backup::Backup;
use cli::commands::example::{self, Example};
use cli::commands::fault::Fault;
use cli::commands::fault::injection::Injection;
use cli::commands::launcher::Launcher;
use cli::commands::server::Server;
use cli::error::CliError;
use cli::globals::Globals;
use cli::verb::{self, Verb};

use crate::experiment::{self, Experiment, FaultVerb, ScenarioVerb};
use crate::sim::Sim;

/// The command line of a step or of a condition.
#[derive(Debug, Parser)]
#[command(name = "holdfast", version)]
pub struct StepCommand {
    #[command(flatten)]
    pub(crate) globals: Globals,
    #[command(subcommand)]
    pub(crate) verb: StepVerb,
}

/// Every verb of the program, so that a verb that cannot be a step is not reported as unknown.
#[derive(Debug, Subcommand)]
pub(crate) enum StepVerb {
    #[command(flatten)]
    Cluster(Verb),
    #[command(flatten)]
    Experiment(Experiment),
    Bench {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    Sim(Sim),
    Example(Example),
    Completion {
        shell: Shell,
    },
    Man {
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    Server(Box<Server>),
    Agent(Box<Agent>),
    #[command(hide = true)]
    Launcher(Launcher),
    #[command(name = "__complete", hide = true)]
    Complete {
        line: String,
    },
}

impl StepCommand {
    /// The verb, if it is one for objects and clusters.
    pub(crate) const fn cluster_verb(&self) -> Option<&Verb> {
        match &self.verb {
            StepVerb::Cluster(verb) => Some(verb),
            _ => None,
        }
    }

    /// The fault that the command injects or ends.
    pub(crate) const fn injection(&self) -> Option<&Injection> {
        match &self.verb {
            StepVerb::Experiment(Experiment::Fault(FaultVerb::Single(Fault::Inject(injection)))) => Some(injection),
            _ => None,
        }
    }

    /// Whether the command can be executed while a scenario runs on a cluster.
    pub(super) const fn can_be_step(&self) -> bool {
        match &self.verb {
            StepVerb::Cluster(verb) => !matches!(
                verb,
                Verb::Up(_) | Verb::Down(_) | Verb::Recover(_) | Verb::Backup(Backup::Restore { .. }) | Verb::Image(_)
            ),
            StepVerb::Experiment(verb) => !matches!(
                verb,
                Experiment::Page(_)
                    | Experiment::Fault(FaultVerb::Scenario(ScenarioVerb::Run(_) | ScenarioVerb::Random(_)))
            ),
            StepVerb::Example(_) | StepVerb::Completion { .. } | StepVerb::Man { .. } | StepVerb::Complete { .. } => {
                true
            }
            StepVerb::Bench { .. }
            | StepVerb::Sim(_)
            | StepVerb::Server(_)
            | StepVerb::Agent(_)
            | StepVerb::Launcher(_) => false,
        }
    }

    /// Executes the command, which was parsed from `words`. The exit code is 0, or that of the process that it ran.
    pub(super) async fn run(self, words: &[String]) -> Result<u8, CliError> {
        let globals = &self.globals;
        globals.use_token_file();
        match self.verb {
            StepVerb::Cluster(verb) => Box::pin(verb::run(verb, globals)).await,
            StepVerb::Experiment(verb) => Box::pin(experiment::run(&verb, globals)).await.map(|()| 0),
            StepVerb::Example(args) => {
                globals.refuse_past()?;
                example::run(&args);
                Ok(0)
            }
            // These describe the whole command line, which only the program itself has.
            StepVerb::Completion { .. } | StepVerb::Man { .. } | StepVerb::Complete { .. } => {
                Ok(run_program(words).await?)
            }
            other => unreachable!("invariant: {other:?} cannot be a step"),
        }
    }
}

/// Runs this program as a child process, and returns its exit code.
async fn run_program(words: &[String]) -> anyhow::Result<u8> {
    // Not `current_exe()`: an upgrade may have replaced the file during the run.
    let mut program = tokio::process::Command::new("/proc/self/exe");
    let status = program.args(words).kill_on_drop(true).status().await.context("starting this program")?;
    status.code().and_then(|code| u8::try_from(code).ok()).with_context(|| format!("the command ended with {status}"))
}
