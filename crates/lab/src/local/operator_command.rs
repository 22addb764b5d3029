//! An operator that is a command of this machine: starts its supervisor, and keeps its log.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use console::duration;
use console::error::CliError;
use container_runtime::files;
use fault_hooks::{AccountRules, COMMAND_CALLER};
use local_cluster::{Identity, Layout};
use runner::log_text::LogText;
use timeline::facts::{ContainerLog, Facts};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;

use super::{account_kubeconfig, supervisor, tools};

/// A longer line of the log is split.
const LINE_BYTES_MAX: u64 = 16 << 10;
/// The log ends with the supervisor, unless that could not end a child.
const LOG_END_TIMEOUT: Duration = Duration::from_secs(5);
/// These would lead a client to another cluster, such as the one in which a CI job runs.
const FOREIGN_VARIABLES: [&str; 3] = ["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT", "KUBERNETES_MASTER"];

/// The command ends when this is dropped, because that closes the input of its supervisor.
pub(super) struct OperatorCommand {
    account: String,
    dir: PathBuf,
    started_ms: u64,
    supervisor: Child,
    log: JoinHandle<io::Result<Arc<[u8]>>>,
}

impl OperatorCommand {
    pub(super) async fn start(
        layout: &Layout,
        account: &str,
        argv: &[String],
        working_dir: &Path,
    ) -> Result<Self, CliError> {
        let records = layout.records();
        let other: Option<Identity> = files::read_json_if_whole(&AccountRules::new(&records).supervisor_file(account))
            .context("looking for another command")?;
        if other.is_some_and(Identity::is_alive) {
            return Err(CliError::refused(format!("operator: another run has a command for the account {account}")));
        }
        let dir = supervisor::dir_of(&records, account);
        files::remove_tree(&dir)
            .and_then(|()| std::fs::create_dir(&dir))
            .with_context(|| format!("creating {}", dir.display()))?;
        let kubeconfig = dir.join("kubeconfig");
        account_kubeconfig::write(layout, account, &kubeconfig).await?;
        let spawn = || {
            let mut command = Command::new(std::env::current_exe()?);
            command.arg(supervisor::VERB).arg(std::path::absolute(&records)?).arg(account).args(argv);
            tools::set_kubeconfig(&mut command, &kubeconfig)?;
            for name in FOREIGN_VARIABLES {
                command.env_remove(name);
            }
            // Python would lose its last lines in a crash.
            command.env("PYTHONUNBUFFERED", "1").current_dir(working_dir).process_group(0);
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
        };
        let started_ms = duration::now_ms();
        let mut supervisor = spawn().context("starting the command of the operator")?;
        let log = tokio::spawn(read_log(supervisor.stderr.take().expect("invariant: it is piped")));
        Ok(Self { account: account.to_owned(), dir, started_ms, supervisor, log })
    }

    /// Ends the command with all its children, and notes its exits and its log.
    pub(super) async fn finish(mut self, facts: &mut Facts) -> anyhow::Result<()> {
        facts.command_exits = fault_hooks::read_all(&self.dir, supervisor::EXITS)?;
        // Waiting closes the input.
        let status = self.supervisor.wait().await?;
        let text = tokio::time::timeout(LOG_END_TIMEOUT, self.log)
            .await
            .context("a child of the operator's command is still running")???;
        let last_line = String::from_utf8_lossy(&text).lines().last().unwrap_or_default().to_owned();
        anyhow::ensure!(
            status.success(),
            "the supervisor of the operator's command has failed ({status}): {last_line}"
        );
        facts.container_logs.push(ContainerLog {
            pod: self.account,
            container: COMMAND_CALLER.to_owned(),
            node: String::new(),
            since_ms: self.started_ms,
            program: None,
            text,
        });
        Ok(())
    }
}

/// Gives each line its time, as in the log of a container.
async fn read_log(output: impl AsyncRead + Unpin) -> io::Result<Arc<[u8]>> {
    let mut output = BufReader::new(output);
    let mut text = LogText::default();
    let mut line = Vec::new();
    while (&mut output).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await? > 0 {
        line.pop_if(|last| *last == b'\n');
        let time = api::time::format_with_ms(duration::now_ms());
        text.extend(time.bytes().chain(*b" ").chain(line.drain(..)).chain(*b"\n"));
    }
    Ok(text.finish())
}
