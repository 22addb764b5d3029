"""Templates from which random objects are drawn. In a map, "name?" is an optional field."""

import collections

GROUP = "differential.example.com"


class One:
    """One of the values."""

    def __init__(self, *values):
        self.values = values


class Some:
    """A list of some of the values, in any order."""

    def __init__(self, *values):
        self.values = values


def draw(template, rng, chance, odd):
    if isinstance(template, One):
        return draw(rng.choice(template.values), rng, chance, odd)
    if isinstance(template, Some):
        return [
            draw(one, rng, chance, odd)
            for one in rng.sample(template.values, rng.randint(1, min(3, len(template.values))))
        ]
    if isinstance(template, list):
        return [draw(one, rng, chance, odd) for one in template]
    if not isinstance(template, dict):
        return template
    drawn = {}
    for name, part in template.items():
        if name.endswith("?") and rng.random() >= chance:
            continue
        value = draw(part, rng, max(chance, 0.4) if name.endswith("?") else chance, odd)
        if name.endswith("?") and rng.random() < odd:
            value = rng.choice([None, None, type(value)(), type(value)(), -1 if type(value) is int else value])
            if name == "ttlSecondsAfterFinished?" and value == 0:
                continue
        elif value == {} and part != {} and not isinstance(part, One):
            continue
        drawn[name.rstrip("?")] = value
    return drawn


WORD, FLAG = One("x", "y", "z"), One(True, False)
WORDS = {"one?": WORD, "two?": WORD, "example.com/three?": WORD}
OWNER = {"apiVersion": "v1", "kind": "Namespace", "name": "default", "uid": "$OWNER", "blockOwnerDeletion?": FLAG}
METADATA = {
    "labels?": WORDS,
    "annotations?": WORDS,
    "finalizers?": Some("example.com/a", "example.com/b", "example.com/c"),
    "ownerReferences?": [OWNER],
}
AMOUNTS = {"cpu?": One("100m", "0.1", 1, "1000m"), "memory?": One("64Mi", "0.5Gi", "1000M")}
PROBE = One(
    {"httpGet": {"port": One(80, 8080), "path?": "/up"}, "periodSeconds?": One(5, 10)},
    {"exec": {"command": ["true"]}, "failureThreshold?": 5},
    {"tcpSocket": {"port": 80}},
)
FIELD = {"fieldRef": {"fieldPath": One("metadata.name", "status.podIP")}}


def container(name):
    return {
        "name": name,
        "image": One("app:1", "app:2", "app"),
        "args?": Some("-a", "-b", "-c"),
        "workingDir?": "/srv",
        "env?": Some(
            {"name": "A", "value?": WORD},
            {"name": "B", "value": WORD},
            {"name": "C", "valueFrom": FIELD},
            {"name": "D", "valueFrom": {"secretKeyRef": {"name": "s", "key": WORD, "optional?": FLAG}}},
        ),
        "ports?": Some(
            {"containerPort": 80, "name?": "web", "protocol?": "TCP"},
            {"containerPort": 53, "protocol": "UDP"},
            {"containerPort": 53, "protocol": "TCP"},
            {"containerPort": 9090},
        ),
        "resources?": {"requests?": AMOUNTS, "limits?": {"cpu?": One(2, "2000m"), "memory?": One("2Gi", "2048Mi")}},
        "readinessProbe?": PROBE,
        "imagePullPolicy?": One("Always", "IfNotPresent"),
        "securityContext?": {
            "runAsUser?": One(0, 1000),
            "readOnlyRootFilesystem?": FLAG,
            "capabilities?": {"drop": ["ALL"]},
        },
    }


def pod(**more):
    return {
        "metadata": {"labels": {"app": "it", "tier?": WORD}, "annotations?": WORDS},
        "spec": {
            "nodeSelector": {"nowhere": "true"},
            "containers": One([container("main")], Some(container("main"), container("side"))),
            "volumes?": Some(
                {"name": "v1", "emptyDir": One({}, {"medium": "Memory"})},
                {"name": "v2", "configMap": {"name": WORD, "defaultMode?": 256}},
                {"name": "v3", "secret": {"secretName": WORD, "items?": [{"key": "k", "path": WORD}]}},
            ),
            "tolerations?": Some(
                {"key": "a", "operator": "Exists"}, {"key": "b", "value": WORD, "effect": "NoSchedule"}
            ),
            "terminationGracePeriodSeconds?": One(0, 5, 30),
            "serviceAccountName?": One("default", "other"),
            "imagePullSecrets?": Some({"name": "p1"}, {"name": "p2"}),
            "securityContext?": {"fsGroup?": 2000, "runAsNonRoot?": FLAG},
            **more,
        },
    }


SELECTOR = {"matchLabels": {"app": "it"}}
CONDITIONS = {
    "conditions?": Some(
        *({"type": name, "status": One("True", "False"), "reason?": WORD} for name in ("Mine", "Yours"))
    )
}
CLAIM = {
    "metadata": {"name": "data"},
    "spec": {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "none",
        "resources": {"requests": {"storage": One("1Gi", "1024Mi")}},
    },
}
BYTES = One("eA==", "eQ==", "")
# Most of a pod's spec is fixed, so it varies less than a template. With these tolerations, Kubernetes adds none.
LOST_NODES = [{"key": f"node.kubernetes.io/{name}", "operator": "Exists"} for name in ("not-ready", "unreachable")]
BARE_POD = {
    "nodeSelector": {"nowhere": "true"},
    "automountServiceAccountToken": False,
    "containers": [{**container("main"), "image": "app:1"}],
    "tolerations": One(LOST_NODES, LOST_NODES, [*LOST_NODES, {"key": "a", "operator": "Exists"}]),
    "restartPolicy?": One("Always", "Never"),
    "terminationGracePeriodSeconds?": One(5, 30),
    "readinessGates?": [{"conditionType": "Mine"}],
}
Kind = collections.namedtuple("Kind", "api_version name plural fields status has_scale is_run")
KINDS = {
    "configmap": Kind(
        "v1",
        "ConfigMap",
        "configmaps",
        {
            "data?": {"a?": WORD, "b?": WORD, "c.txt?": WORD},
            "binaryData?": {"d?": BYTES, "e?": BYTES},
            "immutable?": One(False, False, False, True),
        },
        None,
        False,
        False,
    ),
    "secret": Kind(
        "v1",
        "Secret",
        "secrets",
        {
            "data?": {"a?": BYTES, "b?": BYTES},
            "stringData?": {"b?": WORD, "c?": WORD},
            "type?": One("Opaque", "Opaque", "Opaque", "example.com/own"),
        },
        None,
        False,
        False,
    ),
    "service": Kind(
        "v1",
        "Service",
        "services",
        {
            "spec": {
                "ports": Some(
                    {
                        "name": "web",
                        "port": 80,
                        "targetPort?": One(8080, "web"),
                        "protocol?": "TCP",
                        "appProtocol?": "http",
                    },
                    {"name": "dns", "port": 53, "protocol": "UDP"},
                    {"name": "dns-tcp", "port": 53, "protocol": "TCP"},
                    {"name": One("admin", "metrics"), "port": 9090},
                ),
                "selector?": {"app": WORD, "tier?": WORD},
                "type?": One("ClusterIP", "NodePort", "LoadBalancer"),
                "clusterIP?": One("", "", "", "None"),
                "sessionAffinity?": One("None", "ClientIP"),
                "publishNotReadyAddresses?": FLAG,
                "internalTrafficPolicy?": One("Cluster", "Local"),
                "ipFamilyPolicy?": One("SingleStack", "PreferDualStack"),
            }
        },
        CONDITIONS,
        False,
        False,
    ),
    "deployment": Kind(
        "apps/v1",
        "Deployment",
        "deployments",
        {
            "spec": {
                "selector": SELECTOR,
                "template": pod(),
                "replicas?": One(0, 1, 2),
                "paused?": FLAG,
                "minReadySeconds?": One(0, 3),
                "revisionHistoryLimit?": One(0, 2),
                "strategy?": One(
                    {"type": "Recreate"},
                    {
                        "type?": "RollingUpdate",
                        "rollingUpdate?": {"maxSurge?": One(1, "50%"), "maxUnavailable?": One(0, 1, "10%")},
                    },
                ),
            }
        },
        CONDITIONS,
        True,
        True,
    ),
    "statefulset": Kind(
        "apps/v1",
        "StatefulSet",
        "statefulsets",
        {
            "spec": {
                "selector": SELECTOR,
                "serviceName": "it",
                "template": pod(),
                "replicas?": One(0, 1, 2),
                "minReadySeconds?": One(0, 3),
                "volumeClaimTemplates": [CLAIM],
                "ordinals?": {"start": One(0, 1)},
                "persistentVolumeClaimRetentionPolicy?": {
                    "whenDeleted?": One("Retain", "Delete"),
                    "whenScaled?": One("Retain", "Delete"),
                },
                "updateStrategy?": One(
                    {"type": "OnDelete"}, {"type?": "RollingUpdate", "rollingUpdate?": {"partition": One(0, 1)}}
                ),
            }
        },
        CONDITIONS,
        True,
        True,
    ),
    "job": Kind(
        "batch/v1",
        "Job",
        "jobs",
        {
            "spec": {
                "template": {
                    "spec": {
                        "nodeSelector": {"nowhere": "true"},
                        "restartPolicy": "Never",
                        "containers": [{"name": "main", "image": One("app:1", "app:1", "app:1", "app:2")}],
                    }
                },
                "parallelism?": One(0, 1, 2),
                "backoffLimit?": One(0, 6),
                "suspend?": FLAG,
                "activeDeadlineSeconds?": One(5000, 9000),
                "ttlSecondsAfterFinished?": One(5000, 9000),
                "completions?": 2,
                "completionMode?": One("NonIndexed", "Indexed"),
            }
        },
        None,
        False,
        True,
    ),
    "pod": Kind("v1", "Pod", "pods", {"spec": BARE_POD}, CONDITIONS, False, True),
    "claim": Kind(
        "v1",
        "PersistentVolumeClaim",
        "persistentvolumeclaims",
        {
            "spec": {
                "accessModes": One(
                    ["ReadWriteOnce"], ["ReadWriteOnce"], Some("ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany")
                ),
                "storageClassName": "none",
                "resources": {"requests": {"storage": One("1Gi", "1Gi", "1024Mi", "2Gi")}},
                "volumeMode?": "Filesystem",
                "selector?": SELECTOR,
            }
        },
        CONDITIONS,
        False,
        True,
    ),
    "cronjob": Kind(
        "batch/v1",
        "CronJob",
        "cronjobs",
        {
            "spec": {
                "schedule": One("@yearly", "0 0 29 2 *"),
                "suspend?": FLAG,
                "concurrencyPolicy?": One("Allow", "Forbid", "Replace"),
                "timeZone?": "Etc/UTC",
                "startingDeadlineSeconds?": One(10, 60),
                "successfulJobsHistoryLimit?": One(0, 3),
                "failedJobsHistoryLimit?": One(0, 2),
                "jobTemplate": {
                    "metadata?": {"labels?": WORDS},
                    "spec": {
                        "template": pod(restartPolicy=One("Never", "OnFailure")),
                        "backoffLimit?": One(0, 6),
                        "parallelism?": One(1, 2),
                    },
                },
            }
        },
        None,
        False,
        True,
    ),
    "daemonset": Kind(
        "apps/v1",
        "DaemonSet",
        "daemonsets",
        {
            "spec": {
                "selector": SELECTOR,
                "template": pod(),
                "minReadySeconds?": One(0, 3),
                "revisionHistoryLimit?": One(0, 10),
                "updateStrategy?": One(
                    {"type": "OnDelete"},
                    {"type?": "RollingUpdate", "rollingUpdate?": {"maxUnavailable?": One(1, 2, "10%")}},
                ),
            }
        },
        CONDITIONS,
        False,
        True,
    ),
    "widget": Kind(
        GROUP + "/v1",
        "Widget",
        "widgets",
        {
            "spec": {
                "replicas?": One(0, 1, 2),
                "mode?": One("fast", "slow"),
                "note?": One("x", None),
                "hint?": One("x", None),
                "ratio?": One(1, 1.5, 2.0),
                "ports?": Some(
                    {"port": 80, "protocol?": "TCP", "label?": WORD},
                    {"port": 80, "protocol": "UDP"},
                    {"port": 81, "weight?": 3},
                ),
                "tags?": Some("a", "b", "c", "d"),
                "args?": Some("a", "b", "c"),
                "settings?": WORDS,
                "pin?": WORDS,
                "size?": One(1, "10%"),
                "backup?": {"keep?": One(1, 7), "target?": {"path?": WORD}},
                "tls?": One(None, {"secret?": WORD}),
                "free?": {"a?": One(1, "x", None, [1, 2], {"b": WORD}), "c?": {"d?": WORD, "e?": WORD}},
            }
        },
        {"replicas?": One(0, 1), "phase?": WORD, **CONDITIONS},
        True,
        False,
    ),
}

TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


def struct(more=None, **fields):
    return {"type": "object", "properties": fields, **(more or {})}


def keyed(keys, items):
    return {"type": "array", "items": items, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": keys}


DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "widgets." + GROUP},
    "spec": {
        "group": GROUP,
        "scope": "Namespaced",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": {
                    "status": {},
                    "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"},
                },
                "schema": {
                    "openAPIV3Schema": struct(
                        spec=struct(
                            replicas={**NUMBER, "default": 1, "minimum": 0},
                            mode={**TEXT, "enum": ["fast", "slow"], "default": "slow"},
                            note={**TEXT, "nullable": True},
                            hint={**TEXT, "nullable": True, "default": "none"},
                            ratio={"type": "number"},
                            ports=keyed(
                                ["port", "protocol"],
                                struct(
                                    {"required": ["port"]},
                                    port=NUMBER,
                                    label=TEXT,
                                    protocol={**TEXT, "default": "TCP"},
                                    weight={**NUMBER, "default": 1},
                                ),
                            ),
                            tags={"type": "array", "items": TEXT, "x-kubernetes-list-type": "set"},
                            args={"type": "array", "items": TEXT},
                            settings={"type": "object", "additionalProperties": TEXT},
                            size={"x-kubernetes-int-or-string": True},
                            pin={"type": "object", "additionalProperties": TEXT, "x-kubernetes-map-type": "atomic"},
                            backup=struct(
                                keep={**NUMBER, "default": 3},
                                target=struct({"default": {}}, path={**TEXT, "default": "/b"}),
                            ),
                            tls=struct({"nullable": True}, secret=TEXT),
                            free={"type": "object", "x-kubernetes-preserve-unknown-fields": True},
                        ),
                        status=struct(
                            replicas=NUMBER,
                            phase=TEXT,
                            conditions=keyed(
                                ["type"], struct({"required": ["type"]}, type=TEXT, status=TEXT, reason=TEXT)
                            ),
                        ),
                    )
                },
            }
        ],
    },
}
