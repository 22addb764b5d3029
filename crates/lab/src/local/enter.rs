//! The hidden verb `enter-network`: becomes a command in the network of a container, as if the agent had started it.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use console::error::CliError;
use console::print;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

pub const VERB: &str = "enter-network";
/// As in shells, for a command that cannot be executed.
const NOT_EXECUTED_CODE: u8 = 126;

/// `enter-network NETWORK_DIR NAMESPACE_FILE PROGRAM [ARGUMENT…]`. The directory is empty if pods have no networks of their own.
/// It must run before any thread exists.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let error = match arguments.as_slice() {
        [dir, namespace, program, rest @ ..] => {
            enter(Path::new(dir), Path::new(namespace)).err().unwrap_or_else(|| Command::new(program).args(rest).exec())
        }
        _ => io::Error::other("too few arguments"),
    };
    print::error(&CliError::refused(format!("entering the container: {error}")));
    ExitCode::from(NOT_EXECUTED_CODE)
}

fn enter(dir: &Path, namespace: &Path) -> io::Result<()> {
    if !dir.as_os_str().is_empty() {
        pod_network::node::join_user_namespace(dir)?;
    }
    let namespace = File::open(namespace)?;
    if namespace.metadata()?.ino() != std::fs::metadata("/proc/self/ns/net")?.ino() {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
    }
    Ok(())
}
