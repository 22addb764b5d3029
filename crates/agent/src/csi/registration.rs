//! The drivers of a node. A registrar announces its driver with a socket in `plugins_registry`, for as long as it listens there.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileTypeExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent_core::Input;
use api::name::{check_label_key, check_label_value, check_subdomain};
use container_runtime::files;
use domain::csi::{DRIVERS_MAX, KUBELET_DIR, NodeDriver};
use domain::driver::DriverInfo;
use domain::id::Name;
use domain::spec::Labels;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};

use super::messages::{NodeInfo, PluginInfo, RegistrationStatus, Texts};
use super::socket::{ASK_WITHIN, Socket, SocketId};
use super::{CsiError, on_machine};
use crate::layout;

const SCAN_PAUSE: Duration = Duration::from_millis(250);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The limit of the specification.
const NODE_ID_BYTES_MAX: usize = 256;
const TOPOLOGY_KEYS_MAX: usize = 16;
/// The most sockets of registrars that are called.
const REGISTRARS_MAX: usize = 256;

/// A driver that has registered at some time. The node keeps the labels of its topology, as in Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Driver {
    /// The file name of its registrar's socket; `None` once that is gone.
    registrar: Option<String>,
    /// The host path of its own socket.
    endpoint: String,
    node_id: String,
    topology: Texts,
    volumes_max: u32,
}

/// A socket in `plugins_registry`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Registrar {
    file_name: String,
    socket: SocketId,
}

/// The drivers by their names. They are saved, so a restart of the agent does not change the description of its node.
#[derive(Debug)]
pub(crate) struct Drivers {
    data_dir: PathBuf,
    known: Mutex<BTreeMap<String, Driver>>,
}

impl Drivers {
    pub(crate) fn load(data_dir: PathBuf) -> std::io::Result<Self> {
        let known = files::read_json_if_whole(&layout::csi_drivers_file(&data_dir))?.unwrap_or_default();
        Ok(Self { data_dir, known: Mutex::new(known) })
    }

    /// The socket of a driver. It may still work when the registrar has ended.
    pub(super) fn socket(&self, name: &str) -> Result<Socket, CsiError> {
        let endpoint = self.lock().get(name).ok_or(CsiError::NotRegistered)?.endpoint.clone();
        Ok(Socket::of_driver(&self.data_dir, endpoint))
    }

    /// The drivers that are registered now.
    pub(crate) fn registered(&self) -> Vec<NodeDriver> {
        let describe = |(name, driver): (&String, &Driver)| NodeDriver {
            name: Name::new(name),
            node_id: Name::new(&driver.node_id),
            topology: labels_of(driver).collect(),
            volumes_max: driver.volumes_max,
        };
        self.lock().iter().filter(|(_, driver)| driver.registrar.is_some()).map(describe).collect()
    }

    /// The configured labels of the node, with those of the topologies.
    pub(crate) fn labels(&self, configured: &Labels) -> Labels {
        let mut labels: Labels = self.lock().values().flat_map(labels_of).collect();
        labels.extend(configured.clone());
        labels
    }

    /// Registers the drivers that come and go, and notifies the core.
    pub(crate) async fn follow(self: Arc<Self>, configured: Labels, inputs: mpsc::Sender<Input>) {
        let mut tasks = JoinSet::new();
        let mut called: BTreeMap<Registrar, AbortHandle> = BTreeMap::new();
        let mut announced = self.lock().clone();
        loop {
            let present = self.registrars();
            called.retain(|registrar, task| {
                let is_present = present.contains(registrar);
                if !is_present {
                    task.abort();
                }
                is_present
            });
            self.withdraw(|file_name| present.iter().all(|registrar| registrar.file_name != file_name));
            for registrar in present {
                called.entry(registrar).or_insert_with_key(|registrar| {
                    tasks.spawn(Arc::clone(&self).register(registrar.file_name.clone(), configured.clone()))
                });
            }
            while tasks.try_join_next().is_some() {}
            let known = self.lock().clone();
            if known != announced {
                announced = known.clone();
                let path = layout::csi_drivers_file(&self.data_dir);
                if let Err(error) =
                    super::blocking("saving the drivers", move || files::write_json(&path, &known)).await
                {
                    tracing::warn!(%error, "the next agent will know its CSI drivers only when they register");
                }
                let changed = Input::DriversChanged { drivers: self.registered(), labels: self.labels(&configured) };
                if inputs.send(changed).await.is_err() {
                    return;
                }
            }
            tokio::time::sleep(SCAN_PAUSE).await;
        }
    }

    fn registrars(&self) -> Vec<Registrar> {
        let dir = on_machine(&self.data_dir, &registry_path(""));
        let registrar = |file_name: String| {
            let found =
                fs::symlink_metadata(dir.join(&file_name)).ok().filter(|found| found.file_type().is_socket())?;
            Some(Registrar { file_name, socket: SocketId::of(&found) })
        };
        let names = layout::names(&dir).into_iter().filter(|name| !name.starts_with('.'));
        names.filter_map(registrar).take(REGISTRARS_MAX).collect()
    }

    /// Withdraws all drivers, because their processes have ended with a former boot.
    pub(crate) fn withdraw_all(&self) {
        self.withdraw(|_| true);
    }

    fn withdraw(&self, is_gone: impl Fn(&str) -> bool) {
        for driver in self.lock().values_mut() {
            driver.registrar.take_if(|file_name| is_gone(file_name));
        }
    }

    /// Repeats the handshake with a registrar until it succeeds. Withdraws the driver if the registrar is killed, and leaves its socket.
    async fn register(self: Arc<Self>, file_name: String, configured: Labels) {
        let registrar = Socket::of_registrar(&self.data_dir, registry_path(&file_name));
        let mut logged = String::new();
        while let Err(error) = self.handshake(&registrar, &file_name, &configured).await {
            self.withdraw(|other| other == file_name);
            if logged != error.to_string() {
                logged = error.to_string();
                tracing::warn!(socket = file_name, %error, "registering a CSI driver");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tracing::info!(socket = file_name, "a CSI driver has registered");
        while !registrar.is_dead().await {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.withdraw(|other| other == file_name);
    }

    async fn handshake(&self, registrar: &Socket, file_name: &str, configured: &Labels) -> Result<(), CsiError> {
        let plugin = registrar.call("GetInfo", (), ASK_WITHIN).await?;
        let result = self.admit(file_name, plugin, configured).await;
        let error = result.as_ref().err().map(ToString::to_string).unwrap_or_default();
        let status = RegistrationStatus { plugin_registered: result.is_ok(), error };
        // A registrar exits when it receives an error, and may not respond.
        result.and(registrar.call("NotifyRegistrationStatus", status, ASK_WITHIN).await)
    }

    async fn admit(&self, file_name: &str, plugin: PluginInfo, configured: &Labels) -> Result<(), CsiError> {
        check_plugin(&plugin)?;
        let endpoint = if plugin.endpoint.is_empty() { registry_path(file_name) } else { plugin.endpoint };
        let node: NodeInfo =
            Socket::of_driver(&self.data_dir, endpoint.clone()).call("NodeGetInfo", (), ASK_WITHIN).await?;
        let driver = Driver {
            registrar: Some(file_name.to_owned()),
            endpoint,
            node_id: node.node_id,
            topology: node.accessible_topology.unwrap_or_default().segments,
            // A CSINode has 31 bits for the limit, and no node reaches a higher one.
            volumes_max: i32::try_from(node.max_volumes_per_node).unwrap_or(0).try_into().unwrap_or(0),
        };
        let mut known = self.lock();
        let others = known.iter().filter(|(name, _)| **name != plugin.name).map(|(_, other)| other);
        if others.clone().count() >= DRIVERS_MAX {
            return Err(CsiError::Refused(format!("a node has at most {DRIVERS_MAX} drivers")));
        }
        check_driver(&driver, &others.flat_map(labels_of).chain(configured.clone()).collect())?;
        known.insert(plugin.name, driver);
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Driver>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn registry_path(file_name: &str) -> String {
    format!("{KUBELET_DIR}/plugins_registry/{file_name}")
}

fn labels_of(driver: &Driver) -> impl Iterator<Item = (Name, Name)> {
    driver.topology.iter().map(|(key, value)| (Name::new(key), Name::new(value)))
}

fn check_plugin(plugin: &PluginInfo) -> Result<(), CsiError> {
    let is_version_one = |version: &String| version.trim_start_matches('v').split('.').next() == Some("1");
    let why = if plugin.kind != "CSIPlugin" {
        "its type is not CSIPlugin"
    } else if !plugin.supported_versions.iter().any(is_version_one) {
        "it supports no version 1 of CSI"
    } else if check_subdomain(&plugin.name).is_err() || !DriverInfo::of(&Name::new(&plugin.name)).is_csi {
        "its name must be a domain name in lower case, outside of holdfast.dev"
    } else {
        return Ok(());
    };
    Err(CsiError::Refused(why.to_owned()))
}

/// `labels` are those that the node has without this driver.
fn check_driver(driver: &Driver, labels: &Labels) -> Result<(), CsiError> {
    let refuse = |why| Err(CsiError::Refused(why));
    if !(1..=NODE_ID_BYTES_MAX).contains(&driver.node_id.len()) {
        return refuse(format!("its node id must have 1 to {NODE_ID_BYTES_MAX} bytes"));
    }
    if driver.topology.len() > TOPOLOGY_KEYS_MAX {
        return refuse(format!("its topology has more than {TOPOLOGY_KEYS_MAX} keys"));
    }
    for (key, value) in &driver.topology {
        if let Err(error) = check_label_key(key).and_then(|()| check_label_value(value)) {
            return refuse(format!("its topology has an invalid label: {error}"));
        }
        if let Some(other) = labels.get(&Name::new(key)).filter(|other| other.as_str() != value) {
            return refuse(format!("its topology has {key}={value}, and the node has the label {key}={other}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_csi_drivers_of_version_one_with_names_of_their_own_register() {
        for (kind, name, version, is_accepted) in [
            ("CSIPlugin", "disk.example.com", "1.0.0", true),
            ("CSIPlugin", "disk.example.com", "v1.12", true),
            ("CSIPlugin", "disk.example.com", "0.3.0", false),
            ("CSIPlugin", "disk.example.com", "10.0", false),
            ("DevicePlugin", "disk.example.com", "1.0.0", false),
            ("CSIPlugin", "dir.holdfast.dev", "1.0.0", false),
            ("CSIPlugin", "../disk", "1.0.0", false),
        ] {
            let plugin = PluginInfo {
                kind: kind.into(),
                name: name.into(),
                supported_versions: vec![version.into()],
                ..PluginInfo::default()
            };
            assert_eq!(check_plugin(&plugin).is_ok(), is_accepted, "{plugin:?}");
        }
    }

    #[test]
    fn a_topology_must_be_labels_that_agree_with_those_of_the_node() {
        let labels = Labels::from([("zone".into(), "a".into())]);
        for (node_id, key, value, is_accepted) in [
            ("1", "zone", "a", true),
            ("1", "rack", "b", true),
            ("1", "zone", "b", false),
            ("1", "rack", "b c", false),
            ("", "zone", "a", false),
        ] {
            let driver =
                Driver { node_id: node_id.into(), topology: [(key.into(), value.into())].into(), ..Driver::default() };
            assert_eq!(check_driver(&driver, &labels).is_ok(), is_accepted, "{driver:?}");
        }
    }
}
