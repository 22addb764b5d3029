//! Keeps the volumes of a run's own cluster as plain files, before that is removed.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use agent::layout::{pod_dir, volume_link};
use agent::volume::{CsiLink, DirDriver, FuseDriver};
use anyhow::Context as _;
use api::quantity::format_bytes;
use clap::ValueEnum;
use console::print;
use domain::State;
use domain::driver::{DRIVER_DIR, DRIVER_FUSE, DriverInfo};
use domain::id::Key;
use domain::spec::VolumeSpec;
use faults::{Endpoint, FaultKind, ProcessName};
use local_cluster::{Control, Layout, Request};
use runner::Cluster;
use runner::containers::Container;
use serde::Serialize;
use tokio::task::block_in_place;
use trace::logs::newest_state;

use super::copy_volume::{self, Copied};

const VOLUMES_DIR: &str = "volumes";
const CLAIMS_FILE: &str = "claims.yaml";
/// For all volumes of a run.
const BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum KeepVolumes {
    /// If the run has not passed.
    Failed,
    Always,
    Never,
}

/// An entry of [`CLAIMS_FILE`].
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct KeptClaim {
    namespace: String,
    name: String,
    class: String,
    size: String,
    /// The pods that had it in the end.
    pods: Vec<String>,
    /// Why the copy is incomplete or missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<String>,
}

/// Copies the volumes of the cluster in `dir` below the directory of a run. The cluster is useless afterwards.
pub(super) async fn keep(dir: &Path, cluster: &dyn Cluster, run: &Path) -> anyhow::Result<()> {
    let state = block_in_place(|| newest_state(dir))?;
    if state.claims.values().all(|claim| claim.volume.is_none()) {
        return Ok(());
    }
    pause_pods(dir, cluster, &state).await?;
    let top = run.join(VOLUMES_DIR);
    let claims = block_in_place(|| copy_all(&Layout::open(dir)?, &state, &top))?;
    for claim in &claims {
        if let Some(reason) = &claim.incomplete {
            print::note(format!("warning: the copy of pvc/{} is incomplete: {reason}", claim.name));
        }
    }
    print::note(format!("the volumes are kept in {}", top.display()));
    Ok(())
}

/// Pods are paused, because a database that stops in order tidies the evidence away. Agents come first, so that they start no others.
/// CSI drivers run on, because they may serve the file systems that are copied.
async fn pause_pods(dir: &Path, cluster: &dyn Cluster, state: &State) -> anyhow::Result<()> {
    let mut control = Control::connect(dir).await?;
    let processes = control.status().await?.processes;
    for agent in processes.iter().filter(|one| matches!(one.name, ProcessName::Node(_)) && one.process.is_some()) {
        control.ask(&Request::begin(FaultKind::Pause { target: agent.name }, None)).await?;
    }
    let running = cluster.containers()?.into_iter().filter(Container::is_alive);
    for pod in running.map(|container| container.pod).collect::<BTreeSet<_>>() {
        let (namespace, name) = pod.split_once('/').context("a pod has no namespace")?;
        let record = state.pods.get(&Key::new(namespace, name));
        // A pod without claims that mounts a host path in /var/lib/kubelet is assumed to be a CSI driver.
        if record.is_some_and(|record| record.template.may_serve_volumes() && record.claims.is_empty()) {
            continue;
        }
        let target = Endpoint::Pod { namespace: namespace.to_owned(), name: name.to_owned() };
        let paused = control.ask(&Request::begin(FaultKind::PodPause { target }, None)).await;
        // It may have ended meanwhile.
        if cluster.containers()?.iter().any(|container| container.pod == pod && container.is_alive()) {
            paused?;
        }
    }
    Ok(())
}

fn copy_all(layout: &Layout, state: &State, top: &Path) -> anyhow::Result<Vec<KeptClaim>> {
    DirBuilder::new().mode(0o700).create(top)?;
    let mut room = BYTES_MAX;
    let mut claims = Vec::new();
    for (key, claim) in &state.claims {
        let Some(volume) = claim.volume.as_ref().and_then(|name| state.volumes.get(name)) else { continue };
        let to = top.join(key.namespace.as_str()).join(key.name.as_str());
        let copied = content(layout, state, key, &volume.spec).and_then(|from| copy_volume::copy(&from, &to, room));
        room -= copied.as_ref().map_or(0, |copied| copied.bytes);
        let users = state.pods.iter().filter(|(_, pod)| pod.claims.iter().any(|one| one.claim == *key));
        claims.push(KeptClaim {
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            class: volume.spec.class.to_string(),
            size: format_bytes(volume.spec.capacity_bytes),
            pods: users.map(|(pod, _)| pod.name.to_string()).collect(),
            incomplete: match copied {
                Ok(Copied { left_out: 0, .. }) => None,
                Ok(Copied { left_out, .. }) => Some(format!(
                    "{left_out} files are left out, because a run keeps at most {}",
                    format_bytes(BYTES_MAX)
                )),
                Err(error) => Some(format!("{error:#}")),
            },
        });
    }
    fs::write(top.join(CLAIMS_FILE), api::manifest::to_yaml(&claims)?)?;
    Ok(claims)
}

/// The directory with the files of a claim.
fn content(layout: &Layout, state: &State, claim: &Key, volume: &VolumeSpec) -> anyhow::Result<PathBuf> {
    if volume.driver.as_str() == DRIVER_DIR {
        return Ok(DirDriver::new(layout.storage()).data_dir(volume.handle.as_str())?);
    }
    if volume.driver.as_str() == DRIVER_FUSE {
        return Ok(FuseDriver::directories(layout.storage()).data_dir(volume.handle.as_str())?);
    }
    let mut uses = state.pods.values().filter_map(|pod| {
        let name = &pod.claims.iter().find(|one| one.claim == *claim)?.volume;
        let node = layout.process_dir(pod.binding.as_ref()?.node.as_str().parse().ok()?);
        Some((node, pod.meta.uid, name.as_str()))
    });
    if DriverInfo::of(&volume.driver).is_csi {
        for (node, pod, name) in uses {
            if let Some(link) = CsiLink::of_pod(&node, pod).into_iter().find(|link| link.name == name)
                && link.is_mounted()?
            {
                link.check_usable()?;
                return Ok(link.path);
            }
        }
        anyhow::bail!("no node has it mounted");
    }
    let mounted = uses.find_map(|(node, pod, name)| fs::canonicalize(volume_link(&pod_dir(&node, pod), name)).ok());
    mounted.context("no node has it mounted")
}
