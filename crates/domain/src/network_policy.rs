//! Network policies: their rules, and the addresses that these select. Servers resolve them with the [names](crate::names), and the
//! kernel of each node enforces them.
//!
//! Holdfast has no pods for DNS and for the API server. For rules, its DNS server is the usual pod of `kube-system`, and its API is
//! outside of the cluster.

use crate::affinity::LabelSelector;
use crate::id::{Key, Name};
use crate::kept::elements;
use crate::names::in_namespace;
use crate::object::{Node, Pod};
use crate::object_kind::StoredKind;
use crate::spec::{Labels, Template};
use crate::state::State;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde_json::Value;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The label that every namespace has, with its name.
pub const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";
/// The beginning of the feature `network` of a node that gives each pod a network.
pub const OWN_NETWORKS: &str = "each pod's own";
const DNS_PORT: u32 = 53;
/// The API server of most clusters listens on one of these.
const API_PORTS: [u32; 2] = [443, 6443];
const EVERYWHERE: Span = Span { first: 0, last: u32::MAX };
/// Most clusters have their pods in 10.0.0.0/8. Here they may be in 127.0.0.0/8, which a block treats alike.
const USUAL_PODS: Span = Span { first: 10 << 24, last: (11 << 24) - 1 };
const LOOPBACK: Span = Span { first: 127 << 24, last: (128 << 24) - 1 };

/// The spec of a policy.
#[derive(Clone, Debug)]
pub struct Policy {
    /// Its key.
    pub key: Key,
    pods: LabelSelector,
    /// `None` if it does not isolate its pods in this direction.
    pub ingress: Option<Vec<Rule>>,
    egress: Option<Vec<Rule>>,
}

/// Connections that a policy permits.
#[derive(Clone, Debug)]
pub struct Rule {
    /// Empty means all.
    pub peers: Vec<Peer>,
    /// Empty means all.
    ports: Vec<Value>,
}

/// The other end of a permitted connection.
#[derive(Clone, Debug)]
pub enum Peer {
    /// Pods. Without `namespaces`, they are in the namespace of the policy.
    Pods { namespaces: Option<LabelSelector>, pods: LabelSelector },
    /// An `ipBlock`, without its exceptions.
    Addresses(Vec<Span>),
}

/// Consecutive addresses or ports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// The first one.
    pub first: u32,
    /// The last one.
    pub last: u32,
}

/// A policy as a node needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Isolation {
    /// The addresses of its pods.
    pub pods: Vec<u32>,
    /// Whether they accept only the connections that a policy permits.
    pub isolates_ingress: bool,
    /// Whether they make only the connections that a policy permits.
    pub isolates_egress: bool,
    /// The permitted connections to them.
    pub ingress: Vec<Permit>,
    /// The permitted connections from them.
    pub egress: Vec<Permit>,
    /// Whether `egress` covers the DNS server with UDP.
    pub permits_dns_udp: bool,
    /// Whether `egress` covers the DNS server with TCP.
    pub permits_dns_tcp: bool,
    /// Whether `egress` covers the API server.
    pub permits_api: bool,
}

/// Connections between the pods of a policy and their peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Permit {
    /// The addresses of the peers.
    pub peers: Vec<Span>,
    /// Empty means all protocols and ports.
    pub ports: Vec<Ports>,
}

/// Ports of the destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ports {
    /// `TCP` or `UDP`.
    pub protocol: Name,
    /// Their numbers.
    pub numbers: Span,
    /// The only destination, for a port that a pod has named; otherwise 0.
    pub address: u32,
}

impl Span {
    const fn one(number: u32) -> Self {
        Self { first: number, last: number }
    }

    /// Whether it has this number.
    #[must_use]
    pub const fn contains(self, number: u32) -> bool {
        self.first <= number && number <= self.last
    }

    const fn covers(self, other: Self) -> bool {
        self.first <= other.first && other.last <= self.last
    }

    /// `None` unless it is a range of IPv4.
    fn of_cidr(cidr: &Value) -> Option<Self> {
        let (address, bits) = cidr.as_str()?.split_once('/')?;
        let hosts = u32::MAX.checked_shr(bits.parse().ok()?).unwrap_or(0);
        let address = address.parse::<Ipv4Addr>().ok()?.to_bits();
        Some(Self { first: address & !hosts, last: address | hosts })
    }
}

/// The fewest spans with the numbers of `included` that are not in `excluded`.
fn spans(included: impl Iterator<Item = Span>, excluded: impl Iterator<Item = Span>) -> Vec<Span> {
    let mut set: rangemap::RangeInclusiveSet<u32> = included.map(|span| span.first..=span.last).collect();
    for span in excluded {
        set.remove(span.first..=span.last);
    }
    set.into_iter().map(|range| Span { first: *range.start(), last: *range.end() }).collect()
}

impl Peer {
    fn parse(peer: &Value) -> Self {
        let block = &peer["ipBlock"];
        if block.is_object() {
            let with_loopback = |span: Span| [span].into_iter().chain(span.covers(USUAL_PODS).then_some(LOOPBACK));
            let excepted = elements(&block["except"]).filter_map(Span::of_cidr).flat_map(with_loopback);
            return Self::Addresses(spans(Span::of_cidr(&block["cidr"]).into_iter().flat_map(with_loopback), excepted));
        }
        let namespaces =
            peer["namespaceSelector"].is_object().then(|| LabelSelector::from_json(&peer["namespaceSelector"]));
        Self::Pods { namespaces, pods: LabelSelector::from_json(&peer["podSelector"]) }
    }

    /// Whether the peer of a policy in the namespace `own` means this pod.
    fn means(&self, own: &Name, pod: Identity<'_>) -> bool {
        match self {
            Self::Pods { namespaces: None, pods } => pod.namespace == own && pods.selects(pod.labels),
            Self::Pods { namespaces: Some(namespaces), pods } => {
                namespaces.selects(pod.namespace_labels) && pods.selects(pod.labels)
            }
            Self::Addresses(spans) => spans.iter().any(|span| span.covers(USUAL_PODS)),
        }
    }
}

/// The facts by which a rule selects a pod.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// Its namespace.
    pub namespace: &'a Name,
    /// The labels of that.
    pub namespace_labels: &'a Labels,
    /// Its labels.
    pub labels: &'a Labels,
}

impl Rule {
    fn parse_all(rules: &Value, peers: &str) -> Vec<Self> {
        let rule = |rule: &Value| Self {
            peers: elements(&rule[peers]).map(Peer::parse).collect(),
            ports: elements(&rule["ports"]).cloned().collect(),
        };
        elements(rules).map(rule).collect()
    }

    /// Whether the rule of a policy in the namespace `own` has this pod among its peers.
    #[must_use]
    pub fn has_peer(&self, own: &Name, pod: Identity<'_>) -> bool {
        self.peers.is_empty() || self.peers.iter().any(|peer| peer.means(own, pod))
    }

    /// Whether it covers a port of a pod. `is_its_name` says whether the pod declares that port under a name.
    #[must_use]
    pub fn has_port(&self, protocol: &str, number: u32, is_its_name: impl Fn(&str) -> bool) -> bool {
        let covers = |port: &Value| port["port"].as_str().map_or_else(|| numbers(port).contains(number), &is_its_name);
        self.ports.is_empty() || self.ports.iter().any(|port| port["protocol"] == protocol && covers(port))
    }

    /// `None` if it permits nothing. Ports with names are looked up in the `destinations`.
    fn permit(&self, peers: Vec<Span>, destinations: &[(u32, &Pod)]) -> Option<Permit> {
        let mut ports = Vec::new();
        for port in self.ports.iter().filter(|port| port["protocol"] != "SCTP") {
            let protocol = port["protocol"].as_str().unwrap_or("TCP");
            let Some(name) = port["port"].as_str() else {
                ports.push(Ports { protocol: protocol.into(), numbers: numbers(port), address: 0 });
                continue;
            };
            for (address, pod) in destinations {
                let numbers = named_port(&pod.template, name, protocol).map(Span::one);
                ports.extend(numbers.map(|numbers| Ports { protocol: protocol.into(), numbers, address: *address }));
            }
        }
        (!peers.is_empty() && ports.is_empty() == self.ports.is_empty()).then_some(Permit { peers, ports })
    }
}

fn numbers(port: &Value) -> Span {
    let number = |field: &str| u32::try_from(port[field].as_u64()?).ok();
    match number("port") {
        Some(first) => Span { first, last: number("endPort").unwrap_or(first) },
        None => Span { first: 0, last: u16::MAX.into() },
    }
}

fn named_port(pod: &Template, name: &str, protocol: &str) -> Option<u32> {
    let mut ports = pod.every_container().flat_map(|container| &container.ports);
    let is_udp = |protocol: &str| protocol == "UDP";
    ports
        .find(|port| port.name.as_str() == name && is_udp(port.protocol.as_str()) == is_udp(protocol))
        .map(|port| port.port)
}

/// The pods of a namespace that have a network of their own, with their addresses.
fn addressed<'a>(state: &'a State, namespace: &Name) -> impl Iterator<Item = (u32, &'a Pod)> + use<'a> {
    in_namespace(&state.pods, namespace).filter_map(|(_, pod)| Some((address_of(pod)?, &**pod)))
}

fn address_of(pod: &Pod) -> Option<u32> {
    (!pod.template.has_node_network).then_some(pod.binding.as_ref()?.address)
}

impl Policy {
    /// Reads the spec of a valid policy, which has its defaults.
    #[must_use]
    pub fn parse(key: &Key, spec: &Value) -> Self {
        let isolates = |direction: &str| elements(&spec["policyTypes"]).any(|one| one == direction);
        Self {
            key: key.clone(),
            pods: LabelSelector::from_json(&spec["podSelector"]),
            ingress: isolates("Ingress").then(|| Rule::parse_all(&spec["ingress"], "from")),
            egress: isolates("Egress").then(|| Rule::parse_all(&spec["egress"], "to")),
        }
    }

    /// Whether it applies to a pod of its namespace with these labels.
    #[must_use]
    pub fn selects(&self, labels: &Labels) -> bool {
        self.pods.selects(labels)
    }

    fn resolve(&self, state: &State) -> Isolation {
        let own = &self.key.namespace;
        let pods: Vec<_> = addressed(state, own).filter(|(_, pod)| self.selects(&pod.meta.labels)).collect();
        let ingress = self.ingress.iter().flatten().filter_map(|rule| rule.permit(self.peers(state, rule).0, &pods));
        let egress = || self.egress.iter().flatten();
        let to_peers = egress().filter_map(|rule| {
            let (peers, destinations) = self.peers(state, rule);
            rule.permit(peers, &destinations)
        });
        let namespace = Name::new("kube-system");
        let namespace_labels = state.namespaces.get(&namespace).map_or_else(
            || Labels::from([(NAMESPACE_LABEL.into(), namespace.clone())]),
            |known| known.meta.labels.clone(),
        );
        let labels = Labels::from([("k8s-app".into(), "kube-dns".into())]);
        let dns = Identity { namespace: &namespace, namespace_labels: &namespace_labels, labels: &labels };
        let permits_dns = |protocol: &str, name: &str| {
            egress().any(|rule| rule.has_peer(own, dns) && rule.has_port(protocol, DNS_PORT, |given| given == name))
        };
        let may_mean_api =
            |rule: &Rule| rule.peers.is_empty() || rule.peers.iter().any(|peer| matches!(peer, Peer::Addresses(_)));
        Isolation {
            pods: pods.iter().map(|(address, _)| *address).collect(),
            isolates_ingress: self.ingress.is_some(),
            isolates_egress: self.egress.is_some(),
            ingress: ingress.collect(),
            egress: to_peers.collect(),
            permits_dns_udp: permits_dns("UDP", "dns"),
            permits_dns_tcp: permits_dns("TCP", "dns-tcp"),
            permits_api: egress()
                .any(|rule| may_mean_api(rule) && API_PORTS.iter().any(|port| rule.has_port("TCP", *port, |_| false))),
        }
    }

    /// The addresses of the peers of a rule, and the pods among them.
    fn peers<'a>(&self, state: &'a State, rule: &Rule) -> (Vec<Span>, Vec<(u32, &'a Pod)>) {
        let own = &self.key.namespace;
        let is_local =
            !rule.peers.is_empty() && rule.peers.iter().all(|peer| matches!(peer, Peer::Pods { namespaces: None, .. }));
        let mut pods = Vec::new();
        for (namespace, known) in state.namespaces.iter().filter(|(namespace, _)| !is_local || *namespace == own) {
            let identity =
                |pod: &'a Pod| Identity { namespace, namespace_labels: &known.meta.labels, labels: &pod.meta.labels };
            pods.extend(addressed(state, namespace).filter(|(_, pod)| rule.has_peer(own, identity(pod))));
        }
        let blocks =
            rule.peers.iter().flat_map(|peer| if let Peer::Addresses(spans) = peer { spans.as_slice() } else { &[] });
        let all = rule.peers.is_empty().then_some(EVERYWHERE);
        let addresses = pods.iter().map(|(address, _)| Span::one(*address)).chain(blocks.copied()).chain(all);
        (spans(addresses, std::iter::empty()), pods)
    }
}

impl Node {
    /// Whether its pods have a network each, without which no policy is enforced.
    #[must_use]
    pub fn has_pod_networks(&self) -> bool {
        self.info.get(&"feature/network".into()).is_some_and(|said| said.as_str().starts_with(OWN_NETWORKS))
    }
}

impl State {
    /// All network policies.
    pub fn network_policies(&self) -> impl Iterator<Item = Policy> {
        let all = self.stored.range((StoredKind::NetworkPolicy, Key::default())..);
        all.take_while(|((kind, _), _)| *kind == StoredKind::NetworkPolicy)
            .map(|((_, key), policy)| Policy::parse(key, &policy.json()["spec"]))
    }

    /// All policies as nodes need them; `None` if they are certainly those of the state `before`.
    pub(crate) fn isolations_since(&self, before: &Self) -> Option<OrdMap<Key, Arc<Isolation>>> {
        let has_other_policies = before.stored.diff(&self.stored).any(|change| {
            let (DiffItem::Add(place, _) | DiffItem::Update { new: (place, _), .. } | DiffItem::Remove(place, _)) =
                change;
            place.0 == StoredKind::NetworkPolicy
        });
        let has_other_pods = || {
            before.namespaces.diff(&self.namespaces).next().is_some()
                || before.pods.diff(&self.pods).any(|change| match change {
                    DiffItem::Add(_, pod) | DiffItem::Remove(_, pod) => address_of(pod).is_some(),
                    DiffItem::Update { old: (_, old), new: (_, new) } => {
                        (old.meta.uid, address_of(old), &old.meta.labels)
                            != (new.meta.uid, address_of(new), &new.meta.labels)
                    }
                })
        };
        (has_other_policies || self.network_policies().next().is_some() && has_other_pods()).then(|| {
            self.network_policies().map(|policy| (policy.key.clone(), Arc::new(policy.resolve(self)))).collect()
        })
    }
}
