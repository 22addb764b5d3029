//! The objects of an installation, as the Kubernetes API shows them.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use scenario::model_load::CLIENTS_LABEL;
use serde_json::Value;
use timeline::{ObjectKind, Snapshot, StoredKind};

pub const POD: &str = "Pod";
pub const SET: &str = "StatefulSet";
pub const DEPLOYMENT: &str = "Deployment";
pub const SERVICE: &str = "Service";
pub const SECRET: &str = "Secret";
pub const CONFIG_MAP: &str = "ConfigMap";
pub const JOB: &str = "Job";
pub(crate) const LEASE: &str = "Lease";
/// The kinds that are kept, besides the custom ones.
const KINDS: [&str; 8] = [POD, SET, DEPLOYMENT, JOB, LEASE, SERVICE, SECRET, CONFIG_MAP];
/// The longest chain of owners that is followed, since owners may form a cycle.
const OWNERS_MAX: usize = 8;

#[derive(Debug, Default)]
pub struct Objects(Vec<Value>);

impl Objects {
    /// The objects of a snapshot, without the pods that are created for loads.
    pub fn new(snapshot: &Snapshot) -> Self {
        let mut all = snapshot.all_json(|kind| {
            KINDS.contains(&kind.as_str()) || matches!(kind, ObjectKind::Stored(StoredKind::Custom(_)))
        });
        all.retain(|object| object["metadata"]["labels"][CLIENTS_LABEL].is_null());
        Self(all)
    }

    /// Reads a list of objects that a test has written.
    pub fn of_yaml(text: &str) -> Self {
        Self(serde_saphyr::from_str(text).expect("invariant: a test has valid YAML"))
    }

    pub fn all(&self, kind: &str) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(move |object| object["kind"] == kind && !is_custom(object))
    }

    pub fn find(&self, kind: &str, in_namespace: &str, named: &str) -> Option<&Value> {
        self.all(kind).find(|object| namespace(object) == in_namespace && name(object) == named)
    }

    pub fn with_uid(&self, uid: &str) -> Option<&Value> {
        self.0.iter().find(|object| object["metadata"]["uid"] == uid)
    }

    /// The pods that are restarted for ever, unlike those of Jobs.
    pub fn lasting_pods(&self) -> impl Iterator<Item = &Value> {
        self.all(POD).filter(|pod| matches!(text(&pod["spec"]["restartPolicy"]), "" | "Always"))
    }

    pub fn workloads(&self) -> impl Iterator<Item = &Value> {
        self.all(SET).chain(self.all(DEPLOYMENT))
    }

    /// The set or the Deployment of a pod.
    pub fn workload_of(&self, pod: &Value) -> Option<&Value> {
        let owner = &pod["metadata"]["ownerReferences"][0];
        match text(&owner["kind"]) {
            SET => self.find(SET, namespace(pod), text(&owner["name"])),
            "ReplicaSet" => self.find(DEPLOYMENT, namespace(pod), text(&owner["name"]).rsplit_once('-')?.0),
            _ => None,
        }
    }

    pub fn custom(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(|object| is_custom(object))
    }

    /// Whether there is a custom object.
    pub fn has_operator(&self) -> bool {
        self.custom().next().is_some()
    }

    /// The topmost custom object among the owners of a pod and of its workload.
    pub fn top_owner<'a>(&'a self, pod: &'a Value) -> Option<&'a Value> {
        let owner = |object: &&Value| {
            let mut owners = items(&object["metadata"]["ownerReferences"]).iter();
            owners.find_map(|owner| self.with_uid(text(&owner["uid"])))
        };
        let chain = std::iter::successors(Some(self.workload_of(pod).unwrap_or(pod)), owner);
        chain.take(OWNERS_MAX).filter(|object| is_custom(object)).last()
    }

    /// The text values of a Secret or a ConfigMap. Empty if it does not exist.
    pub fn data(&self, kind: &str, in_namespace: &str, named: &str) -> BTreeMap<String, String> {
        let decode = |value: &str| match kind {
            SECRET => String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok(),
            _ => Some(value.to_owned()),
        };
        let pairs = self.find(kind, in_namespace, named).map(|object| pairs(&object["data"])).unwrap_or_default();
        pairs.into_iter().filter_map(|(key, value)| Some((key.to_owned(), decode(value)?))).collect()
    }
}

fn is_custom(object: &Value) -> bool {
    text(&object["apiVersion"]).contains('.') && object["apiVersion"] != "coordination.k8s.io/v1"
}

/// The value of a condition, if the object has it.
pub fn condition(object: &Value, kind: &str) -> Option<bool> {
    let found = items(&object["status"]["conditions"]).iter().find(|one| one["type"] == kind)?;
    Some(found["status"] == "True")
}

pub fn is_ready(pod: &Value) -> bool {
    condition(pod, "Ready") == Some(true)
}

/// The text of a string. Empty for any other value.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items of a list. Empty for any other value.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The fields of a map of strings.
pub fn pairs(value: &Value) -> BTreeMap<&str, &str> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), text(value))).collect()
}

pub fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub fn namespace(object: &Value) -> &str {
    text(&object["metadata"]["namespace"])
}

/// Whether a pod's revision differs from the update revision of its StatefulSet.
pub fn has_old_revision(pod: &Value, set: &Value) -> bool {
    set["kind"] == SET && pod["metadata"]["labels"]["controller-revision-hash"] != set["status"]["updateRevision"]
}

/// A workload as command lines name it.
pub fn workload_name(workload: &Value) -> String {
    format!("{}/{}", if workload["kind"] == SET { "sts" } else { "deployment" }, name(workload))
}
