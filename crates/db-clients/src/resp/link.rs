//! A connection to one server of RESP.

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, RedisConnectionInfo, Value as Reply};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use super::commands::{Command, command};
use super::replies;
use crate::Settings;
use crate::error::{Error, Result};
use crate::target::TlsMode;

pub(super) struct Link {
    connection: MultiplexedConnection,
    /// The task that owns the socket.
    driver: JoinHandle<()>,
}

impl Link {
    pub(super) async fn log_in(stream: TcpStream, settings: &Settings) -> Result<Self> {
        let mut link = Self::open(stream, settings).await?;
        link.authenticate(settings).await?;
        Ok(link)
    }

    /// A connection without a login.
    pub(super) async fn open(stream: TcpStream, settings: &Settings) -> Result<Self> {
        if settings.target.tls != TlsMode::Require {
            return Self::new(stream).await;
        }
        let stream =
            outbound::tls::connect_unverified(stream, settings.certificate.as_ref().map(crate::Certificate::identity))
                .await;
        Self::new(Box::new(stream.map_err(|error| Error::failed(error).context("beginning TLS"))?)).await
    }

    pub(super) async fn authenticate(&mut self, settings: &Settings) -> Result<()> {
        let greeting = match (settings.target.user.as_deref(), settings.password.as_deref()) {
            (Some(user), password) => command(&["AUTH", user, password.unwrap_or_default()]),
            (None, Some(password)) => command(&["AUTH", password]),
            // A server that rejects the connection must do so before a write is sent.
            (None, None) => command(&["PING"]),
        };
        self.call(greeting).await.map(drop)
    }

    async fn new(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Result<Self> {
        let info = RedisConnectionInfo::default().set_skip_set_lib_name();
        // The load has its own time-out.
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let (connection, driver) =
            MultiplexedConnection::new_with_config(&info, stream, config).await.map_err(Error::failed)?;
        Ok(Self { connection, driver: tokio::spawn(driver) })
    }

    pub(super) async fn run_before(&mut self, settings: &Settings) -> Result<()> {
        for line in &settings.before {
            // A server does not reply to an empty command.
            let Some(words) = shlex::split(line).filter(|words| !words.is_empty()) else {
                return Err(Error::failed("a command of `before` is empty, or has an unclosed quote"));
            };
            self.call(words).await.map_err(|error| error.context("running `before`"))?;
        }
        Ok(())
    }

    pub(super) fn is_closed(&self) -> bool {
        self.driver.is_finished()
    }

    pub(super) async fn call(&mut self, command: Command) -> Result<Reply> {
        replies::check(self.connection.send_packed_command(Cmd::new().arg(command)).await.map_err(Error::unknown)?)
    }

    /// Sends commands in one round trip. Errors of the server are among the replies.
    pub(super) async fn call_all(&mut self, commands: &[Command]) -> Result<Vec<Reply>> {
        let mut pipeline = redis::pipe();
        for command in commands {
            pipeline.add_command(Cmd::new()).arg(command);
        }
        self.connection.send_packed_commands(&pipeline, 0, commands.len()).await.map_err(Error::unknown)
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.driver.abort();
    }
}
