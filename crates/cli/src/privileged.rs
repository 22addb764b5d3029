//! `--allow-privileged`, for the verbs that start agents.

use agent::privileged::VARIABLE;
use clap::Args;
use console::error::CliError;

#[derive(Clone, Copy, Debug, Default, Args)]
pub struct PrivilegedFlag {
    /// Give containers with `privileged: true` full root privileges, which CSI drivers need. Such a pod can change this
    /// machine. Needs root and sandboxes. HOLDFAST_ALLOW_PRIVILEGED=true does the same.
    #[arg(long)]
    pub allow_privileged: bool,
}

impl PrivilegedFlag {
    /// Whether the flag or its variable allows privileged pods. Refuses both for other users than root.
    pub fn consent(self) -> Result<bool, CliError> {
        let is_given = self.allow_privileged || variable()? == Some(true);
        if is_given && !rustix::process::geteuid().is_root() {
            let source = if self.allow_privileged { "--allow-privileged" } else { VARIABLE };
            return Err(CliError::refused(format!("{source} cannot be used: it needs root")));
        }
        Ok(is_given)
    }

    /// [`Self::consent`] for an agent, whose launcher can forbid the flag.
    pub(crate) fn consent_of_agent(self) -> Result<bool, CliError> {
        if self.allow_privileged && variable()? == Some(false) {
            return Err(CliError::usage(format!("--allow-privileged cannot be used: {VARIABLE} is false"))
                .hint("for a local cluster, give the option to `up` or `experiment run` itself"));
        }
        self.consent()
    }
}

fn variable() -> Result<Option<bool>, CliError> {
    local_cluster::boolean_variable(VARIABLE).map_err(|refused| CliError::usage(refused.message))
}
