//! The network of a node, as its agent uses it: makes the networks of pods, and finds them again after a restart.
//!
//! For UDP, a pod with `hostNetwork` should listen on 0.0.0.0, and be called at a service or at the address of the
//! node. It cannot listen on 0.0.0.0 at port 53, where the node has its DNS server.
//!
//! In a pod, `/sys/class/net` shows the devices of the machine; `ip address` shows those of the pod.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::addresses::{Addresses, private};
use crate::directory::{Directory, Holder, PodRecord, USER_NAMESPACE};
use crate::namespace::{Namespace, Worker, aside, enter};
use crate::netlink::LOOPBACK;
use crate::policies::Policies;
use crate::redirects::{self, Redirects};
use crate::refusal::Step;
use crate::users;
use crate::wiring::{self, Role, Wire};

/// How long the networks of ended pods are collected before they are released. While the kernel removes networks, no wire can
/// be laid, and it removes many about as quickly as one.
const REMOVAL_PAUSE: Duration = Duration::from_secs(1);

/// The network of a node. Its agent stays in that of the machine, and enters this one with single threads.
#[derive(Debug)]
pub struct NodeNetwork {
    pub addresses: Addresses,
    pub namespace: Namespace,
    /// Runs in a namespace beside the node, whose address no pod shares. So probes pass all faults.
    pub prober: Worker,
    number: u8,
    directory: Directory,
    /// Makes the namespace of the next pod in advance, which takes the kernel more than a millisecond.
    spare: Mutex<Option<JoinHandle<io::Result<Namespace>>>>,
    /// The networks of pods that have ended within the last [`REMOVAL_PAUSE`].
    ended: Arc<Mutex<Vec<PodNamespace>>>,
}

/// The network namespace of a pod. The kernel removes it and its wire when nothing refers to it any more.
#[derive(Clone, Debug)]
pub struct PodNamespace(pub Arc<File>);

impl PodNamespace {
    /// Runs a function in the namespace.
    pub fn within<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        aside(|| enter(&self.0).and_then(|()| work()))
    }
}

/// Joins the user namespace of a running cluster, from which the networks of its pods can be entered. The process must have one
/// thread.
pub fn join_user_namespace(dir: &Path) -> io::Result<()> {
    let held = held_namespaces(&Directory::open(dir)?)?;
    users::join(held.get(&USER_NAMESPACE).ok_or_else(|| io::Error::other("no running cluster has this network"))?)
}

fn held_namespaces(directory: &Directory) -> io::Result<BTreeMap<u8, File>> {
    let held = directory.namespaces(Holder::Launcher)?;
    if held.is_empty() { directory.namespaces(Holder::Daemon) } else { Ok(held) }
}

impl NodeNetwork {
    /// Joins the user namespace of the cluster, and opens the network of the node whose pods have the addresses from `pods` on.
    /// The process must have one thread.
    pub fn join(dir: &Path, pods: Ipv4Addr) -> io::Result<Self> {
        let directory = Directory::open(dir)?;
        let addresses = directory.plan()?.addresses;
        let missing = || io::Error::other(format!("no running cluster has a network for the pods of {pods}"));
        let number = addresses.node_of(pods).ok_or_else(missing)?;
        let mut held = held_namespaces(&directory)?;
        users::join(held.get(&USER_NAMESPACE).ok_or_else(missing)?)?;
        let namespace = Namespace::of(held.remove(&number).ok_or_else(missing)?)?;
        redirects::prepare_node(&namespace, addresses, number).map_err(|error| Step::Translation.failed(error))?;
        let beside = wiring::create(Role::Terminal)?;
        Wire { link: "agent", parent: (&namespace, addresses.node(number)), child: (&beside, addresses.agent()) }
            .connect(addresses, Role::Terminal)?;
        Ok(Self {
            addresses,
            prober: Worker::start(&beside)?,
            namespace,
            number,
            directory,
            spare: Mutex::default(),
            ended: Arc::default(),
        })
    }

    /// Makes the network of a pod. `on_made` gets its namespace before that is connected, which takes a millisecond or two.
    pub fn add_pod(&self, uid: u64, address: Ipv4Addr, on_made: impl FnOnce(Arc<File>)) -> io::Result<PodNamespace> {
        let create = || wiring::create(Role::Pod);
        let spare = || crate::lock(&self.spare);
        let prepared = spare().take();
        let pod = match prepared.map(JoinHandle::join) {
            Some(Ok(Ok(pod))) => pod,
            // The cause of a failure may have passed; if not, this returns it.
            Some(_) | None => create()?,
        };
        on_made(Arc::new(pod.as_fd().try_clone_to_owned()?.into()));
        self.connect(uid, &pod, address)?;
        if let empty @ None = &mut *spare() {
            *empty = Some(thread::Builder::new().name("spare-network".to_owned()).spawn(create)?);
        }
        Ok(PodNamespace(Arc::new(pod.into_file())))
    }

    /// Releases the network of a pod that has ended, together with those that end soon after it. Must be called in a runtime.
    pub fn release(&self, pod: PodNamespace) {
        let mut ended = crate::lock(&self.ended);
        ended.push(pod);
        if ended.len() == 1 {
            let ended = Arc::clone(&self.ended);
            tokio::spawn(async move {
                tokio::time::sleep(REMOVAL_PAUSE).await;
                crate::lock(&ended).clear();
            });
        }
    }

    /// Removes the wire of a pod now. Until its network is released, that would refuse connections.
    pub fn unplug(&self, uid: u64) -> io::Result<()> {
        self.namespace.netlink().remove_link(&link_of(uid))
    }

    /// The redirects for the services that the pods of this node call.
    pub fn services(&self) -> io::Result<Redirects> {
        Redirects::open(&self.namespace, "services")
    }

    /// The filters for the network policies of the pods of this node.
    pub fn policies(&self) -> io::Result<Policies> {
        Policies::open(&self.namespace, self.addresses, self.number)
    }

    /// The address of the node.
    pub const fn address(&self) -> Ipv4Addr {
        self.addresses.node(self.number)
    }

    /// Gives the node the address of a pod that runs in its network. The address is removed with the record of the pod.
    pub fn share_with_pod(&self, address: Ipv4Addr) -> io::Result<PodNamespace> {
        wiring::name_router(&self.namespace, address)?;
        Ok(PodNamespace(Arc::new(self.namespace.as_fd().try_clone_to_owned()?.into())))
    }

    /// Takes over the network of a running pod. It is connected again if the former network of the node was lost.
    pub fn adopt_pod(&self, uid: u64, address: Ipv4Addr, namespace: File) -> io::Result<PodNamespace> {
        if namespace.metadata()?.ino() == rustix::fs::fstat(self.namespace.as_fd())?.st_ino {
            return self.share_with_pod(address);
        }
        let pod = Namespace::of(namespace)?;
        if !self.namespace.netlink().has_link(&link_of(uid)) {
            self.connect(uid, &pod, address)?;
        }
        Ok(PodNamespace(Arc::new(pod.into_file())))
    }

    fn connect(&self, uid: u64, pod: &Namespace, address: Ipv4Addr) -> io::Result<()> {
        let parent = (&self.namespace, self.address());
        Wire { link: &link_of(uid), parent, child: (pod, address) }.connect(self.addresses, Role::Pod)
    }

    /// Gives the daemon the record of a pod, or removes it. Afterwards the faults of the pod apply, and its ports are forwarded.
    pub fn publish(&self, uid: u64, record: Option<&PodRecord>) -> io::Result<()> {
        if record.is_none()
            && let Some(PodRecord { address, is_on_node: true, .. }) = self.directory.pod((self.number, uid))?
        {
            [address, private(address)]
                .into_iter()
                .try_for_each(|form| self.namespace.netlink().remove_address(LOOPBACK, form))?;
        }
        self.directory.set_pod((self.number, uid), record)
    }

    /// The pods of this node that have a record.
    pub fn published(&self) -> io::Result<Vec<u64>> {
        Ok(self.directory.pods()?.into_iter().filter(|(node, _)| *node == self.number).map(|(_, uid)| uid).collect())
    }
}

/// The wire to a pod. The name of a device has at most 15 bytes.
pub(crate) fn link_of(uid: u64) -> String {
    format!("p{:x}", uid & (u64::MAX >> 8))
}
