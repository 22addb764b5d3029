//! Finds the containers and the directories of pods, by the facts that the agents have recorded.

use std::path::PathBuf;

use anyhow::Context as _;
use container_runtime::container_dir::ShimFile;
use container_runtime::processes::Identity;
use domain::id::Uid;
use fault_hooks::{FACTS, Observation};
use faults::Endpoint;

use super::Launcher;
use crate::Refused;

/// A running container.
#[derive(Clone, Debug)]
pub(super) struct Container {
    pub(super) pod: Endpoint,
    pub(super) name: String,
    pub(super) dir: PathBuf,
    pub(super) process: Identity,
    pub(super) shim: Identity,
}

/// A pod that has started on a node, and is still there. Its containers may have ended.
#[derive(Clone, Debug)]
pub(super) struct StartedPod {
    pub(super) uid: Uid,
    pub(super) node_dir: PathBuf,
}

impl StartedPod {
    pub(super) fn dir(&self) -> PathBuf {
        agent::layout::pod_dir(&self.node_dir, self.uid)
    }
}

impl Launcher {
    /// The running containers of these pods.
    pub(super) fn containers_of(&self, pods: &[Endpoint]) -> anyhow::Result<Vec<Container>> {
        let mut running = Vec::new();
        for fact in self.facts()? {
            let Observation::Started { pod, container, dir, .. } = fact else { continue };
            let pod = Endpoint::of_pod(&pod);
            if pods.contains(&pod)
                && let Some(file) = ShimFile::read_of_boot(&dir, &self.parts.file.host_boot_id)
                    .with_context(|| format!("reading {}", dir.display()))?
                && file.container.is_alive()
            {
                running.push(Container { pod, name: container, dir, process: file.container, shim: file.shim });
            }
        }
        Ok(running)
    }

    pub(super) fn running_containers(&self, pod: &Endpoint, name: Option<&str>) -> anyhow::Result<Vec<Container>> {
        let mut containers = self.containers_of(std::slice::from_ref(pod))?;
        containers.retain(|container| name.is_none_or(|name| container.name == name));
        if containers.is_empty() {
            let name = name.map(|name| format!(" {name:?}")).unwrap_or_default();
            return Err(Refused::new(format!("{pod} has no running container{name}")).hint(crate::LIST_PODS).into());
        }
        Ok(containers)
    }

    /// The newest pod of this name that has started, if its node still has it.
    pub(super) fn find_started(&self, wanted: &Endpoint) -> anyhow::Result<Option<StartedPod>> {
        let Endpoint::Pod { namespace, name } = wanted else { return Ok(None) };
        let key = format!("{namespace}/{name}");
        let started = |fact| match fact {
            Observation::Started { pod, uid, node, .. } if pod == key => {
                Some(StartedPod { uid: Uid(uid), node_dir: self.parts.layout.process_dir(node.parse().ok()?) })
            }
            _ => None,
        };
        let newest = self.facts()?.into_iter().filter_map(started).max_by_key(|pod| pod.uid);
        Ok(newest.filter(|pod| pod.dir().is_dir()))
    }

    /// The same for a pod that must be there.
    pub(super) fn started(&self, pod: &Endpoint) -> anyhow::Result<StartedPod> {
        let absent = || Refused::new(format!("{pod} has not started on a node")).hint(crate::LIST_PODS);
        Ok(self.find_started(pod)?.ok_or_else(absent)?)
    }

    /// The name of a pod, if it has started.
    pub(super) fn name_of(&self, wanted: Uid) -> anyhow::Result<Option<Endpoint>> {
        Ok(self.facts()?.into_iter().find_map(|fact| match fact {
            Observation::Started { pod, uid, .. } if Uid(uid) == wanted => Some(Endpoint::of_pod(&pod)),
            _ => None,
        }))
    }

    fn facts(&self) -> anyhow::Result<Vec<Observation>> {
        fault_hooks::read_all(&self.parts.layout.records(), FACTS).context("reading the records of the agents")
    }
}
