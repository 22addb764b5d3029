//! The steps of an upgrade. It must reach each pod with data and each proxy, so the pods that it leaves with old settings are replaced.
//!
//! The application keeps its entrance, unless `--entrance` names the new one. If no Secret has the password by itself, and both
//! charts have the same values, the clients keep the old password.
//!
//! An upgrade takes its new pods and its login from the first installation: detecting them in the upgraded cluster could
//! find a login that only the old data still has.

use std::collections::BTreeSet;

use console::error::CliError;
use console::print::some_names;
use runner::objects::Objects;
use scenario::planned::optional;
use scenario::writing;
use timeline::Pod;

use super::operator::selected;
use super::script::Script;
use crate::check::discovery::Target;
use crate::check::operator::Operator;
use crate::check::pods;
use crate::check::scenario_builder::{command_in, upgrade_step};

impl Script<'_, '_> {
    pub(super) async fn upgrade(&mut self) -> Result<(), CliError> {
        let next = self.next.expect("invariant: the new release is installed first");
        let (old, new) = (&self.target.pods, &next.pods);
        let before = self.stage.objects()?;
        let mut step = upgrade_step(self.job);
        if (&old.namespace, &old.labels) == (&new.namespace, &new.labels) {
            step = self.hitting(step);
        } else {
            self.notes.push(format!("the data was read from the pods of the new release: {}", some_names(&new.names)));
        }
        if let Some((old, new)) =
            self.target.entrance.as_ref().zip(next.entrance.as_ref()).filter(|(old, new)| old != new)
        {
            self.notes.push(format!("applications must move from {} to {}", old.words(), new.words()));
        }
        self.notes.extend(next.notes.iter().cloned());
        if !self.execute(step).await? {
            return Ok(());
        }
        // It replaces the pods in its own time, and the recovery waits for that.
        if let Some(Operator { workload, .. }) = &next.operator {
            let Some(workload) = workload else { return Ok(()) };
            let template = |objects: &Objects| {
                let mut all = objects.workloads.iter();
                let own =
                    all.find(|one| one.metadata.namespace == workload.namespace && one.reference() == workload.name);
                own.map(|one| one.spec.template.clone())
            };
            let (old, new) = (template(&before), template(&self.stage.objects()?));
            if old.is_some() && old != new {
                self.last_step().require_hit(pods::in_words(&workload.labels, &workload.namespace));
            }
            return Ok(());
        }
        for (workload, _) in new.workloads.iter().filter(|(_, is_rolling)| **is_rolling) {
            if !self.execute(self.rollout_status(next, workload)).await? {
                return Ok(());
            }
        }
        self.replace_outdated(&before, next).await
    }

    async fn replace_outdated(&mut self, before: &Objects, next: &Target) -> Result<(), CliError> {
        let (after, pods) = (self.stage.objects()?, &next.pods);
        let mut restarted = BTreeSet::new();
        let mut deleted = BTreeSet::new();
        let companions = self.target.companions.iter().chain(&next.companions).map(|one| &one.labels);
        let mut reached = Vec::new();
        for labels in companions.chain([&pods.labels]).collect::<BTreeSet<_>>() {
            reached.extend(selected(&after, &pods.namespace, labels)?);
        }
        for pod in reached {
            let has_old_settings = has_old_settings(pod, before, &after);
            if let Some(owner) = pod.controller().filter(|owner| owner.kind == "DaemonSet" && has_old_settings) {
                restarted.insert(format!("daemonset/{}", owner.name));
            }
            let Some(workload) = after.workload_of(pod) else { continue };
            if !workload.is_rolling() && (workload.is_newer_than(pod) || has_old_settings) {
                deleted.insert(pod.name());
            } else if has_old_settings {
                restarted.insert(workload.reference());
            }
        }
        for workload in &restarted {
            self.notes.push(format!(
                "the upgrade has changed settings of {workload} and replaced no pod, so it was restarted"
            ));
            self.require(command_in(&pods.namespace, &format!("rollout restart {workload}"))).await?;
            self.execute(self.rollout_status(next, workload)).await?;
        }
        let mut deleted = Vec::from_iter(deleted);
        if !deleted.is_empty() {
            self.notes.push(format!("with OnDelete, these pods were deleted in turn: {}", some_names(&deleted)));
        }
        self.order_for_restart(&pods.namespace, &mut deleted);
        for pod in deleted {
            // An old pod may reject the new login, so only the new one is waited for.
            let timeout = writing::time(self.replacement_ms());
            self.require(command_in(&pods.namespace, &format!("delete pod {pod} --wait --timeout {timeout}"))).await?;
            let ready =
                command_in(&pods.namespace, &format!("wait --for=condition=Ready pod/{pod} --timeout {timeout}"));
            if !self.execute(optional(ready.retry_for(self.replacement_ms()))).await? {
                break;
            }
        }
        Ok(())
    }
}

/// Whether a pod has outlasted the upgrade, and uses a ConfigMap or a Secret that this has changed.
fn has_old_settings(pod: &Pod, before: &Objects, after: &Objects) -> bool {
    let has_changed =
        |(kind, name)| before.texts(kind, pod.namespace(), name) != after.texts(kind, pod.namespace(), name);
    before.has_pod_with_uid(&pod.metadata.uid) && pod.config_sources().into_iter().any(has_changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_has_old_settings_if_it_has_outlasted_a_change_of_a_source() {
        let objects = |uid: &str, spec: &str, value: &str| {
            Objects::from_yaml(&format!(
                "[{{kind: Pod, metadata: {{name: db, uid: {uid}}}, spec: {spec}}}, {{kind: ConfigMap, metadata: {{name: a}}, data: {{key: {value}}}}}]"
            ))
        };
        for (spec, uid, value, expected) in [
            ("{volumes: [{configMap: {name: a}}]}", "old", "new", true),
            ("{containers: [{env: [{valueFrom: {configMapKeyRef: {name: a}}}]}]}", "old", "new", true),
            ("{volumes: [{configMap: {name: a}}]}", "new", "new", false),
            ("{volumes: [{configMap: {name: a}}]}", "old", "old", false),
            ("{volumes: [{secret: {secretName: a}}]}", "old", "new", false),
        ] {
            let (before, after) = (objects("old", spec, "old"), objects(uid, spec, value));
            assert_eq!(
                has_old_settings(after.long_running_pods().next().unwrap(), &before, &after),
                expected,
                "{spec}"
            );
        }
    }
}
