//! A shell in which a test types as a reader would.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, PipeReader, Read as _};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use time_limit::ChildInTime as _;

use super::blocks::{Block, Step};
use super::coverage::{own_blocks, read_guide};
use super::output::{fits, ordered};
use super::repository;
use crate::harness::{Cluster, PATIENCE, PRESENT, eventually};
use crate::needs;

/// Commands that can be repeated. A person types more slowly than a test, so the test repeats them until they print the
/// lines of the document.
const REPEATABLE: [&str; 14] = [
    "curl ",
    "holdfast clusters",
    "holdfast events ",
    "holdfast exec ",
    "holdfast get ",
    "holdfast member list",
    "holdfast member transfer-leader ",
    "holdfast run ",
    "holdfast status ",
    "holdfast wait ",
    "holdfast why",
    "kubectl get ",
    "kubectl wait ",
    "tail ",
];

/// Describes the cluster after a command has failed.
const EXPLAIN: &str =
    "set +e; holdfast status; holdfast why; holdfast events | tail -n 30; tail -n 5 .holdfast/logs/*.log";

/// Ends a command that hangs, so that the test fails and cleans up.
const TIMEOUT: &str = "15m";

/// A place where a reader types: `holdfast` is a command, and the files of the repository are there.
pub(super) struct Terminal {
    pub(super) cluster: Cluster,
    shell: &'static [&'static str],
    /// The whole environment. It leads to no cluster, token or kubeconfig of the user who runs the test.
    variables: BTreeMap<String, String>,
    /// A command line that runs at the end, also after a failure.
    pub(super) cleanup: Option<&'static str>,
}

impl Terminal {
    pub(super) fn open(cluster: Cluster) -> Self {
        let directory = cluster.working_dir();
        for name in ["bin", "home"] {
            fs::create_dir(directory.join(name)).expect("the test's directory has no such file");
        }
        let program = (PathBuf::from(PRESENT), "bin/holdfast");
        let files = ["cluster-config", "proto", "tests"].map(|name| (repository().join(name), name));
        for (target, name) in files.into_iter().chain([program]) {
            symlink(target, directory.join(name)).expect("the test's directory has no such file");
        }
        let path = std::env::var("PATH").expect("PATH is set");
        let mut variables = BTreeMap::from([
            ("PATH".to_owned(), format!("{}/bin:{path}", directory.display())),
            ("HOME".to_owned(), format!("{}/home", directory.display())),
        ]);
        variables.extend(std::env::var("TMPDIR").map(|value| ("TMPDIR".to_owned(), value)));
        Self { cluster, shell: &["sh"], variables, cleanup: None }
    }

    pub(super) fn with_bash(cluster: Cluster) -> Self {
        needs::program("bash");
        let mut terminal = Self::open(cluster);
        terminal.shell = &["bash", "-o", "pipefail"];
        terminal
    }

    /// Starts a command line. Both of its streams come in their order, as on a screen.
    pub(super) fn start(&self, line: &str) -> (Child, PipeReader) {
        let (reader, writer) = std::io::pipe().expect("there are pipes");
        let mut command = Command::new("timeout");
        command.arg(TIMEOUT).args(self.shell).args(["-ec", line]).current_dir(self.cluster.working_dir());
        command.env_clear().envs(&self.variables).stdin(Stdio::null());
        command.stdout(writer.try_clone().expect("a pipe can be shared")).stderr(writer);
        (command.spawn().expect("the shell starts"), reader)
    }

    /// The exit code and the output of a command line.
    fn run(&self, line: &str) -> (Option<i32>, String) {
        let (mut child, mut reader) = self.start(line);
        let mut text = String::new();
        reader.read_to_string(&mut text).expect("commands print text");
        (child.wait_in_time().expect("a child can be waited for").code(), text)
    }

    /// Runs a command that does not end by itself, until it has printed so many lines.
    fn first_lines(&self, line: &str, count: usize) -> String {
        let (mut child, reader) = self.start(line);
        let lines: Vec<_> = BufReader::new(&reader).lines().map_while(Result::ok).take(count).collect();
        kill_process(Pid::from_child(&child), Signal::TERM).expect("the child has not been waited for");
        child.wait_in_time().expect("a child can be waited for");
        lines.join("\n")
    }

    /// Runs `export` or `unset`, and keeps the environment for later commands.
    fn change_variables(&mut self, line: &str) {
        let (code, printed) = self.run(&format!("{{ {line}\n}} 2> /dev/null; env -0"));
        assert_eq!(code, Some(0), "$ {line}");
        let pairs = printed.split('\0').filter_map(|pair| pair.split_once('='));
        self.variables = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        // `export` hides the exit code of a command substitution.
        assert!(self.variables.values().all(|value| !value.is_empty()), "$ {line}\nleaves a variable empty");
    }

    /// Types a command, and checks its exit code and its output.
    #[track_caller]
    pub(super) fn type_in(&mut self, step: &Step) {
        let Step { command, output } = step;
        if command.starts_with("export ") || command.starts_with("unset ") {
            return self.change_variables(command);
        }
        let shown = ordered(command, output.iter().flatten().map(String::as_str).collect());
        let mut code = Some(0);
        let mut printed = String::new();
        let mut is_as_shown = || {
            if command.ends_with("# until Ctrl-C") {
                printed = self.first_lines(command, shown.len());
            } else {
                (code, printed) = self.run(command);
            }
            code == Some(step.exit_code())
                && (output.is_none() || fits(&shown, &ordered(command, printed.lines().collect())))
        };
        let is_repeatable = REPEATABLE.iter().any(|start| command.starts_with(start));
        let is_as_shown = if is_repeatable { eventually(PATIENCE, is_as_shown) } else { is_as_shown() };
        assert!(
            is_as_shown,
            "$ {command}\n{printed}\nexit code {code:?}\nThe document shows:\n{}\n\nThe cluster:\n{}",
            shown.join("\n"),
            self.run(EXPLAIN).1
        );
    }

    /// Types a command of the test's own, which must succeed.
    #[track_caller]
    pub(super) fn ok(&mut self, line: &str) -> &mut Self {
        self.type_in(&Step { command: line.to_owned(), output: None });
        self
    }

    /// Saves the files and types the commands of blocks, one after another.
    #[track_caller]
    pub(super) fn follow(&mut self, blocks: &[Block<'_>]) {
        assert!(blocks.iter().any(|block| !block.steps().is_empty()), "there are no commands");
        for block in blocks {
            if let Some(name) = block.file() {
                self.cluster.file(name, &(block.lines.join("\n") + "\n"));
            }
            for step in block.steps() {
                self.type_in(&step);
            }
        }
    }

    /// Follows a whole guide, with other words in the place of some of its own.
    #[track_caller]
    pub(super) fn follow_guide(&mut self, guide: &str, replacements: &[(&str, &str)]) {
        self.follow(&own_blocks(guide, &replaced(&read_guide(guide), replacements)));
    }
}

/// Replaces words of a document, each of which must be there.
#[track_caller]
pub(super) fn replaced(text: &str, replacements: &[(&str, &str)]) -> String {
    let mut text = text.to_owned();
    for (from, to) in replacements {
        assert!(text.contains(from), "the document does not have {from:?}");
        text = text.replace(from, to);
    }
    text
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if let Some(line) = self.cleanup {
            self.run(line);
        }
    }
}
