//! The cluster to which this server belongs, and the address of each of its servers. This module opens no connections.

use crate::ServerConfig;
use api::ApiError;
use api::cluster::Detail;
use domain::SERVERS_MAX;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::sync::{Notify, watch};
use tonic::{Request, Status};

/// How many announced addresses are kept. Beyond that, those of the oldest servers are dropped.
const ANNOUNCED_MAX: usize = 2 * SERVERS_MAX;

/// A shared handle, cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    cluster: String,
    /// Empty while this server knows none.
    identity: watch::Sender<String>,
    own_id: u64,
    own_address: String,
    founders: Vec<u64>,
    known: Mutex<Known>,
    announced: Notify,
}

/// The sources of addresses, in the order of their precedence.
#[derive(Debug, Default)]
struct Known {
    /// The file with routes of this server alone. It is read again whenever the servers change.
    routes_file: Option<PathBuf>,
    routes: BTreeMap<u64, String>,
    /// Addresses from the configuration.
    told: BTreeMap<u64, String>,
    /// Addresses that servers have sent with their streams. A server that has moved cannot change the state before a leader
    /// reaches it, and the state of this server may lack the newest members.
    announced: BTreeMap<u64, (String, Weak<()>)>,
    /// The servers in the state, or those of the first start until there is a state.
    servers: BTreeMap<u64, String>,
    /// The addresses at the first start.
    first: BTreeMap<u64, String>,
    /// Whether there was an announcement since [`Addresses::take_news`].
    has_news: bool,
}

/// While this exists, the state does not replace an announced address: a server that catches up applies old addresses, too.
#[derive(Debug)]
pub(crate) struct Announcement {
    _alive: Arc<()>,
}

impl Addresses {
    pub(crate) fn new(config: &ServerConfig) -> Self {
        // A server that joins also knows servers that were added later than the first ones; one of them may lead.
        let first = config.founders.iter().chain(config.first_addresses.keys());
        let mut known = Known {
            routes_file: config.routes.clone(),
            told: config.peers.clone(),
            servers: first.map(|id| (*id, String::new())).collect(),
            first: config.first_addresses.clone(),
            ..Known::default()
        };
        known.read_routes();
        let mut founders = config.founders.clone();
        founders.sort_unstable();
        let shared = Shared {
            cluster: config.cluster_id.clone(),
            identity: watch::Sender::default(),
            own_id: config.id,
            own_address: config.own_address(),
            founders,
            known: Mutex::new(known),
            announced: Notify::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// The name of the cluster.
    pub(crate) fn cluster(&self) -> &str {
        &self.shared.cluster
    }

    /// The identity of the cluster; empty while this server knows none.
    pub(crate) fn identity(&self) -> &watch::Sender<String> {
        &self.shared.identity
    }

    /// The number of this server.
    pub(crate) fn own_id(&self) -> u64 {
        self.shared.own_id
    }

    /// The numbers of the first servers, in order.
    pub(crate) fn founders(&self) -> &[u64] {
        &self.shared.founders
    }

    /// A call to another server of this cluster.
    pub(crate) fn call<T>(&self, message: T) -> Request<T> {
        Detail::Identity.add(&self.identity().borrow(), api::cluster::call(self.cluster(), message))
    }

    /// A stream for one server alone, which announces the address of this one.
    pub(crate) fn stream_to<T>(&self, peer: u64, messages: T) -> Request<T> {
        let sender = format!("{}={}", self.shared.own_id, self.shared.own_address);
        Detail::Sender.add(&sender, Detail::Receiver.add(&peer.to_string(), self.call(messages)))
    }

    /// Refuses a call from another cluster, or for another server. They reach this server if an address is reused.
    pub(crate) fn check_cluster<T>(&self, request: &Request<T>) -> Result<(), Status> {
        if let Some(other) = api::cluster::other(self.cluster(), request) {
            return Err(other_cluster(self.cluster(), &other).into());
        }
        let own = self.identity().borrow();
        if let Some(other) = Detail::Identity.of(request).filter(|other| !own.is_empty() && *other != *own) {
            return Err(other_identity(self.cluster(), &own, &other).into());
        }
        match Detail::Receiver.of(request).filter(|wanted| wanted.parse() != Ok(self.own_id())) {
            Some(wanted) => {
                Err(Status::unavailable(format!("server s{} has this address, and not s{wanted}", self.own_id())))
            }
            None => Ok(()),
        }
    }

    /// Replaces the servers. An empty map means that the state does not name them yet.
    pub(crate) fn set_servers(&self, servers: BTreeMap<u64, String>) {
        let mut known = self.lock();
        if !servers.is_empty() {
            let former = std::mem::replace(&mut known.servers, servers.clone());
            known.announced.retain(|id, (_, stream)| 0 < stream.strong_count() || former.get(id) == servers.get(id));
        }
        known.read_routes();
    }

    /// Takes the address that a server has sent with its stream.
    pub(crate) fn announce(&self, id: u64, address: String) -> Announcement {
        let (mut known, alive) = (self.lock(), Arc::new(()));
        known.announced.insert(id, (address, Arc::downgrade(&alive)));
        if ANNOUNCED_MAX < known.announced.len() {
            known.announced.pop_first();
        }
        known.read_routes();
        known.has_news = true;
        self.shared.announced.notify_one();
        Announcement { _alive: alive }
    }

    /// Waits for the next announcement, unless there was one since the last call.
    pub(crate) async fn next_announcement(&self) {
        self.shared.announced.notified().await;
    }

    /// A member whose open stream has announced another address than the state has, and that address.
    pub(crate) fn moved(&self) -> Option<(u64, String)> {
        let known = self.lock();
        let mut open = known.announced.iter().filter(|(_, (_, stream))| 0 < stream.strong_count());
        let moved = open.find(|(id, (address, _))| known.servers.get(id).is_some_and(|recorded| recorded != address));
        moved.map(|(id, (address, _))| (*id, address.clone()))
    }

    /// Forgets the announced addresses of servers that were removed.
    pub(crate) fn forget_removed(&self, is_removed: impl Fn(u64) -> bool) {
        self.lock().announced.retain(|id, _| !is_removed(*id));
    }

    /// Whether a server has announced its address since the last call.
    pub(crate) fn take_news(&self) -> bool {
        std::mem::take(&mut self.lock().has_news)
    }

    /// The numbers of all servers.
    pub(crate) fn servers(&self) -> Vec<u64> {
        let known = self.lock();
        known.servers.keys().chain(known.announced.keys()).copied().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The address under which this server reaches another one, if it is known.
    pub(crate) fn of(&self, id: u64) -> Option<String> {
        let known = self.lock();
        let announced = known.announced.get(&id).map(|(address, _)| address);
        let all = [known.routes.get(&id), known.told.get(&id), announced, known.servers.get(&id), known.first.get(&id)];
        all.into_iter().flatten().find(|address| !address.is_empty()).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.shared.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    fn read_routes(&mut self) {
        let Some(path) = &self.routes_file else { return };
        let read = std::fs::read_to_string(path).map_err(|error| error.to_string());
        match read.and_then(|text| api::routes::from_text(&text)) {
            Ok(routes) => self.routes = routes,
            Err(error) => tracing::warn!(path = %path.display(), %error, "the routes cannot be read"),
        }
    }
}

/// The caller belongs to another cluster than this server.
fn other_cluster(own: &str, other: &str) -> ApiError {
    let text = format!("this server belongs to cluster {own}, and the caller to cluster {other}: check the addresses");
    ApiError::new(api::reason::OTHER_CLUSTER, text).with_detail("cluster", own)
}

/// The caller belongs to another cluster, which may have the same name.
pub(crate) fn other_identity(cluster: &str, own: &str, other: &str) -> ApiError {
    let text = format!(
        "this server belongs to cluster {cluster} with the identity {own}, and the caller to another cluster (identity: \
         {other}): check the addresses"
    );
    ApiError::new(api::reason::OTHER_CLUSTER, text).with_detail("cluster", cluster)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;

    #[test]
    fn a_route_goes_before_what_was_told_and_that_before_the_state() {
        let directory = tempfile::tempdir().unwrap();
        let routes = directory.path().join("routes");
        std::fs::write(&routes, "1=route:1\n").unwrap();
        let told = [(1, "told:1".to_owned()), (2, "told:2".to_owned())].into();
        let listen = ([127, 0, 0, 1], 0).into();
        let config = ServerConfig {
            routes: Some(routes.clone()),
            ..ServerConfig::new(1, listen, directory.path().to_owned(), told, "test")
        };
        let addresses = Addresses::new(&config);
        assert_eq!(addresses.servers(), [1, 2]);
        std::fs::write(&routes, "1=route:1\n3=route:3\n").unwrap();
        addresses.set_servers((1..=4).map(|id| (id, format!("state:{id}"))).collect());
        let all = addresses.servers().into_iter().filter_map(|id| addresses.of(id));
        assert_eq!(all.collect::<Vec<_>>(), ["route:1", "told:2", "route:3", "state:4"]);
        assert_eq!(addresses.of(5), None);
    }

    fn of_server(id: u64, identity: &str) -> Addresses {
        let listen = ([127, 0, 0, 1], 7000).into();
        let addresses = Addresses::new(&ServerConfig::new(id, listen, PathBuf::new(), BTreeMap::new(), "test"));
        addresses.identity().send_replace(identity.to_owned());
        addresses
    }

    #[test]
    fn an_announced_address_counts_until_its_stream_has_ended_and_the_state_has_a_newer_one() {
        let addresses = of_server(1, "");
        let in_state = |address: &str| addresses.set_servers([(2, address.to_owned())].into());
        let stream = addresses.announce(2, "announced:1".to_owned());
        in_state("old:1");
        assert_eq!(addresses.moved(), Some((2, "announced:1".to_owned())));
        drop(stream);
        assert_eq!(addresses.moved(), None);
        in_state("old:1");
        assert_eq!(addresses.of(2).unwrap(), "announced:1");
        in_state("new:1");
        assert_eq!(addresses.of(2).unwrap(), "new:1");

        let _stream = addresses.announce(7, "leader:1".to_owned());
        assert_eq!(addresses.servers(), [2, 7], "a leader that the state lacks gets answers");
        addresses.forget_removed(|id| id == 7);
        assert_eq!(addresses.servers(), [2]);
    }

    #[test]
    fn a_stream_is_refused_by_another_cluster_of_the_same_name_and_by_another_server() {
        for (caller, receiver, identity, is_taken) in
            [("a", 2, "a", true), ("a", 2, "b", false), ("a", 3, "a", false), ("", 2, "a", true), ("a", 2, "", true)]
        {
            let checked = of_server(receiver, identity).check_cluster(&of_server(1, caller).stream_to(2, ()));
            assert_eq!(checked.is_ok(), is_taken, "{caller:?} calls s{receiver} of {identity:?}");
        }
    }
}
