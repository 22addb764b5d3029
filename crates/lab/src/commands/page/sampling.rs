//! Looks at a running cluster a few times a second. Objects are read beside leaders and faults, because reading them takes long
//! when there is no leader.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::time::Duration;

use api::manifest::Object;
use api::v1;
use api::v1::history_client::HistoryClient;
use cli::commands::fault::cluster_view;
use client::{Client, Resource, objects, past_events, read, whole_history};
use console::duration;
use console::error::CliError;
use domain::ObjectKind;
use faults::ProcessName;
use local_cluster::{ClusterFile, Control, Layout, Status, can_lose_power};
use timeline::spans::Overlap;

use super::film::Film;
use super::former;
use super::frame::{Frame, Shown};
use super::subject::Subject;

const PAUSE: Duration = Duration::from_millis(250);
/// After this time, the page says that its objects may be outdated.
const OBJECTS_WITHIN: Duration = Duration::from_secs(5);
const STATUS_MS_MAX: u64 = 1_000;

/// The kinds whose events the page shows.
const WATCHED: [ObjectKind; 11] = [
    ObjectKind::Cluster,
    ObjectKind::Node,
    ObjectKind::PersistentVolume,
    ObjectKind::PersistentVolumeClaim,
    ObjectKind::Pod,
    ObjectKind::PodDisruptionBudget,
    ObjectKind::Server,
    ObjectKind::Service,
    ObjectKind::StatefulSet,
    ObjectKind::StorageClass,
    ObjectKind::Token,
];

/// Never ends.
pub(super) async fn follow(subject: &Subject, film: &Film) {
    let client = &subject.client;
    let shown = RefCell::new(None::<Shown>);
    let absence = Cell::new(None);
    let looking = async {
        loop {
            // A description that cannot be read is reported with the servers.
            if let Ok(found) = subject.absence().await {
                absence.set(found);
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    let reading = async {
        let (mut objects, mut revision) = (Shown::default(), None);
        loop {
            let read = tokio::time::timeout(OBJECTS_WITHIN, read_objects(client, &mut objects, &mut revision)).await;
            let read = read.unwrap_or_else(|_| Err(CliError::unreachable("no server answers")));
            objects.problem = read.err().map(|error| format!("Nodes and pods may be outdated: {error}"));
            shown.replace(Some(objects.clone()));
            tokio::time::sleep(PAUSE).await;
        }
    };
    let filming = async {
        let mut ongoing = Ongoing::default();
        loop {
            let objects = shown.borrow().clone();
            if let Some(mut shown) = objects {
                if absence.get().is_none()
                    && let Err(error) = read_servers(client, subject.dir(), &mut shown, &mut ongoing).await
                {
                    shown.problem = Some(error.to_string());
                }
                // The launcher of another cluster may have answered just now.
                if let Some(absence) = subject.absence_of_directory().ok().flatten().or(absence.get()) {
                    shown = Shown { absence: Some(absence.sentence()), ..Shown::default() };
                }
                film.add(Frame { time: api::time::format_ms(duration::wall_ms()), shown });
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::join!(looking, reading, filming);
}

/// The overlaps that have not ended. Finding them takes the whole log, so they are cached until a container starts or ends.
#[derive(Default)]
struct Ongoing {
    fact_count: usize,
    overlaps: Vec<Overlap>,
}

async fn read_servers(
    client: &Client,
    dir: Option<&Path>,
    shown: &mut Shown,
    ongoing: &mut Ongoing,
) -> Result<(), CliError> {
    let Some(dir) = dir else {
        let status = objects::status(client, true, STATUS_MS_MAX).await?;
        shown.servers = status.members.into_iter().map(|member| member.name).collect();
        shown.leader = Some((status.leader, status.term)).filter(|(leader, _)| !leader.is_empty());
        return Ok(());
    };
    let status = Control::connect(dir).await?.status().await?;
    let servers =
        status.processes.iter().map(|process| process.name).filter(|name| matches!(name, ProcessName::Server(_)));
    shown.servers = servers.map(|name| name.to_string()).collect();
    shown.leader = cluster_view::leader(&status).await.map(|(name, term)| (name.to_string(), term));
    shown.set_faults(status.faults.iter());
    tokio::task::block_in_place(|| read_possible_faults(&status, shown))?;
    let is_removed = |name: ProcessName| matches!(name, ProcessName::Node(_)) && !shown.has_node(&name.to_string());
    // Without a list of nodes, all of them would seem to be removed.
    let knows_nodes = shown.problem.is_none() || !shown.nodes.is_empty();
    if knows_nodes && status.processes.iter().any(|process| is_removed(process.name)) {
        let facts = tokio::task::block_in_place(|| former::read_facts(dir))?;
        shown.add_copies_on_removed_nodes(former::running(&facts));
        let fact_count = facts.iter().filter(|fact| former::is_of_containers(fact)).count();
        if !shown.former_copies.is_empty() && ongoing.fact_count != fact_count {
            let trace = cli::past::read(dir)?;
            let overlaps = trace.overlaps().into_iter().filter(|overlap| overlap.span.end == trace.facts.ended_ms);
            *ongoing = Ongoing { fact_count, overlaps: overlaps.collect() };
        }
        shown.add_successors(ongoing.overlaps.iter());
    }
    Ok(())
}

fn read_possible_faults(status: &Status, shown: &mut Shown) -> anyhow::Result<()> {
    let layout = Layout::open(&status.data_dir)?;
    shown.has_pod_networks = ClusterFile::read(&layout)?.is_some_and(|file| file.pod_networks.is_some());
    let running = status.processes.iter().filter(|process| process.process.is_some()).map(|process| process.name);
    shown.can_lose_power = running.filter(|&name| can_lose_power(&layout, name)).map(|name| name.to_string()).collect();
    Ok(())
}

/// Reads the objects again if there are events after `revision`.
async fn read_objects(client: &Client, shown: &mut Shown, revision: &mut Option<u64>) -> Result<(), CliError> {
    let kinds = WATCHED.iter().map(|kind| kind.as_str().to_owned()).collect();
    let events = past_events(client, v1::WatchRequest { kinds, since_revision: *revision, ..whole_history() }).await?;
    let events: Vec<_> = events.into_iter().filter(|event| *revision < Some(event.revision)).collect();
    if events.is_empty() && revision.is_some() {
        return Ok(());
    }
    let nodes = objects::list(client, Resource::Node, "", "").await?.1.into_iter();
    let nodes: Vec<_> =
        nodes.filter_map(|object| if let Object::Node(node) = object { Some(*node) } else { None }).collect();
    let pods = objects::list(client, Resource::Pod, "", "").await?.1.into_iter();
    shown.set_objects(&nodes, pods.filter_map(|object| if let Object::Pod(pod) = object { Some(*pod) } else { None }));
    for pod in shown.pods_to_explain() {
        let request = v1::WhyRequest {
            kind: "Pod".to_owned(),
            namespace: pod.namespace.clone(),
            name: pod.name.clone(),
            stale: true,
            at: None,
        };
        match read!(client, HistoryClient.why(request)) {
            Ok(why) => pod.explain(&why),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
    }
    *revision = events.last().map(|event| event.revision).or(Some(0));
    shown.add_events(events);
    Ok(())
}
