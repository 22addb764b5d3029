//! Begins and ends faults of all kinds, and records them.

use faults::{Endpoint, Fault, FaultKind};

use super::power_loss::Outage;
use super::{Launcher, check_is_awaited};
use crate::active_faults::Begun;
use crate::control::Client;
use crate::{Notice, Refused};

impl Launcher {
    pub(super) async fn on_begin(
        &mut self,
        kind: FaultKind,
        for_ms: Option<u64>,
        client: &Client,
    ) -> anyhow::Result<String> {
        match &kind {
            FaultKind::Partition { .. }
            | FaultKind::Delay { .. }
            | FaultKind::Loss { .. }
            | FaultKind::Bandwidth { .. }
            | FaultKind::OfPort { .. }
            | FaultKind::Bridge { .. }
            | FaultKind::Ring { .. }
            | FaultKind::Split { .. } => self.check_links(&kind)?,
            FaultKind::Disk { target, .. } | FaultKind::Clock { target, .. } => self.slot(*target).map(drop)?,
            FaultKind::Cpu { target, .. } => {
                target.process().into_iter().try_for_each(|name| self.slot(name).map(drop))?
            }
            FaultKind::Memory { target, .. } => self.check_has_groups(target)?,
            FaultKind::Crash { target, container, no_backoff } => {
                self.crash(target, container.as_deref(), *no_backoff)?
            }
            FaultKind::Reset { target } => self.slot(*target).map(|_| self.reset_links(*target))?,
            FaultKind::PodReset { target } => {
                let since_ms = fault_hooks::true_ms();
                self.reset_pod(target, since_ms)?;
                return self.add_fault(kind, since_ms, for_ms);
            }
            FaultKind::Pause { target } => self.pause(*target)?,
            FaultKind::Kill { target } => {
                self.running(*target)?;
                self.kill(*target).await?;
            }
            FaultKind::Shutdown { target } => self.shut_down(*target)?,
            FaultKind::Restart { target, new_boot } => self.restart(*target, *new_boot).await?,
            FaultKind::PodPause { target } => self.check_pauses(target)?,
            FaultKind::PodClock { target, .. } => {
                self.check_has_clock(target).await?;
                check_is_awaited(client, &self.parts.notices)?;
            }
            FaultKind::Volume { target, volume, fault, .. } => self.check_volumes(target, volume.as_deref(), *fault)?,
            FaultKind::PowerLossAfter { nodes, .. } => self.check_loses_power(nodes, Some("--after"))?,
            FaultKind::Damage { .. } => unreachable!("invariant: `on_asked` gives damage to a task"),
            FaultKind::OfAccount { account, fault } => return self.begin_for_account(account, fault, for_ms),
            FaultKind::PowerLoss { target } => return self.on_power_loss(Outage::new(vec![*target], for_ms)).await,
        }
        self.add_fault(kind, fault_hooks::true_ms(), for_ms)
    }

    /// Lists, records and imposes a fault. Returns the message for the user.
    pub(super) fn add_fault(&mut self, kind: FaultKind, since_ms: u64, for_ms: Option<u64>) -> anyhow::Result<String> {
        let Begun { fault, replaced } = self.faults.add(kind, since_ms, for_ms);
        if let Err(error) = self.record.begin(&fault) {
            self.notify(Notice::Failed { message: format!("recording a fault: {error}") });
        }
        if let Err(error) = self.track_hits(&fault) {
            self.notify(Notice::Failed { message: format!("recording the hits of a fault: {error}") });
        }
        let mut message = fault.kind.to_string();
        if !replaced.is_empty() {
            let replaced: Vec<String> = replaced.iter().map(|old| format!("{} ({})", old.id, old.kind)).collect();
            message = format!("{message}; this replaces fault {}", replaced.join(" and fault "));
        }
        if let Err(error) = self.execute_ends(&replaced) {
            // The list must not show a change of a pod that could not be made.
            if super::pod_changes::changes_pods(&fault.kind) {
                self.faults.end(|other| other.id == fault.id);
                self.follow_pods();
            }
            return Err(error);
        }
        // A start has a notice of its own.
        if !matches!(fault.kind, FaultKind::Restart { .. }) {
            self.notify(Notice::FaultBegan { fault });
        }
        Ok(message)
    }

    /// Ends a single fault. That of a process that does not run ends when the process is started.
    pub(super) fn on_end(&mut self, id: u64) -> anyhow::Result<String> {
        let fault = self.faults.find(id)?.clone();
        if let Some(target) = fault.kind.stopped().filter(|_| fault.kind.needs_restart()) {
            let new_boot = if matches!(fault.kind, FaultKind::Shutdown { .. }) { " --new-boot" } else { "" };
            return Err(Refused::new(format!("fault {id} ends when {target} is started: {}", fault.kind))
                .hint(format!("holdfast fault restart {target}{new_boot}"))
                .into());
        }
        let ended = self.faults.end(|other| other.id == id);
        self.execute_ends(&ended)?;
        Ok(format!("ended 1 fault: {}", fault.kind))
    }

    pub(super) fn on_heal(&mut self, target: Option<&Endpoint>) -> anyhow::Result<String> {
        if let Some(target) = target.and_then(Endpoint::process) {
            self.slot(target)?;
        }
        let ended = self.faults.heal(target)?;
        self.execute_ends(&ended)?;
        Ok(match ended.len() {
            0 => "no partitions or delays are active".into(),
            1 => "ended 1 fault".into(),
            count => format!("ended {count} faults"),
        })
    }

    pub(super) fn on_clear(&mut self) -> anyhow::Result<String> {
        let ended = self.faults.end(|fault| !fault.kind.needs_restart());
        self.execute_ends(&ended)?;
        self.restore_power()?;
        let killed: Vec<String> =
            self.faults.list().iter().filter_map(|fault| Some(fault.kind.stopped()?.to_string())).collect();
        Ok(match killed.as_slice() {
            [] => "all faults are ended".into(),
            names => format!("all other faults are ended; to restart: {}", names.join(", ")),
        })
    }

    pub(super) async fn end_due_faults(&mut self) {
        let (stopped, ended): (Vec<Fault>, _) =
            self.faults.end_due(fault_hooks::true_ms()).into_iter().partition(|fault| fault.kind.needs_restart());
        let mut outcomes = vec![self.execute_ends(&ended)];
        for Fault { kind, .. } in stopped {
            let Some(target) = kind.stopped() else { continue };
            outcomes.push(self.restart(target, matches!(kind, FaultKind::Shutdown { .. })).await);
        }
        for error in outcomes.into_iter().filter_map(Result::err) {
            self.notify(Notice::Failed { message: format!("{error:#}") });
        }
    }

    /// Brings about exactly the active faults, after these have ended.
    pub(super) fn execute_ends(&mut self, ended: &[Fault]) -> anyhow::Result<()> {
        self.restart_accounts(ended)?;
        self.impose_faults()?;
        for fault in ended {
            self.notify(Notice::FaultEnded { fault: fault.clone() });
            self.revive(&fault.kind)?;
        }
        Ok(())
    }

    pub(super) fn impose_faults(&mut self) -> anyhow::Result<()> {
        self.impose_on_processes()?;
        self.impose_on_accounts()?;
        self.impose_scarcity();
        self.impose_on_links()?;
        self.impose_on_pods()
    }

    pub(super) fn record_ends(&mut self) {
        if let Err(error) = self.record.keep(&self.faults.list(), fault_hooks::true_ms())
            // `down --purge` removes the record.
            && self.parts.layout.records().exists()
        {
            self.notify(Notice::Failed { message: format!("recording the end of a fault: {error}") });
        }
    }
}
