//! Keeps a server and its cluster informed of each other: the state gets the address and the name of the server, its directory
//! the identity of the cluster, and agents the addresses of all servers.

use crate::cluster::addresses::Addresses;
use crate::engine::core::Core;
use crate::engine::forward::Forward;
use crate::{ServerConfig, ServerError};
use access::private_file;
use api::internal::ServersFrame;
use domain::Command;
use domain::access::Role;
use domain::id::ServerId;
use std::time::Duration;
use tokio::time::Instant;
use tokio_stream::wrappers::WatchStream;
use tokio_stream::{Stream, StreamExt as _};

/// The file with the identity of the cluster. After a restart, the state may lack it until there is a leader.
const IDENTITY: &str = "identity";
/// The timeout of one attempt to change the record of this server.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause after a failed attempt.
const PAUSE: Duration = Duration::from_millis(500);

/// Reads the identity of the cluster from the directory, if it is there.
pub(crate) fn load_identity(config: &ServerConfig, addresses: &Addresses) -> Result<(), ServerError> {
    let path = config.data_dir.join(IDENTITY);
    let saved = private_file::load(&path).map_err(|source| ServerError::Directory { path, source })?;
    addresses.identity().send_replace(saved.unwrap_or_default().trim().to_owned());
    Ok(())
}

/// Runs as long as the server does.
pub(crate) async fn keep(config: &ServerConfig, addresses: Addresses, forward: Forward) {
    let once = async {
        // Names need the same event level as the identity.
        save_identity(config, &addresses, forward.core()).await;
        warn_of_unused_peers(config, forward.core()).await;
        record_name(config, &forward).await;
    };
    tokio::join!(record_address(config, &forward), record_moved_peers(config, &addresses, &forward), once);
}

/// The servers of the cluster for an agent: at once, and after each change.
pub(crate) fn frames(core: &Core, addresses: Addresses) -> impl Stream<Item = ServersFrame> + use<> {
    let (core, topology) = (core.clone(), core.topology());
    let identities = WatchStream::from_changes(addresses.identity().subscribe()).map(drop);
    WatchStream::new(core.topology()).map(drop).merge(identities).map(move |()| {
        let (status, servers) = (core.status(), topology.borrow().servers.clone());
        let (id, identity) = (addresses.own_id(), addresses.identity().borrow().clone());
        ServersFrame { id, identity, servers, is_leader: status.leader == Some(id), term: status.term }
    })
}

/// Waits until the state has an identity, and saves it.
async fn save_identity(config: &ServerConfig, addresses: &Addresses, core: &Core) {
    let mut states = core.states();
    let identified = states.wait_for(|state| !state.identity.as_str().is_empty()).await;
    let Ok(identity) = identified.map(|state| state.identity.to_string()) else { return };
    if addresses.identity().send_replace(identity.clone()) != identity
        && let Err(error) = private_file::save(&config.data_dir.join(IDENTITY), &format!("{identity}\n"))
    {
        tracing::error!(%error, "the identity of the cluster could not be written to its file");
    }
}

/// Waits for a leader, and names the servers in the options that never were members.
async fn warn_of_unused_peers(config: &ServerConfig, core: &Core) {
    if core.topology().wait_for(|topology| topology.leader.is_some()).await.is_err() {
        return;
    }
    let last = core.state().last_server.0.max(config.id);
    for peer in config.peers.keys().filter(|peer| last < **peer) {
        tracing::warn!(peer, "--peer names a server that is no member: it adds none, and a new server needs --join");
    }
}

/// Records the address of this server whenever the state has a different one.
async fn record_address(config: &ServerConfig, forward: &Forward) {
    let (server, address) = (ServerId(config.id), config.own_address());
    let mut topology = forward.core().topology();
    loop {
        let is_wrong = {
            let seen = topology.borrow_and_update();
            seen.leader.is_some() && seen.servers.get(&config.id).is_some_and(|named| *named != address)
        };
        if is_wrong
            && !record(server, Command::AddressServer { server, address: address.as_str().into() }, forward).await
        {
            continue;
        }
        if topology.changed().await.is_err() {
            return;
        }
    }
}

/// Records the addresses of peers that cannot do it themselves. If a peer and the leader have both moved, each knows only the
/// former address of the other.
async fn record_moved_peers(config: &ServerConfig, addresses: &Addresses, forward: &Forward) {
    let mut topology = forward.core().topology();
    loop {
        let has_leader = topology.borrow_and_update().leader.is_some();
        if let Some(moved) = addresses.moved().filter(|_| has_leader) {
            // Most peers record it themselves meanwhile.
            tokio::time::sleep(PAUSE).await;
            if addresses.moved().as_ref() == Some(&moved) {
                let command = Command::AddressServer { server: ServerId(moved.0), address: moved.1.as_str().into() };
                record(ServerId(config.id), command, forward).await;
            }
            continue;
        }
        tokio::select! {
            () = addresses.next_announcement() => {}
            changed = topology.changed() => if changed.is_err() { return },
        }
    }
}

/// Records the name of this server. Without one, it keeps its former name.
async fn record_name(config: &ServerConfig, forward: &Forward) {
    let (server, Some(name)) = (ServerId(config.id), &config.name) else { return };
    let mut topology = forward.core().topology();
    while topology.wait_for(|topology| topology.leader.is_some()).await.is_ok() {
        if record(server, Command::NameServer { server, name: name.as_str().into() }, forward).await {
            return;
        }
    }
}

/// Makes one attempt, and pauses after a failure. Returns whether the change is done.
async fn record(server: ServerId, command: Command, forward: &Forward) -> bool {
    let actor = Role::Server.key(&server.name());
    let request =
        Box::new(domain::Request { caller: actor.clone(), actor, id: None, is_plain: false, expected: None, command });
    let Err(status) = forward.change(request, Instant::now() + PATIENCE).await else { return true };
    tracing::warn!(reason = status.message(), "the cluster has not recorded the address or the name of a server yet");
    tokio::time::sleep(PAUSE).await;
    false
}
