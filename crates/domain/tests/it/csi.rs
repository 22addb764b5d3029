//! Volumes of a CSI driver. The tests play its sidecars.

use crate::story::objects::{apply_stored, deletion, object};
use crate::story::{Story, key, labels, node_name, set, template};
use domain::agent::AssignedPod;
use domain::command::PodReport;
use domain::config::{ConfigKind, ConfigSpec};
use domain::csi::{ATTACHMENT, CsiAttachment, NodeDriver, PROVISIONER};
use domain::event::Registration;
use domain::extra::Propagation;
use domain::id::{Key, VolumeName};
use domain::object::{Claim, Phase, PodStatus, Volume, VolumePhase};
use domain::spec::{
    AccessModes, ClaimSpec, ClassSpec, Labels, Mount, NamedClaim, PodManagement, Resources, RestartPolicy, SetSpec,
    VolumeSpec,
};
use domain::why::Exit;
use domain::{Command, ObjectKind, Rejection, StoredKind, uid_text};
use std::sync::Arc;

const DRIVER: &str = "disk.example.com";
const CLAIM: &str = "www-web-0";

/// Registers a node with the driver, in a zone of its own, and with room for one volume.
fn boot(story: &mut Story, node: &str, boot: &str) {
    let topology = labels(&[("zone", node)]);
    let registration = Registration {
        boot_id: boot.into(),
        former_boot: "boot-1".into(),
        capacity: Resources { cpu_milli: 4_000, memory_bytes: 1 << 33 },
        pods_max: 110,
        labels: topology.clone(),
        csi_drivers: vec![NodeDriver { name: DRIVER.into(), node_id: node.into(), topology, volumes_max: 1 }],
        ..Registration::default()
    };
    story.change(Command::RegisterNode { node: node.into(), registration, running: Vec::new() });
}

/// Three nodes, of which `n1` and `n2` have the driver of the default class.
fn cluster(class: ClassSpec) -> Story {
    let mut story = Story::at_newest_level();
    let spec = ClassSpec { provisioner: DRIVER.into(), is_default: true, may_expand: true, ..class };
    story.change(Command::ApplyClass { class: "disk".into(), spec, labels: Labels::new(), annotations: Labels::new() });
    boot(&mut story, "n1", "boot-1");
    boot(&mut story, "n2", "boot-1");
    story
}

fn claim(story: &Story) -> Arc<Claim> {
    Arc::clone(&story.draft.state().claims[&key(CLAIM)])
}

fn volume(story: &Story) -> Arc<Volume> {
    Arc::clone(&story.draft.state().volumes[&VolumeName::new("pv")])
}

fn apply_claim(spec: ClaimSpec) -> Command {
    Command::ApplyClaim {
        claim: key(CLAIM),
        spec,
        labels: Labels::new(),
        annotations: Labels::new(),
        finalizers: Vec::new(),
    }
}

fn volume_command(spec: VolumeSpec) -> Command {
    Command::ApplyVolume {
        volume: "pv".into(),
        spec,
        labels: Labels::new(),
        annotations: Labels::new(),
        drops_claim: false,
    }
}

fn apply_volume(story: &mut Story, spec: VolumeSpec) {
    story.change(volume_command(spec));
}

/// The volume that a provisioner would make for the claim.
fn provisioned(story: &Story) -> VolumeSpec {
    let claim = claim(story);
    assert_eq!(claim.meta.annotations.get(&PROVISIONER.into()), Some(&DRIVER.into()));
    VolumeSpec {
        capacity_bytes: claim.spec.request_bytes,
        access: claim.spec.access,
        class: "disk".into(),
        driver: DRIVER.into(),
        handle: "a/b#c".into(),
        claim: Some(key(CLAIM)),
        claim_uid: uid_text(&story.draft.state().cluster, claim.meta.uid).into(),
        ..VolumeSpec::default()
    }
}

#[track_caller]
fn attachment(story: &Story) -> CsiAttachment {
    let all: Vec<_> = story.draft.state().csi_attachments(&volume(story)).collect();
    assert_eq!(all.len(), 1, "{all:?}");
    all[0].clone()
}

fn write_status(story: &Story, status: &str) -> Command {
    let object = attachment(story).key;
    let kind = StoredKind::VolumeAttachment;
    let body = story.draft.state().stored[&(kind, object.clone())].body.clone();
    let status = status.to_owned().into();
    Command::ApplyStored {
        kind,
        object,
        body,
        status,
        labels: Labels::new(),
        annotations: Labels::new(),
        facts: Default::default(),
    }
}

fn attach(story: &mut Story) {
    story.set_finalizers(&(ATTACHMENT, attachment(story).key), &["external-attacher/disk"]);
    story.change(write_status(story, r#"{"attached":true,"attachmentMetadata":{"device":"sdb"}}"#));
}

fn detach(story: &mut Story) {
    assert!(attachment(story).is_deleting);
    story.set_finalizers(&(ATTACHMENT, attachment(story).key), &[]);
}

fn assigned(story: &Story) -> Arc<AssignedPod> {
    let all = domain::assignment(story.draft.state(), &node_name(&story.node_of("web-0")));
    Arc::clone(&all.expect("the node exists").pods[0])
}

#[track_caller]
fn assert_waits(story: &Story, reason: &str, part: &str) {
    let wait = assigned(story).volume_wait.clone().expect("the pod waits");
    assert!(wait.reason.as_str() == reason && wait.message.contains(part), "{wait:?}");
}

/// `web-0` is on `n1`, and waits for the attacher.
fn placed(kept: &[(&str, &str)]) -> Story {
    let mut story = unprovisioned();
    let spec = VolumeSpec { kept: labels(kept), ..provisioned(&story) };
    apply_volume(&mut story, spec);
    assert_eq!(story.node_of("web-0"), "n1");
    story
}

fn running() -> Story {
    let mut story = placed(&[]);
    attach(&mut story);
    story.rest();
    story
}

/// A cluster whose claim `www-web-0` waits for its provisioner.
pub(crate) fn unprovisioned() -> Story {
    let mut story = cluster(ClassSpec::default());
    story.apply("web", set(1));
    story
}

/// A cluster whose claim `www-web-0` is deleted, and waits for the attacher.
pub(crate) fn detaching() -> Story {
    let mut story = running();
    story.scale("web", 0);
    story.change(Command::DeleteClaim { claim: key(CLAIM) });
    assert!(!attachment(&story).is_deleting, "the node has not unmounted it yet");
    story.rest();
    story
}

#[test]
fn a_node_mounts_a_volume_once_it_is_attached_and_its_secret_exists() {
    let mut story = placed(&[("csi/nodeStageSecretRef", r#"{"name":"key","namespace":"default"}"#)]);
    story.change(write_status(&story, r#"{"attached":false,"attachError":{"message":"no slot"}}"#));
    assert_waits(&story, "FailedAttachVolume", ": no slot");
    attach(&mut story);
    assert_waits(&story, "FailedMount", "needs secret default/key");

    let spec = Arc::new(ConfigSpec { data: [("user".into(), "a".to_owned().into())].into(), ..ConfigSpec::default() });
    story.change(Command::ApplyConfig {
        kind: ConfigKind::Secret,
        config: key("key"),
        spec: Arc::clone(&spec),
        labels: Labels::new(),
        annotations: Labels::new(),
    });
    let pod = assigned(&story);
    let csi = pod.volumes[0].csi.as_ref().unwrap();
    assert_eq!(pod.volume_wait, None);
    assert_eq!((&csi.publish_context, &csi.stage_secrets), (&labels(&[("device", "sdb")]), &spec.data));
}

#[test]
fn only_an_exit_detaches_a_held_volume_and_the_successor_waits_for_the_attacher() {
    let exits: [fn(&mut Story); 3] = [
        |story| story.force_delete("web-0"),
        |story| story.change(Command::RemoveNode { node: "n1".into() }),
        |story| boot(story, "n1", "boot-2"),
    ];
    for exit in exits {
        let mut story = running();
        let first = attachment(&story);
        let late_write = write_status(&story, r#"{"attached":true}"#);
        story.partition("n1");
        story.pass(86_400_000);
        assert_eq!(attachment(&story), first);
        let why = story.why(&object(ObjectKind::Pod, "web-0"));
        assert!(why.evidence.concat().contains("is not known to refuse its old writer"), "{why:?}");

        exit(&mut story);
        assert_waits(&story, "WaitingForVolume", "has not detached volume pv from node n1");
        detach(&mut story);
        assert!(story.submit(late_write).is_err());
        assert_waits(&story, "WaitingForVolume", "has not attached");
        attach(&mut story);
        assert_eq!(assigned(&story).volume_wait, None);
    }
}

fn fail_unmount(story: &mut Story, pod: &str, message: &str) {
    let status = PodStatus {
        reason: domain::driver::REASON_NOT_CLEANED.into(),
        message: message.into(),
        ..PodStatus::default()
    };
    story.report(pod, PodReport { status, ..PodReport::default() });
}

#[test]
fn a_force_delete_detaches_from_a_reachable_node_only_after_the_unmount() {
    let ends: [fn(&mut Story); 3] = [
        |story| story.report("web-0", PodReport { is_gone: true, ..PodReport::default() }),
        |story| story.partition("n1"),
        |story| boot(story, "n1", "boot-2"),
    ];
    for end in ends {
        let mut story = running();
        let exits = |story: &Story| story.why(&object(ObjectKind::Pod, "web-0")).exits;
        let repair = Exit::RepairDriver(DRIVER.into(), "n1".into());
        story.delete_pod("web-0");
        fail_unmount(&mut story, "web-0", "no response");
        assert_eq!(exits(&story), [repair.clone(), Exit::ForceUnmount(key("web-0"))]);
        assert!(!assigned(&story).forces_unmount);
        fail_unmount(&mut story, "web-0", domain::csi::STILL_MOUNTING);
        assert_eq!(exits(&story), [Exit::RestartDriver(DRIVER.into(), "n1".into()), Exit::RestartNode("n1".into())]);
        fail_unmount(&mut story, "web-0", "no response");

        story.force_delete("web-0");
        story.pass(86_400_000);
        assert!(assigned(&story).forces_unmount);
        assert_eq!(exits(&story), [repair, Exit::RestartNode("n1".into())]);
        fail_unmount(&mut story, "web-0", domain::csi::DISK_IN_USE);
        assert_eq!(exits(&story), [Exit::FreeDisk("n1".into()), Exit::RestartNode("n1".into())]);
        assert!(!attachment(&story).is_deleting);
        end(&mut story);
        assert!(attachment(&story).is_deleting);
    }
}

/// A cluster without pods, whose claim has a volume with `ReadWriteOnce` and `ReadOnlyMany`.
fn with_two_modes() -> Story {
    let mut story = cluster(ClassSpec::default());
    let access = AccessModes { read_write_once: true, read_only_many: true, ..AccessModes::default() };
    story.change(apply_claim(ClaimSpec { access, ..set(1).claim_templates[0].spec.clone() }));
    let spec = provisioned(&story);
    apply_volume(&mut story, spec);
    story
}

/// Creates a bare pod for a node. It writes unless its name begins with "reader".
fn add_user(story: &mut Story, name: &str, node: &str) {
    let mut template = (*template("a")).clone();
    template.restart = RestartPolicy::Never;
    template.node_selector = labels(&[("zone", node)]);
    template.volumes = vec![NamedClaim { volume: "data".into(), claim: CLAIM.into() }];
    template.containers[0].mounts =
        vec![Mount { volume: "data".into(), read_only: name.starts_with("reader"), ..Mount::default() }];
    story.change(Command::ApplyPod { pod: key(name), template: Arc::new(template) });
}

/// The mode in which each assigned pod is to stage the volume.
fn stage_modes(story: &Story) -> Vec<String> {
    let pods = ["n1", "n2"]
        .map(|node| domain::assignment(story.draft.state(), &node_name(node)).expect("the node exists").pods);
    let mode = |pod: &Arc<AssignedPod>| {
        let only_reads = pod.volumes[0].csi.as_ref().is_some_and(|csi| csi.access.is_read_only());
        format!("{} {}", pod.pod.name, if only_reads { "ro" } else { "rw" })
    };
    pods.iter().flatten().map(mode).collect()
}

#[test]
fn readers_on_other_nodes_wait_for_the_writer_and_stage_for_reading() {
    let mut story = with_two_modes();
    add_user(&mut story, "writer", "n1");
    add_user(&mut story, "reader-far", "n2");
    assert_eq!(stage_modes(&story), ["writer rw"]);
    assert_eq!(story.why(&object(ObjectKind::Pod, "reader-far")).blocking, Some(object(ObjectKind::Pod, "writer")));
    story.delete_pod("writer");
    story.rest();
    assert_eq!(stage_modes(&story), ["reader-far ro"]);
}

#[test]
fn other_nodes_wait_for_the_reader_that_keeps_a_former_writers_node_staged() {
    let mut story = with_two_modes();
    add_user(&mut story, "first", "n1");
    add_user(&mut story, "reader", "n1");
    assert_eq!(stage_modes(&story), ["first rw", "reader rw"]);
    story.delete_pod("first");
    story.rest();
    add_user(&mut story, "second", "n2");
    add_user(&mut story, "reader-far", "n2");
    assert!(["second", "reader-far"].iter().all(|pod| story.pod(pod).unwrap().binding.is_none()));
    story.delete_pod("reader-far");
    story.delete_pod("reader");
    story.rest();
    assert_eq!(stage_modes(&story), ["second rw"]);
}

#[test]
fn why_names_the_unmount_that_a_finished_pod_waits_for() {
    let mut story = with_two_modes();
    add_user(&mut story, "once", "n1");
    let status = PodStatus { phase: Phase::Succeeded, ..PodStatus::default() };
    story.report("once", PodReport { status, ..PodReport::default() });
    let why = |story: &Story| story.why(&object(ObjectKind::Pod, "once"));
    assert_eq!(why(&story).evidence, ["volume pv stays on node n1 until that node reports the unmount"]);
    story.force_delete("once");
    fail_unmount(&mut story, "once", "no response");
    assert!(why(&story).sentence.ends_with("no response"));
    assert_eq!(story.pod("once").unwrap().status.phase, Phase::Succeeded);
    assert!(!attachment(&story).is_deleting);
}

#[test]
fn the_policy_of_a_driver_decides_whether_files_go_to_the_group_of_the_pod() {
    let once = AccessModes { read_write_once: true, ..AccessModes::default() };
    let many = AccessModes { read_write_many: true, ..AccessModes::default() };
    let typed = labels(&[("csi/fsType", r#""ext4""#)]);
    for (settings, expected) in [
        ("{}", [true, false, false]),
        (r#"{"fsGroupPolicy":"ReadWriteOnceWithFSType"}"#, [true, false, false]),
        (r#"{"fsGroupPolicy":"File"}"#, [true; 3]),
        (r#"{"fsGroupPolicy":"None"}"#, [false; 3]),
    ] {
        let found = [(once, typed.clone()), (once, Labels::new()), (many, typed.clone())].map(|(access, kept)| {
            let mut story = cluster(ClassSpec::default());
            let driver = object(ObjectKind::Stored(StoredKind::CSIDriver), DRIVER);
            story.change(apply_stored(&driver, &format!(r#"{{"spec":{settings}}}"#)));
            story.change(apply_claim(ClaimSpec { access, ..set(1).claim_templates[0].spec.clone() }));
            story.apply("web", set(1));
            let spec = VolumeSpec { kept, ..provisioned(&story) };
            apply_volume(&mut story, spec);
            assigned(&story).volumes[0].csi.as_ref().unwrap().takes_fs_group
        });
        assert_eq!(found, expected, "{settings}");
    }
}

#[test]
fn a_bound_volume_takes_other_mount_options_but_no_other_source() {
    let secret = r#"{"name":"key","namespace":"default"}"#;
    for (path, json, is_accepted) in [
        ("mountOptions", r#"["noatime"]"#, true),
        ("csi/controllerExpandSecretRef", secret, true),
        ("csi/fsType", r#""xfs""#, false),
        ("csi/volumeAttributes", r#"{"pool":"b"}"#, false),
        ("csi/nodeStageSecretRef", secret, false),
        ("csi/controllerPublishSecretRef", secret, false),
    ] {
        let mut story = running();
        let spec = VolumeSpec { kept: labels(&[(path, json)]), ..volume(&story).spec.clone() };
        assert_eq!(story.submit(volume_command(spec)).is_ok(), is_accepted, "{path}");
    }
}

#[test]
fn no_user_creates_moves_or_deletes_an_attachment() {
    let mut story = running();
    let own = (ATTACHMENT, attachment(&story).key);
    let owners = vec![story.reference(&object(ObjectKind::Pod, "web-0"))];
    for command in [
        apply_stored(&object(ATTACHMENT, "mine"), "{}"),
        apply_stored(&own, r#"{"spec":{"nodeName":"n2"}}"#),
        deletion(&own, Propagation::Unsaid),
        Command::SetOwners { kind: ATTACHMENT, object: own.1.clone(), owners },
    ] {
        assert!(matches!(story.submit(command), Err(Rejection::Invalid { .. })));
    }
}

#[test]
fn a_driver_without_an_attacher_gets_no_attachment() {
    let mut story = cluster(ClassSpec::default());
    let driver = object(ObjectKind::Stored(StoredKind::CSIDriver), DRIVER);
    story.change(apply_stored(&driver, r#"{"spec":{"attachRequired":false}}"#));
    story.apply("web", set(1));
    let spec = provisioned(&story);
    apply_volume(&mut story, spec);
    assert_eq!(assigned(&story).volume_wait, None);
    assert_eq!(story.draft.state().csi_attachments(&volume(&story)).count(), 0);
}

#[test]
fn a_volume_is_released_when_it_is_detached_and_stays_for_its_provisioner() {
    let mut story = detaching();
    assert_eq!(volume(&story).phase, VolumePhase::Bound);
    detach(&mut story);
    story.rest();
    assert_eq!(volume(&story).phase, VolumePhase::Released);
    story.change(Command::DeleteVolume { volume: "pv".into() });
    assert!(story.draft.state().volumes.is_empty());
}

#[test]
fn a_volume_for_a_deleted_claim_is_released_and_no_later_claim_gets_it() {
    let mut story = cluster(ClassSpec::default());
    let spec = set(1).claim_templates[0].spec.clone();
    story.change(apply_claim(spec.clone()));
    let late = provisioned(&story);
    story.change(Command::DeleteClaim { claim: key(CLAIM) });
    story.change(apply_claim(spec));
    apply_volume(&mut story, late);
    assert_eq!((volume(&story).phase, &claim(&story).volume), (VolumePhase::Released, &None));
}

#[test]
fn a_class_that_waits_for_a_pod_provisions_within_its_topologies_and_the_limits_of_nodes() {
    let kept = labels(&[("allowedTopologies", r#"[{"matchLabelExpressions":[{"key":"zone","values":["n2"]}]}]"#)]);
    let mut story = cluster(ClassSpec { waits_for_consumer: true, kept, ..ClassSpec::default() });
    story.apply("web", SetSpec { policy: PodManagement::Parallel, ..set(2) });
    assert_eq!(claim(&story).selected_node(), Some(node_name("n2")));
    assert_waits(&story, "WaitingForVolume", "has no volume");
    let why = story.why(&object(ObjectKind::Pod, "web-1")).sentence;
    for reason in ["allowed topologies", "cannot have more volumes", "has no volume driver"] {
        assert!(why.contains(reason), "{why}");
    }
    let spec = provisioned(&story);
    apply_volume(&mut story, spec);
    assert_eq!(attachment(&story).node, node_name("n2"));
}

#[test]
fn a_volume_grows_when_its_resizer_says_so() {
    let mut story = running();
    story.change(apply_claim(ClaimSpec { request_bytes: 2 << 30, ..claim(&story).spec.clone() }));
    assert!(!assigned(&story).volumes[0].is_growing);
    let spec = VolumeSpec { capacity_bytes: 2 << 30, ..volume(&story).spec.clone() };
    apply_volume(&mut story, spec);
    for size_bytes in [1 << 30, 2 << 30] {
        assert!(assigned(&story).volumes[0].is_growing);
        story.change(Command::ConfirmGrowth { claim: key(CLAIM), size_bytes });
        assert_eq!(volume(&story).size_bytes(), size_bytes);
    }
}

#[test]
fn a_built_in_driver_never_gives_an_empty_volume_in_place_of_a_data_source() {
    let mut story = cluster(ClassSpec::default());
    let kept = labels(&[("dataSource", r#"{"kind":"PersistentVolumeClaim","name":"a"}"#)]);
    let of_class = |class: &str| ClaimSpec {
        class: Some(class.into()),
        kept: kept.clone(),
        ..set(1).claim_templates[0].spec.clone()
    };
    assert!(matches!(story.submit(apply_claim(of_class("standard"))), Err(Rejection::Invalid { .. })));
    story.change(apply_claim(of_class("later")));
    let spec = ClassSpec { provisioner: domain::driver::DRIVER_DIR.into(), ..ClassSpec::default() };
    story.change(Command::ApplyClass {
        class: "later".into(),
        spec,
        labels: Labels::new(),
        annotations: Labels::new(),
    });
    assert!(story.why(&object(ObjectKind::PersistentVolumeClaim, CLAIM)).sentence.contains("needs a CSI driver"));
}

#[test]
fn a_node_has_a_csi_node_from_its_first_driver_until_its_removal() {
    let mut story = cluster(ClassSpec::default());
    let has = |story: &Story| {
        ["n1", "n2", "n3"].map(|node| story.has(&(ObjectKind::Stored(StoredKind::CSINode), Key::cluster_wide(node))))
    };
    assert_eq!(has(&story), [true, true, false]);
    story.change(Command::RemoveNode { node: "n1".into() });
    assert_eq!(has(&story), [false, true, false]);
}

#[test]
fn a_copy_of_a_cluster_neither_uses_nor_detaches_the_volumes_of_the_original() {
    let story = running();
    let copy = story.draft.state().clone().in_new_cluster("copy".into()).unwrap();
    assert!(copy.volumes.is_empty() && copy.claims[&key(CLAIM)].is_lost);
    assert_eq!(copy.csi_attachment(&attachment(&story).key), None);
}
