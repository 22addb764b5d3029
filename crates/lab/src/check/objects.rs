//! The objects of an installation, as the Kubernetes API shows them.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use domain::State;
use serde_json::Value;
use trace::objects::Renderer;

pub(super) const POD: &str = "Pod";
pub(super) const SET: &str = "StatefulSet";
pub(super) const DEPLOYMENT: &str = "Deployment";
pub(super) const SERVICE: &str = "Service";
pub(super) const SECRET: &str = "Secret";
pub(super) const CONFIG_MAP: &str = "ConfigMap";
const KINDS: [&str; 6] = [POD, SET, DEPLOYMENT, SERVICE, SECRET, CONFIG_MAP];

#[derive(Debug, Default)]
pub(super) struct Objects(Vec<Value>);

impl Objects {
    pub(super) fn of_state(state: &State) -> Self {
        let renderer = Renderer::default();
        let kinds = state.kinds().filter(|kind| KINDS.contains(&kind.as_str()));
        let keys = kinds.flat_map(|kind| state.keys(kind, None).map(move |key| (kind, key)));
        Self(keys.filter_map(|(kind, key)| renderer.object(state, kind, &key)).collect())
    }

    #[cfg(test)]
    pub(super) fn of_yaml(text: &str) -> Self {
        Self(serde_saphyr::from_str(text).unwrap())
    }

    pub(super) fn all(&self, kind: &str) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(move |object| object["kind"] == kind)
    }

    pub(super) fn find(&self, kind: &str, in_namespace: &str, named: &str) -> Option<&Value> {
        self.all(kind).find(|object| namespace(object) == in_namespace && name(object) == named)
    }

    /// The pods that are meant to run for good.
    pub(super) fn lasting_pods(&self) -> impl Iterator<Item = &Value> {
        self.all(POD).filter(|pod| matches!(text(&pod["spec"]["restartPolicy"]), "" | "Always"))
    }

    pub(super) fn workloads(&self) -> impl Iterator<Item = &Value> {
        self.all(SET).chain(self.all(DEPLOYMENT))
    }

    /// The set or the Deployment of a pod.
    pub(super) fn workload_of(&self, pod: &Value) -> Option<&Value> {
        let owner = &pod["metadata"]["ownerReferences"][0];
        match text(&owner["kind"]) {
            SET => self.find(SET, namespace(pod), text(&owner["name"])),
            "ReplicaSet" => self.find(DEPLOYMENT, namespace(pod), text(&owner["name"]).rsplit_once('-')?.0),
            _ => None,
        }
    }

    /// The values of a Secret or a ConfigMap that are text. It has none if it does not exist.
    pub(super) fn data(&self, kind: &str, in_namespace: &str, named: &str) -> BTreeMap<String, String> {
        let decode = |value: &str| match kind {
            SECRET => String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok(),
            _ => Some(value.to_owned()),
        };
        let pairs = self.find(kind, in_namespace, named).map(|object| pairs(&object["data"])).unwrap_or_default();
        pairs.into_iter().filter_map(|(key, value)| Some((key.to_owned(), decode(value)?))).collect()
    }
}

/// Empty unless it is a string.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Empty unless it is a list.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The fields of a map of strings.
pub(super) fn pairs(value: &Value) -> BTreeMap<&str, &str> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), text(value))).collect()
}

pub(super) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub(super) fn namespace(object: &Value) -> &str {
    text(&object["metadata"]["namespace"])
}

/// A workload as command lines name it.
pub(super) fn workload_name(workload: &Value) -> String {
    format!("{}/{}", if workload["kind"] == SET { "sts" } else { "deployment" }, name(workload))
}
