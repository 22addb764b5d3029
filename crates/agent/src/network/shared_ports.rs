//! Ports that two pods want, on a node whose pods share a network. A program that listens on all addresses takes its port from
//! all other pods, and would answer their probes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use container_runtime::container_dir::{RunFile, ShimFile, log_path};
use container_runtime::marks::{self, CONTAINER_DIR_VARIABLE};
use container_runtime::processes;
use pod_network::listeners::{Listener, Listeners, Protocol};

use crate::layout;

/// How much of the end of a log is searched for the error of a port that is taken.
const LOG_BYTES: u64 = 4 << 10;
/// How many parents of a process are asked for its container.
const ANCESTORS_MAX: usize = 64;

/// A sentence for users, if a connection to this port of a pod would reach a program outside of that pod.
pub(crate) fn answered_by_other(pod_dir: &Path, address: IpAddr, port: u16) -> Option<String> {
    let on_port: Vec<Listener> = listeners().into_iter().filter(|found| found.port.number == port).collect();
    // The kernel prefers a socket with the very address.
    if on_port.iter().any(|found| found.address == address) {
        return None;
    }
    let on_all: Vec<Listener> = on_port.into_iter().filter(|found| found.address.is_unspecified()).collect();
    let first = on_all.first()?;
    let last_attempt =
        |name: &String| Some(layout::attempt_dir(pod_dir, name, *layout::attempts(pod_dir, name).last()?));
    let shims: Vec<ShimFile> = layout::containers(pod_dir)
        .iter()
        .filter_map(|name| ShimFile::read(&last_attempt(name)?).ok()?)
        .filter(|file| file.shim.is_alive())
        .collect();
    // The first processes come first, because finding the others takes longer.
    let others = shims.iter().flat_map(|file| processes::descendants(file.shim.pid));
    for process in shims.iter().map(|file| file.container).chain(others) {
        match sockets_of(process.pid) {
            Ok(sockets) if on_all.iter().any(|found| sockets.contains(&found.inode)) => return None,
            // A process that hides its files may have the socket.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return None,
            Ok(_) | Err(_) => {}
        }
    }
    match containers_by_socket().get(&first.inode) {
        // A hook or `exec` has started it.
        Some(dir) if dir.starts_with(pod_dir) => None,
        found => Some(sentence(port, found.and_then(|dir| pod_name(dir)).as_deref())),
    }
}

/// A sentence for users, if a container has failed and another program has one of its ports. For a port that the manifest does not
/// name, the evidence is an error in the log, and another pod of the same set that listens on all addresses.
pub(crate) fn cause_of_failure(pod_dir: &Path, attempt_dir: &Path, address: IpAddr, named: &[u16]) -> Option<String> {
    named.iter().find_map(|port| answered_by_other(pod_dir, address, *port)).or_else(|| {
        end_of_log(attempt_dir).ok().filter(|log| log.contains("already in use") || log.contains("Address in use"))?;
        let (own, containers) = (pod_name(attempt_dir)?, containers_by_socket());
        listeners().iter().filter(|found| found.address.is_unspecified()).find_map(|found| {
            let other = pod_name(containers.get(&found.inode).filter(|dir| !dir.starts_with(pod_dir))?)?;
            (other.rsplit_once('-')?.0 == own.rsplit_once('-')?.0).then(|| sentence(found.port.number, Some(&other)))
        })
    })
}

fn sentence(port: u16, pod: Option<&str>) -> String {
    let other = pod.map_or_else(|| "another program".to_owned(), |pod| format!("pod {pod}"));
    format!("port {port} is taken by {other}, which listens on all addresses of the network that pods share here")
}

/// None if the kernel does not list them.
fn listeners() -> Vec<Listener> {
    Listeners::open().and_then(|mut listeners| listeners.list(Protocol::Tcp)).unwrap_or_default()
}

fn sockets_of(pid: i32) -> io::Result<Vec<u32>> {
    let inode = |link: PathBuf| link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse::<u32>().ok();
    let mut sockets = Vec::new();
    for entry in fs::read_dir(format!("/proc/{pid}/fd"))? {
        match fs::read_link(entry?.path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            link => sockets.extend(inode(link?)),
        }
    }
    Ok(sockets)
}

/// The directory of the container that has a socket, for all containers of the machine that this user may look at.
fn containers_by_socket() -> BTreeMap<u32, PathBuf> {
    let parents: BTreeMap<i32, i32> = processes::processes().map(|stat| (stat.process.pid, stat.parent)).collect();
    let marked = |pid: &i32| marks::variable(&marks::environ(*pid), CONTAINER_DIR_VARIABLE).map(PathBuf::from);
    let mut found = BTreeMap::new();
    for pid in parents.keys() {
        // Some programs overwrite their environment with their title.
        let mut ancestors = std::iter::successors(Some(pid), |pid| parents.get(pid)).take(ANCESTORS_MAX);
        if let Some(dir) = ancestors.find_map(marked) {
            found.extend(sockets_of(*pid).unwrap_or_default().into_iter().map(|socket| (socket, dir.clone())));
        }
    }
    found
}

fn pod_name(attempt_dir: &Path) -> Option<String> {
    RunFile::read(attempt_dir).ok()??.variable("POD_NAME").map(str::to_owned)
}

fn end_of_log(attempt_dir: &Path) -> io::Result<String> {
    let (mut log, mut end) = (File::open(log_path(attempt_dir))?, Vec::new());
    log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(LOG_BYTES)))?;
    log.read_to_end(&mut end)?;
    Ok(String::from_utf8_lossy(&end).into_owned())
}
