//! A real server, which ends with its test.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, geteuid, kill_process};
use serde_json::json;
use tempfile::TempDir;
use time_limit::{ChildInTime as _, CommandInTime as _};

use super::harness::{Program, settings, wait_until};
use crate::{Data, Settings};

/// The user of the servers if the tests run as root, which PostgreSQL refuses.
const NOBODY: u32 = 65_534;

pub(super) struct Server {
    pub(super) port: u16,
    /// Its URL, with `PORT` for the port.
    url: &'static str,
    dir: TempDir,
    /// The process, and the signal that ends it at once.
    process: Option<(Child, Signal)>,
}

impl Server {
    pub(super) fn new(url: &'static str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        if geteuid().is_root() {
            std::os::unix::fs::chown(dir.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        }
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        Self { port, url, dir, process: None }
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Runs a command line in the server's directory.
    pub(super) fn run(&self, line: &str) {
        let output = self.command(line).output_in_time().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }

    pub(super) fn make_certificate(&self) {
        self.run(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db -keyout key -out cert",
        );
    }

    /// Starts the process, and waits until it accepts clients.
    pub(super) fn start(&mut self, line: &str, stop: Signal) {
        let mut client = Program::start(&self.settings(Data::Set));
        let path = self.dir().join("log");
        let log = File::create(&path).unwrap();
        let child = self.command(line).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let (child, _) = self.process.insert((child, stop));
        wait_until(|| {
            assert!(child.try_wait().unwrap().is_none(), "{}", fs::read_to_string(&path).unwrap());
            client.send(json!({"f": "status"})).receive()["type"] == "ok"
        });
    }

    pub(super) fn crash(&mut self) {
        if let Some((mut child, signal)) = self.process.take()
            && let Ok(None) = child.try_wait()
        {
            let _ = kill_process(Pid::from_child(&child), signal);
            let _ = child.wait_in_time();
        }
    }

    pub(super) fn url(&self, port: u16) -> String {
        self.url.replace("PORT", &port.to_string())
    }

    pub(super) fn settings(&self, data: Data) -> Settings {
        settings(&self.url(self.port), data)
    }

    pub(super) fn settings_with(&self, parameter: &str, data: Data) -> Settings {
        let separator = if self.url.contains('?') { '&' } else { '?' };
        settings(&format!("{}{separator}{parameter}", self.url(self.port)), data)
    }

    /// Runs a statement on a connection of its own.
    #[track_caller]
    pub(super) fn execute(&self, statement: &str) {
        Program::start(&Settings { before: vec![statement.to_owned()], ..self.settings(Data::Set) })
            .ok(json!({"f": "status"}));
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("PATH=$PATH:/usr/sbin:$(ls -d /usr/lib/postgresql/*/bin | tail -1); exec {line}")]);
        command.current_dir(self.dir()).env("PORT", self.port.to_string()).stdin(Stdio::null());
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.crash();
    }
}
