//! The actions and faults that a fake cluster supports: the ones that the events of a check use. All others are rejected.

use std::time::Duration;

use api::selector::Selector as Labels;
use cli::commands::delete::Delete;
use cli::commands::fault::cluster_view::sample;
use cli::commands::rollout::Rollout;
use cli::verb::Verb;
use console::error::CliError;
use faults::{ClusterView, Effect, Endpoint, FaultKind, ProcessName, Selector};
use runner::FaultRequest;
use scenario::action::Action;
use timeline::ObjectKind;

use crate::world::{NODES, Set, World, endpoint};
use crate::{DATABASE, FakeCluster, TICK, unsupported};

/// The timeout of a wait that specifies none.
const TIMEOUT_MS_DEFAULT: u64 = 600_000;

fn node_named(name: &str) -> Result<ProcessName, CliError> {
    NODES.into_iter().find(|node| node.to_string() == name).ok_or_else(|| unsupported(&format!("node {name}")))
}

/// The name in `KIND/NAME`.
fn name_in(target: &[String]) -> &str {
    target[0].rsplit('/').next().unwrap_or_default()
}

impl FakeCluster {
    pub(crate) async fn act(&self, action: &Action) -> Result<(), CliError> {
        match action.cluster_verb() {
            Some(Verb::Get(_)) => {}
            Some(Verb::Delete(args)) => self.delete(args).await?,
            // Any manifest counts as a new version of the database.
            Some(Verb::Apply(_)) => self.change_set(DATABASE, |set| set.revision += 1)?,
            Some(Verb::Rollout(Rollout::Restart { target })) => {
                self.change_set(name_in(target), |set| set.revision += 1)?
            }
            Some(Verb::Rollout(Rollout::Status { target, timeout, .. })) => {
                self.wait_until(*timeout, |world| world.is_rolled_out(name_in(target))).await?;
            }
            Some(Verb::Scale(args)) => {
                self.change_set(name_in(&args.targets), |set| set.replicas = args.replicas.unsigned_abs().into())?;
            }
            Some(Verb::Cordon(args)) => {
                for name in &args.nodes {
                    self.world().cordoned.insert(node_named(name)?);
                }
            }
            Some(Verb::Uncordon(args)) => {
                for name in &args.nodes {
                    self.world().cordoned.remove(&node_named(name)?);
                }
            }
            Some(Verb::Drain(args)) => self.drain(node_named(&args.node)?, args.timeout).await?,
            _ => return Err(unsupported(&format!("action `{}`", action.words.join(" ")))),
        }
        self.world().advance();
        Ok(())
    }

    fn change_set(&self, name: &str, change: impl FnOnce(&mut Set)) -> Result<(), CliError> {
        self.world().workloads.sets.get_mut(name).map(change).ok_or_else(|| unsupported(&format!("set {name}")))
    }

    pub(crate) async fn wait_until(&self, ms: Option<u64>, is_met: impl Fn(&World) -> bool) -> Result<(), CliError> {
        let waiting = async {
            while !is_met(&self.world()) {
                tokio::time::sleep(TICK).await;
            }
        };
        let limit = Duration::from_millis(ms.unwrap_or(TIMEOUT_MS_DEFAULT));
        tokio::time::timeout(limit, waiting).await.map_err(|_| CliError::refused("timed out"))
    }

    async fn delete(&self, args: &Delete) -> Result<(), CliError> {
        match args.targets.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["pod", name] => self.delete_pods(&[name.to_owned()], args.wait.then_some(args.timeout)).await?,
            ["pods"] => self.delete_pods(&self.select(&args.selection.selector)?, None).await?,
            ["pvc", claim] if let Some(pod) = claim.strip_prefix("data-") => {
                self.world().deleted_claims.insert(pod.to_owned());
            }
            ["node", name] => {
                let (node, mut world) = (node_named(name)?, self.world());
                if world.has_power(node) {
                    return Err(CliError::refused(format!("{name} is alive")));
                }
                world.pods_where(|pod| pod.node == Some(node)).iter().for_each(|pod| world.remove(pod));
            }
            _ => return Err(unsupported(&format!("deletion of {:?}", args.targets))),
        }
        Ok(())
    }

    /// Deletes the pods. If `wait_ms` is set, waits up to that long until they are gone.
    async fn delete_pods(&self, names: &[String], wait_ms: Option<u64>) -> Result<(), CliError> {
        names.iter().for_each(|name| self.world().delete(name));
        let are_gone = |world: &World| world.pods_where(|pod| pod.deleted_ms.is_some()).is_empty();
        if wait_ms.is_some() { self.wait_until(wait_ms, are_gone).await } else { Ok(()) }
    }

    async fn drain(&self, node: ProcessName, timeout_ms: Option<u64>) -> Result<(), CliError> {
        self.world().cordoned.insert(node);
        let is_protected = |set: &str| self.release.forbids_evictions && set == DATABASE;
        let evicted = self.world().pods_where(|pod| pod.node == Some(node) && !is_protected(pod.set));
        self.delete_pods(&evicted, None).await?;
        self.wait_until(timeout_ms, |world| world.pods_where(|pod| pod.node == Some(node)).is_empty()).await
    }

    /// The names of the pods with these labels.
    fn select(&self, labels: &str) -> Result<Vec<String>, CliError> {
        let keys = self.snapshot().select(ObjectKind::Pod, None, &Labels::parse(labels).map_err(CliError::usage)?);
        Ok(keys.iter().map(|key| key.name.to_string()).collect())
    }

    pub(crate) fn look(&self, selectors: &[Selector], seed: u64) -> Result<ClusterView, CliError> {
        let mut view = ClusterView { processes: NODES.into(), ..ClusterView::empty(seed, sample) };
        view.homes
            .extend(self.world().workloads.pods.iter().filter_map(|(name, pod)| Some((endpoint(name), pod.node?))));
        for selector in selectors {
            if let Selector::Pods(some) = selector {
                view.pods.insert(some.clone(), self.select(&some.labels)?.iter().map(|pod| endpoint(pod)).collect());
            }
        }
        Ok(view)
    }

    pub(crate) fn inject_now(&self, request: FaultRequest<'_>) -> Result<Vec<String>, CliError> {
        let FaultRequest { injection, namespace, by, seed, .. } = request;
        let mut view = self.look(&injection.selectors(namespace)?, seed)?;
        let mut world = self.world();
        for effect in injection.effects(namespace, &mut |selector| view.resolve(selector))? {
            match effect {
                Effect::Begin(kind) => world.begin(kind, injection.for_ms(), by)?,
                Effect::PowerLoss { nodes, .. } => nodes.into_iter().try_for_each(|target| {
                    world.begin(FaultKind::PowerLoss { target }, injection.for_ms().or(Some(0)), by)
                })?,
                Effect::Clear => world.end_faults(|_| true),
                other => return Err(unsupported(&format!("{other:?}"))),
            }
        }
        world.advance();
        Ok(view.resolved)
    }
}

impl World {
    fn begin(&mut self, kind: FaultKind, for_ms: Option<u64>, by: &str) -> Result<(), CliError> {
        match &kind {
            FaultKind::Crash { target: Endpoint::Pod { name, .. }, .. } => self.kill(name, false),
            FaultKind::PowerLoss { target } => {
                self.pods_where(|pod| pod.node == Some(*target)).iter().for_each(|pod| self.kill(pod, true));
            }
            FaultKind::Partition { target: Endpoint::Pod { .. }, .. }
            | FaultKind::PodPause { .. }
            | FaultKind::OfAccount { fault: fault_hooks::AccountFault::Crash { .. }, .. } => {}
            other => return Err(unsupported(&format!("fault `{other}`"))),
        }
        self.record(kind, for_ms, by.to_owned());
        Ok(())
    }
}
