//! Data that a released program has stored opens in this one, whole. `tests/released` has it, with the scripts that made it.

mod level_four;
mod level_three;
mod level_two;
mod of_02f4c64;
mod of_0d91da64;
mod of_7922c12;
mod of_fb7d8bb3;
mod templates;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use client::dynamic::{self, ApiResource, DynamicObject};
use client::{Client, ClusterAddress};
use serde_json::{Value, json};
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, PATIENCE, SERVERS, Said, eventually};

/// Every kind that outlives a start of the cluster. Of the pods, only bare ones without a node do.
const KINDS: &str = "sts,pods,pvc,pv,sc,svc,pdb,cm,secret,controllerrevisions,nodes";

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released");

/// The folders of all releases.
fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(RELEASED).expect("the folder is there").flatten().map(|entry| entry.path());
    entries.filter(|path| path.is_dir()).collect()
}

/// The folder of one release.
fn release(name: &str) -> PathBuf {
    Path::new(RELEASED).join(name)
}

/// Every field of `expected` that `found` lacks, or has with another value. More fields are no difference.
fn differences_of(place: &str, expected: &Value, found: &Value) -> Vec<String> {
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            let inside =
                |(key, value)| differences_of(&format!("{place}.{key}"), value, found.get(key).unwrap_or(&Value::Null));
            expected.iter().flat_map(inside).collect()
        }
        // The releases list the exits of a hold in another order.
        (Value::Array(expected), Value::Array(found)) if place.ends_with("hold.exits") => {
            let of_type =
                |exit: &Value| found.iter().find(|other| other["type"] == exit["type"]).unwrap_or(&Value::Null);
            expected.iter().flat_map(|exit| differences_of(&format!("{place}[]"), exit, of_type(exit))).collect()
        }
        (Value::Array(expected), Value::Array(found)) if expected.len() == found.len() => {
            let pairs = expected.iter().zip(found).enumerate();
            pairs.flat_map(|(index, (one, other))| differences_of(&format!("{place}[{index}]"), one, other)).collect()
        }
        _ if expected == found => Vec::new(),
        _ => vec![format!("{place} was {expected}, and is {found}")],
    }
}

/// What tells an object from all others: its kind, its namespace and its name.
fn identity(object: &Value) -> String {
    let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
    ["/kind", "/metadata/namespace", "/metadata/name"].map(text).join("/")
}

/// The differences of all expected objects.
fn lost(expected: &[Value], found: &[Value]) -> Vec<String> {
    let lost = |expected: &Value| {
        let name = identity(expected);
        match found.iter().find(|found| identity(found) == name) {
            Some(found) => differences_of(&name, expected, found),
            None => vec![format!("{name} is missing")],
        }
    };
    expected.iter().flat_map(lost).collect()
}

/// Unpacks an archive of a release into a directory, with more options of tar.
#[track_caller]
fn unpack(archive: &Path, directory: &Path, options: &[&str]) {
    fs::create_dir_all(directory).expect("a directory can be made");
    let mut tar = Command::new("tar");
    // The archive has one directory, which got its name from the script that made it.
    tar.args(options).args(["--no-same-owner", "--strip-components=1", "-xzf"]).arg(archive).arg("-C").arg(directory);
    assert!(tar.status_in_time().expect("there is tar").success());
}

/// A stopped cluster with the data of a release, and a lock to hold while it runs: all copies have the same cluster id.
#[track_caller]
fn unpacked(release: &Path) -> (File, Cluster) {
    unpacked_with(&release.join("data.tar.gz"), &["--runtime=process"])
}

/// As [`unpacked`], for any archive of a data directory and with these flags of `up`.
#[track_caller]
fn unpacked_with(archive: &Path, flags: &[&str]) -> (File, Cluster) {
    let lock = File::open(archive).expect("the release has a data directory");
    lock.lock().expect("a file can be locked");
    let cluster = Cluster::prepared(flags);
    unpack(archive, Path::new(&cluster.data_dir()), &[]);

    // The cluster of another test may have the recorded ports.
    let mut description = cluster.description();
    for address in description["servers"].as_object_mut().expect("a cluster has servers").values_mut() {
        *address = "127.0.0.1:0".into();
    }
    for node in description["nodes"].as_object_mut().expect("a cluster has nodes").values_mut() {
        if let Some(address) = node.get_mut("metrics") {
            *address = "127.0.0.1:0".into();
        }
    }
    fs::write(cluster.path("cluster.json"), description.to_string()).expect("the description can be written");

    // The data was made by root. A node refuses to go on with less than it has had there.
    for node in description["nodes"].as_object().expect("a cluster has nodes").keys() {
        let path = cluster.path(&format!("{node}/abilities.json"));
        if path.exists() {
            let mut abilities = recorded(&cluster.path(node), "abilities.json").remove(0);
            abilities["features"] = Value::Array(Vec::new());
            fs::write(path, abilities.to_string()).expect("the abilities can be written");
        }
    }
    (lock, cluster)
}

/// Runs a command that starts a cluster of its own.
fn run_alone(place: &Cluster, arguments: &[&str]) -> Said {
    let mut command = place.command(arguments);
    command.env_remove("HOLDFAST_CLUSTER").output_in_time().expect("the binary starts").into()
}

#[track_caller]
fn assert_verdict(said: &Said, code: i32, verdict: &str) {
    assert!(said.code == Some(code) && said.stdout.contains(verdict), "{said:#?}");
}

/// The JSON values of a text, one after another.
#[track_caller]
fn values(text: &str) -> Vec<Value> {
    serde_json::Deserializer::from_str(text).into_iter().map(|value| value.expect("JSON")).collect()
}

/// The JSON values of a file that the script of a release wrote.
#[track_caller]
fn recorded(release: &Path, name: &str) -> Vec<Value> {
    values(&fs::read_to_string(release.join(name)).expect("the responses are beside the data"))
}

/// The file that the script wrote into a volume: it holds the name of the claim.
fn note(cluster: &Cluster, volume: &str) -> Option<String> {
    let root = cluster.path("storage").join(volume);
    let text = [root.join("data"), root].iter().find_map(|place| fs::read_to_string(place.join("note")).ok())?;
    Some(text.trim_end().to_owned())
}

/// Waits for every object. Pods are made anew, and their sets need a moment until they say the same of them as before.
#[track_caller]
fn has_every_object(cluster: &Cluster, release: &Path) {
    let expected = recorded(release, "objects.json");
    let expected = expected[0].as_array().expect("a list of objects");
    let mut differences = Vec::new();
    let is_whole = eventually(PATIENCE, || {
        let found = values(&cluster.ok(&["get", KINDS, "-A", "-o", "json"]));
        differences = lost(expected, found[0]["items"].as_array().expect("a list has items"));
        differences.is_empty()
    });
    assert!(is_whole, "{}: {differences:#?}", release.display());
}

/// The present form of these objects in the Kubernetes API, with their managed fields.
async fn read(cluster: &Cluster, objects: &[Value]) -> Vec<Value> {
    let client = Client::new(&ClusterAddress::parse(Some(&cluster.data_dir())));
    let mut found = Vec::new();
    for object in objects.iter().cloned().map(DynamicObject::from) {
        let kind = ApiResource::find(&client, object.kind()).await.expect("the kind is served");
        let present = dynamic::find(&client, &kind, object.namespace(), object.name()).await;
        found.extend(present.expect("the servers answer").map(DynamicObject::into_json));
    }
    found
}

/// Waits for these objects in the Kubernetes API: pods are made anew, so the statuses need a moment.
#[track_caller]
fn has_every_kubernetes_object(cluster: &Cluster, expected: &[Value]) {
    /// Event level 4 adds this condition to those that earlier levels have recorded.
    const SINCE_LEVEL_FOUR: &str = "NamespaceFinalizersRemaining";
    let has_level_four = expected.iter().any(|object| object["status"].to_string().contains(SINCE_LEVEL_FOUR));
    let runtime = tokio::runtime::Runtime::new().expect("there are threads");
    let mut differences = Vec::new();
    let is_whole = eventually(PATIENCE, || {
        let mut found = runtime.block_on(read(cluster, expected));
        for conditions in found.iter_mut().filter_map(|one| one.pointer_mut("/status/conditions")?.as_array_mut()) {
            conditions.retain(|condition| has_level_four || condition["type"] != SINCE_LEVEL_FOUR);
        }
        differences = lost(expected, &found);
        differences.is_empty()
    });
    assert!(is_whole, "{differences:#?}");
}

/// Checks every event that is still in a log. The first ones are in the snapshots.
#[track_caller]
fn has_every_event(cluster: &Cluster, release: &Path) {
    let mut events = recorded(release, "events.json");
    // This detail is a sentence, and the releases have no plural in it.
    for why in events.iter_mut().filter_map(|event| event.pointer_mut("/details/why")) {
        *why = why
            .as_str()
            .unwrap_or_default()
            .replace("2 node does", "2 nodes do")
            .replace("3 node does", "3 nodes do")
            .into();
    }
    let found = values(&cluster.ok(&["events", "-A", "-o", "json"]));
    let first = events.iter().position(|event| event["revision"] == found[0]["revision"]);
    let expected = &events[first.expect("the log holds events of the released program")..];
    for (index, expected) in expected.iter().enumerate() {
        let found = found.get(index).unwrap_or(&Value::Null);
        assert_eq!(differences_of("event", expected, found), [""; 0], "{}", release.display());
    }
}

/// Replaces the data of all servers by the backup of a release, and starts the cluster.
#[track_caller]
fn restore(cluster: &Cluster, release: &Path) {
    for server in SERVERS {
        fs::remove_dir_all(cluster.path(server)).expect("the directory of a server can be removed");
    }
    let backup = release.join("cluster.backup").display().to_string();
    cluster.ok(&["backup", "restore", &backup, "--data-dir", &cluster.data_dir()]);
    cluster.up_again();
}

/// Checks every file, also of a volume whose claim is gone, and of one whose pod was scaled away.
#[track_caller]
fn has_every_file(cluster: &Cluster, release: &Path) {
    let volumes = cluster.list("pv");
    let claims = volumes.iter().filter_map(|volume| {
        Some((volume["metadata"]["name"].as_str()?, volume.pointer("/spec/claimRef/name")?.as_str()?))
    });
    for (volume, claim) in claims {
        assert_eq!(note(cluster, volume).as_deref(), Some(claim), "{}: volume {volume}", release.display());
    }
    cluster.ok(&["scale", "sts/web", "--replicas=3"]);
    cluster.wait_ready(&["web-2"]);
    assert_eq!(cluster.ok(&["exec", "web-2", "--", "sh", "-c", "cat $HOLDFAST_MOUNT_DATA/note"]), "data-web-2\n");
}

/// Checks that each token of 74d3860 allows as much as it did there. They are sent over TLS, so the authority is checked, too.
#[track_caller]
fn has_every_token(cluster: &Cluster) {
    let recorded = &recorded(&release("74d3860"), "tokens.json")[0];
    let description = cluster.description();
    let servers = description["servers"].as_object().expect("a cluster has servers");
    let servers = servers.values().filter_map(Value::as_str).collect::<Vec<_>>().join(",");
    let run = |name: &str, arguments: &[&str]| {
        let token = recorded["tokens"][name].as_str().expect("the script has recorded it");
        let mut command = cluster.command(arguments);
        command.env("HOLDFAST_CLUSTER", &servers).env("HOLDFAST_TOKEN", token);
        Said::from(command.output_in_time().expect("the binary starts"))
    };
    for (name, kind) in [("anna", "secrets"), ("grafana", "sts")] {
        let said = run(name, &["get", kind]);
        assert_eq!(said.code, Some(0), "{name}: {said:#?}");
    }
    for (name, kind, why) in [
        ("grafana", "secrets", "needs the role admin"),
        ("revoked", "sts", "was revoked"),
        ("expired", "sts", "expired"),
        ("former", "sts", "is not of the cluster that this token is for"),
    ] {
        let said = run(name, &["get", kind]);
        assert!(said.code != Some(0) && said.stderr.contains(why), "{name}: {said:#?}");
    }
    let listed = values(&cluster.ok(&["token", "list", "-o", "json"]));
    let listed = listed[0]["items"].as_array().expect("a list has items");
    // `up` has made the token of the kubeconfig.
    let is_recorded = |token: &&Value| token["status"] == "Valid" && token["name"] != "local-kubeconfig";
    let valid = listed.iter().filter(is_recorded).cloned().collect();
    assert_eq!(differences_of("tokens", &recorded["valid"], &valid), [""; 0]);
}

#[test]
fn data_of_every_released_program_opens_whole() {
    for release in releases() {
        let (_lock, cluster) = unpacked(&release);
        cluster.up_again();
        has_every_object(&cluster, &release);
        has_every_event(&cluster, &release);
        has_every_file(&cluster, &release);

        // A change that was carried out is not carried out again.
        cluster.ok(&["scale", "sts/web", "--replicas=2", "--request-id=scaled-in"]);
        assert_eq!(cluster.field("sts", "web", "/spec/replicas"), Some(3.into()));
    }
}

#[test]
fn tokens_bare_pods_and_node_ports_of_74d3860_keep_their_effect() {
    let release = release("74d3860");
    let (_lock, cluster) = unpacked(&release);
    // A start removes the bare pods that have a node, so they are read from the files.
    let pods = values(&cluster.ok(&["--run", &cluster.data_dir(), "get", "pods", "-l", "app=bare", "-o", "json"]));
    assert_eq!(differences_of("pods", &recorded(&release, "pods.json")[0], &pods[0]["items"]), [""; 0]);

    cluster.up_again();
    has_every_token(&cluster);

    cluster.ok(&["label", "node", "n1", "place=attic"]);
    cluster.wait("the stored pod runs", || cluster.run(&["logs", "pending"]).stdout == "placed\n");

    let other = "{apiVersion: v1, kind: Service, metadata: {name: other}, spec: {type: NodePort, ports: [{port: 80, nodePort: 32741}]}}";
    cluster.file("other.yaml", other);
    assert!(cluster.refused(&["apply", "-f", "other.yaml"]).contains("32741"));

    // Kept fields count in the digest of a template, so another digest would replace pods.
    let manifests = release.join("objects.yaml");
    let revisions = cluster.ok(&["get", "controllerrevisions", "-o", "name"]);
    let applied = cluster.apply(&manifests);
    for object in ["statefulset.apps/wide", "service/outside", "persistentvolume/export", "pod/pending"] {
        assert!(applied.contains(&format!("{object} unchanged")), "{applied}");
    }
    assert_eq!(cluster.ok(&["get", "controllerrevisions", "-o", "name"]), revisions);
}

#[test]
fn a_backup_of_74d3860_is_restored() {
    let release = release("74d3860");
    let (_lock, cluster) = unpacked(&release);
    restore(&cluster, &release);
    has_every_object(&cluster, &release);
    has_every_token(&cluster);
    has_every_file(&cluster, &release);
}

#[test]
fn a_kept_run_of_74d3860_is_read() {
    let release = release("74d3860");
    let place = Cluster::prepared(&[]);
    unpack(&release.join("run.tar.gz"), &place.working_dir().join("run"), &[]);
    let ok = |line: &str| place.ok(&line.split(' ').collect::<Vec<_>>());
    for mut record in recorded(&release, "run.json") {
        let mut expected = record["output"].take();
        // The timeouts of other schedulers are no part of a run, and that release had three of them too short.
        for decision in expected.pointer_mut("/0/0/decisions").and_then(Value::as_array_mut).into_iter().flatten() {
            decision["replacesAfterMs"] = match decision["replacesAfterMs"].as_u64() {
                Some(340_000) => 350_000.into(),
                Some(20_000) => 25_000.into(),
                Some(15_000) => 20_000.into(),
                other => other.into(),
            };
        }
        let line = record["line"].as_str().expect("a command line");
        // That release had other names for these.
        let line = line
            .replace("--past", "--run")
            .replace(" changes ", " experiment changes ")
            .replace("compare run", "experiment compare --run run");
        assert_eq!(differences_of(&line, &expected, &values(&ok(&line)).into()), [""; 0]);
    }
    assert!(ok("--run run why pod/ledger-1 --at +6s").contains("held"));
    assert!(ok("--run run describe pod ledger-1 --at +6s").contains("Held"));
    let verdict = ok("experiment judge --run run");
    assert!(verdict.contains("✓ The pod is held.") && verdict.contains("no violation"), "{verdict}");
}

#[test]
fn a_scenario_of_74d3860_passes_in_the_simulator() {
    let scenario = release("74d3860").join("scenario.yaml").display().to_string();
    let said = Cluster::prepared(&[]).run(&["experiment", "simulate", &scenario]);
    assert!(said.code == Some(0) && said.stdout.contains("✓ The pod is held."), "{said:#?}");
}

/// A directory with the image store of 74d3860.
fn with_released_images() -> Cluster {
    let place = Cluster::prepared(&[]);
    // Not every user may create the devices that mark removed files.
    unpack(&release("74d3860").join("images.tar.gz"), &place.working_dir().join("images"), &["--exclude=gone"]);
    place
}

fn image_names(place: &Cluster) -> Vec<String> {
    let table = place.ok(&["image", "ls"]);
    table.lines().skip(1).filter_map(|line| line.split(' ').next().map(str::to_owned)).collect()
}

#[test]
fn images_of_74d3860_are_listed() {
    assert_eq!(image_names(&with_released_images()), ["example.com/show:2", "show:1"]);
}

#[test]
#[ignore = "needs root or user namespaces"]
fn an_image_of_74d3860_is_removed_without_its_shared_layer() {
    let place = with_released_images();
    let layers = || fs::read_dir(place.working_dir().join("images/layers")).expect("the store has layers").count();
    assert_eq!(layers(), 3);
    place.ok(&["image", "rm", "docker.io/library/show:1"]);
    assert_eq!(image_names(&place), ["example.com/show:2"]);
    assert_eq!(layers(), 2);
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "needs root, and sandboxes with overlays"]
fn images_of_74d3860_run() {
    let cluster = Cluster::prepared(&[&crate::harness::SMALL[..], &["--runtime=sandbox"]].concat());
    let options = ["--xattrs", "--xattrs-include=*.overlay.*"];
    unpack(&release("74d3860").join("images.tar.gz"), &cluster.working_dir().join("images"), &options);
    cluster.up_again();
    for (pod, image) in [("one", "show:1"), ("two", "example.com/show:2")] {
        let output = cluster.ok(&["run", pod, "--image", image, "--restart=Never", "--attach"]);
        let files = format!("new: {image}\nold: absent\n/etc/lower: lower\n/etc/gone: absent\n");
        assert!(output.starts_with(&files), "{output}");
        for variable in ["GREETING=hello", "HOME=/home/ada"] {
            assert!(output.lines().any(|line| line == variable), "{output}");
        }
    }
}

#[test]
fn a_lost_object_and_a_lost_field_are_noticed() {
    let set = json!({"kind": "StatefulSet", "metadata": {"name": "web"}, "spec": {"replicas": 2, "ports": [80, 81]}});
    let changed = |pointer: &str, value: Value| {
        let mut changed = set.clone();
        *changed.pointer_mut(pointer).expect("the field is there") = value;
        lost(std::slice::from_ref(&set), &[changed])
    };
    assert_eq!(lost(std::slice::from_ref(&set), &[]), ["StatefulSet//web is missing"]);
    assert_eq!(changed("/spec/replicas", json!(3)), ["StatefulSet//web.spec.replicas was 2, and is 3"]);
    assert_eq!(changed("/spec/replicas", Value::Null), ["StatefulSet//web.spec.replicas was 2, and is null"]);
    assert_eq!(changed("/spec/ports", json!([80])), ["StatefulSet//web.spec.ports was [80,81], and is [80]"]);
    assert_eq!(changed("/metadata", json!({"name": "web", "more": true})), [""; 0], "more is welcome");
}
