//! Finds out what selectors need to know of a local cluster.

use std::time::Duration;

use api::manifest::Object;
use client::{Client, Resource, objects};
use console::error::CliError;
use domain::affinity::ZONE;
use faults::{ClusterView, Endpoint, ProcessName, Selector, SomePods};
use futures_util::future::BoxFuture;
use local_cluster::{ProcessState, Status};
use sim::chance::{Chance, Stream};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How long an election is waited for.
const LEADER_WITHIN: Duration = Duration::from_secs(10);
const LEADER_PAUSE: Duration = Duration::from_millis(50);
/// How long one server may take to say whether it leads.
const ANSWER_MS_MAX: u64 = 500;

/// The random choice of selectors, which is the same for real and simulated clusters.
pub fn sample(seed: u64, total: usize, count: usize) -> Vec<usize> {
    let mut chance = Chance::new(seed, Stream::Processes);
    let mut left: Vec<usize> = (0..total).collect();
    (0..count).map(|_| left.remove(chance.below(left.len() as u64) as usize)).collect()
}

/// The servers are asked only if a selector needs it: a fault may be injected without a leader.
pub fn look<'a>(
    client: &'a Client,
    status: &'a Status,
    selectors: &'a [Selector],
    seed: u64,
) -> BoxFuture<'a, Result<ClusterView, CliError>> {
    Box::pin(async move {
        let stopped = status.processes.iter().filter(|process| process.process.is_none());
        let mut view = ClusterView {
            processes: status.processes.iter().map(|process| process.name).collect(),
            stopped: stopped.map(|process| process.name).collect(),
            ..ClusterView::empty(seed, sample)
        };
        let until = Instant::now() + LEADER_WITHIN;
        while selectors.iter().any(Selector::needs_leader) && Instant::now() < until {
            view.leader = leader(status).await.map(|(name, _)| name);
            if view.leader.is_some() {
                break;
            }
            tokio::time::sleep(LEADER_PAUSE).await;
        }
        for selector in selectors {
            if let Selector::Pods(some) = selector {
                view.pods.insert(some.clone(), pods_on_nodes(client, some).await?);
            }
            if let Selector::NodeOf(pod @ Endpoint::Pod { namespace, name }) = selector
                && let (_, Object::Pod(found)) = objects::get(client, Resource::Pod, namespace, name).await?
                && let Ok(node) = found.spec.unwrap_or_default().node_name.parse()
            {
                view.homes.insert(pod.clone(), node);
            }
        }
        if selectors.iter().any(|selector| matches!(selector, Selector::Zone(_))) {
            let zone = |node: &Object| Some((node.name().parse().ok()?, node.metadata()?.labels.get(ZONE)?.clone()));
            view.zones = objects::list(client, Resource::Node, "", "").await?.1.iter().filter_map(zone).collect();
        }
        Ok(view)
    })
}

/// The pods with the labels of a selector that have a node, and have not finished.
async fn pods_on_nodes(client: &Client, some: &SomePods) -> Result<Vec<Endpoint>, CliError> {
    let endpoint = |object: &Object| {
        let Object::Pod(pod) = object else { return None };
        let has_finished = matches!(pod.status.as_ref()?.phase.as_str(), "Succeeded" | "Failed");
        (!has_finished && !pod.spec.as_ref()?.node_name.is_empty())
            .then(|| Endpoint::Pod { namespace: some.namespace.clone(), name: object.name().to_owned() })
    };
    Ok(objects::list(client, Resource::Pod, &some.namespace, &some.labels)
        .await?
        .1
        .iter()
        .filter_map(endpoint)
        .collect())
}

/// The leader and its term. Every server is asked, because one that is cut off may still believe that it leads.
pub fn leader(status: &Status) -> BoxFuture<'_, Option<(ProcessName, u64)>> {
    Box::pin(async move {
        let mut asked = JoinSet::new();
        for process in status.processes.iter().filter(|process| process.state == ProcessState::Running) {
            let (name, Some(address)) = (process.name, process.address) else { continue };
            let Ok(client) = Client::of_owner(&status.data_dir, vec![address.to_string()]) else { continue };
            asked.spawn(async move {
                let status = objects::status(&client, true, ANSWER_MS_MAX).await.ok()?;
                (status.leader == status.answered_by).then_some((name, status.term))
            });
        }
        asked.join_all().await.into_iter().flatten().max_by_key(|(_, term)| *term)
    })
}
