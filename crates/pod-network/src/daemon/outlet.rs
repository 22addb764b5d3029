//! From pods to the machine and beyond. The default route of the core leads to a tap, where the daemon sees the first packet of a
//! connection. It connects from the machine's network, and only then lets the pod's connection in. So the pod learns the real result:
//! a connection, a refusal, or silence.
//!
//! In the tap's namespace all addresses are local, but only at ports with a listener. A listener ignores a SYN unless its TTL is 255,
//! which no forwarded packet has. To let a connection in, the daemon sends its SYN again with this TTL.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use socket2::{SockFilter, SockRef, Socket};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;

use super::packet::{self, PROTOCOL_AT, Packet, TCP, TTL_AT, UDP};
use super::tap::{Sender, Tap};
use crate::addresses::{Addresses, private};
use crate::lock;
use crate::namespace::Namespace;
use crate::netlink::{Prefix, Rule, TABLE_MAIN, Way};
use crate::relay::{self, CONNECTIONS_MAX, ERROR_PAUSE, Flows};
use crate::wiring::UPLINK;

const LINK: &str = "outlet";
/// The table in which all addresses are local.
const TABLE: u8 = 98;
/// How many different destination ports may be in use.
const PORTS_MAX: usize = 1_024;
/// A connection is closed if its pod has not taken it within this time.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
const BACKLOG: u32 = 1_024;
const ADMITTED_TTL: u8 = 255;

// Instructions of classic BPF. A jump names how many instructions it skips if its test is true, and if it is false.
const LOAD_BYTE: u16 = 0x30;
const NOTE_HEADER_LENGTH: u16 = 0xb1;
const LOAD_BYTE_AFTER_HEADER: u16 = 0x50;
const JUMP_IF_EQUAL: u16 = 0x15;
const JUMP_IF_SET: u16 = 0x45;
const KEEP: SockFilter = SockFilter::new(0x06, 0, 0, u32::MAX);
const DROP: SockFilter = SockFilter::new(0x06, 0, 0, 0);
/// The filter of a TCP socket finds the IP header at this offset.
const IP_HEADER: u32 = 0xfff0_0000;
const TCP_FLAGS_AT: u32 = 13;
const SYN: u32 = 0x02;

/// For the tap: UDP, and SYNs that were not admitted.
const BEGINNINGS: [SockFilter; 10] = [
    SockFilter::new(LOAD_BYTE, 0, 0, PROTOCOL_AT as u32),
    SockFilter::new(JUMP_IF_EQUAL, 6, 0, UDP as u32),
    SockFilter::new(JUMP_IF_EQUAL, 0, 6, TCP as u32),
    SockFilter::new(LOAD_BYTE, 0, 0, TTL_AT as u32),
    SockFilter::new(JUMP_IF_EQUAL, 4, 0, ADMITTED_TTL as u32),
    SockFilter::new(NOTE_HEADER_LENGTH, 0, 0, 0),
    SockFilter::new(LOAD_BYTE_AFTER_HEADER, 0, 0, TCP_FLAGS_AT),
    SockFilter::new(JUMP_IF_SET, 0, 1, SYN),
    KEEP,
    DROP,
];

/// For listeners: everything but SYNs that were not admitted.
const ADMITTED: [SockFilter; 6] = [
    SockFilter::new(LOAD_BYTE, 0, 0, TCP_FLAGS_AT),
    SockFilter::new(JUMP_IF_SET, 0, 2, SYN),
    SockFilter::new(LOAD_BYTE, 0, 0, IP_HEADER + TTL_AT as u32),
    SockFilter::new(JUMP_IF_EQUAL, 0, 1, ADMITTED_TTL as u32),
    KEEP,
    DROP,
];

struct Outlet {
    addresses: Addresses,
    tap: Tap,
    from_core: Sender,
    connections: Arc<Semaphore>,
    /// The connections that are being made, by the addresses of the pod and of the destination.
    pending: Mutex<BTreeMap<[SocketAddr; 2], mpsc::Sender<Handshake>>>,
    /// The listeners, with the time of their last use. Each connection keeps a reference to its listener.
    ports: Mutex<BTreeMap<u16, (Instant, Arc<Listening>)>>,
}

/// The task that accepts the connections to a port.
type Listening = JoinSet<()>;

/// A step of the pod's side of a connection.
enum Handshake {
    Repeated(Packet),
    Accepted(TcpStream),
}

/// Opens the way out of the core, and serves it in the background.
pub(super) fn start(core: &Namespace, addresses: Addresses) -> io::Result<()> {
    let via = addresses.machine();
    let tap = Tap::open(core, LINK, TABLE_MAIN, via)?;
    for machine in [via, private(via)] {
        core.netlink().add_route(TABLE_MAIN, Prefix::one(machine), Way::Wire { link: LINK, via, source: None })?;
    }
    tap.namespace.netlink().add_route(TABLE, Prefix::ALL, Way::Local { source: None })?;
    // A kernel without such rules must fail now, and not at the first connection.
    tap.namespace.netlink().add_rule(rule_for(1))?;
    tap.namespace.netlink().remove_rules(rule_for(1))?;
    tap.arriving.attach_filter(&BEGINNINGS)?;
    #[expect(
        deprecated,
        reason = "the replacement is unsafe because some owners can swap their descriptor; a Socket cannot"
    )]
    let readiness = AsyncFd::with_interest(tap.arriving.try_clone()?, Interest::READABLE)?;
    let (from_core, connections) = (Sender::open(core)?, Arc::new(Semaphore::new(CONNECTIONS_MAX)));
    let outlet = Outlet { addresses, tap, from_core, connections, pending: Mutex::default(), ports: Mutex::default() };
    tokio::spawn(Arc::new(outlet).serve(readiness));
    Ok(())
}

fn rule_for(port: u16) -> Rule<'static> {
    Rule { priority: 100, table: TABLE, arrives_by: Some(UPLINK), tcp_port: Some(port), between: None }
}

impl Outlet {
    async fn serve(self: Arc<Self>, readiness: AsyncFd<Socket>) {
        let (mut buffer, mut flows) = (vec![0; packet::BYTES_MAX], Flows::default());
        loop {
            match readiness.async_io(Interest::READABLE, |_| self.tap.receive(&mut buffer)).await {
                Ok(Some(packet)) => self.on_packet(packet, &mut flows),
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(%error, "reading a packet");
                    tokio::time::sleep(ERROR_PAUSE).await;
                }
            }
            // The tasks of the flows empty their queues meanwhile.
            tokio::task::yield_now().await;
        }
    }

    fn on_packet(self: &Arc<Self>, packet: Packet, flows: &mut Flows) {
        let Some((pod, to)) = packet.ends() else { return };
        // Packets for a node come here until the node is connected.
        if self.addresses.first_form(*to.ip()).is_some_and(|first| first != self.addresses.machine()) {
            return;
        }
        let (outlet, ends) = (Arc::clone(self), [pod.into(), to.into()]);
        if packet.protocol() == UDP {
            if let Some(queue) = flows.pass(ends, packet.data()) {
                tokio::spawn(async move {
                    if let Err(error) = outlet.exchange(pod, to, queue).await {
                        outlet.refuse(&packet, &error);
                    }
                });
            }
            return;
        }
        let mut pending = lock(&self.pending);
        if let Some(steps) = pending.get(&ends) {
            // One place stays free for the accepted connection. The pod repeats a SYN that is dropped here.
            if 1 < steps.capacity() {
                let _ = steps.try_send(Handshake::Repeated(packet));
            }
        } else if let Ok(permit) = Arc::clone(&self.connections).try_acquire_owned() {
            let (sender, steps) = mpsc::channel(2);
            pending.insert(ends, sender);
            tokio::spawn(async move {
                let connected = outlet.connect(&packet, to, steps).await;
                lock(&outlet.pending).remove(&ends);
                match connected {
                    Ok((client, server, _listening)) => relay::streams(client, server).await,
                    Err(error) => outlet.refuse(&packet, &error),
                }
                drop(permit);
            });
        }
    }

    fn refuse(&self, packet: &Packet, error: &io::Error) {
        tracing::debug!(ends = ?packet.ends(), %error, "a pod cannot reach its destination");
        if let Some(refusal) = packet.refusal(error.kind()).filter(|_| error.kind() != io::ErrorKind::TimedOut) {
            self.tap.back.send(refusal);
        }
    }

    /// The destination in the machine's network.
    fn on_machine(&self, to: SocketAddrV4) -> SocketAddr {
        let is_machine = self.addresses.first_form(*to.ip()).is_some() || to.ip().is_unspecified();
        let address = if is_machine { Ipv4Addr::LOCALHOST } else { *to.ip() };
        (address, to.port()).into()
    }

    async fn exchange(&self, pod: SocketAddrV4, to: SocketAddrV4, queue: mpsc::Receiver<Vec<u8>>) -> io::Result<()> {
        let destination = self.on_machine(to);
        let source = if destination.ip().is_loopback() { outbound::SOURCE } else { Ipv4Addr::UNSPECIFIED };
        let socket = UdpSocket::bind((source, 0)).await?;
        socket.connect(destination).await?;
        relay::datagrams(socket, queue, |data| self.tap.back.send(Packet::datagram(to, pod, data))).await
    }

    /// Returns the connections to the pod and to the destination.
    async fn connect(
        self: &Arc<Self>,
        syn: &Packet,
        to: SocketAddrV4,
        mut steps: mpsc::Receiver<Handshake>,
    ) -> io::Result<(TcpStream, TcpStream, Arc<Listening>)> {
        let server = outbound::connect(self.on_machine(to)).await?;
        let listening = self.listen(to.port()).inspect_err(|error| tracing::warn!(%to, %error, "letting a pod out"))?;
        let mut syn = syn.clone();
        loop {
            self.from_core.send(syn.with_ttl(ADMITTED_TTL));
            match tokio::time::timeout(HANDSHAKE_TIMEOUT, steps.recv()).await?.ok_or(io::ErrorKind::TimedOut)? {
                Handshake::Repeated(again) => syn = again,
                Handshake::Accepted(client) => return Ok((client, server, listening)),
            }
        }
    }

    fn listen(self: &Arc<Self>, port: u16) -> io::Result<Arc<Listening>> {
        let (mut ports, netlink) = (lock(&self.ports), self.tap.namespace.netlink());
        if let Some((used_at, listening)) = ports.get_mut(&port) {
            *used_at = Instant::now();
            return Ok(Arc::clone(listening));
        }
        if PORTS_MAX <= ports.len() {
            let unused = ports.iter().filter(|(_, (_, listening))| Arc::strong_count(listening) == 1);
            let oldest = unused.min_by_key(|(_, (used_at, _))| *used_at).map(|(port, _)| *port);
            let oldest =
                oldest.ok_or_else(|| io::Error::other(format!("pods are connected to {PORTS_MAX} different ports")))?;
            netlink.remove_rules(rule_for(oldest))?;
            ports.remove(&oldest);
        }
        let socket = self.tap.namespace.within(TcpSocket::new_v4)?;
        socket.set_reuseaddr(true)?;
        SockRef::from(&socket).set_ip_transparent_v4(true)?;
        SockRef::from(&socket).attach_filter(&ADMITTED)?;
        socket.bind((Ipv4Addr::UNSPECIFIED, port).into())?;
        let mut task = JoinSet::new();
        task.spawn(Arc::clone(self).accept(socket.listen(BACKLOG)?));
        netlink.add_rule(rule_for(port))?;
        Ok(Arc::clone(&ports.entry(port).or_insert((Instant::now(), Arc::new(task))).1))
    }

    async fn accept(self: Arc<Self>, listener: TcpListener) {
        loop {
            let (client, pod) = relay::accept(&listener).await;
            let steps = client.local_addr().ok().and_then(|to| lock(&self.pending).get(&[pod, to]).cloned());
            match steps.and_then(|steps| steps.try_reserve_owned().ok()) {
                Some(place) => drop(place.send(Handshake::Accepted(client))),
                None => relay::reset(client),
            }
        }
    }
}
