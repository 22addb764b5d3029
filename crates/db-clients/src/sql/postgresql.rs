//! The protocol of PostgreSQL, and the meaning of its errors.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::future::poll_fn;

use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::{DbError, Severity, SqlState};
use tokio_postgres::{AsyncMessage, Client, Config, SimpleQueryMessage};

use super::postgresql_tls::Connector;
use super::{Dialect, Driver, Output};
use crate::Settings;
use crate::error::{Error, ErrorKind, Result, ServerRole};
use crate::response::Status;
use crate::target::TlsMode;

pub(crate) struct Postgresql {
    client: Client,
    /// The first warning since the last statement began. If the wait for a synchronous standby is cancelled, a commit succeeds with
    /// a warning, and a failover may undo it. That warning has no code of its own and its text is translated, so every warning counts.
    warning: mpsc::Receiver<String>,
}

impl Postgresql {
    pub(crate) async fn log_in(stream: TcpStream, settings: &Settings) -> Result<Self> {
        let target = &settings.target;
        let user = target.user.as_deref().unwrap_or("postgres");
        let mut config = Config::new();
        config.user(user).dbname(target.database.as_deref().unwrap_or(user)).application_name("holdfast");
        config.ssl_mode(match target.tls {
            TlsMode::Disable => SslMode::Disable,
            TlsMode::Prefer => SslMode::Prefer,
            TlsMode::Require => SslMode::Require,
        });
        // With an empty password, a server that wants one rejects the login with its own code.
        config.password(settings.password.as_deref().unwrap_or_default());
        let (client, mut connection) =
            Box::pin(config.connect_raw(stream, Connector(settings.certificate.clone()))).await?;

        let (sender, warning) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await {
                if let AsyncMessage::Notice(notice) = message
                    && (notice.parsed_severity() == Some(Severity::Warning) || notice.severity() == "WARNING")
                {
                    let _ = sender.try_send(quote(&notice));
                }
            }
        });
        Ok(Self { client, warning })
    }

    /// Runs a statement that other databases with this protocol may refuse.
    async fn try_statement(&self, statement: &str) -> Result<()> {
        match self.client.batch_execute(statement).await {
            Err(error) if error.as_db_error().is_none() => Err(error.into()),
            _ => Ok(()),
        }
    }
}

impl Driver for Postgresql {
    const DIALECT: Dialect = Dialect::Postgresql;

    async fn query(&mut self, statement: &str) -> Result<Output> {
        let _earlier = self.warning.try_recv();
        let mut output = Output::default();
        for message in self.client.simple_query(statement).await? {
            match message {
                SimpleQueryMessage::Row(row) => {
                    let cells = (0..row.len()).map(|index| match row.try_get(index) {
                        Ok(text) => text.unwrap_or("NULL").to_owned(),
                        Err(_) => char::REPLACEMENT_CHARACTER.to_string(),
                    });
                    output.rows.push(cells.collect());
                }
                SimpleQueryMessage::CommandComplete(rows) => output.matched = rows,
                SimpleQueryMessage::RowDescription(_) => output.has_columns = true,
                _ => {}
            }
        }
        output.warning = self.warning.try_recv().ok();
        Ok(output)
    }

    async fn configure(&mut self) -> Result<()> {
        self.try_statement("SET client_min_messages = warning").await
    }

    async fn finish_table(&mut self, table: &str) -> Result<()> {
        // A synchronous commit of any change flushes the log before it. Unlike `CHECKPOINT`, this needs no privilege.
        let change = format!("COMMENT ON TABLE \"{table}\" IS 'Data of a Holdfast experiment'");
        self.try_statement(&format!("SET LOCAL synchronous_commit = local; {change}")).await
    }

    async fn status(&mut self) -> Result<Status> {
        let output =
            self.query("SELECT version(), pg_is_in_recovery(), current_setting('transaction_read_only')").await?;
        let Some([version, in_recovery, read_only]) = output.rows.first().map(Vec::as_slice) else {
            return Err(Error::failed("the server has not reported its status"));
        };
        Ok(Status {
            version: short_version(version),
            primary: in_recovery == "f",
            is_ready: true,
            read_only: read_only == "on",
            is_sharded: false,
        })
    }

    /// Unlike `SHOW`, the view leaves out the settings that the user may not read.
    async fn durability(&mut self) -> Result<BTreeMap<String, String>> {
        let names = "'synchronous_commit', 'synchronous_standby_names', 'fsync', 'data_directory'";
        Ok(self.query(&format!("SELECT name, setting FROM pg_settings WHERE name IN ({names})")).await?.into_pairs())
    }

    fn is_closed(&self) -> bool {
        self.client.is_closed()
    }
}

/// The product and its version, without the platform and the compiler.
fn short_version(version: &str) -> String {
    let words: Vec<&str> = version.split(' ').take_while(|word| *word != "on" && !word.starts_with('(')).collect();
    words.join(" ")
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        match (error.as_db_error(), error.source()) {
            (Some(error), _) => Self::new(classify(error.code()), quote(error)),
            (None, Some(source)) => Self::unknown(source).context(&error),
            (None, None) => Self::unknown(&error),
        }
    }
}

/// Class 40, "transaction rollback", is not certain as a whole: CockroachDB reports an ambiguous commit as 40003.
fn classify(code: &SqlState) -> ErrorKind {
    match *code {
        SqlState::T_R_SERIALIZATION_FAILURE | SqlState::T_R_DEADLOCK_DETECTED => ErrorKind::Conflict,
        SqlState::UNDEFINED_TABLE => ErrorKind::MissingTable,
        SqlState::READ_ONLY_SQL_TRANSACTION => ErrorKind::Refused(ServerRole::Replica),
        SqlState::INVALID_PASSWORD | SqlState::INVALID_AUTHORIZATION_SPECIFICATION | SqlState::INVALID_CATALOG_NAME => {
            ErrorKind::Denied
        }
        SqlState::INSUFFICIENT_PRIVILEGE => ErrorKind::Failed,
        _ => ErrorKind::Unknown,
    }
}

fn quote(error: &DbError) -> String {
    format!("{} {}: {}", error.severity(), error.code().code(), error.message())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_errors_of_a_commit_are_certain() {
        for (code, meaning, expected) in [
            ("40001", "serialization failure", ErrorKind::Conflict),
            ("40P01", "deadlock", ErrorKind::Conflict),
            ("25006", "read-only", ErrorKind::Refused(ServerRole::Replica)),
            ("42501", "no privilege", ErrorKind::Failed),
            ("40003", "completion unknown", ErrorKind::Unknown),
            ("08P01", "a pooler has lost its server", ErrorKind::Unknown),
            ("57014", "cancelled", ErrorKind::Unknown),
            ("57P01", "shutdown", ErrorKind::Unknown),
            ("53100", "disk full", ErrorKind::Unknown),
        ] {
            assert_eq!(classify(&SqlState::from_code(code)), expected, "{meaning}");
        }
    }

    #[test]
    fn a_version_ends_before_the_platform() {
        for (version, expected) in [
            ("PostgreSQL 15.18 (Debian 15.18-0+deb12u1) on x86_64", "PostgreSQL 15.18"),
            ("PostgreSQL 17.2 on x86_64", "PostgreSQL 17.2"),
            ("CockroachDB CCL v24.1.0 (x86_64)", "CockroachDB CCL v24.1.0"),
        ] {
            assert_eq!(short_version(version), expected);
        }
    }
}
