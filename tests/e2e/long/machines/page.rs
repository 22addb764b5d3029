//! Reads the commands of the pages for administrators, and types them on the machines of a site.

use super::site::{DESK, Site};
use crate::harness::{PATIENCE, eventually};
use crate::transcripts::{fits, read};

pub(super) const PAGES: [&str; 3] = ["docs/guide/machines.md", "docs/guide/locked-out.md", "docs/guide/upgrading.md"];
/// All servers, as options name them. This list stays as it is when a section is followed for another server.
const SERVER_LIST: &str = "[cp1:7000, cp2:7000, cp3:7000]";
/// Commands that change nothing. The test repeats them until they print the lines of the page, as a person would.
const READING: [&str; 4] = ["holdfast get ", "holdfast member list", " -- curl ", ":7000 status"];

/// A command of the page. It must succeed, and print the lines below it, if there are any.
#[derive(Debug, PartialEq)]
pub(super) struct Step {
    machine: String,
    pub(super) command: String,
    output: Vec<String>,
}

/// The headings of a page, each with the text up to the next one.
pub(super) fn sections(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split("\n##").filter_map(|section| section.trim_start_matches(['#', ' ']).split_once('\n'))
}

/// The commands below a heading, with other words in the place of those of the example.
#[track_caller]
pub(super) fn section(heading: &str, replacements: &[(&str, &str)]) -> Vec<Step> {
    let pages = PAGES.map(read);
    let text =
        pages.iter().flat_map(|page| sections(page)).find(|(found, _)| *found == heading).map_or("", |(_, text)| text);
    let replace = |part: &str| replacements.iter().fold(part.to_owned(), |text, (from, to)| text.replace(from, to));
    let found = steps(&text.split(SERVER_LIST).map(replace).collect::<Vec<_>>().join(SERVER_LIST));
    assert!(!found.is_empty(), "{PAGES:?} have no commands below {heading:?}");
    found
}

/// The commands in the fenced blocks of a text.
pub(super) fn steps(text: &str) -> Vec<Step> {
    let mut found: Vec<Step> = Vec::new();
    let mut lines = text.split("\n```").skip(1).step_by(2).flat_map(|block| block.lines().skip(1));
    while let Some(line) = lines.next() {
        let (prompt, command) = line.split_once(' ').unwrap_or_default();
        let Some(machine) = prompt.strip_suffix('#').or((prompt == "$").then_some(DESK)) else {
            found.last_mut().expect("a block begins with a command").output.push(line.to_owned());
            continue;
        };
        let mut command = vec![command];
        if line.ends_with("<<END") {
            command.extend(lines.by_ref().take_while(|line| *line != "END").chain(["END"]));
        }
        found.push(Step { machine: machine.to_owned(), command: command.join("\n"), output: Vec::new() });
    }
    found
}

impl Step {
    fn shows(&self, printed: &str) -> bool {
        let mut printed: Vec<&str> = printed.lines().collect();
        if self.command == "holdfast member list" {
            // The servers may have joined in any order.
            printed.sort_by_key(|line| line.split_whitespace().last());
        }
        self.output.is_empty() || fits(&self.output.iter().map(String::as_str).collect::<Vec<_>>(), &printed)
    }
}

impl Site {
    /// Types the commands of a [`section`].
    #[track_caller]
    pub(super) fn follow(&self, heading: &str, replacements: &[(&str, &str)]) {
        self.type_in(&section(heading, replacements));
    }

    #[track_caller]
    pub(super) fn type_in(&self, steps: &[Step]) {
        for step @ Step { machine, command, output } in steps {
            let mut printed = String::new();
            let mut is_as_shown = || {
                let said = self.run(machine, command);
                printed = format!("{}{}exit code {:?}", said.stdout, said.stderr, said.code);
                said.code == Some(0) && step.shows(&said.stdout)
            };
            let is_reading = READING.iter().any(|part| command.contains(part));
            let is_as_shown = if is_reading { eventually(PATIENCE, is_as_shown) } else { is_as_shown() };
            assert!(is_as_shown, "{machine}# {command}\n{printed}\nThe page shows:\n{}", output.join("\n"));
            if command == "systemctl reboot" {
                self.power_off(machine);
                self.power_on(machine);
            }
        }
    }
}

#[test]
fn a_command_has_a_machine_its_input_and_its_output() {
    let step = |machine: &str, command: &str, output: &[&str]| Step {
        machine: machine.to_owned(),
        command: command.to_owned(),
        output: output.iter().map(|&line| line.to_owned()).collect(),
    };
    let found = steps("$ no\n```\na1# cat <<END\n$ b\nEND\n$ c d\ne f\n```\n$ no\n");
    assert_eq!(found, [step("a1", "cat <<END\n$ b\nEND", &[]), step(DESK, "c d", &["e f"])]);
}
