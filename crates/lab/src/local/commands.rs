//! Executes the action of a step on a local cluster.

use std::path::Path;

use anyhow::Context as _;
use clap::Parser;
use cli::commands::{example, up};
use cli::globals::Globals;
use cli::verb;
use console::error::CliError;
use scenario::Scenario;
use scenario::action::{Action, StepVerb, own_words, reason};
use scenario::archive::Archive;

use super::tools;
use crate::experiment::{self, LabVerb};

/// A command line of `fault` or `experiment`.
#[derive(Parser)]
struct LabLine {
    #[command(flatten)]
    globals: Globals,
    #[command(subcommand)]
    verb: LabVerb,
}

impl LabLine {
    fn parse_action(action: &Action, cluster: &str) -> Result<Self, String> {
        let first = ["holdfast", "--cluster", cluster].map(str::to_owned);
        Self::try_parse_from(first.into_iter().chain(own_words(&action.words))).map_err(|error| reason(&error))
    }
}

/// Checks the arguments that the parser of scenarios does not know.
pub(super) fn check_arguments(scenario: &Scenario) -> Result<(), String> {
    for step in scenario.all_steps().filter(|step| matches!(step.action.verb, StepVerb::Experiment(_))) {
        LabLine::parse_action(&step.action, "").map_err(|reason| format!("{}: do: {reason}", step.place))?;
    }
    Ok(())
}

/// Returns 0, or the exit code of the process that the action ran.
pub(super) async fn execute(
    action: &Action,
    cluster_dir: &Path,
    scenario_dir: &Path,
    archive: Option<&Archive>,
) -> Result<u8, CliError> {
    let cluster = cluster_dir.display().to_string();
    // The commands take their arguments by value.
    let mut own = Action::parse_for(&action.words, &cluster)?;
    if let Some(archive) = archive {
        archive.prepare(&mut own)?;
    }
    let (globals, words) = (&own.globals, &action.words);
    globals.use_token_file();
    match own.verb {
        StepVerb::Cluster(verb) => Box::pin(verb::run(verb, globals)).await,
        StepVerb::Fault(_) | StepVerb::Experiment(_) => {
            let LabLine { globals, verb } = LabLine::parse_action(action, &cluster).map_err(CliError::refused)?;
            Box::pin(experiment::run(verb, &globals)).await.map(|()| 0)
        }
        StepVerb::Kubectl | StepVerb::Helm => {
            let confinement = archive.and_then(|archive| archive.confinement.as_ref());
            Ok(tools::run(words, scenario_dir, &up::write_kubeconfig(cluster_dir).await?, confinement).await?)
        }
        StepVerb::Example(args) => {
            globals.refuse_past()?;
            example::run(&args);
            Ok(0)
        }
        // These describe the whole command line, which only the program itself has.
        StepVerb::Completion { .. } | StepVerb::Man { .. } | StepVerb::Complete { .. } => Ok(run_program(words).await?),
        other => unreachable!("invariant: {other:?} cannot be a step"),
    }
}

/// Runs this program as a child process, and returns its exit code.
async fn run_program(words: &[String]) -> anyhow::Result<u8> {
    // Not `current_exe()`: an upgrade may have replaced the file during the run.
    let mut program = tokio::process::Command::new("/proc/self/exe");
    let status = program.args(words).kill_on_drop(true).status().await.context("starting this program")?;
    status.code().and_then(|code| u8::try_from(code).ok()).with_context(|| format!("the command ended with {status}"))
}
