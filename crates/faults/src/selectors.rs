//! Selectors: words that stand for servers, nodes or pods, such as `leader` or `node of pod/web-1`. They are resolved when
//! their command is carried out, in the same way for real and simulated clusters.

mod pods;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use self::pods::{Share, SomePods};
use crate::{Endpoint, Error, ProcessName};

const EXPECTED: &str = "a server (s1), a node (n1), a pod (pod/NAME), leader, followers, servers, nodes, all, \
                        stopped, any server, any 2 nodes, node of pod/NAME, zone/NAME, pods, any pod, or \
                        minority or majority of pods with LABEL=VALUE and LABEL=VALUE";

/// A name, or a description of some servers, nodes or pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    Named(Endpoint),
    Leader,
    /// The servers that run and do not lead.
    Followers,
    /// All of one sort, or of both.
    Every(Option<Sort>),
    /// The processes that a fault has killed or shut down, or that have ended.
    Stopped,
    /// Some of the processes that run, drawn by chance.
    Any {
        count: usize,
        sort: Sort,
    },
    NodeOf(Endpoint),
    /// The nodes with this label `topology.kubernetes.io/zone`.
    Zone(String),
    Pods(SomePods),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sort {
    Server,
    Node,
}

impl Sort {
    fn of_word(word: &str) -> Option<Self> {
        match word {
            "server" | "servers" => Some(Self::Server),
            "node" | "nodes" => Some(Self::Node),
            _ => None,
        }
    }

    pub const fn of(name: ProcessName) -> Self {
        match name {
            ProcessName::Server(_) => Self::Server,
            ProcessName::Node(_) => Self::Node,
        }
    }
}

impl Selector {
    /// `namespace` is for the pods that name none.
    pub fn parse(text: &str, namespace: &str) -> Result<Self, Error> {
        let pod = |word: &str| {
            let (namespace, name) = match word.split('/').collect::<Vec<_>>()[..] {
                ["pod" | "pods" | "po", name] => (namespace, name),
                ["pod" | "pods" | "po", namespace, name] if !namespace.is_empty() => (namespace, name),
                _ => return None,
            };
            (!name.is_empty()).then(|| Endpoint::Pod { namespace: namespace.to_owned(), name: name.to_owned() })
        };
        let process = |word: &str| match word.split_once('/') {
            None => word.parse().ok(),
            Some((kind, name)) => {
                let sort = if kind == "no" { Some(Sort::Node) } else { Sort::of_word(kind) };
                name.parse().ok().filter(|name| sort == Some(Sort::of(*name)))
            }
        };
        let any = |count: Option<usize>, sort| {
            Some(Self::Any { count: count.filter(|count| 0 < *count)?, sort: Sort::of_word(sort)? })
        };
        let selector = match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["leader"] => Some(Self::Leader),
            ["followers"] => Some(Self::Followers),
            ["all"] => Some(Self::Every(None)),
            [word @ ("servers" | "nodes")] => Some(Self::Every(Sort::of_word(word))),
            ["stopped"] => Some(Self::Stopped),
            ["any", sort] => any(Some(1), sort),
            ["any", count, sort] => any(count.parse().ok(), sort),
            ["node", "of", word] => pod(word).map(Self::NodeOf),
            [word] if word.starts_with("zone/") => {
                word.strip_prefix("zone/").filter(|zone| !zone.is_empty()).map(|zone| Self::Zone(zone.to_owned()))
            }
            [word] => pod(word).or_else(|| process(word).map(Endpoint::Process)).map(Self::Named),
            _ => None,
        };
        selector
            .or_else(|| SomePods::parse(text, namespace).map(Self::Pods))
            .ok_or_else(|| Error::InvalidName { text: text.to_owned(), expected: EXPECTED })
    }

    /// Whether it can be resolved only if the leader is known.
    pub const fn needs_leader(&self) -> bool {
        matches!(self, Self::Leader | Self::Followers)
    }

    /// The name that it is, if it is one.
    pub fn names(&self) -> Vec<Endpoint> {
        if let Self::Named(name) = self { vec![name.clone()] } else { Vec::new() }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |sort: &Sort| if *sort == Sort::Server { "server" } else { "node" };
        match self {
            Self::Named(name) => name.fmt(f),
            Self::Leader => f.write_str("leader"),
            Self::Followers => f.write_str("followers"),
            Self::Every(None) => f.write_str("all"),
            Self::Every(Some(sort)) => write!(f, "{}s", word(sort)),
            Self::Stopped => f.write_str("stopped"),
            Self::Any { count: 1, sort } => write!(f, "any {}", word(sort)),
            Self::Any { count, sort } => write!(f, "any {count} {}s", word(sort)),
            Self::NodeOf(pod) => write!(f, "node of {pod}"),
            Self::Pods(pods) => pods.fmt(f),
            Self::Zone(zone) => write!(f, "zone/{zone}"),
        }
    }
}

/// Joins the words of each selector in a `fault` command, so that `any 2 nodes` needs no quotes.
pub fn join_words(words: Vec<String>) -> Vec<String> {
    let Some(verb) = words.iter().take_while(|word| *word != "--").position(|word| word == "fault") else {
        return words;
    };
    let is_of_pods = |text: &str| text.split([' ', ',', '=']).any(|word| word == "pod" || word == "pods");
    let mut joined: Vec<String> = Vec::new();
    for (index, word) in words.into_iter().enumerate() {
        let last = joined.last().filter(|_| verb < index).and_then(|last| last.rsplit([',', '=']).next());
        let goes_on = match last.unwrap_or_default().split(' ').collect::<Vec<_>>()[..] {
            _ if word == "with" || word == "and" => joined.last().is_some_and(|last| verb < index && is_of_pods(last)),
            ["any"] | ["node" | "minority" | "majority", "of"] | [_, .., "with" | "and"] => true,
            ["any", count] => count.parse::<usize>().is_ok(),
            ["node" | "minority" | "majority"] => word == "of",
            _ => false,
        };
        match joined.last_mut() {
            Some(last) if goes_on && !word.starts_with('-') => *last = format!("{last} {word}"),
            _ => joined.push(word),
        }
    }
    joined
}

/// Chooses `count` different indices below `total`. The same seed gives the same choice.
type Sample = fn(seed: u64, total: usize, count: usize) -> Vec<usize>;

/// The facts that selectors need of a cluster at one moment.
#[derive(Clone, Debug)]
pub struct ClusterView {
    pub processes: BTreeSet<ProcessName>,
    pub stopped: BTreeSet<ProcessName>,
    pub leader: Option<ProcessName>,
    /// The nodes of the pods that selectors name.
    pub homes: BTreeMap<Endpoint, ProcessName>,
    /// The zones of the nodes, if a selector names one.
    pub zones: BTreeMap<ProcessName, String>,
    /// The pods from which each selector of pods chooses.
    pub pods: BTreeMap<SomePods, Vec<Endpoint>>,
    /// Decides `any`.
    pub seed: u64,
    pub sample: Sample,
    /// Each selector that was resolved, with its result: `leader (s1)`.
    pub resolved: Vec<String>,
    /// The results so far. Pods are drawn among the others, so that the sides of a split do not overlap.
    pub found: BTreeSet<Endpoint>,
}

impl ClusterView {
    /// The view of a cluster without processes and pods.
    pub const fn empty(seed: u64, sample: Sample) -> Self {
        Self {
            processes: BTreeSet::new(),
            stopped: BTreeSet::new(),
            leader: None,
            homes: BTreeMap::new(),
            zones: BTreeMap::new(),
            pods: BTreeMap::new(),
            seed,
            sample,
            resolved: Vec::new(),
            found: BTreeSet::new(),
        }
    }

    pub fn resolve(&mut self, selector: &Selector) -> Result<Vec<Endpoint>, Error> {
        let none = |reason: &str| Error::NoMatch { selector: selector.to_string(), reason: reason.to_owned() };
        let of_sort = |sort: Option<Sort>| {
            self.processes.iter().copied().filter(move |name| sort.is_none_or(|sort| Sort::of(*name) == sort))
        };
        let running = |sort| of_sort(Some(sort)).filter(|name| !self.stopped.contains(name));
        let leader = || self.leader.ok_or_else(|| none("no server leads"));
        let found: Vec<ProcessName> = match selector {
            Selector::Named(name) => {
                self.found.insert(name.clone());
                return Ok(vec![name.clone()]);
            }
            Selector::Pods(some) => {
                let all = self.pods.get(some).ok_or_else(|| none("the simulator takes pods only by their names"))?;
                let count = some.count(all.len());
                if !(1..=all.len()).contains(&count) {
                    return Err(none(&format!("the number of such pods on nodes is {}", all.len())));
                }
                let left: Vec<_> =
                    all.iter().filter(|pod| count == all.len() || !self.found.contains(pod)).cloned().collect();
                if left.len() < count {
                    return Err(none(&format!("the earlier selectors leave only {} of such pods", left.len())));
                }
                return Ok(self.note(selector, self.draw(&left, count)));
            }
            Selector::Leader => vec![leader()?],
            Selector::Followers => {
                leader().map(|leader| running(Sort::Server).filter(|name| *name != leader).collect())?
            }
            Selector::Every(sort) => of_sort(*sort).collect(),
            Selector::Stopped => self.stopped.iter().copied().collect(),
            Selector::NodeOf(pod) => vec![*self.homes.get(pod).ok_or_else(|| none("the pod has no node"))?],
            Selector::Zone(zone) if !self.zones.values().any(|own| own == zone) => {
                let known = Vec::from_iter(self.zones.values().map(String::as_str).collect::<BTreeSet<_>>());
                let cure = if known.is_empty() { "see holdfast up --zones".to_owned() } else { known.join(", ") };
                return Err(none(&format!("no node is in this zone ({cure})")));
            }
            Selector::Zone(zone) => self.zones.iter().filter(|(_, own)| *own == zone).map(|(node, _)| *node).collect(),
            Selector::Any { count, sort } => {
                let left: Vec<ProcessName> = running(*sort).collect();
                if left.len() < *count {
                    return Err(none(&format!("only {} run", left.len())));
                }
                self.draw(&left, *count)
            }
        };
        if found.is_empty() {
            return Err(none("there is none"));
        }
        Ok(self.note(selector, found.into_iter().map(Endpoint::Process).collect()))
    }

    fn draw<T: Clone>(&self, left: &[T], count: usize) -> Vec<T> {
        let indices = (self.sample)(self.seed.wrapping_add(self.resolved.len() as u64), left.len(), count);
        indices.into_iter().map(|index| left[index].clone()).collect()
    }

    /// Sorts and records the result of a selector.
    fn note(&mut self, selector: &Selector, mut found: Vec<Endpoint>) -> Vec<Endpoint> {
        found.sort_unstable();
        self.found.extend(found.iter().cloned());
        let names: Vec<String> = found.iter().map(ToString::to_string).collect();
        self.resolved.push(format!("{selector} ({})", names.join(", ")));
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_turn(seed: u64, total: usize, count: usize) -> Vec<usize> {
        (0..total).cycle().skip(seed as usize).take(count).collect()
    }

    fn view(seed: u64) -> ClusterView {
        let name = |name: &str| name.parse::<ProcessName>().unwrap();
        let pod = Endpoint::Pod { namespace: "default".into(), name: "web-1".into() };
        ClusterView {
            processes: ["s1", "s2", "s3", "n1", "n2", "n3"].map(name).into(),
            stopped: [name("s3"), name("n1")].into(),
            leader: Some(name("s2")),
            homes: [(pod, name("n3"))].into(),
            zones: [("n1", "a"), ("n2", "b"), ("n3", "a")].map(|(node, zone)| (name(node), zone.to_owned())).into(),
            ..ClusterView::empty(seed, in_turn)
        }
    }

    fn resolve(text: &str, seed: u64) -> Result<String, String> {
        let selector = Selector::parse(text, "default").map_err(|error| error.to_string())?;
        assert_eq!(selector.to_string(), text);
        let names = view(seed).resolve(&selector).map_err(|error| error.to_string())?;
        Ok(names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn pods_are_drawn_among_those_that_earlier_selectors_have_left() {
        let pods: Vec<_> = (0..5).map(|n| Endpoint::Pod { namespace: "a".into(), name: format!("p-{n}") }).collect();
        let shares =
            ["minority of pods", "majority of pods", "any pod"].map(|text| SomePods::parse(text, "a").unwrap());
        for seed in 0..20 {
            let mut view = ClusterView {
                pods: shares.clone().map(|some| (some, pods.clone())).into(),
                ..ClusterView::empty(seed, in_turn)
            };
            let [minority, majority, further] = shares.clone().map(|some| view.resolve(&Selector::Pods(some)));
            assert_eq!(BTreeSet::from_iter([minority.unwrap(), majority.unwrap()].concat()).len(), 5);
            assert!(further.unwrap_err().to_string().contains("leave only 0"));
        }
    }

    #[test]
    fn selectors_stand_for_the_processes_that_they_describe() {
        for (text, expected) in [
            ("leader", "s2"),
            ("followers", "s1"),
            ("nodes", "n1 n2 n3"),
            ("all", "s1 s2 s3 n1 n2 n3"),
            ("stopped", "s3 n1"),
            ("any 2 nodes", "n2 n3"),
            ("node of pod/web-1", "n3"),
            ("zone/a", "n1 n3"),
            ("pod/shop/db-0", "pod/shop/db-0"),
        ] {
            assert_eq!(resolve(text, 1).as_deref(), Ok(expected));
        }
        let drawn: BTreeSet<String> = (0..20).map(|seed| resolve("any server", seed).unwrap()).collect();
        assert_eq!(Vec::from_iter(drawn), ["s1", "s2"]);
        for (text, expected) in [
            ("any 3 nodes", "only 2 run"),
            ("node of pod/db-0", "has no node"),
            ("zone/c", "(a, b)"),
            ("zone/", "invalid name"),
            ("any 0 nodes", "invalid name"),
            ("x9", "invalid name"),
        ] {
            assert!(resolve(text, 1).unwrap_err().contains(expected), "{text}");
        }
    }

    #[test]
    fn a_share_of_pods_has_its_size_or_is_refused() {
        for (text, total, expected) in [
            ("pods with a=b and c", 3, Some(3)),
            ("any pod", 3, Some(1)),
            ("any 4 pods", 3, None),
            ("minority of pods", 4, Some(1)),
            ("minority of pods", 5, Some(2)),
            ("minority of pods", 2, None),
            ("majority of pods", 4, Some(3)),
            ("majority of pods", 0, None),
        ] {
            let some = SomePods::parse(text, "default").unwrap();
            assert_eq!(some.to_string(), text);
            let pods = (0..total).map(|n| Endpoint::Pod { namespace: "default".into(), name: n.to_string() });
            let mut view =
                ClusterView { pods: [(some.clone(), pods.collect())].into(), ..ClusterView::empty(0, in_turn) };
            let found = view.resolve(&Selector::Pods(some)).ok();
            assert_eq!(found.map(|pods| BTreeSet::from_iter(pods).len()), expected, "{text} of {total}");
        }
        assert_eq!(SomePods::parse("pods with ", "default"), None);
    }

    #[test]
    fn the_words_of_a_selector_need_no_quotes() {
        for (line, expected) in [
            ("fault kill any 2 nodes --for 1s", "fault|kill|any 2 nodes|--for|1s"),
            ("fault delay any server 5ms --from=node of pod/a", "fault|delay|any server|5ms|--from=node of pod/a"),
            ("fault split leader,node of pod/a,any node", "fault|split|leader,node of pod/a,any node"),
            ("fault delay any pod with a=b and c 5ms", "fault|delay|any pod with a=b and c|5ms"),
            ("fault split minority of pods --from=pods with a=b", "fault|split|minority of pods|--from=pods with a=b"),
            ("fault damage pod/a with bit", "fault|damage|pod/a|with|bit"),
            ("fault kill any --for 1s", "fault|kill|any|--for|1s"),
            ("exec a -- fault any node", "exec|a|--|fault|any|node"),
            ("get node of", "get|node|of"),
        ] {
            assert_eq!(join_words(line.split(' ').map(str::to_owned).collect()).join("|"), expected);
        }
    }
}
