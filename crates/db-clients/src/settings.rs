//! The settings of a client, which are the first line of its input.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::{fmt, io};

use serde::{Deserialize, Serialize};

use crate::Target;
use crate::error::Error;

/// The server of a client, and its data there.
#[derive(Clone, Serialize, Deserialize)]
pub struct Settings {
    pub target: Target,
    pub password: Option<String>,
    /// It is shown to a server that asks for one.
    pub certificate: Option<Certificate>,
    pub data: Data,
    /// `None` leaves the level to the server. RESP has no levels.
    pub isolation: Option<Isolation>,
    /// Statements for each new connection.
    pub before: Vec<String>,
    /// The name of the table, or the prefix of the keys. It consists of `a-z`, `0-9` and `_`.
    pub table: String,
    /// The addresses for which `localhost`, 127.0.0.1 and ::1 stand. They are tried in order, and the last is that of the pod.
    pub localhost: Vec<IpAddr>,
    /// The pod's `/etc/hosts`.
    pub hosts: PathBuf,
    /// The pod's `/etc/resolv.conf`.
    pub resolv_conf: PathBuf,
    /// The time for resolving the name, connecting, logging in and running `before`, all together.
    pub connect_timeout_ms: u64,
    /// Whether each request gets a new connection.
    pub reconnects: bool,
    /// The way into the pod's network, for a client that does not run in it. It replaces `hosts` and `resolv_conf`.
    #[serde(skip)]
    pub tunnels: Option<Arc<dyn Tunnels>>,
}

/// Connects a client on this machine as if it ran in a pod.
pub trait Tunnels: Send + Sync {
    /// The addresses that a name has in the pod.
    fn resolve(&self, host: &str) -> Vec<IpAddr>;

    /// An address on this machine that leads to a server in the pod's network.
    ///
    /// # Errors
    /// If there is no free port.
    fn entrance(&self, server: SocketAddr) -> io::Result<SocketAddr>;
}

impl Settings {
    /// The address to which the client connects to reach a server.
    pub(crate) fn way_to(&self, server: SocketAddr) -> Result<SocketAddr, Error> {
        self.tunnels.as_ref().map_or(Ok(server), |tunnels| tunnels.entrance(server).map_err(Error::failed))
    }
}

/// The certificate chain of a client and its private key, in PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    pub chain: String,
    pub key: String,
}

impl Certificate {
    pub(crate) fn identity(&self) -> outbound::tls::Identity<'_> {
        outbound::tls::Identity { certificate: &self.chain, key: &self.key }
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificate").finish_non_exhaustive()
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("target", &self.target)
            .field("data", &self.data)
            .field("isolation", &self.isolation)
            .field("before", &self.before)
            .field("table", &self.table)
            .field("localhost", &self.localhost)
            .field("hosts", &self.hosts)
            .field("resolv_conf", &self.resolv_conf)
            .field("connect_timeout_ms", &self.connect_timeout_ms)
            .field("reconnects", &self.reconnects)
            .finish_non_exhaustive()
    }
}

/// The kind of data that a client keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Data {
    /// One collection of values, with `add` and `read`.
    Set,
    /// A value for each key, with `read`, `write` and `cas`.
    Register,
    /// A list for each key, with `txn`.
    Lists,
}

/// An isolation level of SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

impl FromStr for Isolation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "read-committed" => Ok(Self::ReadCommitted),
            "repeatable-read" => Ok(Self::RepeatableRead),
            "serializable" => Ok(Self::Serializable),
            _ => Err(format!(
                "invalid isolation level {text:?}: expected read-committed, repeatable-read or serializable"
            )),
        }
    }
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ReadCommitted => "read-committed",
            Self::RepeatableRead => "repeatable-read",
            Self::Serializable => "serializable",
        })
    }
}
