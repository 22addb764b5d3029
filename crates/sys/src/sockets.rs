//! An option of sockets that neither `rustix` nor `socket2` has.

use std::io;
use std::os::fd::{AsFd, AsRawFd as _};

/// Sets `IP_BIND_ADDRESS_NO_PORT`: a socket that is bound to port 0 gets its port when it connects. Otherwise no other connection
/// could use that port until a minute after this one has ended, and a busy proxy would run out of ports.
///
/// # Errors
/// If it is no socket of the Internet protocols.
pub fn defer_choice_of_port(socket: impl AsFd) -> io::Result<()> {
    let on: libc::c_int = 1;
    let length = size_of_val(&on) as libc::socklen_t;
    let socket = socket.as_fd().as_raw_fd();
    // SAFETY: the kernel reads `length` bytes of `on` during the call, and writes nothing. The descriptor is open until the return.
    let result = unsafe {
        libc::setsockopt(socket, libc::IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT, (&raw const on).cast(), length)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
