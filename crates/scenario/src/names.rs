//! Checks before the run that each server, node, set and pod in a step will exist when that step begins.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api::manifest::Object;
use cli::assignments;
use cli::commands::member::Member;
use cli::commands::node::Node;
use cli::commands::rollout::Rollout;
use cli::commands::set::Set;
use cli::manifests::Manifest;
use cli::targets::{PodTarget, Targets};
use cli::verb::Verb;
use client::Resource;
use console::print;
use faults::{Endpoint, ProcessName, Selector};

use super::Scenario;
use super::action::Action;
use super::expectation::Claim;
use super::pods::UNKNOWN_POD;
use crate::{At as _, Error};

/// The namespace and the name of an object.
pub type ObjectName = (String, String);

/// The processes and objects that exist when a step begins.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// The servers and nodes of the cluster.
    pub processes: BTreeSet<ProcessName>,
    /// The names of other nodes.
    pub nodes: BTreeSet<String>,
    /// Each StatefulSet, with the ordinals that its pods may have had.
    pub sets: BTreeMap<ObjectName, Range<u32>>,
    /// The existing pods, whether or not they belong to a StatefulSet.
    pub pods: BTreeSet<ObjectName>,
    /// Whether a step has added servers. Their numbers are higher than all others.
    pub has_new_servers: bool,
    /// Whether a step may have created objects whose names are not known beforehand.
    pub is_open: bool,
}

impl Inventory {
    /// Checks the names in each step, taking the changes of earlier steps into account. Steps with `mayFail` are not checked.
    ///
    /// # Errors
    /// The first step with a name that does not exist.
    pub fn check(mut self, scenario: &Scenario) -> Result<(), Error> {
        for step in scenario.setup.iter().chain(&scenario.steps) {
            if !step.may_fail {
                self.check_step(&step.action).at(format_args!("{}: do", step.place))?;
            }
            for asked in step.conditions().filter(|_| !step.may_fail) {
                self.check_step(&asked.action).at(format_args!("{}: when", step.place))?;
            }
            if !step.may_fail
                && !self.is_open
                && let Some((_, name)) = step.pods_of_events().find(|pod| !self.has_pod(pod))
            {
                return Err(format!("{}: when: there is no pod {name:?}", step.place).into());
            }
            self.note_changes(&step.action);
        }
        // An object that does not exist never meets a condition, so a typo in its name would go unnoticed.
        for expectation in &scenario.expectations {
            if let Claim::State(asked) = &expectation.claim {
                self.check_step(&asked.action).at(&expectation.place)?;
            }
        }
        Ok(())
    }

    fn check_step(&self, command: &Action) -> Result<(), Error> {
        for name in processes(command)? {
            if !self.has_process(name) {
                return Err(self.no_process(&name.to_string(), matches!(name, ProcessName::Server(_))).into());
            }
        }
        for (resource, (namespace, name)) in objects(command) {
            let key = (namespace, name);
            match resource {
                Resource::Node if !self.has_node(&key.1) => return Err(self.no_process(&key.1, false).into()),
                Resource::StatefulSet if !self.is_open && !self.sets.contains_key(&key) => {
                    return Err(format!("there is no statefulset {:?}{}", key.1, self.known_sets(&key.0)).into());
                }
                Resource::Pod if !self.is_open && !self.has_pod(&key) => {
                    let set = set_of(&key).map(|(set, _)| set).filter(|set| self.sets.contains_key(set));
                    let reason =
                        set.map(|(_, set)| format!(": statefulset {set:?} has no pod with this number by then"));
                    return Err(format!("there is no pod {:?}{}", key.1, reason.unwrap_or_default()).into());
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn has_process(&self, name: ProcessName) -> bool {
        let is_new = matches!(name, ProcessName::Server(_)) && self.servers().all(|known| known < name);
        self.processes.contains(&name) || (self.has_new_servers && is_new)
    }

    fn servers(&self) -> impl Iterator<Item = ProcessName> {
        self.processes.iter().copied().filter(|name| matches!(name, ProcessName::Server(_)))
    }

    fn has_node(&self, name: &str) -> bool {
        let process = name.parse::<ProcessName>().ok().filter(|name| matches!(name, ProcessName::Node(_)));
        self.nodes.contains(name) || process.is_some_and(|name| self.processes.contains(&name))
    }

    fn has_pod(&self, pod: &ObjectName) -> bool {
        let of_set =
            |(set, ordinal): (ObjectName, u32)| self.sets.get(&set).is_some_and(|range| range.contains(&ordinal));
        pod.1 == UNKNOWN_POD || self.pods.contains(pod) || set_of(pod).is_some_and(of_set)
    }

    fn no_process(&self, name: &str, is_server: bool) -> String {
        let alike = |process: &&ProcessName| matches!(process, ProcessName::Server(_)) == is_server;
        let known: Vec<String> = self.processes.iter().filter(alike).map(ProcessName::to_string).collect();
        let known: Vec<String> = known.into_iter().chain(self.nodes.iter().filter(|_| !is_server).cloned()).collect();
        let word = if is_server { "server" } else { "node" };
        format!("there is no {word} {name:?}: the {word}s are {}", print::some_names(known))
    }

    fn known_sets(&self, namespace: &str) -> String {
        let known: Vec<&str> =
            self.sets.keys().filter(|(other, _)| other == namespace).map(|(_, name)| name.as_str()).collect();
        if known.is_empty() { String::new() } else { format!(": the sets are {}", print::some_names(known)) }
    }

    /// Notes the servers and objects that a step may create.
    fn note_changes(&mut self, command: &Action) {
        self.is_open |= command.is_tool();
        let Some(verb) = command.cluster_verb() else { return };
        match verb {
            Verb::Member(Member::Add { .. }) => self.has_new_servers = true,
            Verb::Node(Node::Add { .. }) => {
                let count = self.processes.len() - self.servers().count();
                self.processes.insert(ProcessName::Node(count as u64 + 1));
            }
            Verb::Scale(scale) => {
                let replicas = u32::try_from(scale.replicas).unwrap_or(0);
                for (_, set) in objects(command) {
                    if let Some(range) = self.sets.get_mut(&set) {
                        range.end = range.end.max(range.start.saturating_add(replicas));
                    }
                }
            }
            Verb::Apply(apply) => {
                let is_stdin = apply.sources.files.iter().any(|file| file.as_os_str() == "-");
                let manifests = (!is_stdin).then(|| apply.sources.read(command.globals.namespace.as_deref()));
                match manifests {
                    Some(Ok(manifests)) => manifests.objects.iter().for_each(|given| self.note_manifest(given)),
                    // An earlier step may write the file. If none does, this step reports the error.
                    Some(Err(_)) | None => self.is_open = true,
                }
            }
            Verb::Patch(_) | Verb::Edit(_) | Verb::Create(_) | Verb::Run(_) => self.is_open = true,
            _ => {}
        }
    }

    /// Adds the object of a manifest that is applied.
    pub fn note_manifest(&mut self, given: &Manifest) {
        // An operator may create StatefulSets and pods that appear in no manifest.
        self.is_open |= given.is_custom() || given.kind() == "Deployment";
        given.object().into_iter().for_each(|object| self.note_object(object));
    }

    /// Adds an object that exists.
    pub fn note_object(&mut self, object: &Object) {
        let namespace = if object.namespace().is_empty() { "default" } else { object.namespace() };
        let name = (namespace.to_owned(), object.name().to_owned());
        match object {
            Object::StatefulSet(set) => {
                let spec = set.spec.clone().unwrap_or_default();
                let start = spec.ordinals.map_or(0, |ordinals| u32::try_from(ordinals.start).unwrap_or(0));
                let end = start.saturating_add(u32::try_from(spec.replicas.unwrap_or(1)).unwrap_or(0));
                let range = self.sets.entry(name).or_insert(start..end);
                *range = range.start.min(start)..range.end.max(end);
            }
            Object::Pod(_) => {
                self.pods.insert(name);
            }
            Object::Node(_) => {
                self.nodes.insert(name.1);
            }
            _ => {}
        }
    }
}

/// Splits a pod's name into the name of the StatefulSet that would own it, and its ordinal.
pub fn set_of((namespace, pod): &ObjectName) -> Option<(ObjectName, u32)> {
    let (set, ordinal) = pod.rsplit_once('-')?;
    Some(((namespace.clone(), set.to_owned()), ordinal.parse().ok()?))
}

/// Returns the server and node processes that a command acts on.
fn processes(command: &Action) -> Result<Vec<ProcessName>, Error> {
    if let Some(fault) = command.injection() {
        let selectors = fault.selectors("default")?;
        return Ok(selectors.iter().flat_map(Selector::names).filter_map(|name| name.process()).collect());
    }
    let Some(verb) = command.cluster_verb() else { return Ok(Vec::new()) };
    Ok(match verb {
        Verb::Member(Member::Remove { names }) => {
            names.iter().filter_map(|name| name.parse::<ProcessName>().ok()).collect()
        }
        Verb::Member(Member::TransferLeader { name: Some(name) }) => name.parse::<ProcessName>().into_iter().collect(),
        _ => Vec::new(),
    })
}

/// Returns the objects that a command names, and that must exist for it.
pub fn objects(command: &Action) -> Vec<(Resource, ObjectName)> {
    let namespace = command.globals.namespace();
    if let Some(fault) = command.injection() {
        let pod = |selector| match selector {
            Selector::Named(Endpoint::Pod { namespace, name })
            | Selector::NodeOf(Endpoint::Pod { namespace, name }) => Some((Resource::Pod, (namespace, name))),
            _ => None,
        };
        return fault.selectors(namespace).into_iter().flatten().filter_map(pod).collect();
    }
    let Some(verb) = command.cluster_verb() else { return Vec::new() };
    let named = |(resource, name): (Resource, String)| (resource, (namespace.to_owned(), name));
    let node = |name: &String| named((Resource::Node, name.strip_prefix("node/").unwrap_or(name).to_owned()));
    let pod = |text: &str| match PodTarget::parse(text) {
        Ok(PodTarget::Pod(name)) => vec![named((Resource::Pod, name))],
        Ok(PodTarget::Set(name)) => vec![named((Resource::StatefulSet, name))],
        Ok(PodTarget::Service(_) | PodTarget::Workload { .. }) | Err(_) => Vec::new(),
    };
    let words: &[String] = match verb {
        Verb::Cordon(args) | Verb::Uncordon(args) => return args.nodes.iter().map(node).collect(),
        Verb::Drain(args) => return vec![node(&args.node)],
        Verb::Exec(args) => return pod(&args.target.pod),
        Verb::Attach(args) => return pod(&args.target.pod),
        Verb::Scale(args) => &args.targets,
        Verb::Rollout(
            Rollout::Status { target, .. }
            | Rollout::History { target, .. }
            | Rollout::Undo { target, .. }
            | Rollout::Restart { target }
            | Rollout::Pause { target }
            | Rollout::Resume { target },
        ) => target,
        Verb::Delete(args) if !args.ignore_not_found => &args.targets,
        Verb::Wait(args) if args.wanted != "delete" => &args.targets,
        Verb::Set(Set::Resources { target, .. }) => target,
        Verb::Set(Set::Image { words } | Set::Env { words, .. }) => match assignments::split_target(words, "") {
            Ok((target, _)) => target,
            Err(_) => return Vec::new(),
        },
        Verb::Get(args) => &args.targets,
        Verb::Describe(args) => &args.targets,
        Verb::Patch(args) => &args.target,
        Verb::Edit(args) => &args.target,
        _ => return Vec::new(),
    };
    match Targets::parse(words) {
        Ok(Targets::Objects(objects)) => objects.into_iter().map(named).collect(),
        Ok(Targets::Kinds(_)) | Err(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn inventory() -> Inventory {
        let name = |name: &str| ("default".to_owned(), name.to_owned());
        Inventory {
            processes: ["s1", "s2", "n1", "n2"].map(|name| name.parse().unwrap()).into(),
            nodes: BTreeSet::from(["big".to_owned()]),
            sets: BTreeMap::from([(name("web"), 0..2), (name("db"), 5..6)]),
            pods: BTreeSet::from([name("web-9")]),
            ..Inventory::default()
        }
    }

    fn check_all(steps: &[&str], may_fail: bool) -> Result<(), Error> {
        let line = |step: &&str| format!("- {}\n", serde_json::json!({"at": "0s", "do": step, "mayFail": may_fail}));
        let lines: String = steps.iter().map(line).collect();
        inventory().check(&Scenario::from_text(&format!("steps:\n{lines}")).unwrap())
    }

    fn check(steps: &[&str]) -> Result<(), Error> {
        check_all(steps, false)
    }

    #[test]
    fn a_name_that_does_not_exist_is_refused_with_its_line() {
        let table = [
            ("fault partition n33", r#"there is no node "n33": the nodes are n1, n2, big"#),
            ("fault partition n1 --from s1,s7", r#"there is no server "s7": the servers are s1, s2"#),
            ("fault kill s9", r#"there is no server "s9""#),
            ("fault kill x9", r#"invalid name "x9""#),
            ("cordon n7", r#"there is no node "n7""#),
            ("drain node/n7", r#"there is no node "n7""#),
            ("member remove s3", r#"there is no server "s3""#),
            ("scale sts/shop --replicas=1", r#"there is no statefulset "shop": the sets are db, web"#),
            ("scale -n other sts/web --replicas=1", r#"there is no statefulset "web""#),
            ("rollout restart sts shop", r#"there is no statefulset "shop""#),
            ("delete pod web-2", r#"there is no pod "web-2": statefulset "web" has no pod with this number"#),
            ("wait --for=condition=Ready pod/db-0", r#"there is no pod "db-0""#),
            ("exec nothing -- true", r#"there is no pod "nothing""#),
        ];
        for (step, expected) in table {
            let error = check(&["fault clear", step]).unwrap_err().to_string();
            assert!(error.starts_with("line 3: steps[1]: do: "), "{error}");
            assert!(error.contains(expected), "{error}");
            check_all(&[step], true).unwrap();
        }
    }

    #[test]
    fn the_pod_of_an_event_must_exist() {
        let scenario = Scenario::from_text("steps: [{when: [starts web-1, starts web-2], do: get pods}]").unwrap();
        assert_eq!(
            inventory().check(&scenario).unwrap_err().to_string(),
            r#"line 1: steps[0]: when: there is no pod "web-2""#
        );
    }

    #[test]
    fn steps_may_name_what_an_earlier_one_creates() {
        let table: [&[&str]; 7] = [
            &["fault partition n1 --from s1,s2", "cordon n2", "cordon big", "delete pod web-1 web-9 db-5"],
            &["scale sts/web --replicas=4", "scale sts/web --replicas=1", "delete pod web-3"],
            &["member add", "fault kill s3"],
            &["patch sts/web -p '{}'", "delete pod web-7"],
            &["apply -f missing.yaml", "scale sts/shop --replicas=1"],
            &["delete pod web-5 --ignore-not-found", "wait --for=delete pod/web-5"],
            &["wait --for=condition=Ready pod --all", "get pods", "fault heal 7"],
        ];
        for steps in table {
            check(steps).unwrap();
        }
        assert!(check(&["scale sts/web --replicas=4", "delete pod web-4"]).is_err());
        assert!(check(&["member add", "fault kill n3"]).is_err());
    }

    #[test]
    fn a_manifest_that_is_applied_creates_its_sets() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("shop.yaml");
        let set =
            "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: shop}\nspec:\n  {serviceName: shop, replicas: 2,
  selector: {matchLabels: {app: shop}}, template: {metadata: {labels: {app: shop}},
  spec: {containers: [{name: main, image: busybox}]}}}\n";
        std::fs::write(&file, set).unwrap();
        let apply = format!("apply -f {}", file.display());
        check(&[&apply, "delete pod shop-1"]).unwrap();
        assert!(check(&[&apply, "delete pod shop-2"]).unwrap_err().to_string().contains("no pod with this number"));
        assert!(check(&[&apply, "delete pod other-0"]).is_err());
    }
}
