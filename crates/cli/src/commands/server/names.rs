//! Names in the flags of a server: those of hosts, and those of servers.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::str::FromStr;

use api::name::check_subdomain;
use faults::ProcessName;

/// Users select these log lines by their target, so it does not follow the name of the crate.
const LOG_TARGET: &str = "holdfast::commands::server::names";

/// An address to listen on, whose host may be a name.
#[derive(Clone, Debug)]
pub(super) struct Listen(String);

impl FromStr for Listen {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        api::routes::check_address(text).map(|()| Self(text.to_owned()))
    }
}

impl Listen {
    /// The text, if its host is a name. Others then resolve it themselves, and follow its changes.
    pub(super) fn with_host_name(&self) -> Option<String> {
        self.0.parse::<SocketAddr>().is_err().then(|| self.0.clone())
    }

    /// One address of the host: if possible, one that other machines reach, and one of IPv4.
    pub(super) fn resolve(&self) -> Result<SocketAddr, String> {
        let Self(text) = self;
        let all = text.to_socket_addrs().map_err(|error| format!("resolving --listen {text}: {error}"))?;
        let best = all.min_by_key(|address| (address.ip().is_loopback(), address.is_ipv6()));
        let address = best.ok_or_else(|| format!("resolving --listen {text}: the name has no address"))?;
        if address.ip().is_loopback() && self.with_host_name().is_some() && !text.starts_with("localhost:") {
            tracing::warn!(target: LOG_TARGET, name = text, %address, "other machines cannot reach the address of this name: check /etc/hosts");
        }
        Ok(address)
    }
}

/// The numbers of the first servers, by their names.
#[derive(Debug)]
pub(super) struct FirstServers<'a>(BTreeMap<u64, &'a str>);

impl<'a> FirstServers<'a> {
    /// A name such as `s4` has its own number, and any other that of its place in the list.
    pub(super) fn new(names: &'a [String]) -> Result<Self, String> {
        let mut servers = BTreeMap::new();
        for (place, name) in (1..).zip(names) {
            check_subdomain(name).map_err(|error| format!("invalid server name in --bootstrap-names: {error}"))?;
            let number = number_in(name).unwrap_or(place);
            if servers.values().any(|other| other == name) {
                return Err(format!("--bootstrap-names has {name} twice"));
            }
            if let Some(other) = servers.insert(number, name.as_str()) {
                return Err(format!("{other} and {name} in --bootstrap-names would both have the number {number}"));
            }
        }
        Ok(Self(servers))
    }

    pub(super) fn numbers(&self) -> Vec<u64> {
        self.0.keys().copied().collect()
    }

    pub(super) fn number_of(&self, name: Option<&str>) -> Option<u64> {
        self.0.iter().find(|(_, other)| Some(**other) == name).map(|(number, _)| *number)
    }
}

/// The name that the cluster records for a server. A name such as `s2` always means the server with that number.
pub(super) fn recorded(name: &str) -> Option<String> {
    if let Err(error) = check_subdomain(name) {
        // A host name may have capitals, which must not stop the server.
        tracing::warn!(target: LOG_TARGET, %error, "the name of this server is invalid, and stands only in its log");
        return None;
    }
    number_in(name).is_none().then(|| name.to_owned())
}

fn number_in(name: &str) -> Option<u64> {
    match name.parse() {
        Ok(ProcessName::Server(number)) => Some(number),
        Ok(ProcessName::Node(_)) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_servers_are_numbered_by_their_names_or_by_their_places() {
        for (list, numbers) in [
            ("s4,s5,s6", Some(vec![4, 5, 6])),
            ("ash,birch.example,n1", Some(vec![1, 2, 3])),
            ("ash,ash", None),
            ("ash,s1", None),
            ("Ash Tree", None),
        ] {
            let names: Vec<String> = list.split(',').map(str::to_owned).collect();
            assert_eq!(FirstServers::new(&names).ok().map(|first| first.numbers()), numbers, "{list}");
        }
    }

    #[test]
    fn only_valid_names_that_are_no_numbers_are_recorded() {
        assert_eq!(["ash", "s2", "a\nb"].map(recorded), [Some("ash".to_owned()), None, None]);
    }
}
