"""Values that are refused, and fields that cannot change."""

from kit import (
    CM,
    DEPLOY,
    JOB,
    POD,
    SECRET,
    STRATEGIC,
    STS,
    case,
    cm,
    deploy,
    in_template,
    job,
    labelled,
    parsed,
    pdb,
    pod,
    pvc,
    secret,
    sts,
    svc,
)

CLAIM = "{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: %s}}}}"


def container(fields):
    return {"spec": {"containers": [{"name": "main", "image": "example.com/app:1", **parsed(fields)}]}}


@case
def names(t):
    t.create(cm("Big_Name"))
    t.create(cm("with.dots"))
    t.create(svc("with.dots"))
    t.create(sts("with.dots"))


@case
def labels_and_annotations(t):
    t.create(cm("a", labelled("{'bad key': a}")))
    t.create(cm("a", labelled({"x": "a" * 64})))
    t.create(cm("a", "metadata: {annotations: {a/b/c: x}}"))
    t.create(cm("a", "metadata: {labels: {example.com/x: ''}, annotations: {x: 'any text, {}'}}"), "metadata.labels!")


@case
def selector_must_match(t):
    t.create(sts("db", "spec: {selector: {matchLabels: {app: other}}}"))


@case
def all_faults_at_once(t):
    t.create(sts("db", "spec: {replicas: -1, minReadySeconds: -1, podManagementPolicy: Random}"))


@case
def restart_policy_by_kind(t):
    t.create(sts("db", in_template("restartPolicy: Never")))
    t.create(job("once", in_template("restartPolicy: Always")))


@case
def service_name_is_optional(t):
    t.create(sts("db", "spec: {serviceName: null}"))


@case
def statefulset_fixed_fields(t):
    t.make(sts("db", f"spec: {{volumeClaimTemplates: [{CLAIM % '1Gi'}]}}"))
    for change in ("serviceName: other", "podManagementPolicy: Parallel", f"volumeClaimTemplates: [{CLAIM % '2Gi'}]"):
        t.patch(STS + "/db", f"spec: {{{change}}}")


@case
def containers(t):
    t.create(pod("a", "spec: {containers: []}"))
    t.create(pod("a", "spec: {containers: [{name: main}]}"))
    t.create(pod("a", "spec: {containers: [{name: c, image: i}, {name: c, image: i}]}"))


@case
def mounts_and_ports(t):
    t.create(pod("a", container("volumeMounts: [{name: none, mountPath: /data}]")))
    t.create(pod("a", container("ports: [{containerPort: 70000}]")))


@case
def pod_fixed_fields(t):
    t.make(pod("a"))
    t.patch(POD + "/a", container("command: [other]"), media=STRATEGIC)
    t.patch(POD + "/a", container("image: 'example.com/app:2'"), "spec.containers[].image", STRATEGIC)
    t.patch(
        POD + "/a",
        "metadata: {labels: {role: primary}, annotations: {status: '{}'}}",
        "metadata.labels metadata.annotations",
        STRATEGIC,
    )


@case
def pod_needs_its_service_account(t):
    t.create(pod("a", "spec: {serviceAccountName: none}"))


@case
def service_ports(t):
    t.create(svc("a", "spec: {ports: null}"))
    t.create(svc("a", "spec: {ports: [{port: 80}, {port: 81}]}"))


@case
def claim_needs_modes_and_size(t):
    t.create(pvc("a", "spec: {accessModes: null}"))
    t.create(pvc("a", "spec: {resources: null}"))


@case
def immutable_configmap(t):
    t.make(cm("a", "{immutable: true, data: {k: v}}"))
    t.patch(CM + "/a", "data: {k: w}")
    t.patch(CM + "/a", "immutable: false")
    t.patch(CM + "/a", labelled("{x: a}"))


@case
def keys_and_secret_types(t):
    t.create(cm("a", "data: {a/b: v}"))
    t.create(secret("a", "type: kubernetes.io/tls"))
    t.make(secret("b"))
    t.patch(SECRET + "/b", "type: example.com/own")


@case
def deployment_and_job_fixed_fields(t):
    t.make(deploy("web"), job("once"))
    t.patch(DEPLOY + "/web", "spec: {selector: {matchLabels: {x: a}}, template: {metadata: {labels: {x: a}}}}")
    t.patch(JOB + "/once", in_template("containers: [{name: main, image: other}]"))


@case
def budget(t):
    t.create(pdb("a", "spec: {maxUnavailable: 1}"))
    t.create(pdb("a", "spec: {minAvailable: 150%}"))
