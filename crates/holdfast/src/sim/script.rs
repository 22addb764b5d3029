//! `sim --scenario FILE`: the scenario of a file, with the part of each command line in the simulated cluster. Those that the
//! simulator cannot carry out are refused before the run, as are names that do not exist.

use std::collections::BTreeSet;
use std::path::Path;

use api::convert::REPLICAS_MAX;
use api::name::check_set_name;
use client::Resource;
use local_cluster::{AGENTS_MAX, ProcessName, Request, SERVERS_MAX};
use sim::scenario::Operation;

use super::condition::{Awaited, Condition, Objects};
use crate::args::{Cli, Verb};
use crate::commands::delete::{Cascade, Delete};
use crate::commands::fault::{Fault, fault_request};
use crate::commands::member::Member;
use crate::commands::rollout::Rollout;
use crate::commands::wait::WaitFor;
use crate::error::CliError;
use crate::scenario::{self, Inventory, Place};
use crate::targets::{Selection, Targets};

/// No time in a scenario may be longer.
pub(super) const TIME_MS_MAX: u64 = 24 * 3_600_000;

/// A scenario whose steps the simulator can carry out.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) seed: Option<u64>,
    pub(super) servers: u64,
    pub(super) nodes: u64,
    /// The sets, each with its number of pods.
    pub(super) sets: Vec<(String, u32)>,
    pub(super) steps: Vec<Step>,
}

#[derive(Debug)]
pub(super) struct Step {
    pub(super) place: Place,
    pub(super) at_ms: u64,
    pub(super) may_fail: bool,
    pub(super) action: Action,
    /// The step ends when this is true.
    pub(super) awaited: Option<Awaited>,
}

/// The effect of a command line on the simulated cluster.
#[derive(Debug)]
pub(super) enum Action {
    /// It only reads, or waits.
    Look,
    /// A request to the launcher.
    Fault(Request),
    /// Changes, one after another.
    Operate(Vec<Operation>),
    /// Cordons a node, and evicts its pods.
    Drain { node: u64, timeout_ms: Option<u64> },
}

impl Script {
    pub(super) fn load(path: &Path) -> Result<Self, CliError> {
        let scenario = scenario::load(path, "simulated")?;
        for (field, count, least, most) in
            [("servers", scenario.servers, 1, SERVERS_MAX as u64), ("nodes", scenario.nodes, 0, AGENTS_MAX)]
        {
            if !(least..=most).contains(&count) {
                let message = format!("{}: {field}: expected {least} to {most}, not {count}", path.display());
                return Err(CliError::usage(message));
            }
        }
        Self::new(&scenario).map_err(|reason| CliError::refused(format!("{}: {reason}", path.display())))
    }

    pub(super) fn new(file: &scenario::Scenario) -> Result<Self, String> {
        let name = |name: &String| ("default".to_owned(), name.clone());
        for (set, replicas) in &file.sets {
            check_set_name(set).map_err(|error| format!("sets: {set:?}: {error}"))?;
            if REPLICAS_MAX < *replicas {
                return Err(format!("sets: {set}: expected at most {REPLICAS_MAX} pods, not {replicas}"));
            }
        }
        let servers = (1..=file.servers).map(ProcessName::Server);
        let inventory = Inventory {
            processes: servers.chain((1..=file.nodes).map(ProcessName::Node)).collect::<BTreeSet<_>>(),
            sets: file.sets.iter().map(|(set, replicas)| (name(set), 0..*replicas)).collect(),
            ..Inventory::default()
        };
        let steps = file.steps.iter().map(|step| {
            let (action, awaited) = action(&step.cli).map_err(|reason| format!("{}: do: {reason}", step.place))?;
            if TIME_MS_MAX < step.at_ms {
                return Err(format!("{}: at: the simulator runs for 24 hours at most", step.place));
            }
            Ok(Step { place: step.place, at_ms: step.at_ms, may_fail: step.may_fail, action, awaited })
        });
        let steps = steps.collect::<Result<_, String>>()?;
        inventory.check(&file.steps)?;
        let sets = file.sets.iter().map(|(set, replicas)| (set.clone(), *replicas)).collect();
        Ok(Self { seed: file.seed, servers: file.servers, nodes: file.nodes, sets, steps })
    }
}

fn action(cli: &Cli) -> Result<(Action, Option<Awaited>), String> {
    if cli.namespace.as_deref().is_some_and(|namespace| namespace != "default") {
        return Err("the simulator has only the namespace \"default\"".to_owned());
    }
    let operate = |operations| Ok((Action::Operate(operations), None));
    match &cli.verb {
        Verb::Fault(Fault::List) => Ok((Action::Look, None)),
        Verb::Fault(fault) => Ok((Action::Fault(fault_action(fault)?), None)),
        Verb::Scale(scale) => {
            let replicas = u32::try_from(scale.replicas).map_err(|_| "--replicas must not be negative".to_owned())?;
            let scaled = |set| match scale.force_unready {
                true => Operation::ScaleUnready { set, replicas },
                false => Operation::Scale { set, replicas },
            };
            let Targets::Objects(objects) = Targets::parse(&scale.targets).map_err(|error| error.to_string())? else {
                return Err("the simulator scales only sets that are named".to_owned());
            };
            let sets = objects.into_iter().map(|object| crate::targets::name_of_set(object).map(scaled));
            operate(sets.collect::<Result<_, _>>().map_err(|error| error.to_string())?)
        }
        Verb::Rollout(verb) => rollout(verb),
        Verb::Cordon(args) => operate(each_node(&args.nodes, |node| Operation::Cordon { node })?),
        Verb::Uncordon(args) => operate(each_node(&args.nodes, |node| Operation::Uncordon { node })?),
        Verb::Drain(args) => Ok((Action::Drain { node: node(&args.node)?, timeout_ms: args.timeout }, None)),
        Verb::Delete(args) => deletions(args),
        Verb::Wait(args) => {
            let wanted = WaitFor::parse(&args.wanted).map_err(|error| error.to_string())?;
            let objects = Objects { words: args.targets.clone(), selection: args.selection.clone() };
            objects.check()?;
            let condition = match wanted {
                WaitFor::Deletion => Condition::Gone(objects),
                wanted => Condition::Met { objects, wanted, text: args.wanted.clone() },
            };
            Ok((Action::Look, Some(Awaited { condition, timeout_ms: Some(args.timeout) })))
        }
        Verb::Member(Member::Add { .. }) => operate(vec![Operation::AddServer]),
        Verb::Member(Member::Remove { names }) => {
            let server = |name: &String| match name.parse() {
                Ok(ProcessName::Server(server)) => Ok(Operation::RemoveNamedServer { server }),
                Ok(ProcessName::Node(_)) | Err(_) => Err(format!("invalid server {name:?}: expected s1, s2, …")),
            };
            operate(names.iter().map(server).collect::<Result<_, _>>()?)
        }
        Verb::Get(_)
        | Verb::Describe(_)
        | Verb::Why(_)
        | Verb::Events(_)
        | Verb::Status(_)
        | Verb::Clusters(_)
        | Verb::Member(Member::List { .. }) => Ok((Action::Look, None)),
        _ => Err(
            "unsupported command: the simulator has no programs, files and manifests. It knows faults, wait, scale, \
                  rollout, cordon, uncordon, drain, delete, member add and remove, and commands that only read"
                .to_owned(),
        ),
    }
}

fn rollout(verb: &Rollout) -> Result<(Action, Option<Awaited>), String> {
    let set_of = |words: &[String]| Targets::parse_set(words).map_err(|error| error.to_string());
    let operation = match verb {
        Rollout::Status { target, watch: true, timeout } => {
            let condition = Condition::RolledOut(set_of(target)?);
            return Ok((Action::Look, Some(Awaited { condition, timeout_ms: *timeout })));
        }
        Rollout::Status { .. } | Rollout::History { .. } => return Ok((Action::Look, None)),
        Rollout::Undo { target, to_revision: 0 } => Operation::Undo { set: set_of(target)? },
        Rollout::Undo { .. } => return Err("the simulator goes back to the previous revision only".to_owned()),
        Rollout::Pause { target } => Operation::PauseRollout { set: set_of(target)?, is_paused: true },
        Rollout::Resume { target } => Operation::PauseRollout { set: set_of(target)?, is_paused: false },
        // The player gives each restart a mark of its own.
        Rollout::Restart { target } => Operation::RestartRollout { set: set_of(target)?, mark: String::new() },
    };
    Ok((Action::Operate(vec![operation]), None))
}

/// Checks the request, whose times must not be longer than the simulator runs.
fn fault_action(fault: &Fault) -> Result<Request, String> {
    let request = fault_request(fault, "default").map_err(|error| error.to_string())?;
    let times = match &request {
        Request::Partition { for_ms, .. } | Request::Loss { for_ms, .. } | Request::Pause { for_ms, .. } => {
            [*for_ms, None]
        }
        Request::Delay { for_ms, delay_ms, .. } => [*for_ms, Some(*delay_ms)],
        Request::Restart { target: ProcessName::Server(_), new_boot: true } => {
            return Err("--new-boot is only for nodes".to_owned());
        }
        Request::Shutdown { target: ProcessName::Server(_) } => return Err("only nodes can be shut down".to_owned()),
        _ => [None, None],
    };
    if times.into_iter().flatten().any(|time_ms| TIME_MS_MAX < time_ms) {
        return Err("the simulator knows no time above 24 hours".to_owned());
    }
    Ok(request)
}

fn deletions(args: &Delete) -> Result<(Action, Option<Awaited>), String> {
    let Targets::Objects(objects) = Targets::parse(&args.targets).map_err(|error| error.to_string())? else {
        return Err("the simulator deletes only objects that are named".to_owned());
    };
    let orphan = matches!(args.cascade, Cascade::Orphan);
    let grace_ms = match (args.force, args.now, args.grace_period) {
        (true, ..) => Some(0),
        (_, true, _) => Some(1_000),
        (_, _, seconds) => {
            seconds.map(|seconds| u64::try_from(seconds).unwrap_or(0).clamp(1, TIME_MS_MAX / 1_000) * 1_000)
        }
    };
    let operation = |(resource, name): (Resource, String)| match resource {
        Resource::StatefulSet => Ok(Operation::DeleteSet { set: name, orphan }),
        Resource::Pod => Ok(Operation::DeleteNamedPod { pod: name, grace_ms, force: args.force }),
        Resource::Claim => Ok(Operation::DeleteNamedClaim { claim: name }),
        Resource::Node => Ok(Operation::RemoveNode { node: node(&name)? }),
        other => Err(format!("the simulator has no {}", other.word())),
    };
    let operations = objects.into_iter().map(operation).collect::<Result<_, _>>()?;
    let objects = Objects { words: args.targets.clone(), selection: Selection::default() };
    let awaited = args.wait.then_some(Awaited { condition: Condition::Gone(objects), timeout_ms: Some(args.timeout) });
    Ok((Action::Operate(operations), awaited))
}

fn each_node(names: &[String], operation: impl Fn(u64) -> Operation) -> Result<Vec<Operation>, String> {
    names.iter().map(|name| node(name).map(&operation)).collect()
}

fn node(name: &str) -> Result<u64, String> {
    match name.strip_prefix("node/").unwrap_or(name).parse() {
        Ok(ProcessName::Node(number)) => Ok(number),
        Ok(ProcessName::Server(_)) | Err(_) => Err(format!("invalid node {name:?}: expected n1, n2, …")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(text: &str) -> Result<Script, String> {
        Script::new(&scenario::parse(text, "simulated").unwrap())
    }

    #[test]
    fn what_the_simulated_world_lacks_is_refused_with_its_line() {
        let table = [
            ("scale sts/shop --replicas=1", "there is no statefulset \"shop\": the sets are web"),
            ("exec web-0 -- true", "unsupported command: the simulator has no programs"),
            ("cordon s1", "invalid node \"s1\""),
            ("cordon n4", "there is no node \"n4\": the nodes are n1, n2, n3"),
            ("delete service web", "the simulator has no service"),
            ("delete pods --all", "only objects that are named"),
            ("wait --for=condition=Ready secret/a", "the simulator has no secret"),
            ("get pods -n other", "only the namespace"),
            ("fault partition n1 --for 25h", "no time above 24 hours"),
            ("fault delay n1 18446744073709551615ms", "no time above 24 hours"),
            ("fault shutdown s1", "only nodes"),
        ];
        for (step, expected) in table {
            let error = script(&format!("sets: {{web: 2}}\nsteps:\n- {{at: 0s, do: {step}}}")).unwrap_err();
            assert!(error.starts_with("line 3: steps[0]: do: ") && error.contains(expected), "{step}: {error}");
        }
        for (text, expected) in [
            ("sets: {Shop: 2}\nsteps: []", "sets: \"Shop\": "),
            ("sets: {web: 4000000000}\nsteps: []", "sets: web: expected at most 20000 pods"),
            ("steps: [{at: 25h, do: fault clear}]", "24 hours at most"),
        ] {
            let error = script(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_cluster_of_an_impossible_size_is_wrong_usage() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("scenario.yaml");
        for (text, expected) in [
            ("servers: 0\nsteps: []", "servers: expected 1 to 9, not 0"),
            ("servers: 10\nsteps: []", "servers: expected 1 to 9, not 10"),
            ("nodes: 201\nsteps: []", "nodes: expected 0 to 200, not 201"),
        ] {
            std::fs::write(&file, text).unwrap();
            let error = Script::load(&file).unwrap_err();
            assert!(error.message.ends_with(expected), "{error}");
            assert_eq!(error.failure, crate::error::Failure::Usage);
        }
    }
}
