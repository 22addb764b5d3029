//! Decides commands about the servers of the control plane. The leader itself checks whether enough of them are
//! reachable.

use super::{Decision, not_found};
use crate::command::Rejection;
use crate::event::Event;
use crate::id::{Name, ServerId};
use crate::level::EventLevel;
use crate::server::SERVERS_MAX;
use crate::state::State;

/// The first leader records the founders once. A stored log may lack this event: the next leader then adds it.
pub(super) fn found(state: &State, servers: &[ServerId]) -> Vec<Event> {
    if state.servers.is_empty() { vec![Event::ServersFounded { servers: servers.to_vec() }] } else { Vec::new() }
}

pub(super) fn add(state: &State, wanted: Option<ServerId>, address: &Name) -> Decision {
    let server = wanted.unwrap_or_else(|| state.last_server.next());
    let refuse = |field, rule| Rejection::Invalid { kind: "server", name: server.name(), field, rule };
    check_address(address).map_err(|rule| refuse("address", rule))?;
    if server <= state.last_server {
        let next = state.last_server.next().name();
        return Err(refuse("id", format!("numbers are never reused: the next server has the number {next}")));
    }
    if let Some((other, _)) = state.servers.iter().find(|(_, record)| record.address == *address) {
        let rule = format!("server {} already has this address: if it lost its disk, remove it first", other.name());
        return Err(refuse("address", rule));
    }
    if SERVERS_MAX <= state.servers.len() {
        return Err(refuse("id", format!("the cluster already has the maximum of {SERVERS_MAX} servers")));
    }
    Ok(vec![Event::ServerAdded { server, address: address.clone() }])
}

pub(super) fn promote(state: &State, server: ServerId) -> Decision {
    let record = state.servers.get(&server).ok_or_else(|| not_found("server", server.name()))?;
    Ok(if record.is_voter { Vec::new() } else { vec![Event::ServerPromoted { server }] })
}

pub(super) fn readdress(state: &State, server: ServerId, address: &Name) -> Decision {
    let record = state.servers.get(&server).ok_or_else(|| not_found("server", server.name()))?;
    if record.address == *address {
        return Ok(Vec::new());
    }
    check_address(address).map_err(|rule| Rejection::Invalid {
        kind: "server",
        name: server.name(),
        field: "address",
        rule,
    })?;
    Ok(vec![Event::ServerAddressed { server, address: address.clone() }])
}

/// Two servers may have one name: a machine may join again before its former server is removed.
pub(super) fn rename(state: &State, server: ServerId, name: &Name) -> Decision {
    let record = state.servers.get(&server).ok_or_else(|| not_found("server", server.name()))?;
    Ok(if record.name == *name { Vec::new() } else { vec![Event::ServerNamed { server, name: name.clone() }] })
}

pub(super) fn identify(state: &State, identity: &Name) -> Vec<Event> {
    let is_first = state.identity.as_str().is_empty();
    if is_first { vec![Event::ClusterIdentified { identity: identity.clone() }] } else { Vec::new() }
}

pub(super) fn remove(state: &State, server: ServerId) -> Decision {
    let record = state.servers.get(&server).ok_or_else(|| not_found("server", server.name()))?;
    let voter_count = state.servers.values().filter(|other| other.is_voter).count();
    if record.is_voter && voter_count == 1 {
        return Err(Rejection::ServerIsLast { server });
    }
    Ok(vec![Event::ServerRemoved { server }])
}

/// The leader asks for [`EventLevel::BASE`] at once, and for a higher level once every server has said that it knows it.
pub(super) fn raise_event_level(state: &State, level: EventLevel) -> Vec<Event> {
    if level <= state.event_level {
        return Vec::new();
    }
    vec![Event::EventLevelRaised { level, version: level.version().into() }]
}

fn check_address(address: &Name) -> Result<(), String> {
    let is_fine = address.as_str().rsplit_once(':').is_some_and(|(host, port)| {
        let has_space = host.contains(char::is_whitespace);
        !host.is_empty() && !has_space && port.parse::<u16>().is_ok_and(|port| port != 0)
    });
    if is_fine { Ok(()) } else { Err(format!("\"{address}\" is no host:port")) }
}
