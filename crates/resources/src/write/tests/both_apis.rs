//! gRPC and the Kubernetes API agree on the table of types.

use super::*;
use api::convert::command_from_wire;
use api::v1;
use proptest::collection::{btree_map, vec};
use proptest::sample::select;
use std::collections::BTreeMap;

const OBJECTS: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      tolerations: [{key: a, operator: Exists, effect: NoExecute}]
      volumes: [{name: facts, projected: {sources: [{configMap: {name: c, optional: true}}]}}]
      containers: [{name: main, image: 'db:1', readinessProbe: {tcpSocket: {port: 1}}, env: [{name: A, value: a}]}]
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: one}, spec: {containers: [{name: main, image: 'db:1'}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{name: sql, port: 1}]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: c}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: v},
 spec: {csi: {driver: dir.holdfast.dev, volumeHandle: v}, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce]}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: s}, provisioner: dir.holdfast.dev}
";

/// The places at which the objects above can keep a field. gRPC takes any place, so some of them are wrong.
const PLACES: [&str; 12] = [
    "",
    "containers/main/",
    "containers/main/securityContext/",
    "containers/main/readinessProbe/tcpSocket/",
    "securityContext/",
    "tolerations/0/",
    "volumes/facts/projected/sources/0/",
    "initContainers/none/",
    "ports/sql/",
    "csi/",
    "nodeSelector/",
    "affinity/nodeAffinity/",
];

fn objects() -> Vec<Value> {
    manifest::parse_values("objects", OBJECTS).unwrap()
}

/// The kept fields of each message of an object.
fn kept_fields(object: &mut Object) -> Vec<&mut BTreeMap<String, String>> {
    fn of_claim(claim: &mut v1::PersistentVolumeClaim) -> &mut BTreeMap<String, String> {
        &mut claim.spec.as_mut().unwrap().kept_fields
    }
    match object {
        Object::StatefulSet(set) => {
            let spec = set.spec.as_mut().unwrap();
            let of_pods = &mut spec.template.as_mut().unwrap().spec.as_mut().unwrap().kept_fields;
            vec![of_pods, of_claim(&mut spec.volume_claim_templates[0])]
        }
        Object::Pod(pod) => vec![&mut pod.spec.as_mut().unwrap().kept_fields],
        Object::Service(service) => vec![&mut service.spec.as_mut().unwrap().kept_fields],
        Object::PersistentVolumeClaim(claim) => vec![of_claim(claim)],
        Object::PersistentVolume(volume) => vec![&mut volume.spec.as_mut().unwrap().kept_fields],
        Object::StorageClass(class) => vec![&mut class.kept_fields],
        other => panic!("{other:?} keeps no fields"),
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaves = select(vec![
        json!(null),
        json!(true),
        json!(7),
        json!(-1),
        json!(1.5),
        json!(1_u64 << 40),
        json!(""),
        json!("false"),
        json!("a"),
        json!({}),
        json!([]),
    ]);
    let names = ["name", "type", "path", "options", "value", "cpu", "secretRef", "labelSelector", "maxSkew", "x"];
    leaves.prop_recursive(3, 12, 3, move |inner| {
        let map = btree_map(select(names.to_vec()), inner.clone(), 1..3).prop_map(Value::from_iter);
        prop_oneof![map, vec(inner, 1..3).prop_map(Value::from)]
    })
}

/// Applies an object over gRPC with the value in every field that may be kept at one place. Then checks all objects of the cluster.
fn check_kept(object: &Value, place: &str, value: &Value) {
    let mut wire = manifest::parse_json(object).unwrap();
    for field in manifest::kept_field_names() {
        let mut more = wire.clone();
        for kept in kept_fields(&mut more) {
            kept.insert(format!("{place}{field}"), value.to_string());
        }
        // The name of an account is checked.
        if command_from_wire(&more).is_ok() {
            wire = more;
        }
    }
    assert!(kept_fields(&mut wire).iter().all(|kept| kept.len() > 50), "{wire:?}");
    let mut cluster = Cluster::new();
    cluster.submit(command_from_wire(&wire).unwrap().unwrap());

    let state = cluster.state().clone();
    let mut checked = Vec::new();
    for resource in Resource::all().iter().filter(|resource| resource.row.store != domain::record::Store::Log) {
        for record in resource.row.store.range(&state, &Key::default()) {
            let item = Item::Record(record);
            let rendered = View::new(resource, Form::Object, &state.cluster).single(&item, item.version(), 0);
            assert_eq!(schema::check(&rendered, resource.object_type()), Ok(Vec::new()), "{rendered}");
            if resource.kind.is_some() {
                let label = json!({"metadata": {"labels": {"new": "label"}}});
                assert_eq!(cluster.write(&rendered, Content::Patch(PatchKind::Merge, label)), Ok(true), "{rendered}");
            }
            checked.push(rendered["kind"].clone());
        }
    }
    assert!(checked.contains(&object["kind"]), "{checked:?}");
    assert!(object["kind"] != "StatefulSet" || checked.contains(&"Pod".into()), "{checked:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_json_in_kept_fields_leaves_objects_that_clients_can_read_and_label(
        object in select(objects()), place in prop_oneof![Just(""), select(PLACES.to_vec())], value in any_json(),
    ) {
        check_kept(&object, place, &value);
    }
}

#[test]
fn a_set_with_kept_fields_of_a_wrong_type_is_scaled_without_a_new_revision() {
    let set = &objects()[0];
    let mut wire = manifest::parse_json(set).unwrap();
    for (kept, field) in
        kept_fields(&mut wire).into_iter().zip(["automountServiceAccountToken", "volumeAttributesClassName"])
    {
        kept.insert(field.to_owned(), r#"["false"]"#.to_owned());
    }
    let mut cluster = Cluster::new();
    cluster.submit(command_from_wire(&wire).unwrap().unwrap());
    assert_eq!(cluster.write(set, Content::Patch(PatchKind::Merge, json!({"spec": {"replicas": 2}}))), Ok(true));
    assert_eq!((&cluster.get(set)["spec"]["replicas"], cluster.revisions()), (&json!(2), 1));
}

#[test]
fn a_claim_with_a_kept_field_of_a_wrong_type_grows() {
    let [.., mut claim, mut volume, mut class] = <[Value; 6]>::try_from(objects()).unwrap();
    class["allowVolumeExpansion"] = true.into();
    volume["spec"]["storageClassName"] = "s".into();
    claim["spec"]["storageClassName"] = "s".into();
    claim["spec"]["volumeAttributesClassName"] = 5.into();
    let mut cluster = Cluster::new();
    for object in [&class, &volume, &claim] {
        cluster.submit(command_from_wire(&manifest::parse_json(object).unwrap()).unwrap().unwrap());
    }
    let patch = json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}});
    assert_eq!(cluster.write(&claim, Content::Patch(PatchKind::Merge, patch)), Ok(true));
}

/// Each patch makes the set faulty for Kubernetes.
const FAULTS: &str = "
- {template: {spec: {automountServiceAccountToken: 'false'}}}
- {template: {spec: {enableServiceLinks: 1}}}
- {template: {spec: {priority: high}}}
- {template: {spec: {dnsPolicy: Sometimes}}}
- {template: {spec: {imagePullSecrets: [secret]}}}
- {template: {spec: {topologySpreadConstraints: {maxSkew: 1}}}}
- {template: {spec: {securityContext: {seccompProfile: RuntimeDefault}}}}
- {template: {spec: {hostname: Not_A_Name}}}
- {template: {spec: {restartPolicy: Never}}}
- {template: {spec: {tolerations: [{key: a, operator: Exists, effect: NoSchedule, tolerationSeconds: 5}]}}}
- {template: {spec: {tolerations: [{key: a, operator: Exists, effect: NoExecute, tolerationSeconds: soon}]}}}
- {template: {spec: {containers: [{name: main, image: a, terminationMessagePolicy: Log}]}}}
- {template: {spec: {containers: [{name: main, image: a, terminationMessagePath: 5}]}}}
- {template: {spec: {containers: [{name: main, image: a, imagePullPolicy: Often}]}}}
- {template: {spec: {containers: [{name: main, image: a, readinessProbe: {tcpSocket: {port: '80'}}}]}}}
- {template: {spec: {containers: [{name: main, image: a, ports: [{containerPort: 1, name: a-name-that-is-too-long}]}]}}}
- {template: {spec: {containers: [{name: main, image: a, resources: {requests: {cpu: 2}, limits: {cpu: 1}}}]}}}
- {template: {spec: {containers: [{name: main, image: a, volumeMounts: [{name: none, mountPath: /a}]}]}}}
- {template: {spec: {containers: [{name: main}]}}}
- {template: {metadata: {labels: {app: other}}}}
- {selector: null}
- {replicas: -1}
- {paused: true}
";

#[test]
fn a_manifest_that_the_kubernetes_api_refuses_gets_a_refusal_or_a_warning_over_grpc() {
    let read = |set: &Value| {
        let content = manifest::read("set.json", &set.to_string());
        let is_refused =
            content.documents.first().is_none_or(|document| !api::convert::findings(&document.object).is_empty());
        (is_refused, content.objections)
    };
    let good = objects().remove(0);
    assert_eq!((Cluster::new().put(&good), read(&good)), (Ok(true), (false, Vec::new())));
    let mut warned_count = 0;
    for fault in elements(&manifest::parse_value("faults", FAULTS).unwrap()) {
        let set = api::patch::patched(good.clone(), &json!({"spec": fault}), PatchKind::Merge).unwrap();
        let refusal = Cluster::new().put(&set).expect_err(&fault.to_string());
        let (is_refused, objections) = read(&set);
        assert_eq!(is_refused, objections.is_empty(), "{fault}: {refusal}");
        for objection in &objections {
            let (path, _) =
                objection.message.strip_prefix("Kubernetes would refuse this: ").unwrap().split_once(": ").unwrap();
            assert!(refusal.contains(path), "{objection}\n{refusal}");
        }
        warned_count += usize::from(!is_refused);
    }
    assert_eq!(warned_count, 2, "only the port in quotes and `paused` are right as messages");
}

#[test]
fn flags_of_yaml_1_1_and_exported_objects_get_no_warning() {
    let mut set = objects().remove(0);
    set["spec"]["template"]["spec"]["shareProcessNamespace"] = "yes".into();
    let json = set.to_string();
    let yaml = format!("# not JSON\n{json}");
    assert_eq!(manifest::read("set.yaml", &yaml.replace(r#""yes""#, " yes")).objections, []);
    for quoted in [json, yaml.replace(r#""yes""#, " 'yes'")] {
        assert_eq!(manifest::read("set.yaml", &quoted).mistakes.len(), 1, "{quoted}");
    }
    for object in objects() {
        let mut cluster = Cluster::new();
        cluster.submit(command_from_wire(&manifest::parse_json(&object).unwrap()).unwrap().unwrap());
        assert_eq!(manifest::read("export.json", &cluster.export(&object).to_string()).objections, []);
    }
}

#[test]
fn a_change_that_only_grpc_allows_gets_a_warning() {
    let class = |mode: &str| {
        let mut class = objects().remove(5);
        class["volumeBindingMode"] = mode.into();
        manifest::parse_json(&class).unwrap()
    };
    assert_eq!(manifest::objections_to_change(&class("Immediate"), &class("Immediate")), [""; 0]);
    let warnings = manifest::objections_to_change(&class("Immediate"), &class("WaitForFirstConsumer"));
    assert!(
        matches!(&warnings[..], [only] if only.contains("volumeBindingMode") && only.contains("immutable")),
        "{warnings:?}"
    );
}
