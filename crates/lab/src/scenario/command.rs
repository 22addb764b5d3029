//! The command line of a step or of a condition. It has to name every verb, so this file alone imports the folders above `scenario`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, PoisonError};

use anyhow::Context as _;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use cli::commands::agent::Agent;
use cli::commands::backup::Backup;
use cli::commands::example::{self, Example};
use cli::commands::fault::{Fault, warn_of_missing_unit};
use cli::commands::launcher::Launcher;
use cli::commands::server::Server;
use cli::commands::up;
use cli::globals::Globals;
use cli::verb::{self, Verb};
use console::error::CliError;
use faults::{Injection, join_words};

use super::archive::Archive;
use super::former_names;
use crate::experiment::{self, Experiment, LabVerb};
use crate::run::tools;
use crate::sim::Sim;

/// Built once, because that is most of the work for a command line, and a step may have to follow an event at once.
static PARSER: LazyLock<Mutex<clap::Command>> = LazyLock::new(|| Mutex::new(StepCommand::command()));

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
    Lab(LabVerb),
    Bench {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    Kubectl,
    Helm,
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

/// The parts of a command line by their full names, whichever alias or short form it has.
#[derive(Debug, Default)]
pub(super) struct Usage {
    pub(super) verbs: Vec<String>,
    pub(super) flags: BTreeSet<String>,
}

/// The words for the parser.
fn own_words(words: &[String]) -> Vec<String> {
    match words.first().filter(|first| tools::NAMES.contains(&first.as_str())) {
        // Their flags are not ours.
        Some(tool) => vec![tool.clone()],
        None => join_words(former_names::convert(words)),
    }
}

impl StepCommand {
    pub(super) fn is_verb(word: &str) -> bool {
        PARSER.lock().unwrap_or_else(PoisonError::into_inner).find_subcommand(word).is_some()
    }

    /// Parses the words of a step for a review.
    pub(super) fn with_usage(words: &[String]) -> Result<(Self, Usage), String> {
        let mut parser = PARSER.lock().unwrap_or_else(PoisonError::into_inner);
        let all = ["holdfast".to_owned()].into_iter().chain(own_words(words));
        let matches = parser.try_get_matches_from_mut(all).map_err(|error| reason(&error))?;
        let mut usage = Usage::default();
        let mut level = Some((&*parser, &matches));
        while let Some((command, found)) = level {
            let is_given =
                |one: &&clap::Arg| found.value_source(one.get_id().as_str()) == Some(ValueSource::CommandLine);
            let flags = command.get_arguments().filter(is_given).filter_map(clap::Arg::get_long);
            usage.flags.extend(flags.map(str::to_owned));
            usage.verbs.extend(found.subcommand_name().map(str::to_owned));
            level = found.subcommand().and_then(|(name, found)| Some((command.find_subcommand(name)?, found)));
        }
        Ok((Self::from_arg_matches(&matches).map_err(|error| reason(&error))?, usage))
    }

    /// Parses the words of a step, for this value of `--cluster`.
    pub(crate) fn of(words: &[String], cluster: &str) -> Result<Self, String> {
        if words.first().is_some_and(|first| first == "holdfast") {
            return Err("expected the command without `holdfast`, such as `get pods`".to_owned());
        }
        let words = own_words(words);
        let all = ["holdfast", "--cluster", cluster].into_iter().chain(words.iter().map(String::as_str));
        let found = PARSER.lock().unwrap_or_else(PoisonError::into_inner).try_get_matches_from_mut(all);
        let command = found.and_then(|mut found| Self::from_arg_matches_mut(&mut found));
        let command = command.map_err(|error| reason(&error))?;
        command.injection().into_iter().for_each(warn_of_missing_unit);
        Ok(command)
    }

    /// Whether it is a command line of another program.
    pub(crate) const fn is_tool(&self) -> bool {
        matches!(self.verb, StepVerb::Kubectl | StepVerb::Helm)
    }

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
            StepVerb::Lab(LabVerb::Fault(Fault::Inject(injection))) => Some(injection),
            _ => None,
        }
    }

    /// Whether it only lists the faults or the changes.
    pub(crate) const fn is_listing(&self) -> bool {
        matches!(self.verb, StepVerb::Lab(LabVerb::Fault(Fault::List(_)) | LabVerb::Experiment(Experiment::Changes(_))))
    }

    /// Whether the command can be executed while a scenario runs on a cluster.
    pub(super) const fn can_be_step(&self) -> bool {
        match &self.verb {
            StepVerb::Cluster(verb) => !matches!(
                verb,
                Verb::Up(_) | Verb::Down(_) | Verb::Recover(_) | Verb::Backup(Backup::Restore { .. }) | Verb::Image(_)
            ),
            StepVerb::Lab(verb) => !matches!(
                verb,
                LabVerb::Check(_)
                    | LabVerb::Experiment(
                        Experiment::Page(_)
                            | Experiment::Run(_)
                            | Experiment::Simulate(_)
                            | Experiment::Random(_)
                            | Experiment::Search(_)
                    )
            ),
            StepVerb::Kubectl
            | StepVerb::Helm
            | StepVerb::Example(_)
            | StepVerb::Completion { .. }
            | StepVerb::Man { .. }
            | StepVerb::Complete { .. } => true,
            StepVerb::Bench { .. }
            | StepVerb::Sim(_)
            | StepVerb::Server(_)
            | StepVerb::Agent(_)
            | StepVerb::Launcher(_) => false,
        }
    }

    /// Executes the command, which was parsed from `words`. The exit code is 0, or that of the process that it ran.
    /// `dirs` are the directory of the cluster and that of the scenario.
    pub(crate) async fn run(
        mut self,
        words: &[String],
        dirs: (&Path, &Path),
        archive: Option<&Archive>,
    ) -> Result<u8, CliError> {
        if let Some(archive) = archive {
            archive.prepare(&mut self, words)?;
        }
        let globals = &self.globals;
        globals.use_token_file();
        match self.verb {
            StepVerb::Cluster(verb) => Box::pin(verb::run(verb, globals)).await,
            StepVerb::Lab(verb) => Box::pin(experiment::run(verb, globals)).await.map(|()| 0),
            StepVerb::Kubectl | StepVerb::Helm => {
                let confinement = archive.and_then(|archive| archive.confinement.as_ref());
                Ok(tools::run(words, dirs.1, &up::write_kubeconfig(dirs.0).await?, confinement).await?)
            }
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

/// The message of an error about a command line, without the usage of the command.
pub(crate) fn reason(error: &clap::Error) -> String {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand | ErrorKind::MissingSubcommand => {
            "expected a command".to_owned()
        }
        ErrorKind::DisplayVersion => "--version cannot be a step".to_owned(),
        _ => {
            let text = error.to_string();
            let lines = text.trim_start_matches("error: ").lines();
            lines.take_while(|line| !line.is_empty()).map(str::trim).collect::<Vec<_>>().join(" ")
        }
    }
}
