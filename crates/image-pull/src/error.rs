//! Why a pull has failed. The texts name the host and the cure, and never a password, a token or the query of a URL.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hyper::StatusCode;
use thiserror::Error;

use crate::settings::ALLOWED_VARIABLE;

/// How much of a registry's own words a message has.
const EXCERPT_CHARS_MAX: usize = 300;

#[derive(Debug, Error)]
pub enum PullError {
    #[error("{host} is not in {ALLOWED_VARIABLE}")]
    NotAllowed { host: String },
    #[error("{host} cannot be reached: {reason}")]
    Unreachable { host: String, reason: String },
    #[error(
        "{host} does not speak HTTPS ({reason}); if it is a registry with plain HTTP, add --insecure-registry {host}"
    )]
    NoTls { host: String, reason: String },
    #[error(
        "the certificate of {host} is not trusted ({reason}); put that of its authority into /etc/docker/certs.d/{host}/ca.crt, or \
         name it in SSL_CERT_FILE"
    )]
    Untrusted { host: String, reason: String },
    #[error("the connection to {host} has broken: {reason}")]
    Broken { host: String, reason: String },
    #[error(
        "{host} denies access {} ({said}); check the name of the image, or log in: docker login {host}, or imagePullSecrets in a pod",
        tried(logins)
    )]
    Denied {
        host: String,
        said: String,
        /// The sources of the logins that were tried.
        logins: Vec<String>,
    },
    #[error("{host} does not have {what} ({said})")]
    NotFound { host: String, what: String, said: String },
    #[error("{host} limits the rate of pulls ({said}); {}log in, or use --registry-mirror", wait_advice(*retry_after))]
    TooManyRequests { host: String, said: String, retry_after: Option<Duration> },
    #[error("{host} answers {status} ({said})")]
    Status { host: String, status: StatusCode, said: String },
    /// The registry has broken the protocol, or has sent wrong bytes.
    #[error("{host} {fault}")]
    Protocol { host: String, fault: String },
    /// The image is as its registry says, and cannot run here.
    #[error("{0}")]
    Unusable(String),
    #[error("writing to {}: {source}", dir.display())]
    Store { dir: PathBuf, source: io::Error },
    /// The errors of the mirrors and of the registry, in this order.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; then "))]
    Everywhere(Vec<PullError>),
}

impl PullError {
    /// Whether no registry could say anything about the image, because all are away or busy.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Broken { .. } | Self::TooManyRequests { .. } | Self::NotAllowed { .. } => {
                true
            }
            Self::Status { status, .. } => status.is_server_error(),
            Self::Everywhere(errors) => errors.iter().all(Self::is_unavailable),
            Self::NoTls { .. }
            | Self::Untrusted { .. }
            | Self::Denied { .. }
            | Self::NotFound { .. }
            | Self::Protocol { .. }
            | Self::Unusable(_)
            | Self::Store { .. } => false,
        }
    }

    pub(crate) fn store(dir: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Store { dir: dir.to_owned(), source }
    }
}

fn tried(logins: &[String]) -> String {
    if logins.is_empty() { "without a login".to_owned() } else { format!("to the login from {}", logins.join(", ")) }
}

fn wait_advice(retry_after: Option<Duration>) -> String {
    retry_after.map(|pause| format!("wait {} s, ", pause.as_secs())).unwrap_or_default()
}

/// The beginning of a foreign text, on one line and without the control characters of terminals.
pub(crate) fn excerpt(text: &str) -> String {
    let words: Vec<&str> = text
        .split(|letter: char| letter.is_whitespace() || letter.is_control())
        .filter(|word| !word.is_empty())
        .collect();
    words.join(" ").chars().take(EXCERPT_CHARS_MAX).collect()
}
