//! One container of a pod: its attempts, its back-off and its probes. Knows nothing about other containers.
//!
//! A grace period or a `sleep` hook of 9223372036854775807 seconds never ends.

use crate::check::{Check, startup_ms_max};
use crate::expansion::expand_probe;
use crate::message::{
    Exit, Failure, Grace, HookKind, LiveContainer, LiveContainerState, Milestones, Output, ProbeKind, ProbeResult,
};
use crate::pull::Pull;
use crate::value_sources::ValueSources;
use domain::agent::AssignedPod;
use domain::id::{Name, Uid};
use domain::images::{PULL_FAILED, PULLING};
use domain::object::{COMPLETED, ContainerStatus, FAILED};
use domain::profile::NodeSettings;
use domain::spec::{Container, Hook, Probe, RestartPolicy};
use std::sync::Arc;

/// The wait after the first failure to start a container. It doubles with each further one, as the wait after an exit does.
pub const BACK_OFF_MS_FIRST: u64 = 1_000;
/// The least wait before the second restart with the policy `OnFailure`. It is that of Kubernetes, because a Job counts restarts: its `backoffLimit` must last as long.
const BACK_OFF_MS_FIRST_ON_FAILURE: u64 = 10_000;
/// The maximum wait.
pub const BACK_OFF_MS_MAX: u64 = 300_000;
/// A container that has run for this long is restarted without a wait when it ends.
pub const STEADY_AFTER_MS: u64 = 600_000;

/// After its preStop hook, a container has at least this much time to end, even if the hook has used up the grace.
pub const AFTER_HOOK_MS_MIN: u64 = 2_000;
/// The timeout of a postStart hook.
pub const POST_START_MS_MAX: u64 = 300_000;
/// The reason, in the word of Kubernetes, why a container is not ready if its postStart hook failed.
pub const REASON_POST_START: &str = "PostStartHookError";

/// The purpose of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// A regular container of the pod.
    Main,
    /// Must end successfully before the following containers start.
    Init,
    /// Must start before the following containers, and keeps running beside them.
    Sidecar,
}

/// The progress of the postStart hook in the current attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PostStart {
    Wanted,
    InFlight,
    Failed,
    Done,
}

/// The state of a container on this node.
#[derive(Clone, Debug)]
pub(crate) struct ContainerRun {
    name: Name,
    role: Role,
    restart: RestartPolicy,
    state: State,
    /// The number of the current attempt, or of the next one while the container waits.
    attempt: u32,
    back_off_ms: u64,
    pid: u32,
    runs: String,
    last_exit: Option<Exit>,
    exit_message: Name,
    failure: Failure,
    /// The probe that caused `failure`; `None` if it has another cause.
    failed_probe: Option<ProbeKind>,
    /// The message of the probe because of which the container was stopped. Kept until it has started again.
    restart_message: Option<String>,
    readiness: Check,
    liveness: Check,
    startup: Check,
    post_start: PostStart,
    milestones: Milestones,
    /// The milestones that are recorded for the next agent.
    saved_milestones: Milestones,
    /// How long the current attempt had run before this agent began; 0 if this agent has started it.
    ran_before_ms: u64,
    /// Whether the container was found running, and its readiness has not been checked since.
    is_unchecked: bool,
    pull: Pull,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting {
        until_ms: u64,
    },
    Starting,
    Running {
        since_ms: u64,
    },
    /// The preStop hook runs, or a sidecar waits for its turn. The container is stopped after that, or when its time is over.
    PreStop {
        since_ms: u64,
        begun_at_ms: u64,
        grace_ms: u64,
        is_over: bool,
    },
    /// The container was asked to stop, with this grace.
    Stopping {
        since_ms: u64,
        grace_ms: u64,
    },
    /// Ended, and will not be started again.
    Ended,
    /// An init container that has ended successfully.
    Done,
    /// A container of a bare pod that has ended, and that its restart policy does not start again.
    Finished,
}

impl ContainerRun {
    pub(crate) fn new(name: Name, role: Role, restart: RestartPolicy) -> Self {
        Self {
            name,
            role,
            restart,
            state: State::Waiting { until_ms: 0 },
            attempt: 0,
            back_off_ms: 0,
            pid: 0,
            runs: String::new(),
            last_exit: None,
            exit_message: Name::default(),
            failure: Failure::default(),
            failed_probe: None,
            restart_message: None,
            readiness: Check::default(),
            liveness: Check::default(),
            startup: Check::default(),
            post_start: PostStart::Done,
            milestones: Milestones::default(),
            saved_milestones: Milestones::default(),
            ran_before_ms: 0,
            is_unchecked: false,
            pull: Pull::default(),
        }
    }

    /// This container as a former agent left it.
    pub(crate) fn adopted(&self, live: &LiveContainer, spec: Option<&Container>) -> Self {
        let role = self.role;
        let mut run = Self {
            attempt: live.attempt,
            runs: live.runs.clone(),
            last_exit: live.last_exit,
            exit_message: live.exit_message.as_str().into(),
            ..Self::new(live.name.clone(), role, self.restart)
        };
        if let Some((kind, message)) = live.milestones.as_ref().and_then(|known| known.failed_probe.clone()) {
            run.failure = Failure { reason: Name::default(), message };
            run.failed_probe = Some(kind);
        }
        match live.state {
            LiveContainerState::Running { pid, ran_ms } => {
                run.pid = pid;
                run.resume(ran_ms, live.milestones.as_ref(), spec);
            }
            LiveContainerState::Ended => {
                run.attempt += 1;
                if role == Role::Init && live.last_exit.is_some_and(|exit| exit.code == 0) {
                    run.state = State::Done;
                } else if let Some(exit) = live.last_exit {
                    run.finish_if_final(exit.code);
                }
                run.restart_message = Some(run.failure.message.clone()).filter(|message| !message.is_empty());
            }
        }
        run
    }

    /// Goes on with an attempt that has run for `ran_ms`. Its hooks and its startup probe are not repeated if they have
    /// succeeded.
    fn resume(&mut self, ran_ms: u64, recorded: Option<&Milestones>, spec: Option<&Container>) {
        let [readiness, liveness, startup] = [
            spec.and_then(|spec| spec.readiness.as_ref()),
            spec.and_then(|spec| spec.liveness.as_ref()),
            spec.and_then(|spec| spec.startup.as_ref()),
        ];
        self.state = State::Running { since_ms: 0 };
        self.ran_before_ms = ran_ms;
        self.readiness = Check::resumed(ran_ms, readiness);
        self.liveness = Check::resumed(ran_ms, liveness);
        self.startup = Check::resumed(ran_ms, startup);
        self.saved_milestones = recorded.cloned().unwrap_or_default();
        self.milestones = recorded.cloned().unwrap_or_else(|| Milestones {
            is_post_start_done: true,
            // A container that runs for longer has started: the former agent would have stopped it otherwise.
            is_startup_done: startup.is_some_and(|probe| startup_ms_max(probe) <= ran_ms),
            ..Milestones::default()
        });
        self.startup.is_good = self.milestones.is_startup_done;
        // A postStart hook that was running when its agent ended has ended with it, so it runs again.
        let is_hook_over = self.milestones.is_post_start_done || spec.is_none_or(|spec| spec.post_start.is_none());
        self.post_start = if is_hook_over { PostStart::Done } else { PostStart::Wanted };
        // A container that has not started, or whose initial delay is not over, is known not to be ready.
        self.is_unchecked = if self.has_started(spec) {
            readiness.is_some_and(|probe| probe.initial_delay_ms <= ran_ms)
        } else {
            recorded.is_none()
        };
        if self.milestones.is_restarting {
            self.restart_message = Some(self.failure.message.clone()).filter(|message| !message.is_empty());
        }
    }

    /// The milestones, if they have changed since they were recorded for the last time; they count as recorded then.
    pub(crate) fn take_unsaved_milestones(&mut self) -> Option<(u32, Milestones)> {
        let has_process = match self.state {
            State::Running { .. } | State::PreStop { .. } | State::Stopping { .. } => true,
            State::Waiting { .. } | State::Starting | State::Ended | State::Done | State::Finished => false,
        };
        if !has_process || self.milestones == self.saved_milestones {
            return None;
        }
        self.saved_milestones.clone_from(&self.milestones);
        Some((self.attempt, self.milestones.clone()))
    }

    pub(crate) const fn name(&self) -> &Name {
        &self.name
    }

    pub(crate) const fn role(&self) -> Role {
        self.role
    }

    /// Whether the container has no process, and gets none unless it is started again.
    pub(crate) const fn is_down(&self) -> bool {
        matches!(self.state, State::Waiting { .. } | State::Ended | State::Done | State::Finished)
    }

    /// Whether the container waits for its next start.
    pub(crate) const fn is_waiting(&self) -> bool {
        matches!(self.state, State::Waiting { .. })
    }

    /// Whether the container was asked to start, and the result is not known yet.
    pub(crate) const fn is_starting(&self) -> bool {
        matches!(self.state, State::Starting)
    }

    /// Whether the containers after this one may start.
    pub(crate) fn lets_others_start(&self, spec: Option<&Container>) -> bool {
        match self.role {
            Role::Main => true,
            Role::Init => self.state == State::Done,
            Role::Sidecar => matches!(self.state, State::Running { .. }) && self.has_started(spec),
        }
    }

    /// Whether it is on its way to the end of a postStart hook.
    pub(crate) fn awaits_post_start(&self, spec: Option<&Container>) -> bool {
        let is_hook_open = matches!(self.post_start, PostStart::Wanted | PostStart::InFlight);
        spec.is_some_and(|spec| spec.post_start.is_some())
            && (self.is_starting() || matches!(self.state, State::Running { .. }) && is_hook_open)
    }

    /// Whether its postStart hook and its startup probe have succeeded.
    fn has_started(&self, spec: Option<&Container>) -> bool {
        let is_startup_over = self.startup.is_good || spec.is_none_or(|spec| spec.startup.is_none());
        self.post_start == PostStart::Done && is_startup_over
    }

    pub(crate) const fn is_unchecked(&self) -> bool {
        self.is_unchecked
    }

    pub(crate) fn on_started(
        &mut self,
        now_ms: u64,
        pid: u32,
        runs: String,
        spec: Option<&Container>,
        settings: &NodeSettings,
    ) {
        self.pid = pid;
        self.runs = runs;
        self.pull = Pull::default();
        // Until this probe succeeds again, its message is the only explanation of the restart.
        let restart_message = self.restart_message.take();
        let failed_probe = self.failed_probe.zip(restart_message.clone());
        self.failure = Failure { reason: Name::default(), message: restart_message.unwrap_or_default() };
        self.milestones = Milestones { failed_probe, ..Milestones::default() };
        self.saved_milestones = Milestones::default();
        self.ran_before_ms = 0;
        let check = |kind, probe| {
            if settings.probes_by_period {
                Check::by_period(now_ms, kind, probe)
            } else {
                Check::after_start(now_ms, probe)
            }
        };
        self.readiness = check(ProbeKind::Readiness, spec.and_then(|spec| spec.readiness.as_ref()));
        self.liveness = check(ProbeKind::Liveness, spec.and_then(|spec| spec.liveness.as_ref()));
        self.startup = check(ProbeKind::Startup, spec.and_then(|spec| spec.startup.as_ref()));
        let has_hook = spec.is_some_and(|spec| spec.post_start.is_some());
        self.post_start = if has_hook { PostStart::Wanted } else { PostStart::Done };
        self.state = match self.state {
            State::Stopping { grace_ms, .. } => State::Stopping { since_ms: now_ms, grace_ms },
            State::Waiting { .. }
            | State::Starting
            | State::Running { .. }
            | State::PreStop { .. }
            | State::Ended
            | State::Done
            | State::Finished => State::Running { since_ms: now_ms },
        };
    }

    /// The attempt was not made, so the next one gets the same number.
    pub(crate) fn on_start_failed(&mut self, now_ms: u64, failure: Failure) {
        if failure.reason.as_str() == PULLING {
            self.pull.on_begun();
            self.state = State::Waiting { until_ms: u64::MAX };
        } else {
            self.back_off_ms = self.back_off_ms.max(BACK_OFF_MS_FIRST);
            self.state = State::Waiting { until_ms: now_ms + self.back_off_ms };
            self.back_off_ms = doubled(self.back_off_ms);
        }
        self.failure = failure;
    }

    pub(crate) fn on_pull_reported(&mut self, now_ms: u64, state: Failure) {
        if let State::Waiting { until_ms } = &mut self.state
            && self.pull.is_running()
        {
            if state.reason.as_str() == PULL_FAILED {
                *until_ms = self.pull.on_failed(now_ms);
            }
            self.failure = state;
        }
    }

    /// The back-off begins anew, because the failed starts say nothing about the program.
    pub(crate) fn on_image_arrived(&mut self, now_ms: u64) {
        if let State::Waiting { until_ms } = &mut self.state {
            (*until_ms, self.back_off_ms) = (now_ms, 0);
        }
    }

    pub(crate) const fn reset_back_off(&mut self) {
        self.back_off_ms = 0;
    }

    /// `first_ms` is the wait before the second restart. Without it, the restart is immediate, and does not count.
    pub(crate) fn on_exited(&mut self, now_ms: u64, exit: Exit, message: &str, first_ms: Option<u64>) {
        let code = exit.code;
        let since_ms = match self.state {
            State::Running { since_ms } | State::PreStop { since_ms, .. } | State::Stopping { since_ms, .. } => {
                since_ms
            }
            State::Starting => now_ms,
            State::Waiting { .. } | State::Ended | State::Done | State::Finished => return,
        };
        if since_ms + STEADY_AFTER_MS <= now_ms + self.ran_before_ms {
            self.back_off_ms = 0;
        }
        let delay_ms = first_ms.map_or(0, |_| self.back_off_ms);
        if let Some(first_ms) = first_ms {
            self.back_off_ms = doubled(delay_ms).max(first_ms);
            if self.restart == RestartPolicy::OnFailure {
                self.back_off_ms = self.back_off_ms.max(BACK_OFF_MS_FIRST_ON_FAILURE);
            }
        }
        self.attempt += 1;
        self.pid = 0;
        self.last_exit = Some(exit);
        self.exit_message = message.into();
        self.is_unchecked = false;
        if self.role == Role::Init && code == 0 {
            self.failure = Failure::default();
            self.state = State::Done;
            return;
        }
        if self.finish_if_final(code) {
            return;
        }
        self.state = State::Waiting { until_ms: now_ms + delay_ms };
        self.failure = if delay_ms == 0 {
            Failure { reason: Name::default(), message: self.restart_message.clone().unwrap_or_default() }
        } else {
            let why = self.restart_message.as_ref().map(|found| format!("{found}; ")).unwrap_or_default();
            // The end of a termination message, which may be the end of a log, is nearest to the cause.
            let message = message.trim().lines().next_back().unwrap_or_default();
            let colon = if message.is_empty() { "" } else { ": " };
            let ended = format!("container {} ended with exit code {code}{colon}{message}", self.name);
            let message = format!("{why}{ended}; it starts again {delay_ms} ms later");
            Failure { reason: Name::new("CrashLoopBackOff"), message }
        };
    }

    /// Returns whether the container has ended for good with this exit code.
    fn finish_if_final(&mut self, code: i32) -> bool {
        let is_final = match self.restart {
            RestartPolicy::Always => false,
            RestartPolicy::OnFailure => code == 0,
            RestartPolicy::Never => true,
        };
        if is_final && self.role != Role::Sidecar {
            self.state = State::Finished;
            let message = format!("container {} ended with exit code {code}", self.name);
            self.failure = Failure { reason: Name::new(if code == 0 { COMPLETED } else { FAILED }), message };
        }
        self.state == State::Finished
    }

    /// Whether it has succeeded, if it has ended for good.
    pub(crate) fn outcome(&self) -> Option<bool> {
        (self.state == State::Finished).then(|| self.last_exit.is_some_and(|exit| exit.code == 0))
    }

    pub(crate) fn on_probed(
        &mut self,
        now_ms: u64,
        attempt: u32,
        kind: ProbeKind,
        result: ProbeResult,
        spec: &Container,
    ) {
        if self.attempt != attempt || !matches!(self.state, State::Running { .. }) {
            return;
        }
        let (check, probe) = self.check_of(kind, spec);
        let Some(probe) = probe else { return };
        let count = check.end(now_ms, kind, result.is_ok, probe);
        let failure_count = check.failure_count;
        let is_checked = match kind {
            ProbeKind::Readiness => count.is_some(),
            ProbeKind::Liveness => false,
            // A container that has not started is not ready; no other check is needed for that.
            ProbeKind::Startup => !result.is_ok || spec.readiness.is_none(),
        };
        self.is_unchecked &= !is_checked;
        let Some(is_good) = count else { return };
        if is_good {
            self.milestones.is_startup_done |= kind == ProbeKind::Startup;
            if let (ProbeKind::Startup, Some(liveness)) = (kind, &spec.liveness) {
                self.liveness.skip_missed(now_ms, liveness);
            }
            // The failure of another probe stays.
            if self.failed_probe == Some(kind) {
                self.failure = Failure::default();
                self.failed_probe = None;
                self.milestones.failed_probe = None;
            }
        } else if failure_count == probe.failure_threshold.max(1) {
            // Only the check that reaches the threshold changes the message. Later ones may differ in every detail, and
            // each difference would be reported.
            let message = format!("{kind} of {} fails: {}", self.name, result.message);
            self.failure = Failure { reason: Name::default(), message };
            self.failed_probe = Some(kind);
        }
    }

    /// Takes the next steps to start the container, or to check it while it runs.
    pub(crate) fn keep_running(
        &mut self,
        now_ms: u64,
        uid: Uid,
        pod: &Arc<AssignedPod>,
        sources: ValueSources<'_>,
        out: &mut Vec<Output>,
    ) {
        let Some(spec) = pod.template.every_container().find(|c| c.name == self.name) else { return };
        match self.state {
            State::Waiting { until_ms } if until_ms <= now_ms || self.pull.is_outdated(&sources.pull_secrets(pod)) => {
                let env = match sources.variables(pod, spec) {
                    Ok(env) => env,
                    // The container starts when the missing object appears, which the assignment contains.
                    Err(missing) => return self.wait_for(&missing),
                };
                self.state = State::Starting;
                let (container, attempt) = (self.name.clone(), self.attempt);
                let pull_secrets = sources.pull_secrets(pod);
                self.pull.on_start(pull_secrets.clone());
                out.push(Output::StartContainer { uid, pod: Arc::clone(pod), container, attempt, env, pull_secrets });
            }
            State::Waiting { .. } => self.pull.advance(now_ms, &mut self.failure),
            State::Running { .. } => self.watch(now_ms, uid, spec, pod.template.grace_ms, out),
            State::PreStop { .. } => self.finish_pre_stop(now_ms, uid, out),
            State::Starting | State::Stopping { .. } | State::Ended | State::Done | State::Finished => {}
        }
    }

    /// Sets the reason why the container cannot start.
    pub(crate) fn wait_for(&mut self, missing: &Failure) {
        if matches!(self.state, State::Waiting { .. }) && *missing != Failure::default() {
            self.failure = missing.clone();
        }
    }

    /// Handles a running container: first its hook, then its startup probe, then the other probes.
    fn watch(&mut self, now_ms: u64, uid: Uid, spec: &Container, grace_ms: u64, out: &mut Vec<Output>) {
        if self.milestones.is_restarting {
            // A former agent has begun to stop it.
            return self.stop(now_ms, uid, Some(spec), grace_ms, out);
        }
        // If a former agent has begun another stop, its reason is gone. The next stop begins anew.
        self.milestones.grace = None;
        self.milestones.is_pre_stop_done = false;
        match (self.post_start, &spec.post_start) {
            (PostStart::Wanted, Some(hook)) => {
                self.post_start = PostStart::InFlight;
                self.run_hook(uid, HookKind::PostStart, hook, POST_START_MS_MAX, out);
                return;
            }
            (PostStart::InFlight, _) => return,
            (PostStart::Failed, _) => {
                self.milestones.is_restarting = true;
                return self.stop(now_ms, uid, Some(spec), grace_ms, out);
            }
            (PostStart::Wanted, None) | (PostStart::Done, _) => {}
        }
        let fatal_probe = [(&self.startup, &spec.startup), (&self.liveness, &spec.liveness)]
            .into_iter()
            .find_map(|(check, probe)| probe.as_ref().filter(|probe| check.has_failed(probe)));
        if let Some(probe) = fatal_probe {
            self.restart_message = Some(self.failure.message.clone());
            self.milestones.failed_probe = self.failed_probe.zip(self.restart_message.clone());
            self.milestones.is_restarting = true;
            return self.stop(now_ms, uid, Some(spec), probe.grace_ms.unwrap_or(grace_ms), out);
        }
        if !self.has_started(Some(spec)) {
            return self.probe(now_ms, uid, ProbeKind::Startup, spec, out);
        }
        self.probe(now_ms, uid, ProbeKind::Readiness, spec, out);
        self.probe(now_ms, uid, ProbeKind::Liveness, spec, out);
    }

    pub(crate) fn on_hook_done(&mut self, attempt: u32, kind: HookKind, result: Result<(), String>) {
        if self.attempt != attempt {
            return;
        }
        match (kind, &mut self.state) {
            (HookKind::PostStart, State::Running { .. }) => match result {
                Ok(()) => {
                    self.post_start = PostStart::Done;
                    self.milestones.is_post_start_done = true;
                }
                Err(error) => {
                    self.post_start = PostStart::Failed;
                    let message = format!("{kind} of {} failed: {error}", self.name);
                    self.failure = Failure { reason: Name::new(REASON_POST_START), message };
                }
            },
            // The container is stopped next, whether the hook succeeded or not.
            (HookKind::PreStop, State::PreStop { is_over, .. }) => *is_over = true,
            (HookKind::PostStart | HookKind::PreStop, _) => {}
        }
    }

    /// Kills the container because its volume is gone. Its restart policy says whether it starts again.
    pub(crate) fn restart(&mut self, now_ms: u64, uid: Uid, why: &str, out: &mut Vec<Output>) {
        if !self.is_down() {
            self.restart_message = Some(why.to_owned());
            self.milestones.is_restarting = true;
            self.stop(now_ms, uid, None, 0, out);
        }
    }

    /// Stops the container. It stays stopped unless [`Self::keep_running`] is called again. The preStop hook runs
    /// first, and its duration counts towards the grace.
    pub(crate) fn stop(
        &mut self,
        now_ms: u64,
        uid: Uid,
        spec: Option<&Container>,
        grace_ms: u64,
        out: &mut Vec<Output>,
    ) {
        let since_ms = match self.state {
            State::Waiting { .. } | State::Ended => {
                self.state = State::Ended;
                return;
            }
            State::Done | State::Finished => return,
            State::PreStop { since_ms, begun_at_ms, grace_ms: former_ms, is_over } => {
                let grace_ms = grace_ms.min(former_ms);
                self.state = State::PreStop { since_ms, begun_at_ms, grace_ms, is_over };
                return self.finish_pre_stop(now_ms, uid, out);
            }
            State::Stopping { grace_ms: former_ms, .. } if former_ms <= grace_ms => return,
            State::Running { since_ms } => {
                if self.milestones.grace.is_some() || self.due_pre_stop(spec, grace_ms).is_some() {
                    self.prepare_stop(now_ms, uid, spec, grace_ms, out);
                    return self.finish_pre_stop(now_ms, uid, out);
                }
                self.begin_grace(grace_ms);
                since_ms
            }
            State::Stopping { since_ms, .. } => since_ms,
            State::Starting => 0,
        };
        self.state = State::Stopping { since_ms, grace_ms };
        out.push(Output::StopContainer { uid, container: self.name.clone(), grace_ms });
    }

    fn due_pre_stop<'a>(&self, spec: Option<&'a Container>, grace_ms: u64) -> Option<&'a Hook> {
        spec?.pre_stop.as_ref().filter(|_| 0 < grace_ms && !self.milestones.is_pre_stop_done)
    }

    /// Records the beginning of a grace for the next agent.
    const fn begin_grace(&mut self, length_ms: u64) {
        if length_ms > 0 {
            self.milestones.grace = Some(Grace { passed_ms: 0, length_ms });
        }
    }

    /// Begins the grace and the preStop hook, or continues those that a former agent has begun. The signal waits for
    /// [`Self::stop`], or for the end of the grace.
    pub(crate) fn prepare_stop(
        &mut self,
        now_ms: u64,
        uid: Uid,
        spec: Option<&Container>,
        mut grace_ms: u64,
        out: &mut Vec<Output>,
    ) {
        if let State::Running { since_ms } = self.state {
            let mut hook = self.due_pre_stop(spec, grace_ms).cloned();
            if let Some(begun) = self.milestones.grace {
                let passed_ms = begun.passed_ms + now_ms;
                // Only a grace of 0 kills the container without a signal.
                grace_ms = grace_ms.min(begun.length_ms.min(grace_ms).saturating_sub(passed_ms).max(1));
                // The hook has ended with the former agent, and must not run twice. Only a sleep can be continued.
                hook = match hook {
                    Some(Hook::Sleep { ms }) if ms > passed_ms => Some(Hook::Sleep { ms: ms - passed_ms }),
                    _ => None,
                };
            } else {
                self.begin_grace(grace_ms);
            }
            self.state = State::PreStop { since_ms, begun_at_ms: now_ms, grace_ms, is_over: hook.is_none() };
            if let Some(hook) = &hook {
                // A hook that uses up the grace runs on until its container is killed.
                self.run_hook(uid, HookKind::PreStop, hook, grace_ms.saturating_add(AFTER_HOOK_MS_MIN), out);
            }
        }
        if self.pre_stop_ends_at_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            self.finish_pre_stop(now_ms, uid, out);
        }
    }

    /// Stops the container once its preStop hook has ended, or the time for the hook is over.
    fn finish_pre_stop(&mut self, now_ms: u64, uid: Uid, out: &mut Vec<Output>) {
        let State::PreStop { since_ms, begun_at_ms, grace_ms, is_over } = self.state else { return };
        let left_ms = begun_at_ms.saturating_add(grace_ms).saturating_sub(now_ms);
        if is_over || left_ms == 0 {
            self.milestones.is_pre_stop_done = true;
            // With a grace of 0, the container is killed, and nothing is waited for.
            let given_ms = if grace_ms == 0 { 0 } else { left_ms.max(AFTER_HOOK_MS_MIN) };
            // Only a grace shorter than the requested one may shorten this stop.
            self.state = State::Stopping { since_ms, grace_ms: grace_ms.min(given_ms) };
            out.push(Output::StopContainer { uid, container: self.name.clone(), grace_ms: given_ms });
        }
    }

    fn run_hook(&self, uid: Uid, kind: HookKind, hook: &Hook, timeout_ms: u64, out: &mut Vec<Output>) {
        let (container, attempt, hook) = (self.name.clone(), self.attempt, hook.clone());
        out.push(Output::RunHook { uid, container, attempt, kind, hook, timeout_ms });
    }

    /// When the time for the preStop hook is over; `None` if no such hook is running.
    pub(crate) const fn pre_stop_ends_at_ms(&self) -> Option<u64> {
        match self.state {
            State::PreStop { begun_at_ms, grace_ms, .. } => Some(begun_at_ms.saturating_add(grace_ms)),
            State::Waiting { .. }
            | State::Starting
            | State::Running { .. }
            | State::Stopping { .. }
            | State::Ended
            | State::Done
            | State::Finished => None,
        }
    }

    pub(crate) fn next_at_ms(&self, spec: Option<&Container>) -> Option<u64> {
        match self.state {
            State::Waiting { until_ms } => self.pull.next_at_ms().or(Some(until_ms).filter(|at_ms| *at_ms != u64::MAX)),
            State::Running { .. } if self.post_start == PostStart::Done => {
                let started = self.has_started(spec);
                let due = |is_asked: bool, probe: Option<&Probe>, check: &Check| {
                    (is_asked && probe.is_some() && !check.is_in_flight).then_some(check.next_at_ms)
                };
                let checks = [
                    due(!started, spec.and_then(|spec| spec.startup.as_ref()), &self.startup),
                    due(started, spec.and_then(|spec| spec.readiness.as_ref()), &self.readiness),
                    due(started, spec.and_then(|spec| spec.liveness.as_ref()), &self.liveness),
                ];
                checks.into_iter().flatten().min()
            }
            State::PreStop { .. } => self.pre_stop_ends_at_ms(),
            State::Running { .. }
            | State::Starting
            | State::Stopping { .. }
            | State::Ended
            | State::Done
            | State::Finished => None,
        }
    }

    /// The reason why the container does not run or is not ready.
    pub(crate) const fn failure(&self) -> &Failure {
        &self.failure
    }

    pub(crate) fn status(&self, spec: Option<&Container>) -> ContainerStatus {
        let has_process = match self.state {
            State::Running { .. } | State::PreStop { .. } | State::Stopping { .. } => 0 < self.pid,
            State::Waiting { .. } | State::Starting | State::Ended | State::Done | State::Finished => false,
        };
        let has_readiness = spec.is_some_and(|spec| spec.readiness.is_some());
        let is_ready = match self.state {
            State::Running { .. } => self.has_started(spec) && (self.readiness.is_good || !has_readiness),
            State::Done => true,
            State::Waiting { .. }
            | State::Starting
            | State::PreStop { .. }
            | State::Stopping { .. }
            | State::Ended
            | State::Finished => false,
        };
        let restart_count = match self.state {
            State::Waiting { .. } | State::Starting | State::Ended | State::Done | State::Finished => {
                self.attempt.saturating_sub(1)
            }
            State::Running { .. } | State::PreStop { .. } | State::Stopping { .. } => self.attempt,
        };
        ContainerStatus {
            name: self.name.clone(),
            is_running: has_process,
            is_ready,
            restart_count,
            pid: self.pid,
            runs: self.runs.as_str().into(),
            last_exit: self.last_exit.map(|exit| exit.code),
            was_out_of_memory: self.last_exit.is_some_and(|exit| exit.is_out_of_memory),
            exit_message: self.exit_message.clone(),
            reason: self.failure.reason.clone(),
            is_starting: has_process && !self.has_started(spec),
        }
    }

    const fn check_of<'a>(&mut self, kind: ProbeKind, spec: &'a Container) -> (&mut Check, Option<&'a Probe>) {
        match kind {
            ProbeKind::Readiness => (&mut self.readiness, spec.readiness.as_ref()),
            ProbeKind::Liveness => (&mut self.liveness, spec.liveness.as_ref()),
            ProbeKind::Startup => (&mut self.startup, spec.startup.as_ref()),
        }
    }

    fn probe(&mut self, now_ms: u64, uid: Uid, kind: ProbeKind, spec: &Container, out: &mut Vec<Output>) {
        let (check, probe) = self.check_of(kind, spec);
        let Some(probe) = probe.filter(|probe| check.begin(now_ms, probe)) else { return };
        let (container, attempt) = (self.name.clone(), self.attempt);
        match expand_probe(probe, &spec.env) {
            Some(probe) => out.push(Output::RunProbe { uid, container, attempt, kind, probe }),
            None => {
                let message = "its command is too long with the values of its variables".to_owned();
                self.on_probed(now_ms, attempt, kind, ProbeResult { is_ok: false, message }, spec);
            }
        }
    }
}

fn doubled(delay_ms: u64) -> u64 {
    (delay_ms * 2).clamp(BACK_OFF_MS_FIRST, BACK_OFF_MS_MAX)
}
