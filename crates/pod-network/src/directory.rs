//! The directory by which the launcher, the agents and the daemon work together. The daemon keeps no state of its own: the others
//! write a file, and then ask it to read that file. So a new daemon continues where a killed one was.
//!
//! | file | written by | content |
//! |---|---|---|
//! | `plan` | the launcher | the addresses and the nodes |
//! | `faults` | the launcher | the active faults |
//! | `launcher`, `daemon` | that process | the descriptors with which it keeps namespaces open |
//! | `pods/NODE-UID` | the agent | name, address and ports of a pod |
//! | `hits/ID` | the launcher and the daemon | whether the fault with this number has had a [hit](crate::hits) |
//! | `socket` | the daemon | takes one request on each connection |

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown};
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use container_runtime::files::{self, read_json_if_whole, write_json_of_boot};
use container_runtime::processes::{self, Identity};
use serde::{Deserialize, Serialize};
use socket2::{Domain, SockAddr, Socket, Type};

use crate::addresses::Addresses;
use crate::faults::Fault;
use crate::listeners::Port;

/// How long the daemon may take to answer.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// In a table of namespaces by node, the key of the user namespace.
pub const USER_NAMESPACE: u8 = 0;

/// The network to build.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Plan {
    pub addresses: Addresses,
    pub nodes: Vec<u8>,
    /// Whether a pod that is cut off from everything gets no answers from the DNS server of its node either.
    #[serde(default)]
    pub cuts_lookups: bool,
}

/// A pod with a network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodRecord {
    /// `NAMESPACE/NAME`.
    pub name: String,
    pub address: Ipv4Addr,
    /// The ports that the machine should reach.
    pub ports: BTreeSet<Port>,
    /// Whether it runs in the network of its node, which then has its address.
    #[serde(default)]
    pub is_on_node: bool,
    /// Those of `ports` that are to be called at the address of the node. A program of the node that listens on all addresses answers
    /// datagrams from there.
    #[serde(default)]
    pub ports_of_node: BTreeSet<Port>,
    /// The ports of its node that lead to it, each with its own port.
    #[serde(default)]
    pub host_ports: Vec<(Port, u16)>,
}

/// How the machine reaches a port of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forward {
    pub port: Port,
    /// The port at the pod's address on the machine, or why there is none.
    pub on_machine: Result<u16, String>,
}

/// A process that keeps namespaces open.
#[derive(Clone, Copy, Debug)]
pub enum Holder {
    Launcher,
    Daemon,
}

#[derive(Debug, Serialize, Deserialize)]
struct Held {
    boot_id: String,
    process: Identity,
    descriptors: BTreeMap<u8, i32>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    ReadFaults,
    ReadPod(PodKey),
    ListForwards(Ipv4Addr),
    Unplug(u8),
    /// `id` is the number of the fault.
    Reset {
        pod: String,
        process: Identity,
        id: u64,
    },
}

/// The node and the uid of a pod.
pub(crate) type PodKey = (u8, u64);

/// Only [`Request::ListForwards`] is answered with forwards.
pub(crate) type Response = Result<Vec<Forward>, String>;

/// The open directory. It may be renamed meanwhile, and its path may be too long for the address of a socket.
#[derive(Debug)]
pub struct Directory(File);

impl Directory {
    /// Makes the directory, which only its owner can enter.
    pub fn create(path: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(path.join("pods"))?;
        Self::open(path)
    }

    pub fn open(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.0.as_raw_fd()).into()
    }

    pub fn set_plan(&self, plan: &Plan) -> io::Result<()> {
        write_json_of_boot(&self.path("plan"), plan)
    }

    /// The network that was set last.
    pub fn plan(&self) -> io::Result<Plan> {
        files::read_json(&self.path("plan"))?.ok_or_else(|| io::Error::other("the directory has no file `plan`"))
    }

    /// Replaces the faults. They are in force when this returns.
    pub fn set_faults(&self, faults: &[Fault]) -> io::Result<()> {
        write_json_of_boot(&self.path("faults"), &faults)?;
        self.notify(&Request::ReadFaults)
    }

    pub(crate) fn faults(&self) -> io::Result<Vec<Fault>> {
        Ok(files::read_json(&self.path("faults"))?.unwrap_or_default())
    }

    /// Replaces or removes the record of a pod.
    pub(crate) fn set_pod(&self, key: PodKey, record: Option<&PodRecord>) -> io::Result<()> {
        match record {
            Some(record) => write_json_of_boot(&self.pod_path(key), record)?,
            None => files::remove_file(&self.pod_path(key))?,
        }
        self.notify(&Request::ReadPod(key))
    }

    pub(crate) fn pod(&self, key: PodKey) -> io::Result<Option<PodRecord>> {
        read_json_if_whole(&self.pod_path(key))
    }

    fn pod_path(&self, (node, uid): PodKey) -> PathBuf {
        self.path(&format!("pods/{node}-{uid}"))
    }

    pub(crate) fn pods(&self) -> io::Result<Vec<PodKey>> {
        let key = |entry: &fs::DirEntry| {
            let name = entry.file_name();
            let (node, uid) = name.to_str()?.split_once('-')?;
            Some((node.parse().ok()?, uid.parse().ok()?))
        };
        let entries: Vec<_> = fs::read_dir(self.path("pods"))?.collect::<io::Result<_>>()?;
        Ok(entries.iter().filter_map(key).collect())
    }

    /// How the machine reaches the pod with this address.
    pub fn forwards(&self, pod: Ipv4Addr) -> io::Result<Vec<Forward>> {
        self.ask(&Request::ListForwards(pod))
    }

    /// Resets the connections of the pod `NAMESPACE/NAME`, in which this process runs. `id` is the number of the fault.
    pub fn reset(&self, pod: String, process: Identity, id: u64) -> io::Result<()> {
        self.ask(&Request::Reset { pod, process, id }).map(drop)
    }

    /// Removes the wires of all pods of a node. The sockets of killed processes would otherwise close their connections in order.
    pub fn unplug(&self, node: u8) -> io::Result<()> {
        self.ask(&Request::Unplug(node)).map(drop)
    }

    /// Records that this process keeps these namespaces open.
    pub fn hold<'a>(&self, holder: Holder, namespaces: impl Iterator<Item = (u8, BorrowedFd<'a>)>) -> io::Result<()> {
        let process = Identity::of_self().ok_or_else(|| io::Error::other("this process has no entry in /proc"))?;
        let descriptors = namespaces.map(|(key, file)| (key, file.as_raw_fd())).collect();
        let held = Held { boot_id: processes::boot_id()?, process, descriptors };
        write_json_of_boot(&self.holder_path(holder), &held)
    }

    /// The process, if it runs.
    pub fn process(&self, holder: Holder) -> io::Result<Option<Identity>> {
        Ok(self.held(holder)?.map(|held| held.process))
    }

    /// Opens the namespaces of a process; none if it has ended.
    pub fn namespaces(&self, holder: Holder) -> io::Result<BTreeMap<u8, File>> {
        let Some(Held { process, descriptors, .. }) = self.held(holder)? else { return Ok(BTreeMap::new()) };
        let open = |(key, number)| Ok((key, File::open(format!("/proc/{}/fd/{number}", process.pid))?));
        match descriptors.into_iter().map(open).collect::<io::Result<_>>() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
            // Another process may have got its number meanwhile.
            _ if !process.is_alive() => Ok(BTreeMap::new()),
            opened => opened,
        }
    }

    fn held(&self, holder: Holder) -> io::Result<Option<Held>> {
        let (held, boot_id) = (read_json_if_whole::<Held>(&self.holder_path(holder))?, processes::boot_id()?);
        Ok(held.filter(|held| held.boot_id == boot_id && held.process.is_alive()))
    }

    fn holder_path(&self, holder: Holder) -> PathBuf {
        self.path(match holder {
            Holder::Launcher => "launcher",
            Holder::Daemon => "daemon",
        })
    }

    pub(crate) fn listen(&self) -> io::Result<UnixListener> {
        files::remove_file(&self.path("socket"))?;
        UnixListener::bind(self.path("socket"))
    }

    /// It is no error if no daemon runs: the next one reads all files after it has begun to listen.
    fn notify(&self, request: &Request) -> io::Result<()> {
        use io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, NotFound, UnexpectedEof};
        match self.ask(request) {
            Err(error)
                if matches!(
                    error.kind(),
                    NotFound | ConnectionRefused | ConnectionReset | BrokenPipe | UnexpectedEof
                ) =>
            {
                Ok(())
            }
            answer => answer.map(drop),
        }
    }

    fn ask(&self, request: &Request) -> io::Result<Vec<Forward>> {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        // This limits the wait for the connection, too.
        socket.set_write_timeout(Some(ANSWER_TIMEOUT))?;
        socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        socket.connect(&SockAddr::unix(self.path("socket"))?)?;
        let mut stream = UnixStream::from(socket);
        stream.write_all(&serde_json::to_vec(request)?)?;
        stream.shutdown(Shutdown::Write)?;
        let mut answer = Vec::new();
        let silent =
            |error: io::Error| io::Error::new(error.kind(), format!("the network daemon does not answer: {error}"));
        stream.read_to_end(&mut answer).map_err(silent)?;
        serde_json::from_slice::<Response>(&answer)?.map_err(io::Error::other)
    }
}
