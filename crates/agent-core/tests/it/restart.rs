//! Agents that end while their containers keep running: the next agent finds the containers and their milestones, and
//! continues from there.

use agent_core::{
    AgentCore, Config, Exit, HookKind, Input, Ledger, LiveContainer, LiveContainerState, LivePod, Milestones, Output,
    ProbeKind, ProbeResult, REASON_EVICTED,
};
use domain::agent::{AssignedPod, Assignment, FromAgent, ToAgent};
use domain::event::Registration;
use domain::id::{BootId, Incarnation, Key, Name, NodeName, Revision, Uid};
use domain::object::{Phase, PodStatus};
use domain::spec::{Container, Hook, LocalSource, LocalVolume, Probe, Template};
use std::sync::Arc;

const UID: Uid = Uid(7);
const PID: u32 = 41;

/// A node with one container, whose agent can be started again.
struct Node {
    core: AgentCore,
    /// The time since the start of the agent.
    now_ms: u64,
    pod: AssignedPod,
    ledger: Ledger,
    /// The container, as the next agent finds it.
    found: LiveContainer,
    status: PodStatus,
    /// How long the container had run at the start of the agent, and at the beginning of its grace.
    ran_before_ms: u64,
    grace_begun_ms: Option<u64>,
}

fn recover(ledger: Ledger, live: Vec<LivePod>) -> AgentCore {
    let registration = Registration { boot_id: BootId::new("b1"), ..Registration::default() };
    AgentCore::recover(
        Config {
            node: NodeName::new("n1"),
            registration,
            heartbeat_ms: 1_000_000,
            settings: domain::profile::NodeSettings::default(),
        },
        ledger,
        live,
    )
}

impl Node {
    /// A node whose agent has just started the container.
    fn running(container: Container) -> Self {
        Self::with(Template { containers: vec![container], ..Template::default() })
    }

    fn with(template: Template) -> Self {
        let pod = AssignedPod {
            pod: Key::new("default", "web-0"),
            uid: UID,
            template: Arc::new(Template { grace_ms: 30_000, ..template }),
            ..AssignedPod::default()
        };
        let ledger = Ledger { boot_id: BootId::new("b1"), incarnation: Incarnation(1), ..Ledger::default() };
        let found = LiveContainer { milestones: Some(Milestones::default()), ..LiveContainer::default() };
        let core = recover(ledger.clone(), Vec::new());
        let mut node = Self {
            core,
            now_ms: 0,
            pod,
            ledger,
            found,
            status: PodStatus::default(),
            ran_before_ms: 0,
            grace_begun_ms: None,
        };
        node.register();
        node.assign(1, None);
        node.started();
        node
    }

    fn step(&mut self, input: Input) -> Vec<Output> {
        let mut steps = Vec::new();
        for output in self.core.step(self.now_ms, input) {
            match output {
                Output::Send(FromAgent::Report { pods, .. }) => {
                    self.status = pods.last().expect("it is about the pod").status.clone();
                }
                Output::SaveLedger(ledger) => self.ledger = Ledger::clone(&ledger),
                Output::SaveMilestones { attempt, milestones, .. } => {
                    assert_eq!(attempt, self.found.attempt);
                    self.grace_begun_ms =
                        milestones.grace.and(self.grace_begun_ms.or(Some(self.ran_before_ms + self.now_ms)));
                    self.found.milestones = Some(milestones);
                }
                Output::Send(_) => {}
                step => steps.push(step),
            }
        }
        steps
    }

    fn register(&mut self) {
        self.step(Input::SessionOpened);
        self.step(Input::FromServer(ToAgent::Registered { incarnation: Incarnation(1) }));
    }

    fn assign(&mut self, revision: u64, stop_within_ms: Option<u64>) -> Vec<Output> {
        self.step(Input::FromServer(ToAgent::Assign(Assignment {
            revision: Revision(revision),
            incarnation: Incarnation(1),
            pods: vec![Arc::new(AssignedPod { stop_within_ms, ..self.pod.clone() })],
            ..Assignment::default()
        })))
    }

    /// The current attempt has started.
    fn started(&mut self) -> Vec<Output> {
        self.found.name = Name::new("main");
        self.found.started_at_ms = 1_700_000_000_000;
        self.found.state = LiveContainerState::Running { pid: PID, ran_ms: 0 };
        let (container, runs) = (Name::new("main"), String::new());
        let started_at_ms = self.found.started_at_ms;
        self.step(Input::ContainerStarted { uid: UID, container, pid: PID, runs, started_at_ms })
    }

    fn exited(&mut self, exit: Exit) -> Vec<Output> {
        self.found.attempt += 1;
        self.found.last_exit = Some(exit);
        self.found.milestones = Some(Milestones::default());
        let (container, message, Exit { code, is_out_of_memory }) = (Name::new("main"), String::new(), exit);
        self.step(Input::ContainerExited { uid: UID, container, code, message, is_out_of_memory, no_backoff: false })
    }

    fn probed(&mut self, kind: ProbeKind, is_ok: bool) -> Vec<Output> {
        let result = ProbeResult { is_ok, message: "it says no".to_owned() };
        let (container, attempt) = (Name::new("main"), self.found.attempt);
        self.step(Input::ProbeDone { uid: UID, container, attempt, kind, result })
    }

    fn hooked(&mut self, kind: HookKind) -> Vec<Output> {
        let (container, attempt) = (Name::new("main"), self.found.attempt);
        self.step(Input::HookDone { uid: UID, container, attempt, kind, result: Ok(()) })
    }

    /// The agent ends, and the next one begins `ran_ms` after the start of the container. Returns its first steps.
    fn restart(&mut self, ran_ms: u64) -> Vec<Output> {
        if let LiveContainerState::Running { ran_ms: known_ms, .. } = &mut self.found.state {
            *known_ms = ran_ms;
        }
        if let Some(grace) = self.found.milestones.as_mut().and_then(|milestones| milestones.grace.as_mut()) {
            grace.passed_ms = ran_ms - self.grace_begun_ms.expect("the stop has begun");
        }
        self.ran_before_ms = ran_ms;
        let live = LivePod { uid: UID, containers: vec![self.found.clone()], age_ms: 0 };
        self.core = recover(self.ledger.clone(), vec![live]);
        (self.now_ms, self.status) = (0, PodStatus::default());
        let steps = self.step(Input::Tick);
        self.register();
        steps
    }

    fn is_ready(&self) -> bool {
        self.status.is_ready
    }
}

fn probe(initial_delay_ms: u64) -> Option<Probe> {
    let (period_ms, failure_threshold) = (1_000, 3);
    Some(Probe { initial_delay_ms, period_ms, success_threshold: 1, failure_threshold, ..Probe::default() })
}

fn main() -> Container {
    Container { name: Name::new("main"), ..Container::default() }
}

/// The kinds of the probes and hooks among the steps.
fn kinds(steps: &[Output]) -> Vec<String> {
    let kind = |step: &Output| match step {
        Output::RunProbe { kind, .. } => kind.to_string(),
        Output::RunHook { kind, .. } => kind.to_string(),
        Output::StopContainer { grace_ms, .. } => format!("stop within {grace_ms}"),
        other => panic!("{other:?}"),
    };
    steps.iter().map(kind).collect()
}

#[test]
fn a_startup_probe_that_has_succeeded_is_not_repeated() {
    let mut node = Node::running(Container { startup: probe(0), liveness: probe(0), ..main() });
    node.probed(ProbeKind::Startup, false);
    assert_eq!(kinds(&node.restart(100)), ["startup probe"], "it has not succeeded yet");
    assert!(!node.is_ready() && node.status.containers[0].is_starting);
    assert_eq!(kinds(&node.probed(ProbeKind::Startup, true)), ["liveness probe"]);
    assert!(node.is_ready());
    assert_eq!(kinds(&node.restart(5_000)), ["liveness probe"]);
    assert!(node.is_ready());
}

#[test]
fn an_initial_delay_counts_from_the_start_of_the_container() {
    let mut node = Node::running(Container { liveness: probe(40_000), readiness: probe(10_000), ..main() });
    assert_eq!(node.restart(9_000), []);
    assert!(!node.is_ready() && node.status.containers[0].is_running, "it is known not to be ready");
    node.now_ms = node.core.next_tick_at_ms().unwrap();
    assert_eq!((kinds(&node.step(Input::Tick)), node.now_ms), (vec!["readiness probe".to_owned()], 1_000));
    node.probed(ProbeKind::Readiness, true);
    assert_eq!(kinds(&node.restart(39_999)), ["readiness probe"]);
    node.now_ms = node.core.next_tick_at_ms().unwrap();
    assert_eq!((kinds(&node.step(Input::Tick)), node.now_ms), (vec!["liveness probe".to_owned()], 1));
}

#[test]
fn a_post_start_hook_is_repeated_only_if_it_has_not_ended() {
    let hook = Some(Hook::Exec(vec!["true".to_owned()]));
    let mut node = Node::running(Container { post_start: hook, ..main() });
    assert_eq!(kinds(&node.restart(100)), ["postStart hook"]);
    assert!(!node.is_ready());
    assert_eq!(node.hooked(HookKind::PostStart), []);
    assert!(node.is_ready());
    assert_eq!(node.restart(200), []);
    assert!(node.is_ready());
}

#[test]
fn a_pre_stop_hook_runs_once_and_the_next_agent_gives_the_rest_of_the_grace() {
    let hook = Some(Hook::Exec(vec!["true".to_owned()]));
    for (pre_stop, first) in [(hook, "preStop hook"), (None, "stop within 30000")] {
        let mut node = Node::running(Container { pre_stop, ..main() });
        node.now_ms = 5_000;
        assert_eq!(kinds(&node.assign(2, Some(30_000))), [first]);
        assert_eq!(kinds(&node.restart(15_000)), ["stop within 20000"]);
        assert_eq!(kinds(&node.restart(25_000)), ["stop within 10000"]);
        assert_eq!(kinds(&node.restart(99_000)), ["stop within 2000"], "the grace is over");
    }
}

#[test]
fn the_next_agent_sleeps_for_the_rest_of_a_pre_stop_hook() {
    let mut node = Node::running(Container { pre_stop: Some(Hook::Sleep { ms: 10_000 }), ..main() });
    node.assign(2, Some(30_000));
    let steps = node.restart(4_000);
    assert!(matches!(steps[..], [Output::RunHook { hook: Hook::Sleep { ms: 6_000 }, .. }]), "{steps:?}");
    node.now_ms = 6_000;
    assert_eq!(kinds(&node.hooked(HookKind::PreStop)), ["stop within 20000"]);
}

#[test]
fn the_cause_of_an_exit_is_known_to_the_next_agent() {
    let mut node = Node::running(main());
    let killed = Exit { code: 137, is_out_of_memory: true };
    // It ends while no agent is there.
    node.found.state = LiveContainerState::Ended;
    node.found.last_exit = Some(killed);
    let steps = node.restart(0);
    assert!(matches!(steps.as_slice(), [Output::StartContainer { attempt: 1, .. }]), "{steps:?}");
    node.found.attempt = 1;
    node.found.milestones = Some(Milestones::default());
    node.started();
    for _ in 0..2 {
        let container = &node.status.containers[0];
        assert_eq!((container.last_exit, container.was_out_of_memory, container.restart_count), (Some(137), true, 1));
        node.restart(100);
    }
}

#[test]
fn the_probe_that_caused_a_restart_is_named_until_it_succeeds() {
    let mut node = Node::running(Container { liveness: probe(0), ..main() });
    for _ in 0..2 {
        node.probed(ProbeKind::Liveness, false);
        node.now_ms += 1_000;
        node.step(Input::Tick);
    }
    let message = "liveness probe of main fails: it says no";
    assert_eq!(kinds(&node.probed(ProbeKind::Liveness, false)), ["stop within 30000"]);
    assert_eq!(kinds(&node.restart(3_000)), ["stop within 29000"], "the next agent goes on with it");
    node.exited(Exit { code: 143, is_out_of_memory: false });
    node.started();
    assert_eq!(node.status.message.as_str(), message);
    node.restart(100);
    assert_eq!(node.status.message.as_str(), message);
    node.probed(ProbeKind::Liveness, true);
    assert_eq!(node.status.message.as_str(), "");
    node.restart(200);
    assert_eq!(node.status.message.as_str(), "");
}

#[test]
fn containers_of_an_agent_that_recorded_nothing_are_judged_by_their_age() {
    let hook = Some(Hook::Exec(vec!["true".to_owned()]));
    let mut node = Node::running(Container { startup: probe(1_000), post_start: hook, ..main() });
    for (ran_ms, steps) in [(4_999, vec!["startup probe"]), (5_000, vec![])] {
        node.found.milestones = None;
        assert_eq!(kinds(&node.restart(ran_ms)), steps, "after {ran_ms} ms");
    }
}

#[test]
fn a_pod_that_was_ended_for_its_size_is_not_started_again() {
    let source = LocalSource::EmptyDir { in_memory: false, size_max_bytes: 5 };
    let local_volumes = vec![LocalVolume { name: Name::new("scratch"), source }];
    let mut node = Node::with(Template { containers: vec![main()], local_volumes, ..Template::default() });
    node.found.state = LiveContainerState::Ended;
    node.found.last_exit = Some(Exit { code: 143, is_out_of_memory: false });
    node.restart(0);
    node.step(Input::VolumePlaced { uid: UID, volume: Name::new("scratch"), result: Ok(()) });
    assert_eq!(node.status, PodStatus::default(), "nothing is reported before it is known");
    let measured = Input::VolumeMeasured { uid: UID, volume: Name::new("scratch"), used_bytes: Some(6) };
    assert_eq!(node.step(measured), []);
    assert_eq!((node.status.phase, node.status.reason.as_str()), (Phase::Failed, REASON_EVICTED));
}
