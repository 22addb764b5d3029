//! `experiment simulate FILE`: the scenario of a file, with the part of each command line in the simulated cluster. Those that the
//! simulator cannot carry out are refused before the run, as are names that do not exist.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use api::convert::{REPLICAS_MAX, budget_from_wire, set_from_wire, template_to_wire};
use api::manifest::Object;
use api::name::check_set_name;
use cli::commands::delete::{Cascade, Delete};
use cli::commands::member::Member;
use cli::commands::rollout::Rollout;
use cli::manifests::Manifest;
use cli::targets::{Selection, Targets};
use cli::verb::Verb;
use client::Resource;
use console::error::CliError;
use domain::spec::{ClaimTemplate, SetSpec};
use faults::{FaultKind, Injection, ProcessName, Selector};
use local_cluster::{AGENTS_MAX, Request, SERVERS_MAX};
use scenario::action::Action;
use scenario::condition::{Awaited, Condition, Objects};
use scenario::expectation::Claim;
use scenario::policy::Controller;
use scenario::{At as _, Error, Inventory, Scenario, Step};
use sim::scenario::{Operation, Setup};
use timeline::source::Source;

use super::{options, policy};

/// No time in a scenario may be longer.
pub(super) const TIME_MS_MAX: u64 = 24 * 3_600_000;
pub(super) const NAMESPACE: &str = "default";
/// Only programs use the objects of these kinds, and simulated pods run none.
const FOR_PROGRAMS: [&str; 9] = [
    "ClusterRole",
    "ClusterRoleBinding",
    "ConfigMap",
    "Endpoints",
    "Role",
    "RoleBinding",
    "Secret",
    "Service",
    "ServiceAccount",
];
/// The class whose volumes behave as the simulated ones do.
const CLASS: &str = "standard";
/// The flags that would change the effect or the exit code of a command, each with its verb.
const MISSING_FLAGS: [(&str, &str); 7] = [
    ("scale", "--current-replicas"),
    ("drain", "--grace-period"),
    ("drain", "--disable-eviction"),
    ("drain", "--eviction-timeout"),
    ("delete", "--ignore-not-found"),
    ("status", "--check"),
    ("status", "--fail-on-two-copies"),
];

/// A scenario whose steps the simulator can carry out.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) source: Source,
    /// Its cluster, without the seed and the clients.
    pub(super) setup: Setup,
    /// The operations that make its sets and its budgets.
    pub(super) objects: Vec<Operation>,
    pub(super) controller: Option<Controller>,
    /// The steps before `pick` is resolved.
    pub(super) plan: Arc<Plan>,
}

/// A scenario with the effect of each step.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) scenario: Scenario,
    /// For each step its action, and the condition that ends it.
    pub(super) actions: Vec<(Move, Option<Awaited>)>,
}

/// The effect of a command line on the simulated cluster.
#[derive(Debug)]
pub(super) enum Move {
    /// It only reads, or waits.
    Look,
    /// Requests to the launcher.
    Fault(Injection),
    /// Changes, one after another.
    Operate(Vec<Operation>),
    /// Cordons a node, and evicts its pods.
    Drain { node: u64, timeout_ms: Option<u64> },
}

impl Script {
    pub(super) fn load(source: Source) -> Result<Self, CliError> {
        let plan = Plan::new(&source, &BTreeMap::new()).map_err(|reason| CliError::in_file(&source.path, reason))?;
        let file = &plan.scenario;
        for (field, count, least, most) in
            [("servers", file.servers, 1, SERVERS_MAX as u64), ("nodes", file.nodes, 0, AGENTS_MAX)]
        {
            if !(least..=most).contains(&count) {
                return Err(CliError::usage(
                    CliError::in_file(&source.path, format!("{field}: expected {least} to {most}, not {count}"))
                        .message,
                ));
            }
        }
        let setup = options::setup_of(file).map_err(|reason| CliError::in_file(&source.path, reason))?;
        let controller = policy::controller(&file.policy, &setup).at("policy");
        let controller = controller.map_err(|reason| CliError::in_file(&source.path, reason))?;
        let manifests = scenario::manifests::read(&source, file)?;
        let objects = objects(file, &manifests).map_err(|reason| CliError::in_file(&source.path, reason))?;
        let servers = (1..=file.servers).map(ProcessName::Server);
        let mut inventory = Inventory {
            processes: servers.chain((1..=file.nodes).map(ProcessName::Node)).collect::<BTreeSet<_>>(),
            sets: file.sets.iter().map(|(set, replicas)| ((NAMESPACE.to_owned(), set.clone()), 0..*replicas)).collect(),
            ..Inventory::default()
        };
        manifests.iter().for_each(|given| inventory.note_manifest(given));
        inventory.check(file).map_err(|reason| CliError::in_file(&source.path, reason))?;
        Ok(Self { source, setup, objects, controller, plan: Arc::new(plan) })
    }

    /// The seeds of the file.
    pub(super) fn seeds(&self) -> RangeInclusive<u64> {
        let (file, seed) = (&self.plan.scenario, self.plan.scenario.seed.unwrap_or(1));
        file.seeds.clone().unwrap_or(seed..=seed)
    }
}

impl Plan {
    pub(super) fn new(source: &Source, picked: &BTreeMap<String, String>) -> Result<Self, Error> {
        let scenario = Scenario::parse(source, picked)?;
        if let Some(load) = scenario.loads.iter().find(|load| !load.is_built_in()) {
            let field = if load.model.is_some() { "model" } else { "run" };
            return Err(format!("{}: {field}: the simulator has no programs", load.place).into());
        }
        if let Some((name, _)) = scenario.picks.pods.first() {
            return Err(format!("pick: {name}: the simulator cannot pick pods").into());
        }
        if scenario.operator.is_some() {
            return Err("operator: simulated pods run no programs".into());
        }
        if let Some(one) = scenario.expectations.iter().find(|one| matches!(one.claim, Claim::Object(_))) {
            return Err(
                format!("{}: the simulator lacks most kinds and fields, so it takes no `object`", one.place).into()
            );
        }
        if let Some(one) = scenario.expectations.iter().find(|one| matches!(one.claim, Claim::Recovers)) {
            return Err(format!("{}: recovers: simulated pods run no programs", one.place).into());
        }
        if let Some(step) = scenario.setup.first() {
            return Err(format!("{}: the simulator has no setup", step.place).into());
        }
        if let Some(step) = scenario.steps.iter().find(|step| !step.picks.is_empty()) {
            return Err(format!("{}: the simulator resolves picks only before the first step", step.place).into());
        }
        if let Some(step) =
            scenario.steps.iter().find(|step| step.prints.is_some() || step.retry_ms.or(step.timeout_ms).is_some())
        {
            return Err(format!("{}: the simulator has no `prints`, `retry` or `timeout`", step.place).into());
        }
        if let Some(step) = scenario.steps.iter().find(|step| step.hits.is_some()) {
            return Err(format!("{}: the simulator has no `hits`", step.place).into());
        }
        if let Some(step) = scenario.steps.iter().find(|step| step.when.iter().any(|when| when.condition().is_none())) {
            return Err(format!("{}: when: the simulator waits only for conditions", step.place).into());
        }
        for (place, asked) in scenario.conditions() {
            let checked = asked.awaited.condition.objects().map_or(Ok(()), Objects::check_simulated);
            checked.at(place)?;
        }
        if Some(TIME_MS_MAX) < scenario.reboot_ms {
            return Err("reboot: the simulator runs for 24 hours at most".into());
        }
        if TIME_MS_MAX < scenario.rest_ms {
            return Err("rest: the simulator runs for 24 hours at most".into());
        }
        let actions = scenario.steps.iter().map(|step| {
            let action = check_flags(step).and_then(|()| action(&step.action));
            let action = action.at(format_args!("{}: do", step.place))?;
            if TIME_MS_MAX < step.at_ms.unwrap_or(0).max(step.after_ms) {
                return Err(format!("{}: at: the simulator runs for 24 hours at most", step.place).into());
            }
            Ok(action)
        });
        Ok(Self { actions: actions.collect::<Result<_, Error>>()?, scenario })
    }
}

/// The operations for `sets` and `apply`.
fn objects(file: &Scenario, manifests: &[Manifest]) -> Result<Vec<Operation>, Error> {
    let mut operations = Vec::new();
    for (set, replicas) in &file.sets {
        check_set_name(set).map_err(|error| error.to_string()).at(format_args!("sets: {set:?}"))?;
        if REPLICAS_MAX < *replicas {
            return Err(format!("sets: {set}: expected at most {REPLICAS_MAX} pods, not {replicas}").into());
        }
        operations.push(Operation::Apply { set: set.clone(), replicas: *replicas, flavor: 0 });
    }
    for given in manifests.iter().filter(|given| !FOR_PROGRAMS.iter().any(|kind| given.kind() == *kind)) {
        let refusal = |reason: &dyn std::fmt::Display| {
            Error::from(format!("apply: {} {:?}: {reason}", given.kind(), given.name()))
        };
        let unsupported = || refusal(&"the simulator takes only sets and disruption budgets");
        let object = given.object().ok_or_else(unsupported)?;
        if !["", NAMESPACE].contains(&object.namespace()) {
            return Err(refusal(&"the simulator has only the namespace \"default\""));
        }
        if let Some(first) = api::convert::findings(object).first() {
            return Err(refusal(first));
        }
        let name = object.name().to_owned();
        operations.push(match object {
            Object::StatefulSet(set) => {
                let spec = set_from_wire(set).map_err(|error| refusal(&error))?.spec;
                if let Some(part) = missing_part(&spec) {
                    return Err(refusal(&format!("the simulator has no {part}")));
                }
                Operation::ApplyLike { set: name, spec: Arc::new(spec) }
            }
            Object::PodDisruptionBudget(budget) => Operation::ApplyNamedBudget {
                budget: name,
                spec: budget_from_wire(budget).map_err(|error| refusal(&error))?.spec,
            },
            _ => return Err(unsupported()),
        });
    }
    Ok(operations)
}

/// A part of a set that decides where or when its pods run, and that a simulated set lacks.
fn missing_part(spec: &SetSpec) -> Option<&'static str> {
    let template = &spec.template;
    let pod = serde_json::json!(template_to_wire(template).spec);
    let is_spread = pod["topologySpreadConstraints"].as_array().is_some_and(|items| !items.is_empty());
    let has_class = |claim: &ClaimTemplate| claim.spec.class.as_ref().is_some_and(|class| class.as_str() != CLASS);
    let parts = [
        ("nodeName", !template.node_name.as_str().is_empty()),
        ("nodeSelector", !template.node_selector.is_empty()),
        ("nodeAffinity", !template.node_affinity.is_empty()),
        ("such podAffinity or podAntiAffinity", !template.pod_affinity.is_empty()),
        ("topologySpreadConstraints", is_spread),
        ("readinessGates", !template.readiness_gates.is_empty()),
        ("finalizers of pods", !template.finalizers.is_empty()),
        ("claims outside of volumeClaimTemplates", !template.volumes.is_empty() || !template.ephemeral.is_empty()),
        ("other storage class than standard", spec.claim_templates.iter().any(has_class)),
    ];
    parts.into_iter().find_map(|(name, is_given)| is_given.then_some(name))
}

fn check_flags(step: &Step) -> Result<(), Error> {
    if step.words == ["why"] {
        return Err("the simulator has no `why` without an object, whose exit code depends on the state".into());
    }
    let has = |flag: &str| step.words.iter().any(|word| word.split('=').next() == Some(flag));
    match MISSING_FLAGS.iter().find(|(verb, flag)| has(verb) && has(flag)) {
        Some((verb, flag)) => Err(format!("the simulator has no `{verb} {flag}`").into()),
        None => Ok(()),
    }
}

pub(super) fn action(command: &Action) -> Result<(Move, Option<Awaited>), Error> {
    if command.globals.namespace.as_deref().is_some_and(|namespace| namespace != "default") {
        return Err("the simulator has only the namespace \"default\"".into());
    }
    if let Some(awaited) = Awaited::from_action(command)? {
        awaited.condition.objects().map_or(Ok(()), Objects::check_simulated)?;
        return Ok((Move::Look, Some(awaited)));
    }
    let operate = |operations| Ok((Move::Operate(operations), None));
    let unsupported = || {
        Err("unsupported command: the simulator has no programs, files and manifests. It knows faults, wait, scale, \
             rollout, cordon, uncordon, drain, delete, member add and remove, and commands that only read"
            .into())
    };
    if let Some(fault) = command.injection() {
        return check_fault(fault).map(|()| (Move::Fault(fault.clone()), None));
    }
    let Some(verb) = command.cluster_verb() else {
        return if command.is_listing() { Ok((Move::Look, None)) } else { unsupported() };
    };
    match verb {
        Verb::Scale(scale) => {
            let replicas = u32::try_from(scale.replicas).map_err(|_| "--replicas must not be negative".to_owned())?;
            let scaled = |set| match scale.force_unready {
                true => Operation::ScaleUnready { set, replicas },
                false => Operation::Scale { set, replicas },
            };
            let Targets::Objects(objects) = Targets::parse(&scale.targets)? else {
                return Err("the simulator scales only sets that are named".into());
            };
            let sets = objects.into_iter().map(|object| cli::targets::name_of_set(object).map(scaled));
            operate(sets.collect::<Result<_, _>>()?)
        }
        Verb::Rollout(verb) => rollout(verb),
        Verb::Cordon(args) => operate(each_node(&args.nodes, |node| Operation::Cordon { node })?),
        Verb::Uncordon(args) => operate(each_node(&args.nodes, |node| Operation::Uncordon { node })?),
        Verb::Drain(args) => Ok((Move::Drain { node: node(&args.node)?, timeout_ms: args.timeout }, None)),
        Verb::Delete(args) => deletions(args),
        Verb::Member(Member::Add { .. }) => operate(vec![Operation::AddServer]),
        Verb::Member(Member::Remove { names }) => {
            let server = |name: &String| match name.parse() {
                Ok(ProcessName::Server(server)) => Ok(Operation::RemoveNamedServer { server }),
                Ok(ProcessName::Node(_)) | Err(_) => Err(format!("invalid server {name:?}: expected s1, s2, …").into()),
            };
            operate(names.iter().map(server).collect::<Result<_, Error>>()?)
        }
        Verb::Get(_)
        | Verb::Describe(_)
        | Verb::Why(_)
        | Verb::Events(_)
        | Verb::Status(_)
        | Verb::Clusters(_)
        | Verb::Member(Member::List { .. }) => Ok((Move::Look, None)),
        _ => unsupported(),
    }
}

fn rollout(verb: &Rollout) -> Result<(Move, Option<Awaited>), Error> {
    let set_of = |words: &[String]| Targets::parse_set(words).map_err(|error| error.to_string());
    let operation = match verb {
        Rollout::Status { .. } | Rollout::History { .. } => return Ok((Move::Look, None)),
        Rollout::Undo { target, to_revision: 0 } => Operation::Undo { set: set_of(target)? },
        Rollout::Undo { .. } => return Err("the simulator goes back to the previous revision only".into()),
        Rollout::Pause { target } => Operation::PauseRollout { set: set_of(target)?, is_paused: true },
        Rollout::Resume { target } => Operation::PauseRollout { set: set_of(target)?, is_paused: false },
        // The player gives each restart a mark of its own.
        Rollout::Restart { target } => Operation::RestartRollout { set: set_of(target)?, mark: String::new() },
    };
    Ok((Move::Operate(vec![operation]), None))
}

/// Refuses a fault that the simulator does not have, or whose times are longer than it runs.
fn check_fault(fault: &Injection) -> Result<(), Error> {
    const NO_PROGRAMS: &str = "simulated pods run no programs that could be paused or read a clock";
    if let Injection::Bandwidth { .. } | Injection::Cpu { .. } | Injection::Memory { .. } = fault {
        return Err("the simulator has no sizes of messages, no processors and no memory".into());
    }
    if fault.is_of_account() || fault.heals_account() {
        return Err("simulated pods send no requests, so accounts have no faults".into());
    }
    if let Injection::PowerLoss { .. } = fault {
        return Err("simulated volumes have no data to lose; `fault restart NODE --new-boot` reboots a node".into());
    }
    if let Injection::Bridge(_) | Injection::Ring(_) = fault {
        return Err("the simulator has no bridge and no ring; `fault partition --from` cuts single links".into());
    }
    if fault.selectors(NAMESPACE).is_ok_and(|all| all.iter().any(|one| matches!(one, Selector::Pods(_)))) {
        return Err("the simulator takes pods only by their names".into());
    }
    // A selector stands for a node here, which can have every fault.
    let example = |selector: &Selector| match selector {
        Selector::Named(_) | Selector::Every(None) => selector.names(),
        _ => vec![ProcessName::Node(1).into()],
    };
    let requests = Request::of_injection(fault, NAMESPACE, &mut |selector| Ok(example(selector)))?;
    if requests.iter().any(|request| matches!(request, Request::ResumePod { .. })) {
        return Err(NO_PROGRAMS.into());
    }
    for (kind, for_ms) in requests.iter().filter_map(Request::fault) {
        let time_ms = match kind {
            FaultKind::Delay { delay_ms: ms, .. }
            | FaultKind::Disk { fault: fault_hooks::DiskFault::Slow { sync_ms: ms }, .. } => ms,
            FaultKind::Crash { container: Some(_), .. } => return Err("simulated pods have one container".into()),
            FaultKind::Crash { no_backoff: true, .. } => return Err("simulated pods always back off".into()),
            FaultKind::PodPause { .. } | FaultKind::PodClock { .. } => return Err(NO_PROGRAMS.into()),
            FaultKind::Volume { .. } | FaultKind::Damage { .. } => {
                return Err("simulated volumes have no files".into());
            }
            kind => check_sort(&kind).map(|()| 0)?,
        };
        if TIME_MS_MAX < time_ms.max(for_ms.unwrap_or(0)) {
            return Err("the simulator knows no time above 24 hours".into());
        }
    }
    Ok(())
}

/// Refuses a fault for a server that only nodes can have.
pub(super) fn check_sort(kind: &FaultKind) -> Result<(), Error> {
    match kind {
        FaultKind::Restart { target: ProcessName::Server(_), new_boot: true } => {
            Err("--new-boot is only for nodes".into())
        }
        FaultKind::Shutdown { target: ProcessName::Server(_) } => Err("only nodes can be shut down".into()),
        _ => Ok(()),
    }
}

fn deletions(args: &Delete) -> Result<(Move, Option<Awaited>), Error> {
    let Targets::Objects(objects) = Targets::parse(&args.targets)? else {
        return Err("the simulator deletes only objects that are named".into());
    };
    let orphan = match args.cascade {
        Cascade::Background => false,
        Cascade::Orphan => true,
        Cascade::Foreground => return Err("the simulator has no `delete --cascade=foreground`".into()),
    };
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
        other => Err(format!("the simulator has no {}", other.word()).into()),
    };
    let operations = objects.into_iter().map(operation).collect::<Result<_, Error>>()?;
    let objects = Objects::parse(&args.targets, &Selection::default(), NAMESPACE)?;
    let awaited = args.wait.then_some(Awaited { condition: Condition::Gone(objects), timeout_ms: Some(args.timeout) });
    Ok((Move::Operate(operations), awaited))
}

fn each_node(names: &[String], operation: impl Fn(u64) -> Operation) -> Result<Vec<Operation>, Error> {
    names.iter().map(|name| node(name).map(&operation)).collect()
}

fn node(name: &str) -> Result<u64, Error> {
    match name.strip_prefix("node/").unwrap_or(name).parse() {
        Ok(ProcessName::Node(number)) => Ok(number),
        Ok(ProcessName::Server(_)) | Err(_) => Err(format!("invalid node {name:?}: expected n1, n2, …").into()),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn script(text: &str) -> Result<Script, String> {
        Script::load(Source { text: text.to_owned(), ..Source::default() })
            .map_err(|error| error.message[2..].to_owned())
    }

    #[test]
    fn what_the_simulated_world_lacks_is_refused_with_its_line() {
        let table = [
            ("scale sts/shop --replicas=1", "there is no statefulset \"shop\": the sets are web"),
            ("exec web-0 -- true", "unsupported command: the simulator has no programs"),
            ("scale sts/web --replicas=1 --current-replicas=3", "no `scale --current-replicas`"),
            ("drain n1 --disable-eviction", "no `drain --disable-eviction`"),
            ("delete sts web --cascade foreground", "no `delete --cascade=foreground`"),
            ("status --check", "no `status --check`"),
            ("cordon s1", "invalid node \"s1\""),
            ("cordon n4", "there is no node \"n4\": the nodes are n1, n2, n3"),
            ("delete service web", "the simulator has no service"),
            ("delete pods --all", "only objects that are named"),
            ("wait --for=condition=Ready secret/a", "and no secret"),
            ("get pods -n other", "only the namespace"),
            ("fault partition n1 --for 25h", "no time above 24 hours"),
            ("fault delay n1 600000000000000ms", "no time above 24 hours"),
            ("fault shutdown s1", "only nodes"),
            ("fault bandwidth leader 1Ki", "no sizes of messages"),
            ("fault cpu s1 5%", "no processors"),
            ("fault power-loss nodes", "no data to lose"),
            ("fault crash pod/web-0 --no-backoff", "always back off"),
            ("fault pause pod/web-0", "no programs"),
            ("fault resume pod/web-0", "no programs"),
            ("fault clock pod/web-0 +1h", "no programs"),
            ("fault volume pod/web-0 full", "no files"),
            ("fault damage pod/web-0 log bit", "no files"),
            ("fault kill node of pod/web-7", "there is no pod"),
        ];
        for (step, expected) in table {
            let error = script(&format!("sets: {{web: 2}}\nsteps:\n- {{at: 0s, do: {step}}}")).unwrap_err();
            assert!(error.starts_with("line 3: steps[0]: do: ") && error.contains(expected), "{step}: {error}");
        }
        for (text, expected) in [
            ("sets: {Shop: 2}\nsteps: []", "sets: \"Shop\": "),
            ("sets: {web: 4000000000}\nsteps: []", "sets: web: expected at most 20000 pods"),
            ("{steps: [], load: [{name: own, run: ./put.sh}]}", "line 1: load[0]: run: the simulator has no programs"),
            ("{steps: [], expect: [{never: wait --for=condition=Held pod/a-0}]}", "expect[0]: there is no pod"),
            ("steps: [{when: starts a, do: fault clear}]", "only for conditions"),
            ("steps: [{when: recovers, do: fault clear}]", "only for conditions"),
            ("{steps: [], cluster: {zones: [a, b]}}", "cluster: zones: the simulator has only"),
            ("{steps: [], cluster: {storage-class: fuse}}", "cluster: storage-class: "),
            ("{steps: [], cluster: {agent-argument: --heartbeat=5s}}", "cluster: agent-argument: "),
            ("{steps: [], cluster: {server-argument: --tick=1s}}", "only --lease and --grace"),
            ("{steps: [], cluster: {server-argument: --lease=1s}}", "two heartbeat intervals"),
            ("{steps: [], apply: ['example:contrast']}", "apply: Deployment "),
            ("steps: [{at: 25h, do: fault clear}]", "24 hours at most"),
        ] {
            let error = script(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_set_is_refused_if_its_pods_would_run_elsewhere_or_later() {
        for (field, expected) in [
            ("nodeSelector: {disk: ssd}", "no nodeSelector"),
            ("volumes: [{name: data, persistentVolumeClaim: {claimName: shared}}]", "no claims outside"),
            (
                "topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]",
                "no topo",
            ),
        ] {
            let pod = format!(
                "{{metadata: {{labels: {{a: b}}}}, spec: {{containers: [{{name: a, image: busybox}}], {field}}}}}"
            );
            let spec = format!("{{selector: {{matchLabels: {{a: b}}}}, template: {pod}}}");
            let set = format!("{{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: db}}, spec: {spec}}}");
            let error = script(&format!("{{steps: [], apply: [{set}]}}")).unwrap_err();
            assert!(error.contains(expected), "{field}: {error}");
        }
    }

    #[test]
    fn a_cluster_of_an_impossible_size_is_wrong_usage() {
        for (text, expected) in [
            ("servers: 0\nsteps: []", "servers: expected 1 to 9, not 0"),
            ("servers: 10\nsteps: []", "servers: expected 1 to 9, not 10"),
            ("nodes: 201\nsteps: []", "nodes: expected 0 to 200, not 201"),
        ] {
            let error = Script::load(Source { text: text.to_owned(), ..Source::default() }).unwrap_err();
            assert!(error.message.ends_with(expected), "{error}");
            assert_eq!(error.failure, console::error::Failure::Usage);
        }
    }
}
