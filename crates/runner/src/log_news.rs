//! Decides whether new log lines show progress, or only repeat earlier ones.

use std::collections::{HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

/// Once a log has this many different lines, each further line counts as new.
const LINES_MAX: usize = 10_000;
const LAST_LINES: usize = 5;
const LINE_CHARS_MAX: usize = 300;
/// A number after one of these words changes with each retry, so it does not indicate progress.
const WORDS_OF_TRIES: [&str; 7] = ["retry", "retries", "attempt", "attempts", "connection", "id", "port"];
/// A number with more characters is taken for a timestamp.
const COUNT_CHARS_MAX: usize = 9;
/// PostgreSQL logs each failed statement of a ready-made client. The changing values in these statements do not indicate progress.
const STATEMENTS_OF_LOADS: [&str; 3] = ["INTO \"holdfast_", "UPDATE \"holdfast_", "FROM \"holdfast_"];

/// The recent output of one run of a container.
#[derive(Debug, Default)]
pub(crate) struct LogNews {
    seen: HashSet<u64>,
    /// When the container last printed a line that it had not printed before.
    pub(crate) at_ms: u64,
    pub(crate) last_lines: VecDeque<String>,
}

impl LogNews {
    pub(crate) fn add(&mut self, line: &str, now_ms: u64) {
        let line = consistency::shorten(line, LINE_CHARS_MAX);
        if self.seen.len() >= LINES_MAX || self.seen.insert(gist(&line)) {
            self.at_ms = now_ms;
        }
        if self.last_lines.len() == LAST_LINES {
            self.last_lines.pop_front();
        }
        self.last_lines.push_back(line);
    }
}

/// Hashes the words and the counters in a line, ignoring timestamps, addresses and process IDs.
fn gist(line: &str) -> u64 {
    let line = STATEMENTS_OF_LOADS.iter().find_map(|words| line.split_once(words)).map_or(line, |(start, _)| start);
    let is_count = |word: &str| {
        let number = word.trim_end_matches(|char: char| !char.is_ascii_digit());
        number.len() <= COUNT_CHARS_MAX && number.parse::<f64>().is_ok()
    };
    // Python and Log4j write a comma before the milliseconds of a time.
    let words = line.split([' ', '\t', '=', '"']).flat_map(|word| {
        let is_time = word.matches(':').count() == 2 && word.starts_with(|first: char| first.is_ascii_digit());
        word.split(move |char| char == ',' && !is_time)
    });
    // In `[3/30]`, the first number is a count, but in `[71]` it names a process.
    let words = words.flat_map(|word| {
        let word = if word.contains('/') { word.trim_start_matches(['[', '(']) } else { word };
        word.split('/').map(|part| part.trim_start_matches(':'))
    });
    let mut hasher = DefaultHasher::new();
    let mut counts_tries = false;
    let mut words = words.filter(|word| !word.is_empty()).peekable();
    while let Some(word) = words.next() {
        // MySQL writes the number of the connection before the level.
        let is_of_connection = words.peek().is_some_and(|next| ["[Note]", "[Warning]", "[ERROR]"].contains(next));
        if !word.contains(char::is_numeric) {
            let name = word.trim_end_matches(':').to_lowercase();
            counts_tries = WORDS_OF_TRIES.iter().any(|end| name.ends_with(end));
        } else if counts_tries || is_of_connection || !(is_count(word) || is_file_name(word)) {
            continue;
        }
        word.hash(&mut hasher);
    }
    hasher.finish()
}

/// Whether a word looks like a file name, such as `wal-00003.log`.
fn is_file_name(word: &str) -> bool {
    let is_extension = |text: &str| (2..=4).contains(&text.len()) && text.chars().all(|char| char.is_ascii_lowercase());
    word.split_once('.').is_some_and(|(_, extension)| is_extension(extension))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_timestamp_alone_is_not_progress() {
        for (first, second, is_news) in [
            ("loading the index", "loading the data", true),
            ("replayed 10%", "replayed 11%", true),
            ("20:16:39 373 [Warning] Aborted connection 373", "20:16:40 374 [Warning] Aborted connection 374", false),
            ("2026-01-04 20:01:28,196 INFO: waiting", "2026-01-04 20:01:38,205 INFO: waiting", false),
            ("segment=3/90", "segment=4/90", true),
            ("replaying [3/30]", "replaying [4/30]", true),
            ("replaying (3/30)", "replaying (4/30)", true),
            ("replaying /data/wal-00003.log", "replaying /data/wal-00004.log", true),
            ("[10/Jan/2027:10:00:01] waiting, retry (1/9)", "[10/Jan/2027:10:00:02] waiting, retry (2/9)", false),
            (r#"{"done":3}"#, r#"{"done":4}"#, true),
            ("10:00:01.5 [71] no peer at 10.0.0.1:4001", "10:00:02.7 [72] no peer at 10.0.0.1:4002", false),
            ("Aborted connection 7, retry 1/9", "Aborted connection 8, retry 2/9", false),
            (
                r#"STATEMENT:  INSERT INTO "holdfast_w_17" (k, v) VALUES (41, '41') ON CONFLICT (k) DO UPDATE SET v = "holdfast_w_17".v || ',41'"#,
                r#"STATEMENT:  INSERT INTO "holdfast_w_17" (k, v) VALUES (42, '42') ON CONFLICT (k) DO UPDATE SET v = "holdfast_w_17".v || ',42'"#,
                false,
            ),
            ("ts=1700000001.5 waiting", "ts=1700000002.5 waiting", false),
        ] {
            let mut news = LogNews::default();
            news.add(first, 1);
            news.add(second, 2);
            assert_eq!(news.at_ms == 2, is_news, "{second}");
        }
    }
}
