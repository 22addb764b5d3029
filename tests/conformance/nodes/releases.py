#!/usr/bin/env python3
"""Measures how long Helm releases take to recover from a node without power, in the cluster of KUBECONFIG.

    releases.py measure --release NAME CHART VALUES [--release ...] \\
        --power-off 'power-off {}' --power-on 'power-on {}' --out kubernetes.json
    releases.py compare kubernetes.json holdfast.json

`holdfast check --context` tries the other events, but cannot turn a node off.

`measure` installs each chart as the release `db` in the namespace NAME, and turns the
node of pod 0 off for 90 s. That is repeated for each node that has a pod 0, so a run
is shortest if the values prefer one node.

A time runs from power-on until all pods are ready, and those of that node have new
containers. They must then stay ready for 5 s.
A release that does not recover within the limit is reinstalled. The result also has
each change of a pod's state, which shows the parts of a time.

`compare` prints a Markdown table. It marks a row if only one cluster recovers, or if
the times differ by more than 5 s and by more than a third of the first file's time.
"""

import argparse
import json
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

OFF_SECONDS = 90
STABLE_SECONDS = 5


@dataclass(frozen=True)
class Release:
    name: str
    chart: str
    values: str


@dataclass(frozen=True)
class Pod:
    name: str
    node: str
    incarnation: str
    """Changes when the pod is replaced, or a container restarts."""
    state: str


def parse_pod(pod: dict[str, Any]) -> Pod:
    status = pod.get("status", {})
    containers = status.get("containerStatuses", [])
    conditions = {c["type"]: c["status"] for c in status.get("conditions", [])}
    init_containers = status.get("initContainerStatuses", [])
    node = pod["spec"].get("nodeName", "")
    if "deletionTimestamp" in pod["metadata"]:
        state = "terminating"
    elif conditions.get("Ready") == "True":
        state = "ready"
    elif not node:
        state = "unscheduled"
    else:
        states = map(container_state, init_containers + containers)
        state = ", ".join(states) or "scheduled"
    restarts = [container["restartCount"] for container in containers]
    incarnation = f"{pod['metadata']['uid']} {sum(restarts)}"
    return Pod(pod["metadata"]["name"], node, incarnation, state)


def container_state(container: dict[str, Any]) -> str:
    for state, details in container.get("state", {}).items():
        if state == "running" and not container.get("started"):
            return "starting"
        return str(details.get("reason", state))
    return "unknown"


def run(*command: str) -> str:
    return subprocess.check_output(command, text=True)


class Cluster:
    """The pods of all namespaces, from a single watch, and their history."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.namespaces: dict[str, dict[str, Pod]] = {}
        self.history: list[tuple[float, str, str]] = []
        path = "/api/v1/pods?watch=true&timeoutSeconds=86400"
        command = ["kubectl", "get", "--raw", path]
        self.watch = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self) -> None:
        for line in self.watch.stdout or []:
            event = json.loads(line)
            namespace = event["object"]["metadata"]["namespace"]
            pod = parse_pod(event["object"])
            with self.lock:
                pods = self.namespaces.setdefault(namespace, {})
                previous = pods.pop(pod.name, None)
                phase = event["object"].get("status", {}).get("phase")
                if event["type"] == "DELETED":
                    change = f"{pod.name}: deleted"
                else:
                    change = f"{pod.name} on {pod.node or 'no node'}: {pod.state}"
                    if phase != "Succeeded":
                        pods[pod.name] = pod
                if pod != previous or event["type"] == "DELETED":
                    self.history.append((time.monotonic(), namespace, change))

    def pods(self, release: Release) -> list[Pod]:
        """Returns the pods of a release by name, so pod 0 is the first."""
        if self.watch.poll() is not None:
            sys.exit("the watch of pods has ended")
        with self.lock:
            pods = self.namespaces.get(release.name, {})
            return [pods[name] for name in sorted(pods)]


class Experiment:
    def __init__(self, cluster: Cluster, options: argparse.Namespace) -> None:
        self.cluster = cluster
        self.options = options
        self.releases = [Release(*words) for words in options.release]
        self.sizes: dict[Release, int] = {}
        self.rows: list[dict[str, Any]] = []

    def install(self, release: Release) -> None:
        command = ["helm", "install", "db", release.chart, "-f", release.values]
        run(*command, "-n", release.name, "--create-namespace", "--wait")
        time.sleep(1)  # The watch may lag behind Helm.
        self.sizes[release] = len(self.cluster.pods(release))

    def prepare(self, release: Release) -> None:
        """Installs a release, or reinstalls it if it does not become ready."""
        if release in self.sizes:
            if self.ready_at(release, [], time.monotonic() + 30) is not None:
                return
            run("helm", "uninstall", "db", "-n", release.name)
            run("kubectl", "delete", "namespace", release.name, "--timeout=5m")
        self.install(release)

    def ready_at(self, release: Release, hit: list[Pod], end: float) -> float | None:
        """Waits until all pods are ready, and none is an incarnation in `hit`."""
        old = {pod.incarnation for pod in hit}
        since = None
        while since is not None or time.monotonic() < end:
            pods = self.cluster.pods(release)
            new = [p for p in pods if p.state == "ready" and p.incarnation not in old]
            if len(new) != self.sizes[release]:
                since = None
            elif since is None:
                since = time.monotonic()
            if since and (not hit or time.monotonic() - since >= STABLE_SECONDS):
                return since
            time.sleep(0.1)
        return None

    def measure(self, release: Release, hit: list[Pod], began: float, zero: float) -> None:
        """Adds a row with times since `zero`, and the history since `began`."""
        ready = self.ready_at(release, hit, zero + self.options.limit)
        seconds = None if ready is None else round(ready - zero, 1)
        history = [
            f"{at - zero:.1f} {change}"
            for at, namespace, change in list(self.cluster.history)
            if namespace == release.name and at >= began
        ]
        self.rows.append({"release": release.name, "seconds": seconds, "history": history})
        print(f"{release.name}: {format_time(seconds)}", flush=True)

    def cut_power(self, node: str, group: list[Release]) -> None:
        hit = {r: [p for p in self.cluster.pods(r) if p.node == node] for r in group}
        began = time.monotonic()
        run(*shlex.split(self.options.power_off.replace("{}", node)))
        time.sleep(OFF_SECONDS)
        zero = time.monotonic()
        with ThreadPoolExecutor(len(group)) as pool:
            rows = [pool.submit(self.measure, release, hit[release], began, zero) for release in group]
            run(*shlex.split(self.options.power_on.replace("{}", node)))
            for row in rows:
                row.result()

    def run(self) -> None:
        remaining = self.releases
        while remaining:
            side_by_side(self.prepare, self.releases)
            node = self.cluster.pods(remaining[0])[0].node
            group = [r for r in remaining if self.cluster.pods(r)[0].node == node]
            remaining = [release for release in remaining if release not in group]
            self.cut_power(node, group)


def side_by_side(function: Callable[[Release], None], releases: list[Release]) -> None:
    with ThreadPoolExecutor(len(releases)) as pool:
        list(pool.map(function, releases))


def format_time(seconds: float | None) -> str:
    return "does not recover" if seconds is None else f"{seconds:.0f} s"


def difference(first: float | None, second: float | None) -> str:
    if first is None or second is None:
        return "" if first == second else "**recovery**"
    return "**time**" if abs(first - second) > max(5, first / 3) else ""


def read_times(path: Path) -> dict[str, float | None]:
    rows = json.loads(path.read_text())
    return {row["release"]: row["seconds"] for row in rows}


def compare(options: argparse.Namespace) -> None:
    first = read_times(options.first)
    second = read_times(options.second)
    if first.keys() != second.keys():
        sys.exit(f"rows in only one file: {sorted(first.keys() ^ second.keys())}")
    print(f"| release | {options.first.stem} | {options.second.stem} | differs in |")
    print("|---|---|---|---|")
    for release in sorted(first):
        times = first[release], second[release]
        cells = [release, *map(format_time, times), difference(*times)]
        print(f"| {' | '.join(cells)} |")


def measure(options: argparse.Namespace) -> None:
    cluster = Cluster()
    experiment = Experiment(cluster, options)
    try:
        experiment.run()
    finally:
        cluster.watch.terminate()
        options.out.write_text(json.dumps(experiment.rows, indent=1) + "\n")


def main() -> None:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=formatter)
    verbs = parser.add_subparsers(required=True)
    verb = verbs.add_parser("measure")
    verb.set_defaults(function=measure)
    parts = ("NAME", "CHART", "VALUES")
    verb.add_argument("--release", nargs=3, metavar=parts, action="append", required=True)
    verb.add_argument("--power-off", required=True, help="command; {} is the node")
    verb.add_argument("--power-on", required=True, help="command; {} is the node")
    verb.add_argument("--limit", type=int, default=240, help="seconds for a recovery")
    verb.add_argument("--out", type=Path, required=True)
    verb = verbs.add_parser("compare")
    verb.set_defaults(function=compare)
    verb.add_argument("first", type=Path)
    verb.add_argument("second", type=Path)
    options = parser.parse_args()
    options.function(options)


if __name__ == "__main__":
    main()
