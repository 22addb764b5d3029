//! Installs and upgrades charts. Helm first renders a chart, so that its objects are admitted before any is created.

use std::collections::BTreeSet;
use std::process::Output;

use anyhow::Context as _;
use console::error::CliError;
use console::print;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::actions::parse_objects;
use crate::inventory::RUN_LABEL;
use crate::requests::{Api, in_time, meta};
use crate::{KubeCluster, lock};

/// The beginnings of the flags with which Helm would reach another cluster, or objects that are not the run's.
const REFUSED_FLAGS: [&str; 2] = ["--kube", "--take-ownership"];
const UNKNOWN_KIND: &str = "no matches for kind";

/// The part of a release that `helm install --output json` prints.
#[derive(Deserialize)]
struct Rendered {
    #[serde(default)]
    manifest: String,
    hooks: Option<Vec<Self>>,
    /// When a hook runs.
    #[serde(default)]
    events: Vec<String>,
}

impl Rendered {
    /// Its objects, and those of all hooks but tests.
    fn objects(&self) -> Result<Vec<Value>, CliError> {
        let mut objects = parse_objects("the chart", &self.manifest)?;
        for hook in self.hooks.iter().flatten().filter(|hook| hook.events.iter().any(|event| event != "test")) {
            objects.extend(hook.objects()?);
        }
        Ok(objects)
    }
}

fn namespace_in(words: &[String]) -> Option<&str> {
    words.iter().enumerate().rev().find_map(|(index, word)| match word.as_str() {
        "-n" | "--namespace" => words.get(index + 1).map(String::as_str),
        word => word.strip_prefix("--namespace="),
    })
}

impl KubeCluster {
    pub(crate) async fn helm(&self, words: &[String]) -> Result<u8, CliError> {
        let verb = words.get(1).map_or("", String::as_str);
        if !["install", "upgrade"].contains(&verb) {
            return Err(CliError::refused("with --context, Helm only installs and upgrades"));
        }
        if let Some(flag) = words.iter().find(|word| REFUSED_FLAGS.iter().any(|refused| word.starts_with(refused))) {
            return Err(CliError::refused(format!("Helm's flag {flag} does not work with --context")));
        }
        let namespace =
            namespace_in(words).ok_or_else(|| CliError::refused("with --context, Helm needs --namespace"))?;
        self.take_namespace(namespace, &Value::Null).await?;
        let run = async |verb: &str, flags: &[&str]| {
            let given = words[2..].iter().map(String::as_str).filter(|word| *word != "--create-namespace");
            let own = ["--kube-context", &self.options.context, "--namespace", namespace];
            let all: Vec<String> =
                [verb].into_iter().chain(given).chain(own).chain(flags.iter().copied()).map(str::to_owned).collect();
            (self.helm)(&all, &self.scenario_dir).await
        };
        let failed = |output: Output| {
            print::error_data(&output.stderr);
            Ok(1)
        };
        // Only `helm template` shows the files in `crds/`, which are no part of a release. It needs no rights.
        let (mut templates, mut crds) = (Vec::new(), Vec::new());
        if verb == "install" {
            let version = in_time(self.api.0.apiserver_version()).await?.git_version;
            let groups = in_time(self.api.0.list_api_groups()).await?.groups;
            let served: Vec<&str> =
                groups.iter().flat_map(|group| &group.versions).map(|one| &*one.group_version).collect();
            for (objects, flag) in [(&mut templates, "--include-crds=false"), (&mut crds, "--include-crds")] {
                let flags = [flag, "--skip-tests", "--kube-version", &version, "--api-versions", &served.join(",")];
                let output = run("template", &flags).await?;
                if !output.status.success() {
                    return failed(output);
                }
                *objects = parse_objects("the chart", &String::from_utf8_lossy(&output.stdout))?;
            }
            // They come first in the output.
            let skips = words.iter().any(|word| word == "--skip-crds");
            crds.truncate(if skips { 0 } else { crds.len().saturating_sub(templates.len()) });
        }
        let output = run(verb, &["--dry-run=server", "--output=json"]).await?;
        let objects = if output.status.success() {
            serde_json::from_slice::<Rendered>(&output.stdout).context("reading the output of Helm")?.objects()?
        } else if !crds.is_empty() && String::from_utf8_lossy(&output.stderr).contains(UNKNOWN_KIND) {
            // A dry run installs no definitions, so it fails for a chart with objects of their kinds.
            templates
        } else {
            self.check_rights(&self.place([crds, templates].concat(), namespace).await?).await?;
            return failed(output);
        };
        let objects = self.place([crds, objects].concat(), namespace).await?;
        lock(&self.inventory).releases.extend(words.get(2).cloned());
        self.admit(&objects).await?;
        let outside = objects.iter().filter(|(collection, _)| self.is_outside(collection));
        let outside: Vec<_> =
            outside.map(|(collection, object)| (collection.clone(), meta(object, "name").to_owned())).collect();
        *lock(&self.unlabelled) = outside;
        let output = run(verb, &[]).await?;
        self.label_outside(&self.api).await?;
        self.observer.refresh_all().await?;
        print::data(&output.stdout);
        if output.status.success() { Ok(0) } else { failed(output) }
    }

    /// Labels the objects that Helm has created outside of the run's namespaces, so that they are removed.
    pub(crate) async fn label_outside(&self, api: &Api) -> Result<(), CliError> {
        let (unlabelled, namespaces) = (lock(&self.unlabelled).clone(), lock(&self.inventory).namespaces.clone());
        for (collection, name) in unlabelled {
            // Helm deletes hooks, and may have failed before it got to an object.
            if api.get(&collection, &name).await?.is_some_and(|object| is_from_own_helm(&object, &namespaces)) {
                api.merge(&collection, &name, &json!({"metadata": {"labels": {RUN_LABEL: self.id}}})).await?;
            }
        }
        lock(&self.unlabelled).clear();
        Ok(())
    }
}

/// Somebody else may have created an object of this name while Helm ran. Hooks and the files in `crds/` do not name their release.
fn is_from_own_helm(object: &Value, namespaces: &BTreeSet<String>) -> bool {
    let metadata = &object["metadata"];
    let mut managers =
        metadata["managedFields"].as_array().into_iter().flatten().filter_map(|one| one["manager"].as_str());
    let is_own = match metadata["annotations"]["meta.helm.sh/release-namespace"].as_str() {
        Some(namespace) => namespaces.contains(namespace),
        None => managers.any(|manager| manager.starts_with("helm")),
    };
    is_own && metadata["labels"][RUN_LABEL].is_null()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_of_somebody_else_is_not_labelled() {
        let of_release = |namespace| json!({"annotations": {"meta.helm.sh/release-namespace": namespace}});
        for (metadata, expected) in [
            (of_release("own"), true),
            (of_release("other"), false),
            (json!({"managedFields": [{"manager": "helm"}]}), true),
            (json!({"managedFields": [{"manager": "kubectl-create"}]}), false),
            (json!({"managedFields": [{"manager": "helm"}], "labels": {RUN_LABEL: "other"}}), false),
        ] {
            assert_eq!(
                is_from_own_helm(&json!({"metadata": metadata}), &["own".into()].into()),
                expected,
                "{metadata}"
            );
        }
    }
}
