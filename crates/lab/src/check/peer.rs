//! Chooses the labels and the namespace with which the application passes the network policies of a release.

use std::collections::BTreeMap;

use api::manifest::Object;
use api::selector::Selector;
use domain::affinity::{LabelSelector, Operator};
use domain::id::Name;
use domain::network_policy::{Identity, NAMESPACE_LABEL, Peer, Policy, Rule};
use domain::spec::Labels;
use runner::objects::Objects;
use scenario::entrance::ApplicationPod;
use timeline::{Key, ObjectKind, Pod, Snapshot, StoredKind};

use super::pods::DataPods;
use super::services::Candidate;

/// The namespace of an application that must not be in that of the database, unless a policy names one.
const OTHER_NAMESPACE: &str = "application";

/// Why the application cannot reach a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Closed {
    /// These policies admit no client to its port.
    ToAll(Vec<String>),
    /// They admit only clients that the application cannot imitate.
    ToApplication(Vec<String>),
}

pub(super) struct Policies<'a> {
    objects: &'a Objects,
    snapshot: Snapshot,
    data: &'a DataPods,
    namespace: Name,
    /// Those of the namespace that isolate their pods for ingress.
    all: Vec<Policy>,
}

impl<'a> Policies<'a> {
    pub(super) fn new(objects: &'a Objects, snapshot: Snapshot, data: &'a DataPods, are_enforced: bool) -> Self {
        let namespace = Name::new(&data.namespace);
        let applies = |policy: &Policy| are_enforced && policy.key.namespace == namespace && policy.ingress.is_some();
        let all = objects.network_policies.iter();
        let all = all.map(|one| Policy::parse(&Key::new(&one.metadata.namespace, &one.metadata.name), &one.spec));
        let all = all.filter(applies).collect();
        Self { objects, snapshot, data, namespace, all }
    }

    /// The pod that reaches the best candidates. Among equals, the plainest wins.
    pub(super) fn choose(&self, candidates: &[Candidate]) -> ApplicationPod {
        let rules = self.all.iter().flat_map(|policy| policy.ingress.iter().flatten());
        let mut all = vec![ApplicationPod::default()];
        all.push(ApplicationPod { namespace: Some(OTHER_NAMESPACE.to_owned()), ..ApplicationPod::default() });
        all.extend(rules.flat_map(|rule| &rule.peers).filter_map(|peer| self.imitate(peer)));
        // The quota of the namespace may have no room for it.
        let has_limits = [StoredKind::ResourceQuota, StoredKind::LimitRange]
            .into_iter()
            .any(|kind| self.snapshot.keys(ObjectKind::Stored(kind)).iter().any(|key| key.namespace == self.namespace));
        let misses = |pod: &ApplicationPod| {
            let closed: Vec<bool> = candidates.iter().map(|candidate| self.closed(candidate, pod).is_some()).collect();
            (closed, has_limits && pod.namespace.is_none())
        };
        all.into_iter().min_by_key(misses).expect("invariant: there is the plain one")
    }

    /// `None` if the application reaches all pods behind the candidate.
    pub(super) fn closed(&self, candidate: &Candidate, application: &ApplicationPod) -> Option<Closed> {
        let namespace = application.namespace.as_deref().map_or_else(|| self.namespace.clone(), Name::new);
        let mut namespace_labels = self.namespace_labels(&namespace);
        namespace_labels.extend(to_labels(&application.namespace_labels));
        let identity = Identity {
            namespace: &namespace,
            namespace_labels: &namespace_labels,
            labels: &to_labels(&application.labels),
        };
        self.backends(candidate).into_iter().find_map(|(pod, port)| {
            let labels = to_labels(&pod.metadata.labels);
            let policies: Vec<&Policy> = self.all.iter().filter(|policy| policy.selects(&labels)).collect();
            let rules = policies.iter().flat_map(|policy| policy.ingress.iter().flatten());
            let rules: Vec<&Rule> = rules.filter(|rule| covers(rule, pod, port)).collect();
            if policies.is_empty()
                || pod.spec.host_network
                || rules.iter().any(|rule| rule.has_peer(&self.namespace, identity))
            {
                return None;
            }
            let names = policies.iter().map(|policy| policy.key.name.to_string()).collect();
            let has_clients = rules.iter().flat_map(|rule| &rule.peers).any(|peer| !self.is_database(peer));
            Some(if has_clients { Closed::ToApplication(names) } else { Closed::ToAll(names) })
        })
    }

    /// The pods behind a candidate, each with its port.
    fn backends(&self, candidate: &Candidate) -> Vec<(&'a Pod, i32)> {
        let (objects, namespace) = (self.objects, &self.data.namespace);
        let endpoints =
            self.snapshot.typed(ObjectKind::Stored(StoredKind::Endpoints), &Key::new(namespace, &candidate.service));
        let (Some(service), Some(Object::Endpoints(endpoints))) =
            (objects.service(namespace, &candidate.service), endpoints)
        else {
            return Vec::new();
        };
        let outer = service.spec.ports.iter().find(|port| port.port == candidate.port && !service.is_headless());
        let mut backends = Vec::new();
        for subset in &endpoints.subsets {
            let inner = match outer {
                Some(outer) => subset.ports.iter().find(|port| port.name == outer.name).map(|port| port.port),
                None => Some(candidate.port.into()),
            };
            // A written address may name its pod only by the hostname.
            let addresses = subset.addresses.iter().chain(&subset.not_ready_addresses);
            let names = addresses.map(|one| one.target_ref.as_ref().map_or(&one.hostname, |target| &target.name));
            let pods = names.filter_map(|name| objects.pod(namespace, name));
            backends.extend(pods.filter_map(|pod| Some((pod, inner?))));
        }
        backends
    }

    /// Whether a peer means the pods with data themselves, and a client with its labels would count among them.
    fn is_database(&self, peer: &Peer) -> bool {
        let Peer::Pods { namespaces: None, pods } = peer else { return false };
        let is_selected =
            |pod: &&Pod| pod.namespace() == self.data.namespace && pods.selects(&to_labels(&pod.metadata.labels));
        let mut selected = self.objects.pods.iter().filter(is_selected).map(Pod::name).peekable();
        selected.peek().is_some()
            && selected.all(|name| self.data.names.iter().any(|own| own == name))
            && self.would_join(&satisfy(pods))
    }

    /// Whether a pod with these labels would be a part of the release.
    fn would_join(&self, labels: &BTreeMap<String, String>) -> bool {
        let mut services = self.objects.services.iter().filter(|one| one.metadata.namespace == self.data.namespace);
        services.any(|service| service.matches(labels))
            || Selector::parse(&self.data.labels).is_ok_and(|selector| selector.selects_pairs(labels))
    }

    /// `None` for addresses, and for labels that would make the application a part of the release.
    fn imitate(&self, peer: &Peer) -> Option<ApplicationPod> {
        let Peer::Pods { namespaces, pods } = peer else { return None };
        let mut application = ApplicationPod { labels: satisfy(pods), ..ApplicationPod::default() };
        if let Some(selector) = namespaces.as_ref().filter(|one| !one.selects(&self.namespace_labels(&self.namespace)))
        {
            application.namespace_labels = satisfy(selector);
            let named = application.namespace_labels.remove(NAMESPACE_LABEL);
            application.namespace = Some(named.unwrap_or_else(|| OTHER_NAMESPACE.to_owned()));
        }
        if application.namespace.as_ref().is_some_and(|other| *other != self.data.namespace) {
            return Some(application);
        }
        (application.namespace.is_none() && !self.would_join(&application.labels)).then_some(application)
    }

    fn namespace_labels(&self, namespace: &Name) -> Labels {
        let known = self.snapshot.json(ObjectKind::Namespace, &Key::new("", namespace.as_str())).unwrap_or_default();
        let labels = known["metadata"]["labels"].as_object().into_iter().flatten();
        let labels = labels.filter_map(|(key, value)| Some((Name::new(key), Name::new(value.as_str()?))));
        labels.chain([(NAMESPACE_LABEL.into(), namespace.clone())]).collect()
    }
}

impl Closed {
    pub(super) fn sentence(&self, candidate: &Candidate) -> String {
        let place = format!("{}:{}", candidate.service, candidate.port);
        match self {
            Self::ToAll(policies) => format!("the NetworkPolicy {} admits no client to {place}", policies.join(", ")),
            Self::ToApplication(policies) => format!(
                "the NetworkPolicy {} admits to {place} only clients that the application cannot imitate, such as addresses",
                policies.join(", ")
            ),
        }
    }
}

/// Whether a rule covers a TCP port of a pod, by its number or by its name.
fn covers(rule: &Rule, pod: &Pod, number: i32) -> bool {
    let ports = pod.containers().flat_map(|container| &container.ports);
    let own = ports.filter(|port| port.container_port == number && port.protocol != "UDP");
    let names: Vec<&str> = own.map(|port| port.name.as_str()).collect();
    rule.has_port("TCP", number.unsigned_abs(), |name| names.contains(&name))
}

/// The fewest labels that a selector asks for.
fn satisfy(selector: &LabelSelector) -> BTreeMap<String, String> {
    let mut labels: BTreeMap<String, String> =
        selector.labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    for condition in selector.conditions.iter().filter(|one| matches!(one.operator, Operator::In | Operator::Exists)) {
        labels
            .entry(condition.key.to_string())
            .or_insert_with(|| condition.values.first().map_or("true", Name::as_str).to_owned());
    }
    labels
}

fn to_labels(labels: &BTreeMap<String, String>) -> Labels {
    labels.iter().map(|(key, value)| (Name::new(key), Name::new(value))).collect()
}
