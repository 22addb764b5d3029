//! Reports holds, faults and ended processes while `up` keeps a cluster running: a line for each, or a line with their
//! number if many come together. Ordinary events are not reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::manifest::Object;
use api::{status_column, v1};
use client::{Client, ClusterAddress, Resource, Watch, objects};
use console::error::CliError;
use console::print;
use local_cluster::{Notice, Running};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tonic::Code;

use crate::output::namespace;

/// How long changes are collected before they are printed: those with one cause come close together.
const COLLECT: Duration = Duration::from_millis(200);
/// The pause after lines were printed, in which people read them.
const PAUSE: Duration = Duration::from_secs(1);
/// How many changes are printed one by one; if more come together, each kind gets one line.
const LINES_MAX: usize = 4;
/// The pause before the pods are listed again, after no server went on with the watch.
const RETRY: Duration = Duration::from_secs(1);

/// Reports what happens until the cluster is stopped, by `down` or by a signal to this process. `watchers` are the tasks that
/// watch the cluster. They end when it begins to stop, or they would report its servers and nodes as lost.
pub(super) async fn supervise(running: Running, mut watchers: JoinSet<()>) -> Result<(), CliError> {
    let (sender, changes) = unbounded_channel();
    let address = ClusterAddress::Directory(running.layout().root().to_owned());
    watchers.spawn(report_holds(address, sender.clone()));
    let supervising = async move {
        let supervised = running.supervise(|notice| {
            if *notice == Notice::Stopping {
                watchers.abort_all();
            }
            // The receiver exists as long as a sender does.
            let _ = sender.send(Change::from(notice));
        });
        let ended = supervised.await;
        watchers.abort_all();
        drop(sender);
        ended
    };
    let (ended, ()) = tokio::join!(supervising, print_changes(changes));
    ended.map_err(CliError::from)
}

/// Prints changes until the last sender is gone.
async fn print_changes(mut changes: UnboundedReceiver<Change>) {
    let mut pause_end = Instant::now();
    while let Some(first) = changes.recv().await {
        let until = pause_end.max(Instant::now() + COLLECT);
        let mut together = vec![first];
        while let Ok(Some(change)) = timeout_at(until, changes.recv()).await {
            together.push(change);
        }
        lines(&together).iter().for_each(print::note);
        pause_end = Instant::now() + PAUSE;
    }
}

/// The kinds of changes, in the order in which they are printed when many come together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    FaultBegan,
    FaultEnded,
    Exited,
    Restarted,
    Held,
    Released,
    Problem,
    Stopping,
}

/// Something that the user should see.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Change {
    kind: Kind,
    /// The process or the pod.
    name: String,
    /// The whole line, for a change that is printed alone.
    line: String,
}

impl Change {
    fn new(kind: Kind, name: impl Into<String>, line: impl Into<String>) -> Self {
        Self { kind, name: name.into(), line: line.into() }
    }

    fn released(pod: &str, why: &str) -> Self {
        Self::new(Kind::Released, pod, format!("pod {pod} is no longer held: {why}"))
    }
}

impl From<&Notice> for Change {
    fn from(notice: &Notice) -> Self {
        let targets = |fault: &faults::Fault| print::some_names(fault.kind.target_names());
        let (kind, name) = match notice {
            Notice::Exited { name, .. } => (Kind::Exited, name.to_string()),
            Notice::FaultBegan { fault } => (Kind::FaultBegan, targets(fault)),
            Notice::FaultEnded { fault } => (Kind::FaultEnded, targets(fault)),
            Notice::Restarted { name } => (Kind::Restarted, name.to_string()),
            Notice::Stopping => (Kind::Stopping, String::new()),
            Notice::Failed { .. } => (Kind::Problem, String::new()),
        };
        Self::new(kind, name, notice.to_string())
    }
}

/// The lines for changes that came together.
fn lines(changes: &[Change]) -> Vec<String> {
    if changes.len() <= LINES_MAX {
        return changes.iter().map(|change| change.line.clone()).collect();
    }
    // The hold of a pod may have begun and ended meanwhile: its present state counts.
    let is_hold = |kind| matches!(kind, Kind::Held | Kind::Released);
    let holds = changes.iter().enumerate().filter(|(_, change)| is_hold(change.kind));
    let last: BTreeMap<&str, usize> = holds.map(|(index, change)| (change.name.as_str(), index)).collect();
    let mut by_kind: BTreeMap<Kind, Vec<&Change>> = BTreeMap::new();
    for (index, change) in changes.iter().enumerate() {
        if !is_hold(change.kind) || last.get(change.name.as_str()) == Some(&index) {
            by_kind.entry(change.kind).or_default().push(change);
        }
    }
    by_kind.into_iter().map(|(kind, changes)| joined(kind, &changes)).collect()
}

/// One line for all changes of a kind.
fn joined(kind: Kind, changes: &[&Change]) -> String {
    let count = changes.len();
    if let [change] = changes {
        return change.line.clone();
    }
    let names: BTreeSet<&str> = changes.iter().map(|change| change.name.as_str()).collect();
    let names = print::some_names(names);
    match kind {
        Kind::FaultBegan => format!("{count} faults began: {names}"),
        Kind::FaultEnded => format!("{count} faults ended: {names}"),
        Kind::Exited => format!("{count} processes exited unexpectedly: {names}"),
        Kind::Restarted => format!("{count} processes are started again: {names}"),
        Kind::Held => format!("{count} pods are held: {names}"),
        Kind::Released => format!("{count} pods are no longer held: {names}"),
        Kind::Problem | Kind::Stopping => {
            let last = changes.last().map_or("", |change| &change.line);
            format!("{last} ({} earlier messages are left out)", count - 1)
        }
    }
}

/// Reports each hold that begins or ends, until it is aborted.
async fn report_holds(address: ClusterAddress, changes: UnboundedSender<Change>) {
    let mut holds = Holds::default();
    let mut is_reported = false;
    loop {
        // The description is read again each time: servers may have been added and removed.
        let client = Client::new(&address);
        let Err(error) = follow(&client, &mut holds, &mut is_reported, &changes).await else { return };
        // After a compaction of the log, listing the pods is all that is needed.
        let is_compacted = matches!(&error, client::Error::Status(status) if status.code() == Code::OutOfRange);
        if !is_compacted {
            if !std::mem::replace(&mut is_reported, true) {
                let line = format!("holds are not shown until the servers answer again: {error}");
                let _ = changes.send(Change::new(Kind::Problem, "", line));
            }
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// Reports the difference between the known holds and the present ones, then every change. Returns `Ok` only if nobody
/// receives the changes any more.
async fn follow(
    client: &Client,
    holds: &mut Holds,
    is_reported: &mut bool,
    changes: &UnboundedSender<Change>,
) -> Result<(), client::Error> {
    let (revision, pods) = objects::list(client, Resource::Pod, "", "").await?;
    let kinds = vec![Resource::Pod.kind().to_owned()];
    let request = v1::WatchRequest { since_revision: Some(revision), kinds, ..v1::WatchRequest::default() };
    let mut watch = Watch::start(client, request).await?;
    *is_reported = false;
    let mut found = holds.replace(&pods);
    loop {
        for change in found {
            if changes.send(change).is_err() {
                return Ok(());
            }
        }
        let Some(reply) = watch.next().await? else { return Ok(()) };
        found = reply.events.iter().filter_map(|event| holds.apply(event)).collect();
    }
}

/// The held pods, and the node of each.
#[derive(Debug, Default)]
struct Holds {
    nodes: BTreeMap<String, String>,
}

impl Holds {
    /// Takes over the present state of all pods, and returns the differences.
    fn replace(&mut self, pods: &[Object]) -> Vec<Change> {
        let mut held = BTreeMap::new();
        for object in pods {
            if let Object::Pod(pod) = object
                && status_column::is_held(pod)
            {
                let node = pod.spec.as_ref().map_or_else(String::new, |spec| spec.node_name.clone());
                held.insert(namespace::qualified(object.namespace(), object.name()), node);
            }
        }
        let before = std::mem::replace(&mut self.nodes, held);
        let ended = before.keys().filter(|pod| !self.nodes.contains_key(*pod));
        let ended = ended.map(|pod| Change::released(pod, "its hold ended while no server answered"));
        let begun = self.nodes.iter().filter(|(pod, _)| !before.contains_key(*pod));
        ended.chain(begun.map(|(pod, node)| held_change(pod, node))).collect()
    }

    /// Takes over an event, and returns the change if a hold began or ended.
    fn apply(&mut self, event: &v1::Event) -> Option<Change> {
        let detail = |key: &str| event.details.get(key).map_or("", String::as_str);
        let pod = namespace::qualified(&event.namespace, &event.name);
        match event.r#type.as_str() {
            "PodHeld" => {
                let node = detail("node").to_owned();
                let change = held_change(&pod, &node);
                self.nodes.insert(pod, node);
                Some(change)
            }
            "PodResumed" | "PodRemoved" | "PodEnded" => {
                let node = self.nodes.remove(&pod)?;
                let why = match (event.r#type.as_str(), detail("cause")) {
                    ("PodResumed", _) => format!("node {node} is back"),
                    (_, "NodeRestarted") if detail("by") == "assertion" => {
                        format!("a user asserts that node {node} restarted")
                    }
                    (_, "NodeRestarted") => format!("node {node} restarted"),
                    (_, "NodeRemoved") => format!("node {node} was removed"),
                    (_, "ForceDeleted") => "it was force-deleted".to_owned(),
                    _ => "it has ended".to_owned(),
                };
                Some(Change::released(&pod, &why))
            }
            _ => None,
        }
    }
}

fn held_change(pod: &str, node: &str) -> Change {
    Change::new(Kind::Held, pod, format!("pod {pod} is held: node {node} is unreachable"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: &str, pod: &str, details: &[(&str, &str)]) -> v1::Event {
        let details = details.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let namespace = "default".to_owned();
        v1::Event { r#type: kind.to_owned(), namespace, name: pod.to_owned(), details, ..v1::Event::default() }
    }

    #[test]
    fn only_the_beginning_and_the_end_of_a_hold_are_reported() {
        let mut holds = Holds::default();
        let mut said = |event: v1::Event| holds.apply(&event).map(|change| change.line);
        assert_eq!(said(event("PodReported", "web-0", &[("phase", "Running")])), None);
        assert_eq!(said(event("PodRemoved", "web-0", &[("cause", "Stopped")])), None, "it was not held");
        for (kind, cause, why) in [
            ("PodResumed", "", "node n1 is back"),
            ("PodRemoved", "NodeRestarted", "node n1 restarted"),
            ("PodRemoved", "NodeRemoved", "node n1 was removed"),
            ("PodEnded", "ForceDeleted", "it was force-deleted"),
        ] {
            let held = said(event("PodHeld", "web-0", &[("node", "n1")]));
            assert_eq!(held.unwrap(), "pod web-0 is held: node n1 is unreachable");
            let released = said(event(kind, "web-0", &[("cause", cause)]));
            assert_eq!(released.unwrap(), format!("pod web-0 is no longer held: {why}"));
        }
    }

    #[test]
    fn holds_that_changed_unseen_are_reported_afterwards() {
        let pod = |name: &str, hold: Option<v1::Hold>| {
            let metadata = v1::ObjectMeta { name: name.into(), namespace: "blue".into(), ..v1::ObjectMeta::default() };
            let spec = v1::PodSpec { node_name: "n1".into(), ..v1::PodSpec::default() };
            let status = v1::PodStatus { hold, ..v1::PodStatus::default() };
            let pod =
                v1::Pod { metadata: Some(metadata), spec: Some(spec), status: Some(status), ..v1::Pod::default() };
            Object::from(pod)
        };
        let mut holds = Holds::default();
        let mut said = |pods: &[Object]| {
            holds.replace(pods).into_iter().map(|change| (change.kind, change.name)).collect::<Vec<_>>()
        };
        let held = || Some(v1::Hold::default());
        assert_eq!(said(&[pod("a", held()), pod("b", None)]), [(Kind::Held, "blue/a".to_owned())]);
        assert_eq!(said(&[pod("a", held()), pod("b", None)]), []);
        let expected = [(Kind::Released, "blue/a".to_owned()), (Kind::Held, "blue/b".to_owned())];
        assert_eq!(said(&[pod("b", held())]), expected);
    }

    #[test]
    fn many_changes_become_one_line_for_each_kind() {
        let change = |kind, name: &str| Change::new(kind, name, format!("{kind:?} {name}"));
        let few = ["a", "b", "c", "d"].map(|name| change(Kind::Held, name));
        assert_eq!(lines(&few), ["Held a", "Held b", "Held c", "Held d"]);
        let mut many: Vec<Change> = (10..30).map(|index| change(Kind::Held, &format!("web-{index}"))).collect();
        many.push(change(Kind::FaultBegan, "n1"));
        // This hold has ended, and that one has begun again.
        many.extend([change(Kind::Released, "web-10"), change(Kind::Released, "web-11"), change(Kind::Held, "web-11")]);
        assert_eq!(
            lines(&many),
            [
                "FaultBegan n1",
                "19 pods are held: web-11, web-12, web-13, web-14, web-15 and 14 more",
                "Released web-10"
            ]
        );
    }
}
