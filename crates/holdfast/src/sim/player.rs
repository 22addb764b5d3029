//! Plays the steps of a scenario in the simulated cluster, as `fault run` carries them out on a real one: each begins at its
//! time, or when the one before it has ended.
//!
//! A simulated scenario has fixed times, and how long a step waits is known only when it has been simulated. So the steps
//! before are run for each wait. The same seed gives the same times.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::object::Pod;
use domain::{Command, State};
use local_cluster::{Endpoint, Fault, FaultKind, Faults, ProcessName, Request};
use pod_network::faults::Harm;
use sim::checker::Violation;
use sim::history::{Answer, Fact, Question, What};
use sim::scenario::{Deed, Direction, Operation, Process, Scenario, Setup, Step};
use sim::{Judged, Witness};

use super::condition::{Awaited, Condition, Objects, Waiting};
use super::quietly;
use super::script::{self, Action, Script, TIME_MS_MAX};
use crate::commands::fault::end_request;
use crate::output::duration;
use crate::scenario::Place;
use crate::targets::Selection;

/// The storage class must exist before the first set, because the volumes need it.
const CLASS_AT_MS: u64 = 1_500;
const SETS_AT_MS: u64 = 2_000;
/// The time at which small sets are ready. The times in the file are relative to it.
const BEGIN_MS: u64 = 30_000;
/// The default grace of an agent for its pods.
const SHUTDOWN_GRACE_MS: u64 = agent::SHUTDOWN_GRACE_MS_DEFAULT;
/// How long after the restart of a node it is confirmed. By then, a node that is cut off counts as unreachable; a node
/// that is not has reported its new boot.
const CONFIRM_AFTER_MS: u64 = 5_000;
/// How long a step without a timeout waits.
const PATIENCE_MS: u64 = 3_600_000;
/// All command lines come from one client.
const CLIENT: u64 = 1;
/// The name under which a failed step is reported.
const STEP_FAILED: &str = "scenario";
/// The name under which a run ends that has shown enough.
const STOPPED: &str = "stopped";

/// A scenario with the times of a seed.
#[derive(Debug)]
pub(super) struct Played {
    pub(super) scenario: Scenario,
    /// The steps with changes, in the order of their times.
    changes: Vec<Change>,
    /// The step that failed. None is played after it.
    failure: Option<Violation>,
}

#[derive(Clone, Copy, Debug)]
struct Change {
    at_ms: u64,
    place: Place,
    may_fail: bool,
}

impl From<Scenario> for Played {
    fn from(scenario: Scenario) -> Self {
        Self { scenario, changes: Vec::new(), failure: None }
    }
}

impl Played {
    /// Runs the scenario before all checkers. A failed step is a violation, too.
    pub(super) fn judged(&self, mut also: impl FnMut(&Fact)) -> Judged {
        let mut refusals = Refusals { changes: &self.changes, asked: BTreeMap::new(), is_calm: false, first: None };
        let mut judged = quietly(|| {
            sim::judged(&self.scenario, |fact| {
                refusals.see(fact);
                also(fact);
            })
        });
        judged.ended.violation = judged.ended.violation.or(refusals.first).or_else(|| self.failure.clone());
        judged
    }

    /// Runs the scenario twice, to check that it is deterministic.
    pub(super) fn judged_twice(&self) -> Judged {
        let judged = quietly(|| sim::judged_twice(&self.scenario));
        if judged.ended.violation.is_some() { judged } else { self.judged(|_| {}) }
    }
}

/// Looks for changes that the servers refused.
struct Refusals<'a> {
    changes: &'a [Change],
    /// When each change was requested that has no answer yet.
    asked: BTreeMap<u64, u64>,
    /// The simulator itself makes changes after the steps.
    is_calm: bool,
    first: Option<Violation>,
}

impl Refusals<'_> {
    fn see(&mut self, fact: &Fact) {
        match &fact.what {
            What::Calm => self.is_calm = true,
            // A restart need not be confirmed if the node has reported it.
            What::Asked { client: CLIENT, operation, question: Question::Change(request) }
                if !self.is_calm && !matches!(request.command, Command::ConfirmRestart { .. }) =>
            {
                self.asked.insert(*operation, fact.at_ms);
            }
            What::Answered { client: CLIENT, operation, answer } => {
                let Some(asked_ms) = self.asked.remove(operation) else { return };
                let step = self.changes.iter().rev().find(|change| change.at_ms <= asked_ms);
                if let (Answer::Rejected { rejection }, Some(step)) = (answer, step)
                    && !step.may_fail
                {
                    self.first.get_or_insert_with(|| failed(step.place, fact.at_ms, &rejection.to_string()));
                }
            }
            _ => {}
        }
    }
}

fn failed(place: Place, at_ms: u64, reason: &str) -> Violation {
    let after = duration::format_ms(at_ms.saturating_sub(BEGIN_MS));
    Violation { checker: STEP_FAILED, at_ms, message: format!("{place}, failed at +{after}: {reason}") }
}

impl Script {
    /// The scenario with this seed.
    pub(super) fn play(&self, seed: u64) -> Played {
        let setup = Setup { servers: self.servers, nodes: self.nodes, ..Setup::plain(seed) };
        let mut player = Player {
            scenario: Scenario { setup, steps: Vec::new() },
            faults: Faults::default(),
            now_ms: BEGIN_MS,
            changes: Vec::new(),
        };
        player.operate(CLASS_AT_MS, Operation::ApplyClass);
        for (set, replicas) in &self.sets {
            player.operate(SETS_AT_MS, Operation::Apply { set: set.clone(), replicas: *replicas, flavor: 0 });
        }
        let mut failure = None;
        for step in &self.steps {
            player.advance(BEGIN_MS + step.at_ms);
            let began_ms = player.now_ms;
            if matches!(step.action, Action::Operate(_) | Action::Drain { .. }) {
                player.changes.push(Change { at_ms: began_ms, place: step.place, may_fail: step.may_fail });
            }
            let outcome = player.carry_out(step);
            let outcome = match BEGIN_MS + TIME_MS_MAX < player.now_ms {
                true => Err(Failed::Step("the simulator runs for 24 hours at most".to_owned())),
                false => outcome,
            };
            match outcome {
                Err(Failed::Step(_)) if step.may_fail => {}
                Ok(()) => {}
                Err(Failed::Step(reason)) => {
                    failure = Some(failed(step.place, player.now_ms, &reason));
                    break;
                }
                Err(Failed::Promise(violation)) => {
                    failure = Some(violation);
                    break;
                }
            }
        }
        if failure.is_none() {
            while let Some(end_ms) = player.faults.next_end_ms() {
                player.advance(end_ms);
            }
        }
        let Player { mut scenario, changes, now_ms, .. } = player;
        scenario.steps.sort_by_key(|step| step.at_ms);
        let last_ms = scenario.steps.last().map_or(now_ms, |step| step.at_ms);
        scenario.setup.faults_ms = last_ms.max(now_ms) + 1;
        Played { scenario, changes, failure }
    }
}

/// Why the steps end early.
enum Failed {
    /// A real cluster would refuse the command, or it would time out.
    Step(String),
    /// A core panicked, or the world found something.
    Promise(Violation),
}

impl From<local_cluster::Refused> for Failed {
    fn from(refused: local_cluster::Refused) -> Self {
        Self::Step(refused.message)
    }
}

struct Player {
    scenario: Scenario,
    /// The faults, with the same rules as in a local cluster.
    faults: Faults,
    now_ms: u64,
    changes: Vec<Change>,
}

impl Player {
    fn put(&mut self, at_ms: u64, deed: Deed) {
        self.scenario.steps.push(Step { at_ms, deed });
    }

    fn operate(&mut self, at_ms: u64, operation: Operation) {
        self.put(at_ms, Deed::Operate { client: CLIENT, operation });
    }

    /// Lets time pass, and ends the faults whose time is over.
    fn advance(&mut self, to_ms: u64) {
        while let Some(end_ms) = self.faults.next_end_ms().filter(|end_ms| *end_ms <= to_ms) {
            let ended = self.faults.end_due(end_ms);
            self.put_ends(end_ms, &ended);
        }
        self.now_ms = self.now_ms.max(to_ms);
    }

    fn put_ends(&mut self, at_ms: u64, ended: &[Fault]) {
        ended.iter().filter_map(|fault| end_of(&fault.kind)).for_each(|deed| self.put(at_ms, deed));
    }

    fn carry_out(&mut self, step: &script::Step) -> Result<(), Failed> {
        match (&step.action, &step.awaited) {
            (Action::Look, None) => Ok(()),
            (Action::Look, Some(awaited)) => self.wait(awaited, None),
            (Action::Fault(request), _) => self.request(request),
            (Action::Operate(operations), None) => {
                self.operate_all(operations, step.place);
                Ok(())
            }
            (Action::Operate(operations), Some(awaited)) => {
                // The objects are those from before the change: others may get their names.
                let state = self.present()?;
                let waiting = Waiting::begin(&awaited.condition, &state).map_err(Failed::Step)?;
                self.operate_all(operations, step.place);
                self.wait(awaited, Some(waiting))
            }
            (Action::Drain { node, timeout_ms }, _) => self.drain(*node, *timeout_ms),
        }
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
            self.operate(self.now_ms, operation);
        }
    }

    fn drain(&mut self, node: u64, timeout_ms: Option<u64>) -> Result<(), Failed> {
        self.operate(self.now_ms, Operation::Cordon { node });
        let state = self.present()?;
        let name = ProcessName::Node(node).to_string();
        let is_there =
            |pod: &Pod| pod.hold.is_none() && pod.binding.as_ref().is_some_and(|binding| binding.node.as_str() == name);
        let pods = state.pods.iter().filter(|(_, pod)| is_there(pod)).map(|(key, _)| key.name.to_string());
        let pods: Vec<String> = pods.collect();
        if pods.is_empty() {
            return Ok(());
        }
        let words = pods.iter().map(|pod| format!("pod/{pod}")).collect();
        let condition = Condition::Gone(Objects { words, selection: Selection::default() });
        let awaited = Awaited { condition, timeout_ms };
        let waiting = Waiting::begin(&awaited.condition, &state).map_err(Failed::Step)?;
        for pod in pods {
            self.operate(self.now_ms, Operation::EvictNamedPod { pod });
        }
        self.wait(&awaited, Some(waiting))
    }

    /// Carries out a request as the launcher of a local cluster does.
    fn request(&mut self, request: &Request) -> Result<(), Failed> {
        let now_ms = self.now_ms;
        match request {
            Request::Partition { .. } | Request::Delay { .. } | Request::Loss { .. } => {
                request.link_fault().into_iter().for_each(|(kind, for_ms)| self.begin(kind, for_ms));
            }
            Request::Heal { target } => {
                let ended = self.faults.heal(target.as_ref())?;
                self.put_ends(now_ms, &ended);
            }
            Request::End { id } => self.end(*id)?,
            Request::Kill { target } => {
                self.check_runs(*target)?;
                self.end_process_faults(*target);
                self.begin(FaultKind::Kill { target: *target }, None);
            }
            Request::Shutdown { target } => {
                self.check_runs(*target)?;
                self.begin(FaultKind::Shutdown { target: *target }, None);
            }
            Request::Restart { target, new_boot } => {
                self.end_process_faults(*target);
                self.put(now_ms, Deed::Restart { target: process(*target), new_boot: *new_boot });
                if let (ProcessName::Node(node), true) = (*target, *new_boot) {
                    self.operate(now_ms + CONFIRM_AFTER_MS, Operation::ConfirmRestart { node });
                }
            }
            Request::Pause { target, for_ms } => {
                self.check_runs(*target)?;
                if self.faults.is_paused(*target) {
                    return Err(Failed::Step(format!("{target} is already paused")));
                }
                self.begin(FaultKind::Pause { target: *target }, *for_ms);
            }
            Request::Resume { target } => {
                if !self.faults.is_paused(*target) {
                    return Err(Failed::Step(format!("{target} is not paused")));
                }
                self.end_process_faults(*target);
            }
            Request::Clear => {
                let ended =
                    self.faults.end(|fault| fault.kind.is_on_links() || matches!(fault.kind, FaultKind::Pause { .. }));
                self.put_ends(now_ms, &ended);
            }
            Request::Status
            | Request::List
            | Request::Forwards { .. }
            | Request::AddServer
            | Request::RemoveServer { .. }
            | Request::Down { .. } => {}
        }
        Ok(())
    }

    fn end(&mut self, id: u64) -> Result<(), Failed> {
        match end_request(self.faults.find(id)?) {
            Request::End { .. } => {
                let ended = self.faults.end(|fault| fault.id == id);
                self.put_ends(self.now_ms, &ended);
                Ok(())
            }
            restart => self.request(&restart),
        }
    }

    fn begin(&mut self, kind: FaultKind, for_ms: Option<u64>) {
        let deed = beginning_of(&kind);
        let begun = self.faults.add(kind, self.now_ms, for_ms);
        // A fault of the very same links goes on, and only its delay and its end are others.
        let ended: Vec<Fault> =
            begun.replaced.into_iter().filter(|fault| end_of(&fault.kind) != end_of(&begun.fault.kind)).collect();
        self.put_ends(self.now_ms, &ended);
        deed.into_iter().for_each(|deed| self.put(self.now_ms, deed));
    }

    /// Ends the faults of a process, but not those of its links.
    fn end_process_faults(&mut self, target: ProcessName) {
        let ended = self.faults.end(|fault| !fault.kind.is_on_links() && fault.kind.target() == target);
        self.put_ends(self.now_ms, &ended);
    }

    fn check_runs(&self, target: ProcessName) -> Result<(), Failed> {
        let ending = self.faults.list().into_iter().find(|fault| {
            matches!(fault.kind, FaultKind::Kill { .. } | FaultKind::Shutdown { .. }) && fault.kind.target() == target
        });
        ending.map_or(Ok(()), |fault| Err(Failed::Step(format!("{target} is not running: {}", fault.kind))))
    }

    /// The state after all changes so far.
    fn present(&mut self) -> Result<Arc<State>, Failed> {
        let mut present = None;
        let shown_ms = self.simulate(self.now_ms + PATIENCE_MS, |state| {
            present = Some(Arc::clone(state));
            true
        })?;
        self.advance(shown_ms.unwrap_or(self.now_ms));
        present.ok_or_else(|| Failed::Step("no server answers".to_owned()))
    }

    /// Waits for the end of a step, which may have begun to wait.
    fn wait<'a>(&mut self, awaited: &'a Awaited, begun: Option<Waiting<'a>>) -> Result<(), Failed> {
        let until_ms = self.now_ms + awaited.timeout_ms.unwrap_or(PATIENCE_MS).min(TIME_MS_MAX);
        let (mut waiting, mut newest) = (begun.map(Ok), Arc::default());
        let met_ms = self.simulate(until_ms, |state| {
            newest = Arc::clone(state);
            match waiting.get_or_insert_with(|| Waiting::begin(&awaited.condition, state)) {
                Ok(waiting) => waiting.is_over(state),
                Err(_) => true,
            }
        })?;
        // The next step begins after all events of this time.
        self.advance(met_ms.unwrap_or(until_ms) + 1);
        match (waiting, met_ms) {
            (Some(Err(reason)), _) => Err(Failed::Step(reason)),
            (_, Some(_)) => Ok(()),
            (Some(Ok(waiting)), None) => Err(Failed::Step(waiting.timed_out(&newest))),
            (None, None) => Err(Failed::Step("timed out: no server answers".to_owned())),
        }
    }

    /// Runs the steps so far, and shows each state from the present time on to `look`, until it returns true. Returns the time
    /// of that state.
    fn simulate(&self, until_ms: u64, look: impl FnMut(&Arc<State>) -> bool) -> Result<Option<u64>, Failed> {
        let mut scenario = self.scenario.clone();
        let mut faults = self.faults.clone();
        while let Some(end_ms) = faults.next_end_ms().filter(|end_ms| *end_ms <= until_ms) {
            let ends = faults.end_due(end_ms);
            let deeds = ends.iter().filter_map(|fault| end_of(&fault.kind));
            scenario.steps.extend(deeds.map(|deed| Step { at_ms: end_ms, deed }));
        }
        scenario.steps.sort_by_key(|step| step.at_ms);
        scenario.setup.faults_ms = until_ms + 1;
        let mut watcher = Watcher {
            look,
            from_ms: self.now_ms,
            newest: None,
            has_looked: false,
            asked: BTreeSet::new(),
            idle_since_ms: 0,
            found_ms: None,
        };
        let ended = quietly(|| sim::run(&scenario, &mut watcher));
        match ended.violation {
            Some(violation) if violation.checker != STOPPED => Err(Failed::Promise(violation)),
            _ => Ok(watcher.found_ms),
        }
    }
}

/// Follows a run until a state is found.
struct Watcher<L> {
    look: L,
    /// States from before this time do not count, nor those from before the end of the changes so far.
    from_ms: u64,
    newest: Option<Arc<State>>,
    has_looked: bool,
    /// The changes that have no answer yet.
    asked: BTreeSet<u64>,
    idle_since_ms: u64,
    found_ms: Option<u64>,
}

impl<L: FnMut(&Arc<State>) -> bool> Watcher<L> {
    /// Looks at the newest state.
    fn look(&mut self, at_ms: u64) -> Result<(), Violation> {
        self.has_looked = true;
        match &self.newest {
            Some(state) if (self.look)(state) => {
                self.found_ms = Some(at_ms);
                Err(stopped(at_ms))
            }
            _ => Ok(()),
        }
    }
}

impl<L: FnMut(&Arc<State>) -> bool> Witness for Watcher<L> {
    fn see(&mut self, fact: &Fact) -> Result<(), Violation> {
        // A client with several changes requests the next one a millisecond after an answer.
        let is_idle = self.asked.is_empty() && self.idle_since_ms + 1 < fact.at_ms;
        if !self.has_looked && is_idle && self.from_ms < fact.at_ms {
            self.look(self.from_ms.max(self.idle_since_ms))?;
        }
        match &fact.what {
            What::Calm => return Err(stopped(fact.at_ms)),
            What::Asked { client: CLIENT, operation, .. } => {
                self.asked.insert(*operation);
            }
            What::Answered { client: CLIENT, operation, .. } => {
                self.asked.remove(operation);
                self.idle_since_ms = fact.at_ms;
            }
            What::Shown { state, .. } if self.newest.as_ref().is_none_or(|newest| newest.revision < state.revision) => {
                self.newest = Some(Arc::clone(state));
                if self.has_looked {
                    self.look(fact.at_ms)?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Ends a run whose result is known.
const fn stopped(at_ms: u64) -> Violation {
    Violation { checker: STOPPED, at_ms, message: String::new() }
}

/// The simulated links of a fault. Simulated pods send nothing, so only those between processes count.
fn links_of(kind: &FaultKind) -> Option<(Process, Vec<Process>, Direction, Harm)> {
    let mut links = kind.on_links()?.among(|end: &Endpoint| end.process().map(process))?;
    // The same names in the same order are the same links.
    links.others.sort_unstable();
    links.others.dedup();
    let direction = match (links.is_in, links.is_out) {
        (true, true) => Direction::Both,
        (true, false) => Direction::In,
        (false, _) => Direction::Out,
    };
    Some((links.target, links.others, direction, links.harm))
}

fn beginning_of(kind: &FaultKind) -> Option<Deed> {
    Some(match kind {
        FaultKind::Partition { .. } | FaultKind::Delay { .. } | FaultKind::Loss { .. } => match links_of(kind)? {
            (target, from, direction, Harm::Cut) => Deed::Partition { target, from, direction },
            (target, from, direction, Harm::Delay { delay_ms, jitter_ms }) => {
                Deed::Delay { target, from, direction, delay_ms, jitter_ms }
            }
            (target, from, direction, Harm::Loss { permille }) => Deed::Loss { target, from, direction, permille },
        },
        FaultKind::Pause { target } => Deed::Pause { target: process(*target) },
        FaultKind::Kill { target } | FaultKind::Shutdown { target: target @ ProcessName::Server(_) } => {
            Deed::Kill { target: process(*target) }
        }
        FaultKind::Shutdown { target: ProcessName::Node(node) } => {
            Deed::ShutDown { node: *node, grace_ms: SHUTDOWN_GRACE_MS, off_ms: None }
        }
    })
}

/// The end of a fault; `None` if only a restart ends it, or if it has no simulated effect.
fn end_of(kind: &FaultKind) -> Option<Deed> {
    Some(match beginning_of(kind)? {
        Deed::Partition { target, from, direction } => Deed::EndPartition { target, from, direction },
        Deed::Delay { target, from, direction, .. } => Deed::EndDelay { target, from, direction },
        Deed::Loss { target, from, direction, .. } => Deed::EndLoss { target, from, direction },
        Deed::Pause { target } => Deed::Resume { target },
        _ => return None,
    })
}

const fn process(name: ProcessName) -> Process {
    match name {
        ProcessName::Server(number) => Process::Server(number),
        ProcessName::Node(number) => Process::Node(number),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario;

    fn play(text: &str) -> Played {
        Script::new(&scenario::parse(text, "simulated").unwrap()).unwrap().play(9)
    }

    /// The deeds after the sets were made, with their times in the file.
    fn deeds(text: &str) -> Vec<(u64, Deed)> {
        let played = play(text);
        assert_eq!(played.failure, None);
        let steps = played.scenario.steps.into_iter().filter(|step| BEGIN_MS <= step.at_ms);
        steps.map(|step| (step.at_ms - BEGIN_MS, step.deed)).collect()
    }

    const N1: Process = Process::Node(1);
    const N2: Process = Process::Node(2);

    #[test]
    fn command_lines_become_deeds_and_faults_last_as_long_as_they_should() {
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
        let operate = |operation| Deed::Operate { client: CLIENT, operation };
        let expected = [
            (0, Deed::Partition { target, from, direction }),
            (1_000, operate(Operation::Scale { set: "shop".into(), replicas: 4 })),
            (2_000, Deed::Pause { target: N2 }),
            (3_000, Deed::Resume { target: N2 }),
            (4_000, Deed::Restart { target: N2, new_boot: true }),
            (4_000, Deed::Kill { target: Process::Server(2) }),
            (4_000, Deed::Pause { target: N1 }),
            (5_000, Deed::EndPartition { target: links.0, from: links.1, direction: links.2 }),
            (9_000, operate(Operation::ConfirmRestart { node: 2 })),
            (13_000, Deed::Resume { target: N1 }),
        ];
        assert_eq!(deeds(text), expected);
        let setup = play(text).scenario.setup;
        assert_eq!((setup.seed, setup.servers, setup.nodes, setup.faults_ms), (9, 3, 2, BEGIN_MS + 13_001));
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
        let cut = Deed::Partition { target, from: from.clone(), direction };
        let delay = |delay_ms| Deed::Delay { target, from: from.clone(), direction, delay_ms, jitter_ms: 0 };
        let end_delay = Deed::EndDelay { target, from: from.clone(), direction };
        let expected = [
            (0, cut.clone()),
            (1_000, cut),
            (2_000, delay(100)),
            (3_000, end_delay.clone()),
            (3_000, delay(7)),
            (6_000, Deed::EndPartition { target, from: from.clone(), direction }),
            (6_000, end_delay),
        ];
        assert_eq!(deeds(text), expected);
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
            let deed = Deed::Operate { client: CLIENT, operation };
            played.scenario.steps.iter().find(|step| step.deed == deed).unwrap().at_ms - BEGIN_MS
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
}
