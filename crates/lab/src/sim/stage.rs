//! The actions of a simulated scenario so far, and its faults, with the same rules as in a local cluster.

use cli::commands::fault::end_request;
use fault_hooks::DiskFault;
use faults::{Endpoint, Fault, FaultKind, ProcessName};
use local_cluster::{Faults, Request};
use pod_network::faults::Harm;
use sim::scenario::{Action, Direction, Operation, Process, Scenario, Setup, Step};

use super::played::CLIENT;
use super::policy::until_unreachable_ms;
use super::script::check_sort;

/// The default grace of an agent for its pods.
const SHUTDOWN_GRACE_MS: u64 = agent::SHUTDOWN_GRACE_MS_DEFAULT;
/// How long `fault restart` takes on a local cluster, before it confirms the restart of a node that is cut off.
const REBOOT_MS_DEFAULT: u64 = 300;
/// The servers may notice the end of a lease this much later.
const LEASE_MARGIN_MS: u64 = 200;
/// When a restart is confirmed for the last time, on top of the lease and the grace that the scenario sets. By then, even a new leader
/// counts a node that is cut off as unreachable, and any other node has reported its new boot.
const CONFIRM_AFTER_MS: u64 = 5_000;

#[derive(Clone, Debug)]
pub(super) struct Stage {
    pub(super) scenario: Scenario,
    pub(super) faults: Faults,
    /// All faults so far, each with its true end.
    pub(super) record: Vec<Fault>,
    pub(super) now_ms: u64,
    /// How long a node takes to boot. `None` means that its agent starts at once.
    reboot_ms: Option<u64>,
}

impl Stage {
    pub(super) fn new(setup: Setup, now_ms: u64, reboot_ms: Option<u64>) -> Self {
        Self {
            scenario: Scenario { setup, steps: Vec::new() },
            faults: Faults::default(),
            record: Vec::new(),
            now_ms,
            reboot_ms,
        }
    }

    pub(super) fn put(&mut self, at_ms: u64, action: Action) {
        self.scenario.steps.push(Step { at_ms, action });
    }

    pub(super) fn operate(&mut self, at_ms: u64, operation: Operation) {
        self.put(at_ms, Action::Operate { client: CLIENT, operation });
    }

    /// The scenario whose faults are mended after this time.
    pub(super) fn until(mut self, until_ms: u64) -> Scenario {
        self.advance(until_ms);
        self.scenario.steps.sort_by_key(|step| step.at_ms);
        self.scenario.setup.faults_ms = until_ms + 1;
        self.scenario
    }

    /// Lets time pass, and ends the faults whose time is over.
    pub(super) fn advance(&mut self, to_ms: u64) {
        while let Some(end_ms) = self.faults.next_end_ms().filter(|end_ms| *end_ms <= to_ms) {
            self.now_ms = self.now_ms.max(end_ms);
            let ended = self.faults.end_due(end_ms);
            self.put_ends(&ended);
            for fault in ended {
                if let Request::Restart { target, new_boot } = end_request(&fault) {
                    self.restart(target, new_boot);
                }
            }
        }
        self.now_ms = self.now_ms.max(to_ms);
    }

    /// Carries out a request as the launcher of a local cluster does.
    pub(super) fn request(&mut self, request: &Request) -> Result<(), String> {
        let ended = match *request {
            Request::Heal { ref target } => self.faults.heal(target.as_ref()).map_err(|refused| refused.message)?,
            Request::End { id } => match end_request(self.faults.find(id).map_err(|refused| refused.message)?) {
                Request::End { .. } => self.faults.end(|fault| fault.id == id),
                restart => return self.request(&restart),
            },
            Request::Resume { target } if !self.faults.is_paused(target) => {
                return Err(format!("{target} is not paused"));
            }
            Request::Resume { target } => self.faults.end(|fault| fault.kind.stopped() == Some(target)),
            Request::Clear => self.faults.end(|fault| !fault.kind.needs_restart()),
            _ => return request.fault().map_or(Ok(()), |(kind, for_ms)| self.begin(kind, for_ms)),
        };
        self.put_ends(&ended);
        Ok(())
    }

    fn begin(&mut self, kind: FaultKind, for_ms: Option<u64>) -> Result<(), String> {
        check_sort(&kind).map_err(|error| error.to_string())?;
        if let Some(target) = kind.stopped() {
            let active = self.faults.list().into_iter().find(|fault| fault.kind.stopped() == Some(target));
            match (active.map(|fault| fault.kind), &kind) {
                (Some(active), _) if active.needs_restart() => {
                    return Err(format!("{target} is not running: {active}"));
                }
                (Some(_), FaultKind::Pause { .. }) => return Err(format!("{target} is already paused")),
                (_, FaultKind::Kill { .. }) => self.end_stop(target),
                _ => {}
            }
        }
        if let FaultKind::Restart { target, new_boot } = kind {
            self.end_stop(target);
            self.restart(target, new_boot);
        }
        let begun = self.faults.add(kind, self.now_ms, for_ms);
        // A fault of the very same links goes on, and only its delay and its end are others.
        let goes_on = |old: &Fault| !old.kind.on_links().is_empty() && ends_of(&old.kind) == ends_of(&begun.fault.kind);
        let (continued, ended): (Vec<Fault>, _) = begun.replaced.into_iter().partition(goes_on);
        self.record_ends(&continued);
        self.put_ends(&ended);
        beginnings_of(&begun.fault.kind).into_iter().for_each(|action| self.put(self.now_ms, action));
        self.record.push(Fault { until_ms: begun.fault.kind.is_momentary().then_some(self.now_ms), ..begun.fault });
        Ok(())
    }

    fn restart(&mut self, target: ProcessName, new_boot: bool) {
        self.put(self.now_ms, Action::Restart { target: process(target), new_boot });
        let (ProcessName::Node(node), true) = (target, new_boot) else { return };
        if let Some(reboot_ms) = self.reboot_ms {
            self.put(self.now_ms, Action::Kill { target: process(target) });
            self.put(self.now_ms + reboot_ms, Action::Restart { target: process(target), new_boot: false });
        }
        let cuts = self.faults.list().into_iter().filter(|fault| fault.kind.cuts_from_servers(target));
        if let Some(cut_ms) = cuts.map(|fault| fault.since_ms).min() {
            let unreachable_ms = cut_ms + until_unreachable_ms(&self.scenario.setup) + LEASE_MARGIN_MS;
            let booted_ms = self.now_ms + self.reboot_ms.unwrap_or(REBOOT_MS_DEFAULT);
            self.operate(booted_ms.max(unreachable_ms), Operation::ConfirmRestart { node });
        }
        let Setup { lease_ms, lease_grace_ms, .. } = self.scenario.setup;
        let after_ms = [self.reboot_ms, lease_ms, lease_grace_ms].into_iter().flatten().sum::<u64>() + CONFIRM_AFTER_MS;
        self.operate(self.now_ms + after_ms, Operation::ConfirmRestart { node });
    }

    /// Ends the fault that keeps a process from running.
    fn end_stop(&mut self, target: ProcessName) {
        let ended = self.faults.end(|fault| fault.kind.stopped() == Some(target));
        self.put_ends(&ended);
    }

    fn put_ends(&mut self, ended: &[Fault]) {
        self.record_ends(ended);
        ended.iter().flat_map(|fault| ends_of(&fault.kind)).for_each(|action| self.put(self.now_ms, action));
    }

    fn record_ends(&mut self, ended: &[Fault]) {
        for fault in self
            .record
            .iter_mut()
            .rev()
            .filter(|fault| ended.iter().any(|other| other.id == fault.id))
            .take(ended.len())
        {
            fault.until_ms = Some(self.now_ms);
        }
    }
}

/// The action for the links of one target. Simulated pods send nothing, so only links between processes count.
fn on_links(links: pod_network::faults::Fault<Endpoint>) -> Option<Action> {
    let links = links.among(|end: &Endpoint| end.process().map(process))?;
    let (target, mut from) = (links.target, links.others);
    // The same names in the same order are the same links.
    from.sort_unstable();
    from.dedup();
    let direction = match (links.is_in, links.is_out) {
        (true, true) => Direction::Both,
        (true, false) => Direction::In,
        (false, _) => Direction::Out,
    };
    match links.harm {
        Harm::Cut => Some(Action::Partition { target, from, direction }),
        Harm::Delay { delay_ms, jitter_ms } => Some(Action::Delay { target, from, direction, delay_ms, jitter_ms }),
        Harm::Loss { permille } => Some(Action::Loss { target, from, direction, permille }),
        Harm::Narrow { .. } => None,
    }
}

fn beginnings_of(kind: &FaultKind) -> Vec<Action> {
    vec![match *kind {
        FaultKind::Pause { target } => Action::Pause { target: process(target) },
        FaultKind::Kill { target } => Action::Kill { target: process(target) },
        FaultKind::Shutdown { target: ProcessName::Node(node) } => {
            Action::ShutDown { node, grace_ms: SHUTDOWN_GRACE_MS, off_ms: None }
        }
        FaultKind::Reset { target } => Action::Break { target: process(target) },
        FaultKind::Clock { target, ahead_ms } => Action::SetClock { target: process(target), ahead_ms },
        FaultKind::Disk { target, fault: DiskFault::Full } => Action::FillDisk { target: process(target) },
        FaultKind::Disk { target, fault: DiskFault::Failing } => {
            Action::FailDisk { target: process(target), after_steps: 0 }
        }
        FaultKind::Disk { target, fault: DiskFault::Slow { sync_ms } } => {
            Action::SlowDisk { target: process(target), sync_ms }
        }
        FaultKind::Crash { target: Endpoint::Pod { ref name, .. }, .. } => Action::CrashNamedPod { pod: name.clone() },
        _ => return kind.on_links().into_iter().filter_map(on_links).collect(),
    }]
}

/// The end of a fault; nothing if only a restart ends it.
fn ends_of(kind: &FaultKind) -> Vec<Action> {
    let end = |action| match action {
        Action::Partition { target, from, direction } => Some(Action::EndPartition { target, from, direction }),
        Action::Delay { target, from, direction, .. } => Some(Action::EndDelay { target, from, direction }),
        Action::Loss { target, from, direction, .. } => Some(Action::EndLoss { target, from, direction }),
        Action::Pause { target } => Some(Action::Resume { target }),
        Action::SetClock { target, .. } => Some(Action::SetClock { target, ahead_ms: 0 }),
        Action::FillDisk { target } | Action::FailDisk { target, .. } | Action::SlowDisk { target, .. } => {
            Some(Action::MendDisk { target })
        }
        _ => None,
    };
    beginnings_of(kind).into_iter().filter_map(end).collect()
}

const fn process(name: ProcessName) -> Process {
    match name {
        ProcessName::Server(number) => Process::Server(number),
        ProcessName::Node(number) => Process::Node(number),
    }
}
