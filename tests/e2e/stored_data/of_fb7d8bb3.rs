//! The samples of commit fb7d8bb3 still work: its objects, a `fuse` volume, and the files and outputs of `check`.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::{
    assert_verdict, differences_of, has_every_file, has_every_kubernetes_object, has_every_object, recorded, release,
    restore, run_alone, unpack, unpacked, unpacked_with,
};
use crate::harness::Cluster;
use crate::needs;
use crate::other_kinds::{ok, run};

pub(super) const LOSS: &str = "acknowledged writes are lost";

/// The flags that `make-checks.sh` gives to each check.
const CHECK: &str = "check --pull=false --nodes=1 --recipe=recipe.yaml --accept-file=accepted.txt";

fn fixture() -> PathBuf {
    release("fb7d8bb3")
}

#[track_caller]
pub(super) fn read(directory: &Path, name: &str) -> String {
    fs::read_to_string(directory.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// A place without a cluster, with the files that the script has checked.
fn place_with_inputs() -> Cluster {
    let place = Cluster::prepared(&[]);
    for name in ["store.yaml", "unsynced.yaml", "recipe.yaml", "accepted.txt", "saved.yaml"] {
        place.file(name, &read(&fixture(), name));
    }
    place
}

/// Also has the directory of a check, as `holdfast-runs/NAME`.
fn place_with_check(name: &str) -> Cluster {
    let place = place_with_inputs();
    unpack(&fixture().join(format!("{name}.tar.gz")), &place.working_dir().join("holdfast-runs").join(name), &[]);
    place
}

/// A JSON result without its measurements and its texts for people. Their fields and types remain.
pub(super) fn json_form(key: &str, value: &Value) -> Value {
    match (key, value) {
        (_, Value::Number(_)) => json!(0),
        ("headline" | "title" | "sentence" | "value" | "source" | "before" | "after", Value::String(_)) => json!(""),
        ("notes" | "causes", Value::Array(notes)) if notes.iter().all(Value::is_string) => json!([]),
        // More settings may be detected.
        ("found", Value::Array(all)) => {
            all.iter().map(|one| (one["subject"].as_str().expect("a subject"), json_form("", one))).collect()
        }
        (_, Value::Array(items)) => items.iter().map(|item| json_form("", item)).collect(),
        (_, Value::Object(fields)) => fields.iter().map(|(key, value)| (key.clone(), json_form(key, value))).collect(),
        _ => value.clone(),
    }
}

/// The five released columns of a row: each number is `N`, and a conclusion lacks its explanation.
fn row_form<'a>(cells: impl Iterator<Item = &'a str>) -> Vec<String> {
    let cell_form = |cell: &str| {
        let before_colon = cell.split(':').next().unwrap_or_default();
        let mut form: Vec<char> = before_colon.chars().map(|c| if c.is_ascii_digit() { 'N' } else { c }).collect();
        form.dedup_by(|one, other| *one == 'N' && *other == 'N');
        form.into_iter().collect()
    };
    cells.map(str::trim).filter(|cell| !cell.is_empty()).take(5).map(cell_form).collect()
}

fn terminal_form(text: &str) -> Vec<Vec<String>> {
    let table = text.lines().skip_while(|line| !line.starts_with("EVENT")).take_while(|line| !line.is_empty());
    table.map(|line| row_form(line.split("  "))).collect()
}

fn markdown_form(text: &str) -> Vec<Vec<String>> {
    text.lines().filter(|line| line.starts_with('|')).map(|line| row_form(line.split('|'))).collect()
}

/// The name and the attributes of each XML tag, without the values of times and messages.
fn tags(xml: &str) -> Vec<Vec<String>> {
    let tag_form = |text: &str| {
        let tag = text.split('>').next().unwrap_or_default();
        let (name, attributes) = tag.split_once(' ').unwrap_or((tag, ""));
        let parts: Vec<&str> = attributes.split('"').collect();
        let attributes = parts.as_chunks::<2>().0.iter().map(|pair| match pair[0].trim() {
            key @ ("time=" | "message=") => key.to_owned(),
            key => format!("{key}{}", pair[1]),
        });
        std::iter::once(name.to_owned()).chain(attributes).collect()
    };
    xml.split('<').skip(1).map(tag_form).collect()
}

/// Repeats a check of the script, and compares the four forms of its table. `directory` is the one that it had there.
fn assert_same_forms(name: &str, flags: &str, code: i32, directory: &str) {
    let place = place_with_inputs();
    let line = format!("{CHECK} store.yaml --storage-class=standard {flags} --junit=table.xml --markdown=table.md");
    let said = run_alone(&place, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(said.code, Some(code), "{said:#?}");
    let sample = |extension: &str| read(&fixture(), &format!("{name}.{extension}"));
    let kept = place.working_dir().join("holdfast-runs/store-check-1");

    let table = terminal_form(&sample("table"));
    assert_eq!(table.len(), 3, "a heading and two events");
    assert_eq!(terminal_form(&said.stdout), table);

    let table = markdown_form(&sample("md"));
    assert_eq!(table.len(), 4, "a heading, its rule and two events");
    assert_eq!(markdown_form(&read(place.working_dir(), "table.md")), table);
    assert_eq!(markdown_form(&read(&kept, "table.md")), table);

    let expected = json_form("", &recorded(&fixture(), &format!("{name}.json"))[0]);
    let result = recorded(&kept, "result.json").remove(0);
    assert_eq!(differences_of("result", &expected, &json_form("", &result)), [""; 0]);
    let rows = result["rows"].as_array().expect("it has rows");
    for file in rows.iter().flat_map(|row| [&row["report"], &row["scenario"]]).filter_map(Value::as_str) {
        assert!(kept.join(file).is_file(), "{file}");
    }

    let xml = read(place.working_dir(), "table.xml");
    let mut found = tags(&xml).into_iter();
    for tag in tags(&sample("xml").replace(directory, "store-check-1")) {
        assert!(found.any(|own| tag.iter().all(|part| own.contains(part))), "{tag:?} is missing in\n{xml}");
    }
}

#[test]
fn objects_of_kubectl_keep_their_form() {
    let (_lock, cluster) = unpacked(&fixture());
    cluster.up_again();
    has_every_kubernetes_object(&cluster, &recorded(&fixture(), "kubernetes.json"));
}

#[test]
fn the_service_of_the_api_gains_endpoints() {
    let (_lock, cluster) = unpacked(&fixture());
    cluster.up_again();
    let address = cluster.field("svc", "kubernetes", "/spec/clusterIP").expect("the release has made it");
    assert_eq!(cluster.field("endpoints", "kubernetes", "/subsets/0/addresses/0/ip"), Some(address));
}

#[test]
fn a_backup_is_restored() {
    let (_lock, cluster) = unpacked(&fixture());
    restore(&cluster, &fixture());
    has_every_object(&cluster, &fixture());
    has_every_file(&cluster, &fixture());
}

#[test]
#[ignore = "needs root and /dev/fuse"]
fn a_fuse_volume_has_its_files_and_loses_only_new_unsynced_data() {
    needs::root();
    needs::file("/dev/fuse");
    let (_lock, cluster) = unpacked_with(&fixture().join("fuse.tar.gz"), &[]);
    cluster.up_again();
    cluster.wait_ready(&["store-0"]);
    let shell = |line: &str| cluster.ok(&["exec", "store-0", "--", "sh", "-ec", &format!("cd /data; {line}")]);
    assert!(shell("stat -f -c %T .").starts_with("fuse"));
    assert_eq!(shell("cat synced link; echo lost >> synced"), "kept\nlater\n");

    let uid = cluster.uid("store-0");
    ok(&cluster, "fault power-loss n1");
    cluster.wait("the pod is back", || cluster.is_replaced("store-0", &uid));
    assert_eq!(shell("cat synced link"), "kept\nlater\n");

    // The cluster has kept its default class.
    ok(&cluster, "scale sts/store --replicas=2");
    assert_eq!(cluster.field("pvc", "data-store-1", "/spec/storageClassName"), Some("fuse".into()));
}

#[test]
fn a_check_with_accepted_failures_keeps_its_forms() {
    assert_same_forms("accepted", "--events=crash-primary,pause-primary --longest=2s", 0, "store-check-1");
}

#[test]
fn a_failed_check_keeps_its_forms() {
    assert_same_forms("failed", "--events=crash-all,delete-pod", 1, "store-check-2");
}

#[test]
fn the_kept_runs_of_checks_are_judged() {
    for (name, event, code) in
        [("accepted", "crash-primary", 1), ("accepted", "pause-primary", 0), ("power-loss", "power-loss", 1)]
    {
        let place = place_with_check(name);
        let directory = format!("holdfast-runs/{name}");
        let result = recorded(&place.working_dir().join(&directory), "result.json").remove(0);
        let rows = result["rows"].as_array().expect("it has rows");
        let row = rows.iter().find(|row| row["event"] == event).expect("the event was tried");
        let verdict = match code {
            0 => "✓ writes".to_owned(),
            _ => format!("is gone: {} {LOSS}", row["lostWrites"]),
        };
        assert_verdict(&run(&place, &format!("experiment judge --run {directory}/{event}")), code, &verdict);
        assert_eq!(ok(&place, &format!("--run {directory}/{event} get pods -o name")), "pod/store-0\n");
    }
}

#[test]
fn a_saved_scenario_repeats_its_loss() {
    assert_verdict(&run_alone(&place_with_inputs(), &["experiment", "run", "saved.yaml"]), 1, LOSS);
}

#[test]
#[ignore = "needs root and /dev/fuse"]
fn the_scenario_of_a_power_loss_repeats_its_loss() {
    needs::file("/dev/fuse");
    let place = place_with_check("power-loss");
    assert_verdict(&run_alone(&place, &["experiment", "run", "holdfast-runs/power-loss/power-loss.yaml"]), 1, LOSS);
}
