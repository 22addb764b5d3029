"""The storage system behind the mock driver: a directory that the test mounts on every node.

disks/N       a file system in memory for each volume
devices.json  each node's device of a real disk, if the only volume is on that instead
volumes.json  the volumes by their handles
log           all calls, and each violation of the rules of CSI
METHOD        a fault: `fail` or `reject` for all calls; `before` or `after` for the next call, which hangs there
METHOD.hangs  the same file while that call hangs; its removal ends the hang
NODE.exit     the node was given up, so its volumes may be detached while they are staged
"""

import contextlib
import fcntl
import json
import os
import time
from pathlib import Path

DRIVER = "mock.csi.example.com"
NODE = os.environ["NODE"]
ROOT = Path("/mock/backend")
NODE_ID_PREFIX = "iqn:"


class CallError(Exception):
    def __init__(self, code, message):
        super().__init__(message)
        self.code = code


def wait_until(condition):
    while not condition():
        time.sleep(0.2)


def connect():
    wait_until((ROOT / "log").exists)


def log(text):
    with (ROOT / "log").open("a") as file:
        file.write(f"{time.strftime('%T')} {NODE} {text}\n")


def require(condition, violation):
    if not condition:
        log(f"VIOLATION: {violation}")
        raise CallError("FAILED_PRECONDITION", violation)


def require_equal(name, actual, expected):
    require(actual == expected, f"{name}: {actual!r} instead of {expected!r}")


def devices():
    return json.loads((ROOT / "devices.json").read_text())


def disk_users():
    """The nodes that have the real disk mounted, in any namespace."""
    return {node for node, device in devices().items() if Path("/proc/fs/ext4", Path(device).name).exists()}


def disk(volume):
    return ROOT / "disks" / volume["disk"]


@contextlib.contextmanager
def call(method, handle):
    """Yields all volumes under a lock, and saves them. Injects the fault of the method."""
    try:
        fault = (ROOT / method).read_text()
    except FileNotFoundError:
        fault = None
    if fault == "fail":
        log(f"{method} fails: {handle}")
        raise CallError("INTERNAL", "the array is offline")
    if fault == "reject":
        log(f"{method} rejects: {handle}")
        raise CallError("INVALID_ARGUMENT", "unknown option")
    if fault == "before":
        hang(method, handle)
    with (ROOT / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        volumes = json.loads((ROOT / "volumes.json").read_text())
        yield volumes
        (ROOT / "volumes.new").write_text(json.dumps(volumes))
        (ROOT / "volumes.new").rename(ROOT / "volumes.json")
        log(f"{method} done: {handle}")
    if fault == "after":
        hang(method, handle)


def hang(method, handle):
    log(f"{method} hangs: {handle}")
    marker = (ROOT / method).rename(ROOT / f"{method}.hangs")
    wait_until(lambda: not marker.exists())
