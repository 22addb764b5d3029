//! The objects of a state, as the Kubernetes API shows them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use api::convert::{record_to_wire, rollout_of};
use api::manifest::Object;
use api::selector::Selector;
use domain::id::Key;
use domain::notice::PodNotice;
use domain::record::{self, Record, StoreExt as _};
use domain::{ObjectKind, State, StoredKind};
use resources::{Definitions, Form, Item, Resource, View};
use serde_json::Value;
use timeline::{Explanation, ObjectStore, Snapshot};

use crate::causes;

/// Renders objects as the Kubernetes API does. It caches the definitions of one cluster.
#[derive(Debug, Default)]
pub struct Renderer(Definitions);

impl Renderer {
    /// The kind that a word of a command line names, such as `deploy` or `stores.example.com`.
    pub fn kind_named(&self, state: &State, word: &str) -> Option<Arc<Resource>> {
        let word = word.to_ascii_lowercase();
        let is_named = |resource: &Arc<Resource>| {
            let row = &resource.row;
            let version = row.api_version.rsplit('/').next().unwrap_or_default();
            let is_meant = |name: &String| {
                *name == word || row.qualify(name) == word || row.qualify(&format!("{name}.{version}")) == word
            };
            row.names().iter().any(is_meant)
        };
        self.0.all(state).into_iter().find(is_named)
    }

    /// The objects of a state. Each is rendered only when it is read.
    pub fn snapshot(self: &Arc<Self>, state: impl Into<Arc<State>>) -> Snapshot {
        Arc::new(StateObjects { state: state.into(), renderer: Arc::clone(self) })
    }

    /// An object of a resource.
    pub fn render(state: &State, resource: &Arc<Resource>, record: Record) -> Value {
        let item = Item::Record(record);
        View::new(resource, Form::Object, &state.cluster).single(&item, item.version(), state.at_ms)
    }

    /// The resource in which the objects of a kind are written.
    pub fn resource_of(&self, state: &State, kind: ObjectKind) -> Option<Arc<Resource>> {
        let is_of_kind = |resource: &Arc<Resource>| resource.kind == Some(kind);
        // The definitions of an operator may have a megabyte, so they are parsed only if they are needed.
        Resource::all()
            .iter()
            .find(|one| is_of_kind(one))
            .cloned()
            .or_else(|| self.all(state).into_iter().find(is_of_kind))
    }

    pub fn all(&self, state: &State) -> Vec<Arc<Resource>> {
        self.0.all(state)
    }

    /// The object with this key, if it exists.
    pub fn object(&self, state: &State, kind: ObjectKind, key: &Key) -> Option<Value> {
        let resource = self.resource_of(state, kind)?;
        Some(Self::render(state, &resource, resource.row.store.find(state, key)?))
    }
}

/// The state behind a snapshot, for questions that only Holdfast can answer. `None` for any other cluster.
pub fn state_of(snapshot: &Snapshot) -> Option<Arc<State>> {
    Some(Arc::clone(&(&**snapshot as &dyn std::any::Any).downcast_ref::<StateObjects>()?.state))
}

#[derive(Debug)]
struct StateObjects {
    state: Arc<State>,
    renderer: Arc<Renderer>,
}

impl StateObjects {
    /// A written object hides a derived one of its name.
    fn record(&self, kind: ObjectKind, key: &Key) -> Option<Record> {
        self.renderer.resource_of(&self.state, kind)?.find_record(&self.state, key)
    }
}

impl ObjectStore for StateObjects {
    fn kinds(&self) -> Vec<ObjectKind> {
        self.state.kinds().collect()
    }

    fn kind_named(&self, word: &str) -> Option<ObjectKind> {
        self.renderer.kind_named(&self.state, word)?.kind
    }

    fn select(&self, kind: ObjectKind, namespace: Option<&str>, selector: &Selector) -> Vec<Key> {
        let Some(resource) = self.renderer.resource_of(&self.state, kind) else { return Vec::new() };
        let first = Key::new(namespace.unwrap_or_default(), "");
        let mut keys = BTreeSet::new();
        for store in resource.derived.into_iter().chain([resource.row.store]) {
            let all = store.by_key(&self.state, &first);
            let all = all.take_while(|record| namespace.is_none() || record.key.namespace == first.namespace);
            keys.extend(all.filter(|record| selector.selects(record.labels())).map(|record| record.key));
        }
        keys.into_iter()
            .filter(|key| resource.derived.is_none() || resource.find_record(&self.state, key).is_some())
            .collect()
    }

    fn uid(&self, kind: ObjectKind, key: &Key) -> Option<u64> {
        Some(self.record(kind, key)?.meta().uid.0)
    }

    fn json(&self, kind: ObjectKind, key: &Key) -> Option<Value> {
        let resource = self.renderer.resource_of(&self.state, kind)?;
        Some(Renderer::render(&self.state, &resource, resource.find_record(&self.state, key)?))
    }

    fn typed(&self, kind: ObjectKind, key: &Key) -> Option<Object> {
        let record = self.record(kind, key)?;
        let has_message = match &record.value {
            record::Value::Stored(kind, _) => *kind == StoredKind::Endpoints,
            other => !matches!(other, record::Value::Namespace(_) | record::Value::Workload(..)),
        };
        has_message.then(|| record_to_wire(&self.state, &record))
    }

    fn is_set_rolled_out(&self, key: &Key) -> bool {
        self.state.sets.get(key).is_some_and(|set| rollout_of(&self.state, key, set).done)
    }

    fn is_pod_stopping(&self, key: &Key) -> bool {
        self.state.pods.get(key).is_some_and(|pod| pod.deletion.is_some() && pod.end.is_none())
    }

    fn is_derived(&self, kind: ObjectKind, key: &Key) -> bool {
        let resource = self.renderer.resource_of(&self.state, kind);
        resource.is_some_and(|one| one.derived.is_some() && one.row.store.find(&self.state, key).is_none())
    }

    fn why(&self, kind: ObjectKind, key: &Key) -> Option<Explanation> {
        // Such objects wait for nothing, until they are deleted.
        let is_passive =
            matches!(kind, ObjectKind::Stored(_) | ObjectKind::ConfigMap | ObjectKind::Secret | ObjectKind::Service);
        if is_passive && !self.state.is_deleting(kind, key) {
            return None;
        }
        let why = domain::explain(&self.state, kind, key)?;
        Some(Explanation { sentence: why.sentence, reason: why.reason.word() })
    }

    fn refused_pods(&self) -> Vec<String> {
        causes::refused_pods(&self.state).collect()
    }

    fn why_waiting(&self) -> Vec<String> {
        causes::why_waiting(&self.state).collect()
    }

    fn rules_against_pods(&self) -> Vec<String> {
        causes::of_absent_pods(&self.state)
    }

    fn covered_mounts(&self, pod: &Key, container: &str) -> Vec<PathBuf> {
        let notices = self.state.pods.get(pod).into_iter().flat_map(|pod| pod.notices.iter());
        let covered = notices.filter_map(|notice| match notice {
            PodNotice::VolumeCovered { container: own, path } if own.as_str() == container => {
                Some(path.as_str().into())
            }
            _ => None,
        });
        covered.collect()
    }
}
