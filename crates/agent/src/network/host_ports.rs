//! `hostPort`: ports of a node that lead to a pod. The agent serves them on the machine. Between pods with networks of their own,
//! the network daemon lets the kernel do it.
//!
//! If a port of the machine is in use, the agent keeps retrying.

use std::net::IpAddr;

use domain::agent::{AssignedPod, ip_of};
use pod_network::listeners::{Port, Protocol};
use pod_network::relay::OpenPort;

use crate::network::ports;
use crate::node_context::NodeContext;

/// A port of a pod's node that leads to the pod.
pub(super) struct HostPort {
    pub(super) outer: Port,
    pub(super) inner: u16,
    /// The only address of the machine that has it.
    address: Option<IpAddr>,
}

pub(super) fn of(pod: &AssignedPod) -> impl Iterator<Item = HostPort> {
    pod.template.every_container().flat_map(|container| &container.ports).filter_map(|port| {
        let outer = if pod.template.has_node_network { port.port } else { port.host_port };
        let number = u16::try_from(outer).ok().filter(|number| *number != 0)?;
        Some(HostPort {
            outer: Port { protocol: Protocol::named(port.protocol.as_str()), number },
            inner: port.port.try_into().ok()?,
            address: port.host_ip.as_str().parse().ok().filter(|ip: &IpAddr| !ip.is_unspecified()),
        })
    })
}

/// Opens the ports of a pod on the machine. A port that is taken is tried again.
pub(crate) fn serve(context: &NodeContext, pod: &AssignedPod) -> Vec<OpenPort> {
    let mut open = Vec::new();
    if context.confinement.is_some() {
        return open;
    }
    let on_machine = |ip| if let IpAddr::V4(ip) = ip { context.on_machine(ip).into() } else { ip };
    // In a shared network, the program may have this port of the machine itself.
    for HostPort { outer, inner, address } in
        of(pod).filter(|port| context.network.is_some() || port.outer.number != port.inner)
    {
        let all = || context.machine_addresses.iter().map(|ip| (*ip).into()).collect();
        let target = (context.on_machine(ip_of(pod.address)), ports::effective(inner)).into();
        for ip in address.map_or_else(all, |ip| vec![on_machine(ip)]) {
            open.push(context.relay.open(outer.protocol, (ip, ports::effective(outer.number)).into(), vec![target]));
        }
    }
    open
}
