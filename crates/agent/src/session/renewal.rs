//! When another authority signs the tokens of the cluster, the agent gets a new one over its connection. It keeps the former one
//! until that authority is removed.

use std::path::{Path, PathBuf};

use access::Channel;
use api::internal::RenewTokenRequest;
use api::internal::agents_client::AgentsClient;
use tonic::Status;

use crate::config::AgentConfig;
use crate::session::retry::Retry;
use crate::session::token_file;

/// Keeps the tokens of a node up to date.
#[derive(Clone, Debug)]
pub(crate) struct Renewal {
    node: String,
    /// The file with the token. `None` for a node that keeps none.
    path: Option<PathBuf>,
}

impl Renewal {
    pub(crate) fn of(config: &AgentConfig) -> Self {
        Self { node: config.node.clone(), path: config.token_file.clone() }
    }

    /// Returns when the node has other tokens: the agent then connects again, to show them.
    pub(crate) async fn run(self, channel: Channel) {
        let Some(path) = &self.path else { return std::future::pending().await };
        let mut retry = Retry::default();
        while let Err(status) = renew(path, &self.node, channel.clone()).await {
            // A connection that breaks ends the session, and the next one asks again.
            if std::error::Error::source(&status).is_some() {
                tracing::debug!(%status, "the token of the node is not renewed over this connection");
                return std::future::pending().await;
            }
            retry.after("the token of the node is not renewed yet", status.message()).await;
        }
        tracing::info!(path = %path.display(), "the node has a new token");
    }
}

/// The server answers only when the node should have other tokens.
async fn renew(path: &Path, node: &str, channel: Channel) -> Result<(), Status> {
    let failed = |error| Status::internal(format!("{}: {error}", path.display()));
    let held = token_file::load_all(path).map_err(failed)?;
    let mut signers = held.iter().map(|(signer, _)| signer.clone());
    let (fingerprint, former) = (signers.next().unwrap_or_default(), signers.collect());
    let request = RenewTokenRequest { node: node.to_owned(), fingerprint, former };
    let reply = AgentsClient::new(channel).renew_token(request).await?.into_inner();
    let kept = held.into_iter().filter(|(signer, _)| reply.former.contains(signer)).map(|(_, token)| token);
    token_file::save(path, &reply.token, &kept.collect::<Vec<_>>()).map_err(failed)
}
