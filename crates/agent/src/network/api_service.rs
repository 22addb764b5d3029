//! The way from the pods of a node to the Kubernetes API. It leads to the addresses at which the agent itself calls the servers, so
//! whatever cuts the node off cuts its pods off, too.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::path::Path;
use std::sync::Arc;

use container_runtime::files;
use domain::api_access::{ADDRESS, ENDPOINT_PORT, PORT};
use pod_network::addresses::Addresses;
use pod_network::listeners::Protocol;
use pod_network::relay::Relay;
use tokio::sync::watch;

use crate::network::ports;

/// The address of the service `kubernetes`.
const SERVICE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::from_bits(ADDRESS), PORT);
/// The file in the data directory with the port for pods that share the network of the agent. Running pods have it in their variables.
const PORT_FILE: &str = "api-port.json";

/// The same for pods with networks of their own.
pub(crate) const fn service_in(addresses: Addresses) -> SocketAddrV4 {
    SocketAddrV4::new(addresses.services().first, PORT)
}

/// The servers that get the connections of pods.
pub(crate) type Servers = watch::Receiver<Vec<SocketAddrV4>>;

/// Looks up the addresses of `called` whenever they change, until the future is dropped.
pub(crate) fn resolve(mut called: watch::Receiver<Vec<String>>) -> (Servers, impl Future<Output = ()>) {
    let (sender, servers) = watch::channel(Vec::new());
    let resolving = async move {
        loop {
            let (addresses, mut found) = (called.borrow_and_update().clone(), Vec::new());
            for address in addresses {
                let address = address.rsplit("://").next().unwrap_or_default().trim_end_matches('/');
                match tokio::net::lookup_host(address).await {
                    Ok(mut all) => {
                        found.extend(all.find_map(|one| if let SocketAddr::V4(one) = one { Some(one) } else { None }))
                    }
                    Err(error) => tracing::debug!(address, %error, "looking up a server for the pods"),
                }
            }
            sender.send_if_modified(|known| std::mem::replace(known, found) != *known);
            if called.changed().await.is_err() {
                return;
            }
        }
    };
    (servers, resolving)
}

/// The address of the API for pods that share the network of the agent. Other agents, also of other clusters, may share it too, so
/// each has a port of its own.
pub(crate) fn own_port(data_dir: &Path) -> io::Result<SocketAddrV4> {
    let path = data_dir.join(PORT_FILE);
    let port = match files::read_json(&path)? {
        Some(port) => port,
        None => {
            let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
            files::write_json(&path, &port)?;
            port
        }
    };
    Ok(SocketAddrV4::new(Ipv4Addr::LOCALHOST, port))
}

/// Passes the connections to `own` on, and if `has_service` those to the service and to its endpoint, until the future is dropped.
pub(crate) fn serve(
    relay: &Arc<Relay>,
    own: SocketAddrV4,
    has_service: bool,
    mut servers: Servers,
) -> impl Future<Output = ()> + use<> {
    let mut addresses = vec![own];
    if has_service {
        addresses.extend([ports::effective(PORT), ENDPOINT_PORT].map(|port| SocketAddrV4::new(*SERVICE.ip(), port)));
    }
    let open: Vec<_> = addresses.into_iter().map(|at| relay.open(Protocol::Tcp, at.into(), Vec::new())).collect();
    async move {
        loop {
            let targets: Vec<SocketAddr> = servers.borrow_and_update().iter().map(|server| (*server).into()).collect();
            open.iter().for_each(|port| port.set_targets(targets.clone()));
            if servers.changed().await.is_err() {
                return;
            }
        }
    }
}
