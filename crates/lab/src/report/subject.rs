//! What a run was about: the clients, the picks, the containers with their commands, and the manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use domain::workload::LABEL_TEMPLATE_HASH;
use domain::{ObjectKind, State, StoredKind};
use local_cluster::shell_word;
use serde::Serialize;
use serde_json::Value;
use trace::facts::Trace;
use trace::kept::Run;
use trace::objects::Renderer;

use super::secrets::{HIDDEN, Secrets};
use crate::scenario::Scenario;

/// Further manifests are left out, and so is a longer one.
const MANIFESTS_MAX: usize = 200;
const MANIFEST_BYTES_MAX: usize = 64 << 10;
/// Other files that the command of a container names are settings, which may have passwords.
const SCRIPTS: [&str; 6] = [".py", ".sh", ".js", ".rb", ".pl", ".lua"];
const WORKLOADS: [ObjectKind; 3] = [ObjectKind::StatefulSet, ObjectKind::Deployment, ObjectKind::DaemonSet];

#[derive(Debug, Default, Serialize)]
pub(super) struct Subject {
    pub(super) loads: Vec<Load>,
    pub(super) picks: Vec<Pick>,
    pub(super) containers: Vec<Container>,
    /// The scripts in ConfigMaps that containers run, by their names.
    pub(super) scripts: BTreeMap<String, String>,
    pub(super) manifests: Vec<Manifest>,
}

#[derive(Debug, Serialize)]
pub(super) struct Load {
    pub(super) name: String,
    pub(super) about: String,
    /// Those of the servers, if it has a ready-made client.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) versions: Vec<String>,
    /// By the name of their field, or of their file.
    pub(super) commands: Vec<(String, String)>,
}

#[derive(Debug, Serialize)]
pub(super) struct Pick {
    pub(super) name: String,
    pub(super) value: String,
    /// How a pod is picked.
    pub(super) about: String,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Container {
    /// The workload of its pod, or that pod.
    pub(super) owner: String,
    pub(super) name: String,
    pub(super) image: String,
    /// The id of the image, or the description of the program in its place.
    pub(super) runs: String,
    /// Empty if the image decides.
    pub(super) command: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Manifest {
    pub(super) object: String,
    /// Whether the scenario has it in `apply`. Otherwise it is shown as the cluster had it at the first step.
    pub(super) is_applied: bool,
    pub(super) yaml: String,
}

/// `secrets` has the values of Secrets alone: those of ConfigMaps are often words of a manifest.
pub(super) fn of(run: &Run, trace: &Trace, scenario: &Scenario, secrets: &Secrets) -> Subject {
    let load = |load: &crate::scenario::Load| {
        let mut commands: Vec<_> = load.commands().into_iter().map(|(field, line)| (field.to_owned(), line)).collect();
        commands.extend(named_files(commands.iter().map(|(_, line)| line), &run.inputs.manifests));
        let commands = commands.into_iter().map(|(name, text)| (name, secrets.hide(&text))).collect();
        let histories = trace.facts.histories.iter().filter(|history| history.load == load.name);
        let versions = histories.flat_map(|history| &history.versions).map(|version| secrets.hide(version)).collect();
        Load { name: load.name.clone(), about: secrets.hide(&load.describe()), versions, commands }
    };
    let pick = |(name, value): (&String, &String)| {
        let about =
            scenario.picks.pods.iter().find(|(own, _)| own == name).map(|(_, pick)| secrets.hide(&pick.to_string()));
        Pick { name: name.clone(), value: value.clone(), about: about.unwrap_or_default() }
    };
    let first = trace.state_at(if run.never_began { trace.facts.ended_ms } else { trace.facts.began_ms });
    let containers = if run.is_simulated { Vec::new() } else { containers(trace, secrets) };
    let files = named_files(containers.iter().map(|one| &one.command), &run.inputs.manifests).into_iter();
    let scripts = files.filter(|(name, _)| SCRIPTS.iter().any(|ending| name.ends_with(ending)));
    Subject {
        loads: scenario.loads.iter().map(load).collect(),
        picks: run.picked.iter().map(pick).collect(),
        containers,
        scripts: scripts.map(|(name, text)| (name, secrets.hide(&text))).collect(),
        manifests: if run.is_simulated { Vec::new() } else { manifests(&run.inputs.manifests, &first, secrets) },
    }
}

/// The files of applied ConfigMaps that command lines name.
fn named_files<'a>(lines: impl Iterator<Item = &'a String>, manifests: &[Value]) -> BTreeMap<String, String> {
    let words: Vec<&str> = lines.flat_map(|line| line.split_whitespace()).collect();
    let maps = manifests.iter().filter(|manifest| manifest["kind"] == "ConfigMap");
    let files = maps.filter_map(|map| map["data"].as_object()).flatten();
    let named = files.filter(|(key, _)| words.iter().any(|word| word.ends_with(&format!("/{key}"))));
    named.filter_map(|(key, text)| Some((key.clone(), text.as_str()?.to_owned()))).collect()
}

fn containers(trace: &Trace, secrets: &Secrets) -> Vec<Container> {
    let mut all = BTreeSet::new();
    for (_, state) in trace.states() {
        for (key, pod) in &state.pods {
            let owner = match pod.meta.controller() {
                _ if !pod.is_bare() => pod.set.as_str(),
                Some(owner) => {
                    // The name of a replica set is that of its Deployment with this label.
                    let hash = pod.meta.labels.get(&LABEL_TEMPLATE_HASH.into());
                    let deployment = hash.and_then(|hash| owner.name.as_str().strip_suffix(&format!("-{hash}")));
                    deployment.unwrap_or(owner.name.as_str())
                }
                None => key.name.as_str(),
            };
            for (container, status) in pod.started_containers() {
                let words: Vec<String> =
                    container.command.iter().chain(&container.args).map(|word| shell_word(Path::new(word))).collect();
                all.insert(Container {
                    owner: owner.to_owned(),
                    name: container.name.to_string(),
                    image: container.image.to_string(),
                    runs: status.runs.to_string(),
                    command: words.join(" "),
                });
            }
        }
    }
    all.into_iter().map(|one| Container { command: secrets.hide(&one.command), ..one }).collect()
}

/// Those of `apply`, and then the workloads and custom objects that Helm, an operator or anybody else has made.
fn manifests(applied: &[Value], first: &State, secrets: &Secrets) -> Vec<Manifest> {
    let name = |object: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let namespace =
            Some(text(&object["metadata"]["namespace"])).filter(|name| !["", "default"].contains(&name.as_str()));
        let namespace = namespace.map(|name| name + "/").unwrap_or_default();
        format!("{} {namespace}{}", text(&object["kind"]), text(&object["metadata"]["name"]))
    };
    let renderer = Renderer::default();
    let kinds = first
        .kinds()
        .filter(|kind| WORKLOADS.contains(kind) || matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))));
    let others = kinds.flat_map(|kind| first.keys(kind, None).map(move |key| (kind, key)));
    let others = others.filter_map(|(kind, key)| renderer.object(first, kind, &key));
    let known: BTreeSet<String> = applied.iter().map(name).collect();
    let others = others.filter(|object| !known.contains(&name(object))).map(|object| (object, false));
    let manifest = |(object, is_applied): (Value, bool)| {
        let title = name(&object);
        let yaml = match api::manifest::to_yaml(&for_readers(object)) {
            Ok(yaml) if yaml.len() <= MANIFEST_BYTES_MAX => secrets.hide(&yaml),
            Ok(yaml) => format!("# {} KiB are left out", yaml.len() >> 10),
            Err(error) => format!("# it cannot be shown: {error}"),
        };
        Manifest { object: title, is_applied, yaml }
    };
    applied.iter().map(|object| (object.clone(), true)).chain(others).take(MANIFESTS_MAX).map(manifest).collect()
}

/// An object without the fields that servers write, and without the values of a Secret or a ConfigMap.
fn for_readers(mut object: Value) -> Value {
    if object["kind"] == "Secret" || object["kind"] == "ConfigMap" {
        for field in ["data", "stringData", "binaryData"] {
            let values =
                object.get_mut(field).and_then(Value::as_object_mut).into_iter().flat_map(|map| map.values_mut());
            values.for_each(|value| *value = HIDDEN.into());
        }
    }
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|field, _| ["name", "namespace", "labels", "annotations"].contains(&field.as_str()));
        if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
            annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
        }
    }
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    object
}
