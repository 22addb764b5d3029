//! A process group for the programs that a run starts on this machine. None of them outlives the run, even if that is killed.

use std::io;
use std::process::Stdio;

use console::print;
use rustix::process::{Pid, Signal};
use tokio::process::{Child, Command};

/// Waits for the end of its input, and kills its group. A script that signals its own group does not end it.
const GUARD: &str = "trap '' HUP INT TERM; read -r _; kill -s KILL 0";

/// All its processes are killed when it is dropped.
#[derive(Debug)]
pub(super) struct ProcessGroup {
    id: Pid,
    /// The leader. Nobody waits for it, so no other group can get its number.
    _guard: Child,
}

impl ProcessGroup {
    pub(super) fn new() -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", GUARD]).process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let guard = shell.spawn()?;
        let id = guard.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        Ok(Self { id: id.expect("invariant: a child has a number until it is waited for"), _guard: guard })
    }

    pub(super) fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        command.process_group(self.id.as_raw_pid()).kill_on_drop(true).spawn()
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Err(error) = rustix::process::kill_process_group(self.id, Signal::KILL) {
            print::note(format!("warning: ending a program of the scenario: {error}"));
        }
    }
}
