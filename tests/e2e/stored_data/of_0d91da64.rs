//! The samples of commit 0d91da64 still work: a cluster of event level 5, the files of `check`, and a crash state.

use std::path::PathBuf;

use super::of_fb7d8bb3::{LOSS, json_form, read};
use super::{
    assert_verdict, differences_of, has_every_file, has_every_object, recorded, release, restore, run_alone, unpack,
    unpacked,
};
use crate::harness::Cluster;
use crate::needs;
use crate::other_kinds::{run, shows};

/// The directory that `make-checks.sh` has packed as `failed.tar.gz`.
const EARLIER: &str = "holdfast-runs/store-check-1";

fn fixture() -> PathBuf {
    release("0d91da64")
}

/// A place without a cluster, with the files that the script has checked, and the directory of its first check.
fn place_with_check() -> Cluster {
    let place = Cluster::prepared(&[]);
    place.file("store.yaml", &read(&release("fb7d8bb3"), "store.yaml"));
    place.file("recipe.yaml", &read(&fixture(), "recipe.yaml"));
    unpack(&fixture().join("failed.tar.gz"), &place.working_dir().join(EARLIER), &[]);
    place
}

#[test]
fn a_cluster_keeps_its_notices_and_its_profile() {
    let (_lock, cluster) = unpacked(&fixture());
    cluster.up_again();
    // Only the messages of notices show their fields.
    let events = cluster.ok(&["events"]);
    for field in ["/data/covered", "private", "SIGTERM", "container slow"] {
        assert!(events.lines().any(|line| line.contains("PodNoticed") && line.contains(field)), "{field}: {events}");
    }

    let objects = read(&fixture(), "objects.yaml");
    cluster.file("larger.yaml", &objects.replace("16Mi", "32Mi"));
    let refusal = cluster.refused(&["apply", "-f", "larger.yaml"]);
    assert!(refusal.contains("volumeClaimTemplates"), "{refusal}");
    shows(&cluster, "get node n3 -o yaml", "holdfast.dev/clients");
}

#[test]
fn a_backup_is_restored() {
    let (_lock, cluster) = unpacked(&fixture());
    restore(&cluster, &fixture());
    has_every_object(&cluster, &fixture());
    has_every_file(&cluster, &fixture());
}

#[test]
fn a_check_is_compared_with_a_released_one_and_keeps_its_forms() {
    let place = place_with_check();
    let line = format!(
        "check store.yaml --pull=false --nodes=1 --recipe=recipe.yaml --storage-class=standard --events=crash-primary \
         --times=1 --compare={EARLIER}"
    );
    assert_verdict(&run_alone(&place, &line.split(' ').collect::<Vec<_>>()), 1, LOSS);

    let kept = place.working_dir().join("holdfast-runs/store-check-2");
    let [expected, found] = [recorded(&fixture(), "compared.json"), recorded(&kept, "result.json")];
    assert_eq!(differences_of("result", &json_form("", &expected[0]), &json_form("", &found[0])), [""; 0]);

    let earlier = read(&place.working_dir().join(EARLIER), "table.md");
    let columns = earlier.lines().find(|line| line.starts_with('|')).expect("it has a table");
    let table = read(&kept, "table.md");
    assert!(table.contains(columns), "{table}");
}

#[test]
fn the_kept_run_of_a_check_is_judged_and_its_scenario_repeats_the_loss() {
    let place = place_with_check();
    assert_verdict(&run(&place, &format!("experiment judge --run {EARLIER}/crash-primary")), 1, LOSS);
    assert_verdict(&run_alone(&place, &["experiment", "run", &format!("{EARLIER}/crash-primary.yaml")]), 1, LOSS);
}

#[test]
#[ignore = "needs root and /dev/fuse"]
fn a_saved_crash_state_repeats_its_loss() {
    needs::root();
    needs::file("/dev/fuse");
    let place = Cluster::prepared(&[]);
    place.file("unsynced.yaml", &read(&fixture(), "unsynced.yaml"));
    unpack(&fixture().join("state.tar.gz"), &place.working_dir().join("state"), &[]);
    let said = run_alone(&place, &["experiment", "search", "unsynced.yaml", "--state=state"]);
    assert_verdict(&said, 1, "has lost 21 of 21 acknowledged writes");
}
