//! The objects that a scenario applies before its first step.

use cli::commands::example;
use cli::manifests::{Manifest, Manifests, Sources, no_objects};
use console::error::CliError;
use serde_json::{Value, json};
use timeline::source::Source;

use super::Scenario;
use super::cluster_options::ClusterOptions;

pub const EXAMPLE: &str = "example:";

/// The manifests of a run on a real cluster.
#[derive(Debug)]
pub struct Applied {
    /// All manifests. Those of custom objects come last.
    pub all: Vec<Manifest>,
}

impl Applied {
    /// Reads the manifests of a scenario. `is_own` says whether the cluster is created for this run.
    pub fn read(source: &Source, scenario: &Scenario, is_own: bool) -> Result<Self, CliError> {
        let mut all = if is_own { of_sets(source, scenario)? } else { Vec::new() };
        all.extend(read(source, scenario)?);
        all.sort_by_key(Manifest::is_custom);
        Ok(Self { all })
    }

    pub fn built_in_and_custom(&self) -> (&[Manifest], &[Manifest]) {
        self.all.split_at(self.all.partition_point(|given| !given.is_custom()))
    }
}

/// Reads the manifests of `apply`, relative to the scenario. A file without objects is skipped, unless no file has any.
pub fn read(source: &Source, scenario: &Scenario) -> Result<Vec<Manifest>, CliError> {
    let mut objects = Vec::new();
    let mut allowance = api::manifest::Allowance::default();
    for (index, entry) in scenario.apply.iter().enumerate() {
        let name = format!("{}: apply[{index}]", source.path.display());
        let of_text = |text: String| Manifests::of(std::iter::once(Ok((name.clone(), text))), None);
        let manifests = match entry.as_str().map(|text| (text, text.strip_prefix(EXAMPLE))) {
            Some((_, Some(example))) => {
                let missing = || {
                    CliError::refused(format!("{name}: there is no example {example:?}"))
                        .hint("holdfast example --help")
                };
                of_text(example::manifest_of(example).ok_or_else(missing)?.to_owned())?
            }
            Some((file, None)) => Sources::read_files(vec![source.dir().join(file)], None)?,
            None => of_text(entry.to_string())?,
        };
        let counted = allowance.take(manifests.allowance.used());
        counted.map_err(|excess| CliError::refused(format!("{name}: the manifests have {excess}")))?;
        manifests.print_warnings();
        objects.extend(manifests.objects);
    }
    let files: Vec<&str> = scenario.apply.iter().filter_map(Value::as_str).collect();
    if objects.is_empty() && !files.is_empty() {
        return Err(no_objects(files));
    }
    Ok(objects)
}

/// Returns a manifest for each entry of the `sets` field. Used only when the run creates its own cluster.
fn of_sets(source: &Source, scenario: &Scenario) -> Result<Vec<Manifest>, CliError> {
    let name = format!("{}: sets", source.path.display());
    let pulls = scenario.own_cluster.as_ref().is_some_and(ClusterOptions::pulls);
    let texts = scenario.sets.iter().map(|(set, replicas)| {
        let mut set = idle_set(set, *replicas, false, true);
        if pulls {
            set["spec"]["template"]["spec"]["containers"][0]["image"] = "holdfast/pause".into();
        }
        Ok((name.clone(), set.to_string()))
    });
    Ok(Manifests::of(texts, None)?.objects)
}

/// Returns the manifest of a set whose pods do nothing.
pub fn idle_set(name: &str, replicas: u32, is_parallel: bool, has_claim: bool) -> Value {
    let mut container = json!({"name": "main", "image": "pause"});
    let mut spec = json!({
        "serviceName": name,
        "replicas": replicas,
        "podManagementPolicy": if is_parallel { "Parallel" } else { "OrderedReady" },
        "selector": {"matchLabels": {"app": name}},
    });
    if has_claim {
        container["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
        let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "16Mi"}}});
        spec["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim}]);
    }
    spec["template"] = json!({"metadata": {"labels": {"app": name}}, "spec": {"terminationGracePeriodSeconds": 5, "containers": [container]}});
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec})
}
