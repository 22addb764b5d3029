//! The network daemon: one process for each cluster. It stays in the network of the machine, and has sockets in the others, so it
//! can forward connections in both directions. Traffic between pods passes through it only while a fault names one of them.

mod inlet;
mod node_rules;
mod outlet;
mod packet;
mod shaper;
mod tap;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;

use container_runtime::processes::Identity;
use tokio::runtime::Runtime;

use crate::addresses::{Addresses, RESOLVERS, forms};
use crate::directory::{
    ANSWER_TIMEOUT, Directory, Forward, Holder, Plan, PodKey, PodRecord, Request, Response, USER_NAMESPACE,
};
use crate::faults::Fault;
use crate::namespace::Namespace;
use crate::netlink::{TABLE_LOCAL, TABLE_MAIN, Way, sockets};
use crate::refusal::Step;
use crate::wiring::{self, Role, Wire};
use crate::{relay, users};
use inlet::{Forwards, Inlet};
use node_rules::NodeRules;
use shaper::{FaultTable, Router};

const REQUEST_BYTES_MAX: u64 = 1_024;

/// The line of JSON that a daemon prints for its launcher: [`Daemon::lack_of_ids`], or why it cannot start.
pub type Started = Result<Option<String>, String>;

/// A daemon whose network is complete.
#[derive(Debug)]
pub struct Daemon {
    /// Why the user namespace that this daemon has made has only the user's own ids.
    pub lack_of_ids: Option<String>,
    directory: Arc<Directory>,
    requests: UnixListener,
    addresses: Addresses,
    user_namespace: File,
    core: Router,
    nodes: BTreeMap<u8, (Router, NodeRules)>,
    inlet: Inlet,
    faults: Vec<Fault>,
    pods: BTreeMap<PodKey, (PodRecord, Forwards)>,
    runtime: Runtime,
}

impl Daemon {
    /// Builds the network, with the namespaces that the launcher has kept. The process must have one thread. `port_on_machine`
    /// names the port that takes the place of one that this user may not bind.
    pub fn start(dir: &Path, port_on_machine: fn(u16) -> u16) -> io::Result<Self> {
        let directory = Arc::new(Directory::open(dir)?);
        let Plan { addresses, nodes, cuts_lookups } = directory.plan()?;
        let mut kept = directory.namespaces(Holder::Launcher)?;
        let lack_of_ids = match kept.get(&USER_NAMESPACE) {
            Some(namespace) => users::join(namespace).map(|()| None)?,
            None if users::is_privileged() => None,
            None => users::create()?,
        };
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let handle = runtime.handle().clone();
        let _inside = handle.enter();
        let core = wiring::create(Role::Router)?;
        wiring::name_router(&core, addresses.core())?;
        outlet::start(&core, addresses)?;
        let open = |node| {
            let namespace = kept.remove(&node).map_or_else(|| wiring::create(Role::Router), Namespace::of)?;
            let rules = NodeRules::start(&namespace, addresses, node, cuts_lookups)?;
            Ok((node, (Router::new(namespace, Some(node)), rules)))
        };
        let mut daemon = Self {
            lack_of_ids,
            requests: directory.listen()?,
            faults: directory.faults()?,
            directory,
            addresses,
            user_namespace: File::open(users::OWN)?,
            inlet: Inlet::start(&core, addresses, port_on_machine)?,
            core: Router::new(core, None),
            nodes: nodes.into_iter().map(open).collect::<io::Result<_>>()?,
            pods: BTreeMap::new(),
            runtime,
        };
        daemon.directory.pods()?.into_iter().try_for_each(|key| daemon.read_pod(key))?;
        daemon.redirect_host_ports().map_err(|error| Step::Translation.failed(error))?;
        // The faults come before the wires, so that no packet passes a partition.
        daemon.impose_faults()?;
        daemon.connect_nodes()?;
        let networks = daemon.nodes.iter().map(|(node, (router, _))| (*node, router.namespace.as_fd()));
        daemon.directory.hold(Holder::Daemon, networks.chain([(USER_NAMESPACE, daemon.user_namespace.as_fd())]))?;
        Ok(daemon)
    }

    fn connect_nodes(&self) -> io::Result<()> {
        let (addresses, core) = (self.addresses, &self.core.namespace);
        for (&number, (Router { namespace: node, .. }, _)) in &self.nodes {
            let (link, address) = (&format!("n{number}"), addresses.node(number));
            let ranges = forms(addresses.pods(number));
            // Without these, packets for a pod that does not exist would circle between node and core.
            ranges.into_iter().try_for_each(|range| node.netlink().add_route(TABLE_MAIN, range, Way::Unreachable))?;
            node.netlink().own(RESOLVERS)?;
            // A call that is not led to a pod ends in its own node.
            wiring::name_router(node, address)?;
            node.netlink().add_route(TABLE_LOCAL, addresses.services(), Way::Local { source: Some(address) })?;
            Wire { link, parent: (core, addresses.core()), child: (node, address) }.connect(addresses, Role::Router)?;
            for range in ranges {
                core.netlink().add_route(TABLE_MAIN, range, Way::Wire { link, via: address, source: None })?;
            }
        }
        forms(addresses.all())
            .into_iter()
            .try_for_each(|all| core.netlink().add_route(TABLE_MAIN, all, Way::Unreachable))
    }

    /// Answers requests until the process is killed.
    pub fn serve(mut self) -> ! {
        let handle = self.runtime.handle().clone();
        let _inside = handle.enter();
        loop {
            if let Err(error) = self.requests.accept().and_then(|(stream, _)| self.answer(&stream)) {
                tracing::warn!(%error, "answering a request");
                std::thread::sleep(relay::ERROR_PAUSE);
            }
        }
    }

    fn answer(&mut self, mut stream: &UnixStream) -> io::Result<()> {
        // An agent may be paused in the middle of its request. Others must still get their answers in time.
        stream.set_read_timeout(Some(ANSWER_TIMEOUT / 2))?;
        let mut request = Vec::new();
        stream.take(REQUEST_BYTES_MAX).read_to_end(&mut request)?;
        let answer: Response = self.execute(&serde_json::from_slice(&request)?).map_err(|error| error.to_string());
        stream.write_all(&serde_json::to_vec(&answer)?)
    }

    fn execute(&mut self, request: &Request) -> io::Result<Vec<Forward>> {
        match *request {
            Request::ListForwards(address) => {
                let pods = self.pods.values().filter(|(record, _)| record.address == address);
                return Ok(pods.flat_map(|(_, forwards)| forwards.list()).collect());
            }
            Request::Reset { ref pod, process, id } => return self.reset(pod, process, id).map(|()| Vec::new()),
            Request::Unplug(node) => return self.unplug(node).map(|()| Vec::new()),
            Request::ReadFaults => self.faults = self.directory.faults()?,
            Request::ReadPod(key) => self.read_pod(key).and_then(|()| self.redirect_host_ports())?,
        }
        self.impose_faults().map(|()| Vec::new())
    }

    fn unplug(&self, node: u8) -> io::Result<()> {
        let (router, _) = self.nodes.get(&node).ok_or_else(|| io::Error::other("there is no such node"))?;
        let mut own = self.pods.keys().filter(|(number, _)| *number == node);
        own.try_for_each(|(_, uid)| router.namespace.netlink().remove_link(&crate::node::link_of(*uid)))
    }

    fn reset(&self, pod: &str, process: Identity, id: u64) -> io::Result<()> {
        if self.pods.values().any(|(record, _)| record.name == pod && record.is_on_node) {
            return Err(io::Error::other("it shares the network of its node"));
        }
        let namespace = Namespace::find(Path::new(&format!("/proc/{}/ns/net", process.pid)))?;
        // Another process may have got its number meanwhile.
        let namespace =
            namespace.filter(|_| process.is_alive()).ok_or_else(|| io::Error::other("it has no network"))?;
        let prober = self.addresses.agent();
        let has_hit = namespace.within(|| sockets::reset_all(prober)).map_err(|error| {
            io::Error::other(format!("{error}; the kernel needs the option CONFIG_INET_DIAG_DESTROY"))
        })?;
        if has_hit {
            self.directory.note_hit(id)?;
        }
        Ok(())
    }

    fn read_pod(&mut self, key: PodKey) -> io::Result<()> {
        let record = self.directory.pod(key)?;
        let mut forwards = self.pods.remove(&key).map(|(_, forwards)| forwards).unwrap_or_default();
        if let Some(record) = record {
            forwards.update(&self.inlet, &record);
            self.pods.insert(key, (record, forwards));
        }
        Ok(())
    }

    fn redirect_host_ports(&mut self) -> io::Result<()> {
        let wanted = node_rules::host_ports(self.addresses, self.pods.iter().map(|(key, (record, _))| (key, record)));
        self.nodes.values_mut().try_for_each(|(_, rules)| rules.host_ports.set(wanted.clone()))
    }

    fn impose_faults(&mut self) -> io::Result<()> {
        let pods = self.pods.values().map(|(record, _)| record);
        let table = Arc::new(FaultTable::new(self.addresses, &self.faults, pods, &self.directory));
        let nodes: Vec<u8> = if self.faults.is_empty() { Vec::new() } else { self.nodes.keys().copied().collect() };
        for (router, rules) in self.nodes.values_mut() {
            router.impose(&table)?;
            rules.impose(&table, &nodes)?;
        }
        self.core.impose(&table)
    }
}
