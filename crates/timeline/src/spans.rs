//! Time spans in a run: while a pod was held, while a node was silent, and while two copies of a pod ran.

use std::collections::BTreeMap;

use domain_types::id::Key;
use domain_types::object_kind::ObjectKind;

use crate::facts::Facts;

/// Maps each pair of pods that must not write to the same volume at once to that volume. The key holds both UIDs, in the order in
/// which the pods were scheduled.
pub type Rivals = BTreeMap<(u64, u64), String>;

/// A period, in milliseconds.
pub type Span = std::ops::Range<u64>;

/// A period in which a pod was held on an unreachable node.
#[derive(Clone, Debug)]
pub struct Hold {
    pub pod: String,
    pub node: String,
    pub span: Span,
    /// What ended the hold. `None` if it lasted to the end of the run.
    pub exit: Option<String>,
}

/// A period in which the servers did not hear from a node for longer than its lease.
#[derive(Clone, Debug)]
pub struct Silence {
    pub node: String,
    pub span: Span,
}

/// A period in which one incarnation of a pod had a running process.
#[derive(Clone, Debug)]
pub struct Copy {
    pub pod: String,
    pub uid: u64,
    pub node: String,
    pub span: Span,
}

/// A period in which two copies of a pod ran: two pods with the same name, or [`Rivals`] for a volume.
#[derive(Clone, Debug)]
pub struct Overlap {
    /// The name of the newer copy.
    pub pod: String,
    /// The older copy and the shared volume, if the two pods have different names.
    pub rival: Option<Rival>,
    /// The nodes of the older and of the newer copy.
    pub nodes: [String; 2],
    pub span: Span,
}

/// The older pod of an [`Overlap`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rival {
    pub pod: String,
    pub volume: String,
}

/// Returns whether a manifest declares this container. Holdfast's own processes in a pod have names that begin with an underscore.
#[must_use]
pub fn is_of_user(container: &str) -> bool {
    !container.starts_with('_')
}

/// Returns the name of a pod as people read it: with its namespace, unless that is the default.
pub fn short(pod: &str) -> &str {
    pod.strip_prefix("default/").unwrap_or(pod)
}

/// Returns `KIND/NAME`, with the namespace unless that is the default.
pub fn object_name(kind: ObjectKind, key: &Key) -> String {
    let name = if kind.is_namespaced() { short(&key.to_string()).to_owned() } else { key.name.to_string() };
    format!("{}/{name}", kind.word())
}

/// Returns the short name of the service account, if the caller of a batch is one.
pub fn account_of(caller: &str) -> Option<&str> {
    caller.strip_prefix("account/").map(short)
}

/// Describes the caller of a batch, for use as the subject of a sentence.
pub fn caller_in_words(caller: &str) -> String {
    match (account_of(caller), caller.strip_prefix("token/")) {
        (Some(account), _) => format!("the account {account}"),
        (None, Some(token)) => format!("the holder of the token {token}"),
        (None, None) => "a person".to_owned(),
    }
}

impl Overlap {
    fn of(older: &Copy, newer: &Copy, rival: Option<Rival>) -> Self {
        Self {
            pod: newer.pod.clone(),
            rival,
            nodes: [older.node.clone(), newer.node.clone()],
            span: newer.span.start.max(older.span.start)..newer.span.end.min(older.span.end),
        }
    }
}

impl Facts {
    /// Returns the periods in which each pod had a running container. Holdfast's own processes in a pod do not count.
    pub fn copies(&self) -> Vec<Copy> {
        let (mut copies, mut latest) = (Vec::<Copy>::new(), BTreeMap::<_, usize>::new());
        for process in self.processes.iter().filter(|process| is_of_user(&process.container)) {
            let span = process.since_ms..process.until_ms.unwrap_or(self.ended_ms).min(self.ended_ms);
            let key = (&process.pod, process.uid, &process.node);
            match latest.get(&key).map(|index| &mut copies[*index].span) {
                Some(known) if span.start <= known.end => known.end = known.end.max(span.end),
                _ => {
                    latest.insert(key, copies.len());
                    copies.push(Copy {
                        pod: short(&process.pod).to_owned(),
                        uid: process.uid,
                        node: process.node.clone(),
                        span,
                    });
                }
            }
        }
        copies
    }

    /// Returns the periods in which two copies ran, in the order of their beginnings.
    pub fn overlaps(&self, rivals: &Rivals) -> Vec<Overlap> {
        let copies = self.copies();
        let mut overlaps = Vec::new();
        let mut by_name = BTreeMap::<&str, Vec<&Copy>>::new();
        let mut by_uid = BTreeMap::<u64, Vec<&Copy>>::new();
        for copy in &copies {
            let others = by_name.entry(&copy.pod).or_default();
            others.retain(|other| copy.span.start < other.span.end);
            overlaps.extend(others.iter().map(|other| Overlap::of(other, copy, None)));
            others.push(copy);
            by_uid.entry(copy.uid).or_default().push(copy);
        }
        for ((older, newer), volume) in rivals {
            for older in by_uid.get(older).into_iter().flatten() {
                for newer in by_uid.get(newer).into_iter().flatten().filter(|newer| newer.pod != older.pod) {
                    let rival = Rival { pod: older.pod.clone(), volume: volume.clone() };
                    overlaps.push(Overlap::of(older, newer, Some(rival)));
                }
            }
        }
        overlaps.retain(|overlap| !overlap.span.is_empty());
        overlaps.sort_by_key(|overlap| overlap.span.start);
        overlaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::Process;

    #[test]
    fn only_different_copies_of_one_pod_overlap() {
        let process = |(pod, uid, node, since_ms, until_ms): (&str, u64, &str, u64, Option<u64>)| Process {
            pod: format!("default/{pod}"),
            uid,
            node: node.into(),
            container: String::new(),
            attempt: None,
            since_ms,
            until_ms,
        };
        let processes = [
            ("web-0", 1, "n1", 0, Some(40)),
            ("web-0", 1, "n1", 5, Some(50)),
            ("web-1", 2, "n2", 10, Some(20)),
            ("web-1", 3, "n1", 20, None),
            ("web-0", 4, "n3", 30, None),
        ];
        let mut facts = Facts { ended_ms: 100, processes: processes.map(process).into(), ..Facts::default() };
        facts.processes.push(Process { container: "_client".into(), ..process(("web-0", 1, "n1", 0, Some(80))) });
        let found: Vec<_> = facts.overlaps(&Rivals::new()).into_iter().map(|o| (o.pod, o.nodes, o.span)).collect();
        assert_eq!(found, [("web-0".to_owned(), ["n1", "n3"].map(str::to_owned), 30..50)]);
    }
}
