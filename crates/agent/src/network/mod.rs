//! The network of one pod, on a node whose pods have one each: makes it, and keeps the network daemon informed of its ports.

pub(crate) mod api_service;
pub(crate) mod host_ports;
pub(crate) mod names;
pub(crate) mod pod_names;
pub(crate) mod policies;
pub mod ports;
pub(crate) mod service_proxy;
pub(crate) mod services;
pub(crate) mod shared_ports;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use container_runtime::errors::with_causes;
use domain::agent::{AssignedPod, ip_of};
use domain::id::Uid;
use pod_network::directory::PodRecord;
use pod_network::listeners::{Listeners, Protocol};
use pod_network::node::{NodeNetwork, PodNamespace};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::{JoinSet, spawn_blocking};

use crate::node_context::NodeContext;

/// The pause between two searches for ports that the manifest does not name. It is short after the start of a container, and
/// doubles each time.
const SEARCH_PAUSE_MIN: Duration = Duration::from_millis(100);
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The network of a pod. It outlives this as long as a container runs in it.
#[derive(Debug)]
pub(crate) struct PodNetwork {
    pub(crate) namespace: PodNamespace,
    node: Arc<NodeNetwork>,
    /// Dropped before `starts`, so that the record stays when the agent ends.
    publisher: JoinSet<()>,
    starts: mpsc::Sender<()>,
    _resolvers: JoinSet<()>,
}

impl PodNetwork {
    /// Makes the network, or takes over that of a running container. `None` if the pods of this node share a network.
    /// `on_made` gets a new namespace before it is connected.
    pub(crate) async fn open(
        context: &NodeContext,
        pod: &AssignedPod,
        found: Option<File>,
        on_made: impl FnOnce(Arc<File>) + Send + 'static,
    ) -> io::Result<Option<Self>> {
        let Some(node) = context.network.clone() else { return Ok(None) };
        let (uid, address) = (pod.uid, ip_of(pod.address));
        let ports = pod.template.every_container().flat_map(ports::named).collect();
        let is_on_node = pod.template.has_node_network;
        let host_ports = host_ports::of(pod).filter(|_| !is_on_node).map(|port| (port.outer, port.inner)).collect();
        let name = format!("{}/{}", pod.pod.namespace, pod.pod.name);
        let record = PodRecord { name, address, ports, is_on_node, ports_of_node: BTreeSet::new(), host_ports };
        let (resolvers, runtime) = (resolvers_on_loopback(context), Handle::current());
        let opening = spawn_blocking(move || -> io::Result<_> {
            let is_found = found.is_some();
            let namespace = match found {
                Some(found) => node.adopt_pod(uid.0, address, found)?,
                None if is_on_node => node.share_with_pod(address)?,
                None => node.add_pod(uid.0, address, on_made)?,
            };
            let (listeners, resolvers) = namespace.within(|| {
                let _inside = runtime.enter();
                // A program of a running pod may have taken the port.
                let open = |at| {
                    let opened = dns::Listener::open(&dns::Listen::At(at));
                    opened.inspect_err(|error| tracing::warn!(error = with_causes(error), "serving DNS")).ok().flatten()
                };
                Ok((Listeners::open()?, resolvers.into_iter().filter_map(open).collect::<Vec<_>>()))
            })?;
            // Before the first container starts, so that no packet passes a fault of this pod.
            let published = (!is_found && publish(&node, uid, Some(&record))).then(|| record.clone());
            Ok((namespace, resolvers, Publisher { node, uid, record, listeners, published }))
        });
        let (namespace, listeners, work) = opening.await??;
        let (starts, started) = mpsc::channel(1);
        let resolvers =
            listeners.into_iter().map(|listener| context.names.serve(listener, Ipv4Addr::UNSPECIFIED.into()));
        Ok(Some(Self {
            namespace,
            node: Arc::clone(&work.node),
            starts,
            publisher: JoinSet::from_iter([work.run(started)]),
            _resolvers: resolvers.collect(),
        }))
    }

    /// Searches for new ports more often for a while.
    pub(crate) fn note_start(&self) {
        // If the channel is full, another start has the same effect.
        let _ = self.starts.try_send(());
    }

    /// Ends the network of a pod whose containers have ended. With the pod's uid, its address is unreachable at once.
    pub(crate) async fn close(mut self, unplugged: Option<Uid>) {
        drop(self.starts);
        self.publisher.join_next().await;
        if let Some(uid) = unplugged {
            let node = Arc::clone(&self.node);
            let removed = tokio::task::spawn_blocking(move || node.unplug(uid.0)).await;
            if let Err(error) = removed.map_err(io::Error::other).flatten() {
                tracing::warn!(pod = %uid, %error, "removing the wire of the pod");
            }
        }
        self.node.release(self.namespace);
    }
}

/// The resolvers of the machine that would be the pod's own localhost, such as 127.0.0.53. If the pod reads the machine's
/// `/etc/resolv.conf`, the agent answers there.
fn resolvers_on_loopback(context: &NodeContext) -> Vec<SocketAddr> {
    if context.sandbox.is_some() && context.dns.is_some() {
        return Vec::new();
    }
    let all = dns::Upstreams::of_host(Ipv4Addr::UNSPECIFIED.into()).now();
    all.into_iter().filter(|resolver| is_localhost(resolver.ip())).collect()
}

/// Whether only the pod itself reaches this address.
fn is_localhost(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => matches!(address.octets(), [127, 0, ..]),
        IpAddr::V6(address) => address.is_loopback(),
    }
}

/// Removes the records of pods that have ended while the node had no agent.
pub(crate) fn forget_ended(node: &NodeNetwork, running: &BTreeSet<Uid>) -> io::Result<()> {
    node.published()?
        .into_iter()
        .filter(|uid| !running.contains(&Uid(*uid)))
        .try_for_each(|uid| node.publish(uid, None))
}

/// Returns whether it has worked. A pod runs without its record, too.
fn publish(node: &NodeNetwork, uid: Uid, record: Option<&PodRecord>) -> bool {
    node.publish(uid.0, record).inspect_err(|error| tracing::warn!(pod = %uid, %error, "publishing ports")).is_ok()
}

struct Publisher {
    node: Arc<NodeNetwork>,
    uid: Uid,
    /// With the ports that the manifest names.
    record: PodRecord,
    listeners: Listeners,
    published: Option<PodRecord>,
}

impl Publisher {
    /// Removes the record when the channel is closed.
    async fn run(mut self, mut starts: mpsc::Receiver<()>) {
        let mut pause = SEARCH_PAUSE_MIN;
        loop {
            match tokio::time::timeout(pause, starts.recv()).await {
                Ok(None) => break,
                Ok(Some(())) => pause = SEARCH_PAUSE_MIN,
                Err(_) => {
                    pause = SEARCH_PAUSE_MAX.min(2 * pause);
                    self.search().await;
                }
            }
        }
        self.publish(None).await;
    }

    /// Whether a connection to the address of the pod reaches a socket with this one.
    fn is_reached(&self, address: IpAddr) -> bool {
        address.is_unspecified() || address == self.record.address
    }

    async fn search(&mut self) {
        let mut record = self.record.clone();
        for protocol in [Protocol::Tcp, Protocol::Udp] {
            match self.listeners.list(protocol) {
                Ok(found) => {
                    record.ports.extend(found.iter().filter(|one| self.is_reached(one.address)).map(|one| one.port));
                    let of_node = found.iter().filter(|one| one.address.is_unspecified() && protocol == Protocol::Udp);
                    record.ports_of_node.extend(of_node.filter(|_| self.record.is_on_node).map(|one| one.port));
                }
                Err(error) => tracing::debug!(?protocol, %error, "the kernel does not list sockets"),
            }
        }
        if self.published.as_ref() != Some(&record) {
            self.published = self.publish(Some(record.clone())).await.then_some(record);
        }
    }

    async fn publish(&self, record: Option<PodRecord>) -> bool {
        let (node, uid) = (Arc::clone(&self.node), self.uid);
        spawn_blocking(move || publish(&node, uid, record.as_ref())).await.unwrap_or(false)
    }
}
