//! Evaluates the expectations that a run has enough evidence, and that Kubernetes would accept its changes.

use std::collections::BTreeSet;

use api::manifest::Object;
use api::selector::Selector;
use console::print::some_names;
use scenario::database::SecretKey;
use scenario::expectation::Requirement;
use scenario::pods::Pods;
use timeline::spans::short;
use timeline::{Key, ObjectKind, Pod};

use super::Evaluator;
use crate::evidence::{Evidence, FaultEvidence, faults};

/// The target pods of a step, split into those that it hit and those that it missed.
#[derive(Debug, Default, PartialEq, Eq)]
struct Hits {
    hit: BTreeSet<String>,
    spared: BTreeSet<String>,
    /// Whether the step should hit all target pods, as a rollout should.
    is_for_all: bool,
}

impl Hits {
    fn new(selected: BTreeSet<String>, faults: &[FaultEvidence], line: u64) -> Self {
        let own = faults.iter().find(|fault| fault.line == Some(line));
        // A step such as an upgrade is no fault, but makes a workload delete its pods.
        let evidence = own.or_else(|| faults.iter().find(|fault| fault.line.is_none() && fault.verb == "delete"));
        let (hit, spared) =
            selected.into_iter().partition(|pod| evidence.is_some_and(|fault| fault.pods.contains(pod)));
        Self { hit, spared, is_for_all: own.is_none_or(|fault| fault.verb == "rollout") }
    }
}

impl Evaluator<'_> {
    /// Describes the run's evidence for a requirement. The error says why the evidence is insufficient.
    pub(super) fn observe(&self, requirement: &Requirement) -> Result<String, String> {
        match requirement {
            Requirement::RequestHit(line) => self.hit_of(*line),
            Requirement::PodsHit(step, pods) => {
                let Hits { hit, spared, .. } = self.hits(*step, pods)?;
                match (hit.is_empty(), spared.is_empty()) {
                    (true, true) => Err(format!("there was no {pods}")),
                    (true, false) => Err(format!("the step has not hit {}", some_names(spared))),
                    (false, _) => Ok(some_names(hit)),
                }
            }
            Requirement::Answered(load) => {
                let mut histories = self.timeline.facts.histories.iter();
                let history = histories.find(|history| history.load == *load).ok_or("the load did not begin")?;
                let evidence = Evidence::collect(history, self.scenario, self.timeline);
                match evidence.silent_pods().as_slice() {
                    [] => Ok("true".to_owned()),
                    silent => Err(format!("no response came from {}", some_names(silent))),
                }
            }
            Requirement::LoginKept(namespace, SecretKey { secret, key }) => {
                match self.timeline.last_objects().typed(ObjectKind::Secret, &Key::new(namespace, secret)) {
                    Some(Object::Secret(found)) if found.data.contains_key(key) => Ok("true".to_owned()),
                    _ => Err(format!("the key {key} of the Secret {secret} is gone, so a new client has no password")),
                }
            }
            Requirement::Updated(pods) => {
                let selector = Selector::parse(&pods.selector).map_err(|error| error.to_string())?;
                let objects = self.timeline.last_objects();
                let set_of = |pod: &Pod| objects.stateful_set(&Key::new(&pods.namespace, pod.set_name()?));
                let mut outdated = objects.select_pods(&pods.namespace, &selector);
                outdated.retain(|pod| set_of(pod).is_some_and(|set| pod.is_outdated(&set)));
                match Vec::from_iter(outdated.iter().map(|pod| pod.key.name.as_str())).as_slice() {
                    [] => Ok("true".to_owned()),
                    names => Err(format!("the new revision has not reached {}", some_names(names))),
                }
            }
            Requirement::WholeLog if self.timeline.facts.lacks_first_batches => Err("its log is incomplete".to_owned()),
            Requirement::WholeLog => Ok("true".to_owned()),
        }
    }

    /// Describes the pods that a rollout has not replaced.
    pub(super) fn spared_pods(&self, step: usize, pods: &Pods) -> Option<String> {
        let hits = self.hits(step, pods).ok().filter(|hits| hits.is_for_all && !hits.spared.is_empty())?;
        Some(format!("these pods were not replaced: {}", some_names(hits.spared)))
    }

    fn hits(&self, step: usize, pods: &Pods) -> Result<Hits, String> {
        let done =
            self.timeline.facts.steps.iter().find(|done| done.index == step).ok_or("its step was not executed")?;
        let selector = Selector::parse(&pods.selector).map_err(|error| error.to_string())?;
        // Select the pods just before the step, because the step may have deleted them.
        let objects = self.timeline.objects_at(done.at_ms.saturating_sub(1));
        let selected = objects.select_pods(&pods.namespace, &selector).iter().map(Pod::short_name).collect();
        Ok(Hits::new(selected, &faults::collect(self.scenario, self.timeline), self.scenario.steps[step].place.line))
    }

    /// Fails if a step has changed the `volumeClaimTemplates` of a StatefulSet. Holdfast allows a larger size, but Kubernetes does not.
    pub(super) fn decide_kubernetes_accepts(&self) -> (bool, String) {
        let facts = &self.timeline.facts;
        let [before, after] =
            [facts.began_ms.saturating_sub(1), facts.ended_ms].map(|at_ms| self.timeline.objects_at(at_ms));
        let has_changed = |key: &Key| {
            let [old, new] =
                [&before, &after].map(|objects| Some(objects.stateful_set(key)?.spec?.volume_claim_templates));
            before.uid(ObjectKind::StatefulSet, key) == after.uid(ObjectKind::StatefulSet, key) && old != new
        };
        match before.keys(ObjectKind::StatefulSet).into_iter().find(has_changed) {
            Some(key) => {
                let set = short(&key.to_string()).to_owned();
                (false, format!("Kubernetes would reject the change of the volumeClaimTemplates of sts/{set}"))
            }
            None => (true, "true".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> BTreeSet<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn hits_count_only_pods_affected_by_the_step() {
        for (verb, line, met, hit, is_for_all) in [
            ("drain", Some(7), "api-1", "", false),
            ("drain", Some(7), "api-1 db-0", "db-0", false),
            ("rollout", Some(7), "db-1", "db-1", true),
            ("crash", Some(8), "db-0", "", true),
            ("delete", None, "db-0 db-1", "db-0 db-1", true),
        ] {
            let fault = FaultEvidence { verb, line, pods: names(met), ..FaultEvidence::default() };
            let spared = &names("db-0 db-1") - &names(hit);
            assert_eq!(
                Hits::new(names("db-0 db-1"), &[fault], 7),
                Hits { hit: names(hit), spared, is_for_all },
                "{verb}"
            );
        }
    }
}
