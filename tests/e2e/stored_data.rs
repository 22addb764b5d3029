//! Data that a released program has stored opens in this one, whole. `tests/released` has it, with the scripts that made it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::harness::{Cluster, PATIENCE, eventually};

/// Every kind that outlives a start of the cluster.
const KINDS: &str = "sts,pvc,pv,sc,svc,pdb,cm,secret,controllerrevisions,nodes";

/// The folders of `tests/released`, one for each format.
fn releases() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
    let entries = fs::read_dir(folder).expect("the folder is there").flatten().map(|entry| entry.path());
    entries.filter(|path| path.is_dir()).collect()
}

/// Every field of `expected` that `found` lacks, or has with another value. More fields are no difference.
fn differences_of(place: &str, expected: &Value, found: &Value) -> Vec<String> {
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            let inside =
                |(key, value)| differences_of(&format!("{place}.{key}"), value, found.get(key).unwrap_or(&Value::Null));
            expected.iter().flat_map(inside).collect()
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

/// A cluster that goes on with the data of a release.
#[track_caller]
fn opened(release: &Path) -> Cluster {
    let cluster = Cluster::prepared(&["--runtime=process"]);
    let data_dir = cluster.data_dir();
    fs::create_dir_all(&data_dir).expect("a directory can be made");
    let mut unpack = Command::new("tar");
    // The archive has one directory, which got its name from the script that made it.
    unpack.args(["--no-same-owner", "--strip-components=1", "-xzf"]).arg(release.join("data.tar.gz"));
    unpack.args(["-C", &data_dir]);
    assert!(unpack.status().expect("there is tar").success());
    cluster.up_again();
    cluster
}

/// The file that the script wrote into a volume: it holds the name of the claim.
fn note(cluster: &Cluster, volume: &str) -> Option<String> {
    let root = cluster.path("storage").join(volume);
    let text = [root.join("data"), root].iter().find_map(|place| fs::read_to_string(place.join("note")).ok())?;
    Some(text.trim_end().to_owned())
}

#[test]
fn data_of_every_released_program_opens_whole() {
    for release in releases() {
        let read = |name: &str| fs::read_to_string(release.join(name)).expect("the answers are beside the data");
        let cluster = opened(&release);

        // Every object. Pods are made anew, and their sets need a moment until they say the same of them as before.
        let expected: Vec<Value> = serde_json::from_str(&read("objects.json")).expect("the objects are JSON");
        let mut differences = Vec::new();
        let is_whole = eventually(PATIENCE, || {
            let found: Value = serde_json::from_str(&cluster.ok(&["get", KINDS, "-A", "-o", "json"])).expect("JSON");
            differences = lost(&expected, found["items"].as_array().expect("a list has items"));
            differences.is_empty()
        });
        assert!(is_whole, "{}: {differences:#?}", release.display());

        // Every event that is still in a log. The first ones are in the snapshots.
        let events: Vec<Value> =
            read("events.json").lines().map(|line| line.parse().expect("a line of JSON")).collect();
        let found: Vec<Value> = cluster
            .ok(&["events", "-A", "-o", "json"])
            .lines()
            .map(|line| line.parse().expect("a line of JSON"))
            .collect();
        let first = events.iter().position(|event| event["revision"] == found[0]["revision"]);
        let expected = &events[first.expect("the log holds events of the released program")..];
        for (index, expected) in expected.iter().enumerate() {
            let found = found.get(index).unwrap_or(&Value::Null);
            assert_eq!(differences_of("event", expected, found), [""; 0], "{}", release.display());
        }

        // Every file, also of a volume whose claim is gone, and of one whose pod was scaled away.
        let volumes = cluster.list("pv");
        let claims = volumes.iter().filter_map(|volume| {
            Some((volume["metadata"]["name"].as_str()?, volume.pointer("/spec/claimRef/name")?.as_str()?))
        });
        for (volume, claim) in claims {
            assert_eq!(note(&cluster, volume).as_deref(), Some(claim), "{}: volume {volume}", release.display());
        }
        cluster.ok(&["scale", "sts/web", "--replicas=3"]);
        cluster.wait_ready(&["web-2"]);
        assert_eq!(cluster.ok(&["exec", "web-2", "--", "sh", "-c", "cat $HOLDFAST_MOUNT_DATA/note"]), "data-web-2\n");

        // A change that was carried out is not carried out again.
        cluster.ok(&["scale", "sts/web", "--replicas=2", "--request-id=scaled-in"]);
        assert_eq!(cluster.field("sts", "web", "/spec/replicas"), Some(3.into()));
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
