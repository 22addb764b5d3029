//! Decides a condition in the states of a simulated cluster or of the past. It sees the same objects as `wait` does.

use cli::commands::wait::WaitFor;
use domain::id::Key;
use domain::{ObjectKind, Reason, State};

use crate::scenario::condition::Condition;
use crate::scenario::objects::Target;

/// Why a wait is not over.
#[derive(Debug, Default)]
pub(crate) struct Obstacle {
    /// The condition, and the explanation for the state of the object.
    pub(crate) sentence: String,
    pub(crate) reason: Option<Reason>,
}

/// A condition, once its step has begun.
#[derive(Debug)]
pub(crate) struct Waiting<'a> {
    condition: &'a Condition,
    /// The objects that have not met it.
    left: Vec<Target>,
    /// Whether a condition counts although it was set for an earlier spec.
    takes_stale: bool,
}

impl<'a> Waiting<'a> {
    /// Begins to wait.
    ///
    /// # Errors
    /// There is nothing to wait for.
    pub(crate) fn begin(condition: &'a Condition, state: &State) -> Result<Self, String> {
        let left = match condition {
            Condition::Met { objects, .. } | Condition::WorkloadRolledOut(objects) => {
                let found = objects.find(state);
                if let Some(missing) = found.iter().find(|target| target.uid.is_none()) {
                    return Err(format!("{} {:?} not found", missing.kind, missing.key.name.as_str()));
                }
                if found.is_empty() {
                    return Err("no matching objects found".to_owned());
                }
                found
            }
            Condition::Gone(objects) => objects.find(state).into_iter().filter(|target| target.uid.is_some()).collect(),
            Condition::RolledOut(set) => vec![Target::of_set(set)],
        };
        Ok(Self { condition, left, takes_stale: false })
    }

    pub(crate) fn taking_stale(self, takes_stale: bool) -> Self {
        Self { takes_stale, ..self }
    }

    /// Looks at a newer state. Returns whether nothing is left to wait for.
    pub(crate) fn is_over(&mut self, state: &State) -> bool {
        while let Some(target) = self.left.first() {
            let is_met = match self.condition {
                Condition::Met { objects, wanted, .. } => {
                    let counts = if self.takes_stale { WaitFor::is_shown } else { WaitFor::is_met };
                    objects.json(state, target).is_some_and(|object| counts(wanted, &object))
                }
                Condition::Gone(objects) => objects.uid(state, target) != target.uid,
                Condition::RolledOut(key) => {
                    state.sets.get(key).is_some_and(|set| server::rollout_of(state, key, set).done)
                }
                Condition::WorkloadRolledOut(objects) => {
                    let why = objects.kind_of(state, target).and_then(|kind| domain::explain(state, kind, &target.key));
                    let found = objects.json(state, target).zip(why);
                    found.is_some_and(|(object, why)| cli::deployments::is_rolled_out(&object, why.reason))
                }
            };
            if !is_met {
                return false;
            }
            self.left.remove(0);
        }
        true
    }

    pub(crate) fn obstacle(&self, state: &State) -> Obstacle {
        let Some(target) = self.left.first() else { return Obstacle::default() };
        let Target { kind, key: Key { name, .. }, .. } = target;
        let (failed, object_kind) = match self.condition {
            Condition::Met { objects, wanted, text } => {
                let object = objects.json(state, target).unwrap_or_default();
                let stale = wanted.is_stale(&object).then(|| "of an earlier generation".to_owned());
                let found = stale.or_else(|| wanted.value_in(&object));
                let found = found.map(|value| format!(" (it is {value})")).unwrap_or_default();
                (format!("{kind}/{name} does not meet --for={text}{found}"), objects.kind_of(state, target))
            }
            Condition::Gone(objects) => (format!("{kind}/{name} is not deleted yet"), objects.kind_of(state, target)),
            Condition::RolledOut(_) => {
                (format!("the rollout of {name} is not complete"), Some(ObjectKind::StatefulSet))
            }
            Condition::WorkloadRolledOut(objects) => {
                (format!("the rollout of {name} is not complete"), objects.kind_of(state, target))
            }
        };
        // Such objects wait for nothing, until they are deleted.
        let is_passive = |kind| {
            matches!(kind, ObjectKind::Stored(_) | ObjectKind::ConfigMap | ObjectKind::Secret | ObjectKind::Service)
        };
        let has_reasons = |kind: &ObjectKind| !is_passive(*kind) || state.is_deleting(*kind, &target.key);
        match object_kind.filter(has_reasons).and_then(|kind| domain::explain(state, kind, &target.key)) {
            Some(explanation) => {
                Obstacle { sentence: format!("{failed}; {}", explanation.sentence), reason: Some(explanation.reason) }
            }
            None => Obstacle { sentence: failed, reason: None },
        }
    }
}
