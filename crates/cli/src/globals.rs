//! The options that every verb takes, and the cluster that they select.

use std::path::PathBuf;

use clap::Args;
use client::{CLUSTER_VARIABLE, ClusterAddress};
use console::error::CliError;
use console::print;
use trace::runs;

/// The heading of the options that every verb takes.
pub const GLOBAL: &str = "Global options";

/// The options that every verb takes.
#[derive(Debug, Args)]
pub struct Globals {
    /// The cluster: its data directory, or its servers as HOST:PORT[,HOST:PORT…] [default: .holdfast, here or in the nearest
    /// parent directory that has one].
    #[arg(long, global = true, help_heading = GLOBAL, env = CLUSTER_VARIABLE, value_name = "CLUSTER")]
    pub cluster: Option<String>,
    /// The namespace of the objects.
    #[arg(short, long, global = true, help_heading = GLOBAL, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Retry a change whose outcome is unknown; the servers execute each id only once.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "ID")]
    pub(crate) request_id: Option<String>,
    /// The file with your token, for clusters that ask for one; the variables HOLDFAST_TOKEN_FILE and HOLDFAST_TOKEN (the
    /// token itself) do the same.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Read a kept run instead of a running cluster: `last`, its name, a scenario's name (for its latest run), or its
    /// directory. A copy of a data directory works, too.
    #[arg(long = "run", global = true, help_heading = GLOBAL, value_name = "RUN")]
    pub past: Option<PathBuf>,
}

impl Globals {
    /// The namespace of `--namespace`, or the default one.
    pub fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or("default")
    }

    /// Makes all clients of this process use the token of `--token-file`, if it is given.
    pub fn use_token_file(&self) {
        if let Some(file) = &self.token_file {
            client::use_token_file(file.clone());
        }
    }

    /// The cluster for most verbs, which find it from any directory below its own. Refuses `--run`.
    pub fn find_cluster(&self) -> Result<ClusterAddress, CliError> {
        self.refuse_past()?;
        Ok(ClusterAddress::find(self.cluster.as_deref())?)
    }

    /// The cluster exactly as it is given, without a search in parent directories. Refuses `--run`.
    pub fn exact_cluster(&self) -> Result<ClusterAddress, CliError> {
        self.refuse_past()?;
        Ok(ClusterAddress::parse(self.cluster.as_deref()))
    }

    /// The cluster for verbs that can also read the past. With `--run`, they need none.
    pub fn find_cluster_unless_past(&self) -> Result<ClusterAddress, CliError> {
        if self.past.is_some() { Ok(ClusterAddress::parse(None)) } else { self.find_cluster() }
    }

    /// The run for a command that reads the past: that of `--run`, or the last one if no cluster was named or found. An
    /// experiment removes its own cluster, so that run is the only past here.
    pub fn run_or_last(&self, address: &ClusterAddress) -> Result<Option<PathBuf>, CliError> {
        let is_named = self.past.is_some() || self.cluster.as_ref().is_some_and(|name| !name.is_empty());
        let is_missing =
            matches!(address, ClusterAddress::Directory(dir) if !dir.join(api::cluster_file::NAME).exists());
        if is_named || !is_missing {
            return Ok(self.past.clone());
        }
        let Some(last) = runs::list()?.pop() else { return Ok(None) };
        print::note(format!("there is no cluster here; reading the last kept run, {}", last.name));
        Ok(Some(last.dir))
    }

    /// Fails if `--run` is given.
    pub fn refuse_past(&self) -> Result<(), CliError> {
        match self.past {
            Some(_) => Err(CliError::usage(
                "the past can only be read: --run works with get, describe, why and events, and with experiment changes, \
                 judge, compare and page",
            )),
            None => Ok(()),
        }
    }
}
