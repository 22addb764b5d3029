//! The faults of the volumes of a pod: finds the volumes, refuses those that cannot have the fault, and damages files.

use std::io;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use agent::layout::{attempt_dirs, pod_dir, volume_link};
use agent::volume::{CsiLink, UsedVolume};
use anyhow::Context as _;
use container_runtime::container_dir::ShimFile;
use container_runtime::processes;
use rustix::process::Signal;

use super::Launcher;
use super::pods::StartedPod;
use crate::control::Client;
use crate::damage::{self, Damaged};
use crate::{Damage, Endpoint, Refused};

/// How long the launcher waits for each step in a volume.
const VOLUME_TIMEOUT: Duration = Duration::from_secs(6);

impl Launcher {
    /// Refuses a pod whose volumes cannot be made full or failing.
    pub(super) fn check_volumes(&self, target: &Endpoint, name: Option<&str>) -> anyhow::Result<()> {
        let pod = self.started(target)?;
        let names = volume_names(&pod, target, name)?;
        if let Some(CsiLink { name, .. }) = csi_link(&pod, &names) {
            let text = format!("volume {name} of {target} cannot have this fault, because it has a CSI driver");
            return Err(Refused::new(text).hint("give its claim `storageClassName: loop`").into());
        }
        for (name, volume) in volumes_of(&pod, name)? {
            if !volume.is_image() {
                let text = format!(
                    "volume {name} of {target} is not a file system of its own, because its driver is {}",
                    volume.driver
                );
                let hint = "give its claim `storageClassName: loop`, in a cluster that runs as root";
                return Err(Refused::new(text).hint(hint).into());
            }
            if volume.reserve()?.is_none() {
                let refused = Refused::new(format!("volume {name} of {target} is not mounted"));
                return Err(refused.hint(crate::LIST_PODS).into());
            }
        }
        Ok(())
    }

    pub(super) fn damage(
        &self,
        target: &Endpoint,
        name: Option<&str>,
        path: &Path,
        kind: Damage,
        seed: u64,
        client: &Client,
    ) -> anyhow::Result<Damaged> {
        let pod = self.started(target)?;
        let names = volume_names(&pod, target, name)?;
        let [name] = &names[..] else {
            let refused = Refused::new(format!("{target} has several volumes: {}", names.join(", ")));
            return Err(refused.hint("name one with --volume").into());
        };
        if let Some(link) = csi_link(&pod, &names) {
            link.check_usable().with_context(|| format!("opening volume {name} of {target}"))?;
        }
        let context = || format!("damaging {} in volume {name} of {target}", path.display());
        let root = volume_link(&pod.dir(), name);
        let below = path.to_owned();
        let victim = in_time(VOLUME_TIMEOUT, move || damage::choose(&root, &below, seed)).with_context(context)?;
        self.check_is_awaited(client)?;
        match in_time(VOLUME_TIMEOUT, move || damage::inflict(victim, kind, seed)) {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                Err(error).context("the write has begun, and may still damage the file").with_context(context)
            }
            damaged => damaged.with_context(context),
        }
    }
}

/// Runs work in a volume on a thread that is left behind after the timeout. A volume hangs while its storage is away, or while
/// its CSI driver is paused, which only the launcher can end.
fn in_time<T: Send + 'static>(
    timeout: Duration,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = mpsc::channel();
    std::thread::Builder::new().name("volume".to_owned()).spawn(move || drop(sender.send(work())))?;
    result.recv_timeout(timeout).map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the volume does not respond"))?
}

/// The volumes that a pod has from built-in drivers, each with its name in the pod: all of them, or the one with this name.
pub(super) fn volumes_of(pod: &StartedPod, wanted: Option<&str>) -> anyhow::Result<Vec<(String, UsedVolume)>> {
    let mut found = Vec::new();
    for volume in UsedVolume::of_node(&pod.node_dir) {
        let name = volume.name_in(pod.uid).with_context(|| format!("reading the uses of volume {}", volume.handle))?;
        found.extend(name.filter(|name| wanted.is_none_or(|wanted| name == wanted)).map(|name| (name, volume)));
    }
    Ok(found)
}

/// The names of the volumes of a pod's claims, of any driver: all of them, or the wanted one. Refuses if there is none.
fn volume_names(pod: &StartedPod, target: &Endpoint, wanted: Option<&str>) -> anyhow::Result<Vec<String>> {
    let mut all: Vec<String> = volumes_of(pod, None)?.into_iter().map(|(name, _)| name).collect();
    all.extend(CsiLink::of_pod(&pod.node_dir, pod.uid).into_iter().map(|link| link.name));
    let text = match wanted {
        _ if all.is_empty() => format!("{target} has no volume from a claim"),
        None => return Ok(all),
        Some(name) if all.iter().any(|own| own == name) => return Ok(vec![name.to_owned()]),
        Some(name) => format!("{target} has no volume {name:?} from a claim: it has {}", all.join(", ")),
    };
    Err(Refused::new(text).into())
}

/// The first of these volumes that has a CSI driver.
fn csi_link(pod: &StartedPod, names: &[String]) -> Option<CsiLink> {
    CsiLink::of_pod(&pod.node_dir, pod.uid).into_iter().find(|link| names.contains(&link.name))
}

/// Ends the failure of a volume. A stopped file system never works again, so the containers that have it are killed.
pub(super) fn mend(volume: &UsedVolume) -> io::Result<()> {
    if !volume.unmount_if_failed()? {
        return Ok(());
    }
    let boot_id = processes::boot_id()?;
    for dir in volume.pods().into_iter().flat_map(|pod| attempt_dirs(&pod_dir(&volume.node_dir, pod))) {
        if let Some(file) = ShimFile::read_of_boot(&dir, &boot_id)? {
            file.container.signal(Signal::KILL)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_hangs_is_left_behind() {
        let (_release, released) = mpsc::channel::<()>();
        let error = in_time(Duration::from_millis(1), move || Ok(released.recv())).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
