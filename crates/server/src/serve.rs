//! Starts the parts of a server, runs them, and stops them in order.

use crate::access::own_tokens::OwnTokens;
use crate::access::{Guard, own_authority};
use crate::agents::AgentService;
use crate::agents::names;
use crate::agents::tunnels::{TUNNELS_MAX, Tunnels};
use crate::cluster::addresses::Addresses;
use crate::cluster::bootstrap::group;
use crate::cluster::bootstrap::member_id;
use crate::cluster::bootstrap::member_id::Start;
use crate::cluster::joining::JoiningService;
use crate::cluster::membership;
use crate::cluster::peers;
use crate::cluster::peers::{Channels, PeerService};
use crate::engine::Opened;
use crate::engine::core::{Core, CoreMessage, Latest};
use crate::engine::forward::Forward;
use crate::engine::queues::Inbox;
use crate::engine::thread::CoreThread;
use crate::grpc::envelope::Enveloped;
use crate::grpc::{self, Api};
use crate::kube::Kube;
use crate::monitor::{Counted, Monitor};
use crate::net::connections::{ACCEPTED_MAX, Connections, OpenFiles};
use crate::net::http;
use crate::net::http::Guarded;
use crate::net::protocols;
use crate::net::room::Limited;
use crate::net::transport;
use crate::net::transport::Certificates;
use crate::{ServerConfig, ServerError, agents};
use api::internal::agents_server::AgentsServer;
use api::internal::joining_server::JoiningServer;
use api::internal::peer_server::PeerServer;
use api::internal::relay_server::RelayServer;
use domain::{AppliedBatch, Names};
use futures_util::future::LocalBoxFuture;
use monitoring::listen;
use server_store::DataDir;
use server_store::past::Past;
use std::future::Future;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tonic::body::Body;
use tonic::service::Routes;
use tower::ServiceExt as _;

/// Runs a server until `shutdown` is ready or the disk fails. Connections that are open then end with the runtime: the
/// process should exit.
///
/// # Errors
/// If the server cannot start or continue; [`ServerError::exit_code`] is the exit status for the process.
pub async fn serve(config: ServerConfig, shutdown: impl Future<Output = ()>) -> Result<(), ServerError> {
    serve_boxed(config, Box::pin(shutdown)).await
}

fn serve_boxed(
    config: ServerConfig,
    mut shutdown: LocalBoxFuture<'_, ()>,
) -> LocalBoxFuture<'_, Result<(), ServerError>> {
    Box::pin(async move {
        config.check()?;
        let (config, start) = tokio::select! {
            () = &mut shutdown => return Ok(()),
            resolved = member_id::resolve_identity(config) => resolved?,
        };
        let authority = own_authority(&config.access)?;
        let config = Arc::new(config);
        let (opened, batches) = match start {
            Start::AsMember => {
                let (opened, batches) = open(&config, 0).await?;
                (Some(opened), batches)
            }
            Start::AsFounder => (None, Vec::new()),
        };
        let listener =
            listen(config.listen).await.map_err(|source| ServerError::Listen { address: config.listen, source })?;

        let latest = opened.as_ref().map_or_else(Latest::default, Opened::latest);
        let (core, waiting) = Core::new(latest, batches);
        let guard = Guard::new(&config, authority, core.clone());
        let tokens = OwnTokens::new(config.id, core.clone(), guard.clone());
        let channels = Channels::new(Addresses::new(&config), tokens);
        membership::load_identity(&config, channels.addresses())?;
        let thread = CoreThread::start().await?;
        let running =
            run_core(Arc::clone(&config), opened, channels.clone(), core.clone(), thread.runtime().clone(), waiting);
        let mut core_end = tokio::spawn(running);

        tracing::info!(id = config.id, listen = %config.listen, "serving");
        guard.announce();
        let outcome = tokio::select! {
            () = shutdown => Ok(()),
            outcome = answer(&config, &core, thread.runtime(), &guard, channels, listener) => outcome,
            ended = &mut core_end => {
                return ended.map_or(Err(ServerError::CoreStopped), |outcome| outcome.and(Err(ServerError::CoreStopped)));
            }
        };
        // If the core has already ended, there is nothing to stop.
        let _ = core.send_message(CoreMessage::Stop).await;
        let ended = core_end.await.unwrap_or(Err(ServerError::CoreStopped));
        outcome.and(ended)
    })
}

/// Recovers the data of the server, as [`Opened::open`] does.
async fn open(config: &Arc<ServerConfig>, first_term: u64) -> Result<(Opened, Vec<Arc<AppliedBatch>>), ServerError> {
    let config = Arc::clone(config);
    let opened = tokio::task::spawn_blocking(move || Opened::open(&config, first_term)).await;
    opened.map_err(|_| ServerError::CoreStopped)?
}

/// Runs the core until it is stopped or fails. A founder without data has no core before the other founders have answered.
async fn run_core(
    config: Arc<ServerConfig>,
    opened: Option<Opened>,
    channels: Channels,
    core: Core,
    core_runtime: Handle,
    mut messages: Inbox,
) -> Result<(), ServerError> {
    let mut early = None;
    let opened = match opened {
        Some(opened) => opened,
        None => match group::wait(&config, &channels, &mut messages, &mut early).await? {
            // A new group has no earlier batches.
            Some(first_term) => open(&config, first_term).await?.0,
            None => return Ok(()),
        },
    };
    let mut engine = opened.into_engine(&config, &channels, core, messages)?;
    engine.begin_with(early);
    let outcome = core_runtime.spawn(engine.run()).await.map_err(|_| ServerError::CoreStopped)?;
    outcome.inspect_err(|error| tracing::error!(error = error as &dyn std::error::Error, "the server cannot go on"))
}

/// Serves clients, agents, peers and monitoring on one port.
async fn answer(
    config: &Arc<ServerConfig>,
    core: &Core,
    core_runtime: &Handle,
    guard: &Guard,
    channels: Channels,
    listener: TcpListener,
) -> Result<(), ServerError> {
    // The core answers once it has applied the committed entries of its journal. Until then the published state is that of
    // the snapshot, which lacks later objects and accepts tokens that were revoked later.
    if core.read(true).await.is_err() {
        // The core has ended, and the caller reports why.
        return Ok(());
    }
    let addresses = channels.addresses().clone();
    let forward = Forward::new(config.id, core.clone(), channels.clone());
    let names = names::keep(core);
    let answering = answer_names(config, core, names.clone()).await?;
    let naming = membership::keep(config, addresses.clone(), forward.clone());
    let keeping_authority = guard.clone().keep_authority(forward.clone());
    let catching_up = guard.catch_up_at_start(forward.clone());
    let files = OpenFiles::of_process(TUNNELS_MAX);
    let mut tunnels = Tunnels::new(config.id, core.clone(), channels.clone(), files.tunnels);
    tunnels.is_confined = config.is_confined;
    let peer = PeerServer::new(PeerService::new(
        addresses.clone(),
        forward.clone(),
        tunnels.clone(),
        guard.connected().clone(),
        core_runtime.clone(),
    ))
    .max_decoding_message_size(peers::MESSAGE_BYTES_MAX);
    let agents = AgentService::new(&channels, core.clone(), guard.clone(), tunnels.clone(), names);
    let relay = RelayServer::new(agents.clone()).max_decoding_message_size(agents::MESSAGE_BYTES_MAX);
    let agents = AgentsServer::new(agents).max_decoding_message_size(agents::MESSAGE_BYTES_MAX);
    let monitor = Monitor::new(config, core.clone(), channels.clone());
    let past = Past::in_directory(DataDir(&config.data_dir));
    let api = Api::new(Arc::clone(config), forward.clone(), channels, tunnels, past);
    let kube = Kube::new(api.registry().clone(), guard.clone(), api.tunnels().clone());
    let handing_out = api.registry().clone().run();
    let joining = JoiningServer::new(JoiningService::new(api.clone(), guard.clone()));
    let health = grpc::health::service(core.clone());
    let routes = Routes::new(health).add_service(peer).add_service(agents).add_service(relay).add_service(joining);
    let reflection = "the descriptors that this program was built from";
    let routes = grpc::add_all(routes, &api, guard)
        .add_service(reflection_builder().build_v1().expect(reflection))
        .add_service(reflection_builder().build_v1alpha().expect(reflection));
    let routes = Guarded::new(http::with_monitoring(routes, &monitor).prepare(), guard.clone(), forward);
    let routes = Enveloped::new(routes, core.clone(), config.cluster_id.clone());
    let (accepted, incoming) = mpsc::channel(ACCEPTED_MAX);
    let authorities = guard.clone();
    let certificates = Certificates::new(transport::names_of(config), move || authorities.authorities());
    let accepting =
        Connections::new(files.connections, guard.asks_for_users(), certificates).accept(listener, accepted);
    let routes = Counted::new(routes, Arc::clone(&monitor)).map_response(|response| response.map(Body::new));
    tokio::select! {
        () = protocols::serve(incoming, kube.route(Limited::new(routes))) => Ok(()),
        () = accepting => Ok(()),
        () = answering => Ok(()),
        () = naming => Ok(()),
        () = keeping_authority => Ok(()),
        () = catching_up => Ok(()),
        () = handing_out => Ok(()),
        () = monitor.run() => Ok(()),
    }
}

/// Starts the DNS server, if it is configured. The returned future answers queries as long as it is polled.
async fn answer_names(
    config: &ServerConfig,
    core: &Core,
    names: watch::Receiver<Names>,
) -> Result<impl Future<Output = ()> + use<>, ServerError> {
    let listener = dns::Listener::open(&config.dns)?;
    let counters = Arc::clone(core.metrics().dns());
    Ok(async move {
        match listener {
            Some(listener) => {
                let upstreams = dns::Upstreams::of_host(listener.address().ip());
                listener.serve(names, upstreams, counters).await;
            }
            None => std::future::pending().await,
        }
    })
}

/// Describes the public services and the health service to gRPC clients.
fn reflection_builder() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(api::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}
