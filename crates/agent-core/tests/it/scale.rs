//! The cost of one of many pods for its agent. Allocations are counted, so the result is the same on every machine.

use agent_core::{AgentCore, Config, Input, Ledger, Output};
use allocation_counter::measure;
use domain::agent::{AssignedPod, Assignment, AssignmentChange, FromAgent, ToAgent};
use domain::id::{Incarnation, Key, Name, Revision, Uid};
use domain::spec::{Container, Template};
use std::sync::Arc;

/// So many pods come and go, so that it does not matter in which of them a buffer grows.
const CHANGES: u64 = 300;
/// The allowed factor between equal costs, which also depend on the position of a key in its tree.
const SAME_MAX: f64 = 1.1;

/// An agent whose pods run.
struct Agent {
    core: AgentCore,
    revision: u64,
}

impl Agent {
    fn with(pods: u64) -> Self {
        let core =
            AgentCore::recover(Config { heartbeat_ms: 1_000, ..Config::default() }, Ledger::default(), Vec::new());
        let mut agent = Self { core, revision: 1 };
        agent.happens(Input::SessionOpened);
        agent.hears(ToAgent::Registered { incarnation: Incarnation(1) });
        agent.hears(ToAgent::Assign(Assignment {
            revision: Revision(1),
            incarnation: Incarnation(1),
            pods: (0..pods).map(|number| pod(2 * number)).collect(),
            ..Assignment::default()
        }));
        agent
    }

    fn hears(&mut self, message: ToAgent) {
        self.happens(Input::FromServer(message));
    }

    /// Everything that is asked for is done at once.
    fn happens(&mut self, input: Input) {
        for output in self.core.step(1_000, input) {
            match output {
                Output::StartContainer { uid, container, .. } => {
                    let runs = String::new();
                    self.happens(Input::ContainerStarted { uid, container, pid: 41, runs, started_at_ms: 1 });
                }
                Output::StopContainer { uid, container, .. } => {
                    let (message, is_out_of_memory) = (String::new(), false);
                    self.happens(Input::ContainerExited {
                        uid,
                        container,
                        code: 0,
                        message,
                        is_out_of_memory,
                        no_backoff: false,
                    });
                }
                Output::CleanPod { uid } => self.happens(Input::PodCleaned { uid }),
                Output::Send(FromAgent::Report { number, .. }) => self.hears(ToAgent::ReportAcked { number }),
                _ => {}
            }
        }
    }

    fn changes(&mut self, pods: Vec<Arc<AssignedPod>>, gone_pods: Vec<Uid>) {
        let base = Revision(self.revision);
        self.revision += 1;
        let revision = Revision(self.revision);
        self.hears(ToAgent::Change(AssignmentChange {
            base,
            revision,
            pods,
            gone_pods,
            ..AssignmentChange::default()
        }));
    }
}

fn pod(uid: u64) -> Arc<AssignedPod> {
    let container = Container { name: Name::new("main"), ..Container::default() };
    let template = Arc::new(Template { containers: vec![container], grace_ms: 30_000, ..Template::default() });
    Arc::new(AssignedPod {
        pod: Key::new("default", &format!("web-{uid}")),
        uid: Uid(uid),
        template,
        ..AssignedPod::default()
    })
}

#[test]
fn one_more_pod_costs_the_same_however_many_there_are() {
    let [few, many] = [10, 1_000].map(|pods| {
        let mut agent = Agent::with(pods);
        let cost = measure(|| {
            for _ in 0..CHANGES {
                let new = pod(pods + 1);
                let uid = new.uid;
                let stopping = Arc::new(AssignedPod { stop_within_ms: Some(30_000), ..(*new).clone() });
                agent.changes(vec![new], Vec::new());
                agent.changes(vec![stopping], Vec::new());
                agent.changes(Vec::new(), vec![uid]);
            }
        });
        println!("{pods} pods and one: {} blocks, {} bytes", cost.count_total / CHANGES, cost.bytes_total / CHANGES);
        cost
    });
    let ratio = |many: u64, few: u64| many as f64 / few as f64;
    let (blocks, bytes) = (ratio(many.count_total, few.count_total), ratio(many.bytes_total, few.bytes_total));
    assert!(blocks < SAME_MAX && bytes < SAME_MAX, "{blocks:.2} times as many, {bytes:.2} times as much");
}
