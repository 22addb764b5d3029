//! Starts processes in the network namespace of a container. They cannot enter it themselves, because they lose the agent's
//! capabilities at `exec`: so the thread that starts them enters it for that moment.

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::path::Path;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::container_dir::{RunFile, ShimFile};

/// The network of the container that runs in `dir`; `None` if it was given none.
pub fn of_container(dir: &Path) -> io::Result<Option<File>> {
    if !RunFile::read(dir)?.is_some_and(|run| run.has_own_network) {
        return Ok(None);
    }
    let ended = || io::Error::new(io::ErrorKind::NotFound, "the container does not run");
    let shim = ShimFile::read(dir)?.ok_or_else(ended)?.shim;
    let opened = File::open(format!("/proc/{}/ns/net", shim.pid));
    if shim.is_alive() { opened.map(Some) } else { Err(ended()) }
}

/// Runs `start` in a network. The calling thread must be allowed to return to its own.
pub(crate) fn within<T>(network: Option<&File>, start: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let Some(network) = network else { return start() };
    let enter = |namespace: &File| move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network));
    let own = File::open("/proc/thread-self/ns/net")?;
    enter(network)?;
    let started = start();
    enter(&own).expect("invariant: the agent has the same power over the network of its node as over those of pods");
    started
}
