//! `hostPort`: passes TCP connections from ports of the node on to a pod, as long as the pod and its agent are there.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use domain::agent::{AssignedPod, ip_of};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::network::ports;
use crate::network::service_proxy::{BIND_PAUSE, bound};
use crate::node_context::NodeContext;

/// How many connections one listener passes on. Further ones wait.
const CONNECTIONS_MAX: usize = 1_024;

/// Starts the listeners of a pod. A port that is taken is tried again.
pub(crate) fn serve(context: &Arc<NodeContext>, pod: &AssignedPod) -> JoinSet<()> {
    let (mut tasks, address, is_on_node) = (JoinSet::new(), ip_of(pod.address), pod.template.has_node_network);
    for port in pod.template.every_container().flat_map(|container| &container.ports) {
        let outer = if is_on_node { port.port } else { port.host_port };
        let (Ok(outer @ 1..), Ok(inner), "TCP") =
            (u16::try_from(outer), u16::try_from(port.port), port.protocol.as_str())
        else {
            continue;
        };
        // The program has this port of the machine itself.
        if context.network.is_none() && outer == inner {
            continue;
        }
        let wanted = port.host_ip.as_str().parse().ok().filter(|ip: &IpAddr| !ip.is_unspecified());
        for ip in
            wanted.map_or_else(|| context.machine_addresses.iter().map(|ip| (*ip).into()).collect(), |ip| vec![ip])
        {
            tasks.spawn(forward((ip, ports::effective(outer)).into(), (address, ports::effective(inner)).into()));
        }
        if context.network.is_some() && !is_on_node {
            let (context, work) =
                (Arc::clone(context), forward((Ipv4Addr::UNSPECIFIED, outer).into(), (address, inner).into()));
            tasks.spawn(async move { context.near_pods(work).await });
        }
    }
    tasks
}

async fn forward(from: SocketAddr, to: SocketAddr) {
    let (listener, mut connections) = (bound(from).await, JoinSet::new());
    loop {
        while connections.try_join_next().is_some() {}
        if CONNECTIONS_MAX <= connections.len() {
            connections.join_next().await;
        }
        let Ok((mut client, _)) = listener.accept().await else {
            tokio::time::sleep(BIND_PAUSE).await;
            continue;
        };
        // After an error, the client sees the end of its connection.
        connections.spawn(async move {
            let mut server = TcpStream::connect(to).await?;
            client.set_nodelay(true).and_then(|()| server.set_nodelay(true))?;
            copy_bidirectional(&mut client, &mut server).await
        });
    }
}
