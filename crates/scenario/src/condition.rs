//! The conditions of steps and expectations.

use cli::commands::rollout::Rollout;
use cli::commands::wait::WaitFor;
use cli::targets::{Selection, Targets, name_of_set};
use cli::verb::Verb;
use client::Resource;
use timeline::{Key, ObjectKind, Snapshot};

use super::action::Action;
pub use super::objects::Objects;
use crate::Error;

/// The default timeout of a condition in `steady` or `end`.
pub const TIMEOUT_MS_DEFAULT: u64 = 30_000;

/// A condition that is waited for, with its timeout.
#[derive(Clone, Debug)]
pub struct Awaited {
    pub condition: Condition,
    /// The step fails after this time.
    pub timeout_ms: Option<u64>,
}

/// The condition of a `wait` or of a `rollout status`.
#[derive(Clone, Debug)]
pub enum Condition {
    /// Each object has met the condition, not necessarily at the same time.
    Met { objects: Objects, wanted: WaitFor, text: String },
    /// The objects that exist now are gone.
    Gone(Objects),
    /// The rollout of a set is complete.
    RolledOut(Key),
    /// The rollout of a Deployment or a DaemonSet is complete.
    WorkloadRolledOut(Objects),
}

pub(crate) const EXPECTED: &str = "expected `wait --for=…` or `rollout status`";

/// A command line that a scenario uses as a condition.
#[derive(Debug)]
pub struct ConditionLine {
    pub text: String,
    pub action: Action,
    pub awaited: Awaited,
}

impl ConditionLine {
    pub fn new(text: String, action: Action) -> Result<Self, Error> {
        let awaited = Awaited::from_action(&action)?.ok_or(EXPECTED)?;
        Ok(Self { text, action, awaited })
    }
}

impl Awaited {
    /// Returns the condition of a command that only waits, or `None` for any other command.
    pub fn from_action(action: &Action) -> Result<Option<Self>, Error> {
        let namespace = action.globals.namespace().to_owned();
        Ok(match action.cluster_verb() {
            Some(Verb::Wait(args)) => {
                let objects = Objects::parse(&args.targets, &args.selection, &namespace)?;
                let condition = match WaitFor::parse(&args.wanted)? {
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
    fn of_rollout(words: &[String], namespace: &str) -> Result<Self, Error> {
        let (kind, name) = match Targets::parse_words(words)? {
            Targets::Objects(mut objects) if objects.len() == 1 => objects.remove(0),
            _ => return Err("expected one object: KIND NAME or KIND/NAME".into()),
        };
        if let Some(resource) = Resource::of_word(&kind) {
            let set = name_of_set((resource, name))?;
            return Ok(Self::RolledOut(Key::new(namespace, &set)));
        }
        let row = cli::kinds::built_in_rows().find(|row| row.names().contains(&kind));
        if !row.is_some_and(|row| ["DaemonSet", "Deployment"].contains(&&*row.kind)) {
            return Err(format!("expected a statefulset, a deployment or a daemonset, not {kind:?}").into());
        }
        Objects::parse(words, &Selection::default(), namespace).map(Self::WorkloadRolledOut)
    }

    /// Returns the objects that the condition names, or `None` for the rollout of a set.
    pub const fn objects(&self) -> Option<&Objects> {
        match self {
            Self::Met { objects, .. } | Self::Gone(objects) | Self::WorkloadRolledOut(objects) => Some(objects),
            Self::RolledOut(_) => None,
        }
    }

    /// Returns a description of the status condition or field that is waited for, or `None` if a healthy object may lack it.
    pub fn awaited_field(&self) -> Option<String> {
        match self {
            // A pod has this condition only while it is held.
            Self::Met { wanted: WaitFor::Condition { name, .. }, .. } if !name.eq_ignore_ascii_case("Held") => {
                Some(format!("the condition {name}"))
            }
            Self::Met { wanted: WaitFor::Field { .. }, .. } => Some("a field at that path".to_owned()),
            _ => None,
        }
    }

    /// Returns whether the snapshot has any object that the condition names.
    pub fn has_object_in(&self, snapshot: &Snapshot) -> bool {
        match self {
            Self::RolledOut(set) => snapshot.uid(ObjectKind::StatefulSet, set).is_some(),
            _ => self.objects().is_some_and(|objects| objects.find(snapshot).iter().any(|target| target.uid.is_some())),
        }
    }
}
