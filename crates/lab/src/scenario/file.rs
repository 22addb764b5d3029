//! The format of scenario files, which docs/reference/scenarios.md describes. `fault run` runs them on a local cluster, and `sim
//! --scenario` in the simulator.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::path::Path;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _};
use cli::output::duration;
use cli::past::source::Source;
use cli::selectors::{self, Selector, Sight, Sort};
use local_cluster::shell_word;
use serde::Deserialize;
use serde_saphyr::Spanned;

use super::command::StepCommand;
use super::condition::Asked;
use super::expectation::{Expectation, FileExpectation};
use super::load::{FileLoad, LOADS_MAX, Load};
use super::source::{FILE_BYTES_MAX, Values};

const SERVERS_DEFAULT: u64 = 3;
const NODES_DEFAULT: u64 = 3;
/// The pause after the last step, if the file has none.
const REST_MS_DEFAULT: u64 = 10_000;
/// How long a step waits for its `when`, unless it says otherwise.
const WITHIN_MS_DEFAULT: u64 = 30_000;
/// A longer error is cut off.
const ERROR_CHARS_MAX: usize = 1_000;
/// A file with more steps is refused.
const STEPS_MAX: usize = 10_000;
/// The same for expectations, with those of the steady state.
const EXPECTATIONS_MAX: usize = 1_000;

/// A valid scenario. Before it runs, the cluster is checked for the servers, nodes and sets that it needs.
#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) about: String,
    /// The seed of the simulator, and of `any`.
    pub(crate) seed: Option<u64>,
    /// How many servers and nodes there are at the beginning, at least.
    pub(crate) servers: u64,
    pub(crate) nodes: u64,
    /// Whether a cluster is made for the run, unless the user names one.
    pub(crate) has_own_cluster: bool,
    /// The sets that are there at the beginning, and how many pods each has in the simulator.
    pub(crate) sets: BTreeMap<String, u32>,
    /// The manifests that are applied first: files, examples and objects.
    pub(crate) apply: Vec<serde_json::Value>,
    /// The parameters that are resolved once, before the first step.
    pub(crate) picks: Vec<(String, Selector)>,
    pub(crate) loads: Vec<Load>,
    /// In the order in which they are executed.
    pub(crate) steps: Vec<Step>,
    /// With those of the steady state.
    pub(crate) expectations: Vec<Expectation>,
    /// The pause between the end of all faults and the check.
    pub(crate) rest_ms: u64,
    /// The seeds that the simulator runs, and how often a real cluster does.
    pub(crate) seeds: Option<RangeInclusive<u64>>,
    pub(crate) times: u32,
}

/// A command line, and when it begins: after the step before it has ended, and all of its own conditions are true.
#[derive(Debug)]
pub(crate) struct Step {
    /// Where the file has it.
    pub(crate) place: Place,
    /// By which expectations refer to it.
    pub(crate) name: Option<String>,
    /// The time since the start of the scenario.
    pub(crate) at_ms: Option<u64>,
    /// The time since the end of the step before.
    pub(crate) after_ms: u64,
    /// Conditions that are waited for one after another, all within `within_ms`.
    pub(crate) when: Vec<Asked>,
    pub(crate) within_ms: u64,
    /// The words of the command line, without the name of the program.
    pub(crate) words: Vec<String>,
    pub(crate) command: StepCommand,
    /// Whether the scenario continues if the command fails.
    pub(crate) may_fail: bool,
}

impl Scenario {
    /// Resolves `pick`. Several names have commas between them.
    pub(crate) fn pick(&self, sight: &mut Sight) -> Result<BTreeMap<String, String>, String> {
        let resolve = |(name, selector): &(String, Selector)| {
            let found = sight.resolve(selector).map_err(|error| format!("pick: {name}: {error}"))?;
            Ok((name.clone(), found.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")))
        };
        self.picks.iter().map(resolve).collect()
    }
}

impl Step {
    /// The command line as it would be typed into a shell.
    pub(crate) fn text(&self) -> String {
        self.words.iter().map(|word| shell_word(Path::new(word))).collect::<Vec<_>>().join(" ")
    }

    /// The seed for its selectors in one of its repetitions.
    pub(crate) const fn seed(index: usize, round: u32, seed: u64) -> u64 {
        seed.wrapping_mul(1_000_003).wrapping_add(index as u64 * 100_003 + round as u64 * 11)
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
    #[serde(default)]
    about: String,
    seed: Option<u64>,
    servers: Option<u64>,
    nodes: Option<u64>,
    cluster: Option<FileCluster>,
    #[serde(default)]
    sets: BTreeMap<String, u32>,
    #[serde(default)]
    apply: Vec<serde_json::Value>,
    #[serde(default)]
    with: BTreeMap<String, String>,
    #[serde(default)]
    pick: BTreeMap<String, String>,
    #[serde(default)]
    load: Vec<Spanned<FileLoad>>,
    #[serde(default)]
    steady: Vec<Spanned<String>>,
    steps: Vec<Spanned<FileStep>>,
    #[serde(default)]
    expect: Vec<Spanned<FileExpectation>>,
    rest: Option<String>,
    #[serde(default)]
    repeat: FileRepeat,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FileCluster {
    servers: Option<u64>,
    nodes: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct FileRepeat {
    seeds: Option<String>,
    times: Option<std::num::NonZeroU32>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct FileStep {
    name: Option<String>,
    at: Option<String>,
    after: Option<String>,
    /// One condition, or a list of them.
    when: Option<Words>,
    within: Option<String>,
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

/// Reads the texts in the fields of a scenario.
pub(super) struct Reader<'a> {
    values: Values,
    /// The value of `--cluster` for all command lines.
    cluster: &'a str,
    /// Built once: it is most of the work for a command line.
    command: clap::Command,
}

impl Reader<'_> {
    pub(super) fn fill(&self, text: &str) -> String {
        self.values.fill(text)
    }

    /// The length of time in a field, if it is given.
    pub(super) fn time(&self, field: &str, text: Option<&String>) -> Result<Option<u64>, String> {
        text.map(|text| duration::parse_ms(&self.fill(text))).transpose().map_err(|error| format!("{field}: {error}"))
    }

    pub(super) fn words(&self, text: &str) -> Result<Vec<String>, String> {
        shlex::split(&self.fill(text)).ok_or_else(|| format!("a quote or a backslash is left open in {text:?}"))
    }

    fn command_line(&mut self, words: &[String]) -> Result<StepCommand, String> {
        let words = selectors::join_words(words.to_vec());
        let all = ["holdfast", "--cluster", self.cluster].into_iter().chain(words.iter().map(String::as_str));
        let command = self
            .command
            .try_get_matches_from_mut(all)
            .and_then(|mut matches| StepCommand::from_arg_matches_mut(&mut matches));
        command.map_err(|error| reason(&error))
    }

    pub(super) fn condition(&mut self, text: &str) -> Result<Asked, String> {
        let words = self.words(text)?;
        Asked::new(self.fill(text), self.command_line(&words)?)
    }
}

impl Scenario {
    /// Parses the scenario, and every command line in it. `cluster` is the value of their `--cluster`. Parameters that are not
    /// `picked` yet stand for the first server or node. An error quotes only the beginning of a long text.
    pub(crate) fn parse(source: &Source, cluster: &str, picked: &BTreeMap<String, String>) -> Result<Self, String> {
        Self::parse_all(source, cluster, picked).map_err(|error| match error.char_indices().nth(ERROR_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &error[..end]),
            None => error,
        })
    }

    fn parse_all(source: &Source, cluster: &str, picked: &BTreeMap<String, String>) -> Result<Self, String> {
        if source.text.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("a scenario has at most {} KiB", FILE_BYTES_MAX / 1024));
        }
        let file: File = api::manifest::settings::parse_as(&source.text)?;
        file.check_counts()?;
        let mut values = Values::new(file.with, &source.with)?;
        let picks = read_picks(file.pick, picked, &mut values)?;
        let mut reader = Reader { values, cluster, command: StepCommand::command() };
        let placed = |field: &str, index: usize, line: u64| format!("line {line}: {field}[{index}]");
        let mut loads: Vec<Load> = Vec::new();
        for (index, load) in file.load.into_iter().enumerate() {
            let place = placed("load", index, load.referenced.line());
            loads.push(load.value.read(&place, &reader, &loads).map_err(|error| format!("{place}: {error}"))?);
        }
        let steps = read_steps(file.steps, &mut reader)?;
        let mut expectations = Vec::new();
        for (index, line) in file.steady.into_iter().enumerate() {
            let place = placed("steady", index, line.referenced.line());
            expectations.extend(
                Expectation::steady(&place, &line.value, &mut reader, &loads)
                    .map_err(|error| format!("{place}: {error}"))?,
            );
        }
        for (index, given) in file.expect.into_iter().enumerate() {
            let place = placed("expect", index, given.referenced.line());
            expectations.push(
                given.value.read(&place, &mut reader, &loads, &steps).map_err(|error| format!("{place}: {error}"))?,
            );
        }
        let size = file.cluster.as_ref().map_or((file.servers, file.nodes), |cluster| (cluster.servers, cluster.nodes));
        Ok(Self {
            about: reader.fill(file.about.trim()),
            seed: file.seed,
            servers: size.0.unwrap_or(SERVERS_DEFAULT),
            nodes: size.1.unwrap_or(NODES_DEFAULT),
            has_own_cluster: file.cluster.is_some(),
            sets: file.sets,
            apply: file
                .apply
                .into_iter()
                .map(|entry| entry.as_str().map(|text| reader.fill(text).into()).unwrap_or(entry))
                .collect(),
            picks,
            loads,
            steps,
            expectations,
            rest_ms: reader.time("rest", file.rest.as_ref())?.unwrap_or(REST_MS_DEFAULT),
            seeds: file.repeat.seeds.map(|text| read_seeds(&reader.fill(&text))).transpose()?,
            times: file.repeat.times.map_or(1, Into::into),
        })
    }
}

impl File {
    fn check_counts(&self) -> Result<(), String> {
        for (field, what, count, most) in [
            ("steps", "steps", self.steps.len(), STEPS_MAX),
            ("expect", "expectations", self.expect.len() + self.steady.len(), EXPECTATIONS_MAX),
            ("load", "loads", self.load.len(), LOADS_MAX),
        ] {
            if most < count {
                return Err(format!("{field}: a scenario has at most {most} {what}, not {count}"));
            }
        }
        if self.cluster.is_some() && self.servers.or(self.nodes).is_some() {
            return Err("with `cluster`, `servers` and `nodes` belong into it".to_owned());
        }
        Ok(())
    }
}

fn read_picks(
    given: BTreeMap<String, String>,
    picked: &BTreeMap<String, String>,
    values: &mut Values,
) -> Result<Vec<(String, Selector)>, String> {
    let mut picks = Vec::new();
    for (name, text) in given {
        let selector =
            Selector::parse(&values.fill(&text), "default").map_err(|error| format!("pick: {name}: {error}"))?;
        let example = match &selector {
            Selector::Named(name) => name.to_string(),
            Selector::NodeOf(_) | Selector::Every(Some(Sort::Node)) | Selector::Any { sort: Sort::Node, .. } => {
                "n1".to_owned()
            }
            _ => "s1".to_owned(),
        };
        values.add(name.clone(), picked.get(&name).cloned().unwrap_or(example))?;
        picks.push((name, selector));
    }
    Ok(picks)
}

fn read_seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = first.parse().ok().zip(last.parse().ok()).map(|(first, last)| first..=last);
    range
        .filter(|range| !range.is_empty())
        .ok_or_else(|| format!("repeat: seeds: expected FIRST-LAST, such as 1-20, not {text:?}"))
}

fn read_steps(steps: Vec<Spanned<FileStep>>, reader: &mut Reader<'_>) -> Result<Vec<Step>, String> {
    let (mut read, mut latest_ms) = (Vec::<Step>::new(), 0);
    for (index, step) in steps.into_iter().enumerate() {
        let place = Place { index, line: step.referenced.line() };
        let at = step.value.at.clone().unwrap_or_default();
        let next = step.value.read(place, reader).map_err(|error| format!("{place}: {error}"))?;
        if next.at_ms.is_some_and(|at_ms| at_ms < std::mem::replace(&mut latest_ms, at_ms)) {
            return Err(format!("{place}: at: {at} is earlier than the previous step"));
        }
        if let Some(name) = next.name.as_ref().filter(|_| read.iter().any(|former| former.name == next.name)) {
            return Err(format!("{place}: name: another step is called {name:?}"));
        }
        read.push(next);
    }
    Ok(read)
}

impl FileStep {
    fn read(self, place: Place, reader: &mut Reader<'_>) -> Result<Step, String> {
        let at_ms = reader.time("at", self.at.as_ref())?;
        let after_ms = reader.time("after", self.after.as_ref())?.unwrap_or(0);
        let within_ms = reader.time("within", self.within.as_ref())?.unwrap_or(WITHIN_MS_DEFAULT);
        let when = match self.when {
            None if self.within.is_some() => return Err("`within` needs `when`".to_owned()),
            None => Vec::new(),
            Some(Words::Text(line)) => vec![line],
            Some(Words::List(lines)) => lines,
        };
        let when = when.iter().map(|line| reader.condition(line)).collect::<Result<_, _>>();
        let when = when.map_err(|error| format!("when: {error}"))?;
        let words = match self.words {
            Words::Text(text) => reader.words(&text).map_err(|error| format!("do: {error}"))?,
            Words::List(words) => words.iter().map(|word| reader.fill(word)).collect(),
        };
        let command = reader.command_line(&words).map_err(|error| format!("do: {error}"))?;
        if !command.can_be_step() {
            return Err(format!("do: {:?} cannot be a step: it does not work on a running cluster", words.join(" ")));
        }
        if command.injection().is_some_and(|fault| fault.timing().every.is_some() && fault.timing().times.is_none()) {
            return Err("do: in a scenario, --every needs --times".to_owned());
        }
        Ok(Step { place, name: self.name, at_ms, after_ms, when, within_ms, words, command, may_fail: self.may_fail })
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
pub(super) mod tests {
    use std::time::{Duration, Instant};

    use cli::commands::fault::injection::Injection;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

    use super::*;

    pub(crate) fn parse(text: &str, cluster: &str) -> Result<Scenario, String> {
        Scenario::parse(&Source { text: text.to_owned(), ..Source::default() }, cluster, &BTreeMap::new())
    }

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
        let times: Vec<_> =
            scenario.steps.iter().map(|step| (step.at_ms.unwrap(), step.may_fail, step.place.line)).collect();
        assert_eq!(times, [(0, false, 3), (1_500, true, 5)]);
        let second = scenario.steps[1].command.injection();
        assert!(matches!(second, Some(Injection::Partition(links)) if links.from == ["s1", "s2"]));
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
            ("steps: [{within: 5s, do: fault clear}]", "steps[0]: `within` needs `when`"),
            ("steps: [{when: get pods, do: fault clear}]", "steps[0]: when: expected `wait"),
            ("steps: [{do: fault kill s1 --every 1s}]", "--every needs --times"),
            ("steps: [{name: a, do: fault clear}, {name: a, do: fault clear}]", "steps[1]: name: another step"),
            ("{steps: [], cluster: {}, nodes: 2}", "belong into it"),
            ("{steps: [], pick: {a: nobody}}", "pick: a: invalid name"),
            ("{steps: [], pick: {a: leader}, with: {a: b}}", "both in `with` and in `pick`"),
            ("{steps: [], repeat: {seeds: 9-1}}", "expected FIRST-LAST"),
            ("{steps: [], load: [{name: a, every: 1ms}]}", "load[0]: every: expected"),
            ("{steps: [], load: [{name: a, at: n1}]}", "load[0]: at: the built-in load"),
            ("{steps: [], steady: [writes p99 < 1s]}", "steady[0]: \"writes\" is no load"),
            ("{steps: [], expect: [{by: 5s}]}", "expect[0]: `by` and `during` need `that`"),
            ("{steps: [], expect: [{never: two-at-once, ever: two-at-once}]}", "expected one of"),
            ("{steps: [], expect: [{after: cut, never: two-at-once}]}", "after: no step is called \"cut\""),
            ("{steps: [], expect: [{always: one-live-pot}]}", "\"one-live-pot\" is no checker"),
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
    fn only_verbs_that_work_beside_a_running_cluster_are_steps() {
        let step = |line: &str| parse(&format!("steps: [{{do: {line}}}]"), "data");
        for line in ["judge", "compare", "fault list", "fault scenarios", "example web", "completion bash", "man pages"]
        {
            assert!(step(line).is_ok(), "{line}");
        }
        for line in ["up", "page", "sim", "bench commit --clients 2", "image list"] {
            let error = step(line).unwrap_err();
            assert!(error.contains("cannot be a step"), "{line}: {error}");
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
                .map(|mut step| (step.at_ms.unwrap(), step.words.split_off(3), step.may_fail))
                .collect();
            let expected: Vec<_> = steps.into_iter().map(|(at_ms, (words, _), may_fail)| (at_ms, words, may_fail)).collect();
            prop_assert_eq!(read, expected);
            Ok(())
        });
        outcome.unwrap();
    }

    /// Pieces of scenarios, between tildes.
    const PIECES: &str = "steps:~steps: [~- {at: 0s, do: ~at: ~do: ~fault ~partition n1 ~scale sts web ~--replicas=~\
        expect: [{~by: ~that: ~never: ~two-at-once~ p99 < ~when: ~with: {a: ~{a}~pick: ~any 2 nodes~load: [{name: ~\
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
