//! The command line with the kinds that have no message: Deployments, ReplicaSets, Namespaces and the stored ones. Also owners and
//! finalizers, on the kinds that have one.

use serde_json::json;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, Follower, SMALL, SMALL_WITHOUT_HOLDS, Said};
use crate::sets::idle;

/// A Deployment whose pods do nothing.
pub(crate) fn deployment(name: &str, replicas: u32) -> String {
    format!(
        "apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}, labels: {{app: {name}}}}}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}, creationTimestamp: null}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {{name: idle, image: busybox, command: [sleep, \"100000\"]}}
"
    )
}

const SHOP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: shop}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed, namespace: shop}, spec: {podSelector: {}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: a}}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: reader}}
";

pub(crate) fn run(cluster: &Cluster, line: &str) -> Said {
    cluster.run(&line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
pub(crate) fn ok(cluster: &Cluster, line: &str) -> String {
    cluster.ok(&line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
pub(crate) fn shows(cluster: &Cluster, line: &str, part: &str) {
    let text = ok(cluster, line).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains(part), "{line}: {part:?} is not in\n{text}");
}

#[track_caller]
fn fails(cluster: &Cluster, line: &str, part: &str) {
    let said = run(cluster, line);
    assert!(said.code == Some(1) && said.stderr.contains(part), "{line}: {said:#?}");
}

#[test]
fn a_deployment_is_applied_shown_scaled_and_restarted() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    cluster.apply(&cluster.file("db.yaml", &idle("db", 0, "")));
    assert_eq!(ok(&cluster, "get all -o name"), "statefulset.apps/db\n");
    cluster.file("web.yaml", &deployment("web", 1));
    assert_eq!(ok(&cluster, "apply -f web.yaml --dry-run"), "deployment.apps/web created (dry run)\n");
    fails(&cluster, "get deploy web", "deployment \"web\" not found");
    assert_eq!(ok(&cluster, "apply -f web.yaml --wait"), "deployment.apps/web created\n");
    assert_eq!(
        ok(&cluster, "apply -f web.yaml") + &ok(&cluster, "diff -f web.yaml"),
        "deployment.apps/web unchanged\n"
    );

    shows(&cluster, "get deploy", "NAME READY UP-TO-DATE AVAILABLE AGE web 1/1 1 1");
    shows(&cluster, "get deployments.apps -A -o wide --show-labels", "idle busybox app=web app=web");
    shows(&cluster, "get all", "deployment.apps/web 1/1");
    shows(&cluster, "get all -o name", "replicaset.apps/web-");
    shows(&cluster, "get deploy/web sts/db -o custom-columns=N:.metadata.name,R:.spec.replicas", "N R web 1 db 0");
    assert_eq!(
        ok(&cluster, "get deploy -l app=web --field-selector spec.replicas=1 -o jsonpath={.items[*].kind}"),
        "Deployment"
    );
    assert_eq!(ok(&cluster, "get deploy -l app=other -o name"), "");
    shows(&cluster, "describe deploy web", "Replicas: 1 desired, 1 there, 1 ready");
    shows(&cluster, "describe rs", "Controlled By: Deployment/web");
    shows(&cluster, "describe pods", "Controlled By: ReplicaSet/web-");
    assert_eq!(ok(&cluster, "why deploy/web"), ok(&cluster, "why web"));

    let watch =
        Follower::start(&cluster, &["get", "deploy,sts", "-w", "-o", "jsonpath={.kind} {.spec.replicas}{\"\\n\"}"]);
    watch.expect("Deployment 1");
    fails(&cluster, "scale deploy/web --current-replicas=5 --replicas=2", "has 1 replicas, not 5");
    for _ in 0..2 {
        let scaled = ok(&cluster, "scale deploy/web --current-replicas=1 --replicas=2 --request-id=grow");
        assert_eq!(scaled, "deployment.apps/web scaled\n");
    }
    assert_eq!(ok(&cluster, "scale deploy/web --replicas=2"), "deployment.apps/web scaled\n");
    watch.expect("Deployment 2");
    ok(&cluster, "scale sts/db --replicas=1");
    watch.expect("StatefulSet 1");
    ok(&cluster, "wait deploy/web --for=jsonpath={.status.readyReplicas}=2 --timeout=60s");
    assert_eq!(ok(&cluster, "rollout restart deploy/web"), "deployment.apps/web restarted\n");
    shows(&cluster, "rollout status deploy/web --timeout=60s", "successfully rolled out");
    assert_eq!(cluster.list("rs").len(), 2);
    for _ in 0..2 {
        ok(&cluster, "rollout restart deploy/web --request-id=again");
    }
    assert_eq!(cluster.list("rs").len(), 3);
    // During a rollout, the chosen pod may be gone before its log is read.
    ok(&cluster, "rollout status deploy/web --timeout=60s");
    ok(&cluster, "logs deploy/web");
    for line in ["rollout undo deploy/web", "set image deploy/web a=b"] {
        fails(&cluster, line, "use kubectl");
    }
    fails(&cluster, "get volumeattributesclasses", "not supported here");
}

#[test]
fn an_apply_merges_into_a_deployment_and_keeps_the_changes_of_others() {
    let cluster = Cluster::up_with(&SMALL);
    let first = deployment("web", 0).replace("  replicas: 0", "  replicas: 0\n  minReadySeconds: 3");
    cluster.apply(&cluster.file("web.yaml", &first));
    assert_eq!(ok(&cluster, "label deploy web tier=front"), "deployment.apps/web labeled\n");
    ok(&cluster, "annotate deploy --all note=kept");
    let patch =
        r#"patch deploy web -p {"spec":{"template":{"spec":{"containers":[{"name":"idle","workingDir":"/"}]}}}}"#;
    assert_eq!(
        ok(&cluster, patch) + &ok(&cluster, patch),
        "deployment.apps/web patched\ndeployment.apps/web patched (no change)\n"
    );

    cluster.file(
        "web.yaml",
        &deployment("web", 0).replace("  replicas: 0", "  replicas: 0\n  strategy: {type: Recreate}"),
    );
    let diff = run(&cluster, "diff -f web.yaml");
    assert!(diff.code == Some(1) && diff.stdout.contains("\n-  minReadySeconds: 3\n"), "{diff:#?}");
    assert_eq!(ok(&cluster, "apply -f web.yaml"), "deployment.apps/web configured\n");
    let web = cluster.get("deploy", "web").unwrap();
    assert_eq!((&web["spec"]["strategy"], web["spec"].get("minReadySeconds")), (&json!({"type": "Recreate"}), None));
    assert_eq!(
        (&web["metadata"]["labels"]["tier"], &web["metadata"]["annotations"]["note"]),
        (&json!("front"), &json!("kept"))
    );
    assert_eq!(web["spec"]["template"]["spec"]["containers"][0]["workingDir"], "/");

    ok(&cluster, "scale deploy web --current-replicas=0 --replicas=1");
    fails(&cluster, "apply --server-side -f web.yaml", "spec.replicas of web");
    cluster.file("exported.yaml", &ok(&cluster, "get deploy web -o yaml"));
    ok(&cluster, "delete -f exported.yaml --wait");
    assert_eq!(ok(&cluster, "create -f exported.yaml"), "deployment.apps/web created\n");
    fails(&cluster, "create -f exported.yaml", "deployment.apps/web already exists");
}

#[test]
fn manifests_are_checked_whole_and_namespaces_come_first_and_go_last() {
    let cluster = Cluster::up_with(&SMALL);
    let wrong = deployment("a", 1).replace("replicas", "replcas")
        + "---\n"
        + &deployment("b", 1).replace("s: 1\n  sel", "s: -1\n  sel");
    cluster.file("wrong.yaml", &format!("{wrong}---\n{SHOP}"));
    let said = cluster.refused(&["apply", "-f", "wrong.yaml"]);
    assert!(
        ["2 mistakes", "wrong.yaml:5:", "replcas", "wrong.yaml:18:"].iter().all(|part| said.contains(part)),
        "{said}"
    );
    assert!(cluster.get("ns", "shop").is_none() && cluster.get("clusterrole", "reader").is_none());

    cluster.file(
        "shop.yaml",
        &format!("{SHOP}---\n{{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {{name: once}}}}"),
    );
    let said = run(&cluster, "apply -f shop.yaml");
    let created = "namespace/shop created\nconfigmap/settings created\nnetworkpolicy.networking.k8s.io/closed created\n\
                   clusterrole.rbac.authorization.k8s.io/reader created\n";
    assert_eq!((said.code, said.stdout.as_str()), (Some(1), created), "{said:#?}");
    assert!(said.stderr.contains("VolumeAttributesClass \"once\" is skipped"), "{said:#?}");
    shows(&cluster, "get ns -l team=a", "NAME STATUS AGE shop Active");
    shows(&cluster, "describe netpol closed -n shop", "podSelector");
    ok(&cluster, "why netpol/closed -n shop");
    ok(&cluster, "why ns shop");

    ok(&cluster, "create configmap other -n shop");
    assert!(ok(&cluster, "delete -f shop.yaml --wait -o name").ends_with("/reader\nnamespace/shop\n"));
    assert!(cluster.get("ns", "shop").is_none());
    fails(&cluster, "get configmap other -n shop", "not found");
    cluster.file("lease.yaml", "{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: lock}}");
    assert_eq!(ok(&cluster, "apply -f lease.yaml -n blue"), "lease.coordination.k8s.io/lock created\n");
    assert_eq!(
        ok(&cluster, "create ns blue") + &ok(&cluster, "create ns red"),
        "namespace/blue created\nnamespace/red created\n"
    );
    assert_eq!(ok(&cluster, "get ns blue red -o name"), "namespace/blue\nnamespace/red\n");
    let red = "{apiVersion: v1, kind: Namespace, metadata: {name: red}}\n---\n";
    cluster
        .file("red.yaml", &format!("{red}{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a, namespace: red}}}}"));
    fails(&cluster, "create -f red.yaml", "namespace/red already exists");
}

#[test]
fn an_apply_keeps_the_labels_of_others_and_drops_the_status_of_an_exported_budget() {
    let cluster = Cluster::up_with(&SMALL);
    let budget = |labels: &str| {
        format!(
            "{{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {{name: a{labels}}}, \
             spec: {{minAvailable: 1, selector: {{matchLabels: {{app: a}}}}}}, \
             status: {{conditions: [{{type: DisruptionAllowed, status: 'False'}}]}}}}"
        )
    };
    cluster.apply(&cluster.file("a.yaml", &budget(", labels: {own: a}")));
    ok(&cluster, "label pdb a other=b");
    cluster.apply(&cluster.file("a.yaml", &budget("")));
    assert_eq!(cluster.get("pdb", "a").unwrap()["metadata"]["labels"], json!({"other": "b"}));
}

#[test]
fn the_pods_of_a_deployment_are_drained_replaced_and_deleted_with_it() {
    let cluster = Cluster::prepared(&["--servers=1", "--nodes=2"]);
    cluster.up_again();
    cluster.file("web.yaml", &deployment("web", 1));
    ok(&cluster, "up -f web.yaml");
    ok(&cluster, "rollout status deploy/web --timeout=60s");
    let pod = || ok(&cluster, "get pods -o jsonpath={.items[*].metadata.name}");
    let first = pod();
    shows(&cluster, &format!("drain {} --timeout=60s", cluster.node_of(&first)), "drained");
    ok(&cluster, "rollout status deploy/web --timeout=60s");
    let second = pod();
    ok(&cluster, &format!("delete pod {second} --wait"));
    let third = pod();
    assert!(first != second && second != third && !third.is_empty());

    ok(&cluster, "delete deploy web --cascade=orphan --wait");
    assert_eq!((cluster.list("rs").len(), pod()), (1, third));
    ok(&cluster, "delete rs --all --cascade=foreground --wait");
    assert_eq!(pod(), "");
    fails(&cluster, "delete deploy web", "deployment \"web\" not found");
    assert_eq!(ok(&cluster, "delete deploy web --ignore-not-found"), "");
}

#[test]
fn finalizers_and_owners_of_the_kinds_with_messages_are_set_and_removed() {
    let cluster = Cluster::up_with(&SMALL);
    let map = |name: &str, more: &str| {
        let text = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, {more}}}}}");
        cluster.apply(&cluster.file("map.yaml", &text))
    };
    map("owner", "finalizers: [example.com/backup]");
    let uid = cluster.field("cm", "owner", "/metadata/uid").unwrap();
    let owners = format!(r#"[{{"apiVersion":"v1","kind":"ConfigMap","name":"owner","uid":{uid}}}]"#);
    map("freed", &format!("ownerReferences: {owners}"));
    map("owned", &format!("ownerReferences: {owners}"));
    shows(&cluster, "describe cm freed", "Owned By: ConfigMap/owner");
    assert_eq!(map("freed", ""), "configmap/freed configured\n");
    ok(&cluster, "run bare --image=busybox --command -- sleep 100000");
    let stored = || cluster.field("pod", "bare", "/metadata/ownerReferences");
    ok(&cluster, &format!(r#"patch pod bare -p {{"metadata":{{"ownerReferences":{owners}}}}}"#));
    ok(&cluster, "label pod bare a=b");
    assert!(stored().is_some());
    fails(&cluster, "drain n1", "no set that would create them again: bare");
    ok(&cluster, r#"patch pod bare -p {"metadata":{"ownerReferences":null}}"#);
    assert_eq!(stored(), None);
    fails(&cluster, r#"patch node n1 -p {"metadata":{"finalizers":["a.b/c"]}}"#, "a node cannot have any");

    let said = run(&cluster, "delete cm owner");
    assert_eq!(said.stdout, "configmap \"owner\" deletion requested\n");
    assert!(said.stderr.contains("is kept by the finalizer example.com/backup"), "{said:#?}");
    fails(&cluster, "delete cm owner --wait --timeout=1ms", "it is kept by the finalizer example.com/backup");
    shows(&cluster, "why cm/owner", "example.com/backup");
    let mut edit = cluster.command(&["edit", "cm", "owner"]);
    let edited = Said::from(
        edit.env("KUBE_EDITOR", "sed -i -e '/^ *finalizers:/d' -e '/^ *- example.com/d'").output_in_time().unwrap(),
    );
    assert_eq!(edited.stdout, "configmap/owner edited\n", "{edited:#?}");
    ok(&cluster, "wait cm/owner cm/owned --for=delete");
    assert_eq!(ok(&cluster, "get cm -o name"), "configmap/freed\n");
}

#[test]
fn a_class_and_a_volume_that_needs_it_are_made_from_one_file() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    for verb in ["apply", "create"] {
        let (metadata, driver) = (json!({"name": verb}), "cephfs.holdfast.dev");
        let class = |driver| json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": metadata, "provisioner": driver});
        let spec = json!({"storageClassName": verb, "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
            "csi": {"driver": driver, "volumeHandle": verb}});
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec});
        cluster.file("both.yaml", &format!("{}\n---\n{volume}", class("dir.holdfast.dev")));
        fails(&cluster, &format!("{verb} -f both.yaml"), "name a class of driver");
        assert!(cluster.get("storageclass", verb).is_none());
        cluster.file("both.yaml", &format!("{}\n---\n{volume}", class(driver)));
        assert!(run(&cluster, "diff -f both.yaml").stdout.contains("+kind: PersistentVolume"));
        for flag in ["--dry-run=server", "--dry-run=none"] {
            shows(&cluster, &format!("{verb} {flag} -f both.yaml"), &format!("persistentvolume/{verb} created"));
        }
    }
}

#[test]
fn a_deletion_in_the_background_ends_one_in_the_foreground() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    ok(&cluster, "create configmap owner");
    ok(&cluster, "create configmap dependent");
    let uid = cluster.field("configmap", "owner", "/metadata/uid");
    let owner =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid, "blockOwnerDeletion": true});
    let patch = json!({"metadata": {"ownerReferences": [owner], "finalizers": ["example.com/backup"]}});
    ok(&cluster, &format!("patch configmap dependent -p {patch}"));
    shows(&cluster, "delete configmap owner --cascade=foreground", "deletion requested");
    for _ in 0..2 {
        shows(&cluster, "delete configmap owner --request-id again", "deleted");
    }
    ok(&cluster, "create configmap other");
    fails(&cluster, "delete configmap other --request-id again", "belongs to the change of revision");
    assert!(cluster.get("configmap", "owner").is_none() && cluster.get("configmap", "dependent").is_some());
}

#[test]
fn the_events_of_a_deployment_have_the_steps_of_its_rollout() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.file("web.yaml", &[deployment("web", 1), deployment("web-2", 2)].join("---\n"));
    ok(&cluster, "apply --wait -f web.yaml");
    for line in ["events --for deploy/web", "describe deploy web"] {
        shows(&cluster, line, "deployment/web ");
        shows(&cluster, line, "was scaled to 1 replicas");
        assert!(!ok(&cluster, line).contains("was scaled to 2"), "{line}");
    }
}

#[test]
fn accounts_and_namespaces_are_created_and_deleted_only_once() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.file("account.yaml", "{apiVersion: v1, kind: ServiceAccount, metadata: {name: app}}");
    ok(&cluster, "create -f account.yaml");
    fails(&cluster, "create -f account.yaml", "already exists");
    ok(&cluster, "delete -f account.yaml");
    fails(&cluster, "delete -f account.yaml", "not found");
    ok(&cluster, "delete -f account.yaml --ignore-not-found");
    cluster.file("default.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: default}}");
    fails(&cluster, "delete -f default.yaml", "default");

    cluster.file("ending.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: ending, finalizers: [a.test/b]}}");
    ok(&cluster, "apply -f ending.yaml");
    ok(&cluster, "delete ns ending --wait=false");
    fails(&cluster, "create ns ending", "is being deleted");
    fails(&cluster, "create -f ending.yaml", "ending");
}

/// It has every field of the kind.
pub(crate) const WRITTEN_ENDPOINTS: &str = "apiVersion: v1
kind: Endpoints
metadata: {name: outside, annotations: {leader: db-0}}
subsets:
- addresses:
  - {ip: 127.0.0.9, hostname: a, nodeName: n1, targetRef: {kind: Pod, name: db-0, fieldPath: 'spec.containers{db}'}}
  notReadyAddresses: [{ip: 'fd00::1'}]
  ports: [{name: sql, port: 5432, protocol: TCP, appProtocol: postgresql}]
";

#[test]
fn written_endpoints_are_read_and_changed_with_or_without_a_service() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let written = api::manifest::parse_value("manifest", WRITTEN_ENDPOINTS).unwrap();
    let services = ["a", "outside", "z"].map(|name| {
        format!("{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{ports: [{{port: 1}}]}}}}")
    });
    cluster.apply(&cluster.file("endpoints.yaml", WRITTEN_ENDPOINTS));
    assert_eq!(ok(&cluster, "get endpoints -o name"), "endpoints/outside\n");
    cluster.apply(&cluster.file("services.yaml", &services.join("\n---\n")));
    assert_eq!(ok(&cluster, "get endpoints -o name"), "endpoints/a\nendpoints/outside\nendpoints/z\n");
    shows(&cluster, "get endpoints outside", "outside 127.0.0.9:5432");
    shows(&cluster, "describe service outside", "[fd00::1]:5432");
    shows(&cluster, "describe endpoints outside", "leader");
    assert_eq!(cluster.field("endpoints", "outside", "/subsets").as_ref(), Some(&written["subsets"]));
    cluster.file("exported.yaml", &ok(&cluster, "get endpoints outside -o yaml"));
    assert_eq!(ok(&cluster, "apply -f exported.yaml"), "endpoints/outside unchanged\n");

    let columns = "custom-columns=A:.metadata.labels.a,B:.metadata.annotations.leader";
    let watch = Follower::start(&cluster, &["get", "endpoints/outside", "-w", "--no-headers", "-o", columns]);
    let next = || watch.next_line("").split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(next(), "<none> db-0");
    ok(&cluster, "label endpoints outside a=b");
    assert_eq!(next(), "b db-0");
    ok(&cluster, r#"patch endpoints outside -p {"metadata":{"annotations":{"leader":"db-1"}}}"#);
    assert_eq!(next(), "b db-1");
    let edit = |script| {
        Said::from(
            cluster
                .command(&["edit", "ep/outside"])
                .env("KUBE_EDITOR", script)
                .env("TMPDIR", cluster.working_dir())
                .output_in_time()
                .unwrap(),
        )
    };
    assert_eq!(edit("sed -i s/db-1/db-2/").stdout, "endpoints/outside edited\n");
    assert_eq!(next(), "b db-2");
    assert!(edit("sed -i s/outside/other/").stderr.contains("cannot be changed"));
    assert_eq!(cluster.field("endpoints", "outside", "/subsets").as_ref(), Some(&written["subsets"]));

    ok(&cluster, "delete endpoints outside --wait");
    assert_eq!(cluster.field("endpoints", "outside", "/metadata/annotations/leader"), None);
    fails(&cluster, "label ep outside a=c", "written endpoints \"outside\" not found");
    shows(&cluster, "why ep/outside", "outside");
}

#[test]
fn a_selector_warns_of_the_written_endpoints_that_it_removes() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let service = |name: &str, selector: &str| {
        format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{clusterIP: None, selector: {selector}}}}}"
        )
    };
    let lock = |name: &str| {
        format!("{{apiVersion: v1, kind: Endpoints, metadata: {{name: {name}, annotations: {{leader: a}}}}}}")
    };
    cluster.apply(&cluster.file("before.yaml", &[service("a", "{}"), lock("a"), lock("b")].join("\n---\n")));
    assert_eq!(ok(&cluster, "get ep -o name"), "endpoints/a\nendpoints/b\n");
    cluster.file("b.yaml", &service("b", "{app: b}"));
    assert!(run(&cluster, "diff -f b.yaml").stderr.contains("warning: the written Endpoints b"));
    for line in [r#"patch svc a -p {"spec":{"selector":{"app":"a"}}}"#, "apply -f b.yaml"] {
        let said = run(&cluster, line);
        assert!(
            said.code == Some(0) && said.stderr.matches("warning: the written Endpoints").count() == 1,
            "{said:#?}"
        );
    }
    assert_eq!(run(&cluster, "apply -f b.yaml").stderr, "");

    cluster.apply(&cluster.file("more.yaml", &[service("c", "{}"), lock("z")].join("\n---\n")));
    assert_eq!(ok(&cluster, "delete ep --all -o name"), "endpoints/z\n");
}

#[test]
fn an_edit_is_not_saved_into_a_new_object_of_the_same_name() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    cluster.apply(&cluster.file("web.yaml", &deployment("web", 0)));
    let edit = |script: &str| {
        let mut command = cluster.command(&["edit", "deploy/web"]);
        Said::from(command.env("KUBE_EDITOR", script).env("TMPDIR", cluster.working_dir()).output_in_time().unwrap())
    };
    assert_eq!(edit("sed -i '/^  namespace:/d'").stdout, "deployment.apps/web unchanged\n");
    let holdfast = format!("{} --cluster {}", env!("CARGO_BIN_EXE_holdfast"), cluster.data_dir());
    let said = edit(&format!(
        "{holdfast} delete deploy/web --wait && {holdfast} apply -f web.yaml && sed -i 's/replicas: 0/replicas: 2/'"
    ));
    assert!(said.code == Some(1) && said.stderr.contains("was deleted and created again"), "{said:#?}");
    assert_eq!(cluster.field("deploy", "web", "/spec/replicas"), Some(json!(0)));
}

#[test]
fn manifests_name_the_objects_to_edit() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {replicas: '0'}}";
    cluster.apply(&cluster.file("web.yaml", &format!("{}\n---\n{map}", deployment("web", 0))));
    let mut command = cluster.command(&["edit", "-f", "web.yaml"]);
    command.env("KUBE_EDITOR", "sed -i '/^  replicas:/s/0/2/'").env("TMPDIR", cluster.working_dir());
    assert_eq!(
        Said::from(command.output_in_time().unwrap()).stdout,
        "deployment.apps/web edited\nconfigmap/c edited\n"
    );
    assert_eq!(cluster.field("deploy", "web", "/spec/replicas"), Some(json!(2)));
    assert_eq!(cluster.field("cm", "c", "/data/replicas"), Some(json!("2")));
    cluster.file("other.yaml", "{apiVersion: example.com/v1, kind: Unknown, metadata: {name: u}}");
    fails(&cluster, "edit -f other.yaml", "1 object was skipped");
}

#[test]
fn nothing_is_asserted_of_an_object_that_does_not_exist() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    for line in ["delete node nope", "delete pod nope --force"] {
        let said = run(&cluster, line);
        assert!(said.stderr.contains("not found") && !said.stderr.contains("warning"), "{said:#?}");
    }
}

#[test]
fn a_server_that_lags_warns_of_the_written_endpoints_too() {
    let cluster = Cluster::up_with(&["--nodes=0"]);
    let (leader, followers) = cluster.leader();
    let follower = followers[0];
    let client = |server| client::Client::new(&client::ClusterAddress::Servers(vec![cluster.address(server)]));
    ok(&cluster, &format!("fault delay {follower} 200ms"));
    let service =
        "{apiVersion: v1, kind: Service, metadata: {name: outside}, spec: {clusterIP: None, selector: {a: b}}}";
    let service = api::manifest::parse("manifest", service).unwrap().remove(0).object;
    let written = api::manifest::parse_value("manifest", WRITTEN_ENDPOINTS).unwrap().into();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (_, warnings) = runtime.block_on(Box::pin(async {
        client::dynamic::apply(&client(leader), &written, &client::dynamic::WriteOptions::default()).await.unwrap();
        client::objects::apply(&client(follower), service, &client::objects::ApplyOptions::default()).await.unwrap()
    }));
    assert_eq!(warnings.len(), 1, "{warnings:?}");
}
