//! A copy of a data directory that takes the place of its original.

use super::*;

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn an_older_copy_takes_its_volumes_over_and_no_later_one() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--agents=1"]);
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    cluster.wait_ready(&["web-0"]);
    shell_ok(&cluster, "web-0", "echo kept > /data/file");
    let (web, uid) = (volume_name(&cluster, "data-web-0"), cluster.uid("web-0"));
    ok(&cluster, "down");
    let copy = copy_of(&cluster);
    cluster.up_again();
    apply(&cluster, &idle_set("late", "csi-fs-sc"));
    cluster.wait_ready(&["late-0"]);
    let late = volume_name(&cluster, "data-late-0");
    ok(&cluster, "down");
    fs::rename(cluster.data_dir(), cluster.working_dir().join("aside")).unwrap();

    // After a start that has failed, it still counts as a copy.
    let failed = copy.run(&["up", "--detach", "--moved", "--images", "missing.yaml"]);
    assert_eq!(failed.code, Some(1), "{failed:#?}");
    assert!(copy.try_up().stderr.contains("would take the volumes on Ceph"));

    ok(&copy, "up --detach --moved");
    copy.wait("the pod is back", || copy.is_replaced("web-0", &uid));
    assert_eq!(shell_ok(&copy, "web-0", "cat /data/file"), "kept\n");
    apply(&copy, &idle_set("late", "csi-fs-sc"));
    copy.wait_ready(&["late-0"]);
    let number = |name: &str| name.rsplit('-').next().unwrap().parse::<u64>().unwrap();
    assert!(number(&volume_name(&copy, "data-late-0")) > number(&late) + 1_000_000);
    let purged = copy.run(&["down", "--purge"]);
    assert!(purged.stderr.contains(&format!("subvolume {web} is deleted")), "{purged:#?}");
    assert_eq!(ceph.subvolumes(""), [late]);
}
