"""An autoscaler, a deployer with rollback, and caches. test_under_faults.py says what it reads and prints."""

import itertools
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from holdfast_client import Client, RolloutStuck, v1

client, is_over = Client(namespace="python", timeout=600), threading.Event()


def say(*words: object) -> None:
    os.write(1, f"{' '.join(map(str, words))}\n".encode())


def autoscale() -> None:
    replicas = 1
    with client.in_namespace("default").cache(v1.ConfigMap) as maps:
        for name, load in maps.changes():
            if is_over.is_set():
                return
            if name == "load" and load and int(load.data["replicas"]) != replicas:
                replicas = int(load.data["replicas"])
                say("scaled", client.scale("web", replicas).revision, replicas)


def is_rolled_out() -> bool:
    """A held pod is not the fault of the image, so that is waited for."""
    while True:
        try:
            return client.wait_for_rollout("app").done
        except RolloutStuck as stuck:
            if stuck.reason == "NotReady":
                return False


def deploy() -> None:
    for number in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count(1)):
        image = f"{'nginx' if number % 2 else 'broken'}:{number}"
        say("deployed", client.set_image("app", image).revision, image)
        if not is_rolled_out():
            say("undone", client.undo("app").revision, image)
            while not is_rolled_out():
                pass


everywhere = client.in_namespace("")
with everywhere.cache(v1.Pod) as pods, everywhere.cache(v1.StatefulSet) as sets, ThreadPoolExecutor() as pool:
    tasks = [pool.submit(autoscale), pool.submit(deploy)]
    sys.stdin.readline()
    is_over.set()
    for task in tasks:
        task.result()
    say("stopped")
    revision = int(sys.stdin.readline())
    pods.wait(lambda: revision <= pods.revision)
    sets.wait(lambda: revision <= sets.revision)
    for name, pod in pods.items():
        say("cached", name, pod.metadata.resource_version, 0)
    for name, one in sets.items():
        say("cached", name, one.metadata.resource_version, one.status.ready_replicas)
