"""Requests to the cluster. They go through one `kubectl proxy`, because a kubectl process for each would load the machine."""

import contextlib
import http.client
import json
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

Json = dict[str, Any]
T = TypeVar("T")

# Seconds after which a wait gives up, unless the case names another limit.
PATIENCE = 60
POLL_SECONDS = 0.3


class Stuck(Exception):
    """The case cannot go on."""


def now() -> float:
    """The clock of /proc/uptime, which the runner and all pods of one machine share."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def wait(subject: str, condition: Callable[[], T | None], limit: float = PATIENCE) -> T:
    """Polls a condition until its value is true, and returns that value."""
    deadline = now() + limit
    while not (value := condition()):
        if now() > deadline:
            raise Stuck(f"waited {limit:g} s for {subject}")
        time.sleep(POLL_SECONDS)
    return value


class Api:
    def __init__(self, kubectl: list[str], proxy_socket: str) -> None:
        self.kubectl = kubectl
        self.proxy_socket = proxy_socket

    def request(self, method: str, path: str, body: Json | None = None) -> tuple[int, Json]:
        """Returns the status code and the body. A PATCH is a JSON merge patch."""
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(PATIENCE)
            connection.sock.connect(self.proxy_socket)
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": media_type})
            response = connection.getresponse()
            return response.status, json.load(response)

    def expect_success(self, method: str, path: str, body: Json | None = None) -> Json:
        code, response = self.request(method, path, body)
        if code >= 300:
            raise Stuck(f"{method} {path}: {code} {response.get('message')}")
        return response


@contextlib.contextmanager
def connect(kubeconfig: str) -> Iterator[Api]:
    with tempfile.TemporaryDirectory() as directory:
        kubectl = ["kubectl", f"--kubeconfig={kubeconfig}", f"--cache-dir={directory}/cache"]
        path = f"{directory}/proxy"
        with subprocess.Popen([*kubectl, "proxy", f"--unix-socket={path}"], stdout=subprocess.PIPE) as proxy:
            try:
                if not (proxy.stdout and proxy.stdout.readline()):
                    raise Stuck("kubectl proxy did not start")
                yield Api(kubectl, path)
            finally:
                proxy.terminate()
