//! For tests: the calls of [`std::process`] that wait for a program, with a time limit. A program that hangs is killed and fails its
//! test by name. Otherwise it would stop the whole run without a word.

use std::io;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use rustix::time::{ClockId, clock_gettime};

/// The longest programs of the tests are experiments and benchmarks, which take some minutes on a busy machine.
const LIMIT: Duration = Duration::from_secs(15 * 60);

/// The result of some work, and the processor time that this thread has spent on it. Unlike the elapsed time, that does not grow on
/// a busy machine.
pub fn processor_time<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("invariant: it is not negative");
    let began = now();
    (work(), now().saturating_sub(began))
}

/// Runs a program to its end.
pub trait CommandInTime {
    /// As [`Command::output`], except that both outputs are always captured, and standard input is inherited unless it is set.
    ///
    /// # Errors
    /// If the program cannot be started, or takes too long.
    fn output_in_time(&mut self) -> io::Result<Output>;

    /// As [`Command::status`].
    ///
    /// # Errors
    /// If the program cannot be started, or takes too long.
    fn status_in_time(&mut self) -> io::Result<ExitStatus>;
}

/// Waits for a program that was started.
pub trait ChildInTime {
    /// As [`Child::wait`].
    ///
    /// # Errors
    /// If the program takes too long.
    fn wait_in_time(&mut self) -> io::Result<ExitStatus>;

    /// As [`Child::wait_with_output`].
    ///
    /// # Errors
    /// If the program takes too long, or leaves another one behind that keeps its output open.
    fn wait_with_output_in_time(self) -> io::Result<Output>;
}

impl CommandInTime for Command {
    fn output_in_time(&mut self) -> io::Result<Output> {
        let child = self.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        child.wait_with_output_in_time().map_err(|error| naming(self, &error))
    }

    fn status_in_time(&mut self) -> io::Result<ExitStatus> {
        self.spawn()?.wait_in_time().map_err(|error| naming(self, &error))
    }
}

impl ChildInTime for Child {
    fn wait_in_time(&mut self) -> io::Result<ExitStatus> {
        wait(self, LIMIT)
    }

    fn wait_with_output_in_time(self) -> io::Result<Output> {
        wait_with_output(self, LIMIT)
    }
}

fn wait(child: &mut Child, limit: Duration) -> io::Result<ExitStatus> {
    drop(child.stdin.take());
    if let Some(status) = child.try_wait()? {
        return Ok(status);
    }
    let process = pidfd_open(Pid::from_child(child), PidfdFlags::empty())?;
    let timeout = Timespec::try_from(limit).map_err(io::Error::other)?;
    if retry_on_intr(|| poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&timeout)))? == 0 {
        child.kill()?;
        return Err(timed_out(limit));
    }
    child.wait()
}

fn wait_with_output(mut child: Child, limit: Duration) -> io::Result<Output> {
    let has_ended = child.try_wait()?.is_some();
    let process = if has_ended { None } else { Some(pidfd_open(Pid::from_child(&child), PidfdFlags::empty())?) };
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || sender.send(child.wait_with_output()));
    receiver.recv_timeout(limit).unwrap_or_else(|_| {
        if let Some(process) = process {
            pidfd_send_signal(process, Signal::KILL)?;
        }
        Err(timed_out(limit))
    })
}

fn timed_out(limit: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("the program has not ended within {limit:?}"))
}

fn naming(command: &Command, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{command:?}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_hangs_is_killed() {
        let hanging = || Command::new("sleep").arg("1000").stdout(Stdio::piped()).spawn().unwrap();
        let limit = Duration::from_millis(10);
        let mut child = hanging();
        assert_eq!(wait(&mut child, limit).unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(child.wait_in_time().unwrap().code(), None);
        assert_eq!(wait_with_output(hanging(), limit).unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    fn a_program_that_ends_gives_its_output_and_its_code() {
        let mut command = Command::new("sh");
        let output = command.args(["-c", "echo out; echo error >&2; exit 3"]).output_in_time().unwrap();
        assert_eq!((output.status.code(), &*output.stdout, &*output.stderr), (Some(3), &b"out\n"[..], &b"error\n"[..]));
        assert_eq!(Command::new("sh").args(["-c", "exit 4"]).status_in_time().unwrap().code(), Some(4));
    }
}
