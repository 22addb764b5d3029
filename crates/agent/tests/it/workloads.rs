//! The built-in workloads, and the results of probes on them.

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use agent::probe::{self, Network, Probe};
use rustix::process::{Pid, Signal};
use tempfile::TempDir;
use time_limit::ChildInTime as _;

const PATIENCE: Duration = Duration::from_secs(60);

/// A workload that runs, and the file that its output goes to.
struct Workload {
    child: Child,
    output: PathBuf,
}

impl Workload {
    fn start(dir: &TempDir, args: &[&str]) -> Self {
        let output = dir.path().join("output");
        let mut command = Command::new(env!("CARGO_BIN_EXE_agent-test-shim"));
        command.arg("workload").args(args).env("POD_UID", "u-1").stdout(File::create(&output).unwrap());
        Self { child: command.spawn().unwrap(), output }
    }

    fn output(&self) -> String {
        fs::read_to_string(&self.output).unwrap()
    }

    /// Asks it to end, as a container is asked.
    fn stop(&mut self) {
        rustix::process::kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        assert!(self.child.wait_in_time().unwrap().success());
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait_in_time();
    }
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < PATIENCE, "waited too long for {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn check(probe: &Probe) -> Result<(), String> {
    probe::run(probe, Network::Machine, PATIENCE).await
}

#[tokio::test]
async fn probes_see_a_web_server_come_and_go() {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join("index.html"), "front").unwrap();
    let (ip, port) = (IpAddr::from(Ipv4Addr::LOCALHOST), crate::free_port::free_port());
    let root = dir.path().to_str().unwrap();
    let args = ["httpd", "--addr", &ip.to_string(), "--port", &port.to_string(), "--root", root];
    let mut server = Workload::start(&dir, &args);
    let http =
        |path: &str| Probe::HttpGet { ip, port, path: path.to_owned(), http: domain::spec::HttpOptions::default() };
    until("the server", || !server.output().is_empty()).await;
    assert_eq!(check(&http("/")).await, Ok(()));
    assert_eq!(check(&Probe::TcpSocket { ip, port }).await, Ok(()));
    assert!(check(&http("/nope")).await.unwrap_err().ends_with("/nope answered 404"));
    server.stop();
    assert!(check(&http("/")).await.unwrap_err().contains("refused"));
}

#[tokio::test]
async fn a_silent_server_is_given_up() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let SocketAddr::V4(address) = listener.local_addr().unwrap() else { panic!("asked for IPv4") };
    let (ip, port) = (IpAddr::V4(*address.ip()), address.port());
    let probe = Probe::HttpGet { ip, port, path: "/".to_owned(), http: domain::spec::HttpOptions::default() };
    assert!(
        probe::run(&probe, Network::Machine, Duration::from_millis(50))
            .await
            .unwrap_err()
            .starts_with("no answer within")
    );
}

#[tokio::test]
async fn what_the_writer_prints_is_on_disk() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("volume-file");
    let mut writer = Workload::start(&dir, &["writer", "--file", file.to_str().unwrap()]);
    let written = |path: &Path| fs::read_to_string(path).unwrap_or_default();
    until("a few lines", || 3 < written(&file).lines().count()).await;
    writer.stop();
    let acknowledged = writer.output();
    assert!(acknowledged.starts_with("u-1 1\nu-1 2\nu-1 3\n"));
    assert!(written(&file).starts_with(&acknowledged));
}
