//! The changes to the volumes and clocks of pods that faults need. They are made again and again, because a fault also applies
//! to later pods and later mounts. They are saved before they are made, because pods outlive their launcher.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use agent::fake_clock;
use agent::volume::UsedVolume;
use anyhow::Context as _;
use container_runtime::files;
use faults::{DiskEffect, Fault, FaultKind, VolumeFault};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::pod_faults::SEARCH_PAUSE;
use super::{Launcher, volume_faults};
use crate::Notice;
use crate::layout::Layout;

/// How often the launcher asks whether the operation for which a fault waits has come.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The changes that are in effect.
#[derive(Debug, Default)]
pub(super) struct PodChanges {
    made: Vec<Change>,
    /// When the pods are looked for again.
    turn_at: Option<Instant>,
    /// When the file systems are asked for operations again.
    look_at: Option<Instant>,
    /// The IDs of the active faults that are known to have delayed a sync, or rejected an operation.
    pub(super) confirmed: BTreeSet<u64>,
    /// The ID of each active fault with the handles of its volumes, once it is recorded whether they count rejections.
    announced: BTreeSet<(u64, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    Full { volume: UsedVolume, former_reserve: u64 },
    Failed { volume: UsedVolume },
    Fuse(FuseChange),
    Clock { pod_dir: PathBuf, ahead_ms: i64 },
}

/// A fault of a FUSE file system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FuseChange {
    pub(super) volume: UsedVolume,
    pub(super) disk: disk_fs::Volume,
    pub(super) fault: disk_fs::Fault,
}

/// Whether a fault needs such changes.
pub(super) const fn changes_pods(kind: &FaultKind) -> bool {
    matches!(kind, FaultKind::Volume { .. } | FaultKind::PodClock { .. } | FaultKind::PowerLossAfter { .. })
}

impl Change {
    fn make(&self) -> anyhow::Result<()> {
        match self {
            Self::Full { volume, .. } => volume.fill().with_context(|| format!("filling volume {}", volume.handle)),
            Self::Failed { volume } => volume.fail().with_context(|| format!("stopping volume {}", volume.handle)),
            Self::Fuse(FuseChange { volume, disk, fault }) => {
                disk.impose(fault).with_context(|| format!("imposing a fault on volume {}", volume.handle))
            }
            Self::Clock { pod_dir, ahead_ms } => {
                fake_clock::set(pod_dir, *ahead_ms).context("setting the clock of a pod")
            }
        }
    }

    fn undo(&self) -> io::Result<()> {
        match self {
            Self::Full { volume, former_reserve } => volume.set_reserve(*former_reserve),
            Self::Failed { volume } => volume_faults::mend(volume),
            Self::Fuse(change) => volume_faults::lift(change),
            Self::Clock { pod_dir, .. } => fake_clock::set(pod_dir, 0),
        }
    }

    /// Whether this change overwrites an older one, which then needs no undoing.
    fn overwrites(&self, older: &Self) -> bool {
        match (self, older) {
            (Self::Clock { pod_dir, .. }, Self::Clock { pod_dir: older_dir, .. }) => pod_dir == older_dir,
            _ => self == older,
        }
    }
}

impl PodChanges {
    pub(super) async fn next_turn(&self) {
        match self.turn_at {
            Some(at) => tokio::time::sleep_until(at).await,
            None => std::future::pending().await,
        }
    }

    pub(super) async fn next_look(&self) {
        if self.waiting().next().is_none() {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep_until(self.look_at.unwrap_or_else(Instant::now)).await;
    }

    /// Returns the changes that wait for an operation, each with the ID of its fault.
    pub(super) fn look(&mut self) -> Vec<(u64, FuseChange)> {
        self.look_at = Some(Instant::now() + LOOK_EVERY);
        self.waiting().map(|(id, change)| (id, change.clone())).collect()
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = (u64, &FuseChange)> {
        self.made.iter().filter_map(|change| match change {
            Change::Fuse(change) => Some((change.fault.id().filter(|id| !self.confirmed.contains(id))?, change)),
            Change::Full { .. } | Change::Failed { .. } | Change::Clock { .. } => None,
        })
    }

    /// The change that makes a volume full; `None` while the volume is not mounted.
    fn full(&self, volume: UsedVolume) -> io::Result<Option<Change>> {
        let is_same = |change: &&Change| matches!(change, Change::Full { volume: full, .. } if *full == volume);
        if let Some(made) = self.made.iter().find(is_same) {
            return Ok(Some(made.clone()));
        }
        Ok(volume.reserve()?.map(|former_reserve| Change::Full { volume, former_reserve }))
    }
}

impl Launcher {
    pub(super) fn follow_pods(&mut self) {
        if let Err(error) = self.end_clocks_without_effect().and_then(|()| self.impose_on_pods()) {
            self.notify(Notice::Failed { message: format!("imposing a fault on a pod: {error:#}") });
        }
    }

    /// A later pod of the same name may not have asked for a clock that can be set.
    fn end_clocks_without_effect(&mut self) -> anyhow::Result<()> {
        for fault in self.faults.list() {
            if let FaultKind::PodClock { target, .. } = &fault.kind
                && let Some(pod) = self.find_started(target)?
                && !fake_clock::exists(&pod.dir())?
                && pod.dir().is_dir()
            {
                self.faults.end(|other| other.id == fault.id);
                self.notify(Notice::Failed {
                    message: format!("{target} was started without libfaketime, so fault {} is ended", fault.id),
                });
            }
        }
        Ok(())
    }

    /// Makes the changes of the active faults, and undoes all others.
    pub(super) fn impose_on_pods(&mut self) -> anyhow::Result<()> {
        let mut faults = self.faults.list();
        faults.retain(|fault| changes_pods(&fault.kind));
        let has_work = !faults.is_empty() || !self.pod_changes.made.is_empty();
        self.pod_changes.turn_at = has_work.then(|| Instant::now() + SEARCH_PAUSE);
        let changes = faults.iter().map(|fault| self.changes_of(fault)).collect::<anyhow::Result<Vec<_>>>()?;
        let wanted = changes.concat();
        // A file system forgets the effects of a fault that ends. A failure to record them must not keep the fault in effect.
        let recorded = if self.pod_changes.made == wanted { Ok(()) } else { self.record_hits() };
        let PodChanges { made, confirmed, announced, .. } = &mut self.pod_changes;
        if *made != wanted {
            let mut ended = made.iter().filter(|older| !wanted.iter().any(|change| change.overwrites(older)));
            ended.try_for_each(Change::undo).context("ending the fault of a pod")?;
            save(&self.parts.layout, &wanted).context("saving how to undo a fault")?;
            *made = wanted;
        }
        let is_active = |id: u64| faults.iter().any(|fault| fault.id == id);
        confirmed.retain(|id| is_active(*id));
        announced.retain(|(id, _)| is_active(*id));
        made.iter().try_for_each(Change::make)?;
        for (fault, changes) in faults.iter().zip(&changes) {
            changes.iter().try_for_each(|change| self.announce(fault.id, change))?;
        }
        recorded
    }

    /// Records whether a full or failing volume counts its rejections, once for each fault.
    fn announce(&mut self, id: u64, change: &Change) -> anyhow::Result<()> {
        let (volume, counter) = match change {
            Change::Full { volume, .. } | Change::Failed { volume } => (volume, None),
            Change::Fuse(FuseChange { volume, disk, fault: fault @ disk_fs::Fault::CountRejections { .. } }) => {
                (volume, Some((disk, fault)))
            }
            Change::Fuse(_) | Change::Clock { .. } => return Ok(()),
        };
        if self.pod_changes.announced.insert((id, volume.handle.clone())) {
            let count = counter.map(|(disk, fault)| disk.rejections(fault)).transpose()?.flatten();
            self.note_disk(volume, id, fault_hooks::true_ms(), DiskEffect::Rejections(count))?;
        }
        Ok(())
    }

    fn changes_of(&self, &Fault { id, ref kind, .. }: &Fault) -> anyhow::Result<Vec<Change>> {
        let layout = &self.parts.layout;
        let on_fuse = |volume: UsedVolume, fault| {
            Some(Change::Fuse(FuseChange { disk: volume.as_fuse(&layout.storage())?, volume, fault }))
        };
        let mut changes = Vec::new();
        match kind {
            FaultKind::PowerLossAfter { nodes, after, torn_seed, .. } => {
                for volume in nodes.iter().flat_map(|node| UsedVolume::of_node(&layout.process_dir(*node))) {
                    changes.extend(on_fuse(
                        volume,
                        disk_fs::Fault::HangAfter { id, pattern: after.clone(), tears: torn_seed.is_some() },
                    ));
                }
            }
            FaultKind::PodClock { target, ahead_ms } => {
                let pod = self.find_started(target)?;
                changes.extend(pod.map(|pod| Change::Clock { pod_dir: pod.dir(), ahead_ms: *ahead_ms }));
            }
            FaultKind::Volume { target, volume: name, fault, sync } => {
                let Some(pod) = self.find_started(target)? else { return Ok(changes) };
                for (_, volume) in volume_faults::volumes_of(&pod, name.as_deref())? {
                    // The counter comes first, so that it misses no rejection.
                    let rejecting = match fault {
                        VolumeFault::Full => Some(disk_fs::Fault::Full),
                        VolumeFault::Failing => Some(disk_fs::Fault::Failing),
                        VolumeFault::Slow { .. } | VolumeFault::FailSync => None,
                    };
                    if let Some(of) = rejecting.map(Box::new) {
                        changes.extend(on_fuse(volume.clone(), disk_fs::Fault::CountRejections { id, of }));
                    }
                    changes.extend(match fault {
                        VolumeFault::Full if volume.is_image() => self.pod_changes.full(volume)?,
                        VolumeFault::Failing if volume.is_image() => Some(Change::Failed { volume }),
                        VolumeFault::Full => on_fuse(volume, disk_fs::Fault::Full),
                        VolumeFault::Failing => on_fuse(volume, disk_fs::Fault::Failing),
                        VolumeFault::Slow { sync_ms } => {
                            on_fuse(volume, disk_fs::Fault::Slow { id, delay: Duration::from_millis(*sync_ms) })
                        }
                        VolumeFault::FailSync => {
                            on_fuse(volume, disk_fs::Fault::FailSync { id, pattern: sync.clone() })
                        }
                    });
                }
            }
            _ => {}
        }
        Ok(changes)
    }
}

fn path(layout: &Layout) -> PathBuf {
    layout.logs().join("undo-pod-changes.json")
}

fn save(layout: &Layout, changes: &[Change]) -> io::Result<()> {
    if changes.is_empty() {
        files::remove_entry(&path(layout))
    } else {
        files::write_json_of_boot(&path(layout), &changes)
    }
}

/// Undoes the changes that an earlier launcher has left.
pub(super) fn undo_saved(layout: &Layout) -> io::Result<()> {
    let Some(changes) = files::read_json_if_whole::<Vec<Change>>(&path(layout))? else { return Ok(()) };
    changes.iter().try_for_each(Change::undo)?;
    save(layout, &[])
}
