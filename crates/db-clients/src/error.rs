//! Errors, classified by their effect on the data.

use std::fmt::Display;
use std::net::IpAddr;

use serde::Serialize;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The reason why a request was not acknowledged.
#[derive(Debug)]
pub(crate) struct Error {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
    /// The address of the server, if one was reached.
    pub(crate) address: Option<IpAddr>,
}

/// The role of a working server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ServerRole {
    Primary,
    Replica,
}

/// Every kind except `Unknown` promises that the operation has not happened, and never will.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    /// No server has accepted the connection.
    Unreachable,
    /// A serialization failure, a deadlock, or a `cas` whose value differs. The connection stays usable.
    Conflict,
    /// The server does not have the table.
    MissingTable,
    /// A working server has refused because of its role.
    Refused(ServerRole),
    /// The client cannot test this server, so a retry is useless.
    Unsupported,
    /// The server has rejected the user, the password, the certificate or the database.
    Denied,
    /// Any other certain failure.
    Failed,
    /// The operation may have happened, or may still happen.
    Unknown,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl Display) -> Self {
        Self { kind, message: message.to_string(), address: None }
    }

    pub(crate) fn failed(message: impl Display) -> Self {
        Self::new(ErrorKind::Failed, message)
    }

    pub(crate) fn unknown(message: impl Display) -> Self {
        Self::new(ErrorKind::Unknown, message)
    }

    pub(crate) fn unsupported(message: impl Display) -> Self {
        Self::new(ErrorKind::Unsupported, message)
    }

    pub(crate) fn value_differs() -> Self {
        Self::new(ErrorKind::Conflict, "the key has another value")
    }

    /// Makes the error a certain failure, because nothing was sent that could commit a write.
    pub(crate) fn before_commit(self) -> Self {
        if self.kind == ErrorKind::Unknown { Self { kind: ErrorKind::Failed, ..self } } else { self }
    }

    /// Makes it a denial if the server has refused the certificate of the client, or its lack. Each driver wraps that alert of TLS in its own way.
    pub(crate) fn of_login(self) -> Self {
        let alerts = [
            "BadCertificate",
            "CertificateExpired",
            "CertificateRequired",
            "CertificateUnknown",
            "UnknownCA",
            "UnsupportedCertificate",
        ];
        if alerts.iter().any(|alert| self.message.contains(&format!("received fatal alert: {alert}"))) {
            return Self { kind: ErrorKind::Denied, ..self }
                .context("the server demands another certificate of the client");
        }
        self
    }

    pub(crate) fn context(self, context: impl Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    pub(crate) fn at(self, address: IpAddr) -> Self {
        Self { address: Some(address), ..self }
    }
}
