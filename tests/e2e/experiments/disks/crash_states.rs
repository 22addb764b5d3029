//! The search of crash states, with the stores of `stores.py`.

use super::*;

const SEARCH: &str = "experiment search stores.yaml --crash-states --record-for 1s --seed 1";

pub(super) fn with_stores(test: impl FnOnce(&Cluster)) {
    needs::file("/dev/fuse");
    with_machine(&[], |place| {
        let script = serde_json::json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "script"},
            "data": {"stores.py": include_str!("stores.py")}});
        place.file("script.json", &script.to_string());
        place.file("stores.yaml", include_str!("stores.yaml"));
        test(&place);
    });
}

#[track_caller]
pub(super) fn search(place: &Cluster, flags: &str, code: i32, texts: &[&str]) -> Said {
    let said = alone(place, &format!("{SEARCH} {flags}"));
    let output = format!("{}{}", said.stdout, said.stderr);
    assert!(said.code == Some(code) && texts.iter().all(|text| output.contains(text)), "{texts:?}: {output}");
    said
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_torn_tail_is_found_and_its_saved_state_shows_the_fix() {
    with_stores(|place| {
        let texts = ["crash-states:no-recovery", "the log is corrupt", "no sync would prevent", "ext4 can leave"];
        let said = search(place, "--with size=30 --junit results.xml", 1, &texts);
        let again =
            said.stdout.lines().filter_map(|line| line.trim().strip_prefix("again: holdfast ")).next_back().unwrap();
        let log = read(place, &format!("{}/files/log", again.rsplit(' ').next().unwrap()));
        assert!(log.starts_with(|first: char| first.is_ascii_hexdigit()), "{log:?}");
        let repeated = alone(place, again);
        assert!(repeated.code == Some(1) && repeated.stdout.contains("does not recover"), "{repeated:#?}");
        let mended = alone(place, &format!("{again} --with version=right"));
        assert!(mended.code == Some(0) && mended.stdout.contains("db-0 has recovered"), "{mended:#?}");
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_finding_names_the_missing_sync_of_a_directory() {
    with_stores(|place| {
        let texts =
            ["has lost 1 of", "undone: rename new to all", "missing sync: of the directory ., before the write"];
        search(place, "--with mistake=unsynced-directory", 1, &texts);
        search(place, "--with mistake=unsynced-directory --with version=right --for 10s", 0, &["nothing found"]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn a_file_that_replaces_another_without_a_sync_is_a_finding() {
    with_stores(|place| {
        let texts = ["ext4 can leave", "missing sync: of all", "before `rename new to all`"];
        search(place, "--with mistake=unsynced-rename --with size=0", 1, &texts);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn data_beside_the_claim_does_not_pass() {
    with_stores(|place| {
        let scenario = include_str!("stores.yaml")
            .replace("{name: data, mountPath: /data}", "{name: data, mountPath: /other}, {name: tmp, mountPath: /data}")
            .replace("volumes: [", "volumes: [{name: tmp, emptyDir: {}}, ");
        place.file("stores.yaml", &scenario);
        search(place, "--with version=right", 3, &["the data lies elsewhere"]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn an_init_container_meets_each_state() {
    with_stores(|place| {
        let init = "initContainers: [{name: tidy, image: busybox, command: [rm, -f, /data/log], volumeMounts: [{name: data, mountPath: /data}]}]";
        let scenario = include_str!("stores.yaml").replace("containers:", &format!("{init}\n        containers:"));
        place.file("stores.yaml", &scenario);
        search(place, "--with version=right", 1, &["has init containers", "crash-states:lost-writes"]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse, uidmap and python3"]
fn several_servers_have_no_crash_states() {
    with_stores(|place| {
        place.file(
            "stores.yaml",
            &include_str!("stores.yaml").replace("serviceName: db", "serviceName: db\n    replicas: 2"),
        );
        search(place, "", 2, &["exactly one pod", "db-0, db-1"]);
    });
}

#[test]
#[ignore = "needs root, /dev/fuse and uidmap"]
fn a_check_has_a_row_for_crash_states() {
    needs::file("/dev/fuse");
    with_machine(&[], |place| {
        place.file("files.yaml", &check::FILES.replace("> word;", "> word; sync;"));
        place.file("recipe.yaml", check::RECIPE);
        let line = "check files.yaml --pull=false --nodes 1 --recipe recipe.yaml --events crash-states -o json";
        let said = alone(&place, line);
        let table = serde_json::from_str(&said.stdout).unwrap();
        assert_eq!(check::rows(&table), ["crash-states wrong [lost-writes]"], "{said:#?}");
        assert!(said.code == Some(1) && said.stdout.contains("missing sync: of values"), "{said:#?}");
    });
}
