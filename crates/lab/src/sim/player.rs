//! Plays the steps of a scenario in the simulated cluster, as `experiment run` carries them out on a real one: each begins at its
//! time, or when the one before it has ended.
//!
//! A simulated scenario has fixed times, and how long a step waits is known only when it has been simulated. So the steps
//! before are run for each wait. The same seed gives the same times.

use std::collections::BTreeMap;
use std::sync::Arc;

use cli::commands::fault::cluster_view::sample;
use cli::commands::wait::WaitFor;
use cli::targets::Selection;
use domain::State;
use domain::id::Key;
use domain::object::Pod;
use faults::{ClusterView, Endpoint, Injection, ProcessName, Selector};
use local_cluster::Request;
use scenario::action::Action;
use scenario::condition::{Awaited, Condition, Objects, TIMEOUT_MS_DEFAULT};
use scenario::expectation::Mode;
use scenario::policy::Controller;
use scenario::waiting::{NoObject, Waiting};
use scenario::{Place, Step, WARM_UP_MS};
use sim::checker::Violation;
use sim::scenario::{Action as SimAction, Operation, Setup};
use timeline::facts::{Facts, StepDone};
use timeline::{Snapshot, Timeline};
use trace::objects::Renderer;

use super::lookout::look_out;
use super::played::{CLIENT, Change, Failure, FailureKey, Played, STEP_FAILED, failed};
use super::policy::held_pods;
use super::recorder::clients_of;
use super::script::{self, Move, NAMESPACE, Plan, Script, TIME_MS_MAX};
use super::stage::Stage;

/// The storage class must exist before the first set, because the volumes need it.
const CLASS_AT_MS: u64 = 1_500;
const SETS_AT_MS: u64 = 2_000;
/// The time at which small sets are ready.
const BEGIN_MS: u64 = 30_000;
/// How long a step without a timeout waits.
const PATIENCE_MS: u64 = 3_600_000;
/// How long a selector waits for an election.
const LEADER_WITHIN_MS: u64 = 10_000;
/// The place of the exits that a policy takes.
const POLICY: &str = "policy";

impl Script {
    /// The scenario with this seed.
    pub(super) fn play(&self, seed: u64) -> Played {
        let file = &self.plan.scenario;
        let clients = clients_of(&file.loads).count() as u64 + 1;
        let setup = Setup { seed, clients, ..self.setup.clone() };
        let mut player = Player {
            stage: Stage::new(setup, BEGIN_MS, file.reboot_ms),
            plan: Arc::clone(&self.plan),
            name: self.source.name(),
            began_ms: BEGIN_MS,
            picked: BTreeMap::new(),
            changes: Vec::new(),
            done: Vec::new(),
            repetitions: BTreeMap::new(),
            controller: self.controller.clone(),
        };
        player.stage.put(0, SimAction::Steady { client: CLIENT, server: None });
        player.stage.operate(CLASS_AT_MS, Operation::ApplyClass);
        self.objects.iter().for_each(|operation| player.stage.operate(SETS_AT_MS, operation.clone()));
        let failure = match player.play(self) {
            Ok(()) => None,
            Err(Failed::Step(message) | Failed::TimedOut(message, _)) => {
                Some(Violation { checker: STEP_FAILED, at_ms: player.stage.now_ms, message }.into())
            }
            Err(Failed::Run(failure)) => Some(failure),
        };
        let Player { stage, plan, began_ms, picked, changes, done, .. } = player;
        let ended_ms = stage.scenario.steps.iter().map(|step| step.at_ms).fold(stage.now_ms, u64::max);
        let facts = Facts { began_ms, ended_ms, faults: stage.record.clone(), steps: done, ..Facts::default() };
        let run =
            Timeline { source: self.source.clone(), picked, is_simulated: true, seed, facts, ..Timeline::default() };
        Played { scenario: stage.until(ended_ms), changes, failure, file: Some((plan, run)) }
    }
}

/// Why the steps end early.
enum Failed {
    /// A real cluster would refuse the command.
    Step(String),
    TimedOut(String, Option<&'static str>),
    /// The run is over: a step has failed that must not, a core panicked, or the world found something.
    Run(Failure),
}

impl From<Violation> for Failed {
    fn from(violation: Violation) -> Self {
        Self::Run(violation.into())
    }
}

struct Player {
    stage: Stage,
    plan: Arc<Plan>,
    /// That of the scenario.
    name: String,
    /// The times in the file count from here.
    began_ms: u64,
    picked: BTreeMap<String, String>,
    changes: Vec<Change>,
    done: Vec<StepDone>,
    /// The later rounds of `--every`, by their time and the index of their step.
    repetitions: BTreeMap<(u64, usize), u32>,
    /// The policy, while it may still act.
    controller: Option<Controller>,
}

impl Player {
    fn play(&mut self, script: &Script) -> Result<(), Failed> {
        let selectors = self.plan.scenario.picks.selectors();
        if !selectors.is_empty() {
            let mut view = self.look(&selectors, self.stage.scenario.setup.seed)?;
            self.picked = self.plan.scenario.picks.resolve(&mut view)?;
            self.plan = Arc::new(Plan::new(&script.source, &self.picked)?);
        }
        let plan = Arc::clone(&self.plan);
        self.wait_for(&[Mode::SteadyBefore], plan.scenario.ready_ms).map_err(|failed| match failed {
            Failed::Step(reason) | Failed::TimedOut(reason, _) => {
                Failed::Step(format!("the cluster is not steady, so no step was executed: {reason}"))
            }
            failed @ Failed::Run(_) => failed,
        })?;
        self.start_load()?;
        self.began_ms = self.stage.now_ms;
        for (step, (action, awaited)) in plan.scenario.steps.iter().zip(&plan.actions) {
            self.advance((self.began_ms + step.at_ms.unwrap_or(0)).max(self.stage.now_ms + step.after_ms))?;
            let until_ms = self.stage.now_ms + step.within_ms.min(TIME_MS_MAX);
            let waited =
                step.conditions().try_for_each(|asked| self.wait(&asked.awaited.condition, until_ms, None, true));
            let at_ms = self.stage.now_ms;
            let outcome = waited.and_then(|()| self.execute(step, action, awaited.as_ref()));
            self.conclude(step, at_ms, outcome)?;
        }
        while let Some(next_ms) =
            self.stage.faults.next_end_ms().or(self.repetitions.keys().next().map(|(at_ms, _)| *at_ms))
        {
            self.advance(next_ms)?;
        }
        self.controller = None;
        let mut left = self.stage.faults.list();
        left.sort_by_key(|fault| fault.kind.stopped().is_some());
        for fault in left {
            // The restart of a process ends all faults that stop it.
            if self.stage.faults.find(fault.id).is_ok() {
                self.stage.request(&Request::End { id: fault.id }).map_err(Failed::Step)?;
            }
        }
        // The confirmation of a restart comes some seconds after its command, which waits for it on a real cluster.
        let done_ms = self.stage.scenario.steps.iter().map(|step| step.at_ms).fold(self.stage.now_ms, u64::max);
        self.advance(done_ms + plan.scenario.rest_ms)?;
        match self.wait_for(&[Mode::SteadyAfter, Mode::End], None) {
            // A condition that stays false is reported with the other expectations.
            Err(Failed::Step(_) | Failed::TimedOut(..)) => Ok(()),
            outcome => outcome,
        }
    }

    fn wait_for(&mut self, modes: &[Mode], least_ms: Option<u64>) -> Result<(), Failed> {
        let plan = Arc::clone(&self.plan);
        plan.scenario.expectations.iter().filter_map(|one| one.awaited_in(modes)).try_for_each(|asked| {
            let within_ms = asked.awaited.timeout_ms.max(least_ms).unwrap_or(TIMEOUT_MS_DEFAULT);
            let until_ms = self.stage.now_ms + within_ms.min(TIME_MS_MAX);
            self.wait(&asked.awaited.condition, until_ms, None, true)
        })
    }

    fn start_load(&mut self) -> Result<(), Failed> {
        let plan = Arc::clone(&self.plan);
        for (client, (load, number)) in clients_of(&plan.scenario.loads) {
            let mut server = None;
            if let Some(at) = &load.at {
                let found = self.look(std::slice::from_ref(at), self.stage.scenario.setup.seed)?.resolve(at);
                let found = found.map_err(|error| Failed::Step(format!("{}: at: {error}", load.place)))?;
                let exists =
                    |name: &ProcessName| matches!(name, ProcessName::Server(id) if *id <= plan.scenario.servers);
                let Some(ProcessName::Server(id)) = found.iter().filter_map(Endpoint::process).find(exists) else {
                    return Err(Failed::Step(format!("{}: at: there is no {at}", load.place)));
                };
                server = Some(id);
            }
            let at_ms = self.stage.now_ms + load.every_ms * u64::from(number) / u64::from(load.clients);
            self.stage.put(self.stage.now_ms, SimAction::Steady { client, server });
            self.stage.put(at_ms, SimAction::Count { client, every_ms: load.every_ms });
        }
        self.advance(self.stage.now_ms + if plan.scenario.loads.is_empty() { 0 } else { WARM_UP_MS })
    }

    /// Records a step. Its failure ends the run, unless it may fail.
    fn conclude(&mut self, step: &Step, at_ms: u64, outcome: Result<Vec<String>, Failed>) -> Result<(), Failed> {
        let now_ms = self.stage.now_ms;
        let key_of_timeout = match &outcome {
            Err(Failed::TimedOut(_, reason)) => Some(FailureKey::TimedOut(step.template.clone(), *reason)),
            _ => None,
        };
        let (resolved, error) = match outcome {
            _ if BEGIN_MS + TIME_MS_MAX < now_ms => {
                return Err(Failed::Run(failed(
                    step.place,
                    self.began_ms..now_ms,
                    "the simulator runs for 24 hours at most",
                )));
            }
            Ok(resolved) => (resolved, None),
            Err(Failed::Step(reason) | Failed::TimedOut(reason, _)) => (Vec::new(), Some(reason)),
            Err(failed @ Failed::Run(_)) => return Err(failed),
        };
        self.done.push(StepDone {
            index: step.place.index,
            at_ms,
            took_ms: now_ms - at_ms,
            resolved,
            error: error.clone(),
            ..StepDone::default()
        });
        let Some(reason) = error.filter(|_| !step.may_fail) else { return Ok(()) };
        let mut failure = failed(step.place, self.began_ms..now_ms, &reason);
        failure.key = key_of_timeout.unwrap_or(failure.key);
        Err(Failed::Run(failure))
    }

    /// Lets time pass, and repeats the faults that are due meanwhile.
    fn advance(&mut self, to_ms: u64) -> Result<(), Failed> {
        let plan = Arc::clone(&self.plan);
        while let Some(due) = self.repetitions.first_entry().filter(|due| due.key().0 <= to_ms) {
            let ((at_ms, index), round) = due.remove_entry();
            self.advance_with_policy(at_ms)?;
            if let (step, (Move::Fault(injection), _)) = (&plan.scenario.steps[index], &plan.actions[index]) {
                let outcome = self.inject(injection, step.place, round);
                self.conclude(step, at_ms, outcome)?;
            }
        }
        self.advance_with_policy(to_ms)
    }

    /// Lets time pass, and stops at each new hold and at each deadline of the policy.
    fn advance_with_policy(&mut self, to_ms: u64) -> Result<(), Failed> {
        // Without a fault, no pod is held.
        while let Some(controller) = self.controller.as_mut().filter(|_| !self.stage.record.is_empty())
            && self.stage.now_ms < to_ms
        {
            let until_ms =
                controller.next_deadline_ms().map_or(to_ms, |due_ms| due_ms.min(to_ms)).max(self.stage.now_ms);
            let mut held = None;
            let news_ms = look_out(&self.stage.clone().until(until_ms), self.stage.now_ms, |state, _| {
                controller.has_news(held.insert(held_pods(state)))
            })?;
            // As after a wait, the exit comes after all events of this time.
            self.stage.advance(news_ms.unwrap_or(until_ms) + u64::from(news_ms.is_some() || held.is_none()));
            let commands = held.map(|held| controller.reconcile(&held, self.stage.now_ms));
            commands.iter().flatten().try_for_each(|words| self.take_exit(words))?;
        }
        self.stage.advance(to_ms);
        Ok(())
    }

    fn take_exit(&mut self, words: &[String]) -> Result<(), Failed> {
        let place = Place { field: POLICY, index: 0, line: 0 };
        match script::action(&Action::parse_words(words)?)?.0 {
            Move::Fault(injection) => drop(self.inject(&injection, place, 0)?),
            Move::Operate(operations) => {
                self.changes.push(Change { at_ms: self.stage.now_ms, place, may_fail: true });
                self.operate_all(&operations, place);
            }
            other => unreachable!("invariant: {other:?} is no exit"),
        }
        Ok(())
    }

    /// Returns the resolved selectors.
    fn execute(&mut self, step: &Step, action: &Move, awaited: Option<&Awaited>) -> Result<Vec<String>, Failed> {
        let now_ms = self.stage.now_ms;
        if matches!(action, Move::Operate(_) | Move::Drain { .. }) {
            self.changes.push(Change { at_ms: now_ms, place: step.place, may_fail: step.may_fail });
        }
        match (action, awaited) {
            (Move::Look, None) => {}
            (Move::Look, Some(awaited)) => self.wait_as(awaited, None)?,
            (Move::Fault(injection), _) => {
                let timing = injection.repetition();
                let rounds = 1..timing.times.unwrap_or(1);
                self.repetitions.extend(
                    rounds.map(|round| {
                        ((now_ms + timing.every.unwrap_or(0) * u64::from(round), step.place.index), round)
                    }),
                );
                return self.inject(injection, step.place, 0);
            }
            (Move::Operate(operations), None) => self.operate_all(operations, step.place),
            (Move::Operate(operations), Some(awaited)) => {
                // The objects are those from before the change: others may get their names.
                let (state, _) = self.present(false)?;
                let waiting = Waiting::begin(&awaited.condition, &snapshot(&state)).map_err(Failed::from)?;
                self.operate_all(operations, step.place);
                self.wait_as(awaited, Some(waiting))?;
            }
            (Move::Drain { node, timeout_ms }, _) => self.drain(*node, *timeout_ms)?,
        }
        Ok(Vec::new())
    }

    fn inject(&mut self, injection: &Injection, place: Place, round: u32) -> Result<Vec<String>, Failed> {
        let refused = |error: faults::Error| Failed::Step(error.to_string());
        let seed = Step::seed(place.index, round, self.stage.scenario.setup.seed);
        let mut view = self.look(&injection.selectors(NAMESPACE).map_err(refused)?, seed)?;
        self.stage.faults.by = match place.field {
            POLICY => "the policy".to_owned(),
            _ => format!("{}, line {}", self.name, place.line),
        };
        let mut requests =
            Request::of_injection(injection, NAMESPACE, &mut |selector| view.resolve(selector)).map_err(refused)?;
        if injection.restarts_all() {
            requests.splice(..0, cli::commands::fault::restarts(&self.stage.faults.list()));
        }
        for request in requests {
            self.stage.request(&request).map_err(Failed::Step)?;
        }
        Ok(view.resolved)
    }

    /// The run is simulated only for selectors that need more than the faults.
    fn look(&mut self, selectors: &[Selector], seed: u64) -> Result<ClusterView, Failed> {
        let setup = &self.stage.scenario.setup;
        let (servers, nodes) = ((1..=setup.servers).map(ProcessName::Server), (1..=setup.nodes).map(ProcessName::Node));
        let stopped = self.stage.faults.list().into_iter().filter(|fault| fault.kind.needs_restart());
        let stopped = stopped.filter_map(|fault| fault.kind.stopped()).collect();
        let mut view = ClusterView {
            processes: servers.chain(nodes.clone()).collect(),
            stopped,
            ..ClusterView::empty(seed, sample)
        };
        if selectors.iter().all(|selector| matches!(selector, Selector::Named(_))) {
            return Ok(view);
        }
        let (state, leader) = self.present(selectors.iter().any(Selector::needs_leader))?;
        view.processes = state.servers.keys().map(|server| ProcessName::Server(server.0)).chain(nodes).collect();
        view.leader = leader.map(ProcessName::Server);
        for (name, node) in &state.nodes {
            let zone = node.meta.labels.get(&domain::affinity::ZONE.into()).map(ToString::to_string);
            view.zones.extend(name.as_str().parse().ok().zip(zone));
        }
        for selector in selectors {
            if let Selector::NodeOf(pod @ Endpoint::Pod { namespace, name }) = selector {
                let binding = state.pods.get(&Key::new(namespace, name)).and_then(|pod| pod.binding.as_ref());
                view.homes.extend(
                    binding.and_then(|binding| binding.node.as_str().parse().ok()).map(|node| (pod.clone(), node)),
                );
            }
        }
        Ok(view)
    }

    fn operate_all(&mut self, operations: &[Operation], place: Place) {
        for operation in operations {
            let operation = match operation.clone() {
                // Each restart needs another mark.
                Operation::RestartRollout { set, .. } => {
                    Operation::RestartRollout { set, mark: place.index.to_string() }
                }
                operation => operation,
            };
            self.stage.operate(self.stage.now_ms, operation);
        }
    }

    fn drain(&mut self, node: u64, timeout_ms: Option<u64>) -> Result<(), Failed> {
        self.stage.operate(self.stage.now_ms, Operation::Cordon { node });
        let (state, _) = self.present(false)?;
        let name = ProcessName::Node(node).to_string();
        let is_there =
            |pod: &Pod| pod.hold.is_none() && pod.binding.as_ref().is_some_and(|binding| binding.node.as_str() == name);
        let pods = state.pods.iter().filter(|(_, pod)| is_there(pod)).map(|(key, _)| key.name.to_string());
        let pods: Vec<String> = pods.collect();
        if pods.is_empty() {
            return Ok(());
        }
        let words: Vec<String> = pods.iter().map(|pod| format!("pod/{pod}")).collect();
        let condition = Condition::Gone(Objects::parse(&words, &Selection::default(), NAMESPACE)?);
        let awaited = Awaited { condition, timeout_ms };
        let waiting = Waiting::begin(&awaited.condition, &snapshot(&state)).map_err(Failed::from)?;
        for pod in pods {
            self.stage.operate(self.stage.now_ms, Operation::EvictNamedPod { pod });
        }
        self.wait_as(&awaited, Some(waiting))
    }

    /// The state after all changes so far, and the server that leads.
    fn present(&mut self, needs_leader: bool) -> Result<(Arc<State>, Option<u64>), Failed> {
        let (mut present, now_ms) = (None, self.stage.now_ms);
        let until_ms = now_ms + if needs_leader { LEADER_WITHIN_MS } else { PATIENCE_MS };
        let shown_ms = look_out(&self.stage.clone().until(until_ms), now_ms, |state, leader| {
            present = Some((Arc::clone(state), leader));
            leader.is_some() || !needs_leader
        });
        self.stage.advance(shown_ms?.unwrap_or(until_ms));
        present.ok_or_else(|| Failed::Step("no server answers".to_owned()))
    }

    fn wait_as<'a>(&mut self, awaited: &'a Awaited, begun: Option<Waiting<'a>>) -> Result<(), Failed> {
        let until_ms = self.stage.now_ms + awaited.timeout_ms.unwrap_or(PATIENCE_MS).min(TIME_MS_MAX);
        let is_for_creation = matches!(awaited.condition, Condition::Met { wanted: WaitFor::Creation, .. });
        self.wait(&awaited.condition, until_ms, begun, is_for_creation)
    }

    /// Waits for a condition, for which a step may have begun to wait. If it `is_patient`, it also waits for missing objects.
    fn wait<'a>(
        &mut self,
        condition: &'a Condition,
        until_ms: u64,
        begun: Option<Waiting<'a>>,
        is_patient: bool,
    ) -> Result<(), Failed> {
        let (mut waiting, mut newest) = (begun.map(Ok), Arc::<State>::default());
        loop {
            // What happens after the next repetition of a fault, or after the next exit, is not known yet.
            let repetition_ms = self.repetitions.keys().next().map(|(at_ms, _)| *at_ms);
            let exit_ms = self.controller.as_ref().and_then(Controller::next_deadline_ms);
            let to_ms = [repetition_ms, exit_ms].into_iter().flatten().fold(until_ms, u64::min).max(self.stage.now_ms);
            let mut has_new_hold = false;
            let met_ms = look_out(&self.stage.clone().until(to_ms), self.stage.now_ms, |state, _| {
                newest = Arc::clone(state);
                waiting.take_if(|waiting| is_patient && waiting.is_err());
                let is_over = match waiting.get_or_insert_with(|| Waiting::begin(condition, &snapshot(state))) {
                    Ok(waiting) => waiting.is_over(&snapshot(state)),
                    Err(_) => !is_patient,
                };
                has_new_hold = !is_over && self.controller.as_ref().is_some_and(|one| one.has_news(&held_pods(state)));
                is_over || has_new_hold
            });
            let met_ms = met_ms?;
            if has_new_hold || met_ms.is_none() && to_ms < until_ms {
                self.advance(met_ms.map_or(to_ms, |at_ms| at_ms + 1))?;
                continue;
            }
            // The next step begins after all events of this time.
            self.advance(met_ms.unwrap_or(until_ms) + 1)?;
            return match (waiting, met_ms) {
                (Some(Err(reason)), _) => Err(reason.into()),
                (_, Some(_)) => Ok(()),
                (Some(Ok(waiting)), None) => {
                    let obstacle = waiting.obstacle(&snapshot(&newest));
                    Err(Failed::TimedOut(format!("timed out: {}", obstacle.sentence), obstacle.reason))
                }
                (None, None) => Err(Failed::TimedOut("timed out: no server answers".to_owned(), None)),
            };
        }
    }
}

impl From<scenario::Error> for Failed {
    fn from(error: scenario::Error) -> Self {
        Self::Step(error.to_string())
    }
}

impl From<NoObject> for Failed {
    fn from(missing: NoObject) -> Self {
        Self::Step(missing.to_string())
    }
}

fn snapshot(state: &Arc<State>) -> Snapshot {
    Arc::<Renderer>::default().snapshot(Arc::clone(state))
}

#[cfg(test)]
mod tests {
    use sim::scenario::{Direction, Process};

    use super::*;
    use crate::sim::script::tests::script;

    fn play(text: &str) -> Played {
        script(text).unwrap().play(9)
    }

    /// The actions after the sets were made, with their times in the file.
    fn actions(text: &str) -> Vec<(u64, SimAction)> {
        let played = play(text);
        assert_eq!(played.failure, None);
        let steps = played.scenario.steps.into_iter().filter(|step| BEGIN_MS <= step.at_ms);
        steps.map(|step| (step.at_ms - BEGIN_MS, step.action)).collect()
    }

    const N1: Process = Process::Node(1);
    const N2: Process = Process::Node(2);

    #[test]
    fn command_lines_become_actions_and_faults_last_as_long_as_they_should() {
        let text = "
nodes: 2
sets: {shop: 2}
steps:
- {at: 0s, do: fault partition n1 --from s1 --one-way out --for 5s}
- {at: 1s, do: scale sts/shop --replicas=4}
- {at: 2s, do: fault pause n2}
- {at: 3s, do: fault resume n2}
- {at: 4s, do: fault restart n2 --new-boot}
- {at: 4s, do: fault kill s2}
- {at: 4s, do: fault pause n1 --for 9s}
";
        let links = (N1, vec![Process::Server(1)], Direction::Out);
        let (target, from, direction) = links.clone();
        let operate = |operation| SimAction::Operate { client: CLIENT, operation };
        let expected = [
            (0, SimAction::Partition { target, from, direction }),
            (1_000, operate(Operation::Scale { set: "shop".into(), replicas: 4 })),
            (2_000, SimAction::Pause { target: N2 }),
            (3_000, SimAction::Resume { target: N2 }),
            (4_000, SimAction::Restart { target: N2, new_boot: true }),
            (4_000, SimAction::Kill { target: Process::Server(2) }),
            (4_000, SimAction::Pause { target: N1 }),
            (5_000, SimAction::EndPartition { target: links.0, from: links.1, direction: links.2 }),
            (9_000, operate(Operation::ConfirmRestart { node: 2 })),
            (13_000, SimAction::Resume { target: N1 }),
            (13_000, SimAction::Restart { target: Process::Server(2), new_boot: false }),
        ];
        assert_eq!(actions(text), expected);
        let setup = play(text).scenario.setup;
        assert_eq!((setup.seed, setup.servers, setup.nodes, setup.faults_ms), (9, 3, 2, BEGIN_MS + 23_001));
    }

    #[test]
    fn policies_trade_outage_for_second_copies() {
        let measure = |exit: &str, more: &str| {
            let text = scenario::built_in::find("time-to-replace".as_ref()).unwrap().to_owned() + more;
            let with =
                [("exit", exit), ("delay", "2s"), ("cut", "40s")].map(|(name, value)| (name.into(), value.into()));
            let source = timeline::source::Source { text, with: with.into(), ..Default::default() };
            let (conclusion, measures, failure) = Script::load(source).unwrap().play(1).measure();
            assert_eq!(conclusion, verdict::Conclusion::Passed, "{exit}: {failure:?}");
            let measures = measures.unwrap();
            (measures.outage_ms.unwrap() / 1_000, measures.two_copies_ms > 0)
        };
        for (exit, more, outage_s, runs_twice) in [
            ("refuse", "", 40..45, false),
            ("force-delete", "", 3..6, true),
            ("delete-node", "", 3..6, true),
            ("power-off", "", 3..6, false),
            ("power-off", "reboot: 10s", 13..16, false),
            ("swarm", "", 21..24, true),
            ("kubernetes-statefulset", "", 40..45, false),
        ] {
            let found = measure(exit, more);
            assert!(outage_s.contains(&found.0) && found.1 == runs_twice, "{exit} {more}: {found:?}");
        }
    }

    #[test]
    fn outage_of_a_partition_is_its_length_whatever_else_happens() {
        for (lease, other_step, hold_s) in [
            ("2s", "{at: 25s, do: scale sts/db --replicas 0}", Some(2)),
            ("10s", "{at: 9s, do: fault clock node of pod/db-0 1ms --for 5s}", Some(10)),
            ("20s", "", Some(20)),
            ("40s", "", None),
        ] {
            let text = format!(
                "cluster: {{servers: 1, nodes: 2, lease: {lease}}}\nsets: {{db: 1}}
steps: [{{do: fault partition node of pod/db-0 --for 30s}}, {other_step}]"
            );
            let source = timeline::source::Source { text, ..Default::default() };
            let (conclusion, measures, failure) = Script::load(source).unwrap().play(1).measure();
            assert_eq!(conclusion, verdict::Conclusion::Passed, "{lease}: {failure:?}");
            let measures = measures.unwrap();
            assert!((30_000..34_000).contains(&measures.outage_ms.unwrap()), "{lease}: {measures:?}");
            assert_eq!(measures.hold_ms.map(|ms| (ms + 1_000) / 2_000 * 2), hold_s, "{lease}");
        }
    }

    #[test]
    fn a_fault_that_was_replaced_or_healed_does_not_end_the_next_one() {
        let text = "
steps:
- {at: 0s, do: fault partition n1 --for 5s}
- {at: 1s, do: fault partition n1 --for 9s}
- {at: 2s, do: fault delay n1 100ms --for 2s}
- {at: 3s, do: fault heal 3}
- {at: 3s, do: fault delay n1 7ms}
- {at: 6s, do: fault clear}
";
        let (target, from, direction) = (N1, Vec::new(), Direction::Both);
        let cut = SimAction::Partition { target, from: from.clone(), direction };
        let delay = |delay_ms| SimAction::Delay { target, from: from.clone(), direction, delay_ms, jitter_ms: 0 };
        let end_delay = SimAction::EndDelay { target, from: from.clone(), direction };
        let expected = [
            (0, cut.clone()),
            (1_000, cut),
            (2_000, delay(100)),
            (3_000, end_delay.clone()),
            (3_000, delay(7)),
            (6_000, SimAction::EndPartition { target, from: from.clone(), direction }),
            (6_000, end_delay),
        ];
        assert_eq!(actions(text), expected);
    }

    #[test]
    fn a_step_begins_when_the_wait_before_it_has_ended() {
        let text = "
nodes: 2
sets: {web: 2}
steps:
- {at: 0s, do: fault partition n2 --for 8s}
- {at: 1s, do: wait --for=condition=Held pod/web-1}
- {at: 1s, do: cordon n1}
- {at: 1s, do: rollout status sts/web}
- {at: 1s, do: uncordon n1}
";
        let played = play(text);
        assert_eq!(played.judged(|_| {}).ended.violation, None);
        let [held_ms, whole_ms] = [Operation::Cordon { node: 1 }, Operation::Uncordon { node: 1 }].map(|operation| {
            let action = SimAction::Operate { client: CLIENT, operation };
            played.scenario.steps.iter().find(|step| step.action == action).unwrap().at_ms - BEGIN_MS
        });
        assert!((1_001..8_000).contains(&held_ms), "the node is missed after some seconds: {held_ms}");
        assert!((8_000..60_000).contains(&whole_ms), "the pod is ready after the partition: {whole_ms}");
    }

    #[test]
    fn each_exit_from_a_hold_can_be_simulated() {
        for step in ["delete pod web-1 --force --grace-period=0", "delete node n2", "fault restart n2 --new-boot"] {
            let text = format!(
                "nodes: 2\nsets: {{web: 2}}\nsteps:\n- {{at: 0s, do: fault partition n2 --for 60s}}
- {{at: 5s, do: wait --for=condition=Held pod/web-1}}\n- {{at: 5s, do: {step}}}
- {{at: 6s, do: wait --for=condition=Ready pod/web-1 --timeout=40s}}"
            );
            assert_eq!(play(&text).judged(|_| {}).ended.violation, None, "{step}");
        }
    }

    #[test]
    fn a_drained_node_and_a_restarted_set_have_new_pods() {
        let text = "
sets: {web: 3}
steps:
- {at: 0s, do: drain n1}
- {at: 0s, do: wait --for=condition=Ready pod -l app=web --timeout=60s}
- {at: 0s, do: rollout restart sts web}
- {at: 1s, do: rollout status sts web}
- {at: 1s, do: delete pod web-0 --wait}
- {at: 1s, do: get pods}
";
        assert_eq!(play(text).judged(|_| {}).ended.violation, None);
    }

    #[test]
    fn a_repeated_fault_goes_on_while_a_later_step_waits_and_finds_each_new_leader() {
        let text = "
sets: {web: 1}
steps:
- {do: fault kill leader --for 2s --every 6s --times 3}
- {when: wait --for=condition=Held pod/web-0, within: 20s, do: cordon n1, mayFail: true}
expect: [{end: elections = 3}]
";
        let (judged, run) = play(text).recorded(|_| {});
        assert_eq!(judged.ended.violation, None);
        let facts = run.unwrap().facts;
        let spans: Vec<_> =
            facts.faults.iter().map(|fault| (fault.since_ms - BEGIN_MS, fault.until_ms.unwrap() - BEGIN_MS)).collect();
        assert_eq!(spans, [(0, 2_000), (6_000, 8_000), (12_000, 14_000)]);
        assert!(facts.steps[3].error.as_ref().unwrap().contains("timed out"), "{:?}", facts.steps);
    }

    #[test]
    fn the_built_in_scenarios_pass_except_for_the_one_with_a_bug() {
        for (name, text) in scenario::built_in::ALL {
            let played = play(text);
            let expectations = &played.file.as_ref().unwrap().0.scenario.expectations;
            let missed = (*name == "careless-force")
                .then(|| expectations.iter().position(|one| one.place.ends_with("expect[1]")).unwrap());
            assert_eq!(played.failure_key(), missed.map(FailureKey::Expectation), "{name}");
        }
    }

    #[test]
    fn the_lease_and_the_profile_of_the_cluster_decide_when_a_hold_begins() {
        for (option, seconds) in [
            ("nodes: 3", 1..4),
            ("server-argument: [--lease=10s, --grace, 3s]", 12..15),
            ("profile: kubernetes", 40..60),
        ] {
            let steps =
                "[{do: fault partition node of pod/web-0}, {do: wait --for=condition=Held pod/web-0 --timeout 2m}]";
            let played = play(&format!("{{cluster: {{{option}}}, sets: {{web: 1}}, steps: {steps}, rest: 0s}}"));
            assert_eq!(played.failure_key(), None, "{option}");
            let took_ms = played.file.unwrap().1.facts.steps[1].took_ms;
            assert!(seconds.contains(&(took_ms / 1_000)), "{option}: {took_ms}");
        }
    }

    #[test]
    fn random_faults_of_every_kind_can_be_replayed() {
        for seed in 0..3 {
            let played = play(&crate::commands::random::tests::example(seed, 3, false));
            assert_eq!(played.judged(|_| {}).ended.violation, None, "seed {seed}");
        }
    }

    #[test]
    fn a_step_that_would_fail_on_a_cluster_fails_here() {
        let table = [
            ("fault heal n1", "n1 has no partition or delay"),
            ("fault heal 7", "fault 7 not found"),
            ("fault resume n1", "n1 is not paused"),
            ("rollout undo sts/web", "no previous revision"),
            ("wait --for=condition=Held pod/web-0 --timeout=1s", "pod/web-0 does not meet --for=condition=Held; "),
        ];
        for (step, expected) in table {
            let text = |more| format!("sets: {{web: 1}}\nsteps:\n- {{at: 1s, do: {step}{more}}}");
            let violation = play(&text("")).judged(|_| {}).ended.violation.unwrap();
            assert!(violation.message.starts_with("line 3: steps[0], failed at +"), "{violation}");
            assert!(violation.message.contains(expected), "{violation}");
            assert_eq!(play(&text(", mayFail: true")).judged(|_| {}).ended.violation, None, "{step}");
        }
    }

    #[test]
    fn the_cause_of_a_miss_tells_a_pending_pod_from_a_missing_one() {
        use verdict::evaluation::Cause;
        let cause = |step: &str| {
            let expect = "[{end: wait --for=condition=Ready pod/web-0 --timeout=1s}]";
            let played = play(&format!(
                "{{servers: 1, nodes: 1, sets: {{web: 1}}, steps: [{step}], rest: 10s, expect: {expect}}}"
            ));
            let run = played.recorded(|_| {}).1.unwrap();
            verdict::judge(&played.file.unwrap().0.scenario, &run, &Ok(Default::default())).expectations.remove(0).cause
        };
        assert_eq!(cause(""), None);
        assert_eq!(cause("{do: scale sts/web --replicas=0}"), Some(Cause::NoObject));
        assert!(matches!(cause("{do: cordon n1}, {do: delete pod web-0}"), Some(Cause::State(Some(_)))));
    }
}
