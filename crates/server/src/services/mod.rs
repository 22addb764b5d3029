//! The public services. Each request is converted, passed on, and answered from the state. The rules are in the domain.

mod backups;
mod change;
mod cluster;
mod commit;
mod configs;
mod digests;
mod disruptions;
mod exec;
mod history;
mod logs;
mod members;
mod nodes;
mod pods;
mod port_forward;
mod selector;
#[allow(clippy::module_inception, reason = "the service is called Services")]
mod services;
mod stateful_sets;
mod storage;
mod stream;
mod tokens;
mod watch;

use crate::ServerConfig;
use crate::access::Guard;
use crate::forward::Forward;
use crate::peers::Channels;
use crate::tunnels::Tunnels;
use crate::watchers::Watchers;
use ::access::Grant;
use api::ApiError;
use api::v1;
use change::{Change, Done};
use digests::Digests;
use domain::id::{Key, Name, Revision};
use domain::{Command, State};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::service::Routes;

pub use stateful_sets::rollout_of;

/// The version of this program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// How many bytes the messages of all `Commit` and `CommitMany` streams may have that are on their way. More are not read until
/// some are answered.
const COMMIT_BYTES_MAX: usize = 64 << 20;

/// The handles that all services use.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    config: Arc<ServerConfig>,
    forward: Forward,
    channels: Channels,
    tunnels: Tunnels,
    watchers: Watchers,
    digests: Digests,
    commit_room: Arc<Semaphore>,
}

impl Api {
    pub(crate) fn new(
        config: Arc<ServerConfig>,
        forward: Forward,
        channels: Channels,
        tunnels: Tunnels,
        watchers: Watchers,
    ) -> Self {
        let commit_room = Arc::new(Semaphore::new(COMMIT_BYTES_MAX));
        Self { config, forward, channels, tunnels, watchers, digests: Digests::default(), commit_room }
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
        let (token, number) = (grant.role.key(&grant.name), Revision(grant.number));
        let change = Change::new(request_id, None, Command::UseToken { token, number });
        self.carry_out(change, caller, until).await.map(drop)
    }

    /// The future of a call is kept small, because thousands of calls wait at the same time.
    fn carry_out(
        &self,
        change: Result<Change, ApiError>,
        caller: Name,
        until: Instant,
    ) -> impl Future<Output = Result<Done, ApiError>> + use<'_> {
        let change = change.map(|change| Box::new(change.called_by(caller)));
        async move { change?.carry_out(&self.forward, until).await }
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
        .add_service(v1::cluster_server::ClusterServer::new(cluster::Cluster(api())))
        .add_service(v1::history_server::HistoryServer::new(history::History(api())))
        .add_service(v1::backups_server::BackupsServer::new(backups::Backups::new(api(), guard.clone())))
        .add_service(v1::tokens_server::TokensServer::new(tokens::Tokens::new(api(), guard)))
}

fn name_of(name: &str) -> Result<&str, ApiError> {
    if name.is_empty() { Err(ApiError::invalid("name", "must be given")) } else { Ok(name) }
}

fn key_of(namespace: &str, name: &str) -> Result<Key, ApiError> {
    let namespace = if namespace.is_empty() { api::convert::DEFAULT_NAMESPACE } else { namespace };
    Ok(Key::new(namespace, name_of(name)?))
}

/// The key of the object in an apply request, which has been checked before.
fn key_of_object(metadata: Option<&v1::ObjectMeta>) -> Result<Key, ApiError> {
    let metadata = metadata.ok_or_else(|| ApiError::invalid("object.metadata", "must be given"))?;
    key_of(&metadata.namespace, &metadata.name)
}

/// The answer to a deletion.
fn delete_reply(done: &Done, is_gone: bool) -> v1::DeleteReply {
    v1::DeleteReply { revision: done.revision.0, gone: is_gone }
}
