//! The process of one volume's file system: its start, its end, and the requests on its socket.
//!
//! It belongs to no node. So it outlives agents, and still takes the mapped pages of pods that are killed with their node.
//!
//! The list of lost data may omit pages of `mmap` if the power was cut during a read, a write or a sync.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use disk_model::{Change, FileId};
use fuser::{Config, Session, SessionACL};
use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getegid, geteuid};
use rustix::thread::{CapabilitySet, UnshareFlags};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sys::process::Forked;

use crate::client::{SOCKET, user_namespace};
use crate::fuse::Fuse;
use crate::inodes::proc_path;
use crate::mount::{self, DEVICE, Mount};
use crate::protocol::{self, Request};
use crate::shared::Shared;
use crate::{Fault, Volume, saved_state, syncs};

/// The hidden verb: `disk-fs DIR` starts the daemon of a volume, and `disk-fs` alone tests the machine.
pub const VERB: &str = "disk-fs";
/// The capabilities that a daemon needs in its user namespace.
pub const CAPABILITIES: CapabilitySet = CapabilitySet::SYS_ADMIN
    .union(CapabilitySet::CHOWN)
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID);
/// So many syncs can wait for the real disk at once.
const THREADS: usize = 8;
/// How often an idle daemon shortens its undo log, and checks that its volume still exists.
const TICK: Duration = Duration::from_secs(1);

/// The result of a successful test of the machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Support {
    /// The reason why `sync` and `syncfs` cannot be caught.
    pub uncaught_syncs: Option<String>,
}

/// Tests whether this user can mount the file system. `program` has the hidden verb.
pub fn probe(program: &Path) -> io::Result<Support> {
    mount::open_device().map_err(|error| {
        io::Error::other(match error.kind() {
            io::ErrorKind::NotFound => {
                format!("{DEVICE} is missing (sudo modprobe fuse; for a container, --device {DEVICE})")
            }
            io::ErrorKind::PermissionDenied => format!("this user may not open {DEVICE} (sudo chmod 666 {DEVICE})"),
            _ => format!("opening {DEVICE}: {error}"),
        })
    })?;
    Ok(serde_json::from_slice(&output(Command::new(program).arg(VERB))?)?)
}

/// Starts the daemon of a volume, and returns when it takes requests. It must get [`CAPABILITIES`] from the calling thread.
pub fn start(program: &Path, volume: &Volume) -> io::Result<()> {
    // The variables of an agent would mark the daemon as a process of its node.
    output(Command::new(program).arg(VERB).arg(&volume.dir).env_clear().current_dir("/")).map(drop)
}

fn output(command: &mut Command) -> io::Result<Vec<u8>> {
    let output = command.stdin(Stdio::null()).output()?;
    match String::from_utf8_lossy(&output.stderr).trim() {
        _ if !output.stdout.is_empty() => Ok(output.stdout),
        "" => Err(io::Error::other("the process of the file system has ended without a result")),
        reason => Err(io::Error::other(reason)),
    }
}

/// Executes the hidden verb. The process must have one thread.
pub fn run(args: Vec<OsString>) -> ExitCode {
    let result = match args.as_slice() {
        [] => test_machine().and_then(|support| writeln!(io::stdout(), "{}", json!(support))),
        [dir] => serve(&Volume { dir: dir.into() }),
        _ => Err(io::Error::other("usage: disk-fs [DIR]")),
    };
    result
        .inspect_err(|error| log("mounting a FUSE file system", error))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

pub(crate) fn log(doing: &str, error: &io::Error) {
    // There is no other place for the error.
    let _ = writeln!(io::stderr(), "{doing}: {error}");
}

fn test_machine() -> io::Result<Support> {
    if !rustix::thread::capabilities(None)?.effective.contains(CAPABILITIES) {
        let user = geteuid().as_raw();
        let group = getegid().as_raw();
        // Only the agents of a cluster with networks for its pods have a user namespace.
        sys::namespaces::unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNET)
            .map_err(|error| io::Error::other(format!("making user and network namespaces: {error}")))?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
        fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    }
    let (mount, _device) = Mount::new()?;
    mount.copy()?;
    Ok(Support { uncaught_syncs: sys::seccomp::catch_syncs().err().map(|error| format!("seccomp: {error}")) })
}

#[derive(Debug)]
struct Daemon {
    shared: Arc<Shared>,
    mount: Mount,
    socket: PathBuf,
    nodes: Mutex<BTreeSet<PathBuf>>,
}

fn serve(volume: &Volume) -> io::Result<()> {
    if sys::process::fork()? != Forked::Child {
        return Ok(());
    }
    detach()?;
    let path = volume.daemon_dir();
    DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
    let dir = File::open(&path)?;
    // An earlier daemon may still be ending.
    dir.lock()?;
    let log_file = File::options().create(true).append(true).open(path.join("log"))?;
    saved_state::adopt(&volume.next_state_dir(), &volume.content())?;
    let shared = Arc::new(Shared::open(volume)?);
    let (mount, device) = Mount::new()?;
    let mut config = Config::default();
    config.n_threads = Some(THREADS);
    let session = Session::from_fd(Fuse(Arc::clone(&shared)), device, SessionACL::All, config)?;
    shared.notifier.get_or_init(|| session.notifier());
    let socket = proc_path(&dir).join(SOCKET);
    if socket.try_exists()? {
        fs::remove_file(&socket)?;
    }
    let listener = UnixListener::bind(&socket)?;
    let daemon = Arc::new(Daemon { shared, mount, socket, nodes: Mutex::default() });
    let accepting = Arc::clone(&daemon);
    std::thread::spawn(move || accepting.accept(&listener));
    let session = std::thread::spawn(move || session.run());
    writeln!(io::stdout(), "ready")?;
    rustix::stdio::dup2_stdout(&log_file)?;
    rustix::stdio::dup2_stderr(&log_file)?;
    while log_file.metadata()?.nlink() > 0 {
        if session.is_finished() {
            return session.join().expect("invariant: a panic ends the daemon");
        }
        std::thread::sleep(TICK);
        daemon.shared.lock().inodes.close_idle();
    }
    Ok(())
}

fn detach() -> io::Result<()> {
    rustix::process::setsid()?;
    // The kernel has applied the mask of the program.
    rustix::process::umask(Mode::empty());
    let maximum = rustix::process::getrlimit(Resource::Nofile).maximum;
    rustix::process::setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    // A daemon without one of its threads would leave programs hanging.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    Ok(())
}

impl Daemon {
    /// Each connection gets a thread. Only processes of the cluster reach the socket, with one connection each.
    fn accept(self: Arc<Self>, listener: &UnixListener) {
        for stream in listener.incoming() {
            let daemon = Arc::clone(&self);
            let respond = move |stream| daemon.respond(stream).unwrap_or_else(|error| log("serving a request", &error));
            if let Err(error) = stream.and_then(|stream| std::thread::Builder::new().spawn(move || respond(stream))) {
                log("accepting a connection", &error);
                std::thread::sleep(TICK);
            }
        }
    }

    fn respond(&self, stream: UnixStream) -> io::Result<()> {
        let (request, mut file) = protocol::receive(&stream)?;
        let result = self.execute(request, &mut file).map_err(|error| error.to_string());
        protocol::send(&stream, &result, file.as_ref().map(OwnedFd::as_fd))
    }

    /// `file` is the descriptor of the request, and then that of the response.
    fn execute(&self, request: Request, file: &mut Option<OwnedFd>) -> io::Result<Value> {
        match request {
            // An agent is paused only after its volumes hang. It must not sync or end them in between.
            Request::Attach { .. } | Request::Detach { .. } if self.shared.lock().is_losing_power() => {
                return Err(io::Error::other(
                    "the volume is losing power; if that was interrupted, restart its node with --new-boot",
                ));
            }
            Request::Attach { node, user_namespace: of_node } => {
                self.nodes().insert(node);
                // The kernel admits only processes below the user namespace of the mount.
                return Ok(json!(of_node == user_namespace()? && !self.shared.lock().has_lost_power));
            }
            Request::Detach { node } => {
                if self.nodes().remove(&node) {
                    let mut state = self.shared.lock();
                    state.disk.sync_all();
                    state.record(Change::SyncAll);
                }
                return Ok(json!(self.nodes().len()));
            }
            Request::Nodes => return Ok(serde_json::to_value(&*self.nodes())?),
            Request::Lift(fault) => return Ok(json!(self.shared.lift(|other| *other == fault))),
            Request::ReleaseWaiters => {
                self.shared.lift(|fault| matches!(fault, Fault::Slow { .. } | Fault::HangAfter { .. }));
                return Ok(json!(!self.shared.lock().has_lost_power));
            }
            Request::Fired(fault) => return Ok(json!(self.shared.lock().fired(&fault))),
            Request::Rejections(counter) => return Ok(json!(self.shared.lock().rejections(&counter))),
            Request::TakeKinds => return Ok(json!(Vec::from_iter(std::mem::take(&mut self.shared.lock().kinds)))),
            Request::EndRecording => {
                let recorder = self.shared.lock().recorder.take();
                return Ok(json!(recorder.ok_or_else(|| io::Error::other("the volume is not recorded"))?.finish()?));
            }
            Request::LosePower { torn_seed } => return Ok(json!(self.shared.lose_power(torn_seed)?)),
            Request::Mount => *file = Some(self.mount.copy()?),
            Request::CatchSyncs { volumes } => {
                let listener = file.take().ok_or_else(|| io::Error::other("the request has no listener"))?;
                let serve =
                    move || syncs::serve(&listener, &volumes).unwrap_or_else(|error| log("serving syncs", &error));
                std::thread::Builder::new().spawn(serve)?;
            }
            Request::SyncAll => self.shared.sync_all()?,
            Request::Order { inode } => {
                let mut state = self.shared.lock();
                // The file may be one of another volume.
                if state.disk.is_dirty(FileId(inode)) {
                    state.disk.order(FileId(inode));
                    state.record(Change::Order(FileId(inode)));
                }
            }
            Request::Hang => self.shared.lock().has_lost_power = true,
            Request::Reload { inode } => {
                self.shared.lock().disk.forget(FileId(inode));
                self.shared.flush(&[inode])?;
            }
            Request::Impose(fault) => {
                let is_new = self.shared.lock().impose(fault.clone());
                if is_new && fault == Fault::Failing {
                    let inodes = self.shared.lock().inodes.numbers();
                    self.shared.flush(&inodes)?;
                }
            }
            // The caller waits for the end of the connection.
            Request::Stop => {
                self.shared.stop();
                match fs::remove_file(&self.socket) {
                    // Another caller may be stopping it, too.
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    _ => std::process::exit(0),
                }
            }
        }
        Ok(Value::Null)
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
