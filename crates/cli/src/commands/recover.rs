//! `recover`: continues a cluster from one server, after most of its servers have lost their data.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use client::ClusterAddress;
use console::error::CliError;
use console::{duration, print, terminal};
use local_cluster::{Recovery, shell_word};
use server_store::{DataFound, StoppedServer};

use crate::local::{cluster_flag, local_dir};

/// The answer that a user has to type.
const YES: &str = "yes";

#[derive(Debug, Args)]
pub struct Recover {
    /// Do not ask before the data is changed.
    #[arg(long)]
    yes: bool,
    /// The data directory of the stopped server to recover from, or of a local cluster.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

/// Continues from the server with the most complete data, if the user agrees. Blocks while it reads the data.
pub(crate) fn run(args: &Recover, address: &ClusterAddress) -> Result<(), CliError> {
    let data_dir = match &args.data_dir {
        Some(dir) if dir.join(api::cluster_file::NAME).exists() => dir,
        Some(dir) => return continue_alone(dir, args.yes),
        None => local_dir(address)?,
    };
    let cluster = cluster_flag(data_dir, "--cluster");
    let recovery = Recovery::plan(data_dir)?;
    let server = recovery.server();
    if recovery.is_decided() {
        print::note(format!("{server} is the only server already: this finishes a recovery that was interrupted"));
    } else {
        print::note(format!(
            "{server} has the most complete data, up to revision {}: the cluster continues from there, without the other \
             servers. Changes that were acknowledged later may be lost.",
            recovery.revision()
        ));
        if !args.yes {
            confirm().map_err(|error| error.hint(format!("holdfast recover{cluster} --yes")))?;
        }
    }
    let missing = recovery.execute()?;
    print::line(format!("{server} is the only server of the cluster"));
    print::line("next:");
    print::line(format!("  holdfast up{}", cluster_flag(data_dir, "--data-dir")));
    for _ in 0..missing {
        print::line(format!("  holdfast{cluster} member add"));
    }
    Ok(())
}

/// Makes a server that was started by hand the only one.
fn continue_alone(data_dir: &Path, is_confirmed: bool) -> Result<(), CliError> {
    let directory = shell_word(data_dir);
    if DataFound::in_directory(data_dir) != DataFound::Journal {
        return Err(CliError::refused(format!("{directory} has no data of a server or of a local cluster")));
    }
    let parent = data_dir.join("..");
    if parent.join(api::cluster_file::NAME).exists() {
        let refusal = CliError::refused(format!("{directory} belongs to a local cluster"));
        return Err(refusal.hint(format!("holdfast recover --data-dir {}", shell_word(&parent))));
    }
    let failed = || format!("cannot continue from {directory}");
    let (id, server) = StoppedServer::in_directory(data_dir).with_context(failed)?;
    let (name, state) = (id.name(), server.end().state.clone());
    if state.cluster.as_str().is_empty() {
        return Err(CliError::refused(format!("{name} has not received any data of its cluster")));
    }
    print::note(format!(
        "{name} has data up to revision {}: the cluster continues from there. Changes that were acknowledged later are \
         lost. The other servers must stay off.",
        state.revision
    ));
    if !is_confirmed {
        confirm().map_err(|error| error.hint(format!("holdfast recover --data-dir {directory} --yes")))?;
    }
    let (_, state) = state.restored(Some(id), duration::now_ms()).with_context(failed)?;
    server.continue_from(&state).with_context(failed)?;
    print::line(format!("{name} is the only server of the cluster"));
    print::line("next: start it as before, and let new servers join");
    Ok(())
}

/// Asks the user to agree.
fn confirm() -> Result<(), CliError> {
    if !terminal::is_present() {
        let text = "this needs an answer, and standard input is not a terminal: nothing was changed";
        return Err(CliError::refused(text));
    }
    print::note(format!("type {YES} to continue:"));
    let mut answer = String::new();
    let read = std::io::stdin().read_line(&mut answer);
    read.map_err(|error| CliError::refused(format!("cannot read the answer: {error}")))?;
    if answer.trim() == YES { Ok(()) } else { Err(CliError::refused("cancelled: nothing was changed")) }
}
