//! The work for one pod does not depend on the size of its set or its deployment, and no batch does either.

use super::ratio;
use allocation_counter::{AllocationInfo, measure};
use control_core::testing::{TestCluster, request, set_of};
use domain::command::PodReport;
use domain::id::Key;
use domain::object::{Phase, PodStatus};
use domain::spec::{Amount, BudgetBound, BudgetSpec, Labels, PodManagement};
use domain::workload::{Rolling, Rollout, WorkloadKind, WorkloadSpec};
use domain::{Command, Draft, Event, Outcome, Share};
use std::collections::VecDeque;
use std::sync::Arc;

const SMALL: u32 = 20;
const LARGE: u32 = 20_000;
const FACTOR_MAX: f64 = 2.0;
/// So many pods are replaced in each measurement.
const ROUNDS: usize = 10;

/// A leader whose agents report one pod at a time.
struct Cluster {
    draft: Draft,
    unreported: VecDeque<Key>,
    removed_count: usize,
    batch_events_max: usize,
}

impl Cluster {
    fn with_room_for(pods: u32) -> Self {
        let mut empty = TestCluster::of(0);
        (0..pods / 100 + 2).for_each(|node| empty.register(&format!("n{node}").into()));
        Self { draft: empty.draft, unreported: VecDeque::new(), removed_count: 0, batch_events_max: 0 }
    }

    fn submit(&mut self, command: Command) {
        let outcome = self.draft.submit(&request(command), 1_000).expect("the command is accepted");
        let Outcome::Committed(batch) = outcome else { return };
        self.batch_events_max = self.batch_events_max.max(batch.events.len());
        for event in batch.events {
            match event {
                Event::PodBound { pod, .. } | Event::PodDeletionRequested { pod, .. } => self.unreported.push_back(pod),
                Event::PodRemoved { .. } => self.removed_count += 1,
                _ => {}
            }
        }
    }

    /// Plans or reports once. Returns whether there was anything to do.
    fn step(&mut self) -> bool {
        if self.draft.has_postponed() {
            self.submit(Command::PassTime);
            return true;
        }
        let Some(pod) = self.unreported.pop_front() else { return false };
        let record = &self.draft.state().pods[&pod];
        let binding = record.binding.clone().expect("there is room for all pods");
        let status = PodStatus { phase: Phase::Running, is_ready: true, ..PodStatus::default() };
        let is_gone = record.deletion.is_some();
        let report =
            PodReport { pod, uid: record.meta.uid, status, has_volumes: true, is_gone, ..PodReport::default() };
        self.submit(Command::Report {
            node: binding.node,
            incarnation: binding.incarnation,
            reports: vec![report],
            ended: Vec::new(),
            removed_volumes: Vec::new(),
        });
        true
    }

    fn settle(&mut self, command: Command) {
        self.submit(command);
        while self.step() {}
    }

    fn remove_pods(&mut self, count: usize) {
        let until = self.removed_count + count;
        while self.removed_count < until {
            assert!(self.step(), "the rollout goes on");
        }
    }

    fn cost_of_evictions(&mut self) -> AllocationInfo {
        let pods: Vec<Key> = self.draft.state().pods.keys().take(ROUNDS).cloned().collect();
        measure(|| pods.into_iter().for_each(|pod| self.settle(Command::EvictPod { pod, grace_ms: None, uid: None })))
    }

    /// The beginning of a rollout looks at all pods once, and is not counted.
    fn cost_of_rollout(&mut self, update: Command) -> AllocationInfo {
        self.submit(update);
        self.remove_pods(2);
        measure(|| self.remove_pods(ROUNDS))
    }
}

fn set(policy: PodManagement, size: u32, version: u64) -> Command {
    let mut command = set_of(size, size);
    let Command::ApplySet { spec, .. } = &mut command else { unreachable!("it applies a set") };
    spec.policy = policy;
    let template = Arc::make_mut(&mut spec.template);
    (template.hash, template.containers[0].image) = (version, format!("pause:{version}").into());
    command
}

fn deployment(size: u32, version: u64) -> Command {
    let Command::ApplySet { set, labels, annotations, spec } = set(PodManagement::Parallel, size, version) else {
        unreachable!("it applies a set")
    };
    let rolling = Some(Rolling { max_surge: Amount::Count(1), max_unavailable: Amount::Count(0) });
    let rollout = Rollout { rolling, revision_history_max: 10, progress_deadline_ms: 600_000, is_paused: false };
    let spec = WorkloadSpec {
        replicas: size,
        selector: spec.selector,
        template: spec.template,
        rollout,
        ..WorkloadSpec::default()
    };
    Command::ApplyWorkload { kind: WorkloadKind::Deployment, workload: set, labels, annotations, spec }
}

fn budget(size: u32) -> Command {
    let name = format!("load-{size}");
    let selector = [("app".into(), name.as_str().into())].into();
    let spec = BudgetSpec { selector, bound: BudgetBound::MaxUnavailable(Amount::Count(1)), ..BudgetSpec::default() };
    Command::ApplyBudget { budget: Key::new("default", &name), labels: Labels::new(), annotations: Labels::new(), spec }
}

#[allow(clippy::print_stdout, reason = "the documents give these figures")]
fn assert_same_cost(apply: impl Fn(u32, u64) -> Command) {
    let [small, large] = [SMALL, LARGE].map(|size| {
        let mut cluster = Cluster::with_room_for(LARGE);
        cluster.settle(apply(size, 1));
        cluster.settle(budget(size));
        let evictions = cluster.cost_of_evictions();
        assert_eq!((cluster.removed_count, cluster.draft.state().pods.len()), (ROUNDS, size as usize));
        let rollout = cluster.cost_of_rollout(apply(size, 2));
        assert!(cluster.draft.is_indexed());
        (evictions, rollout)
    });
    for (what, small, large) in [("eviction", small.0, large.0), ("rollout", small.1, large.1)] {
        let factors = [ratio(large.count_total, small.count_total), ratio(large.bytes_total, small.bytes_total)];
        println!("{what}: {factors:.2?} times the blocks and bytes");
        assert!(factors.iter().all(|factor| *factor <= FACTOR_MAX), "{what}: {factors:.2?} times the blocks and bytes");
    }
}

#[test]
fn a_pod_of_a_large_ordered_set_costs_as_much_as_one_of_a_small_set() {
    assert_same_cost(|size, version| set(PodManagement::OrderedReady, size, version));
}

#[test]
fn a_pod_of_a_large_parallel_set_costs_as_much_as_one_of_a_small_set() {
    assert_same_cost(|size, version| set(PodManagement::Parallel, size, version));
}

#[test]
fn a_pod_of_a_large_deployment_costs_as_much_as_one_of_a_small_deployment() {
    assert_same_cost(deployment);
}

#[test]
fn many_pods_go_in_small_batches_also_under_the_next_leader() {
    let set = Key::new("default", "load-0");
    let scale_down = Command::ScaleSet { set: set.clone(), replicas: 0, current: None, force_unready: false };
    let deletion = Command::DeleteSet { set, orphan: false };
    for (commands, left) in [(vec![scale_down], 0), (vec![deletion.clone()], 0), (vec![deletion, set_of(0, 700)], 700)]
    {
        let mut cluster = Cluster::with_room_for(1_000);
        cluster.settle(set_of(0, 1_000));
        cluster.batch_events_max = 0;
        cluster.draft.set_share(Share::Small);
        commands.into_iter().for_each(|command| cluster.submit(command));
        cluster.draft = Draft::resumed(cluster.draft.state().clone());
        cluster.draft.set_share(Share::Small);
        cluster.settle(Command::PassTime);
        assert_eq!((cluster.removed_count, cluster.draft.state().pods.len()), (1_000, left));
        assert!(cluster.batch_events_max < 200, "{} events", cluster.batch_events_max);
    }
}
