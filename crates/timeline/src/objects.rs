//! The objects of a cluster at one moment.

use std::any::Any;
use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

use api::manifest::Object;
use api::selector::Selector;
use api::v1;
use serde_json::Value;

use crate::{Key, ObjectKind, Pod};

/// The objects of a cluster at one moment. It is cheap to clone.
pub type Snapshot = Arc<dyn ObjectStore>;

/// The reason for the state of an object, as `holdfast why` gives it.
#[derive(Clone, Debug)]
pub struct Explanation {
    pub sentence: String,
    /// A short code for the reason. Unlike the sentence, it is the same in each run.
    pub reason: &'static str,
}

/// Reads objects as a Kubernetes API serves them.
///
/// The methods with a default return the scheduler's explanations. Only Holdfast implements them, and no conclusion depends on them.
pub trait ObjectStore: Any + Debug + Send + Sync {
    /// Returns the built-in kinds and the custom ones.
    fn kinds(&self) -> Vec<ObjectKind>;

    /// Resolves a command-line name, such as `deploy` or `stores.example.com`, to a kind.
    fn kind_named(&self, word: &str) -> Option<ObjectKind>;

    /// Returns the sorted keys of the matching objects. If `namespace` is `None`, all namespaces are searched.
    fn select(&self, kind: ObjectKind, namespace: Option<&str>, selector: &Selector) -> Vec<Key>;

    /// Returns a number that distinguishes the object from other objects that have had the same name.
    fn uid(&self, kind: ObjectKind, key: &Key) -> Option<u64>;

    fn json(&self, kind: ObjectKind, key: &Key) -> Option<Value>;

    /// Returns the typed object, or `None` if it does not exist or its kind has no Rust type.
    fn typed(&self, kind: ObjectKind, key: &Key) -> Option<Object>;

    /// Returns whether the StatefulSet's rollout is complete, as `rollout status` defines it.
    fn is_set_rolled_out(&self, key: &Key) -> bool;

    /// Returns whether a pod is deleted, and its node has yet to stop it. A finalizer may keep the pod after that.
    fn is_pod_stopping(&self, key: &Key) -> bool;

    /// Returns whether the control plane computes the object from others, as it does the Endpoints of a Service.
    fn is_derived(&self, kind: ObjectKind, key: &Key) -> bool;

    fn why(&self, _kind: ObjectKind, _key: &Key) -> Option<Explanation> {
        None
    }

    /// Returns a sentence for each workload whose next pod is refused by admission.
    fn refused_pods(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns a sentence for each refused pod, each pod that is not ready, and each Job between its attempts.
    fn why_waiting(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns a sentence for each rule of Kubernetes that keeps a pod from becoming ready.
    fn rules_against_pods(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the directories in which a `VOLUME` of a container's image hides a mount.
    fn covered_mounts(&self, _pod: &Key, _container: &str) -> Vec<PathBuf> {
        Vec::new()
    }
}

impl dyn ObjectStore {
    pub fn keys(&self, kind: ObjectKind) -> Vec<Key> {
        self.select(kind, None, &Selector::default())
    }

    /// Returns all objects of the kinds that `is_wanted` accepts.
    pub fn all_json(&self, is_wanted: impl Fn(ObjectKind) -> bool) -> Vec<Value> {
        let kinds = self.kinds().into_iter().filter(|kind| is_wanted(*kind));
        kinds.flat_map(|kind| self.keys(kind).into_iter().filter_map(move |key| self.json(kind, &key))).collect()
    }

    pub fn pod(&self, key: &Key) -> Option<Pod> {
        let Object::Pod(pod) = self.typed(ObjectKind::Pod, key)? else { return None };
        Some(Pod::new(self.uid(ObjectKind::Pod, key)?, *pod))
    }

    pub fn pods(&self) -> Vec<Pod> {
        self.keys(ObjectKind::Pod).iter().filter_map(|key| self.pod(key)).collect()
    }

    /// Returns the pods of a namespace that match a selector, without those that have finished.
    pub fn select_pods(&self, namespace: &str, selector: &Selector) -> Vec<Pod> {
        let keys = self.select(ObjectKind::Pod, Some(namespace), selector);
        keys.iter().filter_map(|key| self.pod(key)).filter(|pod| !pod.has_finished()).collect()
    }

    pub fn stateful_set(&self, key: &Key) -> Option<v1::StatefulSet> {
        let Object::StatefulSet(set) = self.typed(ObjectKind::StatefulSet, key)? else { return None };
        Some(*set)
    }
}

/// A list of typed objects, each with its uid.
#[derive(Clone, Debug, Default)]
pub struct ObjectList(pub Vec<(u64, Object)>);

impl ObjectList {
    fn of_kind(&self, kind: ObjectKind) -> impl Iterator<Item = (Key, &(u64, Object))> {
        let own = self.0.iter().filter(move |(_, object)| object.resource().kind == kind.as_str());
        own.map(|entry| (Key::new(entry.1.namespace(), entry.1.name()), entry))
    }

    fn find(&self, kind: ObjectKind, key: &Key) -> Option<&(u64, Object)> {
        self.of_kind(kind).find(|(own, _)| own == key).map(|(_, entry)| entry)
    }
}

impl ObjectStore for ObjectList {
    fn kinds(&self) -> Vec<ObjectKind> {
        ObjectKind::ALL.to_vec()
    }

    fn kind_named(&self, word: &str) -> Option<ObjectKind> {
        self.kinds().into_iter().find(|kind| kind.word() == word)
    }

    fn select(&self, kind: ObjectKind, namespace: Option<&str>, selector: &Selector) -> Vec<Key> {
        let is_selected = |object: &Object| {
            namespace.is_none_or(|wanted| wanted == object.namespace())
                && selector.selects_pairs(object.metadata().iter().flat_map(|metadata| &metadata.labels))
        };
        let mut keys: Vec<Key> =
            self.of_kind(kind).filter(|(_, (_, object))| is_selected(object)).map(|(key, _)| key).collect();
        keys.sort();
        keys
    }

    fn uid(&self, kind: ObjectKind, key: &Key) -> Option<u64> {
        Some(self.find(kind, key)?.0)
    }

    fn json(&self, kind: ObjectKind, key: &Key) -> Option<Value> {
        serde_json::to_value(&self.find(kind, key)?.1).ok()
    }

    fn typed(&self, kind: ObjectKind, key: &Key) -> Option<Object> {
        Some(self.find(kind, key)?.1.clone())
    }

    fn is_pod_stopping(&self, key: &Key) -> bool {
        let Some((uid, Object::Pod(pod))) = self.find(ObjectKind::Pod, key) else { return false };
        let pod = Pod::new(*uid, v1::Pod::clone(pod));
        pod.is_terminating() && !pod.has_terminal_phase()
    }

    fn is_derived(&self, _: ObjectKind, _: &Key) -> bool {
        false
    }

    fn is_set_rolled_out(&self, key: &Key) -> bool {
        let Some((_, Object::StatefulSet(set))) = self.find(ObjectKind::StatefulSet, key) else { return false };
        let replicas = set.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1);
        set.status
            .as_ref()
            .is_some_and(|status| [status.replicas, status.ready_replicas, status.updated_replicas] == [replicas; 3])
    }
}
