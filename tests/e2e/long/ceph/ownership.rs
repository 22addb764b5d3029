//! Subvolumes and groups that a person has made, and subvolumes that get another volume.

use super::*;

/// A class for a group of subvolumes, with the name of that group.
fn class(group: &str) -> String {
    format!(
        "---\n{{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{name: {group}}}, provisioner: cephfs.holdfast.dev, \
         parameters: {{subvolumeGroup: {group}}}}}\n"
    )
}

/// A volume with the policy `Delete` for a subvolume that exists.
fn imported(name: &str, subvolume: &str, class: &str) -> String {
    format!(
        "---\n{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{storageClassName: {class}, \
         capacity: {{storage: 16Mi}}, accessModes: [ReadWriteOncePod], persistentVolumeReclaimPolicy: Delete, \
         csi: {{driver: cephfs.holdfast.dev, volumeHandle: {subvolume}}}}}}}\n"
    )
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn subvolumes_of_one_name_are_kept_apart_and_only_a_claim_takes_one_with_it() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    for group in ["red", "blue"] {
        ceph.ok(&format!("fs subvolumegroup create fs {group} --uid 1500 --gid 1600 --mode 750"));
        ceph.ok(&format!("fs subvolume create fs archive --group_name {group}"));
        apply(&cluster, &[class(group), imported(group, "archive", group)].concat());
    }
    let manifest = cluster.file("twice.yaml", &imported("twice", "archive", "red"));
    let twice = cluster.refused(&["apply", "-f", &manifest.display().to_string()]);
    assert!(twice.contains("already belongs to persistentvolume red"), "{twice}");
    ok(&cluster, "delete pv red --wait");
    assert_eq!(ceph.subvolumes("red"), ["archive"], "no claim has released it");

    apply(&cluster, &imported("red", "archive", "red"));
    for group in ["red", "blue"] {
        apply(&cluster, &idle_set(group, group));
    }
    cluster.wait_ready(&["red-0", "blue-0"]);
    shell_ok(&cluster, "red-0", "touch /data/red");
    assert_eq!(shell_ok(&cluster, "blue-0", "touch /data/blue; ls /data"), "blue\n");
    ok(&cluster, "delete sts blue");
    ok(&cluster, "delete pvc data-blue-0");
    cluster.wait("the volume is gone", || cluster.get("pv", "blue").is_none());
    assert_eq!(ceph.subvolumes("blue"), [""; 0]);
    assert_eq!(shell_ok(&cluster, "red-0", "ls /data"), "red\n");

    apply(&cluster, &idle_set("new", "blue"));
    cluster.wait_ready(&["new-0"]);
    let group: Value = serde_json::from_str(&ceph.ok("fs subvolumegroup info fs blue")).expect("it is JSON");
    assert_eq!([&group["uid"], &group["gid"], &group["mode"]], [1500, 1600, 0o40750]);
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn the_writer_of_a_retained_volume_is_fenced_before_its_subvolume_gets_another_volume() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&[&SHORT_LEASE[..], &["--nodes=2"]].concat());
    let writer = "[sh, -c, 'while :; do echo line >> /data/old; sleep 0.1; done']";
    apply(&cluster, &idle_set("old", "csi-fs-sc").replace("[sleep, '100000']", writer));
    cluster.wait_ready(&["old-0"]);
    let volume = volume_name(&cluster, "data-old-0");
    let process = cluster.process_of("old-0");
    ok(&cluster, &format!(r#"patch pv {volume} -p {{"spec":{{"persistentVolumeReclaimPolicy":"Retain"}}}}"#));
    ok(&cluster, "fault partition node of pod/old-0");
    ok(&cluster, "wait pod/old-0 --for=condition=Held --timeout=60s");
    ok(&cluster, "scale sts old --replicas=0");
    ok(&cluster, "delete pod old-0 --force");
    ok(&cluster, "delete pvc data-old-0 --wait");
    assert!(procs::is_running(process));
    ok(&cluster, &format!("delete pv {volume}"));
    cluster.wait("the volume is gone", || cluster.get("pv", &volume).is_none());
    assert_eq!(ceph.ok("osd blocklist ls").lines().count(), 1);
    cluster.wait("the old writer has lost its mount", || !procs::is_running(process));

    apply(&cluster, &format!("{}---\n{}", imported("again", &volume, "csi-fs-sc"), idle_set("new", "csi-fs-sc")));
    cluster.wait_ready(&["new-0"]);
    assert_eq!(shell_ok(&cluster, "new-0", "head -n 1 /data/old"), "line\n");
}
