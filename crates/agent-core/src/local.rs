//! The volumes of one pod that end with it. They are created before its containers start, and updated when their
//! content changes, after the delay of the node's profile. Running containers do not wait for an update.

use crate::message::{Failure, Output, VolumeContent};
use crate::value_sources::{REASON_CONFIG, ValueSources};
use domain::agent::AssignedPod;
use domain::id::{Name, Uid};
use domain::spec::{Container, LocalSource, Mount};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The time before another attempt to create a volume.
pub const PLACE_RETRY_MS: u64 = 1_000;

/// The state of all these volumes.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalVolumes {
    by_name: BTreeMap<Name, Local>,
    failure: Option<Failure>,
    /// Whether the next step updates them without a delay.
    is_hurried: bool,
}

#[derive(Clone, Debug, Default)]
struct Local {
    /// The existing content.
    placed: Option<VolumeContent>,
    /// The content that is being written.
    in_flight: Option<VolumeContent>,
    retry_at_ms: u64,
    /// When the existing content is replaced, if it is outdated.
    update_at_ms: Option<u64>,
    failure: Option<Failure>,
}

impl LocalVolumes {
    /// Ends the delay of the pending updates. A kubelet refreshes the volumes of a pod whenever that changes, or starts a container.
    pub(crate) const fn hurry(&mut self) {
        self.is_hurried = true;
    }

    /// Takes the next steps to create and update the volumes. Afterwards, [`Self::failure`] has the reason if one is
    /// missing.
    pub(crate) fn advance(
        &mut self,
        now_ms: u64,
        uid: Uid,
        pod: &Arc<AssignedPod>,
        sources: ValueSources<'_>,
        out: &mut Vec<Output>,
    ) {
        self.failure = None;
        let delay_ms = if std::mem::take(&mut self.is_hurried) { 0 } else { sources.config.settings.file_delay_ms };
        for volume in &pod.template.local_volumes {
            let content = sources.content(pod, volume);
            let mounts = |container: &Container| container.mounts.iter().any(|mount| mount.volume == volume.name);
            // A kubelet ignores a volume that no container mounts.
            if content.is_err() && !pod.template.every_container().any(mounts) {
                self.by_name.remove(&volume.name);
                continue;
            }
            let local = self.by_name.entry(volume.name.clone()).or_default();
            match content {
                Ok(content) => {
                    if let Some(content) = local.place(now_ms, delay_ms, content) {
                        let (pod, volume) = (Arc::clone(pod), volume.name.clone());
                        out.push(Output::PlaceVolume { uid, pod, volume, content });
                    }
                }
                Err(failure) => local.failure = Some(failure),
            }
            if local.placed.is_none() && self.failure.is_none() {
                self.failure.clone_from(&local.failure);
            }
        }
    }

    /// Whether all volumes of the containers exist.
    pub(crate) fn are_placed(&self) -> bool {
        self.by_name.values().all(|local| local.placed.is_some())
    }

    /// Why a container cannot start: it mounts a part of a volume, and the volume has no such file. An optional source
    /// need not have it.
    pub(crate) fn missing_part(&self, pod: &AssignedPod, container: &Container) -> Option<Failure> {
        let is_missing = |mount: &&Mount| match self.by_name.get(&mount.volume).and_then(|local| local.placed.as_ref())
        {
            Some(VolumeContent::Files(files)) => !files.keys().any(|file| is_part(file, &mount.sub_path)),
            Some(VolumeContent::Empty | VolumeContent::Memory { .. }) | None => false,
        };
        let mount = container
            .mounts
            .iter()
            .filter(|mount| !mount.sub_path.is_empty() && !mount.has_variables)
            .find(is_missing)?;
        let volume = pod.template.local_volumes.iter().find(|volume| volume.name == mount.volume)?;
        let origin = match &volume.source {
            LocalSource::Config { config, .. } if config.is_optional => return None,
            LocalSource::Config { config, .. } => format!("{} \"{}\"", config.kind.word(), config.name),
            LocalSource::Fields { .. }
            | LocalSource::EmptyDir { .. }
            | LocalSource::HostPath { .. }
            | LocalSource::Projected { .. } => format!("volume {}", volume.name),
        };
        let message = format!("couldn't find key {} in {origin}, which {} should show", mount.sub_path, mount.path);
        Some(Failure { reason: Name::new(REASON_CONFIG), message })
    }

    /// Why a volume is missing, if an error occurred.
    pub(crate) const fn failure(&self) -> Option<&Failure> {
        self.failure.as_ref()
    }

    pub(crate) fn on_placed(&mut self, now_ms: u64, volume: &Name, result: Result<(), Failure>) {
        let Some(local) = self.by_name.get_mut(volume) else { return };
        let content = local.in_flight.take();
        match result {
            Ok(()) => {
                local.placed = content;
                local.failure = None;
            }
            Err(failure) => {
                local.failure = Some(failure);
                local.retry_at_ms = now_ms + PLACE_RETRY_MS;
            }
        }
    }

    /// When volumes that could not be created are tried again, and outdated ones are updated.
    pub(crate) fn due_at_ms(&self) -> impl Iterator<Item = u64> {
        let waiting = self.by_name.values().filter(|local| local.failure.is_some() && local.in_flight.is_none());
        waiting.map(|local| local.retry_at_ms).chain(self.by_name.values().filter_map(|local| local.update_at_ms))
    }
}

/// Whether a file of a volume is the part that a mount shows, or is in it.
fn is_part(file: &str, sub_path: &str) -> bool {
    let names = |path: &str| path.split('/').filter(|name| !matches!(*name, "" | ".")).map(str::to_owned).collect();
    let (file, part): (Vec<String>, Vec<String>) = (names(file), names(sub_path));
    file.starts_with(&part)
}

impl Local {
    /// The content to write now, if there is any.
    fn place(&mut self, now_ms: u64, delay_ms: u64, content: VolumeContent) -> Option<VolumeContent> {
        if self.in_flight.as_ref().or(self.placed.as_ref()) == Some(&content) {
            self.update_at_ms = None;
            return None;
        }
        let latest_ms = if self.placed.is_some() { now_ms + delay_ms } else { now_ms };
        let update_at_ms = self.update_at_ms.map_or(latest_ms, |at_ms| at_ms.min(latest_ms));
        self.update_at_ms = Some(update_at_ms);
        if self.in_flight.is_some() || now_ms < self.retry_at_ms.max(update_at_ms) {
            return None;
        }
        self.update_at_ms = None;
        self.in_flight = Some(content.clone());
        Some(content)
    }
}
