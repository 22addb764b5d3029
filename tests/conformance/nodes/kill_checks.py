#!/usr/bin/env python3
"""Kills `holdfast check --context` during each kind of fault, in the cluster of `with-kubernetes`.

Each fault must end by itself. After the clean-up, the cluster must have the same objects as before, and a
bystander must have noticed nothing.
"""

import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

RELEASE = """
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, selector: {app: db}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  serviceName: db
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: main
        image: busybox
        imagePullPolicy: Never
        command: [sh, -c, 'while :; do nslookup db >/dev/null 2>&1; sleep 1; done']
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
FAULT_ENDS_WITHIN = 120


def kubectl(*words: str) -> str:
    command = ["kubectl", "--kubeconfig", os.environ["KUBECONFIG"], *words]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def all_objects() -> set[str]:
    kinds = set(kubectl("api-resources", "--verbs=list", "-o", "name").split())
    kinds -= {"events", "events.events.k8s.io", "leases.coordination.k8s.io", "componentstatuses"}
    items = json.loads(kubectl("get", ",".join(kinds), "-A", "-o", "json"))["items"]
    return {f"{one['kind']} {one['metadata'].get('namespace')}/{one['metadata']['name']}" for one in items}


def wait(what: str, condition: Callable[[], bool], seconds: int) -> None:
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(0.3)


def any_pod_prints(namespace: str, script: str) -> bool:
    try:
        return any(kubectl("exec", "-n", namespace, pod, "--", "sh", "-c", script) for pod in ["db-0", "db-1"])
    except subprocess.CalledProcessError:
        return False


def is_paused() -> bool:
    return any_pod_prints("pause-primary", "grep -s '^State:.T' /proc/[0-9]*/status; true")


def is_cut_off() -> bool:
    return any_pod_prints("partition-primary", "ip rule | grep 7101:; true")


def is_cordoned() -> bool:
    return "true" in kubectl("get", "nodes", "-o", "jsonpath={.items[*].spec.unschedulable}")


def has_crashed() -> bool:
    return "137" in kubectl("get", "pods", "-n", "crash-primary", "-o", "jsonpath={..terminated.exitCode}")


def kill_during(event: str, has_hit: Callable[[], bool], directory: str) -> None:
    flags = ["--context", "c", "-n", event, "--events", event, "--allow-privileged", "--allow-drain"]
    with subprocess.Popen(["holdfast", "check", "db.yaml", *flags], cwd=directory) as check:
        try:
            wait(f"{event} hits", has_hit, 180)
        finally:
            check.kill()
    if has_hit in (is_paused, is_cut_off):
        wait(f"{event} ends", lambda: not has_hit(), FAULT_ENDS_WITHIN)
        kubectl("wait", "-n", event, "--for=condition=Ready", "pod/db-0", "pod/db-1")


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        manifest = Path(directory, "db.yaml")
        manifest.write_text(RELEASE)
        kubectl("apply", "-f", str(manifest))
        kubectl("rollout", "status", "statefulset/db", "--timeout=2m")
        before, bystander = all_objects(), kubectl("get", "pods", "-o", "json")
        faults = {"crash-primary": has_crashed, "pause-primary": is_paused, "partition-primary": is_cut_off}
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda event: kill_during(event, faults[event], directory), faults))
        kill_during("drain", is_cordoned, directory)
        subprocess.run(["holdfast", "check", "--context", "c", "--clean-up"], check=True)
        assert not is_cordoned()
        after = all_objects()
        assert after == before, after ^ before
        assert kubectl("get", "pods", "-o", "json") == bystander
    print("each fault has ended, and the cluster is as before")


if __name__ == "__main__":
    main()
