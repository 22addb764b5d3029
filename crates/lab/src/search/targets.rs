//! The pods that get the faults of a search, and which faults can work on them.

use std::collections::{BTreeMap, BTreeSet};

use api::selector::Selector;
use consistency::Model;
use console::error::CliError;
use console::print;
use disk_model::{Pattern, Verb};
use domain::State;
use domain::id::Key;
use domain::object::Pod;
use domain::spec::UpdateStrategy;
use faults::PodLinks;
use pod_network::netlink::sockets;
use runner::observations::{Observation, Seen};
use scenario::Scenario;
use scenario::document::Document;
use scenario::planned::{PlannedStep, REMOVAL_MS};
use scenario::yaml::Yaml;
use timeline::Timeline;
use timeline::pod::SET_POD_LABEL;
use trace::Trace;

use super::fault_steps::FaultStep;
use super::kinds::Kind;
use super::lines::Usual;
use super::roles::{Holders, Roles};
use crate::local::disks::{DiskFaults, OperationCounts};

/// So many kinds of file operations become anchors.
const OPERATIONS_MAX: usize = 12;
const NAMING: &str = "-l and -n name the pods that get the faults";

/// A set or a Deployment that replaces its pods by itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Workload {
    /// `KIND/NAME`.
    pub(super) name: String,
    pub(super) replicas: u32,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Targets {
    pub(super) namespace: String,
    pub(super) labels: String,
    /// The names of the pods in the run without faults.
    pub(super) names: Vec<String>,
    /// Whether they have these names in every run.
    pub(super) have_fixed_names: bool,
    pub(super) roles: Roles,
    pub(super) usual: Usual,
    pub(super) workloads: Vec<Workload>,
    pub(super) actions: Vec<PlannedStep>,
    /// With the name of a pod, they give the names of its claims.
    pub(super) claim_prefixes: Vec<String>,
    /// How long a deleted pod may take to go.
    pub(super) grace_ms: u64,
    pub(super) patience_ms: u64,
    pub(super) rest_ms: u64,
    /// Whether a stale read can make a history wrong.
    pub(super) judges_reads: bool,
    pub(super) picks: Vec<String>,
    /// The kinds of file operations in their volumes under load, the rarest first.
    pub(super) operations: Vec<Pattern>,
    /// The names of the other pods in their namespace.
    spared: Vec<String>,
    /// Whether the cluster has another pod that may keep data without a claim, and loses it with its node.
    spares_unclaimed_data: bool,
    /// Whether a target has no controller, and whether any pod of the cluster has none.
    are_bare: bool,
    has_bare_pod: bool,
    have_networks: bool,
    has_any_node_network: bool,
    /// Whether the cluster has more than one pod.
    have_peers: bool,
    /// The numbers of their claims.
    claims: BTreeSet<usize>,
    disk_faults: DiskFaults,
    have_fake_clocks: bool,
}

impl Targets {
    /// `labels` are those that the user has given, for pods of `namespace`.
    pub(super) fn new(
        scenario: &Scenario,
        document: &Document,
        labels: Option<&str>,
        namespace: &str,
    ) -> Result<Self, CliError> {
        let load = scenario.loads.iter().find_map(|load| load.model.as_ref());
        let load =
            load.ok_or_else(|| CliError::usage("a search needs a load with a `model`, whose history it judges"))?;
        let (namespace, labels) =
            labels.map(|labels| (namespace, labels)).or(load.host_pods()).unwrap_or((namespace, SET_POD_LABEL));
        Selector::parse(labels).map_err(CliError::usage)?;
        if let Some(step) = scenario.actions.iter().find(|step| step.action.injection().is_some()) {
            return Err(CliError::usage(format!(
                "{}: a fault is no action, because the search ends faults by itself",
                step.place
            )));
        }
        let picks = scenario.picks.roles().map(|(name, _)| name.clone()).collect();
        Ok(Self {
            namespace: namespace.to_owned(),
            labels: labels.to_owned(),
            picks,
            actions: document.actions.clone(),
            patience_ms: scenario.patience_ms(),
            rest_ms: scenario.rest_ms,
            judges_reads: scenario
                .loads
                .iter()
                .filter_map(|load| load.model.as_ref())
                .any(|load| load.model != Model::Set && load.image.is_none()),
            ..Self::default()
        })
    }

    /// Finds the pods in a run without faults. `are_named`: whether the user has given their labels.
    pub(super) fn learn(&mut self, run: &Timeline, are_named: bool) -> Result<(), CliError> {
        let trace = Trace::behind(run);
        let Self { namespace, labels, .. } = &*self;
        let state = trace.state_at(trace.facts.began_ms);
        let selector = Selector::parse(labels).map_err(CliError::usage)?;
        let running = || state.pods.iter().filter(|(_, pod)| !pod.has_finished());
        let (keys, pods): (Vec<_>, Vec<_>) = running()
            .filter(|(key, pod)| key.namespace.as_str() == namespace && selector.selects(&pod.meta.labels))
            .unzip();
        if pods.is_empty() {
            let reason = format!("no pod in the namespace {namespace} has the labels {labels}");
            return Err(CliError::usage(reason).hint(NAMING));
        }
        self.names = keys.iter().map(|key| key.name.to_string()).collect();
        self.have_fixed_names = pods.iter().all(|pod| pod.meta.labels.get(&SET_POD_LABEL.into()).is_some());
        self.learn_owners(&state, &keys);
        let spared: Vec<_> = running().filter(|(key, _)| !keys.contains(key)).collect();
        let names = print::some_names(spared.iter().map(|(key, _)| key.name.as_str()));
        // The pods of the load may only be those of its clients.
        let objects = run.first_objects();
        let is_stateful = |key: &Key| objects.pod(key).is_some_and(|pod| pod.is_stateful());
        if !are_named && !keys.iter().any(|key| is_stateful(key)) && spared.iter().any(|(key, _)| is_stateful(key)) {
            return Err(CliError::usage(format!("the pods of the load have no state, and no fault would hit {names}"))
                .hint(NAMING));
        }
        if !spared.is_empty() {
            print::sentence(&format!("pods that get no faults but those of their nodes: {names}"));
        }
        let is_daemon = |pod: &Pod| pod.meta.controller().is_some_and(|owner| owner.kind.as_str() == "DaemonSet");
        self.spares_unclaimed_data = spared.iter().any(|(_, pod)| pod.claims.is_empty() && !is_daemon(pod));
        self.spared = spared
            .iter()
            .filter(|(key, _)| key.namespace.as_str() == self.namespace)
            .map(|(key, _)| key.name.to_string())
            .collect();
        self.have_networks = trace.facts.pod_links == PodLinks::All;
        self.has_any_node_network = pods.iter().any(|pod| pod.template.has_node_network);
        self.have_peers = running().count() > 1;
        self.claims = pods.iter().map(|pod| pod.claims.len()).collect();
        self.disk_faults = DiskFaults::from_volumes(&objects);
        let annotation = agent::fake_clock::ANNOTATION.into();
        self.have_fake_clocks = agent::fake_clock::find_library().is_some()
            && pods.iter().all(|pod| pod.meta.annotations.get(&annotation).is_some_and(|on| on.as_str() == "true"));
        Ok(())
    }

    fn learn_owners(&mut self, state: &State, keys: &[&Key]) {
        let pods = || state.pods.iter().filter(|(key, _)| keys.contains(key));
        let is_bare = |pod: &Pod| !pod.has_finished() && pod.owner.is_none() && pod.meta.controller().is_none();
        self.are_bare = pods().any(|(_, pod)| is_bare(pod));
        self.has_bare_pod = state.pods.values().any(|pod| is_bare(pod));
        self.grace_ms = pods().map(|(_, pod)| pod.template.grace_ms).max().unwrap_or(0) + REMOVAL_MS;
        let workloads: BTreeSet<Workload> = pods().filter_map(|(key, pod)| workload_of(state, key, pod)).collect();
        // A rollout never gets past a pod that is not ready, and in some programs only the leader is.
        let unready = pods().filter(|(_, pod)| !pod.is_ready()).filter_map(|(key, pod)| workload_of(state, key, pod));
        self.workloads = workloads.difference(&unready.collect()).cloned().collect();
        let prefixes = |key: &Key, pod: &Pod| -> Vec<String> {
            pod.claims
                .iter()
                .filter_map(|one| Some(one.claim.name.as_str().strip_suffix(key.name.as_str())?.to_owned()))
                .collect()
        };
        let mut of_all: BTreeSet<_> = pods().map(|(key, pod)| prefixes(key, pod)).collect();
        self.claim_prefixes =
            of_all.pop_first().filter(|_| of_all.is_empty() && self.have_fixed_names).unwrap_or_default();
    }

    /// Learns from a new cluster, whose load ran from `quiet_ms` on.
    pub(super) fn learn_roles(&mut self, holders: Holders, observations: Vec<Observation>, quiet_ms: u64) {
        let observations = self.own_observations(observations);
        self.usual = Usual::of(&observations, quiet_ms);
        self.roles = Roles::learn(self.own_holders(holders), &self.picks, &observations, self.names.len());
    }

    pub(super) fn learn_operations(&mut self, mut counts: OperationCounts) {
        counts.retain(|pod, _| self.disk_faults == DiskFaults::All && self.bare_name(pod).is_some());
        let mut totals = BTreeMap::<Pattern, u64>::new();
        for (kind, count) in counts.into_values().flatten() {
            *totals.entry(kind).or_default() += count;
        }
        self.operations = totals.keys().cloned().collect();
        self.operations.retain(|kind| !totals.keys().any(|other| kind.is_instance_of(other)));
        self.operations.sort_by_key(|kind| totals[kind]);
        self.operations.truncate(OPERATIONS_MAX);
    }

    /// The numbers of the operations that may sync a file.
    pub(super) fn file_syncs(&self) -> Vec<usize> {
        let syncs = (1..).zip(&self.operations).filter(|(_, kind)| kind.verb() == Verb::Sync && kind.path() != ".");
        syncs.map(|(number, _)| number).collect()
    }

    /// The file operation at which a step cuts the power, or that it lets fail.
    pub(super) fn operation_of(&self, fault_step: &FaultStep) -> Option<&Pattern> {
        if fault_step.kind.is_of_disks() { self.operations.get(fault_step.index.checked_sub(1)?) } else { None }
    }

    /// The name of the pod `NAMESPACE/NAME`, if it is a target. Without fixed names, any new pod may be one.
    pub(super) fn bare_name<'a>(&self, pod: &'a str) -> Option<&'a str> {
        let name = pod.strip_prefix(&self.namespace)?.strip_prefix('/')?;
        let is_in = |names: &[String]| names.iter().any(|known| known == name);
        (is_in(&self.names) || !self.have_fixed_names && !is_in(&self.spared)).then_some(name)
    }

    /// Those of the targets, with their bare names.
    pub(super) fn own_observations(&self, all: Vec<Observation>) -> Vec<Observation> {
        // If all pods take writes, that is no role.
        let counts =
            |one: &Observation| !matches!(&one.what, Seen::Role(role) if !self.roles.initial.contains_key(role));
        all.into_iter()
            .filter(counts)
            .filter_map(|one| Some(Observation { pod: self.bare_name(&one.pod)?.to_owned(), ..one }))
            .collect()
    }

    pub(super) fn own_holders(&self, all: Holders) -> Holders {
        let own =
            |pods: BTreeSet<String>| pods.iter().filter_map(|pod| self.bare_name(pod)).map(str::to_owned).collect();
        all.into_iter().map(|(role, pods)| (role, own(pods))).collect()
    }

    /// Their namespace, unless it is the default.
    pub(super) fn other_namespace(&self) -> Option<&str> {
        Some(self.namespace.as_str()).filter(|name| *name != "default")
    }

    /// A command in their namespace.
    pub(super) fn command(&self, line: &str) -> PlannedStep {
        PlannedStep::command(
            &self.other_namespace().map_or_else(|| line.to_owned(), |name| format!("{line} -n {name}")),
        )
    }

    pub(super) fn action_name(&self, index: usize) -> &str {
        self.actions[index].name.as_ref().and_then(Yaml::as_str).unwrap_or_default()
    }

    /// Such as `crash db-0`.
    pub(super) fn describe(&self, fault_step: &FaultStep) -> String {
        let object = match fault_step.kind {
            Kind::Action => self.action_name(fault_step.index).to_owned(),
            Kind::Rollout | Kind::Scale => self.workloads[fault_step.index].name.clone(),
            Kind::Drain | Kind::Restart => fault_step.node.clone(),
            _ => print::some_names(&fault_step.pods),
        };
        let word = if fault_step.kind == Kind::FailSync { "at" } else { "after" };
        let moment =
            self.operation_of(fault_step).map(|operation| format!(" {word} `{operation}`")).unwrap_or_default();
        format!("{} {object}{moment}", fault_step.kind)
    }

    /// Whether a kind of fault may wipe a pod that the user has left out.
    pub(super) const fn harms_spared_pods(&self, kind: Kind) -> bool {
        matches!(kind, Kind::Drain | Kind::Restart) && self.spares_unclaimed_data
    }

    /// The reason why a kind of fault cannot work, or could have no effect.
    pub(super) fn obstacle(&self, kind: Kind, limit: usize) -> Option<&'static str> {
        let is_of_network =
            matches!(kind, Kind::Partition | Kind::Split | Kind::Bridge | Kind::Ring | Kind::Delay | Kind::Reset);
        Some(match kind {
            _ if is_of_network && !self.have_networks => "pods have no networks of their own",
            _ if is_of_network && !self.have_peers => "a network fault needs a second pod",
            Kind::Reset if self.has_any_node_network => "a pod shares the network of its node",
            Kind::Reset if !sockets::can_reset() => "the kernel lacks CONFIG_INET_DIAG_DESTROY",
            Kind::Split if self.names.len() < 2 => "too few pods",
            Kind::Bridge if self.names.len() < 3 => "too few pods",
            Kind::Ring if self.names.len() < 4 => "too few pods",
            _ if kind.is_of_disks() && self.claims.contains(&0) => "needs a claim in each pod",
            Kind::PowerLoss if self.disk_faults == DiskFaults::None => {
                "needs the storage class fuse or loop; `experiment search --kinds power-loss` gives fuse to the claims that name none"
            }
            Kind::SlowVolume | Kind::Torn | Kind::FailSync if self.disk_faults != DiskFaults::All => {
                "needs the storage class fuse"
            }
            Kind::Clock if !self.have_fake_clocks => "needs libfaketime, and the annotation holdfast.dev/fake-clock",
            Kind::Delete if self.are_bare => "nothing would replace a bare pod",
            Kind::Drain | Kind::Restart if self.has_bare_pod => "nothing would replace a bare pod",
            Kind::Rollout | Kind::Scale if self.workloads.is_empty() => {
                "needs ready pods of a Deployment, or of a set without OnDelete"
            }
            Kind::Rollout if limit < self.names.len() => "it hits more pods than --limit allows",
            Kind::Action if self.actions.is_empty() => "the scenario has no `actions`",
            Kind::VolumeLoss if self.claim_prefixes.is_empty() => "needs the claims of a set",
            Kind::Stale | Kind::Lag | Kind::Fail | Kind::Down | Kind::Isolate => "needs --account",
            Kind::Damage if self.claims != [1].into() => "needs one claim in each pod",
            _ => return None,
        })
    }
}

fn workload_of(state: &State, key: &Key, pod: &Pod) -> Option<Workload> {
    if let Some(set) = state.sets.get(&Key { namespace: key.namespace.clone(), name: pod.set.clone() }) {
        let is_rolling = !matches!(set.spec.update, UpdateStrategy::OnDelete);
        return is_rolling.then(|| Workload { name: format!("sts/{}", pod.set), replicas: set.spec.replicas });
    }
    let (key, replica_set) = state.replica_set_of(key, pod)?;
    let (key, deployment) = state.deployment_of(key, replica_set)?;
    Some(Workload { name: format!("deployment/{}", key.name), replicas: deployment.spec.replicas })
}
