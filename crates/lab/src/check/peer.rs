//! Chooses the labels and the namespace with which the application passes the network policies of a release.

use std::collections::BTreeMap;

use domain::affinity::{LabelSelector, Operator};
use domain::id::{Key, Name};
use domain::network_policy::{Identity, NAMESPACE_LABEL, Peer, Policy, Rule};
use domain::object::Pod;
use domain::spec::Labels;
use domain::{Names, ObjectKind, State, StoredKind};
use scenario::entrance::ApplicationPod;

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
    state: &'a State,
    data: &'a DataPods,
    namespace: Name,
    /// Those of the namespace that isolate their pods for ingress.
    all: Vec<Policy>,
    names: Names,
}

impl<'a> Policies<'a> {
    pub(super) fn of(state: &'a State, data: &'a DataPods, are_enforced: bool) -> Self {
        let namespace = Name::new(&data.namespace);
        let applies = |policy: &Policy| are_enforced && policy.key.namespace == namespace && policy.ingress.is_some();
        let all = state.network_policies().filter(applies).collect();
        Self { state, data, namespace, all, names: Names::of(state) }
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
            .any(|kind| self.state.keys(ObjectKind::Stored(kind), Some(&self.namespace)).next().is_some());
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
            let policies: Vec<&Policy> = self.all.iter().filter(|policy| policy.selects(&pod.meta.labels)).collect();
            let rules = policies.iter().flat_map(|policy| policy.ingress.iter().flatten());
            let rules: Vec<&Rule> = rules.filter(|rule| rule.has_port_of(&pod.template, port)).collect();
            if policies.is_empty()
                || pod.template.has_node_network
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
    fn backends(&self, candidate: &Candidate) -> Vec<(&'a Pod, u32)> {
        let key = Key::new(&self.data.namespace, &candidate.service);
        let Some(service) = self.names.service(&key) else { return Vec::new() };
        let index = service
            .ports
            .iter()
            .position(|port| port.port == u32::from(candidate.port))
            .filter(|_| service.address != 0);
        let backend = |(name, endpoint): (&Name, domain::names::Endpoint)| {
            let pod = self.state.pods.get(&Key::new(&self.data.namespace, name.as_str()))?;
            Some((&**pod, index.map_or(Some(candidate.port.into()), |index| endpoint.ports.get(index).copied())?))
        };
        self.names.endpoints(&key).filter_map(backend).collect()
    }

    /// Whether a peer means the pods with data themselves, and a client with its labels would count among them.
    fn is_database(&self, peer: &Peer) -> bool {
        let Peer::Pods { namespaces: None, pods } = peer else { return false };
        let selected = self
            .state
            .pods
            .iter()
            .filter(|(key, pod)| key.namespace == self.namespace && pods.selects(&pod.meta.labels));
        let mut selected = selected.map(|(key, _)| key.name.as_str()).peekable();
        selected.peek().is_some()
            && selected.all(|name| self.data.names.iter().any(|own| own == name))
            && self.would_join(&to_labels(&satisfy(pods)))
    }

    /// Whether a pod with these labels would be a part of the release.
    fn would_join(&self, labels: &Labels) -> bool {
        let has_service = self.names.services_of(&self.namespace).any(|(_, service)| {
            !service.selector.is_empty() && service.selector.iter().all(|(key, value)| labels.get(key) == Some(value))
        });
        has_service || api::selector::Selector::parse(&self.data.labels).is_ok_and(|selector| selector.selects(labels))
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
        (application.namespace.is_none() && !self.would_join(&to_labels(&application.labels))).then_some(application)
    }

    fn namespace_labels(&self, namespace: &Name) -> Labels {
        let known = self.state.namespaces.get(namespace).map(|known| known.meta.labels.clone());
        known.unwrap_or_else(|| Labels::from([(NAMESPACE_LABEL.into(), namespace.clone())]))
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
