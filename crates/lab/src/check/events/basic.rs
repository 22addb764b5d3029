//! The steps of the events of a plain check.

use console::error::CliError;
use domain::profile::Profile;
use faults::arguments::{PowerCut, Repetition, Timing};
use faults::{Injection, Selector, Share, SomePods, Targets};
use runner::now_ms;
use scenario::planned::{PlannedStep, REMOVAL_MS, optional};
use scenario::when::WRITES;
use scenario::writing;

use super::script::{Script, for_replay, picked_pod};
use crate::check::scenario_builder::{NODE, main_pick};

impl Script<'_, '_> {
    pub(super) async fn crash_all(&mut self) -> Result<(), CliError> {
        let all = |labels: &String| {
            let all = SomePods { share: Share::All, namespace: String::new(), labels: labels.clone() };
            self.crash(Targets(vec![faults::Target::Selector(Selector::Pods(all))]))
        };
        // No write is acknowledged once the database is down.
        let others = self.target.companions.iter().map(|one| PlannedStep::new(all(&one.labels).action));
        let steps = [all(&self.target.pods.labels)].into_iter().chain(others).collect();
        self.hit(Vec::new(), steps).await
    }

    pub(super) async fn delete_all(&mut self) -> Result<(), CliError> {
        let pods = &self.target.pods;
        let delete = |labels: &String| PlannedStep::from_words(["delete", "pods", "-l", labels, "-n", &pods.namespace]);
        let others = self.target.companions.iter().filter(|one| one.has_controller).map(|one| &one.labels);
        self.hit(Vec::new(), [&pods.labels].into_iter().chain(others).map(delete).collect()).await
    }

    pub(super) async fn restart_workloads(&mut self) -> Result<(), CliError> {
        let own = self.target.pods.workloads.iter().filter(|(_, is_rolling)| **is_rolling).map(|(name, _)| name);
        let rolling = own.chain(self.target.companions.iter().filter_map(|one| one.rolling.as_ref()));
        let restarts = rolling.clone().map(|name| self.command(&format!("rollout restart {name}")));
        let steps = restarts.chain(rolling.map(|name| self.rollout_status(self.target, name))).collect();
        self.hit(Vec::new(), steps).await
    }

    pub(super) fn crash(&self, target: Targets) -> PlannedStep {
        self.after_write(self.fault(Injection::Crash {
            target,
            after: None,
            nth: None,
            container: None,
            // In Kubernetes the crash counts, so a container that fails at its next start has to wait.
            no_backoff: self.job.profile == Profile::Quick,
            repetition: Repetition::default(),
        }))
    }

    pub(super) fn power_loss(&self, targets: Vec<Targets>, for_ms: Option<u64>) -> PlannedStep {
        let cut = Injection::PowerLoss { targets, cut: PowerCut::default(), timing: Timing::once(for_ms) };
        self.after_write(self.fault(cut))
    }

    /// The step comes right after an acknowledged write, which the program has had no time to flush.
    fn after_write(&self, mut step: PlannedStep) -> PlannedStep {
        step.when = self.target.pods.protocol.as_ref().map(|_| WRITES.to_owned().into());
        step
    }

    /// A disruption budget lets the pods of a node go one after another, or not at all.
    pub(super) fn drain(&self) -> PlannedStep {
        let pods = &self.target.pods;
        let others = (pods.names.len() as u64).div_ceil(self.job.args.cluster.nodes) - 1;
        let timeout = writing::time(pods.grace_ms_of_all + REMOVAL_MS + others * self.replacement_ms());
        let refusal = writing::time(if others == 0 {
            self.job.pod_ready_ms()
        } else {
            self.job.pod_ready_ms() + pods.grace_ms.min(self.job.pod_ready_ms())
        });
        optional(PlannedStep::command(&format!("drain {{{NODE}}} --timeout {timeout} --eviction-timeout {refusal}")))
    }

    /// A fault of the main pick that lasts until another pod has taken over.
    pub(super) async fn until_takeover(&mut self, of_pod: fn(Targets, Timing) -> Injection) -> Result<(), CliError> {
        let main = main_pick(self.target);
        let injection = |timing| of_pod(picked_pod("", main), timing);
        let step = self.hitting(self.fault(injection(Timing::once(None))));
        let step = self.picking(step, &[main]);
        let is_done = self.execute(step).await?;
        let began_ms = now_ms();
        if is_done {
            self.wait_for_takeover(self.limit_ms()).await;
        }
        self.has_lasted(for_replay(began_ms, self.limit_ms()), injection);
        Ok(())
    }
}
