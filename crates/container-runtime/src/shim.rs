//! The shim of one container: its parent, the reaper of everything below it, the keeper of its log and exit status.
//! Once it has something to run, it talks to the agent through files alone, and outlives it.
//!
//! It runs on one thread: the container asks the kernel to be killed when the thread that spawned it ends, and only a
//! process with one thread may fork or enter a user namespace.
//! The single-threaded event loop is tokio's, because it offers signals without unsafe code.
//!
//! A spare shim that starts before there is a pod does not make a start faster.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use jiff::Timestamp;
use rustix::io::Errno;
use rustix::process::{Signal, WaitOptions, WaitStatus};
use sys::process::Forked;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use crate::container_dir::{
    EXIT_FILE, ExitStatus, KILLED_CODE, LOCK_FILE, OUT_OF_MEMORY_FILE, RunFile, SHIM_FILE, START_ERROR_FILE, ShimFile,
};
use crate::container_init::FirstProcess;
use crate::errors::{FAILED_CODE, complain};
use crate::files;
use crate::logs::{LOG_BYTES_MAX, LogWriter};
use crate::mount_namespace::MountNamespace;
use crate::output::{Output, open_streams};
use crate::processes::{self, Disposition, Identity};
use crate::sandbox;

/// How long the shim looks for the end of the log after everything below it has been killed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two attempts to kill the remaining processes.
const KILL_PAUSE: Duration = Duration::from_millis(5);
/// How often a process that blocks SIGTERM is looked at again: some do for a moment only, while they start another.
const BLOCKED_PAUSE: Duration = Duration::from_millis(20);
const OUT_OF_MEMORY: &str = "the kernel killed it because it used more memory than its limit";

/// The hidden verb `shim --dir DIR [--wait]`: starts the container described there and stays until it has ended. With
/// `--wait`, it begins once it reads something from stdin, and does nothing if that ends first.
///
/// It must be on the main thread, before any runtime or thread exists.
pub(crate) fn run(args: Vec<OsString>) -> ExitCode {
    let (dir, must_wait) = match args.as_slice() {
        [flag, dir] if flag == "--dir" => (dir, false),
        [flag, dir, wait] if flag == "--dir" && wait == "--wait" => (dir, true),
        _ => return complain("usage: shim --dir DIR [--wait]", FAILED_CODE),
    };
    match shim(Path::new(dir), must_wait) {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(first)) => first.become_command(Path::new(dir)),
        Err(error) => complain(&format!("shim in {}: {error}", dir.display()), FAILED_CODE),
    }
}

/// Forks. In the child it returns at once with the container's process, and thereby closes all other files of the shim.
fn shim(dir: &Path, must_wait: bool) -> io::Result<Option<FirstProcess>> {
    // Fails only for a process that leads a group already, which then has left the agent's.
    let _ = rustix::process::setsid();
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    if must_wait && io::stdin().read(&mut [0])? == 0 {
        return Ok(None); // The agent has died, or found that there is nothing to run.
    }
    let lock = File::options().create(true).append(true).open(dir.join(LOCK_FILE))?;
    lock.try_lock()?;
    if dir.join(EXIT_FILE).exists() {
        return Ok(None); // An agent that did not see us start has written this attempt off.
    }
    let run = RunFile::read(dir)?.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "there is no run.json"))?;
    // The network can be changed only from this user namespace. If nothing but pods is left of a cluster, its next launcher
    // finds the namespace among the open files of a shim.
    let _user_namespace = run.has_own_network.then(|| File::open("/proc/self/ns/user")).transpose()?;
    // A layer is not removed while it is locked.
    let layers =
        run.sandbox.iter().flat_map(|sandbox| &sandbox.layers).map(File::open).collect::<io::Result<Vec<_>>>()?;
    layers.iter().try_for_each(File::lock_shared)?;
    if let Some(sandbox) = &run.sandbox {
        sandbox::prepare_shim(sandbox, run.has_subordinate_ids)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", sandbox::ENTERING_NAMESPACES)))?;
    } else {
        // Without its working directory, a plain process does not count as started.
        fs::metadata(run.cwd.join("."))?;
    }
    let log = LogWriter::open(&run.log, LOG_BYTES_MAX)?;
    let (own_streams, streams) = open_streams(run.stdio)?;
    let (started, starting) = UnixStream::pair()?;
    let parent = rustix::process::getpid();
    // To load this program again would take a fifth of the time of a start.
    let Forked::Parent(child) = sys::process::fork()? else {
        return Ok(Some(FirstProcess { run, parent, streams, starting }));
    };
    drop((streams, starting));
    // Not yet reaped, so the identity is there even if it has ended already.
    let container = Identity::of_child(child).ok_or_else(|| io::Error::other("the container has no entry in /proc"))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let status = runtime.block_on(async {
        let output = Output::new(dir, log, own_streams, run.stdio)?;
        supervise(dir, &run, container, started, output).await
    })?;
    status.write(dir)?;
    Ok(None)
}

async fn supervise(
    dir: &Path,
    run: &RunFile,
    container: Identity,
    started: UnixStream,
    mut output: Output,
) -> io::Result<ExitStatus> {
    // Before the agent learns of the container, so that none of its signals is missed.
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut child_changed = signal(SignalKind::child())?;
    started.set_nonblocking(true)?;
    let mut starting = pin!(wait_for_command(container, tokio::net::UnixStream::from_std(started)?));
    let mounts = loop {
        tokio::select! {
            biased;
            mounts = &mut starting => break mounts,
            // The reason of a failure may be longer than the buffer of stderr.
            () = output.copy_some() => {}
        }
    };
    announce(dir, container)?;
    // The reaction of the container to SIGTERM, once that was sent.
    let mut answer = None;
    let mut look_at = Instant::now();
    // It may have ended before there was a handler for the signal.
    let mut ended = reap(container.pid);
    let ended = loop {
        if let Some(ended) = ended {
            break ended;
        }
        let is_blocking = answer == Some(Disposition::Blocked);
        tokio::select! {
            biased;
            _ = terminate.recv() => answer = Some(ask_to_end(run, container, false)?),
            _ = interrupt.recv() => answer = Some(ask_to_end(run, container, false)?),
            () = tokio::time::sleep_until(look_at), if is_blocking => {
                answer = Some(ask_to_end(run, container, true)?);
                look_at = Instant::now() + BLOCKED_PAUSE;
            }
            _ = hangup.recv() => {}
            _ = child_changed.recv() => ended = reap(container.pid),
            () = output.copy_some() => {}
        }
    };
    let finished_at_ms = Timestamp::now().as_millisecond();
    run.groups.kill_all();
    while mounts.as_ref().is_some_and(|mounts| 0 < mounts.kill_members()) {
        tokio::time::sleep(BLOCKED_PAUSE).await;
    }
    kill_the_rest(&mut child_changed).await;
    output.stop_waiting();
    let drained = async {
        while output.is_open() {
            output.copy_some().await;
        }
    };
    // Only a process outside of the container that has received the pipe could keep it open.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, drained).await;
    output.finish().await;
    let has_memory_kills = 0 < run.groups.memory_kills() || dir.join(OUT_OF_MEMORY_FILE).exists();
    // Groups that cannot be removed now are removed by the agent.
    let _ = run.groups.remove();
    let message = fs::read_to_string(dir.join(START_ERROR_FILE)).ok().filter(|message| !message.is_empty());
    let has_ignored = answer == Some(Disposition::Default) && ended.terminating_signal() == Some(Signal::KILL.as_raw());
    let ignored_signal = has_ignored.then(|| stop_signal(run).as_raw());
    let signal =
        if has_ignored && !run.waits_for_grace { Some(Signal::TERM.as_raw()) } else { ended.terminating_signal() };
    let code = signal.map_or_else(|| ended.exit_status().unwrap_or(KILLED_CODE), |signal| 128 + signal);
    let is_out_of_memory = has_memory_kills && code == KILLED_CODE;
    let message = message.or_else(|| is_out_of_memory.then(|| OUT_OF_MEMORY.to_owned()));
    Ok(ExitStatus { code, signal, finished_at_ms, message, is_out_of_memory, ignored_signal })
}

/// Waits until the first process has executed its command, or has ended. A command that entered the container before that could run
/// on the host.
///
/// In a shared PID namespace, the other processes of a container outlive its first one. They are found by its mounts, which are returned.
async fn wait_for_command(container: Identity, mut started: tokio::net::UnixStream) -> Option<MountNamespace> {
    // An error of the socket also means that the process has closed its end.
    started.read_u8().await.ok()?;
    let mounts = MountNamespace::of_sandbox(container.pid);
    started.write_u8(0).await.ok()?;
    let _ = started.read_u8().await;
    mounts
}

/// SIGTERM, or the signal that the image names.
fn stop_signal(run: &RunFile) -> Signal {
    run.sandbox.as_ref().and_then(|sandbox| sys::signals::numbered(sandbox.stop_signal?)).unwrap_or(Signal::TERM)
}

/// Sends the stop signal to the container's first process, unless that has been done. The process itself must end its children.
///
/// The kernel drops a signal for which a PID 1 has no handler, instead of ending the process. Such a process is killed at once,
/// unless it is to get its whole grace period.
fn ask_to_end(run: &RunFile, container: Identity, is_told: bool) -> io::Result<Disposition> {
    let signal = stop_signal(run);
    let look = || if run.sandbox.is_some() { processes::disposition(container.pid, signal) } else { Disposition::Own };
    let mut does = look();
    if !is_told {
        container.signal(signal)?;
    }
    if does == Disposition::Default {
        // The first look may have met the end of a wait for signals.
        does = look();
    }
    if does == Disposition::Default && !run.waits_for_grace {
        container.signal(Signal::KILL)?;
    }
    Ok(does)
}

/// Tells the agent, by file and by the end of stdout, that the container runs.
fn announce(dir: &Path, container: Identity) -> io::Result<()> {
    let shim = Identity::of_self().ok_or_else(|| io::Error::other("no entry in /proc"))?;
    let file = ShimFile { boot_id: processes::boot_id()?, shim, container };
    files::write_json_of_boot(&dir.join(SHIM_FILE), &file)?;
    rustix::stdio::dup2_stdout(File::options().write(true).open("/dev/null")?)?;
    Ok(())
}

/// Reaps everything that has ended below the shim; the status of the container's main process if it was among them.
fn reap(main: i32) -> Option<WaitStatus> {
    let mut ended = None;
    while let Ok(Some((pid, status))) = rustix::process::wait(WaitOptions::NOHANG) {
        if pid.as_raw_nonzero().get() == main {
            ended = Some(status);
        }
    }
    ended
}

/// Everything left is a descendant, also with a session of its own: orphans are ours, because we are the subreaper. So
/// nothing is left once we have no child.
async fn kill_the_rest(child_changed: &mut tokio::signal::unix::Signal) {
    let own = rustix::process::getpid().as_raw_nonzero().get();
    loop {
        match rustix::process::wait(WaitOptions::NOHANG) {
            Ok(Some(_)) => continue,
            Err(Errno::CHILD) => return,
            Ok(None) | Err(_) => {}
        }
        processes::kill_descendants(own);
        // One that was being started while we looked is found in the next round.
        let _ = tokio::time::timeout(KILL_PAUSE, child_changed.recv()).await;
    }
}
