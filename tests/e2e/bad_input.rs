//! Bad input is refused whole, with the place in the file and the likely intention; nothing of the file is applied.

use crate::harness::{Cluster, SMALL};
use crate::sets::brought;

const GOOD: &str = "apiVersion: v1
kind: Service
metadata: {name: good}
spec: {clusterIP: None, selector: {app: a}}
";

/// One mistake each, in the first of the brought manifests: what is replaced by what, and how the message ends.
const MISTAKES: [(&str, &str, &str); 8] = [
    ("replicas: 3", "replicsa: 3", "7:3: unknown field `replicsa`, did you mean `replicas`? (in spec)"),
    ("replicas: 3", "replicas: three", "7:13: "),
    ("image: nginx:1.16", "image: [nginx]", "18:16: "),
    ("kind: StatefulSet", "kind: statefulset", "2:7: kind \"statefulset\": did you mean \"StatefulSet\"?"),
    ("apps/v1", "v1", "1:13: `apiVersion` of a StatefulSet must be \"apps/v1\""),
    ("  selector:", "  selector", "8:3: "),
    (
        "    spec:\n      containers:",
        "    spec:\n      hostIPC: true\n      containers:",
        "16:7: `hostIPC` is not supported here: a pod may not reach the processes of the machine (in spec.template.spec)",
    ),
    ("mountPath: /usr", "recursiveReadOnly: /usr", "`recursiveReadOnly` is not supported here: "),
];

#[test]
fn a_broken_manifest_is_refused_whole_and_its_faults_are_named() {
    let cluster = Cluster::up_with(&SMALL);
    let before = cluster.revision();
    let alone = cluster.file("parallel.yaml", brought::PARALLEL);
    let said = cluster.refused(&["apply", "-f", &alone.display().to_string()]);
    for line in [
        "parallel.yaml:2:7: kind \"statefulset\": did you mean \"StatefulSet\"?",
        "parallel.yaml:5:1: `spec` needs a colon: `spec:`",
        "parallel.yaml:18:9: unknown field `naem`, did you mean `name`?",
        "nothing was changed",
        "hint: ",
    ] {
        assert!(said.contains(line), "{line} is missing:\n{said}");
    }
    // Neither the good document before the broken one is applied, nor a good file beside the broken one.
    let both = cluster.file("both.yaml", &format!("{GOOD}---\n{}", brought::PARALLEL));
    let good = cluster.file("good.yaml", &GOOD.replace("good", "beside"));
    let (both, good) = (both.display().to_string(), good.display().to_string());
    let said = cluster.refused(&["apply", "-f", &both]);
    assert!(said.contains("both.yaml:7:7: "), "lines are counted in the whole file:\n{said}");
    cluster.refused(&["apply", "-f", &good, "-f", &both]);

    for (right, wrong, told) in MISTAKES {
        assert!(brought::WEB.contains(right), "{right}");
        let file = cluster.file("wrong.yaml", &brought::WEB.replacen(right, wrong, 1));
        let said = cluster.refused(&["apply", "-f", &file.display().to_string()]);
        assert!(said.contains("wrong.yaml:") && said.contains(told), "{told} is missing:\n{said}");
    }
    // What is well spelled and still cannot be, is found by the server, and before anything is applied, too.
    let unmounted = brought::WEB.replace("- name: www\n          mountPath", "- name: wwww\n          mountPath");
    let file = cluster.file("unmounted.yaml", &format!("{GOOD}---\n{unmounted}"));
    let said = cluster.refused(&["apply", "-f", &file.display().to_string()]);
    assert!(said.contains("unmounted.yaml:") && said.contains("volumeMounts[0].name"), "{said}");
    assert_eq!(cluster.revision(), before, "nothing was applied");
}

#[test]
fn an_error_about_a_file_or_a_directory_names_it() {
    let place = Cluster::prepared(&[]);
    place.file("plain.yaml", "steps: [{do: get pods}]");
    for line in [
        "apply -f @",
        "apply -k @",
        "create configmap a --from-file @",
        "create configmap a --from-env-file @",
        "patch pod a --patch-file @",
        "get pods --token-file @",
        "get pods --cluster @",
        "get pods --run @",
        "fault list --cluster @",
        "down --data-dir @",
        "recover --data-dir @",
        "image load @",
        "experiment run @",
        "experiment run plain.yaml --cluster @",
        "experiment random --cluster @",
        "experiment search @",
        "experiment simulate @",
        "experiment judge --history @ --model set",
        "experiment share @",
        "check plain.yaml --recipe @",
        "server --config @",
    ] {
        for path in ["missing/x", "plain.yaml/x"] {
            let said = place.run(&line.replace('@', path).split(' ').collect::<Vec<_>>());
            assert!(said.code != Some(0) && said.stderr.contains(path), "{line}: {said:#?}");
        }
    }
}

#[test]
fn a_scenario_without_any_cluster_gets_both_remedies() {
    let place = Cluster::prepared(&[]);
    place.file("plain.yaml", "steps: [{do: get pods}]");
    let said = place.refused(&["experiment", "run", "plain.yaml"]);
    assert!(["no cluster found in", "holdfast up", "`cluster: {"].iter().all(|part| said.contains(part)), "{said}");
}
