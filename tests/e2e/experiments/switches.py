"""A store for value sets and registers, with switches that break it.

    serve SWITCH...   the primary in store-0, and a replica in any other pod
    client HOST       the program for `run` of a load
    wait read|write   waits until this pod's server has done three more on each key

The primary keeps a log of writes, which the replica copies. The honest store is
durable, and its registers are linearizable. A server exits once if /data/quit exists.
"""

import enum
import json
import math
import os
import socket
import socketserver
import sys
import threading
import time
from collections import Counter
from pathlib import Path

PORT = 7000
PRIMARY = "store-0"
LOG = Path("/data/log")
QUIT = Path("/data/quit")
POLL_SECONDS = 0.2


class Switch(enum.Enum):
    HONEST = "honest"
    # The primary keeps its log only in memory.
    FORGETS = "forgets"
    # Each start after the first takes six seconds, or fails.
    STARTS_SLOWLY = "starts-slowly"
    NEVER_STARTS_AGAIN = "never-starts-again"
    # Two seconds after each start but the first, it begins to refuse its clients.
    WORKS_BRIEFLY = "works-briefly"
    # Once its connection has broken, the replica skips all later writes, or the next.
    STAYS_BEHIND = "stays-behind"
    KEEPS_A_HOLE = "keeps-a-hole"
    # The replica reads a register without asking the primary.
    READS_STALE = "reads-stale"


class Connection:
    """Exchanges lines of JSON with a server, and reconnects after an error."""

    def __init__(self, host):
        self.host = host
        self.socket = None

    def call(self, request):
        outcome = "fail"
        try:
            if self.socket is None:
                self.socket = socket.create_connection((self.host, PORT), timeout=2)
                self.socket.settimeout(20)
            outcome = "info"
            self.socket.sendall(json.dumps(request).encode() + b"\n")
            with self.socket.makefile() as lines:
                return json.loads(lines.readline())
        except (OSError, json.JSONDecodeError) as error:
            if self.socket is not None:
                self.socket.close()
                self.socket = None
            return {"type": outcome, "error": repr(error)}


class Store:
    def __init__(self, switches):
        self.switches = switches
        self.lock = threading.Lock()
        # Pairs of a key and a value. The values of a set have no key.
        self.log = []
        self.counts = {"read": Counter(), "write": Counter()}
        self.refuses_at = math.inf

    def execute(self, request):
        if time.monotonic() > self.refuses_at and request["f"] != "copy":
            return {"type": "fail", "error": "out of order"}
        with self.lock:
            if request["f"] == "count":
                return {"type": "ok", "value": dict(self.counts[request["of"]])}
            if request["f"] == "copy":
                return {"type": "ok", "value": list(self.log)}
            if request["f"] == "read":
                return self.read(request.get("key"))
            return self.write(request["f"], request.get("key"), request["value"])

    def read(self, key):
        self.counts["read"][key] += 1
        if key is None:
            return {"type": "ok", "value": [value for _, value in self.log]}
        return {"type": "ok", "value": dict(self.log).get(key)}


class Primary(Store):
    def start(self):
        self.log = json.loads(LOG.read_text())

    def write(self, function, key, value):
        if function == "cas":
            old, value = value
            if dict(self.log).get(key) != old:
                return {"type": "fail", "error": "another value"}
        self.log.append([key, value])
        if Switch.FORGETS not in self.switches:
            save(self.log)
        self.counts["write"][key] += 1
        return {"type": "ok"}


class Replica(Store):
    def start(self):
        self.primary = Connection(f"{PRIMARY}.store.default.svc.cluster.local.")
        self.copying = threading.Lock()
        # The length of the log when the connection first broke.
        self.broken_at = None
        while not self.copy():
            time.sleep(POLL_SECONDS)
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self):
        while True:
            if not self.copy() and self.broken_at is None:
                self.broken_at = len(self.log)
            time.sleep(POLL_SECONDS)

    def copy(self):
        with self.copying:
            response = self.primary.call({"f": "copy"})
            if response["type"] != "ok":
                return False
            log = response["value"]
            if self.broken_at is not None and Switch.STAYS_BEHIND in self.switches:
                del log[self.broken_at :]
            if self.broken_at is not None and Switch.KEEPS_A_HOLE in self.switches:
                del log[self.broken_at : self.broken_at + 1]
            self.log = log
            return True

    def read(self, key):
        may_lag = key is None or Switch.READS_STALE in self.switches
        if may_lag or self.copy():
            return super().read(key)
        return {"type": "fail", "error": "the primary is unreachable"}

    def write(self, function, key, value):
        return {"type": "fail", "error": "read-only", "role": "replica"}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            response = self.server.store.execute(json.loads(line))
            response["server"] = os.environ["POD_NAME"]
            self.wfile.write(json.dumps(response).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def service_actions(self):
        if QUIT.exists():
            QUIT.unlink()
            sys.exit("quitting")


def save(log):
    """Survives the end of the process. No test cuts the power, so it does not sync."""
    draft = LOG.with_suffix(".new")
    draft.write_text(json.dumps(log))
    draft.replace(LOG)


def serve(*names):
    switches = {Switch(name) for name in names}
    is_first_start = not LOG.exists()
    if is_first_start:
        save([])
    elif Switch.NEVER_STARTS_AGAIN in switches:
        print("the log is corrupt", flush=True)
        sys.exit(7)
    elif Switch.STARTS_SLOWLY in switches:
        for part in range(6):
            print(f"replaying part {part} of the log", flush=True)
            time.sleep(1)
    is_primary = os.environ["POD_NAME"] == PRIMARY
    store = Primary(switches) if is_primary else Replica(switches)
    store.start()
    if Switch.WORKS_BRIEFLY in switches and not is_first_start:
        store.refuses_at = time.monotonic() + 2
    with Server(("", PORT), Handler) as server:
        server.store = store
        server.serve_forever()


def client(host):
    server = Connection(host)
    for line in sys.stdin:
        print(json.dumps(server.call(json.loads(line))), flush=True)


def wait(kind):
    server = Connection("127.0.0.1")
    request = {"f": "count", "of": kind}
    before = Counter(server.call(request)["value"])
    now = before
    while not now or any(now[key] < before[key] + 3 for key in now):
        time.sleep(POLL_SECONDS)
        now = server.call(request)["value"]


if __name__ == "__main__":
    {"serve": serve, "client": client, "wait": wait}[sys.argv[1]](*sys.argv[2:])
