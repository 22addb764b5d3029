//! The pods that get the faults of a search, and which faults can work on them.

use std::collections::BTreeSet;

use api::selector::Selector;
use consistency::Function;
use console::error::CliError;
use console::print;
use domain::driver::DRIVER_LOOP;
use faults::PodLinks;
use pod_network::netlink::sockets;
use trace::facts::{Facts, Trace};

use super::kinds::Kind;
use crate::scenario::Scenario;
use crate::scenario::pods::{OF_SETS, is_stateful};

/// How long the load writes before the first fault.
const WRITING_S: u64 = 2;

const NAMING: &str = "-l and -n name the pods that get the faults";

#[derive(Debug, Default)]
pub(super) struct Targets {
    pub(super) namespace: String,
    pub(super) labels: String,
    /// The names of the pods in the run without faults.
    pub(super) names: Vec<String>,
    /// Whether they have these names in every run.
    pub(super) have_fixed_names: bool,
    /// The picks that have stood for one of them.
    pub(super) picks: Vec<String>,
    /// The only one whose clients have had writes acknowledged. It stands in for a pick.
    pub(super) writer: Option<String>,
    /// The load has written something by then.
    pub(super) first_at_s: u64,
    have_networks: bool,
    has_any_node_network: bool,
    /// Whether the cluster has more than one pod.
    have_peers: bool,
    /// The numbers of their claims.
    claims: BTreeSet<usize>,
    have_loop_volumes: bool,
    have_fake_clocks: bool,
}

impl Targets {
    /// `labels` are those that the user has given, for pods of `namespace`.
    pub(super) fn new(scenario: &Scenario, labels: Option<&str>, namespace: &str) -> Result<Self, CliError> {
        let load = scenario.loads.iter().find_map(|load| load.model.as_ref());
        let load =
            load.ok_or_else(|| CliError::usage("a search needs a load with a `model`, whose history it judges"))?;
        let (namespace, labels) =
            labels.map(|labels| (namespace, labels)).or(load.host_pods()).unwrap_or((namespace, OF_SETS));
        Selector::parse(labels).map_err(CliError::usage)?;
        let picks = scenario.picks.pods.iter().map(|(name, _)| name.clone()).collect();
        Ok(Self { namespace: namespace.to_owned(), labels: labels.to_owned(), picks, ..Self::default() })
    }

    /// Finds the pods in a run without faults. `are_named`: whether the user has given their labels.
    pub(super) fn learn(&mut self, trace: &Trace, are_named: bool) -> Result<(), CliError> {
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
        let of_targets = || trace.facts.roles.iter().filter(|role| keys.iter().any(|key| key.to_string() == role.pod));
        self.picks.retain(|pick| of_targets().any(|role| role.pick == *pick));
        self.names = keys.iter().map(|key| key.name.to_string()).collect();
        self.have_fixed_names = pods.iter().all(|pod| pod.meta.labels.get(&OF_SETS.into()).is_some());
        let writer = only_writer(&trace.facts).filter(|_| self.have_fixed_names);
        self.writer = keys.iter().find(|key| Some(key.to_string()) == writer).map(|key| key.name.to_string());
        let acknowledged = trace.facts.changes.iter().filter(|change| change.is_done);
        let first_ms = acknowledged.map(|change| change.at_ms + change.took_ms).min().unwrap_or(0);
        self.first_at_s = first_ms.saturating_sub(trace.facts.began_ms) / 1_000 + WRITING_S;
        let spared: Vec<_> = running().filter(|(key, _)| !keys.contains(key)).collect();
        let names = print::some_names(spared.iter().map(|(key, _)| key.name.as_str()));
        // The pods of the load may only be those of its clients.
        if !are_named && !pods.iter().any(|pod| is_stateful(pod)) && spared.iter().any(|(_, pod)| is_stateful(pod)) {
            return Err(CliError::usage(format!("the pods of the load have no state, and no fault would hit {names}"))
                .hint(NAMING));
        }
        if !spared.is_empty() {
            print::sentence(&format!("pods that get no faults: {names}"));
        }
        self.have_networks = trace.facts.pod_links == PodLinks::All;
        self.has_any_node_network = pods.iter().any(|pod| pod.template.has_node_network);
        self.have_peers = running().count() > 1;
        self.claims = pods.iter().map(|pod| pod.claims.len()).collect();
        self.have_loop_volumes = state.volumes.values().all(|volume| volume.spec.driver.as_str() == DRIVER_LOOP);
        let annotation = agent::fake_clock::ANNOTATION.into();
        self.have_fake_clocks = agent::fake_clock::find_library().is_some()
            && pods.iter().all(|pod| pod.meta.annotations.get(&annotation).is_some_and(|on| on.as_str() == "true"));
        Ok(())
    }

    /// The reason why a kind of fault cannot work, or could have no effect.
    pub(super) fn obstacle(&self, kind: Kind) -> Option<&'static str> {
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
            Kind::PowerLoss if self.claims.contains(&0) || !self.have_loop_volumes => {
                "needs root, and only volumes of the class loop"
            }
            Kind::Clock if !self.have_fake_clocks => "needs libfaketime, and the annotation holdfast.dev/fake-clock",
            Kind::Stale | Kind::Lag => "needs --account",
            Kind::Damage if self.claims != [1].into() => "needs one claim in each pod",
            _ => return None,
        })
    }
}

/// `NAMESPACE/NAME` of the pod in which all writes of the first load were acknowledged, if there is one.
fn only_writer(facts: &Facts) -> Option<String> {
    let history = facts.histories.first()?;
    let writes =
        history.entries.iter().filter(|entry| entry.kind == consistency::Kind::Ok && entry.function != Function::Read);
    let pods: BTreeSet<Option<&str>> = writes.map(|entry| history.pod_of(entry)).collect();
    pods.first().filter(|_| pods.len() == 1)?.map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use trace::facts::LoadHistory;

    use super::*;

    #[test]
    fn the_only_writer_is_found_in_any_namespace() {
        for (clients, expected) in [
            (["a #1", "new a on n2 #2"], Some("default/a")),
            (["shop/a", "shop/a"], Some("shop/a")),
            (["a", "shop/a"], None),
            (["client on n1", "client on n1"], None),
        ] {
            let mut history: LoadHistory =
                from_value(json!({"load": "w", "model": "set", "beganMs": 0, "pods": ["default/a", "shop/a"]}))
                    .unwrap();
            let write = |client| {
                from_value(json!({"process": 0, "type": "ok", "f": "add", "value": 1, "client": client})).unwrap()
            };
            history.entries = clients.map(write).into();
            assert_eq!(only_writer(&Facts { histories: vec![history], ..Facts::default() }).as_deref(), expected);
        }
    }
}
