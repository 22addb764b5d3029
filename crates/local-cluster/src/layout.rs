//! The files of a data directory, and the contents of `cluster.json`, which describes the cluster to the next launcher.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use api::cluster_file::{self, DirectoryId, FORMAT};
use container_runtime::processes::{self, Identity};
use domain::profile::Profile;
use faults::{PodLinks, ProcessName};
use journal::{DirLock, DirLockError};
use pod_network::addresses::Addresses;
use serde::{Deserialize, Serialize};

use crate::{Refused, access, kubeconfig, process, shell_word};

/// The longest path that fits into a socket address everywhere that we run, with its final zero.
const SOCKET_PATH_BYTES_MAX: usize = 100;

/// The address of a server that has no port yet. The launcher chooses one.
pub(crate) const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The directory of the logs, in the data directory.
pub(crate) const LOGS_DIR: &str = "logs";

/// The directory of the network daemon, in the data directory.
pub(crate) const NETWORK_DIR: &str = ".network-daemon";

/// The socket of the launcher, in the data directory or in one of its own.
const SOCKET: &str = "launcher.sock";

/// The paths in one data directory.
#[derive(Clone, Debug)]
pub struct Layout {
    root: PathBuf,
}

impl Layout {
    /// The layout of a directory that exists.
    pub fn open(data_dir: &Path) -> io::Result<Self> {
        Ok(Self { root: fs::canonicalize(data_dir)? })
    }

    /// The absolute path of a data directory that may not exist: an earlier cluster may have been removed, and a
    /// symbolic link to its directory be left.
    pub(crate) fn resolve(data_dir: &Path) -> io::Result<PathBuf> {
        let path = match fs::read_link(data_dir) {
            Ok(target) => data_dir.parent().unwrap_or(Path::new("")).join(target),
            Err(_) => data_dir.to_owned(),
        };
        let path = std::path::absolute(path)?;
        let parent = path.parent().and_then(|parent| fs::canonicalize(parent).ok());
        Ok(parent.zip(path.file_name()).map(|(parent, name)| parent.join(name)).unwrap_or(path))
    }

    /// The layout of a directory that is made when it is missing.
    pub fn create(data_dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(Self::resolve(data_dir)?)?;
        let layout = Self::open(data_dir)?;
        crate::neighbours::hide_from_git(&layout.root)?;
        access::let_sudo_user_in(&layout.root)?;
        // Logs may have secrets. Servers and agents keep their own directories private.
        let logs = layout.logs();
        fs::create_dir_all(&logs)?;
        fs::set_permissions(&logs, Permissions::from_mode(0o700))?;
        fs::create_dir_all(layout.storage())?;
        fs::create_dir_all(layout.routes_dir())?;
        Ok(layout)
    }

    /// The data directory itself: absolute, without symbolic links.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The file that describes the cluster.
    pub fn cluster_file(&self) -> PathBuf {
        self.root.join(cluster_file::NAME)
    }

    /// The file with the authority of the cluster, which signs the tokens of its processes.
    pub(crate) fn authority(&self) -> PathBuf {
        self.root.join(::access::authority::FILE)
    }

    /// The file with which Kubernetes clients reach the cluster.
    pub fn kubeconfig(&self) -> PathBuf {
        self.root.join("kubeconfig")
    }

    /// The file with the token of an agent.
    pub(crate) fn token(&self, node: ProcessName) -> PathBuf {
        self.process_dir(node).join("token")
    }

    /// The root of the storage that all nodes share.
    pub fn storage(&self) -> PathBuf {
        self.root.join("storage")
    }

    /// The data directory of one process.
    pub fn process_dir(&self, name: ProcessName) -> PathBuf {
        self.root.join(name.to_string())
    }

    /// The log file of one process.
    pub fn log(&self, name: ProcessName) -> PathBuf {
        self.logs().join(format!("{name}.log"))
    }

    /// The file with the addresses of the proxies by which a process reaches each server.
    pub fn routes(&self, name: ProcessName) -> PathBuf {
        self.routes_dir().join(name.to_string())
    }

    /// The directory of these files.
    pub(crate) fn routes_dir(&self) -> PathBuf {
        self.root.join("routes")
    }

    /// The directory of the network daemon. An older cluster may share its data directory with files of the user, so the name
    /// is one that these hardly have.
    pub fn network(&self) -> PathBuf {
        self.root.join(NETWORK_DIR)
    }

    /// The log file of the network daemon.
    pub(crate) fn network_log(&self) -> PathBuf {
        self.logs().join("network.log")
    }

    /// The log file of a launcher without a terminal.
    pub fn launcher_log(&self) -> PathBuf {
        self.logs().join("launcher.log")
    }

    /// The file that the launcher of a directory keeps locked.
    pub(crate) fn lock_below(root: &Path) -> PathBuf {
        root.join("launcher.lock")
    }

    /// Takes the lock of the launcher. `None`: a running launcher holds it. Fails when that runs on another machine.
    pub(crate) fn try_lock(&self) -> io::Result<Option<DirLock>> {
        let path = Self::lock_below(&self.root);
        let named = |error: io::Error| io::Error::new(error.kind(), format!("opening {}: {error}", path.display()));
        let file = File::options().create(true).truncate(false).write(true).open(&path).map_err(named)?;
        match DirLock::take(&self.root, file) {
            Ok(lock) => Ok(Some(lock)),
            Err(DirLockError::Here(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// The control socket of a cluster: in the data directory, or in a private one if that path is too long.
    pub(crate) fn control_socket(&self, cluster_id: &str) -> PathBuf {
        let path = self.root.join(SOCKET);
        if path.as_os_str().len() <= SOCKET_PATH_BYTES_MAX {
            return path;
        }
        let short = cluster_id.get(..16).unwrap_or(cluster_id);
        PathBuf::from(format!("/tmp/holdfast-{short}/{SOCKET}"))
    }

    /// The directories and files that a cluster makes in its data directory. The description of the cluster is the last one,
    /// so that an interrupted removal can be repeated.
    pub(crate) fn contents(&self, file: &ClusterFile) -> Vec<PathBuf> {
        let removed_servers = (1..=file.last_server).map(ProcessName::Server);
        let processes = file.names().into_iter().chain(removed_servers).map(|name| self.process_dir(name));
        // An earlier release started clusters in the directory of a server or an agent, which has files of these names, too.
        let shared = [self.root.join(journal::LOCK_FILE), self.authority()];
        let shared = self.other_owner().is_none().then_some(shared).into_iter().flatten();
        let used_images = agent::layout::used_images_dir(&self.root);
        let files = [self.network(), used_images, self.root.join(SOCKET), self.aside(), self.cluster_file()];
        let ignore_file = crate::neighbours::own_ignore_file(&self.root);
        let kubeconfig = kubeconfig::is_only_ours(self).then(|| self.kubeconfig());
        self.shared_directories()
            .into_iter()
            .chain(processes)
            .chain(kubeconfig)
            .chain([self.root.join(::access::owner_token::FILE)])
            .chain(shared)
            .chain([Self::lock_below(&self.root)])
            .chain(ignore_file)
            .chain(files)
            .collect()
    }

    /// The program whose data is directly in this directory, in words for a message.
    pub(crate) fn other_owner(&self) -> Option<&'static str> {
        if self.root.join(server_store::OWNER_FILE).is_file() && self.root.join("journal").is_dir() {
            return Some("a server");
        }
        (agent::layout::ledger_dir(&self.root).is_dir() && agent::layout::pods_dir(&self.root).is_dir())
            .then_some("an agent")
    }

    /// The entries of the directory that a new cluster would take for its own, and remove with its data.
    pub(crate) fn claimed_entries(&self) -> Vec<PathBuf> {
        let mut entries = crate::neighbours::entries(&self.root);
        let mut names = vec![agent::layout::used_images_dir(&self.root)];
        // A start that has failed early leaves these, and its lock.
        if !Self::lock_below(&self.root).exists() {
            names.extend([self.authority(), self.root.join(journal::LOCK_FILE), self.aside()]);
        }
        let is_of_process =
            |path: &Path| path.file_name().and_then(|name| name.to_str()?.parse::<ProcessName>().ok()).is_some();
        entries.retain(|path| names.contains(path) || is_of_process(path));
        entries
    }

    /// The directories that belong to no single process.
    pub(crate) fn shared_directories(&self) -> [PathBuf; 3] {
        [self.logs(), self.storage(), self.routes_dir()]
    }

    /// The next description while it is written.
    fn aside(&self) -> PathBuf {
        self.cluster_file().with_extension("json.new")
    }

    /// The directory of the facts that are recorded for experiments.
    pub fn records(&self) -> PathBuf {
        self.logs().join("records")
    }

    /// The path of the records and the imposed faults of a process, without their extensions.
    pub(crate) fn instruments(&self, name: ProcessName) -> PathBuf {
        self.records().join(name.to_string())
    }

    /// The directory of the logs of all processes.
    pub fn logs(&self) -> PathBuf {
        self.root.join(LOGS_DIR)
    }
}

/// The identity of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The id of its machine, which stays the same as long as the data directory exists.
    pub machine_id: String,
    /// The id of the machine's boot. A new one is written only when every process of the former boot has ended.
    pub boot_id: String,
    /// The address of the metrics of its agent. It stays the same as long as its port is free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<SocketAddr>,
}

/// The contents of `cluster.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterFile {
    format: u32,
    /// A random id, made with the data directory.
    pub cluster_id: String,
    /// The boot of this host under which the processes below were started.
    pub(crate) host_boot_id: String,
    /// The addresses of the servers themselves, without proxies, for clients.
    pub servers: BTreeMap<u64, SocketAddr>,
    /// The stable port, which leads Kubernetes clients to a ready server. `None` until a launcher that has one starts.
    #[serde(default)]
    pub kubernetes: Option<SocketAddr>,
    /// The servers that the control plane was founded with. Empty in a file that is older than this field: then all of
    /// `servers`.
    #[serde(default)]
    founders: BTreeSet<u64>,
    /// The highest number that any server ever had.
    #[serde(default)]
    last_server: u64,
    /// The number of servers that were lost or left behind, and for which no new one was added yet.
    #[serde(default)]
    pub(crate) missing_servers: u64,
    /// Whether the cluster has never been ready. Servers without data have lost nothing then: the first start failed or was
    /// interrupted. An older program did not write this.
    #[serde(default)]
    pub(crate) was_never_ready: bool,
    /// The nodes.
    pub nodes: BTreeMap<ProcessName, NodeRecord>,
    /// The image catalogue that agents are given.
    pub images: Option<PathBuf>,
    /// The directory with the configuration and the key of the Ceph cluster that agents are given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceph: Option<PathBuf>,
    /// `Some`: the agents pull images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull: Option<agent::PullOptions>,
    /// Whether programs of the machine run in place of images, unless the agents pull. They did before this field existed.
    #[serde(default = "always")]
    pub has_host_programs: bool,
    /// The directories that pods without an image see, besides those with the programs of the machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) shown: Vec<PathBuf>,
    /// The zones that the nodes get in turn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) zones: Vec<String>,
    /// The node that is kept for the clients of loads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_node: Option<ProcessName>,
    /// How closely the cluster follows Kubernetes.
    #[serde(default, with = "crate::node_options::profile_name")]
    pub profile: Profile,
    /// Whether new volumes have the directory `lost+found`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) adds_lost_and_found: bool,
    /// The first address of a cluster that was stored with the network `netns`. Its next start [converts it](crate::netns).
    #[serde(default, rename = "network", skip_serializing_if = "Option::is_none")]
    pub(crate) netns_range: Option<Ipv4Addr>,
    /// The addresses of the cluster, if each pod has a network of its own.
    #[serde(default)]
    pub pod_networks: Option<Addresses>,
    /// Whether each start chooses the best network that the machine allows.
    #[serde(default)]
    pub(crate) is_network_auto: bool,
    /// A sentence about a part of the pods' networks that the machine does not allow.
    #[serde(default)]
    pub(crate) network_note: Option<String>,
    /// The data directory in which the cluster was started last. A copy of the directory is recognised by it.
    #[serde(default)]
    directory: PathBuf,
    /// That directory itself, to recognise a copy whose original has moved.
    #[serde(default)]
    directory_id: Option<DirectoryId>,
    /// The socket of the launcher.
    pub control_socket: PathBuf,
    /// The launcher. `None` after an orderly end.
    pub launcher: Option<Identity>,
    /// The servers and agents that were started, without those that are known to have ended.
    pub processes: BTreeMap<ProcessName, Identity>,
}

const fn always() -> bool {
    true
}

impl ClusterFile {
    /// A cluster without servers and nodes.
    pub fn new(layout: &Layout) -> anyhow::Result<Self> {
        let cluster_id = random_hex()?;
        Ok(Self {
            format: FORMAT,
            directory: layout.root().to_owned(),
            directory_id: Some(DirectoryId::of(layout.root())?),
            control_socket: layout.control_socket(&cluster_id),
            cluster_id,
            host_boot_id: processes::boot_id()?,
            servers: BTreeMap::new(),
            kubernetes: None,
            founders: BTreeSet::new(),
            last_server: 0,
            missing_servers: 0,
            was_never_ready: true,
            nodes: BTreeMap::new(),
            images: None,
            ceph: None,
            pull: None,
            has_host_programs: false,
            shown: Vec::new(),
            zones: Vec::new(),
            client_node: None,
            profile: Profile::default(),
            adds_lost_and_found: false,
            netns_range: None,
            pod_networks: None,
            is_network_auto: true,
            network_note: None,
            launcher: None,
            processes: BTreeMap::new(),
        })
    }

    /// The directory in which the cluster was started last, if this one is a copy of it. The original may have moved, or be gone.
    /// A move to another file system makes a copy, too.
    #[must_use]
    pub fn copied_from(&self, layout: &Layout) -> Option<&Path> {
        let is_copy = self.directory_id.is_some_and(|id| DirectoryId::of(layout.root()).ok() != Some(id));
        is_copy.then_some(&self.directory)
    }

    /// Refuses a copy whose original was renamed, and runs. The copy would take its processes or its network for its own.
    pub(crate) fn refuse_copy_of_running(&self, layout: &Layout) -> anyhow::Result<()> {
        let Some(former) = self.copied_from(layout) else { return Ok(()) };
        let is_same_boot = self.host_boot_id == processes::boot_id()?;
        let named = self.processes.values().copied().filter(|process| is_same_boot && process.is_alive());
        // The open log of a process follows its directory. At the former path, only that tells a copy from a directory whose
        // file system has given it another inode.
        let original_of = |running| match process::data_dir_of(running) {
            Some(directory) => Some(directory).filter(|directory| directory != layout.root()),
            None => Some(former.to_owned()).filter(|former| former != layout.root()),
        };
        let started_elsewhere = || process::directories_of(self).into_iter().find(|other| other != layout.root());
        let Some(original) =
            named.chain(process::find_running(layout, self)?).find_map(original_of).or_else(started_elsewhere)
        else {
            return Ok(());
        };
        let text = format!("{} is a copy of {}, whose cluster still runs", layout.root().display(), original.display());
        Err(Refused::new(text).hint(format!("holdfast down --data-dir {}", shell_word(&original))).into())
    }

    /// The socket of the launcher, unless it is in another directory. The former path of a renamed directory may be that of
    /// another cluster now.
    pub(crate) fn own_control_socket(&self, layout: &Layout) -> Option<&Path> {
        let is_here = || DirectoryId::of(&self.directory).ok() == DirectoryId::of(layout.root()).ok();
        (self.control_socket.parent() != Some(&self.directory) || is_here()).then_some(&self.control_socket)
    }

    /// Makes this directory that of the cluster.
    pub(crate) fn move_to(&mut self, layout: &Layout) -> anyhow::Result<()> {
        layout.root().clone_into(&mut self.directory);
        self.directory_id = Some(DirectoryId::of(layout.root())?);
        self.control_socket = layout.control_socket(&self.cluster_id);
        Ok(())
    }

    /// The description of a new cluster in the same directory: without servers, and with nodes of the same names that are
    /// other machines. The numbers of the former servers are not used again.
    pub(crate) fn renewed(&self, layout: &Layout) -> anyhow::Result<Self> {
        let mut file = Self { last_server: self.highest_server(), ..Self::new(layout)? };
        (file.images, file.ceph, file.netns_range) = (self.images.clone(), self.ceph.clone(), self.netns_range);
        (file.pull, file.zones, file.client_node) = (self.pull.clone(), self.zones.clone(), self.client_node);
        (file.profile, file.adds_lost_and_found) = (self.profile, self.adds_lost_and_found);
        file.has_host_programs = self.has_host_programs;
        file.shown.clone_from(&self.shown);
        (file.pod_networks, file.is_network_auto) = (self.pod_networks, self.is_network_auto);
        for &name in self.nodes.keys() {
            file.add_node(name)?;
        }
        Ok(file)
    }

    /// Reads the description of the cluster in a data directory, if there is one. Refuses a copy whose original exists: it
    /// names the processes of the original.
    pub fn read(layout: &Layout) -> anyhow::Result<Option<Self>> {
        match Self::read_with_original(layout)? {
            Some((_, Some(original))) => {
                Err(Refused::new(cluster_file::refusal_of_copy(layout.root(), &original)).into())
            }
            Some((file, None)) => file.refuse_copy_of_running(layout).map(|()| Some(file)),
            None => Ok(None),
        }
    }

    /// Reads the description also in a copy, and returns the directory of the original with it if that still exists.
    pub(crate) fn read_with_original(layout: &Layout) -> anyhow::Result<Option<(Self, Option<PathBuf>)>> {
        let path = layout.cluster_file();
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                let refused = access::refusal_of_stranger(layout);
                return Err(refused.filter(|_| error.kind() == io::ErrorKind::PermissionDenied).map_or_else(
                    || anyhow::Error::new(error).context(format!("reading {}", path.display())),
                    anyhow::Error::new,
                ));
            }
        };
        let file: Self = serde_json::from_str(&text).with_context(|| format!("reading {}", path.display()))?;
        anyhow::ensure!(
            file.format == FORMAT,
            "{} has format {}: this version reads only format {FORMAT}",
            path.display(),
            file.format
        );
        Ok(Some((file, cluster_file::original_of(layout.root(), &text))))
    }

    /// Replaces the file at once, so that readers never see half of it.
    pub(crate) fn write(&self, layout: &Layout) -> anyhow::Result<()> {
        let path = layout.cluster_file();
        let aside = layout.aside();
        let write = || -> io::Result<()> {
            let mut file = File::create(&aside)?;
            // Clients of other users find the servers here, with any mask for new files.
            file.set_permissions(Permissions::from_mode(0o644))?;
            file.write_all(&serde_json::to_vec_pretty(self)?)?;
            file.sync_all()?;
            fs::rename(&aside, &path)
        };
        write().with_context(|| format!("writing {}", path.display()))
    }

    /// Every name of the cluster: servers, then nodes.
    pub fn names(&self) -> Vec<ProcessName> {
        self.servers.keys().map(|&id| ProcessName::Server(id)).chain(self.nodes.keys().copied()).collect()
    }

    /// The faults of links that apply to the traffic of its pods.
    pub const fn pod_links(&self) -> PodLinks {
        match (&self.pod_networks, &self.netns_range) {
            (Some(_), _) => PodLinks::All,
            (None, Some(_)) => PodLinks::CutsOfNodes,
            (None, None) => PodLinks::None,
        }
    }

    /// The servers that the control plane was founded with, including those that were removed.
    pub(crate) fn founders(&self) -> Vec<u64> {
        if self.founders.is_empty() {
            self.servers.keys().copied().collect()
        } else {
            self.founders.iter().copied().collect()
        }
    }

    /// Adds a server, with a number that was never used.
    pub(crate) fn add_server(&mut self, address: SocketAddr) -> u64 {
        self.founders = self.founders().into_iter().collect();
        self.last_server = self.highest_server() + 1;
        self.servers.insert(self.last_server, address);
        self.last_server
    }

    /// Removes a server. Its number is not used again.
    pub(crate) fn remove_server(&mut self, id: u64) {
        self.founders = self.founders().into_iter().collect();
        self.last_server = self.highest_server();
        self.servers.remove(&id);
        self.processes.remove(&ProcessName::Server(id));
    }

    /// Replaces all servers by one, which founds the control plane anew. The others count as missing.
    pub(crate) fn replace_servers(&mut self, id: u64) {
        self.missing_servers = self.server_count().saturating_sub(1);
        self.servers.clone().into_keys().for_each(|former| self.remove_server(former));
        self.founders.clear();
        self.servers.insert(id, ANY_PORT);
    }

    /// The highest number that any server ever had.
    pub(crate) fn highest_server(&self) -> u64 {
        let known = self.servers.keys().chain(&self.founders).copied().max().unwrap_or_default();
        self.last_server.max(known)
    }

    /// How many servers the cluster has once the missing ones are replaced.
    pub(crate) fn server_count(&self) -> u64 {
        self.servers.len() as u64 + self.missing_servers
    }

    /// Adds a node that does not exist yet.
    pub(crate) fn add_node(&mut self, name: ProcessName) -> io::Result<()> {
        self.nodes.insert(name, NodeRecord { machine_id: random_hex()?, boot_id: random_hex()?, metrics: None });
        Ok(())
    }

    /// Gives every node a new boot id. Every process of its pods must have ended: the servers take a new boot id as
    /// proof of that.
    pub(crate) fn reboot_nodes(&mut self) -> io::Result<()> {
        for node in self.nodes.values_mut() {
            node.boot_id = random_hex()?;
        }
        Ok(())
    }
}

/// 128 random bits.
pub(crate) fn random_hex() -> io::Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(data_encoding::HEXLOWER.encode(&bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_written() {
        for text in ["s1", "n12"] {
            assert_eq!(text.parse::<ProcessName>().unwrap().to_string(), text);
        }
        for text in ["", "s", "s0", "x1", "n01", "n-1", "n+1", "é1", "1"] {
            assert!(text.parse::<ProcessName>().is_err(), "{text} was taken for a name");
        }
    }

    #[test]
    fn a_directory_is_resolved_whether_or_not_it_exists() {
        let own = std::env::current_dir().unwrap();
        for path in ["none", "no/ne"] {
            assert_eq!(Layout::resolve(Path::new(path)).unwrap(), own.join(path));
        }
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        std::os::unix::fs::symlink("real", dir.join("link")).unwrap();
        assert_eq!(Layout::resolve(&dir.join("link")).unwrap(), dir.join("real"));
        assert_eq!(Layout::create(&dir.join("link")).unwrap().root(), dir.join("real"));
        assert_eq!(Layout::resolve(&dir.join("link")).unwrap(), dir.join("real"));
    }

    #[test]
    fn the_cluster_file_survives_writing_and_reading() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        assert_eq!(ClusterFile::read(&layout).unwrap(), None);
        let mut file = ClusterFile::new(&layout).unwrap();
        file.servers.insert(1, "127.0.0.1:4001".parse().unwrap());
        file.add_node(ProcessName::Node(1)).unwrap();
        file.processes.insert(ProcessName::Node(1), Identity::of_self().unwrap());
        file.write(&layout).unwrap();
        assert_eq!(ClusterFile::read(&layout).unwrap(), Some(file));
    }

    #[test]
    fn a_copy_is_told_from_a_renamed_directory_even_in_the_place_of_its_original() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| Layout::create(&dir.path().join(name)).unwrap();
        let mut file = ClusterFile::new(&at("first")).unwrap();
        fs::rename(dir.path().join("first"), dir.path().join("renamed")).unwrap();
        for (name, is_copy) in [("renamed", false), ("copy", true), ("first", true)] {
            file.write(&at(name)).unwrap();
            assert_eq!(file.copied_from(&at(name)).is_some(), is_copy, "{name}");
        }
        assert_eq!(ClusterFile::read(&at("renamed")).unwrap().as_ref(), Some(&file));
        file.move_to(&at("copy")).unwrap();
        assert_eq!(file.copied_from(&at("copy")), None);
    }

    #[test]
    fn a_copy_is_refused_while_the_processes_of_its_lost_original_run() {
        let dir = tempfile::tempdir().unwrap();
        let [first, copy] = ["first", "copy"].map(|name| Layout::create(&dir.path().join(name)).unwrap());
        let mut file = ClusterFile::new(&first).unwrap();
        file.write(&copy).unwrap();
        assert!(ClusterFile::read(&copy).is_ok());
        file.processes.insert(ProcessName::Node(1), Identity::of_self().unwrap());
        file.write(&copy).unwrap();
        assert!(ClusterFile::read(&copy).unwrap_err().to_string().contains("still runs"));
    }

    #[test]
    fn a_long_data_directory_gets_a_short_socket() {
        let dir = tempfile::tempdir().unwrap();
        let long = dir.path().join("x".repeat(120));
        let layout = Layout::create(&long).unwrap();
        let id = random_hex().unwrap();
        assert!(layout.control_socket(&id).starts_with("/tmp"));
        assert!(layout.control_socket(&id).as_os_str().len() <= SOCKET_PATH_BYTES_MAX);
    }

    #[test]
    fn the_lock_is_held_once() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let held = layout.try_lock().unwrap();
        assert!(held.is_some());
        assert!(layout.try_lock().unwrap().is_none());
        drop(held);
        assert!(layout.try_lock().unwrap().is_some());
    }
}
