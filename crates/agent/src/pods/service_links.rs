//! The variables with the addresses of services, in the forms of Kubernetes: `REDIS_SERVICE_HOST`, `REDIS_PORT_6379_TCP` and so on.

use std::net::{Ipv4Addr, SocketAddrV4};

use domain::Names;
use domain::agent::AssignedPod;
use domain::api_access;

/// The most services that a container gets variables for. With many more, no program could start.
const SERVICES_MAX: usize = 1_000;

/// The variables for the API at this address, and for the services in the namespace of a pod, as far as it gets them.
pub(super) fn variables(pod: &AssignedPod, names: &Names, api: Option<SocketAddrV4>) -> Vec<(String, String)> {
    let linked =
        names.services_of(&pod.pod.namespace).filter(|(_, service)| pod.links_since.is_some() && service.address != 0);
    let mut all = Vec::new();
    for (key, service) in linked.take(SERVICES_MAX) {
        let ports: Vec<_> =
            service.ports.iter().map(|port| (port.name.as_str(), port.protocol.as_str(), port.port)).collect();
        all.extend(of_service(key.name.as_str(), service.address.into(), &ports));
    }
    if let Some(api) = api.filter(|_| pod.has_api_address) {
        all.extend(of_service(api_access::SERVICE, *api.ip(), &[("https", "TCP", api.port().into())]));
    }
    all
}

/// Each port is a name, a protocol and a number.
fn of_service(name: &str, address: Ipv4Addr, ports: &[(&str, &str, u32)]) -> Vec<(String, String)> {
    let word = |name: &str| name.to_ascii_uppercase().replace('-', "_");
    let mut all = vec![("SERVICE_HOST".to_owned(), address.to_string())];
    for (index, (port_name, protocol, number)) in ports.iter().enumerate() {
        let (scheme, own) = (protocol.to_ascii_lowercase(), format!("PORT_{number}_{protocol}"));
        let url = format!("{scheme}://{address}:{number}");
        if index == 0 {
            all.extend([("SERVICE_PORT".to_owned(), number.to_string()), ("PORT".to_owned(), url.clone())]);
        }
        if !port_name.is_empty() {
            all.push((format!("SERVICE_PORT_{}", word(port_name)), number.to_string()));
        }
        let parts = [("", url), ("_PROTO", scheme), ("_PORT", number.to_string()), ("_ADDR", address.to_string())];
        all.extend(parts.map(|(suffix, value)| (format!("{own}{suffix}"), value)));
    }
    all.into_iter().map(|(suffix, value)| (format!("{}_{suffix}", word(name)), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_has_the_variables_of_kubernetes() {
        let all = of_service("redis-primary", Ipv4Addr::new(127, 112, 0, 9), &[("sql-1", "TCP", 6379)]);
        let lines: Vec<_> = all.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let expected = [
            "SERVICE_HOST=127.112.0.9",
            "SERVICE_PORT=6379",
            "PORT=tcp://127.112.0.9:6379",
            "SERVICE_PORT_SQL_1=6379",
            "PORT_6379_TCP=tcp://127.112.0.9:6379",
            "PORT_6379_TCP_PROTO=tcp",
            "PORT_6379_TCP_PORT=6379",
            "PORT_6379_TCP_ADDR=127.112.0.9",
        ];
        assert_eq!(lines, expected.map(|line| format!("REDIS_PRIMARY_{line}")));
    }
}
