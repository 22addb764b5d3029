//! Keeps the authority of the cluster in the state, and in the files of this server.

use super::Guard;
use crate::engine::forward::Forward;
use ::access::{Authority, owner_token, private_file};
use domain::Command;
use domain::access::{Access, Role};
use domain::id::ServerId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long one attempt to record the authority may take.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause after a failed attempt.
const PAUSE: Duration = Duration::from_millis(500);

impl Guard {
    /// Keeps the authority in the state, and in the file of this server, together with the news that the cluster was closed.
    pub(crate) async fn keep_authority(self, forward: Forward) {
        tokio::join!(self.clone().record_authority(forward), self.clone().note_closure(), self.keep_file());
        std::future::pending::<()>().await;
    }

    /// Gives the state the authority of this server's file, or a new one, if this server leads and the state has none.
    async fn record_authority(self, forward: Forward) {
        let core = &self.shared.core;
        let mut own = self.shared.own.clone();
        let has_one = |access: &Arc<Access>| !access.authorities.is_empty();
        let caller = Role::Server.key(&ServerId(self.shared.id).name());
        let (mut access, mut topology, mut states) = (core.access_changes(), core.topology(), core.states());
        // A channel that is closed ends with the process.
        let recorded = async { drop(access.wait_for(has_one).await) };
        let recording = async {
            // Until the cluster has its identity, a missing server may have an authority that the others have lost.
            let _ = states.wait_for(|state| !state.identity.as_str().is_empty()).await;
            drop(states);
            loop {
                let _ = topology.wait_for(|topology| topology.leader == Some(self.shared.id)).await;
                let own = match own.take().map_or_else(Authority::generate, Ok) {
                    Ok(authority) => &*own.insert(authority),
                    Err(error) => {
                        let error = &error as &dyn std::error::Error;
                        tracing::error!(error, "the cluster has no authority, because none can be made");
                        return std::future::pending().await;
                    }
                };
                let (fingerprint, pem) = (own.fingerprint().to_string().into(), own.to_pem().into());
                let command = Command::AddAuthority { fingerprint, pem };
                let (actor, caller) = (caller.clone(), caller.clone());
                let request = domain::Request { actor, caller, id: None, is_plain: false, expected: None, command };
                if let Err(error) = forward.change(Box::new(request), Instant::now() + PATIENCE).await {
                    tracing::warn!(reason = error.message(), "the cluster does not have its authority yet");
                }
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::select! {
            () = recorded => {}
            () = recording => {}
        }
    }

    /// Notes that the cluster was closed. When the server starts again, its state may lack the newest events at first, and it would be
    /// open until it has them.
    pub(super) async fn note_closure(self) {
        let mut changes = self.shared.core.access_changes();
        let is_closed = changes.wait_for(|access| access.is_required).await.is_ok();
        if is_closed
            && !self.shared.config.requires_tokens
            && let Err(error) = private_file::save(&self.shared.closed, "Callers of this server need a token.\n")
        {
            let error = &error as &dyn std::error::Error;
            tracing::error!(error, "this server may be open for a moment when it starts again");
        }
    }

    /// Writes the file anew whenever another authority signs.
    async fn keep_file(self) {
        let Some(path) = &self.shared.config.authority else { return };
        let mut changes = self.shared.core.access_changes();
        let mut written = self.shared.own.as_ref().map(|own| own.to_pem().to_owned()).unwrap_or_default();
        loop {
            changes.mark_unchanged();
            if let Some(newest) = self.authority().filter(|newest| newest.to_pem() != written) {
                let renewed = owner_token::renew(&path.with_file_name(owner_token::FILE), &newest);
                match private_file::save(path, newest.to_pem()).and(renewed) {
                    Ok(()) => newest.to_pem().clone_into(&mut written),
                    Err(error) => {
                        let error = &error as &dyn std::error::Error;
                        tracing::error!(error, "the new authority could not be written to its file");
                    }
                }
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}
