//! Finds the holds, the silences of nodes and the unready pods in the log.

use std::collections::BTreeMap;

use domain::Event;
use domain::event::RemovalCause;
use domain::id::Uid;
use timeline::spans::{Copy, Hold, Silence, caller_in_words, short};

use crate::Trace;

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

impl Trace {
    /// The caller that has declared each pod dead: by a force-delete, which may take effect later, or by an assertion about its node.
    pub(crate) fn forcing_callers(&self) -> BTreeMap<Uid, &str> {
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

    pub(crate) fn holds(&self) -> Vec<Hold> {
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

    pub(crate) fn silences(&self) -> Vec<Silence> {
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

    /// The periods in which a copy ran, and its node had last reported that it was not ready.
    pub(crate) fn not_ready(&self) -> Vec<Copy> {
        let mut reports = BTreeMap::<u64, Vec<(u64, bool)>>::new();
        reports.extend(self.log.start.pods.values().map(|pod| (pod.meta.uid.0, vec![(0, pod.status.is_ready)])));
        for (at_ms, event) in self.events() {
            if let Event::PodReported { uid, status, .. } = event {
                reports.entry(uid.0).or_insert_with(|| vec![(0, false)]).push((at_ms, status.is_ready));
            }
        }
        reports.values_mut().for_each(|reports| reports.dedup_by_key(|(_, is_ready)| *is_ready));
        let mut periods = Vec::new();
        for copy in self.facts.copies() {
            let reports = reports.get(&copy.uid).map_or(&[][..], Vec::as_slice);
            for (index, (since_ms, _)) in reports.iter().enumerate().filter(|(_, (_, is_ready))| !is_ready) {
                let until_ms = reports.get(index + 1).map_or(u64::MAX, |next| next.0);
                let span = copy.span.start.max(*since_ms)..copy.span.end.min(until_ms);
                periods.extend((!span.is_empty()).then(|| Copy { span, ..copy.clone() }));
            }
        }
        periods
    }
}
