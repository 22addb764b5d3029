//! The power loss of nodes: their processes end, and their volumes lose all data that was not synced.

use agent::privileged::has_host_paths_of_pods;
use agent::volume::{CsiLink, UsedVolume};
use anyhow::Context as _;
use disk_model::Loss;
use domain::driver::DRIVER_FUSE;
use faults::{DiskEffect, FaultKind, ProcessName};
use rustix::process::Signal;

use super::Launcher;
use super::volume_faults::USE_FUSE;
use crate::layout::{ClusterFile, Layout};
use crate::procfs::PAUSE_MS_MAX;
use crate::{Refused, process};

/// How long the pause of the processes is waited for if all volumes hang already. Those that wait for one never get there.
const SHORT_PAUSE_MS_MAX: u64 = 50;

/// A request for a power loss.
#[derive(Clone, Debug)]
pub(super) struct Outage {
    pub(super) nodes: Vec<ProcessName>,
    /// Without a time, they are started again at once.
    pub(super) for_ms: Option<u64>,
    pub(super) torn_seed: Option<u64>,
    /// The ID of the fault that has waited for a file operation.
    pub(super) trigger: Option<u64>,
}

impl Outage {
    pub(super) const fn new(nodes: Vec<ProcessName>, for_ms: Option<u64>) -> Self {
        Self { nodes, for_ms, torn_seed: None, trigger: None }
    }
}

/// A volume that was mounted, and its loss if its driver knows that.
type Stopped = (UsedVolume, Option<Loss>);

impl Launcher {
    /// All nodes lose power at the same moment, or none does.
    pub(super) async fn on_power_loss(&mut self, outage: Outage) -> anyhow::Result<String> {
        let Outage { nodes, for_ms, torn_seed, trigger } = outage.clone();
        self.check_loses_power(&nodes, torn_seed.map(|_| "--torn"))?;
        self.record_disk_effects()?;
        if self.parts.file.profile.node_settings().is_silent_without_power {
            self.silence(&nodes)?;
        }
        for (_, slot) in self.slots.iter_mut().filter(|(name, _)| nodes.contains(name)) {
            slot.is_ending = true;
        }
        let began_ms = fault_hooks::true_ms();
        let (layout, file) = (self.parts.layout.clone(), self.parts.file.clone());
        let stopped = tokio::task::spawn_blocking(move || cut_power(&layout, &file, &outage)).await?;
        let stopped =
            stopped.context("the power loss is incomplete; `holdfast fault restart NODE --new-boot` starts a node")?;
        let mut lines = Vec::new();
        for (&target, volumes) in nodes.iter().zip(stopped) {
            self.kill(target).await?;
            self.renew_boot_id(target)?;
            self.faults.end(|fault| fault.kind.stopped() == Some(target));
            // The time without power counts from now, because the processes may have taken long to end.
            let for_ms = for_ms.map(|for_ms| for_ms.saturating_add(fault_hooks::true_ms() - began_ms));
            let id = trigger.unwrap_or(self.faults.next_id());
            self.add_fault(FaultKind::PowerLoss { target }, began_ms, for_ms)?;
            let lost = match volumes.len() {
                0 => "it had no volume".to_owned(),
                1 => "1 volume has lost its unsynced data".to_owned(),
                count => format!("{count} volumes have lost their unsynced data"),
            };
            let state = if for_ms.is_some() { "is without power" } else { "has lost power, and is started again" };
            let has_host_paths = has_host_paths_of_pods(&self.parts.layout.process_dir(target));
            let kept = if has_host_paths { "; its hostPath volumes have lost nothing" } else { "" };
            lines.push(format!("{target} {state}; {lost}{kept}"));
            for (volume, loss) in volumes {
                if let Some(loss) = loss {
                    lines.push(self.note_disk(&volume, id, began_ms, DiskEffect::Loss(loss))?.to_string());
                }
            }
        }
        if for_ms.is_none() {
            nodes.iter().try_for_each(|&node| self.start(node))?;
        }
        Ok(lines.join("\n"))
    }

    /// Keeps the peers of these nodes from learning that their processes end. It lasts until each node is started.
    fn silence(&mut self, nodes: &[ProcessName]) -> anyhow::Result<()> {
        self.faults.silent.extend(nodes);
        self.impose_on_links()?;
        let Some(networks) = &self.parts.pod_networks else { return Ok(()) };
        let mut numbers = nodes.iter().filter_map(|node| node.node_number());
        numbers.try_for_each(|number| networks.directory.unplug(number)).context("disconnecting the pods")
    }

    /// Starts all nodes that are without power.
    pub(super) fn restore_power(&mut self) -> anyhow::Result<()> {
        for fault in self.faults.list() {
            if let FaultKind::PowerLoss { target } = fault.kind {
                self.start(target)?;
            }
        }
        Ok(())
    }

    pub(super) fn check_loses_power(&self, nodes: &[ProcessName], fuse_flag: Option<&str>) -> anyhow::Result<()> {
        nodes.iter().try_for_each(|&node| self.running(node).map(drop))?;
        check_volumes(&self.parts.layout, nodes, fuse_flag)
    }
}

/// Whether the volumes of a node allow a power loss of that node alone.
pub fn can_lose_power(layout: &Layout, node: ProcessName) -> bool {
    check_volumes(layout, &[node], None).is_ok()
}

/// Refuses nodes that would keep unsynced data. `fuse_flag` is a given flag that only the driver `fuse` can follow.
fn check_volumes(layout: &Layout, nodes: &[ProcessName], fuse_flag: Option<&str>) -> anyhow::Result<()> {
    let mut volumes = Vec::new();
    for &node in nodes {
        volumes.extend(volumes_to_cut(layout, node)?);
    }
    if let Some(flag) = fuse_flag
        && volumes.is_empty()
    {
        return Err(Refused::new(format!("{flag} needs a node with a volume")).hint(crate::LIST_PODS).into());
    }
    let cut: Vec<_> = volumes.iter().map(UsedVolume::staging).collect();
    for volume @ UsedVolume { handle, driver, .. } in &volumes {
        let refused = match (volume.as_fuse(&layout.storage()), fuse_flag) {
            (None, Some(flag)) => {
                Refused::new(format!("{flag} cannot work on volume {handle}, because its driver is {driver}"))
                    .hint(USE_FUSE)
            }
            (Some(disk), _) if disk.has_died() => Refused::new(format!(
                "volume {handle} would lose nothing, because the process of its file system has died"
            ))
            .hint("holdfast fault crash pod/NAME mounts it again"),
            (Some(disk), _) if disk.nodes()?.iter().flatten().any(|node| !cut.contains(node)) => {
                Refused::new(format!("volume {handle} is also mounted on a node that would keep its power"))
                    .hint("name all nodes that use it: holdfast get pods -o wide")
            }
            _ => continue,
        };
        return Err(refused.into());
    }
    Ok(())
}

fn volumes_to_cut(layout: &Layout, node: ProcessName) -> Result<Vec<UsedVolume>, Refused> {
    if matches!(node, ProcessName::Server(_)) {
        return Err(
            Refused::new(format!("expected a node, not the server {node}")).hint(format!("holdfast fault kill {node}"))
        );
    }
    let dir = layout.process_dir(node);
    let mut links = agent::layout::pods(&dir).into_iter().flat_map(|pod| CsiLink::of_pod(&dir, pod));
    if let Some(CsiLink { name, .. }) = links.find(|link| link.is_mounted().unwrap_or(true)) {
        let text = format!("volume {name} of a pod on {node} may keep its unsynced data: it has a CSI driver");
        return Err(Refused::new(text).hint(USE_FUSE));
    }
    let volumes = UsedVolume::of_node(&dir);
    if volumes.is_empty() && has_host_paths_of_pods(&dir) {
        let text = format!("{node} would lose no data: it has only hostPath volumes, which keep their unsynced data");
        return Err(Refused::new(text).hint("put the data on a claim with `storageClassName: fuse`"));
    }
    match volumes.iter().find(|volume| !volume.is_image() && volume.driver != DRIVER_FUSE) {
        None => Ok(volumes),
        Some(UsedVolume { handle, driver, .. }) => Err(Refused::new(format!(
            "volume {handle} of {node} would keep its unsynced data, or some of it, because its driver is {driver}"
        ))
        .hint(USE_FUSE)),
    }
}

/// Returns the volumes that each node had mounted.
///
/// The processes are paused before an image stops, so that none sees its volume stop and still answers a client. They are killed afterwards, because
/// closing a file can write its data. One that waits for a FUSE file system ends only when that has ended.
fn cut_power(layout: &Layout, file: &ClusterFile, outage: &Outage) -> anyhow::Result<Vec<Vec<Stopped>>> {
    let used = || outage.nodes.iter().map(|&node| UsedVolume::of_node(&layout.process_dir(node)));
    let mut within_ms = SHORT_PAUSE_MS_MAX;
    for volume in used().flatten() {
        match volume.as_fuse(&layout.storage()) {
            Some(disk) => disk.hang()?,
            None => within_ms = PAUSE_MS_MAX,
        }
    }
    let paused = process::pause_nodes(layout, file, &outage.nodes, within_ms)?;
    let volumes: Vec<_> = used().collect();
    let stopped: anyhow::Result<_> = volumes.iter().map(|volumes| stop(layout, volumes, outage.torn_seed)).collect();
    // Also after an error, so that no process stays paused.
    for process in paused {
        process.signal(Signal::KILL)?;
    }
    let unmounting = |volume: &UsedVolume| format!("unmounting volume {}", volume.handle);
    for volume in volumes.iter().flatten() {
        volume.as_fuse(&layout.storage()).map_or(Ok(()), |disk| disk.stop()).with_context(|| unmounting(volume))?;
    }
    outage.nodes.iter().try_for_each(|&node| process::kill_node(layout, file, node))?;
    let stopped = stopped?;
    for volume in volumes.iter().flatten().filter(|volume| volume.is_image()) {
        volume.unmount().with_context(|| unmounting(volume))?;
    }
    Ok(stopped)
}

/// Stops those of the volumes that are mounted, and returns them.
fn stop(layout: &Layout, volumes: &[UsedVolume], torn_seed: Option<u64>) -> anyhow::Result<Vec<Stopped>> {
    let mut stopped = Vec::new();
    for volume in volumes {
        let context = || format!("stopping volume {}", volume.handle);
        if let Some(disk) = volume.as_fuse(&layout.storage()) {
            stopped.extend(disk.lose_power(torn_seed).with_context(context)?.map(|loss| (volume.clone(), Some(loss))));
        } else if volume.lose_power().with_context(context)? {
            stopped.push((volume.clone(), None));
        }
    }
    Ok(stopped)
}
