//! The commands that documents show, typed into a shell: each must print what the document prints below it.
//!
//! * A block is fenced or indented. One with a language such as `text` or `yaml` has no commands.
//! * After `$ `, the output is compared, and `…` stands for lines or words that are left out. Without prompts, it is ignored.
//! * A command must succeed, unless it ends with `# exit code N` or `# until Ctrl-C`.
//! * `<!-- file: NAME -->` before a block saves it, and `<!-- not typed: REASON -->` skips it. [`coverage`] lists the reasons.

mod blocks;
mod coverage;
mod long;
mod output;
mod terminal;

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use time_limit::ChildInTime as _;

use self::blocks::{Block, Step, blocks};
pub(crate) use self::output::fits;
use self::terminal::Terminal;
use crate::harness::{Cluster, SMALL};
use crate::needs;
use crate::sandbox::sandboxes;
use crate::volumes::assert_has_images;

/// How a document starts the program while it is not a command yet.
const BUILD_AND_RUN: &str = "cargo run --";

pub(crate) fn repository() -> PathBuf {
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).expect("the repository is there")
}

pub(crate) fn read(document: &str) -> String {
    fs::read_to_string(repository().join(document)).expect("the document is there")
}

/// The parts of README.md: its start, and its walks with two writers, with a chart, and with a gRPC client.
fn parts_of_readme(text: &str) -> [&str; 4] {
    let (start, rest) = text.split_once("\n## Two writers").expect("README.md shows two writers");
    let (writers, rest) = rest.split_once("\n## From a chart").expect("README.md checks a chart");
    let (chart, client) = rest.split_once("\n## A gRPC client").expect("README.md shows a gRPC client");
    [start, writers, chart, client]
}

/// Starts a cluster as README.md does, and types the chosen commands of its first walk.
fn follow_readme(is_chosen: impl Fn(&Step) -> bool) {
    let text = read("README.md");
    let [start, writers, ..] = parts_of_readme(&text);
    let up = start.lines().map(str::trim_start).find_map(|line| line.strip_prefix(BUILD_AND_RUN));
    let up = up.expect("README.md starts a cluster");

    let mut terminal = Terminal::open(Cluster::prepared(&[]));
    let (mut first, output) = terminal.start(&format!("holdfast {up}"));
    let mut lines = BufReader::new(output).lines().map_while(Result::ok);
    let mut said = Vec::new();
    let is_ready = lines.by_ref().any(|line| {
        said.push(line);
        said.last().is_some_and(|line| line.starts_with("the cluster is ready"))
    });
    assert!(is_ready, "{said:#?}");
    for step in blocks(writers).iter().flat_map(Block::steps).filter(is_chosen) {
        terminal.type_in(&step);
    }
    let ended = first.wait_in_time().expect("a child can be waited for");
    assert!(ended.success(), "{ended}: {:#?}", lines.collect::<Vec<_>>());
}

#[test]
fn the_commands_of_the_readme_print_what_it_shows() {
    follow_readme(|step| !step.command.starts_with("kubectl "));
}

#[test]
#[ignore = "needs kubectl"]
fn the_commands_of_the_readme_with_kubectl_print_what_it_shows() {
    needs::program("kubectl");
    follow_readme(|_| true);
}

#[test]
#[ignore = "needs root and loop devices"]
fn the_commands_of_the_guide_to_fencing_print_what_it_shows() {
    let cluster = Cluster::up_with(&SMALL);
    assert_has_images(&cluster);
    cluster.ok(&["down", "--purge"]);
    Terminal::open(cluster).follow_guide("fencing", &[]);
}

#[test]
#[ignore = "needs bash, and root or user namespaces"]
fn the_commands_of_the_walk_print_what_it_shows() {
    // Without sandboxes, volumes have other paths than in the manifest.
    let cluster = sandboxes();
    cluster.ok(&["down", "--purge"]);
    Terminal::with_bash(cluster).follow_guide("walk", &[]);
}
