//! Follows the redirects of Redis Cluster. A server redirects a command instead of executing it, so no write is executed twice.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use redis::Value as Reply;

use super::commands::{Command, command, key_of};
use super::link::Link;
use super::replies;
use crate::client::within;
use crate::connection::connect_tcp;
use crate::error::{Error, Result};
use crate::{Settings, names};

/// A command fails after so many redirects. Servers that disagree about a slot redirect in a circle.
const REDIRECTS_MAX: usize = 5;

/// The other servers of a cluster. A session ends at its first error, so no route outlives a failure of its server.
pub(super) struct Cluster {
    settings: Settings,
    /// The server to which the session has connected.
    entry: SocketAddr,
    /// The server of each key that has been redirected for good. A load has at most 100 keys.
    routes: BTreeMap<String, SocketAddr>,
    links: BTreeMap<SocketAddr, Link>,
}

/// The next attempt of a command.
#[derive(Clone, Copy)]
struct Attempt {
    index: usize,
    /// Whether it follows an `ASK`, which holds for one command.
    is_asking: bool,
}

impl Cluster {
    pub(super) fn new(settings: &Settings, entry: SocketAddr) -> Self {
        Self { settings: settings.clone(), entry, routes: BTreeMap::new(), links: BTreeMap::new() }
    }

    /// Returns the reply to each command, with the address of its server. Only reads may be several, because one error fails all.
    pub(super) async fn call_all(&mut self, entry: &mut Link, commands: &[Command]) -> Result<Vec<(Reply, IpAddr)>> {
        let mut pending = BTreeMap::<SocketAddr, Vec<Attempt>>::new();
        for (index, command) in commands.iter().enumerate() {
            let server = self.routes.get(key_of(command)).unwrap_or(&self.entry);
            pending.entry(*server).or_default().push(Attempt { index, is_asking: false });
        }
        let mut results = BTreeMap::new();
        for _ in 0..=REDIRECTS_MAX {
            for (server, attempts) in std::mem::take(&mut pending) {
                let link = if server == self.entry { &mut *entry } else { self.link_to(server).await? };
                for (attempt, reply) in attempts.iter().zip(send(link, commands, &attempts).await?) {
                    let Some(redirect) = replies::redirect(&reply) else {
                        results.insert(attempt.index, (replies::check_in_cluster(reply)?, server.ip()));
                        continue;
                    };
                    let next = self.resolve(&redirect.endpoint, server).await?;
                    if !redirect.is_temporary {
                        self.routes.insert(key_of(&commands[attempt.index]).to_owned(), next);
                    }
                    pending.entry(next).or_default().push(Attempt { is_asking: redirect.is_temporary, ..*attempt });
                }
            }
            if pending.is_empty() {
                return Ok(results.into_values().collect());
            }
        }
        Err(Error::failed(format!("the command was redirected more than {REDIRECTS_MAX} times")))
    }

    /// An endpoint without a host means the host of the server that has named it.
    async fn resolve(&self, endpoint: &str, named_by: SocketAddr) -> Result<SocketAddr> {
        let invalid = || Error::failed(format!("invalid redirect to {endpoint:?}: expected HOST:PORT"));
        let (host, port) = endpoint.rsplit_once(':').ok_or_else(invalid)?;
        let port = port.parse().map_err(|_| invalid())?;
        if host.is_empty() {
            return Ok(SocketAddr::new(named_by.ip(), port));
        }
        let resolved = within(self.connect_limit(), names::resolve(&self.settings, host)).await;
        let addresses = resolved.map_err(|error| error.context(format!("resolving {host}")))?;
        let address = addresses.first().ok_or_else(|| Error::failed(format!("{host} has no address")))?;
        Ok(SocketAddr::new(*address, port))
    }

    async fn link_to(&mut self, server: SocketAddr) -> Result<&mut Link> {
        if self.links.get(&server).is_none_or(Link::is_closed) {
            let opening = async {
                let mut link = Link::log_in(connect_tcp(server, &self.settings).await?, &self.settings).await?;
                link.run_before(&self.settings).await?;
                Ok(link)
            };
            let link = within(self.connect_limit(), Box::pin(opening)).await;
            let link = link.map_err(|error| error.before_commit().context(format!("connecting to {server}")))?;
            self.links.insert(server, link);
        }
        Ok(self.links.get_mut(&server).expect("invariant: it was just opened"))
    }

    const fn connect_limit(&self) -> Duration {
        Duration::from_millis(self.settings.connect_timeout_ms)
    }
}

/// Returns the reply to each attempt, in one round trip.
async fn send(link: &mut Link, commands: &[Command], attempts: &[Attempt]) -> Result<Vec<Reply>> {
    let mut pipeline = Vec::new();
    let mut positions = Vec::new();
    for attempt in attempts {
        if attempt.is_asking {
            pipeline.push(command(&["ASKING"]));
        }
        positions.push(pipeline.len());
        pipeline.push(commands[attempt.index].clone());
    }
    let mut replies = link.call_all(&pipeline).await?;
    Ok(positions.into_iter().map(|position| std::mem::take(&mut replies[position])).collect())
}
