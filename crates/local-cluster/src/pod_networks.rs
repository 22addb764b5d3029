//! The launcher's part in a network for each pod: it starts the network daemon, and keeps the namespaces of the nodes open, so that
//! a new daemon continues with them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use container_runtime::refusal::Refusal;
use pod_network::addresses::{Addresses, private};
use pod_network::daemon::Started;
use pod_network::directory::{Directory, Holder, Plan, USER_NAMESPACE};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;
use tokio::time::Instant;

use crate::layout::{ClusterFile, Layout};
use crate::process::{self, NETWORK_DAEMON_VERB};
use crate::stop;

/// How long a daemon may take to build the network.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The least time between two starts of a daemon.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct PodNetworks {
    pub(crate) addresses: Addresses,
    pub(crate) directory: Arc<Directory>,
    layout: Layout,
    executable: PathBuf,
    /// Keeps other clusters from taking the addresses. The daemon has it as its standard input.
    reservation: OwnedFd,
    namespaces: BTreeMap<u8, File>,
    daemon: Option<Child>,
    started_at: Instant,
}

impl PodNetworks {
    /// Starts a daemon, in place of that of a former launcher. `routes` has the contents of `/proc/net/route`.
    pub(crate) async fn start(
        layout: &Layout,
        file: &mut ClusterFile,
        executable: &Path,
        (has_pods, is_private): (bool, bool),
        routes: &str,
    ) -> anyhow::Result<Self> {
        let path = layout.network();
        let directory = Directory::create(&path).with_context(|| format!("creating {}", path.display()))?;
        let mut namespaces = directory.namespaces(Holder::Daemon)?;
        if namespaces.is_empty() {
            namespaces.extend(user_namespace_of_pods(layout, file).map(|found| (USER_NAMESPACE, found)));
        }
        stop::kill_network_daemon(&directory)?;
        let mut candidates: Vec<Addresses> = file.pod_networks.into_iter().collect();
        if !has_pods {
            candidates.extend(Addresses::candidates());
            // Pods cannot reach other machines whose addresses equal their own second ones.
            candidates.sort_by_key(|addresses| is_routed(private(addresses.all().first), routes));
        }
        let free = candidates
            .into_iter()
            .find_map(|addresses| Some((addresses.with_private(is_private), addresses.reserve().ok()?)));
        let taken = "other clusters have taken the addresses for pods (holdfast clusters lists them)";
        let (addresses, reservation) = free.ok_or_else(|| Refusal::passing(taken.to_owned()))?;
        let nodes = file.nodes.keys().filter_map(|name| name.node_number()).collect();
        directory.set_plan(&Plan {
            addresses,
            nodes,
            cuts_lookups: file.profile.node_settings().resolves_only_by_dns,
        })?;
        directory.set_faults(&[])?;
        directory.clear_hits().context("removing the hits of earlier faults")?;
        let directory = Arc::new(directory);
        let (layout, executable, started_at) = (layout.clone(), executable.to_owned(), Instant::now());
        let mut networks =
            Self { addresses, directory, layout, executable, reservation, namespaces, daemon: None, started_at };
        networks.record_namespaces()?;
        if let Some(lack) = networks.start_daemon().await? {
            file.network_note = Some(format!("programs in pods cannot change their user: {lack}"));
        }
        Ok(networks)
    }

    fn record_namespaces(&self) -> std::io::Result<()> {
        self.directory.hold(Holder::Launcher, self.namespaces.iter().map(|(key, file)| (*key, file.as_fd())))
    }

    /// Returns when the network is complete, with the reason if it has no subordinate ids.
    pub(crate) async fn start_daemon(&mut self) -> anyhow::Result<Option<String>> {
        self.started_at = Instant::now();
        let (log, arguments) =
            (self.layout.network_log(), [NETWORK_DAEMON_VERB.into(), "--dir".into(), self.layout.network().into()]);
        let mut command = process::command(&self.executable, &arguments, &log)?;
        command.stdin(self.reservation.try_clone()?).stdout(Stdio::piped()).process_group(0);
        let mut daemon = command.spawn().with_context(|| format!("starting {}", self.executable.display()))?;
        let mut lines = BufReader::new(daemon.stdout.take().expect("invariant: it is a pipe")).lines();
        let started = match tokio::time::timeout(START_TIMEOUT, lines.next_line()).await {
            Ok(Ok(Some(line))) => serde_json::from_str::<Started>(&line).unwrap_or(Err(line)).map_err(Refusal::of),
            _ => Err(Refusal::passing(format!("the network daemon did not start (tail {})", log.display()))),
        };
        if started.is_err() {
            daemon.kill().await?;
        }
        let lack = started?;
        self.daemon = Some(daemon);
        for (key, namespace) in self.directory.namespaces(Holder::Daemon)? {
            self.namespaces.entry(key).or_insert(namespace);
        }
        self.record_namespaces()?;
        Ok(lack)
    }

    /// Gives a new node its network. The daemon builds the network only at its start, so it is restarted. Pods keep their namespaces.
    pub(crate) async fn add_node(&mut self, number: u8) -> anyhow::Result<()> {
        let mut plan = self.directory.plan()?;
        plan.nodes.push(number);
        self.directory.set_plan(&plan)?;
        if let Some(mut daemon) = self.daemon.take() {
            daemon.kill().await.context("ending the network daemon")?;
        }
        self.start_daemon().await.map(drop)
    }

    /// Waits until the daemon has ended, and the next one may start.
    pub(crate) async fn needs_daemon(&mut self) {
        if let Some(daemon) = &mut self.daemon {
            // An error, too, means that there is no such process.
            let _ = daemon.wait().await;
        }
        tokio::time::sleep_until(self.started_at + RESTART_PAUSE).await;
    }
}

/// The user namespace to which the networks of running pods belong. Their shims keep it open.
fn user_namespace_of_pods(layout: &Layout, file: &ClusterFile) -> Option<File> {
    let shims =
        file.nodes.keys().flat_map(|&name| process::shim_files(&layout.process_dir(name))).map(|file| file.shim);
    let open_files =
        shims.filter(|shim| shim.is_alive()).filter_map(|shim| fs::read_dir(format!("/proc/{}/fd", shim.pid)).ok());
    let is_it = |path: &PathBuf| fs::read_link(path).is_ok_and(|link| link.to_string_lossy().starts_with("user:["));
    open_files.flatten().flatten().map(|entry| entry.path()).filter(is_it).find_map(|path| File::open(path).ok())
}

/// Whether this machine has a route, other than the default one, into the /16 range of an address. `routes` has the contents of
/// `/proc/net/route`.
fn is_routed(address: Ipv4Addr, routes: &str) -> bool {
    let overlaps = |line: &str| {
        let columns: Vec<&str> = line.split_ascii_whitespace().collect();
        // The kernel writes addresses in the byte order of this machine.
        let number = |at: usize| Some(u32::from_be(u32::from_str_radix(columns.get(at)?, 16).ok()?));
        let destination = number(1)?;
        let mask = number(7)?;
        Some(mask != 0 && (address.to_bits() ^ destination) & mask & 0xffff_0000 == 0)
    };
    routes.lines().skip(1).any(|line| overlaps(line) == Some(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_routed_if_a_route_other_than_the_default_overlaps_it() {
        for (route, expected) in [
            ("eth0 00000000 0100A8C0 0003 0 0 0 00000000 0 0 0", false),
            ("x 00004E0A 0 1 0 0 0 0000FFFF 0 0 0", false),
            ("x 00004D0A 0 1 0 0 0 0000FFFF 0 0 0", true),
            ("x 00034D0A 0 1 0 0 0 00FFFFFF 0 0 0", true),
            ("x 0000000A 0 1 0 0 0 000000FF 0 0 0", true),
        ] {
            assert_eq!(is_routed(Ipv4Addr::new(10, 77, 0, 0), &format!("Iface\n{route}\n")), expected, "{route}");
        }
    }
}
