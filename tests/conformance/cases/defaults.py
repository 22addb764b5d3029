"""What the server fills in."""

from kit import STS, SVC, case, deploy, in_template, job, labelled, namespace, parsed, pod, pvc, sts, svc

CLAIM = "{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"


def container(fields):
    return {"spec": {"containers": [{"name": "main", "image": "example.com/app:1", **parsed(fields)}]}}


@case
def statefulset(t):
    t.create(
        sts("db", "spec: {replicas: null}"),
        "spec.replicas spec.podManagementPolicy spec.updateStrategy spec.revisionHistoryLimit "
        "spec.persistentVolumeClaimRetentionPolicy status",
    )


@case
def pod_template(t):
    t.create(
        sts("db"),
        "spec.template spec.template.spec.enableServiceLinks! "
        "spec.template.spec.serviceAccountName spec.template.spec.tolerations",
    )


@case
def claim_templates(t):
    t.create(sts("db", f"spec: {{volumeClaimTemplates: [{CLAIM}]}}"), "spec.volumeClaimTemplates")


@case
def a_removed_field_gets_its_default_again(t):
    t.make(sts("db", "spec: {revisionHistoryLimit: 3}"))
    t.patch(STS + "/db", "spec: {revisionHistoryLimit: null}", "spec.revisionHistoryLimit")


@case
def bare_pod(t):
    t.create(
        pod("a"),
        "spec.containers spec.restartPolicy spec.terminationGracePeriodSeconds spec.dnsPolicy spec.serviceAccountName "
        "spec.schedulerName spec.enableServiceLinks spec.priority status.phase status.qosClass",
    )


@case
def pod_tolerations(t):
    t.create(pod("a"), "spec.tolerations")


@case
def pull_policy(t):
    images = ["app", "app:latest", "app:1", "example.com:5000/app", "app@sha256:" + "0" * 64]
    t.create(
        pod("a", {"spec": {"containers": [{"name": f"c{i}", "image": image} for i, image in enumerate(images)]}}),
        "spec.containers[].imagePullPolicy",
    )


@case
def probes_and_ports(t):
    t.create(
        pod(
            "a",
            container(
                "{ports: [{containerPort: 80}], readinessProbe: {httpGet: {port: 80}}, livenessProbe: {exec: {command: [x]}}}"
            ),
        ),
        "spec.containers[0].ports spec.containers[0].readinessProbe spec.containers[0].livenessProbe",
    )


@case
def requests_follow_limits(t):
    t.create(
        pod("a", container("resources: {limits: {cpu: '1', memory: 1Gi}}")),
        "spec.containers[0].resources status.qosClass",
    )
    t.create(
        sts("db", in_template(container("resources: {limits: {cpu: '1'}}")["spec"])),
        "spec.template.spec.containers[0].resources!",
    )


@case
def quantities_get_one_spelling(t):
    t.create(
        pod("a", container("resources: {requests: {cpu: 0.5, memory: 1024Mi}, limits: {cpu: 2000m, memory: 1.5Gi}}")),
        "spec.containers[0].resources status.qosClass",
    )


@case
def token_volume(t):
    answer = t.create(
        pod("a", "spec: {automountServiceAccountToken: null}"),
        "spec.serviceAccountName spec.volumes[0].projected "
        "spec.containers[0].volumeMounts[0].mountPath spec.containers[0].volumeMounts[0].readOnly",
    )
    t.note(
        "the mount names the volume",
        answer["spec.volumes[0].name"] == answer["spec.containers[0].volumeMounts[0].name"],
    )


@case
def service(t):
    t.create(svc("db"), "spec")


@case
def headless_service(t):
    t.create(svc("db", "spec: {clusterIP: None, ports: null}"), "spec")


@case
def service_keeps_its_address(t):
    first = t.make(svc("db"))
    t.note(
        "same address",
        t.put(SVC + "/db", svc("db", labelled("{x: a}")), "spec.clusterIP")["spec.clusterIP"]
        == first["spec.clusterIP"],
    )


@case
def claim(t):
    t.create(pvc("a"), "spec status.phase metadata.finalizers")


@case
def deployment(t):
    t.create(
        deploy("web", "spec: {replicas: null}"),
        "spec.replicas spec.strategy spec.revisionHistoryLimit spec.progressDeadlineSeconds",
    )


@case
def simple_job(t):
    t.create(job("once"), "metadata.uid spec")


@case
def new_namespace(t):
    t.create(namespace("own-$NS"), "metadata.labels spec status.phase")
