//! `port-forward`: forwards local ports to ports of a pod until Ctrl-C. Each connection is a call of its own, so it
//! fails alone.

mod abandoned;

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use api::v1::pods_client::PodsClient;
use api::v1::port_forward_reply::Content as Reply;
use api::v1::port_forward_request::Content;
use api::v1::services_client::ServicesClient;
use api::{status_column, v1};
use clap::Args;
use client::{Client, read};
use console::error::CliError;
use console::print;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Notify, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use self::abandoned::{Abandoned, KEPT_MAX};
use crate::commands::why;
use crate::output::namespace;
use crate::targets::{self, PodTarget};

/// How many connections may be open at once; further ones wait.
const CONNECTIONS_MAX: usize = 256;
/// How many pieces of data are buffered before reading pauses.
const PIECES_MAX: usize = 16;
const PIECE_BYTES_MAX: usize = 32 * 1024;
/// How long a server that has answered is trusted to do so again.
const ANSWER_AGE_MAX: Duration = Duration::from_secs(1);
/// How many free ports are tried, until one is free at all local addresses.
const FREE_PORT_ATTEMPTS: usize = 20;
/// After this time without data, and then again and again, the kernel checks whether the client is still connected.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// After so many checks without an answer, the connection is closed.
const KEEP_ALIVE_COUNT: u32 = 3;

#[derive(Debug, Args)]
pub struct PortForward {
    /// POD, or KIND/NAME for the first ready pod of a workload or a service, such as sts/web.
    target: String,
    /// [LOCAL:]REMOTE, or :REMOTE for any free local port. REMOTE is a port of the pod, or with svc/NAME of the service,
    /// by number or by name.
    #[arg(required = true)]
    ports: Vec<String>,
    /// Local addresses to listen on.
    #[arg(long, default_value = "localhost", value_delimiter = ',')]
    address: Vec<String>,
}

/// A local port and the port of the pod, as LOCAL:REMOTE.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PortPair {
    /// 0: any free port.
    local: u16,
    /// Whether the user has chosen the local port. Otherwise, another one may take its place.
    is_local_chosen: bool,
    /// A number, or the name of a port.
    remote: String,
}

impl PortPair {
    fn parse(text: &str) -> Result<Self, CliError> {
        let wrong = || {
            CliError::usage(format!("invalid port {text:?}: expected [LOCAL:]REMOTE, with ports between 1 and 65535"))
        };
        let (local, remote) = text.split_once(':').unwrap_or((text, text));
        let is_local_chosen = text.contains(':');
        let local = match (local, is_local_chosen) {
            ("", true) => 0,
            // The number of a named port is not known here, so any free port is used.
            (name, false) if name.parse::<u16>().is_err() => 0,
            (number, _) => number.parse().map_err(|_| wrong())?,
        };
        let is_number = remote.bytes().all(|byte| byte.is_ascii_digit());
        if remote.is_empty() || (is_number && !remote.parse::<u16>().is_ok_and(|port| 0 < port)) {
            return Err(wrong());
        }
        Ok(Self { local, is_local_chosen, remote: remote.to_owned() })
    }
}

/// The port of a pod that connections are forwarded to.
#[derive(Clone, Debug)]
struct PodPort {
    namespace: String,
    pod: String,
    port: u16,
    /// When a server answered last. Locked while one is looked for: many connections at once need one answer.
    answered_at: Arc<Mutex<Option<Instant>>>,
}

impl PodPort {
    /// Finds a server that answers, unless one has just done so.
    async fn find_server(&self, client: &Client) -> Result<(), CliError> {
        let mut answered_at = self.answered_at.lock().await;
        if answered_at.is_none_or(|at| ANSWER_AGE_MAX <= at.elapsed()) {
            let request =
                v1::GetRequest { namespace: self.namespace.clone(), name: self.pod.clone(), stale: false, at: None };
            *answered_at = None;
            read!(client, PodsClient.get(request))?;
            *answered_at = Some(Instant::now());
        }
        Ok(())
    }
}

/// Forwards connections until a signal ends the process.
pub(crate) async fn run(client: Client, args: &PortForward, namespace: &str) -> Result<(), CliError> {
    let target = PodTarget::parse(&args.target)?;
    let pairs = args.ports.iter().map(|text| PortPair::parse(text)).collect::<Result<Vec<_>, _>>()?;
    let addresses = addresses(&args.address)?;
    let pod = targets::find_pod(&client, namespace, &target).await?;
    let service = match &target {
        PodTarget::Service(name) => {
            let request =
                v1::GetRequest { namespace: namespace.to_owned(), name: name.clone(), stale: false, at: None };
            read!(client, ServicesClient.get(request))?.object.and_then(|service| service.spec)
        }
        PodTarget::Pod(_) | PodTarget::Set(_) | PodTarget::Workload { .. } => None,
    };
    let name = pod.metadata.as_ref().map(|metadata| metadata.name.clone()).unwrap_or_default();
    if status_column::is_held(&pod) {
        let target = format!("pod/{name}");
        let error = CliError::refused(format!("{target} is held: its node is unreachable"));
        return Err(error.inspect_with(why::command(namespace, &target)));
    }
    let mut listeners = Vec::new();
    for pair in pairs {
        let port = remote_port(&pair.remote, &pod, service.as_ref())?;
        for listener in listen_for(&pair, &addresses, namespace, &args.target).await? {
            listeners.push((local_address(&listener)?, listener, port));
        }
    }
    let mut listening = JoinSet::new();
    let (client, permits) = (Arc::new(client), Arc::new(Semaphore::new(CONNECTIONS_MAX)));
    let abandoned = Arc::new(Abandoned::default());
    for (address, listener, port) in listeners {
        let (namespace, pod, answered_at) = (namespace.to_owned(), name.clone(), Arc::default());
        let pod_port = PodPort { namespace, pod, port, answered_at };
        print::line(format!("Forwarding from {address} -> {port}"));
        listening.spawn(serve(listener, Arc::clone(&client), Arc::clone(&permits), Arc::clone(&abandoned), pod_port));
    }
    while listening.join_next().await.is_some() {}
    Ok(())
}

fn addresses(words: &[String]) -> Result<Vec<IpAddr>, CliError> {
    let mut found = BTreeSet::new();
    for word in words {
        match word.as_str() {
            "localhost" => found.extend([IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()]),
            text => {
                found.insert(text.parse().map_err(|_| {
                    CliError::usage(format!("invalid address {text:?}: expected an IP address or localhost"))
                })?);
            }
        }
    }
    Ok(found.into_iter().collect())
}

/// The number of the pod's port. Of a service, it is the target port.
fn remote_port(text: &str, pod: &v1::Pod, service: Option<&v1::ServiceSpec>) -> Result<u16, CliError> {
    let no_port = |what: &str| CliError::refused(format!("{what} has no port {text}"));
    let target = match service {
        None => text.to_owned(),
        Some(service) => {
            let port = service.ports.iter().find(|port| port.name == text || port.port.to_string() == text);
            let port = port.ok_or_else(|| no_port("the service"))?;
            port.target_port.clone().unwrap_or_else(|| port.port.to_string())
        }
    };
    if let Ok(number) = target.parse() {
        return Ok(number);
    }
    let containers = pod.spec.iter().flat_map(|spec| spec.containers.iter().chain(&spec.init_containers));
    let mut ports = containers.flat_map(|container| &container.ports);
    let port = ports.find(|port| port.name == target).and_then(|port| u16::try_from(port.container_port).ok());
    port.ok_or_else(|| no_port("the pod"))
}

/// Listens on the local port of a pair. An ordinary user may not listen on ports below 1024: if the user has not chosen
/// the port, a free one takes its place.
async fn listen_for(
    pair: &PortPair,
    addresses: &[IpAddr],
    namespace: &str,
    target: &str,
) -> Result<Vec<TcpListener>, CliError> {
    match listen(addresses, pair.local).await {
        Err(refusal) if refusal.error.kind() == io::ErrorKind::PermissionDenied => {
            let flag = namespace::flag(namespace);
            let (local, remote) = (pair.local.saturating_add(8_000), &pair.remote);
            let command = format!("holdfast port-forward {target} {local}:{remote}{flag}");
            if pair.is_local_chosen {
                return Err(CliError::from(refusal).hint(command));
            }
            print::note(format!(
                "this user may not listen on port {}, so a free port is used; to choose one: {command}",
                pair.local
            ));
            Ok(listen(addresses, 0).await?)
        }
        listeners => Ok(listeners?),
    }
}

/// Why the local addresses cannot be listened on.
#[derive(Debug)]
struct ListenRefusal {
    address: SocketAddr,
    error: io::Error,
}

impl From<ListenRefusal> for CliError {
    fn from(ListenRefusal { address, error }: ListenRefusal) -> Self {
        Self::refused(format!("cannot listen on {address}: {error}"))
    }
}

/// Listens on the same port of all addresses. Only addresses that this machine does not have are left out, unless none is
/// left: if another program had the port of one of them, `localhost` could lead there.
async fn listen(addresses: &[IpAddr], local: u16) -> Result<Vec<TcpListener>, ListenRefusal> {
    for _ in 1..FREE_PORT_ATTEMPTS {
        match listen_once(addresses, local).await {
            // The port was free at the first address, and another one may be free at all.
            Err(refusal) if local == 0 && refusal.error.kind() == io::ErrorKind::AddrInUse => {}
            listeners => return listeners,
        }
    }
    listen_once(addresses, local).await
}

async fn listen_once(addresses: &[IpAddr], local: u16) -> Result<Vec<TcpListener>, ListenRefusal> {
    let (mut listeners, mut port, mut missing) = (Vec::new(), local, None);
    for address in addresses {
        let address = SocketAddr::from((*address, port));
        match TcpListener::bind(address).await {
            Ok(listener) => {
                port = listener.local_addr().map_or(port, |address| address.port());
                listeners.push(listener);
            }
            Err(error) if is_missing_address(&error) => missing = Some(ListenRefusal { address, error }),
            Err(error) => return Err(ListenRefusal { address, error }),
        }
    }
    match missing {
        Some(refusal) if listeners.is_empty() => Err(refusal),
        _ => Ok(listeners),
    }
}

/// Whether this machine has no such address, or none of its kind.
fn is_missing_address(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrNotAvailable
        || error.raw_os_error() == Some(rustix::io::Errno::AFNOSUPPORT.raw_os_error())
}

fn local_address(listener: &TcpListener) -> Result<SocketAddr, CliError> {
    listener
        .local_addr()
        .map_err(|error| CliError::refused(format!("cannot read the address of the local port: {error}")))
}

async fn serve(
    listener: TcpListener,
    client: Arc<Client>,
    permits: Arc<Semaphore>,
    abandoned: Arc<Abandoned>,
    pod_port: PodPort,
) {
    let local = listener.local_addr().map_or(0, |address| address.port());
    let mut connections = JoinSet::new();
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let mut stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                print::note(format!("error: cannot accept a connection on port {local}: {error}"));
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        while connections.try_join_next().is_some() {}
        print::line(format!("Handling connection for {local}"));
        let (client, abandoned, pod_port) = (Arc::clone(&client), Arc::clone(&abandoned), pod_port.clone());
        connections.spawn(async move {
            // The reason is printed before the connection is closed, so it is there when the client notices.
            if let Err(error) = connect(&client, &pod_port, &mut stream, &abandoned).await {
                print::error(&CliError { message: format!("connection on port {local}: {}", error.message), ..error });
            }
            drop((stream, permit));
        });
    }
}

async fn connect(
    client: &Client,
    pod_port: &PodPort,
    stream: &mut TcpStream,
    abandoned: &Abandoned,
) -> Result<(), CliError> {
    pod_port.find_server(client).await?;
    let (requests, outgoing) = mpsc::channel(PIECES_MAX);
    let (namespace, name) = (pod_port.namespace.clone(), pod_port.pod.clone());
    let start = v1::PortForwardStart { namespace, name, port: pod_port.port.into() };
    // The channel is empty, so the first message fits.
    let _ = requests.try_send(v1::PortForwardRequest { content: Some(Content::Start(start)) });
    let call = |channel| async move { PodsClient::new(channel).port_forward(ReceiverStream::new(outgoing)).await };
    let (replies, _connection) = client.once_alone(call).await?;
    // Small messages are sent at once.
    let _ = stream.set_nodelay(true);
    keep_alive(stream);
    let ((mut reader, writer), heard) = (stream.split(), Notify::new());
    let sending = async {
        if !send_all(&mut reader, requests).await {
            return Ok(());
        }
        // The pod may still answer.
        tokio::select! {
            () = until_broken(&reader) => Ok(()),
            () = abandoned.until_displaced(&heard) => {
                // A client that still waits must not take the end for that of the answer. If this fails, it is gone.
                let _ = rustix::net::sockopt::set_socket_linger(reader.as_ref(), Some(Duration::ZERO));
                Err(CliError::refused(format!("reset: the pod does not answer it and {KEPT_MAX} later ones, whose clients have ended")))
            }
        }
    };
    tokio::select! {
        received = receive(replies, writer, &heard) => received,
        sent = sending => sent,
    }
}

/// Writes the data of the pod to the client. After the end of that data the pod may still read, so the connection stays
/// open.
async fn receive(
    mut replies: Streaming<v1::PortForwardReply>,
    mut writer: WriteHalf<'_>,
    heard: &Notify,
) -> Result<(), CliError> {
    while let Some(reply) = replies.message().await? {
        heard.notify_one();
        let written = match reply.content {
            Some(Reply::Data(data)) => writer.write_all(&data).await,
            Some(Reply::DataEnd(_)) => writer.shutdown().await,
            None => Ok(()),
        };
        if written.is_err() {
            // The client has disconnected.
            return Ok(());
        }
    }
    Ok(())
}

/// Makes the kernel check regularly whether the client is still connected. Otherwise, a client that has disappeared
/// would look like one that has ended its side and waits for an answer.
fn keep_alive(stream: &TcpStream) {
    use rustix::net::sockopt;
    let set = || {
        sockopt::set_socket_keepalive(stream, true)?;
        sockopt::set_tcp_keepidle(stream, KEEP_ALIVE)?;
        sockopt::set_tcp_keepintvl(stream, KEEP_ALIVE)?;
        sockopt::set_tcp_keepcnt(stream, KEEP_ALIVE_COUNT)
    };
    // Without it, such a connection stays open until the pod closes it.
    let _ = set();
}

/// Sends the data of the client to the pod, until either has ended. Returns false if the client is gone.
async fn send_all(reader: &mut ReadHalf<'_>, requests: mpsc::Sender<v1::PortForwardRequest>) -> bool {
    let mut buffer = vec![0; PIECE_BYTES_MAX];
    loop {
        match reader.read(&mut buffer).await {
            Ok(0) => return true,
            Ok(count) => {
                let content = Some(Content::Data(buffer[..count].to_vec()));
                // A pod that reads nothing may keep this waiting.
                let sent = tokio::select! {
                    sent = requests.send(v1::PortForwardRequest { content }) => sent,
                    () = until_broken(reader) => return false,
                };
                if sent.is_err() {
                    return true;
                }
            }
            // The connection was reset.
            Err(_) => return false,
        }
    }
}

/// Waits until the connection was reset, or the client does not answer any more.
async fn until_broken(reader: &ReadHalf<'_>) {
    // This fails only if the runtime ends.
    let _ = reader.ready(Interest::ERROR).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_of_ports_are_understood() {
        let table = [
            ("80", 80, false, "80"),
            ("8080:80", 8080, true, "80"),
            (":80", 0, true, "80"),
            ("1:http", 1, true, "http"),
            ("http", 0, false, "http"),
        ];
        for (text, local, is_local_chosen, remote) in table {
            let pair = PortPair { local, is_local_chosen, remote: remote.to_owned() };
            assert_eq!(PortPair::parse(text).unwrap(), pair, "{text}");
        }
        for text in ["", ":", "80:", "0", "80:0", "70000", "x:80", "80:70000"] {
            assert!(PortPair::parse(text).is_err(), "{text}");
        }
    }

    #[tokio::test]
    async fn a_port_must_be_free_at_every_address() {
        let addresses = [IpAddr::from([127, 0, 0, 1]), IpAddr::from([127, 0, 0, 2])];
        let taken = TcpListener::bind((addresses[1], 0)).await.unwrap();
        let port = taken.local_addr().unwrap().port();
        let refusal = listen(&addresses, port).await.unwrap_err();
        assert_eq!(
            (refusal.address, refusal.error.kind()),
            (SocketAddr::from((addresses[1], port)), io::ErrorKind::AddrInUse)
        );
        assert_eq!(listen(&addresses, 0).await.unwrap().len(), 2);
        // This machine does not have the other one, which is reserved for documents.
        let with_missing = [addresses[0], IpAddr::from([192, 0, 2, 1])];
        assert_eq!(listen(&with_missing, 0).await.unwrap().len(), 1);
        assert!(listen(&with_missing[1..], 0).await.is_err());
    }

    #[test]
    fn a_services_port_leads_to_the_pods() {
        let port = |name: &str, port, target: Option<&str>| v1::ServicePort {
            name: name.to_owned(),
            port,
            target_port: target.map(str::to_owned),
            ..v1::ServicePort::default()
        };
        let ports = vec![port("a", 80, Some("web")), port("b", 81, Some("8081")), port("c", 82, None)];
        let service = v1::ServiceSpec { ports, ..v1::ServiceSpec::default() };
        let container_port =
            v1::ContainerPort { name: "web".to_owned(), container_port: 8080, ..v1::ContainerPort::default() };
        let container = v1::Container { ports: vec![container_port], ..v1::Container::default() };
        let spec = v1::PodSpec { containers: vec![container], ..v1::PodSpec::default() };
        let pod = v1::Pod { spec: Some(spec), ..v1::Pod::default() };
        for (text, number) in [("80", 8080), ("a", 8080), ("81", 8081), ("82", 82)] {
            assert_eq!(remote_port(text, &pod, Some(&service)).unwrap(), number, "{text}");
        }
        assert!(remote_port("83", &pod, Some(&service)).is_err());
        assert_eq!((remote_port("web", &pod, None).unwrap(), remote_port("5", &pod, None).unwrap()), (8080, 5));
        assert!(remote_port("nothing", &pod, None).is_err());
    }
}
