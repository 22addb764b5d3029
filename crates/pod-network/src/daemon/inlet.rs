//! From the machine to pods. The daemon listens on the machine at the address of each pod, and connects to the pod from a namespace
//! beside the core, so that faults apply.

use std::collections::BTreeMap;
use std::io;
use std::net::{self, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::packet;
use super::relay::{self, CONNECTIONS_MAX, Flows};
use crate::addresses::Addresses;
use crate::directory::{Forward, PodRecord};
use crate::listeners::{Port, Protocol};
use crate::namespace::{Namespace, Worker};
use crate::wiring::{self, Role, Wire};

/// How many ports of a pod are forwarded: TCP before UDP, and the lowest first.
const PORTS_MAX: usize = 256;
/// The pause before another attempt to bind a port that a program of the machine has.
const BIND_PAUSE: Duration = Duration::from_secs(1);
const BACKLOG: u32 = 1_024;

#[derive(Debug)]
pub(super) struct Inlet {
    worker: Worker,
    connections: Arc<Semaphore>,
    flows: Mutex<Flows>,
    port_on_machine: fn(u16) -> u16,
}

enum Bound {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

impl Inlet {
    pub(super) fn start(
        core: &Namespace,
        addresses: Addresses,
        port_on_machine: fn(u16) -> u16,
    ) -> io::Result<Arc<Self>> {
        let inlet = wiring::create(Role::Terminal)?;
        let wire = Wire { link: "inlet", parent: (core, addresses.core()), child: (&inlet, addresses.inlet()) };
        wire.connect(addresses, Role::Terminal)?;
        let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        Ok(Arc::new(Self { worker: Worker::start(&inlet)?, connections, flows: Mutex::default(), port_on_machine }))
    }

    /// The first attempt to listen is made before this returns.
    fn open(self: &Arc<Self>, pod: SocketAddr, on_machine: Port) -> OpenPort {
        let (inlet, mut task) = (Arc::clone(self), JoinSet::new());
        let address = SocketAddr::new(pod.ip(), on_machine.number);
        let attempt =
            move || bind(on_machine.protocol, address).map_err(|error| format!("listening on {address}: {error}"));
        let mut bound = attempt();
        let (report, failure) = watch::channel(bound.as_ref().err().cloned());
        task.spawn(async move {
            loop {
                match bound {
                    Ok(Bound::Tcp(listener)) => return inlet.serve_streams(listener, pod).await,
                    Ok(Bound::Udp(socket)) => return inlet.serve_datagrams(Arc::new(socket), pod).await,
                    Err(_) => tokio::time::sleep(BIND_PAUSE).await,
                }
                bound = attempt();
                report.send_replace(bound.as_ref().err().cloned());
            }
        });
        OpenPort { number: on_machine.number, failure, _task: task }
    }

    async fn serve_streams(self: Arc<Self>, listener: TcpListener, pod: SocketAddr) {
        loop {
            let (client, _) = relay::accept(&listener).await;
            let (inlet, permit) = (Arc::clone(&self), Arc::clone(&self.connections).acquire_owned().await);
            tokio::spawn(async move {
                match inlet.connect(pod).await {
                    Ok(server) => relay::streams(client, server).await,
                    Err(_) => relay::reset(client),
                }
                drop(permit);
            });
        }
    }

    async fn connect(&self, pod: SocketAddr) -> io::Result<TcpStream> {
        self.worker.run(async { TcpSocket::new_v4() }).await?.connect(pod).await
    }

    async fn serve_datagrams(self: Arc<Self>, socket: Arc<UdpSocket>, pod: SocketAddr) {
        let mut buffer = vec![0; packet::BYTES_MAX];
        // The tasks have the socket, so they must end with this one.
        let mut tasks = JoinSet::new();
        loop {
            let Ok((length, client)) = socket.recv_from(&mut buffer).await else { continue };
            let Some(queue) = crate::lock(&self.flows).pass([client, pod], &buffer[..length]) else { continue };
            let (inlet, socket) = (Arc::clone(&self), Arc::clone(&socket));
            // After an error, datagrams are lost, and the next one begins a new task.
            while tasks.try_join_next().is_some() {}
            tasks.spawn(async move {
                let inside = inlet.worker.run(UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))).await?;
                inside.connect(pod).await?;
                relay::datagrams(inside, queue, |data| drop(socket.try_send_to(data, client))).await
            });
        }
    }
}

fn bind(protocol: Protocol, address: SocketAddr) -> io::Result<Bound> {
    match protocol {
        Protocol::Tcp => {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            socket.listen(BACKLOG).map(Bound::Tcp)
        }
        Protocol::Udp => {
            let socket = net::UdpSocket::bind(address)?;
            socket.set_nonblocking(true)?;
            UdpSocket::from_std(socket).map(Bound::Udp)
        }
    }
}

/// A port of the machine. It is closed when this is dropped; its connections go on.
#[derive(Debug)]
struct OpenPort {
    number: u16,
    failure: watch::Receiver<Option<String>>,
    _task: JoinSet<()>,
}

/// The ports of one pod, each with its port on the machine, or the reason against one.
#[derive(Debug, Default)]
pub(super) struct Forwards(BTreeMap<Port, Result<OpenPort, String>>);

impl Forwards {
    pub(super) fn update(&mut self, inlet: &Arc<Inlet>, pod: &PodRecord) {
        let mut former = std::mem::take(&mut self.0);
        for &port in pod.ports.iter().take(PORTS_MAX) {
            let on_machine = Port { number: (inlet.port_on_machine)(port.number), ..port };
            let forward = match former.remove(&port) {
                _ if on_machine != port && pod.ports.contains(&on_machine) => {
                    Err(format!("it would be at port {}, which the pod uses, too", on_machine.number))
                }
                Some(Ok(open)) => Ok(open),
                Some(Err(_)) | None => Ok(inlet.open((pod.address, port.number).into(), on_machine)),
            };
            self.0.insert(port, forward);
        }
    }

    pub(super) fn list(&self) -> impl Iterator<Item = Forward> {
        let state = |open: &OpenPort| open.failure.borrow().clone().map_or(Ok(open.number), Err);
        self.0.iter().map(move |(&port, open)| Forward {
            port,
            on_machine: open.as_ref().map_err(String::clone).and_then(state),
        })
    }
}
