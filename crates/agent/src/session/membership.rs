//! The cluster and the node to which the directory of an agent belongs, and the servers of that cluster. They are saved at the
//! first registration, before any pod starts. From then on the agent obeys no other cluster, whose assignment would end its pods.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use access::Channel;
use agent_core::Ledger;
use api::cluster::Detail;
use api::internal::agents_client::AgentsClient;
use api::internal::{ServersFrame, ServersRequest};
use container_runtime::files;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tonic::{Request, Status, Streaming};

use crate::config::{AgentConfig, AgentError};
use crate::session::server_addresses::{ByNumber, ServerAddresses};

/// The name of the file in the data directory.
const FILE: &str = "membership.json";

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Saved {
    node: String,
    /// The value of `--cluster-id`, which is part of the marks of the pods.
    cluster: String,
    /// Empty while the cluster has none.
    identity: String,
    servers: ByNumber,
}

impl Saved {
    /// Reads the file, and completes the configuration with it.
    pub(crate) fn load(config: &mut AgentConfig) -> Result<Self, AgentError> {
        let path = config.data_dir.join(FILE);
        let saved: Option<Self> = files::read_json(&path).map_err(|source| AgentError::Directory { path, source })?;
        let saved = saved.unwrap_or_default();
        if config.cluster.is_empty() {
            config.cluster.clone_from(&saved.cluster);
        } else if !saved.cluster.is_empty() && saved.cluster != config.cluster {
            let (path, given) = (config.data_dir.clone(), config.cluster.clone());
            return Err(AgentError::OtherCluster { path, owner: saved.cluster, given });
        }
        config.known_servers.clone_from(&saved.servers);
        Ok(saved)
    }

    /// The ledger with which the directory goes on, if the node has another name now. Incarnations count for each name.
    pub(crate) fn after_renaming(&self, config: &AgentConfig, ledger: &Ledger) -> Result<Option<Ledger>, AgentError> {
        if self.node.is_empty() || self.node == config.node {
            return Ok(None);
        }
        // The assignment may still list a pod that has ended.
        if ledger.pods.values().any(|pod| pod.stop_within_ms.is_none()) {
            return Err(AgentError::OtherNode { path: config.data_dir.clone(), owner: self.node.clone() });
        }
        Ok(Some(Ledger { incarnation: domain::id::Incarnation::default(), ..ledger.clone() }))
    }
}

/// A shared handle.
#[derive(Clone, Debug)]
pub(crate) struct Membership(Arc<Mutex<Known>>);

#[derive(Debug)]
struct Known {
    /// `None` on a simulated node.
    path: Option<PathBuf>,
    saved: Saved,
    node: String,
    cluster: String,
    addresses: ServerAddresses,
    /// The identity that the present server has sent,
    offered: String,
    /// and whether that server has registered the agent.
    is_registered: watch::Sender<bool>,
    /// The address of the present attempt.
    address: String,
    /// The server that has registered the agent, or else all.
    for_pods: watch::Sender<Vec<String>>,
}

impl Membership {
    /// `saved` is `None` for a node without a directory.
    pub(crate) fn new(config: &AgentConfig, saved: Option<Saved>) -> Self {
        Self(Arc::new(Mutex::new(Known {
            path: saved.is_some().then(|| config.data_dir.join(FILE)),
            saved: saved.unwrap_or_default(),
            node: config.node.clone(),
            cluster: config.cluster.clone(),
            addresses: config.server_addresses(),
            offered: String::new(),
            is_registered: watch::Sender::new(false),
            address: String::new(),
            for_pods: watch::Sender::new(config.server_addresses().current().into_values().collect()),
        })))
    }

    /// The addresses to choose from.
    pub(crate) fn servers(&self) -> ByNumber {
        self.lock().addresses.current()
    }

    /// The addresses that pods should call. They change with each session.
    pub(crate) fn servers_for_pods(&self) -> watch::Receiver<Vec<String>> {
        self.lock().for_pods.subscribe()
    }

    /// Begins an attempt to reach the leader at an address.
    pub(crate) fn begin_attempt(&self, address: &str) {
        let mut known = self.lock();
        known.addresses.note_call(address);
        (known.offered, known.address) = (String::new(), address.to_owned());
        known.is_registered.send_replace(false);
        known.for_pods.send_replace(known.addresses.current().into_values().collect());
    }

    /// A call that servers of other clusters refuse.
    pub(crate) fn call<T>(&self, message: T) -> Request<T> {
        let known = self.lock();
        Detail::Identity.add(&known.saved.identity, api::cluster::call(&known.cluster, message))
    }

    /// The call that asks a server for its cluster and its members.
    pub(crate) fn servers_request(&self) -> Request<ServersRequest> {
        api::cluster::call(&self.lock().cluster, ServersRequest {})
    }

    /// Refuses a server whose cluster has another identity than that of this node.
    pub(crate) fn check(&self, identity: &str, address: &str) -> Result<(), Status> {
        self.lock().check(identity, address)
    }

    /// Asks a server for its cluster and its members, and refuses it if the cluster is another one. The returned future
    /// receives later changes, and ends only with an error.
    pub(crate) async fn ask<'a>(
        &'a self,
        channel: Channel,
        address: &'a str,
    ) -> Result<impl Future<Output = Status> + 'a, Status> {
        let mut frames = AgentsClient::new(channel).servers(self.servers_request()).await?.into_inner();
        self.receive(&mut frames, address).await?;
        Ok(async move {
            loop {
                if let Err(status) = self.receive(&mut frames, address).await {
                    return status;
                }
            }
        })
    }

    /// Saves the cluster of the present server, which has registered the agent.
    pub(crate) fn note_registration(&self) {
        let (path, now) = {
            let mut known = self.lock();
            let now = known.note_registration();
            (known.path.clone().filter(|_| now != known.saved), now)
        };
        // The lookout needs the lock, and must not wait for the disk.
        match path.map_or(Ok(()), |path| files::write_json(&path, &now)) {
            Ok(()) => self.lock().saved = now,
            // Pods go on without the file, and the next registration tries again.
            Err(error) => tracing::error!(%error, "the agent cannot save the identity and the servers of its cluster"),
        }
    }

    /// Waits until a server has registered the agent.
    pub(crate) async fn wait_for_registration(&self) {
        let mut is_registered = self.lock().is_registered.subscribe();
        is_registered.wait_for(|is_registered| *is_registered).await.expect("invariant: this handle keeps the sender");
    }

    async fn receive(&self, frames: &mut Streaming<ServersFrame>, address: &str) -> Result<(), Status> {
        let frame = frames.message().await?.ok_or_else(|| Status::unavailable("the server is stopping"))?;
        let mut known = self.lock();
        known.check(&frame.identity, address)?;
        known.offered = frame.identity;
        known.addresses.note_answer(address, frame.id, frame.servers);
        let is_registered = *known.is_registered.borrow();
        drop(known);
        if is_registered {
            self.note_registration();
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    fn check(&self, identity: &str, address: &str) -> Result<(), Status> {
        let own = &self.saved.identity;
        if own.is_empty() || own == identity {
            return Ok(());
        }
        let other = match identity {
            "" => "is new, or belongs to another cluster (identity: none)".to_owned(),
            _ => format!("belongs to another cluster (identity: {identity})"),
        };
        Err(Status::permission_denied(format!(
            "the server at {address} {other}, and this node to the one with the identity {own}: check the addresses. To move \
             the node to that cluster, start its agent with an empty data directory"
        )))
    }

    /// Returns the content that the file should have.
    fn note_registration(&mut self) -> Saved {
        self.is_registered.send_replace(true);
        self.for_pods.send_replace(vec![self.address.clone()]);
        self.addresses.note_registration();
        Saved {
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            identity: self.offered.clone(),
            servers: self.addresses.members.clone(),
        }
    }
}
