//! A process of `experiment run` as a job of the pool. Replays and sweeps use it, so that a user can repeat each of their runs.

use std::io;
use std::process::{ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

use crate::pool::Stop;

pub(crate) enum End {
    /// The run has ended by itself.
    Exited(ExitStatus),
    /// It was stopped, and has removed its cluster.
    Stopped,
    /// It has exceeded its grace period. Its guard process removes its cluster.
    Killed,
}

/// The command without the arguments of the run.
pub(crate) fn command() -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    // Ctrl-C must reach only this process, or the end of a run would be taken for its result.
    command.args(["experiment", "run"]).process_group(0).stdin(Stdio::null()).stdout(Stdio::null());
    Ok(command)
}

/// Waits for the end of a run, and passes a stop on to it as SIGTERM.
pub(crate) async fn wait(mut child: Child, stop: Stop) -> io::Result<End> {
    let grace = tokio::select! {
        status = child.wait() => return status.map(End::Exited),
        grace = stop.requested() => grace,
    };
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("invariant: it was not reaped");
    kill_process(pid, Signal::TERM)?;
    if let Some(grace) = grace
        && tokio::time::timeout(grace, child.wait()).await.is_err()
    {
        return child.kill().await.map(|()| End::Killed);
    }
    child.wait().await.map(|_| End::Stopped)
}
