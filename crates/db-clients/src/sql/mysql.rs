//! The protocol of MySQL, and the meaning of its errors.
//!
//! The client does not notice that an idle connection was closed, so its next write may be unknown.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use mysql_async::prelude::Queryable as _;
use mysql_async::{ClientIdentity, Conn, DriverError, OptsBuilder, Row, SslOpts, Value};

use super::{Dialect, Driver, Output};
use crate::Settings;
use crate::error::{Error, ErrorKind, Result, ServerRole};
use crate::response::Status;
use crate::target::TlsMode;

/// MariaDB's serialization failure under `innodb_snapshot_isolation`.
const ER_CHECKREAD: u16 = 1020;
const ER_DBACCESS_DENIED_ERROR: u16 = 1044;
const ER_ACCESS_DENIED_ERROR: u16 = 1045;
const ER_NO_DB_ERROR: u16 = 1046;
/// A member of Galera that is not ready refuses statements with this code.
const ER_UNKNOWN_COM_ERROR: u16 = 1047;
const ER_BAD_DB_ERROR: u16 = 1049;
const ER_HOST_NOT_PRIVILEGED: u16 = 1130;
const ER_TABLEACCESS_DENIED_ERROR: u16 = 1142;
const ER_NO_SUCH_TABLE: u16 = 1146;
/// Galera also reports a failed certification as a deadlock.
const ER_LOCK_DEADLOCK: u16 = 1213;
/// The error of a server with `read_only`. Other options cause it too, and the message names the option in any language.
const ER_OPTION_PREVENTS_STATEMENT: u16 = 1290;
const ER_ACCESS_DENIED_NO_PASSWORD_ERROR: u16 = 1698;
const ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION: u16 = 1792;
const ER_READ_ONLY_MODE: u16 = 1836;
const ER_SECURE_TRANSPORT_REQUIRED: u16 = 3159;

pub(crate) struct Mysql {
    connection: Conn,
    /// The database of the URL, if the server does not have it. The table is then missing, too.
    missing_database: Option<String>,
}

impl Mysql {
    pub(crate) async fn connect(address: SocketAddr, settings: &Settings) -> Result<Self> {
        let address = settings.way_to(address)?;
        let options = OptsBuilder::default()
            .ip_or_hostname(address.ip().to_string())
            .tcp_port(address.port())
            // The server's path of its socket would name a file of the machine, and no fault of the network would apply.
            .prefer_socket(false)
            .client_found_rows(true)
            .user(Some(settings.target.user.as_deref().unwrap_or("root")))
            .pass(settings.password.as_deref());
        let identity = settings
            .certificate
            .clone()
            .map(|own| ClientIdentity::new(own.chain.into_bytes().into(), own.key.into_bytes().into()));
        let tls = SslOpts::default().with_danger_accept_invalid_certs(true).with_client_identity(identity);
        let with_tls = || Self::log_in(options.clone().ssl_opts(tls.clone()), settings);
        let connected = match settings.target.tls {
            TlsMode::Require => with_tls().await,
            TlsMode::Disable => Self::log_in(options.clone(), settings).await,
            // MariaDB demands TLS with the error of a wrong password. A server without TLS counts each attempt at it against the host.
            TlsMode::Prefer => match Self::log_in(options.clone(), settings).await {
                Err(refusal) if may_demand_tls(&refusal) => match with_tls().await {
                    Err(mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer)) => Err(refusal),
                    secured => secured,
                },
                plain => plain,
            },
        };
        connected.map_err(|error| match error {
            mysql_async::Error::Io(error) => Error::new(ErrorKind::Unreachable, error),
            mysql_async::Error::Driver(
                error @ (DriverError::UnknownAuthPlugin { .. }
                | DriverError::CleartextPluginDisabled
                | DriverError::MysqlOldPasswordDisabled),
            ) => Error::unsupported(error).context("the client lacks this way to log in"),
            error => error.into(),
        })
    }

    async fn log_in(options: OptsBuilder, settings: &Settings) -> mysql_async::Result<Self> {
        let database = settings.target.database.clone();
        match Conn::new(options.clone().db_name(database.as_deref())).await {
            Err(mysql_async::Error::Server(error)) if error.code == ER_BAD_DB_ERROR => {
                Ok(Self { connection: Conn::new(options).await?, missing_database: database })
            }
            connected => Ok(Self { connection: connected?, missing_database: None }),
        }
    }

    /// Reads `VARIABLES` or `STATUS`. Unlike `SELECT`, this skips unknown names, and works in a minority of Galera.
    async fn show(&mut self, kind: &str, names: &[&str]) -> Result<BTreeMap<String, String>> {
        let output = self.query(&format!("SHOW {kind} WHERE Variable_name IN ('{}')", names.join("', '"))).await?;
        Ok(output.into_pairs())
    }
}

impl Driver for Mysql {
    const DIALECT: Dialect = Dialect::Mysql;

    async fn query(&mut self, statement: &str) -> Result<Output> {
        let result = self.connection.query_iter(statement).await?;
        let has_columns = !result.columns_ref().is_empty();
        let rows = Box::pin(result.collect_and_drop::<Row>()).await?;
        Ok(Output {
            rows: rows.iter().map(cells).collect(),
            has_columns,
            matched: self.connection.affected_rows(),
            warning: None,
        })
    }

    async fn configure(&mut self) -> Result<()> {
        // A limit on the rows of a read would look like lost values.
        self.query(&format!("SET autocommit = 1, sql_select_limit = {}", u64::MAX)).await?;
        Ok(())
    }

    async fn create_database(&mut self) -> Result<()> {
        if let Some(name) = self.missing_database.as_ref().map(|name| name.replace('`', "``")) {
            self.query(&format!("CREATE DATABASE IF NOT EXISTS `{name}`")).await?;
            self.query(&format!("USE `{name}`")).await?;
            self.missing_database = None;
        }
        Ok(())
    }

    async fn finish_table(&mut self, table: &str) -> Result<()> {
        let without_transactions = format!(
            "SELECT engine FROM information_schema.tables JOIN information_schema.engines USING (engine) \
             WHERE table_schema = DATABASE() AND table_name = '{table}' AND transactions = 'NO'"
        );
        if let Some(engine) = self.query(&without_transactions).await?.rows.concat().first() {
            return Err(Error::unsupported(format!(
                "the engine {engine} cannot roll back: add `SET default_storage_engine = InnoDB` to `before`"
            )));
        }
        // The server refuses this without the privilege RELOAD.
        match self.connection.query_drop("FLUSH LOCAL ENGINE LOGS").await {
            Ok(()) | Err(mysql_async::Error::Server(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn status(&mut self) -> Result<Status> {
        let names = ["version", "read_only", "innodb_read_only", "transaction_read_only", "tx_read_only", "wsrep_on"];
        let variables = self.show("VARIABLES", &names).await?;
        let is_on = |name: &str| variables.get(name).is_some_and(|value| value != "OFF" && value != "0");
        let is_ready =
            !is_on("wsrep_on") || self.show("STATUS", &["wsrep_ready"]).await?.values().all(|value| value == "ON");
        Ok(Status {
            version: short_version(variables.get("version").map_or("", String::as_str)),
            primary: is_ready && !is_on("read_only") && !is_on("innodb_read_only"),
            is_ready,
            read_only: is_on("transaction_read_only") || is_on("tx_read_only"),
            is_sharded: false,
        })
    }

    async fn durability(&mut self) -> Result<BTreeMap<String, String>> {
        self.show("VARIABLES", &["innodb_flush_log_at_trx_commit", "sync_binlog", "log_bin", "datadir"]).await
    }

    /// The library does not watch an idle connection. One without a database is not used again, because a replica may get that later.
    fn is_closed(&self) -> bool {
        self.missing_database.is_some()
    }
}

fn may_demand_tls(error: &mysql_async::Error) -> bool {
    matches!(error, mysql_async::Error::Server(error) if [ER_ACCESS_DENIED_ERROR, ER_SECURE_TRANSPORT_REQUIRED].contains(&error.code))
}

/// In the text protocol, each cell is a string or NULL.
fn cells(row: &Row) -> Vec<String> {
    (0..row.len())
        .map(|index| match row.as_ref(index) {
            Some(Value::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
            _ => "NULL".to_owned(),
        })
        .collect()
}

fn short_version(version: &str) -> String {
    match version.split_once("-MariaDB") {
        Some((number, _)) => format!("MariaDB {number}"),
        None => format!("MySQL {version}"),
    }
}

impl From<mysql_async::Error> for Error {
    fn from(error: mysql_async::Error) -> Self {
        match error {
            mysql_async::Error::Server(error) if error.code == ER_SECURE_TRANSPORT_REQUIRED => {
                Self::unsupported(error).context("the URL has sslmode=disable")
            }
            mysql_async::Error::Server(error) => Self::new(classify(error.code, &error.message), error),
            mysql_async::Error::Io(error) => Self::unknown(error),
            error => Self::unknown(error),
        }
    }
}

/// Other errors that speak of a rollback are not certain: a member that leaves its group rolls back its waiting transactions, and
/// the majority may have received them.
fn classify(code: u16, message: &str) -> ErrorKind {
    match code {
        ER_LOCK_DEADLOCK | ER_CHECKREAD => ErrorKind::Conflict,
        ER_NO_SUCH_TABLE | ER_NO_DB_ERROR => ErrorKind::MissingTable,
        ER_DBACCESS_DENIED_ERROR
        | ER_ACCESS_DENIED_ERROR
        | ER_HOST_NOT_PRIVILEGED
        | ER_ACCESS_DENIED_NO_PASSWORD_ERROR => ErrorKind::Denied,
        ER_OPTION_PREVENTS_STATEMENT if !message.replace('_', "-").contains("read-only") => ErrorKind::Failed,
        ER_OPTION_PREVENTS_STATEMENT | ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION | ER_READ_ONLY_MODE => {
            ErrorKind::Refused(ServerRole::Replica)
        }
        ER_UNKNOWN_COM_ERROR | ER_TABLEACCESS_DENIED_ERROR => ErrorKind::Failed,
        _ => ErrorKind::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_errors_of_a_commit_are_certain() {
        for (code, meaning, expected) in [
            (1213, "deadlock", ErrorKind::Conflict),
            (1290, "--super-read-only", ErrorKind::Refused(ServerRole::Replica)),
            (1290, "--skip-grant-tables", ErrorKind::Failed),
            (1047, "Galera is not ready", ErrorKind::Failed),
            (1180, "error during commit", ErrorKind::Unknown),
            (1205, "time-out of a lock", ErrorKind::Unknown),
            (1317, "interrupted", ErrorKind::Unknown),
            (1932, "the engine cannot open the table", ErrorKind::Unknown),
            (3101, "rollback by group replication", ErrorKind::Unknown),
        ] {
            assert_eq!(classify(code, meaning), expected, "{meaning}");
        }
    }
}
