//! Machines made of namespaces, each with its own network, processes, boot id and system directories. They are nested in the
//! namespaces of the operator's machine, the desk, which has no link to the real network. The scripts in `bin` do the work.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;
use time_limit::{ChildInTime as _, CommandInTime as _};

use crate::harness::{PATIENCE, PRESENT, Said, Turn, eventually};
use crate::needs::is_root;
use crate::transcripts::repository;

/// The operator's own machine.
pub(super) const DESK: &str = "desk";

const SYSTEM_PATH: &str = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const NAMESPACES: [&str; 6] = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
/// Uses each tool and each feature of the kernel that the scripts need.
const PROBE: &str = "ip link add name switch type bridge && ip link add name wire type veth peer name eth0 \
    && mount -n -t tmpfs none /srv && unshare --cgroup nsenter --version && curl --retry-all-errors --version \
    && bash --version";
/// How many lines of each machine's log a failed test shows.
const LOG_LINES: usize = 30;

pub(super) struct Site {
    dir: tempfile::TempDir,
    desk: Child,
    /// The `export` commands that were typed at the desk.
    exports: Mutex<String>,
    /// The last number of the address of each machine.
    addresses: Mutex<BTreeMap<String, u8>>,
    _turn: Turn,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn command(program: &str, site: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("SITE", site).env("PATH", format!("{}/bin:{SYSTEM_PATH}", site.display()));
    command.current_dir(site).stdin(Stdio::null());
    command
}

fn unshare(site: &Path) -> Command {
    let mut command = command("unshare", site);
    // Other users than root need a user namespace.
    command.args((!is_root()).then_some("--map-root-user")).args(NAMESPACES);
    command
}

impl Site {
    /// A site with only the desk.
    pub(super) fn open(released: Option<&Path>) -> Self {
        let turn = Turn::take();
        let dir = tempfile::Builder::new().prefix("holdfast-test-").tempdir().expect("a temporary directory");
        let site = dir.path();
        let probed = unshare(site).args(["sh", "-c", PROBE]).output_in_time().map(Said::from);
        let is_possible = probed.as_ref().is_ok_and(|said| said.code == Some(0));
        assert!(is_possible, "this test needs ip, curl, bash, and root or user namespaces: {probed:#?}");
        for name in ["logs", "programs", "release", "volumes"] {
            fs::create_dir(site.join(name)).expect("the test's directory is empty");
        }
        fs::write(site.join("hosts"), "").expect("the test's file can be written");
        for (from, to) in [("tests/e2e/long/machines/bin", "."), ("cluster-config", "release")] {
            let copied = command("cp", site).arg("-r").arg(repository().join(from)).arg(to).status_in_time();
            assert!(copied.expect("there is cp").success());
        }
        for (name, program) in
            released.map(|path| ("released", path)).into_iter().chain([("present", Path::new(PRESENT))])
        {
            let program = program.canonicalize().expect("the program exists");
            symlink(program, site.join(format!("programs/{name}.link"))).expect("the link is new");
        }
        let desk = unshare(site).args(["boot", DESK]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let desk = desk.expect("unshare starts");
        let mut site = Self { dir, desk, exports: Mutex::default(), addresses: Mutex::default(), _turn: turn };
        let first = BufReader::new(site.desk.stdout.take().expect("stdout is a pipe")).lines().next();
        assert_eq!(first.and_then(Result::ok).as_deref(), Some("booted"));
        site.unpack("present");
        site.ok(DESK, "install ../release/holdfast /usr/local/bin/");
        site
    }

    fn path(&self, below: &str) -> PathBuf {
        self.dir.path().join(below)
    }

    /// Chooses the program that machines install: `present` or `released`. A script stands for it, which is faster to copy.
    pub(super) fn unpack(&self, program: &str) {
        let script = format!("#!/bin/sh\nexec '{}/{program}' \"$@\"\n", self.path("programs").display());
        fs::write(self.path("release/holdfast"), script).expect("the test's file can be written");
    }

    /// Runs a command line on a machine. The desk remembers `export`.
    pub(super) fn run(&self, machine: &str, line: &str) -> Said {
        let desk = self.desk.id();
        let mut command = command("nsenter", self.dir.path());
        command.args([format!("--target={desk}"), format!("--pid=/proc/{desk}/ns/pid_for_children")]);
        if !is_root() {
            command.args(["--user", "--preserve-credentials"]);
        }
        command.args(["--net", "--mount", "timeout", &PATIENCE.as_secs().to_string()]);
        if machine == DESK {
            let mut exports = locked(&self.exports);
            command.args(["bash", "-e", "-o", "pipefail", "-c", &format!("cd \"$SITE/desk\"\n{exports}{line}")]);
            if line.starts_with("export ") {
                writeln!(exports, "{line}").expect("text takes text");
            }
        } else {
            command.args(["ssh", machine, line]);
        }
        command.output_in_time().expect("nsenter starts").into()
    }

    /// Runs a command line that must succeed.
    #[track_caller]
    pub(super) fn ok(&self, machine: &str, line: &str) -> String {
        let said = self.run(machine, line);
        assert_eq!(said.code, Some(0), "{machine}# {line}\n{}{}", said.stdout, said.stderr);
        said.stdout
    }

    /// Repeats a command of `holdfast` until its output as JSON meets a condition, and returns that output.
    #[track_caller]
    pub(super) fn wait(&self, what: &str, arguments: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let mut seen = Value::Null;
        let is_met = eventually(PATIENCE, || {
            let said = self.run(DESK, &format!("holdfast {arguments} -o json"));
            seen = serde_json::from_str(&said.stdout).unwrap_or_else(|_| said.stderr.into());
            said.code == Some(0) && condition(&seen)
        });
        assert!(is_met, "not within {PATIENCE:?}: {what}\n{seen}");
        seen
    }

    /// The output of a command of `holdfast` as JSON.
    #[track_caller]
    pub(super) fn json(&self, arguments: &str) -> Value {
        self.wait("the cluster answers", arguments, |_| true)
    }

    /// Makes a name resolve to 10.0.0.`number` on all machines. The machine gets this address at its next boot.
    pub(super) fn name(&self, machine: &str, number: u8) {
        let mut addresses = locked(&self.addresses);
        addresses.insert(machine.to_owned(), number);
        let lines: Vec<String> = addresses.iter().map(|(name, number)| format!("10.0.0.{number} {name}\n")).collect();
        fs::write(self.path("hosts"), lines.concat()).expect("the test's file can be written");
    }

    /// Replaces the address of a running machine. Its name resolves as before.
    pub(super) fn readdress(&self, machine: &str, number: u8) {
        self.ok(machine, &format!("ip -4 address flush dev eth0; ip address add 10.0.0.{number}/24 dev eth0"));
    }

    pub(super) fn power_on(&self, machine: &str) {
        let number = locked(&self.addresses)[machine];
        self.ok(DESK, &format!("power on {machine} {number}"));
    }

    pub(super) fn power_off(&self, machine: &str) {
        self.ok(DESK, &format!("power off {machine}"));
    }

    /// Switches a machine off, and removes its disk.
    pub(super) fn destroy(&self, machine: &str) {
        self.power_off(machine);
        self.ok(DESK, &format!("rm -r \"$SITE/{machine}\""));
    }

    fn explain(&self) {
        let said = self.run(
            DESK,
            "set +e; holdfast status; holdfast get pods -o wide; holdfast why; holdfast events | tail -n 30",
        );
        println!("{}{}", said.stdout, said.stderr);
        for machine in locked(&self.addresses).keys() {
            let log = fs::read_to_string(self.path("logs").join(machine)).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            println!("--- {machine}\n{}", lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"));
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.explain();
        }
        // Waiting closes the input of the desk's first process, and all other processes end with that one.
        let _ = self.desk.wait_in_time();
        // Overlays leave directories that their owner may not read.
        let _ = command("chmod", self.dir.path()).args(["-R", "u+rwX", "."]).status_in_time();
    }
}
