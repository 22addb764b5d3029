//! The power loss of nodes: their processes end, and their volumes lose all data that was not synced.

use agent::volume::{CsiLink, UsedVolume};
use anyhow::Context as _;
use faults::{FaultKind, ProcessName};

use super::Launcher;
use crate::layout::{ClusterFile, Layout};
use crate::{Refused, process};

impl Launcher {
    /// All nodes lose power at the same moment, or none does. Without a time, they are started again at once.
    pub(super) async fn on_power_loss(&mut self, nodes: &[ProcessName], for_ms: Option<u64>) -> anyhow::Result<String> {
        nodes.iter().try_for_each(|&node| self.check_loses_power(node))?;
        for (_, slot) in self.slots.iter_mut().filter(|(name, _)| nodes.contains(name)) {
            slot.is_ending = true;
        }
        let began_ms = self.clock.now_ms();
        let (layout, file, names) = (self.parts.layout.clone(), self.parts.file.clone(), nodes.to_vec());
        let counts = tokio::task::spawn_blocking(move || cut_power(&layout, &file, &names)).await?;
        let counts =
            counts.context("the power loss is incomplete; `holdfast fault restart NODE --new-boot` starts a node")?;
        let mut lines = Vec::new();
        for (&target, count) in nodes.iter().zip(counts) {
            self.kill(target).await?;
            self.renew_boot_id(target)?;
            self.faults.end(|fault| fault.kind.stopped() == Some(target));
            // The time without power counts from now, because the processes may have taken long to end.
            let for_ms = for_ms.map(|for_ms| for_ms.saturating_add(self.clock.now_ms() - began_ms));
            self.add_fault(FaultKind::PowerLoss { target }, began_ms, for_ms)?;
            let lost = match count {
                0 => "it had no volume".to_owned(),
                1 => "1 volume has lost its unsynced data".to_owned(),
                count => format!("{count} volumes have lost their unsynced data"),
            };
            let state = if for_ms.is_some() { "is without power" } else { "has lost power, and is started again" };
            let kept = if self.has_host_paths(target) { "; its hostPath volumes have lost nothing" } else { "" };
            lines.push(format!("{target} {state}; {lost}{kept}"));
        }
        if for_ms.is_none() {
            nodes.iter().try_for_each(|&node| self.start(node))?;
        }
        Ok(lines.join("\n"))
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

    fn has_host_paths(&self, node: ProcessName) -> bool {
        agent::privileged::has_host_paths_of_pods(&self.parts.layout.process_dir(node))
    }

    /// Refuses a node that would keep its unsynced data.
    fn check_loses_power(&self, node: ProcessName) -> Result<(), Refused> {
        self.running(node)?;
        if matches!(node, ProcessName::Server(_)) {
            return Err(Refused::new(format!("expected a node, not the server {node}"))
                .hint(format!("holdfast fault kill {node}")));
        }
        if !rustix::process::geteuid().is_root() {
            let text =
                "a power loss needs a cluster that runs as root, because only loop volumes can lose unsynced data";
            return Err(Refused::new(text).hint(format!("holdfast fault restart {node} --new-boot keeps that data")));
        }
        let dir = self.parts.layout.process_dir(node);
        let mut links = agent::layout::pods(&dir).into_iter().flat_map(|pod| CsiLink::of_pod(&dir, pod));
        if let Some(CsiLink { name, .. }) = links.find(|link| link.is_mounted().unwrap_or(true)) {
            let text = format!("volume {name} of a pod on {node} may keep its unsynced data: it has a CSI driver");
            return Err(Refused::new(text).hint("give its claim `storageClassName: loop`"));
        }
        let volumes = UsedVolume::of_node(&dir);
        if volumes.is_empty() && self.has_host_paths(node) {
            let text =
                format!("{node} would lose no data: it has only hostPath volumes, which keep their unsynced data");
            return Err(Refused::new(text).hint("put the data on a claim with `storageClassName: loop`"));
        }
        match volumes.iter().find(|volume| !volume.is_image()) {
            None => Ok(()),
            Some(UsedVolume { handle, driver, .. }) => Err(Refused::new(format!(
                "volume {handle} of {node} would keep its unsynced data, or some of it, because its driver is {driver}"
            ))
            .hint("give its claim `storageClassName: loop`; holdfast get pv shows the claim")),
        }
    }
}

/// Returns the number of volumes that each node had mounted.
///
/// The processes are paused first, so that none sees its volume stop and still answers a client. They are killed last, because
/// closing a file can write its data.
fn cut_power(layout: &Layout, file: &ClusterFile, nodes: &[ProcessName]) -> anyhow::Result<Vec<usize>> {
    process::pause_nodes(layout, file, nodes)?;
    let volumes: Vec<_> = nodes.iter().map(|&node| UsedVolume::of_node(&layout.process_dir(node))).collect();
    let counts: anyhow::Result<Vec<usize>> = volumes.iter().map(|volumes| stop(volumes)).collect();
    // Also after an error, so that no process stays paused.
    nodes.iter().try_for_each(|&node| process::kill_node(layout, file, node))?;
    let counts = counts?;
    for volume in volumes.iter().flatten() {
        volume.unmount().with_context(|| format!("unmounting volume {}", volume.handle))?;
    }
    Ok(counts)
}

/// Stops those of the volumes that are mounted, and returns their number.
fn stop(volumes: &[UsedVolume]) -> anyhow::Result<usize> {
    let mut count = 0;
    for volume in volumes {
        count += usize::from(volume.lose_power().with_context(|| format!("stopping volume {}", volume.handle))?);
    }
    Ok(count)
}
