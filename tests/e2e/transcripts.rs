//! The commands that documents show, typed into a shell: each must print what the document prints below it.

use std::fs;
use std::io::{BufRead as _, BufReader, PipeReader, Read as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::harness::{Cluster, PATIENCE, PRESENT, SMALL, eventually};
use crate::needs;
use crate::sandbox::sandboxes;
use crate::volumes::assert_has_images;

/// Stands in a document for lines that it leaves out, or for a part of a line.
const LEFT_OUT: &str = "…";
/// How a document starts the program while it is not a command yet.
const BUILD_AND_RUN: &str = "cargo run --";
/// Commands that change nothing. A person types more slowly than a test, so the test repeats them until they print what
/// the document prints.
const READING: [&str; 5] = ["holdfast events ", "holdfast exec ", "holdfast get ", "holdfast why ", "tail "];

/// What the cluster says of itself when a command printed something else.
const EXPLAIN: &str = "holdfast status; holdfast why; holdfast events | tail -n 30; tail -n 5 .holdfast/logs/*.log";

/// A command of a document, and the lines that the document prints below it.
#[derive(Debug, PartialEq)]
struct Step<'a> {
    command: &'a str,
    output: Vec<&'a str>,
}

/// The commands in the fenced blocks of a text.
fn steps(text: &str) -> Vec<Step<'_>> {
    let mut found: Vec<Step<'_>> = Vec::new();
    for block in text.split("\n```").skip(1).step_by(2) {
        let mut is_of_command = false;
        for line in block.lines().skip(1) {
            if let Some(command) = line.strip_prefix("$ ") {
                is_of_command = true;
                found.push(Step { command, output: Vec::new() });
            } else if let Some(step) = found.last_mut().filter(|_| is_of_command) {
                step.output.push(line);
            }
        }
    }
    found
}

/// A line in which a word stands for each part that differs from run to run: numbers of several digits, times,
/// addresses, sizes, ages and ids. Columns may have another width, too.
fn form(line: &str) -> String {
    line.split_whitespace().map(form_of_word).collect::<Vec<_>>().join(" ")
}

fn form_of_word(word: &str) -> String {
    let core = word.trim_matches(['(', ')', ',', ';', ':', '"']);
    let form = match part_form(core) {
        Some(form) => form.to_owned(),
        None => core.split('-').map(|part| part_form(part).unwrap_or(part)).collect::<Vec<_>>().join("-"),
    };
    word.replacen(core, &form, 1)
}

/// The word for a part that differs from run to run.
fn part_form(part: &str) -> Option<&'static str> {
    const ID_DIGITS_MIN: usize = 8;
    let digits = part.chars().filter(char::is_ascii_digit).count();
    let has_only = |others: &str| part.chars().all(|c| c.is_ascii_digit() || others.contains(c));
    // First, because an id may look like a number, or like an age.
    if ID_DIGITS_MIN <= part.len() && part.chars().all(|c| c.is_ascii_hexdigit()) {
        Some("ID")
    } else if 2 <= digits && has_only(".:-TZ") {
        Some("NUMBER")
    } else if part.starts_with(|c: char| c.is_ascii_digit()) && !has_only("") && has_only(".smhdKMGT") {
        Some("QUANTITY")
    } else {
        None
    }
}

/// Whether lines have the form of those that a document shows.
pub(crate) fn fits(shown: &[&str], printed: &[&str]) -> bool {
    match (shown, printed) {
        ([], _) => printed.is_empty(),
        ([LEFT_OUT, rest @ ..], _) => (0..=printed.len()).any(|skipped| fits(rest, &printed[skipped..])),
        ([line, rest @ ..], [first, others @ ..]) => line_fits(line, first) && fits(rest, others),
        ([_, ..], []) => false,
    }
}

fn line_fits(shown: &str, printed: &str) -> bool {
    let printed = form(printed);
    let parts: Vec<String> = shown.split(LEFT_OUT).map(form).collect();
    let [start, middle @ .., end] = parts.as_slice() else { return printed == form(shown) };
    let Some(rest) = printed.strip_prefix(start) else { return false };
    let rest = middle.iter().try_fold(rest, |rest, part| rest.split_once(part).map(|(_, after)| after));
    rest.is_some_and(|rest| rest.ends_with(end))
}

/// The lines of an output in the order in which they are compared. Of two processes that write to one file, either may be
/// the first.
fn ordered<'a>(command: &str, mut lines: Vec<&'a str>) -> Vec<&'a str> {
    if command.contains(" -- tail ") {
        lines.sort_by_key(|line| form(line));
    }
    lines
}

/// A place where a reader types: `holdfast` is a command, and the files of the repository are there.
struct Terminal {
    cluster: Cluster,
    shell: &'static str,
}

impl Terminal {
    /// The cluster must not run yet: the document starts it.
    fn open(cluster: Cluster) -> Self {
        let directory = cluster.working_dir();
        fs::create_dir(directory.join("bin")).expect("the test's directory is empty");
        let program = (PathBuf::from(PRESENT), "bin/holdfast");
        let files = ["cluster-config", "tests"].map(|name| (repository().join(name), name));
        for (target, name) in files.into_iter().chain([program]) {
            symlink(target, directory.join(name)).expect("the test's directory has no such file");
        }
        Self { cluster, shell: "sh" }
    }

    /// Starts a command line. Both of its streams come in their order, as on a screen.
    fn start(&self, line: &str) -> (Child, PipeReader) {
        let (reader, writer) = std::io::pipe().expect("there are pipes");
        let programs = self.cluster.working_dir().join("bin");
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").expect("PATH is set"));
        let mut command = Command::new(self.shell);
        command.args(["-c", line]).current_dir(self.cluster.working_dir());
        command.env("PATH", path).env_remove("HOLDFAST_CLUSTER").stdin(Stdio::null());
        command.stdout(writer.try_clone().expect("a pipe can be shared")).stderr(writer);
        (command.spawn().expect("the shell starts"), reader)
    }

    /// All that a command line prints.
    fn run(&self, line: &str) -> String {
        let (mut child, mut reader) = self.start(line);
        let mut text = String::new();
        reader.read_to_string(&mut text).expect("commands print text");
        child.wait().expect("a child can be waited for");
        text
    }

    /// Types commands, one after another.
    #[track_caller]
    fn follow(&self, steps: Vec<Step<'_>>) {
        assert!(!steps.is_empty(), "there are no commands");
        for Step { command, output } in steps {
            let mut printed = String::new();
            let shown = ordered(command, output);
            let mut is_as_shown = || {
                printed = self.run(command);
                fits(&shown, &ordered(command, printed.lines().collect()))
            };
            let is_reading = READING.iter().any(|start| command.starts_with(start));
            let is_as_shown = if is_reading { eventually(PATIENCE, is_as_shown) } else { is_as_shown() };
            assert!(
                is_as_shown,
                "$ {command}\n{printed}\nThe document shows:\n{}\n\nThe cluster:\n{}",
                shown.join("\n"),
                self.run(EXPLAIN)
            );
        }
    }
}

pub(crate) fn repository() -> PathBuf {
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).expect("the repository is there")
}

pub(crate) fn read(document: &str) -> String {
    fs::read_to_string(repository().join(document)).expect("the document is there")
}

/// The parts of README.md: its start, its commands for every user, and those for root.
fn parts_of_readme(text: &str) -> [&str; 3] {
    let (start, rest) = text.split_once("\n## Two writers").expect("README.md shows two writers");
    let (for_everybody, for_root) = rest.split_once("\nAs root").expect("README.md goes on as root");
    [start, for_everybody, for_root]
}

/// Starts a cluster as README.md does, and types the chosen ones of its commands for every user.
fn follow_readme(is_chosen: impl Fn(&Step<'_>) -> bool) {
    let text = read("README.md");
    let [start, for_everybody, _] = parts_of_readme(&text);
    let up = start.lines().map(str::trim_start).find_map(|line| line.strip_prefix(BUILD_AND_RUN));
    let up = up.expect("README.md starts a cluster");

    let terminal = Terminal::open(Cluster::prepared(&[]));
    let (mut first, output) = terminal.start(&format!("holdfast {up}"));
    let mut lines = BufReader::new(output).lines().map_while(Result::ok);
    let mut said = Vec::new();
    let is_ready = lines.by_ref().any(|line| {
        said.push(line);
        said.last().is_some_and(|line| line.starts_with("the cluster is ready"))
    });
    assert!(is_ready, "{said:#?}");
    terminal.follow(steps(for_everybody).into_iter().filter(is_chosen).collect());
    let ended = first.wait().expect("a child can be waited for");
    assert!(ended.success(), "{ended}: {:#?}", lines.collect::<Vec<_>>());
}

#[test]
fn the_commands_of_the_readme_print_what_it_shows() {
    follow_readme(|step| !step.command.starts_with("curl "));
}

#[test]
#[ignore = "needs curl"]
fn the_commands_of_the_readme_with_curl_print_what_it_shows() {
    needs::program("curl");
    follow_readme(|_| true);
}

#[test]
#[ignore = "needs root and loop devices"]
fn the_commands_of_the_readme_for_root_print_what_it_shows() {
    let cluster = Cluster::up_with(&SMALL);
    assert_has_images(&cluster);
    cluster.ok(&["down", "--purge"]);
    let text = read("README.md");
    let [_, _, for_root] = parts_of_readme(&text);
    Terminal::open(cluster).follow(steps(for_root));
}

#[test]
#[ignore = "needs bash, and root or user namespaces"]
fn the_commands_of_the_walk_print_what_it_shows() {
    needs::program("bash");
    // Without sandboxes, volumes have other paths than in the manifest.
    let cluster = sandboxes();
    cluster.ok(&["down", "--purge"]);
    let terminal = Terminal { shell: "bash", ..Terminal::open(cluster) };
    terminal.follow(steps(&read("docs/guide/walk.md")));
}

#[test]
fn the_commands_of_the_guide_to_experiments_print_what_it_shows() {
    Terminal::open(Cluster::prepared(&[])).follow(steps(&read("docs/guide/experiments.md")));
}

#[test]
fn only_what_differs_from_run_to_run_may_differ() {
    let text = "A\n```\n$ one\n1\n\n2\n$ two\n```\n$ no\n```yaml\na: b\n```\n";
    let [one, two] = [("one", vec!["1", "", "2"]), ("two", vec![])].map(|(command, output)| Step { command, output });
    assert_eq!(steps(text), [one, two]);
    for (shown, printed, is_same) in [
        (
            "since:      2026-12-20T14:07:00.897Z (0s ago, revision 43)",
            "since: 2027-01-01T00:00:01Z (3m12s ago, revision 101)",
            true,
        ),
        ("pvc-d24b3618-15 is attached to n1", "pvc-0f4b3619-9137 is attached to n1", true),
        ("pvc-d24b3618-15", "pvc-747d9751-16", true),
        ("pvc-d24b3618-15", "pvc-74749751-16", true),
        ("web-0   0/1     Held      0          2s", "web-0   0/1   Held   0   14s", true),
        ("its servers are 127.0.0.1:42703, 127.0.0.1:46411", "its servers are 127.0.0.1:1, 127.0.0.1:2", true),
        ("ticket 41 sold by n1", "ticket 57 sold by n1", true),
        ("ticket 41 sold by n1", "ticket 41 sold by n2", false),
        ("web-0   1/1     Running   0", "web-0   0/1     Running   0", false),
        ("web-0   1/1     Running   0", "web-0   1/1     Running   1", false),
        ("persistentvolumeclaim \"www-0\" deleted", "persistentvolumeclaim \"www-1\" deleted", false),
    ] {
        assert_eq!(form(shown) == form(printed), is_same, "{} and {}", form(shown), form(printed));
    }
    assert!(line_fits("a … c 10", "a b c 12") && !line_fits("a … c", "a b d") && !line_fits("a … c", "b c"));
    assert!(line_fits("a … c …", "a b c d") && !line_fits("a … c … b …", "a b c d"));
    assert!(fits(&["a", LEFT_OUT, "c"], &["a", "b", "b", "c"]) && fits(&["a", LEFT_OUT], &["a"]));
    assert!(!fits(&["a", LEFT_OUT, "c"], &["a", "b"]) && !fits(&["a"], &["a", "b"]) && !fits(&["a", "b"], &["a"]));
}
