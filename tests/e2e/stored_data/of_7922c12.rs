//! The samples of commit 7922c12 still work: its objects, a history of transactions, a saved finding, a shared archive and pulled images.

use std::fs;
use std::path::PathBuf;

use super::{
    assert_verdict, differences_of, has_every_file, has_every_kubernetes_object, has_every_object, image_names,
    recorded, release, restore, run_alone, unpack, unpacked, values,
};
use crate::harness::Cluster;
use crate::needs;
use crate::other_kinds::{ok, run, shows};

/// The verdict on each run of the finding.
const LOSS: &str = "acknowledged writes are lost";

fn fixture() -> PathBuf {
    release("7922c12")
}

/// A place without a cluster, with the content of an archive in this subdirectory.
fn place_with(archive: &str, directory: &str) -> Cluster {
    let place = Cluster::prepared(&[]);
    unpack(&fixture().join(archive), &place.working_dir().join(directory), &[]);
    place
}

/// The names of the image from `image pull` and of the one that a node has pulled, in the form `byTag` or `byDigest`.
fn pulled_names(form: &str) -> [String; 2] {
    let images = recorded(&fixture(), "images.json");
    [0, 1].map(|index| images[index][form].as_str().expect("the script has recorded it").to_owned())
}

#[test]
fn objects_of_kubectl_keep_their_form() {
    let (_lock, cluster) = unpacked(&fixture());
    cluster.up_again();
    has_every_kubernetes_object(&cluster, &recorded(&fixture(), "kubernetes.json"));

    // Another digest of a template would replace pods.
    let revisions = ok(&cluster, "get controllerrevisions -o name");
    let manifests = include_str!("../../levels/4/objects.yaml").split_inclusive("---\n");
    let sets: String = manifests.filter(|manifest| manifest.contains("kind: StatefulSet")).collect();
    assert!(cluster.apply(&cluster.file("sets.yaml", &sets)).contains("statefulset.apps/tuned"));
    assert_eq!(ok(&cluster, "get controllerrevisions -o name"), revisions);
}

#[test]
fn a_backup_is_restored() {
    let (_lock, cluster) = unpacked(&fixture());
    restore(&cluster, &fixture());
    has_every_object(&cluster, &fixture());
    has_every_kubernetes_object(&cluster, &recorded(&fixture(), "kubernetes.json"));
    has_every_file(&cluster, &fixture());
}

#[test]
fn a_kept_run_is_read() {
    let place = place_with("run.tar.gz", "run");
    for record in recorded(&fixture(), "run.json") {
        let line = record["line"].as_str().expect("a command line");
        assert_eq!(differences_of(line, &record["output"], &values(&ok(&place, line)).into()), [""; 0]);
    }
    shows(&place, "experiment judge --run run", "✓ lists: no anomaly that snapshot-isolation forbids");
}

#[test]
fn a_history_of_transactions_keeps_its_verdicts() {
    let place = place_with("run.tar.gz", "run");
    for (level, code, verdict) in [
        ("read-committed", 0, "483 acknowledged transactions"),
        ("snapshot-isolation", 0, "483 acknowledged transactions"),
        ("serializable", 1, "write skew"),
        ("strict-serializable", 1, "write skew"),
    ] {
        let line = format!("experiment judge --history run/data/history-lists.jsonl --model append --level {level}");
        assert_verdict(&run(&place, &line), code, verdict);
    }
}

#[test]
#[ignore = "needs user namespaces, postgresql and curl"]
fn the_scenario_passes_on_a_cluster() {
    needs::file("/usr/lib/postgresql");
    needs::program("curl");
    let scenario = fixture().join("scenario.yaml").display().to_string();
    assert_verdict(&run_alone(&Cluster::prepared(&[]), &["experiment", "run", &scenario]), 0, "✓ lists");
}

#[test]
fn a_saved_finding_fails_until_its_bug_is_fixed() {
    let place = Cluster::prepared(&[]);
    let finding = fixture().join("found.yaml").display().to_string();
    assert_verdict(&run_alone(&place, &["experiment", "run", &finding]), 1, LOSS);
    assert_verdict(&run_alone(&place, &["experiment", "run", &finding, "--with=open=touch"]), 0, "✓ values");
}

#[test]
fn the_run_of_a_finding_is_shared_without_its_secret() {
    let place = place_with("found.tar.gz", "found");
    assert_verdict(&run(&place, "experiment judge --run found"), 1, &format!("is gone: 9 {LOSS}"));
    ok(&place, "experiment share found -o shared.tar.gz");
    let shared = place.working_dir().join("shared");
    unpack(&shared.with_extension("tar.gz"), &shared, &[]);
    for file in ["found.yaml", "login.yaml"] {
        let text = fs::read_to_string(shared.join(file)).expect("the archive has the files of the scenario");
        assert!(text.contains("PASSWORD") && !text.contains("opensesame"), "{text}");
    }
}

#[test]
fn a_shared_archive_repeats_its_finding() {
    let place = place_with("shared.tar.gz", ".");
    let judged = run(&place, "experiment judge --history data/history-values.jsonl --model set");
    assert_verdict(&judged, 1, &format!("9 of 12 {LOSS}"));

    let readme = fs::read_to_string(place.working_dir().join("README.txt")).expect("the archive has it");
    let line = readme.lines().find_map(|line| line.strip_prefix("    holdfast ")).expect("it has a command");
    assert_verdict(&run_alone(&place, &line.split(' ').collect::<Vec<_>>()), 1, LOSS);

    let archive = fixture().join("shared.tar.gz").display().to_string();
    let said = run_alone(&place, &["experiment", "run", &archive]);
    assert!(said.stderr.contains("found.yaml: it cannot run confined"), "{said:#?}");
}

#[test]
fn pulled_images_are_listed() {
    let place = place_with("images.tar.gz", "images");
    let [by_user, by_node] = pulled_names("byTag");
    assert_eq!(image_names(&place), [by_user]);
    shows(&place, "image ls --pulled", &by_node);
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "needs root, and sandboxes with overlays"]
fn pulled_images_run_without_their_registry() {
    let cluster = Cluster::prepared(&["--servers=1", "--nodes=1", "--pull"]);
    unpack(&fixture().join("images.tar.gz"), &cluster.working_dir().join("images"), &[]);
    cluster.up_again();
    for form in ["byTag", "byDigest"] {
        for (tag, image) in (1..).zip(pulled_names(form)) {
            let pod = format!("{}-{tag}", form.to_lowercase());
            let spec =
                format!("restartPolicy: Never, containers: [{{name: main, image: '{image}', imagePullPolicy: Never}}]");
            let manifest = format!("{{apiVersion: v1, kind: Pod, metadata: {{name: {pod}}}, spec: {{{spec}}}}}");
            cluster.apply(&cluster.file("pod.yaml", &manifest));
            cluster.wait(&format!("{image} prints its file and its environment"), || {
                let output = cluster.run(&["logs", &pod]).stdout;
                output.starts_with(&format!("tag: {tag}\n")) && output.contains("GREETING=hello")
            });
        }
    }
}
