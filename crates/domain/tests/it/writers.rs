//! Which pods may write to one volume together, and how a second writer is shown after a forced exit.

use crate::story::jobs::job;
use crate::story::objects::{apply_workload, bounds, object, with_claim, workload};
use crate::story::{Story, key, template};
use domain::driver::{DRIVER_DIR, DRIVER_LOOP};
use domain::extra::Propagation;
use domain::id::VolumeName;
use domain::spec::{AccessModes, Labels, Mount, NamedClaim, Reclaim, VolumeSpec};
use domain::workload::WorkloadKind;
use domain::{Command, ObjectKind};
use std::sync::Arc;

/// Modes by their letters: `O` is ReadWriteOnce, `R` ReadOnlyMany, and `M` ReadWriteMany.
fn modes(letters: &str) -> AccessModes {
    AccessModes {
        read_write_once: letters.contains('O'),
        read_write_once_pod: false,
        read_only_many: letters.contains('R'),
        read_write_many: letters.contains('M'),
    }
}

/// Three nodes, and the claim `files` on a volume that was made by hand.
fn with_volume(driver: &str, of_volume: &str, of_claim: &str) -> Story {
    let mut story = Story::at_newest_level();
    let spec = VolumeSpec {
        capacity_bytes: 1 << 20,
        access: modes(of_volume),
        class: "standard".into(),
        driver: driver.into(),
        handle: "disk".into(),
        ..VolumeSpec::default()
    };
    story.change(crate::storage::apply_volume("disk", spec, false));
    story.make_claim("files", modes(of_claim));
    assert_eq!(story.draft.state().claims[&key("files")].volume, Some("disk".into()));
    story
}

/// Makes a bare pod that mounts `files`. Returns whether it has got its node.
fn start(story: &mut Story, pod: &str, node: &str, read_only: bool) -> bool {
    let mut template = template("a");
    let own = Arc::make_mut(&mut template);
    own.labels = Labels::new();
    own.node_name = node.into();
    own.volumes.push(NamedClaim { volume: "files".into(), claim: "files".into() });
    own.containers[0].mounts.push(Mount { volume: "files".into(), read_only, ..Mount::default() });
    story.change(Command::ApplyPod { pod: key(pod), template });
    is_placed(story, pod)
}

fn is_placed(story: &Story, pod: &str) -> bool {
    story.pod(pod).expect("the pod is there").binding.is_some()
}

#[test]
fn a_second_writer_starts_only_where_the_modes_allow_it() {
    // The modes of the volume and of the claim; whether a writer starts on another node beside a running one, and beside a held one.
    let table = [
        ("O", "O", false, false),
        ("OR", "O", false, false),
        ("OR", "OR", false, false),
        ("OR", "R", true, false),
        ("OM", "O", true, false),
        ("OM", "M", true, true),
        ("ORM", "OM", true, true),
    ];
    for (of_volume, of_claim, beside_running, beside_held) in table {
        for (is_held, expected) in [(false, beside_running), (true, beside_held)] {
            let case = format!("volume {of_volume}, claim {of_claim}, held: {is_held}");
            let mut story = with_volume(DRIVER_DIR, of_volume, of_claim);
            assert!(start(&mut story, "first", "n1", false));
            story.rest();
            if is_held {
                story.partition("n1");
            }
            assert_eq!(start(&mut story, "second", "n2", false), expected, "{case}");
            if !expected {
                let why = story.why(&object(ObjectKind::Pod, "second"));
                assert_eq!(why.blocking, Some(object(ObjectKind::Pod, "first")), "{case}");
                assert_eq!(why.exits.is_empty(), !is_held, "{case}");
                story.force_delete("first");
                story.rest();
                assert!(is_placed(&story, "second"), "{case}");
            }
        }
    }
}

#[test]
fn a_writer_on_a_silent_node_counts_as_held() {
    for (of_volume, of_claim, expected) in [("OM", "O", false), ("OR", "R", false), ("OM", "M", true)] {
        let mut story = with_volume(DRIVER_DIR, of_volume, of_claim);
        assert!(start(&mut story, "first", "n1", false));
        story.rest();
        story.set_silent("n1", true);
        assert_eq!(start(&mut story, "second", "n2", false), expected, "{of_volume}, {of_claim}");
        let why = story.why(&object(ObjectKind::Pod, "second"));
        assert_eq!(why.sentence.contains("whose node is silent"), !expected, "{why:?}");
        story.set_silent("n1", false);
        assert!(is_placed(&story, "second"), "{of_volume}, {of_claim}");
    }
}

#[test]
fn readers_and_one_writer_share_a_volume_that_several_nodes_may_read() {
    for (first_reads, second_reads) in [(true, false), (false, true), (true, true)] {
        let mut story = with_volume(DRIVER_DIR, "OR", "O");
        assert!(start(&mut story, "first", "n1", first_reads));
        story.partition("n1");
        assert!(start(&mut story, "second", "n2", second_reads));
    }
}

#[test]
fn a_file_system_of_one_kernel_stays_on_one_node_whatever_its_modes() {
    let mut story = with_volume(DRIVER_LOOP, "M", "M");
    for node in ["n1", "n2"] {
        crate::storage::announce(&mut story, node, "on");
    }
    assert!(start(&mut story, "first", "n1", false));
    assert!(!start(&mut story, "second", "n2", true));
}

#[test]
fn a_writer_waits_for_an_ending_one_on_the_same_node() {
    let mut story = with_volume(DRIVER_DIR, "O", "O");
    assert!(start(&mut story, "first", "n1", false));
    assert!(start(&mut story, "backup", "n1", false), "pods of one node share the claim on purpose");
    story.rest();
    story.delete_pod("first");
    assert!(start(&mut story, "reader", "n1", true));
    assert!(!start(&mut story, "second", "n1", false));
    assert!(story.why(&object(ObjectKind::Pod, "second")).sentence.contains("stopping pod \"first\""));
    story.rest();
    assert!(is_placed(&story, "second"));
}

#[test]
fn a_writer_that_waits_for_a_held_one_starts_when_that_returns() {
    let mut story = with_volume(DRIVER_DIR, "OM", "O");
    assert!(start(&mut story, "first", "n1", false));
    story.partition("n1");
    assert!(!start(&mut story, "second", "n2", false));
    story.heal("n1", &[story.uid("first")]);
    assert!(is_placed(&story, "second"));
}

#[test]
fn only_a_rolling_update_with_two_writers_of_a_claim_for_one_node_is_reported() {
    // The claim, the replicas, the strategy, and whether the mount is read-only.
    let table = [
        ("O", 1, bounds(1, 0), false, true),
        ("OR", 2, bounds(0, 1), false, true),
        ("O", 1, bounds(0, 1), false, false),
        ("O", 0, bounds(1, 0), false, false),
        ("O", 1, None, false, false),
        ("O", 1, bounds(1, 0), true, false),
        ("OM", 1, bounds(1, 0), false, false),
    ];
    for (access, replicas, rolling, read_only, expected) in table {
        let mut story = Story::at_newest_level();
        story.make_claim("files", modes(access));
        let mut spec = with_claim(workload(replicas, "a", rolling));
        let mount = Mount { volume: "files".into(), read_only, ..Mount::default() };
        Arc::make_mut(&mut spec.template).containers[0].mounts.push(mount);
        let count = story.draft.state().claims_shared_by_rollout(&key("web"), &spec).count();
        assert_eq!(count, usize::from(expected), "{access} {replicas} {rolling:?} {read_only}");
    }
}

/// The names of the former copies in the noted status of a pod.
fn former_copies(story: &Story, pod: &str) -> Vec<String> {
    story.pod(pod).expect("the pod is there").noted().former.iter().map(|copy| copy.pod.name.to_string()).collect()
}

#[test]
fn the_successor_of_any_workload_shows_the_former_writer_until_that_has_ended() {
    let mut daemon = workload(0, "a", None);
    Arc::make_mut(&mut daemon.template).node_name = "n1".into();
    let table = [
        (WorkloadKind::Deployment, workload(1, "a", None)),
        (WorkloadKind::Job, job(1, Some(1))),
        (WorkloadKind::DaemonSet, daemon),
    ];
    for (kind, spec) in table {
        let mut story = with_volume(DRIVER_DIR, "O", "O");
        story.change(apply_workload(kind, key("web"), with_claim(spec)));
        story.rest();
        let former = story.names().remove(0);
        let (node, uid) = (story.node_of(&former), story.uid(&former));
        story.partition(&node);
        story.force_delete(&former);
        if kind == WorkloadKind::DaemonSet {
            story.edit(kind, "web", |spec| Arc::make_mut(&mut spec.template).node_name = "n2".into());
        }
        // A job backs off after a failure.
        story.pass(60_000);
        story.rest();

        let successor = story.names().remove(0);
        assert_ne!(successor, former);
        assert_eq!(former_copies(&story, &successor), [former.as_str()], "{kind:?}");
        for explained in [object(ObjectKind::Pod, &successor), object(kind.kind(), "web")] {
            let why = story.why(&explained);
            assert!(why.sentence.contains(&format!("may still run on node {node}")), "{why:?}");
            assert!(
                why.evidence.iter().any(|line| line.starts_with("both copies may write to volume disk")),
                "{why:?}"
            );
        }
        assert!(story.why(&object(ObjectKind::Pod, &former)).evidence.iter().any(|line| line.contains(&successor)));

        story.heal(&node, &[uid]);
        assert_eq!(former_copies(&story, &successor), [former.as_str()], "its agent has not ended it yet");
        story.rest();
        assert_eq!(former_copies(&story, &successor), [] as [&str; 0]);
    }
}

#[test]
fn only_a_later_writer_is_the_successor_of_a_force_deleted_pod() {
    let mut story = with_volume(DRIVER_DIR, "M", "M");
    assert!(start(&mut story, "first", "n1", false) && start(&mut story, "sharer", "n2", false));
    story.partition("n1");
    story.force_delete("first");
    assert!(start(&mut story, "reader", "n2", true) && start(&mut story, "second", "n3", false));
    let counts = ["sharer", "reader", "second"].map(|pod| former_copies(&story, pod).len());
    assert_eq!(counts, [0, 0, 1]);
}

#[test]
fn an_ending_pod_of_a_claim_for_reading_delays_no_other() {
    let mut story = with_volume(DRIVER_DIR, "R", "R");
    assert!(start(&mut story, "first", "n1", false));
    story.delete_pod("first");
    assert!(start(&mut story, "second", "n2", false));
}

#[test]
fn a_former_writer_is_shown_on_its_storage_under_another_name_of_the_volume() {
    let mut story = with_volume(DRIVER_DIR, "O", "O");
    let retained =
        VolumeSpec { reclaim: Reclaim::Retain, ..story.draft.state().volumes[&VolumeName::new("disk")].spec.clone() };
    story.change(crate::storage::apply_volume("disk", retained.clone(), false));
    assert!(start(&mut story, "first", "n1", false));
    story.partition("n1");
    story.force_delete("first");
    story.delete(&object(ObjectKind::PersistentVolumeClaim, "files"), Propagation::Unsaid);
    story.delete(&object(ObjectKind::PersistentVolume, "disk"), Propagation::Unsaid);
    story.change(crate::storage::apply_volume("again", retained, false));
    story.make_claim("files", modes("O"));
    assert!(start(&mut story, "second", "n2", false));
    assert_eq!(former_copies(&story, "second"), ["first"]);
    story.heal("n1", &[]);
    assert_eq!(former_copies(&story, "second"), [] as [&str; 0]);
}
