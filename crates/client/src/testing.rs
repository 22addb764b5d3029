//! Local clusters for the tests of other programs. They need the program `holdfast`: that of `HOLDFAST_PROGRAM`, or else the one in
//! `PATH`. As in a test, whatever fails here panics, with the output of the program.

#![allow(clippy::missing_panics_doc, reason = "the module says it for all")]

use std::ffi::{OsStr, OsString};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::{CLUSTER_VARIABLE, Client, ClusterAddress, DATA_DIR, TOKEN_FILE_VARIABLE, TOKEN_VARIABLE};

/// The variable that names the program.
pub const PROGRAM_VARIABLE: &str = "HOLDFAST_PROGRAM";

/// Waits for the end of its input, and then removes the cluster. So that happens even if the test is killed.
const JANITOR: &str = r#"read -r _; [ ! -e "$1/cluster.json" ] || "$0" down --purge --data-dir "$1" && rm -rf "$2""#;

/// A cluster in a temporary directory, on free ports. It is removed when this is dropped.
#[derive(Debug)]
pub struct LocalCluster {
    program: OsString,
    data_dir: PathBuf,
    janitor: Child,
}

/// A fault, which ends when this is dropped.
#[derive(Debug)]
#[must_use = "the fault ends at once otherwise"]
pub struct Fault<'a> {
    cluster: &'a LocalCluster,
    ending: &'static str,
    target: String,
}

impl LocalCluster {
    /// Starts three servers and three nodes: `s1` to `s3`, and `n1` to `n3`.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(std::env::var_os(PROGRAM_VARIABLE).unwrap_or_else(|| "holdfast".into()), &[])
    }

    /// Starts a cluster with this program, and with these flags of `holdfast up`.
    #[must_use]
    pub fn start_with(program: impl AsRef<OsStr>, flags: &[&str]) -> Self {
        let directory =
            tempfile::Builder::new().prefix("holdfast-").tempdir().expect("there is a temporary directory").keep();
        let (program, data_dir) = (program.as_ref().to_owned(), directory.join(DATA_DIR));
        let mut janitor = Command::new("sh");
        janitor.args(["-c", JANITOR]).arg(&program).args([&data_dir, &directory]);
        // Ctrl-C must not reach it.
        let janitor = janitor.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("sh starts");
        let cluster = Self { program, data_dir, janitor };
        let data_dir = cluster.data_dir.to_str().expect("the temporary directory has a name in UTF-8");
        cluster.run(&[&["up", "--detach", "--data-dir", data_dir], flags].concat());
        cluster
    }

    /// Its data directory: the value of `HOLDFAST_CLUSTER` for a program under test.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// The file for `KUBECONFIG`, by which clients of Kubernetes act as its administrator.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.data_dir.join("kubeconfig")
    }

    /// A new [lasting](Client::lasting) client.
    #[must_use]
    pub fn client(&self) -> Client {
        Client::lasting(&ClusterAddress::Directory(self.data_dir.clone())).expect("the cluster is there")
    }

    /// Applies the objects of a YAML text.
    pub fn apply(&self, manifest: &str) {
        self.run_with_input(&["apply", "-f", "-"], manifest);
    }

    /// Cuts a server, a node or a pod off from all others. The target may be a selector, such as `leader`.
    pub fn partition(&self, target: &str) -> Fault<'_> {
        self.fault("partition", target, "heal")
    }

    /// Kills a server, or the agent of a node. It is started again when the fault ends.
    pub fn kill(&self, target: &str) -> Fault<'_> {
        self.fault("kill", target, "restart")
    }

    /// Freezes a server, or the agent of a node.
    pub fn freeze(&self, target: &str) -> Fault<'_> {
        self.fault("pause", target, "resume")
    }

    fn fault(&self, kind: &str, target: &str, ending: &'static str) -> Fault<'_> {
        let said = self.run(&["fault", kind, target]);
        // A selector may mean another target by the time that the fault ends.
        let targets: Vec<_> = said.lines().filter_map(|line| Some(line.split_once(" is ")?.0)).collect();
        Fault { cluster: self, ending, target: targets.join(" ") }
    }

    /// Runs `holdfast` with these arguments for this cluster, and returns its output.
    #[allow(clippy::must_use_candidate, reason = "most commands are run for their effect")]
    pub fn run(&self, arguments: &[&str]) -> String {
        self.run_with_input(arguments, "")
    }

    fn run_with_input(&self, arguments: &[&str], input: &str) -> String {
        let mut command = Command::new(&self.program);
        command
            .args(arguments)
            .env(CLUSTER_VARIABLE, &self.data_dir)
            .env_remove(TOKEN_VARIABLE)
            .env_remove(TOKEN_FILE_VARIABLE);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child.unwrap_or_else(|error| {
            panic!(
                "cannot start {}: {error}; put it into PATH, or name it in {PROGRAM_VARIABLE}",
                self.program.display()
            )
        });
        let written = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
        let output = child.wait_with_output().expect("a child can be waited for");
        assert!(
            output.status.success(),
            "holdfast {}: {}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
        written.expect("it has read its input");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        // This closes its input first.
        let is_removed = self.janitor.wait().is_ok_and(|status| status.success());
        assert!(is_removed || std::thread::panicking(), "the cluster in {} was not removed", self.data_dir.display());
    }
}

impl Fault<'_> {
    /// The server, node or pod that has the fault; several have spaces between them.
    #[must_use]
    pub fn target(&self) -> &str {
        &self.target
    }
}

impl Drop for Fault<'_> {
    fn drop(&mut self) {
        // After a failed test, the cluster is removed anyway.
        for target in self.target.split(' ').filter(|_| !std::thread::panicking()) {
            self.cluster.run(&["fault", self.ending, target]);
        }
    }
}
