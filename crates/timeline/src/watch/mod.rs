//! A [`ClusterLog`] that is filled from the watches of a Kubernetes API.

mod objects;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::io::{self, BufRead as _, Write as _};
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use api::kinds::{ApiResource, Kinds, untyped};
use api::manifest::Object;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use domain_types::custom_kind::CustomKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::objects::WatchedObjects;
use crate::decoding::{Lenient, decode};
use crate::facts::Process;
use crate::log::{Change, ChangeFilter, ClusterLog, ConfigVersion, Deletion, Killer, ProcessEnd, Transition};
use crate::{Key, ObjectKind, Pod, Snapshot, StoredKind};

/// The file of a kept run, with one [`Line`] for each change.
const FILE: &str = "objects.jsonl";
/// The fields of a pod's spec that [`Pod`] reads, although its type does not model them.
const KEPT_FIELDS: [&str; 2] = ["serviceAccountName", "subdomain"];
const KILLED_CODE: i32 = 137;

/// One version of an object.
#[derive(Debug)]
pub struct Version {
    pub kind: ObjectKind,
    pub key: Key,
    /// A number that stands for its UID.
    pub uid: u64,
    pub json: Value,
    labels: BTreeMap<String, String>,
    typed: Option<Object>,
}

#[derive(Clone, Debug)]
struct Record {
    at_ms: u64,
    version: Arc<Version>,
    is_deleted: bool,
    after: WatchedObjects,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<V> {
    at_ms: u64,
    uid: u64,
    is_deleted: bool,
    /// The name of the CustomResourceDefinition of a custom object.
    definition: Option<String>,
    object: V,
}

/// The changes of the objects in some namespaces, with the times at which they arrived.
#[derive(Clone, Debug, Default)]
pub struct WatchLog {
    records: Vec<Record>,
    present: WatchedObjects,
    numbers: HashMap<String, u64>,
    deleted: HashSet<u64>,
    deletions: BTreeMap<u64, Deletion>,
}

/// The resource version of an object or a list. Those of one resource increase with each change.
pub fn resource_version(object: &Value) -> Option<u128> {
    object["metadata"]["resourceVersion"].as_str()?.parse().ok()
}

/// The resource of a built-in kind.
pub fn resource_of(kind: ObjectKind) -> Option<&'static ApiResource> {
    Kinds::built_in().iter().chain(untyped()).find(|row| row.kind == kind.as_str())
}

/// The kind of a namespaced object. `definition` names the CustomResourceDefinition of a custom one.
pub fn kind_of(kind: &str, definition: Option<&str>) -> Option<ObjectKind> {
    definition.map(|name| CustomKind::new(kind, name, true).into()).or_else(|| ObjectKind::from_name(kind))
}

impl Version {
    fn new(kind: ObjectKind, uid: u64, mut json: Value) -> anyhow::Result<Self> {
        json["metadata"].as_object_mut().context("an object has no metadata")?.remove("managedFields");
        let text = |field| json["metadata"][field].as_str().unwrap_or_default();
        let key = Key::new(text("namespace"), text("name"));
        let reading = || format!("reading the {kind} {key}");
        let has_type = kind != ObjectKind::Stored(StoredKind::Event);
        let typed = has_type.then(|| api::manifest::read_typed(kind.as_str(), Lenient(&json)));
        let mut typed = typed.transpose().with_context(reading)?.flatten();
        if let Some(Object::Pod(pod)) = &mut typed
            && let Some(spec) = &mut pod.spec
        {
            let kept =
                KEPT_FIELDS.iter().filter_map(|name| Some(((*name).to_owned(), json["spec"].get(name)?.to_string())));
            spec.kept_fields.extend(kept);
        }
        let labels = decode::<Option<_>>(&json["metadata"]["labels"]).with_context(reading)?.unwrap_or_default();
        Ok(Self { kind, key, uid, json, labels, typed })
    }

    pub fn pod(&self) -> Option<Pod> {
        let Some(Object::Pod(pod)) = &self.typed else { return None };
        Some(Pod::new(self.uid, *pod.clone()))
    }
}

impl WatchLog {
    /// Adds a version of an object, or its deletion. Lists and watches may overlap, so an outdated version is ignored.
    /// Returns the changes that were added, each with whether it is a deletion.
    pub fn add(
        &mut self,
        at_ms: u64,
        kind: ObjectKind,
        object: Value,
        is_deleted: bool,
    ) -> anyhow::Result<Vec<(Arc<Version>, bool)>> {
        let next = self.numbers.len() as u64 + 1;
        let uid =
            *self.numbers.entry(object["metadata"]["uid"].as_str().unwrap_or_default().to_owned()).or_insert(next);
        let version = Arc::new(Version::new(kind, uid, object)?);
        let known = self.present.get(kind, &version.key).cloned();
        let is_old = |known: &Arc<Version>| {
            resource_version(&version.json) <= resource_version(&known.json) && !(is_deleted && known.uid == uid)
        };
        if self.deleted.contains(&uid) || known.as_ref().is_some_and(is_old) {
            return Ok(Vec::new());
        }
        let replaced = known.filter(|known| known.uid != uid).map(|known| (known, true));
        let changes: Vec<_> = replaced.into_iter().chain([(version, is_deleted)]).collect();
        changes.iter().for_each(|(version, is_deleted)| self.push(at_ms, Arc::clone(version), *is_deleted));
        Ok(changes)
    }

    fn push(&mut self, at_ms: u64, version: Arc<Version>, is_deleted: bool) {
        let place = (version.kind, version.key.clone());
        if is_deleted {
            self.present.0.remove(&place);
            self.deleted.insert(version.uid);
        } else {
            self.present.0.insert(place, Arc::clone(&version));
        }
        if version.kind == ObjectKind::Pod && (is_deleted || version.json["metadata"]["deletionTimestamp"].is_string())
        {
            let deletion = Deletion { pod: version.key.clone(), at_ms, cause: "its pod was deleted".to_owned() };
            self.deletions.entry(version.uid).or_insert(deletion);
        }
        self.records.push(Record { at_ms, version, is_deleted, after: self.present.clone() });
    }

    pub fn snapshot(&self) -> Snapshot {
        Arc::new(self.present.clone())
    }

    /// The present objects of a kind.
    pub fn present(&self, kind: ObjectKind) -> impl Iterator<Item = &Arc<Version>> {
        self.present.of_kind(kind)
    }

    /// The log from this time on. It begins with the objects of that time.
    pub fn since(&self, at_ms: u64) -> Self {
        let mut log = Self::default();
        self.at(at_ms).0.values().for_each(|version| log.push(0, Arc::clone(version), false));
        for record in self.records.iter().filter(|record| record.at_ms > at_ms) {
            log.push(record.at_ms, Arc::clone(&record.version), record.is_deleted);
        }
        log
    }

    fn at(&self, at_ms: u64) -> WatchedObjects {
        self.records.iter().rfind(|record| record.at_ms <= at_ms).map(|record| record.after.clone()).unwrap_or_default()
    }

    fn versions(&self, kind: ObjectKind) -> impl Iterator<Item = (u64, &Version)> {
        self.records.iter().map(|record| (record.at_ms, &*record.version)).filter(move |(_, one)| one.kind == kind)
    }

    /// Reads the log in the directory `data` of a kept run, or returns `None` if the run has another kind of log.
    pub(crate) fn read(data: &Path) -> anyhow::Result<Option<Self>> {
        let path = data.join(FILE);
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file.with_context(|| format!("reading {}", path.display()))?,
        };
        let mut log = Self::default();
        for (line, number) in io::BufReader::new(file).lines().zip(1..) {
            let read = || {
                let Line::<Value> { at_ms, uid, is_deleted, definition, object } = serde_json::from_str(&line?)?;
                let kind = kind_of(object["kind"].as_str().unwrap_or_default(), definition.as_deref());
                log.push(at_ms, Arc::new(Version::new(kind.context("unknown kind")?, uid, object)?), is_deleted);
                anyhow::Ok(())
            };
            read().with_context(|| format!("reading {}, line {number}", path.display()))?;
        }
        Ok(Some(log))
    }

    /// The probe for which the kubelet has killed a container at about the end of this process.
    fn failed_probe(&self, process: &Process, pod: &Pod) -> Option<Killer> {
        let until_ms = process.until_ms?;
        let events = self.versions(ObjectKind::Stored(StoredKind::Event));
        let mut own = events.filter(|(at_ms, event)| {
            (process.since_ms..=until_ms + 1_000).contains(at_ms)
                && event.json["involvedObject"]["uid"] == *pod.metadata.uid
        });
        own.find_map(|(_, event)| {
            let rest =
                event.json["message"].as_str()?.strip_prefix(&format!("Container {} failed ", process.container))?;
            let probes = [("liveness", Killer::LivenessProbe), ("startup", Killer::StartupProbe)];
            probes.into_iter().find_map(|(probe, killer)| rest.starts_with(probe).then_some(killer))
        })
    }
}

impl ClusterLog for WatchLog {
    fn objects_at(&self, at_ms: u64) -> Snapshot {
        Arc::new(self.at(at_ms))
    }

    fn transitions<'a>(&'a self, is_wanted: ChangeFilter<'a>) -> Box<dyn Iterator<Item = Transition> + 'a> {
        let change = |version: &Arc<Version>| Change::new(version.kind, version.key.clone());
        let mut last = self.at(0);
        let (before, after) = (Arc::new(WatchedObjects::default()), Arc::new(last.clone()));
        let first = Transition { at_ms: 0, before, after, changes: last.0.values().map(change).collect() };
        let later = self.records.iter().filter(|record| record.at_ms > 0).filter_map(move |record| {
            let before = Arc::new(std::mem::replace(&mut last, record.after.clone()));
            let changes = vec![Some(change(&record.version)).filter(&is_wanted)?];
            Some(Transition { at_ms: record.at_ms, before, after: Arc::new(last.clone()), changes })
        });
        Box::new(std::iter::once(first).chain(later))
    }

    fn deletions(&self) -> &BTreeMap<u64, Deletion> {
        &self.deletions
    }

    fn end_of(&self, process: &Process) -> ProcessEnd {
        let versions = self.versions(ObjectKind::Pod).filter(|(_, version)| version.uid == process.uid);
        let pods: Vec<Pod> = versions.filter_map(|(_, version)| version.pod()).collect();
        let statuses = pods.iter().flat_map(Pod::container_statuses).filter(|status| status.name == process.container);
        let exit = statuses.into_iter().find_map(|status| {
            let state = status.state.as_ref()?;
            let previous = || status.last_state.as_ref()?.terminated.as_ref();
            // The count rises when the next attempt starts.
            match status.restart_count.unsigned_abs().checked_sub(process.attempt?)? {
                0 if state.waiting.is_some() => previous(),
                0 => state.terminated.as_ref(),
                1 if state.waiting.is_none() => previous(),
                _ => None,
            }
        });
        let is_out_of_memory = exit.is_some_and(|exit| exit.reason == "OOMKilled");
        let exit_code = exit.map(|exit| exit.exit_code);
        ProcessEnd {
            killer: is_out_of_memory.then_some(Killer::Memory).or_else(|| self.failed_probe(process, pods.first()?)),
            was_killed_in_stop: exit_code == Some(KILLED_CODE)
                && self.deletions.get(&process.uid).is_some_and(|deletion| Some(deletion.at_ms) <= process.until_ms),
            exit_code,
            message: exit.map(|exit| exit.message.clone()).unwrap_or_default(),
            pod_message: String::new(),
        }
    }

    fn config_versions(&self, kind: ObjectKind) -> Vec<ConfigVersion> {
        let entries = |field: &Value, is_encoded: bool| {
            let entry = |(key, value): (&String, &Value)| {
                let text = value.as_str()?;
                Some((
                    key.clone(),
                    if is_encoded { BASE64_STANDARD.decode(text).ok()?.into() } else { text.as_bytes().into() },
                ))
            };
            field.as_object().into_iter().flatten().filter_map(entry).collect()
        };
        let config = |(_, Version { key, json, .. }): (u64, &Version)| ConfigVersion {
            key: key.clone(),
            secret_type: json["type"].as_str().unwrap_or_default().to_owned(),
            data: entries(&json["data"], kind == ObjectKind::Secret),
            binary_data: entries(&json["binaryData"], true),
        };
        self.versions(kind).map(config).collect()
    }

    fn failed_job(&self) -> Option<(u64, String)> {
        let mut jobs =
            self.versions(ObjectKind::Job).filter(|(_, job)| job.json["metadata"]["ownerReferences"].is_null());
        jobs.find_map(|(at_ms, job)| {
            let mut conditions = job.json["status"]["conditions"].as_array()?.iter();
            let failed = conditions.find(|one| one["type"] == "Failed" && one["status"] == "True")?;
            Some((
                at_ms,
                format!("job {} has failed: {}", job.key.name, failed["message"].as_str().unwrap_or_default()),
            ))
        })
    }

    fn write(&self, data: &Path) -> io::Result<Vec<u64>> {
        let mut file = io::BufWriter::new(File::create(data.join(FILE))?);
        for Record { at_ms, version, is_deleted, .. } in &self.records {
            let definition = match version.kind {
                ObjectKind::Stored(StoredKind::Custom(kind)) => Some(kind.definition().name.to_string()),
                _ => None,
            };
            let line =
                Line { at_ms: *at_ms, uid: version.uid, is_deleted: *is_deleted, definition, object: &version.json };
            serde_json::to_writer(&mut file, &line)?;
            file.write_all(b"\n")?;
        }
        file.flush().map(|()| Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(uid: &str, version: u64) -> Value {
        json!({"kind": "Pod", "metadata": {"namespace": "a", "name": "db", "uid": uid, "resourceVersion": version.to_string()}})
    }

    #[test]
    fn late_and_repeated_versions_are_ignored() {
        let mut log = WatchLog::default();
        for (uid, version, is_deleted, expected) in [
            ("old", 9, false, &[(1, false)][..]),
            ("old", 9, false, &[]),
            ("old", 8, false, &[]),
            // A list shows the successor before the watch reports the deletion.
            ("new", 12, false, &[(1, true), (2, false)]),
            ("old", 11, true, &[]),
            ("new", 12, true, &[(2, true)]),
            ("new", 12, false, &[]),
        ] {
            let changes = log.add(version, ObjectKind::Pod, pod(uid, version), is_deleted).unwrap();
            let changes: Vec<_> = changes.iter().map(|(version, is_deleted)| (version.uid, *is_deleted)).collect();
            assert_eq!(changes, expected, "{uid} at {version}");
        }
        assert!(log.snapshot().pods().is_empty());
    }

    #[test]
    fn pod_with_unknown_fields_is_read_and_a_wrong_type_is_an_error() {
        let mut object = pod("a", 1);
        object["metadata"]["future"] = 1.into();
        object["spec"] =
            json!({"serviceAccountName": "db", "containers": [{"name": "main", "future": {}, "args": null}]});
        let mut log = WatchLog::default();
        log.add(1, ObjectKind::Pod, object.clone(), false).unwrap();
        let [pod] = &log.snapshot().pods()[..] else { panic!("{log:?}") };
        assert_eq!((&*pod.spec.containers[0].name, &*pod.service_account()), ("main", "db"));
        object["spec"]["containers"] = 1.into();
        assert!(log.add(2, ObjectKind::Pod, object, false).is_err());
    }

    #[test]
    fn exit_belongs_to_the_attempt_that_has_ended() {
        let exited = |code| json!({"terminated": {"exitCode": code}});
        let mut log = WatchLog::default();
        for (version, count, state, last) in [
            (1, 1, json!({"running": {}}), exited(3)),
            (2, 1, json!({"waiting": {}}), exited(4)),
            (3, 2, exited(5), exited(4)),
        ] {
            let mut object = pod("a", version);
            object["status"] = json!({"containerStatuses": [{"name": "main", "restartCount": count, "state": state, "lastState": last}]});
            log.add(version, ObjectKind::Pod, object, false).unwrap();
        }
        let code = |attempt| {
            let (pod, node, container) = ("a/db".into(), String::new(), "main".into());
            log.end_of(&Process { pod, uid: 1, node, container, attempt: Some(attempt), since_ms: 0, until_ms: None })
                .exit_code
        };
        assert_eq!([0, 1, 2, 3].map(code), [Some(3), Some(4), Some(5), None]);
    }
}
