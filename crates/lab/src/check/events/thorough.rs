//! The steps of the events of `--thorough`.

use std::time::Duration;

use console::error::CliError;
use faults::arguments::{Links, Timing};
use faults::{Injection, Targets};
use runner::now_ms;
use runner::objects::Objects;
use scenario::expectation::RECOVERS;
use scenario::planned::{PlannedStep, REMOVAL_MS, Time};
use scenario::writing;

use super::requirements::NO_CLAIMS;
use super::script::{Script, for_replay, picked_pod};
use crate::check::operator::CustomObject;
use crate::check::scenario_builder::{NODE, REPLICA, command_in, main_pick};

/// A look at the objects reads the log of the server.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A later step ends the power loss of a lost node.
const FOR_GOOD_MS: u64 = 86_400_000;
/// The servers refuse to delete a node until its lease has run out.
const LEASE_MS_MAX: u64 = 30_000;
/// The pods of a deleted node go to other nodes before a new one comes.
const NEW_NODE_AFTER_MS: u64 = 2_000;
/// How long a pod that has started cut off is left to run so.
const RUNNING_MS: u64 = 5_000;
/// How long a replica gets no writes before its primary ends.
const LAG_MS: u64 = 4_000;
/// A pod that has no node after this time gets none.
const PLACEMENT_MS: u64 = 5_000;
/// Some operators look only twice a minute.
const OPERATOR_BEGINS_MS: u64 = 30_000;

impl Script<'_, '_> {
    pub(super) async fn lose_all_power(&mut self) -> Result<(), CliError> {
        let nodes = self.job.nodes().into_iter().map(|node| Targets(vec![faults::Target::from(&*node)]));
        self.hit(Vec::new(), vec![self.power_loss(nodes.collect(), None)]).await
    }

    /// The last of the picks loses the claims whose names have these prefixes, and comes back with new ones.
    pub(super) async fn lose_volume(
        &mut self,
        picks: Vec<&'static str>,
        prefixes: Option<&[String]>,
    ) -> Result<(), CliError> {
        let pod = format!("{{{}}}", picks[picks.len() - 1]);
        let prefixes = prefixes.ok_or_else(|| CliError::refused(NO_CLAIMS))?;
        let claims: Vec<String> = prefixes.iter().map(|prefix| format!("{prefix}{pod}")).collect();
        let deletion = self.picking(self.command(&format!("delete pvc {}", claims.join(" "))), &picks);
        self.require(deletion).await?;
        self.require(self.hitting(self.command(&format!("delete pod {pod}")))).await
    }

    /// The pods of the node are held until a person deletes it. Then a new machine takes its name.
    pub(super) async fn lose_node(&mut self) -> Result<(), CliError> {
        let node = Targets(vec![faults::Target::from(&*format!("{{{NODE}}}"))]);
        let cut = self.hitting(self.power_loss(vec![node], Some(FOR_GOOD_MS)));
        let cut = self.picking(cut, &[main_pick(self.target), NODE]);
        self.require(cut).await?;
        // The pods of a silent node stay in their Services for a while.
        let silence_ms = if self.can_show_takeover() { self.job.profile.rules().silence_patience_ms } else { 0 };
        let (began_ms, limit_ms) = (now_ms(), self.limit_ms() + silence_ms);
        self.wait_for_takeover(limit_ms).await;
        let away_ms = for_replay(began_ms, limit_ms);
        self.require(PlannedStep::command(&format!("delete node {{{NODE}}}")).retry_for(LEASE_MS_MAX)).await?;
        self.was_after(away_ms);
        tokio::time::sleep(Duration::from_millis(NEW_NODE_AFTER_MS)).await;
        self.require(PlannedStep::command("fault clear")).await?;
        self.was_after(NEW_NODE_AFTER_MS);
        Ok(())
    }

    /// `verb` is `cordon` or `uncordon`. While all nodes are cordoned, a deleted pod stays away.
    pub(super) fn for_all_nodes(&self, verb: &str) -> PlannedStep {
        PlannedStep::command(&format!("{verb} {}", self.job.nodes().join(" ")))
    }

    /// Deletes the main pick, and keeps its successor from starting. `grace` is empty, or a flag with a space before it.
    pub(super) async fn remove_main(&mut self, grace: &str) -> Result<(), CliError> {
        let timeout = writing::time(self.target.pods.grace_ms + REMOVAL_MS * 2);
        let line = format!("delete pod {{{}}}{grace} --wait --timeout {timeout}", main_pick(self.target));
        self.require(self.hitting(self.command(&line))).await
    }

    /// The old pod stops in peace, so a write that is lost was taken by the new one.
    pub(super) async fn start_cut_off(&mut self) -> Result<(), CliError> {
        let main = main_pick(self.target);
        let cordon = self.picking(self.for_all_nodes("cordon"), &[main]);
        self.require(cordon).await?;
        self.remove_main("").await?;
        self.require(self.fault(Injection::Partition(Links::of(picked_pod("", main), Timing::once(None))))).await?;
        self.require(self.for_all_nodes("uncordon")).await?;
        let (began_ms, limit_ms) = (now_ms(), self.limit_ms());
        self.wait_for_takeover(limit_ms).await;
        let pod = self.stage.picked(main).unwrap_or_default().to_owned();
        while now_ms() < began_ms + limit_ms
            && !self.stage.objects()?.pod(&self.target.pods.namespace, &pod).is_some_and(timeline::Pod::is_ready)
        {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        tokio::time::sleep(Duration::from_millis(RUNNING_MS.min((began_ms + limit_ms).saturating_sub(now_ms())))).await;
        let cut_off_ms = for_replay(began_ms, limit_ms);
        self.require(PlannedStep::command("fault clear")).await?;
        self.was_after(cut_off_ms);
        Ok(())
    }

    /// Adds a pod to the custom object or to the set of the replicas, and removes it when all have settled.
    pub(super) async fn scale(&mut self) -> Result<(), CliError> {
        let pods = &self.target.pods;
        let (namespace, object, replicas) = match self.target.operator.as_ref().and_then(|one| one.object.as_ref()) {
            Some(CustomObject { namespace, name, replicas: Some(replicas) }) => (namespace, name, *replicas),
            _ => {
                let member = &pods.of_sets[self.target.replicas().next().unwrap_or(&pods.names[0])];
                (&pods.namespace, &member.set, member.replicas)
            }
        };
        let scaling = |replicas: u64| command_in(namespace, &format!("scale {object} --replicas={replicas}"));
        let before = self.stage.objects()?;
        self.require(scaling(replicas + 1)).await?;
        let back = self.hitting(scaling(replicas));
        if self.lacks_node(&before).await? {
            self.require(back).await?;
            self.was_after(PLACEMENT_MS);
        } else if self.stage.wait_for_recovery().await? {
            self.require(back).await?;
            self.was_after_recovery();
        } else {
            self.notes.push("it was not scaled in again, because it had not settled with a further pod".to_owned());
        }
        Ok(())
    }

    /// Lets a saved scenario wait for the recovery before the last step.
    pub(super) fn was_after_recovery(&mut self) {
        let within = Time::from_ms(self.job.recovery_ms(self.target));
        let step = self.last_step();
        (step.when, step.within) = (Some(RECOVERS.to_owned().into()), Some(within));
    }

    /// Whether a pod that is not among the objects `before` finds no node, as with an anti-affinity. It may be that of a Job.
    async fn lacks_node(&self, before: &Objects) -> Result<bool, CliError> {
        let until_ms = now_ms() + PLACEMENT_MS + self.target.operator.as_ref().map_or(0, |_| OPERATOR_BEGINS_MS);
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let objects = self.stage.objects()?;
            let new = objects.pods.iter().filter(|pod| !before.has_pod_with_uid(&pod.metadata.uid));
            let have_nodes: Vec<bool> = new.map(|pod| !pod.spec.node_name.is_empty()).collect();
            let lacks_node = have_nodes.contains(&false);
            if now_ms() >= until_ms || !lacks_node && !have_nodes.is_empty() {
                return Ok(lacks_node);
            }
        }
    }

    /// A failover must not choose the replica that has fallen behind.
    pub(super) async fn lagging_failover(&mut self) -> Result<(), CliError> {
        let main = main_pick(self.target);
        let cordon = self.picking(self.for_all_nodes("cordon"), &[main]);
        self.require(cordon).await?;
        let links = Links { from: picked_pod("", main).0, ..Links::of(picked_pod("", REPLICA), Timing::once(None)) };
        let lag = self.picking(self.fault(Injection::Partition(links)), &[REPLICA]);
        self.require(lag).await?;
        tokio::time::sleep(Duration::from_millis(LAG_MS)).await;
        self.remove_main(" --now").await?;
        self.was_after(LAG_MS);
        self.require(PlannedStep::command("fault clear")).await?;
        let began_ms = now_ms();
        self.wait_for_takeover(self.limit_ms()).await;
        let away_ms = for_replay(began_ms, self.limit_ms());
        self.require(self.for_all_nodes("uncordon")).await?;
        self.was_after(away_ms);
        Ok(())
    }
}
