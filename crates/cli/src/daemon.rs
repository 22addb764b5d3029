//! The common part of `server` and `agent`: their logs, the flag for their DNS server, and the signals that end them.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;

use clap::ValueEnum;
use console::error::CliError;
use console::{duration, print};
use fault_hooks::{DiskFault, InjectedFaults};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

/// Users select these log lines by their target, so it does not follow the name of the crate.
const LOG_TARGET: &str = "holdfast::daemon";

/// The log filter if `RUST_LOG` is not set.
const LOG_FILTER: &str = "info";

/// How log lines are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Lines of text.
    Text,
    /// One JSON object per line.
    Json,
}

impl LogFormat {
    /// Writes the error that ends the process, and returns its exit code.
    pub fn fail(self, error: &CliError) -> ExitCode {
        let code = error.failure as u8;
        match self {
            Self::Text => print::error(error),
            Self::Json => {
                let CliError { message, details, hint, .. } = error;
                write_error(&json!({"message": message, "details": details, "hint": hint, "exit_code": code}));
            }
        }
        ExitCode::from(code)
    }

    /// Makes panics appear in this format.
    pub fn report_panics(self) {
        if self == Self::Text {
            return;
        }
        std::panic::set_hook(Box::new(|panic| {
            let backtrace = Backtrace::capture();
            let backtrace = (backtrace.status() == BacktraceStatus::Captured).then(|| backtrace.to_string());
            let thread = std::thread::current();
            write_error(&json!({"message": panic.to_string(), "thread": thread.name(), "backtrace": backtrace}));
        }));
    }
}

/// Writes a line in the form of the JSON log. The log itself may not have started, and `RUST_LOG` must not hide this line.
fn write_error(fields: &Value) {
    let timestamp = api::time::format_ms(duration::wall_ms());
    let line = json!({"timestamp": timestamp, "level": "ERROR", "fields": fields, "target": "holdfast"});
    print::error_data(format!("{line}\n").as_bytes());
}

/// Starts the log. `options` is the file of `--config`.
pub(crate) fn start_log(format: LogFormat, options: Option<&Path>) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(LOG_FILTER));
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).with_ansi(false);
    // Otherwise a thread that logs would panic when the disk is full.
    let log = log.log_internal_errors(false);
    match format {
        LogFormat::Text => log.init(),
        LogFormat::Json => log.json().init(),
    }
    if let Some(file) = options {
        tracing::info!(target: LOG_TARGET, file = %file.display(), "options were read from a file");
    }
}

/// The value of `--dns`: the address of the DNS server.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DnsFlag {
    Auto,
    Off,
    At(SocketAddr),
}

impl std::str::FromStr for DnsFlag {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "auto" => Ok(Self::Auto),
            "off" => Ok(Self::Off),
            _ => text.parse().map(Self::At).map_err(|_| "expected auto, off, or an IP address with a port".to_owned()),
        }
    }
}

impl DnsFlag {
    /// The address to listen on. An automatic one follows from the data directory, so each process of a machine has its
    /// own.
    pub(crate) fn listen(self, data_dir: &Path) -> dns::Listen {
        match self {
            Self::Auto => dns::Listen::Auto(data_dir.display().to_string()),
            Self::Off => dns::Listen::Off,
            Self::At(address) => dns::Listen::At(address),
        }
    }
}

/// SIGTERM or SIGINT, whichever comes first.
pub(crate) fn termination_signal() -> Result<impl Future<Output = ()>, CliError> {
    let mut terminate = listen(SignalKind::terminate())?;
    let mut interrupt = listen(SignalKind::interrupt())?;
    Ok(async move {
        let signal = tokio::select! {
            _ = terminate.recv() => "SIGTERM",
            _ = interrupt.recv() => "SIGINT",
        };
        tracing::info!(target: LOG_TARGET, signal, "stopping");
    })
}

/// Catches the signals that this process ignores, as a shell's `&` or `nohup` makes it do. They still have no effect here, but
/// a program that this process starts gets their default: only ignored signals are inherited.
pub(crate) fn catch_ignored_signals() -> Result<(), CliError> {
    let ignored = container_runtime::processes::ignored_signals()
        .map_err(|error| CliError::refused(format!("cannot read which signals this process ignores: {error}")))?;
    // The standard library ignores SIGPIPE, and resets it for each program itself.
    for signal in ignored.into_iter().filter(|signal| *signal != Signal::PIPE) {
        // The handler stays when its listener is dropped.
        drop(listen(SignalKind::from_raw(signal.as_raw()))?);
    }
    Ok(())
}

/// In a local cluster, lets the disk and the clock of this process have the faults that the launcher imposes, from now on.
pub(crate) fn follow_imposed_faults() -> Result<(), CliError> {
    let Some(path) = fault_hooks::own_path() else { return Ok(()) };
    let mut changed = listen(SignalKind::from_raw(Signal::URG.as_raw()))?;
    let follow = move || match InjectedFaults::read(&path) {
        Ok(InjectedFaults { disk, clock_ahead_ms }) => {
            monitoring::clock::set_ahead(clock_ahead_ms);
            journal::set_disk_fault(disk.map(|fault| match fault {
                DiskFault::Full => journal::DiskFault::Full,
                DiskFault::Failing => journal::DiskFault::Failing,
                DiskFault::Slow { sync_ms } => journal::DiskFault::Slow(std::time::Duration::from_millis(sync_ms)),
            }));
        }
        Err(error) => tracing::warn!(target: LOG_TARGET, %error, "reading the faults of this process"),
    };
    follow();
    tokio::spawn(async move {
        while changed.recv().await.is_some() {
            follow();
        }
    });
    Ok(())
}

pub(crate) fn listen(kind: SignalKind) -> Result<tokio::signal::unix::Signal, CliError> {
    signal(kind).map_err(|error| CliError::refused(format!("cannot listen for signals: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use time_limit::CommandInTime as _;

    /// The hook belongs to the whole process, so the test runs itself again as a child.
    #[test]
    fn a_panic_is_one_line_of_json() {
        const CHILD: &str = "HOLDFAST_TEST_PANICS";
        if std::env::var_os(CHILD).is_some() {
            LogFormat::Json.report_panics();
            panic!("two\nlines");
        }
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        child.args(["a_panic_is_one_line_of_json", "--nocapture"]).env(CHILD, "1").env("RUST_BACKTRACE", "0");
        let line: Value = serde_json::from_slice(&child.output_in_time().unwrap().stderr).unwrap();
        assert!(line["fields"]["message"].as_str().unwrap().ends_with("two\nlines"), "{line}");
    }
}
