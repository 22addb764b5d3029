//! Operations in RESP, the protocol of Redis and Valkey.

mod commands;
mod replies;

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, RedisConnectionInfo, Value as Reply};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

pub(crate) use self::commands::describe;
use self::commands::{Command, Commands, SET_KEY, command};
use crate::Settings;
use crate::error::{Error, ErrorKind, Result};
use crate::request::{Operation, Step};
use crate::response::Status;
use crate::target::TlsMode;

pub(crate) struct Session {
    connection: MultiplexedConnection,
    /// The task that owns the socket.
    driver: JoinHandle<()>,
    commands: Commands,
    /// The readiness of the server at its last status.
    is_ready: bool,
}

impl Session {
    pub(crate) async fn start(stream: TcpStream, settings: &Settings) -> Result<Self> {
        let mut session = if settings.target.tls == TlsMode::Require {
            let stream = outbound::tls::connect_unverified(stream)
                .await
                .map_err(|error| Error::failed(error).context("beginning TLS"))?;
            Self::new(Box::new(stream), settings).await?
        } else {
            Self::new(stream, settings).await?
        };
        session.log_in(settings).await?;
        for line in &settings.before {
            // A server does not reply to an empty command.
            let Some(words) = shlex::split(line).filter(|words| !words.is_empty()) else {
                return Err(Error::failed("a command of `before` is empty, or has an unclosed quote"));
            };
            session.call(words).await.map_err(|error| error.context("running `before`"))?;
        }
        Ok(session)
    }

    async fn new(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, settings: &Settings) -> Result<Self> {
        let info = RedisConnectionInfo::default().set_skip_set_lib_name();
        // The load has its own time-out.
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let (connection, driver) =
            MultiplexedConnection::new_with_config(&info, stream, config).await.map_err(Error::failed)?;
        Ok(Self {
            connection,
            driver: tokio::spawn(driver),
            commands: Commands { prefix: settings.table.clone() },
            is_ready: true,
        })
    }

    async fn log_in(&mut self, settings: &Settings) -> Result<()> {
        let greeting = match (settings.target.user.as_deref(), settings.password.as_deref()) {
            (Some(user), password) => command(&["AUTH", user, password.unwrap_or_default()]),
            (None, Some(password)) => command(&["AUTH", password]),
            // A server that rejects the connection must do so before a write is sent.
            (None, None) => command(&["PING"]),
        };
        self.call(greeting).await?;
        // This precedes `SELECT`, which a cluster and a Sentinel reject with a general error.
        match replies::status(self.info().await?) {
            Ok(status) => self.is_ready = status.is_ready,
            Err(error) if error.kind == ErrorKind::Unsupported => return Err(error),
            // Operations need no right to `INFO`. Requests that need the status report this error.
            Err(_) => {}
        }
        if let Some(database) = &settings.target.database {
            self.call(command(&["SELECT", database])).await?;
        }
        Ok(())
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.driver.is_finished()
    }

    pub(crate) async fn prepare(&mut self) -> Result<()> {
        self.call(self.commands.prepare()).await?;
        Ok(())
    }

    pub(crate) async fn status(&mut self) -> Result<Status> {
        let status = replies::status(self.info().await?)?;
        self.is_ready = status.is_ready;
        Ok(status)
    }

    async fn info(&mut self) -> Result<Vec<Reply>> {
        self.call_all(&replies::INFO_SECTIONS.map(|section| command(&["INFO", section]))).await
    }

    pub(crate) async fn execute(&mut self, operation: &Operation) -> Result<Value> {
        match self.send(operation).await {
            // A replica also says `READONLY` while it loads its data, and before it has joined.
            Err(Error { kind: ErrorKind::Refused(_), message, .. }) if !self.is_ready => Err(Error::failed(message)),
            result => result,
        }
    }

    async fn send(&mut self, operation: &Operation) -> Result<Value> {
        let reply = match operation {
            Operation::Add { value } => self.call(self.commands.append(SET_KEY, value)).await?,
            Operation::ReadSet => self.call(self.commands.read_list(SET_KEY)).await?,
            Operation::Read { key } => self.call(self.commands.read(key)).await?,
            Operation::Write { key, value } => self.call(self.commands.write(key, value)).await?,
            Operation::Cas { key, old, new } => self.call(self.commands.cas(key, old, new)).await?,
            Operation::Transaction(steps) => self.transact(steps).await?,
        };
        replies::outcome(operation, &reply)
    }

    /// Returns the reply to `EXEC`.
    async fn transact(&mut self, steps: &[Step]) -> Result<Reply> {
        // `MULTI` has its own round trip: if it were refused in a pipeline, the steps would run outside of a transaction.
        self.call(command(&["MULTI"])).await.map_err(Error::before_commit)?;
        let commands = steps.iter().map(|step| match step {
            Step::Append { key, value } => self.commands.append(key, value),
            Step::Read { key } => self.commands.read_list(key),
        });
        let commands: Vec<Command> = commands.chain([command(&["EXEC"])]).collect();
        let mut queued = self.call_all(&commands).await?;
        let executed = queued.pop().unwrap_or_default();
        // `EXECABORT` does not repeat why a step was refused.
        let refusal = queued.into_iter().find_map(|reply| replies::check(reply).err());
        match (replies::check(executed), refusal) {
            (Err(error), Some(refusal)) if error.kind == ErrorKind::Failed => Err(refusal.before_commit()),
            (Err(error), Some(refusal)) => Err(Error::new(error.kind, refusal.message)),
            (result, _) => result,
        }
    }

    async fn call(&mut self, command: Command) -> Result<Reply> {
        replies::check(self.connection.send_packed_command(Cmd::new().arg(command)).await.map_err(Error::unknown)?)
    }

    /// Sends commands in one round trip. Errors of the server are among the replies.
    async fn call_all(&mut self, commands: &[Command]) -> Result<Vec<Reply>> {
        let mut pipeline = redis::pipe();
        for command in commands {
            pipeline.add_command(Cmd::new()).arg(command);
        }
        self.connection.send_packed_commands(&pipeline, 0, commands.len()).await.map_err(Error::unknown)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.driver.abort();
    }
}
