//! Completes the faults that wait for a file operation, once a file system has seen it.

use agent::volume::UsedVolume;
use anyhow::Context as _;
use faults::{DiskEffect, DiskEvent, Fault, FaultKind};

use super::Launcher;
use super::pod_changes::FuseChange;
use super::power_loss::Outage;
use crate::{Notice, record};

impl Launcher {
    pub(super) async fn follow_triggers(&mut self) {
        for (id, change) in self.pod_changes.look() {
            if let Err(error) = self.complete(id, &change).await {
                self.notify(Notice::Failed { message: format!("fault {id}: {error:#}") });
                self.faults.end(|fault| fault.id == id);
                self.follow_pods();
            }
        }
    }

    async fn complete(&mut self, id: u64, change: &FuseChange) -> anyhow::Result<()> {
        let Some(fault) = self.end_if_fired(id, change)? else { return Ok(()) };
        let FaultKind::PowerLossAfter { nodes, torn_seed, off_ms, .. } = fault.kind else {
            return self.execute_ends(&[fault]);
        };
        self.faults.by = fault.by;
        self.on_power_loss(Outage { nodes, for_ms: off_ms, torn_seed, trigger: Some(id) }).await.map(drop)
    }

    /// Records the delayed syncs and the rejected operations that the file systems have seen since the last look.
    pub(super) fn record_hits(&mut self) -> anyhow::Result<()> {
        let waiting: Vec<_> = self.pod_changes.waiting().map(|(id, change)| (id, change.clone())).collect();
        waiting.iter().try_for_each(|(id, change)| self.record_hit(*id, change))
    }

    /// Records the first effect of a fault that continues after it.
    fn record_hit(&mut self, id: u64, FuseChange { volume, disk, fault }: &FuseChange) -> anyhow::Result<()> {
        let effect = match fault {
            disk_fs::Fault::Slow { .. } => disk.fired(fault)?.map(DiskEffect::DelayedSync),
            disk_fs::Fault::CountRejections { .. } => match disk.rejections(fault)? {
                count @ Some(1..) => Some(DiskEffect::Rejections(count)),
                Some(0) | None => None,
            },
            _ => None,
        };
        if let Some(effect) = effect {
            self.note_disk(volume, id, fault_hooks::true_ms(), effect)?;
            self.pod_changes.confirmed.insert(id);
        }
        Ok(())
    }

    /// Records the effects of the faults of volumes. A power loss would end the daemons that know of them.
    pub(super) fn record_disk_effects(&mut self) -> anyhow::Result<()> {
        for (id, change) in self.pod_changes.look() {
            if !matches!(change.fault, disk_fs::Fault::HangAfter { .. }) {
                self.end_if_fired(id, &change)?;
            }
        }
        Ok(())
    }

    /// Records the operation for which a fault has waited, and ends the fault. A slow, full or failing volume stays so.
    fn end_if_fired(&mut self, id: u64, change: &FuseChange) -> anyhow::Result<Option<Fault>> {
        if matches!(change.fault, disk_fs::Fault::Slow { .. } | disk_fs::Fault::CountRejections { .. }) {
            return self.record_hit(id, change).map(|()| None);
        }
        let Some(operation) = change.disk.fired(&change.fault)? else { return Ok(None) };
        if matches!(change.fault, disk_fs::Fault::FailSync { .. }) {
            self.note_disk(&change.volume, id, fault_hooks::true_ms(), DiskEffect::FailedSync(operation))?;
        }
        Ok(self.faults.end(|fault| fault.id == id).pop())
    }

    /// Records the effect of a fault on a volume, and returns it.
    pub(super) fn note_disk(
        &self,
        volume: &UsedVolume,
        fault: u64,
        at_ms: u64,
        effect: DiskEffect,
    ) -> anyhow::Result<DiskEvent> {
        let uid = volume.pods().into_iter().max();
        let name = uid.map(|uid| volume.name_in(uid)).transpose()?.flatten();
        let pod = uid.map(|uid| self.name_of(uid)).transpose()?.flatten();
        let event = DiskEvent { at_ms, fault, pod, volume: name.unwrap_or_else(|| volume.handle.clone()), effect };
        record::note_disk(&self.parts.layout, &event).context("recording the effect on a volume")?;
        Ok(event)
    }
}
