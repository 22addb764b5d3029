//! What scripts read: exit codes, tables, and the other forms of output. `upgrades` asks the released program for the same.

use serde_json::Value;

use crate::harness::{Cluster, PATIENCE, SHORT_LEASE, eventually};
use crate::kubernetes::Kubectl;
use crate::sets::idle;

/// Exit codes, each with command lines that end so. SET is a manifest that differs from the set that is there.
const ENDINGS: [(i32, &[&str]); 4] = [
    (
        0,
        &["get pods", "get pods -l app=none", "scale sts/web --replicas=1", "why pod/web-0", "--version", "get --help"],
    ),
    (1, &["get pod none", "scale sts/none --replicas=1", "diff -f SET", "apply -f none.yaml", "get nonsense"]),
    (2, &["", "nonsense", "get", "get pods --nonsense", "scale sts/web --replicas=many", "scale sts/web"]),
    (3, &["--cluster DEAD get pods", "--cluster DEAD scale sts/web --replicas=1", "--cluster DEAD status"]),
];

/// How the tables of some kinds begin, and what `-o wide` adds.
const TABLES: [(&str, &str, &str); 7] = [
    ("pods", "NAME READY STATUS RESTARTS AGE", "IP NODE"),
    ("sts", "NAME READY AGE", "CONTAINERS IMAGES"),
    ("pvc", "NAME STATUS VOLUME CAPACITY ACCESS MODES STORAGECLASS", ""),
    ("pv", "NAME CAPACITY ACCESS MODES RECLAIM POLICY STATUS CLAIM STORAGECLASS", ""),
    ("sc", "NAME PROVISIONER RECLAIMPOLICY VOLUMEBINDINGMODE ALLOWVOLUMEEXPANSION AGE", ""),
    ("svc", "NAME TYPE CLUSTER-IP EXTERNAL-IP PORT(S) AGE", "SELECTOR"),
    ("nodes", "NAME STATUS ROLES AGE VERSION", "INTERNAL-IP EXTERNAL-IP OS-IMAGE KERNEL-VERSION CONTAINER-RUNTIME"),
];

/// Words, separated by one space each.
fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Three servers, of which the last is killed, and a set `web` of one pod with a service and a claim.
pub(crate) fn prepare(cluster: &Cluster) {
    let claim = "apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: web}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {clusterIP: None, selector: {app: web}}
---
";
    cluster.apply(&cluster.file("web.yaml", &format!("{claim}{}", idle("web", 1, ""))));
    cluster.wait_ready(&["web-0"]);
    cluster.ok(&["fault", "kill", "s3"]);
}

/// Every form of output, and every exit code.
#[track_caller]
pub(crate) fn is_as_scripts_expect(cluster: &Cluster) {
    let set = cluster.file("larger.yaml", &idle("web", 2, "")).display().to_string();
    for (code, lines) in ENDINGS {
        for line in lines {
            let line = line.replace("SET", &set).replace("DEAD", &cluster.address("s3"));
            let said = cluster.run(&line.split_whitespace().collect::<Vec<_>>());
            assert_eq!(said.code, Some(code), "holdfast {line}: {said:#?}");
            if code != 0 && !line.starts_with("diff") {
                assert!(said.stdout.is_empty() && !said.stderr.is_empty(), "holdfast {line}: {said:#?}");
            }
        }
    }
    for (kind, narrow, wide) in TABLES {
        let header =
            |more: &[&str]| words(cluster.ok(&[&["get", kind], more].concat()).lines().next().unwrap_or_default());
        assert!(header(&[]).starts_with(narrow), "get {kind}: {}", header(&[]));
        let wide = words(&format!("{narrow} {wide}"));
        assert!(header(&["-o", "wide"]).starts_with(&wide), "get {kind} -o wide: {}", header(&["-o", "wide"]));
    }
    assert_eq!(
        cluster.ok(&["get", "sts,pods,pvc", "-o", "name"]),
        "statefulset.apps/web\npod/web-0\npersistentvolumeclaim/web\n"
    );
    let list: Value = serde_json::from_str(&cluster.ok(&["get", "sts,pods", "-o", "json"])).expect("JSON");
    assert_eq!((&list["kind"], &list["items"][1]["metadata"]["name"]), (&"List".into(), &"web-0".into()));
    let yaml = cluster.ok(&["get", "sts", "web", "-o", "yaml"]);
    assert!(yaml.starts_with("apiVersion: apps/v1\nkind: StatefulSet\nmetadata:\n"), "{yaml}");
    assert!(yaml.contains("\nspec:\n  replicas: 1\n"), "{yaml}");
}

#[test]
fn output_and_exit_codes_are_as_scripts_expect() {
    let cluster = Cluster::up();
    prepare(&cluster);
    is_as_scripts_expect(&cluster);
}

/// The words of a table, except for those like `5s` and `2m10s`.
fn without_ages(table: &str) -> Vec<&str> {
    let is_age = |word: &str| word.starts_with(|first: char| first.is_ascii_digit()) && word.ends_with(['s', 'm']);
    table.split_whitespace().filter(|word| !is_age(word)).collect()
}

#[test]
#[ignore = "needs kubectl"]
fn get_prints_the_tables_of_kubectl() {
    const OBJECTS: &str = "
{apiVersion: v1, kind: Service, metadata: {name: outer}, spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: plain}, data: {a: b}}
---
{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {a: b}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: unplaced}, spec: {nodeSelector: {a: b}, containers: [{name: main, image: pause}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: starting},
 spec: {initContainers: [{name: first, image: pause}], containers: [{name: main, image: pause}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: failing}, spec: {restartPolicy: Never,
 initContainers: [{name: first, image: busybox, command: ['false']}], containers: [{name: main, image: pause}]}}";
    let cluster = Cluster::up_with(&SHORT_LEASE);
    prepare(&cluster);
    cluster.apply(&cluster.file("more.yaml", OBJECTS));
    let kubectl = Kubectl::newest(&cluster);
    let assert_same = |kind: &str| {
        let mut tables = [String::new(), String::new()];
        // A status can change between the two commands.
        let is_same = eventually(PATIENCE, || {
            tables = [cluster.ok(&["get", kind, "-o", "wide"]), kubectl.ok(&format!("get {kind} -o wide"))];
            without_ages(&tables[0]) == without_ages(&tables[1])
        });
        assert!(is_same, "{}\n{}", tables[0], tables[1]);
    };
    "pods sts svc/web svc/outer ep/web pvc pv sc nodes pdb cm/plain secrets controllerrevisions ns"
        .split(' ')
        .for_each(assert_same);

    cluster.ok(&["fault", "partition", "nodes"]);
    cluster.wait("the pod is held", || words(&cluster.ok(&["get", "pod", "web-0"])).contains("1/1 Held"));
    "pods sts ep/web nodes".split(' ').for_each(assert_same);
}
