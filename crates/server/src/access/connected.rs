//! The servers and agents that are connected to this server, and how each has proved its name. So people learn which
//! ones would be refused before they require tokens, or remove an authority.

use super::caller;
use ::access::{Caller, Fingerprint, Role};
use domain::id::{Name, NodeName, ServerId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// How a server or an agent has proved its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// Not at all: this server is open to everybody.
    None,
    /// It runs as a trusted user of this machine.
    User,
    /// It has a token that this authority has signed.
    Token(Fingerprint),
}

/// The connections: a shared handle.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connected(Arc<Mutex<Connections>>);

#[derive(Debug, Default)]
struct Connections {
    last: u64,
    by_number: BTreeMap<u64, (String, Proof)>,
}

/// A connection whose other end has not said its name yet.
#[derive(Debug)]
pub(crate) struct Arrival {
    connected: Connected,
    proof: Proof,
}

/// Keeps a connection in the list until it is dropped.
#[derive(Debug)]
#[must_use = "the connection leaves the list when this is dropped"]
pub(crate) struct Present {
    connected: Connected,
    number: u64,
}

impl Connected {
    /// The connection over which this request came.
    pub(crate) fn arrival<T>(&self, request: &tonic::Request<T>) -> Arrival {
        let proof = match caller(request) {
            Caller::Holder(_) => request.extensions().get().copied().map_or(Proof::None, Proof::Token),
            Caller::User { .. } => Proof::User,
            Caller::Anybody { .. } | Caller::Unknown { .. } | Caller::Permitted(_) => Proof::None,
        };
        Arrival { connected: self.clone(), proof }
    }

    /// The connections by the names of their other ends: "node/n7", "server/s2". Of several with one name, the newest.
    pub(crate) fn list(&self) -> BTreeMap<String, Proof> {
        self.lock().by_number.values().cloned().collect()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Connections> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Arrival {
    /// The other end is the agent of this node.
    pub(crate) fn of_node(&self, node: &NodeName) -> Present {
        self.add(&Role::Node.key(node.as_str()))
    }

    /// The other end is this server.
    pub(crate) fn of_server(&self, server: ServerId) -> Present {
        self.add(&Role::Server.key(&server.name()))
    }

    fn add(&self, name: &Name) -> Present {
        let mut connections = self.connected.lock();
        connections.last += 1;
        let number = connections.last;
        connections.by_number.insert(number, (name.to_string(), self.proof));
        Present { connected: self.connected.clone(), number }
    }
}

impl Drop for Present {
    fn drop(&mut self) {
        self.connected.lock().by_number.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_listed_until_it_ends_and_the_newest_counts() {
        let connected = Connected::default();
        let with = |caller: Caller, signer: Option<Fingerprint>| {
            let mut request = tonic::Request::new(());
            request.extensions_mut().insert(caller);
            if let Some(signer) = signer {
                request.extensions_mut().insert(signer);
            }
            connected.arrival(&request)
        };
        let grant = ::access::Grant { role: Role::Node, name: "n7".to_owned(), number: 0, expires_at_s: 0 };
        let signer = Fingerprint::of(b"authority");
        let former = with(Caller::Anybody { user: None }, None).of_node(&NodeName::new("n7"));
        let newest = with(Caller::Holder(grant), Some(signer)).of_node(&NodeName::new("n7"));
        let server = with(Caller::User { user: 0 }, None).of_server(ServerId(2));
        let name = |name: &str| name.to_owned();
        let both = BTreeMap::from([(name("node/n7"), Proof::Token(signer)), (name("server/s2"), Proof::User)]);
        assert_eq!(connected.list(), both);
        drop(former);
        assert_eq!(connected.list(), both);
        drop((newest, server));
        assert!(connected.list().is_empty());
    }
}
