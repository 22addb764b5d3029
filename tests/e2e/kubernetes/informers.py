"""Lists and watches until its input ends, and then waits until each cache equals a new list.

A cache is listed anew only after 410, so a change that was lost or sent twice is noticed.
"""

import json
import os
import sys
import threading
import time
import traceback

from kubernetes import client, config
from kubernetes.watch.watch import iter_resp_lines
from urllib3.exceptions import HTTPError

config.load_kube_config()
core = client.CoreV1Api()
AWAY = (HTTPError, OSError, client.ApiException)


def version(thing):
    return int(thing["metadata"]["resourceVersion"])


def key_of(thing):
    return thing["metadata"].get("namespace"), thing["metadata"]["name"]


class Informer:
    def __init__(self, name, call, **selectors):
        self.name, self.call, self.selectors = name, call, selectors
        self.version, self.events, self.lists, self.watches = 0, 0, 0, 0
        self.relist()
        threading.Thread(target=self.run, daemon=True).start()

    def list(self):
        objects, token = {}, ""
        while True:
            page = self.call(limit=2, _continue=token, _preload_content=False, _request_timeout=20, **self.selectors)
            page = json.loads(page.data)
            objects.update((key_of(item), item) for item in page["items"])
            token = page["metadata"].get("continue")
            if not token:
                return objects, version(page)

    def relist(self):
        self.cache, listed = self.list()
        assert self.version <= listed, f"{self.name}: a list at {listed} after {self.version}"
        self.version, self.is_expired = listed, False
        self.lists += 1

    def watch(self):
        options = {"resource_version": str(self.version), "allow_watch_bookmarks": True, "timeout_seconds": 7}
        response = self.call(watch=True, _preload_content=False, _request_timeout=20, **options, **self.selectors)
        self.watches += 1
        for line in iter_resp_lines(response):
            event = json.loads(line)
            self.take(event["type"], event["object"])

    def take(self, kind, thing):
        if kind == "ERROR":
            self.is_expired = thing["code"] == 410
            return
        assert self.version + (kind != "BOOKMARK") <= version(thing), f"{kind} after {self.version}: {thing}"
        self.version = version(thing)
        if kind == "BOOKMARK":
            return
        name = key_of(thing)
        assert (name in self.cache) == (kind != "ADDED"), f"{kind} is not expected: {thing}"
        self.events += 1
        cache = {other: known for other, known in self.cache.items() if other != name}
        if kind != "DELETED":
            cache[name] = {field: value for field, value in thing.items() if field not in ("apiVersion", "kind")}
        self.cache = cache

    def run(self):
        while True:
            try:
                self.relist() if self.is_expired else self.watch()
            except AWAY:
                time.sleep(0.1)
            except Exception:
                traceback.print_exc()
                os._exit(1)


informers = [
    Informer("pods", core.list_pod_for_all_namespaces),
    Informer("configmaps", core.list_config_map_for_all_namespaces),
    Informer("selected", core.list_config_map_for_all_namespaces, label_selector="round=r1"),
    Informer("endpoints", core.list_endpoints_for_all_namespaces),
    Informer("nodes", core.list_node),
    Informer("statefulsets", client.AppsV1Api().list_stateful_set_for_all_namespaces),
    Informer("budgets", client.PolicyV1Api().list_pod_disruption_budget_for_all_namespaces),
]
print("listed")
sys.stdin.read()
deadline = time.monotonic() + 45
for informer in informers:
    while (true := informer.list()[0]) != informer.cache:
        assert time.monotonic() < deadline, f"{informer.name}: {informer.cache} is not {true}"
        time.sleep(0.1)
    # Lists of `holdfast get` leave the built-in config maps out.
    uids = " ".join(thing["metadata"]["uid"] for (_, name), thing in true.items() if name != "kube-root-ca.crt")
    print(f"{informer.name}: {uids}; {informer.events} events, {informer.watches} watches, {informer.lists} lists")
assert informers[2].events > 0, "nothing has happened"
# The threads still read from their connections. A usual exit would clean up the TLS library under them, which can crash.
sys.stdout.flush()
os._exit(0)
