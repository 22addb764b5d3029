//! The URL of a database. Errors never quote the URL, because it may contain a password.

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use url::{Host, Url};

const HAS_PASSWORD: &str = "the URL must not contain a password: use `password: {secret: NAME, key: KEY}`";
const UNKNOWN_SCHEME: &str = "expected a URL that begins with postgresql://, postgres://, mysql://, mariadb://, redis://, valkey:// or rediss://";
/// The host that stands for the address of the client's own pod.
pub(crate) const POD_IP: &str = "$(POD_IP)";
/// The value of `sentinel` that stands for the only primary of a Sentinel, or for the one with the data of the load.
pub(crate) const ONLY_PRIMARY: &str = "*";
/// The characters that are escaped in the name of a user or a database.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// A database: `SCHEME://[USER@]HOST[:PORT][/DATABASE][?PARAMETERS]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Target {
    url: String,
    protocol: Protocol,
    host: String,
    pub(crate) port: u16,
    pub(crate) user: Option<String>,
    pub(crate) database: Option<String>,
    pub(crate) tls: TlsMode,
    pub(crate) role: Role,
    /// Whether writes need a primary, whatever `role` says.
    pub(crate) writes_at_primary: bool,
    /// The host is a Sentinel, which knows the primary under this name.
    pub(crate) sentinel: Option<String>,
}

/// The wire protocol of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Postgresql,
    Mysql,
    Resp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsMode {
    Disable,
    Prefer,
    Require,
}

/// The role that a server must have: `target_session_attrs` of libpq.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Any,
    Primary,
    ReadWrite,
}

impl Target {
    /// The server in the client's own pod, at the address that other pods use. Only a primary gets writes.
    ///
    /// This avoids loopback, where many images start a temporary server. That server would acknowledge writes that no
    /// real client can make.
    ///
    /// # Errors
    /// If the scheme is unknown, or does not go with the database.
    pub fn in_own_pod(scheme: &str, user: Option<&str>, port: u16, database: Option<&str>) -> Result<Self, String> {
        Self::from_parts(scheme, user, (POD_IP, port), database, "writes=primary")
    }

    /// The URL with these parts. `parameters` may be empty.
    ///
    /// # Errors
    /// If it is invalid.
    pub fn from_parts(
        scheme: &str,
        user: Option<&str>,
        (host, port): (&str, u16),
        database: Option<&str>,
        parameters: &str,
    ) -> Result<Self, String> {
        let encode = |text| utf8_percent_encode(text, RESERVED);
        let user = user.map(|user| format!("{}@", encode(user))).unwrap_or_default();
        let database = database.map(|name| format!("/{}", encode(name))).unwrap_or_default();
        format!("{scheme}://{user}{host}:{port}{database}?{parameters}").trim_end_matches('?').parse()
    }

    #[must_use]
    pub const fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// A name in lower case, or an address without brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Whether the host stands for the client's own pod.
    #[must_use]
    pub fn is_localhost(&self) -> bool {
        is_own_pod(&self.host)
    }

    fn set_parameter(&mut self, name: &str, value: &str) -> Result<(), String> {
        match (name, self.protocol) {
            ("target_session_attrs", _) => {
                self.role = match value {
                    "any" => Role::Any,
                    "primary" => Role::Primary,
                    "read-write" => Role::ReadWrite,
                    _ => return Err("invalid target_session_attrs: expected any, primary or read-write".into()),
                };
            }
            ("writes", _) if !self.is_localhost() => {
                return Err(format!("`writes` needs the host localhost or {POD_IP}; use target_session_attrs"));
            }
            ("writes", _) if value == "primary" => self.writes_at_primary = true,
            ("writes", _) => return Err("invalid writes: expected primary".into()),
            ("sslmode", Protocol::Postgresql | Protocol::Mysql) => {
                self.tls = match value {
                    "disable" => TlsMode::Disable,
                    "prefer" => TlsMode::Prefer,
                    "require" => TlsMode::Require,
                    _ => {
                        return Err(
                            "invalid sslmode: expected disable, prefer or require; certificates are not verified"
                                .into(),
                        );
                    }
                };
            }
            ("sentinel", Protocol::Resp) if value.is_empty() => {
                return Err(format!("invalid sentinel: expected the name of a primary, or {ONLY_PRIMARY}"));
            }
            ("sentinel", Protocol::Resp) => self.sentinel = Some(value.to_owned()),
            ("password", _) => return Err(HAS_PASSWORD.into()),
            ("sslmode" | "ssl" | "tls", Protocol::Resp) => {
                return Err(format!("unknown parameter {name:?}: use rediss:// for TLS"));
            }
            (_, Protocol::Postgresql | Protocol::Mysql) => {
                return Err(format!("unknown parameter {name:?}: expected sslmode, target_session_attrs or writes"));
            }
            (_, Protocol::Resp) => {
                return Err(format!("unknown parameter {name:?}: expected sentinel, target_session_attrs or writes"));
            }
        }
        Ok(())
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.split_once("://").ok_or(UNKNOWN_SCHEME)?;
        // The parser of URLs would take a password with `/` or `?` for a port and a path.
        if rest.rsplit_once('@').is_some_and(|(credentials, _)| credentials.contains(':')) {
            return Err(HAS_PASSWORD.into());
        }
        let (protocol, default_port, tls) = match scheme {
            "postgresql" | "postgres" => (Protocol::Postgresql, 5432, TlsMode::Prefer),
            "mysql" | "mariadb" => (Protocol::Mysql, 3306, TlsMode::Prefer),
            "redis" | "valkey" => (Protocol::Resp, 6379, TlsMode::Disable),
            "rediss" => (Protocol::Resp, 6379, TlsMode::Require),
            _ => return Err(UNKNOWN_SCHEME.into()),
        };
        let url = Url::parse(text).map_err(|error| format!("invalid URL: {error}"))?;
        if url.fragment().is_some() {
            return Err("invalid URL: write `#` as %23".into());
        }
        let mut target = Self {
            url: url.to_string(),
            protocol,
            host: host_of(&url)?,
            port: url.port().unwrap_or(default_port),
            user: decode(url.username())?,
            database: decode(url.path().trim_start_matches('/'))?,
            tls,
            role: Role::Any,
            writes_at_primary: false,
            sentinel: None,
        };
        for (name, value) in url.query_pairs() {
            target.set_parameter(&name, &value)?;
        }
        match (protocol, &target.database) {
            (Protocol::Mysql, None) => Err("the URL needs a database, as in mysql://root@localhost/test".into()),
            (Protocol::Resp, Some(database)) if database.parse::<u32>().is_err() => {
                Err("invalid database: expected a number, as in redis://localhost/0".into())
            }
            _ => Ok(target),
        }
    }
}

pub(crate) fn is_own_pod(host: &str) -> bool {
    matches!(host, "localhost" | "localhost." | "127.0.0.1" | "::1" | POD_IP)
}

fn host_of(url: &Url) -> Result<String, String> {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    match url.host() {
        Some(Host::Domain(POD_IP)) => Ok(POD_IP.to_owned()),
        Some(Host::Domain(name)) if is_name(name) => Ok(name.to_ascii_lowercase()),
        Some(Host::Ipv4(address)) => Ok(address.to_string()),
        Some(Host::Ipv6(address)) => Ok(address.to_string()),
        Some(Host::Domain(_)) | None => Err("invalid host: expected one name or address, such as localhost".into()),
    }
}

/// Decodes a part of a URL. An empty part is `None`.
fn decode(part: &str) -> Result<Option<String>, String> {
    let text = percent_decode_str(part).decode_utf8().map_err(|error| format!("invalid URL: {error}"))?;
    Ok((!text.is_empty()).then(|| text.into_owned()))
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

impl TryFrom<String> for Target {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Target> for String {
    fn from(target: Target) -> Self {
        target.url
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_split_into_its_parts() {
        for (url, expected) in [
            ("postgres://DB", (Protocol::Postgresql, None, "db", 5432, None, TlsMode::Prefer)),
            (
                "postgresql://a%40b@[::1]:7/c?sslmode=require",
                (Protocol::Postgresql, Some("a@b"), "::1", 7, Some("c"), TlsMode::Require),
            ),
            ("mariadb://app@db-0.db/t", (Protocol::Mysql, Some("app"), "db-0.db", 3306, Some("t"), TlsMode::Prefer)),
            ("valkey://127.0.0.1/", (Protocol::Resp, None, "127.0.0.1", 6379, None, TlsMode::Disable)),
            ("rediss://db/2", (Protocol::Resp, None, "db", 6379, Some("2"), TlsMode::Require)),
        ] {
            let target: Target = url.parse().unwrap();
            let Target { protocol, user, host, port, database, tls, .. } = &target;
            assert_eq!((*protocol, user.as_deref(), host.as_str(), *port, database.as_deref(), *tls), expected);
            assert_eq!(target.to_string(), url);
        }
    }

    #[test]
    fn a_wrong_url_is_refused_without_quoting_a_password() {
        for (url, expected) in [
            ("postgres://u:hunter2@db", "must not contain a password"),
            ("postgres://u:1/hunter2@db", "must not contain a password"),
            ("redis://:hunter2@db", "must not contain a password"),
            ("mysql://db/t?password=hunter2", "must not contain a password"),
            ("host=db password=hunter2", "begins with"),
            ("mongodb://db", "begins with"),
            ("postgres://db?pwd=hunter2", "unknown parameter \"pwd\""),
            ("postgres://db?sslmode=verify-full", "not verified"),
            ("postgres://db?target_session_attrs=standby", "expected any"),
            ("postgres:///t", "invalid host"),
            ("postgres://a,b/t", "invalid host"),
            ("postgres://db:70000", "invalid port"),
            ("mysql://db", "needs a database"),
            ("mysql://db/t?ssl-mode=REQUIRED", "expected sslmode"),
            ("redis://db/t", "expected a number"),
            ("redis://db?sentinel=", "expected the name of a primary"),
            ("postgres://db?sentinel=a", "unknown parameter"),
        ] {
            let error = url.parse::<Target>().unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{url}: {error}");
        }
    }
}
