//! Watches the objects in the namespaces of a run, and the connection to the API server.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use console::error::CliError;
use futures_util::StreamExt as _;
use kube::core::WatchEvent;
use runner::now_ms;
use serde_json::Value;
use timeline::spans::Span;
use timeline::watch::{WatchLog, kind_of, resource_version};
use timeline::{ObjectKind, Snapshot, StoredKind};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::attempts::Attempts;
use crate::lock;
use crate::requests::{Api, Collection, Error, WATCH_SECONDS, meta};

/// The label of Holdfast's own objects that are no part of the run: its records and its helper pods.
pub(crate) const INTERNAL_LABEL: &str = "holdfast.dev/internal";
/// The built-in kinds that are watched in each namespace.
const KINDS: [ObjectKind; 18] = {
    use ObjectKind::*;
    use StoredKind::{Endpoints, Event, HorizontalPodAutoscaler, Lease, LimitRange, NetworkPolicy, ResourceQuota};
    [
        Pod,
        StatefulSet,
        Deployment,
        ReplicaSet,
        DaemonSet,
        Job,
        CronJob,
        Service,
        ConfigMap,
        Secret,
        PersistentVolumeClaim,
        Stored(Endpoints),
        Stored(Event),
        Stored(HorizontalPodAutoscaler),
        Stored(Lease),
        Stored(LimitRange),
        Stored(NetworkPolicy),
        Stored(ResourceQuota),
    ]
};
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const PING_EVERY: Duration = Duration::from_millis(500);
const PING_WITHIN: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) log: WatchLog,
    pub(crate) attempts: Attempts,
    /// The periods in which the API server was unreachable, or a tunnel through it was broken.
    pub(crate) disconnections: Vec<Span>,
    pub(crate) is_disconnected: bool,
    /// Whether an image has `sh`.
    pub(crate) shells: BTreeMap<String, bool>,
    watched: BTreeSet<Collection>,
    /// Why the run cannot go on, such as an object that could not be read.
    pub(crate) failure: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Observer {
    pub(crate) api: Api,
    pub(crate) seen: Mutex<Seen>,
    /// Restarts the watches, whose connections may have died in silence.
    reconnected: Notify,
    tasks: Mutex<JoinSet<()>>,
}

fn kind_in(collection: &Collection) -> Option<ObjectKind> {
    kind_of(&collection.kind, collection.definition().as_deref())
}

fn not_internal() -> String {
    format!("!{INTERNAL_LABEL}")
}

impl Observer {
    pub(crate) fn start(api: Api) -> Arc<Self> {
        let observer =
            Arc::new(Self { api, seen: Mutex::default(), reconnected: Notify::new(), tasks: Mutex::default() });
        observer.spawn(Arc::clone(&observer).ping());
        observer
    }

    /// Runs a task until the observer is stopped.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        lock(&self.tasks).spawn(task);
    }

    pub(crate) async fn stop(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.tasks));
        tasks.shutdown().await;
    }

    pub(crate) fn snapshot(&self) -> Result<Snapshot, CliError> {
        let seen = lock(&self.seen);
        seen.failure.as_ref().map_or_else(|| Ok(seen.log.snapshot()), |failure| Err(CliError::refused(failure)))
    }

    /// The watched collection with the objects of a kind in a namespace.
    pub(crate) fn collection(&self, kind: ObjectKind, namespace: &str) -> Result<Collection, CliError> {
        let seen = lock(&self.seen);
        let found = seen.watched.iter().find(|one| one.namespace == namespace && kind_in(one) == Some(kind));
        found
            .cloned()
            .ok_or_else(|| CliError::refused(format!("the run has no {} in the namespace {namespace}", kind.word())))
    }

    pub(crate) async fn watch_namespace(self: &Arc<Self>, namespace: &str) -> Result<(), Error> {
        for kind in KINDS {
            let collection = Collection::of(kind, namespace);
            self.refresh(&collection).await?;
            self.watch(collection);
        }
        Ok(())
    }

    /// Starts to watch a collection. Its definition may not exist yet.
    pub(crate) fn watch(self: &Arc<Self>, collection: Collection) {
        let mut seen = lock(&self.seen);
        let is_same = |one: &Collection| one.namespace == collection.namespace && kind_in(one) == kind_in(&collection);
        if !seen.watched.iter().any(is_same) {
            seen.watched.insert(collection.clone());
            self.spawn(Arc::clone(self).follow(collection));
        }
    }

    /// Lists all collections, so that the next snapshot has every change that has been made so far.
    pub(crate) async fn refresh_all(&self) -> Result<(), Error> {
        let watched = lock(&self.seen).watched.clone();
        for collection in &watched {
            match self.refresh(collection).await {
                Err(error) if !error.has_code(404) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Lists a collection, and returns the resource version of the list.
    pub(crate) async fn refresh(&self, collection: &Collection) -> Result<String, Error> {
        let (objects, version) = self.api.list_at(collection, &not_internal()).await?;
        let uids: BTreeSet<&str> = objects.iter().map(|object| meta(object, "uid")).collect();
        let is_gone = |object: &&Value| {
            meta(object, "namespace") == collection.namespace
                && !uids.contains(meta(object, "uid"))
                && resource_version(object) <= version.parse().ok()
        };
        let gone: Vec<Value> = {
            let seen = lock(&self.seen);
            let known = kind_in(collection).into_iter().flat_map(|kind| seen.log.present(kind));
            known.map(|version| &version.json).filter(is_gone).cloned().collect()
        };
        gone.into_iter().for_each(|object| self.add(collection, object, true));
        objects.into_iter().for_each(|object| self.add(collection, object, false));
        Ok(version)
    }

    fn add(&self, collection: &Collection, object: Value, is_deleted: bool) {
        let (seen, at_ms) = (&mut *lock(&self.seen), now_ms());
        let kind = kind_in(collection).expect("invariant: only built-in and custom kinds are watched");
        match seen.log.add(at_ms, kind, object, is_deleted) {
            Ok(changes) => {
                let pods = changes.iter().filter_map(|(version, is_deleted)| Some((version.pod()?, *is_deleted)));
                pods.for_each(|(pod, is_deleted)| seen.attempts.update(&pod, is_deleted, at_ms));
            }
            Err(error) => drop(seen.failure.get_or_insert(format!("{error:#}"))),
        }
    }

    async fn follow(self: Arc<Self>, collection: Collection) {
        let mut version = None;
        loop {
            let limit = Duration::from_secs((WATCH_SECONDS + 10).into());
            let ended = tokio::select! {
                ended = tokio::time::timeout(limit, self.watch_once(&collection, &mut version)) => ended,
                () = self.reconnected.notified() => continue,
            };
            match ended {
                Ok(Err(error)) if error.has_code(410) => version = None,
                Ok(Err(error)) if error.has_code(403) => {
                    lock(&self.seen).failure.get_or_insert(error.to_string());
                    return;
                }
                // A definition may be missing so far, and `ping` records a lost connection.
                Ok(Err(_)) => tokio::time::sleep(RETRY_PAUSE).await,
                Ok(Ok(())) | Err(_) => {}
            }
        }
    }

    /// Watches from `version`, or from a new list, and keeps `version` up to date.
    async fn watch_once(&self, collection: &Collection, version: &mut Option<String>) -> Result<(), Error> {
        let version = match version {
            Some(version) => version,
            None => version.insert(self.refresh(collection).await?),
        };
        let mut events = Box::pin(self.api.watch(collection, &not_internal(), version).await?);
        while let Some(event) = events.next().await {
            let (object, is_deleted) = match event? {
                WatchEvent::Added(object) | WatchEvent::Modified(object) => (object, false),
                WatchEvent::Deleted(object) => (object, true),
                WatchEvent::Bookmark(bookmark) => {
                    *version = bookmark.metadata.resource_version;
                    continue;
                }
                WatchEvent::Error(status) => return Err(Error::Status { code: status.code, message: status.message }),
            };
            meta(&object, "resourceVersion").clone_into(version);
            self.add(collection, object, is_deleted);
        }
        Ok(())
    }

    /// Records that Holdfast could not reach the cluster from this time until now.
    pub(crate) fn note_disconnection(&self, since_ms: u64) {
        let spans = &mut lock(&self.seen).disconnections;
        let overlapping = spans.extract_if(.., |span| since_ms <= span.end);
        let since_ms = overlapping.map(|span| span.start).fold(since_ms, u64::min);
        spans.push(since_ms..now_ms());
    }

    async fn ping(self: Arc<Self>) {
        let mut answered_ms = now_ms();
        loop {
            let answer = tokio::time::timeout(PING_WITHIN, self.api.0.list_core_api_versions()).await;
            let has_failed = !matches!(answer, Ok(Ok(_)));
            let had_failed = std::mem::replace(&mut lock(&self.seen).is_disconnected, has_failed);
            if has_failed || had_failed {
                self.note_disconnection(answered_ms);
            }
            if !has_failed {
                answered_ms = now_ms();
            }
            if had_failed && !has_failed {
                self.reconnected.notify_waiters();
            }
            tokio::time::sleep(PING_EVERY).await;
        }
    }
}
