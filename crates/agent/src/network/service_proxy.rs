//! Serves the addresses of services in the network of the agent: for the machine, and for pods that share its network. A port is
//! open only while it has pods, so that calls are refused otherwise.
//!
//! An agent that has a machine or a network namespace of its own serves the addresses alone. The agents of a local
//! cluster share one machine, and so the addresses: the first agent that binds an address serves it, and the others
//! wait. An agent that receives no names for some time releases its addresses, so that an agent with current names can
//! take over.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use domain::Names;
use pod_network::addresses::Addresses;
use pod_network::listeners::Protocol;
use pod_network::relay::{OpenPort, Relay};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::network::names::Known;
use crate::network::{ports, services};

/// The time without a server that sends names after which an agent releases shared addresses. It is longer than an
/// election takes.
const RELEASE_AFTER: Duration = Duration::from_secs(10);

/// Whether the agent serves the addresses of services, and whether it shares them with other agents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServiceProxy {
    /// The addresses are not served.
    Off,
    /// This agent serves them alone, even while no server sends it names.
    #[default]
    Node,
    /// Other agents of this machine serve the same addresses.
    Shared,
}

impl ServiceProxy {
    /// A description for users.
    pub(crate) fn describe(self, has_pod_networks: bool) -> String {
        let how = match self {
            Self::Off => domain::feature::NOT_WANTED,
            Self::Node => "on",
            Self::Shared => "on: shared with the other agents of this machine",
        };
        match ports::first_permitted() {
            first if self == Self::Off || first <= 1 => how.to_owned(),
            first if has_pod_networks => format!("{how}; outside of pods, ports below {first} are moved up by 8000"),
            first => format!("{how}; ports below {first} are moved up by 8000"),
        }
    }
}

/// Serves the addresses, and the node ports at the addresses of the node, until the future is dropped. `addresses` are those
/// of the networks of pods, if they have any.
pub(crate) async fn run(
    mode: ServiceProxy,
    mut known: Known,
    node: Vec<Ipv4Addr>,
    addresses: Option<Addresses>,
    relay: Arc<Relay>,
) {
    if mode == ServiceProxy::Off {
        return;
    }
    let mut open: BTreeMap<(Protocol, SocketAddr), OpenPort> = BTreeMap::new();
    loop {
        let is_released = mode == ServiceProxy::Shared && is_left_alone(&mut known.is_told).await;
        let names = known.names.borrow_and_update().clone();
        let wanted = if is_released { BTreeMap::new() } else { wanted(&names, &node, addresses) };
        open.retain(|port, _| wanted.contains_key(port));
        for (port @ (protocol, address), pods) in wanted {
            match open.get(&port) {
                Some(present) => present.set_targets(pods),
                None => drop(open.insert(port, relay.open(protocol, address, pods))),
            }
        }
        tokio::select! {
            changed = known.names.changed() => if changed.is_err() {
                return;
            },
            changed = known.is_told.changed(), if mode == ServiceProxy::Shared => if changed.is_err() {
                return;
            },
        }
    }
}

/// Whether no server has sent names for too long; waits for that time.
async fn is_left_alone(is_told: &mut watch::Receiver<bool>) -> bool {
    timeout(RELEASE_AFTER, is_told.wait_for(|is_told| *is_told)).await.is_err()
}

/// The ports to listen on, with their pods.
fn wanted(
    names: &Names,
    node: &[Ipv4Addr],
    addresses: Option<Addresses>,
) -> BTreeMap<(Protocol, SocketAddr), Vec<SocketAddr>> {
    let first_permitted = ports::first_permitted();
    let on_machine = |ip: Ipv4Addr| addresses.map_or(ip, |addresses| addresses.on_machine(ip));
    let usable =
        |ip: &Ipv4Addr, port| SocketAddr::from((on_machine(*ip), ports::effective_from(port, first_permitted)));
    let mut wanted = BTreeMap::new();
    for port in services::ports(names) {
        let pods: Vec<SocketAddr> = port.pods.iter().map(|pod| usable(pod.address.ip(), pod.address.port())).collect();
        let of_node = port.node_port.iter().flat_map(|number| node.iter().map(|ip| usable(ip, *number)));
        let addresses = of_node.chain([usable(port.address.ip(), port.address.port())]);
        wanted.extend(addresses.map(|address| ((port.protocol, address), pods.clone())));
    }
    wanted
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use domain::id::{Key, Name, Uid};
    use domain::names::{Endpoint, NamedService, NamesUpdate};
    use domain::spec::ServicePort;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream, UdpSocket};

    const PATIENCE: Duration = Duration::from_secs(20);
    /// Addresses of this test alone.
    const SERVICE: u32 = 0x7f70_fe01;
    const PODS: [u32; 2] = [0x7f40_fe01, 0x7f40_fe02];

    async fn until<T>(what: impl Future<Output = T>) -> T {
        timeout(PATIENCE, what).await.expect("it happens in time")
    }

    /// A pod that sends its number on each connection, and keeps the connection open.
    async fn pod(number: usize) -> SocketAddr {
        let listener = TcpListener::bind((Ipv4Addr::from(PODS[number]), 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let mut lines = Vec::new();
            while let Ok((mut line, _)) = listener.accept().await {
                line.write_all(&[u8::try_from(number).unwrap()]).await.unwrap();
                lines.push(line);
            }
        });
        address
    }

    fn named(port: u32, pods: &[(usize, bool, SocketAddr)]) -> Names {
        let pods = pods.iter().map(|(number, is_named, address)| {
            let endpoint = Endpoint {
                uid: Uid(*number as u64),
                address: PODS[*number],
                is_named: *is_named,
                ports: vec![u32::from(address.port()); 2],
                ..Endpoint::default()
            };
            (Name::from(format!("web-{number}")), endpoint)
        });
        let ports =
            ["TCP", "UDP"].map(|protocol| ServicePort { port, protocol: protocol.into(), ..ServicePort::default() });
        let service =
            NamedService { address: SERVICE, ports: ports.into(), pods: pods.collect(), ..NamedService::default() };
        let mut names = Names::default();
        let services = vec![(Key::new("default", "web"), Arc::new(service))];
        names.update(NamesUpdate { services, ..NamesUpdate::default() });
        names
    }

    async fn connect(port: u32) -> (TcpStream, u8) {
        loop {
            let address = (Ipv4Addr::from(SERVICE), u16::try_from(port).unwrap());
            if let Ok(mut stream) = TcpStream::connect(address).await
                && let Ok(number) = stream.read_u8().await
            {
                return (stream, number);
            }
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn connections_go_to_ready_pods_in_turn_and_outlast_the_last_of_them() {
        const PORT: u32 = 8_123;
        let addresses = [pod(0).await, pod(1).await];
        let both = [(0, true, addresses[0]), (1, true, addresses[1])];
        let (told, names) = watch::channel(named(PORT, &both));
        let (_is_told, is_told) = watch::channel(true);
        let proxy = tokio::spawn(run(ServiceProxy::Node, Known { names, is_told }, Vec::new(), None, Relay::new(None)));
        let (first, first_pod) = until(connect(PORT)).await;
        let (_second, second_pod) = until(connect(PORT)).await;
        assert_ne!(first_pod, second_pod);
        // The pod of the first connection is not ready any more: that connection stays open, and new ones go to the
        // other pod.
        let other = usize::from(second_pod);
        let not_ready = both.map(|(number, _, address)| (number, number == other, address));
        told.send_replace(named(PORT, &not_ready));
        for _ in 0..3 {
            assert_eq!(until(connect(PORT)).await.1, second_pod);
        }
        assert!(first.try_read(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock));
        told.send_replace(named(PORT, &[]));
        let address = (Ipv4Addr::from(SERVICE), u16::try_from(PORT).unwrap());
        let is_refused = async || {
            TcpStream::connect(address).await.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        };
        until(async { while !is_refused().await {} }).await;
        assert!(first.try_read(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock));
        proxy.abort();
    }

    #[tokio::test]
    async fn a_sender_of_datagrams_gets_another_pod_when_its_own_is_gone() {
        const PORT: u16 = 8_125;
        let mut pods = Vec::new();
        for address in PODS {
            pods.push(UdpSocket::bind((Ipv4Addr::from(address), 0)).await.unwrap());
        }
        let (told, names) = watch::channel(Names::default());
        let (_is_told, is_told) = watch::channel(true);
        let proxy = tokio::spawn(run(ServiceProxy::Node, Known { names, is_told }, Vec::new(), None, Relay::new(None)));
        let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let service = SocketAddr::from((Ipv4Addr::from(SERVICE), PORT));
        for (number, pod) in pods.iter().enumerate() {
            told.send_replace(named(PORT.into(), &[(number, true, pod.local_addr().unwrap())]));
            let sender = until(async {
                loop {
                    client.send_to(b"?", service).await.unwrap();
                    if let Ok(received) = timeout(Duration::from_millis(20), pod.recv_from(&mut [0])).await {
                        return received.unwrap().1;
                    }
                }
            });
            pod.send_to(b"answer", sender.await).await.unwrap();
            assert_eq!(until(client.recv_from(&mut [0; 9])).await.unwrap(), (6, service));
        }
        proxy.abort();
    }

    #[tokio::test]
    async fn where_several_share_a_machine_one_serves_and_another_follows() {
        const PORT: u32 = 8_124;
        let (_told, names) = watch::channel(named(PORT, &[(0, true, pod(0).await)]));
        let (_is_told, is_told) = watch::channel(true);
        let known = Known { names, is_told };
        let first = tokio::spawn(run(ServiceProxy::Shared, known.clone(), Vec::new(), None, Relay::new(None)));
        until(connect(PORT)).await;
        let second = tokio::spawn(run(ServiceProxy::Shared, known, Vec::new(), None, Relay::new(None)));
        first.abort();
        until(connect(PORT)).await;
        second.abort();
    }
}
