//! A leader alone in its group, with the agents of a full and of a nearly empty node.

use control_core::testing::{request, set_of};
use control_core::{AgentCaller, Config, Control, Input, Output, Recovered, TICK_MS};
use domain::Command;
use domain::agent::{FromAgent, ToAgent};
use domain::event::Registration;
use domain::id::{Key, NodeName};
use domain::spec::{ClassSpec, Labels, Resources};

/// Two nodes, and how many pods each can have.
pub(crate) const NODES: [(&str, u32); 2] = [("nearly-empty", 10), ("full", 990)];

const PODS_OF_SET: u32 = 10;

/// Its brain, and the time.
#[derive(Debug)]
pub(crate) struct Leader {
    control: Control,
    now_ms: u64,
    ticket: u64,
}

impl Leader {
    /// One whose nodes have all the pods that they can have, and whose agents have heard of them.
    pub(crate) fn new() -> Self {
        let config = Config::new(1, vec![1], "test".into(), 1);
        let control = Control::recover(config, Recovered::default()).expect("an empty disk is a good one");
        let mut leader = Self { control, now_ms: 1_000, ticket: 0 };
        while leader.control.state().servers.is_empty() {
            leader.step(Input::Tick);
        }
        let spec =
            ClassSpec { provisioner: domain::driver::DRIVER_DIR.into(), is_default: true, ..ClassSpec::default() };
        let (labels, annotations) = (Labels::new(), Labels::new());
        leader.ask(Command::ApplyClass { class: "standard".into(), spec, labels, annotations });
        for (session, (node, pods_max)) in (1..).zip(NODES) {
            leader.register(session, node, pods_max);
        }
        for number in 0..NODES.iter().map(|(_, pods_max)| pods_max).sum::<u32>() / PODS_OF_SET {
            leader.ask(set_of(number, PODS_OF_SET));
        }
        for (node, pods_max) in NODES {
            assert_eq!(leader.pods_on(node), pods_max as usize, "{node} has what it can have");
        }
        leader
    }

    pub(crate) fn register(&mut self, session: u64, node: &str, pods_max: u32) -> Vec<Output> {
        let registration = Registration {
            boot_id: "b1".into(),
            machine_id: node.into(),
            capacity: Resources { cpu_milli: 64_000, memory_bytes: 1 << 38 },
            pods_max,
            ..Registration::default()
        };
        self.step(Input::AgentOpened { session, caller: AgentCaller::default() });
        let frame = FromAgent::Register { node: node.into(), registration, running: Vec::new(), takes_changes: true };
        self.step(Input::AgentFrame { session, frame })
    }

    pub(crate) fn pods_on(&self, node: &str) -> usize {
        self.control.state().pods_on(&node.into()).count()
    }

    /// Some pod of a node.
    pub(crate) fn pod_on(&self, node: &str) -> Key {
        let node = NodeName::new(node);
        let mut pods = self.control.state().pods_on(&node).map(|(pod, _)| pod.clone());
        pods.next().expect("the node has pods")
    }

    /// Changes a pod, and returns the messages to its agent.
    pub(crate) fn mark(&mut self, pod: &Key) -> Vec<ToAgent> {
        let annotations = [("note".into(), format!("{:08}", self.ticket).into())].into();
        let labels = self.control.state().pods[pod].meta.labels.clone();
        self.ask(Command::MarkPod { pod: pod.clone(), labels, annotations, finalizers: Vec::new() })
    }

    /// Executes a command, and returns the messages to agents.
    pub(crate) fn ask(&mut self, command: Command) -> Vec<ToAgent> {
        self.ticket += 1;
        let out = self.step(Input::Call { ticket: self.ticket, request: request(command), sent_after: None });
        let said = out.into_iter().filter_map(|output| match output {
            Output::ToAgent { frame, .. } => Some(frame),
            _ => None,
        });
        said.collect()
    }

    pub(crate) fn step(&mut self, input: Input) -> Vec<Output> {
        self.now_ms += TICK_MS;
        self.control.step(self.now_ms, self.now_ms, vec![input])
    }
}
