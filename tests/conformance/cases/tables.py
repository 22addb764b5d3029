"""The tables that `kubectl get` prints."""

from kit import EVENT, SECRET, TABLE, binding, case, cm, deploy, job, pod, pvc, role, secret, sts, svc


def table(t, thing, cells="rows[0].cells"):
    t.make(thing)
    t.get(f"{t.home(thing)}/{thing['metadata']['name']}", f"kind apiVersion columns {cells}", headers=TABLE)


@case
def statefulset(t):
    table(t, sts("db"))


@case
def pending_pod(t):
    table(t, pod("a"))


@case
def service(t):
    table(t, svc("db", "spec: {ports: [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}]}"))


@case
def claim(t):
    table(t, pvc("a"))


@case
def configmap_and_secret(t):
    table(t, cm("a", "{data: {k: v}, binaryData: {b: AA==}}"))
    table(t, secret("a", "stringData: {k: v}"))


@case
def deployment_and_job(t):
    table(t, deploy("web"))
    table(t, job("once"), "rows[0].cells[0] rows[0].cells[2]")


@case
def rights(t):
    table(t, role("a"))
    table(t, binding("a", "{roleRef: {kind: Role, name: a}, subjects: [{kind: ServiceAccount, name: s}]}"))


@case
def columns_of_empty_lists(t):
    for path in ("/api/v1/nodes", "/api/v1/persistentvolumes", "/apis/storage.k8s.io/v1/storageclasses", EVENT):
        t.get(path + "?labelSelector=case=$NS", "columns rows", headers=TABLE)


@case
def object_in_a_row(t):
    t.make(secret("a", "stringData: {k: v}"))
    for query in ("", "?includeObject=Object", "?includeObject=None"):
        answer = t.get(
            SECRET + query,
            "rows[0].object.kind rows[0].object.apiVersion rows[0].object.metadata.name rows[0].object.data",
            headers=TABLE,
        )
    t.note("the table has a resourceVersion", answer.rv.isdigit())
    t.get(SECRET + "/none", headers=TABLE)
