//! Scenario files that the simulator writes: a shorter one that fails in the same way, and the steps of a seed as command lines,
//! which a real cluster can run.

use std::collections::BTreeMap;

use console::error::CliError;
use domain::spec::{PodManagement, SetSpec};
use domain::{Command, Request};
use faults::arguments::{self, DiskState, Links, OneWay, ProcessOrPod, Repetition, ShortTime, Timing};
use faults::{Injection, ProcessName, Target, Targets};
use scenario::document::Document;
use scenario::manifests::idle_set;
use scenario::planned::PlannedStep;
use scenario::writing;
use scenario::yaml::Fields;
use serde_json::{Value, json};
use sim::history::{Question, What};
use sim::scenario::{Action, Direction, Process, Scenario};
use timeline::source::Source;

use super::played::Played;
use super::script::Script;
use crate::save::ABOUT_SEED;

/// The file without the steps that its failure does not need. Returns the text, and how many steps are left.
pub(super) fn shrink(script: &Script, seed: u64) -> Result<(String, usize), CliError> {
    let failure = |script: &Script| script.play(seed).failure_key();
    let wanted =
        failure(script).ok_or_else(|| CliError::refused("the scenario does not fail, so it cannot be shrunk"))?;
    let document = Document::new(&script.source, &script.plan.scenario)
        .map_err(|error| CliError::in_file(&script.source.path, error))?;
    let text_with = |steps: &[PlannedStep]| document.text_with(steps, seed, &Fields::new());
    let steps = sim::shrink_list(document.steps.clone(), |steps| {
        let source = Source { text: text_with(steps), ..script.source.clone() };
        Script::load(source).is_ok_and(|script| failure(&script).as_ref() == Some(&wanted))
    });
    Ok((text_with(&steps), steps.len()))
}

/// The file for a scenario of the simulator, and the kinds of steps that no command line has.
pub(super) fn to_file(scenario: &Scenario) -> (String, BTreeMap<String, usize>) {
    let (mut requests, mut crashed, mut pods, mut is_calm) = (Vec::new(), BTreeMap::new(), BTreeMap::new(), false);
    Played::from(scenario.clone()).judged(|fact| match &fact.what {
        What::Calm => is_calm = true,
        What::Asked { question: Question::Change(request), .. } if !is_calm => {
            requests.push((fact.at_ms, Request::clone(request)))
        }
        What::ProcessStarted { pod, uid, .. } => drop(pods.insert(*uid, pod.name.to_string())),
        What::ProcessEnded { uid, .. } => drop(crashed.insert(fact.at_ms, pods.get(uid).cloned())),
        _ => {}
    });
    let (mut lines, mut sets, mut left_out) =
        (Vec::<(u64, PlannedStep)>::new(), BTreeMap::new(), BTreeMap::<String, usize>::new());
    for step in scenario.steps.iter().filter(|step| step.at_ms < scenario.setup.faults_ms) {
        let line = match &step.action {
            Action::Operate { .. } => continue,
            Action::CrashPod { .. } => crashed.get(&step.at_ms).cloned().flatten().map(|pod| vec![crash(&pod)]),
            action => injections(action),
        };
        match line {
            Some(found) => lines.extend(found.into_iter().map(|fault| (step.at_ms, PlannedStep::fault(fault)))),
            None => *left_out.entry(kind_of(&step.action)).or_default() += 1,
        }
    }
    for (at_ms, request) in requests {
        match change_lines(&request.command, &mut sets) {
            Some(found) => lines.extend(found.into_iter().map(|line| (at_ms, PlannedStep::command(&line)))),
            None => *left_out.entry(kind_of(&request.command)).or_default() += 1,
        }
    }
    lines.sort_by_key(|(at_ms, _)| *at_ms);
    let mut steps: Vec<PlannedStep> = lines.into_iter().map(|(at_ms, step)| step.at_ms(at_ms)).collect();
    steps.iter_mut().for_each(PlannedStep::allow_failure);
    let Scenario { setup, .. } = scenario;
    let file = json!({
        "about": format!("{ABOUT_SEED} {} of the simulator.", setup.seed),
        "seed": setup.seed,
        "cluster": {"servers": setup.servers, "nodes": setup.nodes},
        "apply": sets.into_values().map(|(first, _)| first).collect::<Vec<Value>>(),
    });
    let comment: Vec<String> = left_out
        .iter()
        .map(|(kind, count)| format!("Left out, because no command line has it: {kind} ({count})"))
        .collect();
    (writing::new_scenario(&comment, file, &steps), left_out)
}

/// The name of the variant.
fn kind_of(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
}

fn target_of(process: Process) -> Target {
    match process {
        Process::Server(id) => ProcessName::Server(id).into(),
        Process::Node(number) => ProcessName::Node(number).into(),
    }
}

fn links(target: Process, from: &[Process], direction: Direction) -> Links {
    Links {
        from: from.iter().copied().filter(|other| *other != target).map(target_of).collect(),
        one_way: match direction {
            Direction::Both => None,
            Direction::In => Some(OneWay::In),
            Direction::Out => Some(OneWay::Out),
        },
        ..Links::of(target_of(target).into(), Timing::default())
    }
}

fn crash(pod: &str) -> Injection {
    Injection::Crash {
        target: Target::pod(pod).into(),
        after: None,
        nth: None,
        container: None,
        no_backoff: false,
        repetition: Repetition::default(),
    }
}

/// The faults of a real cluster that an action stands for.
fn injections(action: &Action) -> Option<Vec<Injection>> {
    let only = |target| Targets::from(target_of(target));
    let process = |target, for_ms| arguments::Process { target: only(target), timing: Timing::once(for_ms) };
    let lasting = |target| ProcessOrPod { target: only(target), timing: Timing::default() };
    let disk = |process, state, sync_time| Injection::Disk { process, state, sync_time };
    let repetition = Repetition::default();
    let restart = |target, new_boot| Injection::Restart { target: only(target), new_boot, repetition };
    Some(vec![match *action {
        Action::Partition { target, ref from, direction } => Injection::Partition(links(target, from, direction)),
        Action::Delay { target, ref from, direction, delay_ms, jitter_ms } => Injection::Delay {
            links: links(target, from, direction),
            by: ShortTime::of_ms(delay_ms),
            jitter: Some(ShortTime::of_ms(jitter_ms.min(delay_ms))),
        },
        Action::Loss { target, ref from, direction, permille } => {
            Injection::Loss { links: links(target, from, direction), permille: permille.clamp(1, 999) }
        }
        Action::Heal { target } => Injection::Heal { target: target.map(only) },
        Action::EndPartition { target, .. }
        | Action::EndDelay { target, .. }
        | Action::EndLoss { target, .. }
        | Action::MendDisk { target } => Injection::Heal { target: Some(only(target)) },
        Action::Break { target } => Injection::Reset { target: only(target), repetition },
        Action::Kill { target } | Action::PowerLoss { target: target @ Process::Server(_) } => {
            Injection::Kill(process(target, None))
        }
        Action::PowerLoss { target } => {
            return Some(vec![restart(target, true), Injection::Kill(process(target, None))]);
        }
        Action::ShutDown { node, grace_ms, off_ms } => {
            Injection::Shutdown(process(Process::Node(node), off_ms.map(|off_ms| grace_ms + off_ms)))
        }
        Action::Restart { target, new_boot } => restart(target, new_boot && matches!(target, Process::Node(_))),
        Action::Upgrade { server } => restart(Process::Server(server), false),
        Action::Pause { target } => Injection::Pause(lasting(target)),
        Action::Resume { target } => Injection::Resume { target: only(target) },
        Action::FailDisk { target, .. } => disk(process(target, Some(1_000)), DiskState::Fail, None),
        Action::FillDisk { target } => disk(process(target, None), DiskState::Full, None),
        Action::SlowDisk { target, sync_ms } => {
            disk(process(target, None), DiskState::Slow, Some(ShortTime::of_ms(sync_ms)))
        }
        Action::SetClock { target, ahead_ms } => Injection::Clock { process: lasting(target), ahead_ms },
        _ => return None,
    }])
}

/// `sets` has the first manifest of each set, and the hash of its present template.
fn change_lines(command: &Command, sets: &mut BTreeMap<String, (Value, String)>) -> Option<Vec<String>> {
    Some(vec![match command {
        Command::ApplySet { set, spec, .. } => return Some(set_lines(set.name.as_str(), spec, sets)),
        Command::ScaleSet { set, replicas, force_unready, .. } => {
            format!(
                "scale sts/{} --replicas={replicas}{}",
                set.name,
                if *force_unready { " --force-unready" } else { "" }
            )
        }
        Command::UndoRollout { set, .. } => format!("rollout undo sts/{}", set.name),
        Command::PauseRollout { set, is_paused } => {
            format!("rollout {} sts/{}", if *is_paused { "pause" } else { "resume" }, set.name)
        }
        Command::DeleteSet { set, orphan } => {
            format!("delete sts/{} --wait=false{}", set.name, if *orphan { " --cascade=orphan" } else { "" })
        }
        Command::DeletePod { pod, force: true, .. } => {
            format!("delete pod/{} --force --grace-period=0 --wait=false", pod.name)
        }
        Command::DeletePod { pod, .. } => format!("delete pod/{} --wait=false", pod.name),
        Command::DeleteClaim { claim } => format!("delete pvc/{} --wait=false", claim.name),
        Command::CordonNode { node } => format!("cordon {node}"),
        Command::UncordonNode { node } => format!("uncordon {node}"),
        Command::RemoveNode { node } => format!("delete node/{node} --wait=false"),
        Command::AddServer { .. } => "member add".to_owned(),
        Command::RemoveServer { server } => format!("member remove {}", server.name()),
        // A local cluster does these by itself.
        Command::ApplyClass { .. } | Command::AddressServer { .. } | Command::ConfirmRestart { .. } => {
            return Some(Vec::new());
        }
        _ => return None,
    }])
}

fn set_lines(name: &str, spec: &SetSpec, sets: &mut BTreeMap<String, (Value, String)>) -> Vec<String> {
    let hash = spec.template.hash.to_string();
    let Some((_, present)) = sets.get_mut(name) else {
        let manifest =
            idle_set(name, spec.replicas, spec.policy == PodManagement::Parallel, !spec.claim_templates.is_empty());
        sets.insert(name.to_owned(), (manifest, hash));
        return Vec::new();
    };
    let restart = (std::mem::replace(present, hash.clone()) != hash).then(|| format!("rollout restart sts/{name}"));
    [format!("scale sts/{name} --replicas={}", spec.replicas)].into_iter().chain(restart).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::played::FailureKey;
    use crate::sim::script::tests::script;

    #[test]
    fn the_steps_of_a_seed_are_a_file_that_can_be_played() {
        let texts: Vec<String> = (1..=8).map(|seed| to_file(&sim::generate::scenario(seed)).0).collect();
        crate::golden::check("sim.txt", &texts[..5].concat());
        for (seed, text) in (1..).zip(texts) {
            let script = script(&text).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            assert!(10 < script.plan.actions.len(), "{text}");
            assert_eq!(script.play(seed).judged(|_| {}).ended.violation, None, "seed {seed}");
        }
    }

    #[test]
    fn a_file_is_shrunk_to_the_steps_that_miss_the_same_expectation() {
        let text = "
servers: 1
sets: {web: 1}
steps:
- {at: 0s, do: fault partition n1 --for 9s}
- {at: 3s, do: fault delay s1 5ms}
- {at: 5s, do: delete pod web-0 --force --grace-period=0 --wait=false}
- {at: 8s, do: scale sts/web --replicas=2}
expect: [{end: holds < 9}, {never: two-at-once}]
rest: 0s
";
        let (shorter, count) = shrink(&script(text).unwrap(), 1).unwrap();
        assert!(count <= 2 && shorter.contains("--force") && !shorter.contains("scale"), "{shorter}");
        assert_eq!(script(&shorter).unwrap().play(1).failure_key(), Some(FailureKey::Expectation(1)));
    }

    #[test]
    fn a_shrunk_file_times_out_for_the_same_reason() {
        let steps = "[{do: get pods}, {do: fault kill n1}, {do: wait --for=delete pod/web-0 --timeout 15s}]";
        let text = format!("{{servers: 1, nodes: 1, sets: {{web: 1}}, steps: {steps}}}");
        let (shorter, count) = shrink(&script(&text).unwrap(), 1).unwrap();
        assert!(count == 2 && shorter.contains("fault kill"), "{shorter}");
    }
}
