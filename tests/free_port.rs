//! Ports for programs that cannot be given a socket, or the port 0.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::Mutex;

/// The kernel takes the ports for connections and for the port 0 from above these, and so do the node ports of services. A port from
/// there may go to another test before the program listens.
const PORTS: Range<u16> = 20_000..30_000;

/// A socket for each port that this process has given out. Its name keeps other tests from taking the port.
static CLAIMS: Mutex<Vec<UnixListener>> = Mutex::new(Vec::new());

/// A port that is free on all addresses, and that no other test gets while this process runs.
pub(crate) fn free_port() -> u16 {
    let claim = |port: u16| {
        let name = SocketAddr::from_abstract_name(format!("holdfast-test-port-{port}")).expect("the name is short");
        let claim = UnixListener::bind_addr(&name).ok()?;
        TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).ok().map(|_| (port, claim))
    };
    let (port, claim) = PORTS.into_iter().find_map(claim).expect("a free port");
    CLAIMS.lock().expect("no test fails with the lock").push(claim);
    port
}
