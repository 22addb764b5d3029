//! A program that uses every public item of `holdfast-client` as commit 74d3860 has it. Users have programs like this one, so it
//! must compile and run with every later version. Do not edit it.
//!
//! Messages of `v1` may get new fields, so they are built with `..Default::default()`.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use holdfast_client::objects::{self, ApplyOptions, DeleteOptions, Pages};
use holdfast_client::testing::{Fault, LocalCluster, PROGRAM_VARIABLE};
use holdfast_client::v1::backups_client::BackupsClient;
use holdfast_client::v1::cluster_client::ClusterClient;
use holdfast_client::v1::configs_client::ConfigsClient;
use holdfast_client::v1::disruptions_client::DisruptionsClient;
use holdfast_client::v1::history_client::HistoryClient;
use holdfast_client::v1::nodes_client::NodesClient;
use holdfast_client::v1::pods_client::PodsClient;
use holdfast_client::v1::services_client::ServicesClient;
use holdfast_client::v1::stateful_sets_client::StatefulSetsClient;
use holdfast_client::v1::storage_client::StorageClient;
use holdfast_client::v1::tokens_client::TokensClient;
use holdfast_client::{
    ANSWER_MS_MAX, CLUSTER_VARIABLE, Cache, Channel, Client, ClusterAddress, DATA_DIR, Error, Object, OwnConnection,
    REPLY_BYTES_MAX, Resource, Set, TOKEN_FILE_VARIABLE, TOKEN_VARIABLE, Typed, Watch, change, new_request_id,
    past_events, read, reason, request_id_or_new, token, use_token_file, v1, whole_history,
};
use tonic::{Code, Status};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

const PATIENCE: Duration = Duration::from_secs(60);

const MANIFEST: &str = r#"
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: main, image: busybox, command: [sleep, "100000"], volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {clusterIP: None, selector: {app: web}}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: web}}
---
{apiVersion: v1, kind: Secret, metadata: {name: web}}
"#;

/// Runs against a cluster of this `holdfast`. It changes the working directory and the token of the process.
pub(crate) fn run(holdfast: &str) -> Outcome {
    types_and_constants();
    errors();
    let cluster =
        LocalCluster::start_with(holdfast, &["--servers=1", "--nodes=2", "--runtime=process", "--network=host"]);
    cluster.apply(MANIFEST);
    tokio::runtime::Runtime::new()?.block_on(async {
        let client: Client = cluster.client();
        // A spawned task shows that the futures are Send.
        let task = tokio::spawn(async move {
            rolled_out(&client.set("default", "web")).await?;
            Box::pin(every_kind(&client)).await?;
            Box::pin(untyped(&client)).await?;
            Box::pin(typed(&client)).await?;
            Box::pin(watches(&client)).await?;
            Box::pin(calls(&client)).await?;
            Box::pin(rollouts(&client)).await
        });
        task.await??;
        Box::pin(connections(&cluster)).await?;
        Box::pin(faults(&cluster)).await?;
        Box::pin(tokens(&cluster)).await
    })
}

fn types_and_constants() {
    fn is_shared<T: Debug + Send + Sync + Unpin + 'static>() {}
    fn is_value<T: Clone + Debug + Send + Sync + Unpin + 'static>() {}
    fn is_sent<T: Debug + Send + Unpin + 'static>() {}
    fn is_comparable<T: Eq>() {}
    fn is_key<T: Copy + Ord>() {}
    is_value::<(Client, Set, Channel, ClusterAddress, Error, Object, Resource, ApplyOptions, DeleteOptions)>();
    is_shared::<(LocalCluster, Fault<'static>, OwnConnection, Pages<'static>)>();
    is_sent::<(Watch, Cache<v1::Pod>)>();
    is_comparable::<ClusterAddress>();
    is_key::<Resource>();
    let _: fn() -> LocalCluster = LocalCluster::start;
    let _: (u64, usize) = (ANSWER_MS_MAX, REPLY_BYTES_MAX);
    assert_eq!(
        [CLUSTER_VARIABLE, DATA_DIR, PROGRAM_VARIABLE, TOKEN_VARIABLE, TOKEN_FILE_VARIABLE],
        ["HOLDFAST_CLUSTER", ".holdfast", "HOLDFAST_PROGRAM", "HOLDFAST_TOKEN", "HOLDFAST_TOKEN_FILE"]
    );
    for &(constant, word, code) in REASONS {
        assert_eq!((constant, reason::code(word)), (word, code));
        assert!(reason::ALL.contains(&(word, code)));
    }
}

/// The kind, the qualified name, the plural and the short name.
fn names(resource: Resource) -> [&'static str; 4] {
    match resource {
        Resource::StatefulSet => ["StatefulSet", "statefulset.apps", "statefulsets", "sts"],
        Resource::Pod => ["Pod", "pod", "pods", "pod"],
        Resource::Claim => ["PersistentVolumeClaim", "persistentvolumeclaim", "persistentvolumeclaims", "pvc"],
        Resource::Volume => ["PersistentVolume", "persistentvolume", "persistentvolumes", "pv"],
        Resource::Class => ["StorageClass", "storageclass.storage.k8s.io", "storageclasses", "sc"],
        Resource::Node => ["Node", "node", "nodes", "node"],
        Resource::Service => ["Service", "service", "services", "svc"],
        Resource::Endpoints => ["Endpoints", "endpoints", "endpoints", "ep"],
        Resource::Attachment => {
            ["VolumeAttachment", "volumeattachment.storage.k8s.io", "volumeattachments", "volumeattachment"]
        }
        Resource::Event => ["Event", "event", "events", "ev"],
        Resource::Budget => ["PodDisruptionBudget", "poddisruptionbudget.policy", "poddisruptionbudgets", "pdb"],
        Resource::Revision => {
            ["ControllerRevision", "controllerrevision.apps", "controllerrevisions", "controllerrevision"]
        }
        Resource::ConfigMap => ["ConfigMap", "configmap", "configmaps", "cm"],
        Resource::Secret => ["Secret", "secret", "secrets", "secret"],
    }
}

/// The resource and the API version of an object.
fn resource_of(object: Object) -> (Resource, &'static str) {
    fn version<T: Typed + PartialEq + Debug>(message: Box<T>) -> &'static str
    where
        Object: From<T>,
    {
        let object = Object::from((*message).clone());
        assert_eq!(object.kind(), T::KIND);
        assert_eq!(T::of(object).map(Box::new), Some(message));
        T::KIND.api_version
    }
    match object {
        Object::StatefulSet(message) => (Resource::StatefulSet, version::<v1::StatefulSet>(message)),
        Object::Pod(message) => (Resource::Pod, version::<v1::Pod>(message)),
        Object::PersistentVolumeClaim(message) => (Resource::Claim, version::<v1::PersistentVolumeClaim>(message)),
        Object::PersistentVolume(message) => (Resource::Volume, version::<v1::PersistentVolume>(message)),
        Object::StorageClass(message) => (Resource::Class, version::<v1::StorageClass>(message)),
        Object::Node(message) => (Resource::Node, version::<v1::Node>(message)),
        Object::Service(message) => (Resource::Service, version::<v1::Service>(message)),
        Object::Endpoints(message) => (Resource::Endpoints, version::<v1::Endpoints>(message)),
        Object::ConfigMap(message) => (Resource::ConfigMap, version::<v1::ConfigMap>(message)),
        Object::Secret(message) => (Resource::Secret, version::<v1::Secret>(message)),
        Object::PodDisruptionBudget(message) => (Resource::Budget, version::<v1::PodDisruptionBudget>(message)),
        Object::VolumeAttachment(message) => (Resource::Attachment, version::<v1::VolumeAttachment>(message)),
        Object::ControllerRevision(message) => (Resource::Revision, version::<v1::ControllerRevision>(message)),
        Object::Event(message) => (Resource::Event, version::<v1::ObjectEvent>(message)),
    }
}

/// These are const functions.
const fn in_constants<'a>(client: &'a Client, object: &Object, cache: &Cache<v1::Pod>) -> (Pages<'a>, bool, u64) {
    let pages = Pages::new(client, Resource::Pod, "default", "app=web");
    (pages, object.kind().is_namespaced && object.metadata().is_some(), cache.revision())
}

fn errors() {
    let mut status = Status::unavailable("no leader");
    status.metadata_mut().insert(reason::METADATA, tonic::metadata::MetadataValue::from_static(reason::NO_LEADER));
    assert_eq!((reason::METADATA, reason::of(&status)), ("holdfast-reason", "NoLeader"));
    let unavailable = [
        Error::NotRunning,
        Error::Silent(String::new()),
        Error::Status(status.clone()),
        Error::from(status.clone()),
        Error::NotDone(status.clone()),
        Error::OutcomeUnknown { request_id: String::new(), status },
    ];
    assert!(unavailable.iter().all(Error::is_unavailable));
    for error in [
        Error::NoCluster(PathBuf::new()),
        Error::OtherUsersCluster { directory: PathBuf::new(), owner: 1_u32 },
        Error::Description(String::new()),
        Error::Address(String::new()),
        Error::Token(String::new()),
        Error::Distrusted(String::new()),
        Error::NotFound { resource: Resource::Pod, name: String::new() },
        Error::NotApplicable("Node"),
        Error::NotDeletable(Resource::Event),
        Error::EventName,
        Error::NoObject,
        Error::Stuck(Box::<v1::RolloutObstacle>::default()),
        Error::RolloutLate(String::new()),
        Error::Random(String::new()),
    ] {
        assert!(!error.is_unavailable() && !error.is_conflict(), "{error}");
    }
}

async fn every_kind(client: &Client) -> Outcome {
    assert_eq!(Resource::all().collect::<BTreeSet<_>>().len(), 14);
    for resource in Resource::all().collect::<Vec<_>>() {
        assert_eq!([resource.kind(), resource.qualified_name(), resource.plural(), resource.short()], names(resource));
        assert_eq!(resource.word(), resource.kind().to_lowercase());
        assert_eq!(Resource::of_kind(resource.kind()), Some(resource));
        let words: &'static [&'static str] = resource.words();
        assert!(words.iter().all(|word| Resource::of_word(word) == Some(resource)));

        let (revision, listed): (u64, Vec<Object>) = objects::list(client, resource, "", "").await?;
        assert!(revision > 0 && !listed.is_empty(), "{resource:?}");
        let object = &listed[0];
        assert_eq!(resource_of(object.clone()), (resource, object.kind().api_version));
        assert_eq!((object.kind().kind, object.kind().is_namespaced), (resource.kind(), resource.is_namespaced()));
        assert_eq!(object.namespace(), if resource.is_namespaced() { "default" } else { "" });
        assert_eq!(serde_json::to_value(object)?["metadata"]["name"], object.name());
        let spec: Option<(&v1::PodSpec, &'static str)> = object.pod_spec();
        assert_eq!(spec.is_some(), matches!(resource, Resource::StatefulSet | Resource::Pod));

        let uid = |object: &Object| object.metadata().map(|metadata| metadata.uid.clone());
        match objects::get(client, resource, object.namespace(), object.name()).await {
            Err(Error::EventName) => assert_eq!(resource, Resource::Event),
            found => assert_eq!(uid(&found?.1), uid(object)),
        }
    }
    Ok(())
}

fn config_map(name: &str, key: &str) -> v1::ConfigMap {
    let metadata = v1::ObjectMeta { name: name.to_owned(), ..Default::default() };
    v1::ConfigMap { metadata: Some(metadata), data: [(key.to_owned(), "1".to_owned())].into(), ..Default::default() }
}

async fn untyped(client: &Client) -> Outcome {
    let object = Object::ConfigMap(Box::new(config_map("untyped", "first")));
    let dry_run = ApplyOptions {
        dry_run: true,
        expected_revision: None,
        request_id: Some(new_request_id()?),
        update_mask: Vec::new(),
    };
    objects::apply(client, object.clone(), &dry_run).await?;
    assert_eq!(objects::find(client, Resource::ConfigMap, "default", "untyped").await?, None);
    let (before, warnings): (Object, Vec<String>) = objects::apply(client, object, &ApplyOptions::default()).await?;
    assert!(warnings.is_empty());

    let mut after = v1::ConfigMap::of(before.clone()).ok_or("not a config map")?;
    after.data.insert("second".to_owned(), "2".to_owned());
    let after = Object::from(after);
    let options = ApplyOptions::default().changing(&before, &after);
    assert!(options.expected_revision.is_some() && !options.update_mask.is_empty());
    objects::apply(client, after.clone(), &options).await?;
    let stale = objects::apply(client, after, &options).await.err().ok_or("a stale change was accepted")?;
    assert!(stale.is_conflict() && stale.reason() == reason::REVISION_MOVED, "{stale}");

    let (_, page, next): (u64, Vec<Object>, String) =
        objects::page(client, Resource::ConfigMap, "default", "", String::new()).await?;
    assert_eq!((page.len(), next.as_str()), (2, ""));

    let options = DeleteOptions { grace_period_seconds: Some(0_i64), force: false, orphan: false, request_id: None };
    assert!(objects::delete(client, Resource::ConfigMap, "default", "untyped", &options).await?);
    let again = objects::delete(client, Resource::ConfigMap, "default", "untyped", &DeleteOptions::default()).await;
    assert!(matches!(again, Err(Error::NotFound { resource: Resource::ConfigMap, name }) if name == "untyped"));
    let endpoints = objects::delete(client, Resource::Endpoints, "default", "web", &options).await;
    assert!(matches!(endpoints, Err(Error::NotDeletable(Resource::Endpoints))));

    let status: v1::StatusReply = objects::status(client, false, ANSWER_MS_MAX).await?;
    assert_eq!(status.leader, "s1");
    assert_ne!(objects::digested_status(client, true, ANSWER_MS_MAX).await?.digest, status.digest);
    let _: v1::ClaimUsageReply = objects::claim_usage(client, "default", "data-web-0", ANSWER_MS_MAX).await?;
    Ok(())
}

async fn typed(client: &Client) -> Outcome {
    let applied: v1::ConfigMap = client.apply(config_map("typed", "first")).await?;
    assert_eq!(client.get::<v1::ConfigMap>("default", "typed").await?, applied);
    let add = |map: &mut v1::ConfigMap| drop(map.data.insert("second".to_owned(), "2".to_owned()));
    assert_eq!(client.update::<v1::ConfigMap>("default", "typed", add).await?.data.len(), 2);
    assert!(client.delete::<v1::ConfigMap>("default", "typed").await?);
    assert!(client.get::<v1::ConfigMap>("default", "typed").await.is_err_and(|error| error.is_not_found()));
    assert!(matches!(client.apply(v1::Node::default()).await, Err(Error::NotApplicable("Node"))));
    assert_eq!(client.list::<v1::Pod>("default", "app=web").await?.len(), 1);
    let why: v1::WhyReply = client.why::<v1::Pod>("default", "web-0").await?;
    assert_ne!(why, v1::WhyReply::default());

    let pods: Cache<v1::Pod> = client.cache::<v1::Pod>("").await?;
    let pod = pods.get("default", "web-0").ok_or("the cache has no pod")?.clone();
    let (mut pages, has_namespace, revision) = in_constants(client, &pod.into(), &pods);
    assert!(has_namespace && revision > 0);
    assert_eq!(pages.next().await?.map(|(_, pods)| pods.len()), Some(1));
    assert_eq!(pages.next().await?, None);
    Ok(())
}

async fn watches(client: &Client) -> Outcome {
    let mut maps = client.cache::<v1::ConfigMap>("default").await?;
    let request = v1::WatchRequest { kinds: vec!["ConfigMap".to_owned()], with_objects: true, ..Default::default() };
    let mut watch = Watch::start(client, request).await?;
    let applied = client.apply(config_map("watched", "first")).await?;
    let watched = loop {
        let reply: v1::WatchReply = watch.next().await?.ok_or("the watch has ended")?;
        let mut objects = reply.objects.into_iter().filter(|watched| watched.name == "watched");
        if let Some(object) = objects.find_map(|watched| watched.object) {
            break object;
        }
    };
    assert_eq!(Object::from(watched), Object::from(applied));

    assert_eq!(maps.changed().await?, [("default".to_owned(), "watched".to_owned())]);
    assert_eq!(maps.iter().count(), 2);
    client.delete::<v1::ConfigMap>("default", "watched").await?;
    maps.until(|maps| maps.get("default", "watched").is_none()).await?;

    let events: Vec<v1::Event> = past_events(client, whole_history()).await?;
    let event = events.into_iter().find(|event| event.name == "watched").ok_or("there is no event")?;
    assert!(matches!(objects::event_object(event), Object::Event(event) if event.reason == "ConfigApplied"));
    Ok(())
}

/// Calls each service through its stub.
async fn calls(client: &Client) -> Outcome {
    let all = v1::ListRequest::default;
    assert_eq!(read!(client, StatefulSetsClient.list(all()))?.items.len(), 1);
    assert_eq!(read!(client, PodsClient.list(all()))?.items.len(), 1);
    assert_eq!(read!(client, StorageClient.list_claims(all()))?.items.len(), 1);
    assert_eq!(read!(client, ServicesClient.list(all()))?.items.len(), 1);
    assert_eq!(read!(client, DisruptionsClient.list(all()))?.items.len(), 1);
    assert_eq!(read!(client, ConfigsClient.list_secrets(all()))?.items.len(), 1);
    read!(client, HistoryClient.list_problems(v1::ListProblemsRequest::default()))?;
    read!(client, TokensClient.list(v1::ListTokensRequest::default()))?;
    let mut backup = read!(client, BackupsClient.save(v1::SaveBackupRequest::default()))?;
    assert!(backup.message().await?.is_some());

    let request_id = request_id_or_new(None)?;
    assert_eq!(request_id_or_new(Some(&request_id))?, request_id);
    let cordon = v1::NodeRequest { name: "n1".to_owned(), request_id, ..Default::default() };
    change!(client, NodesClient.cordon(cordon.clone()))?;
    let uncordon = v1::NodeRequest { request_id: new_request_id()?, ..cordon };
    let call = |channel: Channel| {
        let request = uncordon.clone();
        async move { NodesClient::new(channel).uncordon(request).await }
    };
    let _: v1::NodeReply = client.change(&uncordon.request_id, call).await?;

    let status =
        |channel: Channel| async move { ClusterClient::new(channel).status(v1::StatusRequest::default()).await };
    assert_eq!(client.read(status).await?.leader, "s1");
    assert_eq!(client.read_within(ANSWER_MS_MAX, status).await?.leader, "s1");
    assert_eq!(client.once(status).await?.leader, "s1");
    let (reply, _connection): (v1::StatusReply, OwnConnection) = client.once_alone(status).await?;
    assert_eq!(reply.leader, "s1");
    let address = client.addresses().next().ok_or("there is no server")?;
    assert_eq!(status(client.connect(address).await?).await?.into_inner().leader, "s1");
    Ok(())
}

/// On a busy machine, a rollout may be stuck for a while.
async fn rolled_out(set: &Set) -> Result<v1::RolloutStatusReply, Error> {
    let start = Instant::now();
    loop {
        match set.wait_for_rollout(PATIENCE).await {
            Err(Error::Stuck(_)) if start.elapsed() < PATIENCE => {}
            outcome => return outcome,
        }
    }
}

async fn rollouts(client: &Client) -> Outcome {
    let web: Set = client.set("default", "web");
    let image =
        |reply: v1::StatefulSetReply| Some(Object::from(reply.object?).pod_spec()?.0.containers[0].image.clone());
    web.pause().await?;
    assert_eq!(image(web.set_image("main", "busybox:2").await?).as_deref(), Some("busybox:2"));
    let status: v1::RolloutStatusReply = web.rollout_status().await?;
    assert!(!status.done);
    web.resume().await?;
    rolled_out(&web).await?;
    assert_eq!(image(web.undo().await?).as_deref(), Some("busybox"));
    web.restart().await?;
    web.scale(2_i32).await?;
    assert!(rolled_out(&web).await?.done);
    assert_eq!(client.list::<v1::Pod>("default", "app=web").await?.len(), 2);
    Ok(())
}

async fn connections(cluster: &LocalCluster) -> Outcome {
    let data_dir: &Path = cluster.data_dir();
    let directory = ClusterAddress::parse(data_dir.to_str());
    assert_eq!(ClusterAddress::find(data_dir.to_str())?, directory);
    let addresses: Vec<String> = directory.servers()?;
    let servers = ClusterAddress::parse(Some(&addresses.join(",")));
    for address in [&directory, &servers] {
        match address {
            ClusterAddress::Directory(path) => assert_eq!(*path, PathBuf::from(data_dir)),
            ClusterAddress::Servers(servers) => assert_eq!(*servers, addresses),
        }
    }
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{}", addresses[0]))?.connect_lazy();
    let mut clients = vec![
        Client::new(&directory),
        Client::lasting(&directory)?.with_timeout(PATIENCE),
        Client::of_servers(addresses)?,
        Client::through(channel, "server")?,
    ];
    // The variable would name another cluster.
    if std::env::var_os(CLUSTER_VARIABLE).is_none() {
        std::env::set_current_dir(data_dir.parent().ok_or("the data directory has no parent")?)?;
        assert_eq!(ClusterAddress::name_from_environment(), OsString::from(DATA_DIR));
        assert_eq!(ClusterAddress::from_environment()?, ClusterAddress::Directory(DATA_DIR.into()));
        clients.push(Client::find()?);
        std::env::set_current_dir("/")?;
    }
    for client in clients {
        assert_eq!(client.list::<v1::Node>("", "").await?.len(), 2);
    }
    assert!(matches!(Client::lasting(&ClusterAddress::Directory(data_dir.join("absent"))), Err(Error::NoCluster(_))));
    Ok(())
}

async fn faults(cluster: &LocalCluster) -> Outcome {
    for start in [LocalCluster::partition, LocalCluster::kill, LocalCluster::freeze] {
        let fault: Fault<'_> = start(cluster, "n2");
        assert_eq!(fault.target(), "n2");
        assert!(cluster.run(&["fault", "list"]).contains("n2"));
        drop(fault);
        assert!(!cluster.run(&["fault", "list"]).contains("n2"));
    }
    rolled_out(&cluster.client().set("default", "web")).await?;
    Ok(())
}

async fn tokens(cluster: &LocalCluster) -> Outcome {
    let viewer: String = cluster.run(&["token", "create", "viewer"]);
    let file = cluster.data_dir().with_file_name("token");
    std::fs::write(&file, &viewer)?;
    use_token_file(file);
    assert_eq!(token()?.as_deref(), Some(viewer.trim()));
    let servers = ClusterAddress::Directory(cluster.data_dir().to_owned()).servers()?;
    let client = Client::new(&ClusterAddress::Servers(servers));
    assert_eq!(client.list::<v1::ConfigMap>("default", "").await?.len(), 1);
    let secrets = client.list::<v1::Secret>("default", "").await;
    assert!(matches!(secrets, Err(Error::Status(status)) if status.code() == Code::PermissionDenied));
    Ok(())
}

const REASONS: &[(&str, &str, Code)] = &[
    (reason::NOT_LEADER, "NotLeader", Code::Unavailable),
    (reason::NO_LEADER, "NoLeader", Code::Unavailable),
    (reason::NO_QUORUM, "NoQuorum", Code::Unavailable),
    (reason::OUTCOME_UNKNOWN, "OutcomeUnknown", Code::Unavailable),
    (reason::STOPPING, "Stopping", Code::Unavailable),
    (reason::NODE_UNREACHABLE, "NodeUnreachable", Code::Unavailable),
    (reason::NO_LINE, "NoLine", Code::Unavailable),
    (reason::TUNNEL_BROKE, "TunnelBroke", Code::Unavailable),
    (reason::BEHIND, "Behind", Code::DeadlineExceeded),
    (reason::DEADLINE_EXCEEDED, "DeadlineExceeded", Code::DeadlineExceeded),
    (reason::OVERLOADED, "Overloaded", Code::ResourceExhausted),
    (reason::TOO_MANY_WATCHES, "TooManyWatches", Code::ResourceExhausted),
    (reason::TOO_MANY_TUNNELS, "TooManyTunnels", Code::ResourceExhausted),
    (reason::READER_TOO_SLOW, "ReaderTooSlow", Code::ResourceExhausted),
    (reason::REQUEST_TOO_LARGE, "RequestTooLarge", Code::ResourceExhausted),
    (reason::BUDGET_EXHAUSTED, "BudgetExhausted", Code::ResourceExhausted),
    (reason::REVISION_MOVED, "RevisionMoved", Code::Aborted),
    (reason::REPLICAS_MOVED, "ReplicasMoved", Code::Aborted),
    (reason::UID_MOVED, "UidMoved", Code::Aborted),
    (reason::REQUEST_ID_REUSED, "RequestIdReused", Code::Aborted),
    (reason::CONNECTION_BROKE, "ConnectionBroke", Code::Aborted),
    (reason::INVALID, "Invalid", Code::InvalidArgument),
    (reason::NOT_FOUND, "NotFound", Code::NotFound),
    (reason::REVISION_UNKNOWN, "RevisionUnknown", Code::NotFound),
    (reason::ALREADY_EXISTS, "AlreadyExists", Code::AlreadyExists),
    (reason::COMPACTED, "Compacted", Code::OutOfRange),
    (reason::REVISION_AHEAD, "RevisionAhead", Code::OutOfRange),
    (reason::IMMUTABLE, "Immutable", Code::FailedPrecondition),
    (reason::POD_IS_HELD, "PodIsHeld", Code::FailedPrecondition),
    (reason::NODE_IS_ALIVE, "NodeIsAlive", Code::FailedPrecondition),
    (reason::NODE_IS_REACHABLE, "NodeIsReachable", Code::FailedPrecondition),
    (reason::ROLLOUT_IS_PAUSED, "RolloutIsPaused", Code::FailedPrecondition),
    (reason::NOTHING_TO_UNDO, "NothingToUndo", Code::FailedPrecondition),
    (reason::BUDGETS_OVERLAP, "BudgetsOverlap", Code::FailedPrecondition),
    (reason::CLAIMS_COLLIDE, "ClaimsCollide", Code::FailedPrecondition),
    (reason::SERVERS_OUTDATED, "ServersOutdated", Code::FailedPrecondition),
    (reason::SERVERS_CHANGING, "ServersChanging", Code::FailedPrecondition),
    (reason::SERVER_IS_LAST, "ServerIsLast", Code::FailedPrecondition),
    (reason::WOULD_LOSE_QUORUM, "WouldLoseQuorum", Code::FailedPrecondition),
    (reason::NOT_TAKEN_OVER, "NotTakenOver", Code::FailedPrecondition),
    (reason::WOULD_LOCK_OUT, "WouldLockOut", Code::FailedPrecondition),
    (reason::ROTATING, "Rotating", Code::FailedPrecondition),
    (reason::NOT_ROTATING, "NotRotating", Code::FailedPrecondition),
    (reason::NO_AUTHORITY, "NoAuthority", Code::FailedPrecondition),
    (reason::NOT_STARTED, "NotStarted", Code::FailedPrecondition),
    (reason::NOT_RUNNING, "NotRunning", Code::FailedPrecondition),
    (reason::NOT_ATTACHED, "NotAttached", Code::FailedPrecondition),
    (reason::NO_PREVIOUS, "NoPrevious", Code::FailedPrecondition),
    (reason::OTHER_POD, "OtherPod", Code::FailedPrecondition),
    (reason::NOT_MEASURED, "NotMeasured", Code::FailedPrecondition),
    (reason::PORT_REFUSED, "PortRefused", Code::FailedPrecondition),
    (reason::FOLLOWS_OTHER_BOOT, "FollowsOtherBoot", Code::FailedPrecondition),
    (reason::ROLL_CALL_UNANSWERED, "RollCallUnanswered", Code::FailedPrecondition),
    (reason::INCARNATION_SUPERSEDED, "IncarnationSuperseded", Code::FailedPrecondition),
    (reason::NAME_BELONGS_TO_OTHER_MACHINE, "NameBelongsToOtherMachine", Code::FailedPrecondition),
    (reason::NAME_IS_IN_USE, "NameIsInUse", Code::FailedPrecondition),
    (reason::NOT_OWNER, "NotOwner", Code::Unauthenticated),
    (reason::NO_TOKEN, "NoToken", Code::Unauthenticated),
    (reason::BAD_TOKEN, "BadToken", Code::Unauthenticated),
    (reason::OTHER_AUTHORITY, "OtherAuthority", Code::Unauthenticated),
    (reason::PLAIN_TEXT, "PlainText", Code::Unauthenticated),
    (reason::REVOKED, "Revoked", Code::Unauthenticated),
    (reason::EXPIRED, "Expired", Code::Unauthenticated),
    (reason::USED, "Used", Code::Unauthenticated),
    (reason::ROLE, "Role", Code::PermissionDenied),
    (reason::TOKEN_REFUSED, "TokenRefused", Code::PermissionDenied),
    (reason::OTHER_NAME, "OtherName", Code::PermissionDenied),
    (reason::OTHER_CLUSTER, "OtherCluster", Code::PermissionDenied),
    (reason::REMOVED, "Removed", Code::PermissionDenied),
    (reason::INTERNAL, "Internal", Code::Internal),
    (reason::EXEC_FAILED, "ExecFailed", Code::Internal),
    (reason::ATTACH_FAILED, "AttachFailed", Code::Internal),
    (reason::LOG_UNREADABLE, "LogUnreadable", Code::Internal),
    (reason::UNKNOWN_CALL, "UnknownCall", Code::Unimplemented),
    (reason::SIMULATED, "Simulated", Code::Unimplemented),
    (reason::UNKNOWN_TUNNEL, "UnknownTunnel", Code::Unimplemented),
];
