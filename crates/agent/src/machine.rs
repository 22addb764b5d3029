//! Detects the properties of the machine once at the start: its resources, system and address, and the features that
//! this agent can use.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use container_runtime::hostname;
use container_runtime::sandbox_probe::Probed;
use domain::address::{AddressRange, PODS, PRIVATE_FEATURE};
use domain::driver;
use domain::id::Name;
use domain::network_policy::OWN_NETWORKS;
use domain::spec::{Labels, Resources};
use pod_network::node::NodeNetwork;

use crate::config::AgentError;
use crate::volume::Support;

/// The length of a machine id (machine-id(5)).
const MACHINE_ID_DIGITS: usize = 32;

/// The id in the text of `/etc/machine-id`. There is none in an image that has not run yet: its file is empty, or says
/// `uninitialized`.
pub(crate) fn id_in(text: &str) -> Option<&str> {
    let id = text.trim();
    let is_id = id.len() == MACHINE_ID_DIGITS && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_id.then_some(id)
}

/// A random UUID (version 4).
pub(crate) fn random_id() -> Result<String, AgentError> {
    let mut bytes = [0_u8; 16];
    getrandom::fill(&mut bytes).map_err(|error| AgentError::Machine { source: io::Error::other(error) })?;
    // The version and the variant (RFC 9562).
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    Ok([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
}

/// The processors and the memory of the machine.
pub(crate) fn capacity() -> Result<Resources, AgentError> {
    let machine = |source| AgentError::Machine { source };
    let cores = std::thread::available_parallelism().map_err(machine)?.get();
    let meminfo = fs::read_to_string("/proc/meminfo").map_err(machine)?;
    let memory_kib: u64 = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:")?.trim().strip_suffix("kB")?.trim().parse().ok())
        .ok_or_else(|| machine(io::Error::new(io::ErrorKind::InvalidData, "no MemTotal in /proc/meminfo")))?;
    Ok(Resources { cpu_milli: cores as u64 * 1_000, memory_bytes: memory_kib * 1_024 })
}

/// The description of the machine that `describe node` shows. A feature is `feature/NAME`, with `on` or the reason
/// against it.
pub(crate) fn info(
    servers: &BTreeMap<u64, String>,
    pod_range: Option<AddressRange>,
    own_network: Option<&NodeNetwork>,
    sandbox: &Probed,
    volumes: &[Support],
    features: &[(&str, String)],
) -> Labels {
    let (system, first_pod) = (rustix::system::uname(), Ipv4Addr::from(pod_range.unwrap_or(PODS).first + 1));
    let is_private = own_network.is_some_and(|own| own.addresses.is_private());
    let facts = [
        ("address", own_network.map_or_else(|| address(servers), |own| own.address().to_string())),
        ("kernelVersion", system.release().to_string_lossy().into_owned()),
        (driver::KERNEL_BOOT, container_runtime::processes::boot_id().unwrap_or_default()),
        ("agentVersion", env!("CARGO_PKG_VERSION").to_owned()),
        ("operatingSystem", std::env::consts::OS.to_owned()),
        ("osImage", os_image()),
        ("architecture", architecture(&system.machine().to_string_lossy())),
        ("runtime", if sandbox.kind.is_some() { "sandbox" } else { "process" }.to_owned()),
        ("feature/sandbox", sandboxes(sandbox)),
        ("feature/hostnames", if sandbox.kind.is_some() { "on".to_owned() } else { hostnames() }),
        ("feature/network", network(pod_range, own_network.is_some())),
        (
            "feature/pod-addresses",
            pod_addresses(own_network.map_or(first_pod, |own| own.addresses.on_machine(first_pod))),
        ),
        ("feature/probes", "on".to_owned()),
    ];
    let drivers = volumes.iter().map(|support| {
        let found = match &support.found {
            Ok(_) => "on".to_owned(),
            Err(refusal) => format!("off: {refusal}"),
        };
        (driver::feature(support.driver), Name::from(found))
    });
    facts
        .into_iter()
        .chain(is_private.then(|| (PRIVATE_FEATURE, "on".to_owned())))
        .chain(features.iter().cloned())
        .map(|(key, value)| (Name::new(key), Name::from(value)))
        .chain(drivers)
        .collect()
}

/// The labels by which manifests select a kind of machine, with the names of Kubernetes.
pub(crate) fn labels(node: &str) -> Labels {
    let machine = architecture(&rustix::system::uname().machine().to_string_lossy());
    let labels = [
        ("kubernetes.io/arch", machine.as_str()),
        ("kubernetes.io/hostname", node),
        ("kubernetes.io/os", std::env::consts::OS),
    ];
    labels.into_iter().map(|(key, value)| (Name::new(key), Name::new(value))).collect()
}

/// The address that the machine would use to reach the servers. Nothing is sent.
fn address(servers: &BTreeMap<u64, String>) -> String {
    let towards = |server: &String| {
        let any = if server.starts_with('[') { "[::]:0" } else { "0.0.0.0:0" };
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(server.as_str()).ok()?;
        Some(socket.local_addr().ok()?.ip().to_string())
    };
    servers.values().find_map(towards).unwrap_or_default()
}

/// The name of the distribution.
fn os_image() -> String {
    let text = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = text.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map_or_else(|| std::env::consts::OS.to_owned(), |name| name.trim_matches('"').to_owned())
}

/// The name that container tools use for an architecture.
fn architecture(machine: &str) -> String {
    match machine {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
    .to_owned()
}

/// Describes the network and the addresses of the pods.
fn network(pod_range: Option<AddressRange>, has_pod_networks: bool) -> String {
    match pod_range {
        Some(range) if has_pod_networks => format!("{OWN_NETWORKS}: pods have addresses of {range}"),
        Some(range) => format!("the node's own: pods have addresses of {range}"),
        None => SHARED_NETWORK.to_owned(),
    }
}

/// Describes whether pods can use their addresses. Those of 127/8 need no configuration, but may have been removed. A
/// network of the node's own must have been configured with its addresses.
fn pod_addresses(first: Ipv4Addr) -> String {
    match TcpListener::bind((first, 0)) {
        Ok(_) => "on".to_owned(),
        Err(error) => format!("off: {first} cannot be used: {error}"),
    }
}

/// The feature `network` of a node whose pods share the network of the machine.
pub const SHARED_NETWORK: &str = "the machine's: pods have addresses of its loopback";

/// Describes the kind of sandbox, and the reasons against a better one.
fn sandboxes(probed: &Probed) -> String {
    let refusals = probed.refusals.join("; ");
    match probed.kind {
        Some(kind) => {
            let user = if kind.has_user_namespace { ", in a user namespace" } else { "" };
            let worse = if refusals.is_empty() { String::new() } else { format!("; others are off: {refusals}") };
            format!("on: {}{user}{worse}", kind.describe())
        }
        None => format!("off: {refusals}"),
    }
}

/// Describes whether pods have hostnames of their own. Without them, only the variable `HOSTNAME` has the name.
fn hostnames() -> String {
    match hostname::check() {
        Ok(()) => "on".to_owned(),
        Err(error) => format!("off: containers have the host's, and HOSTNAME says their own: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_random_id_is_a_uuid_of_version_4() {
        let id = random_id().unwrap();
        let groups: Vec<&str> = id.split('-').collect();
        assert_eq!(groups.iter().map(|group| group.len()).collect::<Vec<_>>(), [8, 4, 4, 4, 12], "{id}");
        assert!(groups[2].starts_with('4') && groups[3].starts_with(['8', '9', 'a', 'b']), "{id}");
        assert_ne!(id, random_id().unwrap());
    }

    #[test]
    fn only_32_hexadecimal_digits_are_a_machine_id() {
        let id = "0123456789abcdef0123456789abcdef";
        assert_eq!(id_in(&format!("{id}\n")), Some(id));
        for text in ["", "\n", "uninitialized\n", &id[1..], "0123456789abcdef0123456789abcdeg"] {
            assert_eq!(id_in(text), None, "{text:?}");
        }
    }
}
