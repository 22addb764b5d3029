//! The conditions of scenarios, in a state of a simulated cluster or of the past. They see the same objects as `wait` does.

use std::time::Duration;

use api::convert::{claim_to_wire, node_to_wire, pod_to_wire, set_to_wire, volume_to_wire};
use api::manifest::Object;
use api::selector::Selector;
use cli::commands::rollout::Rollout;
use cli::commands::wait::WaitFor;
use cli::error::CliError;
use cli::output::print;
use cli::targets::{Selection, Targets};
use cli::verb::Verb;
use client::{Client, Resource};
use domain::id::{Key, Name, NodeName, VolumeName};
use domain::{ObjectKind, State};
use tokio::time::Instant;

use super::command::StepCommand;

const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RESOURCES: [Resource; 5] =
    [Resource::StatefulSet, Resource::Pod, Resource::Claim, Resource::Volume, Resource::Node];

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
}

/// The objects of a command line.
#[derive(Clone, Debug)]
pub(crate) struct Objects {
    pub(crate) words: Vec<String>,
    pub(crate) selection: Selection,
    pub(crate) namespace: String,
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
                let objects = Objects { words: args.targets.clone(), selection: args.selection.clone(), namespace };
                objects.check()?;
                let condition = match WaitFor::parse(&args.wanted).map_err(|error| error.to_string())? {
                    WaitFor::Deletion => Condition::Gone(objects),
                    wanted => Condition::Met { objects, wanted, text: args.wanted.clone() },
                };
                Some(Self { condition, timeout_ms: Some(args.timeout) })
            }
            Some(Verb::Rollout(Rollout::Status { target, watch: true, timeout })) => {
                let set = Targets::parse_set(target).map_err(|error| error.to_string())?;
                Some(Self { condition: Condition::RolledOut(Key::new(&namespace, &set)), timeout_ms: *timeout })
            }
            _ => None,
        })
    }
}

impl Condition {
    fn namespace(&self) -> &str {
        match self {
            Self::Met { objects, .. } | Self::Gone(objects) => &objects.namespace,
            Self::RolledOut(set) => set.namespace.as_str(),
        }
    }
}

/// A condition, once its step has begun.
#[derive(Debug)]
pub(crate) struct Waiting<'a> {
    condition: &'a Condition,
    /// The objects that have not met it, each with its uid.
    left: Vec<(Resource, String, String)>,
}

impl Objects {
    /// Checks that conditions know such objects.
    pub(crate) fn check(&self) -> Result<(), String> {
        let kinds = match Targets::parse(&self.words).map_err(|error| error.to_string())? {
            Targets::Kinds(_) if !self.selection.is_given() => return Err("expected names, --all or -l".to_owned()),
            Targets::Kinds(kinds) => kinds,
            Targets::Objects(objects) => objects.into_iter().map(|(resource, _)| resource).collect(),
        };
        match kinds.into_iter().find(|kind| !RESOURCES.contains(kind)) {
            Some(unknown) => {
                Err(format!("conditions know only sets, pods, claims, volumes and nodes, and no {}", unknown.word()))
            }
            None => Ok(()),
        }
    }

    /// The present objects, with their uids. One that was named and does not exist has none.
    fn find(&self, state: &State) -> Vec<(Resource, String, String)> {
        let (selector, namespace) = (Selector::parse(&self.selection.selector).unwrap_or_default(), &self.namespace);
        match Targets::parse(&self.words) {
            Ok(Targets::Objects(objects)) => {
                let uid = |resource, name: &str| {
                    find(state, resource, namespace, name).map(|object| uid_of(&object)).unwrap_or_default()
                };
                objects.into_iter().map(|(resource, name)| (resource, name.clone(), uid(resource, &name))).collect()
            }
            Ok(Targets::Kinds(kinds)) => {
                let all = kinds
                    .into_iter()
                    .flat_map(|resource| list(state, resource, namespace).into_iter().map(move |o| (resource, o)));
                let selected = all.filter(|(_, object)| {
                    let labels = object.metadata().into_iter().flat_map(|metadata| &metadata.labels);
                    selector.selects(&labels.map(|(key, value)| (Name::new(key), Name::new(value))).collect())
                });
                selected.map(|(resource, object)| (resource, object.name().to_owned(), uid_of(&object))).collect()
            }
            Err(_) => Vec::new(),
        }
    }
}

impl<'a> Waiting<'a> {
    /// Begins to wait.
    ///
    /// # Errors
    /// There is nothing to wait for.
    pub(crate) fn begin(condition: &'a Condition, state: &State) -> Result<Self, String> {
        let left = match condition {
            Condition::Met { objects, .. } => {
                let found = objects.find(state);
                if let Some((resource, name, _)) = found.iter().find(|(_, _, uid)| uid.is_empty()) {
                    return Err(format!("{} {name:?} not found", resource.word()));
                }
                if found.is_empty() {
                    return Err("no matching objects found".to_owned());
                }
                found
            }
            Condition::Gone(objects) => objects.find(state).into_iter().filter(|(_, _, uid)| !uid.is_empty()).collect(),
            Condition::RolledOut(set) => vec![(Resource::StatefulSet, set.name.to_string(), String::new())],
        };
        Ok(Self { condition, left })
    }

    /// Looks at a newer state. Returns whether nothing is left to wait for.
    pub(crate) fn is_over(&mut self, state: &State) -> bool {
        while let Some((resource, name, uid)) = self.left.first() {
            let object = find(state, *resource, self.condition.namespace(), name);
            let is_met = match self.condition {
                Condition::Met { wanted, .. } => object
                    .and_then(|object| serde_json::to_value(&object).ok())
                    .is_some_and(|value| wanted.is_met(&value)),
                Condition::Gone(_) => object.is_none_or(|object| uid_of(&object) != *uid),
                Condition::RolledOut(key) => {
                    state.sets.get(key).is_some_and(|set| server::rollout_of(state, key, set).done)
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
        let Some((resource, name, _)) = self.left.first() else { return String::new() };
        let target = format!("{}/{name}", resource.word());
        let failed = match self.condition {
            Condition::Met { text, .. } => format!("{target} does not meet --for={text}"),
            Condition::Gone(_) => format!("{target} is not deleted yet"),
            Condition::RolledOut(_) => format!("the rollout of {name} is not complete"),
        };
        let kind = ObjectKind::ALL.iter().find(|kind| kind.as_str() == resource.kind());
        let namespace = if resource.is_namespaced() { self.condition.namespace() } else { "" };
        let explanation = kind.and_then(|kind| domain::explain(state, *kind, &Key::new(namespace, name)));
        match explanation {
            Some(explanation) => format!("{failed}; {}", explanation.sentence),
            None => failed,
        }
    }
}

fn uid_of(object: &Object) -> String {
    object.metadata().map(|metadata| metadata.uid.clone()).unwrap_or_default()
}

/// An object, as the servers show it.
fn find(state: &State, resource: Resource, namespace: &str, name: &str) -> Option<Object> {
    let key = Key::new(namespace, name);
    Some(match resource {
        Resource::StatefulSet => set_to_wire(state, &key, state.sets.get(&key)?).into(),
        Resource::Pod => pod_to_wire(state, &key, state.pods.get(&key)?).into(),
        Resource::Claim => claim_to_wire(state, &key, state.claims.get(&key)?).into(),
        Resource::Volume => {
            let name = VolumeName::new(name);
            volume_to_wire(state, &name, state.volumes.get(&name)?).into()
        }
        Resource::Node => {
            let name = NodeName::new(name);
            node_to_wire(state, &name, state.nodes.get(&name)?).into()
        }
        _ => return None,
    })
}

fn list(state: &State, resource: Resource, namespace: &str) -> Vec<Object> {
    let names: Vec<String> = match resource {
        Resource::StatefulSet => state.sets.keys().map(|key| key.name.to_string()).collect(),
        Resource::Pod => state.pods.keys().map(|key| key.name.to_string()).collect(),
        Resource::Claim => state.claims.keys().map(|key| key.name.to_string()).collect(),
        Resource::Volume => state.volumes.keys().map(ToString::to_string).collect(),
        Resource::Node => state.nodes.keys().map(ToString::to_string).collect(),
        _ => Vec::new(),
    };
    let names = names.into_iter().collect::<std::collections::BTreeSet<_>>();
    names.iter().filter_map(|name| find(state, resource, namespace, name)).collect()
}
