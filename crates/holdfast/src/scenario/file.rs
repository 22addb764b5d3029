//! The format of scenario files: command lines with times. `fault run` runs them on a local cluster, and `sim
//! --scenario` in the simulator.
//!
//! ```yaml
//! nodes: 3
//! sets: {web: 3}
//! steps:
//! - {at: 0s, do: fault partition n1 --one-way=out --for=30s}
//! - {at: 10s, do: scale statefulset web --replicas=5}
//! rest: 10s
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::io::Read as _;
use std::path::Path;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _};
use local_cluster::shell_word;
use serde::Deserialize;
use serde_saphyr::Spanned;

use crate::args::{Cli, Verb};
use crate::commands::fault::Fault;
use crate::error::CliError;
use crate::output::duration;

const SERVERS_DEFAULT: u64 = 3;
const NODES_DEFAULT: u64 = 3;
/// The pause after the last step, if the file has none.
const REST_DEFAULT: &str = "10s";
/// A longer file is refused.
const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// A longer error is cut off.
const ERROR_CHARS_MAX: usize = 1_000;
/// A file with more steps is refused.
const STEPS_MAX: usize = 10_000;

/// A valid scenario. Before it runs, the cluster is checked for the servers, nodes and sets that it needs.
#[derive(Debug)]
pub(crate) struct Scenario {
    /// The seed of the simulator.
    pub(crate) seed: Option<u64>,
    /// How many servers and nodes there are at the beginning, at least.
    pub(crate) servers: u64,
    pub(crate) nodes: u64,
    /// The sets that are there at the beginning, and how many pods each has in the simulator.
    pub(crate) sets: BTreeMap<String, u32>,
    /// In the order of their times.
    pub(crate) steps: Vec<Step>,
    /// The pause between the end of all faults and the check. The simulator needs none: it waits until nothing changes
    /// any more.
    pub(crate) rest_ms: u64,
}

/// A command line and its time.
#[derive(Debug)]
pub(crate) struct Step {
    /// Where the file has it.
    pub(crate) place: Place,
    /// The time since the start of the scenario.
    pub(crate) at_ms: u64,
    /// The words of the command line, without the name of the program.
    pub(crate) words: Vec<String>,
    pub(crate) cli: Cli,
    /// Whether the scenario continues if the command fails.
    pub(crate) may_fail: bool,
}

impl Step {
    /// The command line as it would be typed into a shell.
    pub(crate) fn text(&self) -> String {
        self.words.iter().map(|word| shell_word(Path::new(word))).collect::<Vec<_>>().join(" ")
    }
}

/// The position of a step in its file, for errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) index: usize,
    /// Counts from 1.
    pub(crate) line: u64,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: steps[{}]", self.line, self.index)
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    seed: Option<u64>,
    #[serde(default = "servers_default")]
    servers: u64,
    #[serde(default = "nodes_default")]
    nodes: u64,
    #[serde(default)]
    sets: BTreeMap<String, u32>,
    steps: Vec<Spanned<FileStep>>,
    #[serde(default = "rest_default")]
    rest: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct FileStep {
    at: String,
    /// A command line without the binary's name.
    #[serde(rename = "do")]
    words: Words,
    #[serde(default)]
    may_fail: bool,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Words {
    Text(String),
    List(Vec<String>),
}

const fn servers_default() -> u64 {
    SERVERS_DEFAULT
}

const fn nodes_default() -> u64 {
    NODES_DEFAULT
}

fn rest_default() -> String {
    REST_DEFAULT.to_owned()
}

/// Reads a scenario, and parses every command line in it. `cluster` is the value of their `--cluster`.
pub(crate) fn load(path: &Path, cluster: &str) -> Result<Scenario, CliError> {
    let unreadable = |error: &dyn fmt::Display| CliError::refused(format!("{}: {error}", path.display()));
    let mut text = String::new();
    let file = std::fs::File::open(path).map_err(|error| unreadable(&error))?;
    file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text).map_err(|error| unreadable(&error))?;
    parse(&text, cluster).map_err(|error| unreadable(&error))
}

/// Parses a scenario. An error quotes only the beginning of a long text.
pub(crate) fn parse(text: &str, cluster: &str) -> Result<Scenario, String> {
    parse_all(text, cluster).map_err(|error| match error.char_indices().nth(ERROR_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &error[..end]),
        None => error,
    })
}

fn parse_all(text: &str, cluster: &str) -> Result<Scenario, String> {
    if FILE_BYTES_MAX < text.len() as u64 {
        return Err(format!("a scenario has at most {} KiB", FILE_BYTES_MAX / 1024));
    }
    let options = serde_saphyr::options! { with_snippet: false };
    let File { seed, servers, nodes, sets, steps, rest } =
        serde_saphyr::from_str_with_options(text, options).map_err(|error| error.to_string())?;
    if STEPS_MAX < steps.len() {
        return Err(format!("steps: a scenario has at most {STEPS_MAX} steps, not {}", steps.len()));
    }
    let rest_ms = duration::parse_ms(&rest).map_err(|error| format!("rest: {error}"))?;
    // Built once: it is most of the work for a command line.
    let mut command = Cli::command();
    let mut read: Vec<Step> = Vec::new();
    for (index, step) in steps.into_iter().enumerate() {
        let place = Place { index, line: step.referenced.line() };
        let at = step.value.at.clone();
        let next = step.value.read(place, cluster, &mut command).map_err(|error| format!("{place}: {error}"))?;
        if read.last().is_some_and(|former| next.at_ms < former.at_ms) {
            return Err(format!("{place}: at: {at} is earlier than the previous step"));
        }
        read.push(next);
    }
    Ok(Scenario { seed, servers, nodes, sets, steps: read, rest_ms })
}

impl FileStep {
    fn read(self, place: Place, cluster: &str, command: &mut clap::Command) -> Result<Step, String> {
        let at_ms = duration::parse_ms(&self.at).map_err(|error| format!("at: {error}"))?;
        let words = match self.words {
            Words::Text(text) => {
                shlex::split(&text).ok_or_else(|| format!("do: a quote or a backslash is left open in {text:?}"))?
            }
            Words::List(words) => words,
        };
        let all = ["holdfast", "--cluster", cluster].into_iter().chain(words.iter().map(String::as_str));
        let cli = command.try_get_matches_from_mut(all).and_then(|mut matches| Cli::from_arg_matches_mut(&mut matches));
        let cli = cli.map_err(|error| format!("do: {}", reason(&error)))?;
        match cli.verb {
            Verb::Up(_)
            | Verb::Down(_)
            | Verb::Recover(_)
            | Verb::Backup(crate::commands::backup::Backup::Restore { .. })
            | Verb::Launcher(_)
            | Verb::Server(_)
            | Verb::Agent(_)
            | Verb::Bench(_)
            | Verb::Sim(_)
            | Verb::Fault(Fault::Run { .. }) => {
                Err(format!("do: {:?} cannot be a step: it does not work on a running cluster", words.join(" ")))
            }
            _ => Ok(Step { place, at_ms, words, cli, may_fail: self.may_fail }),
        }
    }
}

/// The message of an error about a command line, without the usage of the command.
fn reason(error: &clap::Error) -> String {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand | ErrorKind::MissingSubcommand => {
            "expected a command".to_owned()
        }
        ErrorKind::DisplayVersion => "--version cannot be a step".to_owned(),
        _ => {
            let text = error.to_string();
            let lines = text.trim_start_matches("error: ").lines();
            lines.take_while(|line| !line.is_empty()).map(str::trim).collect::<Vec<_>>().join(" ")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

    use super::*;

    #[test]
    fn a_scenario_is_command_lines_with_times() {
        let text = "
steps:
  - at: 0s
    do: scale statefulset web --replicas=5
  - at: 1500ms
    do: [fault, partition, n1, --from, 's1,s2', --for, 2s]
    mayFail: true
rest: 3s
";
        let scenario = parse(text, "data").unwrap();
        let times: Vec<_> = scenario.steps.iter().map(|step| (step.at_ms, step.may_fail, step.place.line)).collect();
        assert_eq!(times, [(0, false, 3), (1_500, true, 5)]);
        let second = &scenario.steps[1].cli.verb;
        assert!(matches!(second, Verb::Fault(Fault::Partition(links)) if links.from == ["s1", "s2"]));
        assert_eq!((scenario.servers, scenario.nodes, scenario.rest_ms), (3, 3, 3_000));
    }

    #[test]
    fn a_scenario_that_makes_no_sense_is_refused_with_line_and_reason() {
        let many = format!("steps: [{}]", "{at: 0s, do: fault clear},".repeat(STEPS_MAX + 1));
        let long = format!("steps: []\n#{}", "x".repeat(1024 * 1024));
        let table = [
            (
                "steps: [{at: 5s, do: fault clear}, {at: 1s, do: fault clear}]",
                "line 1: steps[1]: at: 1s is earlier than",
            ),
            ("steps:\n- {at: 5s, do: fault brake n1}", "line 2: steps[0]: do: unrecognized subcommand 'brake'"),
            ("steps: [{at: soon, do: fault clear}]", "steps[0]: at: invalid duration"),
            ("steps: [{at: 0s, do: down}]", "cannot be a step"),
            ("steps: [{at: 0s, do: fault run other.yaml}]", "cannot be a step"),
            ("steps: [{at: 0s, do: ''}]", "do: expected a command"),
            ("steps: [{at: 0s, do: scale --help}]", "do: expected a command"),
            ("steps: [{at: 0s, do: \"exec web-0 -- sh -c 'echo\"}]", "a quote or a backslash is left open"),
            ("stages: []", "stages"),
            (many.as_str(), "at most 10000 steps, not 10001"),
            (long.as_str(), "at most 1024 KiB"),
        ];
        for (text, word) in table {
            let error = parse(text, "data").unwrap_err();
            assert!(error.contains(word), "{error}");
            assert!(error.lines().count() == 1, "{error}");
        }
    }

    #[test]
    fn quotes_are_heeded_as_in_a_shell() {
        let table = [
            (r#"exec web-0 -- sh -c 'echo "a  b"'"#, vec!["sh", "-c", r#"echo "a  b""#]),
            (r#"exec web-0 -- a"b c"d \' "" "\"""#, vec!["ab cd", "'", "", "\""]),
            ("exec web-0 -- echo $HOME * | cat", vec!["echo", "$HOME", "*", "|", "cat"]),
        ];
        for (line, expected) in table {
            let text = format!("steps: [{{at: 0s, do: {}}}]", serde_json::to_string(line).unwrap());
            let step = parse(&text, "data").unwrap().steps.remove(0);
            assert_eq!(step.words[3..], expected, "{line}");
            assert_eq!(shlex::split(&step.text()).unwrap(), step.words);
        }
    }

    /// Every run has the same cases.
    fn runner(cases: u32) -> TestRunner {
        let config = Config { cases, failure_persistence: None, ..Config::default() };
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha))
    }

    /// The words of a command in a container, and how a file has them.
    fn command() -> impl Strategy<Value = (Vec<String>, bool)> {
        (prop::collection::vec("[ a-c'\"\\\\#$é\n{}\\[\\]:,&*!|>%@`-]{0,8}", 1..4), any::<bool>())
    }

    #[test]
    fn a_valid_scenario_comes_back_unchanged() {
        let step = (0_u64..100_000, command(), any::<bool>());
        let scenario = (prop::collection::vec(step, 0..5), 1_u64..9, 0_u64..200, 0_u64..1_000_000);
        let outcome = runner(64).run(&scenario, |(mut steps, servers, nodes, rest_ms)| {
            steps.sort_by_key(|step| step.0);
            let lines = steps.iter().map(|(at_ms, (words, is_list), may_fail)| {
                let words: Vec<&str> = ["exec", "web-0", "--"].into_iter().chain(words.iter().map(String::as_str)).collect();
                let words = if *is_list { serde_json::json!(words) } else { serde_json::json!(shlex::try_join(words).unwrap()) };
                serde_json::json!({"at": format!("{at_ms}ms"), "do": words, "mayFail": may_fail})
            });
            let lines: Vec<_> = lines.collect();
            let file = serde_json::json!({
                "servers": servers, "nodes": nodes, "rest": format!("{rest_ms}ms"), "steps": lines, "sets": {"web": nodes},
            });
            let read = parse(&file.to_string(), "data").map_err(TestCaseError::fail)?;
            prop_assert_eq!((read.servers, read.nodes, read.rest_ms), (servers, nodes, rest_ms));
            prop_assert_eq!(read.sets, BTreeMap::from([("web".to_owned(), u32::try_from(nodes).unwrap())]));
            let read: Vec<_> = read
                .steps
                .into_iter()
                .map(|mut step| (step.at_ms, step.words.split_off(3), step.may_fail))
                .collect();
            let expected: Vec<_> = steps.into_iter().map(|(at_ms, (words, _), may_fail)| (at_ms, words, may_fail)).collect();
            prop_assert_eq!(read, expected);
            Ok(())
        });
        outcome.unwrap();
    }

    /// Pieces of scenarios, between tildes.
    const PIECES: &str = "steps:~steps: [~- {at: 0s, do: ~at: ~do: ~fault ~partition n1 ~scale sts web ~--replicas=~\
        sets: {web: ~rest: ~servers: ~99999999999999999999~-1~0~1e9~1h~ms~&a ~*a ~<<: ~!!binary ~|\n~'~\"~\\~{~}~[~]~,~:~\n~  ~\
        - ~#~\0~\u{1b}[2J~é~\t";

    #[test]
    fn any_text_is_read_or_refused_within_bounds() {
        const PATIENCE: Duration = Duration::from_secs(120);
        let pieces: Vec<&str> = PIECES.split('~').collect();
        let pieces = prop::sample::select(pieces);
        let texts = prop::collection::vec(pieces, 0..40).prop_map(|pieces| pieces.concat());
        let began = Instant::now();
        runner(500)
            .run(&texts, |text| {
                if let Err(error) = parse(&text, "data") {
                    prop_assert!(!error.is_empty() && error.chars().count() <= ERROR_CHARS_MAX + 1);
                }
                Ok(())
            })
            .unwrap();
        // Each of these would need more than the machine has if it were carried out as it is written.
        let doubled: String = (0..60).map(|n| format!("&a{} [*a{n}, *a{n}], ", n + 1)).collect();
        for text in [
            format!("steps: [{{at: 0s, do: [&a0 [x], {doubled}]}}]"),
            format!("steps: {}", "[".repeat(500_000)),
            format!("steps: [{{at: 0s, do: [{}]}}]", "'a',".repeat(50_000)),
            format!("steps: [{{at: 0s, do: \"cordon {}\"}}]", "n1 ".repeat(50_000)),
            format!("steps: [{{at: {}s, do: fault clear}}]", "9".repeat(900_000)),
        ] {
            let outcome = parse(&text, "data");
            assert!(outcome.is_err() || text.contains("cordon"), "{:.60}", text);
        }
        assert!(began.elapsed() < PATIENCE, "it took {:?}", began.elapsed());
    }
}
