//! Decides whether a run may create the objects of a release.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use console::error::CliError;
use console::print::some_names;
use serde_json::Value;

use crate::inventory::RELEASE_KINDS;
use crate::ownership::claim_templates;
use crate::requests::{Collection, meta};
use crate::{KubeCluster, lock};

const DEFINITION: &str = "CustomResourceDefinition";

/// An object of a release, with the collection that it goes to.
pub(crate) type Placed = (Collection, Value);

pub(crate) fn describe((collection, object): &Placed) -> String {
    format!("{} {}", collection.kind, meta(object, "name"))
}

/// The collection that a CustomResourceDefinition defines.
pub(crate) fn defined_by(definition: &Value, namespace: &str) -> Option<Collection> {
    let spec = &definition["spec"];
    let version = spec["versions"].as_array()?.iter().find(|version| version["storage"] == true)?;
    Some(Collection {
        api_version: format!("{}/{}", spec["group"].as_str()?, version["name"].as_str()?),
        kind: spec["names"]["kind"].as_str()?.to_owned(),
        plural: spec["names"]["plural"].as_str()?.to_owned(),
        namespace: if spec["scope"] == "Namespaced" { namespace } else { "" }.to_owned(),
    })
}

/// Whether a manifest has a pod that can reach into its node. Custom objects have such fields at any depth.
fn is_privileged(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(name, field)| match name.as_str() {
            "privileged" | "hostPID" | "hostIPC" | "hostNetwork" => *field == true,
            "hostPath" => field["path"].is_string(),
            "add" if field.as_array().is_some_and(|all| all.iter().any(|one| one == "SYS_ADMIN" || one == "ALL")) => {
                true
            }
            _ => is_privileged(field),
        }),
        Value::Array(items) => items.iter().any(is_privileged),
        _ => false,
    }
}

impl KubeCluster {
    /// Finds the collection of each object. `namespace` is for those that name none.
    pub(crate) async fn place(&self, objects: Vec<Value>, namespace: &str) -> Result<Vec<Placed>, CliError> {
        let definitions: Vec<Value> = objects.iter().filter(|object| object["kind"] == DEFINITION).cloned().collect();
        let (mut placed, mut served) = (Vec::new(), BTreeMap::<[String; 3], Collection>::new());
        for object in objects {
            let [api_version, kind] = ["apiVersion", "kind"].map(|field| object[field].as_str().unwrap_or_default());
            let namespace = Some(meta(&object, "namespace")).filter(|own| !own.is_empty()).unwrap_or(namespace);
            api::name::check_label(namespace)
                .map_err(|error| CliError::usage(format!("namespace {namespace}: {error}")))?;
            let mut defined = definitions.iter().filter_map(|definition| defined_by(definition, namespace));
            let collection = match defined
                .find(|one| one.kind == kind && api_version.split('/').next() == Some(one.group()))
            {
                Some(collection) => Collection { api_version: api_version.to_owned(), ..collection },
                None => match served.entry([api_version, kind, namespace].map(str::to_owned)) {
                    Entry::Occupied(known) => known.get().clone(),
                    Entry::Vacant(new) => new.insert(self.api.discover(api_version, kind, namespace).await?.0).clone(),
                },
            };
            placed.push((collection, object));
        }
        Ok(placed)
    }

    pub(crate) fn is_outside(&self, collection: &Collection) -> bool {
        !lock(&self.inventory).namespaces.contains(&collection.namespace)
    }

    /// Refuses the objects unless all of them are allowed. Otherwise it announces and records them, and watches their kinds.
    pub(crate) async fn admit(&self, objects: &[Placed]) -> Result<(), CliError> {
        // Pods and claims are watched and removed only in the run's namespaces.
        for (collection, _) in objects
            .iter()
            .filter(|one| RELEASE_KINDS.iter().any(|kind| kind.as_str() == one.0.kind) && !one.0.namespace.is_empty())
        {
            self.take_namespace(&collection.namespace, &Value::Null).await?;
        }
        self.check_consent(objects)?;
        self.check_rights(objects).await?;
        let known = lock(&self.inventory).objects.clone();
        let entry = |(collection, object): &Placed| (collection.clone(), meta(object, "name").to_owned());
        let named = || objects.iter().filter(|(_, object)| !meta(object, "name").is_empty());
        let is_known = |(collection, object): &Placed| {
            let place = |one: &Collection| (one.group().to_owned(), one.plural.clone(), one.namespace.clone());
            known.iter().any(|(own, name)| name == meta(object, "name") && place(own) == place(collection))
        };
        let new: Vec<&Placed> = named().filter(|placed| !is_known(placed)).collect();
        let mut existing = Vec::new();
        for placed @ (collection, object) in &new {
            existing.extend(self.api.get(collection, meta(object, "name")).await?.map(|_| describe(placed)));
        }
        if !existing.is_empty() {
            let error =
                CliError::refused(format!("the release would change what exists already: {}", some_names(existing)));
            return Err(error.hint("leave these objects out, or use a cluster without them"));
        }
        self.announce(&new).await;
        lock(&self.inventory).objects.extend(named().map(entry));
        lock(&self.inventory).claim_templates.extend(objects.iter().flat_map(|(_, object)| claim_templates(object)));
        self.save_inventory().await?;
        lock(&self.definitions).extend(objects.iter().filter(|one| one.0.kind == DEFINITION).map(|one| one.1.clone()));
        let (namespaces, definitions) = (lock(&self.inventory).namespaces.clone(), lock(&self.definitions).clone());
        let defined =
            namespaces.iter().flat_map(|namespace| definitions.iter().filter_map(|one| defined_by(one, namespace)));
        for collection in objects.iter().map(|(collection, _)| collection.clone()).chain(defined) {
            if collection.definition().is_some() && !self.is_outside(&collection) {
                self.observer.watch(collection);
            }
        }
        Ok(())
    }

    fn check_consent(&self, objects: &[Placed]) -> Result<(), CliError> {
        let refuse = |what: &str, flag: &str, needs_it: &dyn Fn(&Placed) -> bool| {
            let names: Vec<String> = objects.iter().filter(|one| needs_it(one)).map(describe).collect();
            let error = CliError::refused(format!("the release has {what}: {}", some_names(&names)));
            if names.is_empty() { Ok(()) } else { Err(error.hint(format!("{flag} allows that"))) }
        };
        if !self.options.allows_cluster_objects {
            let flag = "--allow-cluster-objects";
            refuse("objects outside of its namespaces", flag, &|(collection, _)| self.is_outside(collection))?;
            refuse("a way in from outside of the cluster, which may cost money", flag, &|(collection, object)| {
                let spec = &object["spec"];
                let is_open =
                    spec["type"] == "LoadBalancer" || spec["type"] == "NodePort" || spec["externalIPs"][0].is_string();
                collection.kind == "Ingress" || collection.kind == "Service" && is_open
            })?;
        }
        if !self.options.allows_privileged {
            let needs_it = |(collection, object): &Placed| collection.kind != DEFINITION && is_privileged(object);
            refuse("privileged pods", "--allow-privileged", &needs_it)?;
        }
        match objects.iter().find(|(collection, object)| self.is_outside(collection) && meta(object, "name").is_empty())
        {
            Some((collection, _)) => {
                Err(CliError::refused(format!("a {} has no name, so it could not be removed", collection.kind)))
            }
            None => Ok(()),
        }
    }

    pub(crate) async fn check_rights(&self, objects: &[Placed]) -> Result<(), CliError> {
        for collection in objects.iter().map(|(collection, _)| collection).collect::<BTreeSet<_>>() {
            for verb in ["create", "delete"] {
                if !self.api.may(verb, collection, "").await? {
                    let needs = match collection.kind.as_str() {
                        "Role" | "RoleBinding" => {
                            "; a release that creates roles needs the role `admin` in its namespace"
                        }
                        _ => "",
                    };
                    return Err(CliError::refused(format!(
                        "you lack the right to {verb} {}{needs}",
                        collection.plural
                    )));
                }
            }
        }
        Ok(())
    }

    async fn announce(&self, new: &[&Placed]) {
        let (outside, inside): (Vec<&Placed>, Vec<_>) =
            new.iter().partition(|(collection, _)| self.is_outside(collection));
        let mut counts = BTreeMap::<&str, BTreeMap<&str, usize>>::new();
        for (collection, _) in inside {
            *counts.entry(&collection.namespace).or_default().entry(&collection.kind).or_default() += 1;
        }
        for (namespace, kinds) in counts {
            let kinds: Vec<String> = kinds.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
            runner::progress(format!("creating in the namespace {namespace}: {}", kinds.join(", "))).await;
        }
        if !outside.is_empty() {
            let names: Vec<String> = outside.into_iter().map(describe).collect();
            runner::progress(format!("creating outside of its namespaces: {}", names.join(", "))).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn access_to_the_node_is_privileged_at_any_depth() {
        for (spec, expected) in [
            (json!({"containers": [{"securityContext": {"privileged": true}}]}), true),
            (json!({"containers": [{"securityContext": {"capabilities": {"add": ["SYS_ADMIN"]}}}]}), true),
            (json!({"volumes": [{"hostPath": {"path": "/"}}]}), true),
            (json!({"hostNetwork": true}), true),
            (json!({"hostNetwork": false, "containers": [{"securityContext": {"privileged": false}}]}), false),
            (
                json!({"containers": [{"securityContext": {"capabilities": {"add": ["NET_BIND_SERVICE"], "drop": ["ALL"]}}}]}),
                false,
            ),
        ] {
            assert_eq!(is_privileged(&json!({"spec": {"template": {"spec": spec}}})), expected, "{spec}");
        }
    }
}
