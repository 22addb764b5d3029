//! For each pod of a load: whether it responded before the faults, came back after them, and was included in the final reads.

use std::collections::{BTreeMap, BTreeSet};

use consistency::{Entry, Kind};
use serde::Serialize;
use timeline::facts::LoadHistory;
use timeline::spans::{is_of_user, short};
use timeline::{Pod, Snapshot, Timeline};

use super::FaultEvidence;

/// The evidence about one pod of a load. A field is `None` if it does not apply to the pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodEvidence {
    pub pod: String,
    /// Whether the pod responded before the first fault. It applies to the pods that had clients then.
    pub has_answered: Option<bool>,
    /// Whether the pod came back after the faults. It applies to the pods that should run.
    pub is_back: Option<bool>,
    /// Whether the final reads got all data from the pod. It applies to the pods that should run, and may have data.
    pub is_read: Option<bool>,
    /// Whether the pod ran at the last acknowledged write, and went down afterwards. It may then have values that no other pod
    /// has.
    pub(super) is_last_witness: bool,
}

/// What a history says about pods, by their short names.
#[derive(Default)]
struct Answers<'a> {
    first_ms: BTreeMap<&'a str, u64>,
    servers: BTreeSet<&'a str>,
    /// The pods whose clients were served by another pod.
    mere_clients: BTreeSet<&'a str>,
    /// The first key of each final read. `answered_reads` holds these keys per pod, for the final reads that the pod served.
    final_reads: BTreeSet<Option<u64>>,
    answered_reads: BTreeMap<&'a str, BTreeSet<Option<u64>>>,
}

impl<'a> Answers<'a> {
    fn collect(history: &'a LoadHistory, known: &BTreeSet<&str>, is_remote: bool) -> Self {
        let first_key = |entry: &Entry| entry.key.as_u64().or_else(|| entry.value[0][1].as_u64());
        let mut answers = Self::default();
        for entry in history.entries.iter() {
            answers.final_reads.extend(entry.is_final.then(|| first_key(entry)));
            if entry.kind != Kind::Ok && entry.role.is_null() {
                continue;
            }
            let client = client_of(history, entry);
            let server = entry.server.as_str().filter(|name| known.contains(name));
            for pod in client.into_iter().chain(server) {
                answers.first_ms.entry(pod).or_insert_with(|| history.time_ms(entry));
            }
            answers.servers.extend(server);
            answers.mere_clients.extend(client.filter(|_| server.is_some() && server != client));
            if let Some(pod) =
                server.or(client.filter(|_| !is_remote)).filter(|_| entry.is_final && entry.kind == Kind::Ok)
            {
                answers.answered_reads.entry(pod).or_default().insert(first_key(entry));
            }
        }
        answers
    }
}

/// Returns the short name of the pod in which an operation ran. A pod that was made for the load has a name such as `client on n1`.
fn client_of<'a>(history: &'a LoadHistory, entry: &'a Entry) -> Option<&'a str> {
    if history.pods.is_empty() {
        entry.client.as_str()?.split(" #").next()?.split(" reader").next()
    } else {
        history.pod_of(entry).map(short)
    }
}

/// Returns the pods that have had a process, by their short names.
fn known_pods(timeline: &Timeline) -> BTreeSet<&str> {
    timeline.facts.processes.iter().map(|process| short(&process.pod)).collect()
}

/// Returns the pods that should run, by their short names.
fn remaining_pods(objects: &Snapshot) -> BTreeMap<String, Pod> {
    objects.pods().into_iter().filter(|pod| !pod.has_finished()).map(|pod| (pod.short_name(), pod)).collect()
}

/// Returns the pods that no longer exist, and whose data is therefore gone for good.
pub(crate) fn removed_servers(timeline: &Timeline) -> Vec<&str> {
    let remaining = remaining_pods(&timeline.last_objects());
    // A pod of a StatefulSet may only be waiting for its predecessor. Its claim still has the data.
    let start = remaining_pods(&timeline.first_objects());
    let is_awaited = |name: &str| {
        let is_waiting = timeline
            .facts
            .recovery
            .as_ref()
            .is_some_and(|seen| !seen.absent.is_empty() || !seen.stalled_loads.is_empty());
        is_waiting && start.get(name).is_some_and(Pod::has_claims)
    };
    known_pods(timeline).into_iter().filter(|name| !remaining.contains_key(*name) && !is_awaited(name)).collect()
}

/// Returns the evidence about each pod of a load. `first_ms` is the start of the first fault. `is_remote` says that the clients
/// connect to other pods.
pub(super) fn collect(
    history: &LoadHistory,
    timeline: &Timeline,
    faults: &[FaultEvidence],
    first_ms: u64,
    is_remote: bool,
) -> Vec<PodEvidence> {
    let facts = &timeline.facts;
    let remaining = remaining_pods(&timeline.last_objects());
    let clients: BTreeSet<&str> = history.pods.iter().map(|pod| short(pod)).collect();

    let has_state = |name: &str| remaining.get(name).is_some_and(Pod::is_stateful);
    // Assume that commands in stateless pods are clients of the stateful ones.
    let is_of_tools = !clients.is_empty()
        && !clients.iter().any(|name| has_state(name))
        && remaining.values().any(Pod::is_stateful)
        && history.entries.iter().all(|entry| entry.server.is_null());
    let is_remote = is_remote || is_of_tools;
    let answers = Answers::collect(history, &known_pods(timeline), is_remote);

    let hit = faults.iter().flat_map(|fault| &fault.pods).map(String::as_str);
    // A remote client may connect to any pod, and the client's own pod may hold no data.
    let hit = hit.filter(|name| has_state(name) || is_remote && !clients.is_empty() && !clients.contains(name));
    let hosts = clients.iter().copied().filter(|name| !is_remote || has_state(name));
    let presumed = hosts.chain(hit).filter(|name| !answers.mere_clients.contains(name));
    let mut with_data: BTreeSet<&str> = presumed.chain(answers.servers.iter().copied()).collect();
    let owner = |pod: &Pod| Some(pod.controller()?.uid.clone());
    let owners: BTreeSet<_> = with_data.iter().filter_map(|name| owner(remaining.get(*name)?)).collect();
    let replicas = remaining.iter().filter(|(_, pod)| owner(pod).is_some_and(|uid| owners.contains(&uid)));
    with_data.extend(replicas.map(|(name, _)| name.as_str()));

    let absent: BTreeSet<&str> = facts.recovery.iter().flat_map(|all| &all.absent).map(|one| short(&one.pod)).collect();
    let writes = facts.changes.iter().filter(|write| write.load == history.load && write.is_done);
    let written_ms = writes.map(|write| write.at_ms).max().unwrap_or(0);
    let exempt: BTreeSet<&str> = facts.recovery.iter().flat_map(|all| &all.exempt).map(|pod| short(pod)).collect();
    let early = history.entries.iter().take_while(|entry| history.time_ms(entry) <= facts.began_ms);
    let early_clients: BTreeSet<&str> = early.filter_map(|entry| client_of(history, entry)).collect();
    let evidence = |name: &str| {
        let processes = || facts.processes.iter().filter(|one| short(&one.pod) == name && is_of_user(&one.container));
        let had_clients = early_clients.contains(name)
            || clients.contains(name) && processes().any(|process| process.since_ms <= facts.began_ms);
        let should_run = remaining.contains_key(name);
        PodEvidence {
            pod: name.to_owned(),
            has_answered: had_clients.then(|| answers.first_ms.get(name).is_some_and(|at_ms| *at_ms <= first_ms)),
            is_back: if exempt.contains(name) {
                Some(false)
            } else {
                (should_run && facts.recovery.is_some()).then(|| !absent.contains(name))
            },
            is_read: (should_run && with_data.contains(name))
                .then(|| answers.answered_reads.get(name) == Some(&answers.final_reads)),
            is_last_witness: processes().any(|one| one.since_ms <= written_ms && one.until_ms >= Some(written_ms)),
        }
    };
    let all: BTreeSet<&str> = [&clients, &early_clients, &with_data, &absent].into_iter().flatten().copied().collect();
    all.into_iter().map(evidence).collect()
}
