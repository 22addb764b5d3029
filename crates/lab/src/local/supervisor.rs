//! The hidden verb `operator-supervisor`: runs an operator that is a command, and restarts it, until the standard input ends or a signal comes.
//!
//! It is a process of its own for two reasons. It adopts the orphans of the command, so it finds all children, even those in other
//! sessions. And it ends them if the run is killed.

use std::ffi::OsString;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use std::{io, thread};

use anyhow::Context as _;
use console::{duration, print};
use container_runtime::files;
use container_runtime::processes::{self, Identity};
use fault_hooks::{AccountFault, AccountRules, Record};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpid, wait};
use timeline::facts::CommandExit;

pub const VERB: &str = "operator-supervisor";
/// The extension of the record of exits.
pub(super) const EXITS: &str = "exits";
const POLL: Duration = Duration::from_millis(50);
const RESTART_PAUSE: Duration = Duration::from_secs(1);

struct Supervisor {
    rules: AccountRules,
    account: String,
    exits: Record,
    input: thread::JoinHandle<io::Result<u64>>,
    signal: thread::JoinHandle<u8>,
}

/// The directory with the kubeconfig and the exits of the command of an account.
pub(super) fn dir_of(records: &Path, account: &str) -> PathBuf {
    AccountRules::new(records).supervisor_file(account).with_extension("command")
}

/// `operator-supervisor RECORDS_DIR ACCOUNT PROGRAM [ARGUMENT…]`. All output goes to standard error.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let Err(error) = supervise(&arguments) else { return ExitCode::SUCCESS };
    print::error(&error.into());
    ExitCode::FAILURE
}

fn supervise(arguments: &[OsString]) -> anyhow::Result<()> {
    let [records, account, program, rest @ ..] = arguments else { anyhow::bail!("too few arguments") };
    let account = account.to_string_lossy().into_owned();
    let dir = dir_of(records.as_ref(), &account);
    let rules = AccountRules::new(records.as_ref());
    let file = rules.supervisor_file(&account);
    rustix::process::set_child_subreaper(Some(getpid()))?;
    files::write_json_of_boot(&file, &Identity::of_self().context("this process has no entry in /proc")?)?;
    let input = thread::spawn(|| io::copy(&mut io::stdin(), &mut io::sink()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let signalled = {
        let _inside = runtime.enter();
        console::terminal::wait_for_signal()
    };
    let signal = thread::spawn(move || runtime.block_on(signalled));
    let mut supervisor = Supervisor { rules, account, exits: Record::new(&dir.join("command"), EXITS), input, signal };
    let mut command = Command::new(program);
    // A script may signal its own group.
    command.args(rest).stdin(Stdio::null()).stdout(io::stderr()).process_group(0);
    let result = supervisor.keep_running(&mut command);
    Ok(result.and(kill_children()).and(files::remove_file(&file)).and(files::remove_tree(&dir))?)
}

impl Supervisor {
    fn keep_running(&mut self, command: &mut Command) -> io::Result<()> {
        let mut start_at = Instant::now();
        while !self.is_ending() {
            if self.is_down()? {
                start_at = Instant::now() + RESTART_PAUSE;
            } else if Instant::now() >= start_at {
                self.run_once(command)?;
                start_at = Instant::now() + RESTART_PAUSE;
            }
            thread::sleep(POLL);
        }
        Ok(())
    }

    fn is_ending(&self) -> bool {
        self.input.is_finished() || self.signal.is_finished()
    }

    fn is_down(&self) -> io::Result<bool> {
        Ok(self.rules.read()?.iter().any(|rule| rule.account == self.account && rule.fault == AccountFault::Down))
    }

    fn run_once(&mut self, command: &mut Command) -> io::Result<()> {
        let started_ms = duration::now_ms();
        let status = match command.spawn() {
            Ok(child) => self.wait_for(Pid::from_child(&child))?.map(|status| status.to_string()),
            Err(error) => Some(format!("starting {}: {error}", command.get_program().display())),
        };
        kill_children()?;
        let Some(status) = status else { return Ok(()) };
        print::note(format!("holdfast: the command has ended ({status})"));
        self.exits.append(&CommandExit { started_ms, at_ms: duration::now_ms(), status })
    }

    /// `None` if the command is to be stopped.
    fn wait_for(&self, main: Pid) -> io::Result<Option<ExitStatus>> {
        while !self.is_ending() && !self.is_down()? {
            match wait(WaitOptions::NOHANG)? {
                Some((pid, status)) if pid == main => return Ok(Some(ExitStatus::from_raw(status.as_raw()))),
                Some(_) => {}
                None => thread::sleep(POLL),
            }
        }
        Ok(None)
    }
}

/// Returns when this process has no child left.
fn kill_children() -> io::Result<()> {
    loop {
        match wait(WaitOptions::NOHANG) {
            Err(Errno::CHILD) => return Ok(()),
            Err(error) => return Err(error.into()),
            Ok(Some(_)) => continue,
            Ok(None) => {}
        }
        for process in processes::descendants(getpid().as_raw_pid()) {
            process.signal(Signal::KILL)?;
        }
        thread::sleep(POLL);
    }
}
