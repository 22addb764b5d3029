"""An operator: each Store has a set with one writer, and its status says how that pod is."""

import kopf
from kubernetes import client, config

config.load_incluster_config()
AWAY = {
    "nodeSelectorTerms": [
        {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "NotIn", "values": ["n1"]}]}
    ]
}


@kopf.on.create("stores")
def create(name, namespace, spec, **_):
    labels = {"store": name}
    container = {"name": "main", "image": "holdfast/writer", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    pod = {
        "containers": [container],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": AWAY}},
    }
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": spec["size"]}}}
    wanted = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        },
    }
    kopf.append_owner_reference(wanted)
    client.AppsV1Api().create_namespaced_stateful_set(namespace, wanted)


@kopf.on.event("v1", "pods", labels={"store": kopf.PRESENT})
def follow(type, namespace, labels, uid, status, **_):
    if type == "DELETED":
        return
    holds = [condition["type"] for condition in status.get("conditions", []) if condition["status"] == "True"]
    state = next((state for state in ("Held", "Ready") if state in holds), "Starting")
    patch = {"status": {"state": state, "pod": uid}}
    client.CustomObjectsApi().patch_namespaced_custom_object_status(
        "example.com", "v1", namespace, "stores", labels["store"], patch
    )
