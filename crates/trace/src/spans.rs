//! The periods of a trace that experiments are about: holds, silences of nodes, and two copies of a pod at the same time.

use std::collections::BTreeMap;

use domain::event::RemovalCause;
use domain::id::{Key, Uid};
use domain::{Event, ObjectKind};

use crate::facts::Trace;

/// From one time up to another.
pub type Span = std::ops::Range<u64>;

/// A pod was held.
#[derive(Clone, Debug)]
pub struct Hold {
    pub pod: String,
    pub node: String,
    pub span: Span,
    /// What ended it; `None` if nothing did.
    pub exit: Option<String>,
}

/// The servers did not hear from a node, for longer than its lease.
#[derive(Clone, Debug)]
pub struct Silence {
    pub node: String,
    pub span: Span,
}

/// One incarnation of a pod had a process.
#[derive(Clone, Debug)]
pub struct Copy {
    pub pod: String,
    pub uid: u64,
    pub node: String,
    pub span: Span,
}

/// Two copies of a pod had processes: two pods of one name, or [rivals](crate::rivals) for a volume.
#[derive(Clone, Debug)]
pub struct Overlap {
    /// The name of the newer copy.
    pub pod: String,
    /// The name of the older copy and the volume of both, if that name is another one.
    pub rival: Option<Rival>,
    /// That of the older copy first.
    pub nodes: [String; 2],
    pub span: Span,
}

/// The older pod of an [`Overlap`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rival {
    pub pod: String,
    pub volume: String,
}

/// Whether a container is one of a manifest. The names of Holdfast's own processes in a pod begin with an underscore.
#[must_use]
pub fn is_of_user(container: &str) -> bool {
    !container.starts_with('_')
}

/// The name of a pod as people read it: with its namespace, unless that is the default.
pub fn short(pod: &str) -> &str {
    pod.strip_prefix("default/").unwrap_or(pod)
}

/// `KIND/NAME`, with the namespace unless that is the default.
pub fn object_name(kind: ObjectKind, key: &Key) -> String {
    let name = if kind.is_namespaced() { short(&key.to_string()).to_owned() } else { key.name.to_string() };
    format!("{}/{name}", kind.word())
}

/// The service account among the callers of batches, as people read it.
pub fn account_of(caller: &str) -> Option<&str> {
    caller.strip_prefix("account/").map(short)
}

/// The caller of a batch as the subject of a sentence.
pub fn caller_in_words(caller: &str) -> String {
    match (account_of(caller), caller.strip_prefix("token/")) {
        (Some(account), _) => format!("the account {account}"),
        (None, Some(token)) => format!("the holder of the token {token}"),
        (None, None) => "a person".to_owned(),
    }
}

fn exit_of(cause: &RemovalCause, caller: &str) -> String {
    match cause {
        RemovalCause::ForceDeleted => format!("{} force-deleted it", caller_in_words(caller)),
        RemovalCause::NodeRemoved => format!("{} removed its node", caller_in_words(caller)),
        RemovalCause::NodeRestarted { .. } if cause.is_assertion() => {
            format!("{} asserted that its node restarted", caller_in_words(caller))
        }
        RemovalCause::NodeRestarted { .. } => "its node restarted".to_owned(),
        RemovalCause::Stopped | RemovalCause::NeverPlaced => "it stopped".to_owned(),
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

impl Trace {
    /// The caller that has declared each pod dead: by a force-delete, which may take effect later, or by an assertion about its node.
    pub fn forcing_callers(&self) -> BTreeMap<Uid, &str> {
        let mut callers = BTreeMap::new();
        for (_, batch) in self.batches() {
            for event in &batch.events {
                match event {
                    Event::PodDeletionRequested { uid, is_forced: true, .. } => {
                        callers.insert(*uid, batch.caller.as_str());
                    }
                    Event::PodRemoved { uid, cause, .. } | Event::PodEnded { uid, cause, .. } => match cause {
                        RemovalCause::ForceDeleted => {
                            callers.entry(*uid).or_insert(batch.caller.as_str());
                        }
                        _ if cause.is_assertion() => {
                            callers.insert(*uid, batch.caller.as_str());
                        }
                        _ => {}
                    },
                    _ => {}
                }
            }
        }
        callers
    }

    pub fn holds(&self) -> Vec<Hold> {
        let callers = self.forcing_callers();
        let (mut holds, mut open) = (Vec::new(), BTreeMap::new());
        let hold = |pod: &dyn ToString, node: &dyn ToString, at_ms| Hold {
            pod: short(&pod.to_string()).to_owned(),
            node: node.to_string(),
            span: at_ms..self.facts.ended_ms,
            exit: None,
        };
        for (key, pod) in &self.log.start.pods {
            if let Some(held) = &pod.hold {
                open.insert(pod.meta.uid, holds.len());
                holds.push(hold(key, &held.node, held.at_ms.min(self.facts.began_ms)));
            }
        }
        for (at_ms, event) in self.events() {
            let (uid, exit) = match event {
                Event::PodHeld { pod, uid, node, .. } => {
                    open.insert(*uid, holds.len());
                    holds.push(hold(pod, node, at_ms));
                    continue;
                }
                Event::PodResumed { uid, .. } => (uid, "its node came back".to_owned()),
                Event::PodRemoved { uid, cause, .. } | Event::PodEnded { uid, cause, .. } => {
                    (uid, exit_of(cause, callers.get(uid).copied().unwrap_or_default()))
                }
                _ => continue,
            };
            if let Some(index) = open.remove(uid) {
                (holds[index].span.end, holds[index].exit) = (at_ms, Some(exit));
            }
        }
        holds
    }

    pub fn silences(&self) -> Vec<Silence> {
        let (mut silences, mut open) = (Vec::<Silence>::new(), BTreeMap::new());
        for (at_ms, batch) in self.batches() {
            for event in &batch.events {
                match event {
                    Event::NodeUnreachable { node, heard_at_ms } => {
                        let mut since_ms = at_ms.saturating_sub(batch.at_ms.saturating_sub(*heard_at_ms));
                        // A stamp may have jumped in between.
                        since_ms =
                            since_ms.max(self.facts.commits.first().map_or(0, |first| self.facts.began_ms.min(*first)));
                        open.insert(node, silences.len());
                        silences.push(Silence { node: node.to_string(), span: since_ms..self.facts.ended_ms });
                    }
                    Event::NodeReturned { node, .. } | Event::NodeRegistered { node, .. } => {
                        open.remove(node).into_iter().for_each(|index| silences[index].span.end = at_ms);
                    }
                    _ => {}
                }
            }
        }
        silences
    }

    /// The containers of one pod count as one copy as long as any of them runs. Holdfast's own processes in it do not count.
    pub fn copies(&self) -> Vec<Copy> {
        let (mut copies, mut latest) = (Vec::<Copy>::new(), BTreeMap::<_, usize>::new());
        for process in self.facts.processes.iter().filter(|process| is_of_user(&process.container)) {
            let span = process.since_ms..process.until_ms.unwrap_or(self.facts.ended_ms).min(self.facts.ended_ms);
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

    /// The periods in which a copy ran, and its node had last reported that it was not ready.
    pub fn not_ready(&self) -> Vec<Copy> {
        let mut reports = BTreeMap::<u64, Vec<(u64, bool)>>::new();
        reports.extend(self.log.start.pods.values().map(|pod| (pod.meta.uid.0, vec![(0, pod.status.is_ready)])));
        for (at_ms, event) in self.events() {
            if let Event::PodReported { uid, status, .. } = event {
                reports.entry(uid.0).or_insert_with(|| vec![(0, false)]).push((at_ms, status.is_ready));
            }
        }
        reports.values_mut().for_each(|reports| reports.dedup_by_key(|(_, is_ready)| *is_ready));
        let mut periods = Vec::new();
        for copy in self.copies() {
            let reports = reports.get(&copy.uid).map_or(&[][..], Vec::as_slice);
            for (index, (since_ms, _)) in reports.iter().enumerate().filter(|(_, (_, is_ready))| !is_ready) {
                let until_ms = reports.get(index + 1).map_or(u64::MAX, |next| next.0);
                let span = copy.span.start.max(*since_ms)..copy.span.end.min(until_ms);
                periods.extend((!span.is_empty()).then(|| Copy { span, ..copy.clone() }));
            }
        }
        periods
    }

    /// The periods in which two copies ran, in the order of their beginnings.
    pub fn overlaps(&self) -> Vec<Overlap> {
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
        for ((older, newer), volume) in self.rivals() {
            for older in by_uid.get(&older).into_iter().flatten() {
                for newer in by_uid.get(&newer).into_iter().flatten().filter(|newer| newer.pod != older.pod) {
                    let rival = Rival { pod: older.pod.clone(), volume: volume.to_string() };
                    overlaps.push(Overlap::of(older, newer, Some(rival)));
                }
            }
        }
        overlaps.retain(|overlap| !overlap.span.is_empty());
        overlaps.sort_by_key(|overlap| overlap.span.start);
        overlaps
    }

    /// Each event with its true time, without [notes](Event::is_note).
    pub fn events(&self) -> impl Iterator<Item = (u64, &Event)> {
        let all = self.batches().flat_map(|(at_ms, batch)| batch.events.iter().map(move |event| (at_ms, event)));
        all.filter(|(_, event)| !event.is_routine())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::{Facts, Process};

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
        let found: Vec<_> =
            Trace { facts, ..Trace::default() }.overlaps().into_iter().map(|o| (o.pod, o.nodes, o.span)).collect();
        assert_eq!(found, [("web-0".to_owned(), ["n1", "n3"].map(str::to_owned), 30..50)]);
    }
}
