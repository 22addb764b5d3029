//! Finds the likely intention of lines that are not valid YAML: a missing colon, a tab. Each guess is tested before it is
//! reported.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use prost::Message as _;

use super::allowance::Allowance;
use super::node::Place;
use super::reader::Finding;
use super::syntax::says_something;
use super::yaml::{self, Dialect};

/// How much text is read to test the guesses for one document. Each test reads the document again.
const TESTED_BYTES_MAX: usize = 512 << 10;

/// A document with one mistake less.
pub(super) struct Mend {
    pub(super) text: String,
    pub(super) finding: Finding,
}

/// The part of [`TESTED_BYTES_MAX`] that is not used up yet.
pub(super) struct Tests {
    bytes_left: usize,
}

impl Tests {
    pub(super) const fn new() -> Self {
        Self { bytes_left: TESTED_BYTES_MAX }
    }

    /// Finds a change of one line after which the document can be read, or at least further than to `failed_at`. The
    /// lines nearest to that place are tried first.
    pub(super) fn find_mend(&mut self, text: &str, failed_at: Place) -> Option<Mend> {
        if text.len() > self.bytes_left {
            return None;
        }
        let lines: Vec<&str> = text.lines().collect();
        let mut suspects = suspects(&lines);
        suspects.sort_by_key(|suspect| (suspect.line_number()).abs_diff(failed_at.line));
        for suspect in suspects {
            for (mended, message) in suspect.guesses() {
                self.bytes_left = self.bytes_left.checked_sub(text.len())?;
                let text = replaced(&lines, suspect.index, &mended);
                let reads_further = match yaml::read(&text, Dialect::Kubectl, &mut Allowance::default()) {
                    Ok(_) => true,
                    Err(error) => error.place > failed_at,
                };
                if reads_further {
                    let lead = suspect.line.chars().take_while(|&c| c.is_whitespace() || c == '-');
                    let place = Place { line: suspect.line_number(), column: lead.count() as u64 + 1 };
                    return Some(Mend { text, finding: Finding { place, path: String::new(), message, hint: None } });
                }
            }
        }
        None
    }
}

fn replaced(lines: &[&str], index: usize, line: &str) -> String {
    let mut lines = lines.to_vec();
    lines[index] = line;
    lines.join("\n") + "\n"
}

/// A line that may be wrong.
struct Suspect<'a> {
    index: usize,
    line: &'a str,
    /// The next line that says something.
    next: Option<&'a str>,
}

/// All lines for which there is a guess.
fn suspects<'a>(lines: &[&'a str]) -> Vec<Suspect<'a>> {
    let mut block_indent = None;
    let mut is_text = |line: &str| {
        let indent = indent_of(line);
        if block_indent.is_some_and(|block| !says_something(line) || block < indent) {
            return true;
        }
        block_indent = opens_block_scalar(line).then_some(indent);
        false
    };
    let texts: Vec<bool> = lines.iter().map(|line| is_text(line)).collect();
    let mut next = None;
    let mut suspects = Vec::new();
    for (index, (line, is_text)) in lines.iter().zip(texts).enumerate().rev() {
        let suspect = Suspect { index, line, next };
        if says_something(line) {
            next = Some(*line);
            if !is_text && !suspect.guesses().is_empty() {
                suspects.push(suspect);
            }
        }
    }
    suspects.reverse();
    suspects
}

fn indent_of(line: &str) -> usize {
    line.chars().take_while(|c| c.is_whitespace()).count()
}

/// Whether the lines that follow are text: `command: |`.
fn opens_block_scalar(line: &str) -> bool {
    let mut words = line.split(" #").next().unwrap_or(line).split_whitespace().rev();
    let is_header = words.next().is_some_and(|word| {
        word.starts_with(['|', '>']) && word[1..].chars().all(|c| c.is_ascii_digit() || matches!(c, '+' | '-'))
    });
    is_header && words.next().is_some_and(|word| word.ends_with(':') || word == "-")
}

impl Suspect<'_> {
    /// From 1.
    const fn line_number(&self) -> u64 {
        self.index as u64 + 1
    }

    /// Possible corrections of the line, each with a description of the error.
    fn guesses(&self) -> Vec<(String, String)> {
        let line = self.line;
        let mut guesses = Vec::new();
        let content_at = line.find(|c: char| !c.is_whitespace() && c != '-').unwrap_or(line.len());
        let (lead, content) = line.split_at(content_at);
        let content = content.split(" #").next().unwrap_or(content).trim_end();
        if lead.contains('\t') {
            let mended = format!("{}{content}", lead.replace('\t', "  "));
            guesses.push((mended, "the line is indented with a tab: YAML takes only spaces".to_owned()));
        }
        if line.contains(is_blank_of_web_pages) {
            let message = super::syntax::NO_BREAK_SPACE.to_owned();
            guesses.push((line.replace(is_blank_of_web_pages, " "), message));
        }
        let opens_block = self.next.is_some_and(|next| {
            let is_item = next.trim_start().starts_with("- ");
            lead.chars().count() < indent_of(next) || (is_item && lead.chars().count() <= indent_of(next))
        });
        if is_word(content) && opens_block {
            guesses.push((format!("{lead}{content}:"), format!("`{content}` needs a colon: `{content}:`")));
        }
        if let Some((word, value)) = content.split_once(' ')
            && is_field(word)
        {
            let meant = format!("{word}: {}", value.trim_start());
            guesses.push((format!("{lead}{meant}"), format!("`{word}` needs a colon: `{meant}`")));
        }
        if let Some((word, value)) = content.split_once(':')
            && is_field(word)
            && !value.is_empty()
            && !value.starts_with(' ')
        {
            let meant = format!("{word}: {value}");
            guesses.push((format!("{lead}{meant}"), format!("`{word}:` needs a space after its colon: `{meant}`")));
        }
        guesses
    }
}

/// Blanks that are not blanks in YAML, and that a copy from a web page or a document brings along.
pub(super) const fn is_blank_of_web_pages(char: char) -> bool {
    matches!(char, '\u{a0}' | '\u{202f}' | '\u{3000}')
}

fn is_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c))
}

/// Whether some object has a field of this name.
fn is_field(word: &str) -> bool {
    static FIELDS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
        let files = prost_types::FileDescriptorSet::decode(crate::FILE_DESCRIPTOR_SET)
            .expect("invariant: the build wrote the descriptors");
        let objects = files.file.into_iter().filter(|file| file.name() == "holdfast/v1/objects.proto");
        let fields = objects.flat_map(|file| file.message_type).flat_map(|message| message.field);
        fields.map(|field| field.json_name().to_owned()).collect()
    });
    FIELDS.contains(word)
}
