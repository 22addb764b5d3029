"""The mocks of external-provisioner, -attacher and -resizer. They write with the verbs and patch types of the real ones."""

import contextlib
import json
import os
import ssl
import threading
import time
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

import controller
from backend import DRIVER, CallError, connect, log, require

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
STORAGE = "/apis/storage.k8s.io/v1"
CLAIMS = "/api/v1/persistentvolumeclaims"
VOLUMES = "/api/v1/persistentvolumes"
ATTACHMENTS = f"{STORAGE}/volumeattachments"
JSON_PATCH = "json-patch+json"
MERGE = "merge-patch+json"
STRATEGIC = "strategic-merge-patch+json"
PROVISIONER_FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"
ATTACHER_FINALIZER = "external-attacher/" + DRIVER.replace(".", "-")
NODE_ID = "csi.alpha.kubernetes.io/node-id"
RETRY_SECONDS = 0.5

changed = threading.Event()


def provision(claim):
    meta = claim["metadata"]
    spec = claim["spec"]
    annotations = meta.get("annotations", {})
    if spec.get("volumeName") or annotations.get("volume.kubernetes.io/storage-provisioner") != DRIVER:
        return
    storage_class = api("GET", f"{STORAGE}/storageclasses/{spec['storageClassName']}")
    parameters = storage_class["parameters"]
    name = f"pvc-{meta['uid']}"
    size = spec["resources"]["requests"]
    source = {
        "driver": DRIVER,
        "volumeHandle": controller.create(name, size_bytes(size)),
        "fsType": parameters["csi.storage.k8s.io/fstype"],
        "volumeAttributes": {"pool": parameters["pool"]},
    }
    for step in ("stage", "publish", "expand"):
        secret = {key: parameters[f"csi.storage.k8s.io/node-{step}-secret-{key}"] for key in ("name", "namespace")}
        source[f"node{step.title()}SecretRef"] = secret
    reference = {key: meta[key] for key in ("name", "namespace", "uid", "resourceVersion")}
    volume = {
        "accessModes": spec["accessModes"],
        "capacity": size,
        "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", **reference},
        "csi": source,
        "mountOptions": storage_class["mountOptions"],
        "persistentVolumeReclaimPolicy": storage_class["reclaimPolicy"],
        "storageClassName": spec["storageClassName"],
        "volumeMode": "Filesystem",
    }
    if storage_class["volumeBindingMode"] == "WaitForFirstConsumer":
        volume["nodeAffinity"] = affinity(annotations["volume.kubernetes.io/selected-node"])
    origin = {"pv.kubernetes.io/provisioned-by": DRIVER}
    metadata = {"name": name, "annotations": origin, "finalizers": [PROVISIONER_FINALIZER]}
    api("POST", VOLUMES, {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": volume})


def affinity(node):
    labels = api("GET", f"/api/v1/nodes/{node}")["metadata"]["labels"]
    expressions = [{"key": key, "operator": "In", "values": [labels[key]]} for key in driver_on(node)["topologyKeys"]]
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": expressions}]}}


def reclaim(volume):
    path = f"{VOLUMES}/{volume['metadata']['name']}"
    is_unwanted = (
        volume["status"]["phase"] == "Released" and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
    )
    if is_unwanted and PROVISIONER_FINALIZER in finalizers(volume):
        controller.delete(handle_of(volume))
        api("DELETE", path)
        patch = {"$deleteFromPrimitiveList/finalizers": [PROVISIONER_FINALIZER]}
        if rest := [name for name in finalizers(volume) if name != PROVISIONER_FINALIZER]:
            patch["$setElementOrder/finalizers"] = rest
        api("PATCH", path, {"metadata": patch}, STRATEGIC)


def attach(attachment):
    if is_deleting(attachment) or attachment["status"]["attached"]:
        return
    path = f"{ATTACHMENTS}/{attachment['metadata']['name']}"
    volume = api("GET", volume_path(attachment))
    if ATTACHER_FINALIZER not in finalizers(volume):
        addition = {"op": "add", "path": "/metadata/finalizers/-", "value": ATTACHER_FINALIZER}
        api("PATCH", volume_path(attachment), [addition], JSON_PATCH)
    node_id = driver_on(attachment["spec"]["nodeName"])["nodeID"]
    api("PATCH", path, {"metadata": {"annotations": {NODE_ID: node_id}, "finalizers": [ATTACHER_FINALIZER]}}, MERGE)
    with reporting(path, "attachError"):
        context = controller.attach(handle_of(volume), node_id)
    status = {"attached": True, "attachmentMetadata": context, "attachError": None}
    api("PATCH", f"{path}/status", {"status": status}, MERGE)


def detach(attachment):
    if not is_deleting(attachment) or ATTACHER_FINALIZER not in finalizers(attachment):
        return
    path = f"{ATTACHMENTS}/{attachment['metadata']['name']}"
    volume = api("GET", volume_path(attachment))
    with reporting(path, "detachError"):
        controller.detach(handle_of(volume), attachment["metadata"]["annotations"][NODE_ID])
    api("PATCH", path, {"metadata": {"finalizers": None}}, MERGE)
    # The object is usually gone by now.
    with contextlib.suppress(HTTPException):
        api("PATCH", f"{path}/status", {"status": {"attached": False, "attachmentMetadata": None}}, MERGE)


@contextlib.contextmanager
def reporting(path, field):
    """Writes an error of the driver into the status of an attachment."""
    try:
        yield
    except CallError as error:
        api("PATCH", f"{path}/status", {"status": {field: {"message": str(error), "time": now()}}}, MERGE)
        raise


def unprotect(volume):
    if not is_deleting(volume) or ATTACHER_FINALIZER not in finalizers(volume):
        return
    path = f"{VOLUMES}/{volume['metadata']['name']}"
    if path not in map(volume_path, api("GET", ATTACHMENTS)["items"]):
        entry = f"/metadata/finalizers/{finalizers(api('GET', path)).index(ATTACHER_FINALIZER)}"
        patch = [{"op": "test", "path": entry, "value": ATTACHER_FINALIZER}, {"op": "remove", "path": entry}]
        api("PATCH", path, patch, JSON_PATCH)


def resize(claim):
    status = claim["status"]
    size = claim["spec"]["resources"]["requests"]
    if status["phase"] != "Bound" or size_bytes(size) <= size_bytes(status["capacity"]):
        return
    if status.get("allocatedResourceStatuses", {}).get("storage") == "NodeResizePending":
        return
    path = f"{VOLUMES}/{claim['spec']['volumeName']}"
    claim = mark(claim, "Resizing", "ControllerResizeInProgress", allocatedResources=size)
    controller.expand(handle_of(api("GET", path)), size_bytes(size))
    api("PATCH", path, {"spec": {"capacity": size}}, STRATEGIC)
    mark(claim, "FileSystemResizePending", "NodeResizePending")


def mark(claim, condition, step, **status):
    meta = claim["metadata"]
    status["conditions"] = [{"type": condition, "status": "True", "lastTransitionTime": now()}]
    status["allocatedResourceStatuses"] = {"storage": step}
    path = f"/api/v1/namespaces/{meta['namespace']}/persistentvolumeclaims/{meta['name']}/status"
    return api("PATCH", path, {"metadata": {"resourceVersion": meta["resourceVersion"]}, "status": status}, STRATEGIC)


def driver_on(node):
    drivers = api("GET", f"{STORAGE}/csinodes/{node}")["spec"].get("drivers") or []
    return {driver["name"]: driver for driver in drivers}[DRIVER]


def volume_path(attachment):
    return f"{VOLUMES}/{attachment['spec']['source']['persistentVolumeName']}"


def handle_of(volume):
    return volume["spec"]["csi"]["volumeHandle"]


def finalizers(item):
    return item["metadata"].get("finalizers", [])


def is_deleting(item):
    return "deletionTimestamp" in item["metadata"]


def size_bytes(resources):
    quantity = resources["storage"]
    return int(quantity[:-2]) << {"Mi": 20, "Gi": 30}[quantity[-2:]]


def now():
    return time.strftime("%FT%TZ", time.gmtime())


@contextlib.contextmanager
def request(method, path, body=None, encoding="json"):
    host = os.environ["KUBERNETES_SERVICE_HOST"]
    port = int(os.environ["KUBERNETES_SERVICE_PORT"])
    token = (ACCOUNT / "token").read_text().strip()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": f"application/{encoding}"}
    with contextlib.closing(HTTPSConnection(host, port, timeout=30, context=TLS)) as connection:
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        if response.status >= 300:
            problem = f"{method} {path}: {response.status} {response.read().decode()}"
            # A retry would not cure these.
            require(response.status not in (400, 403, 405, 415, 422), problem)
            raise HTTPException(problem)
        yield response


def api(*arguments):
    with request(*arguments) as response:
        return json.load(response)


def watch(path):
    """A new watch begins with the present objects, so no change is missed."""
    while True:
        with contextlib.suppress(OSError, HTTPException, CallError), request("GET", f"{path}?watch=true") as events:
            for _ in events:
                changed.set()
        time.sleep(RETRY_SECONDS)


@contextlib.contextmanager
def retrying(name):
    try:
        yield
    except Exception as error:
        log(f"{name} will be retried: {error!r}")
        time.sleep(RETRY_SECONDS)
        changed.set()


def main():
    connect()
    # Deletions and attachments come before detachments, so that one that is requested too early is a violation.
    steps = {CLAIMS: [provision, resize], VOLUMES: [reclaim, unprotect], ATTACHMENTS: [attach, detach]}
    for path in steps:
        threading.Thread(target=watch, args=[path], daemon=True).start()
    while changed.wait():
        changed.clear()
        for path, functions in steps.items():
            with retrying(path):
                items = api("GET", path)["items"]
                for step in functions:
                    for item in items:
                        with retrying(step.__name__):
                            step(item)


if __name__ == "__main__":
    main()
