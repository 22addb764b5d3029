//! A program that uses every public item that `holdfast-client` has gained between the commits 02f4c64 and 7922c12. Users have
//! programs like this one, so it must compile and run with every later version. Do not edit it.
//!
//! Messages of `v1` may get new fields, so they are built with `..Default::default()`.

use holdfast_client::dynamic::Deleted;
use holdfast_client::objects::{self, ApplyOptions, DeleteOptions};
use holdfast_client::testing::LocalCluster;
use holdfast_client::{Client, Resource, v1};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The pod gets no node. gRPC calls no webhook, and warns of that.
const MANIFEST: &str = "
apiVersion: v1
kind: Pod
metadata: {name: tuned}
spec:
  nodeSelector: {place: nowhere}
  activeDeadlineSeconds: 60
  readinessGates: [{conditionType: example.com/open}]
  securityContext: {sysctls: [{name: kernel.shm_rmid_forced, value: '1'}]}
  containers: [{name: main, image: busybox, volumeMounts: [{name: scratch, mountPath: /data, mountPropagation: HostToContainer}]}]
  volumes:
  - name: scratch
    ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  replicas: 0
  selector: {matchExpressions: [{key: app, operator: Exists}]}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: busybox}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: judge}
webhooks:
- name: judge.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  clientConfig: {service: {namespace: default, name: judge}}
  rules: [{apiGroups: [''], apiVersions: [v1], resources: [configmaps], operations: [CREATE, DELETE]}]
";

/// Runs against a cluster of this `holdfast`.
pub(crate) fn run(holdfast: &str) -> Outcome {
    let cluster =
        LocalCluster::start_with(holdfast, &["--servers=1", "--nodes=1", "--runtime=process", "--network=host"]);
    cluster.apply(MANIFEST);
    tokio::runtime::Runtime::new()?.block_on(async {
        let client: Client = cluster.client();
        // A spawned task shows that the futures are Send.
        let task = tokio::spawn(async move {
            Box::pin(fields(&client)).await?;
            Box::pin(warnings(&client)).await
        });
        task.await?
    })
}

async fn fields(client: &Client) -> Outcome {
    let pod: v1::Pod = client.get("default", "tuned").await?;
    let spec = pod.spec.ok_or("no spec")?;
    assert_eq!(spec.active_deadline_seconds, Some(60_i64));
    let gate = v1::PodReadinessGate { condition_type: String::from("example.com/open"), ..Default::default() };
    assert_eq!(spec.readiness_gates, [gate]);
    let sysctl =
        v1::Sysctl { name: String::from("kernel.shm_rmid_forced"), value: String::from("1"), ..Default::default() };
    assert_eq!(spec.security_context.ok_or("no security context")?.sysctls, [sysctl]);
    assert_eq!(spec.containers[0].volume_mounts[0].mount_propagation, "HostToContainer");
    let source: v1::EphemeralVolumeSource = spec.volumes[0].ephemeral.clone().ok_or("no ephemeral volume")?;
    let claim: v1::PersistentVolumeClaim = source.volume_claim_template.ok_or("no template")?;
    assert_eq!(claim.spec.ok_or("no spec")?.access_modes, ["ReadWriteOnce"]);

    let set: v1::StatefulSet = client.get("default", "web").await?;
    let selector = set.spec.and_then(|spec| spec.selector).ok_or("no selector")?;
    let expressions: Vec<v1::LabelSelectorRequirement> = selector.match_expressions;
    assert_eq!(expressions[0].operator, "Exists");
    Ok(())
}

async fn warnings(client: &Client) -> Outcome {
    let _: [Vec<String>; 7] = [
        v1::BudgetReply::default().warnings,
        v1::ConfigMapReply::default().warnings,
        v1::DeleteReply::default().warnings,
        v1::ListProblemsReply::default().warnings,
        v1::NodeReply::default().warnings,
        v1::RemoveNodeReply::default().warnings,
        v1::SecretReply::default().warnings,
    ];
    let metadata = v1::ObjectMeta { name: "map".into(), namespace: "default".into(), ..Default::default() };
    let map = v1::ConfigMap { metadata: Some(metadata), ..Default::default() };
    let (_, warnings) = objects::apply(client, map.into(), &ApplyOptions::default()).await?;
    assert!(warnings.concat().contains("judge"), "{warnings:?}");
    let options = DeleteOptions::default();
    let deleted: Deleted =
        objects::delete_with_warnings(client, Resource::ConfigMap, "default", "map", &options).await?;
    assert!(deleted.is_gone && deleted.warnings.concat().contains("judge"), "{deleted:?}");
    Ok(())
}
