"""Clients in four languages under random faults. .ci/clients builds them, and runs this.

Each has the namespace of its language. It scales the set `web` to the number in the config map default/load, gives the set `app` a
good and a broken image in turn, rolls the broken ones back, and keeps all pods and sets in caches. It prints each acknowledged change:
`scaled REVISION REPLICAS`, `deployed REVISION IMAGE`, `undone REVISION IMAGE`. After the line `stop` it ends its changes and prints
`stopped`. After a line with a revision it prints `cached NAMESPACE/NAME RESOURCE_VERSION READY` for each object, and ends.
"""

import contextlib
import json
import os
import random
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from holdfast_client import v1

HERE = Path(__file__).resolve().parent
SET = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: NAME}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec: {terminationGracePeriodSeconds: 1, containers: [{name: main, image: "nginx:0"}]}
"""


def commands(addresses):
    built = Path(os.environ["HOLDFAST_CLIENTS"])
    return {
        "python": [sys.executable, HERE / "operator_program.py"],
        "rust": [built / "operator-rust"],
        "go": [built / "operator-go", addresses],
        "node": ["node", HERE / "node" / "operator.js", HERE.parents[1] / "proto", addresses],
    }


def vary_load(cluster, is_over):
    numbers = random.Random(1)
    while not is_over.wait(1):
        # The time makes it a change even if the number is the same.
        data = {"replicas": str(numbers.randint(1, 3)), "drawn": str(numbers.random())}
        cluster.apply(v1.ConfigMap(metadata=v1.ObjectMeta(name="load"), data=data))


def check_changes(language, said, events):
    """Each acknowledged change has one event, in order, and there are no others."""
    for name, kind, verbs in [("web", "SetScaled", ["scaled"]), ("app", "SetUpdated", ["deployed", "undone"])]:
        changes = [(int(words[1]), words[2]) for words in said if words[0] in verbs]
        logged = [event for event in events if (event.namespace, event.name, event.type) == (language, name, kind)]
        assert 0 < len(changes) == len(logged), (language, changes, logged)
        for (before, _), (revision, value), event in zip([(0, ""), *changes], changes, logged, strict=False):
            assert before < event.revision <= revision, (language, revision, event)
            assert kind != "SetScaled" or event.details["replicas"] == value, (language, value, event)
    broken = [words[2] for words in said if words[0] == "deployed" and words[2].startswith("broken")]
    assert [words[2] for words in said if words[0] == "undone"] == broken, language
    verbs = [words[0] for words in said]
    print(language, {verb: verbs.count(verb) for verb in ["scaled", "deployed", "undone"]})


def test_caches_end_as_the_truth_and_each_change_happens_once(cluster, tmp_path):
    cluster.timeout, everywhere, is_over = 600, cluster.in_namespace(""), threading.Event()
    everywhere.timeout = 600
    programs = commands(",".join(json.loads((cluster.data_dir / "cluster.json").read_text())["servers"].values()))
    cluster.run("create", "configmap", "load", "--from-literal=replicas=2")
    cluster.apply_yaml(SET.replace("NAME", "steady"))
    for language in programs:
        cluster.in_namespace(language).apply_yaml(SET.replace("NAME", "web") + "---" + SET.replace("NAME", "app"))
    variables = {**os.environ, "HOLDFAST_CLUSTER": str(cluster.data_dir)}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1, "env": variables}

    with contextlib.ExitStack() as stack:
        pool = stack.enter_context(ThreadPoolExecutor(8))
        stack.callback(is_over.set)
        running = {language: subprocess.Popen(command, **pipes) for language, command in programs.items()}
        for program in running.values():
            stack.callback(program.kill)

        def read_changes(program):
            lines = []
            while (line := program.stdout.readline()) != "stopped\n":
                assert line, f"{program.args} has ended"
                lines.append(line.split())
            return lines

        reading = {language: pool.submit(read_changes, program) for language, program in running.items()}
        varying = pool.submit(vary_load, cluster, is_over)
        faults = ["--for", os.environ["HOLDFAST_FAULTS_FOR"], "--kinds", "kill,partition,delay,pause,reset", "--at-most", "2"]
        print(cluster.run("experiment", "random", *faults, "--out", str(tmp_path)))
        for program in running.values():
            print("stop", file=program.stdin)
        said = {language: lines.result(120) for language, lines in reading.items()}
        is_over.set()
        varying.result()

        for language in programs:
            cluster.in_namespace(language).wait_for_rollout("web", stuck_for=60)
        with everywhere.cache(v1.Pod) as pods, everywhere.cache(v1.StatefulSet) as sets:
            sets.wait(lambda: all(one.status.replicas == one.status.available_replicas == one.spec.replicas for one in sets.values()))
            revision = max(pods.revision, sets.revision)
        truth = [(pod.metadata, 0) for pod in everywhere.list(v1.Pod)]
        truth += [(one.metadata, one.status.ready_replicas) for one in everywhere.list(v1.StatefulSet)]
        expected = sorted(f"cached {of.namespace}/{of.name} {of.resource_version} {ready}" for of, ready in truth)
        events = list(everywhere.events(v1.StatefulSet, since=0, follow=False))
        cached = {language: pool.submit(program.communicate, f"{revision}\n") for language, program in running.items()}
        for language, lines in cached.items():
            assert sorted(lines.result(60)[0].splitlines()) == expected, language
            check_changes(language, said[language], events)
