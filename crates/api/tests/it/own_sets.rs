//! Manifests as people publish them.

#![allow(clippy::unwrap_used, reason = "a test may fail where it stands")]

use api::convert::Desired;
use api::convert::{findings, set_from_wire, set_to_wire};
use api::manifest::{self, Object};
use domain::object::Set;
use serde_json::{Value, json};

fn set_with(pod: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: db}}\nspec:\n  selector: {{matchLabels: {{app: db}}}}\n  template:\n    \
         metadata: {{labels: {{app: db}}}}\n    spec: {{{pod}}}\n"
    )
}

/// The specification of the pods after its way through the domain, and the digest of the template.
fn stored(text: &str) -> (Value, u64) {
    let Object::StatefulSet(set) = manifest::parse("f", text).unwrap().remove(0).object else { panic!("a set") };
    let Desired { key, spec, .. } = set_from_wire(&set).unwrap();
    let hash = spec.template.hash;
    let written = set_to_wire(&domain::State::default(), &key, &Set { spec, ..Set::default() });
    (serde_json::to_value(written).unwrap()["spec"]["template"]["spec"].take(), hash)
}

#[test]
fn every_field_comes_back_as_it_was_written_and_counts_in_the_digest() {
    let plain = "containers: [{name: db, image: a}]";
    let term = "{labelSelector: {matchExpressions: [{key: a, operator: NotIn, values: [b, c]}]}, namespaces: [x], topologyKey: zone}";
    let nodes = "{matchExpressions: [{key: a, operator: Gt, values: ['1']}], matchFields: [{key: metadata.name, operator: In, values: [n1]}]}";
    let (required, preferred) =
        ("requiredDuringSchedulingIgnoredDuringExecution", "preferredDuringSchedulingIgnoredDuringExecution");
    let of_pod = [
        "serviceAccountName: db, imagePullSecrets: [{name: a}], securityContext: {seLinuxOptions: {level: s0}}".to_owned(),
        "tolerations: [{operator: Exists}, {key: a, operator: Exists, tolerationSeconds: 5}]".to_owned(),
        "hostPID: true".to_owned(),
        "hostNetwork: true, shareProcessNamespace: true, hostAliases: [{ip: '::1', hostnames: [a]}]".to_owned(),
        "volumes: [{name: '1', hostPath: {path: /a, type: File}}, {name: '0', projected: {defaultMode: 256, sources: [{secret: {name: a}}, \
         {serviceAccountToken: {path: t}}]}}]"
            .to_owned(),
        format!("affinity: {{podAffinity: {{{required}: [{term}]}}, podAntiAffinity: {{{preferred}: [{{weight: 2, podAffinityTerm: {term}}}]}}}}"),
        format!("affinity: {{nodeAffinity: {{{required}: {{nodeSelectorTerms: [{nodes}]}}, {preferred}: [{{weight: 3, preference: {nodes}}}]}}}}"),
    ];
    let of_container = [
        "terminationMessagePolicy: FallbackToLogsOnError, securityContext: {privileged: true, capabilities: {add: [KILL]}}",
        "ports: [{containerPort: 1, protocol: TCP, hostPort: 2, hostIP: 127.0.0.1}]",
        "resources: {requests: {ephemeral-storage: 1Mi}, limits: {ephemeral-storage: 2Mi}}",
        "lifecycle: {preStop: {httpGet: {path: /, port: 1, host: localhost, scheme: HTTPS, httpHeaders: [{name: A, value: b}]}}}",
    ];
    let of_container = of_container.iter().map(|fields| format!("containers: [{{name: db, image: a, {fields}}}]"));
    for pod in of_pod.iter().map(|fields| format!("{plain}, {fields}")).chain(of_container) {
        let mut expected = manifest::parse_value("f", &format!("{{{pod}}}")).unwrap();
        (expected["restartPolicy"], expected["terminationGracePeriodSeconds"]) = (json!("Always"), json!(30));
        let (found, hash) = stored(&set_with(&pod));
        assert_eq!(found, expected);
        assert_ne!(hash, stored(&set_with(plain)).1, "{pod}");
    }
    let empty = format!(
        "{plain}, dnsPolicy: ClusterFirst, hostNetwork: no, securityContext: {{sysctls: [], seLinuxOptions: {{}}}}"
    );
    assert_eq!(stored(&set_with(&empty)), stored(&set_with(plain)));
}

fn set_mounting(source: &str, is_privileged: bool, propagation: &str) -> String {
    set_with(&format!(
        "volumes: [{{name: v, {source}}}], containers: [{{name: db, image: a, securityContext: {{privileged: {is_privileged}}}, \
         volumeMounts: [{{name: v, mountPath: v, mountPropagation: {propagation}}}]}}]"
    ))
}

#[test]
fn a_propagation_comes_back_and_only_bidirectional_counts_in_the_digest() {
    let with = |propagation| stored(&set_mounting("hostPath: {path: /a}", true, propagation));
    assert_eq!(with("None"), with("null"));
    for (propagation, has_same_digest) in [("HostToContainer", true), ("Bidirectional", false)] {
        let (spec, hash) = with(propagation);
        assert_eq!(spec["containers"][0]["volumeMounts"][0]["mountPropagation"], propagation);
        assert_eq!(hash == with("None").1, has_same_digest, "{propagation}");
    }
}

#[test]
fn bidirectional_mounts_and_devices_need_a_privileged_container_and_node() {
    for (source, is_privileged, propagation, expected) in [
        ("hostPath: {path: /a}", true, "Bidirectional", Ok(true)),
        ("hostPath: {path: /dev/fuse, type: CharDevice}", true, "None", Ok(true)),
        ("hostPath: {path: /sys}", true, "HostToContainer", Ok(false)),
        ("hostPath: {path: /devel}", false, "None", Ok(false)),
        ("hostPath: {path: //dev/sda}", false, "None", Err("only a privileged container")),
        ("hostPath: {path: /a}", false, "Bidirectional", Err("needs a privileged container")),
        ("emptyDir: {}", true, "Bidirectional", Err("only for hostPath")),
        ("emptyDir: {}", true, "Both", Err("Unsupported value: \"Both\"")),
    ] {
        let text = set_mounting(source, is_privileged, propagation);
        let Object::StatefulSet(set) = manifest::parse("f", &text).unwrap().remove(0).object else { panic!("a set") };
        match findings(&Object::StatefulSet(set.clone())).first() {
            None => {
                assert_eq!(Ok(set_from_wire(&set).unwrap().spec.template.needs_privileged_node()), expected, "{text}")
            }
            Some(error) => assert!(expected.is_err_and(|part| error.to_string().contains(part)), "{text}: {error}"),
        }
    }
}

#[test]
fn a_field_that_would_change_the_program_is_refused_with_the_reason() {
    for (fields, expected) in [
        ("hostIPC: true", "`hostIPC` is not supported here: a pod may not"),
        ("dnsPolicy: None", "`dnsPolicy` is not supported here"),
        ("dnsConfig: {searches: [a]}", "`dnsConfig` is not supported here"),
        ("volumes: [{name: a, nfs: {}}]", "no node has this storage"),
        ("volumes: [{name: a, hostPath: {path: /run/a.sock}}]", "no sockets"),
        ("volumes: [{name: a, hostPath: {path: /a, type: CharDevice}}]", "must be below /dev"),
        ("volumes: [{name: a, hostPath: {path: /a/../../b}}]", "must not have the segment \"..\""),
        (
            "initContainers: [{name: a, image: a, resources: {limits: {example.com/gpu: 1}}}]",
            "no node has \"example.com/gpu\"",
        ),
        ("hostAliases: [{ip: \"1.2.3.4\\n\", hostnames: [a]}]", "must be an IP address"),
        ("restartPolicy: Never", "supported values: \"Always\""),
    ] {
        let content = manifest::read("f", &set_with(&format!("containers: [{{name: db, image: a}}], {fields}")));
        let of_values =
            content.documents.iter().flat_map(|document| findings(&document.object)).map(|error| error.to_string());
        let all: Vec<String> = content.mistakes.iter().map(ToString::to_string).chain(of_values).collect();
        assert!(matches!(&all[..], [one] if one.contains(expected)), "{fields}: {all:?}");
    }
}

#[test]
fn objects_are_read_warned_of_kept_as_json_or_refused_by_their_kind() {
    for (api_version, kind, expected) in [
        ("policy/v1beta1", "PodDisruptionBudget", [1, 1, 0, 0]),
        ("rbac.authorization.k8s.io/v1", "Role", [0, 0, 1, 0]),
        ("v1", "Namespace", [0, 0, 1, 0]),
        ("apps/v1", "Deployment", [0, 0, 1, 0]),
        ("example.com/v1", "Service", [0, 0, 1, 0]),
        ("apps/v1", "StatfulSet", [1, 0, 0, 1]),
        ("apps/v1", "Service", [0, 0, 0, 1]),
    ] {
        let found = manifest::read("f", &format!("{{apiVersion: {api_version}, kind: {kind}, metadata: {{name: a}}}}"));
        assert_eq!(
            [found.documents.len(), found.warnings.len(), found.untyped.len(), found.mistakes.len()],
            expected,
            "{kind}"
        );
    }
    let former =
        set_with("containers: [{name: db, image: a}]").replace("apps/v1", "apps/v1beta1").replace("  selector", "  #");
    assert!(findings(&manifest::parse("f", &former).unwrap()[0].object).is_empty());
}

#[test]
fn a_client_can_keep_only_fields_without_effect() {
    for (path, json) in [("hostIPC", "true"), ("serviceAccountName", "not JSON"), ("a/a/a/a/a/a/a/a/priority", "1")] {
        let mut object = manifest::parse(
            "f",
            "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}",
        );
        let Object::Pod(pod) = &mut object.as_mut().unwrap()[0].object else { panic!("a pod") };
        pod.spec.as_mut().unwrap().kept_fields.insert(path.to_owned(), json.to_owned());
        assert_eq!(api::convert::pod_from_wire(pod).unwrap_err().path, "spec.keptFields");
    }
}
