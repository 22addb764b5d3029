//! Shows the ConfigMaps that pods mount. They often explain a failure, but may also contain passwords.

use std::collections::BTreeMap;

use api::manifest::Object;
use clap::Args;
use serde::Serialize;
use serde_json::Value;
use timeline::spans::short;
use timeline::{Key, ObjectKind, Timeline};

use super::secrets::{Secrets, hide_passwords};

/// The ConfigMap that every pod mounts. It contains only the cluster's CA certificate.
const AUTHORITY: &str = "kube-root-ca.crt";

#[derive(Clone, Copy, Debug, Default, Args)]
pub struct ShowConfig {
    /// Show the ConfigMaps that pods mount in the report. The values of Secrets stay hidden.
    #[arg(long)]
    pub show_config: bool,
}

#[derive(Debug, Serialize)]
pub struct ConfigMap {
    /// The name of the ConfigMap, with its namespace unless that is the default.
    pub name: String,
    /// The text of each key. Binary data is left out.
    pub files: BTreeMap<String, String>,
}

/// Returns the final state of the ConfigMaps that pods mount. Redacts `secrets`, and the values of settings such as `requirepass`.
pub fn mounted(timeline: &Timeline, secrets: &Secrets) -> Vec<ConfigMap> {
    let mut maps = BTreeMap::new();
    for objects in [timeline.first_objects(), timeline.last_objects()] {
        for pod in objects.pods() {
            let json = objects.json(ObjectKind::Pod, &pod.key).unwrap_or_default();
            for key in names_in(&json).map(|name| Key::new(&pod.metadata.namespace, name)) {
                let Some(Object::ConfigMap(map)) = objects.typed(ObjectKind::ConfigMap, &key) else { continue };
                let files = map.data.into_iter().map(|(name, text)| (name, hide_passwords(&secrets.hide(&text))));
                maps.insert(short(&key.to_string()).to_owned(), files.collect());
            }
        }
    }
    maps.into_iter().map(|(name, files)| ConfigMap { name, files }).collect()
}

fn names_in(pod: &Value) -> impl Iterator<Item = &str> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    let sources =
        volumes.flat_map(|volume| volume["projected"]["sources"].as_array().into_iter().flatten().chain([volume]));
    sources.filter_map(|source| source["configMap"]["name"].as_str()).filter(|name| *name != AUTHORITY)
}
