//! Cordons one node, and evicts the pods of the run from it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cli::commands::drain::Drain;
use console::error::CliError;
use console::print::{self, some_names};
use futures_util::future::try_join_all;
use runner::Ability;
use scenario::model_load::CLIENTS_LABEL;
use serde_json::{Value, json};
use timeline::ObjectKind;
use timeline::watch::Version;

use crate::inventory::RUN_LABEL;
use crate::place::Place;
use crate::requests::{Api, Collection, Error, meta};
use crate::{KubeCluster, lock};

const EVICTION_MS_DEFAULT: u64 = 60_000;
const EVICT_EVERY: Duration = Duration::from_secs(2);

/// Sets the cordon and the label of a node together, unless the node has changed since it was read.
async fn set_cordon(api: &Api, node: &Value, id: Option<&str>) -> Result<Value, Error> {
    let metadata = json!({"resourceVersion": meta(node, "resourceVersion"), "labels": {RUN_LABEL: id}});
    let patch = json!({"metadata": metadata, "spec": {"unschedulable": id.map(|_| true)}});
    api.merge(&Collection::of(ObjectKind::Node, ""), meta(node, "name"), &patch).await
}

/// Ends the cordon of a node if the run with this ID has set it.
pub(crate) async fn uncordon(api: &Api, name: &str, id: &str) -> Result<(), Error> {
    loop {
        let node = api.get(&Collection::of(ObjectKind::Node, ""), name).await?;
        let Some(node) = node.filter(|node| node["metadata"]["labels"][RUN_LABEL] == id) else { return Ok(()) };
        match set_cordon(api, &node, None).await {
            Err(error) if error.has_code(409) => {}
            done => return done.map(drop),
        }
    }
}

impl KubeCluster {
    pub(crate) async fn drain(&self, args: &Drain) -> Result<(), CliError> {
        self.require(Ability::Drain)?;
        let name = self.node_named(&args.node)?;
        if let Some(other) = lock(&self.inventory).node.as_ref().filter(|other| **other != name) {
            return Err(CliError::refused(format!("a run cordons one node at a time, and {other} is cordoned")));
        }
        lock(&self.inventory).node = Some(name.clone());
        self.save_inventory().await?;
        // A node that somebody else has cordoned stays so.
        while let Some(node) = self.api.get(&Collection::of(ObjectKind::Node, ""), &name).await?
            && node["spec"]["unschedulable"] != true
        {
            match set_cordon(&self.api, &node, Some(&self.id)).await {
                Err(error) if !error.has_code(409) => return Err(error.into()),
                _ => {}
            }
        }
        print::line(format!("node/{name} cordoned"));
        let own = self.own_uids().await?;
        let is_evicted = |version: &&Arc<Version>| {
            version.pod().is_some_and(|pod| {
                pod.spec.node_name == name
                    && own.contains(&pod.metadata.uid)
                    && !pod.has_terminal_phase()
                    && !pod.metadata.labels.contains_key(CLIENTS_LABEL)
                    && pod.controller().is_some_and(|owner| owner.kind != "DaemonSet")
            })
        };
        let pods: Vec<_> = lock(&self.observer.seen).log.present(ObjectKind::Pod).filter(is_evicted).cloned().collect();
        let limit = Duration::from_millis(args.eviction_timeout.unwrap_or(EVICTION_MS_DEFAULT));
        try_join_all(pods.iter().map(|pod| self.evict(&pod.json, limit))).await?;
        let left = || {
            let objects = self.observer.snapshot()?;
            let left = pods.iter().filter(|pod| objects.uid(ObjectKind::Pod, &pod.key) == Some(pod.uid));
            let names: Vec<&str> = left.map(|pod| pod.key.name.as_str()).collect();
            Ok((!names.is_empty()).then(|| format!("{} did not leave the node", some_names(names))))
        };
        crate::wait_until(args.timeout, left).await
    }

    /// The UIDs of the run's objects. Others may have put pods into a namespace that it has borrowed.
    async fn own_uids(&self) -> Result<BTreeSet<String>, Error> {
        let (inventory, mut uids) = (lock(&self.inventory).clone(), BTreeSet::new());
        for namespace in &inventory.namespaces {
            if let Some(place) = Place::find(&self.api, &inventory, namespace, false).await? {
                uids.extend(place.contents().await?.iter().map(|(_, object)| meta(object, "uid").to_owned()));
            }
        }
        Ok(uids)
    }

    /// Evicts a pod. Retries while a disruption budget refuses that.
    async fn evict(&self, pod: &Value, limit: Duration) -> Result<(), CliError> {
        let evicting = async {
            loop {
                match self.api.evict(pod).await {
                    Err(error) if error.has_code(429) || matches!(error, Error::Timeout) => {}
                    Err(error) if error.has_code(404) || error.has_code(409) => return Ok(()),
                    evicted => return evicted.map(drop),
                }
                tokio::time::sleep(EVICT_EVERY).await;
            }
        };
        let refused =
            |_| CliError::refused(format!("a disruption budget refuses the eviction of {}", meta(pod, "name")));
        tokio::time::timeout(limit, evicting).await.map_err(refused)??;
        print::line(format!("pod/{} evicted", meta(pod, "name")));
        Ok(())
    }

    pub(crate) async fn uncordon(&self, names: &[String]) -> Result<(), CliError> {
        self.require(Ability::Drain)?;
        for name in names {
            let name = self.node_named(name)?;
            uncordon(&self.api, &name, &self.id).await?;
            lock(&self.inventory).node.take_if(|node| *node == name);
            print::line(format!("node/{name} uncordoned"));
        }
        Ok(self.save_inventory().await?)
    }
}
