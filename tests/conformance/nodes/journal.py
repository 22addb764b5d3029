"""The journal: a file on the stable node to which pods append notes. Unlike logs, it outlives containers and pods."""

import collections
import contextlib
import secrets
import subprocess
import threading
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from api import Api, Json, wait
from manifests import container, pod

FOLLOW = "exec </journal/notes; while cat; do sleep 0.1; done"


class Note(NamedTuple):
    time: float
    text: str


class Journal:
    def __init__(self) -> None:
        self.name = f"journal-{secrets.token_hex(3)}"
        self.source: Json = {"hostPath": {"path": f"/var/lib/{self.name}", "type": "DirectoryOrCreate"}}
        self.by_namespace: dict[str, list[Note]] = collections.defaultdict(list)

    def read(self, lines: Iterable[str]) -> None:
        for line in lines:
            namespace, time, text = line.split(" ", 2)
            self.by_namespace[namespace].append(Note(float(time), text.strip()))


@contextlib.contextmanager
def follow(api: Api) -> Iterator[Journal]:
    """Starts a pod that creates the file, and streams the file from it."""
    journal = Journal()
    pods = "/api/v1/namespaces/default/pods"
    script = f"umask 0; NS={journal.name}; note created; stay"
    spec = pod(container(script), volumes={"journal": journal.source})
    api.expect_success("POST", pods, {"metadata": {"name": journal.name}, "spec": spec})
    try:
        path = f"{pods}/{journal.name}"
        wait("the journal's pod", lambda: api.expect_success("GET", path)["status"].get("phase") == "Running")
        script = f"until [ -e /journal/notes ]; do sleep 0.1; done; {FOLLOW}"
        command = [*api.kubectl, "exec", "--namespace=default", journal.name, "--", "sh", "-c", script]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            reader = threading.Thread(target=journal.read, args=[process.stdout])
            reader.start()
            try:
                wait("the journal's first note", lambda: journal.by_namespace[journal.name])
                yield journal
            finally:
                process.terminate()
                reader.join()
    finally:
        api.request("DELETE", f"{pods}/{journal.name}")
