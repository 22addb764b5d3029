//! The hidden verb `load-beside`: runs a program of a load in the network of a node, so that the faults of the node apply to it. Its
//! connections to the servers are passed on to the proxies of the node.

use std::ffi::OsString;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::{io, thread};

use console::error::CliError;
use console::print;
use pod_network::node::NodeNetwork;

pub const VERB: &str = "load-beside";

/// `load-beside NETWORK_DIR FIRST_POD_ADDRESS PROXY,… PROGRAM [ARGUMENT…]`. It must run before any thread exists.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    run_program(&arguments).unwrap_or_else(|error| {
        print::error(&CliError::refused(format!("running a program in the network of a node: {error}")));
        ExitCode::FAILURE
    })
}

fn run_program(arguments: &[OsString]) -> io::Result<ExitCode> {
    let [dir, pods, proxies, program, rest @ ..] = arguments else { return Err(io::Error::other("too few arguments")) };
    let proxies = proxies.to_string_lossy().split(',').map(str::parse).collect::<Result<Vec<SocketAddr>, _>>();
    let proxies = proxies.map_err(io::Error::other)?;
    let node = NodeNetwork::join(Path::new(dir), pods.to_string_lossy().parse().map_err(io::Error::other)?)?;
    let (listeners, mut child) = node.namespace.within(|| {
        let listeners =
            proxies.iter().map(|proxy| TcpListener::bind((proxy.ip(), 0))).collect::<io::Result<Vec<_>>>()?;
        let addresses =
            listeners.iter().map(|listener| Ok(listener.local_addr()?.to_string())).collect::<io::Result<Vec<_>>>()?;
        io::Result::Ok((
            listeners,
            Command::new(program).args(rest).env(client::CLUSTER_VARIABLE, addresses.join(",")).spawn()?,
        ))
    })?;
    for (listener, proxy) in listeners.into_iter().zip(proxies) {
        // A connection that cannot be passed on is closed, and the program notices that.
        thread::spawn(move || listener.incoming().flatten().for_each(|inner| drop(pass_on(&inner, proxy))));
    }
    Ok(if child.wait()?.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn pass_on(inner: &TcpStream, proxy: SocketAddr) -> io::Result<()> {
    let outer = TcpStream::connect(proxy)?;
    for (from, to) in [(inner, &outer), (&outer, inner)] {
        let (mut from, mut to) = (from.try_clone()?, to.try_clone()?);
        to.set_nodelay(true)?;
        thread::spawn(move || {
            let copied = io::copy(&mut from, &mut to);
            to.shutdown(if copied.is_ok() { Shutdown::Write } else { Shutdown::Both })
        });
    }
    Ok(())
}
