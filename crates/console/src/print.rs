//! Writes to the terminal: data to stdout, everything else to stderr. No other module writes there.
//!
//! Names, messages and annotations come from users, pods and images. They must not control the terminal, nor look like a
//! line of this program. So every function that takes text writes each line with its control characters [visible]. Only
//! [`data`] and [`error_data`] pass bytes on as they are: for programs that read them, and for the output of containers.
//!
//! A verb that handles secrets sets a [filter](set_filter), which sees all output.

use std::cell::{Cell, RefCell};
use std::io::{self, Write as _};
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use tokio::sync::oneshot;

use crate::error::CliError;

/// The mark at the start of recorded output whose beginning was dropped.
pub const CUT: char = '…';

/// The gap between two columns.
const GAP: usize = 3;
/// How many names a sentence lists.
const NAMES_MAX: usize = 5;
/// A longer line goes through the filter in parts.
const LINE_BYTES_MAX: usize = 4 << 20;
/// The text of an empty cell.
pub const NONE: &str = "<none>";

static IS_CLOSED: AtomicBool = AtomicBool::new(false);
static FAILURE: OnceLock<String> = OnceLock::new();
static FILTER: OnceLock<fn(&str) -> String> = OnceLock::new();

tokio::task_local! {
    static IS_SILENT: ();
    static RECORD: Record;
}

/// The end of what a command has written to both streams.
struct Record {
    bytes: RefCell<Vec<u8>>,
    bytes_max: usize,
    is_cut: Cell<bool>,
    is_shown: bool,
    /// For each stream, the beginning of a line that waits for its end, because a secret may arrive in two parts.
    unfinished: RefCell<[Vec<u8>; 2]>,
}

#[derive(Clone, Copy)]
enum Stream {
    Output,
    Errors,
}

/// Passes all further output through a function. Records keep the original. The first call counts.
pub fn set_filter(filter: fn(&str) -> String) {
    FILTER.get_or_init(|| filter);
}

fn filtered(bytes: &[u8]) -> Vec<u8> {
    let Some(filter) = FILTER.get() else { return bytes.to_vec() };
    bytes.utf8_chunks().flat_map(|chunk| [filter(chunk.valid()).as_bytes(), chunk.invalid()].concat()).collect()
}

/// Adds bytes to an unfinished line, and takes out the whole lines.
fn whole_lines(unfinished: &mut Vec<u8>, bytes: &[u8]) -> Vec<u8> {
    let end = bytes.iter().rposition(|byte| b"\n\r".contains(byte)).map_or(0, |at| unfinished.len() + at + 1);
    unfinished.extend(bytes);
    let rest = if unfinished.len() - end > LINE_BYTES_MAX { Vec::new() } else { unfinished.split_off(end) };
    std::mem::replace(unfinished, rest)
}

impl Stream {
    fn show(self, bytes: &[u8]) {
        if FILTER.get().is_none() {
            return self.write(bytes);
        }
        let lines = RECORD.try_with(|record| whole_lines(&mut record.unfinished.borrow_mut()[self as usize], bytes));
        self.write(&filtered(lines.as_deref().unwrap_or(bytes)));
    }

    fn write(self, bytes: &[u8]) {
        if matches!(self, Self::Errors) {
            // If stderr cannot be written to, there is no way to report that.
            let _ = io::stderr().lock().write_all(bytes);
            return;
        }
        let mut stdout = io::stdout().lock();
        // A closed pipe is not an error: the reader wants no more. Endless verbs stop when `is_closed` says so.
        if let Err(error) = stdout.write_all(bytes).and_then(|()| stdout.flush()) {
            IS_CLOSED.store(true, Ordering::Relaxed);
            if error.kind() != io::ErrorKind::BrokenPipe {
                FAILURE.get_or_init(|| error.to_string());
            }
        }
    }
}

/// Carries out a command, and also returns the end of its output, with a mark if that is not all.
pub async fn recording<T>(command: impl Future<Output = T>, bytes_max: usize, is_shown: bool) -> (T, String) {
    let text = |record: &Record| {
        for (stream, rest) in [Stream::Output, Stream::Errors].into_iter().zip(record.unfinished.take()) {
            if !rest.is_empty() {
                stream.write(&filtered(&rest));
            }
        }
        let mark = record.is_cut.get().then_some(CUT);
        mark.into_iter().chain(String::from_utf8_lossy(&record.bytes.borrow()).chars()).collect()
    };
    let recorded = async { (command.await, RECORD.with(text)) };
    RECORD
        .scope(
            Record {
                bytes: RefCell::default(),
                bytes_max,
                is_cut: Cell::new(false),
                is_shown,
                unfinished: RefCell::default(),
            },
            recorded,
        )
        .await
}

/// Adds bytes to the record, if there is one. Returns whether they are to be shown.
fn record(bytes: &[u8]) -> bool {
    let add = |record: &Record| {
        let mut kept = record.bytes.borrow_mut();
        kept.extend(bytes);
        let surplus = kept.len().saturating_sub(record.bytes_max);
        kept.drain(..surplus);
        record.is_cut.update(|is_cut| is_cut || surplus > 0);
        record.is_shown
    };
    RECORD.try_with(add).unwrap_or(true)
}

/// Carries out a command for its outcome alone, and drops what it writes to standard output.
pub async fn silently<T>(command: impl Future<Output = T>) -> T {
    IS_SILENT.scope((), command).await
}

/// Writes data, as it is.
pub fn data(bytes: &[u8]) {
    if IS_SILENT.try_with(|()| ()).is_err() && record(bytes) {
        Stream::Output.show(bytes);
    }
}

/// Writes data past the filter, for a caller that has hidden the secrets in it.
pub fn unfiltered_data(bytes: &[u8]) {
    if IS_SILENT.try_with(|()| ()).is_err() && record(bytes) {
        Stream::Output.write(bytes);
    }
}

/// Why the output is incomplete, if writing failed for another reason than a closed pipe.
pub fn failure() -> Option<&'static str> {
    FAILURE.get().map(String::as_str)
}

/// Writes exactly one line.
pub fn line(text: impl AsRef<str>) {
    data(format!("{}\n", visible(text.as_ref())).as_bytes());
}

/// Writes a text of several lines, such as a document in YAML.
pub fn lines(text: &str) {
    let lines = text.lines().map(|line| visible(line) + "\n");
    data(lines.collect::<String>().as_bytes());
}

/// Writes a sentence; on a terminal, folded between words into lines that fit.
pub fn sentence(text: &str) {
    data((fold(&visible(text), columns(io::stdout())) + "\n").as_bytes());
}

/// The width of the terminal on standard output. Other outputs have no limit.
pub fn width() -> usize {
    columns(io::stdout())
}

/// The width of a terminal. Other outputs have no limit.
fn columns(output: impl AsFd) -> usize {
    let size = rustix::termios::tcgetwinsize(output).map_or(0, |size| usize::from(size.ws_col));
    if size == 0 { usize::MAX } else { size }
}

/// Lines of at most so many columns, if no word is longer; all but the first are indented further.
fn fold(text: &str, columns: usize) -> String {
    let text = text.trim_end();
    let indent = text.len() - text.trim_start().len() + 2;
    let (mut folded, mut column) = (String::new(), 0);
    for (at, word) in text.split(' ').enumerate() {
        let width = word.chars().count();
        if at != 0 && columns < column + 1 + width {
            folded.push_str(&format!("\n{:indent$}", ""));
            column = indent;
        } else if at != 0 {
            folded.push(' ');
            column += 1;
        }
        folded.push_str(word);
        column += width;
    }
    folded
}

/// A text with its control characters written as in Rust: they could move the cursor, begin a line, or hide the text
/// beside them. Tabs stay.
fn visible(text: &str) -> String {
    let mut visible = String::with_capacity(text.len());
    for char in text.chars() {
        if is_control(char) { visible.extend(char.escape_default()) } else { visible.push(char) }
    }
    visible
}

/// Whether a character changes how others are shown. Some terminals also interpret those of Unicode that end lines, or
/// that change the direction of writing, and so the order in which words appear.
fn is_control(char: char) -> bool {
    const LINE_ENDS: [char; 2] = ['\u{2028}', '\u{2029}'];
    const DIRECTIONS: [char; 3] = ['\u{61c}', '\u{200e}', '\u{200f}'];
    char.is_control() && char != '\t'
        || LINE_ENDS.contains(&char)
        || DIRECTIONS.contains(&char)
        || ('\u{202a}'..='\u{202e}').contains(&char)
        || ('\u{2066}'..='\u{2069}').contains(&char)
}

/// The first of these names, and how many others there are.
pub fn some_names<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    let names: Vec<T> = names.into_iter().collect();
    let (listed, others) = names.split_at(names.len().min(NAMES_MAX));
    let listed = listed.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    if others.is_empty() { listed } else { format!("{listed} and {} more", others.len()) }
}

/// A heading and its lines; nothing if there are none.
pub fn section(heading: &str, lines: impl Iterator<Item = String>) {
    let lines: Vec<String> = lines.collect();
    if !lines.is_empty() {
        line(heading);
        lines.iter().for_each(|line| sentence(&format!("  {line}")));
    }
}

/// Waits until standard output is a pipe that nothing reads any more. Writing shows that, too, but there may be nothing to
/// write for a long time.
pub async fn until_closed() {
    let (closed, is_closed) = oneshot::channel();
    std::thread::spawn(move || {
        let stdout = io::stdout();
        // Errors alone are reported if nothing is asked for.
        let mut polled = [PollFd::new(&stdout, PollFlags::empty())];
        while poll(&mut polled, None) == Err(Errno::INTR) {}
        closed.send(())
    });
    // The thread always sends.
    let _ = is_closed.await;
}

/// Whether standard output is closed.
pub fn is_closed() -> bool {
    IS_CLOSED.load(Ordering::Relaxed)
}

/// Writes a sentence to stderr, for progress and warnings; on a terminal, folded between words into lines that fit.
pub fn note(text: impl AsRef<str>) {
    let text = fold(&visible(text.as_ref()), columns(io::stderr()));
    error_data((text + "\n").as_bytes());
}

/// Replaces the last line of the terminal on stderr. The text is cut at its edge, because only one line can be replaced.
pub fn status_line(text: &str) {
    let text = FILTER.get().map_or_else(|| text.to_owned(), |filter| filter(text));
    let text: String = visible(&text).chars().take(columns(io::stderr()) - 1).collect();
    let line = format!("\r\x1b[K{text}");
    if record(line.as_bytes()) {
        Stream::Errors.write(line.as_bytes());
    }
}

/// Writes each text to stderr as a warning.
pub fn warnings(texts: &[String]) {
    texts.iter().for_each(|text| note(format!("warning: {text}")));
}

/// Writes to stderr, as it is.
pub fn error_data(bytes: &[u8]) {
    if record(bytes) {
        Stream::Errors.show(bytes);
    }
}

/// Writes an error with its details and its hint.
pub fn error(error: &CliError) {
    if !error.message.is_empty() {
        note(format!("error: {}", error.message));
    }
    error.details.iter().for_each(|detail| note(format!("  {detail}")));
    if let Some(hint) = &error.hint {
        command(format!("hint: {hint}"));
    }
}

/// Writes a line with a command to stderr. It stays in one piece, so that it can be copied.
pub fn command(text: impl AsRef<str>) {
    error_data((visible(text.as_ref()) + "\n").as_bytes());
}

/// A table: a header in capitals, columns as wide as they must be.
#[derive(Clone, Debug, Default)]
pub struct Table {
    header: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl Table {
    /// A table without rows.
    pub fn new<S: Into<String>>(header: impl IntoIterator<Item = S>) -> Self {
        Self { header: header.into_iter().map(|name| visible(&name.into())).collect(), rows: Vec::new() }
    }

    /// Adds a row; nothing shows as `<none>`.
    pub fn row(&mut self, cells: Vec<String>) {
        let or_none = |cell: String| if cell.is_empty() { NONE.to_owned() } else { visible(&cell) };
        self.rows.push(cells.into_iter().map(or_none).collect());
    }

    /// How wide each column is, at least as wide as it was.
    pub fn widths(&self, at_least: &[usize]) -> Vec<usize> {
        let mut widths: Vec<usize> = at_least.to_vec();
        for row in std::iter::once(&self.header).chain(&self.rows) {
            widths.resize(widths.len().max(row.len()), 0);
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell.chars().count().max(*width);
            }
        }
        widths
    }

    /// The table as text.
    pub fn render(&self, widths: &[usize], has_header: bool) -> String {
        let mut text = String::new();
        for row in has_header.then_some(&self.header).into_iter().chain(&self.rows) {
            let start = text.len();
            for (cell, &width) in row.iter().zip(widths) {
                text.push_str(cell);
                text.extend(std::iter::repeat_n(' ', width + GAP - cell.chars().count()));
            }
            text.truncate(start + text[start..].trim_end().len());
            text.push('\n');
        }
        text
    }

    /// Writes the table, header and all.
    pub fn print(&self) {
        data(self.render(&self.widths(&[]), true).as_bytes());
    }
}

/// The text with its first letter in upper case.
pub fn capitalised(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentences_are_folded_between_words_and_else_left_as_they_are() {
        assert_eq!(fold("  one two   three", 80), "  one two   three");
        assert_eq!(fold("  one two three four", 11), "  one two\n    three\n    four");
        assert_eq!(fold("incomprehensible word", 5), "incomprehensible\n  word");
    }

    #[test]
    fn control_characters_are_shown_and_not_obeyed() {
        for (text, expected) in [
            ("a\u{1b}[2Jb\nc é", "a\\u{1b}[2Jb\\nc é"),
            ("a\rb\u{7f}\u{9b}2K\tc", "a\\rb\\u{7f}\\u{9b}2K\tc"),
            ("safe\u{202e}txt.exe\u{2028}", "safe\\u{202e}txt.exe\\u{2028}"),
        ] {
            assert_eq!(visible(text), expected);
        }
        let mut table = Table::new(["NAME"]);
        table.row(vec!["a\nb".into()]);
        assert_eq!(table.render(&table.widths(&[]), true), "NAME\na\\nb\n");
    }

    #[test]
    fn the_filter_gets_whole_lines() {
        let mut unfinished = Vec::new();
        let lines = ["a\nsword", "fi", "sh\nb"].map(|part| whole_lines(&mut unfinished, part.as_bytes()));
        assert_eq!(lines, ["a\n", "", "swordfish\n"].map(str::as_bytes));
        assert_eq!(whole_lines(&mut unfinished, &vec![b'c'; LINE_BYTES_MAX]).len(), LINE_BYTES_MAX + 1);
    }

    #[test]
    fn a_sentence_lists_some_names_and_counts_the_others() {
        assert_eq!(some_names(["a", "b"]), "a, b");
        assert_eq!(some_names(["a", "b", "c", "d", "e", "f", "g"]), "a, b, c, d, e and 2 more");
    }

    #[test]
    fn a_table_is_as_wide_as_it_must_be() {
        let mut table = Table::new(["NAME", "AGE"]);
        table.row(vec!["web-0".into(), "3s".into()]);
        table.row(vec!["a".into(), String::new()]);
        assert_eq!(table.render(&table.widths(&[]), true), "NAME    AGE\nweb-0   3s\na       <none>\n");
    }
}
