//! The objects that a watch has seen, at one moment.

use std::sync::Arc;

use api::manifest::Object;
use api::selector::Selector;
use imbl::OrdMap;
use serde_json::Value;

use super::Version;
use crate::{Key, ObjectKind, ObjectStore, Pod, StoredKind};

/// The messages with which admission refuses a pod until somebody changes the namespace.
const LASTING_REFUSALS: [&str; 3] = ["violates PodSecurity", "exceeded quota", "failed quota"];

#[derive(Clone, Debug, Default)]
pub(super) struct WatchedObjects(pub(super) OrdMap<(ObjectKind, Key), Arc<Version>>);

impl WatchedObjects {
    pub(super) fn get(&self, kind: ObjectKind, key: &Key) -> Option<&Arc<Version>> {
        self.0.get(&(kind, key.clone()))
    }

    pub(super) fn of_kind(&self, kind: ObjectKind) -> impl Iterator<Item = &Arc<Version>> {
        self.0.range((kind, Key::new("", ""))..).map(|(_, version)| version).take_while(move |one| one.kind == kind)
    }

    /// The message of the latest warning about an object.
    fn last_warning(&self, object: &Value) -> Option<&str> {
        let events = self.of_kind(ObjectKind::Stored(StoredKind::Event)).map(|event| &event.json);
        let own =
            events.filter(|one| one["type"] == "Warning" && one["involvedObject"]["uid"] == object["metadata"]["uid"]);
        own.max_by_key(|event| super::resource_version(event))?["message"].as_str()
    }

    /// The workloads that lack pods, each with its latest warning.
    fn warnings_of_workloads(&self) -> impl Iterator<Item = String> {
        let workloads =
            [ObjectKind::StatefulSet, ObjectKind::ReplicaSet].into_iter().flat_map(|kind| self.of_kind(kind));
        workloads.filter_map(|one| {
            let [wanted, present] = ["spec", "status"].map(|part| one.json[part]["replicas"].as_u64().unwrap_or(0));
            let warning = self.last_warning(&one.json).filter(|_| present < wanted)?;
            Some(format!("{} {} lacks a pod: {warning}", one.kind.word(), one.key.name))
        })
    }
}

impl ObjectStore for WatchedObjects {
    fn kinds(&self) -> Vec<ObjectKind> {
        let custom = self.0.keys().map(|(kind, _)| *kind).filter(|kind| !ObjectKind::ALL.contains(kind));
        let mut kinds: Vec<_> = ObjectKind::ALL.iter().copied().chain(custom).collect();
        kinds.dedup();
        kinds
    }

    fn kind_named(&self, word: &str) -> Option<ObjectKind> {
        let word = word.to_ascii_lowercase();
        self.kinds().into_iter().find(|kind| match kind {
            ObjectKind::Stored(StoredKind::Custom(custom)) => {
                word == custom.word() || word == custom.definition().name.as_str()
            }
            _ => super::resource_of(*kind).is_some_and(|row| row.names().contains(&word)),
        })
    }

    fn select(&self, kind: ObjectKind, namespace: Option<&str>, selector: &Selector) -> Vec<Key> {
        let is_selected = |one: &&Arc<Version>| {
            namespace.is_none_or(|wanted| wanted == one.key.namespace.as_str()) && selector.selects_pairs(&one.labels)
        };
        self.of_kind(kind).filter(is_selected).map(|one| one.key.clone()).collect()
    }

    fn uid(&self, kind: ObjectKind, key: &Key) -> Option<u64> {
        Some(self.get(kind, key)?.uid)
    }

    fn json(&self, kind: ObjectKind, key: &Key) -> Option<Value> {
        Some(self.get(kind, key)?.json.clone())
    }

    fn typed(&self, kind: ObjectKind, key: &Key) -> Option<Object> {
        self.get(kind, key)?.typed.clone()
    }

    fn is_set_rolled_out(&self, key: &Key) -> bool {
        let Some(set) = self.get(ObjectKind::StatefulSet, key) else { return false };
        let number = |pointer| set.json.pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
        let replicas = number("/spec/replicas");
        let is_updated = set.json["spec"]["updateStrategy"]["type"] == "OnDelete"
            || number("/status/updatedReplicas") + number("/spec/updateStrategy/rollingUpdate/partition") >= replicas;
        number("/status/observedGeneration") >= number("/metadata/generation")
            && [number("/status/replicas"), number("/status/readyReplicas")] == [replicas; 2]
            && is_updated
    }

    fn is_pod_stopping(&self, key: &Key) -> bool {
        let pod = self.get(ObjectKind::Pod, key).and_then(|version| version.pod());
        pod.is_some_and(|pod| pod.is_terminating() && !pod.has_terminal_phase())
    }

    fn is_derived(&self, kind: ObjectKind, key: &Key) -> bool {
        let service = self.get(ObjectKind::Service, key).filter(|_| kind == ObjectKind::Stored(StoredKind::Endpoints));
        service.is_some_and(|service| service.json["spec"]["selector"].is_object())
    }

    fn refused_pods(&self) -> Vec<String> {
        self.warnings_of_workloads().filter(|line| LASTING_REFUSALS.iter().any(|part| line.contains(part))).collect()
    }

    fn why_waiting(&self) -> Vec<String> {
        let explain = |version: &Arc<Version>| {
            let Some(Object::Pod(typed)) = &version.typed else { return None };
            let pod = Pod::new(version.uid, *typed.clone());
            let warning = self.last_warning(&version.json).map(|text| format!(": {}", text.trim())).unwrap_or_default();
            let status = api::status_column::pod_status(typed);
            (!pod.is_ready() && !pod.has_finished())
                .then(|| format!("pod {} is not ready ({status}){warning}", pod.name()))
        };
        self.warnings_of_workloads().chain(self.of_kind(ObjectKind::Pod).filter_map(explain)).collect()
    }
}
