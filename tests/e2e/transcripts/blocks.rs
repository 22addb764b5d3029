//! Finds the blocks of code in a document, their marks, and their commands.

const FENCE: &str = "```";
const INDENT: &str = "    ";
const PROMPT: &str = "$ ";

/// A fenced or an indented block.
#[derive(Debug)]
pub(super) struct Block<'a> {
    pub(super) heading: &'a str,
    /// The text of the HTML comment before the block.
    pub(super) mark: Option<&'a str>,
    pub(super) is_fenced: bool,
    language: &'a str,
    pub(super) lines: Vec<&'a str>,
}

/// A command of a document.
#[derive(Debug, PartialEq)]
pub(super) struct Step {
    pub(super) command: String,
    /// The lines below it. A block without prompts shows no output.
    pub(super) output: Option<Vec<String>>,
}

pub(super) fn blocks(text: &str) -> Vec<Block<'_>> {
    let mut found = Vec::new();
    let mut heading = "";
    let mut mark = None;
    let mut rest = text.lines().peekable();
    while let Some(line) = rest.next() {
        if let Some(language) = line.trim_start().strip_prefix(FENCE) {
            let indent = &line[..line.len() - line.trim_start().len()];
            let lines = rest.by_ref().map(|line| line.strip_prefix(indent).unwrap_or(line));
            let lines = lines.take_while(|line| *line != FENCE).collect();
            found.push(Block { heading, mark: mark.take(), is_fenced: true, language, lines });
        } else if let Some(first) = line.strip_prefix(INDENT) {
            let mut lines = vec![first];
            while let Some(line) = rest.next_if(|line| line.starts_with(INDENT)) {
                lines.push(&line[INDENT.len()..]);
            }
            found.push(Block { heading, mark: mark.take(), is_fenced: false, language: "", lines });
        } else if !line.is_empty() {
            assert_eq!(mark, None, "a mark must stand directly before a block, not before {line:?}");
            mark = line.strip_prefix("<!-- ").and_then(|comment| comment.strip_suffix(" -->"));
            if line.starts_with('#') {
                heading = line.trim_start_matches(['#', ' ']);
            }
        }
    }
    found
}

impl Block<'_> {
    /// The name under which the reader saves the block.
    pub(super) fn file(&self) -> Option<&str> {
        self.mark?.strip_prefix("file: ")
    }

    /// Why no test types the block.
    pub(super) fn exemption(&self) -> Option<&str> {
        self.mark?.strip_prefix("not typed: ")
    }

    fn has_commands(&self) -> bool {
        let is_command =
            |line: &&str| [PROMPT, "holdfast ", "kubectl ", "cargo "].iter().any(|start| line.starts_with(start));
        ["", "sh", "bash", "shell", "console"].contains(&self.language) || self.lines.iter().any(is_command)
    }

    /// The commands that a test must type.
    pub(super) fn steps(&self) -> Vec<Step> {
        let mut found: Vec<Step> = Vec::new();
        if self.mark.is_some() || !self.has_commands() {
            return found;
        }
        for &line in &self.lines {
            match (line.strip_prefix(PROMPT), found.last_mut()) {
                (Some(command), _) => found.push(Step { command: command.to_owned(), output: Some(Vec::new()) }),
                (None, Some(Step { output: Some(output), .. })) => output.push(line.to_owned()),
                (None, Some(step)) if line.starts_with(' ') || line == "done" => step.command.extend(["\n", line]),
                (None, _) => found.push(Step { command: line.to_owned(), output: None }),
            }
        }
        found
    }
}

impl Step {
    /// 0, unless a comment names another one.
    pub(super) fn exit_code(&self) -> i32 {
        self.command.split_once("# exit code ").map_or(0, |(_, code)| code.parse().expect("an exit code is a number"))
    }
}

#[test]
fn commands_are_found_in_fenced_and_indented_blocks() {
    let steps = |text| blocks(text).iter().flat_map(Block::steps).collect::<Vec<_>>();
    let step = |command: &str, output: Option<&str>| Step {
        command: command.to_owned(),
        output: output.map(|text| text.lines().map(str::to_owned).collect()),
    };
    assert_eq!(steps("```\n$ a\n1\n\n2\n$ b\n```\n$ no\n"), [step("a", Some("1\n\n2")), step("b", Some(""))]);
    assert_eq!(steps("    $ a\n    1\n\n* item\n  ```sh\n  b\n  ```\n"), [step("a", Some("1")), step("b", None)]);
    assert_eq!(
        steps("    for a; do\n      b\n    done\n    c\n"),
        [step("for a; do\n  b\ndone", None), step("c", None)]
    );
    assert_eq!(steps("```yaml\na: b\n```\n```text\nholdfast up\n```\n"), [step("holdfast up", None)]);
    assert_eq!(steps("<!-- not typed: needs Docker -->\n\n    a\n\nThen:\n\n    b\n"), [step("b", None)]);
}
