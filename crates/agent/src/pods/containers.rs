//! A single container: starts it, and watches its process until it has ended. Never restarts it.

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use agent_core::{Exit, FIRST_PROCESS, Failure, Input, LiveContainer, LiveContainerState, Milestones};
use container_runtime::cleanup::kill_everything_under;
use container_runtime::container_dir::{ExitStatus, KILLED_CODE, ShimFile, log_path};
use container_runtime::errors::with_causes;
use container_runtime::exec::ExecContext;
use container_runtime::runtime::{Adoption, Handle, RunSpec, RuntimeError, WaitingShim};
use container_runtime::{files, logs};
use domain::agent::{AssignedPod, ip_of};
use domain::id::{Name, Uid};
use domain::notice::PodNotice;
use domain::spec::{self, ProbeAction};
use fault_hooks::Observation;
use pod_network::listeners::Protocol;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::layout;
use crate::network::{ports, shared_ports};
use crate::node_context::NodeContext;
use crate::pods::run_spec::{IMAGE_PREFIX, failure, run_spec};
use crate::pods::{claims, milestones, termination, used_images};
use crate::probe::{self, Network, Probe};

/// The file in the directory of an attempt with the data that a later agent needs.
const ATTEMPT_FILE: &str = "about.json";
/// The number of attempts whose directories are kept, together with their logs.
const ATTEMPTS_KEPT: u32 = 3;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct AttemptRecord {
    runs: String,
    started_at_ms: u64,
    address: Option<Ipv4Addr>,
    /// Whether milestones are recorded when they are reached. Earlier releases did not do that.
    #[serde(default)]
    has_milestones: bool,
    /// The TCP ports that the manifest names.
    #[serde(default)]
    ports: Vec<u16>,
    /// Whether a stand-in runs, for which probes and hooks succeed without being tried.
    #[serde(default)]
    is_stand_in: bool,
    /// Whether the end of its log is its termination message, if it fails without one.
    #[serde(default)]
    falls_back_to_log: bool,
    /// Whether a loaded image that it runs was put on the list of used images.
    #[serde(default)]
    has_noted_image: bool,
    /// Why the files of its image or its volumes may make it fail.
    #[serde(default)]
    misfit: String,
}

fn record_of(attempt_dir: &Path) -> Option<AttemptRecord> {
    read_or_none(attempt_dir, files::read_json_if_whole(&attempt_dir.join(ATTEMPT_FILE)))
}

/// A container that was running when it was last checked.
#[derive(Debug)]
pub(crate) struct Container {
    address: IpAddr,
    grace: watch::Sender<Option<Duration>>,
    watcher: JoinHandle<()>,
}

impl Container {
    pub(crate) const fn address(&self) -> IpAddr {
        self.address
    }

    /// Stops the container within this time; a second call may shorten the time.
    pub(crate) fn stop(&self, grace: Duration) {
        self.grace.send_replace(Some(grace));
    }

    /// Waits until the container has ended completely, and the core has received the input for that.
    pub(crate) async fn wait_until_ended(mut self) {
        // The watcher fails only when the agent is being stopped.
        let _ = (&mut self.watcher).await;
    }

    fn watch(context: &Arc<NodeContext>, uid: Uid, name: Name, address: IpAddr, handle: Handle) -> Self {
        let (grace, graces) = watch::channel(None);
        let watcher = tokio::spawn(watch_until_exit(Arc::clone(context), uid, name, handle, graces));
        Self { address, grace, watcher }
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        self.watcher.abort();
    }
}

/// Starts an attempt. The core gets an input for its start and its end. An error is the input that the caller has to
/// send instead.
#[expect(clippy::result_large_err, reason = "the error is sent on as it is, once for each start")]
pub(crate) async fn start(
    context: &Arc<NodeContext>,
    pod_dir: &Path,
    pod: &Arc<AssignedPod>,
    name: &Name,
    attempt: u32,
    env: &[(Name, String)],
    shim: Result<WaitingShim, RuntimeError>,
) -> Result<Container, Input> {
    let failed = |failure: Failure| {
        tracing::warn!(pod = %pod.pod, container = %name, reason = failure.message, "starting");
        Input::StartFailed { uid: pod.uid, container: name.clone(), failure }
    };
    let first = spec::Container { name: FIRST_PROCESS.into(), ..spec::Container::default() };
    let Some(spec) = pod.template.every_container().chain([&first]).find(|c| c.name == *name) else {
        let _ = shim.map(WaitingShim::dismiss);
        return Err(failed(failure("ContainerUnknown", format!("the template has no container {name}"))));
    };
    let dir = layout::attempt_dir(pod_dir, name.as_str(), attempt);
    // This looks into the volumes, which may take as long as their storage is away. Only this pod may wait for that.
    let preparing = {
        let (context, pod, spec) = (Arc::clone(context), Arc::clone(pod), spec.clone());
        let (pod_dir, dir, env) = (pod_dir.to_owned(), dir.clone(), env.to_vec());
        tokio::task::spawn_blocking(move || {
            prepare(&context, &pod_dir, &pod, &spec, &dir, &env)
                .inspect(|_| drop_old_attempts(&pod_dir, spec.name.as_str(), attempt))
        })
    };
    let (run, record) = match preparing.await.unwrap_or_else(|error| Err(failure("StartFailed", error.to_string()))) {
        Ok(prepared) => prepared,
        Err(failure) => {
            let _ = shim.map(WaitingShim::dismiss);
            return Err(failed(failure));
        }
    };
    for dir in run.sandbox.iter().flat_map(|sandbox| &sandbox.covering_dirs) {
        let notice = PodNotice::VolumeCovered { container: name.clone(), path: dir.display().to_string().into() };
        context.send_input(Input::Noticed { uid: pod.uid, notice }).await;
    }
    let started = match shim {
        Ok(shim) => context.runtime.start_under(shim, &run).await,
        Err(error) => Err(error),
    };
    let handle = match started {
        Ok(handle) => handle,
        // The container may have started although the call failed. Then this attempt continues or has ended, but is not
        // repeated.
        Err(error) => match context.runtime.adopt(&dir).await {
            Ok(Adoption::Running(handle)) => handle,
            Ok(Adoption::Ended(status)) => {
                let cause = with_causes(&error);
                let message = status.message.map_or_else(|| cause.clone(), |message| format!("{message}: {cause}"));
                let (uid, container, code) = (pod.uid, name.clone(), status.code);
                let is_out_of_memory = status.is_out_of_memory;
                return Err(Input::ContainerExited {
                    uid,
                    container,
                    code,
                    message,
                    is_out_of_memory,
                    no_backoff: false,
                });
            }
            Ok(Adoption::Absent) | Err(_) => return Err(failed(failure("StartFailed", with_causes(&error)))),
        },
    };
    tracing::info!(pod = %pod.pod, container = %name, pid = handle.container.pid, runs = record.runs, "started");
    fault_hooks::observe(|| Observation::Started {
        at_ms: fault_hooks::true_ms(),
        node: context.node.to_string(),
        pod: pod.pod.to_string(),
        uid: pod.uid.0,
        container: name.to_string(),
        dir: dir.clone(),
    });
    context
        .send_input(Input::ContainerStarted {
            uid: pod.uid,
            container: name.clone(),
            pid: handle.container.pid.cast_unsigned(),
            runs: record.runs,
            started_at_ms: record.started_at_ms,
        })
        .await;
    Ok(Container::watch(context, pod.uid, name.clone(), ip_of(pod.address).into(), handle))
}

/// Finds the last attempt of a container after a restart of the agent, and watches it if it still runs. `pod` is the
/// assignment of its pod, if there is one.
pub(crate) async fn adopt(
    context: &Arc<NodeContext>,
    uid: Uid,
    pod: Option<&AssignedPod>,
    pod_dir: &Path,
    name: &str,
) -> Option<(LiveContainer, Option<Container>)> {
    for attempt in layout::attempts(pod_dir, name).into_iter().rev() {
        let dir = layout::attempt_dir(pod_dir, name, attempt);
        let record = read_or_none(&dir, files::read_json_if_whole::<AttemptRecord>(&dir.join(ATTEMPT_FILE)));
        let record = record.unwrap_or_default();
        // Earlier releases kept no list of the images that have run.
        let spec = pod.and_then(|pod| pod.template.every_container().find(|spec| spec.name.as_str() == name));
        if let Some(spec) = spec.filter(|_| record.runs.starts_with(IMAGE_PREFIX) && !record.has_noted_image)
            && let Err(error) = used_images::note(&context.data_dir, spec.image.as_str())
        {
            tracing::warn!(image = %spec.image, %error, "recording the use of an image");
        }
        let (state, ended, container) = match context.runtime.adopt(&dir).await {
            Ok(Adoption::Running(handle)) => {
                let pid = handle.container.pid.cast_unsigned();
                let ran_ms = u64::try_from(handle.container.age().as_millis()).unwrap_or(u64::MAX);
                let address = record.address.or_else(|| pod.map(|pod| ip_of(pod.address)));
                let address = address.unwrap_or(Ipv4Addr::LOCALHOST).into();
                let container = Container::watch(context, uid, Name::new(name), address, handle);
                (LiveContainerState::Running { pid, ran_ms }, former_exit(pod_dir, name, attempt), Some(container))
            }
            Ok(Adoption::Ended(status)) => {
                observe_end(&dir, &status);
                (LiveContainerState::Ended, Some((dir.clone(), status)), None)
            }
            // No container was started there: the attempt has not been made yet.
            Ok(Adoption::Absent) => continue,
            Err(error) => {
                tracing::warn!(dir = %dir.display(), error = with_causes(&error), "finding a container again");
                kill_everything_under(&dir).await;
                (
                    LiveContainerState::Ended,
                    Some((dir.clone(), ExitStatus::killed("it could not be found again"))),
                    None,
                )
            }
        };
        let started_at_ms = match state {
            // The record was lost.
            LiveContainerState::Running { ran_ms, .. } if record.started_at_ms == 0 => now_ms().saturating_sub(ran_ms),
            LiveContainerState::Running { .. } | LiveContainerState::Ended => record.started_at_ms,
        };
        let found = LiveContainer {
            name: Name::new(name),
            attempt,
            runs: record.runs,
            started_at_ms,
            state,
            exit_message: ended.as_ref().map(|(dir, exit)| exit_message(dir, exit, None)).unwrap_or_default(),
            last_exit: ended.map(|(_, exit)| Exit { code: exit.code, is_out_of_memory: exit.is_out_of_memory }),
            milestones: read_or_none(&dir, milestones::read(&dir))
                .or_else(|| record.has_milestones.then(Milestones::default)),
        };
        return Some((found, container));
    }
    None
}

fn observe_end(dir: &Path, status: &ExitStatus) {
    fault_hooks::observe(|| Observation::Ended { at_ms: status.finished_at_ms.cast_unsigned(), dir: dir.to_owned() });
}

/// The directory of the attempt before this one, if it is still there, and how that ended.
fn former_exit(pod_dir: &Path, name: &str, attempt: u32) -> Option<(PathBuf, ExitStatus)> {
    let former = layout::attempt_dir(pod_dir, name, attempt.checked_sub(1)?);
    read_or_none(&former, ExitStatus::read(&former)).map(|status| (former, status))
}

/// Why an attempt has ended: the reason of the runtime, or else `found`, and then the container's own termination message.
fn exit_message(dir: &Path, status: &ExitStatus, found: Option<String>) -> String {
    const COMMAND_NOT_FOUND: i32 = 127;
    let text = |read: std::io::Result<String>| read_or_none(dir, read.map(Some)).filter(|text| !text.is_empty());
    let of_log = || {
        let is_wanted = status.code != 0 && record_of(dir)?.falls_back_to_log;
        is_wanted.then(|| text(termination::end_of_log(dir)))?
    };
    let own = text(termination::message(dir)).or_else(of_log);
    let misfit = || record_of(dir).map(|record| record.misfit).filter(|misfit| status.code != 0 && !misfit.is_empty());
    let cause = status.message.clone().or(found);
    let misfit = misfit().filter(|_| cause.is_none() || status.code == COMMAND_NOT_FOUND);
    [cause, misfit, own].into_iter().flatten().collect::<Vec<_>>().join(": ")
}

/// The content of a file without which the container can be adopted, too.
fn read_or_none<T>(dir: &Path, read: std::io::Result<Option<T>>) -> Option<T> {
    let read = read.inspect_err(|error| tracing::warn!(dir = %dir.display(), %error, "reading a file of a container"));
    read.ok().flatten()
}

/// The address at which the containers of a pod listen, if one of them is running.
pub(crate) fn running_address(pod_dir: &Path) -> Option<Ipv4Addr> {
    let last = |name: &String| layout::attempts(pod_dir, name).last().copied();
    layout::containers(pod_dir).iter().find_map(|name| {
        let dir = layout::attempt_dir(pod_dir, name, last(name)?);
        let shim = ShimFile::read(&dir).ok()??;
        let record: AttemptRecord = files::read_json_if_whole(&dir.join(ATTEMPT_FILE)).ok()??;
        record.address.filter(|_| shim.container.is_alive())
    })
}

/// Whether one of the containers in the manifest of a pod is running.
pub(crate) fn is_any_running(pod_dir: &Path) -> bool {
    let first_process = |name: &String| {
        let dir = layout::attempt_dir(pod_dir, name, *layout::attempts(pod_dir, name).last()?);
        Some(ShimFile::read(&dir).ok()??.container)
    };
    let names = layout::containers(pod_dir);
    names.iter().filter(|name| *name != FIRST_PROCESS).filter_map(first_process).any(|process| process.is_alive())
}

/// The network of a pod that has its own, if one of its containers is running.
pub(crate) fn running_network(pod_dir: &Path) -> Option<File> {
    layout::containers(pod_dir).iter().find_map(|name| {
        let dir = layout::attempt_dir(pod_dir, name, *layout::attempts(pod_dir, name).last()?);
        container_runtime::network::of_container(&dir).ok()?
    })
}

/// Asks [`shared_ports`] about the directory of a pod, if the pods of this node share a network.
async fn port_conflict(
    context: &NodeContext,
    uid: Uid,
    find: impl FnOnce(&Path) -> Option<String> + Send + 'static,
) -> Option<String> {
    let pod_dir = context.network.is_none().then(|| layout::pod_dir(&context.data_dir, uid))?;
    tokio::task::spawn_blocking(move || find(&pod_dir)).await.ok()?
}

/// Executes a probe once. The error is a sentence for users.
pub(crate) async fn probe(
    context: &NodeContext,
    uid: Uid,
    attempt_dir: &Path,
    address: Option<IpAddr>,
    probe: &spec::Probe,
) -> Result<(), String> {
    let ip = address.ok_or_else(|| "the container does not run".to_owned())?;
    if context.catalogue.has_stand_in() && record_of(attempt_dir).is_some_and(|record| record.is_stand_in) {
        return Ok(());
    }
    let port = |port: &u32| u16::try_from(*port).map_err(|_| format!("{port} is no port"));
    let check = match &probe.action {
        ProbeAction::Exec(argv) => {
            let exec = ExecContext::of(attempt_dir, &context.exe).map_err(|error| error.to_string())?;
            Probe::Exec { argv: argv.clone(), context: exec }
        }
        ProbeAction::HttpGet { path, port: number, host: _ } => {
            Probe::HttpGet { ip, port: port(number)?, path: path.clone(), http: probe.http.clone() }
        }
        ProbeAction::TcpSocket { port: number } => Probe::TcpSocket { ip, port: port(number)? },
        ProbeAction::Grpc { port: number, service } => {
            Probe::Grpc { ip, port: port(number)?, service: service.clone() }
        }
    };
    if let Some(number) = ports::of_probe(&probe.action).as_ref().map(port).transpose()? {
        let find = move |pod_dir: &Path| shared_ports::answered_by_other(pod_dir, ip, ports::effective(number));
        port_conflict(context, uid, find).await.map_or(Ok(()), Err)?;
    }
    let timeout = Duration::from_millis(probe.timeout_ms.max(1));
    let network = if context.network.is_some() { Network::Node } else { Network::Machine };
    context.near_pods(async move { probe::run(&check, network, timeout).await }).await
}

/// Executes a hook. The error is a sentence for users.
pub(crate) async fn hook(
    context: &NodeContext,
    uid: Uid,
    attempt_dir: &Path,
    address: Option<IpAddr>,
    hook: &spec::Hook,
    timeout: Duration,
) -> Result<(), String> {
    let (action, http) = match hook {
        spec::Hook::Exec(argv) => (ProbeAction::Exec(argv.clone()), spec::HttpOptions::default()),
        spec::Hook::HttpGet { path, port, host, port_name: _, http } => {
            (ProbeAction::HttpGet { path: path.clone(), port: *port, host: host.clone() }, http.clone())
        }
        spec::Hook::Sleep { ms } => {
            tokio::time::sleep(Duration::from_millis(*ms).min(timeout)).await;
            return Ok(());
        }
    };
    let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
    probe(context, uid, attempt_dir, address, &spec::Probe { action, http, timeout_ms, ..spec::Probe::default() }).await
}

async fn watch_until_exit(
    context: Arc<NodeContext>,
    uid: Uid,
    container: Name,
    handle: Handle,
    mut graces: watch::Receiver<Option<Duration>>,
) {
    let mut is_overdue = false;
    let status = match wait_or_stop(&context, &handle, &mut graces, &mut is_overdue).await {
        Ok(status) => status,
        Err(error) => {
            tracing::warn!(pod = %uid, %container, error = with_causes(&error), "watching; it is killed");
            kill_everything_under(&handle.dir).await;
            ExitStatus::killed("it could not be watched")
        }
    };
    observe_end(&handle.dir, &status);
    let mut conflict = None;
    if status.message.is_none() && status.code != 0 && graces.borrow().is_none() {
        let dir = handle.dir.clone();
        let find = move |pod_dir: &Path| {
            let record = record_of(&dir)?;
            let named: Vec<u16> = record.ports.into_iter().map(ports::effective).collect();
            shared_ports::cause_of_failure(pod_dir, &dir, record.address?.into(), &named)
        };
        conflict = port_conflict(&context, uid, find).await;
    }
    let grace = graces.borrow().filter(|grace| !grace.is_zero());
    if let Some(notice) = grace.and_then(|grace| notice_of_kill(&container, &status, grace, is_overdue)) {
        context.send_input(Input::Noticed { uid, notice }).await;
    }
    if layout::back_off_reset_file(&handle.dir).exists() {
        context.send_input(Input::BackOffReset { uid, container: container.clone() }).await;
    }
    let ExitStatus { code, is_out_of_memory, .. } = status;
    let no_backoff = layout::no_backoff_file(&handle.dir).exists();
    // This may read a long log.
    let reading = tokio::task::spawn_blocking(move || exit_message(&handle.dir, &status, conflict));
    let message = reading.await.unwrap_or_else(|error| format!("reading the termination message: {error}"));
    tracing::info!(pod = %uid, %container, code, reason = message, "ended");
    if context.settings.exit_delay_ms != 0 && container.as_str() != FIRST_PROCESS {
        tokio::time::sleep(Duration::from_millis(context.settings.exit_delay_ms)).await;
    }
    context.send_input(Input::ContainerExited { uid, container, code, message, is_out_of_memory, no_backoff }).await;
}

/// Why a container that was asked to stop had to be killed, if it had to.
fn notice_of_kill(container: &Name, status: &ExitStatus, grace: Duration, is_overdue: bool) -> Option<PodNotice> {
    let container = container.clone();
    // A hook may have used a part of the grace. Whole seconds keep the notices of repeated stops equal.
    let grace_ms = u64::try_from(grace.as_millis().next_multiple_of(1_000)).unwrap_or(u64::MAX);
    let Some(number) = status.ignored_signal else {
        return (is_overdue && status.code == KILLED_CODE).then_some(PodNotice::GraceExceeded { container, grace_ms });
    };
    let signal = match Signal::from_named_raw(number) {
        Some(Signal::TERM) => "SIGTERM".to_owned(),
        Some(Signal::INT) => "SIGINT".to_owned(),
        Some(Signal::QUIT) => "SIGQUIT".to_owned(),
        Some(_) | None => format!("signal {number}"),
    };
    Some(PodNotice::SignalIgnored {
        container,
        signal: signal.into(),
        grace_ms,
        has_waited: status.code == KILLED_CODE,
    })
}

/// Sets `is_overdue` if the grace ends before the container.
async fn wait_or_stop(
    context: &NodeContext,
    handle: &Handle,
    graces: &mut watch::Receiver<Option<Duration>>,
    is_overdue: &mut bool,
) -> Result<ExitStatus, RuntimeError> {
    let mut ended = std::pin::pin!(context.runtime.wait(handle));
    let mut kill_at: Option<Instant> = None;
    loop {
        tokio::select! {
            status = ended.as_mut() => return status,
            Ok(()) = graces.changed() => {
                let Some(grace) = *graces.borrow_and_update() else { continue };
                let offered = Instant::now() + grace;
                if kill_at.is_none() {
                    // A shim that cannot be signalled is killed after the grace, like any other.
                    let _ = handle.ask_to_end();
                }
                kill_at = Some(kill_at.map_or(offered, |at| at.min(offered)));
            }
            () = sleep_until(kill_at.unwrap_or_else(Instant::now)), if kill_at.is_some() => {
                *is_overdue = true;
                return context.runtime.kill(handle).await;
            }
        }
    }
}

/// Prepares everything that an attempt needs before it starts.
fn prepare(
    context: &NodeContext,
    pod_dir: &Path,
    pod: &AssignedPod,
    spec: &spec::Container,
    dir: &Path,
    env: &[(Name, String)],
) -> Result<(RunSpec, AttemptRecord), Failure> {
    let (mut run, resolved) = run_spec(context, pod_dir, pod, spec, env)?;
    let record = AttemptRecord {
        runs: resolved.description,
        misfit: run
            .privileges
            .user
            .and_then(|user| claims::misfit(context, pod, spec, user))
            .unwrap_or(resolved.misfit),
        is_stand_in: resolved.is_stand_in,
        started_at_ms: now_ms(),
        address: Some(ip_of(pod.address)),
        has_milestones: true,
        has_noted_image: true,
        falls_back_to_log: pod.template.falls_back_to_log(&spec.name),
        ports: ports::named(spec).filter(|port| port.protocol == Protocol::Tcp).map(|port| port.number).collect(),
    };
    let io = |error: std::io::Error| failure("StartFailed", format!("preparing container {}: {error}", spec.name));
    std::fs::create_dir_all(dir).map_err(io)?;
    if let Some(sandbox) = &mut run.sandbox {
        sandbox.shared_files.extend([termination::make_file(dir, &pod.template, &spec.name).map_err(io)?]);
    }
    files::write_json_of_boot(&dir.join(ATTEMPT_FILE), &record).map_err(io)?;
    Ok((run, record))
}

/// The wall-clock time.
fn now_ms() -> u64 {
    u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or_default()
}

fn drop_old_attempts(pod_dir: &Path, container: &str, attempt: u32) {
    let old = layout::attempts(pod_dir, container).into_iter().filter(|kept| kept + ATTEMPTS_KEPT <= attempt);
    for attempt in old {
        let dir = layout::attempt_dir(pod_dir, container, attempt);
        // A log that is being read is deleted after a later start.
        if !logs::has_readers(&log_path(&dir)) {
            // A directory that cannot be deleted only costs space.
            let _ = container_runtime::files::remove_tree(&dir);
        }
    }
}
