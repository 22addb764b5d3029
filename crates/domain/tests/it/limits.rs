//! Limits that need the state, and the work that goes into one batch.

use crate::story::{Story, key, labels, node_name, set, template};
use domain::command::PodReport;
use domain::event::Registration;
use domain::id::{Incarnation, Name, Uid};
use domain::object::{ContainerStatus, PodStatus, Set};
use domain::spec::{
    AntiAffinity, ClaimTemplate, Labels, NamedClaim, PodManagement, Resources, SetSpec, Taint, Template,
};
use domain::{Batch, Command, Draft, Event, Outcome, Rejection, Request, State};
use std::sync::Arc;

fn parallel(replicas: u32) -> SetSpec {
    SetSpec { policy: PodManagement::Parallel, ..set(replicas) }
}

/// A set whose pods have so many claims each.
fn with_claims(replicas: u32, count: usize) -> SetSpec {
    let spec = parallel(replicas);
    let claim = |number: usize| ClaimTemplate { name: format!("c{number}").into(), ..spec.claim_templates[0].clone() };
    SetSpec { claim_templates: (0..count).map(claim).collect(), ..spec }
}

/// A set whose pods have an annotation of so many bytes.
fn with_annotation(replicas: u32, bytes: usize) -> SetSpec {
    let annotations = labels(&[("a", &"x".repeat(bytes))]);
    let template = Arc::new(Template { annotations, ..(*template("a")).clone() });
    SetSpec { template, claim_templates: Vec::new(), ..parallel(replicas) }
}

fn apply(story: &mut Story, spec: &SetSpec) -> Result<Outcome, Rejection> {
    let (set, labels, annotations) = (key("web"), Labels::new(), Labels::new());
    story.submit(Command::ApplySet { set, labels, annotations, spec: spec.clone() })
}

fn scale(story: &mut Story, replicas: u32) -> Result<Outcome, Rejection> {
    story.submit(Command::ScaleSet { set: key("web"), replicas, current: None, force_unready: false })
}

#[track_caller]
fn refused(outcome: Result<Outcome, Rejection>, limit: u64) {
    match outcome {
        Err(Rejection::Invalid { field: "spec.replicas", rule, .. }) => {
            assert!(rule.contains(&limit.to_string()), "{rule}");
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_claims_and_texts_of_a_set_are_limited_together() {
    let named = |replicas, count: usize| {
        let volume = |number: usize| NamedClaim { volume: format!("v{number}").into(), claim: "shared".into() };
        let template = Template { volumes: (0..count).map(volume).collect(), ..(*template("a")).clone() };
        SetSpec { template: Arc::new(template), ..with_claims(replicas, 0) }
    };
    let texts = 256 << 20;
    let table = [
        (with_claims(1_000, 100), with_claims(1_001, 100), 100_000),
        (named(1_000, 100), named(1_001, 100), 100_000),
        (with_annotation(1_000, 250_000), with_annotation(1_100, 250_000), texts),
    ];
    for (largest, larger, limit) in table {
        // Nothing is placed without nodes, so the set alone counts.
        let mut story = Story::with_nodes(0);
        refused(apply(&mut story, &larger), limit);
        apply(&mut story, &SetSpec { replicas: 0, ..larger.clone() }).expect("no pod has any");
        refused(scale(&mut story, larger.replicas), limit);
        apply(&mut Story::with_nodes(0), &largest).expect("it is at the limit");
    }
}

#[test]
fn a_set_beyond_a_limit_that_is_there_can_change_and_become_smaller() {
    let spec = with_claims(2_000, 100);
    let mut state = State::default();
    let known = Set { spec: SetSpec { replicas: 2_000, ..spec.clone() }, ..Set::default() };
    state.sets.insert(key("web"), Arc::new(known));
    let mut story = Story { draft: Draft::new(state), ..Story::default() };
    apply(&mut story, &SetSpec { template: template("b"), ..spec }).expect("it does not grow");
    refused(scale(&mut story, 2_001), 100_000);
    scale(&mut story, 1_500).expect("it gets smaller, and is still beyond the limit");
    scale(&mut story, 0).expect("it gets smaller");
    story.ask(Command::DeleteSet { set: key("web"), orphan: false });
}

/// Lets time pass until nothing waits to be planned, and returns the number of batches.
fn pass_time(story: &mut Story) -> usize {
    let mut count = 0;
    while story.draft.has_postponed() {
        story.now_ms += 200;
        let request = Request::new("clock", Command::PassTime);
        story.draft.submit(&request, story.now_ms).expect("time passes");
        count += 1;
        assert!(count < 1_000, "it does not come to an end");
    }
    count
}

#[test]
fn a_large_set_is_made_in_several_batches_between_which_others_have_their_turn() {
    let mut story = Story::with_nodes(3);
    let Ok(Outcome::Committed(Batch { events, .. })) = apply(&mut story, &with_claims(600, 20)) else {
        panic!("the set is made")
    };
    assert!(events.len() < 40_000, "{} events in one batch", events.len());
    assert!(story.draft.has_postponed());
    let Outcome::Committed(other) = story.ask(Command::ApplySet {
        set: key("small"),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec: SetSpec { claim_templates: Vec::new(), ..parallel(1) },
    }) else {
        panic!("the set is made")
    };
    assert!(other.events.len() < 10, "another request does not wait for the large set: {}", other.events.len());
    // A new leader goes on where the former one ended.
    story.draft = Draft::resumed(story.draft.state().clone());
    assert!(1 < pass_time(&mut story));
    let state = story.draft.state();
    assert_eq!((state.pods.len(), state.claims.len()), (601, 12_000));
    assert!(state.claims.values().all(|claim| claim.volume.is_some()));
    assert_eq!(state.unplaced().count(), 601 - 330, "three nodes take 110 pods each");
    assert!(state.is_indexed());
}

/// Each batch has room for the same work. The product of pods, nodes and rules would fill hundreds of them.
#[test]
fn pods_that_are_alike_share_a_search_for_a_node() {
    let mut story = Story::with_nodes(0);
    for node in 0..100 {
        let registration = Registration {
            boot_id: "b".into(),
            capacity: Resources { cpu_milli: 4_000, memory_bytes: 1 << 33 },
            pods_max: 10,
            ..Registration::default()
        };
        let node = format!("n{node:03}").as_str().into();
        story.ask(Command::RegisterNode { node, registration, running: Vec::new() });
    }
    let rule =
        |number: u32| AntiAffinity { labels: labels(&[("app", "web"), ("n", &number.to_string())]), weight: Some(1) };
    let template = Template { anti_affinity: (0..64).map(rule).collect(), ..(*template("a")).clone() };
    apply(&mut story, &SetSpec { template: Arc::new(template), ..parallel(3_000) }).expect("it is within the limits");
    let mut batches = pass_time(&mut story);
    assert_eq!(story.draft.state().unplaced().count(), 2_000);
    // Room for ten pods wakes all that wait.
    story.register("late", "b", &[]).expect("a new node is welcome");
    batches += pass_time(&mut story);
    assert!(batches < 30, "{batches} batches");
}

#[test]
fn an_agent_cannot_fill_the_memory_of_the_servers() {
    let mut story = Story::with_nodes(1);
    story.apply("web", set(1));
    let register = |story: &mut Story, registration| {
        story.submit(Command::RegisterNode { node: "wild".into(), registration, running: Vec::new() })
    };
    let taints = |count| vec![Taint { key: "k".into(), ..Taint::default() }; count];
    let table = [
        ("taints", Registration { taints: taints(101), ..Registration::default() }),
        ("labels", Registration { info: labels(&[("a", &"x".repeat(256 << 10))]), ..Registration::default() }),
    ];
    for (place, registration) in table {
        let refused = register(&mut story, registration);
        assert!(matches!(refused, Err(Rejection::Invalid { field, .. }) if field == place), "{refused:?}");
    }
    register(&mut story, Registration { taints: taints(100), ..Registration::default() }).expect("it is at the limit");

    // The text of a report is cut, between two characters. Only the last of several reports about a pod counts.
    let (pod, uid) = (key("web-0"), story.uid("web-0"));
    let long = Name::new(&"ä".repeat(10_000));
    let container = ContainerStatus {
        name: "main".into(),
        reason: long.clone(),
        exit_message: long.clone(),
        ..ContainerStatus::default()
    };
    let status = PodStatus { message: long, containers: vec![container; 50], ..PodStatus::default() };
    let report = PodReport { pod, uid, status, ..PodReport::default() };
    let reports = vec![report; 1_000];
    let (incarnation, ended, removed_volumes) = (Incarnation(1), Vec::<Uid>::new(), Vec::new());
    story.log.clear();
    let command = Command::Report { node: node_name("n1"), incarnation, reports, ended, removed_volumes };
    let Outcome::Committed(batch) = story.ask(command.clone()) else { panic!("it is news") };
    assert_eq!(batch.events.iter().filter(|event| matches!(event, Event::PodReported { .. })).count(), 1);
    let status = &story.pod("web-0").unwrap().status;
    assert_eq!((status.message.as_str().len(), status.containers.len()), (4_096, 1));
    assert_eq!(status.containers[0].reason.as_str().len(), 256);
    assert_eq!(status.containers[0].exit_message.as_str().len(), 4_096);
    assert!(matches!(story.ask(command), Outcome::Unchanged(_)), "the same text is no news");
}

/// A small generator of numbers.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u32) -> u32 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        u32::try_from((self.0 >> 33) % u64::from(bound)).unwrap_or_default()
    }

    fn one_of<T: Copy, const N: usize>(&mut self, choices: [T; N]) -> T {
        choices[self.below(u32::try_from(N).unwrap_or(1)) as usize]
    }

    /// An ordinary number, or one of the smallest or largest that a field can hold.
    fn extreme(&mut self) -> u64 {
        match self.below(6) {
            0 => 0,
            1 => 1,
            2 => u64::from(u32::MAX >> 1),
            3 => u64::MAX / 1_000,
            4 => u64::MAX,
            _ => self.below(5).into(),
        }
    }
}

fn extreme_spec(random: &mut Random) -> SetSpec {
    let count = |random: &mut Random| u32::try_from(random.extreme().min(u64::from(u32::MAX >> 1))).unwrap_or(0);
    let resources = Resources { cpu_milli: random.extreme(), memory_bytes: random.extreme() };
    let mut template = (*template(random.one_of(["a", "b"]))).clone();
    template.containers[0].requests = resources;
    template.grace_ms = random.extreme();
    template.anti_affinity = (0..random.below(3))
        .map(|_| AntiAffinity { labels: labels(&[("app", "web")]), weight: (random.below(2) == 0).then_some(100) })
        .collect();
    let max_unavailable = match random.below(2) {
        0 => domain::spec::Amount::Count(count(random).max(1)),
        _ => domain::spec::Amount::Percent(100),
    };
    let mut spec = with_claims(random.below(40), random.below(4) as usize);
    for claim in &mut spec.claim_templates {
        claim.spec.request_bytes = random.extreme().max(1);
    }
    SetSpec {
        start: domain::id::Ordinal(count(random)),
        policy: random.one_of([PodManagement::Parallel, PodManagement::OrderedReady]),
        update: domain::spec::UpdateStrategy::RollingUpdate {
            partition: domain::id::Ordinal(count(random)),
            max_unavailable,
        },
        min_ready_ms: random.extreme(),
        revision_history_max: random.below(3),
        template: Arc::new(template),
        ..spec
    }
}

/// Every request leads to a bounded number of events, and nothing is left to be planned.
#[test]
fn planning_ends_whatever_the_numbers_are() {
    for seed in 0..60 {
        let mut random = Random(seed);
        let mut story = Story::with_nodes(2);
        for _ in 0..12 {
            // A refusal is an answer, too.
            let outcome = match random.below(4) {
                0 => scale(&mut story, random.below(60)),
                1 => story.submit(Command::DeleteSet { set: key("web"), orphan: random.below(2) == 0 }),
                _ => apply(&mut story, &extreme_spec(&mut random)),
            };
            if let Ok(Outcome::Committed(batch)) = outcome {
                assert!(batch.events.len() < 2_000, "seed {seed}: {} events", batch.events.len());
            }
            assert!(!story.draft.has_postponed(), "seed {seed}: planning goes on and on");
            for _ in 0..4 {
                story.agents_act();
            }
        }
    }
}
