//! The log knows the clients of storage that can block them, and tells each holder of a volume which ones to fence.

use crate::story::{Story, key, labels, node_name, set};
use domain::agent::{AssignedPod, AssignedVolume, VolumeRemoval};
use domain::command::PodReport;
use domain::driver::{DRIVER_CEPHFS, DRIVER_DIR, DRIVER_LOOP, KERNEL_BOOT};
use domain::event::Registration;
use domain::id::{Key, Name, VolumeName};
use domain::object::Volume;
use domain::spec::{AccessModes, ClaimSpec, ClassSpec, Labels, NamedClaim, Reclaim, Resources, SetSpec, VolumeSpec};
use domain::storage_client::{ACCEPT_UNFENCED, Blocked, MountReport};
use domain::{Command, EventLevel, ObjectKind, Outcome, Rejection};
use std::sync::Arc;

/// The agent of a node begins a boot, on the kernel with this id.
fn boot(story: &mut Story, node: &str, boot: &str, kernel: &str) {
    let registration = Registration {
        boot_id: boot.into(),
        former_boot: story
            .draft
            .state()
            .nodes
            .get(&node_name(node))
            .map(|node| node.boot_id.clone())
            .unwrap_or_default(),
        capacity: Resources { cpu_milli: 4_000, memory_bytes: 1 << 33 },
        pods_max: 110,
        info: labels(&[("feature/volumes-cephfs", "on"), ("feature/volumes-loop", "on"), (KERNEL_BOOT, kernel)]),
        ..Registration::default()
    };
    story.ask(Command::RegisterNode { node: node.into(), registration, running: Vec::new() });
}

/// `web` on the nodes `n1` and `n2`, each of which has its own kernel.
fn with_driver(driver: &str, spec: SetSpec) -> Story {
    let mut story = Story::default();
    story.ask(Command::FormCluster { cluster: "00c0ffee".into() });
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    let class = ClassSpec {
        provisioner: driver.into(),
        is_default: true,
        parameters: labels(&[("fsName", "fs")]),
        ..ClassSpec::default()
    };
    story.ask(Command::ApplyClass {
        class: "standard".into(),
        spec: class,
        labels: Labels::new(),
        annotations: Labels::new(),
    });
    boot(&mut story, "n1", "boot-1", "k1");
    boot(&mut story, "n2", "boot-1", "k2");
    story.apply("web", spec);
    story.settle();
    story
}

fn assigned(story: &Story, pod: &str) -> Arc<AssignedPod> {
    let all = domain::assignment(story.draft.state(), &story.node_of(pod).as_str().into()).expect("the node exists");
    all.pods.into_iter().find(|one| one.pod == key(pod)).expect("the pod is assigned")
}

fn told(story: &Story, pod: &str) -> AssignedVolume {
    assigned(story, pod).volumes[0].clone()
}

/// The former clients that the node of a pod is told of, as `ADDRESS`, `ADDRESS fenced` or `ADDRESS fenced ended`.
fn former(story: &Story, pod: &str) -> Vec<String> {
    let word = |is_so: bool, word| if is_so { word } else { "" };
    let all = told(story, pod).former_clients.into_iter();
    all.map(|one| format!("{}{}{}", one.address, word(one.is_fenced, " fenced"), word(one.has_ended, " ended")))
        .collect()
}

fn volume(story: &Story) -> &Volume {
    story.draft.state().volumes.values().next().expect("there is one")
}

fn mount(pod: &AssignedPod, client: &str, fenced: &[&str]) -> MountReport {
    let blocked = |address: &&str| Blocked { address: (*address).into(), until: "2036-12-23".into() };
    let (volume, client) = (pod.volumes[0].volume.clone(), client.into());
    MountReport { volume, client, fenced: fenced.iter().map(blocked).collect(), unblocked: Vec::new() }
}

fn report(story: &mut Story, node: &str, pod: &AssignedPod, report: PodReport) {
    let incarnation = story.draft.state().nodes[&node_name(node)].incarnation;
    let reports = vec![PodReport { pod: pod.pod.clone(), uid: pod.uid, has_volumes: true, ..report }];
    story.ask(Command::Report {
        node: node.into(),
        incarnation,
        reports,
        ended: Vec::new(),
        removed_volumes: Vec::new(),
    });
}

fn mounts(story: &mut Story, name: &str, client: &str, fenced: &[&str]) {
    let (pod, node) = (assigned(story, name), story.node_of(name));
    report(story, &node, &pod, PodReport { mounts: vec![mount(&pod, client, fenced)], ..PodReport::default() });
}

fn evidence(story: &Story, pod: &str) -> String {
    domain::explain(story.draft.state(), ObjectKind::Pod, &key(pod)).expect("it exists").evidence.join("\n")
}

#[test]
fn the_successor_fences_the_recorded_client_and_a_late_mount_is_not_recorded() {
    let mut story = with_driver(DRIVER_CEPHFS, set(1));
    assert_eq!(told(&story, "web-0").parameters, labels(&[("fsName", "fs")]));
    mounts(&mut story, "web-0", "a", &[]);
    assert_eq!(told(&story, "web-0").client.as_str(), "a");
    let (old, home) = (assigned(&story, "web-0"), story.node_of("web-0"));
    story.partition(&home);
    assert!(evidence(&story, "web-0").contains("its client a is fenced before a successor starts"));

    story.force_delete("web-0");
    report(&mut story, &home, &old, PodReport { mounts: vec![mount(&old, "late", &[])], ..PodReport::default() });
    assert_eq!((told(&story, "web-0").client, former(&story, "web-0")), (Name::default(), vec!["a".to_owned()]));
    mounts(&mut story, "web-0", "b", &["a"]);
    assert_eq!(former(&story, "web-0"), ["a fenced"]);
    assert!(evidence(&story, "web-0").contains("Ceph blocks its client a until 2036-12-23"));
    mounts(&mut story, "web-0", "a", &[]);
    assert_eq!(told(&story, "web-0").client.as_str(), "b", "a client that was given up does not come back");
}

#[test]
fn only_a_client_that_has_unmounted_in_order_needs_no_fence() {
    for (is_in_order, left) in [(true, &[][..]), (false, &["a"])] {
        let mut story = with_driver(DRIVER_CEPHFS, set(1));
        mounts(&mut story, "web-0", "a", &[]);
        let (pod, node) = (assigned(&story, "web-0"), story.node_of("web-0"));
        story.delete_pod("web-0");
        let unmounted = is_in_order.then(|| mount(&pod, "a", &[])).into_iter().collect();
        report(&mut story, &node, &pod, PodReport { is_gone: true, unmounted, ..PodReport::default() });
        assert_eq!(former(&story, "web-0"), left);
    }
}

#[test]
fn an_entry_is_taken_off_only_when_the_kernel_of_its_client_has_ended() {
    for (is_new_kernel, told_of_it, left) in [(true, "a fenced ended", 0), (false, "a fenced", 1)] {
        let mut story = with_driver(DRIVER_CEPHFS, set(1));
        mounts(&mut story, "web-0", "a", &[]);
        let home = story.node_of("web-0");
        boot(&mut story, &home, "boot-2", &if is_new_kernel { "k3".to_owned() } else { home.replace('n', "k") });
        mounts(&mut story, "web-0", "b", &["a"]);
        assert_eq!(former(&story, "web-0"), [told_of_it]);
        let (pod, node) = (assigned(&story, "web-0"), story.node_of("web-0"));
        let mount = MountReport { unblocked: vec!["a".into()], ..mount(&pod, "b", &[]) };
        report(&mut story, &node, &pod, PodReport { mounts: vec![mount], ..PodReport::default() });
        assert_eq!(former(&story, "web-0").len(), left);
    }
}

#[test]
fn a_mount_that_crashes_again_and_again_leaves_a_bounded_record() {
    let mut story = with_driver(DRIVER_CEPHFS, set(1));
    for number in 0..40 {
        mounts(&mut story, "web-0", &format!("c{number}"), &[&format!("c{}", number - 2)]);
    }
    assert_eq!(former(&story, "web-0").last().unwrap(), "c38");
    assert!(volume(&story).clients.len() <= 20);
}

/// The set `both`, whose pods share one volume.
fn sharing(replicas: u32) -> Story {
    let mut story = with_driver(DRIVER_CEPHFS, set(0));
    let access = AccessModes { read_write_many: true, ..AccessModes::default() };
    let spec = ClaimSpec { access, request_bytes: 1 << 20, ..ClaimSpec::default() };
    let (labels, annotations) = (Labels::new(), Labels::new());
    story.ask(Command::ApplyClaim { claim: key("shared"), labels, annotations, spec, finalizers: Vec::new() });
    let mut spec = SetSpec { claim_templates: Vec::new(), ..set(replicas) };
    Arc::make_mut(&mut spec.template).volumes = vec![NamedClaim { volume: "www".into(), claim: "shared".into() }];
    story.apply("both", spec);
    story.settle();
    story
}

#[test]
fn a_forced_exit_gives_the_client_up_although_another_pod_of_the_node_keeps_the_volume() {
    let mut story = sharing(3);
    let home = story.node_of("both-0");
    assert_eq!(story.node_of("both-2"), home);
    mounts(&mut story, "both-0", "a", &[]);
    story.partition(&home);
    story.force_delete("both-2");
    assert_eq!(former(&story, "both-1"), ["a"]);
    assert_eq!((told(&story, "both-0").client, former(&story, "both-0")), (Name::default(), vec!["a".to_owned()]));
}

#[test]
fn of_a_shared_volume_only_the_client_of_the_node_that_was_given_up_is_fenced() {
    let mut story = sharing(2);
    mounts(&mut story, "both-0", "a", &[]);
    mounts(&mut story, "both-1", "b", &[]);
    assert_eq!(former(&story, "both-0"), [""; 0]);
    story.partition(&story.node_of("both-1"));
    story.force_delete("both-1");
    assert_eq!((told(&story, "both-0").client.as_str(), former(&story, "both-0")), ("a", vec!["b".to_owned()]));
}

#[test]
fn each_driver_says_whether_it_refuses_the_old_writer() {
    for (driver, kernel_of_n2, is_refused) in
        [(DRIVER_DIR, "k1", false), (DRIVER_LOOP, "k1", true), (DRIVER_LOOP, "k2", false), (DRIVER_CEPHFS, "k2", true)]
    {
        let mut story = with_driver(driver, set(1));
        boot(&mut story, "n2", "boot-1", kernel_of_n2);
        let (state, node) = (story.draft.state(), "n1".into());
        assert_eq!(state.old_writer(volume(&story), &node).is_refused, is_refused, "{driver} {kernel_of_n2}");
        if driver == DRIVER_CEPHFS {
            let (_, restored) = state.clone().restored(None, story.now_ms).unwrap();
            assert!(!restored.old_writer(volume(&story), &node).is_refused, "a restored log may lack a client");
        }
    }
}

#[test]
fn after_a_restore_a_silent_node_is_not_fenced_even_if_the_data_has_no_pod_there() {
    // The nodes have the driver, so they may have got their first such volume after the backup.
    for driver in [DRIVER_DIR, DRIVER_CEPHFS] {
        let story = with_driver(driver, set(1));
        let empty = if story.node_of("web-0") == "n1" { "n2" } else { "n1" };
        assert_eq!(story.draft.state().unknown_clients(&empty.into()), None);
        let (_, restored) = story.draft.state().clone().restored(None, story.now_ms).unwrap();
        let found = domain::explain(&restored, ObjectKind::Node, &Key::cluster_wide(empty)).unwrap();
        assert!(found.evidence.iter().any(|line| line.contains("is not fenced")), "{found:?}");
    }
}

#[test]
fn a_copy_of_a_cluster_forgets_the_volumes_of_its_original() {
    let mut story = with_driver(DRIVER_CEPHFS, set(1));
    mounts(&mut story, "web-0", "a", &[]);
    let copy = story.draft.state().clone().in_new_cluster("copy".into()).unwrap();
    assert!(copy.volumes.is_empty() && copy.claims.values().all(|claim| claim.is_lost));
    assert!(copy.pods.values().all(|pod| pod.binding.is_none()));
}

fn volume_name(story: &Story) -> VolumeName {
    story.draft.state().volumes.keys().next().expect("there is one").clone()
}

fn change_volume(
    story: &mut Story,
    reclaim: Reclaim,
    annotations: Labels,
    drops_claim: bool,
) -> Result<Outcome, Rejection> {
    let spec = VolumeSpec { reclaim, ..volume(story).spec.clone() };
    story.submit(Command::ApplyVolume {
        volume: volume_name(story),
        labels: Labels::new(),
        annotations,
        spec,
        drops_claim,
    })
}

/// A volume whose claim is gone, while the client `a` of a force-deleted pod may still write.
fn abandoned(reclaim: Reclaim) -> Story {
    let mut story = with_driver(DRIVER_CEPHFS, set(1));
    mounts(&mut story, "web-0", "a", &[]);
    change_volume(&mut story, reclaim, Labels::new(), false).expect("the policy may change");
    story.partition(&story.node_of("web-0"));
    story.scale("web", 0);
    story.force_delete("web-0");
    story.ask(Command::DeleteClaim { claim: key("www-web-0") });
    story
}

fn removals(story: &Story) -> Vec<VolumeRemoval> {
    let state = story.draft.state();
    state.nodes.keys().flat_map(|node| domain::assignment(state, node).expect("the node exists").removals).collect()
}

#[test]
fn a_former_client_is_fenced_before_the_object_of_its_volume_goes() {
    for (reclaim, is_freed) in [(Reclaim::Delete, false), (Reclaim::Retain, false), (Reclaim::Retain, true)] {
        let mut story = abandoned(reclaim);
        if is_freed {
            change_volume(&mut story, Reclaim::Delete, Labels::new(), true).unwrap();
        }
        story.ask(Command::DeleteVolume { volume: volume_name(&story) });
        let [removal] = removals(&story).try_into().expect("one node has the order");
        assert_eq!(removal.unfenced, [Name::new("a")]);
        assert_eq!(removal.handle.as_str().is_empty(), reclaim == Reclaim::Retain, "only a handle is deleted");
        story.settle();
        assert!(story.draft.state().volumes.is_empty());
    }
}

#[test]
fn a_volume_that_waits_for_the_fence_keeps_its_storage_from_others_until_a_person_accepts_the_risk() {
    let mut story = abandoned(Reclaim::Retain);
    let name = volume_name(&story);
    story.ask(Command::DeleteVolume { volume: name.clone() });
    let again = story.submit(Command::ApplyVolume {
        volume: "again".into(),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec: volume(&story).spec.clone(),
        drops_claim: false,
    });
    assert!(again.unwrap_err().to_string().contains("wait until that one is gone"));
    let changed = change_volume(&mut story, Reclaim::Delete, Labels::new(), false);
    assert!(changed.unwrap_err().to_string().contains("is being deleted"));

    let fence = volume(&story).fence.to_string();
    let why = domain::explain(story.draft.state(), ObjectKind::PersistentVolume, &Key::cluster_wide(name.as_str()));
    let evidence = why.unwrap().evidence.join("\n");
    assert!(
        evidence.contains("client a of node") && evidence.contains(&format!("{ACCEPT_UNFENCED}={fence}")),
        "{evidence}"
    );
    for (value, count) in [("1", 1), (&fence, 0)] {
        change_volume(&mut story, Reclaim::Retain, labels(&[(ACCEPT_UNFENCED, value)]), false).unwrap();
        assert_eq!(story.draft.state().volumes.len(), count);
    }
}

#[test]
fn a_volume_that_a_person_makes_needs_its_subvolume_even_if_the_name_looks_provisioned() {
    let mut story = with_driver(DRIVER_CEPHFS, set(1));
    assert_eq!(told(&story, "web-0").stored_fence.0, 0);
    let mistyped = format!("{}0", volume_name(&story));
    let spec = VolumeSpec { handle: mistyped.into(), claim: Some(key("www-web-1")), ..volume(&story).spec.clone() };
    story.ask(Command::ApplyVolume {
        volume: "again".into(),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec,
        drops_claim: false,
    });
    story.scale("web", 2);
    assert_eq!(told(&story, "web-1").stored_fence.0, 1);
}
