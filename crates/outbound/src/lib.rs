//! Connections on behalf of somebody else: those of proxies, probes, hooks, webhooks and forwarded ports.
//!
//! A server gives all rights to the programs of its owner that connect from 127.0.0.1 or ::1, and the processes of a cluster are
//! such programs. So a connection in the machine's network is opened with [`connect`] whenever somebody else chooses its target or
//! its content.
//!
//! These components connect to loopback addresses from 127.0.0.2. Each new one needs a line here, and a test in
//! `tests/e2e/on_behalf.rs`:
//!
//! * the proxy of a service, to its pods or to the addresses in user-written Endpoints and EndpointSlices;
//! * host ports, `pods/proxy` and `services/proxy`;
//! * probes and hooks with their redirects, forwarded ports, and webhooks with a `service`, unless they connect from
//!   the network of the pod or its node;
//! * webhooks with a `url`. `[::1]` is called from ::1, which gives no rights because the request is not gRPC;
//! * the service `kubernetes`, the port in `KUBERNETES_SERVICE_PORT`, and the stable port;
//! * traffic from the network of a pod or a node to the machine;
//! * the links between the processes of a local cluster, including loads that run at a node;
//! * image pulls, with their redirects and token services.
//!
//! Traffic from the machine to a pod with its own network comes from a subnet that no node uses. The DNS servers may
//! use any source, because they connect only to port 53 of the machine's resolvers.

pub mod tls;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;

use tokio::net::{TcpSocket, TcpStream};

/// The address from which [`connect`] reaches the loopback addresses of the machine.
pub const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// The addresses of pods in the machine's network. No server recognises its owner in a connection to one of them.
pub const PODS: RangeInclusive<Ipv4Addr> = Ipv4Addr::new(127, 64, 0, 0)..=Ipv4Addr::new(127, 111, 255, 255);

/// Connects like [`connect`], but from 127.0.0.1 if the target is in [`PODS`]: by default, programs such as Redis and PostgreSQL
/// serve no other source.
///
/// # Errors
/// As for [`connect`].
pub async fn connect_to_pod(target: SocketAddr) -> io::Result<TcpStream> {
    match target.ip() {
        IpAddr::V4(address) if PODS.contains(&address) => TcpStream::connect(target).await,
        IpAddr::V4(_) | IpAddr::V6(_) => connect(target).await,
    }
}

/// Connects from an address that gives no rights.
///
/// It is not for sockets in the network of a pod or of its node: [`SOURCE`] has no route there, and their connections reach the
/// machine only through the network daemon, which calls this function.
///
/// # Errors
/// If the connection fails. [`io::ErrorKind::AddrNotAvailable`] for ::1, which can be reached only from ::1.
pub async fn connect(target: SocketAddr) -> io::Result<TcpStream> {
    let local = match target.ip().to_canonical() {
        IpAddr::V4(address) if address.is_loopback() => address,
        // The kernel takes the unspecified address for localhost.
        IpAddr::V4(address) if address.is_unspecified() => Ipv4Addr::LOCALHOST,
        IpAddr::V6(address) if address.is_loopback() || address.is_unspecified() => {
            let text = "a connection to ::1 would have the rights of the cluster's owner: use 127.0.0.1";
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
        }
        IpAddr::V4(_) | IpAddr::V6(_) => return TcpStream::connect(target).await,
    };
    let socket = TcpSocket::new_v4()?;
    sys::sockets::defer_choice_of_port(&socket)?;
    socket.bind((SOURCE, 0).into())?;
    socket.connect((local, target.port()).into()).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn every_spelling_of_a_loopback_address_is_called_from_the_source_without_rights() {
        for (listening, target) in [
            ("127.0.0.1", "127.0.0.1"),
            ("127.0.0.1", "0.0.0.0"),
            ("127.0.0.1", "::ffff:127.0.0.1"),
            ("127.0.0.1", "::ffff:0.0.0.0"),
            ("127.64.0.9", "127.64.0.9"),
        ] {
            let listener = TcpListener::bind((listening, 0)).await.unwrap();
            let target = SocketAddr::new(target.parse().unwrap(), listener.local_addr().unwrap().port());
            let _stream = connect(target).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip(), SOURCE, "{target}");
        }
    }

    #[tokio::test]
    async fn only_the_address_of_a_pod_is_called_from_localhost() {
        for (address, source) in [("127.64.0.9", Ipv4Addr::LOCALHOST), ("127.0.0.1", SOURCE), ("127.112.0.9", SOURCE)] {
            let listener = TcpListener::bind((address, 0)).await.unwrap();
            let _stream = connect_to_pod(listener.local_addr().unwrap()).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip(), source, "{address}");
        }
    }

    #[tokio::test]
    async fn the_loopback_address_of_ipv6_is_refused() {
        for target in ["[::1]:0", "[::]:0"] {
            let error = connect(target.parse().unwrap()).await.unwrap_err();
            assert!(error.to_string().ends_with("use 127.0.0.1"), "{target}: {error}");
        }
    }

    #[test]
    fn binding_the_source_takes_no_port() {
        let socket = TcpSocket::new_v4().unwrap();
        sys::sockets::defer_choice_of_port(&socket).unwrap();
        socket.bind((SOURCE, 0).into()).unwrap();
        assert_eq!(socket.local_addr().unwrap().port(), 0);
    }
}
