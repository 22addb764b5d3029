//! The processes of a cluster: the command line of each, and how to recognise those that another launcher started.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command as StdCommand, Stdio};

use agent::volume::{UsedVolume, abort_ceph_mounts, has_ceph_mounts};
use anyhow::Context as _;
use container_runtime::container_dir::{SHIM_FILE, ShimFile};
use container_runtime::files::read_json;
use container_runtime::marks::{
    self, CONTAINER_DIR_VARIABLE, NODE_DIR_VARIABLE, NODE_MARK_VARIABLE, node_mark, variable,
};
use container_runtime::processes::{self, Identity};
use fault_hooks::Observation;
use faults::ProcessName;
use tokio::process::{Child, Command};

use crate::layout::{ClusterFile, LOGS_DIR, Layout, NETWORK_DIR};
use crate::node_options;
use crate::procfs::{self, Table};
use crate::up::UpOptions;

/// The verb that runs a server.
pub const SERVER_VERB: &str = "server";
/// The verb that runs an agent.
pub const AGENT_VERB: &str = "agent";
/// The verbs that take options from variables, with the beginning of the names of these variables.
pub const OPTION_VARIABLES: [(&str, &str); 2] = [(SERVER_VERB, "HOLDFAST_SERVER_"), (AGENT_VERB, "HOLDFAST_AGENT_")];
/// The verb that starts a cluster, and launches it itself unless it is detached.
const UP_VERB: &str = "up";
/// The hidden verb that watches over a container.
const SHIM_VERB: &str = "shim";
/// The hidden verb that runs the launcher of `up --detach`.
pub const LAUNCHER_VERB: &str = "launcher";

/// The hidden verb that runs the network daemon.
pub(crate) const NETWORK_DAEMON_VERB: &str = "network-daemon";

/// How deep below `<node dir>/pods` a shim may write its `<uid>/…/shim.json`.
const SHIM_DEPTH_MAX: usize = 4;

/// The arguments of a server: `server --name s1 --id 1 --listen ADDR --data-dir DIR --cluster-id HEX --routes FILE
/// --bootstrap-names s1,s2,s3`, or with `--join ADDR,…` in their place for one that was added later.
///
/// `--bootstrap-names` are the first members, in the order of their ids: a new data directory starts with these voters.
/// The routes are the proxies that lead from this server to each other one, and so are the addresses to join by.
pub fn server_arguments(
    layout: &Layout,
    file: &ClusterFile,
    id: u64,
    listen: SocketAddr,
    routes: &BTreeMap<u64, SocketAddr>,
) -> Vec<OsString> {
    let name = ProcessName::Server(id);
    let mut arguments = Arguments::new(SERVER_VERB);
    arguments.flag("--name", name.to_string());
    arguments.flag("--id", id.to_string());
    arguments.flag("--listen", listen.to_string());
    arguments.flag("--data-dir", layout.process_dir(name));
    arguments.flag("--cluster-id", &file.cluster_id);
    arguments.flag("--routes", layout.routes(name));
    arguments.0.extend(node_options::profile_flag(file));
    let founders = file.founders();
    if founders.contains(&id) {
        let names: Vec<String> = founders.into_iter().map(|id| ProcessName::Server(id).to_string()).collect();
        arguments.flag("--bootstrap-names", names.join(","));
    } else {
        let others: Vec<String> = routes.values().map(ToString::to_string).collect();
        arguments.flag("--join", others.join(","));
    }
    arguments.0
}

/// The arguments of an agent: `agent --name n1 --data-dir DIR --cluster-id HEX --boot-id HEX --machine-id HEX
/// --storage-root DIR --service-proxy shared [--images FILE] --routes FILE`, with `--pod-cidr RANGE --network-dir DIR`
/// if each pod has a network of its own.
///
/// The routes are the proxies that lead from this agent to each server.
pub fn agent_arguments(layout: &Layout, file: &ClusterFile, name: ProcessName) -> anyhow::Result<Vec<OsString>> {
    let node = file.nodes.get(&name).with_context(|| format!("node {name} not found"))?;
    let mut arguments = Arguments::new(AGENT_VERB);
    arguments.flag("--name", name.to_string());
    arguments.flag("--data-dir", layout.process_dir(name));
    arguments.flag("--cluster-id", &file.cluster_id);
    arguments.flag("--boot-id", &node.boot_id);
    arguments.flag("--machine-id", &node.machine_id);
    arguments.flag("--storage-root", layout.storage());
    // All agents are on this one machine.
    arguments.flag("--service-proxy", "shared");
    if let Some((addresses, number)) = file.pod_networks.zip(name.node_number()) {
        let pods = addresses.pods(number);
        arguments.flag("--pod-cidr", format!("{}/{}", pods.first, pods.bits));
        arguments.flag("--network-dir", layout.network());
    }
    if let Some(images) = &file.images {
        arguments.flag("--images", images);
    }
    if let Some(ceph) = &file.ceph {
        arguments.flag("--ceph", ceph);
    }
    arguments.0.extend(node_options::agent_arguments(file, name));
    arguments.flag("--routes", layout.routes(name));
    Ok(arguments.0)
}

/// Writes the addresses by which a process reaches each server. The file is replaced at once, since the process may be
/// reading it.
pub fn write_routes(layout: &Layout, name: ProcessName, routes: &BTreeMap<u64, SocketAddr>) -> std::io::Result<()> {
    let path = layout.routes(name);
    let aside = path.with_extension("new");
    fs::write(&aside, api::routes::to_text(routes))?;
    fs::rename(&aside, &path)
}

/// The arguments of a launcher without a terminal: `launcher --data-dir DIR [--servers N] [--agents N] [--images FILE]
/// [--ceph DIR] [--network KIND] [--server-argument=ARG]… [--agent-argument=ARG]…`.
pub fn launcher_arguments(layout: &Layout, options: &UpOptions) -> Vec<OsString> {
    let mut arguments = Arguments::new(LAUNCHER_VERB);
    arguments.flag("--data-dir", layout.root());
    if let Some(servers) = options.servers {
        arguments.flag("--servers", servers.to_string());
    }
    if let Some(agents) = options.agents {
        arguments.flag("--agents", agents.to_string());
    }
    if let Some(images) = &options.images {
        arguments.flag("--images", images);
    }
    if let Some(ceph) = &options.ceph {
        arguments.flag("--ceph", ceph);
    }
    if let Some(network) = options.network {
        arguments.flag("--network", network.argument());
    }
    if let Some(bytes) = options.history_bytes {
        arguments.flag("--history", bytes.to_string());
    }
    arguments.0.extend(options.nodes.launcher_arguments());
    if options.allows_privileged {
        arguments.0.push("--allow-privileged".into());
    }
    if options.moved {
        arguments.0.push("--moved".into());
    }
    // Joined by `=`, because the values are flags themselves.
    for (flag, values) in
        [("--server-argument=", &options.server_arguments), ("--agent-argument=", &options.agent_arguments)]
    {
        for value in values {
            let mut joined = OsString::from(flag);
            joined.push(value);
            arguments.0.push(joined);
        }
    }
    arguments.0
}

/// The version of the program that a process runs, if that is a `holdfast` before 0.6.0. This runs that program, so the process
/// must be one that a launcher has recorded: anybody can imitate a command line.
pub(crate) fn outdated_version(process: Identity) -> Option<String> {
    /// The minor number of the oldest version whose running cluster can be taken over.
    const MINOR_MIN: u32 = 6;
    // This path leads to the program even after it was replaced.
    let program = PathBuf::from(format!("/proc/{}/exe", process.pid));
    let identity = |path: &Path| fs::metadata(path).map(|metadata| (metadata.dev(), metadata.ino())).ok();
    if identity(&program) == identity(Path::new("/proc/self/exe")) || !process.is_alive() {
        return None;
    }
    let output = StdCommand::new(program).arg("--version").stdin(Stdio::null()).output().ok()?;
    let version = str::from_utf8(&output.stdout).ok()?.strip_prefix("holdfast ")?.split_whitespace().next()?;
    let minor: u32 = version.strip_prefix("0.")?.split('.').next()?.parse().ok()?;
    (minor < MINOR_MIN).then(|| version.to_owned())
}

/// Starts a process in a group of its own, with its output appended to a log.
pub fn spawn(
    executable: &Path,
    arguments: &[OsString],
    log: &Path,
    input: Stdio,
    has_own_group: bool,
) -> anyhow::Result<(Child, Identity)> {
    start(command(executable, arguments, log)?, input, has_own_group)
}

pub(crate) fn start(mut command: Command, input: Stdio, has_own_group: bool) -> anyhow::Result<(Child, Identity)> {
    command.stdin(input);
    if has_own_group {
        // Ctrl-C on the terminal must reach only the launcher, which then stops the others in order.
        command.process_group(0);
    }
    let child = command.spawn().with_context(|| format!("starting {}", command.as_std().get_program().display()))?;
    let process = child.id().and_then(Identity::of_child).context("reading the entry of the process in /proc")?;
    Ok((child, process))
}

/// The command for a process of the cluster, with its output appended to a log.
pub(crate) fn command(executable: &Path, arguments: &[OsString], log: &Path) -> anyhow::Result<Command> {
    let open = || File::options().create(true).append(true).open(log);
    let output = open().with_context(|| format!("opening {}", log.display()))?;
    let errors = output.try_clone().with_context(|| format!("opening {}", log.display()))?;
    let mut command = Command::new(executable);
    command.args(arguments).stdout(output).stderr(errors);
    // The launcher may itself run in a pod. The processes that it starts must not carry the marks of that pod.
    command.env_remove(NODE_DIR_VARIABLE).env_remove(NODE_MARK_VARIABLE).env_remove(CONTAINER_DIR_VARIABLE);
    // The user may have a token for another cluster.
    command.env_remove("HOLDFAST_TOKEN").env_remove("HOLDFAST_TOKEN_FILE");
    // These options are for a server or an agent that the user starts by hand.
    for (name, _) in std::env::vars_os() {
        if OPTION_VARIABLES.iter().any(|(_, prefix)| name.as_encoded_bytes().starts_with(prefix.as_bytes())) {
            command.env_remove(name);
        }
    }
    Ok(command)
}

/// The present path of the data directory in which a process of a cluster has its log, if this user may know it.
pub(crate) fn data_dir_of(process: Identity) -> Option<PathBuf> {
    let log = fs::read_link(format!("/proc/{}/fd/1", process.pid)).ok()?;
    Some(log.parent().filter(|logs| logs.ends_with(LOGS_DIR))?.parent()?.to_owned())
}

/// The running servers and agents of a cluster, found by their command lines.
///
/// This also finds those that a launcher started and could not write down before it was killed.
pub(crate) fn find_running(layout: &Layout, file: &ClusterFile) -> anyhow::Result<Vec<Identity>> {
    let names = file.names();
    let table = Table::read();
    Ok(table.processes().filter(|&process| names.iter().any(|&name| runs_as(layout, name, process))).collect())
}

/// The data directories in which servers or agents with the id of this cluster run.
pub(crate) fn directories_of(file: &ClusterFile) -> Vec<PathBuf> {
    let has_id = |process: &Identity| {
        procfs::arguments(*process).windows(2).any(|pair| pair[0] == "--cluster-id" && pair[1] == *file.cluster_id)
    };
    Table::read().processes().filter(has_id).filter_map(data_dir_of).collect()
}

/// Whether a process of a pod runs on any node.
pub(crate) fn has_pods(layout: &Layout, file: &ClusterFile) -> bool {
    let table = Table::read();
    file.nodes.keys().any(|&name| {
        let recorded = recorded(&layout.process_dir(name));
        table.processes().any(|process| recorded.contains(&process) || is_marked(layout, file, name, process))
    })
}

/// Kills every process of a node: its agent, its pods' shims, and all that they started. Detaches the mounts of its
/// privileged pods.
///
/// Returns only when none is left, so that the caller may give the node a new boot id.
pub(crate) fn kill_node(layout: &Layout, file: &ClusterFile, name: ProcessName) -> anyhow::Result<()> {
    /// A process that takes longer may wait for a mount whose program was killed with it.
    const WITHIN_MS: u64 = 2_000;
    let (is_of_node, dir) = (of_node(layout, file, name), layout.process_dir(name));
    // A process that waits for a slow or hanging volume cannot be killed. The launcher imposes the active faults again.
    for disk in UsedVolume::of_node(&dir).iter().filter_map(|volume| volume.as_fuse(&layout.storage())) {
        disk.release_waiters().with_context(|| format!("ending the faults of the volumes of {name}"))?;
    }
    if has_ceph_mounts(&dir) && procfs::kill_families_within(WITHIN_MS, &is_of_node).is_err() {
        abort_ceph_mounts(&dir).with_context(|| format!("ending the mounts of {name}"))?;
    }
    procfs::kill_families(is_of_node).with_context(|| format!("processes of {name} are still running"))?;
    crate::record::note(layout, &Observation::NodeDied { at_ms: fault_hooks::true_ms(), node: name.to_string() });
    agent::privileged::release_mounts(&dir).with_context(|| format!("unmounting the host paths of {name}"))
}

/// Kills the pods of a node whose agent has ended, and leaves the programs that serve its mounts.
pub(crate) fn kill_pods(layout: &Layout, file: &ClusterFile, name: ProcessName) -> anyhow::Result<()> {
    /// A process that takes longer waits for its mount, and ends only with that.
    const WITHIN_MS: u64 = 6_000;
    let is_of_node = of_node(layout, file, name);
    procfs::kill_families_within(WITHIN_MS, |process| !agent::volume::is_ceph_client(process) && is_of_node(process))
        .map(drop)
}

/// Pauses every process of these nodes, and returns them when none runs, or after the time.
pub(crate) fn pause_nodes(
    layout: &Layout,
    file: &ClusterFile,
    names: &[ProcessName],
    within_ms: u64,
) -> anyhow::Result<BTreeSet<Identity>> {
    let tests: Vec<_> = names.iter().map(|&name| of_node(layout, file, name)).collect();
    procfs::pause_families(|process| tests.iter().any(|is_of_node| is_of_node(process)), within_ms)
}

/// The test for the agent of a node, and for the processes of its pods.
fn of_node(layout: &Layout, file: &ClusterFile, name: ProcessName) -> impl Fn(Identity) -> bool {
    let recorded = recorded(&layout.process_dir(name));
    move |process| {
        recorded.contains(&process) || runs_as(layout, name, process) || is_marked(layout, file, name, process)
    }
}

/// Whether a process belongs to a pod of the node, by its environment. The mark is valid even if the data directory was
/// moved after the start of the process. Processes without a mark are recognised by the directory.
///
/// A shim that has just started has not written its file yet, but has the mark.
fn is_marked(layout: &Layout, file: &ClusterFile, name: ProcessName, process: Identity) -> bool {
    let environ = marks::environ(process.pid);
    match variable(&environ, NODE_MARK_VARIABLE) {
        Some(mark) => mark == OsStr::new(&node_mark(&file.cluster_id, &name.to_string())),
        None => variable(&environ, NODE_DIR_VARIABLE).is_some_and(|dir| Path::new(dir) == layout.process_dir(name)),
    }
}

/// Whether a process is the server or agent of this name, by its command line.
fn runs_as(layout: &Layout, name: ProcessName, process: Identity) -> bool {
    let verb = match name {
        ProcessName::Server(_) => SERVER_VERB,
        ProcessName::Node(_) => AGENT_VERB,
    };
    let arguments = procfs::arguments(process);
    let data_dir = layout.process_dir(name);
    arguments.get(1).is_some_and(|argument| argument == verb)
        && arguments.windows(2).any(|pair| pair[0] == "--data-dir" && pair[1] == *data_dir)
}

/// The data directories of the clusters that a process seems to launch, or to be a server or an agent of.
pub(crate) fn roots_of(process: Identity) -> Vec<PathBuf> {
    let root_of_lock =
        |file: PathBuf| file.parent().filter(|root| Layout::lock_below(root) == file).map(Path::to_owned);
    let mut roots: Vec<PathBuf> = procfs::open_files(process).filter_map(root_of_lock).collect();
    let arguments = procfs::arguments(process);
    if [SERVER_VERB, AGENT_VERB].iter().any(|verb| arguments.get(1).is_some_and(|argument| argument == verb)) {
        let data_dir = arguments.windows(2).find(|pair| pair[0] == "--data-dir").map(|pair| Path::new(&pair[1]));
        roots.extend(data_dir.and_then(Path::parent).filter(|root| root.is_absolute()).map(Path::to_owned));
    }
    roots
}

/// Whether a process belongs to a cluster whose data directory was removed while it ran. Launchers, servers, agents and
/// shims keep a file in it open, and have its path on their command line.
pub(crate) fn is_orphan(root: &Path, process: Identity) -> bool {
    let arguments = procfs::arguments(process);
    let is_launcher = arguments.iter().any(|argument| argument == UP_VERB || argument == LAUNCHER_VERB);
    if is_launcher && procfs::removed_files(process).contains(&Layout::lock_below(root)) {
        return true;
    }
    if matches!(&arguments[..], [_, verb, _, dir] if verb == NETWORK_DAEMON_VERB && *dir == root.join(NETWORK_DIR)) {
        return procfs::removed_files(process).contains(&root.join(NETWORK_DIR));
    }
    let dir_flag = match arguments.get(1).and_then(|verb| verb.to_str()) {
        Some(SERVER_VERB | AGENT_VERB) => "--data-dir",
        Some(SHIM_VERB) => "--dir",
        _ => return false,
    };
    let dir = arguments.windows(2).find(|pair| pair[0] == dir_flag).map(|pair| Path::new(&pair[1]));
    let is_own = |dir: &&Path| {
        let name = dir.strip_prefix(root).ok().and_then(|below| below.iter().next()?.to_str());
        name.is_some_and(|name| name.parse::<ProcessName>().is_ok())
    };
    dir.filter(is_own).is_some_and(|dir| procfs::removed_files(process).iter().any(|file| file.starts_with(dir)))
}

/// The shims and containers that are recorded in the files of a node's pods. Processes with unreadable files are found
/// by their environment instead.
fn recorded(node_dir: &Path) -> Vec<Identity> {
    shim_files(node_dir).into_iter().flat_map(|file| [file.shim, file.container]).collect()
}

/// The files of a node's shims that were written in this boot.
pub(crate) fn shim_files(node_dir: &Path) -> Vec<ShimFile> {
    let boot_id = processes::boot_id();
    let mut found = Vec::new();
    let mut open: Vec<(PathBuf, usize)> = vec![(node_dir.join("pods"), 0)];
    while let Some((directory, depth)) = open.pop() {
        let Ok(entries) = fs::read_dir(&directory) else { continue };
        for entry in entries.flatten() {
            // This does not follow symbolic links: a volume may contain any.
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            if is_directory && depth < SHIM_DEPTH_MAX {
                open.push((entry.path(), depth + 1));
            } else if entry.file_name() == SHIM_FILE
                && let Ok(Some(file)) = read_json::<ShimFile>(&entry.path())
                && boot_id.as_ref().is_ok_and(|boot_id| *boot_id == file.boot_id)
            {
                found.push(file);
            }
        }
    }
    found
}

struct Arguments(Vec<OsString>);

impl Arguments {
    fn new(verb: &str) -> Self {
        Self(vec![verb.into()])
    }

    fn flag(&mut self, flag: &str, value: impl Into<OsString>) {
        self.0.push(flag.into());
        self.0.push(value.into());
    }
}

#[cfg(test)]
mod tests {
    use std::process::Child as StdChild;

    use super::*;

    const NODE: ProcessName = ProcessName::Node(1);

    fn fixture() -> (tempfile::TempDir, Layout, ClusterFile) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let mut file = ClusterFile::new(&layout).unwrap();
        for id in 1..=3 {
            file.servers.insert(id, SocketAddr::from(([127, 0, 0, 1], 4000)));
        }
        file.add_node(NODE).unwrap();
        (dir, layout, file)
    }

    fn text(arguments: &[OsString]) -> String {
        arguments.iter().map(|argument| argument.to_str().unwrap()).collect::<Vec<_>>().join(" ")
    }

    fn process_of(child: &StdChild) -> Identity {
        Identity::of_child(child.id()).unwrap()
    }

    #[test]
    fn the_arguments_of_a_server_and_of_an_agent() {
        let (_dir, layout, mut file) = fixture();
        let root = layout.root().display().to_string();
        let address = SocketAddr::from(([127, 0, 0, 1], 5000));
        assert_eq!(
            text(&server_arguments(&layout, &file, 1, address, &BTreeMap::new())),
            format!(
                "server --name s1 --id 1 --listen 127.0.0.1:5000 --data-dir {root}/s1 --cluster-id {} \
                 --routes {root}/routes/s1 --bootstrap-names s1,s2,s3",
                file.cluster_id
            )
        );
        file.remove_server(3);
        assert_eq!(file.add_server(address), 4, "no number is used twice");
        let others = [(1, address), (2, SocketAddr::from(([127, 0, 0, 1], 6000)))].into();
        assert_eq!(
            text(&server_arguments(&layout, &file, 4, address, &others)),
            format!(
                "server --name s4 --id 4 --listen 127.0.0.1:5000 --data-dir {root}/s4 --cluster-id {} \
                 --routes {root}/routes/s4 --join 127.0.0.1:5000,127.0.0.1:6000",
                file.cluster_id
            )
        );
        let first = text(&server_arguments(&layout, &file, 1, address, &others));
        assert!(first.ends_with("--bootstrap-names s1,s2,s3"), "the first ones stay the first ones: {first}");
        file.images = Some("/images.yaml".into());
        let node = &file.nodes[&NODE];
        assert_eq!(
            text(&agent_arguments(&layout, &file, NODE).unwrap()),
            format!(
                "agent --name n1 --data-dir {root}/n1 --cluster-id {} --boot-id {} --machine-id {} \
                 --storage-root {root}/storage --service-proxy shared --images /images.yaml --routes {root}/routes/n1",
                file.cluster_id, node.boot_id, node.machine_id
            )
        );
    }

    #[test]
    fn killing_a_node_takes_marked_and_recorded_processes_and_nothing_else() {
        let (_dir, layout, file) = fixture();
        let node_dir = layout.process_dir(NODE);
        let sleep = || StdCommand::new("sleep").arg("60").spawn().unwrap();
        let marked = |dir: &Path| StdCommand::new("sleep").arg("60").env(NODE_DIR_VARIABLE, dir).spawn().unwrap();
        let of_cluster = |cluster: &str| {
            let mut sleep = StdCommand::new("sleep");
            sleep.arg("60").env(NODE_MARK_VARIABLE, node_mark(cluster, "n1")).env(NODE_DIR_VARIABLE, &node_dir);
            sleep.spawn().unwrap()
        };
        let mut new_shim = of_cluster(&file.cluster_id);
        // Its cluster was here, and was moved.
        let mut moved = of_cluster("other");
        let (mut shim, mut marked, mut other) =
            (sleep(), marked(&node_dir), marked(&layout.process_dir(ProcessName::Node(2))));
        let mut stranger = sleep();
        let write = |uid: &str, process: Identity| {
            let dir = node_dir.join("pods").join(uid);
            fs::create_dir_all(&dir).unwrap();
            let file = ShimFile { boot_id: processes::boot_id().unwrap(), shim: process, container: process };
            fs::write(dir.join(SHIM_FILE), serde_json::to_vec(&file).unwrap()).unwrap();
        };
        write("a/main", process_of(&shim));
        // The pid was taken by another process since.
        write("b", Identity { start_time: 1, ..process_of(&stranger) });
        // A child between fork and exec still has the environment of this test: wait for the real one.
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        let has_marks =
            |child: &StdChild| variable(&marks::environ(process_of(child).pid), NODE_DIR_VARIABLE).is_some();
        while ![&marked, &new_shim, &moved].into_iter().all(has_marks) && std::time::Instant::now() < deadline {
            std::thread::yield_now();
        }
        kill_node(&layout, &file, NODE).unwrap();
        assert!(![&shim, &marked, &new_shim].into_iter().any(process_of_is_alive));
        assert!([&other, &stranger, &moved].into_iter().all(process_of_is_alive));
        for child in [&mut other, &mut stranger, &mut moved] {
            child.kill().unwrap();
        }
        for child in [&mut shim, &mut marked, &mut new_shim, &mut other, &mut stranger, &mut moved] {
            child.wait().unwrap();
        }
    }

    fn process_of_is_alive(child: &StdChild) -> bool {
        process_of(child).is_alive()
    }
}
