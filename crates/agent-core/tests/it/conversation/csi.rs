//! Pods with volumes of CSI drivers, and the pods of these drivers.

use super::*;
use agent_core::{CsiCall, CsiEvent};
use domain::csi::{NodeDriver, VolumeWait};
use domain::spec::{Labels, LocalSource, LocalVolume};

fn user() -> AssignedPod {
    let mut pod = web(7, 1);
    pod.volumes[0].csi = Some(Arc::default());
    pod
}

fn driver() -> AssignedPod {
    let mut pod = AssignedPod { pod: Key::new("default", "driver"), ..web(8, 0) };
    let source = LocalSource::HostPath { path: "/var/lib/kubelet/pods".into(), kind: Name::default() };
    Arc::make_mut(&mut pod.template).local_volumes.push(LocalVolume { name: "pods".into(), source });
    pod
}

#[test]
fn a_new_driver_is_registered_once_without_a_new_session() {
    let mut agent = Agent::running(&user());
    let changed = Input::DriversChanged { drivers: vec![NodeDriver::default()], labels: Labels::new() };
    let out = agent.step(changed.clone());
    let [Output::Send(FromAgent::Register { registration, .. })] = &out[..] else { panic!("{out:?}") };
    assert_eq!(registration.csi_drivers.len(), 1);
    agent.hear(ToAgent::Registered { incarnation: Incarnation(1) });
    agent.assign(100, &[user()]);
    assert_eq!(agent.step(changed), []);
}

#[test]
fn a_changed_feature_is_registered_once_in_the_same_way() {
    let mut agent = Agent::running(&user());
    let changed = Input::FeatureChanged { key: "feature/a".into(), text: "off".into() };
    let out = agent.step(changed.clone());
    let [Output::Send(FromAgent::Register { registration, .. })] = &out[..] else { panic!("{out:?}") };
    assert_eq!(registration.info.get(&"feature/a".into()), Some(&"off".into()));
    agent.hear(ToAgent::Registered { incarnation: Incarnation(1) });
    agent.assign(100, &[user()]);
    assert_eq!(agent.step(changed), []);
}

#[test]
fn no_volume_is_mounted_before_the_control_plane_allows_it() {
    let mut agent = Agent::registered();
    let mounts = |out: Vec<Output>| out.iter().any(|output| matches!(output, Output::AttachVolume { .. }));
    assert!(!mounts(agent.assign(100, &[AssignedPod { volume_wait: Some(VolumeWait::unattached("pv")), ..user() }])));
    assert!(mounts(agent.assign(101, &[user()])));
}

#[test]
fn an_exit_ends_the_wait_of_a_pod_for_its_driver() {
    let mut agent = Agent::running(&user());
    agent.assign(100, &[stopping(user(), 1_000)]);
    assert!(agent.exited(7, 0).contains(&Output::CleanPod { uid: Uid(7) }));
    assert!(agent.assign(101, &[]).contains(&Output::KillPod { uid: Uid(7) }));
}

#[test]
fn a_force_deleted_pod_is_reported_only_after_its_unmount() {
    let is_gone = |out: &[Output]| {
        out.iter().any(
            |one| matches!(one, Output::Send(FromAgent::Report { pods, .. }) if pods.iter().any(|pod| pod.is_gone)),
        )
    };
    let force = Output::ForceUnmount { uid: Uid(7) };
    let mut agent = Agent::running(&user());
    let out = agent.assign(100, &[AssignedPod { forces_unmount: true, ..stopping(user(), 0) }]);
    assert!(!out.contains(&force), "its process still runs");
    let out = agent.exited(7, 0);
    assert!(out.contains(&force) && !is_gone(&out), "{out:?}");
    assert!(is_gone(&agent.cleaned(7)));
}

#[test]
fn a_call_is_saved_before_it_is_sent_and_ends_with_its_boot() {
    let request = |events| Input::RecordCsiCalls { request: 1, storage: "disk".into(), events };
    let call = CsiCall { method: "NodeStageVolume".into(), path: "/staging".into(), process: "driver".into() };
    let out = Agent::running(&user()).step(request(vec![CsiEvent::MountBegins { call, is_mounted: false }]));
    let [Output::SaveLedger(saved), Output::CsiCallsRecorded { .. }] = &out[..] else { panic!("{out:?}") };
    for (boot, expected) in [("b1", vec![1]), ("b2", vec![])] {
        let out = Agent::new(boot, Ledger::clone(saved), Vec::new()).step(request(Vec::new()));
        let Some(Output::CsiCallsRecorded { open, .. }) = out.first() else { panic!("{out:?}") };
        assert_eq!(open.iter().map(|calls| calls.lost_count).collect::<Vec<_>>(), expected, "{boot}");
    }
}

#[test]
fn a_shutdown_stops_a_driver_after_the_pods_that_need_it() {
    let mut agent = Agent::new("b1", ledger("b1", 1, &[user(), driver()]), vec![live(7, RUNNING), live(8, RUNNING)]);
    let mut out = agent.step(Input::ShutDown { grace_ms: 1_000 });
    out.extend(agent.exited(7, 0));
    assert!(out.contains(&stop(7, 1_000)) && !out.contains(&stop(8, 1_000)), "{out:?}");
    assert!(agent.cleaned(7).contains(&stop(8, 1_000)));
}

#[test]
fn a_pod_starts_before_its_volume_has_grown() {
    let mut agent = Agent::registered();
    let mut pod = user();
    pod.volumes[0].is_growing = true;
    let grows =
        |out: &[Output]| out.iter().any(|one| matches!(one, Output::AttachVolume { volume, .. } if volume.is_growing));
    assert!(!grows(&agent.assign(100, std::slice::from_ref(&pod))));
    let out = agent.step(Input::AttachDone { uid: Uid(7), volume: "v0".into(), result: Ok(0) });
    assert!(grows(&out) && out.contains(&start(&pod, 0)), "{out:?}");
}
