//! A cluster with many pods, built by commands as a leader decides them: sets of a thousand pods with one claim each,
//! on nodes whose agents report at once that every pod runs. For tests and benchmarks; never part of a server.

use codec::{EntryWriter, decode_entry};
use domain::change::Pending;
use domain::command::PodReport;
use domain::event::Registration;
use domain::id::{Key, NodeName};
use domain::object::{ContainerStatus, Phase, PodStatus};
use domain::spec::{
    AccessModes, ClaimSpec, ClaimTemplate, ClassSpec, Container, Labels, PodManagement, Resources, ServiceSpec,
    SetSpec, Template,
};
use domain::{Command, Draft, EventLevel, Outcome, Request, State};
use std::sync::Arc;

/// How many pods a set has.
const PODS_OF_SET: u32 = 1_000;
/// How many pods a node has at most.
const PODS_OF_NODE: u32 = 100;

/// The draft of a leader, and the state that a follower builds from the entries of the log.
#[derive(Debug, Default)]
pub struct TestCluster {
    /// The leader's draft.
    pub draft: Draft,
    /// The state that a follower builds from the log.
    pub follower: State,
    /// The bytes of all entries of the log.
    pub log_bytes: usize,
    now_ms: u64,
    changes: u64,
}

impl TestCluster {
    /// A cluster with this many running pods.
    #[must_use]
    pub fn of(pods: u32) -> Self {
        Self::in_cluster("00c0ffee", pods)
    }

    /// The same in a cluster with this name.
    ///
    /// # Panics
    /// If a command is refused.
    #[must_use]
    pub fn in_cluster(cluster: &str, pods: u32) -> Self {
        let mut test_cluster = Self::default();
        test_cluster.submit(Command::FormCluster { cluster: cluster.into() });
        test_cluster.submit(Command::RaiseEventLevel { level: EventLevel::NEWEST });
        let spec =
            ClassSpec { provisioner: domain::driver::DRIVER_DIR.into(), is_default: true, ..ClassSpec::default() };
        let (labels, annotations) = (Labels::new(), Labels::new());
        test_cluster.submit(Command::ApplyClass { class: "standard".into(), spec, labels, annotations });
        let nodes: Vec<NodeName> =
            (0..pods.div_ceil(PODS_OF_NODE)).map(|number| format!("node-{number:05}").into()).collect();
        for node in &nodes {
            test_cluster.register(node);
        }
        for number in 0..pods.div_ceil(PODS_OF_SET) {
            test_cluster.submit(set_of(number, PODS_OF_SET.min(pods - number * PODS_OF_SET)));
        }
        for node in &nodes {
            test_cluster.report_all(node);
        }
        test_cluster
    }

    /// Applies a small change that concerns no pod.
    pub fn change(&mut self) {
        self.changes += 1;
        self.submit(self.next_change());
    }

    /// The next command of [`Self::change`].
    #[must_use]
    pub fn next_change(&self) -> Command {
        let annotations = [("payload".into(), format!("{:0256}", self.changes).into())].into();
        let spec = ServiceSpec { has_address: false, ..ServiceSpec::default() };
        let service = Key::new("default", "bench");
        Command::ApplyService { service, labels: Labels::new(), annotations, spec, address: None }
    }

    /// Makes a pod unready, or ready again.
    pub fn toggle_readiness(&mut self) {
        self.changes += 1;
        self.submit(self.next_readiness_report());
    }

    /// The next command of [`Self::toggle_readiness`].
    ///
    /// # Panics
    /// If there are too few pods.
    #[must_use]
    pub fn next_readiness_report(&self) -> Command {
        let pod = Key::new("default", "load-0-500");
        let record = &self.draft.state().pods[&pod];
        let binding = record.binding.clone().expect("it is placed");
        let status = PodStatus { is_ready: !record.status.is_ready, ..record.status.clone() };
        let report = PodReport { pod, uid: record.meta.uid, status, has_volumes: true, ..PodReport::default() };
        report_of(&binding.node, binding.incarnation, vec![report])
    }

    /// Registers a node.
    pub fn register(&mut self, node: &NodeName) {
        let registration = Registration {
            boot_id: "b1d8b6f0-2f0c-4b86-9c86-3d2a1f6f5a31".into(),
            machine_id: format!("machine-{node}").into(),
            capacity: Resources { cpu_milli: 64_000, memory_bytes: 1 << 38 },
            pods_max: PODS_OF_NODE,
            ..Registration::default()
        };
        self.submit(Command::RegisterNode { node: node.clone(), registration, running: Vec::new() });
    }

    fn report_all(&mut self, node: &NodeName) {
        let assignment = domain::assignment(self.draft.state(), node).expect("it is a member");
        let reports = assignment.pods.iter().map(|pod| {
            let container = ContainerStatus {
                name: "main".into(),
                is_running: true,
                is_ready: true,
                pid: 4_711,
                runs: "pause".into(),
                ..ContainerStatus::default()
            };
            let status = PodStatus {
                phase: Phase::Running,
                is_ready: true,
                started_at_ms: self.now_ms,
                containers: vec![container],
                ..PodStatus::default()
            };
            PodReport { pod: pod.pod.clone(), uid: pod.uid, status, has_volumes: true, ..PodReport::default() }
        });
        let command = report_of(node, assignment.incarnation, reports.collect());
        self.submit(command);
    }

    /// Decides the command on the draft, then decodes the entry and applies it to the follower.
    fn submit(&mut self, command: Command) {
        self.submit_one(command);
        while self.draft.has_postponed() {
            self.submit_one(Command::PassTime);
        }
    }

    fn submit_one(&mut self, command: Command) {
        self.now_ms += 1;
        let request = request(command);
        let outcome = self.draft.submit(&request, self.now_ms).expect("the command is accepted");
        let Outcome::Committed(batch) = outcome else { return };
        let mut entry = EntryWriter::default();
        entry.push(&batch);
        let bytes = entry.take().expect("it has a batch");
        self.log_bytes += bytes.len();
        for read in decode_entry(&bytes, EventLevel::NEWEST).expect("what was written can be read") {
            let pending = Pending::of(&self.follower, &read);
            assert!(self.follower.apply_batch(&read), "batches follow each other");
            // A server lists the changes of each batch, so that belongs to its cost.
            drop(pending.map(|pending| pending.into_changes(&self.follower)));
        }
    }
}

/// The command that creates a set with this many pods and one claim each.
#[must_use]
pub fn set_of(number: u32, replicas: u32) -> Command {
    let name = format!("load-{number}");
    let labels: Labels = [("app".into(), name.as_str().into())].into();
    let container = Container { name: "main".into(), image: "pause".into(), ..Container::default() };
    let template = Template {
        hash: u64::from(number),
        labels: labels.clone(),
        containers: vec![container],
        grace_ms: 30_000,
        ..Template::default()
    };
    let access = AccessModes { read_write_once_pod: true, ..AccessModes::default() };
    let claim = ClaimTemplate {
        name: "data".into(),
        spec: ClaimSpec { access, request_bytes: 64 << 20, ..ClaimSpec::default() },
        ..ClaimTemplate::default()
    };
    let spec = SetSpec {
        replicas,
        selector: labels,
        service_name: name.as_str().into(),
        policy: PodManagement::Parallel,
        template: Arc::new(template),
        claim_templates: vec![claim],
        revision_history_max: 10,
        ..SetSpec::default()
    };
    let set = Key::new("default", &name);
    Command::ApplySet { set, labels: Labels::new(), annotations: Labels::new(), spec }
}

fn report_of(node: &NodeName, incarnation: domain::id::Incarnation, reports: Vec<PodReport>) -> Command {
    Command::Report { node: node.clone(), incarnation, reports, ended: Vec::new(), removed_volumes: Vec::new() }
}

/// A request with this command, as a client sends it.
#[must_use]
pub fn request(command: Command) -> Request {
    Request::new("test", command)
}
