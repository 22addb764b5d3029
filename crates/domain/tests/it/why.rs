//! `why` explains every object that is not as wanted, with a reason from a closed list. Here each reason has a story
//! that ends in it. `invariants.rs` checks that `why` has an answer in every state.

use crate::story::{self, Story, key, labels, node_name, set, template};
use domain::extra::Propagation;
use domain::id::{Name, Ordinal};
use domain::object::{ContainerStatus, Phase, PodStatus};
use domain::spec::{
    AccessModes, Amount, ClaimSpec, ClassSpec, Container, Labels, PodManagement, SetSpec, Template, UpdateStrategy,
};
use domain::why::Exit;
use domain::{Command, Event, EventLevel, ObjectKind, Reason, explain, problems};
use std::sync::Arc;

/// A story, and the object that has the reason at its end.
type Case = (Story, ObjectKind, &'static str);

fn running(spec: SetSpec) -> Story {
    let mut story = Story::with_nodes(3);
    story.apply("web", spec);
    story.settle();
    story
}

/// The node of the pod is cut off, and the successor of the pod is ready.
fn force_deleted(pod: &str) -> Story {
    let mut story = running(set(3));
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    let node = story.node_of(pod);
    story.partition(&node);
    story.force_delete(pod);
    story.settle();
    story
}

fn applied(spec: SetSpec) -> Story {
    let mut story = Story::with_nodes(3);
    story.apply("web", spec);
    story
}

fn rolling(partition: u32) -> SetSpec {
    let update = UpdateStrategy::RollingUpdate { partition: Ordinal(partition), max_unavailable: Amount::Count(1) };
    SetSpec { update, ..set(3) }
}

fn with_claim(class: Option<ClassSpec>, claim: ClaimSpec) -> Case {
    let mut story = Story::with_nodes(1);
    let class_name = "special".into();
    if let Some(spec) = class {
        let (labels, annotations) = (Labels::new(), Labels::new());
        story.ask(Command::ApplyClass { class: class_name, spec, labels, annotations });
    }
    let spec = ClaimSpec { class: Some("special".into()), request_bytes: 1 << 20, ..claim };
    let (labels, annotations) = (Labels::new(), Labels::new());
    story.ask(Command::ApplyClaim { claim: key("mine"), labels, spec, annotations, finalizers: Vec::new() });
    (story, ObjectKind::PersistentVolumeClaim, "mine")
}

fn shutting_down(story: &mut Story, node: &str) {
    let incarnation = story.draft.state().nodes[&node_name(node)].incarnation;
    story.ask(Command::NoteShutdown { node: node.into(), incarnation, grace_ms: Some(5_000) });
}

/// The agent says that the pod has ended by itself.
fn ended(story: &mut Story, pod: &str) {
    report(story, pod, PodStatus { phase: Phase::Failed, reason: "Evicted".into(), ..PodStatus::default() });
}

/// The agent reports this status of the pod.
fn report(story: &mut Story, pod: &str, status: PodStatus) {
    let record = story.pod(pod).expect("it is there");
    let binding = record.binding.clone().expect("it is placed");
    let report = domain::command::PodReport { pod: key(pod), uid: record.meta.uid, status, ..Default::default() };
    story.ask(Command::Report {
        node: binding.node,
        incarnation: binding.incarnation,
        reports: vec![report],
        ended: Vec::new(),
        removed_volumes: Vec::new(),
    });
}

/// A reason without a story does not compile.
fn case(reason: Reason) -> Case {
    match reason {
        Reason::AsWanted => (running(set(3)), ObjectKind::StatefulSet, "web"),
        Reason::PodNotAdmitted => (crate::admission::without_account(), ObjectKind::StatefulSet, "web"),
        Reason::RollCall => (crate::roll_call::restored(&running(set(3))), ObjectKind::Node, "n1"),
        Reason::FormerCopyMayRun => {
            let mut story = force_deleted("web-2");
            story.scale("web", 2);
            story.settle();
            (story, ObjectKind::Pod, "web-2")
        }
        Reason::Held
        | Reason::Stopping
        | Reason::NoNodeFits
        | Reason::NotReady
        | Reason::NotAvailableYet
        | Reason::Ended
        | Reason::PodFinalizing => pod_case(reason),
        Reason::WaitsForPod
        | Reason::WaitsForPodToGo
        | Reason::WaitsToMakePod
        | Reason::NameIsTaken
        | Reason::RolloutPaused
        | Reason::RolloutPartitioned
        | Reason::RolloutByHand => set_case(reason),
        Reason::ClaimInUse
        | Reason::VolumeLost
        | Reason::ClassCannotShare
        | Reason::WaitsForConsumer
        | Reason::NoVolumeFits
        | Reason::ClaimFinalizing
        | Reason::ClassNotFound
        | Reason::DriverNotFound
        | Reason::NamedVolumeUnfit
        | Reason::StorageNotMade => claim_case(reason),
        Reason::WaitsForProvisioner => (crate::csi::unprovisioned(), ObjectKind::PersistentVolumeClaim, "www-web-0"),
        Reason::WaitsForDetach => (crate::csi::detaching(), ObjectKind::PersistentVolumeClaim, "www-web-0"),
        Reason::NodeUnreachable
        | Reason::NodeShuttingDown
        | Reason::NodeShutDown
        | Reason::NodeCordoned
        | Reason::NodeStalled
        | Reason::NodeSilent
        | Reason::NodeEndsLeftovers => node_case(reason),
        Reason::Finalizing | Reason::WaitsForDependent => deletion_case(reason),
        Reason::JobFailed | Reason::Suspended => {
            let mut spec = crate::story::jobs::job(1, Some(1));
            (spec.job.deadline_ms, spec.job.is_suspended) = (Some(0), reason == Reason::Suspended);
            (Story::working(spec), ObjectKind::Job, "work")
        }
    }
}

fn deletion_case(reason: Reason) -> Case {
    let (mut story, kind) = (running(set(1)), ObjectKind::StatefulSet);
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    story.ask(Command::SetFinalizers { kind, object: key("web"), finalizers: vec!["example.com/backup".into()] });
    let propagation = if reason == Reason::Finalizing { Propagation::Background } else { Propagation::Foreground };
    story.ask(Command::Delete { kind, object: key("web"), propagation, grace_ms: None, force: false });
    (story, kind, "web")
}

fn pod_case(reason: Reason) -> Case {
    let story = match reason {
        Reason::Held => {
            let mut story = running(set(3));
            let node = story.node_of("web-1");
            story.partition(&node);
            story
        }
        Reason::Stopping => {
            let mut story = running(set(3));
            story.delete_pod("web-1");
            story
        }
        Reason::NoNodeFits => {
            let nowhere = Template { node_selector: labels(&[("disk", "none")]), ..(*template("a")).clone() };
            let policy = PodManagement::Parallel;
            applied(SetSpec { template: Arc::new(nowhere), policy, ..set(3) })
        }
        Reason::NotReady => applied(SetSpec { policy: PodManagement::Parallel, ..set(3) }),
        Reason::NotAvailableYet => running(SetSpec { min_ready_ms: 60_000, policy: PodManagement::Parallel, ..set(3) }),
        Reason::Ended => {
            let mut story = running(set(3));
            story.broken.insert("web-0".to_owned());
            story.settle();
            ended(&mut story, "web-1");
            story
        }
        Reason::PodFinalizing => {
            let kept = Template { finalizers: vec!["example.com/backup".into()], ..(*template("a")).clone() };
            let mut story = running(SetSpec { template: Arc::new(kept), ..set(3) });
            story.delete_pod("web-1");
            story.settle();
            story
        }
        _ => unreachable!("case sends only reasons of pods here"),
    };
    (story, ObjectKind::Pod, "web-1")
}

fn set_case(reason: Reason) -> Case {
    let story = match reason {
        Reason::WaitsForPod => applied(set(3)),
        Reason::WaitsForPodToGo => {
            let mut story = running(set(3));
            story.scale("web", 2);
            story
        }
        Reason::WaitsToMakePod => {
            let mut story = running(set(2));
            // Another pod uses the claim of the pod that is to come.
            let (labels, annotations) = (Labels::new(), Labels::new());
            let spec =
                ClaimSpec { access: AccessModes { read_write_once: true, ..Default::default() }, ..Default::default() };
            story.ask(Command::ApplyClaim {
                claim: key("www-web-2"),
                labels,
                spec,
                annotations,
                finalizers: Vec::new(),
            });
            let volumes = vec![domain::spec::NamedClaim { volume: "data".into(), claim: "www-web-2".into() }];
            let labels = story::labels(&[("app", "other")]);
            let other = Template { volumes, labels: labels.clone(), ..(*template("a")).clone() };
            let other = SetSpec { template: Arc::new(other), selector: labels, claim_templates: Vec::new(), ..set(1) };
            story.apply("other", other);
            story.settle();
            story.ask(Command::DeleteClaim { claim: key("www-web-2") });
            story.scale("web", 3);
            story.settle();
            story
        }
        Reason::NameIsTaken => {
            let mut story = running(set(3));
            let (labels, annotations) = (labels(&[("app", "mine")]), Labels::new());
            story.ask(Command::MarkPod { pod: key("web-1"), labels, annotations, finalizers: Vec::new() });
            story.settle();
            story
        }
        Reason::RolloutPaused => {
            let mut story = running(set(3));
            story.ask(Command::PauseRollout { set: key("web"), is_paused: true });
            story.apply("web", SetSpec { template: template("b"), is_paused: true, ..set(3) });
            story.settle();
            story
        }
        Reason::RolloutPartitioned => {
            let mut story = running(rolling(2));
            story.apply("web", SetSpec { template: template("b"), ..rolling(2) });
            story.settle();
            story
        }
        Reason::RolloutByHand => {
            let by_hand = SetSpec { update: UpdateStrategy::OnDelete, ..set(3) };
            let mut story = running(by_hand.clone());
            story.apply("web", SetSpec { template: template("b"), ..by_hand });
            story.settle();
            story
        }
        _ => unreachable!("case sends only reasons of sets here"),
    };
    (story, ObjectKind::StatefulSet, "web")
}

fn claim_case(reason: Reason) -> Case {
    let once = AccessModes { read_write_once: true, ..AccessModes::default() };
    let by = |provisioner: &str| ClassSpec { provisioner: provisioner.into(), ..ClassSpec::default() };
    match reason {
        Reason::ClaimInUse => {
            let mut story = running(set(1));
            story.ask(Command::DeleteClaim { claim: key("www-web-0") });
            (story, ObjectKind::PersistentVolumeClaim, "www-web-0")
        }
        // No command leads there: a bound volume's deletion is refused. A log may say so all the same.
        Reason::VolumeLost => {
            let mut story = running(set(1));
            let mut state = story.draft.state().clone();
            state.apply(&Event::ClaimLost { claim: key("www-web-0") });
            story.draft = domain::Draft::new(state);
            (story, ObjectKind::PersistentVolumeClaim, "www-web-0")
        }
        Reason::ClassCannotShare => {
            let many = AccessModes { read_write_many: true, ..AccessModes::default() };
            with_claim(Some(by(domain::driver::DRIVER_LOOP)), ClaimSpec { access: many, ..ClaimSpec::default() })
        }
        Reason::WaitsForConsumer => {
            let waits = ClassSpec { waits_for_consumer: true, ..by(domain::driver::DRIVER_DIR) };
            with_claim(Some(waits), ClaimSpec { access: once, ..ClaimSpec::default() })
        }
        Reason::NoVolumeFits => {
            let none = by(domain::driver::NO_PROVISIONER);
            with_claim(Some(none), ClaimSpec { access: once, ..ClaimSpec::default() })
        }
        Reason::ClassNotFound => with_claim(None, ClaimSpec { access: once, ..ClaimSpec::default() }),
        Reason::DriverNotFound => {
            let elsewhere = by("driver.example.org");
            with_claim(Some(elsewhere), ClaimSpec { access: once, ..ClaimSpec::default() })
        }
        Reason::NamedVolumeUnfit => {
            let volume = Some("nowhere".into());
            with_claim(None, ClaimSpec { access: once, volume, ..ClaimSpec::default() })
        }
        Reason::StorageNotMade => {
            let mut story = applied(set(1));
            let volume = story.draft.state().volumes.values().next().expect("the claim has one").spec.handle.clone();
            let message = domain::driver::not_made(volume.as_str(), "the disk is full");
            let status = PodStatus {
                reason: domain::driver::REASON_NOT_MADE.into(),
                message: message.as_str().into(),
                ..PodStatus::default()
            };
            report(&mut story, "web-0", status);
            (story, ObjectKind::PersistentVolumeClaim, "www-web-0")
        }
        Reason::ClaimFinalizing => {
            let (mut story, kind, name) = claim_case(Reason::NoVolumeFits);
            let spec = story.draft.state().claims[&key(name)].spec.clone();
            let (labels, annotations) = (Labels::new(), Labels::new());
            let finalizers = vec!["example.com/backup".into()];
            story.ask(Command::ApplyClaim { claim: key(name), labels, spec, annotations, finalizers });
            story.ask(Command::DeleteClaim { claim: key(name) });
            (story, kind, name)
        }
        _ => unreachable!("case sends only reasons of claims here"),
    }
}

fn node_case(reason: Reason) -> Case {
    let mut story = running(set(3));
    match reason {
        Reason::NodeUnreachable => story.partition("n1"),
        Reason::NodeShuttingDown => shutting_down(&mut story, "n1"),
        Reason::NodeShutDown => {
            shutting_down(&mut story, "n1");
            story.settle();
            story.partition("n1");
        }
        Reason::NodeStalled => {
            story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
            crate::stalls::note(&mut story, "n1", true);
        }
        Reason::NodeSilent => {
            story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
            story.set_silent("n1", true);
        }
        Reason::NodeCordoned => drop(story.ask(Command::CordonNode { node: "n1".into() })),
        Reason::NodeEndsLeftovers => {
            story.register("n1", "boot-1", &[domain::id::Uid(999_999)]).expect("the same boot is welcome");
        }
        _ => unreachable!("case sends only reasons of nodes here"),
    }
    (story, ObjectKind::Node, "n1")
}

#[test]
fn every_reason_has_a_story_that_ends_in_it() {
    for reason in Reason::ALL {
        let (story, kind, name) = case(*reason);
        let found = explain(story.draft.state(), kind, &key(name)).expect("the object is there");
        assert_eq!(found.reason, *reason, "{kind} {name}: {}", found.sentence);
        assert!(found.sentence.contains(name), "the sentence names what it is about: {}", found.sentence);
    }
}

#[test]
fn the_safe_ways_out_of_a_hold_come_first() {
    let mut story = force_deleted("web-2");
    let node = story.node_of("web-2");
    story.partition(&node);
    // The new copy is held, and the former one adds the ways to end it.
    for (kind, name) in
        [(ObjectKind::Pod, "web-2"), (ObjectKind::StatefulSet, "web"), (ObjectKind::Node, node.as_str())]
    {
        let exits = explain(story.draft.state(), kind, &key(name)).expect("it is there").exits;
        let is_forced = |exit: &Exit| matches!(exit, Exit::RemoveNode(_) | Exit::ForceDelete(_));
        assert_eq!(exits[..2], [Exit::Heal(node_name(&node)), Exit::RestartNode(node_name(&node))], "{name}");
        assert!(exits.is_sorted_by_key(is_forced) && exits.last().is_some_and(is_forced), "{name}: {exits:?}");
    }
}

#[test]
fn a_set_is_stuck_only_if_the_cluster_cannot_go_on_by_itself() {
    let obstacle = |story: &Story| {
        let state = story.draft.state();
        domain::why::obstacle(state, &key("web"), &state.sets[&key("web")]).map(|why| why.reason)
    };
    for (reason, expected) in [
        (Reason::AsWanted, None),
        (Reason::Stopping, None),
        (Reason::WaitsForProvisioner, None),
        (Reason::NotReady, None),
        (Reason::NotAvailableYet, None),
        (Reason::WaitsForPodToGo, None),
        (Reason::RolloutPartitioned, None),
        (Reason::Held, Some(Reason::Held)),
        (Reason::NoNodeFits, Some(Reason::NoNodeFits)),
        (Reason::PodFinalizing, Some(Reason::PodFinalizing)),
        (Reason::RolloutPaused, Some(Reason::RolloutPaused)),
        (Reason::NameIsTaken, Some(Reason::NameIsTaken)),
        (Reason::WaitsToMakePod, Some(Reason::ClaimInUse)),
    ] {
        assert_eq!(obstacle(&case(reason).0), expected, "{reason:?}");
    }
    for (reported, expected) in [("WaitingForVolume", None), ("CrashLoopBackOff", Some(Reason::NotReady))] {
        let (mut story, ..) = case(Reason::NotReady);
        report(&mut story, "web-2", PodStatus { reason: reported.into(), ..PodStatus::default() });
        assert_eq!(obstacle(&story), expected, "{reported}");
    }
}

#[test]
fn a_pod_that_is_owed_is_explained_by_its_set() {
    let (story, ..) = set_case(Reason::WaitsToMakePod);
    let found = explain(story.draft.state(), ObjectKind::Pod, &key("web-2")).expect("it is wanted");
    assert_eq!(found.reason, Reason::WaitsToMakePod);
    assert_eq!(found.blocking, Some((ObjectKind::PersistentVolumeClaim, key("www-web-2"))));
    assert!(found.sentence.contains("pod other-0 still uses it"), "{}", found.sentence);
    assert!(explain(story.draft.state(), ObjectKind::Pod, &key("web-9")).is_none(), "nobody wants this one");
}

/// A set with one pod, whose volume is a claim that other sets may use, too.
fn sharing(app: &str, access: AccessModes) -> (SetSpec, Command) {
    let claim = ClaimSpec { access, request_bytes: 1, ..ClaimSpec::default() };
    let (labels, annotations) = (Labels::new(), Labels::new());
    let claim = Command::ApplyClaim { claim: key("data"), labels, spec: claim, annotations, finalizers: Vec::new() };
    let volumes = vec![domain::spec::NamedClaim { volume: "data".into(), claim: "data".into() }];
    let labels = labels_of(app);
    let template = Template { volumes, labels: labels.clone(), ..(*template("a")).clone() };
    (SetSpec { template: Arc::new(template), selector: labels, claim_templates: Vec::new(), ..set(1) }, claim)
}

fn labels_of(app: &str) -> Labels {
    labels(&[("app", app)])
}

#[test]
fn a_pod_whose_volume_is_busy_elsewhere_says_with_whom() {
    for access in [
        AccessModes { read_write_once_pod: true, ..AccessModes::default() },
        AccessModes { read_write_once: true, ..AccessModes::default() },
    ] {
        let mut story = Story::with_nodes(2);
        let (first, claim) = sharing("first", access);
        story.ask(claim);
        story.apply("first", first);
        let main = ContainerStatus { name: "main".into(), is_running: true, pid: 4_711, ..ContainerStatus::default() };
        let status =
            PodStatus { phase: Phase::Running, is_ready: true, containers: vec![main], ..PodStatus::default() };
        report(&mut story, "first-0", status);
        let node = story.node_of("first-0");
        story.ask(Command::CordonNode { node: node.as_str().into() });
        story.apply("second", sharing("second", access).0);
        let found = explain(story.draft.state(), ObjectKind::Pod, &key("second-0")).expect("it is there");
        assert_eq!((found.reason, found.blocking), (Reason::NoNodeFits, Some((ObjectKind::Pod, key("first-0")))));
        let evidence = &found.evidence[0];
        let is_named = |part: &str| assert!(evidence.contains(part), "{part}: {evidence}");
        [format!("node {node}").as_str(), "pod first-0", "process 4711 of container main"]
            .into_iter()
            .for_each(is_named);

        // The ways to end the hold of the other pod end this wait, too.
        story.partition(&node);
        let found = explain(story.draft.state(), ObjectKind::Pod, &key("second-0")).expect("it is there");
        assert!(found.evidence[0].contains("unreachable") && !found.exits.is_empty(), "{found:?}");
    }
}

#[test]
fn a_pod_whose_rest_cannot_be_removed_says_what_its_node_says() {
    let mut story = running(set(1));
    story.delete_pod("web-0");
    let message = "volume pv-1 is still in use by process 12 (tail)";
    let reason = domain::driver::REASON_NOT_CLEANED.into();
    report(&mut story, "web-0", PodStatus { reason, message: message.into(), ..PodStatus::default() });
    let found = explain(story.draft.state(), ObjectKind::Pod, &key("web-0")).expect("it is there");
    assert_eq!(found.reason, Reason::Stopping);
    assert!(found.sentence.contains(message), "{}", found.sentence);
}

#[test]
fn what_a_set_waits_for_is_its_lowest_pod_that_is_not_available() {
    let mut story = running(set(3));
    story.broken.extend(["web-1".to_owned(), "web-2".to_owned()]);
    story.settle();
    let found = explain(story.draft.state(), ObjectKind::StatefulSet, &key("web")).expect("it is there");
    assert_eq!((found.reason, found.blocking), (Reason::WaitsForPod, Some((ObjectKind::Pod, key("web-1")))));
    let words: std::collections::BTreeSet<Name> = Reason::ALL.iter().map(|reason| reason.word().into()).collect();
    assert_eq!(words.len(), Reason::ALL.len(), "no two reasons have one word");
}

/// Whether the reason is that of an object which is as a person wants it, or which waits for a pod that is listed.
fn is_unlisted(reason: Reason) -> bool {
    let is_wanted = matches!(
        reason,
        Reason::AsWanted
            | Reason::NodeCordoned
            | Reason::Suspended
            | Reason::RolloutPartitioned
            | Reason::RolloutByHand
    );
    is_wanted || matches!(reason, Reason::WaitsForPod | Reason::WaitsForPodToGo)
}

#[test]
fn every_reason_to_worry_is_among_the_problems_of_the_cluster() {
    for reason in Reason::ALL {
        let (story, kind, _) = case(*reason);
        let state = story.draft.state();
        let all = problems(state, None);
        let found = all.iter().find(|problem| problem.reason == *reason);
        assert_eq!(found.is_none(), is_unlisted(*reason), "{reason:?}: {all:?}");
        if let Some(found) = found {
            assert_eq!(found.kind, kind);
            let first = explain(state, kind, &found.first).expect("it is there");
            assert_eq!(first.reason, *reason);
            assert!(!found.summary.contains(found.first.name.as_str()), "others have the same: {found:?}");
        }
    }
}

#[test]
fn objects_with_the_same_cause_are_one_problem() {
    let mut story = Story::with_nodes(1);
    story.apply("web", set(3));
    story.settle();
    assert_eq!(problems(story.draft.state(), None), []);
    story.partition("n1");
    let found = problems(story.draft.state(), None);
    let found: Vec<_> = found.iter().map(|p| (p.first.name.as_str(), p.count, p.summary.as_str())).collect();
    assert_eq!(found, [("n1", 1, "unreachable"), ("web-0", 3, "held: node n1 is unreachable")]);
    let elsewhere = problems(story.draft.state(), Some("blue"));
    assert_eq!(elsewhere.len(), 1, "the node concerns every namespace: {elsewhere:?}");
}

#[test]
fn a_ready_pod_whose_former_copy_may_still_run_is_a_problem_of_its_namespace() {
    let story = force_deleted("web-1");
    assert!(story.pod("web-1").is_some_and(|pod| pod.is_ready()));
    let listed = |namespace| {
        let found = problems(story.draft.state(), namespace).into_iter();
        found.filter(|problem| problem.kind == ObjectKind::Pod).map(|p| (p.reason, p.first)).collect::<Vec<_>>()
    };
    assert_eq!(listed(None), [(Reason::FormerCopyMayRun, key("web-1"))]);
    assert_eq!(listed(Some("blue")), []);
}

#[test]
fn the_log_of_the_container_that_fails_is_offered() {
    let mut template = (*template("a")).clone();
    template.init_containers = vec![Container { name: "prepare".into(), ..Container::default() }];
    let mut story = applied(SetSpec { template: template.into(), ..set(1) });
    let container = |name: &str, last_exit: Option<i32>, reason: &str| ContainerStatus {
        name: name.into(),
        last_exit,
        reason: reason.into(),
        ..ContainerStatus::default()
    };
    let failing = |exited: &str| PodStatus {
        reason: "CrashLoopBackOff".into(),
        message: "it ended; it starts again 1000 ms later".into(),
        init_containers: vec![container("prepare", (exited == "prepare").then_some(1), "CrashLoopBackOff")],
        containers: vec![container("main", (exited == "main").then_some(1), "")],
        ..PodStatus::default()
    };
    for (exited, expected) in [("prepare", "holdfast logs web-0 -c prepare"), ("main", "holdfast logs web-0")] {
        report(&mut story, "web-0", failing(exited));
        let found = explain(story.draft.state(), ObjectKind::Pod, &key("web-0")).expect("it is there");
        let commands: Vec<_> = found.exits.iter().filter_map(Exit::command).collect();
        assert_eq!(commands, [expected]);
    }
    report(&mut story, "web-0", failing("prepare"));
    let found = problems(story.draft.state(), None);
    assert_eq!(found[0].summary, "crashing: container prepare ends with exit code 1");
}
