//! Brings about the faults of servers and agents: signals, restarts, and those of their disks and clocks.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use fault_hooks::DiskFault;
use fault_hooks::Observation;
use faults::{Fault, FaultKind, ProcessName};
use rustix::process::Signal;

use super::Launcher;
use crate::layout::random_hex;
use crate::{Refused, process};

/// How long a process may take to exit after a write has failed.
const EXIT_WITHIN: Duration = Duration::from_secs(10);

impl Launcher {
    /// Does not wait: the agent ends by itself after its pods.
    pub(super) fn shut_down(&mut self, target: ProcessName) -> anyhow::Result<()> {
        let process = self.running(target)?;
        if matches!(target, ProcessName::Server(_)) {
            return Err(Refused::new(format!("expected a node, not the server {target}"))
                .hint(format!("holdfast fault kill {target}"))
                .into());
        }
        if self.faults.list().iter().any(|fault: &Fault| fault.kind == FaultKind::Shutdown { target }) {
            return Err(Refused::new(format!("{target} is already being shut down"))
                .hint(format!("holdfast fault restart {target} --new-boot"))
                .into());
        }
        process.signal(Signal::POWER).map(drop).with_context(|| format!("shutting down {target}"))
    }

    pub(super) async fn restart(&mut self, target: ProcessName, new_boot: bool) -> anyhow::Result<()> {
        self.slot(target)?;
        if new_boot && matches!(target, ProcessName::Server(_)) {
            return Err(Refused::new(format!("--new-boot is only for nodes, and {target} is a server"))
                .hint(format!("holdfast fault restart {target}"))
                .into());
        }
        self.kill(target).await?;
        if new_boot {
            let (layout, file) = (self.parts.layout.clone(), self.parts.file.clone());
            tokio::task::spawn_blocking(move || process::kill_node(&layout, &file, target)).await??;
            self.renew_boot_id(target)?;
        }
        self.start(target)
    }

    /// The new id is written before the agent starts, so that no later start uses the boot id whose processes are gone.
    pub(super) fn renew_boot_id(&mut self, target: ProcessName) -> anyhow::Result<()> {
        let Some(node) = self.parts.file.nodes.get_mut(&target) else { return Ok(()) };
        let boot_id = std::mem::replace(&mut node.boot_id, random_hex()?);
        self.parts.file.write(&self.parts.layout)?;
        let fact = Observation::BootEnded { at_ms: fault_hooks::true_ms(), node: target.to_string(), boot_id };
        crate::record::note(&self.parts.layout, &fact);
        Ok(())
    }

    pub(super) fn pause(&mut self, target: ProcessName) -> anyhow::Result<()> {
        let process = self.running(target)?;
        if self.faults.is_paused(target) {
            return Err(Refused::new(format!("{target} is already paused"))
                .hint(format!("holdfast fault resume {target}"))
                .into());
        }
        process.signal(Signal::STOP).map(drop).with_context(|| format!("pausing {target}"))
    }

    pub(super) fn on_resume(&mut self, target: ProcessName) -> anyhow::Result<String> {
        self.running(target)?;
        if !self.faults.is_paused(target) {
            return Err(Refused::new(format!("{target} is not paused")).hint(crate::LIST_FAULTS).into());
        }
        let ended = self.faults.end(|fault| fault.kind == FaultKind::Pause { target });
        self.execute_ends(&ended)?;
        Ok(format!("{target} is resumed"))
    }

    /// Lets a process run again that a fault has paused, or that has ended because of its disk.
    pub(super) fn revive(&mut self, ended: &FaultKind) -> anyhow::Result<()> {
        match *ended {
            FaultKind::Pause { target } => {
                let process = self.slots.get(&target).and_then(|slot| slot.process);
                process
                    .map_or(Ok(true), |process| process.signal(Signal::CONT))
                    .with_context(|| format!("resuming {target}"))?;
            }
            FaultKind::Disk { target, fault: DiskFault::Full | DiskFault::Failing } => {
                match self.slots.get_mut(&target) {
                    Some(slot) if slot.process.is_some() => slot.disk_healed_at = Some(Instant::now()),
                    Some(slot) if !slot.is_ending => self.start(target)?,
                    _ => {}
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Restarts a process that has exited with an error right after a fault of its disk has ended. A write has failed just before.
    pub(super) fn revive_late(&mut self, name: ProcessName) -> anyhow::Result<()> {
        let slot = self.slot(name)?;
        let has_failed = slot.exit_status.and_then(|status| status.code()).is_some_and(|code| code != 0);
        let is_just_healed = slot.disk_healed_at.is_some_and(|at| at.elapsed() < EXIT_WITHIN);
        let fails_again = matches!(self.faults.injected_into(name).disk, Some(DiskFault::Full | DiskFault::Failing));
        if has_failed && is_just_healed && !fails_again { self.start(name) } else { Ok(()) }
    }

    pub(super) fn impose_on_processes(&mut self) -> anyhow::Result<()> {
        for (&name, slot) in &self.slots {
            let injected = self.faults.injected_into(name);
            if self.injected.insert(name, injected).unwrap_or_default() != injected {
                let told = injected.write(&self.parts.layout.instruments(name));
                let told = told.and_then(|()| slot.process.map_or(Ok(true), |process| process.signal(Signal::URG)));
                told.with_context(|| format!("imposing faults on {name}"))?;
            }
        }
        Ok(())
    }
}
