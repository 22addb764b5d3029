//! Noted statuses and namespaces, which end the batches from event level 2 on.

use crate::story::{Story, key, labels, set};
use domain::id::{Key, Revision};
use domain::names::NamedService;
use domain::record::{Store, StoreExt as _};
use domain::spec::{Amount, BudgetBound, BudgetSpec, Labels, ServiceSpec};
use domain::{Command, Event, EventLevel, assignment, budget_state};

const SERVICES: [&str; 3] = ["web", "all", "other"];

/// Three pods, with a budget and [`SERVICES`], at a level.
fn story_at(level: EventLevel) -> Story {
    let mut story = Story::at_level(level, 3);
    story.apply("web", set(3));
    story.settle();
    for name in SERVICES {
        let selector = labels(&[("app", if name == "other" { "other" } else { "web" })]);
        let spec = ServiceSpec { selector, publish_not_ready: name == "all", ..ServiceSpec::default() };
        let (labels, annotations) = (Labels::new(), Labels::new());
        story.ask(Command::ApplyService { service: key(name), labels, annotations, spec, address: None });
    }
    apply_budget(&mut story, BudgetBound::MaxUnavailable(Amount::Count(1)));
    story
}

fn apply_budget(story: &mut Story, bound: BudgetBound) {
    let spec = BudgetSpec { selector: labels(&[("app", "web")]), bound, ..BudgetSpec::default() };
    story.ask(Command::ApplyBudget { budget: key("web"), labels: Labels::new(), annotations: Labels::new(), spec });
}

fn mark(story: &mut Story, pod: &str, label: (&str, &str)) {
    let mut labels = story.pod(pod).expect("the pod is there").meta.labels.clone();
    labels.insert(label.0.into(), label.1.into());
    story.ask(Command::MarkPod { pod: key(pod), labels, annotations: Labels::new(), finalizers: Vec::new() });
}

/// Changes of all sorts. `check` is called after each request, and after each round of the agents.
fn go_through_changes(story: &mut Story, mut check: impl FnMut(&Story)) {
    let changes: [fn(&mut Story); 12] = [
        |story| story.broken.extend(["web-1".to_owned()]),
        |story| story.broken.clear(),
        |story| mark(story, "web-0", ("colour", "blue")),
        |story| story.scale("web", 4),
        |story| story.delete_pod("web-2"),
        |story| story.partition(&story.node_of("web-1")),
        |story| story.force_delete("web-1"),
        |story| story.cut.clone().iter().for_each(|node| story.heal(node.as_str(), &[])),
        |story| story.scale("web", 2),
        |story| mark(story, "web-1", ("app", "other")),
        |story| drop(story.ask(Command::DeleteSet { set: key("web"), orphan: true })),
        |story| story.apply("web", set(3)),
    ];
    for change in changes {
        change(story);
        check(story);
        while story.agents_act() {
            check(story);
        }
    }
}

fn endpoints(story: &Story, name: &str) -> (Revision, NamedService) {
    let (state, key) = (story.draft.state(), key(name));
    let record = Store::Endpoints.find(state, &key).expect("the service is there");
    (record.version(), NamedService::of(&state.pods, &key, &state.services[&key]))
}

#[test]
fn endpoints_get_a_new_version_exactly_when_their_content_changes() {
    let mut story = story_at(EventLevel::BASE);
    let mut known = SERVICES.map(|name| endpoints(&story, name));
    let mut counts = [0; SERVICES.len()];
    go_through_changes(&mut story, |story| {
        for ((name, known), count) in SERVICES.iter().zip(&mut known).zip(&mut counts) {
            let (version, content) = endpoints(story, name);
            assert_eq!(known.0 < version, known.1 != content, "{name}: {known:?} became {content:?}");
            *count += u32::from(known.0 < version);
            *known = (version, content);
        }
    });
    let [web, all, other] = counts;
    assert!(0 < other && other < all && all < web, "{counts:?}");
}

#[test]
fn noted_statuses_equal_those_that_are_counted_from_scratch() {
    for bound in
        [BudgetBound::Unset, BudgetBound::MinAvailable(Amount::Count(2)), BudgetBound::MaxUnavailable(Amount::Count(1))]
    {
        let mut story = story_at(EventLevel::BASE);
        apply_budget(&mut story, bound);
        go_through_changes(&mut story, |story| assert_eq!(story.draft.overlooked(), []));
    }
}

#[test]
fn a_budget_expects_the_pods_of_a_new_set_while_those_of_its_namesake_stop() {
    let mut story = story_at(EventLevel::BASE);
    story.ask(Command::DeleteSet { set: key("web"), orphan: false });
    story.apply("web", set(2));
    let (state, key) = (story.draft.state(), key("web"));
    let budget = &state.budgets[&key];
    assert_eq!((budget.noted().expected, budget.noted()), (2, budget_state(state, &key, budget)));
}

#[test]
fn a_note_is_no_conflict_for_a_client_that_expects_a_revision() {
    let mut story = story_at(EventLevel::BASE);
    let modified = story.draft.state().sets[&key("web")].meta.modified;
    story.partition(&story.node_of("web-1"));
    assert!(modified < story.draft.state().sets[&key("web")].meta.version());
    let scale = Command::ScaleSet { set: key("web"), replicas: 4, current: None, force_unready: false };
    story.submit_expecting(Some(modified.0), scale).unwrap();
}

#[test]
fn a_namespace_is_made_once_with_its_first_object() {
    let mut story = story_at(EventLevel::BASE);
    for name in ["a", "b"] {
        let (labels, annotations) = (Labels::new(), Labels::new());
        story.ask(Command::ApplySet { set: Key::new("blue", name), labels, annotations, spec: set(0) });
    }
    let made = story.order_of(|event| matches!(event, Event::NamespaceCreated { .. }).then(|| event.object().1));
    assert_eq!(made, ["default", "kube-system", "blue"]);
}

#[test]
fn the_raise_of_a_stored_state_adds_notes_and_changes_no_assignment() {
    let mut story = story_at(EventLevel(1));
    let assigned = |story: &Story| -> Vec<_> {
        let state = story.draft.state();
        state.nodes.keys().map(|node| assignment(state, node).unwrap().pods).collect()
    };
    let before = assigned(&story);
    story.log.clear();
    story.ask(Command::RaiseEventLevel { level: EventLevel::BASE });
    assert!(story.log[1..].iter().all(Event::is_note), "{:?}", story.log);
    assert_eq!(assigned(&story), before);
    assert_eq!(story.draft.state().sets[&key("web")].noted().ready, 3);
    assert_eq!(story.draft.state().budgets[&key("web")].noted().allowed, 1);
}
