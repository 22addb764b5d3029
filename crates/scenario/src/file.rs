//! The format of scenario files, which docs/reference/scenarios.md describes. `experiment run` runs them on a local cluster,
//! and `experiment simulate` in the simulator.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use console::duration;
use serde::Deserialize;
use serde_json::Value;
use serde_saphyr::Spanned;
use timeline::source::Source;

use super::action::Action;
use super::cluster_options::ClusterOptions;
use super::condition::{self, ConditionLine};
use super::expectation::{Claim, Expectation, FileExpectation, SETTLED};
use super::load::{FileLoad, LOADS_MAX, Load};
use super::model_load::{READY_MS_DEFAULT, SETTLE_MS_DEFAULT};
use super::operator::{FileOperator, Operator};
use super::picks::{FilePick, Picks};
use super::planned::PlannedStep;
use super::policy::Policy;
use super::source::{FILE_BYTES_MAX, Values, fill_numbers};
use super::step::{ACTIONS, FileStep, Place, SETUP, STEPS, Step, read_steps};
use super::sweep::{Grid, read_grids};
use super::when::{EVENT_POD, Event, WRITES};
use super::yaml::Yaml;
use super::{examples, writing};
use crate::rate::Rate;
use crate::{At as _, Error};

const SERVERS_DEFAULT: u64 = 3;
const NODES_DEFAULT: u64 = 3;
/// The default pause after the last step.
const REST_MS_DEFAULT: u64 = 10_000;
/// A longer error is cut off.
const ERROR_CHARS_MAX: usize = 1_000;
/// A file with more steps is refused.
const STEPS_MAX: usize = 10_000;
/// The maximum number of expectations in a file, including those of the steady state.
const EXPECTATIONS_MAX: usize = 1_000;

/// A valid scenario. Before it runs, the cluster is checked for the servers, nodes and sets that it needs.
#[derive(Debug)]
pub struct Scenario {
    pub about: String,
    /// The random seed for the simulator and for `any` selectors.
    pub seed: Option<u64>,
    /// The minimum number of servers at the start. `nodes` is the minimum number of nodes.
    pub servers: u64,
    pub nodes: u64,
    /// The cluster that is made for the run, unless the user names one.
    pub own_cluster: Option<ClusterOptions>,
    /// Programs that the machine must have, each with its package.
    pub needs: BTreeMap<String, String>,
    /// The StatefulSets that exist at the start, each with its number of pods in the simulator.
    pub sets: BTreeMap<String, u32>,
    /// The manifests that are applied first: files, examples and objects.
    pub apply: Vec<Value>,
    /// How long pods may take to become ready, if the file has the field `ready`.
    pub ready_ms: Option<u64>,
    /// The steps that run after the manifests are applied. The picks are resolved before the first step that names one.
    pub setup: Vec<Step>,
    pub picks: Picks,
    pub loads: Vec<Load>,
    pub operator: Option<Operator>,
    pub policy: Policy,
    /// How long a simulated node takes to boot, if the file has the field `reboot`.
    pub reboot_ms: Option<u64>,
    pub(crate) sweep: Vec<Grid>,
    /// The steps, in the order of their execution.
    pub steps: Vec<Step>,
    /// The steps that a search may choose at random. A normal run ignores them.
    pub actions: Vec<Step>,
    /// All expectations, including those of the steady state.
    pub expectations: Vec<Expectation>,
    /// The pause between the end of all faults and the check.
    pub rest_ms: u64,
    /// Whether a recovery also waits until all objects are settled. Otherwise ready pods and one write suffice.
    pub must_settle: bool,
    /// The seeds that the simulator runs. A real cluster runs once for each.
    pub seeds: Option<RangeInclusive<u64>>,
    pub times: u32,
    /// The failure rate recorded when the scenario was saved. If set, repetition stops at the first failure.
    pub rate: Option<Rate>,
    pub(crate) parameters: Values,
    /// The parameters and the picks.
    pub(crate) values: Values,
    pub(crate) has_field_steps: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    about: String,
    seed: Option<u64>,
    servers: Option<u64>,
    nodes: Option<u64>,
    cluster: Option<BTreeMap<String, Value>>,
    #[serde(default)]
    needs: BTreeMap<String, String>,
    #[serde(default)]
    sets: BTreeMap<String, u32>,
    /// Ignored here, because manifests are parsed by the YAML rules of kubectl.
    #[serde(default, rename = "apply")]
    _apply: Vec<serde::de::IgnoredAny>,
    #[serde(default)]
    with: BTreeMap<String, String>,
    #[serde(default)]
    setup: Vec<Spanned<FileStep>>,
    #[serde(default)]
    pick: BTreeMap<String, FilePick>,
    #[serde(default)]
    load: Vec<Spanned<FileLoad>>,
    operator: Option<FileOperator>,
    policy: Option<String>,
    reboot: Option<String>,
    /// Read separately, so that its values keep their spelling.
    sweep: Option<serde::de::IgnoredAny>,
    #[serde(default)]
    steady: Vec<Spanned<String>>,
    steps: Option<Vec<Spanned<FileStep>>>,
    #[serde(default)]
    actions: Vec<Spanned<FileStep>>,
    #[serde(default)]
    expect: Vec<Spanned<FileExpectation>>,
    ready: Option<String>,
    rest: Option<String>,
    recovery: Option<String>,
    #[serde(default)]
    repeat: FileRepeat,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct FileRepeat {
    seeds: Option<String>,
    times: Option<std::num::NonZeroU32>,
    failed: Option<String>,
}

/// Reads the texts in the fields of a scenario.
pub(crate) struct Reader {
    pub(crate) values: Values,
}

impl Reader {
    /// Creates a reader. Entries in `picked` override the entries in `values` with the same names.
    pub(crate) fn new(mut values: Values, picked: &BTreeMap<String, String>) -> Self {
        for (name, value) in picked {
            values.set(name, value);
        }
        Self { values }
    }

    pub(crate) fn fill(&self, text: &str) -> String {
        self.values.fill(text)
    }

    /// Parses an optional duration field into milliseconds.
    pub(crate) fn time(&self, field: &str, text: Option<&String>) -> Result<Option<u64>, Error> {
        text.map(|text| duration::parse_ms(&self.fill(text))).transpose().at(field)
    }

    pub(crate) fn words(&self, text: &str) -> Result<Vec<String>, Error> {
        shlex::split(&self.fill(text)).ok_or_else(|| format!("a quote or a backslash is left open in {text:?}").into())
    }

    /// Fills in the parameters in each text of a value.
    fn fill_all(&self, value: Value) -> Value {
        match value {
            Value::String(text) => self.fill(&text).into(),
            Value::Array(items) => items.into_iter().map(|item| self.fill_all(item)).collect(),
            Value::Object(fields) => fields.into_iter().map(|(name, field)| (name, self.fill_all(field))).collect(),
            other => other,
        }
    }

    pub(crate) fn condition(&mut self, text: &str) -> Result<ConditionLine, Error> {
        let words = self.words(text)?;
        if words.first().is_none_or(|verb| !Action::is_verb(verb) && !verb.starts_with('-')) {
            return Err(format!("{}, not {:?}", condition::EXPECTED, self.fill(text)).into());
        }
        ConditionLine::new(self.fill(text), Action::parse_words(&words)?)
    }
}

impl Scenario {
    /// Parses a scenario that has no file, no parameters and no picks.
    pub fn from_text(text: &str) -> Result<Self, Error> {
        Self::parse(&Source { text: text.to_owned(), ..Source::default() }, &BTreeMap::new())
    }

    /// Returns the steps of `setup`, `steps` and `actions`.
    pub fn all_steps(&self) -> impl Iterator<Item = &Step> {
        self.setup.iter().chain(&self.steps).chain(&self.actions)
    }

    pub fn expects_recovery(&self) -> bool {
        self.expectations.iter().any(|one| matches!(one.claim, Claim::Recovers))
    }

    /// Returns how long a run without the expectation `recovers` waits for its pods after the faults. It is 0 if no load has a model.
    pub fn settle_ms(&self) -> u64 {
        let models = self.loads.iter().filter_map(|load| load.model.as_ref());
        models.map(|model| model.settle_ms.unwrap_or(SETTLE_MS_DEFAULT)).max().unwrap_or(0)
    }

    /// Returns how long a program may show no progress before it counts as stuck.
    pub fn patience_ms(&self) -> u64 {
        let given = self.loads.iter().filter_map(|load| load.model.as_ref()?.settle_ms);
        given.fold(self.ready_ms.unwrap_or(READY_MS_DEFAULT), u64::max)
    }

    /// Parses the scenario and each command line in it. A pick missing from `picked` gets the first server or node as a placeholder.
    pub fn parse(source: &Source, picked: &BTreeMap<String, String>) -> Result<Self, Error> {
        let scenario = Self::parse_draft(source, picked)?;
        if !scenario.has_field_steps {
            let file = console::shell_word(&source.path);
            return Err(format!(
                "missing field `steps`: write them, or let a search draw them: holdfast experiment search {file}"
            )
            .into());
        }
        Ok(scenario)
    }

    /// Parses a scenario that may lack `steps`.
    pub fn parse_draft(source: &Source, picked: &BTreeMap<String, String>) -> Result<Self, Error> {
        Self::parse_all(source, picked).map_err(|error| {
            let text = error.to_string();
            text.char_indices().nth(ERROR_CHARS_MAX).map_or(error, |(end, _)| format!("{}…", &text[..end]).into())
        })
    }

    /// Returns the conditions of its steps and expectations, each with its place.
    pub fn conditions(&self) -> impl Iterator<Item = (String, &ConditionLine)> {
        let steps = self.setup.iter().chain(&self.steps);
        let of_steps = steps.flat_map(|step| step.conditions().map(|asked| (format!("{}: when", step.place), asked)));
        of_steps
            .chain(self.expectations.iter().filter_map(|one| Some((one.place.clone(), one.awaited_in(&[one.mode])?))))
    }

    /// Parses one further step. That is much faster than parsing the whole scenario again.
    pub fn read_step(
        &self,
        planned: &PlannedStep,
        place: Place,
        picked: &BTreeMap<String, String>,
    ) -> Result<Step, Error> {
        let given: FileStep = api::manifest::settings::parse_as(&writing::step_text(planned))?;
        let step = given.read(place, &mut Reader::new(self.parameters.clone(), picked))?;
        check_names(std::slice::from_ref(&step), &self.picks, &self.loads)?;
        Ok(step)
    }

    fn parse_all(source: &Source, picked: &BTreeMap<String, String>) -> Result<Self, Error> {
        if source.text.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("a scenario has at most {} KiB", FILE_BYTES_MAX / 1024).into());
        }
        let text = fill_numbers(source);
        let file: File = api::manifest::settings::parse_with_examples(&text, examples::SCENARIO)?;
        file.check_counts()?;
        let mut reader = Reader { values: Values::new(file.with, &source.with)? };
        let whole = api::manifest::settings::parse_as_kubectl(&text)?;
        reader.values.check_expansion(&whole)?;
        // These fields are read before the picks, and so cannot use them.
        let own_cluster =
            file.cluster.map(|given| ClusterOptions::read(given, |value| reader.fill_all(value), source.dir()));
        let own_cluster = own_cluster.transpose().at("cluster")?;
        let apply =
            whole["apply"].as_array().into_iter().flatten().map(|entry| reader.fill_all(entry.clone())).collect();
        let parameters = reader.values.clone();
        let mut picks = Picks::read(file.pick, picked, &mut reader.values)?;
        reader.values.check_expansion(&whole)?;
        let setup = read_steps(SETUP, file.setup, &mut reader)?;
        let placed = |field: &str, index: usize, line: u64| format!("line {line}: {field}[{index}]");
        let mut loads: Vec<Load> = Vec::new();
        for (index, load) in file.load.into_iter().enumerate() {
            let place = placed("load", index, load.referenced.line());
            let load = load.value.read(&place, &reader, &loads, source.dir());
            loads.push(load.at(place)?);
        }
        picks.link(&loads)?;
        let has_field_steps = file.steps.is_some();
        let actions = read_steps(ACTIONS, file.actions, &mut reader)?;
        check_names(&actions, &picks, &loads)?;
        if let Some(pod) = picked.get(EVENT_POD) {
            reader.values.set(EVENT_POD, pod);
        }
        let steps = read_steps(STEPS, file.steps.unwrap_or_default(), &mut reader)?;
        check_names(&steps, &picks, &loads)?;
        for load in &loads {
            let after = load.model.as_ref().and_then(|model| model.then.as_ref()).map(|(name, _)| name);
            if let Some(name) = after.filter(|_| steps.iter().all(|step| step.name.as_ref() != after)) {
                return Err(format!("{}: then: after: no step is called {name:?}", load.place).into());
            }
        }
        let must_settle = match file.recovery.as_ref().map(|text| reader.fill(text)).as_deref() {
            None | Some("ready") => false,
            Some(SETTLED) => true,
            Some(other) => return Err(format!("recovery: expected ready or {SETTLED}, not {other:?}").into()),
        };
        let mut expectations = Vec::new();
        for (index, line) in file.steady.into_iter().enumerate() {
            let place = placed("steady", index, line.referenced.line());
            expectations.extend(Expectation::steady(&place, &line.value, &mut reader, &loads).at(place)?);
        }
        for (index, given) in file.expect.into_iter().enumerate() {
            let place = placed("expect", index, given.referenced.line());
            expectations.push(given.value.read(&place, &mut reader, &loads, &steps).at(place)?);
        }
        Expectation::add_for_models(&mut expectations, &loads)?;
        let operator = file.operator.map(|given| given.read(&reader));
        let operator = operator.transpose().at("operator")?;
        Expectation::add_implied(&mut expectations, operator.is_some(), &steps);
        let rate = file.repeat.failed.map(|text| reader.fill(&text).parse::<Rate>()).transpose();
        let rate = rate.at("repeat: failed")?;
        let policy = file.policy.map(|line| Policy::parse(&reader.words(&line)?)).transpose().at("policy")?;
        let sweep =
            file.sweep.map(|_| Yaml::parse(&text)).transpose()?.and_then(|all| all.into_fields().remove("sweep"));
        let sweep = sweep.as_ref().map(read_grids).transpose().at("sweep")?;
        let size = own_cluster.as_ref().map_or((file.servers, file.nodes), ClusterOptions::size);
        Ok(Self {
            about: reader.fill(file.about.trim()),
            seed: file.seed,
            servers: size.0.unwrap_or(SERVERS_DEFAULT),
            nodes: size.1.unwrap_or(NODES_DEFAULT),
            own_cluster,
            needs: file.needs,
            sets: file.sets,
            apply,
            ready_ms: reader.time("ready", file.ready.as_ref())?,
            setup,
            picks,
            loads,
            operator,
            policy: policy.unwrap_or_default(),
            reboot_ms: reader.time("reboot", file.reboot.as_ref())?,
            sweep: sweep.unwrap_or_default(),
            steps,
            actions,
            expectations,
            rest_ms: reader.time("rest", file.rest.as_ref())?.unwrap_or(REST_MS_DEFAULT),
            must_settle,
            seeds: file.repeat.seeds.map(|text| read_seeds(&reader.fill(&text))).transpose()?,
            times: file.repeat.times.map_or_else(|| rate.map_or(1, Rate::times), Into::into),
            rate,
            parameters,
            values: reader.values,
            has_field_steps,
        })
    }
}

impl File {
    fn check_counts(&self) -> Result<(), Error> {
        for (field, what, count, most) in [
            ("steps", "steps", self.steps.as_ref().map_or(0, Vec::len), STEPS_MAX),
            ("setup", "steps", self.setup.len(), STEPS_MAX),
            ("actions", "actions", self.actions.len(), STEPS_MAX),
            ("expect", "expectations", self.expect.len() + self.steady.len(), EXPECTATIONS_MAX),
            ("load", "loads", self.load.len(), LOADS_MAX),
        ] {
            if most < count {
                return Err(format!("{field}: a scenario has at most {most} {what}, not {count}").into());
            }
        }
        if self.cluster.is_some() && self.servers.or(self.nodes).is_some() {
            return Err("with `cluster`, `servers` and `nodes` belong into it".into());
        }
        Ok(())
    }
}

/// Refuses a step that names a pick or a role which does not exist.
fn check_names(steps: &[Step], picks: &Picks, loads: &[Load]) -> Result<(), Error> {
    picks.check_named(steps)?;
    let of_loads = loads.iter().filter(|load| load.model.is_some()).map(|load| &load.name);
    let roles: Vec<&String> = picks.roles().map(|(name, _)| name).chain(of_loads).collect();
    for step in steps {
        if step.awaits_write() && loads.iter().all(|load| load.model.is_none()) {
            return Err(format!("{}: when: `{WRITES}` needs a load with a model", step.place).into());
        }
        for event in step.events() {
            if let Event::Moves(role) = event
                && roles.iter().filter(|name| **name == role).count() != 1
            {
                let expected = "either a pick of a pod without `except`, or a load with a model";
                return Err(format!("{}: when: moves: {role:?} must name {expected}", step.place).into());
            }
        }
    }
    Ok(())
}

fn read_seeds(text: &str) -> Result<RangeInclusive<u64>, Error> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = first.parse().ok().zip(last.parse().ok()).map(|(first, last)| first..=last);
    range
        .filter(|range| !range.is_empty())
        .ok_or_else(|| format!("repeat: seeds: expected FIRST-LAST, such as 1-20, not {text:?}").into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use faults::Injection;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

    use super::*;

    #[test]
    fn an_error_keeps_its_places_and_its_source() {
        let mut error = Scenario::from_text("steps: [{do: fault explode}]").unwrap_err();
        let mut places = Vec::new();
        while let Error::At { place, source } = error {
            places.push(place);
            error = *source;
        }
        assert_eq!(places, ["line 1: steps[0]", "do"]);
        assert!(matches!(error, Error::CommandLine(clap) if clap.kind() == clap::error::ErrorKind::InvalidSubcommand));
    }

    #[test]
    fn unquoted_parameter_is_a_number() {
        let text = "with: {n: 4}\nnodes: {n}\napply: [{replicas: {n}, name: '{n}', about: 'size:  {n}'}]\nsteps: []";
        let scenario = Scenario::from_text(text).unwrap();
        assert_eq!(scenario.nodes, 4);
        assert_eq!(scenario.apply, [serde_json::json!({"replicas": 4, "name": "4", "about": "size:  4"})]);
    }

    #[test]
    fn parameter_of_zero_means_no_fault() {
        for (line, value, has_fault) in [
            ("loss n1 {x}", "0%", false),
            ("loss n1 {x}%", "0", false),
            ("delay n1 {x} --for 5s", "0ms", false),
            ("partition n1 --for={x}", "0s", false),
            ("loss n1 {x}", "0.5%", true),
            ("damage pod/db-0 {x} bit", "000000.log", true),
            ("damage pod/db-0 {x} bit", "0", true),
            ("delay n1 50ms --jitter {x}", "0ms", true),
            ("delay n1 0ms --for {x}", "5s", true),
        ] {
            let text = format!("with: {{x: '{value}'}}\nsteps: [{{do: 'fault {line}'}}]");
            let steps = Scenario::from_text(&text).unwrap().steps;
            assert_eq!(steps[0].action.injection().is_some(), has_fault, "{line}");
        }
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
        let scenario = Scenario::from_text(text).unwrap();
        let times: Vec<_> =
            scenario.steps.iter().map(|step| (step.at_ms.unwrap(), step.may_fail, step.place.line)).collect();
        assert_eq!(times, [(0, false, 3), (1_500, true, 5)]);
        let second = scenario.steps[1].action.injection();
        assert!(matches!(second, Some(Injection::Partition(links)) if links.from == ["s1".into(), "s2".into()]));
        assert_eq!((scenario.servers, scenario.nodes, scenario.rest_ms), (3, 3, 3_000));
    }

    #[test]
    fn rejects_invalid_scenario_with_line_and_reason() {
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
            ("steps: [{at: 0s, do: experiment run other.yaml}]", "cannot be a step"),
            ("steps: [{at: 0s, do: experiment run other.yaml}]", "cannot be a step"),
            ("steps: [{at: 0s, do: experiment simulate other.yaml}]", "cannot be a step"),
            ("steps: [{at: 0s, do: experiment page}]", "cannot be a step"),
            ("steps: [{at: 0s, do: ''}]", "do: expected a command"),
            ("steps: [{at: 0s, do: scale --help}]", "do: expected a command"),
            ("steps: [{at: 0s, do: \"exec web-0 -- sh -c 'echo\"}]", "a quote or a backslash is left open"),
            ("stages: []", "stages"),
            ("steps: [{within: 5s, do: fault clear}]", "steps[0]: `within` needs `when`"),
            ("steps: [{when: get pods, do: fault clear}]", "steps[0]: when: expected `wait"),
            ("steps: [{do: fault kill s1 --every 1s}]", "--every needs --times"),
            ("steps: [{name: a, do: fault clear}, {name: a, do: fault clear}]", "steps[1]: name: another step"),
            ("{steps: [], cluster: {}, nodes: 2}", "belong into it"),
            ("{steps: [], cluster: {stand-ins: true}}", "cluster: unknown field `stand-ins`"),
            ("{steps: [], cluster: {data-dir: here}}", "cluster: data-dir: the run decides"),
            ("{steps: [], setup: [{do: fault clear}]}", "setup[0]: faults and `at` belong into `steps`"),
            ("steps: [{do: fault clear, retry: 1s}]", "not for faults"),
            ("{steps: [], pick: {a: {pod: {label: a}}}}", "line 1: pick: a: pod: unknown field `label`"),
            ("rest: 1s", "holdfast experiment search"),
            ("steps: [{do: 5}]", "line 1: steps[0]: do: expected a text"),
            ("steps: [{do: [exec, a, null]}]", "in quotes"),
            ("{steps: [], pick: {a: [b]}}", "line 1: pick: a: expected a selector"),
            ("{steps: [], seed: -1}", "line 1: seed: expected a whole number"),
            ("{steps: [], expect: [{succeeds: a}]}", "succeeds: no step is called \"a\""),
            ("{steps: [], load: [{name: a}], expect: [{always: a, is: linearizable}]}", "with `model: register`"),
            ("{steps: [], pick: {a: {pod: {in: pods}}}}", "pick: a: `in` needs `where`"),
            ("steps: [{pick: a, do: fault clear}]", "steps[0]: pick: the scenario has no pick \"a\""),
            ("{steps: [], pick: {a: {pod: {except: [b]}}, b: leader}}", "pick: a: except: \"b\" is no pick of a pod"),
            ("{steps: [], pick: {a: {pod: {except: [b]}}, b: {pod: {except: [a]}}}}", "in a circle"),
            ("steps: [{when: recovers, do: 'get pod {event-pod}'}]", "needs an event"),
            ("{steps: [], setup: [{when: starts a, do: get pods}]}", "belong into `steps`"),
            ("{steps: [], actions: [{do: get pods}]}", "actions[0]: missing field `name`"),
            ("{steps: [], actions: [{name: a, at: 1s, do: get pods}]}", "an action has only"),
            ("{steps: [], actions: [{name: a, pick: b, do: get pods}]}", "actions[0]: pick: "),
            ("{steps: [], actions: [{name: a, do: get pods}, {name: a, do: get pods}]}", "actions[1]: name: "),
            ("{steps: [], ready: soon}", "ready: invalid duration"),
            ("{steps: [], steady: [rollout status job/a]}", "a deployment or a daemonset, not \"job\""),
            ("{steps: [], steady: [wait --for=delete events --all]}", "events are none"),
            ("{steps: [], pick: {a: nobody}}", "pick: a: invalid name"),
            ("{steps: [], pick: {a: leader}, with: {a: b}}", "both in `with` and in `pick`"),
            ("{steps: [], repeat: {seeds: 9-1}}", "expected FIRST-LAST"),
            ("{steps: [], repeat: {failed: 7 of 6}}", "repeat: failed: expected the failed runs"),
            ("{steps: [{when: writes, do: get pods}]}", "`writes` needs a load with a model"),
            ("{steps: [], load: [{name: a, every: 1ms}]}", "load[0]: every: expected"),
            ("{steps: [], load: [{name: a, at: n1}]}", "load[0]: at: the built-in load"),
            ("{steps: [], steady: [writes p99 < 1s]}", "steady[0]: \"writes\" is no load"),
            ("{steps: [], expect: [{by: 5s}]}", "expect[0]: `by` and `during` need `that`"),
            ("{steps: [], expect: [{never: two-at-once, ever: two-at-once}]}", "expected one of"),
            ("{steps: [], expect: [{after: cut, never: two-at-once}]}", "after: no step is called \"cut\""),
            ("{steps: [], expect: [{always: one-live-pot}]}", "\"one-live-pot\" is no checker"),
            ("{steps: [], operator: {account: a/b/c}}", "operator: invalid account"),
            ("{steps: [], operator: {account: a, ignore: [get pods]}}", "operator: ignore: expected one of the verbs"),
            ("{steps: [], expect: [{object: secret/a}]}", "`object` needs `count`"),
            ("{steps: [], expect: [{object: a, count: 1}]}", "expected KIND/NAME"),
            ("{steps: [], expect: [{object: a/b, count: 1, by: 1s}]}", "is about the whole run"),
            ("{steps: [], expect: [{never: two-at-once, count: 1}]}", "need `object`"),
            ("steps: [{do: fault stale account/a pods --at b}, {name: b, do: get pods}]", "no earlier step"),
            (many.as_str(), "at most 10000 steps, not 10001"),
            (long.as_str(), "at most 1024 KiB"),
        ];
        for (text, word) in table {
            let error = Scenario::from_text(text).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
            assert!(error.lines().count() == 1, "{error}");
        }
    }

    #[test]
    fn type_error_has_path_and_example() {
        let places = examples::tests::check_every_field::<File>(examples::SCENARIO);
        assert!(places > 130, "only {places} places were found");
    }

    #[test]
    fn an_error_names_the_field_and_its_form() {
        for (text, expected) in [
            ("steps:\n- get pods", "line 2: steps[0]: expected a map, as in `steps: [{do: fault kill leader}]`"),
            ("steps: []\napply: db.yaml", "line 2: apply: expected a list, as in `apply: [db.yaml]`"),
            ("steps:\n- {at: 1s}", "line 2: steps[0]: missing field `do`, as in `steps: [{do: fault kill leader}]`"),
            ("{apply: [&a [x]], rest: *a}", "line 1: rest: expected a text, as in `rest: 10s`"),
            ("steps: [{do: holdfast get pods}]", "line 1: steps[0]: do: expected the command without `holdfast`"),
            (
                "steps: [{when: ready, do: get pods}]",
                "line 1: steps[0]: when: expected `wait --for=…` or `rollout status`",
            ),
            ("steady: [ready]", "line 1: steady[0]: expected `wait --for=…` or `rollout status`"),
            ("expect: [{end: ready}]", "line 1: expect[0]: end: expected `wait --for=…` or `rollout status`"),
            ("expect: [{by: 1s, that: holds = x}]", "line 1: expect[0]: that: expected a number"),
            ("with: {a b: c}", "with: invalid parameter"),
            ("pick: {a b: leader}", "pick: invalid parameter"),
            ("cluster: {storageClass: fuse}", "cluster: unknown field `storageClass`, did you mean `storage-class`?"),
            ("cluster: {zzz: 1}", "cluster: unknown field `zzz`, expected one of servers, nodes, "),
            ("cluster: {servers: x}", "cluster: servers: invalid value 'x': expected a whole number"),
            ("cluster: {servers: [1, 2]}", "cluster: servers: expected a single value, as in `servers: COUNT`"),
            ("cluster: {servers: true}", "cluster: servers: expected a single value, as in `servers: COUNT`"),
            ("cluster: {zones: {a: b}}", "cluster: zones: expected a value or a list of values"),
            ("cluster: {stand-in: x}", "cluster: stand-in: expected true or false"),
            ("cluster: {network: wide}", "cluster: network: invalid value 'wide': expected one of auto, pods, host"),
        ] {
            let error = Scenario::from_text(text).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{text}: {error}");
        }
    }

    #[test]
    fn no_error_has_the_name_of_a_rust_type() {
        let places = [
            "steps: @",
            "steps: [@]",
            "steps: [{do: @}]",
            "steps: [{do: [@]}]",
            "steps: [{do: a, pick: @}]",
            "seed: @",
            "sets: {a: @}",
            "repeat: @",
            "repeat: {times: @}",
            "steady: [@]",
            "pick: {a: @}",
            "pick: {a: {pod: @}}",
            "pick: {a: {pod: {where: @}}}",
            "load: [{name: a, failsWith: [@]}]",
            "load: [{name: a, operations: [@]}]",
            "expect: [{count: @}]",
            "operator: @",
            "{apply: [&a @], nodes: *a}",
        ];
        let names =
            ["u8", "u32", "u64", "usize", "struct", "enum", "variant", "unit", "Option", "String", "Words", "File"];
        for place in places {
            for value in ["~", "0", "-1", "300", "1.5", "x", "true", "[x]", "{x: z}", "!!binary /w=="] {
                let text = place.replace('@', value);
                let error = Scenario::from_text(&text).err().map(|error| error.to_string()).unwrap_or_default();
                assert!(!names.iter().any(|name| error.contains(name)), "{text}: {error}");
            }
        }
    }

    #[test]
    fn pick_is_resolved_after_its_exceptions() {
        let text = "{steps: [], pick: {a: {pod: {except: [b, c]}}, b: {pod: {except: [c]}}, c: {pod: {}}}}";
        let picks = Scenario::from_text(text).unwrap().picks;
        assert_eq!(picks.names().collect::<Vec<_>>(), ["c", "b", "a"]);
        assert_eq!(picks.roles().count(), 1);
    }

    #[test]
    fn a_number_in_the_command_of_a_pick_is_an_argument() {
        let scenario = Scenario::from_text("{steps: [], pick: {a: {pod: {where: [test, 0644, -eq, 1.10]}}}}").unwrap();
        assert!(scenario.picks.pods[0].1.to_string().contains("`test 0644 -eq 1.10`"));
    }

    #[test]
    fn only_verbs_that_work_beside_a_running_cluster_are_steps() {
        let step = |line: &str| Scenario::from_text(&format!("steps: [{{do: {line}}}]"));
        for line in [
            "experiment judge",
            "experiment compare",
            "fault list",
            "experiment scenarios",
            "example web",
            "completion bash",
            "man pages",
        ] {
            assert!(step(line).is_ok(), "{line}");
        }
        for line in ["up", "experiment page", "sim", "bench commit --clients 2", "image list"] {
            let error = step(line).unwrap_err().to_string();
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
            let step = Scenario::from_text(&text).unwrap().steps.remove(0);
            assert_eq!(step.words[3..], expected, "{line}");
            assert_eq!(shlex::split(&step.text()).unwrap(), step.words);
        }
    }

    /// Returns a runner with a fixed seed.
    fn runner(cases: u32) -> TestRunner {
        let config = Config { cases, failure_persistence: None, ..Config::default() };
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha))
    }

    /// Generates the arguments of a container command, and whether the scenario file writes them as a list.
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
            let read = Scenario::from_text(&file.to_string())?;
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
        let ((), took) = time_limit::processor_time(|| {
            runner(500)
                .run(&texts, |text| {
                    if let Err(error) = Scenario::from_text(&text).map_err(|error| error.to_string()) {
                        prop_assert!(!error.is_empty() && error.chars().count() <= ERROR_CHARS_MAX + 1);
                    }
                    Ok(())
                })
                .unwrap();
            // Each of these inputs would exhaust the machine if it were expanded.
            let doubled: String = (0..60).map(|n| format!("&a{} [*a{n}, *a{n}], ", n + 1)).collect();
            for text in [
                format!("steps: [{{at: 0s, do: [&a0 [x], {doubled}]}}]"),
                format!("steps: {}", "[".repeat(500_000)),
                format!("steps: [{{at: 0s, do: [{}]}}]", "'a',".repeat(50_000)),
                format!("steps: [{{at: 0s, do: \"cordon {}\"}}]", "n1 ".repeat(50_000)),
                format!("steps: [{{at: {}s, do: fault clear}}]", "9".repeat(900_000)),
            ] {
                let outcome = Scenario::from_text(&text);
                assert!(outcome.is_err() || text.contains("cordon"), "{:.60}", text);
            }
        });
        assert!(took < PATIENCE, "it took {took:?}");
    }
}
