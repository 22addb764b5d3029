//! Damages files in tasks beside the launcher's loop. A volume hangs while its storage is away, or while its CSI driver is paused,
//! which only the launcher can end.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agent::layout::volume_link;
use anyhow::Context as _;
use faults::{Damage, Endpoint, FaultKind};
use tokio::sync::{mpsc, oneshot};

use super::pods::StartedPod;
use super::volume_faults::{csi_link, volume_names, volumes_of};
use super::{Launcher, check_is_awaited, refusal};
use crate::control::{Asked, Client, Response};
use crate::damage::{self, Damaged};
use crate::{Notice, Refused};

/// How long each step in a volume may take.
const VOLUME_TIMEOUT: Duration = Duration::from_secs(6);

/// The fields of a [`FaultKind::Damage`].
#[derive(Debug)]
pub(super) struct DamageRequest {
    pub(super) target: Endpoint,
    pub(super) volume: Option<String>,
    pub(super) path: PathBuf,
    pub(super) damage: Damage,
    pub(super) seed: u64,
}

/// The result of a task, which the launcher has yet to record and to send.
#[derive(Debug)]
pub(super) struct DamageOutcome {
    request: DamageRequest,
    asked: Asked,
    result: anyhow::Result<Damaged>,
}

impl Launcher {
    pub(super) fn begin_damage(&mut self, request: DamageRequest, asked: Asked) {
        let pod = self.started(&request.target);
        let notices = self.parts.notices.clone();
        let storage = self.parts.layout.storage();
        self.damages.spawn(async move {
            let result = match pod {
                Ok(pod) => request.execute(&pod, &storage, &asked.client, &notices).await,
                Err(error) => Err(error),
            };
            DamageOutcome { request, asked, result }
        });
    }

    pub(super) fn finish_damage(&mut self, DamageOutcome { request, asked, result }: DamageOutcome) {
        let DamageRequest { target, volume, damage, seed, .. } = request;
        self.faults.by = asked.by;
        let response = result.and_then(|Damaged { path, place }| {
            // The record names the file that the seed has chosen.
            let kind = FaultKind::Damage { target, volume, path, damage, seed };
            let message = self.add_fault(kind, fault_hooks::true_ms(), None)?;
            Ok(Response::Done { message: format!("{message}: {place}") })
        });
        // The client may have disconnected.
        let _ = asked.answer.send(response.unwrap_or_else(refusal));
    }
}

impl DamageRequest {
    async fn execute(
        &self,
        pod: &StartedPod,
        storage: &Path,
        client: &Client,
        notices: &mpsc::Sender<Notice>,
    ) -> anyhow::Result<Damaged> {
        let target = &self.target;
        let names = volume_names(pod, target, self.volume.as_deref())?;
        let [name] = &names[..] else {
            let refused = Refused::new(format!("{target} has several volumes: {}", names.join(", ")));
            return Err(refused.hint("name one with --volume").into());
        };
        if let Some(link) = csi_link(pod, &names) {
            let checked = in_time(VOLUME_TIMEOUT, move || link.check_usable()).await;
            checked.with_context(|| format!("opening volume {name} of {target}"))?;
        }
        let context = || format!("damaging {} in volume {name} of {target}", self.path.display());
        let root = volume_link(&pod.dir(), name);
        let below = self.path.clone();
        let Self { damage: kind, seed, .. } = *self;
        let victim =
            in_time(VOLUME_TIMEOUT, move || damage::choose(&root, &below, seed)).await.with_context(context)?;
        check_is_awaited(client, notices)?;
        let disk = volumes_of(pod, Some(name))?.first().and_then(|(_, volume)| volume.as_fuse(storage));
        let inflict = move || {
            let inode = victim.inode()?;
            let damaged = damage::inflict(victim, kind, seed)?;
            disk.map_or(Ok(()), |disk| disk.reload(inode))?;
            Ok(damaged)
        };
        match in_time(VOLUME_TIMEOUT, inflict).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                Err(error).context("the write has begun, and may still damage the file").with_context(context)
            }
            damaged => damaged.with_context(context),
        }
    }
}

/// Runs work on a thread that is left behind after the timeout. With `spawn_blocking`, the runtime would wait for it at its end.
async fn in_time<T: Send + 'static>(
    timeout: Duration,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new().name("volume".to_owned()).spawn(move || drop(sender.send(work())))?;
    match tokio::time::timeout(timeout, receiver).await {
        Ok(received) => received.map_err(io::Error::other)?,
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "the volume does not respond")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_that_hangs_is_left_behind() {
        let (_release, released) = std::sync::mpsc::channel::<()>();
        let error = in_time(Duration::from_millis(1), move || Ok(released.recv())).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
