//! The configuration of containers: environment variables, and files in volumes that end with the pod. Touches no
//! files, and does not decide when they are written.

use crate::message::{Config, Failure, PodFile, PullSecret, VolumeContent};
use domain::agent::{AssignedPod, ip_of};
use domain::config::{Blob, ConfigKind, ConfigRef, ConfigSpec};
use domain::id::{Key, Name};
use domain::object::Node;
use domain::spec::{Container, EnvValue, FieldFile, KeyFile, Labels, LocalSource, LocalVolume};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The existing config maps and secrets to which pods of this node refer.
pub type Configs = BTreeMap<(ConfigKind, Key), Arc<ConfigSpec>>;

/// The reason, in the word of Kubernetes, why a container waits for a missing object.
pub const REASON_CONFIG: &str = "CreateContainerConfigError";

/// The maximum size of the variables and arguments of a container together. Linux starts no program with more.
pub const VARIABLES_BYTES_MAX: usize = 6 << 20;
/// The maximum size of the files with fields of one pod, which are built in memory. Each may show all annotations.
const FIELD_FILES_BYTES_MAX: usize = 64 << 20;

/// The keys of the two types of secrets with logins for registries.
const PULL_SECRET_KEYS: [&str; 2] = [".dockerconfigjson", ".dockercfg"];

/// The data from which the variables and files of a pod are computed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ValueSources<'a> {
    pub(crate) config: &'a Config,
    pub(crate) configs: &'a Configs,
}

impl<'a> ValueSources<'a> {
    /// The variables of a container, in order. In a value, `$(NAME)` refers to an earlier variable, and `$$` is a
    /// dollar sign.
    pub(crate) fn variables(self, pod: &AssignedPod, spec: &Container) -> Result<Vec<(Name, String)>, Failure> {
        let mut variables = Variables::default();
        for source in &spec.env_from {
            let Some(object) = self.object(pod, &source.config)? else { continue };
            for (key, content) in object.contents() {
                let value = literal(content, &source.config, key);
                // Kubernetes leaves `binaryData` out, so its content must not stop a container.
                if value.is_ok() || !object.binary_data.contains_key(key) {
                    variables.push(format!("{}{key}", source.prefix).into(), value?)?;
                }
            }
        }
        for variable in &spec.env {
            let value = match &variable.value {
                EnvValue::Text(text) => Some(text.clone()),
                EnvValue::Field(path) => Some(escaped(&self.field(pod, path))),
                EnvValue::Resource { container, resource, divisor } => {
                    let of = if container.as_str().is_empty() { &spec.name } else { container };
                    Some(self.resource(pod, of, resource, *divisor)?)
                }
                EnvValue::Key { config, key } => match self.key(pod, config, key)? {
                    Some(content) => Some(literal(content, config, key)?),
                    None => None,
                },
            };
            if let Some(value) = value {
                variables.push(variable.name.clone(), value)?;
            }
        }
        Ok(variables.all)
    }

    /// The secrets with which the images of a pod are pulled.
    pub(crate) fn pull_secrets(self, pod: &AssignedPod) -> Vec<PullSecret> {
        let secret = |name: &Name| {
            let found = self
                .configs
                .get(&(ConfigKind::Secret, Key { namespace: pod.pod.namespace.clone(), name: name.clone() }));
            let json = found.and_then(|found| PULL_SECRET_KEYS.into_iter().find_map(|key| found.content(&key.into())));
            PullSecret { name: name.clone(), json: json.cloned().unwrap_or_default() }
        };
        pod.pull_secrets.iter().map(secret).collect()
    }

    /// The content of a volume that ends with the pod.
    pub(crate) fn content(self, pod: &AssignedPod, volume: &LocalVolume) -> Result<VolumeContent, Failure> {
        let files = match &volume.source {
            LocalSource::EmptyDir { in_memory: false, .. } => return Ok(VolumeContent::Empty),
            LocalSource::EmptyDir { in_memory: true, size_max_bytes } => {
                return Ok(VolumeContent::Memory { size_max_bytes: *size_max_bytes });
            }
            LocalSource::Config { config, items, mode } => match self.object(pod, config)? {
                Some(object) => config_files(object, config, items, *mode)?,
                None => BTreeMap::new(),
            },
            LocalSource::Fields { items, mode } => {
                check_field_files(pod)?;
                self.field_files(pod, items, *mode)?
            }
            // The shell finds the path when a container starts.
            LocalSource::HostPath { .. } => return Ok(VolumeContent::Empty),
            LocalSource::Projected { sources, mode } => {
                check_field_files(pod)?;
                let mut files = BTreeMap::new();
                for source in sources {
                    if let Some(config) = &source.config
                        && let Some(object) = self.object(pod, config)?
                    {
                        files.extend(config_files(object, config, &source.items, *mode)?);
                    }
                    files.extend(self.field_files(pod, &source.fields, *mode)?);
                }
                files
            }
        };
        Ok(VolumeContent::Files(files))
    }

    fn field_files(
        self,
        pod: &AssignedPod,
        items: &[FieldFile],
        mode: u32,
    ) -> Result<BTreeMap<String, PodFile>, Failure> {
        let file = |item: &FieldFile| {
            let text = match &item.value {
                EnvValue::Field(path) => self.field(pod, path),
                EnvValue::Resource { container, resource, divisor } => {
                    self.resource(pod, container, resource, *divisor)?
                }
                EnvValue::Text(_) | EnvValue::Key { .. } => String::new(),
            };
            Ok((item.path.clone(), PodFile { mode: item.mode.unwrap_or(mode), content: Blob::from(text) }))
        };
        items.iter().map(file).collect()
    }

    /// `None` if the object does not exist and is optional.
    fn object(self, pod: &AssignedPod, config: &ConfigRef) -> Result<Option<&'a Arc<ConfigSpec>>, Failure> {
        let key = Key { namespace: pod.pod.namespace.clone(), name: config.name.clone() };
        match self.configs.get(&(config.kind, key)) {
            Some(object) => Ok(Some(object)),
            None if config.is_optional => Ok(None),
            None => Err(missing(format!("{} \"{}\" not found", config.kind.word(), config.name))),
        }
    }

    fn key(self, pod: &AssignedPod, config: &ConfigRef, key: &Name) -> Result<Option<&'a Blob>, Failure> {
        let Some(object) = self.object(pod, config)? else { return Ok(None) };
        match object.content(key) {
            Some(content) => Ok(Some(content)),
            None if config.is_optional => Ok(None),
            None => Err(no_key(config, key)),
        }
    }

    /// The value of a field, with the names of `fieldRef`. A missing field is empty, as in Kubernetes.
    fn field(self, pod: &AssignedPod, path: &str) -> String {
        if let Some((map, key)) = path.strip_suffix("']").and_then(|path| path.split_once("['")) {
            let entries = if map == "metadata.labels" { &pod.labels } else { &pod.annotations };
            return entries.get(&Name::new(key)).map(Name::to_string).unwrap_or_default();
        }
        match path {
            "metadata.name" => pod.pod.name.to_string(),
            "metadata.namespace" => pod.pod.namespace.to_string(),
            "metadata.uid" => pod.uid_text.clone(),
            "metadata.labels" => lines(&pod.labels),
            "metadata.annotations" => lines(&pod.annotations),
            "spec.nodeName" => self.config.node.to_string(),
            "spec.serviceAccountName" => pod.template.account().to_owned(),
            "status.podIP" | "status.podIPs" => ip_of(pod.address).to_string(),
            "status.hostIP" | "status.hostIPs" => {
                let known = self.config.registration.info.get(&Name::new(Node::INFO_ADDRESS));
                known.map_or_else(|| Ipv4Addr::LOCALHOST.to_string(), Name::to_string)
            }
            _ => String::new(),
        }
    }

    /// The value of a resource field. If a limit is not set, it is the capacity of the node, as in Kubernetes.
    fn resource(self, pod: &AssignedPod, container: &Name, resource: &Name, unit: u64) -> Result<String, Failure> {
        let spec = pod.template.every_container().find(|spec| spec.name == *container);
        let spec = spec.ok_or_else(|| missing(format!("the pod has no container {container}")))?;
        let capacity = self.config.registration.capacity;
        let limit_or_capacity = |limit: u64, capacity: u64| if limit == 0 { capacity } else { limit };
        let amount = match resource.as_str() {
            "limits.cpu" => limit_or_capacity(spec.limits.cpu_milli, capacity.cpu_milli),
            "limits.memory" => limit_or_capacity(spec.limits.memory_bytes, capacity.memory_bytes),
            "requests.cpu" => spec.requests.cpu_milli,
            _ => spec.requests.memory_bytes,
        };
        Ok(amount.div_ceil(unit.max(1)).to_string())
    }
}

/// Variables, whose sizes are added up before the next one is built.
#[derive(Debug, Default)]
struct Variables {
    all: Vec<(Name, String)>,
    size: usize,
}

impl Variables {
    fn push(&mut self, name: Name, value: String) -> Result<(), Failure> {
        self.size += name.as_str().len() + value.len();
        // Every dollar sign of a value may be doubled here.
        if 2 * VARIABLES_BYTES_MAX < self.size {
            let limit = VARIABLES_BYTES_MAX >> 20;
            return Err(missing(format!("with variable {name}, the container has more than {limit} MiB of variables")));
        }
        self.all.push((name, value));
        Ok(())
    }
}

/// Refuses a pod with so many files of fields that they would fill the memory of the agent.
fn check_field_files(pod: &AssignedPod) -> Result<(), Failure> {
    let count = |volume: &LocalVolume| match &volume.source {
        LocalSource::Fields { items, .. } => items.len(),
        LocalSource::Projected { sources, .. } => sources.iter().map(|source| source.fields.len()).sum(),
        LocalSource::EmptyDir { .. } | LocalSource::Config { .. } | LocalSource::HostPath { .. } => 0,
    };
    let count: usize = pod.template.local_volumes.iter().map(count).sum();
    let size = |pairs: &Labels| lines(pairs).len();
    let largest = size(&pod.annotations).max(size(&pod.labels));
    if FIELD_FILES_BYTES_MAX < count.saturating_mul(largest) {
        let limit = FIELD_FILES_BYTES_MAX >> 20;
        return Err(missing(format!("the pod's {count} files with its fields could have more than {limit} MiB")));
    }
    Ok(())
}

fn config_files(
    object: &ConfigSpec,
    config: &ConfigRef,
    items: &[KeyFile],
    mode: u32,
) -> Result<BTreeMap<String, PodFile>, Failure> {
    if items.is_empty() {
        let file = |(key, content): (&Name, &Blob)| (key.to_string(), PodFile { mode, content: content.clone() });
        return Ok(object.contents().map(file).collect());
    }
    let mut files = BTreeMap::new();
    for item in items {
        match object.content(&item.key) {
            Some(content) => {
                let file = PodFile { mode: item.mode.unwrap_or(mode), content: content.clone() };
                files.insert(item.path.clone(), file);
            }
            None if config.is_optional => {}
            None => return Err(no_key(config, &item.key)),
        }
    }
    Ok(files)
}

/// A map as text, with one pair per line.
fn lines(pairs: &Labels) -> String {
    pairs.iter().map(|(key, value)| format!("{key}={:?}\n", value.as_str())).collect()
}

/// The content of a key as the value of a variable; it must not refer to other variables.
fn literal(content: &Blob, config: &ConfigRef, key: &Name) -> Result<String, Failure> {
    match std::str::from_utf8(&content.0) {
        Ok(text) if !text.contains('\0') => Ok(escaped(text)),
        _ => {
            let (kind, name) = (config.kind.word(), &config.name);
            Err(missing(format!("key {key} of {kind} \"{name}\" is no text, and cannot be a variable")))
        }
    }
}

fn escaped(text: &str) -> String {
    text.replace('$', "$$")
}

fn no_key(config: &ConfigRef, key: &Name) -> Failure {
    missing(format!("couldn't find key {key} in {} \"{}\"", config.kind.word(), config.name))
}

fn missing(message: String) -> Failure {
    Failure { reason: Name::new(REASON_CONFIG), message }
}
