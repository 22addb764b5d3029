//! Runs the programs of the machine that create and mount file systems.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The directories with such programs, which need not be in the agent's PATH.
const ADMIN_DIRS: [&str; 4] = ["/usr/local/sbin", "/usr/sbin", "/sbin", "/usr/bin"];
/// The maximum length of a program's message that is passed on.
const SAID_CHARS_MAX: usize = 300;

/// The result of a program.
#[derive(Debug, Default)]
pub(super) struct Ended {
    /// `None` if it was killed or could not start.
    pub(super) code: Option<i32>,
    pub(super) stdout: String,
    /// Its error message in one line, or the reason for which it could not start.
    pub(super) said: String,
    /// The last line of that message.
    pub(super) last_line: String,
}

/// The path of a program.
pub(super) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(ADMIN_DIRS.iter().map(PathBuf::from));
    dirs.map(|dir| dir.join(name)).find(|program| program.is_file())
}

/// Runs a program to its end, with no input.
pub(super) fn run<A: AsRef<OsStr>>(name: &str, arguments: impl IntoIterator<Item = A>) -> Ended {
    run_command(command(name).args(arguments))
}

/// The command for a program, with no input.
pub(super) fn command(name: &str) -> Command {
    let mut command = Command::new(find(name).unwrap_or_else(|| Path::new(name).to_owned()));
    command.env("LC_ALL", "C").stdin(Stdio::null());
    command
}

/// Runs a [`command`] to its end.
pub(super) fn run_command(command: &mut Command) -> Ended {
    match command.output() {
        Ok(output) => {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
            let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
            let said = if stderr.is_empty() { &stdout } else { &stderr };
            let last_line = said.lines().next_back().unwrap_or_default().chars().take(SAID_CHARS_MAX).collect();
            let said: String = said.split_whitespace().collect::<Vec<_>>().join(" ");
            let said = said.chars().take(SAID_CHARS_MAX).collect();
            Ended { code: output.status.code(), stdout, said, last_line }
        }
        Err(error) => {
            Ended { code: None, stdout: String::new(), said: error.to_string(), last_line: error.to_string() }
        }
    }
}
