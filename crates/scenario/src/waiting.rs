//! Evaluates a `wait` condition against the snapshots of a simulated or recorded cluster.

use cli::commands::wait::WaitFor;
use timeline::{Key, Snapshot};

use crate::condition::Condition;
use crate::objects::{Kind, Target};

/// The reason why there is nothing to wait for.
#[derive(Debug, thiserror::Error)]
pub enum NoObject {
    #[error("{kind} {name:?} not found")]
    NotFound { kind: Kind, name: String },
    #[error("no matching objects found")]
    NoMatch,
}

/// Why a wait is not over.
#[derive(Debug, Default)]
pub struct Obstacle {
    /// The condition, and the explanation for the state of the object.
    pub sentence: String,
    pub reason: Option<&'static str>,
}

/// The state of a condition that a step is waiting for.
#[derive(Debug)]
pub struct Waiting<'a> {
    condition: &'a Condition,
    /// The objects that have not met the condition yet.
    left: Vec<Target>,
    /// Whether a status condition counts even if it was set for an earlier generation.
    takes_stale: bool,
}

impl<'a> Waiting<'a> {
    /// Begins to wait.
    pub fn begin(condition: &'a Condition, snapshot: &Snapshot) -> Result<Self, NoObject> {
        let left = match condition {
            Condition::Met { objects, .. } | Condition::WorkloadRolledOut(objects) => {
                let found = objects.find(snapshot);
                if let Some(missing) = found.iter().find(|target| target.uid.is_none()) {
                    return Err(NoObject::NotFound { kind: missing.kind.clone(), name: missing.key.name.to_string() });
                }
                if found.is_empty() {
                    return Err(NoObject::NoMatch);
                }
                found
            }
            Condition::Gone(objects) => {
                objects.find(snapshot).into_iter().filter(|target| target.uid.is_some()).collect()
            }
            Condition::RolledOut(set) => vec![Target::stateful_set(set)],
        };
        Ok(Self { condition, left, takes_stale: false })
    }

    pub fn taking_stale(self, takes_stale: bool) -> Self {
        Self { takes_stale, ..self }
    }

    /// Looks at a newer snapshot. Returns whether nothing is left to wait for.
    pub fn is_over(&mut self, snapshot: &Snapshot) -> bool {
        while let Some(target) = self.left.first() {
            let is_met = match self.condition {
                Condition::Met { wanted, .. } => {
                    let counts = if self.takes_stale { WaitFor::is_shown } else { WaitFor::is_met };
                    target.json(snapshot).is_some_and(|object| counts(wanted, &object))
                }
                Condition::Gone(_) => target.uid_in(snapshot) != target.uid,
                Condition::RolledOut(key) => snapshot.is_set_rolled_out(key),
                Condition::WorkloadRolledOut(_) => {
                    let why = target.kind_in(snapshot).and_then(|kind| snapshot.why(kind, &target.key));
                    let reason = why.map_or("", |why| why.reason);
                    target.json(snapshot).is_some_and(|object| cli::deployments::is_rolled_out(&object, reason))
                }
            };
            if !is_met {
                return false;
            }
            self.left.remove(0);
        }
        true
    }

    pub fn obstacle(&self, snapshot: &Snapshot) -> Obstacle {
        let Some(target) = self.left.first() else { return Obstacle::default() };
        let Target { kind, key: Key { name, .. }, .. } = target;
        let failed = match self.condition {
            Condition::Met { wanted, text, .. } => {
                let object = target.json(snapshot).unwrap_or_default();
                let stale = wanted.is_stale(&object).then(|| "of an earlier generation".to_owned());
                let found = stale.or_else(|| wanted.value_in(&object));
                let found = found.map(|value| format!(" (it is {value})")).unwrap_or_default();
                format!("{kind}/{name} does not meet --for={text}{found}")
            }
            Condition::Gone(_) => format!("{kind}/{name} is not deleted yet"),
            Condition::RolledOut(_) | Condition::WorkloadRolledOut(_) => {
                format!("the rollout of {name} is not complete")
            }
        };
        match target.kind_in(snapshot).and_then(|kind| snapshot.why(kind, &target.key)) {
            Some(explanation) => {
                Obstacle { sentence: format!("{failed}; {}", explanation.sentence), reason: Some(explanation.reason) }
            }
            None => Obstacle { sentence: failed, reason: None },
        }
    }
}
