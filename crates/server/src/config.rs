//! The configuration of a server: plain data with defaults, checked once at the start.

use crate::ServerError;
use domain::EventLevel;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The configuration of a server.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// This server's number in the group. 0 if the cluster gives it one, or if this server begins a cluster by itself.
    pub id: u64,
    /// The address that it listens on, for clients, agents and peers alike.
    pub listen: SocketAddr,
    /// Its own directory: journal and snapshots.
    pub data_dir: PathBuf,
    /// The numbers of the first servers of the group. They count at the first start; then the directory has them.
    pub founders: Vec<u64>,
    /// Addresses (`host:port`) of other servers, if this server reaches them elsewhere than they advertise.
    pub peers: BTreeMap<u64, String>,
    /// The addresses of other servers at the first start, from the directory. They count while the state has none.
    pub first_addresses: BTreeMap<u64, String>,
    /// The name by which people know this server, beside its number.
    pub name: Option<String>,
    /// The commands with which a new cluster begins.
    pub first_commands: Vec<domain::Command>,
    /// A file with more of these addresses, one `ID=HOST:PORT` a line. They have precedence over `peers`, and are read
    /// again whenever the servers change.
    pub routes: Option<PathBuf>,
    /// The address under which others reach this server, if it is not `listen`.
    pub advertised: Option<String>,
    /// Servers of a running cluster, `host:port`. A server with an empty directory asks them to be added, and is given
    /// its number.
    pub join: Vec<String>,
    /// The token with which it asks them. `None`: they are open to everybody.
    pub join_token: Option<String>,
    /// The cluster's name: the same on all servers, and never that of another cluster. Empty as for `id`.
    pub cluster_id: String,
    /// The length of a tick.
    pub tick_ms: u64,
    /// Ticks without a leader before an election; the actual wait is between this and twice this.
    pub election_ticks: usize,
    /// Ticks between the heartbeats of the leader to its peers.
    pub peer_heartbeat_ticks: usize,
    /// How often agents send heartbeats, by their own configuration: a lease must last for at least two of them.
    pub heartbeat_ms: u64,
    /// How long a node counts as reachable after a heartbeat.
    pub lease_ms: u64,
    /// The additional time before a silent node is marked as unreachable.
    pub grace_ms: u64,
    /// The rules that the cluster follows while this server leads.
    pub rules: domain::profile::Rules,
    /// A snapshot is written after so many applied entries,
    pub snapshot_entries: u64,
    /// or after so many applied bytes.
    pub snapshot_bytes: u64,
    /// Entries kept in memory below the newest snapshot, for slow followers.
    pub keep_entries: u64,
    /// While this server leads, clients cannot enlarge objects that take so many bytes together.
    pub quota_bytes: u64,
    /// How long a new group waits for first servers that do not answer. It then begins without them if a majority has
    /// answered that it has no data.
    pub founding_ms: u64,
    /// The size of a journal segment.
    pub segment_bytes_max: u64,
    /// How many bytes of segments and snapshots are kept after they are no longer needed.
    pub history_bytes_max: u64,
    /// The addresses of the DNS server.
    pub dns: dns::Listen,
    /// The callers that it serves.
    pub access: AccessConfig,
    /// The highest event level that this server knows. [`EventLevel::BASE`] makes it behave like version 0.6.0, for tests of
    /// upgrades.
    pub event_level: EventLevel,
    /// The images of the nodes, if these are on the machine of the server.
    pub local_images: Option<std::sync::Arc<dyn crate::LocalImages>>,
    /// Whether it calls only the webhooks that are pods of the cluster.
    pub is_confined: bool,
}

/// The callers that a server serves. By default these are all.
#[derive(Clone, Debug, Default)]
pub struct AccessConfig {
    /// The file with the authority of the cluster. The server makes it if it is missing, and writes it anew when the authority
    /// changes.
    pub authority: Option<PathBuf>,
    /// The users of this machine whose programs may do everything without a token. Those of root may, too, if there is any
    /// user here.
    pub trusted_users: Vec<u32>,
    /// Whether all others need a token.
    pub requires_tokens: bool,
}

impl ServerConfig {
    /// The usual timing and limits. The servers of `peers`, this one among them, are those that the group begins with.
    #[must_use]
    pub fn new(id: u64, listen: SocketAddr, data_dir: PathBuf, peers: BTreeMap<u64, String>, cluster_id: &str) -> Self {
        let usual = control_core::Config::new(id, Vec::new(), cluster_id.into(), 0);
        Self {
            id,
            listen,
            data_dir,
            founders: peers.keys().copied().collect(),
            peers,
            first_addresses: BTreeMap::new(),
            name: None,
            first_commands: Vec::new(),
            routes: None,
            advertised: None,
            join: Vec::new(),
            join_token: None,
            cluster_id: cluster_id.to_owned(),
            tick_ms: control_core::TICK_MS,
            election_ticks: usual.election_ticks,
            peer_heartbeat_ticks: usual.peer_heartbeat_ticks,
            heartbeat_ms: usual.heartbeat_ms,
            lease_ms: usual.lease_ms,
            grace_ms: usual.grace_ms,
            rules: usual.rules,
            snapshot_entries: usual.snapshot_entries,
            snapshot_bytes: usual.snapshot_bytes,
            keep_entries: usual.keep_entries,
            quota_bytes: usual.quota_bytes,
            founding_ms: control_core::founding::PATIENCE_MS,
            segment_bytes_max: server_store::SEGMENT_BYTES_DEFAULT,
            history_bytes_max: 0,
            dns: dns::Listen::Off,
            access: AccessConfig::default(),
            event_level: usual.event_level,
            local_images: None,
            is_confined: false,
        }
    }

    /// Whether nobody chose the number of this server and the id of its cluster. Its directory has them, or it begins a
    /// cluster.
    pub(crate) fn is_unnamed(&self) -> bool {
        self.id == 0 && self.cluster_id.is_empty()
    }

    /// Refuses a configuration that cannot work.
    pub(crate) fn check(&self) -> Result<(), ServerError> {
        let refuse = |rule: &str| Err(ServerError::Config { rule: rule.to_owned() });
        if self.join.is_empty() && !self.is_unnamed() && !crate::has_number(&self.data_dir) {
            if self.id == 0 {
                return refuse("the server's number must not be 0");
            }
            if !self.founders.contains(&self.id) {
                return refuse("the server itself must be among the first servers, or join a running cluster");
            }
            if self.cluster_id.is_empty() {
                return refuse("the cluster id must not be empty");
            }
        }
        if self.advertised.is_none() && (self.listen.ip().is_unspecified() || self.listen.port() == 0) {
            return refuse(
                "a server that listens on all addresses needs --advertise HOST:PORT, the address for the other servers",
            );
        }
        if self.tick_ms == 0 || self.election_ticks <= self.peer_heartbeat_ticks || self.peer_heartbeat_ticks == 0 {
            return refuse("a tick must be longer than 0, and an election timeout longer than one heartbeat");
        }
        if self.lease_ms < 2 * self.heartbeat_ms {
            return refuse("the lease must be at least two heartbeat intervals long");
        }
        Ok(())
    }

    /// The address under which others reach this server.
    pub(crate) fn own_address(&self) -> String {
        self.advertised.clone().unwrap_or_else(|| self.listen.to_string())
    }

    /// The part of the configuration that the core needs.
    pub(crate) fn for_core(&self, seed: u64) -> control_core::Config {
        control_core::Config {
            election_ticks: self.election_ticks,
            peer_heartbeat_ticks: self.peer_heartbeat_ticks,
            heartbeat_ms: self.heartbeat_ms,
            lease_ms: self.lease_ms,
            grace_ms: self.grace_ms,
            rules: self.rules,
            snapshot_entries: self.snapshot_entries,
            snapshot_bytes: self.snapshot_bytes,
            keep_entries: self.keep_entries,
            quota_bytes: self.quota_bytes,
            event_level: self.event_level,
            first_commands: self.first_commands.clone(),
            migration: crate::migration::of_set,
            ..control_core::Config::new(self.id, self.founders.clone(), self.cluster_id.as_str().into(), seed)
        }
    }
}
