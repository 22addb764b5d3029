//! A connection of any protocol.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tokio::net::TcpStream;

use crate::error::{Error, ErrorKind, Result, ServerRole};
use crate::request::Operation;
use crate::response::{Status, Success};
use crate::sql::{Mysql, Postgresql};
use crate::target::Role;
use crate::{Protocol, Settings, resp, sql};

pub(crate) enum Connection {
    Postgresql(sql::Session<Postgresql>),
    Mysql(sql::Session<Mysql>),
    Resp(Box<resp::Session>),
}

impl Connection {
    /// Connects, logs in, and runs the statements of `before`.
    pub(crate) async fn open(address: SocketAddr, settings: &Settings) -> Result<Self> {
        Ok(match settings.target.protocol() {
            Protocol::Postgresql => {
                let driver = Postgresql::log_in(connect_tcp(address, settings).await?, settings).await?;
                Self::Postgresql(sql::Session::start(driver, settings).await?)
            }
            Protocol::Mysql => {
                let driver = Mysql::connect(address, settings).await?;
                Self::Mysql(sql::Session::start(driver, settings).await?)
            }
            Protocol::Resp => Self::Resp(Box::new(resp::Session::start(address, settings).await?)),
        })
    }

    /// Whether the connection is known to be closed. A write that was sent into it would have an unknown outcome.
    pub(crate) fn is_closed(&self) -> bool {
        match self {
            Self::Postgresql(session) => session.is_closed(),
            Self::Mysql(session) => session.is_closed(),
            Self::Resp(session) => session.is_closed(),
        }
    }

    pub(crate) async fn prepare(&mut self) -> Result<()> {
        match self {
            Self::Postgresql(session) => session.prepare().await,
            Self::Mysql(session) => session.prepare().await,
            Self::Resp(session) => session.prepare().await,
        }
    }

    pub(crate) async fn status(&mut self) -> Result<Status> {
        match self {
            Self::Postgresql(session) => session.status().await,
            Self::Mysql(session) => session.status().await,
            Self::Resp(session) => session.status().await,
        }
    }

    /// The settings that decide which acknowledged writes a fault may cost, and the directory of the data.
    pub(crate) async fn durability(&mut self) -> Result<BTreeMap<String, String>> {
        match self {
            Self::Postgresql(session) => session.durability().await,
            Self::Mysql(session) => session.durability().await,
            Self::Resp(session) => session.durability().await,
        }
    }

    pub(crate) async fn execute(&mut self, operation: &Operation) -> Result<Success> {
        match self {
            Self::Postgresql(session) => session.execute(operation).await,
            Self::Mysql(session) => session.execute(operation).await,
            Self::Resp(session) => session.execute(operation).await,
        }
    }

    /// Executes an operation without writes. Its result counts only if the server still has the role afterwards, because a server
    /// that has just become a replica refuses no reads.
    pub(crate) async fn read(&mut self, operation: &Operation, role: Role) -> Result<Success> {
        let success = self.execute(operation).await.map_err(Error::before_commit)?;
        self.require(role).await.map_err(Error::before_commit)?;
        Ok(success)
    }

    /// Fails unless the server has the role now.
    pub(crate) async fn require(&mut self, role: Role) -> Result<()> {
        if role == Role::Any {
            return Ok(());
        }
        let status = self.status().await?;
        if !status.primary && !status.is_ready {
            return Err(Error::failed("the server is not a primary, and is not ready"));
        }
        if !status.primary {
            return Err(Error::new(ErrorKind::Refused(ServerRole::Replica), "the server is not a primary"));
        }
        if role == Role::ReadWrite && status.read_only {
            return Err(Error::new(ErrorKind::Refused(ServerRole::Primary), "the session is read-only"));
        }
        Ok(())
    }
}

pub(crate) async fn connect_tcp(address: SocketAddr, settings: &Settings) -> Result<TcpStream> {
    let address = settings.way_to(address)?;
    let stream = TcpStream::connect(address).await.map_err(|error| Error::new(ErrorKind::Unreachable, error))?;
    stream.set_nodelay(true).map_err(Error::failed)?;
    Ok(stream)
}
