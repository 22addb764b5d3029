//! Runs kubectl against the cluster of a test.

use crate::harness::{Cluster, Follower, PATIENCE, Said};
use crate::needs;
use serde_json::Value;
use std::process::{Command, Stdio};
use time_limit::CommandInTime as _;

pub(super) const OLDEST: &str = "kubectl-1.30";
pub(super) const NEWEST: &str = "kubectl";

/// A kubectl for a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kubectl<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) program: &'static str,
    /// Whether `exec`, `attach` and `cp` use WebSocket.
    pub(super) has_websockets: bool,
}

impl<'a> Kubectl<'a> {
    pub(crate) fn newest(cluster: &'a Cluster) -> Self {
        Self::new(cluster, NEWEST)
    }

    pub(super) fn new(cluster: &'a Cluster, program: &'static str) -> Self {
        needs::program(program);
        Self { cluster, program, has_websockets: true }
    }

    /// The words of `line`, and then the others.
    pub(super) fn command(self, line: &str, more: &[&str]) -> Command {
        let (mut command, dir) = (Command::new(self.program), self.cluster.working_dir());
        command.args(line.split_whitespace()).args(more).current_dir(dir).stdin(Stdio::null());
        command.env("KUBECONFIG", self.cluster.path("kubeconfig")).env("HOME", dir).env("NO_PROXY", "*");
        command.env("KUBECTL_REMOTE_COMMAND_WEBSOCKETS", self.has_websockets.to_string());
        // Informers ask for initial events, as they do by default from version 1.35 on.
        command.env("KUBE_FEATURE_WatchListClient", (self.program == NEWEST).to_string());
        command
    }

    pub(crate) fn run(self, line: &str, more: &[&str]) -> Said {
        self.command(line, more).output_in_time().expect("kubectl starts").into()
    }

    #[track_caller]
    pub(crate) fn ok(self, line: &str) -> String {
        let said = self.run(line, &[]);
        assert_eq!(said.code, Some(0), "{line}: {said:#?}");
        said.stdout
    }

    #[track_caller]
    pub(super) fn shows(self, line: &str, parts: &[&str]) {
        let text = self.ok(line).split_whitespace().collect::<Vec<_>>().join(" ");
        assert_has(&text, parts);
    }

    #[track_caller]
    pub(crate) fn fails(self, line: &str, part: &str) {
        let said = self.run(line, &[]);
        assert!(said.code == Some(1) && said.stderr.contains(part), "{line}: {said:#?}");
    }

    pub(super) fn follow(self, line: &str) -> Follower {
        Follower::of(self.command(line, &[]))
    }

    /// Wants success, and returns the warnings.
    #[track_caller]
    pub(super) fn warnings(self, line: &str) -> String {
        let said = self.run(line, &[]);
        assert_eq!(said.code, Some(0), "{line}: {said:#?}");
        said.stderr
    }

    /// Applies a manifest, and returns the output.
    #[track_caller]
    pub(super) fn apply(self, manifest: &str) -> String {
        self.cluster.file("applied.yaml", manifest);
        self.ok("apply -f applied.yaml")
    }

    /// Imposes a fault as an object, and waits until it has its effect.
    #[track_caller]
    pub(super) fn fault(self, name: &str, spec: &str) {
        self.apply(&format!(
            "{{apiVersion: holdfast.dev/v1, kind: Fault, metadata: {{name: {name}}}, spec: {{{spec}}}}}"
        ));
        self.wait(&format!("wait --for=condition=Imposed fault/{name}"));
    }

    /// The result of `get` with these arguments.
    #[track_caller]
    pub(super) fn get(self, arguments: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("get {arguments} -o json"))).expect("kubectl prints JSON")
    }

    /// A field of each object that `get` lists.
    #[track_caller]
    pub(super) fn each(self, arguments: &str, field: &str) -> Vec<String> {
        let text = self.ok(&format!("get {arguments} -o jsonpath={{.items[*].{field}}}"));
        text.split_whitespace().map(str::to_owned).collect()
    }

    /// Runs `wait` or `rollout status` with the usual time limit.
    #[track_caller]
    pub(super) fn wait(self, line: &str) {
        let said = self.run(line, &[&format!("--timeout={}s", PATIENCE.as_secs())]);
        assert_eq!(said.code, Some(0), "{line}: {said:#?}\n{}", self.run("get all,pvc -A -o wide", &[]).stdout);
    }
}

/// Fails unless a text has all of these parts.
#[track_caller]
pub(super) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in\n{text}");
    }
}
