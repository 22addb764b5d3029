//! A copy of a data directory that takes the place of its original.

use super::*;

/// The directories of its servers, also of former ones.
fn servers_of(cluster: &Cluster) -> Vec<PathBuf> {
    let entries = fs::read_dir(cluster.data_dir()).expect("it exists").map(|entry| entry.expect("it is read").path());
    entries.filter(|path| path.join("journal").is_dir()).collect()
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_purge_deletes_nothing_by_the_state_of_a_former_server() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    cluster.wait_ready(&["web-0"]);
    let web = volume_name(&cluster, "data-web-0");
    ok(&cluster, "down");
    let copy = copy_of(&cluster);
    fs::remove_dir_all(cluster.data_dir()).unwrap();
    let former = servers_of(&copy);
    ok(&copy, "up --detach --moved");
    ok(&copy, &format!(r#"patch pv {web} -p {{"spec":{{"persistentVolumeReclaimPolicy":"Retain"}}}}"#));
    ok(&copy, "down");
    servers_of(&copy).iter().filter(|dir| !former.contains(dir)).for_each(|dir| fs::remove_dir_all(dir).unwrap());
    let purged = copy.run(&["down", "--purge"]);
    assert!(purged.code == Some(0) && purged.stderr.contains("all subvolumes stay in Ceph"), "{purged:#?}");
    assert_eq!(ceph.subvolumes(""), [web]);
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn a_purge_says_which_subvolumes_were_in_ceph() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    let sets = ["deleted", "kept", "gone", "kept-gone", "free"];
    sets.iter().for_each(|set| apply(&cluster, &idle_set(set, "csi-fs-sc")));
    cluster.wait_ready(&["deleted-0", "kept-0", "gone-0", "kept-gone-0", "free-0"]);
    let [deleted, kept, gone, kept_gone, free] = sets.map(|set| volume_name(&cluster, &format!("data-{set}-0")));
    for volume in [&kept, &kept_gone, &free] {
        ok(&cluster, &format!(r#"patch pv {volume} -p {{"spec":{{"persistentVolumeReclaimPolicy":"Retain"}}}}"#));
    }
    ok(&cluster, "delete sts free");
    ok(&cluster, "delete pvc data-free-0 --wait");
    ok(
        &cluster,
        &format!(r#"patch pv {free} -p {{"spec":{{"persistentVolumeReclaimPolicy":"Delete","claimRef":null}}}}"#),
    );
    ok(&cluster, "down");
    for volume in [&gone, &kept_gone] {
        ceph.ok(&format!("fs subvolume rm fs {volume}"));
    }
    let purged = cluster.run(&["down", "--purge"]);
    let table = [
        (&deleted, "is deleted"),
        (&kept, "stays in Ceph: "),
        (&free, "stays in Ceph: no claim has it"),
        (&gone, "is not in the file system fs"),
        (&kept_gone, "is not in the file system fs"),
    ];
    for (volume, words) in table {
        assert!(purged.stderr.contains(&format!("subvolume {volume} {words}")), "{purged:#?}");
    }
    let mut left = [kept, free];
    left.sort();
    assert_eq!(ceph.subvolumes(""), left);
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn an_older_copy_takes_its_volumes_over_and_no_later_one() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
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
    let aside = cluster.working_dir().join("aside");
    fs::rename(cluster.data_dir(), &aside).unwrap();

    // After a start that has failed, it still counts as a copy.
    let failed = copy.run(&["up", "--detach", "--moved", "--images", "missing.yaml"]);
    assert_eq!(failed.code, Some(1), "{failed:#?}");
    assert!(copy.try_up().stderr.contains("would take the volumes on Ceph"));

    let before = servers_of(&copy).len();
    ok(&copy, "up --detach --moved");
    assert_eq!(servers_of(&copy).len(), before + 1, "it is taken over once");
    for verb in ["down", "down --purge", "up --detach", "up --detach --new-cluster", "recover --yes"] {
        let flag = if verb.starts_with("recover") { "--cluster" } else { "--data-dir" };
        let said = copy.run(&verb.split(' ').chain([flag, aside.to_str().unwrap()]).collect::<Vec<_>>());
        assert!(said.code == Some(1) && said.stderr.contains("runs in the place of"), "{verb}: {said:#?}");
    }
    copy.wait("the pod is back", || copy.is_replaced("web-0", &uid));
    assert_eq!(shell_ok(&copy, "web-0", "cat /data/file"), "kept\n");
    apply(&copy, &idle_set("late", "csi-fs-sc"));
    copy.wait_ready(&["late-0"]);
    let number = |name: &str| name.split('-').nth(2).unwrap().parse::<u64>().unwrap();
    assert!(number(&volume_name(&copy, "data-late-0")) > number(&late) + 1_000_000);
    let purged = copy.run(&["down", "--purge"]);
    assert!(purged.stderr.contains(&format!("subvolume {web} is deleted")), "{purged:#?}");
    assert_eq!(ceph.subvolumes(""), [late]);
}

#[test]
#[ignore = "needs root, FUSE and Ceph"]
fn the_purge_of_an_original_spares_the_subvolumes_of_its_moved_copy() {
    let ceph = Ceph::start();
    let cluster = ceph.cluster(&["--nodes=1"]);
    apply(&cluster, &idle_set("web", "csi-fs-sc"));
    // Only the copy will mount the volume of this claim.
    apply(
        &cluster,
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-unused-0},
         spec: {storageClassName: csi-fs-sc, accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}}",
    );
    cluster.wait_ready(&["web-0"]);
    let mut taken = ["data-web-0", "data-unused-0"].map(|claim| volume_name(&cluster, claim));
    taken.sort();
    ok(&cluster, "down");
    let copy = copy_of(&cluster);
    cluster.up_again();
    apply(&cluster, &idle_set("late", "csi-fs-sc"));
    cluster.wait_ready(&["late-0"]);
    ok(&cluster, "down");
    let aside = cluster.working_dir().join("aside");
    fs::rename(cluster.data_dir(), &aside).unwrap();

    ok(&copy, "up --detach --moved");
    apply(&copy, &idle_set("unused", "csi-fs-sc"));
    copy.wait_ready(&["unused-0"]);
    ok(&copy, "down");
    let purge = ["down", "--purge", "--data-dir", aside.to_str().unwrap()];

    // A manager that restarts says nothing about a subvolume, and may be back in time for its deletion.
    let before = ceph.subvolumes("");
    let script = "mkdir wrapper && cat >wrapper/ceph <<END && chmod +x wrapper/ceph
#!/bin/sh
case \"\\$*\" in *'subvolume info'* | *'metadata ls'*) echo 'Error EAGAIN: try again' >&2; exit 11 ;; esac
exec $(command -v ceph) \"\\$@\"
END";
    assert!(
        Command::new("sh").args(["-c", script]).current_dir(copy.working_dir()).status_in_time().unwrap().success()
    );
    let path = format!("{}/wrapper:{}", copy.working_dir().display(), std::env::var("PATH").unwrap());
    let refused = Said::from(copy.command(&purge).env("PATH", path).output_in_time().unwrap());
    assert!(refused.code == Some(1) && refused.stderr.contains("reading the owner"), "{refused:#?}");
    assert_eq!(ceph.subvolumes(""), before);

    let purged = copy.run(&purge);
    assert!(purged.code == Some(0) && purged.stderr.matches("has taken it over").count() == 2, "{purged:#?}");
    assert_eq!(ceph.subvolumes(""), taken);
    ok(&copy, "down --purge");
    assert_eq!(ceph.subvolumes(""), [""; 0]);
}
