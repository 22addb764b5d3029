//! The messages about manifests, case by case.

use super::*;
use crate::v1;

const SEED_PARALLEL: &str = "\
apiVersion: apps/v1
kind: statefulset
metadata:
  name: sample-statefulset-parallel
spec
  podManagementPolicy: Parallel
  serviceName: sample-statefulset-parallel
  replicas: 3
  selector:
    matchLabels:
      app: sample-app
  template:
    metadata:
      labels:
        app: sample-app
    spec:
      containers:
      - naem: nginx-container
        image: nginx:1.16
";

const WEB: &str = "\
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: web
spec:
  serviceName: web
  replicas: 3
  selector:
    matchLabels:
      app: web
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 1
      maxUnavailable: 50%
  template:
    metadata:
      labels:
        app: web
    spec:
      containers:
      - name: nginx
        image: nginx:1.16
        env:
        - name: DEBUG
          value: \"true\"
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        ports:
        - name: http
          containerPort: 80
        resources:
          requests:
            cpu: 0.5
            memory: 1073741824
        readinessProbe:
          httpGet:
            path: /
            port: 80
        livenessProbe:
          tcpSocket:
            port: http
        volumeMounts:
        - name: www
          mountPath: /usr/share/nginx/html
  volumeClaimTemplates:
  - metadata:
      name: www
    spec:
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 1Gi
      storageClassName: csi-fs-sc
";

fn errors(text: &str) -> Vec<String> {
    match parse("f.yaml", text) {
        Ok(_) => Vec::new(),
        Err(errors) => errors.iter().map(ToString::to_string).collect(),
    }
}

fn set_of(document: &Document) -> &v1::StatefulSet {
    let Object::StatefulSet(set) = &document.object else { panic!("a set, not {:?}", document.object.kind()) };
    set
}

#[test]
fn the_broken_example_shows_all_of_its_mistakes() {
    assert_eq!(
        errors(SEED_PARALLEL),
        [
            "f.yaml:2:7: kind \"statefulset\": did you mean \"StatefulSet\"?",
            "f.yaml:5:1: `spec` needs a colon: `spec:`",
            "f.yaml:18:9: unknown field `naem`, did you mean `name`? (in spec.template.spec.containers[0])",
        ]
    );
}

#[test]
fn a_whole_set_is_read() {
    let documents = parse("f.yaml", WEB).unwrap();
    let set = set_of(&documents[0]);
    let spec = set.spec.as_ref().unwrap();
    assert_eq!((documents[0].object.name(), documents[0].object.namespace(), documents[0].line), ("web", "default", 1));
    assert_eq!((spec.replicas, spec.service_name.as_str()), (Some(3), "web"));
    let rolling = spec.update_strategy.as_ref().unwrap().rolling_update.as_ref().unwrap();
    assert_eq!((rolling.partition, rolling.max_unavailable.as_deref()), (Some(1), Some("50%")));
    let container = &spec.template.as_ref().unwrap().spec.as_ref().unwrap().containers[0];
    let requests = &container.resources.as_ref().unwrap().requests;
    assert_eq!((requests["cpu"].as_str(), requests["memory"].as_str()), ("0.5", "1073741824"));
    assert_eq!(container.readiness_probe.as_ref().unwrap().http_get.as_ref().unwrap().port, "80");
    assert_eq!(container.liveness_probe.as_ref().unwrap().tcp_socket.as_ref().unwrap().port, "http");
    assert_eq!(container.env[1].value_from.as_ref().unwrap().field_ref.as_ref().unwrap().field_path, "status.podIP");
    let claim = spec.volume_claim_templates[0].spec.as_ref().unwrap();
    assert_eq!(claim.storage_class_name.as_deref(), Some("csi-fs-sc"));
}

#[test]
fn what_is_written_can_be_read_again() {
    let documents = parse("f.yaml", WEB).unwrap();
    let yaml = to_yaml(&documents[0].object).unwrap();
    let json = to_json(&documents[0].object).unwrap();
    assert_eq!(parse("again.yaml", &yaml).unwrap()[0].object, documents[0].object, "{yaml}");
    assert_eq!(parse("again.json", &json).unwrap()[0].object, documents[0].object, "{json}");
    let list = [documents[0].object.clone(), v1::Service::default().into()];
    for text in [list_to_yaml(&list).unwrap(), list_to_json(&list).unwrap()] {
        let again: Vec<_> = parse("list", &text).unwrap().into_iter().map(|document| document.object).collect();
        assert_eq!(again, list);
    }
}

#[test]
fn json_is_spelled_as_kubernetes_does() {
    let pod = v1::Pod {
        metadata: Some(v1::ObjectMeta {
            name: "web-0".into(),
            labels: [("app".to_owned(), "web".to_owned())].into(),
            deletion_grace_period_seconds: Some(0),
            ..Default::default()
        }),
        status: Some(v1::PodStatus {
            phase: "Unknown".into(),
            pod_ip: "127.64.0.1".into(),
            host_ip: "127.0.0.1".into(),
            container_statuses: vec![v1::ContainerStatus { name: "c".into(), ..Default::default() }],
            hold: Some(v1::Hold { since_revision: 7, node: "n2".into(), ..Default::default() }),
            ..Default::default()
        }),
        ..Default::default()
    };
    let set = v1::StatefulSet {
        status: Some(v1::StatefulSetStatus::default()),
        spec: Some(v1::StatefulSetSpec { replicas: Some(0), ..Default::default() }),
        ..Default::default()
    };
    let service = v1::Service {
        spec: Some(v1::ServiceSpec {
            cluster_ip: "None".into(),
            ports: vec![v1::ServicePort { port: 80, target_port: Some("8080".into()), ..Default::default() }],
            ..Default::default()
        }),
        ..Default::default()
    };
    let table: [(Object, &str); 3] = [
        (
            pod.into(),
            r#"{"apiVersion":"v1","kind":"Pod","metadata":{"name":"web-0","labels":{"app":"web"},"deletionGracePeriodSeconds":0},"status":{"phase":"Unknown","podIP":"127.64.0.1","hostIP":"127.0.0.1","containerStatuses":[{"name":"c","ready":false,"restartCount":0}],"hold":{"sinceRevision":7,"node":"n2"}}}"#,
        ),
        (
            set.into(),
            r#"{"apiVersion":"apps/v1","kind":"StatefulSet","spec":{"replicas":0},"status":{"replicas":0,"availableReplicas":0}}"#,
        ),
        (
            service.into(),
            r#"{"apiVersion":"v1","kind":"Service","spec":{"clusterIP":"None","ports":[{"port":80,"targetPort":8080}]}}"#,
        ),
    ];
    for (object, json) in table {
        assert_eq!(serde_json::to_string(&object).unwrap(), json);
        assert_eq!(parse("f.json", json).unwrap()[0].object, object);
    }
}

/// Mistakes: the valid text, the text that replaces it, and the expected message.
const MISTAKES: [(&str, &str, &str); 21] = [
    ("replicas: 3", "replica: 3", "f.yaml:7:3: unknown field `replica`, did you mean `replicas`? (in spec)"),
    ("replicas: 3", "colour: red", "f.yaml:7:3: unknown field `colour` (in spec)"),
    ("replicas: 3", "replicas: three", "f.yaml:7:13: `replicas` must be a number, not the string \"three\" (in spec)"),
    ("replicas: 3", "replicas: 3.5", "f.yaml:7:13: `replicas` must be a whole number, not the number 3.5 (in spec)"),
    (
        "replicas: 3",
        "replicas: 3000000000",
        "f.yaml:7:13: `replicas` must be between -2147483648 and 2147483647, not 3000000000 (in spec)",
    ),
    ("app: web", "app: 5", "f.yaml:10:12: `app` must be a string, not the number 5 (in spec.selector.matchLabels)"),
    (
        "app: web",
        "app: true",
        "f.yaml:10:12: `app` must be a string, not the boolean true (in spec.selector.matchLabels)",
    ),
    (
        "matchLabels:\n      app: web",
        "matchLabels: web",
        "f.yaml:9:18: `matchLabels` must be a map, not the string \"web\" (in spec.selector)",
    ),
    (
        "accessModes:\n      - ReadWriteOncePod",
        "accessModes: all",
        "f.yaml:52:20: `accessModes` must be a list, not the string \"all\" (in spec.volumeClaimTemplates[0].spec)",
    ),
    (
        "      containers:",
        "      ephemeralContainers: [{name: a}]\n      containers:",
        "f.yaml:21:7: `ephemeralContainers` is not supported here: use holdfast exec (in spec.template.spec)",
    ),
    (
        "mountPath:",
        "recursiveReadOnly: Enabled\n          mountPath:",
        "f.yaml:47:11: `recursiveReadOnly` is not supported here: readOnly does not apply to the mounts below a volume (in spec.template.spec.containers[0].volumeMounts[0])",
    ),
    ("serviceName: web", "serviceName: web\n  serviceName: web", "f.yaml:7:3: duplicate field `serviceName` (in spec)"),
    (
        "port: 80",
        "port: [80]",
        "f.yaml:41:19: `port` must be a string or a number, not a list (in spec.template.spec.containers[0].readinessProbe.httpGet)",
    ),
    (
        "apiVersion: apps/v1",
        "apiVersion: v1",
        "f.yaml:1:13: `apiVersion` of a StatefulSet must be \"apps/v1\", not the string \"v1\"",
    ),
    ("apiVersion: apps/v1", "#", "f.yaml:2:1: `apiVersion` is missing: `apiVersion: apps/v1`"),
    ("kind: StatefulSet", "#", "f.yaml:1:1: `kind` is missing, such as `kind: StatefulSet`"),
    ("kind: StatefulSet", "Kind: StatefulSet", "f.yaml:2:1: unknown field `Kind`, did you mean `kind`?"),
    ("kind: StatefulSet", "kind: Deployment", "f.yaml:1:1: Deployment \"web\" of apps/v1 cannot be used here"),
    (
        "spec:\n",
        "\u{a0}\u{a0}a: 1\nspec:\n",
        "f.yaml:5:1: the line has a no-break space: YAML takes only ordinary spaces",
    ),
    ("kind: StatefulSet", "kind: 5", "f.yaml:2:7: `kind` must be a string, not the number 5"),
    ("kind: StatefulSet", "kind StatefulSet", "f.yaml:2:1: `kind` needs a colon: `kind: StatefulSet`"),
];

#[test]
fn mistakes_in_one_field_are_told_with_place_and_intention() {
    for (from, to, expected) in MISTAKES {
        let text = WEB.replacen(from, to, 1);
        assert_ne!(text, WEB, "{from}");
        assert_eq!(errors(&text), [expected], "{to}");
    }
}

#[test]
fn hints_say_what_to_write() {
    let table = [
        ("app: web", "app: 5", "write it in quotes"),
        ("app: web", "app: no", "write it in quotes: without them, yes, no, on, off, y and n are booleans, too"),
        ("replicas: 3", "replicas: '3'", "write it without quotes: 3"),
    ];
    for (from, to, hint) in table {
        let errors = parse("f.yaml", &WEB.replacen(from, to, 1)).unwrap_err();
        assert_eq!(errors[0].hint.as_deref(), Some(hint));
    }
}

#[test]
fn all_documents_are_looked_at_and_none_is_returned_if_one_is_wrong() {
    let text = format!("{WEB}---\n# a note\napiVersion: v1\nkind: service\nspec:\n  port: 1\n---\n[1\n---\n{WEB}");
    assert_eq!(
        errors(&text)[..2],
        [
            "f.yaml:61:7: kind \"service\": did you mean \"Service\"?".to_owned(),
            "f.yaml:63:3: unknown field `port`, did you mean `ports`? (in spec)".to_owned(),
        ]
    );
    assert!(errors(&text)[2].contains("invalid YAML"), "{:?}", errors(&text));
    let text = format!("---\n{WEB}---\n---\n{WEB}");
    let lines: Vec<_> = parse("f.yaml", &text).unwrap().iter().map(|document| document.line).collect();
    assert_eq!(lines, [2, 61]);
}

#[test]
fn lists_hold_objects() {
    let text = "apiVersion: v1\nkind: List\nitems:\n- apiVersion: v1\n  kind: Service\n  metadata: {name: a}\n\
                - apiVersion: v1\n  kind: Pood\n";
    assert_eq!(errors(text), ["f.yaml:8:9: kind \"Pood\": did you mean \"Pod\"?"]);
    let text = text.replace("Pood", "Pod");
    let documents = parse("f.yaml", &text).unwrap();
    let found: Vec<_> = documents.iter().map(|document| (document.object.kind().kind, document.line)).collect();
    assert_eq!(found, [("Service", 4), ("Pod", 7)]);
}

#[test]
fn a_list_in_pages_has_the_text_of_the_whole_list() {
    let config = |name| {
        format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata: {{a: \"items:\\n[\\n\\n\"}}\n")
    };
    let objects: Vec<_> =
        parse("f.yaml", &["a", "b", "c"].map(config).concat()).unwrap().into_iter().map(|found| found.object).collect();
    for (count, is_yaml) in (0..=3).flat_map(|count| [(count, false), (count, true)]) {
        let (all, mut writer) = (&objects[..count], ListWriter::new(is_yaml));
        let pages: String =
            std::iter::once(&[][..]).chain(all.chunks(2)).map(|page| writer.page(page).unwrap()).collect();
        let whole = if is_yaml { list_to_yaml(all) } else { list_to_json(all) };
        assert_eq!(pages + &writer.end().unwrap(), whole.unwrap());
    }
}

#[test]
fn what_the_server_sets_is_accepted() {
    let text = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata:\n  name: a\n  uid: u-1\n  resourceVersion: \"7\"\n  \
                generation: 2\n  creationTimestamp: null\n  ownerReferences: []\nspec:\n  storageClassName: \"\"\n  \
                resources: {requests: {storage: 1e3}}\nstatus:\n  phase: Bound\n  capacity: {storage: 1Gi}\n";
    let documents = parse("f.yaml", text).unwrap();
    let Object::PersistentVolumeClaim(claim) = &documents[0].object else { panic!("a claim") };
    let spec = claim.spec.as_ref().unwrap();
    assert_eq!(spec.storage_class_name.as_deref(), Some(""));
    assert_eq!(spec.resources.as_ref().unwrap().requests["storage"], "1000");
}

#[test]
fn places_are_found_again() {
    let document = &parse("f.yaml", &format!("---\n{WEB}")).unwrap()[0];
    let table = [
        ("spec.replicas", (8, 13)),
        ("spec.template.spec.containers[0].image", (24, 16)),
        ("spec.minReadySeconds", (6, 1)),
        ("spec.template.spec.containers[7]", (22, 7)),
        ("nonsense", (2, 1)),
    ];
    for (path, (line, column)) in table {
        assert_eq!(document.place(path), Place { line, column }, "{path}");
    }
}

#[test]
fn what_tools_and_servers_write_is_read() {
    let pod = "apiVersion: v1\nkind: PodList\nitems:\n- metadata: {name: a-x7k2p, generateName: a-}\n  spec:
    securityContext: {runAsUser: 1.00068e+09}
    containers: [{name: a, volumeMounts: [{name: a, mountPath: /a, mountPropagation: HostToContainer}]}]\n";
    let Object::Pod(read) = parse("f", pod).unwrap().remove(0).object else { panic!("a pod") };
    assert_eq!(read.metadata.unwrap().generate_name, "a-");
    assert_eq!(read.spec.unwrap().security_context.unwrap().run_as_user, Some(1_000_680_000));
    for (right, wrong, expected) in
        [("1.00068e+09", "2.5", "must be a whole number"), ("name: a-x7k2p, ", "", "give the object a name")]
    {
        let errors = errors(&pod.replace(right, wrong));
        assert!(errors[0].contains(expected), "{errors:?}");
    }
}

#[test]
fn a_prefix_without_a_name_is_refused_for_a_kind_without_a_message_too() {
    let content = read("f", "apiVersion: batch/v1\nkind: Job\nmetadata: {generateName: a-}");
    let mistakes = content.untyped[0].mistakes("f");
    assert!(mistakes.len() == 1 && mistakes[0].to_string().contains("give the object a name"), "{mistakes:?}");
}

#[test]
fn a_deep_definition_is_read() {
    let deep = format!("{}1{}", "{a: ".repeat(schema::size::DEPTH_MAX - 2), "}".repeat(schema::size::DEPTH_MAX - 2));
    let content =
        read("f", &format!("apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nspec: {deep}"));
    assert_eq!((content.mistakes, content.untyped.len()), (Vec::new(), 1));
}

#[test]
fn a_file_may_have_no_object_but_no_other_values() {
    for text in ["", "# only a note\n", "---\n---\n"] {
        assert_eq!(read("f.yaml", text), Content::default(), "{text:?}");
    }
    for text in ["just words\n", "- a\n"] {
        assert!(errors(text)[0].contains("an object must be a map with apiVersion and kind"), "{text:?}");
    }
}

#[test]
fn the_table_of_types_says_which_fields_only_kubernetes_has() {
    for (message, field, expected) in [
        ("PodSpec", "priorityClassName", true),
        ("PodSpec", "containers", false),
        ("PodSpec", "colour", false),
        ("StatefulSetSelector", "matchExpressions", false),
        ("HttpGetAction", "host", true),
        ("Condition", "lastProbeTime", true),
        ("PodStatus", "podIP", false),
        ("ObjectEvent", "series", true),
    ] {
        assert_eq!(known::has_field_elsewhere(message, field), expected, "{message}.{field}");
    }
}

/// A field of Kubernetes that Holdfast does not have is kept or refused by its name, with a reason, in every part of a set.
#[test]
fn every_field_of_a_set_that_is_not_there_is_kept_or_refused_with_a_reason() {
    let places = [
        ("PodSpec", "/spec/template/spec"),
        ("PodSecurityContext", "/spec/template/spec/securityContext"),
        ("Toleration", "/spec/template/spec/tolerations/0"),
        ("Container", "/spec/template/spec/containers/0"),
        ("SecurityContext", "/spec/template/spec/containers/0/securityContext"),
        ("VolumeMount", "/spec/template/spec/containers/0/volumeMounts/0"),
        ("Volume", "/spec/template/spec/volumes/0"),
        ("PersistentVolumeClaimSpec", "/spec/volumeClaimTemplates/0/spec"),
    ];
    let pod = serde_json::json!({
        "securityContext": {}, "affinity": {}, "tolerations": [{}], "volumes": [{"name": "v"}],
        "containers": [{
            "name": "c", "image": "i", "securityContext": {"capabilities": {}}, "ports": [{"containerPort": 1}],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}],
        }],
    });
    let set = serde_json::json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "web"},
        "spec": {"selector": {}, "template": {"spec": pod}, "volumeClaimTemplates": [{"spec": {}}]},
    });
    for (message, place) in places {
        let fields = &known::FIELDS_ELSEWHERE[message];
        // These have their effects, and are checked later.
        let acts =
            |field: &str| ["serviceAccount", "dataSource", "seccompProfile"].iter().any(|one| field.starts_with(one));
        for field in fields.iter().filter(|field| !acts(field)) {
            let mut set = set.clone();
            set.pointer_mut(place).unwrap()[*field] = serde_json::json!({"some": "value"});
            // As JSON, the value may have any type.
            let (mistakes, warnings) = match read_json(&set) {
                Ok((_, warnings)) => (Vec::new(), warnings),
                Err(mistakes) => (mistakes, Vec::new()),
            };
            let is_refused =
                mistakes.iter().any(|error| error.to_string().contains(&format!("`{field}` is not supported here: ")));
            let is_kept = warnings.iter().any(|warning| warning.to_string().contains(field));
            assert!(is_refused != is_kept, "{place}/{field}: {mistakes:?} {warnings:?}");
        }
    }
}

/// As `kubectl get -o yaml` shows a set and a service: with every default written out.
const GIVEN_OUT: &str = r#"
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: web
  creationTimestamp: "2026-01-01T00:00:00Z"
  managedFields:
  - {apiVersion: apps/v1, manager: kubectl, operation: Update}
spec:
  podManagementPolicy: OrderedReady
  replicas: 1
  revisionHistoryLimit: 10
  selector: {matchLabels: {app: web}}
  serviceName: web
  template:
    metadata: {creationTimestamp: null, labels: {app: web}}
    spec:
      containers:
      - image: nginx
        imagePullPolicy: Always
        name: nginx
        resources: {}
        securityContext: {privileged: false}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        volumeMounts: [{mountPath: /data, name: data}]
      dnsPolicy: ClusterFirst
      hostNetwork: false
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext: {}
      terminationGracePeriodSeconds: 30
  updateStrategy: {rollingUpdate: {partition: 0}, type: RollingUpdate}
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {creationTimestamp: null, name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, volumeMode: Filesystem}
    status: {phase: Pending}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  clusterIP: None
  clusterIPs: [None]
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  ports: [{port: 80, protocol: TCP, targetPort: 80}]
  selector: {app: web}
  sessionAffinity: None
  type: ClusterIP
status: {loadBalancer: {}}
"#;

#[test]
fn what_another_cluster_gave_out_is_accepted_and_other_values_are_named() {
    assert_eq!(parse("f.yaml", GIVEN_OUT).map(|documents| documents.len()), Ok(2));
    assert_eq!(read("f.yaml", GIVEN_OUT).warnings, []);
    let table = [
        ("dnsPolicy: ClusterFirst", "dnsPolicy: Default", (0, 1)),
        ("dnsPolicy: ClusterFirst", "dnsPolicy: None", (1, 0)),
        ("terminationMessagePolicy: File", "terminationMessagePolicy: FallbackToLogsOnError", (0, 0)),
        ("volumeMode: Filesystem", "volumeMode: Block", (1, 0)),
        ("ipFamilies: [IPv4]", "ipFamilies: [IPv4, IPv6]", (0, 1)),
        ("sessionAffinity: None", "sessionAffinity: ClientIP", (0, 0)),
    ];
    for (from, to, expected) in table {
        let Content { mistakes, warnings, .. } = read("f.yaml", &GIVEN_OUT.replacen(from, to, 1));
        assert_eq!((mistakes.len(), warnings.len()), expected, "{to}: {mistakes:?} {warnings:?}");
    }
}

#[test]
fn a_mistake_in_the_data_of_a_secret_does_not_show_the_value() {
    for data in ["stringData: {pin: 98765432}", "stringData: x98765432", "data: {pin: 98765432}"] {
        let text = format!("{{apiVersion: v1, kind: Secret, metadata: {{name: a}}, {data}}}");
        let errors = format!("{:?}", parse("a.yaml", &text).unwrap_err());
        assert!(!errors.contains("98765432"), "{errors}");
    }
}
