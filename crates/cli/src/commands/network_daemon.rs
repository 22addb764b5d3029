//! `network-daemon`: the hidden verb of the process that connects the pods of a local cluster.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use console::error::CliError;
use console::print;
use container_runtime::{files, open_files};
use pod_network::daemon::{Daemon, Started};

use crate::daemon::{LogFormat, start_log};

/// With `--dir DIR`, runs until it is killed. With `--remove PATH`, removes files that belong to the user's subordinate ids. The
/// process must have one thread.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let error = match &arguments[..] {
        [flag, dir] if flag == "--dir" => serve(Path::new(dir)),
        [flag, path] if flag == "--remove" => {
            match pod_network::users::create().and_then(|_| files::remove_entry(Path::new(path))) {
                Ok(()) => return ExitCode::SUCCESS,
                Err(error) => CliError::refused(error.to_string()),
            }
        }
        _ => CliError::usage("usage: network-daemon --dir DIR | --remove PATH"),
    };
    LogFormat::Text.fail(&error)
}

fn serve(dir: &Path) -> CliError {
    open_files::allow_many();
    start_log(LogFormat::Text, None);
    super::agent::end_on_panic();
    let daemon = Daemon::start(dir, agent::ports::effective);
    let started: Started = daemon.as_ref().map(|daemon| daemon.lack_of_ids.clone()).map_err(ToString::to_string);
    print::line(serde_json::json!(started).to_string());
    match daemon {
        Ok(daemon) => daemon.serve(),
        Err(error) => CliError::refused(error.to_string()),
    }
}
