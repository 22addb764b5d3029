//! The proxy for services with an address of their own: it passes connections on to their pods in turn.
//!
//! An agent that has a machine or a network namespace of its own serves the addresses alone. The agents of a local
//! cluster share one machine, and so the addresses: the first agent that binds an address serves it, and the others
//! wait. An agent that receives no names for some time releases its addresses, so that an agent with current names can
//! take over.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use domain::Names;
use domain::id::{Key, Name, Uid};
use pod_network::addresses::Addresses;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::network::names::Known;
use crate::network::ports;

/// The maximum number of connections at the same time; further ones wait.
const CONNECTIONS_MAX: usize = 4_096;
/// The maximum number of ports; further ones are not served.
const LISTENERS_MAX: usize = 1_024;
/// How many pods are tried for one connection.
const TRIES_MAX: usize = 3;
/// The timeout of a connection to a pod; then the next pod is tried.
const CONNECT_PATIENCE: Duration = Duration::from_secs(1);
/// The pause before another attempt to bind an address that is in use.
pub(crate) const BIND_PAUSE: Duration = Duration::from_millis(500);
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
            Self::Off => "off: not wanted",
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

/// A port of a service.
type Frontend = (Key, u32);

/// Serves the addresses, and the node ports at the addresses of the node, until the future is dropped.
pub(crate) async fn run(mode: ServiceProxy, known: Known, node: Vec<Ipv4Addr>) {
    serve(mode, known, None, &node).await;
}

/// The same in the network of a node whose pods have one each. No other agent is there.
pub(crate) async fn run_for_pods(mode: ServiceProxy, known: Known, pods: Addresses) {
    if mode != ServiceProxy::Off {
        serve(ServiceProxy::Node, known, Some(pods), &[Ipv4Addr::UNSPECIFIED]).await;
    }
}

async fn serve(mode: ServiceProxy, mut known: Known, pods: Option<Addresses>, node: &[Ipv4Addr]) {
    let mut listeners = Listeners { open: BTreeMap::new(), known: known.clone(), permits: permits(), pods };
    if mode == ServiceProxy::Off {
        return;
    }
    let mut served = Names::default();
    loop {
        let is_released = mode == ServiceProxy::Shared && is_left_alone(&mut known.is_told).await;
        let names = known.names.borrow_and_update().clone();
        let names = if is_released { Names::default() } else { names };
        // Most changes are those of pods, which open and close no port.
        if !names.has_services_of(&served) {
            listeners.make(&wanted(&names, node));
        }
        served = names;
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

fn permits() -> Arc<Semaphore> {
    Arc::new(Semaphore::new(CONNECTIONS_MAX))
}

/// Whether no server has sent names for too long; waits for that time.
async fn is_left_alone(is_told: &mut watch::Receiver<bool>) -> bool {
    timeout(RELEASE_AFTER, is_told.wait_for(|is_told| *is_told)).await.is_err()
}

/// The ports to listen on, with their addresses.
fn wanted(names: &Names, node: &[Ipv4Addr]) -> BTreeMap<SocketAddr, Frontend> {
    let with_address = names.services().filter(|(_, service)| service.address != 0);
    let frontends = with_address.flat_map(|(key, service)| {
        let tcp = service.ports.iter().filter(|port| port.protocol.as_str() == "TCP");
        tcp.flat_map(move |port| {
            let of_node = node.iter().filter(|_| port.node_port != 0).map(|ip| (*ip, port.node_port));
            of_node.chain([(Ipv4Addr::from(service.address), port.port)]).filter_map(move |(ip, number)| {
                Some(((ip, ports::effective(u16::try_from(number).ok()?)).into(), (key.clone(), port.port)))
            })
        })
    });
    frontends.take(LISTENERS_MAX).collect()
}

/// The ports on which the proxy listens.
struct Listeners {
    open: BTreeMap<SocketAddr, (Frontend, Open)>,
    known: Known,
    permits: Arc<Semaphore>,
    /// The addresses of the clients, if these are pods with networks of their own.
    pods: Option<Addresses>,
}

/// Stops listening when it is dropped. Open connections continue.
struct Open(AbortHandle);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Listeners {
    fn make(&mut self, wanted: &BTreeMap<SocketAddr, Frontend>) {
        self.open.retain(|address, (frontend, _)| wanted.get(address) == Some(frontend));
        for (address, frontend) in wanted {
            if self.open.contains_key(address) {
                continue;
            }
            let (names, permits) = (self.known.names.clone(), Arc::clone(&self.permits));
            // The caller of a node port may be on another node, where answers to its address would go. So the pod sees the
            // node as the caller, as in Kubernetes.
            let callers = self.pods.filter(|_| !address.ip().is_unspecified());
            let task = tokio::spawn(listen(*address, frontend.clone(), names, permits, callers));
            self.open.insert(*address, (frontend.clone(), Open(task.abort_handle())));
        }
    }
}

async fn listen(
    address: SocketAddr,
    frontend: Frontend,
    names: watch::Receiver<Names>,
    permits: Arc<Semaphore>,
    pods: Option<Addresses>,
) {
    let listener = bound(address).await;
    let turn = AtomicUsize::new(0);
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let (client, caller) = match listener.accept().await {
            Ok((client, SocketAddr::V4(from))) => (client, pods.and_then(|pods| pods.first_form(*from.ip()))),
            Ok((client, SocketAddr::V6(_))) => (client, None),
            Err(error) => {
                tracing::debug!(%address, %error, "accepting a connection");
                sleep(BIND_PAUSE).await;
                continue;
            }
        };
        let (names, frontend) = (names.clone(), frontend.clone());
        let first = turn.fetch_add(1, Ordering::Relaxed);
        tokio::spawn(async move {
            pass_on(client, caller, &frontend, names, first).await;
            drop(permit);
        });
    }
}

/// Binds an address, and waits while another process has it.
pub(crate) async fn bound(address: SocketAddr) -> TcpListener {
    let mut is_first = true;
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => return listener,
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) if is_first => tracing::warn!(%address, %error, "listening for a service"),
            Err(_) => {}
        }
        is_first = false;
        sleep(BIND_PAUSE).await;
    }
}

async fn connect(caller: Option<Ipv4Addr>, to: SocketAddr) -> io::Result<TcpStream> {
    match caller {
        Some(pod) => pod_network::node::connect_for(pod, to).await,
        None => TcpStream::connect(to).await,
    }
}

async fn pass_on(
    mut client: TcpStream,
    caller: Option<Ipv4Addr>,
    frontend: &Frontend,
    mut names: watch::Receiver<Names>,
    first: usize,
) {
    let pods = behind(&names.borrow(), frontend, first);
    for (pod, uid, address) in pods.into_iter().take(TRIES_MAX) {
        let Ok(Ok(mut server)) = timeout(CONNECT_PATIENCE, connect(caller, address)).await else { continue };
        let _ = (client.set_nodelay(true), server.set_nodelay(true));
        tokio::select! {
            // Either side may end the connection; an error cannot be reported to the other one.
            _ = copy_bidirectional(&mut client, &mut server) => {}
            () = gone(&mut names, &frontend.0, &pod, uid) => tracing::debug!(service = %frontend.0, %pod, "its connection ends"),
        }
        return;
    }
    tracing::debug!(service = %frontend.0, "no pod takes the connection");
}

/// The pods for a connection, in an order that begins with the next pod each time.
fn behind(names: &Names, (key, port): &Frontend, first: usize) -> Vec<(Name, Uid, SocketAddr)> {
    let mut pods = addresses(names, key, *port);
    if !pods.is_empty() {
        let by = first % pods.len();
        pods.rotate_left(by);
    }
    pods
}

fn addresses(names: &Names, key: &Key, port: u32) -> Vec<(Name, Uid, SocketAddr)> {
    let mut ports = names.service(key).into_iter().flat_map(|service| &service.ports);
    let Some(index) = ports.position(|own| own.port == port && own.protocol.as_str() == "TCP") else {
        return Vec::new();
    };
    let address = |(pod, endpoint): (&Name, domain::names::Endpoint)| {
        let port = endpoint.ports.get(index).and_then(|port| u16::try_from(*port).ok()).filter(|port| *port != 0)?;
        let address = (Ipv4Addr::from(endpoint.address), ports::effective(port)).into();
        Some((pod.clone(), endpoint.uid, address))
    };
    names.named(key).filter_map(address).collect()
}

/// Waits until a pod does not belong to its service any more. It still belongs to it while it is not ready.
async fn gone(names: &mut watch::Receiver<Names>, key: &Key, pod: &Name, uid: Uid) {
    let is_gone = |names: &Names| names.endpoint(key, pod).is_none_or(|endpoint| endpoint.uid != uid);
    if names.wait_for(is_gone).await.is_err() {
        // No change will be received any more.
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::names::{Endpoint, NamedService, NamesUpdate};
    use domain::spec::ServicePort;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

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
                ports: vec![u32::from(address.port())],
                ..Endpoint::default()
            };
            (Name::from(format!("web-{number}")), endpoint)
        });
        let port = ServicePort { port, protocol: "TCP".into(), ..ServicePort::default() };
        let service =
            NamedService { address: SERVICE, ports: vec![port], pods: pods.collect(), ..NamedService::default() };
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
    async fn connections_go_to_ready_pods_in_turn_and_end_with_their_pod() {
        const PORT: u32 = 8_123;
        let addresses = [pod(0).await, pod(1).await];
        let both = [(0, true, addresses[0]), (1, true, addresses[1])];
        let (told, names) = watch::channel(named(PORT, &both));
        let (_is_told, is_told) = watch::channel(true);
        let proxy = tokio::spawn(run(ServiceProxy::Node, Known { names, is_told }, Vec::new()));
        let (mut first, first_pod) = until(connect(PORT)).await;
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
        // The pod is gone.
        told.send_replace(named(PORT, &both[other..=other]));
        assert_eq!(until(first.read(&mut [0])).await.unwrap_or(0), 0, "the connection ends");
        proxy.abort();
    }

    #[tokio::test]
    async fn where_several_share_a_machine_one_serves_and_another_follows() {
        const PORT: u32 = 8_124;
        let (_told, names) = watch::channel(named(PORT, &[(0, true, pod(0).await)]));
        let (_is_told, is_told) = watch::channel(true);
        let known = Known { names, is_told };
        let first = tokio::spawn(run(ServiceProxy::Shared, known.clone(), Vec::new()));
        until(connect(PORT)).await;
        let second = tokio::spawn(run(ServiceProxy::Shared, known, Vec::new()));
        first.abort();
        until(connect(PORT)).await;
        second.abort();
    }
}
