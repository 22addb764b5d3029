//! A connection to a port of a pod, through a tunnel. Never opens one for another pod's address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4};
use std::time::Duration;

use api::internal::tunnel_frame::Frame;
use api::internal::{PortWish, TunnelFrame};
use domain::id::Uid;
use pod_network::addresses::private;
use pod_network::node::PodNamespace;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tonic::Streaming;

use super::{End, send};
use crate::layout;
use crate::network::ports;
use crate::node_context::NodeContext;
use crate::pods::containers;

/// How much is read at once.
const READ_BYTES_MAX: usize = 32 * 1024;
/// How long a port may take to answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How one direction of a connection ended.
enum Way {
    /// All was said.
    Done,
    /// The pod's side broke.
    Broke(io::Error),
    /// The other side of the tunnel has left: there is nobody to tell.
    Left,
}

/// Carries everything to and fro until both sides have said all they had to say, or either of them has left.
pub(crate) async fn forward(
    context: &NodeContext,
    pod: u64,
    PortWish { port, is_from_node }: PortWish,
    outgoing: &mpsc::Sender<TunnelFrame>,
    incoming: &mut Streaming<TunnelFrame>,
) -> Option<End> {
    let pod_dir = layout::pod_dir(&context.data_dir, Uid(pod));
    let Some(address) = containers::running_address(&pod_dir) else {
        let message = "no container of the pod is running".to_owned();
        return Some(End::failed(api::reason::NOT_RUNNING, message));
    };
    let Some(port) = u16::try_from(port).ok().filter(|port| 0 < *port) else {
        return Some(End::failed(api::reason::INVALID, format!("{port} is no port")));
    };
    let network = containers::running_network(&pod_dir).map(|file| PodNamespace(file.into()));
    let address = SocketAddrV4::new(address, if network.is_some() { port } else { ports::effective(port) });
    let refused = |error: io::Error| {
        let message = format!("the pod does not answer at {address}: {error}");
        Some(End::failed(api::reason::PORT_REFUSED, message))
    };
    let connecting = async {
        match context.network.as_ref().filter(|_| is_from_node) {
            Some(node) => node.namespace.within(TcpSocket::new_v4)?.connect(address.into()).await,
            None => connect(network, address).await,
        }
    };
    let connected = tokio::select! {
        connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting) => connected,
        () = outgoing.closed() => return None,
    };
    let stream = match connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(stream) => stream,
        Err(error) => return refused(error),
    };
    // What is typed should not wait for more of it.
    let _ = stream.set_nodelay(true);
    let (reader, writer) = stream.into_split();
    let broke = |error: io::Error| {
        End::failed(api::reason::CONNECTION_BROKE, format!("the connection to {address} broke: {error}"))
    };
    let (mut hearing, mut saying) = (std::pin::pin!(hear(reader, outgoing)), std::pin::pin!(say(writer, incoming)));
    let first = tokio::select! {
        way = &mut hearing => (way, true),
        way = &mut saying => (way, false),
    };
    let second = match first {
        (Way::Done, true) => saying.await,
        (Way::Done, false) => hearing.await,
        (other, _) => other,
    };
    match second {
        Way::Done => Some(End::good()),
        Way::Broke(error) => Some(broke(error)),
        Way::Left => None,
    }
}

/// In a pod's own network, the program may listen at any address. Localhost comes first, as in Kubernetes.
async fn connect(network: Option<PodNamespace>, pod: SocketAddrV4) -> io::Result<TcpStream> {
    let Some(network) = network else { return outbound::connect_to_pod(pod.into()).await };
    let connect_to = async |address: IpAddr| {
        let socket = network.within(if address.is_ipv4() { TcpSocket::new_v4 } else { TcpSocket::new_v6 })?;
        socket.connect((address, pod.port()).into()).await
    };
    for address in [Ipv4Addr::LOCALHOST.into(), (*pod.ip()).into(), Ipv6Addr::LOCALHOST.into()] {
        if let Ok(stream) = connect_to(address).await {
            return Ok(stream);
        }
    }
    connect_to(private(*pod.ip()).into()).await
}

/// What the pod says.
async fn hear(mut reader: OwnedReadHalf, outgoing: &mpsc::Sender<TunnelFrame>) -> Way {
    let mut buffer = vec![0; READ_BYTES_MAX];
    loop {
        let read = tokio::select! {
            read = reader.read(&mut buffer) => read,
            () = outgoing.closed() => return Way::Left,
        };
        match read {
            Ok(0) => {
                send(outgoing, Frame::DataEnd(true)).await;
                return Way::Done;
            }
            Ok(count) => send(outgoing, Frame::Data(bytes::Bytes::copy_from_slice(&buffer[..count]))).await,
            Err(error) => return Way::Broke(error),
        }
    }
}

/// What is said to the pod.
async fn say(mut writer: OwnedWriteHalf, incoming: &mut Streaming<TunnelFrame>) -> Way {
    loop {
        let said = match incoming.message().await {
            Ok(Some(TunnelFrame { frame: Some(Frame::Data(data)) })) => writer.write_all(&data).await,
            Ok(Some(TunnelFrame { frame: Some(Frame::DataEnd(_)) })) => {
                // A pod that has closed its side hears nothing anyway.
                let _ = writer.shutdown().await;
                return Way::Done;
            }
            Ok(Some(_)) => Ok(()),
            Ok(None) | Err(_) => return Way::Left,
        };
        if let Err(error) = said {
            return Way::Broke(error);
        }
    }
}
