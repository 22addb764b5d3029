//! The settings of the profile `kubernetes`.

use super::*;

#[test]
fn the_back_off_begins_with_ten_seconds_and_can_be_reset() {
    let pod = main_with(|_| {});
    let mut agent = Agent::with(Profile::Kubernetes);
    agent.assign(&pod, &[]);
    agent.started("main");
    assert_eq!(agent.exited("main", 1), [start(&pod, "main", 1)]);
    for (attempt, pause_ms) in [(2, 10_000), (3, 20_000), (4, 40_000)] {
        agent.started("main");
        assert_eq!(agent.exited("main", 0), []);
        assert_eq!(agent.after(pause_ms - 1), []);
        assert_eq!(agent.after(1), [start(&pod, "main", attempt)]);
    }
    agent.started("main");
    agent.step(Input::BackOffReset { uid: UID, container: Name::new("main") });
    assert_eq!(agent.exited("main", 1), [start(&pod, "main", 5)]);
}

#[test]
fn a_mounted_file_changes_after_a_minute_or_with_its_pod_or_at_a_restart() {
    let source =
        LocalSource::Config { config: reference(ConfigKind::ConfigMap, false), items: Vec::new(), mode: 0o644 };
    let local_volumes = vec![LocalVolume { name: Name::new("settings"), source }];
    let mut pod = pod_of(Template { containers: vec![named("main")], local_volumes, ..Template::default() });
    let config = |colour| [settings(ConfigKind::ConfigMap, &[("colour", colour)])];
    let placing = |pod: &AssignedPod, colour| [place(pod, "settings", files(&[("colour", 0o644, colour)]))];
    let mut agent = Agent::with(Profile::Kubernetes);
    assert_eq!(agent.assign(&pod, &config("blue")), placing(&pod, "blue"));
    agent.placed("settings");
    agent.started("main");

    assert_eq!(agent.assign(&pod, &config("green")), []);
    assert_eq!(agent.after(59_999), []);
    assert_eq!(agent.core.next_tick_at_ms(), Some(agent.now_ms + 1));
    assert_eq!(agent.after(1), placing(&pod, "green"));
    agent.placed("settings");

    assert_eq!(agent.assign(&pod, &config("red")), []);
    pod.annotations.insert(Name::new("poke"), Name::new("1"));
    assert_eq!(agent.assign(&pod, &config("red")), placing(&pod, "red"));
    agent.placed("settings");

    assert_eq!(agent.assign(&pod, &config("grey")), []);
    assert_eq!(agent.exited("main", 1)[..1], placing(&pod, "grey"));
}

#[test]
fn probes_go_by_their_period() {
    use ProbeKind::{Liveness, Readiness, Startup};
    for (kind, delay_ms, checks_ms) in [
        (Startup, 0, &[7_000, 15_000][..]),
        (Liveness, 8_000, &[15_000]),
        (Readiness, 5_000, &[7_000, 15_000]),
        (Readiness, 0, &[0, 100, 300, 700, 1_500, 3_100, 8_000, 16_000]),
    ] {
        let probe = Probe { initial_delay_ms: delay_ms, period_ms: 8_000, ..probe(10) };
        assert_eq!(watch(Profile::Kubernetes, kind, &probe, u64::MAX).checks_ms, checks_ms, "{kind} after {delay_ms}");
    }
}

#[test]
fn the_first_liveness_probe_after_a_startup_probe_waits_for_its_period() {
    let probe = Some(Probe { initial_delay_ms: 0, period_ms: 10_000, ..probe(3) });
    let pod = main_with(|main| (main.startup, main.liveness) = (probe.clone(), probe.clone()));
    let mut agent = Agent::with(Profile::Kubernetes);
    agent.assign(&pod, &[]);
    agent.started("main");
    assert!(matches!(agent.after(9_000)[..], [Output::RunProbe { kind: ProbeKind::Startup, .. }]));
    assert_eq!(agent.probed("main", ProbeKind::Startup, true), []);
    assert_eq!(agent.after(9_999), []);
    assert!(matches!(agent.after(1)[..], [Output::RunProbe { kind: ProbeKind::Liveness, .. }]));
}

#[test]
fn a_post_start_hook_holds_up_the_following_containers() {
    let main = Container { post_start: Some(Hook::Sleep { ms: 4_000 }), ..named("main") };
    let pod = pod_of(Template { containers: vec![main, named("next")], ..Template::default() });
    assert_eq!(Agent::new().assign(&pod, &[]), [start(&pod, "main", 0), start(&pod, "next", 0)]);
    let mut agent = Agent::with(Profile::Kubernetes);
    assert_eq!(agent.assign(&pod, &[]), [start(&pod, "main", 0)]);
    assert!(matches!(agent.started("main")[..], [Output::RunHook { .. }]));
    assert_eq!(agent.hooked(0, HookKind::PostStart, Ok(())), [start(&pod, "next", 0)]);
}
