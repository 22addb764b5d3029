//! `drain`: evicts every pod of a node, as far as disruption budgets allow it. It does not wait for held pods.

use std::time::Duration;

use api::manifest::Object;
use api::v1::pods_client::PodsClient;
use api::{status_column, v1};
use clap::Args;
use client::{Client, Resource, change, new_request_id, objects};
use console::error::CliError;
use console::{duration, print};
use tokio::time::Instant;

use crate::commands::{cordon, why};
use crate::deletion::PendingDeletion;
use crate::kinds::Kind;

/// The pause before an eviction that a budget refused is tried again.
const RETRY_PAUSE_MS: u64 = 500;

#[derive(Debug, Args)]
pub struct Drain {
    /// The name of the node.
    pub node: String,
    /// Seconds for each pod to stop [default: the pod's grace period].
    #[arg(long, value_name = "SECONDS")]
    grace_period: Option<i64>,
    /// Also evict pods without a controller, which nothing will create again.
    #[arg(long)]
    force: bool,
    /// Delete the pods instead of evicting them, which ignores disruption budgets.
    #[arg(long)]
    disable_eviction: bool,
    /// Time after which the command gives up [default: never].
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    pub timeout: Option<u64>,
    /// Give up when a disruption budget has refused one eviction for this long [default: never].
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    pub eviction_timeout: Option<u64>,
    /// Do not mention the pods of DaemonSets, which stay in any case.
    #[arg(long)]
    ignore_daemonsets: bool,
    /// Has no effect, because a drain always deletes the emptyDir volumes of its pods; accepted for scripts that use kubectl.
    #[arg(long)]
    delete_emptydir_data: bool,
}

/// Drains a node.
pub(crate) async fn run(client: &Client, args: &Drain) -> Result<(), CliError> {
    let node = args.node.strip_prefix("node/").unwrap_or(&args.node).to_owned();
    cordon::run(client, std::slice::from_ref(&node), true, None).await?;
    let is_daemon = |pod: &v1::Pod| {
        metadata(pod).owner_references.iter().any(|owner| owner.controller && owner.kind == "DaemonSet")
    };
    let (daemons, pods): (Vec<_>, Vec<_>) = pods_on(client, &node).await?.into_iter().partition(is_daemon);
    if !daemons.is_empty() && !args.ignore_daemonsets {
        print::note(format!(
            "the pods of DaemonSets stay: {}",
            daemons.iter().map(name).collect::<Vec<_>>().join(", ")
        ));
    }
    let has_controller = |pod: &v1::Pod| metadata(pod).owner_references.iter().any(|owner| owner.controller);
    let orphans: Vec<_> = pods.iter().filter(|pod| !has_controller(pod)).map(name).collect();
    if !orphans.is_empty() && !args.force {
        let message = format!("these pods have no set that would create them again: {}", orphans.join(", "));
        return Err(CliError::refused(message).hint(format!("holdfast drain {node} --force")));
    }
    let (held, pods): (Vec<_>, Vec<_>) = pods.into_iter().partition(status_column::is_held);
    for pod in &held {
        let target = format!("pod/{}", name(pod));
        print::note(format!(
            "warning: {target} is held and cannot be evicted: {}",
            why::command(&metadata(pod).namespace, &target)
        ));
    }
    let deadline = args.timeout.map(|ms| Instant::now() + Duration::from_millis(ms));
    for pod in &pods {
        let own_deadline = args.eviction_timeout.and_then(|ms| Instant::now().checked_add(Duration::from_millis(ms)));
        evict(client, args, pod, deadline.into_iter().chain(own_deadline).min()).await?;
        print::line(format!("pod/{} evicted", name(pod)));
    }
    let pending = pods.iter().map(metadata).map(|v1::ObjectMeta { namespace, name, uid, .. }| PendingDeletion {
        kind: Kind::Typed(Resource::Pod),
        namespace,
        name,
        uid: Some(uid),
    });
    for pending in pending {
        pending.wait_gone(client, deadline).await?;
    }
    if held.is_empty() {
        print::line(format!("node/{node} drained"));
        return Ok(());
    }
    let count = held.len();
    Err(CliError::refused(format!("node/{node} is drained except for {count} held pods"))
        .inspect_with(format!("holdfast why node/{node}")))
}

fn metadata(pod: &v1::Pod) -> v1::ObjectMeta {
    pod.metadata.clone().unwrap_or_default()
}

fn name(pod: &v1::Pod) -> String {
    metadata(pod).name
}

async fn pods_on(client: &Client, node: &str) -> Result<Vec<v1::Pod>, CliError> {
    let (_, objects) = objects::list(client, Resource::Pod, "", "").await?;
    let pods = objects.into_iter().filter_map(|object| match object {
        Object::Pod(pod) => Some(*pod),
        _ => None,
    });
    Ok(pods.filter(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name == node)).collect())
}

/// Stops one pod. If its disruption budget refuses that, tries again until it allows it.
async fn evict(client: &Client, args: &Drain, pod: &v1::Pod, deadline: Option<Instant>) -> Result<(), CliError> {
    let v1::ObjectMeta { namespace, name, uid, .. } = metadata(pod);
    let mut is_reported = false;
    loop {
        let request_id = new_request_id()?;
        let grace_period_seconds = args.grace_period.filter(|seconds| 0 <= *seconds);
        let result = if args.disable_eviction {
            let (namespace, name, uid) = (namespace.clone(), name.clone(), uid.clone());
            let request =
                v1::DeletePodRequest { namespace, name, uid, grace_period_seconds, request_id, ..Default::default() };
            change!(client, PodsClient.delete(request))
        } else {
            let (namespace, name, uid) = (namespace.clone(), name.clone(), uid.clone());
            let request =
                v1::EvictPodRequest { namespace, name, uid, grace_period_seconds, request_id, expected_revision: None };
            change!(client, PodsClient.evict(request))
        };
        let why = match result {
            Ok(reply) => {
                print::warnings(&reply.warnings);
                return Ok(());
            }
            // It is gone, or replaced by another pod of the same name.
            Err(why) if why.is_not_found() || why.is_conflict() => return Ok(()),
            Err(why) => CliError::from(why),
        };
        if !why.is_exhausted() || deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            let hint = match why.is_exhausted() {
                true => "holdfast get pdb -A".to_owned(),
                false => why::command(&namespace, &format!("pod/{name}")),
            };
            return Err(why.inspect_with(hint));
        }
        if !is_reported {
            print::note(format!("{}; retrying until the budget allows it", why.message));
            is_reported = true;
        }
        tokio::time::sleep(Duration::from_millis(RETRY_PAUSE_MS)).await;
    }
}
