"""Local clusters for tests. They need the program `holdfast`: that of HOLDFAST_PROGRAM, or else the one in PATH."""

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from . import aio
from ._location import DATA_DIR
from ._sync.client import Client
from .errors import HoldfastError, NoCluster

__all__ = ["LocalCluster"]

# Waits for the end of its input, and then removes the cluster. So that happens even if the test is killed.
JANITOR = 'read -r _; [ ! -e "$1/cluster.json" ] || "$0" down --purge --data-dir "$1" && rm -rf "$2"'


def _targets(said: str) -> list[str]:
    """The names in the answer of `holdfast fault`."""
    return [line.partition(" is ")[0] for line in said.splitlines() if " is " in line]


class LocalCluster(Client):
    """A new cluster in a temporary directory, on free ports, and a client of it. Closing it removes the cluster.

    It has the servers s1 to s3 and the nodes n1 to n3, unless `flags` of `holdfast up` say otherwise.
    """

    def __init__(self, *flags: str, program: str | os.PathLike[str] | None = None) -> None:
        name = os.fspath(program or os.environ.get("HOLDFAST_PROGRAM") or "holdfast")
        found = shutil.which(name)
        if not found:
            raise NoCluster(f"there is no program {name}: put holdfast into PATH, or name it in HOLDFAST_PROGRAM")
        self._program = os.path.abspath(found)
        directory = tempfile.mkdtemp(prefix="holdfast-")
        self.data_dir = Path(directory, DATA_DIR)
        """The value of HOLDFAST_CLUSTER for a program under test."""
        self.kubeconfig = self.data_dir / "kubeconfig"
        """The file for KUBECONFIG, by which clients of Kubernetes act as its administrator."""
        # Ctrl-C must not reach it.
        self._janitor = subprocess.Popen(
            ["sh", "-c", JANITOR, self._program, self.data_dir, directory],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            start_new_session=True,
        )
        try:
            self.run("up", "--detach", "--data-dir", str(self.data_dir), *flags)
            super().__init__(self.data_dir)
        except BaseException:
            self._janitor.communicate()
            raise

    def close(self) -> None:
        """Removes the cluster."""
        super().close()
        if self._janitor.returncode is None:
            self._janitor.communicate()
            if self._janitor.returncode != 0:
                raise HoldfastError(f"the cluster in {self.data_dir} was not removed")

    def async_client(self) -> aio.Client:
        """A client of this cluster for asyncio."""
        return aio.Client(self.data_dir)

    def run(self, *arguments: str, input: str = "") -> str:
        """Runs `holdfast` with these arguments for this cluster, and returns its output."""
        variables = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_TOKEN")}
        variables["HOLDFAST_CLUSTER"] = str(self.data_dir)
        ended = subprocess.run([self._program, *arguments], input=input, env=variables, capture_output=True, text=True)
        if ended.returncode != 0:
            raise HoldfastError(f"holdfast {' '.join(arguments)}: {ended.stderr.strip()}")
        return ended.stdout

    def apply_yaml(self, manifest: str | os.PathLike[str]) -> None:
        """Applies the objects of a YAML text, or of the file or directory at a Path."""
        file, text = ("-", manifest) if isinstance(manifest, str) else (os.fspath(manifest), "")
        self.run("apply", "-n", self.namespace, "-f", file, input=text)

    @contextmanager
    def partition(self, target: str) -> Iterator[str]:
        """Cuts a server, a node or a pod off, within `with`. That gives the name of the target, which may be a selector.

        Other faults of the target go on afterwards.
        """
        said = self.run("fault", "-n", self.namespace, "partition", target)
        texts = [line.partition(";")[0] for line in said.splitlines()]
        own = [number for number, text in self._faults().items() if text in texts]
        try:
            yield " ".join(_targets(said))
        finally:
            for number in self._faults().keys() & own:
                self.run("fault", "heal", str(number))

    def _faults(self) -> dict[int, str]:
        return {fault["id"]: fault["text"] for fault in json.loads(self.run("fault", "list", "-o", "json"))}

    def kill(self, target: str) -> AbstractContextManager[str]:
        """Kills a server, or the agent of a node. It is started again at the end of `with`."""
        return self._fault("kill", target, "restart")

    def freeze(self, target: str) -> AbstractContextManager[str]:
        """Freezes a server, or the agent of a node, within `with`."""
        return self._fault("pause", target, "resume")

    @contextmanager
    def _fault(self, kind: str, target: str, ending: str) -> Iterator[str]:
        # A selector may mean another target by the time that the fault ends.
        targets = _targets(self.run("fault", "-n", self.namespace, kind, target))
        try:
            yield " ".join(targets)
        finally:
            for one in targets:
                self.run("fault", ending, one)
