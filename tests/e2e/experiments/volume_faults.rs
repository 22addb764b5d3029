//! Full and failing volumes, and damaged files.

use std::path::Path;

use super::*;
use crate::harness::SMALL;
use crate::local::kill_launcher;
use crate::procs;
use crate::volumes::{assert_has_images, assert_nothing_left};

const GROW: &str = "head -c 100000 /dev/zero >> large";

/// A cluster with the pod `web-0`, whose volume is an image with a synced file `log`.
fn with_image() -> Cluster {
    let cluster = Cluster::up_with(&SMALL);
    assert_has_images(&cluster);
    apply_idle_web(&cluster, 1, "loop");
    ok_in_volume(&cluster, "web-0", "echo synced > log && sync log .");
    cluster
}

fn fails_with(cluster: &Cluster, line: &str, error: &str) -> bool {
    in_volume(cluster, "web-0", line).stderr.contains(error)
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_full_volume_can_be_read_and_takes_no_more_data_until_the_fault_ends() {
    let cluster = with_image();
    let is_full = || fails_with(&cluster, GROW, "No space left on device");
    let first = cluster.process_of("web-0");
    assert_eq!(ok(&cluster, "fault volume pod/web-0 full"), "the storage of pod/web-0 is full\n");
    assert!(is_full());
    assert_eq!(ok_in_volume(&cluster, "web-0", "cat log"), "synced\n");
    ok(&cluster, "fault heal pod/web-0");
    ok_in_volume(&cluster, "web-0", GROW);
    assert_eq!(cluster.process_of("web-0"), first);

    ok(&cluster, "fault volume pod/web-0 full --volume data");
    let uid = cluster.uid("web-0");
    ok(&cluster, "delete pod web-0");
    cluster.wait("the next pod is ready", || cluster.is_replaced("web-0", &uid));
    cluster.wait("its volume is full, too", is_full);
    assert_eq!(active_faults(&cluster), ["volume data of pod/web-0 is full"]);

    kill_launcher(&cluster);
    cluster.up_again();
    cluster.wait("the next launcher has ended the fault", || in_volume(&cluster, "web-0", GROW).code == Some(0));
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_failing_volume_returns_errors_and_comes_back_with_its_synced_data() {
    let cluster = with_image();
    let first = cluster.process_of("web-0");
    assert_eq!(ok(&cluster, "fault volume pod/web-0 fail"), "the storage of pod/web-0 is failing\n");
    for line in [GROW, "cat log"] {
        assert!(fails_with(&cluster, line, "Input/output error"), "{line}");
    }
    assert!(procs::is_running(first));

    ok(&cluster, "fault crash pod/web-0");
    cluster.wait("the next container has the error, too", || {
        !procs::is_running(first) && fails_with(&cluster, GROW, "Input/output error")
    });
    ok(&cluster, "fault clear");
    cluster.wait("the volume works", || in_volume(&cluster, "web-0", GROW).code == Some(0));
    assert_eq!(ok_in_volume(&cluster, "web-0", "cat log"), "synced\n");

    ok(&cluster, "fault volume pod/web-0 fail");
    ok(&cluster, "down");
    assert_nothing_left(Path::new(&cluster.data_dir()));
}

#[test]
fn a_directory_can_be_neither_full_nor_failing() {
    let cluster = Cluster::up_with(&SMALL);
    apply_idle_web(&cluster, 1, "standard");
    for state in ["full", "fail"] {
        let refusal = cluster.refused(&["fault", "volume", "pod/web-0", state]);
        assert!(refusal.contains("data of pod/web-0 cannot"), "{refusal}");
    }
    let refusal = cluster.refused(&["fault", "volume", "pod/web-0", "full", "--volume=wal"]);
    assert!(refusal.contains("no volume \"wal\"") && refusal.contains("has data"), "{refusal}");
    assert_eq!(active_faults(&cluster), [""; 0]);
}

#[test]
fn a_file_loses_a_bit_or_its_end_at_the_place_of_the_seed() {
    let cluster = Cluster::up_with(&SMALL);
    apply_idle_web(&cluster, 1, "standard");
    ok_in_volume(&cluster, "web-0", "mkdir wal && head -c 10000 /dev/zero > wal/1 && : > empty");
    let content = || std::fs::read(cluster.volume_of("data-web-0").unwrap().join("wal/1")).unwrap();
    let bits = || content().iter().map(|byte| byte.count_ones()).sum::<u32>();

    let said = ok(&cluster, "fault damage pod/web-0 . bit");
    assert!(said.contains("wal/1 of pod/web-0") && said.contains("flipped bit"), "{said}");
    assert_eq!(bits(), 1);
    let seed = said.split("(seed ").nth(1).and_then(|rest| rest.split(')').next()).unwrap();
    assert_eq!(ok(&cluster, &format!("fault damage pod/web-0 wal/1 bit --seed {seed}")), said);
    assert_eq!(bits(), 0, "the same bit was flipped back");

    let said = ok(&cluster, "fault damage pod/web-0 wal/1 end");
    let lost = 10_000 - content().len();
    assert!(lost > 0 && said.contains(&format!(" {lost} of 10000 bytes")), "{said}");

    for (path, reason) in [("empty", "the file is empty"), ("absent", "No such file")] {
        assert!(cluster.refused(&["fault", "damage", "pod/web-0", path, "bit"]).contains(reason), "{path}");
    }
    let said = cluster.run(&["fault", "damage", "pod/web-0", "/data/wal/1", "bit"]);
    assert!(said.code == Some(2) && said.stderr.contains("without the mount path"), "{said:#?}");
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_scenario_records_the_faults_of_a_pod_and_ends_them() {
    let cluster = with_image();
    let steps = [
        "fault damage pod/web-0 log end",
        "fault volume pod/web-0 full",
        "fault pause pod/web-0",
        "fault power-loss node of pod/web-0 --for 100ms",
    ];
    let steps: Vec<String> = steps.iter().map(|step| format!("- do: {step}\n")).collect();
    cluster.file("faults.yaml", &format!("servers: 1\nnodes: 1\nrest: 0s\nsteps:\n{}", steps.concat()));
    ok(&cluster, "experiment run faults.yaml");
    assert_eq!(active_faults(&cluster), [""; 0]);
    let report = read(&cluster, "holdfast-runs/faults-1/report.html");
    for text in ["is damaged by a lost end", "is full", "pod/web-0 is paused", "n1 is without power"] {
        assert!(report.contains(text), "{text}");
    }
    cluster.wait("the pod works", || in_volume(&cluster, "web-0", GROW).code == Some(0));
}
