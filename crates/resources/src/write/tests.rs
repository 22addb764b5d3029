//! Writes on a state without a server.

use super::*;
use crate::json::elements;
use crate::json::text;
use crate::{Form, View};
use api::convert::Desired;
use api::manifest::{self, Object};
use domain::event::Registration;
use domain::record::StoreExt as _;
use domain::spec::Resources;
use domain::{Draft, EventLevel, Outcome, Request};
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use serde_json::json;

mod allocations;
mod both_apis;
mod csi;
mod lists;
mod operators;

/// Its typed fields give nearly every part of it back in another form.
const SET: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  updateStrategy: {type: RollingUpdate}
  template:
    metadata: {name: named, labels: {app: db}}
    spec:
      serviceAccountName: db
      automountServiceAccountToken: false
      securityContext: {fsGroup: 1, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchExpressions: [{key: app, operator: In, values: [db]}]}}
      tolerations: [{key: a, operator: Equal, value: b}]
      volumes:
      - {name: scratch, emptyDir: {}}
      - {name: shared, persistentVolumeClaim: {claimName: shared}}
      - {name: facts, projected: {sources: [{serviceAccountToken: {path: token}}]}}
      containers:
      - name: main
        image: db:1
        imagePullPolicy: Never
        ports: [{containerPort: 1}, {containerPort: 2, name: sql}]
        env: [{name: CPU, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}]
        resources: {limits: {memory: '134217728'}, requests: {cpu: '0'}}
        readinessProbe: {tcpSocket: {port: sql}}
        volumeMounts: [{name: data, mountPath: /data, mountPropagation: None}, {name: data, mountPath: /more}]
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteMany, ReadWriteOnce], resources: {requests: {storage: '1073741824'}}}}
";

const OTHERS: &str = "
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: LoadBalancer, selector: {app: db}, ports: [{port: 1, appProtocol: sql}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: names}, spec: {clusterIP: None}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: c, finalizers: [a.test/b]}, immutable: false, data: {k: ''}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: v},
 spec: {hostPath: {path: /v}, capacity: {storage: '1024'}, accessModes: [ReadWriteOnce]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: shared},
 spec: {storageClassName: '', accessModes: [ReadWriteOnce], resources: {requests: {storage: '1024'}}}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: a.test/b, allowVolumeExpansion: false,
 metadata: {name: s, annotations: {storageclass.kubernetes.io/is-default-class: 'false'}}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b},
 spec: {maxUnavailable: 1, selector: {matchExpressions: [{key: app, operator: In, values: [db]}]}}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: open}, spec: {podSelector: {}, egress: [{}]}}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: e}, subsets: [{notReadyAddresses: [{ip: 10.0.0.2}], ports: [{port: 1, appProtocol: sql}],
 addresses: [{ip: 10.0.0.1, hostname: a, nodeName: n1,
              targetRef: {apiVersion: v1, kind: Pod, namespace: a, name: a, uid: a, resourceVersion: '1', fieldPath: a}}]}]}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: lock, annotations: {leader: a}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: own, annotations: {a: b}}}
";

pub(crate) struct Cluster(Draft);

impl Cluster {
    pub(crate) fn new() -> Self {
        let mut cluster = Self(Draft::default());
        cluster.submit(Command::RaiseEventLevel { level: EventLevel::NEWEST });
        let capacity = Resources { cpu_milli: 1_000, memory_bytes: 1 << 30 };
        let registration = Registration { boot_id: "b".into(), capacity, pods_max: 9, ..Registration::default() };
        cluster.submit(Command::RegisterNode { node: "n1".into(), registration, running: Vec::new() });
        cluster.put(&json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "db"}})).unwrap();
        cluster
    }

    fn submit(&mut self, command: Command) {
        self.0.submit(&Request::new("user", command), 1).unwrap();
    }

    /// Returns whether the write has made a revision. Each has another time.
    fn write(&mut self, object: &Value, content: Content) -> Result<bool, String> {
        self.write_as(Some("test"), object, content)
    }

    /// A write without a manager is one over gRPC.
    fn write_as(&mut self, manager: Option<&str>, object: &Value, content: Content) -> Result<bool, String> {
        let (resource, key) = place(object);
        let (manager, unknown_fields) = (manager.map(str::to_owned), UnknownFields::Strict);
        let write = Write {
            resource: Arc::clone(resource),
            key,
            part: Part::Object,
            content,
            manager,
            unknown_fields,
            expected: None,
        };
        let now_ms = 1_000 * self.0.state().revision.0;
        let mut plan = write.plan(self.0.state(), now_ms).map_err(|refusal| refusal.message)?;
        let Some(command) = plan.command.take() else { return Ok(false) };
        let request = Request {
            actor: "user".into(),
            caller: "".into(),
            id: None,
            is_plain: false,
            expected: Some(plan.expected()),
            command,
        };
        Ok(matches!(self.0.submit(&request, now_ms).map_err(|rejection| rejection.to_string())?, Outcome::Committed(_)))
    }

    pub(crate) fn state(&self) -> &State {
        self.0.state()
    }

    pub(crate) fn put(&mut self, object: &Value) -> Result<bool, String> {
        self.write(object, Content::Upsert(object.clone()))
    }

    fn get(&self, object: &Value) -> Value {
        let ((resource, key), state) = (place(object), self.0.state());
        let item = Item::Record(resource.row.store.find(state, &key).unwrap());
        View::new(resource, Form::Object, &state.cluster).single(&item, item.version(), 0)
    }

    /// Applies a set as gRPC does.
    fn apply_typed(&mut self, set: &Value) {
        let Object::StatefulSet(wire) = manifest::parse_json(set).unwrap() else { panic!("a set") };
        let Desired { key: set, labels, annotations, spec } = api::convert::set_from_wire(&wire).unwrap();
        self.submit(Command::ApplySet { set, labels, annotations, spec });
    }

    fn revisions(&self) -> usize {
        self.0.state().sets[&Key::new("default", "db")].revisions.len()
    }

    /// Creates an object, and checks that it comes back, and that neither it nor its answer is a change.
    fn check(&mut self, object: &Value) -> Result<(), String> {
        self.write(object, Content::Create(object.clone(), 0))?;
        let (shown, mut expected) = (self.get(object), object.clone());
        schema::normalize(&mut expected, place(object).0.object_type()).unwrap();
        schema::defaults::fill(&mut expected);
        // Required fields are shown with their zeros.
        place(object).0.object_type().conform(&mut expected);
        schema::normalize(&mut expected, place(object).0.object_type()).unwrap();
        schema::defaults::fill(&mut expected);
        let mut normal = shown.clone();
        schema::normalize(&mut normal, place(object).0.object_type()).unwrap();
        schema::defaults::fill(&mut normal);
        assert_eq!(difference(&expected, &normal, ""), None, "{expected}\n{shown}");
        assert_eq!(self.write(object, Content::Replace(shown.clone())), Ok(false), "{shown}");
        assert_eq!(self.write(object, Content::Patch(PatchKind::Merge, json!({}))), Ok(false), "{shown}");
        if object["kind"] == "Endpoints" {
            assert_eq!(self.write(object, Content::Replace(self.export(object))), Ok(false), "{shown}");
        }
        Ok(())
    }

    /// An object as gRPC shows it.
    fn export(&self, object: &Value) -> Value {
        let ((resource, key), state) = (place(object), self.0.state());
        crate::objects::to_json(&api::convert::record_to_wire(state, &resource.row.store.find(state, &key).unwrap()))
    }
}

#[test]
fn an_object_cannot_grow_beyond_the_limit_of_values_and_one_beyond_it_can_be_marked() {
    let map = |keys: std::ops::Range<usize>| {
        let data: Value = keys.map(|number| (format!("{number:x}"), "")).collect();
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": data})
    };
    let mut cluster = Cluster::new();
    let name = map(0..0);
    let merge = |cluster: &mut Cluster, patch: Value| cluster.write(&name, Content::Patch(PatchKind::Merge, patch));
    assert_eq!(cluster.put(&map(0..50_000)), Ok(true));
    assert!(merge(&mut cluster, map(50_000..85_000)).unwrap_err().contains("more than 160000 values"));

    let Object::ConfigMap(wire) = manifest::parse_json(&map(0..85_000)).unwrap() else { panic!("a config map") };
    let Desired { key: config, labels, annotations, spec } = api::convert::config_map_from_wire(&wire).unwrap();
    let kind = domain::config::ConfigKind::ConfigMap;
    cluster.submit(Command::ApplyConfig { kind, config, labels, annotations, spec: Arc::new(spec) });
    assert_eq!(merge(&mut cluster, json!({"metadata": {"labels": {"a": "b"}}})), Ok(true));
    assert!(merge(&mut cluster, json!({"data": {"more": ""}})).unwrap_err().contains("more than 160000 values"));
}

fn place(object: &Value) -> (&'static Arc<Resource>, Key) {
    let resource = Resource::of_kind(text(&object["apiVersion"]), text(&object["kind"])).unwrap();
    let namespace = object["metadata"]["namespace"].as_str().unwrap_or("default");
    (resource, Key::new(if resource.is_namespaced() { namespace } else { "" }, text(&object["metadata"]["name"])))
}

/// The first part in which an object is not as it was written. Only the server's own fields may be added.
fn difference(written: &Value, shown: &Value, at: &str) -> Option<String> {
    let filled = ["clusterIP", "clusterIPs", "nodePort", "volumeName", "claimRef", "nodeName", "status"];
    match (written, shown) {
        (Value::Object(own), Value::Object(other)) => {
            let added = other.keys().filter(|name| at != "/metadata" && !filled.contains(&name.as_str()));
            own.keys().chain(added).find_map(|name| difference(&written[name], &shown[name], &format!("{at}/{name}")))
        }
        (Value::Array(own), Value::Array(other)) if own.len() == other.len() => own
            .iter()
            .zip(other)
            .enumerate()
            .find_map(|(index, (own, other))| difference(own, other, &format!("{at}/{index}"))),
        _ => (written != shown).then(|| format!("{at}: {written} came back as {shown}")),
    }
}

fn set() -> Value {
    manifest::parse_value("set.yaml", SET).unwrap()
}

fn samples() -> Vec<Value> {
    let (set, mut all) = (set(), manifest::parse_values("others.yaml", OTHERS).unwrap());
    let mut template = set["spec"]["template"].clone();
    template["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "scratch", "mountPath": "/data"}]);
    let selector = json!({"matchExpressions": [{"key": "app", "operator": "In", "values": ["db"]}]});
    for kind in ["DaemonSet", "Deployment", "ReplicaSet"] {
        all.push(json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "web"}, "spec": {"selector": selector, "template": template}}));
    }
    all.push(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare", "labels": {"a": "b"}}, "spec": template["spec"]}));
    template["spec"]["restartPolicy"] = "OnFailure".into();
    let job = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"backoffLimit": 0, "template": template}});
    all.push(json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "web"},
        "spec": {"schedule": "@daily", "timeZone": "Etc/UTC", "jobTemplate": job}}));
    all.push(json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "web", "labels": {"a": "b"}},
        "spec": {"manualSelector": true, "selector": selector, "parallelism": 2, "template": template}}));
    all.push(set);
    all
}

#[test]
fn an_object_comes_back_as_it_was_written_and_is_then_no_change() {
    let mut cluster = Cluster::new();
    for sample in samples() {
        assert_eq!(cluster.check(&sample), Ok(()), "{sample}");
    }
}

#[test]
fn an_apply_of_the_same_object_makes_no_revision() {
    for object in samples().into_iter().filter(|sample| sample["kind"] != "StatefulSet") {
        let mut cluster = Cluster::new();
        let mut apply = || cluster.write(&object, Content::Apply { object: object.clone(), force: false });
        assert_eq!([apply(), apply()], [Ok(true), Ok(false)], "{object}");
    }
}

#[test]
fn another_spelling_replaces_no_pod_and_is_that_of_later_ones() {
    let (mut cluster, set) = (Cluster::new(), set());
    cluster.apply_typed(&set);
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db-0"}});
    let first = cluster.get(&pod);
    assert_eq!(cluster.put(&set), Ok(true));
    assert_eq!((cluster.revisions(), &cluster.get(&pod)["metadata"]["uid"]), (1, &first["metadata"]["uid"]));
    cluster.write(&pod, Content::Delete(Deletion::default())).unwrap();
    let sizes =
        [&first, &cluster.get(&pod)].map(|pod| pod["spec"]["containers"][0]["resources"]["limits"]["memory"].clone());
    assert_eq!(sizes, ["128Mi", "134217728"]);
}

#[test]
fn a_change_of_the_typed_fields_is_seen_and_keeps_the_other_spellings() {
    let (mut cluster, mut set) = (Cluster::new(), set());
    cluster.put(&set).unwrap();
    let mut expected = cluster.get(&set)["spec"].take();
    for spec in [&mut set["spec"], &mut expected] {
        spec["template"]["spec"]["containers"][0]["image"] = "db:2".into();
    }
    cluster.apply_typed(&set);
    assert_eq!(cluster.get(&set)["spec"], expected);
}

#[test]
fn a_spelling_that_is_taken_back_is_gone() {
    let mut cluster = Cluster::new();
    let set = |policy: Option<&str>| {
        let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i:1", "imagePullPolicy": policy}]}});
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}})
    };
    for (policy, shown) in [(Some("Never"), "Never"), (None, "IfNotPresent")] {
        cluster.put(&set(policy)).unwrap();
        assert_eq!(cluster.get(&set(None))["spec"]["template"]["spec"]["containers"][0]["imagePullPolicy"], shown);
    }
    assert_eq!(cluster.revisions(), 1);
}

#[test]
fn people_change_only_their_own_parts_of_a_node() {
    let (mut cluster, node) = (Cluster::new(), json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}}));
    let mut patch = |patch: Value| cluster.write(&node, Content::Patch(PatchKind::Merge, patch));
    assert_eq!(patch(json!({"spec": {"unschedulable": true}})), Ok(true));
    let taints = json!([{"key": "a", "effect": "NoSchedule"}, {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]);
    assert_eq!(patch(json!({"spec": {"taints": taints}})), Ok(true));
    assert_eq!(patch(json!({"spec": {"unschedulable": null}})), Ok(true));
    assert!(patch(json!({"spec": {"providerID": "x"}})).unwrap_err().contains("the agent of the node sets it"));
    assert!(patch(json!({"metadata": {"finalizers": ["a.test/b"]}})).unwrap_err().contains("only a person removes it"));
    assert_eq!(elements(&cluster.get(&node)["spec"]["taints"]), [taints[0].clone()]);
}

fn job(more: &Value) -> Value {
    let template = json!({"spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "a:1"}]}});
    let mut job =
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "v1.2"}, "spec": {"template": template}});
    api::patch::patch(&mut job["spec"], more, PatchKind::Merge).unwrap();
    job
}

#[test]
fn a_job_gets_its_selector_and_can_be_applied_again() {
    let job = job(&json!({"completions": 2, "ttlSecondsAfterFinished": 0}));
    let apply = || Content::Apply { object: job.clone(), force: false };
    for (manager, content) in [(Some("test"), apply()), (None, Content::Upsert(job.clone()))] {
        let mut cluster = Cluster::new();
        assert_eq!(
            [cluster.write_as(manager, &job, content.clone()), cluster.write_as(manager, &job, content)],
            [Ok(true), Ok(false)]
        );
        let shown = cluster.get(&job);
        let labels = &shown["spec"]["template"]["metadata"]["labels"];
        assert_eq!(
            shown["spec"]["selector"]["matchLabels"],
            json!({"batch.kubernetes.io/controller-uid": shown["metadata"]["uid"]})
        );
        assert_eq!((&labels["job-name"], &shown["metadata"]["labels"]), (&json!("v1.2"), labels));
        assert_eq!(cluster.write(&job, Content::Replace(shown)), Ok(false));
        let mut patch = |spec| cluster.write(&job, Content::Patch(PatchKind::Merge, json!({"spec": spec})));
        assert_eq!(patch(json!({"suspend": true, "parallelism": 2})), Ok(true));
        assert!(patch(json!({"completions": 3})).unwrap_err().contains("immutable"));
    }
}

#[test]
fn fields_of_jobs_and_daemon_sets_without_an_effect_are_refused() {
    let sample = |kind: &str, more: Value| {
        let mut object = samples().into_iter().find(|sample| sample["kind"] == kind).unwrap();
        api::patch::patch(&mut object["spec"], &more, PatchKind::Merge).unwrap();
        object
    };
    let surge = json!({"updateStrategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}});
    for (object, named) in [
        (job(&json!({"podFailurePolicy": {"rules": [{"action": "Ignore"}]}})), "spec.podFailurePolicy"),
        (job(&json!({"backoffLimitPerIndex": 0})), "spec.backoffLimitPerIndex"),
        (job(&json!({"managedBy": "example.com/queue"})), "spec.managedBy"),
        (job(&json!({"selector": {"matchLabels": {"a": "b"}}})), "spec.selector"),
        (job(&json!({"completionMode": "Indexed"})), "metadata.name"),
        (sample("CronJob", json!({"timeZone": "Europe/Oslo"})), "spec.timeZone"),
        (sample("CronJob", json!({"schedule": "@every 5m"})), "spec.schedule"),
        (
            sample("CronJob", json!({"jobTemplate": {"spec": {"maxFailedIndexes": 1}}})),
            "spec.jobTemplate.spec.maxFailedIndexes",
        ),
        (sample("DaemonSet", surge), "spec.updateStrategy.rollingUpdate.maxSurge"),
    ] {
        let refusal = Cluster::new().put(&object).unwrap_err();
        assert!(refusal.contains(named), "{refusal}");
    }
}

/// The JSON pointers to all parts of a value.
fn parts(value: &Value, at: &str) -> Vec<String> {
    let inner: Vec<(String, &Value)> = match value {
        Value::Object(map) => map.iter().map(|(name, inner)| (name.replace('/', "~1"), inner)).collect(),
        Value::Array(items) => items.iter().enumerate().map(|(index, inner)| (index.to_string(), inner)).collect(),
        _ => Vec::new(),
    };
    let with_parts = |(name, inner)| [parts(inner, &format!("{at}/{name}")), vec![format!("{at}/{name}")]].concat();
    inner.into_iter().flat_map(with_parts).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(600) })]

    #[test]
    fn an_edited_object_is_refused_or_comes_back(
        mut sample in proptest::sample::select(samples()),
        edits in proptest::collection::vec(any::<(Index, Index)>(), 1..4),
    ) {
        let values = [json!(null), json!(0), json!(7), json!(false), json!(true), json!(""), json!("1"), json!("a"), json!([]), json!({}), json!([{}])];
        for (place, choice) in edits {
            let places: Vec<_> = parts(&sample, "").into_iter().filter(|at| !["/apiVersion", "/kind"].contains(&at.as_str())).collect();
            let part = sample.pointer_mut(place.get::<String>(&places)).unwrap();
            match part.as_array_mut() {
                Some(list) if choice.index(2) == 0 => list.reverse(),
                _ => part.clone_from(choice.get(&values)),
            }
        }
        let mut cluster = Cluster::new();
        let before = cluster.0.state().revision;
        prop_assert!(cluster.check(&sample).is_ok() || cluster.0.state().revision == before);
    }
}

#[test]
fn the_options_of_a_template_pass_through_both_apis_and_replace_no_pod() {
    let (mut cluster, mut set) = (Cluster::new(), set());
    let options = |set: &Value| {
        let spec = &set["spec"]["template"]["spec"];
        json!([
            spec["containers"][0]["imagePullPolicy"],
            spec["automountServiceAccountToken"],
            spec["enableServiceLinks"]
        ])
    };
    let typed = |cluster: &Cluster| cluster.export(&self::set());
    cluster.put(&set).unwrap();
    assert_eq!(options(&typed(&cluster)), json!(["Never", false, null]));

    let spec = &mut set["spec"]["template"]["spec"];
    (spec["containers"][0]["imagePullPolicy"], spec["enableServiceLinks"]) = ("Always".into(), false.into());
    cluster.apply_typed(&set);
    assert_eq!(
        [options(&typed(&cluster)), options(&cluster.get(&set))],
        [(); 2].map(|()| json!(["Always", false, false]))
    );

    // The export of each API is no new template for the other.
    cluster.apply_typed(&cluster.get(&set));
    cluster.put(&typed(&cluster)).unwrap();
    assert_eq!((options(&cluster.get(&set)), cluster.revisions()), (json!(["Always", false, false]), 1));
}

#[test]
fn only_the_spec_of_a_budget_raises_its_generation() {
    let mut cluster = Cluster::new();
    for (label, count, generation) in [("a", 1, 1), ("b", 1, 1), ("b", 2, 2)] {
        let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "b", "labels": {"x": label}},
            "spec": {"maxUnavailable": count, "selector": {}}});
        assert_eq!(cluster.put(&budget), Ok(true));
        assert_eq!(cluster.get(&budget)["metadata"]["generation"], generation);
    }
}

#[test]
fn the_name_of_an_account_overrides_its_alias_in_both_apis() {
    let (mut cluster, set) = (Cluster::new(), set());
    cluster.put(&set).unwrap();
    let mut export = cluster.get(&set);
    export["spec"]["template"]["spec"]["serviceAccountName"] = domain::DEFAULT_ACCOUNT.into();
    cluster.apply_typed(&export);
    assert_eq!(cluster.state().sets[&Key::new("default", "db")].spec.template.account(), domain::DEFAULT_ACCOUNT);
}

#[test]
fn a_pod_takes_its_own_export_and_no_other_pull_policy() {
    let (mut cluster, set) = (Cluster::new(), set());
    cluster.put(&set).unwrap();
    let bare = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare"}, "spec": {"containers": [{"name": "c", "image": "i:1"}]}});
    let mut apply = |object: &Value| {
        let Object::Pod(wire) = manifest::read_json(object).unwrap().0 else { panic!("{object}") };
        let (pod, template) = api::convert::pod_from_wire(&wire).unwrap();
        let command = Command::ApplyPod { pod, template: Arc::new(template) };
        let request = Request::new("user", command);
        let is_taken = cluster.0.submit(&request, 1).is_ok();
        (
            is_taken,
            cluster.get(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db-0"}})),
            cluster.get(object),
        )
    };
    let (_, member, mut export) = apply(&bare);
    assert!(apply(&member).0 && apply(&export).0);
    export["spec"]["containers"][0]["imagePullPolicy"] = "Never".into();
    assert!(!apply(&export).0);
}

#[test]
fn a_job_is_not_made_again_beside_the_pod_that_its_deletion_has_left() {
    let mut cluster = Cluster::new();
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "once"},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}}});
    cluster.put(&job).unwrap();
    cluster.write(&job, Content::Delete(Deletion::default())).unwrap();
    assert!(cluster.put(&job).unwrap_err().contains("of a former job of this name may still run"));
}

#[test]
fn only_an_export_keeps_the_spelling_of_an_object_that_was_created_on_a_whole_second() {
    let (mut cluster, set) = (Cluster::new(), set());
    cluster.put(&set).unwrap();
    assert!(cluster.state().sets[&Key::new("default", "db")].meta.created_at_ms.is_multiple_of(1_000));
    let (shown, export) = (cluster.get(&set), cluster.export(&set));
    cluster.write(&set, Content::Replace(export.clone())).unwrap();
    assert_eq!(cluster.get(&set)["spec"], shown["spec"]);

    // A Kubernetes client happens to choose the spelling of the export.
    let mut edited = cluster.get(&set);
    edited["spec"]["template"] = export["spec"]["template"].clone();
    cluster.write(&set, Content::Replace(edited)).unwrap();
    let names = |set: &Value| {
        elements(&set["spec"]["template"]["spec"]["volumes"]).iter().map(|one| one["name"].clone()).collect::<Value>()
    };
    assert_ne!(names(&export), names(&shown));
    assert_eq!(names(&cluster.get(&set)), names(&export));
}

#[test]
fn the_name_of_a_template_is_removed_over_grpc_too() {
    let (mut cluster, mut set) = (Cluster::new(), set());
    cluster.put(&set).unwrap();
    assert_eq!(crate::json::take(&mut set["spec"]["template"]["metadata"], "name"), "named");
    cluster.apply_typed(&set);
    assert_eq!((&cluster.get(&set)["spec"]["template"]["metadata"]["name"], cluster.revisions()), (&Value::Null, 1));
}

#[test]
fn the_deletion_of_a_node_names_the_volumes_of_a_thousand_pods_and_counts_the_others() {
    let mut cluster = Cluster::new();
    let capacity = Resources { cpu_milli: 1_000, memory_bytes: 1 << 30 };
    let registration = Registration { boot_id: "b".into(), capacity, pods_max: 2_000, ..Registration::default() };
    cluster.submit(Command::RegisterNode { node: "n2".into(), registration, running: Vec::new() });
    for number in 0..1_002 {
        let (metadata, size) = (json!({"name": format!("a{number}")}), json!({"storage": "1Mi"}));
        let volume =
            json!({"hostPath": {"path": format!("/a{number}")}, "capacity": size, "accessModes": ["ReadWriteOnce"]});
        let claim = json!({"storageClassName": "", "resources": {"requests": size}, "accessModes": ["ReadWriteOnce"]});
        let pod = json!({"nodeName": "n2", "containers": [{"name": "c", "image": "i"}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": metadata["name"]}}]});
        for (kind, spec) in [("PersistentVolume", volume), ("PersistentVolumeClaim", claim), ("Pod", pod)] {
            cluster.put(&json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec})).unwrap();
        }
    }
    let node = domain::record::Store::Nodes.find(cluster.state(), &Key::cluster_wide("n2")).unwrap();
    let warnings = advice::of_deletion(cluster.state(), &node, &Deletion::default());
    assert_eq!(warnings.iter().filter(|warning| warning.contains("cannot refuse")).count(), 1_000);
    assert_eq!(warnings.last().unwrap(), "2 more pods with volumes are left out");
}

#[test]
fn a_patch_of_scale_may_name_the_kind_of_its_workload() {
    let mut cluster = Cluster::new();
    let set = manifest::parse_value("set", SET).unwrap();
    cluster.put(&set).unwrap();
    let (resource, key) = place(&set);
    let mut scale = |content| {
        let write = Write {
            resource: Arc::clone(resource),
            key: key.clone(),
            part: Part::Scale,
            content,
            manager: Some("test".to_owned()),
            unknown_fields: UnknownFields::Strict,
            expected: None,
        };
        let plan = write.plan(cluster.state(), 1).map_err(|refusal| refusal.message)?;
        cluster.submit(plan.command.unwrap());
        Ok::<_, String>(cluster.get(&set)["spec"]["replicas"].clone())
    };
    let body =
        |kind: &str, replicas: u32| json!({"kind": kind, "metadata": {"name": "db"}, "spec": {"replicas": replicas}});
    assert_eq!(scale(Content::Patch(PatchKind::ApiServer, body("StatefulSet", 2))), Ok(json!(2)));
    let mut with_version = body("StatefulSet", 3);
    with_version["apiVersion"] = "apps/v1".into();
    assert_eq!(scale(Content::Patch(PatchKind::Merge, with_version)), Ok(json!(3)));
    for wrong in [Content::Patch(PatchKind::Merge, body("Deployment", 4)), Content::Replace(body("StatefulSet", 4))] {
        assert!(scale(wrong).unwrap_err().contains("does not match"));
    }
}
