//! The `.helmignore` of a chart, read as Helm 3 and 4 read it. It differs from `.gitignore`: there is no `**`, and `!PATTERN` is no
//! exception, but ignores everything that does not match.

use std::fs::File;
use std::io::{self, Read as _};
use std::ops::RangeInclusive;
use std::path::Path;

use anyhow::{Context as _, ensure};

pub const FILE_NAME: &str = ".helmignore";
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Helm adds this rule to those of the file.
const DEFAULT_RULE: &str = "templates/.?*";

/// The files of a chart that Helm does not read. The files of subcharts follow the rules of the top chart alone.
#[derive(Debug, Default)]
pub struct Helmignore(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    pattern: Vec<Token>,
    is_negated: bool,
    is_for_dirs: bool,
    /// Whether the pattern is for the whole path, and not for its last name.
    is_for_path: bool,
}

/// A part of a pattern, in the syntax of Go's `filepath.Match`.
#[derive(Debug)]
enum Token {
    Star,
    Class { ranges: Vec<RangeInclusive<char>>, is_negated: bool },
}

impl Helmignore {
    /// Fails where Helm rejects the chart: if the file cannot be read, or has an invalid pattern.
    pub fn of_chart(dir: &Path) -> anyhow::Result<Self> {
        let mut bytes = Vec::new();
        match File::open(dir.join(FILE_NAME)).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            read => ensure!(read.context(FILE_NAME)? as u64 <= FILE_BYTES_MAX, "{FILE_NAME} has more than 1 MiB"),
        }
        Self::parse(&String::from_utf8_lossy(&bytes))
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let lines = text.strip_prefix('\u{feff}').unwrap_or(text).lines().map(str::trim).chain([DEFAULT_RULE]);
        let rules = lines.zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        let rule = |(line, number): (&str, u32)| {
            Rule::parse(line).with_context(|| format!("{FILE_NAME}:{number}: Helm rejects the pattern {line:?}"))
        };
        rules.map(rule).collect::<Result<_, _>>().map(Self)
    }

    /// Whether Helm skips a path, or a directory above it. `path` is relative to the chart.
    pub fn ignores(&self, path: &Path, is_dir: bool) -> bool {
        let mut paths = path.ancestors().filter(|one| !one.as_os_str().is_empty());
        paths.any(|one| self.0.iter().any(|rule| rule.ignores(one, is_dir || one != path)))
    }
}

impl Rule {
    fn parse(line: &str) -> Option<Self> {
        if line.contains("**") {
            return None;
        }
        let glob = line.strip_prefix('!').unwrap_or(line);
        let glob = glob.strip_suffix('/').unwrap_or(glob);
        Some(Self {
            pattern: tokens(glob.strip_prefix('/').unwrap_or(glob))?,
            is_negated: line.starts_with('!'),
            is_for_dirs: line.ends_with('/'),
            is_for_path: glob.contains('/'),
        })
    }

    fn ignores(&self, path: &Path, is_dir: bool) -> bool {
        let name = if self.is_for_path { path.as_os_str() } else { path.file_name().unwrap_or_default() };
        let is_match = (is_dir || !self.is_for_dirs) && matches(&self.pattern, &name.to_string_lossy());
        is_match != self.is_negated
    }
}

fn tokens(glob: &str) -> Option<Vec<Token>> {
    #[expect(clippy::single_range_in_vec_init, reason = "a class is a list of ranges")]
    let single = |one: char, is_negated| Token::Class { ranges: vec![one..=one], is_negated };
    let mut tokens = Vec::new();
    let mut rest = glob.chars().peekable();
    while let Some(character) = rest.next() {
        tokens.push(match character {
            '*' => Token::Star,
            '?' => single('/', true),
            '\\' => single(rest.next()?, false),
            '[' => {
                let is_negated = rest.next_if_eq(&'^').is_some();
                let mut ranges = Vec::new();
                while ranges.is_empty() || rest.next_if_eq(&']').is_none() {
                    let first = class_member(&mut rest)?;
                    let last = if rest.next_if_eq(&'-').is_some() { class_member(&mut rest)? } else { first };
                    ranges.push(first..=last);
                }
                Token::Class { ranges, is_negated }
            }
            other => single(other, false),
        });
    }
    Some(tokens)
}

fn class_member(rest: &mut impl Iterator<Item = char>) -> Option<char> {
    match rest.next()? {
        '-' | ']' => None,
        '\\' => rest.next(),
        other => Some(other),
    }
}

fn matches(pattern: &[Token], name: &str) -> bool {
    let name: Vec<char> = name.chars().collect();
    // For each length, whether the tokens so far match that beginning of the name.
    let mut reached = vec![false; name.len() + 1];
    reached[0] = true;
    for token in pattern {
        let mut next = vec![matches!(token, Token::Star) && reached[0]];
        for (at, character) in name.iter().enumerate() {
            next.push(match token {
                Token::Star => reached[at + 1] || next[at] && *character != '/',
                Token::Class { ranges, is_negated } => {
                    reached[at] && ranges.iter().any(|range| range.contains(character)) != *is_negated
                }
            });
        }
        reached = next;
    }
    reached[name.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_helm() {
        for (text, path, expected) in [
            ("*.key", "certs/tls.key", true),
            ("*.key", "tls-key", false),
            ("key", "tls.key", false),
            ("# a\n\n values-?.yaml \r\n", "values-a.yaml", true),
            ("\u{feff}private.txt\r\n", "private.txt", true),
            ("/prod.yaml", "prod.yaml", true),
            ("/prod.yaml", "templates/prod.yaml", false),
            ("ci/*.yaml", "ci/a.yaml", true),
            ("ci/*.yaml", "ci/a/b.yaml", false),
            ("secrets/", "secrets", false),
            ("secrets/", "a/secrets/word", true),
            ("[a-c].[^x]", "b.y", true),
            ("[a-c].[^x]", "b.x", false),
            ("[z-a]", "b", false),
            (r"\*", "a", false),
            ("*.md\n!README.md", "README.md", true),
            ("!*.yaml", "values.yaml", false),
            ("!*.yaml", "templates/all.yaml", true),
            ("", "templates/.draft", true),
            ("", "templates/tests/.draft", false),
        ] {
            assert_eq!(Helmignore::parse(text).unwrap().ignores(path.as_ref(), false), expected, "{text}: {path}");
        }
    }

    #[test]
    fn an_invalid_pattern_is_rejected_with_its_line() {
        for pattern in ["ci/**", "[", "[]a]", "[a-]", "ci\\"] {
            let error = Helmignore::parse(&format!("a\n{pattern}")).unwrap_err().to_string();
            assert!(error.starts_with(".helmignore:2: "), "{error}");
        }
    }
}
