"""node/fold.js folds all changes through ten changes of the leader, and compares them with the past. .ci/clients runs this."""

import json
import subprocess
from pathlib import Path

import pytest
from holdfast_client import rpc, v1

HERE = Path(__file__).resolve().parent
SERVERS = ["s1", "s2", "s3"]
LEADER_CHANGES = 10
POD = "terminationGracePeriodSeconds: 0, containers: [{name: main, image: busybox, command: [sleep, '100000']}]"
WORKLOADS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {POD}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]
  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec: {selector: {matchLabels: {app: db}}, minAvailable: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  selector: {matchLabels: {app: api}}
  template: {metadata: {labels: {app: api}}, spec: {POD}}
""".replace("POD", POD)


def named(api_version, kind, name, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def widgets(defaults, versions):
    spec = {
        "type": "object",
        "properties": {name: {"type": "integer", "default": value} for name, value in defaults.items()},
    }
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    definition = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": [{"name": name, "served": True, "storage": name == "v1", "schema": schema} for name in versions],
    }
    return named("apiextensions.k8s.io/v1", "CustomResourceDefinition", "widgets.example.com", spec=definition)


def change_objects(cluster, number):
    objects = cluster.dynamic
    cluster.scale("db", 1 + number % 3)
    if number % 4 == 1:
        cluster.set_image("db", f"busybox:{number}")
        objects.patch("deploy", "api", {"spec": {"template": {"metadata": {"labels": {"round": str(number)}}}}})
    # A new default changes the existing widgets, and so does a new preferred version.
    objects.apply(widgets({f"size{n}": n for n in range(number + 1)}, ["v1"] if number < 6 else ["v1", "v2"]))
    objects.apply(named("example.com/v1", "Widget", f"widget-{number}", spec={}))
    objects.apply(named("v1", "ConfigMap", f"map-{number % 2}", data={"round": str(number)}))
    objects.apply(
        named("v1", "Secret", f"login-{number % 2}", stringData={"user": "anna", "password": f"secret-{number}"})
    )
    if number % 3 == 2:
        for kind, name in [("widget", f"widget-{number - 1}"), ("cm", "map-0"), ("secret", "login-0")]:
            objects.delete(kind, name)


def leader(cluster):
    return cluster.call(rpc.Cluster.Status, v1.StatusRequest(without_digest=True)).leader


@pytest.mark.holdfast(
    "--nodes=2", "--server-argument=--snapshot-entries=50", "--server-argument=--segment-bytes-max=16384"
)
def test_the_fold_of_the_changes_is_the_state_at_each_revision(cluster):
    addresses = ",".join(json.loads((cluster.data_dir / "cluster.json").read_text())["servers"].values())
    command = ["node", HERE / "node" / "fold.js", HERE.parents[1] / "proto", addresses]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as fold:
        try:
            cluster.apply_yaml(WORKLOADS)
            successions = []
            for number in range(LEADER_CHANGES):
                # Each server leads and is killed in turn, so the watch cannot stay at a follower.
                old = SERVERS[number % len(SERVERS)]
                if leader(cluster) != old:
                    cluster.run("member", "transfer-leader", old)
                assert leader(cluster) == old
                with cluster.kill(old):
                    change_objects(cluster, number)
                    successions.append((old, leader(cluster)))
                cluster.wait_for_rollout("db", timeout=60, stuck_for=60)
                assert fold.poll() is None
            for kind, name in [("sts", "db"), ("deploy", "api"), ("svc", "db"), ("crd", "widgets.example.com")]:
                cluster.dynamic.delete(kind, name)
            with cluster.cache(v1.PersistentVolume) as volumes:
                volumes.wait(lambda: not volumes)
            output, _ = fold.communicate(timeout=300)
        finally:
            fold.kill()
    assert fold.returncode == 0
    print(successions, output)
    counts = json.loads(output)
    assert sum(new in SERVERS and new != old for old, new in successions) == LEADER_CHANGES
    assert all(any(cluster.data_dir.glob(f"{server}/snapshots/snapshot-*")) for server in SERVERS)
    assert counts["resumed"] >= LEADER_CHANGES // len(SERVERS)
    assert counts["compared"] == counts["batches"] + 1 > 100
    for kind in [
        "StatefulSet",
        "Deployment",
        "Pod",
        "PersistentVolumeClaim",
        "Endpoints",
        "ConfigMap",
        "Secret",
        "Widget.example.com",
    ]:
        assert counts["changes"][kind].keys() == {"ADDED", "MODIFIED", "DELETED"}, kind
