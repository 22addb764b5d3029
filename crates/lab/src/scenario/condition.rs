//! The conditions of scenarios, in a state of a simulated cluster or of the past. They see the same objects as `wait` does.

use std::time::Duration;

use cli::commands::rollout::Rollout;
use cli::commands::wait::WaitFor;
use cli::targets::{Selection, Targets, name_of_set};
use cli::verb::Verb;
use client::{Client, Resource};
use console::error::CliError;
use console::print;
use domain::id::Key;
use domain::{ObjectKind, State};
use tokio::time::Instant;

use super::command::StepCommand;
pub(crate) use super::objects::Objects;
use super::objects::Target;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The end of a step.
#[derive(Clone, Debug)]
pub(crate) struct Awaited {
    pub(crate) condition: Condition,
    /// The step fails after this time.
    pub(crate) timeout_ms: Option<u64>,
}

/// A condition.
#[derive(Clone, Debug)]
pub(crate) enum Condition {
    /// Each object has met this, one after another.
    Met { objects: Objects, wanted: WaitFor, text: String },
    /// The objects that exist now are gone.
    Gone(Objects),
    /// The rollout of a set is complete.
    RolledOut(Key),
    /// The rollout of a Deployment or a DaemonSet is complete.
    WorkloadRolledOut(Objects),
}

/// A command line that is a condition.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) text: String,
    pub(crate) command: StepCommand,
    pub(crate) awaited: Awaited,
}

impl Asked {
    pub(crate) fn new(text: String, command: StepCommand) -> Result<Self, String> {
        let awaited = Awaited::of(&command)?.ok_or("expected `wait --for=…` or `rollout status`")?;
        Ok(Self { text, command, awaited })
    }

    /// Waits until the condition is true on a running cluster. Errors are no reason to give up, because objects may be missing
    /// and servers silent for a while.
    pub(crate) async fn wait(&self, client: &Client, until: Instant) -> Result<(), CliError> {
        let namespace = self.command.globals.namespace();
        let mut reason = String::new();
        let waiting = async {
            loop {
                let done = match self.command.cluster_verb() {
                    Some(Verb::Wait(args)) => cli::commands::wait::run(client, args, namespace).await,
                    Some(Verb::Rollout(verb)) => cli::commands::rollout::run(client, verb, namespace, None).await,
                    _ => unreachable!("invariant: only these verbs are conditions"),
                };
                let Err(error) = done else { return };
                reason = format!(" ({error})");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        let done = tokio::time::timeout_at(until, print::silently(Box::pin(waiting))).await;
        done.map_err(|_| CliError::refused(format!("timed out: {}{reason}", self.text)))
    }
}

impl Awaited {
    /// The condition that a command waits for, if it does nothing else.
    pub(crate) fn of(command: &StepCommand) -> Result<Option<Self>, String> {
        let namespace = command.globals.namespace().to_owned();
        Ok(match command.cluster_verb() {
            Some(Verb::Wait(args)) => {
                let objects = Objects::parse(&args.targets, &args.selection, &namespace)?;
                let condition = match WaitFor::parse(&args.wanted).map_err(|error| error.to_string())? {
                    WaitFor::Deletion => Condition::Gone(objects),
                    wanted => Condition::Met { objects, wanted, text: args.wanted.clone() },
                };
                Some(Self { condition, timeout_ms: Some(args.timeout) })
            }
            Some(Verb::Rollout(Rollout::Status { target, watch: true, timeout })) => {
                Some(Self { condition: Condition::of_rollout(target, &namespace)?, timeout_ms: *timeout })
            }
            _ => None,
        })
    }
}

impl Condition {
    fn of_rollout(words: &[String], namespace: &str) -> Result<Self, String> {
        let (kind, name) = match Targets::parse_words(words).map_err(|error| error.to_string())? {
            Targets::Objects(mut objects) if objects.len() == 1 => objects.remove(0),
            _ => return Err("expected one object: KIND NAME or KIND/NAME".to_owned()),
        };
        if let Some(resource) = Resource::of_word(&kind) {
            let set = name_of_set((resource, name)).map_err(|error| error.to_string())?;
            return Ok(Self::RolledOut(Key::new(namespace, &set)));
        }
        let row = cli::kinds::built_in_rows().find(|row| row.names().contains(&kind));
        if !row.is_some_and(|row| ["DaemonSet", "Deployment"].contains(&&*row.kind)) {
            return Err(format!("expected a statefulset, a deployment or a daemonset, not {kind:?}"));
        }
        Objects::parse(words, &Selection::default(), namespace).map(Self::WorkloadRolledOut)
    }

    /// The objects that it is about, unless that is a set.
    pub(crate) const fn objects(&self) -> Option<&Objects> {
        match self {
            Self::Met { objects, .. } | Self::Gone(objects) | Self::WorkloadRolledOut(objects) => Some(objects),
            Self::RolledOut(_) => None,
        }
    }

    /// Whether a state has one of its objects.
    pub(crate) fn has_object_in(&self, state: &State) -> bool {
        match self {
            Self::RolledOut(set) => state.sets.contains_key(set),
            _ => self.objects().is_some_and(|objects| objects.find(state).iter().any(|target| target.uid.is_some())),
        }
    }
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
                    objects.json(state, target).is_some_and(|object| cli::deployments::is_rolled_out(&object))
                }
            };
            if !is_met {
                return false;
            }
            self.left.remove(0);
        }
        true
    }

    /// Why it is not over: the condition, and the reason for the state of the object.
    pub(crate) fn obstacle(&self, state: &State) -> String {
        let Some(target) = self.left.first() else { return String::new() };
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
            Some(explanation) => format!("{failed}; {}", explanation.sentence),
            None => failed,
        }
    }
}
