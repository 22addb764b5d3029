//! The network of a cluster whose nodes have one each: a bridge on the host, and for every node a network namespace
//! that a pair of virtual Ethernet devices (a *wire*) connects to the bridge.
//!
//! A cluster has 16 bits of addresses. The first block is for the host (254) and the nodes (by their numbers), and
//! block *k* is for the pods of node *k*. All of that block is local there, so pods use their addresses as they use
//! those of loopback.
//!
//! A direction is cut at its sender, by a route to a neighbour that does not exist. The sender gets no error, as with a
//! cable that was pulled far away; each direction can be cut alone, and a cut ends at once.
//!
//! Namespaces have no names. The launcher and each process in a namespace keep it open; when all of them have ended,
//! the kernel removes the namespace and its wire. Only the bridge must be removed explicitly.

mod range;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use faults::ProcessName;
use pod_network::namespace::Namespace;
use pod_network::netlink::{Netlink, Prefix};

use crate::Refused;
use crate::layout::ClusterFile;
pub(crate) use range::{PodNetwork, choose, is_routed};

/// The network device of a node, in its namespace.
const NODE_LINK: &str = "eth0";

/// A sender or a receiver of packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum End {
    /// This machine, with the servers.
    Host,
    /// A node, with its pods.
    Node(ProcessName),
}

/// The network while its launcher runs.
#[derive(Debug)]
pub(crate) struct Network {
    pods: PodNetwork,
    names: Names,
    host: Netlink,
    nodes: BTreeMap<ProcessName, Namespace>,
    /// The pairs of sender and receiver that are cut.
    cut: BTreeSet<(End, End)>,
}

/// The names of the network devices on the host, which differ from those of other clusters.
#[derive(Clone, Debug)]
struct Names {
    bridge: String,
}

impl Names {
    /// Names of network devices have at most 15 bytes.
    fn of(cluster_id: &str) -> Self {
        Self { bridge: format!("hf{}", cluster_id.get(..6).unwrap_or(cluster_id)) }
    }

    fn wire(&self, node: ProcessName) -> String {
        format!("{}{node}", self.bridge)
    }
}

/// Checks whether network namespaces can be made and connected on this machine.
pub(crate) fn probe() -> Result<(), Refused> {
    let namespace = Namespace::create().map_err(|error| impossible("creating a network namespace", &error))?;
    let tried = namespace.within(|| {
        let netlink = Netlink::open()?;
        netlink.add_bridge("probe", [0x02, 0, 0, 0, 0, 1])?;
        let other = Namespace::create()?;
        netlink.add_wire("probe0", NODE_LINK, other.as_fd())?;
        netlink.join("probe0", "probe")
    });
    tried.map_err(|error: io::Error| impossible("connecting network namespaces with a bridge", &error))
}

fn impossible(what: &str, error: &io::Error) -> Refused {
    Refused::new(format!(
        "--network=netns does not work on this machine: {what}: {error} (it needs root with CAP_SYS_ADMIN and \
         CAP_NET_ADMIN, and a kernel with network namespaces, veth and bridges)"
    ))
    .hint("holdfast up --network=host")
}

impl Network {
    /// Makes the parts of the network that do not exist. `found` has the namespaces of nodes whose processes still run.
    pub(crate) fn build(
        pods: PodNetwork,
        file: &ClusterFile,
        found: &BTreeMap<ProcessName, PathBuf>,
    ) -> io::Result<Self> {
        let (names, host) = (Names::of(&file.cluster_id), Netlink::open()?);
        add_bridge(&host, &names, pods)?;
        host.add_nobody(&names.bridge, pods.nobody())?;
        let mut network = Self { pods, names, host, nodes: BTreeMap::new(), cut: BTreeSet::new() };
        for &node in file.nodes.keys() {
            let namespace = match found.get(&node).map(|path| Namespace::find(path)) {
                Some(Ok(Some(namespace))) => namespace,
                // The last process of the node has ended meanwhile.
                Some(Ok(None) | Err(_)) | None => Namespace::create()?,
            };
            network.add(node, namespace)?;
        }
        network.mend(found.keys().copied())?;
        Ok(network)
    }

    fn add(&mut self, node: ProcessName, namespace: Namespace) -> io::Result<()> {
        let wire = self.names.wire(node);
        let inside = namespace.netlink();
        inside.set_loopback_up()?;
        if !inside.has_link(NODE_LINK) {
            // An existing device belongs to a namespace that the kernel is about to remove.
            self.host.remove_link(&wire)?;
            self.host.add_wire(&wire, NODE_LINK, namespace.as_fd())?;
        }
        self.host.join(&wire, &self.names.bridge)?;
        self.host.set_up(&wire)?;
        inside.add_address(NODE_LINK, self.pods.node(node), PodNetwork::BITS)?;
        inside.set_up(NODE_LINK)?;
        inside.own(self.pods.block(node))?;
        inside.add_nobody(NODE_LINK, self.pods.nobody())?;
        self.nodes.insert(node, namespace);
        Ok(())
    }

    /// The address of the host, for nodes.
    pub(crate) fn host(&self) -> Ipv4Addr {
        self.pods.host()
    }

    /// Runs `what` in the namespace of a node, or on the host for a server.
    pub(crate) fn within<T: Send>(
        &self,
        name: ProcessName,
        what: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<T> {
        match self.nodes.get(&name) {
            Some(namespace) => namespace.within(what),
            None => what(),
        }
    }

    /// Cuts exactly these pairs, and reconnects all others.
    pub(crate) fn set_cuts(&mut self, wanted: &BTreeSet<(End, End)>) -> io::Result<()> {
        let begun: Vec<(End, End)> = wanted.difference(&self.cut).copied().collect();
        let ended: Vec<(End, End)> = self.cut.difference(wanted).copied().collect();
        for way in begun {
            // Recorded first, so that a cut that fails halfway is undone completely.
            self.cut.insert(way);
            self.set_cut(way, true)?;
        }
        for way in ended {
            self.set_cut(way, false)?;
            self.cut.remove(&way);
        }
        Ok(())
    }

    /// Undoes the cuts of an earlier launcher, on the host and in existing namespaces.
    fn mend(&self, older: impl Iterator<Item = ProcessName>) -> io::Result<()> {
        for from in std::iter::once(End::Host).chain(older.map(End::Node)) {
            for to in self.ends().filter(|to| *to != from) {
                self.set_cut((from, to), false)?;
            }
        }
        Ok(())
    }

    /// The host and all nodes.
    pub(crate) fn ends(&self) -> impl Iterator<Item = End> {
        std::iter::once(End::Host).chain(self.nodes.keys().copied().map(End::Node))
    }

    fn set_cut(&self, (from, to): (End, End), is_cut: bool) -> io::Result<()> {
        let (netlink, link) = match from {
            End::Host => (&self.host, self.names.bridge.as_str()),
            End::Node(name) => match self.nodes.get(&name) {
                Some(namespace) => (namespace.netlink(), NODE_LINK),
                None => return Ok(()),
            },
        };
        let one = |first| Prefix { first, bits: 32 };
        let ranges = match to {
            End::Host => vec![one(self.pods.host())],
            End::Node(name) => vec![one(self.pods.node(name)), self.pods.block(name)],
        };
        for range in ranges {
            if is_cut {
                netlink.divert(range, link, self.pods.nobody())?;
            } else {
                netlink.undivert(range, link, self.pods.nobody())?;
            }
        }
        Ok(())
    }
}

fn add_bridge(host: &Netlink, names: &Names, pods: PodNetwork) -> io::Result<()> {
    host.add_bridge(&names.bridge, pods.wire_address())?;
    host.add_address(&names.bridge, pods.host(), PodNetwork::BITS)?;
    host.set_up(&names.bridge)
}

/// Makes the bridge of a stopped cluster again, if it had one, so that this machine reaches the programs that listen on its address.
/// The next [`down`](crate::down) removes it. A range that another network has taken since then is left to that network.
pub fn restore_bridge(file: &ClusterFile) -> io::Result<()> {
    let Some(pods) = file.network else { return Ok(()) };
    if is_routed(pods.host(), &std::fs::read_to_string("/proc/net/route")?) {
        return Ok(());
    }
    add_bridge(&Netlink::open()?, &Names::of(&file.cluster_id), pods)
}

/// Removes the network devices of a cluster from the host. Its processes must have ended, or they lose their network.
pub(crate) fn remove(file: &ClusterFile) -> io::Result<()> {
    if file.network.is_none() {
        return Ok(());
    }
    let (names, host) = (Names::of(&file.cluster_id), Netlink::open()?);
    for &node in file.nodes.keys() {
        host.remove_link(&names.wire(node))?;
    }
    host.remove_link(&names.bridge)
}

/// The name of the bridge of a cluster.
pub(crate) fn bridge_of(cluster_id: &str) -> String {
    Names::of(cluster_id).bridge
}
