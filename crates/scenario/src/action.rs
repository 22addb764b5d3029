//! The action of a step: a command line of `holdfast`, `kubectl` or `helm`, parsed.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{LazyLock, Mutex, PoisonError};

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use cli::commands::agent::Agent;
use cli::commands::backup::Backup;
use cli::commands::changes::Changes;
use cli::commands::example::Example;
use cli::commands::fault::{Fault, warn_of_missing_unit};
use cli::commands::launcher::Launcher;
use cli::commands::requests::Requests;
use cli::commands::server::Server;
use cli::globals::Globals;
use cli::targets::Targets;
use cli::verb::Verb;
use client::Resource;
use faults::{Injection, join_words};

use super::former_names;
use crate::Error;

/// The parser is built only once. Building it is most of the work of parsing, and a step may have to follow an event at once.
static PARSER: LazyLock<Mutex<clap::Command>> = LazyLock::new(|| Mutex::new(Action::command()));

/// The programs besides `holdfast` that a step may run.
pub(crate) const TOOLS: [&str; 2] = ["kubectl", "helm"];

/// The command line of a step or of a condition. It names no cluster: the back end that executes it knows which one is meant.
#[derive(Debug, Parser)]
#[command(name = "holdfast", version)]
pub struct Action {
    #[command(flatten)]
    pub globals: Globals,
    #[command(subcommand)]
    pub verb: StepVerb,
    /// The command line itself, without `holdfast`.
    #[arg(skip)]
    pub words: Vec<String>,
}

/// Every verb of the program, so that a verb that cannot be a step is not reported as unknown.
#[derive(Debug, Subcommand)]
pub enum StepVerb {
    #[command(flatten)]
    Cluster(Verb),
    Check(Unparsed),
    #[command(subcommand)]
    Fault(Fault),
    #[command(subcommand)]
    Experiment(Experiment),
    Bench(Unparsed),
    Kubectl,
    Helm,
    Sim(Unparsed),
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

/// The subcommands of `experiment`.
#[derive(Debug, Subcommand)]
pub enum Experiment {
    Scenarios(Unparsed),
    Run(Unparsed),
    Search(Unparsed),
    Simulate(Unparsed),
    Random(Unparsed),
    List,
    Judge(Unparsed),
    Share(Unparsed),
    Changes(Changes),
    Requests(Requests),
    Compare(Unparsed),
    Page(Unparsed),
}

/// The arguments of a command that `lab` defines. `lab` validates them before a run begins.
#[derive(Debug, clap::Args)]
pub struct Unparsed {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    _arguments: Vec<String>,
}

/// The verbs and flags of a command line by their full names, even if it uses aliases or short forms.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    pub(crate) verbs: Vec<String>,
    pub(crate) flags: BTreeSet<String>,
}

/// Replaces the former names of verbs and flags in a command line with their present names.
pub fn own_words(words: &[String]) -> Vec<String> {
    match words.first().filter(|first| TOOLS.contains(&first.as_str())) {
        // Holdfast does not parse the arguments of kubectl or Helm, so keep only the tool's name.
        Some(tool) => vec![tool.clone()],
        None => join_words(former_names::convert(words)),
    }
}

impl Action {
    pub(crate) fn is_verb(word: &str) -> bool {
        PARSER.lock().unwrap_or_else(PoisonError::into_inner).find_subcommand(word).is_some()
    }

    /// Parses the words of a step, and also returns the verbs and flags that it uses.
    pub(crate) fn with_usage(words: &[String]) -> Result<(Self, Usage), Error> {
        let mut parser = PARSER.lock().unwrap_or_else(PoisonError::into_inner);
        let all = ["holdfast".to_owned()].into_iter().chain(own_words(words));
        let matches = parser.try_get_matches_from_mut(all)?;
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
        Ok((Self::from_arg_matches(&matches)?, usage))
    }

    /// Parses the words of a step.
    pub fn parse_words(words: &[String]) -> Result<Self, Error> {
        // An empty `--cluster` overrides HOLDFAST_CLUSTER.
        Self::parse_for(words, "")
    }

    /// Parses the words of a step, and adds this value of `--cluster`.
    pub fn parse_for(words: &[String], cluster: &str) -> Result<Self, Error> {
        if words.first().is_some_and(|first| first == "holdfast") {
            return Err("expected the command without `holdfast`, such as `get pods`".into());
        }
        let own = own_words(words);
        let all = ["holdfast", "--cluster", cluster].into_iter().chain(own.iter().map(String::as_str));
        let found = PARSER.lock().unwrap_or_else(PoisonError::into_inner).try_get_matches_from_mut(all);
        let command = found.and_then(|mut found| Self::from_arg_matches_mut(&mut found));
        let command = command?;
        command.injection().into_iter().for_each(warn_of_missing_unit);
        Ok(Self { words: words.to_vec(), ..command })
    }

    /// Returns whether the action runs kubectl or Helm.
    pub const fn is_tool(&self) -> bool {
        matches!(self.verb, StepVerb::Kubectl | StepVerb::Helm)
    }

    /// Returns the subcommand if the `cli` crate defines it, such as `delete` or `scale`.
    pub const fn cluster_verb(&self) -> Option<&Verb> {
        match &self.verb {
            StepVerb::Cluster(verb) => Some(verb),
            _ => None,
        }
    }

    /// Returns the fault that the command injects or ends.
    pub const fn injection(&self) -> Option<&Injection> {
        match &self.verb {
            StepVerb::Fault(Fault::Inject(injection)) => Some(injection),
            _ => None,
        }
    }

    /// Returns whether the action patches a Secret or a ConfigMap. Its words then contain values of that object.
    pub fn patches_config(&self) -> bool {
        let Some(Verb::Patch(args)) = self.cluster_verb() else { return false };
        matches!(Targets::parse_one(&args.target), Ok((Resource::Secret | Resource::ConfigMap, _)))
    }

    /// Returns whether the action only lists faults or changes.
    pub const fn is_listing(&self) -> bool {
        matches!(self.verb, StepVerb::Fault(Fault::List(_)) | StepVerb::Experiment(Experiment::Changes(_)))
    }

    /// Returns whether the command can be executed while a scenario runs on a cluster.
    pub(crate) const fn can_be_step(&self) -> bool {
        match &self.verb {
            StepVerb::Cluster(verb) => !matches!(
                verb,
                Verb::Up(_) | Verb::Down(_) | Verb::Recover(_) | Verb::Backup(Backup::Restore { .. }) | Verb::Image(_)
            ),
            StepVerb::Experiment(verb) => !matches!(
                verb,
                Experiment::Page(_)
                    | Experiment::Run(_)
                    | Experiment::Simulate(_)
                    | Experiment::Random(_)
                    | Experiment::Search(_)
            ),
            StepVerb::Fault(_)
            | StepVerb::Kubectl
            | StepVerb::Helm
            | StepVerb::Example(_)
            | StepVerb::Completion { .. }
            | StepVerb::Man { .. }
            | StepVerb::Complete { .. } => true,
            StepVerb::Check(_)
            | StepVerb::Bench(_)
            | StepVerb::Sim(_)
            | StepVerb::Server(_)
            | StepVerb::Agent(_)
            | StepVerb::Launcher(_) => false,
        }
    }
}

/// Returns the message of an error about a command line, without the usage of the command.
pub fn reason(error: &clap::Error) -> String {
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
