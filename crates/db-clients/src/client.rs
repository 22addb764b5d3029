//! Decides when a connection is opened, kept and closed, and to which address.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::request::Request;
use crate::response::{Status, Success};
use crate::target::Role;
use crate::{Settings, names, resp};

/// A client with at most one connection.
pub(crate) struct Client<'a> {
    settings: &'a Settings,
    /// With the address of its server.
    connection: Option<(IpAddr, Connection)>,
}

impl<'a> Client<'a> {
    pub(crate) const fn new(settings: &'a Settings) -> Self {
        Self { settings, connection: None }
    }

    pub(crate) async fn handle(&mut self, request: &Request) -> Result<Success> {
        let role = match request {
            Request::Ping => return Ok(Success::default()),
            // Another name may lead to several servers. The status is that of the one which operations reach.
            Request::Status if self.settings.target.is_localhost() => Role::Any,
            // An administrator could create the table on a replica of MySQL, and no other server would get it.
            Request::Prepare | Request::Durability => Role::Primary,
            Request::Status | Request::Operation(_) => self.settings.target.role,
        };
        let (address, mut connection) = self.take_connection(role).await.map_err(Error::before_commit)?;
        if self.settings.target.writes_at_primary
            && matches!(request, Request::Operation(operation) if !operation.is_read_only())
            && let Err(error) = connection.require(Role::Primary).await
        {
            // A replica goes on serving reads.
            if matches!(error.kind, ErrorKind::Refused(_)) {
                self.connection = Some((address, connection));
            }
            return Err(error.before_commit().at(address));
        }
        let result = match request {
            Request::Ping => unreachable!("invariant: it is answered above"),
            Request::Prepare => connection.prepare().await.map(|()| Success::default()),
            Request::Durability => {
                connection.durability().await.map(|values| json!(values).into()).map_err(Error::before_commit)
            }
            Request::Status => {
                let status = connection.status().await.map_err(Error::before_commit);
                status.map(|Status { version, primary, is_sharded, .. }| {
                    json!({"version": version, "primary": primary, "sharded": is_sharded, "address": address}).into()
                })
            }
            Request::Operation(operation) if operation.is_read_only() => connection.read(operation, role).await,
            Request::Operation(operation) => connection.execute(operation).await,
        };
        // After any other error, closing the connection ends its transaction, and lets a Service choose another server.
        if !self.settings.reconnects && matches!(result, Ok(_) | Err(Error { kind: ErrorKind::Conflict, .. })) {
            self.connection = Some((address, connection));
        }
        result
            .map(|success| Success { address: success.address.or(Some(address)), ..success })
            .map_err(|error| error.at(address))
    }

    /// Returns the present connection if it still fits, or else a new one. A server can change its role while a connection lasts.
    async fn take_connection(&mut self, role: Role) -> Result<(IpAddr, Connection)> {
        if let Some((address, mut connection)) = self.connection.take()
            && !connection.is_closed()
            && connection.require(role).await.is_ok()
        {
            return Ok((address, connection));
        }
        Box::pin(connect(self.settings, role)).await
    }
}

/// Connects to the first address of the host whose server has the role. A Sentinel at an address names that server.
async fn connect(settings: &Settings, role: Role) -> Result<(IpAddr, Connection)> {
    let host = settings.target.host();
    let limit = Duration::from_millis(settings.connect_timeout_ms);
    let started = Instant::now();
    let addresses = within(limit, names::resolve(settings, host))
        .await
        .map_err(|error| error.context(format!("resolving {host}")))?;

    let mut reason = Error::new(ErrorKind::Unreachable, format!("{host} has no address"));
    for (index, ip) in addresses.iter().enumerate() {
        let address = SocketAddr::new(*ip, settings.target.port);
        // A silent server must leave time for the others. All addresses of localhost lead to the same server.
        let servers_left = if settings.target.is_localhost() { 1 } else { addresses.len() - index };
        let share = limit.saturating_sub(started.elapsed()) / u32::try_from(servers_left).unwrap_or(u32::MAX);
        let attempt = async {
            let server = match &settings.target.sentinel {
                Some(name) => resp::sentinel::primary(address, name, settings).await?,
                None => address,
            };
            let name_primary =
                |error: Error| if server == address { error } else { error.context(format!("its primary {server}")) };
            let mut connection = Connection::open(server, settings).await.map_err(name_primary)?;
            connection.require(role).await?;
            Ok((server.ip(), connection))
        };
        let error = match within(share, Box::pin(attempt)).await {
            Ok(connected) => return Ok(connected),
            Err(error) => error.of_login().context(format!("connecting to {address}")).at(*ip),
        };
        if error.kind == ErrorKind::Unsupported {
            return Err(error);
        }
        // The words of a server explain more than a closed port at another address, and a role shows that a server works.
        let has_role = |error: &Error| matches!(error.kind, ErrorKind::Refused(_));
        if reason.kind == ErrorKind::Unreachable || has_role(&error) && !has_role(&reason) {
            reason = error;
        }
    }
    Err(reason)
}

pub(crate) async fn within<T>(limit: Duration, future: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, future).await.map_err(|_| Error::failed("timed out"))?
}
