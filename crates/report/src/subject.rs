//! Describes what a run tested: its clients, picks, containers and manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use console::shell_word;
use scenario::Scenario;
use serde::Serialize;
use serde_json::Value;
use timeline::{ObjectKind, Snapshot, StoredKind, Timeline};

use super::secrets::{HIDDEN, Secrets};

/// The maximum number of manifests in a report. `MANIFEST_BYTES_MAX` limits their length.
const MANIFESTS_MAX: usize = 200;
const MANIFEST_BYTES_MAX: usize = 64 << 10;
/// The file extensions of scripts. Any other file in a container's command is treated as configuration, which may contain passwords.
const SCRIPTS: [&str; 6] = [".py", ".sh", ".js", ".rb", ".pl", ".lua"];
const WORKLOADS: [ObjectKind; 3] = [ObjectKind::StatefulSet, ObjectKind::Deployment, ObjectKind::DaemonSet];

#[derive(Debug, Default, Serialize)]
pub(crate) struct Subject {
    pub(crate) loads: Vec<Load>,
    pub(crate) picks: Vec<Pick>,
    pub(crate) containers: Vec<Container>,
    /// The scripts in ConfigMaps that containers run, by their names.
    pub(crate) scripts: BTreeMap<String, String>,
    pub(crate) manifests: Vec<Manifest>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Load {
    pub(crate) name: String,
    pub(crate) about: String,
    /// The versions of the servers, if the load has a ready-made client.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) versions: Vec<String>,
    /// The commands of the load, each with the name of its field or file.
    pub(crate) commands: Vec<(String, String)>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Pick {
    pub(crate) name: String,
    pub(crate) value: String,
    /// A description of the pod pick's selector and test command.
    pub(crate) about: String,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Container {
    /// The workload that owns the container's pod, or else the pod itself.
    pub(crate) owner: String,
    pub(crate) name: String,
    pub(crate) image: String,
    /// The ID of the image, or a description of the local program that replaced it.
    pub(crate) runs: String,
    /// Empty if the container runs the image's own command.
    pub(crate) command: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    pub(crate) object: String,
    /// Whether the manifest comes from the scenario's `apply`. If not, it shows the object's state in the cluster at the first step.
    pub(crate) is_applied: bool,
    pub(crate) yaml: String,
}

/// Describes what a run tested. `secrets` contains only Secret values, because ConfigMap values are often ordinary words that
/// also occur in manifests.
pub(crate) fn collect(timeline: &Timeline, scenario: &Scenario, secrets: &Secrets) -> Subject {
    let load = |load: &scenario::Load| {
        let mut commands: Vec<_> = load.commands().into_iter().map(|(field, line)| (field.to_owned(), line)).collect();
        commands.extend(named_files(commands.iter().map(|(_, line)| line), &timeline.inputs.manifests));
        let commands = commands.into_iter().map(|(name, text)| (name, secrets.hide(&text))).collect();
        let histories = timeline.facts.histories.iter().filter(|history| history.load == load.name);
        let versions = histories.flat_map(|history| &history.versions).map(|version| secrets.hide(version)).collect();
        Load { name: load.name.clone(), about: secrets.hide(&load.describe()), versions, commands }
    };
    let pick = |(name, value): (&String, &String)| {
        let about =
            scenario.picks.pods.iter().find(|(own, _)| own == name).map(|(_, pick)| secrets.hide(&pick.to_string()));
        Pick { name: name.clone(), value: value.clone(), about: about.unwrap_or_default() }
    };
    let first =
        timeline.objects_at(if timeline.never_began { timeline.facts.ended_ms } else { timeline.facts.began_ms });
    let containers = if timeline.is_simulated { Vec::new() } else { containers(timeline, secrets) };
    let files = named_files(containers.iter().map(|one| &one.command), &timeline.inputs.manifests).into_iter();
    let scripts = files.filter(|(name, _)| SCRIPTS.iter().any(|ending| name.ends_with(ending)));
    Subject {
        loads: scenario.loads.iter().map(load).collect(),
        picks: timeline.picked.iter().map(pick).collect(),
        containers,
        scripts: scripts.map(|(name, text)| (name, secrets.hide(&text))).collect(),
        manifests: if timeline.is_simulated {
            Vec::new()
        } else {
            manifests(&timeline.inputs.manifests, &first, secrets)
        },
    }
}

/// Returns the files in applied ConfigMaps that `lines` refer to by path.
fn named_files<'a>(lines: impl Iterator<Item = &'a String>, manifests: &[Value]) -> BTreeMap<String, String> {
    let words: Vec<&str> = lines.flat_map(|line| line.split_whitespace()).collect();
    let maps = manifests.iter().filter(|manifest| manifest["kind"] == "ConfigMap");
    let files = maps.filter_map(|map| map["data"].as_object()).flatten();
    let named = files.filter(|(key, _)| words.iter().any(|word| word.ends_with(&format!("/{key}"))));
    named.filter_map(|(key, text)| Some((key.clone(), text.as_str()?.to_owned()))).collect()
}

fn containers(timeline: &Timeline, secrets: &Secrets) -> Vec<Container> {
    let mut all = BTreeSet::new();
    for (_, pod) in timeline.pod_versions() {
        let controller = pod.controller().map(|owner| owner.name.as_str());
        let owner = pod.set_name().or_else(|| pod.deployment_name()).or(controller).unwrap_or(pod.key.name.as_str());
        for (container, runs) in pod.started_containers() {
            let words: Vec<String> =
                container.command.iter().chain(&container.args).map(|word| shell_word(Path::new(word))).collect();
            all.insert(Container {
                owner: owner.to_owned(),
                name: container.name.clone(),
                image: container.image.clone(),
                runs: runs.to_owned(),
                command: words.join(" "),
            });
        }
    }
    all.into_iter().map(|one| Container { command: secrets.hide(&one.command), ..one }).collect()
}

/// Returns the manifests of `apply`, followed by the workloads and custom objects that Helm or an operator has created.
fn manifests(applied: &[Value], first: &Snapshot, secrets: &Secrets) -> Vec<Manifest> {
    let name = |object: &Value| {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let namespace =
            Some(text(&object["metadata"]["namespace"])).filter(|name| !["", "default"].contains(&name.as_str()));
        let namespace = namespace.map(|name| name + "/").unwrap_or_default();
        format!("{} {namespace}{}", text(&object["kind"]), text(&object["metadata"]["name"]))
    };
    let others =
        first.all_json(|kind| WORKLOADS.contains(&kind) || matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))));
    let known: BTreeSet<String> = applied.iter().map(name).collect();
    let others = others.into_iter().filter(|object| !known.contains(&name(object))).map(|object| (object, false));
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

/// Returns an object without the fields that servers write, and without the values of a Secret or a ConfigMap.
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
