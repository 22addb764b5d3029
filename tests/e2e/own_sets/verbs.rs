//! `apply` and `create` with the files that people have.

use super::*;
use crate::harness::SMALL;

const POD: &str = "      nodeSelector: {no: node}
      serviceAccountName: db
      containers: [{name: main, image: 'nginx:1', securityContext: {appArmorProfile: {type: RuntimeDefault}}}]
";

#[test]
fn fields_without_effect_are_kept_and_other_kinds_are_skipped() {
    let cluster = Cluster::up_with(&SMALL);
    std::fs::create_dir_all(cluster.working_dir().join("all/below")).expect("it can be made");
    cluster.file("all/below/set.yaml", &set("db", 1, POD));
    cluster
        .file("all/other.yaml", "{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: web}}");
    let said = cluster.run(&["apply", "-R", "-f", "all"]);
    assert_eq!((said.code, said.stdout.as_str()), (Some(1), "statefulset.apps/db created\n"), "{said:#?}");
    assert_eq!(
        said.stderr.lines().filter(|line| line.starts_with("warning: all/below/set.yaml:")).count(),
        1,
        "{said:#?}"
    );
    assert!(said.stderr.contains("all/other.yaml:1:1: VolumeAttributesClass \"web\" is skipped"), "{said:#?}");

    let revision = || cluster.field("sts", "db", "/status/updateRevision");
    let (exported, first) = (ok(&cluster, "get sts db -o yaml"), revision());
    assert!(exported.contains("type: RuntimeDefault") && apply(&cluster, &exported).contains("db"));
    assert_eq!(
        (revision(), cluster.field("pod", "db-0", "/spec/serviceAccountName")),
        (first.clone(), Some("db".into()))
    );
    apply(&cluster, &set("db", 1, &POD.replace("      serviceAccountName: db\n", "")));
    assert!(revision() != first && cluster.field("sts", "db", "/spec/template/spec/serviceAccountName").is_none());

    let wrong = set("a", 1, "      containers: [{name: A, image: a}, {name: b, image: ''}]\n---\n") + &set("B", 1, POD);
    cluster.file("wrong.yaml", &wrong);
    assert!(cluster.refused(&["apply", "-f", "wrong.yaml"]).contains("3 mistakes found"));
}

#[test]
fn create_kustomizations_and_server_side_applies_work_as_in_kubectl() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.file("set.yaml", &set("db", 1, POD));
    assert_eq!(ok(&cluster, "create -f set.yaml"), "statefulset.apps/db created\n");
    assert!(cluster.refused(&["create", "-f", "set.yaml"]).contains("statefulset.apps/db already exists"));
    assert_eq!(
        ok(&cluster, "create secret generic keys --from-literal=a=b --from-file=set.yaml -n shop"),
        "secret/keys created\n"
    );
    assert_eq!(ok(&cluster, "get secret keys -n shop -o jsonpath={.data.a}").trim(), "Yg==");
    assert!(ok(&cluster, "create cm draft --from-literal=a=1 --dry-run=client -o yaml").contains("a: \"1\""));
    assert!(cluster.list("configmaps").is_empty());

    assert_eq!(ok(&cluster, "apply --server-side -f set.yaml"), "statefulset.apps/db serverside-applied\n");
    cluster.file("set.yaml", &set("db", 1, &POD.replace("nginx:1", "nginx:2")));
    ok(&cluster, "apply --server-side -f set.yaml");
    ok(&cluster, "scale sts db --replicas=2");
    assert!(cluster.refused(&["apply", "--server-side", "-f", "set.yaml"]).contains("spec.replicas of db"));
    ok(&cluster, "apply --server-side --force-conflicts -f set.yaml");
    assert_eq!(cluster.field("sts", "db", "/spec/replicas"), Some(1.into()));

    cluster.file("kustomization.yaml", "{resources: [set.yaml], namePrefix: test-}");
    assert_eq!(ok(&cluster, "apply -k ."), "statefulset.apps/test-db created\n");
    assert_eq!(ok(&cluster, "diff -k .") + &ok(&cluster, "delete -k ."), "statefulset.apps \"test-db\" deleted\n");
}
