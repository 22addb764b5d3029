//! Three servers of one group, in this process, on loopback and real directories.
#![allow(clippy::unwrap_used, reason = "a test may fail where it stands")]

#[path = "../../../tests/free_port.rs"]
mod free_port;

use api::internal::agents_client::AgentsClient;
use api::internal::peer_client::PeerClient;
use api::internal::{AgentFrame, RaftBatch, ServersRequest};
use api::v1::cluster_client::ClusterClient;
use api::v1::history_client::HistoryClient;
use api::v1::stateful_sets_client::StatefulSetsClient;
use api::v1::{
    ApplyStatefulSetRequest, CommitRequest, GetRequest, ListMembersRequest, RemoveMemberRequest,
    ScaleStatefulSetRequest, StatusReply, StatusRequest, TransferLeaderRequest, WatchRequest, commit_request::Mutation,
};
use domain::EventLevel;
use domain::agent::{Assignment, AssignmentChange, FromAgent, ToAgent};
use domain::event::Registration;
use server::{ServerConfig, serve};
use server_store::DataDirError;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;
use time_limit::CommandInTime as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::oneshot;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

const PATIENCE: Duration = Duration::from_secs(60);

struct Running {
    stop: oneshot::Sender<()>,
    runtime: tokio::runtime::Handle,
    end: std::thread::JoinHandle<Result<(), server::ServerError>>,
}

struct Group {
    directory: TempDir,
    addresses: BTreeMap<u64, SocketAddr>,
    /// One connection to each server: a test that waits sends many requests, and new connections would use up the ports
    /// on which servers listen.
    channels: BTreeMap<u64, Channel>,
    running: BTreeMap<u64, Running>,
    /// What the servers know that are started next.
    event_level: EventLevel,
}

fn free_address() -> SocketAddr {
    ([127, 0, 0, 1], free_port::free_port()).into()
}

impl Group {
    async fn start() -> Self {
        Self::start_at(EventLevel::NEWEST).await
    }

    /// Servers that know this event level.
    async fn start_at(event_level: EventLevel) -> Self {
        let mut group = Self::prepared(event_level);
        (1..=3).for_each(|id| group.start_server(id));
        group
    }

    /// The same, and none is started yet.
    fn prepared(event_level: EventLevel) -> Self {
        let addresses: BTreeMap<_, _> = (1..=3).map(|id| (id, free_address())).collect();
        let channels = addresses.iter().map(|(id, address)| (*id, way_to(*address))).collect();
        let (directory, running) = (TempDir::new().unwrap(), BTreeMap::new());
        Self { directory, addresses, channels, running, event_level }
    }

    fn config(&self, id: u64) -> ServerConfig {
        let peers = self.addresses.iter().map(|(id, address)| (*id, address.to_string())).collect();
        let data_dir = self.data_dir(id);
        ServerConfig {
            snapshot_entries: 20,
            keep_entries: 5,
            event_level: self.event_level,
            ..ServerConfig::new(id, self.addresses[&id], data_dir, peers, "test")
        }
    }

    fn data_dir(&self, id: u64) -> PathBuf {
        self.directory.path().join(format!("s{id}"))
    }

    /// Moves the directory of a stopped server to another place, which is returned.
    fn set_aside(&self, id: u64) -> PathBuf {
        let aside = self.directory.path().join(format!("aside-{id}"));
        std::fs::rename(self.data_dir(id), &aside).unwrap();
        aside
    }

    fn start_server(&mut self, id: u64) {
        self.start_with(id, self.config(id));
    }

    /// Starts a server that does not wait long for the other founders.
    fn start_impatient(&mut self, id: u64) {
        self.start_with(id, ServerConfig { founding_ms: 300, ..self.config(id) });
    }

    /// A server with an empty directory, which asks the others to be added.
    fn join_server(&mut self, id: u64) {
        let listen = free_address();
        let join = self.addresses.values().map(SocketAddr::to_string).collect();
        self.addresses.insert(id, listen);
        self.channels.insert(id, way_to(listen));
        let config =
            ServerConfig { id: 0, listen, peers: BTreeMap::new(), founders: Vec::new(), join, ..self.config(id) };
        self.start_with(id, ServerConfig { cluster_id: String::new(), ..config });
    }

    fn start_with(&mut self, id: u64, config: ServerConfig) {
        let (stop, stopped) = oneshot::channel::<()>();
        // Each server has a runtime of its own, which takes all its connections along, as a process would.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let handle = runtime.handle().clone();
        let end = std::thread::spawn(move || {
            let outcome = runtime.block_on(serve(config, async {
                let _ = stopped.await;
            }));
            runtime.shutdown_background();
            outcome
        });
        self.running.insert(id, Running { stop, runtime: handle, end });
    }

    async fn stop_all(&mut self) {
        for id in self.running.keys().copied().collect::<Vec<_>>() {
            self.stop_server(id).await;
        }
    }

    async fn stop_server(&mut self, id: u64) {
        let Running { stop, end, .. } = self.running.remove(&id).unwrap();
        let _ = stop.send(());
        tokio::task::spawn_blocking(move || end.join().unwrap().unwrap()).await.unwrap();
    }

    /// Waits until a server ends by itself, and says why.
    async fn end_of(&mut self, id: u64) -> server::ServerError {
        let Running { stop: _stop, end, .. } = self.running.remove(&id).unwrap();
        let ended = tokio::task::spawn_blocking(move || end.join().unwrap().unwrap_err());
        tokio::time::timeout(PATIENCE, ended).await.expect("it ends by itself").unwrap()
    }

    /// Waits until the servers that vote are these.
    async fn wait_voters(&self, asked: u64, expected: &[u64]) {
        let agreed = async {
            loop {
                let request = ListMembersRequest { stale: true };
                let reply = ClusterClient::new(self.channel(asked)).list_members(request).await;
                let members = reply.map(|reply| reply.into_inner().members).unwrap_or_default();
                let voters = members.iter().filter(|member| !member.learner).map(|member| member.id);
                if voters.eq(expected.iter().copied()) {
                    return;
                }
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(PATIENCE, agreed).await.expect("the servers that vote are as expected");
    }

    /// Waits until a server reports every member as reachable: agreement needs a majority of the ways only.
    async fn wait_reachable(&self, asked: u64) {
        let reached = async {
            loop {
                let members = self.status(asked, false).await.unwrap().members;
                if !members.is_empty() && members.iter().all(|member| member.reachable) {
                    return;
                }
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(PATIENCE, reached).await.expect("every member is reachable");
    }

    async fn remove(&self, asked: u64, id: u64) -> Result<u64, tonic::Status> {
        let request = RemoveMemberRequest { name: format!("s{id}"), request_id: format!("remove-{id}") };
        let reply = ClusterClient::new(self.channel(asked)).remove_member(request).await?;
        Ok(reply.into_inner().revision)
    }

    fn channel(&self, id: u64) -> Channel {
        self.channels[&id].clone()
    }

    fn sets(&self, id: u64) -> StatefulSetsClient<Channel> {
        StatefulSetsClient::new(self.channel(id))
    }

    /// Creates sets with these names and numbers from 0.
    async fn create_sets(&self, names: &str, count: u32) {
        let leader = self.settle().await;
        for number in 0..count {
            let name = format!("{names}-{number}");
            self.sets(leader).apply(apply(&name, Some(0), &name)).await.unwrap();
        }
    }

    async fn has_set(&self, name: &str) -> bool {
        let leader = self.settle().await;
        match self.sets(leader).get(get(name)).await {
            Ok(_) => true,
            Err(status) if status.code() == Code::NotFound => false,
            Err(status) => panic!("{status}"),
        }
    }

    async fn status(&self, id: u64, stale: bool) -> Option<StatusReply> {
        let reply =
            ClusterClient::new(self.channel(id)).status(StatusRequest { stale, ..StatusRequest::default() }).await;
        reply.ok().map(tonic::Response::into_inner)
    }

    /// Waits until the running servers agree on a leader, at the same revision.
    async fn settle(&self) -> u64 {
        let agreed = async {
            loop {
                let mut replies = Vec::new();
                for id in self.running.keys() {
                    replies.extend(self.status(*id, true).await);
                }
                let first = replies.first().cloned().unwrap_or_default();
                let is_same = |reply: &StatusReply| {
                    reply.leader == first.leader && reply.digest == first.digest && reply.revision == first.revision
                };
                let is_whole = replies.len() == self.running.len();
                let leader = first.leader.strip_prefix('s').and_then(|id| id.parse().ok());
                if let Some(leader) = leader.filter(|id| self.running.contains_key(id))
                    && is_whole
                    && 0 < first.revision
                    && replies.iter().all(is_same)
                {
                    return leader;
                }
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(PATIENCE, agreed).await.expect("the servers agree")
    }

    /// Waits until the cluster has the newest event level and every server says that it knows it; returns the leader.
    async fn wait_raised(&self) -> u64 {
        let newest = EventLevel::NEWEST.0;
        let is_raised = |reply: StatusReply| {
            let mut members = reply.members.iter();
            reply.event_level == newest && members.all(|m| m.event_level == newest && !m.version.is_empty())
        };
        let raised = async {
            loop {
                let leader = self.settle().await;
                if self.status(self.follower(leader), false).await.is_some_and(is_raised) {
                    return leader;
                }
            }
        };
        tokio::time::timeout(PATIENCE, raised).await.expect("the event level is raised")
    }

    fn follower(&self, leader: u64) -> u64 {
        *self.running.keys().find(|id| **id != leader).unwrap()
    }
}

/// Returns when two servers that start now have elected a leader. Servers that started earlier have had the time for that, too,
/// however busy the machine is.
async fn elect_in_another_group() {
    let mut other = Group::prepared(EventLevel::NEWEST);
    for id in [1, 2] {
        other.start_impatient(id);
    }
    other.create_sets("web", 1).await;
    other.stop_all().await;
}

fn way_to(address: SocketAddr) -> Channel {
    Endpoint::from_shared(format!("http://{address}")).unwrap().connect_lazy()
}

fn apply(name: &str, replicas: Option<i32>, request_id: &str) -> ApplyStatefulSetRequest {
    let labels: BTreeMap<_, _> = [("app".to_owned(), name.to_owned())].into();
    let meta = |name: &str| api::v1::ObjectMeta { name: name.to_owned(), labels: labels.clone(), ..Default::default() };
    let container = api::v1::Container { name: "main".to_owned(), image: "busybox".to_owned(), ..Default::default() };
    let pod = api::v1::PodSpec { containers: vec![container], ..Default::default() };
    let template = api::v1::PodTemplateSpec { metadata: Some(meta("")), spec: Some(pod) };
    let selector = api::v1::StatefulSetSelector { match_labels: labels.clone(), ..Default::default() };
    let spec = api::v1::StatefulSetSpec {
        replicas,
        selector: Some(selector),
        service_name: name.to_owned(),
        template: Some(template),
        ..Default::default()
    };
    let object = api::v1::StatefulSet { metadata: Some(meta(name)), spec: Some(spec), ..Default::default() };
    ApplyStatefulSetRequest { object: Some(object), request_id: request_id.to_owned(), ..Default::default() }
}

fn get(name: &str) -> GetRequest {
    GetRequest { name: name.to_owned(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_server_takes_any_call_and_a_change_survives_everything() {
    let mut group = Group::start().await;
    let leader = group.settle().await;
    let follower = group.follower(leader);
    let first = group.sets(follower).apply(apply("web", Some(0), "r1")).await.unwrap().into_inner();
    assert_eq!(first.object.unwrap().metadata.unwrap().name, "web");
    let retry = group.sets(leader).apply(apply("web", Some(0), "r1")).await.unwrap().into_inner();
    assert_eq!(retry.revision, first.revision, "a retry is applied once");
    for id in 1..=3 {
        assert!(group.sets(id).get(get("web")).await.is_ok(), "server {id} reads what was acknowledged");
    }

    group.stop_server(leader).await;
    let next = group.settle().await;
    for round in 0..60 {
        let name = format!("set-{round}");
        group.sets(next).apply(apply(&name, Some(0), &name)).await.unwrap();
    }
    group.start_server(leader);
    group.settle().await;
    let from_start = WatchRequest { since_revision: Some(0), ..Default::default() };
    let compacted = HistoryClient::new(group.channel(leader)).watch(from_start).await.unwrap_err();
    assert_eq!(compacted.code(), Code::OutOfRange, "it came back by a snapshot, which has no past");

    for id in 1..=3 {
        group.stop_server(id).await;
    }
    (1..=3).for_each(|id| group.start_server(id));
    let last = group.settle().await;
    assert!(group.sets(last).get(get("set-59")).await.is_ok());
    group.wait_reachable(group.follower(last)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_answer_of_a_restarted_server_has_the_entries_of_its_journal() {
    let mut group = Group::start().await;
    group.create_sets("set", 2).await;
    let id = group.follower(group.settle().await);
    group.stop_all().await;
    // Neither the clock nor a refused connection makes it take a step. A port that another test has taken meanwhile is left to it.
    let others = group.addresses.iter().filter(|(other, _)| **other != id);
    let _silent: Vec<_> = others.map(|(_, address)| std::net::TcpListener::bind(address)).collect();
    group.start_with(id, ServerConfig { tick_ms: 3_600_000, ..group.config(id) });
    let answered = async {
        loop {
            match group.sets(id).get(GetRequest { stale: true, ..get("set-0") }).await {
                Err(status) if status.code() != Code::NotFound => tokio::task::yield_now().await,
                answer => return answer,
            }
        }
    };
    tokio::time::timeout(PATIENCE, answered).await.expect("it answers").expect("it has the set");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_joins_another_is_removed_and_none_comes_back_without_its_disk() {
    let mut group = Group::start().await;
    let leader = group.settle().await;
    for round in 0..40 {
        let name = format!("set-{round}");
        group.sets(leader).apply(apply(&name, Some(0), &name)).await.unwrap();
    }
    group.join_server(4);
    group.wait_voters(4, &[1, 2, 3, 4]).await;
    group.settle().await;
    assert!(group.sets(4).get(get("set-39")).await.is_ok(), "it got everything, by a snapshot");
    group.stop_server(4).await;
    let again = ServerConfig {
        id: 4,
        peers: BTreeMap::new(),
        founders: Vec::new(),
        join: vec!["127.0.0.1:1".to_owned()],
        ..group.config(4)
    };
    group.start_with(4, again);
    let leader = group.settle().await;

    // The one that leads goes, asked for at another one.
    let asked = group.follower(leader);
    group.remove(asked, leader).await.unwrap();
    let end = group.end_of(leader).await;
    assert!(end.to_string().contains("was removed from the cluster"), "{end}");
    group.start_server(leader);
    assert!(
        matches!(group.end_of(leader).await, server::ServerError::DataDir(DataDirError::Removed { .. })),
        "it knows by itself"
    );
    let left: Vec<u64> = (1..=4).filter(|id| *id != leader).collect();
    group.wait_voters(asked, &left).await;
    group.settle().await;

    // One that has lost its disk does not begin again under its number.
    let lost = *left.iter().find(|id| **id != asked && **id != 4).unwrap();
    group.stop_server(lost).await;
    std::fs::remove_dir_all(group.data_dir(lost)).unwrap();
    group.start_server(lost);
    let end = group.end_of(lost).await;
    assert!(end.to_string().contains(&format!("holdfast member remove s{lost}")), "{end}");
    group.remove(asked, lost).await.unwrap();
    let set = group.sets(asked).apply(apply("last", Some(0), "last")).await;
    assert!(set.is_ok(), "two of two are enough");
    group.start_server(lost);
    assert!(matches!(group.end_of(lost).await, server::ServerError::DataDir(DataDirError::Removed { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_event_level_is_raised_after_the_last_upgrade_and_older_servers_end_with_a_reason() {
    let mut group = Group::start_at(EventLevel::BASE).await;
    group.settle().await;
    group.event_level = EventLevel::NEWEST;
    for id in 1..=3 {
        let asked = group.settle().await;
        assert_eq!(
            group.status(asked, false).await.unwrap().event_level,
            EventLevel::BASE.0,
            "server {id} has the old program"
        );
        group.stop_server(id).await;
        group.start_server(id);
    }
    let leader = group.wait_raised().await;

    group.event_level = EventLevel::BASE;
    let needed = format!("version {} or newer", EventLevel::NEWEST.version());
    let old = group.follower(leader);
    group.stop_server(old).await;
    group.start_server(old);
    let end = group.end_of(old).await;
    assert_eq!(end.exit_code(), server::EXIT_DISK);
    assert!(reasons(&end).contains(&needed), "{}", reasons(&end));
    group.event_level = EventLevel::NEWEST;
    group.start_server(old);
    group.settle().await;

    group.event_level = EventLevel::BASE;
    group.join_server(4);
    let end = group.end_of(4).await;
    assert!(matches!(end, server::ServerError::NotAdded { .. }) && end.to_string().contains(&needed), "{end}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_raises_the_level_of_stored_data_and_the_missing_server_catches_up() {
    for release in ["2180a53", "fb7d8bb3"] {
        let mut group = Group::prepared(EventLevel::NEWEST);
        let archive = format!("{}/../../tests/released/{release}/data.tar.gz", env!("CARGO_MANIFEST_DIR"));
        let mut tar = std::process::Command::new("tar");
        tar.args(["--no-same-owner", "--strip-components=1", "-xzf", &archive, "-C"]).arg(group.directory.path());
        assert!(tar.status_in_time().unwrap().success());
        let description = std::fs::read(group.directory.path().join("cluster.json")).unwrap();
        let description: serde_json::Value = serde_json::from_slice(&description).unwrap();
        let start = |group: &mut Group, id| {
            let cluster_id = description["cluster_id"].as_str().unwrap().to_owned();
            group.start_with(id, ServerConfig { cluster_id, ..group.config(id) });
        };

        start(&mut group, 1);
        start(&mut group, 2);
        group.create_sets("new", 1).await;
        let leader = group.settle().await;
        assert_eq!(group.status(leader, false).await.unwrap().event_level, EventLevel::BASE.0, "{release}");
        group.sets(leader).get(get("web")).await.unwrap();

        start(&mut group, 3);
        group.wait_raised().await;
        group.stop_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_and_an_agent_before_the_base_level_are_refused_with_the_way_to_upgrade() {
    const ADVICE: &str = "has version 0.5.0, and this cluster needs 0.6.0 or later: stop all servers and agents";
    let mut group = Group::start().await;
    let leader = group.wait_raised().await;

    let batch = RaftBatch { from: group.follower(leader), event_level: 4, ..RaftBatch::default() };
    let call = api::cluster::call("test", tokio_stream::once(batch));
    let refused = PeerClient::new(group.channel(leader)).raft(call).await.unwrap_err();
    assert!(refused.code() == Code::FailedPrecondition && refused.message().contains(ADVICE), "{refused}");

    let register = async |version: &str| {
        let registration =
            Registration { info: [("agentVersion".into(), version.into())].into(), ..Registration::default() };
        let frame = FromAgent::Register { node: "n1".into(), registration, running: Vec::new(), takes_changes: true };
        let frame = AgentFrame { payload: codec::encode(&frame).into() };
        let frames = tokio_stream::StreamExt::chain(tokio_stream::once(frame), tokio_stream::pending());
        let mut answers = AgentsClient::new(group.channel(leader)).connect(frames).await.unwrap().into_inner();
        codec::decode::<ToAgent>(&answers.message().await.unwrap().unwrap().payload).unwrap()
    };
    let refused = register("0.5.0").await;
    assert!(matches!(&refused, ToAgent::Refused { reason } if reason.contains(ADVICE)), "{refused:?}");
    let accepted = register("0.6.0").await;
    assert!(matches!(accepted, ToAgent::Registered { .. }), "{accepted:?}");
    group.stop_all().await;
}

/// An error with its causes.
fn reasons(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_commit_while_all_their_threads_for_clients_are_blocked() {
    // Without the third server no authority is added, which would make the servers connect again.
    let mut group = Group::prepared(EventLevel::NEWEST);
    group.start_impatient(1);
    group.start_impatient(2);
    group.create_sets("before", 1).await;
    let leader = group.settle().await;
    let mut releases = Vec::new();
    for (_, follower) in group.running.iter().filter(|(id, _)| **id != leader) {
        for _ in 0..follower.runtime.metrics().num_workers() {
            let ((blocks, blocked), (release, released)) = (oneshot::channel(), std::sync::mpsc::channel::<()>());
            follower.runtime.spawn(async move {
                blocks.send(()).unwrap();
                released.recv().unwrap_err();
            });
            blocked.await.unwrap();
            releases.push(release);
        }
    }
    group.sets(leader).apply(apply("web", Some(0), "web")).await.unwrap();
    drop(releases);
    group.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_tells_agents_a_higher_term_than_its_predecessor() {
    let (mut group, mut last_term) = (Group::start().await, 0);
    for _ in 0..2 {
        let leader = group.settle().await;
        let request = api::cluster::call("test", ServersRequest {});
        let mut frames = AgentsClient::new(group.channel(leader)).servers(request).await.unwrap().into_inner();
        let frame = frames.message().await.unwrap().unwrap();
        assert!(last_term < frame.term, "{frame:?}");
        last_term = frame.term;
        group.stop_server(leader).await;
    }
    group.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_handed_over_through_any_server() {
    let group = Group::start().await;
    let leader = group.settle().await;
    let heir = group.follower(leader);
    let to = format!("s{heir}");
    for asked in [6 - leader - heir, leader] {
        let request = TransferLeaderRequest { to: to.clone() };
        let reply = ClusterClient::new(group.channel(asked)).transfer_leader(request).await.unwrap();
        assert_eq!(reply.into_inner().leader, to);
        assert_eq!(group.settle().await, heir);
    }
    let unknown = TransferLeaderRequest { to: "s9".to_owned() };
    let refused = ClusterClient::new(group.channel(leader)).transfer_leader(unknown).await.unwrap_err();
    assert_eq!(refused.code(), Code::NotFound);
    let alone = group.remove(leader, 9).await.unwrap_err();
    assert_eq!((alone.code(), alone.message()), (Code::NotFound, "server \"s9\" not found"));
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_say_why() {
    let group = Group::start().await;
    let leader = group.settle().await;
    let mut sets = group.sets(group.follower(leader));
    let missing = sets.get(get("nothing")).await.unwrap_err();
    assert_eq!((missing.code(), missing.message()), (Code::NotFound, "statefulset \"nothing\" not found"));
    let refused = sets.apply(apply("Bad_Name", Some(1), "")).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert!(refused.message().starts_with("metadata.name: "), "{}", refused.message());

    sets.apply(apply("web", Some(0), "")).await.unwrap();
    let scale = |current| ScaleStatefulSetRequest {
        name: "web".to_owned(),
        replicas: Some(2),
        current_replicas: Some(current),
        ..Default::default()
    };
    let moved = sets.scale(scale(7)).await.unwrap_err();
    assert_eq!(moved.code(), Code::Aborted);
    assert_eq!(moved.metadata().get("holdfast-reason").unwrap(), "ReplicasMoved");
    sets.scale(scale(0)).await.unwrap();

    let tried = sets.apply(ApplyStatefulSetRequest { dry_run: true, ..apply("web", Some(5), "") }).await.unwrap();
    assert_eq!(tried.into_inner().object.unwrap().spec.unwrap().replicas, Some(5));
    let kept = sets.apply(apply("web", None, "")).await.unwrap().into_inner();
    assert_eq!(kept.object.unwrap().spec.unwrap().replicas, Some(2), "neither tried nor left out replicas change any");
}

#[tokio::test(flavor = "multi_thread")]
async fn monitoring_reads_each_server_over_plain_http() {
    let group = Group::start().await;
    let leader = group.settle().await;
    for (id, address) in &group.addresses {
        let text = ask(*address, "GET /metrics", "").await;
        assert!(text.starts_with("HTTP/1.1 200"), "{text}");
        assert!(text.contains(&format!("holdfast_raft_is_leader {}", u8::from(*id == leader))), "{text}");
        assert!(text.contains("holdfast_held_pods 0"), "{text}");
        let syncs = text.lines().find_map(|line| line.strip_prefix("holdfast_journal_sync_seconds_count "));
        assert!(syncs.is_some_and(|count| count != "0"), "{text}");
        for name in METRICS {
            let is_there =
                text.lines().any(|line| line.strip_prefix("holdfast_").is_some_and(|rest| rest.starts_with(name)));
            assert!(is_there, "dashboards need holdfast_{name}:\n{text}");
        }
    }
}

/// The metrics of the released program (docs/reference/compatibility.md).
const METRICS: [&str; 22] = [
    "commit_seconds_bucket{",
    "commit_seconds_count ",
    "commit_seconds_sum ",
    "journal_sync_seconds_bucket{",
    "refused_changes_total ",
    "skipped_batches_total ",
    "dns_answered_total ",
    "dns_absent_total ",
    "dns_forwarded_total ",
    "dns_failed_total ",
    "raft_term ",
    "raft_applied_index ",
    "state_revision ",
    "sets ",
    "pods ",
    "ready_pods ",
    "held_pods ",
    "former_pods ",
    "volumes ",
    "nodes ",
    "unreachable_nodes ",
    "stalled_nodes ",
];

/// The answer to a client of HTTP/1.1.
async fn ask(address: SocketAddr, what: &str, content_type: &str) -> String {
    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let request = format!(
        "{what} HTTP/1.1\r\nHost: holdfast\r\nContent-Type: {content_type}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_page_cannot_make_calls_and_probes_see_whether_a_server_is_ready() {
    let mut group = Group::prepared(EventLevel::NEWEST);
    group.start_server(1);
    let address = group.addresses[&1];
    let alone = async {
        while tokio::net::TcpStream::connect(address).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, alone).await.unwrap();
    assert!(ask(address, "GET /healthz", "").await.starts_with("HTTP/1.1 200"));
    assert!(ask(address, "GET /livez", "").await.starts_with("HTTP/1.1 200"));
    assert!(ask(address, "GET /livez/ping", "").await.starts_with("HTTP/1.1 200"));
    assert!(ask(address, "GET /readyz", "").await.starts_with("HTTP/1.1 503"), "it knows no leader");
    (2..=3).for_each(|id| group.start_server(id));
    group.settle().await;
    assert!(ask(address, "GET /readyz", "").await.starts_with("HTTP/1.1 200"));

    // The first type is that of a form in a web page. A script in the page could send the second one if the server
    // permitted it.
    let call = "POST /holdfast.v1.Cluster/Status";
    for (content_type, expected) in [("text/plain", "HTTP/1.1 415"), ("application/grpc", "HTTP/1.1 505")] {
        let answer = ask(address, call, content_type).await;
        assert!(answer.starts_with(expected), "{answer}");
        assert!(!answer.contains("grpc-status"), "no service has seen it: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_hears_everything_once_and_in_order() {
    let group = Group::start().await;
    let leader = group.settle().await;
    let mut cluster = ClusterClient::new(group.channel(leader));
    let requests: Vec<_> = (0..40)
        .map(|n| CommitRequest {
            mutation: Some(Mutation::ApplyStatefulSet(apply(&format!("set-{n}"), Some(0), &format!("r{n}")).into())),
        })
        .collect();
    let mut replies = cluster.commit(tokio_stream::iter(requests)).await.unwrap().into_inner();
    for n in 0..40 {
        let reply = replies.message().await.unwrap().unwrap();
        assert_eq!((reply.request_id, reply.code), (format!("r{n}"), 0));
    }
    let watch = WatchRequest { since_revision: Some(0), until_now: true, ..Default::default() };
    let mut history = HistoryClient::new(group.channel(group.follower(leader)));
    let mut stream = history.watch(watch.clone()).await.unwrap().into_inner();
    let mut expected = 1;
    let mut created = 0;
    while let Some(reply) = stream.message().await.unwrap() {
        for event in reply.events {
            assert_eq!(event.revision, expected);
            expected += 1;
            created += usize::from(event.r#type == "SetCreated");
        }
    }
    assert_eq!(created, 40);
    let filtered = WatchRequest { kinds: vec!["Cluster".to_owned()], ..watch };
    let mut stream = history.watch(filtered).await.unwrap().into_inner();
    let mut types = Vec::new();
    while let Some(reply) = stream.message().await.unwrap().filter(|reply| !reply.bookmark) {
        types.extend(reply.events.into_iter().map(|event| event.r#type));
    }
    assert_eq!(types[0], "ClusterFormed");
    assert!(
        types[1..]
            .iter()
            .all(|name| ["EventLevelRaised", "ClusterIdentified", "AuthorityAdded"].contains(&name.as_str())),
        "{types:?}"
    );
    assert!(stream.message().await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_registers_with_the_leader_and_hears_what_to_run() {
    let group = Group::start().await;
    let leader = group.settle().await;
    let (_, refused) = connect(&group, group.follower(leader)).await;
    assert_eq!(refused, ToAgent::Redirect { leader: Some(leader) });
    let (mut session, refused) = connect_as(&group, leader, "no\nname").await;
    assert!(matches!(refused, ToAgent::Refused { .. }), "{refused:?}");
    assert!(session.message().await.unwrap().is_none(), "the session is over");
    let (mut incoming, registered) = connect(&group, leader).await;
    assert!(matches!(registered, ToAgent::Registered { .. }));
    group.sets(leader).apply(apply("web", Some(1), "")).await.unwrap();
    let assigned = async {
        loop {
            let frame = incoming.message().await.unwrap().unwrap();
            if let ToAgent::Assign(Assignment { pods, .. }) | ToAgent::Change(AssignmentChange { pods, .. }) =
                codec::decode(&frame.payload).unwrap()
                && let Some(pod) = pods.first()
            {
                return pod.pod.name.to_string();
            }
        }
    };
    assert_eq!(tokio::time::timeout(PATIENCE, assigned).await.unwrap(), "web-0");
}

#[tokio::test]
async fn who_belongs_to_another_cluster_is_refused() {
    let group = Group::start().await;
    group.settle().await;
    let raft = api::cluster::call("other", tokio_stream::pending::<RaftBatch>());
    let connect = api::cluster::call("other", tokio_stream::pending::<AgentFrame>());
    let server = PeerClient::new(group.channel(1)).raft(raft).await.unwrap_err();
    let agent = AgentsClient::new(group.channel(1)).connect(connect).await.unwrap_err();
    for refused in [server, agent] {
        assert_eq!((refused.code(), api::reason::of(&refused)), (Code::PermissionDenied, "OtherCluster"), "{refused}");
        assert!(refused.message().contains("cluster test"), "{refused}");
    }
}

async fn connect(group: &Group, id: u64) -> (tonic::Streaming<api::internal::ServerFrame>, ToAgent) {
    connect_as(group, id, "n1").await
}

async fn connect_as(group: &Group, id: u64, node: &str) -> (tonic::Streaming<api::internal::ServerFrame>, ToAgent) {
    let registration = Registration {
        boot_id: "boot-1".into(),
        machine_id: "machine-1".into(),
        capacity: domain::spec::Resources { cpu_milli: 4_000, memory_bytes: 1 << 30 },
        pods_max: 10,
        ..Registration::default()
    };
    let register = FromAgent::Register { node: node.into(), registration, running: Vec::new(), takes_changes: true };
    let first = AgentFrame { payload: codec::encode(&register).into() };
    // The stream stays open after its first message.
    let outgoing = tokio_stream::StreamExt::chain(tokio_stream::once(first), tokio_stream::pending());
    let mut incoming = AgentsClient::new(group.channel(id)).connect(outgoing).await.unwrap().into_inner();
    let frame = tokio::time::timeout(PATIENCE, incoming.message()).await.unwrap().unwrap().unwrap();
    (incoming, codec::decode(&frame.payload).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_begins_once_its_last_server_answers() {
    let mut group = Group::prepared(EventLevel::NEWEST);
    // None of them begins because its patience is over.
    let config = |group: &Group, id| ServerConfig { founding_ms: 3_600_000, ..group.config(id) };
    for id in [1, 2] {
        group.start_with(id, config(&group, id));
    }
    elect_in_another_group().await;
    let status = group.status(1, true).await.expect("a server that waits answers");
    assert_eq!((status.leader.as_str(), status.revision), ("", 0));
    group.start_with(3, config(&group, 3));
    group.settle().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_of_new_servers_begins_without_a_silent_one_that_comes_later() {
    let mut group = Group::prepared(EventLevel::NEWEST);
    [1, 2].into_iter().for_each(|id| group.start_impatient(id));
    group.create_sets("web", 1).await;
    group.start_server(3);
    assert!(group.has_set("web-0").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_servers_that_lost_their_disks_do_not_overrule_the_third() {
    let mut group = Group::start().await;
    group.create_sets("web", 3).await;
    group.settle().await;
    group.stop_all().await;
    let lost = [1, 2].map(|id| (id, group.set_aside(id)));
    [1, 2].into_iter().for_each(|id| group.start_server(id));
    elect_in_another_group().await;
    group.start_server(3);
    for id in [1, 2] {
        let end = group.end_of(id).await;
        let is_majority_lost = matches!(&end, server::ServerError::MajorityLost { holder, .. } if holder == "s3");
        assert!(is_majority_lost && end.to_string().contains("Put its directory back"), "{end}");
    }
    for (id, aside) in lost {
        std::fs::remove_dir(group.data_dir(id)).expect("the refusal has left no files");
        std::fs::rename(aside, group.data_dir(id)).unwrap();
        group.start_server(id);
    }
    assert!(group.has_set("web-2").await);
}

/// Two servers lose their disks and begin without the third, which then comes back with the log of the earlier group.
async fn check_late_data_is_kept(earlier_sets: u32, later_sets: u32) {
    let mut group = Group::start().await;
    group.create_sets("earlier", earlier_sets).await;
    group.settle().await;
    group.stop_all().await;
    let lost = [1, 2].map(|id| (id, group.set_aside(id)));
    [1, 2].into_iter().for_each(|id| group.start_impatient(id));
    group.create_sets("later", later_sets).await;

    group.start_server(3);
    let end = group.end_of(3).await;
    assert!(matches!(end, server::ServerError::Diverged { id: 3, .. }), "{end}");
    assert!(group.has_set("later-0").await && !group.has_set("earlier-0").await, "the new group goes on");

    // The third one still has its log, and continues it with the old directories of the others.
    group.stop_all().await;
    for (id, aside) in lost {
        std::fs::remove_dir_all(group.data_dir(id)).unwrap();
        std::fs::rename(aside, group.data_dir(id)).unwrap();
    }
    (1..=3).for_each(|id| group.start_server(id));
    assert!(group.has_set("earlier-0").await && !group.has_set("later-0").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_whose_compacted_log_a_new_group_lacks_ends_and_keeps_it() {
    check_late_data_is_kept(40, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_whose_log_is_shorter_than_the_snapshot_of_a_new_group_ends_and_keeps_it() {
    check_late_data_is_kept(3, 60).await;
}
