"""Clients on all servers send writes that would show a repetition, while the server in the argument is killed.

The end of standard input says that it is dead. A write with a success must have been carried out once, and a write
with `Retry-After` never, because clients repeat it. Any other write may have been carried out once.
"""

import collections
import itertools
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import urllib3
from kubernetes import client, config

SERVERS, VICTIM = ["s1", "s2", "s3"], sys.argv[1]
# The number of successes of each client before the death, and again after it.
SUCCESSES = 5
ALLOWED = {"done": {1}, "refused": {0}, "unknown": {0, 1}}


def connect(server):
    settings = client.Configuration()
    config.load_kube_config(context=f"holdfast-{server}", client_configuration=settings)
    settings.retries = False
    return client.ApiClient(settings)


def create(api, mark):
    body = {"metadata": {"generateName": "once-", "labels": {"mark": mark}}}
    client.CoreV1Api(api).create_namespaced_config_map("default", body)


def append(api, mark):
    rule = {"apiGroups": [""], "resources": [mark], "verbs": ["get"]}
    patch = [{"op": "add", "path": "/rules/-", "value": rule}]
    client.RbacAuthorizationV1Api(api).patch_namespaced_role("list", "default", patch)


def outcome(write, api, mark):
    try:
        write(api, mark)
        return "done"
    except client.ApiException as error:
        if "Retry-After" in (error.headers or {}):
            return "refused"
        # The client reports a broken TLS connection with the status 0.
        if error.status not in (0, 503, 504):
            raise
    except urllib3.exceptions.HTTPError:
        pass
    return "unknown"


def run(server, write, api):
    before = after = 0
    for number in itertools.count():
        mark, was_dead = f"{server}-{write.__name__}-{number}", dead.is_set()
        outcomes[mark] = outcome(write, api, mark)
        if outcomes[mark] == "done":
            before, after = before + 1, after + was_dead
            if before == SUCCESSES:
                started.release()
        if after == SUCCESSES or (
            server == VICTIM and (was_dead or outcomes[mark] == "unknown") and before >= SUCCESSES
        ):
            return


outcomes, dead, started = {}, threading.Event(), threading.Semaphore(0)
survivor = connect(next(server for server in SERVERS if server != VICTIM))
roles = client.RbacAuthorizationV1Api(survivor)
first = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}
roles.create_namespaced_role("default", {"metadata": {"name": "list"}, "rules": [first]})
with ThreadPoolExecutor(2 * len(SERVERS)) as pool:
    clients = [pool.submit(run, server, write, connect(server)) for server in SERVERS for write in (create, append)]
    for each in clients:
        # A client that fails does not keep the others waiting.
        each.add_done_callback(lambda _: started.release())
    for _ in clients:
        started.acquire()
    print("writing")
    sys.stdin.read()
    dead.set()
    for each in clients:
        each.result()

maps = client.CoreV1Api(survivor).list_namespaced_config_map("default", label_selector="mark").items
counts = collections.Counter(item.metadata.labels["mark"] for item in maps)
counts.update(rule.resources[0] for rule in roles.read_namespaced_role("list", "default").rules)
wrong = {mark: (result, counts[mark]) for mark, result in outcomes.items() if counts[mark] not in ALLOWED[result]}
assert not wrong, wrong
print(dict(collections.Counter(outcomes.values())))
