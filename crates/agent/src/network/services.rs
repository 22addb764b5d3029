//! The ports of services and the pods behind them. On a node whose pods have a network each, the kernel leads calls there.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use domain::Names;
use domain::api_access::ENDPOINT_PORT;
use pod_network::addresses::Addresses;
use pod_network::listeners::{Port, Protocol};
use pod_network::redirects::{Redirect, Redirects};

use crate::network::api_service::{Servers, service_in};
use crate::network::names::Known;

/// How many ports of services with pods are served.
const PORTS_MAX: usize = 1_024;
/// How many pods of one service get connections.
const PODS_MAX: usize = 256;
/// The pause before another attempt after the kernel has refused the rules.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A port of a service that has pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ServicePort {
    pub(super) protocol: Protocol,
    pub(super) address: SocketAddrV4,
    pub(super) node_port: Option<u16>,
    pub(super) pods: Vec<Target>,
}

/// The port of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) address: SocketAddrV4,
    has_node_network: bool,
}

/// The ports of all services that have an address and pods. Calls to other ports are refused.
pub(super) fn ports(names: &Names) -> Vec<ServicePort> {
    let number = |port: u32| u16::try_from(port).ok().filter(|port| *port != 0);
    let with_address = names.services().filter(|(_, service)| service.address != 0);
    let all = with_address.flat_map(|(key, service)| {
        let mut serving: Vec<_> = names.serving(key).take(PODS_MAX).collect();
        if service.has_client_affinity {
            // The oldest pod stays the same while others come and go.
            serving = Vec::from_iter(serving.into_iter().min_by_key(|pod| pod.uid));
        }
        service.ports.iter().enumerate().filter_map(move |(index, port)| {
            let pods = serving.iter().filter_map(|pod| {
                let address = SocketAddrV4::new(pod.address.into(), number(*pod.ports.get(index)?)?);
                Some(Target { address, has_node_network: pod.has_node_network })
            });
            Some(ServicePort {
                protocol: Protocol::named(port.protocol.as_str()),
                address: SocketAddrV4::new(Ipv4Addr::from(service.address), number(port.port)?),
                node_port: number(port.node_port),
                pods: pods.collect(),
            })
        })
    });
    all.filter(|port| !port.pods.is_empty()).take(PORTS_MAX).collect()
}

/// Keeps the rules of the kernel up to date, until the future is dropped. Until names are received, those of the former agent stay.
pub(crate) async fn redirect(mut known: Known, mut servers: Servers, addresses: Addresses, mut redirects: Redirects) {
    let mut has_changed = known.names.changed().await;
    while has_changed.is_ok() {
        let (names, api) = (known.names.borrow_and_update().clone(), to_api(&servers.borrow_and_update(), addresses));
        let setting = tokio::task::spawn_blocking(move || {
            let set =
                redirects.set(ports(&names).iter().flat_map(|port| port.redirects(addresses)).chain(api).collect());
            (redirects, set)
        });
        // The task fails only when the agent is being stopped.
        let Ok((returned, set)) = setting.await else { return };
        redirects = returned;
        if let Err(error) = set {
            tracing::warn!(%error, "leading the addresses of services to their pods");
            tokio::time::sleep(RETRY_PAUSE).await;
            known.names.mark_changed();
        }
        has_changed = tokio::select! {
            changed = known.names.changed() => changed,
            Ok(()) = servers.changed() => Ok(()),
        };
    }
}

/// Leads the service `kubernetes` and its endpoint to servers. Pods have another address for the localhost of the machine.
fn to_api(servers: &[SocketAddrV4], addresses: Addresses) -> [Redirect; 2] {
    let target = |server: &SocketAddrV4| match *server.ip() {
        Ipv4Addr::LOCALHOST => SocketAddrV4::new(addresses.machine(), server.port()),
        _ => *server,
    };
    let service = service_in(addresses);
    [service.port(), ENDPOINT_PORT].map(|number| Redirect {
        addresses: *service.ip()..=*service.ip(),
        port: Port { protocol: Protocol::Tcp, number },
        targets: servers.iter().map(target).collect(),
    })
}

impl ServicePort {
    fn redirects(&self, addresses: Addresses) -> impl Iterator<Item = Redirect> {
        let own = (*self.address.ip()..=*self.address.ip(), self.address.port());
        let of_nodes =
            self.node_port.into_iter().flat_map(move |number| addresses.nodes().map(|nodes| (nodes, number)));
        // A program of the node that listens on all addresses answers datagrams from that of the node.
        let target = move |pod: &Target| match addresses.node_address_of(*pod.address.ip()) {
            Some(node) if pod.has_node_network && self.protocol == Protocol::Udp => {
                SocketAddrV4::new(node, pod.address.port())
            }
            Some(_) | None => pod.address,
        };
        of_nodes.chain([own]).map(move |(addresses, number)| Redirect {
            addresses,
            port: Port { protocol: self.protocol, number },
            targets: self.pods.iter().map(target).collect(),
        })
    }
}
