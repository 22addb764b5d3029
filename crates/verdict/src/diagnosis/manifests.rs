//! Finds where the manifests configure a database setting, and which volume holds the database's data.

use std::path::{Path, PathBuf};

use api::manifest::Object;
use api::selector::Selector;
use api::v1;
use serde_json::Value;
use timeline::server::Server;
use timeline::{Key, ObjectKind, Pod, StoredKind, Timeline};

/// The settings in which Redis, PostgreSQL and MySQL name the directory of their data.
const DIRECTORIES: [&str; 3] = ["dir", "data_directory", "datadir"];

/// A location of data that does not outlive its pod. Each variant has a description of the location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Storage {
    NoVolume(String),
    EmptyDir(String),
}

/// The objects that configure a database server, as they were before the faults.
pub(super) struct Manifests {
    pod: Pod,
    container: v1::Container,
    /// The directories in which a `VOLUME` of the container's image hides a mount.
    covered: Vec<PathBuf>,
    /// The ConfigMaps in the pod's namespace.
    config_maps: Vec<v1::ConfigMap>,
    /// The custom resources in that namespace. Their schemas are unknown.
    custom: Vec<Value>,
}

/// Returns whether a volume may outlive its pod. Volume types that `v1::Volume` does not model, such as `nfs`, count as persistent.
const fn may_be_persistent(volume: &v1::Volume) -> bool {
    volume.empty_dir.is_none()
        && volume.ephemeral.is_none()
        && volume.config_map.is_none()
        && volume.secret.is_none()
        && volume.downward_api.is_none()
        && volume.projected.is_none()
}

/// Returns whether a line, other than a comment, names a setting. Flags, files and variables spell the name differently.
fn mentions(text: &str, name: &str) -> bool {
    let plain = |text: &str| text.to_lowercase().replace('-', "_");
    let name = plain(name);
    let has_name = |line: &str| {
        let mut words = line.split(|char: char| !char.is_alphanumeric() && !"_.".contains(char));
        words.any(|word| word.trim_start_matches('_') == name)
    };
    plain(text).lines().filter(|line| !line.trim_start().starts_with('#')).any(has_name)
}

impl Manifests {
    pub(super) fn new(timeline: &Timeline, server: &Server) -> Option<Self> {
        let (pod, container) = server.place.as_ref()?;
        let (namespace, name) = pod.split_once('/')?;
        let objects = timeline.first_objects();
        let config_map = |key: &Key| match objects.typed(ObjectKind::ConfigMap, key)? {
            Object::ConfigMap(map) => Some(*map),
            _ => None,
        };
        let map_keys = objects.select(ObjectKind::ConfigMap, Some(namespace), &Selector::default());
        let mut custom = objects.all_json(|kind| matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))));
        custom.retain(|object| object["metadata"]["namespace"] == namespace);
        let pod = objects.pod(&Key::new(namespace, name))?;
        let own = pod.spec.containers.iter().find(|one| one.name == *container).cloned();
        Some(Self {
            container: own.unwrap_or_else(|| v1::Container { name: container.clone(), ..Default::default() }),
            covered: objects.covered_mounts(&pod.key, container),
            pod,
            config_maps: map_keys.iter().filter_map(config_map).collect(),
            custom,
        })
    }

    /// Describes where a setting is configured. Custom resources are searched first, because an operator generates the other places
    /// from them. Variables, arguments and files follow.
    pub(super) fn place_of(&self, setting: &str) -> Option<String> {
        if let Some(object) =
            self.custom.iter().find(|object| mentions(&object["spec"].to_string().replace("\\n", "\n"), setting))
        {
            let (kind, name) = (object["kind"].as_str()?, object["metadata"]["name"].as_str()?);
            return Some(format!("the spec of {}/{name}", kind.to_lowercase()));
        }
        let container = &self.container;
        let suffix = setting.to_uppercase().replace('-', "_");
        let sets_it = |name: &str, value: &str| name.ends_with(&suffix) || mentions(value, setting);
        if let Some(variable) = container.env.iter().find(|variable| sets_it(&variable.name, &variable.value)) {
            return Some(format!("the variable {} of container {}", variable.name, container.name));
        }
        if container.command.iter().chain(&container.args).any(|word| mentions(word, setting)) {
            return Some(format!("the arguments of container {}", container.name));
        }
        // An init container may copy the file, so any use in the pod counts.
        let used = self.pod.config_sources();
        self.config_maps.iter().find_map(|map| {
            let name = map.metadata.as_ref()?.name.as_str();
            let (key, _) = map.data.iter().find(|(key, value)| sets_it(key, value))?;
            used.contains(&(ObjectKind::ConfigMap, name)).then(|| format!("the key {key} of the ConfigMap {name}"))
        })
    }

    /// Returns the server's non-persistent data location, or `None` if the data may be on a persistent volume. An unsandboxed
    /// server sees `own_directories` instead of its mount paths.
    pub(super) fn storage(&self, server: &Server, own_directories: &[PathBuf]) -> Option<Storage> {
        let volume = |mount: &v1::VolumeMount| self.pod.spec.volumes.iter().find(|volume| volume.name == mount.name);
        let directory = DIRECTORIES.iter().find_map(|name| server.settings.get(*name)).map(Path::new);
        let directory =
            directory.filter(|dir| dir.is_absolute() && own_directories.iter().all(|own| !dir.starts_with(own)));
        let mut mounts = Vec::from_iter(&self.container.volume_mounts);
        let subject = match directory {
            Some(dir) => {
                let covering = mounts.iter().filter(|mount| dir.starts_with(&mount.mount_path));
                mounts = Vec::from_iter(covering.max_by_key(|mount| mount.mount_path.len()).copied());
                let is_innermost = |path: &&PathBuf| {
                    dir.starts_with(path) && mounts.iter().all(|mount| path.starts_with(&mount.mount_path))
                };
                if let Some(path) = self.covered.iter().find(is_innermost) {
                    let (dir, path) = (dir.display(), path.display());
                    let words = format!(
                        "the data directory {dir} is in the image's own VOLUME {path}, which covers the mount above it"
                    );
                    return Some(Storage::NoVolume(words));
                }
                format!("the data directory {}", dir.display())
            }
            None => format!("the data of container {}", self.container.name),
        };
        let volumes: Vec<&v1::Volume> = mounts.into_iter().filter_map(volume).collect();
        if volumes.iter().any(|volume| may_be_persistent(volume)) {
            return None;
        }
        let scratch = volumes.iter().filter(|volume| volume.empty_dir.is_some()).map(|volume| &volume.name);
        Some(match scratch.collect::<Vec<_>>().as_slice() {
            [] => Storage::NoVolume(format!("{subject} is in no volume")),
            [name] if directory.is_some() => Storage::EmptyDir(format!("{subject} is in the emptyDir {name}")),
            _ => Storage::EmptyDir(format!("{subject} is at best in an emptyDir")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifests(container: &str, file: &str) -> Manifests {
        let volumes =
            "[{name: data, persistentVolumeClaim: {}}, {name: tmp, emptyDir: {}}, {name: c, configMap: {name: conf}}]";
        let pod = format!("spec: {{containers: [{{name: db, {container}}}], volumes: {volumes}}}");
        let pod = Pod::new(0, serde_saphyr::from_str(&pod).unwrap());
        let map = |name: &str, text: &str| {
            serde_json::from_value(serde_json::json!({"metadata": {"name": name}, "data": {"a.conf": text}})).unwrap()
        };
        Manifests {
            container: pod.spec.containers[0].clone(),
            pod,
            covered: vec!["/data/own".into()],
            config_maps: vec![map("unused", "sync_binlog=0"), map("conf", file)],
            custom: Vec::new(),
        }
    }

    #[test]
    fn a_setting_is_found_in_any_spelling_but_not_in_a_comment_or_a_longer_word() {
        for (container, file, expected) in [
            ("args: [--sync-binlog=0]", "sync_binlog=1", Some("the arguments of container db")),
            ("env: [{name: DB_SYNC_BINLOG, value: '0'}]", "", Some("the variable DB_SYNC_BINLOG of container db")),
            ("args: []", "[mysqld]\nsync_binlog = 0", Some("the key a.conf of the ConfigMap conf")),
            ("args: [--no-sync-binlog-x]", " # sync_binlog=1\nsync_binlog_period=1", None),
        ] {
            assert_eq!(manifests(container, file).place_of("sync_binlog").as_deref(), expected, "{container}");
        }
    }

    #[test]
    fn the_innermost_mount_has_the_data() {
        let mounts = "volumeMounts: [{name: data, mountPath: /data}, {name: tmp, mountPath: /data/tmp}]";
        for (container, dir, expected) in [
            (mounts, "/data/db", ""),
            (mounts, "/data/tmp/db", "the data directory /data/tmp/db is in the emptyDir tmp"),
            (
                mounts,
                "/data/own/db",
                "the data directory /data/own/db is in the image's own VOLUME /data/own, which covers the mount above it",
            ),
            (mounts, "/database", "the data directory /database is in no volume"),
            (mounts, "/cluster/volumes/1", ""),
            ("volumeMounts: [{name: tmp, mountPath: /tmp}]", "", "the data of container db is at best in an emptyDir"),
            ("volumeMounts: []", "", "the data of container db is in no volume"),
        ] {
            let server = Server { settings: [("dir".to_owned(), dir.to_owned())].into(), ..Server::default() };
            let words = match manifests(container, "").storage(&server, &["/cluster".into()]) {
                Some(Storage::EmptyDir(words) | Storage::NoVolume(words)) => words,
                None => String::new(),
            };
            assert_eq!(words, expected);
        }
    }
}
