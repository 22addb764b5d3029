//! The user at the other end of a connection within this machine, as the kernel says it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::AsFd;
use std::sync::OnceLock;

use netlink_packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::constants::{AF_INET, AF_INET6, IPPROTO_TCP, TCP_ESTABLISHED, TCP_LISTEN};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use netlink_packet_sock_diag::{SockDiagMessage, inet};
use rustix::io::Errno;
use rustix::net::netlink::{SOCK_DIAG, SocketAddrNetlink};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketAddrAny, SocketFlags, SocketType};

/// The user that the kernel names if it cannot name the real one, because that has no number here.
pub const OVERFLOW_USER: u32 = 65_534;
/// The size of the buffer for an answer, which describes one socket.
const ANSWER_BYTES_MAX: usize = 8 * 1024;
/// The number that stands for any socket with these addresses.
const ANY_COOKIE: [u8; 8] = [0xff; 8];
/// The sockets of this network, in the form for people.
const TABLES: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/// The user whose process holds the other end of a connection that was accepted here. `None` if the kernel cannot vouch for
/// anybody. Ask before anything is read from the connection.
///
/// A user is named only if all of this holds:
/// * The other end has the address 127.0.0.1 or ::1. Proxies that call for others use another one.
/// * This end does not have the address of a pod. Proxies and probes call those from 127.0.0.1.
/// * The kernel describes the very socket that was asked for, and a process still holds it. For one that was closed, it names
///   root, or the user of a program that listens at the same port by now.
/// * The user has a number here.
/// * This end is still connected after the answer. Otherwise another process may have taken the address meanwhile.
///
/// # Errors
/// If the kernel refuses the question.
pub fn user_at(accepted: impl AsFd) -> io::Result<Option<u32>> {
    user_by(source()?, accepted)
}

/// The user whose process listens on an address of this machine. `None` if nobody does.
///
/// # Errors
/// If the kernel refuses the question.
pub fn listener_at(address: SocketAddr) -> io::Result<Option<u32>> {
    listener_by(source()?, address)
}

/// Whether the kernel answers such questions here.
///
/// # Errors
/// If it does not.
pub fn check() -> io::Result<()> {
    source().map(drop)
}

fn user_by(source: Source, accepted: impl AsFd) -> io::Result<Option<u32>> {
    let Some((here, there)) = ends(&accepted)? else { return Ok(None) };
    if ![IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)].contains(&there.0) {
        return Ok(None);
    }
    let pods = domain_types::address::PODS;
    if matches!(here.0, IpAddr::V4(address) if (pods.first..pods.first + pods.count).contains(&address.to_bits())) {
        return Ok(None);
    }
    let Some(found) = source.find(there, here)? else { return Ok(None) };
    let is_it = (found.local, found.remote, found.state) == (there, here, TCP_ESTABLISHED);
    let is_still_connected = ends(&accepted)?.is_some();
    Ok(found.owner().filter(|_| is_it && is_still_connected))
}

fn listener_by(source: Source, address: SocketAddr) -> io::Result<Option<u32>> {
    let at = end(address);
    let nobody = if at.0.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let found = source.find(at, (nobody, 0))?;
    Ok(found.filter(|found| found.state == TCP_LISTEN && found.local.1 == at.1).and_then(|found| found.owner()))
}

/// The address and the port of one end of a connection. IPv4 addresses are written as such, also those of IPv6 sockets.
type End = (IpAddr, u16);

fn end(address: SocketAddr) -> End {
    (address.ip().to_canonical(), address.port())
}

/// Both ends of a connection: this one, and the other one. `None` if it is not connected any more.
fn ends(socket: impl AsFd) -> io::Result<Option<(End, End)>> {
    let read = |address: SocketAddrAny| SocketAddr::try_from(address).map(end);
    match rustix::net::getpeername(&socket) {
        Ok(Some(there)) => Ok(Some((read(rustix::net::getsockname(&socket)?)?, read(there)?))),
        Ok(None) | Err(Errno::NOTCONN) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// A socket as the kernel describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Socket {
    local: End,
    remote: End,
    state: u8,
    user: u32,
    /// 0 if no process holds it any more.
    inode: u64,
}

impl Socket {
    fn owner(&self) -> Option<u32> {
        (self.inode != 0 && self.user != OVERFLOW_USER).then_some(self.user)
    }
}

/// The way in which the kernel describes sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// It is asked for one socket.
    Questions,
    /// It writes a table of all sockets. This takes much longer, and works in containers that forbid questions.
    Tables,
}

/// The first way that works here. The kernel answers in the same way if it has no such socket, and if it cannot look: so
/// each way is tried with a socket that exists.
fn source() -> io::Result<Source> {
    static SOURCE: OnceLock<Source> = OnceLock::new();
    if let Some(source) = SOURCE.get() {
        return Ok(*source);
    }
    let known = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let (address, user) = (known.local_addr()?, rustix::process::geteuid().as_raw());
    let mut works = [Source::Questions, Source::Tables].into_iter();
    let found = works.find(|source| matches!(listener_by(*source, address), Ok(Some(found)) if found == user));
    let found = found.ok_or_else(|| io::Error::other("the kernel does not say which user a connection belongs to"))?;
    Ok(*SOURCE.get_or_init(|| found))
}

impl Source {
    /// The socket with these ends, or one that listens at its own end.
    fn find(self, local: End, remote: End) -> io::Result<Option<Socket>> {
        match self {
            Self::Questions => ask(local, remote),
            Self::Tables => {
                let mut found = None;
                for path in TABLES {
                    // A machine without IPv6 has no second table.
                    let table = match std::fs::read_to_string(path) {
                        Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                        table => table?,
                    };
                    found = found.or_else(|| find_in(&table, local, remote));
                }
                Ok(found)
            }
        }
    }
}

/// Asks the kernel for one socket.
fn ask(local: End, remote: End) -> io::Result<Option<Socket>> {
    let request = InetRequest {
        family: if local.0.is_ipv4() { AF_INET } else { AF_INET6 },
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states: StateFlags::all(),
        socket_id: SocketId {
            source_port: local.1,
            destination_port: remote.1,
            source_address: local.0,
            destination_address: remote.0,
            interface_id: 0,
            cookie: ANY_COOKIE,
        },
    };
    let mut message = NetlinkMessage::from(SockDiagMessage::InetRequest(request));
    message.header.flags = NLM_F_REQUEST;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);

    let kind = (AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC);
    let socket = rustix::net::socket_with(kind.0, kind.1, kind.2, Some(SOCK_DIAG))?;
    rustix::net::sendto(&socket, &bytes, SendFlags::empty(), &SocketAddrNetlink::new(0, 0))?;
    let mut answer = vec![0; ANSWER_BYTES_MAX];
    // The kernel has answered before the question was sent off.
    let (length, _) = rustix::net::recv(&socket, &mut answer, RecvFlags::DONTWAIT)?;
    let strange = |text: String| io::Error::new(io::ErrorKind::InvalidData, text);
    let answer = NetlinkMessage::<SockDiagMessage>::deserialize(&answer[..length]);
    match answer.map_err(|error| strange(error.to_string()))?.payload {
        NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(found)) => Ok(Some(Socket::from(&found.header))),
        NetlinkPayload::Error(said) => match said.to_io() {
            error if error.raw_os_error() == Some(Errno::NOENT.raw_os_error()) => Ok(None),
            error => Err(error),
        },
        other => Err(strange(format!("unexpected reply from the kernel: {other:?}"))),
    }
}

impl From<&inet::InetResponseHeader> for Socket {
    fn from(header: &inet::InetResponseHeader) -> Self {
        let id = &header.socket_id;
        Self {
            local: (id.source_address.to_canonical(), id.source_port),
            remote: (id.destination_address.to_canonical(), id.destination_port),
            state: header.state,
            user: header.uid,
            inode: header.inode.into(),
        }
    }
}

/// Finds a socket in a table of the kernel: that with these ends, or else one that listens at its own end.
fn find_in(table: &str, local: End, remote: End) -> Option<Socket> {
    let sockets = || table.lines().skip(1).filter_map(socket_of);
    let listens = |socket: &Socket| {
        socket.state == TCP_LISTEN
            && socket.local.1 == local.1
            && (socket.local.0 == local.0 || socket.local.0.is_unspecified())
    };
    sockets().find(|socket| (socket.local, socket.remote) == (local, remote)).or_else(|| sockets().find(listens))
}

/// Reads a line: a number, both ends, the state, two queues, a timer, retries, the user, a timeout and the inode.
fn socket_of(line: &str) -> Option<Socket> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (local, remote) = (end_of(fields.next()?)?, end_of(fields.next()?)?);
    let state = u8::from_str_radix(fields.next()?, 16).ok()?;
    let user = fields.nth(3)?.parse().ok()?;
    let inode = fields.nth(1)?.parse().ok()?;
    Some(Socket { local, remote, state, user, inode })
}

/// Reads an end such as `0100007F:1F90`: words in the byte order of the machine, and the port.
fn end_of(text: &str) -> Option<End> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::with_capacity(16);
    for start in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some((address.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::net::sockopt::set_socket_linger;
    use std::net::TcpStream;
    use std::time::Duration;

    const SOURCES: [Source; 2] = [Source::Questions, Source::Tables];

    /// A client at `from`, and the connection that a server at `to` has accepted from it.
    fn connect(from: &str, to: &str) -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind(to).unwrap();
        let target = SocketAddr::new(from.parse().unwrap(), listener.local_addr().unwrap().port());
        let family = if target.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let socket = rustix::net::socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None).unwrap();
        rustix::net::bind(&socket, &SocketAddr::new(target.ip(), 0)).unwrap();
        rustix::net::connect(&socket, &SocketAddr::new(target.ip(), target.port())).unwrap();
        (socket.into(), listener.accept().unwrap().0)
    }

    /// Closes a connection at once, without the usual good-bye.
    fn reset(client: TcpStream) {
        set_socket_linger(&client, Some(Duration::ZERO)).unwrap();
        drop(client);
    }

    fn assert_caller_is_found(from: &str, to: &str) {
        let own = Some(rustix::process::geteuid().as_raw());
        let (_client, accepted) = connect(from, to);
        for source in SOURCES {
            assert_eq!(user_by(source, &accepted).unwrap(), own, "{from} {source:?}");
        }
        assert_eq!(user_at(&accepted).unwrap(), own, "{from}");
    }

    #[test]
    fn the_user_of_a_caller_on_this_machine_is_found() {
        assert_caller_is_found("127.0.0.1", "127.0.0.1:0");
    }

    #[test]
    #[ignore = "needs IPv6"]
    fn the_user_of_a_caller_over_ipv6_is_found() {
        TcpListener::bind("[::1]:0").expect("this test needs the address ::1");
        assert_caller_is_found("::1", "[::1]:0");
        assert_caller_is_found("::ffff:127.0.0.1", "[::]:0");
    }

    #[test]
    fn nobody_vouches_for_a_caller_that_is_gone_or_comes_from_another_address() {
        let (client, accepted) = connect("127.0.0.2", "0.0.0.0:0");
        for source in SOURCES {
            assert_eq!(user_by(source, &accepted).unwrap(), None, "a proxy, {source:?}");
        }
        drop(client);

        let (client, accepted) = connect("127.0.0.1", "127.0.0.1:0");
        drop(client);
        for source in SOURCES {
            assert_eq!(user_by(source, &accepted).unwrap(), None, "hung up, {source:?}");
        }

        let (client, accepted) = connect("127.0.0.1", "127.0.0.1:0");
        let (here, there) = ends(&accepted).unwrap().unwrap();
        reset(client);
        let _other = TcpListener::bind(there).unwrap();
        for source in SOURCES {
            assert_eq!(user_by(source, &accepted).unwrap(), None, "reset, {source:?}");
            // The kernel names the listener that has the port now.
            let found = source.find(there, here).unwrap().unwrap();
            assert_eq!((found.local, found.state), (there, TCP_LISTEN), "{source:?}");
        }
    }

    #[test]
    fn nobody_vouches_for_a_call_to_the_address_of_a_pod() {
        for (address, is_known) in [("127.64.0.9", false), ("127.111.255.9", false), ("127.0.1.1", true)] {
            let listener = TcpListener::bind((address, 0)).unwrap();
            let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (accepted, from) = listener.accept().unwrap();
            assert_eq!(from.ip(), Ipv4Addr::LOCALHOST);
            assert_eq!(user_at(&accepted).unwrap().is_some(), is_known, "{address}");
        }
    }

    #[test]
    fn the_user_of_a_listener_is_found() {
        let own = Some(rustix::process::geteuid().as_raw());
        for at in ["127.0.0.1:0", "0.0.0.0:0"] {
            let listener = TcpListener::bind(at).unwrap();
            let port = listener.local_addr().unwrap().port();
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            for source in SOURCES {
                assert_eq!(listener_by(source, address).unwrap(), own, "{at} {source:?}");
            }
            drop(listener);
            assert_eq!(listener_at(address).unwrap(), None, "{at}");
        }
    }

    #[test]
    fn sockets_are_read_from_the_tables_of_the_kernel() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n   \
                     0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 77 1 0 100 0 0 10 0\n   \
                     1: 0100007F:C350 0100007F:1F90 01 00000000:00000000 00:00000000 00000000 65534        0 78 1 0 20 4 30 10 -1\n   \
                     2: 0100007F:C351 0100007F:1F90 06 00000000:00000000 03:00000C5B 00000000     0        0 0 3 0\n";
        let table =
            if cfg!(target_endian = "little") { table.to_owned() } else { table.replace("0100007F", "7F000001") };
        let at = |port| (IpAddr::V4(Ipv4Addr::LOCALHOST), port);
        let owner = |local, remote| find_in(&table, local, remote).map(|socket| (socket.state, socket.owner()));
        assert_eq!(owner(at(8_080), at(0)), Some((TCP_LISTEN, Some(1_000))));
        assert_eq!(owner(at(50_000), at(8_080)), Some((TCP_ESTABLISHED, None)), "a user without a number here");
        assert_eq!(owner(at(50_001), at(8_080)), Some((6, None)), "a socket that no process holds");
        assert_eq!(owner(at(50_002), at(8_080)), None);
        assert_eq!(end_of("0000000000000000FFFF00000100007F:1F90").unwrap().1, 8_080);
    }
}
