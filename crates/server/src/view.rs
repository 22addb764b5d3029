//! A server that only shows one state of the past, so that programs read the past with the same calls as the present. It has no
//! files and no socket, and refuses changes.

use crate::access::Guard;
use crate::access::own_tokens::OwnTokens;
use crate::agents::tunnels::Tunnels;
use crate::cluster::addresses::Addresses;
use crate::cluster::peers::Channels;
use crate::engine::core::{Core, CoreMessage, CoreResponse, Latest};
use crate::engine::forward::Forward;
use crate::grpc::{self, Api};
use crate::{ServerConfig, ServerError};
use access::Caller;
use control_core::watch::Ring;
use domain::{AppliedBatch, State};
use futures_util::future::BoxFuture;
use server_store::past::Past;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::io::DuplexStream;
use tokio_stream::StreamExt as _;
use tonic::service::Routes;
use tonic::transport::Server;

/// Answers the calls of one connection. `batches` are those that led from `origin` to the state.
///
/// # Errors
/// If the connection fails.
pub fn show(
    origin: State,
    state: Arc<State>,
    batches: Vec<Arc<AppliedBatch>>,
    connection: DuplexStream,
) -> BoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let (core, mut waiting) = Core::new(Latest { state: Arc::clone(&state), ..Latest::default() }, Vec::new());
        *core.ring() = Ring::of(batches, state.revision, usize::MAX);
        let (api, guard) = detached(&core, origin);
        let answering = async {
            while let Some(message) = waiting.recv().await {
                // Every other message is dropped, and its call fails.
                if let CoreMessage::Read { reply, .. } = message {
                    // The caller may have given up.
                    let _ = reply.send(CoreResponse::State(Arc::clone(&state)));
                }
            }
        };
        let incoming = tokio_stream::once(Ok::<_, std::io::Error>(connection)).chain(tokio_stream::pending());
        let routes = grpc::add_all(Routes::default(), &api, &guard);
        // Only the process that made the connection can call.
        let server = Server::builder().layer(axum::Extension(Caller::Anybody { user: None }));
        tokio::select! {
            served = server.serve_with_incoming(routes, incoming) => served.map_err(ServerError::Transport),
            () = answering => Ok(()),
        }
    })
}

/// The services of a server that has a core, and no other servers. Its ring begins at `origin`.
pub(crate) fn detached(core: &Core, origin: State) -> (Api, Guard) {
    let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let config = Arc::new(ServerConfig::new(0, nowhere, "/".into(), BTreeMap::new(), core.state().cluster.as_str()));
    let guard = Guard::new(&config, None, core.clone());
    let channels = Channels::new(Addresses::new(&config), OwnTokens::new(0, core.clone(), guard.clone()));
    let forward = Forward::new(0, core.clone(), channels.clone());
    let tunnels = Tunnels::new(0, core.clone(), channels.clone(), 0);
    (Api::new(config, forward, channels, tunnels, Past::without_files(origin)), guard)
}
