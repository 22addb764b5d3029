//! What a scenario needs of this machine: programs, root, and the means for its faults.

use std::path::{Path, PathBuf};

use cli::commands::wait::WaitFor;
use domain::State;
use domain::feature::Feature;
use faults::{Endpoint, FaultKind, Injection, PodLinks, ProcessName, Selector, Sort};
use local_cluster::Request;
use scenario::condition::{Awaited, Condition};
use scenario::model_load::{ClientKind, ModelLoad};
use scenario::recipe::{Recipe, expansion};
use scenario::{At as _, Error, Scenario, Step};

/// A number of pods that is enough for every shape of a partition.
const EXAMPLE_PODS: usize = 5;

/// Refuses a scenario for which something is missing.
pub(crate) fn check(scenario: &Scenario) -> Result<(), Error> {
    super::commands::check_arguments(scenario)?;
    scenario.policy.check_real().at("policy")?;
    if scenario.reboot_ms.is_some() {
        console::print::note("warning: reboot: only the simulator follows this time; a local node boots at once");
    }
    let missing: Vec<_> = scenario.needs.iter().filter(|(program, _)| !is_installed(program)).collect();
    if !missing.is_empty() {
        let (programs, packages): (Vec<&str>, Vec<&str>) =
            missing.into_iter().map(|(program, package)| (program.as_str(), package.as_str())).unzip();
        return Err(
            format!("needs: this machine lacks {}; install: {}", programs.join(", "), packages.join(" ")).into()
        );
    }
    let is_of_disk = |step: &&Step| {
        !step.may_fail
            && matches!(step.action.injection(), Some(Injection::PowerLoss { .. } | Injection::Volume { .. }))
    };
    if let Some(step) = scenario.steps.iter().find(is_of_disk)
        && !rustix::process::geteuid().is_root()
        && let Err(error) = super::disks::probe_fuse()
    {
        return Err(format!("{}: do: this fault needs root, or the storage class fuse: {error}", step.place).into());
    }
    let sets_clock = |step: &&Step| {
        !step.may_fail && faults_of(step, &[]).iter().any(|kind| matches!(kind, FaultKind::PodClock { .. }))
    };
    if let Some(step) = scenario.steps.iter().find(sets_clock).filter(|_| agent::fake_clock::find_library().is_none()) {
        return Err(format!("{}: do: this fault needs libfaketime, which this machine lacks", step.place).into());
    }
    for load in &scenario.loads {
        if let Some(named) = load.model.as_ref().and_then(ModelLoad::recipe) {
            Recipe::open(&named.path).at(format_args!("{}: recipe", load.place))?;
        }
        if let Some(model) = &load.model {
            check_variables(model).at(&load.place)?;
        }
    }
    check_tools(&scenario.setup)?;
    check_tools(&scenario.steps)
}

/// Refuses the commands of a load if one of their variables cannot expand.
fn check_variables(load: &ModelLoad) -> Result<(), String> {
    let ClientKind::Commands { lines, .. } = &load.way else { return Ok(()) };
    for (function, command) in lines {
        for name in ["KEY", "OLD", "VALUE"] {
            expansion::check_expands(command, name).map_err(|reason| format!("{}: {reason}", function.as_str()))?;
        }
    }
    Ok(())
}

pub(super) fn check_tools(steps: &[Step]) -> Result<(), Error> {
    match steps.iter().find(|step| step.action.is_tool() && !is_installed(&step.words[0])) {
        Some(step) => Err(format!("{}: do: {} is not in PATH", step.place, step.words[0]).into()),
        None => Ok(()),
    }
}

/// Refuses a scenario with a fault that cannot work in a cluster.
pub(super) fn check_faults(
    scenario: &Scenario,
    processes: &[ProcessName],
    links: PodLinks,
    state: &State,
) -> Result<(), Error> {
    // A hold needs only the link between an agent and the servers.
    let is_about_traffic = scenario.loads.iter().any(|load| load.model.is_some()) && !awaits_hold(scenario);
    let bounds_memory = state.nodes.values().any(|node| {
        node.info.get(&"feature/memory-limits".into()).is_none_or(|text| Feature::parse(text.as_str()).is_on())
    });
    for step in &scenario.steps {
        for kind in faults_of(step, processes) {
            let names_pod = kind.endpoints().iter().any(|end| end.process().is_none());
            let cannot_reset = matches!(kind, FaultKind::PodReset { .. }) && links != PodLinks::All;
            let reason = match kind {
                _ if (kind.spares_pods(links) || cannot_reset) && names_pod && !step.may_fail => {
                    "pods have no networks of their own here, so this fault of a pod cannot work"
                }
                _ if kind.spares_pods(links) && !names_pod && is_about_traffic => {
                    "pods have no networks of their own here, so this fault would not affect their traffic. \
                     With `--from servers` it targets only the agent's links"
                }
                FaultKind::Memory { .. } if !bounds_memory && !step.may_fail => {
                    "this fault needs cgroups, which no node has here; they usually need root"
                }
                _ => continue,
            };
            return Err(format!("{}: do: {reason}", step.place).into());
        }
    }
    Ok(())
}

/// Whether a step or an expectation waits for a held pod.
fn awaits_hold(scenario: &Scenario) -> bool {
    let is_hold = |awaited: &Awaited| match &awaited.condition {
        Condition::Met { wanted: WaitFor::Condition { name, value }, .. } => {
            name.eq_ignore_ascii_case("Held") && value.eq_ignore_ascii_case("True")
        }
        _ => false,
    };
    let mut of_steps = scenario.steps.iter().filter_map(|step| Awaited::from_action(&step.action).ok().flatten());
    of_steps.any(|awaited| is_hold(&awaited)) || scenario.conditions().any(|(_, asked)| is_hold(&asked.awaited))
}

/// The faults that a step would begin. Each selector stands for some of `processes` of its sort. A mistake is left to the step.
fn faults_of(step: &Step, processes: &[ProcessName]) -> Vec<FaultKind> {
    let of_sort = |sort: Option<Sort>| {
        processes
            .iter()
            .filter(move |name| sort.is_none_or(|sort| Sort::of(**name) == sort))
            .map(|name| Endpoint::from(*name))
    };
    let mut resolve = |selector: &Selector| {
        Ok(match selector {
            Selector::Named(name) => vec![name.clone()],
            Selector::Pods(some) => {
                let pod = |number: usize| Endpoint::Pod { namespace: String::new(), name: number.to_string() };
                (0..EXAMPLE_PODS).take(some.count(EXAMPLE_PODS)).map(pod).collect()
            }
            Selector::Every(sort) => of_sort(*sort).collect(),
            Selector::Any { count, sort } => of_sort(Some(*sort)).take(*count).collect(),
            Selector::NodeOf(_) | Selector::Zone(_) => of_sort(Some(Sort::Node)).take(1).collect(),
            Selector::Leader | Selector::Followers | Selector::Stopped => of_sort(Some(Sort::Server)).take(1).collect(),
        })
    };
    let requests = step
        .action
        .injection()
        .and_then(|one| Request::of_injection(one, step.action.globals.namespace(), &mut resolve).ok());
    requests.iter().flatten().filter_map(Request::fault).map(|(kind, _)| kind).collect()
}

/// A name is looked up in `PATH`; an absolute path must exist.
pub(crate) fn is_installed(program: &str) -> bool {
    Path::new(program).is_absolute() && Path::new(program).exists() || find_in_path(program).is_some()
}

pub(super) fn find_in_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|dir| dir.join(program)).find(|file| file.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_cannot_reach_pods_is_refused_where_their_traffic_matters() {
        const MODEL: &str = "load: [{name: w, model: set, in: pods, add: a, read: r}]";
        let held = format!("{MODEL}\nexpect: [{{ever: wait --for=condition=Held pod/db-0}}]");
        let processes = ["s1", "n1", "n2"].map(|name| name.parse().unwrap());
        for (fault, rest, links, is_refused) in [
            ("partition pod/db-0", "", PodLinks::All, false),
            ("partition pod/db-0", "", PodLinks::None, true),
            ("partition n1 --from pod/db-0", "", PodLinks::None, true),
            ("partition n1", "", PodLinks::None, false),
            ("partition n1", &held, PodLinks::None, false),
            ("partition node of pod/db-0", MODEL, PodLinks::None, true),
            ("partition any node", MODEL, PodLinks::All, false),
            ("reset any pod", "", PodLinks::None, true),
            ("ring pods", "", PodLinks::None, true),
            ("split minority of pods", "", PodLinks::None, true),
            ("split n1", MODEL, PodLinks::None, true),
            ("delay n1 5ms", MODEL, PodLinks::None, true),
            ("partition n1 --from servers", MODEL, PodLinks::None, false),
            ("partition leader", MODEL, PodLinks::None, false),
            ("pause pod/db-0", MODEL, PodLinks::None, false),
            ("memory pod/db-0 8Mi", "", PodLinks::All, true),
        ] {
            let scenario = Scenario::from_text(&format!("steps: [{{do: fault {fault}}}]\n{rest}")).unwrap();
            let checked = check_faults(&scenario, &processes, links, &State::default());
            assert_eq!(checked.is_err(), is_refused, "{fault} in {links:?}: {checked:?}");
        }
    }
}
