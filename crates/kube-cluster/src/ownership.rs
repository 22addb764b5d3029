//! Tells the objects of a run from those that others create in its namespace meanwhile.
//!
//! Controllers and the release's programs create objects that no manifest lists. These count as the run's if they are related to
//! an object that is known to be the run's.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::requests::meta;

/// The known objects of a run in one namespace, and the names and labels to which they refer.
#[derive(Debug, Default)]
pub(crate) struct Ownership {
    uids: BTreeSet<String>,
    /// The names of Helm releases.
    releases: BTreeSet<String>,
    /// The `matchLabels` of workloads.
    selectors: Vec<Map<String, Value>>,
    pods: BTreeSet<String>,
    services: BTreeSet<String>,
    claims: BTreeSet<String>,
    /// The names of the claims of StatefulSets, without their ordinals.
    claim_templates: BTreeSet<String>,
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The names of the claims of a StatefulSet, without their ordinals.
pub(crate) fn claim_templates(set: &Value) -> impl Iterator<Item = String> {
    let templates = items(&set["spec"]["volumeClaimTemplates"]).filter(|_| set["kind"] == "StatefulSet");
    templates.map(|claim| format!("{}-{}", meta(claim, "name"), meta(set, "name")))
}

/// Whether the object has an owner, or somebody has created it with kubectl or Helm.
fn has_other_author(object: &Value) -> bool {
    let mut managers = items(&object["metadata"]["managedFields"]).filter_map(|one| one["manager"].as_str());
    owners(object).next().is_some() || managers.any(|name| name.starts_with("kubectl") || name.starts_with("helm"))
}

pub(crate) fn owners(object: &Value) -> impl Iterator<Item = &Value> {
    items(&object["metadata"]["ownerReferences"])
}

impl Ownership {
    pub(crate) fn new(releases: BTreeSet<String>, claim_templates: BTreeSet<String>) -> Self {
        Self { releases, claim_templates, ..Self::default() }
    }

    pub(crate) fn contains(&self, object: &Value) -> bool {
        self.uids.contains(meta(object, "uid"))
    }

    pub(crate) fn insert(&mut self, object: &Value) {
        if !self.uids.insert(meta(object, "uid").to_owned()) {
            return;
        }
        let (name, spec) = (meta(object, "name"), &object["spec"]);
        self.claim_templates.extend(claim_templates(object));
        match object["kind"].as_str().unwrap_or_default() {
            "Pod" => {
                self.pods.insert(name.to_owned());
                let claims =
                    items(&spec["volumes"]).filter_map(|one| one["persistentVolumeClaim"]["claimName"].as_str());
                self.claims.extend(claims.map(str::to_owned));
            }
            "Service" => drop(self.services.insert(name.to_owned())),
            "PersistentVolumeClaim" => drop(self.claims.insert(name.to_owned())),
            "StatefulSet" | "Deployment" | "DaemonSet" if spec["selector"]["matchExpressions"].is_null() => {
                self.selectors
                    .extend(spec["selector"]["matchLabels"].as_object().filter(|all| !all.is_empty()).cloned());
            }
            _ => {}
        }
    }

    /// Whether a controller has created the object for a known one. Controllers go on doing so after the run was killed.
    pub(crate) fn is_dependent(&self, object: &Value) -> bool {
        owners(object).filter_map(|owner| owner["uid"].as_str()).any(|uid| self.uids.contains(uid))
            || object["kind"] == "PersistentVolumeClaim" && self.is_claim_of_set(meta(object, "name"))
    }

    /// Whether names or labels tie the object to a known one.
    pub(crate) fn is_related(&self, object: &Value) -> bool {
        let (name, labels) = (meta(object, "name"), &object["metadata"]["labels"]);
        let is_own_release = |name: &Value| name.as_str().is_some_and(|name| self.releases.contains(name));
        let is_selected = || {
            let matches =
                |selector: &Map<_, _>| selector.iter().all(|(key, value): (&String, _)| labels[key] == *value);
            self.selectors.iter().any(matches) && !has_other_author(object)
        };
        // Labels never tie a workload, a pod or a claim to the run, because another release may have the same.
        match object["kind"].as_str().unwrap_or_default() {
            "PersistentVolumeClaim" => self.has_claim(name),
            "Endpoints" => self.services.contains(name) || is_selected(),
            "Secret" if labels["owner"] == "helm" => is_own_release(&labels["name"]),
            "ConfigMap" | "Secret" | "Service" => is_selected(),
            // The holder is a pod's name, often with a random suffix.
            "Lease" => {
                let holder = object["spec"]["holderIdentity"].as_str().unwrap_or_default();
                self.pods.contains(holder.split('_').next().unwrap_or_default())
            }
            _ => false,
        }
    }

    /// Whether the run has, or may have had, a claim of this name.
    pub(crate) fn has_claim(&self, name: &str) -> bool {
        self.claims.contains(name) || self.is_claim_of_set(name)
    }

    fn is_claim_of_set(&self, name: &str) -> bool {
        name.rsplit_once('-').is_some_and(|(template, ordinal)| {
            self.claim_templates.contains(template) && ordinal.parse::<u32>().is_ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_objects_with_a_tie_to_the_release_are_its_own() {
        let mut own = Ownership::new(["db".to_owned()].into(), ["data-former".to_owned()].into());
        for object in [
            json!({"kind": "StatefulSet", "metadata": {"name": "db", "uid": "1"},
                "spec": {"selector": {"matchLabels": {"app": "db", "tier": "a"}}, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}}),
            json!({"kind": "Deployment", "metadata": {"name": "all", "uid": "2"}, "spec": {"selector": {"matchLabels": {}}}}),
            json!({"kind": "Pod", "metadata": {"name": "db-0", "uid": "3"}, "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "wal"}}]}}),
            json!({"kind": "Service", "metadata": {"name": "db", "uid": "4"}}),
        ] {
            own.insert(&object);
        }
        let labels = json!({"app": "db", "tier": "a"});
        let lease = |holder| json!({"kind": "Lease", "spec": {"holderIdentity": holder}});
        let of = |kind, metadata| json!({"kind": kind, "metadata": metadata});
        for (object, is_dependent, is_related) in [
            (of("Pod", json!({"ownerReferences": [{"uid": "1"}]})), true, false),
            (of("Pod", json!({"ownerReferences": [{"uid": "9"}]})), false, false),
            (of("PersistentVolumeClaim", json!({"name": "data-db-12"})), true, true),
            (of("PersistentVolumeClaim", json!({"name": "data-db-copy"})), false, false),
            (of("PersistentVolumeClaim", json!({"name": "data-db-2-0"})), false, false),
            (of("PersistentVolumeClaim", json!({"name": "wal"})), false, true),
            (of("ConfigMap", json!({"name": "wal"})), false, false),
            (of("ConfigMap", json!({"labels": {"app": "db", "tier": "a", "more": "b"}})), false, true),
            (of("ConfigMap", json!({"labels": {"app": "db"}})), false, false),
            (of("Endpoints", json!({"name": "db"})), false, true),
            (of("Secret", json!({"name": "db"})), false, false),
            (of("Secret", json!({"labels": {"owner": "helm", "name": "db"}})), false, true),
            (of("Secret", json!({"labels": {"owner": "helm", "name": "theirs"}})), false, false),
            (of("PersistentVolumeClaim", json!({"name": "data-former-0"})), true, true),
            (of("PersistentVolumeClaim", json!({"labels": labels})), false, false),
            (of("StatefulSet", json!({"labels": labels})), false, false),
            (of("Pod", json!({"labels": labels})), false, false),
            (of("Secret", json!({"labels": labels, "ownerReferences": [{"uid": "9"}]})), false, false),
            (of("Secret", json!({"labels": labels, "managedFields": [{"manager": "kubectl-create"}]})), false, false),
            (lease("db-0_5f3a"), false, true),
            (lease("db-01"), false, false),
        ] {
            assert_eq!((own.is_dependent(&object), own.is_related(&object)), (is_dependent, is_related), "{object}");
        }
    }
}
