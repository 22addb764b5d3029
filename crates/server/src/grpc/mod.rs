//! The public gRPC services. Those for objects are adapters of the [registry](crate::registry). The rules are in the domain.

#[cfg(test)]
mod allocations;
mod backups;
mod changes;
mod cluster;
mod commit;
mod configs;
mod differences;
mod digests;
mod disruptions;
mod dynamic;
pub(crate) mod envelope;
mod exec;
pub(crate) mod health;
mod history;
mod library_errors;
mod logs;
mod members;
mod nodes;
mod objects;
mod pods;
mod port_forward;
mod requests;
#[allow(clippy::module_inception, reason = "the service is called Services")]
mod services;
mod stateful_sets;
mod storage;
mod stream;
#[cfg(test)]
mod tests;
mod tokens;

use crate::ServerConfig;
use crate::access::{Guard, caller};
use crate::agents::tunnels::Tunnels;
use crate::cluster::peers::Channels;
use crate::engine::forward::{Forward, deadline};
use crate::registry::{Context, Registry};
use ::access::Grant;
use api::ApiError;
use api::v1;
use digests::Digests;
use domain::id::{Name, Revision};
use domain::{Command, State};
use server_store::past::Past;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::service::Routes;

/// The version of this program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// How many bytes the messages of all `Commit` and `CommitMany` streams may have that are on their way. More are not read until
/// some are answered.
const COMMIT_BYTES_MAX: usize = 16 << 20;

/// The handles that all services use.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    config: Arc<ServerConfig>,
    forward: Forward,
    channels: Channels,
    tunnels: Tunnels,
    registry: Registry,
    digests: Digests,
    commit_room: Arc<Semaphore>,
}

impl Api {
    pub(crate) fn new(
        config: Arc<ServerConfig>,
        forward: Forward,
        channels: Channels,
        tunnels: Tunnels,
        past: Past,
    ) -> Self {
        let commit_room = Arc::new(Semaphore::new(COMMIT_BYTES_MAX));
        let registry = Registry::new(forward.clone(), tunnels.clone(), past, config.local_images.clone());
        Self { config, forward, channels, tunnels, registry, digests: Digests::default(), commit_room }
    }

    pub(crate) const fn registry(&self) -> &Registry {
        &self.registry
    }

    pub(crate) const fn tunnels(&self) -> &Tunnels {
        &self.tunnels
    }

    async fn read(&self, stale: bool, until: Instant) -> Result<Arc<State>, ApiError> {
        self.forward.read(stale, until).await
    }

    /// Uses a token that works once. Another request with the same id may repeat this.
    pub(crate) async fn use_token(
        &self,
        grant: &Grant,
        request_id: &str,
        caller: Name,
        until: Instant,
    ) -> Result<(), ApiError> {
        let command = Command::UseToken { token: grant.role.key(&grant.name), number: Revision(grant.number) };
        self.registry.submit(request_id, command, caller, until).await.map(drop)
    }
}

/// Adds all public services.
pub(crate) fn add_all(routes: Routes, api: &Api, guard: &Guard) -> Routes {
    let (api, guard) = (|| api.clone(), guard.clone());
    routes
        .add_service(v1::stateful_sets_server::StatefulSetsServer::new(stateful_sets::StatefulSets(api())))
        .add_service(v1::pods_server::PodsServer::new(pods::Pods(api())))
        .add_service(v1::storage_server::StorageServer::new(storage::Storage(api())))
        .add_service(v1::services_server::ServicesServer::new(services::Services(api())))
        .add_service(v1::disruptions_server::DisruptionsServer::new(disruptions::Disruptions(api())))
        .add_service(v1::configs_server::ConfigsServer::new(configs::Configs(api())))
        .add_service(v1::nodes_server::NodesServer::new(nodes::Nodes(api())))
        .add_service(v1::objects_server::ObjectsServer::new(dynamic::Objects(api())))
        .add_service(v1::cluster_server::ClusterServer::new(cluster::Cluster(api())))
        .add_service(v1::history_server::HistoryServer::new(history::History(api())))
        .add_service(v1::backups_server::BackupsServer::new(backups::Backups::new(api(), guard.clone())))
        .add_service(v1::tokens_server::TokensServer::new(tokens::Tokens::new(api(), guard)))
}

/// The caller of a request, as the guard has found it, and its deadline.
fn context<T>(request: &tonic::Request<T>) -> Context {
    Context { caller: caller(request), deadline: deadline(request) }
}
