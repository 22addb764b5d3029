//! The warnings about fields without effect, over gRPC and in the command line.

use serde_json::json;

use crate::harness::Cluster;
use crate::other_kinds::{ok, run, shows};
use crate::sets::idle;

const OTHERS: &str = "
{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: i, securityContext: {privileged: true}}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: s}, spec: {clusterIP: None, trafficDistribution: PreferClose}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: c}, provisioner: a.test/b, mountOptions: [hard]}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: v},
 spec: {hostPath: {path: /v}, capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: c},
 spec: {volumeAttributesClassName: fast, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
";
const FIELDS: [&str; 6] = [
    "`schedulerName`",
    "`privileged`",
    "`trafficDistribution`",
    "`mountOptions`",
    "`hostPath`",
    "`volumeAttributesClassName`",
];

#[test]
fn each_field_without_effect_gets_one_warning() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let text = format!("{}---{OTHERS}", idle("web", 0, "schedulerName: mine"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let _inside = runtime.enter();
    let client = client::Client::new(&client::ClusterAddress::parse(Some(&cluster.data_dir())));
    let options = client::objects::ApplyOptions { dry_run: true, ..Default::default() };
    for (document, field) in api::manifest::parse("manifest", &text).unwrap().into_iter().zip(FIELDS) {
        let (_, warnings) =
            runtime.block_on(Box::pin(client::objects::apply(&client, document.object, &options))).unwrap();
        assert!(warnings.len() == 1 && warnings[0].starts_with(field), "{field}: {warnings:?}");
    }
    cluster.file("all.yaml", &text);
    for line in ["create -f all.yaml", "apply -f all.yaml"] {
        let said = run(&cluster, line);
        assert!(
            said.code == Some(0) && FIELDS.iter().all(|field| said.stderr.matches(field).count() == 1),
            "{said:#?}"
        );
    }

    // A change is warned only of its own fields.
    assert_eq!(run(&cluster, "label sts web a=b").stderr, "");
    let said = run(&cluster, &format!("patch sts web -p {}", json!({"spec": {"template": {"spec": {"priority": 1}}}})));
    assert!(said.stderr.contains("`priority` is kept") && said.stderr.lines().count() == 1, "{said:#?}");
}

#[test]
fn an_apply_that_ends_a_set_is_answered() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    cluster.apply(&cluster.file("web.yaml", &idle("web", 0, "")));
    ok(&cluster, r#"patch sts web -p {"metadata":{"finalizers":["a.test/b"]}}"#);
    shows(&cluster, "delete sts web", "deletion requested");
    shows(&cluster, r#"patch sts web -p {"metadata":{"finalizers":null}}"#, "patched");
    assert_eq!(cluster.get("sts", "web"), None);
}
