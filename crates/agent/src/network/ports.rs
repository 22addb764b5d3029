//! Which port a workload can really listen on: without privilege, ports below 1024 are moved up by 8000.
//! Never binds anything.

use std::fs;

use domain::spec::{Container, ProbeAction};
use pod_network::listeners::{Port, Protocol};

/// The first port that any user may bind, unless the kernel says otherwise.
const UNPRIVILEGED_PORT_START: u16 = 1024;
/// Where a privileged port goes when it is not permitted: 80 becomes 8080, 443 becomes 8443.
const UNPRIVILEGED_OFFSET: u16 = 8000;

/// The port that takes the place of `port` for processes of this user, in the network of the calling thread.
pub fn effective(port: u16) -> u16 {
    effective_from(port, first_permitted())
}

/// The same, with the result of [`first_permitted`].
pub(crate) fn effective_from(port: u16, first_permitted: u16) -> u16 {
    if first_permitted <= port { port } else { moved(port) }
}

/// The port that takes the place of one that is not permitted.
pub(crate) const fn moved(port: u16) -> u16 {
    port.saturating_add(UNPRIVILEGED_OFFSET)
}

/// The lowest port that processes of this user may bind.
pub(crate) fn first_permitted() -> u16 {
    if rustix::process::geteuid().is_root() {
        return 0;
    }
    fs::read_to_string("/proc/sys/net/ipv4/ip_unprivileged_port_start")
        .ok()
        .and_then(|text| text.trim().parse().ok())
        .unwrap_or(UNPRIVILEGED_PORT_START)
}

/// The ports that the manifest of a container names, in its list or in its probes.
pub(crate) fn named(container: &Container) -> impl Iterator<Item = Port> {
    let listed = container.ports.iter().map(|port| (port.port, Protocol::named(port.protocol.as_str())));
    let probes = [&container.readiness, &container.liveness, &container.startup].into_iter().flatten();
    let probed = probes.filter_map(|probe| Some((of_probe(&probe.action)?, Protocol::Tcp)));
    listed.chain(probed).filter_map(|(number, protocol)| Some(Port { protocol, number: number.try_into().ok()? }))
}

/// The port to which a probe connects.
pub(crate) const fn of_probe(action: &ProbeAction) -> Option<u32> {
    match action {
        ProbeAction::HttpGet { port, .. } | ProbeAction::TcpSocket { port } | ProbeAction::Grpc { port, .. } => {
            Some(*port)
        }
        ProbeAction::Exec(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::effective_from;

    #[test]
    fn privileged_ports_move_up_only_when_they_are_not_permitted() {
        assert_eq!(effective_from(80, 1024), 8080);
        assert_eq!(effective_from(443, 1024), 8443);
        assert_eq!(effective_from(80, 80), 80);
        assert_eq!(effective_from(6379, 1024), 6379);
    }
}
