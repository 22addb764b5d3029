//! Writes episodes as a scenario for a new cluster, in which other pods may have their roles.

use std::collections::{BTreeMap, BTreeSet};

use scenario::document::Document;
use scenario::expectation::RECOVERS;
use scenario::planned::Time;
use scenario::when::EVENT_POD;
use scenario::yaml::{Fields, Yaml};
use serde_json::json;

use super::episode::Episode;
use super::fault_steps::{FaultStep, Trigger, steps_of};
use super::kinds::Kind;
use super::roles::PodRoles;
use super::runner::Plan;
use super::targets::Targets;

/// How long the load writes before the first fault of an episode.
const WRITING_MS: u64 = 2_000;

pub(super) fn plan(episodes: &[Episode], targets: &Targets, document: &Document, seed: u64) -> Plan {
    let own_picks = document.field("pick").cloned().map(Yaml::into_fields).unwrap_or_default();
    let mut picks = own_picks.clone();
    let mut plan = Plan::new(Vec::new(), seed);
    for episode in episodes {
        let mut namer = Namer {
            targets,
            pod_roles: &episode.pod_roles,
            first_roles: &episodes[0].pod_roles,
            picks: &mut picks,
            named: BTreeMap::new(),
        };
        let fault_steps: Vec<FaultStep> =
            episode.fault_steps.iter().map(|fault_step| namer.rename(fault_step)).collect();
        let mut steps = steps_of(&fault_steps, targets);
        let Some(first) = steps.first_mut() else { continue };
        if plan.steps.is_empty() {
            first.at = Some(Time::from_ms(WRITING_MS));
        } else {
            first.after = Some(Time::from_ms(WRITING_MS));
            first.when = Some(RECOVERS.to_owned().into());
            first.within = Some(Time::from_ms(targets.patience_ms * 3));
            let roles = episode.pod_roles.holders.keys().filter(|_| targets.roles.are_picks);
            let again: BTreeSet<&String> = namer.named.values().chain(roles).collect();
            if !namer.named.is_empty() {
                first.pick = Some(json!(again).into());
            }
        }
        plan.steps.extend(steps);
    }
    if picks != own_picks {
        plan.fields.insert("pick".to_owned(), Yaml::Map(picks));
    }
    if episodes.iter().any(|episode| episode.has_readers) {
        plan.fields.insert("load".to_owned(), Yaml::List(document.items("load").iter().map(with_reader).collect()));
    }
    plan
}

fn with_reader(load: &Yaml) -> Yaml {
    let mut fields = load.clone().into_fields();
    if (load.has("model") || load.has("recipe")) && fields.get("readers").is_none_or(|count| *count == json!(0).into())
    {
        fields.insert("readers".to_owned(), json!(1).into());
    }
    Yaml::Map(fields)
}

/// Finds the names for the pods and nodes of one episode.
struct Namer<'a> {
    targets: &'a Targets,
    pod_roles: &'a PodRoles,
    /// That of the episode with which the new cluster begins.
    first_roles: &'a PodRoles,
    picks: &'a mut Fields,
    /// The pick of each pod and node that has got one.
    named: BTreeMap<String, String>,
}

impl Namer<'_> {
    fn rename(&mut self, fault_step: &FaultStep) -> FaultStep {
        let is_everybody = fault_step.pods.len() == self.pod_roles.pods.len()
            && !fault_step.kind.is_of_group()
            && self.targets.have_fixed_names;
        let pods = match fault_step.trigger {
            Trigger::When { hits_its_pod: true, .. } => vec![format!("{{{EVENT_POD}}}")],
            _ if is_everybody || !fault_step.kind.takes_pods() => fault_step.pods.clone(),
            _ => fault_step.pods.iter().map(|pod| self.pod(pod)).collect(),
        };
        let node = match fault_step.kind {
            Kind::Drain => self.pick(
                &fault_step.node,
                "node",
                format!("node of pod/{}/{}", self.targets.namespace, pods[0]).into(),
            ),
            _ => fault_step.node.clone(),
        };
        FaultStep { pods, node, ..fault_step.clone() }
    }

    fn pod(&mut self, pod: &str) -> String {
        let Targets { roles, labels, have_fixed_names, .. } = self.targets;
        if *have_fixed_names && !roles.are_picks {
            return self.counterpart(pod);
        }
        let mut free_roles = self
            .pod_roles
            .roles_of(pod)
            .filter(|role| roles.are_picks && self.named.values().all(|taken| taken != *role));
        if let Some(pick) = self.named.get(pod).or_else(|| free_roles.next()).cloned() {
            self.named.insert(pod.to_owned(), pick.clone());
            return format!("{{{pick}}}");
        }
        let except: BTreeSet<_> =
            self.named.values().chain(self.pod_roles.holders.keys().filter(|_| roles.are_picks)).collect();
        let mut fields = json!({"selector": labels});
        if !except.is_empty() {
            fields["except"] = json!(except);
        }
        if let Some(namespace) = self.targets.other_namespace() {
            fields["namespace"] = json!(namespace);
        }
        self.pick(pod, "other", json!({"pod": fields}).into())
    }

    /// The pod that has its role in a new cluster.
    fn counterpart(&self, pod: &str) -> String {
        for (now, initial) in self.first_roles.holders.values().zip(self.targets.roles.initial.values()) {
            let mut swaps =
                now.difference(initial).zip(initial.difference(now)).flat_map(|(new, old)| [(new, old), (old, new)]);
            if let Some((_, other)) = swaps.find(|(one, _)| *one == pod) {
                return other.clone();
            }
        }
        pod.to_owned()
    }

    /// Adds a pick for a pod or a node, unless the scenario has the same, and returns its parameter.
    fn pick(&mut self, subject: &str, stem: &str, value: Yaml) -> String {
        let mut names = (1_u64..).map(|number| format!("{stem}-{number}"));
        let name = names.find(|name| self.picks.get(name).is_none_or(|known| *known == value));
        let name = name.expect("invariant: the numbers do not end");
        self.picks.insert(name.clone(), value);
        self.named.insert(subject.to_owned(), name.clone());
        format!("{{{name}}}")
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;
    use scenario::Scenario;
    use scenario::testing::assert_steps;
    use timeline::source::Source;

    use super::*;
    use crate::search::candidates::Event;
    use crate::search::roles::Roles;
    use crate::search::roles::tests::{holders, pod_roles};
    use crate::search::targets::Workload;

    #[test]
    fn a_load_with_a_model_gets_a_reader_unless_it_has_some() {
        for (load, expected) in [
            ("{model: set}", "{model: set, readers: 1}"),
            ("{model: set, readers: 0}", "{model: set, readers: 1}"),
            ("{model: set, readers: 3}", "{model: set, readers: 3}"),
            ("{recipe: etcd}", "{recipe: etcd, readers: 1}"),
            ("{run: a}", "{run: a}"),
        ] {
            assert_eq!(with_reader(&Yaml::parse(load).unwrap()), Yaml::parse(expected).unwrap());
        }
    }
    const SCENARIO: &str = "pick: {leader: {pod: {namespace: default}}}
load: [{name: w, model: register, in: pods, run: p}]
actions: [{name: compact, do: 'exec {leader} -- compact'}]
steps: []";

    fn fault_step(kind: Kind, pods: &str, trigger: Trigger) -> FaultStep {
        let pods = pods.chars().map(String::from).collect();
        FaultStep {
            kind,
            index: 0,
            pods,
            node: "n1".into(),
            variant: 0,
            trigger,
            for_ms: kind.lasts().then_some(9_000),
            is_done: true,
        }
    }

    /// The role has moved from `a` to `b`.
    fn replay(role: &str, namespace: &str, episodes: Vec<Vec<FaultStep>>) -> Plan {
        let text = SCENARIO.replace("default", namespace);
        let scenario = Scenario::from_text(&text).unwrap();
        let document = Document::new(&Source { text, ..Source::default() }, &scenario).unwrap();
        let mut targets = Targets::new(&scenario, &document, Some("app=db,tier in (a,b)"), namespace).unwrap();
        targets.have_fixed_names = true;
        targets.grace_ms = 1_000;
        targets.workloads = vec![Workload { name: "sts/db".into(), replicas: 3 }];
        targets.roles = Roles::learn(holders(&[(role, "a")]), &["leader".into()], &[], 3);
        let episode = |fault_steps| Episode {
            fault_steps,
            pod_roles: pod_roles(&[(role, "b")]),
            has_readers: true,
            ..Episode::default()
        };
        let plan = plan(&episodes.into_iter().map(episode).collect::<Vec<_>>(), &targets, &document, 1);
        let text = document.text_with(&plan.steps, 1, &plan.fields);
        assert!(
            Scenario::from_text(&text).is_ok() && text.contains("readers: 1"),
            "{:?} {text}",
            Scenario::from_text(&text).err()
        );
        plan
    }

    #[test]
    fn a_pod_is_named_by_its_role_in_the_new_cluster() {
        for (role, first, rest) in [("leader", "{leader}", "{other-1},pod/{other-2}"), ("w", "a", "b,pod/c")] {
            let fault_steps = vec![
                fault_step(Kind::Partition, "b", Trigger::After(0)),
                fault_step(Kind::Reset, "ac", Trigger::After(8_000)),
            ];
            let expected = format!(
                "[{{at: 2s, do: 'fault partition pod/{first} --for 9s'}}, {{after: 8s, do: 'fault reset pod/{rest}', mayFail: true}}]"
            );
            assert_steps(&replay(role, "default", vec![fault_steps]).steps, &expected);
        }
    }

    #[test]
    fn every_kind_and_every_anchor_gives_a_valid_scenario() {
        let events = [Event::Start, Event::Role("leader".into()), Event::Line(r"it's \{a\}.*away".into())];
        let kinds = Kind::value_variants().iter().filter(|kind| kind.is_of_pods());
        let episodes = kinds.chain([&Kind::Action]).zip(events.into_iter().cycle()).map(|(kind, event)| {
            vec![
                fault_step(*kind, "a", Trigger::After(0)),
                fault_step(Kind::Crash, "c", Trigger::When { event, within_ms: 5_000, hits_its_pod: true }),
            ]
        });
        let steps = replay("leader", "shop", episodes.collect()).steps;
        assert!(steps.iter().any(|step| step.has_verb("uncordon")));
    }
}
