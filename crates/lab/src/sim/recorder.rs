//! Makes the same record of a simulated run that a real one leaves behind.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::Batch;
use domain::id::{NodeName, Revision};
use scenario::{Load, WARM_UP_MS};
use sim::history::{Fact, Question, Response, What};
use sim::recording::Recording;
use timeline::Timeline;
use timeline::facts::{Change, Lead, Process};
use trace::Trace;

use super::played::CLIENT;

#[derive(Debug)]
pub(super) struct Recorder {
    run: Timeline,
    batches: Vec<Arc<Batch>>,
    revision: Revision,
    /// For each client of the simulator that belongs to a load, the name of that and its number there.
    clients: BTreeMap<u64, (String, u32)>,
    /// The change that each of them waits for.
    asked: BTreeMap<u64, Change>,
}

/// The clients of all loads, each with its number in the simulator and its number in its load.
pub(super) fn clients_of(loads: &[Load]) -> impl Iterator<Item = (u64, (&Load, u32))> {
    (CLIENT + 1..).zip(loads.iter().flat_map(|load| (0..load.clients).map(move |number| (load, number))))
}

impl Recorder {
    pub(super) fn new(run: Timeline, loads: &[Load]) -> Self {
        let clients = clients_of(loads).map(|(client, (load, number))| (client, (load.name.clone(), number))).collect();
        Self { run, batches: Vec::new(), revision: Revision(0), clients, asked: BTreeMap::new() }
    }

    pub(super) fn see(&mut self, fact: &Fact) {
        let (facts, at_ms) = (&mut self.run.facts, fact.at_ms);
        if facts.ended_ms < at_ms {
            return;
        }
        let mut end = |node: &NodeName, is_meant: &dyn Fn(&Process) -> bool| {
            let running = facts
                .processes
                .iter_mut()
                .filter(|process| process.until_ms.is_none() && process.node == node.as_str());
            running.filter(|process| is_meant(process)).for_each(|process| process.until_ms = Some(at_ms));
        };
        match &fact.what {
            What::ProcessEnded { node, uid, container, .. } => {
                end(node, &|process| process.uid == uid.0 && process.container == container.as_str())
            }
            What::Cleaned { node, uid } => end(node, &|process| process.uid == uid.0),
            What::NodeDied { node } => end(node, &|_| true),
            What::ProcessStarted { node, pod, uid, container } => facts.processes.push(Process {
                pod: pod.to_string(),
                uid: uid.0,
                node: node.to_string(),
                container: container.to_string(),
                attempt: None,
                since_ms: at_ms,
                until_ms: None,
            }),
            What::Applied { batch, revision, .. } if batch.base == self.revision => {
                self.revision = *revision;
                self.batches.push(Arc::clone(batch));
                facts.commits.push(at_ms);
            }
            What::Led { server, term } => facts.leads.push(Lead { at_ms, server: *server, term: *term }),
            What::Asked { client, question: Question::Change(request), .. } => {
                let Some((load, number)) = self.clients.get(client).cloned() else { return };
                let request = request.id.as_ref().map(ToString::to_string).unwrap_or_default();
                self.asked.insert(*client, Change { load, client: number, at_ms, took_ms: 0, is_done: false, request });
            }
            What::Answered { client, answer, .. } => {
                let is_done = matches!(answer, Response::Done { .. });
                facts.changes.extend(self.asked.remove(client).map(|change| Change {
                    took_ms: at_ms - change.at_ms,
                    is_done,
                    ..change
                }));
            }
            _ => {}
        }
    }

    pub(super) fn finish(self) -> Timeline {
        let Self { mut run, batches, .. } = self;
        let from_ms = run.facts.began_ms.saturating_sub(WARM_UP_MS);
        let trace = Trace { log: Recording::of(Arc::default(), batches), facts: run.facts }.since(from_ms);
        run.facts = trace.facts;
        run.log = Some(trace::ServerLogs::new(vec![(1, trace.log)], &run.facts));
        run.facts.changes.sort_by_key(|change| change.at_ms);
        run
    }
}
