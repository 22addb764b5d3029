//! Finds in the objects of a run where a setting comes from, and where the data of a server lies.

use std::path::{Path, PathBuf};

use serde_json::Value;
use timeline::server::Server;
use timeline::{Key, ObjectKind, StoredKind, Timeline};

/// The settings in which Redis, PostgreSQL and MySQL name the directory of their data.
const DIRECTORIES: [&str; 3] = ["dir", "data_directory", "datadir"];
/// The kinds of volumes that outlast their pod.
const LASTING: [&str; 4] = ["persistentVolumeClaim", "hostPath", "nfs", "csi"];

/// A location of data that does not outlive its pod. Each variant has a description of the location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Storage {
    NoVolume(String),
    EmptyDir(String),
}

/// The objects around a server, before the faults.
pub(super) struct Manifests {
    pod: Value,
    container: String,
    /// The directories in which the container's image covers a volume.
    covered: Vec<PathBuf>,
    /// The ConfigMaps in the pod's namespace.
    config_maps: Vec<Value>,
    custom: Vec<Value>,
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Whether a line, other than a comment, names a setting. Flags, files and variables spell the name differently.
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
    pub(super) fn of(timeline: &Timeline, server: &Server) -> Option<Self> {
        let (pod, container) = server.place.as_ref()?;
        let (namespace, name) = pod.split_once('/')?;
        let objects = timeline.first_objects();
        let all = |is_wanted: fn(ObjectKind) -> bool| {
            let mut all = objects.all_json(is_wanted);
            all.retain(|object| object["metadata"]["namespace"] == namespace);
            all
        };
        let key = Key::new(namespace, name);
        Some(Self {
            pod: objects.json(ObjectKind::Pod, &key)?,
            container: container.clone(),
            covered: objects.covered_mounts(&key, container),
            config_maps: all(|kind| kind == ObjectKind::ConfigMap),
            custom: all(|kind| matches!(kind, ObjectKind::Stored(StoredKind::Custom(_)))),
        })
    }

    fn container(&self) -> &Value {
        let mut all = items(&self.pod["spec"]["containers"]).iter();
        all.find(|container| container["name"] == self.container).unwrap_or(&Value::Null)
    }

    /// Describes where a setting is made. A custom object comes first, since its operator writes all other places; then
    /// variables, arguments and files.
    pub(super) fn place_of(&self, setting: &str) -> Option<String> {
        let name = |object: &Value| text(&object["metadata"]["name"]).to_owned();
        if let Some(object) =
            self.custom.iter().find(|object| mentions(&object["spec"].to_string().replace("\\n", "\n"), setting))
        {
            return Some(format!("the spec of {}/{}", text(&object["kind"]).to_lowercase(), name(object)));
        }
        let container = self.container();
        let suffix = setting.to_uppercase().replace('-', "_");
        let sets_it = |variable: &&Value| {
            text(&variable["name"]).ends_with(&suffix) || mentions(text(&variable["value"]), setting)
        };
        if let Some(variable) = items(&container["env"]).iter().find(sets_it) {
            return Some(format!("the variable {} of container {}", text(&variable["name"]), self.container));
        }
        let mut words = items(&container["command"]).iter().chain(items(&container["args"]));
        if words.any(|word| mentions(text(word), setting)) {
            return Some(format!("the arguments of container {}", self.container));
        }
        // An init container may copy the file, so any use in the pod counts.
        let spec = self.pod["spec"].to_string();
        let used = self.config_maps.iter().filter(|map| spec.contains(&format!("\"name\":\"{}\"", name(map))));
        let mut values =
            used.flat_map(|map| map["data"].as_object().into_iter().flatten().map(move |pair| (map, pair)));
        let (map, (key, _)) =
            values.find(|(_, (key, value))| key.ends_with(&suffix) || mentions(text(value), setting))?;
        Some(format!("the key {key} of the ConfigMap {}", name(map)))
    }

    /// Where the server keeps its data, or `None` if that may be a persistent volume. A server without a sandbox sees
    /// `own_directories` in place of its mounts.
    pub(super) fn storage(&self, server: &Server, own_directories: &[PathBuf]) -> Option<Storage> {
        let volume =
            |mount: &Value| items(&self.pod["spec"]["volumes"]).iter().find(|volume| volume["name"] == mount["name"]);
        let directory = DIRECTORIES.iter().find_map(|name| server.settings.get(*name)).map(Path::new);
        let directory =
            directory.filter(|dir| dir.is_absolute() && own_directories.iter().all(|own| !dir.starts_with(own)));
        let mut mounts: Vec<&Value> = items(&self.container()["volumeMounts"]).iter().collect();
        let subject = match directory {
            Some(dir) => {
                let covering = mounts.iter().filter(|mount| dir.starts_with(text(&mount["mountPath"])));
                mounts = Vec::from_iter(covering.max_by_key(|mount| text(&mount["mountPath"]).len()).copied());
                let is_innermost = |path: &&PathBuf| {
                    dir.starts_with(path) && mounts.iter().all(|mount| path.starts_with(text(&mount["mountPath"])))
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
            None => format!("the data of container {}", self.container),
        };
        let volumes: Vec<&Value> = mounts.into_iter().filter_map(volume).collect();
        if volumes.iter().any(|volume| LASTING.iter().any(|kind| volume[kind].is_object())) {
            return None;
        }
        let scratch =
            volumes.iter().filter(|volume| volume["emptyDir"].is_object()).map(|volume| text(&volume["name"]));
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
        let parse = |text: &str| serde_saphyr::from_str::<Value>(text).unwrap();
        let map = |name: &str, text: &str| serde_json::json!({"metadata": {"name": name}, "data": {"a.conf": text}});
        Manifests {
            pod: parse(&format!("spec: {{containers: [{{name: db, {container}}}], volumes: {volumes}}}")),
            container: "db".to_owned(),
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
