//! The steps that go through an operator, and those that hit it.
//!
//! The write at which the operator is killed is of the kind with which it has labelled the pods during the installation. If it
//! has not, it is a change of a Service, or of a status.

use std::collections::BTreeSet;
use std::time::Duration;

use console::duration;
use console::error::CliError;
use console::print::some_names;
use runner::model_load::writes::WriteOutcome;
use runner::now_ms;
use runner::objects::Objects;
use runner::settling::RESTARTED_AT;
use scenario::planned::{PlannedStep, REMOVAL_MS};
use timeline::Pod;

use super::script::{LOOK_EVERY, Script, for_replay, picked_pod};
use crate::check::operator::{Operator, Workload};
use crate::check::pods::selects;
use crate::check::scenario_builder::{command_in, main_pick};

/// A look at the objects reads the log of the server.
const LOOK_AT_OBJECTS_EVERY: Duration = Duration::from_secs(1);
/// An operator that has replaced no pod so long after the request for a restart does not know it.
const RESTART_BEGINS_MS: u64 = 20_000;
/// An operator that has crashed must first wait for its own lease.
const LEASE_MS: u64 = 20_000;

/// The pods with these labels, also those that are terminating.
pub(super) fn selected<'a>(objects: &'a Objects, in_namespace: &str, labels: &str) -> Result<Vec<&'a Pod>, CliError> {
    let selector = api::selector::Selector::parse(labels).map_err(CliError::usage)?;
    Ok(objects.long_running_pods().filter(|pod| pod.namespace() == in_namespace && selects(&selector, pod)).collect())
}

impl Script<'_, '_> {
    /// The uids of the pods with data that are not terminating.
    fn staying_pods(&self) -> Result<BTreeSet<String>, CliError> {
        let (objects, pods) = (self.stage.objects()?, &self.target.pods);
        let all = selected(&objects, &pods.namespace, &pods.labels)?.into_iter();
        let staying = all.filter(|pod| !pod.is_terminating());
        Ok(staying.map(|pod| pod.metadata.uid.clone()).collect())
    }

    /// Asks the operator for a restart. If it replaces no pod, they are deleted in turn.
    pub(super) async fn restart_through(&mut self, operator: &Operator) -> Result<(), CliError> {
        if let Some(object) = &operator.object {
            let before = self.staying_pods()?;
            let annotation = format!("{RESTARTED_AT}={}", api::time::format_ms(now_ms()));
            self.require(command_in(&object.namespace, &format!("annotate {} {annotation} --overwrite", object.name)))
                .await?;
            let began_ms = now_ms();
            while now_ms() < began_ms + RESTART_BEGINS_MS {
                tokio::time::sleep(LOOK_AT_OBJECTS_EVERY).await;
                if !self.staying_pods()?.is_superset(&before) {
                    let pods = self.target.pods.as_words();
                    self.last_step().require_hit(pods);
                    return Ok(());
                }
            }
        }
        let (objects, pods) = (self.stage.objects()?, &self.target.pods);
        let mut names: Vec<&str> =
            selected(&objects, &pods.namespace, &pods.labels)?.into_iter().map(Pod::name).collect();
        self.order_for_restart(&pods.namespace, &mut names);
        self.notes.push(format!(
            "the operator did not restart the pods, so they were deleted in turn: {}",
            some_names(&names)
        ));
        self.begins_with_next_step();
        for (index, pod) in names.into_iter().enumerate() {
            if index > 0 && !self.stage.wait_for_recovery().await? {
                break;
            }
            self.require(self.hitting(self.command(&format!("delete pod {pod}")))).await?;
            if index > 0 {
                self.was_after_recovery();
            }
        }
        Ok(())
    }

    /// The primary crashes while the operator has no pod.
    pub(super) async fn crash_without_operator(&mut self) -> Result<(), CliError> {
        let workload = self.target.operator.as_ref().and_then(|operator| operator.workload.as_ref());
        let Workload { namespace, name, labels, replicas, .. } = workload.expect("invariant: the event requires it");
        let scaling = |replicas: u64| command_in(namespace, &format!("scale {name} --replicas={replicas}"));
        self.require(scaling(0)).await?;
        let (began_ms, limit_ms) = (now_ms(), self.target.pods.grace_ms_of_all + REMOVAL_MS);
        while !selected(&self.stage.objects()?, namespace, labels)?.is_empty() {
            if now_ms() >= began_ms + limit_ms {
                return Err(CliError::refused(format!("the pods of {name} do not go")));
            }
            tokio::time::sleep(LOOK_AT_OBJECTS_EVERY).await;
        }
        let gone_ms = for_replay(began_ms, limit_ms);
        self.begins_with_next_step();
        let main = main_pick(self.target);
        let mut crash = self.picking(self.hitting(self.crash(picked_pod("", main))), &[main]);
        // A database may take no writes without its operator.
        crash.when = None;
        self.require(crash).await?;
        self.was_after(gone_ms);
        let (crashed_ms, limit_ms) = (now_ms(), self.job.args.longest_ms);
        let have_resumed = self.wait_for_writes(limit_ms).await;
        if self.target.pods.protocol.is_some() {
            self.notes.push(match have_resumed {
                true => "writes went on without the operator".to_owned(),
                false => format!("writes did not go on within {} without the operator", duration::format_ms(limit_ms)),
            });
        }
        let down_ms = for_replay(crashed_ms, limit_ms);
        self.require(scaling(*replicas)).await?;
        self.was_after(down_ms);
        Ok(())
    }

    /// Returns whether the clients in a pod and the application can write.
    async fn wait_for_writes(&self, limit_ms: u64) -> bool {
        let began_ms = now_ms();
        while now_ms() < began_ms + limit_ms {
            tokio::time::sleep(LOOK_EVERY).await;
            let writes = self.stage.writes_since(began_ms);
            if writes.iter().any(|write| write.outcome == WriteOutcome::Acknowledged)
                && self.stage.have_applications_written(began_ms)
            {
                return true;
            }
        }
        false
    }

    /// The primary goes, and the operator is killed at its first write about that.
    pub(super) async fn crash_operator_in_failover(&mut self) -> Result<(), CliError> {
        let Some(Operator { workload: Some(workload), failover_write: Some(write), .. }) = &self.target.operator else {
            unreachable!("only a local check tries this, and it finds an operator by its requests");
        };
        let cordon = self.picking(self.for_all_nodes("cordon"), &[main_pick(self.target)]);
        self.require(cordon).await?;
        let words = ["fault", "crash", &format!("account/{}", workload.account), "--after", write];
        self.require(PlannedStep::from_words(words)).await?;
        let armed_ms = now_ms();
        self.remove_main(" --now").await?;
        let (began_ms, limit_ms) = (now_ms(), self.limit_ms() + LEASE_MS);
        self.wait_for_takeover(limit_ms).await;
        // The database may fail over by itself, before the operator notices.
        while now_ms() < began_ms + limit_ms
            && !self.stage.cluster().requests()?.iter().any(|one| one.at_ms >= armed_ms && one.fault.is_some())
        {
            tokio::time::sleep(LOOK_AT_OBJECTS_EVERY).await;
        }
        let away_ms = for_replay(began_ms, limit_ms);
        // A write about the returning pod is no part of the failover.
        self.require(PlannedStep::command("fault clear")).await?;
        self.was_after(away_ms);
        self.require(self.for_all_nodes("uncordon")).await
    }
}
