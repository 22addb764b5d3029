//! One mount of a subvolume: a process `ceph-fuse`, which outlives the agent, and its directory.
//!
//! Each mount has a path of its own, so a container can never get a later one than its pod was given. Nothing here looks into the
//! mounted file system, because that would wait for as long as Ceph is away.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use container_runtime::files;
use container_runtime::marks::NODE_DIR_VARIABLE;
use container_runtime::mounts::device_mounted_at;
use container_runtime::processes::{self, Identity};
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::Signal;
use serde::Deserialize;

use super::ceph::{Ceph, CephError, plain_address};
use crate::volume::programs;
use crate::{layout, machine, privacy};

pub(super) const PROGRAM: &str = "ceph-fuse";
const MOUNT_POINT: &str = "mount";
/// Has the address of the client, once it has mounted.
const ADDRESS_FILE: &str = "address";
/// The program removes it when it ends in order, and not when it crashes.
const SOCKET: &str = "admin.sock";
const OUTPUT_FILE: &str = "output";

const MOUNT_WITHIN: Duration = Duration::from_secs(20);
/// How long one attempt waits for the last writes of a mount.
const UNMOUNT_WITHIN: Duration = Duration::from_secs(10);
const STATUS_WITHIN: Duration = Duration::from_secs(1);
const STATUS_BYTES_MAX: u64 = 1 << 16;
const LOOK_PAUSE: Duration = Duration::from_millis(20);

const OPTIONS: [&str; 9] = [
    "-f",
    "--log-to-file=false",
    "--log-to-stderr=false",
    "--err-to-stderr=false",
    // A client that was evicted must stay out, with all that it has cached.
    "--client_reconnect_stale=false",
    // A client that learns that it is blocked drops its cache of data, and then lets `fsync` succeed. So it gets none.
    "--client_oc=false",
    // The kernel checks the permissions, because it knows the groups of processes in sandboxes.
    "--fuse_default_permissions=true",
    "--client_permissions=false",
    "--client_quota_df=true",
];

/// A mount, by its directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mount {
    dir: PathBuf,
}

/// How a mount has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Closed {
    /// The client with this address has written all its data.
    InOrder(String),
    /// It was dead before.
    Dead,
    /// It still has data for Ceph.
    NotYet,
}

#[derive(Debug, Deserialize)]
struct Status {
    addr_str: String,
    blocklisted: bool,
}

impl Mount {
    /// The mounts of a volume, alive or not.
    pub(super) fn all(staging: &Path) -> Vec<Self> {
        layout::names(staging).into_iter().map(|name| Self { dir: staging.join(name) }).collect()
    }

    /// The mount with this [`Self::path`].
    pub(super) fn at(path: &Path) -> Option<Self> {
        path.parent().filter(|_| path.ends_with(MOUNT_POINT)).map(|dir| Self { dir: dir.to_owned() })
    }

    pub(super) fn path(&self) -> PathBuf {
        self.dir.join(MOUNT_POINT)
    }

    /// Mounts the directory `root` of a file system. Returns the mount and the address of its client.
    pub(super) fn open(
        ceph: &Ceph,
        (file_system, root): (&str, &str),
        staging: &Path,
        node_dir: &Path,
    ) -> io::Result<Result<(Self, String), CephError>> {
        let mount = Self { dir: staging.join(machine::random_id().map_err(io::Error::other)?) };
        privacy::create_dir_all(&mount.path())?;
        let output = File::create(mount.dir.join(OUTPUT_FILE))?;
        let mut command = Command::new(programs::find(PROGRAM).unwrap_or_else(|| PROGRAM.into()));
        command.args(ceph.arguments()).args(OPTIONS).args(["--client_fs", file_system, "--client_mountpoint", root]);
        // The path of the directory is too long for the address of a socket.
        command.args(["--admin-socket", SOCKET]).arg(mount.path()).current_dir(&mount.dir);
        // The variable makes it a process of the node, which ends and pauses with the node.
        command.env(NODE_DIR_VARIABLE, node_dir).process_group(0);
        let mut child = command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).spawn()?;
        let (has_ended, end) = mpsc::channel();
        std::thread::Builder::new().spawn(move || has_ended.send(child.wait()))?;
        let until = Instant::now() + MOUNT_WITHIN;
        let refusal = loop {
            if let Some(status) = mount.is_mounted()?.then(|| mount.status().ok()).flatten() {
                let address = plain_address(&status.addr_str).to_owned();
                files::write_json_of_boot(&mount.dir.join(ADDRESS_FILE), &address)?;
                return Ok(Ok((mount, address)));
            }
            if end.recv_timeout(LOOK_PAUSE).is_ok() {
                break mount.refusal()?;
            }
            if until <= Instant::now() {
                break CephError::Silent;
            }
        };
        mount.abort(Some(ceph)).map(|()| Err(refusal))
    }

    /// The last words of a program that has not mounted, without its process id.
    fn refusal(&self) -> io::Result<CephError> {
        let output = fs::read_to_string(self.dir.join(OUTPUT_FILE))?;
        let last = output.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("ceph-fuse has ended");
        let said = last.split_once("]: ").map_or(last, |(_, said)| said).to_owned();
        Ok(CephError::Refused { is_not_found: false, said })
    }

    /// The address of the client, if pods can use the mount. A program that is too slow to answer counts as alive.
    pub(super) fn live_address(&self) -> io::Result<Option<String>> {
        let is_alive = match self.status() {
            Ok(status) => !status.blocklisted,
            Err(error) => !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused),
        };
        if is_alive && self.is_mounted()? { self.address() } else { Ok(None) }
    }

    fn address(&self) -> io::Result<Option<String>> {
        files::read_json_if_whole(&self.dir.join(ADDRESS_FILE))
    }

    fn is_mounted(&self) -> io::Result<bool> {
        Ok(device_mounted_at(&self.path())?.is_some())
    }

    /// Asks on the admin socket: a command that ends with a zero, and an answer that begins with its length.
    fn status(&self) -> io::Result<Status> {
        use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, connect, socket_with, sockopt};
        let dir = File::open(&self.dir)?;
        let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        // This also limits the wait for a connection, which a frozen program does not accept.
        sockopt::set_socket_timeout(&socket, sockopt::Timeout::Send, Some(STATUS_WITHIN))?;
        connect(&socket, &SocketAddrUnix::new(format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd()))?)?;
        let (mut stream, mut length) = (UnixStream::from(socket), [0; 4]);
        stream.set_read_timeout(Some(STATUS_WITHIN))?;
        stream.write_all(b"{\"prefix\": \"status\"}\0")?;
        stream.read_exact(&mut length)?;
        let mut answer = Vec::new();
        stream.take(STATUS_BYTES_MAX.min(u32::from_be_bytes(length).into())).read_to_end(&mut answer)?;
        Ok(serde_json::from_slice(&answer)?)
    }

    /// Unmounts, and waits for a while until the program has written everything and ended. It may be repeated.
    pub(super) fn close(&self, ceph: Option<&Ceph>) -> io::Result<Closed> {
        let until = Instant::now() + UNMOUNT_WITHIN;
        let address = self.address()?;
        if address.is_none() || self.status().is_ok_and(|status| status.blocklisted) {
            return self.abort(ceph).map(|()| Closed::Dead);
        }
        let running = self.processes();
        if !running.is_empty() && self.is_mounted()? {
            // The call waits for the dirty pages of the kernel.
            let ((done, result), path) = (mpsc::channel(), self.path());
            std::thread::Builder::new().spawn(move || done.send(unmount(&path, UnmountFlags::NOFOLLOW)))?;
            match result.recv_timeout(UNMOUNT_WITHIN) {
                Ok(unmounted) => unmounted?,
                Err(_) => return Ok(Closed::NotYet),
            }
        }
        if !running.is_empty() {
            // This ends the copies of the mount in other namespaces.
            files::remove_empty_dirs(&self.path())?;
        }
        if !have_ended(&running, until) {
            return Ok(Closed::NotYet);
        }
        let is_in_order = !self.dir.join(SOCKET).try_exists()?;
        self.abort(if is_in_order { None } else { ceph })?;
        Ok(address.filter(|_| is_in_order).map_or(Closed::Dead, Closed::InOrder))
    }

    /// Kills the program with all that it has cached, and removes the mount. Processes that wait for it get an error.
    ///
    /// A killed client has not closed its session, so other clients would wait a minute for its capabilities. The log may not know it,
    /// so that no successor fences it. Therefore it is evicted from `ceph`, if that is given.
    pub(super) fn abort(&self, ceph: Option<&Ceph>) -> io::Result<()> {
        let client = match self.address()? {
            None if self.is_mounted()? => self.status().ok().map(|status| plain_address(&status.addr_str).to_owned()),
            address => address,
        };
        self.kill()?;
        match ceph.zip(client) {
            Some((ceph, client)) => ceph.evict_in_background(client),
            None => Ok(()),
        }
    }

    fn kill(&self) -> io::Result<()> {
        let running = self.processes();
        running.iter().try_for_each(|process| process.signal(Signal::KILL).map(drop))?;
        if !have_ended(&running, Instant::now() + UNMOUNT_WITHIN) {
            return Err(io::Error::other(format!("{PROGRAM} is still running after SIGKILL")));
        }
        self.disconnect()?;
        // This fails if something is still mounted there, so no file of a volume is removed below.
        match fs::remove_dir(self.path()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => files::remove_tree(&self.dir),
        }
    }

    /// Fails the calls that wait for a program that has died.
    pub(super) fn disconnect_if_dead(&self) -> io::Result<()> {
        if self.processes().is_empty() { self.disconnect() } else { Ok(()) }
    }

    /// Unmounts by force. The end of the program is not enough: it sometimes runs `mount`, which inherits its connection to the
    /// kernel. If that child waits for the mount, it keeps the connection open for ever, and no signal ends a waiting process.
    fn disconnect(&self) -> io::Result<()> {
        if !self.is_mounted()? {
            return Ok(());
        }
        match unmount(self.path(), UnmountFlags::FORCE | UnmountFlags::DETACH | UnmountFlags::NOFOLLOW) {
            // The check for another pod was faster.
            Err(_) if !self.is_mounted()? => Ok(()),
            unmounted => Ok(unmounted?),
        }
    }

    /// Found by the command line, because an agent may be killed before it has recorded what it has started.
    fn processes(&self) -> Vec<Identity> {
        let path = self.path();
        let serves = |process: &Identity| mount_point_of(*process).is_some_and(|served| served == path);
        processes::processes().filter(|stat| stat.is_alive()).map(|stat| stat.process).filter(serves).collect()
    }
}

/// The path that a process serves, if it is the program of a mount.
pub(super) fn mount_point_of(process: Identity) -> Option<PathBuf> {
    // The name is read first: the command line of a process that waits for a mount may have to be waited for, too.
    fs::read_to_string(format!("/proc/{}/comm", process.pid)).ok().filter(|name| name.trim_end() == PROGRAM)?;
    let line = fs::read(format!("/proc/{}/cmdline", process.pid)).ok()?;
    line.split(|byte| *byte == 0).rfind(|word| !word.is_empty()).map(|word| std::ffi::OsStr::from_bytes(word).into())
}

fn have_ended(processes: &[Identity], until: Instant) -> bool {
    while processes.iter().any(|process| process.is_alive()) {
        if until <= Instant::now() {
            return false;
        }
        std::thread::sleep(LOOK_PAUSE);
    }
    true
}
